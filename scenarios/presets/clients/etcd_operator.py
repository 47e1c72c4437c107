"""The setup and the maintenance of a cluster of etcd."""

import contextlib
import hashlib
import os
import time

import seedbed
from etcd_gateway import PASSWORD, USER, Gateway, Refused, put, revision
from seedbed import Fail, Guarantee, Unknown

BACKUPS = Guarantee("a backup agrees with its checksum", needs=["back-up"])
LOGIN = Guarantee("a request without a login is refused", needs=["dump"]) if USER else None

INITIAL_KEYS = int(os.environ.get("INITIAL_KEYS", "0"))

# By default, etcd refuses a transaction with more than 128 steps.
PUTS_PER_TRANSACTION = 100

# The peer URLs of the member that leaves and of its replacement. etcd knows a joining member only by its URL, so these
# differ, as they would on a new host.
REPLACED = "http://server-0:2380"
REPLACEMENT = "http://server-0:2381"


class Operator(seedbed.Client):
    """A connection, with the steps of the setup and the actions that ../etcd.toml calls."""

    def connect(self):
        self.gateway = Gateway()
        self.gateway.connect(self.host)
        self.gateway.log_in()

    def close(self):
        self.gateway.close()

    def switch_to(self, host):
        self.close()
        self.host = host
        self.connect()

    def ask(self, path, **request):
        return self.gateway.ask(path, **request)

    def prepare(self):
        """Creates the user and the initial keys, which lie in the range that the operation `command` changes."""
        puts = [put(b"ca/%04d" % number, bytes(100)) for number in range(INITIAL_KEYS)]
        for first in range(0, len(puts), PUTS_PER_TRANSACTION):
            self.ask("kv/txn", success=puts[first : first + PUTS_PER_TRANSACTION])
        if USER:
            self.require_login()

    def require_login(self):
        """Enables authentication.

        etcd insists on a user `root`, and maintenance needs its role. An earlier attempt may have added them.
        """
        with contextlib.suppress(Refused):
            self.ask("auth/role/add", name="root")
        for user in ("root", USER):
            with contextlib.suppress(Refused):
                self.ask("auth/user/add", name=user, password=PASSWORD)
            self.ask("auth/user/grant", user=user, role="root")
        self.ask("auth/enable")

    def check_login(self):
        with contextlib.closing(Gateway()) as stranger:
            stranger.connect(self.host)
            response = None
            with contextlib.suppress(Refused):
                response = stranger.ask("kv/range", key=b"k")
            LOGIN.check(response is None, server=self.host)

    def load(self):
        """Advances the log and the revision by a few writes."""
        for _ in range(10):
            self.ask("kv/put", key=b"ballast")

    def compact(self):
        newest = revision(self.ask("kv/range", key=b"k", serializable=True))
        self.ask("kv/compaction", revision=max(1, newest - self.random.choice([0, 0, 1, 5])))

    def defragment(self):
        self.ask("maintenance/defragment")

    def back_up(self):
        """Downloads the database, at times slowly. The last part is the checksum of the others."""
        pause = self.random.choice([0, 0, 0.3])
        if pause:
            self.gateway.shrink_buffer()

        parts = []
        for response in self.gateway.stream("maintenance/snapshot", {}):
            if not parts:
                time.sleep(pause)
            parts.append(response.get("blob", b""))
        if not parts:
            raise Unknown("the stream has ended")

        checksum = parts.pop()
        BACKUPS.check(hashlib.sha256(b"".join(parts)).digest() == checksum, server=self.host)

    def move_leader(self):
        """Transfers the leadership to a random member. Only the leader accepts this request."""
        names = {member["ID"]: member.get("name", "") for member in self.ask("cluster/member/list")["members"]}
        self.switch_to(max(names.values()))
        leader = int(self.ask("maintenance/status").get("leader", 0))
        if not names.get(leader):
            raise Fail("no leader is known")

        self.switch_to(names[leader])
        self.ask("maintenance/transfer-leadership", targetID=self.random.choice(list(names)))

    # The steps that replace a member, in their order. After `begin_replacement`, each can safely be repeated.

    def begin_replacement(self):
        """Succeeds at most once in a run, and only if the other members can go on without the replaced one."""
        if len(self.ask("cluster/member/list")["members"]) < 3:
            raise Fail("the cluster is too small")

        # The key `replaced` records the first attempt. Its version is 0 as long as it does not exist.
        is_first = {"key": b"replaced", "target": "VERSION", "version": 0}
        response = self.ask("kv/txn", compare=[is_first], success=[put(b"replaced", b"yes")])
        if not response.get("succeeded"):
            raise Fail("the member has been replaced already")

    def member_at(self, url):
        """The member with this peer URL, or `None` if there is none."""
        # A member answers the list from its own state, so a read first brings it up to date.
        self.ask("kv/range", key=b"replaced")
        members = self.ask("cluster/member/list")["members"]
        return next((member for member in members if member["peerURLs"] == [url]), None)

    def remove_member(self):
        if member := self.member_at(REPLACED):
            self.ask("cluster/member/remove", ID=member["ID"])

    def add_member(self):
        if not self.member_at(REPLACEMENT):
            self.ask("cluster/member/add", peerURLs=[REPLACEMENT], isLearner=self.random.random() < 0.5)

    def promote_member(self):
        member = self.member_at(REPLACEMENT)
        if member.get("isLearner"):
            self.ask("cluster/member/promote", ID=member["ID"])
