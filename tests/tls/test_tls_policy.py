"""Nodes, the command line and the Python client keep to the system's TLS policy in openssl.cnf."""

import ctypes
import os
import re
import socket
import ssl
import subprocess
import sys
import unittest

from support import ram_disk
from support.cluster import HANG_S, PATIENT, holdfast, main, wait_for
from support.commands import failed_start, run
from support.secure_cluster import SecureCluster

TLS_1_2, TLS_1_3 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3

setUpModule = ram_disk.use_in_module


def libcurl_obeys_min_protocol():
    """From version 8.16 on, libcurl always sets its own minimum, TLS 1.2."""
    curl_version = ctypes.CDLL("libcurl.so.4").curl_version
    curl_version.restype = ctypes.c_char_p
    return tuple(map(int, re.match(rb"libcurl/(\d+)\.(\d+)", curl_version()).groups())) < (8, 16)


def certificate(node):
    return [f"--tls-cert={node.cluster.path('node.crt')}", f"--tls-key={node.cluster.path('node.key')}"]


class Policy(unittest.TestCase):
    def setUp(self):
        self.cluster = SecureCluster(1, certificate, environment=PATIENT)
        self.addCleanup(self.cluster.close)
        self.cluster.make("cert", "init", ".")
        self.cluster.make("cert", "issue", "node", "127.0.0.1")
        self.node, self.ca = self.cluster.nodes[0], self.cluster.path("ca.crt")

    def policy(self, setting, name="client.cnf"):
        """The environment of a process on a system with this setting."""
        with open(self.cluster.path(name), "w", encoding="ascii") as file:
            file.write(f"openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n[c]\n{setting}\n")
        return {"OPENSSL_CONF": self.cluster.path(name)}

    def start(self, setting, *flags):
        if self.node.running():
            self.node.kill()
        self.cluster.environment = {**PATIENT, **self.policy(setting, "node.cnf")}
        self.node.start(*flags)
        wait_for("the node completes a handshake", lambda: self.accepts(TLS_1_3))

    def accepts(self, highest, ciphers="DEFAULT", group=None):
        context = ssl.create_default_context(cafile=self.ca)
        context.minimum_version, context.maximum_version = TLS_1_2, highest
        context.set_ciphers(ciphers)
        if group:
            context.set_ecdh_curve(group)
        try:
            with socket.create_connection(("127.0.0.1", self.node.http_port), HANG_S) as plain:
                context.wrap_socket(plain, server_hostname="127.0.0.1").close()
            return True
        except OSError:
            return False

    def test_the_lowest_version_is_the_flags_or_else_the_systems(self):
        for setting, flags, accepts_1_2 in (
            ("MinProtocol = None", [], True),
            ("MinProtocol = TLSv1.3", [], False),
            ("MinProtocol = TLSv1.2", ["--tls-min-version=1.3"], False),
            ("MinProtocol = TLSv1.2", ["--tls-min-version=TLS1.3"], False),
            ("MinProtocol = TLSv1.3", ["--tls-min-version=1.2"], True),
        ):
            with self.subTest(setting=setting, flags=flags):
                self.start(setting, *flags)
                self.assertEqual(self.accepts(TLS_1_2), accepts_1_2)

    def test_the_systems_ciphers_are_narrowed_but_never_widened(self):
        self.start("CipherString = ALL:!CHACHA20")
        self.assertTrue(self.accepts(TLS_1_2, "ECDHE+AESGCM"))
        self.assertFalse(self.accepts(TLS_1_2, "ECDHE+CHACHA20"), "the system forbids it")
        self.assertFalse(self.accepts(TLS_1_2, "ALL:!AESGCM:!CHACHA20"), "only the system allows these")

    def test_finite_field_groups_are_refused(self):
        self.start("MinProtocol = TLSv1.2")
        for group, status in ("P-384", 0), ("ffdhe2048", 1), ("ffdhe8192", 1):
            ran = subprocess.run(
                ["openssl", "s_client", "-tls1_3", "-groups", group, "-connect", f"127.0.0.1:{self.node.http_port}"],
                stdin=subprocess.DEVNULL,
                capture_output=True,
                timeout=HANG_S,
                check=False,
            )
            self.assertEqual(ran.returncode, status, group)

    def test_impossible_versions_are_explained(self):
        code, output = failed_start("--tls-min-version=1.1")
        self.assertEqual(code, 2)
        self.assertIn("expected 1.2, 1.3, or system", output)
        _, output = failed_start(
            *self.node.flags(), "--tls-min-version=1.3", environment=self.policy("MaxProtocol = TLSv1.2")
        )
        self.assertIn("need TLS 1.3, but MaxProtocol in openssl.cnf forbids it", output)

    def test_clients_keep_to_the_systems_lowest_version(self):
        self.start("MaxProtocol = TLSv1.2")
        address = f"127.0.0.1:{self.node.http_port}"
        common = {
            **os.environ,
            "HOLDFAST_ENDPOINTS": f"https://{address}",
            "HOLDFAST_CACERT": self.ca,
            "PYTHONPATH": os.path.dirname(os.path.dirname(holdfast.__file__)),
        }

        def python(environment, seconds):
            return subprocess.run(
                [sys.executable, "-c", f"import holdfast; holdfast.Client(timeout={seconds}).get('k')"],
                env=environment,
                capture_output=True,
                text=True,
                timeout=HANG_S,
                check=False,
            )

        lenient = {**common, **self.policy("MinProtocol = TLSv1.2")}
        self.assertEqual(run("put", "k", "v", "--timeout=60s", env=lenient).returncode, 0)
        self.assertEqual(python(lenient, 60).stderr, "")
        self.assertEqual(run("cert", "show", address, env=lenient).returncode, 0)
        strict = {**common, **self.policy("MinProtocol = TLSv1.3")}
        if libcurl_obeys_min_protocol():
            self.assertIn(
                "accepts no version of TLS that this machine allows",
                run("get", "k", "--timeout=60s", env=strict).stderr,
            )
        else:  # docs/about/security.md names this exception
            self.assertEqual(run("get", "k", "--timeout=60s", env=strict).returncode, 0)
        wait_for("Python reports the refusal", lambda: "PROTOCOL_VERSION" in python(strict, 0.5).stderr)
        self.assertIn("protocol version", run("cert", "show", address, env=strict).stderr)


if __name__ == "__main__":
    main()
