"""A client of MariaDB and MySQL on PyMySQL. The transactions and their guarantees are in sql.py.

The environment may have a login in `DB_USER` and `DB_PASSWORD`. `ISOLATION` can also be `SNAPSHOT`.
"""

import os
import socket

import seedbed
import sql
from seedbed import Unknown

pymysql = seedbed.driver("pymysql", debian="python3-pymysql", pypi="PyMySQL")

LOGIN = {"user": os.environ.get("DB_USER", "user"), "password": os.environ.get("DB_PASSWORD", "").encode()}

# The numbers of errors, from https://mariadb.com/kb/en/mariadb-error-code-reference/. The driver's begin at 2000.
LOCK_TIMEOUT, NO_SUCH_INDEX = 1205, 1176
CONFLICTS = {1020, LOCK_TIMEOUT, 1213, 1412, 1614}
VIOLATIONS = {1062, 1451, 1452}
OUTAGES = {0, 1047, 1053, 1152, *range(1158, 1162), 1180, 1317, 1927, 2003, 2006, 2013, 4031}
CORRUPTIONS = {1033, 1034, 1696, 1712, 1877, 1932}

DIALECT = {
    "text": "longtext",
    "serial": "int NOT NULL AUTO_INCREMENT, KEY (number)",
    "share": "LOCK IN SHARE MODE",
    "upsert": "ON DUPLICATE KEY UPDATE",
}

# The indexes of the entries, each with a condition that it serves. The last two come with the constraints.
INDEXES = {
    "plain": ("(tag)", "tag BETWEEN {0} AND {1}"),
    "covering": ("(tag DESC, amount)", "tag IN ({0}, {1})"),
    "prefix": ("(note(2))", "note >= '{0}'"),
    "computed": ("(twice)", "twice BETWEEN 2 * {0} AND 2 * {1}"),
    "PRIMARY": (None, "id >= {0}"),
    "code": (None, "code >= {0}"),
}

POOLS = {
    "type": ["int", "bigint", "varchar(200)"],
    "format": ["COMPACT", "DYNAMIC", "REDUNDANT"],
    "algorithm": ["DEFAULT", "DEFAULT", "INPLACE", "COPY"],
    "place": ["", "FIRST"],
    "unique": ["", "UNIQUE"],
}
COLUMNS = "(id int AUTO_INCREMENT PRIMARY KEY, a int, b varchar(200))"
COMMANDS = [
    f"CREATE TABLE {{t}} {COLUMNS} ROW_FORMAT = {{format}}",
    f"CREATE TABLE {{t}} {COLUMNS} PARTITION BY HASH (id) PARTITIONS 2",
    "CREATE TABLE {t} LIKE {u}",
    "CREATE TABLE {t} AS SELECT * FROM {u}",
    "DROP TABLE {t}",
    "TRUNCATE {t}",
    "RENAME TABLE {t} TO {u}",
    "RENAME TABLE {t} TO spare, {u} TO {t}, spare TO {u}",
    *["INSERT IGNORE INTO {t} (id, {c}) SELECT id + 1, tag FROM entries WHERE id < {n} * {few}"] * 2,
    "INSERT INTO {t} ({c}) VALUES ({n}), ({few})",
    "INSERT INTO {t} (id, {c}) VALUES ({n}, {few}) ON DUPLICATE KEY UPDATE {c} = {n}",
    "REPLACE INTO {t} SELECT * FROM {u}",
    "UPDATE {t} SET {c} = {n} WHERE MOD(id, {few}) = 0",
    "UPDATE {t} JOIN {u} USING (id) SET {t}.{c} = {u}.a",
    "UPDATE {t} SET id = id + 40 WHERE id = {n}",
    "DELETE FROM {t} WHERE id > {n}",
    "ALTER TABLE {t} ADD {c} {type} DEFAULT {n} {place}, ALGORITHM = {algorithm}",
    "ALTER TABLE {t} DROP {c}, ALGORITHM = {algorithm}",
    "ALTER TABLE {t} MODIFY {c} {type} {place}, ALGORITHM = {algorithm}",
    "ALTER TABLE {t} ALTER {c} SET DEFAULT {n}",
    "ALTER TABLE {t} ROW_FORMAT = {format}, ALGORITHM = {algorithm}",
    "ALTER TABLE {t} ADD {unique} INDEX {c} ({c}), ALGORITHM = {algorithm}",
    "ALTER TABLE {t} DROP INDEX {c}",
    "ALTER TABLE {t} ADD FOREIGN KEY (a) REFERENCES {u} (id) ON DELETE CASCADE",
    "ALTER TABLE {t} EXCHANGE PARTITION p0 WITH TABLE {u}",
    "ALTER TABLE {t} REMOVE PARTITIONING",
    "OPTIMIZE TABLE {t}",
    "FLUSH TABLES {t}",
]


