"""Programs of two releases.  NEXT is this program with one more cluster version, whose command writes the keys under
next/."""

import os
import re
import subprocess

from support.cluster import HANG_S, PROGRAM, TOP

NEXT = os.path.join(os.environ.get("top_builddir", "."), "tests/compatibility/holdfast-newer")
with open(os.path.join(TOP, "src/wire/cluster_version.h"), encoding="utf-8") as header:
    NEWEST = int(re.search(r"CLUSTER_VERSION_NEWEST = (\d+)", header.read())[1])  # what PROGRAM supports


def run(*words, program=PROGRAM):
    """Exit status and output."""
    done = subprocess.run(
        [program, *words],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        stdin=subprocess.DEVNULL,
        text=True,
        timeout=HANG_S,
        check=False,
    )
    return done.returncode, done.stdout


def start(node, program):
    """Starts the node, or stops it and starts it again."""
    if node.running():
        assert node.stop() == 0, f"{node.name} did not stop cleanly"
    node.program = program
    return node.launch([program, "server", *node.flags(), *node.cluster.extra])


def versions(cluster):
    return {(node.status() or {}).get("cluster_version") for node in cluster.running()}


def endpoints(cluster):
    return "--endpoints=" + ",".join(node.url for node in cluster.data_nodes() if node.running())
