"""One member of three is hostile: it has a valid identity, and sends arbitrary messages. The other nodes must not
crash, exceed their memory limit, or fail to restart.

HOLDFAST_HOSTILE_FRAMES: the length of each attack (5,000); HOLDFAST_SEED repeats one."""

import os
import subprocess
import tempfile
import threading
import time
import unittest

from support import ram_disk
from support.cluster import HANG_S, PROGRAM, SANITIZED, SEED, STABLE_LEADER, Cluster, env_int, main, wait_for
from support.hostile import MIB, memory_bound, private_bytes
from support.load import Load

FRAMES = env_int("HOLDFAST_HOSTILE_FRAMES", 5000)
HOSTILE = os.path.join(os.environ.get("top_builddir", "."), "tests/node/hostile-member")

setUpModule = ram_disk.use_in_module


class Memory(threading.Thread):
    """Samples the peak memory of these nodes."""

    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.nodes, self.peak, self.stopping = nodes, 0, False

    def run(self):
        while not self.stopping:
            for node in self.nodes:
                try:
                    self.peak = max(self.peak, private_bytes(node.process.pid))
                except OSError:
                    pass
            time.sleep(0.05)


class HostileMember(unittest.TestCase):
    def attack(self, cluster, *flags):
        """Stops the last node and runs the hostile member with its identity."""
        honest, hostile = cluster.nodes[:-1], cluster.nodes[-1]
        hostile.stop()
        memory = Memory(honest)
        memory.start()
        ran = subprocess.run(
            [HOSTILE, hostile.data, str(FRAMES), str(SEED), *flags],
            timeout=HANG_S + FRAMES // 100,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        memory.stopping = True
        print(ran.stdout, f"memory at most {memory.peak / MIB:.0f} MiB", sep="")
        self.assertEqual(ran.returncode, 0, ran.stdout)
        if not SANITIZED:
            self.assertLess(memory.peak, memory_bound(10))
        return honest

    @staticmethod
    def serves(node):
        status = node.status()
        return status is not None and not {"state_undecided", "state_differs"} & set(status["alarms"])

    @staticmethod
    def was_removed(node):
        return not node.running() and "this node was removed" in node.log()

    def restart(self, nodes, may_be_removed=False):
        for node in nodes:
            if node.running():
                node.stop()
        for node in nodes:
            node.start()
        for node in nodes:
            wait_for(f"{node.name} starts again", lambda: node.status() or may_be_removed and self.was_removed(node))

    def test_the_other_members_keep_serving_despite_a_hostile_one(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            cluster.wait_ready()
            with Load(cluster, writers=3) as load:
                load.wait_progress(50)
                honest = self.attack(cluster)
                for node in honest:
                    self.assertTrue(node.running(), f"{node.name} has ended")
                cluster.wait_ready()
                load.wait_progress(50)
            self.restart(honest)
            cluster.nodes[-1].start()
            cluster.wait_ready()
            for (
                node
            ) in cluster.nodes:  # a node suspected of divergence serves again once a majority has compared digests
                wait_for(f"{node.name} serves", lambda node=node: self.serves(node))
            load.verify(self)

    def test_a_byzantine_member_may_destroy_data_but_crashes_no_node(self):
        """It also lies in ways that Raft must believe: about leadership, entries and votes."""
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_ready()
            for i in range(50):
                leader.put(f"key{i}", b"value")
            honest = self.attack(cluster, "--lies")
            for node in honest:  # what it commits may remove a member
                self.assertTrue(
                    node.running() or self.was_removed(node), f"{node.name} has ended: {node.process.poll()}"
                )
            self.restart([node for node in honest if node.running()], may_be_removed=True)

    def test_a_hostile_member_with_the_cluster_key_crashes_no_node(self):
        key = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "cluster.key")
        subprocess.run([PROGRAM, "keygen", key], check=True, timeout=HANG_S)
        flag = f"--cluster-key-file={key}"
        with Cluster(3, flag, environment=STABLE_LEADER) as cluster:
            cluster.wait_ready()
            honest = self.attack(cluster, flag)
            cluster.wait_ready()
            for node in honest:
                self.assertTrue(node.running(), f"{node.name} has ended")


if __name__ == "__main__":
    main()
