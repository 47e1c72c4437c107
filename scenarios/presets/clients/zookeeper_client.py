"""A client of ZooKeeper on kazoo, for the promises that the preset lists.

Seedbed checks the registers. The `Guarantee` objects are the further promises, which this client checks. The argument
is the names of the servers.
"""

import itertools
import logging
import os
import sys
import threading
import time

import seedbed
from seedbed import Fail, Guarantee, Reply, Unknown

kazoo = seedbed.driver("kazoo.client", pypi="kazoo", debian="python3-kazoo")
errors, protocol, security, threads = (
    sys.modules[f"kazoo.{name}"] for name in ("exceptions", "protocol.states", "security", "handlers.threading")
)

ORDER = Guarantee("the requests of a session take effect in their order", needs=["pipeline"])
MONOTONIC = Guarantee("a session never sees an older state, on whichever server", needs=["look"])
SYNC = Guarantee("a read after a sync sees the earlier writes of its leader", needs=["look"])
ATOMIC = Guarantee("a multi takes effect as a whole, or not at all", needs=["multi"])
SEQUENTIAL = Guarantee("a sequential node has a new and higher number", needs=["member"])
EPHEMERAL_LASTS = Guarantee("an ephemeral node stays while its session lives", needs=["member"])
EPHEMERAL_ENDS = Guarantee("an ephemeral node vanishes with its session", needs=["dump"])
WATCHES = Guarantee("a watch fires before its session sees the change", needs=["notify"])

SERVERS = sys.argv[1].split(",")

USER = os.environ.get("LOGIN_USER", "")
PASSWORD = os.environ.get("LOGIN_PASSWORD", "")
ACL = [security.make_digest_acl(USER, PASSWORD, all=True)] if USER else None
LOGIN = Guarantee("a session without a login cannot read a protected node", needs=["dump"]) if USER else None

# The timeout of a session, and how long its nodes may outlast it after the heal, in seconds. The server may raise
# the timeout to two of its ticks.
TIMEOUT = 2
EXPIRY = 45

# The member that leaves and joins again.
MEMBER = "server.0=server-0:2888:3888:{role};2181"

# All sessions share these.
live_sessions: set[int] = set()
orphaned_since: dict[str, float] = {}
latest_in_epoch: dict[int, int] = {}  # The zxid of an acknowledged write of /clock, by its upper half.
numbers: list[int] = []  # Those of the sequential nodes.


