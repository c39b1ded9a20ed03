"""A backup that is made while clients write equals the store at one revision."""

import json
import os
import unittest

from support.cluster import PATIENT, Cluster, ask, main
from support.commands import backup
from support.follower import exported
from support.load import Load


class BackupMoment(unittest.TestCase):
    def test_a_backup_has_exactly_the_keys_of_its_revision(self):
        with Cluster(3, environment=PATIENT) as cluster, cluster.client() as db:
            leader = cluster.wait_ready()
            with Load(cluster, pause=0.005) as load:
                for node in cluster.nodes:
                    load.wait_progress(20)
                    acknowledged = ask(leader, "PUT", "/kv/latest", {"value": node.name}).json()["revision"]
                    file = os.path.join(cluster.directory, node.name + ".backup")
                    taken = backup(node, file)
                    self.assertEqual(taken.returncode, 0, taken.stderr)
                    revision = json.loads(taken.stdout)["revision"]
                    self.assertGreaterEqual(revision, acknowledged)
                    self.assertEqual(
                        exported(file), {item.key.encode(): item.value for item in db.list("", revision=revision)}
                    )


if __name__ == "__main__":
    main()
