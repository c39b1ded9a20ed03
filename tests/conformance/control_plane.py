"""A Kubernetes control plane without kubelets, with the certificates and flags that kubeadm writes,
and three Holdfast nodes for it.  The test must run in its own network namespace.

HOLDFAST_PODS: pods of 7 kB (10,000).  HOLDFAST_SECRETS_MB: megabytes of Secrets (100).
"""

import base64
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import pathlib
import random
import re
import shutil
import ssl
import subprocess
import threading
import time

from go_suite import folder_for, go_compile
from programs import HERE, run

from support.cluster import PROGRAM, Cluster, Node, Response, env_int, wait_for
from support.etcd_programs import need

HOST = "192.0.2.1"  # of the control plane, and of etcd
PODS, SECRETS_MB = env_int("HOLDFAST_PODS", 10_000), env_int("HOLDFAST_SECRETS_MB", 100)
BULK = "/api/v1/namespaces/bulk"
MAPS = "/api/v1/namespaces/default/configmaps"
CONTROLLERS = "kube-controller-manager", "kube-scheduler"


class StoreNode(Node):
    """Uses the files that kubeadm makes for etcd, as docs/etcd/kubernetes.md describes."""

    def __init__(self, cluster, number):
        super().__init__(cluster, f"node{number}", 2379, 2380)
        self.host = f"192.0.2.1{number}"
        self.http_addr, self.raft_addr = f"{self.host}:2379", f"{self.host}:2380"
        self.url = f"https://{self.http_addr}"
        self.pki = pathlib.Path(cluster.directory, f"pki-{self.name}")

    def start(self, *extra):
        return super().start(
            f"--tls-cert={self.pki}/server.crt",
            f"--tls-key={self.pki}/server.key",
            f"--tls-client-ca={self.pki}/ca.crt",
            "--tls-client-required",
            f"--peer-cert={self.pki}/peer.crt",
            f"--peer-key={self.pki}/peer.key",
            f"--peer-ca={self.pki}/ca.crt",
            *extra,
        )


