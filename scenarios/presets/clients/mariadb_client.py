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
LOCK_TIMEOUT = 1205
NO_SUCH_INDEX = 1176
# A row or a table has changed since the snapshot, or a wait for a lock has ended in a timeout or a deadlock.
CONFLICTS = {1020, LOCK_TIMEOUT, 1213, 1412, 1614}
# A unique key or a foreign key would be violated.
VIOLATIONS = {1062, 1451, 1452}
# The server is not ready or is shutting down, the statement was interrupted, or the connection has broken.
OUTAGES = {0, 1047, 1053, 1152, *range(1158, 1162), 1180, 1317, 1927, 2003, 2006, 2013, 4031}
# A table or an index is damaged, or is missing from the storage engine.
CORRUPTIONS = {1033, 1034, 1696, 1712, 1877, 1932}

DIALECT = {
    "text": "longtext",
    "serial": "int NOT NULL AUTO_INCREMENT, KEY (number)",
    "share": "LOCK IN SHARE MODE",
    "upsert": "ON DUPLICATE KEY UPDATE",
}

# The indexes of the entries, each with a condition that it serves. The last two come with the constraints.
INDEXES = {
    "plain": sql.Index("(tag)", "tag BETWEEN {0} AND {1}"),
    "covering": sql.Index("(tag DESC, amount)", "tag IN ({0}, {1})"),
    "prefix": sql.Index("(note(2))", "note >= '{0}'"),
    "computed": sql.Index("(twice)", "twice BETWEEN 2 * {0} AND 2 * {1}"),
    "PRIMARY": sql.Index(None, "id >= {0}"),
    "code": sql.Index(None, "code >= {0}"),
}

# The indexes that no constraint creates, and that can therefore be dropped.
EXPLICIT_INDEXES = [name for name, index in INDEXES.items() if index.definition]

# The values for the placeholders of `COMMANDS` with these names.
POOLS = {
    "type": ["int", "bigint", "varchar(200)"],
    "format": ["COMPACT", "DYNAMIC", "REDUNDANT"],
    "algorithm": ["DEFAULT", "DEFAULT", "INPLACE", "COPY"],
    "place": ["", "FIRST"],
    "unique": ["", "UNIQUE"],
}
COLUMNS = "(id int AUTO_INCREMENT PRIMARY KEY, a int, b varchar(200))"

