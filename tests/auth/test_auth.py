#!/usr/bin/env python3
"""Authentication in a running cluster: a rolling switch to --auth, immediate revocation on all nodes, and rate
limits."""

import base64
import contextlib
import http.client
import json
import os
import random
import socket
import struct
import threading
import time
import unittest

from support import etcd_auth
from support.cluster import PATIENT, Cluster, main, wait_for
from support.commands import run
from support.slow_link import SlowLink
from support.watcher import Watch

ROOT = "0123456789abcdef0123456789abcdef"
AS_ROOT = {"Authorization": "Bearer " + ROOT}


def root_file(cluster):
    path = os.path.join(cluster.directory, "root.token")
    with open(path, "w", opener=lambda name, flags: os.open(name, flags, 0o600), encoding="ascii") as file:
        file.write(ROOT + "\n")
    return ["--auth", f"--root-token-file={path}"]


def ready(cluster):
    """Waits until the node is ready, using the root token.  Polling /status until then would use up a rate limit."""

    def serves():
        with contextlib.suppress(OSError):
            return cluster.nodes[0].request("GET", "/readyz").status == 200

    wait_for("the node serves", serves)
    cluster.headers = AS_ROOT
    cluster.wait_ready()
    cluster.headers = {}


def make_token(node, name, *roles):
    response = node.request("POST", "/auth/tokens", json.dumps({"name": name, "roles": roles}), AS_ROOT)
    assert response.status == 201, response
    return {"Authorization": "Bearer " + response.json()["token"]}


def make_role(node, name, *permissions):
    response = node.request("PUT", f"/auth/roles/{name}", json.dumps({"permissions": permissions}), AS_ROOT)
    assert response.status in (200, 201), response


class Writer(threading.Thread):
    """Writes continuously with a token to random nodes, and retries when a node is down."""

    def __init__(self, nodes, headers):
        super().__init__()
        self.nodes, self.headers = nodes, {**headers, "Content-Type": "application/octet-stream"}
        self.ends, self.done, self.refused = False, 0, []

    def run(self):
        while not self.ends:
            try:
                response = random.choice(self.nodes).request("PUT", f"/kv/app/{self.done % 100}", b"x", self.headers)
            except (OSError, http.client.HTTPException):
                time.sleep(0.01)
                continue
            self.done += response.status == 200
            if response.status in (401, 403):
                self.refused.append(response)


class Rollout(unittest.TestCase):
    def test_auth_is_enabled_by_a_rolling_restart(self):
        with Cluster(3, environment=PATIENT) as cluster:
            cluster.wait_ready()
            first = cluster.nodes[0]
            wait_for(
                "all members are known to support roles",
                lambda: (
                    first.request(
                        "PUT", "/auth/roles/app", '{"permissions":[{"prefix":"app/","access":"write"}]}'
                    ).status
                    == 201
                ),
            )
            token = make_token(first, "writer", "app")
            for node in cluster.nodes:
                wait_for(
                    "a node without auth raises an alarm", lambda node=node: "auth_open" in node.status()["alarms"]
                )
            writer = Writer(cluster.nodes, token)
            writer.start()
            try:
                cluster.headers = AS_ROOT
                for optional in "auth", "":
                    for node in cluster.nodes:
                        done = writer.done
                        self.assertEqual(node.stop(), 0)
                        node.start(*root_file(cluster), f"--optional={optional}")
                        cluster.wait_ready()
                        wait_for("writes go on", lambda done=done: writer.done > done + 20)
                        self.assertEqual("auth_open" in node.status()["alarms"], optional == "auth")
            finally:
                writer.ends = True
                writer.join()
            self.assertEqual(writer.refused, [])
            cluster.headers = {}
            for node in cluster.nodes:
                self.assertEqual(node.request("GET", "/kv/app/1").status, 401)
                self.assertEqual(node.request("GET", "/kv/app/1", headers=token).status, 200)
                self.assertEqual(node.request("GET", "/kv/other", headers=token).status, 403)


