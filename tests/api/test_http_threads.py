"""With --http-threads, worker threads serve the clients, and the node behaves the same."""

import concurrent.futures
import contextlib
import datetime
import glob
import hashlib
import re
import select
import signal
import threading
import time
import unittest

from support.cluster import HANG_S, PATIENT, Cluster, main, wait_for
from support.commands import failed_start
from support.hostile import affordable, dial, drain, many, push
from support.load import Load

THREADS = 3
FLAG = f"--http-threads={THREADS}"


def connections(node, n):
    """Opens n connections, so that each worker has some."""
    stack = contextlib.ExitStack()
    return stack, [stack.enter_context(contextlib.closing(node.connect())) for _ in range(n)]


def pipeline(port, stop):
    """Pipelines requests that a worker can serve without the main loop."""
    request = b"GET /version HTTP/1.1\r\nHost: a\r\n\r\n" * 100
    with dial(port) as connection:
        connection.setblocking(False)
        unsent = request
        with contextlib.suppress(ConnectionError):  # the node stops
            while not stop.is_set():
                readable, writable, _ = select.select([connection], [connection], [], 0.1)
                if readable and not connection.recv(1 << 20):
                    break
                if writable:
                    unsent = unsent[connection.send(unsent) :] or request


def wakeups(node):
    """How often the node's HTTP threads have slept and been woken."""
    total = 0
    for path in glob.glob(f"/proc/{node.process.pid}/task/*/status"):
        with open(path, encoding="ascii") as file:
            status = file.read()
        if status.startswith("Name:\thttp-"):
            total += int(re.search(r"(?m)^voluntary_ctxt_switches:\s+(\d+)", status)[1])
    return total


