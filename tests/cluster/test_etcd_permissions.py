#!/usr/bin/env python3
"""Every method of etcd's API with every kind of identity, by gRPC and through the gateway."""
import base64
import contextlib
import json
import pathlib
import re
import unittest

from cluster import CALM, TOP, Cluster, main, wait_for
from grpc_client import TYPES, WATCH, Channel, Method, Status, encode, prefixed
from test_tokens import JSON, ROOT, make_token, must, root_file, set_role

OK = (0, "")
DENIED = (7, "etcdserver: permission denied")
NO_USER = (3, "etcdserver: user name is empty")
BAD_TOKEN = (16, "etcdserver: invalid auth token")
FAILED = (3, "etcdserver: authentication failed, invalid user ID or password")


def read_table():
    """By the last part of each method's name: the method, and its path in the gateway."""
    text = pathlib.Path(TOP, "src/api/etcd/methods.c").read_text("ascii")
    prefixes = dict(re.findall(r'#define (\w+) "(.*)"', text))
    table = {}
    rows = re.findall(r'METHOD\((\w*) ?"(.*?)",\s+"(.*?)",\s+(\w+)', text)
    for prefix, name, path, request in rows:
        name = "/" + prefixes.get(prefix, "") + name
        table[name.split("/")[-1]] = Method(name, request.title().replace("_", ""), None), path
    assert len(table) == text.count("METHOD(") - 1, "every row was read"
    return table


TABLE = read_table()


def as_json(type_name, value):
    if isinstance(value, dict):
        return {name: as_json(TYPES[type_name][name].type, part) for name, part in value.items()}
    if isinstance(value, list):
        return [as_json(type_name, part) for part in value]
    if isinstance(value, bytes):
        return (base64.b64encode(value) if type_name == "bytes" else value).decode()
    return value


def gateway(node, name, token, message):
    """The status, the first message, and the headers."""
    method, path = TABLE[name]
    with contextlib.closing(node.connect(60)) as connection:
        connection.http.request("POST", "/v3" + path, json.dumps(as_json(method.request, message)),
                                {"Authorization": token} if token else {})
        response = connection.http.getresponse()
        said = json.loads(response.readline())
        response.close()
    if isinstance(said.get("error"), dict):
        return (said["error"]["grpc_code"], said["error"]["message"]), said, response.headers
    return (said.get("code", 0), said.get("message", "")), said, response.headers


def by_gateway(node, name, token, message):
    """The status, and all that was revealed besides."""
    status, said, headers = gateway(node, name, token, message)
    rest = [str(value) for key, value in said.items() if key not in ("error", "code", "message")]
    return status, "".join(rest) + headers.get("Holdfast-Revision", "")


def by_grpc(node, name, token, message, tls=None):
    method = TABLE[name][0]
    with contextlib.closing(Channel(("127.0.0.1", node.http_port), tls=tls)) as channel:
        stream = channel.open(method, **({"token": token} if token else {}))
        stream.send_bytes(prefixed(encode(method.request, message))).end()
        while stream.status is None and not stream.input:
            channel.read_frame()
        return (stream.status or Status(*OK)).args, stream.input.decode("latin-1")


def call(node, method, token=None, **message):
    """The response; raises Status.  Repeats the call while there is no leader."""
    def attempt():
        status, said, _ = gateway(node, method, token, message)
        return status[0] != 14 and (status, said)
    status, said = wait_for(f"{method} is served", attempt, 60)
    if status != OK:
        raise Status(*status)
    return said


def login(node, name, password):
    return call(node, "Authenticate", name=name, password=password)["token"]


def add_user(node, name, *permissions):
    """With a role of the same name, and the password "pw"."""
    for method, message in ("UserAdd", {"password": b"pw"}), ("RoleAdd", {}):
        try:
            call(node, method, ROOT, name=name, **message)
        except Status as status: # it was repeated after a leader change
            assert "already exists" in status.args[1], status
    call(node, "UserGrantRole", ROOT, user=name, role=name)
    for permission in permissions:
        call(node, "RoleGrantPermission", ROOT, name=name, perm=permission)


def start(test, n, *flags):
    """A cluster with the user root and a root token; auth is not enabled yet."""
    cluster = Cluster(n, environment=CALM if n > 1 else None)
    cluster.extra = (f"--root-token-file={root_file(cluster)}", *flags)
    cluster.token = ROOT
    add_user(test.enterContext(cluster).wait_ready(), b"root")
    return cluster


READ, WRITE, BOTH = {"reader", "both"}, {"writer", "both"}, {"both"}
AREAS = {"members", "backup", "auth", "operate"}
ANY = READ | WRITE | AREAS | {"other"}
KEY = {"key": b"k"}
RANGE, BEYOND = {**KEY, "range_end": b"n"}, {**KEY, "range_end": b"o"}
LEADER = {"leader": {"name": b"l", "key": b"l/9", "rev": 1, "lease": 9}}
UNKNOWN = {"name": b"unknown"}


