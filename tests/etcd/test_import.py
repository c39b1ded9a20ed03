#!/usr/bin/env python3
"""holdfast etcd-import, from a real etcd."""
import base64
import contextlib
import os
import pathlib
import signal
import subprocess
import tempfile
import unittest

from upstream import Etcdctl, real_etcd, running, single_node
from support.cluster import PATIENCE, PROGRAM, STABLE_LEADER, Cluster, main, wait_for
from support.grpc_client import GRANT, PUT, TXN, Channel


def holdfast(*words):
    return subprocess.run([PROGRAM, *words], capture_output=True, text=True,
                          timeout=180 * PATIENCE, check=False)


def contents(ctl):
    """All keys, with the rank of each revision instead of its number."""
    items = ctl.json("get", "", "--prefix")["kvs"]
    used = {item[name] for item in items for name in ("create_revision", "mod_revision")}
    rank = {revision: i for i, revision in enumerate(sorted(used))}
    return [(base64.b64decode(item["key"]), hash(item.get("value")), item.get("lease"),
             rank[item["create_revision"]], rank[item["mod_revision"]]) for item in items]


class Import(unittest.TestCase):
    def start_etcd(self, *flags):
        """The channel ignores flow control, so it is only for requests below 64 KiB."""
        ctl = Etcdctl(self.enterContext(real_etcd("--max-txn-ops=2000", *flags))).wait_ready()
        channel = Channel(("127.0.0.1", int(ctl.url.split(":")[2])))
        return ctl, self.enterContext(contextlib.closing(channel))

    def check(self, ran, status, *texts):
        self.assertEqual(ran.returncode, status, ran)
        for text in texts:
            self.assertIn(text, ran.stdout + ran.stderr)

    def test_restore_recognizes_a_snapshot_of_etcd(self):
        etcd, _ = self.start_etcd()
        folder = self.enterContext(tempfile.TemporaryDirectory())
        etcd("snapshot", "save", f"{folder}/etcd.db")
        self.check(holdfast("restore", f"{folder}/etcd.db", f"--data-dir={folder}/data"), 2, "etcd-import")

    def test_keys_their_order_and_leases_are_imported_although_the_leader_dies(self):
        etcd, channel = self.start_etcd()
        for lease in -5, 7, (1 << 62) + 1:
            channel.call(GRANT, ID=lease, TTL=5000)
        for i in range(200):
            channel.call(PUT, key=b"k%d" % (i * 37 % 80), value=b"%d" % i,
                         lease=(0, -5, (1 << 62) + 1)[i % 3])
        channel.call(TXN, success=[{"request_put": {"key": b"t%d" % i}} for i in range(900)])
        channel.call(PUT, key=b"\0", value=b"\0\xff")
        etcd("put", b"\xff" * 8192, stdin=os.urandom(1 << 19).hex())
        with Cluster(3, "--timeout=30s", environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_leader()
            wait_for("it has caught up", lambda: leader.request("GET", "/readyz").status == 200)
            command = ["etcd-import", etcd.url, "--timeout=60s",
                       f"--endpoints={','.join(node.url for node in cluster.nodes)}"]
            with running([PROGRAM, *command], stdout=subprocess.PIPE, text=True) as process:
                wait_for("it writes", lambda: (leader.status() or {}).get("revision", 0) > 3, 60)
                leader.kill()
                self.assertIn("imported 982 keys", process.communicate()[0])
            ours = Etcdctl(cluster.running()[0].url).wait_ready()
            self.assertEqual(contents(ours), contents(etcd))
            self.assertIn("found 3 leases", ours("lease", "list"))
            self.assertIn("TTL(5000s)", ours("lease", "timetolive", "7"))
            self.check(holdfast(*command), 1, "the cluster has keys or leases")

    def test_a_lease_that_expires_during_the_import_has_its_keys_deleted(self):
        etcd, channel = self.start_etcd()
        channel.call(GRANT, ID=7, TTL=5000)
        for i in range(301):
            channel.call(PUT, key=b"%d" % i, lease=0 if i % 3 else 7)
        with single_node() as node, running([PROGRAM, "etcd-import", etcd.url, "--timeout=60s",
                                             f"--endpoints={node.url}"]) as process:
            ours = Etcdctl(node.url)
            wait_for("it writes", lambda: node.get("0", timeout=60).status == 200, 60)
            process.send_signal(signal.SIGSTOP)
            ours("lease", "revoke", "7")
            process.send_signal(signal.SIGCONT)
            self.assertEqual(process.wait(), 0)
            etcd("lease", "revoke", "7")
            self.assertEqual(contents(ours), contents(etcd))

    def test_nothing_is_written_if_the_source_exceeds_a_limit(self):
        etcd, channel = self.start_etcd()
        self.check(holdfast("etcd-import", "--dry-run", etcd.url), 0, "has 0 keys")
        channel.call(GRANT, ID=7, TTL=2_000_000)
        channel.call(TXN, success=[{"request_put": {"key": b"%d" % i, "lease": 7}}
                                   for i in range(1000)])
        channel.call(PUT, key=b"l" * 8192, lease=7)
        channel.call(PUT, key=b"k" * 8193)
        with single_node() as node:
            self.check(holdfast("etcd-import", etcd.url, f"--endpoints={node.url}",
                                "--timeout=60s"), 1, "has 8193 bytes", "nothing was written")
            self.assertEqual(Etcdctl(node.url)("get", "", "--prefix"), "")

    def test_a_value_above_the_default_limit_needs_a_higher_one(self):
        etcd, _ = self.start_etcd("--max-request-bytes=3000000")
        etcd("put", "a", "small")
        etcd("put", "big", stdin="x" * 2_000_000)
        for flags, status, text in ([], 1, "--max-request-size"), (["--max-request-size=2MiB"], 0, "imported 2 keys"):
            with Cluster(1, *flags) as cluster:
                node = cluster.wait_leader()
                self.check(holdfast("etcd-import", etcd.url, f"--endpoints={node.url}", "--timeout=60s"), status, text)
                self.assertEqual(node.get("a").status, 404 if status else 200)

    def test_the_import_works_with_tls_and_credentials(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.check(holdfast("cert", "init", folder), 0)
        self.check(holdfast("cert", "issue", f"--dir={folder}", "a", "127.0.0.1"), 0)
        ca, cert, key, secret = (f"{folder}/{name}" for name in ("ca.crt", "a.crt", "a.key", "s"))
        self.check(holdfast("keygen", secret), 0)
        password = pathlib.Path(secret).read_text("ascii").strip()
        url = self.enterContext(real_etcd(f"--cert-file={cert}", f"--key-file={key}",
                                          f"--trusted-ca-file={ca}", scheme="https"))
        etcd = Etcdctl(url, f"--cacert={ca}", f"--cert={cert}", f"--key={key}").wait_ready()
        etcd("put", "a", "1")
        command = ["etcd-import", "--dry-run", url, f"--etcd-cacert={ca}"]
        own = [f"--etcd-cert={cert}", f"--etcd-key={key}"]
        self.check(holdfast(*command[:-1], *own), 3, "certificate")
        self.check(holdfast(*command), 3)
        self.check(holdfast(*command, *own), 0, "has 1 key ")

        etcd = self.start_etcd()[0]
        for words in "put a 1", f"user add root:{password}", "auth enable":
            etcd(*words.split())
        with Cluster(1, f"--tls-cert={cert}", f"--tls-key={key}", "--auth",
                     f"--root-token-file={secret}") as cluster:
            ours = [f"--endpoints=https://{cluster.nodes[0].http_addr}", f"--cacert={ca}",
                    f"--token-file={secret}", "--timeout=60s"]
            wait_for("the node serves", lambda: holdfast("list", *ours).returncode == 0, 60)
            self.check(holdfast("etcd-import", etcd.url, *ours), 3, "user name is empty")
            self.check(holdfast("etcd-import", etcd.url, *ours, "--etcd-user=root",
                                f"--etcd-password-file={secret}"), 0, "imported 1 key\n")
            self.check(holdfast("get", "a", *ours), 0, "1")


if __name__ == "__main__":
    main()
