"""A client of etcd's JSON gateway, for the promises of https://etcd.io/docs/v3.5/learning/api_guarantees/.

Seedbed checks the operations of the model. The `Guarantee` objects of the other modules are the further promises, which
this client checks.

Seedbed calls the method that is named like each operation or action, on one instance for each concurrent session. A
method raises `Fail` if it has certainly had no effect, and `Unknown` if it may have had one. `is_final` is true after
the *heal*, which ends all faults. A *pair* is etcd's record of a key, with its value and its revisions.
"""

import os
import time

import etcd_dump
import etcd_leases
import etcd_queries
import seedbed
from etcd_gateway import USER, Refused, brief, pairs, put, revision, span
from etcd_grammar import Grammar
from etcd_operator import Operator
from etcd_watches import acknowledged, new_value, subscribe
from seedbed import Fail, Reply, Unknown

# Whether a stream may have several watches, a progress request or a slow reader.
VARIED_WATCHES = os.environ.get("VARIED_WATCHES") != "false"

# The keys of the model are `k000`, `k001` and so on. The operation `command` has keys of its own.
MODEL_KEYS = span(b"k")
COMMAND_PREFIX = b"c"


def reply_for_event(event):
    pair = event["kv"]
    value = new_value(event)
    text = None if value is None else value.decode()
    return Reply(text, key=pair["key"].decode(), version=pair["mod_revision"], revision=pair["mod_revision"])


