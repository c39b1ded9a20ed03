#!/usr/bin/env python3
"""The cluster version rises only when an operator finalizes an upgrade; test_upgrade_and_back.py does that under
load."""

import base64
import glob
import os
import re
import shutil
import subprocess
import unittest

from support.cluster import PATIENT, PROGRAM, Cluster, Node, ask, main, wait_for
from support.members import Joiner, lead, wait_stored
from support.releases import NEWEST, NEXT, endpoints, run, start, versions


def contents(folder):
    """Every file but LMDB's table of readers."""
    found = {}
    for path in glob.glob(folder + "/**", recursive=True):
        if os.path.isfile(path) and not path.endswith("lock.mdb"):
            with open(path, "rb") as file:
                found[path] = file.read()
    return found


class Versions(unittest.TestCase):
    def refused_untouched(self, folder, advice, *words):
        before = contents(folder)
        status, output = run(*words)
        self.assertNotEqual(status, 0, output)
        self.assertRegex(output, advice)
        self.assertTrue(contents(folder) == before, f"{words[0]} changed files")
        return output


class ClusterVersion(Versions):
    def says(self, cluster, words, pattern):
        """A member that has just started may still count as down."""
        outputs = []
        try:
            wait_for(
                f"holdfast {words} prints {pattern}",
                lambda: outputs.append(run(*words.split(), endpoints(cluster))[1]) or re.search(pattern, outputs[-1]),
                every=0.2,
            )
        except AssertionError as problem:
            self.fail(f"{problem}; it prints:\n{outputs[-1]}")

    def finalize_is_refused(self, cluster, reason):
        self.says(cluster, "upgrade finalize --yes --timeout=3s", f"the cluster version stays {NEWEST}: {reason};")
        wait_for("the version stays", lambda: versions(cluster) == {NEWEST})

    def new_write_is_refused(self, node):
        response = ask(node, "PUT", "/kv/next/a", {"value": "1"})
        self.assertEqual((response.status, response.code(), response.outcome()), (409, "not_finalized", "not_applied"))
        self.assertIn("holdfast upgrade finalize", response.json()["error"]["message"])
        response = ask(node, "POST", "/v3/kv/put", {"key": base64.b64encode(b"next/a").decode()}).json()
        self.assertEqual(response["code"], 9, "FailedPrecondition")
        self.assertIn("holdfast upgrade finalize", response["message"])

    def test_finalize_needs_every_member(self):
        cluster = Cluster(2, witness=True)
        first, second, witness = cluster.nodes
        cluster.start = lambda: [start(node, NEXT if node is first else PROGRAM) for node in cluster.nodes] and cluster
        with cluster:
            cluster.wait_announced()
            wait_for("a mixed cluster begins with the old version", lambda: versions(cluster) == {NEWEST})
            for leader in first, second:
                lead(cluster, leader)
                self.new_write_is_refused(first)
            self.says(
                cluster,
                "upgrade status",
                rf"(?s)node1 +\w+ +\w+ +\d\S+ +{NEWEST + 1}\n.*waits for node\d, ?node\d.  Every node can",
            )
            self.says(cluster, "doctor", f"cluster version {NEWEST + 1} is not finalized.*it waits for node")
            start(second, NEXT)
            cluster.wait_ready()
            self.finalize_is_refused(cluster, f"node3 supports only {NEWEST}")

            start(witness, NEXT)
            learner = Joiner(cluster, "learner", "--learner")
            cluster.nodes.append(start(learner, PROGRAM))
            cluster.wait_announced()
            self.finalize_is_refused(cluster, f"learner supports only {NEWEST}")
            start(learner, NEXT)
            self.says(cluster, "upgrade status", "All members support .* holdfast upgrade finalize")
            self.says(cluster, "doctor", "no longer need the way back: holdfast upgrade finalize")
            self.says(cluster, "upgrade finalize", "(?s)no node can go back.*nothing was changed")
            self.assertEqual(learner.stop(), 0)  # it may be about to go back
            self.finalize_is_refused(cluster, "learner does not answer")

            shutil.copytree(learner.data, learner.data + ".before")
            start(learner, NEXT)
            self.says(cluster, "upgrade finalize --yes", f"the cluster version is {NEWEST + 1}")
            for node in cluster.data_nodes():
                wait_for(f"{node.name} answers", node.status)
                self.assertEqual(ask(node, "PUT", "/kv/next/a", {"value": "1"}).status, 200)
            self.says(cluster, "upgrade finalize --yes", f"the cluster version is {NEWEST + 1}")
            self.says(cluster, "upgrade finalize", "nothing to do")
            self.says(cluster, "upgrade status", "No upgrade is pending")
            self.older_program_cannot_join(cluster)
            self.older_program_cannot_return(cluster, learner)

    def older_program_cannot_join(self, cluster):
        wait_for("all know the version", lambda: versions(cluster) == {NEWEST + 1})
        status, output = run("server", *Joiner(cluster, "late").flags())
        self.assertNotEqual(status, 0)
        self.assertRegex(output, f"the cluster version is {NEWEST + 1}.*install the version")

    def older_program_cannot_return(self, cluster, node):
        wait_stored(cluster)
        node.kill()
        status, output = run("server", *node.flags())
        self.assertNotEqual(status, 0)
        self.assertRegex(output, "cluster version.*(install|use) the version")
        shutil.rmtree(node.data)  # as if it had gone back while the upgrade was finalized
        os.rename(node.data + ".before", node.data)
        start(node, PROGRAM)
        wait_for("the others refuse it", lambda: f"supports only {NEWEST}: install the version that node" in node.log())
        self.says(cluster, "doctor", f"learner: its program supports only cluster version {NEWEST}")
        self.assertIsNone(node.status()["leader"])

    def test_a_restored_cluster_takes_the_version_that_all_its_first_members_support(self):
        for programs, version in ((NEXT, PROGRAM), NEWEST), ((NEXT, NEXT), NEWEST + 1):
            with Cluster(2) as cluster:
                file = cluster.directory + "/old.backup"
                cluster.wait_ready()
                self.assertEqual(run("backup", file, endpoints(cluster), "--timeout=60s")[0], 0)
                for node in cluster.nodes:
                    node.kill()
                    shutil.rmtree(node.data)
                for node, program in zip(cluster.nodes, programs):
                    status, output = run("restore", file, *node.flags(), program=NEXT)
                    self.assertEqual((status, "older releases then cannot run it" in output), (0, True), output)
                    start(node, program)
                cluster.wait_ready()
                self.assertEqual(versions(cluster), {version})

    def test_a_recovered_cluster_takes_the_version_of_the_program_that_recovers_it(self):
        with Cluster(1, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            for program, version in (PROGRAM, NEWEST), (NEXT, NEWEST + 1):
                self.assertEqual(node.stop(), 0)
                status, output = run("recover", "--yes", *node.flags(), program=program)
                self.assertEqual((status, "The cluster version rises" in output), (0, program == NEXT), output)
                start(node, NEXT)
                cluster.wait_ready()
                self.assertEqual(versions(cluster), {version})

    def test_an_older_program_refuses_newer_files(self):
        with Cluster(0) as cluster:
            node = Node(cluster, "one", cluster.ports.take(), cluster.ports.take())
            cluster.nodes.append(start(node, NEXT))
            cluster.wait_ready()
            self.assertEqual(versions(cluster), {NEWEST + 1})
            file = cluster.directory + "/backup.mdb"
            subprocess.run([NEXT, "backup", file, f"--endpoints={node.url}", "--timeout=60s"], check=True)
            self.assertEqual(node.stop(), 0)
            advice = f"has cluster version {NEWEST + 1}, and this program supports only {NEWEST}; use the version"
            for words in (
                ["server", *node.flags()],
                ["recover", "--yes", *node.flags()],
                ["doctor", f"--data-dir={node.data}"],
                ["restore", file, *node.flags(), f"--data-dir={cluster.directory}/empty"],
            ):
                self.refused_untouched(node.data + "/state", advice, *words)


if __name__ == "__main__":
    main()