class MariaDb(sql.Client):
    errors = (pymysql.OperationalError, pymysql.InternalError)
    driver_error = pymysql.Error
    commit_prepared = "XA COMMIT '{}'"
    dialect = DIALECT
    indexes = INDEXES

    def connect(self):
        self.sockets.append(socket.create_connection((self.host, 3306)))
        self.sockets[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, True)
        matched_rows = pymysql.constants.CLIENT.FOUND_ROWS
        options = {"autocommit": True, "client_flag": matched_rows, "ssl_disabled": True, "defer_connect": True}
        connection = pymysql.connect(database="test", **LOGIN, **options)
        connection.connect(self.sockets[0].dup())
        self.cursor = connection.cursor()
        if self.isolation == "SNAPSHOT":
            self.isolation = self.ask_for_snapshots()
        self.run(f"SET SESSION TRANSACTION ISOLATION LEVEL {self.isolation}")

    def ask_for_snapshots(self):
        """Returns the weakest level at which this server promises snapshot isolation."""
        try:
            self.run("SET SESSION innodb_snapshot_isolation = ON")
        except sql.Rejected:
            return "SERIALIZABLE"
        return "REPEATABLE READ"

    def is_corruption(self, error):
        return error.args[0] in CORRUPTIONS

    def classify(self, error):
        number = error.args[0]
        if number in OUTAGES or not self.cursor.connection.open:
            return Unknown
        if number == LOCK_TIMEOUT:
            # The lock may be that of an abandoned transaction.
            self.has_recovered = False
        # An index is missing while an action builds it again.
        if number in CONFLICTS or number == NO_SUCH_INDEX:
            return sql.Conflict
        return sql.Violation if number in VIOLATIONS else sql.Rejected

    def begin(self, level, name):
        if level != self.isolation:
            self.run(f"SET TRANSACTION ISOLATION LEVEL {level}")
        self.run(f"XA START '{name}'" if name else "BEGIN")

    def roll_back(self, name):
        for statement in [f"XA END '{name}'", f"XA ROLLBACK '{name}'"] if name else []:
            self.attempt(statement)
        self.run("ROLLBACK")

    def prepare(self, name):
        self.run(f"XA END '{name}'")
        self.run(f"XA PREPARE '{name}'")

    def prepared(self):
        return {name.decode() if isinstance(name, bytes) else name for *_, name in self.run("XA RECOVER")}

    def create_schema(self):
        super().create_schema()
        self.run("ALTER TABLE entries ADD twice bigint AS (2 * tag) VIRTUAL")
        indexes = [f"ADD INDEX {name} {columns}" for name, (columns, _) in INDEXES.items() if columns]
        self.run(f"ALTER TABLE entries {', '.join(indexes)}")

    def select(self, columns, where, index):
        """Reads entries through an index, or without any."""
        hint = f"FORCE INDEX ({index})" if index else "USE INDEX ()"
        return sorted(self.run(f"SELECT {columns} FROM entries {hint} WHERE {where}"), key=repr)

    def present_indexes(self):
        """An interrupted action may have left one dropped."""
        present = {name for _, _, name, *_ in self.run("SHOW INDEX FROM entries")}
        return [name for name in self.indexes if name in present]

    def check_structures(self):
        try:
            report = self.run("CHECK TABLE entries, lists")
        except sql.Conflict:
            return
        is_corrupt = any("corrupt" in text.lower() for *_, text in report)
        # The server reports a check that it has refused in a row, and not with an error.
        if is_corrupt or any(text == "OK" for *_, text in report):
            sql.INTACT.check(not is_corrupt, report=report)

    def draw_command(self):
        """One of `COMMANDS`, with names and values from small pools."""
        choose, draw = self.random.choice, self.random.randrange
        table, other = self.random.sample(["t0", "t1", "t2"], 2)
        pools = {name: choose(pool) for name, pool in POOLS.items()}
        return choose(COMMANDS).format(t=table, u=other, c=choose("abc"), n=draw(40), few=draw(1, 5), **pools)

    def command(self):
        """Runs a statement that needs no model. An error is an acceptable reply."""
        return self.attempt(self.draw_command())

    # The dump and the actions.

    def dump(self):
        state = []
        for (table,) in self.run("SHOW TABLES"):
            # The next number of a column may go back to one that was taken by no committed row.
            words = self.run(f"SHOW CREATE TABLE {table}")[0][1].split()
            state.append(" ".join(word for word in words if not word.startswith("AUTO_INCREMENT=")))
            state += [sql.shorten(f"{table}: {row}") for row in self.run(f"SELECT * FROM {table} USE INDEX ()")]
        return state

    def optimize(self):
        algorithm = self.random.choice(POOLS["algorithm"])
        self.maintain(f"ALTER TABLE {self.random.choice(['lists', 'entries'])} FORCE, ALGORITHM = {algorithm}")

    def reindex(self):
        name = self.random.choice([name for name, (columns, _) in INDEXES.items() if columns])
        self.attempt(f"DROP INDEX {name} ON entries")
        # A fault may have interrupted an earlier action.
        present = {row[2] for row in self.run("SHOW INDEX FROM entries")}
        self.maintain(*(f"CREATE INDEX {it} ON entries {INDEXES[it][0]}" for it in INDEXES if it not in present))

    def flush(self):
        self.maintain("FLUSH LOGS")

    def backup(self):
        """Takes the lock under which a backup copies the files."""
        self.maintain("FLUSH TABLES WITH READ LOCK", "UNLOCK TABLES")


seedbed.serve(MariaDb)
