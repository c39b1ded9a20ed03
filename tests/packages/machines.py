"""Debian machines with systemd and sshd, on which the tests use the packages as an operator would.

scripts/check --deb prepares the folder build-deb.  After that, this repeats one test, as root:

    top_builddir=build-deb tests/run tests/packages/test_service.py [Class[.test_name]]

A machine is a container of systemd-nspawn, whose changes are kept in memory.  Machine N has the address 10.0.0.N, on a
network that exists only within the test.  Commands run as the user `admin`, who may use sudo, and ssh to each machine.
Nothing here skips a test: a machine that cannot boot is a failure."""

import atexit
import contextlib
import json
import os
import pathlib
import shlex
import signal
import subprocess
import sys
import tempfile
import unittest

from support.cluster import HANG_S, wait_for
from support.manual import Reader
from support.namespaces import INSIDE, ip

BUILD = pathlib.Path(os.environ["top_builddir"])
CGROUPS = pathlib.Path("/sys/fs/cgroup")
CONFIG = "/etc/holdfast/holdfast.conf"
PRODUCTION = "docs/operations/production-cluster.md"

SET_UP = """
hostname {name}
ip address add 10.0.0.{number}/24 dev host0
ip link set host0 up
printf '127.0.0.1 localhost\\n127.0.1.1 {name}\\n' >/etc/hosts
for n in $(seq 9); do echo "10.0.0.$n machine$n"; done | grep -vw {name} >>/etc/hosts
echo 'deb [trusted=yes] file:/srv/build/debian{debian}/archive ./' >/etc/apt/sources.list
rm -f /var/lib/apt/lists/*Packages* /var/lib/apt/lists/*Release
useradd --create-home --shell=/bin/bash admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
# The machines are copies of one image, so each knows the others' host key.  It serves as the user's key too.
install -D -o admin -m 600 /etc/ssh/ssh_host_ed25519_key ~admin/.ssh/id_ed25519
cp /etc/ssh/ssh_host_ed25519_key.pub ~admin/.ssh/authorized_keys
sed 's/^/* /' /etc/ssh/ssh_host_ed25519_key.pub >/etc/ssh/ssh_known_hosts
echo 'APT::Get::Assume-Yes "true";' >/etc/apt/apt.conf.d/yes
"""
# The units let a call that they forbid fail.  Here it kills, so that the tests notice it.
KILL_ON_FORBIDDEN_CALL = """
mkdir /etc/systemd/system/service.d
printf '[Service]\\nSystemCallErrorNumber=\\n' >/etc/systemd/system/service.d/kill.conf
systemctl daemon-reload
"""


def package(name, debian=13):
    """The path of a built package on a machine."""
    (path,) = BUILD.glob(f"debian{debian}/{name}_*.deb")
    return f"/srv/build/{path.relative_to(BUILD)}"


