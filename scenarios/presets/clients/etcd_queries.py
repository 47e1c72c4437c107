"""Sends drawn transactions and ranges to etcd, and compares their responses with those of the reference."""

from etcd_gateway import Refused, brief, pairs, revision, span
from etcd_grammar import Grammar
from etcd_reference import Transaction, select, without_headers
from etcd_watches import acknowledged
from seedbed import Guarantee

SNAPSHOTS = Guarantee("a revision has the same contents at all times and on all members", needs=["query"])
OPTIONS = Guarantee("the options of a range select from the plain range", needs=["query"])
TRANSACTIONS = Guarantee("a transaction has the responses and the effects of its requests", needs=["query"])

# These keys are the last ones, so a range without an end has no others.
PREFIX = b"z"

# Their pairs, by revision. All sessions share this.
snapshots: dict[int, list] = {}


def query(gateway, random):
    """Performs a transaction, and reads at its revision or at an earlier one."""
    grammar = Grammar(random, PREFIX, list(snapshots)[-10:])
    try:
        transact(gateway, grammar.txn())
    except Refused as refusal:
        return f"kv/txn ({refusal})"
    at = random.choice(list(snapshots)[-10:])
    request = grammar.range() | {"revision": at}
    try:
        found = without_headers(gateway.ask("kv/range", **request))
    except Refused as refusal:
        return f"kv/range ({refusal})"
    check(OPTIONS, select(snapshots[at], request, found), found, request=request)
    return f"read revision {at}"


def transact(gateway, request):
    """Each branch also reads all pairs at its beginning and at its end, so other sessions do not matter."""
    whole = {"request_range": span(PREFIX)}
    for branch in ("success", "failure"):
        request[branch] = [whole, *request[branch], whole]
    response = gateway.ask("kv/txn", **request)
    at = revision(response)

    reference = Transaction(pairs(response, 0), at, snapshots)
    found = without_headers(response)
    check(TRANSACTIONS, reference.txn(request, found), found, request=request)
    if reference.changes:
        acknowledged[at] = reference.changes
        record_snapshot(at - 1, reference.before)
    record_snapshot(at, pairs(response, -1))


def record_snapshot(at, found):
    if at in snapshots:
        check(SNAPSHOTS, snapshots[at], found, revision=at)
    snapshots[at] = found


def check(guarantee, expected, found, **details):
    if found == expected:
        guarantee.check(True)
    else:
        guarantee.check(False, expected=brief(expected), found=brief(found), **brief(details))
