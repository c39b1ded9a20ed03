#!/usr/bin/env python3
"""The Python client, blocking and with asyncio, against real nodes."""

import asyncio
import concurrent.futures
import contextlib
import dataclasses
import datetime
import functools
import http.server
import itertools
import math
import os
import signal
import ssl
import subprocess
import sys
import threading
import time
import types
import unittest
import warnings
from unittest import mock

from support.chaos_cluster import ChaosCluster
from support.cluster import HANG_S, PROGRAM, Cluster, SharedCluster, holdfast, main, wait_for

op = holdfast.op


class Interrupt(Exception):
    """What a signal handler raises."""


def raise_interrupt(*_):
    raise Interrupt


def wait_for_chores():
    for thread in threading.enumerate():
        if thread.name == "holdfast" and not thread.daemon:
            thread.join()


class Requests(SharedCluster):
    def setUp(self):
        self.db = self.cluster.client()
        self.addCleanup(self.db.close)

    def test_any_bytes_round_trip(self):
        db = self.db
        for key, value in (("a/../b +?&%ü", b""), (b"\xff\0", bytes(range(256)) * 4096)):
            revision = db.put(key, value)
            item = db.get(key)
            self.assertEqual((item.value, item.revision), (value, revision))
            self.assertTrue(db.txn([op.compare(item.key, version=1)], [op.put(item.key, "\0")]))
            self.assertEqual(db.get(key).value, b"\0")
            self.assertEqual([db.delete(key), db.delete(key), db.get(key)], [True, False, None])
        self.assertRaises(TypeError, db.put, "number", 5)

    def test_conditions_transactions_and_errors_work(self):
        db = self.db
        first = db.put("t/a", "x", if_revision=0, ttl=3600)
        with self.assertRaises(holdfast.ConditionFailed) as caught:
            db.put("t/a", "y", if_revision=0)
        self.assertEqual((caught.exception.details["revision"], caught.exception.outcome), (first, "not_applied"))
        done = db.txn(
            [op.compare("t/", prefix=True, value={"gt": "x"})],
            [op.delete("t/a")],
            [op.add("t/n", -(2**63)), op.get("t/none"), op.list("t/", limit=1)],
        )
        self.assertFalse(done)
        self.assertEqual([result.value for result in done.results[:2]], [b"%d" % -(2**63), None])
        self.assertEqual((done.results[2].items[0].text, done.results[2].items.more), ("x", True))
        self.assertRaisesRegex(holdfast.Error, "^not_an_integer", db.add, "t/a")
        self.assertEqual(db.delete_prefix("t/"), 2)
        self.assertEqual(db.get("t/a", revision=first).text, "x")

    def test_every_read_shows_whether_a_key_expires(self):
        db = self.db
        first = db.batch([op.put("e/a", "", ttl=3600), op.put("e/b", "")]).revision
        item = db.get("e/a")
        self.assertTrue(item.lease and 0 < item.ttl <= 3600, item)
        stale = [db.get(key, consistency="stale", min_revision=first) for key in ("e/a", "e/b")]
        for items in db.list("e/"), db.list("e/", keys_only=True), stale:
            self.assertEqual([(each.ttl, each.lease) for each in items], [(3600, item.lease), (None, None)])
        *gets, listed = db.batch([op.get("e/a"), op.get("e/b"), op.list("e/")]).results
        self.assertTrue(math.isnan(listed.items[0].ttl) and listed.items[1].ttl is None, listed)
        with db.watch("e/", from_revision=first) as changes, db.watch("e/", initial=True) as initial:
            for found in (
                gets,
                listed.items,
                changes.next(HANG_S).events,
                initial.next(HANG_S).events,
                db.history(prefix="e/")[::-1],
            ):
                self.assertEqual([each.lease for each in found], [item.lease, None])

    def test_durations_are_written_as_in_go(self):
        self.assertEqual(self.db.request("POST", "/leases", {"ttl": "1h1m1.5s"})["ttl_ms"], 3_661_500)
        self.db.request("PUT", "/kv/go", {"value": ""}, ttl="1.5h", timeout="1m30s")
        self.assertEqual(self.db.list("go", at="0m0.0s")[0].ttl, 5400)
        for ttl in 3960, "1.1h", "1h6m", datetime.timedelta(minutes=66):
            self.assertTrue(self.db.touch("go", ttl))
            self.assertEqual(self.db.list("go")[0].ttl, 3960)
        self.assertRaisesRegex(ValueError, "invalid duration", self.db.touch, "go", "30")

    def test_reads_in_a_batch_or_transaction_need_no_log_entry(self):
        db, entries = self.db, lambda: self.cluster.wait_leader().status()["log_last_index"]
        db.put("read/a", "1")

        def reads_add_no_entry():  # the leader adds some of its own, for example for the leases of other tests
            before = entries()
            self.assertEqual(db.batch([op.get("read/a"), op.list("read/")]).results[0].value, b"1")
            self.assertTrue(db.txn([op.compare("read/a", version=1)], [op.get("read/a")]))
            return entries() == before and before

        before = wait_for("the reads add no entry", reads_add_no_entry)
        db.batch([op.get("read/a")], idempotency_key="read-a")
        self.assertGreater(entries(), before)

    def test_lists_and_watches_reassemble_pages(self):
        db, keys = self.db, [f"many/{i:04}{'k' * 480}" for i in range(3000)]
        for i in range(0, len(keys), 1000):
            db.batch(op.put(key, "v") for key in keys[i : i + 1000])
        listing = db.list("many/")
        self.assertEqual(([item.key for item in listing], db.count("many/")), (keys, 3000))
        some = db.list("many/", limit=1001, reverse=True, revision=listing.revision)
        self.assertEqual(([item.key for item in some], some.more), (keys[:-1002:-1], True))
        with db.watch("many/", initial=True) as watch:
            change = watch.next(HANG_S)
            self.assertEqual(([event.key for event in change.events], change.initial), (keys, True))
            self.assertIsNone(watch.next(0.01))
            db.delete_prefix("many/")
            self.assertEqual([event.key for event in watch.next(HANG_S).events], keys)

    def test_binary_values_travel_without_base64(self):
        async def receive_and_count(stream, deadline):
            received.append(await receive(stream, deadline))
            return received[-1]

        values = {"raw/a": os.urandom(100_000), "raw/b": b"text", "raw/\xfc": b"\n\0", "raw/\udcff": b"x" * 600}
        for key, value in values.items():
            self.db.put(key, value)
        receive, received = holdfast._io.Stream.receive, []
        with mock.patch("holdfast._io.Stream.receive", receive_and_count):
            self.assertEqual({item.key: item.value for item in self.db.list("raw/")}, values)
            self.assertEqual({key: self.db.get(key).value for key in values}, values)
        self.assertLess(sum(map(len, received)), 220_000)

    def test_a_list_has_each_key_once_if_a_page_is_requested_again(self):
        async def lose_every_second_response(connection, deadline):
            if next(responses) % 2:
                raise ConnectionError
            await read_head(connection, deadline)

        keys = [f"again/{i:04}" for i in range(2001)]
        for i in range(0, len(keys), 1000):
            self.db.batch(op.put(key, "v") for key in keys[i : i + 1000])
        read_head, responses = holdfast._http.Connection.read_head, itertools.count()
        with mock.patch("holdfast._http.Connection.read_head", lose_every_second_response):
            self.assertEqual([item.key for item in self.db.list("again/")], keys)

    def test_a_page_is_parsed_after_the_next_is_requested(self):
        async def send_and_note(stream, data, deadline):
            steps.append("send")
            await send(stream, data, deadline)

        false_end = b'],"count":1,"more":true,"cursor":"x","revision":1}\n'
        values = {f"ahead/{i:04}": b"v" for i in range(2001)}
        for last in false_end, b"\xff" + false_end:  # in the JSON, and behind it
            values["ahead/0999"] = values["ahead/1999"] = last
            for first in range(0, len(values), 1000):
                self.db.batch(op.put(*item) for item in [*values.items()][first : first + 1000])
            send, read, steps = holdfast._io.Stream.send, holdfast._body.read_answer, []
            with (
                mock.patch("holdfast._io.Stream.send", send_and_note),
                mock.patch("holdfast._body.read_answer", lambda *body: steps.append("parse") or read(*body)),
            ):
                self.assertEqual({item.key: item.value for item in self.db.list("ahead/")}, values)
            self.assertGreaterEqual(steps.index("parse"), 2, steps)

    def test_a_list_is_whole_if_a_page_is_malformed_but_for_its_end(self):
        async def spoil_some(connection, deadline):
            body = await read_body(connection, deadline)
            return body.replace(b"[{", b"[[", 1) if next(spoils, False) else body

        keys = [f"spoiled/{i:04}" for i in range(2001)]
        for i in range(0, len(keys), 1000):
            self.db.batch(op.put(key, "v") for key in keys[i : i + 1000])
        read_body = holdfast._http.Connection.read_body
        for spoiled, limit in ({0}, None), ({1}, None), ({2}, None), ({0, 1, 2}, None), ({1}, 1500):
            spoils = iter([response in spoiled for response in range(3)])
            with mock.patch("holdfast._http.Connection.read_body", spoil_some):
                self.assertEqual([item.key for item in self.db.list("spoiled/", limit=limit)], keys[:limit])

    def test_the_prefixes_of_all_pages_are_in_order_and_count_against_the_limit(self):
        prefixes = [f"folders/{i:04}/" for i in range(1500)]
        for i in range(0, len(prefixes), 1000):
            self.db.batch(op.put(prefix + "key", "v") for prefix in prefixes[i : i + 1000])
        self.assertEqual(self.db.list("folders/", delimiter="/").prefixes, prefixes)
        some = self.db.list("folders/", delimiter="/", reverse=True, limit=1200)
        self.assertEqual((some.prefixes, some.more), (prefixes[:-1201:-1], True))

    def test_results_are_frozen_and_have_all_their_fields(self):
        result = self.db.batch([op.put("whole", b"\xff")]).results[0]
        with self.db.watch(key="whole", from_revision=result.revision) as watch:
            event = watch.next(HANG_S).events[0]
        for each in result, event, self.db.get("whole"):
            self.assertEqual(vars(each), vars(dataclasses.replace(each)))
            self.assertRaises(dataclasses.FrozenInstanceError, setattr, each, "key", "other")

    def test_the_blocking_client_does_not_load_asyncio(self):
        code = "import holdfast, sys; holdfast.Client(sys.argv[1]).get('k'); assert 'asyncio' not in sys.modules"
        folder = os.path.dirname(os.path.dirname(holdfast.__file__))
        subprocess.run([sys.executable, "-Bc", code, self.db._caller.nodes.current.authority], cwd=folder, check=True)

    def test_a_slow_response_is_read_for_as_long_as_bytes_arrive(self):
        async def receive_1000_bytes_in_a_second(stream, deadline):
            nonlocal seconds
            seconds += 1
            self.assertLess(seconds, 200, "the client has started over again and again")
            if seconds > deadline:
                raise TimeoutError
            return await receive(stream, math.inf)

        revision = self.db.put("slow", "x" * 50_000)
        receive, seconds = holdfast._io.Stream.receive, 0
        with (
            self.cluster.client(timeout=60) as db,
            mock.patch("time.clock_gettime", lambda _: seconds),
            mock.patch("holdfast._io._READ_SIZE", 1000),
            mock.patch("holdfast._io.Stream.receive", receive_1000_bytes_in_a_second),
        ):
            self.assertEqual(len(db.get("slow").value), 50_000)
            with db.watch(key="slow", from_revision=revision) as watch:
                self.assertEqual(watch.next(60).revision, revision)

    def test_another_thread_can_close_a_watch(self):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            with self.db.watch("quiet/", heartbeat=600) as watch:
                reader = pool.submit(list, watch)
                self.db.put("loud", "")
            self.assertEqual(reader.result(HANG_S), [])

    def test_the_leader_is_preferred_if_it_is_an_endpoint(self):
        with self.cluster.client([self.cluster.followers()[0], self.cluster.wait_announced()]) as db:
            wait_for("the leader answers", lambda: db.request("GET", "/status")["state"] == "leader")

    def test_only_the_endpoints_get_requests(self):
        self.cluster.wait_announced()
        follower = self.cluster.followers()[0]
        with self.cluster.client([follower]) as db:
            db.put("forwarded", "")
            self.assertEqual(db.request("GET", "/status")["name"], follower.name)

    def test_a_lock_renews_itself(self):
        for ttl in 1, 4, 16:  # a busy machine may lose a short one
            with contextlib.suppress(holdfast.LeaseLost), self.db.lock("r ü", ttl=ttl) as lock:
                lock.wait_lost(1.3 * ttl)
                item = self.db.get(lock.key)
                lock.check()
                self.assertEqual(item.create_revision, lock.token)
                return
        self.fail("the lock was lost each time")

    def test_brief_locks_start_no_threads_of_their_own(self):
        collects, starts = threading.Event(), []
        with (
            mock.patch("holdfast._io.time", wraps=time, CLOCK_BOOTTIME=time.CLOCK_BOOTTIME) as clock,
            mock.patch("holdfast._lease.AsyncLease._keep", side_effect=lambda: starts.append(1) or asyncio.sleep(0)),
        ):
            clock.sleep = lambda _: collects.wait()
            before = set(threading.enumerate())
            for _ in range(20):
                with self.db.lock("brief", ttl=3600):
                    pass
            collects.set()
            for thread in set(threading.enumerate()) - before:
                thread.join(HANG_S)
        self.assertEqual(starts, [])

    def test_a_lock_excludes_others_and_reports_its_loss(self):
        with self.db.lock("x", "me", ttl=600):
            for wait in 0, 0.01:
                self.assertRaises(holdfast.Locked, self.db.lock("x", wait=wait).acquire)
        self.assertEqual(self.db.count("x/"), 0)
        with self.assertRaises(holdfast.LeaseLost), self.db.lock("y", ttl=1) as lock:
            with contextlib.suppress(holdfast.Error):
                self.db.request("DELETE", f"/leases/{lock.id}")
            self.assertTrue(lock.wait_lost(HANG_S))

    def test_an_interrupted_waiter_leaves_the_queue(self):
        def waiters():
            return self.db.request("GET", "/locks/left")["waiters"]

        def interrupt():
            try:
                wait_for("it waits", waiters)
            finally:  # otherwise a failure here would leave the main thread waiting for ever
                os.kill(os.getpid(), signal.SIGUSR1)

        async def cancel():
            async with self.cluster.client(kind=holdfast.AsyncClient) as db:
                task = asyncio.create_task(db.lock("left", ttl=600).acquire())
                await asyncio.to_thread(wait_for, "it waits", waiters)
                task.cancel()
                with self.assertRaises(asyncio.CancelledError):
                    await task

        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, raise_interrupt))
        with self.db.lock("left", ttl=600), concurrent.futures.ThreadPoolExecutor() as pool:
            interrupter = pool.submit(interrupt)
            self.assertRaises(Interrupt, self.db.lock("left", ttl=600).acquire)
            interrupter.result()
            wait_for("it has left", lambda: not waiters())
            asyncio.run(cancel())
            wait_for("it has left", lambda: not waiters())

    def test_the_asyncio_client_locks_and_watches(self):
        async def increment(db):
            async with db.lock("async", ttl=600):
                await db.put("async", str(int((await db.get("async")).value) + 1))

        async def run():
            async with self.cluster.client(kind=holdfast.AsyncClient) as db:
                await db.put("async", "0")
                async with db.watch(key="async", previous=True) as watch:
                    self.assertIsNone(await watch.next(0.01))
                    with self.assertRaises(asyncio.TimeoutError):
                        await asyncio.wait_for(anext(watch), 0.01)
                    await asyncio.gather(*(increment(db) for _ in range(10)))
                    return [int((await anext(watch)).events[0].previous) for _ in range(10)]

        self.assertEqual(asyncio.run(asyncio.wait_for(run(), HANG_S)), list(range(10)))

    def test_one_asyncio_client_serves_many_event_loops_and_threads(self):
        db = self.cluster.client(kind=holdfast.AsyncClient)
        self.addCleanup(db.close)

        async def add_twice():
            async with db.lock("loops", ttl=600):
                return await asyncio.gather(db.add("loops"), db.add("loops"))

        with concurrent.futures.ThreadPoolExecutor(4) as threads:
            sums = threads.map(lambda _: asyncio.run(add_twice()), range(12))
            self.assertEqual(sorted(each for pair in sums for each in pair), list(range(1, 25)))

    def test_an_event_loop_without_readers_works(self):
        class AsOnWindows(asyncio.SelectorEventLoop):
            def add_reader(self, *_):
                raise NotImplementedError

        db = self.cluster.client(kind=holdfast.AsyncClient)
        with contextlib.closing(AsOnWindows()) as loop, contextlib.closing(db):
            self.assertIsNone(loop.run_until_complete(db.pop("none/", wait=0.1)))

    def test_a_burst_opens_few_connections(self):
        async def burst():
            async with self.cluster.client(self.cluster.nodes[:1], holdfast.AsyncClient) as db:
                before = len(os.listdir("/proc/self/fd"))
                self.assertEqual(len(set(await asyncio.gather(*(db.add("burst") for _ in range(1000))))), 1000)
                self.assertLessEqual(len(os.listdir("/proc/self/fd")) - before, 32)

        asyncio.run(burst())

    def test_a_cancelled_pop_gives_its_claim_back_even_if_its_loop_and_its_client_end(self):
        async def cancel_too_late():
            pop = asyncio.create_task(db.pop("late/", to="late claims/", ttl=3600, wait=600))
            while not await asyncio.to_thread(
                lambda: self.cluster.wait_leader().request("GET", "/stats").json()["state"]["waiting_requests"]
            ):
                pass
            self.db.append("late/", "job")  # these calls block the loop, so the pop cannot read its answer
            wait_for("the job is claimed", lambda: self.db.count("late claims/"))
            pop.cancel()

        db = self.cluster.client([self.cluster.wait_leader()], holdfast.AsyncClient)
        asyncio.run(cancel_too_late())
        db.close()
        self.assertEqual(self.db.pop("late/", to="late claims/", ttl=3600, wait=HANG_S).text, "job")

    def test_closing_a_client_ends_its_waits(self):
        leader = self.cluster.wait_leader()
        with concurrent.futures.ThreadPoolExecutor() as threads:
            with self.cluster.client([leader]) as db:
                pop = threads.submit(db.pop, "closed/", wait=600)
                wait_for("it waits", lambda: leader.request("GET", "/stats").json()["state"]["waiting_requests"])
            self.assertEqual((pop.exception().code, pop.exception().outcome), ("closed", "unknown"))


