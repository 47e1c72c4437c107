"""The operation `lease`, which grants, renews and revokes leases of etcd, and checks when their keys vanish.

Each lease has two keys. They must stay for its time to live (TTL) unless it is revoked, and must then vanish together.
Times are in seconds of `time.monotonic`.
"""

import time

from etcd_gateway import FOREVER, pairs, put, span
from seedbed import Fail, Guarantee

LEASE_LASTS = Guarantee("the keys of a lease stay for its time to live", needs=["lease"])

# `needs` lists the operations that oblige a run to check a guarantee. With none, only a call of `expect` does.
RENEWAL_LASTS = Guarantee("the keys of a renewed lease stay for its time to live", needs=[])
LEASE_ENDS = Guarantee("the keys of a lease vanish together, and for good", needs=["lease"])
LEASE_EXPIRES = Guarantee("a lease that is not renewed expires", needs=[])

# By how many seconds a lease may outlast its time to live after the heal. Each new leader extends it.
GRACE = 20

# The sessions grant new leases until this many are live.
LIVE_LEASES = 3


class Lease:
    """A lease with two keys."""

    def __init__(self, gateway, ttl, is_awaited=False):
        """Grants the lease, and creates its keys."""
        began = time.monotonic()
        response = gateway.ask("lease/grant", TTL=ttl)
        self.id = response["ID"]
        self.ttl = response["TTL"]
        self.prefix = b"l%d/" % self.id
        #: The keys must stay until this time. The server cannot have started the TTL before the request began.
        self.earliest_expiry = began + self.ttl
        #: The guarantee that is violated if the keys vanish earlier.
        self.guarantee = LEASE_LASTS
        #: Whether the run waits for the lease to expire after the heal.
        self.is_awaited = is_awaited
        #: When that wait ends, once it has begun.
        self.deadline = None
        #: Whether a revocation has been sent, even if it was not acknowledged.
        self.may_be_revoked = False
        #: Whether the keys are known to be gone.
        self.has_ended = False

        gateway.ask("kv/txn", success=[put(self.prefix + name, name, lease=self.id) for name in (b"a", b"b")])

    def renew(self, gateway):
        began = time.monotonic()
        for response in gateway.stream("lease/keepalive", {"ID": self.id}):
            # A response without a TTL means that the lease has already ended.
            if response.get("TTL", 0) > 0 and self.ttl < FOREVER:
                RENEWAL_LASTS.expect()
                self.guarantee = RENEWAL_LASTS
                self.earliest_expiry = max(self.earliest_expiry, began + self.ttl)

    def revoke(self, gateway):
        self.may_be_revoked = True
        gateway.ask("lease/revoke", ID=self.id)
        self.has_ended = True

    def examine(self, gateway):
        """Reads the keys, and checks them against what is known about the lease."""
        # Other sessions may change these fields during the read. Only what was known before it began binds the server.
        had_ended = self.has_ended
        earliest_expiry = self.earliest_expiry
        guarantee = self.guarantee

        response = gateway.ask("kv/range", **span(self.prefix))
        count = len(pairs(response))
        allowed_counts = [0] if had_ended else [0, 2]
        LEASE_ENDS.check(count in allowed_counts, lease=self.id, keys=count)
        if count == 0:
            self.has_ended = True
        if self.may_be_revoked:
            return

        # Missing keys are a violation only before the earliest expiry. Later, the read does not show when they
        # vanished, so it does not count as a check.
        time_left = earliest_expiry - time.monotonic()
        if count > 0 or time_left > 0:
            guarantee.check(count > 0, lease=self.id, early_by=time_left)
        if self.has_ended:
            LEASE_EXPIRES.check(True)

    def require_expiry(self):
        """Raises `Fail`, so that Seedbed repeats the operation. Once the lease is overdue, reports a violation."""
        if self.deadline is None:
            self.deadline = time.monotonic() + self.ttl + GRACE
        if time.monotonic() < self.deadline:
            time.sleep(0.3)
            raise Fail(f"the lease {self.id} has not expired")
        LEASE_EXPIRES.check(False, lease=self.id, ttl=self.ttl)


# All sessions share these.
leases: list[Lease] = []
unexamined: list[Lease] = []  # The leases that have not been examined since the heal.


def use_any(gateway, random):
    """Takes a new or an old lease, may renew or revoke it, and examines its keys."""
    live = [lease for lease in leases if not lease.has_ended]
    if len(live) < LIVE_LEASES:
        # Seedbed's smoke test of the client grants the first lease, which must not expire between two dumps.
        ttl = random.choice([1, 1, 2, 3]) if leases else FOREVER
        # Waiting is expensive, since idle members keep sending heartbeats.
        lease = Lease(gateway, ttl, is_awaited=ttl < FOREVER and random.random() < 0.3)
        leases.append(lease)
        unexamined.append(lease)
    else:
        lease = random.choice([*live, random.choice(leases)])

    [step] = random.choices(["renew", "revoke", "examine"], [4, 1, 4])
    if step == "renew":
        lease.renew(gateway)
    elif step == "revoke":
        lease.revoke(gateway)
    lease.examine(gateway)
    return f"{step} {lease.id} of {lease.ttl} s"


def examine_all(gateway):
    """After the heal, examines each lease once, and grants a new one for the next call.

    If a lease has yet to expire, this raises `Fail`, and Seedbed's next attempt continues with the same lease.
    """
    while unexamined:
        lease = unexamined[-1]
        lease.examine(gateway)
        if lease.is_awaited and not lease.has_ended:
            lease.require_expiry()
        unexamined.remove(lease)
    unexamined.append(Lease(gateway, FOREVER))
