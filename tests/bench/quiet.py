"""What one client waits for in a cluster of three that has nothing else to do, with a delay between the nodes.

The client is etcd's own, in Go (quiet_load.go), and has no delay to its node. A row alternates between the followers.
The figures are milliseconds: the median of the samples of all rounds, and their 90th percentile in brackets."""

import argparse
import collections
import contextlib
import itertools
import json
import statistics
import subprocess
import time

from clusters import BenchError, add_flags, choose, progress, run, systems
from disks import add_disk_flags, must, on_own_disks
from go_loads import add_go_flags, go_program
from report import render

Row = collections.namedtuple("Row", "name title")
ROWS = [
    Row("put-leader", "put at the leader"),
    Row("put-follower", "put at a follower"),
    Row("get-leader", "get at the leader"),
    Row("get-follower", "get at a follower"),
    Row("get-after-put", "get at a follower, just after a put"),
    Row("watch-leader", "put at the leader, to its watcher"),
    Row("watch-follower", "put at the leader, to a follower's watcher"),
    Row("watch-across", "put at a follower, to the other's watcher"),
    Row("watch-create", "a watch is created at a follower"),
    Row("txn-swap", "get and compare-and-swap at a follower"),
    Row("txn-read", "read-only transaction at a follower"),
    Row("lease-keepalive", "keepalive at a follower"),
    Row("lease-ttl", "time to live at a follower"),
    Row("lease-grant", "grant and put at a follower"),
    Row("lock-free", "a free lock is taken at a follower"),
    Row("lock-pass", "a lock passes between followers"),
    Row("lease-end", "a lease's end is late at a follower's watcher by"),
    Row("rest-lock-free", "REST: a free lock is taken at a follower"),
    Row("rest-lock-pass", "REST: a lock passes between followers"),
    Row("rest-job", "REST: a job passes between followers"),
]
SETTLE_SECONDS = 2  # by then, both systems have finished what they do after a start


@contextlib.contextmanager
def delayed(addresses, args):
    """Yields addresses that lead to the given ones through tests/faults/proxy.c."""
    with subprocess.Popen([args.proxy], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as proxy:

        def ask(command):
            print(command, file=proxy.stdin, flush=True)
            return proxy.stdout.readline().strip()

        # All links have the same delay, so the proxy need not tell the nodes apart.
        ask(f"delay 0 0 {args.round_trip / 2}")
        yield ["127.0.0.1:" + ask(f"link 0 0 {address.split(':')[1]}") for address in addresses]


def sample(cluster, row, args):
    """The milliseconds of each sample."""
    term = cluster.term()
    urls = [cluster.urls[cluster.await_leader()], *cluster.followers()]
    output = must(
        go_program(args, "quiet_load"),
        f"-endpoints={','.join(urls)}",
        f"-round-trip={args.round_trip}ms",
        f"-samples={args.samples if row.name != 'lease-end' else max(2, args.samples // 10)}",  # two seconds each
        f"-limit={args.limit}s",
        row.name,
    )
    if cluster.term() != term:
        raise BenchError(f"{cluster.name} had an election during {row.name}; the machine is too busy")
    return [float(line) for line in output.split()]


def cell(samples):
    if not samples:
        return ""
    return f"{statistics.median(samples):.1f} ({sorted(samples)[len(samples) * 9 // 10]:.1f})"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser)
    add_go_flags(parser)
    add_disk_flags(parser)
    parser.add_argument(
        "--rows", default="*", help="names, with commas, may hold *: " + " ".join(row.name for row in ROWS)
    )
    parser.add_argument("--round-trip", type=float, default=1, metavar="MS", help="between two nodes (1)")
    parser.add_argument("--samples", type=int, default=20, help="of each row, in each round")
    parser.add_argument("--proxy", default="tests/faults/holdfast-proxy", metavar="PROGRAM")
    parser.add_argument("--json", metavar="FILE", help="every sample")
    args = parser.parse_args()
    made, rows = systems(args), choose(ROWS, args.rows)
    results = {row.title: {system: [] for system in made} for row in rows}
    for number, (system, make) in itertools.product(range(args.rounds), made.items()):
        with contextlib.ExitStack() as stack:
            cluster = stack.enter_context(on_own_disks(make(3), args))
            cluster.raft = stack.enter_context(delayed(cluster.raft_listen, args))
            stack.enter_context(cluster).revision()
            time.sleep(SETTLE_SECONDS)
            for row in rows:
                if cluster.dialect == "holdfast" or not row.name.startswith("rest-"):
                    samples = sample(cluster, row, args)
                    results[row.title][system] += samples
                    progress(f"{row.name:15} round {number + 1} {system:9} {cell(samples)}")
    if "etcd" in made:
        print(must("etcd", "--version").splitlines()[0])
    table = [[title, *map(cell, by_system.values())] for title, by_system in results.items()]
    print(
        render([[f"ms; round trip {args.round_trip:g} ms, {args.disk} disk", *made], *table], args.markdown, labels=1)
    )
    if args.json:
        with open(args.json, "w", encoding="utf-8") as file:
            json.dump(results, file, indent=1)


if __name__ == "__main__":
    run("quiet", main)
