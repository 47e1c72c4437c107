"""A small HTTP API on Redis with planted bugs, and its tests for pytest.

`POST /CART` adds an order to a cart, and `GET /CART` counts its orders. Run as a script, this file is the server.
The environment variable CASE lists the variants that are enabled:

    retry          repeats a write whose outcome is unknown, and so may apply it twice
    two-steps      makes a second write to the same Redis, without a transaction
    two-stores     makes that write to another Redis
    audit          makes a further write, and ignores its errors
    noise          writes keys that expire, have random names, or change in the background
    stays-broken   fails all requests after the first error
    mysql          stores the orders in MySQL

These variants change how the tests reach the API:

    loopback       through 127.0.0.1
    in-process     through the test client of Werkzeug
    direct         by calling the application as a function
    marked         with a mark that makes each test count as one request
"""

import contextlib
import os
import random
import socket
import threading
import time
from urllib.request import urlopen
from wsgiref.simple_server import make_server

CASE = os.environ["CASE"].split()
broken = threading.Event()


def redis(command, host="db"):
    """Sends one command on a new connection, and returns the reply without the byte for its type."""
    if broken.is_set():
        raise OSError("the connection is closed")
    try:
        with socket.create_connection((host, 6379), timeout=5) as connection:
            connection.sendall(command.encode() + b"\r\n")
            reply = connection.makefile("rb").readline()
        if not reply.endswith(b"\n"):
            raise OSError("there was no reply")
        return reply[1:].strip()
    except OSError:
        if "stays-broken" in CASE:
            broken.set()
        raise


def store(cart):
    if "mysql" not in CASE:
        return redis(f"RPUSH {cart} order")
    import pymysql

    connection = pymysql.connect(host="sql", user="user", database="shop")
    connection.cursor().execute("INSERT INTO orders VALUES (%s)", [cart])
    connection.commit()


def order(cart):
    try:
        store(cart)
    except Exception:
        if "retry" not in CASE:
            raise
        store(cart)
    if "two-steps" in CASE:
        redis(f"SADD carts {cart}")
    if "two-stores" in CASE:
        redis(f"SADD carts {cart}", host="index")
    with contextlib.suppress(OSError):
        if "audit" in CASE:
            redis(f"RPUSH audit {cart}")
        if "noise" in CASE:
            redis(f"SET cached:{cart} 1 EX 999")
            redis(f"SET link:{''.join(random.SystemRandom().choices('ghijklmnop', k=9))} 1")


def write_heartbeats():
    while "noise" in CASE:
        time.sleep(3)
        with contextlib.suppress(OSError):
            redis("RPUSH heartbeats 1")


def application(environ, start_response):
    cart = environ["PATH_INFO"][1:]
    body = order(cart) if environ["REQUEST_METHOD"] == "POST" else redis(f"LLEN {cart}")
    start_response("200 OK", [])
    return [body or b""]


def request(method, cart):
    """Sends a request of a test to the API, and returns the body of the response."""
    if "direct" in CASE:
        return application({"REQUEST_METHOD": method, "PATH_INFO": f"/{cart}"}, print)[0]
    if "in-process" in CASE:
        return Client(application).open(f"/{cart}", method=method).data
    host = "127.0.0.1" if "loopback" in CASE else "api"
    return urlopen(f"http://{host}/{cart}", b"" if method == "POST" else None).read()


if __name__ == "__main__":
    threading.Thread(target=write_heartbeats).start()
    make_server("", 80, application).serve_forever()

# The server never gets here, so only the tests pay for these imports.
import pytest  # noqa: E402

if "in-process" in CASE:
    from werkzeug.test import Client
if "marked" in CASE:
    pytestmark = pytest.mark.seedbed_request


@pytest.mark.parametrize("number", range(4))
def test_order(number):
    cart = f"cart:{time.time_ns()}"
    request("POST", cart)
    # GET counts only the orders in Redis.
    assert request("GET", cart) == b"1" or "mysql" in CASE
    time.sleep(10 * number)


def test_nothing():
    """Calls no service, so there is no point at which a fault could disturb it."""
    pass
