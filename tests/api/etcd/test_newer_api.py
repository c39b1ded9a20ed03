"""What etcd 3.5 to 3.7 added to its API, and how watches end."""

import json
import signal
import time

from support import grpc_client as g
from support import ram_disk
from support.cluster import PATIENT, Cluster, SharedCluster, main, wait_for
from support.etcd_auth import by_gateway, by_grpc, call, gateway
from support.etcd_channels import GO_CLIENT, UNSENT, WithChannels, under

HEALTH_WATCH = g.Method("/grpc.health.v1.Health/Watch", "HealthRequest", "HealthResponse")
HEALTH_CHECK = g.Method("/grpc.health.v1.Health/Check", "HealthRequest", "HealthResponse")
SERVING, NOT_SERVING = 1, 2
SNAPSHOT = g.Method("/etcdserverpb.Maintenance/Snapshot", "Empty", "SnapshotResponse")
MEMBERS = g.Method("/etcdserverpb.Cluster/MemberList", "MemberListRequest", "MembersResponse")

setUpModule = ram_disk.use_in_module


def chunks_of(stream):
    chunks = []
    try:
        while True:
            chunks.append(stream.receive()["range_response"])
    except g.Status as status:
        if status.args[0] != 0:
            raise
    return chunks


def probe(node, path):
    response = node.request("GET", path)
    return response.status, response.body.decode()


