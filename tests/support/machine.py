"""The hardware of a cluster: all nodes have the same disks and links.  Faults come on top of it and end; it stays."""

import dataclasses
import math

from support import disk_faults

MIB = 1 << 20


@dataclasses.dataclass
class Machine:
    flush_ms: float = 0
    hiccups: int = 0  # per mille of the flushes take twice as long, and 100 ms more
    disk_mib_s: int = 0  # 0: unlimited
    round_trip_ms: int = 0
    link_kb_s: int = 0  # 0: unlimited
    disk_mib: int = 0  # 0: the default

    @property
    def commit_s(self):
        """A write of two flushes, and a round trip."""
        return (2 * self.flush_ms + self.round_trip_ms) / 1000

    @property
    def request_scale(self):
        """About how many times as long a client takes per request as on a fast machine."""
        return 1 + self.commit_s / 0.01

    def flags(self):
        return [f"--{name}-map-size={self.disk_mib // 2}MiB" for name in ("log", "state") if self.disk_mib]

    def apply_to_disk(self, faults):
        faults.set(disk_faults.FLUSH_US, int(1000 * self.flush_ms))
        faults.set(disk_faults.HICCUPS, self.hiccups)
        faults.set(disk_faults.BYTES_PER_MS, self.disk_mib_s * MIB // 1000)


def draw(rng, commit_s_max):
    """A flush takes 0.1 ms to 1 s and a round trip up to 300 ms, as far as a commit fits into `commit_s_max`."""

    def magnitude(low, high):
        return math.exp(rng.uniform(math.log(low), math.log(high)))

    while True:
        machine = Machine(
            flush_ms=round(min(magnitude(0.1, 2000), 1000), 1),
            hiccups=rng.choice((0, 2, 20)),
            round_trip_ms=rng.choice((0, rng.randint(0, 30), rng.randint(0, 300))),
            link_kb_s=int(magnitude(2500, 125000)),
            disk_mib=256 << rng.randrange(8),
        )
        if machine.commit_s <= max(commit_s_max, 0.001):
            return machine


def named(text):
    """From "flush_ms=200,round_trip_ms=280"."""
    return Machine(**{name: int(value) for name, value in (field.split("=") for field in text.split(","))})