class ZooKeeper(seedbed.Client):
    errors = (errors.KazooException, threads.KazooTimeoutError)

    def connect(self):
        self.session, self.seen, self.ephemeral = None, 0, None
        self.zk = kazoo.KazooClient(
            self.host,
            timeout=TIMEOUT,
            command_retry={"max_tries": 5, "ignore_expire": False},
            auth_data=[("digest", f"{USER}:{PASSWORD}")] if USER else None,
            default_acl=ACL,
        )
        self.zk.add_listener(lambda state: state == "LOST" and live_sessions.discard(self.session))
        self.zk.start(timeout=0.9)
        self.session, _ = self.zk.client_id or (None, None)
        live_sessions.add(self.session)
        # If the connection breaks, the driver moves the session to any server.
        self.zk.set_hosts(SERVERS)

    def close(self):
        live_sessions.discard(self.session)
        threading.Thread(target=lambda: (self.zk.stop(), self.zk.close()), daemon=True).start()

    def results(self, *requests):
        """Awaits some requests. The driver replaces a session that has expired, and a new one is promised nothing."""
        results = [request.get() for request in requests]
        if self.session is None or self.session not in live_sessions:
            raise Unknown("the session has ended")
        return results

    def barrier(self):
        """A server answers a read from its own state. A write of the same session first brings it up to date."""
        return self.zk.set_async("/barrier", b"")

    def token(self):
        return b"%x" % self.random.getrandbits(32)

    def create(self):
        for path in ("barrier", "deletions", "clock", "left", "right", "members", "scratch"):
            self.zk.ensure_path(path)
        if USER:
            self.zk.set_acls("/", ACL)

    # The model `register`.

    def read(self, key):
        try:
            _, (value, stat) = self.zk.retry(lambda: self.results(self.barrier(), self.zk.get_async(key)))
        except errors.NoNodeError:
            self.results()
            return None
        return Reply(value.decode(), version=stat.mzxid)

    def write(self, key, value):
        try:
            return self.change(self.zk.set(key, value.encode()))
        except errors.NoNodeError:
            try:
                return self.change(self.zk.create(key, value.encode(), include_data=True)[1])
            except errors.NodeExistsError:
                return self.write(key, value)

    def delete(self, key):
        multi = self.zk.transaction()
        multi.delete(key)
        multi.set_data("/deletions", b"")
        deletion, stat = multi.commit()
        if isinstance(deletion, errors.NoNodeError):
            return None
        if deletion is not True:
            raise deletion
        return self.change(stat)

    def cas(self, key, old, value):
        """The versions of a node start again after a deletion, so this also requires that there has been none."""
        try:
            requests = self.barrier(), self.zk.get_async("/deletions"), self.zk.get_async(key)
            _, (_, deletions), (found, stat) = self.results(*requests)
        except errors.NoNodeError:
            self.results()
            return False
        if found.decode() != old:
            return False
        multi = self.zk.transaction()
        multi.check("/deletions", deletions.version)
        multi.set_data(key, value.encode(), stat.version)
        check, result = multi.commit()
        if isinstance(result, errors.BadVersionError):
            return False
        if check is not True:
            raise Fail(repr(check))
        return self.change(result)

    def change(self, stat):
        return Reply(version=stat.mzxid, revision=stat.mzxid)

    # The custom operations.

    def pipeline(self):
        """Sends writes and reads without waiting for their replies."""
        writes = [self.random.random() < 0.6 for _ in range(self.random.randint(2, 8))]
        requests = [self.zk.set_async("/clock", b"") if it else self.zk.exists_async("/clock") for it in writes]
        zxids = [self.seen, *(stat.mzxid for stat in self.results(*requests))]
        for is_write, (before, zxid) in zip(writes, itertools.pairwise(zxids), strict=True):
            ORDER.check(zxid > before if is_write else zxid >= before, writes=writes, zxids=zxids)
            if is_write:
                latest_in_epoch[zxid >> 32] = zxid
        self.seen = zxids[-1]
        return hex(self.seen)

    def look(self):
        """Reads without a barrier. A deposed leader may still answer a sync, so that covers only its own epoch."""
        known, syncs = latest_in_epoch.copy(), self.random.random() < 0.5
        requests = [self.zk.sync_async] * syncs + [self.zk.exists_async]
        zxid = self.zk.retry(lambda: self.results(*(request("/clock") for request in requests)))[-1].mzxid
        MONOTONIC.check(zxid >= self.seen, before=hex(self.seen), found=hex(zxid))
        if syncs:
            SYNC.check(zxid >= known.get(zxid >> 32, 0), acknowledged=known, found=zxid)
        self.seen = zxid
        return hex(zxid)

    def multi(self):
        """Writes two nodes together, at times with a further step that must fail, and reads them."""
        must_fail = self.random.random() < 0.3
        value, multi = b"failed" if must_fail else self.token(), self.zk.transaction()
        multi.set_data("/left", value)
        multi.set_data("/right", value)
        if must_fail:
            self.random.choice([multi.create, lambda path: multi.check(path, 1 << 30)])("/left")
        outcomes = multi.commit()
        ATOMIC.check(not must_fail or all(isinstance(it, Exception) for it in outcomes), outcomes=outcomes)
        left, right, again = self.results(*map(self.zk.get_async, ["/left", "/right", "/left"]))
        ATOMIC.check(b"failed" not in (left[0], right[0]), left=left, right=right)
        ATOMIC.check(left != again or left[0] == right[0], left=left, right=right)
        return value.decode()

    def member(self):
        """Gives the session an ephemeral node, or looks whether that is still there."""
        if self.ephemeral is None:
            highest = max(numbers, default=-1)
            (self.ephemeral,) = self.results(self.zk.create_async("/members/", ephemeral=True, sequence=True))
            number = int(self.ephemeral.removeprefix("/members/"))
            SEQUENTIAL.check(number > highest and number not in numbers, number=number, highest=highest)
            numbers.append(number)
        # The write shows that the session has outlived the read.
        path = self.ephemeral
        stat, _ = self.zk.retry(lambda: self.results(self.zk.exists_async(path), self.barrier()))
        EPHEMERAL_LASTS.check(stat and stat.ephemeralOwner == self.session, path=path, stat=stat)
        if self.random.random() < 0.2:
            self.ephemeral = None
            self.zk.delete(path)
        return path

    def notify(self):
        """Reads with a watch, lets this or another session change the node, and reads again."""
        ways = [(self.zk.get_async, "/left"), (self.zk.exists_async, "/left"), (self.zk.get_children_async, "/members")]
        (read, path), events, is_flushed = self.random.choice(ways), [], threading.Event()
        (before,) = self.results(read(path, lambda event: events.append(event)))
        self.random.choice([self.multi, self.member, lambda: time.sleep(0.05)])()
        (after,) = self.results(read(path))
        # The driver calls the watches in order, on a thread of its own. It also calls them if the connection breaks.
        self.zk.handler.dispatch_callback(protocol.Callback("watch", is_flushed.set, ()))
        if not is_flushed.wait(TIMEOUT):
            raise Unknown("the driver has stopped")
        self.results()
        is_same = sorted(before) == sorted(after) if path == "/members" else before == after
        WATCHES.check(is_same or events, path=path, before=before, after=after)
        return [event.type for event in events]

    def command(self):
        """Sends any request that changes the state. It needs no model, and an error is an acceptable reply."""
        choose, multi = self.random.choice, self.zk.transaction()
        target = choose([self.zk, self.zk, multi])
        for _ in range(self.random.randint(1, 3)):
            path = "/scratch/" + "/".join(choose("ab") for _ in range(self.random.randint(1, 2)))
            version, acl = choose([-1, -1, 0, 1]), [security.make_acl("ip", choose(["10.0.0.1", "10.0.0.2"]), all=True)]
            method, *arguments = choose(
                [
                    (target.create, self.token()),
                    (target.create, self.token(), acl),
                    (target.create, b"", None, False, self.random.random() < 0.3),
                    (target.delete, version),
                    (multi.set_data if target is multi else self.zk.set, self.token(), version),
                    (multi.check, version) if target is multi else (self.zk.set_acls, acl, version),
                ]
            )
            try:
                reply = method(path, *arguments)
            except (errors.NoNodeError, errors.NodeExistsError, errors.NotEmptyError, errors.BadVersionError) as error:
                reply = error
        return repr(multi.commit() if target is multi else (method.__name__, path, reply))

    # The dump and the actions.

    def dump(self):
        """The tree of this server. It fails until the ephemeral nodes of the sessions that have ended are gone."""
        _, members = self.results(self.zk.sync_async("/"), self.zk.get_children_async("/members"))
        stats = self.results(*(self.zk.exists_async(f"/members/{name}") for name in members))
        for name, stat in zip(members, stats, strict=True):
            if stat and stat.ephemeralOwner not in live_sessions:
                since = orphaned_since.setdefault(name, time.monotonic()) if self.is_final else time.monotonic()
                EPHEMERAL_ENDS.check(time.monotonic() < since + EXPIRY, server=self.host, name=name, stat=stat)
                raise Fail(f"/members/{name} has not vanished")
        EPHEMERAL_ENDS.check(True)
        if USER:
            self.check_login()

        state = {}
        paths = [f"/{name}" for name in self.zk.get_children("/") if name not in ("members", "zookeeper")]
        while paths:
            nodes = dict(zip(paths, self.results(*map(self.zk.get_async, paths)), strict=True))
            state |= {path: [value.decode()[:16], len(value), *stat] for path, (value, stat) in nodes.items()}
            for path in filter(lambda path: path.startswith("/scratch/"), paths):
                state[path].append(repr(self.zk.get_acls(path)[0]))
            parents = [path for path, (_, stat) in nodes.items() if stat.numChildren]
            paths = [f"{path}/{name}" for path in parents for name in self.zk.get_children(path)]
        return state

    def check_login(self):
        stranger = kazoo.KazooClient(self.host, timeout=TIMEOUT)
        stranger.start(timeout=0.9)
        # A server may also be configured to end such a session, so any error counts as a refusal.
        request = stranger.get_async("/barrier")
        request.wait(TIMEOUT)
        stranger.stop()
        stranger.close()
        LOGIN.check(not request.successful(), server=self.host)

    def reconfigure(self, joining=None, leaving=None):
        """Names the version of the configuration, so that a late request cannot undo a later one."""
        _, (config, _) = self.results(self.barrier(), self.zk.get_async("/zookeeper/config"))
        self.zk.reconfig(joining, leaving, None, int(config.rpartition(b"version=")[2], 16))

    def leave(self):
        """The member leaves, or becomes an observer."""
        self.reconfigure(**self.random.choice([{"leaving": "0"}, {"joining": MEMBER.format(role="observer")}]))

    def join(self):
        self.reconfigure(joining=MEMBER.format(role="participant"))


# The driver would log each broken connection.
logging.disable(logging.WARNING)
seedbed.serve(ZooKeeper)
