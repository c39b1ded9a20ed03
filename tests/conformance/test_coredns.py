#!/usr/bin/env python3
"""CoreDNS serves the instances that `holdfast announce` lists, with the text of the discovery recipe."""

import http.server
import os
import pathlib
import re
import subprocess
import threading
import unittest

from programs import main_isolated, report, run
from secured import administer, create_token, secured_cluster, urls

from support.cluster import wait_for
from support.commands import Program
from support.etcd_programs import need, running
from support.guides import PATH, Page, ReadmeCluster

PAGE, HEADING = Page("docs/recipes/discovery.md"), "Find instances through DNS"
COREFILE, ANNOUNCE, LOOK_UP = PAGE.commands(HEADING)
(SHOWN,) = PAGE.outputs(HEADING)
ADDRESSES = LOOK_UP.splitlines()[0]


class Health(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(self.server.status)
        self.end_headers()

    def log_message(self, *_):
        pass


def output_of(script):
    """dig fails until CoreDNS listens."""
    return subprocess.run(["bash", "-c", script], capture_output=True, text=True, check=False).stdout


def wait_for_addresses(*expected):
    wait_for(f"DNS has {expected}", lambda: sorted(output_of(ADDRESSES).split()) == list(expected), every=0.2)


class CoreDns(unittest.TestCase):
    def setUp(self):
        need("coredns", "dig", "curl")

    def start_coredns(self, cluster, corefile):
        pathlib.Path(cluster.directory, "Corefile").write_text(corefile)
        self.enterContext(running(["coredns"], cwd=cluster.directory))

    def start_instance(self, cluster, number):
        """A web server at the recipe's address, which this test's network namespace provides, and its announcer."""
        address = f"10.0.0.{number}"
        run("ip", "address", "add", f"{address}/32", "dev", "lo")
        server = self.enterContext(http.server.ThreadingHTTPServer((address, 80), Health))
        server.status = 200
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        command = ANNOUNCE.replace("10.0.0.1", address).replace("web1", f"web{number}")
        endpoints = cluster.localize("localhost:8001,localhost:8002,localhost:8003")
        environment = {**os.environ, "PATH": PATH, "HOLDFAST_ENDPOINTS": endpoints}
        self.addCleanup(Program(environment, "bash", "-c", f"exec {command}").end)
        return server

    def test_dns_follows_the_health_of_the_instances_through_a_failover_and_an_outage(self):
        cluster = self.enterContext(ReadmeCluster())
        self.start_coredns(cluster, cluster.localize(COREFILE))
        first = self.start_instance(cluster, 1)
        wait_for("dig prints what the page shows", lambda: output_of(LOOK_UP) == SHOWN, every=0.2)
        self.assertRegex(output_of(ADDRESSES.replace("+short", "")), r"\s5\s+IN\s+A\s+10\.0\.0\.1")

        leader = cluster.wait_leader()
        leader.kill()
        self.start_instance(cluster, 2)
        wait_for_addresses("10.0.0.1", "10.0.0.2")
        first.status = 503
        wait_for_addresses("10.0.0.2")
        first.status = 200
        wait_for_addresses("10.0.0.1", "10.0.0.2")

        cluster.wait_leader().kill()
        patient = ADDRESSES.replace("+short", "+timeout=60")
        wait_for("CoreDNS answers SERVFAIL", lambda: "status: SERVFAIL" in output_of(patient), every=0.2)
        leader.launch(leader.process.args[len(cluster.wrapper) :])
        wait_for_addresses("10.0.0.1", "10.0.0.2")
        report(f"{run('coredns', '-version').split()[0]}: A and SRV records of announced keys, and a failover")

    def test_a_token_works_as_the_password_of_etcds_go_client(self):
        cluster = self.enterContext(secured_cluster())
        token = create_token(cluster, "coredns", "read:/dns/")
        lines = f"endpoint {' '.join(urls(cluster))}\ntls ca.crt\ncredentials coredns {token}"
        self.start_coredns(cluster, re.sub("endpoint .*", lines, COREFILE))
        administer(cluster, "put", "/dns/internal/service/web/web1", '{"host":"10.0.0.1"}')
        wait_for_addresses("10.0.0.1")
        cluster.wait_leader().kill()
        administer(cluster, "put", "/dns/internal/service/web/web2", '{"host":"10.0.0.2"}')
        wait_for_addresses("10.0.0.1", "10.0.0.2")
        administer(cluster, "token", "delete", "coredns")
        wait_for_addresses()


if __name__ == "__main__":
    main_isolated()
