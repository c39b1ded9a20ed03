#!/bin/sh
# The tests of HTTP and of the REST API once more, over TLS.
set -eu
HOLDFAST_TLS=1
export HOLDFAST_TLS
for name in test_http test_http_limits test_rest test_rest_bad_input test_rest_snapshot test_rest_outcomes; do
    "${top_builddir:-.}/tests/net/$name"
done
HOLDFAST_HTTP_THREADS=2 "${top_builddir:-.}/tests/net/test_rest"
