#!/usr/bin/env python3
"""holdfast top and the doctor's findings about clients, on three nodes that teams share."""

import concurrent.futures
import fcntl
import json
import os
import pty
import re
import select
import signal
import socket
import ssl
import struct
import subprocess
import termios
import unittest

from support.auth import JSON, ROOT, make_token, root_file, set_role
from support.cluster import HANG_S, PROGRAM, STABLE_LEADER, Cluster, main, wait_for
from support.commands import run

PATIENT = "--timeout=30s"


class Terminal:
    """Runs holdfast in a window of the given size."""

    def __init__(self, rows, columns, environment, *words):
        self.ours, theirs = pty.openpty()
        fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", rows, columns, 0, 0))
        self.process = subprocess.Popen([PROGRAM, *words], stdin=theirs, stdout=theirs, stderr=theirs, env=environment)
        os.close(theirs)
        self.unread = b""

    def frame(self):
        """The lines of the next complete screen."""
        while not (found := re.search(rb"\x1b\[H\x1b\[\?7l(.*?)\x1b\[J\x1b\[\?7h", self.unread, re.DOTALL)):
            assert select.select([self.ours], [], [], HANG_S)[0], f"no screen came: {self.unread!r}"
            self.unread += os.read(self.ours, 65536)
        self.unread = self.unread[found.end() :]
        return found[1].decode().replace("\x1b[K", "").splitlines()

    def close(self):
        self.process.kill()
        self.process.wait()
        os.close(self.ours)


