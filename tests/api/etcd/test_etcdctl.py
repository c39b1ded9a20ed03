#!/usr/bin/env python3
"""etcdctl prints the same for Holdfast as for a real etcd, apart from ids, ports and times."""

import concurrent.futures
import pathlib
import re
import shlex
import subprocess
import tempfile
import unittest

from support.cluster import HANG_S, main, wait_for
from support.etcd_programs import Etcdctl, real_etcd, running, single_node

VARYING = [
    (r'^\{"level":.*\n', ""),  # the client's own log
    (r'("(cluster_id|member_id|raft_term|ClusterID|MemberID|RaftTerm)" ?: ?)\d+', r"\1N"),
    (r" *\b[0-9a-f]{10,20}\b", " ID"),
    # etcd derives an id from the URL and the current second
    ("member ID already exist", "Peer URLs already exists"),
    (r"127\.0\.0\.1:\d+", "ADDRESS"),
    (r"took = .*|remaining\(\d{3,}s\)", "TIME"),
    (r"3\.\d\.\d+, [\d.]+ [kM]?B, (\w+, \w+), \d+, \d+, \d+", r"VERSION, SIZE, \1, INDEXES"),
]


class Session:
    """Records what etcdctl prints."""

    def __init__(self, url, folder):
        self.ctl, self.folder, self.record = Etcdctl(url).wait_ready(), folder, []

    def note(self, text):
        text = text.replace(self.folder, "FOLDER")
        for pattern, replacement in VARYING:
            text = re.sub(pattern, replacement, text, flags=re.M)
        self.record.append(text)

    def run(self, commands, stdin="", succeeds=True):
        """Commands are separated by semicolons.  Returns the words that the last one printed."""
        for command in commands.split(";"):
            ran = self.ctl.run(*shlex.split(command), stdin=stdin)
            assert (ran.returncode == 0) == succeeds, ran
            self.note(f"$ {command.strip()}\n{ran.stdout}{ran.stderr}status {ran.returncode}\n")
        return ran.stdout.split()

    def fail(self, commands, stdin=""):
        self.run(commands, stdin, succeeds=False)

    def follow(self, command, last, meanwhile=lambda: None):
        """For a command that does not end: records its output up to the line `last`."""
        with (
            tempfile.NamedTemporaryFile() as out,
            running([*self.ctl.command, *command.split()], stdout=out) as process,
        ):
            read = pathlib.Path(out.name).read_text
            wait_for(f"{command} prints {last}", lambda: read().endswith(f"\n{last}\n"))
            self.note(f"$ {command}\n{read()}")
            meanwhile()
            process.terminate()
            process.wait(HANG_S)


def keys(s):
    s.run("""put b 3; put a1 2; put a2 1; put c 0; put a1 5 --prev-kv; put a2 4 -w json;
        put a2 --ignore-value; get a1; get none; get a c; get a --prefix; get a2 --from-key;
        get '' --prefix --keys-only; get a --prefix --print-value-only; get a1 --rev=3;
        get a z --limit=2 -w json; get a1 --hex; get a1 -w fields; get a1 --consistency=s;
        get a z --order=DESCEND; get a z --sort-by=CREATE; get a z --sort-by=KEY --order=ASCEND;
        get a z --sort-by=MODIFY --order=DESCEND --limit=3; get a z --sort-by=VALUE;
        get a c --sort-by=VERSION""")
    s.fail("get a --rev=1000; put '' x; put none --ignore-value")
    for comparison in 'value("b") = "3"', 'mod("b") > "100"', 'create("none") = "0"':
        s.run("txn", f"{comparison}\n\nput t yes\nget a --prefix\n\ndel t\nget b\n\n")
    s.fail("txn", "\nput t 1\nput t 2\n\n\n")
    s.run("del none; del a --prefix --prev-kv; del b c -w json; del c --from-key; put a1 end")


def watches(s):
    for words in "a1 --rev=1", "a --prefix --rev=4 --prev-kv", "a z --rev=2":
        s.follow(f"watch {words}", "end")
    s.run("compaction 5; get a1 --rev=5")
    s.fail("get a1 --rev=4; watch a1 --rev=2; compaction 4; compaction 1000")


def leases(s):
    lease = s.run("lease grant 5000")[1]
    s.run(f"""put l 1 --lease={lease}; put l 2 --ignore-lease; lease timetolive {lease} --keys;
        lease list; lease keep-alive --once {lease}; lease revoke {lease}; get l;
        lease timetolive {lease}""")
    s.fail(f"lease revoke {lease}; put l 1 --lease={lease}; lease keep-alive --once {lease}")


def locks(s):
    s.run("lock --ttl=600 m printenv ETCD_LOCK_KEY ETCD_LOCK_REV; get m --prefix")
    s.follow("elect e first", "first", lambda: s.follow("elect --listen e", "first"))
    s.run("get e --prefix -w json")


def maintenance(s):
    wait_for("the member has a name", lambda: "node1" in s.ctl("member", "list"))
    own = s.run("member list")[0].rstrip(",")
    s.run(f"""endpoint status; endpoint health; endpoint health --cluster; alarm list; alarm disarm;
        defrag; snapshot save {s.folder}/snapshot; move-leader {own}""")
    s.fail(f"member remove 1; member promote 1; member promote {own}; move-leader 1")
    s.fail("member add x --peer-urls=nonsense; member update 1 --peer-urls=http://127.0.0.1:1")
    add = "member add x --learner --peer-urls=http://127.0.0.1:1"
    added = s.ctl(*add.split())
    for text in added, s.ctl("member", "list"):  # members are in the order of their ids
        s.note(" ".join(sorted(re.split(r'[\s,"]+', re.sub(r"[0-9a-f]{10,}", "ID", text)))) + "\n")
    new = added.split()[1]
    s.fail(f"{add}; member promote {new}")
    s.run(f"member update {new} --peer-urls=http://127.0.0.1:1; member remove {new}; member list")


def record(url):
    with tempfile.TemporaryDirectory() as folder:
        session = Session(url, folder)
        for part in keys, watches, leases, locks, maintenance:
            part(session)
    return session.record


class SameOutput(unittest.TestCase):
    maxDiff = None

    def test_etcdctl_prints_the_same_as_with_etcd(self):
        with real_etcd() as url, single_node() as node, concurrent.futures.ThreadPoolExecutor() as pool:
            theirs, ours = pool.map(record, [url, node.url])
            self.assertEqual("".join(theirs), "".join(ours))
        print(f"{len(ours)} commands printed the same")

    def test_etcdctl_and_rest_wait_for_each_others_locks(self):
        with (
            single_node() as node,
            node.client() as db,
            db.lock("jobs", ttl=600) as first,
            running(
                [*Etcdctl(node.url).command, "lock", "--ttl=600", "jobs"], stdout=subprocess.PIPE, text=True
            ) as second,
        ):
            wait_for("etcdctl watches the holder", lambda: db.request("GET", "/stats")["state"]["watches"])
            first.release()
            self.assertEqual(second.stdout.readline().strip(), db.request("GET", "/locks/jobs")["key"])
            self.assertEqual(node.request("POST", "/locks/jobs").code(), "locked")


if __name__ == "__main__":
    main()
