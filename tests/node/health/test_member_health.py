"""Changes of the members, the leadership and the member lists follow each member's health.

Tier 3 of the simulator has all combinations."""

import json
import os
import unittest

from support import disk_faults, ram_disk
from support.chaos_cluster import ChaosCluster
from support.cluster import PATIENT, Cluster, main, wait_for
from support.commands import output_of, run
from support.members import Joiner, members, settle, wait_members

setUpModule = ram_disk.use_in_module


def hang(node):
    node.faults.set(disk_faults.SYNC_DELAY_MS, 3600 * 1000)


def health(node, path="/cluster/members"):
    return {member["name"]: member["health"] for member in node.request("GET", path).json()["members"]}


def etcd(node, path, **request):
    return node.request("POST", f"/v3/{path}", json.dumps(request)).json()


class MemberHealth(unittest.TestCase):
    def test_a_voter_with_a_hung_disk_does_not_count(self):
        with ChaosCluster(3, environment=PATIENT) as cluster:
            leader, hung, other = settle(cluster)
            hung_id = hung.status()["id"]
            hang(hung)  # the cluster is idle, so no report shows it
            refusal = leader.request("DELETE", f"/cluster/members/{other.name}")
            self.assertEqual(refusal.code(), "quorum_at_risk")
            self.assertIn(f"holdfast member remove {hung_id}", refusal.body.decode())
            self.assertEqual(leader.put("k", b"v").status, 200)

            expected = {leader.name: "ok", hung.name: "hung", other.name: "ok"}
            wait_for("both lists show it", lambda: health(other) == health(other, "/cluster/info") == expected)
            for words in ["member", "list"], ["info"]:
                self.assertRegex(output_of(*words, f"--endpoints={leader.url}"), rf"{hung.name} .* hung ")
            refusal = leader.request("POST", "/cluster/leader?timeout=2s", json.dumps({"to": hung.name}))
            self.assertIn(b"cannot lead now (hung)", refusal.body)
            refusal = etcd(other, "maintenance/transfer-leadership", targetID=int(hung.status()["id"], 16))
            self.assertIn("cannot lead now (hung)", refusal["message"])
            done = run("defrag", f"--endpoints={leader.url}")
            self.assertEqual((done.returncode, done.stdout.count(": from ")), (3, 2), done)
            self.assertIn(f"{hung.url}: skipped", done.stderr)
            self.assertNotIn(
                "?timeout",
                run(
                    "get", "k", "--min-revision=999", "--timeout=500ms", f"--endpoints={leader.url}", "--only-endpoints"
                ).stderr,
            )

            hung.kill()
            wait_for("it is down", lambda: health(leader)[hung.name] == "down")
            self.assertEqual(leader.request("DELETE", f"/cluster/members/{hung.raft_addr}").status, 200)
            self.assertIn(f"transferred to {other.name}", output_of("leader", "transfer", f"--endpoints={leader.url}"))

    def test_reads_and_keepalives_continue_while_all_disks_hang(self):
        with ChaosCluster(3, environment=PATIENT) as cluster:
            leader = settle(cluster)[0]
            lease = etcd(leader, "lease/grant", TTL=3600)["ID"]
            self.assertEqual(etcd(leader, "lease/keepalive", ID=lease)["result"]["TTL"], "3600")  # the first is logged
            self.assertEqual(leader.put("k", b"v").status, 200)
            settle(cluster)
            for node in cluster.nodes:
                hang(node)
            self.assertEqual(leader.put("k", b"w", "?timeout=1s").outcome(), "unknown")
            wait_for(
                "all disks have stalled",
                lambda: all("disk_stalled" in node.status()["alarms"] for node in cluster.nodes),
                every=0.2,
            )
            for node in cluster.nodes:
                self.assertEqual(node.get("k").body, b"v")
                self.assertEqual(etcd(node, "lease/keepalive", ID=lease)["result"]["TTL"], "3600")
            self.assertIs(cluster.leader(), leader)
            for node in cluster.nodes:
                node.kill()

    def test_etcd_lists_a_joiner_as_unstarted_until_it_votes(self):
        with Cluster(
            1, "--log-keep=1", "--flush-interval=50ms", environment={"HOLDFAST_SNAPSHOT_RATE": "1KiB"}
        ) as cluster:
            first = cluster.wait_ready()

            def started():
                listed = etcd(first, "cluster/member/list")["members"]
                self.assertEqual([member.get("isLearner", False) for member in listed], [False, False])
                return sorted(member["name"] for member in listed if "name" in member or "clientURLs" in member)

            self.assertEqual(first.put("large", os.urandom(1 << 20)).status, 200)
            last = first.status()["log_last_index"]
            wait_for("the log has dropped it", lambda: first.put("k", b"") and first.status()["log_first_index"] > last)
            joiner = Joiner(cluster, "node2").start()
            cluster.nodes.append(joiner)
            wait_for("it has announced its name and is fetching", lambda: health(first).get("node2") == "behind")
            self.assertEqual((members(cluster)["node2"], started()), ("learner", ["node1"]))
            first.kill()
            first.start("--snapshot-rate=0")
            wait_members(cluster, ["node1", "node2"])
            self.assertEqual(started(), ["node1", "node2"])


if __name__ == "__main__":
    main()
