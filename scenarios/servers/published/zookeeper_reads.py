"""A client of ZooKeeper that, unlike the one of the preset, reads without first bringing its server up to date."""

import seedbed
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from kazoo.handlers.threading import KazooTimeoutError


class ZooKeeper(seedbed.Client):
    errors = (KazooException, KazooTimeoutError)

    def connect(self):
        self.zk = KazooClient(self.host)
        self.zk.start(timeout=0.9)

    def create(self):
        for key in ("k000", "k001"):
            self.zk.ensure_path(key)

    def read(self, key):
        value, _ = self.zk.get(key)
        return value.decode() or None

    def write(self, key, value):
        self.zk.set(key, value.encode())


seedbed.serve(ZooKeeper)
