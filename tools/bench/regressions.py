#!/usr/bin/env python3
"""Usage: tools/bench/regressions.py DST DIRECTORY [BUG...]

This benchmark finds rare planted bugs in the swarms, keeps each with `dst replay --keep`, and measures the scenario
that results. It prints one line for each bug. The scenarios go into DIRECTORY, and one that is there already is used.
"""

import json
import os
import random
import re
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import Any

SCENARIOS = Path(__file__).resolve().parents[2] / "scenarios"
ROW = "{:34} {:>6} {:>6} {:>6} {:>8} {:>6} {:>6}"

# Each planted bug, and its system. They were drawn by lot from those whose swarm declares at least 400 seeds.
BUGS = {
    "dfs.location-cache-never-expires": "dfs",
    "mapreduce.temp-files-leak": "mapreduce",
    "mapreduce.unknown-is-failed": "mapreduce",
    "pb.old-ping-deposes": "primary_backup",
    "pb.stale-read": "primary_backup",
    "raft.log-cut-before-snapshot": "raft",
    "raft.no-fast-backup": "raft",
    "raft.read-numbers-reused": "raft",
    "raft.server-without-log-is-new": "kv",
    "raft.stale-vote-counts": "raft",
    "rsm.late-command-executed": "kv",
    "txn.deposed-commits": "txn",
}

# The search has seen none of these.
UNUSED_SEEDS = "--seeds=9000..9200"
EDITS = 10
MILLISECONDS = {"us": 0.001, "ms": 1, "s": 1000}


def dst(*arguments: object) -> dict[str, Any]:
    """Returns the last object that a command prints."""
    ended = subprocess.run([sys.argv[1], *map(str, arguments), "--json"], capture_output=True, text=True, check=False)
    last: dict[str, Any] = json.loads(ended.stdout.splitlines()[-1])
    return last


def cpu_seconds() -> float:
    times = os.times()
    return times.children_user + times.children_system


def harmless_edit(system: str, settings: dict[str, Any], dice: random.Random) -> str:
    """Changes the latency, which shifts each run, and two timers of the system by up to 30%."""
    (description,) = (it for it in dst("list")["systems"] if it["name"] == system)
    timers = {}
    for parameter in description["parameters"]:
        *tables, key = parameter["name"].split(".")
        table = settings
        for name in tables:
            table = table.get(name, {})
        duration = re.fullmatch(r"(\d+)(us|ms|s)", str(table.get(key, parameter.get("default"))))
        if duration and parameter.get("swarm"):
            timers[parameter["name"]] = int(duration[1]) * MILLISECONDS[duration[2]]

    text = f'network.latency = {{ uniform = ["{dice.randint(80, 200)}us", "{dice.randint(400, 1200)}us"] }}\n'
    for name in dice.sample(sorted(timers), min(2, len(timers))):
        text += f'system.{name} = "{round(1000 * timers[name] * dice.uniform(0.7, 1.3))}us"\n'
    return text


def count_of_bug(summary: dict[str, Any], signature: str) -> int:
    return sum(failure["count"] for failure in summary["failures"] if failure["signature"] == signature)


def measure(bug: str, system: str, directory: Path) -> str:
    swarm = SCENARIOS / system / "swarm.toml"
    planted = f"--planted={bug}"
    kept = directory / f"{bug}.toml"
    seconds = "-"
    if not kept.exists():
        failures = dst("sweep", swarm, planted, "--seeds=2500", "--fail-fast")["failures"]
        if not failures:
            return f"{bug}: not found"
        before = cpu_seconds()
        dst("replay", swarm, failures[0]["seed"], planted, "--keep", kept)
        seconds = str(round(cpu_seconds() - before))

    file = tomllib.loads(kept.read_text())
    replay = file["replay"]
    if "seeds" not in replay:
        return f"{bug}: only the run is kept"
    plain = directory / "plain.toml"
    plain.write_text(kept.read_text().split("[replay]")[0])

    dice = random.Random(bug)
    edited = directory / "edited.toml"
    caught: list[bool] = []
    while len(caught) < EDITS:
        edited.write_text('extends = "plain.toml"\n' + harmless_edit(system, file["system"], dice))
        summary = dst("sweep", edited, planted, f"--seeds={replay['seed']}..{replay['seed'] + replay['seeds']}")
        # Timers constrain each other.
        if summary["verdict"] != "bad-input":
            caught.append(count_of_bug(summary, replay["failure"]) > 0)

    in_swarm = count_of_bug(dst("sweep", swarm, planted, UNUSED_SEEDS), replay["failure"])
    in_kept = count_of_bug(dst("sweep", plain, planted, UNUSED_SEEDS), replay["failure"])
    without_bug = dst("sweep", plain, UNUSED_SEEDS)["failed"]
    return ROW.format(bug, seconds, in_swarm, in_kept, without_bug, len(file.get("fault", [])), sum(caught))


def main() -> None:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    directory = Path(sys.argv[2])
    directory.mkdir(parents=True, exist_ok=True)
    os.environ["DST_STORE_LIMIT"] = "0"
    print("Failing seeds of 200: in the swarm, in the kept scenario, and in that without the bug.")
    print(ROW.format("bug", "CPU s", "swarm", "kept", "no bug", "faults", "edits"))
    for bug in sys.argv[3:] or BUGS:
        print(measure(bug, BUGS[bug], directory), flush=True)


if __name__ == "__main__":
    main()
