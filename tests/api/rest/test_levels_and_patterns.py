#!/usr/bin/env python3
"""delimiter= and match= in REST, the Python client and the command line, which uses libholdfast."""

import base64
import json
import os
import subprocess
import urllib.parse

from support.auth import ROOT, expect_status, make_token, root_file, set_role
from support.cluster import HANG_S, PROGRAM, SharedCluster, holdfast, main
from support.commands import run

KEYS = [
    b"app/a",
    b"app/db/",
    b"app/db/host",
    b"app/db/pool/size",
    b"app/m",
    b"app/web/health",
    b"app/\xfe/1",
    b"app/\xff",
    b"services/*/health",
    b"services/a/health",
    b"services/a/port",
    b"services/b/c/health",
]
LEVEL = [b"app/a", b"app/db/", b"app/m", b"app/web/", b"app/\xfe/", b"app/\xff"]


def entries(page):
    return sorted(
        [item["key"].encode() if "key" in item else base64.b64decode(item["key_b64"]) for item in page["kvs"]]
        + [*map(str.encode, page.get("prefixes", ())), *map(base64.b64decode, page.get("prefixes_b64", ()))]
    )


class LevelsAndPatterns(SharedCluster):
    NODES = 1

    @classmethod
    def start(cls):
        cls.cluster.extra = "--auth", f"--root-token-file={root_file(cls.cluster)}"
        cls.cluster.token = ROOT
        cls.node = cls.cluster.start().wait_ready()
        cls.db = cls.node.client(timeout=HANG_S)
        cls.addClassCleanup(cls.db.close)
        cls.db.batch(
            [holdfast.op.put(key, "v") for key in KEYS] + [holdfast.op.put(f"many/{i:04}/x", "") for i in range(600)]
        )
        cls.db.batch(
            [holdfast.op.put(f"many/{i:04}/x", "") for i in range(600, 1100)] + [holdfast.op.put("many/z", "")]
        )

    def get(self, path="/kv", status=200, token=ROOT, **query):
        query = urllib.parse.urlencode({"timeout": "60s", **query})
        return expect_status(
            self.node.request("GET", f"{path}?{query}", headers={"Authorization": "Bearer " + token}), status
        )

    def one_by_one(self, **query):
        pages = [self.get(limit=1, **query)]
        while pages[-1]["more"]:
            pages.append(self.get(limit=1, cursor=pages[-1]["cursor"], **query))
        self.assertEqual({page["count"] for page in pages}, {1})
        return [entry for page in pages for entry in entries(page)]

    def command(self, *words):
        return run(
            *words,
            f"--endpoints={self.node.url}",
            "--timeout=60s",
            env={**os.environ, "HOLDFAST_TOKEN": ROOT},
            check=True,
        ).stdout

    def test_keys_and_prefixes_page_together(self):
        page = self.get(prefix="app/", delimiter="/")
        self.assertEqual((entries(page), page["prefixes"], page["count"]), (LEVEL, ["app/db/", "app/web/"], 6))
        self.assertEqual(self.get(prefix="app/", delimiter="/", count_only=1)["count"], 6)
        self.assertEqual(self.one_by_one(prefix="app/", delimiter="/"), LEVEL)
        self.assertEqual(self.one_by_one(prefix="app/", delimiter="/", order="desc"), LEVEL[::-1])
        self.assertEqual(self.one_by_one(prefix="app/", delimiter="/", start="app/db/i"), LEVEL[1:])
        self.assertEqual(self.get(prefix="none/", delimiter="/")["prefixes"], [])
        self.assertNotIn("prefixes", self.get(prefix="app/"))

    def test_a_deleted_folder_is_in_the_past_only(self):
        revision = self.db.put("past/folder/key", "")
        self.db.delete("past/folder/key")
        self.assertEqual(self.db.list("past/", delimiter="/").prefixes, [])
        self.assertEqual(self.db.list("past/", delimiter="/", revision=revision).prefixes, ["past/folder/"])

    def test_patterns_select_keys(self):
        for match, wanted in {
            "services/*/health": KEYS[8:10],
            r"services/\*/health": KEYS[8:9],
            "app/db/": KEYS[1:2],
            "s**/health": [*KEYS[8:10], KEYS[11]],
            "*/m": [b"app/m"],
        }.items():
            self.assertEqual(self.one_by_one(match=match), wanted, match)
            self.assertEqual(self.db.count(match=match), len(wanted), match)
        self.assertEqual(self.db.count("app/", match="services/**"), 0)
        self.assertEqual(self.db.list("app/", delimiter="/", match="**/health").prefixes, ["app/web/"])

    def test_a_list_in_a_batch_is_like_any_other(self):
        for filters in (
            {"delimiter": "/"},
            {"match": "**/h*"},
            {"delimiter": "/", "match": "**/health"},
            {"match": "services/**"},
        ):
            wanted = self.db.list("app/", **filters)
            for write in [], [holdfast.op.put("logged", "")]:
                found = self.db.batch([holdfast.op.list("app/", **filters), *write]).results[0].items
                self.assertEqual((found, found.prefixes), (wanted, wanted.prefixes), filters)
        self.assertEqual(
            self.command(
                "batch", "list", "app/", "delimiter=/", "limit=2", "list", "s", "match=**/port", "delimiter=/"
            ).splitlines()[:-1],
            ["list app/: 2 and more", "  app/a\tv", "  app/db/", "list s: 1", "  services/"],
        )

    def test_a_history_and_an_export_take_a_pattern(self):
        self.assertEqual(
            [change.key for change in self.db.history(match="services/**/health", limit=2)],
            ["services/b/c/health", "services/a/health"],
        )
        self.get("/history", 400, key="app/a", match="*")
        self.get(
            "/history", 400, prefix="app/", match="**", cursor=self.get("/history", prefix="app/", limit=1)["cursor"]
        )
        backup = os.path.join(self.cluster.directory, "backup")
        self.command("backup", backup)
        for exported in (
            self.command("export", "--match=services/**/port"),
            run("export", "--match=services/**/port", f"--backup={backup}", check=True).stdout,
        ):
            self.assertEqual([json.loads(line).get("key") for line in exported.splitlines()], ["services/a/port", None])

    def test_invalid_requests_are_refused(self):
        cursor = self.get(prefix="app/", limit=1)["cursor"]
        for query in (
            {"delimiter": ""},
            {"match": ""},
            {"match": "a\\"},
            {"key": "app/a", "match": "*"},
            {"key": "app/a", "delimiter": "/"},
            {"prefix": "app/", "cursor": cursor, "delimiter": "/"},
            {"prefix": "app/", "cursor": cursor, "match": "**"},
        ):
            self.get(status=400, **query)
        self.get("/watch", 400, key="app/a", match="*")
        self.get("/watch", 400, delimiter="/")
        refused = self.node.request("DELETE", "/kv?prefix=app/&match=app/none")
        self.assertIn('unknown parameter "match"', expect_status(refused, 400)["error"]["message"])

    def test_a_client_sees_only_prefixes_under_which_it_may_read_a_key(self):
        set_role(
            self.node,
            "some",
            {"prefix": "app/db/pool/", "access": "read"},
            {"key": "app/m", "access": "write"},
            {"key": "app/web/absent", "access": "read"},
            {"prefix": "services/", "access": "write-only"},
        )
        token = make_token(self.node, "some", "some")["token"]
        self.assertEqual(self.one_by_one(token=token, delimiter="/"), [b"app/"])
        self.assertEqual(self.one_by_one(token=token, delimiter="/", prefix="app/"), [b"app/db/", b"app/m"])
        self.assertEqual(
            self.one_by_one(token=token, delimiter="/", prefix="app/", order="desc"), [b"app/m", b"app/db/"]
        )
        self.assertEqual(self.get(token=token, delimiter="/", prefix="app/", count_only=1)["count"], 2)
        self.assertEqual(self.get(token=token, delimiter="/", match="**/host")["count"], 0)
        self.get(token=token, status=403, delimiter="/", prefix="services/")
        self.get(token=token, status=403, prefix="app/")
        for path, query in ("/kv", {}), ("/watch", {"wait": "100ms"}):
            self.get(path, token=token, match="app/db/pool/*", **query)
            self.get(path, token=token, match="app/m", **query)
            self.get(path, 403, token, match="app/db/*/size", **query)

    def test_a_watch_gets_only_matching_keys_and_advances_past_the_others(self):
        self.db.batch([holdfast.op.put(key, "") for key in ("w/1/health", "w/1/port")])
        with self.db.watch(match="w/*/health", initial=True) as watch:
            self.assertEqual([event.key for event in next(watch).events], ["w/1/health"])
            self.db.put("w/2/port", "")
            self.db.delete_prefix("w/")
            self.assertEqual([(event.type, event.key) for event in next(watch).events], [("delete", "w/1/health")])
        revision = self.db.put("w/3/port", "")
        polled = self.get("/watch", match="w/*/health", from_revision=revision, wait="100ms")
        self.assertEqual((polled["changes"], polled["revision"]), ([], revision))

    def test_the_python_client_joins_pages(self):
        level = self.db.list("app/", delimiter="/", reverse=True, limit=4)
        self.assertEqual(
            ([item.key for item in level], level.prefixes, level.more),
            (["app/\udcff", "app/m"], ["app/\udcfe/", "app/web/"], True),
        )
        self.assertEqual(len(self.db.list("many/", delimiter="/", limit=1050).prefixes), 1050)

    def test_the_command_line_merges_keys_and_prefixes(self):
        lines = ["app/a\tv", "app/db/", "app/m\tv", "app/web/", "app/%FE/", "app/%FF\tv"]
        self.assertEqual(self.command("list", "app/", "--delimiter=/", "--percent").splitlines(), lines)
        self.assertEqual(
            self.command("list", "app/", "--delimiter=/", "--percent", "--reverse").splitlines(), lines[::-1]
        )
        self.assertEqual(entries(json.loads(self.command("list", "app/", "--delimiter=/", "--output=json"))), LEVEL)
        many = json.loads(self.command("list", "many/", "--delimiter=/", "--output=json"))
        self.assertEqual((len(many["kvs"]), len(many["prefixes"]), many["count"]), (1, 1100, 1101))
        self.assertEqual(len(self.command("list", "many/", "--delimiter=/", "--limit=1050").splitlines()), 1050)
        self.assertEqual(self.command("list", "--match=services/*/health", "--count"), "2\n")

    def test_the_command_line_watches_a_pattern(self):
        with subprocess.Popen(
            [
                PROGRAM,
                "watch",
                "--match=**/port",
                "--prefix=services/",
                "--initial",
                "--timeout=60s",
                f"--endpoints={self.node.url}",
            ],
            env={**os.environ, "HOLDFAST_TOKEN": ROOT},
            stdout=subprocess.PIPE,
        ) as watch:
            line = watch.stdout.readline()
            watch.kill()
        self.assertEqual([event["key"] for event in json.loads(line)["events"]], ["services/a/port"])


if __name__ == "__main__":
    main()
