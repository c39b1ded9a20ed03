#!/bin/sh
# The simulator for the quick suite: fewer seeds, and without the search for the planted bugs.
HOLDFAST_SEEDS=225 HOLDFAST_MUTANTS=none exec sh "$top_srcdir/tests/sim/test_many_seeds.sh"
