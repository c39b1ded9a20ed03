#!/usr/bin/env python3
"""The chart on real pods, under the rules and the tools of different platforms."""

import concurrent.futures
import os
import re

import machine
import yaml
from chart import ChartTest, apply, attempt, get, nodes, paste, pod_ids, pods, upgrade, wait_healthy
from machine import report, run

from support.cluster import main, wait_for
from support.guides import blocks

GUIDE = "docs/operations/kubernetes.md"
HOOK = "helm.sh/hook"


class Platforms(ChartTest):
    def test_the_largest_cluster_with_the_longest_names_under_a_quota_and_another_user(self):
        namespace, release = "n" * 63, "r" * 35
        machine.add_volumes(8, "cloud")
        self.addCleanup(run, "kubectl", "delete", "namespace", namespace, "--wait=false")
        paste(f"""kubectl create namespace {namespace}
            kubectl label namespace {namespace} pod-security.kubernetes.io/enforce=restricted
            kubectl -n {namespace} create quota limits --hard=limits.cpu=20,limits.memory=20Gi
            helm -n {namespace} install {release} deploy/kubernetes/chart --values values.yaml --wait \\
                --set replicas=7,resources.requests.cpu=10m,resources.limits.cpu=1 \\
                --set backup.resources.limits.cpu=1,backup.resources.limits.memory=1Gi \\
                --set podSecurityContext.runAsUser=1000670000,podSecurityContext.fsGroup=1000670000 \\
                --set backup.mode=nightly,backup.storage.className=cloud,storage.className=cloud
            kubectl -n {namespace} get configmap {release}-holdfast-created
            kubectl -n {namespace} create job first --from=cronjob/{release}-holdfast-backup
            kubectl -n {namespace} wait job/first --for=condition=Complete --timeout=3m
            kubectl -n {namespace} exec {release}-holdfast-6 -- holdfast doctor""")
        report(
            "seven nodes with the longest names, a quota, another user id, and nightly backups on storage that binds"
            " late"
        )

    def test_a_wrong_domain_is_corrected_and_the_release_switches_to_own_secrets(self):
        install = blocks(GUIDE, "Install")[2].replace("--wait", "--wait --set replicas=1")
        self.assertNotEqual(attempt(install.replace("--wait", "--timeout=5s --set clusterDomain=wrong.example"))[0], 0)
        paste(
            "helm uninstall holdfast --wait; kubectl delete job --all; kubectl wait --for=delete pod -l app=holdfast"
            " --timeout=2m"
        )
        paste(install)
        paste(blocks(GUIDE, "Supply your own secrets")[0])
        old_token = get("secret", "holdfast-root-token")["data"]
        status, output = upgrade("--wait --set tls.existingSecret=my-tls,auth.existingSecret=my-root-token")
        self.assertEqual(status, 0, output)
        wait_healthy(nodes(1))
        paste("kubectl exec -i holdfast-0 -- holdfast whoami --token-file=/dev/stdin < root.token")
        self.assertNotEqual(get("secret", "holdfast-root-token")["data"], old_token, "a rollback would revive it")
        report("a corrected domain, and a switch to supplied secrets")

    def test_an_install_with_a_wrong_image_is_repaired(self):
        self.assertNotEqual(
            attempt(blocks(GUIDE, "Install")[2].replace("--wait", "--timeout=5s --set image.tag=wrong"))[0], 0
        )
        repair = re.search(r" (repairRevision=\d+)", upgrade("--set image.tag=1")[1])[1]
        with concurrent.futures.ThreadPoolExecutor() as pool:
            upgraded = pool.submit(upgrade, f"--set image.tag=1,{repair}")
            wait_for(
                "the last pod is replaced", lambda: ":wrong" not in str(pods().get("holdfast-2", ":wrong")), every=1
            )
            paste("kubectl delete pod holdfast-0 holdfast-1")
            self.assertEqual(upgraded.result()[0], 0)
        wait_healthy(nodes(3))
        report("the repair of an install with a wrong image")

    def test_helm_3_installs_and_upgrades(self):
        def with_helm_3(script):
            return f"PATH={os.environ['HOLDFAST_HELM3']}:$PATH\n{script}"

        self.assertRegex(paste(with_helm_3("helm version --short")), "^v3")
        paste(with_helm_3(blocks(GUIDE, "Install")[2]))
        old_pods = pod_ids()
        paste(with_helm_3(blocks(GUIDE, "Upgrade")[0]))
        wait_healthy(nodes(3))
        self.assertFalse(set(old_pods.values()) & set(pod_ids().values()), "all pods are new")
        report("install and upgrade with Helm 3")

    def test_kubectl_apply_installs_upgrades_and_shrinks(self):
        (install,) = blocks(GUIDE, "kubectl apply")
        again = install.splitlines()[-1] + "\nkubectl rollout status statefulset/holdfast"
        paste(blocks(GUIDE, "Supply your own secrets")[0] + install)
        wait_healthy(nodes(3))
        self.assertIn("created", get("configmap", "holdfast")["data"])
        old_pods = pod_ids()
        paste(again.replace("--no-hooks", "--no-hooks --set image.tag=2"))
        wait_healthy(nodes(3))
        self.assertFalse(set(old_pods.values()) & set(pod_ids().values()), "all pods are new")
        paste(
            blocks(GUIDE, "If the voters are not the pods")[0].replace("holdfast-4 holdfast-3", "holdfast-2 holdfast-1")
        )
        wait_for(
            "doctor explains the removed pod",
            lambda: "kubectl delete pod" in attempt("kubectl exec holdfast-1 -- holdfast doctor")[1],
            every=1,
        )
        paste(
            again.replace("--no-hooks", "--no-hooks --set image.tag=2,replicas=2").splitlines()[0]
            + "\nkubectl delete pod holdfast-1"
        )
        wait_healthy(nodes(2))
        report("install, upgrade and shrink with kubectl apply")

    def test_the_phases_of_argo_cd_work_with_secrets_of_the_same_application(self):
        """Argo CD runs the hooks of an install and of an upgrade at each sync."""
        paste(blocks(GUIDE, "Supply your own secrets")[0])
        secrets = [{**item, "metadata": {"name": item["metadata"]["name"]}} for item in get("secret")["items"]]
        paste("kubectl delete secret --all")
        objects = [
            item
            for item in yaml.safe_load_all(paste("helm template holdfast deploy/kubernetes/chart --values values.yaml"))
            if item
        ]
        hooks = [item for item in objects if HOOK in item["metadata"].get("annotations", {})]
        self.assertEqual({item["metadata"]["annotations"][HOOK] for item in hooks}, {"post-install,post-upgrade"})
        for _ in range(2):
            apply(*secrets, *(item for item in objects if item not in hooks))
            wait_healthy(nodes(3))
            apply(*hooks)
            paste(
                "kubectl wait --for=condition=Complete job/holdfast-wait --timeout=2m; kubectl delete job/holdfast-wait"
            )
        report("two syncs as by Argo CD")


if __name__ == "__main__":
    machine.enter(dns_cache_s=2)
    main(timeouts={})
