"""A client of JetStream on nats-py, for the promises of https://docs.nats.io/nats-concepts/jetstream.

Seedbed checks the messages of the stream `log`. The `Guarantee` objects are the further promises, which this client
checks. The arguments are the names of the servers, and the retention policy of the stream `jobs`.
"""

import asyncio
import concurrent.futures
import contextlib
import functools
import json
import os
import sys
import threading
import time
from collections import defaultdict

import seedbed
from seedbed import Fail, Guarantee, Reply

nats = seedbed.driver("nats", pypi="nats-py")
js_errors = nats.js.errors

SERVERS = sys.argv[1].split(",")
RETENTION = sys.argv[2]
LOGIN = {"user": os.environ.get("NATS_USER") or None, "password": os.environ.get("NATS_PASSWORD") or None}

STREAMS = Guarantee("no stream is lost with its messages")
NUMBERED = Guarantee("an acknowledgement has a sequence number", needs=["add"])
SEQUENCES = Guarantee("a message keeps the sequence number of its acknowledgement", needs=["read"])
DEDUPLICATION = Guarantee("a message id is stored once", needs=["read", "duplicate"])
DELIVERIES = Guarantee("a consumer skips no message", needs=["consume"])
ACKS = Guarantee("a message is not delivered after its confirmed acknowledgement", needs=["consume"])
UPDATES = Guarantee("an update of a key succeeds only on its latest revision", needs=["update"])
REMOVALS = Guarantee("deletions and purges remove their messages for good, and no others", needs=["remove"])

REPLICAS = min(3, len(SERVERS))
STREAM_NOT_FOUND = 10059

# A window of deduplication that outlasts each run and each step of a clock, in seconds.
FOREVER = 100_000

# How long a server that recovers may deny that a stream exists, in seconds.
RECOVERY = 5

# All sessions share these. Only the thread of the event loop uses them.
missing_since: dict[str, float] = {}
sequences: dict[str, int] = {}  # The acknowledged messages of `log`, by their ids.
open_jobs: dict[bytes, int] = {}  # The stored jobs that no session has begun to acknowledge.
done_jobs: dict[bytes, float] = {}  # When the acknowledgement of a job was confirmed.
updates: dict[str, list[range]] = defaultdict(list)  # From the expected revision of each update to its own.
notes: dict[str, int] = {}  # The acknowledged messages of `notes`, by their subjects.
may_be_removed: list[range] = []
removed: list[range] = []

loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()


def blocking(method):
    """Lets the thread of a session call a coroutine."""

    @functools.wraps(method)
    def call(self, *arguments):
        self.request = asyncio.run_coroutine_threadsafe(method(self, *arguments), loop)
        return self.request.result()

    return call


async def ignore(error):
    """The driver would log each failed attempt to connect."""


