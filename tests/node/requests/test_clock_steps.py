"""Setting the wall clocks forward or back ends no lease, no key with a time to live, and no idempotency key."""
import unittest

from support.chaos_cluster import ChaosCluster
from support.cluster import ask, main, wait_for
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
                for key in "leased", "expiring", "counter":
                    self.assertEqual(ask(node, "GET", f"/kv/{key}?raw").body, b"1", f"{key}, at {days:+} days")


if __name__ == "__main__":
    main()
