"""With default flags a cluster works on slow disks and over long distances, and only a disk that is far worse than
the others costs its node the leadership.

HOLDFAST_FLUSH_MS: how slow (200; 1000 in check-long)."""

import concurrent.futures
import contextlib
import http.client
import os
import unittest

from support import disk_faults, ram_disk
from support.chaos_cluster import ChaosCluster
from support.cluster import DEFAULT_TIMEOUTS, INSTRUMENTATION, env_int, main, wait_for
from support.machine import MIB, Machine

SLOW_DISK = Machine(flush_ms=env_int("HOLDFAST_FLUSH_MS", 200))

setUpModule = ram_disk.use_in_module


def default_cluster(*arguments, **options):
    return ChaosCluster(*arguments, environment=DEFAULT_TIMEOUTS, **options)


def stalls(cluster):
    return sum(node.log().count("the disk is not responding") for node in cluster.nodes)


def takes_write(node):
    with contextlib.suppress(OSError, http.client.HTTPException):
        return node.put("probe", b"").status == 200
    return False


class SlowMachines(unittest.TestCase):
    def keeps_its_leader(self, cluster, writes=1, value=b"v"):
        """Concurrent clients write and read at each node.  A busy test machine may cause an election of its own."""

        def client(number):
            node = cluster.nodes[number % len(cluster.nodes)]
            statuses = [node.put(f"{number}/{i}", value).status for i in range(writes)]
            return {*statuses, node.get(f"{number}/0").status}

        def undisturbed():
            before = cluster.nodes[0].status()["term"]
            with concurrent.futures.ThreadPoolExecutor(6) as pool:
                statuses = set().union(*pool.map(client, range(6)))
            return statuses == {200} and cluster.nodes[0].status()["term"] == before

        wait_for("all requests succeed in one term", undisturbed)

    def fails_over(self, cluster):
        leader = cluster.wait_leader()
        term = leader.status()["term"]
        leader.kill()
        survivor = cluster.running()[0]
        wait_for("the others take a write", lambda: takes_write(survivor))
        self.assertLess(survivor.status()["term"], term + 10, "elections do not time out one after another")

    def test_one_node_serves_on_a_slow_disk(self):
        with default_cluster(1) as cluster:
            cluster.wait_ready()
            cluster.set_machine(SLOW_DISK)
            self.keeps_its_leader(cluster)
            self.assertEqual(stalls(cluster), 0)

    def test_three_nodes_serve_and_fail_over_on_slow_disks(self):
        with default_cluster(3) as cluster:
            cluster.wait_ready()
            cluster.set_machine(SLOW_DISK)
            self.keeps_its_leader(cluster)
            self.fails_over(cluster)

    def test_distant_members_bootstrap_serve_and_fail_over(self):
        with default_cluster(3, machine=Machine(round_trip_ms=280)) as cluster:
            cluster.wait_ready()
            self.keeps_its_leader(cluster)
            self.fails_over(cluster)

    def test_saturated_disks_slow_the_clients_down_without_elections(self):
        # A value occupies a disk for a sixth of a second in every build.  Under ThreadSanitizer the values are
        # smaller and the disks slower, because handling a few MiB there takes longer than an election timeout.
        disk_mib_s = 1 if b"tsan" in INSTRUMENTATION else 6
        with default_cluster(3) as cluster:
            cluster.wait_ready()
            cluster.set_machine(Machine(disk_mib_s=disk_mib_s))
            self.keeps_its_leader(cluster, writes=2, value=os.urandom(disk_mib_s * MIB // 6))

    def test_one_hung_disk_costs_its_node_the_leadership(self):
        with default_cluster(3) as cluster:
            leader = cluster.wait_ready()
            other = next(node for node in cluster.nodes if node is not leader)
            leader.faults.set(disk_faults.SYNC_DELAY_MS, 3600 * 1000)

            def replaced():
                other.put("probe", b"", "?timeout=200ms")
                return cluster.leader() not in (leader, None)

            wait_for("another node leads", replaced)
            wait_for("it takes a write", lambda: takes_write(other))
            wait_for("the alarm is raised", lambda: "disk_stalled" in leader.status()["alarms"])
            leader.kill()

    def test_the_default_deadline_grows_with_the_disks_and_an_explicit_one_does_not(self):
        with default_cluster(1, "--timeout=50ms") as cluster:
            node = cluster.wait_ready()
            cluster.set_machine(Machine(flush_ms=400))
            wait_for("a write has enough time", lambda: takes_write(node))
            self.assertEqual(node.put("k", b"", "?timeout=50ms").status // 100, 5)


if __name__ == "__main__":
    main()
