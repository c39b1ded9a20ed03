"""Calls any method of etcd's API with a credential, by gRPC or through the JSON gateway."""

import base64
import contextlib
import json
import pathlib
import re

from support.auth import ROOT, root_file
from support.cluster import PATIENT, TOP, Cluster, wait_for
from support.grpc_client import TYPES, Channel, Method, Status, encode, prefixed, short_name

OK = (0, "")
DENIED = (7, "etcdserver: permission denied")
NO_USER = (3, "etcdserver: user name is empty")
BAD_TOKEN = (16, "etcdserver: invalid auth token")
FAILED = (3, "etcdserver: authentication failed, invalid user ID or password")


def read_table():
    """By the short name of each method: the method, and its path in the gateway."""
    text = pathlib.Path(TOP, "src/api/etcd/methods.c").read_text("ascii")
    prefixes = dict(re.findall(r'#define (\w+) "(.*)"', text))
    table = {}
    rows = re.findall(r'METHOD\((\w*) ?"(.*?)",\s+"(.*?)",\s+(\w+)', text)
    for prefix, name, path, request in rows:
        name = "/" + prefixes.get(prefix, "") + name
        table[short_name(name)] = Method(name, request.title().replace("_", ""), None), path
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
    with contextlib.closing(node.connect()) as connection:
        connection.http.request(
            "POST",
            "/v3" + path,
            json.dumps(as_json(method.request, message)),
            {"Authorization": token} if token else {},
        )
        response = connection.http.getresponse()
        reply = json.loads(response.readline())
        response.close()
    if isinstance(reply.get("error"), dict):
        return (reply["error"]["grpc_code"], reply["error"]["message"]), reply, response.headers
    return (reply.get("code", 0), reply.get("message", "")), reply, response.headers


def by_gateway(node, name, token, message):
    """The status, and everything else that the response revealed."""
    status, reply, headers = gateway(node, name, token, message)
    rest = [str(value) for key, value in reply.items() if key not in ("error", "code", "message")]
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
        status, reply, _ = gateway(node, method, token, message)
        return status[0] != 14 and (status, reply)

    status, reply = wait_for(f"{method} is served", attempt)
    if status != OK:
        raise Status(*status)
    return reply


def login(node, name, password):
    return call(node, "Authenticate", name=name, password=password)["token"]


def add_user(node, name, *permissions):
    """With a role of the same name, and the password "pw"."""
    for method, message in ("UserAdd", {"password": b"pw"}), ("RoleAdd", {}):
        try:
            call(node, method, ROOT, name=name, **message)
        except Status as status:  # it was repeated after a leader change
            assert "already exists" in status.args[1], status
    call(node, "UserGrantRole", ROOT, user=name, role=name)
    for permission in permissions:
        call(node, "RoleGrantPermission", ROOT, name=name, perm=permission)


def start(test, n, *flags):
    """A cluster with the user root and a root token; auth is not enabled yet."""
    cluster = Cluster(n, environment=PATIENT)
    cluster.extra = (f"--root-token-file={root_file(cluster)}", "--insecure", *flags)
    cluster.token = ROOT
    add_user(test.enterContext(cluster).wait_ready(), b"root")
    return cluster
