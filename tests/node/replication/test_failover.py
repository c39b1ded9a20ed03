"""How long the cluster is unavailable after kill -9 of the leader, with default timeouts.

The unit is a tick: a pause of 50 ms, and then a write to a second, healthy cluster.  So a slow machine has long ticks.

HOLDFAST_ROUNDS: how often (4; 20 in check-long)."""
import statistics
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from support.cluster import DEFAULT_TIMEOUTS, Cluster, ask, env_int, main

ROUNDS = env_int("HOLDFAST_ROUNDS", 4)
TICK_PAUSE_S = 0.05
MEDIAN_TICKS_MAX = 60 # the aim is 20


def write(node):
    response = ask(node, "PUT", "/kv/probe", {"value": "x"})
    assert response.status == 200, response


def ticks_of_a_write(node, control):
    ticks = 0
    with ThreadPoolExecutor() as pool:
        writing = pool.submit(write, node)
        while not writing.done():
            time.sleep(TICK_PAUSE_S)
            write(control)
            ticks += 1
        writing.result()
    return ticks


class Failover(unittest.TestCase):
    def test_writes_resume_soon_after_the_leader_dies(self):
        ticks = []
        with Cluster(3, environment=DEFAULT_TIMEOUTS) as cluster, Cluster(1) as healthy:
            control = healthy.wait_ready()
            for _ in range(ROUNDS):
                leader = cluster.wait_ready()
                leader.kill()
                ticks.append(ticks_of_a_write(cluster.running()[0], control))
                leader.start()
        print(f"ticks until a write was accepted: {sorted(ticks)}")
        self.assertLess(statistics.median(ticks), MEDIAN_TICKS_MAX)


if __name__ == "__main__":
    main()