class ControlPlane(Cluster):
    """As a Cluster it is the store; its other processes are in `processes`, by name."""

    def __init__(self, witness=False):
        need("etcd", "kubeadm", "kube-apiserver", *CONTROLLERS)
        super().__init__(0)
        self.nodes = [StoreNode(self, number) for number in (1, 2, 3)]
        self.nodes[-1].witness = witness
        self.root = pathlib.Path(self.directory)
        self.pki = self.root / "etc/kubernetes/pki"
        self.processes = {}
        self.version = run("kubeadm", "version", "-o", "short").strip()
        self.make_certificates()
        self.kubeadm("kubeconfig all")
        self.tls = ssl.create_default_context(cafile=self.pki / "etcd/ca.crt")
        self.tls.load_cert_chain(self.pki / "apiserver-etcd-client.crt", self.pki / "apiserver-etcd-client.key")
        self.admin = self.root / "etc/kubernetes/super-admin.conf"
        pems = re.findall(r"client-\S+-data: (\S+)", self.admin.read_text())
        (self.root / "admin.pem").write_bytes(b"".join(map(base64.b64decode, pems)))
        self.admin_tls = ssl.create_default_context(cafile=self.pki / "ca.crt")
        self.admin_tls.load_cert_chain(self.root / "admin.pem")
        self.connections = {}  # by thread

    # ---- kubeadm

    def configuration(self, name="control-plane", host=HOST, on_holdfast=False, pki="/etc/kubernetes/pki"):
        local = {"imageTag": run("etcd", "--version").split()[2]}  # etcd's flags depend on its version
        external = {
            "endpoints": [node.url for node in self.data_nodes()],
            "caFile": f"{pki}/etcd/ca.crt",
            "certFile": f"{pki}/apiserver-etcd-client.crt",
            "keyFile": f"{pki}/apiserver-etcd-client.key",
        }
        documents = [
            {
                "kind": "InitConfiguration",
                "localAPIEndpoint": {"advertiseAddress": host},
                "nodeRegistration": {"name": name, "criSocket": "unix:///nowhere"},
            },
            {
                "kind": "ClusterConfiguration",
                "kubernetesVersion": self.version,
                "etcd": {"external": external} if on_holdfast else {"local": local},
            },
        ]
        path = self.root / "kubeadm.yaml"
        path.write_text(
            "\n---\n".join(json.dumps({"apiVersion": "kubeadm.k8s.io/v1beta4", **each}) for each in documents)
        )
        return path

    def kubeadm(self, phase, **options):
        run(
            "kubeadm",
            f"--rootfs={self.root}",
            "init",
            "phase",
            *phase.split(),
            f"--config=/{self.configuration(**options).name}",
        )

    def make_certificates(self):
        self.kubeadm("certs etcd-ca")
        for node in self.nodes:
            node.pki.mkdir()
            shutil.copy(self.pki / "etcd/ca.crt", node.pki)
            for kind in ("server", "peer"):
                self.kubeadm(f"certs etcd-{kind}", name=node.name, host=node.host)
                for path in list(self.pki.glob(f"etcd/{kind}.*")):
                    shutil.move(path, node.pki)
        self.kubeadm("certs all")
        for host in (HOST, *(node.host for node in self.nodes)):
            run("ip", "address", "replace", host, "dev", "lo")

    # ---- processes

    def spawn(self, name, *command):
        with open(self.root / f"{name}.log", "ab") as log, open(self.root / f"{name}.out", "ab") as out:
            self.processes[name] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out, stderr=log)
        return self.processes[name]

    def start_pod(self, name, *more):
        """Runs the command of a static pod's manifest."""
        manifest = (self.root / f"etc/kubernetes/manifests/{name}.yaml").read_text()
        flags = [re.sub("=(/etc/|/var/)", rf"={self.root}\1", flag) for flag in re.findall(r"- (--.*)", manifest)]
        self.spawn(name, name, *flags, *more)

    def start_api_server(self, on_holdfast=True):
        self.kubeadm("control-plane all", on_holdfast=on_holdfast)
        self.start_pod("kube-apiserver")
        wait_for("the API server is ready", self.api_ready, seconds=600, every=0.2)

    def api_ready(self):
        assert self.processes["kube-apiserver"].poll() is None, "the API server has ended"
        return self.attempt("GET", "/readyz") is not None

    def revive_controllers(self):
        """As the kubelet would: they exit if they cannot renew their lease for ten seconds."""
        for name in CONTROLLERS:
            if name not in self.processes or self.processes[name].poll() is not None:
                self.start_pod(name)

    def kill(self, name):
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def close(self):
        for name in list(self.processes):
            self.kill(name)
        for connection in self.connections.values():
            connection.close()
        super().close()

    def print_logs(self):
        super().print_logs()
        for name in self.processes:
            print(f"--- {name}:\n{(self.root / f'{name}.log').read_text(errors='replace')[-2000:]}")

    def command(self, name, *words):
        """A command of holdfast's, with the API server's certificate."""
        return [
            PROGRAM,
            name,
            f"--endpoints={','.join(node.url for node in self.data_nodes())}",
            f"--cacert={self.pki}/etcd/ca.crt",
            f"--cert={self.pki}/apiserver-etcd-client.crt",
            f"--key={self.pki}/apiserver-etcd-client.key",
            "--timeout=60s",
            *words,
        ]

    # ---- Kubernetes' API

    def request(self, method, path, body=None):
        """The response, or None if the connection failed.  Each thread keeps a connection."""
        connection = self.connections.setdefault(
            threading.get_ident(), http.client.HTTPSConnection(HOST, 6443, timeout=120, context=self.admin_tls)
        )
        try:
            connection.request(
                method,
                path,
                body and json.dumps(body),
                {"Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"},
            )
            return Response(connection.getresponse())
        except (OSError, http.client.HTTPException):
            connection.close()
            return None

    def attempt(self, method, path, body=None):
        """The response if it is a success."""
        response = self.request(method, path, body)
        return response if response and response.status < 300 else None

    def get(self, path):
        return wait_for(f"GET {path} succeeds", lambda: self.attempt("GET", path), every=0.2)

    def create(self, path, name, **fields):
        def exists():
            response = self.request("POST", path, {"metadata": {"name": name}, **fields})
            assert not response or response.status not in (400, 422), response
            return response and response.status in (201, 409)

        wait_for(f"{path}/{name} is created", exists, seconds=300, every=0.2)

    def count(self, path):
        page = self.get(f"{path}?limit=1").json()
        return len(page["items"]) + page["metadata"].get("remainingItemCount", 0)

    def create_pod(self, number):
        self.create(
            f"{BULK}/pods",
            f"pod-{number}",
            spec={
                "schedulingGates": [{"name": "example.com/test"}],
                "containers": [{"name": "c", "image": "none", "args": [random.randbytes(3000).hex()]}],
            },
        )

    def create_secret(self, number):
        self.create(
            f"{BULK}/secrets", f"secret-{number}", data={"value": base64.b64encode(random.randbytes(500_000)).decode()}
        )

    def fill(self):
        self.create("/api/v1/namespaces", "bulk")
        self.create(f"{BULK}/serviceaccounts", "default")
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            list(pool.map(self.create_pod, range(PODS)))
            list(pool.map(self.create_secret, range(2 * SECRETS_MB)))

    def filled(self):
        """How many of fill's pods and Secrets exist."""
        return self.count(f"{BULK}/pods"), self.count(f"{BULK}/secrets")

    def deploy(self, name):
        """Waits until the controllers have made a deployment's pods, and the scheduler has placed them."""
        self.create("/api/v1/nodes", "worker", status={"capacity": {"pods": "100", "cpu": "1", "memory": "1Gi"}})
        self.create(
            "/apis/apps/v1/namespaces/kube-public/deployments",
            name,
            spec={
                "replicas": 3,
                "selector": {"matchLabels": {"app": name}},
                "template": {
                    "metadata": {"labels": {"app": name}},
                    "spec": {"tolerations": [{"operator": "Exists"}], "containers": [{"name": "c", "image": "none"}]},
                },
            },
        )

        def placed():
            self.revive_controllers()
            pods = self.get(f"/api/v1/namespaces/kube-public/pods?labelSelector=app={name}").json()["items"]
            return [pod["spec"].get("nodeName") for pod in pods] == ["worker"] * 3

        wait_for(f"the pods of {name} are scheduled", placed, seconds=300, every=0.5)


