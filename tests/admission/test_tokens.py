#!/usr/bin/env python3
"""Roles and tokens are replicated state: they work during a rolling switch to --auth, and are part of backups."""

import itertools
import os
import shutil
import unittest

from support.auth import ROOT, expect_status, make_token, root_file, set_role
from support.cluster import PATIENT, Cluster, main, wait_for
from support.commands import backup, restore


def put(node, key, token):
    return node.request("PUT", f"/kv/{key}?raw", b"v", {"Authorization": f"Bearer {token}"}).status


def start_with_auth(cluster, node, *flags):
    node.start("--auth", f"--root-token-file={root_file(cluster)}", *flags)


class Tokens(unittest.TestCase):
    def test_tokens_work_during_a_rolling_switch_to_auth(self):
        """Tokens are created while auth is off. Their holders see no errors; anonymous clients are refused in the
        end."""
        with Cluster(3, environment=PATIENT) as cluster:
            cluster.wait_ready()
            expect_status(set_role(cluster.nodes[1], "app", {"prefix": "app/", "access": "write"}), 201)
            app = make_token(cluster.nodes[2], "app", "app")["token"]
            cluster.token = ROOT
            for optional, node in itertools.product(("auth", ""), cluster.nodes):
                self.assertEqual(node.stop(), 0)
                start_with_auth(cluster, node, f"--optional={optional}")
                cluster.wait_ready()
                for other in cluster.nodes:
                    self.assertEqual(put(other, "app/a", app), 200)
                self.assertEqual(put(node, "b", app), 403)
            cluster.token = None
            for node in cluster.nodes:
                self.assertEqual(node.get("app/a").status, 401)
            cluster.token = ROOT
            self.by_an_administrator(cluster)
            expect_status(cluster.nodes[0].request("DELETE", "/auth/tokens/app"), 200)
            for node in cluster.nodes:
                self.assertEqual(put(node, "app/a", app), 401)

    def by_an_administrator(self, cluster):
        """An identity that may manage tokens does not need the root token."""
        expect_status(set_role(cluster.nodes[0], "tokens", {"admin": ["auth"]}), 201)
        cluster.token = make_token(cluster.nodes[0], "admin", "tokens")["token"]
        made = make_token(cluster.nodes[1], "made", "app", ttl="1h")
        self.assertEqual(put(cluster.nodes[2], "app/b", made["token"]), 200)
        self.assertEqual(cluster.nodes[2].get("app/b").status, 403)
        cluster.token = ROOT

    def test_a_backup_contains_roles_and_tokens(self):
        with Cluster(1, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            expect_status(set_role(node, "app", {"key": "a", "access": "write"}), 201)
            app = make_token(node, "app", "app")["token"]
            file = os.path.join(cluster.directory, "backup.mdb")
            taken = backup(node, file, "--timeout=60s")
            self.assertEqual(taken.returncode, 0, taken.stderr)
            node.stop()
            shutil.rmtree(os.path.join(cluster.directory, "data"))
            restore(cluster, file)
            cluster.token = ROOT
            start_with_auth(cluster, node)
            cluster.wait_ready()
            self.assertEqual((put(node, "a", app), put(node, "b", app)), (200, 403))

    def test_a_token_expires_in_an_idle_cluster(self):
        cluster = Cluster(3, environment=PATIENT)
        cluster.extra, cluster.token = ("--auth", f"--root-token-file={root_file(cluster)}"), ROOT
        with cluster:
            leader = cluster.wait_ready()
            expect_status(set_role(leader, "app", {"all": True, "access": "read"}), 201)
            app = {"Authorization": "Bearer " + make_token(leader, "app", "app", ttl="2s")["token"]}
            for node in cluster.nodes:
                wait_for(
                    "it has expired",
                    lambda node=node: node.request("GET", "/kv/ready?consistency=stale", None, app).status == 401,
                )


if __name__ == "__main__":
    main()
