"""etcd's own programs, from Debian's packages.  Importing this makes tests/cluster importable."""
import os
import shutil
import subprocess
import sys
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "cluster"))

GOPATH = "/usr/share/gocode"
SOURCE = f"{GOPATH}/src/go.etcd.io/etcd"


def need(*programs):
    for program in programs:
        if shutil.which(program) is None:
            raise unittest.SkipTest(f"{program} is not installed")


def go_build(name, folder, *command):
    """The path of a program from etcd's source; it is compiled once, into the build folder."""
    need("go")
    if not os.path.isdir(SOURCE):
        raise unittest.SkipTest("golang-etcd-server-dev is not installed")
    path = os.path.abspath(os.path.join(os.environ.get("top_builddir", "."), "tests", "etcd", name))
    if not os.path.exists(path):
        os.makedirs(os.path.dirname(path), exist_ok=True)
        subprocess.run(["go", *command, "-o", path], cwd=os.path.join(SOURCE, folder), check=True,
                       env={**os.environ, "GO111MODULE": "off", "GOPATH": GOPATH})
    return path


def isolated(*command):
    """The command in namespaces of its own: it may use fixed ports, and leaves no process."""
    need("unshare", "ip")
    unshare = ["unshare", *(["--map-root-user"] if os.getuid() != 0 else []), "--net", "--pid",
               "--kill-child", "sh", "-c", 'ip link set lo up && "$@"', "sh"]
    tried = subprocess.run([*unshare, "true"], capture_output=True, text=True, check=False)
    if tried.returncode != 0:
        raise unittest.SkipTest(f"no namespaces: {tried.stderr.strip()}")
    return [*unshare, *command]
