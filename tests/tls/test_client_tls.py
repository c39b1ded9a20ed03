"""The command line over TLS: where it sends credentials, and that each mistake gets useful advice.

The servers here are fakes: they return one key for any GET, and record the tokens that they receive."""

import http.server
import json
import os
import shutil
import ssl
import subprocess
import tempfile
import threading
import time
import unittest

from support.cluster import HANG_S, PROGRAM, main, wait_for

PROBE_S = 0.5  # PROBE_MS in src/client/tls_errors.c
NO_DEADLINE = "--timeout=1h"  # so a command that retries a lasting error until its deadline hangs
RESPONSE = {"key": "k", "value": "hello", "revision": 5, "create_revision": 5, "version": 1}


class Server:
    """Serves on loopback until it is closed; plain HTTP without a certificate."""

    def __init__(self, folder, name=None, demands=None, headers=None):
        server = self
        self.tokens, self.headers = [], headers or {}

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def respond(self):
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
                server.tokens.append(self.headers.get("Authorization"))
                body = json.dumps(RESPONSE).encode()
                self.send_response(200)
                for header, value in server.headers.items():
                    self.send_header(header, value)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            do_GET = do_PUT = respond

            def log_message(self, *_):
                pass

        class Quiet(http.server.ThreadingHTTPServer):
            def handle_error(self, *_):
                pass

        self.http = Quiet(("127.0.0.1", 0), Handler)
        self.port = self.http.server_address[1]
        self.url = f"{'https' if name else 'http'}://localhost:{self.port}"
        if name:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(f"{folder}/{name}.crt", f"{folder}/{name}.key")
            if demands:
                context.load_verify_locations(f"{folder}/{demands}")
                context.verify_mode = ssl.CERT_REQUIRED
            self.http.socket = context.wrap_socket(self.http.socket, server_side=True, do_handshake_on_connect=False)
        self.thread = threading.Thread(target=self.http.serve_forever, args=(0.05,), daemon=True)
        self.thread.start()

    def close(self):
        self.http.shutdown()
        self.http.server_close()
        self.thread.join()


