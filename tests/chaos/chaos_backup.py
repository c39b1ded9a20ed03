"""A continuous backup follows the cluster during chaos, and is itself killed now and then.  Afterwards random moments
are restored from its folder, and compared with the changes that the watchers have recorded."""

import shutil

from support.chaos_cluster import seeded
from support.commands import run
from support.follower import Follower, covered, exported, field

MOMENTS = 10


def recorded_at(truth, revision):
    """The keys that the recorded changes decide at that revision, with None for a deleted key, and whether those are
    all keys.  They are not if a compaction has hidden a revision from every watcher."""
    keys = {}
    while revision in truth:
        for event in reversed(truth[revision]):
            keys.setdefault(field(event, "key"), field(event, "value") if event["type"] == "put" else None)
        revision -= 1
    return keys, revision == 1


class Backup:
    def __init__(self, cluster, seed):
        self.cluster, self.rng = cluster, seeded(seed, "backup")
        self.folder, self.follower, self.nodes = cluster.directory + "/backups", None, []

    def start(self):
        flags = [f"--cacert={self.cluster.directory}/ca.crt"] if self.cluster.tls else []
        if self.cluster.token:
            flags += [f"--token-file={self.cluster.directory}/root.token", "--insecure"]
        self.nodes = self.cluster.data_nodes()
        self.follower = Follower(self.folder, self.nodes, *flags)

    def __enter__(self):
        self.start()
        try:
            # On a slow machine the faults could otherwise keep the first download from ending until the run is over.
            self.follower.wait_following()
        except BaseException:
            self.follower.end()  # Python does not call __exit__ if __enter__ fails
            raise
        return self

    def __exit__(self, *_):
        self.follower.end()

    def maybe_kill(self, chance=0.3):
        """Always restarts the backup if all the nodes that it was given have left."""
        assert self.follower.poll() is None, f"the backup has ended: {self.follower.lines[-5:]}"
        if self.rng.random() < chance or not set(self.nodes) & set(self.cluster.nodes):
            self.follower.end()
            self.start()

    def finish(self, revision):
        self.follower.wait_saved(revision)
        self.follower.stop()

    def restored_at(self, revision):
        data = self.cluster.directory + "/restored"
        done = run(
            "restore",
            self.folder,
            f"--at={revision}",
            "--id=restored",
            f"--data-dir={data}",
            f"--min-revision={10**13}",
        )  # a leader's clock may have been ahead
        assert done.returncode == 0, done
        keys = exported(data + "/restored/state/data.mdb")
        shutil.rmtree(data)
        return keys

    def check(self, truth, log):
        """Yields the problems."""
        doctor, stretches = covered(self.folder)
        if doctor.returncode != 0 or "warning  run" in doctor.stdout:
            yield f"the backup is damaged: {doctor.stdout}"
            return
        revisions = sorted(
            {revision for first, last in stretches for revision in range(first, last + 1)} & truth.keys()
        )
        log(f"the backup has {len(stretches)} stretches, which cover {len(revisions)} of {len(truth)} revisions")
        if len(revisions) < MOMENTS:
            yield f"this run proves nothing, the backup covers too little: {doctor.stdout}"
            return
        for revision in self.rng.sample(revisions, MOMENTS):
            restored, (recorded, is_all) = self.restored_at(revision), recorded_at(truth, revision)
            wrong = [
                key
                for key in recorded.keys() | (restored.keys() if is_all else set())
                if restored.get(key) != recorded.get(key)
            ]
            if wrong:
                yield f"restored at revision {revision}, these keys differ from the history: {sorted(wrong)[:5]}"
        log(f"{MOMENTS} moments were restored, and compared with the history")
