"""Waits for a situation of src/node/situation_table.c, and takes the steps that its advice names."""

import os
import re
import unittest

from support import advice
from support.cluster import ask, wait_for
from support.commands import run
from support.members import wait_members


def wait_situation(node, name):
    def find():
        return next((found for found in (node.status() or {}).get("situations", ()) if found["name"] == name), None)

    found = wait_for(f"{node.name} names the situation {name}", find)
    wait_for("it logs the same sentence", lambda: f"{found['why']} situation={name}" in node.log())
    return found


def wait_finding(text, *nodes):
    def find():
        printed = run("doctor", "--endpoints=" + ",".join(node.url for node in nodes)).stdout
        return next((line for line in printed.splitlines() if text in line), None)

    return wait_for(f"doctor finds: {text}", find, every=0.5)


def join_flag(finding):
    return re.search(r"--join=[\d.:,]+\d", finding)[0]


def start_afresh(node, flags):
    """Stops the node, moves its data directory aside, and starts it with these flags."""
    node.stop()
    os.rename(node.data, node.data + ".old")
    advice.start_with(node, flags)


def alone(node):
    return [flag for flag in node.flags() if not flag.startswith(("--peers=", "--join="))]


class SituationCase(unittest.TestCase):
    def write(self, node, key):
        wait_for(f"{node.name} answers", node.status)
        self.assertEqual(ask(node, "PUT", f"/kv/{key}", {"value": key}).status, 200)

    def expect_keys(self, cluster, *keys):
        """On each node with data, in one cluster that is in no situation."""
        wait_members(cluster, [node.name for node in cluster.nodes])
        for node in cluster.nodes:
            wait_for(f"{node.name} is in no situation", lambda node=node: node.status()["situations"] == [])
            for key in () if node.witness else keys:
                self.assertEqual(ask(node, "GET", f"/kv/{key}?raw").body, key.encode(), node.name)
