#!/usr/bin/env python3
"""Mirrors: those of both libraries through faults, and the interface of Python's.

The interface of JavaScript's is tested in javascript_tests.mjs."""

import asyncio
import collections
import concurrent.futures
import contextlib
import json
import math
import os
import random
import shutil
import subprocess
import sys
import threading
import time
import tracemalloc
import unittest
from collections.abc import Callable
from typing import Any
from unittest import mock

from support import stand_in
from support.auth import ROOT, make_token, root_file, set_role
from support.chaos_cluster import ChaosCluster
from support.cluster import HANG_S, SEED, Cluster, Node, SharedCluster, holdfast, main, wait_for
from support.commands import backup, restore

op = holdfast.op
Report = dict[str, Any]
KEYS = 300  # more than one page of a snapshot


class PythonReader:
    """Mirrors m/, and notes how many keys and different values each iteration has shown."""

    def __init__(self, endpoints: str, token: str) -> None:
        self.db = holdfast.Client(endpoints, token=token, timeout=HANG_S)
        self.mirror, self.shapes = self.db.mirror("m/", heartbeat=0.2), set()
        threading.Thread(target=self.keep_looking, daemon=True).start()

    def keep_looking(self) -> None:
        with contextlib.suppress(holdfast.Error):  # `report` has it
            while True:
                values = []
                for item in self.mirror.values():
                    values.append(item.value)
                    if len(values) == 1:
                        time.sleep(0.002)  # lets changes arrive in the middle of the iteration
                self.shapes.add(f"{len(values)} keys, {len(set(values))} values")

    def report(self) -> Report:
        try:
            age = self.mirror.age
            keys = [[key, item.text, item.revision] for key, item in self.mirror.items()]
        except holdfast.Error as error:
            return {"error": error.code}
        return {"age": age, "keys": keys, "shapes": list(self.shapes)}

    def close(self) -> None:
        self.db.close()


