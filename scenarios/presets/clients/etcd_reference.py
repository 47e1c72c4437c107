"""A reference for the key-value store of etcd, which computes the response to a request from the pairs before it.

etcd leaves the order of some results open. The functions therefore also take the server's actual response, `found`, and
use it only to break ties. etcd_gateway.py describes the form of a pair.
"""

import operator

from etcd_gateway import covers
from etcd_grammar import LARGEST_INTEGER, TARGETS

RELATIONS = {"EQUAL": operator.eq, "NOT_EQUAL": operator.ne, "LESS": operator.lt, "GREATER": operator.gt}


def message(**fields):
    """A message as the gateway sends it, which is without the fields that are zero or empty."""
    return {name: value for name, value in fields.items() if value}


def without_headers(response):
    if isinstance(response, list):
        return [without_headers(item) for item in response]
    if isinstance(response, dict):
        return {name: without_headers(value) for name, value in response.items() if name != "header"}
    return response


def field(pair, target):
    """The field of a pair or a request that a target such as `MOD` names, or its default if it was omitted."""
    return pair.get(TARGETS[target], b"" if target == "VALUE" else 0)


def is_within_bounds(request, pair):
    """Whether a pair passes the filters of a range, such as `min_mod_revision`. A bound of zero means none."""
    for name in ("create_revision", "mod_revision"):
        lowest = request.get(f"min_{name}", 0)
        highest = request.get(f"max_{name}") or LARGEST_INTEGER
        if not lowest <= pair[name] <= highest:
            return False
    return True


def select(pairs, request, found):
    """The expected response to a range request over some pairs."""
    covered = [pair for pair in pairs if covers(request, pair["key"])]
    if request.get("count_only"):
        return message(count=len(covered))
    selected = [pair for pair in covered if is_within_bounds(request, pair)]

    # Begin with the server's order. The second sort is stable, and so keeps that order among equal pairs.
    positions = {pair["key"]: index for index, pair in enumerate(found.get("kvs", []))}
    selected.sort(key=lambda pair: positions.get(pair["key"], len(positions)))
    target = request.get("sort_target", "KEY")
    order = request.get("sort_order", "NONE")
    # Without a sort order, keys ascend. For any other target, the server's order is then accepted.
    if order != "NONE" or target == "KEY":
        selected.sort(key=lambda pair: field(pair, target), reverse=order == "DESCEND")

    if request.get("keys_only"):
        selected = [message(**pair | {"value": b""}) for pair in selected]
    limit = request.get("limit") or len(selected)
    return message(kvs=selected[:limit], more=len(selected) > limit, count=len(covered))


class Transaction:
    """Applies the steps of a transaction to a copy of the pairs. Each step returns its expected response."""

    def __init__(self, before, revision, pairs_by_revision):
        #: The list of the pairs before the transaction.
        self.before = before
        #: The revision that the changes receive.
        self.revision = revision
        #: The pairs of earlier revisions, for reads of the past.
        self.pairs_by_revision = pairs_by_revision
        #: The current pair of each key.
        self.pairs = {pair["key"]: pair for pair in before}
        #: The new value of each changed key, or `None` if it was deleted.
        self.changes = {}

    def holds(self, compare):
        """Whether a comparison is true. Even a nested comparison sees the state before the transaction."""
        target = compare["target"]
        covered = [pair for pair in self.before if covers(compare, pair["key"])]
        if not covered:
            # A missing key has no value, and all its other fields count as zero.
            if target == "VALUE":
                return False
            covered = [{}]
        relation = RELATIONS[compare["result"]]
        return all(relation(field(pair, target), field(compare, target)) for pair in covered)

    def txn(self, request, found):
        succeeded = all(map(self.holds, request["compare"]))
        branch = request["success"] if succeeded else request["failure"]

        found_steps = iter(found.get("responses", []))
        responses = []
        for step in branch:
            found_step = next(found_steps, {})
            responses.append(self.step(step, found_step))
        return message(succeeded=succeeded, responses=responses)

    def step(self, step, found):
        match step:
            case {"request_put": request}:
                return {"response_put": self.put(request)}
            case {"request_delete_range": request}:
                return {"response_delete_range": self.delete_range(request)}
            case {"request_range": request}:
                return {"response_range": self.range(request, found.get("response_range", {}))}
            case {"request_txn": request}:
                return {"response_txn": self.txn(request, found.get("response_txn", {}))}

    def range(self, request, found):
        past_revision = request.get("revision")
        pairs = self.pairs_by_revision[past_revision] if past_revision else self.pairs.values()
        return select(pairs, request, found)

    def put(self, request):
        key = request["key"]
        old = self.pairs.get(key, {})
        value = field(old if request.get("ignore_value") else request, "VALUE")
        lease = field(old if request.get("ignore_lease") else request, "LEASE")

        self.changes[key] = value
        self.pairs[key] = message(
            key=key,
            create_revision=old.get("create_revision", self.revision),
            mod_revision=self.revision,
            version=field(old, "VERSION") + 1,
            value=value,
            lease=lease,
        )
        return message(prev_kv=old if request.get("prev_kv") else None)

    def delete_range(self, request):
        deleted = []
        for key in sorted(self.pairs):
            if covers(request, key):
                deleted.append(self.pairs.pop(key))
                self.changes[key] = None
        return message(deleted=len(deleted), prev_kvs=deleted if request.get("prev_kv") else None)
