#!/usr/bin/env python3
"""Programs in Python and Node.js go on when their token and their certificates are replaced."""

import http.server
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import unittest

from support.cluster import HANG_S, PROGRAM, PYTHON_CLIENT, TOP, Cluster, holdfast, main, wait_for
from support.commands import Program

ENTRY = pathlib.Path(TOP, "clients/javascript/src/node.js").as_uri()


def start_programs(test, python, javascript, **settings):
    """Each program has a client `db`, and its own `name`."""
    environment = {**os.environ, "PYTHONPATH": PYTHON_CLIENT}
    environment |= {f"HOLDFAST_{name.upper()}": str(value) for name, value in settings.items()}
    python = f"import holdfast\ndb, name = holdfast.Client(timeout={HANG_S}), 'python'\nif True:{python}"
    javascript = f"""import {{ Client }} from "{ENTRY}";
        const db = new Client(undefined, {{ timeout: "{HANG_S}s" }}), name = "node"; {javascript}"""
    commands = [[sys.executable, "-uc", python], ["node", "--input-type=module", "-e", javascript]]
    for command in commands if shutil.which("node") else commands[:1]:
        program = Program(environment, *command)
        test.addCleanup(program.end)
        yield program


class Rotation(unittest.TestCase):
    def test_requests_watches_and_locks_go_on_with_the_new_files(self):
        python = """
            with db.lock(name, ttl=600) as held, db.watch(key="step") as watch:
                with db.lock("busy", ttl=600):
                    print("had its turn")
                for change in watch:
                    db.put(name, "")
                    print(change.events[0].text, "held" if held.held else "lost")"""
        javascript = """
            const held = await db.lock(name, { ttl: "10m" }), watch = await db.watch({ key: "step" });
            await db.withLock("busy", { ttl: "10m" }, () => console.log("had its turn"));
            for await (const change of watch) {
                await db.request("PUT", `/kv/${name}`, { body: { value: "" } });
                console.log(change.events[0].text, held.held ? "held" : "lost");
            }"""
        cluster, root = Cluster(1), "r00t" * 8
        files, node = pathlib.Path(cluster.directory), cluster.nodes[0]
        settings = {"cacert": f"{files}/ca.crt", "cert": f"{files}/app.crt", "key": f"{files}/app.key"}

        def replace_authority(folder):
            (files / folder).mkdir()
            for command in ["init"], ["issue", "node", "127.0.0.1"], ["issue", "app"]:
                command = [os.path.abspath(PROGRAM), "cert", *command]
                subprocess.run(command, cwd=files / folder, check=True, capture_output=True)
            for file in (files / folder).iterdir():
                file.replace(files / file.name)

        def replace_token(name):
            token = db.request("POST", "/auth/tokens", {"name": name, "roles": ["root"]})["token"]
            (files / "app.token").write_text(token + "\n", "ascii")

        def expect_all_to_go_on(step):
            db.put("step", step)
            for program in programs:
                program.prints(f"{step} held")

        replace_authority("first")
        (files / "root").touch(0o600)
        (files / "root").write_text(root, "ascii")
        cluster.extra = (
            "--auth",
            f"--root-token-file={files}/root",
            f"--tls-key={files}/node.key",
            f"--tls-cert={files}/node.crt",
            f"--tls-client-ca={files}/ca.crt",
        )
        with cluster, holdfast.Client(node.http_addr, token=root, timeout=HANG_S, **settings) as db:
            replace_token("old")
            with db.lock("busy", ttl=600):
                settings |= {"endpoints": node.http_addr, "token_file": files / "app.token"}
                programs = [*start_programs(self, python, javascript, **settings)]
                wait_for("they wait", lambda: db.count("busy/") == 1 + len(programs))
                replace_token("new")
                db.request("DELETE", "/auth/tokens/old")
            expect_all_to_go_on("token")
            db.request("DELETE", "/auth/tokens/new")
            time.sleep(1.5)  # A lock is renewed every second, so each program is refused.
            replace_token("late")
            expect_all_to_go_on("gap")
            node.kill()
            replace_authority("second")
            node.start()
            expect_all_to_go_on("authority")

    def test_a_write_in_doubt_is_not_repeated_with_the_new_token(self):
        """The cluster would not recognize its idempotency key."""
        python = """
            try:
                db.put("in-doubt", "")
            except holdfast.Error as error:
                print(error.code, error.outcome)
            print(db.put("next", ""))"""
        javascript = """
            await db.put("in-doubt", "").catch(error => console.log(error.code, error.outcome));
            console.log(String(await db.put("next", "")));"""
        token_file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "token")

        class Node(http.server.BaseHTTPRequestHandler):
            def do_PUT(self):
                if token_file.read_text("ascii") == "old":
                    token_file.write_text("new", "ascii")
                    return  # without a response
                is_new = self.headers["Authorization"] == "Bearer new"
                body = json.dumps({"revision": 7} if is_new else {"error": {"code": "unauthenticated"}}).encode()
                self.wfile.write(
                    b"HTTP/1.1 %d Said\r\nConnection: close\r\nContent-Type: application/json\r\n"
                    b"Content-Length: %d\r\n\r\n%s" % (200 if is_new else 401, len(body), body)
                )

        node = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Node))
        threading.Thread(target=node.serve_forever, args=[0.05], daemon=True).start()
        self.addCleanup(node.shutdown)
        token_file.write_text("old", "ascii")
        address = f"127.0.0.1:{node.server_port}"
        for program in start_programs(self, python, javascript, endpoints=address, token_file=token_file):
            self.assertEqual((program.wait_end(), program.lines), (0, ["unauthenticated unknown", "7"]))
            token_file.write_text("old", "ascii")


if __name__ == "__main__":
    main()
