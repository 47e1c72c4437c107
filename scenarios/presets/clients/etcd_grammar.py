"""Draws random requests for the API in https://etcd.io/docs/v3.5/dev-guide/api_reference_v3/.

Each option is drawn independently, so that all combinations occur. Names come from small pools, so that requests often
concern the same object. A choice that is listed several times is that much more likely.
"""

import os

from etcd_gateway import FOREVER, OPEN_END, span

LARGEST_INTEGER = 2**63 - 1
LONGEST_TTL = 9_000_000_000  # etcd's limit, in seconds.
LEASE_IDS = [1, 2**40]

# How deeply transactions are nested within a transaction.
MAX_NESTING = 2

# The field of a pair that each target of a sort or of a comparison means.
TARGETS = {
    "KEY": "key",
    "VALUE": "value",
    "VERSION": "version",
    "CREATE": "create_revision",
    "MOD": "mod_revision",
    "LEASE": "lease",
}


class Grammar:
    """Draws requests that change only the keys with a prefix, and that read at the given revisions."""

    def __init__(self, random, prefix, revisions):
        self.random = random
        self.prefix = prefix
        self.revisions = revisions or [0]

        # ../etcd.toml describes these settings, which each run draws after the setup.
        self.largest_value = int(os.environ.get("LARGEST_VALUE", "8"))
        self.leases_in_writes = os.environ.get("LEASES_IN_WRITES") == "true"
        self.revisions_in_writes = os.environ.get("REVISIONS_IN_WRITES") == "true"
        self.extreme_ids = os.environ.get("EXTREME_IDS") == "true"

        # The keys are in ascending order.
        suffixes = [b"", b"\0", b"a", b"a\0", b"a\xff", b"b" * min(self.largest_value, 5000), b"c", b"\xff"]
        self.keys = [prefix + suffix for suffix in suffixes]

    def pick(self, *choices):
        return self.random.choice(choices)

    def some(self, chance, **options):
        """Returns a random subset of the options, which has each of them with the probability `chance`."""
        return {name: value for name, value in options.items() if self.random.random() < chance}

    # Values.

    def value(self):
        """Random bytes, or one of a few short values that comparisons can match."""
        length = self.pick(4, 4, self.random.randint(1, self.largest_value), self.largest_value)
        if self.random.random() < 0.6:
            return self.random.randbytes(length)
        return self.pick(b"", b"\0", b"a", b"\xff")

    def bound(self):
        """A number to compare revisions with."""
        recent = self.pick(*self.revisions)
        return self.pick(recent, recent, recent, recent + 1, 0, 1, LARGEST_INTEGER)

    def interval(self, keys):
        """One of some keys, or a range between two of them."""
        low, high = sorted(self.random.choices(keys, k=2))
        return self.pick({"key": low}, {"key": low, "range_end": high + b"\0"})

    def selection(self):
        """A range to read, which may be empty or endless."""
        any_range = {"key": self.pick(*self.keys), "range_end": self.pick(OPEN_END, self.pick(*self.keys))}
        return self.pick(self.interval(self.keys), span(self.prefix), any_range)

    # The key-value store.

    def range(self, has_revision=True):
        """A read. If `has_revision` is true, it may ask for a past revision."""
        request = self.selection()
        request |= self.some(
            0.5,
            limit=self.pick(0, 1, 1, 2, 3, LARGEST_INTEGER),
            sort_order=self.pick("NONE", "ASCEND", "DESCEND"),
            sort_target=self.pick("KEY", "VERSION", "CREATE", "MOD", "VALUE"),
        )
        request |= self.some(0.2, serializable=True, keys_only=True, count_only=True)
        request |= self.some(0.15, min_mod_revision=self.bound(), max_mod_revision=self.bound())
        request |= self.some(0.15, min_create_revision=self.bound(), max_create_revision=self.bound())
        if has_revision:
            request |= self.some(0.4, revision=self.pick(0, *self.revisions))
        return request

    def put(self, key):
        request = {"key": key}
        request |= self.some(0.4, prev_kv=True)
        request |= self.some(0.07, ignore_value=True, ignore_lease=True)
        if "ignore_value" not in request:
            request["value"] = self.value()
        if "ignore_lease" not in request and self.leases_in_writes:
            request |= self.some(0.15, lease=self.pick(*LEASE_IDS))
        return request

    def delete_range(self, keys):
        return self.interval(keys) | self.some(0.5, prev_kv=True)

    def compare(self):
        """A condition of a transaction."""
        operands = {
            "VALUE": self.value(),
            "VERSION": self.pick(0, 1, 2, LARGEST_INTEGER),
            "CREATE": self.bound(),
            "MOD": self.bound(),
            "LEASE": self.pick(0, *LEASE_IDS),
        }
        target = self.pick(*operands)
        result = self.pick("EQUAL", "NOT_EQUAL", "LESS", "GREATER")
        return {**self.selection(), "target": target, "result": result, TARGETS[target]: operands[target]}

    def txn(self):
        """A transaction. Some only read, and the others mix puts, deletions and reads."""
        if self.random.random() < 0.15:
            return self.branches(lambda: {"request_range": self.range()})

        # A transaction may change a key only once, so the puts and the deletions divide the keys between them.
        border = self.random.randrange(1, len(self.keys))
        # Chance decides which of the two parts is for the puts.
        to_put, to_delete = self.random.sample([self.keys[:border], self.keys[border:]], 2)
        self.random.shuffle(to_put)

        def step():
            kind = self.pick("put", "put", "put", "delete", "range", "range")
            if kind == "put" and to_put:
                return {"request_put": self.put(to_put.pop())}
            if kind == "delete":
                return {"request_delete_range": self.delete_range(to_delete)}
            return {"request_range": self.range(self.revisions_in_writes)}

        return self.branches(step)

    def branches(self, step, depth=0):
        """A transaction of the requests that `step` draws, and of further transactions."""

        def step_or_txn():
            is_nested = depth < MAX_NESTING and self.random.random() < 0.12
            return {"request_txn": self.branches(step, depth + 1)} if is_nested else step()

        return {
            "compare": [self.compare() for _ in range(self.pick(0, 0, 1, 1, 2))],
            "success": [step_or_txn() for _ in range(self.pick(1, 2, 3, 4))],
            "failure": [step_or_txn() for _ in range(self.pick(0, 1, 2))],
        }

    def watch(self):
        # The operations use keys from `c` on. The key `ballast`, which the action `load` writes, sorts before them.
        everything = {"key": b"c", "range_end": OPEN_END}
        request = self.pick(self.interval(self.keys), span(self.prefix), everything, everything)
        request |= self.some(0.4, prev_kv=True, fragment=True, progress_notify=True)
        request |= self.some(0.4, filters=self.random.sample(["NOPUT", "NODELETE"], self.pick(1, 1, 1, 2)))
        return request | self.some(0.5, start_revision=self.pick(*self.revisions) + self.pick(0, 0, 1, 5))

    # Each method `*_calls` draws candidate requests for one service, by their paths. `command` picks one of them.

    def command(self):
        """Returns the path and the request of a random call."""
        weights = {
            self.kv_calls: 9,
            self.lease_calls: 4,
            self.auth_calls: 4,
            self.concurrency_calls: 1,
            self.maintenance_calls: 2,
        }
        [draw_calls] = self.random.choices(list(weights), weights.values())
        calls = draw_calls()
        return self.pick(*calls.items())

    def kv_calls(self):
        writes = {"kv/put": self.put(self.pick(*self.keys)), "kv/txn": self.txn()}
        return writes | self.pick({"kv/deleterange": self.delete_range(self.keys)}, {"kv/range": self.range()})

    def lease_calls(self):
        extreme_ids = [-1, LARGEST_INTEGER] if self.extreme_ids else []
        lease = self.pick(*LEASE_IDS, *extreme_ids)
        if self.random.random() < 0.5:
            return {"lease/grant": {"ID": lease, "TTL": self.pick(FOREVER, LONGEST_TTL)}}
        return {"lease/revoke": {"ID": lease}, "lease/timetolive": {"ID": lease, **self.some(0.5, keys=True)}}

    def auth_calls(self):
        user = self.pick("drawn", "drawn", "dräwn")
        role = self.pick("a", "a", "a/ß")
        keys = self.interval(self.keys[:2])
        password = self.pick("p", "p" * 72)  # bcrypt accepts at most 72 bytes.
        additions = {
            "auth/role/add": {"name": role},
            "auth/role/grant": {"name": role, "perm": {**keys, "permType": self.pick("READ", "WRITE", "READWRITE")}},
            "auth/user/add": {"name": user, "password": password},
            "auth/user/grant": {"user": user, "role": role},
        }
        others = {
            "auth/role/revoke": {"role": role, **keys},
            "auth/role/delete": {"role": role},
            "auth/user/changepw": {"name": user, "password": password},
            "auth/user/revoke": {"name": user, "role": role},
            "auth/user/delete": {"name": user},
        }
        return self.pick(additions, additions, others)

    def concurrency_calls(self):
        # Each lease has a name of its own, so that no call waits for another owner.
        lease = self.pick(*LEASE_IDS)
        name = self.prefix + b"lock%x" % lease
        leader = {"name": name, "key": name + b"/%x" % lease, "rev": self.pick(*self.revisions), "lease": lease}
        calls = {
            "lock/unlock": {"key": leader["key"]},
            "election/leader": {"name": name},
            "election/resign": {"leader": leader},
        }
        if self.leases_in_writes:
            calls["lock/lock"] = {"name": name, "lease": lease}
            calls["election/campaign"] = {"name": name, "lease": lease, "value": self.value()}
            calls["election/proclaim"] = {"leader": leader, "value": self.value()}
        return calls

    def maintenance_calls(self):
        if self.random.random() < 0.7:
            return {"kv/compaction": {"revision": self.pick(*self.revisions), **self.some(0.5, physical=True)}}
        return {
            "maintenance/hash": {},
            "maintenance/alarm": {"action": self.pick("GET", "DEACTIVATE"), "alarm": "NOSPACE"},
        }
