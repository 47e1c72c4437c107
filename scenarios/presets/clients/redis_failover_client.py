"""A client of Redis or Valkey with replicas. The argument is `sentinel` or `cluster`.

Seedbed checks the operations of the model. The `Guarantee` objects are the promises that hold even in a failover.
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

# Appends a token and its position to a list, and returns the list.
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
        required = stored.copy()
        pipeline = self.driver(self.primary_of(JOURNAL)).pipeline(transaction=False)
        pipeline.eval(APPEND, 1, JOURNAL, token).wait(self.replicas, 100).info("replication").info("persistence")
        journal, confirmations, replication, persistence = pipeline.execute()
        check_journal(journal, required)

        replicas = [replication[f"slave{index}"]["ip"] for index in range(replication["connected_slaves"])]
        if min(confirmations, len(replicas)) < self.replicas:
            return f"{token} has reached {confirmations} replicas"
        # After a full synchronization, a server's data is durable only once it has rewritten its append-only file.
        if is_busy(persistence) or not all(self.has_stored(replica, token) for replica in replicas):
            return f"{token} may be only in memory"
        stored.add(token)
        return f"{token} is stored everywhere"

    def has_stored(self, replica, token):
        *_, journal, persistence = self.local_reads(replica).lrange(JOURNAL, 0, -1).info("persistence").execute()
        return token in journal and not is_busy(persistence)

    def local_reads(self, host):
        """A pipeline whose reads a server answers even if it is a replica."""
        return self.driver(host).pipeline(transaction=False)


def check_journal(journal, required):
    tokens = journal[::2]
    STORED.check(required <= set(tokens), lost=sorted(required - set(tokens)))
    PREFIX.check(journal[1::2] == [str(2 * index + 1) for index in range(len(tokens))], journal=journal)
    for previous, token in zip([None, *tokens], tokens, strict=False):
        expected = predecessors.setdefault(token, previous)
        PREFIX.check(previous == expected, token=token, follows=previous, followed=expected)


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
        return self.sentinel.discover_master("main")[0]

    def add(self, key, value):
        replicas = int(os.environ.get("WAIT_FOR", 0))
        if not replicas:
            self.primary.sadd(key, value)
        elif self.primary.pipeline(transaction=False).sadd(key, value).wait(replicas, 500).execute()[1] < replicas:
            raise Unknown("too few replicas have confirmed the write")

    def read(self, key):
        return sorted(self.primary.smembers(key))


class Cluster(Replicated):
    """The sessions share the driver, which is costly to set up. So its own timeout ends a request that is blocked."""

    replicas = 1
    shared = None

    @property
    def cluster(self):
        if Cluster.shared is None:
            Cluster.shared = redis.RedisCluster(self.host, decode_responses=True, socket_timeout=0.5, **LOGIN)
        return Cluster.shared

    def on_owner(self, *command):
        try:
            return self.cluster.execute_command(*command)
        except redis.exceptions.ClusterError:
            # Some releases of the driver keep asking a server that redirects them, so the next request makes a new one.
            Cluster.shared = None
            raise

    def add(self, key, value):
        self.on_owner("SADD", key, value)

    def read(self, key):
        return sorted(self.on_owner("SMEMBERS", key))

    def primary_of(self, key):
        slot = redis.crc.key_slot(key.encode())
        for first, last, primary, *_ in self.ask(0, "CLUSTER", "SLOTS"):
            if first <= slot <= last:
                return primary[0]
        raise Fail(f"no server has the slot {slot}")

    def local_reads(self, host):
        return super().local_reads(host).readonly()

    def dump(self):
        """The whole cluster as this server sees it: its own copy of its shard, and the primaries' of the others."""
        state = {}
        identity = self.ask(0, "CLUSTER", "MYID")
        for first, last, *members in self.ask(0, "CLUSTER", "SLOTS"):
            primary = members[0][0]
            state[f"slots {first}-{last}"] = primary
            source = self.host if any(identity in member for member in members) else primary
            keys = self.driver(source).keys()
            reads = self.local_reads(source)
            for key in keys:
                reads.lrange(key, 0, -1) if key == JOURNAL else reads.smembers(key)
            for key, values in zip(keys, reads.execute()[1:], strict=True):
                state[key] = brief(values if key == JOURNAL else sorted(values))
        return state

    def failover(self):
        """Asks the replica of this server's shard to take over."""
        replica = self.server.info("replication").get("slave0", {"ip": self.host})["ip"]
        self.driver(replica).execute_command("CLUSTER", "FAILOVER")


logging.disable()  # The driver prints a backtrace for each redirect.
seedbed.serve({"sentinel": Sentinel, "cluster": Cluster}[sys.argv[1]])
