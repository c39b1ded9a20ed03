"""The commands that visit every member ask them at once, and wait only once for one that hangs."""

import select
import socket
import subprocess

from support.cluster import HANG_S, PROGRAM, SharedCluster, main, wait_for


class HungMembers(SharedCluster):
    NODES = 5

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.leader, cls.hung = cls.cluster.wait_leader(), cls.cluster.followers()[:2]
        for node in cls.hung:
            node.kill()

        def are_down():
            members = cls.leader.request("GET", "/cluster/info").json()["members"]
            return [member.get("health") for member in members].count("down") == 2

        wait_for("the leader misses both members", are_down)

    def requests_to_hung(self, *words):
        """Runs a command for which one hung member is an endpoint.  Returns, for each of its requests to a hung
        member, the request line and how many earlier requests were still waiting when it came."""
        listeners = [self.enterContext(socket.create_server(("127.0.0.1", node.http_port))) for node in self.hung]
        command = [PROGRAM, *words, f"--endpoints={self.leader.url},{self.hung[0].url}", "--timeout=2s"]
        held, requests = [], []
        with subprocess.Popen(command) as process:
            while process.poll() is None:
                for listener in select.select(listeners, [], [], 0.05)[0]:
                    connection = self.enterContext(listener.accept()[0])
                    connection.settimeout(HANG_S)
                    line = connection.recv(65536).partition(b" HTTP/")[0].decode()
                    if line != "GET /readyz":  # The client library's choice among the endpoints.
                        closed = select.select(held, [], [], 0)[0]
                        requests.append((line, len(held) - len(closed)))
                        held.append(connection)
        return requests

    def expect_one_wait(self, *words):
        self.assertEqual(self.requests_to_hung(*words), [("GET /status", 0), ("GET /status", 1)])

    def test_status(self):
        self.expect_one_wait("status")

    def test_doctor(self):
        self.expect_one_wait("doctor")

    def test_reload(self):
        self.expect_one_wait("reload")


if __name__ == "__main__":
    main()