class OneNode(WithChannels, SharedCluster):
    NODES = 1

    @classmethod
    def start(cls):
        cls.cluster.extra = ["--timeout=60s", "--quota=1GiB", "--watch-progress-interval=100ms"]
        cls.node = cls.cluster.start().wait_ready()

    def test_the_chunks_of_a_range_stream_merge_into_the_response_of_a_range(self):
        channel = self.connect()
        for i in range(12):
            past = channel.call(g.PUT, key=b"s/%02d" % (i * 5 % 12), value=bytes([i]) * 70_000)["header"]["revision"]
        channel.call(g.DELETE, key=b"s/03")
        for options in (
            {},
            {"limit": 9},
            {"keys_only": 1},
            {"count_only": 1},
            {"revision": past},
            {"sort_order": 2},
            {"sort_order": 1, "sort_target": 3},
            {"min_mod_revision": past - 8},
            {"range_end": b""},
            {"key": b"s/00", "range_end": b""},
            {"serializable": 1},
        ):
            with self.subTest(options=options):
                request = {**under(b"s"), **options}
                *earlier, last = chunks_of(channel.start(g.RANGE_STREAM, **request))
                self.assertEqual([list(chunk) for chunk in earlier], [["kvs"]] * len(earlier))
                kvs = [item for chunk in (*earlier, last) for item in chunk.get("kvs", [])]
                self.assertTrue({**last, "kvs": kvs} == {"kvs": [], **channel.call(g.RANGE, **request)})
        self.assert_ends(channel.start(g.RANGE_STREAM), 3, "key is not provided")
        self.assert_ends(channel.start(g.RANGE_STREAM, key=b"s", revision=1 << 40), 11, "future revision")

    def test_a_range_stream_shows_one_revision(self):
        writer = self.connect()
        for i in range(6):
            revision = writer.call(g.PUT, key=b"one/%d" % i, value=bytes(200_000))["header"]["revision"]
        stream = self.connect(window=450_000).start(g.RANGE_STREAM, **under(b"one"))
        first = stream.receive()["range_response"]
        writer.call(g.DELETE, **under(b"one"))
        stream.widen()
        chunks = [first, *chunks_of(stream)]
        self.assertGreater(len(chunks), 2)
        self.assertEqual(sum(len(chunk["kvs"]) for chunk in chunks), 6)
        self.assertEqual((chunks[-1]["count"], chunks[-1]["header"]["revision"]), (6, revision))

    def test_a_negative_start_revision_cancels_only_that_watcher(self):
        watch = self.connect().open(g.WATCH)
        response = watch.send(create_request={"key": b"n", "start_revision": -1}).receive()
        del response["header"]
        self.assertEqual(
            response,
            {
                "watch_id": -1,
                "created": 1,
                "canceled": 1,
                "cancel_reason": b"etcdserver: mvcc: required revision has been compacted",
            },
        )
        self.assertNotIn("canceled", watch.send(create_request={"key": b"n"}).receive())

    def test_an_event_at_the_compaction_revision_has_no_previous_value(self):
        channel = self.connect()
        for method in g.PUT, g.DELETE:
            revisions = [channel.call(each, key=b"c")["header"]["revision"] for each in (g.PUT, method, g.PUT, g.PUT)]
            channel.call(g.COMPACT, revision=revisions[1])
            watch, events = self.watch(channel, {"key": b"c", "start_revision": revisions[1], "prev_kv": 1}), []
            while len(events) < 3:
                events += watch.receive()["events"]
            self.assertEqual(["prev_kv" in event for event in events], [False, method is g.PUT, True])
            watch.cancel()

    def test_progress_is_notified_at_the_configured_interval(self):
        def beats_the_default():
            began = time.monotonic()
            watch = self.watch(self.connect(), {"key": b"idle", "progress_notify": 1})
            for _ in range(8):
                self.assertEqual(list(watch.receive()), ["header"])
            return time.monotonic() - began < 7 * 5

        wait_for("notifications come more often than every 5 s", beats_the_default)

    def test_a_stream_that_requires_a_leader_takes_its_first_message_later(self):
        channel = self.connect()
        lease = channel.call(g.GRANT, TTL=600)["ID"]
        watch, keep = (channel.open(method, hasleader="true") for method in (g.WATCH, g.KEEP))
        channel.call(g.RANGE, key=b"meanwhile")
        self.assertTrue(watch.send(create_request={"key": b"late"}).receive()["created"])
        self.assertEqual(keep.send(ID=lease).receive()["TTL"], 600)
        self.assert_ends(keep.end(), 0, "")

    def test_an_unknown_value_of_an_enum_is_named(self):
        sort = "^etcdserver: invalid sort option$"
        for method, message, text in (
            ("Range", {"key": b"k", "sort_order": 3}, sort),
            ("Range", {"key": b"k", "sort_target": -1}, sort),
            ("Txn", {"failure": [{"request_range": {"key": b"k", "sort_target": 5}}]}, sort),
            ("Txn", {"compare": [{"key": b"k", "result": 4}]}, r'"result" is invalid: .* to NOT_EQUAL \(3\)'),
            ("Txn", {"compare": [{"key": b"k", "target": 5}]}, '"target" is invalid'),
            ("Watch", {"create_request": {"key": b"k", "filters": [0, 2]}}, '"filters" is invalid'),
            ("Alarm", {"action": 3}, '"action" is invalid'),
            ("RoleGrantPermission", {"name": b"r", "perm": {"permType": 3}}, '"permType" is invalid'),
        ):
            for by in by_grpc, by_gateway:
                with self.subTest(by.__name__, message=message):
                    (code, said), _ = by(self.node, method, None, message)
                    self.assertEqual(code, 3)
                    self.assertRegex(said, text)

    def test_versions_and_the_newer_fields_are_reported(self):
        version, status = self.node.request("GET", "/version").json(), call(self.node, "Status")
        self.assertEqual([version[n] for n in ("etcdserver", "etcdcluster", "storage")], ["3.7.1", "3.7.0", "3.7.0"])
        self.assertEqual(
            [status[name] for name in ("version", "storageVersion", "dbSizeQuota", "downgradeInfo")],
            ["3.7.1", "3.7.0", str(1 << 30), {}],
        )
        revisions = [call(self.node, "Put", key=b"h")["header"]["revision"] for _ in range(2)]
        self.assertEqual(
            [call(self.node, "HashKV", revision=asked)["hash_revision"] for asked in (int(revisions[0]), 0)], revisions
        )
        self.assertEqual(self.connect().call(SNAPSHOT)["version"], b"3.7.0")
        with self.assertRaisesRegex(g.Status, "cannot be downgraded"):
            call(self.node, "Downgrade")

    def test_the_health_watch_reports_the_status_and_stays_open(self):
        channel = self.connect()
        wait_for("the node is ready", lambda: probe(self.node, "/readyz")[0] == 200)
        known, unknown = channel.start(HEALTH_WATCH), channel.start(HEALTH_WATCH, service=b"other")
        self.assertEqual((known.receive(), unknown.receive()), ({"status": 1}, {"status": 3}))
        channel.call(g.PUT, key=b"meanwhile")
        self.assertEqual((known.status, known.input), (None, b""))

    def test_errors_of_the_gateway_suit_old_and_new_clients(self):
        call(self.node, "LeaseGrant", ID=5, TTL=600)
        response, text = self.node.request("POST", "/v3/lease/grant", '{"ID":5}'), "etcdserver: lease already exists"
        self.assertEqual((response.status, response.json()), (400, {"code": 9, "message": text, "error": text}))
        lines = self.node.request("POST", "/v3/lease/keepalive", '{"ID":0}{"ID":[]}').body.splitlines()
        error = json.loads(lines[-1])["error"]
        self.assertEqual((error["code"], error["grpc_code"], error["http_code"]), (3, 3, 400))

    def test_probes_take_the_parameters_and_checks_of_etcd(self):
        for path in (
            "/health?serializable=true&exclude=NOSPACE&exclude=CORRUPT",
            "/livez?exclude=serializable_read",
            "/readyz?exclude=data_corruption&exclude=unknown",
        ):
            wait_for(path, lambda: probe(self.node, path)[0] == 200)  # the read has only a second
        for path in (
            "/livez/serializable_read",
            "/readyz/serializable_read",
            "/readyz/linearizable_read",
            "/readyz/data_corruption",
            "/readyz/non_learner",
        ):
            expected = (200, f"[+]{path.split('/')[-1]} ok\n")
            wait_for(path, lambda: probe(self.node, path + "?verbose") == expected)
        self.assertEqual(probe(self.node, "/livez/linearizable_read")[0], 404)


