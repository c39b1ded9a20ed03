#!/usr/bin/env python3
"""A revision reads the same whatever was read before and is written after it."""

import base64
import json
import unittest

from support.cluster import PATIENT, Cluster, main

LARGE = "abcdefgh"  # keys with 900 kB each


def encode(text):
    return base64.b64encode(text.encode()).decode()


class PastReads(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = Cluster(1, environment=PATIENT)
        cls.addClassCleanup(cluster.close)
        cluster.start()
        cls.node = cluster.wait_ready()

    def ask(self, method, path, body=None):
        response = self.node.request(method, path, body)
        self.assertEqual(response.status, 200, response)
        return response.json()

    def put(self, key, value):
        return self.ask("PUT", f"/kv/{key}?raw", value)["revision"]

    def fill(self, prefix, letter):
        for name in LARGE:
            self.put(prefix + name, letter * 900_000)

    def test_single_keys_are_readable_at_an_old_revision_after_large_writes(self):
        self.fill("one/", "x")
        self.put("one/changed", "old")
        self.put("one/y", "old")
        revision = self.put("one/z", "old")
        self.put("other", "1")
        self.ask("GET", f"/kv?prefix=one/&keys_only&revision={revision}")
        self.put("one/y", "new")
        self.ask("DELETE", "/kv/one/z")
        self.fill("one/", "y")
        self.assertEqual(self.ask("GET", f"/kv/one/y?revision={revision}")["value"], "old")
        found = self.ask("POST", "/v3/kv/range", json.dumps({"key": encode("one/z"), "revision": revision}))
        self.assertEqual([item["value"] for item in found["kvs"]], [encode("old")])

    def test_pages_stay_consistent_while_earlier_keys_are_replaced_or_deleted(self):
        for order in "asc", "desc":
            for deletes in False, True:
                with self.subTest(order=order, deletes=deletes):
                    self.check_pages(f"{order}-{deletes}/", order, deletes)

    def check_pages(self, prefix, order, deletes):
        small = ["y", "z"] if order == "asc" else ["0", "1"]  # listed last
        self.fill(prefix + "large-", "x")
        for name in small:
            self.put(prefix + name, "old")
        keys, cursor = [], ""
        for number, limit in enumerate([1, len(LARGE)] + [100] * 10):
            page = self.ask("GET", f"/kv?prefix={prefix}&keys_only&order={order}&limit={limit}{cursor}")
            keys += [item["key"].removeprefix(prefix) for item in page["kvs"]]
            if not page["more"]:
                break
            cursor = "&cursor=" + page["cursor"]
            if number == 0:
                self.put("other", "2")
            elif number == 1 and deletes:
                for name in LARGE:
                    self.ask("DELETE", f"/kv/{prefix}large-{name}")
            elif number == 1:
                self.fill(prefix + "large-", "y")
        self.assertEqual(keys, sorted(small + ["large-" + name for name in LARGE], reverse=order == "desc"))


if __name__ == "__main__":
    main()
