"""etcd's API by gRPC: what it shares with REST, streams, and clients that misbehave."""

import itertools
import struct
import threading

from support import grpc_client as g
from support.cluster import (
    PATIENT,
    STABLE_LEADER,
    VERY_PATIENT,
    Cluster,
    SharedCluster,
    main,
    metrics,
    series,
    wait_for,
)
from support.etcd_channels import WithChannels, under
from support.watcher import Watch


class OneNode(WithChannels, SharedCluster):
    NODES = 1
    ENVIRONMENT = VERY_PATIENT

    def test_rest_and_grpc_see_the_same_keys(self):
        node, channel = self.cluster.nodes[0], self.connect()
        watch = self.watch(channel, {"key": b"both", "prev_kv": 1})
        lease = channel.call(g.GRANT, TTL=600)["ID"]
        revision = node.put("both", b"rest", f"?lease={lease:016x}").json()["revision"]
        first = {
            "key": b"both",
            "value": b"rest",
            "version": 1,
            "lease": lease,
            "create_revision": revision,
            "mod_revision": revision,
        }
        self.assertEqual(watch.receive()["events"], [{"kv": first}])
        channel.call(g.PUT, key=b"both", value=b"grpc")
        self.assertEqual(watch.receive()["events"][0]["prev_kv"], first)
        self.assertEqual(channel.call(g.RANGE, key=b"both", revision=revision)["kvs"], [first])
        item = node.get("both", "").json()
        self.assertEqual((item["value"], item["revision"]), ("grpc", revision + 1))

    def test_an_event_is_read_and_encoded_once_for_all_watchers(self):
        def counters():
            values = series(metrics(node))
            return [values[f"holdfast_watch_{name}_total"] for name in ("reads", "encodings")]

        def received(stream, n):
            return {message.get("watch_id", 0): message["events"] for message in (stream.receive() for _ in range(n))}

        node, channel, key = self.cluster.nodes[0], self.connect(), b"shared"
        channel.call(g.PUT, key=key, value=b"0")
        wait_for("the watchers of other tests have ended", lambda: series(metrics(node))["holdfast_watches"] == 0)
        # Neighbouring watchers differ in their options, and must not get each other's bytes.
        kinds = [{}, {"prev_kv": 1}, {"filters": [0]}]
        streams = [self.watch(self.connect(), *({"key": key, **kind} for kind in kinds * 10)) for _ in range(2)]
        lines = [self.enterContext(Watch(node, key=key, keys_only=i % 2)) for i in range(20)]
        wait_for("all watchers wait", lambda: series(metrics(node))["holdfast_watches"] == 80)
        before = counters()
        revision = channel.call(g.TXN, success=[{"request_put": {"key": key, "value": b"1"}}])["header"]["revision"]
        for stream in streams:
            events = received(stream, 20)
            self.assertEqual(sorted(events), [i for i in range(30) if i % 3 != 2])
            for watch_id, (event,) in events.items():
                self.assertEqual(
                    (event["kv"]["value"], event.get("prev_kv", {}).get("value")),
                    (b"1", b"0" if watch_id % 3 == 1 else None),
                )
        for i, watch in enumerate(lines):
            at, (event,) = watch.next()
            self.assertEqual((at, event.get("value")), (revision, None if i % 2 else "1"))
        reads, encodings = (after - earlier for after, earlier in zip(counters(), before))
        # There are three queries, and four formats.  The leader's own entries may come in between, and each of two
        # HTTP threads may encode a page.
        self.assertTrue(3 <= reads <= 3 * 2 and 4 <= encodings <= 4 * 4, (reads, encodings))

    def test_progress_notifications_are_in_revision_order_with_events(self):
        writer, stopping = self.connect(), threading.Event()
        start = writer.call(g.PUT, key=b"p/0")["header"]["revision"]
        watch = self.watch(self.connect(), *({"key": b"p/%d" % i} for i in range(6)))

        def write():
            for i in itertools.takewhile(lambda _: not stopping.is_set(), itertools.count()):
                writer.call(g.PUT, key=b"p/%d" % (i % 5))

        thread = threading.Thread(target=write)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(stopping.set)
        seen = []
        while len(seen) < 300:
            watch.send(progress_request={})
            while (response := watch.receive()).get("watch_id") != -1:
                seen += [event["kv"]["mod_revision"] for event in response["events"]]
            self.assertEqual(sorted(seen), list(range(start + 1, response["header"]["revision"] + 1)))

    def test_locks_are_granted_in_order_and_a_cancelled_waiter_leaves(self):
        channel, calls = self.connect(), []

        def wait_for_queue(n):
            wait_for(f"{n} candidates", lambda: channel.call(g.RANGE, **under(b"l")).get("count") == n)

        for lease in range(1, 5):
            channel.call(g.GRANT, ID=lease, TTL=600)
            calls.append(channel.start(g.LOCK, name=b"l", lease=lease))
            wait_for_queue(lease)
        calls[1].cancel()
        wait_for_queue(3)
        channel.call(g.REVOKE, ID=3)
        self.assertEqual(calls[3].input, b"", "the lock is still held")
        channel.call(g.UNLOCK, key=calls[0].receive()["key"])
        self.assert_ends(calls[2], 2, "session is expired")
        self.assertEqual(calls[3].receive()["key"], b"l/4")

    def test_a_waiter_whose_lease_ends_is_told_while_the_lock_is_held(self):
        channel = self.connect()
        for lease in 0xB1, 0xB2, 0xB3:
            channel.call(g.GRANT, ID=lease, TTL=600)
        holder = channel.call(g.LOCK, name=b"dead", lease=0xB1)
        alive = channel.start(g.LOCK, name=b"dead", lease=0xB2)
        wait_for("one waits", lambda: channel.call(g.RANGE, **under(b"dead"))["count"] == 2)
        dead = [channel.start(method, name=b"dead", lease=0xB3) for method in (g.LOCK, g.CAMPAIGN)]
        wait_for(
            "both have written", lambda: channel.call(g.RANGE, key=b"dead/b3").get("kvs", [{}])[0].get("version") == 2
        )
        channel.call(g.RANGE, key=b"dead/b3")  # lets them list the queue
        channel.call(g.REVOKE, ID=0xB3)
        for call in dead:
            self.assert_ends(call, 2, "session is expired")
        channel.call(g.UNLOCK, key=holder["key"])
        self.assertEqual(alive.receive()["key"], b"dead/b2")

    def test_a_waiter_finds_the_holder_in_a_queue_longer_than_a_page(self):
        channel = self.connect()
        for lease in 1, 2, 3:
            channel.call(g.GRANT, ID=0xA0 + lease, TTL=600)
        holder = channel.call(g.LOCK, name=b"long", lease=0xA3)
        first = channel.start(g.LOCK, name=b"long", lease=0xA1)
        wait_for("one waits", lambda: channel.call(g.RANGE, **under(b"long"))["count"] == 2)
        second = channel.start(g.LOCK, name=b"long", lease=0xA2)
        wait_for("two wait", lambda: channel.call(g.RANGE, **under(b"long"))["count"] == 3)
        # These are last in the queue, but fill the first page.
        channel.call(g.TXN, success=[{"request_put": {"key": b"long/0%d" % i}} for i in range(1010)])
        channel.call(g.REVOKE, ID=0xA1)
        channel.call(g.PUT, key=b"long/0")
        self.assertEqual(second.input, b"", "the lock is still held")
        released = channel.call(g.UNLOCK, key=holder["key"])["header"]["revision"]
        self.assert_ends(first, 2, "session is expired")
        won = second.receive()
        self.assertEqual(won["key"], b"long/a2")
        self.assertGreaterEqual(won["header"]["revision"], released)

    def test_cancelling_a_lock_call_keeps_the_key_of_its_retry(self):
        channel = self.connect()
        holder, lease = channel.call(g.LOCK, name=b"r"), channel.call(g.GRANT, TTL=600)["ID"]
        first, retry, other = (channel.start(g.LOCK, name=b"r", lease=each) for each in (lease, lease, 0))
        wait_for("all wait", lambda: channel.call(g.RANGE, **under(b"r"))["count"] == 3)
        first.cancel()
        other.cancel()
        wait_for("the last one has left", lambda: channel.call(g.RANGE, **under(b"r"))["count"] < 3)
        channel.call(g.UNLOCK, key=holder["key"])
        self.assertEqual(retry.receive()["key"], b"r/%x" % lease)

    def test_a_lease_of_the_rest_api_has_an_id_for_etcd(self):
        lease = int(self.cluster.nodes[0].request("POST", "/leases", '{"ttl":"1h"}').json()["lease"], 16)
        self.assertLess(lease, 1 << 63, "etcdctl takes no negative id")
        self.assertEqual(self.connect().call(g.TIME_TO_LIVE, ID=lease)["grantedTTL"], 3600)

    def test_no_http1_request_is_served_after_the_http2_preface(self):
        node, channel = self.cluster.nodes[0], self.connect()
        channel.socket.sendall(b"PUT /kv/smuggled?raw HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n")
        with self.assertRaises(ConnectionError):
            while True:
                channel.read_frame()
        self.assertEqual(node.get("smuggled").status, 404)

    def test_an_election_observer_sees_each_value_of_the_leader(self):
        channel = self.connect()
        leader = channel.call(g.CAMPAIGN, name=b"e", lease=channel.call(g.GRANT, TTL=600)["ID"], value=b"0")["leader"]
        observer = channel.start(g.OBSERVE, name=b"e")
        self.assertEqual(observer.receive()["kv"]["value"], b"0")
        for value in (b"1", b"2", b"3"):
            channel.start(g.PROCLAIM, leader=leader, value=value)
        self.assertEqual([observer.receive()["kv"]["value"] for _ in range(3)], [b"1", b"2", b"3"])

    def test_bad_calls_are_refused_and_the_connection_stays_open(self):
        channel, nested = self.connect(), b""
        for _ in range(5000):
            nested = g.delimited(2, g.delimited(4, nested))
        for content, code, text in [
            (g.prefixed(nested), 3, "nested deeper"),
            (g.prefixed(g.delimited(1, b"") * 100_000), 3, "fields"),
            (g.prefixed(b"\x78\0" * 100), 3, "fields"),
            (g.prefixed(g.delimited(1, b"\x08\x63")), 3, "invalid"),
            (struct.pack(">BI", 0, 1 << 31), 3, "request is too large"),
            (struct.pack(">BI", 1, 0), 12, "compressed"),
            (b"\0\0", 3, "without a message"),
        ]:
            self.assert_ends(channel.open(g.TXN).send_bytes(content).end(), code, text)
        self.assert_ends(channel.start(g.PUT._replace(path="/kv/a")), 12, "no such method")
        self.assert_ends(channel.open(g.PUT, token="a\nb"), 3, "headers")
        self.assert_ends(channel.start(g.PUT, key=b"k" * 8193), 3, "8192 bytes")
        self.assertNotIn("kvs", channel.call(g.RANGE, key=b"k" * 8193))

    def test_many_cancelled_calls_and_dropped_connections_are_tolerated(self):
        channel = self.connect()
        for i in range(1500):
            channel.open(g.WATCH).send(create_request={"key": b"gone"}).cancel()
            if i % 50 == 0:
                other = self.connect()
                self.watch(other, *[{"key": b"gone"}] * 5)
                written = channel.start(g.PUT, key=b"gone")
                other.close()
                written.receive()
        self.assertEqual(channel.call(g.RANGE, key=b"gone")["kvs"][0]["version"], 30)

    def test_a_half_closed_watch_stream_ends_with_its_last_watcher(self):
        stream = self.watch(self.connect(), {"key": b"a"}, {"key": b"b"})
        stream.send(cancel_request={"watch_id": 0}).send(cancel_request={"watch_id": 1}).end()
        self.assertEqual([stream.receive()["canceled"] for _ in range(2)], [1, 1])
        self.assert_ends(stream, 0, "")

    def test_open_watch_streams_leave_room_for_other_calls(self):
        channel = self.connect()
        for _ in range(50):
            self.assertGreater(channel.streams_max - len(channel.streams), 2000)
            for stream in [channel.open(g.WATCH).send(create_request={"key": b"quiet"}) for _ in range(100)]:
                self.assertTrue(stream.receive()["created"])
        self.assertIn("header", channel.call(g.PUT, key=b"a"))

    def test_a_call_ends_at_its_deadline(self):
        channel = self.connect()
        for timeout in "0S", "1n", "20000u", "20m":
            self.assert_ends(channel.open(g.WATCH, **{"grpc-timeout": timeout}), 4, "context deadline exceeded")
        unread = self.connect(window=0).open(g.WATCH, **{"grpc-timeout": "1S"}).send(create_request={"key": b"a"})
        self.assertRaises(g.Status, unread.receive)
        for timeout in "", "S", "1", "1s", "-1S", "1.5S", "100000000S", "1SS":
            self.assert_ends(channel.open(g.WATCH, **{"grpc-timeout": timeout}), 3, "malformed grpc-timeout")
        for timeout in "99999999H", "5M", "99999999S":
            self.assertIn("header", channel.open(g.PUT, **{"grpc-timeout": timeout}).send(key=b"a").end().receive())

    def test_the_gateway_reads_each_spelling_of_protobufs_json(self):
        def post(path, text):
            return self.cluster.nodes[0].request("POST", "/v3/" + path, text)

        for spelling, number in (
            ("30.0", 30),
            ("1e3", 1000),
            ('"1.5E+1"', 15),
            ("-2500e-2", -25),
            ("9007199254740991.0", 2**53 - 1),
        ):
            self.assertEqual(post("lease/timetolive", '{"ID":%s}' % spelling).json()["ID"], str(number))
        for spelling in "1.5", "9007199254740993.0", "1e-1", "1e999999", '"1e"', '"."', '"0x1e"', '"NaN"':
            self.assertEqual(post("lease/timetolive", '{"ID":%s}' % spelling).status, 400, spelling)
        self.assertEqual(post("kv/range", '{"key":"aw==","sort_order":2.0}').status, 200)
        post("kv/put", '{"key":"+/+/aw=="}')
        for spelling in "+/+/aw", "-_-_aw", "-_-_aw==":
            self.assertEqual(post("kv/range", '{"key":"%s"}' % spelling).json()["kvs"][0]["key"], "+/+/aw==")
        for spelling in "a", "aw=", "a===", "====", "aw==aw==":
            self.assertEqual(post("kv/range", '{"key":"%s"}' % spelling).status, 400, spelling)

    def test_previous_values_cost_little_more_than_events(self):
        channel, costs = self.connect(), []
        puts = [{"request_put": {"key": b"v/%d" % i, "value": b"1"}} for i in range(1000)]
        channel.call(g.TXN, success=puts)
        for previous in (0, 1):
            watch = self.watch(channel, *[{"key": b"v/7", "prev_kv": previous}] * 100)
            before = self.cluster.nodes[0].request("GET", "/stats").json()["loop"]["cpu_us"]
            channel.call(g.TXN, success=puts)
            self.assertEqual({"prev_kv" in watch.receive()["events"][0] for _ in range(100)}, {previous})
            costs.append(self.cluster.nodes[0].request("GET", "/stats").json()["loop"]["cpu_us"] - before)
            watch.cancel()
        self.assertLess(
            costs[1], 200 * costs[0], "microseconds of CPU; a quadratic search takes thousands of times more"
        )


