"""Checks each cell of the access table in docs/about/security.md against running nodes."""

import json
import os
import re
import socket
import ssl
import subprocess
import time
import unittest

from support.cluster import HANG_S, PATIENT, PROGRAM, TOP, Cluster, Node, main, wait_for
from support.peer_protocol import CLUSTER_VERSION, FORMAT_VERSION, envelope, handshake

SECRET = "the-secret-value"
COLUMNS = ["client port", "forwarded write", "backup", "raft port", "join", "discover", "snapshot"]
# For each row: the client's token or certificate, and the peer's credential.
ROWS = {
    "no credential": ({}, None),
    "wrong key": ({"token": "hf_0123456789abcdef_" + "A" * 43}, "key"),
    "expired certificate": ({"cert": "old"}, "old"),
    "another cluster's certificate": ({"cert": "other/node"}, "other/node"),
    "valid, without permission": ({"token": "guest"}, "guest"),
    "valid": ({"token": "app"}, "node"),
}


def documented():
    """{row: [cell, ...]} of the table whose head names the columns."""
    with open(f"{TOP}/docs/about/security.md", encoding="utf-8") as file:
        lines = file.read().splitlines()
    head = lines.index("| | " + " | ".join(COLUMNS) + " |")
    rows = {}
    for line in lines[head + 2 :]:
        if not line.startswith("|"):
            break
        name, *cells = [cell.strip() for cell in line.strip("|").split("|")]
        rows[name] = cells
    return rows


def http_request(method, path, body=b"", **headers):
    lines = [
        f"{method} {path} HTTP/1.1",
        "Host: localhost",
        f"Content-Length: {len(body)}",
        *(f"{name.replace('_', '-')}: {value}" for name, value in headers.items()),
    ]
    return "\r\n".join(lines).encode() + b"\r\n\r\n" + body


