"""Tests the client program for etcd against a real server."""

from real import RealServerTest


class Etcd(RealServerTest):
    def test_one_member(self):
        self.start("etcd", "--data-dir", "data")
        self.check("etcd", setup=["prepare"], actions=["load", "compact", "defragment", "back-up"])
