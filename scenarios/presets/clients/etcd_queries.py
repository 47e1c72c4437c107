"""The operation `query`, which compares etcd's responses to random requests with those of etcd_reference.py.

A *pair* is etcd's record of a key, with its value and its revisions. The reference also gets the actual response, but
uses it only where etcd may choose the order of the pairs.
"""

from etcd_gateway import Refused, brief, pairs, revision, span
from etcd_grammar import Grammar
from etcd_reference import Transaction, select, without_headers
from etcd_watches import acknowledged
from seedbed import Guarantee

REVISIONS = Guarantee("a revision has the same contents at all times and on all members", needs=["query"])
OPTIONS = Guarantee("the options of a range select from the plain range", needs=["query"])
TRANSACTIONS = Guarantee("a transaction has the responses and the effects of its requests", needs=["query"])

# The keys of this operation sort after all others, so that a range without an end covers no foreign keys.
PREFIX = b"z"

# Reads choose among this many of the revisions that were seen last.
RECENT_REVISIONS = 10

# The pairs with `PREFIX` at each revision that has been seen. All sessions share this.
pairs_by_revision: dict[int, list] = {}


def recent_revisions():
    return list(pairs_by_revision)[-RECENT_REVISIONS:]


def query(gateway, random):
    """Performs a transaction, and reads at its revision or at an earlier one. Returns a note for the history."""
    grammar = Grammar(random, PREFIX, recent_revisions())
    try:
        transact(gateway, grammar.txn())
    except Refused as refusal:
        return f"kv/txn ({refusal})"

    read_revision = random.choice(recent_revisions())
    request = grammar.range() | {"revision": read_revision}
    try:
        found = without_headers(gateway.ask("kv/range", **request))
    except Refused as refusal:
        return f"kv/range ({refusal})"
    expected = select(pairs_by_revision[read_revision], request, found)
    check_equal(OPTIONS, expected, found, request=request)
    return f"read revision {read_revision}"


def transact(gateway, request):
    """Performs a transaction, checks its response, and records the pairs before and after it."""
    # Each branch also reads all pairs first and last, so the check does not depend on what other sessions do.
    read_all = {"request_range": span(PREFIX)}
    for branch in ("success", "failure"):
        request[branch] = [read_all, *request[branch], read_all]
    response = gateway.ask("kv/txn", **request)
    txn_revision = revision(response)

    # `pairs(response, 0)` is the result of the first of these reads, and `pairs(response, -1)` that of the last.
    reference = Transaction(pairs(response, 0), txn_revision, pairs_by_revision)
    found = without_headers(response)
    expected = reference.txn(request, found)
    check_equal(TRANSACTIONS, expected, found, request=request)

    # Only a transaction that changes something creates a revision. The checks of the watches need its changes too.
    if reference.changes:
        acknowledged[txn_revision] = reference.changes
        record_revision(txn_revision - 1, reference.before)
    record_revision(txn_revision, pairs(response, -1))


def record_revision(number, found):
    """Records the pairs of a revision, which must agree with any earlier read of it."""
    if number in pairs_by_revision:
        check_equal(REVISIONS, pairs_by_revision[number], found, revision=number)
    pairs_by_revision[number] = found


def check_equal(guarantee, expected, found, **details):
    """Checks a guarantee, and spends the time to format the details only if it is violated."""
    if found == expected:
        guarantee.check(True)
    else:
        guarantee.check(False, expected=brief(expected), found=brief(found), **brief(details))
