"""One member of three runs a hostile build: it has the right identity, and says what it likes on real
connections.  No other node crashes, takes too much memory, or refuses to start again.

HOLDFAST_HOSTILE_SECONDS: the length of each storm (2); HOLDFAST_SEED repeats one."""
import os
import subprocess
import threading
import time
import unittest

from support.cluster import CALM, PATIENCE, PROGRAM, SEED, Cluster, main, number, wait_for
from support.hostile import MEMORY_COUNTS, MIB, memory_bound, private_bytes
from support.load import Load

SECONDS = number("HOLDFAST_HOSTILE_SECONDS", 2)
HOSTILE = os.path.join(os.environ.get("top_builddir", "."), "tests/cluster/robustness/hostile-member")


class Memory(threading.Thread):
    """The most that any of these nodes takes meanwhile."""

    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.nodes, self.most, self.ending = nodes, 0, False

    def run(self):
        while not self.ending:
            for node in self.nodes:
                try:
                    self.most = max(self.most, private_bytes(node.process.pid))
                except OSError:
                    pass
            time.sleep(0.05)


class HostileMember(unittest.TestCase):
    def storm(self, cluster, *flags):
        """In the place of the last node, which is stopped before."""
        honest, evil = cluster.nodes[:-1], cluster.nodes[-1]
        evil.stop()
        memory = Memory(honest)
        memory.start()
        told = subprocess.run([HOSTILE, evil.data, str(SECONDS), str(SEED), *flags], timeout=60 * PATIENCE + SECONDS,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        memory.ending = True
        print(told.stdout, f"memory at most {memory.most / MIB:.0f} MiB", sep="")
        self.assertEqual(told.returncode, 0, told.stdout)
        if MEMORY_COUNTS:
            self.assertLess(memory.most, memory_bound(10))
        return honest

    @staticmethod
    def serves(node):
        status = node.status()
        return status is not None and not {"state_undecided", "state_differs"} & set(status["alarms"])

    def restart(self, nodes):
        for node in nodes:
            if node.running():
                node.stop()
        for node in nodes:
            node.start()
        for node in nodes:
            wait_for(f"{node.name} starts again", node.status)

    def test_the_others_serve_on(self):
        with Cluster(3, environment=CALM) as cluster:
            cluster.wait_ready()
            with Load(cluster, writers=3) as load:
                load.wait_progress(50)
                honest = self.storm(cluster)
                for node in honest:
                    self.assertTrue(node.running(), f"{node.name} has ended")
                cluster.wait_ready()
                load.wait_progress(50)
            self.restart(honest)
            cluster.nodes[-1].start()
            cluster.wait_ready()
            for node in cluster.nodes: # one that was told to differ serves once a majority has compared
                wait_for(f"{node.name} serves", lambda node=node: self.serves(node), 60)
            load.verify(self)

    def test_a_liar_may_destroy_data_but_no_node(self):
        """It also says what Raft has to believe: that it leads, holds entries, gives its vote."""
        with Cluster(3, environment=CALM) as cluster:
            leader = cluster.wait_ready()
            for i in range(50):
                leader.put(f"key{i}", b"value")
            honest = self.storm(cluster, "--lies")
            for node in honest: # what it commits may remove a member
                removed = not node.running() and "this node was removed" in node.log()
                self.assertTrue(node.running() or removed, f"{node.name} has ended: {node.process.poll()}")
            self.restart([node for node in honest if node.running()])

    def test_with_a_cluster_key(self):
        with Cluster(3, environment=CALM) as cluster:
            key = os.path.join(cluster.directory, "cluster.key")
            subprocess.run([PROGRAM, "keygen", key], check=True, timeout=30)
            flag = f"--cluster-key-file={key}"
            self.restart_with(cluster, flag)
            honest = self.storm(cluster, flag)
            cluster.wait_ready()
            for node in honest:
                self.assertTrue(node.running(), f"{node.name} has ended")

    def restart_with(self, cluster, *extra):
        for node in cluster.nodes:
            node.kill()
        cluster.extra = extra
        cluster.start()
        cluster.wait_ready()


if __name__ == "__main__":
    main()
