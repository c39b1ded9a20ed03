"""All nodes converge even if the sender or the receiver of a snapshot is killed during the transfer.

HOLDFAST_ROUNDS_SNAPSHOT: kills at random moments of a transfer (5; 20 in scripts/search).
HOLDFAST_MISSED: above 20,000, the case that needs a large state runs too."""

import random
import time
import unittest

from support import ram_disk
from support.cluster import PATIENT, Cluster, env_int, main, wait_for
from support.snapshots import KEEP, assert_same_content, compacted_beyond, fetched, snapshots, value_of, write_keys

MISSED = env_int("HOLDFAST_MISSED", 20000)
ROUNDS = env_int("HOLDFAST_ROUNDS_SNAPSHOT", 5)

setUpModule = ram_disk.use_in_module


def fetched_bytes(node):
    fetch = (node.status() or {}).get("snapshot_fetch")
    return fetch["bytes"] if fetch else 0


class SnapshotKills(unittest.TestCase):
    def test_a_snapshot_transfer_survives_kills_at_any_moment(self):
        flags = (f"--log-keep={KEEP}", "--flush-interval=100ms", "--snapshot-rate=2MiB")
        with Cluster(3, *flags, environment=PATIENT) as cluster:
            leader = cluster.wait_ready()
            total, again, resumed, interrupted = 5000, 3 * KEEP, 0, 0
            self.assertEqual(write_keys(leader, total), [])
            for round_number in range(1, ROUNDS + 1):
                leader = cluster.wait_ready()
                lagging = cluster.followers()[0]
                lagging.kill()
                missed_from = leader.status()["log_last_index"]
                self.assertEqual(write_keys(leader, again, batch=1, round_number=round_number), [])
                wait_for("the log no longer holds what it missed", lambda: compacted_beyond(leader, missed_from))
                lagging.start()
                wait_for(
                    "it fetches", lambda: (lagging.status() or {}).get("snapshot_fetch") or fetched(lagging), every=0.02
                )
                # a transfer takes about two seconds at this rate; verifying and installing belong to it
                time.sleep(random.uniform(0, 3))
                interrupted += not fetched(lagging)
                victim = random.choice((lagging, leader))
                victim.kill()
                victim.start()
                wait_for(
                    f"round {round_number}: it is up to date again",
                    lambda: (lagging.status() or {}).get("applied_index", 0) >= missed_from + again,
                )
                resumed += snapshots(lagging)["resumed"]
                print(
                    f"round {round_number}: {'sender' if victim is leader else 'receiver'} killed; "
                    f"resumed so far {resumed}"
                )
            print(f"{ROUNDS} kills, {interrupted} in the middle of a transfer, {resumed} resumed")
            content = assert_same_content(self, cluster)
            self.assertEqual(len(content), total)
            for k in range(0, total, 97):
                self.assertEqual(content[f"w{k:08d}"], value_of(k, ROUNDS if k < again else 0).encode())

    def test_a_killed_receiver_resumes_the_transfer(self):
        """What it has stored is not sent again."""
        if MISSED <= 20000:
            self.skipTest("only in the long form, for it needs a large state: HOLDFAST_MISSED")
        flags = (f"--log-keep={KEEP}", "--flush-interval=200ms", "--snapshot-rate=24MiB")
        with Cluster(3, *flags, environment=PATIENT) as cluster:
            leader = cluster.wait_ready()
            lagging = cluster.followers()[0]
            lagging.kill()
            missed_from = leader.status()["log_last_index"]
            self.assertEqual(write_keys(leader, 100000), [])
            wait_for("the log no longer holds what it missed", lambda: compacted_beyond(leader, missed_from))
            lagging.start()
            wait_for("it has fetched more than 40 MiB", lambda: fetched_bytes(lagging) > 40 << 20, every=0.02)
            lagging.kill()
            lagging.start()
            wait_for("it has installed a snapshot", lambda: fetched(lagging))
            took = snapshots(lagging)
            print(f"{took['bytes_in'] / 2**20:.1f} MiB were fetched after the kill")
            self.assertEqual(took["resumed"], 1)
            self.assertEqual(len(assert_same_content(self, cluster)), 100000)


if __name__ == "__main__":
    main()
