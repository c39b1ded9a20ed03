#!/usr/bin/env python3
"""The audit log's line for every route and every method of etcd's API, allowed or refused."""

import base64
import contextlib
import datetime
import itertools
import json
import os
import time
import unittest

from support.auth import ROOT, expect_status, make_token, root_file, set_role
from support.cluster import PATIENT, Cluster, SharedCluster, main, wait_for
from support.etcd_auth import TABLE, by_gateway, by_grpc, call
from support.grpc_client import KEEP, WATCH, Channel, Status

SECRET = "precious"
LEASE, ABSENT = "0000000000abcdef", "0000000000000123"  # no lease and no member has this id
BOUND = "0000000000fedcba"  # a lease with keys, which the guest may not renew
GRANT = [{"prefix": "p/", "access": "read"}]
# The identities that are refused, and whether a served request is logged.
READ, WRITE = ({"anonymous", "guest"}, False), ({"anonymous", "guest"}, True)
ADMIN = WRITE
ANY_READ, ANY_WRITE, OPEN = ({"anonymous"}, False), ({"anonymous"}, True), (set(), False)
SET = {"operations": [{"type": "set", "key": "k"}]}

# Route: kind, target, body, what each line names, what is added once the identity is verified.
ROUTES = {
    "GET /kv/{key}": (READ, "/kv/k", None, {"key": "k"}),
    "PUT /kv/{key}": (WRITE, f"/kv/k?lease={BOUND}", {"value": SECRET}, {"key": "k", "lease": BOUND}),
    "DELETE /kv/{key}": (WRITE, "/kv/k", None, {"key": "k"}),
    "GET /kv": (READ, "/kv?start=k&end=l", None, {"start": "k", "end": "l"}),
    "PUT /kv?key=": (WRITE, "/kv?key=k", {"value": SECRET}, {"key": "k"}),
    "DELETE /kv": (WRITE, "/kv?prefix=k", None, {"prefix": "k"}),
    "POST /touch": (WRITE, "/touch?key=k&ttl=1h", None, {"key": "k"}),
    "POST /batch": (WRITE, "/batch", {"operations": [{"type": "set", "key": "k", "value": SECRET}]}, {}, SET),
    "POST /txn": (WRITE, "/txn", {"then": [{"type": "set", "key": "k", "value": SECRET}]}, {}, SET),
    "POST /revert": (WRITE, "/revert", {"prefix": "k", "to": "now"}, {}, {"prefix": "k"}),
    "GET /watch": (READ, "/watch?prefix=k&wait=30s&from_revision=1", None, {"prefix": "k"}),
    "GET /history": (READ, "/history?key=k", None, {"key": "k"}),
    "GET /usage": (ANY_READ, "/usage?prefix=k", None, {"prefix": "k"}),
    "POST /compact": (ADMIN, "/compact", {"to": "2h"}, {"to": "2h"}),
    "GET /leases": (ANY_READ, "/leases", None, {}),
    "POST /leases": (ANY_WRITE, "/leases", {"ttl": "1h"}, {}, {"lease": ...}),
    "GET /leases/{lease}": (ANY_READ, f"/leases/{ABSENT}", None, {"lease": ABSENT}),
    "POST /leases/{lease}/keepalive": (ANY_WRITE, f"/leases/{ABSENT}/keepalive", None, {"lease": ABSENT}),
    "DELETE /leases/{lease}": (ANY_WRITE, f"/leases/{ABSENT}", None, {"lease": ABSENT}),
    "GET /locks/{lock}": (READ, "/locks/l", None, {"lock": "l"}),
    "POST /locks/{lock}": (WRITE, "/locks/l", {"value": SECRET}, {"lock": "l"}),
    "DELETE /locks/{lock}": (WRITE, f"/locks/l?lease={LEASE}", None, {"lock": "l", "lease": LEASE}),
    "POST /cluster/members": (ADMIN, "/cluster/members", {"raft_addr": "nowhere"}, {"raft_addr": "nowhere"}),
    "DELETE /cluster/members/{member}": (ADMIN, "/cluster/members/m", None, {"member": "m"}),
    "POST /cluster/members/{member}/promote|replace": (
        ADMIN,
        "/cluster/members/m/replace",
        {"to": "n"},
        {"member": "m", "verb": "replace", "to": "n"},
    ),
    "POST /cluster/leader": (ADMIN, "/cluster/leader", {"to": "m"}, {"to": "m"}),
    "GET /quotas": (ANY_READ, "/quotas", None, {}),
    "GET /quotas/{prefix}": (ANY_READ, "/quotas/q/", None, {"prefix": "q/"}),
    "PUT /quotas/{prefix}": (ADMIN, "/quotas/q/", {"max_keys": 9}, {"prefix": "q/"}),
    "DELETE /quotas/{prefix}": (ADMIN, "/quotas/q/", None, {"prefix": "q/"}),
    "GET /auth/roles/{role}": (ADMIN, "/auth/roles/r", None, {"role": "r"}),
    "PUT /auth/roles/{role}": (ADMIN, "/auth/roles/r", {"permissions": GRANT}, {"role": "r"}),
    "DELETE /auth/roles/{role}": (ADMIN, "/auth/roles/r", None, {"role": "r"}),
    "POST /auth/tokens": (ADMIN, "/auth/tokens", {"name": "t", "roles": ["guest"]}, {"name": "t"}),
    "DELETE /auth/tokens/{token}": (ADMIN, "/auth/tokens/t", None, {"name": "t"}),
    **{
        route: (kind, route.split()[1], None, {})
        for kind, routes in [
            (ADMIN, ["GET /snapshot", "GET /auth/roles", "GET /auth/tokens", "POST /admin/reload"]),
            (READ, [f"GET {of}/stats/{view}" for of in ("", "/cluster") for view in ("clients", "slow")]),
            (ADMIN, ["POST /snapshot/verified", "POST /defrag", "POST /import", "POST /cluster/finalize"]),
            (
                ANY_READ,
                [
                    "GET /cluster/info",
                    "GET /cluster/members",
                    "GET /cluster/stats",
                    "GET /auth/whoami",
                    "GET /status",
                    "GET /stats",
                    "GET /metrics",
                    "GET /version",
                    "GET /openapi.json",
                    "GET /",
                ],
            ),
            (ANY_WRITE, ["POST /watch/cookie"]),
            (OPEN, ["GET /health", "GET /livez", "GET /readyz", "GET /leader", "GET /ui", "DELETE /watch/cookie"]),
        ]
        for route in routes
    },
    **{f"GET /{probe}/{{check}}": (OPEN, f"/{probe}/serializable_read", None, {}) for probe in ("livez", "readyz")},
    "GET /snapshot/entries": (ADMIN, "/snapshot/entries?after=0", None, {}),
    "GET /ui/{file}": (OPEN, "/ui/console.js", None, {}),
}

