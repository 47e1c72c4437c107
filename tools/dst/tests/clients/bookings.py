"""An HTTP API on Redis with one handler for each race and each odd but correct design, its worker, and its test.

The argument is the role: `api`, `worker` or `tests`. The variable CASE begins with the name of the handler, and may go
on with these words:

    in-process      the API listens on loopback in the process of the test
    one-thread      the API takes one connection at a time
    dispatcher      the worker notes each job in the key `unacked`, and then runs it in a thread
    forms           each reply is a redirect, whose target shows the result, and a cookie names the user
    shared          all requests use one connection to Redis, without waiting for each other's replies

The test sends the requests in the variable REQUESTS. Each is a method and the argument of the handler, as in `POST 1`.
An argument that begins with `@` is sent as the user, and not in the path.
"""

import contextlib
import os
import queue
import socket
import sys
import threading
import time

CASE = os.environ["CASE"].split()
USER_HEADER = "Cookie: session=" if "forms" in CASE else "Authorization: "


class Connection:
    """A pipelined connection to Redis. A reply is an integer, None, or its last string."""

    def __init__(self):
        self.socket = socket.create_connection(("db", 6379))
        self.lines = self.socket.makefile("r")
        self.waiting = queue.Queue()
        self.lock = threading.Lock()
        threading.Thread(target=self.dispatch, daemon=True).start()

    def call(self, words):
        reply = queue.Queue()
        with self.lock:
            self.waiting.put(reply)
            self.socket.sendall(f"*{len(words)}\r\n".encode() + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words))
        return reply.get()

    def dispatch(self):
        while True:
            self.waiting.get().put(self.read())

    def read(self):
        line = self.lines.readline().strip()
        if line[0] == ":":
            return int(line[1:])
        if line[1:] == "-1":
            return None
        if line[0] == "*":
            return [self.read() for _ in range(int(line[1:]))][-1]
        return self.lines.readline().strip() if line[0] == "$" else line[1:]


connections = {}
locks = [threading.Lock(), threading.Lock()]


def redis(command):
    user = "all" if "shared" in CASE else threading.current_thread()
    if user not in connections:
        connections[user] = Connection()
    return connections[user].call(command.encode().split())


# The handlers. They return nothing or a status.


def loses_update(*_):
    redis(f"SET total {int(redis('GET total') or 0) + 1}")


def loses_update_of_existing_key(*_):
    total = redis("GET total")
    with locks[0]:
        redis(f"SET total {int(total or redis('MGET total') or 0) + 1}")


def renames_with_old_credit(method, guest):
    if method == "POST":
        redis(f"HINCRBY guest:{guest} credit 5")
    else:
        credit = redis(f"HGET guest:{guest} credit") or 0
        redis(f"HSET guest:{guest} name new credit {credit}")


def credits_only_named_guest(method, guest):
    if method == "POST" and not redis(f"HGET guest:{guest} name"):
        return 422
    renames_with_old_credit(method, guest)


def increments(*_):
    redis("INCR total")


def waits_for_lease(*_):
    while not redis("SET lease held NX PX 1000"):
        time.sleep(0.02)
    loses_update()
    redis("DEL lease")


def fails_on_conflict(*_):
    redis("INCR rate")
    redis("EXPIRE rate 3600")
    if not redis("SET lease held NX PX 1000"):
        return 500
    loses_update()
    redis("DEL lease")


def charges_loser(*_):
    redis("DECR balance")
    return fails_on_conflict()


def deadlocks(_, guest):
    with locks[int(guest) % 2]:
        increments()
        with locks[1 - int(guest) % 2]:
            increments()


def gives_up_on_slow_write(*_):
    total = int(redis("GET total") or 0) + 1
    with socket.create_connection(("db", 6379), timeout=0.1) as connection, contextlib.suppress(TimeoutError):
        connection.sendall(f"SET total {total}\r\n".encode())
        connection.recv(16)
    redis("SET seen yes")


def repeats_number(*_):
    redis(f'RPUSH invoices {{"number":{redis("LLEN invoices") + 1}}}')


def draws_from_two_sequences(_, guest):
    redis(f'RPUSH guests {{"guest":{guest},"badge":{redis("INCR badges")},"luck":"{os.urandom(2).hex()}"}}')
    redis(f'RPUSH seats {{"guest":{guest},"seat":{redis("INCR taken")},"second":{int(time.time()) % 60}}}')


