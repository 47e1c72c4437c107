"""What the clients of SQL servers have in common: their tables, their transactions and the guarantees of these.

The environment has the isolation level in `ISOLATION`, and the fraction of two-phase commits in `TWO_PHASE`.
"""

import collections
import contextlib
import os
import socket
import time
import zlib

import seedbed
from seedbed import Fail, Guarantee, Unknown

ATOMIC = Guarantee("a query sees all of a transaction or nothing, and nothing that was rolled back", needs=["audit"])
REPEATABLE = Guarantee("a snapshot does not change", needs=["audit"])
PREDICATES = Guarantee("serializable transactions do not miss each other's insertions", needs=["reserve"])
INDEXES = Guarantee("an index agrees with its table", needs=["audit"])
UNIQUE = Guarantee("a unique column has no duplicates", needs=["audit"])
REFERENCES = Guarantee("a foreign key refers to a row", needs=["audit"])
SEQUENCES = Guarantee("a sequence does not return to a committed number", needs=["ticket"])
PREPARED = Guarantee("a prepared transaction is not lost", needs=[])
UPSERTS = Guarantee("an upsert either inserts or updates", needs=["txn"])
INTACT = Guarantee("the server finds no corruption", needs=["audit"])

ISOLATION = os.environ.get("ISOLATION", "SERIALIZABLE")
TWO_PHASE = float(os.environ.get("TWO_PHASE", "0.2"))

# How often an action is tried if it conflicts with other sessions.
ATTEMPTS = 4

# The amounts of all entries add up to zero. Those from the id `ROWS` on are reservations, whose tags begin there too.
ROWS, TAGS = 200, 12
SCHEMA = [
    "CREATE TABLE lists (k varchar(4) PRIMARY KEY, copy varchar(4), list {text})",
    "CREATE INDEX lists_copy ON lists (copy)",
    "CREATE TABLE tickets (name varchar(20) PRIMARY KEY, number {serial})",
    "CREATE TABLE owners (id int PRIMARY KEY)",
    (
        "CREATE TABLE entries (id int PRIMARY KEY, tag int, amount int, code int UNIQUE, owner int, note {text}, "
        "FOREIGN KEY (owner) REFERENCES owners (id) ON DELETE SET NULL ON UPDATE CASCADE)"
    ),
    "INSERT INTO owners VALUES (0), (1), (2)",
    "INSERT INTO entries (id, tag, amount, note) VALUES "
    + ", ".join(f"({row}, {row * TAGS // ROWS}, 0, repeat('-', 200))" for row in range(ROWS) if row % 4),
]

# Each of these keeps the sum.
CHANGES = [
    "INSERT INTO entries (id, tag, amount) VALUES ({row}, {tag}, {amount}), ({other}, {tag}, -{amount})",
    "UPDATE entries SET tag = {tag} WHERE id BETWEEN {row} AND {row} + {few} AND id < {rows}",
    "UPDATE entries SET note = repeat('{amount}', {amount} * {few} * 10) WHERE id = {row}",
    "UPDATE entries SET note = '{amount}' WHERE tag = {tag}",
    "UPDATE entries SET id = {other} WHERE id = {row}",
    "UPDATE entries SET code = NULLIF({tag}, 0) WHERE id = {row}",
    "UPDATE entries SET owner = {few} WHERE id = {row}",
    "SELECT id FROM entries WHERE id BETWEEN {row} AND {row} + {few} {share}",
    "INSERT INTO owners VALUES ({few})",
    "UPDATE owners SET id = MOD(id + 1, 5) WHERE id = {few}",
    "DELETE FROM owners WHERE id = {few}",
]

# All sessions share these: the two-phase commits that they are working on, those that a server has promised, and the
# committed numbers of the sequence.
coordinated: set[str] = set()
promised: set[str] = set()
numbers = {0}


class Conflict(Fail):
    """The transaction is to be rolled back, which leaves the connection usable."""


