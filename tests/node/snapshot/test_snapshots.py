"""A follower that is behind the start of the log receives a snapshot under load.

HOLDFAST_MISSED: writes that it misses (20,000; 1,000,000 in the long form).
HOLDFAST_STRICT: the leader's p99 must stay below three times its usual while a follower fetches."""

import http.client
import threading
import time
import unittest

from support import ram_disk
from support.cluster import PATIENT, CatchUpProgress, Cluster, env_int, main, wait_for
from support.snapshots import KEEP, assert_same_content, compacted_beyond, fetched, snapshots, write_keys

MISSED = env_int("HOLDFAST_MISSED", 20000)
STRICT = env_int("HOLDFAST_STRICT", 0)
WRITERS = 4

setUpModule = ram_disk.use_in_module


class Client(threading.Thread):
    """Sends single writes to the current leader, and records their latencies."""

    def __init__(self, cluster, name):
        super().__init__(daemon=True)
        self.cluster, self.name_of_client = cluster, name
        self.stopping, self.took, self.problems = threading.Event(), [], []

    def run(self):
        connection, i = None, 0
        while not self.stopping.is_set():
            try:
                if connection is None:
                    leader = self.cluster.leader()
                    if leader is None:
                        time.sleep(0.02)
                        continue
                    connection = leader.connect()
                began = time.monotonic()
                response = connection.request(
                    "PUT",
                    f"/kv/load/{self.name_of_client}/{i % 500}",
                    b"x" * 200,
                    {"Content-Type": "application/octet-stream"},
                )
                if response.status == 200:
                    self.took.append((began, time.monotonic() - began))
                elif response.outcome() is None:
                    self.problems.append(response)
                i += 1
            except (OSError, http.client.HTTPException):
                if connection is not None:
                    connection.close()
                connection = None
        if connection is not None:
            connection.close()


class Clients:
    def __init__(self, cluster):
        self.clients = [Client(cluster, n) for n in range(WRITERS)]

    def __enter__(self):
        for client in self.clients:
            client.start()
        return self

    def __exit__(self, *_):
        for client in self.clients:
            client.stopping.set()
        for client in self.clients:
            client.join()

    def p99_ms(self, since, until):
        took = sorted(t for client in self.clients for at, t in client.took if since <= at < until)
        return (1000 * took[int(0.99 * len(took))], len(took)) if took else (0.0, 0)


class Snapshots(unittest.TestCase):
    def test_a_follower_behind_the_compacted_log_receives_a_snapshot(self):
        flags = (f"--log-keep={KEEP}", "--flush-interval=200ms")
        with Cluster(3, *flags, environment=PATIENT) as cluster:
            leader = cluster.wait_ready()
            lagging = cluster.followers()[0]
            self.assertEqual(lagging.stop(), 0)
            missed_from = leader.status()["log_last_index"]
            # one write in ten holds ten keys: as many entries, and a state worth fetching
            self.assertEqual(write_keys(leader, MISSED, batch=1 if MISSED <= 20000 else 10), [])
            wait_for("the log no longer holds what it missed", lambda: compacted_beyond(leader, missed_from))
            with Clients(cluster) as clients:
                begun = time.monotonic()
                time.sleep(3 if STRICT else 1)
                usual, n = clients.p99_ms(begun + 0.5, time.monotonic())
                since = time.monotonic()
                lagging.start()
                wait_for(
                    "it has installed a snapshot",
                    lambda: fetched(lagging),
                    every=0.05,
                    progress=CatchUpProgress(cluster),
                )
                until = time.monotonic()
                during, m = clients.p99_ms(since, until)
            took = snapshots(lagging)
            mib = took["bytes_in"] / 2**20
            seconds = max(took["install_ms_total"], 1) / 1000
            print(
                f"{MISSED} writes missed: {mib:.1f} MiB fetched and installed in {seconds:.2f} s "
                f"({mib / seconds:.1f} MiB/s); p99 of the leader's writes {usual:.1f} ms before "
                f"({n} writes), {during:.1f} ms meanwhile ({m} writes)"
            )
            for client in clients.clients:
                self.assertEqual(client.problems[:3], [])
            self.assertGreaterEqual(snapshots(leader)["sent"], 1)
            if STRICT:
                self.assertLess(during, 3 * usual, "a fetch hardly slows the leader down")
            content = assert_same_content(self, cluster)
            self.assertEqual(len(content), MISSED)


if __name__ == "__main__":
    main()
