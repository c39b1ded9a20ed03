"""A follower whose disk is too small falls behind while the others go on, and returns once the data fits."""

import contextlib

from small_disks import VALUE, SpaceTest, compact, count, taken_by_another_program

from support import ram_disk
from support.cluster import PATIENT, Cluster, main, wait_for
from support.members import lead
from support.volume import Disk

setUpModule = ram_disk.use_in_module


class SmallFollower(SpaceTest):
    def test_with_a_full_disk_it_returns_after_deletes(self):
        with self.cluster(3, small=1) as cluster:
            self.overfill(cluster, 110)
            self.delete(cluster.nodes[0], "big/")
            self.assertEqual(cluster.nodes[0].status()["compacted_revision"], 0, "the history is not dropped for it")
            compact(cluster.nodes[0])
            self.expect_recovery(cluster)

    def test_once_it_has_caught_up_from_the_log_it_reports_its_space_again(self):
        with self.cluster(3, small=1, disk="96m") as cluster:
            leader, _, small = cluster.nodes
            with taken_by_another_program(small):
                for i in range(16):
                    self.put(leader, f"big/{i}")
                wait_for("it has no space for a snapshot", lambda: "largest_snapshot_bytes" in small.status()["space"])
            cluster.wait_applied()
            self.assertEqual(small.get("big/15").body, VALUE)
            self.assertNotIn("largest_snapshot_bytes", small.status()["space"])

    def test_it_gives_up_its_state_if_the_snapshot_does_not_fit_beside_it(self):
        with self.cluster(3, small=1, disk="80m") as cluster:
            self.overfill(cluster, 140)
            self.assertNotIn("removed the outdated state", cluster.nodes[2].log())
            self.delete(cluster.nodes[0], "big/0")
            compact(cluster.nodes[0])
            self.expect_recovery(cluster)
            self.assertIn("removed the outdated state", cluster.nodes[2].log())
            self.assertEqual(cluster.nodes[2].status()["repairs"], 0, "its hardware is not suspected")
            self.assertNotIn("the state is damaged", cluster.nodes[2].log())
            self.assertEqual(count(cluster.nodes[2], "&prefix=big/").json()["count"], 40)

    def test_it_gives_up_its_state_even_if_no_file_can_be_created(self):
        with contextlib.ExitStack() as stack:
            cluster = stack.push(Cluster(3, environment=PATIENT))
            leader, _, small = cluster.nodes
            disk = stack.enter_context(Disk(small.data, "xfs", 48))
            cluster.start().wait_ready()
            lead(cluster, leader)
            for i in range(110):
                self.put(leader, f"big/{i:03}")
            wait_for("it has no space for a snapshot", lambda: "a snapshot cannot be stored" in small.log())
            disk.take_space()
            self.delete(leader, "big/")
            compact(leader)
            wait_for("it has started again", lambda: small.log().count(" started id=") > 1)
            self.assertNotIn("the state is damaged", small.log())
            disk.release_space()
            self.expect_recovery(cluster)

    def test_with_a_full_map_it_returns_after_deletes(self):
        with self.cluster(3, small=1, disk=None) as cluster:
            self.overfill(cluster, 160)
            self.delete(cluster.nodes[0], "big/0")
            compact(cluster.nodes[0])
            self.expect_recovery(cluster)
            self.assertEqual(count(cluster.nodes[2], "&prefix=big/").json()["count"], 60)


if __name__ == "__main__":
    main()
