#!/usr/bin/env python3
"""Appends, pops, bounded counters, comparisons of numbers and counts, and long transactions, through each interface."""

import json
import os
import random
import subprocess

from support import grpc_client as g
from support.auth import ROOT, make_token, root_file, set_role
from support.cluster import HANG_S, PROGRAM, SEED, SharedCluster, ask, holdfast, main, wait_for
from support.commands import run

op = holdfast.op
STEPS = 10240


class Queues(SharedCluster):
    @classmethod
    def start(cls):
        cls.audit = os.path.join(cls.cluster.directory, "audit.log")
        cls.cluster.extra = ("--auth", f"--root-token-file={root_file(cls.cluster)}")
        cls.cluster.token = ROOT
        cls.node = cls.cluster.nodes[0]
        cls.node.start(f"--audit-log={cls.audit}")
        for node in cls.cluster.nodes[1:]:
            node.start()
        cls.cluster.wait_ready()

    def setUp(self):
        self.db = self.enterContext(self.cluster.followers()[0].client())  # so that results travel between nodes

    def assert_fails(self, code, text, call, *arguments, **more):
        with self.assertRaises(holdfast.Error) as raised:
            call(*arguments, **more)
        self.assertEqual((raised.exception.code, raised.exception.outcome), (code, "not_applied"))
        self.assertIn(text, raised.exception.message)

    def test_members_that_are_null_count_as_absent(self):
        self.assertIn("token", self.db.request("POST", "/locks/without-value", {"value": None}))
        unset = dict.fromkeys(("key", "prefix", "value", "value_b64", "ttl", "lease", "to", "if_revision", "limit"))
        done = self.db.request(
            "POST",
            "/txn",
            {
                "if": [{"key": "null", "exists": False, "value": None, "revision": None}],
                "else": None,
                "then": [
                    {**unset, "type": "append", "prefix": "null/", "value": "job"},
                    {**unset, "type": "pop", "prefix": "null/"},
                ],
            },
        )
        self.assertEqual(done["results"][1]["value"], "job")
        for body in {"if": [{"key": "null", "revision": None}]}, {"then": [{**unset, "type": "delete_prefix"}]}:
            self.assertEqual(self.node.request("POST", "/txn", json.dumps(body)).status, 400)

    def test_a_pop_passes_over_the_keys_of_locks(self):
        with self.db.lock("both", ttl=600) as lock, self.db.lock("both/inner", ttl=600):
            for claim in {}, {"to": "both claims/", "ttl": 600}:
                self.assertIsNone(self.db.pop("both/", wait=0.1, **claim))
                self.assertEqual(self.db.append("both/", "job"), self.db.pop("both/", **claim).key)
            self.assertEqual(self.db.get(lock.key).create_revision, lock.token)

    def test_keys_are_popped_in_the_order_of_their_appends(self):
        batch = self.db.batch([op.append("fifo/", "a"), op.append("fifo/", b"\xff")])
        keys = [result.key for result in batch.results] + [self.db.append("fifo/", "x" * 100_000)]
        self.assertEqual(keys[:2], [f"fifo/{batch.revision:020}-{step:05}" for step in (0, 1)])
        self.assertEqual(
            [(job.key, job.value) for job in iter(lambda: self.db.pop("fifo/"), None)],
            [*zip(keys, [b"a", b"\xff", b"x" * 100_000])],
        )
        self.assertGreater(self.db.append("fifo/", ""), keys[-1])

    def test_a_retry_neither_appends_nor_pops_again(self):
        keys = {self.db.append("once/", "a", idempotency_key="append") for _ in range(2)}
        self.db.append("once/", "b")
        self.assertEqual({self.db.pop("once/", idempotency_key="pop").key for _ in range(2)}, keys)
        self.assertEqual([item.text for item in self.db.list("once/")], ["b"])

    def test_a_job_is_claimed_again_when_its_claim_has_expired(self):
        self.db.batch([op.append("jobs/", name) for name in "ab"])
        held, lost, none = self.db.batch(
            [op.pop("jobs/", to="running/", value="me", ttl=ttl) for ttl in (600, 1, 1)]
        ).results
        self.assertEqual((held.text, lost.text, none.value), ("a", "b", None))
        self.assertEqual(self.db.get("running/" + held.key).text, "me")
        again = wait_for("the claim expires", lambda: self.db.pop("jobs/", to="running/", ttl=600), every=0.2)
        self.assertEqual(again.key, lost.key)
        self.assertEqual(
            [
                bool(
                    self.db.txn(
                        [op.compare(job.claim, revision=job.claim_revision)], [op.delete(job.key), op.delete(job.claim)]
                    )
                )
                for job in (lost, again, again)
            ],
            [False, True, False],
        )

    def test_a_counter_stays_within_its_bounds_and_keeps_its_first_ttl(self):
        self.assertEqual(self.db.add("hits", 9, max=10, ttl=600), 9)
        lease = self.db.get("hits").lease
        self.assertEqual(self.db.add("hits", max=10, ttl=1), 10)
        self.assert_fails(
            "out_of_range",
            'key "hits" out of range: min=0 max=10',
            self.db.batch,
            [op.put("other", ""), op.add("hits", min=0, max=10)],
        )
        self.assertRaises(holdfast.OutOfRange, self.db.add, "hits", -11, min=0)
        self.assertEqual(
            (self.db.get("hits").text, self.db.get("hits").lease, self.db.get("other")), ("10", lease, None)
        )
        self.assertIsNotNone(lease)
        self.assertTrue(
            self.db.txn(
                [
                    op.compare("hits", number={"gt": 9}),
                    op.compare("none", number={"gt": -1, "lt": 1}),
                    op.compare("hit", count=1),
                ]
            )
        )
        self.db.put("word", "ten")
        self.assert_fails("not_an_integer", '"if"', self.db.txn, [op.compare("word", number=10)])

    def test_bad_operations_are_explained(self):
        for operation, text in [
            (op.pop("a/", to="b/"), '"lease" or "ttl"'),
            (op.pop("a/", ttl=1), 'needs "to"'),
            (op.pop("a/", to="a/b/", ttl=1), "may begin with"),
            (op.pop("a/", to="", ttl=1), "may begin with"),
            (op.add("a", min=1, max=0), "is above"),
            ({"type": "append", "prefix": "a/"}, "is missing"),
        ]:
            self.assert_fails("bad_request", text, self.db.batch, [operation])
        self.assert_fails("bad_request", "needs a prefix", self.db.txn, [{"key": "a", "count": 1}])
        self.assert_fails("too_large", "8166", self.db.append, "p" * 8166 + "/", "")
        self.assertEqual(len(self.db.append("p" * 8165 + "/", "")), 8192)

    def test_a_key_whose_claim_would_be_too_long_blocks_no_queue(self):
        self.db.put("wide/" + "0" * 8187, "")
        job = self.db.append("wide/", "job")
        self.assertEqual(self.db.batch([op.pop("wide/", to="widest/", ttl=600)]).results[0].key, job)

    def test_whole_prefixes_need_permissions_and_the_audit_log_names_the_keys(self):
        set_role(
            self.node,
            "worker",
            {"prefix": "own/", "access": "write"},
            {"prefix": "seen/", "access": "read"},
            {"prefix": "part/0", "access": "write"},
        )
        worker = self.enterContext(self.node.client(token=make_token(self.node, "worker", "worker")["token"]))
        self.assert_fails("forbidden", "", worker.append, "part/", "")
        self.assert_fails("forbidden", "", worker.pop, "seen/")
        self.assert_fails("forbidden", "prefix of its claims", worker.pop, "own/", to="seen/", ttl=600)
        self.assert_fails("forbidden", "", worker.txn, [op.compare("part/", count=0)])
        with self.db.lease(600) as lease:
            self.db.put("foreign", "", lease=lease.id)
            self.assert_fails("forbidden", "keys of the lease", worker.append, "own/jobs/", "", lease=lease.id)
        key = worker.append("own/jobs/", "")
        claim = worker.pop("own/jobs/", to="own/claims/", ttl=600).claim

        def logged():
            with open(self.audit, encoding="utf-8") as file:
                return [
                    (one["type"], one.get("claim"))
                    for line in file
                    if line.endswith("\n")
                    for one in json.loads(line).get("operations", ())
                    if one.get("key") == key
                ]

        wait_for("both are in the audit log", lambda: set(logged()) == {("append", None), ("pop", claim)})

    def test_the_command_line_has_the_operations(self):
        def cli(words, status=0):
            done = run(
                *words.split(),
                f"--endpoints={self.node.url}",
                "--timeout=60s",
                env={**os.environ, "HOLDFAST_TOKEN": ROOT},
            )
            self.assertEqual(done.returncode, status, done.stderr)
            return done.stdout + done.stderr

        for status in 0, 1:
            cli("txn if cli/ count lt 1 n number gt -1 then append cli/ job ttl=1h", status)
        self.assertRegex(
            cli("batch pop cli/ to=claims/ ttl=1h value=me pop cli/ pop cli/ add n 2 min=0 max=2"),
            r"^pop cli/(\S+) to claims/cli/\1: job\npop cli/\1: job\npop cli/: not found\nadd n: 2\n",
        )
        self.assertIn("out of range: max=2", cli("batch add n 1 max=2", 1))
        self.assertIn("may end with", cli("batch add n 1 most=2", 2))

    def test_a_shell_script_can_work_off_a_queue(self):
        script = r"""
            echo payload | holdfast batch append shell/ - > /dev/null
            holdfast batch append shell/ - set other - < /dev/null 2> /dev/null; echo "two dashes: $?"
            holdfast watch shell/ --initial | head -n 1 | grep -c payload
            while holdfast batch pop shell/ > /dev/null; do echo popped; done
            holdfast txn then pop shell/ > /dev/null; echo "empty: $?"
        """
        environment = {
            **os.environ,
            "HOLDFAST_TOKEN": ROOT,
            "HOLDFAST_ENDPOINTS": self.node.url,
            "HOLDFAST_TIMEOUT": "60s",
            "PATH": os.path.dirname(os.path.abspath(PROGRAM)) + os.pathsep + os.environ["PATH"],
        }
        done = subprocess.run(
            ["sh", "-c", script], env=environment, capture_output=True, text=True, timeout=HANG_S, check=False
        )
        self.assertEqual(done.stdout.splitlines(), ["two dashes: 2", "1", "popped", "empty: 1"], done.stderr)

    def etcd(self, **txn):
        channel = g.Channel((self.node.host, self.node.http_port))
        self.addCleanup(channel.close)

        def call(**request):
            try:
                return channel.open(g.TXN, token=ROOT).send(**request).end().receive()
            except g.Status as status:
                return status.args[1]

        return call(**txn) if txn else call

    def test_both_apis_take_the_longest_transaction(self):
        keys = [f"long/{i:05}" for i in range(STEPS)]
        done = self.db.txn(
            [op.compare(key, exists=False) for key in keys[:240]], [op.put(key, "v") for key in keys[240:]]
        )
        self.assertEqual(len(done.results), 10000)
        puts = [{"request_put": {"key": key.encode(), "value": b"w"}} for key in keys]
        self.assertEqual(len(self.etcd(success=puts[1:])["responses"]), STEPS - 1)
        self.assertIn("too many operations", self.etcd(success=puts))
        self.assertEqual(ask(self.node, "DELETE", "/kv?prefix=long/", key="long").json()["deleted"], STEPS - 1)

    def test_etcd_transactions_are_refused_if_one_path_writes_a_key_twice(self):
        rng, call = random.Random(SEED), self.etcd()

        def branch(depth):
            """Its requests, and for each path through it the keys that are put and deleted."""
            requests, paths = [], [([], [])]
            for _ in range(rng.randrange(4)):
                low, high = rng.randrange(8), rng.randrange(8)
                key, kind = b"twice/%d" % low, rng.randrange(5 if depth else 3)
                if kind == 0:
                    request, own = {"request_put": {"key": key}}, [([low], [])]
                elif kind == 1:
                    request, own = {"request_delete_range": {"key": key}}, [([], [low])]
                elif kind == 2:
                    request, own = (
                        {"request_delete_range": {"key": key, "range_end": b"twice/%d" % high}},
                        [([], [*range(low, high)])],
                    )
                else:
                    (success, first), (failure, second) = branch(depth - 1), branch(depth - 1)
                    request, own = {"request_txn": {"success": success, "failure": failure}}, first + second
                requests.append(request)
                paths = [
                    (puts + more_puts, deletes + more_deletes)
                    for puts, deletes in paths
                    for more_puts, more_deletes in own
                ]
            return requests, paths

        for _ in range(int(os.environ.get("HOLDFAST_TRANSACTIONS", 200))):
            requests, paths = branch(2)
            twice = any(len(set(puts) - set(deletes)) < len(puts) for puts, deletes in paths)
            self.assertEqual("duplicate key" in str(call(failure=requests)), twice, requests)


if __name__ == "__main__":
    main()
