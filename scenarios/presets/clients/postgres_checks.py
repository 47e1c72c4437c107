"""Checks PostgreSQL on tables with random columns, indexes and statements.

The checks need no model of the data, since they compare the server with itself: a query under two plans, the rows with
their constraints, and a table before and after a reorganization. A *plan* is here a list of `SET LOCAL` statements that
steer the planner. Texts with `$name` or `{A|B}` are templates in the notation of postgres_grammar.py.
"""

import contextlib
import re

import sql
from postgres_types import TYPES
from seedbed import Fail, Guarantee

PLANS = Guarantee("the result of a query does not depend on its plan", needs=["query"])
CONSTRAINTS = Guarantee("all rows satisfy the validated constraints", needs=["query"])
UNCHANGED = Guarantee("a rollback or a reorganization leaves the rows as they were", needs=["reorganize"])

TABLES = ["t0", "t1"]
SIZES = [3, 60, 60, 200, 200, 600, 2500]  # The choices for the highest id of a new table.
QUERIES_PER_PLAN = 6
FEATURE_NOT_SUPPORTED = "0A000"

# The names and types of the random columns of a table. Only these columns have names of one letter.
COLUMNS = """
SELECT attname, typname FROM pg_attribute JOIN pg_type ON pg_type.oid = atttypid
WHERE attrelid = to_regclass('{table}') AND length(attname) = 1 ORDER BY attnum"""

DEFAULT_PARTITION = """
SELECT relname FROM pg_class WHERE relname LIKE 'p_\\_{table}' AND pg_get_expr(relpartbound, oid) = 'DEFAULT'"""

# Generates a *search* for each constraint of a table and its partitions. `SELECT id FROM <search>` finds the rows that
# violate the constraint. For example, the search for `a NOT NULL` is `ONLY t0 WHERE num_nulls(a) > 0`.
#
# The four parts of the union cover, in this order:
# - CHECK constraints ('c'), foreign keys ('f'), and primary and unique keys ('p' and 'u');
# - NOT NULL columns;
# - the generated column `twice`;
# - the bounds of the partitions.
#
# `coalesce` hides a condition from the planner, which might otherwise conclude from the constraint that no row matches.
VIOLATIONS = """
WITH family AS (
  SELECT oid, relispartition, concat(CASE relkind WHEN 'r' THEN 'ONLY ' END, relname) AS name FROM pg_class
  WHERE relname IN ('{table}', 'p0_{table}', 'p1_{table}'))
SELECT CASE contype
  WHEN 'c' THEN format('%s WHERE NOT coalesce(%s)', name, pg_get_expr(conbin, conrelid))
  WHEN 'f' THEN format('%s x WHERE id IS NOT NULL EXCEPT SELECT id FROM %s', name, confrelid::regclass)
  ELSE (
    SELECT format('(SELECT min(id) id FROM %s WHERE (%s) IS NOT NULL GROUP BY %2$s HAVING count(*) > 1) x',
      name, string_agg(attname, ', '))
    FROM pg_attribute WHERE attrelid = conrelid AND attnum = ANY (conkey)) END
FROM family JOIN pg_constraint ON conrelid = family.oid
WHERE convalidated AND (contype IN ('c', 'p', 'u') OR confrelid::regclass::text LIKE 't_')
UNION ALL
SELECT format('%s WHERE num_nulls(%s) > 0', name, attname)
FROM family JOIN pg_attribute ON attrelid = family.oid WHERE attnotnull AND attnum > 0
UNION ALL
SELECT format('%s WHERE twice IS DISTINCT FROM id * 2::int8', name)
FROM family JOIN pg_attribute ON attrelid = family.oid WHERE attname = 'twice'
UNION ALL
SELECT format('%s WHERE NOT coalesce(%s)', name, coalesce(pg_get_partition_constraintdef(oid), 'true'))
FROM family WHERE relispartition"""


