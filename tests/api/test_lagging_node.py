"""What one node has told a client, the client may use at any other node at once.

In each test, the proxy holds back all that the leader sends to one follower. The test changes something at the leader,
and then uses the change at that follower. The messages flow again only after the follower had time to refuse."""

import concurrent.futures
import contextlib
import json
import unittest

from support import grpc_client as g
from support.auth import ROOT, make_token, root_file, set_role
from support.chaos_cluster import ChaosCluster
from support.cluster import PATIENT, ask, main, wait_for
from support.etcd_auth import add_user, call, login

# A shorter time could only hide a wrong refusal. It could not fail a correct node.
TIME_TO_REFUSE_S = 0.5
UNAVAILABLE = 14
KEY = {"key": b"k"}
ALL_KEYS = {"permType": 2, "key": b"\0", "range_end": b"\0"}


class LaggingNode(unittest.TestCase):
    def setUp(self):
        self.cluster = ChaosCluster(3, environment=PATIENT)
        for node in self.cluster.nodes:
            node.line.append(f"--root-token-file={root_file(self.cluster)}")
        self.cluster.token = ROOT
        self.leader = self.enterContext(self.cluster).wait_ready()
        self.cluster.wait_announced()
        self.follower = self.cluster.followers()[0]

    def begin_lag(self):
        self.cluster.wait_applied()
        self.cluster.network.cut(self.leader, self.follower)

    def expect_accepted(self, *uses):
        """Each use is a name, and a function that raises an exception if the follower refuses."""
        self.assertLess(self.follower.status()["applied_index"], self.leader.status()["applied_index"])
        self.cluster.token = None  # each use brings its own
        with concurrent.futures.ThreadPoolExecutor(len(uses)) as pool:
            attempts = {pool.submit(use): name for name, use in uses}
            concurrent.futures.wait(attempts, TIME_TO_REFUSE_S)
            self.cluster.heal_all()
        self.cluster.token = ROOT
        for attempt, name in attempts.items():
            with self.subTest(name):
                attempt.result()

    def rest(self, method, path, body=None, token=None):
        def use():
            response = ask(self.follower, method, path, body, headers=token and {"Authorization": f"Bearer {token}"})
            self.assertEqual(response.status, 200, response)

        return f"{method} {path}", use

    def etcd(self, method, token=None, **message):
        return f"{method} {message}", lambda: call(self.follower, method, token, **message)

    def stream(self, method, token, check, **message):
        """`check` gets a function that returns the stream's next message."""

        def attempt():
            with contextlib.closing(g.Channel(("127.0.0.1", self.follower.http_port))) as channel:
                stream = channel.open(method, **({"token": token} if token else {})).send(**message)
                if method not in (g.WATCH, g.KEEP):
                    stream.end()
                try:
                    self.assertTrue(check(stream.receive))
                except g.Status as status:
                    if status.args[0] != UNAVAILABLE:
                        raise
                    return False
            return True

        return method.path, lambda: wait_for(f"{method.path} is served", attempt)

    def watch(self, token, revision):
        def has_event(receive):
            return not receive().get("canceled") and receive()["events"]

        return self.stream(g.WATCH, token, has_event, create_request={**KEY, "start_revision": revision})

    def put(self, key=b"k"):
        return int(call(self.leader, "Put", ROOT, key=key, value=b"v")["header"]["revision"])

    def new_lease_with_candidate(self):
        lease = int(call(self.leader, "LeaseGrant", ROOT, TTL=600)["ID"])
        call(self.leader, "Campaign", ROOT, name=b"e", lease=lease)
        return lease

    def everyday_uses(self, token, lease, revision):
        """One use for each way in which a node checks a client."""
        return [
            self.etcd("Put", token, key=b"other"),
            self.etcd("Range", token, **KEY),
            self.etcd("Range", token, **KEY, serializable=True),
            self.etcd("Txn", token, success=[{"request_range": {**KEY, "serializable": True}}]),
            self.etcd("Lock", token, name=b"l", lease=lease),
            self.etcd("LeaseTimeToLive", token, ID=lease, keys=True),
            self.etcd("LeaseLeases", token),
            self.etcd("MemberList", token),
            self.etcd("Status", token),
            self.etcd("HashKV", token),
            self.watch(token, revision),
            self.stream(g.KEEP, token, lambda receive: receive()["TTL"], ID=lease),
            self.stream(g.OBSERVE, token, lambda receive: receive()["kv"], name=b"e"),
            self.rest("GET", "/kv/k", token=token),
            self.rest("GET", "/kv?consistency=stale", token=token),
            self.rest("GET", f"/watch?key=k&from_revision={revision}&wait=60s", token=token),
            self.rest("POST", "/locks/free", token=token),
            self.rest("GET", "/status", token=token),
            self.rest("GET", "/auth/roles", token=token),
            self.rest("POST", "/cluster/leader", {"to": self.leader.name}, token=token),
        ]

    def test_a_revision(self):
        self.begin_lag()
        first = self.put(b"j")
        self.put()
        revision = self.put()
        read = {**KEY, "revision": revision, "serializable": True}
        txn = {"success": [{"request_range": read}]}
        keys = self.leader.request("GET", "/kv?limit=1").json()["cursor"]
        changes = self.leader.request("GET", "/history?key=k&limit=1").json()["cursor"]
        reads = [
            f"/kv/k?at={revision}",
            f"/kv/k?revision={revision}",
            f"/kv/k?min_revision={revision}",
            f"/kv?at={revision}",
            f"/kv?cursor={keys}",
            f"/history?key=k&cursor={changes}",
            f"/watch?key=k&from_revision={revision}&wait=60s",
        ]
        self.expect_accepted(
            self.etcd("Range", **read),
            self.etcd("Range", **KEY, revision=revision),
            self.etcd("Txn", **txn),
            self.etcd("Txn", success=[{"request_txn": txn}]),
            self.etcd("Txn", success=[{"request_range": read}, {"request_put": {"key": b"other"}}]),
            self.etcd("HashKV", revision=revision),
            self.etcd("Compact", revision=first),
            self.stream(g.RANGE_STREAM, None, lambda receive: receive(), **read),
            self.watch(None, revision),
            *(self.rest("GET", f"{path}&consistency={how}") for path in reads for how in ("linearizable", "stale")),
            self.rest("POST", "/revert", {"key": "k", "to": revision, "dry_run": True}),
            self.rest("POST", "/compact", {"to": revision, "dry_run": True}),
        )

    def test_a_revision_that_no_node_has_is_still_refused(self):
        read = {**KEY, "revision": self.put() + 1, "serializable": True}
        for method, message in ("Range", read), ("Txn", {"success": [{"request_range": read}]}):
            with self.assertRaisesRegex(g.Status, "future revision"):
                call(self.follower, method, **message)
        response = ask(self.follower, "GET", f"/kv/k?at={read['revision']}&consistency=stale")
        self.assertEqual(response.code(), "out_of_range")

    def test_a_lease_and_a_lock(self):
        self.begin_lag()
        lease = self.new_lease_with_candidate()
        won, resigning = (call(self.leader, "Campaign", name=name, lease=lease)["leader"] for name in (b"f", b"g"))
        revoked = int(call(self.leader, "LeaseGrant", TTL=600)["ID"])
        held, released = (self.leader.request("POST", f"/locks/{name}?ttl=10m").json()["lease"] for name in "ab")
        self.leader.put("own", "v", "?ttl=10m")
        own = self.leader.get("own", "").json()["lease"]
        self.expect_accepted(
            self.etcd("Put", **KEY, lease=lease),
            self.etcd("Lock", name=b"l", lease=lease),
            self.etcd("Leader", name=b"e"),
            self.etcd("Proclaim", leader=won, value=b"v"),
            self.etcd("Resign", leader=resigning),
            self.etcd("LeaseRevoke", ID=revoked),
            self.stream(g.TIME_TO_LIVE, None, lambda receive: receive()["keys"], ID=lease, keys=True),
            self.stream(g.KEEP, None, lambda receive: receive()["TTL"], ID=lease),
            self.rest("GET", f"/leases/{held}"),
            self.rest("POST", f"/leases/{held}/keepalive"),
            self.rest("POST", f"/leases/{own}/keepalive"),
            self.rest("POST", f"/locks/a?ttl=10m&wait=60s&poll=30s&resume={held}"),
            self.rest("DELETE", f"/locks/b?lease={released}"),
        )

    def test_a_member(self):
        def add(address):
            body = json.dumps({"raft_addr": address, "learner": True})
            self.assertLess(self.leader.request("POST", "/cluster/members", body).status, 300)
            members = self.leader.request("GET", "/cluster/members").json()["members"]
            return next(member["id"] for member in members if member["raft_addr"] == address)

        first, second = self.cluster.unused_addrs
        self.begin_lag()
        add(first)
        self.expect_accepted(self.rest("DELETE", f"/cluster/members/{first}"))
        self.begin_lag()
        self.expect_accepted(self.etcd("MemberRemove", ID=int(add(second), 16)))

    def prepare_auth(self):
        """Returns a lease and a revision that all nodes have."""
        add_user(self.leader, b"root")
        return self.new_lease_with_candidate(), self.put()

    def test_a_token_and_a_password(self):
        known = self.prepare_auth()
        call(self.leader, "AuthEnable", ROOT)
        self.begin_lag()
        token = make_token(self.leader, "new", "root")["token"]
        add_user(self.leader, b"u", ALL_KEYS)
        self.expect_accepted(
            *self.everyday_uses(token, *known),
            self.etcd("Authenticate", name=b"u", password=b"pw"),
            self.etcd("Range", login(self.leader, b"u", b"pw"), **KEY, serializable=True),
            self.etcd("UserGet", ROOT, name=b"u"),
            self.etcd("UserGrantRole", ROOT, user=b"root", role=b"u"),
        )
        self.begin_lag()
        call(self.leader, "UserChangePassword", ROOT, name=b"u", password=b"new")
        self.expect_accepted(
            self.etcd("Authenticate", name=b"u", password=b"new"),
            self.etcd("Range", login(self.leader, b"u", b"new"), **KEY, serializable=True),
        )

    def test_a_permission(self):
        _, revision = self.prepare_auth()
        call(self.leader, "AuthEnable", ROOT)
        set_role(self.leader, "app")
        token = make_token(self.leader, "app", "app")["token"]
        self.begin_lag()
        call(self.leader, "RoleGrantPermission", ROOT, name=b"app", perm=ALL_KEYS)
        self.expect_accepted(
            self.etcd("Put", token, key=b"other"),
            self.etcd("Range", token, **KEY, serializable=True),
            self.etcd("Txn", token, success=[{"request_range": {**KEY, "serializable": True}}]),
            self.watch(token, revision),
            self.rest("GET", "/kv/k", token=token),
            self.rest("GET", "/kv/k?consistency=stale", token=token),
            self.rest("GET", "/history?key=k&consistency=stale", token=token),
        )

    def test_a_node_that_cannot_catch_up_does_not_blame_a_known_token(self):
        self.prepare_auth()
        call(self.leader, "AuthEnable", ROOT)
        set_role(self.leader, "app")
        headers = {"Authorization": "Bearer " + make_token(self.leader, "app", "app")["token"]}
        self.begin_lag()
        refusal = self.follower.request("GET", "/kv/k?consistency=stale", None, headers)
        self.assertEqual(refusal.status, 503)
        self.assertRegex(refusal.json()["error"]["message"], "could not catch up|no leader")
        self.assertNotIn(b"root token", refusal.body)

    def test_that_authentication_is_enabled(self):
        known = self.prepare_auth()
        self.begin_lag()
        call(self.leader, "AuthEnable", ROOT)
        self.expect_accepted(
            *self.everyday_uses(login(self.leader, b"root", b"pw"), *known),
            self.etcd("Authenticate", name=b"root", password=b"pw"),
        )

    def test_but_a_request_without_a_credential_causes_no_work_for_the_leader(self):
        def rounds():
            return self.follower.request("GET", "/stats").json()["raft"]["read_rounds"]

        self.prepare_auth()
        call(self.leader, "AuthEnable", ROOT)
        self.cluster.wait_applied()
        before = rounds()
        self.cluster.token = None
        for path in "/kv/k", "/watch?key=k":
            self.assertEqual(ask(self.follower, "GET", path).status, 401)
        self.cluster.token = ROOT
        self.assertEqual(rounds(), before)


if __name__ == "__main__":
    main()
