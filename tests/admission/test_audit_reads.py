#!/usr/bin/env python3
"""--audit-reads: each route and method of etcd's API that reads an audited key leaves a line without the value."""

import base64
import contextlib
import itertools
import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import time
import unittest

from support.auth import ROOT, expect_status, make_token, root_file, set_role
from support.cluster import HANG_S, SharedCluster, main, wait_for
from support.commands import failed_start, run
from support.etcd_auth import TABLE, by_gateway, by_grpc, call
from support.grpc_client import WATCH, Channel
from support.guides import PATH, Page

VALUE = "precious-val"
ENCODED = base64.b64encode(VALUE.encode()).decode()
LEASE = 7
AUDITED, OTHER = "secrets/", "settings/"


def routes(p, revision):
    """By route, the requests that read under the prefix `p`: target, body, and whether it returns the value."""
    key = p + "k"
    get, differs = {"type": "get", "key": key}, {"key": key, "value": {"eq": "guess"}}
    return {
        "GET /kv/{key}": [
            *((f"/kv/{key}{query}", None, True) for query in ("", "?raw", "?consistency=stale", f"?at={revision}")),
            (f"/kv/{p}absent", None, False),
        ],
        "GET /kv": [
            (f"/kv?key={key}", None, True),
            (f"/kv?prefix={p}", None, True),
            (f"/kv?start={p}&end={p}l&at={revision}", None, True),
            (f"/kv?prefix={p}&keys_only=true", None, False),
        ],
        "GET /history": [(f"/history?key={key}", None, True), (f"/history?prefix={p}", None, True)],
        "GET /watch": [
            (f"/watch?key={key}&from_revision={revision}&wait=30s", None, True),
            (f"/watch?prefix={p}&initial=true", None, True),
        ],
        "GET /usage": [(f"/usage?prefix={p}", None, False)],
        "GET /locks/{lock}": [(f"/locks/{p}e", None, True)],
        "POST /locks/{lock}": [(f"/locks/{p}e", {}, True)],
        "POST /batch": [
            ("/batch", {"operations": [get]}, True),
            ("/batch", {"operations": [{"type": "list", "prefix": p}]}, True),
            ("/batch", {"operations": [get, {"type": "set", "key": "x", "value": ""}]}, True),
            ("/batch", {"operations": [{"type": "pop", "prefix": p + "q/"}]}, True),
            ("/batch", {"operations": [{"type": "add", "key": key}]}, False),
        ],
        "POST /txn": [
            ("/txn", {"if": [{"key": "absent", "exists": True}], "else": [get]}, True),
            ("/txn", {"if": [differs]}, False),
            ("/txn?wait=5m&poll=100ms", {"if": [differs]}, False),
        ],
        "POST /revert": [("/revert", {"prefix": p, "to": 1, "dry_run": True}, False)],
    }


def methods(p, revision):
    """Like `routes`, for etcd's API.  None means that the value may or may not come with the first message."""
    key = {"key": f"{p}k".encode()}
    keys = {"key": p.encode(), "range_end": f"{p}l".encode()}
    put = {**key, "value": VALUE.encode(), "prev_kv": True}
    ranges = [(key, True), (keys, True), ({**keys, "revision": revision, "serializable": True}, True)]
    return {
        "Range": [*ranges, ({**keys, "count_only": True}, False)],
        "RangeStream": ranges,
        "Put": [(put, True)],
        "DeleteRange": [({"key": f"{p}q/".encode(), "range_end": f"{p}q0".encode(), "prev_kv": True}, True)],
        "Txn": [
            *(({"success": [{"request_range": one}]}, True) for one, _ in ranges),
            ({"success": [{"request_txn": {"success": [{"request_range": keys}]}}]}, True),
            ({"success": [{"request_put": put}]}, True),
            ({"compare": [{**key, "target": 3, "value": b"guess"}]}, False),
        ],
        "Watch": [({"create_request": {**keys, "start_revision": revision}}, None)],
        "Leader": [({"name": f"{p}e".encode()}, True)],
        "Observe": [({"name": f"{p}e".encode()}, True)],
    }


