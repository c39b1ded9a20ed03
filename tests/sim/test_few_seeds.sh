#!/bin/sh
# The simulator for the quick tests: the first part of the seeds of test_many_seeds.sh.
HOLDFAST_SEEDS=150 HOLDFAST_CASES=300 exec sh "$top_srcdir/tests/sim/test_many_seeds.sh"
