"""A missing flag opens no cluster: a node refuses to start, or its peers refuse it."""

import contextlib
import os
import pathlib
import re
import shlex
import shutil
import ssl
import subprocess
import unittest

from support import advice, releases
from support.auth import ROOT, root_file
from support.cluster import HANG_S, STABLE_LEADER, Connection, ask, main, wait_for
from support.commands import failed_start, run
from support.etcd_auth import OK, add_user, by_gateway, by_grpc, call
from support.members import Joiner, members, wait_members
from support.secure_cluster import SecureCluster

MISMATCH = "give --auth to all nodes or to none"


class Protections(unittest.TestCase):
    def prepare(self, n, **more):
        """Sets self.auth and self.key, the flags of the two protections.  Starts no node."""
        cluster = SecureCluster(n, lambda _: [], environment=STABLE_LEADER, **more)
        self.addCleanup(cluster.close_and_check_logs)
        cluster.make("keygen", "cluster.key")
        cluster.token, cluster.trusts_local_users = ROOT, False
        self.auth = "--auth", f"--root-token-file={root_file(cluster)}"
        self.key = f"--cluster-key-file={cluster.path('cluster.key')}"
        return cluster

    def start_protected(self, cluster):
        for node in cluster.nodes:
            node.start(*self.auth, self.key)
        return cluster.wait_ready()

    def prepare_certificates(self, cluster):
        """Sets the flags self.tls, self.required and self.client, and makes the tests' client use a certificate."""
        for words in "init", "issue node 127.0.0.1":
            cluster.make("cert", *words.split())
        ca, cert, key = (cluster.path(name) for name in ("ca.crt", "node.crt", "node.key"))
        self.tls = f"--tls-cert={cert}", f"--tls-key={key}"
        self.required = *self.tls, f"--tls-client-ca={ca}", "--tls-client-required"
        self.client = f"--cacert={ca}", f"--cert={cert}", f"--key={key}"
        cluster.tls = ssl.create_default_context(cafile=ca)
        cluster.tls.load_cert_chain(cert, key)

    def start_and_enable_auth(self, n):
        cluster = self.prepare(n)
        for node in cluster.nodes:
            node.start(self.key, self.auth[1], "--insecure")
        leader = cluster.wait_ready()
        add_user(leader, b"root")
        call(leader, "AuthEnable")
        cluster.wait_applied()
        return cluster

    def restart(self, cluster, node, *flags):
        node.stop()
        node.start(self.key, *flags)
        cluster.wait_ready()

    def check(self, node, *flags):
        return run("server", *node.flags(), *flags, "--check")

    def assert_refused(self, node, flags, message):
        """Both the check and a start refuse the stopped node."""
        checked, (status, said) = self.check(node, *flags), failed_start(*node.flags(), *flags)
        self.assertEqual((checked.returncode, status), (2, 2), said)
        self.assertIn(message, checked.stderr)
        self.assertIn(message, said)


