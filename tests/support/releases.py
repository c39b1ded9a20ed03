"""Programs of two releases.  NEXT is this program with one more cluster version, whose command writes the keys under
next/."""

import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import unittest
from collections.abc import Iterator

from support.auth import ROOT, root_file
from support.cluster import HANG_S, PATIENT, PROGRAM, TOP, Cluster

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


@contextlib.contextmanager
def at_version_2() -> Iterator[Cluster]:
    """One node of this program, with --auth, on a data directory of 0.2.0.  Its upgrade is not finalized."""
    if sys.byteorder != "little" or sys.maxsize < 1 << 32:
        raise unittest.SkipTest("the data directory is for 64 bits, little-endian")
    with contextlib.ExitStack() as stack:
        cluster = stack.push(Cluster(1, environment=PATIENT))
        cluster.extra, cluster.token = ("--auth", f"--root-token-file={root_file(cluster)}"), ROOT
        shutil.unpack_archive(f"{TOP}/tests/compatibility/0.2.0.tar.xz", cluster.directory)
        expected = json.loads(pathlib.Path(cluster.directory, "expected.json").read_text("utf-8"))
        node = cluster.nodes[0]
        node.start(f"--raft-addr={expected['data']['raft_addr']}", f"--raft-listen={node.raft_addr}")
        assert cluster.wait_announced().status()["cluster_version"] == 2
        yield cluster


def versions(cluster):
    return {(node.status() or {}).get("cluster_version") for node in cluster.running()}


def endpoints(cluster):
    return "--endpoints=" + ",".join(node.url for node in cluster.data_nodes() if node.running())
