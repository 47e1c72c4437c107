"""Grants, renews, revokes and examines leases of etcd. Times are those of `time.monotonic`."""

import time

from etcd_gateway import FOREVER, pairs, put, span
from seedbed import Fail, Guarantee

LEASE_LASTS = Guarantee("the keys of a lease stay for its time to live", needs=["lease"])
RENEWAL_LASTS = Guarantee("the keys of a renewed lease stay for its time to live", needs=[])
LEASE_ENDS = Guarantee("the keys of a lease vanish together, and for good", needs=["lease"])
LEASE_EXPIRES = Guarantee("a lease that is not renewed expires", needs=[])

# By how many seconds a lease may outlast its time to live after the heal. Each new leader extends it.
GRACE = 20


class Lease:
    """A lease with two keys."""

    def __init__(self, gateway, ttl, is_awaited=False):
        began = time.monotonic()
        response = gateway.ask("lease/grant", TTL=ttl)
        self.id = response["ID"]
        self.ttl = response["TTL"]
        self.prefix = b"l%d/" % self.id
        #: The guarantee that protects the keys, and until when.
        self.guarantee = LEASE_LASTS
        self.until = began + self.ttl
        #: Whether the run waits for the expiry after the heal, and until when.
        self.is_awaited = is_awaited
        self.deadline = None
        self.may_be_revoked = False
        self.has_ended = False
        gateway.ask("kv/txn", success=[put(self.prefix + name, name, lease=self.id) for name in (b"a", b"b")])

    def renew(self, gateway):
        began = time.monotonic()
        for response in gateway.stream("lease/keepalive", {"ID": self.id}):
            if response.get("TTL", 0) > 0 and self.ttl < FOREVER:
                RENEWAL_LASTS.expect()
                self.guarantee = RENEWAL_LASTS
                self.until = max(self.until, began + self.ttl)

    def revoke(self, gateway):
        self.may_be_revoked = True
        gateway.ask("lease/revoke", ID=self.id)
        self.has_ended = True

    def examine(self, gateway):
        # Other sessions may change these during the request.
        had_ended = self.has_ended
        until = self.until
        guarantee = self.guarantee

        count = len(pairs(gateway.ask("kv/range", **span(self.prefix))))
        LEASE_ENDS.check(count in ((0,) if had_ended else (0, 2)), lease=self.id, keys=count)
        self.has_ended |= count == 0
        if not self.may_be_revoked:
            guarantee.check(count or time.monotonic() >= until, lease=self.id, early_by=until - time.monotonic())
            if self.has_ended:
                LEASE_EXPIRES.check(True)

    def require_expiry(self):
        """Fails the operation, which Seedbed then repeats, until the lease is overdue."""
        self.deadline = self.deadline or time.monotonic() + self.ttl + GRACE
        if time.monotonic() < self.deadline:
            time.sleep(0.3)
            raise Fail(f"the lease {self.id} has not expired")
        LEASE_EXPIRES.check(False, lease=self.id, ttl=self.ttl)


# All sessions share these.
leases: list[Lease] = []
unexamined: list[Lease] = []  # Since the heal.


def use_any(gateway, random):
    """Takes a new or an old lease, may renew or revoke it, and examines its keys."""
    live = [lease for lease in leases if not lease.has_ended]
    if len(live) < 3:
        # The lease of the trial must not expire between two dumps.
        ttl = random.choice([1, 1, 2, 3]) if leases else FOREVER
        # Waiting is expensive, since idle members keep sending heartbeats.
        lease = Lease(gateway, ttl, is_awaited=ttl < FOREVER and random.random() < 0.3)
        leases.append(lease)
        unexamined.append(lease)
    else:
        lease = random.choice([*live, random.choice(leases)])
    (step,) = random.choices(["renew", "revoke", "examine"], [4, 1, 4])
    if step == "renew":
        lease.renew(gateway)
    elif step == "revoke":
        lease.revoke(gateway)
    lease.examine(gateway)
    return f"{step} {lease.id} of {lease.ttl} s"


def examine_all(gateway):
    """After the heal, examines each lease once, and grants a new one."""
    while unexamined:
        lease = unexamined[-1]
        lease.examine(gateway)
        if lease.is_awaited and not lease.has_ended:
            lease.require_expiry()
        unexamined.remove(lease)
    unexamined.append(Lease(gateway, FOREVER))
