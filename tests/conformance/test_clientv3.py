#!/usr/bin/env python3
"""The integration tests of etcd's Go client, unchanged, on Holdfast.  See go_suite.py.
clientv3_exceptions.txt lists those that do not apply; HOLDFAST_ONLY runs them, too."""

import os
import re
import tempfile
import unittest

from go_suite import compile_tests, run_tests
from programs import HERE, report, unpacked

from support import disk_faults
from support.cluster import main

INTEGRATION = "go.etcd.io/etcd/tests/integration"
PACKAGES = ["", "concurrency", "connectivity", "examples", "experimental/recipes", "lease", "naming", "snapshot"]
# A test gets three nodes, and clients that use all of them, unless its source shows that it depends on a client's node.
NEEDS_ITS_OWN_NODES = (
    r"clus\w*\.(Members|WaitLeader)",  # it stops, cuts off or inspects a certain member
    r"SingleNode",  # its twin, MultiNode, differs only in this
    r"WithSerializable",  # it expects a stale read to see the client's own write
    r"endpoints\.NewManager",  # the same, because the manager's reads are stale
    r"DeepEqual\(lkvResp, cResp\)",  # it expects two responses to have the same member id
)


class Clientv3(unittest.TestCase):
    def test_all_pass_but_the_listed_exceptions(self):
        tests = compile_tests(
            [f"{INTEGRATION}/clientv3/{package}" for package in PACKAGES],
            {f"{INTEGRATION}/cluster.go": "etcd_cluster.go", f"{INTEGRATION}/cluster_direct.go": None},
        )
        exceptions = {
            line
            for line in (HERE / "clientv3_exceptions.txt").read_text("utf-8").splitlines()
            if line.startswith(("Test", "Example"))
        }
        self.assertEqual(exceptions - {test.name for test in tests}, set(), "these exceptions name no test")
        for test in tests:
            if not re.search("|".join(NEEDS_ITS_OWN_NODES), test.source()):
                test.environment["ALL_NODES"] = "1"
        unpacked("usr/share/gocode/src/go.etcd.io/etcd/tests/fixtures/server.key.insecure").chmod(0o600)
        # The library only routes the nodes' connections through the proxy: its faults stay off.
        faults = self.enterContext(tempfile.NamedTemporaryFile())
        faults.truncate(4096)
        tests = run_tests(
            [test for test in tests if test.name not in exceptions or "HOLDFAST_ONLY" in os.environ],
            PROXY=os.path.abspath(disk_faults.PROXY),
            HOLDFAST_FAULTS=faults.name,
            LD_LIBRARY_PATH=os.path.dirname(os.path.abspath(disk_faults.FAULTS)),
        )
        report(
            f"etcd's clientv3 integration tests: {sum(test.passed for test in tests)} of {len(tests)}, "
            f"{sum('ALL_NODES' in test.environment for test in tests)} with clients that use all nodes; "
            f"{len(exceptions)} more are listed in clientv3_exceptions.txt"
        )
        self.assertEqual([test.name for test in tests if not test.passed], [])
        self.assertGreater(len(tests), 0 if "HOLDFAST_ONLY" in os.environ else 150)


if __name__ == "__main__":
    main(timeouts={})
