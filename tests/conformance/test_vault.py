#!/usr/bin/env python3
"""Two Vault servers keep their secrets and their leader lock in three nodes."""

import contextlib
import json
import pathlib
import random
import subprocess
import unittest

from programs import main_isolated, report, run

from support.cluster import Cluster, Connection, wait_for
from support.etcd_programs import need, running

# Vault encrypts each part of a path, which makes the key about ten times as long.
PATHS = ["/".join(f"level-{level}-of-the-tree" for level in range(depth)) + "/secret" for depth in (1, 4, 12, 30)]


class Vault(unittest.TestCase):
    token = ""

    def call(self, port, method, path, body=None):
        """The result, or None unless it is a success."""
        with contextlib.closing(Connection(port, 120)) as connection, contextlib.suppress(OSError):
            response = connection.request(
                method, f"/v1/{path}", body and json.dumps(body), {"X-Vault-Token": self.token}
            )
            if response.status < 300:
                return response.json() if response.body else {"empty": True}
        return None

    def must(self, port, method, path, body=None):
        return wait_for(f"{method} {path} succeeds", lambda: self.call(port, method, path, body), every=0.2)

    def start_vault(self, cluster, port):
        configuration = pathlib.Path(cluster.directory, f"vault-{port}.json")
        configuration.write_text(
            json.dumps(
                {
                    "storage": {
                        "etcd": {"address": ",".join(node.url for node in cluster.nodes), "ha_enabled": "true"}
                    },
                    "listener": {"tcp": {"address": f"127.0.0.1:{port}", "tls_disable": True}},
                    "api_addr": f"http://127.0.0.1:{port}",
                    "disable_mlock": True,
                    "log_level": "warn",
                }
            )
        )
        process = self.enterContext(running(["vault", "server", f"-config={configuration}"], stdout=subprocess.DEVNULL))
        self.must(port, "GET", "sys/seal-status")
        return process

    def test_secrets_with_deep_paths_survive_a_failover_of_the_store_and_of_vault(self):
        need("vault")
        secrets = {path: {"password": random.randbytes(16).hex()} for path in PATHS}
        with Cluster(3) as cluster:
            cluster.wait_ready()
            active = self.start_vault(cluster, 8200)
            keys = self.must(8200, "PUT", "sys/init", {"secret_shares": 1, "secret_threshold": 1})
            self.token = keys["root_token"]
            self.must(8200, "PUT", "sys/unseal", {"key": keys["keys"][0]})
            self.must(8200, "POST", "sys/mounts/kv", {"type": "kv-v2"})
            self.start_vault(cluster, 8300)
            self.must(8300, "PUT", "sys/unseal", {"key": keys["keys"][0]})
            for path, secret in secrets.items():
                self.must(8200, "POST", f"kv/data/{path}", {"data": secret})
            with cluster.client() as client:
                longest = max(len(entry.key) for entry in client.list("/vault/"))
            self.assertGreater(longest, 2000)

            cluster.wait_leader().kill()
            active.kill()
            wait_for(
                "the standby takes over", lambda: (self.call(8300, "GET", "sys/leader") or {}).get("is_self"), every=0.2
            )
            for path, secret in secrets.items():
                self.assertEqual(self.must(8300, "GET", f"kv/data/{path}")["data"]["data"], secret)
                self.assertIn(
                    "secret", self.must(8300, "LIST", f"kv/metadata/{path.removesuffix('secret')}")["data"]["keys"]
                )
                self.must(8300, "POST", f"kv/data/{path}", {"data": {"password": "new"}})
        report(
            f"{run('vault', 'version').split(',')[0]}: paths of up to {len(PATHS[-1])} characters "
            f"(keys of {longest} bytes), and a failover"
        )


if __name__ == "__main__":
    main_isolated()
