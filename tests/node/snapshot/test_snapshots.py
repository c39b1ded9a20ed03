"""A follower that is behind the start of the log receives a snapshot under load.

HOLDFAST_MISSED: writes that it misses (5,000; 1,000,000 in the long form)."""

import unittest

from support import ram_disk
from support.cluster import PATIENT, CatchUpProgress, Cluster, env_int, main, wait_for
from support.load import Load
from support.snapshots import KEEP, assert_same_content, compacted_beyond, fetched, snapshots, write_keys

MISSED = env_int("HOLDFAST_MISSED", 5000)

setUpModule = ram_disk.use_in_module


class Snapshots(unittest.TestCase):
    def test_a_follower_behind_the_compacted_log_receives_a_snapshot(self):
        flags = (f"--log-keep={KEEP}", "--flush-interval=200ms")
        with Cluster(3, *flags, environment=PATIENT) as cluster:
            leader = cluster.wait_ready()
            lagging = cluster.followers()[0]
            self.assertEqual(lagging.stop(), 0)
            missed_from = leader.status()["log_last_index"]
            self.assertEqual(write_keys(leader, MISSED, batch=10), [])
            wait_for("the log no longer holds what it missed", lambda: compacted_beyond(leader, missed_from))
            with Load(cluster, pause=0.02, nodes=[leader]) as load:
                load.wait_progress()
                lagging.start()
                wait_for("it has installed a snapshot", lambda: fetched(lagging), progress=CatchUpProgress(cluster))
                load.wait_progress()
            self.assertGreaterEqual(snapshots(leader)["sent"], 1)
            self.assertEqual(len(assert_same_content(self, cluster)), MISSED + load.acknowledged())
            load.verify(self)


if __name__ == "__main__":
    main()
