"""A holder keeps its lock while another client's large write is applied, and still notices when its key is deleted.

The nodes' state files stand still in the middle of the write, so nothing depends on how long it takes.

HOLDFAST_DELETE_KEYS: how many keys the write changes (10,000; a million in check-long)."""

import contextlib
import json
import re
import shutil
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor

from support.chaos_cluster import ChaosCluster
from support.cluster import HANG_S, PATIENT, PROGRAM, TOP, ask, env_int, holdfast, main, wait_for
from support.members import lead, settle
from support.overload import put_leased

KEYS = env_int("HOLDFAST_DELETE_KEYS", 10_000)
DIGITS = max(7, 2_000_000 // KEYS)  # long keys overflow the write buffer with less work
BATCH = 2000
SECONDS = HANG_S + KEYS // 2000
LONG = f"timeout={SECONDS}s"
KEEPALIVE = "POST /leases/{lease}/keepalive"
JAVASCRIPT_HOLDER = f"""
import {{ Client }} from "{TOP}/clients/javascript/src/node.js";
const lock = await new Client(process.argv[1]).lock("kept/javascript", {{ ttl: 3600_000 }});
lock.signal.addEventListener("abort", () => process.exit(3));
process.stdin.resume();
"""


def requests_of(node, route):
    metrics = node.request("GET", "/metrics").body.decode()
    counts = re.findall(rf'^holdfast_http_requests_total{{route="{re.escape(route)}".* (\d+)$', metrics, re.M)
    return sum(map(int, counts))


def is_half_done(node):
    dump = subprocess.run(
        ["mdb_dump", "-p", "-s", "meta", node.data + "/state"], capture_output=True, text=True, check=True
    )
    return "unfinished_changes" in dump.stdout


def step_until_half_done(node):
    return node.faults.step_state_until(lambda: is_half_done(node))


def take(node, name):
    return ask(node, "POST", f"/locks/{name}?ttl=1h").json()


def renew(node, lease, timeout=LONG):
    return node.request("POST", f"/leases/{lease}/keepalive?{timeout}", timeout=SECONDS)


class LargeWrites(unittest.TestCase):
    def setUp(self):
        cluster = ChaosCluster(3, "--write-buffer=8MiB", "--max-timeout=1h", environment=PATIENT)
        # A follower refuses keepalives once it has lagged for some election timeouts.
        for node in cluster.nodes[1:]:
            node.line = [*node.line, "--election-timeout=4m-5m"]
        self.cluster = self.enterContext(cluster)
        self.nodes = settle(self.cluster)
        self.leader = self.nodes[0]
        self.pool = self.enterContext(ThreadPoolExecutor())

    @contextlib.contextmanager
    def in_the_middle_of(self, method, target, body=None):
        """Yields the future response, which has arrived when the block has ended."""
        earlier = self.leader.status()["commit_index"]
        try:
            for node in self.nodes:
                wait_for(
                    "no earlier write is half flushed",
                    lambda node=node: (node.status() or {}).get("durable_index", 0) >= earlier,
                    seconds=SECONDS,
                )
                node.faults.hold_state()
            writing = self.pool.submit(self.leader.request, method, target + LONG, body, timeout=SECONDS)
            # All files advance together, because the write may have to wait until a majority of them has grown.
            wait_for(
                "all nodes have flushed a part", lambda: all([*map(step_until_half_done, self.nodes)]), seconds=SECONDS
            )
            yield writing
            if writing.done():
                self.fail(f"the write has ended early: {writing.result()}")
        finally:
            for node in self.nodes:
                node.faults.release_state()
        self.assertEqual(writing.result().status, 200, writing.result())

    def expect_confirmed(self, lock):
        """The first keepalive of a lease needs a log entry."""
        for node in reversed(self.nodes):
            response = renew(node, lock["lease"])
            self.assertEqual((response.status, response.json().get("token")), (200, lock["token"]), response)

    def hold(self, *words):
        process = self.enterContext(subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL))
        self.addCleanup(process.kill)
        return process

    def test_locks_last_through_a_delete_and_its_undo(self):
        db = self.enterContext(holdfast.Client(self.leader.url, timeout=SECONDS))
        for first in range(0, KEYS, BATCH):
            db.batch(holdfast.op.put(f"many/{i:0{DIGITS}}", "v") for i in range(first, min(first + BATCH, KEYS)))
        outside, inside = take(self.leader, "outside"), take(self.leader, "many/z")
        with self.in_the_middle_of("DELETE", "/kv?prefix=many/&") as deleting:
            self.expect_confirmed(outside)
            self.assertEqual(renew(self.leader, inside["lease"]).json().keys(), {"lease", "ttl_ms"})
            for node in self.nodes:  # The renewals' entries hold up no read.
                self.assertEqual(node.get(inside["key"], f"?{LONG}", SECONDS).status, 404)

        # Each client has a node of its own, which counts its requests.
        python = db.lock("kept/python", ttl=3600)
        python.acquire()
        others = [self.hold(PROGRAM, "lock", "kept/c", "--ttl=1h", f"--endpoints={self.nodes[1].url}")]
        if shutil.which("node"):
            others.append(self.hold("node", "--input-type=module", "-e", JAVASCRIPT_HOLDER, self.nodes[2].url))
        wait_for("all hold their locks", lambda: db.count("kept/") == 1 + len(others))
        inside = take(self.leader, "many/y")
        undo = json.dumps({"prefix": "many/", "undo": deleting.result().json()["revision"]})
        with self.in_the_middle_of("POST", "/revert?", undo) as undoing:
            self.expect_confirmed(inside)
            used = self.nodes[: 1 + len(others)]
            before = [(requests_of(node, KEEPALIVE), requests_of(node, "GET /kv")) for node in used]
            for node, (renewals, reads) in zip(used, before, strict=True):
                wait_for("it renews", lambda node=node, renewals=renewals: requests_of(node, KEEPALIVE) > renewals + 2)
                self.assertEqual(requests_of(node, "GET /kv"), reads)
            lead(self.cluster, self.nodes[1])
            self.expect_confirmed(inside)
        self.assertEqual(undoing.result().json()["put"], KEYS)
        self.assertEqual(undoing.result().json()["revision"], inside["token"] + 1)

        self.assertEqual((python.held, [other.poll() for other in others]), (True, [None] * len(others)))
        db.delete_prefix("kept/")
        self.assertTrue(python.wait_lost(HANG_S))
        self.assertEqual([other.wait(HANG_S) for other in others], [3] * len(others))

    def test_only_the_lease_that_is_being_revoked_waits(self):
        lease = ask(self.leader, "POST", "/leases", {"ttl": "1h"}).json()["lease"]
        put_leased(self.leader, [f"many/{i:0{DIGITS}}" for i in range(KEYS)], lease)
        self.assertEqual(renew(self.leader, lease).status, 200)
        lock, later = take(self.leader, "other"), take(self.leader, "later")
        with self.in_the_middle_of("DELETE", f"/leases/{lease}?"):
            waiting = self.pool.submit(renew, self.leader, lease)
            self.assertEqual(renew(self.leader, lease, "timeout=500ms").json()["error"]["code"], "timeout")
            self.expect_confirmed(lock)
            last = self.leader.status()["commit_index"]
            self.pool.submit(self.leader.request, "DELETE", f"/cluster/members/{self.nodes[2].name}", timeout=SECONDS)
            wait_for("a change of the members is committed", lambda: self.leader.status()["commit_index"] > last)
            del self.nodes[2]
            self.expect_confirmed(later)
        self.assertEqual(waiting.result().status, 404)


if __name__ == "__main__":
    main()
