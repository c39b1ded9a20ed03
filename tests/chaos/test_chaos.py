#!/usr/bin/env python3
"""Three real nodes under all kinds of faults: see chaos.py.  test_chaos_variants.py has the other clusters.

HOLDFAST_CHAOS_ROUNDS: rounds of random faults (10)."""

import unittest

import chaos
from support import ram_disk
from support.cluster import SEED, env_int, main

setUpModule = ram_disk.use_in_module


class Chaos(unittest.TestCase):
    def test_three_nodes_stay_linearizable_and_converge(self):
        self.assertEqual(chaos.execute(3, env_int("HOLDFAST_CHAOS_ROUNDS", chaos.ROUNDS), SEED, backup=True), [])


if __name__ == "__main__":
    main()