class WatchCookie(unittest.TestCase):
    @staticmethod
    def sign_in(node, authorization):
        return (
            node.request("POST", "/watch/cookie", None, {"Authorization": authorization})
            .headers["Set-Cookie"]
            .split(";")[0]
        )

    @staticmethod
    def watch_status(node, cookie, prefix="app/"):
        with Watch(node, {"Cookie": cookie, "Accept": "text/event-stream"}, prefix=prefix) as watch:
            return watch.status

    def assert_only_watches(self, node, cookie, token):
        name, value = cookie.split("=")
        decoded = base64.urlsafe_b64decode(value + "==")
        self.assertEqual(self.watch_status(node, cookie), 200)
        self.assertNotIn(token[-16:].encode(), decoded)
        for headers in {"Cookie": cookie}, {"Authorization": f"Bearer {value}"}:
            self.assertEqual(node.request("GET", "/kv/app/a", None, headers).status, 401)
        for changed in decoded[:-1] + bytes([decoded[-1] ^ 1]), decoded[:8], decoded + bytes(300):
            self.assertEqual(
                self.watch_status(node, f"{name}={base64.urlsafe_b64encode(changed).decode().rstrip('=')}"), 401
            )

    def test_it_is_good_for_watching_only_on_every_node_as_long_as_its_token(self):
        cluster = Cluster(3, environment=PATIENT)
        cluster.extra = root_file(cluster)
        longest_root = "r" * 256
        with open(os.path.join(cluster.directory, "root.token"), "a", encoding="ascii") as file:
            file.write(longest_root + "\n")
        with cluster:
            cluster.headers = AS_ROOT
            leader = cluster.wait_ready()
            cluster.headers = {}
            first, second = (node for node in cluster.nodes if node is not leader)
            self.assertEqual(second.stop(), 0)
            make_role(leader, "app", {"prefix": "app/", "access": "write"})
            token = make_token(leader, "page", "app")["Authorization"].split()[1]
            etcd_auth.call(leader, "UserAdd", ROOT, name=b"user", password=b"pw")
            etcd_auth.call(leader, "UserGrantRole", ROOT, user=b"user", role=b"app")
            tokens = token, etcd_auth.login(leader, b"user", b"pw"), longest_root
            cookies = [self.sign_in(leader, f"Bearer {one}") for one in tokens]
            second.start()
            cluster.headers = AS_ROOT
            cluster.wait_ready()
            cluster.headers = {}
            for node, cookie, one in zip((leader, first, second), cookies, tokens):
                self.assert_only_watches(node, cookie, one)
                self.assertEqual(self.watch_status(second, cookie), 200)
            by_name = self.sign_in(leader, "Basic " + base64.b64encode(f"page:{token}".encode()).decode())
            self.assertEqual([self.watch_status(first, by_name, prefix) for prefix in ("app/", "other/")], [200, 403])

            leader.request("DELETE", "/auth/tokens/page", None, AS_ROOT)
            etcd_auth.call(leader, "UserChangePassword", ROOT, name=b"user", password=b"new")
            root_file(cluster)  # without the longest token
            for cookie in cookies:
                wait_for(
                    "the cookie of a revoked token is refused",
                    lambda cookie=cookie: self.watch_status(leader, cookie) == 401,
                )

    def test_it_counts_against_the_rate_limit_of_its_identity(self):
        cluster = Cluster(1, environment=PATIENT)
        cluster.extra = [*root_file(cluster), "--identity-rate=20"]

        def is_limited(cookie):
            """An EventSource would give up on a 429, so the refusal comes as an event."""
            with Watch(node, {"Cookie": cookie, "Accept": "text/event-stream"}, prefix="app/") as watch:
                self.assertEqual(watch.status, 200)
                return b"rate limit" in watch.response.read1()

        with cluster:
            node = cluster.nodes[0]
            ready(cluster)
            wait_for(
                "it takes roles",
                lambda: (
                    node.request(
                        "PUT", "/auth/roles/app", '{"permissions":[{"prefix":"app/","access":"read"}]}', AS_ROOT
                    ).status
                    == 201
                ),
            )
            greedy, modest = (
                self.sign_in(node, make_token(node, name, "app")["Authorization"]) for name in ("greedy", "modest")
            )
            self.assertEqual([is_limited(greedy), is_limited(modest)], [False, False])
            for _ in range(5):  # a shared limit could admit one request by chance, but hardly five
                wait_for("the greedy browser is limited", lambda: is_limited(greedy), every=0)
                self.assertFalse(is_limited(modest))

    def test_it_expires_with_a_login_token(self):
        node = etcd_auth.start(self, 1, "--auth", "--auth-token-ttl=1s").nodes[0]
        node.cluster.token = None

        def sign_in_in_time():
            token = etcd_auth.login(node, b"root", b"pw")
            return node.request("POST", "/watch/cookie", None, {"Authorization": f"Bearer {token}"}).headers.get_all(
                "Set-Cookie", []
            )

        cookie = wait_for("the browser signs in", sign_in_in_time)[0].split(";")[0]
        wait_for("the cookie expires", lambda: self.watch_status(node, cookie) == 401, every=1.2)  # each use renews it


