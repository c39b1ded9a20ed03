#!/usr/bin/env python3
"""Patroni runs a PostgreSQL primary and a replica, with its state in three nodes that require a password."""

import contextlib
import json
import os
import pathlib
import signal
import subprocess
import unittest

from programs import main_isolated, report, run, unpacked

from support.cluster import Cluster, Connection, wait_for
from support.etcd_programs import Etcdctl, need

# PostgreSQL refuses to run as root.
AS_USER = "unshare", "--map-user=1000", "--map-group=1000"


class Database:
    """A Patroni and its PostgreSQL."""

    def __init__(self, cluster, number):
        self.api_port, self.port = 8008 + number, 5432 + number
        self.data = pathlib.Path(cluster.directory, f"postgres{number}")
        api, address = f"127.0.0.1:{self.api_port}", f"127.0.0.1:{self.port}"
        self.configuration = self.data.with_suffix(".yml")
        self.configuration.write_text(
            json.dumps(
                {
                    "scope": "test",
                    "name": self.data.name,
                    "restapi": {"listen": api, "connect_address": api},
                    "etcd3": {
                        "hosts": [node.http_addr for node in cluster.nodes],
                        "username": "patroni",
                        "password": "secret",
                    },
                    "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 9}, "initdb": ["no-sync"]},
                    "postgresql": {
                        "listen": address,
                        "connect_address": address,
                        "data_dir": str(self.data),
                        "pgpass": str(self.data.with_suffix(".pgpass")),
                        "parameters": {"unix_socket_directories": ""},
                        "authentication": {
                            "superuser": {"username": "postgres"},
                            "replication": {"username": "replicator"},
                        },
                    },
                    "log": {"level": "WARNING"},
                }
            )
        )
        self.process = None

    def start(self):
        self.process = subprocess.Popen([*AS_USER, "patroni", self.configuration])

    def crash(self):
        self.process.kill()
        self.process.wait()
        os.kill(int((self.data / "postmaster.pid").read_text().split()[0]), signal.SIGQUIT)

    def has_role(self, role):
        assert self.process.poll() is None, "Patroni has ended"
        with contextlib.closing(Connection(self.api_port)) as connection, contextlib.suppress(OSError):
            return connection.request("GET", f"/{role}").status == 200
        return False

    def wait_role(self, role):
        wait_for(f"{self.data.name} is a {role}", lambda: self.has_role(role), seconds=180, every=0.5)

    def sql(self, statement):
        return subprocess.run(
            ["psql", "-Atq", "-h127.0.0.1", f"-p{self.port}", "-Upostgres", "-c", statement],
            capture_output=True,
            text=True,
            check=False,
        ).stdout.strip()

    def wait_result(self, statement, wanted):
        wait_for(f"{statement} returns {wanted}", lambda: self.sql(statement) == wanted, seconds=180, every=0.5)


class Patroni(unittest.TestCase):
    def test_the_primary_outlasts_the_stores_leader_and_the_replica_replaces_a_crashed_primary(self):
        need("patroni", "postgres")
        os.environ["PYTHONPATH"] = str(unpacked("usr/lib/python3/dist-packages"))
        with Cluster(3, "--open-discovery") as cluster:
            cluster.wait_ready()
            etcdctl = Etcdctl(",".join(node.url for node in cluster.nodes))
            for command in (
                "user add root:root",
                "user grant-role root root",
                "user add patroni:secret",
                "role add patroni",
                "role grant-permission patroni readwrite /service/ --prefix",
                "user grant-role patroni patroni",
                "auth enable",
            ):
                etcdctl(*command.split())
            cluster.token = (
                cluster.nodes[0]
                .request("POST", "/v3/auth/authenticate", '{"name":"root","password":"root"}')
                .json()["token"]
            )
            first, second = Database(cluster, 0), Database(cluster, 1)
            first.start()
            first.wait_role("primary")
            second.start()
            second.wait_role("replica")
            first.wait_result("create table t as select 1 as n; select sum(n) from t", "1")
            second.wait_result("select sum(n) from t", "1")

            cluster.wait_leader().kill()
            renewed = set()

            def heartbeats():
                with contextlib.closing(Connection(first.api_port)) as connection:
                    renewed.add(connection.request("GET", "/patroni").json()["dcs_last_seen"])
                return max(renewed) - min(renewed) > 20

            wait_for("the primary has renewed its lease for longer than the TTL", heartbeats, seconds=180, every=0.5)
            self.assertEqual(
                (first.has_role("primary"), first.sql("select timeline_id from pg_control_checkpoint()")), (True, "1")
            )

            first.crash()
            second.wait_role("primary")
            second.wait_result("insert into t values (2); select sum(n) from t", "3")
            first.start()
            first.wait_role("replica")
            first.wait_result("select sum(n) from t", "3")
            for database in first, second:
                database.crash()
        report(
            f"{run('patroni', '--version').strip()}, {run('postgres', '--version').strip()}: a failover, with"
            " authentication"
        )


if __name__ == "__main__":
    main_isolated()
