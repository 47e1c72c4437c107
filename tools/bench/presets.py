#!/usr/bin/env python3
"""Sweeps a preset, and prints the operations that succeed before the heal and the faults, per CPU second.

Usage: presets.py DST PRESET FLAG...

PRESET is a name or an absolute path, and the flags are those of `dst sweep`. To compare two builds, run both at once.
"""

import json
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


def sweep(dst, preset, flags):
    """Runs the sweep, and returns its summary."""
    with tempfile.NamedTemporaryFile("w", suffix=".toml") as scenario:
        scenario.write(SCENARIO.format(preset=json.dumps(preset)))
        scenario.flush()
        ended = subprocess.run([dst, "sweep", scenario.name, "--jobs=1", "--json", *flags], stdout=subprocess.PIPE)
    if not ended.stdout.strip():
        # There is no summary, and `dst` has printed the reason to its standard error.
        sys.exit(ended.returncode)
    return json.loads(ended.stdout.splitlines()[-1])


def main():
    dst, preset, *flags = sys.argv[1:]
    summary = sweep(dst, preset, flags)
    seconds = summary["cpu_seconds"]
    counters = summary["counters"]

    # The swarm's rules start both faults and actions, such as a backup. The actions are reported separately.
    injections = sum(count for name, count in counters.items() if name.startswith("rule.swarm-"))
    faults = injections - counters.get("action", 0)
    obligations = summary["scenarios"][0]["obligations"]
    actions = [obligation for obligation in obligations if obligation["kind"] == "action"]
    attempted = sum(action["attempts"] for action in actions)
    completed = sum(action["effects"] for action in actions)

    print(f"{summary['runs']} runs in {seconds:.0f} CPU s")
    print(f"per CPU s: {counters['during.main'] / seconds:.1f} operations, {faults / seconds:.2f} faults")
    print(f"{completed} of {attempted} actions completed")
    for failure in summary["failures"]:
        print(f"{failure['count']} runs with {failure['signature']}, such as seed {failure['seed']}")
    for known in summary["scenarios"][0].get("known_bugs", []):
        print(f"{known['runs']} runs with a known bug: {known['bug']['description']}")


if __name__ == "__main__":
    main()