def nested(**operation):
    """In a branch that is not taken."""
    return {"failure": [{"request_txn": {"failure": [operation]}}]}


# The method, who may call it besides root, the request.  Roles are for the keys from k up to n.
CASES = [
    ("Range", READ, KEY), ("Range", READ, RANGE), ("Range", (), BEYOND),
    ("Range", (), {"key": b"j"}), ("Range", (), {"key": b"n"}),
    ("Range", (), {**BEYOND, "count_only": True}), ("Range", (), {**BEYOND, "limit": 1}),
    ("Range", READ, {**KEY, "serializable": True}), ("Range", READ, {**KEY, "revision": 2}),
    ("Range", ANY, {**KEY, "revision": 1 << 40}),
    ("Put", WRITE, KEY), ("Put", BOTH, {**KEY, "prev_kv": True}),
    ("DeleteRange", WRITE, {**KEY, "range_end": b"l"}), ("DeleteRange", (), BEYOND),
    ("DeleteRange", BOTH, {**KEY, "prev_kv": True}),
    ("Txn", ANY, {}), ("Txn", READ, {"compare": [KEY]}), ("Txn", (), {"compare": [BEYOND]}),
    ("Txn", WRITE, nested(request_put=KEY)), ("Txn", READ, nested(request_range=KEY)),
    ("Txn", READ, nested(request_range={**KEY, "revision": 2})),
    ("Txn", BOTH, nested(request_put={**KEY, "prev_kv": True})),
    ("Txn", BOTH, nested(request_delete_range={**RANGE, "prev_kv": True})),
    ("Txn", READ, nested(request_txn={"compare": [KEY]})),
    ("Compact", {"operate"}, {"revision": 1}),
    ("Watch", READ, {"create_request": KEY}), ("Watch", ANY, {"progress_request": {}}),
    ("Watch", {"other"}, {"create_request": {"key": b"x"}}),
    ("Watch", (), {"create_request": {"key": b"x", "range_end": b"\0"}}),
    ("LeaseGrant", ANY, {"TTL": 600}), ("LeaseLeases", ANY, {}),
    ("LeaseKeepAlive", ANY, {"ID": 1}), ("LeaseKeepAlive", ANY, {}),
    ("LeaseTimeToLive", ANY, {"ID": 1}), ("LeaseTimeToLive", ANY, {}),
    ("Put", WRITE, {"key": b"m", "lease": 1}), ("LeaseTimeToLive", READ, {"ID": 1, "keys": True}),
    ("Lock", BOTH, {"name": b"lock", "lease": 1}), ("Unlock", WRITE, {"key": b"lock/1"}),
    ("Campaign", BOTH, {"name": b"l", "lease": 1}), ("Proclaim", BOTH, LEADER),
    ("Resign", BOTH, LEADER), ("Leader", READ, {"name": b"l"}), ("Observe", READ, {"name": b"l"}),
    ("LeaseRevoke", WRITE, {"ID": 1}),
    ("MemberList", ANY, {}), ("Status", ANY, {}), ("Alarm", ANY, {}), ("Snapshot", {"backup"}, {}),
    *((name, {"members"}, {}) for name in
      ("MemberAdd", "MemberRemove", "MemberUpdate", "MemberPromote", "MoveLeader")),
    ("Defragment", {"operate"}, {}), ("Hash", {"backup"}, {}), ("HashKV", (), {}),
    ("UserAdd", {"auth"}, {"name": b"new", "options": {"no_password": True}}),
    ("UserGet", {"auth", "reader"}, {"name": b"reader"}), ("UserGet", {"auth"}, UNKNOWN),
    ("RoleGet", {"auth", "reader"}, {"role": b"reader"}), ("RoleGet", {"auth"}, {"role": b"no"}),
    *((name, {"auth"}, {}) for name in
      ("UserDelete", "UserChangePassword", "UserGrantRole", "UserRevokeRole", "UserList",
       "RoleAdd", "RoleDelete", "RoleGrantPermission", "RoleRevokePermission", "RoleList",
       "AuthEnable", "AuthDisable")),
]
OPEN = {"Authenticate", "Check"}


