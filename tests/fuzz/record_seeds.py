#!/usr/bin/env python3
"""Records what real clients send to a node, as first inputs for the targets of etcd's API.

usage: top_builddir=build tests/fuzz/record_seeds.py FOLDER

etcdctl (grpc-go), the tests' gRPC client and curl talk to a node through a proxy.  Connections
become inputs of h2, rest and auth; single messages, as protobuf and as JSON, inputs of message."""

import base64
import contextlib
import json
import os
import socket
import subprocess
import sys
import threading

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), ".."))
# pylint: disable=wrong-import-position
from support import grpc_client as grpc
from support.cluster import Cluster

TOKEN = b"hf_00000000000000a1_" + b"A" * 43  # of fuzz_auth.c
MESSAGE_TYPES = ["TxnRequest", "WatchRequest", "WatchResponse", "LeaseResponse"]  # fuzz_message.c

TXN = 'mod("a") > "0"\nvalue("a") != "2"\nversion("b") < "3"\n\nput a 2\nget a --prefix\n\ndel a\n\n'
ETCDCTL = [
    "put a 1",
    "put a 2 --prev-kv",
    "put a --ignore-value --ignore-lease",
    "get a",
    "get a --prefix --limit=2 --order=DESCEND --sort-by=MODIFY",
    "get a z --rev=2 --consistency=s",
    "get a --from-key --keys-only",
    "txn",
    "watch a --prefix --rev=1 --prev-kv",
    "del a --prefix --prev-kv",
    "compaction 2 --physical",
    "lease grant 60",
    "lease list",
    "lease timetolive 7 --keys",
    "lease keep-alive --once 7",
    "lease revoke 7",
    "lock name true",
    "elect name proposal",
    "elect --listen name",
    "member list",
    "member remove 7",
    "member add n --peer-urls=http://127.0.0.1:1 --learner",
    "member promote 7",
    "member update 7 --peer-urls=http://127.0.0.1:1",
    "move-leader 7",
    "endpoint status",
    "endpoint health",
    "endpoint hashkv",
    "alarm list",
    "alarm disarm",
    "defrag",
    "role add r",
    "role grant-permission r readwrite a --prefix",
    "role get r",
    "role list",
    "user add u:secret",
    "user grant-role u r",
    "user get u --detail",
    "user list",
    "user revoke-role u r",
    "role revoke-permission r a --prefix",
    "user delete u",
    "role delete r",
    "auth enable",
    "auth disable",
    "get a --user=u:secret",
]

KEY, RANGE = {"key": b"app/a"}, {"key": b"app/", "range_end": b"app0"}
PUT = {**KEY, "value": b"\xff\x00"}
NESTED = {
    "compare": [{**RANGE, "target": 2, "result": 1, "mod_revision": 1}],
    "success": [{"request_range": {**RANGE, "sort_order": 2, "sort_target": 4, "limit": 1}}],
    "failure": [{"request_delete_range": {**RANGE, "prev_kv": 1}}],
}
GRANT = (grpc.GRANT, "lease/grant", {"TTL": 60, "ID": 7})
# Calls that share a connection: the method, its path in the gateway, and the messages of a stream.
SESSIONS = {
    "keys": [
        (grpc.PUT, "kv/put", PUT),
        (grpc.PUT, "kv/put", {**PUT, "prev_kv": 1}),
        (grpc.RANGE, "kv/range", {**RANGE, "revision": 2}),
        (grpc.DELETE, "kv/deleterange", RANGE),
        (grpc.COMPACT, "kv/compaction", {"revision": 2}),
    ],
    "txn": [
        (grpc.TXN, "kv/txn", {"compare": [{**KEY, "version": 0}], "success": [{"request_put": PUT}]}),
        (grpc.TXN, "kv/txn", {"success": [{"request_txn": NESTED}]}),
    ],
    "leases": [
        GRANT,
        (grpc.PUT, "kv/put", {**PUT, "lease": 7}),
        (grpc.KEEP, "lease/keepalive", {"ID": 7}, {"ID": 8}),
        (grpc.REVOKE, "lease/revoke", {"ID": 7}),
    ],
    "locks": [
        GRANT,
        (grpc.LOCK, "lock/lock", {"name": b"app/l", "lease": 7}),
        (grpc.UNLOCK, "lock/unlock", {"key": b"app/l/7"}),
        (grpc.CAMPAIGN, "election/campaign", {"name": b"app/e", "lease": 7, "value": b"1"}),
    ],
    "watch": [
        (grpc.PUT, "kv/put", PUT),
        (
            grpc.WATCH,
            "watch",
            {"create_request": {**RANGE, "start_revision": 1, "prev_kv": 1, "fragment": 1}},
            {"create_request": {**KEY, "watch_id": 5, "filters": [1], "progress_notify": 1}},
            {"progress_request": {}},
            {"cancel_request": {"watch_id": 5}},
        ),
    ],
}