def without_shortcuts(query):
    """Hides the conditions from the planner, which then evaluates them for each row of each partition.

    The grammar writes each condition as `/*filter*/(a = 1)`. This makes it `coalesce(a = 1)`, which has the same value,
    but for which the planner can neither use an index nor skip a partition.
    """
    return query.replace("/*filter*/", "coalesce")


def digest(query):
    """An expression for the number of rows of a query and their checksum, in any order."""
    return f"(SELECT concat(count(*), ' rows, checksum ', sum(hashtext(result::text))) FROM ({query}) result)"


def abbreviate(statement):
    """Replaces each long run of one character by its length, for a report."""
    return re.sub(r"(\w)\1{40,}", lambda run: f"{run[1]}...({len(run[0])} times)", statement)


class DrawnTables:
    """The operations `command`, `query` and `reorganize`, as a mixin for `postgres_client.Postgres`.

    That class provides `run`, which returns the rows of a statement or raises its error; `attempt`, which tolerates a
    refusal; and `on_any_server`, which may send a block's statements to the standby.
    """

    def load_grammar(self, table):
        """The grammar for the present columns of a table, or `None` if it has none."""
        columns = dict(self.run(COLUMNS.format(table=table)))
        return self.grammar(table, columns) if columns else None

    def present_tables(self):
        names = ", ".join(map(repr, TABLES))
        return [name for (name,) in self.run(f"SELECT relname FROM pg_class WHERE relname IN ({names}) ORDER BY 1")]

    def provide_table(self):
        """Returns the grammar for a random table, which is created if it is missing.

        The setup creates no table, so that each run has other types and indexes.
        """
        # After the heal, prefer a table that has been through the faults.
        present = self.present_tables() if self.is_final else []
        table = self.random.choice(present or TABLES)
        return self.load_grammar(table) or self.create_table(table)

    def create_table(self, table):
        grammar = self.grammar(table, {name: self.random.choice(list(TYPES)) for name in "abc"})
        steps = [grammar.draw("CREATE INDEX $index") for _ in range(3)]
        # Some indexes are built from the rows, and the others receive them one by one.
        steps.append(grammar.draw(f"$insert generate_series(0, {self.random.choice(SIZES)}) n"))
        self.random.shuffle(steps)

        creation = grammar.draw("DROP TABLE IF EXISTS $t CASCADE; $create")
        self.attempt("; ".join([creation, *steps]))
        return grammar

    def command(self):
        """Runs statements that need no model. An error is an acceptable reply."""
        statements = self.provide_table().draw("$command")
        outcome = self.attempt(statements)
        # An error after a BEGIN leaves the transaction open.
        if self.cursor.connection.get_transaction_status():
            self.run("ROLLBACK")
        return abbreviate(outcome)

    @contextlib.contextmanager
    def locking(self, tables, mode):
        """Runs a block in a transaction that locks the tables before it takes its snapshot.

        Otherwise a concurrent TRUNCATE or ALTER TABLE could make a table appear empty to the snapshot.
        """
        try:
            self.run(f"BEGIN ISOLATION LEVEL REPEATABLE READ; LOCK {', '.join(tables)} IN {mode} MODE")
        except sql.Rejected as error:
            raise Fail("the table has been dropped") from error
        yield
        self.run("COMMIT")

    def query(self):
        """Changes a table, and then checks the queries and the constraints of all."""
        self.attempt(self.provide_table().draw("{$write|$write|$vacuum}"))
        with self.on_any_server():
            tables = self.present_tables()
            if not tables:
                raise Fail("the table has been dropped, or has not reached the standby")
            with self.locking(tables, "ACCESS SHARE"):
                for table in tables:
                    grammar = self.load_grammar(table)
                    if grammar is None:
                        continue
                    self.check_constraints(grammar, tables)
                    self.check_plans(grammar)
        return f"queried {', '.join(tables)}"

    def run_with_plan(self, plan, query):
        """Returns the rows of a query under a plan. A savepoint undoes the plan's settings afterwards."""
        try:
            rows = self.run(f"SAVEPOINT plan; {plan}; {query}")
        except sql.Rejected as error:
            # For example, the planner can execute a full join only with some conditions.
            if error.__cause__.pgcode == FEATURE_NOT_SUPPORTED:
                raise Fail(error) from error
            raise
        self.run("ROLLBACK TO plan")
        return rows

    def check_plans(self, grammar):
        """Compares the results of random queries under a random plan with those of sequential scans."""
        queries = [grammar.draw("$query") for _ in range(QUERIES_PER_PLAN)]
        plan = grammar.draw("$plan")

        # One statement for all queries saves round trips, which cost more than the queries do. It returns one row, with
        # the digest of each query in a column.
        batch = f"SELECT {', '.join(map(digest, queries))}"
        [expected] = self.run_with_plan(grammar.draw("$plain_plan"), without_shortcuts(batch))
        [found] = self.run_with_plan(plan, batch)

        for query, wanted, got in zip(queries, expected, found, strict=True):
            evidence = {} if got == wanted else self.investigate(grammar, plan, query)
            PLANS.check(got == wanted, expected=wanted, found=got, **evidence)

    def investigate(self, grammar, plan, query):
        """The details of a query whose result depends on its plan."""
        rows = f"SELECT left(result::text, 60) FROM ({query}) result"
        expected = self.run_with_plan(grammar.draw("$plain_plan"), without_shortcuts(rows))
        found = self.run_with_plan(plan, rows)

        steps = [line.strip()[:150] for (line,) in self.run_with_plan(plan, f"EXPLAIN (COSTS off) {query}")]
        indexes = self.run("SELECT indexname, indexdef FROM pg_indexes WHERE schemaname = 'public'")
        used = [definition for name, definition in indexes if name in " ".join(steps).split()]
        evidence = {"query": abbreviate(query), "plan": steps, "indexes": used, **sql.difference(expected, found)}

        # A known bug prunes such a partition by mistake.
        defaults = self.run(DEFAULT_PARTITION.format(table=grammar.table))
        skipped = [name for (name,) in defaults if not any(name in step for step in steps)]
        return evidence | {"skips_default_partition": bool(skipped)}

    def check_constraints(self, grammar, locked):
        """Searches for rows that violate a constraint. `locked` lists the tables that the transaction has locked."""
        # A foreign key may refer to a table that was created just before the snapshot, and so is not locked.
        unlocked = tuple(set(TABLES) - set(locked))
        rows = self.run(VIOLATIONS.format(table=grammar.table))
        # The search for a foreign key ends with the name of the table to which it refers.
        searches = [search for (search,) in rows if not search.endswith(unlocked)]
        if not searches:
            return

        batch = ", ".join(f"ARRAY(SELECT id FROM {search} LIMIT 10)" for search in searches)
        [results] = self.run_with_plan(grammar.draw("$plain_plan"), f"SELECT {batch}")
        for search, ids in zip(searches, results, strict=True):
            CONSTRAINTS.check(not ids, search=search, ids=ids)

    def reorganize(self):
        """Compares a table before and after statements that keep its rows, or that are rolled back."""
        grammar = self.provide_table()
        # The last alternative makes arbitrary changes, and rolls back to the savepoint that is set below.
        statements = grammar.draw("{$reorganization|$reorganization|$*statement; $*write; ROLLBACK TO before}")
        contents = f"SELECT {digest(f'TABLE {grammar.table}')}"

        with self.locking([grammar.table], "ACCESS EXCLUSIVE"):
            if dict(self.run(COLUMNS.format(table=grammar.table))) != grammar.columns:
                return "the columns have changed"

            before = self.run(f"SAVEPOINT before; {contents}")
            try:
                self.run(f"{statements}; SET CONSTRAINTS ALL IMMEDIATE")
            except (sql.Rejected, sql.Conflict):
                self.run("ROLLBACK TO before")
            after = self.run(contents)
            UNCHANGED.check(after == before, statements=abbreviate(statements), before=before, after=after)
        return abbreviate(statements)
