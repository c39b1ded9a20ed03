#!/usr/bin/env python3
"""The examples for Traefik and Kubernetes, judged by the real programs."""

import os
import pathlib
import shutil
import subprocess
import unittest

from support.balancer import serve_with_tls
from support.cluster import Cluster, main, wait_for

MANIFEST = os.path.join(os.environ.get("top_srcdir", "."), "deploy", "kubernetes", "holdfast.yaml")


class Deployments(unittest.TestCase):
    def need(self, *programs):
        for program in programs:
            if shutil.which(program) is None:
                self.skipTest(f"{program} is not installed")

    def test_traefik_passes_all_protocols_with_tls(self):
        self.need("traefik")
        serve_with_tls(
            self,
            "traefik-routes.yml",
            ["traefik", "--global.checknewversion=false", "--providers.file.filename"],
            nodes=3,
        )

    def test_the_manifest_meets_the_restricted_pod_security_level(self):
        self.need("kube-apiserver", "kubectl")
        cluster = self.enterContext(Cluster(3))
        cluster.wait_ready()
        port, folder = cluster.ports.take(), pathlib.Path(cluster.directory)
        cluster.ports.held.pop().close()
        (folder / "tokens").write_text("secret,admin,1,system:masters\n")
        subprocess.run(["openssl", "genrsa", "-out", folder / "key"], check=True, capture_output=True)
        log = self.enterContext(open(folder / "kube-apiserver.txt", "wb"))
        server = self.enterContext(
            subprocess.Popen(
                [
                    "kube-apiserver",
                    f"--etcd-servers={','.join(node.url for node in cluster.nodes)}",
                    f"--secure-port={port}",
                    "--bind-address=127.0.0.1",
                    "--advertise-address=192.0.2.1",
                    "--endpoint-reconciler-type=none",
                    "--cert-dir=.",
                    "--token-auth-file=tokens",
                    "--service-account-key-file=key",
                    "--service-account-signing-key-file=key",
                    "--service-account-issuer=test",
                ],
                cwd=folder,
                stdout=log,
                stderr=log,
            )
        )
        self.addCleanup(server.kill)

        def kubectl(*words, text=None):
            return subprocess.run(
                [
                    "kubectl",
                    f"--server=https://127.0.0.1:{port}",
                    "--insecure-skip-tls-verify",
                    "--token=secret",
                    f"--cache-dir={folder}/cache",
                    *words,
                ],
                input=text,
                capture_output=True,
                text=True,
                check=False,
            )

        wait_for(
            "the namespace is labelled",
            lambda: (
                kubectl(
                    "label", "--overwrite", "namespace", "default", "pod-security.kubernetes.io/warn=restricted"
                ).returncode
                == 0
            ),
            every=1,
        )
        manifest = pathlib.Path(MANIFEST).read_text("utf-8")
        wait_for(
            "a weaker manifest gets a warning",
            lambda: (
                "would violate PodSecurity"
                in kubectl(
                    "apply", "--dry-run=server", "-f", "-", text=manifest.replace("RuntimeDefault", "Unconfined")
                ).stderr
            ),
            every=1,
        )
        applied = kubectl("apply", "--warnings-as-errors", "-f", MANIFEST)
        self.assertEqual(applied.returncode, 0, applied.stderr)


if __name__ == "__main__":
    main(timeouts={})
