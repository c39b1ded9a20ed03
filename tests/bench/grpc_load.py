"""etcd's gRPC API, Holdfast and etcd in turn: one connection to the leader with 64 streams, by h2load.

h2load repeats one message, so all requests name the same key; its value has 256 bytes."""
import argparse
import os
import statistics
import subprocess
import sys

from clusters import HERE, BenchError, add_flags, post_json, run, progress, systems

sys.path.append(os.path.join(HERE, "../cluster"))
# pylint: disable=wrong-import-position
from support.grpc_client import PUT, RANGE, encode, prefixed

LOADS = {"Put": (PUT, {"key": b"key", "value": bytes(256)}), "Range": (RANGE, {"key": b"key"})}


def measure(cluster, name, seconds):
    """Requests a second, and p50 and p99 in ms."""
    method, message = LOADS[name]
    url = cluster.urls[cluster.await_leader()]
    body, log = (os.path.join(cluster.directory, f"{name}.{end}") for end in ("bin", "tsv"))
    with open(body, "wb") as file:
        file.write(prefixed(encode(method.request, message)))
    subprocess.run(["h2load", "-c1", "-m64", f"-D{seconds}", "-d", body, f"--log-file={log}",
                    "-H", "content-type: application/grpc", url + method.path],
                   check=True, stdout=subprocess.DEVNULL)
    with open(log, encoding="ascii") as file:
        times = sorted(int(line.split()[2]) / 1000 for line in file)
    # h2load does not look at gRPC's status.
    if method is PUT and int(post_json(f"{url}/v3/kv/range", {"key": "a2V5"})["kvs"][0]["version"]) < len(times):
        raise BenchError(f"{cluster.name} refused some of the writes")
    return len(times) / seconds, times[len(times) // 2], times[len(times) * 99 // 100]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    add_flags(parser)
    args = parser.parse_args()
    results = {}
    for number in range(args.rounds):
        for system, make in systems(args).items():
            progress(f"round {number + 1}: {system}")
            with make(3) as cluster:
                for name in LOADS:
                    results.setdefault((name, system), []).append(measure(cluster, name, args.seconds))
    for (name, system), rounds in sorted(results.items()):
        rate, p50, p99 = map(statistics.median, zip(*rounds))
        print(f"{name:6} {system:9} {rate:9,.0f}/s  p50 {p50:6.2f} ms  p99 {p99:6.2f} ms")


if __name__ == "__main__":
    run("grpc", main)