class Record(Protections):
    def test_a_node_that_has_required_authentication_does_not_start_without_it(self):
        cluster = self.prepare(2)
        self.start_protected(cluster)
        cluster.nodes.append(Joiner(cluster, "witness", "--witness").start(*self.auth, self.key))
        wait_members(cluster, ["node1", "node2", "witness"])
        for node in cluster.nodes:
            self.assertEqual(self.check(node, self.key).returncode, 2, "beside the running node")
            self.assertEqual(self.check(node, self.key, *self.auth).returncode, 0)
        for node in cluster.nodes:
            node.kill()
            self.assert_refused(node, [self.key], "start the node with --auth")
            self.assert_refused(node, [self.key, "--insecure"], "start the node with --auth")
            self.assert_refused(node, [*self.auth, "--insecure"], "start the node with --cluster-key-file")

    def test_required_client_certificates_are_recorded(self):
        cluster = self.prepare(1)
        self.prepare_certificates(cluster)
        node = cluster.nodes[0].start(*self.required, self.key)
        cluster.wait_ready()
        node.kill()
        for flags in [], ["--insecure"], self.tls, [*self.tls, "--optional=client-tls"]:
            self.assert_refused(node, [self.key, *flags], "start the node with --tls-client-required")
        self.assert_refused(node, self.required, "start the node with --cluster-key-file")
        self.assert_refused(node, [*self.required, *self.auth, "--optional=auth"], "with --cluster-key-file")
        self.assertEqual(self.check(node, self.key, *self.auth).returncode, 0)
        node.start(*self.required, self.key, "--optional=client-tls")
        cluster.wait_ready()
        node.kill()
        self.assertEqual(self.check(node).returncode, 0)

    def test_client_certificates_do_not_replace_the_roles_of_auth(self):
        cluster = self.prepare(1)
        node = self.start_protected(cluster)
        node.kill()
        self.prepare_certificates(cluster)
        self.assert_refused(node, [self.key, *self.required], "start the node with --auth")

    def test_the_check_knows_of_auth_enable_in_restored_data(self):
        cluster = self.start_and_enable_auth(1)
        node, file = cluster.nodes[0], cluster.path("enabled.backup")
        made = run("backup", file, f"--endpoints={node.url}", f"--token-file={root_file(cluster)}")
        self.assertEqual(made.returncode, 0, made.stderr)
        self.assertEqual(node.stop(), 0)
        shutil.rmtree(node.data)
        restored = run("restore", file, *node.flags(), self.key)
        self.assertEqual(restored.returncode, 0, restored.stderr)
        self.assert_refused(node, [], "comes from a cluster that requires authentication")

    def test_the_record_needs_no_flush_of_the_state(self):
        cluster = self.prepare(1)
        node = cluster.nodes[0].start()
        cluster.wait_ready()
        self.assertEqual(node.stop(), 0)
        node.start(*self.auth, "--flush-interval=60s")
        cluster.wait_ready()
        node.kill()
        self.assert_refused(node, [], "start the node with --auth")

    @unittest.skipUnless(shutil.which("mdb_load"), "lmdb-utils is not installed")
    def test_a_protection_that_the_last_release_recorded_counts(self):
        """Release 0.2.0 records its protections in the state, and leaves the log's rows as they were."""
        cluster = self.prepare(1)
        node = cluster.nodes[0]

        def serve(*flags):
            node.start(*flags)
            cluster.wait_ready()
            self.assertEqual(node.stop(), 0)

        def on_log(*tool, **more):
            return subprocess.check_output([*tool, "-s", "meta", f"{node.data}/log"], text=True, timeout=HANG_S, **more)

        serve(*self.auth)
        serve(*self.auth, "--optional=auth")
        rows = re.findall(r"(?m)^ (protections.*\n) (.*\n)", on_log("mdb_dump", "-p"))
        serve(*self.auth)
        on_log("mdb_load", "-T", input="".join(key + value for key, value in rows))
        self.assert_refused(node, [], "start the node with --auth")
        node.start(*self.auth, "--optional=auth", "--flush-interval=60s")
        cluster.wait_ready()
        node.kill()
        serve()

    def test_one_optional_run_gives_a_protection_up(self):
        cluster = self.prepare(1)
        node = self.start_protected(cluster)
        for optional, without in (("peer-tls", self.auth), ("auth", ())):
            self.assertEqual(node.stop(), 0)
            self.assertEqual(self.check(node, *without).returncode, 2)
            node.start(*self.auth, self.key, f"--optional={optional}")
            cluster.wait_ready()
            node.kill()
            self.assertEqual(self.check(node, *without).returncode, 0)
            node.start(*without)
            cluster.wait_ready()
        cluster.token = None
        self.assertEqual(node.get("ready").status, 200)

    def test_a_reload_finds_a_protection_that_was_dropped_from_the_file(self):
        cluster = self.prepare(1)
        config = pathlib.Path(cluster.path("conf"))
        config.write_text("auth = true\n", encoding="utf-8")
        node = cluster.nodes[0].start(f"--config={config}", self.auth[1])
        cluster.wait_ready()
        config.write_text("", encoding="utf-8")
        self.assertIn("requires authentication", ask(node, "POST", "/admin/reload").json()["refused"])
        self.assertIn("reload_refused", node.status()["alarms"])


