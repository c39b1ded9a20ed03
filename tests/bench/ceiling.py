"""CPU time of the leader's node thread for each request, without and with an HTTP thread.

Every request passes that thread, so one second divided by this time is the most that a node can serve, however many processors
it has. That ceiling is computed, not measured. 64 clients use 10,000 keys of 256 bytes."""
import argparse
import itertools
import statistics

from clusters import BenchError, Holdfast, add_flags, progress, run, run_wrk
from report import render
from rows import KEYS, fill

CLIENTS, SIZE = 64, 256
ROWS = ("REST PUT", "REST GET", "gRPC Put", "gRPC Get")
THREADS = (0, 1)


def measure(cluster, row, args):
    api, load = row.lower().split()
    leader = cluster.await_leader()
    term, before = cluster.term(), cluster.loop_cpu_us(leader)
    if api == "rest":
        result = run_wrk(cluster.urls[leader], cluster.dialect, load, CLIENTS, args.seconds, size=SIZE, keys=KEYS)
    else:
        result = cluster.grpc_load(args.grpc_load, load, CLIENTS, KEYS, SIZE, args.seconds)
    if result["refused"] or cluster.term() != term:
        raise BenchError(f"{row}: requests were refused or the leader changed; repeat on an idle machine")
    return (cluster.loop_cpu_us(leader) - before) / max(1, result["requests"])


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser)
    parser.add_argument("--nodes", type=int, default=3)
    parser.set_defaults(seconds=2)
    args = parser.parse_args()
    times = {key: [] for key in itertools.product(ROWS, THREADS)}
    for number, threads in itertools.product(range(args.rounds), THREADS):
        progress(f"round {number + 1}, --http-threads={threads}")
        with Holdfast(args.nodes, args.directory, args.holdfast, f"{args.holdfast_flags} --http-threads={threads}") as cluster:
            fill(cluster)
            cluster.grpc_load(args.grpc_load, "fill", 4, KEYS, SIZE, KEYS)
            for row in ROWS:
                times[row, threads].append(measure(cluster, row, args))
    lines = [["", "no HTTP thread: µs", "ceiling per s (computed)", "one HTTP thread: µs", "ceiling per s (computed)"]]
    for row in ROWS:
        medians = [statistics.median(times[row, threads]) for threads in THREADS]
        lines.append([row, *(cell for us in medians for cell in (f"{us:.1f}", f"{round(1e6 / us, -3):,.0f}"))])
    print(render(lines, args.markdown))


if __name__ == "__main__":
    run("ceiling", main)