def call_with_signal(step, handler, work):
    """Calls `work`, and `handler` at its nth step.  Returns False if it has fewer steps.

    Python runs a signal handler when a function starts, and after a call of a built-in.  The steps are those that the
    client takes itself, and the starts of the functions that it calls."""
    steps, package = itertools.count(), os.path.dirname(holdfast.__file__)
    was_called = False

    def on_event(frame, event, _):
        nonlocal was_called
        if frame.f_code.co_name == "<genexpr>":  # may be called by a finalizer, whose exceptions Python ignores
            return
        frames = {"call": [frame, frame.f_back], "c_return": [frame]}.get(event, [])
        if any(each and each.f_code.co_filename.startswith(package) for each in frames) and next(steps) == step:
            was_called = True
            handler()

    with contextlib.suppress(Interrupt):
        try:
            sys.setprofile(on_event)
            work()
        finally:
            sys.setprofile(None)
    return was_called


class Signals(SharedCluster):
    NODES = 1

    def setUp(self):
        self.enterContext(warnings.catch_warnings(action="ignore"))  # of sockets and coroutines that were just created
        self.db = self.enterContext(self.cluster.client())

    def test_a_handler_can_use_the_client_at_each_step(self):
        def work():
            self.db.put("handled", "")
            lease.wait_lost(0.001)

        def handler():
            self.db.delete("handled")
            lease.release()

        for step in itertools.count():
            (lease := self.db.lease(600)).acquire()
            if not call_with_signal(step, handler, work):
                break

    def test_an_exception_at_each_step_of_a_request_leaves_its_place_in_the_pool_free(self):
        with mock.patch("holdfast._pool.POOL_SIZE", 1), self.cluster.client() as db:
            for step in itertools.count():
                if not call_with_signal(step, raise_interrupt, lambda: db.put("pool", "")):
                    break
                db.put("pool", "")

    def test_an_exception_at_each_step_of_a_lock_leaves_it_free(self):
        for step in itertools.count():
            lock = self.db.lock("free", ttl=3600)
            is_interrupted = call_with_signal(step, raise_interrupt, lock.acquire)
            self.assertEqual(lock.held, not is_interrupted, step)
            wait_for_chores()
            self.assertEqual(self.db.count("free/"), not is_interrupted, step)
            if not is_interrupted:
                break
        for step in itertools.count():
            is_interrupted = call_with_signal(step, raise_interrupt, lock.release)
            if step == 0:  # nothing can guard the start of a function
                continue
            wait_for_chores()
            self.assertEqual(self.db.count("free/"), 0, step)
            if not is_interrupted:
                break
            (lock := self.db.lock("free", ttl=3600)).acquire()

    def test_an_exception_at_each_step_of_the_end_of_a_block_leaves_the_lock_free(self):
        for step in itertools.count(1):
            lock = self.db.lock("block", ttl=3600, wait=0).__enter__()
            is_interrupted = call_with_signal(step, raise_interrupt, functools.partial(lock.__exit__, None))
            wait_for_chores()
            self.assertEqual((lock.held, self.db.count("block/")), (False, 0), step)
            if not is_interrupted:
                break

    def test_locks_leases_and_claims_are_given_up_if_no_thread_can_start(self):
        self.db.append("work/", "job")
        leases = self.db.request("GET", "/leases")["leases"]
        with mock.patch("threading.Thread.start", side_effect=RuntimeError("can't start new thread")):
            self.assertRaises(RuntimeError, self.db.lock("threadless", ttl=3600).acquire)
            self.assertRaises(RuntimeError, self.db.lease(3600).acquire)
            with mock.patch("holdfast._client.read_txn", side_effect=Interrupt):
                self.assertRaises(Interrupt, self.db.pop, "work/", to="taken/", ttl=3600)
        self.assertEqual([self.db.count("threadless/"), self.db.count("taken/")], [0, 0])
        self.assertEqual(len(self.db.request("GET", "/leases")["leases"]), len(leases))

    def test_a_cancellation_at_each_step_of_a_lock_leaves_it_free(self):
        async def lock_and_release():
            async with db.lock("cancelled", ttl=3600):
                pass

        @types.coroutine
        def cancel_at(step, coroutine):
            """Runs the coroutine, and cancels it when it suspends for the nth time."""
            for count, awaited in enumerate(coroutine.__await__()):
                if count == step:
                    coroutine.throw(asyncio.CancelledError)
                yield awaited

        async def run(step):
            await cancel_at(step, lock_and_release())

        for step in itertools.count():
            db = self.cluster.client(kind=holdfast.AsyncClient)
            with contextlib.closing(db), contextlib.suppress(asyncio.CancelledError):
                asyncio.run(run(step))
                break
            wait_for_chores()
            self.assertEqual(self.db.count("cancelled/"), 0, step)

    def test_an_exception_at_each_step_of_a_pop_leaves_no_claim(self):
        self.db.append("jobs/", "job")
        for step in itertools.count():
            if not call_with_signal(step, raise_interrupt, lambda: self.db.pop("jobs/", to="claims/", ttl=3600)):
                break
            self.db.put("next", "")  # acknowledges the idempotency key of a pop that was answered
            wait_for_chores()
            self.assertEqual(self.db.count("claims/"), 0, step)

    def test_an_exception_at_each_step_of_a_watch_loses_and_repeats_no_change(self):
        revisions = [self.db.put("watched", "") for _ in range(3)]

        def read():
            while len(seen) < len(revisions):
                seen.append(watch.next(HANG_S))

        for step in itertools.count():
            with contextlib.closing(self.db.watch(key="watched", from_revision=revisions[0])) as watch:
                seen = []
                if not call_with_signal(step, raise_interrupt, read):
                    break
                read()
                self.assertEqual([event.revision for change in seen for event in change.events], revisions, step)


