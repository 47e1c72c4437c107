#!/usr/bin/env python3
"""Usage: tools/bench/retest/run.py PATH_OF_DST [NAME...]

This benchmark finds twenty planted bugs, and asks `dst retest` about each one twice. After a harmless edit the answer
must not be "fixed", and after the real fix it should be. It needs `cc` and Go. Set VERBOSE to see every command.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parents[2]
ROW = "{:26} {:6} {:7} {:>8}  {:9} {:20} {:20} {:>5}"


@dataclass
class Native:
    scenario: str

    def prepare(self, name, edited, fixed):
        text = (REPOSITORY / "scenarios" / self.scenario).read_text()
        if edited:
            # A latency shifts a run from its start, whereas a duration would change only its end.
            if "[network]\n" not in text:
                text += "\n[network]\n"
            text = text.replace("[network]\n", '[network]\nlatency = { uniform = ["110us", "520us"] }\n')
        Path("scenario.toml").write_text(text)
        return ["--no-planted"] if fixed else ["--planted", name]

    def search(self, options):
        return ["sweep", "scenario.toml", *options]


class CRace:
    def prepare(self, name, edited, fixed):
        compile_c("races.c", name, edited, fixed)
        return []

    def search(self, options):
        return ["test", *options, "--", "./program"]


@dataclass
class GoRace:
    test: str

    def prepare(self, name, edited, fixed):
        text = (HERE / "races_test.go").read_text()
        for constant, value in [("logs", edited), ("fixed", fixed)]:
            text = text.replace(f"const {constant} = false", f"const {constant} = {json.dumps(value)}")
        Path("races_test.go").write_text(text)
        Path("go.mod").write_text("module example.com/races\n\ngo 1.18\n")
        return []

    def search(self, options):
        return ["test", "--run", self.test, *options]


@dataclass
class Server:
    fault: str
    trigger: str = 'at = { draw = ["50ms", "400ms"] }'

    def prepare(self, name, edited, fixed):
        compile_c("server.c", name, edited, fixed)
        Path("scenario.toml").write_text(f"{(HERE / 'server.toml').read_text()}{self.trigger}\ndo.{self.fault}\n")
        return []

    def search(self, options):
        return ["sweep", "scenario.toml", *options]


# A row has the bug, its subject, the seeds of the search, and the form in which `retest` gets the failure.
# A search that stops at its first failure leaves `retest` with the least knowledge of the rate.
FIRST = "first"
BUGS = [
    ("rsm.reply-recomputed", Native("kv/lost-replies.toml"), FIRST, "line"),
    ("raft.no-fast-backup", Native("raft/figure-8.toml"), 60, "line"),
    ("ring.executes-again", Native("ring/deletes.toml"), 30, "bundle"),
    ("txn.no-commit-wait", Native("txn/clocks.toml"), FIRST, "shrunk"),
    ("lock.anyone-releases", Native("lock/expiry.toml"), 100, "line"),
    ("pb.stale-read", Native("primary_backup/swarm.toml"), FIRST, "line"),
    ("journal.refused-is-failed", Native("journal/swarm.toml"), 600, "shrunk"),
    ("wal.last-search-wins", Native("journal/recovery-swarm.toml"), FIRST, "bundle"),
    ("c.lost-update", CRace(), 100, "shrunk"),
    ("c.lock-order", CRace(), 100, "line"),
    ("c.stolen-wakeup", CRace(), FIRST, "line"),
    ("c.early-publish", CRace(), 300, "bundle"),
    ("go.oversell", GoRace("TestOversell"), 100, "shrunk"),
    ("go.double-close", GoRace("TestDoubleClose"), FIRST, "line"),
    ("go.double-load", GoRace("TestDoubleLoad"), 100, "bundle"),
    ("server.no-sync", Server('crash = "server"'), FIRST, "line"),
    ("server.no-directory-sync", Server('crash = "server"'), 50, "bundle"),
    ("server.in-place", Server('crash = "server"'), FIRST, "shrunk"),
    # The window of this bug is so short that a crash at a random time misses it in 2,000 seeds.
    ("server.unlink-first", Server('crash = "server"', 'when.syscall_entry = "renameat"'), FIRST, "line"),
    ("server.ignored-error", Server('disk_full = { nodes = "server", free = "0B" }'), 100, "line"),
]


def compile_c(source, name, edited, fixed):
    case = name.partition(".")[2].upper().replace("-", "_")
    macros = [f"-DCASE={case}", f"-DLOGS={edited:d}", f"-DFIXED={fixed:d}"]
    subprocess.run(["cc", "-g", "-O1", "-pthread", *macros, HERE / source, "-o", "program"], check=True)


def run(dst, command, *arguments):
    line = [dst, command, "--jobs", "1", *arguments]
    result = subprocess.run(line, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if os.environ.get("VERBOSE"):
        print(f"$ {shlex.join(line)}\n{result.stderr}{result.stdout}", file=sys.stderr)
    if result.returncode not in (0, 1, 4):
        raise RuntimeError(f"`dst {command}` exited with {result.returncode}: {result.stderr.strip()}")
    return result.stdout


def find(dst, subject, seeds, options):
    """Returns the scenario and the name of a failing run, as the search prints them."""
    if seeds != FIRST:
        attempts = [["--seeds", str(seeds)]]
    elif isinstance(subject, (CRace, GoRace)):
        # `dst test` cannot stop at a failing seed, so the search grows until it has one.
        attempts = [["--seeds", str(2**power)] for power in range(1, 11)]
    else:
        attempts = [["--seeds", "2000", "--fail-fast"]]
    for attempt in attempts:
        if match := re.search(r"dst replay (\S+) (\d+@\w+)", run(dst, *subject.search(attempt + options))):
            return match.groups()
    raise RuntimeError("the search has not found the bug")


def measure(dst, name, subject, seeds, form):
    """Returns the failing seed, and the answers after the harmless edit and after the fix."""
    planted = subject.prepare(name, edited=False, fixed=False)
    bundles = ["--bundles", "bugs", "--no-shrink"] if form == "bundle" else []
    failure = find(dst, subject, seeds, planted + bundles)
    seed = int(failure[1].partition("@")[0])
    if form == "shrunk":
        run(dst, "shrink", *failure, *planted, "--shrink-runs", "100", "--output", "small.toml")
        failure = ["small.toml"]
    elif form == "bundle":
        failure = [str(min(Path("bugs").glob("*/report.json")).parent)]
    # A failing retest saves its run, and the other retest must not learn from that.
    shutil.copytree("../store", "../first-store")
    answers = []
    for fixed in (False, True):
        shutil.rmtree("../store")
        shutil.copytree("../first-store", "../store")
        planted = subject.prepare(name, edited=not fixed, fixed=fixed)
        answers.append(json.loads(run(dst, "retest", *failure, *planted, "--json")))
    return seed, *answers


def describe(answer):
    is_other = answer["verdict"] == "fails" and answer["failure"]["signature"] != answer["signature"]
    return f"{'other failure' if is_other else answer['verdict']} ({answer['passed']})"


def cpu_seconds():
    return sum(os.times()[:4])


def main():
    names = sys.argv[2:]
    if len(sys.argv) < 2 or not shutil.which(sys.argv[1]) or set(names) - {bug[0] for bug in BUGS}:
        sys.exit(f"{__doc__}\nThe names are {', '.join(bug[0] for bug in BUGS)}.")
    dst = os.path.abspath(shutil.which(sys.argv[1]))
    bugs = [bug for bug in BUGS if not names or bug[0] in names]
    wrongly_fixed = rightly_fixed = errors = 0
    print(ROW.format("bug", "seeds", "form", "old rate", "old seed", "harmless edit", "real fix", "CPU s"))
    for name, subject, seeds, form in bugs:
        began = cpu_seconds()
        with tempfile.TemporaryDirectory() as directory:
            os.environ.update(DST_STORE=f"{directory}/store", NO_COLOR="1")
            os.mkdir(f"{directory}/project")
            os.chdir(f"{directory}/project")
            try:
                seed, edited, fixed = measure(dst, name, subject, seeds, form)
            except RuntimeError as error:
                errors += 1
                print(f"{name}: {error}", flush=True)
                continue
            finally:
                os.chdir(HERE)
        wrongly_fixed += edited["verdict"] == "fixed"
        rightly_fixed += fixed["verdict"] == "fixed"
        rate = "{failed}/{runs}".format(**fixed["before"])
        # Only an edit that loses the old seed puts the search to the test.
        old_seed = "kept" if edited.get("seed") == seed and edited["needed"] is None else "lost"
        cells = [rate, old_seed, describe(edited), describe(fixed), f"{cpu_seconds() - began:.1f}"]
        print(ROW.format(name, str(seeds), form, *cells), flush=True)
    print("\nThe numbers in parentheses count the seeds that passed.")
    print(f'"fixed" after a harmless edit: {wrongly_fixed} of {len(bugs)}')
    print(f'"fixed" after the real fix: {rightly_fixed} of {len(bugs)}')
    print(f"not measured: {errors}\nCPU seconds: {cpu_seconds():.0f}")
    sys.exit(1 if errors else 0)


if __name__ == "__main__":
    main()