class Informer:
    """informer.go, on the config maps that Writers changes."""

    def __init__(self, plane):
        program = go_compile(folder_for("informer.go") / "informer", HERE, ["build"], "informer.go")
        plane.create(MAPS, "first")
        plane.spawn("informer", program, plane.admin, "default")
        self.path = plane.root / "informer.out"
        wait_for("the informer has listed", lambda: self.lines("set"))

    def lines(self, kind):
        return [tuple(line.split()[1:]) for line in self.path.read_text().split("\n")[:-1] if line.startswith(kind)]

    def contents(self):
        """{name: resource version}"""
        found = {}
        for kind, name, *version in map(str.split, self.path.read_text().split("\n")[:-1]):
            if kind == "set":
                found[name] = version[0]
            elif kind == "delete":
                del found[name]
        return found

    def wait_current(self, plane):
        wait_for(
            "the informer has what the API server lists",
            lambda: (
                self.contents()
                == {
                    item["metadata"]["name"]: item["metadata"]["resourceVersion"]
                    for item in plane.get(MAPS).json()["items"]
                }
            ),
            seconds=300,
            every=0.5,
        )


class Writers(contextlib.AbstractContextManager):
    """Threads that create and change config maps.  `written`: each acknowledged (name, resource version)."""

    def __init__(self, plane, prefix):
        self.plane, self.written, self.failed, self.stopping = plane, [], 0, False
        self.threads = [threading.Thread(target=self.write, args=[f"{prefix}-{i}"]) for i in range(4)]
        for thread in self.threads:
            thread.start()

    def write(self, prefix):
        for i in itertools.takewhile(lambda _: not self.stopping, itertools.count()):
            name = f"{prefix}-{i}"
            for method, path in ("POST", MAPS), ("PATCH", f"{MAPS}/{name}"):
                response = self.plane.attempt(method, path, {"metadata": {"name": name}, "data": {"by": method}})
                if not response:
                    self.failed += 1
                    break
                self.written.append((name, response.json()["metadata"]["resourceVersion"]))
            time.sleep(0.05)

    def wait_progress(self):
        wanted = len(self.written) + 100
        wait_for("writes succeed", lambda: len(self.written) >= wanted, seconds=300)

    def __exit__(self, *_):
        self.stopping = True
        for thread in self.threads:
            thread.join()
