#!/usr/bin/env python3
"""An operator's life: everything that can happen to a cluster and its continuous backup, in a random order.

A saved moment whose files are intact must restore exactly, and any other must be refused.  docs/internals/TESTING.md
describes the test.

HOLDFAST_LIVES (1) is the number of lives.  The first has the seed HOLDFAST_SEED, and the others the seeds after it.
HOLDFAST_STORY=1 also prints the story of a life that passes."""

import os
import shutil
import sys
import time
import unittest

from life_model import REFUSED, Request, State
from life_operator import DAY_MS, HOUR_MS, Operator
from life_world import CLOCK_STEP_MS, World, call, contents, true_ms

from support import ram_disk
from support.cluster import SEED, env_int, main, wait_for
from support.disk_faults import DISK_BYTES, WALL_MS
from support.members import lead

setUpModule = ram_disk.use_in_module

# Each event begins and ends with a cluster that serves and a follower that runs.  Wrong clocks, damaged files and
# abandoned runs stay for the later events.
DECK = []


def event(function):
    DECK.append(function)
    return function


def by_time(moment):
    return Request(moment.time_ms)


def by_revision(moment):
    return Request(revision=moment.state.revision, run=moment.run)


# ---- restores


@event
def all_disks_are_lost(op):
    op.world.kill_follower()
    op.write()  # These writes are lost, but their revisions must not be used again.
    op.world.lose_disks()
    op.audit()
    op.restore(Request(), op.ways.pop())


@event
def a_time_is_restored(op):
    op.world.lose_disks()
    op.restore(op.draw_restorable(by_time), op.ways.pop())


@event
def a_revision_is_restored_and_the_operator_returns_to_the_old_directories(op):
    world, state = op.world, op.model.state
    world.kill_nodes()
    world.data.rename(world.top / "aside")
    op.restore(op.draw_restorable(by_revision), op.ways.pop())
    op.write()
    op.wait_saved()
    world.lose_disks()
    (world.top / "aside").rename(world.data)
    world.launch()
    op.wait_serving()
    assert State(*contents(world.leader())) == state
    op.expect_run(state)
    op.probe(Request(revision=state.revision))  # Two runs have this state.


@event
def an_empty_cluster_takes_the_place_of_the_real_one(op):
    real = op.model.run
    op.world.lose_disks()
    op.start_empty()
    op.model.unrelated.add(op.model.run)
    op.write()
    op.wait_saved()
    assert op.audit() is REFUSED
    op.world.lose_disks()
    op.restore(Request(run=real), op.ways.pop())


@event
def a_test_copy_runs_beside_the_cluster(op):
    request = op.draw_restorable(op.random.choice([by_time, by_revision]))
    with op.world.test_copy(op.folder.path, *request.flags(), *op.clock_flags()) as copy:
        op.check_new_cluster(copy, *op.model.outcomes(op.folder, request))
        call(copy, "PUT", "/kv/drill", {"value": "must not reach the backup"})
        op.write()
        op.wait_saved()


@event
def a_test_copy_runs_at_an_endpoint_during_outages(op):
    world, state = op.world, op.model.state
    with world.test_copy(op.folder.path, *op.clock_flags()) as copy:
        copied = op.check_new_cluster(copy, state)
        world.strays = [copy]
        op.follow()
        op.tell("  the cluster loses its majority")
        down = op.random.sample(world.nodes, 2)
        for node in down:
            node.kill()
        world.follower.prints(f"holdfast: another cluster serves at {copy.url}; waiting .*")
        world.launch(down)
        op.wait_serving()
        op.wait_restorable()

        op.tell("  all its nodes are down")
        world.kill_nodes()
        op.expect_run(copied, node=copy)
        op.wait_saved()
        world.launch()
        status, text = world.wait_follower_ended()
        assert status == 1 and "has a run in" in text, text
        assert op.audit() is REFUSED
    world.strays = []
    op.wait_serving()
    op.expect_run(state)


