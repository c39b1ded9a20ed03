#!/usr/bin/env python3
"""What metrics, traces, tokens and TLS cost: top_builddir=build tests/bench/costs.py [ROUNDS]

One cluster of three for each feature; wrk loads their leaders in turn, for a second each.  Prints
medians.  On a busy machine the CPU time per request says more than the rate."""
import contextlib
import glob
import http.client
import os
import re
import ssl
import statistics
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, ".."))
from support.cluster import Connection, wait_for
from support.otlp_collector import Collector
from support.secure_cluster import SecureCluster


def secure(node, context):
    def connect(timeout=10.0):
        made = Connection(node.http_port)
        made.http = http.client.HTTPSConnection(node.http_addr, timeout=timeout, context=context)
        return made
    node.connect, node.url = connect, f"https://{node.http_addr}"


def start(stack, *flags):
    cluster = SecureCluster(3, lambda n: [flag.format(n.cluster.directory) for flag in flags],
                            "--election-timeout=2-3s")
    for words in ("cert init .", "cert issue server 127.0.0.1", "keygen key", "keygen root"):
        cluster.make(*words.split())
    if any("tls" in flag for flag in flags):
        for node in cluster.nodes:
            secure(node, ssl.create_default_context(cafile=cluster.path("ca.crt")))
    if "--auth" in flags:
        with open(cluster.path("root"), encoding="utf-8") as file:
            cluster.token = file.read().strip()
    leader = stack.enter_context(cluster).wait_ready()
    if "--auth" in flags:
        cluster.token = leader.request("POST", "/auth/tokens",
                                       '{"name":"bench","roles":["root"]}').json()["token"]
    return cluster


def cpu_us(node):
    total = 0
    for path in glob.glob(f"/proc/{node.process.pid}/task/*/schedstat"):
        with open(path, encoding="ascii") as file:
            total += int(file.read().split()[0]) / 1000
    return total


def measure(cluster, load, scrape):
    """Requests a second, and the leader's CPU time for each."""
    leader = cluster.wait_leader()
    token = ["-H", f"Authorization: Bearer {cluster.token}"] if cluster.token else []
    headers = {"Authorization": f"Bearer {cluster.token}"} if cluster.token else {}
    connection = leader.connect()

    def answered():
        routes = connection.request("GET", "/stats", None, headers).json()["requests"]["by_route"]
        return routes.get(load.upper() + " /kv/{key}", {}).get("200", 0)
    first = answered()
    wrk = subprocess.Popen(
        ["wrk", "-t1", "-c64", "-d30s", "-s", f"{HERE}/load.lua", *token, leader.url],
        env={**os.environ, "TARGET": "holdfast", "LOAD": load, "KEYS": "100", "REQUESTS": "2000"},
        stdout=subprocess.DEVNULL)
    try:
        wait_for("the handshakes are over", lambda: answered() > first + 1000)
        first, cpu, began = answered(), cpu_us(leader), time.monotonic()
        if scrape:
            connection.request("GET", "/metrics")
        time.sleep(1)
        n = max(1, answered() - first)
        return n / (time.monotonic() - began), (cpu_us(leader) - cpu) / n
    finally:
        wrk.kill()
        wrk.wait()
        connection.close()


def idle_kib(node, n=900):
    def memory():
        with open(f"/proc/{node.process.pid}/status", encoding="ascii") as file:
            return int(re.search(r"RssAnon:\s*(\d+)", file.read())[1])
    before = memory()
    with contextlib.ExitStack() as stack:
        for _ in range(n):
            stack.enter_context(contextlib.closing(node.connect())).request("GET", "/version")
        return (memory() - before) / n


def scrape_ms(node, keys=1000000):
    for first in range(0, keys, 1000):
        sets = ",".join(f'{{"type":"set","key":"{first + i}","value":"1"}}' for i in range(1000))
        body = f'{{"operations":[{sets}]}}'
        wait_for("a batch is applied", lambda: node.request("POST", "/batch", body).status == 200)
    times = []
    for _ in range(200):
        began = time.monotonic()
        node.request("GET", "/metrics")
        times.append((time.monotonic() - began) * 1000)
    return statistics.median(times)


def main(rounds):
    with contextlib.ExitStack() as stack:
        collector = stack.enter_context(Collector())
        collector.take = lambda _: None
        clusters = {
            "plain": start(stack, "--degraded-after=0s"),
            "metrics": start(stack),
            "traces": start(stack, f"--trace-collector={collector.url}", "--trace-rate=10000"),
            "tokens": start(stack, "--auth", "--root-token-file={}/root"),
            "tls": start(stack, "--tls-cert={}/server.crt", "--tls-key={}/server.key",
                         "--cluster-key-file={}/key")}
        print(f"an idle TLS connection: {idle_kib(clusters['tls'].nodes[0]):.1f} KiB")
        for load in ("put", "get"):
            results = [{name: measure(cluster, load, name == "metrics")
                        for name, cluster in clusters.items()} for _ in range(rounds)]
            for name in clusters:
                rate, cpu = map(statistics.median, zip(*(result[name] for result in results)))
                print(f"{load} {name:8} {rate:7.0f}/s {cpu:6.2f} µs")
        print(f"/metrics, a million keys: {scrape_ms(clusters['metrics'].wait_leader()):.2f} ms")


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 9)
