#!/usr/bin/env python3
"""Doctor and the metrics name a token that is near its end, and one that is still sent after it."""

import contextlib
import os
import re
import unittest

from support import disk_faults
from support.auth import ROOT, expect_status, make_token, root_file, set_role
from support.cluster import PATIENT, Cluster, Connection, main, metrics, series, wait_for
from support.commands import run
from support.etcd_auth import by_grpc

HOUR_MS = 3600 * 1000
DAY_MS = 24 * HOUR_MS


def bearer(token):
    return {"Authorization": f"Bearer {token}"}


class Warnings(unittest.TestCase):
    def start(self, n):
        self.cluster = Cluster(n, environment=PATIENT)
        self.faults = disk_faults.Faults(os.path.join(self.cluster.directory, "faults"))
        self.addCleanup(self.faults.close)
        self.cluster.environment = {**PATIENT, **self.faults.environment()}
        self.cluster.extra = ("--auth", f"--root-token-file={root_file(self.cluster)}")
        self.cluster.token = ROOT
        self.node = self.enterContext(self.cluster).wait_announced()
        expect_status(set_role(self.node, "app", {"all": True, "access": "read"}), 201)

    def token(self, name, **more):
        return make_token(self.node, name, "app", **more)["token"]

    def restart_at(self, ahead_ms, *flags):
        self.node.stop()
        self.faults.set(disk_faults.WALL_MS, ahead_ms)
        self.node.start(*flags)
        self.cluster.wait_ready()
        expect_status(self.node.put("clock", b""), 200)

    def doctor(self):
        """The findings about tokens, without their times and advice."""
        flags = f"--endpoints={self.node.url}", f"--token-file={root_file(self.cluster)}", "--timeout=1m"
        found = run("doctor", *flags).stdout
        return [re.sub(r" at \d[^ ,;]+", "", line) for line in re.findall(r"(?m)^warning +tokens: ([^;]*)", found)]

    def is_refused(self, token, node=None):
        return (node or self.node).request("GET", "/kv/k", headers=bearer(token)).status == 401

    def test_a_warning_outlasts_the_end_and_restarts(self):
        self.start(1)
        lasting, _ = self.token("lasting"), self.token("planned", ttl="14d")
        billing = self.token("billing", ttl="337h")
        self.restart_at(7 * DAY_MS)
        self.assertEqual(self.doctor(), [])
        probes = self.cluster.ports.take()
        self.restart_at(7 * DAY_MS + 2 * HOUR_MS, f"--http-plain=127.0.0.1:{probes}")
        self.assertEqual(self.doctor(), ["billing expires"])
        self.assertIn('holdfast_token_expiry_timestamp_seconds{identity="billing"}', metrics(self.node))
        for path, nameless in ("/metrics", 'expiry_timestamp_seconds{identity=""}'), ("/status", '[{"name":null'):
            shown = self.node.request("GET", path, headers=bearer(lasting)).body.decode()
            self.assertIn(nameless, shown)
            self.assertNotIn("billing", shown)
        with contextlib.closing(Connection(probes)) as connection:
            shown = connection.request("GET", "/metrics", headers=bearer(ROOT)).body.decode()
        self.assertIn('expiry_timestamp_seconds{identity=""}', shown)
        self.assertNotIn("billing", shown)

        self.restart_at(21 * DAY_MS)
        self.assertTrue(self.is_refused(billing[:-4] + "AAAA"))
        self.assertEqual(self.doctor(), ["billing expired"])
        self.restart_at(21 * DAY_MS + 2 * HOUR_MS)
        self.assertEqual(self.doctor(), [])
        self.assertTrue(self.is_refused(billing))
        self.assertEqual(self.doctor(), ["billing expired, and was still sent"])
        self.assertGreater(
            series(metrics(self.node))['holdfast_token_refused_timestamp_seconds{identity="billing"}'], 0
        )
        expect_status(self.node.request("DELETE", "/auth/tokens/billing"), 200)
        self.assertEqual(self.doctor(), [])

    def test_a_stream_that_ends_with_its_token_raises_nothing_and_the_list_has_a_limit(self):
        self.start(1)
        brief = self.token("brief", ttl="1h")
        for i in range(17):
            self.token(f"t{i}", ttl="20d")

        def names():
            return [one["name"] for one in self.node.status()["token_warnings"]]

        def wait_until(ahead_ms, condition):
            self.faults.set(disk_faults.WALL_MS, ahead_ms)
            wait_for("the clock has moved", lambda: self.node.put("clock", b"") and condition())

        with contextlib.closing(self.node.connect()) as connection:
            connection.http.request("GET", "/watch?prefix=", headers=bearer(brief))
            watch = connection.http.getresponse()
            wait_until(2 * HOUR_MS, lambda: b"unauthenticated" in watch.readline())
        self.assertEqual(names(), [])
        wait_until(14 * DAY_MS, names)
        self.assertTrue(self.is_refused(brief))
        self.assertEqual((len(names()), names()[0]), (16, "brief"))
        wait_until(15 * DAY_MS + HOUR_MS, lambda: "brief" not in names())

    def test_doctor_asks_every_node(self):
        self.start(3)
        brief = self.token("brief", ttl="1s")
        for node in self.cluster.followers():
            # A request during which the token ends is refused too, but raises no warning.
            wait_for(
                "the node has got the token after its end",
                lambda: by_grpc(node, "Range", brief, {"key": b"k"})[0][0] == 16 and node.status()["token_warnings"],
            )
        self.assertEqual(self.doctor(), ["brief expired, and was still sent"])


if __name__ == "__main__":
    main()
