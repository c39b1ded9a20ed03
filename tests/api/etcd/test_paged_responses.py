"""Responses that a node reads in several pages: their contents, and what happens if they are interrupted.

HOLDFAST_RANGE_KEYS: the keys of the largest lease."""

import base64
import http.client
import json
import random
import subprocess

from test_large_responses import (
    NARROW,
    UNBUFFERED_MB,
    Streaming,
    begun,
    fill,
    json_pairs,
    json_range,
    pairs,
    put_all,
    widened,
)

from support import grpc_client as g
from support import ram_disk
from support.cluster import HANG_S, PATIENT, PROGRAM, VERY_PATIENT, Cluster, SharedCluster, env_int, main, wait_for
from support.commands import run
from support.etcd_channels import under
from support.hostile import MIB

KEYS = env_int("HOLDFAST_RANGE_KEYS", 10_000)
VERSION, CREATE, MOD, VALUE = 1, 2, 3, 4
ASCEND, DESCEND = 1, 2

setUpModule = ram_disk.use_in_module


class OneNode(Streaming, SharedCluster):
    NODES = 1
    # Revoking the largest lease is one request, which takes seconds of processor time.
    ENVIRONMENT = VERY_PATIENT
    THREADS = 0

    @classmethod
    def start(cls):
        cls.cluster.extra = [f"--http-threads={cls.THREADS}"]
        cls.cluster.start()

    def test_ranges_of_many_pages_are_filtered_sorted_and_limited_also_in_a_transaction(self):
        channel = self.connect()
        keys = [b"sort/%04d" % i + b"k" * 5000 for i in range(1000)]  # more than one batch of the sorter
        first = put_all(channel, [(key, random.randbytes(300)) for key in random.sample(keys, len(keys))])
        put_all(channel, [(key, random.randbytes(random.randrange(600))) for key in random.sample(keys, 300)])
        everything = channel.call(g.RANGE, **under(b"sort"))["kvs"]
        self.assert_same([kv["key"] for kv in everything], keys)
        fields = ["key", "version", "create_revision", "mod_revision", "value"]
        requests = [
            {"limit": 700},
            {"sort_order": DESCEND, "limit": 999, "keys_only": 1},
            {"min_mod_revision": first + 1, "limit": 200},
            {"max_create_revision": first - 3},
            {"sort_target": MOD, "sort_order": DESCEND},
            {"sort_target": CREATE, "limit": 1},
            {"sort_target": VERSION, "sort_order": ASCEND, "limit": 950},
            {"sort_target": VALUE, "sort_order": DESCEND, "keys_only": 1, "max_mod_revision": first},
        ]
        in_transaction = requests[0::2] if self.THREADS else requests[1::2]  # the two classes cover both ways
        for request in requests:
            with self.subTest(request):
                wanted = [
                    kv
                    for kv in everything
                    if kv["create_revision"] <= request.get("max_create_revision", first)
                    and request.get("min_mod_revision", 0)
                    <= kv["mod_revision"]
                    <= request.get("max_mod_revision", 1 << 62)
                ]
                wanted.sort(
                    key=lambda kv: kv.get(fields[request.get("sort_target", 0)], b""),
                    reverse=request.get("sort_order") == DESCEND,
                )
                wanted = [
                    {name: value for name, value in kv.items() if name != "value" or "keys_only" not in request}
                    for kv in wanted
                ]
                if request in in_transaction:
                    txn = channel.call(g.TXN, success=[{"request_range": {**under(b"sort"), **request}}])
                    response = txn["responses"][0]["response_range"]
                else:
                    response = channel.call(g.RANGE, **under(b"sort"), **request)
                self.assert_same(response["kvs"], wanted[: request.get("limit")])
                self.assertEqual(
                    (response["count"], "more" in response), (1000, len(wanted) > request.get("limit", 1000))
                )

    def test_each_read_of_a_transaction_sees_the_writes_before_it(self):
        channel = self.connect()
        for through_gateway in False, True:
            items = fill(channel, b"txn", 12, 300_000)
            coded = (lambda data: base64.b64encode(data).decode()) if through_gateway else bytes
            every = {name: coded(key) for name, key in under(b"txn").items()}
            request = {
                "success": [
                    {"request_range": every},
                    {"request_put": {"key": coded(items[0][0]), "value": coded(b"new"), "prev_kv": True}},
                    {
                        "request_txn": {
                            "success": [
                                {"request_range": {**every, "limit": 2}},
                                {"request_delete_range": {**every, "key": coded(items[1][0]), "prev_kv": True}},
                            ]
                        }
                    },
                    {"request_range": {"key": coded(items[0][0])}},
                    {"request_range": every},
                ]
            }
            response = (
                json.load(self.post("/v3/kv/txn", request)) if through_gateway else channel.call(g.TXN, **request)
            )
            decoded, new = json_pairs if through_gateway else pairs, [(items[0][0], b"new")]
            old, put, nested, one, left = (next(iter(each.values())) for each in response["responses"])
            self.assert_same(decoded(old["kvs"]), items)
            self.assert_same(decoded([put["prev_kv"]]), items[:1])
            self.assert_same(decoded(nested["responses"][0]["response_range"]["kvs"]), new + items[1:2])
            self.assert_same(decoded(nested["responses"][1]["response_delete_range"]["prev_kvs"]), items[1:])
            self.assert_same(decoded(one["kvs"] + left["kvs"]), new * 2)

    def test_a_read_only_transaction_needs_no_log_and_ignores_the_other_branch(self):
        node, channel = self.cluster.nodes[0], self.connect()
        revision = channel.call(g.PUT, key=b"readonly")["header"]["revision"]
        before = node.status()["commit_index"]
        future = [{"request_range": {"key": b"readonly", "revision": revision + 1}}]
        self.assertIn("succeeded", channel.call(g.TXN, compare=[{"key": b"readonly", "version": 1}], failure=future))
        self.assert_ends(channel.start(g.TXN, success=future), 11, "future revision")
        self.assertEqual(node.status()["commit_index"], before)

    def test_the_keys_of_a_large_lease_are_listed_and_deleted_in_one_revision(self):
        channel = self.connect()
        lease = channel.call(g.GRANT, TTL=600)["ID"]
        prefix = b"leased".ljust(MIB // KEYS, b"-")  # the keys alone exceed what a watcher reads at once
        items = fill(channel, prefix, KEYS, 1, lease=lease)
        self.assert_same(channel.call(g.TIME_TO_LIVE, ID=lease, keys=1)["keys"], [key for key, _ in items])
        watch = self.watch(channel, under(prefix))
        revision = channel.call(g.REVOKE, ID=lease)["header"]["revision"]
        self.assert_same(
            watch.receive()["events"], [{"type": 1, "kv": {"key": key, "mod_revision": revision}} for key, _ in items]
        )


class WithThreads(OneNode):
    THREADS = 2


class Interruptions(Streaming):
    def start(self, *flags):
        self.cluster = self.enterContext(Cluster(1, "--http-threads=0", *flags, environment=PATIENT))
        self.cluster.wait_ready()
        return self.connect()

    def begin_streams(self, prefix):
        """A range, a watcher and a delete, each in the middle of the same keys."""
        listing = begun(self.connect(window=NARROW).start(g.RANGE, **under(prefix)))
        gateway = self.post("/v3/kv/range", json_range(prefix))
        watch = self.watch(self.connect(window=NARROW), {**under(prefix), "prev_kv": 1})
        delete = begun(self.connect(window=NARROW).start(g.DELETE, **under(prefix), prev_kv=1))
        return listing, gateway, begun(watch), delete

    def assert_cut(self, gateway):
        with self.assertRaises((http.client.IncompleteRead, ConnectionError)):
            gateway.read()

    def test_streams_continue_past_a_compaction(self):
        channel = self.start()
        items = fill(channel, b"old", 5 * UNBUFFERED_MB, 200_000)
        listing, gateway, watch, delete = self.begin_streams(b"old")
        revision = channel.call(g.PUT, key=b"later")["header"]["revision"]
        channel.call(g.COMPACT, revision=revision)
        self.assert_ends(channel.start(g.RANGE, **under(b"old"), revision=revision - 2), 11, "compacted")
        self.assert_same(pairs(widened(listing).receive()["kvs"]), items)
        self.assert_same(json_pairs(json.load(gateway)["kvs"]), items)
        self.assert_same(pairs(event["prev_kv"] for event in widened(watch).receive()["events"]), items)
        self.assert_same(pairs(widened(delete).receive()["prev_kvs"]), items)

    def test_a_sweep_ends_streams_and_an_applied_write_is_not_reported_as_refused(self):
        channel = self.start("--state-map-size=64MiB")  # only a full node sweeps what is being read
        fill(channel, b"old", 100, 200_000)
        listing, gateway, watch, delete = self.begin_streams(b"old")
        written = []

        def write_one():
            if self.cluster.nodes[0].put(f"new/{len(written)}", bytes(MIB)).status == 200:
                written.append(1)
            return len(written) > 48

        wait_for("the deleted keys have made way for new ones", write_one)
        self.assert_ends(widened(listing), 11, "compacted")
        self.assert_cut(gateway)
        self.assert_ends(widened(watch), 14, "retry")
        self.assert_ends(widened(delete), 14, "request timed out")
        self.assertIn("compacted the history early", run("doctor", f"--endpoints={self.cluster.nodes[0].url}").stdout)

    def test_commands_that_a_compaction_overtakes_say_so(self):
        channel = self.start()
        fill(channel, b"old", 1500, 500)
        endpoints = f"--endpoints={self.cluster.nodes[0].url}"
        with subprocess.Popen(
            [PROGRAM, "list", endpoints, "--timeout=60s"], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
        ) as listing:
            listing.stdout.readline()  # the rest of the first page exceeds the pipe
            channel.call(g.PUT, key=b"later")
            channel.call(g.COMPACT, revision=channel.call(g.PUT, key=b"later")["header"]["revision"])
            self.assertIn("the list is incomplete: run it again", listing.communicate(timeout=HANG_S)[1])
        watch = run("watch", "--from-revision=1", "--output=text", endpoints)
        self.assertIn("--initial", watch.stderr)
        self.assertEqual((listing.returncode, watch.returncode), (1, 1))

    def test_the_scans_that_measure_a_sorted_range_share_one_deadline(self):
        fill(self.start(), b"sort", 300, 200_000)
        node = self.cluster.nodes[0]
        node.kill()
        node.start("--timeout=50ms")
        wait_for("it serves again", lambda: (status := node.status()) and not status["catching_up"])

        def is_refused():  # on a busy machine, a single page may time out first
            stream = begun(self.connect().start(g.RANGE, **under(b"sort"), sort_target=VALUE, limit=299))
            self.assertIsNotNone(stream.status, "it scanned a gigabyte")
            return "sorting takes too long" in stream.status.args[1]

        wait_for("the range is refused", is_refused)

    def test_a_stop_ends_streams(self):
        fill(self.start(), b"old", 5 * UNBUFFERED_MB, 200_000)
        listing, gateway, watch, delete = self.begin_streams(b"old")
        self.cluster.nodes[0].process.terminate()
        self.assert_cut(gateway)
        for stream in listing, watch, delete:
            with self.assertRaises((g.Status, ConnectionError)) as ended:
                widened(stream).receive()
            if isinstance(ended.exception, g.Status):
                self.assertEqual(
                    ended.exception.args,
                    (
                        14,
                        {
                            listing: "etcdserver: server stopped",
                            watch: "server stopped",
                            delete: "etcdserver: request timed out",
                        }[stream],
                    ),
                )
        self.assertEqual(self.cluster.nodes[0].process.wait(HANG_S), 0)

    def test_without_memory_a_response_waits_until_its_deadline(self):
        # In memory: the writes have the same short deadline.
        self.start("--timeout=5s", "--storage=memory").call(g.PUT, key=b"tail", value=bytes(MIB))
        channel, unread = self.connect(window=NARROW), []
        while len(unread) < 200 and begun(stream := channel.start(g.RANGE, key=b"tail")).status is None:
            unread.append(stream)
        self.assertEqual(stream.status and stream.status.args, (14, "too many requests"), "200 MiB were held")
        waiting = channel.start(g.RANGE, key=b"tail")
        self.assertIn("header", channel.call(g.PUT, key=b"small"))
        self.assertEqual((waiting.input, waiting.status), (b"", None))
        for stream in unread:
            stream.cancel()
        self.assertEqual(len(widened(waiting).receive()["kvs"][0]["value"]), MIB)


if __name__ == "__main__":
    main()
