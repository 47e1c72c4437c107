"""A client of Redis or Valkey: of one server or, with the argument `sentinel` or `cluster`, of such a deployment.

Seedbed checks the operations of the model. The `Guarantee` objects are the further promises, which this client checks.
"""

import contextlib
import logging
import os
import re
import sys
import time

import seedbed
from seedbed import Guarantee, Unknown

redis = seedbed.driver("redis", debian="python3-redis", pypi="redis")

# The syntax of the commands for each type of key, one per line. `(A|B)` is a choice, and `[A|B]` is an optional one. A
# word in lower case is drawn from a pool. A release refuses the commands that it lacks.
EXPIRY = "EX seconds|PX millis|EXAT at-seconds|PXAT at-millis"
FIELDS = "FIELDS (1 field|2 field field|3 field field field)"
COMMANDS = {
    "string": f"""
        SET key value [NX|XX|IFEQ value] [GET] [{EXPIRY}|KEEPTTL]
        (SETNX key|GETSET key|APPEND key|DELIFEQ key|SETEX key seconds|PSETEX key millis) value
        (MSET|MSETNX) key value key value
        (GET|GETDEL|INCR|DECR) key
        GETEX key [{EXPIRY}|PERSIST]
        (INCRBY key integer|DECRBY key integer|INCRBYFLOAT key float)
        (SETRANGE key count value|SETBIT key count (0|1)|BITOP (AND|OR|XOR) key key key)
        BITFIELD key [OVERFLOW (SAT|FAIL)] (SET|INCRBY) (u4|i8) count integer
        (PFADD key value|PFMERGE key key|PFCOUNT key)""",
    "list": """
        (LPUSH|RPUSH) key value [value value]
        (LPUSHX key|RPUSHX key|LINSERT key (BEFORE|AFTER) value|LSET key integer|LREM key integer) value
        ((LPOP|RPOP) key [count]|(BLPOP|BRPOP) key key 0.01|(LMPOP|BLMPOP 0.01) 2 key key side [COUNT count])
        (LMOVE key key side side|BLMOVE key key side side 0.01|RPOPLPUSH key key)
        (LTRIM key integer integer|SORT key [ALPHA] [DESC] STORE key)""",
    "set": """
        SADD key value [value value]
        (SREM key value [value]|SPOP key [count]|SMOVE key key value)
        (SUNIONSTORE|SINTERSTORE|SDIFFSTORE) key key key""",
    "zset": """
        ZADD key [NX|XX|GT|LT] [INCR] float value [float value]
        (ZINCRBY key float|GEOADD key integer integer|ZREM key) value
        ((ZPOPMIN|ZPOPMAX) key [count]|(BZPOPMIN|BZPOPMAX) key key 0.01|ZMPOP 2 key key (MIN|MAX) [COUNT count])
        (ZREMRANGEBYRANK|ZREMRANGEBYSCORE|ZRANGESTORE key) key integer integer
        (ZUNIONSTORE|ZINTERSTORE|ZDIFFSTORE) key 2 key key [WEIGHTS float float|AGGREGATE (MIN|MAX)]""",
    "hash": f"""
        HSET key field value [field value field value]
        (HSETNX key field value|HINCRBY key field integer|HINCRBYFLOAT key field float)
        ((HDEL|HGET) key field|(HPERSIST|HGETDEL) key {FIELDS})
        (HEXPIRE key seconds|HPEXPIRE key millis|HEXPIREAT key at-seconds|HPEXPIREAT key at-millis) [condition] {FIELDS}
        HGETEX key [{EXPIRY}|PERSIST] {FIELDS}
        HSETEX key [FNX|FXX] [{EXPIRY}|KEEPTTL] FIELDS (1|2 field value) field value""",
    "stream": """
        XADD key [NOMKSTREAM] [MAXLEN [~] count] (*|0-*|id) field value
        (XTRIM key (MAXLEN [~] count|MINID [~] id)|XDEL key id|XSETID key id)
        XGROUP (CREATE key group (0|$|id) MKSTREAM|SETID key group (0|$|id))
        XGROUP (DESTROY key group|(CREATECONSUMER|DELCONSUMER) key group consumer)
        XREADGROUP GROUP group consumer [COUNT count] [BLOCK 10] [NOACK] STREAMS key (>|0)
        (XACK key group id|XCLAIM key group consumer 0 id [FORCE] [JUSTID]|XAUTOCLAIM key group consumer 0 0)""",
    "any": """
        (DEL|UNLINK|PERSIST|TOUCH) key
        (EXPIRE key seconds|PEXPIRE key millis|EXPIREAT key at-seconds|PEXPIREAT key at-millis) [condition]
        (RENAME key key|RENAMENX key key|COPY key key [DB 2] [REPLACE]|MOVE key 2|EVAL restore 2 key key millis)
        (SWAPDB 1 2|FLUSHDB [ASYNC]|BGREWRITEAOF|FUNCTION (LOAD [REPLACE] library|DELETE lib)|FCALL touch 1 key)""",
}
POOLS = {
    "value": [0, 1, 7, "x", "y", "z" * 70],  # The last one is too long for the compact encodings.
    "field": ["f", "g", "h"],
    "group": ["g", "h"],
    "consumer": ["c", "d"],
    "id": ["0-1", "0-2", "0-3", "1-0"],
    "count": [0, 1, 2, 5],
    "integer": [-2, -1, 0, 1, 3, 200],
    "float": [-1.5, 0, 0.1, 2, 1e17],
    "side": ["LEFT", "RIGHT"],
    "condition": ["NX", "XX", "GT", "LT"],
    "seconds": [0, 1, 3600, 7200, 86_400],
    "millis": [0, 1, 2, 5, 20, 200, 3_600_000, 7_200_000],
    "restore": ["return redis.call('RESTORE', KEYS[2], ARGV[1], redis.call('DUMP', KEYS[1]), 'REPLACE')"],
    "library": ["#!lua name=lib\nredis.register_function('touch', function(k) return redis.call('PERSIST', k[1]) end)"],
}

