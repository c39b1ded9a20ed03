#!/usr/bin/env python3
"""A write with an Idempotency-Key is applied once: at any node, after a failover or a restore."""

import concurrent.futures
import os
import time
import unittest

from support.auth import ROOT, make_token, root_file, set_role
from support.cluster import PATIENT, STABLE_LEADER, Cluster, SharedCluster, ask, main, wait_for
from support.commands import output_of


def add(counter):
    return "POST", "/batch", {"operations": [{"type": "add", "key": counter}]}


def sum_of(response):
    return int(response.json()["results"][0]["value"])


class Repetitions(SharedCluster):
    def check_replayed(self, status, method, path, body=None):
        key = os.urandom(32).hex()
        first = ask(self.cluster.nodes[0], method, path, body, key)
        self.assertEqual(first.status, status, first)
        for node in self.cluster.nodes:
            ask(node, *add("between"))
            again = ask(node, method, path + "?&"["?" in path] + "timeout=9s", body, key)
            self.assertEqual((again.status, again.body), (status, first.body))
            self.assertEqual(again.headers["Idempotency-Replayed"], "true")
        return first.json()

    def test_a_retried_write_gets_the_original_response(self):
        self.check_replayed(200, "PUT", "/kv/a?ttl=1h&if_revision=0", {"value": "1"})
        self.check_replayed(200, *add("between"))
        self.check_replayed(412, "PUT", "/kv/between?if_revision=0", {"value": "1"})
        self.check_replayed(
            200, "POST", "/txn", {"if": [{"key": "a", "exists": False}], "else": [{"type": "list", "prefix": "b"}]}
        )
        self.check_replayed(200, "DELETE", "/kv/a")
        self.check_replayed(404, "DELETE", "/kv/a")
        self.check_replayed(200, "DELETE", "/kv?prefix=b")
        lease = self.check_replayed(201, "POST", "/leases", {"ttl": "1h"})["lease"]
        self.check_replayed(200, "DELETE", f"/leases/{lease}")
        lease = self.check_replayed(200, "POST", "/locks/l?ttl=1h", {"value": "me"})["lease"]
        self.check_replayed(409, "POST", "/locks/l", {"value": "other"})
        self.check_replayed(404, "DELETE", f"/locks/another?lease={lease}")
        self.check_replayed(200, "DELETE", f"/locks/l?lease={lease}")
        self.check_replayed(201, "PUT", "/auth/roles/r", {"permissions": [{"all": True, "access": "read"}]})
        self.check_replayed(200, "DELETE", "/auth/roles/r")

    def test_a_replayed_lease_grant_has_its_full_ttl(self):
        nodes = self.cluster.nodes
        for request, ended in (
            (("POST", "/leases", {"ttl": "1h"}, "grant"), "no_such_lease"),
            (("POST", "/locks/time?ttl=1h", None, "lock"), "locked"),
        ):
            lease = ask(nodes[0], *request).json()["lease"]

            def left_ms(lease=lease):
                return ask(nodes[0], "GET", f"/leases/{lease}").json()["left_ms"]

            wait_for("the lease has aged", lambda: left_ms() < 3599_300)
            sent = time.monotonic()
            again = ask(nodes[1], *request).json()
            self.assertEqual(again["lease"], lease)
            self.assertGreaterEqual(left_ms() + (time.monotonic() - sent) * 1000, again["ttl_ms"])
            ask(nodes[0], "DELETE", f"/leases/{lease}")
            self.assertEqual(ask(nodes[2], *request).code(), ended)

    def test_reusing_a_key_for_another_request_is_rejected(self):
        node, one = self.cluster.nodes[1], {"value": "1"}
        self.assertEqual(ask(node, "PUT", "/kv/x", one, "used").status, 200)
        for *request, headers in (
            ("PUT", "/kv/x", {"value": "2"}, {}),
            ("PUT", "/kv/y", one, {}),
            ("PUT", "/kv/x?ttl=1h", one, {}),
            ("POST", "/locks/x", one, {}),
            ("PUT", "/kv/x", one, {"If-Match": "*"}),
            ("DELETE", "/kv/x", None, {}),
        ):
            response = ask(node, *request, "used", headers)
            self.assertEqual((response.status, response.code()), (422, "idempotency_key_reused"))
        self.assertEqual(ask(node, "GET", "/kv/x").json()["version"], 1)

    def test_malformed_headers_are_rejected(self):
        node = self.cluster.nodes[0]
        for key in ("", "a b", "k" * 65, "é"):
            self.assertEqual(ask(node, *add("never"), key).status, 400, key)
        for done in ("k" * 65, " ".join("k" * 17)):
            self.assertEqual(ask(node, *add("never"), "k", {"Idempotency-Done": done}).status, 400)
        self.assertEqual(ask(node, "DELETE", "/kv/never?idempotency_window=1m").status, 400)

    def test_idempotency_keys_are_dropped_when_acknowledged_or_expired(self):
        node = self.cluster.nodes[2]
        self.assertEqual(sum_of(ask(node, *add("n"), "one")), 1)
        self.assertEqual(sum_of(ask(node, *add("n"), "two", {"Idempotency-Done": "none one"})), 2)
        self.assertEqual(sum_of(ask(node, *add("n"), "one")), 3)
        short = "POST", "/batch?idempotency_window=1s", add("m")[2], "short"
        wait_for("the window ends", lambda: sum_of(ask(node, *short)) > 1, every=0.1)

    def test_retries_of_a_lock_request_share_one_queue_position(self):
        nodes = self.cluster.nodes
        holder = ask(nodes[0], "POST", "/locks/q?ttl=1h", {"value": "first"}, "holder").json()
        request = "POST", "/locks/q?ttl=1h&wait=10m", {"value": "second"}, "waiter"
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            copies = [pool.submit(ask, node, *request) for node in nodes]
            waiters = wait_for("it waits", lambda: ask(nodes[0], "GET", "/locks/q").json()["waiters"])
            ask(nodes[0], "DELETE", f"/leases/{holder['lease']}")
            responses = [copy.result().json() for copy in copies]
        self.assertEqual((len(waiters), responses), (1, responses[:1] * 3))
        self.assertGreater(responses[0]["token"], holder["token"])
        ask(nodes[0], "DELETE", f"/leases/{responses[0]['lease']}")
        self.assertEqual(ask(nodes[1], *request).status, 409)
        self.assertFalse(ask(nodes[1], "GET", "/locks/q").json()["held"])
        ask(nodes[0], "POST", "/locks/q?ttl=1h")
        self.assertIn("Idempotency-Key", ask(nodes[1], *request).json()["error"]["hint"], "a mere retry never waits")


