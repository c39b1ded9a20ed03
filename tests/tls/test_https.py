"""HTTPS for clients: reloading certificates, client certificates, and the plain port for probes."""

import contextlib
import http.client
import os
import select
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import time
import unittest

from support.auth import ROOT, root_file
from support.cluster import HANG_S, PATIENT, PROGRAM, main, wait_for
from support.commands import Program, failed_start, output_of
from support.secure_cluster import RELOADED, SecureCluster

PROBE_EVICT_AFTER_S = 0.05  # as in src/api/http_worker.c


def own(node):
    return [
        f"--tls-cert={node.cluster.path('server.crt')}",
        f"--tls-key={node.cluster.path('server.key')}",
        f"--tls-client-ca={node.cluster.path('ca.crt')}",
        f"--http-plain=127.0.0.1:{node.cluster.plain_port}",
    ]


class Https(unittest.TestCase):
    threads = 0

    @classmethod
    def setUpClass(cls):
        cls.certificates = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="holdfast-test-"))
        output_of("cert", "init", cls.certificates)
        output_of("cert", "issue", f"--dir={cls.certificates}", "server", "127.0.0.1")
        output_of("cert", "issue", f"--dir={cls.certificates}", "alice")

    def setUp(self):
        self.cluster = SecureCluster(
            1, own, "--tls-client-required", f"--http-threads={self.threads}", environment=PATIENT
        )
        self.cluster.plain_port = self.cluster.ports.take()
        self.addCleanup(self.cluster.close)
        shutil.copytree(self.certificates, self.cluster.directory, dirs_exist_ok=True)
        self.node = self.cluster.nodes[0].start()
        wait_for("it is ready", lambda: getattr(self.plain("/readyz"), "status", 0) == 200)

    def issue(self, name, *more):
        for kind in ("crt", "key"):
            if os.path.exists(self.cluster.path(f"{name}.{kind}")):
                os.unlink(self.cluster.path(f"{name}.{kind}"))
        self.cluster.make("cert", "issue", name, *more)

    def plain(self, path):
        connection = http.client.HTTPConnection("127.0.0.1", self.cluster.plain_port, timeout=HANG_S)

        def send():
            """This port may close a connection whose request does not follow at once."""
            connection.close()
            began = time.monotonic()
            connection.connect()
            with contextlib.suppress(ConnectionError):
                connection.request("GET", path)
            return time.monotonic() - began < PROBE_EVICT_AFTER_S

        try:
            wait_for("the test sends a probe without stalling", send)
            response = connection.getresponse()
            response.text = response.read().decode()
            return response
        except OSError:
            return None
        finally:
            connection.close()

    def connect(self, name="alice"):
        context = ssl.create_default_context(cafile=self.cluster.path("ca.crt"))
        context.load_cert_chain(self.cluster.path(f"{name}.crt"), self.cluster.path(f"{name}.key"))
        connection = http.client.HTTPSConnection("127.0.0.1", self.node.http_port, timeout=HANG_S, context=context)
        connection.connect()
        self.addCleanup(connection.close)
        return connection

    @staticmethod
    def ask(connection, method, path, body=None):
        connection.request(method, path, body)
        response = connection.getresponse()
        return response.status, response.read().decode(), response.headers

    def reload(self):
        before = self.node.log().count(RELOADED)
        self.node.process.send_signal(signal.SIGHUP)
        wait_for("the new files are in use", lambda: self.node.log().count(RELOADED) > before)

    def test_certificates_change_under_open_connections(self):
        old = self.connect("alice")
        first = old.sock.getpeercert()["serialNumber"]
        self.assertEqual(self.ask(old, "PUT", "/kv/a?raw", b"1")[0], 200)
        self.assertNotIn("certificate_expires", self.plain("/health").text)
        self.issue("server", "127.0.0.1", "--ttl=5d")
        self.reload()
        self.assertEqual(self.ask(old, "GET", "/kv/a?raw")[1], "1")
        new = self.connect()
        self.assertNotEqual(new.sock.getpeercert()["serialNumber"], first)
        status = self.ask(new, "GET", "/status")
        self.assertIn('"alarms":["certificate_expires"]', status[1])
        self.assertRegex(status[1], '"days_left":[45]')
        self.assertRegex(self.plain("/metrics").text, r"certificate_expiry_timestamp_seconds \d{10}")
        self.assertEqual(status[2]["Holdfast-Leader"], f"https://127.0.0.1:{self.node.http_port}")
        self.assertIn("certificate_expires", self.plain("/health").text)
        wait_for("it warns", lambda: "a certificate expires soon" in self.node.log())
        self.issue("server", "127.0.0.1")
        self.reload()
        wait_for("the warning ends", lambda: "a certificate has been renewed" in self.node.log())

    def test_a_running_command_uses_a_replaced_client_certificate(self):
        path = self.cluster.path
        self.assertEqual(self.ask(self.connect(), "PUT", "/kv/early?raw", b"1")[0], 200)
        watch = Program(
            None,
            PROGRAM,
            "watch",
            "--initial",
            f"--endpoints=https://127.0.0.1:{self.node.http_port}",
            f"--cacert={path('ca.crt')}",
            f"--cert={path('alice.crt')}",
            f"--key={path('alice.key')}",
            f"--timeout={HANG_S}s",
        )
        self.addCleanup(watch.end)
        watch.prints(".*early.*")
        self.cluster.make("cert", "revoke", "alice")
        self.issue("alice")
        self.node.kill()
        self.node.start(f"--tls-client-crl={path('ca.crl')}")
        wait_for("it is ready", lambda: getattr(self.plain("/readyz"), "status", 0) == 200)
        self.assertEqual(self.ask(self.connect("alice"), "PUT", "/kv/replaced?raw", b"1")[0], 200)
        watch.prints(".*replaced.*")

    def test_reload_reports_an_invalid_file(self):
        command = [
            PROGRAM,
            "reload",
            "--timeout=60s",
            f"--endpoints=https://127.0.0.1:{self.node.http_port}",
            f"--cacert={self.cluster.path('ca.crt')}",
            f"--cert={self.cluster.path('alice.crt')}",
            f"--key={self.cluster.path('alice.key')}",
        ]
        ran = subprocess.run(command, capture_output=True, text=True, check=False)
        self.assertEqual(
            (ran.returncode, ran.stdout), (0, f"127.0.0.1:{self.node.http_port}: read tls-cert\n"), ran.stderr
        )
        with open(self.cluster.path("server.crt"), "w", encoding="utf-8") as file:
            file.write("junk\n")
        ran = subprocess.run(command, capture_output=True, text=True, check=False)
        self.assertEqual(ran.returncode, 1, ran.stdout + ran.stderr)
        self.assertIn("refused tls-cert: ", ran.stdout)
        self.assertEqual(self.ask(self.connect(), "PUT", "/kv/a?raw", b"1")[0], 200)

    def connect_with_expiring_certificate(self):
        """Returns a connection that has been served.  A slow machine needs a longer lifetime for that."""
        for seconds in 3, 12, HANG_S:
            valid_until = time.monotonic() + seconds - 1  # certificates have whole seconds
            self.issue("short", f"--ttl={seconds}s")
            with contextlib.suppress(http.client.HTTPException, OSError):
                connection = self.connect("short")
                self.assertEqual(self.ask(connection, "GET", "/kv/a")[0], 404)
                return connection
            self.assertGreater(time.monotonic(), valid_until, "a valid certificate is refused")
        raise AssertionError("each certificate expired before its first request")

    def test_a_connection_ends_when_its_certificate_expires(self):
        alice, short = self.connect("alice"), self.connect_with_expiring_certificate()

        def ended():
            try:
                return self.ask(short, "GET", "/kv/a")[0] not in (200, 404)
            except (http.client.HTTPException, OSError):
                return True

        short.auto_open = 0
        wait_for("it ends", ended, every=0.5)
        self.assertEqual(self.ask(alice, "GET", "/kv/a")[0], 404)

    def test_idle_connections_do_not_block_probes(self):
        idle_clients = [
            socket.create_connection(("127.0.0.1", self.cluster.plain_port), timeout=HANG_S) for _ in range(300)
        ]
        self.assertEqual(self.plain("/livez").status, 200)
        for idle_client in idle_clients:
            idle_client.settimeout(60)  # less than the idle timeout of the ordinary client port
            self.assertIn(idle_client.recv(1), (b"", b"H"))
            idle_client.close()

    def test_a_probe_that_arrives_during_a_stall_is_answered(self):
        def stalled_with_open_connection():
            self.node.resume()
            connection = self.enterContext(socket.create_connection(("127.0.0.1", self.cluster.plain_port), HANG_S))
            self.plain("/livez")  # it has accepted both
            self.node.pause()
            wait_for("it is paused", self.node.may_hang)
            return not select.select([connection], [], [], 0.6)[0] and connection  # beyond this port's timeout

        probe = wait_for("the node stalls before it closes the idle connection", stalled_with_open_connection)
        probe.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
        self.node.resume()
        self.assertIn(b" 200 ", probe.recv(1000))

    def test_the_plain_http_port_exposes_no_stored_data(self):
        for path in ("/livez", "/readyz", "/leader", "/health", "/metrics"):
            self.assertEqual(self.plain(path).status, 200, path)
        for path in ("/kv/a", "/kv", "/status", "/cluster/info", "/snapshot", "/"):
            self.assertEqual(self.plain(path).status, 404, path)
        self.assertIn("this port speaks https", self.node.request("GET", "/kv/a").body.decode())


