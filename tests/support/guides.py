"""Runs the commands of the README and the guides as a reader would, but on free ports."""
import os
import re
import subprocess

from support.cluster import PATIENCE, PROGRAM, STABLE_LEADER, TOP, Cluster, Node

PATH = f"{os.path.dirname(os.path.abspath(PROGRAM))}:{os.environ['PATH']}"


def blocks(page, heading):
    """The indented blocks under a heading, without their indentation."""
    with open(os.path.join(TOP, page), encoding="utf-8") as file:
        section = re.search(rf"^#+ {re.escape(heading)}\n(.*?)(?=^#|\Z)", file.read(), re.M | re.S)[1]
    return [re.sub(f"(?m)^{indent}", "", block)
            for block, indent in re.findall(r"(?<=\n\n)(( {4,}).*\n(?:\2.*\n)*)", "\n" + section)]


class ReadmeCluster(Cluster):
    """The three nodes of the README, in a directory that stands for the build directory."""

    def __init__(self):
        super().__init__(0, environment={**STABLE_LEADER, "PATH": PATH})
        self.free_ports = {}
        self.wrapper = ["env", "-C", self.directory]
        os.symlink(os.path.abspath(PROGRAM), os.path.join(self.directory, "holdfast"))

    def start(self):
        try:
            for line in blocks("README.md", "Start three nodes")[0].splitlines():
                self.start_node(line)
            self.wait_announced() # commands learn the other nodes from any one
        except BaseException:
            self.print_logs()
            self.close()
            raise
        return self

    def localize(self, text):
        """Replaces each of the guides' ports, always by the same free one."""
        def replace(match):
            if match[1] not in self.free_ports:
                self.free_ports[match[1]] = self.ports.take()
            return f"localhost:{self.free_ports[match[1]]}"
        return re.sub(r"localhost:([89]\d0\d)\b", replace, text)

    def start_node(self, command):
        command = self.localize(command)
        name, http_port, raft_port = (re.search(rf"-{flag}=(?:localhost:)?(\w+)", command)[1]
                                      for flag in ("id", "http-addr", "raft-addr"))
        self.nodes.append(Node(self, name, int(http_port), int(raft_port)))
        return self.nodes[-1].launch(["bash", "-c", f"exec {command}"])

    def shell(self, script):
        """Starts the script.  It stops at a command that fails, and curl fails on an HTTP error."""
        with open(os.path.join(self.directory, ".curlrc"), "w", encoding="ascii") as file:
            file.write("fail-with-body\nsilent\nshow-error\n")
        environment = {**os.environ, "PATH": PATH, "CURL_HOME": self.directory,
                       "ETCDCTL_DIAL_TIMEOUT": "60s", "ETCDCTL_COMMAND_TIMEOUT": "60s",
                       "HOLDFAST_ENDPOINTS": self.localize("localhost:8001")}
        return subprocess.Popen(["bash", "-euo", "pipefail", "-c", self.localize(script)], cwd=self.directory, env=environment,
                                text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def paste(self, script):
        """Runs the script, which must succeed, and returns its output."""
        with self.shell(script) as shell:
            try:
                output = shell.communicate(timeout=120 * PATIENCE)[0]
            finally:
                shell.kill()
        if shell.returncode != 0:
            raise AssertionError(f"exit status {shell.returncode} of\n{script}\n{output}")
        return output