@event
def a_rehearsal_uploads_to_the_same_bucket(op):
    world = op.world
    fetched = op.folder.copy(world.top / "fetched")
    with world.test_copy(fetched.path, *op.clock_flags()) as copy:
        follower = world.follow(fetched.path, [copy])
        try:
            follower.prints("holdfast: following the cluster .*")
        finally:
            follower.end()
    op.write()
    op.wait_saved()
    bucket, theirs = op.folder.copy(world.top / "bucket"), max(fetched.path.glob("run-*"))
    shutil.copytree(theirs, bucket.path / theirs.name)
    assert max(bucket.read().runs) > op.model.run
    assert [op.probe(Request(), bucket), op.probe(Request(run=op.model.run), bucket)] == [REFUSED, op.model.state]
    op.ask_doctor(bucket, REFUSED)


@event
def a_survivor_is_recovered(op):
    world, state = op.world, op.model.state
    survivor = op.random.choice(world.nodes)
    world.wait_replicated()
    survivor.kill()
    if op.toss():
        op.tell("  the survivor misses writes that the backup has")
        op.write()
        op.wait_saved()
    world.kill_nodes()
    for node in world.nodes:
        if node is not survivor:
            shutil.rmtree(node.data)
    # Only a clock that was always right lifts a recovery above revisions that the survivor has never seen.
    needs_help = op.had_wrong_clock and state.revision < op.model.highest_revision()
    world.must("recover", "--yes", *survivor.flags(), *(op.min_revision() if needs_help else []))
    world.launch()
    op.adopt_new_cluster(state)


# ---- clocks


