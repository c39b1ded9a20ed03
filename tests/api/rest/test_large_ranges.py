#!/usr/bin/env python3
"""REST has no limit on the keys of a delete, a comparison, a count or a lease, and reads need no log.

HOLDFAST_RANGE_KEYS sets the number of keys."""

import json
import os
import subprocess

from support.cluster import HANG_S, PROGRAM, SharedCluster, ask, main
from support.overload import fill, put_leased

KEYS = int(os.environ.get("HOLDFAST_RANGE_KEYS", 101_000))
RANGES_MAX = 256


def post(node, path, body, headers=None):
    return node.request("POST", path + "?timeout=60s", json.dumps(body), headers)


def count(node, query):
    return node.request("GET", f"/kv?count_only&timeout=60s&{query}").json()


class RangeChecks:
    def compare_and_delete(self, node, n):
        fill(node, "many/", n)
        before = count(node, "prefix=many/")
        self.assertEqual((before["count"], before["more"]), (n, False))
        txn = {"if": [{"prefix": "many/", "version": 1}], "then": [{"type": "delete_prefix", "prefix": "many/"}]}
        # Under ThreadSanitizer a slice of this takes a second, and the leader may change.
        done = ask(node, "POST", "/txn?timeout=60s", txn, key="many").json()
        self.assertEqual(
            (done["succeeded"], done["results"][0]["deleted"], done["revision"]), (True, n, before["revision"] + 1)
        )
        for each in self.cluster.nodes:
            self.assertEqual(count(each, "prefix=many/")["count"], 0)
            self.assertEqual(count(each, f"prefix=many/&revision={before['revision']}"), before)


class OneNode(SharedCluster, RangeChecks):
    NODES = 1

    def test_many_keys_are_compared_and_deleted_in_one_revision(self):
        self.compare_and_delete(self.cluster.nodes[0], KEYS)


class LargeRanges(SharedCluster, RangeChecks):
    def test_a_follower_forwards_a_comparison_and_a_delete_that_take_several_slices(self):
        self.compare_and_delete(self.cluster.followers()[0], KEYS // 8)

    def test_the_keys_of_a_lease_come_in_pages_and_end_together(self):
        nodes = self.cluster.nodes
        lease, other = (post(nodes[0], "/leases", {"ttl": "1h"}).json()["lease"] for _ in range(2))
        keys = [f"leased/{i:07}{'k' * 400}" for i in range(KEYS // 16)]
        put_leased(nodes[0], keys, lease)
        pages = [nodes[0].request("GET", f"/leases/{lease}").json()]
        while pages[-1]["more"]:
            pages.append(nodes[len(pages) % 3].request("GET", f"/leases/{lease}?cursor={pages[-1]['cursor']}").json())
        self.assertGreater(len(pages), 2)
        self.assertEqual([key for page in pages for key in page["keys"]], keys)
        self.assertEqual({page["keys_count"] for page in pages}, {len(keys)})
        for target in (f"{other}?cursor={pages[0]['cursor']}", f"{lease}?cursor=x"):
            self.assertEqual(nodes[0].request("GET", f"/leases/{target}").code(), "bad_request")
        revision = count(nodes[0], "prefix=leased/")["revision"]
        revoked = nodes[1].request("DELETE", f"/leases/{lease}?timeout=60s").json()
        self.assertEqual((revoked["deleted"], revoked["revision"]), (len(keys), revision + 1))
        self.assertEqual(count(nodes[2], "prefix=leased/")["count"], 0)

    def test_only_the_prefixes_of_the_branch_taken_are_limited(self):
        node = self.cluster.nodes[0]
        for kind in ("list", "delete_prefix"):
            ranges = [{"type": kind, "prefix": f"none/{i}"} for i in range(RANGES_MAX + 1)]
            self.assertEqual(post(node, "/txn", {"then": ranges[1:], "else": ranges}).status, 200)
            error = post(node, "/txn", {"if": [{"key": "none", "exists": True}], "else": ranges}).json()["error"]
            self.assertEqual((error["code"], error["branch"], error["operation"]), ("too_large", "else", RANGES_MAX))

    def test_a_batch_that_only_reads_needs_no_log_entry(self):
        leader = self.cluster.wait_leader()

        def entries():
            return leader.status()["log_last_index"]

        batch = {"operations": [{"type": "get", "key": "read"}, {"type": "list", "prefix": "read"}]}
        for node in self.cluster.nodes:
            self.assertEqual(leader.put("read", node.name.encode()).status, 200)
            before = entries()
            got, listed = post(node, "/batch", batch).json()["results"]
            self.assertEqual((got["value"], listed["kvs"][0]["value"]), (node.name, node.name))
            failed = post(node, "/batch", {"operations": [{"type": "get", "key": "read", "if_revision": 0}]})
            self.assertEqual((failed.status, failed.json()["error"]["outcome"]), (412, "not_applied"))
            self.assertEqual(entries(), before)
        for arguments, text in ((["get", "read"], ""), (["-"], json.dumps(batch))):
            subprocess.run(
                [PROGRAM, "batch", *arguments, f"--endpoints={leader.url}", "--timeout=60s"],
                input=text,
                text=True,
                check=True,
                capture_output=True,
                timeout=HANG_S,
            )
        self.assertEqual(entries(), before)

        first = post(leader, "/batch", batch, {"Idempotency-Key": "read"}).json()
        self.assertEqual(leader.put("read", b"later").status, 200)
        self.assertEqual(post(leader, "/batch", batch, {"Idempotency-Key": "read"}).json(), first)


if __name__ == "__main__":
    main()
