#!/usr/bin/env python3
"""What many keys cost: three nodes with 10 million keys, in turn with three that have 10 thousand, on the same disk.

Each turn starts the nodes after a clean stop, measures the time until each serves and its memory, writes to random keys
through wrk, and stops the nodes.  With --against the turns alternate between two programs, too.

The states are made by make_state and `holdfast restore`, and stay in --directory for the next run: about 10 GB.  Remove it
in the end.
"""
import argparse
import json
import os
import re
import shlex
import shutil
import subprocess
import threading
import time

from clusters import LOCALHOST, Holdfast, BenchError, add_flags, free_ports, get_json, run, run_wrk, progress
from memory import anonymous_bytes, private_bytes
from report import median, render

MIB = 1 << 20


class PersistentCluster(Holdfast):
    """Three nodes whose directories and ports are kept, to be started again and again by any program."""

    def __init__(self, directory, keys, program, flags, name):
        self.keys, self.name = keys, name
        self.program, self.flags = os.path.abspath(program), shlex.split(flags)
        directory = os.path.join(os.path.abspath(directory), str(keys))
        ports_file = os.path.join(directory, "ports")
        if os.path.exists(ports_file):
            with open(ports_file, encoding="ascii") as file:
                self.assign_addresses([LOCALHOST] * 3, directory, json.load(file))
        else:
            self.assign_addresses([LOCALHOST] * 3, directory, free_ports(6))

    def prepare(self, maker):
        ports_file = os.path.join(self.directory, "ports")
        if os.path.exists(ports_file):
            return
        progress(f"making {self.keys} keys in {self.directory}")
        shutil.rmtree(self.directory, ignore_errors=True)
        os.makedirs(self.directory)
        subprocess.run([os.path.abspath(maker), f"{self.directory}/maker", str(self.keys), "256"], check=True)
        for i in range(3):
            subprocess.run([self.program, "restore", f"{self.directory}/maker/state/data.mdb", *self.where(i)],
                           check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        shutil.rmtree(f"{self.directory}/maker")
        with open(ports_file, "w", encoding="ascii") as file:
            json.dump([int(address.rsplit(":", 1)[1]) for address in self.raft + self.urls], file)

    def start_timed(self):
        """Seconds until each serves; the longest."""
        longest = 0.0
        for i in range(3):
            began = time.monotonic()
            self.start(i)
            while True:
                try:
                    get_json(f"{self.urls[i]}/status")
                    break
                except (OSError, ValueError):
                    if self.processes[i].poll() is not None or time.monotonic() > began + 60:
                        raise BenchError(f"node {i + 1} does not start; see {self.directory}") from None
                    time.sleep(0.002)
            longest = max(longest, time.monotonic() - began)
        return longest


def write_bytes(cluster):
    total = 0
    for process in cluster.processes:
        with open(f"/proc/{process.pid}/io", encoding="ascii") as io:
            total += int(re.search(r"^write_bytes: (\d+)", io.read(), re.M).group(1))
    return total


class MemorySampler(threading.Thread):
    """Samples the nodes' peak memory."""

    def __init__(self, processes):
        super().__init__()
        self.processes, self.peak, self.over = processes, 0, threading.Event()

    def run(self):
        while not self.over.wait(0.1):
            self.peak = max([self.peak] + [anonymous_bytes(p.pid) for p in self.processes])

    def end(self):
        self.over.set()
        self.join()
        return self.peak


def load(cluster, args):
    leader = cluster.await_leader()
    sampler = MemorySampler(cluster.processes)
    cpu, written = cluster.cpu_seconds(), write_bytes(cluster)
    sampler.start()
    result = run_wrk(cluster.urls[leader], "holdfast", "put", args.connections, args.seconds, keys=cluster.keys,
                     prefix="key-%08d", requests=65536)
    requests = max(1, result["requests"])
    result["cpu_ms"] = (cluster.cpu_seconds() - cpu) * 1000 / requests
    result["disk_kib"] = (write_bytes(cluster) - written) / 1024 / requests
    result["peak"] = sampler.end() / MIB
    result["loaded"] = private(cluster)
    return result


def private(cluster):
    return max(private_bytes(p.pid) for p in cluster.processes) / MIB


def turn(cluster, args):
    start = cluster.start_timed()
    try:
        cluster.await_leader()
        time.sleep(2)
        idle = private(cluster)
        result = load(cluster, args) if args.seconds > 0 else {}
        time.sleep(args.rest)
        result.update(start=start, idle=idle, after=private(cluster))
    finally:
        began = time.monotonic()
        cluster.stop()
        result["stop"] = time.monotonic() - began
    return result


COLUMNS = (("rate", "per s", 0), ("p50_us", "p50 µs", 0), ("p99_us", "p99 µs", 0), ("max_us", "max µs", 0),
           ("cpu_ms", "CPU s/1000", 3), ("disk_kib", "disk KiB each", 1), ("start", "start s", 3), ("stop", "stop s", 2),
           ("idle", "idle MiB", 1), ("loaded", "loaded MiB", 1), ("peak", "peak MiB", 1), ("after", "after MiB", 1))


def show(results, args):
    lines = [["system", "keys", *(title for _, title, _ in COLUMNS)]]
    for (name, keys), runs in results.items():
        values = [(median(runs, what), digits) for what, _, digits in COLUMNS]
        lines.append([name, f"{keys:,}", *("-" if v is None else f"{v:,.{digits}f}" for v, digits in values)])
    print(render(lines, args.markdown))
    for name in {name for name, _ in results}:
        if args.seconds > 0 and args.few > 0:
            ratio = median(results[name, args.keys], "rate") / median(results[name, args.few], "rate")
            print(f"{name}: rate with {args.keys:,} keys / with {args.few:,}: {ratio:.2f}")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser)
    parser.add_argument("--make-state", default="tests/bench/make_state", metavar="PROGRAM")
    parser.add_argument("--keys", type=int, default=10 * 1000 * 1000)
    parser.add_argument("--few", type=int, default=10 * 1000, help="0: none")
    parser.add_argument("--connections", type=int, default=64)
    parser.add_argument("--rest", type=float, default=5, help="seconds from the load to the last memory sample")
    args = parser.parse_args()
    programs = {"holdfast": (args.holdfast, args.holdfast_flags)}
    if args.against:
        programs["against"] = (args.against, args.against_flags)
    results = {}
    for keys in (args.few, args.keys):
        if keys > 0:
            PersistentCluster(args.directory, keys, args.holdfast, "", "maker").prepare(args.make_state)
    for _ in range(args.rounds):
        for name, (program, flags) in programs.items():
            for keys in (args.few, args.keys):
                if keys > 0:
                    measured = turn(PersistentCluster(args.directory, keys, program, flags, name), args)
                    results.setdefault((name, keys), []).append(measured)
                    progress(f"{name:9} {keys:9} keys  {measured.get('rate', 0):8.0f}/s  start {measured['start']:.3f} s"
                        f"  idle {measured['idle']:5.1f}  peak {measured.get('peak', 0):5.1f} MiB")
    show(results, args)


if __name__ == "__main__":
    run("scale", main)
