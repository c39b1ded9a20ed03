#!/usr/bin/env python3
"""What a running client of etcd's API survives, and what must end it: new passwords, expiring tokens,
pauses, and leases that several users share. The node's clocks jump, so nothing waits for time."""

import contextlib
import json
import os
import unittest

from support import ram_disk
from support.auth import ROOT, expect_status, root_file
from support.cluster import PATIENT, Cluster, main
from support.disk_faults import SUSPENDED_MS, WALL_MS, Faults
from support.etcd_auth import BAD_TOKEN, DENIED, FAILED, NO_USER, OK, add_user, by_grpc, call, login
from support.grpc_client import KEEP, RANGE, WATCH, Channel, Status

HOUR_MS = 3600_000

setUpModule = ram_disk.use_in_module


def prefix(name, kind=2):
    return {"permType": kind, "key": name + b"/", "range_end": name + b"0"}


class Sessions(unittest.TestCase):
    def setUp(self):
        cluster = Cluster(1, environment=PATIENT)
        cluster.extra = (f"--root-token-file={root_file(cluster)}", "--auth", "--auth-token-ttl=3h")
        cluster.token = ROOT
        self.node = cluster.nodes[0]
        self.faults = Faults(os.path.join(cluster.directory, "faults"))
        self.node.environment = lambda: {**cluster.environment, **self.faults.environment()}
        self.enterContext(cluster).wait_ready()

    def user(self, name, *permissions):
        add_user(self.node, name, *permissions)
        return login(self.node, name, b"pw")

    def root(self, method, **message):
        return call(self.node, method, ROOT, **message)

    def status(self, method, token, **message):
        try:
            call(self.node, method, token, **message)
            return OK
        except Status as status:
            return status.args

    def channel(self, **options):
        return self.enterContext(contextlib.closing(Channel(("127.0.0.1", self.node.http_port), **options)))

    def open_streams(self, token):
        """A watch on the key a/1, and keepalives for its lease."""
        self.root("LeaseGrant", ID=1, TTL=3600)
        call(self.node, "Put", token, key=b"a/1", lease=1)
        channel = self.channel()
        watch = channel.open(WATCH, token=token).send(create_request={"key": b"a/1"})
        self.assertTrue(watch.receive()["created"])
        streams = watch, channel.open(KEEP, token=token)
        self.check_streams(*streams)
        return streams

    def check_streams(self, watch, keepalives):
        self.assertEqual(keepalives.send(ID=1).receive()["TTL"], 3600)
        self.root("Put", key=b"a/1", lease=1)
        self.assertEqual(len(watch.receive()["events"]), 1)
        self.assertEqual(watch.send(progress_request={}).receive()["watch_id"], -1)

    def check_ended(self, stream, status):
        with self.assertRaises(Status) as ended:
            stream.receive()
        self.assertEqual(ended.exception.args, status)

    def test_streams_outlast_a_new_password_but_not_their_user(self):
        token = self.user(b"a", prefix(b"a"))
        watch, keepalives = self.open_streams(token)
        self.root("UserChangePassword", name=b"a", password=b"new")
        self.check_streams(watch, keepalives)
        for method in "Put", "Range":
            self.assertEqual(self.status(method, token, key=b"a/2"), BAD_TOKEN)
        self.assertEqual(by_grpc(self.node, "LeaseKeepAlive", token, {"ID": 1})[0], BAD_TOKEN)
        self.assertIn(BAD_TOKEN[1].encode(), watch.send(create_request={"key": b"a/2"}).receive()["cancel_reason"])
        self.check_streams(watch, keepalives)
        self.root("UserDelete", name=b"a")
        self.check_ended(watch, BAD_TOKEN)
        self.check_ended(keepalives.send(ID=1), BAD_TOKEN)

    def test_streams_end_with_their_permission(self):
        watch, keepalives = self.open_streams(self.user(b"a", prefix(b"a")))
        self.root("UserRevokeRole", name=b"a", role=b"a")
        self.assertIn(DENIED[1].encode(), watch.receive()["cancel_reason"])
        self.check_ended(keepalives.send(ID=1), DENIED)

    def test_a_login_token_expires_unless_it_is_used(self):
        idle = self.user(b"a", prefix(b"a"))
        streams = self.open_streams(idle)
        busy = login(self.node, b"a", b"pw")
        for hours in 2, 4:
            self.faults.set(WALL_MS, hours * HOUR_MS)
            self.assertEqual(self.status("Range", busy, key=b"a/1"), OK)
        self.check_streams(*streams)
        for _ in range(30):  # never "too many requests", after which clients do not log in again
            self.assertEqual(self.status("Range", idle, key=b"a/1"), BAD_TOKEN)
        refused = self.channel().open(WATCH, token=idle).send(create_request={"key": b"a/1"}).receive()
        self.assertIn(BAD_TOKEN[1].encode(), refused["cancel_reason"])
        self.assertEqual(self.status("Authenticate", None, name=b"a", password=idle.encode()), FAILED)
        self.assertEqual(self.status("Range", login(self.node, b"a", b"pw"), key=b"a/1"), OK)

    def test_strangers_get_the_refusal_of_a_watcher_but_keep_no_large_request(self):
        def refused_stream(key=b"k"):
            stream = channel.open(WATCH).send(create_request={"key": key})
            self.assertIn(NO_USER[1].encode(), stream.receive()["cancel_reason"])
            return stream

        def stays_open(stream):
            with contextlib.suppress(Status):
                return stream.send(create_request={"key": b"k"}).receive()["canceled"]
            return False

        channel = self.channel()
        self.check_ended(refused_stream(bytes(20_000)), NO_USER)
        self.assertTrue(stays_open(refused_stream()))

    def test_a_repeated_wrong_password_is_one_guess(self):
        add_user(self.node, b"a")
        for _ in range(60):
            self.assertEqual(self.status("Authenticate", None, name=b"a", password=b"next"), FAILED)
        login(self.node, b"a", b"pw")
        self.root("UserChangePassword", name=b"a", password=b"next")
        login(self.node, b"a", b"next")

    def test_permission_for_a_lease_follows_from_its_keys(self):
        owner, writer = self.user(b"owner", prefix(b"a")), self.user(b"writer", prefix(b"a"))
        reader, other = self.user(b"reader", prefix(b"a", 0)), self.user(b"other", prefix(b"b"))
        everything = self.user(b"all", {"key": b"\0", "range_end": b"\0"})
        for lease in 1, 2:
            call(self.node, "LeaseGrant", owner, ID=lease, TTL=3600)
        call(self.node, "Put", owner, key=b"a/1", lease=1)
        for token, listed in (owner, "12"), (everything, "12"), (reader, "1"), (other, ""):
            self.assertEqual(
                [one["ID"] for one in call(self.node, "LeaseLeases", token).get("leases", [])], list(listed)
            )
        for token, shows, renews in (other, DENIED, DENIED), (reader, OK, DENIED), (writer, OK, OK):
            self.assertEqual(call(self.node, "LeaseTimeToLive", token, ID=1)["grantedTTL"], "3600")
            self.assertEqual(self.status("LeaseTimeToLive", token, ID=1, keys=True), shows)
            self.assertEqual(self.status("LeaseKeepAlive", token, ID=1), renews)
        refusal = self.node.request("POST", f"/leases/{1:016x}/keepalive", None, {"Authorization": f"Bearer {reader}"})
        self.assertIn("write on all keys of the lease", str(expect_status(refusal, 403)))
        self.assertEqual(self.status("Put", other, key=b"b/1", lease=1), DENIED)
        self.assertEqual(self.status("Txn", other, success=[{"request_put": {"key": b"b/1", "lease": 1}}]), DENIED)
        self.assertEqual(self.status("LeaseRevoke", other, ID=1), DENIED)
        self.assertEqual(self.status("Put", writer, key=b"a/2", lease=1), OK)
        self.assertEqual(self.status("LeaseRevoke", writer, ID=1), OK)

    def test_the_lease_of_a_key_with_a_ttl_needs_permission_for_that_key(self):
        owner, reader = self.user(b"owner", prefix(b"a")), self.user(b"reader", prefix(b"a", 0), prefix(b"b"))
        stranger = self.user(b"stranger", prefix(b"b"))
        expect_status(self.node.put("a/1", b"", "?ttl=1h"), 200)
        lease = self.root("Range", key=b"a/1")["kvs"][0]["lease"]
        for token in reader, stranger:
            self.assertEqual(
                [self.status(method, token, ID=lease) for method in ("LeaseKeepAlive", "LeaseRevoke")], [DENIED] * 2
            )
            self.assertNotEqual(self.status("Put", token, key=b"b/1", lease=lease), OK)
            self.assertNotEqual(self.status("LeaseGrant", token, ID=lease, TTL=3600), OK)
        self.assertEqual(
            [self.status("LeaseTimeToLive", token, ID=lease, keys=True) for token in (reader, stranger)], [OK, DENIED]
        )
        self.assertEqual(
            [self.status(method, owner, ID=lease) for method in ("LeaseKeepAlive", "LeaseRevoke")], [OK] * 2
        )

    def test_a_watch_survives_a_client_that_pauses(self):
        """The client stops reading a stream, a whole connection, or a response of the gateway."""
        watches = [
            channel.open(WATCH, token=ROOT).send(create_request={"key": b"k"})
            for channel in (self.channel(window=1000), self.channel())
        ]
        for watch in watches:
            watch.receive()
        gateway = self.enterContext(contextlib.closing(self.node.connect())).http
        gateway.request("POST", "/v3/watch", '{"create_request":{"key":"aw=="}}', {"Authorization": ROOT})
        lines = gateway.getresponse()
        lines.readline()
        for _ in range(8):
            self.root("Put", key=b"k", value=bytes(1 << 20))
        unary = self.channel(window=1000).open(RANGE, token=ROOT).send(key=b"k").end()
        while not unary.input:
            unary.channel.read_frame()
        self.faults.set(SUSPENDED_MS, -40_000)
        self.check_ended(unary, (-1, ""))  # reset: the timeouts have been checked
        watches[0].widen()
        for receive in (*(watch.receive for watch in watches), lambda: json.loads(lines.readline())["result"]):
            version = 0
            while version < 8:
                version = int(receive()["events"][-1]["kv"]["version"])

    def test_any_printable_name_works_in_both_apis(self):
        for name in 'CN=*.ä,"x" (50%?#)', "0123456789abcdef", "n" * 128:
            token = self.user(name.encode(), {"key": b"k"})
            self.assertEqual(self.status("Range", token, key=b"k"), OK)
            own = self.node.request("GET", "/auth/whoami", None, {"Authorization": f"Bearer {token}"})
            self.assertEqual(expect_status(own, 200)["identity"], name)
            self.root("UserDelete", name=name.encode())
        for name in b"n" * 129, b"a\nb":
            self.assertIn("128 bytes", self.status("RoleAdd", ROOT, name=name)[1])

    def test_what_would_have_no_effect_is_refused(self):
        self.assertIn("--auth", self.status("AuthDisable", ROOT)[1])
        self.assertIn("another member", self.status("Alarm", ROOT, action=2, memberID=1, alarm=1)[1])
        self.root("RoleAdd", name=b"r")
        for end in b"a", b"b":
            self.assertEqual(
                self.status("RoleGrantPermission", ROOT, name=b"r", perm={"key": b"b", "range_end": end}),
                (3, "etcdserver: invalid auth management"),
            )
        for method, path, headers, hint in (
            ("GET", "/v3/watch", {"Upgrade": "websocket", "Connection": "Upgrade"}, "WebSocket is not supported"),
            ("POST", "/v3/kv/range", {"Content-Encoding": "gzip"}, "Content-Encoding is not supported"),
        ):
            self.assertIn(hint, self.node.request(method, path, None, headers).json()["message"])


if __name__ == "__main__":
    main()
