"""A client of PostgreSQL on psycopg2. The transactions and their guarantees are in sql.py.

If the environment has `STANDBY`, that server is a synchronous standby, which may be promoted.
"""

import contextlib
import os
import socket

import seedbed
import sql
from seedbed import Unknown

psycopg2 = seedbed.driver("psycopg2", debian="python3-psycopg2", pypi="psycopg2-binary")

STANDBY = os.environ.get("STANDBY")

DIALECT = {"text": "text", "serial": "serial", "share": "FOR SHARE", "upsert": "ON CONFLICT (k) DO UPDATE SET"}

# The indexes of the entries, each with a condition that only it serves. The others come with the constraints.
INDEXES = {
    "btree": ("(tag)", "tag BETWEEN {0} AND {1}"),
    "partial": ("((tag + 1), id) INCLUDE (amount) WHERE id % 3 >= 0", "tag + 1 = {0} + 1 AND id % 3 >= 0"),
    "hash": ("USING hash ((tag + 2))", "tag + 2 = {0} + 2"),
    "brin": ("USING brin ((tag + 3)) WITH (pages_per_range = 1)", "tag + 3 BETWEEN {0} + 3 AND {1} + 3"),
    "gin": ("USING gin ((ARRAY[tag]))", "ARRAY[tag] && ARRAY[{0}, {1}]"),
    "gist": ("USING gist (int4range(tag, tag + 1))", "int4range(tag, tag + 1) && int4range({0}, {1} + 1)"),
    "primary": (None, "id >= {0}"),
    "unique": (None, "code >= {0}"),
}

POOLS = {
    "flag": ["true", "false"],
    "type": ["int", "bigint", "numeric"],
    "concurrently": ["", "CONCURRENTLY"],
    "method": ["btree", "hash", "brin"],
    "catalog": ["pg_class", "pg_index", "pg_authid"],
}
COLUMNS = "(id int PRIMARY KEY, a int, b text)"
COMMANDS = [
    f"CREATE TABLE {{t}} {COLUMNS}",
    f"CREATE TABLE {{t}} {COLUMNS} PARTITION BY RANGE (id)",
    "CREATE TABLE {t} AS TABLE {u}",
    "DROP TABLE {t} CASCADE",
    "TRUNCATE {t} CASCADE",
    *["INSERT INTO {t} SELECT n, n % 7, repeat(md5(n::text), {few} * {n}) FROM generate_series({n}, {n} * {few}) n"]
    * 2,
    "INSERT INTO {t} (id, {c}) VALUES ({n}, {few}) ON CONFLICT (id) DO UPDATE SET {c} = excluded.{c}",
    "INSERT INTO {t} SELECT * FROM {u} ON CONFLICT DO NOTHING",
    "UPDATE {t} SET {c} = {n} WHERE id % {few} = 0",
    "UPDATE {t} SET id = id + 40 WHERE id = {n}",
    "DELETE FROM {t} WHERE id > {n}",
    "MERGE INTO {t} USING {u} ON {t}.id = {u}.id WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES ({u}.id)",
    "COPY {u} TO '/copy'; TRUNCATE {t}; COPY {t} FROM '/copy' (FREEZE {flag})",
    "BEGIN; SAVEPOINT s; TRUNCATE {t}; ROLLBACK TO s; DELETE FROM {t} WHERE id = {n}; COMMIT",
    "ALTER TABLE {t} ADD {c} {type} DEFAULT {n}",
    "ALTER TABLE {t} DROP {c}",
    "ALTER TABLE {t} ALTER {c} TYPE {type} USING length({c}::text)",
    "ALTER TABLE {t} RENAME TO {u}",
    "ALTER TABLE {t} ADD FOREIGN KEY (a) REFERENCES {u} ON DELETE CASCADE",
    "ALTER TABLE {t} ATTACH PARTITION {u} FOR VALUES FROM (0) TO ({few}00)",
    "ALTER TABLE {t} DETACH PARTITION {u}",
    "ALTER TABLE {t} SET UNLOGGED; ALTER TABLE {t} SET LOGGED",
    "CREATE INDEX {concurrently} {t}_{c} ON {t} USING {method} ({c})",
    "DROP INDEX {concurrently} {t}_{c}",
    "REINDEX TABLE {concurrently} {t}",
    "CLUSTER {t} USING {t}_pkey",
    "VACUUM (FULL {flag}) {t}",
    "VACUUM FULL {catalog}",
    "CREATE MATERIALIZED VIEW v{few} AS SELECT id, {c} FROM {t}",
    "REFRESH MATERIALIZED VIEW v{few}",
    "SELECT lo_from_bytea({few}, 'object')",
    "SELECT lo_put({few}, {n}00, '{n}')",
    "SELECT lo_unlink({few})",
    "CREATE ROLE r{few}",
    "GRANT SELECT ON {t} TO r{few}",
    "CHECKPOINT",
]

# The definitions and the data that are in no table of ours.
CATALOG = [
    "SELECT relname, relkind, relacl::text, relispartition FROM pg_class WHERE relnamespace = 2200",
    (
        "SELECT relname, attname, atttypid FROM pg_attribute JOIN pg_class ON attrelid = pg_class.oid "
        "WHERE relnamespace = 2200 AND attnum > 0"
    ),
    "SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE connamespace = 2200",
    "SELECT loid, pageno, md5(data) FROM pg_largeobject",
    "SELECT rolname FROM pg_authid WHERE rolname LIKE 'r_'",
]


