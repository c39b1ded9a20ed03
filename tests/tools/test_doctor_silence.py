#!/usr/bin/env python3
"""holdfast doctor still reports a fault after the failure that it warned of has happened, and after a restart."""

import shutil
import ssl
import subprocess
import unittest

from support.auth import root_file
from support.cluster import PATIENT, STABLE_LEADER, Cluster, main, metrics, series, wait_for
from support.commands import backup, doctor_problems, restore, run
from support.follower import Follower
from support.guides import blocks
from support.secure_cluster import SecureCluster


def lag_ms(node):
    return (node.status() or {}).get("backup_lag_ms")


def cut_power(cluster):
    for node in cluster.nodes:
        node.kill()
    return cluster.start().wait_ready()


class Backups(unittest.TestCase):
    def test_a_dead_backup_lags_after_a_restart_until_it_is_switched_off(self):
        with Cluster(1, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            with Follower(cluster.directory + "/backup", [node]):
                wait_for("it knows the lag", lambda: lag_ms(node))
            node.put("later", b"")  # The log writes in order, so the lag is saved before this.
            before_ms = lag_ms(node)
            cut_power(cluster)
            self.assertGreaterEqual(lag_ms(node), before_ms)
            self.assertGreater(series(metrics(node))["holdfast_backup_lag_seconds"], 0)
            self.assertIn("the continuous backup lags by", doctor_problems(node, ""))
            (switch_off,) = blocks("docs/operations/backup.md", "Switch it off")
            subprocess.run(["sh", "-c", switch_off.replace("localhost:8001", node.http_addr)], check=True)
            self.assertIsNone(lag_ms(node))

    def test_a_restored_cluster_does_not_count_the_earlier_clusters_backup(self):
        with Cluster(1, environment=PATIENT) as cluster:
            node, file = cluster.wait_ready(), cluster.directory + "/file"
            for _ in range(2):  # The second file has the time of the first.
                self.assertEqual(backup(node, file, "--force").returncode, 0)
            node.kill()
            shutil.rmtree(node.data)
            restore(cluster, file)
            cluster.start().wait_ready()
            self.assertIn("backup: none is recorded since this cluster was restored", doctor_problems(node, "warning"))
            self.assertEqual(series(metrics(node))["holdfast_last_backup_timestamp_seconds"], 0)
            self.assertEqual(backup(node, file, "--force").returncode, 0)
            self.assertIn("backup: the last one was verified", doctor_problems(node, "ok"))


class Options(unittest.TestCase):
    def test_a_quota_that_differs_is_reported(self):
        with Cluster(2, environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_ready()
            cluster.wait_announced()
            self.assertNotIn("--quota", doctor_problems(leader, "warning"))
            (follower,) = cluster.followers()
            follower.stop()
            follower.start("--quota=64MiB")
            wait_for("doctor warns", lambda: "--quota is" in doctor_problems(leader, "warning"))

    def test_a_root_token_without_a_login_is_a_problem_unless_that_is_meant(self):
        with Cluster(1, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            for flags in [], ["--insecure"], ["--auth", "--optional=auth", "--insecure"]:
                node.stop()
                node.start(f"--root-token-file={root_file(cluster)}", *flags)
                cluster.wait_ready()
                self.assertEqual("has a root token, but requires no login" in doctor_problems(node), not flags)


class Certificates(unittest.TestCase):
    def test_a_certificate_that_has_expired_is_still_a_problem(self):
        cluster = SecureCluster(
            3, lambda node: [f"--tls-cert={node.file('crt')}", f"--tls-key={node.file('key')}"], environment=PATIENT
        )
        cluster.make("cert", "init")
        for node in cluster.nodes:
            cluster.make("cert", "issue", node.name, "127.0.0.1")
        cluster.tls = ssl.create_default_context(cafile=cluster.path("ca.crt"))
        with cluster:
            cluster.wait_ready()
            cluster.wait_announced()
            flags = f"--endpoints=https://{cluster.nodes[0].http_addr}", f"--cacert={cluster.path('ca.crt')}"

            def has_expired():
                done = run("health", f"--endpoints=https://{last.http_addr}", "--only-endpoints", flags[1])
                return "has expired" in done.stdout + done.stderr

            last = cluster.nodes[-1]
            for seconds in 3, 12, 60:  # A node refuses to load a certificate that has already expired.
                cluster.make("cert", "issue", "--renew", last.name, f"--ttl={seconds}s")
                if run("reload", f"--endpoints=https://{last.http_addr}", "--only-endpoints", flags[1]).returncode == 0:
                    break
            wait_for("the certificate expires", has_expired, every=0.5)
            done = run("doctor", *flags)
            self.assertEqual(done.returncode, 1, done.stdout)
            self.assertRegex(done.stdout, f"problem  {last.name}: the certificate of .* has expired; .* cert issue")


if __name__ == "__main__":
    main()