def has_two_winners(_, guest):
    if redis("GET room") not in (None, guest):
        return 409
    redis(f"SET room {guest}")


def has_one_winner(_, guest):
    if not redis(f"SET room {guest} NX") and redis("GET room") != guest:
        return 409


def cancels_blindly(method, _):
    if method == "POST":
        return None if redis("SET order shipped NX") else 409
    if redis("GET order"):
        return 409
    redis("SET order cancelled")


def is_slow_to_add(method, _):
    if method == "PUT":
        time.sleep(3)
        return increments()
    return loses_update()


def fails_when_first(method, _):
    if redis("INCR total") == 1 and method == "PUT":
        return 500


def accepts(*_):
    pass


def debounces_job(*_):
    increments()
    if redis("SET queued yes NX"):
        redis("RPUSH jobs notify")


def caches_stale_price(method, price):
    if method == "POST":
        redis(f"SET price {price}")
        redis("DEL cached")
    elif price := redis("GET price"):
        redis(f"SET cached {price} EX 3600")


def checks_cached_price(method, price):
    caches_stale_price(method, price)
    if redis("GET cached") != redis("GET price"):
        redis("DEL cached")


def queues_job_early(*_):
    redis("RPUSH jobs finish")
    redis("SET state queued")


def queues_job_last(*_):
    redis("SET state queued")
    redis("RPUSH jobs finish")


def loses_update_in_job(*_):
    redis("RPUSH jobs loses_update")


def increments_in_job(*_):
    redis("RPUSH jobs increments")


def loses_update_in_slow_job(*_):
    redis("RPUSH jobs count_slowly")


def mails_current_total(*_):
    increments()
    redis("RPUSH jobs mail_total")


def throttles_job(*_):
    if redis("SET queued yes NX EX 10"):
        redis("RPUSH jobs increments")


def recounts_later(*_):
    redis("RPUSH visits visit")
    loses_update()
    threading.Timer(60, lambda: redis(f"SET total {redis('LLEN visits')}")).start()


def fails_when_repeated(*_):
    return 200 if redis("SET room taken NX") else 500


# The further jobs.


def count_slowly():
    time.sleep(3)
    loses_update()


def mail_total():
    redis(f"RPUSH mails {redis('GET total')}")


def notify():
    time.sleep(1)
    redis("DEL queued")
    send("hooks", "POST", "0")


def finish():
    time.sleep(0.1)
    redis("SET state done")


def answer(connection):
    with connection, connection.makefile("r") as lines:
        head = list(iter(lambda: lines.readline().strip(), ""))
        if head:
            method, path, _ = head[0].split()
            user = head[1].removeprefix(USER_HEADER.strip()).strip()
            status = globals()[CASE[0]](method, user or path.split("/")[-1]) or 200
            redirect = f"303 See Other\r\nLocation: {'/thanks' if status == 200 else '/sorry'}"
            connection.sendall(f"HTTP/1.0 {redirect if 'forms' in CASE else f'{status} Status'}\r\n\r\n".encode())


def serve(listener):
    while True:
        thread = threading.Thread(target=answer, args=[listener.accept()[0]], daemon=True)
        thread.start()
        if "one-thread" in CASE:
            thread.join()


def work():
    while True:
        job = globals()[redis("BLPOP jobs 0")]
        if "dispatcher" in CASE:
            redis("INCR unacked")
            threading.Thread(target=job).start()
        else:
            job()


def send(host, method, argument):
    path, _, user = argument.partition("@")
    # The padding makes the request longer than the part that is kept for decoding.
    head = f"{method} /book/{path or 0} HTTP/1.0\r\n{USER_HEADER}{user}\r\nPadding: {'x' * 5000}\r\n\r\n"
    with socket.create_connection((host, 80), timeout=5) as connection:
        connection.sendall(head.encode())
        connection.makefile("r").read()


def test(host):
    for request in os.environ["REQUESTS"].split(","):
        method, argument = request.split()
        if method == "QUEUE":
            redis(f"RPUSH jobs {argument}")
        else:
            send(host, method, argument)


role = sys.argv[1]
if role == "api":
    serve(socket.create_server(("", 80)))
elif role == "worker":
    work()
elif "in-process" in CASE:
    threading.Thread(target=serve, args=[socket.create_server(("127.0.0.1", 80))], daemon=True).start()
    test("127.0.0.1")
else:
    test("api")
