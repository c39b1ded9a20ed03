"""A refused write says that deletes still work.  So every way to delete must work at the quota and on full disks,
whatever number of idempotency keys is stored."""

import base64
import contextlib
import itertools
import json
import unittest
import uuid

from support import ram_disk
from support.auth import expect_status
from support.cluster import PATIENT, Cluster, main, wait_for
from support.commands import run
from support.volume import small_disk

setUpModule = ram_disk.use_in_module

GROUPS = 100  # each has nine keys, for one way to delete
LEASES = 12
LONG_BATCH = 2000


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def deletes(keys):
    return [{"type": "delete", "key": key} for key in keys]


def new_key():
    return {"Idempotency-Key": uuid.uuid4().hex}


class FullStore(unittest.TestCase):
    """The requests go to a follower, so that each refusal is also forwarded."""

    def post(self, path, body, headers=None):
        return self.node.request("POST", path, json.dumps(body), headers)

    def delete(self, target, headers=None):
        return self.node.request("DELETE", target, None, headers)

    def command(self, *words, **more):
        ran = run(*words, f"--endpoints={self.node.url}", "--only-endpoints", "--timeout=60s", **more)
        self.assertEqual(ran.returncode, 0, ran)

    @contextlib.contextmanager
    def full_cluster(self, *flags, disk=None):
        with contextlib.ExitStack() as stack:
            cluster = stack.push(Cluster(2, *flags, environment=PATIENT))
            for node in cluster.nodes if disk else ():
                stack.enter_context(small_disk(node.data, disk))
            cluster.start().wait_ready()
            self.node = cluster.followers()[0]
            self.db = stack.enter_context(cluster.client([self.node]))
            self.create_keys()
            self.fill()
            yield

    def create_keys(self):
        sets = [{"type": "set", "key": f"g{group}/{i}", "value": ""} for group in range(GROUPS) for i in range(9)]
        expect_status(self.post("/batch", {"operations": sets}), 200)
        self.groups = (f"g{group}/" for group in range(GROUPS))
        self.leases = []
        for i in range(LEASES):
            self.leases.append(expect_status(self.post("/v3/lease/grant", {"TTL": 3600}), 200)["ID"])
            expect_status(self.post("/v3/kv/put", {"key": encoded(f"leased/{i}"), "lease": self.leases[i]}), 200)

    def fill(self):
        names = (f"filler/{i}" for i in itertools.count())
        for size in 500_000, 20_000, 1000, 1:
            while (response := self.node.put(next(names), b"v" * size)).status == 200:
                pass
        self.assertEqual(response.code(), "no_space", response)
        self.assertIn("deletes still work", response.json()["error"]["hint"])

    def expect_all_delete(self, ways):
        """Each way gets a prefix and its nine keys, and must delete at least one of them."""
        for name, way in ways.items():
            with self.subTest(name):
                prefix = next(self.groups)
                response = way(prefix, [f"{prefix}{i}" for i in range(9)])
                self.assertLess(self.db.count(prefix), 9, response)

    def expect_revoked(self, revoke):
        before = self.db.count("leased/")
        response = revoke(int(self.leases.pop()))
        self.assertEqual(self.db.count("leased/"), before - 1, response)

    def expect_rest_deletes(self, headers):
        def finish_job(prefix, _):
            claim = {"type": "pop", "prefix": prefix, "to": "running/" + prefix, "ttl": "1h", "value": "worker"}
            job = expect_status(self.post("/batch", {"operations": [claim]}, headers()), 200)["results"][0]
            return self.post(
                "/txn",
                {
                    "if": [{"key": job["claim"], "revision": job["claim_revision"]}],
                    "then": deletes([job["key"], job["claim"]]),
                },
                headers(),
            )

        def batch(*operations):
            return self.post("/batch", {"operations": operations}, headers())

        self.expect_all_delete(
            {
                "a claimed job": finish_job,  # first, before other deletes have made space for the claim
                "one key": lambda _, keys: self.delete(f"/kv/{keys[0]}", headers()),
                "a prefix": lambda prefix, _: self.delete(f"/kv?prefix={prefix}", headers()),
                "a batch": lambda _, keys: batch(*deletes(keys)),
                "a long batch": lambda _, keys: batch(*deletes(keys + ["absent"] * LONG_BATCH)),
                "a get and a delete": lambda _, keys: batch({"type": "get", "key": keys[0]}, *deletes(keys)),
                "a pop": lambda prefix, _: batch({"type": "pop", "prefix": prefix}),
                "a transaction whose other branch puts": lambda _, keys: self.post(
                    "/txn",
                    {
                        "if": [{"key": keys[0], "exists": True}],
                        "then": deletes(keys),
                        "else": [{"type": "set", "key": keys[0], "value": "v" * 500_000}],
                    },
                    headers(),
                ),
            }
        )
        self.expect_revoked(lambda lease: self.delete(f"/leases/{lease:016x}", headers()))

    def expect_etcd_deletes(self):
        def whole(prefix):
            return {"key": encoded(prefix), "range_end": encoded(prefix + "~"), "prev_kv": True}

        self.expect_all_delete(
            {
                "DeleteRange": lambda prefix, _: self.post("/v3/kv/deleterange", whole(prefix)),
                "Txn": lambda prefix, keys: self.post(
                    "/v3/kv/txn",
                    {
                        "compare": [{"key": encoded(keys[0]), "target": "VERSION", "result": "GREATER", "version": 0}],
                        "success": [{"request_delete_range": whole(prefix)}],
                        "failure": [{"request_put": {"key": encoded(keys[0]), "value": encoded("v" * 500_000)}}],
                    },
                ),
            }
        )
        self.expect_revoked(lambda lease: self.post("/v3/lease/revoke", {"ID": lease}))

    def expect_client_deletes(self):
        """The command line uses the C library.  Both libraries make up their own idempotency keys."""

        def command_line_batch(keys):
            self.command("batch", input=json.dumps({"operations": deletes(keys)}))

        self.expect_all_delete(
            {
                "Python, one key": lambda _, keys: self.db.delete(keys[0]),
                "Python, a prefix": lambda prefix, _: self.db.delete_prefix(prefix),
                "Python, a batch": lambda _, keys: self.db.batch(deletes(keys)),
                "Python, a long batch": lambda _, keys: self.db.batch(deletes(keys + ["absent"] * 2 * LONG_BATCH)),
                "command line, one key": lambda _, keys: self.command("delete", keys[0]),
                "command line, a prefix": lambda prefix, _: self.command("delete", f"--prefix={prefix}"),
                "command line, a batch": lambda _, keys: command_line_batch(keys),
                "command line, a long batch": lambda _, keys: command_line_batch(keys + ["absent"] * 2 * LONG_BATCH),
            }
        )
        self.expect_revoked(lambda lease: self.command("lease", "revoke", f"{lease:016x}"))
        self.assertFalse(self.db.delete("absent"))

    def expect_every_way_deletes(self, with_own_keys):
        self.expect_rest_deletes(dict)
        self.expect_etcd_deletes()
        self.expect_client_deletes()
        if with_own_keys:
            self.expect_rest_deletes(new_key)
            self.expect_all_delete({"Python, a claimed job": self.claim_and_delete})

    def claim_and_delete(self, prefix, _):
        """A pop needs space for its response, because a client never sends it without its idempotency key."""
        return self.db.delete(self.db.pop(prefix, to="running/" + prefix, ttl=3600).key)

    def store_results_until_refused(self, keys, length):
        """Each batch of `length` operations deletes one of the keys, and its result is never acknowledged."""
        for key in keys:
            response = self.post("/batch", {"operations": deletes([key] + ["absent"] * (length - 1))}, new_key())
            if response.status != 200:
                self.assertEqual((response.code(), response.outcome()), ("too_many_idempotency_keys", "not_applied"))
                self.assertIn("without its Idempotency-Key", response.json()["error"]["hint"])
                return
        self.fail("the results were stored without a limit")

    def test_at_the_quota(self):
        with self.full_cluster("--quota=1MiB"):
            self.expect_every_way_deletes(with_own_keys=True)

    def test_on_full_disks(self):
        with self.full_cluster(disk="32m"):
            for length in LONG_BATCH, 100, 1:
                self.store_results_until_refused(itertools.repeat("absent", 2000), length)
            self.expect_every_way_deletes(with_own_keys=True)

            spare_groups = itertools.islice(self.groups, 40)
            self.store_results_until_refused((f"{prefix}{i}" for prefix in spare_groups for i in range(9)), LONG_BATCH)
            self.expect_every_way_deletes(with_own_keys=False)

            self.db.delete_prefix("filler/")
            wait_for(
                "a put with an idempotency key fits again",
                lambda: self.node.request("PUT", "/kv/again?raw", b"1", new_key()).status == 200,
                every=0.1,
            )


if __name__ == "__main__":
    main()
