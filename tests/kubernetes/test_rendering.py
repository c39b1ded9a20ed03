#!/usr/bin/env python3
"""What helm renders from the chart, without a cluster; and the rendered arguments on IPv6-only pods."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

import yaml

from support import namespaces
from support.cluster import PROGRAM, STABLE_LEADER, TOP, Cluster, Node, main, wait_for
from support.dns import Dns
from support.examples import inline_command, inline_commands
from support.namespaces import ip

CHART = f"{TOP}/deploy/kubernetes/chart"
SUPPLIED = "clusterKey.existingSecret=key,tls.existingSecret=tls,auth.existingSecret=token"
GUIDE, RESTORE = "docs/operations/kubernetes.md", "docs/operations/kubernetes-restore.md"
DOMAIN = "holdfast-peers.default.svc.cluster.local"


def template(*settings):
    return subprocess.run(["helm", "template", "holdfast", CHART, *(f"--set={setting}" for setting in settings)],
                          capture_output=True, text=True, check=False)


def render(*settings):
    """The objects by their kind and name."""
    ran = template(SUPPLIED, *settings)
    assert ran.returncode == 0, ran.stderr
    return {(item["kind"], item["metadata"]["name"]): item for item in yaml.safe_load_all(ran.stdout) if item}


class Rendering(unittest.TestCase):
    def test_the_plain_manifest_is_what_the_chart_renders(self):
        with tempfile.TemporaryDirectory() as copy:
            for folder in "scripts", "deploy/kubernetes", "deploy/monitoring":
                shutil.copytree(f"{TOP}/{folder}", f"{copy}/{folder}")
            subprocess.run([f"{copy}/scripts/render-manifest"], check=True)
            rendered, committed = (list(yaml.safe_load_all(pathlib.Path(top, "deploy/kubernetes/holdfast.yaml").read_text("utf-8")))
                                   for top in (copy, TOP))
        self.assertEqual(rendered, committed)
        self.assertNotIn("Secret", [item["kind"] for item in committed])

    def test_without_a_cluster_no_secret_is_generated(self):
        for settings in [], *([SUPPLIED, f"{part}.existingSecret="] for part in ("clusterKey", "tls", "auth")):
            self.assertIn("cannot keep generated secrets", template(*settings).stderr)
        self.assertEqual(render(), render())

    def test_wrong_values_are_refused(self):
        for setting, words in [("replicas=8", "replicas"), ("replicas=0", "replicas"), ("replica=5", "replica"), ("backup.mode=on", "mode"),
                               ("tls.enabled=false", "needs tls.enabled"), ("witness.enabled=true", "even number"),
                               ("backup.mode=nightly,backup.keep=36h", "not a time"), ("backup.keep=week", "keep"),
                               ("standalone=true,createCluster=false", "no marker")]:
            with self.subTest(setting):
                ran = template(SUPPLIED, setting)
                self.assertNotEqual(ran.returncode, 0)
                self.assertIn(words, ran.stderr)

    def test_scaling_changes_no_pod_and_removes_only_the_surplus_members(self):
        pod = render()["StatefulSet", "holdfast"]["spec"]["template"]
        for replicas in 1, 5, 7:
            objects = render(f"replicas={replicas}")
            self.assertEqual(objects["StatefulSet", "holdfast"]["spec"]["template"], pod)
            words = objects["Job", "holdfast-shrink"]["spec"]["template"]["spec"]["containers"][0]["args"]
            self.assertEqual([word for word in words if word.startswith("holdfast-")],
                             ["holdfast-witness-0"] + [f"holdfast-{number}" for number in range(6, replicas - 1, -1)])

    def test_the_minimum_of_voters_is_the_number_of_pods(self):
        for setting, count in ("replicas=1", 1), ("replicas=7", 7), ("replicas=4,witness.enabled=true", 5):
            self.assertIn(f"min-voters = {count}", render(setting)["ConfigMap", "holdfast"]["data"]["holdfast.conf"])

    def test_the_backup_pod_keeps_a_time_and_gets_no_private_key(self):
        pod = render("backup.mode=continuous,backup.keep=36h")["Deployment", "holdfast-backup"]["spec"]["template"]
        self.assertIn("--keep=36h", pod["spec"]["containers"][1]["args"])
        self.assertNotRegex(json.dumps(pod), r'tls\.key|"name": "key"')

    def test_a_node_has_a_writable_tmp_of_limited_size(self):
        pod = render()["StatefulSet", "holdfast"]["spec"]["template"]["spec"]
        self.assertIn({"name": "tmp", "mountPath": "/tmp"}, pod["containers"][0]["volumeMounts"])
        self.assertIn({"name": "tmp", "emptyDir": {"sizeLimit": "1Gi"}}, pod["volumes"])

    def test_the_network_policy_opens_only_the_listed_ports_to_other_pods(self):
        def open_ports(*settings):
            own, *others = render("networkPolicy.enabled=true", *settings)["NetworkPolicy", "holdfast"]["spec"]["ingress"]
            self.assertEqual(own["from"], [{"podSelector": {"matchLabels": {"holdfast-release": "holdfast"}}}])
            return [port["port"] for rule in others for port in rule["ports"]]
        self.assertEqual(open_ports(), [8001, 8002])
        self.assertEqual(open_ports("networkPolicy.clients=null"), [8002])


class Sentences(unittest.TestCase):
    """The commands and flags in the sentences of the two guides.  The other tests of this folder run the guides' blocks."""

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def paste(self, command, **variables):
        """KUBECONFIG names a missing file, so that the command cannot reach a cluster of the developer."""
        ran = subprocess.run(["bash", "-c", command], cwd=self.folder, env={**os.environ, "KUBECONFIG": "missing", **variables},
                             capture_output=True, text=True, check=False)
        self.assertEqual(ran.returncode, 0, f"{command}: {ran.stderr}")
        return ran.stdout

    def install(self, name, flags=""):
        """Returns the release that helm would create, and its objects by their kind and name."""
        release = json.loads(self.paste(f"helm install {name} {CHART} --set={SUPPLIED},backup.mode=continuous {flags} "
                                        "--dry-run=client --output=json"))
        manifests = "\n---\n".join([release["manifest"], *(hook["manifest"] for hook in release["hooks"])])
        return release, {(item["kind"], item["metadata"]["name"]): item for item in yaml.safe_load_all(manifests) if item}

    def test_helm_prints_the_notes_and_rolls_back(self):
        # With the driver `memory`, helm reads the revisions of a release from a file, and only pretends to change a cluster.
        release, _ = self.install("holdfast")
        revisions = [{**release, "version": number, "info": {**release["info"], "status": status}}
                     for number, status in ((1, "superseded"), (2, "deployed"))]
        (self.folder / "revisions.json").write_text(json.dumps(revisions), "utf-8")
        in_memory = {"HELM_DRIVER": "memory", "HELM_MEMORY_DRIVER_DATA": "revisions.json"}
        self.assertIn("holdfast whoami", self.paste(inline_command(GUIDE, "helm get "), **in_memory))
        self.assertIn("success", self.paste(inline_command(GUIDE, "helm rollback "), **in_memory))

    def test_the_kubectl_commands_name_objects_of_the_chart(self):
        kinds, (_, objects) = {"job": "Job", "deploy": "Deployment"}, self.install("holdfast")
        named = re.findall(r" (\w+)/([\w-]+)", " ".join(inline_commands("kubectl ")))
        self.assertTrue(named)
        for kind, name in named:
            self.assertIn((kinds[kind], name), list(objects))

    def test_another_release_name_and_namespace_give_the_names_in_the_table(self):
        release, objects = self.install("kv", inline_command(GUIDE, "--namespace .* --create-namespace"))
        self.assertIn(inline_command(GUIDE, "https://kv-"), release["info"]["notes"])
        self.assertIn(f"exec {inline_command(GUIDE, 'kv-holdfast-0')} ", release["info"]["notes"])
        self.assertIn(("Deployment", inline_command(GUIDE, "kv-holdfast-backup")), list(objects))
        labels = objects["StatefulSet", "kv-holdfast"]["metadata"]["labels"]
        self.assertEqual(inline_command(GUIDE, "-l app=kv"), f"-l app={labels['app']}")

    def test_the_backup_can_have_another_storage_class(self):
        _, objects = self.install("holdfast", inline_command(RESTORE, "--set backup.storage"))
        self.assertEqual(objects["PersistentVolumeClaim", "holdfast-backups"]["spec"]["storageClassName"], "CLASS")