class Revocation(unittest.TestCase):
    def test_a_revocation_applies_to_the_next_request_on_every_node(self):
        cluster = Cluster(3, environment=PATIENT)
        cluster.extra = root_file(cluster)
        with cluster:
            cluster.headers = AS_ROOT
            cluster.wait_ready()
            nodes = cluster.nodes
            wait_for(
                "all members are known to support roles",
                lambda: (
                    nodes[0]
                    .request("PUT", "/auth/roles/app", '{"permissions":[{"prefix":"app/","access":"write"}]}')
                    .status
                    in (200, 201)
                ),
            )
            cluster.headers = {}
            for i in range(15):

                def expect_on_all_nodes(method, status):
                    for node in random.sample(nodes, 3):
                        body = b'{"value":"1"}' if method == "PUT" else None
                        response = node.request(method, "/kv/app/a", body, token)
                        self.assertEqual(response.status, status, (i, method, node.name, response))

                make_role(random.choice(nodes), "app", {"prefix": "app/", "access": "write"})
                token = make_token(random.choice(nodes), f"short-{i}", "app")
                expect_on_all_nodes("PUT", 200)
                expect_on_all_nodes("GET", 200)
                make_role(random.choice(nodes), "app", {"prefix": "app/", "access": "read"})
                expect_on_all_nodes("PUT", 403)
                expect_on_all_nodes("GET", 200)
                response = random.choice(nodes).request("DELETE", f"/auth/tokens/short-{i}", headers=AS_ROOT)
                self.assertEqual(response.status, 200, response)
                for node in random.sample(nodes, 3):
                    response = node.request(random.choice(("GET", "DELETE")), "/kv/app/a", None, token)
                    self.assertIn(response.status, (401, 429), (i, node.name, response))


