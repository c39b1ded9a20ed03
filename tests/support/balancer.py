"""Runs the configurations of deploy/load-balancers."""

import base64
import contextlib
import http.client
import math
import os
import pathlib
import re
import ssl
import subprocess

from support import grpc_client as g
from support.cluster import HANG_S, Connection, Ports, holdfast, wait_for
from support.secure_cluster import SecureCluster
from support.watcher import Watch

DEPLOY = os.path.join(os.environ.get("top_srcdir", "."), "deploy", "load-balancers")


class Balancer:
    """The program with its example configuration, which names our nodes and a free port instead."""

    def __init__(self, cluster, example, command, edit=lambda text: text):
        self.ports = Ports()
        self.port = self.http_port = self.ports.take()
        self.cluster = cluster
        self.grpc_port = self.port if cluster.tls else self.ports.take()
        with open(os.path.join(DEPLOY, example), encoding="utf-8") as file:
            text = edit(file.read())
        for number in range(3):
            node = cluster.nodes[number % len(cluster.nodes)]
            text = text.replace(f"node{number + 1}.example.net:8001", node.http_addr)
        ports = {"8000": self.port, "2379": self.grpc_port}
        text = re.sub(r"(bind :|listen |address=:)(8000|2379)", lambda found: f"{found[1]}{ports[found[2]]}", text)
        assert "example.net" not in text
        folders = "".join(
            f"{kind}_temp_path {kind}; "  # nginx's own belong to root
            for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        )
        text = text.replace("\nhttp {", "\nhttp { access_log off; " + folders)
        path = os.path.join(cluster.directory, example)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        self.log = open(path + ".log", "wb")
        self.process = subprocess.Popen(
            [*command, path, *re.findall(r"--entrypoints\S+", text)],
            stdout=self.log,
            stderr=self.log,
            cwd=cluster.directory,
        )

    def connect(self, timeout=None):
        return Connection(self.port, timeout or HANG_S, tls=self.cluster.tls)

    def request(self, method, path, body=None, headers=None):
        connection = self.connect()
        try:
            return connection.request(method, path, body, headers)
        finally:
            connection.close()

    def pass_a_job_to_an_idle_worker(self, test):
        """The worker waits in polls."""
        trust = {"cacert": self.cluster.path("ca.crt")} if self.cluster.tls else {}
        with holdfast.Client(f"127.0.0.1:{self.port}", timeout=HANG_S, **trust) as db:
            job = db.append("idle/", "")
            db.put(f"claims/{job}", "", ttl=6)  # hides the job for longer than one poll
            test.assertEqual(db.pop("idle/", to="claims/", ttl=600, wait=math.inf).key, job)

    def abandon_a_waiting_pop(self):
        def waiting():
            return sum(
                node.request("GET", "/stats").json()["state"]["waiting_requests"]
                for node in self.cluster.nodes
                if node.running
            )

        with contextlib.closing(self.connect()) as connection:
            connection.http.request("POST", "/batch?wait=10m", '{"operations":[{"type":"pop","prefix":"abandoned/"}]}')
            wait_for("the pop waits", waiting)
        wait_for("the node learns that its client has left", lambda: not waiting())

    def exchange(self):
        """Returns how many events a gRPC watch and a REST watch get for a write through the gateway."""
        tls = self.cluster.tls and ssl.create_default_context(cafile=self.cluster.path("ca.crt"))
        if tls:
            tls.set_alpn_protocols(["h2"])
        channel = g.Channel(("127.0.0.1", self.grpc_port), tls=tls)
        try:
            prefix = b"p/" + os.urandom(4).hex().encode()
            first = channel.call(g.PUT, key=prefix)["header"]["revision"]
            stream = channel.open(g.WATCH).send(create_request={"key": prefix, "start_revision": first})
            while "events" not in stream.receive():
                pass
            with Watch(self, key=prefix.decode()) as watch:
                body = b'{"key":"%s"}' % base64.b64encode(prefix)
                return (
                    watch.status == 200
                    and self.request("POST", "/v3/kv/put", body).status == 200
                    and (len(stream.receive()["events"]), len(watch.next()[1]))
                )
        finally:
            channel.close()

    def check_all_protocols(self, test):
        def attempt(step):
            """The balancer starts, and takes nodes out of service when they are slow."""

            def once():
                try:
                    return step()
                except (OSError, http.client.HTTPException, g.Status):
                    return None

            return wait_for("the balancer passes the requests", once, every=0.1)

        def status(path, headers):
            found = self.request("PUT", path + "?raw", b"1", headers).status
            return found < 429 and found

        test.assertEqual(attempt(self.exchange), (1, 1))
        test.assertEqual(attempt(lambda: status("/kv/a//b", {})), 200)
        wait_for("the key arrives unchanged", lambda: self.cluster.nodes[0].get("a//b").status == 200)
        test.assertEqual(attempt(lambda: status("/kv/a", {"Origin": "http://evil.example.org"})), 403)
        test.assertEqual(
            attempt(lambda: status("/kv/a", {"Host": "store.example.org"})), 200 if self.cluster.tls else 403
        )
        self.pass_a_job_to_an_idle_worker(test)
        self.abandon_a_waiting_pop()

    def close(self):
        self.process.terminate()
        self.process.wait()
        self.log.close()
        self.ports.close()


def serve_with_tls(test, example, command, nodes=1):
    """Nodes with TLS behind a balancer with TLS."""
    cluster = SecureCluster(
        nodes,
        lambda node: [f"--tls-cert={node.cluster.path('node.crt')}", f"--tls-key={node.cluster.path('node.key')}"],
    )
    cluster.make("cert", "init", ".")
    for name in "node", "balancer":
        cluster.make("cert", "issue", name, "127.0.0.1")
    folder = pathlib.Path(cluster.directory)
    (folder / "balancer.pem").write_bytes(
        (folder / "balancer.crt").read_bytes() + (folder / "balancer.key").read_bytes()
    )
    cluster.tls = ssl.create_default_context(cafile=cluster.path("ca.crt"))
    with cluster:
        cluster.wait_ready()
        balancer = Balancer(cluster, example, command)
        try:
            balancer.check_all_protocols(test)
        finally:
            balancer.close()
