#!/usr/bin/env python3
"""A cluster of the first release is upgraded node by node while clients write.

HOLDFAST_BEFORE names the old program; without it, it is built from the history of this repository.
"""
import contextlib
import os
import shutil
import subprocess
import threading
import unittest

from cluster import PATIENCE, PROGRAM, Cluster, Node, holdfast, main, wait_for

BEFORE = "07064a5cc988b78df77cf1c734d349377829bf79" # the last commit of the first release
TOP, BUILD = os.environ.get("top_srcdir", "."), os.environ.get("top_builddir", ".")


def old_program():
    """The path of the old program; skips the test where it cannot be had."""
    given = os.environ.get("HOLDFAST_BEFORE")
    folder = os.path.abspath(os.path.join(BUILD, "before-" + BEFORE[:12]))
    program = os.path.join(folder, "holdfast")
    if given or os.path.exists(program):
        return given or program
    archive = subprocess.run(["git", "-C", TOP, "archive", BEFORE], capture_output=True, check=False)
    if archive.returncode != 0:
        raise unittest.SkipTest("there is no git history here that holds the first release")
    shutil.rmtree(folder, ignore_errors=True)
    os.makedirs(folder)
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
    for command in (["./autogen.sh"], ["./configure", "--quiet"], ["make", "-s", "-j2", "holdfast"]):
        subprocess.run(command, cwd=folder, check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    return program


class FirstRelease(Cluster):
    def __init__(self, program):
        super().__init__(3)
        self.program = program

    def start(self):
        for node in self.nodes:
            node.launch([self.program, "server", *node.flags()])
        return self


class Writer(threading.Thread):
    """Writes one key after the other at any node, each until it is acknowledged."""

    def __init__(self, cluster):
        super().__init__()
        self.cluster, self.written, self.ended = cluster, 0, False

    def run(self):
        while not self.ended:
            node = self.cluster.nodes[self.written % len(self.cluster.nodes)]
            with node.client(timeout=5) as db, contextlib.suppress(holdfast.Unavailable):
                db.put(f"key{self.written}", "x")
                self.written += 1

    def wait_more(self, more=20):
        wanted = self.written + more
        wait_for("clients go on writing", lambda: self.written >= wanted)


def set_role(node):
    return node.request("PUT", "/auth/roles/app", b'{"permissions":[{"prefix":"app/","access":"read"}]}',
                        {"Content-Type": "application/json"})


class Upgrade(unittest.TestCase):
    def test_node_by_node(self):
        old = old_program()
        with FirstRelease(old) as cluster:
            cluster.wait_ready()
            writer = Writer(cluster)
            writer.start()
            try:
                writer.wait_more()
                for i, node in enumerate(cluster.nodes):
                    if i > 0:
                        self.too_early(cluster.nodes[0], cluster.nodes[i:])
                    self.assertEqual(node.stop(), 0)
                    node.start()
                    cluster.wait_ready()
                    writer.wait_more()
                wait_for("roles can be made", lambda: set_role(cluster.nodes[0]).status == 201)
                answer = cluster.nodes[0].request("POST", "/batch", b'{"operations":[{"type":"add","key":"n"}]}')
                self.assertEqual(answer.status, 200, answer)
            finally:
                writer.ended = True
                writer.join()
            cluster.wait_applied()
            for node in cluster.nodes:
                for i in range(writer.written):
                    self.assertEqual(node.get(f"key{i}", "?raw&consistency=stale").status, 200)
            self.no_way_back(cluster, old)
            self.none_joins(cluster, old)
            self.disks_are_known(cluster)

    def too_early(self, new, old):
        """An old member would apply such an entry as nothing."""
        answer = set_role(new)
        self.assertEqual((answer.status, answer.code()), (409, "older_member"))
        self.assertTrue(any(node.raft_addr in repr(answer.json()) for node in old), answer)
        for path, body in (("/txn", b'{"then":[{"type":"get","key":"a"}]}'),
                           ("/batch", b'{"operations":[{"type":"add","key":"n"}]}')):
            answer = new.request("POST", path, body)
            self.assertEqual((answer.status, answer.code()), (409, "older_member"))
        answer = new.request("PUT", "/kv/a?raw", b"1", {"Idempotency-Key": "early"})
        self.assertEqual((answer.status, answer.code()), (409, "older_member"))
        for node in (new, old[0]):  # the command line leaves its own key out, but not the user's
            put = [PROGRAM, "put", "a", "1", f"--endpoints={node.url}", "--only-endpoints"]
            wait_for("the command line writes", lambda put=put: subprocess.call(put) == 0)
            self.assertNotEqual(subprocess.call([*put, "--idempotency-key=early"]), 0)

    def no_way_back(self, cluster, old):
        """The old program would take the new log for damaged; it says which program can read it."""
        node = cluster.followers()[0]
        self.assertEqual(node.stop(), 0)
        node.launch([old, "server", *node.flags()])
        self.assertNotEqual(node.process.wait(20 * PATIENCE), 0)
        self.assertIn("use the version of the program that wrote it", node.log())
        node.start()
        cluster.wait_ready()

    def none_joins(self, cluster, old):
        node = Node(cluster, "late", cluster.ports.take(), cluster.ports.take())
        words = [word for word in node.flags() if not word.startswith("--peers")]
        node.launch([old, "server", *words, f"--join={cluster.nodes[0].raft_addr}"])
        self.assertNotEqual(node.process.wait(20 * PATIENCE), 0)
        self.assertIn("install the version that the other nodes run", node.log())

    def disks_are_known(self, cluster):
        """From the last upgrade on the log says whose disks count."""
        node = cluster.followers()[0]
        node.kill()
        shutil.rmtree(node.data)
        node.start()
        self.assertEqual(node.process.wait(20 * PATIENCE), 77)

    def test_a_first_member_was_of_the_first_release(self):
        """It began the cluster, so no lives came with the first entry; they are recorded once it is upgraded."""
        with Cluster(3) as cluster:
            old, *others = cluster.nodes
            old.kill()
            shutil.rmtree(old.data, ignore_errors=True)
            old.launch([old_program(), "server", *old.flags()])
            wait_for("the old one leads", lambda: (old.status() or {}).get("state") == "leader")
            self.assertEqual(old.stop(), 0)
            old.start()
            leader = cluster.wait_ready()
            self.assertNotEqual(leader, old)
            away = next(node for node in others if node is not leader)
            wait_for("the log says whose disks count",
                     lambda: "level=4" in "".join(node.log() for node in cluster.nodes))
            cluster.wait_applied()
            away.request("POST", "/cluster/leader", b'{"to":"%s"}' % leader.name.encode(),
                         {"Content-Type": "application/json"})
            self.assertTrue(leader.running())
            away.kill()
            self.assertEqual(leader.put("W", b"1").status, 200)
            leader.kill()
            old.kill()
            shutil.rmtree(old.data)
            old.start()
            away.start()
            self.assertEqual(old.process.wait(20), 77)
            self.assertNotEqual(away.get("W", timeout=10).status, 404, "W was acknowledged")


if __name__ == "__main__":
    main()
