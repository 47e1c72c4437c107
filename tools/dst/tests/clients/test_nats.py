"""Tests the client program for NATS against a real server."""

from real import RealServerTest


class Nats(RealServerTest):
    def test_one_server(self):
        self.start("/usr/sbin/nats-server", "--jetstream", "--store_dir", "data", "--http_port", "8222")
        # The arguments of the client are the servers and the retention policy.
        self.check("nats", "127.0.0.1", "workqueue", setup=["create"], actions=["resize"])
