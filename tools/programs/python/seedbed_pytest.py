"""Tells Seedbed where the tests of a suite begin and end, and the requests that never leave its process.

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

import pytest

# The connection is opened before any test can replace the module `socket`.
connection = socket.create_connection(("127.0.0.1", int(os.environ["SEEDBED_MARKS"])))
lock = threading.Lock()
is_in_request = contextvars.ContextVar("is_in_request", default=False)
failures = {}


def mark(kind, **fields):
    with lock:
        connection.sendall(json.dumps({"mark": kind, **fields}).encode() + b"\n")
        connection.recv(1)


class Request:
    """Marks a block as a request, unless it lies within another one."""

    def __init__(self, method, path):
        self.fields = {"method": method, "path": path}
        self.response = None
        self.error = None

    def __enter__(self):
        self.is_outermost = not is_in_request.get()
        if self.is_outermost:
            is_in_request.set(True)
            mark("request", **self.fields)
        return self

    def __exit__(self, error, *_):
        if not self.is_outermost:
            return
        is_in_request.set(False)
        if error or self.error:
            mark("exception", name=(error or self.error).__name__)
        elif self.response is None:
            mark("return")
        elif isinstance(self.response, tuple):
            mark("response", status=int(self.response[1][:3]), body="")
        else:
            mark("response", status=self.response.status_code, body=beginning_of(self.response))


def beginning_of(response):
    try:
        return response.content[:4096].decode(errors="replace")
    except (AttributeError, RuntimeError):  # It is a stream, which only the test may read.
        return ""


def of_httpx(request, *_, **__):
    return Request(request.method, request.url.path)


def of_wsgi(environ=None, *_, **keys):
    environ = environ or keys
    return Request(environ.get("REQUEST_METHOD", "GET"), environ.get("PATH_INFO", "/"))


# The methods through which test clients call an application, until their modules have been imported.
unpatched = [
    ("starlette.testclient", "_TestClientTransport", "handle_request", of_httpx),
    ("httpx", "ASGITransport", "handle_async_request", of_httpx),
    ("httpx", "WSGITransport", "handle_request", of_httpx),
    ("werkzeug.test", "Client", "run_wsgi_app", of_wsgi),
    ("django.test.client", "Client", "request", of_wsgi),
]


def marked(method, request_of):
    def call(self, *args, **keys):
        with request_of(*args, **keys) as request:
            request.response = method(self, *args, **keys)
            return request.response

    async def call_async(self, *args, **keys):
        with request_of(*args, **keys) as request:
            request.response = await method(self, *args, **keys)
            return request.response

    return functools.wraps(method)(call_async if inspect.iscoroutinefunction(method) else call)


def patch_clients():
    for entry in list(unpatched):
        module, name, method, request_of = entry
        client = getattr(sys.modules.get(module), name, None)
        if hasattr(client, method):
            setattr(client, method, marked(getattr(client, method), request_of))
            unpatched.remove(entry)


def name_in_report(nodeid):
    address, bracket, parameters = nodeid.partition("[")
    return address.replace(".py::", "::").replace("/", ".").replace("::", ".") + bracket + parameters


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
        # A failed assertion is a wrong result, whereas any other exception tells the caller of the fault.
        if outcome.excinfo and outcome.excinfo[0] is not AssertionError:
            request.error = outcome.excinfo[0]


def pytest_runtest_logreport(report):
    if report.skipped:
        failures.setdefault(report.nodeid, "it passes without faults, but was skipped")
    elif report.failed:
        crash = getattr(report.longrepr, "reprcrash", None)
        lines = (crash.message if crash else report.longreprtext).splitlines()
        failures.setdefault(report.nodeid, "\n  ".join(line.strip() for line in lines[:12]))


def pytest_runtest_logfinish(nodeid):
    mark("test_end", name=name_in_report(nodeid), failure=failures.pop(nodeid, None))
