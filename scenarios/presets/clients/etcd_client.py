"""A client of etcd's JSON gateway, for the promises of https://etcd.io/docs/v3.5/learning/api_guarantees/.

Seedbed checks the operations of the model. The `Guarantee` objects of the other modules are the further promises, which
this client checks.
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

VARIED_WATCHES = os.environ.get("VARIED_WATCHES") != "false"


class Etcd(Operator):
    #: The revision of the last response to any session.
    last_revision = 1
    #: Whether the final workload has begun its reads. They follow the dumps that show what the faults have left.
    has_compared_members = False

    def ask(self, path, **request):
        response = super().ask(path, **request)
        Etcd.last_revision = response.get("header", {}).get("revision", Etcd.last_revision)
        return response

    def grammar(self, prefix):
        revisions = [max(1, Etcd.last_revision - age) for age in (0, 0, 1, 2, 10)]
        return Grammar(self.random, prefix, revisions)

    # The model `register`.

    def read(self, key):
        """Reads a key alone, in a transaction, or as the beginning of a range."""
        Etcd.has_compared_members |= self.is_final
        way = self.random.randrange(4)
        alone = {"key": key.encode()}
        if way == 0:
            response = self.ask("kv/txn", success=[{"request_range": alone}])
            found = pairs(response, 0)
        else:
            response = self.ask("kv/range", **alone, **({"range_end": b"l", "limit": 2} if way == 1 else {}))
            found = pairs(response)
        if not found or found[0]["key"].decode() != key:
            return Reply(revision=revision(response))
        return Reply(found[0]["value"].decode(), version=found[0]["mod_revision"], revision=revision(response))

    def write(self, key, value):
        return self.change(self.ask("kv/put", key=key.encode(), value=value.encode()), key, value)

    def delete(self, key):
        response = self.ask("kv/deleterange", key=key.encode())
        return self.change(response, key, None) if "deleted" in response else None

    def cas(self, key, old, value):
        compare = {"key": key.encode(), "target": "VALUE", "value": old.encode()}
        response = self.ask("kv/txn", compare=[compare], success=[put(key.encode(), value.encode())])
        return self.change(response, key, value) if response.get("succeeded") else False

    def change(self, response, key, value):
        acknowledged[revision(response)] = {key.encode(): value and value.encode()}
        return Reply(version=revision(response), revision=revision(response))

    def watch(self, key, start=None):
        """Some streams have further watches or a progress request, and some are not read for a while."""
        grammar = self.grammar(etcd_queries.PREFIX)
        covers_all = self.random.random() < 0.8
        request = span(b"k") if covers_all else {"key": key.encode()}
        request |= {"start_revision": start or 0, **grammar.some(0.4, prev_kv=True, progress_notify=True)}

        is_varied = VARIED_WATCHES and not self.is_final and self.random.random() < 0.5
        is_slow = is_varied and self.random.random() < 0.12
        further = grammar.pick(1, 2, 12) if is_slow else int(is_varied)
        requests = [request, *(grammar.watch() for _ in range(further))]
        if is_slow:
            self.gateway.shrink_buffer()

        for response in subscribe(self.gateway, requests, asks_for_progress=is_varied and self.random.random() < 0.5):
            if response.get("canceled"):
                raise Fail(response)
            if response.get("created"):
                yield Reply() if covers_all else Reply(key=key)
                if is_slow:
                    time.sleep(self.random.uniform(0.1, 2))
            for event in response.get("events", []):
                value = new_value(event)
                at = event["kv"]["mod_revision"]
                yield Reply(value and value.decode(), key=event["kv"]["key"].decode(), version=at, revision=at)

    # The model `list-append`.

    def txn(self, steps):
        """Reads all keys, and then writes if none of them has changed, as etcd's software transactional memory does."""
        Etcd.has_compared_members |= self.is_final
        keys = list(dict.fromkeys(key for _, key, _ in steps))
        try:
            response = self.ask("kv/txn", success=[{"request_range": {"key": key.encode()}} for key in keys])
        except (Unknown, OSError) as error:
            raise Fail(error) from error
        found = {key: (pairs(response, index) or [{}])[0] for index, key in enumerate(keys)}
        lists = {key: pair.get("value", b"").decode().split() for key, pair in found.items()}
        results = []
        for function, key, value in steps:
            if function == "append":
                lists[key].append(value)
            results.append([function, key, value or list(lists[key])])

        written = dict.fromkeys(key for function, key, _ in steps if function == "append")
        compare = [
            {"key": key.encode(), "target": "MOD", "mod_revision": pair.get("mod_revision", 0)}
            for key, pair in found.items()
        ]
        writes = [put(key.encode(), " ".join(lists[key]).encode()) for key in written]
        return results if not writes or self.ask("kv/txn", compare=compare, success=writes).get("succeeded") else False

    # The custom operations, for which a refusal is an acceptable reply.

    def query(self):
        return etcd_queries.query(self.gateway, self.random)

    def lease(self):
        if self.is_final:
            return etcd_leases.examine_all(self.gateway)
        return etcd_leases.use_any(self.gateway, self.random)

    def command(self):
        """Sends any request. It needs no model, since the dumps show its effect."""
        path, request = self.grammar(b"c").command()
        try:
            self.ask(path, **request)
        except Refused as refusal:
            return f"{path} ({refusal}) {brief(request)}"
        return f"{path} {brief(request)}"

    def dump(self):
        """The metadata takes many requests, so it is not read again after each write of the final workload."""
        state = etcd_dump.data(self.gateway)
        if Etcd.has_compared_members:
            return state
        if USER:
            self.check_login()
        return state | etcd_dump.metadata(self.gateway)


seedbed.serve(Etcd)
