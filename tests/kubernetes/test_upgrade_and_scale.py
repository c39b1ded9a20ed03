#!/usr/bin/env python3
"""The chart on real pods: a rolling upgrade, an eviction, and scaling in both directions."""

import json
import os
import re
import signal
import urllib.request

import machine
from chart import (
    ChartTest,
    attempt,
    get,
    members,
    nodes,
    paste,
    pod_ids,
    pods,
    secrets,
    signal_pods,
    upgrade,
    volume_of,
    wait_healthy,
)
from machine import run

from support.cluster import main, wait_for
from support.examples import inline_command
from support.guides import blocks

GUIDE = "docs/operations/kubernetes.md"


class UpgradeAndScale(ChartTest):
    def test_upgrading_and_scaling(self):
        self.install()
        self.upgrade()
        self.scale()
        self.monitor()

    def upgrade(self):
        old_secrets, old_pods = secrets(), pod_ids()
        old_members = {member["id"] for member in members().values()}
        with self.step("rolling upgrade", is_graceful=True):
            paste(blocks(GUIDE, "Upgrade")[0])
            wait_healthy(nodes(3))
        self.assertFalse(set(old_pods.values()) & set(pod_ids().values()), "all pods are new")
        with self.step("eviction of the leader", is_graceful=True):
            leader = next(name for name, member in members().items() if member["role"] == "leader")
            evicted = pod_ids()[leader]
            run(
                "kubectl",
                "create",
                "--raw",
                f"/api/v1/namespaces/default/pods/{leader}/eviction",
                "-f",
                "-",
                input=json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": leader}}),
            )
            wait_for("the pod is replaced", lambda: pod_ids().get(leader, evicted) != evicted, every=1)
            wait_healthy(nodes(3))
        self.assertEqual(secrets(), old_secrets)
        self.assertEqual({member["id"] for member in members().values()}, old_members, "no member has left")

    def scale(self):
        (grow, shrink), old_pods = blocks(GUIDE, "Scale"), pod_ids()
        with self.step("scale from 3 to 5", is_graceful=True):
            paste(grow)
            wait_healthy(nodes(5))
        with self.step("scale from 5 to 3"):
            paste(shrink)
            wait_healthy(nodes(3))
            wait_for("the surplus pods are gone", lambda: sorted(pods()) == nodes(3), every=1)
        with self.step("scale to 5 again, on the old volumes", is_graceful=True):
            paste(grow)
            wait_healthy(nodes(5))
            for name in nodes(5)[3:]:
                wait_for(
                    "the old data is deleted",
                    lambda name=name: os.listdir(volume_of(f"data-{name}")) == [name],
                    every=1,
                )
        with self.step("a scale-down that may fail later removes no member", is_graceful=True):
            for setting, words in (
                ("storage.size=20Gi", "Grow the volumes"),
                ("image.tag=1", "one after the other"),
                ("fullnameOverride=kv", "an empty one"),
            ):
                self.assertIn(words, upgrade(f"--set replicas=3,{setting}")[1])
            self.assertEqual(sorted(members()), nodes(5))
        with self.step("a scale-down is refused while two of the remaining nodes hang"):
            signal_pods(nodes(3)[1:], signal.SIGSTOP)
            status, output = attempt(shrink)
            signal_pods(nodes(3)[1:], signal.SIGCONT)
            self.assertNotEqual(status, 0, output)
            self.assertIn("holdfast: ", paste(inline_command(GUIDE, "kubectl logs job/")))
            self.assertEqual(get("statefulset", "holdfast")["spec"]["replicas"], 5)
            wait_healthy(nodes(5))
        with self.step("helm rollback to 3"):
            paste("helm rollback holdfast 2 --wait")
            wait_for("the surplus pods are gone", lambda: sorted(pods()) == nodes(3), every=1)
            remedy = wait_for(
                "doctor names the remedy",
                lambda: re.search(
                    "holdfast member remove .*holdfast-4", attempt("kubectl exec holdfast-0 -- holdfast doctor")[1]
                ),
                every=1,
            )[0]
            self.assertIn("--until-restart", remedy)
            paste(f"kubectl exec holdfast-0 -- {remedy}")
            paste(blocks(GUIDE, "If the voters are not the pods")[0])
            wait_healthy(nodes(3))
        self.assertEqual(pod_ids(), old_pods, "scaling restarts no pod")
        paste("kubectl delete pvc data-holdfast-3 data-holdfast-4")

    def monitor(self):
        for kind in "ServiceMonitor", "PrometheusRule":  # stand-ins for the definitions of the Prometheus operator
            plural, schema = kind.lower() + "s", {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
            run(
                "kubectl",
                "apply",
                "-f",
                "-",
                input=json.dumps(
                    {
                        "apiVersion": "apiextensions.k8s.io/v1",
                        "kind": "CustomResourceDefinition",
                        "metadata": {"name": f"{plural}.monitoring.coreos.com"},
                        "spec": {
                            "group": "monitoring.coreos.com",
                            "scope": "Namespaced",
                            "names": {"kind": kind, "plural": plural},
                            "versions": [
                                {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
                            ],
                        },
                    }
                ),
            )
        paste("\n".join(blocks(GUIDE, "Monitor") + blocks(GUIDE, "Limit who can connect")))
        monitor = get("servicemonitor", "holdfast")["spec"]
        selector = ",".join(f"{name}={value}" for name, value in monitor["selector"]["matchLabels"].items())
        (service,) = get("service", f"--selector={selector}")["items"]
        (port,) = (port["port"] for port in service["spec"]["ports"] if port["name"] == monitor["endpoints"][0]["port"])
        with urllib.request.urlopen(f"http://{pods()['holdfast-0']['status']['podIP']}:{port}/metrics") as response:
            self.assertIn(b"holdfast_is_leader", response.read())
        self.assertIn("HoldfastNoLeader", json.dumps(get("prometheusrule", "holdfast")["spec"]["groups"]))


if __name__ == "__main__":
    machine.enter()
    main(timeouts={})
