"""A client of one server of Redis or Valkey.

Seedbed checks the operations of the model. The `Guarantee` objects are the further promises, which this client checks.
"""

import contextlib
import time

import seedbed
from redis_dump import brief
from redis_grammar import ELEMENTS, draw_command, draw_long_value
from redis_session import Session, redis
from seedbed import Guarantee

ATOMIC = Guarantee("a transaction or a script takes effect as a whole", needs=["transfer"])
EXPIRES = Guarantee("a key stays until it expires, and no longer", needs=["expire"])
SCANS = Guarantee("a scan returns each element that stays, and none that was never there", needs=["scan"])
REPLIES = Guarantee("a reply that waits for its reader is not changed by later writes", needs=["read-late"])

# The commands that add to, remove from and scan each type of collection.
COLLECTIONS = [("SADD", "SREM", "SSCAN"), ("HSET", "HDEL", "HSCAN"), ("ZADD", "ZREM", "ZSCAN")]

SWAP = "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('SET', KEYS[1], ARGV[2])"
TRANSFER = "return {redis.call('DECRBY', KEYS[1], ARGV[1]), redis.call('INCRBY', KEYS[2], ARGV[1])}"

# The keys that have been set to expire, each with the earliest and the latest time for that. All sessions share them.
deadlines: list[tuple[str, float, float]] = []


def describe(command):
    """Shortens a command for a report. Its keys remain words, by which the report selects it."""
    words = [word if 0 < len(word) <= 20 and word.isprintable() else brief(word, 8) for word in command[:20]]
    return " ".join(words) + (" ..." if len(command) > len(words) else "")


def call(link, *command):
    link.send_command(*command)
    return link.read_response()


class Single(Session):
    def read(self, key):
        return self.server.get(key)

    def write(self, key, value):
        self.server.set(key, value)

    def delete(self, key):
        self.server.execute_command(self.random.choice(["DEL", "UNLINK"]), key)

    def cas(self, key, old, value):
        if self.random.random() < 0.5:
            return bool(self.server.eval(SWAP, 1, key, old, value))
        # A `WatchError` leaves the outcome unknown, since the driver also raises it if the connection breaks.
        with self.server.pipeline() as transaction:
            transaction.watch(key)
            if transaction.get(key) != old:
                return False
            transaction.multi()
            return transaction.set(key, value).execute()[0]

    def txn(self, steps):
        transaction = self.server.pipeline()
        for function, key, value in steps:
            transaction.rpush(key, value) if function == "append" else transaction.lrange(key, 0, -1)
        return [[f, key, value or reply] for (f, key, value), reply in zip(steps, transaction.execute(), strict=True)]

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
        """Sets a new key that expires, and looks for a recent one. Times are in seconds, on the server's clock."""
        key, millis = f"e{self.random.getrandbits(64)}", self.random.choice([1, 20, 300, 2000, 3_600_000])
        began, _, ended = self.timed("SET", key, 1, "PX", millis)
        deadlines.append((key, began + (millis - 2) / 1000, ended + (millis + 2) / 1000))
        key, earliest, latest = self.random.choice(deadlines[-20:])
        began, exists, ended = self.timed("EXISTS", key)
        EXPIRES.check(began <= latest if exists else ended >= earliest, key=key, exists=exists, at=began, due=latest)
        return f"{key} {'exists' if exists else 'has expired'}"

    def timed(self, *command):
        began, reply, ended = self.server.pipeline(transaction=False).time().execute_command(*command).time().execute()
        return began[0] + began[1] / 1e6, reply, ended[0] + ended[1] / 1e6

    @contextlib.contextmanager
    def scratch(self):
        """Provides a new key, and one connection that the driver does not replace, so no restart goes unnoticed."""
        key = f"scratch{self.random.getrandbits(64)}"
        with self.server.client() as client:
            yield key, client.connection
            client.unlink(key)

    def scan(self):
        """Scans a collection slowly, while it grows and shrinks."""
        add, remove, scan = self.random.choice(COLLECTIONS)
        size = self.random.randint(1, ELEMENTS)
        staying = range(size // 8 + 1)
        passing = range(staying.stop, staying.stop + size)

        def addition(numbers):
            # Each number is also its own score or value.
            return [add, key, *(number for number in numbers for _ in range(2))]

        found = set()
        with self.scratch() as (key, link):
            call(link, *addition(staying))
            cursor = None
            while cursor != "0":
                call(link, *self.random.choice([addition(passing), [remove, key, *passing]]))
                time.sleep(self.random.choice([0, 0.02]))
                cursor, page = call(link, scan, key, cursor or 0, "COUNT", size // 6 + 1)
                found.update(map(int, page))
        missing = set(staying) - found
        invented = found - {*staying, *passing}
        SCANS.check(not missing and not invented, command=scan, missing=missing, invented=invented)
        return f"{scan} has returned {len(found)} elements"

    def read_late(self):
        """Changes and reads a long value several times, and only later receives the replies."""
        value = draw_long_value(self.random)
        versions = [f"{number}{value[1:]}" for number in range(self.random.randint(2, 8))]
        with self.scratch() as (key, link):
            call(link, "SET", key, value)
            for version in versions:
                link.send_packed_command(link.pack_commands([["SETRANGE", key, 0, version[0]], ["GET", key]]))
            for version in versions:
                time.sleep(self.random.choice([0, 0.05]))
                link.read_response()
                found = link.read_response()
                REPLIES.check(found == version, expected=version[:20], found=found and found[:20])
        return f"{len(versions)} replies of {len(value)} bytes"

    def command(self):
        """Sends any commands, alone, in scripts or in a transaction. They stay away from the database of the model."""
        [form] = self.random.choices(["", "EVAL ", "MULTI "], [8, 1, 1])
        commands = [draw_command(self.random, self.is_supported) for _ in range(self.random.randint(1, 3))]
        script = ["EVAL", "return redis.call(unpack(ARGV))", 0] if form == "EVAL " else []
        pipeline = self.driver(self.host, database=1, is_raw=True).pipeline(transaction=form == "MULTI ")
        for command in commands:
            pipeline.execute_command(*script, *command)
        try:
            replies = pipeline.execute(raise_on_error=False)
        except redis.ResponseError as error:
            replies = [error]
        return f"{form}{'; '.join(map(describe, commands))} -> {'; '.join(brief(reply, 40) for reply in replies)}"


seedbed.serve(Single)