class NewToken(unittest.TestCase):
    """A node that has not yet applied a token must not call it invalid, because clients then give up."""

    def setUp(self):
        self.cluster = Cluster(3, environment=PATIENT)
        self.cluster.extra, self.cluster.token = root_file(self.cluster), ROOT
        self.leader = self.enterContext(self.cluster).wait_ready()
        self.node, self.other = self.cluster.followers()
        make_role(self.leader, "app", {"all": True, "access": "write"})

    def expect_new_tokens_to_work(self, name, prepare):
        paths = "/status", "/health", "/kv", "/kv?consistency=stale", "/v3/maintenance/status", "/v3/kv/range"
        for i, path in enumerate(paths * 2):
            body = {"/v3/maintenance/status": "{}", "/v3/kv/range": '{"key":"eA==","serializable":true}'}.get(path)
            prepare()
            with contextlib.closing(self.node.connect()) as connection:
                connection.request("GET", "/livez")
                # The node finds the request and the token's entry at the same moment.
                self.node.pause()
                token = make_token(self.leader, f"{name}-{i}", "app")
                connection.http.request("POST" if body else "GET", path, body, token)
                self.node.resume()
                self.assertEqual(connection.http.getresponse().status, 200, (name, path))

    def test_a_follower_catches_up_first_also_for_an_address_that_is_locked_out(self):
        def is_locked_out():
            return self.node.request("GET", "/status", None, {"Authorization": "Bearer 0123-guess"}).status == 429

        self.expect_new_tokens_to_work("open", lambda: None)
        self.expect_new_tokens_to_work("locked", lambda: wait_for("the address is locked out", is_locked_out))

    def test_a_node_that_cannot_serve_sends_the_client_elsewhere(self):
        self.node.kill()
        token = make_token(self.leader, "new", "app")
        self.leader.kill()
        self.other.kill()
        self.node.start()
        wait_for("the node answers", self.node.status)
        # So many wrong tokens would lock this address out.
        for path in ["/status", "/cluster/info", "/kv/a?consistency=stale", "/health"] * 25:
            response = self.node.request("GET", path, headers=token)
            self.assertEqual(response.status, 503, path)
            self.assertIn("but may be new: this node knows no leader", response.json()["error"]["message"])
        for method in "Status", "Watch":
            (code, message), _ = etcd_auth.by_grpc(self.node, method, token["Authorization"], {})
            self.assertEqual(code, 14, (method, message))
        environment = {**os.environ, "HOLDFAST_TOKEN": token["Authorization"].removeprefix("Bearer ")}
        for command in "status", "doctor":
            ran = run(command, f"--endpoints={self.node.url},{self.other.url}", env=environment)
            self.assertEqual(ran.returncode, 3, ran)
            self.assertRegex(ran.stdout + ran.stderr, "(?s)unknown here.*typing error.*use a root token")
            self.assertRegex(ran.stdout, f"{self.other.http_addr}.*(unreachable|cannot reach)")

        self.other.start()
        wait_for("the node is ready", lambda: self.node.request("GET", "/readyz").status == 200)
        self.assertEqual(self.node.request("GET", "/status", headers=token).status, 200)
        wrong = {"Authorization": token["Authorization"][:-8] + "AAAAAAAA"}
        self.assertEqual(self.node.request("GET", "/status", headers=wrong).status, 401)

    def expect_to_be_sent_elsewhere(self, token):
        for method, path in (
            ("GET", "/kv/a?timeout=100ms"),
            ("GET", "/kv/a?timeout=100ms&consistency=stale"),
            ("PUT", "/kv/a?timeout=100ms"),
            ("GET", "/snapshot?timeout=100ms"),
            ("GET", "/watch?prefix=a"),
            ("GET", "/status"),
        ):
            response = self.node.request(method, path, '{"value":"1"}' if method == "PUT" else None, token)
            self.assertEqual(response.status, 503, (method, path, response))
            self.assertIn("unknown here, but may be new", response.json()["error"]["message"], (method, path))
            self.assertNotIn("stopping", response.json()["error"]["message"], (method, path))

    def test_a_node_whose_leader_hangs_sends_the_client_elsewhere(self):
        token = make_token(self.leader, "new", "app")
        self.other.pause()
        self.leader.pause()
        self.expect_to_be_sent_elsewhere({"Authorization": token["Authorization"][:-8] + "AAAAAAAA"})
        self.leader.resume()
        self.other.resume()

    def test_a_node_that_is_catching_up_sends_the_client_elsewhere(self):
        self.node.kill()
        self.assertEqual(self.leader.put("large", b"x" * 200_000).status, 200)
        token = make_token(self.leader, "new", "app")
        link = self.enterContext(contextlib.closing(SlowLink(self.node)))
        link.size_limit = 4000
        self.node.start(link.flag)
        wait_for("the node knows the leader", lambda: (status := self.node.status()) and status["leader"])
        self.expect_to_be_sent_elsewhere(token)

        environment = {**os.environ, "HOLDFAST_TOKEN": token["Authorization"].removeprefix("Bearer ")}
        ran = run("status", f"--endpoints={self.leader.url}", env=environment)
        self.assertRegex(ran.stdout, rf"(?m)^{self.node.name} +{self.node.http_addr} +refusing")