# A dump leaves out what expires within this time. It is between the short and the long times of the pools.
SOON_MS = 600_000

SWAP = "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('SET', KEYS[1], ARGV[2])"
TRANSFER = "return {redis.call('DECRBY', KEYS[1], ARGV[1]), redis.call('INCRBY', KEYS[2], ARGV[1])}"

# The keys that have been set to expire, each with the earliest and the latest time for that. All sessions share them.
deadlines: list[tuple[str, float, float]] = []


def connection(host, **options):
    """Connects on demand. It does not retry, as newer drivers would, since a write could then be applied twice."""
    never = redis.retry.Retry(redis.backoff.NoBackoff(), 0)
    return redis.Redis(host, decode_responses=True, encoding="latin-1", retry=never, **options)


def draw_command(random):
    """Draws a command for one of the types in the variable `TYPES`."""

    def choose(group):
        return "" if group[0].startswith("[") and random.random() < 0.7 else random.choice(group[0][1:-1].split("|"))

    kind, now = random.choice(os.environ.get("TYPES", "string list set zset hash stream").split()), time.time()
    syntax, has_groups = random.choice(COMMANDS[kind if random.random() < 0.9 else "any"].strip().splitlines()), True
    while has_groups:
        syntax, has_groups = re.subn(r"[(\[][^()\[\]]*[)\]]", choose, syntax)
    pools = POOLS | {
        "key": [f"{kind}{number}" for number in range(4)],
        "at-seconds": [int(now) + seconds for seconds in POOLS["seconds"]],
        "at-millis": [int(now * 1000) + millis for millis in POOLS["millis"]],
    }
    return [str(random.choice(pools.get(word, [word]))) for word in syntax.split()]


def optional(server, *command):
    """The reply to a command, or `None` if the release lacks it."""
    try:
        return server.execute_command(*command)
    except redis.ResponseError as error:
        if not str(error).startswith("unknown command"):
            raise


def contents(server, key):
    """Yields the parts of a key that are not about to expire, each with a name."""
    match server.type(key):
        case "string":
            yield "value", server.get(key)
        case "list":
            yield "elements", server.lrange(key, 0, -1)
        case "set":
            yield "members", sorted(server.smembers(key))
        case "zset":
            yield "scores", server.zrange(key, 0, -1, withscores=True)
        case "hash":
            for field, value in server.hgetall(key).items():
                [expiry] = optional(server, "HPEXPIRETIME", key, "FIELDS", 1, field) or [-1]
                if expiry == -1 or expiry > time.time() * 1000 + SOON_MS:
                    yield f"field {field}", value if expiry == -1 else f"{value} until {expiry}"
        case "stream":
            yield "last ID", server.xinfo_stream(key)["last-generated-id"]
            yield from ((f"entry {number}", fields) for number, fields in server.xrange(key))
            for group in server.xinfo_groups(key):
                yield f"group {group['name']}", group["last-delivered-id"]
                for entry in server.xpending_range(key, group["name"], "-", "+", 1000):
                    yield f"group {group['name']} pending {entry['message_id']}", entry["consumer"]


