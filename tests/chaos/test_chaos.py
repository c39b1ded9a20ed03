#!/usr/bin/env python3
"""Three real nodes under all kinds of faults: see chaos.py.  scripts/search runs longer, and on other clusters."""

import unittest

import chaos
from support import ram_disk
from support.cluster import SEED, main

setUpModule = ram_disk.use_in_module


class Chaos(unittest.TestCase):
    def test_three_nodes_stay_linearizable_and_converge(self):
        self.assertEqual(chaos.execute(3, chaos.ROUNDS, SEED, backup=True), [])


if __name__ == "__main__":
    main()
