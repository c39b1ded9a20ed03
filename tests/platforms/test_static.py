#!/usr/bin/env python3
"""The program of scripts/static needs nothing from the system that it runs on, and comes with its checksum and
licences.

scripts/check --static runs this as root: HOLDFAST_STATIC names the program."""

import os
import pathlib
import re
import shutil
import subprocess
import unittest

from support.cluster import HANG_S, Cluster, main, wait_for

RELEASE = pathlib.Path(os.environ["HOLDFAST_STATIC"]).parent


def run(*command, **options):
    return subprocess.run(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=HANG_S, check=False, **options
    )


class Commands(unittest.TestCase):
    def succeeds(self, *command, **options):
        ran = run(*command, **options)
        self.assertEqual(ran.returncode, 0, ran.stdout)
        return ran.stdout


class Release(Commands):
    def test_each_file_has_a_checksum(self):
        checked = re.findall(r"(?m)^(.*): OK$", self.succeeds("sha256sum", "-c", "SHA256SUMS", cwd=RELEASE))
        self.assertCountEqual(
            [*checked, "SHA256SUMS"], [str(path.relative_to(RELEASE)) for path in RELEASE.rglob("*") if path.is_file()]
        )

    def test_each_library_has_its_licence(self):
        names = set(re.findall(r"(?m)^(\S+) +\d\S* +\S", (RELEASE / "LIBRARIES").read_text().split("\n\n")[1]))
        self.assertLessEqual({"cjson", "curl", "glibc", "libevent", "lmdb", "openssl"}, names)
        self.assertLessEqual(names | {"LGPL-2.1", "Apache-2.0"}, set(os.listdir(RELEASE / "licences")))


class EmptyRoot(Commands):
    """The root directory has only the program and what a test writes: not even /proc or /dev."""

    def setUp(self):
        self.cluster = Cluster(1)
        self.addCleanup(self.cluster.close_and_check_logs)
        self.node, self.root = self.cluster.nodes[0], pathlib.Path(self.cluster.directory)
        shutil.copy(RELEASE / "holdfast", self.root)
        self.program = ["env", "-u", "SSL_CERT_FILE", "chroot", self.root, "/holdfast"]

    def write(self, path, text):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def serve(self, host, *flags):
        self.node.launch(
            [
                *self.program,
                "server",
                f"--http-addr={host}:{self.node.http_port}",
                f"--raft-addr={host}:{self.node.raft_port}",
                *flags,
            ]
        )
        wait_for("the node leads", lambda: "became leader" in self.node.log() or not self.node.running())
        self.assertTrue(self.node.running(), self.node.log())

    def put(self, url, *flags):
        return [*self.program, "put", "key", "value", f"--endpoints={url}:{self.node.http_port}", *flags]

    def test_localhost_needs_no_file(self):
        self.serve("localhost")
        self.succeeds(*self.put("http://localhost", "--timeout=60s"))

    def test_names_resolve_although_the_system_names_a_module(self):
        self.write("etc/nsswitch.conf", "hosts: resolve\npasswd: systemd\n")
        self.write("etc/hosts", "127.0.0.1 store.test\n")
        self.serve("store.test", "--insecure")
        self.succeeds(*self.put("http://store.test", "--timeout=60s"))

    def test_the_authorities_of_another_distribution_are_trusted_unless_one_is_named(self):
        for words in ("init", "/"), ("issue", "server", "127.0.0.1"), ("init", "/other"):
            self.succeeds(*self.program, "cert", *words)
        self.serve("127.0.0.1", "--tls-cert=/server.crt", "--tls-key=/server.key")
        put = self.put("https://127.0.0.1", "--timeout=60s")
        self.assertIn("certificate", run(*put).stdout)
        self.write("etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", (self.root / "ca.crt").read_text())
        self.succeeds(*put)
        self.assertIn("certificate", run(*put, "--cacert=/other/ca.crt").stdout)


if __name__ == "__main__":
    main(timeouts={})
