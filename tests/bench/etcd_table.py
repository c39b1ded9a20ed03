"""Holdfast against etcd, under etcd's own `benchmark` program and under the requests of a Kubernetes API server.

Three nodes of each system run in turn, with default settings, and all requests go to the leader. In the rows
`production-*`, `pauses` and `failover`, clients have certificates and use all nodes, and the nodes use TLS with each
other. Each round starts from empty directories. The figures are medians of the rounds, and the range of a ratio is that
of the single rounds.

CPU is the time for one request: of all three nodes, and of the load generator. In the rows of watchers a request is one
event, in the rows of lists a whole list, and in the last two rows a put with all of its events, and the whole catching
up. `generator` is the generator's share of all that CPU time. Where it is high, the generator limits the rate, and the
nodes' CPU says more.

A second table has the rows with faults (fault_loads.py). Its counts are sums over the rounds."""

import argparse
import base64
import collections
import itertools
import json
import resource
import subprocess
import time

import fault_loads
from clusters import BenchError, add_flags, choose, post_json, progress, run, systems
from disks import add_disk_flags, on_own_disks
from go_loads import add_go_flags, run_benchmark, run_kubernetes_load
from report import median, render

# Neighbouring rows with the same `fill` share a cluster. A row whose `fill` is None gets an empty cluster of its own.
Row = collections.namedtuple("Row", "name title fill measure is_secure", defaults=[False])
CONNECTIONS_MAX = 4
SETTLE_SECONDS = 2  # by then, both systems have written to disk what the filling has left in memory
SMALL = "--key-size=32 --val-size=256"
PAGED_KEYS, PAGED_VALUE_BYTES = 20000, 2000
WATCHERS = 1000