class RootTokenRotation(unittest.TestCase):
    def test_a_watch_ends_with_its_root_token(self):
        cluster = Cluster(1, environment=PATIENT)
        cluster.extra = root_file(cluster)
        new = {"Authorization": "Bearer another-root-token-0123456789"}
        with cluster:
            node = cluster.nodes[0]
            ready(cluster)
            with Watch(node, AS_ROOT, heartbeat="10m") as old:
                with open(cluster.extra[1].split("=")[1], "w", encoding="ascii") as file:
                    file.write("another-root-token-0123456789\n")
                wait_for(
                    "the old token is refused", lambda: node.request("GET", "/kv/a", headers=AS_ROOT).status == 401
                )
                with Watch(node, new, heartbeat="100ms") as other:
                    self.assertEqual(old.next()["error"]["code"], "unauthenticated")
                    self.assertEqual(node.request("PUT", "/kv/a", '{"value":"1"}', new).status, 200)
                    self.assertEqual(len(other.next()[1]), 1)


class Limits(unittest.TestCase):
    def statuses(self, node, n, headers=None, path="/kv/ready?raw", method="GET", body=None):
        connection = node.connect()
        responses = [connection.request(method, path, body, headers) for _ in range(n)]
        connection.close()
        for response in responses:
            if response.status == 429:
                self.assertEqual(response.code(), "overloaded")
                self.assertGreaterEqual(int(response.headers["Retry-After"]), 1)
        return [response.status for response in responses]

    def test_each_identity_has_its_own_rate_limit(self):
        cluster = Cluster(1, environment=PATIENT)
        cluster.extra = [*root_file(cluster), "--identity-rate=20"]
        with cluster:
            node = cluster.nodes[0]
            ready(cluster)
            wait_for(
                "it takes roles",
                lambda: (
                    node.request(
                        "PUT", "/auth/roles/app", '{"permissions":[{"all":true,"access":"write"}]}', AS_ROOT
                    ).status
                    == 201
                ),
            )
            greedy, modest = make_token(node, "greedy", "app"), make_token(node, "modest", "app")
            wait_for("the greedy one is limited", lambda: 429 in self.statuses(node, 50, greedy), every=0)
            self.assertNotIn(429, self.statuses(node, 10, modest))
            self.assertEqual(set(self.statuses(node, 100, path="/livez")), {200})
            wait_for("it may go on", lambda: node.request("GET", "/kv/a", headers=greedy).status == 404)

    def test_forged_tokens_are_rate_limited_by_client_address(self):
        """Rate-limited requests are only counted in the audit log, and the Host check comes after the limit."""
        cluster = Cluster(1, environment=PATIENT)
        audit = os.path.join(cluster.directory, "audit.log")
        cluster.extra = [*root_file(cluster), "--identity-rate=20", "--request-rate=100", f"--audit-log={audit}"]
        with cluster:
            node = cluster.nodes[0]
            ready(cluster)
            wait_for(
                "it takes roles",
                lambda: (
                    node.request(
                        "PUT", "/auth/roles/app", '{"permissions":[{"all":true,"access":"write"}]}', AS_ROOT
                    ).status
                    == 201
                ),
            )
            valid = make_token(node, "valid", "app")
            self.assertEqual(node.request("GET", "/kv/a", headers=valid).status, 404)
            connection, found, began = node.connect(), [], time.monotonic()

            def allowance():
                """20 requests a second, a burst of as many, and the one that exceeds the limit."""
                return 20 * (time.monotonic() - began + 1) + 1

            def forge():
                forged = f"Bearer hf_{random.getrandbits(64):016x}_{random.getrandbits(170):043x}"
                found.append(connection.request("DELETE", "/kv/" + "%01" * 1000, None, {"Authorization": forged}))
                return len(found) > allowance() + 400

            wait_for("400 requests exceed the limit", forge, every=0)
            self.assertLessEqual(sum(response.status != 429 for response in found), allowance() + 1)
            self.assertEqual(set(self.statuses(node, 10, valid, "/kv/a")), {404})
            wait_for(
                "the limit comes before the Host check",
                lambda: connection.request("GET", "/kv/a", headers={"Host": "a.example"}).status == 429,
                every=0,
            )
            connection.close()
            time.sleep(1.1)
            self.assertEqual(node.request("DELETE", "/kv/a", headers=valid).status, 404)

            def left_out():
                with open(audit, encoding="utf-8") as file:
                    return sum(json.loads(line).get("refusals_left_out", 0) for line in file if line.endswith("\n"))

            wait_for("the audit log counts what it left out", lambda: left_out() > 300)
            self.assertEqual(node.stop(), 0)  # the log is complete
            self.assertLess(os.path.getsize(audit), 2000 * allowance())

    def test_a_client_that_resets_its_connection_is_audited_by_address(self):
        cluster = Cluster(1, environment=PATIENT)
        audit = os.path.join(cluster.directory, "audit.log")
        cluster.extra = [f"--audit-log={audit}"]
        with cluster:
            node = cluster.nodes[0]
            ready(cluster)
            for i in range(20):
                with socket.create_connection(("127.0.0.1", node.http_port)) as connection:
                    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    connection.sendall(
                        f"PUT /kv/reset{i}?raw HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx".encode()
                    )
                    time.sleep(0.002 * (i % 2))
            self.assertEqual(node.put("last", "1").status, 200)

            def lines():
                with open(audit, encoding="utf-8") as file:
                    text = file.read()
                return text if '"last"' in text else None

            found = [json.loads(line) for line in wait_for("the audit log has the last", lines).splitlines()]
            self.assertEqual({line["address"] for line in found}, {"127.0.0.1"})
            self.assertGreater(len(found), 1)

    def test_a_global_rate_limit_applies_to_all_clients(self):
        # In memory, or the large write could be paid for before the disk has stored it.
        with Cluster(1, "--request-rate=20", "--request-bytes=100KiB", "--storage=memory") as cluster:
            node = cluster.nodes[0]
            ready(cluster)
            wait_for("requests are limited", lambda: 429 in self.statuses(node, 50), every=0)
            self.assertEqual(set(self.statuses(node, 100, path="/readyz")), {200})

            def put_large():
                began = time.monotonic()
                return node.request("PUT", "/kv/large?raw", b"x" * 300000).status == 200 and began

            sent_at = wait_for("a large one passes", put_large)
            wait_for("it is paid for", lambda: self.statuses(node, 1) != [429])
            self.assertGreater(time.monotonic() - sent_at, 1.9, "it exceeds the burst by 193 KiB")
            wait_for("requests are served again", lambda: node.request("GET", "/kv/a").status == 404)

    def test_wrong_tokens_are_slowed_down_and_valid_ones_are_not(self):
        cluster = Cluster(1, environment=PATIENT)
        cluster.extra = root_file(cluster)
        with cluster:
            node = cluster.nodes[0]
            ready(cluster)
            wait_for(
                "it takes roles",
                lambda: (
                    node.request(
                        "PUT", "/auth/roles/app", '{"permissions":[{"all":true,"access":"write"}]}', AS_ROOT
                    ).status
                    == 201
                ),
            )
            valid = make_token(node, "valid", "app")
            wrong = {"Authorization": valid["Authorization"][:-8] + "AAAAAAAA"}
            for headers in wrong, {"Authorization": "Bearer 0123456789abcdef-guess"}:
                began = time.monotonic()
                found = self.statuses(node, 50, headers)
                minutes = (time.monotonic() - began) / 60
                self.assertLessEqual(50 - found.count(429), 21 + 20 * minutes, f"20 may fail in a minute: {found}")
            self.assertEqual(set(self.statuses(node, 50, valid)), {200})
            self.assertEqual(node.request("GET", "/status", headers=AS_ROOT).status, 200)


if __name__ == "__main__":
    main()
