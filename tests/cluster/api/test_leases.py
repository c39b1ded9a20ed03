#!/usr/bin/env python3
"""Leases and keys with a time to live over HTTP. test_lease_expiry.py adds faults."""
import json
import time

from support.cluster import SharedCluster, main, wait_for


def grant(node, ttl):
    response = node.request("POST", "/leases", json.dumps({"ttl": ttl}))
    assert response.status == 201, response
    return response.json()["lease"]


def bind(node, key, lease, value="1"):
    with node.client() as db:
        return db.put(key, value, lease=lease)


def keep(node, lease):
    return node.request("POST", f"/leases/{lease}/keepalive")


class Leases(SharedCluster):
    def test_a_key_expires_after_its_ttl(self):
        node = self.cluster.nodes[0]
        begun = time.monotonic()
        self.assertEqual(node.put("ttl/a", b"1", "?ttl=1500ms").status, 200)
        self.assertEqual(node.put("ttl/b", b"1", "?ttl=1h").status, 200)
        for each in self.cluster.nodes:
            left = wait_for("the time left", lambda: each.get("ttl/b", "").json().get("ttl_ms"))
            self.assertTrue(3000_000 < left <= 3600_000, left)
        wait_for("the key is gone", lambda: node.get("ttl/a").status == 404)
        self.assertGreaterEqual(time.monotonic() - begun, 1.5)
        self.assertEqual(node.get("ttl/a", "?consistency=stale").status, 404)

    def test_each_put_replaces_the_ttl(self):
        node = self.cluster.nodes[1]
        for query in "?ttl=1s", "?ttl=1h", "?ttl=1s":
            self.assertEqual(node.put("put/renewed", b"1", query).status, 200)
        self.assertEqual(node.put("put/renewed", b"1", "?ttl=1h").status, 200)
        self.assertEqual(node.put("put/kept", b"1", "?ttl=1s").status, 200)
        self.assertEqual(node.put("put/kept", b"2").status, 200)
        self.assertEqual(node.put("put/ends", b"1", "?ttl=1s").status, 200)
        wait_for("the key is gone", lambda: node.get("put/ends").status == 404)
        self.assertGreater(node.get("put/renewed", "").json()["ttl_ms"], 3500 * 1000)
        self.assertNotIn("ttl_ms", node.get("put/kept", "").json())

    def test_keepalives_work_at_every_node(self):
        nodes = self.cluster.nodes
        lease = grant(nodes[0], "1h")
        for i in range(3):
            bind(nodes[i], f"kept/{i}", lease)
        for node in nodes:
            self.assertEqual(keep(node, lease).json(), {"lease": lease, "ttl_ms": 3600_000})
        shown = nodes[2].request("GET", f"/leases/{lease}").json()
        self.assertEqual(shown["keys"], ["kept/0", "kept/1", "kept/2"])
        self.assertEqual(nodes[0].get("kept/0", "").json()["lease"], lease)
        listed = nodes[0].request("GET", "/kv?prefix=kept/&keys_only").json()["kvs"]
        self.assertEqual([(item["lease"], item["value_size"]) for item in listed], [(lease, 1)] * 3)
        self.assertIn(lease, [each["lease"] for each in nodes[1].request("GET", "/leases").json()["leases"]])
        bind(nodes[0], b"kept/\xff", lease)
        shown = nodes[2].request("GET", f"/leases/{lease}").json()
        self.assertEqual((len(shown["keys"]), shown["keys_b64"]), (3, ["a2VwdC//"]))

    def test_revoking_a_lease_deletes_its_keys_in_one_revision(self):
        nodes = self.cluster.nodes
        lease = grant(nodes[1], "1h")
        revision = max(bind(nodes[0], f"revoked/{i}", lease) for i in range(5))
        response = nodes[2].request("DELETE", f"/leases/{lease}")
        self.assertEqual(response.json(), {"lease": lease, "deleted": 5, "revision": response.json()["revision"]})
        changes = nodes[2].request("GET", f"/watch?prefix=revoked/&from_revision={revision + 1}&wait=30s").json()["changes"]
        self.assertEqual([[event["type"] for event in change["events"]] for change in changes], [["delete"] * 5])
        for method, path in ("DELETE", ""), ("GET", ""), ("POST", "/keepalive"):
            response = nodes[0].request(method, f"/leases/{lease}{path}")
            self.assertEqual((response.status, response.code()), (404, "no_such_lease"))
        response = nodes[0].put("revoked/x", b"1", f"?lease={lease}")
        self.assertEqual((response.status, response.code()), (404, "no_such_lease"))

    def test_invalid_ttls_and_leases_are_rejected(self):
        node = self.cluster.nodes[0]
        for query in "?ttl=10ms", "?ttl=9000000001s", "?ttl=x", "?lease=x", "?lease=0123456789abcdef&ttl=3s":
            self.assertEqual(node.put("wrong", b"1", query).status, 400, query)
        self.assertEqual(node.put("k" * 8193, b"1", "?ttl=30s").status, 413)
        for body in "{}", '{"ttl":5}', '{"ttl":"0s"}', "":
            response = node.request("POST", "/leases", body)
            self.assertEqual(response.status, 400, body)
            self.assertIn("curl", response.json()["error"]["hint"])


if __name__ == "__main__":
    main()
