#!/usr/bin/env python3
"""The commands of docs/recipes/discovery.md keep a real nginx in front of the healthy ones of three web servers.

With HOLDFAST_LONG_OUTAGE, they have their default settings, and the cluster has no majority for 30 seconds."""

import concurrent.futures
import contextlib
import os
import pathlib
import re
import shutil
import signal
import sys
import threading
import time
import unittest

from support import ram_disk
from support.cluster import HANG_S, TOP, Cluster, Connection, main, wait_for
from support.commands import Program, check_interval_ms
from support.guides import PATH, Page

setUpModule = ram_disk.use_in_module

PAGE = Page("docs/recipes/discovery.md")
(ANNOUNCE,) = PAGE.commands("List a service while it is healthy")
CONFIGURATION, UPSTREAMS, WATCH = PAGE.commands("Send nginx's requests to the instances")
IS_LONG = "HOLDFAST_LONG_OUTAGE" in os.environ
INTERVAL_MS = check_interval_ms(1000)
TTL_S = 10 if IS_LONG else min(INTERVAL_MS // 100, 30)
OUTAGE_S = 30 if IS_LONG else TTL_S + 2
NGINX_FOLDERS = "".join(f"{kind}_temp_path {kind}; " for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
# Answers each request with its port.
SERVER = """
import http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + sys.argv[1].encode())
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""


class Discovery(unittest.TestCase):
    def setUp(self):
        for program in "nginx", "curl", "node":
            if shutil.which(program) is None:
                self.skipTest(f"{'Node.js 26' if program == 'node' else program} is not installed")
        self.cluster = self.enterContext(Cluster(3))
        self.db = self.enterContext(self.cluster.client())
        self.folder = pathlib.Path(self.cluster.directory, "web")
        self.port, *self.ports = (self.cluster.ports.take() for _ in range(4))
        self.start_nginx()
        self.servers = {port: self.start_server(port) for port in self.ports}
        self.announcers = []
        self.replace_announcers(failures=2)

    def replace_announcers(self, failures):
        flags = "" if IS_LONG else f"--interval={INTERVAL_MS}ms --ttl={TTL_S}s --failures={failures}"
        for announcer in self.announcers:
            announcer.end()
        self.announcers = [
            self.start("exec " + ANNOUNCE.replace("10.0.0.1:80", f"127.0.0.1:{port}").replace(" -- ", f" {flags} -- "))
            for port in self.ports
        ]
        for announcer in self.announcers:
            announcer.prints("listed .*")
        self.wait_upstreams(self.ports)
        self.wait_answers(self.ports)

    def localize(self, text):
        text = re.sub(r"_timeout \d+s", f"_timeout {HANG_S}s", text)
        return text.replace("/etc/nginx", str(self.folder)).replace("8080", f"127.0.0.1:{self.port}")

    def start(self, commands):
        environment = self.cluster.client_environment() | {"PATH": f"{self.folder}:{PATH}", "no_proxy": "*"}
        program = Program(environment, "bash", "-ec", commands, cwd=self.folder, start_new_session=True)
        self.addCleanup(program.wait_end)
        self.addCleanup(lambda: program.poll() is None and os.killpg(program.pid, signal.SIGKILL))
        return program

    def start_server(self, port):
        return self.start(f"exec {sys.executable} server.py {port}")

    def start_nginx(self):
        self.folder.mkdir()
        for name, text in {
            "nginx": f'#!/bin/sh\nexec {shutil.which("nginx")} -p /etc/nginx -e stderr -c nginx.conf "$@"',
            "nginx.conf": "daemon off; pid nginx.pid; events {}\n"
            f"http {{ access_log off; {NGINX_FOLDERS}\n{CONFIGURATION}}}",
            "upstreams.sh": UPSTREAMS,
            "server.py": SERVER,
        }.items():
            (self.folder / name).write_text(self.localize(text))
        (self.folder / "nginx").chmod(0o755)
        self.watch = self.start(self.localize(WATCH))
        self.watch.prints("no instance is listed.*")
        self.start("exec nginx")
        wait_for("nginx starts without instances", lambda: self.ask() == 502)

    def ask(self):
        """The port of the server that has answered, or else nginx's status, or None."""
        with contextlib.suppress(OSError), contextlib.closing(Connection(self.port)) as connection:
            response = connection.request("GET", "/", headers={"Connection": "close"})
            return int(response.body) if response.status == 200 else response.status
        return None

    def upstreams(self):
        return set((self.folder / "web.servers").read_text().splitlines())

    def wait_upstreams(self, ports):
        wanted = {f"server 127.0.0.1:{port};" for port in ports}
        wait_for(f"nginx has {ports}", lambda: self.upstreams() == wanted, every=0.05)

    def wait_answers(self, ports):
        wait_for(f"{ports} answer", lambda: {self.ask() for _ in range(6)} == set(ports), every=0.1)

    def leave_and_return(self):
        hanging, dying, _ = self.ports
        began = time.monotonic()
        with self.servers[hanging].paused():
            self.wait_upstreams(set(self.ports) - {hanging})
            print(f"a hung server has left after {time.monotonic() - began:.1f} s")
        self.wait_upstreams(self.ports)
        began = time.monotonic()
        self.servers[dying].end()
        self.wait_upstreams(set(self.ports) - {dying})
        print(f"a dead server has left after {time.monotonic() - began:.1f} s")
        self.start_server(dying)
        self.wait_upstreams(self.ports)
        self.wait_answers(self.ports)

    def start_programs(self):
        """They use another prefix, because nothing serves at their addresses."""
        (self.folder / "node_modules").mkdir()
        (self.folder / "node_modules/holdfast").symlink_to(f"{TOP}/clients/javascript")
        for heading, name, interpreter in ("Python", "a.py", sys.executable), ("JavaScript", "a.mjs", "node"):
            text = PAGE.commands(heading)[0].replace("10s", f"{TTL_S}s").replace("services/web/", "services/own/")
            (self.folder / name).write_text(text)
            self.start(f"exec {interpreter} {name} {name}")
        wait_for("the programs are listed", lambda: self.db.count("services/own/") == 2)

    def break_the_cluster(self):
        first = self.cluster.wait_leader()
        first.kill()
        self.cluster.wait_ready()
        time.sleep(TTL_S / 2)
        second = self.cluster.wait_leader()
        second.kill()
        time.sleep(OUTAGE_S)
        first.start()
        second.start()
        self.cluster.wait_ready()
        # A lease that nobody renews ends before this one, even after a change of leader.
        lease = self.db.request("POST", "/leases", {"ttl": f"{2 * TTL_S}s"})["lease"]
        self.db.put("witness", "", lease=lease)
        wait_for("a lease expires", lambda: self.db.get("witness") is None, every=0.2)

    def survive_outages(self):
        def keep_asking():
            answers = []
            while not done.wait(0.05):
                answers.append(self.ask())
            return answers

        before, done = list(self.db.history(prefix="services/")), threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            asking = pool.submit(keep_asking)
            try:
                self.break_the_cluster()
            finally:
                done.set()
        print(f"nginx has had {len(asking.result())} requests")
        self.assertEqual(set(asking.result()), set(self.ports))
        self.assertEqual(list(self.db.history(prefix="services/")), before)

    def add_wrong_values(self):
        for name, value in ("a", "not an address"), ("b", "127.0.0.1:1; server 127.0.0.1:2"), ("c", "a\n127.0.0.1:3"):
            self.db.put(f"services/web/{name}", value)
        self.watch.prints("skipping services/web/c: .*")

    def keep_the_old_list(self):
        self.db.put("services/web/bad", "127.0.0.1:99999")
        self.watch.prints("holdfast: the command failed .*")
        self.wait_upstreams(self.ports)
        self.watch.lines.clear()
        for announcer in self.announcers:
            announcer.end()
        self.db.delete_prefix("services/web/")
        self.watch.prints("no instance is listed.*")
        self.wait_answers(self.ports)

    def test_nginx_follows_the_servers_and_not_the_outages_of_the_cluster(self):
        self.add_wrong_values()
        self.leave_and_return()
        self.replace_announcers(failures=1000)  # From here on, a slow curl must not remove a key.
        self.start_programs()
        self.survive_outages()
        self.keep_the_old_list()


if __name__ == "__main__":
    main()