def save(target, name, data):
    os.makedirs(os.path.join(sys.argv[1], target), exist_ok=True)
    with open(os.path.join(sys.argv[1], target, "seed-" + name), "wb") as file:
        file.write(data)


def pump(source, sink, copy):
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            copy += data
            sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)


@contextlib.contextmanager
def proxy(node):
    """Yields its port, and a list that gets the client's bytes of each connection."""

    def serve():
        with contextlib.suppress(OSError):
            while True:
                client, server = listener.accept()[0], socket.create_connection(("127.0.0.1", node.http_port))
                sent.append(bytearray())
                for args in (client, server, sent[-1]), (server, client, bytearray()):
                    threading.Thread(target=pump, args=args, daemon=True).start()

    sent = []
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield listener.getsockname()[1], sent
        listener.shutdown(socket.SHUT_RDWR)


def run(command, text=""):
    with contextlib.suppress(subprocess.TimeoutExpired):  # watches and elections do not end
        subprocess.run(command, input=text.encode(), capture_output=True, timeout=3, check=False)


def as_json(type_name, message):
    def convert(field, value):
        if isinstance(value, list):
            return [convert(field, item) for item in value]
        if isinstance(value, dict):
            return as_json(field.type, value)
        if isinstance(value, bytes):
            return base64.b64encode(value).decode()
        return bool(value) if field.type == "bool" else value

    return {name: convert(grpc.TYPES[type_name][name], value) for name, value in message.items()}


def save_message(name, type_name, message):
    if type_name in MESSAGE_TYPES:
        choice = 2 * MESSAGE_TYPES.index(type_name)
        save("message", name, bytes([choice]) + grpc.encode(type_name, message))
        save("message", name + "-json", bytes([choice + 1]) + json.dumps(as_json(type_name, message)).encode())


def record_etcdctl(node):
    for i, command in enumerate(ETCDCTL):
        with proxy(node) as (port, sent):
            run(["etcdctl", f"--endpoints=127.0.0.1:{port}", *command.split()], TXN)
        save("h2", f"etcdctl-{i:02}-{command.split()[0]}", max(sent, key=len)[len(grpc.PREFACE) :])


def record_grpc(node, name, calls):
    with proxy(node) as (port, sent), contextlib.closing(grpc.Channel(("127.0.0.1", port))) as channel:
        for i, (method, _, *messages) in enumerate(calls):
            stream = channel.open(method)
            for j, message in enumerate(messages):
                stream.send(**message)
                if len(messages) == 1:
                    stream.end()
                save_message(f"{name}-{i}-{j}", method.request, message)
                save_message(f"{name}-{i}-{j}-response", method.response, stream.receive())
    save("h2", "grpc-" + name, sent[0][len(grpc.PREFACE) :])


def record_gateway(node, name, calls):
    with proxy(node) as (port, sent):
        for method, path, *messages in calls:
            body = "\n".join(json.dumps(as_json(method.request, message)) for message in messages)
            run(["curl", "-d", body, f"http://127.0.0.1:{port}/v3/{path}"])
    requests = b"".join(sent)
    save("rest", "gateway-" + name, requests)
    save(
        "auth",
        "gateway-" + name,
        requests.replace(b"\r\nAccept:", b"\r\nAuthorization: Bearer " + TOKEN + b"\r\nAccept:"),
    )


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with Cluster(1) as cluster:
        node = cluster.wait_leader()
        for name, calls in reversed(SESSIONS.items()):  # compaction comes last
            record_grpc(node, name, calls)
            record_gateway(node, name, calls)
            run(["etcdctl", "--endpoints=" + node.http_addr, "lease", "revoke", "7"])
        record_etcdctl(node)


if __name__ == "__main__":
    main()
