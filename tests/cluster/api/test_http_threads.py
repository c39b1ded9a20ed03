"""Nodes whose clients are served by threads beside the loop (--http-threads): nothing else is different."""
import concurrent.futures
import contextlib
import hashlib
import signal
import threading
import unittest

from support.cluster import CALM, PATIENCE, Cluster, main, wait_for
from support.commands import start_in_vain
from support.hostile import dial, drain, many, many_descriptors, push
from support.load import Load

THREADS = 3
FLAG = f"--http-threads={THREADS}"


def connections(node, n):
    """So many at a time, so that each thread has some."""
    stack = contextlib.ExitStack()
    return stack, [stack.enter_context(contextlib.closing(node.connect())) for _ in range(n)]


def pipeline(port, stop):
    """Asks for what a thread can answer alone, without a pause."""
    request = b"GET /version HTTP/1.1\r\nHost: a\r\n\r\n" * 100
    with dial(port) as connection:
        connection.setblocking(False)
        while not stop.is_set():
            push(connection, request)
            with contextlib.suppress(OSError):
                while connection.recv(1 << 20):
                    pass


class HttpThreads(unittest.TestCase):
    def test_who_asks_without_a_pause_holds_up_nobody(self):
        with Cluster(1, "--http-threads=1") as cluster:
            node, stop = cluster.wait_ready(), threading.Event()
            greedy = [threading.Thread(target=pipeline, args=(node.http_port, stop)) for _ in range(8)]
            for thread in greedy:
                thread.start()
            try:
                connection = node.connect(timeout=5)
                for i in range(50):
                    self.assertEqual(connection.request("PUT", f"/kv/{i}", b'{"value":"1"}').status, 200)
                self.assertEqual(node.stop(5), 0)
            finally:
                stop.set()
                for thread in greedy:
                    thread.join()

    def test_threads_answer_to_the_end_of_a_stop(self):
        """What they look at must be there until they have ended; freed memory is overwritten here."""
        many_descriptors()
        with Cluster(1, FLAG, environment={"MALLOC_PERTURB_": "165"}) as cluster:
            for _ in range(3):
                node = cluster.wait_ready()
                with many(node.http_port, 1000) as waiting:
                    for connection in waiting:
                        push(connection, b"GET /version HTTP/1.1\r\nHost: a\r\n")
                    node.process.ended_by_us = True
                    node.process.send_signal(signal.SIGTERM)
                    for connection in waiting:
                        if not node.running():
                            break
                        push(connection, b"\r\n")
                    self.assertEqual(node.process.wait(20 * PATIENCE), 0)
                    for connection in waiting:
                        connection.setblocking(True)
                        answer = drain(connection)
                        if answer: # else it ended before
                            self.assertIn(b"\r\nHoldfast-Node: node1\r\n", answer)
                node.start()

    def test_nothing_is_lost_when_nodes_stop_and_die(self):
        with Cluster(3, FLAG) as cluster:
            leader = cluster.wait_ready()
            with Load(cluster, writers=6) as load:
                load.wait_progress(200)
                leader.kill()
                load.wait_progress(200)
                leader.start()
                load.wait_progress(200)
                for node in cluster.nodes:
                    self.assertEqual(node.stop(), 0)
                    self.assertIn("stopped", node.log())
                    node.start()
                    load.wait_progress(100)
            cluster.wait_ready()
            load.verify(self)

    def test_each_thread_sees_all(self):
        """What was acknowledged on one connection is there on every other, on each node; and no answer's revision
        is older than what it tells of."""
        with Cluster(3, FLAG, environment=CALM) as cluster:
            leader = cluster.wait_ready()
            stacks = [connections(node, 8) for node in cluster.nodes]
            everyone = [c for _, some in stacks for c in some]
            for i, writer in enumerate(everyone):
                answer = writer.request("PUT", "/kv/k", b"%d" % i, {"Content-Type": "application/octet-stream"})
                self.assertEqual(answer.status, 200, answer)
                revision = answer.json()["revision"]
                if answer.headers["Holdfast-Node"] == leader.name: # a follower may apply it later
                    self.assertGreaterEqual(int(answer.headers["Holdfast-Revision"]), revision)
                for reader in everyone:
                    answer = reader.request("GET", "/kv/k?raw")
                    self.assertEqual(answer.body, b"%d" % i)
                    self.assertGreaterEqual(int(answer.headers["Holdfast-Revision"]), revision)
            for stack, _ in stacks:
                stack.close()

    def test_counters_are_the_sum(self):
        with Cluster(1, FLAG) as cluster:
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
            wait_for("the connections are gone",
                     lambda: node.request("GET", "/stats").json()["connections"]["open"] <= 2)

    def test_routes_that_ask_the_node(self):
        with Cluster(3, FLAG, environment=CALM) as cluster:
            leader = cluster.wait_ready()
            for node in cluster.nodes:
                for path in ("/status", "/stats", "/cluster/info", "/cluster/members", "/health", "/livez",
                             "/readyz?verbose", "/version", "/"):
                    answer = node.request("GET", path)
                    self.assertEqual(answer.status, 200, f"{path}: {answer}")
                self.assertEqual(node.request("GET", "/leader").status, 200 if node is leader else 503)
                if node is not leader:
                    answer = node.request("PUT", "/kv/a?redirect", b'{"value":"1"}')
                    self.assertEqual(answer.status, 307, answer)
                    self.assertEqual(answer.headers["Location"], f"{leader.url}/kv/a")
            follower = next(n for n in cluster.nodes if n is not leader)
            self.assertEqual(leader.request("POST", "/cluster/leader", b'{"to":"%s"}' % follower.name.encode()).status,
                             200)

    def test_backups_while_clients_come_and_go(self):
        with Cluster(1, FLAG) as cluster:
            node = cluster.wait_ready()
            for i in range(200):
                self.assertEqual(node.put(f"k{i}", bytes(10000)).status, 200)
            with Load(cluster, writers=2) as load:
                for _ in range(6):
                    answer = wait_for("a snapshot is given",
                                      lambda: (a := node.request("GET", "/snapshot")).status == 200 and a)
                    self.assertEqual(len(answer.body), int(answer.headers["Content-Length"]))
                    self.assertGreater(len(answer.body), 2 * 1000 * 1000)
                    node.request("GET", "/livez")
                load.wait_progress(10)
            load.verify(self)

    def test_large_values_both_ways(self):
        with Cluster(1, FLAG) as cluster:
            node = cluster.wait_ready()

            def round_trip(i):
                value = hashlib.sha256(b"%d" % i).digest() * (32 * 1024)
                assert node.put(f"large{i}", value).status == 200
                assert node.get(f"large{i}").body == value, i

            with concurrent.futures.ThreadPoolExecutor(8) as pool:
                list(pool.map(round_trip, range(32)))

    def test_a_second_process_finds_the_address_taken(self):
        with Cluster(1, FLAG) as cluster:
            node = cluster.wait_ready()
            port = cluster.ports.take()
            code, said = start_in_vain("--id=second", f"--http-addr={node.http_addr}", f"--raft-addr=127.0.0.1:{port}",
                                       f"--data-dir={cluster.directory}/second", FLAG)
            self.assertEqual(code, 2, said)
            self.assertIn("is in use by another process", said)


if __name__ == "__main__":
    main()