class WithThreads(OneNode):
    @classmethod
    def start(cls):
        cls.cluster.extra = ["--http-threads=8"]
        cls.cluster.start()


class AtAFollower(WithChannels, SharedCluster):
    ENVIRONMENT = PATIENT | {"HOLDFAST_HTTP_THREADS": "2"}

    def setUp(self):
        self.follower = self.cluster.followers()[0]
        self.channel = self.connect(self.follower)

    def read_rounds(self):
        return series(metrics(self.follower))["holdfast_read_rounds_total"]

    def test_streams_need_few_messages_to_the_leader_and_keep_their_order(self):
        revision = self.channel.call(g.PUT, key=b"a")["header"]["revision"]
        for start, rounds_max in (revision, 1), (0, 2):
            before, stream = self.read_rounds(), self.channel.open(g.WATCH)
            stream.send_bytes(
                g.prefixed(g.encode("WatchRequest", {"create_request": {"key": b"b", "start_revision": start}})) * 500
            )
            self.assertEqual({stream.receive()["header"]["revision"] for _ in range(500)}, {revision})
            self.assertLessEqual(self.read_rounds() - before, rounds_max)

        leases = [self.channel.call(g.GRANT, TTL=600)["ID"], 0, 404] * 20
        stream = self.channel.open(g.KEEP)
        for lease in leases:
            stream.send(ID=lease)
        self.assertEqual([stream.receive().get("ID", 0) for _ in leases], leases)

    def test_a_serializable_read_sees_a_write_of_another_connection(self):
        readers = [self.connect(self.follower) for _ in range(4)]
        for reader in readers * 25:
            revision = self.channel.call(g.PUT, key=b"a")["header"]["revision"]
            self.assertEqual(reader.call(g.RANGE, key=b"a", serializable=1)["kvs"][0]["mod_revision"], revision)


