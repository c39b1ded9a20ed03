"""kill -9 of the leader, again and again, under writers: nothing acknowledged is lost.

HOLDFAST_ROUNDS: how often (4; 20 in scripts/search)."""

import unittest

from support.cluster import DEFAULT_TIMEOUTS, Cluster, env_int, main
from support.load import Load

ROUNDS = env_int("HOLDFAST_ROUNDS", 4)


class KillLeader(unittest.TestCase):
    def test_every_acknowledged_write_survives(self):
        with Cluster(3, environment=DEFAULT_TIMEOUTS) as cluster:
            cluster.wait_ready()
            with Load(cluster) as load:
                for _ in range(ROUNDS):
                    load.wait_progress(100)
                    leader = cluster.wait_leader()
                    leader.kill()
                    load.wait_progress()
                    leader.start()
            print(f"{ROUNDS} leaders killed")
            cluster.wait_ready()
            load.verify(self)


if __name__ == "__main__":
    main()
