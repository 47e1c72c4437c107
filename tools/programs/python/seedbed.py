"""Client programs for Seedbed. "Client programs" in the Seedbed book describes the protocol that this module speaks.

A client is a subclass of `Client` with a method for each operation, action and step:

    import seedbed

    redis = seedbed.driver("redis", debian="python3-redis", pypi="redis")

    class Store(seedbed.Client):
        errors = (redis.RedisError,)

        def connect(self):
            never = redis.retry.Retry(redis.backoff.NoBackoff(), 0)  # A retry could apply a write twice.
            self.server = redis.Redis(self.host, decode_responses=True, retry=never)

        def close(self):
            self.server.connection_pool.disconnect()

        def read(self, key):
            return self.server.get(key)

        def write(self, key, value):
            self.server.set(key, value)

    seedbed.serve(Store)

Each session has a thread and an instance of its own. Seedbed ends a session that does not answer in time, so a client
needs no timeouts. The variables that the scenario draws `per_run` appear in `os.environ` only after the setup, so read
them where they are used.
"""

import contextlib
import importlib
import json
import os
import queue
import random
import sys
import threading
import types

# The fields of a request that become the arguments of its method, in this order.
_ARGUMENTS = ("key", "old", "value", "from")

# The requests that change nothing, so that an error in them counts as `Fail`.
_READS = ("read", "get")

# For the name of each request, the guarantees that list it in `needs`.
_GUARANTEES = {}


class Fail(Exception):
    """Says that an operation has certainly had no effect."""


class Unknown(Exception):
    """Says that an operation may have had its effect, or may still have it."""


class Reply:
    """A result with further fields, such as `Reply(value, version=3, revision=18)`, or a change of a `watch`."""

    def __init__(self, value=None, **fields):
        self.fields = {"value": value, **fields}


class Client:
    """One connection of a session.

    The methods are named like the requests, with `_` for `-`. They are called as `read(key)`, `write(key, value)`,
    `cas(key, old, value)`, `txn(steps)` and so on, or without arguments for a custom operation or a step. Each returns
    a value that JSON can express, or a `Reply`. `watch(key, start=None)` is a generator, which yields a `Reply` when
    the server has confirmed the subscription, and then one with a `key` for each change.
    """

    #: The exceptions that faults may cause, besides `OSError`. They count as `Fail` in `connect` and in a read, and
    #: otherwise as `Unknown`. Any other exception is reported as unexpected.
    errors = ()

    def __init__(self, host):
        #: The name of the server to ask.
        self.host = host
        #: The source of the choices of the current request.
        self.random = random.Random(0)
        #: Whether the faults have been healed.
        self.is_final = False

    def connect(self):
        """Connects to `host`. It is called again on a new instance when the host changes, and after an exception."""

    def close(self):
        """Closes the connection. If the session ends during a request, another thread calls this to interrupt it."""


class Guarantee:
    """A promise of the server that the client checks itself, such as `Guarantee("an index agrees with its table")`.

    Create it at the top of the program, and call `check` wherever the promise can be tested. It is reported as an
    assertion in the format of the Antithesis SDK.

    A sweep also notices a guarantee that is never checked: it names it, and is inconclusive once 20 runs were expected
    to check it. By default, every run is. With `needs=["audit"]`, a run is expected to check it only if it makes the
    request `audit`, or calls `expect`.
    """

    def __init__(self, text, needs=None):
        self.text = text
        self._has_held = False
        self._is_expected = needs is None
        for request in needs or []:
            _GUARANTEES.setdefault(request, []).append(self)
        self._report(hit=False, condition=False, details={}, conditional=not self._is_expected)

    def expect(self):
        """Declares that this run has what the guarantee needs, and so should check it."""
        if not self._is_expected:
            self._is_expected = True
            self._report(hit=False, condition=False, details={})

    def check(self, condition, **details):
        """Fails the run with the signature `always:TEXT` unless `condition` is true. The report shows the details."""
        if not condition:
            # Every violation is reported, since the details of the first one may match a known bug.
            self._report(hit=True, condition=False, details=details)
        elif not self._has_held:
            self._has_held = True
            self._report(hit=True, condition=True, details={})

    def _report(self, **fields):
        """Writes a record of the Antithesis SDK. With `hit=False`, the record only declares the assertion."""
        path = os.environ.get("ANTITHESIS_SDK_LOCAL_OUTPUT")
        if path is None:
            # The program runs outside of a simulation.
            assert fields["condition"] or not fields["hit"], f"{self.text}: {fields['details']}"
            return

        # Skip this method and the public one, to reach the code of the client.
        caller = sys._getframe(2)
        location = {"file": caller.f_code.co_filename, "begin_line": caller.f_lineno}
        assertion = {"assert_type": "always", "message": self.text, "must_hit": True, "location": location, **fields}
        with open(path, "a") as output:
            output.write(json.dumps({"antithesis_assert": assertion}, default=repr) + "\n")


