#!/usr/bin/env python3
"""The commands and programs of docs/clients print what the pages show, and the example of libholdfast(3) works.

tests/client/test_python_package.py and test_javascript_package.py run the commands that install the libraries."""

import glob
import os
import re
import shutil
import subprocess
import sys
import unittest

from support import ram_disk
from support.cluster import HANG_S, PROGRAM, PYTHON_CLIENT, TOP, Cluster, main, wait_for
from support.examples import examples_section
from support.guides import PATH, Page, ReadmeCluster, assert_shows, file_name

BUILD = os.path.abspath(os.environ.get("top_builddir", "."))
INTERPRETERS = {".py": f"PYTHONPATH='{PYTHON_CLIENT}' '{sys.executable}'", ".mjs": "node"}

setUpModule = ram_disk.use_in_module


def as_commands(block):
    """A block of commands stays as it is.  A program is saved under its name, and run unless it needs a compiler."""
    name = file_name(block)
    if name is None:
        return block
    interpreter = INTERPRETERS.get(os.path.splitext(name)[1])
    return f"cat > {name} <<'END'\n{block}END\n" + (f"{interpreter} {name}\n" if interpreter else "")


def link_javascript_library(folder):
    os.mkdir(f"{folder}/node_modules")
    os.symlink(f"{TOP}/clients/javascript", f"{folder}/node_modules/holdfast")


