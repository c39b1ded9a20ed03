"""Nodes measure how long real flushes and round trips take, and adapt their timeouts.  Only a disk that is far worse
than the others costs its node the leadership.

Each flush or round trip here takes longer than the longest election timeout.  If that alone caused elections or alarms,
no write would ever pass without one.  A node that waits for a processor rightly causes them too, so the clients try
again until one round does.  tests/node/health/test_latency.c counts the terms, in virtual time.

HOLDFAST_FLUSH_MS: how slow (750; 2000 in check-long)."""

import concurrent.futures
import contextlib
import http.client
import unittest

from support import disk_faults, ram_disk
from support.chaos_cluster import ChaosCluster
from support.cluster import DEFAULT_TIMEOUTS, USUAL_TIMEOUTS, env_int, main, wait_for
from support.machine import MIB, Machine

# A slow disk does not extend the time that a follower waits for a heartbeat.  So these timeouts tolerate the same
# stalls of a process as the usual ones, and the disks are slower still.
NARROW_TIMEOUTS = USUAL_TIMEOUTS | {"HOLDFAST_ELECTION_TIMEOUT": "600-700ms"}
SLOW_DISK = Machine(flush_ms=env_int("HOLDFAST_FLUSH_MS", 750))
DISTANT = Machine(round_trip_ms=400)

setUpModule = ram_disk.use_in_module


def default_cluster(*arguments, **options):
    return ChaosCluster(*arguments, environment=DEFAULT_TIMEOUTS, **options)


def takes_write(node, value=b""):
    with contextlib.suppress(OSError, http.client.HTTPException):
        return node.put(node.name, value).status == 200
    return False


def count_alarms(node):
    return node.log().count("the disk is not responding")


def expect_service(cluster, value=b""):
    """One client at each node, all at once."""

    def disturbances():
        return [(node.status()["term"], count_alarms(node)) for node in cluster.nodes]

    def serves(node):
        return takes_write(node, value) and node.get(node.name).body == value

    def serve_undisturbed():
        before = disturbances()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            served = list(pool.map(serves, cluster.nodes))
        return all(served) and disturbances() == before

    wait_for("each node serves a write and a read in one term, with no alarm", serve_undisturbed)


def expect_measured(cluster, figure, at_least_ms):
    def has_measured():
        takes_write(cluster.nodes[0])  # a node forgets the latency of an idle disk
        return all(node.status()[figure] >= 1000 * at_least_ms for node in cluster.nodes)

    wait_for(f"all nodes report {figure} of at least {at_least_ms} ms", has_measured)


def expect_failover(cluster):
    cluster.wait_leader().kill()
    wait_for("the others take a write", lambda: takes_write(cluster.running()[0]))


class SlowMachines(unittest.TestCase):
    def test_one_node_serves_on_a_slow_disk(self):
        with default_cluster(1) as cluster:
            cluster.wait_ready()
            cluster.set_machine(SLOW_DISK)
            expect_service(cluster)
            self.assertEqual(count_alarms(cluster.nodes[0]), 0)

    def test_three_nodes_serve_and_fail_over_on_slow_disks(self):
        with ChaosCluster(3, environment=NARROW_TIMEOUTS) as cluster:
            cluster.wait_ready()
            cluster.set_machine(SLOW_DISK)
            expect_service(cluster)
            expect_measured(cluster, "log_write_us", 0.9 * SLOW_DISK.flush_ms)
            expect_failover(cluster)

    def test_distant_members_bootstrap_serve_and_fail_over(self):
        with default_cluster(3, machine=DISTANT) as cluster:
            cluster.wait_ready()
            expect_service(cluster)
            expect_measured(cluster, "majority_round_trip_us", 0.9 * DISTANT.round_trip_ms)
            expect_failover(cluster)

    def test_saturated_disks_slow_the_clients_down_without_elections(self):
        """Each value occupies a disk for a second."""
        with ChaosCluster(3, environment=NARROW_TIMEOUTS) as cluster:
            cluster.wait_ready()
            cluster.set_machine(Machine(disk_mib_s=1))
            expect_service(cluster, bytes(MIB))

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