class Machine(Reader):
    def __init__(self, number, debian):
        self.debian = debian
        self.number, self.name, self.address = number, f"machine{number}", f"10.0.0.{number}"
        self.folder = pathlib.Path(tempfile.mkdtemp(dir="/run"))
        self.cgroup = CGROUPS / f"holdfast-{self.folder.name}"
        for name in "upper", "work", "root":
            (self.folder / name).mkdir()
        layers = f"lowerdir={BUILD}/debian{debian}/base,upperdir=upper,workdir=work"
        subprocess.run(["mount", "-t", "overlay", "-o", layers, "overlay", "root"], cwd=self.folder, check=True)
        self.cgroup.mkdir()
        self.nspawn = self.init = None
        atexit.register(self.destroy)  # the cgroup would outlast an interrupted test

    def boot(self):
        self.nspawn = subprocess.Popen(
            f"echo $$ >{self.cgroup}/cgroup.procs; exec systemd-nspawn --quiet --boot --register=no --keep-unit "
            f"--console=passive --directory={self.folder}/root --machine={self.name} --network-bridge=lan "
            f"--resolv-conf=off --bind-ro={shlex.quote(str(BUILD))}:/srv/build",
            shell=True,
            start_new_session=True,
        )

        def find_init():
            assert self.nspawn.poll() is None, f"{self.name} cannot boot"
            processes = self.cgroup / "payload/init.scope/cgroup.procs"
            return processes.exists() and processes.read_text().split()[:1]

        (self.init,) = wait_for("systemd starts", find_init)
        wait_for("it has booted", lambda: self.succeeds("systemctl is-active multi-user.target", user="root"))
        self.paste(SET_UP.format(**vars(self)) + KILL_ON_FORBIDDEN_CALL, user="root")

    def destroy(self):
        """Like pulling the plug, and discarding the disk."""
        if not self.cgroup.exists():
            return
        (self.cgroup / "cgroup.kill").write_text("1")
        if self.nspawn:
            self.nspawn.wait()
        wait_for("all its processes end", lambda: "populated 0" in (self.cgroup / "cgroup.events").read_text())
        for group, _, _ in os.walk(self.cgroup, topdown=False):
            os.rmdir(group)
        wait_for("its link is gone", lambda: f"vb-{self.name}" not in subprocess.getoutput("ip link"))
        subprocess.run(["sh", "-ec", 'umount "$0/root"; rm -r "$0"', self.folder], check=True)

    # ---- commands

    def command(self, script, user="admin"):
        environment = ["env", "-i", "PATH=/usr/sbin:/usr/bin", "LANG=C.UTF-8", "DEBIAN_FRONTEND=noninteractive"]
        shell = ["runuser", "-u", user, "--", "bash", "-e", "-o", "pipefail", "-c", f"cd\n{self.exports}{script}"]
        return ["nsenter", "--all", f"--target={self.init}", *environment, *shell]

    def run(self, script, user="admin", seconds=HANG_S, **more):
        """The result's `stdout` has the errors too."""
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        return subprocess.run(self.command(script, user), timeout=seconds, check=False, **output, **more)

    def succeeds(self, script, **more):
        return self.run(script, **more).returncode == 0

    def paste(self, script, **more):
        """Runs the script, which must succeed, and returns its output."""
        done = self.run(script, **more)
        assert done.returncode == 0, f"on {self.name}, exit status {done.returncode} of\n{script}\n{done.stdout}"
        return done.stdout

    def copy(self, names, to):
        self.paste(f"scp -p {names} {to.address}:")

    def install(self, *names):
        files = [package(name, self.debian) for name in names or ["holdfast"]]
        self.paste(f"sudo apt-get update; sudo apt-get install {' '.join(files)}")

    # ---- the service

    def show(self, name, unit="holdfast"):
        return self.paste(f"systemctl show -P {name} {unit}").strip()

    def journal(self, unit="holdfast"):
        return self.paste(f"sudo journalctl --sync; sudo journalctl -o cat -u '{unit}'")

    def add_options(self, *lines):
        self.paste(f"sudo tee -a {CONFIG}", input="".join(line + "\n" for line in lines))

    def drop_in(self, line, unit="holdfast"):
        folder = f"/etc/systemd/system/{unit}.service.d"
        self.paste(
            f"sudo mkdir -p {folder}; sudo tee {folder}/test.conf; sudo systemctl daemon-reload",
            input=f"[Service]\n{line}\n",
        )

    def configure(self, secrets_from, replace=None):
        """Makes this machine a node of the guide's cluster, by hand."""
        name = f"node{self.number}"
        secrets_from(f"cluster.key root.token ca.crt {name}.crt {name}.key", self)
        own = {"name=node1 address=10.0.0.1": f"name={name} address={self.address}"}
        self.follow(PRODUCTION, "Configure and start each node", replace=own | (replace or {}))

    def replace_node3(self, secrets_from):
        """Makes this machine, which is the fourth, a node of the guide's running cluster."""
        secrets_from("cluster.key root.token ca.crt node4.crt node4.key", self)
        self.follow("docs/operations/members.md", "Start the node of a new machine")

    # ---- the cluster, as this machine's client sees it

    def statuses(self):
        """The /status of each node that answers, by name."""
        with contextlib.suppress(ValueError):
            nodes = json.loads(self.run("holdfast status --output=json 2>/dev/null").stdout)["nodes"]
            return {node["name"]: node for node in nodes if "not_ready" in node}
        return {}

    def wait_whole(self):
        wait_for("all voters are up", lambda: "3 of 3 voters are up" in self.run("holdfast doctor").stdout)
        wait_for("all serve", lambda: [node["not_ready"] for node in self.statuses().values()] == [[]] * 3)


class MachineTest(unittest.TestCase):
    DEBIAN = 13

    def boot(self, number):
        machine = Machine(number, self.DEBIAN)
        self.addCleanup(machine.destroy)
        machine.boot()
        self.addCleanup(self.check_journal, machine)
        return machine

    def check_journal(self, machine):
        """Keeps the end of the log for a failed test."""
        if machine.cgroup.exists():
            journal = machine.paste("sudo journalctl --sync; sudo journalctl -o short-precise")
            (BUILD / f"{self.id().removeprefix('__main__.')}.{machine.name}.log").write_text(journal)
            self.assertNotRegex(journal, "holdfast.*(status=31/SYS|assertion failed|Unknown key)")


def main():
    """Runs the tests in namespaces of their own, so that all machines, mounts and links end with this process."""
    if INSIDE not in os.environ:
        os.environ[INSIDE] = "1"
        namespaces = ["--net", "--mount-proc", "--cgroup", "--pid", "--kill-child"]
        reaper = ["bash", "-c", '"$@"; exit', "bash"]  # process 1 must wait for the orphans of a destroyed machine
        os.execvp("unshare", ["unshare", *namespaces, *reaper, sys.executable, *sys.argv])
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    subprocess.run(["mount", "-t", "cgroup2", "none", CGROUPS], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=90%", "none", "/run"], check=True)
    ip("link add lan type bridge")
    ip("link set lan up")
    unittest.main(verbosity=2)
