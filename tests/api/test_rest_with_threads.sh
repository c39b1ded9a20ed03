#!/bin/sh
# The tests of the REST API once more, with threads that speak HTTP.
set -eu
for threads in 1 3; do
    for name in test_rest test_rest_bad_input test_rest_snapshot test_rest_outcomes; do
        HOLDFAST_HTTP_THREADS=$threads "${top_builddir:-.}/tests/api/rest/$name"
    done
done
