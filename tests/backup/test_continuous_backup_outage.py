#!/usr/bin/env python3
"""The cluster is down for longer than a continuous backup searches for dropped entries."""

import time

from continuous_backup import SEARCH_S, GapTest

from support import ram_disk
from support.cluster import main
from support.follower import Follower

setUpModule = ram_disk.use_in_module


class Outage(GapTest):
    def test_an_outage_does_not_use_up_the_wait_for_a_member(self):
        _, keeper = self.start_with_stopped_backup()
        revision = self.write_and_drop(keeper)
        keeper.kill()
        follower = self.enterContext(Follower(self.folder, self.cluster.nodes))
        follower.prints(".* asking the other nodes.*")
        others = [node for node in self.cluster.nodes if node is not keeper]
        for node in others:
            node.kill()
        time.sleep(SEARCH_S + 1)
        for node in others:
            node.start()
        self.cluster.wait_leader()
        time.sleep(1)  # The backup hears again that the entries are dropped.
        keeper.start()
        self.assert_saved_without_gap(follower, revision)


if __name__ == "__main__":
    main()
