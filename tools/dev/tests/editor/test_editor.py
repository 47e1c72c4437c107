"""The language servers Taplo and Tombi complete and check scenarios, in a new crate and in this repository.

`.ci/run python` runs this with both servers in PATH, and with the directory of the built executables in BUILT.
"""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from language_server import LanguageServer

ROOT = Path(__file__).resolve().parents[4]
BUILT = Path(os.environ["BUILT"]).resolve()

TAPLO = ["taplo", "lsp", "stdio"]
TOMBI = ["tombi", "lsp", "--offline"]

# What follows the name of the system in a scenario of the new crate, with `|` as the cursor, and one of the offers.
COMPLETIONS = [
    ("|\n", "servers"),
    ("[network]\n|\n", "loss"),
    ("[[fault]]\n|\n", "delay"),
    ('[run]\nschedule = "|"\n', "random"),
    ('[[fault]]\nwhen.event = "|"\n', "sim.crashed"),
]


def run(directory, executable, *arguments):
    subprocess.run([BUILT / executable, *arguments], cwd=directory, check=True, stdout=subprocess.DEVNULL)


class Project(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.project = Path(directory.name).resolve()

    def with_each_server(self, check, servers=(TAPLO, TOMBI)):
        for command in servers:
            with self.subTest(server=command[0]):
                server = LanguageServer(command, self.project)
                try:
                    server.initialize()
                    check(server)
                    self.assertFalse(server.has_tried_to_download())
                finally:
                    server.close()

    def assert_checked(self, server, path, key, misspelt):
        """The scenario has no diagnostics, but has some once this key is misspelt."""
        text = (self.project / path).read_text()
        self.assertEqual(server.diagnostics(path, text), [], path)
        self.assertIn(key, text)
        found = server.diagnostics(path.replace(".toml", "-misspelt.toml"), text.replace(key, misspelt, 1))
        self.assertTrue(any(misspelt in message for _, message in found), found)


class NewCrate(Project):
    def setUp(self):
        super().setUp()
        run(self.project, "dst-programs", "new", "system", "first_store", "--source", ROOT)
        self.project /= "first_store"
        # This example is the new crate, so the line stands for `cargo dst check`.
        run(self.project, "examples/first_store", "check", "scenarios")

    def test_scenarios_are_checked(self):
        def check(server):
            self.assert_checked(server, "scenarios/first_store/crashes.toml", "every", "evrey")
            self.assert_checked(server, "scenarios/first_store/swarm.toml", "description", "descriptoin")

        self.with_each_server(check)

    def test_keys_and_values_are_completed(self):
        def check(server):
            for number, (text, expected) in enumerate(COMPLETIONS):
                offered = server.completions(f"scenarios/{number}.toml", f'[system]\nname = "first_store"\n{text}')
                self.assertIn(expected, offered, text)

        self.with_each_server(check)

    def test_other_files_are_no_scenarios(self):
        def check(server):
            self.assertEqual(server.diagnostics("clippy.toml", (self.project / "clippy.toml").read_text()), [])
            self.assertNotIn("loss", server.completions("Cargo.toml", "[network]\n|\n"))
            self.assertIn("loss", server.completions("scenarios/other.toml", "[network]\n|\n"))

        self.with_each_server(check)

    def test_a_sweep_replaces_an_outdated_schema_only_where_it_is_configured(self):
        schema = self.project / "target/scenario-schema.json"
        current = schema.read_text()
        schema.write_text("{}")
        os.utime(schema, (0, 0))
        run(self.project, "examples/first_store", "sweep", "--seeds", "2")
        self.assertEqual(schema.read_text(), current)

        for file in [schema, self.project / ".taplo.toml", self.project / ".tombi.toml"]:
            file.unlink()
        run(self.project, "examples/first_store", "check", "scenarios")
        self.assertFalse(schema.exists())


class Clone(Project):
    def setUp(self):
        super().setUp()
        shutil.copytree(ROOT / "scenarios", self.project / "scenarios")
        for file in [".taplo.toml", ".tombi.toml"]:
            shutil.copy(ROOT / file, self.project)
        run(self.project, "dst-systems", "check", "scenarios/kv/crash.toml")

    def test_a_scenario_is_checked(self):
        self.with_each_server(lambda server: self.assert_checked(server, "scenarios/kv/crash.toml", "every", "evrey"))

    def test_no_scenario_has_a_diagnostic(self):
        files = sorted(self.project.glob("scenarios/**/*.toml"))
        self.assertGreater(len(files), 50)

        def check(server):
            found = {file: server.diagnostics(file, file.read_text()) for file in files}
            self.assertEqual({file: messages for file, messages in found.items() if messages}, {})

        self.with_each_server(check)

    def test_tombi_completes_the_fields_of_an_event(self):
        def check(server):
            text = '[system]\nname = "kv"\n[[fault]]\nwhen = { event = "raft.compacted", where = { | } }\n'
            self.assertIn("index", server.completions("scenarios/kv/new.toml", text))

        self.with_each_server(check, [TOMBI])

    def test_the_parameters_of_a_system_are_completed(self):
        text = '[system]\nname = "kv"\n|\n'
        self.with_each_server(lambda server: self.assertIn("spares", server.completions("scenarios/kv/new.toml", text)))