RANGE, SHOWN_RANGE = {"key": b"k", "range_end": b"l"}, {"key": "k", "end": "l"}
PUT = {"key": b"k", "value": SECRET.encode()}
LOCK = {"name": b"e", "lease": int(BOUND, 16)}, {"lock": "e", "lease": BOUND}
LEADER = {"leader": {"name": b"e", "key": b"e/1", "rev": 1}}, {"lock": "e", "key": "e/1"}
ONE_LEASE = {"ID": int(LEASE, 16)}, {"lease": LEASE}
ONE_MEMBER = {"ID": int(ABSENT, 16)}, {"member": ABSENT}
USER = {"name": b"u", "password": SECRET.encode()}, {"name": "u"}
ROLE = {"role": b"r"}, {"role": "r"}
METHODS = {
    "RangeStream": (READ, RANGE, SHOWN_RANGE),
    "Range": (READ, RANGE, SHOWN_RANGE),
    "Put": (WRITE, {**PUT, "lease": int(BOUND, 16)}, {"key": "k", "lease": BOUND}),
    "Txn": (WRITE, {"success": [{"request_put": PUT}]}, {}, {"operations": ...}),
    "DeleteRange": (WRITE, RANGE, SHOWN_RANGE),
    "Compact": (ADMIN, {"revision": 1}, {"revision": 1}),
    "Watch": (READ, {"create_request": RANGE}, {"end": "l"}),
    "LeaseGrant": (ANY_WRITE, {"ID": 7, "TTL": 600}, {"lease": f"{7:016x}"}),
    "LeaseRevoke": (ANY_WRITE, {"ID": 7}, {"lease": f"{7:016x}"}),
    "LeaseKeepAlive": (ANY_WRITE, *ONE_LEASE),
    "LeaseTimeToLive": (ANY_READ, *ONE_LEASE),
    "MemberAdd": (ADMIN, {"peerURLs": [b"nowhere"]}, {"raft_addr": "nowhere"}),
    "MemberRemove": (ADMIN, *ONE_MEMBER),
    "MemberUpdate": (ADMIN, *ONE_MEMBER),
    "MemberPromote": (ADMIN, *ONE_MEMBER),
    "MoveLeader": (ADMIN, {"targetID": int(ABSENT, 16)}, {"member": ABSENT}),
    "Authenticate": (({"anonymous", "guest", "root"}, True), {**USER[0], "name": b"nobody"}, {"name": "nobody"}),
    "UserAdd": (ADMIN, *USER),
    "UserChangePassword": (ADMIN, *USER),
    "RoleAdd": (ADMIN, {"name": b"r"}, {"role": "r"}),
    "UserGrantRole": (ADMIN, {"user": b"u", "role": b"r"}, {"name": "u", "role": "r"}),
    "UserRevokeRole": (ADMIN, {"name": b"u", "role": b"r"}, {"name": "u", "role": "r"}),
    "RoleGrantPermission": (
        ADMIN,
        {"name": b"r", "perm": {"permType": 2, **RANGE}},
        {"role": "r", "access": "READWRITE", **SHOWN_RANGE},
    ),
    "RoleRevokePermission": (ADMIN, {"role": b"r", **RANGE}, {"role": "r", **SHOWN_RANGE}),
    "UserGet": (READ, {"name": b"u"}, {"name": "u"}),
    "RoleGet": (READ, *ROLE),
    "UserDelete": (ADMIN, *USER),
    "RoleDelete": (ADMIN, *ROLE),
    "Lock": (WRITE, *LOCK),
    "Campaign": (WRITE, *LOCK),
    "Leader": (READ, {"name": b"e"}, {"lock": "e"}),
    "Observe": (READ, {"name": b"e"}, {"lock": "e"}),
    "Proclaim": (WRITE, *LEADER),
    "Resign": (WRITE, *LEADER),
    "Unlock": (WRITE, {"key": b"e/1"}, {"key": "e/1"}),
    **{
        name: (ADMIN, {}, {})
        for name in ("Defragment", "Hash", "HashKV", "Snapshot", "AuthEnable", "AuthDisable", "UserList", "RoleList")
    },
    **{name: (ANY_READ, {}, {}) for name in ("LeaseLeases", "MemberList", "Status", "Alarm", "Downgrade")},
    "AuthStatus": (OPEN, {}, {}),
    "Check": (OPEN, {}, {}),
    "HealthWatch": (OPEN, {}, {}),
}


