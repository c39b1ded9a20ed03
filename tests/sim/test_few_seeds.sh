#!/bin/sh
# The simulator for the quick tests and the sanitizers: the first seeds of test_many_seeds.sh.
HOLDFAST_SEEDS=75 HOLDFAST_CASES=300 exec sh "${top_srcdir:?}/tests/sim/test_many_seeds.sh"
