#!/usr/bin/env python3
"""Locks: one holder at a time, tokens that only grow, waiters in order; and `holdfast lock`, which runs a command with
one."""

import base64
import contextlib
import itertools
import json
import os
import pathlib
import select
import shlex
import signal
import subprocess
import sys
import threading
import time
import unittest
import urllib.parse

from support import ram_disk
from support.auth import ROOT, make_token, root_file, set_role
from support.cluster import (
    HANG_S,
    PATIENT,
    PROGRAM,
    STABLE_LEADER,
    Cluster,
    SharedCluster,
    ask,
    holdfast,
    main,
    wait_for,
)

setUpModule = ram_disk.use_in_module


# Prints its parent's pid, and then the name of each signal.
REPORTER = """
import os, signal
awaited = {signal.SIGINT, signal.SIGUSR1, signal.SIGUSR2, signal.SIGTERM}
awaited = {number for number in awaited if signal.getsignal(number) != signal.SIG_IGN}
signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
os.write(1, b"%d\\n" % os.getppid())
while info := signal.sigtimedwait(awaited, 300):
    os.write(1, signal.Signals(info.si_signo).name.encode() + b"\\n")
"""
REPORT = shlex.join([sys.executable, "-c", REPORTER])


def take(node, name, value, ttl="5m", wait=None):
    query = f"?ttl={ttl}" + (f"&wait={wait}" if wait else "")
    return node.request("POST", f"/locks/{urllib.parse.quote(name, '')}{query}", json.dumps({"value": value}))


def release(node, name, response):
    return node.request("DELETE", f"/locks/{urllib.parse.quote(name, '')}?lease={response.json()['lease']}")


def etcd(node, path, **fields):
    return node.request("POST", "/v3/" + path, json.dumps(fields)).json()


def b64(text):
    return base64.b64encode(text.encode()).decode()


def newest(node, prefix):
    """The highest revision of its keys.  Each request for a lock writes its key, also a repeated one."""
    return max((kv["revision"] for kv in node.request("GET", f"/kv?prefix={prefix}").json()["kvs"]), default=0)


