"""What size costs: three nodes with default settings grow step by step, and are measured at each step.

    keys    from 10,000 to --keys keys of 256 bytes
    values  from 100 MB to --megabytes of 4 KiB values, or as much as the disk has space for

Each step restarts the nodes, and puts and gets random keys with 64 clients. At the last step come the chores: a full
list, a compaction, a backup and a new member, each after a restart with the page cache as --caches says. Four clients
write meanwhile. An election is a failure."""

import argparse
import glob
import json
import os
import shutil
import subprocess
import time
import urllib.request

from clusters import BenchError, Holdfast, add_flags, get_json, parse_result, post_json, progress, run, wait_until
from memory import PeakHeap
from report import render

MIB = 1 << 20
DISK_PER_BYTE = 15  # generous: four nodes, a snapshot, and the logs, which grow during a transfer
COLUMNS = (
    ("put_rate", "Put per s", 0),
    ("put_p99_ms", "Put p99 ms", 1),
    ("get_rate", "Get per s", 0),
    ("get_p99_ms", "Get p99 ms", 1),
    ("heap_mib", "heap MiB", 0),
    ("start_ms", "start ms", 0),
    ("state_mib", "state MiB", 0),
    ("elections", "elections", 0),
)


def restart(cluster, cold):
    """The milliseconds until the slowest node answers."""
    cluster.stop()
    for path in glob.glob(f"{cluster.directory}/data/*/*/data.mdb") if cold else ():
        with open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    longest = 0.0
    for i, url in enumerate(cluster.urls):
        began = time.monotonic()
        cluster.start(i)
        while True:
            try:
                get_json(f"{url}/status")
                break
            except OSError:
                if cluster.processes[i].poll() is not None or time.monotonic() > began + 60:
                    raise BenchError(f"node {i + 1} does not start") from None
                time.sleep(0.002)
        longest = max(longest, time.monotonic() - began)
    cluster.await_leader()
    cluster.write_once(cluster.urls[-1], seconds=30)
    return longest * 1000


def grow(cluster, args, before, keys, size):
    term = cluster.term()
    cluster.grpc_load(args.grpc_load, "fill", 4, keys, size, keys, before)
    step = {"keys": keys, "elections": cluster.term() - term, "start_ms": restart(cluster, cold=False)}
    term = cluster.term()
    with PeakHeap(cluster.processes) as heap:
        for load in ("get", "put"):
            result = cluster.grpc_load(args.grpc_load, load, 64, keys, size, args.seconds)
            step.update({f"{load}_rate": result["rate"], f"{load}_p99_ms": result["p99_us"] / 1000})
    step["elections"] += cluster.term() - term
    step.update(heap_mib=heap.bytes / MIB, state_mib=get_json(f"{cluster.urls[0]}/stats")["state"]["used_bytes"] / MIB)
    return step


# ---- chores


def full_list(cluster, args, keys, size):
    cluster.grpc_load(args.grpc_load, "list", 1, keys, size, keys)


def compaction(cluster, *_):
    """Until every node has swept."""
    post_json(f"{cluster.urls[0]}/compact", {"to": "now"})
    cluster.wait_swept()


def backup(cluster, *_):
    with urllib.request.urlopen(f"{cluster.urls[cluster.await_leader()]}/snapshot", timeout=3600) as response:
        left, buffer = int(response.headers["Content-Length"]), bytearray(MIB)
        while received := response.readinto(buffer):
            left -= received
    if left != 0:
        raise BenchError("the backup was cut short")


def new_member(cluster, *_):
    """Until it votes. Then it is removed again."""

    def votes():
        if node.poll() is not None:
            raise BenchError(f"the new member has exited with status {node.returncode}")
        return cluster.new_member_votes()

    with cluster.new_member() as (node, _):
        wait_until("joining", votes)


CHORES = {"a full list": full_list, "a compaction": compaction, "a backup": backup, "a new member": new_member}


def do_chore(cluster, args, chore, cache, keys, size):
    restart(cluster, cold=cache == "cold")
    term, began = cluster.term(), time.monotonic()
    with (
        subprocess.Popen(
            cluster.grpc_command(args.grpc_load, "put", 4, keys, size, 24 * 3600), stdout=subprocess.PIPE, text=True
        ) as writers,
        PeakHeap(cluster.processes) as heap,
    ):
        try:
            CHORES[chore](cluster, args, keys, size)
            seconds = time.monotonic() - began
            time.sleep(0.2)  # the writers have started
        finally:
            writers.terminate()
        puts = parse_result(writers.communicate()[0])
    return {
        "chore": chore,
        "cache": cache,
        "seconds": seconds,
        "heap_mib": heap.bytes / MIB,
        "elections": cluster.term() - term,
        **puts,
    }


