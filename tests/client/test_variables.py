#!/usr/bin/env python3
"""The command line, the operator's tools, Python and Node.js refuse the same misspelt variables."""

import json
import os
import pathlib
import re
import tempfile
import unittest
from unittest import mock

from test_javascript import need_node, run_script

from support.cluster import TOP, holdfast, main
from support.commands import run

MISSPELT = {
    "HOLDFAST_ENDPOINT": "ENDPOINTS",
    "HOLDFAST_ENDPOINTSS": "ENDPOINTS",
    "HOLDFAST_ENDPIONTS": "ENDPOINTS",
    "HOLDFAST_ANDPOINTS": "ENDPOINTS",
    "holdfast_endpoints": "ENDPOINTS",
    "HOLDFAST_TOKN": "TOKEN",
    "HOLDFAST_TOKENFILE": "TOKEN_FILE",
    "HOLDFAST_TOKEN_FIEL": "TOKEN_FILE",
    "HOLDFAST_TOKEN_PATH": "TOKEN_FILE",
    "HOLDFAST_CA_CERT": "CACERT",
    "HOLDFAST_CA_CERT_FILE": "CACERT",
    "HOLDFAST_CERT_PATH": "CERT",
    "HOLDFAST_CRET": "CERT",
    "HOLDFAST_KEY_FILE": "KEY",
}
# Kubernetes sets the first ones for a Service named holdfast.
OTHERS = "PORT PORT_8001_TCP SERVICE_HOST SERVICE_PORT PEERS_PORT LOCK_KEY LOCK_TOKEN SYSTEMD_UNIT SEED KEYS".split()
OPTIONS = re.findall(r'(?m)^    \{ "([a-z0-9-]+)"', pathlib.Path(TOP, "src/server/options/options_table.c").read_text())
ALLOWED = {"HOLDFAST_" + name.upper().replace("-", "_"): "1" for name in [*OTHERS, *OPTIONS, ""]}
# Each scene has variables, and the message of their refusal, or None.
SCENES = [
    *(
        ({name: "x"}, f"the variable {name} has no effect: name it HOLDFAST_{meant}")
        for name, meant in MISSPELT.items()
    ),
    (ALLOWED, None),
    ({"HOLDFAST_CACERT": ""}, None),
    (
        {"HOLDFAST_CA_CERT": "x", "HOLDFAST_CACERT": ""},
        "the variable HOLDFAST_CA_CERT has no effect: name it HOLDFAST_CACERT",
    ),
    ({"HOLDFAST_ENDPOINT": "x", "HOLDFAST_ENDPOINTS": "localhost"}, None),
]


class Variables(unittest.TestCase):
    def check(self, refusal):
        for variables, expected in SCENES:
            with self.subTest(variables=[*variables][:2]):
                self.assertEqual(refusal(variables), expected)

    def test_the_command_line(self):
        def refusal(variables):
            done = run("shell", input="", env=os.environ | variables)
            self.assertEqual(done.returncode, 2 if done.stderr else 0)
            return done.stderr.removeprefix("holdfast: ").strip() or None

        self.check(refusal)

    def test_the_tools(self):
        variables, expected = SCENES[0]
        with tempfile.TemporaryDirectory() as folder:
            for words in ["doctor"], ["bench"], ["backup", f"{folder}/copy"], ["etcd-import", "http://127.0.0.1:1"]:
                self.assertIn(expected, run(*words, "--endpoints=127.0.0.1:1", env=os.environ | variables).stderr)

    def test_python(self):
        def refusal(variables):
            try:
                with mock.patch.dict(os.environ, variables):
                    return holdfast.Client().close()
            except ValueError as error:
                return str(error)

        self.check(refusal)

    def test_javascript(self):
        need_node()
        printed = run_script(f"""
            for (const [variables] of {json.dumps(SCENES)}) {{
              Object.assign(process.env, variables);
              try {{ new holdfast.Client(); console.log() }} catch (error) {{ console.log(error.message) }}
              for (const name in variables) delete process.env[name];
            }}""")
        self.assertEqual([line or None for line in printed.splitlines()], [expected for _, expected in SCENES])


if __name__ == "__main__":
    main()
