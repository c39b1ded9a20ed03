"""Fills and empties a cluster on small file systems of different sizes, with every kind of write.

The writes come in bursts from hundreds of connections, while another program takes and releases the disks' space,
snapshots of the file systems come and go, and nodes are killed.  No node may exit unless its file system fails a flush,
the digests must agree, a refused write must leave nothing behind, and the space must be usable again.

HOLDFAST_FILL_SECONDS: how long to continue after the first two rounds (0).
HOLDFAST_FILL_DISKS: the file systems to draw from, as far as they can be mounted (tmpfs,ext4,xfs,btrfs)."""

import base64
import collections
import contextlib
import http.client
import itertools
import json
import os
import random
import subprocess
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from support import ram_disk
from support.cluster import STABLE_LEADER, Cluster, env_int, main, wait_for
from support.volume import Disk

setUpModule = ram_disk.use_in_module

SECONDS = env_int("HOLDFAST_FILL_SECONDS", 0)
KINDS = os.environ.get("HOLDFAST_FILL_DISKS", ",".join(Disk.KINDS)).split(",")
ROUNDS_PER_CLUSTER = 6
CONNECTIONS = 200
BURSTS_MAX = 1000
# btrfs frees the pages of one flush only together, so about 40 KiB of each flush stay allocated although no file holds
# them.
# A slow machine flushes more often.  The test excuses the loss that it measures, up to that of 128 flushes.
BTRFS_LOSS_MAX = 128 * (40 << 10)
KEY_SIZES = (0, 0, 0, 440, 450, 2050, 8100)
VALUE_SIZES = (0, 10, 300, 1990, 2100, 3000, 4096, 7000, 100_000, 700_000)
# `probe`: a request that answers 200 if the write was applied, and 404 if not; or None.
Write = collections.namedtuple("Write", "method path body probe", defaults=(None,))


def encoded(text):
    return base64.b64encode(text.encode()).decode()


