#!/usr/bin/env python3
"""A control plane moves under load from an etcd that kubeadm has set up, as docs/etcd/kubernetes.md describes.

HOLDFAST_PODS, HOLDFAST_SECRETS_MB: see control_plane.py.
"""

import time
import unittest

from control_plane import CONTROLLERS, HOST, PODS, SECRETS_MB, ControlPlane, Informer, Writers
from programs import main_isolated, report, run

from support.cluster import wait_for

# With the default of ten seconds they would exit while the API server starts on a busy machine,
# and the test could not show that running controllers continue.
PATIENT = "--leader-elect-lease-duration=15m", "--leader-elect-renew-deadline=10m"


class Move(unittest.TestCase):
    def test_only_the_api_server_is_restarted(self):
        with ControlPlane() as plane:
            plane.kubeadm("etcd local")
            plane.start_pod("etcd")
            plane.start_api_server(on_holdfast=False)
            for name in CONTROLLERS:
                plane.start_pod(name, *PATIENT)
            plane.deploy("on-etcd")
            plane.fill()
            informer = Informer(plane)
            clients = {name: plane.processes[name] for name in (*CONTROLLERS, "informer")}
            etcd_import = plane.command(
                "etcd-import",
                f"--etcd-cacert={plane.pki}/etcd/ca.crt",
                f"--etcd-cert={plane.pki}/apiserver-etcd-client.crt",
                f"--etcd-key={plane.pki}/apiserver-etcd-client.key",
                f"https://{HOST}:2379",
            )

            with Writers(plane, "moving") as writers:
                writers.wait_progress()
                follower = plane.spawn("follower", *etcd_import, "--follow")

                def following():
                    self.assertIsNone(follower.poll(), "etcd-import --follow has ended")
                    return "following" in (plane.root / "follower.out").read_text()

                wait_for("the first copy is complete", following, seconds=600, every=0.2)
                writers.wait_progress()

                plane.kill("kube-apiserver")
                began = time.monotonic()
                print(run(*etcd_import))
                seconds = time.monotonic() - began
                self.assertEqual(follower.wait(120), 0)
                plane.kill("etcd")
                plane.start_api_server()
                writers.wait_progress()

            informer.wait_current(plane)
            stored = informer.contents()
            for name, version in writers.written:
                self.assertGreaterEqual(int(stored[name]), int(version), name)
            versions = [int(version) for _, version in writers.written]
            self.assertEqual(len(set(versions)), len(versions), "a resource version was used twice")
            self.assertEqual(plane.filled(), (PODS, 2 * SECRETS_MB))
            plane.deploy("on-holdfast")
            self.assertEqual([name for name, process in clients.items() if process.poll() is not None], [])
        report(
            f"a control plane with {PODS} pods and {SECRETS_MB} MB of Secrets moved from etcd under load; "
            f"the store's part of the cut-over took {seconds:.1f} s"
        )


if __name__ == "__main__":
    main_isolated()
