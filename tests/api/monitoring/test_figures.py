#!/usr/bin/env python3
"""The charts, /stats, the clients' accounts, holdfast top and the metrics agree on what a request did, through REST,
gRPC and the JSON gateway.  What a node does not know, they show as unknown."""

import contextlib
import functools
import itertools
import json
import math
import re
import socket
import unittest
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from support import auth, ram_disk
from support import grpc_client as g
from support.cluster import HANG_S, PATIENT, STABLE_LEADER, Cluster, Node, main, metrics, series, wait_for
from support.commands import run
from support.etcd_auth import by_gateway, by_grpc
from support.releases import endpoints

setUpModule = ram_disk.use_in_module
Send = Callable[[Node, str], object]


class Figures(NamedTuple):
    """As in the charts, `reads` and `writes` leave out those that have `failed`."""

    reads: int = 0
    writes: int = 0
    failed: int = 0
    refused_by: str | None = None


READ, WRITE, NEITHER, FAILED = Figures(reads=1), Figures(writes=1), Figures(), Figures(failed=1)
OVER_QUOTA, FORBIDDEN = (Figures(failed=1, refused_by=by) for by in ("the quota of a prefix", "permissions"))


def rest(method: str, path: str, body: object = None) -> Send:
    text = None if body is None else json.dumps(body)
    return lambda node, token: node.request(method, path, text, {**auth.JSON, "Authorization": f"Bearer {token}"})


def etcd(method: str, **message: Any) -> tuple[Send, ...]:
    return tuple(lambda node, token, by=by: by(node, method, token, message) for by in (by_grpc, by_gateway))


def put(key: str) -> tuple[Send, ...]:
    return rest("PUT", f"/kv/{key}", {"value": "1"}), *etcd("Put", key=key.encode())


def get(key: str) -> tuple[Send, ...]:
    return rest("GET", f"/kv/{key}"), *etcd("Range", key=key.encode())


def batch(**operation: str) -> tuple[Send, ...]:
    name = "request_put" if operation["type"] == "set" else "request_range"
    return (
        rest("POST", "/batch", {"operations": [operation]}),
        rest("POST", "/txn", {"if": [{"key": "a/k", "exists": True}], "then": [operation]}),
        *etcd("Txn", success=[{name: {"key": operation["key"].encode()}}]),
    )


def table(lease):
    return {
        "a put": (WRITE, *put("a/k")),
        "a get": (READ, *get("a/k")),
        "a missing key": (READ, *get("a/missing")),
        "a list": (READ, rest("GET", "/kv?prefix=a/"), *etcd("Range", key=b"a/", range_end=b"a0")),
        "a batch that writes": (WRITE, *batch(type="set", key="a/k", value="1")),
        "a batch that only reads": (READ, *batch(type="get", key="a/k")),
        "a batch that only lists": (
            READ,
            *etcd("Txn", success=[{"request_range": {"key": b"a/", "range_end": b"a0"}}]),
        ),
        "a dry run": (READ, rest("POST", "/revert", {"prefix": "a/", "to": "1", "dry_run": True})),
        "an unmet condition": (
            WRITE,
            rest("PUT", "/kv/a/k?if_revision=0", {"value": "1"}),
            *etcd("Put", key=b"a/missing", ignore_value=True),
            *etcd("Proclaim", leader={"key": b"a/k", "rev": 1 << 40}),
        ),
        "a missing lease": (WRITE, rest("DELETE", "/leases/0000000000000007"), *etcd("LeaseRevoke", ID=7)),
        "a quota": (OVER_QUOTA, *put("a/full/2"), *batch(type="set", key="a/full/2", value="1")),
        "a forbidden key": (FORBIDDEN, *put("b/k"), *get("b/k"), *batch(type="get", key="b/k")),
        "a forbidden watch": (
            Figures(refused_by="permissions"),
            rest("GET", "/watch?key=b/k"),
            *etcd("Watch", create_request={"key": b"b/k"}),
        ),
        "an invalid request": (
            FAILED,
            rest("PUT", "/kv/a/k", {}),
            *etcd("Put", key=b"a/k", value=b"1", ignore_value=True),
        ),
        "a timeout": (FAILED, rest("GET", "/kv/a/k?min_revision=1000000&timeout=20ms")),
        "a watch": (NEITHER, rest("GET", "/watch?key=a/k&wait=1ms"), *etcd("Watch", create_request={"key": b"a/k"})),
        "a renewal": (NEITHER, rest("POST", f"/leases/{lease}/keepalive"), *etcd("LeaseKeepAlive", ID=int(lease, 16))),
        "a lock": (
            WRITE,
            rest("POST", "/locks/a/1?ttl=1h"),
            etcd("Lock", name=b"a/2")[0],
            etcd("Lock", name=b"a/3")[1],
        ),
        "a held lock": (WRITE, rest("POST", "/locks/a/held?ttl=1h"), rest("POST", "/locks/a/held?ttl=1h&wait=100ms")),
        "a poll that still waits": (NEITHER, rest("POST", "/locks/a/held?ttl=1h&wait=50s&poll=100ms")),
        "a look at what is allowed": (NEITHER, rest("GET", "/cluster/stats/clients")),
    }


