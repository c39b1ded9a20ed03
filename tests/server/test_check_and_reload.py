#!/usr/bin/env python3
"""`server --check`, a reload and a real start agree on which configurations are wrong."""

import os
import pathlib
import shutil
import tempfile
import unittest

from support.cluster import main, wait_for
from support.commands import output_of, run
from support.secure_cluster import RELOADED, SecureCluster

TOKEN = "the-root-token-of-this-test"
CONFIG = """\
peer-cert = {0}/node.crt
peer-key = {0}/node.key
peer-ca = {0}/ca.crt
root-token-file = {0}/root.token
audit-log = {0}/logs/audit.log
"""


def add(lines):
    return lambda folder: (folder / "conf").write_text((CONFIG + lines).format(folder))


def overwrite(name, text):
    return lambda folder: (folder / name).write_text(text)


def use_certificate(name, *endings):
    return lambda folder: [shutil.copy(folder / f"{name}.{end}", folder / f"node.{end}") for end in endings]


# Each mistake, and a part of its message.
MISTAKES = {
    "a misspelt option": (add("qouta = 1GiB\n"), "did you mean quota"),
    "check as a setting": (add("check = true\n"), "only a flag"),
    "a new option names a missing file": (
        add("tls-cert = {0}/none.crt\ntls-key = {0}/node.key\n"),
        "none.crt: No such file",
    ),
    "tokens without TLS": (add("auth = true\nhttp-listen = 0.0.0.0:1\n"), "in plain text"),
    "an open client port": (add("http-listen = 0.0.0.0:1\n"), "can reach the client port at 0.0.0.0:1"),
    "an authority that refuses nobody": (
        add("tls-cert = {0}/node.crt\ntls-key = {0}/node.key\ntls-client-ca = {0}/ca.crt\n"),
        "alone refuses nobody",
    ),
    "a certificate for another key": (use_certificate("other", "crt"), "node.key"),
    "a certificate for another host": (use_certificate("other", "crt", "key"), "does not name 127.0.0.1"),
    "a missing authority": (lambda folder: (folder / "ca.crt").unlink(), "ca.crt"),
    "a short root token": (overwrite("root.token", "short\n"), "a token must have"),
    "no root token": (overwrite("root.token", ""), "contains no token"),
    "the audit log's folder is gone": (lambda folder: shutil.rmtree(folder / "logs"), "cannot write the audit log"),
    "the audit log is a folder": (add("audit-log = {0}/logs\n"), "cannot write the audit log"),
}


