"""Runs two load generators that are written in Go: etcd's own `benchmark`, and kubernetes_load.go.

Each run returns a dictionary with `rate`, the requests per second, and with the CPU time of one request in
microseconds: `server_us` for all nodes together, and `generator_us` for the generator."""

import os
import re
import resource
import subprocess
import tempfile
import threading

from clusters import BenchError, parse_result, process_cpu_seconds

FILL_LIMIT_SECONDS = 600


def add_go_flags(parser):
    parser.add_argument(
        "--go-programs",
        default="build-bench/cache/bin",
        metavar="FOLDER",
        help="where scripts/bench has built the Go programs",
    )
    parser.add_argument(
        "--limit", type=int, default=300, metavar="SECONDS", help="a measured load that takes longer has failed"
    )


def go_program(args, name):
    path = os.path.join(args.go_programs, name)
    if not os.path.exists(path):
        raise BenchError(f"{path} is missing; `scripts/bench etcd` builds it")
    return path


def leader_address(cluster):
    return cluster.urls[cluster.await_leader()].removeprefix("http://")


def children_cpu_seconds():
    """The CPU time of all child processes that have ended."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def run_benchmark(cluster, args, arguments, requests, urls=None, may_fail=False):
    """`requests` is the number of requests, or of watch events, that the arguments cause.  They go to `urls`, or to the
    leader.  The result also has the number of requests that `failed`, and the time of the slowest other one,
    `slowest_ms`."""
    tls = (
        [f"--cacert={cluster.tls.ca}", f"--cert={cluster.tls.cert}", f"--key={cluster.tls.key}"] if cluster.tls else []
    )
    command = [
        go_program(args, "benchmark"),
        f"--endpoints={','.join(urls or [leader_address(cluster)])}",
        "--precise",
        *tls,
        *arguments,
    ]
    server, generator = cluster.cpu_seconds(), children_cpu_seconds()
    try:
        ran = subprocess.run(command, capture_output=True, text=True, errors="replace", timeout=args.limit, check=False)
    except subprocess.TimeoutExpired:
        raise BenchError(f"{cluster.name}: `benchmark {' '.join(arguments)}` takes more than {args.limit} s") from None
    server, generator = cluster.cpu_seconds() - server, children_cpu_seconds() - generator
    # `watch` first reports the creation of the watchers, which is left out. `txn-mixed` reports its reads and its
    # writes
    # separately, for the same period, so their rates add up.
    report = ran.stdout.split("Watch events received")[-1]
    rates = re.findall(r"Requests/sec:\s*(\S+)", report)
    failed = sum(map(int, re.findall(r"(?m)^\s*\[(\d+)\]", ran.stdout.partition("Error distribution")[2])))
    if ran.returncode != 0 or not rates or (failed and not may_fail):
        raise BenchError(
            f"{cluster.name}: `benchmark {' '.join(arguments)}` failed: {report[-500:]} {ran.stderr[-500:]}"
        )
    return {
        "rate": sum(map(float, rates)),
        "server_us": server * 1e6 / requests,
        "generator_us": generator * 1e6 / requests,
        "failed": failed,
        "slowest_ms": 1000 * float(re.search(r"Slowest:\s*(\S+)", report)[1]),
    }


def run_kubernetes_load(cluster, args, load, **flags):
    """The result also has the numbers that the program prints. The load `fill` measures nothing, and returns None."""
    command = [
        go_program(args, "kubernetes_load"),
        f"-endpoint={leader_address(cluster)}",
        *(f"-{name.replace('_', '-')}={value}" for name, value in flags.items()),
        load,
    ]
    cpu_at, output = {}, ""
    limit = FILL_LIMIT_SECONDS if load == "fill" else args.limit
    with (
        tempfile.TemporaryFile("w+") as errors,
        subprocess.Popen(command, stdout=subprocess.PIPE, stderr=errors, text=True) as process,
    ):
        timer = threading.Timer(limit, process.kill)
        timer.start()
        try:
            for line in process.stdout:
                output += line
                cpu_at[line.strip()] = cluster.cpu_seconds(), process_cpu_seconds(process.pid)
        finally:
            timer.cancel()
        if process.wait() != 0:
            errors.seek(0)
            reason = f"it takes more than {limit} s" if process.returncode < 0 else errors.read()[-500:]
            raise BenchError(f"{cluster.name}: the load `{load}` failed: {reason}")
    if load == "fill":
        return None
    result = parse_result(output)
    for what, begin, end in zip(("server_us", "generator_us"), cpu_at["BEGIN"], cpu_at["END"]):
        result[what] = (end - begin) * 1e6 / result["requests"]
    return result
