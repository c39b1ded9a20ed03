#!/usr/bin/env python3
"""Time from sending a PUT until the last watcher has its event, and the memory of idle watchers.

Watchers and the writer use the leader, each on a connection of its own. One thread reads them all,
so the times for many watchers include its own work.
"""
import argparse
import base64
import contextlib
import json
import resource
import select
import socket
import statistics
import time

from clusters import BenchError, add_flags, run, progress, systems
from memory import anonymous_bytes
from report import median, ms, ratio, render

VALUE = "v" * 256
TIMES = ("put_us", "p50_us", "p99_us")


def http(line, body=None):
    text = json.dumps(body) if body else ""
    head = f"{line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(text)}\r\n\r\n"
    return (head + text).encode()


def b64(text):
    return base64.b64encode(text.encode()).decode()


def watch_request(dialect, folder):
    if dialect == "etcd":
        keys = {"key": b64(folder + "/"), "range_end": b64(folder + "0")}
        return http("POST /v3/watch", {"create_request": keys})
    return http(f"GET /watch?prefix={folder}/&heartbeat=10m")


def put_request(dialect, key):
    if dialect == "etcd":
        return http("POST /v3/kv/put", {"key": b64(key), "value": b64(VALUE)})
    return http(f"PUT /kv/{key}", {"value": VALUE})


def receive(connection, mark):
    """Reads the next JSON object, which must contain `mark`."""
    data = b""
    while not data.rstrip().endswith(b"}"):
        part = connection.recv(65536)
        if not part:
            raise BenchError(f"a connection was closed after {data!r}")
        data += part
    if mark not in data:
        raise BenchError(f"expected {mark!r} in {data!r}")


def time_puts(writer, request, watchers, seconds):
    """Microseconds until the response, and until the last event, for each PUT."""
    connections = {each.fileno(): each for each in [writer, *watchers]}
    puts, events, end = [], [], time.monotonic() + seconds
    with select.epoll() as poll:
        for number in connections:
            poll.register(number, select.EPOLLIN)
        while time.monotonic() < end:
            begun, missing = time.monotonic(), len(connections)
            writer.sendall(request)
            while missing > 0:
                ready = poll.poll(60, len(connections))
                took = (time.monotonic() - begun) * 1e6
                if not ready:
                    raise BenchError(f"{missing} clients have received nothing for 60 s")
                for number, _ in ready:
                    if connections[number] is writer:
                        receive(writer, b"200 OK")
                        puts.append(took)
                    else:
                        receive(connections[number], b'"events"')
                        last = took
                missing -= len(ready)
            events.append(last)
    return puts, sorted(events)


def measure(cluster, same, others, seconds):
    leader = cluster.await_leader()
    host, port = cluster.urls[leader][7:].rsplit(":", 1)
    with contextlib.ExitStack() as stack:
        def connect(request):
            connection = stack.enter_context(socket.create_connection((host, int(port)), 60))
            connection.sendall(request)
            receive(connection, b"200 OK")
            return connection

        before = anonymous_bytes(cluster.processes[leader].pid)
        watchers = [connect(watch_request(cluster.dialect, "hot" if i < same else f"cold{i}"))
                    for i in range(same + others)]
        memory = anonymous_bytes(cluster.processes[leader].pid) - before
        writer = connect(put_request(cluster.dialect, "first"))
        request = put_request(cluster.dialect, "hot/key")
        puts, events = time_puts(writer, request, watchers[:same], seconds)
    return {"put_us": statistics.median(puts), "p50_us": statistics.median(events),
            "p99_us": events[len(events) * 99 // 100], "bytes": memory}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    add_flags(parser)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--watchers", default="1+0,1+1000,10000+0",
                        help="for each row: watchers of the key + watchers of other prefixes")
    args = parser.parse_args()
    rows = {row: [int(n) for n in row.split("+")] for row in args.watchers.split(",")}
    most = max(map(sum, rows.values())) + 200
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < most:
        raise BenchError(f"{most} file descriptors are needed: raise ulimit -n, or lower --watchers")
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    args.holdfast_flags += f" --max-connections={most * 3 // 2}"
    args.against_flags += f" --max-connections={most * 3 // 2}"
    lines = [["watchers", "system", "PUT p50 ms", "event p50 ms", "event p99 ms", "MiB"]]
    for row, (same, others) in rows.items():
        results = {}
        for name, make in list(systems(args).items()) * args.rounds:
            with make(args.nodes) as cluster:
                results.setdefault(name, []).append(measure(cluster, same, others, args.seconds))
            progress(f"{row:10} {name:9} p50 {ms(results[name][-1]['p50_us'])} ms")
        for name, runs in results.items():
            lines.append([row, name, *(ms(median(runs, what)) for what in TIMES),
                          f"{median(runs, 'bytes') / 2**20:.1f}"])
        for other in list(results)[1:]:
            lines.append([row, f"holdfast / {other}",
                          *(ratio(results, "holdfast", other, what) for what in TIMES), ""])
    print(render(lines, args.markdown))


if __name__ == "__main__":
    run("watches", main)
