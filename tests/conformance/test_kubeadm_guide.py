#!/usr/bin/env python3
"""The commands of docs/etcd/kubernetes.md make a cluster that kubeadm accepts as its external etcd.  Each machine is an
address on the loopback interface, and a directory that stands for its root directory."""

import json
import pathlib
import re
import shutil
import unittest

from programs import main_isolated

from support import namespaces
from support.cluster import Node
from support.etcd_programs import need
from support.guides import blocks
from support.manual import ManualCluster

PAGE = "docs/etcd/kubernetes.md"
API_VERSION = "kubeadm.k8s.io/v1beta4"


class Machines(ManualCluster):
    root = None  # of the machine on which the commands run

    def log_in(self, number):
        """kubeadm would take a machine's name and address from the system.  Here it gets them from a file."""
        self.root = pathlib.Path(self.directory, f"machine{number}")
        self.root.mkdir(exist_ok=True)
        (self.root / "kubeadm.yaml").write_text(
            json.dumps(
                {
                    "apiVersion": API_VERSION,
                    "kind": "InitConfiguration",
                    "localAPIEndpoint": {"advertiseAddress": f"192.0.2.1{number}"},
                    "nodeRegistration": {"name": f"node{number}", "criSocket": "unix:///nowhere"},
                }
            )
            + f"\n---\napiVersion: {API_VERSION}\nkind: ClusterConfiguration\nkubernetesVersion:"
            f" {self.paste('kubeadm version -o short')}"
        )

    def localize(self, text):
        text = re.sub("(?=/etc/kubernetes|/var/lib)", str(self.root), text)
        return re.sub("kubeadm init phase certs .*", rf"\g<0> --rootfs={self.root} --config=/kubeadm.yaml", text)


class Guide(unittest.TestCase):
    def test_kubeadm_accepts_the_nodes(self):
        need("kubeadm")
        machines = self.enterContext(Machines())
        authority, certificates = blocks(PAGE, "Create the certificates")
        (start,) = blocks(PAGE, "Start the nodes")
        machines.log_in(1)
        machines.paste(authority)
        for number in 2, 3:
            shutil.copytree(machines.root / "etc", f"{machines.directory}/machine{number}/etc")
        for number in 3, 2, 1:
            namespaces.ip(f"address add 192.0.2.1{number} dev lo")
            machines.log_in(number)
            machines.paste(certificates)
            # The page has the command of the first machine.  Exchange that machine's address with this one's.
            command = re.sub(
                rf"192\.0\.2\.1([1{number}])", lambda found, n=number: f"192.0.2.1{1 + n - int(found[1])}", start
            )
            command = command.replace("node1", f"node{number}").replace("holdfast server", "exec holdfast server")
            machines.nodes.append(Node(machines, f"node{number}", 2379, 2380))
            machines.nodes[-1].launch(["bash", "-c", machines.localize(command)])
        machines.follow(PAGE, "Check the nodes")

        (section,) = blocks(PAGE, "Point kubeadm at the nodes")
        with open(machines.root / "kubeadm.yaml", "a", encoding="utf-8") as file:
            file.write(machines.localize(section))
        # The other checks fail here, because there is no kubelet.
        output = machines.paste(f"kubeadm init phase preflight --config={machines.root}/kubeadm.yaml -v=1 || true")
        self.assertIn("validating the external etcd version", output)
        self.assertEqual(re.findall(r"\[(?:ERROR|WARNING) ExternalEtcd.*", output), [])


if __name__ == "__main__":
    main_isolated()