class JavaScriptReader:
    def __init__(self, endpoints: str, token: str) -> None:
        self.process = subprocess.Popen(
            ["node", os.path.join(os.path.dirname(__file__), "mirror_reader.mjs")],
            env=os.environ | {"HOLDFAST_ENDPOINTS": endpoints, "HOLDFAST_TOKEN": token},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self.report()

    def report(self) -> Report:
        print(file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def close(self) -> None:
        self.process.communicate(timeout=HANG_S)
        assert self.process.returncode == 0


def write_generation(db: holdfast.Client, number: int, value_size: int = 1) -> None:
    """One revision, after which there are KEYS keys with one value.  Each generation renames a third of them."""
    first = number * KEYS // 3
    puts = [op.put(f"m/{first + i:06}", str(number).ljust(value_size)) for i in range(KEYS)]
    db.batch([op.delete_prefix("m/"), *puts])


@unittest.skipUnless(shutil.which("node"), "Node.js 26 is not installed")
class Faults(unittest.TestCase):
    def read(self, nodes: list[Node], token: str = "") -> None:
        endpoints = ",".join(node.url for node in nodes)
        self.readers = [
            self.enterContext(contextlib.closing(kind(endpoints, token))) for kind in (PythonReader, JavaScriptReader)
        ]

    def wait_until(self, what: str, holds: Callable[[Report], bool]) -> None:
        for reader in self.readers:
            wait_for(f"{type(reader).__name__}: {what}", lambda reader=reader: holds(reader.report()))

    def assert_whole_and_equal(self, db: holdfast.Client) -> None:
        began = time.monotonic()
        stored = [[item.key, item.text, item.revision] for item in db.list("m/")]
        for reader in self.readers:
            # Trusts the age, so that a mirror which claims too much fails.
            wait_for("it is current", lambda reader=reader: self.is_current_as_of(reader, began))
            report = reader.report()
            self.assertTrue(report["keys"] == stored, f"{type(reader).__name__} differs from the store")
            self.assertEqual(report["shapes"], [f"{KEYS} keys, 1 values"])

    @staticmethod
    def is_current_as_of(reader: PythonReader | JavaScriptReader, moment: float) -> bool:
        asked = time.monotonic()
        return asked - reader.report()["age"] > moment

    def test_mirrors_show_whole_revisions_through_failovers(self) -> None:
        def write() -> None:
            while not done.is_set():
                # A node sends more than 1 MiB of changes in several lines.
                write_generation(db, len(written) + 1, 4000 if len(written) % 3 == 0 else 1)
                written.append(None)
                done.wait(0.05)

        def wait_for_writes() -> None:
            enough = len(written) + 4
            wait_for("more generations are written", lambda: len(written) >= enough or writer.done())

        written, done = [], threading.Event()
        with Cluster(3) as cluster, cluster.client() as db, concurrent.futures.ThreadPoolExecutor() as pool:
            leader = cluster.wait_ready()
            write_generation(db, 0, 4000)
            self.read([leader, *cluster.followers()])
            with db.watch("m/") as watch, mock.patch.object(watch._watch, "_accept", wraps=watch._watch._accept) as spy:
                write_generation(db, 0, 4000)
                watch.next(HANG_S)
                self.assertTrue(any(call.args[0].get("more") for call in spy.call_args_list), "it came in one piece")
            writer = pool.submit(write)
            try:
                for _ in range(3):
                    wait_for_writes()
                    leader.kill()
                    wait_for_writes()
                    leader.start()
                    leader = cluster.wait_ready()
            finally:
                done.set()
            writer.result()
            self.assert_whole_and_equal(db)

    def test_mirrors_load_again_after_a_compaction_a_restore_and_a_rebuild(self) -> None:
        def compact() -> None:
            node.start()
            with node.client(timeout=HANG_S) as hidden:
                write_generation(hidden, 1)
                write_generation(hidden, 2)
                hidden.compact(hidden.put("other", ""))

        def restore_backup() -> None:
            shutil.rmtree(node.data)
            restore(cluster, file)
            node.start()

        def rebuild() -> None:
            """Its revisions are lower than the mirrors'."""
            shutil.rmtree(node.data)
            node.start()
            with node.client(timeout=HANG_S) as hidden:
                write_generation(hidden, 7)

        with Cluster(1) as cluster, cluster.client() as db:
            node, file = cluster.wait_ready(), os.path.join(cluster.directory, "backup")
            write_generation(db, 0)
            self.assertEqual(backup(node, file).returncode, 0)
            self.read([node])
            port = cluster.ports.take()
            elsewhere = {"http_port": port, "http_addr": f"127.0.0.1:{port}", "url": f"http://127.0.0.1:{port}"}
            for fault in compact, restore_backup, rebuild:
                before = self.readers[0].report()["keys"]
                node.kill()
                with mock.patch.multiple(node, **elsewhere):  # where the mirrors do not find it
                    fault()
                    cluster.wait_ready()
                    node.stop()
                self.assertEqual([reader.report()["keys"] for reader in self.readers], [before] * 2)
                node.start()
                self.assert_whole_and_equal(db)
                self.assertNotEqual(self.readers[0].report()["keys"], before)

    def test_mirrors_outlast_the_errors_of_a_proxy(self) -> None:
        with Cluster(1) as cluster, cluster.client() as db:
            node = cluster.wait_ready()
            write_generation(db, 0)
            self.read([node])
            for number, status in enumerate((404, 403, 429), 1):
                with stand_in.instead_of(node, status) as paths:
                    wait_for(
                        "the mirrors have tried again, or ended",
                        lambda: sum("heartbeat" in path for path in paths) >= 4 or "error" in self.readers[0].report(),
                    )
                    self.assertEqual([reader.report().get("error") for reader in self.readers], [None, None])
                write_generation(db, number)
                self.assert_whole_and_equal(db)

    def test_the_age_grows_at_a_node_that_is_cut_off_but_sends_heartbeats(self) -> None:
        with ChaosCluster(3) as cluster:
            node = cluster.wait_ready()
            others = cluster.followers()
            with cluster.client(others) as db:
                write_generation(db, 0)
                self.read([node])
                cluster.isolate(node)
                write_generation(db, 1)
                written = time.monotonic()
                while time.monotonic() < written + 4:  # the node ends its watches after 3 seconds
                    for reader in self.readers:
                        self.assertFalse(self.is_current_as_of(reader, written), type(reader).__name__)
                    time.sleep(0.05)
                cluster.heal_all()
                self.assert_whole_and_equal(db)

    def test_reads_and_waits_fail_once_the_token_is_revoked(self) -> None:
        cluster = Cluster(1)
        cluster.extra, cluster.token = ("--auth", f"--root-token-file={root_file(cluster)}"), ROOT
        with cluster, cluster.client() as db, concurrent.futures.ThreadPoolExecutor() as pool:
            node = cluster.wait_ready()
            write_generation(db, 0)
            set_role(node, "reader", {"access": "read", "prefix": "m/"})
            self.read([node], make_token(node, "app", "reader")["token"])
            self.assert_whole_and_equal(db)
            self.assertRaisesRegex(holdfast.Error, "^forbidden", self.readers[0].db.mirror, "other/")
            mirror = self.readers[0].mirror
            seen = mirror.snapshot()
            waiter = pool.submit(mirror.wait_change, seen, HANG_S)
            db.request("DELETE", "/auth/tokens/app")
            self.wait_until("reads fail", lambda report: report.get("error") == "unauthenticated")
            self.assertEqual(waiter.exception().code, "unauthenticated")
            self.assertRaisesRegex(holdfast.Error, "^unauthenticated", mirror.get, "m/absent")
            self.assertEqual(len(seen), KEYS)


class Python(SharedCluster):
    def setUp(self) -> None:
        self.db = self.enterContext(self.cluster.client())
        self.db.delete_all()

    def test_a_mirror_has_the_reads_of_a_dictionary(self) -> None:
        db = self.db
        db.batch([op.put("p/b", "1"), op.put(b"p/\xff", b"\0"), op.put("p/a", "", ttl=3600), op.put("q", "")])
        with db.mirror("p/") as mirror:
            self.assertEqual(list(mirror), ["p/a", "p/b", "p/\udcff"])
            self.assertEqual([mirror["p/b"], mirror[b"p/\xff"]], [db.get("p/b"), db.get(b"p/\xff")])
            self.assertTrue(mirror["p/a"].lease and math.isnan(mirror["p/a"].ttl))
            self.assertEqual((len(mirror), "q" in mirror, mirror.get("q")), (3, False, None))
            with self.assertRaises(TypeError):
                mirror["p/b"] = mirror["p/a"]

    def test_only_a_snapshot_can_be_copied_key_by_key(self) -> None:
        self.db.put("p/a", "1")
        with self.db.mirror("p/") as mirror:
            for copy in dict, {}.update, lambda each: {**each}, collections.OrderedDict, collections.UserDict:
                self.assertRaisesRegex(TypeError, r"snapshot\(\)", copy, mirror)
            self.assertEqual([dict(mirror.snapshot()), dict(mirror.items()), mirror], [{"p/a": mirror["p/a"]}] * 3)

    def test_waits_tell_changes_from_the_revisions_of_other_keys(self) -> None:
        with self.db.mirror("p/", heartbeat=0.1) as mirror:
            empty, other = mirror.snapshot(), self.db.put("q", "")
            self.assertEqual(mirror.wait_revision(other).revision, other)
            self.assertIsNone(mirror.wait_change(empty, 0.01))
            self.assertRaisesRegex(holdfast.Unavailable, "not reached", mirror.wait_revision, other + 1, 0.01)
            self.assertEqual(mirror.wait_revision(self.db.put("p/a", "1"))["p/a"].text, "1")
            self.assertEqual((len(mirror.wait_change(empty)), len(empty)), (1, 0))

    def test_closing_a_mirror_or_its_client_ends_reads_waits_and_threads(self) -> None:
        for closes_client in False, True:
            mirror = self.db.mirror("p/", heartbeat="10m")
            with concurrent.futures.ThreadPoolExecutor() as pool:
                waiter = pool.submit(mirror.wait_change, mirror.snapshot())
                (self.db if closes_client else mirror).close()
                self.assertIsNone(waiter.result(HANG_S))
            self.assertRaisesRegex(holdfast.Error, "^closed", mirror.get, "p/a")
            wait_for("its threads end", lambda: "holdfast-mirror" not in [each.name for each in threading.enumerate()])
        self.assertRaisesRegex(holdfast.Error, "^closed", self.db.mirror, "p/")

    def test_a_mirror_that_cannot_load_raises(self) -> None:
        with holdfast.Client(f"127.0.0.1:{self.cluster.ports.take()}", timeout=10 * HANG_S) as nowhere:
            self.assertRaises(holdfast.Unavailable, nowhere.mirror, "p/", timeout=0.1)
        self.assertRaisesRegex(holdfast.Error, "heartbeat", self.db.mirror, "p/", heartbeat=0.001)

    def test_snapshots_keep_their_content_while_pages_split_and_join(self) -> None:
        rng, seen = random.Random(SEED), []
        with self.db.mirror("p/") as mirror:
            for step in range(60):
                group = f"p/{rng.randrange(6)}"
                keys = {f"{group}{rng.randrange(1000)}" for _ in range(rng.choice([1, 50, 500]))}
                operations = [op.put(key, str(step)) if rng.random() < 0.7 else op.delete(key) for key in sorted(keys)]
                rng.shuffle(operations)
                done = self.db.batch([op.delete_prefix(group)] if rng.random() < 0.2 else operations)
                seen.append(mirror.wait_revision(done.revision))
        for snapshot in seen:
            stored = self.db.list("p/", revision=snapshot.revision) if snapshot.revision else []
            self.assertEqual((len(snapshot), list(snapshot.values())), (len(stored), stored))

    def test_a_change_does_not_copy_the_mirror(self) -> None:
        for first in range(0, 30_000, 500):
            self.db.batch(op.put(f"p/{i}", "") for i in range(first, first + 500))
        with self.db.mirror("p/") as mirror:
            held = [mirror.snapshot()]
            tracemalloc.start()
            self.addCleanup(tracemalloc.stop)
            held += [mirror.wait_revision(self.db.put("p/1", "new")) for _ in range(10)]
            self.assertLess(tracemalloc.get_traced_memory()[0], sys.getsizeof(dict(held[0])))

    def test_an_async_mirror_outlasts_its_event_loop(self) -> None:
        async def use() -> str:
            async with mirror:
                waiter = asyncio.create_task(mirror.wait_change(mirror.snapshot()))
                await mirror.wait_revision(await db.put("p/a", "1"))
                return (await waiter)["p/a"].text

        with contextlib.closing(self.cluster.client(kind=holdfast.AsyncClient)) as db:
            mirror = asyncio.run(db.mirror("p/"))
            self.assertEqual(asyncio.run(use()), "1")

    def run_program(self, program: str, environment: dict[str, str]) -> list[str]:
        command = [sys.executable, "-Wignore::DeprecationWarning", "-c", "import holdfast, os, signal\n" + program]
        return subprocess.check_output(command, env=environment, text=True, timeout=HANG_S).split()

    def test_a_forked_child_gets_a_current_mirror_of_its_own(self) -> None:
        program = f"""
db = holdfast.Client(timeout={HANG_S})
mirror = db.mirror("p/")
for uses_it in True, False:
    if os.fork() == 0:
        if uses_it:
            db.put("p/a", "first")
            print(mirror["p/a"].text, mirror.wait_revision(db.put("p/a", "second"))["p/a"].text, flush=True)
        mirror.close()
        os._exit(0)
    os.wait()
print(mirror.wait_revision(db.put("p/a", "parent"))["p/a"].text)"""
        self.assertEqual(self.run_program(program, self.cluster.client_environment()), ["first", "second", "parent"])

    def test_a_child_that_is_forked_in_an_outage_shows_the_inherited_content_and_its_age(self) -> None:
        with Cluster(1) as cluster:
            node = cluster.wait_ready()
            node.put("p/a", "old")
            program = f"""
while True:
    try:
        mirror = holdfast.Client().mirror("p/", timeout=1)
        break
    except holdfast.Unavailable:
        pass
os.kill({node.process.pid}, signal.SIGKILL)
if os.fork() == 0:
    print(list(mirror), mirror.age >= 1, flush=True)
    os._exit(0)
os.wait()"""
            self.assertEqual(self.run_program(program, cluster.client_environment()), ["['p/a']", "True"])


if __name__ == "__main__":
    main()
