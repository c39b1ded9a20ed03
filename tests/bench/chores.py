"""The chores that an operator waits for, on Holdfast and on etcd in turn, with a warm page cache.

    alone   one idle node: a backup, a restore, a defragmentation, a new member, and a compaction after a quarter of the
            values have been overwritten. Holdfast's compaction is timed to the next second. Holdfast also exports and
            imports its keys
    loaded  a member joins three nodes while four clients write

The flags are the defaults, except that etcd shortens its log as if each value had been written by itself. The memory is
the peak of the anonymous pages: of the largest node, and of the command or the new member."""

import argparse
import base64
import contextlib
import json
import os
import shutil
import subprocess
import time

from clusters import BenchError, add_flags, parse_result, post_json, progress, run, systems, wait_until
from memory import PeakHeap
from report import median, render

MIB = 1 << 20
KEY_SIZE = 12  # in grpc_load.c
ETCD_SNAPSHOT_ENTRIES = 10_000
WRITERS = 4
LAST_KEY = base64.b64encode(b"last").decode()


def put_last_key(cluster):
    """Returns the revision."""
    return post_json(f"{cluster.urls[0]}/v3/kv/put", {"key": LAST_KEY}, timeout=60)["header"]["revision"]


def settle():
    time.sleep(2)  # an idle node has flushed by then
    os.sync()


@contextlib.contextmanager
def filled(cluster, args):
    if cluster.dialect == "etcd":
        cluster.flags = [f"--snapshot-count={ETCD_SNAPSHOT_ENTRIES}"]
    with cluster:
        progress(f"{cluster.name}: writing {args.values:,} values to a cluster of {len(cluster.urls)}")
        cluster.grpc_load(args.grpc_load, "fill", 4, args.values, args.value_size, args.values)
        # Those were few entries.  Without more, etcd would send a new member its log instead of a snapshot.
        cluster.grpc_load(args.grpc_load, "fill", 64, 1, 1, min(args.values, ETCD_SNAPSHOT_ENTRIES))
        put_last_key(cluster)
        settle()
        yield cluster


def watch(cluster, process, wait):
    """Time and memory until `wait` returns."""
    began = time.monotonic()
    with PeakHeap(cluster.processes) as nodes, PeakHeap([process]) as own:
        wait()
        seconds = time.monotonic() - began
    return {"seconds": seconds, "node's memory, MiB": nodes.bytes / MIB, "own memory, MiB": own.bytes / MIB}


def command(cluster, *words, then=lambda: None):
    def wait():
        output = process.communicate()[0]
        if process.returncode != 0:
            raise BenchError(f"`{' '.join(words)}` failed: {output}")
        then()

    os.sync()
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        return watch(cluster, process, wait)


def etcdctl(cluster, *words, **more):
    return command(cluster, "etcdctl", f"--endpoints={cluster.urls[0]}", "--command-timeout=1h", *words, **more)


def await_serving(cluster, process, url):
    def serves():
        if process.poll() is not None:
            raise BenchError(f"the new member has exited with status {process.returncode}")
        try:
            return post_json(f"{url}/v3/kv/range", {"key": LAST_KEY, "serializable": True}).get("kvs")
        except OSError:
            return False

    return watch(cluster, process, lambda: wait_until("joining", serves, every=0.05))


def alone(make, args):
    with filled(make(1), args) as cluster:
        file, restored = f"{cluster.directory}/backup", f"{cluster.directory}/restored"
        yield "etcdctl snapshot save", etcdctl(cluster, "snapshot", "save", file)
        size = os.path.getsize(file)
        yield (
            "the backup's size",
            {"MiB": size / MIB, "times the keys and values": size / args.values / (KEY_SIZE + args.value_size)},
        )
        yield "restore", command(cluster, *cluster.restore_command(), file, f"--data-dir={restored}")
        os.remove(file)
        shutil.rmtree(restored)
        os.sync()
        with cluster.new_member() as member:
            yield "a new member, until it serves", await_serving(cluster, *member)
        yield "defragmentation", etcdctl(cluster, "defrag")
        cluster.grpc_load(args.grpc_load, "fill", 4, args.values, args.value_size, args.values * 5 // 4, args.values)
        revision = put_last_key(cluster)
        settle()
        yield "compaction", etcdctl(cluster, "compact", "--physical", revision, then=cluster.wait_swept)
        if cluster.dialect != "etcd":
            tool = f"--endpoints={cluster.urls[0]}"
            yield "export", command(cluster, "sh", "-c", 'exec "$@" >"$0"', file, cluster.program, "export", tool)
            yield "import", command(cluster, cluster.program, "import", file, tool)


def loaded(make, args):
    with filled(make(3), args) as cluster:
        load = (args.grpc_load, "put", WRITERS, args.values, args.value_size)
        before, term = cluster.grpc_load(*load, args.seconds), cluster.term()
        with subprocess.Popen(cluster.grpc_command(*load, 24 * 3600), stdout=subprocess.PIPE, text=True) as writers:
            try:
                with cluster.new_member() as member:
                    result = await_serving(cluster, *member)
                    writers.terminate()
                    during = parse_result(writers.communicate()[0])
            finally:
                writers.kill()
        yield (
            "a fourth member, under load",
            {
                **result,
                "Puts per s before": before["rate"],
                "Puts per s during": during["rate"],
                "Put p99 before, ms": before["p99_us"] / 1000,
                "Put p99 during, ms": during["p99_us"] / 1000,
                "p99 during / before": during["p99_us"] / before["p99_us"],
                "refused Puts": during["refused"],
                "elections": cluster.term() - term,
            },
        )


PARTS = {"alone": alone, "loaded": loaded}


def number(value):
    return f"{value:,.0f}" if value >= 100 or value == int(value) else f"{value:.2f}"


def table(results, names, markdown):
    """`results`: by chore, then by system, a list of runs."""
    lines = [["", "", *names, *(f"{names[0]} / {other}" for other in names[1:])]]
    for chore, runs in results.items():
        for what in runs[names[0]][0]:
            first, *others = (
                sum(result[what] for result in runs[name])
                if what in ("elections", "refused Puts")
                else median(runs[name], what)
                for name in names
                if name in runs
            )
            others += [None] * (len(names) - len(runs))  # etcd comes last
            lines.append(
                [
                    chore,
                    what,
                    *("" if value is None else number(value) for value in (first, *others)),
                    *(f"{first / other:.2f}" if other else "" for other in others),
                ]
            )
    return render(lines, markdown)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser, rounds=1)
    parser.add_argument("--values", type=int, default=220_000)
    parser.add_argument("--value-size", type=int, default=4096, metavar="BYTES")
    parser.add_argument("--only", choices=PARTS)
    parser.add_argument("--json", metavar="FILE", help="every single run")
    args = parser.parse_args()
    made, results = systems(args, needs=["etcdctl"]), {}
    for part in [args.only] if args.only else PARTS:
        for name, make in list(made.items()) * args.rounds:
            for chore, result in PARTS[part](make, args):
                results.setdefault(chore, {}).setdefault(name, []).append(result)
                progress(f"  {chore}: " + "; ".join(f"{what} {number(value)}" for what, value in result.items()))
    if "etcd" in made:
        print(subprocess.check_output(["etcd", "--version"], text=True).splitlines()[0])
    print(table(results, list(made), args.markdown))
    if args.json:
        with open(args.json, "w", encoding="utf-8") as file:
            json.dump(results, file, indent=1)


if __name__ == "__main__":
    run("chores", main)
