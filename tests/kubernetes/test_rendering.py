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
EVERYTHING = (
    "replicas=2,witness.enabled=true,backup.mode=nightly,"
    "serviceMonitor.enabled=true,alertRules.enabled=true,networkPolicy.enabled=true"
)
GUIDE = "docs/operations/kubernetes.md"
DOMAIN = "holdfast-peers.default.svc.cluster.local"


def template(*settings, chart=CHART, namespace="default", values=None):
    return subprocess.run(
        [
            "helm",
            "template",
            "holdfast",
            chart,
            f"--namespace={namespace}",
            "--values=-",
            *(f"--set={setting}" for setting in settings),
        ],
        input=json.dumps(values or {}),
        env={**os.environ, "KUBECONFIG": "missing"},
        capture_output=True,
        text=True,
        check=False,
    )


def render(*settings, **options):
    """The objects by their kind and name."""
    ran = template(SUPPLIED, *settings, **options)
    assert ran.returncode == 0, ran.stderr
    return {(item["kind"], item["metadata"]["name"]): item for item in yaml.safe_load_all(ran.stdout) if item}


def every_pod(values):
    """The template of each kind of pod, by its component."""
    specs = [item["spec"] for item in render(EVERYTHING, values=values).values() if "spec" in item]
    pods = [spec.get("jobTemplate", {"spec": spec})["spec"].get("template") for spec in specs]
    found = {pod["metadata"]["labels"]["app.kubernetes.io/component"]: pod for pod in pods if pod}
    assert sorted(found) == ["backup", "nightly", "node", "wait", "witness"], found
    return found