class Etcd(Operator):
    """The operations of a session. The base class has the connection and the actions."""

    #: The revision of the last response to any session.
    last_revision = 1
    #: Whether Seedbed has compared the members' dumps after the heal. It does so before the final workload reads, so
    #: the first such read sets this flag. From then on, `dump` omits the metadata.
    has_compared_members = False

    def ask(self, path, **request):
        response = super().ask(path, **request)
        Etcd.last_revision = response.get("header", {}).get("revision", Etcd.last_revision)
        return response

    def grammar(self, prefix):
        """A grammar for the keys with a prefix, which reads at recent revisions."""
        revisions = [max(1, Etcd.last_revision - age) for age in (0, 0, 1, 2, 10)]
        return Grammar(self.random, prefix, revisions)

    # The model `register`.

    def read(self, key):
        """Reads a key alone, in a transaction, or as the beginning of a range."""
        if self.is_final:
            Etcd.has_compared_members = True

        match self.random.choice(["transaction", "range", "alone", "alone"]):
            case "transaction":
                response = self.ask("kv/txn", success=[{"request_range": {"key": key.encode()}}])
                found = pairs(response, 0)
            case "range":
                response = self.ask("kv/range", key=key.encode(), range_end=MODEL_KEYS["range_end"], limit=2)
                found = pairs(response)
            case "alone":
                response = self.ask("kv/range", key=key.encode())
                found = pairs(response)

        # If the key is missing, a range begins with a later one.
        if not found or found[0]["key"].decode() != key:
            return Reply(revision=revision(response))
        return Reply(found[0]["value"].decode(), version=found[0]["mod_revision"], revision=revision(response))

    def write(self, key, value):
        response = self.ask("kv/put", key=key.encode(), value=value.encode())
        return self.record_change(response, key, value)

    def delete(self, key):
        response = self.ask("kv/deleterange", key=key.encode())
        return self.record_change(response, key, None) if "deleted" in response else None

    def cas(self, key, old, value):
        compare = {"key": key.encode(), "target": "VALUE", "value": old.encode()}
        response = self.ask("kv/txn", compare=[compare], success=[put(key.encode(), value.encode())])
        return self.record_change(response, key, value) if response.get("succeeded") else False

    def record_change(self, response, key, value):
        """Records an acknowledged change for the checks of the watches, and returns the reply for Seedbed."""
        acknowledged[revision(response)] = {key.encode(): None if value is None else value.encode()}
        return Reply(version=revision(response), revision=revision(response))

    def watch(self, key, start=None):
        """Yields the changes of one key, or of all keys of the model, from the revision `start` on."""
        grammar = self.grammar(etcd_queries.PREFIX)
        covers_all = self.random.random() < 0.8
        keys = MODEL_KEYS if covers_all else {"key": key.encode()}
        options = grammar.some(0.4, prev_kv=True, progress_notify=True)
        # Seedbed gets the events of this first watch. For etcd, the start revision 0 means the present.
        requests = [{**keys, "start_revision": start or 0, **options}]

        # Some streams have further watches or a progress request, and some are not read for a while.
        is_varied = VARIED_WATCHES and not self.is_final and self.random.random() < 0.5
        is_slow = is_varied and self.random.random() < 0.12
        if is_slow:
            requests += [grammar.watch() for _ in range(grammar.pick(1, 2, 12))]
            self.gateway.shrink_buffer()
        elif is_varied:
            requests.append(grammar.watch())
        asks_for_progress = is_varied and self.random.random() < 0.5

        for response in subscribe(self.gateway, requests, asks_for_progress):
            if response.get("canceled"):
                raise Fail(response)
            if response.get("created"):
                # The first reply confirms the watch, and names its key if it has only one.
                yield Reply() if covers_all else Reply(key=key)
                if is_slow:
                    time.sleep(self.random.uniform(0.1, 2))
            for event in response.get("events", []):
                yield reply_for_event(event)

    # The model `list-append`.

    def txn(self, steps):
        """Reads all keys, and then writes if none of them has changed, as etcd's software transactional memory does."""
        if self.is_final:
            Etcd.has_compared_members = True
        distinct_keys = list(dict.fromkeys(key for _, key, _ in steps))
        found = self.read_pairs(distinct_keys)

        # Perform the steps on local copies. A list is stored as words that are separated by spaces.
        lists = {key: pair.get("value", b"").decode().split() for key, pair in found.items()}
        writes = {}
        results = []
        for function, key, value in steps:
            if function == "append":
                lists[key].append(value)
                writes[key] = put(key.encode(), " ".join(lists[key]).encode())
                results.append([function, key, value])
            else:
                results.append([function, key, lists[key].copy()])
        if not writes:
            return results

        unchanged = [
            {"key": key.encode(), "target": "MOD", "mod_revision": pair.get("mod_revision", 0)}
            for key, pair in found.items()
        ]
        response = self.ask("kv/txn", compare=unchanged, success=list(writes.values()))
        return results if response.get("succeeded") else False

    def read_pairs(self, keys):
        """Reads keys atomically. Returns the pair of each key, which is empty if the key is missing."""
        try:
            response = self.ask("kv/txn", success=[{"request_range": {"key": key.encode()}} for key in keys])
        except (Unknown, OSError) as error:
            # The transaction has not written anything yet.
            raise Fail(error) from error

        found = {}
        for index, key in enumerate(keys):
            matches = pairs(response, index)
            found[key] = matches[0] if matches else {}
        return found

    # The custom operations, for which a refusal is an acceptable reply.

    def query(self):
        return etcd_queries.query(self.gateway, self.random)

    def lease(self):
        if self.is_final:
            return etcd_leases.examine_all(self.gateway)
        return etcd_leases.use_any(self.gateway, self.random)

    def command(self):
        """Sends a random request. It needs no model, since the dumps show its effect."""
        path, request = self.grammar(COMMAND_PREFIX).command()
        try:
            self.ask(path, **request)
        except Refused as refusal:
            return f"{path} ({refusal}) {brief(request)}"
        return f"{path} {brief(request)}"

    def dump(self):
        """Returns the state of this member.

        The metadata takes many requests, so it is not read again after each write of the final workload.
        """
        state = etcd_dump.data(self.gateway)
        if Etcd.has_compared_members:
            return state
        if USER:
            self.check_login()
        return state | etcd_dump.metadata(self.gateway)


seedbed.serve(Etcd)
