"""A full disk clears by itself after deletes, and a new node needs space for its reserves."""

import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor

from small_disks import VALUE, SpaceTest, compact

from support import ram_disk
from support.cluster import PROGRAM, main, wait_for
from support.members import Joiner, lead
from support.overload import fill
from support.volume import small_disk

setUpModule = ram_disk.use_in_module


def fills(node, prefix):
    try:
        fill(node, prefix, 1000)
    except AssertionError as error:
        if "no_space" not in str(error):
            raise
        return False
    return True


class NewNodes(SpaceTest):
    def join_with_too_little_space(self, values):
        with self.cluster(1, "--log-keep=2", "--flush-interval=100ms") as cluster:
            leader, new = cluster.nodes[0], Joiner(cluster, "small")
            for i in range(values):
                self.put(leader, f"big/{i}")
            wait_for("the log is dropped", lambda: leader.status()["log_first_index"] > values - 4)
            with small_disk(new.data, "44m"):
                cluster.nodes.append(new)
                new.start()
                wait_for("it says so", lambda: "no_space" in (new.status() or {}).get("alarms", []))
                self.put(leader, "more", b"1")
                self.assertNotIn("now a voter", new.log())
                self.delete(leader, "big/")
                self.assertEqual(leader.status()["compacted_revision"], 0, "the history is not dropped for a learner")
                compact(leader)
                wait_for("it is promoted", lambda: "now a voter" in new.log())
                self.expect_recovery(cluster)

    def test_a_learner_without_space_for_its_reserves_is_promoted_only_after_deletes(self):
        self.join_with_too_little_space(40)

    def test_a_learner_without_space_for_the_snapshot_catches_up_after_deletes(self):
        self.join_with_too_little_space(80)

    def test_a_restore_needs_space_for_the_reserves(self):
        with self.cluster(1) as cluster:
            for i in range(40):
                self.put(cluster.nodes[0], f"big/{i}")
            backup = os.path.join(cluster.directory, "backup")
            subprocess.run([PROGRAM, "backup", backup, f"--endpoints={cluster.nodes[0].url}"], check=True)
            for size, status in ("36m", 2), ("44m", 0):
                with small_disk(backup + size, size):
                    ran = subprocess.run(
                        [PROGRAM, "restore", backup, f"--data-dir={backup}{size}"],
                        capture_output=True,
                        text=True,
                        check=False,
                    )
                    self.assertEqual((ran.returncode, "with its reserves" in ran.stderr), (status, status != 0), ran)


class FullDisks(SpaceTest):
    def test_a_log_that_is_full_of_uncommitted_entries_follows_the_next_leader(self):
        with self.cluster(3, small=1, disk="32m") as cluster:
            *others, small = cluster.nodes
            lead(cluster, small)
            self.put(small, "key", b"before")
            for node in others:
                node.pause()
            deletes = json.dumps({"operations": [{"type": "delete", "key": f"{i:02000}"} for i in range(250)]})
            with ThreadPoolExecutor(64) as pool:
                responses = list(pool.map(lambda _: small.request("POST", "/batch?timeout=2s", deletes), range(64)))
            status = small.status()
            self.assertIn(status["log_last_index"] - status["commit_index"], range(4, 64), responses[0])
            small.kill()
            for node in others:
                node.kill()
                node.start()
            cluster.wait_ready()
            self.put(others[0], "key", 2 * VALUE)  # arrives together with the leader's first entry
            small.start()
            cluster.wait_applied()
            self.assertEqual(small.get("key").body, 2 * VALUE)

    def test_full_disks_clear_after_large_values_are_deleted(self):
        with self.cluster(3, small=3) as cluster:
            node = cluster.nodes[0]
            self.fill_up(node, lambda i: node.put(f"big/{i}", VALUE).status == 200)
            self.delete(node, "big/")
            self.expect_recovery(cluster)

    def test_a_large_write_fits_after_deletes_although_the_followers_were_never_quite_full(self):
        """The tombstones are all that is left of the history, and they take less than is free."""
        with self.cluster(3, small=2) as cluster:
            node = cluster.nodes[0]
            self.fill_up(node, lambda i: node.put(f"big/{i}", 3 * VALUE).status == 200)
            self.delete(node, "big/")
            wait_for("a large write fits", lambda: node.put("again", 3 * VALUE).status == 200, every=0.2)

    def test_a_full_disk_has_space_for_the_tombstones_of_all_keys(self):
        """Short values and long keys: the delete writes as much as is stored."""
        with self.cluster(1, small=1, disk="96m") as cluster:
            node = cluster.nodes[0]
            self.fill_up(node, lambda i: fills(node, f"small/{'k' * 300}/{i}/"))
            self.delete(node, "small/")
            self.expect_recovery(cluster)


if __name__ == "__main__":
    main()