# The statements of the operation `command`. `{t}` and `{u}` are two different tables, `{c}` is a column, and `{n}` and
# `{few}` are numbers. A statement that is listed twice is twice as likely.
COMMANDS = [
    f"CREATE TABLE {{t}} {COLUMNS} ROW_FORMAT = {{format}}",
    f"CREATE TABLE {{t}} {COLUMNS} PARTITION BY HASH (id) PARTITIONS 2",
    "CREATE TABLE {t} LIKE {u}",
    "CREATE TABLE {t} AS SELECT * FROM {u}",
    "DROP TABLE {t}",
    "TRUNCATE {t}",
    "RENAME TABLE {t} TO {u}",
    "RENAME TABLE {t} TO spare, {u} TO {t}, spare TO {u}",
    "INSERT IGNORE INTO {t} (id, {c}) SELECT id + 1, tag FROM entries WHERE id < {n} * {few}",
    "INSERT IGNORE INTO {t} (id, {c}) SELECT id + 1, tag FROM entries WHERE id < {n} * {few}",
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
    """`sql.Client` describes the attributes and methods that adapt it to a server."""

    errors = (pymysql.OperationalError, pymysql.InternalError)
    driver_error = pymysql.Error
    commit_prepared = "XA COMMIT '{}'"
    dialect = DIALECT
    indexes = INDEXES

    def connect(self):
        # The session keeps the socket, so that `close` can interrupt a request.
        stream = socket.create_connection((self.host, 3306))
        self.sockets.append(stream)
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, True)

        # With this flag, an UPDATE counts the rows that it has matched, as sql.py expects, and not only changed ones.
        matched_rows = pymysql.constants.CLIENT.FOUND_ROWS
        options = {"autocommit": True, "client_flag": matched_rows, "ssl_disabled": True, "defer_connect": True}
        connection = pymysql.connect(database="test", **LOGIN, **options)
        connection.connect(stream.dup())
        self.cursor = connection.cursor()

        if self.isolation == "SNAPSHOT":
            self.isolation = self.enable_snapshot_isolation()
        self.run(f"SET SESSION TRANSACTION ISOLATION LEVEL {self.isolation}")

    def enable_snapshot_isolation(self):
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
            # An abandoned prepared transaction may hold the lock. This makes the next `recover` commit any such.
            self.has_recovered = False
        # An index is missing while an action builds it again.
        if number in CONFLICTS or number == NO_SUCH_INDEX:
            return sql.Conflict
        return sql.Violation if number in VIOLATIONS else sql.Rejected

    def begin(self, level, name):
        """Begins a transaction. One that is to commit in two phases has a name, and is an XA transaction."""
        if level != self.isolation:
            self.run(f"SET TRANSACTION ISOLATION LEVEL {level}")
        self.run(f"XA START '{name}'" if name else "BEGIN")

    def roll_back(self, name):
        if name:
            # The server refuses these statements if it has already ended the transaction.
            self.attempt(f"XA END '{name}'")
            self.attempt(f"XA ROLLBACK '{name}'")
        self.run("ROLLBACK")

    def prepare(self, name):
        self.run(f"XA END '{name}'")
        self.run(f"XA PREPARE '{name}'")

    def prepared(self):
        return {name.decode() if isinstance(name, bytes) else name for *_, name in self.run("XA RECOVER")}

    def create_schema(self):
        super().create_schema()
        self.run("ALTER TABLE entries ADD twice bigint AS (2 * tag) VIRTUAL")
        indexes = [f"ADD INDEX {name} {INDEXES[name].definition}" for name in EXPLICIT_INDEXES]
        self.run(f"ALTER TABLE entries {', '.join(indexes)}")

    def select(self, columns, where, index):
        """Reads entries through an index, or without any."""
        hint = f"FORCE INDEX ({index})" if index else "USE INDEX ()"
        return sorted(self.run(f"SELECT {columns} FROM entries {hint} WHERE {where}"), key=repr)

    def present_indexes(self):
        """The names of the indexes that exist. An interrupted `reindex` may have left one dropped."""
        present = {name for _, _, name, *_ in self.run("SHOW INDEX FROM entries")}
        return [name for name in self.indexes if name in present]

    def check_structures(self):
        try:
            report = self.run("CHECK TABLE entries, lists")
        except sql.Conflict:
            return
        is_corrupt = any("corrupt" in text.lower() for *_, text in report)
        # If the report says neither that a table is corrupt nor OK, the server has refused the check, which proves
        # nothing.
        if is_corrupt or any(text == "OK" for *_, text in report):
            sql.INTACT.check(not is_corrupt, report=report)

    def draw_command(self):
        """One of `COMMANDS`, with names and values from small pools."""
        table, other = self.random.sample(["t0", "t1", "t2"], 2)
        values = {name: self.random.choice(pool) for name, pool in POOLS.items()}
        template = self.random.choice(COMMANDS)
        column = self.random.choice("abc")
        number = self.random.randrange(40)
        few = self.random.randrange(1, 5)
        return template.format(t=table, u=other, c=column, n=number, few=few, **values)

    def command(self):
        """Runs a statement that needs no model. An error is an acceptable reply."""
        return self.attempt(self.draw_command())

    # The dump and the actions.

    def dump(self):
        """Returns a line for the definition of each table, and for each row."""
        state = []
        for (table,) in self.run("SHOW TABLES"):
            [(_, definition, *_)] = self.run(f"SHOW CREATE TABLE {table}")
            # The counter is left out, since it may go back to a number that no committed row has taken.
            state.append(" ".join(word for word in definition.split() if not word.startswith("AUTO_INCREMENT=")))
            state += [sql.shorten(f"{table}: {row}") for row in self.run(f"SELECT * FROM {table} USE INDEX ()")]
        return state

    def optimize(self):
        algorithm = self.random.choice(POOLS["algorithm"])
        table = self.random.choice(["lists", "entries"])
        self.maintain(f"ALTER TABLE {table} FORCE, ALGORITHM = {algorithm}")

    def reindex(self):
        """Drops an index, and creates all missing ones, since a fault may have interrupted an earlier call."""
        self.attempt(f"DROP INDEX {self.random.choice(EXPLICIT_INDEXES)} ON entries")
        present = self.present_indexes()
        missing = [name for name in INDEXES if name not in present]
        self.maintain(*(f"CREATE INDEX {name} ON entries {INDEXES[name].definition}" for name in missing))

    def flush(self):
        self.maintain("FLUSH LOGS")

    def backup(self):
        """Takes the lock under which a backup copies the files."""
        self.maintain("FLUSH TABLES WITH READ LOCK", "UNLOCK TABLES")


seedbed.serve(MariaDb)
