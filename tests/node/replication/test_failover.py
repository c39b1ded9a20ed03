"""How long the cluster is unavailable after kill -9 of the leader, with default timeouts.

HOLDFAST_ROUNDS: how often (4; 20 in check-long)."""
import http.client
import statistics
import time
import unittest

from support.cluster import PATIENCE, Cluster, env_int, main

ROUNDS = env_int("HOLDFAST_ROUNDS", 4)
MEDIAN_MS_MAX = 3000 * PATIENCE  # the aim is 1,000; a test shares its machine with others


class Failover(unittest.TestCase):
    def first_write_after(self, cluster, began):
        """Milliseconds until a write is accepted by any node."""
        while time.monotonic() - began < 30 * PATIENCE:
            for node in cluster.running():
                try:
                    if node.put("probe", b"x", "?timeout=200ms", timeout=1.0).status == 200:
                        return (time.monotonic() - began) * 1000
                except (OSError, http.client.HTTPException):
                    pass
        self.fail("no write was accepted within 30 s")

    def test_writes_resume_soon_after_the_leader_dies(self):
        times = []
        with Cluster(3) as cluster:
            for _ in range(ROUNDS):
                leader = cluster.wait_ready()
                began = time.monotonic()
                leader.kill()
                times.append(self.first_write_after(cluster, began))
                leader.start()
        times.sort()
        print(f"{ROUNDS} rounds: median {statistics.median(times):.0f} ms, "
              f"least {times[0]:.0f} ms, most {times[-1]:.0f} ms")
        self.assertLess(statistics.median(times), MEDIAN_MS_MAX)


if __name__ == "__main__":
    main()
