"""Each fault of chaos_firewall.py once, on an idle cluster.  scripts/search mixes them with the other
faults, under load.  Needs root."""

import unittest

import chaos
from chaos_firewall import FIREWALL, RESUMED
from support import namespaces, ram_disk
from support.cluster import SEED, main

setUpModule = ram_disk.use_in_module


class Firewalls(unittest.TestCase):
    def check(self, nodes, witness=False):
        with chaos.cluster_for(nodes, 0, 0, namespaces.Namespaces, witness=witness) as cluster:
            run = chaos.Run(cluster, 0, SEED, FIREWALL)
            for kind in FIREWALL:
                cluster.wait_announced()
                run.round(kind)
                self.assertEqual(run.problems, [])
            self.assertEqual(run.counts[RESUMED], len(FIREWALL))
            self.assertEqual(len(cluster.digests()), 1)

    def test_writes_resume_on_three_nodes(self):
        self.check(3)

    def test_writes_resume_on_two_nodes_and_a_witness(self):
        self.check(2, witness=True)


if __name__ == "__main__":
    namespaces.enter_or_skip(firewall=True)
    main()
