#!/usr/bin/env python3
"""An error in a file names its line, even if the value is refused only after the file has been read."""

import os
import pathlib
import tempfile
from unittest import mock

from support import ram_disk
from support.cluster import SharedCluster, holdfast, main
from support.commands import run

setUpModule = ram_disk.use_in_module

GET = '{"type":"get","key":"a,[\\"{"}'
REQUESTS = [
    ("batch", "# note\nget a\n\nadd n x\n", "4"),
    ("batch", "get a\r\n\r\nadd text 1\r\n", "3"),
    ("batch", "\nget a\npop jobs\n", "3"),
    ("batch", "\n\nget ''\n", "3"),
    ("batch", "get a\n\nset a 1 lease=0000000000000001\n", "3"),
    ("txn", "if a absent\nthen\nget a\n\nadd text 1\nelse\nget a\nget b\n", "5"),
    ("txn", "if a absent\nthen\nget a\nelse\nset a 1 lease=x\n", "5"),
    ("txn", "if a absent\nthen get a\nelse\nget a\nappend jobs 1\n", "5"),
    ("txn", "if a absent\n\n'' absent\nthen get a\n", "3"),
    ("txn", "\nif text number = 1\nthen get a\n", "2"),
    ("txn", "\nif a absent\ntext number = 1\nthen get a\n", "2-3"),
    ("batch", f'{{"operations":[  \r\n{GET},  \r\n{{"type":"get" "key":"a"}}\r\n]}}', "3"),
    ("batch", f'{{"operations":[\n{GET},\n', "2"),
    ("batch", f'{{"operations":[\n{GET},\n\n{{"type":"get",\n"ky":"a"}}]}}', "4"),
    ("batch", f'{{"operations":[\n{GET},\n{{"type":"pop","prefix":"jobs"}}]}}', "3"),
    ("txn", f'{{"else":[{GET},\n{{"type":"delete_prefix","prefix":""}}],\n"then":[{GET},{GET}]}}', "2"),
    ("txn", '{"if":[\n{"key":"a","version":{"gt":1,"lt":5}},\n{"key":"a"}]}', "3"),
    ("txn", '{"if":[],\n"thn":[]\n}', "2"),
    ("txn", '{"if":[],\n\n"then":5}', "3"),
]
PROFILES = [
    "endpoints = ftp://db1",
    "endpoints =",
    "endpoints = 192.0.2.1\ntoken-file = good.token",
    "cacert = missing.crt",
    "token-file = missing.token",
    "cert = client.crt",
    "key = missing.key\ncert = client.crt",
    "insecure = perhaps",
]


class FileErrors(SharedCluster):
    NODES = 1

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.environment = self.cluster.client_environment()
        self.cluster.nodes[0].put("text", "x")

    def write(self, name, text):
        (self.folder / name).touch(0o600)
        (self.folder / name).write_bytes(text.encode())

    def refusal(self, *words, **more):
        done = run(*words, cwd=self.folder, env=self.environment, **more)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return done.stderr

    def make_certificates(self):
        for words in ["init"], ["issue", "client"]:
            run("cert", *words, cwd=self.folder, check=True)

    def test_batches_and_transactions(self):
        for command, text, line in REQUESTS:
            with self.subTest(text=text):
                self.write("request", text)
                self.assertIn(f"holdfast: request:{line}: ", self.refusal(command, "--file=request"))

    def test_a_block_of_a_script(self):
        script = "get text\nbatch\nget a\nadd text 1\nget b\nend\n"
        self.assertIn("standard input:4: operation 1: ", self.refusal("shell", input=script))

    def test_profiles(self):
        self.make_certificates()
        self.write("good.token", "t" * 32)
        self.environment = os.environ | {"XDG_CONFIG_HOME": str(self.folder)}
        for text in PROFILES:
            with self.subTest(text=text):
                self.write("holdfast", "# note\n\n" + text)
                self.assertIn(f"/holdfast:3: {text.split()[0]}: ", self.refusal("shell", input=""))
        self.write("holdfast", "cert = client.crt\nkey = client.key")
        self.assertNotIn("/holdfast:", self.refusal("shell", "--cert=ca.crt", input=""))

    def test_token_files(self):
        for token in "a b", "t" * 1025, "tökén":
            self.write("token", f"# note\n\n{token}\n")
            self.assertIn("token:3: ", self.refusal("get", "text", "--token-file=token"))
        with mock.patch.dict(os.environ, HOLDFAST_TOKEN_FILE=str(self.folder / "token")):
            self.assertRaisesRegex(ValueError, "token:3 ", holdfast.Client)

    def test_certificates_and_keys(self):
        self.make_certificates()
        files = {"cacert": "ca.crt", "cert": "client.crt", "key": "client.key"}
        for flag, name in files.items():
            lines = (self.folder / name).read_text().splitlines(True)
            for damaged in [], ["!" + lines[2][1:]]:
                with self.subTest(flag=flag, damaged=damaged):
                    self.write("bad", "".join(["# note\n\n", *lines[:2], *damaged, *lines[3:]]))
                    flags = [f"--{each}={path}" for each, path in (files | {flag: "bad"}).items()]
                    self.assertRegex(self.refusal("shell", *flags, input=""), "bad:3: this .* is damaged")

    def test_settings_that_a_node_refuses_as_it_starts(self):
        http, raft = (f"127.0.0.1:{self.cluster.ports.take()}" for _ in range(2))
        for name, value in ("http-addr", self.cluster.nodes[0].http_addr), ("data-dir", "conf/data"):
            self.write("conf", f"http-addr = {http}\nraft-addr = {raft}\n{name} = {value}\n")
            self.assertIn(f"conf:3 ({name}): ", self.refusal("server", "--config=conf"))

    def test_too_many_root_tokens(self):
        self.write("roots", "# note\n" + "".join(f"{number:032}\n" for number in range(100)))
        self.assertRegex(self.refusal("server", "--check", "--auth", "--root-token-file=roots"), r"roots:\d+: ")

    def test_keys_of_a_node(self):
        self.make_certificates()
        check = "server", "--check", "--tls-cert=client.crt", "--tls-key=bad"
        for label, fault in ("PRIVATE KEY", "cannot read the key"), ("ENCRYPTED PRIVATE KEY", "this key needs a pass"):
            self.write("bad", f"\n-----BEGIN {label}-----\nAAAAAAAA\n-----END {label}-----\n")
            self.assertIn(f"bad:2: {fault}", self.refusal(*check))
        self.write("bad", "# note\n\n")
        self.assertIn("bad holds no cluster key", self.refusal("server", "--check", "--cluster-key-file=bad"))
        self.write("bad", "# note\nkey\n")
        self.assertIn("(line 2)", self.refusal("server", "--check", "--cluster-key-file=bad"))
        self.assertIn("bad:2 ", self.refusal("keygen", "--add", "bad"))


if __name__ == "__main__":
    main()
