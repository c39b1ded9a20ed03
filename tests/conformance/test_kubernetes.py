#!/usr/bin/env python3
"""A real Kubernetes control plane on three nodes, and on two nodes and a witness.

HOLDFAST_PODS, HOLDFAST_SECRETS_MB: see control_plane.py.
"""

import re
import shutil
import subprocess
import time
import unittest

from control_plane import MAPS, PODS, SECRETS_MB, ControlPlane, Informer, Writers
from programs import main_isolated, report, run

from support.cluster import PROGRAM, SharedCluster, series, wait_for
from support.witness import wait_fewer_copies, wait_redundant


class Kubernetes(SharedCluster):
    """The tests run in the order of their numbers; the last one leaves the store large."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.plane = ControlPlane()
        try:
            cls.plane.start().wait_ready()
            cls.plane.start_api_server()
            cls.plane.deploy("first")
            cls.informer = Informer(cls.plane)
        except BaseException:
            cls.plane.keep = True
            cls.tearDownClass()
            raise

    def test_1_kubeadms_preflight_accepts_the_store(self):
        configuration = self.plane.configuration(on_holdfast=True, pki=self.plane.pki)
        output = subprocess.run(
            ["kubeadm", "init", "phase", "preflight", f"--config={configuration}", "-v=1"],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        ).stdout
        # Its other checks fail here: there is no kubelet, and the API server's port is taken.
        self.assertIn("validating the external etcd version", output)
        self.assertEqual(re.findall(r"\[(?:ERROR|WARNING) ExternalEtcd.*", output), [])
        report(f"kubeadm {self.plane.version}: the preflight check of etcd passes")

    def test_2_lists_are_streamed_and_consistent_reads_come_from_the_cache(self):
        def from_cache():
            self.plane.get(MAPS)
            return any(
                value > 0
                for name, value in series(self.plane.get("/metrics").body.decode()).items()
                if re.match(r'apiserver_watch_cache_consistent_read_total.*"false".*"configmaps".*success="true"', name)
            )

        wait_for("a consistent list is served from the cache", from_cache, every=1)
        self.assertEqual(self.informer.lines("list"), [("streaming",)])

    def test_3_an_informer_misses_nothing_through_leader_kills_and_a_rolling_restart(self):
        lists = self.informer.lines("list")
        with Writers(self.plane, "faults") as writers:
            for _ in range(5):
                writers.wait_progress()
                leader = self.plane.wait_leader()
                leader.kill()
                writers.wait_progress()
                leader.start()
                self.plane.wait_ready()
            failed_by_kills = writers.failed
            for node in self.plane.nodes:
                self.assertEqual(node.stop(), 0)
                writers.wait_progress()
                node.start()
                self.plane.wait_ready()
                writers.wait_progress()
        self.informer.wait_current(self.plane)
        self.assertEqual(set(writers.written) - set(self.informer.lines("set")), set())
        self.assertEqual(self.informer.lines("list"), lists)
        self.plane.deploy("after-faults")
        report(
            f"an informer saw all {len(writers.written)} writes without listing again; {failed_by_kills} writes "
            f"failed in 5 leader kills, {writers.failed - failed_by_kills} in a rolling restart"
        )

    def test_4_an_informer_lists_again_after_a_restore(self):
        backup = self.plane.root / "backup.mdb"
        self.plane.create(MAPS, "before-backup")
        run(*self.plane.command("backup", backup))
        self.plane.create(MAPS, "after-backup")
        self.informer.wait_current(self.plane)
        lists = len(self.informer.lines("list"))
        for node in self.plane.nodes:
            node.kill()
            shutil.rmtree(node.data)
        for node in self.plane.nodes:
            run(PROGRAM, "restore", backup, *node.flags())
        self.plane.start().wait_ready()
        self.plane.create(MAPS, "after-restore")
        wait_for(
            "the informer has the restored state",
            lambda: (
                self.informer.contents().keys() & {"before-backup", "after-backup", "after-restore"}
                == {"before-backup", "after-restore"}
            ),
            seconds=300,
            every=0.5,
        )
        self.informer.wait_current(self.plane)
        self.assertGreater(len(self.informer.lines("list")), lists)
        self.plane.deploy("after-restore")
        report("after a restore the informer listed again, with no restart of the API server")

    def test_5_the_api_server_restarts_with_many_pods_and_secrets(self):
        self.plane.fill()
        pod_size = len(self.plane.wait_leader().get("/registry/pods/bulk/pod-0").body)
        self.assertGreaterEqual(pod_size, 7000)
        self.plane.kill("kube-apiserver")
        began = time.monotonic()
        self.plane.start_api_server()
        counts = self.plane.filled()
        seconds = time.monotonic() - began
        self.assertEqual(counts, (PODS, 2 * SECRETS_MB))
        self.plane.deploy("after-restart")
        report(
            f"with {PODS} pods of {pod_size} bytes and {SECRETS_MB} MB of Secrets, the API server restarted in"
            f" {seconds:.0f} s"
        )


class TwoNodesAndAWitness(unittest.TestCase):
    def test_the_control_plane_works_without_each_member_in_turn(self):
        with ControlPlane(witness=True) as plane:
            wait_redundant(plane)
            plane.start_api_server()
            informer = Informer(plane)
            lists = informer.lines("list")
            with Writers(plane, "faults") as writers:
                writers.wait_progress()
                for member in *wait_redundant(plane), plane.witness:
                    member.kill()
                    writers.wait_progress()
                    plane.deploy(f"without-{member.name}")
                    if not member.witness:
                        wait_fewer_copies(plane.wait_leader())
                    member.start()
                    wait_redundant(plane)
            informer.wait_current(plane)
            self.assertEqual(set(writers.written) - set(informer.lines("set")), set())
            self.assertEqual(informer.lines("list"), lists)
        report(
            "on two nodes and a witness, pods were scheduled without each member; an informer saw all "
            f"{len(writers.written)} writes without listing again; {writers.failed} writes failed"
        )


if __name__ == "__main__":
    main_isolated()
