#!/usr/bin/env python3
"""A wait that is cut short names the cause, and never gets the answer that means that its time is over."""

import base64
import json
import select
import unittest

from support.cluster import HANG_S, PATIENT, Cluster, Response, ask, main, wait_for

LOCK = "/locks/held?wait=10m&ttl=1h"
WAITS = {
    "a lock": ("POST", LOCK, None, False),
    "a lock with an idempotency key": ("POST", LOCK, None, True),
    "a poll for a lock": ("POST", LOCK + "&poll=5m", None, False),
    "a pop": ("POST", "/batch?wait=10m", {"operations": [{"type": "pop", "prefix": "jobs/"}]}, False),
    "a transaction": ("POST", "/txn?wait=10m", {"if": [{"key": "absent", "exists": True}], "then": []}, False),
    "a long poll": ("GET", "/watch?key=absent&wait=10m", None, False),
    "etcd's lock": ("POST", "/v3/lock/lock", {"name": base64.b64encode(b"held").decode()}, False),
}


class Evicted(unittest.TestCase):
    def start(self, *flags):
        node = self.enterContext(Cluster(1, "--http-threads=0", *flags, environment=PATIENT)).wait_ready()
        self.assertEqual(ask(node, "POST", "/locks/held?ttl=1h").status, 200)
        return node

    def send(self, node, wait, key):
        method, path, body, has_key = WAITS[wait]
        connection = node.connect()
        self.addCleanup(connection.close)
        connection.http.request(method, path, body and json.dumps(body), {"Idempotency-Key": key} if has_key else {})
        return connection.http

    def test_the_limit_on_connections_is_named(self):
        node = self.start("--max-connections=8")
        for wait in WAITS:
            with self.subTest(wait):
                sent = {http.sock: http for http in (self.send(node, wait, str(i)) for i in range(12))}
                response = Response(sent[select.select(sent, [], [], HANG_S)[0][0]].getresponse())
                for http in sent.values():
                    http.close()
                self.assertEqual(response.status, 429, response)
                if wait == "etcd's lock":
                    self.assertIn("--max-connections", response.headers["Holdfast-Limit"])
                else:
                    self.assertIn("--max-connections", response.json()["error"]["message"])
                    self.assertTrue(response.json()["error"]["retryable"])
                wait_for("the others have ended", lambda: ask(node, "GET", "/stats").json()["connections"]["open"] <= 1)

    def test_the_clusters_quota_says_how_much_a_write_needs(self):
        node = self.start("--quota=1MiB")
        node.put("large", b"")
        node.put("other", bytes(600_000))
        self.assertIn("needs room for 600000 more bytes", node.put("large", bytes(600_000)).json()["error"]["message"])


if __name__ == "__main__":
    main()