class Termination(WithChannels):
    def test_a_stop_ends_streams_and_a_compaction_survives_it(self):
        with Cluster(1, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            channel = self.connect(node)
            revision = channel.call(g.PUT, key=b"a")["header"]["revision"]
            channel.call(g.COMPACT, revision=revision)
            watch = self.watch(channel, {"key": b"a"})
            self.assertEqual(node.stop(), 0)
            self.assert_ends(watch, 14, "server stopped")
            self.assertTrue(channel.going_away)
            node.start()
            cluster.wait_ready()
            watch = self.watch(self.connect(node), {"key": b"a", "start_revision": revision - 1})
            self.assertEqual(watch.receive()["compact_revision"], revision)

    def test_without_a_leader_only_serializable_reads_succeed(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            cluster.wait_ready()
            cluster.wait_applied()
            channel = self.connect(cluster.nodes[0])
            watch = self.watch(channel, {"key": b"a"}, hasleader="true")
            channel.call(g.LOCK, name=b"l")
            waiter = channel.start(g.LOCK, name=b"l")
            wait_for("the lock has a waiter", lambda: channel.call(g.RANGE, **under(b"l"))["count"] == 2)
            for node in cluster.nodes[1:]:
                node.kill()
            self.assert_ends(waiter, 14, "")
            self.assert_ends(watch, 14, "etcdserver: no leader")
            self.assert_ends(channel.open(g.PUT, hasleader="true").send(key=b"a"), 14, "no leader")
            self.assertEqual(channel.call(g.RANGE, key=b"ready", serializable=1)["count"], 1)
            txn = channel.call(g.TXN, success=[{"request_range": {"key": b"r", "range_end": b"s", "serializable": 1}}])
            self.assertEqual(txn["responses"][0]["response_range"]["count"], 1)


if __name__ == "__main__":
    main()