class Auth(WithChannels):
    def test_the_status_of_auth_and_the_permissions_of_roles(self):
        with Cluster(1, "--timeout=60s") as cluster:
            node = cluster.wait_ready()
            self.assertNotIn("enabled", call(node, "AuthStatus"))
            call(node, "RoleAdd", name=b"root")
            self.assertEqual(
                call(node, "RoleGet", role=b"root")["perm"],
                [{"permType": "READWRITE", "key": "AA==", "range_end": "AA=="}],
            )
            for end in b"a", b"z":
                self.assertEqual(
                    gateway(
                        node, "RoleGrantPermission", None, {"name": b"root", "perm": {"key": b"z", "range_end": end}}
                    )[0],
                    (3, "etcdserver: invalid auth management"),
                )
            call(node, "UserAdd", name=b"root", password=b"pw")
            for method in "UserAdd", "UserChangePassword":
                with self.assertRaisesRegex(g.Status, "send `password`"):
                    call(node, method, name=b"root", hashedPassword=b"JDJhJDEwJA==")
            call(node, "UserGrantRole", user=b"root", role=b"root")
            call(node, "AuthEnable")
            token = call(node, "Authenticate", name=b"root", password=b"pw")["token"]
            for credential in token, None, "expired":
                self.assertTrue(call(node, "AuthStatus", credential)["enabled"])
            self.assertEqual(set(gateway(node, "AuthStatus", None, {})[1]), {"header", "enabled"})


