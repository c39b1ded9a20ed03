"""Links that carry heartbeats, but lose large packets.  Needs root."""

import contextlib
import unittest

from support import namespaces, ram_disk
from support.cluster import PATIENT, Cluster, main, wait_for
from support.commands import doctor_problems, run
from support.slow_link import SlowLink
from support.witness import wait_probe

LIMIT = 1400
LARGE = b"x" * 4000

setUpModule = ram_disk.use_in_module


def narrow_links(node):
    return [link["blocked"] for link in node.status()["narrow_links"]]


class LargePackets(unittest.TestCase):
    def test_a_leader_behind_a_wrong_mtu_sends_small_packets_until_that_is_repaired(self):
        cluster = Cluster(3, "--insecure", environment=PATIENT)
        for number, node in enumerate(cluster.nodes, 1):
            node.number = number
        self.addCleanup(namespaces.Namespaces(cluster.nodes).close, cluster.nodes)
        leader = self.enterContext(cluster).wait_ready()
        cluster.wait_applied()
        term = leader.status()["term"]
        # The router's end of the cable drops what is too large for it, and sends no ICMP message.
        namespaces.ip(f"link set hf{leader.number} mtu {LIMIT}")
        self.assertEqual(leader.put("key", LARGE).status, 200)
        wait_for("the leader knows the reason", lambda: narrow_links(leader) == [False, False], every=0.2)
        findings = run("doctor", f"--endpoints={leader.url}").stdout
        for follower in cluster.followers():
            self.assertRegex(findings, f"warning +network: the link from {leader.name} to {follower.name} .* MTU")
        namespaces.ip(f"link set hf{leader.number} mtu 1500")
        wait_for("large packets arrive again", lambda: not narrow_links(leader), every=0.2)
        self.assertEqual(leader.put("key", LARGE).status, 200)
        self.assertEqual(leader.status()["term"], term)

    def test_a_member_is_not_ready_while_small_packets_do_not_help(self):
        with Cluster(3, environment=PATIENT) as cluster:
            leader = cluster.wait_ready()
            member = cluster.followers()[0]
            member.kill()
            with contextlib.closing(SlowLink(member)) as link:
                member.start(link.flag)
                wait_probe(member, "/readyz")
                link.size_limit = len(LARGE) - 1
                self.assertEqual(leader.put("key", LARGE).status, 200)
                wait_for(
                    "the member is not ready",
                    lambda: b"[-]link blocked" in member.request("GET", "/readyz").body,
                    every=0.2,
                )
                self.assertEqual(leader.request("GET", "/readyz").status, 200)
                problems = doctor_problems(leader)
                self.assertRegex(
                    problems, f"the link from {leader.name} to {member.name} carries heartbeats, but no entries.* MTU"
                )
                self.assertNotIn("disk", problems)
                link.size_limit = None  # the connections that have stalled stay so
                wait_probe(member, "/readyz")
                cluster.wait_applied()


if __name__ == "__main__":
    namespaces.enter_or_skip()
    main()
