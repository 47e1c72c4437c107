"""A client of Redis or Valkey with replicas. The argument is `sentinel` or `cluster`.

Seedbed checks the operations of the model. The `Guarantee` objects are the promises that hold even in a failover.
They are checked on the *journal*, a list to which a script appends a random token and then its position, as in
`["t9f", "1", "t2c", "3"]`.
"""

import logging
import os
import sys

import seedbed
from redis_dump import brief
from redis_session import LOGIN, Session, is_busy, redis
from seedbed import Fail, Guarantee, Unknown

STORED = Guarantee("a write that the primary and all its replicas have stored is not lost", needs=["replicate"])
PREFIX = Guarantee("a failover keeps a prefix of the writes, and splits no script", needs=["replicate"])

# With Sentinel, how many replicas must confirm an `add` before it counts as acknowledged.
WAIT_FOR = int(os.environ.get("WAIT_FOR", 0))

# Appends a token and its position to a list, and returns the list. The inner RPUSH appends the token and returns the
# new length, which the outer one appends.
APPEND = """
redis.call('RPUSH', KEYS[1], redis.call('RPUSH', KEYS[1], ARGV[1]))
return redis.call('LRANGE', KEYS[1], 0, -1)"""

# In a cluster, this key is in the shard of the first server, which the preset cuts off.
JOURNAL = "journal{b}"

# All sessions share these.
stored: set[str] = set()  # The tokens that all servers have stored.
predecessors: dict[str, str | None] = {}  # The token before each one, when that was first seen.


class Replicated(Session):
    """A subclass has the number `replicas` of each primary, and the method `primary_of(key)`, which returns a host."""

    def replicate(self):
        """Appends to a journal, checks its contents, and finds out whether all replicas have stored the new entry."""
        token = f"t{self.random.getrandbits(48):x}"
        # Other sessions may add tokens meanwhile, which this read of the journal need not contain.
        required = stored.copy()
        pipeline = self.driver(self.primary_of(JOURNAL)).pipeline(transaction=False)
        pipeline.eval(APPEND, 1, JOURNAL, token)
        pipeline.wait(self.replicas, 100)  # The timeout is in milliseconds.
        pipeline.info("replication")
        pipeline.info("persistence")
        journal, confirmations, replication, persistence = pipeline.execute()
        check_journal(journal, required)

        # Later reads must contain the token only if every server has it on disk, since any of them may become primary.
        replicas = [replication[f"slave{index}"]["ip"] for index in range(replication["connected_slaves"])]
        if min(confirmations, len(replicas)) < self.replicas:
            return f"{token} has reached {confirmations} replicas"
        # After a full synchronization, a server's data is durable only once it has rewritten its append-only file.
        if is_busy(persistence) or not all(self.has_stored(replica, token) for replica in replicas):
            return f"{token} may be only in memory"
        stored.add(token)
        return f"{token} is stored everywhere"

    def has_stored(self, replica, token):
        pipeline = self.local_reads(replica)
        pipeline.lrange(JOURNAL, 0, -1)
        pipeline.info("persistence")
        # In a cluster, the reply to READONLY comes first.
        *_, journal, persistence = pipeline.execute()
        return token in journal and not is_busy(persistence)

    def local_reads(self, host):
        """A pipeline whose reads a server answers even if it is a replica."""
        return self.driver(host).pipeline(transaction=False)


def check_journal(journal, required):
    """`required` has the tokens that all servers had stored before the journal was read."""
    tokens = journal[::2]
    if required:
        lost = required - set(tokens)
        STORED.check(not lost, lost=sorted(lost))

    # A script that was applied in part leaves a token without its position.
    positions = journal[1::2]
    PREFIX.check(positions == [str(2 * index + 1) for index in range(len(tokens))], journal=journal)

    # If a failover loses only the end of the journal, each surviving token keeps its predecessor.
    previous = None
    for token in tokens:
        expected = predecessors.setdefault(token, previous)
        PREFIX.check(previous == expected, token=token, follows=previous, followed=expected)
        previous = token


