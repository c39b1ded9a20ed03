"""Nodes authenticate each other by a cluster key or by certificates."""

import os
import re
import shutil
import socket
import ssl
import time
import unittest

from support import ram_disk
from support.cluster import PATIENT, STABLE_LEADER, main, wait_for
from support.commands import failed_start
from support.load import Load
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


class Rotation(unittest.TestCase):
    def check_undisturbed(self, cluster, steps):
        """No write fails, the leader stays, and no node loses a peer even for a moment."""

        def losses():
            return [line for node in cluster.nodes for line in node.log().splitlines() if "peer unreachable" in line]

        leader = cluster.wait_announced()
        at_start = losses()
        with Load(cluster, writers=3, pause=0.002) as load:
            for step in steps:
                step()
                load.wait_progress(500)
        for writer in load.writers:
            self.assertEqual((writer.unknown, writer.refused, writer.problems), ([], [], []))
        self.assertIs(cluster.leader(), leader)
        self.assertEqual(losses(), at_start)

    def test_the_cluster_key_rotates_under_load(self):
        with keyed(environment=PATIENT) as cluster:

            def add():
                cluster.make("keygen", "--add", "cluster.key")
                cluster.distribute("cluster.key")

            def use_everywhere():
                """A node whose first key was refused by another one tries it again after about eleven seconds."""
                time.sleep(20)  # as docs/operations/rotate-keys.md says

            def remove():
                with open(cluster.path("cluster.key"), "r+", encoding="utf-8") as file:
                    new = file.readline()
                    file.seek(0)
                    file.write(new)
                    file.truncate()
                cluster.distribute("cluster.key")

            self.check_undisturbed(cluster, [add, use_everywhere, remove])

    def test_certificates_and_their_ca_rotate_under_load(self):
        with certified(environment=PATIENT) as cluster:
            both = cluster.path("both")

            def trust_both():
                with open(both, "w", encoding="utf-8") as out:
                    for name in ("ca.crt", "new/ca.crt"):
                        with open(cluster.path(name), encoding="utf-8") as file:
                            out.write(file.read())
                shutil.copy(both, cluster.path("ca.crt"))
                cluster.distribute("ca.crt")

            def new_certificates():
                for name in ("node.crt", "node.key"):
                    shutil.copy(cluster.path(f"new/{name}"), cluster.path(name))
                # Between the two the pair does not match, and the old one stays in use.
                cluster.distribute("node.crt", wait=False)
                cluster.distribute("node.key")

            def forget_the_old():
                shutil.copy(cluster.path("new/ca.crt"), cluster.path("ca.crt"))
                cluster.distribute("ca.crt")

            os.mkdir(cluster.path("new"))
            cluster.make("cert", "init", "new")
            cluster.make("cert", "issue", "--dir=new", "node", "127.0.0.1")
            self.check_undisturbed(cluster, [trust_both, new_certificates, forget_the_old])


class Joining(unittest.TestCase):
    def check_joining(self, cluster, good, bad):
        cluster.wait_ready()
        for i in range(300):
            with cluster.nodes[i % 3].client() as db:
                db.put(f"k{i}", b"x" * 1000)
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
        wait_for("it got a snapshot, also by the encrypted links", lambda: "snapshot" in joiner.log())
        self.assertEqual(joiner.get("k299").body, b"x" * 1000)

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
            self.assertIn("--http-addr: ", output, "it gets as far as the address that no machine has")


if __name__ == "__main__":
    main()
