"""Answers `GET /NUMBER` with the square of the number, which a worker of Ray computes."""

from http.server import BaseHTTPRequestHandler, HTTPServer

import ray


@ray.remote
def square(number):
    return number * number


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        result = ray.get(square.remote(int(self.path[1:])))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(str(result).encode())


ray.init(num_cpus=1, include_dashboard=False, object_store_memory=80 * 2**20)
server = HTTPServer(("", 8080), Handler)
print("listening")
server.serve_forever()
