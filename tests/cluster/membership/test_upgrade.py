#!/usr/bin/env python3
"""The two versions of wire.h.  The cluster version rises in a rolling upgrade to holdfast-newer, which is this
program claiming to support version 2.  Data and peers of another format version are refused with migration advice."""
import contextlib
import glob
import json
import os
import re
import shutil
import subprocess
import threading
import unittest

from support import peer_protocol
from support.cluster import PATIENCE, PATIENT, PROGRAM, Cluster, Connection, Node, holdfast, main, wait_for
from support.members import lead, wait_stored

NEWER = os.path.join(os.environ.get("top_builddir", "."), "tests/cluster/membership/holdfast-newer")
IMPORT = re.compile(r"run: holdfast (etcd-import \S+ \S+)")


def run(*words, program=PROGRAM):
    """Exit status and output."""
    done = subprocess.run([program, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          timeout=60 * PATIENCE, check=False)
    return done.returncode, done.stdout


def start_newer(node):
    node.launch([NEWER, "server", *node.flags()])


def versions(cluster):
    return {(node.status() or {}).get("cluster_version") for node in cluster.running()}


def contents(folder):
    """Every file but LMDB's table of readers."""
    found = {}
    for path in glob.glob(folder + "/**", recursive=True):
        if os.path.isfile(path) and not path.endswith("lock.mdb"):
            with open(path, "rb") as file:
                found[path] = file.read()
    return found


def set_format(path, text, *flags):
    subprocess.run(["mdb_load", *flags, "-T", "-s", "meta", path], input=f"format\n{text}\n", text=True, check=True)


class Writer(threading.Thread):
    """Writes one key after the other at any node, each until it is acknowledged."""

    def __init__(self, cluster):
        super().__init__()
        self.cluster, self.written, self.ended = cluster, 0, False

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.ended = True
        self.join()

    def run(self):
        with self.cluster.client(timeout=5) as db:
            while not self.ended:
                with contextlib.suppress(holdfast.Unavailable):
                    db.put(f"key{self.written}", "x")
                    self.written += 1

    def wait_more(self, more=20):
        wanted = self.written + more
        wait_for("clients go on writing", lambda: self.written >= wanted)


class Versions(unittest.TestCase):
    def refused_untouched(self, folder, advice, *words):
        before = contents(folder)
        status, output = run(*words)
        self.assertNotEqual(status, 0, output)
        self.assertRegex(output, advice)
        self.assertTrue(contents(folder) == before, f"{words[0]} changed files")
        return output


class ClusterVersion(Versions):
    def test_the_cluster_version_rises_when_the_last_member_is_upgraded(self):
        with Cluster(3, environment=PATIENT) as cluster:
            cluster.wait_ready()
            last = cluster.nodes[-1]
            with Writer(cluster) as writer:
                for node in cluster.nodes:
                    self.assertEqual(node.stop(), 0)
                    if node is last:  # a newer node leads now, and an absent member holds the version back, too
                        shutil.copytree(node.data, node.data + ".before")
                        self.wait_for_heartbeats(cluster.wait_ready())
                    self.assertEqual(versions(cluster), {1})
                    start_newer(node)
                    cluster.wait_ready()
                    writer.wait_more()
                wait_for("the cluster version is 2", lambda: versions(cluster) == {2})
                wait_stored(cluster)
                last.kill()  # the new version is in its log, but not yet in its state file
                status, output = run("server", *last.flags())
                self.assertNotEqual(status, 0)
                self.assertRegex(output, "cluster version.*(install|use) the version")
                start_newer(last)
            cluster.wait_ready()
            cluster.wait_applied()
            with last.client() as db:
                self.assertGreaterEqual(db.count("key"), writer.written)
            self.older_program_cannot_join(cluster)
            self.older_peer_is_refused(last)

    @staticmethod
    def wait_for_heartbeats(leader):
        """The leader considers raising the version once per heartbeat."""
        status = leader.status()
        wait_for("some heartbeats pass",
                 lambda: leader.status()["uptime_ms"] > status["uptime_ms"] + 5 * status["heartbeat_ms"])

    def older_program_cannot_join(self, cluster):
        node = Node(cluster, "late", cluster.ports.take(), cluster.ports.take())
        words = [word for word in node.flags() if not word.startswith("--peers")]
        status, output = run("server", *words, f"--join={cluster.nodes[0].raft_addr}")
        self.assertNotEqual(status, 0)
        self.assertRegex(output, "the cluster version is 2.*install the version")

    def older_peer_is_refused(self, node):
        self.assertEqual(node.stop(), 0)
        shutil.rmtree(node.data)
        os.rename(node.data + ".before", node.data)
        node.start()
        wait_for("the others refuse it", lambda: "supports only 1: install the version that node" in node.log())
        self.assertIsNone(node.status()["leader"])

    def test_a_member_can_be_downgraded_before_the_version_rises(self):
        with Cluster(3, environment=PATIENT) as cluster:
            cluster.wait_ready()
            node = cluster.followers()[0]
            self.assertEqual(node.stop(), 0)
            start_newer(node)
            cluster.wait_ready()
            lead(cluster, node)
            self.wait_for_heartbeats(node)
            self.assertEqual(node.stop(), 0)
            node.start()
            cluster.wait_ready()
            self.assertEqual(versions(cluster), {1})

    def test_an_older_program_refuses_newer_files(self):
        with Cluster(0) as cluster:
            node = Node(cluster, "one", cluster.ports.take(), cluster.ports.take())
            cluster.nodes.append(node)
            start_newer(node)
            cluster.wait_ready()
            self.assertEqual(versions(cluster), {2})
            file = cluster.directory + "/backup.mdb"
            subprocess.run([NEWER, "backup", file, f"--endpoints={node.url}", "--timeout=60s"], check=True)
            self.assertEqual(node.stop(), 0)
            advice = "has cluster version 2, and this program supports only 1; use the version"
            for words in (["server", *node.flags()], ["recover", "--yes", *node.flags()],
                          ["doctor", f"--data-dir={node.data}"], ["restore", file, *node.flags()]):
                self.refused_untouched(node.data + "/state", advice, *words)


class FormatVersion(Versions):
    @unittest.skipUnless(shutil.which("mdb_load"), "lmdb-utils is not installed")
    def test_old_formats_are_refused_and_the_suggested_fix_works(self):
        with Cluster(1, environment=PATIENT) as old, Cluster(1, environment=PATIENT) as new:
            node = old.wait_ready()
            node.put("kept", b"value")
            node.put("expires", b"later", "?ttl=1h")
            good, file = old.directory + "/good.mdb", old.directory + "/data/old.mdb"
            self.assertEqual(run("backup", good, f"--endpoints={node.url}", "--timeout=60s")[0], 0)
            self.assertEqual(node.stop(), 0)
            shutil.copy(node.data + "/state/data.mdb", file)
            shutil.copytree(node.data, node.data + ".good")
            set_format(file, "holdfast-state 3", "-n")
            set_format(node.data + "/log", "holdfast-log 1")
            set_format(node.data + "/state", "holdfast-state 3")
            for words in (["server", *node.flags()], ["recover", "--yes", *node.flags()],
                          ["doctor", f"--data-dir={node.data}"], ["restore", good, *node.flags()],
                          ["restore", file, "--id=other", f"--data-dir={old.directory}/data"]):
                output = self.refused_untouched(old.directory + "/data", IMPORT, *words)
            self.assertFalse(os.path.exists(old.directory + "/data/other"))

            shutil.rmtree(node.data)
            os.rename(node.data + ".good", node.data)
            node.start()
            command = IMPORT.search(output)[1].replace("OLD_HTTP_ADDR", old.wait_ready().http_addr)
            status, output = run(*command.replace("NEW_HTTP_ADDR", new.wait_leader().http_addr).split())
            self.assertEqual(status, 0, output)
            self.assertEqual(new.nodes[0].get("kept").body, b"value")
            self.assertEqual(new.nodes[0].get("expires").body, b"later")
            self.assertIn("ttl_ms", new.nodes[0].get("expires", "").json())

    def test_peers_of_another_format_are_refused(self):
        with Cluster(1) as cluster:
            node = cluster.wait_ready()
            status = node.status()
            for version in peer_protocol.FORMAT_VERSION - 1, peer_protocol.FORMAT_VERSION + 1:
                body = peer_protocol.envelope(int(status["cluster_id"], 16), 4711, int(status["id"], 16), bytes(16), version)
                with contextlib.closing(Connection(node.raft_port)) as connection:
                    response = connection.request("POST", "/raft/control", body,
                                                {"Content-Type": "application/octet-stream"})
                self.assertEqual(response.status, 409)
                self.assertRegex(response.body.decode(), IMPORT)
            for stated in {}, {"format_version": peer_protocol.FORMAT_VERSION + 1}:
                with contextlib.closing(Connection(node.raft_port)) as connection:
                    response = connection.request("POST", "/cluster/members",
                                                json.dumps({"raft_addr": "127.0.0.1:1", **stated}))
                self.assertEqual(response.status, 400)
                self.assertIn(b"install the version that the other nodes run", response.body)


if __name__ == "__main__":
    main()
