#!/usr/bin/env python3
"""Usage: tools/bench/retest/run.py PATH_OF_DST [NAME...]

This benchmark finds twenty planted bugs, and asks `dst retest` about each one twice. After a harmless edit the answer
must not be "fixed", and after the real fix it should be. It needs `cc` and Go. Set VERBOSE to see every command.

The harmless edit adds logging or changes a latency. It leaves the bug in place, but changes the run of each seed.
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
# The exit codes by which `dst` reports a verdict, as opposed to an error.
VERDICT_EXIT_CODES = (0, 1, 4)


# The next four classes are the kinds of software under test. Each has two methods:
# - `prepare` writes the software to the current directory, with or without the harmless edit and the fix. It returns
#   the flags with which `dst` must run it.
# - `search_command` returns the arguments with which `dst` searches for the bug.


@dataclass
class Native:
    """An example system with a planted bug."""

    scenario: str

    def prepare(self, name, edited, fixed):
        text = (REPOSITORY / "scenarios" / self.scenario).read_text()
        # The code of a native system cannot be edited here, so its scenario is. A fix must face the original one.
        if edited and not fixed:
            # A latency shifts a run from its start, whereas a duration would change only its end.
            if "[network]\n" not in text:
                text += "\n[network]\n"
            text = text.replace("[network]\n", '[network]\nlatency = { uniform = ["110us", "520us"] }\n')
        Path("scenario.toml").write_text(text)
        return ["--no-planted"] if fixed else ["--planted", name]

    def search_command(self, options):
        return ["sweep", "scenario.toml", *options]


class CRace:
    """A race between threads in `races.c`."""

    def prepare(self, name, edited, fixed):
        compile_c("races.c", name, edited, fixed)
        return []

    def search_command(self, options):
        return ["test", *options, "--", "./program"]


@dataclass
class GoRace:
    """A race between goroutines in `races_test.go`."""

    test: str

    def prepare(self, name, edited, fixed):
        text = (HERE / "races_test.go").read_text()
        for constant, value in [("logs", edited), ("fixed", fixed)]:
            text = text.replace(f"const {constant} = false", f"const {constant} = {json.dumps(value)}")
        Path("races_test.go").write_text(text)
        Path("go.mod").write_text("module example.com/races\n\ngo 1.18\n")
        return []

    def search_command(self, options):
        return ["test", "--run", self.test, *options]


@dataclass
class Server:
    """A bug in `server.c` that shows after a fault."""

    fault: str
    trigger: str = 'at = { draw = ["50ms", "400ms"] }'

    def prepare(self, name, edited, fixed):
        compile_c("server.c", name, edited, fixed)
        Path("scenario.toml").write_text(f"{(HERE / 'server.toml').read_text()}{self.trigger}\ndo.{self.fault}\n")
        return []

    def search_command(self, options):
        return ["sweep", "scenario.toml", *options]


@dataclass
class Bug:
    name: str
    software: object
    # The number of seeds of the search, or FIRST to stop at the first failure.
    seeds: object
    # How `retest` gets the failure: as the "line" that replays it, as a "bundle", or as a "shrunk" scenario.
    form: str


@dataclass
class Measurement:
    failing_seed: int
    # The JSON outputs of `dst retest`.
    after_edit: dict
    after_fix: dict


# A search that stops at its first failure leaves `retest` with the least knowledge of the rate.
FIRST = "first"
BUGS = [
    Bug("rsm.reply-recomputed", Native("kv/lost-replies.toml"), FIRST, "line"),
    Bug("raft.no-fast-backup", Native("raft/figure-8.toml"), 60, "line"),
    Bug("ring.executes-again", Native("ring/deletes.toml"), 30, "bundle"),
    Bug("txn.no-commit-wait", Native("txn/clocks.toml"), FIRST, "shrunk"),
    Bug("lock.anyone-releases", Native("lock/expiry.toml"), 100, "line"),
    Bug("pb.stale-read", Native("primary_backup/swarm.toml"), FIRST, "line"),
    Bug("journal.refused-is-failed", Native("journal/swarm.toml"), 600, "shrunk"),
    Bug("wal.last-search-wins", Native("journal/recovery-swarm.toml"), FIRST, "bundle"),
    Bug("c.lost-update", CRace(), 100, "shrunk"),
    Bug("c.lock-order", CRace(), 100, "line"),
    Bug("c.stolen-wakeup", CRace(), FIRST, "line"),
    Bug("c.early-publish", CRace(), 300, "bundle"),
    Bug("go.oversell", GoRace("TestOversell"), 100, "shrunk"),
    Bug("go.double-close", GoRace("TestDoubleClose"), FIRST, "line"),
    Bug("go.double-load", GoRace("TestDoubleLoad"), 100, "bundle"),
    Bug("server.no-sync", Server('crash = "server"'), FIRST, "line"),
    Bug("server.no-directory-sync", Server('crash = "server"'), 50, "bundle"),
    Bug("server.in-place", Server('crash = "server"'), FIRST, "shrunk"),
    # The window of this bug is so short that a crash at a random time misses it in 2,000 seeds.
    Bug("server.unlink-first", Server('crash = "server"', 'when.syscall_entry = "renameat"'), FIRST, "line"),
    Bug("server.ignored-error", Server('disk_full = { nodes = "server", free = "0B" }'), 100, "line"),
]


def compile_c(source, name, edited, fixed):
    """Builds `./program` with one bug. The name `c.lost-update` selects the case `LOST_UPDATE` of the source."""
    case = name.partition(".")[2].upper().replace("-", "_")
    macros = [f"-DCASE={case}", f"-DLOGS={edited:d}", f"-DFIXED={fixed:d}"]
    subprocess.run(["cc", "-g", "-O1", "-pthread", *macros, HERE / source, "-o", "program"], check=True)


def run(dst, command, *arguments):
    line = [dst, command, "--jobs", "1", *arguments]
    result = subprocess.run(line, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if os.environ.get("VERBOSE"):
        print(f"$ {shlex.join(line)}\n{result.stderr}{result.stdout}", file=sys.stderr)
    if result.returncode not in VERDICT_EXIT_CODES:
        raise RuntimeError(f"`dst {command}` exited with {result.returncode}: {result.stderr.strip()}")
    return result.stdout


def find_failure(dst, bug, options):
    """Returns the scenario and the name of a failing run, as the search prints them."""
    if bug.seeds != FIRST:
        attempts = [["--seeds", str(bug.seeds)]]
    elif isinstance(bug.software, (CRace, GoRace)):
        # `dst test` cannot stop at a failing seed, so the search grows until it has one.
        attempts = [["--seeds", str(2**power)] for power in range(1, 11)]
    else:
        attempts = [["--seeds", "2000", "--fail-fast"]]
    for attempt in attempts:
        output = run(dst, *bug.software.search_command(attempt + options))
        if match := re.search(r"dst replay (\S+) (\d+@\w+)", output):
            return match.groups()
    raise RuntimeError("the search has not found the bug")


def measure(dst, bug):
    """Finds the bug, and retests it after the harmless edit and after the fix."""
    flags = bug.software.prepare(bug.name, edited=False, fixed=False)
    bundle_flags = ["--bundles", "bugs", "--no-shrink"] if bug.form == "bundle" else []
    scenario, run_name = find_failure(dst, bug, flags + bundle_flags)
    seed = int(run_name.partition("@")[0])

    if bug.form == "shrunk":
        run(dst, "shrink", scenario, run_name, *flags, "--max-runs", "100", "--output", "small.toml")
        failure = ["small.toml"]
    elif bug.form == "bundle":
        first_report = min(Path("bugs").glob("*/report.json"))
        failure = [str(first_report.parent)]
    else:
        failure = [scenario, run_name]

    # `measure_in_new_project` has put the store of `dst` beside the project. Keep a copy, from which each retest
    # starts.
    shutil.copytree("../store", "../first-store")
    after_edit = retest(dst, bug, failure, edited=True, fixed=False)
    after_fix = retest(dst, bug, failure, edited=False, fixed=True)
    return Measurement(seed, after_edit, after_fix)


def retest(dst, bug, failure, edited, fixed):
    # A failing retest saves its run in the store, and the other retest must not learn from that.
    shutil.rmtree("../store")
    shutil.copytree("../first-store", "../store")

    flags = bug.software.prepare(bug.name, edited, fixed)
    return json.loads(run(dst, "retest", *failure, *flags, "--json"))


def measure_in_new_project(dst, bug):
    with tempfile.TemporaryDirectory() as directory:
        os.environ.update(DST_STORE=f"{directory}/store", NO_COLOR="1")
        os.mkdir(f"{directory}/project")
        os.chdir(f"{directory}/project")
        try:
            return measure(dst, bug)
        finally:
            os.chdir(HERE)


def describe(answer):
    """The verdict of a retest, and the number of seeds that have passed."""
    is_other = answer["verdict"] == "fails" and answer["failure"]["signature"] != answer["signature"]
    return f"{'other failure' if is_other else answer['verdict']} ({answer['passed']})"


def cpu_seconds():
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


def print_row(bug, measurement, seconds):
    edited = measurement.after_edit
    fixed = measurement.after_fix
    rate = "{failed}/{runs}".format(**fixed["before"])

    # If the old seed still fails after the edit, `retest` needs no search, and leaves `needed` empty. Only an edit that
    # loses the old seed puts the search to the test.
    is_kept = edited.get("seed") == measurement.failing_seed and edited["needed"] is None
    cells = [rate, "kept" if is_kept else "lost", describe(edited), describe(fixed), f"{seconds:.1f}"]
    print(ROW.format(bug.name, str(bug.seeds), bug.form, *cells), flush=True)


def parse_arguments():
    """Returns the path of `dst`, and the bugs to measure."""
    all_names = [bug.name for bug in BUGS]
    dst = shutil.which(sys.argv[1]) if len(sys.argv) > 1 else None
    names = sys.argv[2:] or all_names
    if not dst or any(name not in all_names for name in names):
        sys.exit(f"{__doc__}\nThe names are {', '.join(all_names)}.")
    return os.path.abspath(dst), [bug for bug in BUGS if bug.name in names]


def main():
    dst, bugs = parse_arguments()

    print(ROW.format("bug", "seeds", "form", "old rate", "old seed", "harmless edit", "real fix", "CPU s"))
    measurements = []
    for bug in bugs:
        began = cpu_seconds()
        try:
            measurement = measure_in_new_project(dst, bug)
        except RuntimeError as error:
            print(f"{bug.name}: {error}", flush=True)
            continue
        measurements.append(measurement)
        print_row(bug, measurement, cpu_seconds() - began)

    wrongly_fixed = sum(measurement.after_edit["verdict"] == "fixed" for measurement in measurements)
    rightly_fixed = sum(measurement.after_fix["verdict"] == "fixed" for measurement in measurements)
    errors = len(bugs) - len(measurements)
    print("\nThe numbers in parentheses count the seeds that passed.")
    print(f'"fixed" after a harmless edit: {wrongly_fixed} of {len(bugs)}')
    print(f'"fixed" after the real fix: {rightly_fixed} of {len(bugs)}')
    print(f"not measured: {errors}\nCPU seconds: {cpu_seconds():.0f}")
    sys.exit(1 if errors else 0)


if __name__ == "__main__":
    main()
