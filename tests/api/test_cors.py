#!/usr/bin/env python3
"""Cross-origin requests and unknown Host headers are refused unless they are allowed."""

import contextlib
import json
import unittest

from support.cluster import PATIENT, Cluster, Connection, ask, main, wait_for
from support.etcd_auth import call, login
from support.peer_protocol import JOIN

APP = "https://app.example.com"


class CrossOrigin(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(
            1, f"--allow-origin={APP}", "--allow-host=db.example.net,.cluster.local", environment=PATIENT
        ).__enter__()
        cls.node = cls.cluster.wait_ready()

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def ask(self, method="GET", **headers):
        names = {name.replace("_", "-"): value for name, value in headers.items()}
        return self.node.request(method, "/kv/ready?raw", b"" if method == "PUT" else None, names)

    def test_other_origins_can_neither_read_nor_write(self):
        for headers in (
            {"Origin": "https://evil.example.org"},
            {"Origin": "null"},
            {"Sec_Fetch_Site": "cross-site", "Sec_Fetch_Mode": "no-cors"},
            {"Sec_Fetch_Site": "cross-site", "Sec_Fetch_Mode": "navigate"},
            {"Host": "evil.example.org:8001"},
        ):
            for method in "GET", "PUT":
                response = self.ask(method, **headers)
                self.assertEqual((response.status, response.code()), (403, "forbidden"), headers)
                self.assertNotIn("Access-Control-Allow-Origin", response.headers)

    def test_other_sites_may_link_only_to_what_shows_no_data(self):
        link = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}
        typed = link | {"Sec-Fetch-Site": "none"}
        prefetch = typed | {"Sec-Purpose": "prefetch"}
        for path in "/", "/ui", "/metrics", "/health", "/version":
            self.assertEqual(self.node.request("GET", path, None, link).status, 200, path)
        for path in "/kv/absent", "/watch?wait=1ms", "/snapshot", "/snapshot/entries?stored&after=1":
            self.assertEqual(self.node.request("GET", path, None, link).status, 403, path)
            self.assertNotEqual(self.node.request("GET", path, None, typed).status, 403, path)
            self.assertEqual(self.node.request("GET", path, None, prefetch).status, 403, path)

    def test_a_browser_may_not_use_a_disguise_for_localhost(self):
        for host in "0.0.0.0:8001", "[::]:8001", "[::ffff:7f00:1]:8001", "ip6-localhost", "laptop:8001", "a.internal":
            self.assertEqual(self.ask(Host=host, User_Agent="Mozilla/5.0").status, 403, host)
            self.assertEqual(self.ask(Host=host, User_Agent="curl/8").status, 200, host)
            # A proxy has received this request by TLS.
            self.assertEqual(self.ask(Host=host, User_Agent="Mozilla/5.0", Sec_Fetch_Site="none").status, 200, host)
        for host in "localhost:8001", "a.localhost", "127.0.0.2", "[::1]:8001", "db.example.net":
            self.assertEqual(self.ask(Host=host, User_Agent="Mozilla/5.0").status, 200, host)

    def test_an_allowed_origin_may_read_responses(self):
        response = self.ask(Origin=APP)
        self.assertEqual(response.status, 200)
        self.assertEqual(response.headers["Access-Control-Allow-Origin"], APP)
        self.assertEqual(response.headers["Vary"], "Origin")
        self.assertNotIn("Access-Control-Allow-Credentials", response.headers)

    def test_preflight_succeeds_only_for_an_allowed_origin(self):
        asked = {"Access_Control_Request_Method": "PUT", "Access_Control_Request_Headers": "content-type"}
        response = self.ask("OPTIONS", Origin=APP, **asked)
        self.assertEqual((response.status, response.headers["Access-Control-Allow-Methods"]), (204, "*"))
        self.assertEqual(self.ask("OPTIONS", Origin="https://evil.example.org", **asked).status, 403)

    def test_allowed_host_names_are_served(self):
        for host in "db.example.net", "holdfast-0.holdfast.cluster.local:8001", "localhost", "127.0.0.1":
            self.assertEqual(self.ask(Host=host).status, 200, host)

    def test_etcd_clients_may_use_any_name_but_pages_may_not(self):
        name = {"Host": "etcd.example.org:2379"}
        for path in "/version", "/health", "/livez", "/metrics":
            self.assertNotEqual(self.node.request("GET", path, None, name).status, 403, path)
        for path in "/stats", "/status", "/kv":
            self.assertEqual(self.node.request("GET", path, None, name).status, 403, path)
        self.assertEqual(self.node.request("POST", "/v3/kv/range", b'{"key":"YQ=="}', name).status, 200)
        response = self.node.request(
            "POST", "/v3/kv/range", b'{"key":"YQ=="}', {**name, "Origin": "http://" + name["Host"]}
        )
        self.assertEqual(response.status, 403)
        self.assertIn(b"--allow-host", response.body)
        wait_for("the log names a flag", lambda: "with --allow-" in self.node.log())

    def test_monitoring_works_under_any_name_after_auth_enable(self):
        cluster = Cluster(1, environment=PATIENT)
        plain_port = cluster.ports.take()
        cluster.extra = [f"--http-plain=127.0.0.1:{plain_port}"]
        node = self.enterContext(cluster).wait_ready()
        call(node, "UserAdd", name=b"root", password=b"pw")
        call(node, "UserGrantRole", user=b"root", role=b"root")
        call(node, "AuthEnable")
        name, token = {"Host": "etcd.example.org"}, login(node, b"root", b"pw")
        with contextlib.closing(Connection(plain_port)) as plain:
            for path, status in ("/metrics", 200), ("/health", 200), ("/kv", 404):
                self.assertEqual(plain.request("GET", path, None, name).status, status, path)
        for path in "/health", "/health?serializable=true":
            self.assertEqual(node.request("GET", path, None, name).json(), {"healthy": True, "health": "true"})
        guesses = [{"Authorization": "Basic eDp5"}, {"Authorization": f"Bearer {token[:20]}{'A' * 43}"}]
        self.assertEqual([node.request("GET", "/health", None, guess).status for guess in guesses], [401, 401])
        wait_for(
            "guesses are limited",
            lambda: 429 in [node.request("GET", "/health", None, guess).status for guess in guesses * 20],
        )
        self.assertEqual(node.request("GET", "/health").status, 200)
        self.assertIn("alarms", node.request("GET", "/health", None, {"Authorization": f"Bearer {token}"}).json())

    def test_refusals_of_what_etcd_serves_without_an_identity_name_the_flag(self):
        with Cluster(1, "--auth") as cluster:
            node = cluster.nodes[0]
            wait_for("the node serves", lambda: "serving clients" in node.log())
            self.assertEqual(node.request("POST", "/v3/cluster/member/list", b"{}").status, 400)
            wait_for("the log names the flag", lambda: "--open-discovery" in node.log())
            for path, flag in ("/version", "--open-discovery"), ("/metrics", "--http-plain"), ("/kv", "--token-file"):
                response = node.request("GET", path, None, {"Host": "etcd.example.org"})
                self.assertEqual(response.status, 401)
                self.assertIn(flag, response.json()["error"]["hint"])


