#!/bin/sh
# The tests of HTTP and of the REST API once more, over TLS.
set -eu
HOLDFAST_TLS=1
export HOLDFAST_TLS
for name in http/test_http http/test_http_limits api/rest/test_rest api/rest/test_rest_bad_input \
    api/rest/test_rest_snapshot api/rest/test_rest_outcomes; do
    "${top_builddir:-.}/tests/$name"
done
HOLDFAST_HTTP_THREADS=2 "${top_builddir:-.}/tests/api/rest/test_rest"
