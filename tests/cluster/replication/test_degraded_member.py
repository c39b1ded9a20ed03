#!/usr/bin/env python3
"""A member with a bad disk, network or clock is named, and gives up leadership.

HOLDFAST_STRICT=1 adds the disk, which needs a machine whose own disk is not overloaded."""
import re
import subprocess
import unittest

from support import disk_faults
from support.chaos_cluster import ChaosCluster
from support.cluster import PROGRAM, main, metrics, number, series, wait_for


class Illness(unittest.TestCase):
    def fall_ill(self, cause, alarm, set_fault, finding):
        """Returns the figure in the doctor's finding."""
        with ChaosCluster(3, "--ill-after=1s", "--election-timeout=900-1500ms") as cluster:
            patient = cluster.wait_ready()
            other = next(node for node in cluster.nodes if node is not patient)
            ill = f'holdfast_member_ill{{member="{patient.name}",cause="{cause}"}}'

            def wait(what, condition):
                return wait_for(what, lambda: other.put("load", b"") and condition(), 90, 0.1)

            def handed_over():
                leads = cluster.leader() is patient
                if series(metrics(patient))["holdfast_ill_handovers_total"] > 0:
                    return not leads
                if not leads: # an election came first
                    other.request("POST", "/cluster/leader", f'{{"to":"{patient.name}"}}')
                return False

            def diagnosed():
                said = subprocess.run([PROGRAM, "doctor", f"--endpoints={other.url}"], text=True,
                                      capture_output=True, check=False).stdout
                return re.search(f"{patient.name}: alarm {alarm}: .*{finding}", said)

            set_fault(cluster, patient, True)
            wait("the others know who is ill", lambda: series(metrics(other)).get(ill))
            wait("the ill leader has handed over", handed_over)
            figure = float(wait("the doctor names it", diagnosed)[1])
            self.assertIn(f"this node is ill cause={cause}", patient.log())
            set_fault(cluster, patient, False)
            wait("it recovers", lambda: f"has recovered cause={cause}" in patient.log())
            return figure

    def test_a_wrong_clock(self):
        def set_fault(_, node, bad):
            node.faults.set(disk_faults.WALL_MS, -3600 * 1000 * bad)
        seconds = self.fall_ill("clock", "clock_wrong", set_fault, r" (\d{3,}\.\d) s behind")
        self.assertAlmostEqual(seconds, 3600, delta=60)

    def test_a_slow_network(self):
        def set_fault(cluster, node, bad):
            for pair in cluster.pairs():
                if node in pair:
                    cluster.network.delay(*pair, 170 * bad)
        took_ms = self.fall_ill("network", "network_slow", set_fault, r"takes ([1-9]\d*) ms")
        self.assertGreater(took_ms, 300)

    @unittest.skipUnless(number("HOLDFAST_STRICT", 0), "part of make check-long")
    def test_a_slow_disk(self):
        def set_fault(_, node, bad):
            node.faults.set(disk_faults.SYNC_DELAY_MS, 90 * bad)
        self.assertGreater(self.fall_ill("disk", "disk_slow", set_fault, r"takes (\d+) ms"), 50)


if __name__ == "__main__":
    main()
