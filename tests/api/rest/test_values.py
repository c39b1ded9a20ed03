"""Every node returns keys and values byte for byte, and rejects those that are too large."""

import base64
import json
import random

from support.cluster import SharedCluster, env_int, main

VALUE_MAX = 1536 * 1024


class Values(SharedCluster):
    NODES = env_int("HOLDFAST_NODES", 3)

    def round_trip(self, key, value):
        """Writes at one node, reads raw and in JSON at each."""
        writer = random.choice(self.cluster.nodes)
        response = writer.put(key, value)
        self.assertEqual(response.status, 200, response)
        for reader in self.cluster.nodes:
            response = reader.get(key)
            self.assertEqual(response.status, 200, response)
            self.assertEqual(response.headers["Content-Type"], "application/octet-stream")
            self.assertTrue(response.body == value, f"{key!r}: other bytes came back from {reader.name}")
            shown = reader.get(key, query="").json()
            in_json = base64.b64decode(shown["value_b64"]) if "value_b64" in shown else shown["value"].encode()
            self.assertTrue(in_json == value, f"{key!r}: other bytes in JSON from {reader.name}")

    def test_an_empty_value_round_trips(self):
        self.round_trip("empty", b"")
        self.assertEqual(self.cluster.nodes[0].get("empty", query="").json()["value"], "")

    def test_the_largest_value_round_trips(self):
        self.round_trip("large", random.randbytes(VALUE_MAX))

    def test_all_256_byte_values_round_trip(self):
        self.round_trip("bytes", bytes(range(256)))

    def test_utf8_round_trips(self):
        text = "grüße, 世界, 🦀"
        self.round_trip("utf8", text.encode())
        self.assertEqual(self.cluster.nodes[0].get("utf8", query="").json()["value"], text)

    def test_json_escapes_round_trip(self):
        value = 'quote " backslash \\ newline \n tab \t'
        node = self.cluster.nodes[0]
        response = node.request("PUT", "/kv/json", json.dumps({"value": value}))
        self.assertEqual(response.status, 200, response)
        self.assertEqual(self.cluster.nodes[-1].get("json").body, value.encode())

    def test_keys_with_special_bytes_round_trip(self):
        for key in (
            b"a",
            b"a/b/c",
            b"/",
            b"//",
            b"with space",
            b"100%",
            b"%41",
            b"a+b",
            b"?x=1&y#z",
            "schlüssel".encode(),
            b"\x00",
            b"\xff\xfe",
            b"k" * 8192,
            bytes(range(1, 256)),
            b".",
            b"..",
            b"a/../b",
            b'{"value"}',
        ):
            with self.subTest(key=key[:20]):
                self.round_trip(key, b"value of " + key)

    def test_a_key_of_8193_bytes_is_refused(self):
        response = self.cluster.nodes[0].put("k" * 8193, b"x")
        self.assertIn(response.status, (400, 413), response)
        self.assertIn("8192", response.json()["error"]["message"])

    def test_an_empty_key_is_refused(self):
        self.assertEqual(self.cluster.nodes[0].request("PUT", "/kv/", b"x").status, 400)

    def test_a_value_over_the_limit_is_refused(self):
        for size in (VALUE_MAX + 1, 2 * VALUE_MAX):
            response = self.cluster.nodes[0].put("too-large", b"x" * size)
            self.assertEqual((response.status, response.code()), (413, "too_large"), response)
        self.assertEqual(self.cluster.nodes[0].get("too-large").status, 404)

    def test_a_key_may_contain_a_nul_byte(self):
        response = self.cluster.nodes[0].request("PUT", "/kv/a%00b", b"x", {"Content-Type": "application/octet-stream"})
        self.assertEqual(response.status, 200, response)
        self.assertEqual(self.cluster.nodes[0].get(b"a\0b").body, b"x")
        self.assertEqual(self.cluster.nodes[0].get(b"a").status, 404)

    def test_many_random_values_round_trip(self):
        for _ in range(40):
            key = random.randbytes(random.choice((1, 2, 17, 200, 448, 449, 8192)))
            self.round_trip(key, random.randbytes(random.choice((0, 1, 15, 4096, 70000))))


if __name__ == "__main__":
    main()
