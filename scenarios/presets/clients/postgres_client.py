"""A client of PostgreSQL on psycopg2. The transactions and their guarantees are in sql.py.

If the environment has `STANDBY`, that server is a synchronous standby, which may be promoted. `BALLAST` is a
number of further rows for the tables of sql.py. The driver takes the login from `PGUSER` and `PGPASSWORD`.

Statements with `$name` or `{A|B}` are templates in the notation of postgres_grammar.py, which `Postgres.draw` expands.
"""

import contextlib
import os
import socket
import time

import postgres_dump
import seedbed
import sql
from postgres_checks import DrawnTables
from postgres_grammar import Grammar
from seedbed import Guarantee, Unknown

psycopg2 = seedbed.driver("psycopg2", debian="python3-psycopg2", pypi="psycopg2-binary")

CURSORS = Guarantee("a slow reader gets the rows of its snapshot", needs=["browse"])

STANDBY = os.environ.get("STANDBY")
BALLAST = int(os.environ.get("BALLAST", "0"))

DIALECT = {"text": "text", "serial": "serial", "share": "FOR SHARE", "upsert": "ON CONFLICT (k) DO UPDATE SET"}

# The indexes of the entries, each with a condition that only it serves. The last two come with the constraints.
# The indexes are on different expressions, such as `tag + 2`, so that the condition determines the planner's choice.
# In a condition, `{0}` and `{1}` are a lower and an upper bound.
INDEXES = {
    "btree": sql.Index("(tag $order) $btree_options", "tag BETWEEN {0} AND {1}"),
    "partial": sql.Index(
        "((tag + 1), id) {|@11 INCLUDE (amount)} WHERE id % 3 >= 0", "tag + 1 = {0} + 1 AND id % 3 >= 0"
    ),
    "hash": sql.Index("USING hash ((tag + 2)) $fill", "tag + 2 = {0} + 2"),
    "brin": sql.Index("USING brin ((tag + 3) {|@14 $brin_class}) $brin_options", "tag + 3 BETWEEN {0} + 3 AND {1} + 3"),
    "gin": sql.Index("USING gin ((ARRAY[tag])) $gin_options", "ARRAY[tag] && ARRAY[{0}, {1}]"),
    "gist": sql.Index(
        "USING gist (int4range(tag, tag + 1)) $fill", "int4range(tag, tag + 1) && int4range({0}, {1} + 1)"
    ),
    "primary": sql.Index(None, "id >= {0}"),
    "unique": sql.Index(None, "code >= {0}"),
}

# The indexes that no constraint creates, and that can therefore be dropped.
EXPLICIT_INDEXES = [name for name, index in INDEXES.items() if index.definition]

# Further changes that keep the sum of the entries, in the notation of the grammar.
CHANGES = [
    "UPDATE entries SET note = $long_text WHERE id = $n",
    "SELECT id FROM entries WHERE id IN ($n, $n) FOR {KEY SHARE|SHARE|NO KEY UPDATE|UPDATE} {|SKIP LOCKED}",
    "WITH gone AS (DELETE FROM entries WHERE id = $n RETURNING *) INSERT INTO entries TABLE gone",
    "INSERT INTO entries (id, tag, amount) VALUES ($n, 0, 0) ON CONFLICT (id) DO {NOTHING|UPDATE SET tag = 1}",
]

# Error codes and their classes, from https://www.postgresql.org/docs/current/errcodes-appendix.html.
LOCK_NOT_AVAILABLE = "55P03"
UNDEFINED_FILE = "58P01"
CONFLICTS = ("40001", "40P01", LOCK_NOT_AVAILABLE)  # A serialization failure, a deadlock or a lock timeout.
CORRUPTIONS = ("XX001", "XX002")  # Damaged data or a damaged index.
OUTAGE_CLASSES = ("08", "53", "57")  # A broken connection, a lack of resources, or an intervention such as a shutdown.
VIOLATION_CLASS = "23"

# The FROM and WHERE clauses of a query for the indexes that the extension amcheck can check.
CHECKABLE_INDEXES = """
pg_index JOIN pg_class ON pg_class.oid = indexrelid JOIN pg_am ON pg_am.oid = relam
WHERE relnamespace = 'public'::regnamespace AND amname = 'btree' AND relkind = 'i' AND indisvalid"""


