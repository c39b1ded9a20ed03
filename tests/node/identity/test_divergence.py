"""A node whose state has diverged raises an alarm, serves no client and does not lead, also after a restart. It
still votes, so the others continue."""

import os
import subprocess
import unittest

from support.cluster import HANG_S, PATIENT, Cluster, main, wait_for

LOSE_KEY = os.path.join(os.environ.get("top_builddir", "."), "tests/node/identity/lose-key")


class Divergence(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3, environment=PATIENT)

    def agreed(self):
        """Waits until all running nodes have the same digest at the same index, and no alarm."""

        def same():
            statuses = [node.status() for node in self.cluster.running()]
            return (
                all(statuses)
                and not any(s["alarms"] for s in statuses)
                and len({(s["applied_index"], s["digest"]) for s in statuses}) == 1
            )

        wait_for("all nodes report the same digest", same)

    def lose(self, node, key):
        """The node is stopped, its state altered, and it is started again."""
        self.assertEqual(node.stop(), 0)
        subprocess.run([LOSE_KEY, node.data, key], check=True, timeout=HANG_S, stderr=subprocess.DEVNULL)
        node.start()

    def expect_alarm(self, node):
        wait_for(
            f"{node.name} finds that its data differs",
            lambda: "state_differs" in (node.status() or {"alarms": ()})["alarms"],
        )
        self.expect_no_service(node)
        wait_for("it logs why", lambda: "this node's data differs" in node.log())

    def expect_no_service(self, node):
        for query in ("?raw", "?raw&consistency=lease", "?raw&consistency=stale"):
            response = node.get("kept", query)
            self.assertEqual((response.status, response.code()), (503, "state_differs"), response)
        for response in (
            node.put("new", b"x"),
            node.request("GET", "/kv?consistency=stale"),
            node.request("DELETE", "/kv/kept"),
        ):
            self.assertEqual((response.status, response.code()), (503, "state_differs"), response)
            self.assertTrue(response.json()["error"]["hint"])
        self.assertEqual(node.request("GET", "/health").json()["code"], "state_differs")
        ready = node.request("GET", "/readyz")
        self.assertEqual((ready.status, b"[-]state differs" in ready.body), (503, True), ready)
        self.assertNotEqual(node.status()["state"], "leader")

    def expect_service(self, node):
        """Until a majority has compared its digests, a sound node may refuse too."""
        wait_for(f"{node.name} serves", lambda: node.status() and node.get("kept").status == 200)
        self.assertEqual(node.put("kept", b"v").status, 200)
        self.assertEqual(node.get("kept").body, b"v")

    def test_a_diverged_follower_stops_serving_but_still_votes(self):
        with self.cluster as cluster:
            leader = cluster.wait_ready()
            for key in ("kept", "lost"):
                self.assertEqual(leader.put(key, b"v").status, 200)
            cluster.wait_applied()
            self.agreed()
            diverged, other = cluster.followers()
            self.lose(diverged, "lost")
            self.expect_alarm(diverged)
            self.expect_service(leader)
            self.expect_service(other)

            self.assertEqual(diverged.stop(), 0)
            diverged.start()
            wait_for("it answers", diverged.status)
            self.expect_no_service(diverged)

            # With one node down, the quorum needs the diverged node's log and vote.
            leader.kill()
            self.assertIs(cluster.wait_leader(), other)
            self.expect_service(other)
            self.expect_no_service(diverged)
            leader.start()
            wait_for("the first one serves", lambda: leader.status() and leader.put("kept", b"v").status == 200)

    def test_a_diverged_leader_steps_down_and_stops_serving(self):
        with self.cluster as cluster:
            leader = cluster.wait_ready()
            self.assertEqual(leader.put("kept", b"v").status, 200)
            self.assertEqual(leader.put("lost", b"v").status, 200)
            cluster.wait_applied()
            self.agreed()
            for node in cluster.nodes:  # stop all, so that the diverged node can be elected again
                self.assertEqual(node.stop(), 0)
            subprocess.run([LOSE_KEY, leader.data, "lost"], check=True, timeout=HANG_S, stderr=subprocess.DEVNULL)
            for node in cluster.nodes:
                node.start()
            self.expect_alarm(leader)
            others = [node for node in cluster.nodes if node is not leader]
            wait_for("another one leads", lambda: cluster.leader() in others)
            for node in others:
                self.expect_service(node)
            self.expect_no_service(leader)
            for key in ("kept", "lost"):
                self.assertEqual(others[0].get(key).body, b"v")


if __name__ == "__main__":
    main()
