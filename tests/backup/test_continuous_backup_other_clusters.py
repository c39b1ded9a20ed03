#!/usr/bin/env python3
"""A continuous backup tells its cluster from an empty one, a copy, and a recovered one."""

import shutil

from continuous_backup import BackupTest, lose_everything, now, offered, put, saved

from support import ram_disk
from support.cluster import PROGRAM, STABLE_LEADER, USUAL_TIMEOUTS, Cluster, main, wait_for
from support.commands import backup, restore, run
from support.follower import Follower
from support.members import wait_fenced

setUpModule = ram_disk.use_in_module


class OtherClusters(BackupTest):
    def test_a_cluster_that_starts_empty_does_not_hide_the_lost_data(self):
        node = self.start(1)
        follower = self.follow()
        follower.wait_saved(put(node, "precious"))
        lose_everything(self.cluster)
        self.cluster.start().wait_ready()
        follower.wait_following(2)
        self.assertRegex(self.refusal(2), "started empty.*--run=2 .*--run=1 ")
        self.assertEqual(
            [run("doctor", f"--backup={self.folder}", *flags).returncode for flags in ([], ["--run=1"])], [1, 0]
        )
        lose_everything(self.cluster)
        restore(self.cluster, self.folder, "--run=1")
        self.cluster.start().wait_ready()
        follower.wait_following(3)
        self.assertEqual(set(saved(self.folder)), {b"precious"})

    def test_the_last_run_is_the_newest_even_with_lower_revisions(self):
        node = self.start(1)
        data, copy = self.cluster.directory + "/data", self.cluster.directory + "/copy"
        follower = self.follow()
        node.kill()
        shutil.copytree(data, copy)
        node = self.cluster.start().wait_ready()
        follower.wait_saved([put(node, "abandoned") for _ in range(10)][-1])
        lose_everything(self.cluster)
        shutil.copytree(copy, data)
        node = self.cluster.start().wait_ready()
        follower.wait_following(2)
        revision = put(node, "kept")
        follower.stop()
        self.assertEqual(set(saved(self.folder)), {b"kept"})
        flags = offered(self.refusal(2, f"--at={revision}"))
        self.assertEqual(set(saved(self.folder, *flags)), {b"abandoned"})
        shutil.rmtree(follower.runs()[-1])
        self.assertIn("--run=1 begins", self.refusal(2))

    def test_another_cluster_at_the_address_of_a_member_is_not_followed(self):
        self.start(2, environment=USUAL_TIMEOUTS)
        self.cluster.wait_announced()
        given, learned = self.cluster.nodes
        follower = self.follow(nodes=[given])
        follower.wait_saved(put(given, "real"))
        lose_everything(self.cluster)
        learned.launch([PROGRAM, "server", *(flag for flag in learned.flags() if not flag.startswith("--peers"))])
        wait_for("the other cluster answers", learned.status)
        put(learned, "test")
        follower.stop()  # It asks all nodes once more.
        self.assertEqual(set(saved(self.folder)), {b"real"})

    def start_with_test_copy(self, n):
        """Returns a running backup that has saved the key `real`, and a restored copy at its last endpoint."""
        node, file = self.start(n, environment=USUAL_TIMEOUTS), self.cluster.directory + "/b.backup"
        self.assertEqual(backup(node, file).returncode, 0)
        copy = Cluster(1, environment=STABLE_LEADER)
        restore(copy, file)
        self.enterContext(copy).wait_ready()
        self.follow().stop()
        follower = self.follow(nodes=self.cluster.nodes + copy.nodes)
        follower.wait_saved(put(node, "real"))
        return follower, copy.nodes[0]

    def test_a_cluster_without_a_leader_is_not_left_for_a_copy_at_an_endpoint(self):
        follower, copy = self.start_with_test_copy(2)
        down, up = self.cluster.nodes
        down.kill()
        follower.prints(f"holdfast: another cluster serves at {copy.url}; waiting .* {up.url}; remove .*")
        down.start()
        follower.wait_saved(put(self.cluster.wait_ready(), "later"))
        self.assertEqual((len(follower.runs()), set(saved(self.folder))), (1, {b"real", b"later"}))

    def test_the_backup_exits_and_removes_nothing_when_a_cluster_that_it_has_left_returns(self):
        follower, copy = self.start_with_test_copy(1)
        (node,) = self.cluster.nodes
        node.kill()
        follower.wait_following(2).wait_saved(put(copy, "test"))
        in_copy = now()
        follower.wait_current()
        self.cluster.start().wait_ready()
        self.assertEqual(follower.wait_end(), 1)
        self.assertIn(f"the cluster at {node.url} has a run", follower.lines[-1])

        files = set(self.folder.rglob("*"))
        for nodes in [node, copy], [copy, node]:  # A supervisor starts it again.
            self.assertEqual(self.enterContext(Follower(self.folder, nodes, "--keep=1s")).wait_end(), 1)
        node.kill()
        with Follower(self.folder, [node, copy], "--keep=1s") as restarted:
            restarted.prints(f"holdfast: it is unclear which cluster to save, .* {node.url}; .*")
        self.cluster.start().wait_ready()
        self.assertEqual(set(self.folder.rglob("*")), files)
        for flags in [], [f"--at={in_copy}"]:
            self.assertRegex(self.refusal(2, *flags), "two clusters.*--run=2 .*--run=1 ")
        self.assertEqual(set(saved(self.folder, "--run=1")), {b"real"})
        self.follow()
        self.assertEqual(set(saved(self.folder)), {b"real"})

    def test_the_backup_exits_when_a_copy_of_the_data_directory_serves_too(self):
        node = self.start(1)
        self.follow().stop()
        self.assertEqual(node.stop(), 0)
        other = Cluster(1, f"--raft-addr={node.raft_addr}", environment=STABLE_LEADER)
        (twin,) = other.nodes
        other.extra += (f"--raft-listen={twin.raft_addr}",)
        shutil.copytree(node.data, f"{other.directory}/data/{node.name}")
        self.enterContext(other).wait_ready()
        self.cluster.start().wait_ready()
        self.assertEqual(self.enterContext(Follower(self.folder, [twin, node])).wait_end(), 1)
        self.assertIn("two clusters", self.refusal(2))

    def test_a_fenced_node_does_not_keep_the_backup_from_the_recovered_cluster(self):
        self.start(2, environment=USUAL_TIMEOUTS)
        follower, (survivor, old) = self.follow(), self.cluster.nodes
        self.cluster.wait_applied()
        with follower.paused():
            old.kill()
            survivor.kill()
            self.assertEqual(run("recover", "--yes", *survivor.flags()).returncode, 0)
            survivor.start()
            old.start()
            wait_fenced(old)
        follower.wait_following(2).wait_saved(put(survivor, "recovered"))

    def recover_copy(self, node, flag):
        """Returns the node of another cluster, recovered from a copy of the directory of `node`, which stops."""
        self.assertEqual(node.stop(), 0)
        other = Cluster(1, environment=STABLE_LEADER)
        shutil.copytree(node.data, other.nodes[0].data)
        self.assertEqual(run("recover", "--yes", flag, *other.nodes[0].flags()).returncode, 0)
        return self.enterContext(other).wait_ready()

    def test_the_backup_never_switches_to_a_copy_and_always_to_a_cluster_that_has_taken_over(self):
        node = self.start(1)
        self.follow().stop()
        copy = self.recover_copy(node, "--copy")
        follower = self.enterContext(Follower(self.folder, [node, copy]))
        follower.prints("holdfast: only a test copy serves; .*")
        self.cluster.start().wait_ready()
        follower.wait_saved(put(node, "real"))
        follower.stop()
        self.assertEqual(len(follower.runs()), 1)

        successor = self.recover_copy(node, "--take-over")
        self.cluster.start().wait_ready()
        follower = self.enterContext(Follower(self.folder, [node, copy, successor]))
        follower.wait_saved(put(successor, "after"))
        self.assertEqual((len(follower.runs()), set(saved(self.folder))), (2, {b"real", b"after"}))

    def test_the_backup_waits_for_its_cluster_while_the_replaced_one_or_an_empty_one_serves(self):
        node = self.start(1)
        self.follow().stop()
        successor = self.recover_copy(node, "--take-over")
        with Follower(self.folder, [node, successor]) as follower:
            follower.wait_saved(put(successor, "after"))
            successor.kill()
            self.cluster.start().wait_ready()
            follower.prints("holdfast: an older or unrelated cluster serves, .*")
        lose_everything(self.cluster)
        self.cluster.start().wait_ready()
        follower = self.enterContext(Follower(self.folder, [node, successor]))
        follower.prints("holdfast: an older or unrelated cluster serves, .*")
        follower.wait_saved(put(successor.cluster.start().wait_ready(), "later"))
        self.assertEqual((len(follower.runs()), set(saved(self.folder))), (2, {b"after", b"later"}))
        follower.stop()
        self.follow().prints("holdfast: an older or unrelated cluster answers at all endpoints; .* --run=2")


if __name__ == "__main__":
    main()
