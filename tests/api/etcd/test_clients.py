#!/usr/bin/env python3
"""Other clients of etcd: the tests of OpenStack's etcd3gw and tooz, and npm's etcd3."""

import os
import re
import subprocess
import tempfile
import unittest

from support import npm
from support.cluster import PROGRAM, STABLE_LEADER, Cluster, main
from support.etcd_programs import isolated, need

HERE = os.path.dirname(os.path.abspath(__file__))
PYTHON = "/usr/bin/python3"  # the one that sees Debian's packages
# In Debian 12, tooz passes an argument that etcd3gw's class takes, but its function does not.
RUN_TESTS = """
import etcd3gw, unittest
etcd3gw.client = etcd3gw.Etcd3Client
unittest.main(module=None)
"""


class Clients(unittest.TestCase):
    def run_suite(self, modules, at_least):
        """With a node on etcd's port, where they expect it."""
        need(PYTHON, "curl")
        if subprocess.run([PYTHON, "-c", f"import {modules[0]}"], check=False).returncode != 0:
            self.skipTest(f"{modules[0]} is not installed")
        script = '{ "$0" --listen-client-urls=http://127.0.0.1:2379 & } | grep -q published && "$@"'
        environment = {
            **os.environ,
            "HOLDFAST": os.path.abspath(PROGRAM),
            "no_proxy": "*",
            "NODE_LOG": "node.log",
            "TOOZ_TEST_URL": "etcd3+http://127.0.0.1:2379",
        }
        with tempfile.TemporaryDirectory() as folder:
            ran = subprocess.run(
                isolated("sh", "-c", script, f"{HERE}/etcd", PYTHON, "-c", RUN_TESTS, *modules),
                cwd=folder,
                env=environment,
                capture_output=True,
                text=True,
                timeout=600,
                check=False,
            )
        self.assertEqual(ran.returncode, 0, ran.stderr)
        total, skipped = re.search(r"Ran (\d+) tests.*\s+OK(?: \(skipped=(\d+))?", ran.stderr).groups(0)
        print(f"{total} tests, {skipped} skipped")
        self.assertGreaterEqual(int(total) - int(skipped), at_least)

    def test_the_etcd3gw_test_suite_passes(self):
        self.run_suite(["etcd3gw.tests.test_etcd3gw", "etcd3gw.tests.test_client"], 27)

    def test_the_tooz_test_suite_passes(self):
        self.run_suite(["tooz.tests.test_coordination"], 40)

    def test_the_npm_etcd3_test_suite_passes(self):
        package = npm.package("etcd3", "1.1.2")
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            cluster.wait_ready()
            subprocess.run(
                ["node", f"{HERE}/etcd3_client.js", package, *(node.url for node in cluster.nodes)],
                timeout=120,
                check=True,
            )


if __name__ == "__main__":
    main()