class Rendering(unittest.TestCase):
    def test_the_plain_manifest_is_what_the_chart_renders(self):
        with tempfile.TemporaryDirectory() as copy:
            for folder in "scripts", "deploy/kubernetes", "deploy/monitoring":
                shutil.copytree(f"{TOP}/{folder}", f"{copy}/{folder}")
            subprocess.run([f"{copy}/scripts/render-manifest"], check=True)
            rendered, committed = (
                list(yaml.safe_load_all(pathlib.Path(top, "deploy/kubernetes/holdfast.yaml").read_text("utf-8")))
                for top in (copy, TOP)
            )
        self.assertEqual(rendered, committed)
        self.assertNotIn("Secret", [item["kind"] for item in committed])

    def test_without_a_cluster_no_secret_is_generated(self):
        for settings in [], *([SUPPLIED, f"{part}.existingSecret="] for part in ("clusterKey", "tls", "auth")):
            self.assertIn("cannot keep generated secrets", template(*settings).stderr)
        self.assertEqual(render(), render())

    def test_wrong_values_are_refused(self):
        for setting, words in [
            ("replicas=8", "replicas"),
            ("replicas=0", "replicas"),
            ("replica=5", "replica"),
            ("backup.mode=on", "mode"),
            ("tls.enabled=false", "needs tls.enabled"),
            ("witness.enabled=true", "even number"),
            ("backup.mode=nightly,backup.keep=36h", "not a time"),
            ("backup.keep=week", "keep"),
            ("standalone=true,createCluster=false", "no marker"),
            ("auth.enabled=null", "enabled"),
            ("commonLabels.app=holdfast", "app"),
            ("backup.podLabels.component=node", "component"),
        ]:
            with self.subTest(setting):
                ran = template(SUPPLIED, setting)
                self.assertNotEqual(ran.returncode, 0)
                self.assertIn(words, ran.stderr)

    def test_scaling_and_forbidding_an_empty_cluster_change_no_pod(self):
        nodes = render()["StatefulSet", "holdfast"]
        for setting in "replicas=1", "replicas=7", "createCluster=false", "backup.mode=continuous":
            changed = render(setting)["StatefulSet", "holdfast"]
            self.assertEqual(
                (changed["metadata"], changed["spec"]["template"]), (nodes["metadata"], nodes["spec"]["template"])
            )

    def test_without_a_cluster_no_hook_runs_first(self):
        hooks = {item["metadata"].get("annotations", {}).get("helm.sh/hook") for item in render(EVERYTHING).values()}
        self.assertEqual(hooks, {None, "post-install,post-upgrade"})

    def test_each_object_has_the_namespace_and_the_standard_labels(self):
        standard = {
            "helm.sh/chart",
            *(f"app.kubernetes.io/{name}" for name in ("name", "instance", "version", "component", "managed-by")),
        }
        for name, item in render(EVERYTHING, "commonLabels.team=a", namespace="data").items():
            self.assertEqual(
                (item["metadata"]["namespace"], {"team", *standard} - set(item["metadata"]["labels"])),
                ("data", set()),
                name,
            )

    def test_the_values_reach_each_pod(self):
        def own(part):
            return {
                "podLabels": {part: "a"},
                "podAnnotations": {part: "a"},
                "sidecars": [{"name": part}],
                "extraVolumes": [{"name": part}],
                "extraVolumeMounts": [{"name": part}],
                "resources": {"limits": {part: 1}},
            }

        values = {
            **own("node"),
            **{part: own(part) for part in ("witness", "backup", "jobs")},
            "commonLabels": {"team": "a"},
            "podSecurityContext": {"runAsGroup": 7},
            "securityContext": {"privileged": False},
        }
        for component, pod in every_pod(values).items():
            part, spec = "jobs" if component in ("wait", "nightly") else component, pod["spec"]
            main_container, *sidecars = spec["containers"] + spec.get("initContainers", [])
            with self.subTest(component):
                self.assertLessEqual({"team", "node", part}, set(pod["metadata"]["labels"]))
                self.assertLessEqual({"node", part}, set(pod["metadata"]["annotations"]))
                self.assertEqual(
                    [each[-1]["name"] for each in (sidecars, spec["volumes"], main_container["volumeMounts"])],
                    [part] * 3,
                )
                self.assertIn("backup" if component == "nightly" else part, main_container["resources"]["limits"])
                self.assertEqual(sidecars[0].get("restartPolicy"), "Always" if part == "jobs" else None)
                self.assertEqual(
                    (spec["securityContext"]["runAsGroup"], sidecars[0]["securityContext"]["privileged"]), (7, False)
                )

    def test_null_stands_for_an_empty_map_or_list(self):
        names = "podLabels podAnnotations commonLabels jobs.podLabels sidecars extraVolumes alertRules.labels".split()
        self.assertEqual(render(EVERYTHING, *(f"{name}=null" for name in names)), render(EVERYTHING))

    def test_a_platform_can_assign_the_user(self):
        for pod in every_pod({"assignedUserId": True}).values():
            self.assertEqual(set(pod["spec"]["securityContext"]), {"runAsNonRoot", "seccompProfile"})

    def test_a_number_from_a_file_stays_a_number(self):
        self.assertRegex(
            every_pod({"image": {"tag": 20261225}})["node"]["spec"]["containers"][0]["image"], ":20261225$"
        )

    def test_it_is_a_subchart_with_a_condition_and_aliases(self):
        parent = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(CHART, parent / "charts/holdfast")
        aliases = {"locks": True, "mySettings": True, "unused": False}
        (parent / "Chart.yaml").write_text(
            json.dumps(
                {
                    "apiVersion": "v2",
                    "name": "shop",
                    "version": "1.0.0",
                    "dependencies": [
                        {"name": "holdfast", "version": "*", "alias": alias, "condition": f"{alias}.enabled"}
                        for alias in aliases
                    ],
                }
            ),
            "utf-8",
        )
        ran = template(
            *(
                f"{alias}.{setting}"
                for alias, is_enabled in aliases.items()
                for setting in [f"enabled={is_enabled}", *SUPPLIED.split(",")]
            ),
            chart=parent,
        )
        self.assertEqual(ran.returncode, 0, ran.stderr)
        self.assertEqual(
            sorted((item["kind"], item["metadata"]["name"]) for item in yaml.safe_load_all(ran.stdout) if item),
            sorted(
                (kind, name.replace("holdfast", f"holdfast-{alias}"))
                for kind, name in render()
                for alias in ("locks", "mysettings")
            ),
        )

    def test_the_alerts_of_a_release_see_only_its_own_pods(self):
        """In staging the cluster is healthy.  In each other namespace, it is sick in another way."""
        series = {
            "staging": {"up": 1, "holdfast_ready": 1, "holdfast_is_leader": 1},
            "down": {"up": 0},
            "gone": {},
            "leaderless": {"up": 1, "holdfast_ready": 1, "holdfast_is_leader": 0},
        }
        expected = [
            ("down", "HoldfastNoLeader"),
            ("down", "HoldfastNoNodeServes"),
            ("gone", "HoldfastNoNodeServes"),
            ("leaderless", "HoldfastNoLeader"),
        ]
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for namespace in series:
            rules = render("alertRules.enabled=true", namespace=namespace)["PrometheusRule", "holdfast"]["spec"]
            (folder / f"{namespace}.yml").write_text(json.dumps(rules), "utf-8")
        (folder / "test.yml").write_text(
            json.dumps(
                {
                    "rule_files": [f"{namespace}.yml" for namespace in series],
                    "tests": [
                        {
                            "interval": "1m",
                            "input_series": [
                                {
                                    "series": f'{metric}{{namespace="{namespace}",job="holdfast"}}',
                                    "values": f"{value}x5",
                                }
                                for namespace, metrics in series.items()
                                for metric, value in metrics.items()
                            ],
                            "promql_expr_test": [
                                {
                                    "eval_time": "3m",
                                    "expr": 'count by (namespace, alertname) (ALERTS{severity="critical"})',
                                    "exp_samples": [
                                        {"labels": f'{{namespace="{namespace}",alertname="{alert}"}}', "value": 1}
                                        for namespace, alert in expected
                                    ],
                                }
                            ],
                        }
                    ],
                }
            ),
            "utf-8",
        )
        ran = subprocess.run(
            ["promtool", "test", "rules", "test.yml"], cwd=folder, capture_output=True, text=True, check=False
        )
        self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)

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
            own, *others = render("networkPolicy.enabled=true", *settings)["NetworkPolicy", "holdfast"]["spec"][
                "ingress"
            ]
            self.assertEqual(own["from"], [{"podSelector": {"matchLabels": {"holdfast-release": "holdfast"}}}])
            return [port["port"] for rule in others for port in rule["ports"]]

        self.assertEqual(open_ports(), [8001, 8002])
        self.assertEqual(open_ports("networkPolicy.clients=null"), [8002])