def b64(text):
    return base64.b64encode(text.encode()).decode()


class Audit(SharedCluster):
    NODES = 1
    FLAGS = ("--http-threads=0",)

    @classmethod
    def start(cls):
        cls.path = os.path.join(cls.cluster.directory, "audit.log")
        cls.cluster.extra = (
            "--auth",
            f"--root-token-file={root_file(cls.cluster)}",
            f"--audit-log={cls.path}",
            *cls.FLAGS,
        )
        cls.cluster.token = ROOT
        cls.node = cls.cluster.start().wait_ready()
        expect_status(set_role(cls.node, "guest", {"prefix": "own/", "access": "write"}), 201)
        cls.tokens = {"anonymous": None, "guest": make_token(cls.node, "guest", "guest")["token"], "root": ROOT}
        for lease in LEASE, BOUND:
            call(cls.node, "LeaseGrant", ROOT, ID=int(lease, 16), TTL=3600)
        cls.markers = itertools.count()

    def setUp(self):
        self.offset = 0
        self.new_lines()

    def new_lines(self):
        """Since the last call.  A write's line marks their end."""
        marker = f"marker{next(self.markers)}"
        expect_status(self.node.put(marker, b""), 200)

        def read():
            with open(self.path, "rb") as file:
                file.seek(self.offset)
                text = file.read()
            return marker.encode() in text and text.endswith(b"\n") and text

        text = wait_for("the audit log has the marker", read, every=0.002)
        self.offset += len(text)
        for secret in SECRET, ROOT, self.tokens["guest"][20:]:
            self.assertNotIn(secret.encode(), text)
        return [line for line in map(self.parse, text.splitlines()) if line.get("key") != marker]

    def parse(self, text):
        def unique(members):
            if len(members) != len(dict(members)):
                self.fail(f"a member appears twice: {text}")
            return dict(members)

        return json.loads(text, object_pairs_hook=unique)

    def expect(self, **wanted):
        """Exactly one new line, with these members; ... is any value."""
        lines = self.new_lines()
        self.assertEqual(len(lines), 1, lines)
        found = {name: ... if wanted[name] is ... else value for name, value in lines[0].items() if name in wanted}
        self.assertEqual(found, wanted, lines[0])
        return lines[0]

    def check(self, action, identity, kind, named, verified=None):
        refused, logs_served = kind
        if identity not in refused and not logs_served:
            self.assertEqual(self.new_lines(), [])
            return
        known = identity != "anonymous" and not action.endswith("Authenticate")
        line = self.expect(
            action=action,
            address="127.0.0.1",
            identity=identity if known else None,
            **named,
            **(known and verified or {}),
        )
        self.assertEqual(line["status"] in (401, 403), identity in refused, line)

    def send(self, token, method, target, body=None):
        with contextlib.closing(self.node.connect()) as connection:
            return connection.request(
                method, target, body and json.dumps(body), {"Authorization": f"Bearer {token}"} if token else {}
            )

    def test_every_route_is_audited(self):
        self.assertEqual(
            sorted(expect_status(self.send(ROOT, "GET", "/"), 200)["routes"]),
            sorted(ROUTES),
            "each route needs a row in ROUTES",
        )
        for route, (kind, target, body, *named) in ROUTES.items():
            self.assertTrue(
                route.startswith(("GET", "DELETE /watch/cookie")) or kind[1], f"{route} may change something"
            )
            for identity, token in self.tokens.items():
                with self.subTest(route=route, identity=identity):
                    self.send(token, route.split()[0], target, body)
                    self.check(route, identity, kind, *named)

    def test_every_grpc_method_is_audited(self):
        self.assertEqual(sorted(TABLE), sorted(METHODS), "each method needs a row in METHODS")
        for ask in by_grpc, by_gateway:
            for name, (kind, message, *named) in METHODS.items():
                method, path = TABLE[name]
                for identity, token in self.tokens.items() if path or ask is by_grpc else ():
                    with self.subTest(method=name, identity=identity, by=ask.__name__):
                        ask(self.node, name, token, message)
                        self.check(method.path[1:], identity, kind, *named)

    def test_a_successful_renewal_is_not_logged(self):
        expect_status(self.send(ROOT, "POST", f"/leases/{LEASE}/keepalive"), 200)
        self.assertEqual(self.new_lines(), [])

    def test_grants_are_logged_with_their_details(self):
        expect_status(set_role(self.node, "granted", *GRANT), 201)
        self.expect(role="granted", permissions=GRANT)
        make_token(self.node, "granted", "granted", "guest")
        self.assertEqual(sorted(self.expect(name="granted")["roles"]), ["granted", "guest"])
        lock = expect_status(self.send(ROOT, "POST", "/locks/granted"), 200)
        self.expect(lock="granted", lease=lock["lease"])
        self.send(ROOT, "PUT", "/quotas/granted/", {"max_keys": 9})
        self.expect(prefix="granted/", max_bytes=None, max_keys=9)

    def test_an_undo_is_logged_with_its_revision(self):
        revision = expect_status(self.send(ROOT, "PUT", "/kv/undone", {"value": SECRET}), 200)["revision"]
        self.expect(key="undone")
        expect_status(self.send(ROOT, "POST", "/revert", {"key": "undone", "undo": revision}), 200)
        self.expect(key="undone", undo=revision)
        expect_status(self.send(ROOT, "POST", "/revert", {"start": "u", "end": "v", "undo": revision}), 200)
        self.expect(start="u", end="v", undo=revision)

    def test_a_refused_transaction_names_its_reads_and_the_missing_permission(self):
        gets = [{"type": "get", "key": f"own/{i}"} for i in range(8)]
        expect_status(
            self.send(self.tokens["guest"], "POST", "/txn", {"then": [*gets, {"type": "get", "key": "k"}]}), 403
        )
        self.expect(operations=[{**get, "type": "read"} for get in gets], cut=True, needs='read on key "k"')

    def test_a_transaction_that_reads_a_range_is_logged_once_with_the_branch_taken(self):
        call(
            self.node,
            "Txn",
            ROOT,
            compare=[{"key": b"absent", "version": 0}],
            failure=[{"request_put": {"key": b"else"}}],
            success=[{"request_put": {"key": b"then"}}, {"request_range": {"key": b"t", "range_end": b"u"}}],
        )
        self.expect(operations=[{"type": "set", "key": "then"}], status=200)

    def test_a_token_that_is_given_as_a_name_loses_its_secret(self):
        guest = self.tokens["guest"]
        for token, shown in (guest, guest[:20] + "*" * 43), ("hfk1_" + "A" * 43, "hfk1_" + "*" * 43):
            self.send(ROOT, "DELETE", f"/auth/tokens/{token}")
            self.expect(name=shown)
            self.send(None, "GET", f"/auth/token/{token}/x")
            self.expect(path=f"/auth/token/{shown}/x")
            self.send(guest, "GET", f"/kv/{token}")
            self.expect(key=shown, needs=f'read on key "{shown}"')
            by_grpc(self.node, "Authenticate", None, {"name": token.encode(), "password": b"x"})
            self.assertIn(shown, self.expect().values())

    def test_a_login_token_loses_its_secret_also_where_it_is_truncated(self):
        start, secret = "hf_00000000000000a1_", "A-_" * 46 + "A"
        for token, shown in (ROOT, len(secret)), (None, 128 - len(start)):
            by_grpc(self.node, "Put", token, {"key": (start + secret).encode()})
            self.expect(key=start + "*" * shown)

    def test_long_names_are_truncated(self):
        for token, limit in (None, 128), (ROOT, 8192):
            for size in limit, limit + 1:
                by_grpc(self.node, "Put", token, {"key": b"k" * size})
                self.assertEqual("cut" in self.expect(key="k" * limit), size > limit)

    def test_each_refused_watcher_of_a_stream_is_logged(self):
        with contextlib.closing(Channel(("127.0.0.1", self.node.http_port))) as channel:
            stream = channel.open(WATCH, token=self.tokens["guest"])
            self.assertNotIn("canceled", stream.send(create_request={"key": b"own/a"}).receive())
            for start, end in ("a", "b"), ("c", "d"):
                request = {"key": start.encode(), "range_end": end.encode()}
                self.assertIn("canceled", stream.send(create_request=request).receive())
                self.expect(identity="guest", address="127.0.0.1", start=start, end=end, status=403)

    def test_streams_ended_by_a_revocation_are_logged(self):
        made = make_token(self.node, "brief", "guest")
        with (
            contextlib.closing(self.node.connect()) as connection,
            contextlib.closing(Channel(("127.0.0.1", self.node.http_port))) as channel,
        ):
            connection.http.request("GET", "/watch?prefix=own/", headers={"Authorization": f"Bearer {made['token']}"})
            watch = connection.http.getresponse()
            renewals = channel.open(KEEP, token=made["token"])
            renewals.send(**ONE_LEASE[0]).receive()
            self.new_lines()
            before = time.time()
            expect_status(self.send(ROOT, "DELETE", "/auth/tokens/brief"), 200)
            self.assertIn(b"unauthenticated", watch.read())
            self.assertRaises(Status, renewals.send(**ONE_LEASE[0]).receive)
        refused = [line for line in self.new_lines() if line["status"] == 401]
        self.assertEqual(
            [(line["action"], line["token"], line.get("start"), line.get("lease")) for line in refused],
            [("GET /watch", made["id"], "own/", None), (KEEP.path[1:], made["id"], None, LEASE)],
        )
        logged = datetime.datetime.strptime(refused[0]["time"], "%Y-%m-%dT%H:%M:%S.%f%z")
        self.assertGreaterEqual(logged.timestamp(), before - 0.002, "the time is that of the refusal")


