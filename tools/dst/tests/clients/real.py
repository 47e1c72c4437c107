"""Runs the client program of a preset against a real server on the loopback interface, without the simulator.

Each `test_SERVER.py` beside this file starts its server, and calls `RealServerTest.check`. To run them all:

    .ci/run programs_clients
"""

import itertools
import json
import os
import subprocess
import sys
import tempfile
import time
import tomllib
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[4]
PRESETS = ROOT / "scenarios/presets"

# How long a server may take to serve a request for the first time, in seconds.
PATIENCE = 60

# How often each operation is performed. The seeds differ, so that the client takes its various paths.
REPETITIONS = 40

# The variables that a simulated run draws after its setup. These values turn on the most.
CHOICES = {
    "BYTES": "10000",
    "ELEMENTS": "200",
    "EXTREME_IDS": "true",
    "LARGEST_VALUE": "20000",
    "LEASES_IN_WRITES": "true",
    "REVISIONS_IN_WRITES": "true",
    "TWO_PHASE": "0.2",
}


class RealServerTest(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.numbers = itertools.count(1)

    def start(self, *command, **options):
        """Starts a process that lasts until the end of the test."""
        options = {"cwd": self.directory, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL} | options
        process = self.enterContext(subprocess.Popen(command, **options))
        self.addCleanup(process.terminate)
        return process

    def check(self, preset, *arguments, setup=(), actions=()):
        """Starts the client of a preset, and requires the steps, each operation and a dump to work."""
        roles = tomllib.loads((PRESETS / f"{preset}.toml").read_text())["system"]["roles"]
        program = PRESETS / roles["client"]["files"]["/client.py"]["include"]
        environment = os.environ | {"PYTHONPATH": str(ROOT / "tools/programs/python"), "PYTHONDONTWRITEBYTECODE": "1"}
        environment |= CHOICES
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": None, "text": True, "bufsize": 1}
        self.client = self.start(sys.executable, program, *arguments, env=environment, **pipes)

        for step in setup:
            self.perform(step)
        operations = roles["client"]["operations"]
        for _ in range(REPETITIONS):
            self.check_model(operations)
            for name in roles["client"].get("custom", []):
                self.perform(name)
        for action in actions:
            self.perform(action)

        if any("dump" in role for role in roles.values()):
            before = self.perform("dump")
            self.check_model(operations)
            self.assertNotEqual(self.perform("dump"), before)
        if "watch" in operations:
            self.check_watch("write" if "write" in operations else "add")

    def check_model(self, operations):
        """Performs each of the operations, and checks that a read sees its effect."""
        key = "k000"
        first = self.new_value()
        second = self.new_value()

        if "write" in operations:
            self.perform("write", key=key, value=first)
            self.assertEqual(self.perform("read", key=key), first)
        if "cas" in operations:
            self.assertIsNot(self.perform("cas", key=key, old=first, value=second), False)
            self.assertIs(self.perform("cas", key=key, old=first, value=self.new_value()), False)
            self.assertEqual(self.perform("read", key=key), second)
        if "delete" in operations:
            self.perform("delete", key=key)
            self.assertIsNone(self.perform("read", key=key))
        if "add" in operations:
            self.perform("add", key="k001", value=first)
            self.assertIn(first, self.perform("read", key="k001"))
        if "txn" in operations:
            asked = [["r", "k002", None], ["append", "k002", first], ["r", "k002", None]]
            # A client may roll back a transaction on purpose, unless the request is marked as final.
            steps = self.perform("txn", value=asked, final=True)
            before, _, after = [value for _function, _key, value in steps]
            self.assertEqual(after, [*(before or []), first])

    def check_watch(self, write):
        """Checks that a watch in one session reports a change that the operation `write` makes in another."""
        self.perform("watch", session=2, key="k001")
        value = self.new_value()
        self.send(write, session=1, key="k001", value=value)
        # Both sessions share the output, so skip the answer to the write and any earlier changes.
        line = self.receive()
        while line.get("value") != value:
            self.assertIn(line["type"], ("ok", "change"), line)
            line = self.receive()
        self.assertEqual((line["type"], line["session"], line["key"]), ("change", 2, "k001"))

    def new_value(self):
        return f"v{next(self.numbers):07}"

    def perform(self, name, session=1, **fields):
        """Repeats a request while the client answers `fail` or `unknown`, and returns the value of its `ok`."""
        deadline = time.monotonic() + PATIENCE
        while True:
            self.send(name, session, **fields)
            answer = self.receive()
            if answer["type"] not in ("fail", "unknown") or time.monotonic() > deadline:
                self.assertEqual(answer["type"], "ok", f"{name}: {answer}")
                return answer["value"]
            time.sleep(0.1)

    def send(self, name, session, **fields):
        request = {"f": name, "session": session, "host": "127.0.0.1", "seed": next(self.numbers), **fields}
        print(json.dumps(request), file=self.client.stdin)

    def receive(self):
        return json.loads(self.client.stdout.readline())