class Faults(unittest.TestCase):
    def test_a_cancelled_waiter_returns_although_no_node_answers_and_leaves_the_queue_before_its_process_exits(self):
        program = """if True:
            import asyncio, holdfast
            async def main():
                async with holdfast.AsyncClient(timeout=600) as db:
                    task = asyncio.create_task(db.lock("left", ttl=600).acquire())
                    await asyncio.to_thread(input)
                    task.cancel()
                    await asyncio.wait([task])
            asyncio.run(main())
            print("cancelled", flush=True)"""
        with (
            Cluster(1) as cluster,
            cluster.client() as db,
            db.lock("left", ttl=600),
            subprocess.Popen(
                [sys.executable, "-c", program],
                env=cluster.client_environment(),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
            ) as waiter,
        ):
            self.addCleanup(waiter.kill)
            wait_for("it waits", lambda: db.count("left/") == 2)
            cluster.nodes[0].pause()
            waiter.stdin.write(b"\n")
            waiter.stdin.flush()
            self.assertEqual(waiter.stdout.readline(), b"cancelled\n")
            cluster.nodes[0].resume()
            self.assertEqual((waiter.wait(HANG_S), db.count("left/")), (0, 1))

    def test_a_pop_with_an_unknown_outcome_keeps_no_claim(self):
        with Cluster(1) as cluster, cluster.client() as db, cluster.client(timeout=1) as hasty:
            node = cluster.wait_ready()
            db.append("jobs/", "job")
            node.pause()
            self.assertRaisesRegex(
                holdfast.Unavailable, "may have been applied", hasty.pop, "jobs/", to="claims/", ttl=3600
            )
            node.resume()
            wait_for(
                "the client has cleaned up",
                lambda: not any(thread.name == "holdfast" for thread in threading.enumerate()),
            )
            self.assertEqual(db.count("claims/"), 0)

    def test_requests_time_out_in_a_full_pool_but_renewals_releases_and_waits_pass(self):
        arrived = []

        class HungForAllButLeases(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                arrived.append(self.path)
                if not self.path.startswith("/leases"):
                    return self.rfile.read()  # until the client hangs up
                self.wfile.write(
                    b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: application/json\r\n"
                    b'Content-Length: 13\r\n\r\n{"lease":"1"}'
                )

            do_DELETE = do_POST

        async def run():
            async with holdfast.AsyncClient(f"127.0.0.1:{node.server_port}", timeout=HANG_S) as db:
                await db.lease(ttl=6).acquire()
                await (released := db.lease(ttl=600)).acquire()
                hung = [asyncio.create_task(db.request("POST", "/hung")) for _ in range(40)]
                hung.append(asyncio.create_task(db.pop("jobs/", wait=600)))
                with self.assertRaisesRegex(holdfast.Unavailable, "behind other requests"):
                    await asyncio.create_task(db.list(timeout=0.1))
                await asyncio.to_thread(
                    wait_for,
                    "they arrive",
                    lambda: (
                        arrived.count("/hung") >= 32
                        and "/leases/1/keepalive" in arrived
                        and any("wait=" in path for path in arrived)
                    ),
                )
                await released.release()
                self.assertTrue(any(path.startswith("/leases/1?") for path in arrived))
                self.assertFalse(any(task.done() for task in hung))
                self.assertEqual(arrived.count("/hung"), 32)
            # Places become free before the list's deadline, but too late for a whole attempt.
            async with holdfast.AsyncClient(f"127.0.0.1:{node.server_port}", timeout=4) as db:
                *_, late = await asyncio.gather(
                    *(db.add("hung") for _ in range(32)), db.list(timeout=4.5), return_exceptions=True
                )
                self.assertIn("behind other requests", str(late))

        class Server(http.server.ThreadingHTTPServer):
            request_queue_size = 64

        node = self.enterContext(Server(("127.0.0.1", 0), HungForAllButLeases))
        threading.Thread(target=node.serve_forever, args=[0.05], daemon=True).start()
        self.addCleanup(node.shutdown)
        asyncio.run(run())

    def test_watches_and_writes_move_to_other_nodes(self):
        with ChaosCluster(3, "--redirect") as cluster:
            node = cluster.nodes[0]
            for inject, heal in (
                (node.kill, node.start),
                (node.pause, node.resume),
                (lambda: cluster.isolate(node), cluster.heal_all),
            ):
                cluster.wait_ready()
                with (
                    cluster.client() as db,
                    cluster.client() as reader,
                    reader.watch("n", heartbeat=0.1) as watch,
                    concurrent.futures.ThreadPoolExecutor() as pool,
                ):
                    first = db.add("n")
                    inject()
                    seen = pool.submit(lambda: [watch.next(HANG_S).events[0] for _ in range(3)])
                    self.assertEqual([db.add("n"), db.add("n")], [first + 1, first + 2])
                    self.assertEqual([int(event.value) - first for event in seen.result()], [0, 1, 2])
                heal()

    def test_a_waiter_leaves_a_node_that_hangs(self):
        with Cluster(3) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
            cluster.wait_ready()
            with (
                cluster.client(cluster.nodes[1:]) as db,
                cluster.client(timeout=5) as other,
            ):
                waiter = other.lock("x", ttl=600)
                with db.lock("x", ttl=600) as first:
                    waiting = pool.submit(waiter.acquire)
                    wait_for("it waits", lambda: db.request("GET", "/locks/x")["waiters"])
                    cluster.nodes[0].pause()
                waiting.result(HANG_S)
                self.assertGreater(waiter.token, first.token)

    def test_an_unresponsive_node_causes_lease_loss_and_correct_write_outcomes(self):
        with Cluster(1) as cluster, cluster.client() as db, cluster.client(timeout=2) as short_timeout:
            node = cluster.wait_ready()
            lease = db.lease(1)
            lease.acquire()
            node.pause()
            self.assertTrue(lease.wait_lost(HANG_S))
            for outcome in "unknown", "not_applied":
                with self.assertRaises(holdfast.Unavailable) as caught:
                    short_timeout.put("a", "1")
                self.assertEqual(caught.exception.outcome, outcome)
                node.kill()
            with self.assertRaises(holdfast.Unavailable):  # although the wait has no limit
                short_timeout.lock("a").acquire()

    def test_a_write_that_failed_after_it_was_applied_is_not_repeated(self):
        requests = []

        class NodeWithoutMemoryForResults(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                requests.append(self.path)
                body = b'{"error": {"code": "overloaded", "outcome": "applied"}}'
                self.wfile.write(
                    b"HTTP/1.1 429 Too Many Requests\r\nConnection: close\r\nContent-Type: application/json\r\n"
                    b"Content-Length: %d\r\n\r\n%s" % (len(body), body)
                )

        node = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), NodeWithoutMemoryForResults))
        threading.Thread(target=node.serve_forever, args=[0.05], daemon=True).start()
        self.addCleanup(node.shutdown)
        with holdfast.Client(f"127.0.0.1:{node.server_port}") as db, self.assertRaises(holdfast.Unavailable) as caught:
            db.request("POST", "/txn")
        self.assertEqual((caught.exception.outcome, requests), ("applied", ["/txn"]))


