"""`holdfast demo`: the tour, a killed leader, Ctrl-C, a directory that is kept."""

import fcntl
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import unittest
import urllib.request

from support import ram_disk
from support.cluster import HANG_S, PROGRAM, STABLE_LEADER, TOP, Ports, main, wait_for
from support.commands import run
from support.demo import Demo, reserve_port


def setUpModule():
    ram_disk.use_in_module()
    # A demo takes the README's ports while they are free, so this takes turns with tests/scripts/test_scripts.py.
    fcntl.flock(unittest.enterModuleContext(open(f"{TOP}/scripts/demo", "rb")), fcntl.LOCK_EX)


def gone(pid):
    try:
        os.kill(pid, 0)
        return False
    except ProcessLookupError:
        return True


def http(method, url, body=None):
    request = urllib.request.Request(url, data=body, method=method)
    with urllib.request.urlopen(request, timeout=HANG_S) as response:
        return response.read()


class DemoTest(unittest.TestCase):
    def test_the_demo_tour_runs_and_cleans_up(self):
        ran = subprocess.run(
            [PROGRAM, "demo", "--tour"],
            capture_output=True,
            text=True,
            timeout=HANG_S,
            check=False,
            env={**os.environ, **STABLE_LEADER},
        )
        self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)
        self.assertIn("nothing lost", ran.stdout)
        directory = re.search(r"the data is in (\S+)", ran.stdout).group(1)
        self.assertFalse(os.path.exists(directory), "a directory of its own is removed")

    def test_the_tour_works_with_a_witness(self):
        ran = subprocess.run(
            [PROGRAM, "demo", "--tour", "--witness"],
            capture_output=True,
            text=True,
            timeout=HANG_S,
            check=False,
            env={**os.environ, **STABLE_LEADER},
        )
        self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)
        self.assertNotIn("node3: all", ran.stdout)

    def test_killed_nodes_are_restarted(self):
        with Demo() as demo:
            nodes = demo.nodes()
            self.assertEqual(len(nodes), 3)
            wait_for("a key is written", lambda: self.writes(nodes["node1"][0]))
            os.kill(nodes[demo.leader()][1], signal.SIGKILL)
            demo.wait_output(f"{demo.leader()} was restarted")
            for url, _ in nodes.values():
                wait_for(f"{url} answers", lambda url=url: self.reads(url))
            directory = demo.directory()
            self.assertEqual(demo.interrupt(), 0)
            self.assertFalse(os.path.exists(directory))
            for name, (_, pid) in nodes.items():
                self.assertTrue(gone(pid), f"{name} was left behind")

    @unittest.skipUnless(shutil.which("mdb_stat"), "lmdb-utils is not installed")
    def test_the_printed_lmdb_commands_find_a_key(self):
        with Demo("--nodes=1") as demo:
            wait_for("a key is written", lambda: self.writes(demo.nodes()["node1"][0]))
            stat, dump = re.findall(r"(?m)^  (mdb_.*)", demo.output)
            self.assertIn(b"Status of keys", subprocess.check_output(stat, shell=True))
            wait_for("the key shows", lambda: b"\n hello\n" in subprocess.check_output(dump, shell=True), every=0.2)

    @staticmethod
    def writes(url):
        try:
            return http("PUT", url + "/kv/hello", b'{"value":"world"}')
        except OSError:
            return False

    @staticmethod
    def reads(url):
        try:
            return b"world" in http("GET", url + "/kv/hello")
        except OSError:
            return False

    def test_a_given_directory_is_kept(self):
        folder = tempfile.mkdtemp(prefix="holdfast-test-")
        self.addCleanup(shutil.rmtree, folder, ignore_errors=True)
        with Demo("--dir", folder, "--nodes=1") as demo:
            wait_for("a key is written", lambda: self.writes(demo.nodes()["node1"][0]))
            self.assertEqual(demo.interrupt(signal.SIGHUP), 0)
            self.assertIn(f"kept in {folder}", demo.output)
        with Demo("--dir", folder, "--nodes=1") as demo:
            self.assertTrue(self.reads(demo.nodes()["node1"][0]), "it is still there")
        ran = subprocess.run(
            [PROGRAM, "demo", "--dir", folder], capture_output=True, text=True, timeout=HANG_S, check=False
        )
        self.assertNotEqual(ran.returncode, 0)
        self.assertIn("a different size", ran.stderr)

    def test_a_given_port_is_used_or_refused(self):
        folder, ports = self.enterContext(tempfile.TemporaryDirectory(prefix="holdfast-test-")), Ports()
        self.addCleanup(ports.close)
        port, flags = reserve_port(ports), ("--dir", folder, "--nodes=1")

        def refusal(port):
            ran = run("demo", *flags, f"--port={port}")
            self.assertEqual(ran.returncode, 1)
            return ran.stderr

        with socket.create_server(("127.0.0.1", port + 1000)):
            self.assertIn(f"port {port + 1000} is in use", refusal(port))
        with Demo(*flags, f"--port={port}") as demo:
            self.assertEqual(demo.nodes()["node1"][0], f"http://localhost:{port}")
            self.assertEqual(demo.page(), f"http://localhost:{port - 1}")
        self.assertIn(f"use --port={port}", refusal(port - 1))

    def test_nodes_do_not_outlive_the_demo(self):
        with Demo() as demo:
            nodes, directory = demo.nodes(), demo.directory()
            demo.process.kill()
            demo.process.wait()
            for name, (_, pid) in nodes.items():
                wait_for(f"{name} ends", lambda pid=pid: gone(pid))
            shutil.rmtree(directory)


if __name__ == "__main__":
    main()