def benchmark(clients, total, arguments, total_flag="--total", events_per_request=1):
    def measure(cluster, args):
        requests = max(total // args.shrink, clients)
        words = [
            f"--clients={clients}",
            f"--conns={min(clients, CONNECTIONS_MAX)}",
            *arguments.split(),
            f"{total_flag}={requests}",
        ]
        return run_benchmark(cluster, args, words, requests * events_per_request)

    return measure


def production(clients, connections, total, arguments):
    """A single client uses a follower, as two of three do."""

    def measure(cluster, args):
        requests = max(total // args.shrink, clients)
        words = [f"--clients={clients}", f"--conns={connections}", *arguments.split(), f"--total={requests}"]
        cluster.revision()
        return run_benchmark(cluster, args, words, requests, cluster.urls if clients > 1 else cluster.followers()[:1])

    return measure


def kubernetes(load, rate=0, **sizes):
    def measure(cluster, args):
        return run_kubernetes_load(
            cluster,
            args,
            load,
            rate=rate,
            duration=f"{args.seconds}s",
            **{name: size // args.shrink for name, size in sizes.items()},
        )

    return measure


def pods(count):
    return lambda cluster, args: run_kubernetes_load(cluster, args, "fill", pods=count // args.shrink)


def one_key(cluster, _args):
    cluster.revision()
    post_json(
        f"{cluster.urls[0]}/v3/kv/put",
        {"key": base64.b64encode(b"key-00000000").decode(), "value": base64.b64encode(bytes(256)).decode()},
    )


def paged_keys(cluster, args):
    keys = max(500, PAGED_KEYS // args.shrink)
    cluster.grpc_load(args.grpc_load, "fill", 4, keys, PAGED_VALUE_BYTES, keys)


PUT, GET = f"put {SMALL} --key-space-size=100000", "range key-00000000"
SOME_PODS, MOST_PODS = pods(30000), pods(150000)
ROWS = [
    Row("put-1", "Put, 1 client", None, benchmark(1, 3000, PUT)),
    Row("put-8", "Put, 8 clients", None, benchmark(8, 8000, PUT)),
    Row("put-64", "Put, 64 clients", None, benchmark(64, 30000, PUT)),
    Row("get-64", "Get, 64 clients", one_key, benchmark(64, 60000, GET)),
    Row("page", "a page of 500 values of 2 kB", paged_keys, benchmark(4, 1000, "range key- key. --limit=500")),
    Row(
        "txn-put",
        "transactions of 10 puts",
        None,
        benchmark(16, 10000, f"txn-put --txn-ops=10 {SMALL} --key-space-size=100000"),
    ),
    Row(
        "txn-mixed",
        "ranges with a limit among writes",
        None,
        benchmark(32, 12000, f"txn-mixed {SMALL} --key-space-size=20000 --limit=100"),
    ),
    Row("stm", "STM", None, benchmark(32, 8000, "stm --isolation=s --keys=1000 --keys-per-txn=4")),
    Row("lock-client", "locks, by the client", None, benchmark(16, 1000, "stm --stm-locker=lock-client")),
    Row("lock-rpc", "locks, by the server", None, benchmark(16, 1000, "stm --stm-locker=lock-rpc")),
    Row("keepalive", "keepalives", None, benchmark(64, 60000, "lease-keepalive")),
    # Without --put-rate, the program hangs.
    Row(
        "watch",
        "1,000 watchers of one key",
        None,
        benchmark(
            4, 500, f"watch --streams=10 --watch-per-stream={WATCHERS // 10} --put-rate=100000", "--put-total", WATCHERS
        ),
    ),
    Row(
        "list-30k",
        "a list of 30,000 pods, 1,000 updates a second",
        SOME_PODS,
        kubernetes("list", rate=1000, pods=30000),
    ),
    Row("update", "guarded updates with a watcher", SOME_PODS, kubernetes("update", pods=30000)),
    Row("list-150k-idle", "a list of 150,000 pods, no updates", MOST_PODS, kubernetes("list", pods=150000)),
    Row(
        "list-150k",
        "a list of 150,000 pods, 1,000 updates a second",
        MOST_PODS,
        kubernetes("list", rate=1000, pods=150000),
    ),
    Row(
        "fan-out", "10,000 watchers on 1,000 connections", None, kubernetes("fan-out", watchers=10000, connections=1000)
    ),
    Row("catch-up", "a watcher 100,000 revisions behind", None, kubernetes("catch-up", revisions=100000)),
    Row("production-put-1", "in production: Put, 1 client", None, production(1, 1, 3000, PUT), True),
    Row("production-put-64", "in production: Put, 64 clients", None, production(64, 6, 30000, PUT), True),
    Row("production-put-1000", "in production: Put, 1,000 clients", None, production(1000, 99, 40000, PUT), True),
    Row("production-get-1", "in production: Get, 1 client", one_key, production(1, 1, 6000, GET), True),
    Row("production-get-64", "in production: Get, 64 clients", one_key, production(64, 6, 60000, GET), True),
    Row("production-get-1000", "in production: Get, 1,000 clients", one_key, production(1000, 99, 60000, GET), True),
    Row("pauses", "nodes pause for 0.2 to 0.6 s", None, fault_loads.pauses, True),
    Row("failover", "kill -9 of the leader, 20 times", None, fault_loads.kills, True),
]


def figure(value):
    return "" if value is None else f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def lines(title, by_system):
    """A line for each system, and one with the ratios of the first system to each of the others."""
    for system, runs in by_system.items():
        rate, p50_us, server, generator = (
            median(runs, what) for what in ("rate", "p50_us", "server_us", "generator_us")
        )
        yield [
            title,
            system,
            figure(rate),
            "",
            figure(p50_us and p50_us / 1000),
            figure(server),
            figure(generator),
            f"{generator / (server + generator):.0%}" if generator else "",
            str(sum(result["elections"] for result in runs)),
        ]
    first, *others = by_system
    for other in others:

        def ratio(what):
            ours, theirs = median(by_system[first], what), median(by_system[other], what)
            return f"{ours / theirs:.2f}" if theirs else ""

        rounds = [ours["rate"] / theirs["rate"] for ours, theirs in zip(by_system[first], by_system[other])]
        yield [
            title,
            f"{first} / {other}",
            ratio("rate"),
            f"{min(rounds):.2f} to {max(rounds):.2f}",
            ratio("p50_us"),
            ratio("server_us"),
            ratio("generator_us"),
            "",
            "",
        ]


def fault_lines(title, by_system):
    for system, runs in by_system.items():
        yield [
            title,
            system,
            *(f"{sum(result[what] for result in runs):,}" for what in ("puts", "failed", "applied", "elections")),
            figure(median(runs, "slowest_ms")),
        ]


def has_faults(result):
    return "applied" in result


def summary(result):
    if has_faults(result):
        return f"{result['failed']} of {result['puts']} puts failed, {result['applied']} were applied"
    return (
        f"{figure(result['rate']):>9}/s  CPU µs: nodes {figure(result['server_us'])}, generator"
        f" {figure(result['generator_us'])}"
    )


def print_tables(results, markdown):
    head = [
        "",
        "system",
        "per s",
        "single rounds",
        "p50 ms",
        "nodes' CPU µs",
        "generator's CPU µs",
        "generator",
        "elections",
    ]
    tables = [head], [["", "system", "puts", "failed", "applied", "elections", "slowest, ms"]]
    for title, by_system in results.items():
        is_second = has_faults(next(iter(by_system.values()))[0])
        tables[is_second].extend((fault_lines if is_second else lines)(title, by_system))
    print("\n\n".join(render(table, markdown) for table in tables if len(table) > 1))


def measure(cluster, rows, args):
    """Yields each of the rows, which share their data, with its result."""
    if rows[0].fill:
        rows[0].fill(cluster, args)
        time.sleep(SETTLE_SECONDS / args.shrink)
    for row in rows:
        term = cluster.term()
        result = row.measure(cluster, args)
        yield row, {**result, "elections": cluster.term() - term}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser)
    add_go_flags(parser)
    add_disk_flags(parser)
    parser.set_defaults(seconds=5)
    parser.add_argument(
        "--rows", default="*", help="names, with commas, may hold *: " + " ".join(row.name for row in ROWS)
    )
    parser.add_argument("--shrink", type=int, default=1, help="divides all sizes by up to 50, for a short trial")
    parser.add_argument(
        "--quick", action="store_true", help="one round, with three seconds for each load that has a duration"
    )
    parser.add_argument("--json", metavar="FILE", help="every single run")
    args = parser.parse_args()
    if args.quick:
        args.rounds, args.seconds = 1, 3
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    made, results, failures = systems(args), {}, []
    for _, group in itertools.groupby(choose(ROWS, args.rows), lambda row: (row.fill or row.name, row.is_secure)):
        group = list(group)
        for number, (system, make) in itertools.product(range(args.rounds), made.items()):
            try:
                with on_own_disks(make(3).secured() if group[0].is_secure else make(3), args) as cluster, cluster:
                    for row, result in measure(cluster, group, args):
                        results.setdefault(row.title, {}).setdefault(system, []).append(result)
                        progress(f"{row.name:19} round {number + 1} {system:9} {summary(result)}")
            except (BenchError, OSError) as error:  # the other rows are still worth having
                failures.append(f"{group[0].name}, round {number + 1}: {error}")
                progress(failures[-1])
    if "etcd" in made:
        print(subprocess.check_output(["etcd", "--version"], text=True).splitlines()[0])
    print_tables(results, args.markdown)
    if args.json:
        with open(args.json, "w", encoding="utf-8") as file:
            json.dump(results, file, indent=1)
    if failures:
        raise BenchError("these runs are missing from the table:\n" + "\n".join(failures))


if __name__ == "__main__":
    run("etcd", main)