class HttpThreads(unittest.TestCase):
    def test_idle_http_threads_sleep_but_learn_of_changes(self):
        def mostly_sleep():
            """Each thread still checks its connections' timeouts twice a second.  Polling would add 20 wake-ups."""
            before = wakeups(node)
            time.sleep(1)
            return before > 0 and wakeups(node) - before < 8 * THREADS

        with Cluster(1, FLAG, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            self.assertEqual(
                node.request("PUT", "/auth/roles/r", '{"permissions":[{"key":"k","access":"read"}]}').code(), None
            )
            revision = node.put("k", b"v").json()["revision"]
            wait_for("the HTTP threads sleep", mostly_sleep)

            asked_at = time.time()
            token = node.request("POST", "/auth/tokens", '{"name":"t","roles":["r"],"ttl":"1h"}').json()
            self.assertGreaterEqual(
                datetime.datetime.fromisoformat(token["expires"]).timestamp(),
                asked_at + 3600 - 0.001,
                "a token's lifetime starts now, and not when its thread last woke up",
            )
            for _ in range(8 * THREADS):  # a thread answers this route without asking the node
                self.assertGreaterEqual(int(node.request("GET", "/version").headers["Holdfast-Revision"]), revision)

    def test_a_pipelining_client_does_not_starve_others(self):
        with Cluster(1, "--http-threads=1", "--storage=memory") as cluster:  # only the clients can delay it
            node, stop = cluster.wait_ready(), threading.Event()
            greedy = [threading.Thread(target=pipeline, args=(node.http_port, stop)) for _ in range(8)]
            for thread in greedy:
                thread.start()
            try:
                connection = node.connect()
                for i in range(50):
                    self.assertEqual(connection.request("PUT", f"/kv/{i}", b'{"value":"1"}').status, 200)
                self.assertEqual(node.stop(), 0)
            finally:
                stop.set()
                for thread in greedy:
                    thread.join()

    def test_http_workers_respond_correctly_during_shutdown(self):
        """Data that workers read must outlive them; MALLOC_PERTURB_ overwrites freed memory."""
        with Cluster(1, FLAG, environment={"MALLOC_PERTURB_": "165"}) as cluster:
            for _ in range(3):
                node = cluster.wait_ready()
                with many(node.http_port, affordable(1000)) as waiting:
                    for connection in waiting:
                        push(connection, b"GET /version HTTP/1.1\r\nHost: a\r\n")
                    node.process.ended_by_us = True
                    node.process.send_signal(signal.SIGTERM)
                    for connection in waiting:
                        if not node.running():
                            break
                        push(connection, b"\r\n")
                    self.assertEqual(node.process.wait(HANG_S), 0)
                    for connection in waiting:
                        connection.setblocking(True)
                        response = drain(connection)
                        if response:  # else it ended before
                            self.assertIn(b"\r\nHoldfast-Node: node1\r\n", response)
                node.start()

    def test_nothing_is_lost_when_nodes_stop_and_die(self):
        with Cluster(3, FLAG) as cluster:
            leader = cluster.wait_ready()
            with Load(cluster, writers=6) as load:
                load.wait_progress(200)
                leader.kill()
                load.wait_progress(200)
                leader.start()
                wait_for("it serves, and so handles signals", leader.status)
                load.wait_progress(200)
                for node in cluster.nodes:
                    self.assertEqual(node.stop(), 0)
                    self.assertIn("stopped", node.log())
                    node.start()
                    load.wait_progress(100)
            cluster.wait_ready()
            load.verify(self)

    def test_writes_are_visible_on_every_http_worker(self):
        """An acknowledged write is visible on every connection of every node, and Holdfast-Revision is never behind
        it."""
        with Cluster(3, FLAG, environment=PATIENT) as cluster:
            leader = cluster.wait_ready()
            stacks = [connections(node, 8) for node in cluster.nodes]
            all_connections = [c for _, some in stacks for c in some]
            for i, writer in enumerate(all_connections):
                response = writer.request("PUT", "/kv/k", b"%d" % i, {"Content-Type": "application/octet-stream"})
                self.assertEqual(response.status, 200, response)
                revision = response.json()["revision"]
                if response.headers["Holdfast-Node"] == leader.name:  # a follower may apply it later
                    self.assertGreaterEqual(int(response.headers["Holdfast-Revision"]), revision)
                for reader in all_connections:
                    response = reader.request("GET", "/kv/k?raw")
                    self.assertEqual(response.body, b"%d" % i)
                    self.assertGreaterEqual(int(response.headers["Holdfast-Revision"]), revision)
            for stack, _ in stacks:
                stack.close()

    def test_counters_are_summed_over_http_workers(self):
        with Cluster(1, FLAG, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            before = node.request("GET", "/stats").json()["requests"]["by_route"]
            stack, some = connections(node, 12)
            for c in some:
                self.assertEqual(c.request("GET", "/kv/none").status, 404)
                self.assertEqual(c.request("GET", "/nothing").status, 404)
            stats = node.request("GET", "/stats").json()
            self.assertEqual(stats["http"]["threads"], THREADS)
            self.assertGreater(stats["http"]["cpu_us"], 0)
            self.assertGreater(stats["loop"]["cpu_us"], 0)
            self.assertEqual(stats["requests"]["by_route"]["GET /kv/{key}"]["404"], 12)
            self.assertEqual(stats["requests"]["by_route"]["none"]["404"] - before.get("none", {}).get("404", 0), 12)
            self.assertEqual(stats["latency_us"]["read"]["count"], 12)
            self.assertGreaterEqual(stats["connections"]["open"], 12)
            stack.close()
            wait_for(
                "the connections are gone", lambda: node.request("GET", "/stats").json()["connections"]["open"] <= 2
            )

    def test_routes_that_need_the_main_thread_work(self):
        with Cluster(3, FLAG, environment=PATIENT) as cluster:
            leader = cluster.wait_announced()
            for node in cluster.nodes:
                wait_for("it is healthy", lambda: node.request("GET", "/health").status == 200)  # its read has a second
                for path in (
                    "/status",
                    "/stats",
                    "/cluster/info",
                    "/cluster/members",
                    "/livez",
                    "/readyz?verbose",
                    "/version",
                    "/",
                ):
                    response = node.request("GET", path)
                    self.assertEqual(response.status, 200, f"{path}: {response}")
                self.assertEqual(node.request("GET", "/leader").status, 200 if node is leader else 503)
                if node is not leader:
                    response = node.request("PUT", "/kv/a?redirect", b'{"value":"1"}')
                    self.assertEqual(response.status, 307, response)
                    self.assertEqual(response.headers["Location"], f"{leader.url}/kv/a")
            follower = next(n for n in cluster.nodes if n is not leader)
            self.assertEqual(
                leader.request("POST", "/cluster/leader", b'{"to":"%s"}' % follower.name.encode()).status, 200
            )

    def test_backups_succeed_while_clients_connect_and_disconnect(self):
        with Cluster(1, FLAG, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            for i in range(200):
                self.assertEqual(node.put(f"k{i}", bytes(10000)).status, 200)
            with Load(cluster, writers=2) as load:
                for _ in range(6):
                    response = wait_for(
                        "a snapshot is given", lambda: (a := node.request("GET", "/snapshot")).status == 200 and a
                    )
                    self.assertEqual(len(response.body), int(response.headers["Content-Length"]))
                    self.assertGreater(len(response.body), 2 * 1000 * 1000)
                    node.request("GET", "/livez")
                load.wait_progress(10)
            load.verify(self)

    def test_large_values_round_trip(self):
        with Cluster(1, FLAG, environment=PATIENT) as cluster:
            node = cluster.wait_ready()

            def round_trip(i):
                value = hashlib.sha256(b"%d" % i).digest() * (32 * 1024)
                assert node.put(f"large{i}", value).status == 200
                assert node.get(f"large{i}").body == value, i

            with concurrent.futures.ThreadPoolExecutor(8) as pool:
                list(pool.map(round_trip, range(32)))

    def test_a_second_process_cannot_bind_the_same_address(self):
        with Cluster(1, FLAG, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            port = cluster.ports.take()
            code, output = failed_start(
                "--id=second",
                f"--http-addr={node.http_addr}",
                f"--raft-addr=127.0.0.1:{port}",
                f"--data-dir={cluster.directory}/second",
                FLAG,
            )
            self.assertEqual(code, 75, output)
            self.assertIn("is in use by another process", output)


if __name__ == "__main__":
    main()
