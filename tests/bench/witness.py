#!/usr/bin/env python3
"""Two nodes and a witness compared with three nodes: complete, and with one member down.

All members share this machine's CPUs and disk.  Only a complete cluster can fail over.
"""
import argparse
import collections

from clusters import Holdfast, add_flags, choose, get_json, progress, run, wait_until
from report import HEAD, line, render
from rows import ROWS, FailOver

WITNESS = 2 # its index
KILLS = 7


class WithWitness(Holdfast):
    def where(self, i):
        return super().where(i) + ["--witness"] * (i == WITNESS)


def follower(cluster):
    return 1 if cluster.await_leader() == 0 else 0


Layout = collections.namedtuple("Layout", "name kind victim")
LAYOUTS = [
    Layout("three nodes", Holdfast, None),
    Layout("three nodes; one down", Holdfast, follower),
    Layout("two and a witness", WithWitness, None),
    Layout("two and a witness; one node down", WithWitness, follower),
    Layout("two and a witness; witness down", WithWitness, lambda _: WITNESS),
]


def has_formed(cluster):
    return all(member["name"] for member in get_json(f"{cluster.urls[cluster.await_leader()]}/cluster/members")["members"])


def measure(args, row, layout):
    progress(f"{row.name:15} {layout.name}")
    with layout.kind(3, args.directory, args.holdfast, args.holdfast_flags) as cluster:
        wait_until("forming the cluster", lambda: has_formed(cluster), 60)
        if layout.victim:
            victim = layout.victim(cluster)
            cluster.kill(victim)
            FailOver.wait_write(cluster, victim)
        return row.measure(cluster, KILLS if isinstance(row, FailOver) else args.seconds)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser, rounds=1)
    parser.set_defaults(seconds=3)
    parser.add_argument("--rows", default="put-1,put-64,get-leader-1,get-leader-64,fail-over", help="as for the table")
    parser.add_argument("--layouts", default="*", help="names, with commas, may hold *")
    args = parser.parse_args()
    results = collections.defaultdict(list)
    for row in choose(ROWS, args.rows):
        for layout in choose(LAYOUTS, args.layouts) * args.rounds:
            if not (layout.victim and isinstance(row, FailOver)):
                results[row.name, layout.name].append(measure(args, row, layout))
    print(render([HEAD, *(line(*names, runs) for names, runs in results.items())], args.markdown))


if __name__ == "__main__":
    run("witness", main)
