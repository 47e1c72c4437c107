#!/usr/bin/env python3
"""Compares the operations per server CPU second of three real `kv` processes with those of three etcd members.

Both get linearizable gets and durable puts from 64 sessions of one client process, which talks to the leader. Run this
in the root of the repository. It needs Debian's etcd-server, golang-go and golang-etcd-server-dev.
"""

import contextlib
import json
import os
import subprocess
import tempfile
import time
import urllib.request
from pathlib import Path

SECONDS = 10
SESSIONS = 64
ROUNDS = 3
KV = Path("target/real/kv").absolute()


def cpu_seconds(processes):
    stats = [Path(f"/proc/{process.pid}/stat").read_text().split() for process in processes]
    return sum(int(stat[13]) + int(stat[14]) for stat in stats) / os.sysconf("SC_CLK_TCK")


@contextlib.contextmanager
def servers(commands, directory):
    processes = [subprocess.Popen(command, cwd=directory, stderr=subprocess.DEVNULL) for command in commands]
    try:
        time.sleep(4)
        yield processes
    finally:
        for process in processes:
            process.kill()
            process.wait()


def measure(name, processes, load):
    before = cpu_seconds(processes)
    operations = load()
    rate = operations / (cpu_seconds(processes) - before)
    print(f"{name:5} {operations / SECONDS:8,.0f} per second, {rate:8,.0f} per server CPU second", flush=True)
    return rate


def measure_kv(directory):
    subprocess.run([KV, "init"], cwd=directory, check=True, stdout=subprocess.DEVNULL)

    def load():
        command = [KV, "load", "--for", f"{SECONDS}s", "--sessions", str(SESSIONS)]
        with tempfile.TemporaryFile() as history:
            subprocess.run(command, cwd=directory, check=True, stdout=history, stderr=subprocess.DEVNULL)
            history.seek(0)
            return sum(b'"ok"' in line for line in history)

    with servers([[KV, "node", f"server-{nth}"] for nth in range(3)], directory) as processes:
        return measure("kv", processes, load)


def is_leader(url):
    status = json.load(urllib.request.urlopen(f"{url}/v3/maintenance/status", b"{}"))
    return status["leader"] == status["header"]["member_id"]


def measure_etcd(directory, client):
    urls = [f"http://127.0.0.1:{7200 + nth}" for nth in range(3)]
    peers = [f"http://127.0.0.1:{7300 + nth}" for nth in range(3)]
    members = ",".join(f"m{nth}={peer}" for nth, peer in enumerate(peers))
    commands = [
        ["etcd", f"--name=m{nth}", f"--initial-cluster={members}"]
        + [f"--{option}-client-urls={urls[nth]}" for option in ("listen", "advertise")]
        + [f"--{option}-peer-urls={peers[nth]}" for option in ("listen", "initial-advertise")]
        for nth in range(3)
    ]
    with servers(commands, directory) as processes:
        command = [client, str(SECONDS), str(SESSIONS), next(filter(is_leader, urls))]
        return measure("etcd", processes, lambda: int(subprocess.check_output(command)))


def main():
    subprocess.run(["cargo", "real", "kv", "help"], check=True, stdout=subprocess.DEVNULL)
    client = Path("target/real/etcd-load").absolute()
    gopath = {**os.environ, "GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}
    subprocess.run(["go", "build", "-o", client, Path(__file__).with_name("load.go")], check=True, env=gopath)
    for _ in range(ROUNDS):
        # /tmp may be in memory, where a sync costs nothing.
        with tempfile.TemporaryDirectory(dir="target") as directory:
            print(f"ratio {measure_kv(directory) / measure_etcd(directory, client):.1f}")


if __name__ == "__main__":
    main()