class Sentences(unittest.TestCase):
    """The commands and flags in the sentences of the guides.  The other tests of this folder run the guides' blocks."""

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def paste(self, command, **variables):
        """KUBECONFIG names a missing file, so that the command cannot reach a cluster of the developer."""
        ran = subprocess.run(
            ["bash", "-c", command],
            cwd=self.folder,
            env={**os.environ, "KUBECONFIG": "missing", **variables},
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(ran.returncode, 0, f"{command}: {ran.stderr}")
        return ran.stdout

    def install(self, name, flags=""):
        """Returns the release that helm would create, and its objects by their kind and name."""
        release = json.loads(
            self.paste(
                f"helm install {name} {CHART} --set={SUPPLIED},backup.mode=continuous {flags} "
                "--dry-run=client --output=json"
            )
        )
        manifests = "\n---\n".join([release["manifest"], *(hook["manifest"] for hook in release["hooks"])])
        return release, {
            (item["kind"], item["metadata"]["name"]): item for item in yaml.safe_load_all(manifests) if item
        }

    def test_helm_prints_the_notes_and_rolls_back(self):
        # With the driver `memory`, helm reads the revisions of a release from a file, and only pretends to change a
        # cluster.
        release, _ = self.install("holdfast")
        revisions = [
            {**release, "version": number, "info": {**release["info"], "status": status}}
            for number, status in ((1, "superseded"), (2, "deployed"))
        ]
        (self.folder / "revisions.json").write_text(json.dumps(revisions), "utf-8")
        in_memory = {"HELM_DRIVER": "memory", "HELM_MEMORY_DRIVER_DATA": "revisions.json"}
        self.assertIn("holdfast whoami", self.paste(inline_command(GUIDE, "helm get notes"), **in_memory))
        self.assertIn("success", self.paste(inline_command(GUIDE, "helm rollback "), **in_memory))

    def test_the_kubectl_commands_name_objects_of_the_chart(self):
        kinds, (_, objects) = {"job": "Job", "deployment": "Deployment"}, self.install("holdfast")
        named = re.findall(r" (\w+)/([\w-]+)", " ".join(inline_commands("kubectl ")))
        self.assertTrue(named)
        for (
            kind,
            name,
        ) in named:  # only a running release has the Job that shrinks; test_upgrade_and_scale.py reads its log
            self.assertIn((kinds[kind], name), [*objects, ("Job", "holdfast-shrink")])

    def test_another_release_name_and_namespace_give_the_names_in_the_guide(self):
        release, objects = self.install("kv", inline_command(GUIDE, "--namespace .* --create-namespace"))
        self.assertIn(inline_command(GUIDE, "https://kv-"), release["info"]["notes"])
        self.assertIn(f"exec {inline_command(GUIDE, 'kv-holdfast-0')} ", release["info"]["notes"])
        self.assertIn(("Deployment", inline_command(GUIDE, "kv-holdfast-backup")), list(objects))
        labels = objects["StatefulSet", "kv-holdfast"]["metadata"]["labels"]
        self.assertEqual(inline_command(GUIDE, "-l app=kv"), f"-l app={labels['app']}")

    def test_the_backup_can_have_another_storage_class(self):
        _, objects = self.install("holdfast", inline_command(GUIDE, "--set backup.storage"))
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
                words = [
                    re.sub("=/etc/holdfast[^/]*", f"={folder}", word)
                    .replace("=/data", f"={folder}/data")
                    .replace("$(POD_NAME)", pod.name)
                    .replace("$(POD_NAMESPACE)", "default")
                    for word in container["args"]
                ]
                cluster.nodes.append(
                    pod.launch(
                        [
                            "unshare",
                            "--net",
                            "--mount",
                            "sh",
                            "-ec",
                            f"""
                    mount --bind {folder}/resolv.conf /etc/resolv.conf
                    ip link add eth0 type veth peer name pod{number} netns {os.getpid()}
                    nsenter --net --target={os.getpid()} ip link set pod{number} master pods up
                    ip addr add {host}/64 dev eth0 nodad; ip link set eth0 up; ip link set lo up
                    exec "$@" """,
                            "sh",
                            PROGRAM,
                            *words,
                        ]
                    )
                )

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
        print("SKIPPED: helm is not installed; run scripts/check --chart")
        sys.exit(77)
    namespaces.enter_or_skip()
    main(timeouts={})