class Writes:
    """Draws the writes of one round.  Those that are checked use a name of their own."""

    numbers = itertools.count(1)

    def __init__(self, lease, revision):
        self.lease, self.revision = lease, revision
        self.key_sizes, self.value_sizes = random.sample(KEY_SIZES, 2), random.sample(VALUE_SIZES, 3)
        self.kinds = [getattr(self, name) for name in dir(self) if name.startswith("draw_")]
        self.weights = [random.choice((1, 1, 5)) + 3 * (kind == self.draw_batch) for kind in self.kinds]

    def draw(self):
        return random.choices(self.kinds, self.weights)[0]()

    def key(self):
        return f"fill/{random.randrange(16):x}/{next(self.numbers)}/".ljust(random.choice(self.key_sizes), "k")

    def value(self):
        return "v" * random.choice(self.value_sizes)

    def draw_put(self):
        path = "/kv/" + self.key()
        query = random.choice(("", "?ttl=1h", f"?lease={self.lease}"))
        return Write("PUT", path + query, {"value": self.value()}, path)

    def draw_batch(self):
        key, value = self.key(), self.value()
        keys = [f"{key}{i}" for i in range(min(1000, 1 + 300_000 // (len(key) + len(value))))]
        return Write(
            "POST",
            "/batch",
            {"operations": [{"type": "set", "key": key, "value": value} for key in keys]},
            "/kv/" + random.choice((keys[0], keys[-1])),
        )

    def draw_transaction(self):
        key = self.key()
        return Write(
            "POST",
            "/txn",
            {
                "if": [{"key": key, "exists": False}],
                "then": [
                    {"type": "delete_prefix", "prefix": "fill/hot/1"},
                    {"type": "add", "key": key, "by": 1},
                    {"type": "get", "key": "fill/large"},
                ],
            },
            "/kv/" + key,
        )

    def draw_overwrite(self):
        return Write("PUT", f"/kv/fill/hot/{random.randrange(40)}", {"value": self.value()})

    def draw_delete(self):
        return Write("DELETE", f"/kv?prefix=fill/hot/{random.randrange(40)}", None)

    def draw_expiring_put(self):
        return Write("PUT", f"/kv/{self.key()}?ttl=1s", {"value": self.value()})

    def draw_ignore_value(self):
        return Write("POST", "/v3/kv/put", {"key": encoded("fill/large"), "ignore_value": True})

    def draw_revert(self):
        return Write("POST", "/revert", {"prefix": "fill/hot/", "to": self.revision})

    def draw_lease(self):
        return Write("POST", "/leases", {"ttl": "2s"})

    def draw_lock(self):
        return Write("POST", f"/locks/fill/lock{next(self.numbers)}?ttl=2s", None)

    def draw_role(self):
        return Write(
            "PUT",
            f"/auth/roles/r{random.randrange(20)}",
            {"permissions": [{"key": self.key()[:400], "access": "read"}]},
        )


def send(node, write, headers):
    """Returns applied, no_space, not_applied or unknown."""
    try:
        response = node.request(write.method, write.path, write.body and json.dumps(write.body), headers)
    except (OSError, http.client.HTTPException):
        return "unknown"
    assert response.status not in (400, 500), (write.path, response)
    if response.code() == "no_space":
        assert response.outcome() == "not_applied", response
        return "no_space"
    return "applied" if response.status < 300 else response.outcome() or "unknown"


class Fill(unittest.TestCase):
    def setUp(self):
        self.pool = self.enterContext(ThreadPoolExecutor(CONNECTIONS))
        self.counts = collections.Counter()

    def mount_disks(self, stack):
        """Half of the clusters have one kind of file system."""
        self.disks, self.pinned = {}, set()
        kinds = random.sample(KINDS, len(KINDS))
        is_mixed = SECONDS == 0 or random.random() < 0.5
        for node, mib in zip(self.cluster.nodes, random.sample((56, 72, 73, 80, 96), 3)):
            while node not in self.disks:
                try:
                    self.disks[node] = stack.enter_context(Disk(node.data, kinds[0], mib))
                except unittest.SkipTest as reason:
                    print(f"leaving out {kinds.pop(0)}: {reason}")
                    if not kinds:
                        raise
            print(f"{node.name} has {mib} MiB of {kinds[0]}")
            if is_mixed:
                kinds.append(kinds.pop(0))

    def describe_failure(self, problem, *_):
        for node in self.cluster.nodes if problem else ():
            print(
                node.name,
                node.status(),
                self.disks[node].free_bytes(),
                subprocess.getoutput(f"cd {node.data} && du -sk * */ballast */data.mdb -l | xargs"),
            )

    def must(self, method, path, body=None):
        """Asks the leader until the answer is final.  A node that has no space does not serve."""

        def final():
            self.expect_running()
            with contextlib.suppress(OSError, http.client.HTTPException):
                leader = self.cluster.leader()
                response = leader and leader.request(method, path, body and json.dumps(body))
                if response and response.status not in (429, 503, 504):
                    return response
                self.assertFalse(
                    response and method == "DELETE" and response.code() == "no_space" and not self.pinned, response
                )
            if time.monotonic() > began + 2:
                self.return_pinned_space()
            return None

        began = time.monotonic()
        return wait_for(f"{method} {path[:50]} is answered", final)

    def return_pinned_space(self):
        """Only if no majority can release its reserves.  A node that has fallen behind has used up its own."""
        statuses = {node: node.status() for node in self.cluster.nodes}
        commit = max(status["commit_index"] if status else 0 for status in statuses.values())
        able = [
            node
            for node, status in statuses.items()
            if node not in self.pinned and (not status or status["applied_index"] >= commit)
        ]
        for node in list(self.pinned) if len(able) < 2 else ():
            self.free_disk(node)
            self.counts["pinned reserves returned"] += 1

    def expect_running(self):
        for node in self.cluster.nodes:
            if not node.running():
                self.assertTrue(self.disks[node].copies_on_write, f"{node.name} has exited")
                self.assertEqual(node.process.poll(), 74, node.name)
                self.assertIn("the disk is full; nothing of this write was acknowledged", node.log()[-1000:])
                node.process.ended_by_us = True
                node.start()
                self.counts["failed flushes"] += 1

    # ---- faults

    def take_space(self, node):
        self.disks[node].take_space()
        self.counts["disks filled"] += 1

    def release_space(self, node):
        self.disks[node].release_space()

    def take_snapshot(self, node):
        self.disks[node].take_snapshot()
        self.pinned.add(node)
        self.counts["snapshots"] += 1

    def free_disk(self, node):
        self.release_space(node)
        self.disks[node].drop_snapshot()

    def restart(self, node):
        self.expect_running()
        node.kill()
        node.start()
        self.counts["kills"] += 1

    # ---- a round

    def burst(self, writes):
        """True if most of the space is gone."""
        drawn = [writes.draw() for _ in range(CONNECTIONS)]
        futures = [
            self.pool.submit(
                send,
                random.choice(self.cluster.nodes),
                write,
                {"Idempotency-Key": f"k{next(Writes.numbers)}"} if random.random() < 0.3 else {},
            )
            for write in drawn
        ]
        fault = random.choice((self.take_space, self.take_space, self.release_space, self.restart))
        for node in random.sample(self.cluster.nodes, random.choice((0, 1, 1, 3))):
            fault(node)
        for node in self.cluster.nodes:
            if self.disks[node].copies_on_write and random.random() < 0.25:
                self.take_snapshot(node)
        outcomes = [future.result() for future in futures]
        self.counts.update(outcomes)
        for write, outcome in zip(drawn, outcomes):
            if write.probe and outcome != "unknown":
                self.assertEqual(
                    self.must("HEAD", write.probe).status,
                    200 if outcome == "applied" else 404,
                    f"{write.path[:50]} was {outcome}",
                )
        return outcomes.count("no_space") > CONNECTIONS // 10

    def fill(self, writes):
        self.assertTrue(any(self.burst(writes) for _ in range(BURSTS_MAX)), "the cluster becomes full")

    def round(self):
        self.must("PUT", "/kv/fill/large", {"value": "v" * 200_000})
        revision = self.must("PUT", "/kv/fill/hot/1", {"value": "v" * 500_000}).json()["revision"]
        lease = self.must("POST", "/leases", {"ttl": "1h"}).json()["lease"]
        self.fill(Writes(lease, revision))
        for part in random.sample(range(16), 8):  # scatters the free pages
            self.assertEqual(self.must("DELETE", f"/kv?prefix=fill/{part:x}/").status, 200)
        self.fill(Writes(lease, revision))
        for node in self.cluster.nodes:
            self.take_space(node)
        self.assertIn(self.must("DELETE", f"/leases/{lease}").status, (200, 404))  # 404: a retry
        self.empty()

    def empty(self):
        """Afterwards all nodes have caught up, and agree.  The history, which holds the deleted values, is not
        shortened for a minority.  So if a node keeps reporting that the snapshot does not fit, this compacts, as doctor
        advises.
        """
        self.assertEqual(self.must("DELETE", "/kv?prefix=fill/").status, 200)
        for node in self.cluster.nodes:
            self.free_disk(node)

        def at_one_index():
            self.must("PUT", "/kv/ready", {"value": ""})
            time.sleep(0.1)
            statuses = [node.status() for node in self.cluster.nodes]
            if time.monotonic() > began + 8 and any(
                status and "largest_snapshot_bytes" in status["space"] for status in statuses
            ):
                self.must("POST", "/compact", {"to": "now"})
                self.counts["compactions for a minority"] += 1
            return all(statuses) and len({status["applied_index"] for status in statuses}) == 1 and statuses

        began = time.monotonic()
        statuses = wait_for("all nodes have applied the same entries", at_one_index)
        self.assertEqual(len({status["digest"] for status in statuses}), 1, statuses)
        self.pinned.clear()

    def capacity(self):
        """The bytes of values that fit, and the bytes that the file system has lost on the disk that limits the
        cluster."""
        value, stored, refusals = b"v" * 100_000, 0, 0
        while refusals <= 20:  # at least two seconds, so stored results and leases have expired
            self.expect_running()
            with contextlib.suppress(OSError, http.client.HTTPException):
                response = self.cluster.wait_leader().put(f"fill/capacity/{stored}", value)
                if response.status == 200:
                    stored, refusals = stored + 1, 0
                elif response.code() == "no_space":
                    refusals += 1
                    time.sleep(0.1)
        lost_bytes = self.disks[self.limiting_node()].bytes_outside_files()
        self.empty()
        return stored * len(value), lost_bytes

    def limiting_node(self):
        """A write needs space on two of the three nodes, so the median decides.  The fullest node may lack some of the
        data."""

        def all_statuses():
            self.expect_running()
            statuses = {node: node.status() for node in self.cluster.nodes}
            return all(statuses.values()) and statuses

        statuses = wait_for("all nodes answer", all_statuses)
        space = {node: status["space"] for node, status in statuses.items()}
        return sorted(space, key=lambda node: (space[node]["data_bytes"], space[node]["free_bytes"]))[1]

    def run_cluster(self, end):
        self.cluster = Cluster(
            3, "--idempotency-window=1s", "--scrub-interval=2s", "--timeout=20s", environment=STABLE_LEADER
        )
        with contextlib.ExitStack() as stack:
            stack.push(self.cluster)
            self.mount_disks(stack)
            stack.push(self.describe_failure)
            self.cluster.start().wait_ready()
            first, _ = self.capacity()
            self.assertGreater(first, 16 << 20)
            for number in range(2, ROUNDS_PER_CLUSTER + 1, 2):
                self.round()
                self.round()
                capacity, lost = self.capacity()
                print(
                    f"round {number}: {capacity / first:.0%} of {first} bytes fit, {lost} lost; {dict(self.counts)}",
                    flush=True,
                )
                self.assertGreaterEqual(capacity + min(lost, BTRFS_LOSS_MAX), 0.9 * first)
                if time.monotonic() > end:
                    break

    def test_the_cluster_survives_being_filled_and_emptied(self):
        end = time.monotonic() + SECONDS
        self.run_cluster(end)
        while time.monotonic() < end:
            self.run_cluster(end)


if __name__ == "__main__":
    main()
