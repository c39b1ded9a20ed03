#!/usr/bin/env python3
"""A job queue: a job has one claim at a time, and its result is recorded exactly once.

    jobs.py submit SECONDS...       each job sleeps for so long
    jobs.py work NAME [TTL]

A claim is a key bound to the worker's lease. If the worker dies, the claim ends and another worker
runs the job again. Only the holder of the current claim can record the result.
"""
import sys
import time

import holdfast
from holdfast import op

WAITING, CLAIMS, DONE = "jobs/waiting/", "jobs/claims/", "jobs/done/"


def submit(db: holdfast.Client, payloads: list[str]) -> None:
    for payload in payloads:
        db.put(f"{WAITING}{db.add('jobs/last'):012}", payload)


def attempt(db: holdfast.Client, lease: holdfast.Lease, name: str, job: holdfast.Item) -> None:
    number = job.key.removeprefix(WAITING)
    try:
        claim = db.put(CLAIMS + number, name, if_revision=0, lease=lease.id)
    except holdfast.ConditionFailed:
        return
    mine, unclaim = op.compare(CLAIMS + number, revision=claim), op.delete(CLAIMS + number)
    if db.get(job.key) is None:  # finished since it was listed
        db.txn([mine], [unclaim])
        return
    print(f"claimed {number}", flush=True)
    time.sleep(float(job.text))
    recorded = db.txn([mine], [op.put(DONE + number, name), op.delete(job.key), unclaim])
    print("finished" if recorded else "lost", number, flush=True)


def work(db: holdfast.Client, name: str, ttl: str = "10") -> None:
    while True:
        try:
            with db.lease(float(ttl)) as lease:
                while lease.held:
                    jobs = db.list(WAITING, limit=100)
                    for job in jobs:
                        attempt(db, lease, name, job)
                    with db.watch("jobs/", from_revision=jobs.revision + 1) as watch:
                        watch.next()
        except (holdfast.LeaseLost, holdfast.Unavailable, holdfast.Compacted) as error:
            print(f"starting again: {error}", file=sys.stderr)


if __name__ == "__main__":
    if len(sys.argv) > 2 and sys.argv[1] == "submit":
        submit(holdfast.Client(), sys.argv[2:])
    elif len(sys.argv) in (3, 4) and sys.argv[1] == "work":
        work(holdfast.Client(), *sys.argv[2:])
    else:
        sys.exit(__doc__)
