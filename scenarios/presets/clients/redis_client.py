"""A client of one server of Redis or Valkey.

Seedbed checks the operations of the model. The `Guarantee` objects are the further promises, which this client checks.
"""

import contextlib
import time
from collections import namedtuple

import seedbed
from redis_dump import brief
from redis_grammar import draw_command, draw_long_value, most_elements
from redis_session import Session, redis
from seedbed import Guarantee

ATOMIC = Guarantee("a transaction or a script takes effect as a whole", needs=["transfer"])
EXPIRES = Guarantee("a key stays until it expires, and no longer", needs=["expire"])
SCANS = Guarantee("a scan returns each element that stays, and none that was never there", needs=["scan"])
REPLIES = Guarantee("a reply that waits for its reader is not changed by later writes", needs=["read-late"])

# The commands that add to, remove from and scan each type of collection.
COLLECTIONS = [("SADD", "SREM", "SSCAN"), ("HSET", "HDEL", "HSCAN"), ("ZADD", "ZREM", "ZSCAN")]

# Scripts in Lua.
SWAP = "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('SET', KEYS[1], ARGV[2])"
TRANSFER = "return {redis.call('DECRBY', KEYS[1], ARGV[1]), redis.call('INCRBY', KEYS[2], ARGV[1])}"
RUN_COMMAND = "return redis.call(unpack(ARGV))"

# By how much the expiry of a key may differ from its time to live.
TOLERANCE_MS = 2

# Times are in seconds, on the server's clock.
Deadline = namedtuple("Deadline", ["key", "earliest", "latest"])
TimedReply = namedtuple("TimedReply", ["reply", "began", "ended"])

# When each key that `expire` has set may vanish. All sessions share this.
deadlines: list[Deadline] = []


def describe(command):
    """Shortens a command. Keys stay unquoted, since a report finds the commands for a key by their words."""
    words = [word if 0 < len(word) <= 20 and word.isprintable() else brief(word, 8) for word in command[:20]]
    return " ".join(words) + (" ..." if len(command) > len(words) else "")


def call(connection, *command):
    connection.send_command(*command)
    return connection.read_response()


def doubled(numbers):
    """Lists each number twice, so that it is its own score for ZADD, and its own value for HSET.

    SADD ignores the repetitions, so the same arguments serve all three commands.
    """
    return [number for number in numbers for _ in range(2)]


def to_seconds(server_time):
    seconds, microseconds = server_time
    return seconds + microseconds / 1e6