BACKUPS = {"GET /snapshot": "/snapshot", "GET /snapshot/entries": "/snapshot/entries?after=0"}
# The routes and methods that return no stored value.  test_audit.py checks their lines.
NO_VALUE = {
    "PUT": "/kv/{key} /kv?key= /quotas/{prefix} /auth/roles/{role}",
    "DELETE": """/kv/{key} /kv /watch/cookie /leases/{lease} /locks/{lock} /cluster/members/{member} /quotas/{prefix}
        /auth/roles/{role} /auth/tokens/{token}""",
    "POST": """/touch /watch/cookie /compact /leases /leases/{lease}/keepalive /cluster/members /cluster/leader
        /cluster/members/{member}/promote|replace /cluster/finalize /snapshot/verified /defrag /import /auth/tokens
        /admin/reload""",
    "GET": """/leases /leases/{lease} /cluster/info /cluster/members /quotas /quotas/{prefix} /auth/whoami /auth/roles
        /auth/roles/{role} /auth/tokens /status /stats /stats/clients /stats/slow /cluster/stats /cluster/stats/clients
        /cluster/stats/slow /metrics /ui /ui/{file} /health /livez /livez/{check} /readyz /readyz/{check} /leader
        /version /openapi.json /""",
}
NO_VALUE_METHODS = """Compact LeaseGrant LeaseRevoke LeaseKeepAlive LeaseTimeToLive LeaseLeases MemberList MemberAdd
    MemberRemove MemberUpdate MemberPromote MoveLeader Status Alarm Defragment Hash HashKV Downgrade Check HealthWatch
    Authenticate AuthEnable AuthDisable AuthStatus UserAdd UserDelete UserChangePassword UserGrantRole UserRevokeRole
    RoleAdd RoleDelete RoleGrantPermission RoleRevokePermission UserGet UserList RoleGet RoleList Lock Unlock Campaign
    Proclaim Resign"""


def has_value(text):
    return VALUE in text or ENCODED in text


