"""A node that cannot serve sends away all clients that wait on it, in both APIs, and they go on at another node.

test_serving.c tries each kind of fault.  Here the leader has too little space for what the others can store."""

import contextlib
import json
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

from support import grpc_client as g
from support import ram_disk
from support.cluster import HANG_S, PATIENT, Cluster, ask, main, wait_for
from support.etcd_auth import TABLE
from support.etcd_channels import GO_CLIENT, UNSENT, WithChannels, under
from support.members import lead
from support.watcher import Watch

WHY = "too full for the writes that are committed"
POP = json.dumps({"operations": [{"type": "pop", "prefix": "jobs/"}]})

setUpModule = ram_disk.use_in_module


def queue_length(channel, lock):
    return channel.call(g.RANGE, **under(lock)).get("count", 0)


def overfill(healthy):
    """Writes far more than the small node can store, so that no snapshot fits there either."""
    for n in range(90):
        wait_for("a value is written", lambda: healthy.put(f"filler/{n}", bytes(1_000_000)).status == 200)


class SickNode(WithChannels):
    def assert_sent_away(self, response):
        self.assertEqual((response.status, response.code()), (503, "shutting_down"), response)
        self.assertIn(WHY, response.json()["error"]["message"])

    def assert_repeated_by_the_go_client(self, sick):
        channel = self.connect(sick)
        for name, request in (
            ("Txn", {"success": [{"request_range": {"key": b"a"}}]}),
            ("Compact", {"revision": 2}),
            ("AuthStatus", {}),
            ("Leader", {"name": b"election"}),
            ("MemberRemove", {"ID": 1}),
        ):
            with self.subTest(name):
                self.assert_ends(channel.open(TABLE[name][0], **GO_CLIENT).send(**request).end(), 14, UNSENT)
        self.assert_ends(channel.open(g.RANGE, **GO_CLIENT).send(key=b"a").end(), 14, "this node")
        unfinished = channel.open(g.PUT)
        self.assert_sent_elsewhere(channel.start(g.RANGE_STREAM, key=b"a"))
        self.assertIn("header", unfinished.send(key=b"plain").end().receive(), "other calls go on")

    def test_waiting_clients_are_sent_away(self):
        cluster = Cluster(3, environment=PATIENT)
        healthy, other, sick = cluster.nodes
        with contextlib.ExitStack() as stack:
            pool = stack.enter_context(ThreadPoolExecutor())
            stack.push(cluster)
            healthy.start()
            other.start()
            sick.start("--state-map-size=64MiB")
            cluster.wait_ready()
            lead(cluster, sick)
            at_healthy, at_sick = self.connect(healthy), self.connect(sick)
            holder = ask(healthy, "POST", "/locks/rest?ttl=10m").json()
            leases = [at_healthy.call(g.GRANT, TTL=600)["ID"] for _ in range(2)]
            held = at_healthy.call(g.LOCK, name=b"etcd", lease=leases[0])["key"]

            requests = [
                pool.submit(sick.request, *request, timeout=600)  # they wait while the node fills up
                for request in (("POST", "/locks/rest?ttl=10m&wait=10m"), ("POST", "/batch?wait=10m", POP))
            ]
            streams = [
                self.watch(at_sick, {"key": b"a"}),
                self.watch(at_sick, {"key": b"a"}, hasleader="true"),
                at_sick.start(g.OBSERVE, name=b"election"),
            ]
            locking = at_sick.start(g.LOCK, name=b"etcd", lease=leases[1])
            wait_for(
                "both locks have a waiter",
                lambda: queue_length(at_healthy, b"rest") + queue_length(at_healthy, b"etcd") == 4,
            )
            with Watch(sick, key="a") as watch:
                overfill(healthy)
                self.assertIn(WHY, watch.next()["error"]["message"])
            for request in requests:
                self.assert_sent_away(request.result())
            for stream in streams:
                self.assert_ends(stream, 14, WHY)
            self.assert_ends(locking, 14, WHY)

            # A node closes a connection that has been idle for two minutes.
            at_healthy, at_sick = self.connect(healthy), self.connect(sick)
            self.assert_sent_away(sick.request("GET", "/watch?key=a&consistency=stale"))
            self.assert_ends(at_sick.start(g.RANGE, key=b"a"), 14, "this node")
            self.assert_ends(at_sick.start(g.KEEP, ID=leases[1]), 14, WHY)
            self.assert_sent_away(sick.request("POST", "/locks/free?wait=1s"))
            pop = sick.request("POST", "/batch?wait=1s", POP)
            self.assertEqual((pop.status, pop.json()["error"]["hint"][:16]), (503, "ask another node"))
            self.assert_ends(at_sick.start(g.PUT, key=b"refused", prev_kv=1), 14, WHY)
            self.assertNotIn("kvs", at_healthy.call(g.RANGE, key=b"refused"))
            self.assertIn("header", at_sick.call(g.PUT, key=b"plain"), "the leader answers that")
            self.assert_repeated_by_the_go_client(sick)
            if shutil.which("etcdctl"):
                for _ in range(6):  # the client takes the nodes in turn
                    subprocess.run(
                        [
                            "etcdctl",
                            f"--endpoints={sick.url},{healthy.url}",
                            f"--command-timeout={HANG_S}s",
                            "lock",
                            "free",
                            "true",
                        ],
                        check=True,
                        capture_output=True,
                        timeout=HANG_S,
                    )

            ask(healthy, "DELETE", f"/locks/rest?lease={holder['lease']}")
            at_healthy.call(g.UNLOCK, key=held)
            wait_for(
                "nobody blocks the locks",
                lambda: queue_length(at_healthy, b"rest") + queue_length(at_healthy, b"etcd") == 0,
            )


if __name__ == "__main__":
    main()