class RootToken(Protections):
    def test_a_root_token_that_protects_nothing_founds_no_cluster(self):
        cluster = self.prepare(1)
        node, token = cluster.nodes[0], self.auth[1]
        for flags in [], [self.key], ["--storage=memory"], ["--peers=127.0.0.1:1"]:
            self.assert_refused(node, [token, *flags], "--root-token-file alone refuses nobody")
        self.assertFalse(pathlib.Path(node.data).exists())
        for flags in ["--insecure"], ["--auth"], ["--auth", "--optional=auth"], ["--join=127.0.0.1:1"]:
            self.assertEqual(self.check(node, token, *flags).returncode, 0, flags)

    def test_a_cluster_that_exists_starts_with_such_a_token(self):
        cluster = self.prepare(1)
        node, token = cluster.nodes[0].start(), self.auth[1]
        cluster.wait_ready()
        checked = self.check(node, token)
        self.assertEqual(checked.returncode, 0)
        self.assertIn("--root-token-file has no effect", checked.stdout)
        self.restart(cluster, node, token)


class Peers(Protections):
    def assert_join_is_refused(self, cluster, flags, message):
        status, said = failed_start(*Joiner(cluster, "new").flags(), *flags)
        self.assertEqual(status, 2, said)
        self.assertIn(message, said)
        self.assertEqual(list(members(cluster)), ["node1"])

    def joiner_at(self, cluster, member):
        new = Joiner(cluster, "new")
        new.line = [f"--join={member.raft_addr}" if flag.startswith("--join=") else flag for flag in new.line]
        return new

    def test_a_node_without_auth_cannot_join_unless_it_is_a_witness(self):
        cluster = self.prepare(1)
        self.start_protected(cluster)
        self.assert_join_is_refused(cluster, [self.key], "requires authentication of clients")
        self.assert_join_is_refused(cluster, [self.key, "--insecure"], MISMATCH)
        cluster.nodes.append(Joiner(cluster, "second").start(self.key, *self.auth))
        wait_members(cluster, ["node1", "second"])
        cluster.nodes.append(Joiner(cluster, "witness", "--witness").start(self.key))
        wait_members(cluster, ["node1", "second", "witness"])

    def test_a_witness_refuses_a_node_that_the_members_would_refuse(self):
        for is_protected, message in (True, "requires authentication"), (False, "without authentication"):
            cluster = self.prepare(2)
            same, other = (self.auth, ()) if is_protected else ((), self.auth)
            for node in cluster.nodes:
                node.start(self.key, *same)
            cluster.wait_ready()
            witness = Joiner(cluster, "witness", "--witness").start(self.key)
            cluster.nodes.append(witness)
            wait_members(cluster, ["node1", "node2", "witness"])
            new = self.joiner_at(cluster, witness)
            new.line.append(self.key)
            status, said = failed_start(*new.flags(), *other)
            self.assertEqual(status, 2, said)
            self.assertIn(message, said)
            cluster.nodes.append(new.start(*same))
            wait_members(cluster, ["node1", "node2", "witness", "new"])

    def test_a_node_with_auth_does_not_join_an_open_cluster(self):
        cluster = self.prepare(1)
        cluster.nodes[0].start(self.key)
        cluster.wait_ready()
        self.assert_join_is_refused(cluster, [self.key, *self.auth], "serves clients without authentication")

    def test_a_cluster_with_required_client_certificates_admits_no_open_node(self):
        cluster = self.prepare(1)
        self.prepare_certificates(cluster)
        cluster.nodes[0].start(self.key, *self.required)
        cluster.wait_ready()
        for flags in [], self.tls:
            self.assert_join_is_refused(cluster, [self.key, *flags], "requires authentication of clients")
        self.assert_join_is_refused(cluster, [self.key, *self.tls, *self.auth], "enforces no roles")
        cluster.nodes.append(Joiner(cluster, "second").start(self.key, *self.required))
        wait_members(cluster, ["node1", "second"])

    def test_a_node_that_enforces_no_roles_joins_through_no_member_and_no_witness(self):
        cluster = self.prepare(2)
        self.prepare_certificates(cluster)
        for node in cluster.nodes:
            node.start(self.key, *self.tls, *self.auth)
        cluster.wait_ready()
        cluster.nodes.append(Joiner(cluster, "witness", "--witness").start(self.key, *self.tls))
        wait_members(cluster, ["node1", "node2", "witness"])
        for member in cluster.nodes:
            for flags in self.required, (*self.required, "--optional=client-tls"):
                status, said = failed_start(*self.joiner_at(cluster, member).flags(), self.key, *flags)
                self.assertEqual(status, 2, said)
                self.assertIn("limits each client to its roles", said)

    def test_first_members_form_no_cluster_while_one_enforces_no_roles(self):
        cluster = self.prepare(2)
        self.prepare_certificates(cluster)
        cluster.nodes[0].start(self.key, *self.required, *self.auth)
        cluster.nodes[1].start(self.key, *self.required)
        wait_for("each node says why", lambda: all(MISMATCH in node.log() for node in cluster.nodes))
        self.assertIsNone(cluster.leader())

    def test_a_running_cluster_with_client_certificates_turns_roles_on_and_off(self):
        cluster = self.prepare(2)
        self.prepare_certificates(cluster)
        for node in cluster.nodes:
            node.start(self.key, *self.required)
        cluster.wait_ready()
        optional = *self.auth, "--optional=auth"
        for flags in optional, self.auth, optional, ():
            for node in cluster.nodes:
                self.restart(cluster, node, *self.required, *flags)
                self.assertEqual(node.put("key", b"value").status, 200)

    @unittest.skipUnless(os.environ.get("HOLDFAST_OLD"), "needs the last release")
    def test_members_of_the_last_release_that_differ_in_roles_upgrade_but_do_not_finalize(self):
        cluster = self.prepare(2)
        self.prepare_certificates(cluster)
        strict, lax = cluster.nodes
        flags = {strict: (*self.required, *self.auth), lax: self.required}
        for node in cluster.nodes:
            node.launch([os.environ["HOLDFAST_OLD"], "server", *node.flags(), self.key, *flags[node]])
        cluster.wait_ready()
        self.assertIn("if another member has --auth", self.check(lax, self.key, *self.required).stdout)
        for node in strict, lax, strict:
            self.restart(cluster, node, *flags[node])
            self.assertEqual(node.put("key", b"value").status, 200)
        refused = ask(strict, "POST", "/cluster/finalize")
        self.assertIn(b"restart node2 with --auth", refused.body)
        self.restart(cluster, lax, *flags[strict])
        wait_for("it is finalized", lambda: ask(strict, "POST", "/cluster/finalize").status == 200)
        wait_for("all know", lambda: releases.versions(cluster) == {releases.NEWEST})
        self.restart(cluster, lax, *flags[strict])

    def test_a_running_cluster_turns_client_certificates_on_and_off(self):
        cluster = self.prepare(2)
        self.prepare_certificates(cluster)
        for node in cluster.nodes:
            node.start(self.key, *self.tls)
        cluster.wait_ready()
        optional = *self.required, "--optional=client-tls"
        for flags in optional, self.required, optional, self.tls:
            for node in cluster.nodes:
                self.restart(cluster, node, *flags)
                self.assertEqual(node.put("key", b"value").status, 200)

    def test_first_members_form_no_cluster_while_one_lacks_auth(self):
        cluster = self.prepare(3)
        *protected, careless = cluster.nodes
        for node in protected:
            node.start(self.key, *self.auth)
        careless.start(self.key)
        wait_for("each node says why", lambda: all(MISMATCH in node.log() for node in cluster.nodes))
        self.assertEqual(careless.put("key", b"value", "?timeout=100ms").status, 503)
        self.assertIsNone(cluster.leader())
        careless.stop()
        careless.start(self.key, *self.auth)
        cluster.wait_ready()

    def test_a_member_that_drops_auth_alone_gets_no_more_data(self):
        cluster = self.prepare(3)
        self.start_protected(cluster)
        node = cluster.followers()[0]
        node.stop()
        node.start(self.key, *self.auth, "--optional=auth")
        cluster.wait_ready()
        node.stop()
        leader = cluster.wait_ready()
        self.assertEqual(leader.put("secret", b"value").status, 200)
        node.start(self.key)
        wait_for("both refuse", lambda: all("a peer refused this node" in each.log() for each in (node, leader)))
        self.assertIsNone(node.status()["leader"])
        self.assertNotEqual(node.get("secret", "?consistency=stale&timeout=100ms").status, 200)
        self.assertEqual(node.put("key", b"value", "?timeout=100ms").status, 503)
        self.assertIn(MISMATCH, run("doctor", f"--endpoints={leader.url}", f"--token-file={root_file(cluster)}").stdout)

    def wait_disable_says(self, node, text):
        """Each member has to connect to `node` first."""
        wait_for(f"AuthDisable says {text}", lambda: text in str(by_grpc(node, "AuthDisable", ROOT, {})[0]))

    def test_the_flag_may_differ_after_auth_enable_and_then_auth_disable_is_refused(self):
        cluster = self.start_and_enable_auth(3)
        flagged, other, _ = cluster.nodes
        self.restart(cluster, flagged, *self.auth)
        for node in cluster.nodes:
            self.wait_disable_says(node, "restart node1 without --auth")
            self.assertTrue(call(node, "AuthStatus", ROOT)["enabled"])
            self.assertNotIn("node1", by_gateway(node, "AuthDisable", None, {})[0][1])
        self.restart(cluster, flagged, *self.auth)
        self.restart(cluster, flagged, self.auth[1])
        self.wait_disable_says(other, str(OK))
        self.restart(cluster, flagged, self.auth[1])

    def test_auth_disable_waits_for_a_member_whose_flags_are_unknown(self):
        cluster = self.start_and_enable_auth(3)
        absent, other, _ = cluster.nodes
        absent.stop()
        self.restart(cluster, other, self.auth[1])
        self.wait_disable_says(other, "node1 has not connected")
        self.restart(cluster, absent, *self.auth, "--optional=auth")
        self.wait_disable_says(absent, str(OK))

    def test_auth_disable_is_applied_if_all_members_have_the_flag(self):
        cluster = self.start_and_enable_auth(2)
        for node in cluster.nodes:
            self.restart(cluster, node, *self.auth)
        self.wait_disable_says(cluster.nodes[0], "`auth enable` is undone")
        self.restart(cluster, cluster.nodes[0], *self.auth)

    def test_auth_without_a_cluster_key_accepts_no_peer(self):
        cluster = self.prepare(1)
        node = cluster.nodes[0].start(*self.auth)
        cluster.wait_ready()
        for flags in [], ["--learner"], ["--witness"], [*self.auth, "--insecure"]:
            self.assert_join_is_refused(cluster, flags, "cannot authenticate other nodes")
        for method, path in ("GET", "/raft/whois"), ("POST", "/raft/control"), ("POST", "/raft/bulk"):
            with contextlib.closing(Connection(node.raft_port)) as connection:
                self.assertEqual(connection.request(method, path).code(), "refused")

    def test_required_client_certificates_without_a_cluster_key_accept_no_peer(self):
        cluster = self.prepare(1)
        self.prepare_certificates(cluster)
        node = cluster.nodes[0]
        self.assert_refused(node, [*self.required, "--peers=127.0.0.1:1"], "holdfast keygen cluster.key")
        node.start(*self.required)
        cluster.wait_ready()
        self.assert_join_is_refused(cluster, [*self.required, "--insecure"], "cannot authenticate other nodes")
        node.stop()
        node.start(*self.required, "--insecure")
        cluster.wait_ready()
        cluster.nodes.append(Joiner(cluster, "second").start(*self.required, "--insecure"))
        wait_members(cluster, ["node1", "second"])
        self.assertIn("holdfast keygen cluster.key", self.check(node, *self.required, "--peers=").stderr)

    def test_auth_enable_without_a_cluster_key_keeps_the_members_and_admits_no_new_one(self):
        cluster = self.prepare(2)
        for node in cluster.nodes:
            node.start()
        leader = cluster.wait_ready()
        cluster.nodes.append(Joiner(cluster, "witness", "--witness").start())
        wait_members(cluster, ["node1", "node2", "witness"])
        add_user(leader, b"root")
        call(leader, "AuthEnable")
        for member in cluster.nodes:
            status, said = failed_start(*self.joiner_at(cluster, member).flags(), "--insecure")
            self.assertEqual(status, 2, said)
            self.assertIn("holdfast keygen cluster.key", said)
        for node in cluster.nodes[:2]:
            node.stop()
            node.start(self.auth[1])
        wait_members(cluster, ["node1", "node2", "witness"])
        self.assertIn("no node can join", self.check(leader).stdout)
        leader.stop()
        leader.start(self.auth[1], "--insecure")
        cluster.wait_ready()
        cluster.nodes.append(self.joiner_at(cluster, leader).start(self.auth[1]))
        wait_members(cluster, ["node1", "node2", "witness", "new"])

    def test_auth_without_a_cluster_key_does_not_start_if_it_needs_peers(self):
        cluster = self.prepare(1)
        node = cluster.nodes[0]
        for flags in ["--peers=127.0.0.1:1"], ["--join=127.0.0.1:1"], ["--discover=dns:localhost:1"]:
            self.assert_refused(node, [*self.auth, *flags], "holdfast keygen cluster.key")
        self.assertFalse(pathlib.Path(node.data).exists())
        node.start(*self.auth, "--insecure")
        cluster.wait_ready()
        cluster.nodes.append(Joiner(cluster, "second").start(*self.auth, "--insecure"))
        wait_members(cluster, ["node1", "second"])
        node.stop()
        self.assert_refused(node, [*self.auth, "--peers="], "holdfast keygen cluster.key")

    def test_the_advice_adds_a_cluster_key_to_a_running_cluster(self):
        cluster = self.prepare(3)
        for node in cluster.nodes:
            node.start(*self.auth, "--insecure")
        cluster.wait_ready()
        first_round = "--optional=peer-tls", "--insecure"
        self.assertIn(" ".join(first_round), self.check(cluster.nodes[0], *self.auth).stderr)
        halfway = self.check(cluster.nodes[0], *self.auth, self.key, first_round[0])
        self.assertIn("add --insecure while peer-tls is optional", halfway.stderr)
        for flags in first_round, ():
            for node in cluster.nodes:
                self.restart(cluster, node, *self.auth, *flags)
                self.assertEqual(node.put("key", b"value").status, 200)


