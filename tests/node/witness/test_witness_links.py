#!/usr/bin/env python3
"""A witness on a network that drops packets, and the commands of docs/operations/two-machines.md.  Needs root."""

import itertools
import re
import ssl
import unittest

from support import namespaces, ram_disk
from support.cluster import STABLE_LEADER, Cluster, Node, main, metrics, series, wait_for
from support.commands import run
from support.guides import blocks
from support.load import Load
from support.manual import ManualCluster
from support.members import wait_members
from support.witness import wait_fewer_copies, wait_probe, wait_redundant

GUIDE = "docs/operations/two-machines.md"
NUMBERS = itertools.count(1)

setUpModule = ram_disk.use_in_module


class Links(unittest.TestCase):
    def start(self, n):
        self.cluster = Cluster(n, "--insecure", "--timeout=300ms", witness=True, environment=STABLE_LEADER)
        for node in self.cluster.nodes:
            node.number = next(NUMBERS)
        self.network = namespaces.Namespaces(self.cluster.nodes)
        self.addCleanup(self.network.close, self.cluster.nodes)
        return wait_redundant(self.enterContext(self.cluster))

    @staticmethod
    def between(change, side, others):
        for a, b in itertools.product(side, others):
            change(a, b)
            change(b, a)

    def test_one_side_serves_when_the_link_between_the_nodes_breaks(self):
        def vote_requests():
            return sum(value for name, value in series(metrics(self.cluster.witness)).items() if '"vote"' in name)

        leader, follower = self.start(2)
        term, asked = leader.status()["term"], vote_requests()
        self.between(self.network.cut, [leader], [follower])
        with leader.client() as db:
            wait_for(
                "the follower has campaigned often", lambda: db.get("ready") and vote_requests() >= asked + 3, every=0.1
            )
            db.put("key", "new")
        self.assertEqual(follower.get("key").code(), "no_leader")
        wait_probe(follower, "/readyz", 503)
        self.between(self.network.heal, [leader], [follower])
        wait_redundant(self.cluster)
        self.assertEqual(leader.status()["term"], term)
        leader.kill()
        with follower.client() as db:
            self.assertEqual(db.get("key").value, b"new")

    def test_the_leader_may_not_fail_while_the_follower_cannot_reach_the_witness(self):
        def may_fail():
            return series(metrics(leader))["holdfast_voters_may_fail"]

        leader, follower = self.start(2)
        wait_for("one may fail", lambda: may_fail() == 1)
        self.network.cut(follower, self.cluster.witness)
        wait_for("none may", lambda: may_fail() == 0)
        end = f"({follower.name}|{self.cluster.witness.name})"
        findings = run("doctor", f"--endpoints={follower.url}").stdout
        self.assertNotIn("able to lead", findings)
        self.assertRegex(
            findings,
            f"warning +quorum: .* may stop if {leader.name} fails, because the link between {end} and {end} does not"
            " work;",
        )

    def test_one_of_two_sites_is_lost(self):
        nodes = self.start(4)
        lost, rest = nodes[:2], [*nodes[2:], self.cluster.witness]
        with Load(self.cluster, writers=2, pause=0.01) as load, self.cluster.client(rest) as db:
            load.wait_progress(20)
            self.between(self.network.cut, lost, rest)
            db.put("key", "new")
            wait_fewer_copies(rest[0])
            for node in lost:
                node.kill()
            load.wait_progress(10)
        self.cluster.nodes = rest
        load.verify(self)


class GuideCluster(ManualCluster):
    def start(self):
        for n in 1, 2, 3:
            namespaces.ip(f"addr add 10.0.0.{n}/32 dev lo")
        return self

    def start_node(self, command):
        name, host, port = re.search(r"--id=(\w+).*--http-addr=(\S+):(\d+)", command).groups()
        node = Node(self, name, int(port), 0)
        node.host, node.witness = host, "--witness" in command
        self.nodes.append(node)
        return node.launch(["bash", "-c", f"exec {command}"])


class Guide(unittest.TestCase):
    def test_its_commands_work(self):
        (secrets,) = blocks("docs/operations/production-cluster.md", "Create the secrets")
        configuration, servers = blocks(GUIDE, "Start the cluster")
        with GuideCluster() as cluster:
            cluster.paste(secrets + configuration)
            cluster.tls = ssl.create_default_context(cafile=f"{cluster.directory}/ca.crt")
            cluster.token = cluster.paste("cat root.token").strip()
            for line in reversed(servers.splitlines()):
                cluster.start_node(line)
            # If node2 wins the first election, it hands over to node1 some seconds later.
            wait_for("the node with --leader-priority leads", lambda: cluster.wait_leader().name == "node1", every=0.2)
            wait_redundant(cluster)
            self.assertIn("1 may fail", cluster.follow(GUIDE, "Check the cluster"))
            self.check_tokens(cluster, cluster.exports)
            for command in blocks(GUIDE, "Change between a witness and a third node"):
                wait_members(cluster, ["node1", "node2", cluster.start_node(command.replace("\\\n", "")).name])
            self.assertEqual(cluster.paste(cluster.exports + "holdfast defrag").count(": from "), 2)

    def check_tokens(self, cluster, export):
        """The witness can verify only root tokens."""
        token = cluster.paste(
            export
            + "holdfast role set reader all:read >&2\nholdfast token create app --role=reader >app.token\ncat app.token"
        ).split()[-1]
        for path in "/status", "/metrics", "/cluster/members", "/kv/greeting":
            self.assertEqual(
                cluster.witness.request("GET", path, None, {"Authorization": f"Bearer {token}"}).code(), "witness"
            )
        self.assertEqual(
            cluster.paste(
                "curl --no-fail-with-body --cacert ca.crt -o /dev/null -w %{http_code} https://10.0.0.3:8001/status"
            ),
            "401",
        )
        self.assertIn("10.0.0.3:8001: ", cluster.paste(export + "holdfast reload"))
        as_app = export + "export HOLDFAST_TOKEN_FILE=app.token HOLDFAST_ENDPOINTS=https://10.0.0.3,10.0.0.2\n"
        output = cluster.paste(as_app + "holdfast get greeting; holdfast status; holdfast doctor")
        self.assertRegex(output, r"(?s)^hello.*:8001 +witness .*\nnote +witness: is running")
        # On a busy machine, the doctor may rightly find a slow disk.
        self.assertNotRegex(output, r"(?m)^(problem |warning (?!.*disk is slow))")


if __name__ == "__main__":
    namespaces.enter_or_skip()
    main()