class Ipv6(unittest.TestCase):
    def test_the_rendered_arguments_start_a_cluster_on_pods_that_have_only_ipv6(self):
        objects = render("tls.enabled=false,auth.enabled=false")
        container = objects["StatefulSet", "holdfast"]["spec"]["template"]["spec"]["containers"][0]
        ip("link add name pods type bridge")
        ip("addr add fd00::100/64 dev pods nodad")
        ip("link set pods up")
        with Dns(("fd00::100", 53)) as dns, Cluster(0, environment=STABLE_LEADER) as cluster:
            folder = cluster.directory
            pathlib.Path(folder, "resolv.conf").write_text("nameserver fd00::100\n", "ascii")
            options = objects["ConfigMap", "holdfast"]["data"]["holdfast.conf"]
            pathlib.Path(folder, "holdfast.conf").write_text(options, "ascii")
            subprocess.run([PROGRAM, "keygen", f"{folder}/cluster.key"], check=True, capture_output=True)
            dns.addresses[DOMAIN] = [f"fd00::{number + 1}" for number in range(3)]
            for number, host in enumerate(dns.addresses[DOMAIN]):
                pod = Node(cluster, f"holdfast-{number}", 8001, 9001)
                pod.host, dns.addresses[f"{pod.name}.{DOMAIN}"] = host, [host]
                words = [re.sub("=/etc/holdfast[^/]*", f"={folder}", word).replace("=/data", f"={folder}/data")
                         .replace("$(POD_NAME)", pod.name).replace("$(POD_NAMESPACE)", "default")
                         for word in container["args"]]
                cluster.nodes.append(pod.launch(["unshare", "--net", "--mount", "sh", "-ec", f"""
                    mount --bind {folder}/resolv.conf /etc/resolv.conf
                    ip link add eth0 type veth peer name pod{number} netns {os.getpid()}
                    nsenter --net --target={os.getpid()} ip link set pod{number} master pods up
                    ip addr add {host}/64 dev eth0 nodad; ip link set eth0 up; ip link set lo up
                    exec "$@" """, "sh", PROGRAM, *words]))

            def accepts_writes(pod):
                try:
                    return pod.put("a", pod.name.encode()).status in (200, 201)
                except OSError:
                    return False
            for pod in cluster.nodes:
                wait_for(f"{pod.name} accepts a write", lambda pod=pod: accepts_writes(pod), every=0.2)
        print("\nRESULT: three processes with the rendered arguments form a cluster on IPv6 alone", flush=True)


if __name__ == "__main__":
    if shutil.which("helm") is None:
        print("SKIPPED: helm is not installed; run scripts/check --kubernetes")
        sys.exit(77)
    namespaces.enter_or_skip()
    main(timeouts={})
