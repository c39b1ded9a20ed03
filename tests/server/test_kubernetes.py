#!/usr/bin/env python3
"""The example for Kubernetes: its own arguments start a cluster that grows and heals.

tests/kubernetes tests the chart on real pods.  This file and test_restore_running.py test the mechanisms that the chart
relies on."""

import http.client
import os
import re
import shutil
import subprocess

from pods import DOMAIN, Pod, PodTest, command, manifest, voters, wait_for_voters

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

    def test_recover_pauses_a_running_node_only_if_it_has_no_leader(self):
        pods = self.start_pods()
        recover = ["recover", "--running", f"--data-dir={self.cluster.directory}/data", "--id=holdfast-0"]
        self.assertIn("set HOLDFAST_ENDPOINTS", command(*recover, "--yes", "--http-addr=127.0.9.8:1").stderr)
        recover.append(f"--http-addr={pods[0].http_addr}")
        ask(pods[0], "PUT", "/kv/a", {"value": "1"})
        refused = command(*recover, "--yes")
        self.assertIn("it has a leader", refused.stderr)
        self.assertNotIn("pausing", pods[0].log())
        # With another cluster key, the pod is cut off from the raft ports of the others.
        other_key = self.cluster.directory + "/other.key"
        command("keygen", other_key)
        pods[0].kill()
        pauses_sooner = "--election-timeout=600-1200ms"
        pods[0].start(f"--cluster-key-file={other_key}", pauses_sooner)
        wait_for("the pod runs", pods[0].status)
        wait_for("the others have a leader", lambda: voters(pods[1]))
        answers = (command(*recover, "--yes").stderr for _ in range(10))
        self.assertIn(
            "only cut off", next((answer for answer in answers if "only just lost it" not in answer), "it never pauses")
        )
        # Now no two pods reach each other.  A voter still counts while its certificate is about to expire.
        top = self.cluster.directory
        command("cert", "init", top).check_returncode()
        command("cert", "issue", "pod", pods[1].host, "--ttl=5d", f"--dir={top}").check_returncode()
        for pod in pods[1:]:
            pod.kill()
        pods[1].start(f"--tls-cert={top}/pod.crt", f"--tls-key={top}/pod.key", "--optional=client-tls")
        self.assertIn("certificate_expires", wait_for("the pod runs", pods[1].status)["alarms"])
        wait_for("the node runs again", pods[0].status)
        answers = (command(*recover, "--yes") for _ in range(10))
        refused = next(answer for answer in answers if "only just lost it" not in answer.stderr)
        self.assertIn("a majority of the voters is still running", refused.stderr, refused.stdout)
        pods[0].kill()
        wait_for("the pod runs", pods[0].start(pauses_sooner).status)
        self.lose_volumes(pods[1:])
        wait_for("an unconfirmed recovery changes nothing", lambda: "again with --yes" in command(*recover).stderr)
        wait_for("the node runs again", pods[0].status)
        wait_for("the node is recovered", lambda: command(*recover, "--yes").returncode == 0)
        wait_for_voters(pods)
        self.assertEqual(ask(pods[2], "GET", "/kv/a?raw").body, b"1")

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
