#!/usr/bin/env python3
"""The events of test_operator_life.py in another order."""

import unittest

from test_operator_life import check_life

from support import ram_disk
from support.cluster import SEED, main

setUpModule = ram_disk.use_in_module


class SecondLife(unittest.TestCase):
    def test_a_restore_gives_the_right_data_or_refuses(self):
        check_life(SEED + 1)


if __name__ == "__main__":
    main()
