"""What ranges, the history and its sweeps cost: three nodes, with a history that is full.

    ranges   CPU for a count of 20,000 keys of 2 kB, and for a page of 500 of them with its count
    written  bytes that a node writes for a Put of 4 KiB and of 64 KiB
    small    rates of PUT and GET with 100,000 keys of 256 bytes
    past     CPU for the oldest of 300,000 versions, and for the first key of a worked-off queue
    steady   files and memory under overwriting, every tenth of --seconds"""
import argparse
import glob
import json
import os
import re
import statistics
import sys
import time

from clusters import HERE, BenchError, add_flags, get_json, progress, run, run_wrk, systems

sys.path.append(os.path.join(HERE, ".."))
# pylint: disable=wrong-import-position
from support.grpc_client import RANGE, Channel

MIB = 1 << 20


def from_proc(cluster, name, pattern):
    """The sum over all nodes of a number in /proc/PID/NAME."""
    total = 0
    for process in cluster.running():
        for path in glob.glob(f"/proc/{process.pid}/{name}"):
            with open(path, encoding="ascii") as file:
                total += int(re.search(pattern, file.read(), re.M)[1])
    return total


def leader_url(cluster):
    return cluster.urls[cluster.await_leader()]


def write(cluster, operations, per_batch):
    """Returns the revision after the first batch."""
    url, revisions = leader_url(cluster), []
    for first in range(0, len(operations), per_batch):
        body = json.dumps({"operations": operations[first:first + per_batch]}).encode()
        revisions.append(get_json(url + "/batch", body, timeout=30)["revision"])
    return revisions[0]


def put(key, size):
    return {"type": "set", "key": key, "value": "v" * size}


def load(cluster, kind, connections, seconds, size, keys):
    result = run_wrk(leader_url(cluster), "holdfast", kind, connections, seconds, size=size, keys=keys,
                     prefix="bench-%06d", requests=min(4 * keys, 128 * MIB // size))
    if result["refused"] or result["errors"]:
        raise BenchError(f"{cluster.name} failed {result['refused'] + result['errors']:.0f} requests")
    return result


def fill_history(cluster, args, size, keys):
    """Every key exists, and more has been written than the history holds."""
    writes = max(keys, args.history_mib * MIB * 5 // 4 // (size + 80))
    write(cluster, [put(f"bench-{i * 7919 % keys:06}", size) for i in range(writes)], min(1000, MIB // size))


def range_cpu_ms(cluster, seconds, **request):
    """The CPU time of all nodes for one Range, and its response."""
    def cpu_ns():
        return from_proc(cluster, "task/*/schedstat", r"^(\d+)")
    host, port = leader_url(cluster)[len("http://"):].split(":")
    channel = Channel((host, int(port)))
    response = channel.call(RANGE, **request)
    before, end, n = cpu_ns(), time.monotonic() + seconds, 0
    while time.monotonic() < end:
        channel.call(RANGE, **request)
        n += 1
    channel.close()
    return (cpu_ns() - before) / n / 1e6, response


def ranges(cluster, args):
    keys = 20000 // args.shrink
    write(cluster, [put(f"/registry/pods/default/pod-{i:06}", 2000) for i in range(keys)], 500)
    time.sleep(2) # the state is flushed
    everything = {"key": b"/registry/pods/", "range_end": b"/registry/pods0"}
    for name, request in (("count", {"count_only": 1}), ("page of 500 with its count", {"limit": 500})):
        cpu, response = range_cpu_ms(cluster, args.seconds / 3, **everything, **request)
        if response["count"] != keys:
            raise BenchError(f"{cluster.name} counts {response['count']} of {keys} keys")
        yield f"{name}: CPU, ms", cpu


def written(cluster, args):
    for size, keys, connections in ((4096, 20000, 64), (65536, 1000, 16)):
        keys //= args.shrink
        fill_history(cluster, args, size, keys)
        time.sleep(2)
        before = cluster.written_bytes()
        result = load(cluster, "put", connections, args.seconds, size, keys)
        time.sleep(2)
        total = cluster.written_bytes() - before
        yield f"Put {size // 1024} KiB: written per node, KiB", total / len(cluster.urls) / result["requests"] / 1024
        yield f"Put {size // 1024} KiB: per second", result["rate"]


def small(cluster, args):
    keys = 100000 // args.shrink
    fill_history(cluster, args, 256, keys)
    for kind in ("put", "get"):
        yield f"{kind.upper()} 256 B: per second", load(cluster, kind, 64, args.seconds, 256, keys)["rate"]


def past(cluster, args):
    n = 300000 // args.shrink
    first = write(cluster, [put("hot", 16)], 1)
    write(cluster, [put("hot", 16)] * n, 100)
    write(cluster, [put(f"queue/{i:06}", 16) for i in range(n + 1)], 1000)
    write(cluster, [{"type": "delete", "key": f"queue/{i:06}"} for i in range(n)], 1000)
    time.sleep(2)
    for name, request in (("plain Get", {"key": b"hot"}),
                          ("oldest version of a hot key", {"key": b"hot", "revision": first}),
                          ("first key of a queue", {"key": b"queue/", "range_end": b"queue0", "limit": 1})):
        cpu, response = range_cpu_ms(cluster, args.seconds / 5, **request)
        if len(response["kvs"]) != 1:
            raise BenchError(f"{cluster.name} does not return the {name}")
        yield f"{name}: CPU, ms", cpu


def steady(cluster, args):
    nodes = len(cluster.urls)
    for step in range(1, 11):
        load(cluster, "put", 64, max(1, args.seconds // 10), 1024, 100000 // args.shrink)
        files = sum(map(os.path.getsize, glob.glob(f"{cluster.directory}/data/*/*/data.mdb")))
        yield f"step {step:2}: files per node, MiB", files / nodes / MIB
        yield f"step {step:2}: heap per node, MiB", from_proc(cluster, "status", r"RssAnon:\s*(\d+)") / nodes / 1024


ROWS = {row.__name__: row for row in (ranges, written, small, past, steady)}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser)
    parser.add_argument("--rows", default="ranges,written,small,past", help="names, with commas")
    parser.add_argument("--shrink", type=int, default=1, help="divides all sizes, for a short trial")
    args = parser.parse_args()
    args.history_mib = 256 // args.shrink
    if not set(args.rows.split(",")) <= set(ROWS):
        raise BenchError(f"no row is called {args.rows}; there are: {' '.join(ROWS)}")
    made, results = systems(args, etcd=False), {}
    for row in args.rows.split(","):
        for number in range(args.rounds):
            for system, make in made.items():
                progress(f"{row}, round {number + 1}: {system}")
                with make(3) as cluster:
                    for name, value in ROWS[row](cluster, args):
                        results.setdefault(name, {}).setdefault(system, []).append(value)
    print(f"{'':44}" + "".join(f"{system:>12}" for system in made) + ("       ratio" if args.against else ""))
    for name, by_system in results.items():
        medians = [statistics.median(values) for values in by_system.values()]
        medians += [medians[0] / medians[1]] if args.against and medians[1] else []
        print(f"{name:44}" + "".join(f"{value:12,.0f}" if value >= 1000 else f"{value:12.3f}" for value in medians))


if __name__ == "__main__":
    run("history", main)
