#!/usr/bin/env python3
"""Operating a cluster with etcd's tools: members, snapshots, hashes, alarms and health."""

import concurrent.futures
import contextlib
import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import unittest

from support import ram_disk
from support.auth import ROOT, root_file
from support.cluster import PROGRAM, STABLE_LEADER, Cluster, Node, main, wait_for
from support.commands import Program, restore
from support.etcd_auth import OK, add_user, by_grpc, login
from support.etcd_programs import Etcdctl, single_node
from support.grpc_client import COMPACT, PUT, Channel, Method, Status

SNAPSHOT = Method("/etcdserverpb.Maintenance/Snapshot", "Empty", "SnapshotResponse")
DEFRAGMENT = Method("/etcdserverpb.Maintenance/Defragment", "Empty", "Done")
HASH_KV = Method("/etcdserverpb.Maintenance/HashKV", "HashRequest", "HashResponse")
HEALTH = Method("/grpc.health.v1.Health/Check", "HealthRequest", "HealthResponse")
STALE = {"key": b"ready", "serializable": 1}
# What a member answers from its own state.
LOCAL_CALLS = {
    **dict.fromkeys(("Status", "Hash", "HashKV", "MemberList", "Alarm", "Snapshot", "LeaseLeases"), {}),
    "Range": STALE,
    "Txn": {"success": [{"request_range": STALE}]},
    "Watch": {"create_request": {"key": b"k"}},
}

setUpModule = ram_disk.use_in_module


def channel_to(node, **options):
    return contextlib.closing(Channel(("127.0.0.1", node.http_port), **options))


def hash_of(ctl, *flags):
    return ctl.json("endpoint", "hashkv", *flags)[0]["HashKV"]["hash"]


