"""The machines of test_operator_life.py: three nodes with authentication, and a machine that follows them.

Each machine has a wall clock that can be set."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import time

from support.auth import ROOT, root_file
from support.cluster import BUG, HANG_S, PROGRAM, Cluster, Node, ask, wait_for
from support.commands import Program
from support.disk_faults import WALL_MS, Faults
from support.dns import Dns
from support.members import wait_members, wait_stored

CLOCK_STEP_MS = 1000  # The cluster's time may differ this much from the clocks of the majority.


def true_ms():
    return time.time_ns() // 1_000_000


def call(node, method, path, body=None):
    """A request that takes effect once, however often the leader changes."""
    response = ask(node, method, path, body, None if method == "GET" else os.urandom(8).hex())
    assert response.status in (200, 201), response
    return response.json()


def contents(node):
    """The revision, and the keys with their values."""
    listing = call(node, "GET", "/kv?prefix=")
    return listing["revision"], {item["key"]: item["value"] for item in listing["kvs"]}


class World(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        self.dns = self.enter_context(Dns())
        self.cluster = self.push(Cluster(3))
        self.cluster.token = ROOT
        self.nodes = self.cluster.nodes
        self.top = pathlib.Path(self.cluster.directory).resolve()
        self.data, self.folder, self.marker, self.token = (
            self.top / name for name in ("data", "backup", "marker", "backup.token")
        )
        self.faults = {
            name: self.enter_context(contextlib.closing(Faults(str(self.top / "faults" / name))))
            for name in [*(node.name for node in self.nodes), "follower", "operator"]
        }
        for node in self.nodes:
            node.environment = self.faults[node.name].environment
        self.dns.addresses["host.test"] = ["127.0.0.1"]
        self.dns.services["raft.test"] = [("host.test", node.raft_port) for node in self.nodes]
        self.security = [
            "--auth",
            f"--root-token-file={root_file(self.cluster)}",
            f"--cluster-key-file={self.top}/cluster.key",
        ]
        self.follower = self.token_name = None
        self.strays = []  # Other nodes in the follower's --endpoints.
        self.callback(self.kill_follower)

    # ---- the operator's commands

    def run(self, *words, stdin=b""):
        """The output is bytes, and the errors are text."""
        done = subprocess.run(
            [PROGRAM, *map(str, words)],
            input=stdin,
            capture_output=True,
            timeout=HANG_S,
            env={**os.environ, **self.faults["operator"].environment()},
            check=False,
        )
        done.stderr = done.stderr.decode()
        assert done.returncode >= 0 and not BUG.search(done.stderr), done
        return done

    def must(self, *words):
        done = self.run(*words)
        assert done.returncode == 0, done
        return done.stdout

    # ---- the nodes

    def found_cluster(self):
        if not (self.top / "cluster.key").exists():
            self.must("keygen", self.top / "cluster.key")
        for node in self.nodes:
            node.start(*self.security)

    def launch(self, nodes=None):
        """As on Kubernetes, a node without data joins one that it finds in DNS, or else waits."""
        self.marker.touch()
        for node in nodes or self.nodes:
            flags = [flag for flag in node.flags() if not flag.startswith("--peers=")]
            node.launch(
                [
                    PROGRAM,
                    "server",
                    *flags,
                    *self.security,
                    "--discover=dns-srv:raft.test",
                    "--expect=3",
                    self.dns.flag,
                    f"--bootstrap-marker={self.marker}",
                ]
            )

    def wait_serving(self):
        """Writes nothing, because the model must know every revision."""
        wait_members(self.cluster, [node.name for node in self.nodes])
        self.wait_replicated()

    def wait_replicated(self):
        wait_stored(self.cluster)
        self.cluster.wait_applied()

    def leader(self):
        return self.cluster.wait_leader()

    def kill_nodes(self):
        for node in self.cluster.running():
            node.kill()

    def lose_disks(self):
        self.kill_nodes()
        shutil.rmtree(self.data)

    def restore_running(self, node, stream, *flags):
        """The node refuses until it has heard from all the others."""

        def accepted():
            done = self.run(
                "restore", "--running", "-", f"--id={node.name}", f"--data-dir={self.data}", *flags, stdin=stream
            )
            assert done.returncode == 0 or any(
                words in done.stderr for words in ("no node waits", "does not answer", "found only")
            ), done
            return done.returncode == 0

        wait_for("the node accepts the restore", accepted, every=0.2)

    @contextlib.contextmanager
    def test_copy(self, *source):
        """A cluster of one at other addresses, with the secrets of the real cluster."""
        node = Node(self.cluster, "drill", self.cluster.ports.take(), self.cluster.ports.take())
        node.environment = self.faults["operator"].environment
        flags = [
            "--id=drill",
            f"--raft-addr={node.raft_addr}",
            f"--http-addr={node.http_addr}",
            f"--data-dir={self.top}/drill",
            *self.security,
        ]
        self.must("restore", *source, *flags)
        node.launch([PROGRAM, "server", *flags])
        try:
            wait_for("the test copy answers", node.status)
            yield node
        finally:
            node.kill()
        assert not BUG.search(node.log()), node.log()
        shutil.rmtree(self.top / "drill")

    # ---- the clocks

    def set_clocks(self, names, offset_ms):
        for name in names:
            self.faults[name].set(WALL_MS, offset_ms)

    def status_on_time(self, node):
        """The node's status, or None if its cluster time is not that of most nodes' clocks."""
        offset_ms = sorted(self.faults[each.name].get(WALL_MS) for each in self.nodes)[1]
        before, status, after = true_ms(), node.status(), true_ms()
        is_on_time = before - CLOCK_STEP_MS <= status["cluster_time_ms"] - offset_ms <= after + CLOCK_STEP_MS
        return status if is_on_time else None

    def wait_on_time(self):
        wait_for("the cluster's time is that of most clocks", lambda: all(map(self.status_on_time, self.nodes)))

    # ---- the follower

    def issue_token(self):
        """Replaces the token in the follower's file.  Returns the name of the previous one."""
        leader, previous, self.token_name = self.leader(), self.token_name, "backup-" + os.urandom(4).hex()
        call(leader, "PUT", "/auth/roles/backup", {"permissions": [{"admin": ["backup"]}]})
        token = call(leader, "POST", "/auth/tokens", {"name": self.token_name, "roles": ["backup"]})["token"]
        new = self.token.with_suffix(".new")
        new.touch(0o600)
        new.write_text(token)
        new.rename(self.token)
        return previous

    def follow(self, folder, nodes, *flags):
        environment = {**os.environ, **self.faults["follower"].environment(), "HOLDFAST_FAULTS_DISK": str(self.folder)}
        return Program(
            environment,
            PROGRAM,
            "backup",
            folder,
            "--follow",
            f"--token-file={self.token}",
            "--endpoints=" + ",".join(node.url for node in nodes),
            *flags,
        )

    def start_follower(self, *flags):
        self.follower = self.follow(self.folder, self.nodes + self.strays, *flags)

    def wait_follower_ended(self):
        """Returns the exit status and the messages."""
        status, text = self.follower.wait_end(), "\n".join(self.follower.lines)
        self.follower = None
        with open(self.top / "follower.log", "a", encoding="utf-8") as log:
            print(f"{text}\n(status {status})", file=log)
        assert not BUG.search(text), text
        return status, text

    def stop_follower(self):
        self.follower.terminate()
        status, text = self.wait_follower_ended()
        assert status == 0, text

    def kill_follower(self):
        if self.follower:
            self.follower.kill()
            self.wait_follower_ended()