class Doctor(Protections):
    """A node with --optional talks to both open and protected nodes."""

    def findings(self, cluster, *flags):
        scheme = "https" if cluster.tls else "http"
        said = run("doctor", f"--endpoints={scheme}://{cluster.nodes[0].http_addr}", *flags).stdout
        self.assertIn("leads in term", said)
        return re.findall(r"(?m)^problem +(\w+): serves clients without a credential, unlike ([^;]*)", said)

    def start_mixed(self, cluster, protected, optional, unprotected):
        first, second, third = cluster.nodes
        first.start(self.key, *protected, f"--optional={optional}")
        second.start(self.key, *protected)
        third.start(self.key, *protected, f"--optional={optional}")
        cluster.wait_ready()
        third.stop()
        cluster.wait_ready()
        third.start(self.key, *unprotected)
        wait_for("the open node has a status", lambda: (third.status() or {}).get("cluster_id"))

    def test_a_node_without_auth_is_reported_although_no_token_is_stored(self):
        cluster = self.prepare(3)
        self.start_mixed(cluster, self.auth, "auth", ())
        self.assertEqual(self.findings(cluster, f"--token-file={root_file(cluster)}"), [("node3", "node2")])

    def test_a_node_that_requires_no_certificate_is_reported(self):
        cluster = self.prepare(3)
        self.prepare_certificates(cluster)
        self.start_mixed(cluster, self.required, "client-tls", self.tls)
        self.assertEqual(self.findings(cluster, *self.client), [("node3", "node2")])

    def test_an_open_witness_and_differing_kinds_of_credential_are_no_problem(self):
        cluster = self.prepare(2)
        self.prepare_certificates(cluster)
        cluster.nodes[0].start(self.key, *self.tls, *self.auth)
        cluster.nodes[1].start(self.key, *self.required, *self.auth, "--optional=auth")
        cluster.wait_ready()
        cluster.nodes.append(Joiner(cluster, "witness", "--witness").start(self.key, *self.tls))
        wait_members(cluster, ["node1", "node2", "witness"])
        self.assertEqual(self.findings(cluster, *self.client, f"--token-file={root_file(cluster)}"), [])

    def test_a_differing_flag_is_no_problem_after_auth_enable(self):
        cluster = self.start_and_enable_auth(2)
        self.restart(cluster, cluster.nodes[1], *self.auth)
        self.assertEqual(self.findings(cluster, f"--token-file={root_file(cluster)}"), [])