class Maintenance(unittest.TestCase):
    def test_a_member_is_added_started_promoted_moved_and_removed(self):
        with Cluster(2, environment=STABLE_LEADER) as cluster:
            old = cluster.wait_ready()
            ctl = Etcdctl(old.url)
            new = Node(cluster, "new", cluster.ports.take(), cluster.ports.take())
            cluster.nodes.append(new)

            def listed():
                text = wait_for("the members are listed", lambda: ctl.run("member", "list", "-w", "json").stdout)
                return next(
                    (
                        member
                        for member in json.loads(text)["members"]
                        if member["peerURLs"] == [f"http://{new.raft_addr}"]
                    ),
                    {},
                )

            def repeat(command, done):  # an election may interrupt any change
                wait_for(command, lambda: done(ctl.run(*command.split())))

            def start():
                flags = [flag for flag in new.flags() if not flag.startswith("--peers")]
                new.launch([PROGRAM, "server", *flags, f"--join={old.raft_addr}"])
                wait_for("it has started", lambda: listed().get("clientURLs") == [new.url])

            repeat(f"member add new --learner --peer-urls=http://{new.raft_addr}", lambda _: listed())
            member = f"{listed()['ID']:x}"
            start()
            self.assertEqual((f"{listed()['ID']:x}", listed()["isLearner"]), (member, True))
            repeat(f"member promote {member}", lambda _: "isLearner" not in listed())
            new.raft_addr = f"127.0.0.1:{cluster.ports.take()}"
            repeat(
                f"member update {member} --peer-urls=http://{new.raft_addr}",
                lambda ran: "restart it with the new --raft-addr" in ran.stderr,
            )
            new.stop()
            start()
            repeat(f"member update {member} --peer-urls=http://{new.raft_addr}", lambda ran: ran.returncode == 0)
            everyone = ",".join(node.url for node in cluster.nodes)
            repeat(f"move-leader {member} --endpoints={everyone}", lambda _: cluster.leader() is new)
            repeat(f"member remove {member}", lambda _: not listed())

    def lose_quorum(self, cluster, survivor, token=None):
        """Calls succeed that begin while the survivor still counts on its leader, and those that begin later."""
        cluster.wait_applied()
        next(node for node in cluster.nodes if node is not survivor).pause()
        tokens = dict.fromkeys(LOCAL_CALLS, token) | dict.fromkeys(("Hash", "HashKV", "Snapshot"), token and ROOT)
        with concurrent.futures.ThreadPoolExecutor(len(LOCAL_CALLS)) as pool:
            for _ in range(2):
                statuses = pool.map(
                    lambda name: by_grpc(survivor, name, tokens[name], LOCAL_CALLS[name])[0], LOCAL_CALLS
                )
                self.assertEqual(dict(zip(LOCAL_CALLS, statuses)), dict.fromkeys(LOCAL_CALLS, OK))
        self.assertIsNone(survivor.status()["leader"])

    def test_a_former_leader_without_a_quorum_can_be_examined(self):
        with Cluster(2, "--timeout=20s", environment=STABLE_LEADER) as cluster:
            survivor = cluster.wait_ready()
            ctl = Etcdctl(survivor.url)
            lease, before = ctl("lease", "grant", "600").split()[1], hash_of(ctl)
            self.lose_quorum(cluster, survivor)
            self.assertEqual(hash_of(ctl), before)
            self.assertIn(lease, ctl("lease", "list"))
            self.assertIn("no leader", ctl("endpoint", "status"))
            ctl("snapshot", "save", os.path.join(cluster.directory, "snapshot"))
            ctl("defrag")

    def test_a_follower_without_a_quorum_can_be_examined_only_with_a_root_token(self):
        cluster = Cluster(2, environment=STABLE_LEADER)
        cluster.extra, cluster.token = ("--timeout=20s", "--auth", f"--root-token-file={root_file(cluster)}"), ROOT
        leader = self.enterContext(cluster).wait_ready()
        add_user(leader, b"root")
        admin = login(leader, b"root", b"pw")
        survivor = cluster.followers()[0]
        self.lose_quorum(cluster, survivor, admin)
        # The others may have deleted the administrator meanwhile.
        for name in "Hash", "HashKV", "Defragment", "Snapshot":
            self.assertEqual(by_grpc(survivor, name, ROOT, {})[0], OK, name)
        for path in "hash", "hashkv", "defragment", "snapshot":
            headers = {"Authorization": admin, "Content-Type": "application/json", "Grpc-Timeout": "100m"}
            self.assertEqual(survivor.request("POST", f"/v3/maintenance/{path}", "{}", headers).status, 503, path)
        as_admin = {"Authorization": f"Bearer {admin}"}
        for request in "GET /snapshot?consistency=stale&", "POST /defrag?consistency=stale&", "POST /admin/reload?":
            method, path = request.split()
            refused = survivor.request(method, path + "timeout=100ms", None, as_admin)
            self.assertEqual((refused.code(), b"use the root token" in refused.body), ("no_leader", True), path)
            self.assertEqual(survivor.request(method, path + "timeout=60s").status, 200, path)
        entries = survivor.request("GET", "/snapshot/entries?timeout=100ms", None, as_admin)
        self.assertEqual(entries.code(), "no_leader")
        self.assertEqual(survivor.request("GET", "/kv/ready?consistency=stale", None, as_admin).status, 200)

        survivor.kill()
        wait_for("it has restarted", survivor.start().status)
        self.assertEqual(
            by_grpc(survivor, "Watch", admin[:20] + "A" * 43, LOCAL_CALLS["Watch"])[0],
            (14, "no leader"),
            "a node that is behind cancels no watcher for a token that it does not know",
        )
        path = "/snapshot?consistency=stale&timeout=1s"
        self.assertIn(
            b"use the root token", survivor.request("GET", path, None, {"Authorization": f"Bearer {admin}"}).body
        )
        self.assertEqual(survivor.request("GET", "/snapshot?consistency=stale").status, 200)

    def test_a_snapshot_is_restored_unless_it_is_corrupt(self):
        with single_node() as node, contextlib.closing(Cluster(1, "--timeout=60s")) as second:
            ctl, copy = Etcdctl(node.url), second.nodes[0]
            path = pathlib.Path(second.directory, "snapshot")
            for key in "abc":
                self.assertEqual(node.put(key, os.urandom(700_000)).status, 200)
            ctl("snapshot", "save", path)
            saved, whole = hash_of(ctl), path.read_bytes()
            ctl("put", "c", "later")
            self.assertNotEqual(hash_of(ctl), saved)
            self.assertEqual(hash_of(ctl, "--rev=4"), saved)
            self.assertIn("future revision", ctl.run("endpoint", "hashkv", "--rev=9").stderr)

            def errors_of(content):
                path.write_bytes(content)
                return subprocess.run(
                    [PROGRAM, "restore", *copy.flags(), path], text=True, capture_output=True, check=False
                ).stderr

            self.assertIn("SHA-256 at its end", errors_of(whole[:-1] + bytes([whole[-1] ^ 1])))
            self.assertEqual(errors_of(whole), "")
            copy.start()
            self.assertEqual(hash_of(Etcdctl(copy.url).wait_ready()), saved)

    def test_a_watch_ends_with_an_error_across_a_restore(self):
        with Cluster(1, "--timeout=60s") as cluster:
            node = cluster.wait_ready()
            ctl, path = Etcdctl(node.url), os.path.join(cluster.directory, "snapshot")
            ctl("snapshot", "save", path)
            watch = Program(None, *ctl.command, "watch", "k", "--rev=1")
            self.addCleanup(watch.end)
            for i in range(20):
                self.assertEqual(node.put("k", f"lost{i}").status, 200)
            watch.prints("lost19")
            node.kill()
            shutil.rmtree(node.data)
            restore(cluster, path)
            cluster.start()
            self.assertNotEqual(watch.wait_end(), 0)
            self.assertIn("required revision has been compacted", "".join(watch.lines))

    def test_a_physical_compaction_is_in_the_file_when_it_returns(self):
        with single_node("--timeout=60s") as node, channel_to(node) as channel:
            for value in b"old", b"new":
                revision = channel.call(PUT, key=b"k", value=value)["header"]["revision"]
            channel.call(COMPACT, revision=revision, physical=True)
            meta = subprocess.check_output(
                [
                    PROGRAM,
                    "inspect",
                    "meta",
                    f"--data-dir={os.path.dirname(node.data)}",
                    f"--id={os.path.basename(node.data)}",
                ],
                text=True,
            )
            self.assertRegex(meta, rf"\bswept\W+{revision}\b")

    def test_jobs_that_collide_all_complete(self):
        with single_node("--timeout=60s") as node, channel_to(node, window=1000) as channel:
            backups, others = [], []
            for i in range(5):
                revision = channel.call(PUT, key=b"%d" % i, value=bytes(500_000))["header"]["revision"]
                channel.call(COMPACT, revision=revision)
                backups.append(channel.start(SNAPSHOT))
                others += [channel.start(DEFRAGMENT), channel.start(DEFRAGMENT)]
                self.assertIn("hash", channel.call(HASH_KV))
                while i < 2 and not backups[i].input:  # the later ones must wait for these
                    channel.read_frame()
            for stream in others:
                self.assertIn("header", stream.receive())
            for i, stream in enumerate(backups):
                stream.widen()
                data = b""
                with self.assertRaises(Status) as ended:
                    while True:
                        data += stream.receive()["blob"]
                self.assertEqual(ended.exception.args, (0, ""))
                self.assertEqual(hashlib.sha256(data[:-32]).digest(), data[-32:])
                self.assertGreater(len(data), (i + 1) * 500_000)

    def test_abandoned_snapshots_are_released_and_do_not_delay_a_stop(self):
        def begin(channel):
            with contextlib.suppress(Status):
                return channel.call(SNAPSHOT)["remaining_bytes"]
            return None

        for threads in 0, 1:
            with single_node(f"--http-threads={threads}") as node:
                self.assertEqual(node.put("a", bytes(1 << 20)).status, 200)
                for last in False, False, False, True:
                    with channel_to(node, window=100_000) as channel:
                        wait_for("a snapshot begins", lambda: begin(channel))
                        if last:
                            self.assertEqual(node.stop(), 0)

    def test_the_alarm_lasts_as_long_as_the_quota_is_used_up(self):
        with single_node("--quota=2MiB", "--history-size=0") as node:
            ctl = Etcdctl(node.url)
            self.assertEqual(ctl("alarm", "list"), "")
            alarm = f"memberID:{ctl.json('member', 'list')['members'][0]['ID']} alarm:NOSPACE"

            def fill():
                node.put(os.urandom(8).hex(), bytes(500_000))
                disarmed = node.request("POST", "/v3/maintenance/alarm", '{"action":"DEACTIVATE","alarm":"NOSPACE"}')
                health = [
                    node.request("GET", "/health?serializable" + more).status for more in ("", "&exclude=NOSPACE")
                ]
                return (
                    alarm in ctl("alarm", "list")
                    and alarm in ctl("endpoint", "status")
                    and b"ends by itself" in disarmed.body
                    and health == [503, 200]
                )

            wait_for("the alarm is raised, cannot be disarmed, and alone fails /health", fill)
            ctl("del", "", "--prefix")
            wait_for("the alarm ends", lambda: ctl("alarm", "list") == "")

    def test_the_open_discovery_flag_exposes_only_the_version_and_the_member_list(self):
        with single_node("--open-discovery") as node:
            ctl = Etcdctl(node.url)
            ctl("user", "add", "root:secret")
            ctl("auth", "enable")
            self.assertIn(node.raft_addr, ctl("member", "list"))
            self.assertEqual(node.request("GET", "/version").status, 200)
            self.assertEqual(node.request("GET", "/status").status, 401)
            for command in "get a", "endpoint status", "member remove 1":
                self.assertIn("user name is empty", ctl.run(*command.split()).stderr)

    def test_the_grpc_health_check_responds(self):
        with single_node() as node, channel_to(node) as channel:
            Etcdctl(node.url).wait_ready()
            self.assertEqual(channel.call(HEALTH), {"status": 1})
            with self.assertRaisesRegex(Status, "unknown service"):
                channel.call(HEALTH, service=b"other")


if __name__ == "__main__":
    main()
