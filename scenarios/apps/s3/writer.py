"""Keeps logs in S3, as table formats do: entry N is the object LOG/N, which only one writer can create.

`POST /LOG` appends an entry, and `GET /LOG` returns all entries. The argument `own-conflict` enables a planted bug.
"""

import itertools
import subprocess
import sys
import uuid
from http.server import BaseHTTPRequestHandler, HTTPServer

HAS_PLANTED_BUG = sys.argv[1] == "own-conflict"

CURL = ["curl", "--silent", "--max-time", "10", "--write-out", "%{http_code}"]
SIGNATURE = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "minioadmin:minioadmin"]
UNSIGNED_BODY = ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]


def s3(key, *options):
    """Returns the status and the body. Like the usual clients, it repeats a request that has failed."""
    for _ in range(3):
        command = [*CURL, *SIGNATURE, *UNSIGNED_BODY, *options, f"http://s3:9000/logs{key}"]
        output = subprocess.run(command, capture_output=True, text=True).stdout
        # curl prints the status after the body. 412 means that the object exists already.
        status = output[-3:]
        if status in ("200", "404", "412"):
            return int(status), output.removesuffix(status)
    raise OSError(f"S3 has answered {output!r}")


def append(log, text):
    entry = f"{uuid.uuid4()} {text}"
    for number in itertools.count():
        status, _ = s3(f"{log}/{number}", "--request", "PUT", "--header", "If-None-Match: *", "--data-raw", entry)
        if status == 200:
            return
        # If the first reply was lost, the existing object may be this very entry. The planted bug overlooks that.
        if not HAS_PLANTED_BUG and s3(f"{log}/{number}") == (200, entry):
            return


def read(log):
    for number in itertools.count():
        status, entry = s3(f"{log}/{number}")
        if status == 404:
            return
        _uuid, text = entry.split(" ", 1)
        yield text


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        append(self.path, body.decode())
        self.answer("")

    def do_GET(self):
        self.answer(",".join(read(self.path)))

    def answer(self, body):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body.encode())


HTTPServer(("", 80), Handler).serve_forever()
