"""Tests the client program for Redis against a real server."""

import subprocess
import time

from real import PATIENCE, RealServerTest


class Redis(RealServerTest):
    def test_one_server(self):
        self.start("redis-server", "--appendonly", "yes")
        self.check("redis", actions=["rewrite", "save"])

    def test_sentinel(self):
        (self.directory / "sentinel.conf").write_text("sentinel monitor main 127.0.0.1 6379 1")
        self.start("redis-server")
        self.start("redis-server", "sentinel.conf", "--sentinel")
        self.check("redis-sentinel", "sentinel", actions=["rewrite", "save"])

    def test_cluster_of_one_server(self):
        self.start("redis-server", "--cluster-enabled", "yes", "--cluster-announce-ip", "127.0.0.1")
        # Assign all slots to the server, as soon as it accepts commands.
        assign_slots = ["redis-cli", "-e", "CLUSTER", "ADDSLOTSRANGE", "0", "16383"]
        deadline = time.monotonic() + PATIENCE
        while subprocess.run(assign_slots, capture_output=True).returncode != 0:
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.1)
        self.check("redis-cluster", "cluster", actions=["rewrite", "save"])