def driver(module, pypi, debian=None):
    """Imports a module and returns it, or exits with a message that says how to install it."""
    try:
        return importlib.import_module(module)
    except ImportError as error:
        ways = [f"`apt install {debian}`"] if debian else []
        ways.append(f"`pip install {pypi}` in a virtual environment")
        sys.exit(f"{sys.executable}: {error}\nrun {' or '.join(ways)}, and put that python3 first in PATH")


class _Session:
    """Performs the requests of one session in order.

    `close` is called on the main thread, and `work` runs on the session's own thread.
    """

    def __init__(self, number, client_class, output):
        self.number = number
        self.client_class = client_class
        self.output = output
        self.client = None
        self.is_busy = False
        self.is_closed = False
        self.requests = queue.SimpleQueue()

    def work(self):
        """The body of the session's thread. `close` ends it by queueing `None`."""
        while (request := self.requests.get()) is not None:
            self.is_busy = True
            self.perform(request)
            self.is_busy = False
        self.disconnect()

    def perform(self, request):
        """Connects if necessary, and answers a request. After an exception, the next request gets a new client."""
        may_have_effect = False
        try:
            if self.client is None or self.client.host != request["host"]:
                self.disconnect()
                self.client = self.client_class(request["host"])
                self.prepare_client(request).connect()
            may_have_effect = request["f"] not in _READS
            # The client is seeded again, so that its choices do not depend on whether it had to connect.
            client = self.prepare_client(request)
            self.call(client, request)
        except Exception as error:
            self.report_error(error, may_have_effect)
            self.disconnect()

    def prepare_client(self, request):
        """Gives the client the seed and the phase of a request, and returns it."""
        self.client.random.seed(request.get("seed"))
        self.client.is_final = request.get("final", False)
        return self.client

    def call(self, client, request):
        """Calls the method that the field `f` of a request names, and answers with its result."""
        if self.is_closed:
            return
        for guarantee in _GUARANTEES.get(request["f"], []):
            guarantee.expect()

        method = getattr(client, request["f"].replace("-", "_"))
        arguments = [request[name] for name in _ARGUMENTS if name in request]
        result = method(*arguments)
        if isinstance(result, types.GeneratorType):
            self.forward_subscription(result)
        else:
            self.answer("ok", result)

    def forward_subscription(self, replies):
        """Answers with the confirmation of a watch, and then with each change, until the session is closed."""
        for index, reply in enumerate(replies):
            if self.is_closed:
                return
            self.answer("ok" if index == 0 else "change", reply)
        raise Unknown("the subscription has ended")

    def report_error(self, error, may_have_effect):
        if isinstance(error, Fail):
            kind = "fail"
        elif isinstance(error, (Unknown, OSError, *self.client_class.errors)):
            kind = "unknown" if may_have_effect else "fail"
        else:
            kind = "error"

        # Closing a session interrupts its request, which may then raise any exception.
        if kind == "error" and not self.is_closed:
            sys.excepthook(type(error), error, error.__traceback__)
        if not self.is_closed:
            self.output.write(self.number, type=kind, error=f"{type(error).__name__}: {error}")

    def answer(self, kind, result):
        reply = result if isinstance(result, Reply) else Reply(result)
        self.output.write(self.number, type=kind, **reply.fields)

    def disconnect(self):
        client = self.client
        self.client = None
        if client is not None:
            # The connection may be broken already, or may not have been opened.
            with contextlib.suppress(Exception):
                client.close()

    def close(self):
        """Ends the session without blocking. A request in progress is interrupted by closing its connection."""
        self.is_closed = True
        self.requests.put(None)
        if self.is_busy:
            threading.Thread(target=self.disconnect, daemon=True).start()


class _Output:
    """The standard output, which only the answers may use."""

    def __init__(self):
        self.file = sys.stdout.buffer
        # Whatever the client prints goes to the standard error.
        sys.stdout = sys.stderr
        self.lock = threading.Lock()

    def write(self, session, **fields):
        line = json.dumps(fields if session is None else {"session": session, **fields}) + "\n"
        with self.lock:
            self.file.write(line.encode())
            self.file.flush()


def serve(client_class):
    """Answers the requests on standard input with instances of a subclass of `Client`, until the input ends."""
    output = _Output()
    sessions = {}
    for request in map(json.loads, sys.stdin.buffer):
        number = request.get("session")
        os.environ.update(request.get("env", {}))
        if request["f"] == "close":
            if number in sessions:
                sessions.pop(number).close()
            output.write(number, type="ok")
            continue
        if number not in sessions:
            sessions[number] = _Session(number, client_class, output)
            threading.Thread(target=sessions[number].work, daemon=True).start()
        sessions[number].requests.put(request)
