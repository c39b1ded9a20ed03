#!/usr/bin/env python3
"""The example configurations work: a cluster behind a real load balancer serves while its leader dies."""
import http.client
import os
import re
import shutil
import subprocess
import time
import unittest

from support import ram_disk
from support.cluster import PATIENCE, STABLE_LEADER, Cluster, Connection, Ports, main, wait_for
from support.watcher import Watch

EXAMPLES = os.path.join(os.environ.get("top_srcdir", "."), "examples", "load-balancers")

setUpModule = ram_disk.use_in_module


class Balancer:
    """The program with its example configuration, which names our nodes and a free port instead."""

    def __init__(self, cluster, example, command):
        self.ports = Ports()
        self.port = self.http_port = self.ports.take()
        with open(os.path.join(EXAMPLES, example), encoding="utf-8") as file:
            text = file.read()
        for node in cluster.nodes:
            text = text.replace(f"{node.name}.example.net:8001", node.http_addr)
        text, n = re.subn(r"(bind :|listen )8000", rf"\g<1>{self.port}", text)
        assert n == 1 and "example.net" not in text
        folders = "".join(f"{kind}_temp_path {kind}; " # nginx's own belong to root
                          for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        text = text.replace("\nhttp {", "\nhttp { access_log off; " + folders)
        path = os.path.join(cluster.directory, example)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        self.log = open(path + ".log", "wb")
        self.process = subprocess.Popen([*command, path], stdout=self.log, stderr=self.log, cwd=cluster.directory)

    def connect(self, timeout=10.0):
        return Connection(self.port, timeout)

    def request(self, method, path, body=None):
        connection = self.connect()
        try:
            return connection.request(method, path, body)
        finally:
            connection.close()

    def close(self):
        self.process.terminate()
        self.process.wait()
        self.log.close()
        self.ports.close()


class LoadBalancers(unittest.TestCase):
    def serve(self, example, command):
        if shutil.which(command[0]) is None:
            self.skipTest(f"{command[0]} is not installed")
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_ready()
            balancer = Balancer(cluster, example, command)
            try:
                self.outlive_the_leader(cluster, leader, balancer)
            finally:
                balancer.close()

    def outlive_the_leader(self, cluster, leader, balancer):
        def put(key):
            try:
                return balancer.request("PUT", f"/kv/{key}?raw", key.encode())
            except (OSError, http.client.HTTPException):
                return None

        def serves():
            response = put("first")
            return response is not None and response.status == 200
        wait_for("a write passes the balancer", serves)

        def get(key):
            """A balancer takes nodes out of service during an election."""
            def answered():
                response = balancer.request("GET", f"/kv/{key}?raw")
                return response.status < 500 and response
            return wait_for("a read passes the balancer", answered)

        def watches():
            with Watch(balancer, key="first", timeout=30) as watch:
                return watch.status == 200 and serves() and watch.next()
        self.assertEqual(get("a%2Fb").status, 404)
        wait_for("a change passes the balancer at once", watches)
        acknowledged = ["first"]
        killed, deadline = False, time.monotonic() + 60 * PATIENCE
        while len(acknowledged) < 300 and time.monotonic() < deadline:
            key = f"key{len(acknowledged)}"
            response = put(key)
            if response is not None and response.status == 200:
                acknowledged.append(key)
            if len(acknowledged) == 100 and not killed:
                killed = True
                leader.kill()
        self.assertEqual(len(acknowledged), 300, "writes go on with the next leader")
        for key in acknowledged:
            response = get(key)
            self.assertEqual((response.status, response.body), (200, key.encode()))

    def test_haproxy_serves_through_a_failover(self):
        self.serve("haproxy.cfg", ["haproxy", "-db", "-f"])

    def test_nginx_serves_through_a_failover(self):
        self.serve("nginx.conf", ["nginx", "-g", "daemon off; pid nginx.pid; error_log stderr;", "-p", ".", "-c"])


if __name__ == "__main__":
    main()
