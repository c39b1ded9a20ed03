"""A client of test_fencing.py: reads and writes the counter at the given port, under a lock."""

import contextlib
import os
import socket
import sys

import holdfast


def work(db, resource, ttl):
    def ask(*words):
        resource.write(" ".join(map(str, [os.getpid(), lock.token, *words])).encode() + b"\n")
        resource.flush()
        return resource.readline().decode().strip() or sys.exit()

    while True:
        with contextlib.suppress(holdfast.LeaseLost), db.lock("counter", ttl=ttl) as lock:
            value = ask("read", 0)
            refused = value == "stale" or ask("write", int(value) + 1) == "stale"
            if refused and lock.held:
                ask("overlap", 0)


if __name__ == "__main__":
    with socket.create_connection(("127.0.0.1", int(sys.argv[1]))) as connection:
        work(holdfast.Client(timeout=600), connection.makefile("rwb"), float(sys.argv[2]))
