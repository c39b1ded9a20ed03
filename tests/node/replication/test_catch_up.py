"""A stopped follower that missed many writes catches up under load, without an election.

HOLDFAST_WRITES: how many it misses (2,400; 100,000 in check-long)."""

import json
import threading
import time
import unittest

from support.cluster import PATIENT, CatchUpProgress, Cluster, env_int, main, wait_for
from support.load import Load

WRITES = env_int("HOLDFAST_WRITES", 2400)
CONNECTIONS = 16  # each write is an entry; several at a time, or it would take long


def write_many(node, count):
    """`count` single writes, over some connections at once."""

    def worker(share):
        connection = node.connect()
        for i in range(share):
            body = json.dumps({"value": "v" * 100})
            response = connection.request("PUT", f"/kv/missed/{threading.get_ident()}/{i}", body)
            if response.status != 200:
                problems.append(response)
                return
        connection.close()

    problems = []
    workers = [threading.Thread(target=worker, args=(count // CONNECTIONS,)) for _ in range(CONNECTIONS)]
    for thread in workers:
        thread.start()
    for thread in workers:
        thread.join()
    return problems


class CatchUp(unittest.TestCase):
    def test_a_lagging_follower_catches_up_without_an_election(self):
        with Cluster(3, environment=PATIENT) as cluster:
            leader = cluster.wait_ready()
            lagging = cluster.followers()[0]
            self.assertEqual(lagging.stop(), 0)
            self.assertEqual(write_many(leader, WRITES), [])
            missed = leader.status()["commit_index"]
            with Load(cluster, writers=2, pause=0.01) as load:
                load.wait_progress(10)
                term, began = cluster.wait_leader().status()["term"], time.monotonic()
                lagging.start()

                def caught_up():
                    status = lagging.status()
                    return status and status["applied_index"] >= missed

                wait_for(f"it has applied the {WRITES} entries it missed", caught_up, progress=CatchUpProgress(cluster))
                print(f"caught up with {WRITES} entries in {time.monotonic() - began:.1f} s")
            cluster.wait_applied()
            for node in cluster.nodes:
                self.assertEqual(node.status()["term"], term, "no election was needed")
            load.verify(self)


if __name__ == "__main__":
    main()
