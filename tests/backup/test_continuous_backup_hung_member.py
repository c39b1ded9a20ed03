#!/usr/bin/env python3
"""A member hangs while a continuous backup searches for dropped entries.  The search then takes a minute."""

from continuous_backup import GapTest, put

from support import ram_disk
from support.cluster import main, wait_for
from support.follower import Follower

setUpModule = ram_disk.use_in_module


class HungMember(GapTest):
    def test_the_backup_of_a_busy_cluster_goes_on_after_a_gap_while_a_member_hangs(self):
        leader, hung = self.start_with_stopped_backup(3, "--log-keep=100", "--flush-interval=100ms")
        self.write_and_drop()
        hung.pause()
        follower = self.enterContext(Follower(self.folder, self.cluster.nodes))

        def prints_under_writes(text):
            """The log holds the writes of ten seconds or a little more, and the backup waits longer for `hung`."""
            wait_for(text, lambda: put(leader, "busy") and any(text in line for line in follower.lines), every=0.1)

        prints_under_writes("beginning run 2")
        prints_under_writes("following the cluster")
        follower.wait_saved(put(leader, "last"))
        self.assertEqual(len(follower.runs()), 2, follower.lines)


if __name__ == "__main__":
    main()
