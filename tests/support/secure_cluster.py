"""A cluster whose nodes each have their own key and certificate files."""

import os
import shutil
import signal
import subprocess
import time

from support.cluster import PROGRAM, Cluster, Node, wait_for

RELOADED = "reloaded certificates and keys"


class SecureNode(Node):
    """Has its own copies of the files."""

    def file(self, name):
        return os.path.join(self.cluster.directory, f"{self.name}.{name}")

    def flags(self):
        return super().flags() + self.cluster.secure(self)


class SecureCluster(Cluster):
    def __init__(self, n, secure, *extra, **more):
        super().__init__(0, *extra, **more)
        self.secure = secure
        for i in range(n):
            self.nodes.append(SecureNode(self, f"node{i + 1}", self.ports.take(), self.ports.take()))

    def make(self, *words):
        """holdfast WORDS in the directory of the cluster."""
        ran = subprocess.run([os.path.abspath(PROGRAM), *words], capture_output=True, text=True, cwd=self.directory)
        if ran.returncode != 0:
            raise AssertionError(f"{words}: {ran.stderr}")

    def path(self, name):
        return os.path.join(self.directory, name)

    def distribute(self, name, wait=True):
        """Copies a file to all nodes, one after the other, while they run."""
        for node in self.nodes:
            before = node.log().count(RELOADED) if node.running() else 0
            shutil.copy(self.path(name), node.file(name))
            if not node.running():
                continue
            node.process.send_signal(signal.SIGHUP)
            if wait:
                wait_for(f"{node.name} has the new file", lambda n=node, b=before: n.log().count(RELOADED) > b)
            time.sleep(0.3)  # some traffic while the nodes have different files