class Table(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, environment=PATIENT)
        cls.dir = cls.cluster.directory
        for command in (
            "init",
            "issue node 127.0.0.1 localhost",
            "issue guest",
            "issue old 127.0.0.1 --ttl=1s",
            "init other",
            "issue --dir=other node 127.0.0.1",
        ):
            cls.run_command("cert", *command.split())
        expired_s = time.monotonic() + 1.5
        cls.write_private("root.token", "the-first-administrator")
        cls.cluster.extra = [
            f"--tls-cert={cls.dir}/node.crt",
            f"--tls-key={cls.dir}/node.key",
            f"--tls-client-ca={cls.dir}/ca.crt",
            *cls.peer_flags("node"),
            "--auth",
            f"--root-token-file={cls.dir}/root.token",
            "--log-keep=0",
            "--flush-interval=50ms",
        ]
        cls.cluster.start()
        cls.environment = {
            "HOLDFAST_ENDPOINTS": ",".join(f"https://{node.http_addr}" for node in cls.cluster.nodes),
            "HOLDFAST_CACERT": f"{cls.dir}/ca.crt",
            "HOLDFAST_TOKEN_FILE": f"{cls.dir}/root.token",
        }
        cls.cluster.tls, cls.cluster.token = (
            ssl.create_default_context(cafile=f"{cls.dir}/ca.crt"),
            "the-first-administrator",
        )
        cls.cluster.wait_announced()
        cls.run_client("put", "secret", SECRET)
        cls.run_client("role", "set", "app", "all:write", "admin:backup")
        cls.run_client("role", "set", "guest", "read:guest/")
        cls.tokens = {
            name: cls.run_client("token", "create", name, f"--role={name}").strip() for name in ("app", "guest")
        }
        time.sleep(max(0, expired_s - time.monotonic()))

    @classmethod
    def tearDownClass(cls):
        cls.cluster.close_and_check_logs()

    @classmethod
    def write_private(cls, name, text):
        with open(
            f"{cls.dir}/{name}", "w", encoding="utf-8", opener=lambda path, flags: os.open(path, flags, 0o600)
        ) as file:
            file.write(text + "\n")

    @classmethod
    def run_command(cls, *arguments):
        ran = subprocess.run(
            [os.path.abspath(PROGRAM), *arguments],
            capture_output=True,
            text=True,
            cwd=cls.dir,
            timeout=HANG_S,
            env={**os.environ, **getattr(cls, "environment", {})},
        )
        assert ran.returncode == 0, (arguments, ran.stdout, ran.stderr)
        return ran.stdout

    @classmethod
    def run_client(cls, *arguments):
        return cls.run_command(*arguments, "--timeout=40s")

    @classmethod
    def peer_flags(cls, name):
        return [f"--peer-cert={cls.dir}/{name}.crt", f"--peer-key={cls.dir}/{name}.key", f"--peer-ca={cls.dir}/ca.crt"]

    # ---- one request

    def ask(self, port, text, cert=None):
        """The status and all of the response; "no TLS" if the handshake ended it."""
        context = ssl.create_default_context(cafile=f"{self.dir}/ca.crt")
        if cert:
            context.load_cert_chain(f"{self.dir}/{cert}.crt", f"{self.dir}/{cert}.key")
        response = b""
        try:
            with socket.create_connection(("127.0.0.1", port), timeout=HANG_S) as plain:
                with context.wrap_socket(plain, server_hostname="localhost") as tls:
                    tls.sendall(text)
                    while b"\r\n\r\n" not in response:
                        part = tls.recv(65536)
                        if not part:
                            break
                        response += part
        except (ssl.SSLError, ConnectionError):
            pass
        found = re.match(rb"HTTP/1\.1 (\d+)", response)
        return (found.group(1).decode() if found else "no TLS"), response

    def cell(self, status, response):
        """The table's word for this result. A refusal must not reveal the secret."""
        if status.startswith(("2", "101")):
            return "served"
        self.assertNotIn(SECRET.encode(), response)
        return status

    def client(self, port, method, path, token=None, cert=None, body=b""):
        headers = {"Authorization": f"Bearer {self.tokens.get(token, token)}"} if token else {}
        return self.cell(*self.ask(port, http_request(method, path, body, **headers), cert))

    def follower(self):
        info = json.loads(self.run_client("info", "--output=json"))
        leader = next(member for member in info["members"] if member["role"] == "leader")
        return next(node for node in self.cluster.nodes if node.http_addr != leader["http_addr"])

    # ---- the raft port, where an attacker impersonates a member

    def open_stream(self, lane, cert):
        info = json.loads(self.run_client("info", "--output=json"))
        to, name = self.cluster.nodes[0], self.cluster.nodes[1].raft_addr
        ids = {member["raft_addr"]: int(member["id"], 16) for member in info["members"]}
        head = envelope(int(info["cluster_id"], 16), ids[name], ids[to.raft_addr], bytes(16))
        text = handshake(b"/raft/" + lane, head)
        text = text.replace(b"Host: a\r\n", b"Host: a\r\nHoldfast-Raft-Addr: %s\r\n" % name.encode())
        return self.cell(*self.ask(to.raft_port, text, cert))

    def join_by_hand(self, cert):
        body = json.dumps(
            {
                "raft_addr": f"127.0.0.1:{self.cluster.ports.take()}",
                "format_version": FORMAT_VERSION,
                "cluster_version": CLUSTER_VERSION,
            }
        ).encode()
        text = http_request("POST", "/cluster/members", body, Content_Type="application/json")
        return self.cell(*self.ask(self.cluster.nodes[0].raft_port, text, cert))

    def discover(self, cert):
        return self.cell(*self.ask(self.cluster.nodes[0].raft_port, http_request("GET", "/raft/whois"), cert))

    def join(self, name, cluster, *flags):
        node = Node(cluster, name, cluster.ports.take(), cluster.ports.take())
        cluster.nodes.append(node)
        return node.launch(
            [
                PROGRAM,
                "server",
                f"--id={name}",
                f"--raft-addr={node.raft_addr}",
                f"--http-addr={node.http_addr}",
                f"--data-dir={cluster.directory}/data",
                f"--join={cluster.nodes[0].raft_addr}",
                *flags,
            ]
        )

    def nodes_with_certificates(self, cert):
        return [
            self.open_stream(b"control", cert),
            self.join_by_hand(cert),
            self.discover(cert),
            self.open_stream(b"bulk", cert),
        ]

    def a_member_joins(self):
        """By its certificate; it gets all data as a snapshot, and everything else on the same port."""
        node = self.join("node4", self.cluster, *self.cluster.extra)
        wait_for("it is a voter", lambda: re.search(r"node4 +\w+ +voter", self.run_client("member", "list")), every=0.2)
        wait_for("it has installed a snapshot", lambda: "installed a snapshot" in node.log(), every=0.2)
        out = self.run_client(
            "get", "secret", "--consistency=stale", "--only-endpoints", f"--endpoints=https://{node.http_addr}"
        )
        self.assertEqual(out.strip(), SECRET)
        self.assertEqual(self.discover("node"), "served")
        return ["served"] * 4

    def nodes_with_another_key(self):
        """A cluster with a key: a node with another one, and one without, get no further than the handshake."""
        for name in ("right.key", "wrong.key"):
            self.run_command("keygen", name)
        with Cluster(1, f"--cluster-key-file={self.dir}/right.key", environment=PATIENT) as cluster:
            member = cluster.wait_ready()
            log_size = len(member.log())
            node = self.join("outsider", cluster, f"--cluster-key-file={self.dir}/wrong.key")
            wait_for("it is refused", lambda: "does not have the same cluster key" in member.log()[log_size:])
            self.assertEqual(len(member.request("GET", "/cluster/members").json()["members"]), 1)
            node.kill()
            for path in ("/raft/whois", "/raft/control", "/raft/bulk", "/cluster/members"):
                self.assertEqual(self.ask(member.raft_port, http_request("GET", path))[0], "no TLS")
            self.join("friend", cluster, f"--cluster-key-file={self.dir}/right.key")
            wait_for(
                "the right key opens", lambda: len(member.request("GET", "/cluster/members").json()["members"]) == 2
            )
        return ["no TLS"] * 4

    def test_each_credential_has_the_documented_access(self):
        found = {}
        for row, (client, peer) in ROWS.items():
            node = self.follower()
            cells = [
                self.client(node.http_port, "GET", "/kv/secret", **client),
                self.client(node.http_port, "PUT", "/kv/written", body=b'{"value":"x"}', **client),
                self.client(node.http_port, "GET", "/snapshot", **client),
            ]
            cells += (
                self.nodes_with_another_key()
                if peer == "key"
                else self.a_member_joins()
                if peer == "node"
                else self.nodes_with_certificates(peer)
            )
            found[row] = cells
            members = len(re.findall(r"(?m)^.*127\.0\.0\.1", self.run_client("member", "list")))
            self.assertEqual(members, 4 if peer == "node" else 3, "an unauthorized node has joined")
        lines = [f"| {row} | {' | '.join(cells)} |" for row, cells in found.items()]
        self.assertEqual(documented(), found, "found this:\n" + "\n".join(lines))

    def test_plain_http_is_refused_on_both_ports(self):
        for port in (self.cluster.nodes[0].http_port, self.cluster.nodes[0].raft_port):
            with socket.create_connection(("127.0.0.1", port), timeout=HANG_S) as plain:
                plain.sendall(http_request("GET", "/kv/secret", Authorization=f"Bearer {self.tokens['app']}"))
                response = plain.recv(10000)
            self.assertIn(b"tls_required", response)


if __name__ == "__main__":
    main()
