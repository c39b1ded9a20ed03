#!/bin/sh
# The simulator finds each planted bug of mutants.txt.  If this test has become slow, the pinned seeds
# no longer find their bugs: give its log to tests/sim/pin_seeds.py.
#
# HOLDFAST_JOBS: processes.
set -eu
sim=${top_builddir:?}/tests/sim/holdfast-sim-mutants
if nm "$sim" | grep -q -e '__asan_init' -e '__tsan_init' -e '__gcov_'; then
    echo "SKIPPED: an instrumented build is too slow for the search"
    exit 77
fi
exec "$sim" --mutants --jobs "${HOLDFAST_JOBS:-1}"