class Ending(WithChannels):
    def quiet_watches(self, channel, writer, **metadata):
        """Returns a stream whose watcher 1 has asked for progress, another whose client has, and one
        that must get none; and a revision that none of them has heard of."""
        quiet = {"key": b"quiet", "watch_id": 1}
        future = {"key": b"quiet", "progress_notify": 1, "start_revision": 1 << 40}
        notified = self.watch(channel, {**quiet, "progress_notify": 1}, {"key": b"quiet"}, future, **metadata)
        asking, plain = (self.watch(channel, quiet, **metadata) for _ in range(2))
        asking.send(progress_request={}).receive()
        busy = self.watch(channel, {"key": b"busy"})
        revision = writer.call(g.PUT, key=b"busy")["header"]["revision"]
        busy.receive()
        return (notified, asking, plain), revision

    def assert_end_with_progress(self, streams, revision, text):
        for stream in streams[:2]:
            last = stream.receive()
            self.assertEqual((last.pop("header")["revision"], last), (revision, {"watch_id": 1}))
        for stream in streams:
            self.assert_ends(stream, 14, text)

    def test_a_stopping_node_reports_progress_to_those_who_asked(self):
        for threads in (), ("--http-threads=2",):
            with Cluster(1, "--watch-progress-interval=10m", *threads, environment=PATIENT) as cluster:
                node = cluster.wait_ready()
                channel = self.connect(node)
                streams, revision = self.quiet_watches(channel, channel)
                self.assertEqual(node.stop(), 0)
                self.assert_end_with_progress(streams, revision, "server stopped")

    def test_a_node_without_a_leader_reports_progress(self):
        with Cluster(2, "--watch-progress-interval=10m", environment=PATIENT) as cluster:
            leader = cluster.wait_ready()
            channel = self.connect(cluster.followers()[0])
            streams, revision = self.quiet_watches(channel, self.connect(leader), hasleader="true")
            leader.kill()
            self.assert_end_with_progress(streams, revision, "etcdserver: no leader")

    def test_a_stopping_node_finishes_a_range_stream_and_sends_new_calls_elsewhere(self):
        with Cluster(1, "--timeout=60s", "--stop-timeout=1h", environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            channel = self.connect(node)
            for i in range(20):
                channel.call(g.PUT, key=b"s/%02d" % i, value=bytes(200_000))
            listing = self.connect(node, window=450_000).start(g.RANGE_STREAM, **under(b"s"))
            first = listing.receive()["range_response"]
            late_list, late_put = channel.open(g.RANGE_STREAM), channel.open(g.PUT, **GO_CLIENT)
            watch = self.watch(channel, {"key": b"a"})
            node.process.send_signal(signal.SIGTERM)
            self.assert_ends(watch, 14, "server stopped")
            self.assert_sent_elsewhere(late_list.send(key=b"a").end())
            self.assert_ends(late_put.send(key=b"a").end(), 14, UNSENT)
            listing.widen()
            self.assertEqual(sum(len(chunk["kvs"]) for chunk in (first, *chunks_of(listing))), 20)
            wait_for("the node stops", lambda: not node.running())


class Leaders(WithChannels):
    def test_a_stopping_leader_hands_over_and_a_lost_one_ends_unused_streams(self):
        with Cluster(3, "--timeout=5s", "--stop-timeout=1h", environment=PATIENT) as cluster:
            old = cluster.wait_ready()
            cluster.wait_applied()
            survivor, other = (node for node in cluster.nodes if node is not old)
            channel, term = self.connect(survivor), old.status()["term"]
            watch = self.watch(self.connect(old), {"key": b"a"}, hasleader="true")
            old.process.send_signal(signal.SIGTERM)
            self.assert_ends(watch, 14, "server stopped")
            self.assertGreater(survivor.status()["term"] + other.status()["term"], 2 * term, "it has handed over")

            def has_stopped():
                self.watch(channel, {"key": b"a"}, hasleader="true").cancel()
                return not old.running()

            wait_for("the old leader stops", has_stopped, every=0)
            self.assertEqual(old.process.returncode, 0)

            cluster.wait_leader()
            unused = [channel.open(method, hasleader="true") for method in (g.WATCH, g.KEEP)]
            wait_for("the survivor is ready", lambda: probe(survivor, "/readyz")[0] == 200)
            health = channel.start(HEALTH_WATCH)
            self.assertEqual(health.receive(), {"status": SERVING})
            other.kill()
            self.assertEqual(health.receive(), {"status": NOT_SERVING})
            for service, status in (b"", NOT_SERVING), (b"readiness", NOT_SERVING), (b"liveness", SERVING):
                self.assertEqual(channel.call(HEALTH_CHECK, service=service), {"status": status})
            for stream in unused:
                self.assert_ends(stream, 14, "etcdserver: no leader")
            self.assert_ends(channel.open(g.WATCH, hasleader="true"), 14, "etcdserver: no leader")
            self.assertEqual(len(channel.call(MEMBERS)["members"]), 3)
            self.assert_ends(channel.start(MEMBERS, linearizable=1), 14, "")
            self.assertEqual(probe(survivor, "/readyz/linearizable_read")[0], 503)
            self.assertEqual(probe(survivor, "/readyz")[0], 503)
            for path in "/health?serializable=true", "/readyz?exclude=linearizable_read", "/readyz/serializable_read":
                wait_for(path, lambda: probe(survivor, path)[0] == 200)


if __name__ == "__main__":
    main()
