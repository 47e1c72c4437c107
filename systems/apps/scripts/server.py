#!/usr/bin/python3
"""A key/value server that forks for each request. It speaks the protocol of `store` over HTTP."""

import fcntl
import os
import socketserver
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path


def perform(operation, key, value=""):
    directory = os.open(".", os.O_RDONLY)
    # The lock ends with the process.
    fcntl.flock(directory, fcntl.LOCK_EX)
    old = Path(key).read_text() if Path(key).exists() else ""
    if operation != "get":
        with open("draft", "w") as draft:
            draft.write(old + value if operation == "append" else value)
            draft.flush()
            os.fsync(draft.fileno())
        os.rename("draft", key)
    # A read needs it too, since the last writer may have been killed before its own sync.
    os.fsync(directory)
    return f"value {old}" if operation == "get" else "done"


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        length = int(self.headers["content-length"])
        request = self.rfile.read(length)
        if len(request) < length:
            return
        reply = perform(*request.decode().split()).encode()
        self.send_response(200)
        self.send_header("content-length", len(reply))
        self.end_headers()
        self.wfile.write(reply)


class Server(socketserver.ForkingMixIn, HTTPServer):
    pass


server = Server(("", 7000), Handler)
print("listening")
server.serve_forever()
