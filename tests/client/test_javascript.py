#!/usr/bin/env python3
"""The JavaScript client against real nodes, in Node.js and in Chromium.

The tests that both runtimes share are in javascript_tests.mjs."""

import functools
import http.server
import json
import os
import pathlib
import re
import shutil
import subprocess
import threading
import unittest

from support.browser import Browser
from support.cluster import HANG_S, PROGRAM, STABLE_LEADER, TOP, Cluster, SharedCluster, main

PACKAGE = pathlib.Path(TOP, "clients/javascript")
TESTS = pathlib.Path(TOP, "tests/client/javascript_tests.mjs")
TEST_NAMES = re.findall(r"(?m)^export async function (?!run\()(\w+)", TESTS.read_text("utf-8"))
# No cluster reaches such revisions.  The value has a long number too, which must stay text.
MADE_UP_ITEM = {
    "key": "any",
    "value": '\\":9007199254740993,\\',
    "revision": 2**64 - 1,
    "create_revision": 2**53 + 1,
    "version": 7,
}


def need_node():
    if shutil.which("node") is None:
        raise unittest.SkipTest("Node.js 26 is not installed")


def run(*command, **options):
    """Returns the output.  A warning fails the test, and so does a program that does not end by itself."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=HANG_S, check=False, **options)
    if done.returncode != 0 or (command[0] == "node" and done.stderr):
        raise AssertionError(f"{command[0]} ended with status {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def run_script(script, **options):
    """Runs an ES module in which `holdfast` is the package."""
    entry = json.dumps((PACKAGE / "src/node.js").as_uri())
    return run("node", "--input-type=module", input=f"import * as holdfast from {entry};\n{script}", **options)


class Control(http.server.SimpleHTTPRequestHandler):
    """Serves the source tree to the browser, lets a test act on the cluster, and poses as a node for three requests."""

    extensions_map = {".js": "text/javascript", ".mjs": "text/javascript"}

    def reply(self, body, kind="application/json", status=200):
        self.send_response(status)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def do_GET(self):
        if self.path == "/":
            self.reply("<!doctype html><title>tests</title>", "text/html")
        elif self.path.startswith("/kv"):
            self.reply(json.dumps(MADE_UP_ITEM))
        else:
            super().do_GET()

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path.startswith("/batch"):  # the write is applied, but its response is lost
            self.server.cluster.wait_leader().request(
                "POST", self.path, body, {"Idempotency-Key": self.headers["Idempotency-Key"]}
            )
        elif self.path.startswith("/txn"):  # a node says this if it lacks the memory for the results of a write
            self.reply(json.dumps({"error": {"code": "overloaded", "outcome": "applied"}}), status=429)
        else:
            self.reply(json.dumps(getattr(self.server, self.path[1:])()))

    def log_message(self, *_):
        pass


class ControlServer(http.server.ThreadingHTTPServer):
    """Its methods are the actions of `control` in javascript_tests.mjs."""

    def __init__(self, cluster):
        super().__init__(("127.0.0.1", 0), functools.partial(Control, directory=TOP))
        self.cluster, self.url = cluster, f"http://127.0.0.1:{self.server_port}"
        self.chosen_follower = self.paused = None

    def leader_first(self):
        return [node.url for node in (self.cluster.wait_leader(), *self.cluster.followers())]

    def follower(self):
        self.chosen_follower = self.cluster.followers()[0]
        return self.chosen_follower.url

    def kill_leader(self):
        self.cluster.wait_leader().kill()

    def pause_follower(self):
        self.paused = self.chosen_follower
        self.paused.pause()

    def kill_paused(self):
        self.paused.kill()

    def heal(self):
        for node in self.cluster.nodes:
            if node.running():
                node.resume()
            else:
                node.start()
        self.cluster.wait_ready()


class Runtimes(SharedCluster):
    """Gets a method for each test of javascript_tests.mjs and each runtime."""

    ENVIRONMENT = STABLE_LEADER
    browser = None

    @classmethod
    def start(cls):
        cls.control = ControlServer(cls.cluster)
        threading.Thread(target=cls.control.serve_forever, args=[0.05], daemon=True).start()
        cls.addClassCleanup(cls.control.server_close)
        cls.addClassCleanup(cls.control.shutdown)
        cls.cluster.extra = "--redirect", f"--allow-origin={cls.control.url}"
        cls.cluster.start()

    def setUp(self):
        self.addCleanup(self.control.heal)
        with self.cluster.client() as db:
            db.delete_all()
        self.settings = {"endpoints": [node.url for node in self.cluster.nodes], "controlUrl": self.control.url}

    def page(self):
        if self.browser is None:
            type(self).browser = self.enterClassContext(Browser())
            self.browser.open(self.control.url)
        return self.browser

    def in_node(self, name):
        need_node()
        run_script(
            f"import * as tests from {json.dumps(TESTS.as_uri())};"
            f"await tests.run(tests.{name}, holdfast, {json.dumps(self.settings)});"
        )

    def in_chromium(self, name):
        failure = self.page().run(
            """
            const [tests, holdfast] = await Promise.all(
                ["/tests/client/javascript_tests.mjs", "/clients/javascript/src/browser.js"].map(path => import(path)));
            return tests.run(tests[arguments[0]], holdfast, arguments[1]).catch(error => error.stack);""",
            name,
            self.settings,
        )
        if failure:
            self.fail(failure)

    def test_the_put_of_the_readme_works_with_plain_fetch(self):
        url = self.cluster.wait_leader().url + "/kv/app/hello"
        self.assertEqual(
            self.page().run(
                """
            await fetch(arguments[0], { method: "PUT", body: JSON.stringify({ value: "world" }) });
            return (await (await fetch(arguments[0])).json()).value;""",
                url,
            ),
            "world",
        )


for test_name in TEST_NAMES:
    if not test_name.endswith("_in_a_browser"):
        setattr(Runtimes, f"test_node_{test_name}", lambda self, name=test_name: self.in_node(name))
    if not test_name.endswith("_in_node"):
        setattr(Runtimes, f"test_chromium_{test_name}", lambda self, name=test_name: self.in_chromium(name))


class OldEngines(unittest.TestCase):
    def test_an_engine_that_lacks_a_feature_is_refused_at_once(self):
        need_node()
        for feature in "JSON.rawJSON", "Uint8Array.prototype.toBase64":
            script = f"delete {feature}; try {{ new holdfast.Client() }} catch (error) {{ console.log(error.message) }}"
            self.assertIn("needs Node.js 26", run_script(script))


class Failover(unittest.TestCase):
    def test_watches_go_on_when_their_node_ends_them(self):
        need_node()
        with Cluster(3) as cluster:
            cluster.wait_ready()
            stopped, other = cluster.followers()
            output = run_script(f"""
                const connect = endpoints => new holdfast.Client(endpoints);
                const clients = Array.from({{ length: 16 }}, () => connect("{stopped.http_addr},{other.http_addr}"));
                const watches = await Promise.all(clients.map(client => client.watch("w/")));
                const changes = watches.map(async watch => {{
                    for await (const change of watch) return change.events[0].key; }});
                process.kill({stopped.process.pid}, "SIGTERM");
                while (await fetch("{stopped.url}/livez").then(() => true, () => false));
                await clients[0].put("w/after", "");
                console.log((await Promise.all(changes)).join(" "));
                clients.forEach(client => client.close());""")
            self.assertEqual(output.split(), ["w/after"] * 16)
            self.assertEqual(stopped.stop(), 0)


class Security(unittest.TestCase):
    def test_https_tokens_and_certificates_work(self):
        need_node()
        cluster, root = Cluster(1), "r00t" * 8
        files = cluster.directory
        for command in ["init"], ["issue", "node", "127.0.0.1"], ["issue", "billing"]:
            run(os.path.abspath(PROGRAM), "cert", *command, cwd=files)
        with open(os.open(f"{files}/root", os.O_CREAT | os.O_WRONLY, 0o600), "w", encoding="ascii") as file:
            print(root, file=file)
        cluster.extra = (
            "--auth",
            f"--root-token-file={files}/root",
            f"--tls-key={files}/node.key",
            f"--tls-cert={files}/node.crt",
            f"--tls-client-ca={files}/ca.crt",
        )
        environment = {
            "HOLDFAST_ENDPOINTS": cluster.nodes[0].http_addr,
            "HOLDFAST_CACERT": "ca.crt",
            "HOLDFAST_TOKEN_FILE": "root",
        }
        with cluster:
            printed = run_script(
                """
                const client = options => new holdfast.Client(undefined, { timeout: "2m", ...options });
                const db = client(), watch = await db.watch();
                await db.put("a", "1");
                console.log((await watch.next()).value.events[0].text);
                watch.close();
                await db.request("POST", "/auth/tokens",
                    { body: { name: "billing", roles: ["root"], certificate: true } });
                console.log((await client({ token: "", cert: "billing.crt", key: "billing.key" }).get("a")).text);
                console.log(await client({ token: "" }).get("a").catch(error => error.code));
                delete process.env.HOLDFAST_CACERT;
                const doubter = new holdfast.Client("https://" + process.env.HOLDFAST_ENDPOINTS, { timeout: 500 });
                let error;
                do error = await doubter.put("a", "2").catch(error => error);
                while (error.code === "unreachable"); // a busy machine may not finish the handshake in time
                console.log(error.code, error.outcome);""",
                cwd=files,
                env={**os.environ, **environment},
            )
        self.assertEqual(printed.split(), ["1", "1", "unauthenticated", "tls", "not_applied"])


if __name__ == "__main__":
    main()