class ClientPort(Protections):
    """These tests only check options, and open no port."""

    def test_a_port_that_other_machines_can_reach_needs_a_protection(self):
        cluster = self.prepare(1)
        node = cluster.nodes[0]
        self.prepare_certificates(cluster)
        tls, required = self.tls, self.required
        behind_proxy = "--http-addr=192.0.2.1:1", "--http-listen=127.0.0.1:1"
        for port in ["--http-listen=0.0.0.0:1"], ["--http-listen=127.0.0.1:1,[::]:2"], behind_proxy:
            for flags, status in (
                ((), 2),
                (tls, 2),
                (("--witness", "--join=127.0.0.1:1"), 2),
                ((*required, "--optional=client-tls"), 2),
                ((*tls, *self.auth, "--optional=auth"), 2),
                (required, 0),
                ((*tls, *self.auth), 0),
                (("--insecure",), 0),
            ):
                checked = self.check(node, *port, *flags)
                self.assertEqual(checked.returncode, status, (port, flags, checked.stderr))
                self.assertEqual("the client port" in checked.stderr, status == 2, checked.stderr)

    def test_the_advice_for_such_a_port_works(self):
        cluster = self.prepare(1)
        flags = "server", "--check", "--http-listen=0.0.0.0:1"
        said = run(*flags).stderr
        for command in re.findall(r"holdfast (?:keygen|cert) [^;)]*", said):
            self.assertEqual(advice.paste(f"cd {shlex.quote(cluster.directory)} && {command}").returncode, 0)
        advised = re.findall(r"--(?:auth|root-token-file|tls-cert|tls-key)[^\s,;]*", said)
        cluster.make(*flags, *advised)


if __name__ == "__main__":
    main()
