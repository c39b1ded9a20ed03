#!/usr/bin/env python3
"""Certificates, keys and revocation lists as other authorities issue them and as people save them.

Each form works on a real node, or is refused with its cause."""

import base64
import contextlib
import os
import re
import shutil
import signal
import ssl
import subprocess
import time
import unittest
from pathlib import Path

from support.auth import ROOT, make_token, root_file
from support.cluster import PATIENT, PROGRAM, Connection, main, wait_for
from support.secure_cluster import RELOADED, SecureCluster

REFUSED = "the old ones stay in use"
HOUR = 3600
MARK = b"\xef\xbb\xbf"
EC = "-algorithm EC -pkeyopt ec_paramgen_curve:P-256"
AUTHORITY = "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign,digitalSignature"
HOSTS = "subjectAltName=IP:127.0.0.1,DNS:localhost"
SPIFFE = "spiffe://example.org/app"
CLIENTS = Path(__file__).resolve().parents[2] / "clients"

SAVED_AS = {
    "mark": lambda pem: MARK + pem,
    "a mark before each block": lambda pem: pem.replace(b"-----BEGIN", MARK + b"-----BEGIN"),
    "CRLF": lambda pem: pem.replace(b"\n", b"\r\n"),
    "CRLF twice": lambda pem: pem.replace(b"\n", b"\r\r\n"),
    "CR": lambda pem: pem.replace(b"\n", b"\r"),
    "trailing spaces": lambda pem: pem.replace(b"\n", b" \t\n"),
    "no last line end": lambda pem: pem.rstrip(),
    "text around": lambda pem: pem.replace(b"-----BEGIN", "Bag Attributes\n  name: Zoë\n-----BEGIN".encode()) + b"x",
    "an old block as a comment": lambda pem: re.sub(rb"(?m)^(?=.)", b"# ", pem) + pem,
}


def last_block(change):
    def apply(pem):
        at = pem.rindex(b"-----BEGIN")
        return pem[:at] + change(pem[at:])

    return apply


def without_line(number):
    return last_block(lambda block: b"".join(x for i, x in enumerate(block.splitlines(True)) if i != number))


DAMAGED_AS = {
    "UTF-16": (lambda pem: pem.decode().encode("utf-16"), ":1: not UTF-8, perhaps UTF-16"),
    "empty": (lambda pem: b"", "holds no"),
    "cut off": (lambda pem: pem[:-40], r":\d+: the block that begins here has no line -----END"),
    "no first line": (without_line(0), r":\d+: the block that ends here has no line -----BEGIN"),
    "a line is lost": (without_line(2), "damaged|cannot read the key"),
    "joined without a line end": (lambda pem: pem.rstrip() + pem, r":\d+: .* alone on a line"),
    "indented": (last_block(lambda block: b"  " + block), r":\d+: .* not indented"),
}


def date(seconds):
    return time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + seconds))


def whoami_on(connection):
    with contextlib.suppress(OSError):
        return connection.request("GET", "/auth/whoami")
    return None


def flags_of(node):
    names = "tls-cert", "tls-key", "tls-client-ca", "tls-client-crl", "peer-cert", "peer-key", "peer-ca", "peer-crl"
    files = [f"--{name}={node.cluster.path(name)}" for name in names]
    return [*files, "--auth", f"--root-token-file={root_file(node.cluster)}"]


