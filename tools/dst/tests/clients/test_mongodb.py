"""Tests the client program for MongoDB against a real server."""

import shutil
import unittest

from real import RealServerTest


@unittest.skipUnless(shutil.which("mongod"), "needs MongoDB: .ci/run programs_clients")
class MongoDB(RealServerTest):
    def test_one_member(self):
        self.start("mongod", "--replSet", "test", "--nounixsocket", "--dbpath", ".")
        setup = ["shorten-shutdown", "initiate", "create"]
        # The arguments of the client are the servers and the election timeout in milliseconds.
        self.check("mongodb", "127.0.0.1", "500", setup=setup, actions=["compact", "fsync", "index", "join"])
