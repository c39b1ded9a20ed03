"""A restarted node does not show an older state than it has shown, and a lagging node does not report progress that
lies behind a watcher."""

import contextlib
import os
import unittest

from support import grpc_client
from support.cluster import PATIENT, STABLE_LEADER, Cluster, main, wait_for
from support.commands import backup, run
from support.grpc_client import RANGE, WATCH, Channel
from support.watcher import Watch

SNAPSHOT = grpc_client.Method("/etcdserverpb.Maintenance/Snapshot", "Empty", "SnapshotResponse")


def channel_to(node):
    return contextlib.closing(Channel((node.host, node.http_port)))


class Restart(unittest.TestCase):
    def assert_unavailable(self, *streams):
        for stream in streams:
            with self.assertRaises(grpc_client.Status) as refusal:
                stream.receive()
            self.assertEqual(
                refusal.exception.args, (14, "no leader" if stream.method is WATCH else "etcdserver: no leader")
            )

    def crash_with_unflushed_writes(self, cluster):
        """Kills all nodes, and starts one.  Returns it and the revision that it has shown."""
        leader = cluster.wait_ready()
        revision = leader.put("key", b"last", "?timeout=30s").json()["revision"]
        for node in cluster.nodes:
            node.kill()
        wait_for("it runs", leader.start().status)
        return leader, revision

    def test_a_restarted_node_without_quorum_serves_only_explicitly_stale_reads(self):
        with Cluster(3, "--timeout=1s", environment=STABLE_LEADER) as cluster:
            node, revision = self.crash_with_unflushed_writes(cluster)
            status = node.request("GET", "/status")
            self.assertEqual([status.json()[name] for name in ("catching_up", "revision", "keys")], [True, None, None])
            self.assertNotIn("Holdfast-Revision", status.headers)
            self.assertIsNone(node.request("GET", "/cluster/info").json()["revision"])
            self.assertIn(b"\nholdfast_revision NaN\n", node.request("GET", "/metrics").body)
            self.assertIn(b"[-]state catching up", node.request("GET", "/readyz").body)
            for path in ("maintenance/status", "cluster/member/list"):
                self.assertNotIn("revision", node.request("POST", "/v3/" + path, "{}").json()["header"])
            with channel_to(node) as channel:
                self.assert_unavailable(
                    channel.start(RANGE, key=b"key", serializable=1),
                    channel.start(RANGE, key=b"key", serializable=1, revision=1),
                    channel.start(SNAPSHOT),
                    channel.open(WATCH).send(create_request={"key": b"key"}),
                    channel.open(WATCH).send(create_request={"key": b"key", "start_revision": revision + 1}),
                )
            with Watch(node, key="key", from_revision=2) as watch:
                self.assertEqual(watch.status, 503)
            self.assertEqual(node.request("GET", "/watch?from_revision=2&wait=10m").status, 503)

            self.assertIn("no leader", run("role", "list", f"--endpoints={node.http_addr}", "--timeout=5s").stderr)

            self.assertEqual(node.request("GET", "/kv?consistency=stale").status, 200)
            saved = backup(node, os.path.join(cluster.directory, "backup"), "--consistency=stale")
            self.assertEqual(saved.returncode, 0, saved.stderr)
            self.assertIn("`holdfast recover` applies its whole log", saved.stderr)
            with Watch(node, key="key", consistency="stale") as watch:
                self.assertEqual(watch.status, 200)

    def test_requests_wait_until_the_node_has_caught_up(self):
        with Cluster(3, "--timeout=60s", environment=STABLE_LEADER) as cluster:
            node, revision = self.crash_with_unflushed_writes(cluster)
            with channel_to(node) as channel:
                read = channel.start(RANGE, key=b"key", serializable=1)
                watch = channel.open(WATCH).send(create_request={"key": b"key"})
                other = next(other for other in cluster.nodes if other is not node).start()
                self.assertEqual(read.receive()["kvs"][0]["value"], b"last")
                self.assertEqual(watch.receive()["header"]["revision"], revision)

                other.kill()
                wait_for("it has no leader", lambda: node.status()["leader"] is None)
                self.assertEqual(channel.call(RANGE, key=b"key", serializable=1)["header"]["revision"], revision)
                self.assertEqual(node.status()["revision"], revision)

    def test_watch_progress_is_never_below_the_start_revision(self):
        with Cluster(1, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            revision = node.status()["revision"]
            with channel_to(node) as channel:
                stream = channel.open(WATCH).send(create_request={"key": b"a", "start_revision": revision + 1})
                stream.send(progress_request={}).send(create_request={"key": b"b"})
                self.assertEqual([stream.receive().get("created") for _ in range(2)], [1, 1])
                node.put("c", b"")
                response = stream.send(progress_request={}).receive()
                self.assertEqual((response["watch_id"], response["header"]["revision"]), (-1, revision + 1))


if __name__ == "__main__":
    main()
