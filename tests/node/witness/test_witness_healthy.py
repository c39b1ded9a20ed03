#!/usr/bin/env python3
"""Two nodes and a distant witness in normal operation: what the witness costs, and what clients and tools see."""

import glob
import os
import pathlib
import re
import statistics
import time

from support import ram_disk
from support.cluster import SANITIZED, SharedCluster, main, metrics, series, wait_for
from support.commands import output_of, run
from support.slow_link import SlowLink
from support.witness import wait_redundant

ROUND_TRIP_S = 0.2

setUpModule = ram_disk.use_in_module


class Healthy(SharedCluster):
    NODES, WITNESS = 2, True

    @classmethod
    def start(cls):
        cls.witness = cls.cluster.witness
        cls.endpoint = f"--endpoints={cls.witness.url}"
        link = SlowLink(cls.witness)
        link.delay = ROUND_TRIP_S / 2
        cls.addClassCleanup(link.close)
        for node in cls.cluster.data_nodes():
            node.start()
        cls.witness.start(link.flag)
        cls.leader, cls.follower = wait_redundant(cls.cluster)

    def test_the_load_does_not_reach_the_witness(self):
        wait_for(
            "it has stored the members", lambda: series(metrics(self.witness))["holdfast_state_pending_bytes"] == 0
        )
        began, before = time.monotonic(), series(metrics(self.witness))
        with self.leader.client() as db:
            for i in range(500):
                db.put(f"secret{i}", b"secret" * 1000)
                db.get(f"secret{i}")
        after, seconds = series(metrics(self.witness)), time.monotonic() - began + 1
        grown = {name.removeprefix("holdfast_"): after[name] - before[name] for name in before}
        self.assertLessEqual(grown["log_commits_total"] + grown["state_commits_total"], 1 + seconds // 60)
        self.assertLess(grown["peer_frames_in_total"], 15 * seconds, "5 heartbeats a second, and the reports")
        self.assertLess(grown["peer_received_bytes_total"], 300 * (grown["peer_frames_in_total"] + 1))
        files = [pathlib.Path(path) for path in glob.glob(self.witness.data + "/*/*")]
        self.assertLess(
            sum(max(file.stat().st_size, 512 * file.stat().st_blocks) for file in files),
            256 * os.sysconf("SC_PAGESIZE"),
        )
        self.assertFalse([file for file in files if b"secret" in file.read_bytes()])
        process = pathlib.Path(f"/proc/{self.witness.process.pid}")
        if not SANITIZED:
            self.assertLess(int(re.search(r"RssAnon:\s*(\d+)", (process / "status").read_text())[1]), 8 * 1024)

    def test_requests_do_not_wait_for_the_witness(self):
        def extra_seconds(node):
            """Beyond a control that passes between processes at least as often, but needs no peer."""
            began = time.monotonic()
            self.assertEqual((node.put("key", b"x").status, node.get("key").status), (200, 200))
            took = time.monotonic() - began
            began = time.monotonic()
            for each in 4 * [self.leader, self.follower]:
                each.status()
            return took - (time.monotonic() - began)

        for node in self.leader, self.follower:
            self.assertLess(statistics.median(extra_seconds(node) for _ in range(21)), 0.75 * ROUND_TRIP_S)

    def test_its_port_serves_only_monitoring(self):
        for path in "/health", "/livez", "/status", "/metrics", "/cluster/info":
            self.assertEqual(self.witness.request("GET", path).status, 200, path)
        for path in "/readyz", "/readyz/serializable_read", "/readyz/linearizable_read", "/leader":
            self.assertEqual(self.witness.request("GET", path).status, 503, path)
        for request in (
            "GET /kv/a?consistency=stale",
            "PUT /kv/a",
            "GET /watch?prefix=",
            "GET /snapshot",
            "GET /ui",
            "POST /cluster/leader",
            f"DELETE /cluster/members/{self.follower.name}",
        ):
            response = self.witness.request(*request.split())
            self.assertEqual(
                (response.status, response.code(), response.outcome()), (503, "witness", "not_applied"), request
            )
            self.assertCountEqual(
                re.findall(r"http://[\d.:]+", response.json()["error"]["message"]), [self.leader.url, self.follower.url]
            )
        for path in "kv/range", "watch", "lease/keepalive", "cluster/member/remove":
            self.assertEqual(self.witness.request("POST", f"/v3/{path}", "{}").json()["code"], 14, "Unavailable")

    def test_it_refuses_an_anonymous_reload(self):
        self.assertEqual(self.witness.request("POST", "/admin/reload").status, 400)
        result = run("reload", self.endpoint)
        self.assertEqual(result.stdout.count("nothing has changed"), 2)
        self.assertIn("SIGHUP", result.stderr)

    def test_clients_go_on_to_an_endpoint_with_data(self):
        endpoints = f"{self.endpoint},{self.follower.url}"
        with self.cluster.client([self.witness, self.follower]) as db:
            db.put("found", "it")
        self.assertEqual(output_of("get", "found", endpoints).strip(), "it")
        for command in "put a b", "role list", "lock name true", f"backup {self.cluster.directory}/backup":
            name, *words = command.split()
            output_of(name, endpoints, *words)

    def test_it_reports_no_timeline(self):
        for path in "/status", "/cluster/info":
            self.assertIsNone(self.witness.request("GET", path).json()["timeline"])

    def test_lists_and_tools_show_it(self):
        for command in "member", "info", "status":
            self.assertRegex(output_of(command, self.endpoint), f"(?m)^{self.witness.name} .* witness ")
        listed = self.leader.request("POST", "/v3/cluster/member/list", "{}").json()["members"]
        self.assertEqual([member["name"] for member in listed if not member.get("clientURLs")], [self.witness.name])
        self.assertIn("writes have all their copies", output_of("doctor", self.endpoint))
        self.assertIn("witness: it has no data", output_of("doctor", f"--data-dir={self.witness.data}"))
        self.assertRegex(output_of("inspect", "meta", f"--data-dir={self.witness.data}"), r"witness\W+yes")
        self.assertIn(
            "a witness cannot lead",
            run("leader", "transfer", self.witness.name, f"--endpoints={self.leader.url}").stderr,
        )
        for node in self.leader, self.witness:
            lags = [
                value
                for name, value in series(metrics(node)).items()
                if name in ("holdfast_lag_entries", f'holdfast_member_lag_entries{{member="{self.witness.name}"}}')
            ]
            self.assertEqual(lags, [0, 0])


if __name__ == "__main__":
    main()