def counters(node: Node) -> list[int]:
    """The served reads, the served writes and the failures, which all three views must agree on."""
    (charts,) = (each for each in node.request("GET", "/cluster/stats").json()["members"] if each["name"] == node.name)
    stats, found = node.request("GET", "/stats").json(), series(metrics(node))
    for name, kinds in ("reads", ("read", "list")), ("writes", ("write", "batch")):
        assert charts[name]["count"] == sum(stats["latency_us"][kind]["count"] for kind in kinds)
        assert charts[name]["count"] == sum(found[f'holdfast_http_request_seconds_count{{kind="{k}"}}'] for k in kinds)
        assert charts[name]["failed"] == sum(stats["requests"]["failed"][kind] for kind in kinds)
    both = charts["reads"], charts["writes"]
    return [*(each["count"] - each["failed"] for each in both), sum(each["failed"] for each in both)]


class WithTeam(unittest.TestCase):
    def start(self, n: int, *flags: str, environment: Any = PATIENT) -> None:
        self.cluster = cluster = Cluster(n, environment=environment)
        cluster.token, cluster.extra = auth.ROOT, ("--auth", f"--root-token-file={auth.root_file(cluster)}", *flags)
        self.addCleanup(cluster.close_and_check_logs)
        self.node = cluster.start().wait_ready()
        cluster.wait_announced()
        auth.expect_status(auth.set_role(self.node, "a", {"prefix": "a/", "access": "write"}), 201)
        self.names = (f"client{i}" for i in itertools.count())

    def identity(self) -> tuple[str, str]:
        name = next(self.names)
        return name, auth.make_token(self.node, name, "a")["token"]

    def account(self, name: str) -> dict[str, Any]:
        clients = self.node.request("GET", "/cluster/stats/clients").json()["clients"]
        return next((row for row in clients if row["client"] == name), {"requests": 0, "writes": 0, "refused": 0})

    def command(self, *words: str) -> Any:
        return run(*words, "--timeout=60s", f"--token-file={auth.root_file(self.cluster)}", endpoints(self.cluster))


class OneVerdict(WithTeam):
    def check(self, expected: Figures, send: Send) -> None:
        name, token = self.identity()
        rest("GET", "/auth/whoami")(self.node, token)  # From now on even an invalid request is this identity's.
        before = counters(self.node)
        answer = send(self.node, token)
        refused = int(expected.refused_by is not None)
        wait_for("it is counted", lambda: (row := self.account(name))["requests"] > 1 and row["refused"] >= refused)
        more = [now - then for now, then in zip(counters(self.node), before, strict=True)]
        row = self.account(name)
        self.assertEqual(Figures(*more, row.get("limit")), expected, answer)
        self.assertEqual([row[each] for each in ("requests", "writes", "refused")], [2, expected.writes, refused])
        self.assertEqual(series(metrics(self.node))[f'holdfast_client_refused_total{{identity="{name}"}}'], refused)
        self.assertRegex(
            self.command("top").stdout,
            rf"(?m)^{name} +\S+ +2 +{refused} +{expected.refused_by or '-'} +{expected.writes} ",
        )

    def test_each_request_counts_as_what_it_did(self) -> None:
        self.start(1, "--http-threads=2")
        _, token = self.identity()
        auth.expect_status(rest("PUT", "/quotas/a/full/", {"max_keys": 1})(self.node, auth.ROOT), 201)
        auth.expect_status(self.node.put("a/full/1", ""), 200)
        auth.expect_status(rest("POST", "/locks/a/held?ttl=1h")(self.node, token), 200)
        lease = rest("POST", "/leases", {"ttl": "1h"})(self.node, token).json()["lease"]
        for what, (expected, *ways) in table(lease).items():
            for way, send in enumerate(ways):
                with self.subTest(what, way=way):
                    self.check(expected, send)
        self.assertEqual(series(metrics(self.node))['holdfast_http_errors_total{error="quota_exceeded"}'], 7)

    @contextlib.contextmanager
    def waiter(self, by_rest: bool, token: str) -> Iterator[None]:
        address = self.node.host, self.node.http_port
        with contextlib.closing(socket.create_connection(address, HANG_S) if by_rest else g.Channel(address)) as client:
            if by_rest:
                request = "POST /locks/a/held?ttl=1h&wait=50s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n"
                client.sendall(f"{request}Authorization: Bearer {token}\r\n\r\n".encode())
            else:
                client.open(g.LOCK, token=token).send(name=b"a/held").end()
            yield

    def test_a_waiter_that_leaves_has_not_failed(self) -> None:
        def wait_and_leave(by_rest: bool, node: Node, token: str) -> None:
            with self.waiter(by_rest, token):
                wait_for("it waits", lambda: series(metrics(node))["holdfast_watches"] == 1)
            wait_for("it has left", lambda: series(metrics(node))["holdfast_watches"] == 0)

        self.start(1)
        auth.expect_status(rest("POST", "/locks/a/held?ttl=1h")(self.node, auth.ROOT), 200)
        for by_rest in True, False:
            with self.subTest(by_rest=by_rest):
                self.check(NEITHER, functools.partial(wait_and_leave, by_rest))

    def test_a_wrong_credential_is_refused_for_its_address(self) -> None:
        self.start(1)
        wrong = *put("a/k"), *etcd("Authenticate", name=b"nobody", password=b"wrong")
        for send in wrong:
            send(self.node, "")
        row = self.account("127.0.0.1")
        self.assertEqual([row[each] for each in ("writes", "refused", "limit")], [0, len(wrong), "authentication"])

    def test_a_rate_limit_refuses_through_every_api(self) -> None:
        self.start(1)
        auth.expect_status(rest("PUT", "/auth/roles/a", {"permissions": [], "rate": 1})(self.node, auth.ROOT), 200)
        auth.expect_status(auth.set_role(self.node, "writer", {"prefix": "a/", "access": "write"}), 201)
        for way, send in enumerate(put("a/k")):
            name = f"hasty{way}"
            token = auth.make_token(self.node, name, "a", "writer")["token"]
            before = counters(self.node)
            wait_for("a refusal", lambda: send(self.node, token) and self.account(name)["refused"])  # noqa: B023
            row, (reads, writes, failed) = self.account(name), before
            self.assertEqual(counters(self.node), [reads, writes + row["writes"], failed + 1])
            self.assertEqual(row["requests"], row["writes"] + 1)


