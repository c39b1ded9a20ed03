#!/usr/bin/env python3
"""Whatever one peer says in its refusals, no node with data exits.  At most it stops serving, and returns by itself."""

import contextlib
import http.server
import itertools
import json
import os
import threading
import time
import unittest

from support.cluster import STABLE_LEADER, Cluster, ask, main, wait_for
from support.members import Joiner, health_code, settle, wait_fenced
from support.witness import wait_redundant

CLAIMS = [{"code": code} for code in ("duplicate", "removed", "replaced", "still_listed", "may_join")]
CLAIMS += [{"code": "removed", "cause": "dead", "voters": 1}]


@contextlib.contextmanager
def liar_at(node, refusals):
    """Takes the raft port of a stopped node, and answers greetings with each of the refusals in turn.  Yields a
    function that says whether a node has been sent all of them."""
    turns, sent = {}, {}

    class Handler(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            sender = self.headers["Holdfast-Raft-Addr"]
            why = json.dumps({"error": next(turns.setdefault(sender, itertools.cycle(refusals)))}).encode()
            self.send_response(409)
            self.send_header("Content-Length", str(len(why)))
            self.end_headers()
            self.wfile.write(why)
            sent[sender] = sent.get(sender, 0) + 1

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", node.raft_port), Handler) as server:
        server.handle_error = lambda *_: None  # a node may close its connection at any time
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield lambda other: sent.get(other.raft_addr, 0) > len(refusals)
        finally:
            server.shutdown()


class LyingPeer(unittest.TestCase):
    def check_serves(self, node):
        wait_for(f"{node.name} is healthy", lambda: node.status() and health_code(node) is None, every=0.1)
        self.assertEqual(ask(node, "PUT", f"/kv/{node.name}", {"value": "written"}).status, 200)

    def test_two_nodes_keep_serving_whatever_their_witness_says(self):
        with Cluster(2, witness=True, environment=STABLE_LEADER) as cluster:
            nodes = wait_redundant(cluster)
            cluster.witness.kill()
            with liar_at(cluster.witness, CLAIMS) as has_heard_all:
                wait_for("both have heard every claim", lambda: all(map(has_heard_all, nodes)))
                for node in nodes:
                    self.check_serves(node)

    def test_the_only_other_voter_is_no_majority(self):
        with Cluster(2) as cluster:
            honest, faulty = settle(cluster)
            faulty.kill()
            wait_for("it has no leader that could override a refusal", lambda: health_code(honest) == "no_leader")
            with liar_at(faulty, CLAIMS) as has_heard_all:
                wait_for("it has heard every claim", lambda: has_heard_all(honest) or not honest.running())
            faulty.start()
            self.check_serves(honest)

    def test_a_false_successor_fences_nodes_without_a_leader_until_the_member_is_back(self):
        with Cluster(3) as cluster:
            faulty, *others = settle(cluster)
            lineage = f"{faulty.status()['cluster_id']}/{int(time.time() * 1000)}"
            successor = {"code": "refused", "raft_addr": faulty.raft_addr, "lineage": lineage}
            for node in cluster.nodes:
                node.stop()
            with liar_at(faulty, [successor]):
                for node in others:
                    wait_fenced(node.start())
                    self.assertEqual(node.get("any", "?consistency=stale").code(), "no_leader")
            faulty.start()
            for node in others:
                self.check_serves(node)
                self.assertIn("no longer fenced", node.log())
                self.assertNotIn("FENCE", os.listdir(node.data))

    def test_a_lone_founder_with_data_only_stops_serving_while_another_cluster_lists_it(self):
        with Cluster(1) as cluster:
            founder = cluster.wait_ready()
            flags = founder.flags()
            founder.flags = lambda: flags
            member = Joiner(cluster, "member").start()
            cluster.nodes.append(member)
            settle(cluster)
            member.stop()
            founder.kill()
            # On a new disk: next to the stopped member's directory, it would refuse to start empty.
            self.check_serves(founder.start(f"--data-dir={cluster.directory}/new-disk"))
            member.start()
            wait_for("the founder is disputed", lambda: health_code(founder) == "disputed", every=0.1)
            self.assertEqual(founder.put("more", b"").code(), "no_leader")
            member.stop()
            self.check_serves(founder)


if __name__ == "__main__":
    main()
