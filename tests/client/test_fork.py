#!/usr/bin/env python3
"""Both client libraries after a fork: the child has its own connections, and the parent keeps the rest."""

import os
import subprocess
import sys
import unittest

from support.cluster import HANG_S, PATIENT, PROGRAM, PYTHON_CLIENT, Cluster, main

C = [os.path.join(os.environ.get("top_builddir", "."), "tests/client/forking-client")]
PYTHON = [sys.executable, "-B", os.path.join(os.path.dirname(__file__), "forking_client.py")]


class Scenarios(unittest.TestCase):
    def run_scenarios(self, url, cacert, *runs):
        for program, *scenarios in runs:
            for scenario in scenarios:
                with self.subTest(program=program[-1], scenario=scenario):
                    ran = subprocess.run(
                        [*program, url, cacert, scenario],
                        capture_output=True,
                        text=True,
                        env=os.environ | {"PYTHONPATH": PYTHON_CLIENT},
                        timeout=HANG_S,
                    )
                    self.assertEqual((ran.returncode, ran.stdout), (0, "passed\n"), ran.stderr)
                    self.assertNotIn("AssertionError", ran.stderr)

    def run_with_tls(self, *runs):
        cluster = Cluster(1, environment=PATIENT)
        files = cluster.directory
        for command in ["init"], ["issue", "node", "127.0.0.1"]:
            subprocess.run([os.path.abspath(PROGRAM), "cert", *command], cwd=files, check=True, capture_output=True)
        cluster.extra = f"--tls-key={files}/node.key", f"--tls-cert={files}/node.crt"
        with cluster:
            self.run_scenarios("https://" + cluster.nodes[0].http_addr, f"{files}/ca.crt", *runs)


class Fork(Scenarios):
    def test_plain_connections_are_not_shared(self):
        with Cluster(1, environment=PATIENT) as cluster:
            self.run_scenarios(cluster.nodes[0].url, "", (C, "connections"), (PYTHON, "connections"))

    def test_a_failed_connection_costs_the_child_no_descriptor(self):
        with Cluster(1, environment=PATIENT) as cluster:
            self.run_scenarios(cluster.nodes[0].url, "", (C, "timeouts"))

    def test_the_parent_keeps_its_tls_sessions_locks_and_watches(self):
        self.run_with_tls(
            (C, "connections", "locks", "watches", "waiters"),
            (PYTHON, "connections", "locks", "watches", "event_loop"),
        )


if __name__ == "__main__":
    main()