class Locks(SharedCluster):
    def waiters(self, name):
        return [waiter["value"] for waiter in self.cluster.nodes[0].request("GET", f"/locks/{name}").json()["waiters"]]

    def test_only_one_client_holds_a_lock_at_a_time(self):
        nodes = self.cluster.nodes
        first = take(nodes[0], "a/b c", "one")
        self.assertEqual(first.status, 200)
        self.assertEqual(first.json()["key"], "a/b c/" + first.json()["lease"])
        self.assertEqual(nodes[1].get(first.json()["key"]).body, b"one")
        refused = take(nodes[1], "a/b c", "two")
        self.assertEqual((refused.status, refused.code(), refused.json()["error"]["holder"]), (409, "locked", "one"))
        self.assertEqual(release(nodes[2], "a/b c", first).status, 200)
        self.assertEqual(release(nodes[2], "a/b c", first).code(), "no_such_lease")
        second = take(nodes[2], "a/b c", "two")
        self.assertGreater(second.json()["token"], first.json()["token"])
        release(nodes[0], "a/b c", second)
        self.assertEqual(nodes[0].request("GET", "/kv?prefix=a/").json()["count"], 0)

    def send(self, node, path, body, headers=None):
        """Returns a connection whose request has written its key."""
        before, connection = newest(node, "both/"), node.connect()
        self.addCleanup(connection.close)
        connection.http.request("POST", path, json.dumps(body), headers or {})
        wait_for("it is queued", lambda: newest(node, "both/") > before)
        return connection.http

    def test_both_apis_share_one_queue(self):
        nodes, name = self.cluster.nodes, "both/queue"
        for lease in 0xA, -0xB:
            etcd(nodes[0], "lease/grant", ID=lease, TTL=600)
            key = etcd(nodes[0], "lock/lock", name=b64(name), lease=lease)["key"]
            state = nodes[1].request("GET", f"/locks/{name}").json()
            self.assertEqual((take(nodes[1], name, "").code(), state["key"]), ("locked", f"{name}/{lease:x}"))
            second = self.send(nodes[1], f"/locks/{name}?ttl=5m&wait=5m", {"value": "rest"})
            third = self.send(nodes[2], "/v3/election/campaign", {"name": b64(name), "value": b64("etcd")})
            self.assertEqual(self.waiters(name), ["rest", "etcd"])
            etcd(nodes[0], "lock/unlock", key=key)
            held = json.load(second.getresponse())
            released = nodes[0].request("DELETE", f"/locks/{name}?lease={held['lease']}").json()
            won = json.load(third.getresponse())
            self.assertTrue(state["token"] < held["token"] < int(won["leader"]["rev"]))
            self.assertGreaterEqual(int(won["header"]["revision"]), released["revision"])
            etcd(nodes[0], "election/resign", leader=won["leader"])

    def test_a_waiter_whose_lease_ends_is_told_while_the_lock_is_held(self):
        """Its next renewal, its next poll and its deadline are all later than the test would wait."""
        node, name = self.cluster.followers()[0], "both/dead"
        holders = [node.request("POST", f"/locks/{name}?ttl=1h&limit=2") for _ in range(2)]
        for query in "", "&poll=5m", "&limit=2":
            waiter = self.send(node, f"/locks/{name}?ttl=1h&wait=5m{query}", {})
            entry = max(node.request("GET", f"/kv?prefix={name}/").json()["kvs"], key=lambda kv: kv["revision"])
            self.assertEqual(node.request("DELETE", f"/leases/{entry['lease']}").status, 200)
            error = json.load(waiter.getresponse())["error"]
            self.assertEqual(error["code"], "locked")
            self.assertIn("its lease has ended", error["message"])
        for holder in holders:
            self.assertEqual(release(node, name, holder).status, 200)

    def test_a_lock_has_no_more_holders_than_any_of_them_allows(self):
        nodes = self.cluster.nodes

        def try_with(name, *limits):
            return [
                nodes[i % 3].request("POST", f"/locks/{name}?ttl=1h&limit={limit}").status
                for i, limit in enumerate(limits)
            ]

        self.assertEqual(try_with("exclusive", 1, 2, 256), [200, 409, 409])
        etcd(nodes[0], "lock/lock", name=b64("of-etcd"))
        self.assertEqual(try_with("of-etcd", 2), [409])
        self.assertEqual(try_with("both/mixed", 3, 1, 2, 3), [200, 409, 200, 409])
        waiter = self.send(nodes[1], "/locks/both/mixed?ttl=1h&wait=5m&limit=4", {})
        state = nodes[2].request("GET", "/locks/both/mixed").json()
        entries = [state, *state["other_holders"]], state["waiters"]
        self.assertEqual([[entry["limit"] for entry in each] for each in entries], [[3, 2], [4]])
        nodes[0].request("DELETE", f"/locks/both/mixed?lease={state['other_holders'][0]['lease']}")
        self.assertEqual(waiter.getresponse().status, 200)

    def test_a_refused_try_writes_nothing(self):
        node = self.cluster.followers()[0]
        token = take(node, "tried", "holder").json()["token"]
        self.assertEqual({take(node, "tried", "").code() for _ in range(5)}, {"locked"})
        self.assertEqual(take(node, "untried", "").json()["token"], token + 1)

    def test_a_release_with_another_name_ends_no_lease(self):
        node = self.cluster.nodes[0]
        unused = ask(node, "POST", "/leases", {"ttl": "5m"}).json()["lease"]
        for lease in unused, take(node, "right", "").json()["lease"]:
            self.assertEqual(node.request("DELETE", f"/locks/wrong?lease={lease}").code(), "no_such_lease")
            node.put("after", b"the end of the lease would be applied")
            self.assertEqual(node.request("GET", f"/leases/{lease}").status, 200)

    def test_the_id_of_a_lease_speaks_only_for_its_own_lock(self):
        node = self.cluster.nodes[0]
        held = node.request("POST", "/locks/pool?ttl=1h&limit=3").json()
        etcd(node, "lock/lock", name=b64("borrowed"), lease=int(held["lease"], 16))
        self.assertEqual(node.request("POST", "/locks/borrowed?limit=2").code(), "locked")
        detached = take(node, "detached", "").json()
        node.put(detached["key"], b"without a lease")
        chosen = f"{int(etcd(node, 'lease/grant', ID=0x2001234567890ABC, TTL=600)['ID']):x}"
        for lease in detached["lease"], chosen:
            self.assertEqual(node.request("DELETE", f"/locks/wrong?lease={lease}").code(), "no_such_lease")
            node.put("after", b"the end of the lease would be applied")
            self.assertEqual(node.request("GET", f"/leases/{lease}").status, 200)

    def test_a_node_that_catches_up_grants_no_lock_that_its_waiter_has_lost(self):
        for name, path in ("both/revoked", "/leases/{lease}"), ("both/deleted", "/kv/{key}"):
            leader, follower = self.cluster.wait_ready(), self.cluster.followers()[0]
            holder = take(leader, name, "first")
            waiter = self.send(follower, f"/locks/{name}?ttl=1h&wait=5m", {})
            # The follower must have seen the waiter wait.  It answers a later request for the lock only after that.
            wait_for(
                "the waiter is parked", lambda node=follower: ask(node, "GET", "/stats").json()["state"]["watches"]
            )
            self.assertEqual(take(follower, name, "later").status, 409)
            follower.pause()
            try:
                release(leader, name, holder)
                lost = leader.request("GET", f"/locks/{name}").json()
                for _ in range(12):
                    leader.put("backlog", bytes(900_000))
                self.assertEqual(leader.request("DELETE", path.format(**lost)).status, 200)
                self.assertEqual(take(leader, name, "next").status, 200)
            finally:
                follower.resume()
            self.assertEqual(waiter.getresponse().status, 409)

    def test_a_release_leaves_the_other_locks_of_a_lease(self):
        node, names = self.cluster.nodes[0], ("session/a", "session/b")
        lease = int(etcd(node, "lease/grant", TTL=600)["ID"])
        for name in names:
            etcd(node, "lock/lock", name=b64(name), lease=lease)
        for name in names:
            self.assertEqual(take(node, name, "early").status, 409)
            self.assertEqual(node.request("DELETE", f"/locks/{name}?lease={lease:016x}").status, 200)
            self.assertEqual(take(node, name, "next").status, 200)
        wait_for("the unused lease ends", lambda: node.request("GET", f"/leases/{lease:016x}").status == 404)

    def test_data_and_nested_locks_do_not_block_a_lock(self):
        node = self.cluster.nodes[0]
        inner = take(node, "nest/x", "inner").json()
        for key, query in ("0", ""), ("1", "?ttl=5m"), ("2", "?lease=" + inner["lease"]), ("0" + inner["lease"], ""):
            self.assertEqual(node.put("nest/" + key, b"data", query).status, 200)
        self.assertEqual(etcd(node, "lease/grant", ID=1, TTL=600)["ID"], "1")  # nest/1 names it by chance
        self.assertFalse(self.held("nest"))
        self.assertEqual(
            [take(node, name, name).status for name in ("nest", "nest/", "nest/y", "nest")], [200, 200, 200, 409]
        )
        self.assertEqual(take(node, "nest", "", wait="100ms").json()["error"]["holder"], "nest")
        self.assertEqual(self.waiters("nest"), [])

    def test_an_overwritten_key_holds_the_lock_until_its_lease_ends(self):
        node = self.cluster.nodes[0]
        other = ask(node, "POST", "/leases", {"ttl": "5m"}).json()["lease"]
        holders = {
            "rest": lambda name, _: take(node, name, "first").json()["key"],
            "lock": lambda name, lease: etcd(node, "lock/lock", name=b64(name), lease=lease) and f"{name}/{lease:x}",
            "election": lambda name, lease: (
                etcd(node, "election/campaign", name=b64(name), lease=lease) and f"{name}/{lease:x}"
            ),
        }
        writes = {
            "put": lambda key: node.put(key, b"x"),
            "lease": lambda key: node.put(key, b"x", "?lease=" + other),
            "ttl": lambda key: node.put(key, b"x", "?ttl=5m"),
            "txn": lambda key: etcd(node, "kv/txn", success=[{"request_put": {"key": b64(key), "value": b64("x")}}]),
        }
        waiters = []
        for (api, hold), (how, write) in itertools.product(holders.items(), writes.items()):
            name = f"both/{api}-{how}"
            key = hold(name, int(etcd(node, "lease/grant", TTL=600)["ID"]))
            before = node.request("GET", f"/locks/{name}").json()
            waiter = self.send(node, f"/locks/{name}?ttl=5m&wait=5m", {"value": "next"})
            write(key)
            with self.cluster.client() as db:
                db.revert(prefix=name + "/", to=before["token"] - 1)
            self.assertEqual(take(node, name, "second").json()["error"]["holder"], "x", name)
            after = node.request("GET", f"/locks/{name}").json()
            self.assertEqual(
                [after[field] for field in ("key", "token", "lease")], [key, before["token"], before["lease"]]
            )
            self.assertEqual(self.waiters(name), ["next"])
            waiters.append((name, before["lease"], waiter))
        for i, (name, lease, waiter) in enumerate(waiters):
            self.assertEqual(select.select([waiter.sock], [], [], 0)[0], [], name)
            self.assertEqual(
                node.request("DELETE", f"/leases/{lease}" if i % 3 else f"/locks/{name}?lease={lease}").status, 200
            )
        self.assertEqual({waiter.getresponse().status for _, _, waiter in waiters}, {200})

    def test_a_repeated_request_does_not_pass_on_a_lock_whose_key_was_overwritten(self):
        node, request = self.cluster.nodes[0], ("POST", "/locks/replaced?ttl=5m", None, "replaced")
        first = ask(node, *request).json()
        node.put(first["key"], b"without a lease")
        self.assertEqual(ask(node, *request).json(), first)
        node.put(first["key"], b"without a lease")
        self.assertIn(
            "expired", etcd(node, "lock/lock", name=b64("replaced"), lease=int(first["lease"], 16))["message"]
        )
        self.assertEqual(node.request("GET", "/locks/replaced").json()["token"], first["token"])

    def test_a_copy_that_gives_up_leaves_the_lock_to_the_copy_that_got_it(self):
        """The later copy's node is paused, so it gives up before it sees the release."""
        leader, follower = self.cluster.wait_ready(), self.cluster.followers()[0]
        lease = etcd(leader, "lease/grant", TTL=600)["ID"]
        wait = "6s"  # the node must be paused by then; a stall of this length would also cause an election
        for name, path, body in (
            ("both/rest", "/locks/both/rest?ttl=5m&wait={}", {"value": ""}),
            ("both/etcd", "/v3/lock/lock", {"name": b64("both/etcd"), "lease": lease}),
        ):
            with self.subTest(name):
                holder = take(leader, name, "holder")
                first, copy = (
                    self.send(node, path.format(limit), body, {"Idempotency-Key": name})
                    for node, limit in ((leader, "5m"), (follower, wait))
                )
                follower.pause()
                if name == "both/rest":
                    take(leader, name, "outlasts the copy", wait=wait)
                else:
                    follower.process.ended_by_us = True
                    follower.process.terminate()
                leader.put("backlog", bytes(1 << 20))
                release(leader, name, holder)
                status = first.getresponse().status
                follower.resume()
                copy.getresponse()
                if name == "both/etcd":
                    follower.process.wait(HANG_S)
                    follower.start()
                    self.cluster.wait_ready()
                self.assertEqual((status, take(leader, name, "second").status), (200, 409))

    def test_waiters_are_served_in_order(self):
        nodes, served, threads = self.cluster.nodes, [], []
        response = take(nodes[0], "queue", "first")

        def wait_and_pass_on(i):
            own = take(nodes[i % 3], "queue", str(i), wait="5m")
            served.append((i, own.status, own.json().get("token")))
            release(nodes[(i + 1) % 3], "queue", own)

        for i in range(8):
            threads.append(threading.Thread(target=wait_and_pass_on, args=[i]))
            threads[-1].start()

            wait_for("the next one waits", lambda: len(self.waiters("queue")) == i + 1)
        self.assertEqual(self.waiters("queue"), [str(i) for i in range(8)])
        self.assertEqual(take(nodes[1], "queue", "late", wait="200ms").code(), "locked")
        self.assertEqual(self.waiters("queue"), [str(i) for i in range(8)])
        release(nodes[0], "queue", response)
        for thread in threads:
            thread.join()
        self.assertEqual([(i, status) for i, status, _ in served], [(i, 200) for i in range(8)])
        self.assertEqual(sorted(token for _, _, token in served), [token for _, _, token in served])

    def test_a_long_queue_advances_past_a_disconnected_waiter(self):
        node = self.cluster.nodes[0]
        holder, waiters = take(node, "long", "first", ttl="5m"), [node.connect() for _ in range(2)]
        for i, waiter in enumerate(waiters):
            self.addCleanup(waiter.close)
            waiter.http.request("POST", "/locks/long?ttl=5m&wait=5m", json.dumps({"value": str(i)}))
            wait_for("it waits", lambda n=i + 1: len(self.waiters("long")) == n)
        waiters[0].close()
        wait_for("the first has left the queue", lambda: self.waiters("long") == ["1"])
        later = [{"type": "set", "key": f"long/!{i}", "value": ""} for i in range(1010)]
        self.assertEqual(node.request("POST", "/batch", json.dumps({"operations": later})).status, 200)
        self.assertEqual((self.waiters("long"), take(node, "long", "").json()["error"]["holder"]), (["1"], "first"))
        release(node, "long", holder)
        self.assertEqual(waiters[1].http.getresponse().status, 200)

    def queue_up(self, node, name, value, queue, limit=1):
        """A connection that waits, with its value as idempotency key."""
        waiter, before = node.connect(), newest(node, name + "/")
        self.addCleanup(waiter.close)
        path = f"/locks/{name}?ttl=5m&wait=5m" + (f"&limit={limit}" if limit > 1 else "")
        waiter.http.request("POST", path, json.dumps({"value": value}), {"Idempotency-Key": value})
        wait_for("it waits", lambda: newest(node, name + "/") > before and self.waiters(name) == queue)
        return waiter

    def test_a_disconnected_waiter_keeps_its_position_only_if_it_retries(self):
        nodes = self.cluster.nodes
        holder = take(nodes[0], "retry", "first", ttl="5m")
        broken = self.queue_up(nodes[0], "retry", "back", ["back"])
        gone = self.queue_up(nodes[0], "retry", "gone", ["back", "gone"])
        again = self.queue_up(nodes[1], "retry", "back", ["back", "gone"])
        broken.close()
        gone.close()
        wait_for("one has left the queue", lambda: self.waiters("retry") == ["back"])
        release(nodes[0], "retry", holder)
        self.assertEqual(again.http.getresponse().status, 200)

    def test_a_retry_without_wait_withdraws_a_request(self):
        nodes = self.cluster.nodes
        holder = take(nodes[0], "withdraw", "first", ttl="5m")
        self.queue_up(nodes[0], "withdraw", "early", ["early"])
        late = self.queue_up(nodes[0], "withdraw", "late", ["early", "late"])

        def withdraw(value):
            return nodes[1].request(
                "POST", "/locks/withdraw?ttl=5m", json.dumps({"value": value}), {"Idempotency-Key": value}
            )

        self.assertEqual(withdraw("early").code(), "locked")
        self.assertEqual(self.waiters("withdraw"), ["late"])
        release(nodes[0], "withdraw", holder)
        self.assertEqual(json.load(late.http.getresponse()), withdraw("late").json())

    def test_a_waiter_that_has_retried_can_leave_behind_any_holder(self):
        node, other = self.cluster.nodes[:2]
        waiting = []
        for api, is_overwritten, limit, how in itertools.product(
            ("rest", "etcd"), (False, True), (1, 2), ("withdraws", "disconnects")
        ):
            name = f"left-{api}-{is_overwritten}-{limit}-{how}"
            if api == "rest":
                key = take(node, name, "holder").json()["key"]
            else:
                lease = etcd(node, "lease/grant", TTL=600)["ID"]
                key = base64.b64decode(etcd(node, "lock/lock", name=b64(name), lease=lease)["key"]).decode()
            if is_overwritten:
                node.put(key, b"without a lease")
            attempts = [self.queue_up(at, name, name, [name], limit) for at in (node, other)]
            if how == "withdraws":
                path = f"/locks/{name}?ttl=5m" + (f"&limit={limit}" if limit > 1 else "")
                self.assertEqual(ask(other, "POST", path, {"value": name}, name).code(), "locked")
                self.assertTrue(is_overwritten or self.waiters(name) == [], name)
            else:
                for attempt in attempts:
                    attempt.close()
            waiting.append((name, key))
        for name, key in waiting:
            wait_for(f"{name} has left", lambda name=name: self.waiters(name) == [])
            self.assertEqual(node.request("GET", f"/locks/{name}").json()["key"], key)

    def test_waiters_that_have_retried_can_all_disconnect_together(self):
        """The entry ahead of each is gone by the time that it leaves."""
        node, values, attempts = self.cluster.nodes[0], [f"together{i}" for i in range(6)], []
        take(node, "together", "holder")
        for i, value in enumerate(values):
            attempts += [self.queue_up(node, "together", value, values[: i + 1]) for _ in range(2)]
        for attempt in attempts:
            attempt.close()
        wait_for("all have left", lambda: self.waiters("together") == [])

    def test_a_copy_that_disconnects_leaves_the_lock_to_the_copy_that_got_it(self):
        node = self.cluster.nodes[0]
        for is_overwritten in False, True:
            name = f"kept-{is_overwritten}"
            holder = take(node, name, "holder").json()
            if is_overwritten:
                node.put(holder["key"], b"without a lease")
            first, copy = (self.queue_up(node, name, name, [name]) for _ in range(2))
            # This waiter's departure shows that the copy has had the time to leave.
            last = self.queue_up(node, name, name + "-last", [name, name + "-last"])
            copy.close()
            node.request("DELETE", "/leases/" + holder["lease"])
            response = first.http.getresponse()
            last.close()
            wait_for("the last has left", lambda name=name: self.waiters(name) == [])
            state = node.request("GET", f"/locks/{name}").json()
            self.assertEqual(state.get("token"), json.load(response).get("token"))

    def test_an_expired_holder_loses_the_lock(self):
        nodes = self.cluster.nodes

        def take_briefly():
            """The request may fail if it takes longer than the ttl."""
            began = time.monotonic()
            response = take(nodes[0], "gone", "first", ttl="1s", wait="5m")
            self.assertTrue(response.status == 200 or time.monotonic() - began > 0.99, response)
            return response.status == 200 and (began, response)

        begun, first = wait_for("the lock is granted within its ttl", take_briefly)
        second = take(nodes[1], "gone", "second", wait="5m")
        self.assertEqual(second.status, 200)
        self.assertGreaterEqual(time.monotonic() - begun, 1.0)
        self.assertGreater(second.json()["token"], first.json()["token"])
        release(nodes[1], "gone", second)

    # ---- the command

    def command(self, *arguments):
        endpoints = ",".join(f"127.0.0.1:{node.http_port}" for node in self.cluster.nodes)
        return [PROGRAM, "--endpoints=" + endpoints, "--timeout=60s", *arguments]

    def run_command(self, *arguments):
        return subprocess.run(self.command(*arguments), capture_output=True, text=True, check=False, timeout=HANG_S)

    def start_command(self, *arguments, **options):
        process = subprocess.Popen(self.command(*arguments), stdout=subprocess.PIPE, text=True, **options)
        self.addCleanup(process.stdout.close)
        self.addCleanup(process.kill)
        return process

    def held(self, name):
        return self.cluster.nodes[0].request("GET", f"/locks/{name}").json()["held"]

    def test_the_command_takes_the_longest_name(self):
        done = self.run_command("lock", "é" * 4080, "--", "true")
        self.assertEqual(done.returncode, 0, done.stderr)
        done = self.run_command("lock", "n" * 8161, "--", "true")
        self.assertEqual(done.returncode, 2)
        self.assertIn("1 to 8160 bytes", done.stderr)

    def test_a_command_runs_with_the_lock(self):
        done = self.run_command("lock", "run", "--value=me", "--", "sh", "-c", "echo $HOLDFAST_LOCK_TOKEN; exit 7")
        self.assertEqual(done.returncode, 7, done)
        self.assertGreater(int(done.stdout), 1)
        self.assertFalse(self.held("run"))
        self.assertEqual(self.run_command("lock", "run", "--", "/nothing/here").returncode, 127)
        response = take(self.cluster.nodes[0], "run", "other")
        for wait in "--wait=200ms", "--wait=0":
            done = self.run_command("lock", "run", wait, "--", "true")
            self.assertEqual(done.returncode, 1, done)
        self.assertIn('the holder is "other"', done.stderr)
        release(self.cluster.nodes[0], "run", response)

    def test_an_interrupted_command_leaves_the_queue_or_unlocks(self):
        for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT:
            holder = self.start_command("lock", "interrupt", "--ttl=5m")
            holder.stdout.readline()
            waiter = self.start_command("lock", "interrupt", "--ttl=5m", "--", "echo", "ran")
            wait_for("it waits", lambda: self.waiters("interrupt"))
            waiter.send_signal(number)
            self.assertEqual((waiter.wait(HANG_S), waiter.stdout.read()), (-number, ""))
            self.assertEqual(self.waiters("interrupt"), [])
            holder.send_signal(number)
            self.assertEqual(holder.wait(HANG_S), 0)
            self.assertFalse(self.held("interrupt"))

    def test_ctrl_c_releases_the_lock_and_stops_a_calling_script(self):
        """A shell continues its script unless the interrupted program dies of SIGINT."""
        for script, status in (
            ("echo; exec sleep 300", -signal.SIGINT),
            ("trap 'exit 130' INT; echo; while :; do sleep 0.1; done", 130),
        ):
            holder = self.start_command("lock", "ctrl-c", "--ttl=5m", "--", "sh", "-c", script)
            holder.stdout.readline()
            holder.send_signal(signal.SIGINT)
            self.assertEqual(holder.wait(HANG_S), status)
            self.assertFalse(self.held("ctrl-c"))

    def test_a_lock_that_is_granted_during_the_interrupt_is_released(self):
        node = self.cluster.nodes[0]
        holder = take(node, "crossed", "first", ttl="5m")
        waiter = self.start_command("lock", "crossed", "--ttl=5m", "--", "echo", "ran")
        wait_for("it waits", lambda: self.waiters("crossed"))
        waiter.send_signal(signal.SIGSTOP)
        release(node, "crossed", holder)
        wait_for("it has the lock", lambda: self.held("crossed"))
        waiter.terminate()
        waiter.send_signal(signal.SIGCONT)
        self.assertEqual((waiter.wait(HANG_S), waiter.stdout.read()), (-signal.SIGTERM, ""))
        self.assertFalse(self.held("crossed"))

    def test_the_command_gets_its_arguments(self):
        done = self.run_command("lock", "words", "--", "echo", "a", "-mode=b", "c")
        self.assertEqual(done.stdout, "a -mode=b c\n")

    def start_family(self, name, ttl="12s", **options):
        """Also returns the /proc entry of a grandchild that is hard to end."""
        script = """setsid sh -c 'trap "" TERM; echo $$; exec sleep 300' & wait"""
        process = self.start_command("lock", name, f"--ttl={ttl}", "--", "sh", "-c", script, **options)
        return process, f"/proc/{int(process.stdout.readline())}"

    def test_a_signal_terminates_descendant_processes(self):
        process, grandchild = self.start_family("family")
        process.terminate()
        self.assertEqual(process.wait(HANG_S), 128 + signal.SIGTERM)
        self.assertFalse(os.path.exists(grandchild))

    def assert_ends_before_the_next_holder(self, name, entry):
        done = self.run_command("lock", name, "--", "test", "!", "-e", entry)
        self.assertEqual(done.returncode, 0, "the job still runs beside the next holder")

    def test_the_job_of_a_killed_holder_ends_before_the_next_one_starts(self):
        for kill in os.kill, os.killpg:
            with self.subTest(kill=kill.__name__):
                process, grandchild = self.start_family("killed", ttl="5s", process_group=0)
                kill(process.pid, signal.SIGKILL)
                self.assert_ends_before_the_next_holder("killed", grandchild)

    def test_the_job_of_a_frozen_holder_ends_with_its_lock(self):
        process, grandchild = self.start_family("frozen", ttl="5s")
        process.send_signal(signal.SIGSTOP)
        wait_for("the job ends", lambda: not os.path.exists(grandchild))
        process.send_signal(signal.SIGCONT)
        self.assertEqual(process.wait(HANG_S), 3)

    def test_the_job_ends_if_its_keeper_is_killed(self):
        script = """setsid sh -c 'trap "" TERM; echo $0 $$; exec sleep 300' $PPID & wait"""
        process = self.start_command("lock", "keeper", "--ttl=5m", "--", "sh", "-c", script)
        keeper, grandchild = map(int, process.stdout.readline().split())
        os.kill(keeper, signal.SIGKILL)
        self.assert_ends_before_the_next_holder("keeper", f"/proc/{grandchild}")
        self.assertEqual(process.wait(HANG_S), 128 + signal.SIGKILL)

    def test_a_job_outlives_the_first_time_to_live(self):
        self.assertEqual(self.run_command("lock", "long", "--ttl=5s", "--", "sleep", "6").returncode, 0)

    def test_a_command_can_signal_the_holder_as_its_parent(self):
        done = self.run_command("lock", "parent", "--", "sh", "-c", "kill $PPID; exec sleep 300")
        self.assertEqual(done.returncode, 128 + signal.SIGTERM)

    def start_reporter(self, name):
        """Also returns the keeper's pid."""
        process = self.start_command("lock", name, "--ttl=5m", "--", sys.executable, "-c", REPORTER)
        self.addCleanup(process.wait, HANG_S)
        self.addCleanup(process.send_signal, signal.SIGHUP)
        return process, int(process.stdout.readline())

    def test_a_descendant_gets_one_signal_if_the_command_dies_first(self):
        """The shell waits until its child has taken a Ctrl-C, or else a second one could merge with it."""
        for number, on_terminal, start, expected in (
            (signal.SIGTERM, False, "", "SIGTERM"),
            (signal.SIGINT, False, "env --default-signal=INT", "SIGINT"),
            (signal.SIGINT, True, "env --default-signal=INT", "SIGINT"),
            (signal.SIGINT, True, "env --default-signal=INT setsid", "SIGTERM"),
            (signal.SIGINT, True, "", "SIGTERM"),  # a background command ignores SIGINT
        ):
            with self.subTest(signal=number.name, on_terminal=on_terminal, start=start):
                ours, theirs = os.openpty()
                self.addCleanup(os.close, ours)
                self.addCleanup(os.close, theirs)
                script = f"trap 'read line; exit 1' INT TERM; {start} {REPORT} & wait"
                with subprocess.Popen(
                    [
                        "setsid",
                        *["--ctty"] * on_terminal,
                        *self.command("lock", "single", "--ttl=5m", "--", "sh", "-c", script),
                    ],
                    stdin=theirs,
                    stdout=subprocess.PIPE,
                    text=True,
                ) as process:
                    process.stdout.readline()
                    if on_terminal:
                        os.write(ours, b"\x03")
                    else:
                        process.send_signal(number)
                    received = process.stdout.readline() if expected == "SIGINT" else ""
                    os.write(ours, b"\n")
                    self.assertEqual((received + process.stdout.read()).split(), [expected])

    def test_killing_holdfast_by_name_spares_the_keeper(self):
        keeper = pathlib.Path(f"/proc/{self.start_reporter('named')[1]}")
        self.assertEqual((keeper / "comm").read_bytes(), b"job-keeper\n")
        self.assertEqual((keeper / "cmdline").read_bytes().rstrip(b"\0"), b"job-keeper")
        if os.geteuid() != 0:
            self.assertRaises(PermissionError, (keeper / "exe").readlink)

    def test_the_command_has_the_terminal_and_its_job_control(self):
        ours, theirs = os.openpty()
        self.addCleanup(os.close, ours)
        job = shlex.join(self.command("lock", "tty", "--ttl=5m", "--", "sh", "-c", "echo ready; exec sed s/^/got-/"))
        script = f'set -m; {job}; echo "stopped $?"; fg >/dev/null'
        shell = subprocess.Popen(["bash", "-c", script], preexec_fn=lambda: os.login_tty(theirs))
        self.addCleanup(shell.wait)
        self.addCleanup(shell.kill)
        os.close(theirs)
        for typed, shown in (b"", b"ready"), (b"a\n", b"got-a"), (b"\x1a", b"stopped 148"), (b"b\n", b"got-b"):
            os.write(ours, typed)
            screen = b""
            while shown not in screen:
                self.assertTrue(select.select([ours], [], [], HANG_S)[0], (shown, screen))
                screen += os.read(ours, 4096)
        os.write(ours, b"\x03")
        self.assertIn(shell.wait(HANG_S), (-signal.SIGINT, 128 + signal.SIGINT))
        self.assertFalse(self.held("tty"))

    def test_losing_the_lock_terminates_descendant_processes_even_if_output_blocks(self):
        unread, full = os.pipe2(os.O_NONBLOCK)
        for end in unread, full:
            self.addCleanup(os.close, end)
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(full, bytes(4096))
        os.set_blocking(full, True)
        process, grandchild = self.start_family("orphans", stderr=full)
        alone = subprocess.Popen(self.command("lock", "alone"), stdout=full, stderr=full)
        self.addCleanup(alone.kill)
        wait_for("it renews the lock, and prints the token", lambda: len(os.listdir(f"/proc/{alone.pid}/task")) >= 3)
        self.revoke("orphans")
        self.revoke("alone")
        self.assertEqual([each.wait(HANG_S) for each in (process, alone)], [3, 3])
        self.assertFalse(os.path.exists(grandchild))

    def test_the_command_is_suspended_with_its_holder(self):
        process, grandchild = self.start_family("suspended", process_group=0)

        def stopped():
            return {
                ") T " in pathlib.Path(entry, "stat").read_text("utf-8")
                for entry in (grandchild, f"/proc/{process.pid}")
            }

        for number in signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU:
            process.send_signal(number)
            wait_for("both stop", lambda: stopped() == {True})
            process.send_signal(signal.SIGCONT)
            wait_for("both continue", lambda: stopped() == {False})
        process.terminate()
        self.assertEqual(process.wait(HANG_S), 128 + signal.SIGTERM)

    def test_signals_reach_the_command(self):
        process = self.start_command(
            "lock", "signals", "--", "sh", "-c", "trap 'exit 9' TERM; echo ready; while :; do sleep 0.05; done"
        )
        self.assertEqual(process.stdout.readline(), "ready\n")
        process.send_signal(signal.SIGTERM)
        self.assertEqual(process.wait(HANG_S), 9)
        self.assertFalse(self.held("signals"))

    def test_holders_notice_that_their_key_is_gone(self):
        with self.cluster.client() as db:
            changes = (
                db.delete,
                lambda key: db.put(key, "without a lease"),
                lambda key: db.batch([holdfast.op.delete(key), holdfast.op.put(key, "again", lease=key[-16:])]),
            )
            script = "trap '' TERM; echo $HOLDFAST_LOCK_KEY; exec sleep 300"
            holders = [
                (
                    self.start_command("lock", f"lost/c{i}", "--ttl=1h", "--", "sh", "-c", script),
                    db.lock(f"lost/python{i}", ttl=3600),
                )
                for i in range(len(changes))
            ]
            for change, (process, lock) in zip(changes, holders):
                lock.acquire()
                change(lock.key)
                change(process.stdout.readline().strip())
            for process, lock in holders:
                self.assertEqual((process.wait(HANG_S), lock.wait_lost(HANG_S)), (3, True))

    def test_import_and_revert_neither_break_nor_revive_locks(self):
        with self.cluster.client() as db, db.lock("kept/held", ttl=600), db.lease(600) as lease:
            db.put("kept/leader", "a lock of another layout", lease=lease.id)
            with db.lock("kept/released", ttl=600), db.lock("kept/next", ttl=600):
                then = db.batch([holdfast.op.put(key, "old") for key in ("kept/a", "kept/z")]).revision
                export = self.run_command("export", "--prefix=kept/").stdout
            with db.lock("kept/next", ttl=600):
                locks = db.list("kept/")[1:-1]
                for restore in (
                    lambda: db.revert(prefix="kept/", to=then),
                    lambda: self.assertIn("skipped 4 ", self.partial_import(export)),
                ):
                    db.batch([holdfast.op.put("kept/a", "new"), holdfast.op.delete("kept/z")])
                    restore()
                    first, *others, last = db.list("kept/")
                    self.assertEqual((first.text, others, last.text), ("old", locks, "old"))

    def partial_import(self, export):
        done = subprocess.run(self.command("import", "-"), input=export, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 1, done)
        return done.stderr

    def test_an_import_skips_keys_that_have_a_lease_by_now(self):
        with self.cluster.client() as db, db.lease(600) as lease:
            keys = [
                (f"since/{kind}/{size}", size, options)
                for size in (1, 600_000)
                for kind, options in (("lease", {"lease": lease.id}), ("ttl", {"ttl": 600}), ("plain", {}))
            ]
            for key, size, _ in keys:
                db.put(key, "x" * size)
            export = self.run_command("export", "--prefix=since/").stdout
            for key, _, options in keys:
                db.put(key, "live", **options)
            said = self.partial_import(export)
            self.assertIn("skipped 4 leased keys", said)
            self.assertEqual([key for key, _, _ in keys if f'"{key}"' in said], [key for key, _, more in keys if more])
            self.assertEqual(
                [item.key for item in db.list("since/") if item.text != "live"], ["since/plain/1", "since/plain/600000"]
            )

    def revoke(self, name):
        lease = self.cluster.nodes[0].request("GET", f"/locks/{name}").json()["lease"]
        self.assertEqual(self.run_command("lease", "revoke", lease).returncode, 0)

    def test_lease_subcommands_work(self):
        lease = self.run_command("lease", "grant", "30m").stdout.strip()
        self.assertIn("30m", self.run_command("lease", "keepalive", lease).stdout)
        self.assertEqual(self.run_command("put", "by-lease", "1", "--lease=" + lease).returncode, 0)
        self.assertEqual(self.run_command("put", "by-time", "1", "--ttl=1h").returncode, 0)
        self.assertEqual(self.cluster.nodes[0].get("by-time", "").json()["lease_ttl_ms"], 3600_000)
        self.assertIn(lease, self.run_command("lease", "list").stdout)
        self.assertEqual(self.run_command("lease", "revoke", lease).stdout, "revoked, with 1 key\n")
        self.assertEqual(self.run_command("lease", "keepalive", lease).returncode, 1)
        self.assertEqual(self.run_command("lease", "keepalive", "x").returncode, 2)


