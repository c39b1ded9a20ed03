"""The time of a paged list as the number of pods grows, for three nodes of Holdfast and three of etcd.

Each cluster is filled once, and grows from size to size. At each size, kubernetes_load.go lists all pods in pages of
500, during 1,000 updates a second. A system's series ends at the first size at which it fails, or a list takes longer
than --limit.
"""

import argparse
import json
import time

from clusters import BenchError, add_flags, progress, run, systems
from go_loads import add_go_flags, run_kubernetes_load
from report import plot, render

SETTLE_SECONDS = 2  # by then, both systems have written to disk what the filling has left in memory


def measure(cluster, args, sizes):
    """Yields each number of pods with the median seconds of a list."""
    for before, pods in zip([0, *sizes], sizes):
        try:
            run_kubernetes_load(cluster, args, "fill", first_pod=before, pods=pods)
            time.sleep(SETTLE_SECONDS)
            result = run_kubernetes_load(cluster, args, "list", pods=pods, rate=args.rate, duration=f"{args.seconds}s")
        except BenchError as error:
            print(f"{pods:,} pods: {error}", flush=True)
            return
        progress(f"{cluster.name:9} {pods:9,} pods {result['p50_us'] / 1e6:8.2f} s")
        yield pods, result["p50_us"] / 1e6


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser)
    add_go_flags(parser)
    parser.set_defaults(seconds=3, limit=90)
    parser.add_argument(
        "--pods", default="10000,30000,75000,150000,250000,500000", help="the sizes, in ascending order"
    )
    parser.add_argument("--rate", type=int, default=1000, help="updates a second")
    parser.add_argument("--plot", metavar="FILE.png", help="needs gnuplot")
    parser.add_argument("--json", metavar="FILE")
    args = parser.parse_args()
    sizes, results = [int(word) for word in args.pods.split(",")], {}
    for system, make in systems(args).items():
        with make(3) as cluster:
            results[system] = dict(measure(cluster, args, sizes))
    table = [
        [f"{pods:,}", *(f"{series[pods]:.2f}" if pods in series else "" for series in results.values())]
        for pods in sizes
    ]
    print(render([["pods", *(f"{system}, s" for system in results)], *table], args.markdown), flush=True)
    if args.json:
        with open(args.json, "w", encoding="utf-8") as file:
            json.dump(results, file, indent=1)
    if args.plot:
        plot(
            args.plot,
            f"A list of all pods in pages of 500, during {args.rate:,} updates a second",
            "pods of 3 kB",
            "seconds",
            [(system, "linespoints lw 2 pt 7", series.items()) for system, series in results.items()],
            "set xrange [0:*]",
            "set yrange [0:*]",
            "set key top left",
        )


if __name__ == "__main__":
    run("lists", main)
