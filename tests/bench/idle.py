#!/usr/bin/env python3
"""What idle connections cost: leader memory for each, and 256-byte PUTs with and without them, alternately.

The connections are kept alive: each has sent one request, and is idle.
"""
import argparse
import resource
import socket

from clusters import BenchError, add_flags, run, progress, systems
from memory import anonymous_bytes
from report import median, render
from rows import Row

PORTS_PER_ADDRESS = 20000


def connect(url, n):
    """Opens n connections with one request each, from several source addresses to have enough ports."""
    host, port = url[7:].rsplit(":", 1)
    made = []
    for i in range(n):
        made.append(socket.create_connection((host, int(port)), timeout=10,
                                             source_address=(f"127.0.1.{1 + i // PORTS_PER_ADDRESS}", 0)))
        made[-1].sendall(f"GET /livez HTTP/1.1\r\nHost: {host}\r\n\r\n".encode())
        if not made[-1].recv(4096).startswith(b"HTTP/1.1 200"):
            raise BenchError(f"connection {i + 1} is not answered")
    return made


def measure_one(args, make, idle):
    with make(3) as cluster:
        leader = cluster.await_leader()
        Row("warm", "put", args.connections).measure(cluster, 2)
        before = anonymous_bytes(cluster.processes[leader].pid)
        idle_connections = connect(cluster.urls[leader], idle)
        each = (anonymous_bytes(cluster.processes[leader].pid) - before) / max(1, idle)
        measured = Row("idle", "put", args.connections).measure(cluster, args.seconds)
        for connection in idle_connections:
            connection.sendall(b"GET /livez HTTP/1.1\r\nHost: a\r\n\r\n")
        kept = sum(connection.recv(4096).startswith(b"HTTP/1.1 200") for connection in idle_connections)
        for connection in idle_connections:
            connection.close()
        measured.update(idle_bytes=each, kept=kept)
        return measured


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_flags(parser)
    parser.add_argument("--idle", type=lambda text: [int(n) for n in text.split(",")], default=[0, 1000, 10000])
    parser.add_argument("--connections", type=int, default=64, help="those that are at work")
    args = parser.parse_args()
    most = max(args.idle)
    args.holdfast_flags += f" --max-connections={most + 1000}"
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < most + 1000:
        raise BenchError(f"{most} connections need more file descriptors than {hard}: raise ulimit -n, or --idle=1000")
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    results = {}
    for _ in range(args.rounds):
        for name, make in systems(args).items():
            for idle in args.idle:
                measured = measure_one(args, make, idle)
                results.setdefault((name, idle), []).append(measured)
                progress(f"{name:9} {idle:6} idle  {measured['rate']:8.0f}/s  p50 {measured['p50_us'] / 1000:6.1f}"
                    f"  p99 {measured['p99_us'] / 1000:6.1f} ms  {measured['idle_bytes'] / 1024:5.1f} KiB each")
    lines = [["system", "idle", "per s", "p50 ms", "p99 ms", "KiB each", "still there"]]
    for (name, idle), runs in results.items():
        rate, p50, p99, each, kept = (median(runs, what) for what in ("rate", "p50_us", "p99_us", "idle_bytes", "kept"))
        lines.append([name, str(idle), f"{rate:,.0f}", f"{p50 / 1000:.2f}", f"{p99 / 1000:.2f}",
                      f"{each / 1024:.1f}", f"{kept:.0f}"])
    print(render(lines, args.markdown))


if __name__ == "__main__":
    run("idle", main)
