"""A user of the Python client that forks, for test_fork.py: forking_client.py URL CACERT SCENARIO

Children end with sys.exit, so they leave their with blocks and run all finalizers."""

import asyncio
import contextlib
import os
import signal
import socket
import sys
import threading
import time

import holdfast

URL, CACERT, SCENARIO = sys.argv[1:]
OPTIONS = {"cacert": CACERT, "timeout": 60}
db = holdfast.Client(URL, **OPTIONS)


def write_and_read(times=1):
    key = f"python/{os.getpid()}"
    for _ in range(times):
        revision = db.put(key, key)
        item = db.get(key)
        assert (item.text, item.revision) == (key, revision), item


def ports():
    """The local ports of this process's connections."""
    found = set()
    for number in range(3, 256):
        with contextlib.suppress(OSError):
            sock = socket.socket(fileno=number)
            if sock.family == socket.AF_INET:
                found.add(sock.getsockname()[1])
            sock.detach()
    return found


def wait(child):
    assert os.waitpid(child, 0)[1] == 0, "the child failed"


@contextlib.contextmanager
def raises(code):
    try:
        yield
    except holdfast.Error as error:
        assert error.code == code, error
    else:
        raise AssertionError(f"expected the error {code}")


def connections():
    write_and_read()
    before = ports()
    for times in 0, 20:  # the first child only closes the client
        if (child := os.fork()) == 0:
            with db:
                assert not ports() and not db._caller._done.take()
                write_and_read(times)
                sys.exit()
        write_and_read(times)
        wait(child)
        write_and_read()
        assert before and ports() == before


def locks():
    with db.lock("python-lock", ttl=3600) as lock, db.lease(ttl=3600) as lease:
        if (child := os.fork()) == 0:
            assert not lock.held and not lease.held and lock.wait_lost()
            with raises("no_such_lease"):
                lock.check()
            with raises("locked"):
                db.lock("python-lock", wait=0).acquire()
            with db.lock("python-child", ttl=3600) as own:
                assert own.held
            sys.exit()
        wait(child)
        assert db.get(lock.key).lease == lock.id
        db.put("python-leased", "", lease=lease.id)


def watches():
    with db.watch(key="python-watched", heartbeat=600) as watch:
        revisions, before = [db.put("python-watched", "") for _ in range(2)], ports()
        assert watch.next(60).revision == revisions[0]
        if (child := os.fork()) == 0:
            with raises("forked"):
                watch.next(60)
            sys.exit()
        wait(child)
        revisions.append(db.put("python-watched", ""))
        assert [watch.next(60).revision for _ in range(2)] == revisions[1:] and ports() == before


def event_loop():
    """The child uses the client in a new loop. Then it ends the parent's, which cancels a waiter."""
    client = holdfast.AsyncClient(URL, **OPTIONS)

    async def own_request():
        async with client:
            await client.put("python-loop", "child")

    async def run():
        async with client, client.lock("python-queue", ttl=3600) as lock:
            waiter = client.lock("python-queue", ttl=3600)
            waiting = asyncio.create_task(waiter.acquire())
            while len(queue := await client.list("python-queue/")) < 2:
                await asyncio.sleep(0.01)
            async with client.watch(key="python-loop", heartbeat=600) as watch:
                await client.get("python-loop")
                before = ports()
                if (child := os.fork()) == 0:
                    assert not lock.held and not ports()
                    thread = threading.Thread(target=asyncio.run, args=[own_request()])
                    thread.start()
                    thread.join()
                    # Since 3.12, asyncio itself cannot end a loop that a child has inherited.
                    (sys.exit if sys.version_info < (3, 12) else os._exit)(0)
                wait(child)
                assert (await watch.next(60)).events[0].text == "child"
                assert await client.list("python-queue/") == queue and before <= ports()
            await lock.release()
            await waiting
            await waiter.release()

    asyncio.run(run())


def threads():
    stop = threading.Event()

    def hold_mutex():
        while not stop.wait(0.001):
            with db._caller.nodes._mutex:
                time.sleep(0.001)

    def shake_hands():
        while not stop.is_set():
            with holdfast.Client(URL, **OPTIONS) as other:
                other.get("absent")

    for work in hold_mutex, shake_hands:
        threading.Thread(target=work).start()
    try:
        for _ in range(int(os.environ.get("HOLDFAST_FORKS", 10))):
            if (child := os.fork()) == 0:
                signal.alarm(OPTIONS["timeout"])
                write_and_read()
                os._exit(0)
            wait(child)
    finally:
        stop.set()


globals()[SCENARIO]()
db.close()
print("passed")
