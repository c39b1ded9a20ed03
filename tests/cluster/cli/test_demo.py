"""`holdfast demo`: the tour, a killed leader, Ctrl-C, a directory that is kept."""
import fcntl
import os
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import unittest
import urllib.error
import urllib.request

from support import ram_disk
from support.browser import Browser
from support.cluster import PATIENCE, PROGRAM, STABLE_LEADER, TOP, main, wait_for


def setUpModule():
    ram_disk.use_in_module()
    # A demo takes the README's ports while they are free, so this takes turns with tests/scripts/test_scripts.py.
    fcntl.flock(unittest.enterModuleContext(open(f"{TOP}/scripts/demo", "rb")), fcntl.LOCK_EX)


class Demo:
    """A running demo and its output so far."""

    def __init__(self, *flags):
        self.process = subprocess.Popen([PROGRAM, "demo", *flags], stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, text=True, stdin=subprocess.DEVNULL)
        self.output = ""
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            self.output += line

    def __enter__(self):
        self.wait_output("Ctrl-C stops the cluster")
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            self.interrupt()
        self.process.stdout.close()

    def wait_output(self, words):
        wait_for(f"the demo prints: {words}", lambda: words in self.output or self.process.poll() is not None,
                 40)
        if words not in self.output:
            raise AssertionError(f"the demo ended; its output:\n{self.output}")

    def interrupt(self, number=signal.SIGINT):
        self.process.send_signal(number)
        status = self.process.wait(30 * PATIENCE)
        self.reader.join()
        return status

    def nodes(self):
        return {name: (url, int(pid)) for name, url, pid in
                re.findall(r"(node\d)  (http://\S+)   process (\d+)", self.output)}

    def directory(self):
        return re.search(r"their data is in (\S+)", self.output).group(1)

    def leader(self):
        return re.search(r"running; (\w+) leads", self.output).group(1)


def gone(pid):
    try:
        os.kill(pid, 0)
        return False
    except ProcessLookupError:
        return True


def http(method, url, body=None):
    request = urllib.request.Request(url, data=body, method=method)
    with urllib.request.urlopen(request, timeout=10 * PATIENCE) as response:
        return response.read()


class DemoTest(unittest.TestCase):
    def test_nodes_are_killed_paused_and_started_on_the_web_page(self):
        with Browser() as browser, Demo() as demo:
            page = re.search(r"in a browser:\s+(\S+)", demo.output).group(1)
            browser.open(page)

            def leaders():
                return browser.run("return [...document.querySelectorAll('article.leader')].map(e => e.id)")

            def wait_role(name, *roles):
                wait_for(f"{name} is shown as {roles}", lambda: browser.text(f"#{name} .role") in roles, 30)

            def wait_leader():
                return wait_for("a leader is shown", leaders, 30)[0]

            def click(name, action):
                browser.press(f"#{name} [data-action={action}]")
            first = wait_leader()
            wait_for("a write is acknowledged", lambda: "acknowledged after" in browser.text("#written")
                     or browser.press("#write"), 30, 0.3)
            click(first, "kill")
            wait_role(first, "stopped")
            wait_for("another node leads", lambda: len(leaders()) == 1 and leaders() != [first], 30)
            if os.environ.get("HOLDFAST_PICTURES"):
                browser.save_picture(os.path.join(os.environ["HOLDFAST_PICTURES"], "playground.png"))
            second = wait_leader()
            click(first, "start")
            wait_role(first, "follower", "leader")
            click(second, "pause")
            wait_role(second, "paused")
            wait_for("the others elect a leader", lambda: len(leaders()) == 1, 30)
            click(second, "resume")
            wait_role(second, "follower", "leader")
            third = wait_leader()
            click(third, "cut")
            wait_role(third, "candidate, cut off")
            wait_for("the majority goes on", lambda: set(leaders()) - {third}, 30)
            click(third, "connect")
            wait_role(third, "follower", "leader")
            self.assertIn("votes for node", browser.text("#events"))
            self.assertEqual([line for line in browser.console_messages() if "Failed to load" not in line], [])
            for headers in ({"Origin": "http://evil.example"}, {"Host": "evil.example:8000"}):
                request = urllib.request.Request(f"{page}/nodes/node1/kill", method="POST", headers=headers)
                with self.assertRaises(urllib.error.HTTPError) as refused:
                    urllib.request.urlopen(request, timeout=10 * PATIENCE)
                self.assertEqual(refused.exception.code, 403)
            self.assertEqual(demo.interrupt(), 0, demo.output)

    def test_the_demo_tour_runs_and_cleans_up(self):
        ran = subprocess.run([PROGRAM, "demo", "--tour"], capture_output=True, text=True,
                             timeout=120 * PATIENCE, check=False, env={**os.environ, **STABLE_LEADER})
        self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)
        self.assertIn("nothing lost", ran.stdout)
        directory = re.search(r"their data is in (\S+)", ran.stdout).group(1)
        self.assertFalse(os.path.exists(directory), "a directory of its own is removed")

    def test_the_tour_works_with_a_witness(self):
        ran = subprocess.run([PROGRAM, "demo", "--tour", "--witness"], capture_output=True, text=True,
                             timeout=120 * PATIENCE, check=False, env={**os.environ, **STABLE_LEADER})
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
                wait_for(f"{url} answers", lambda url=url: self.reads(url), 30)
            directory = demo.directory()
            self.assertEqual(demo.interrupt(), 0)
            self.assertFalse(os.path.exists(directory))
            for name, (_, pid) in nodes.items():
                self.assertTrue(gone(pid), f"{name} was left behind")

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
        ran = subprocess.run([PROGRAM, "demo", "--dir", folder], capture_output=True, text=True,
                             timeout=60 * PATIENCE, check=False)
        self.assertNotEqual(ran.returncode, 0)
        self.assertIn("a different size", ran.stderr)

    def test_nodes_do_not_outlive_the_demo(self):
        with Demo() as demo:
            nodes, directory = demo.nodes(), demo.directory()
            demo.process.kill()
            demo.process.wait()
            for name, (_, pid) in nodes.items():
                wait_for(f"{name} ends", lambda pid=pid: gone(pid), 20)
            shutil.rmtree(directory)


if __name__ == "__main__":
    main()