class ClientTls(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.dir = tempfile.mkdtemp(prefix="holdfast-test-")
        for command in (
            "init",
            "init other",
            "issue node1 localhost",
            "issue elsewhere 10.9.9.9",
            "issue billing",
            "issue --dir=other untrusted localhost",
            "issue old localhost --ttl=1s",
        ):
            cls.holdfast("cert", *command.split())
        for name in ("untrusted.crt", "untrusted.key"):
            shutil.move(f"{cls.dir}/other/{name}", f"{cls.dir}/{name}")
        with open(
            f"{cls.dir}/app.token", "w", encoding="utf-8", opener=lambda path, flags: os.open(path, flags, 0o600)
        ) as file:
            file.write("# of the application\n\nhf_token-of-app\n")
        cls.made = time.monotonic()

    @classmethod
    def tearDownClass(cls):
        shutil.rmtree(cls.dir)

    @classmethod
    def holdfast(cls, *arguments, expect=0, **environment):
        kept = {name: value for name, value in os.environ.items() if not name.startswith("HOLDFAST_")}
        kept.update({"HOME": cls.dir, "XDG_CONFIG_HOME": "", **environment})
        ran = subprocess.run(
            [os.path.abspath(PROGRAM), *arguments],
            capture_output=True,
            text=True,
            cwd=cls.dir,
            timeout=HANG_S,
            env=kept,
        )
        if ran.returncode != expect:
            raise AssertionError(f"{arguments}: status {ran.returncode}, expected {expect}: {ran.stdout}{ran.stderr}")
        return ran.stderr if expect else ran.stdout

    def serve(self, *arguments, **options):
        server = Server(self.dir, *arguments, **options)
        self.addCleanup(server.close)
        return server

    def get(self, server, *flags, **options):
        endpoint = server if isinstance(server, str) else server.url
        return self.holdfast("get", "k", f"--endpoints={endpoint}", NO_DEADLINE, *flags, **options)

    def test_a_verified_node_gets_the_token(self):
        node = self.serve("node1")
        self.assertEqual(self.get(node, "--cacert=ca.crt", "--token-file=app.token"), "hello\n")
        self.assertEqual(node.tokens, ["Bearer hf_token-of-app"])
        # With an authority https need not be written.
        self.assertEqual(self.get(f"localhost:{node.port}", "--cacert=ca.crt"), "hello\n")

    def test_a_node_that_is_not_verified_gets_nothing(self):
        while time.monotonic() < self.made + 1.1:
            time.sleep(0.1)
        for name, flags, expected_text in (
            ("untrusted", ["--cacert=ca.crt"], "another cluster"),
            ("node1", [], "--cacert=ca.crt"),
            ("old", ["--cacert=ca.crt"], "has expired"),
            ("elsewhere", ["--cacert=ca.crt"], "other names"),
        ):
            with self.subTest(name=name):
                node = self.serve(name)
                self.assertIn(expected_text, self.get(node, *flags, "--token-file=app.token", expect=2))
                self.assertEqual(node.tokens, [])

    def test_the_wrong_scheme_gets_a_hint(self):
        tls, plain = self.serve("node1"), self.serve()
        self.assertIn(f"write https://localhost:{tls.port}", self.get(f"http://localhost:{tls.port}", expect=2))

        def put():
            """If the client's probe for TLS times out, it cannot know that the write was not applied."""
            began = time.monotonic()
            try:
                return self.holdfast("put", "k", "v", f"--endpoints=http://localhost:{tls.port}", NO_DEADLINE, expect=2)
            except AssertionError as error:
                if "status 4," not in str(error) or time.monotonic() - began < PROBE_S:
                    raise
                return None

        self.assertIn("expects TLS", wait_for("a probe is answered in time", put))
        self.assertIn(
            f"write http://localhost:{plain.port}",
            self.get(f"https://localhost:{plain.port}", "--cacert=ca.crt", expect=2),
        )

    def test_client_certificates_authenticate_the_client(self):
        node = self.serve("node1", demands="ca.crt")
        self.assertEqual(self.get(node, "--cacert=ca.crt", "--cert=billing.crt", "--key=billing.key"), "hello\n")
        self.assertIn("--cert=", self.get(node, "--cacert=ca.crt", expect=2))
        self.assertIn(
            "refuses the certificate in untrusted.crt",
            self.get(node, "--cacert=ca.crt", "--cert=untrusted.crt", "--key=untrusted.key", expect=2),
        )
        self.assertIn("both cert and key", self.get(node, "--cacert=ca.crt", "--cert=billing.crt", expect=2))
        self.assertEqual(len(node.tokens), 1)

    def test_a_token_never_leaves_the_machine_in_plain_text(self):
        names = "http://127.evil.example:80", "http://127.0.0.256:80", "http://127.1.1.1.1:80"
        for endpoint in "db1", "http://192.0.2.1:8001", "https://db1,http://db2", *names:
            self.assertIn("plain text", self.get(endpoint, "--token-file=app.token", expect=2))

    def test_a_leader_advertised_as_http_is_still_contacted_by_https(self):
        leader = self.serve("node1")
        node = self.serve("node1", headers={"Holdfast-Leader": f"http://localhost:{leader.port}"})
        ran = subprocess.run(
            [
                os.path.abspath(PROGRAM),
                "shell",
                f"--endpoints={node.url},https://localhost:{leader.port}",
                "--cacert=ca.crt",
                "--token-file=app.token",
                NO_DEADLINE,
            ],
            input="get k\nget k\nget k\n",
            capture_output=True,
            text=True,
            cwd=self.dir,
            timeout=HANG_S,
        )
        self.assertEqual(ran.stdout.splitlines(), ["hello"] * 3, ran.stderr)
        self.assertIn("Bearer hf_token-of-app", leader.tokens)

    def test_secret_files_that_others_can_read_are_refused(self):
        node = self.serve("node1")
        for name, flags in (
            ("app.token", ["--token-file=app.token"]),
            ("billing.key", ["--cert=billing.crt", "--key=billing.key"]),
        ):
            os.chmod(f"{self.dir}/{name}", 0o640)
            self.assertIn(f"chmod 600 {name}", self.get(node, "--cacert=ca.crt", *flags, expect=2))
            os.chmod(f"{self.dir}/{name}", 0o600)

    def test_environment_variables_and_profiles_configure_the_client(self):
        node = self.serve("node1")
        self.assertEqual(
            self.holdfast(
                "get", "k", NO_DEADLINE, HOLDFAST_ENDPOINTS=node.url, HOLDFAST_CACERT="ca.crt", HOLDFAST_TOKEN="hf_env"
            ),
            "hello\n",
        )
        os.makedirs(f"{self.dir}/.config", exist_ok=True)
        self.addCleanup(shutil.rmtree, f"{self.dir}/.config")
        with open(f"{self.dir}/.config/holdfast", "w", encoding="utf-8") as file:
            file.write(f"# the cluster\nendpoints = {node.url}\ncacert = ../ca.crt\ntoken-file = ~/app.token\n")
        self.assertEqual(self.holdfast("get", "k", NO_DEADLINE), "hello\n")
        self.assertEqual(node.tokens, ["Bearer hf_env", "Bearer hf_token-of-app"])
        # The profile's token is for the profile's cluster.
        other = self.serve()
        self.assertEqual(self.get(other), "hello\n")
        self.assertEqual(other.tokens, [None])
        with open(f"{self.dir}/.config/holdfast", "a", encoding="utf-8") as file:
            file.write("tokenfile = x\n")
        self.assertIn("holdfast:5: there is no setting tokenfile", self.holdfast("get", "k", expect=2))

    def test_status_and_doctor_explain_a_verification_failure(self):
        node = self.serve("untrusted")
        for command in ("status", "doctor"):
            ran = subprocess.run(
                [os.path.abspath(PROGRAM), command, f"--endpoints={node.url}", "--cacert=ca.crt", NO_DEADLINE],
                capture_output=True,
                text=True,
                cwd=self.dir,
                timeout=HANG_S,
            )
            self.assertIn("ca.crt has not signed the certificate", ran.stdout + ran.stderr)


if __name__ == "__main__":
    main()
