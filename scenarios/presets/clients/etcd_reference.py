"""A reference for the key-value store of etcd, which computes the response to a request from the pairs before it."""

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
    return pair.get(TARGETS[target], b"" if target == "VALUE" else 0)


def is_within_bounds(request, pair):
    return all(
        request.get(f"min_{name}", 0) <= pair[name] <= (request.get(f"max_{name}") or LARGEST_INTEGER)
        for name in ("create_revision", "mod_revision")
    )


def select(pairs, request, found):
    """The response to a range. Where the order is not defined, it is that of the response `found`."""
    covered = [pair for pair in pairs if covers(request, pair["key"])]
    if request.get("count_only"):
        return message(count=len(covered))
    selected = [pair for pair in covered if is_within_bounds(request, pair)]

    positions = {pair["key"]: index for index, pair in enumerate(found.get("kvs", []))}
    selected.sort(key=lambda pair: positions.get(pair["key"], len(positions)))
    target = request.get("sort_target", "KEY")
    order = request.get("sort_order", "NONE")
    if order != "NONE" or target == "KEY":
        selected.sort(key=lambda pair: field(pair, target), reverse=order == "DESCEND")

    if request.get("keys_only"):
        selected = [message(**pair | {"value": b""}) for pair in selected]
    limit = request.get("limit") or len(selected)
    return message(kvs=selected[:limit], more=len(selected) > limit, count=len(covered))


class Transaction:
    """Applies requests to the pairs `before`, as the given revision. `snapshots` has the pairs of earlier ones."""

    def __init__(self, before, revision, snapshots):
        self.before = before
        self.revision = revision
        self.snapshots = snapshots
        self.pairs = {pair["key"]: pair for pair in before}
        #: The new value of each changed key, or `None` if it was deleted.
        self.changes = {}

    def holds(self, compare):
        """All comparisons, also the nested ones, see the state before the transaction."""
        target = compare["target"]
        covered = [pair for pair in self.before if covers(compare, pair["key"])]
        if not covered and target == "VALUE":
            return False
        relation = RELATIONS[compare["result"]]
        return all(relation(field(pair, target), field(compare, target)) for pair in covered or [{}])

    def txn(self, request, found):
        succeeded = all(map(self.holds, request["compare"]))
        found_steps = iter(found.get("responses", []))
        responses = [self.step(step, next(found_steps, {})) for step in request["success" if succeeded else "failure"]]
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
        at = request.get("revision")
        return select(self.snapshots[at] if at else self.pairs.values(), request, found)

    def put(self, request):
        key = request["key"]
        old = self.pairs.get(key, {})
        self.changes[key] = field(old if request.get("ignore_value") else request, "VALUE")
        self.pairs[key] = message(
            key=key,
            create_revision=old.get("create_revision", self.revision),
            mod_revision=self.revision,
            version=field(old, "VERSION") + 1,
            value=self.changes[key],
            lease=field(old if request.get("ignore_lease") else request, "LEASE"),
        )
        return message(prev_kv=request.get("prev_kv") and old)

    def delete_range(self, request):
        keys = sorted(key for key in self.pairs if covers(request, key))
        deleted = [self.pairs.pop(key) for key in keys]
        self.changes |= dict.fromkeys(keys)
        return message(deleted=len(deleted), prev_kvs=request.get("prev_kv") and deleted)