class Postgres(DrawnTables, sql.Client):
    """`sql.Client` describes the attributes and methods that adapt it to a server."""

    errors = (psycopg2.OperationalError,)
    driver_error = psycopg2.Error
    may_autocommit = not STANDBY
    commit_prepared = "COMMIT PREPARED '{}'"
    dialect = DIALECT
    indexes = INDEXES

    def connect(self):
        #: The cursor on the standby, which `on_standby` opens on demand.
        self.standby = None
        # There is only one server to try if there is no standby, or if this session's host is the standby.
        if STANDBY in (None, self.host):
            self.cursor = self.open(host=self.host)
        else:
            # The driver chooses the first server that accepts writes.
            self.cursor = self.open(host=f"{STANDBY},{self.host}", target_session_attrs="read-write")
        self.release = self.cursor.connection.server_version // 10000

    def open(self, **address):
        """Opens a connection, and returns its cursor."""
        # Statements without BEGIN need the default level. With a standby, the model's transactions always have a BEGIN.
        level = self.isolation.replace(" ", r"\ ")
        options = f"-c default_transaction_isolation={level}" if not STANDBY else ""
        plain = {"sslmode": "disable", "gssencmode": "disable", "client_encoding": "UTF8"}
        connection = psycopg2.connect(dbname="postgres", connect_timeout=2, options=options, **plain, **address)
        connection.autocommit = True
        # `close` interrupts a request through this copy of the socket.
        self.sockets.append(socket.socket(fileno=os.dup(connection.fileno())))
        return connection.cursor()

    def grammar(self, table, columns=None):
        return Grammar(self.random, self.release, table, columns)

    def draw(self, text, table="entries"):
        return self.grammar(table).draw(text)

    def is_corruption(self, error):
        has_lost_a_file = error.pgcode == UNDEFINED_FILE and '"base/' in str(error)
        return has_lost_a_file or error.pgcode in CORRUPTIONS

    def classify(self, error):
        code = error.pgcode
        # An error without a code comes from the driver, and not from the server.
        if self.cursor.connection.closed or not code or code.startswith(OUTAGE_CLASSES):
            return Unknown
        if code == LOCK_NOT_AVAILABLE:
            # An abandoned prepared transaction may hold the lock. This makes the next `recover` commit any such.
            self.has_recovered = False
        if code in CONFLICTS:
            return sql.Conflict
        return sql.Violation if code.startswith(VIOLATION_CLASS) else sql.Rejected

    def begin(self, level, name):
        statement = f"BEGIN ISOLATION LEVEL {level}"
        if STANDBY and self.cursor is not self.standby:
            # A record in the WAL makes even a reader's commit wait for the standby, so that a deposed primary
            # completes no transaction.
            statement += "; SELECT pg_logical_emit_message(true, '', '')"
        self.run(statement)

    def roll_back(self, name):
        self.run("ROLLBACK")

    def prepare(self, name):
        try:
            self.run(f"PREPARE TRANSACTION '{name}'")
        except sql.Rejected as error:
            if "prepared transactions are disabled" not in str(error):
                raise
            # Turn two-phase commits off for all sessions, and have this transaction rolled back.
            Postgres.can_prepare = False
            raise sql.Conflict(error) from error

    def prepared(self):
        return {name for (name,) in self.run("SELECT gid FROM pg_prepared_xacts")}

    def create_schema(self):
        super().create_schema()
        self.run("CREATE EXTENSION amcheck")
        numbers = f"generate_series(1, {BALLAST}) n"
        self.run(f"INSERT INTO lists SELECT to_hex(n), to_hex(n), repeat('-', 100) FROM {numbers}")
        self.run(f"INSERT INTO entries (id, tag, amount) SELECT -n, n % {sql.ROWS}, 0 FROM {numbers}")
        for name in EXPLICIT_INDEXES:
            self.run(self.draw(f"CREATE INDEX entries_{name} ON entries {INDEXES[name].definition}"))
        postgres_dump.learn_catalogs(self)

    def update(self, table, change, where):
        """Updates rows with one of several statements, which differ in how they follow a concurrent change of a row."""
        forms = [
            f"UPDATE {table} SET {change} WHERE {where}",
            f"UPDATE {table} SET {change} FROM generate_series(1, 2) n WHERE {where} AND n = 2",
        ]
        if self.release >= 15:
            forms.append(f"MERGE INTO {table} USING (SELECT) one ON {where} WHEN MATCHED THEN UPDATE SET {change}")
        self.run(self.random.choice(forms))
        # An older driver does not count the rows of MERGE.
        return int(self.cursor.statusmessage.split()[-1])

    def draw_change(self):
        return self.draw(self.random.choice(CHANGES)) if self.random.random() < 0.3 else super().draw_change()

    def select(self, columns, where, index):
        """Reads entries through an index, or without any. The condition determines which index that is."""
        allows_index_scan = bool(index) and self.random.random() < 0.5
        plans = {"seqscan": not index, "bitmapscan": bool(index), "indexscan": allows_index_scan}
        settings = "".join(f"SET LOCAL enable_{plan} = {is_on}; " for plan, is_on in plans.items())
        return sorted(self.run(f"{settings}SELECT {columns} FROM entries WHERE {where}"), key=repr)

    def check_structures(self):
        self.check_btrees()
        if self.release < 14:
            return
        with contextlib.suppress(sql.Rejected, sql.Conflict):
            damage = self.run("SELECT * FROM verify_heapam('entries') UNION ALL SELECT * FROM verify_heapam('lists')")
            sql.INTACT.check(not damage, damage=damage)

    def check_btrees(self, table=None):
        arguments = "indexrelid, heapallindexed => true" if self.release >= 11 else "indexrelid"
        restriction = f"AND indrelid = '{table}'::regclass" if table else ""
        # An index may vanish meanwhile.
        with contextlib.suppress(sql.Rejected, sql.Conflict):
            # The function reports corruption with an error, which `run` turns into a violation.
            checked = self.run(f"SELECT bt_index_check({arguments}) FROM {CHECKABLE_INDEXES} {restriction}")
            if checked:
                sql.INTACT.check(True)

    @contextlib.contextmanager
    def on_standby(self):
        """Sends the statements of a block to the standby. An exception needs no cleanup, as it ends this client."""
        if self.standby is None:
            self.standby = self.open(host=STANDBY)
        usual_cursor = self.cursor
        self.cursor = self.standby
        yield
        self.cursor = usual_cursor

    def on_any_server(self):
        return self.on_standby() if STANDBY and self.random.random() < 0.5 else contextlib.nullcontext()

    def audit(self):
        with self.on_any_server():
            return super().audit()

    def browse(self):
        """Reads entries slowly through a cursor, while other sessions change them and remove their old versions."""
        index = self.random.choice(list(INDEXES.values()))
        where = index.condition.format(self.random.randrange(3), sql.TAGS)
        query = self.draw(f"SELECT {{id|tag|1|id, amount, md5(note)}} FROM entries WHERE {where}")
        cursor = self.draw("{NO SCROLL|SCROLL} CURSOR {WITH|WITHOUT} HOLD")
        plan = self.draw("$plan")

        with self.on_any_server():
            self.run("BEGIN ISOLATION LEVEL REPEATABLE READ")
            # `run_with_plan` releases its locks, so an action may rewrite the table before the cursor reads it.
            expected = self.run_with_plan(self.draw("$plain_plan"), query)
            self.linger()
            results = self.fetch_slowly(plan, cursor, query)
            self.run("CLOSE slow; COMMIT")

        for direction, rows in results.items():
            wrong = sql.difference(expected, rows)
            CURSORS.check(not any(wrong.values()), query=query, cursor=cursor, plan=plan, direction=direction, **wrong)
        return f"{cursor} FOR {query}"

    def fetch_slowly(self, plan, cursor, query):
        """Declares the cursor `slow`, and returns its rows for each direction in which it can be read."""
        first_rows = self.run(self.draw(f"{plan}; DECLARE slow {cursor} FOR {query}; FETCH {{1|5|50}} slow"))
        if cursor.endswith("WITH HOLD"):
            self.run("COMMIT; BEGIN")
        self.linger()

        results = {"forward": first_rows + self.run("FETCH ALL slow")}
        if cursor.startswith("SCROLL"):
            results["backward"] = self.run("FETCH BACKWARD ALL slow")
        return results

    def linger(self):
        """Gives other sessions and actions time to change the table."""
        if not self.is_final:
            time.sleep(self.random.choice([0, 0.01, 0.05, 0.4]))

    # The dump and the actions.

    def dump(self):
        """Returns the state of this server, or `None` if it is a primary whose standby has been promoted."""
        if STANDBY not in (None, self.host):
            with self.on_standby():
                if self.run("SELECT pg_is_in_recovery()") == [(False,)]:
                    return None
            # `connect` has chosen any server that accepts writes, but the dump must come from this host.
            self.cursor = self.open(host=self.host)
        return postgres_dump.dump(self)

    def maintain_table(self, *statements, table=None):
        """Expands and runs the statements of an action, by default for a random table.

        The indexes are checked at once, since the next action may build them again, and so hide any damage.
        """
        table = table or self.random.choice(["lists", "entries"])
        self.maintain(*(self.draw(statement, table) for statement in statements))
        self.check_btrees(table)

    def checkpoint(self):
        self.maintain("CHECKPOINT")

    def vacuum(self):
        self.maintain_table("$vacuum")

    def rewrite(self):
        table = self.random.choice(["lists", "entries"])
        statement = self.random.choice(["VACUUM (FULL {|, FREEZE|, ANALYZE}) $t", f"CLUSTER $t USING {table}_pkey"])
        self.maintain_table(statement, table=table)

    def alter(self):
        # Before release 11, a default rewrites the table, which older snapshots then see as empty.
        column = "ALTER TABLE $t DROP IF EXISTS spare, ADD spare int {|@11 DEFAULT $n}"
        self.maintain_table(self.random.choice(["$tuning", "$tuning", column]))

    def reindex(self):
        if self.random.random() < 0.5:
            self.maintain_table("REINDEX TABLE $concurrently $t")
            return
        name = self.random.choice(EXPLICIT_INDEXES)
        concurrently = self.random.choice(["", "CONCURRENTLY", "CONCURRENTLY"])
        drop = f"DROP INDEX {concurrently} IF EXISTS entries_{name}"
        create = f"CREATE INDEX {concurrently} entries_{name} ON entries {INDEXES[name].definition}"
        self.maintain_table(drop, create, table="entries")


seedbed.serve(Postgres)
