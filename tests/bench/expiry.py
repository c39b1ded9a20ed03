#!/usr/bin/env python3
"""Keys with a time to live: the memory that many of them take, and how fast those go that are due at once.

The keys that fall due are put last, in batches of 1,000, each with the time to live that ends at one common moment.
With --spread, they fall due one batch after the other instead, in the order in which they were put.
While they expire, and until the node has also removed their leases, another client puts one key after the other.
"""

import argparse
import concurrent.futures
import time

from clusters import BenchError, Holdfast, add_flags, get_json, progress, run
from memory import PeakHeap
from report import render

BATCH = 1000
PUTS_PER_CHECK = 50
SCATTER = 0x9E3779B97F4A7C15  # odd, so multiplying by it modulo 2^64 gives distinct numbers


def load(args, url, numbers, ttl):
    """Puts the keys with these numbers, and returns the rate.  `ttl(n)` gives the time to live of the batch from key n
    on."""

    def put_batch(first):
        members = f'"type":"set","value":"1","ttl":"{ttl(first)}"'
        names = (
            f"{n * SCATTER % 2**64 if args.scattered else n:016x}"
            for n in range(first, min(first + BATCH, numbers.stop))
        )
        operations = ",".join(f'{{{members},"key":"hits/{name}"}}' for name in names)
        get_json(f"{url}/batch?timeout=60s", f'{{"operations":[{operations}]}}'.encode(), timeout=70)

    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        list(pool.map(put_batch, numbers[::BATCH]))
    return len(numbers) / (time.monotonic() - began)


def timed_put(cluster, url):
    began = time.monotonic()
    cluster.write_once(url, seconds=60)
    return time.monotonic() - began


def write_until_expired(cluster, url, keys_left):
    """Returns the latencies of the other client's puts."""
    latencies = []
    while not latencies or get_json(f"{url}/status")["keys"] > keys_left + 1:
        latencies.append(timed_put(cluster, url))
    return latencies


def write_until_leases_are_removed(cluster, url):
    """Returns the latencies of the other client's puts.  The leases are gone once the log gets no entries besides those
    puts."""
    latencies = []
    while True:
        before = get_json(f"{url}/status")["applied_index"]
        latencies += [timed_put(cluster, url) for _ in range(PUTS_PER_CHECK)]
        if get_json(f"{url}/status")["applied_index"] - before == PUTS_PER_CHECK:
            return latencies


def measure(args, cluster):
    url, lasting = cluster.urls[cluster.await_leader()], args.keys - args.due
    with PeakHeap(cluster.processes) as heap:
        progress(f"putting {lasting:,} keys that last a day")
        rate = load(args, url, range(lasting), lambda _: "24h")
        due_at = time.monotonic() + 3 * args.due / rate + 2
        progress(f"putting {args.due:,} keys that are due in {due_at - time.monotonic():.0f} s")

        def ttl(number):
            deadline = due_at + args.spread * (number - lasting) / args.due
            return f"{max(deadline - time.monotonic(), 1) * 1000:.0f}ms"

        load(args, url, range(lasting, args.keys), ttl)
        if time.monotonic() > due_at:
            raise BenchError("the keys fell due before all of them were put")
        time.sleep(max(due_at - time.monotonic(), 0))
        cpu_s = cluster.cpu_seconds()
        latencies = write_until_expired(cluster, url, lasting)
        took_s = time.monotonic() - due_at
        latencies = sorted(latencies + write_until_leases_are_removed(cluster, url))
        with_leases_s, cpu_s = time.monotonic() - due_at, cluster.cpu_seconds() - cpu_s
    return [
        ["keys with a time to live", f"{args.keys:,}"],
        ["put per s", f"{rate:,.0f}"],
        ["most heap of a node, MiB", f"{heap.bytes / 2**20:.0f}"],
        [f"keys due within {args.spread:g} s" if args.spread else "keys due at once", f"{args.due:,}"],
        ["expired per s", f"{args.due / took_s:,.0f}"],
        ["the same, until their leases are removed too", f"{args.due / with_leases_s:,.0f}"],
        ["CPU of all nodes per expired key, µs", f"{cpu_s / args.due * 1e6:.1f}"],
        ["other puts meanwhile: p50 ms", f"{latencies[len(latencies) // 2] * 1000:.1f}"],
        ["other puts meanwhile: longest ms", f"{latencies[-1] * 1000:.1f}"],
    ]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser, rounds=1)
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--keys", type=int, default=5_000_000, help="how many keys have a time to live")
    parser.add_argument("--due", type=int, default=1_000_000, help="how many of those are due at once")
    parser.add_argument("--scattered", action="store_true", help="the names of the keys are in random order")
    parser.add_argument(
        "--spread", type=float, default=0, metavar="SECONDS", help="the deadlines are spread evenly over this time"
    )
    args = parser.parse_args()
    if not 0 < args.due < args.keys:
        parser.error("--due must be above 0, and below --keys")
    with Holdfast(args.nodes, args.directory, args.holdfast, args.holdfast_flags) as cluster:
        print(render([["", "holdfast"], *measure(args, cluster)], args.markdown))


if __name__ == "__main__":
    run("expiry", main)