class ThreeNodes(WithTeam):
    def test_a_redirected_request_counts_once_and_for_no_address(self) -> None:
        self.start(3, "--redirect", environment=STABLE_LEADER)
        name, token = self.identity()
        follower = self.cluster.followers()[0]
        address, before = self.account("127.0.0.1")["requests"], counters(follower)
        for send in put("a/k")[0], get("a/k")[0]:
            self.assertEqual([send(node, token).status for node in (follower, self.node)], [307, 200])
        self.assertEqual(counters(follower), before)
        self.assertEqual([self.account(name)[each] for each in ("requests", "writes")], [2, 1])
        self.assertLessEqual(self.account("127.0.0.1")["requests"], address)

    def test_the_monitoring_stays_out_of_the_slow_requests(self) -> None:
        self.start(3, environment=STABLE_LEADER)
        self.node.put("a/k", "v")
        hung = self.cluster.followers()[0]
        hung.pause()
        self.addCleanup(hung.resume)
        for path in ["/cluster/stats/clients?timeout=200ms", "/cluster/stats/slow?timeout=200ms", "/cluster/info"] * 4:
            self.node.request("GET", path)
        by_grpc(self.node, "Status", auth.ROOT, {})
        slow = self.node.request("GET", "/cluster/stats/slow?timeout=200ms").json()["requests"]
        routes = {each["route"] for each in slow}
        self.assertIn("PUT /kv/{key}", routes)
        self.assertEqual([each for each in routes if re.search("(?i)stat|info", each)], [])

    def test_a_dead_leader_has_no_known_lag_and_its_restart_is_noted(self) -> None:
        self.start(3, environment=None)
        dead = self.cluster.wait_leader()
        dead.kill()

        def member_at(node: Node, path: str) -> Any:
            answer = node.request("GET", path).json()
            return answer["from_leader"] and next(each for each in answer["members"] if each["name"] == dead.name)

        self.node = self.cluster.wait_leader()
        for node, path in itertools.product(self.cluster.running(), ("/cluster/info", "/cluster/members")):
            member = wait_for("the leader answers", functools.partial(member_at, node, path))
            self.assertEqual((member["lag"], member.get("match_index")), (None, None))
            self.assertGreater(member["last_contact_ms"], 0)
            self.assertTrue(math.isnan(series(metrics(node))[f'holdfast_member_lag_entries{{member="{dead.name}"}}']))
        for words in ("member", "list"), ("info",):
            self.assertRegex(self.command(*words).stdout, rf"(?m)^{dead.name} .* unknown +\w+ +\d\S*s$")

        dead.start()
        wait_for("its lag is known", lambda: (member_at(self.node, "/cluster/info") or {}).get("lag") == 0)
        self.assertRegex(self.command("top").stderr, rf"{dead.name} started \d+s ago; its earlier requests are not")


if __name__ == "__main__":
    main()
