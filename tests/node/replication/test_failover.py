"""A change of leader, with default timeouts: whether clients of the other nodes notice it, and how long it takes.

The unit of time is a tick: a pause of 50 ms, and then a write to a second, healthy cluster.  So a slow machine has long
ticks.

HOLDFAST_ROUNDS: how often (4; 20 in scripts/search)."""

import json
import statistics
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from support.cluster import DEFAULT_TIMEOUTS, Cluster, Node, ask, env_int, main, wait_for

ROUNDS = env_int("HOLDFAST_ROUNDS", 4)
TICK_PAUSE_S = 0.05
MEDIAN_TICKS_MAX = 60  # the aim is 20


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


class Counter:
    """Clients that add 1 to a counter through `nodes`, without an idempotency key and without retries."""

    def __init__(self, nodes, key):
        self.responses, self.stop = [], threading.Event()
        self.clients = [threading.Thread(target=self.run, args=(node, key)) for node in nodes * 4]

    def run(self, node, key):
        while not self.stop.is_set():
            self.responses.append(
                node.request("POST", "/batch?timeout=30s", json.dumps({"operations": [{"type": "add", "key": key}]}))
            )

    def wait_for_more(self):
        goal = len(self.responses) + 50
        wait_for("more writes are answered", lambda: len(self.responses) >= goal)

    def __enter__(self):
        for client in self.clients:
            client.start()
        self.wait_for_more()
        return self

    def __exit__(self, *problem):
        self.stop.set()
        for client in self.clients:
            client.join()


def hand_over(leader):
    ask(leader, "POST", "/cluster/leader")


class Failover(unittest.TestCase):
    def check_is_invisible(self, fault, repair):
        with Cluster(3, environment=DEFAULT_TIMEOUTS) as cluster:
            for round_number in range(ROUNDS):
                leader = cluster.wait_ready()
                followers = cluster.followers()
                with Counter(followers, f"counter{round_number}") as counter:
                    fault(leader)
                    counter.wait_for_more()
                    repair(leader)
                    counter.wait_for_more()
                self.assertEqual([r for r in counter.responses if r.status != 200], [])
                values = sorted(int(response.json()["results"][0]["value"]) for response in counter.responses)
                self.assertEqual(values, list(range(1, len(values) + 1)))
                self.assertEqual(int(followers[0].get(f"counter{round_number}").body), len(values))

    def test_a_crash_is_invisible(self):
        self.check_is_invisible(Node.kill, Node.start)

    def test_a_pause_is_invisible(self):
        self.check_is_invisible(Node.pause, Node.resume)

    def test_a_graceful_stop_is_invisible(self):
        self.check_is_invisible(Node.stop, Node.start)

    def test_a_handover_is_invisible(self):
        self.check_is_invisible(hand_over, hand_over)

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
