"""Bits flip in the state of one node at a time.  The node must repair itself, without an operator."""

import http.client
import os
import time

from chaos_members import Background
from support.disk_faults import flip

FLAGS = ("--scrub-interval=2s",)
META_ROWS = (b"applied_index", b"applied_term", b"digest", b"configuration", b" voter,incarnation=")
AGAIN_S = 5  # a flush may have replaced the damaged pages by sound copies


class BitsFlip(Background):
    name = "bits flip"

    def work(self):
        members, rng = self.run.membership, self.own
        # Of two nodes, the leader may have the only copy of a write, and other faults change the leader.
        only_follower = members.has_witness and members.base == 3
        members.until(lambda: not only_follower or self.healed)
        with members.lock:  # no other node loses its disk or leaves meanwhile
            node = self.cluster.leader() if rng.random() < 0.5 else None
            node = node if node in self.cluster.nodes else rng.choice(self.cluster.data_nodes())
            if only_follower:
                members.until(lambda: members.commits(rng) and members.has_all_copies())
                node = self.cluster.followers()[0]
            self.add_targets(node)
            key, value = (f"{what}-{rng.getrandbits(64):016x}" for what in ("cold", "value"))
            members.until(lambda: self.succeeds(lambda: rng.choice(self.cluster.data_nodes()).put(key, value.encode())))
            before = self.status(node)["repairs"]
            texts = [rng.choice((key, value)).encode(), *rng.sample(META_ROWS, rng.randrange(2))]
            again = 0
            while (status := self.status(node))["repairs"] == before:
                if time.monotonic() > again and "state_damaged" not in status["alarms"] and self.damage(node, texts):
                    again = time.monotonic() + AGAIN_S
                    if rng.random() < 0.5:  # otherwise the scrub or a restart finds it
                        self.read(node, key, value)
                members.pause()
            self.run.count("states repaired")

    def status(self, node):
        while not (status := node.status()):
            self.run.membership.pause()
        return status

    @staticmethod
    def succeeds(request):
        try:
            return request().status == 200
        except (OSError, http.client.HTTPException):
            return False

    @staticmethod
    def damage(node, texts):
        """False if the first text is not in the file yet.  The node is paused, or it could reuse a page between
        the search and the flip; but only once the text is there, or on a busy machine it would hardly run."""
        path = os.path.join(node.data, "state", "data.mdb")
        try:
            with open(path, "rb") as file:
                if texts[0] not in file.read():
                    return False
            node.pause()
            for text in texts:
                flip(path, text)
            return True
        except (AssertionError, FileNotFoundError):
            return False
        finally:
            node.resume()

    def read(self, node, key, value):
        try:
            response = node.get(key)
        except (OSError, http.client.HTTPException):
            return
        if response.status < 500 and response.status != 429 and response.body != value.encode():
            self.run.problem(f"{node.name} serves {key} from a damaged state: {response}")


DAMAGE = (BitsFlip,)
