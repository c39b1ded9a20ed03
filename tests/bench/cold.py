"""A state that is larger than memory: three nodes, each in a memory cgroup of its own.  Needs root.

Each system is filled, once with values of 256 bytes and once with 4 KiB.  Then come 64 clients that get warm keys, 64
that get random keys, 64 that put them, and the chores, during which four clients write.  During each, one client gets a
few warm keys.  `loop waits` is the share of the time in which the leader's event loop waited for pages, and `CPU` how
busy the machine was.  `the disk alone` is 64 readers of random pages.  At last the leader is frozen."""

import argparse
import contextlib
import fnmatch
import glob
import json
import os
import re
import signal
import subprocess
import time
import urllib.request

from clusters import (
    BenchError,
    Holdfast,
    Location,
    add_flags,
    get_json,
    parse_result,
    progress,
    run,
    systems,
    wait_until,
)
from growth import backup, compaction, full_list, new_member
from report import render

MIB = 1 << 20
WARM_KEYS = 100
ROW_OVERHEAD = 220  # bytes of state for a key, besides its value


@contextlib.contextmanager
def memory_cgroup(name, size):
    """A Location whose processes share that many bytes, with their page cache."""
    is_v1 = os.path.isdir("/sys/fs/cgroup/memory")
    path = f"/sys/fs/cgroup/{'memory/' if is_v1 else ''}holdfast-bench-{os.getpid()}-{name}"
    try:
        os.mkdir(path)
    except OSError as error:
        raise BenchError(f"cannot create {path}: {error.strerror}; run this as root") from None
    try:
        with open(f"{path}/memory.{'limit_in_bytes' if is_v1 else 'max'}", "w", encoding="ascii") as limit:
            limit.write(str(size))
        yield Location("127.0.0.1", ("sh", "-c", 'echo $$ >"$0" && exec "$@"', f"{path}/cgroup.procs"))
    finally:
        os.rmdir(path)


@contextlib.contextmanager
def clients(cluster, args, load, count, keys, size):
    """Runs them during the block.  Afterwards the dictionary has their result."""
    result = {}
    with subprocess.Popen(
        cluster.grpc_command(args.grpc_load, load, count, keys, size, 24 * 3600), stdout=subprocess.PIPE, text=True
    ) as process:
        try:
            yield result
        finally:
            process.terminate()
        result.update(parse_result(process.communicate()[0]))


def page_wait_seconds(cluster, i):
    with urllib.request.urlopen(f"{cluster.urls[i]}/metrics", timeout=60) as response:
        found = re.search(r"(?m)^holdfast_loop_page_wait_seconds_total (\S+)", response.read().decode())
    return float(found[1]) if found else 0.0


def processor_ticks():
    """Of the machine: the idle ones, and all."""
    with open("/proc/stat", encoding="ascii") as stat:
        ticks = [int(word) for word in stat.readline().split()[1:9]]
    return ticks[3] + ticks[4], sum(ticks)


def watch(cluster, *_):
    """The newer half of the history, which no compaction overtakes."""
    url = cluster.urls[cluster.await_leader()]
    state = get_json(f"{url}/status")
    first = (state["compacted_revision"] + state["revision"]) // 2 + 1
    with urllib.request.urlopen(f"{url}/watch?from_revision={first}", timeout=60) as response:
        if not any(json.loads(line).get("revision", 0) >= state["revision"] for line in response):
            raise BenchError("the watch was cut short")


# A list or a watch holds back a sweep for a minute, so the compaction comes first.
CHORES = {
    "a compaction": compaction,
    "a backup": backup,
    "a new member": new_member,
    "a full list": full_list,
    "a watch": watch,
}


def disk_alone(cluster, args):
    path = glob.glob(f"{cluster.directory}/data/*/state/data.mdb")[0]
    lines = subprocess.check_output([args.disk_reads, path, str(args.seconds), "64"], text=True)
    return [f"{args.seconds}", f"{sum(map(float, re.findall('rate=(.*)', lines))):,.0f}", *[""] * 5]


