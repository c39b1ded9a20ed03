"""Very many keys are deleted and reverted byte for byte: while other clients run, and across a crash.

HOLDFAST_REVERT_KEYS: how many, of 2,000 bytes each (4,500; 100,000 in check-long)."""

import contextlib
import hashlib
import json
import subprocess
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from support.chaos_cluster import ChaosCluster
from support.cluster import HANG_S, PATIENT, Cluster, env_int, holdfast, main, wait_for
from support.commands import run

KEYS = env_int("HOLDFAST_REVERT_KEYS", 4500)
SECONDS = HANG_S + KEYS // 500  # the revert is one step
TIMEOUTS = PATIENT | {"HOLDFAST_TIMEOUT": f"{SECONDS}s", "HOLDFAST_MAX_TIMEOUT": f"{SECONDS}s"}
BATCH = 500


def key_of(i):
    return f"many/{i:07}"


def value_of(i):
    return hashlib.shake_128(str(i).encode()).digest(2000)


def fill(db):
    for first in range(0, KEYS, BATCH):
        revision = db.batch(
            holdfast.op.put(key_of(i), value_of(i)) for i in range(first, min(first + BATCH, KEYS))
        ).revision
    return revision


def is_half_done(node):
    dump = subprocess.run(
        ["mdb_dump", "-p", "-s", "meta", node.data + "/state"], capture_output=True, text=True, check=True
    )
    return "unfinished_changes" in dump.stdout


class LargeRevert(unittest.TestCase):
    def expect_restored(self, cluster):
        with cluster.client() as db:
            items = db.list("many/")
        self.assertEqual(len(items), KEYS)
        for i, item in enumerate(items):
            self.assertTrue((item.key, item.value) == (key_of(i), value_of(i)), item.key)
        wait_for(
            "the digests are equal",
            lambda: len({(node.status() or {}).get("digest", node.name) for node in cluster.nodes}) == 1,
            seconds=SECONDS,
        )

    def command(self, cluster, *words):
        endpoints = ",".join(node.url for node in cluster.nodes)
        done = run(*words, f"--endpoints={endpoints}", "--output=json", f"--timeout={SECONDS}s", timeout=2 * SECONDS)
        self.assertEqual(done.returncode, 0, done.stderr)
        return json.loads(done.stdout)

    def test_a_delete_is_reverted_while_others_write_and_watch(self):
        with contextlib.ExitStack() as stack:
            cluster = stack.enter_context(Cluster(2, environment=TIMEOUTS))
            pool, ended = stack.enter_context(ThreadPoolExecutor()), threading.Event()
            stack.callback(ended.set)
            cluster.wait_ready()
            db = stack.enter_context(cluster.client())
            before = fill(db)
            watch = stack.enter_context(stack.enter_context(cluster.client()).watch("", from_revision=before + 1))
            copy = {key_of(i): value_of(i) for i in range(KEYS)} | {"ready": b""}
            written = [0, 0]

            def write(number):
                with cluster.client(timeout=SECONDS) as own:
                    while not ended.wait(0.02):
                        own.put(f"other/{number}/{written[number]}", "x")
                        written[number] += 1

            def others_write():
                then = list(written)
                wait_for(
                    "the others write", lambda: all(now > old + 1 for now, old in zip(written, then)), seconds=SECONDS
                )

            def follow():
                while "last" not in copy:
                    for event in watch.next(SECONDS).events:
                        if event.type == "put":
                            copy[event.key] = event.value
                        else:
                            del copy[event.key]

            term = cluster.wait_leader().status()["term"]
            writers, watcher = [pool.submit(write, number) for number in range(2)], pool.submit(follow)
            stack.callback(watch.close)
            others_write()
            self.assertEqual(self.command(cluster, "delete", "--prefix=many/")["deleted"], KEYS)
            others_write()
            done = self.command(cluster, "revert", "--prefix=many/", f"--to={before}", "--yes")
            self.assertEqual((done["put"], done["deleted"], done["skipped"]), (KEYS, 0, 0))
            others_write()
            ended.set()
            for writer in writers:
                writer.result()
            self.assertEqual({wait_for("it answers", node.status)["term"] for node in cluster.nodes}, {term})

            db.put("last", "")
            watcher.result()
            self.assertTrue(copy == {item.key: item.value for item in db.list()}, "the watcher's copy equals the store")
            self.assertEqual({item.revision for item in db.list("many/", keys_only=True)}, {done["revision"]})
            self.expect_restored(cluster)
            self.assertEqual(db.revert(prefix="many/", to=done["revision"] - 1).deleted, KEYS)

    def test_a_revert_larger_than_the_cache_and_the_history_survives_a_crash(self):
        with (
            ChaosCluster(3, "--write-buffer=8MiB", f"--history-size={KEYS * 700}", environment=TIMEOUTS) as cluster,
            cluster.client(timeout=SECONDS) as db,
            ThreadPoolExecutor() as pool,
        ):
            cluster.wait_ready()
            before = fill(db)
            db.delete_prefix("many/")
            slow = cluster.followers()[0]
            wait_for(
                "it has flushed the delete",
                lambda: (
                    (status := slow.status())
                    and status["revision"] > before
                    and status["durable_index"] == status["applied_index"]
                ),
                seconds=SECONDS,
            )
            slow.faults.hold_state()
            first = pool.submit(db.revert, prefix="many/", to=before, idempotency_key="undo")
            wait_for(
                "it has flushed a part",
                lambda: slow.faults.step_state_until(lambda: is_half_done(slow)),
                seconds=SECONDS,
            )
            slow.kill()
            self.assertTrue(is_half_done(slow))
            done = first.result()
            wait_for(
                "the source is compacted",
                lambda: (cluster.wait_leader().status() or {}).get("compacted_revision", 0) > before,
                seconds=SECONDS,
            )
            slow.faults.release_state()
            slow.start()
            self.expect_restored(cluster)

            again = db.revert(prefix="many/", to=before, idempotency_key="undo")
            self.assertEqual((again.revision, again.to, again.put), (done.revision, before, KEYS))
            self.assertEqual(db.revert(prefix="many/", to=done.revision - 1).deleted, KEYS)


if __name__ == "__main__":
    main()
