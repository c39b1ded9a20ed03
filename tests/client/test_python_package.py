#!/usr/bin/env python3
"""The Python client's package and its types."""

import glob
import os
import shutil
import subprocess
import tempfile
import unittest

from support.cluster import PROGRAM, PYTHON_CLIENT, TOP, main
from support.guides import blocks

WHEELS = "/usr/share/python-wheels"


class Package(unittest.TestCase):
    @unittest.skipUnless(
        glob.glob(f"{WHEELS}/wheel-*") and glob.glob(f"{WHEELS}/pip-*"),
        "python3-venv or python3-wheel-whl is not installed",
    )
    def test_the_documented_command_installs_the_package(self):
        command = blocks("clients/python/README.md", "Holdfast for Python")[0]
        # Debian's Python, with Debian's build tools in place of the network.
        clean = {"PATH": "/usr/bin:/bin", "PIP_NO_INDEX": "1", "PIP_FIND_LINKS": WHEELS}
        with tempfile.TemporaryDirectory() as folder:
            shutil.copytree(PYTHON_CLIENT, f"{folder}/holdfast/clients/python")
            subprocess.run(["chmod", "-R", "u+w", folder], check=True)
            subprocess.run(["bash", "-ec", command], cwd=folder, env={**clean, "HOME": folder}, check=True)
            subprocess.run([".venv/bin/python", "-Ic", "import holdfast; holdfast.Client()"], cwd=folder, check=True)
            (site,) = glob.glob(f"{folder}/.venv/lib/*/site-packages")
            self.assertTrue(os.path.exists(f"{site}/holdfast/py.typed"))
            version = subprocess.check_output([PROGRAM, "--version"], text=True).split()[1]
            self.assertIn(f"holdfast-{version}.dist-info", os.listdir(site))

    @unittest.skipUnless(shutil.which("mypy"), "mypy is not installed")
    def test_type_annotations_pass_mypy(self):
        subprocess.run(
            ["mypy", "--strict", f"--cache-dir={os.devnull}", "clients/python/holdfast", "examples/python"],
            cwd=TOP,
            check=True,
        )


if __name__ == "__main__":
    main()