class SeparateClusters(unittest.TestCase):
    def test_each_identity_has_its_own_idempotency_keys(self):
        cluster = Cluster(1, environment=PATIENT)
        cluster.token, path = "the-root-token-of-this-test", os.path.join(cluster.directory, "root")
        with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as file:
            file.write(cluster.token)
        cluster.extra = "--auth", f"--root-token-file={path}", "--http-threads=1"
        with cluster:
            node = cluster.wait_ready()
            create = "POST", "/auth/tokens?timeout=60s", {"name": "app", "roles": ["root"]}, "token"
            app = {"Authorization": "Bearer " + ask(node, *create).json()["token"]}
            again = ask(node, *create)
            self.assertEqual((again.code(), again.outcome()), ("token_exists", "applied"))
            sums = [sum_of(ask(node, *add("n"), "k", credential)) for credential in (None, app, None, app)]
            self.assertEqual(sums, [1, 2, 1, 2])
            ask(node, *add("other"), "other", {**app, "Idempotency-Done": "k"})
            self.assertEqual(sum_of(ask(node, *add("n"), "k")), 1)
            ask(node, "DELETE", "/auth/tokens/app")
            self.assertEqual(ask(node, *add("other"), "other", app).status, 401)

    def test_idempotency_keys_survive_failover_backup_and_restore(self):
        requests = [
            (*add("n"), "increment"),
            ("POST", "/leases", {"ttl": "1h"}, "grant"),
            ("POST", "/locks/jobs?ttl=1h", {"value": "me"}, "lock"),
        ]
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_ready()
            first = [ask(leader, *request).json() for request in requests]
            ask(leader, "PUT", f"/kv/bound?lease={first[1]['lease']}", {"value": "1"})
            leader.kill()
            node = cluster.running()[0]
            self.assertEqual([ask(node, *request).json() for request in requests], first)
            ask(node, "PUT", "/kv/brief?ttl=2s", {"value": "1"})
            file = os.path.join(cluster.directory, "backup")
            output_of("backup", file, f"--endpoints={node.url}", "--timeout=60s")
            restored = Cluster(3, environment=STABLE_LEADER)
            for each in restored.nodes:
                output_of("restore", file, *each.flags())
        node = restored.nodes[0]
        self.assertIn(
            'idempotency_key="increment" answer=ok',
            output_of("inspect", "state", "--data-dir", node.data, "--table=idempotency"),
        )
        with restored:
            restored.wait_ready()
            self.assertEqual([ask(node, *request).json() for request in requests], first)
            self.assertEqual(ask(node, "GET", "/kv/n?raw").body, b"1")
            take = "POST", "/locks/jobs?ttl=1h", {"value": "next"}
            self.assertEqual(ask(node, *take).json()["error"]["holder"], "me")
            ask(node, "DELETE", f"/locks/jobs?lease={first[2]['lease']}")
            self.assertGreater(ask(node, *take, "next").json()["token"], first[2]["token"])
            revoked = ask(node, "DELETE", f"/leases/{first[1]['lease']}", None, "revoke")
            self.assertEqual(revoked.json()["deleted"], 1)
            wait_for("keys still expire", lambda: ask(node, "GET", "/kv/brief").status == 404)
            node.stop()
            self.assertIn('idempotency_key="increment"', output_of("inspect", "log", "--data-dir", node.data))
            output_of("doctor", "--data-dir", node.data)


