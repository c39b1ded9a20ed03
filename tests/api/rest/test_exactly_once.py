#!/usr/bin/env python3
"""curl, libholdfast and Python count through proxies that cut connections: the counts are exact.

HOLDFAST_INCREMENTS: how many by each kind of client (1000)."""

import asyncio
import concurrent.futures
import contextlib
import os
import random
import select
import shutil
import socket
import socketserver
import subprocess
import threading
import time
import unittest

from support.cluster import HANG_S, PATIENT, Cluster, SharedCluster, ask, env_int, holdfast, main, wait_for
from support.commands import output_of

INCREMENTS = env_int("HOLDFAST_INCREMENTS", 1000)
CLIENT = os.path.join(os.environ.get("top_builddir", "."), "tests/api/rest/counting-client")


class FlakyProxy(socketserver.ThreadingTCPServer):
    """A proxy that cuts every `every`th transfer on average.  What it had just read is lost, or
    passed on in part, or delivered late: after the client has repeated it and moved on."""

    daemon_threads, request_queue_size = True, 256

    def __init__(self, node, every):
        super().__init__(("127.0.0.1", 0), None)
        self.node, self.every, self.cuts, self.replays = node, every, 0, 0
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def finish_request(self, request, client_address):
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.node.http_port)) as node:
            while self.transfer(request, node):
                pass

    def transfer(self, client, node):
        source = select.select([client, node], [], [])[0][0]
        sink, data = node if source is client else client, source.recv(65536)
        self.replays += b"Idempotency-Replayed: true" in data
        if not data or random.randrange(self.every) > 0:
            sink.sendall(data)
            return bool(data)
        self.cuts += 1
        if source is client and random.randrange(3) > 0:
            client.shutdown(socket.SHUT_RDWR)
            time.sleep(random.choice([0, 0.1]))
            node.sendall(data)
            node.recv(1)
        else:
            sink.sendall(data[: random.choice([0, len(data) - 1])])
        return False


def start(test, *command, stdout=subprocess.PIPE):
    process = subprocess.Popen(command, stdout=stdout, text=True)
    test.addCleanup(process.communicate)
    test.addCleanup(process.kill)
    return process


class Counting(SharedCluster):
    def proxies(self, every):
        proxy_list = [FlakyProxy(node, every) for node in self.cluster.nodes]
        for proxy in proxy_list:
            self.addCleanup(proxy.server_close)
            self.addCleanup(proxy.shutdown)
        return proxy_list

    def count(self, key, commands, expected, proxy_list):
        def counter():
            response = ask(self.cluster.nodes[0], "GET", f"/kv/{key}?raw")
            return 0 if response.status == 404 else int(response.body)

        processes = [start(self, *command, stdout=subprocess.DEVNULL) for command in commands]
        wait_for(
            "the clients finish",
            lambda: None not in [each.poll() for each in processes],
            progress=lambda: min(counter(), expected),
        )
        self.assertEqual([each.returncode for each in processes], [0] * len(processes))
        found = counter()
        cuts, replays = sum(c.cuts for c in proxy_list), sum(c.replays for c in proxy_list)
        print(f"{key}: counter {found} of {expected}, {cuts} cuts, {replays} answers replayed")
        self.assertEqual(found, expected)
        self.assertGreater(replays, 0)

    @unittest.skipUnless(shutil.which("curl"), "curl is not installed")
    def test_curl_increments_are_applied_once(self):
        proxy_list, commands, clients = self.proxies(50), [], 50
        for client in range(clients):
            path = os.path.join(self.cluster.directory, f"curl{client}")
            with open(path, "w", encoding="ascii") as file:
                file.write(
                    "next\n".join(
                        f'url = {proxy_list[i % 3].url}/batch\nheader = "Idempotency-Key: curl-{i}"\n'
                        'data = {"operations":[{"type":"add","key":"curl"}]}\nnoproxy = *\n'
                        "retry = 20\nretry-all-errors\nretry-delay = 1\nfail\n"
                        for i in range(client, INCREMENTS, clients)
                    )
                )
            commands.append(["curl", "-q", "--silent", "--fail-early", "--config", path])
        self.count("curl", commands, INCREMENTS, proxy_list)

    def library(self, how, clients, each, every):
        proxy_list = self.proxies(every)
        command = [CLIENT, ",".join(c.url for c in proxy_list), how, f"library-{how}", str(each)]
        self.count(f"library-{how}", [command] * clients, clients * each, proxy_list)

    def stored(self):
        self.cluster.wait_applied()
        return ask(self.cluster.nodes[0], "GET", "/stats").json()["raft"]["idempotency_keys"]

    def test_libholdfast_increments_are_applied_once(self):
        before = self.stored()
        self.library("add", 10, INCREMENTS // 10, 25)
        self.assertLess(self.stored() - before, INCREMENTS / 2, "most keys are acknowledged")

    def test_python_increments_are_applied_once(self):
        proxy_list, each = self.proxies(25), INCREMENTS // 20
        options = {"nodes": proxy_list}

        async def add(db):
            return [await db.add("python") for _ in range(each)]

        async def tasks():
            async with self.cluster.client(kind=holdfast.AsyncClient, **options) as db:
                return await asyncio.gather(*(add(db) for _ in range(10)))

        before = self.stored()
        with concurrent.futures.ThreadPoolExecutor(10) as pool, self.cluster.client(**options) as db:
            threads = pool.map(lambda _: [db.add("python") for _ in range(each)], range(10))
            values = sum([*asyncio.run(tasks()), *threads], [])
        self.count("python", [], 20 * each, proxy_list)
        self.assertEqual(len(set(values)), 20 * each, "each increment got its own response")
        self.assertLess(self.stored() - before, INCREMENTS * 0.8, "keys are acknowledged")

    def test_libholdfast_increments_under_a_lock_are_applied_once(self):
        self.library("lock", 5, max(15, INCREMENTS // 500), 10)

    def test_the_command_line_accepts_an_idempotency_key(self):
        for node in self.cluster.nodes:
            output_of("batch", "add", "job", "1", "--idempotency-key=job-7", f"--endpoints={node.url}", "--timeout=60s")
        self.assertEqual(ask(self.cluster.nodes[0], "GET", "/kv/job?raw").body, b"1")


class Renewing(unittest.TestCase):
    def test_a_lease_is_renewed_until_it_is_lost(self):
        ttl_ms = 15_000
        with Cluster(1, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            first, second = (start(self, CLIENT, node.url, "hold", k, str(ttl_ms)) for k in "ab")
            leases = ["/leases/" + each.stdout.readline().strip() for each in (first, second)]
            ask(node, "DELETE", leases[0])
            left = [ttl_ms]

            def renewed():
                left.append(ask(node, "GET", leases[1]).json()["left_ms"])
                return left[-1] > left[-2]

            wait_for("the lease is renewed", renewed, every=0.1)
            self.assertEqual(first.stdout.readline(), "revoked\n")
            node.pause()
            self.assertEqual(second.stdout.readline(), "not renewed\n")
            node.resume()
            self.assertEqual([each.wait(HANG_S) for each in (first, second)], [0, 0])
            self.assertEqual(ask(node, "GET", "/kv/b").status, 404)


if __name__ == "__main__":
    main()