class Teams(unittest.TestCase):
    """Each class has one cluster."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cluster = Cluster(3, environment=STABLE_LEADER)
        cls.files = files = cluster.directory
        for command in (
            ["keygen", "cluster.key"],
            ["cert", "init", files],
            ["cert", "issue", "node", "127.0.0.1"],
            ["cert", "issue", "audit"],
        ):
            subprocess.run([os.path.abspath(PROGRAM), *command], cwd=files, check=True, capture_output=True)
        cluster.token, cluster.tls = ROOT, ssl.create_default_context(cafile=f"{files}/ca.crt")
        cluster.extra = (
            "--auth",
            f"--root-token-file={root_file(cluster)}",
            f"--tls-cert={files}/node.crt",
            f"--tls-key={files}/node.key",
            f"--tls-client-ca={files}/ca.crt",
            *cls.flags(),
        )
        cls.enterClassContext(cluster)
        cls.leader = cluster.wait_ready()
        cluster.wait_announced()
        cls.asked, cls.other = cluster.followers()

    def team(self, name, *more):
        set_role(self.leader, name, {"prefix": f"{name}/", "access": "write"}, *more)
        token = make_token(self.leader, name, name)["token"]
        self.cluster.wait_applied()
        return token

    def put(self, node, token, key):
        return node.request("PUT", f"/kv/{key}", '{"value":"1"}', {**JSON, "Authorization": f"Bearer {token}"})

    def environment(self, token=ROOT):
        return {
            **os.environ,
            "HOLDFAST_ENDPOINTS": f"https://{self.asked.http_addr}",
            "HOLDFAST_CACERT": f"{self.files}/ca.crt",
        } | ({"HOLDFAST_TOKEN": token} if token else {})

    def top(self, *words, token=ROOT, status=0):
        """Through one follower, as behind a load balancer."""
        done = run("top", "--only-endpoints", *words, env=self.environment(token))
        self.assertEqual(done.returncode, status, done.stderr)
        return done


class Healthy(Teams):
    @classmethod
    def flags(cls):
        return f"--cluster-key-file={cls.files}/cluster.key", "--http-threads=2", "--identity-rate=100"

    def test_one_node_shows_the_clients_and_slow_requests_of_all(self):
        search, shop = self.team("search"), self.team("shop", {"admin": ["operate"]})
        for node in self.cluster.nodes:
            self.assertLess(self.put(node, search, "search/a%1B%5B2J%0Ab").status, 300)
        self.put(self.other, shop, "shop/cart")

        answer = json.loads(self.top(PATIENT, "--output=json").stdout)
        clients = {row["client"]: row for row in answer["clients"]}
        self.assertEqual([clients[name]["writes"] for name in ("search", "shop")], [3, 1])
        times = [row["time_us"] for row in answer["clients"]]
        self.assertEqual(times, sorted(times, reverse=True))
        self.assertRegex(self.top(PATIENT).stdout, r"(?m)^search +\S+s +3 +0 +- +3 +\d+ B +\d+ B +0 +\d+$")

        slow = self.top(PATIENT, "--slow", "search").stdout
        self.assertEqual(slow.count(r'search  PUT /kv/{key}  key "search/a\x1b[2J\nb"'), 3, slow)
        self.assertEqual(set(re.findall(r" on (\S+) from 127.0.0.1", slow)), {"node1", "node2", "node3"})
        self.assertNotIn("shop", slow)

        with self.subTest("every member hides the keys that the asker may not read"):
            slow = self.top(PATIENT, "--slow", "search", token=shop).stdout
            self.assertEqual(slow.count("search  PUT"), 3, slow)
            self.assertNotIn("search/", slow)
            self.assertIn("key shop/cart", self.top(PATIENT, "--slow", "shop", token=shop).stdout)
        self.assertIn("operate", self.top(token=search, status=2).stderr)
        self.assertIn("holdfast top --slow search", self.top("search", status=2).stderr)
        self.assertIn("empty", self.top("--slow", "", status=2).stderr)
        self.assertEqual(self.top(PATIENT, "--slow", "n&x=" * 500).stdout, "")

    def test_the_client_of_a_certificate_sees_only_its_own_keys_on_other_members(self):
        set_role(self.leader, "audit", {"prefix": "pay/open/", "access": "read"}, {"admin": ["operate"]})
        make_token(self.leader, "audit", "audit", certificate=True)
        pay = self.team("pay")
        for key in "pay/secret", "pay/open/a":
            self.put(self.other, pay, key)
        certificate = f"--cert={self.files}/audit.crt", f"--key={self.files}/audit.key"
        slow = self.top("--slow", "pay", PATIENT, *certificate, token=None).stdout
        self.assertEqual((slow.count("PUT"), re.findall(r"  key (\S+)", slow)), (2, ["pay/open/a"]))

    def test_a_node_asks_at_most_eight_questions_at_once(self):
        self.other.pause()
        self.addCleanup(self.other.resume)
        with concurrent.futures.ThreadPoolExecutor(9) as pool:
            paths = [f"/cluster/stats/slow?timeout=60s&client={i}" for i in range(9)]
            answers = concurrent.futures.as_completed([pool.submit(self.asked.request, "GET", path) for path in paths])
            self.assertEqual(next(answers).result().code(), "overloaded")
            self.other.resume()
            self.assertEqual([answer.result().status for answer in answers], [200] * 8)

    def test_a_patient_asker_does_not_hold_up_another(self):
        self.other.pause()
        self.addCleanup(self.other.resume)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            patient = pool.submit(self.asked.request, "GET", "/cluster/stats/clients?timeout=60s")
            for _ in range(3):
                members = self.asked.request("GET", "/cluster/stats/clients?timeout=400ms").json()["members"]
                self.assertIn(self.other.name, [each["name"] for each in members if "error" in each])
            self.other.resume()
            self.assertEqual([each for each in patient.result().json()["members"] if "error" in each], [])

    def test_the_doctor_names_a_throttled_client(self):
        greedy = self.team("greedy")
        flood = f"GET /kv/greedy/a HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {greedy}\r\n\r\n".encode() * 300

        def doctor():
            return run("doctor", PATIENT, env=self.environment()).stdout

        def is_refused():
            with (
                socket.create_connection((self.other.host, self.other.http_port), HANG_S) as plain,
                self.cluster.tls.wrap_socket(plain, server_hostname=self.other.host) as connection,
            ):
                connection.sendall(flood)
                received = b""
                while received.count(b"HTTP/1.1 ") < 300 and (more := connection.recv(65536)):
                    received += more
            return b"HTTP/1.1 429" in received

        self.put(self.other, greedy, "greedy/a")
        self.assertNotIn("greedy", doctor())
        wait_for("the client is throttled", is_refused)
        self.assertRegex(doctor(), r"greedy was refused \d+ times? .* \(limit: --identity-rate=100\); .*holdfast top")
        terminal = Terminal(24, 80, self.environment(), "top", PATIENT)
        self.addCleanup(terminal.close)
        (line,) = [line for line in terminal.frame() if "greedy" in line]
        self.assertRegex(line, r"^greedy .* [1-9]\d* +--identity-rate=100 ")


class Failing(Teams):
    @classmethod
    def flags(cls):
        return ("--insecure",)

    def check_window(self, terminal):
        lines = wait_for("a complete screen", lambda: "missing" not in "".join(lines := terminal.frame()) and lines)
        self.assertEqual((len(lines), max(map(len, lines))), (7, 40), lines)
        self.assertRegex(lines[lines.index("") + 1], "^CLIENT .*>$")  # below the notes on nodes that have just started
        self.assertRegex(lines[-1], r"^\d+ more")

    def check_missing(self):
        for words in (), ("--slow", "team0"), ("--output=json",):
            done = self.top(*words, status=3)
            self.assertIn("team0", done.stdout)
            self.assertIn(f"{self.leader.name} is missing: it did not answer (cannot connect", done.stderr)
            self.assertIn(f"{self.other.name} is missing: it did not answer", done.stderr)

    def test_top_says_what_it_cannot_show_while_one_node_after_another_fails(self):
        for i in range(6):
            self.put(self.asked, self.team(f"team{i}"), f"team{i}/a")
        terminal = Terminal(8, 40, self.environment(), "top", "--only-endpoints")
        self.addCleanup(terminal.close)
        self.check_window(terminal)

        self.leader.kill()
        self.other.pause()
        self.check_missing()
        self.other.kill()

        self.asked.kill()
        wait_for("the screen is dated", lambda: terminal.frame()[1].startswith("OUT OF DATE"))
        terminal.process.send_signal(signal.SIGINT)
        self.assertEqual(terminal.process.wait(HANG_S), -signal.SIGINT)


if __name__ == "__main__":
    main()