class AuditWithThreads(Audit):
    """The longest lines are tried only here, because any thread shortens them in the same way."""

    FLAGS = ("--http-threads=2",)

    def test_a_request_with_many_long_keys_still_gets_its_line(self):
        keys = [f"{i:03}" + "\1" * 8189 for i in range(190)]  # 9 MB as JSON
        expect_status(
            self.send(ROOT, "POST", "/batch", {"operations": [{"type": "delete", "key": key} for key in keys]}), 200
        )
        self.assertEqual(
            [operation["key"][:3] for operation in self.expect(cut=True)["operations"]], [key[:3] for key in keys]
        )

    def test_padding_does_not_hide_a_write(self):
        padding = [
            {"type": "append", "prefix": "own/" + "\1" * 16, "value": ""}
        ] * 5000  # each result adds a second key
        writes = [
            *padding,
            {"type": "set", "key": "own/payee", "value": SECRET},
            *padding,
            {"type": "delete_prefix", "prefix": "own/"},
        ]
        expect_status(self.send(self.tokens["guest"], "POST", "/batch?timeout=50s", {"operations": writes}), 200)
        logged = self.expect(identity="guest", cut=True)["operations"]
        self.assertEqual((len(logged), logged[len(padding)]), (len(writes), {"type": "set", "key": "own/payee"}))

    def test_a_role_with_long_keys_still_gets_its_line(self):
        grants = [
            {"start": f"{i:02}" + "\1" * 8000, "end": f"{i:02}" + "\2" * 8000, "access": "read"} for i in range(32)
        ]
        encoded = [{"start_b64": b64(one["start"]), "end_b64": b64(one["end"]), "access": "read"} for one in grants]
        expect_status(set_role(self.node, "long", *encoded), 201)
        self.assertEqual(
            [one["start"][:2] for one in self.expect(cut=True)["permissions"]], [one["start"][:2] for one in grants]
        )