class AuditedReads(SharedCluster):
    """All requests go to a follower with HTTP threads, which forwards the writes."""

    NODES = 2

    @classmethod
    def folder(cls, node):
        return pathlib.Path(cls.cluster.directory, node.name)

    @classmethod
    def configure(cls, node, prefixes):
        folder = cls.folder(node)
        folder.mkdir(exist_ok=True)
        (folder / "conf").write_text(f"audit-log = {folder}/audit.log\naudit-reads = {prefixes}\n")
        return f"--config={folder}/conf"

    @classmethod
    def start(cls):
        cls.cluster.extra = ("--auth", f"--root-token-file={root_file(cls.cluster)}", "--http-threads=2")
        cls.cluster.token = ROOT
        for node in cls.cluster.nodes:
            node.start(cls.configure(node, f"zz,{AUDITED}"))
        cls.leader = cls.cluster.wait_ready()
        (cls.node,) = cls.cluster.followers()
        expect_status(set_role(cls.node, "all", {"all": True, "access": "write"}, {"admin": ["backup"]}), 201)
        expect_status(set_role(cls.node, "none", {"prefix": "own/", "access": "read"}), 201)
        cls.token, cls.guest = (make_token(cls.node, *one)["token"] for one in (("thief", "all"), ("guest", "none")))
        call(cls.node, "LeaseGrant", ROOT, ID=LEASE, TTL=3600)
        for prefix in AUDITED, OTHER:
            cls.revision = expect_status(cls.node.put(prefix + "k", VALUE), 200)["revision"]
            call(cls.node, "Campaign", ROOT, name=f"{prefix}e".encode(), lease=LEASE, value=VALUE.encode())
        cls.revision = expect_status(cls.node.put(AUDITED + "k", VALUE), 200)["revision"]
        cls.markers = itertools.count()

    def setUp(self):
        self.offsets = {}
        self.new_lines()

    def new_lines(self, node=None):
        """Those since the last call that are not root's.  A write's line marks their end."""
        node, marker = node or self.node, f"marker{next(self.markers)}"
        expect_status(node.put(marker, b""), 200)

        def read():
            with open(self.folder(node) / "audit.log", encoding="ascii") as file:
                file.seek(self.offsets.get(node, 0))
                text = file.read()
            return marker in text and text.endswith("\n") and text

        text = wait_for("the audit log has the marker", read, every=0.002)
        self.offsets[node] = self.offsets.get(node, 0) + len(text)
        self.assertFalse(has_value(text), text)
        return [line for line in map(json.loads, text.splitlines()) if line.get("identity") != "root"]

    @contextlib.contextmanager
    def response(self, method, target, body=None, token=None):
        with contextlib.closing(self.node.connect()) as connection:
            headers = {"Authorization": f"Bearer {token or self.token}"}
            connection.http.request(method, target, None if body is None else json.dumps(body), headers)
            with connection.http.getresponse() as response:
                yield response

    def send(self, *request, **more):
        """The first line of the response."""
        with self.response(*request, **more) as response:
            return response.readline().decode("latin-1")

    def check(self, action, prefix, request, returns_value):
        self.node.put(prefix + "q/1", VALUE)
        answer = request()
        lines = self.new_lines()
        if prefix == OTHER:
            is_write = action.startswith("POST") or action.endswith(("Put", "DeleteRange", "Txn"))
            self.assertLessEqual(len(lines), is_write, lines)
            self.assertNotIn('"read"', json.dumps(lines))
            return
        self.assertIn(returns_value, (has_value(answer), None), answer)
        self.assertEqual(
            [(one["identity"], one["address"], one["action"]) for one in lines], [("thief", "127.0.0.1", action)]
        )
        self.assertIn(prefix, json.dumps(lines))
        self.assertNotEqual(lines[0]["status"], 400, answer)

    def test_every_route_and_method_has_a_verdict(self):
        no_value = [f"{method} {path}" for method, paths in NO_VALUE.items() for path in paths.split()]
        self.assertCountEqual(self.node.request("GET", "/").json()["routes"], [*routes("", 0), *BACKUPS, *no_value])
        self.assertCountEqual(TABLE, [*methods("", 0), "Snapshot", *NO_VALUE_METHODS.split()])

    def test_each_route_logs_the_reads_of_audited_keys_only(self):
        for prefix in AUDITED, OTHER:
            for route, requests in routes(prefix, self.revision).items():
                for target, body, returns_value in requests:
                    if prefix == OTHER and "from_revision" in target:
                        self.node.put(prefix + "k", VALUE)
                    with self.subTest(target=target, body=body):
                        self.check(route, prefix, lambda: self.send(route.split()[0], target, body), returns_value)

    def test_each_method_logs_the_reads_of_audited_keys_only(self):
        for ask, prefix in itertools.product((by_grpc, by_gateway), (AUDITED, OTHER)):
            for name, requests in methods(prefix, self.revision).items():
                method, path = TABLE[name]
                for message, returns_value in requests if path or ask is by_grpc else ():
                    with self.subTest(by=ask.__name__, method=name, message=message):
                        self.check(
                            method.path[1:], prefix, lambda: ask(self.node, name, self.token, message)[1], returns_value
                        )

    def test_backups_are_logged(self):
        for route, target in BACKUPS.items():
            self.send("GET", target)
            self.assertEqual([line["action"] for line in self.new_lines()], [route])
        for ask in by_grpc, by_gateway:
            ask(self.node, "Snapshot", self.token, {})
            self.assertEqual([line["action"] for line in self.new_lines()], [TABLE["Snapshot"][0].path[1:]])

    def test_a_range_is_logged_if_it_overlaps(self):
        overlapping = "", "prefix=se", "prefix=secrets/a/", "start=secrets/z", "end=secrets/%00", "start=t", "key=zz"
        others = "end=secrets/", "start=secrets0&end=zz", "key=secrets", "prefix=se&start=set", "start=z%7B"
        for query in overlapping + others:
            self.send("GET", f"/kv?{query}")
            self.assertEqual(len(self.new_lines()), query in overlapping, query)

    def test_a_refused_read_has_one_line(self):
        for token, status in (self.guest, 403), (self.guest[:-4] + "AAAA", 401):
            self.send("GET", f"/kv/{AUDITED}k", token=token)
            by_grpc(self.node, "Range", token, {"key": f"{AUDITED}k".encode()})
            self.assertEqual(
                [(line["key"], line["status"]) for line in self.new_lines()], [(AUDITED + "k", status)] * 2
            )

    def test_a_comparison_that_is_given_up_is_no_refusal(self):
        guards = [
            *({"key": f"absent{i}", "exists": False} for i in range(8)),
            {"key": "secrets/k", "value": {"eq": "no"}},
        ]

        def give_up(pause_s):
            with contextlib.closing(self.node.connect()) as connection:
                headers = {"Authorization": f"Bearer {self.token}"}
                connection.http.request("POST", "/txn?wait=5m", json.dumps({"if": guards}), headers)
                time.sleep(pause_s)
            return [line for line in wait_for("the wait has a line", self.new_lines) if line["identity"]]

        # The node may see the hang-up before it has looked at the token.
        pauses = itertools.count(0.1, 0.5)
        (line,) = wait_for("a wait is given up", lambda: give_up(next(pauses)))
        self.assertEqual((line["status"], line["operations"]), (499, [{"type": "read", "key": "secrets/k"}]))

    def test_only_the_node_that_answers_logs(self):
        self.new_lines(self.leader)
        self.send("POST", "/batch", {"operations": [{"type": "pop", "prefix": AUDITED + "q/"}]})
        self.assertEqual((len(self.new_lines()), self.new_lines(self.leader)), (1, []))

    def test_a_watch_is_logged_once_when_it_starts(self):
        with contextlib.closing(Channel(("127.0.0.1", self.node.http_port))) as channel:
            stream = channel.open(WATCH, token=self.token)
            for key in "secrets/a", "other", "secrets/b":
                stream.send(create_request={"key": key.encode()}).receive()
            self.assertEqual([line["start"] for line in self.new_lines()], ["secrets/a", "secrets/b"])
            self.node.put("secrets/a", VALUE)
            self.assertIn(VALUE, str(stream.receive()))
            self.assertEqual(self.new_lines(), [])
        with contextlib.closing(self.node.connect()) as poll:
            poll.http.request("GET", "/watch?key=secrets/a&wait=50s", headers={"Authorization": f"Bearer {self.token}"})
            self.assertEqual([line["key"] for line in wait_for("the poll's line", self.new_lines)], ["secrets/a"])
            self.node.put("secrets/a", VALUE)
            self.assertIn(VALUE.encode(), poll.http.getresponse().read())
            self.assertEqual(self.new_lines(), [])

    def test_a_reload_reaches_running_watches_and_doctor_compares_the_nodes(self):
        def reload(prefixes):
            self.configure(self.node, prefixes)
            expect_status(self.node.request("POST", "/admin/reload"), 200)
            flags = f"--endpoints={self.node.url}", f"--token-file={root_file(self.cluster)}", "--timeout=1m"
            return run("doctor", *flags).stdout

        self.addCleanup(reload, f"zz,{AUDITED}")
        with self.response("GET", "/watch?key=late/k") as watch:
            self.assertEqual(self.new_lines(), [])
            self.assertRegex(reload("late/"), r'warning .* --audit-reads is .*"late/"')
            self.node.put("late/k", VALUE)
            wait_for("the value arrives", lambda: VALUE.encode() in watch.readline())
            self.send("GET", f"/kv/{AUDITED}k")
            self.assertEqual([line["start"] for line in self.new_lines() if line["identity"]], ["late/k"])
        self.assertNotIn("audit-reads", reload(f"{AUDITED}, zzz, zz, zz"))
        self.assertEqual(self.node.status()["audit_reads"], [AUDITED, "zz"])
        self.assertNotIn("audit_reads", self.send("GET", "/status", token=self.guest))

    def paste(self, script, folder):
        variables = {
            **os.environ,
            "PATH": PATH,
            "HOLDFAST_ENDPOINTS": self.node.url,
            "HOLDFAST_TOKEN_FILE": root_file(self.cluster),
            "HOLDFAST_TIMEOUT": "1m",
        }
        command = ["bash", "-eo", "pipefail", "-c", script]
        return subprocess.check_output(command, cwd=folder, env=variables, text=True, timeout=HANG_S)

    def test_the_recipe(self):
        _, store, query, shown = (block.text for block in Page("docs/recipes/secrets.md").blocks)
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "password.txt").write_text(VALUE)
        self.paste(store, folder)
        for node in self.cluster.nodes:
            self.new_lines(node)
            shutil.copy(self.folder(node) / "audit.log", folder / f"{node.name}-audit.log")
        self.assertRegex(self.paste(query, folder), rf"(?m)^\d\S+Z {shown.strip().partition(' ')[2]}$")

    def test_the_query_of_the_recipe_finds_each_kind_of_read(self):
        query = Page("docs/recipes/secrets.md").blocks[2].text
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        # A case is the line of a request, and which of these keys the request reads.
        keys, cases = ("secrets/k", "secrets/z"), []

        def add(found, request, *words, **more):
            request(*words, **more)
            (line,) = self.new_lines()
            cases.append((line, found))

        def etcd(name, message):
            by_grpc(self.node, name, self.token, message)

        k, z, both, neither = keys[:1], keys[1:], keys, ()
        for found, targets in (
            (k, "/kv/secrets/k /history?key=secrets/k /kv?start=s&end=secrets/z /watch?key=secrets/k&initial=true"),
            (z, "/kv?start=secrets/l /kv?prefix=secrets/z /kv?prefix=secrets/&start=secrets/z"),
            (both, "/kv /kv?prefix=sec /history?prefix=secrets/ /watch?prefix=secrets/&initial=true /snapshot"),
            (neither, "/kv/secrets/ /kv?key=secrets/%FF /locks/secrets/e"),
        ):
            for target in targets.split():
                add(found, self.send, "GET", target)
        add(k, self.send, "POST", "/batch", {"operations": [{"type": "get", "key": "secrets/k"}]})
        add(both, self.send, "POST", "/batch", {"operations": [{"type": "list", "prefix": "secrets/"}]})
        add(z, self.send, "POST", "/txn", {"if": [{"key": "secrets/z", "value": {"eq": "guess"}}]})
        add(neither, self.send, "POST", "/batch", {"operations": [{"type": "delete", "key": "secrets/z"}]})
        add(neither, self.send, "DELETE", "/kv/secrets/z")
        add(neither, self.send, "GET", "/kv/secrets/k", token=self.guest)
        for found, span in (
            (k, {"key": b"secrets/k"}),
            (k, {"key": b"s", "range_end": b"secrets/z"}),
            (z, {"key": b"secrets/l", "range_end": b"\0"}),
            (both, {"key": b"s", "range_end": b"s\xff"}),
        ):
            add(found, etcd, "Range", span)
            add(found, etcd, "Txn", {"success": [{"request_range": span}]})
            add(found, etcd, "Watch", {"create_request": span})
        put = {"key": b"secrets/k", "value": VALUE.encode()}
        add(neither, etcd, "Put", put)
        add(k, etcd, "Put", {**put, "prev_kv": True})
        add(z, etcd, "DeleteRange", {"key": b"secrets/z", "prev_kv": True})
        add(both, etcd, "Snapshot", {})
        # Two requests may have the same time, so number them instead.
        lines = [json.dumps({**line, "time": str(i)}) for i, (line, _) in enumerate(cases)]
        (folder / "audit.log").write_text("\n".join([*lines, '{"refusals_left_out":1}']))
        for key in keys:
            printed = self.paste(query.replace("secrets/billing/password", key), folder).splitlines()
            for i, (line, found) in enumerate(cases):
                with self.subTest(key=key, line=line):
                    self.assertEqual(f"{i} {line['identity']} 127.0.0.1" in printed, key in found)


class Options(unittest.TestCase):
    def test_a_list_that_would_log_nothing_is_refused(self):
        log = f"--audit-log={os.devnull}"
        for flags, message in (
            (["--audit-reads=secrets/"], "no effect without audit-log"),
            ([log, "--audit-reads=secrets/*"], "is a pattern"),
            *(
                ([log, f"--audit-reads={one}"], "quote or bracket")
                for one in ('"a/"', '["a/"]', "a/,'b/'", "\u201ca/\u201d")
            ),
            (["--audit-reads=a[1]/,it's/"], "no effect without audit-log"),
            ([log, "--audit-reads=a/ b/"], "one comma between"),
            ([log, "--audit-reads=a/", "--audit-reads=b/"], "is repeated"),
            ([log, "--audit-reads=" + "a" * 1024], "at most 1023 bytes"),
            (["--audit-reads=" + "a" * 1023], "no effect without audit-log"),
        ):
            self.assertIn(message, failed_start("--check", *flags)[1])


if __name__ == "__main__":
    main()
