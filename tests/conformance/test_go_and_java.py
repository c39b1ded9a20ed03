#!/usr/bin/env python3
"""The examples for Go and Java count and run jobs exactly once, while nodes die and hang."""

import functools
import http.server
import os
import pathlib
import subprocess
import tempfile
import threading
import unittest

from programs import main_isolated, report, run
from secured import create_token, secured_cluster, urls

from support.cluster import HANG_S, TOP, Cluster, wait_for
from support.commands import Program
from support.etcd_programs import need
from support.guides import Page, assert_shows

# The stand-in for real work becomes a wait for the end of standard input, so the test decides how long it takes.
GO_WORK = "time.Sleep(time.Second)", "io.ReadAll(os.Stdin)"
JAVA_WORK = "Thread.sleep(1000)", "System.in.readAllBytes()"
JOBS = [b'"quoted", \\u0041 $1 {[:]}\n\t\x01', "grüße 🙂".encode(), b"\xff\x00binary", b"", b'long "\n' * 20_000]


def setUpModule():
    need("go", "java", "javac")
    os.environ["CGO_ENABLED"] = "0"
    if cache := os.environ.get("HOLDFAST_CONFORMANCE_CACHE"):
        os.environ["GOCACHE"] = f"{cache}/go-cache"


class LosesResponses(http.server.BaseHTTPRequestHandler):
    """Passes a request to the server's `node`, and hangs up instead of responding."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        headers = {name: value for name, value in self.headers.items() if name != "Host"}
        self.server.statuses.append(self.server.node.request("POST", self.path, body, headers).status)


class Example:
    """The tests of either language.  `command` runs its program."""

    @classmethod
    def copy_source(cls, path, work):
        text = pathlib.Path(TOP, path).read_text()
        assert text.count(work[0]) == 1
        copy = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()), os.path.basename(path))
        copy.write_text(text.replace(*work))
        return copy

    def start(self, endpoints, *arguments, **variables):
        environment = {**os.environ, "HOLDFAST_ENDPOINTS": ",".join(endpoints), **variables}
        program = Program(environment, *self.command, *arguments, stdin=subprocess.PIPE, errors="replace")
        self.addCleanup(program.stdin.close)
        self.addCleanup(program.end)
        return program

    def start_cluster(self):
        """Returns the cluster, and its addresses with the leader's first."""
        cluster = self.enterContext(Cluster(3))
        leader = cluster.wait_ready()
        return cluster, [node.url for node in sorted(cluster.nodes, key=lambda node: node is not leader)]

    def test_a_counter_skips_no_number_when_its_node_hangs_or_the_leader_dies(self):
        cluster, endpoints = self.start_cluster()
        counter = self.start(endpoints, "count", "visits", "1000000000")

        def goes_on():
            counter.prints(str(len(counter.lines) + 50))

        goes_on()
        first = next(node for node in cluster.nodes if node.url == endpoints[0])
        first.pause()
        goes_on()
        first.resume()
        cluster.wait_ready().kill()
        goes_on()
        counter.end()
        self.assertEqual(counter.lines, [str(number + 1) for number in range(len(counter.lines))])
        stored = cluster.wait_leader().request("GET", "/stats").json()["raft"]["idempotency_keys"]
        self.assertLess(stored, len(counter.lines) / 2, "the example frees its idempotency keys")

    def test_a_write_whose_response_is_lost_is_applied_once(self):
        cluster, endpoints = self.start_cluster()
        proxy = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), LosesResponses))
        proxy.node, proxy.statuses = cluster.wait_leader(), []
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        self.addCleanup(proxy.shutdown)
        counter = self.start([f"http://127.0.0.1:{proxy.server_port}", *endpoints], "count", "visits", "2")
        self.assertEqual((counter.wait_end(), counter.lines, proxy.statuses), (0, ["1", "2"], [200]))

    def test_workers_record_each_job_once_through_a_failover(self):
        cluster, endpoints = self.start_cluster()
        db = self.enterContext(cluster.client())
        slow, overtaken = (self.start(endpoints, "work") for _ in range(2))
        keys = [db.append("jobs/", text) for text in ("first", "second")]
        held = [worker.prints("working on (.*)")[1] for worker in (slow, overtaken)]
        self.assertCountEqual(held, ["first", "second"])
        jobs = dict(zip(keys, (b"first", b"second"))) | {db.append("jobs/", value): value for value in JOBS}

        cluster.wait_leader().kill()
        db.delete(f"claims/{keys[held[1] == 'second']}")  # as if it had expired
        slow.stdin.close()
        wait_for("all jobs are done", lambda: not db.list("jobs/"))
        overtaken.stdin.close()
        overtaken.prints(f"lost the claim: {held[1]}")
        done = {item.key.removeprefix("done/"): (item.value, item.version) for item in db.list("done/")}
        self.assertEqual(done, {key: (value, 1) for key, value in jobs.items()})
        self.assertEqual(slow.lines.count(f"working on {held[0]}"), 1)

        broken = db.append("jobs/", "broken")
        wait_for("the job is delayed", lambda: "delayed: broken" in slow.lines + overtaken.lines)
        wait_for("it is delayed again", lambda: (slow.lines + overtaken.lines).count("delayed: broken") == 2)
        db.delete(f"claims/{broken}")  # ends the longer delay
        self.assertEqual(wait_for("the job is set aside", lambda: db.get(f"failed/{broken}")).text, "broken")
        self.assertEqual([item.key for prefix in ("jobs/", "claims/", "attempts/") for item in db.list(prefix)], [])
        report(f"{self.version}: the example's workers record each job once through a failover")

    def test_a_secure_cluster_and_its_refusals(self):
        cluster = self.enterContext(secured_cluster())
        token = pathlib.Path(cluster.path("shop.token"))
        token.write_text(create_token(cluster, "shop", "write:shop/") + "\n")
        start = functools.partial(self.start, HOLDFAST_CACERT=cluster.path("ca.crt"), HOLDFAST_TOKEN_FILE=str(token))
        for endpoints, arguments, status, output in [
            (urls(cluster), ["count", "shop/visits"], 0, "^1$"),
            (urls(cluster), ["work"], 1, "status 403: .*jobs/"),
            (urls(cluster), ["count"], 1, "usage: "),
            ([f"http://{cluster.nodes[0].http_addr}"], ["work"], 1, "a token needs https://"),
            ([urls(cluster)[0], "8002"], ["work"], 1, "needs a host and a port"),
            ([urls(cluster)[0], cluster.nodes[0].http_addr], ["count", "shop/short"], 0, "^1$"),
        ]:
            with self.subTest(output):
                program = start(endpoints, *arguments)
                self.assertEqual(program.wait_end(), status, program.lines)
                self.assertRegex("\n".join(program.lines), output)

    def test_without_a_majority_a_counter_gives_up_and_a_worker_goes_on(self):
        cluster, endpoints = self.start_cluster()
        for node in cluster.nodes[1:]:
            node.kill()
        counter, worker = self.start(endpoints, "count", "visits"), self.start(endpoints, "work")
        self.assertEqual(counter.wait_end(), 1)
        self.assertIn("its outcome is unknown", counter.lines[0])
        worker.prints("starting again: .*")
        cluster.nodes[1].start()
        self.enterContext(cluster.client()).append("jobs/", "late")
        worker.prints("working on late")


class Go(Example, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        source = cls.copy_source("examples/go/holdfast.go", GO_WORK)
        run("go", "build", source.name, cwd=source.parent)
        cls.command, cls.version = [source.with_suffix("")], run("go", "env", "GOVERSION").strip()


class Java(Example, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        source = cls.copy_source("examples/java/Holdfast.java", JAVA_WORK)
        run("javac", source)
        cls.command, cls.version = ["java", "-cp", source.parent, "Holdfast"], run("java", "--version").split("\n")[0]


class Manual(unittest.TestCase):
    def test_the_commands_of_the_page_find_the_default_ports(self):
        page, cluster = Page("docs/clients/go-and-java.md"), Cluster(3)
        for number, node in enumerate(cluster.nodes):
            node.http_port, node.http_addr = 8001 + number, f"127.0.0.1:{8001 + number}"
        self.enterContext(cluster).wait_ready()
        (commands,) = page.commands("Copy an example")
        output = run("bash", "-ec", commands.replace("~/holdfast", TOP), timeout=5 * HANG_S)
        assert_shows(*page.outputs("Copy an example"), output)
        self.assertEqual(page.unused(), [])


if __name__ == "__main__":
    main_isolated()