@unittest.skipUnless(shutil.which("node"), "Node.js 26 is not installed")
class ClientPages(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(ReadmeCluster())
        link_javascript_library(cls.cluster.directory)

    def open_page(self, name):
        page = Page(f"docs/clients/{name}.md")
        self.addCleanup(lambda: self.assertEqual(page.unused(), [], "no test runs these blocks"))
        return page

    def paste(self, page, heading, preamble=""):
        return self.cluster.paste(preamble + "".join(map(as_commands, page.commands(heading))))

    def check_section(self, page, heading, preamble=""):
        """All blocks of the section together print all of its outputs."""
        assert_shows("".join(page.outputs(heading)), self.paste(page, heading, preamble))

    def test_each_page_with_blocks_has_a_test(self):
        for path in glob.glob(f"{TOP}/docs/clients/*.md"):
            name = os.path.basename(path).removesuffix(".md").replace("-", "_")
            self.assertTrue(
                hasattr(self, f"test_{name}")
                or os.path.exists(f"{TOP}/tests/docs/test_{name}.py")
                or os.path.exists(f"{TOP}/tests/conformance/test_{name}.py")
                or not Page(path).blocks,
                path,
            )

    def test_command_line(self):
        page = self.open_page("command-line")
        (set_path,) = page.commands("The command line")
        home = f"{self.cluster.directory}/home"
        os.makedirs(f"{home}/holdfast")
        os.symlink(os.path.dirname(os.path.abspath(PROGRAM)), f"{home}/holdfast/build")
        self.assertEqual(
            self.cluster.paste(f"HOME={home}\n{set_path}type -p holdfast"), f"{home}/holdfast/build/holdfast\n"
        )
        self.check_section(page, "Write and read keys")

        batch, pop, txn = page.commands("Do several things at once")
        self.cluster.paste(batch)
        assert_shows(*page.outputs("Do several things at once"), self.cluster.paste(pop))
        self.assertRegex(self.cluster.paste(f"{txn}! {txn}"), r"(?s)set owner: created.*get owner.*ann")

        add, lock = page.commands("Use it in a script")
        assert_shows(*page.outputs("Use it in a script"), self.cluster.paste(add))
        self.assertEqual(self.cluster.paste(lock), "only one at a time\nthe lock is free\n")
        self.assertRegex(self.paste(page, "Look at the cluster"), r"(?ms) leader .*^0 failed")
        self.check_copy(*page.commands("Copy keys to another prefix"))

    def check_copy(self, commands):
        node = self.cluster.nodes[0]
        self.cluster.paste(r"printf '\377\0' | holdfast put prod/prod/bytes -; holdfast put prod/brief 1 --ttl=1h")
        self.cluster.paste(commands)
        self.assertEqual(node.get("stage/prod/bytes").body, b"\xff\0")
        self.assertIn("ttl_ms", node.request("GET", "/kv/stage/brief").json())

        self.cluster.paste("holdfast delete --prefix=stage/; holdfast put --percent prod/%FF 1")
        self.assertIn("a key is not text", self.cluster.paste(f"! ({commands})"))
        self.assertEqual(self.cluster.paste("holdfast list stage/ --count"), "0\n")

    def test_http(self):
        page = self.open_page("http")
        for heading in (
            "Write and read a key",
            "List, expire and delete keys",
            "Compare and swap",
            "Do several things at once",
            "Retry a write safely",
        ):
            self.check_section(page, heading)
        self.cluster.wait_applied()
        self.check_section(page, "Read without a majority")
        self.assertIn('"members":', self.paste(page, "Ask about the cluster"))

    def test_c(self):
        """Uses the library in the build folder.  tests/platforms tests the installed library and its file for
        pkg-config."""
        with open(f"{BUILD}/Makefile", encoding="utf-8") as file:
            makefile = file.read()
        compiler = re.search(r"(?m)^CC = (.*)", makefile)[1]
        sanitizers = " ".join(set(re.findall(r"-fsanitize=(?!fuzzer)[\w,]+", makefile)))
        os.symlink(f"{TOP}/include", f"{self.cluster.directory}/include")
        os.symlink(f"{BUILD}/.libs", f"{self.cluster.directory}/lib")
        preamble = f"""
            cc() {{ command {compiler} -Wall -Werror {sanitizers} "$@"; }}
            pkg-config() {{ echo -Iinclude -Llib -lholdfast; }}
            export LD_LIBRARY_PATH=lib\n"""
        self.check_section(self.open_page("c"), "Write and read a key", preamble)

        statements = examples_section("man/libholdfast.3").replace("db1,db2,db3", "localhost:8001")
        program = f"#include <err.h>\n#include <holdfast/client.h>\nint main(void)\n{{\n{statements}}}\n"
        self.assertEqual(
            self.cluster.paste(f"""{preamble}cat > manual.c <<'END'\n{program}END
            cc -o manual manual.c $(pkg-config) && ./manual && holdfast get hello"""),
            "world\n",
        )

    def test_behaviour(self):
        page = self.open_page("behaviour")
        self.check_section(page, "Read an error", 'curl() { command curl --no-fail-with-body "$@"; }\n')
        self.check_section(page, "Handle an error")

    def test_credentials(self):
        page = self.open_page("credentials")
        cluster = Cluster(1, "--tls-cert=node.crt", "--tls-key=node.key", "--auth", "--root-token-file=root.token")
        cluster.wrapper = ["env", "-C", cluster.directory]
        link_javascript_library(cluster.directory)
        address = cluster.nodes[0].http_addr
        administrator = (
            f"export HOLDFAST_ENDPOINTS=https://{address} HOLDFAST_CACERT=ca.crt HOLDFAST_TOKEN_FILE=root.token\n"
        )

        def run(commands, check=True):
            commands = re.sub(r"db1,db2,db3|db1:8001", address, commands)
            done = subprocess.run(
                ["bash", "-ec", commands],
                cwd=cluster.directory,
                env={**os.environ, "PATH": PATH},
                capture_output=True,
                text=True,
                timeout=HANG_S,
                check=False,
            )
            self.assertTrue(done.returncode == 0 or not check, done.stderr)
            return done

        run("umask 077; holdfast cert init; holdfast cert issue node 127.0.0.1; holdfast keygen > root.token")
        with cluster:
            wait_for(
                "the node serves", lambda: run(administrator + "holdfast put ready yes", check=False).returncode == 0
            )
            run(administrator + "holdfast role set shop write:shop/")
            run(administrator + "holdfast token create shop-backend --role=shop > shop.token")
            (connect,) = page.commands("Connect with environment variables")
            self.assertIn("shop-backend", run(connect + "holdfast whoami").stdout)
            self.assertRegex(
                run(connect + "holdfast put other/key x", check=False).stderr, 'needs write on key "other/key"'
            )
            for block in page.commands("Pass the credentials yourself"):
                self.assertEqual(run(as_commands(block)).stdout.strip(), "hello")


if __name__ == "__main__":
    main()
