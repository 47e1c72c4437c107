"""A pytest plugin that tells Seedbed where each test, and each in-process request, begins and ends.

Seedbed sees the requests that cross the simulated network. But the test client of a web framework calls the application
directly, so this plugin wraps such clients. It sends each *mark* as a line of JSON, such as
`{"mark": "request", "method": "GET", "path": "/cart"}`.

Seedbed puts this plugin on the path of each test suite. See "Test suites" in the book.
"""

import contextvars
import functools
import inspect
import json
import os
import socket
import sys
import threading
from collections import namedtuple

import pytest

# How much of the body of a response, and of the message of a failure, is sent to Seedbed.
MAX_BODY_BYTES = 65536
MAX_FAILURE_LINES = 12

# The connection is opened before any test can replace the module `socket`.
connection = socket.create_connection(("127.0.0.1", int(os.environ["SEEDBED_MARKS"])))
lock = threading.Lock()
is_in_request = contextvars.ContextVar("is_in_request", default=False)
failures = {}  # The message of the first failure of each running test, by pytest's node ID.


def mark(kind, **fields):
    """Sends a mark, and waits until Seedbed has acknowledged it."""
    with lock:
        connection.sendall(json.dumps({"mark": kind, **fields}).encode() + b"\n")
        connection.recv(1)


class Request:
    """Marks a block as a request, unless it lies within another one. The block sets `response` or `error_type`."""

    def __init__(self, method, path):
        self.fields = {"method": method, "path": path}
        self.response = None
        self.error_type = None

    def __enter__(self):
        self.is_outermost = not is_in_request.get()
        if self.is_outermost:
            is_in_request.set(True)
            mark("request", **self.fields)
        return self

    def __exit__(self, raised_type, *_):
        if not self.is_outermost:
            return
        is_in_request.set(False)

        error_type = raised_type or self.error_type
        if error_type:
            mark("exception", name=error_type.__name__)
        elif self.response is None:
            mark("return")
        elif isinstance(self.response, tuple):
            # Werkzeug returns a stream for the body, a status such as "200 OK", and the headers.
            _, status_line, headers = self.response
            mark("response", status=int(status_line[:3]), location=headers.get("Location"), body="")
        else:
            # Before version 3.2, a Django response is itself the map of its headers.
            location = getattr(self.response, "headers", self.response).get("Location")
            mark("response", status=self.response.status_code, location=location, body=body_prefix(self.response))


def body_prefix(response):
    try:
        return response.content[:MAX_BODY_BYTES].decode(errors="replace")
    except (AttributeError, RuntimeError):  # It is a stream, which only the test may read.
        return ""


def request_from_httpx(request, *_, **__):
    return Request(request.method, request.url.path)


def request_from_wsgi(environ=None, *_, **kwargs):
    """Werkzeug passes the WSGI environment as one argument, and Django as keyword arguments."""
    environ = environ or kwargs
    return Request(environ.get("REQUEST_METHOD", "GET"), environ.get("PATH_INFO", "/"))


# A method through which a test client calls an application. `make_request` turns its arguments into a `Request`.
ClientMethod = namedtuple("ClientMethod", ["module", "class_name", "name", "make_request"])

# The methods that have not been wrapped yet, because the suite has not imported their modules.
unpatched = [
    ClientMethod("starlette.testclient", "_TestClientTransport", "handle_request", request_from_httpx),
    ClientMethod("httpx", "ASGITransport", "handle_async_request", request_from_httpx),
    ClientMethod("httpx", "WSGITransport", "handle_request", request_from_httpx),
    ClientMethod("werkzeug.test", "Client", "run_wsgi_app", request_from_wsgi),
    ClientMethod("django.test.client", "Client", "request", request_from_wsgi),
]


def wrap_with_marks(method, make_request):
    """Wraps a method of a test client, so that each call is marked as a request."""

    def call(self, *args, **kwargs):
        with make_request(*args, **kwargs) as request:
            request.response = method(self, *args, **kwargs)
            return request.response

    async def call_async(self, *args, **kwargs):
        with make_request(*args, **kwargs) as request:
            request.response = await method(self, *args, **kwargs)
            return request.response

    wrapper = call_async if inspect.iscoroutinefunction(method) else call
    return functools.update_wrapper(wrapper, method)


def patch_clients():
    """Wraps the test clients that the suite has imported since the last call."""
    for method in list(unpatched):
        module = sys.modules.get(method.module)
        client_class = getattr(module, method.class_name, None)
        if hasattr(client_class, method.name):
            original = getattr(client_class, method.name)
            setattr(client_class, method.name, wrap_with_marks(original, method.make_request))
            unpatched.remove(method)


def name_in_report(nodeid):
    """Converts a node ID such as `tests/cart.py::test_add[a/b]` to `tests.cart.test_add[a/b]`."""
    address, bracket, parameters = nodeid.partition("[")
    dotted = address.replace(".py::", "::").replace("/", ".").replace("::", ".")
    return dotted + bracket + parameters


# The hooks that pytest calls.


def pytest_configure(config):
    # Most runs have a failing test, and pytest's own traceback of it can cost more than all the rest.
    if getattr(config.option, "tbstyle", None) == "auto":
        config.option.tbstyle = "native"
    config.addinivalue_line("markers", "seedbed_request: the whole test is one request to the application")


def pytest_runtest_logstart(nodeid):
    patch_clients()
    mark("test", name=name_in_report(nodeid))


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_call(item):
    # A fixture may have imported a client.
    patch_clients()
    if not item.get_closest_marker("seedbed_request"):
        yield
        return
    with Request("TEST", item.originalname) as request:
        outcome = yield
        # An exception of the application is a legitimate way to report a fault, like an error response. A failed
        # assertion means that the application has returned normally with a wrong result, so it is not marked as one.
        if outcome.excinfo and outcome.excinfo[0] is not AssertionError:
            request.error_type = outcome.excinfo[0]


def pytest_runtest_logreport(report):
    if report.skipped:
        failures.setdefault(report.nodeid, "it passes without faults, but was skipped")
    elif report.failed:
        crash = getattr(report.longrepr, "reprcrash", None)
        lines = (crash.message if crash else report.longreprtext).splitlines()
        failures.setdefault(report.nodeid, "\n  ".join(line.strip() for line in lines[:MAX_FAILURE_LINES]))


def pytest_runtest_logfinish(nodeid):
    mark("test_end", name=name_in_report(nodeid), failure=failures.pop(nodeid, None))
