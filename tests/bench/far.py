#!/usr/bin/env python3
"""Followers that are far away: PUT of 256 bytes with both followers near, one far, and both far, in turn.

The leader is near the clients.  "Far" is a network namespace behind a wire (wire.c) on which a round trip
takes --delay milliseconds.  All of it is in namespaces of this program's own; needs root.
"""
import argparse
import os
import subprocess
import sys

from clusters import Location, BenchError, add_flags, run, progress, systems
from report import median, render
from rows import Row

INSIDE = "HOLDFAST_BENCH_INSIDE"
NEAR, FAR = "10.78.0.1", "10.78.0.2"


def enter():
    """Runs this program again in a network namespace that ends with it."""
    os.environ["HOLDFAST_INSECURE"] = "true" # the nodes are alone in their namespaces
    if os.environ.get(INSIDE):
        ip("link set lo up")
        return
    if os.geteuid() != 0:
        raise BenchError("far nodes need network namespaces: run as root")
    os.environ[INSIDE] = "1"
    os.execvp("unshare", ["unshare", "--net", sys.executable, *sys.argv])


def ip(words, inside=()):
    subprocess.run([*inside, "ip", *words.split()], check=True)


class Wire:
    def __init__(self, program, delay_ms, mbit):
        half = int(delay_ms * 500)
        self.process = subprocess.Popen([program, str(half), str(mbit)], stdout=subprocess.PIPE, text=True)
        if self.process.stdout.readline() != "ready\n":
            raise BenchError("the wire does not work; is there a /dev/net/tun?")
        self.inside = ["nsenter", f"--net=/proc/{self.process.pid}/ns/net"]
        for device, address, inside in (("near", NEAR, ()), ("far", FAR, self.inside)):
            ip(f"addr add {address}/24 dev {device}", inside)
            ip(f"link set {device} up mtu 1500 txqueuelen 10000", inside)
        ip("link set lo up", self.inside)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()


def measure(args, wire):
    near, far = Location(NEAR), Location(FAR, wire.inside)
    layouts = {"both near": [near] * 3, "one far": [near, near, far], "both far": [near, far, far]}
    results = {}
    for connections in args.connections:
        for _ in range(args.rounds):
            for name, make in systems(args).items():
                for layout, locations in layouts.items():
                    with make(locations) as cluster:
                        cluster.lead(0)
                        measured = Row("far", "put", connections).measure(cluster, args.seconds)
                    results.setdefault((connections, name, layout), []).append(measured)
                    progress(f"{connections:4} connections  {name:9} {layout:10} {measured['rate']:8.0f}/s"
                        f"  p50 {measured['p50_us'] / 1000:6.1f}  p99 {measured['p99_us'] / 1000:6.1f} ms"
                        f"  elections {measured['elections']}")
    return results


def show(results, markdown):
    lines = [["connections", "system", "followers", "per s", "p50 ms", "p99 ms", "of both near"]]
    for (connections, name, layout), runs in results.items():
        rate, p50, p99 = (median(runs, what) for what in ("rate", "p50_us", "p99_us"))
        baseline = median(results[connections, name, "both near"], "rate")
        lines.append([str(connections), name, layout, f"{rate:,.0f}", f"{p50 / 1000:.1f}", f"{p99 / 1000:.1f}",
                      f"{rate / baseline:.2f}"])
    return render(lines, markdown)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser)
    parser.add_argument("--wire", default="tests/bench/wire", metavar="PROGRAM")
    parser.add_argument("--delay", type=float, default=20, help="of a round trip, in milliseconds")
    parser.add_argument("--mbit", type=int, default=1000, help="what the wire carries a second, in megabit")
    parser.add_argument("--connections", type=lambda text: [int(n) for n in text.split(",")], default=[64, 256])
    args = parser.parse_args()
    enter()
    with Wire(os.path.abspath(args.wire), args.delay, args.mbit) as wire:
        print(show(measure(args, wire), args.markdown))


if __name__ == "__main__":
    run("far", main)
