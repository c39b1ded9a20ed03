"""etcd's gRPC API: three nodes of Holdfast and three of etcd in turn, with default settings, driven by grpc_load.c.

Keys are random. Before the writes are measured, Holdfast's history is filled, so that it compacts as they go; the work
that the filling has left is finished first. etcd never compacts by default, and is spared all that.

CPU is that of all three nodes, and heap the peak of the largest node. The bytes are those that reach the disk for each
request and node, including the flush after the run; nothing else should use that disk."""

import argparse
import collections
import itertools
import json
import subprocess
import time

from clusters import HISTORY_BYTES, add_flags, choose, progress, run, systems
from memory import PeakHeap
from report import median, render

Row = collections.namedtuple("Row", "name title load clients keys size")
ROWS = [
    Row("put-1", "Put 256 B, 1 client", "put", 1, 100000, 256),
    Row("put-64", "Put 256 B, 64 clients", "put", 64, 100000, 256),
    Row("get", "Get 256 B, 64 clients", "get", 64, 100000, 256),
    Row("put-4KiB", "Put 4 KiB, 64 clients", "put", 64, 20000, 4096),
    Row("put-64KiB", "Put 64 KiB, 16 clients", "put", 16, 1000, 65536),
    Row("page", "a page of 500 from 20,000 keys of 2 kB", "page", 4, 20000, 2000),
    Row("count", "a count of them, not cached", "count", 4, 20000, 2000),
]
COLUMNS = (
    ("rate", "per s", 0),
    ("p50_us", "p50 µs", 0),
    ("p99_us", "p99 µs", 0),
    ("cpu_us", "CPU µs", 0),
    ("heap_mib", "heap MiB", 0),
    ("written_kib", "written KiB", 1),
)
FLUSH_SECONDS = 2  # an idle node has flushed by then


def key_count(row, args):
    return max(500, row.keys // args.shrink)


def fill(cluster, row, args):
    keys = key_count(row, args)
    history = HISTORY_BYTES * 5 // 4 // (row.size + 80) if row.load == "put" and cluster.dialect == "holdfast" else 0
    cluster.grpc_load(args.grpc_load, "fill", 4, keys, row.size, max(keys, history // args.shrink))
    time.sleep(FLUSH_SECONDS)
    if history:
        cluster.wait_swept()


def measure(cluster, row, args):
    term, cpu, written = cluster.term(), cluster.cpu_seconds(), cluster.written_bytes()
    with PeakHeap(cluster.processes) as heap:
        result = cluster.grpc_load(args.grpc_load, row.load, row.clients, key_count(row, args), row.size, args.seconds)
    if row.load == "put":
        time.sleep(FLUSH_SECONDS)
        result["written_kib"] = (cluster.written_bytes() - written) / len(cluster.urls) / result["requests"] / 1024
    result.update(
        cpu_us=(cluster.cpu_seconds() - cpu) * 1e6 / result["requests"],
        heap_mib=heap.bytes / (1 << 20),
        elections=cluster.term() - term,
    )
    return result


def lines(title, by_system):
    medians = {system: [median(runs, what) for what, _, _ in COLUMNS] for system, runs in by_system.items()}
    for system, values in medians.items():
        yield [
            title,
            system,
            *("" if value is None else f"{value:,.{digits}f}" for value, (_, _, digits) in zip(values, COLUMNS)),
            f"{sum(result['elections'] for result in by_system[system]):.0f}",
        ]
    first, *others = medians
    for other in others:
        yield [
            title,
            f"{first} / {other}",
            *(f"{a / b:.2f}" if b else "" for a, b in zip(medians[first], medians[other])),
            "",
        ]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser)
    parser.add_argument(
        "--rows", default="*", help="names, with commas, may hold *: " + " ".join(row.name for row in ROWS)
    )
    parser.add_argument("--shrink", type=int, default=1, help="divides all sizes, for a short trial")
    parser.add_argument("--json", metavar="FILE", help="every single run")
    args = parser.parse_args()
    rows, made, results = choose(ROWS, args.rows), systems(args), {}
    for _, same_data in itertools.groupby(rows, lambda row: (row.keys, row.size)):
        same_data = list(same_data)
        for number, (system, make) in itertools.product(range(args.rounds), made.items()):
            with make(3) as cluster:
                fill(cluster, same_data[0], args)
                for row in same_data:
                    result = measure(cluster, row, args)
                    results.setdefault(row.title, {}).setdefault(system, []).append(result)
                    progress(
                        f"{row.name:10} round {number + 1} {system:9} {result['rate']:8.0f}/s"
                        f"  p99 {result['p99_us'] / 1000:7.2f} ms"
                    )
    if "etcd" in made:
        print(subprocess.run(["etcd", "--version"], capture_output=True, text=True, check=True).stdout.splitlines()[0])
    table = [line for title, by_system in results.items() for line in lines(title, by_system)]
    print(render([["", "system", *(title for _, title, _ in COLUMNS), "elections"], *table], args.markdown))
    if args.json:
        with open(args.json, "w", encoding="utf-8") as file:
            json.dump(results, file, indent=1)


if __name__ == "__main__":
    run("grpc", main)
