#!/usr/bin/env python3
"""Sweeps a preset, and prints the operations that succeed before the heal and the faults, per CPU second.

It also counts the different configurations of the clients among the runs.

Usage: presets.py DST PRESET FIRST..END FLAG...

PRESET is a name or an absolute path, FIRST..END are the seeds, and the flags are those of `dst sweep`. To compare two
builds, run both at once.
"""

import json
import re
import subprocess
import sys
import tempfile

# The counter `during.RULE` counts the operations that succeed during a fault. To count all operations before the heal,
# the scenario adds a harmless fault that lasts from the start until then.
SCENARIO = """
extends = {preset}
expect.sweep."during.main".min = 1

[[fault]]
name = "main"
at = "0s"
do.clock = {{ nodes = "client-0", drift_ppm = 1 }}
"""


# This has the same draws in `[system]`, and its plan needs no setup.
WITHOUT_SETUP = """
extends = [{preset}, "-swarm", "-expect"]
workload = []
"""

# The draws that configure the clients, whether a setup or a run makes them.
OF_CLIENTS = re.compile(
    r"system\.(roles\.client\.(env|history|value_bytes)"
    r"|settings\.(extreme_ids|initial_keys|isolation|largest_value|leases_in_writes|revisions_in_writes))"
)


def last_object(*command):
    """Runs `dst`, and returns the last object of its output."""
    ended = subprocess.run([*command, "--json"], stdout=subprocess.PIPE)
    if not ended.stdout.strip():
        # There is no summary, and `dst` has printed the reason to its standard error.
        sys.exit(ended.returncode)
    return json.loads(ended.stdout.splitlines()[-1])


def configuration(dst, scenario, seed):
    draws = last_object(dst, "check", scenario, "--plan", f"--seed={seed}")["draws"]
    return frozenset((path, value) for path, value in draws.items() if OF_CLIENTS.match(path))


def main():
    dst, preset, seeds, *flags = sys.argv[1:]
    first, end = map(int, seeds.split(".."))
    with tempfile.NamedTemporaryFile("w", suffix=".toml") as scenario:
        scenario.write(SCENARIO.format(preset=json.dumps(preset)))
        scenario.flush()
        summary = last_object(dst, "sweep", scenario.name, "--jobs=1", f"--seeds={first}..{end}", *flags)
    with tempfile.NamedTemporaryFile("w", suffix=".toml") as scenario:
        scenario.write(WITHOUT_SETUP.format(preset=json.dumps(preset)))
        scenario.flush()
        configurations = {configuration(dst, scenario.name, seed) for seed in range(first, first + summary["runs"])}
    seconds = summary["cpu_seconds"]
    counters = summary["counters"]

    # The swarm's rules start both faults and actions, such as a backup. The actions are reported separately.
    injections = sum(count for name, count in counters.items() if name.startswith("rule.swarm-"))
    faults = injections - counters.get("action", 0)
    obligations = summary["scenarios"][0]["obligations"]
    actions = [obligation for obligation in obligations if obligation["kind"] == "action"]
    attempted = sum(action["attempts"] for action in actions)
    completed = sum(action["effects"] for action in actions)

    print(f"{summary['runs']} runs in {seconds:.0f} CPU s, with {len(configurations)} configurations of the clients")
    print(f"per CPU s: {counters['during.main'] / seconds:.1f} operations, {faults / seconds:.2f} faults")
    print(f"{completed} of {attempted} actions completed")
    for failure in summary["failures"]:
        print(f"{failure['count']} runs with {failure['signature']}, such as seed {failure['seed']}")
    for known in summary["scenarios"][0].get("known_bugs", []):
        print(f"{known['runs']} runs with a known bug: {known['bug']['description']}")


if __name__ == "__main__":
    main()
