#!/usr/bin/env python3
"""Quotas by prefix as users see them, at a follower: REST, etcd's API, the command line, doctor and the metrics."""

import base64
import contextlib
import json
import shutil
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor

from support import ram_disk
from support.auth import ROOT, expect_status, make_token, root_file, set_role
from support.cluster import HANG_S, PATIENT, TOP, Cluster, SharedCluster, ask, holdfast, main, series, wait_for
from support.commands import run
from support.grpc_client import PUT, TXN, Channel, Status

setUpModule = ram_disk.use_in_module

FAILED_PRECONDITION = 9
REFUSALS = 'holdfast_http_errors_total{error="quota_exceeded"}'


class Quotas(SharedCluster):
    @classmethod
    def start(cls):
        cls.cluster.extra = "--auth", f"--root-token-file={root_file(cls.cluster)}"
        cls.cluster.token = ROOT
        leader = cls.cluster.start().wait_ready()
        cls.tokens = {"root": ROOT}
        for name, permission in {
            "team": {"prefix": "team/", "access": "write"},
            "part": {"prefix": "team/part/", "access": "write"},
            "sender": {"prefix": "team/", "access": "write-only"},
            "other": {"prefix": "other/", "access": "write"},
            "operator": {"admin": ["operate"]},
        }.items():
            set_role(leader, name, permission)
            cls.tokens[name] = make_token(leader, name, name)["token"]

    def setUp(self):
        self.node = self.cluster.followers()[0]

    def tearDown(self):
        def remove(quota):
            name = base64.b64decode(quota["prefix_b64"]) if "prefix_b64" in quota else quota["prefix"].encode()
            expect_status(self.ask("root", "DELETE", "/quotas/%" + name.hex("%")), 200)

        with ThreadPoolExecutor(16) as pool:
            list(pool.map(remove, self.listed("root")))
        for prefix in "team/", "other/":
            self.ask("root", "DELETE", "/kv?prefix=" + prefix)

    def ask(self, who, method, path, body=None):
        return ask(self.node, method, path, body, headers={"Authorization": "Bearer " + self.tokens[who]})

    def put(self, who, key, value=""):
        return self.ask(who, "PUT", "/kv/" + key, {"value": value})

    def limit(self, prefix, **limits):
        return self.ask("operator", "PUT", "/quotas/" + prefix, limits)

    def listed(self, who):
        return expect_status(self.ask(who, "GET", "/quotas"), 200)["quotas"]

    def command(self, who, *words):
        return run(words[0], f"--endpoints={self.node.url}", *words[1:], env={"HOLDFAST_TOKEN": self.tokens[who]})

    def fill(self):
        """Leaves team/ with two keys of two, and 172 bytes."""
        for key in "team/a", "team/b":
            self.put("team", key)
        expect_status(self.limit("team/", max_keys=2), 201)

    def test_a_quota_is_set_replaced_and_removed_by_an_operator(self):
        self.put("team", "team/a", "1234")
        quota = {"prefix": "team/", "bytes": 90, "keys": 1, "max_bytes": 1000, "max_keys": None}
        self.assertEqual(expect_status(self.limit("team/", max_bytes=1000), 201), quota)
        quota |= {"max_bytes": None, "max_keys": 5}
        self.assertEqual(expect_status(self.limit("team/", max_keys=5), 200), quota)
        for method, body in ("PUT", {"max_keys": 6}), ("DELETE", None):
            self.assertEqual(self.ask("team", method, "/quotas/team/", body).code(), "forbidden")
        self.assertEqual(expect_status(self.ask("team", "GET", "/quotas/team/"), 200), quota)
        self.assertEqual(self.ask("operator", "DELETE", "/quotas/team").code(), "no_such_quota")
        expect_status(self.ask("operator", "DELETE", "/quotas/team/"), 200)
        self.assertEqual(self.listed("operator"), [])

    def test_an_invalid_quota_is_refused_with_what_would_be_right(self):
        self.limit("team/", max_keys=1)
        for prefix, limits, code, text in (
            ("", {"max_keys": 1}, "bad_request", "--quota"),
            ("x" * 257, {"max_keys": 1}, "too_large", "256 bytes"),
            ("x", {}, "bad_request", "or both"),
            ("x", {"max_keys": 0}, "bad_request", "at least 1"),
            ("te", {"max_keys": 1}, "quota_overlap", '"team/"'),
            ("team/a", {"max_keys": 1}, "quota_overlap", '"team/"'),
        ):
            error = self.limit(prefix, **limits).json()["error"]
            self.assertEqual(error["code"], code)
            self.assertIn(text, error["message"] + error["hint"])

    def test_there_are_at_most_a_thousand(self):
        with ThreadPoolExecutor(16) as pool:
            statuses = pool.map(lambda i: self.limit(f"{i}/".rjust(256, "x"), max_keys=1).status, range(1000))
            self.assertEqual(set(statuses), {201})
        self.assertIn("at most 1000 quotas", expect_status(self.limit("more/", max_keys=1), 413)["error"]["message"])
        self.assertEqual(len(self.command("operator", "quota", "list").stdout.splitlines()), 1001)

    def test_the_error_names_the_prefix_its_use_and_its_limit(self):
        self.fill()
        sets = [{"type": "set", "key": key, "value": ""} for key in ("other/a", "team/c")]
        for response in self.put("team", "team/c"), self.ask("root", "POST", "/batch", {"operations": sets}):
            error = expect_status(response, 409)["error"]
            self.assertEqual(
                (error["code"], error["retryable"], error["outcome"], error.get("operation")),
                ("quota_exceeded", False, "not_applied", None),
            )
            self.assertIn('"team/", which uses 2 of 2 keys', error["message"])
            self.assertIn("holdfast quota set", error["hint"])
        self.limit("team/", max_bytes=200)
        self.assertIn("172 of 200 bytes", self.put("team", "team/c").json()["error"]["message"])
        expect_status(self.put("other", "other/a"), 200)
        self.assertEqual(self.node.status()["alarms"], [])

    def test_the_error_says_how_much_the_write_needs(self):
        self.fill()
        sets = [{"type": "set", "key": f"team/{i}", "value": ""} for i in range(3)]
        swap = {"operations": [*sets, {"type": "delete", "key": "team/a"}]}
        self.assertIn("needs room for 2 more keys", self.ask("team", "POST", "/batch", swap).json()["error"]["message"])
        self.limit("team/", max_bytes=200)
        for size in 100, 10_000:
            message = self.put("team", "team/a", "x" * size).json()["error"]["message"]
            self.assertIn(f"needs room for {size} more bytes", message)
        self.assertNotIn("needs", self.put("sender", "team/a", "x" * 100).json()["error"]["message"])

    def test_a_revert_is_refused_like_any_write(self):
        revision = self.put("team", "team/old").json()["revision"]
        self.ask("team", "DELETE", "/kv/team/old")
        self.fill()
        response = self.ask("team", "POST", "/revert", {"key": "team/old", "to": revision})
        self.assertIn("2 of 2 keys", expect_status(response, 409)["error"]["message"])

    def test_a_preview_is_refused_exactly_where_the_revert_is(self):
        for prefix in "team/x/", "other/", "team/y/":
            sets = [{"type": "set", "key": f"{prefix}{i}", "value": ""} for i in range(1000)]
            full = expect_status(self.ask("root", "POST", "/batch", {"operations": sets}), 200)["revision"]
        deleted = self.ask("root", "DELETE", "/kv?prefix=team/").json()["revision"]
        self.ask("root", "DELETE", "/kv?prefix=other/")
        self.put("team", "team/z")
        self.limit("other/", max_keys=1000)
        for who, body, most, code in (
            ("team", {"prefix": "team/", "undo": deleted}, 2000, "quota_exceeded"),
            ("part", {"prefix": "team/part/", "to": full}, 1, None),
            ("team", {"key": "team/x/0", "to": full}, 1, "quota_exceeded"),
            ("root", {"prefix": "", "to": full}, 1999, "quota_exceeded"),
            ("root", {"prefix": "", "to": full}, 2000, None),  # it also deletes team/z
        ):
            self.limit("team/", max_keys=most)
            headers = {"Authorization": "Bearer " + self.tokens[who], "Holdfast-All-Keys": "true"}
            preview, real = (
                ask(self.node, "POST", "/revert", body | {"dry_run": dry_run}, headers=headers).json().get("error")
                for dry_run in (True, False)
            )
            self.assertEqual(preview and preview["code"], code, body)
            self.assertEqual(preview and preview["message"], real and real["message"], body)

    def test_a_preview_does_not_name_a_quota_that_the_client_may_not_list(self):
        self.put("part", "team/part/a")
        deleted = self.ask("part", "DELETE", "/kv/team/part/a").json()["revision"]
        self.fill()
        ran = self.command("part", "revert", "team/part/a", f"--undo={deleted}", "--dry-run")
        self.assertEqual(ran.returncode, 1)
        self.assertIn("would exceed the quota of its prefix", ran.stderr)

    def test_a_client_learns_only_of_the_quotas_whose_keys_it_may_read(self):
        self.fill()
        self.limit("other/", max_keys=7)
        for who, prefixes in (
            ("operator", ["other/", "team/"]),
            ("team", ["team/"]),
            ("other", ["other/"]),
            ("part", []),
            ("sender", []),
        ):
            self.assertEqual([quota["prefix"] for quota in self.listed(who)], prefixes)
        self.assertEqual(self.ask("other", "GET", "/quotas/team/").body, self.ask("other", "GET", "/quotas/no/").body)
        for node in self.cluster.nodes:
            self.node = node
            for who in "part", "sender":
                error = expect_status(self.put(who, "team/part/c"), 409)["error"]
                self.assertNotRegex(json.dumps(error), r"team|\d")
            self.assertNotIn("team/", self.node.log())

    def test_etcds_api_reports_neither_an_outage_nor_a_full_cluster(self):
        self.fill()
        put = {"key": b"team/part/c"}
        with contextlib.closing(Channel(("127.0.0.1", self.node.http_port))) as channel:
            for who, method, message, text in (
                ("team", PUT, put, "2 of 2 keys; it needs room for 1 more key; delete keys"),
                (
                    "team",
                    TXN,
                    {"success": [{"request_put": put}]},
                    "2 of 2 keys; it needs room for 1 more key; delete keys",
                ),
                ("part", PUT, put, "the quota of its prefix; delete keys"),
            ):
                stream = channel.open(method, token=self.tokens[who])
                stream.send(**message).end()
                with self.assertRaises(Status) as raised:
                    stream.receive()
                self.assertEqual(raised.exception.args[0], FAILED_PRECONDITION)
                self.assertIn(text, raised.exception.args[1])
        response = self.ask("team", "POST", "/v3/kv/put", {"key": base64.b64encode(b"team/c").decode()})
        self.assertEqual(expect_status(response, 400)["code"], FAILED_PRECONDITION)
        self.assertNotIn("alarms", expect_status(self.ask("root", "POST", "/v3/maintenance/alarm", {}), 200))

    def test_clients_do_not_retry(self):
        def refusals():
            return sum(series(node.request("GET", "/metrics").body.decode())[REFUSALS] for node in self.cluster.nodes)

        self.fill()
        before = refusals()
        with self.cluster.client() as db, self.assertRaises(holdfast.Error) as raised:
            db.put("team/c", "")
        self.assertEqual((raised.exception.code, type(raised.exception)), ("quota_exceeded", holdfast.Error))
        ran = self.command("team", "put", "team/c", "x")
        self.assertEqual(ran.returncode, 1)
        self.assertIn("2 of 2 keys; it needs room for 1 more key; delete keys", ran.stderr)
        self.assertEqual(refusals() - before, 2)
        if shutil.which("node"):
            script = f"""import {{ Client }} from "{TOP}/clients/javascript/src/node.js";
                await new Client("{self.node.url}", {{ token: "{ROOT}" }}).put("team/c", "")
                    .catch(error => console.log(error.code));"""
            printed = subprocess.check_output(["node", "--input-type=module"], input=script, text=True, timeout=HANG_S)
            self.assertEqual((printed, refusals() - before), ("quota_exceeded\n", 3))

    def test_a_large_prefix_is_exact_when_the_response_comes(self):
        with self.node.client(timeout=40) as db:
            for i in range(0, 30_000, 5000):
                db.batch([holdfast.op.put(f"team/{key:05}", "") for key in range(i, i + 5000)])
        response = self.ask("operator", "PUT", "/quotas/team/?timeout=60s", {"max_keys": 1})
        self.assertEqual(
            expect_status(response, 201),
            {"prefix": "team/", "bytes": 2_700_000, "keys": 30_000, "max_bytes": None, "max_keys": 1},
        )
        self.ask("operator", "DELETE", "/quotas/team/")
        ran = self.command("operator", "quota", "set", "team/", "--keys=1", "--output=json")
        self.assertEqual(json.loads(ran.stdout), response.json())

    def test_the_commands_show_each_team(self):
        for key in "team/a", "team/part/b", "other/a":
            self.put("root", key)
        heading = "      SIZE    MAX SIZE      KEYS  MAX KEYS      USED  PREFIX\n"
        team = "     177 B     1.0 GiB         2         4       50%  team/\n"
        ran = self.command("operator", "quota", "set", "team/", "--bytes=1GiB", "--keys=4")
        self.assertEqual(ran.stdout, heading + team)
        self.command("operator", "quota", "set", "--percent", "%FF%00", "--keys=9007199254740991")
        self.assertEqual(self.command("team", "quota", "list").stdout, heading + team)
        self.assertEqual(self.listed("root")[1]["max_keys"], 2**53 - 1)
        self.assertRegex(self.command("operator", "quota", "--percent").stdout, "0%  %FF%00\n$")
        self.assertRegex(
            self.command("root", "usage", "--depth=1").stdout,
            f"^.* in 4 keys\n\n{heading} +87 B +- +1 +- +-  other/\n{team} .* 1 +- +-  \\(other keys\\)\n$",
        )
        ran = self.command("team", "usage", "--depth=1", "--output=json", "--max-stale=1h")
        self.assertEqual(
            json.loads(ran.stdout)["by_prefix"],
            [{"prefix": "team/", "keys": 2, "bytes": 177, "max_bytes": 2**30, "max_keys": 4}],
        )
        self.assertEqual([self.command("operator", "quota", "delete", "team/").returncode for _ in "12"], [0, 1])
        for words in ("set", "team/"), ("set", "", "--keys=1"), ("list", "--keys=1"), ("delete",):
            self.assertEqual(self.command("operator", "quota", *words).returncode, 2, words)

    def test_the_command_keeps_a_limit_that_it_omits(self):
        most = 2**53 - 1
        for flag, wanted in (f"--keys={most}", (None, most)), ("--bytes=1KiB", (1024, most)), ("--keys=5", (1024, 5)):
            self.assertEqual(self.command("operator", "quota", "set", "team/?", flag).returncode, 0)
            self.assertEqual([(quota["max_bytes"], quota["max_keys"]) for quota in self.listed("root")], [wanted])

    def test_the_command_lifts_a_limit_but_not_the_last(self):
        self.limit("team/", max_bytes=1024, max_keys=5)
        self.assertIn("write none", self.command("operator", "quota", "set", "team/", "--keys=0").stderr)
        self.assertEqual(self.command("operator", "quota", "set", "team/", "--keys=none").returncode, 0)
        ran = self.command("operator", "quota", "set", "team/", "--bytes=none")
        self.assertEqual((ran.returncode, "holdfast quota delete" in ran.stderr), (2, True), ran.stderr)
        self.assertEqual([(quota["max_bytes"], quota["max_keys"]) for quota in self.listed("root")], [(1024, None)])

    def test_a_refused_command_says_what_to_type(self):
        revision = self.put("team", "team/a").json()["revision"]
        self.assertIn("add the key or --prefix", self.command("team", "revert", f"--undo={revision}", "--yes").stderr)
        self.assertEqual(self.command("team", "revert", f"--undo={revision}", "--prefix=team/", "--yes").returncode, 0)
        self.assertIn("it needs admin:operate;", self.command("team", "quota", "delete", "team/").stderr)

    def test_doctor_names_a_quota_that_is_nearly_full(self):
        def findings(who):
            self.cluster.wait_applied()
            return [line for line in self.command(who, "doctor").stdout.splitlines() if " quota: " in line]

        self.put("team", "team/a", "1234")
        self.limit("team/", max_bytes=101)
        self.assertEqual(findings("operator"), [])
        self.limit("team/", max_bytes=100)
        (line,) = findings("operator")
        self.assertRegex(line, '^warning .*"team/" has used 90% .*90 B of 100 B.*holdfast usage -- team/$')
        self.assertEqual(findings("other"), [])

    def test_only_an_operators_metrics_name_the_prefixes(self):
        def scrape(who):
            return self.ask(who, "GET", "/metrics").body.decode()

        self.fill()
        wait_for("the follower has the quota", lambda: series(scrape("other"))["holdfast_prefix_quotas"] == 1)
        self.assertEqual(series(scrape("other"))["holdfast_prefix_quota_fullest_percent"], 100)
        self.assertNotIn("team/", scrape("other"))
        self.limit("%22%FF%25", max_bytes=9)
        self.assertEqual(
            {name: value for name, value in series(scrape("operator")).items() if "prefix=" in name},
            {
                'holdfast_prefix_quota_used{prefix="%22%FF%25",resource="bytes"}': 0,
                'holdfast_prefix_quota_used{prefix="%22%FF%25",resource="keys"}': 0,
                'holdfast_prefix_quota_limit{prefix="%22%FF%25",resource="bytes"}': 9,
                'holdfast_prefix_quota_used{prefix="team/",resource="bytes"}': 172,
                'holdfast_prefix_quota_used{prefix="team/",resource="keys"}': 2,
                'holdfast_prefix_quota_limit{prefix="team/",resource="keys"}': 2,
            },
        )


class ClusterQuota(unittest.TestCase):
    def test_a_preview_is_refused_where_the_revert_is(self):
        with Cluster(1, "--quota=1MiB", environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            node.put("old", bytes(600_000))
            deleted = ask(node, "DELETE", "/kv/old").json()["revision"]
            node.put("new", bytes(600_000))
            preview, real = (
                node.request("POST", "/revert", json.dumps({"undo": deleted, "dry_run": dry_run}))
                for dry_run in (True, False)
            )
            self.assertEqual((preview.code(), preview.json()["error"]["retryable"]), ("no_space", False))
            self.assertEqual(preview.json()["error"]["hint"], real.json()["error"]["hint"])


if __name__ == "__main__":
    main()
