#!/usr/bin/env python3
"""An identity learns nothing about keys that it may not read: not from answers, errors or their order."""

import base64
import contextlib
import ctypes
import json
import struct

from etcd_permission_table import CASES
from rest_permission_table import ALLOWED

from support.auth import JSON, ROOT, expect_status, make_token, root_file, set_role
from support.cluster import SharedCluster, main, wait_for
from support.commands import run
from support.etcd_auth import DENIED, OK, TABLE, by_grpc, gateway
from support.grpc_client import TXN, Channel

NAME, VALUE = "secret/hidden-name", "hidden-value"
MANY = {"key": b"secret/many/", "range_end": b"secret/many0"}


def forge(cursor, key):
    """The same cursor, but it continues after `key`."""
    checksum = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
    checksum.restype, checksum.argtypes = ctypes.c_uint64, [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64]
    head = base64.urlsafe_b64decode(cursor + "==")[:17] + key
    return base64.urlsafe_b64encode(head + struct.pack("<Q", checksum(head, len(head), head[0]))).decode().rstrip("=")


class KeyPrivacy(SharedCluster):
    @classmethod
    def start(cls):
        cls.cluster.extra = "--auth", f"--root-token-file={root_file(cls.cluster)}"
        cls.cluster.token = ROOT
        cls.leader = cls.cluster.start().wait_ready()
        cls.tokens = {}
        for name, *permissions in [
            ("guest", {"prefix": "own/", "access": "write"}),
            ("reader", {"all": True, "access": "read"}),
            ("operator", {"admin": ["operate", "members"]}),
            ("backup", {"admin": ["backup"]}),
        ]:
            expect_status(set_role(cls.leader, name, *permissions), 201)
            cls.tokens[name] = make_token(cls.leader, name, name)["token"]
        for key, value in [(NAME, VALUE), ("secret/large", "x" * 200_000), ("own/a", ""), ("own/b", ""), ("own/c", "")]:
            expect_status(cls.leader.put(key, value), 200)
        for part in "ab":
            sets = [{"type": "set", "key": f"secret/many/{part}{i}", "value": ""} for i in range(600)]
            expect_status(cls.leader.request("POST", "/batch", json.dumps({"operations": sets}), JSON), 200)
        cls.cluster.wait_applied()

    def ask(self, identity, method, path, body=None):
        return self.leader.request(
            method, path, body and json.dumps(body), {"Authorization": f"Bearer {self.tokens[identity]}"}
        )

    def test_forbidden_transactions_do_not_leak_values_through_response_order(self):
        """If they were allowed, the leader would delay each of these, and the last one would overtake them."""
        # Read-only transactions bypass the log, so the last probe is of the same kind as the others.
        read = {"compare": [{"key": b"secret/absent"}]}
        write = {"success": [{"request_put": {"key": b"secret/absent"}}]}
        probes = [
            ({"compare": [MANY]}, read),
            ({"success": [{"request_range": MANY}]}, read),
            ({"failure": [{"request_delete_range": MANY}]}, write),
            ({"success": [{"request_range": {"key": b"secret/large"}}]}, read),
            ({"success": [{"request_put": {"key": b"own/a"}}], "failure": [{"request_range": MANY}]}, write),
        ]
        for node in self.cluster.nodes:
            for probe, last in probes:
                with (
                    self.subTest(node=node.name, probe=probe),
                    contextlib.closing(Channel(("127.0.0.1", node.http_port))) as channel,
                ):
                    streams = [
                        channel.open(TXN, token=self.tokens["guest"]).send(**message).end()
                        for message in [probe] * 30 + [last]
                    ]
                    while streams[-1].status is None:
                        channel.read_frame()
                    self.assertEqual({stream.status and stream.status.args for stream in streams}, {DENIED})

    def test_a_cursor_stays_within_its_list(self):
        for query in "prefix=own/", "start=own/&end=own0", "prefix=own/&order=desc":
            cursor = expect_status(self.ask("guest", "GET", f"/kv?{query}&limit=1"), 200)["cursor"]
            for key, status in (b"own", 400), (b"own/", 200), (b"own/\xff", 200), (b"own0", 400), (b"z", 400):
                with self.subTest(query=query, key=key):
                    expect_status(self.ask("guest", "GET", f"/kv?{query}&cursor={forge(cursor, key)}"), status)

    def test_only_an_identity_that_may_read_the_whole_state_gets_its_digest(self):
        for identity, token in self.tokens.items():
            with self.subTest(identity=identity):
                status = expect_status(self.ask(identity, "GET", "/status"), 200)
                self.assertEqual("digest" in status, identity == "backup")
                self.assertEqual(gateway(self.leader, "Hash", token, {})[0], OK if identity == "backup" else DENIED)
        self.assertIn("digest", self.leader.status())

    def test_no_route_and_no_method_shows_a_forbidden_key_its_value_or_the_state_digest(self):
        def rest(identity, method, path, body):
            response = self.ask(identity, method, path, body)
            return str(response.headers) + response.body.decode("latin-1")

        secrets = [form for text in (NAME, VALUE) for form in (text, base64.b64encode(text.encode()).decode())]
        requests = [
            (rest, identity, method, path, body)
            for identity in ("guest", "operator")
            for method, path, body, _ in ALLOWED.values()
            if method == "GET"
        ]
        requests += [
            (gateway if TABLE[name][1] else by_grpc, self.leader, name, self.tokens[identity], message)
            for identity in ("guest", "operator")
            for name, _, message in CASES
            if name != "LeaseGrant"
        ]
        for request in requests:
            with self.subTest(request=request[1:]):
                output, digest = str(request[0](*request[1:])), self.leader.status()["digest"]
                for secret in *secrets, digest, str(int(digest, 16)), f"'hash': {int(digest[8:], 16)}":
                    self.assertNotIn(secret, output)

    def test_a_refused_lock_names_the_required_permission(self):
        for query in "", "?wait=1s":
            refusal = self.leader.request(
                "POST", "/locks/job" + query, headers={"Authorization": "Bearer " + self.tokens["guest"]}
            )
            self.assertIn('write on prefix "job/"', expect_status(refusal, 403)["error"]["message"])
        wait_for("its lease has ended", lambda: not self.leader.request("GET", "/leases").json()["leases"])

    def test_doctor_reports_when_it_may_not_compare_state_digests(self):
        for name, finding in ("guest", "needs the permission admin:backup"), ("backup", "have the same digest"):
            self.cluster.wait_applied()
            ran = run(
                "doctor",
                f"--endpoints={self.leader.http_addr}",
                "--timeout=60s",
                env={"HOLDFAST_TOKEN": self.tokens[name]},
            )
            self.assertIn(finding, ran.stdout)


if __name__ == "__main__":
    main()
