#!/usr/bin/env python3
"""How fast Holdfast is compared with etcd, on this machine and this disk.

Three nodes of each (Debian's etcd-server with its default settings, through its JSON gateway) are
started in turn, A B A B, for each row of the table, and driven by the same wrk script.  Medians over the
rounds; ratios are what travels to other machines.  Needs wrk, and etcd-server unless --no-etcd.
"""
import argparse
import json
import time

from clusters import Echo, add_flags, choose, run, progress, systems
from limits import measure_limits, show_limits
from report import table
from rows import ROWS


def measure(args, rows, made):
    turns = {row.name: dict(made) for row in rows}
    for row in rows:
        if not row.compare_with_etcd:
            turns[row.name].pop("etcd", None)
        if row.compare_with_echo and args.limits:
            turns[row.name]["echo"] = lambda _: Echo(args.directory, args.limits)
    results = {row.name: {name: [] for name in turns[row.name]} for row in rows}
    runs, done, began = args.rounds * sum(map(len, turns.values())), 0, time.monotonic()
    for row in rows:
        for _ in range(args.rounds):
            for name, make in turns[row.name].items():
                with make(args.nodes) as cluster:
                    result = row.measure(cluster, args.seconds)
                results[row.name][name].append(result)
                done += 1
                left = (time.monotonic() - began) / done * (runs - done)
                progress(f"{row.name:15} {name:9} {result.get('rate', 0):9.0f}/s  p50 {result['p50_us'] / 1000:7.2f}"
                    f"  p99 {result['p99_us'] / 1000:7.2f} ms   ({done} of {runs}, {left / 60:.1f} min left)")
    return results


def parse():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser)
    parser.add_argument("--rows", default="*", help="names, with commas, may hold *: " + " ".join(r.name for r in ROWS))
    parser.add_argument("--quick", action="store_true", help="one round of three seconds")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--limits", metavar="PROGRAM", help="tests/bench/limits: measures the machine's limits, too")
    parser.add_argument("--json", metavar="FILE", help="every single run")
    args = parser.parse_args()
    if args.quick:
        args.rounds, args.seconds = 1, 3
    return args


def main():
    args = parse()
    results = measure(args, choose(ROWS, args.rows), systems(args))
    limits = measure_limits(args) if args.limits else None
    print(table(results, args.markdown))
    if limits:
        print("\n" + show_limits(limits, args.markdown))
    if args.json:
        with open(args.json, "w", encoding="utf-8") as file:
            json.dump({"rows": results, "limits": limits}, file, indent=1)


if __name__ == "__main__":
    run("bench", main)
