#!/usr/bin/env python3
"""A member with a bad disk, network or clock is reported as degraded, and gives up leadership."""

import re
import subprocess
import unittest

from support import disk_faults, ram_disk
from support.chaos_cluster import ChaosCluster
from support.cluster import PROGRAM, main, metrics, series, wait_for
from support.load import Load

setUpModule = ram_disk.use_in_module


class Degradation(unittest.TestCase):
    def degrade(self, cause, alarm, set_fault, finding):
        """Returns the figure in the doctor's finding."""
        # The writes must not pause while the doctor runs, because a node forgets the latency of an idle disk.
        with ChaosCluster(3, "--degraded-after=1s", "--election-timeout=900-1500ms") as cluster, Load(cluster, 2, 0.05):
            victim = cluster.wait_ready()
            other = next(node for node in cluster.nodes if node is not victim)
            metric = f'holdfast_member_degraded{{member="{victim.name}",cause="{cause}"}}'

            def wait(what, condition):
                return wait_for(what, condition, every=0.1)

            def handed_over():
                leads = cluster.leader() is victim
                if series(metrics(victim))["holdfast_degraded_handovers_total"] > 0:
                    return not leads
                if not leads:  # an election came first
                    other.request("POST", "/cluster/leader", f'{{"to":"{victim.name}"}}')
                return False

            def diagnosed():
                output = subprocess.run(
                    [PROGRAM, "doctor", f"--endpoints={other.url}"], text=True, capture_output=True, check=False
                ).stdout
                return re.search(f"{victim.name}: alarm {alarm}: .*{finding}", output)

            set_fault(cluster, victim, True)
            wait("the others see that it is degraded", lambda: series(metrics(other)).get(metric))
            wait("the degraded leader has handed over", handed_over)
            figure = float(wait("the doctor names it", diagnosed)[1])
            wait("it is logged", lambda: f"this node is degraded cause={cause}" in victim.log())
            set_fault(cluster, victim, False)
            wait("it recovers", lambda: f"has recovered cause={cause}" in victim.log())
            return figure

    def test_a_leader_with_a_wrong_clock_transfers_leadership(self):
        def set_fault(_, node, bad):
            node.faults.set(disk_faults.WALL_MS, -3600 * 1000 * bad)

        seconds = self.degrade("clock", "clock_wrong", set_fault, r" (\d{3,}\.\d) s behind")
        self.assertAlmostEqual(seconds, 3600, delta=60)

    def test_a_leader_with_a_slow_network_transfers_leadership(self):
        def set_fault(cluster, node, bad):
            for pair in cluster.pairs():
                if node in pair:
                    cluster.network.delay(*pair, 170 * bad)

        took_ms = self.degrade("network", "network_slow", set_fault, r"takes ([1-9]\d*) ms")
        self.assertGreater(took_ms, 300)

    @unittest.skipUnless(ram_disk.environment(), "a shared disk may make the other nodes slow, too")
    def test_a_leader_with_a_slow_disk_transfers_leadership(self):
        def set_fault(_, node, bad):
            node.faults.set(disk_faults.SYNC_DELAY_MS, 90 * bad)

        self.assertGreater(self.degrade("disk", "disk_slow", set_fault, r"takes (\d+) ms"), 50)


if __name__ == "__main__":
    main()
