"""A client of etcd's JSON gateway, for the promises of https://etcd.io/docs/v3.5/learning/api_guarantees/.

Seedbed checks the operations of the model. The `Guarantee` objects are the further promises, which this client checks.
"""

import base64
import http.client
import json
import socket
import time
from dataclasses import dataclass

import seedbed
from seedbed import Fail, Guarantee, Reply, Unknown

SNAPSHOTS = Guarantee("a revision has the same contents at all times and on all members", needs=["ranges"])
OPTIONS = Guarantee("the options of a range select from the plain range", needs=["ranges"])
TRANSACTIONS = Guarantee("a transaction sees its own changes", needs=["ranges"])
EVENTS = Guarantee("an event continues the previous event of its key", needs=["watch"])
PROGRESS = Guarantee("a progress notification follows the events up to its revision", needs=[])
LEASE_LASTS = Guarantee("the keys of a lease stay for its time to live", needs=["lease"])
RENEWAL_LASTS = Guarantee("the keys of a renewed lease stay for its time to live", needs=[])
LEASE_ENDS = Guarantee("the keys of a lease vanish together, and for good", needs=["lease"])

# These requests are refused before they are proposed.
REFUSALS = ("rpc not supported for learner", "too many requests", "revision has been compacted")

# A time to live that outlasts each run, in seconds.
FOREVER = 100_000

# The member that leaves and joins again.
REPLACED = "http://server-0:2380"


@dataclass
class Lease:
    """What the sessions know about a lease with two keys. Times are those of `time.monotonic`."""

    ttl: int
    #: The guarantee that protects the keys, and until when.
    promise: tuple[Guarantee, float]
    may_be_revoked: bool = False
    has_ended: bool = False


# All sessions share these.
leases: dict[int, Lease] = {}
snapshots: dict[int, list] = {}


def encode(text):
    return base64.b64encode(text.encode()).decode()


def decode(text):
    return base64.b64decode(text).decode()


def span(prefix):
    """The range of the keys with a prefix."""
    return {"key": encode(prefix), "range_end": encode(prefix[:-1] + chr(ord(prefix[-1]) + 1))}


def put(key, value, **options):
    return {"request_put": {"key": encode(key), "value": encode(value), **options}}


def revision(response):
    return int(response["header"]["revision"])


def pairs(response, index=None):
    """The key-value pairs of the response to a range, or to the range at an index of a transaction."""
    return (response if index is None else response["responses"][index]["response_range"]).get("kvs", [])


class Connection(http.client.HTTPConnection):
    """Sends the head and the body of a request together, which halves the cost of a simulated request."""

    def post(self, path, body):
        head = f"POST /v3/{path} HTTP/1.1\r\nHost: {self.host}\r\nContent-Length: {len(body)}\r\n\r\n"
        self.send((head + body).encode())
        response = self.response_class(self.sock)
        response.begin()
        return response


