"""What the cluster acknowledged and when, and so what a restore from a folder (life_folder.py) must give."""

import dataclasses
import datetime
import typing

REFUSED = None


class State(typing.NamedTuple):
    revision: int
    keys: dict


@dataclasses.dataclass(frozen=True, eq=False)
class Moment:
    state: State
    run: int  # The run that has the moment, if the follower has saved it.
    index: int  # The last log entry.
    time_ms: int | None  # On the cluster's clock.
    monotonic_s: float
    # If a write led to the moment: a log index before the write, and bytes by which to recognize its entry.
    write: tuple[int, bytes] | None


class Request(typing.NamedTuple):
    """Without a time or a revision, it asks for the end."""

    time_ms: int | None = None
    revision: int | None = None
    run: int | None = None

    def flags(self):
        at = self.revision
        if self.time_ms:
            time = datetime.datetime(1970, 1, 1) + datetime.timedelta(milliseconds=self.time_ms)
            at = time.isoformat(timespec="milliseconds") + "Z"
        return [f"--{name}={value}" for name, value in (("at", at), ("run", self.run)) if value]


def has_revision(folder, moment):
    run = folder.runs.get(moment.run)
    if run is None:
        return False
    before, mark = moment.write or (moment.index, b"")
    return moment.state.revision in run.checkpoints.values() or any(
        mark in run.entries.get(i, b"") and run.reaches(i) for i in range(before + 1, moment.index + 1)
    )


def has_time(folder, moment):
    """A time also needs proof that no further entry came before it: the next entry, or a segment's header."""
    run = folder.runs.get(moment.run)
    return (
        run is not None
        and moment.time_ms is not None
        and run.reaches(moment.index)
        and any(
            segment.begin_ms <= moment.time_ms <= segment.end_ms
            and (moment.index in (segment.after, segment.last) or moment.index + 1 in run.entries)
            for segment in run.segments.values()
            if segment
        )
    )


class Model:
    def __init__(self):
        self.moments = []
        self.run = 1  # The run that the follower should be writing.
        self.unrelated = set()  # The runs of empty clusters that took the real one's place.

    @property
    def state(self):
        return self.moments[-1].state

    def highest_revision(self):
        return max(moment.state.revision for moment in self.moments)

    def outcomes(self, folder, request):
        """The right answers to the request, each a State or REFUSED.

        There are two only if the request names several states, and the files of all but one are gone.  What is
        left of the others may or may not show that the request is ambiguous."""
        if not request.run and folder.head and folder.head.ends_run:
            return [REFUSED]
        if not request.time_ms and not request.revision:
            return [self.end_of(folder, request.run) if request.run else self.newest(folder)]
        named = [
            moment
            for moment in self.moments
            if request.run in (None, moment.run)
            and (moment.time_ms == request.time_ms if request.time_ms else moment.state.revision == request.revision)
        ]
        intact = [moment for moment in named if (has_time if request.time_ms else has_revision)(folder, moment)]
        if not intact or any(self.differ(moment, intact[0]) for moment in intact):
            return [REFUSED]
        has_rival = any(self.differ(moment, intact[0]) and moment.run in folder.runs for moment in named)
        return [intact[0].state] + [REFUSED] * has_rival

    def differ(self, a, b):
        return a.state != b.state or (a.run in self.unrelated) != (b.run in self.unrelated)

    def newest(self, folder):
        if folder.head is None or folder.head.run in self.unrelated or folder.head.run < max(folder.runs):
            return REFUSED
        return self.end_of(folder, folder.head.run)

    def end_of(self, folder, number):
        run = folder.runs.get(number)
        last = run and run.segments and run.segments[max(run.segments)]
        is_end = last and (last.ends_run or (folder.head and folder.head.run == number))
        if not is_end or not run.reaches(last.last):
            return REFUSED
        return next(
            moment.state for moment in self.moments if moment.run == number and moment.state.revision == last.revision
        )