class Postgres(sql.Client):
    errors = (psycopg2.OperationalError,)
    driver_error = psycopg2.Error
    may_autocommit = not STANDBY
    commit_prepared = "COMMIT PREPARED '{}'"
    dialect, indexes, commands, pools = DIALECT, INDEXES, COMMANDS, POOLS

    def connect(self):
        self.standby = None
        if STANDBY in (None, self.host):
            self.cursor = self.open(host=self.host)
        else:
            # The driver chooses the first server that accepts writes.
            self.cursor = self.open(host=f"{STANDBY},{self.host}", target_session_attrs="read-write")

    def open(self, **address):
        level = sql.ISOLATION.replace(" ", r"\ ")
        options = f"-c default_transaction_isolation={level}" if not STANDBY else ""
        plain = {"sslmode": "disable", "gssencmode": "disable"}
        connection = psycopg2.connect(user="postgres", connect_timeout=2, options=options, **plain, **address)
        connection.autocommit = True
        self.sockets.append(socket.socket(fileno=os.dup(connection.fileno())))
        return connection.cursor()

    def is_corruption(self, error):
        return error.pgcode in ("XX001", "XX002")

    def classify(self, error):
        """See https://www.postgresql.org/docs/current/errcodes-appendix.html."""
        code = error.pgcode or "08"
        if self.cursor.connection.closed or code.startswith(("08", "53", "57")):
            return Unknown
        if code == "55P03":
            # The lock may be that of an abandoned transaction.
            self.has_recovered = False
        if code in ("40001", "40P01", "55P03"):
            return sql.Conflict
        return sql.Violation if code.startswith("23") else sql.Rejected

    def begin(self, level, name):
        # The message makes a reader's commit wait for the standby too, so a deposed primary completes no transaction.
        fence = "; SELECT pg_logical_emit_message(true, '', '')" if STANDBY and self.cursor is not self.standby else ""
        self.run(f"BEGIN ISOLATION LEVEL {level}{fence}")

    def roll_back(self, name):
        self.run("ROLLBACK")

    def prepare(self, name):
        self.run(f"PREPARE TRANSACTION '{name}'")

    def prepared(self):
        return {name for (name,) in self.run("SELECT gid FROM pg_prepared_xacts")}

    def create_schema(self):
        super().create_schema()
        self.run("CREATE EXTENSION amcheck")
        for name, (definition, _) in INDEXES.items():
            if definition:
                self.run(f"CREATE INDEX entries_{name} ON entries {definition}")

    def select(self, columns, where, index):
        """Reads entries through an index, or without any. The condition determines which index that is."""
        plain = bool(index) and self.random.random() < 0.5
        plans = {"seqscan": not index, "bitmapscan": bool(index), "indexscan": plain}
        settings = "".join(f"SET LOCAL enable_{plan} = {is_on}; " for plan, is_on in plans.items())
        return sorted(self.run(f"{settings}SELECT {columns} FROM entries WHERE {where}"), key=repr)

    def check_structures(self):
        # A release before 14 lacks the second function, and an index may vanish meanwhile.
        with contextlib.suppress(sql.Rejected, sql.Conflict):
            self.run(
                "SELECT bt_index_check(indexrelid, true) FROM pg_index JOIN pg_class ON pg_class.oid = indexrelid "
                "WHERE relnamespace = 2200 AND relam = 403 AND relkind = 'i' AND indisvalid"
            )
            # The function reports corruption with an error.
            sql.INTACT.check(True)
        with contextlib.suppress(sql.Rejected, sql.Conflict):
            damage = self.run("SELECT * FROM verify_heapam('entries') UNION ALL SELECT * FROM verify_heapam('lists')")
            sql.INTACT.check(not damage, damage=damage)

    @contextlib.contextmanager
    def on_standby(self):
        self.standby = self.standby or self.open(host=STANDBY)
        usual, self.cursor = self.cursor, self.standby
        yield
        self.cursor = usual

    def audit(self):
        with self.on_standby() if STANDBY and self.random.random() < 0.5 else contextlib.nullcontext():
            return super().audit()

    def command(self):
        """Runs up to three statements in one transaction. They need no model, and an error is an acceptable reply."""
        account = self.attempt("; ".join(self.draw_command() for _ in range(self.random.choice([1, 1, 2, 3]))))
        if self.cursor.connection.get_transaction_status():
            self.run("ROLLBACK")
        return account

    # The dump and the actions.

    def dump(self):
        if STANDBY not in (None, self.host):
            with self.on_standby():
                if self.run("SELECT pg_is_in_recovery()") == [(False,)]:
                    return None
            self.cursor = self.open(host=self.host)
        state = [line for query in CATALOG for line in sql.lines("catalog", self.run(query))]
        for (table,) in self.run("SELECT relname FROM pg_class WHERE relnamespace = 2200 AND relkind IN ('r', 'm')"):
            state += sql.lines(table, self.run(f"SELECT left(t::text, 60), md5(t::text) FROM ONLY {table} t"))
        return state

    def draw_table(self):
        return self.random.choice(["lists", "entries"])

    def checkpoint(self):
        self.maintain("CHECKPOINT")

    def vacuum(self):
        self.maintain(f"VACUUM {self.random.choice(['', 'FREEZE', 'ANALYZE'])} {self.draw_table()}")

    def rewrite(self):
        table = self.draw_table()
        self.maintain(self.random.choice([f"VACUUM FULL {table}", f"CLUSTER {table} USING {table}_pkey"]))

    def reindex(self):
        name = self.random.choice([name for name, (definition, _) in INDEXES.items() if definition])
        how = self.random.choice(["", "CONCURRENTLY", "CONCURRENTLY"])
        if self.random.random() < 0.5:
            self.maintain(f"REINDEX TABLE {how} {self.draw_table()}")
        else:
            index = f"entries_{name}"
            self.maintain(
                f"DROP INDEX {how} IF EXISTS {index}", f"CREATE INDEX {how} {index} ON entries {INDEXES[name][0]}"
            )


seedbed.serve(Postgres)