class Configuration(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.certificates = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="holdfast-test-"))
        output_of("cert", "init", cls.certificates)
        output_of("cert", "issue", f"--dir={cls.certificates}", "node", "127.0.0.1")
        output_of("cert", "issue", f"--dir={cls.certificates}", "other", "10.0.0.9")

    def setUp(self):
        self.cluster = SecureCluster(1, lambda node: [f"--config={self.folder}/conf"])
        self.node, self.folder = self.cluster.nodes[0], pathlib.Path(self.cluster.path("etc"))
        self.mend()
        self.node.start("--insecure")  # without it, a root token that protects nothing founds no cluster
        self.cluster.wait_ready()
        self.node.stop()
        self.enterContext(self.cluster)
        self.cluster.wait_ready()

    def mend(self):
        shutil.copytree(self.certificates, self.folder, dirs_exist_ok=True)
        (self.folder / "logs").mkdir(exist_ok=True)
        (self.folder / "root.token").touch(0o600)
        overwrite("root.token", TOKEN)(self.folder)
        add("")(self.folder)

    def check(self, *flags):
        return run("server", *self.node.flags(), "--check", *flags)

    def test_the_check_refuses_what_a_start_refuses(self):
        self.node.stop()
        for name, (make_mistake, message) in MISTAKES.items():
            with self.subTest(name):
                self.mend()
                make_mistake(self.folder)
                checked, started = self.check(), run("server", *self.node.flags())
                self.assertEqual((checked.returncode, started.returncode), (2, 2))
                self.assertIn(message, checked.stderr)
                self.assertIn(checked.stderr, started.stderr)

    def test_the_check_refuses_what_only_a_first_start_refuses(self):
        new = f"--data-dir={self.folder}/new"
        for flags, message in (
            ([new], "--root-token-file alone refuses nobody"),
            ([new, "--witness"], "cannot be a cluster by itself"),
            ([new, f"--join={self.node.raft_addr}"], "lists only this node"),
            ([f"--data-dir={self.folder}/conf"], "is not a directory"),
        ):
            checked = self.check(*flags)
            self.assertEqual(checked.returncode, 2, flags)
            self.assertIn(message, checked.stderr)
        self.assertEqual(self.check(f"--join={self.node.raft_addr}").returncode, 0)

    def test_the_check_works_beside_a_node_and_creates_nothing(self):
        self.assertEqual(self.check().returncode, 0)
        elsewhere = self.folder / "logs" / "new"
        self.assertEqual(self.check(f"--data-dir={elsewhere}", f"--audit-log={elsewhere}", "--insecure").returncode, 0)
        self.assertFalse(elsewhere.exists())

    def alarms(self):
        return [alarm for alarm in self.node.status()["alarms"] if alarm != "disk_slow"]

    def reload(self):
        return run("reload", f"--endpoints={self.node.url}", "--timeout=60s")

    def test_a_reload_raises_an_alarm_until_the_node_could_start_again(self):
        for name, (make_mistake, message) in MISTAKES.items():
            with self.subTest(name):
                make_mistake(self.folder)
                refused = self.reload()
                self.assertEqual((refused.returncode, self.alarms()), (1, ["reload_refused"]))
                self.assertIn(message, refused.stdout + refused.stderr)
                self.assertEqual([self.node.request("GET", path).status for path in ("/readyz", "/health")], [200, 200])
                self.assertEqual(self.node.put("key", b"value").status, 200)
                self.assertRegex(run("doctor", f"--endpoints={self.node.url}").stdout, "problem .* reload_refused: its")
            self.mend()
            self.assertEqual((self.reload().returncode, self.alarms()), (0, []))

    def test_a_certificate_that_changes_without_a_reload_raises_and_ends_the_alarm(self):
        use_certificate("other", "crt")(self.folder)
        wait_for("the alarm is raised", self.alarms)
        self.mend()
        wait_for("the alarm ends", lambda: not self.alarms())

    def test_a_renewed_certificate_does_not_end_the_alarm_for_an_option(self):
        MISTAKES["a new option names a missing file"][0](self.folder)
        self.assertEqual(self.reload().returncode, 1)
        before = self.node.log().count(RELOADED)
        self.cluster.make("cert", "issue", "--dir=etc", "--renew", "node")
        wait_for("the certificate is in use", lambda: self.node.log().count(RELOADED) > before)
        self.assertEqual(self.alarms(), ["reload_refused"])

    def test_files_that_only_the_next_start_will_find_raise_no_alarm(self):
        (self.folder / "node.crt").rename(self.folder / "moved.crt")
        add("peer-cert = {0}/moved.crt\n")(self.folder)
        self.assertIn("needs a restart: peer-cert", self.reload().stdout)
        self.assertEqual(self.alarms(), [])

    def test_a_reload_ignores_an_endpoint_at_which_no_member_is_expected(self):
        self.cluster.wait_announced()
        words = ["reload", "--timeout=60s", f"--endpoints={self.node.url},127.0.0.1:{self.cluster.ports.take()}"]
        reloaded = run(*words)
        self.assertEqual((reloaded.returncode, reloaded.stderr), (0, ""))
        self.assertEqual(run(*words, "--only-endpoints").returncode, 3)

    def test_a_tool_does_not_take_the_check_for_an_order(self):
        backup, elsewhere = self.cluster.path("a.backup"), self.cluster.path("restored")
        self.assertEqual(run("backup", backup, f"--endpoints={self.node.url}").returncode, 0)
        for words in ["restore", backup], ["recover", "--yes"], ["resume"]:
            refused = run(*words, f"--data-dir={elsewhere}", "--check")
            self.assertEqual(refused.returncode, 2)
            self.assertIn("has no flag --check", refused.stderr)
        self.assertFalse(os.path.exists(elsewhere))


if __name__ == "__main__":
    main()