class Permissions(unittest.TestCase):
    def prepare(self, *flags):
        node = start(self, 1, *flags).nodes[0]
        for kind, name in enumerate((b"reader", b"writer", b"both")):
            add_user(node, name, {"permType": kind, "key": b"k", "range_end": b"l5"},
                     {"permType": kind, "key": b"l5", "range_end": b"n"})
        add_user(node, b"other", {"permType": 2, "key": b"x"})
        call(node, "LeaseGrant", ROOT, ID=1, TTL=3600)
        if "--auth" not in flags:
            call(node, "AuthEnable")
        tokens = {name: login(node, name.encode(), b"pw") for name in ANY - AREAS | {"root"}}
        for area in AREAS:
            must(set_role(node, area, {"admin": [area]}), 201)
            tokens[area] = make_token(node, area, area)["token"]
        return node, {**tokens, "root token": ROOT}

    def walk(self, ask, *flags):
        node, tokens = self.prepare(*flags)
        forged = tokens["root"][:20] + "A" * 43
        for name, allowed, message in CASES:
            with self.subTest(method=name, message=message):
                self.assertEqual(ask(node, name, None, message), (NO_USER, ""))
                for token in forged, "nonsense":
                    status, revealed = ask(node, name, token, message)
                    self.assertIn(status, (BAD_TOKEN, (8, "etcdserver: too many requests")))
                    self.assertEqual(revealed, "")
                allowed = {*allowed, "root", "root token"}
                for who in sorted(tokens, key=allowed.__contains__): # the refused ones first
                    status, said = ask(node, name, tokens[who], message)
                    self.assertEqual(status == DENIED or DENIED[1] in said, who not in allowed,
                                     (who, status, said))
                    self.assertNotIn(status, (NO_USER, BAD_TOKEN), who)
        return node

    def test_every_method_has_a_case(self):
        self.assertEqual({name for name, _, _ in CASES} | OPEN, set(TABLE))

    def test_grpc_after_auth_enable(self):
        node = self.walk(by_grpc, "--http-threads=2")
        self.assertEqual(by_grpc(node, "Put", None, KEY)[0], OK, "the last case disables auth")

    def test_gateway_with_the_flag(self):
        node = self.walk(by_gateway, "--auth")
        self.assertEqual(by_gateway(node, "Put", None, KEY)[0], NO_USER, "despite AuthDisable")
        self.assertEqual(by_gateway(node, "Authenticate", None, UNKNOWN), (FAILED, ""))

    def test_a_forged_token_from_an_unsuspected_address(self):
        """After many wrong tokens the gate checks each one first, which would hide a leak."""
        node, tokens = self.prepare()
        for i, (name, _, message) in enumerate(CASES):
            with self.subTest(method=name), contextlib.closing(node.connect()) as connection:
                connection.http.source_address = (f"127.0.1.{i + 1}", 0)
                method, path = TABLE[name]
                body = json.dumps(as_json(method.request, message))
                said = connection.request("POST", "/v3" + path, body,
                                          {"Authorization": tokens["root"][:20] + "A" * 43}).json()
                self.assertEqual((said.get("code"), said.get("message")), BAD_TOKEN)

    def test_an_identity_with_one_key_watches_it_and_cannot_take_all_idempotency_keys(self):
        node, tokens = self.prepare()
        own = {"Authorization": "Bearer " + tokens["other"]}
        must(node.put("x", b"v" * 1_000_000), 200)
        with contextlib.closing(node.connect()) as connection:
            connection.http.request("GET", "/watch?key=x&initial", headers=own)
            self.assertEqual(connection.http.getresponse().status, 200)
        gets = json.dumps({"then": [{"type": "get", "key": "x"}] * 4})
        answers = [node.request("POST", "/txn", gets, {**own, "Idempotency-Key": str(i)}) for i in range(20)]
        self.assertEqual(answers[-1].code(), "too_many_idempotency_keys")
        must(node.request("DELETE", "/kv/x", None, {"Idempotency-Key": "root"}), 200)

    def test_a_watch_on_one_key_shows_no_later_keys(self):
        node, tokens = self.prepare()
        for key in b"x\0", b"x1", b"y", b"x":
            call(node, "Put", ROOT, key=key)
        with contextlib.closing(Channel(("127.0.0.1", node.http_port))) as channel:
            watch = channel.open(WATCH, token=tokens["other"])
            watch.send(create_request={"key": b"x", "start_revision": 1}).receive()
            self.assertEqual([event["kv"]["key"] for event in watch.receive()["events"]], [b"x"])

    def test_write_only_reads_nothing_by_rest(self):
        node, tokens = self.prepare()
        add = json.dumps({"then": [{"type": "add", "key": "k", "by": 0}]})
        for who, status in ("writer", 403), ("both", 200):
            token = {"Authorization": f"Bearer {tokens[who]}"}
            must(node.request("PUT", "/kv/k?raw", b"1", token), 200)
            must(node.request("GET", "/kv/k", None, token), status)
            must(node.request("PUT", "/kv/k?raw", b"1", {**token, "If-Match": "*"}), status)
            must(node.request("POST", "/txn", add, {**token, **JSON}), status)


if __name__ == "__main__":
    main()