class Etcd(seedbed.Client):
    errors = (http.client.HTTPException,)

    def connect(self):
        self.connection = Connection(self.host, 2379)
        self.connection.connect()

    def close(self):
        self.connection.sock.shutdown(socket.SHUT_RDWR)
        self.connection.close()

    def ask(self, path, **request):
        response = self.connection.post(path, json.dumps(request))
        body = response.read().decode()
        if response.status != 200:
            raise (Fail if any(refusal in body for refusal in REFUSALS) else Unknown)(body)
        return json.loads(body)

    # The model `register`.

    def read(self, key):
        """Reads a key alone, in a transaction, or as the beginning of a range."""
        way, alone = self.random.randrange(4), {"key": encode(key)}
        if way == 0:
            response = self.ask("kv/txn", success=[{"request_range": alone}])
            found = pairs(response, 0)
        else:
            response = self.ask("kv/range", **alone, **({"range_end": encode("l"), "limit": 2} if way == 1 else {}))
            found = pairs(response)
        if not found or decode(found[0]["key"]) != key:
            return Reply(revision=revision(response))
        return Reply(decode(found[0]["value"]), version=int(found[0]["mod_revision"]), revision=revision(response))

    def write(self, key, value):
        return self.change(self.ask("kv/put", key=encode(key), value=encode(value)))

    def delete(self, key):
        response = self.ask("kv/deleterange", key=encode(key))
        return self.change(response) if "deleted" in response else None

    def cas(self, key, old, value):
        compare = {"key": encode(key), "target": "VALUE", "value": encode(old)}
        response = self.ask("kv/txn", compare=[compare], success=[put(key, value)])
        return self.change(response) if response.get("succeeded") else False

    def change(self, response):
        return Reply(version=revision(response), revision=revision(response))

    def watch(self, key, start=None):
        covers_all = self.random.random() < 0.8
        keys = span("k") if covers_all else {"key": encode(key)}
        requests = [{"create_request": {**keys, "start_revision": start or 0, "prev_kv": self.random.random() < 0.3}}]
        requests += [{"progress_request": {}}] if self.random.random() < 0.005 else []
        stream = self.connection.post("watch", "\n".join(map(json.dumps, requests)))
        latest, delivered, announced = {}, 0, 0
        for line in stream:
            result = json.loads(line).get("result") if line.endswith(b"\n") else None
            if result is None:
                raise Unknown(line.decode())
            if result.get("canceled"):
                raise Fail(line.decode())
            if result.get("created"):
                yield Reply() if covers_all else Reply(key=key)
                continue
            events = result.get("events", [])
            for event in events:
                pair, number = event["kv"], int(event["kv"]["mod_revision"])
                value = None if event.get("type") == "DELETE" else decode(pair["value"])
                yield Reply(value, key=decode(pair["key"]), version=number, revision=number)
                # Seedbed reports the changes that come twice or out of order, so these checks leave them alone.
                if number > delivered:
                    if announced:
                        PROGRESS.check(number > announced, announced=announced, revision=number)
                    self.check_event(event, latest.get(pair["key"]))
                    latest[pair["key"]], delivered = pair, number
            if not events:
                announced = revision(result)
                PROGRESS.expect()

    def check_event(self, event, previous):
        """`previous` is the pair of the last event of the same key."""
        pair = event["kv"]
        # A compaction removes the previous pair, so that may be missing.
        if previous and "prev_kv" in event:
            EVENTS.check(event["prev_kv"] == previous, key=decode(pair["key"]), revision=pair["mod_revision"])
        if previous and "version" in pair:
            found = int(pair["version"]), pair["create_revision"]
            expected = int(previous.get("version", 0)) + 1, previous.get("create_revision", pair["mod_revision"])
            EVENTS.check(found == expected, key=decode(pair["key"]), expected=expected, found=found)

    # The model `list-append`.

    def txn(self, steps):
        """Reads all keys, and then writes if none of them has changed, as etcd's software transactional memory does."""
        keys = list(dict.fromkeys(key for _, key, _ in steps))
        try:
            response = self.ask("kv/txn", success=[{"request_range": {"key": encode(key)}} for key in keys])
        except (Unknown, OSError, *self.errors) as error:
            raise Fail(error) from error
        found = {key: (pairs(response, index) or [{}])[0] for index, key in enumerate(keys)}
        lists = {key: decode(pair.get("value", "")).split() for key, pair in found.items()}
        results = []
        for function, key, value in steps:
            if function == "append":
                lists[key].append(value)
            results.append([function, key, value or list(lists[key])])

        written = dict.fromkeys(key for function, key, _ in steps if function == "append")
        compare = [
            {"key": encode(key), "target": "MOD", "mod_revision": pair.get("mod_revision", 0)}
            for key, pair in found.items()
        ]
        writes = [put(key, " ".join(lists[key])) for key in written]
        return results if not writes or self.ask("kv/txn", compare=compare, success=writes).get("succeeded") else False

    # The custom operations.

    def ranges(self):
        """Changes several keys in one transaction, and reads them in other ways and at other revisions."""
        low, high = sorted(f"r{index}" for index in self.random.sample(range(8), 2))
        value = str(self.random.getrandbits(32))
        whole = {"request_range": span("r")}
        is_deletion = self.random.random() < 0.3
        deletion = {"request_delete_range": {"key": encode(low), "range_end": encode(high)}}
        changes = [deletion] if is_deletion else [put(low, value), put(high, value)]
        response = self.ask("kv/txn", success=[whole, *changes, whole])

        before, after = ({decode(it["key"]): decode(it["value"]) for it in pairs(response, at)} for at in (0, -1))
        kept = {key: old for key, old in before.items() if not low <= key < high}
        expected = kept if is_deletion else before | {low: value, high: value}
        TRANSACTIONS.check(after == expected, before=before, expected=expected, found=after)
        self.check_snapshot(revision(response), pairs(response, -1))

        at = self.random.choice(list(snapshots)[-10:])
        try:
            self.check_snapshot(at, pairs(self.ask("kv/range", **span("r"), revision=at)))
            self.check_options(at)
        except Fail as error:
            if "compacted" not in str(error):
                raise
            return f"revision {at} is compacted"
        return f"read revision {at}"

    def check_snapshot(self, at, found):
        known = snapshots.setdefault(at, found)
        SNAPSHOTS.check(found == known, revision=at, earlier=known, found=found)

    def check_options(self, at):
        target, field = self.random.choice([("KEY", "key"), ("MOD", "mod_revision"), ("VERSION", "version")])
        limit, is_descending = self.random.randint(1, 4), self.random.random() < 0.5
        options = {"limit": limit, "sort_target": target, "sort_order": "DESCEND" if is_descending else "ASCEND"}
        response = self.ask("kv/range", **span("r"), revision=at, keys_only=self.random.random() < 0.5, **options)

        def ranks(all_pairs):
            return [decode(pair[field]) if field == "key" else int(pair[field]) for pair in all_pairs]

        expected = sorted(ranks(snapshots[at]), reverse=is_descending)
        found = ranks(pairs(response)), int(response.get("count", 0)), response.get("more", False)
        OPTIONS.check(found == (expected[:limit], len(expected), len(expected) > limit), found=found, **options)

    def lease(self):
        """Grants, renews, revokes or examines a lease. After the heal, it succeeds once the short ones have expired."""
        if self.is_final:
            for number, lease in list(leases.items()):
                if self.examine(number) and lease.ttl < FOREVER:
                    raise Fail(f"the lease {number} has not expired")
        live = [number for number, lease in list(leases.items()) if not lease.has_ended]
        if self.is_final or len(live) < 3:
            return self.grant()
        number = self.random.choice([*live, self.random.choice(list(leases))])
        return self.random.choices([self.renew, self.examine, self.revoke], [4, 4, 1])[0](number)

    def grant(self):
        # The lease of the trial must not expire between two dumps, and the last ones would cost a wait.
        ttl = self.random.choice([1, 2, 3, FOREVER]) if leases and not self.is_final else FOREVER
        began = time.monotonic()
        number = int(self.ask("lease/grant", TTL=ttl)["ID"])
        self.ask("kv/txn", success=[put(f"l{number}/{name}", name, lease=number) for name in "ab"])
        leases[number] = Lease(ttl, (LEASE_LASTS, began + ttl))
        return f"granted {number} for {ttl} s"

    def renew(self, number):
        began, lease = time.monotonic(), leases[number]
        response = self.ask("lease/keepalive", ID=number)
        if "result" not in response:
            raise Unknown(response)
        if int(response["result"].get("TTL", 0)) > 0:
            RENEWAL_LASTS.expect()
            lease.promise = RENEWAL_LASTS, max(lease.promise[1], began + lease.ttl)
        return f"renewed {number} for {response['result'].get('TTL', 0)} s"

    def revoke(self, number):
        leases[number].may_be_revoked = True
        self.ask("lease/revoke", ID=number)
        leases[number].has_ended = True
        return f"revoked {number}"

    def examine(self, number):
        """Returns the number of keys that a lease has."""
        lease = leases[number]
        had_ended, (guarantee, until) = lease.has_ended, lease.promise
        count = len(pairs(self.ask("kv/range", **span(f"l{number}/"))))
        LEASE_ENDS.check(count in ((0,) if had_ended else (0, 2)), lease=number, keys=count)
        if not lease.may_be_revoked:
            guarantee.check(count or time.monotonic() >= until, lease=number, early_by=until - time.monotonic())
        lease.has_ended |= count == 0
        return count

    def command(self):
        """Sends any request that changes the state. It needs no model, and an error is an acceptable reply."""
        choose = self.random.choice
        key, other = (encode(f"c{self.random.randrange(6)}") for _ in range(2))
        lease, role, value = choose([1, 2, 3]), choose("ab"), encode(str(self.random.getrandbits(16)))
        write = choose([{"value": value}, {"value": value, "lease": lease}, {"ignore_value": True, "lease": lease}])
        changes = [{"request_put": {"key": key, **write}}, {"request_delete_range": {"key": other}}]
        compare = {"key": key, "target": "VERSION", "result": choose(["LESS", "GREATER"]), "version": 2}
        path, request = choose(
            [
                ("kv/put", {"key": key, **write}),
                ("kv/put", {"key": key, "value": value, "ignore_lease": True}),
                ("kv/deleterange", {"key": key, "range_end": other}),
                (
                    "kv/txn",
                    {"compare": [compare], "success": changes, "failure": [{"request_txn": {"success": changes}}]},
                ),
                ("kv/compaction", {"revision": self.newest_revision(), "physical": True}),
                ("lease/grant", {"ID": lease, "TTL": FOREVER}),
                ("lease/revoke", {"ID": lease}),
                ("auth/role/add", {"name": role}),
                ("auth/role/grant", {"name": role, "perm": {"key": key, "permType": choose(["READ", "WRITE"])}}),
                ("auth/role/revoke", {"role": role, "key": key}),
                ("auth/role/delete", {"role": role}),
            ]
        )
        response = self.connection.post(path, json.dumps(request))
        body = response.read().decode()
        if response.status not in (200, 400, 404, 412):
            raise Unknown(body)
        return f"{path} {json.dumps(request)}: {response.status}"

    # The dump and the actions.

    def dump(self):
        """The state of this member, once it has caught up."""
        response = self.ask("kv/range", key=encode("\0"), range_end=encode("\0"))
        state = {decode(pair.pop("key")): pair for pair in pairs(response)}
        state["the revision"] = revision(response)
        state["the leases"] = sorted(lease["ID"] for lease in self.ask("lease/leases").get("leases", []))
        for role in self.ask("auth/role/list").get("roles", []):
            state[f"the role {role}"] = self.ask("auth/role/get", role=role).get("perm")
        return state

    def newest_revision(self):
        return revision(self.ask("kv/range", key=encode("k"), serializable=True))

    def compact(self):
        self.ask("kv/compaction", revision=max(1, self.newest_revision() - self.random.choice([0, 0, 1, 5])))

    def defragment(self):
        self.ask("maintenance/defragment")

    def move_leader(self):
        members = self.ask("cluster/member/list")["members"]
        self.ask("maintenance/transfer-leadership", targetID=self.random.choice(members)["ID"])

    def begin_replacement(self):
        """Succeeds at most once in a run, and only if the other members can go on without the replaced one."""
        if len(self.ask("cluster/member/list")["members"]) < 3:
            raise Fail("the cluster is too small")
        is_first = {"key": encode("replaced"), "target": "VERSION", "version": 0}
        if not self.ask("kv/txn", compare=[is_first], success=[put("replaced", "yes")]).get("succeeded"):
            raise Fail("the member has been replaced already")

    def replaced_member(self):
        # A member answers the list from its own state, so a read first brings it up to date.
        self.ask("kv/range", key=encode("replaced"))
        members = self.ask("cluster/member/list")["members"]
        return next((member for member in members if member["peerURLs"] == [REPLACED]), None)

    def remove_member(self):
        if member := self.replaced_member():
            self.ask("cluster/member/remove", ID=member["ID"])

    def add_member(self):
        if not self.replaced_member():
            self.ask("cluster/member/add", peerURLs=[REPLACED], isLearner=self.random.random() < 0.5)

    def promote_member(self):
        member = self.replaced_member()
        if member.get("isLearner"):
            self.ask("cluster/member/promote", ID=member["ID"])


seedbed.serve(Etcd)
