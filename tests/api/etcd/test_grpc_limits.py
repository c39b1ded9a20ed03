"""gRPC clients cannot make a node hold unbounded memory, but their ranges may have any number of keys.

Only the plain build can measure memory.  With a sanitizer, smaller amounts reach the same code."""

import re

from support import grpc_client as g
from support import overload, ram_disk
from support.cluster import SANITIZED, VERY_PATIENT, Cluster, main, metrics, series, wait_for
from support.etcd_channels import WithChannels, under
from support.hostile import MIB, private_bytes

setUpModule = ram_disk.use_in_module


class Limits(WithChannels):
    THREADS = 0

    def start(self, *flags):
        self.cluster = self.enterContext(Cluster(1, f"--http-threads={self.THREADS}", *flags, environment=VERY_PATIENT))
        return self.cluster.wait_ready()


class OneThread(Limits):
    def test_large_ranges_and_revisions_are_delivered(self):
        n, n_watched = (11_000, 3000) if SANITIZED else (101_000, 30_000)
        connection, channel = self.start().connect(), self.connect()
        overload.fill(connection, "big/", n)
        connection.close()
        page = channel.call(g.RANGE, **under(b"big"), limit=1500, sort_order=2)
        self.assertEqual((page["count"], page["more"], page["kvs"][-1]["key"]), (n, 1, b"big/%07d" % (n - 1500)))
        part = {"key": b"big/", "range_end": b"big/%07d" % n_watched}
        counted = channel.call(
            g.TXN, compare=[{**part, "version": 1}], success=[{"request_range": {**part, "count_only": 1}}]
        )
        self.assertEqual(counted["responses"][0]["response_range"]["count"], n_watched)
        watch = self.watch(channel, part)
        self.assertEqual(channel.call(g.DELETE, **under(b"big"))["deleted"], n)
        self.assertEqual(len(watch.receive()["events"]), n_watched, "a revision comes whole")

    def test_a_slow_watcher_loses_nothing_and_holds_no_memory(self):
        n = 8 if SANITIZED else 50
        pid, writer = self.start().process.pid, self.connect()
        watch = self.watch(self.connect(window=65535), *[{"key": b"slow"}] * n)
        before = private_bytes(pid)
        revisions = [writer.call(g.PUT, key=b"slow", value=bytes(50_000))["header"]["revision"] for _ in range(40)]
        if not SANITIZED:
            self.assertLess(private_bytes(pid) - before, 50 * MIB, "of 100 MB that are due")
        watch.widen()
        seen = [[] for _ in range(n)]
        while sum(map(len, seen)) < n * 40:
            response = watch.receive()
            seen[response.get("watch_id", 0)] += [event["kv"]["mod_revision"] for event in response["events"]]
        self.assertEqual(seen, [revisions] * n)

    def test_half_sent_messages_take_bounded_memory(self):
        node, channel = self.start("--memory=256MiB"), self.connect()  # 32 MiB for requests in flight
        before = private_bytes(node.process.pid)
        streams = [channel.open(g.PUT).send_bytes(g.prefixed(bytes(MIB))[:-1]) for _ in range(100)]
        if not SANITIZED:
            self.assertLess(private_bytes(node.process.pid) - before, 75 * MIB)
        while sum(stream.status is None for stream in streams) > 50:  # which ones are refused depends on timeouts
            channel.read_frame()
        self.assertTrue(
            any(code == 14 and "memory" in text for code, text in (each.status.args for each in streams if each.status))
        )
        self.assertIn("header", self.connect().call(g.PUT, key=b"small"))
        channel.close()
        wait_for("large requests are served again", lambda: node.put("large", bytes(100_000)).status == 200)


class WithThreads(OneThread):
    THREADS = 8


class Sorting(Limits):
    def test_ranges_that_sort_large_values_take_bounded_memory(self):
        def peak_memory():
            with open(f"/proc/{node.process.pid}/status", encoding="ascii") as file:
                return int(re.search(r"VmHWM:\s+(\d+)", file.read())[1]) * 1024

        n = 15 if SANITIZED else 75
        # The last request waits for all others.
        node, channel = self.start("--memory=64MiB", "--timeout=1h", "--max-timeout=1h"), self.connect()
        for key in b"k/a", b"k/b":
            channel.call(g.PUT, key=key, value=key * 300_000)
        before = peak_memory()
        by_value = {**under(b"k"), "keys_only": 1, "sort_target": 4, "sort_order": 1}
        responses = channel.call(g.TXN, success=[{"request_range": by_value}] * n)["responses"]
        self.assertEqual(
            [[kv["key"] for kv in each["response_range"]["kvs"]] for each in responses], [[b"k/a", b"k/b"]] * n
        )
        node.pause()  # so that the requests arrive together
        streams = [channel.start(g.RANGE, **by_value) for _ in range(2 * n)]
        node.resume()
        for stream in streams:
            try:
                self.assertEqual(len(stream.receive()["kvs"]), 2)
            except g.Status as status:
                self.assertIn("too many requests", status.args[1])
        self.assertGreater(series(metrics(node))['holdfast_limit_reached_total{limit="memory"}'], 0)
        if not SANITIZED:
            self.assertLess(peak_memory() - before, 32 * MIB)


if __name__ == "__main__":
    main()
