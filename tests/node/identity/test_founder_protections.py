#!/usr/bin/env python3
"""A founder that has lost a protection along with its disk founds no second cluster."""

import contextlib
import shutil
import socket
import ssl
import time
import unittest

from support.auth import ROOT, root_file
from support.cluster import FOUNDERS_LISTEN, HANG_S, PROGRAM, main, wait_for
from support.members import Joiner, wait_members
from support.secure_cluster import SecureCluster, SecureNode

WAITS = "not founding a cluster while a node with other security settings calls"
ELECTION = "starting an election"


class Founder(unittest.TestCase):
    def setUp(self):
        """Starts no node."""
        self.cluster = cluster = SecureCluster(1, lambda _: [])
        self.addCleanup(cluster.close_and_check_logs)
        cluster.trusts_local_users = False
        self.founder = cluster.nodes[0]
        self.lone_flags = self.founder.flags()
        self.auth = ["--auth", f"--root-token-file={root_file(cluster)}"]

    def key(self, name="cluster.key"):
        self.cluster.make("keygen", name)
        return [f"--cluster-key-file={self.cluster.path(name)}"]

    def certificates(self, name):
        path = self.cluster.path(name)
        self.cluster.make("cert", "init", path)
        self.cluster.make("cert", "issue", f"--dir={path}", "node", "127.0.0.1")
        return [f"--peer-cert={path}/node.crt", f"--peer-key={path}/node.key", f"--peer-ca={path}/ca.crt"]

    def start_listening(self, flags):
        self.cluster.environment = {**self.cluster.environment, **FOUNDERS_LISTEN}
        self.founder.launch([PROGRAM, "server", *self.lone_flags, *flags])

    def check_waits(self, flags, wrong_flags, stalls=False):
        cluster, founder = self.cluster, self.founder
        cluster.token = ROOT if "--auth" in flags else None
        founder.start(*flags)
        cluster.wait_ready()
        for name in "node2", "node3":
            cluster.nodes.append(Joiner(cluster, name).start(*flags))
        wait_members(cluster, ["node1", "node2", "node3"])
        founder.kill()
        shutil.rmtree(founder.data)
        earlier = len(founder.log())
        self.start_listening(wrong_flags)
        cluster.token = ROOT if "--auth" in wrong_flags else None
        wait_for("it answers", founder.status)
        if stalls:
            founder.pause()
            time.sleep(3)  # twice the wait
            founder.resume()
        self.assertEqual(founder.put("lost", b"1", "?timeout=4s").status, 503)
        self.assertIn(WAITS, founder.log()[earlier:])
        self.assertNotIn(ELECTION, founder.log()[earlier:])
        founder.kill()
        shutil.rmtree(founder.data)
        self.start_listening(flags)
        self.assertEqual(founder.process.wait(HANG_S), 77, "the log's advice leads to the usual refusal")

    def test_without_auth(self):
        key = self.key()
        self.check_waits(self.auth + key, key)

    def test_with_auth_in_an_open_cluster(self):
        key = self.key()
        self.check_waits(key, self.auth + key)

    def test_without_insecure(self):
        self.check_waits([*self.auth, "--insecure"], self.auth)

    def test_with_a_new_key(self):
        self.check_waits(self.key(), self.key("new.key"))

    def test_a_stall_does_not_count_as_silence(self):
        self.check_waits(self.key(), self.key("new.key"), stalls=True)

    def test_without_the_key(self):
        self.check_waits(self.key(), [])

    def test_with_a_key_in_a_cluster_without_one(self):
        self.check_waits([], self.key())

    def test_with_a_new_authority(self):
        self.check_waits(self.certificates("old"), self.certificates("new"))

    def check_probes_are_ignored(self, flags):
        def probe():
            for send in (
                lambda _: None,
                lambda to: to.sendall(b"GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n"),
                lambda to: to.sendall(b"POST / HTTP/1.1\r\nHost: localhost\r\n\r\n"),
                lambda to: to.sendall(b"\x16\x03\x01" + b"\xff" * 200),
                lambda to: context.wrap_socket(to, server_hostname="localhost").close(),
            ):
                with contextlib.suppress(OSError), socket.create_connection(address, HANG_S) as connection:
                    send(connection)
            return ELECTION in self.founder.log()

        address, context = ("127.0.0.1", self.founder.raft_port), ssl.create_default_context()
        self.start_listening(flags)
        wait_for("it founds a cluster", probe)
        self.assertNotIn(WAITS, self.founder.log())

    def test_probes_do_not_delay_a_founder_without_tls(self):
        self.check_probes_are_ignored(self.auth)

    def test_probes_do_not_delay_a_founder_with_a_key(self):
        self.check_probes_are_ignored(self.key())

    def test_probes_do_not_delay_a_founder_with_certificates(self):
        self.check_probes_are_ignored(self.certificates("ca"))

    def test_first_members_with_other_flags_are_told_so_and_start_once_corrected(self):
        cluster, key = self.cluster, self.key()
        cluster.nodes.append(careless := SecureNode(cluster, "node2", cluster.ports.take(), cluster.ports.take()))
        cluster.environment, cluster.token = {**cluster.environment, **FOUNDERS_LISTEN}, ROOT
        self.founder.start(*self.auth, *key)
        for flags, message in (key, "give --auth to all nodes or to none"), ([], "a peer accepts only TLS"):
            careless.start(*flags)
            wait_for("it says why", lambda message=message: message in careless.log())
            careless.kill()
        careless.start(*self.auth, *key)
        cluster.wait_ready()

    def test_the_wait_ends_when_a_joiner_with_a_wrong_key_stops(self):
        joiner = Joiner(self.cluster, "node2").start(*self.key("wrong.key"))
        self.cluster.nodes.append(joiner)
        wait_for("it says why", lambda: "waiting to join" in joiner.log())
        self.start_listening(self.key())
        wait_for("the founder waits", lambda: WAITS in self.founder.log())
        joiner.kill()
        self.cluster.wait_ready()

    def check_joins(self, flags, joiner_flags):
        """Some of the joiner's handshakes fail, although its flags are right."""
        joiner = Joiner(self.cluster, "node2").start(*joiner_flags)
        self.cluster.nodes.append(joiner)
        wait_for("it calls", lambda: "waiting to join" in joiner.log())
        self.start_listening(flags)
        wait_members(self.cluster, ["node1", "node2"])

    def test_an_early_joiner_may_try_tls_first(self):
        self.check_joins([], [*self.key(), "--optional=peer-tls"])

    def test_an_early_joiner_may_have_a_second_key(self):
        key, both = self.key(), self.key("both.key")
        with open(self.cluster.path("both.key"), "ab") as out, open(self.cluster.path("cluster.key"), "rb") as second:
            out.write(second.read())
        self.check_joins(key, both)


if __name__ == "__main__":
    main()
