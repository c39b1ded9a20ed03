"""The steps of which the events in test_operator_life.py consist.  Each acts on the world, and tells the model or
compares with it."""

import collections
import contextlib
import itertools
import json
import random
import re
import time

from life_folder import Folder
from life_model import REFUSED, Model, Moment, Request, State, has_revision, has_time
from life_world import call, contents, true_ms

from support.cluster import wait_for
from support.disk_faults import WALL_MS

HOUR_MS = 3600 * 1000
DAY_MS = 24 * HOUR_MS
WAYS = "from the folder", "through a file", "into a running node"
REFUSALS = 2, 65  # exit statuses
PAUSE_S = 0.02  # between a moment and the next write


class Operator:
    def __init__(self, world, seed):
        self.world, self.model, self.folder = world, Model(), Folder(world.folder)
        self.random = random.Random(seed)
        # No error of a clock is drawn twice, so a time occurs twice only where an event wants that.
        self.clock_errors_ms = [hours * HOUR_MS for hours in self.random.sample(range(1, 30 * 24), 20)]
        self.had_wrong_clock = False
        self.unsaved = []  # The moments that the follower has yet to save.
        self.ways = self.random.sample([*WAYS, self.random.choice(WAYS)], 4)  # one for each event with a restore
        self.story, self.checked, self.began_s = [], collections.Counter(), time.monotonic()

    def tell(self, text):
        self.story.append(f"{time.monotonic() - self.began_s:6.1f} s  {text}")

    def toss(self):
        return self.random.random() < 0.5

    # ---- writes

    def note(self, state, node, write=None, time_of=lambda status: status["cluster_time_ms"]):
        def applied():
            status = self.world.status_on_time(node)
            assert status, f"the cluster's time at {node.name} is not that of most clocks: {node.status()}"
            is_idle = status["applied_index"] == status["log_last_index"]
            return is_idle and status["revision"] == state.revision and status

        monotonic_s = time.monotonic()
        status = wait_for(f"{node.name} has applied its log, and is at revision {state.revision}", applied)
        moment = Moment(state, self.model.run, status["applied_index"], time_of(status), monotonic_s, write)
        self.model.moments.append(moment)
        self.unsaved.append(moment)
        self.tell(
            f"    run {moment.run}, entry {moment.index}, revision {state.revision} "
            + "".join(Request(moment.time_ms).flags())
        )
        time.sleep(PAUSE_S)
        return moment

    def write(self, n=2, **options):
        """Puts keys or deletes prefixes.  Returns the last moment."""
        node = self.world.leader()
        for _ in range(n):
            keys, before = self.model.state.keys, self.model.moments[-1].index
            mark = f"dir{self.random.randrange(4)}/"
            rest = {key: value for key, value in keys.items() if not key.startswith(mark)}
            if self.random.random() < 0.2 and rest and rest != keys:
                keys, reply = rest, call(node, "DELETE", f"/kv?prefix={mark}")
            else:
                key, mark = f"{mark}{self.random.randrange(4)}", f"value {len(self.model.moments)}"
                keys, reply = {**keys, key: mark}, call(node, "PUT", f"/kv/{key}", {"value": mark})
            moment = self.note(State(reply["revision"], keys), node, (before, mark.encode()), **options)
        return moment

    # ---- the follower

    def follow(self, *flags, keep="7d"):
        if self.world.follower:
            self.world.stop_follower()
        self.tell(f"  backup --follow --keep={keep} {' '.join(flags)}")
        self.world.start_follower(f"--keep={keep}", *flags)
        self.world.follower.prints("holdfast: (beginning|continuing) run .*")

    def wait_folder(self, what, condition):
        def holds():
            assert self.world.follower.poll() is None, f"the follower has ended before this happened: {what}"
            assert max(self.folder.read().runs, default=0) <= self.model.run, "a run has begun without a reason"
            return self.model.run in self.folder.runs and condition(self.folder.runs[self.model.run])

        wait_for(what, holds, every=0.1)

    def wait_saved(self):
        self.wait_folder(
            "the follower has saved every moment",
            lambda _: all(
                (has_time if moment.time_ms else has_revision)(self.folder, moment) for moment in self.unsaved
            ),
        )
        self.unsaved = []

    def wait_restorable(self):
        self.wait_folder(
            f"run {self.model.run} can be replayed to its end",
            lambda run: (
                self.folder.head and self.folder.head.run == self.model.run and run.reaches(self.folder.head.last)
            ),
        )

    def expect_run(self, state, number=None, node=None):
        """The follower must begin the next run, with this state.  What it has not saved until now is lost."""
        self.model.run, self.unsaved = number or self.model.run + 1, []
        if not self.world.follower:
            self.follow()
        self.wait_restorable()
        self.note(state, node or self.world.leader())

    def make_checkpoints(self, n):
        self.follow("--checkpoint-every=1s")
        for _ in range(n):
            index = self.write().index
            self.wait_folder("a checkpoint is made", lambda run, index=index: max(run.checkpoints) >= index)
        self.follow()

    @contextlib.contextmanager
    def retention(self, keep_s, *flags):
        """Runs the follower with a short --keep, and then checks what is left."""
        model, folder = self.model, self.folder.read()
        had = [moment for moment in model.moments if has_time(folder, moment)] + self.unsaved
        n_before, folder.may_expire = len(model.moments), True
        self.follow(*flags, keep=f"{keep_s}s")
        yield
        self.unsaved = self.unsaved[-1:]  # The others may expire before we see them.
        self.wait_saved()
        self.world.stop_follower()
        horizon_s = time.monotonic() - keep_s
        folder.read().may_expire = False
        kept = [
            moment
            for moment in had + model.moments[n_before:]
            if moment.time_ms and (moment.monotonic_s >= horizon_s or moment.run in model.unrelated)
        ]
        for moment in kept:
            assert has_time(folder, moment), f"--keep={keep_s}s has removed {moment}"
        n_checkpoints = sum(len(run.checkpoints) for n, run in folder.runs.items() if n not in model.unrelated)
        assert n_checkpoints >= 2, "fewer than two intact checkpoints are left"
        self.probe_edge(folder)
        self.follow()

    # ---- clocks

    def set_most_clocks(self, offset_ms, n=3):
        names = [node.name for node in self.random.sample(self.world.nodes, n)]
        self.tell(f"  the clocks of {names} are off by {offset_ms / HOUR_MS:g} hours")
        self.had_wrong_clock |= offset_ms != 0
        self.world.set_clocks([*names, "operator"], offset_ms)
        self.world.wait_on_time()

    def now_ms(self):
        return true_ms() + self.world.faults["operator"].get(WALL_MS)

    # ---- other clusters

    def min_revision(self):
        return [f"--min-revision={self.model.highest_revision() + 1}"]

    def clock_flags(self):
        """`restore` asks for --min-revision if the highest revision seems to be from the future."""
        last = max(reversed(self.model.moments), key=lambda moment: moment.state.revision)
        return self.min_revision() if last.time_ms > self.now_ms() else []

    def check_new_cluster(self, node, state):
        found = State(*contents(node))
        assert found.keys == state.keys, f"the new cluster has {found}, and not {state}"
        assert found.revision > self.model.highest_revision(), f"{found.revision} is not above all earlier revisions"
        self.checked["new clusters"] += 1
        return found

    def wait_serving(self):
        """A follower whose token the cluster does not know gets a new one, and waits for expect_run."""
        world = self.world
        world.wait_serving()
        world.wait_on_time()
        if world.token_name not in [token["name"] for token in call(world.leader(), "GET", "/auth/tokens")["tokens"]]:
            world.kill_follower()
            world.issue_token()

    def adopt_new_cluster(self, state):
        self.wait_serving()
        self.expect_run(self.check_new_cluster(self.world.leader(), state))

    def start_empty(self, run=None):
        self.world.found_cluster()
        self.wait_serving()
        self.expect_run(State(1, {}), run)

    def draw_restorable(self, request_for):
        """A request for a moment of the real cluster that must succeed."""
        requests = [
            request_for(moment)
            for moment in self.model.moments
            if moment.time_ms and moment.state.keys and moment.run not in self.model.unrelated
        ]
        return self.random.choice(
            [request for request in requests if REFUSED not in self.model.outcomes(self.folder, request)]
        )

    def restore(self, request, way):
        """Restores all nodes, which have no data, and starts them."""
        world, source = self.world, [self.folder.path, *request.flags()]
        self.tell(f"  restore {way} {' '.join(request.flags() + self.clock_flags())}")
        (state,) = self.model.outcomes(self.folder.read(), request)
        if way == "into a running node":
            world.launch()
            stream = world.must("backup", "-", "--from", *source)
            world.restore_running(self.random.choice(world.nodes), stream, *self.clock_flags())
        else:
            if way == "through a file":
                world.must("backup", world.top / "moment.backup", "--force", "--from", *source)
                source = [world.top / "moment.backup"]
            for node in world.nodes:
                world.must("restore", *source, *node.flags(), *world.security, *self.clock_flags())
            world.launch()
        self.adopt_new_cluster(state)

    # ---- comparing the program's answers with the model's

    def export(self, *source):
        done = self.world.run("export", "--backup", *source)
        if done.returncode != 0:
            return REFUSED, done
        *items, summary = map(json.loads, done.stdout.splitlines())
        return State(summary["revision"], {item["key"]: item["value"] for item in items}), done

    def export_through_file(self, *source):
        done, file = self.world.run("backup", "-", "--from", *source), self.world.top / "probe.backup"
        if done.returncode != 0:
            return REFUSED, done
        file.write_bytes(done.stdout)
        state, exported = self.export(file)
        assert state, exported
        return state, done

    def restore_in_vain(self, *source):
        done = self.world.run("restore", *source, f"--data-dir={self.world.top}/refused", *self.min_revision())
        return "a data directory" if (self.world.top / "refused/node1").exists() else REFUSED, done

    def probe(self, request, folder=None):
        folder = folder or self.folder
        right = self.model.outcomes(folder, request)
        ways = [self.export_through_file] + [self.export] * 4 + [self.restore_in_vain] * 4 * (right == [REFUSED])
        found, done = self.random.choice(ways)(folder.path, *request.flags())
        assert found in right, (
            f"{' '.join(done.args)}\ngave {found or 'a refusal'}\nand not {right[0] or 'a refusal'}\n{done.stderr}"
        )
        assert found or (done.returncode in REFUSALS and not done.stdout), done
        self.checked["with two right answers" if len(right) > 1 else "exact" if found else "refused"] += 1
        return found

    def probe_moment(self, moment, folder=None):
        request = Request(moment.time_ms) if moment.time_ms and self.toss() else Request(revision=moment.state.revision)
        self.probe(request._replace(run=self.random.choice([None, None, moment.run])), folder)

    def probe_edge(self, folder):
        """Mistakes are most likely where a run, or what can be restored of it, begins or ends."""
        edges = [
            (a, b)
            for a, b in itertools.pairwise(self.model.moments)
            if b.run in folder.runs and (a.run, has_time(folder, a)) != (b.run, has_time(folder, b))
        ]
        for moment in self.random.choice(edges or [self.model.moments[-2:]]):
            self.probe_moment(moment, folder)

    def ask_doctor(self, folder, newest, *flags):
        done = self.world.run("doctor", f"--backup={folder.path}", *flags)
        text = f"{' '.join(done.args)} exits with {done.returncode}:\n{done.stdout.decode()}{done.stderr}"
        assert done.returncode == (0 if newest else 1), text
        assert not newest or re.search(rf"newest: revision {newest.revision}\b.* {len(newest.keys)} key", text), (
            f"the newest state is {newest}, but {text}"
        )
        self.checked["verdicts of doctor"] += 1

    def audit(self, folder=None):
        """Tries each kind of request on a folder.  Returns its newest state."""
        folder = (folder or self.folder).read()
        newest = self.probe(Request(), folder)
        self.ask_doctor(folder, newest)
        self.probe(Request(run=self.random.choice([*folder.runs, self.model.run + 1])), folder)
        self.probe_edge(folder)
        return newest