class SlowDisk(unittest.TestCase):
    def test_long_lines_do_not_crowd_out_others(self):
        cluster = Cluster(1, environment=PATIENT)
        path = os.path.join(cluster.directory, "audit.log")
        os.mkfifo(path)
        cluster.extra = (f"--audit-log={path}",)
        with open(path, "rb+", buffering=0) as pipe, cluster:  # nothing reads the pipe until all writes are done
            node = cluster.wait_ready()
            for number in range(12):  # each has a line of 1.2 MB, and the queue holds 8 MiB
                deletes = [{"type": "delete", "key": f"{number:02}{i:02}" + "\1" * 8000} for i in range(25)]
                expect_status(node.request("POST", "/batch", json.dumps({"operations": deletes})), 200)
            node.put("last", b"")
            os.set_blocking(pipe.fileno(), False)
            text = bytearray()

            def has_last_line():
                text.extend(pipe.read(1 << 20) or b"")
                return b'"last"' in text[-1000:] and text.endswith(b"\n")

            wait_for("the line of the last write", has_last_line, every=0.001)
        lines = [json.loads(line) for line in text.splitlines() if b"POST /batch" in line]
        self.assertEqual([line["operations"][0]["key"][:2] for line in lines], [f"{number:02}" for number in range(12)])
        self.assertEqual((len(lines[-1]["operations"]), lines[-1]["operations_left_out"]), (8, 17))


if __name__ == "__main__":
    main()