class ForeignCertificates(unittest.TestCase):
    """root signs middle and sibling, middle signs issuing, and issuing signs node, alice and thief."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = SecureCluster(1, flags_of, environment=PATIENT)
        cls.directory = Path(cls.cluster.directory)
        for name, issuer in ("root", "root"), ("middle", "root"), ("sibling", "root"), ("issuing", "middle"):
            cls.issue(name, issuer, AUTHORITY)
        cls.issue("other", "other", AUTHORITY)
        for name in "node", "alice", "thief":
            cls.issue(name)
        cls.issue("cousin", "sibling")
        cls.usual = {
            "cert": cls.pem("node", "issuing", "middle"),
            "key": cls.read("node.key"),
            "ca": cls.pem("root"),
            "crl": cls.revoke("issuing", "thief"),
        }
        cls.install()
        cls.cluster.tls = ssl.create_default_context(cafile=cls.cluster.path("root.crt"))
        cls.cluster.token = ROOT
        cls.node = cls.enterClassContext(cls.cluster).wait_ready()
        for name in "alice", SPIFFE, "spiffe://example.org":
            make_token(cls.node, name, "root", certificate=True)

    def setUp(self):
        self.assertIsNone(self.reload())

    @classmethod
    def read(cls, name):
        return (cls.directory / name).read_bytes()

    @classmethod
    def write(cls, name, content):
        new = cls.directory / "new"
        new.touch(0o600)
        new.write_bytes(content)
        new.rename(cls.directory / name)

    @classmethod
    def pem(cls, *names):
        return b"".join(cls.read(f"{name}.crt") for name in names)

    @classmethod
    def openssl(cls, words):
        ran = subprocess.run(["openssl", *words.split()], cwd=cls.directory, capture_output=True)
        assert ran.returncode == 0, ran.stderr
        return ran.stdout

    @classmethod
    def configure(cls, extensions, names="utf8only"):
        cls.write("index", b"")
        settings = "database=index\nnew_certs_dir=.\nserial=serial\nrand_serial=yes\ndefault_md=default\npolicy=any"
        request = f"[req]\ndistinguished_name=any\nstring_mask={names}"
        cls.write("cnf", f"[ca]\ndefault_ca=it\n[it]\n{settings}\n[any]\n{request}\n[more]\n{extensions}\n".encode())

    @classmethod
    def issue(cls, name, issuer="issuing", extensions=HOSTS, key=EC, subject=None, valid=(-HOUR, HOUR), **more):
        """Writes NAME.crt, and NAME.key unless `key` is None.  Returns the files for a node."""
        cls.configure(extensions, **more)
        if key:
            cls.write(f"{name}.key", cls.openssl(f"genpkey {key}"))
        cls.openssl(f"req -new -config cnf -key {name}.key -subj {subject or '/CN=' + name} -out csr")
        signer = "-selfsign" if issuer == name else f"-cert {issuer}.crt"
        cls.openssl(
            f"ca -batch -notext -preserveDN -config cnf -extensions more {signer} -keyfile {issuer}.key -in csr "
            f"-startdate {date(valid[0])} -enddate {date(valid[1])} -out {name}.crt"
        )
        chain = ["issuing", "middle"] if issuer == "issuing" else [issuer]
        cls.write(f"{name}.chain", cls.pem(name, *chain))
        return {"cert": cls.read(f"{name}.chain"), "key": cls.read(f"{name}.key")}

    @classmethod
    def revoke(cls, issuer, *names, valid=(-HOUR, HOUR), extensions="authorityKeyIdentifier=keyid", reason=None):
        cls.configure(extensions)
        ca = f"ca -config cnf -cert {issuer}.crt -keyfile {issuer}.key"
        for name in names:
            cls.openssl(f"{ca} -revoke {name}.crt" + (f" -crl_reason {reason}" if reason else ""))
        return cls.openssl(
            f"{ca} -gencrl -crlexts more -crl_lastupdate {date(valid[0])} -crl_nextupdate {date(valid[1])}"
        )

    @classmethod
    def numbered(cls, number, reason=None, base=None, scope="", issuer="issuing"):
        """A list that has thief if there is a `reason`.  With `base`, it is a delta list."""
        lines = [f"2.5.29.20=DER:0201{number:02x}", "authorityKeyIdentifier=keyid"]
        lines += [f"2.5.29.27=critical,DER:0201{base:02x}"] if base else []
        lines += [f"issuingDistributionPoint=critical,@point\n[point]\nfullname=URI:{scope}"] if scope else []
        return cls.revoke(issuer, *["thief"] * bool(reason), extensions="\n".join(lines), reason=reason)

    @classmethod
    def install(cls, ports=("tls", "peer"), **files):
        for port in "tls", "peer":
            for kind, content in (cls.usual | files if port in ports else cls.usual).items():
                cls.write(
                    f"tls-client-{kind}" if port == "tls" and kind in ("ca", "crl") else f"{port}-{kind}", content
                )

    def reload(self, **files):
        """Returns the node's refusal, or None."""
        self.install(**files)
        before = len(self.node.log())
        self.node.process.send_signal(signal.SIGHUP)

        def outcomes():
            lines = self.node.log()[before:].splitlines()
            found = {x.split("for=")[1].split()[0]: x for x in lines if RELOADED in x or REFUSED in x}
            return list(found.values()) if len(found) == 2 else None

        wait_for("both ports have reloaded", outcomes)
        return "\n".join(line for line in outcomes() if REFUSED in line) or None

    def program(self, *words):
        return subprocess.run([os.path.abspath(PROGRAM), *words], cwd=self.directory, capture_output=True, text=True)

    def check(self, **files):
        """Returns what `server --check` objects to, or None."""
        self.install(**files)
        ran = self.program("server", "--check", "--data-dir=unused", *flags_of(self.node))
        return ran.stderr if ran.returncode != 0 else None

    def connect(self, name, port):
        tls = ssl.create_default_context(cafile=self.cluster.path("root.crt"))
        tls.load_cert_chain(self.cluster.path(f"{name}.chain"), self.cluster.path(f"{name}.key"))
        return contextlib.closing(Connection(port, tls=tls))

    def ask(self, name, port):
        with contextlib.suppress(OSError), self.connect(name, port) as connection:
            return whoami_on(connection)
        return None

    def assert_admits(self, name, expected=True):
        ports = self.node.http_port, self.node.raft_port
        self.assertEqual([self.ask(name, port) is not None for port in ports], [expected] * 2, name)

    def assert_works(self, refuses="thief", **files):
        self.assertIsNone(self.reload(**files))
        self.assert_admits("alice")
        self.assert_admits(refuses, False)

    def assert_old_files_stay(self, cause, **files):
        self.assertRegex(self.reload(**files) or "accepted", cause)
        wait_for("the alarm", lambda: "reload_refused" in str(self.node.status()))
        self.assert_admits("alice")
        self.assert_admits("thief", False)

    def assert_refused(self, cause, **files):
        self.assert_old_files_stay(cause, **files)
        self.assertRegex(self.check(**files) or "accepted", cause)

    def whoami(self, **files):
        """Runs the command line with alice's files, except for those given."""
        files = {"ca": self.pem("root"), "cert": self.read("alice.chain"), "key": self.read("alice.key")} | files
        for kind, content in files.items():
            self.write(f"my.{kind}", content)
        url = f"--endpoints=https://127.0.0.1:{self.node.http_port}"
        ran = self.program("whoami", url, "--cacert=my.ca", "--cert=my.cert", "--key=my.key")
        return ran.stdout + ran.stderr

    def python_error(self, ca):
        self.write("my.ca", ca)
        script = f"import holdfast; holdfast.Client('https://127.0.0.1:{self.node.http_port}', timeout=5).get('k')"
        settings = {
            "HOLDFAST_CACERT": self.cluster.path("my.ca"),
            "HOLDFAST_TOKEN": ROOT,
            "PYTHONPATH": str(CLIENTS / "python"),
        }
        return subprocess.run(
            ["python3", "-B", "-c", script], env=os.environ | settings, capture_output=True, text=True
        ).stderr

    def test_lists_revoke_and_refuse_nobody_else(self):
        point = "issuingDistributionPoint=critical,@point\n[point]\nfullname=URI:http://ca.example/1.crl"
        self.write("list", self.usual["crl"])
        delta = self.numbered(2, "keyCompromise", base=1)
        lists = {
            "from a clock that is ahead": self.revoke("issuing", "thief", valid=(HOUR, 2 * HOUR)),
            "expired": self.revoke("issuing", "thief", valid=(-2 * HOUR, -HOUR)),
            "DER": self.openssl("crl -in list -outform DER"),
            "with its text": self.openssl("crl -in list -text"),
            "of each authority": self.revoke("root") + self.revoke("middle") + self.usual["crl"],
            "with one of a stranger": self.revoke("other") + self.usual["crl"],
            "an old and a new one": self.revoke("issuing") + self.revoke("issuing", "thief", valid=(HOUR, 2 * HOUR)),
            "distribution point": self.revoke("issuing", "thief", extensions=point),
            "only for users": self.revoke("issuing", "thief", extensions=point + "\nonlyuser=TRUE"),
            "base and delta": self.numbered(1) + delta,
            "unknown critical extension": self.revoke("issuing", "thief", extensions="1.2.3.4=critical,DER:0500"),
        }
        for name, crl in lists.items():
            with self.subTest(name):
                self.assert_works(crl=crl)
        self.issue("impostor", "impostor", AUTHORITY, subject="/CN=root")
        for cause, crl in {
            "add its base list": delta,
            "indirect list": self.revoke("issuing", "thief", extensions=point + "\nindirectCRL=TRUE"),
            "not signed by the trusted authority": self.revoke("impostor", extensions=""),
            "goes on after its first list": lists["DER"] * 2,
            "nor is it a whole list in DER": lists["DER"][:-1],
        }.items():
            with self.subTest(cause):
                self.assert_refused(cause, crl=crl)

    def test_a_suspension_ends_only_by_a_later_list_of_its_scope(self):
        hold, release, lost, make = "certificateHold", "removeFromCRL", "keyCompromise", self.numbered
        held, empty, elsewhere = make(1, hold), make(1), "http://ca.example/2.crl"
        released, held_by_delta = make(2, release, base=1), make(2, hold, base=1)
        for name, (lists, is_admitted) in {
            "on hold": ([held], False),
            "released by a delta": ([held, released], True),
            "a delta that says nothing": ([held, make(2, base=1)], False),
            "on hold again": ([held, released, make(3, hold, base=1)], False),
            "only the newest delta counts": ([held, released, make(3, base=1)], False),
            "released by a later delta": ([empty, held_by_delta, make(3, release, base=1)], True),
            "released by a complete list": ([held, held_by_delta, make(3)], True),
            "an outdated delta": ([released, make(3, hold)], False),
            "a delta as old as the complete list": ([released, make(2, hold)], False),
            "a later list than the base": ([make(2, hold), make(3, release, base=1)], True),
            "another scope": ([held, make(2, scope=elsewhere), make(3, release, base=2, scope=elsewhere)], False),
            "one scope": ([make(1, hold, scope=elsewhere), make(2, release, base=1, scope=elsewhere)], True),
            "no numbers": ([self.revoke("issuing", "thief", reason=hold), self.revoke("issuing")], False),
            "a revocation is final": ([make(1, lost), released, make(3)], False),
        }.items():
            for ordered in lists, lists[::-1]:
                with self.subTest(name):
                    self.assertIsNone(self.reload(crl=b"".join(ordered)))
                    self.assert_admits("thief", is_admitted)
                    self.assert_admits("alice")

    def test_a_delta_list_needs_a_complete_list_that_has_the_rest(self):
        self.issue("twin", "twin", AUTHORITY, subject="/CN=issuing")
        delta = self.numbered(3, "keyCompromise", base=2)
        for name, complete in {
            "older than the base": self.numbered(1),
            "another scope": self.numbered(2, scope="http://ca.example/2.crl"),
            "another key": self.numbered(2, issuer="twin"),
            "no number": self.revoke("issuing"),
            "another delta": self.numbered(2, base=1),
        }.items():
            with self.subTest(name):
                self.assert_refused("add its base list", crl=complete + delta)

    def test_a_refused_list_is_named_by_its_line(self):
        before = b"# note\n" + self.revoke("root")
        crl = before + self.revoke("issuing", "thief", extensions="2.5.29.27=critical,DER:020101")
        self.assert_refused(f":{len(before.splitlines()) + 1}: the list of", crl=crl)

    def test_an_issuing_authority_is_a_trust_anchor(self):
        self.assert_admits("cousin")
        for anchor in "issuing", "middle":
            with self.subTest(anchor):
                self.assert_works("cousin", ca=self.pem(anchor), crl=self.revoke(anchor))
                self.assert_works(ca=self.pem(anchor, "issuing"))
                self.assertIn("alice", self.whoami(ca=self.pem(anchor)))
        self.assertIn("has not signed", self.whoami(ca=self.pem("sibling")))
        url = f"https://127.0.0.1:{self.node.http_port}"
        for anchor, is_trusted in ("issuing", True), ("sibling", False):
            ran = self.program("etcd-import", "--dry-run", f"--etcd-cacert={anchor}.crt", url)
            self.assertEqual("certificate is not accepted" not in ran.stderr, is_trusted, ran.stderr)

    def test_an_issuing_authority_is_a_trust_anchor_for_the_client_libraries(self):
        url = f"https://127.0.0.1:{self.node.http_port}"
        commands = [["python3", "-B", "-c", f"import holdfast; holdfast.Client('{url}', timeout=5).get('k')"]]
        if shutil.which("node"):
            script = f"const m = await import('{CLIENTS}/javascript/src/node.js'); await new m.Client('{url}').get('k')"
            commands.append(["node", "--input-type=module", "-e", script + "; process.exit()"])
        for command in commands:
            for anchor, is_trusted in ("issuing", True), ("sibling", False):
                settings = {"HOLDFAST_CACERT": self.cluster.path(f"{anchor}.crt"), "HOLDFAST_TOKEN": ROOT}
                environment = os.environ | settings | {"PYTHONPATH": str(CLIENTS / "python")}
                ran = subprocess.run(command, env=environment, capture_output=True, text=True)
                self.assertEqual(ran.returncode == 0, is_trusted, (command[0], anchor, ran.stderr))

    def test_a_revoked_authority_is_refused_although_it_or_its_child_is_trusted(self):
        self.issue("nephew", "sibling", AUTHORITY)
        self.issue("grandchild", "nephew")
        everyone = self.pem("root", "sibling", "nephew")
        self.assert_works(ca=everyone)
        self.assert_admits("grandchild")
        self.assert_works("cousin", ca=everyone, crl=self.revoke("root", "sibling"))
        self.assert_admits("grandchild", False)

    def test_a_list_that_may_revoke_an_unknown_authority_above_a_trusted_one_is_refused(self):
        for trusted in ["root", "issuing"], ["issuing"]:
            for revoked in [], ["middle"]:
                self.assertIn("lacks its issuer", self.check(ca=self.pem(*trusted), crl=self.revoke("root", *revoked)))
        self.assertIsNone(self.reload(ports=["tls"], ca=self.pem("issuing"), crl=self.revoke("middle", "issuing")))
        self.assertIsNone(self.ask("alice", self.node.http_port))

    def test_a_list_among_the_authorities_counts(self):
        self.assert_works(ca=self.pem("root") + self.usual["crl"], crl=self.revoke("sibling"))
        self.assert_refused("list is damaged", ca=self.pem("root") + without_line(2)(self.usual["crl"]))

    def test_a_list_counts_only_for_the_key_that_signed_it(self):
        self.issue("twin", "twin", AUTHORITY, subject="/CN=root")
        self.issue("bob", "root")
        for extensions in "authorityKeyIdentifier=keyid", "":
            with self.subTest(extensions):
                twins = self.revoke("twin", "bob", "middle", extensions=extensions) + self.usual["crl"]
                self.assert_works(ca=self.pem("twin", "root"), crl=twins)
                self.assert_admits("bob")
                own = self.revoke("root", "bob", extensions=extensions)
                self.assert_works("bob", ca=self.pem("twin", "root"), crl=twins + own)
        self.assert_works(crl=self.revoke("twin", "middle") + self.usual["crl"])

    def test_a_new_list_takes_effect_whatever_is_wrong_with_the_other_files(self):
        crl = self.revoke("sibling", "cousin")
        for cause, files in {
            "is not valid yet": self.issue("n", valid=(HOUR, 2 * HOUR)),
            "has expired": self.issue("n", valid=(-2 * HOUR, -HOUR)),
            "does not belong to": {"key": self.read("alice.key")},
            "holds no certificate": {"ca": b""},
            "would refuse the certificate": {"ca": self.pem("other", "sibling")},
            "holds no revocation list": {"ca": self.pem("root") + crl, "crl": b""},
            "own certificate": {"crl": crl + self.revoke("issuing", "node")},
        }.items():
            with self.subTest(cause), contextlib.ExitStack() as stack:
                self.assertIsNone(self.reload())
                connection = stack.enter_context(self.connect("cousin", self.node.http_port))
                connection.request("GET", "/auth/whoami")
                self.assertIn(cause, self.reload(**{"crl": crl} | files))
                self.assert_admits("cousin", False)
                self.assertIsNotNone(self.ask("alice", self.node.raft_port))
                wait_for("the alarm", lambda: "reload_refused" in str(self.node.status()))
                wait_for("the open connection ends", lambda c=connection: whoami_on(c) is None)
        self.assertIsNone(self.reload())
        misnamed = self.issue("n", extensions="subjectAltName=DNS:db.example")
        self.assertIn("does not name", self.reload(ports=["peer"], crl=crl, **misnamed))
        self.assertIsNone(self.ask("cousin", self.node.raft_port))

    def test_a_removed_authority_does_not_wait_for_the_certificate(self):
        early = self.issue("n", valid=(HOUR, 2 * HOUR))
        self.assert_old_files_stay("is not valid yet", ca=self.pem("issuing"), **early)
        self.assert_admits("cousin", False)

    def test_a_node_whose_certificate_is_revoked_does_not_start(self):
        for crl in self.revoke("issuing", "node"), self.revoke("root", "middle"):
            self.assertIn("revokes this node's own certificate", self.check(ports=["peer"], crl=crl))

    def test_a_self_signed_node_need_not_trust_itself(self):
        self.assertIsNone(self.check(ports=["peer"], **self.issue("n", "n")))

    def test_certificates_and_keys_of_a_node(self):
        self.write("node.p12", self.openssl("pkcs12 -export -in node.chain -inkey node.key -passout pass:"))
        unpacked = self.openssl("pkcs12 -in node.p12 -nodes -passin pass:")
        rsa = self.issue("rsa", key="-algorithm RSA")
        parameters = self.openssl("ecparam -name prime256v1")
        self.issue("limited", "root", AUTHORITY + "\nnameConstraints=critical,permitted;DNS:localhost")
        for name in "expired", "cross":
            shutil.copy(self.directory / "root.key", self.directory / f"{name}.key")
        self.issue("expired", "expired", AUTHORITY, None, "/CN=root", (-2 * HOUR, -HOUR))
        self.issue("cross", "other", AUTHORITY, None, "/CN=root", (-2 * HOUR, -HOUR))
        for name, files in {
            "with the root": {"cert": self.pem("node", "issuing", "middle", "root")},
            "root first": {"cert": self.pem("root", "middle", "issuing", "node")},
            "shuffled": {"cert": self.pem("middle", "node", "issuing")},
            "an expired cross-signature in the chain": {"cert": self.usual["cert"] + self.pem("cross")},
            "key first in one file": dict.fromkeys(("cert", "key"), self.usual["key"] + self.usual["cert"]),
            "unpacked PKCS #12": {"cert": unpacked, "key": unpacked},
            "SEC1 with parameters": {"key": parameters + self.openssl("ec -in node.key")},
            "RSA in PKCS #8": rsa,
            "RSA in PKCS #1": rsa | {"key": self.openssl("rsa -in rsa.key -traditional")},
            "RSA-PSS": self.issue("n", key="-algorithm RSA-PSS"),
            "Ed25519": self.issue("n", key="-algorithm ED25519"),
            "P-384": self.issue("n", key=EC.replace("256", "384")),
            "empty subject": self.issue("n", extensions=HOSTS.replace("=", "=critical,"), subject="/"),
            "wildcard": self.issue("n", extensions=HOSTS + ",DNS:*.db.example"),
            "no clientAuth": self.issue("n", extensions=HOSTS + "\nextendedKeyUsage=serverAuth"),
            "within name constraints": self.issue("n", "limited"),
            "TRUSTED CERTIFICATE": {"ca": self.openssl("x509 -in root.crt -addtrust serverAuth -addtrust clientAuth")},
            "expired and cross-signed roots": {"ca": self.pem("expired", "cross", "root")},
            "an authority twice": {"ca": self.pem("root", "other", "root")},
        }.items():
            with self.subTest(name):
                self.assert_works(**files)

    def test_a_node_that_no_peer_would_accept_is_refused(self):
        self.issue("limited", "root", AUTHORITY + "\nnameConstraints=critical,permitted;DNS:db.example")
        for cause, files in {
            "is for a client": self.issue("n", extensions=HOSTS + "\nextendedKeyUsage=clientAuth"),
            "does not name": self.issue("n", extensions="subjectAltName=DNS:db.example"),
            "permitted subtree violation": self.issue("n", "limited"),
            "unable to get local issuer": {"cert": self.pem("node")},
            "would refuse the certificate": {"ca": self.pem("other")},
            "does not belong to": {"key": self.read("alice.key")},
        }.items():
            with self.subTest(cause):
                self.assert_refused(cause, ports=["peer"], **files)

    def test_dates_keep_a_reload_back_but_not_a_start(self):
        self.issue("old", "old", AUTHORITY, valid=(-2 * HOUR, -HOUR))
        for cause, files in {
            "has expired": self.issue("n", valid=(-2 * HOUR, -HOUR)),
            "is not valid yet": self.issue("n", valid=(HOUR, 2 * HOUR)),
            "each authority in": {"ports": ["tls"], "ca": self.pem("old")},
        }.items():
            with self.subTest(cause):
                self.assert_old_files_stay(cause, **files)
                self.assertIsNone(self.check(**files))

    def test_an_early_certificate_is_used_once_it_is_valid(self):
        self.reload(**self.issue("early", valid=(4, HOUR)))
        self.assert_admits("alice")
        address = f"127.0.0.1:{self.node.http_port}"
        wait_for("the new certificate", lambda: "early" in self.program("cert", "show", address).stdout)
        wait_for("no alarm", lambda: "reload_refused" not in str(self.node.status()))
        self.assert_admits("alice")

    def test_other_containers_are_refused_with_a_command_that_converts_them(self):
        pkcs7 = "crl2pkcs7 -nocrl -certfile node.chain"
        pkcs12 = self.openssl("pkcs12 -export -in node.chain -inkey node.key -passout pass:secret")
        for name, kind, content, tool in (
            ("DER", "ca", self.openssl("x509 -in root.crt -outform DER"), "x509"),
            ("PKCS #7", "cert", self.openssl(pkcs7), "pkcs7"),
            (
                "PKCS #7 labelled as a certificate",
                "cert",
                self.openssl(pkcs7).replace(b"PKCS7", b"CERTIFICATE"),
                "pkcs7",
            ),
            ("PKCS #7 in DER", "cert", self.openssl(f"{pkcs7} -outform DER"), "pkcs7"),
            ("PKCS #12", "cert", pkcs12, "pkcs12"),
            ("key in PKCS #12", "key", pkcs12, "pkey"),
            ("key in DER", "key", self.openssl("pkey -in node.key -outform DER"), "pkey"),
            ("encrypted PKCS #8", "key", self.openssl("pkey -in node.key -aes128 -passout pass:secret"), "pkey"),
            ("encrypted SEC1", "key", self.openssl("ec -in node.key -aes128 -passout pass:secret"), "pkey"),
        ):
            with self.subTest(name):
                refusal = self.check(**{kind: content})
                command = re.search(rf"openssl ({tool} [^;]* -out (\S+\.\w+))", refusal)
                self.assertIsNotNone(command, refusal)
                self.openssl(command[1] + (" -passin pass:secret" if tool != "pkcs7" else ""))
                self.assert_works(**{kind: self.read(command[2])})

    def test_files_as_editors_save_them(self):
        self.write("bundle", self.pem("other", "root"))
        node = self.usual | {"ca": self.read("bundle"), "crl": self.revoke("root") + self.usual["crl"]}
        client = {"ca": node["ca"], "cert": self.read("alice.chain"), "key": self.read("alice.key")}
        shown = self.program("cert", "show", "bundle").stdout
        for name, save in SAVED_AS.items():
            with self.subTest(name):
                self.assert_works(**{kind: save(pem) for kind, pem in node.items()})
                said = self.whoami(**{kind: save(pem) for kind, pem in client.items()})
                self.assertIn("lines that end with LF or CRLF" if name == "CR" else "alice (certificate)", said)
                self.assertEqual(self.python_error(save(node["ca"])), "")
                again = self.program("cert", "show", "my.ca").stdout
                self.assertEqual(re.findall("SHA-256.*", again), re.findall("SHA-256.*", shown))
        hidden = self.pem("other") + b"\n" + MARK + self.pem("root")
        self.assertIn("remove the byte-order mark", self.whoami(ca=hidden))
        self.assertEqual(self.python_error(hidden), "")
        self.assertEqual(self.python_error(self.openssl("x509 -in root.crt -addtrust serverAuth")), "")
        for name in "empty", "no first line", "cut off":
            self.assertIn("whole certificates", self.python_error(DAMAGED_AS[name][0](node["ca"])))
        for name, (damage, cause) in DAMAGED_AS.items():
            for kind, pem in node.items():
                with self.subTest(name, file=kind):
                    self.assertRegex(self.check(**{kind: damage(pem)}) or "accepted", cause)
        self.assertIsNone(self.reload())
        for name, (damage, cause) in DAMAGED_AS.items():
            for kind, pem in client.items():
                with self.subTest(name, client_file=kind):
                    self.assertRegex(self.whoami(**{kind: damage(pem)}), cause)

    def test_a_damaged_certificate_is_named_by_its_line(self):
        first = b"a comment\n" + self.usual["key"] + self.pem("other") + b"\n"
        self.write("bundle", first + b"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
        line = first.count(b"\n") + 1
        self.assertIn(f"bundle:{line}: this certificate is damaged", self.program("cert", "show", "bundle").stderr)

    def test_the_size_of_a_file_is_limited(self):
        self.write("large", self.pem("root").ljust(64 << 20, b"#"))
        self.assertEqual(self.program("cert", "show", "large").returncode, 0)
        os.truncate(self.directory / "large", (64 << 20) + 1)
        self.assertIn("more than 67108864 bytes", self.program("cert", "show", "large").stderr)
        os.remove(self.directory / "large")

    def test_revoke_does_not_replace_a_list_that_it_cannot_read(self):
        for words in "init own", "issue --dir=own a", "issue --dir=own b", "revoke --dir=own a":
            self.cluster.make("cert", *words.split())
        crl = self.read("own/ca.crl")
        self.write("own/ca.crl", crl[:-40])
        self.assertIn("has no line -----END", self.program("cert", "revoke", "--dir=own", "b").stderr)
        self.write("own/ca.crl", base64.b64decode(b"".join(crl.splitlines()[1:-1])))
        for name in "own/ca.crt", "own/ca.key", "own/b.crt":
            self.write(name, MARK + SAVED_AS["CR"](self.read(name)))
        self.cluster.make("cert", "revoke", "--dir=own", "b")
        self.assertEqual(self.openssl("crl -in own/ca.crl -text -noout").count(b"Serial Number"), 2)

    def test_who_a_certificate_is(self):
        uri = f"subjectAltName=URI:{SPIFFE}"
        svid = {"subject": "/O=SPIRE"}
        for name, identity, settings in (
            ("UTF8String", "alice", {}),
            ("BMPString", "alice", {"names": "MASK:0x800"}),
            ("PrintableString", "alice", {"names": "default"}),
            ("domain components", "alice", {"subject": "/DC=example/OU=Users/CN=alice"}),
            ("several common names", None, {"subject": "/CN=Users/CN=alice"}),
            ("the default of openssl req", "alice", {"extensions": "basicConstraints=critical,CA:TRUE"}),
            ("an intermediate authority", None, {"extensions": AUTHORITY}),
            ("a self-signed authority", "alice", {"extensions": AUTHORITY, "issuer": "c"}),
            ("SVID", SPIFFE, svid | {"extensions": uri + "\nkeyUsage=digitalSignature"}),
            ("SVID with cA", None, svid | {"extensions": uri + "\nbasicConstraints=CA:TRUE"}),
            ("SVID with keyCertSign", None, svid | {"extensions": uri + "\nkeyUsage=digitalSignature,keyCertSign"}),
            ("SVID with cRLSign", None, svid | {"extensions": uri + "\nkeyUsage=digitalSignature,cRLSign"}),
            ("self-signed SVID that signs", None, svid | {"extensions": f"{uri}\n{AUTHORITY}", "issuer": "c"}),
            ("SVID without a path", None, svid | {"extensions": "subjectAltName=URI:spiffe://example.org"}),
        ):
            with self.subTest(name):
                self.issue("c", **{"subject": "/CN=alice"} | settings)
                if "issuer" in settings:
                    self.assertIsNone(self.reload(ca=self.pem("root", "c")))
                self.assertEqual(self.ask("c", self.node.http_port).json().get("identity"), identity)
        self.issue("c", extensions="extendedKeyUsage=serverAuth")
        self.assertIsNone(self.ask("c", self.node.http_port))


if __name__ == "__main__":
    main()
