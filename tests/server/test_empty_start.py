"""A node creates a new, empty cluster only where nothing suggests that it was meant to have data."""

import fcntl
import os
import pathlib
import re
import resource
import shutil
import signal
import subprocess
import unittest

from support import advice, ram_disk
from support.cluster import PROGRAM, Cluster, Node, ask, main, wait_for
from support.commands import backup, failed_start, restore, run
from support.dns import Dns

setUpModule = ram_disk.use_in_module


def limit_file_size():
    signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (4096, 4096))


class EmptyStart(unittest.TestCase):
    """Each test begins with a stopped cluster of one, whose directory is kept elsewhere as `self.saved`."""

    def setUp(self):
        self.cluster = self.enterContext(Cluster(1))
        self.node, self.top = self.cluster.wait_ready(), pathlib.Path(self.cluster.directory)
        self.data, self.own, self.file = self.top / "data", pathlib.Path(self.node.data), str(self.top / "backup")
        self.assertEqual(self.node.put("precious", b"").status, 200)
        self.assertEqual(backup(self.node, self.file, "--timeout=60s").returncode, 0)
        self.node.stop()
        self.saved = self.own.rename(self.top / "saved")

    def refused(self, reason, *flags, status=2):
        """Returns the commands that the node has logged."""
        before = sorted(self.top.rglob("*"))
        code, output = failed_start(*self.node.flags(), *flags)
        self.assertEqual(code, status, output)
        self.assertRegex(output, f"does not create a new, empty cluster, because .*{reason}")
        self.assertEqual(sorted(self.top.rglob("*")), before)
        return re.findall('command="([^"]*)"', output)

    def starts(self, *flags, has_data):
        self.node.start(*flags)
        self.cluster.wait_ready()
        self.assertEqual(self.node.get("precious").status, 200 if has_data else 404)
        self.node.kill()

    def test_former_data_is_named_and_the_logged_command_gives_it_up(self):
        elsewhere = f"--raft-addr=127.0.0.1:{self.cluster.ports.take()}"
        cases = [  # what is copied, where to, and the flags that have changed
            (".", "data/node1.old", []),
            (".", "data/node1.old", [elsewhere]),
            (".", "data/node1", ["--id=renamed"]),
            (".", "data/node1", ["--id=renamed", elsewhere]),
            (".", "data/deeper/node1", []),
            (".", "data/node1/node1", []),
            (".", "data/node1", [f"--data-dir={self.data}/new"]),
            (".", "data/node1/node.old", []),
            ("state", "data/node1.old/state", []),
            ("state", "data/node1/state.old", []),
            ("state", "data/node1/snapshot.incoming", []),
            ("state", "data/node1/state.damaged-0123456789abcdef", []),
        ]
        for part, place, flags in cases:
            with self.subTest(place, flags=flags):
                shutil.rmtree(self.data)
                shutil.copytree(self.saved / part, self.top / place)
                (command,) = self.refused(place.removesuffix("/state"), *flags)
                self.assertEqual(advice.paste(command).returncode, 0)
                self.starts(*flags, has_data=False)
                self.assertTrue(any(self.data.glob("**/*.retired/**/data.mdb")), "the data is kept")

    def test_a_data_dir_of_a_node_or_of_etcd_is_refused(self):
        self.assertEqual(self.refused("is itself the directory of a node", f"--data-dir={self.saved}"), [])
        (self.data / "member/snap").mkdir(parents=True)
        (self.data / "member/snap/db").touch()
        self.assertEqual(self.refused("data of etcd"), [])

    def test_a_data_dir_that_was_moved_aside_is_named(self):
        self.saved.rename(self.own)
        self.data.rename(self.top / "data.old")
        self.refused("data.old/node1", f"--data-dir={self.data}/")
        (command,) = self.refused("data.old/node1")
        self.assertEqual(advice.paste(command).returncode, 0)
        self.starts(has_data=False)

    def test_memory_storage_does_not_hide_the_directory_of_the_node(self):
        self.saved.rename(self.own)
        self.refused("--storage=memory would ignore", "--storage=memory")
        self.starts("--storage=memory", "--id=experiment", has_data=False)

    def test_a_recovered_directory_counts_before_its_first_start(self):
        self.saved.rename(self.own)
        self.assertEqual(run("recover", "--yes", "--min-revision=1", *self.node.flags()).returncode, 0)
        self.refused("data/node1 may be its former", "--id=renamed")

    def test_a_node_that_bootstraps_by_discovery_is_refused_too(self):
        self.saved.rename(self.data / "node1.old")
        with Dns() as dns:
            dns.addresses["holdfast.test"] = ["127.0.0.1"]
            self.refused("node1.old", f"--discover=dns:holdfast.test:{self.node.raft_port}", "--expect=1", dns.flag)

    def test_other_nodes_may_share_the_data_dir(self):
        self.saved.rename(self.own)
        second, third = (
            Node(self.cluster, name, self.cluster.ports.take(), self.cluster.ports.take()) for name in "ab"
        )
        self.cluster.nodes += second, third
        second.start(f"--peers={self.node.raft_addr}")
        wait_for("a peer of the stopped node starts", second.status)
        second.kill()
        self.node.start("--peers=")
        wait_for("the node with data runs", self.node.status)
        third.start("--peers=")
        wait_for("a stranger starts next to a running node and an unused directory", third.status)

    def full_pipe(self):
        reader, writer = os.pipe()
        self.addCleanup(os.close, reader)
        self.addCleanup(os.close, writer)
        os.write(writer, bytes(fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ)))
        return writer

    def test_a_restore_that_is_killed_while_it_verifies_must_be_repeated(self):
        os.rename(self.file + ".sha256", self.top / "sum")
        pathlib.Path(self.file + ".sha256").write_text("0" * 64, "ascii")
        # The restore blocks when it reports that checksum.
        restoring = self.enterContext(
            subprocess.Popen([PROGRAM, "restore", self.file, *self.node.flags()], stderr=self.full_pipe())
        )
        self.addCleanup(restoring.kill)
        wait_for("the restore has begun", (self.own / "RESTORING").exists)
        self.refused("has not finished", status=75)
        restoring.kill()
        restoring.wait()
        os.rename(self.top / "sum", self.file + ".sha256")

        self.assertEqual(run("restore", str(self.top / "missing"), *self.node.flags()).returncode, 2)
        self.refused("has not finished", status=75)
        self.refused("data/node1 may be its former", "--id=renamed")
        self.assertIn("run holdfast restore again", run("doctor", f"--data-dir={self.data}").stdout)
        restore(self.cluster, self.file, "--min-revision=1")
        self.assertFalse((self.own / "RESTORING").exists())
        self.starts(has_data=True)

    def test_a_restore_that_fails_to_write_counts_but_a_refused_file_does_not(self):
        self.data.rmdir()
        self.assertEqual(run("restore", str(self.top / "missing"), *self.node.flags()).returncode, 2)
        self.assertFalse(self.data.exists())
        self.assertEqual(
            run("restore", self.file, "--min-revision=1", *self.node.flags(), preexec_fn=limit_file_size).returncode, 2
        )
        (command,) = self.refused("has not finished", status=75)
        self.assertEqual(advice.paste(command).returncode, 0)
        self.starts(has_data=False)

    def test_an_interrupted_join_can_only_be_repeated(self):
        self.saved.rename(self.own)
        self.node.start()
        self.cluster.wait_ready()
        joiner = Node(self.cluster, "joiner", self.cluster.ports.take(), self.cluster.ports.take())
        self.cluster.nodes.append(joiner)
        alone, join = [*joiner.flags(), "--peers="], f"--join={self.node.raft_addr}"
        self.assertNotEqual(failed_start(*alone, join, preexec=limit_file_size)[0], 0)
        code, output = failed_start(*alone)
        self.assertEqual(code, 2, output)
        self.assertIn("interrupted while it joined", output)
        advice.start_with(joiner, join)
        wait_for("it has the data", lambda: joiner.status() and joiner.get("precious").status == 200)
        self.assertFalse(os.path.exists(joiner.data + "/JOINING"))


class Member(unittest.TestCase):
    def test_a_member_whose_directory_was_moved_aside_joins_with_the_logged_command(self):
        with Cluster(3) as cluster:
            self.assertEqual(ask(cluster.wait_ready(), "PUT", "/kv/precious", {"value": ""}).status, 200)
            node = cluster.nodes[0]
            node.stop()
            os.rename(node.data, node.data + ".old")
            code, output = failed_start(*node.flags())
            self.assertEqual(code, 2, output)
            self.assertRegex(
                output, "(?s)does not create.*holdfast restore.*--replace=.*give up", "the safe steps come first"
            )
            node.launch(advice.shell(re.search('command="(holdfast server[^"]*)"', output)[1]))
            wait_for("it has the data", lambda: node.status() and node.get("precious").status == 200)


if __name__ == "__main__":
    main()
