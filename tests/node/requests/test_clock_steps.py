"""Setting the wall clocks forward or back makes nothing expire early, and no time name the wrong state."""

import datetime
import os
import time
import unittest

from support.chaos_cluster import ChaosCluster
from support.cluster import ask, main, wait_for
from support.commands import run
from support.disk_faults import WALL_MS

DAY_MS = 24 * 3600_000


class ClockSteps(unittest.TestCase):
    def test_nothing_expires_early(self):
        increment = "POST", "/batch", {"operations": [{"type": "add", "key": "counter"}]}, "increment"
        with ChaosCluster(1) as cluster:
            node = cluster.wait_ready()
            lease = ask(node, "POST", "/leases", {"ttl": "1h"}).json()["lease"]
            ask(node, "PUT", f"/kv/leased?lease={lease}", {"value": "1"})
            ask(node, "PUT", "/kv/expiring?ttl=1h", {"value": "1"})
            ask(node, *increment)
            for days, restarts in (1, False), (-1, False), (2, True):
                node.faults.set(WALL_MS, days * DAY_MS)
                if restarts:
                    node.kill()
                    cluster.start().wait_ready()
                # When this key is gone, the leader has looked for expired keys since the step.
                self.assertEqual(ask(node, "PUT", "/kv/brief?ttl=1s", {"value": "1"}).status, 200)
                wait_for("a key of one second expires", lambda: ask(node, "GET", "/kv/brief").status == 404)
                ask(node, *increment)
                # To a lone node, a clock that was set forward before a start is a long outage.
                self.assertEqual(ask(node, "GET", "/kv/expiring").status, 404 if restarts else 200)
                for key in "leased", "counter":
                    self.assertEqual(ask(node, "GET", f"/kv/{key}?raw").body, b"1", f"{key}, at {days:+} days")

    def test_a_time_gives_the_right_state_or_is_refused(self):
        def set_clocks(days):
            for each in cluster.nodes:
                each.faults.set(WALL_MS, days * DAY_MS)
            wait_for(
                "the idle cluster follows",
                lambda: all(
                    round((each.status()["cluster_time_ms"] - time.time() * 1000) / DAY_MS) == days
                    for each in cluster.nodes
                ),
            )

        def put(value):
            """Returns the revision, and its time."""
            db.put("k", value)
            (change,) = db.history("k", limit=1)
            time.sleep(0.02)
            return change.revision, change.time

        with ChaosCluster(3) as cluster, cluster.client() as db:
            cluster.wait_ready()
            set_clocks(-2)
            slow, slow_time = put("slow")
            set_clocks(2)
            fast, fast_time = put("fast")
            set_clocks(0)
            _, good_time = put("good")
            self.assertLess(abs(good_time.timestamp() - time.time()), 3600)
            mistake, _ = put("mistake")
            endpoints, file = "--endpoints=" + cluster.nodes[0].url, os.path.join(cluster.directory, "backup")
            self.assertEqual(run(endpoints, "backup", file).returncode, 0)
            for moment, why in (
                (slow_time + datetime.timedelta(days=1), f"skipped that time at revision {slow}"),
                (fast_time, f"more than once: at revision {fast} and {mistake}"),
            ):
                for *command, flag in (
                    ("get", endpoints, "k", "--at"),
                    ("compact", endpoints, "--yes", "--to"),
                    ("revert", endpoints, "k", "--yes", "--to"),
                    ("export", f"--backup={file}", "--at"),
                ):
                    result = run(*command, f"{flag}={moment.isoformat()}")
                    self.assertIn(why, result.stderr)
                    self.assertNotEqual(result.returncode, 0)
            self.assertEqual(run(endpoints, "revert", "k", "--yes", f"--to={good_time.isoformat()}").returncode, 0)
            self.assertEqual(ask(cluster.nodes[0], "GET", "/kv/k?raw").body, b"good")


if __name__ == "__main__":
    main()
