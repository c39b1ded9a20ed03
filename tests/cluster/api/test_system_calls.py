"""Tests that count or delay a node's system calls with strace."""
import collections
import contextlib
import http.client
import re
import shutil
import ssl
import subprocess
import unittest

from support.cluster import PATIENCE, PATIENT, Cluster, Connection, main, wait_for
from support.secure_cluster import SecureCluster

CLIENTS, ROUNDS = 200, 3


class SystemCalls(unittest.TestCase):
    """A REST request takes at most three system calls, in all threads.

    The node is paused while each round of requests is sent, so they share polls and commits on a machine of any speed."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(SecureCluster(1, lambda _: ["--slow-request=0s"], environment=PATIENT))
        cls.cluster.make("cert", "init", ".")
        cls.cluster.make("cert", "issue", "server", "127.0.0.1")
        cls.node = cls.cluster.wait_ready()
        cls.node.put("stored", b"1")
        cls.node.stop() # so that the key is read from LMDB
        # Without a vDSO, reading the clock is a system call.
        cls.cluster.wrapper = ["strace", "-D", "-f", "-e", "trace=!/clock_gettime|gettimeofday", "-o", cls.cluster.path("calls")]

    def run_round(self, clients, *request):
        self.node.pause()
        for client in clients:
            client.request(*request)
        self.node.resume()
        for client in clients:
            response = client.getresponse()
            self.assertEqual(response.status, 200, response.read())

    def check(self, most, flags, kind=http.client.HTTPConnection, **options):
        starts = self.node.log().count("serving clients")
        self.node.start(*flags)
        self.addCleanup(self.node.kill)
        wait_for("it listens", lambda: self.node.log().count("serving clients") > starts)
        clients = [self.enterContext(contextlib.closing(kind(self.node.http_addr, timeout=30 * PATIENCE, **options)))
                   for _ in range(CLIENTS)]
        for client in clients:
            client.connect()
        # http.client would send a body separately from its head, with TLS in a record of its own.
        put = ("PUT", "/kv/new", None if options else b"v" * 256, {"Content-Type": "application/octet-stream"})
        for request in ("GET", "/kv/stored"), put:
            self.run_round(clients, *request)
            with open(self.cluster.path("calls"), encoding="utf-8") as trace:
                trace.read()
                for _ in range(ROUNDS):
                    self.run_round(clients, *request)
                calls = collections.Counter(re.findall(r"(?m)^\d+ +(\w+)\(", trace.read()))
            each = calls.total() / (CLIENTS * ROUNDS)
            print(f"{request[0]}: {each:.2f} calls, of {calls.most_common(5)}")
            self.assertTrue(1 < each <= most, calls)

    def test_on_the_nodes_thread(self):
        self.check(3, ["--http-threads=0"])

    def test_on_an_http_thread(self):
        self.check(3, ["--http-threads=1"])

    def test_tls_adds_a_read_for_the_header_of_the_record(self):
        path = self.cluster.path
        self.check(4, [f"--tls-cert={path('server.crt')}", f"--tls-key={path('server.key')}"],
                   http.client.HTTPSConnection, context=ssl.create_default_context(cafile=path("ca.crt")))


class Startup(unittest.TestCase):
    def test_the_first_client_that_can_connect_is_served(self):
        def status():
            with contextlib.suppress(ConnectionRefusedError), contextlib.closing(Connection(cluster.nodes[0].http_port)) as client:
                return client.request("GET", "/status").status
        for threads in 0, 2:
            cluster = Cluster(1, environment=PATIENT)
            cluster.extra = (f"--http-threads={threads}",)
            # Leaves time to connect to a socket that is closed again at once.
            cluster.wrapper = ["strace", "-D", "-o", "/dev/null", "-e", "trace=listen", "-e", "inject=listen:delay_exit=200ms"]
            with cluster:
                self.assertEqual(wait_for("it accepts a connection", status), 200)


if __name__ == "__main__":
    if shutil.which("strace") is None:
        print("SKIPPED: strace is not installed")
        raise SystemExit(77)
    if subprocess.run(["strace", "-D", "true"], capture_output=True, check=False).returncode != 0:
        print("SKIPPED: ptrace is not permitted here")
        raise SystemExit(77)
    main()
