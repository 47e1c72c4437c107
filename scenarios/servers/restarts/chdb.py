"""Keeps the values in a table of ClickHouse."""

from http.server import BaseHTTPRequestHandler, HTTPServer

from chdb.session import Session

session = Session("/data")
session.query("CREATE TABLE IF NOT EXISTS store (key String, value String) ENGINE = MergeTree ORDER BY key")


class Handler(BaseHTTPRequestHandler):
    def do_PUT(self):
        value = self.rfile.read(int(self.headers["Content-Length"])).decode()
        session.query(
            "INSERT INTO store SELECT {key:String}, {value:String}", params={"key": self.path, "value": value}
        )
        self.reply(b"")

    def do_GET(self):
        rows = session.query("SELECT value FROM store WHERE key = {key:String}", "TSV", params={"key": self.path})
        self.reply(rows.bytes())

    def reply(self, body):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body)


server = HTTPServer(("", 8080), Handler)
print("listening")
server.serve_forever()