class Failures(unittest.TestCase):
    """A waiter that gets an error, or gives up, does not block the queue.

    Where a request has only a second or two to get into the queue, no disk is involved."""

    def queue(self, node):
        return ask(node, "GET", "/kv?count_only").json()["count"] - 1  # without "ready"

    def begin(self, node, path, body, size, headers=None):
        """Sends a request, and waits until it has written its key."""
        revision = node.request("GET", "/kv?count_only").json()["revision"]
        connection = node.connect()
        self.addCleanup(connection.close)
        connection.http.request("POST", path, json.dumps(body), headers or {})
        wait_for("it is queued", lambda: node.request("GET", "/kv?count_only").json()["revision"] > revision)
        self.assertEqual(self.queue(node), size)
        return connection

    def begin_without_quorum(self, node, path):
        """Pauses the other nodes while a request waits behind the holder.  One whose short wait ends before that is
        sent again."""
        others = [other for other in node.cluster.nodes if other is not node]

        def attempt():
            def is_answered():
                return select.select([waiter.http.sock], [], [], 0)[0]

            wait_for("only the holder is there", lambda: node.status()["keys"] == 2)  # and "ready"
            waiter = node.connect()
            self.addCleanup(waiter.close)
            waiter.http.request("POST", path, json.dumps({"value": ""}))
            wait_for("it is queued", lambda: node.status()["keys"] == 3 or is_answered())
            for other in others:
                other.pause()
            if node.status()["keys"] == 3 and not is_answered():
                return waiter
            for other in others:
                other.resume()
            return None

        holder = ask(node, "POST", "/locks/job?ttl=1h", {"value": "holder"}, key="holder")
        self.assertEqual(holder.status, 200, holder)
        return wait_for("a request waits when the quorum is lost", attempt), others

    def test_a_node_that_stops_removes_its_waiters(self):
        for role, threads in ("leader", 0), ("follower", 2):
            with self.subTest(role), Cluster(3, f"--http-threads={threads}", environment=PATIENT) as cluster:
                leader = cluster.wait_ready()
                node, other = (leader if role == "leader" else cluster.followers()[1]), cluster.followers()[0]
                take(node, "job", "holder", ttl="1h")
                first, second = (etcd(node, "lease/grant", TTL=3600)["ID"] for _ in range(2))
                etcd(node, "lock/lock", name=b64("other"), lease=first)
                waiters = [
                    self.begin(node, "/locks/job?wait=10m&ttl=1h", {"value": ""}, 3),
                    self.begin(node, "/v3/lock/lock", {"name": b64("other"), "lease": second}, 4),
                ]
                self.assertEqual(node.stop(), 0)
                self.assertEqual([waiter.http.getresponse().status for waiter in waiters], [503, 503])
                cluster.wait_ready()
                wait_for("only the holders are left", lambda: self.queue(other) == 2)

    def test_a_waiter_that_disconnects_while_there_is_no_leader_is_removed_later(self):
        with Cluster(3, "--storage=memory", environment=STABLE_LEADER) as cluster:
            node = cluster.wait_ready()
            waiter, others = self.begin_without_quorum(node, "/locks/job?wait=1s&timeout=1s&ttl=1h")
            waiter.close()
            wait_for(
                "the request has ended",
                lambda: b"\nholdfast_http_open_requests 1\n" in node.request("GET", "/metrics").body,
            )
            wait_for("it no longer leads", lambda: node.status()["state"] != "leader")
            for other in others:
                other.resume()
            cluster.wait_ready()
            wait_for("only the holder is left", lambda: self.queue(node) == 1)

    def test_a_request_that_fails_before_its_put_commits_leaves_the_queue(self):
        with Cluster(3, "--storage=memory", environment=STABLE_LEADER) as cluster:
            node, others = cluster.wait_ready(), cluster.followers()
            before = node.request("GET", "/kv?count_only").json()["revision"]
            for other in others:
                other.pause()
            failed = node.request("POST", "/locks/job?ttl=1h&timeout=500ms", None, {"Idempotency-Key": "k"})
            for other in others:
                other.resume()
            self.assertEqual(failed.status, 504)
            wait_for("it commits", lambda: ask(node, "GET", "/kv?count_only").json()["revision"] > before)
            wait_for("it is removed", lambda: self.queue(node) == 0)
            # The delete for an unconfirmed put, which may come at any time, applies only to version 1.
            retry = ask(node, "POST", "/locks/job?ttl=1h", None, "k").json()
            self.assertEqual(node.get(retry["key"], "").json()["version"], 2)

    def test_a_waiter_whose_token_is_deleted_leaves_the_queue(self):
        cluster = Cluster(1, environment=PATIENT)
        cluster.extra, cluster.token = ("--auth", f"--root-token-file={root_file(cluster)}"), ROOT
        with cluster:
            node = cluster.wait_ready()
            set_role(node, "all", {"all": True, "access": "write"})
            token = {"Authorization": "Bearer " + make_token(node, "waiter", "all")["token"]}
            take(node, "job", "holder", ttl="1h")
            first, second = (etcd(node, "lease/grant", TTL=3600)["ID"] for _ in range(2))
            etcd(node, "lock/lock", name=b64("other"), lease=first)
            rest = "/locks/job?wait=10m&ttl=1h", {"value": ""}
            waiters = [
                self.begin(node, *rest, 3, token),
                self.begin(node, *rest, 4, {**token, "Idempotency-Key": "k"}),
                self.begin(node, "/v3/lock/lock", {"name": b64("other"), "lease": second}, 5, token),
            ]
            node.request("DELETE", "/auth/tokens/waiter")
            self.assertEqual([waiter.http.getresponse().status for waiter in waiters], [401] * 3)
            wait_for("only the holders are left", lambda: self.queue(node) == 2)

    def test_a_retried_etcd_lock_that_is_cancelled_leaves_the_queue(self):
        with Cluster(1, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            first, second = (etcd(node, "lease/grant", TTL=3600)["ID"] for _ in range(2))
            etcd(node, "lock/lock", name=b64("other"), lease=first)
            self.begin(node, "/v3/lock/lock", {"name": b64("other"), "lease": second}, 2)
            node.kill()
            node.start()
            cluster.wait_ready()
            retry = self.begin(node, "/v3/lock/lock", {"name": b64("other"), "lease": second}, 2)
            wait_for("it waits", lambda: node.request("GET", "/stats").json()["state"]["watches"] == 1)
            retry.close()
            wait_for("only the holder is left", lambda: self.queue(node) == 1)

    def test_a_reconnecting_waiter_keeps_its_position_after_compaction(self):
        with Cluster(1, "--history-size=0", "--flush-interval=100ms", environment=PATIENT) as cluster:
            node, request = cluster.wait_ready(), ("/locks/job?wait=10m&ttl=1h", {"value": "a"})
            take(node, "job", "holder", ttl="1h")
            waiter = self.begin(node, *request, 2, {"Idempotency-Key": "a"})
            queued = node.request("GET", "/locks/job").json()["waiters"]
            wait_for(
                "the history has moved on",
                lambda: (
                    node.put("ready", bytes(1 << 20))
                    and node.request(
                        "GET", f"/watch?from_revision={queued[0]['since_revision'] + 1}&wait=100ms&key=x"
                    ).status
                    == 410
                ),
            )
            closed = time.monotonic()
            waiter.close()
            wait_for("it is removed, since it does not retry", lambda: self.queue(node) == 1)
            self.assertGreater(time.monotonic() - closed, 0.99, "it had a second to retry")

    def test_a_waiter_without_a_quorum_fails_by_its_timeout_and_not_by_its_ttl(self):
        with Cluster(3, "--storage=memory", environment=STABLE_LEADER) as cluster:
            waiter, others = self.begin_without_quorum(cluster.wait_ready(), "/locks/job?wait=2s&timeout=2s&ttl=1h")
            for other in others:
                other.kill()
            self.assertIn(waiter.http.getresponse().status, (409, 503, 504))


if __name__ == "__main__":
    main()
