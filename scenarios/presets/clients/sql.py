"""The tables, transactions and guarantees that the clients of all SQL servers share.

The tables are:

    lists      a row for each key of the model `list-append`; `copy` repeats the key, for a secondary index
    entries    accounts whose amounts always add up to zero; `transfer` changes them, and `audit` checks them
    owners     the target of a foreign key of `entries`
    tickets    a row for each two-phase commit, and a sequence; `ticket` checks both

The environment has the isolation level in `ISOLATION`, and the fraction of two-phase commits in `TWO_PHASE`. Each run
draws them after the setup.

Seedbed calls the method that is named like each operation or action, on one instance for each concurrent session. A
method raises `Fail` if it has certainly had no effect, and `Unknown` if it may have had one. `is_final` is true after
the *heal*, which ends all faults.

A two-phase commit first *prepares* a named transaction, and then commits it. If its session ends in between, the
transaction is *abandoned*: it keeps its locks until `Client.recover` commits it from another session.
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

# How often an action is tried if it conflicts with other sessions.
ATTEMPTS = 4

# How many characters of a row or a statement are reported.
LONGEST_LINE = 200

# Ordinary entries have ids below `ROWS` and tags below `TAGS`. `reserve` uses ids and tags from `ROWS` on.
ROWS = 200
TAGS = 12

# The placeholders are filled from `Client.dialect`. Every fourth id is left free for later insertions.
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

# Statements that keep the sum of the amounts. `Client.run_drawn_change` fills in the placeholders.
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

# An index of the entries. `definition` is the end of its CREATE INDEX, or `None` if a constraint creates the index.
# `condition` is a WHERE clause that the index serves, with placeholders for a lower and an upper bound.
Index = collections.namedtuple("Index", ["definition", "condition"])

# All sessions share these.
coordinated: set[str] = set()  # The names of the two-phase commits that a session is working on.
promised: set[str] = set()  # The names of the transactions whose preparation a server has acknowledged.
committed_numbers = {0}  # The numbers that committed transactions have taken from the sequence.


class Conflict(Fail):
    """The transaction is to be rolled back, which leaves the connection usable."""


class Rejected(Exception):
    """An error that neither a fault nor another transaction explains."""


class Violation(Rejected):
    """A statement would violate a constraint."""


def shorten(line):
    """Replaces the end of a long line of a dump by a checksum."""
    return line if len(line) < LONGEST_LINE else f"{line[:LONGEST_LINE]} {zlib.crc32(line.encode())}"


def difference(expected, found):
    """Some of the rows that only one of two results has, as the details of a failure."""
    expected = collections.Counter(expected)
    found = collections.Counter(found)
    return {"missing": list(expected - found)[:10], "extra": list(found - expected)[:10]}


class Client(seedbed.Client):
    """The operations of a session. A subclass adapts them to its server with these attributes and methods:

    cursor                           the driver's cursor; `connect` opens it, and adds its socket to `sockets`
    driver_error                     the base class of the driver's exceptions
    dialect                          the SQL for the placeholders `text`, `serial`, `share` and `upsert`
    indexes                          each `Index` of the entries, by its name
    commit_prepared                  the statement that commits the prepared transaction `{}`
    classify(error)                  returns the class `Unknown`, `Conflict`, `Violation` or `Rejected`
    is_corruption(error)             tells whether an error of the driver reports damaged data
    begin(level, name)               begins a transaction, which has a name only if it is to commit in two phases
    prepare(name), roll_back(name)   prepare the transaction, or roll it back
    prepared()                       returns the names of the server's prepared transactions
    select(columns, where, index)    returns sorted entries, read through an index or, for `None`, by a scan
    check_structures()               has the server check its tables and indexes for `INTACT`
    """

    #: Whether a transaction of one statement needs no `BEGIN`.
    may_autocommit = True
    #: Whether the server allows two-phase commits, as far as any session knows.
    can_prepare = True

    def __init__(self, host):
        super().__init__(host)
        self.sockets = []
        #: The isolation level of the model's transactions.
        self.isolation = os.environ.get("ISOLATION", "SERIALIZABLE")
        #: The fraction of the commits that have two phases.
        self.two_phase = float(os.environ.get("TWO_PHASE", "0"))
        #: Whether `recover` has run since the last sign of an abandoned transaction.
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
            # Only a violation is reported here. An error of another kind must not count as a passed check.
            if self.is_corruption(error):
                INTACT.check(False, statement=statement[:LONGEST_LINE], error=str(error))
            error_class = self.classify(error)
            raise error_class(str(error).strip()) from error
        return list(self.cursor.fetchall()) if self.cursor.description else self.cursor.rowcount

    def attempt(self, statement):
        """Runs a statement that the server may refuse, and returns it with any error, for the history."""
        try:
            self.run(statement)
        except (Rejected, Conflict) as error:
            return f"{statement}: {error}"
        return statement

    def maintain(self, *statements):
        """Runs the statements of an action, and begins again after a deadlock or a lock timeout, as an operator would.

        A rejected statement only fails the action, since another action or an old release may be the cause.
        """
        for _ in range(ATTEMPTS):
            self.recover()
            try:
                for statement in statements:
                    self.run(statement)
                return
            except Conflict as error:
                last_conflict = error
            except Rejected as error:
                raise Fail(error) from error
        raise last_conflict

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

    def note_conflict(self):
        """After the heal, makes the next operation look for an abandoned transaction, which may be the cause."""
        if self.is_final:
            self.has_recovered = False

    def transact(self, work, level=None, writes=True):
        """Calls `work` in a transaction. Returns its result, or `False` if the transaction was rolled back."""
        # Before the heal, some writers commit in two phases, and some roll back of their own accord.
        may_vary = writes and not self.is_final
        is_two_phase = may_vary and self.can_prepare and self.random.random() < self.two_phase
        name = f"x{self.random.getrandbits(48)}" if is_two_phase else None

        try:
            self.begin(level or self.isolation, name)
            result = work()
            if is_two_phase:
                # `ticket` looks for this row, to check that the prepared transaction was not lost.
                self.run(f"INSERT INTO tickets (name) VALUES ('{name}')")
            self.pause()
            if may_vary and self.random.random() < 0.05:
                raise Conflict("the application has changed its mind")
        except Conflict:
            self.roll_back(name)
            self.note_conflict()
            return False
        except Unknown as error:
            # No commit has been sent, so the transaction cannot take effect.
            raise Fail(error) from error

        try:
            if is_two_phase:
                self.commit_in_two_phases(name)
            else:
                self.run("COMMIT")
        except Conflict:
            self.roll_back(name)
            return False
        return result

    def commit_in_two_phases(self, name):
        """Prepares the transaction and commits it. If the second phase is skipped or fails, `recover` completes it."""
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
                # The transaction stays prepared, so another session may still commit it.
                raise Unknown(error) from error
        finally:
            coordinated.remove(name)

    def create_schema(self):
        for statement in SCHEMA:
            self.run(statement.format(**self.dialect))

    # The model `list-append`.

    def txn(self, steps):
        """Performs steps such as `["append", "k000", "v1"]` and `["r", "k000", None]` atomically.

        Returns the steps with the lists that were read, or `False` if the transaction was rolled back.
        """
        self.recover()
        if len(steps) > 1 or not self.may_autocommit:
            return self.transact(lambda: [self.step_in_transaction(*step) for step in steps])
        try:
            return [self.step(*steps[0])]
        except Conflict:
            self.note_conflict()
            return False

    def step_in_transaction(self, function, key, value):
        """Performs a step, at times within a savepoint, and at times after an append that is rolled back."""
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
        """Reads a list or appends to it. The row is found by its primary key, by a secondary index, or in a range."""
        where = self.random.choice([f"k = '{key}'", f"copy = '{key}'", f"k >= '{key}' AND k < '{key}0'"])
        if function == "r":
            # In InnoDB, a read with a lock is documented to ignore the snapshot.
            is_locking = self.isolation != "REPEATABLE READ" and self.random.random() < 0.06
            lock = self.random.choice([self.dialect["share"], "FOR UPDATE"]) if is_locking else ""
            rows = self.run(f"SELECT list FROM lists WHERE {where} {lock}")
            return [function, key, [element for (text,) in rows for element in text.split()]]

        # Some appends first try a plain update, which does nothing if the row is missing.
        change = f"list = CONCAT(lists.list, ' {value}')"
        updated_rows = 0
        if self.random.random() >= 0.8:
            updated_rows = self.update("lists", change, where)
        if not updated_rows:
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
        """Draws the id of an entry. Low ids are likelier, so that transactions conflict."""
        return int(ROWS * self.random.random() ** 3)

    def transfer(self):
        """Changes entries and owners in ways that keep the sum. Some changes are undone by a savepoint."""
        self.recover()
        return self.transact(lambda: [self.change() for _ in range(self.random.randint(1, 4))])

    def draw_change(self):
        return self.random.choice(CHANGES)

    def change(self):
        """Makes one change within a savepoint, and returns its description.

        Two changes in three are statements of `CHANGES`, and the others move an amount between two entries. A change is
        rolled back if it violates a constraint, or if the move is not completed.
        """
        row = self.draw_row()
        other = self.draw_row()
        amount = self.random.randrange(1, 100)
        self.pause()

        self.run("SAVEPOINT entry")
        with contextlib.suppress(Violation):
            if not self.one_in(3):
                return self.run_drawn_change(row, other, amount)
            withdrawn = self.withdraw(row, amount)
            # Some withdrawals are not deposited, so that only the rollback restores the sum.
            if withdrawn is not None and not self.one_in(5):
                updated_rows = self.update("entries", f"amount = amount + {withdrawn}", f"id = {other}")
                if updated_rows:
                    return f"moved {withdrawn} from {row} to {other}"
        self.run("ROLLBACK TO SAVEPOINT entry")
        return "rolled back a change"

    def one_in(self, count):
        return self.random.randrange(count) == 0

    def run_drawn_change(self, row, other, amount):
        tag = self.random.randrange(TAGS)
        few = self.random.randrange(5)
        template = self.draw_change()
        statement = template.format(row=row, other=other, amount=amount, tag=tag, few=few, rows=ROWS, **self.dialect)
        self.run(statement)
        return statement

    def withdraw(self, row, amount):
        """Takes an amount from an entry, or at times deletes it. Returns the sum taken, or `None` if it is missing."""
        if not self.one_in(4):
            updated_rows = self.update("entries", f"amount = amount - {amount}", f"id = {row}")
            return amount if updated_rows else None

        found = self.run(f"SELECT amount FROM entries WHERE id = {row} FOR UPDATE")
        if not found:
            return None
        [(balance,)] = found
        self.run(f"DELETE FROM entries WHERE id = {row}")
        return balance

    def audit(self):
        """Reads the entries in several ways from one snapshot, and has the server check its structures."""
        self.transact(self.check_entries, "READ COMMITTED", writes=False)
        result = self.transact(self.check_snapshot, "REPEATABLE READ", writes=False)
        if self.is_final or self.random.random() < 0.2:
            self.check_structures()
        return result

    def check_entries(self):
        """Checks the sum and the constraints of the entries, and returns the set of their rows."""
        rows = self.select("id, code, amount, tag, owner", "true", index=None)
        total = sum(amount for _, _, amount, _, _ in rows)
        amounts = {row_id: amount for row_id, _, amount, _, _ in rows if amount}
        ATOMIC.check(rows and total == 0, amounts=amounts)

        ids = [row_id for row_id, _, _, _, _ in rows]
        codes = [code for _, code, _, _, _ in rows if code is not None]
        for values in ids, codes:
            UNIQUE.check(len(set(values)) == len(values), values=values)

        orphans = self.run("SELECT id, owner FROM entries WHERE owner >= 0 AND owner NOT IN (SELECT id FROM owners)")
        REFERENCES.check(not orphans, orphans=orphans)
        return set(rows)

    def present_indexes(self):
        return list(self.indexes)

    def check_snapshot(self):
        """Checks some indexes, or all after the heal, and that the entries do not change meanwhile."""
        before = self.check_entries()
        chosen = self.present_indexes() if self.is_final else self.random.sample(list(self.indexes), 2)
        for index in chosen:
            self.pause()
            self.check_index(index)
        after = self.check_entries()
        REPEATABLE.check(after == before, vanished=before - after, appeared=after - before)
        return f"compared the indexes {', '.join(chosen)}"

    def check_index(self, index):
        """Compares a random search through an index with a scan."""
        low = self.random.randrange(TAGS)
        columns = self.random.choice(["id, amount", "id", "tag"])
        high = low + self.random.randrange(TAGS)
        where = self.indexes[index].condition.format(low, high)

        found = self.select(columns, where, index)
        expected = self.select(columns, where, index=None)
        INDEXES.check(found == expected, index=index, where=where, **difference(expected, found))

    def reserve(self):
        """Reserves or releases one of two tags. Under serializability, a tag never has two reservations."""
        # No ordinary entry has these tags, and the ranges that `toggle_reservation` searches do not overlap.
        tag = self.random.choice([ROWS, ROWS + 10])
        tag_indexes = [name for name, index in self.indexes.items() if "tag" in index.condition]
        index = self.random.choice(tag_indexes)
        self.recover()
        return self.transact(lambda: self.toggle_reservation(tag, index), "SERIALIZABLE")

    def toggle_reservation(self, tag, index):
        """Inserts an entry with a tag if a search through the index finds none, and otherwise deletes that entry."""
        found = self.select("id", self.indexes[index].condition.format(tag, tag + 5), index)
        # For the report, the note of each reservation names the index that its transaction has searched.
        notes = self.run(f"SELECT note FROM entries WHERE tag = {tag}") if len(found) > 1 else []
        PREDICATES.check(len(found) <= 1, tag=tag, found=found, searched=" ".join(note for (note,) in notes))

        self.pause()
        if found:
            (row,) = found[0]
            self.run(f"DELETE FROM entries WHERE id = {row}")
            return f"released {tag}"
        row = self.random.randrange(ROWS, 2**31)
        self.run(f"INSERT INTO entries (id, tag, amount, note) VALUES ({row}, {tag}, 0, '{index}')")
        return f"reserved {tag}"

    def ticket(self):
        """Takes a number from the sequence, and looks for the row that each prepared transaction has inserted."""
        self.recover()
        name = f"t{self.random.getrandbits(48)}"
        highest = max(committed_numbers)

        # Prepared transactions are never rolled back. So one that the server no longer lists must have committed, and
        # must have its row. The list is read before the rows, since a transaction may commit in between.
        expected = promised.copy() - self.prepared()
        if expected:
            PREPARED.expect()

        # The checks follow the commit, since only that shows that the server is still the primary.
        tickets = self.transact(lambda: self.take_ticket(name), "READ COMMITTED")
        if not tickets:
            return False
        if expected:
            PREPARED.check(expected <= tickets.keys(), lost=expected - tickets.keys())

        number = tickets[name]
        SEQUENCES.check(number > highest and number not in committed_numbers, number=number, highest=highest)
        committed_numbers.add(number)
        return number

    def take_ticket(self, name):
        """Inserts a temporary ticket, and returns the numbers of all tickets by their names."""
        self.run(f"INSERT INTO tickets (name) VALUES ('{name}')")
        tickets = dict(self.run("SELECT name, number FROM tickets"))
        self.run(f"DELETE FROM tickets WHERE name = '{name}'")
        return tickets