class Sentinel(Replicated):
    """Asks the Sentinel `host` for the primary. The actions and `dump` go to a server instead."""

    replicas = 2

    def connect(self):
        super().connect()
        self.sentinel = redis.Sentinel([(self.host, 26379)], decode_responses=True, **LOGIN)
        self.primary = self.sentinel.master_for("main")

    def close(self):
        super().close()
        for server in [self.primary, *self.sentinel.sentinels]:
            server.connection_pool.disconnect()

    def primary_of(self, key):
        host, _port = self.sentinel.discover_master("main")
        return host

    def add(self, key, value):
        if not WAIT_FOR:
            self.primary.sadd(key, value)
            return

        pipeline = self.primary.pipeline(transaction=False)
        pipeline.sadd(key, value)
        pipeline.wait(WAIT_FOR, 500)
        _, confirmations = pipeline.execute()
        if confirmations < WAIT_FOR:
            raise Unknown("too few replicas have confirmed the write")

    def read(self, key):
        return sorted(self.primary.smembers(key))


class Cluster(Replicated):
    """A client of Redis Cluster.

    The sessions share one driver, which is costly to set up. `close` therefore cannot interrupt a blocked request, and
    the driver has a timeout instead.
    """

    replicas = 1
    shared = None

    @property
    def cluster(self):
        if Cluster.shared is None:
            Cluster.shared = redis.RedisCluster(self.host, decode_responses=True, socket_timeout=0.5, **LOGIN)
        return Cluster.shared

    def run_on_owner(self, *command):
        """Runs a command on the primary that owns its key."""
        try:
            return self.cluster.execute_command(*command)
        except redis.exceptions.ClusterError:
            # Some releases of the driver keep asking a server that redirects them, so the next request makes a new one.
            Cluster.shared = None
            raise

    def add(self, key, value):
        self.run_on_owner("SADD", key, value)

    def read(self, key):
        return sorted(self.run_on_owner("SMEMBERS", key))

    def primary_of(self, key):
        slot = redis.crc.key_slot(key.encode())
        for first, last, primary, *_replicas in self.ask(0, "CLUSTER", "SLOTS"):
            if first <= slot <= last:
                host, *_ = primary
                return host
        raise Fail(f"no server has the slot {slot}")

    def local_reads(self, host):
        return super().local_reads(host).readonly()

    def dump(self):
        """The data of the whole cluster. This server supplies its own shard, and the primaries supply the others."""
        state = {}
        own_id = self.ask(0, "CLUSTER", "MYID")
        for first, last, *members in self.ask(0, "CLUSTER", "SLOTS"):
            # Each member is a list of its host, its port and its ID. The primary comes first.
            primary, *_ = members[0]
            state[f"slots {first}-{last}"] = primary
            is_own_shard = any(own_id in member for member in members)
            state |= self.dump_shard(self.host if is_own_shard else primary)
        return state

    def dump_shard(self, host):
        keys = self.driver(host).keys()
        pipeline = self.local_reads(host)
        for key in keys:
            if key == JOURNAL:
                pipeline.lrange(key, 0, -1)
            else:
                pipeline.smembers(key)
        _readonly_reply, *replies = pipeline.execute()

        state = {}
        for key, values in zip(keys, replies, strict=True):
            state[key] = brief(values if key == JOURNAL else sorted(values))
        return state

    def failover(self):
        """Asks the replica of this server's shard, which may be this server itself, to take over."""
        replication = self.server.info("replication")
        replica = replication["slave0"]["ip"] if "slave0" in replication else self.host
        self.driver(replica).execute_command("CLUSTER", "FAILOVER")


logging.disable()  # The driver prints a backtrace for each redirect.
seedbed.serve({"sentinel": Sentinel, "cluster": Cluster}[sys.argv[1]])
