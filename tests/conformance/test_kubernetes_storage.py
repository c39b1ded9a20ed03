#!/usr/bin/env python3
"""The tests of Kubernetes' storage layer and watch cache, unchanged, on Holdfast.  See go_suite.py."""

import os
import unittest

from go_suite import compile_tests, run_tests
from programs import report

from support.cluster import main

STORAGE = "k8s.io/apiserver/pkg/storage"


class KubernetesStorage(unittest.TestCase):
    def test_every_test_that_starts_a_server_passes(self):
        tests = run_tests(
            compile_tests(
                [f"{STORAGE}/etcd3", f"{STORAGE}/cacher"],
                {f"{STORAGE}/etcd3/testserver/test_server.go": "kubernetes_server.go"},
            )
        )
        report(f"Kubernetes' storage tests: {sum(test.passed for test in tests)} of {len(tests)}")
        self.assertEqual([test.name for test in tests if not test.passed], [])
        self.assertGreater(len(tests), 0 if "HOLDFAST_ONLY" in os.environ else 100)


if __name__ == "__main__":
    main(timeouts={})
