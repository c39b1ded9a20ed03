#!/usr/bin/env python3
"""The example configurations work: a cluster behind a real load balancer serves while its leader dies."""

import contextlib
import http.client
import shutil
import unittest

from support import ram_disk
from support.balancer import Balancer, serve_with_tls
from support.cluster import STABLE_LEADER, Cluster, main, wait_for
from support.watcher import Watch

setUpModule = ram_disk.use_in_module
HAPROXY = ["haproxy", "-db", "-f"]
NGINX = ["nginx", "-g", "daemon off; pid nginx.pid; error_log stderr;", "-p", ".", "-c"]


class LoadBalancers(unittest.TestCase):
    def serve(self, example, command):
        if shutil.which(command[0]) is None:
            self.skipTest(f"{command[0]} is not installed")
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_ready()
            balancer = Balancer(cluster, example, command)
            try:
                balancer.check_all_protocols(self)
                self.outlive_the_leader(cluster, leader, balancer)
            finally:
                balancer.close()

    def outlive_the_leader(self, cluster, leader, balancer):
        def put(key):
            try:
                return balancer.request("PUT", f"/kv/{key}?raw", key.encode())
            except (OSError, http.client.HTTPException):
                return None

        def serves(key="first"):
            response = put(key)
            return response is not None and response.status == 200

        wait_for("a write passes the balancer", serves)

        def get(key):
            """A balancer takes nodes out of service during an election."""

            def answered():
                response = balancer.request("GET", f"/kv/{key}?raw")
                return response.status < 500 and response

            return wait_for("a read passes the balancer", answered)

        def watches():
            with Watch(balancer, key="first") as watch:
                return watch.status == 200 and serves() and watch.next()

        self.assertEqual(get("a%2Fb").status, 404)
        wait_for("a change passes the balancer at once", watches)
        acknowledged = ["first"]
        for i in range(1, 300):
            if i == 100:
                leader.kill()
            key = f"key{i}"
            wait_for(f"{key} is written", lambda: serves(key))
            acknowledged.append(key)
        for key in acknowledged:
            response = get(key)
            self.assertEqual((response.status, response.body), (200, key.encode()))

    def wait_beyond_the_timeout(self, example, command):
        """The balancer's timeout for a silent node is cut from 70 seconds to one."""
        if shutil.which(command[0]) is None:
            self.skipTest(f"{command[0]} is not installed")
        with Cluster(1) as cluster:
            cluster.wait_ready()
            with contextlib.closing(
                Balancer(cluster, example, command, lambda text: text.replace(" 70s", " 1s"))
            ) as balancer:

                def waits():
                    with contextlib.suppress(OSError):
                        return (
                            balancer.request(
                                "POST", "/batch?wait=2s", '{"operations":[{"type":"pop","prefix":"jobs/"}]}'
                            ).status
                            == 200
                        )

                wait_for("a request waits to its end", waits)

    def test_haproxy_serves_through_a_failover(self):
        self.serve("haproxy.cfg", HAPROXY)

    def test_haproxy_lets_a_request_wait(self):
        self.wait_beyond_the_timeout("haproxy.cfg", HAPROXY)

    def test_nginx_lets_a_request_wait(self):
        self.wait_beyond_the_timeout("nginx.conf", NGINX)

    def test_haproxy_passes_all_protocols_with_tls(self):
        if shutil.which("haproxy") is None:
            self.skipTest("haproxy is not installed")
        serve_with_tls(self, "haproxy-tls.cfg", HAPROXY)

    def test_nginx_serves_through_a_failover(self):
        self.serve("nginx.conf", NGINX)


if __name__ == "__main__":
    main()