# ---- results


def show(name, result, markdown):
    print(
        render(
            [
                [name, "", *(title for _, title, _ in COLUMNS)],
                *(
                    [f"{step['keys']:,} keys", "", *(f"{step[what]:,.{digits}f}" for what, _, digits in COLUMNS)]
                    for step in result["steps"]
                ),
            ],
            markdown,
        ),
        end="\n\n",
    )
    print(
        render(
            [
                ["", "page cache", "seconds", "Put p99 ms", "longest ms", "refused", "heap MiB", "elections"],
                *(
                    [
                        c["chore"],
                        c["cache"],
                        f"{c['seconds']:.0f}",
                        f"{c['p99_us'] / 1000:,.1f}",
                        f"{c['max_us'] / 1000:,.0f}",
                        f"{c['refused']:.0f}",
                        f"{c['heap_mib']:.0f}",
                        str(c["elections"]),
                    ]
                    for c in result["chores"]
                ),
            ],
            markdown,
        ),
        end="\n\n",
        flush=True,
    )


def plot(results, path):
    """A row of four panels for each series."""
    panels = (
        ("requests per second", ("put_rate", "get_rate")),
        ("p99, ms", ("put_p99_ms", "get_p99_ms")),
        ("heap, MiB", ("heap_mib",)),
        ("start, ms", ("start_ms",)),
    )
    script = [
        f"set terminal pngcairo size 1280,{300 * len(results)} font 'sans,10'",
        f"set output '{path}'",
        f"set multiplot layout {len(results)},4",
        "set logscale x",
        "set yrange [0:*]",
        "set grid ytics",
        "set format x '%.0s%c'",
        "set offsets 0, 0, graph 0.25, 0",
        "set key horizontal",
    ]
    for name, result in results.items():
        unit = 1 if name == "keys" else result["size"]
        script.append(f"set xlabel '{'keys of 256 B' if name == 'keys' else 'bytes in values of 4 KiB'}'")
        for title, lines in panels:
            script += [
                f"set title '{title}'",
                "plot "
                + ", ".join(
                    f"'-' with linespoints lw 2 pt 7 title '{line[:3].title() if len(lines) > 1 else ''}'"
                    for line in lines
                ),
            ]
            for line in lines:
                script += [*(f"{step['keys'] * unit} {step[line]}" for step in result["steps"]), "e"]
    subprocess.run(["gnuplot"], input="\n".join(script), text=True, check=True)


def measure(args, size, first, last):
    steps, chores, keys = [], [], 0
    with Holdfast(3, args.directory, args.holdfast, args.holdfast_flags) as cluster:
        while keys < last:
            before, keys = keys, min(last, 10 * keys or first)
            progress(f"growing to {keys:,} keys of {size} bytes")
            steps.append(grow(cluster, args, before, keys, size))
            progress("  " + ", ".join(f"{title} {steps[-1][what]:,.{digits}f}" for what, title, digits in COLUMNS))
        for cache in args.caches.split(","):
            for chore in CHORES:
                progress(f"{chore}, {cache}")
                chores.append(do_chore(cluster, args, chore, cache, keys, size))
                progress(
                    f"  {chores[-1]['seconds']:.0f} s, longest Put {chores[-1]['max_us'] / 1000:,.0f} ms, "
                    f"{chores[-1]['elections']} elections"
                )
    return {"size": size, "steps": steps, "chores": chores}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser)
    parser.add_argument("--series", default="keys,values", choices=("keys", "values", "keys,values"))
    parser.add_argument("--keys", type=int, default=10_000_000)
    parser.add_argument("--megabytes", type=int, default=10_000)
    parser.add_argument("--caches", default="warm,cold", choices=("warm", "cold", "warm,cold"))
    parser.add_argument("--plot", metavar="FILE.png", help="needs gnuplot")
    parser.add_argument("--json", metavar="FILE")
    args = parser.parse_args()
    value_bytes = min(args.megabytes * 10**6, shutil.disk_usage(args.directory).free // DISK_PER_BYTE)
    series = {"keys": (256, 10_000, args.keys), "values": (4096, 10**8 // 4096, value_bytes // 4096)}
    results = {}
    for name in args.series.split(","):
        results[name] = measure(args, *series[name])
        show(name, results[name], args.markdown)
    if args.json:
        with open(args.json, "w", encoding="utf-8") as file:
            json.dump(results, file, indent=1)
    if args.plot:
        plot(results, args.plot)
    if any(run["elections"] for result in results.values() for run in result["steps"] + result["chores"]):
        raise BenchError("there were elections")


if __name__ == "__main__":
    run("growth", main)
