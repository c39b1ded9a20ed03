#!/usr/bin/env python3
"""holdfast doctor --bundle has what a bug report needs, and no key, value or secret."""

import json
import os
import subprocess
import tempfile
import unittest

from support import ram_disk
from support.cluster import PROGRAM, STABLE_LEADER, Cluster, main

setUpModule = ram_disk.use_in_module


class Bundle(unittest.TestCase):
    def test_the_support_bundle_reports_a_dead_node_and_omits_secrets(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        token, path = f"{folder}/root.token", f"{folder}/bundle.json"
        cluster = Cluster(3, "--auth", f"--root-token-file={token}", environment=STABLE_LEADER)
        cluster.token = "private-root-token-of-this-test"
        with open(os.open(token, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="utf-8") as file:
            file.write(cluster.token)
        with cluster:
            cluster.wait_announced().put("private-key", b"private-value")
            dead = cluster.followers()[0]
            dead.kill()
            command = [
                PROGRAM,
                "doctor",
                "--bundle",
                path,
                f"--token-file={token}",
                "--timeout=60s",
                "--endpoints=" + ",".join(node.url for node in cluster.nodes),
            ]
            first, again = (subprocess.run(command, capture_output=True, text=True, check=False) for _ in range(2))
        self.assertEqual(first.returncode, 1, first)
        self.assertIn("File exists", again.stderr)
        with open(path, encoding="utf-8") as file:
            text = file.read()
        self.assertNotIn("private", text)
        bundle = json.loads(text)
        self.assertIn("problem", [finding["severity"] for finding in bundle["findings"]])
        nodes = {node["url"]: node for node in bundle["nodes"]}
        self.assertIn("error", nodes.pop(dead.url))
        self.assertEqual(len(nodes), 2)
        for node in nodes.values():
            self.assertGreater(node["/status"]["term"], 0)
            self.assertGreater(node["/stats"]["log"]["commits"], 0)
            self.assertEqual(len(node["/cluster/info"]["members"]), 3)


if __name__ == "__main__":
    main()