class JetStream(seedbed.Client):
    errors = (nats.errors.Error, concurrent.futures.CancelledError)

    @blocking
    async def connect(self):
        self.connection = nats.NATS()
        options = {"error_cb": ignore, "max_reconnect_attempts": 1, "reconnect_time_wait": 0.1}
        await self.connection.connect(self.host, **LOGIN, **options)
        self.js = self.connection.jetstream()

    def close(self):
        self.request.cancel()
        asyncio.run_coroutine_threadsafe(self.connection.close(), loop)

    def token(self):
        return f"{self.random.getrandbits(48):x}"

    async def api(self, subject, **request):
        """Sends a request for which the driver has no method."""
        reply = json.loads((await self.connection.request(f"$JS.API.{subject}", json.dumps(request).encode(), 5)).data)
        if "error" in reply:
            raise js_errors.APIError.from_error(reply["error"])
        return reply

    async def info(self, stream, **options):
        try:
            info = await self.js.stream_info(stream, **options)
        except js_errors.NotFoundError as error:
            if self.is_final and error.err_code == STREAM_NOT_FOUND:
                since = missing_since.setdefault(stream, time.monotonic())
                STREAMS.check(time.monotonic() < since + RECOVERY, stream=stream)
            raise
        missing_since.pop(stream, None)
        STREAMS.check(True)
        return info

    @blocking
    async def create(self):
        for name, options in {"log": {"duplicate_window": FOREVER}, "jobs": {"retention": RETENTION}}.items():
            await self.js.add_stream(name=name, subjects=[f"{name}.>"], num_replicas=REPLICAS, **options)
        await self.js.add_stream(name="notes", subjects=["notes.>"], num_replicas=REPLICAS)
        await self.js.add_consumer("jobs", durable_name="workers", ack_policy="explicit", ack_wait=1)
        await self.js.create_key_value(bucket="store", replicas=REPLICAS, history=2)

    # The model `set`.

    @blocking
    async def add(self, key, value):
        """Repeats a message until it is acknowledged, which its id makes safe."""
        while True:
            with contextlib.suppress(TimeoutError, js_errors.NoStreamResponseError):
                ack = await self.js.publish(f"log.{key}", value.encode(), 0.7, headers={"Nats-Msg-Id": value[:8]})
                NUMBERED.check(ack.seq, is_duplicate=ack.duplicate)
                if ack.seq:
                    sequences[value[:8]] = ack.seq
                    return Reply(revision=ack.seq)
            await asyncio.sleep(0.2)

    @blocking
    async def read(self, key):
        """A consumer may live on a replica that lags. So this asks the leader for the last message, and awaits that."""
        subject = f"log.{key}"
        if not (await self.info("log", subjects_filter=subject)).state.subjects:
            return []
        last = (await self.js.get_msg("log", subject=subject)).seq
        inbox = await self.connection.subscribe(self.connection.new_inbox())
        options = {"ack_policy": "none", "mem_storage": True, "num_replicas": 1}
        await self.js.add_consumer("log", deliver_subject=inbox.subject, filter_subject=subject, **options)
        values, sequence = [], 0
        while sequence < last:
            message = await inbox.next_msg(None)
            if not message.reply or message.metadata.sequence.consumer != len(values) + 1:
                raise Fail("the delivery was interrupted")
            value, sequence = message.data.decode(), message.metadata.sequence.stream
            expected = sequences.get(value[:8], sequence)
            DEDUPLICATION.check(value not in values, id=value[:8], again_at=sequence)
            SEQUENCES.check(sequence == expected, id=value[:8], expected=expected, found=sequence)
            values.append(value)
        await inbox.unsubscribe()
        return values

    # The custom operations.

    @blocking
    async def duplicate(self):
        """Publishes a message with an id that has been acknowledged before."""
        if sequences:
            name, sequence = self.random.choice(list(sequences.items()))
            ack = await self.js.publish("log.again", headers={"Nats-Msg-Id": name})
            NUMBERED.check(ack.seq, is_duplicate=ack.duplicate)
            if ack.seq:
                DEDUPLICATION.check(ack.duplicate and ack.seq == sequence, id=name, first=sequence, second=ack)
            return name

    @blocking
    async def consume(self):
        """Publishes a job, and fetches some. After the heal, it succeeds once all jobs have been delivered."""
        job = self.token().encode()
        # Another session may receive the job before this one learns its number.
        open_jobs[job] = 0
        sequence = (await self.js.publish(f"jobs.{self.random.randrange(3)}", job)).seq
        if job in open_jobs:
            open_jobs[job] = sequence

        # A new inbox receives only what the server sends from now on.
        began, subscription = time.monotonic(), await self.js.pull_subscribe_bind("workers", "jobs")
        messages = []
        with contextlib.suppress(TimeoutError):
            messages = await subscription.fetch(1000 if self.is_final else self.random.randint(1, 3), 0.5)
        await subscription.unsubscribe()
        await asyncio.gather(*(self.work(message, began) for message in messages))

        floor = (await self.js.consumer_info("jobs", "workers")).ack_floor.stream_seq
        waiting = [sequence for sequence in list(open_jobs.values()) if sequence]
        DELIVERIES.check(all(sequence > floor for sequence in waiting), ack_floor=floor, unacknowledged=waiting)
        if self.is_final and waiting:
            raise Fail(f"the jobs {waiting} have not been delivered")
        return f"published {sequence}, received {[message.metadata.sequence.stream for message in messages]}"

    async def work(self, message, fetched):
        ACKS.check(done_jobs.get(message.data, fetched) >= fetched, message=message.metadata)
        if self.is_final or self.random.random() < 0.8:
            open_jobs.pop(message.data, None)
            await message.ack_sync()
            done_jobs.setdefault(message.data, time.monotonic())
        elif self.random.random() < 0.5:
            await message.nak()

    @blocking
    async def update(self):
        """Reads a key of the key-value store, which may be stale, and writes it if it still has that revision."""
        store, key = await self.js.key_value("store"), self.random.choice("ab")
        try:
            old = (await store.get(key)).revision
        except js_errors.KeyNotFoundError:
            old = 0
        earlier = updates[key].copy()
        try:
            new = await store.update(key, self.token().encode(), last=old)
        except js_errors.KeyWrongLastSequenceError:
            return f"{key} is no longer at {old}"
        rivals = [other for other in updates[key] if other.start < new and old < other.stop]
        are_concurrent = bool(rivals) and not any(rival in earlier for rival in rivals)
        details = {"key": key, "expected": old, "revision": new, "rivals": rivals, "are_concurrent": are_concurrent}
        UPDATES.check(old < new and not rivals, **details)
        updates[key].append(range(old, new))
        return f"{key} from {old} to {new}"

    @blocking
    async def remove(self):
        """Publishes a note, and may remove earlier ones. A deposed leader has stale notes, so the check comes last."""
        if self.is_final:
            known = notes.copy()
            found = (await self.info("notes", subjects_filter=">")).state.subjects or {}
            for subject, sequence in known.items():
                against = removed if subject in found else may_be_removed
                is_covered = any(sequence in span for span in against)
                REMOVALS.check(is_covered != (subject in found), sequence=sequence, is_present=subject in found)
        subject = f"notes.{self.token()}"
        notes[subject] = (await self.js.publish(subject, bytes(self.random.choice([1, 100, 10_000])))).seq

        subject, sequence = self.random.choice(list(notes.items())[-8:])
        # The last way is rare, since it removes the evidence about all earlier notes.
        [way] = self.random.choices(["keep", "delete", "purge", "purge up to"], [20, 10, 10, 1])
        if way == "keep" or self.is_final or any(sequence in span for span in may_be_removed):
            return "kept all"
        span = range(1 if way == "purge up to" else sequence, sequence + 1)
        may_be_removed.append(span)
        if way == "delete":
            await self.js.delete_msg("notes", sequence)
        else:
            await self.js.purge_stream("notes", **({"subject": subject} if way == "purge" else {"seq": span.stop}))
        removed.append(span)
        return f"{way} {sequence}"

    @blocking
    async def command(self):
        """Sends any request that changes the state. It needs no model, and an error is an acceptable reply."""
        choose, js = self.random.choice, self.js
        stream, consumer, number = "scratch", choose(["c", "d"]), self.random.randint(1, 12)
        subject, data = f"{stream}.{choose('abc')}", bytes(choose([0, 10, 1000]))
        config = {"name": stream, "subjects": [f"{stream}.*"], "num_replicas": REPLICAS, "allow_rollup_hdrs": True}
        limit = choose([{}, {"max_msgs": number}, {"max_msgs_per_subject": 2}, {"max_bytes": 3000}])
        headers = choose([{"Nats-Rollup": "sub"}, {"Nats-Msg-Id": str(number)}, {"Nats-Expected-Last-Sequence": "3"}])
        method, arguments, options = choose(
            [
                *[(js.publish, [subject, data], {})] * 6,
                *[(js.publish, [subject, data], {"headers": headers})] * 2,
                *[(js.add_stream, [], config | limit)] * 2,
                (js.update_stream, [], config | limit),
                (js.purge_stream, [stream], choose([{}, {"subject": subject}, {"keep": 2}, {"seq": number}])),
                (js.delete_msg, [stream, number], {}),
                (js.add_consumer, [stream], {"durable_name": consumer, "filter_subject": subject}),
                (js.delete_consumer, [stream, consumer], {}),
            ]
        )
        try:
            reply = await method(*arguments, **options)
        except (js_errors.APIError, js_errors.NoStreamResponseError) as error:
            reply = error
        return f"{method.__name__} {stream} {subject} {number} {options}: {type(reply).__name__}"

    # The dump and the actions.

    @blocking
    async def dump(self):
        """This server's own state of each stream, or the leader's if it has no replica of the stream."""
        state, reports = {}, {}
        for name in sorted({"log", "jobs", "notes", "KV_store", *((await self.api("STREAM.NAMES"))["streams"] or [])}):
            cluster = (await self.info(name)).cluster
            is_replica = REPLICAS == 1 or any(peer.name == self.host for peer in cluster.replicas or [])
            host = self.host if is_replica else cluster.leader
            if host and host not in reports:
                reports[host] = await self.report(host)
            if not (stream := reports.get(host, {}).get(name)):
                raise Fail(f"{host} does not have the stream {name}")
            # Releases differ in the first number of an empty stream.
            fields = ["messages", "bytes", "last_seq"] + ["first_seq"] * bool(stream["state"]["messages"])
            state[name] = {field: stream["state"][field] for field in fields}
            for consumer in stream.get("consumer_detail", []):
                if "durable_name" in consumer["config"]:
                    state[f"{name}, consumer {consumer['name']}"] = consumer["config"].get("filter_subject")
        return state

    async def report(self, host):
        """The streams of a server by their names, from its monitoring port."""
        reader, writer = await asyncio.open_connection(host, 8222)
        with contextlib.closing(writer):
            writer.write(b"GET /jsz?accounts=true&consumers=true&config=true HTTP/1.0\r\n\r\n")
            try:
                report = json.loads((await reader.read()).partition(b"\r\n\r\n")[2])
            except ValueError as error:
                raise Fail("the report is incomplete") from error
        accounts = report.get("account_details", [])
        return {stream["name"]: stream for account in accounts for stream in account.get("stream_detail", [])}

    def any_stream(self):
        return self.random.choice(["log", "log", "jobs", "notes", "KV_store"])

    @blocking
    async def step_down(self):
        stream = f"STREAM.LEADER.STEPDOWN.{self.any_stream()}"
        await self.api(self.random.choice([stream, stream, "CONSUMER.LEADER.STEPDOWN.jobs.workers"]))

    @blocking
    async def resize(self):
        """Updates a stream. If there are spare servers, they join it or leave it."""
        config = (await self.info(self.any_stream())).config
        replicas = self.random.choice([REPLICAS, len(SERVERS)])
        await self.js.update_stream(config, num_replicas=replicas, description=self.token())


seedbed.serve(JetStream)