def most_clocks_jump(op, offset_ms, n):
    if op.toss():
        op.tell("  the follower is down, and later fetches the step amid other entries")
        op.world.kill_follower()
    before = op.write(1)
    op.set_most_clocks(offset_ms, n)
    after = op.write(1)
    op.write(1)
    if not op.world.follower:
        op.follow()
    op.wait_saved()
    for time_ms in before.time_ms, after.time_ms:
        assert op.probe(Request(time_ms))
    assert op.probe(Request(min(before.time_ms, after.time_ms) + HOUR_MS // 2)) is REFUSED


@event
def most_clocks_are_slow(op):
    most_clocks_jump(op, -op.clock_errors_ms.pop(), op.random.choice([2, 3]))


@event
def most_clocks_are_fast(op):
    most_clocks_jump(op, op.clock_errors_ms.pop(), op.random.choice([2, 3]))


def the_clocks_are_corrected(op):
    most_clocks_jump(op, 0, 3)


@event
def the_clock_of_the_leader_is_wrong(op):
    op.set_most_clocks(op.world.faults["operator"].get(WALL_MS))  # The two others must agree.
    node, op.had_wrong_clock = op.random.choice(op.world.nodes), True
    lead(op.world.cluster, node)
    for sign in op.random.sample([-1, 1], 2):
        op.tell(f"  {node.name} is {'fast' if sign > 0 else 'slow'}")
        op.world.set_clocks([node.name], sign * op.clock_errors_ms.pop())
        moment = op.write()
        op.write(1)
        op.wait_saved()
        assert op.probe(by_time(moment))


@event
def the_clock_of_the_follower_is_wrong(op):
    op.world.set_clocks(["follower"], op.random.choice([-1, 1]) * (8 * DAY_MS + op.clock_errors_ms.pop()))


@event
def a_time_occurs_twice(op):
    def cluster_ms():
        return op.world.leader().status()["cluster_time_ms"]

    op.set_most_clocks(op.random.choice([-1, 1]) * op.clock_errors_ms.pop())
    twice_ms = op.write(1).time_ms
    op.write(1, time_of=lambda _: None)
    back_ms = 2000
    while cluster_ms() >= twice_ms:  # The nodes may notice the step only when that time has passed again.
        op.set_most_clocks(twice_ms - back_ms - true_ms())
        back_ms *= 2
    wait_for("the time comes again", lambda: cluster_ms() > twice_ms, every=0.2, progress=cluster_ms)
    op.note(op.model.state, op.world.leader(), time_of=lambda _: twice_ms)
    op.set_most_clocks(0)
    op.write()
    op.wait_saved()
    assert op.probe(Request(twice_ms)) is REFUSED


def boots_into_idle_time(op, idle_ms):
    """Returns a saved time that the slow clocks have passed again after a write, or None if the boot took too long.
    The model gets no time that may occur twice."""
    world, machines = op.world, [*(node.name for node in op.world.nodes), "operator"]
    offset_ms, op.had_wrong_clock = world.faults["operator"].get(WALL_MS), True

    def cluster_ms():
        return world.leader().status()["cluster_time_ms"]

    op.write(1, time_of=lambda _: None)
    written_ms = cluster_ms()
    twice_ms = written_ms + idle_ms
    op.wait_folder("the idle time is saved", lambda _: op.folder.head.end_ms > twice_ms + CLOCK_STEP_MS)
    assert op.export(op.folder.path, *Request(twice_ms).flags())[0] == op.model.state
    world.kill_nodes()
    world.set_clocks(machines, written_ms - true_ms())
    world.launch()
    op.wait_serving()
    op.write(1, time_of=lambda _: None)
    is_in_time = cluster_ms() < twice_ms
    wait_for("the time comes again", lambda: cluster_ms() > twice_ms, every=0.2, progress=cluster_ms)
    op.set_most_clocks(offset_ms)
    op.write(1)
    op.wait_saved()
    return twice_ms if is_in_time else None


@event
def a_quiet_cluster_boots_with_slow_clocks(op):
    idle_ms = 3000
    while not (twice_ms := boots_into_idle_time(op, idle_ms)):
        idle_ms *= 2
    found, done = op.export(op.folder.path, *Request(twice_ms).flags())
    assert found is REFUSED and "names several states" in done.stderr, done


# ---- the follower


@event
def the_token_is_rotated(op):
    call(op.world.leader(), "DELETE", f"/auth/tokens/{op.world.issue_token()}")


@event
def the_follower_is_killed(op):
    op.follow("--checkpoint-every=1s")
    op.write(op.random.randrange(1, 10))
    op.world.kill_follower()
    op.write()
    assert op.audit()
    op.follow()


@event
def the_nodes_drop_entries_that_the_follower_has_missed(op):
    op.world.kill_follower()
    missed = op.write()
    op.write(1)
    op.world.wait_replicated()
    for node in op.world.nodes:
        call(node, "POST", "/defrag")  # empties the log
    op.expect_run(op.model.state)
    assert [op.probe(by_time(missed)), op.probe(by_revision(missed))] == [REFUSED, REFUSED]


@event
def old_moments_expire(op):
    oldest = min(op.folder.runs.keys() - op.model.unrelated)
    file = next(op.folder.path.glob(f"run-{oldest:06}-*/*"))
    with op.retention(op.random.randrange(2, 6), "--checkpoint-every=1s"):
        wait_for(f"{file} expires", lambda: op.write(1) and not file.exists(), every=0.3)


@event
def the_disk_of_the_backup_fills(op):
    world = op.world
    op.make_checkpoints(2)
    op.write(1)
    time.sleep(1.2)  # What is older than those checkpoints has then expired under --keep=1s.
    op.write(1)
    op.wait_saved()
    world.faults["follower"].set(DISK_BYTES, op.folder.size() + op.random.randrange(200))
    op.write()
    status, text = world.wait_follower_ended()
    assert status != 0 and "No space left" in text, text
    assert op.audit() not in (REFUSED, op.model.state)
    with op.retention(1):
        op.wait_saved()
        world.faults["follower"].set(DISK_BYTES, 0)


# ---- files


def harm(op, file, ways=("lost", "cut off", "flipped")):
    way, size = op.random.choice(ways), file.stat().st_size
    at = int(op.random.random() * size)
    op.tell(f"  {file.relative_to(op.folder.path)} is {way}" + f" at byte {at} of {size}" * (way != "lost"))
    if way == "lost" or size == 0:
        op.folder.lose(file)
    else:
        op.folder.damage(file, at, way == "cut off")


def newest_file(op, suffix):
    return [file for file in op.folder.files() if file.suffix == suffix][-1]


def follow_after_harm(op):
    if op.folder.head is None:
        op.expect_run(op.model.state)
    else:
        op.follow()
        op.wait_restorable()


@event
def the_newest_checkpoint_is_damaged(op):
    op.make_checkpoints(1)
    if op.toss():
        op.write()
    op.wait_saved()
    op.world.stop_follower()
    harm(op, newest_file(op, ".backup"), ["cut off", "flipped"])
    assert op.audit() == op.model.state
    n_intact = len(op.folder.runs[op.model.run].checkpoints)
    op.follow()
    op.wait_folder("a new checkpoint replaces the damaged one", lambda run: len(run.checkpoints) > n_intact)


@event
def a_file_of_entries_is_lost_under_the_follower(op):
    op.follow()  # finishes a file
    harm(op, newest_file(op, ".entries"), ["lost"])
    op.wait_restorable()


@event
def the_head_is_harmed(op):
    op.world.kill_follower()
    harm(op, op.folder.path / "head")
    op.audit()
    follow_after_harm(op)


@event
def any_files_are_harmed(op):
    op.world.stop_follower()
    for file in op.random.sample(op.folder.files(), 2):
        harm(op, file)
        op.audit()
    follow_after_harm(op)


@event
def copies_are_partial(op):
    for name, wanted in [
        ("without-head", lambda file: file.name != "head"),
        ("without-entries", lambda file: file.suffix != ".entries"),
        ("with-holes", lambda _: op.random.random() < 0.7),
    ]:
        op.audit(op.folder.copy(op.world.top / name, wanted))


@event
def a_copy_is_stale(op):
    copy, state = op.folder.copy(op.world.top / "stale"), op.model.state
    later = op.write()
    assert [op.audit(copy), op.probe(by_time(later), copy)] == [state, REFUSED]
    offset_ms = op.world.faults["operator"].get(WALL_MS)
    op.world.set_clocks(["operator"], offset_ms + 3 * DAY_MS)
    op.ask_doctor(copy, REFUSED)
    op.ask_doctor(copy, state, "--max-age=4d")
    op.world.set_clocks(["operator"], offset_ms)


# ---- a life


def shuffled_deck(rng):
    deck = rng.sample(DECK, len(DECK))
    for wrong in most_clocks_are_slow, most_clocks_are_fast:
        deck.insert(deck.index(wrong) + rng.randrange(1, 5), the_clocks_are_corrected)
    return deck


def the_cluster_is_founded(op):
    op.start_empty(run=1)


def live(op, seed):
    happened = set()
    for card in the_cluster_is_founded, *shuffled_deck(op.random):
        op.tell(card.__name__.replace("_", " "))
        op.random.seed(f"{seed} {card.__name__}")  # The timing of earlier events must not change this one's draws.
        card(op)
        op.write()
        op.wait_saved()
        op.ask_doctor(op.folder, op.model.state)
        op.probe_moment(op.random.choice([moment for moment in op.model.moments if moment.run in op.folder.runs]))
        happened.add(card)
    op.world.stop_follower()
    assert op.audit() == op.model.state
    assert happened >= set(DECK) and not op.ways, "not every event was drawn"


def check_life(seed):
    with World() as world:
        op = Operator(world, seed)
        try:
            live(op, seed)
        except BaseException:
            print(
                "",
                *op.story,
                "--- the follower:",
                *(world.follower.lines[-20:] if world.follower else []),
                f"repeat: HOLDFAST_SEED={seed} tests/run tests/backup/test_operator_life.py",
                sep="\n",
                file=sys.stderr,
            )
            raise
        if "HOLDFAST_STORY" in os.environ:
            print(*op.story, sep="\n")
        print(f"seed {seed}:", ", ".join(f"{n} {what}" for what, n in sorted(op.checked.items())), flush=True)


class OperatorLife(unittest.TestCase):
    def test_a_restore_gives_the_right_data_or_refuses(self):
        for seed in range(SEED, SEED + env_int("HOLDFAST_LIVES", 1)):
            with self.subTest(seed=seed):
                check_life(seed)


if __name__ == "__main__":
    main()