def measure_row(cluster, args, size, load, action):
    """`load`: the arguments of `clients`, which run until `action` returns; or None."""
    cluster.grpc_load(args.grpc_load, "get", 1, WARM_KEYS, size, 1)
    leader, term = cluster.await_leader(), cluster.term()
    waited, ticks, began = page_wait_seconds(cluster, leader), processor_ticks(), time.monotonic()
    with (
        clients(cluster, args, "get", 1, WARM_KEYS, size) as warm,
        clients(cluster, args, *load, size) if load else contextlib.nullcontext() as others,
    ):
        time.sleep(0.2)  # the clients have started
        action()
    seconds = time.monotonic() - began
    idle, total = (after - before for after, before in zip(processor_ticks(), ticks))
    return [
        f"{seconds:.0f}",
        *((f"{others['rate']:,.0f}", f"{others['max_us'] / 1000:,.0f}") if load else ("", "")),
        f"{warm['p99_us'] / 1000:.1f}",
        f"{(page_wait_seconds(cluster, leader) - waited) / seconds:.0%}",
        f"{1 - idle / total:.0%}",
        str(cluster.term() - term),
    ]


def failover(cluster):
    def accepts_a_write():
        with contextlib.suppress(OSError):
            return cluster.write_once(cluster.urls[leader - 1])

    leader = cluster.await_leader()
    began = time.monotonic()
    cluster.processes[leader].send_signal(signal.SIGSTOP)
    wait_until("the failover", accepts_a_write, seconds=60, every=0.01)
    return [f"{time.monotonic() - began:.1f}", *[""] * 6]


def measure(make, args, size):
    """Yields the rows, and as the last one why the system failed, if it did."""

    def pause():
        time.sleep(args.seconds)

    def is_chosen(name):
        return any(fnmatch.fnmatch(name, pattern) for pattern in args.rows.split(","))

    keys = args.megabytes * 10**6 // (size + ROW_OVERHEAD)
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(
            make([stack.enter_context(memory_cgroup(i, args.memory * MIB)) for i in range(3)])
        )
        rows = {
            "idle": (None, pause),
            "Get, warm keys": (("get", 64, WARM_KEYS), pause),
            "Get": (("get", 64, keys), pause),
            "Put": (("put", 64, keys), pause),
        }
        if isinstance(cluster, Holdfast) and not args.no_chores:
            rows.update(
                {
                    name: (("put", 4, keys), lambda chore=chore: chore(cluster, args, keys, size))
                    for name, chore in CHORES.items()
                }
            )
        name = "filling"
        try:
            progress(f"{cluster.name}: {keys:,} keys of {size} bytes")
            cluster.grpc_load(args.grpc_load, "fill", 4, keys, size, keys)
            for name, row in rows.items():
                if is_chosen(name):
                    yield [name, *measure_row(cluster, args, size, *row)]
            if args.disk_reads and cluster.name == "holdfast" and is_chosen("the disk alone"):
                yield ["the disk alone", *disk_alone(cluster, args)]
            name = "failover"
            if is_chosen(name):
                yield [name, *failover(cluster)]
        except (BenchError, OSError) as error:
            killed = sum(process.poll() == -signal.SIGKILL for process in cluster.processes)
            yield [f"{name}: {f'{killed} of the nodes ran out of memory' if killed else error}", *[""] * 7]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser)
    parser.set_defaults(seconds=60)
    parser.add_argument("--megabytes", type=int, default=2000, help="of each node's state")
    parser.add_argument("--memory", type=int, default=512, help="MiB for each node")
    parser.add_argument("--sizes", default="256,4096", help="of the values")
    parser.add_argument("--disk-reads", help="the program of disk_reads.c")
    parser.add_argument("--rows", default="*", help="titles, with commas, may hold *; for example 'Get*,failover'")
    parser.add_argument("--no-chores", action="store_true")
    args = parser.parse_args()
    for size in map(int, args.sizes.split(",")):
        table = [
            [
                f"values of {size} bytes",
                "",
                "seconds",
                "per s",
                "longest ms",
                "warm p99 ms",
                "loop waits",
                "CPU",
                "elections",
            ]
        ]
        for system, make in systems(args).items():
            for name, *figures in measure(make, args, size):
                table.append([name, system, *figures])
                progress("  " + "  ".join(table[-1]))
        print(render(table, args.markdown), end="\n\n", flush=True)


if __name__ == "__main__":
    run("cold", main)