class TwoWorkers(SharedCluster):
    """Each worker has its own token, with the same role."""

    NODES = 1

    @classmethod
    def start(cls):
        cls.cluster.extra, cls.cluster.token = ("--auth", f"--root-token-file={root_file(cls.cluster)}"), ROOT
        cls.cluster.start()

    def setUp(self):
        self.node, self.key = self.cluster.nodes[0], os.urandom(8).hex()
        set_role(self.node, "shop", {"all": True, "access": "write"})
        self.first, self.second = (make_token(self.node, f"{self.key}-{i}", "shop") for i in range(2))

    def send(self, worker, method, path, body=None):
        return ask(self.node, method, path, body, self.key, {"Authorization": f"Bearer {worker['token']}"})

    def send_both(self, *request):
        responses = [self.send(worker, *request) for worker in (self.first, self.second)]
        self.assertNotIn("Idempotency-Replayed", responses[1].headers)
        return responses

    def test_a_rotated_token_gets_the_stored_response(self):
        first = self.send(self.first, *add("balance"))
        self.assertEqual(ask(self.node, "DELETE", f"/auth/tokens/{self.first['id']}").status, 200)
        again = self.send(self.second, *add("balance"))
        self.assertEqual((again.body, again.headers["Idempotency-Replayed"]), (first.body, "true"))
        self.assertEqual(self.send(self.second, *add("other")).code(), "idempotency_key_reused")

    def test_a_write_does_not_wait_for_a_condition_that_its_first_copy_has_ended(self):
        txn = {"if": [{"key": "once", "exists": False}], "then": [{"type": "set", "key": "once", "value": "1"}]}
        first, again = (self.send(worker, "POST", "/txn?wait=10m", txn) for worker in (self.first, self.second))
        self.assertEqual((again.status, again.body), (200, first.body))

    def test_they_share_no_lease(self):
        first, second = self.send_both("POST", "/leases", {"ttl": "1h"})
        self.assertNotEqual(first.json()["lease"], second.json()["lease"])

    def test_they_share_no_lease_in_a_batch(self):
        def register(worker):
            lease = ask(self.node, "POST", "/leases", {"ttl": "1h"}).json()["lease"]
            operations = [{"type": "add", "key": "joined"}, {"type": "set", "key": "who", "value": "", "lease": lease}]
            return self.send(worker, "POST", "/batch", {"operations": operations})

        self.assertEqual([register(self.first).status, register(self.second).status], [200, 422])

    def test_they_share_no_lock(self):
        self.assertEqual([each.status for each in self.send_both("POST", "/locks/one?ttl=1h")], [200, 409])

    def test_each_releases_its_own_lock(self):
        leases = [each.json()["lease"] for each in self.send_both("POST", "/locks/two?ttl=1h&limit=2")]
        self.assertNotEqual(*leases)
        self.key += "-release"
        for worker, lease in zip((self.first, self.second), leases, strict=True):
            self.assertEqual(self.send(worker, "DELETE", f"/locks/two?lease={lease}").status, 200)
        self.assertEqual(ask(self.node, "POST", "/locks/two").status, 200)

    def test_they_share_no_job(self):
        count = {"type": "add", "key": "taken"}
        for pop in {}, {"to": "claims/", "ttl": "1h"}:
            for others in [], [count]:
                for path, field in ("/batch", "operations"), ("/batch?wait=10m", "operations"), ("/txn", "then"):
                    self.key = os.urandom(8).hex()
                    prefix = f"jobs/{self.key}/"
                    jobs = [{"type": "append", "prefix": prefix, "value": value} for value in "ab"]
                    ask(self.node, "POST", "/batch", {"operations": jobs})
                    body = {field: [*others, {"type": "pop", "prefix": prefix, **pop}]}
                    values = [each.json()["results"][-1]["value"] for each in self.send_both("POST", path, body)]
                    self.assertEqual(values, ["a", "b"], body)


if __name__ == "__main__":
    main()
