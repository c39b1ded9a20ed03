#!/usr/bin/env python3
"""A continuous backup fills a gap from any member that still has the entries, and otherwise begins a new run."""

import resource
import time
import types

from continuous_backup import SEARCH_S, GapTest, now, offered, put, saved

from support import ram_disk
from support.cluster import ask, main
from support.follower import Follower

ENDPOINTS_MAX = 32

setUpModule = ram_disk.use_in_module


class Gaps(GapTest):
    def nodes_at(self, *urls):
        return [types.SimpleNamespace(url=url, cluster=self.cluster) for url in urls]

    def test_a_backup_that_cannot_write_exits_and_a_gap_is_refused(self):
        node = self.start(1)
        follower = self.follow()
        follower.wait_saved(put(node, "a"))
        resource.prlimit(follower.pid, resource.RLIMIT_FSIZE, (follower.head().size + 50,) * 2)
        put(node, "b")
        self.assertEqual(follower.wait_end(), 1)
        # In a build for coverage, the limit also keeps gcov from writing its counters.
        self.assertIn("cannot write to", [line for line in follower.lines if ".gcda:" not in line][-1])
        follower = self.follow()
        put(node, "c")
        follower.stop()
        self.assertEqual((len(follower.runs()), len(saved(self.folder))), (1, 3))

        in_gap, time_in_gap = put(node, "d"), now()
        put(node, "e")
        self.assertEqual(ask(node, "POST", "/defrag").status, 200)  # empties the log
        self.follow().prints("holdfast: beginning run 2, because the nodes have dropped entries .*")
        self.assertEqual(len(saved(self.folder)), 5)
        self.assertIn("does not cover", self.refusal(2, f"--at={in_gap}"))
        self.assertEqual(len(saved(self.folder, *offered(self.refusal(2, f"--at={time_in_gap}")))), 3)

    def test_a_gap_is_filled_by_a_member_that_is_none_of_the_many_endpoints(self):
        leader, keeper = self.start_with_stopped_backup()
        revision = self.write_and_drop(keeper)
        former = [f"http://127.0.0.1:{self.cluster.ports.take()}" for _ in range(ENDPOINTS_MAX - 1)]
        self.assert_saved_without_gap(self.follow(nodes=self.nodes_at(leader.url, *former)), revision)

    def test_a_gap_is_filled_by_a_node_that_answers_late(self):
        _, keeper = self.start_with_stopped_backup()
        revision = self.write_and_drop(keeper)
        keeper.pause()
        follower = self.enterContext(Follower(self.folder, self.cluster.nodes))
        follower.prints(".* dropped entries .*")
        keeper.resume()
        self.assert_saved_without_gap(follower, revision)
        follower.prints("holdfast: saving entries again")

    def test_a_gap_is_accepted_if_a_node_stays_down_but_the_next_is_filled_when_it_restarts(self):
        _, keeper = self.start_with_stopped_backup()
        revision = self.write_and_drop(keeper)
        keeper.kill()
        began = time.monotonic()
        follower = self.follow()
        self.assertGreater(time.monotonic() - began, SEARCH_S)
        self.assertEqual((len(follower.runs()), set(saved(self.folder))), (2, {b"a", b"b"}))
        self.assertIn("does not cover", self.refusal(2, f"--at={revision}"))

        keeper.start()
        self.cluster.wait_applied()
        follower.wait_saved(put(keeper, "c"))
        with follower.paused():
            revision = self.write_and_drop(keeper)
            keeper.kill()
        follower.wait_until("a second search", lambda: "".join(follower.lines).count("asking the other nodes") == 2)
        keeper.start()
        follower.wait_saved(revision + 1)
        self.assertEqual(len(follower.runs()), 2, follower.lines)

    def test_a_gap_is_accepted_without_a_full_search_if_every_member_with_data_has_answered(self):
        self.start_with_stopped_backup(2, witness=True)
        self.write_and_drop()
        unannounced = [node.url.replace("127.0.0.1", "localhost") for node in self.cluster.nodes]
        urls = [*unannounced, f"http://127.0.0.1:{self.cluster.ports.take()}"]  # The last was a member's, long ago.
        began = time.monotonic()
        follower = self.enterContext(Follower(self.folder, self.nodes_at(*urls)))
        follower.prints("holdfast: beginning run 2, .*")
        self.assertLess(time.monotonic() - began, SEARCH_S, follower.lines)  # One late answer may begin a search.
        self.assertEqual(len(follower.wait_following().runs()), 2)


if __name__ == "__main__":
    main()