class Single(Session):
    # The model `register`.

    def read(self, key):
        return self.server.get(key)

    def write(self, key, value):
        self.server.set(key, value)

    def delete(self, key):
        self.server.execute_command(self.random.choice(["DEL", "UNLINK"]), key)

    def cas(self, key, old, value):
        """Compares and sets a key, either in a script or with WATCH."""
        if self.random.random() < 0.5:
            return bool(self.server.eval(SWAP, 1, key, old, value))
        # A `WatchError` leaves the outcome unknown, since the driver also raises it if the connection breaks.
        with self.server.pipeline() as transaction:
            transaction.watch(key)
            if transaction.get(key) != old:
                return False
            transaction.multi()
            return transaction.set(key, value).execute()[0]

    # The model `list-append`.

    def txn(self, steps):
        transaction = self.server.pipeline()
        for function, key, value in steps:
            if function == "append":
                transaction.rpush(key, value)
            else:
                transaction.lrange(key, 0, -1)
        replies = transaction.execute()

        results = []
        for (function, key, value), reply in zip(steps, replies, strict=True):
            results.append([function, key, value if function == "append" else reply])
        return results

    # The custom operations.

    def transfer(self):
        """Moves an amount between two counters, in a transaction or in a script."""
        amount = self.random.randint(1, 100)
        if self.random.random() < 0.5:
            balances = self.server.eval(TRANSFER, 2, "debit", "credit", amount)
        else:
            balances = self.server.pipeline().decrby("debit", amount).incrby("credit", amount).execute()
        ATOMIC.check(sum(balances) == 0, balances=balances)
        return balances

    def expire(self):
        """Sets a new key that expires, and checks whether a recent one exists."""
        key = f"e{self.random.getrandbits(64)}"
        millis = self.random.choice([1, 20, 300, 2000, 3_600_000])
        write = self.run_timed("SET", key, 1, "PX", millis)
        # The time to live has begun at some moment during the write, so the expiry is known only as an interval.
        earliest = write.began + (millis - TOLERANCE_MS) / 1000
        latest = write.ended + (millis + TOLERANCE_MS) / 1000
        deadlines.append(Deadline(key, earliest, latest))

        # The key must exist if the read ends before that interval, and must be gone if the read begins after it.
        deadline = self.random.choice(deadlines[-20:])
        read = self.run_timed("EXISTS", deadline.key)
        details = {"key": deadline.key, "exists": read.reply, "at": read.began, "due": deadline.latest}
        if read.reply:
            EXPIRES.check(read.began <= deadline.latest, **details)
            return f"{deadline.key} exists"
        EXPIRES.check(read.ended >= deadline.earliest, **details)
        return f"{deadline.key} has expired"

    def run_timed(self, *command):
        """Runs a command between two readings of the server's clock."""
        pipeline = self.server.pipeline(transaction=False)
        pipeline.time()
        pipeline.execute_command(*command)
        pipeline.time()
        began, reply, ended = pipeline.execute()
        return TimedReply(reply, to_seconds(began), to_seconds(ended))

    @contextlib.contextmanager
    def scratch(self):
        """Provides a new key, and a single connection.

        A restart of the server breaks that connection, and so ends the operation. The driver's pool would reconnect
        silently, and a scan would continue with an invalid cursor.
        """
        key = f"scratch{self.random.getrandbits(64)}"
        with self.server.client() as client:
            yield key, client.connection
            client.unlink(key)

    def scan(self):
        """Scans a collection slowly. Some elements stay, while the others are added and removed between the pages."""
        add, remove, scan = self.random.choice(COLLECTIONS)
        size = self.random.randint(1, most_elements())
        # Most elements are transient, so that the server resizes the collection during a scan of several pages.
        permanent = range(size // 8 + 1)
        transient = range(permanent.stop, permanent.stop + size)
        page_size = size // 6 + 1

        found = set()
        with self.scratch() as (key, connection):
            call(connection, add, key, *doubled(permanent))
            grow = [add, key, *doubled(transient)]
            shrink = [remove, key, *transient]
            cursor = 0
            while True:
                call(connection, *self.random.choice([grow, shrink]))
                time.sleep(self.random.choice([0, 0.02]))
                cursor, page = call(connection, scan, key, cursor, "COUNT", page_size)
                found.update(map(int, page))
                if cursor == "0":
                    break

        missing = set(permanent) - found
        invented = found - {*permanent, *transient}
        SCANS.check(not missing and not invented, command=scan, missing=missing, invented=invented)
        return f"{scan} has returned {len(found)} elements"

    def read_late(self):
        """Changes and reads a long value several times, and only later receives the replies."""
        value = draw_long_value(self.random)
        # The versions differ in their first character, which SETRANGE changes in place.
        versions = [f"{number}{value[1:]}" for number in range(self.random.randint(2, 8))]
        with self.scratch() as (key, connection):
            call(connection, "SET", key, value)
            for version in versions:
                commands = [["SETRANGE", key, 0, version[0]], ["GET", key]]
                connection.send_packed_command(connection.pack_commands(commands))

            for version in versions:
                time.sleep(self.random.choice([0, 0.05]))
                connection.read_response()  # The reply to SETRANGE.
                found = connection.read_response()
                REPLIES.check(found == version, expected=version[:20], found=found and found[:20])
        return f"{len(versions)} replies of {len(value)} bytes"

    def command(self):
        """Sends random commands, alone, in scripts or in a transaction. They avoid database 0, which has the model."""
        [wrapper] = self.random.choices([None, "EVAL", "MULTI"], [8, 1, 1])
        commands = [draw_command(self.random, self.is_supported) for _ in range(self.random.randint(1, 3))]

        pipeline = self.driver(self.host, database=1, is_raw=True).pipeline(transaction=wrapper == "MULTI")
        for command in commands:
            if wrapper == "EVAL":
                pipeline.execute_command("EVAL", RUN_COMMAND, 0, *command)
            else:
                pipeline.execute_command(*command)
        try:
            replies = pipeline.execute(raise_on_error=False)
        except redis.ResponseError as error:
            replies = [error]

        prefix = f"{wrapper} " if wrapper else ""
        sent = "; ".join(map(describe, commands))
        received = "; ".join(brief(reply, 40) for reply in replies)
        return f"{prefix}{sent} -> {received}"


seedbed.serve(Single)
