"""Nodes authenticate each other by a cluster key or by certificates."""

import re
import socket
import ssl
import unittest

from support import ram_disk
from support.cluster import STABLE_LEADER, main, wait_for
from support.commands import failed_start
from support.members import Joiner, wait_members
from support.secure_cluster import SecureCluster

setUpModule = ram_disk.use_in_module


def by_key(node):
    return [f"--cluster-key-file={node.file('cluster.key')}"]


def by_certificate(node):
    return [
        f"--peer-cert={node.file('node.crt')}",
        f"--peer-key={node.file('node.key')}",
        f"--peer-ca={node.file('ca.crt')}",
    ]


def keyed(n=3, *extra, environment=None):
    cluster = SecureCluster(n, by_key, *extra, environment=environment or STABLE_LEADER)
    cluster.make("keygen", "cluster.key")
    cluster.distribute("cluster.key")
    return cluster


def certified(n=3, *extra, environment=None):
    cluster = SecureCluster(n, by_certificate, *extra, environment=environment or STABLE_LEADER)
    cluster.make("cert", "init", ".")
    cluster.make("cert", "issue", "node", "127.0.0.1")
    for name in ("node.crt", "node.key", "ca.crt"):
        cluster.distribute(name)
    return cluster


class Joining(unittest.TestCase):
    def check_joining(self, cluster, good, bad):
        cluster.wait_ready()
        for i in range(30):
            with cluster.nodes[i % 3].client() as db:
                db.put(f"k{i}", b"x" * 10_000)
        wait_for(
            "the log is compacted",
            lambda: (
                cluster.nodes[0].put("small", b"")
                and all(node.status()["log_first_index"] > 30 for node in cluster.nodes)
            ),
        )
        first = cluster.nodes[0].raft_addr
        for expected_text, flags in bad.items():
            code, output = failed_start(
                "--id=outsider",
                f"--raft-addr=127.0.0.1:{cluster.ports.take()}",
                f"--http-addr=127.0.0.1:{cluster.ports.take()}",
                f"--join={first}",
                f"--data-dir={cluster.directory}/outsiders",
                *flags,
            )
            self.assertEqual(code, 2, output)
            self.assertIn(expected_text, output)
        joiner = Joiner(cluster, "node4", *good)
        cluster.nodes.append(joiner)
        joiner.start()
        wait_members(cluster, ["node1", "node2", "node3", "node4"])
        cluster.wait_applied()
        wait_for("it got a snapshot, also by the encrypted links", lambda: "installed a snapshot" in joiner.log())
        self.assertEqual(joiner.get("k29").body, b"x" * 10_000)

    def test_joining_needs_the_cluster_key(self):
        with keyed(3, "--log-keep=10", "--flush-interval=50ms") as cluster:
            self.check_joining(cluster, by_key(cluster.nodes[0]), {"--cluster-key-file=FILE": []})

    def test_a_member_with_the_same_key_but_another_scope_is_refused(self):
        with keyed(3, "--cluster-key-scope=production") as cluster:
            leader = cluster.wait_announced()
            copy = next(node for node in cluster.nodes if node is not leader)
            copy.kill()
            copy.start("--cluster-key-scope=drill")
            wait_for("the handshake fails", lambda: "step=tls" in copy.log())
            self.assertIsNone(copy.status()["leader"])

    def test_joining_needs_a_valid_certificate(self):
        with certified(3, "--log-keep=10", "--flush-interval=50ms") as cluster:
            cluster.make("cert", "issue", "elsewhere", "db9.example")
            path = cluster.path
            wrong = [
                f"--peer-cert={path('elsewhere.crt')}",
                f"--peer-key={path('elsewhere.key')}",
                f"--peer-ca={path('ca.crt')}",
            ]
            self.check_joining(
                cluster,
                by_certificate(cluster.nodes[0]),
                {"--cluster-key-file=FILE": [], "holdfast cert issue outsider 127.0.0.1": wrong},
            )

    def test_the_raft_port_refuses_unauthenticated_connections(self):
        with keyed() as cluster:
            cluster.wait_ready()
            for node in cluster.nodes:
                with socket.create_connection(("127.0.0.1", node.raft_port)) as plain:
                    plain.sendall(b"GET /raft/whois HTTP/1.1\r\nHost: a\r\n\r\n")
                    self.assertIn(b"tls_required", plain.recv(1000))
                context = ssl.create_default_context()
                context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
                with socket.create_connection(("127.0.0.1", node.raft_port)) as plain, self.assertRaises(ssl.SSLError):
                    context.wrap_socket(plain).do_handshake()


class Exposed(unittest.TestCase):
    def test_an_exposed_raft_port_needs_credentials_or_the_insecure_flag(self):
        cluster = SecureCluster(0, by_key)
        self.addCleanup(cluster.close)
        port = cluster.ports.take()
        base = [
            "--id=db1",
            "--http-addr=192.0.2.7:8001",
            f"--raft-addr=127.0.0.1:{port}",
            f"--raft-listen=0.0.0.0:{port}",
            f"--data-dir={cluster.directory}",
        ]
        code, output = failed_start(*base)
        self.assertEqual(code, 2)
        self.assertIn("--insecure", output)
        # What it advises works.
        for command in re.findall(r"holdfast ((?:keygen|cert) [^;)]*)", output):
            cluster.make(*command.split())
        for flags in re.findall(r"--cluster-key-file=\S+(?=;)|--peer-cert=.*--peer-ca=[^; ]+", output):
            flags = [flag.replace("=", f"={cluster.directory}/") for flag in flags.split()]
            _, output = failed_start(*base, *flags)
            self.assertIn("can reach the client port", output, "it gets as far as the other port")


if __name__ == "__main__":
    main()
