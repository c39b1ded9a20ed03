#!/usr/bin/env python3
"""A role's limits on requests and bytes per second, through both APIs and the command line.

A limit of one byte per second makes a test independent of the machine's speed: after one request of LARGE bytes, the
client is refused for hours."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import shutil
import subprocess
import unittest

from support import etcd_auth
from support.auth import ROOT, expect_status, make_token, root_file
from support.cluster import PATIENT, PROGRAM, Cluster, ask, main, wait_for
from support.commands import backup, restore, run
from support.grpc_client import KEEP, RANGE, WATCH, Channel, Status

LARGE = 20000
EVERYTHING = [{"prefix": "", "all": True, "access": "write"}]


def set_limits(node, role, **limits):
    """Returns once every node has applied the change."""
    response = ask(node, "PUT", f"/auth/roles/{role}", {"permissions": EVERYTHING, **limits})
    assert response.status in (200, 201), response
    node.cluster.wait_applied()


def send(node, token, size=0):
    """The message of a refusal, or None."""
    response = node.request("PUT", "/kv/k?raw", b"x" * size, {"Authorization": f"Bearer {token}"})
    assert response.status in (200, 429), response
    return response.json()["error"]["message"] if response.status == 429 else None


def is_limited(node, token):
    send(node, token, LARGE)
    return send(node, token) is not None


def refusal(node, token):
    return wait_for("the client is refused", lambda: send(node, token), every=0)


def secured(n, *flags):
    cluster = Cluster(n, environment=PATIENT)
    cluster.token, cluster.extra = ROOT, ("--auth", f"--root-token-file={root_file(cluster)}", *flags)
    return cluster


class Limits(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(secured(3, "--http-threads=2"))
        cls.node = cls.cluster.wait_ready()
        wait_for("the cluster has the newest version", lambda: cls.node.status()["cluster_version"] >= 3)

    def token(self, name, *roles):
        token = make_token(self.node, name, *roles)["token"]
        self.cluster.wait_applied()
        return token

    def command(self, *words):
        return run(*words, f"--endpoints={self.node.url}", f"--token-file={root_file(self.cluster)}", "--timeout=60s")

    def test_a_change_applies_at_once_on_every_node_to_each_identity(self):
        set_limits(self.node, "team")
        first, second = self.token("first", "team"), self.token("second", "team")
        for limits in {"bytes": 1}, {"bytes": 1 << 40}, {"bytes": 2}, {}:
            set_limits(self.node, "team", **limits)
            for node in self.cluster.nodes:
                self.assertEqual(is_limited(node, first), limits.get("bytes") in (1, 2), limits)
                self.assertIsNone(send(node, second))
        set_limits(self.node, "team", bytes=1)
        self.assertTrue(is_limited(self.node, first))
        set_limits(self.node, "unrelated", bytes=5)
        self.assertIn("--bytes=1 of the role team", send(self.node, first))

    def test_the_highest_limit_applies_and_a_plain_role_lifts_none(self):
        for role, limits in {"plain": {}, "low": {"bytes": 1}, "high": {"bytes": 2}, "fast": {"rate": 1000}}.items():
            set_limits(self.node, role, **limits)
        token = self.token("many", "plain", "low", "high", "fast", "root")
        for role, number in ("high", 2), ("low", 1):
            self.assertTrue(is_limited(self.node, token))
            self.assertIn(f"--bytes={number} of the role {role};", send(self.node, token))
            expect_status(ask(self.node, "DELETE", f"/auth/roles/{role}"), 200)
        self.assertFalse(is_limited(self.node, token))

    def test_the_command_sets_limits_and_the_response_and_doctor_name_them(self):
        shown = "search write:k --rate=1 --bytes=10MiB\n"
        self.assertIn(shown, self.command("role", "set", *shown.split()).stdout)
        self.assertEqual(self.command("role", "show", "search").stdout, shown)
        self.assertIn("--rate=1 of the role search;", refusal(self.node, self.token("indexer", "search")))
        self.assertRegex(self.command("doctor").stdout, r"indexer was refused .*\(limit: --rate=1 of the role search\)")
        status = self.node.request("GET", "/status", None, {"Authorization": f"Bearer {self.token('nosy')}"})
        self.assertIn(b'"limit":"rate"', status.body)
        self.assertNotIn(b"search", status.body)
        self.assertIn("only for", self.command("role", "show", "search", "--rate=1").stderr)

    def test_the_command_keeps_a_limit_until_it_is_lifted(self):
        for words, shown in (
            ("write:k --rate=7", "write:k --rate=7"),
            ("write:k --bytes=1TiB", "write:k --rate=7 --bytes=1TiB"),
            ("read:j", "read:j --rate=7 --bytes=1TiB"),
            ("read:j --rate=none", "read:j --bytes=1TiB"),
            ("read:j --bytes=none", "read:j"),
        ):
            self.assertIn(f"kept {shown}\n", self.command("role", "set", "kept", *words.split()).stdout)

    def test_a_limit_without_permissions_is_explained(self) -> None:
        done = self.command("role", "set", "search", "--rate=100")
        self.assertEqual(done.returncode, 2)
        self.assertRegex(done.stderr, "repeat them .* holdfast role show search ")

    def test_a_repeated_token_create_says_how_to_fill_the_emptied_file(self):
        set_limits(self.node, "twice")
        path = pathlib.Path(self.cluster.directory, "twice.token")
        environment = {"HOLDFAST_ENDPOINTS": self.node.url, "HOLDFAST_TOKEN": ROOT}

        def create():
            with path.open("w") as file:
                words = PROGRAM, "token", "create", "twice", "--role=twice", "--timeout=60s"
                return subprocess.run(
                    words, env=os.environ | environment, stdout=file, stderr=subprocess.PIPE, text=True, check=False
                ).stderr

        create()
        reason, advice = create().rsplit(": holdfast ", 1)
        self.assertIn("the output file is empty now", reason)
        self.assertEqual(self.command(*advice.split()).returncode, 0)
        create()
        self.assertIsNone(send(self.node, path.read_text().strip()))

    def test_whoami_shows_the_highest_limits_of_the_roles_or_else_the_nodes(self):
        with secured(1, "--identity-rate=900", "--identity-bytes=10MiB") as cluster:
            node = cluster.wait_ready()
            wait_for("the cluster has the newest version", lambda: node.status()["cluster_version"] >= 3)
            set_limits(node, "fast", rate=700)
            set_limits(node, "slow", rate=500)
            token = make_token(node, "both", "fast", "slow")["token"]
            shown = run("whoami", f"--endpoints={node.url}", env={"HOLDFAST_TOKEN": token}).stdout
            self.assertRegex(shown, "rate +700 requests a second.*\n +bytes +10.0 MiB a second")

    def test_limits_are_checked_on_both_sides(self):
        for name, most in ("rate", 10**9), ("bytes", 1 << 40):
            for limit, statuses in (0, [400]), (1, [200, 201]), (most, [200]), (most + 1, [400]), ("5", [400]):
                response = self.node.request("PUT", "/auth/roles/edge", json.dumps({"permissions": [], name: limit}))
                self.assertIn(response.status, statuses, (name, limit))

    def test_a_client_at_its_limit_keeps_its_leases_through_both_apis(self):
        set_limits(self.node, "busy", bytes=1)
        token = self.token("holder", "busy")
        lease = ask(self.node, "POST", "/leases", {"ttl": "1h"}).json()["lease"]
        self.assertTrue(is_limited(self.node, token))
        headers = {"Authorization": f"Bearer {token}"}
        expect_status(self.node.request("POST", f"/leases/{lease}/keepalive", None, headers), 200)
        channel = self.enterContext(contextlib.closing(Channel(("127.0.0.1", self.node.http_port))))
        stream = channel.open(KEEP, token=token)
        for _ in range(3):
            self.assertEqual(stream.send(ID=int(lease, 16)).receive()["TTL"], 3600)
        self.assertIsNotNone(send(self.node, token))

    def test_a_holder_at_its_limit_keeps_its_lock_and_sees_its_key_go(self):
        set_limits(self.node, "slow", bytes=1)
        token = self.token("keeper", "slow")
        headers = {"Authorization": f"Bearer {token}"}
        lock = ask(self.node, "POST", f"/locks/{'long' * 100}?ttl=1h").json()
        self.assertTrue(is_limited(self.node, token))

        def renew():
            response = self.node.request("POST", f"/leases/{lock['lease']}/keepalive", None, headers)
            self.assertEqual(response.status, 200)
            return response.json().get("token")

        def check(query=f"prefix={lock['key']}&limit=1&keys_only=1"):
            response = self.node.request("GET", f"/kv?{query}", None, headers)
            return response.json()["count"] if response.status == 200 else response.status

        def attach(first, last):
            puts = [{"type": "set", "key": f"a/{i}", "value": "", "lease": lock["lease"]} for i in range(first, last)]
            expect_status(ask(self.node, "POST", "/batch", {"operations": puts}), 200)

        attach(1, 256)
        self.assertEqual((renew(), check()), (lock["token"], 1))
        attach(256, 257)
        self.assertEqual((renew(), check()), (None, 1))
        for other in (
            "prefix=a/20270109154300&limit=1&keys_only=1",
            f"prefix={lock['key']}&limit=1&keys_only=1&count_only",
            f"prefix={lock['key']}&limit=1",
            f"prefix={lock['key']}&keys_only=1",
        ):
            self.assertEqual(check(other), 429)
        expect_status(ask(self.node, "DELETE", f"/kv/{lock['key']}"), 200)
        self.assertEqual((renew(), check()), (None, 0))
        expect_status(ask(self.node, "DELETE", "/kv?prefix=a/"), 200)
        expect_status(ask(self.node, "PUT", f"/kv/{lock['key']}?lease={lock['lease']}", {"value": ""}), 200)
        self.assertGreater(renew(), lock["token"])
        expect_status(self.node.request("DELETE", f"/locks/{'long' * 100}?lease={lock['lease']}", None, headers), 200)
        other = ask(self.node, "POST", "/locks/other?ttl=1h").json()
        poll = "/locks/other?ttl=1h&wait=5m&poll=100ms"
        resume = self.node.request(
            "POST", poll, None, {"Authorization": f"Bearer {ROOT}", "Idempotency-Key": "w"}
        ).json()["resume"]
        expect_status(self.node.request("POST", f"{poll}&resume={resume}", None, headers), 202)
        expect_status(self.node.request("DELETE", f"/leases/{other['lease']}", None, headers), 200)

    def test_a_user_of_etcd_is_limited_in_an_open_stream_and_edits_keep_the_limit(self):
        etcd_auth.add_user(self.node, b"ann")
        token = etcd_auth.login(self.node, b"ann", b"pw")
        channel = self.enterContext(contextlib.closing(Channel(("127.0.0.1", self.node.http_port))))
        stream = channel.open(WATCH, token=token)
        stream.send(create_request={"key": b"watched"}).receive()
        set_limits(self.node, "ann", bytes=1)
        permission = {"permType": 2, "key": b"other"}
        etcd_auth.call(self.node, "RoleGrantPermission", ROOT, name=b"ann", perm=permission)
        etcd_auth.call(self.node, "RoleRevokePermission", ROOT, role=b"ann", key=b"other")
        self.assertEqual(ask(self.node, "GET", "/auth/roles/ann").json()["bytes"], 1)
        self.assertTrue(is_limited(self.node, token))
        with self.assertRaisesRegex(Status, "too many requests: the limit is --bytes=1 of the role ann"):
            stream.send(create_request={"key": b"watched"}).receive()
        status, _ = etcd_auth.by_grpc(self.node, "Range", token, {"key": b"k"})
        self.assertEqual(status, (8, "etcdserver: too many requests"))
        read = channel.open(RANGE, token=token).send(key=b"k").end()
        self.assertRaises(Status, read.receive)
        self.assertEqual(read.headers["holdfast-limit"], "--bytes=1 of the role ann")


class OneNode(unittest.TestCase):
    def test_refusals_use_up_no_shared_limit_and_the_log_names_the_role(self):
        with secured(1, "--request-bytes=64KiB") as cluster:
            node = cluster.wait_ready()
            set_limits(node, "low", bytes=1)
            greedy, modest = make_token(node, "greedy", "low")["token"], make_token(node, "modest", "root")["token"]
            wait_for("there is room", lambda: send(node, greedy, LARGE) is None)
            with contextlib.closing(node.connect()) as connection:
                for _ in range(1000):
                    response = connection.request("GET", "/kv/k", None, {"Authorization": f"Bearer {greedy}"})
                    self.assertEqual(response.status, 429)
            self.assertIsNone(send(node, modest))
            wait_for("the log names the limit", lambda: 'limit="--bytes=1 of the role low"' in node.log())

    def test_every_command_waits_for_its_turn(self) -> None:
        commands = (
            *("quota set q/ --keys=1", "quota list", "usage --depth=1", "top", "role set r read:r", "role list"),
            *("token list", "member list", "lease list", "whoami", "status", "reload", "defrag"),
        )
        with secured(1) as cluster:
            node = cluster.wait_ready()
            wait_for("the cluster has the newest version", lambda: node.status()["cluster_version"] >= 3)
            set_limits(node, "slow", rate=1)

            def command(number: int) -> None:
                token = make_token(node, f"client{number}", "slow", "root")["token"]
                refusal(node, token)
                environment = os.environ | {"HOLDFAST_ENDPOINTS": node.url, "HOLDFAST_TOKEN": token}
                done = run(*commands[number].split(), "--timeout=60s", env=environment)
                self.assertEqual(done.returncode, 0, (commands[number], done.stderr))
                self.assertNotIn("rate limit", done.stdout + done.stderr)

            with concurrent.futures.ThreadPoolExecutor(len(commands)) as pool:
                list(pool.map(command, range(len(commands))))

    def test_limits_survive_a_crash_and_a_restore(self):
        with secured(1) as cluster:
            node, file = cluster.wait_ready(), os.path.join(cluster.directory, "backup")
            set_limits(node, "low", bytes=1)
            token = make_token(node, "app", "low")["token"]
            self.assertEqual(backup(node, file, f"--token-file={root_file(cluster)}").returncode, 0)
            for is_restored in False, True:
                node.kill()
                if is_restored:
                    shutil.rmtree(node.data)
                    restore(cluster, file)
                node.start()
                self.assertTrue(is_limited(cluster.wait_ready(), token))


if __name__ == "__main__":
    main()
