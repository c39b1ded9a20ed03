"""The latency of puts that arrive at a fixed rate, for three nodes of Holdfast and three of etcd: as the rate grows,
and while the leader is killed.

steady_load.go does not wait for a put before it sends the next, so an overloaded system cannot slow the load down. A
system's series ends at the first rate at which a put fails, or the median exceeds a second."""

import argparse
import collections
import subprocess
import time

from clusters import BenchError, add_flags, progress, run, systems
from go_loads import add_go_flags, go_program
from report import median, plot, render

Put = collections.namedtuple("Put", "due_s took_s succeeded")
FAILOVER_RATE, KILL_AT_S, FAILOVER_S = 100, 1, 4


def steady_load(args, urls, rate, seconds, meanwhile=lambda: None):
    command = [
        go_program(args, "steady_load"),
        f"-endpoints={','.join(urls)}",
        f"-rate={rate}",
        f"-duration={seconds}s",
    ]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        if process.stdout.readline() != "BEGIN\n":
            raise BenchError("steady_load cannot reach the cluster")
        meanwhile()
        return [Put(*map(float, line.split())) for line in process.stdout]


def at_rate(make, args, rate):
    with make(3) as cluster:
        cluster.revision()
        puts = steady_load(args, cluster.urls, rate, args.seconds)
    times_ms = sorted(1000 * put.took_s for put in puts)
    return {
        "p50": times_ms[len(puts) // 2],
        "p99": times_ms[len(puts) * 99 // 100],
        "is_overloaded": times_ms[len(puts) // 2] > 1000 or not all(put.succeeded for put in puts),
    }


def by_rate(made, args):
    """For each system and rate, the medians of the rounds."""
    results, remaining = {system: {} for system in made}, dict(made)
    for rate in map(int, args.rates.split(",")):
        runs = collections.defaultdict(list)
        for system, make in list(remaining.items()) * args.rounds:
            runs[system].append(at_rate(make, args, rate))
        for system, rounds in runs.items():
            progress(f"{system:9} {rate:6,}/s  p50 {median(rounds, 'p50'):.1f} ms, p99 {median(rounds, 'p99'):.1f} ms")
            results[system][rate] = {what: median(rounds, what) for what in ("p50", "p99")}
            if median(rounds, "is_overloaded"):
                del remaining[system]
    return results


def through_failover(make, args):
    def kill_leader():
        time.sleep(KILL_AT_S)
        cluster.kill(leader)

    with make(3) as cluster:
        cluster.revision()
        leader = cluster.await_leader()
        return steady_load(args, cluster.followers(), FAILOVER_RATE, FAILOVER_S, kill_leader)


def plot_rates(results, path):
    series = [
        (
            f"{system}, {name}",
            f"linespoints lw 2 pt 7 lc {color} dt {dashes}",
            [(rate, at[what]) for rate, at in by.items()],
        )
        for color, (system, by) in enumerate(results.items(), 1)
        for what, name, dashes in (("p50", "median", 1), ("p99", "99th percentile", 2))
    ]
    plot(
        path,
        "Puts of 256 bytes at a fixed rate, sent to all three nodes",
        "puts offered per second",
        "latency, ms",
        series,
        "set logscale y",
        "set key bottom right",
    )


def plot_failovers(results, path):
    series = [
        (f"{system}, {name}", f"points lc {color} {mark}", points)
        for color, (system, puts) in enumerate(results.items(), 1)
        for succeeded, name, mark in ((1, "succeeded", "pt 7 ps 0.5"), (0, "failed", "pt 2"))
        if (points := [(put.due_s - KILL_AT_S, 1000 * put.took_s) for put in puts if put.succeeded == succeeded])
    ]
    plot(
        path,
        f"{FAILOVER_RATE} puts a second to the followers, while the leader gets kill -9",
        "seconds from the kill to the start of the put",
        "time until its answer, ms",
        series,
        "set logscale y",
        "set key top right",
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser)
    add_go_flags(parser)
    parser.set_defaults(seconds=4)
    parser.add_argument(
        "--rates", default="500,1000,2000,3000,4000,6000,8000,10000,12000,14000,16000,20000", help="in ascending order"
    )
    parser.add_argument("--plots", metavar="FOLDER", help="for latency.png and failover.png; needs gnuplot")
    args = parser.parse_args()
    made = systems(args)
    rates, failovers = by_rate(made, args), {system: through_failover(make, args) for system, make in made.items()}
    print(
        render(
            [
                ["", "puts per s", "p50 ms", "p99 ms"],
                *(
                    [system, f"{rate:,}", f"{at['p50']:.1f}", f"{at['p99']:.1f}"]
                    for system, by in rates.items()
                    for rate, at in by.items()
                ),
            ],
            args.markdown,
        )
    )
    for system, puts in failovers.items():
        slowest_s = max(put.took_s for put in puts if put.succeeded)
        print(
            f"{system}: {sum(not put.succeeded for put in puts)} of {len(puts)} puts failed in the failover; "
            f"the slowest other took {1000 * slowest_s:.0f} ms"
        )
    if args.plots:
        plot_rates(rates, f"{args.plots}/latency.png")
        plot_failovers(failovers, f"{args.plots}/failover.png")


if __name__ == "__main__":
    run("latency", main)