class Server(seedbed.Client):
    """What any server can be asked, whatever it is a part of."""

    errors = (redis.RedisError, redis.exceptions.RedisClusterException)

    def connect(self):
        self.is_closed = False
        self.databases = [connection(self.host, db=number, redis_connect_func=self.greet) for number in range(3)]
        self.server = self.databases[0]

    def greet(self, link):
        """Keeps the driver from connecting again after `close`, which would lose a WATCH."""
        if self.is_closed:
            raise redis.ConnectionError("the session has ended")
        link.on_connect()

    def close(self):
        self.is_closed = True
        for database in self.databases:
            database.connection_pool.disconnect()

    def dump(self):
        state = {}
        for number, database in enumerate(self.databases):
            for key in database.keys():  # noqa: SIM118
                left = database.pttl(key)
                parts = dict(contents(database, key)) if left == -1 or left > SOON_MS else {}
                if parts and left != -1:
                    parts["expiry"] = optional(database, "PEXPIRETIME", key)
                state |= {f"db{number} {key} {name}": part for name, part in parts.items()}
        return state | {"functions": optional(self.server, "FUNCTION", "LIST")}

    def rewrite(self):
        self.server.bgrewriteaof()

    def save(self):
        self.server.bgsave()


class Single(Server):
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

    def command(self):
        """Sends any commands, alone, in a script or in a transaction. They stay away from the database of the model."""
        [form] = self.random.choices(["", "EVAL ", "MULTI "], [8, 1, 1])
        commands = [draw_command(self.random) for _ in range(3 if form == "MULTI " else 1)]
        script = ["EVAL", "return redis.call(unpack(ARGV))", 0] if form == "EVAL " else []
        pipeline = self.databases[1].pipeline(transaction=form == "MULTI ")
        pipeline.response_callbacks = {}  # They expect the options that the driver's own methods pass.
        for command in commands:
            pipeline.execute_command(*script, *command)
        try:
            replies = pipeline.execute(raise_on_error=False)
        except redis.ResponseError as error:
            replies = [error]
        return f"{form}{'; '.join(map(' '.join, commands))} -> {'; '.join(map(str, replies))}"


class Sentinel(Server):
    """Asks the Sentinel `host` for the primary. The steps go to a server instead."""

    def connect(self):
        super().connect()
        self.sentinel = redis.Sentinel([(self.host, 26379)], decode_responses=True)
        self.primary = self.sentinel.master_for("main")

    def close(self):
        super().close()
        for server in [self.primary, *self.sentinel.sentinels]:
            server.connection_pool.disconnect()

    def add(self, key, value):
        replicas = int(os.environ.get("WAIT_FOR", 0))
        if not replicas:
            self.primary.sadd(key, value)
        elif self.primary.pipeline(transaction=False).sadd(key, value).wait(replicas, 500).execute()[1] < replicas:
            raise Unknown("too few replicas have confirmed the write")

    def read(self, key):
        return sorted(self.primary.smembers(key))


class Cluster(Server):
    """The sessions share the driver, which is costly to set up. So its own timeout ends a request that is blocked."""

    shared = None

    def connect(self):
        super().connect()
        Cluster.shared = Cluster.shared or redis.RedisCluster(self.host, decode_responses=True, socket_timeout=0.5)
        self.cluster = Cluster.shared

    def add(self, key, value):
        try:
            self.cluster.sadd(key, value)
        except redis.exceptions.ClusterError:
            # Some releases of the driver keep asking a server that redirects them, so the next session makes a new one.
            Cluster.shared = None
            raise

    def read(self, key):
        if self.is_final:
            # The replicas must agree in the end, so `host` answers unless the key is in another shard.
            with contextlib.suppress(redis.ResponseError):
                return sorted(self.server.pipeline(transaction=False).readonly().smembers(key).execute()[1])
        return sorted(self.cluster.smembers(key))

    def failover(self):
        self.server.execute_command("CLUSTER", "FAILOVER")


if len(sys.argv) == 1:
    ATOMIC = Guarantee("a transaction or a script takes effect as a whole", needs=["transfer"])
    EXPIRES = Guarantee("a key stays until it expires, and no longer", needs=["expire"])
    seedbed.serve(Single)
else:
    logging.disable()  # The driver prints a backtrace for each redirect.
    seedbed.serve({"sentinel": Sentinel, "cluster": Cluster}[sys.argv[1]])
