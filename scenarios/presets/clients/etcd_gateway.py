"""A connection to etcd's JSON gateway, and helpers for its messages.

The gateway encodes bytes in base64, and 64-bit integers as strings. This module converts both, so that a *pair*, which
is etcd's `KeyValue`, looks like `{"key": b"a", "value": b"1", "create_revision": 5, "mod_revision": 7, "version": 2}`.
The gateway omits fields that are zero or empty.

This module speaks HTTP itself, because `http.client` would take much of the time of a simulated client.
"""

import binascii
import json
import os
import socket

from seedbed import Fail, Unknown

USER = os.environ.get("LOGIN_USER", "")
PASSWORD = os.environ.get("LOGIN_PASSWORD", "")

# A range with this `range_end` has no upper bound.
OPEN_END = b"\0"

# A time to live that outlasts each run, in seconds.
FOREVER = 100_000

PORT = 2379

# A report abbreviates values that have more bytes than this.
LONGEST_SHOWN = 32

BINARY_FIELDS = {"key", "value", "range_end", "blob"}
NUMERIC_FIELDS = {
    "revision",
    "create_revision",
    "mod_revision",
    "version",
    "count",
    "deleted",
    "lease",
    "ID",
    "TTL",
    "watch_id",
}

# A member gives these errors before it proposes a request to Raft, so the request has had no effect.
UNAVAILABLE = ("rpc not supported for learner", "too many requests", "request is too large")

# These errors say that a request does not fit the data.
REFUSALS = (
    "revision has been compacted",
    "is a future revision",
    "not found",
    "already exists",
    "is not granted",
    "election: no",
    "session is expired",
    "user name is empty",
)


class Refused(Fail):
    """Says that etcd has examined a request, and has rejected it."""


def span(prefix):
    """The range of the keys with a prefix."""
    return {"key": prefix, "range_end": prefix[:-1] + bytes([prefix[-1] + 1])}


def covers(request, key):
    """Whether a key is in the range of a request."""
    end = request.get("range_end")
    if not end:
        return key == request["key"]
    return request["key"] <= key and (end == OPEN_END or key < end)


def put(key, value, **options):
    """A step of a transaction that writes a key."""
    return {"request_put": {"key": key, "value": value, **options}}


def revision(response):
    return response["header"]["revision"]


def pairs(response, index=None):
    """The key-value pairs of the response to a range, or to the range at an index of a transaction."""
    if index is not None:
        response = response["responses"][index]["response_range"]
    return response.get("kvs", [])


def brief(message):
    """A message as a report shows it, with texts for bytes, and checksums for the long ones."""
    if isinstance(message, dict):
        return {name: brief(field) for name, field in message.items()}
    if isinstance(message, list):
        return [brief(item) for item in message]
    if not isinstance(message, bytes):
        return message
    if len(message) > LONGEST_SHOWN:
        return f"{brief(message[:8])}.. ({len(message)} bytes, CRC {binascii.crc32(message):x})"
    return repr(message)[2:-1]  # Without the enclosing b'...'.


def _decode_fields(message):
    for name, field in message.items():
        if name in BINARY_FIELDS:
            message[name] = binascii.a2b_base64(field)
        elif name in NUMERIC_FIELDS and "." not in field:  # The `version` of a member is its release.
            message[name] = int(field)
    return message


def _encode_bytes(data):
    return binascii.b2a_base64(data, newline=False).decode()


_decode = json.JSONDecoder(object_hook=_decode_fields).decode
_encode = json.JSONEncoder(default=_encode_bytes).encode


class Gateway:
    """One HTTP connection to a member. A `path` is relative to `/v3/`, as in `kv/put`."""

    def __init__(self):
        self.socket = socket.socket()
        self.input = self.socket.makefile("rb", 65_536)
        self.headers = "Host: etcd\r\n"

    def connect(self, host):
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.connect((host, PORT))

    def log_in(self):
        """Obtains a token, if there is a user and the cluster has been set up."""
        if not USER:
            return
        try:
            token = self.ask("auth/authenticate", name=USER, password=PASSWORD)["token"]
            self.headers += f"Authorization: {token}\r\n"
        except Unknown as error:
            if "authentication is not enabled" not in str(error):
                raise

    def close(self):
        with self.socket, self.input:
            # This interrupts a thread that is reading.
            self.socket.shutdown(socket.SHUT_RDWR)

    def shrink_buffer(self):
        """Lets the server notice sooner that this client does not read."""
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)

    def ask(self, path, **request):
        """Returns the response to a request."""
        parts = self._post(path, _encode(request))
        return _decode(b"".join(parts).decode())

    def stream(self, path, *requests):
        """Yields the responses of a streaming call. Each is a line, which may be split between parts of the body."""
        rest = b""
        for part in self._post(path, "\n".join(map(_encode, requests))):
            *lines, rest = (rest + part).split(b"\n")
            for line in lines:
                message = _decode(line.decode())
                if "result" not in message:
                    raise Unknown(message)
                yield message["result"]
        if rest:
            raise Unknown(rest)

    def _post(self, path, body):
        """Sends a request. Returns the parts of the body of the response, or raises the error that it reports."""
        head = f"POST /v3/{path} HTTP/1.1\r\n{self.headers}Content-Length: {len(body)}\r\n\r\n"
        self.socket.sendall((head + body).encode())

        status = self._read_line().split()[1]
        length = self._read_headers().get(b"content-length")
        parts = self._read_chunks() if length is None else [self._read_exactly(int(length))]
        if status == b"200":
            return parts

        error = b"".join(parts).decode()
        if any(text in error for text in REFUSALS):
            raise Refused(json.loads(error).get("message", error))
        if any(text in error for text in UNAVAILABLE):
            raise Fail(error)
        raise Unknown(error)

    def _read_headers(self):
        headers = {}
        while (line := self._read_line()) != b"\r\n":
            name, value = line.lower().split(b":", 1)
            headers[name] = value
        return headers

    def _read_chunks(self):
        """Yields the parts of a body in the chunked transfer encoding."""
        while length := int(self._read_line(), 16):
            yield self._read_exactly(length)
            self._read_line()
        # Skip the trailer, which has the format of headers.
        self._read_headers()

    def _read_line(self):
        line = self.input.readline()
        if not line.endswith(b"\n"):
            raise ConnectionError("the connection was closed")
        return line

    def _read_exactly(self, length):
        data = self.input.read(length)
        if len(data) < length:
            raise ConnectionError("the connection was closed")
        return data