class RaftPort(unittest.TestCase):
    """It asks for no token, so on localhost only the refusal of web pages keeps them from joining the cluster."""

    def send(self, node, path, **headers):
        with contextlib.closing(Connection(node.raft_port)) as connection:
            return connection.request("POST", path, json.dumps(JOIN), headers)

    def assert_refuses_pages(self, node):
        for path in "/cluster/members", "/raft/control", "/raft/bulk", "/raft/survivor", "/raft/answer":
            # After DNS rebinding, the page has the same origin as the port.
            for origin in "https://evil.example.org", "null", APP, f"http://{node.raft_addr}":
                self.assertEqual(self.send(node, path, Origin=origin).status, 403, (path, origin))

    def test_a_member_refuses_every_page(self):
        node = self.enterContext(Cluster(1, f"--allow-origin={APP}", environment=PATIENT)).wait_ready()
        self.assert_refuses_pages(node)
        self.assertEqual(len(ask(node, "GET", "/cluster/members").json()["members"]), 1)
        self.assertEqual(self.send(node, "/cluster/members").status, 200)

    def test_a_node_that_waits_to_join_refuses_every_page(self):
        cluster = Cluster(1)
        cluster.extra = [f"--join=127.0.0.1:{cluster.ports.take()}"]
        node = self.enterContext(cluster).nodes[0]

        def is_waiting():
            with contextlib.suppress(ConnectionError):
                return self.send(node, "/").status == 503
            return False

        wait_for("the node listens", is_waiting)
        self.assert_refuses_pages(node)


if __name__ == "__main__":
    main()