class Rejected(Exception):
    """An error that neither a fault nor another transaction explains."""


class Violation(Rejected):
    """A statement would violate a constraint."""


def shorten(line):
    """A checksum stands for the end of a long line of a dump."""
    return line if len(line) < 200 else f"{line[:200]} {zlib.crc32(line.encode())}"


def difference(expected, found):
    """Some of the rows that only one of two results has, as the details of a failure."""
    expected, found = collections.Counter(expected), collections.Counter(found)
    return {"missing": list(expected - found)[:10], "extra": list(found - expected)[:10]}


class Client(seedbed.Client):
    """A subclass supplies the connection and the dialect: the attributes and methods that are used but not defined."""

    #: Whether a transaction of one statement needs no `BEGIN`.
    may_autocommit = True
    #: The isolation level of the model's transactions.
    isolation = ISOLATION
    #: The fraction of the commits that have two phases.
    two_phase = TWO_PHASE

    def __init__(self, host):
        super().__init__(host)
        self.sockets = []
        self.has_recovered = False

    def close(self):
        # The drivers' own methods would wait for the request, or write into it.
        for stream in self.sockets:
            with stream, contextlib.suppress(OSError):
                stream.shutdown(socket.SHUT_RDWR)

    def run(self, statement):
        """Returns the rows of a query, or the number of rows that another statement has matched."""
        try:
            self.cursor.execute(statement)
        except self.driver_error as error:
            # Any other error is no evidence that the data is intact.
            if self.is_corruption(error):
                INTACT.check(False, statement=statement[:200], error=error)
            raise self.classify(error)(str(error).strip()) from error
        return list(self.cursor.fetchall()) if self.cursor.description else self.cursor.rowcount

    def attempt(self, statement):
        """Runs a statement that the server may refuse, and returns an account of it."""
        try:
            self.run(statement)
        except (Rejected, Conflict) as error:
            return f"{statement}: {error}"
        return statement

    def maintain(self, *statements):
        """Runs the statements of an action, and begins again after a deadlock or a lock timeout, as an operator would.

        Other actions may get in their way, and an old release may lack them.
        """
        for _ in range(ATTEMPTS):
            self.recover()
            try:
                for statement in statements:
                    self.run(statement)
                return
            except Conflict as error:
                obstacle = error
            except Rejected as error:
                raise Fail(error) from error
        raise obstacle

    def recover(self):
        """Commits the prepared transactions that their sessions have abandoned, since they hold locks."""
        if self.two_phase and not self.has_recovered:
            for name in sorted(self.prepared() - coordinated):
                self.attempt(self.commit_prepared.format(name))
        self.has_recovered = True

    def pause(self):
        """Lets other transactions begin and end in the middle of this one."""
        if not self.is_final and self.random.random() < 0.6:
            time.sleep(self.random.uniform(0, 0.01))

    def transact(self, work, level=None, writes=True):
        """Calls `work` in a transaction. Returns its result, or `False` if the transaction was rolled back."""
        is_free = writes and not self.is_final
        name = f"x{self.random.getrandbits(48)}" if is_free and self.random.random() < self.two_phase else None
        try:
            self.begin(level or self.isolation, name)
            result = work()
            if name:
                self.run(f"INSERT INTO tickets (name) VALUES ('{name}')")
            self.pause()
            if is_free and self.random.random() < 0.05:
                raise Conflict("the application has changed its mind")
        except Conflict:
            self.roll_back(name)
            # An abandoned transaction may have been the cause.
            self.has_recovered &= not self.is_final
            return False
        except Unknown as error:
            raise Fail(error) from error
        try:
            self.commit_in_two_phases(name) if name else self.run("COMMIT")
        except Conflict:
            self.roll_back(name)
            return False
        return result

    def commit_in_two_phases(self, name):
        coordinated.add(name)
        try:
            self.prepare(name)
            promised.add(name)
            self.pause()
            if self.random.random() < 0.05:
                raise Unknown("the transaction is left to another connection")
            try:
                self.run(self.commit_prepared.format(name))
            except Conflict as error:
                raise Unknown(error) from error
        finally:
            coordinated.remove(name)

    def create_schema(self):
        for statement in SCHEMA:
            self.run(statement.format(**self.dialect))

    # The model `list-append`.

    def txn(self, steps):
        self.recover()
        if len(steps) > 1 or not self.may_autocommit:
            return self.transact(lambda: [self.step_among_others(*step) for step in steps])
        try:
            return [self.step(*steps[0])]
        except Conflict:
            self.has_recovered &= not self.is_final
            return False

    def step_among_others(self, function, key, value):
        self.pause()
        if self.random.random() > 0.1:
            return self.step(function, key, value)
        self.run("SAVEPOINT step")
        if value and self.random.random() < 0.5:
            self.step(function, key, "rolled-back")
            self.run("ROLLBACK TO SAVEPOINT step")
        result = self.step(function, key, value)
        self.run("RELEASE SAVEPOINT step")
        return result

    def step(self, function, key, value):
        """Finds the row by its primary key, by a secondary index, or in a range."""
        where = self.random.choice([f"k = '{key}'", f"copy = '{key}'", f"k >= '{key}' AND k < '{key}0'"])
        if function == "r":
            # In InnoDB, a read with a lock is documented to ignore the snapshot.
            is_locking = self.isolation != "REPEATABLE READ" and self.random.random() < 0.06
            lock = self.random.choice([self.dialect["share"], "FOR UPDATE"]) if is_locking else ""
            rows = self.run(f"SELECT list FROM lists WHERE {where} {lock}")
            return [function, key, [element for (text,) in rows for element in text.split()]]
        change = f"list = CONCAT(lists.list, ' {value}')"
        if self.random.random() < 0.8 or not self.update("lists", change, where):
            self.upsert(f"INSERT INTO lists VALUES ('{key}', '{key}', '{value}') {self.dialect['upsert']} {change}")
        return [function, key, value]

    def update(self, table, change, where):
        """Returns the number of rows that were changed."""
        return self.run(f"UPDATE {table} SET {change} WHERE {where}")

    def upsert(self, statement):
        try:
            self.run(statement)
        except Violation as error:
            UPSERTS.check(False, error=str(error))
            raise Conflict(error) from error
        UPSERTS.check(True)

    # The custom operations.

    def draw_row(self):
        """Low ids are likelier, so that transactions meet."""
        return int(ROWS * self.random.random() ** 3)

    def transfer(self):
        """Changes entries and owners in ways that keep the sum. Some changes are undone by a savepoint."""
        self.recover()
        return self.transact(lambda: [self.change() for _ in range(self.random.randint(1, 4))])

    def draw_change(self):
        return self.random.choice(CHANGES)

    def change(self):
        draw = self.random.randrange
        row, other, amount = self.draw_row(), self.draw_row(), draw(1, 100)
        self.pause()
        self.run("SAVEPOINT entry")
        try:
            if draw(3):
                names = {"row": row, "other": other, "amount": amount, "tag": draw(TAGS), "few": draw(5), "rows": ROWS}
                self.run(statement := self.draw_change().format(**names, **self.dialect))
                return statement
            # A row either pays an amount, or is deleted and leaves all that it has to the other.
            if draw(4):
                is_paid = self.update("entries", f"amount = amount - {amount}", f"id = {row}")
            elif is_paid := self.run(f"SELECT amount FROM entries WHERE id = {row} FOR UPDATE"):
                [(amount,)] = is_paid
                self.run(f"DELETE FROM entries WHERE id = {row}")
            if is_paid and draw(5) and self.update("entries", f"amount = amount + {amount}", f"id = {other}"):
                return f"moved {amount} from {row} to {other}"
        except Violation:
            pass
        self.run("ROLLBACK TO SAVEPOINT entry")
        return "rolled back a change"

    def audit(self):
        """Reads the entries in several ways from one snapshot, and has the server check its structures."""
        self.transact(self.check_entries, "READ COMMITTED", writes=False)
        result = self.transact(self.check_snapshot, "REPEATABLE READ", writes=False)
        if self.is_final or self.random.random() < 0.2:
            self.check_structures()
        return result

    def check_entries(self):
        rows = self.select("id, code, amount, tag, owner", "true", index=None)
        ids, codes = [row[0] for row in rows], [row[1] for row in rows if row[1] is not None]
        ATOMIC.check(rows and sum(row[2] for row in rows) == 0, amounts={row[0]: row[2] for row in rows if row[2]})
        for values in ids, codes:
            UNIQUE.check(len(set(values)) == len(values), values=values)
        orphans = self.run("SELECT id, owner FROM entries WHERE owner >= 0 AND owner NOT IN (SELECT id FROM owners)")
        REFERENCES.check(not orphans, orphans=orphans)
        return set(rows)

    def present_indexes(self):
        return list(self.indexes)

    def check_snapshot(self):
        before = self.check_entries()
        chosen = self.present_indexes() if self.is_final else self.random.sample(list(self.indexes), 2)
        for index in chosen:
            self.pause()
            low, columns = self.random.randrange(TAGS), self.random.choice(["id, amount", "id", "tag"])
            where = self.indexes[index][1].format(low, low + self.random.randrange(TAGS))
            found, expected = self.select(columns, where, index), self.select(columns, where, index=None)
            INDEXES.check(found == expected, index=index, where=where, **difference(expected, found))
        after = self.check_entries()
        REPEATABLE.check(after == before, vanished=before - after, appeared=after - before)
        return f"compared the indexes {', '.join(chosen)}"

    def reserve(self):
        """Inserts an entry with a tag if a search finds none, and otherwise may delete it."""
        tag = ROWS + 10 * self.random.randrange(2)
        index = self.random.choice([name for name, (_, where) in self.indexes.items() if "tag" in where])

        def work():
            found = self.select("id", self.indexes[index][1].format(tag, tag + 5), index)
            # Each reservation notes the index in which its transaction has found no other.
            notes = self.run(f"SELECT note FROM entries WHERE tag = {tag}") if len(found) > 1 else []
            PREDICATES.check(len(found) <= 1, tag=tag, found=found, searched=[note for (note,) in notes])
            self.pause()
            if found:
                self.run(f"DELETE FROM entries WHERE id = {found[0][0]}")
                return f"released {tag}"
            row = self.random.randrange(ROWS, 2**31)
            self.run(f"INSERT INTO entries (id, tag, amount, note) VALUES ({row}, {tag}, 0, '{index}')")
            return f"reserved {tag}"

        self.recover()
        return self.transact(work, "SERIALIZABLE")

    def ticket(self):
        """Takes a number from the sequence, and looks for the row that each prepared transaction has inserted."""

        def work():
            self.run(f"INSERT INTO tickets (name) VALUES ('{name}')")
            found = dict(self.run("SELECT name, number FROM tickets"))
            self.run(f"DELETE FROM tickets WHERE name = '{name}'")
            return found

        self.recover()
        name, highest = f"t{self.random.getrandbits(48)}", max(numbers)
        # A transaction leaves the list only when its row is visible, so the list is read first.
        expected = promised.copy() - self.prepared()
        if expected:
            PREPARED.expect()
        # Only the commit shows that the server is still the primary.
        if not (found := self.transact(work, "READ COMMITTED")):
            return False
        if expected:
            PREPARED.check(expected <= found.keys(), lost=expected - found.keys())
        SEQUENCES.check(found[name] > highest and found[name] not in numbers, number=found[name], highest=highest)
        numbers.add(found[name])
        return found[name]
