#!/usr/bin/env python3
"""A write that waits for a leader is dropped if its client hangs up.  Sent on later, it would replace newer values."""

import base64
import http.client
import json
import socket
import ssl
import struct
import unittest

from support import grpc_client
from support.cluster import DEFAULT_TIMEOUTS, HANG_S, Response, ask, main, metrics, series, wait_for
from support.secure_cluster import SecureCluster

CANCEL = struct.pack(">I", 8)


def b64(text):
    return base64.b64encode(text.encode()).decode()


def put(key):
    return "PUT", f"/kv/{key}", {"value": "old"}


def send(node, method, path, body=None):
    """Returns the socket, without reading the response."""
    connection = node.connect()
    connection.http.request(method, path, body and json.dumps(body))
    return connection.http.sock


def half_close(sock):
    socket.socket.shutdown(sock, socket.SHUT_WR)  # SSLSocket.shutdown would end the decryption
    return sock


def response_on(sock):
    with sock:
        response = http.client.HTTPResponse(sock)
        response.begin()
        return Response(response)


def put_over_http2(channel, key):
    """Returns a function that resets the stream."""
    number, channel.next_id = channel.next_id, channel.next_id + 2
    headers = grpc_client.head(f"/kv/{key}", {":method": "PUT", "content-type": "application/octet-stream"})
    channel.write(grpc_client.HEADERS, grpc_client.END_HEADERS, number, headers)
    channel.write(grpc_client.DATA, grpc_client.END_STREAM, number, b"old")
    return lambda: channel.write(grpc_client.RST_STREAM, 0, number, CANCEL)


def wait_for_queued(node, n):
    wait_for(f"{n} writes wait", lambda: series(metrics(node))["etcd_server_proposals_pending"] == n)


class AbandonedWrites(unittest.TestCase):
    THREADS, HAS_TLS = 0, False

    def setUp(self):
        environment = DEFAULT_TIMEOUTS | {"HOLDFAST_TIMEOUT": f"{HANG_S}s", "HOLDFAST_MAX_TIMEOUT": f"{HANG_S}s"}
        cluster = SecureCluster(3, lambda _: [], f"--http-threads={self.THREADS}", environment=environment)
        self.cluster = cluster
        if self.HAS_TLS:
            cluster.make("cert", "init")
            cluster.make("cert", "issue", "node", "127.0.0.1")
            cluster.extra += (f"--tls-cert={cluster.path('node.crt')}", f"--tls-key={cluster.path('node.key')}")
            cluster.tls = ssl.create_default_context(cafile=cluster.path("ca.crt"))
        self.enterContext(cluster).wait_announced()
        self.node = wait_for("there is a follower", cluster.followers)[0]
        self.others = [node for node in cluster.nodes if node is not self.node]

    def lose_leader(self):
        """The links between the nodes stay open, so that a new leader is heard at once."""
        for other in self.others:
            other.pause()
        wait_for("the node has no leader", lambda: not self.node.status()["leader"])

    def channel(self):
        tls = self.cluster.tls and ssl.create_default_context(cafile=self.cluster.path("ca.crt"))
        if tls:
            tls.set_alpn_protocols(["h2"])
        channel = grpc_client.Channel((self.node.host, self.node.http_port), tls=tls)
        self.addCleanup(channel.close)
        return channel

    def test_hang_ups_count_even_if_the_node_learns_of_them_together_with_a_leader(self):
        node, other = self.node, self.others[0]
        lease = ask(node, "POST", "/leases", {"ttl": "1h"}).json()["lease"]
        held = ask(node, "POST", "/locks/held?ttl=1h").json()
        revision = ask(node, "PUT", "/kv/reverted/key", {"value": "old"}).json()["revision"]
        self.lose_leader()
        # These two wait elsewhere than in the queue of writes.
        sockets = [
            send(node, "POST", "/revert", {"prefix": "reverted/", "to": revision}),
            send(
                node,
                "POST",
                "/cluster/members",
                {"raft_addr": f"127.0.0.1:{self.cluster.ports.take()}", "learner": True},
            ),
        ]
        for request in (
            put("closed"),
            ("POST", "/v3/kv/put", {"key": b64("gateway"), "value": b64("old")}),
            ("POST", "/leases", {"ttl": "1h"}),
            ("DELETE", f"/leases/{lease}"),
            ("DELETE", f"/locks/held?lease={held['lease']}"),  # two writes
            ("PUT", "/auth/roles/role", {"permissions": []}),
        ):
            sockets.append(send(node, *request))
        half_closed, patient = send(node, *put("half-closed")), send(node, *put("patient"))
        kept, closed = self.channel(), self.channel()
        reset = put_over_http2(kept, "reset")
        put_over_http2(closed, "http2")
        call = kept.start(grpc_client.PUT, key=b"grpc", value=b"old")
        wait_for_queued(node, 12)

        node.pause()
        for each in self.others:
            each.resume()
        keys = "closed", "gateway", "half-closed", "reset", "http2", "grpc", "reverted/key"
        for key in keys:
            wait_for("a newer value is stored", lambda key=key: other.put(key, "new", "?timeout=1s").status == 200)
        for hang_up in reset, call.cancel, closed.close, *(sock.close for sock in sockets):
            hang_up()
        half_close(half_closed)
        node.resume()

        refusal = response_on(half_closed)
        self.assertEqual((refusal.status, refusal.outcome()), (503, "not_applied"))
        self.assertEqual(response_on(patient).status, 200)
        ask(node, *put("last"))
        self.assertEqual({key: other.get(key).body for key in keys}, dict.fromkeys(keys, b"new"))
        leases = ask(other, "GET", "/leases").json()["leases"]
        self.assertEqual({each["lease"] for each in leases}, {lease, held["lease"]})
        self.assertEqual(other.get(held["key"]).status, 200)
        self.assertEqual(ask(other, "GET", "/auth/roles/role").status, 404)
        self.assertEqual(len(ask(other, "GET", "/cluster/members").json()["members"]), 3)

    def test_a_half_closed_connection_is_refused_only_without_a_leader(self):
        leader = self.cluster.wait_ready()
        term = leader.status()["term"]
        statuses = [response_on(half_close(send(node, *put("key")))).status for node in self.cluster.nodes]
        if leader.status()["term"] == term and all(node.status()["leader"] for node in self.cluster.nodes):
            self.assertEqual(statuses, [200] * 3)
        self.lose_leader()
        for request in (
            put("key"),
            ("POST", "/leases", {"ttl": "1h"}),
            ("POST", "/revert", {"prefix": "k/", "to": "1m"}),
            ("POST", "/cluster/leader", {}),
            ("POST", "/locks/free?ttl=1h"),
            ("POST", "/locks/free?ttl=1h&wait=1m"),
        ):
            refusal = response_on(half_close(send(self.node, *request)))
            self.assertEqual((refusal.status, refusal.outcome()), (503, "not_applied"), request)
        for other in self.others:
            other.resume()
        ask(self.node, *put("last"))
        wait_for("no lease is left", lambda: not ask(self.node, "GET", "/leases").json()["leases"])


class WithThreadsAndTls(AbandonedWrites):
    THREADS, HAS_TLS = 2, True


if __name__ == "__main__":
    main()