class Security(unittest.TestCase):
    def test_https_tokens_and_certificates_work(self):
        cluster, root = Cluster(1), "r00t" * 8
        files, url = cluster.directory, "https://" + cluster.nodes[0].http_addr
        for command in ["init"], ["issue", "node", "127.0.0.1"], ["issue", "billing"]:
            subprocess.run([os.path.abspath(PROGRAM), "cert", *command], cwd=files, check=True, capture_output=True)
        with open(os.open(f"{files}/root", os.O_CREAT | os.O_WRONLY, 0o600), "wb") as file:
            file.write(root.encode())
        cluster.extra = (
            "--auth",
            f"--root-token-file={files}/root",
            f"--tls-key={files}/node.key",
            f"--tls-cert={files}/node.crt",
            f"--tls-client-ca={files}/ca.crt",
        )
        trust = {"cacert": f"{files}/ca.crt", "timeout": HANG_S}

        async def read():
            async with holdfast.AsyncClient(
                url, cert=f"{files}/billing.crt", key=f"{files}/billing.key", **trust
            ) as db:
                return (await db.get("a")).text

        def refusal(db):
            with self.assertRaises(holdfast.Error) as caught:
                db.get("a")
            return caught.exception.code

        with cluster, holdfast.Client(url, token=root, **trust) as db, db.watch() as watch:
            self.assertEqual(db.put("a", "1"), watch.next(HANG_S).revision)
            db.request("POST", "/auth/tokens", {"name": "billing", "roles": ["root"], "certificate": True})
            self.assertEqual(asyncio.run(read()), "1")
            self.assertIsNone(watch.next(0.01))
            db.put("large", bytes(1 << 20))
            self.assertEqual(watch.next(HANG_S).events[0].value, bytes(1 << 20))
            with holdfast.Client(url, **trust) as stranger:
                self.assertEqual(refusal(stranger), "unauthenticated")
            # Loading the system's authorities can outlast this timeout, so all attempts share a client.
            with holdfast.Client(url, token=root, timeout=0.5) as doubter:
                wait_for("it is not trusted", lambda: refusal(doubter) == "tls")

    def start_with_a_plain_authority(self):
        """Returns a node and its client.  The authority has no key usage, as `openssl req` makes it by default."""
        cluster = Cluster(1)
        files, key = cluster.directory, "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        for command in (
            f"req -x509 {key} -keyout ca.key -out ca.crt -subj /CN=ca",
            f"req {key} -keyout node.key -out node.csr -subj /CN=node -addext subjectAltName=IP:127.0.0.1",
            "x509 -req -in node.csr -CA ca.crt -CAkey ca.key -copy_extensions copy -out node.crt",
        ):
            subprocess.run(["openssl", *command.split()], cwd=files, check=True, capture_output=True)
        cluster.extra = f"--tls-key={files}/node.key", f"--tls-cert={files}/node.crt"
        node = self.enterContext(cluster).nodes[0]
        return node, self.enterContext(holdfast.Client(node.http_addr, cacert=f"{files}/ca.crt", timeout=HANG_S))

    def test_an_authority_need_not_pass_the_strict_checks_of_python_3_13(self):
        def strict(create=ssl.create_default_context, **options):
            context = create(**options)
            context.verify_flags |= ssl.VERIFY_X509_STRICT
            return context

        with mock.patch("ssl.create_default_context", strict):
            self.start_with_a_plain_authority()[1].put("a", "1")

    def test_a_write_times_out_if_send_returns_0_as_under_gevent(self):
        def send(sock, data, real=ssl.SSLSocket.send):
            self.assertLess(next(calls), 100_000, "the client spins")
            with contextlib.suppress(ssl.SSLWantWriteError):
                return real(sock, data)
            return 0

        (node, db), calls = self.start_with_a_plain_authority(), itertools.count()
        db.put("a", "1")
        node.pause()
        self.addCleanup(node.resume)
        db._caller.timeout = 0.5
        with mock.patch("ssl.SSLSocket.send", send):
            self.assertRaises(holdfast.Unavailable, db.put, "a", bytes(32 << 20))

    def test_unsafe_settings_are_refused(self):
        self.assertRaisesRegex(ValueError, "unencrypted", holdfast.Client, "8001,db2", token="t")
        self.assertRaisesRegex(ValueError, "visible", holdfast.Client, "[::1]", token="t\r\nA: b")
        self.assertRaisesRegex(ValueError, "invalid endpoint", holdfast.Client, "ftp://db1")
        self.assertRaisesRegex(
            ValueError,
            "^key must be the name of a file[^-]*$",
            holdfast.Client,
            cert="/dev/null",
            key="-----BEGIN PRIVATE KEY-----",
        )
        self.assertRaisesRegex(ValueError, r"'http://\.\.\.@db1'", holdfast.Client, "http://ann:secret@db1")


if __name__ == "__main__":
    main()
