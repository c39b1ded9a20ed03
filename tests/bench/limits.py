"""The machine's own limits: its disk, LMDB's commit, evhttp. See limits.c."""
import subprocess

from clusters import Echo, BenchError, run_wrk
from report import render


def numbers(text):
    return {name: float(value) for name, value in (pair.split("=") for pair in text.split())}


def at_once(args, n, *words):
    """The worst of n concurrent processes."""
    command = [args.limits, words[0], args.directory, str(args.seconds), *words[1:]]
    runs = [subprocess.Popen(command, stdout=subprocess.PIPE, text=True) for _ in range(n)]
    measured = [numbers(run.communicate()[0]) for run in runs]
    if any(run.returncode != 0 for run in runs):
        raise BenchError(f"{command} failed")
    return max(measured, key=lambda one: one["p50_us"])


def echo(args, load, connections):
    with Echo(args.directory, args.limits) as server:
        return run_wrk(server.urls[0], server.dialect, load, connections, args.seconds)


def measure_limits(args):
    limits = {"fdatasync of an append": at_once(args, 1, "sync")}
    for n, entries in ((1, 1), (1, 64), (1, 256), (3, 1), (3, 64)):
        name = f"LMDB commit of {entries} x 256 B" + (f", {n} processes at once" if n > 1 else "")
        limits[name] = at_once(args, n, "commit", str(entries))
    for load in ("get", "put"):
        for connections in (1, 64, 256):
            limits[f"evhttp echo, {load.upper()}, {connections}"] = echo(args, load, connections)
    return limits


def show_limits(limits, markdown):
    lines = [["the limits of this machine", "per s", "p50 ms", "p99 ms"]]
    for name, measured in limits.items():
        lines.append([name, f"{measured['rate']:,.0f}", f"{measured['p50_us'] / 1000:.3f}", f"{measured['p99_us'] / 1000:.3f}"])
    return render(lines, markdown)
