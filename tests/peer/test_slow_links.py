"""A follower behind a long or thin link connects, and catches up without anything being sent twice.

HOLDFAST_THIN_MB: megabytes to catch up on at 2 Mbit/s (1; 8 in the long form)."""

import contextlib
import os
import unittest

from support.cluster import STABLE_LEADER, Cluster, env_int, main, wait_for
from support.commands import output_of
from support.slow_link import SlowLink

THIN_MB = env_int("HOLDFAST_THIN_MB", 1)
VALUE = 250_000


@contextlib.contextmanager
def member_behind_link(*flags, secure=False):
    """Yields the leader, a member that is down, and the link to that member."""
    cluster = Cluster(3, *flags, environment=STABLE_LEADER)
    if secure:
        key = os.path.join(cluster.directory, "cluster.key")
        output_of("keygen", key)
        cluster.extra += (f"--cluster-key-file={key}",)
    with cluster:
        leader = cluster.wait_ready()
        cluster.wait_applied()
        member = cluster.followers()[0]
        member.kill()
        with contextlib.closing(SlowLink(member)) as link:
            yield leader, member, link


def write(leader, megabytes):
    with leader.cluster.client() as client:
        for i in range(int(megabytes * 1_000_000) // VALUE):
            client.put(f"key{i}", os.urandom(VALUE))


def catch_up(member, link):
    member.start(link.flag)
    member.cluster.wait_applied()


class SlowLinks(unittest.TestCase):
    def test_a_member_280_ms_away_connects_with_a_cluster_key(self):
        with member_behind_link(secure=True) as (leader, member, link):
            link.delay = 0.14
            write(leader, 1)
            catch_up(member, link)

    def check_entries(self, megabytes, bytes_per_second):
        with member_behind_link() as (leader, member, link):
            link.bytes_per_second = bytes_per_second
            write(leader, megabytes)
            catch_up(member, link)
            self.assertLess(link.carried, 1.2e6 * megabytes + 1e6, "entries were sent twice")

    def test_more_entries_than_the_queue_holds_are_sent_once(self):
        self.check_entries(30, 10_000_000)

    @unittest.skipUnless(THIN_MB > 1, "only in the long form")
    def test_entries_arrive_at_2_mbit(self):
        self.check_entries(THIN_MB, 250_000)

    def test_no_part_of_a_snapshot_is_requested_twice_at_2_mbit(self):
        with member_behind_link("--log-keep=10", "--flush-interval=100ms", "--history-size=0") as (
            leader,
            member,
            link,
        ):
            link.bytes_per_second = 250_000
            missed = leader.status()["log_last_index"] + 1
            write(leader, THIN_MB + 0.5)
            wait_for(
                "the log is compacted",
                lambda: (
                    leader.put("small", b"")
                    and all(node.status()["log_first_index"] > missed + 10 for node in leader.cluster.running())
                ),
                every=0,
            )
            catch_up(member, link)
            self.assertIn("installed a snapshot", member.log())
            self.assertEqual(member.request("GET", "/stats").json()["snapshots"]["parts_repeated"], 0)


if __name__ == "__main__":
    main()