class HttpsOnThreads(Https):
    threads = 2


class UnknownCertificate(unittest.TestCase):
    def test_the_liveness_probe_does_not_depend_on_the_leader(self):
        cluster = SecureCluster(2, own, environment=PATIENT)
        self.addCleanup(cluster.close)
        cluster.plain_port, cluster.extra = cluster.ports.take(), ("--auth", f"--root-token-file={root_file(cluster)}")
        for words in "init", "issue server 127.0.0.1", "issue probe":
            cluster.make("cert", *words.split())
        cluster.tls = ssl.create_default_context(cafile=cluster.path("ca.crt"))
        cluster.tls.load_cert_chain(cluster.path("probe.crt"), cluster.path("probe.key"))
        node = cluster.nodes[0].start()

        def probe():
            with contextlib.suppress(ConnectionError):
                return node.request("GET", "/health?serializable")

        self.assertEqual(wait_for("the node answers", probe).status, 200)
        self.assertEqual(node.request("GET", "/status").code(), "no_leader")

        cluster.plain_port = cluster.ports.take()
        cluster.nodes[1].start()
        cluster.token = ROOT
        leader = cluster.wait_ready()
        node = cluster.followers()[0]
        cluster.token = None
        leader.pause()
        self.assertEqual(node.request("GET", "/health?serializable&timeout=100ms").status, 200)
        self.assertEqual(node.request("GET", "/kv/a?timeout=100ms").status, 503)
        leader.resume()


class Options(unittest.TestCase):
    def test_incomplete_or_conflicting_tls_flags_are_rejected(self):
        for expected_text, flags in {
            "give both": ["--tls-cert=a"],
            "require tls-cert": ["--tls-client-ca=a"],
            "add tls-client-ca": ["--tls-cert=a", "--tls-key=b", "--tls-client-required"],
            "alone refuses nobody": ["--tls-cert=a", "--tls-key=b", "--tls-client-ca=c", "--insecure"],
            "not both": ["--peer-cert=a", "--cluster-key-file=b"],
            "give all three": ["--peer-cert=a", "--peer-key=b"],
        }.items():
            code, output = failed_start(*flags)
            self.assertEqual(code, 2)
            self.assertIn(expected_text, output)


if __name__ == "__main__":
    main()
