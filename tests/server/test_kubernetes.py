#!/usr/bin/env python3
"""The example for Kubernetes: its own arguments start a cluster that grows and heals.

tests/kubernetes tests the chart on real pods.  This file, test_restore_running.py and test_recover_running.py test the
mechanisms that the chart relies on."""

import http.client
import os
import re
import shutil
import subprocess

from pods import DOMAIN, Pod, PodTest, command, manifest, wait_for_voters

from support import ram_disk
from support.cluster import TOP, ask, main, wait_for

setUpModule = ram_disk.use_in_module


class Kubernetes(PodTest):
    def start_pods(self, *flags):
        """Returns three pods that have formed a cluster."""
        pods = [pod.start() for pod in self.make_pods(*flags)]
        wait_for_voters(pods)
        return pods

    def test_the_manifest_is_rendered_from_the_present_chart(self):
        checked = subprocess.run(
            [f"{TOP}/scripts/render-manifest", "--check"], capture_output=True, text=True, check=False
        )
        self.assertEqual(checked.returncode, 0, checked.stderr)

    def test_the_manifest_starts_a_cluster_and_pods_join_and_return(self):
        pods = self.start_pods()
        for path in re.findall(r"path: (/\w+),", manifest()):
            wait_for(f"{path} succeeds", lambda path=path: pods[1].request("GET", path).status == 200)
        self.assertEqual(ask(pods[2], "PUT", "/kv/a", {"value": "1"}, headers={"Host": "holdfast.default"}).status, 200)
        self.dns.addresses[DOMAIN].append("127.0.9.4")
        pods.append(Pod(self.cluster, 3, self.dns).start())
        wait_for_voters(pods)
        self.assertEqual(ask(pods[3], "GET", "/kv/a?raw").body, b"1")
        self.returns(pods[2], pods[2].kill, lambda: shutil.rmtree(pods[2].data))
        # This copy does not record a removal, so the node must keep it.
        self.returns(
            pods[3],
            pods[3].stop,
            lambda: shutil.copytree(pods[3].data, pods[3].data + ".old"),
            lambda: self.remove(pods[0], pods[3]),
        )
        wait_for("the data from before the removal is deleted", lambda: not os.path.exists(pods[3].data + ".old2"))

        def remove_while_running():
            self.remove(pods[0], pods[3])
            wait_for("the pod does not exit", lambda: "waiting to be stopped" in pods[3].log())
            self.assertEqual([pods[3].request("GET", path).status for path in ("/livez", "/readyz")], [200, 503])
            self.assertIn("kubectl delete pod", command("doctor", f"--endpoints={pods[3].url}").stdout)
            self.assertEqual(pods[3].stop(), 0)

        self.returns(pods[3], remove_while_running)
        wait_for_voters(pods)
        wait_for(
            "no pile has grown",
            lambda: sorted(os.listdir(os.path.dirname(pods[3].data)))[3:] == ["holdfast-3", "holdfast-3.old"],
        )

        shrink = [
            "member",
            "remove",
            "--until-restart",
            "--if-present",
            "holdfast-4",
            "holdfast-3",
            "holdfast-2",
            f"--endpoints={pods[0].url}",
        ]
        wait_for("the surplus members are removed", lambda: command(*shrink).returncode == 0)
        wait_for_voters(pods[:2])
        self.assertEqual(command(*shrink).stdout, "")
        for pod in pods:
            pod.kill()
        self.assertNotEqual(command(*shrink, "--timeout=300ms").returncode, 0)

    @staticmethod
    def remove(other, pod):
        def removed():
            """A removal that timed out may have taken effect."""
            other.request("DELETE", f"/cluster/members/{pod.member_id}?until_restart")
            found = other.request("GET", "/cluster/members").json()
            return (
                found.get("from_leader")
                and not found["change_under_way"]
                and all(member["id"] != pod.member_id for member in found["members"])
            )

        wait_for("it is removed", removed)

    def returns(self, pod, *steps):
        """After the steps, the pod is started with the same flags and becomes a new member."""

        def votes():
            try:
                return pod.status()["id"] != pod.member_id and pod.votes() and pod.get("a").body == b"1"
            except (OSError, TypeError, http.client.HTTPException):  # it is restarting
                return False

        pod.member_id = wait_for("it has an id", pod.status)["id"]
        for step in steps:
            step()
        pod.start()
        wait_for(f"{pod.name} votes under a new id", votes, every=0.1)


if __name__ == "__main__":
    main()
