"""Tests the client program for PostgreSQL against a real server."""

import os
import subprocess
from pathlib import Path
from unittest import mock

from real import RealServerTest

BIN = max(Path("/usr/lib/postgresql").glob("*/bin"))
ACTIONS = ["checkpoint", "vacuum", "rewrite", "reindex", "alter"]


class Postgres(RealServerTest):
    def setUp(self):
        super().setUp()
        # The server refuses to run as root, so the user `nobody` must be able to write here.
        self.directory.chmod(0o777)
        # A server that the distribution has started may occupy the usual port.
        self.enterContext(mock.patch.dict(os.environ, PGPORT="54329", PGUSER="postgres"))
        self.prepare(
            "initdb", "-D", "primary", "-U", "postgres", "-A", "trust", "--no-locale", "-E", "UTF8", "--no-sync"
        )

    def prepare(self, tool, *arguments):
        subprocess.run([BIN / tool, *arguments], cwd=self.directory, user="nobody", check=True, capture_output=True)

    def serve(self, data, host, *settings):
        options = [f"--{setting}" for setting in ("max_prepared_transactions=10", "jit=off", *settings)]
        # An empty -k disables the Unix socket, and -F disables fsync.
        self.start(BIN / "postgres", "-D", data, "-h", host, "-k", "", "-F", *options, user="nobody")

    def test_one_server(self):
        self.serve("primary", "127.0.0.1")
        self.check("postgres", setup=["create-schema"], actions=ACTIONS)

    def test_a_synchronous_standby(self):
        subprocess.run(["cp", "-a", "primary", "standby"], cwd=self.directory, check=True)
        (self.directory / "standby/standby.signal").touch(0o666)
        self.serve("primary", "127.0.0.1", "synchronous_standby_names=*", "synchronous_commit=remote_apply")
        self.serve("standby", "127.0.0.2", "primary_conninfo=host=127.0.0.1", "wal_retrieve_retry_interval=100")
        os.environ["STANDBY"] = "127.0.0.2"
        self.check("postgres", setup=["create-schema"], actions=ACTIONS)
