"""A pull changes the content of its own files, and nothing else."""

import json
import os
import pwd
import struct
import subprocess
import threading
import unittest
from collections.abc import Mapping
from pathlib import Path

from pulled_files import ACL, DEFAULT_ACL, acl_of, as_any_user, attributes_of, let_read, needs_root, set_attribute
from test_folders import KEY_MAX, RECORD, Folders, files_of, fill, mode_of, proxy

from support.cluster import HANG_S, PROGRAM, main
from support.commands import Program, run
from support.volume import succeeds


class Pulls(Folders):
    def pulled(self, keys: Mapping[str, bytes], then: Mapping[str, bytes]) -> None:
        """Pulls `keys`, and then replaces them in the cluster."""
        self.put(keys)
        self.pull()
        self.db.delete_prefix(self.prefix)
        self.put(then)

    def chattr(self, flag: str, path: Path) -> None:
        if not succeeds("chattr", "+" + flag, str(path)):
            self.skipTest("chattr does not work here")
        self.addCleanup(succeeds, "chattr", "-" + flag, str(path))


class Record(Pulls):
    def test_delete_removes_what_was_written_or_found_equal_and_names_the_rest(self) -> None:
        fill(self.target, {"equal": b"1", "tls.key": b"", "sub/local": b"", "other/x": b""})
        self.pulled({"equal": b"1", "sub/written": b""}, {"new": b""})
        for flags in ["--dry-run"], []:
            ran = self.pull("--delete", *flags)
            self.assertIn(" 2, kept 3 foreign files", ran.stdout)
            for name in "tls.key", "sub/local", "other":
                self.assertIn(f'keeping "{self.target / name}"', ran.stderr)
        self.assertEqual(set(files_of(self.target)), {"new", "tls.key", "sub/local", "other/x"})
        self.assertEqual(json.loads(self.pull("--delete", "--check", "--output=json").stdout)["kept"], 3)
        self.assertEqual(self.pull().stderr, "")

    def test_twenty_foreign_files_are_named_and_a_preview_names_all(self) -> None:
        self.put({"a": b""})
        fill(self.target, {str(i): b"" for i in range(20)})
        self.assertNotIn(" more;", self.pull("--delete").stderr)
        fill(self.target, {"20": b""})
        self.assertIn("keeping 1 more;", self.pull("--delete").stderr)
        self.assertEqual(self.pull("--delete", "--check").stderr.count("which no pull"), 21)

    def test_a_folder_without_a_record_gets_one_even_if_nothing_differs(self) -> None:
        self.put({"a": b"", "b": b""})
        fill(self.target, {"a": b"", "b": b"", "stale": b""})
        self.pull("--delete", "--check")
        self.assertFalse((self.target / RECORD).exists())
        self.target.chmod(0o500)
        self.assertIn("cannot update", self.pull("--delete", preexec_fn=as_any_user).stderr)
        self.target.chmod(0o700)
        self.assertIn("nothing to change", self.pull("--delete").stdout)
        inode = (self.target / RECORD).stat().st_ino
        self.pull("--delete")
        self.assertEqual((self.target / RECORD).stat().st_ino, inode)
        self.db.delete(self.prefix + "b")
        self.pull("--delete")
        self.assertEqual(set(files_of(self.target)), {"a", "stale"})

    def test_a_name_is_foreign_again_once_its_file_has_gone(self) -> None:
        self.pulled({"by-hand": b"", "by-pull": b""}, {"a": b""})
        (self.target / "by-hand").unlink()
        self.pull("--delete")
        fill(self.target, {"by-hand": b"", "by-pull": b""})
        self.assertIn("kept 2", self.pull("--delete").stdout)

    def test_a_file_that_somebody_else_has_written_since_is_foreign(self) -> None:
        self.pulled({"replaced": b"pull", "edited": b"pull", "stale": b"pull"}, {"a": b""})
        (self.target / "replaced").unlink()
        fill(self.target, {"replaced": b"hand", "edited": b"by hand"})
        os.utime(self.target / "replaced", (1, 1))  # The clock of the file system may not have ticked.
        self.pull()
        self.assertIn("deleted 1, kept 2", self.pull("--delete").stdout)
        self.assertEqual(set(files_of(self.target)), {"a", "replaced", "edited"})

    def test_a_key_that_replaces_a_foreign_file_says_so(self) -> None:
        self.pulled({"a": b"1"}, {"a": b"2", "tls.key": b"stored"})
        fill(self.target, {"tls.key": b"local"})
        for flags in ["--dry-run"], []:
            self.assertRegex(self.pull(*flags).stderr, 'replace 1 file whose content no pull .*/tls.key"')

    @unittest.skipUnless(succeeds("strace", "true"), "needs strace")
    def test_a_killed_pull_claims_only_what_it_has_written(self) -> None:
        self.pulled({"own": b"old"}, {"own": b"new", "tls.key": b"stored"})
        fill(self.target, {"tls.key": b"local"})
        after_the_record = "strace", "--trace=/^renameat", "--inject=/^renameat:signal=KILL:when=2"
        command = *after_the_record, PROGRAM, "pull", self.prefix, self.target, self.where, "--timeout=60s"
        subprocess.run(command, capture_output=True, timeout=HANG_S, check=False)
        self.assertIn("tls.key", (self.target / RECORD).read_text())
        self.db.delete_prefix(self.prefix)
        self.pull("--delete", "--yes")
        self.assertEqual(files_of(self.target), {"tls.key": b"local"})

    def test_two_prefixes_share_a_folder_and_the_last_one_has_the_name(self) -> None:
        other = self.prefix[:-1] + " 100%\n/"
        self.pulled({"mine": b"", "shared": b"first"}, {})
        for name in "theirs", "shared":
            self.db.put(other + name, b"second")
        self.command("pull", other, self.target, "--delete")
        self.assertEqual(set(files_of(self.target)), {"mine", "shared", "theirs"})
        self.pull("--delete", "--yes")
        self.assertEqual(files_of(self.target), {"shared": b"second", "theirs": b"second"})
        self.db.delete_prefix(other)
        self.command("pull", other, self.target, "--delete", "--yes")
        self.assertEqual(os.listdir(self.target), [])

    def test_the_longest_prefix_fits_the_record(self) -> None:
        self.prefix = "%" * (KEY_MAX - 2) + "/"
        self.pulled({"a": b""}, {"b": b""})
        self.assertIn("deleted 1", self.pull("--delete").stdout)

    def test_a_damaged_record_is_refused(self) -> None:
        self.pulled({"a": b""}, {"b": b""})
        fill(self.home, {"outside": b""})
        record, head = self.target / RECORD, f"prefix {self.prefix}\n"
        names = "../outside", "%2E%2E/outside", f"{self.home}/outside", ".git/config", "a%00", "a/", "%", "x" * 256
        lines = "file a 1", "file a\n", "remove a\n", "\n", "\0\n", "prefix a\n", "file " + "x" * 4 * KEY_MAX + "\n"
        for text in *(f"{head}file {name} 1\n" for name in names), *(head + line for line in lines), "file a 1\n":
            record.write_text(text)
            self.refused(self.pull, "cannot read .*pulled.: .*if you remove that file", "--delete")
        for make in os.mkfifo, lambda path: path.symlink_to("../outside"):
            record.unlink()
            make(record)
            self.refused(self.pull, "cannot read .*pulled", "--delete")
        record.unlink()
        self.assertIn("deleted 0, kept 1", self.pull("--delete").stdout)

    def test_only_those_who_may_write_to_the_folder_read_the_record(self) -> None:
        self.target.mkdir()
        for folder, record in {0o755: 0o600, 0o770: 0o640, 0o777: 0o644, 0o1777: 0o600}.items():
            self.target.chmod(folder)
            self.put({str(folder): b""})
            self.pull("--permissions=644")
            self.assertEqual(mode_of(self.target / RECORD), record)

    @needs_root
    def test_the_record_follows_the_acl_of_its_folder_whoever_pulls(self) -> None:
        self.target.mkdir()
        set_attribute(self.target, ACL, acl_of(owner=7, users={0: 7, 1002: 5}, group=1, mask=7))
        os.chown(self.target, 1000, 2000)
        self.put({"a": b""})
        self.pull(preexec_fn=as_any_user)
        expected = acl_of(owner=4, users={1000: 4, 0: 4, 1002: 0}, group=0, mask=4, groups={2000: 0})
        self.assertEqual(os.getxattr(self.target / RECORD, ACL), expected)

    def test_only_delete_needs_to_read_the_record(self) -> None:
        self.pulled({"a": b"1"}, {"a": b"2"})
        (self.target / RECORD).chmod(0)
        self.refused(self.pull, "Permission denied.*without --delete", "--delete", preexec_fn=as_any_user)
        self.pull(preexec_fn=as_any_user)
        self.pull("--check", preexec_fn=as_any_user)
        self.assertEqual((files_of(self.target), mode_of(self.target / RECORD)), ({"a": b"2"}, 0))

    def test_only_folders_that_a_pull_has_made_go_when_they_are_empty(self) -> None:
        (self.target / "given").mkdir(parents=True)
        self.pulled({"given/made/a": b"", "made/deep/a": b"", "refilled/a": b""}, {"refilled/b": b""})
        (self.target / "refilled").chmod(0o755)
        self.pull("--delete")
        self.assertEqual(sorted(os.listdir(self.target)), [RECORD, "given", "refilled"])
        self.assertEqual((os.listdir(self.target / "given"), mode_of(self.target / "refilled")), ([], 0o755))

    def test_a_foreign_file_never_makes_way_for_a_key(self) -> None:
        for key, file in ("a/b", "a"), ("c", "c/d/e"):
            self.put({key: b""})
            fill(self.target, {file: b""})
            self.refused(self.pull, f"the foreign file .*/{file}. is in the way", "--delete", "--yes")
            self.db.delete(self.prefix + key)

    def test_a_closed_folder_stops_only_a_pull_that_must_change_it(self) -> None:
        fill(self.target, {"lost+found/x": b""})
        self.pulled({"closed/a": b""}, {"b": b""})
        for name in "lost+found", "closed":
            (self.target / name).chmod(0)
        self.addCleanup(succeeds, "chmod", "-R", "u+rwx", str(self.target))
        self.pull(preexec_fn=as_any_user)
        self.refused(self.pull, "cannot delete .*closed/a.: Permission denied", "--delete", preexec_fn=as_any_user)
        (self.target / "closed").chmod(0o700)
        self.assertIn("deleted 1, kept 1", self.pull("--delete", preexec_fn=as_any_user).stdout)

    def test_a_slow_pull_into_a_missing_folder_does_not_undo_a_later_one(self) -> None:
        self.put({"a": b"old"})
        has_read, may_continue = threading.Event(), threading.Event()
        with proxy(self.node, before_answer=lambda: (has_read.set(), may_continue.wait(HANG_S))) as where:
            slow = Program(None, PROGRAM, "pull", self.prefix, self.target, where, "--timeout=10m")
            self.addCleanup(slow.end)
            self.assertTrue(has_read.wait(HANG_S))
            self.put({"a": b"new"})
            self.pull()
            may_continue.set()
            self.assertEqual(slow.wait_end(), 0)
        self.assertEqual(files_of(self.target), {"a": b"new"})


class Attributes(Pulls):
    def replace(self, *names: str) -> list[Path]:
        self.put(dict.fromkeys(names, b"new"))
        fill(self.target, dict.fromkeys(names, b"old"))
        return [self.target / name for name in names]

    def test_a_replaced_file_keeps_its_permissions_and_owner_but_not_setuid(self) -> None:
        modes = 0o400, 0o640, 0o644, 0o755, 0o6755
        owner = (12345, 23456) if os.geteuid() == 0 else (os.geteuid(), os.getegid())
        paths = self.replace(*map(str, modes))
        for path, mode in zip(paths, modes, strict=True):
            os.chown(path, *owner)
            path.chmod(mode)
        self.assertNotIn("could not keep", self.pull().stderr)
        self.assertEqual([mode_of(path) for path in paths], [mode & 0o777 for mode in modes])
        self.assertEqual({attributes_of(path).owner for path in paths}, {owner})

    def test_it_keeps_its_acl_and_inherits_none(self) -> None:
        paths = with_acl, without_acl = self.replace("with", "without")
        set_attribute(with_acl, "user.note", b"\0")
        let_read(with_acl, 1001)
        with_acl.chmod(0o440)
        without_acl.chmod(0o640)
        let_read(self.target, 1002, DEFAULT_ACL)
        before = [attributes_of(path) for path in paths]
        self.pull(preexec_fn=as_any_user)
        self.assertEqual([attributes_of(path) for path in paths], before)
        self.pull("--permissions=600")
        self.assertEqual([mode_of(path) for path in paths], [0o600, 0o600])
        self.assertEqual(attributes_of(with_acl).extended.keys(), before[0].extended.keys())

    def test_it_keeps_its_flags_and_another_hard_link_keeps_the_content(self) -> None:
        (path,) = self.replace("a")
        self.chattr("d", path)
        os.link(path, self.target / "link")
        self.pull("--delete")
        self.assertIn("d", subprocess.check_output(["lsattr", path], text=True).split()[0])
        self.assertEqual(files_of(self.target), {"a": b"new", "link": b"old"})

    @needs_root
    def test_capabilities_go_and_an_attribute_that_cannot_be_kept_is_refused(self) -> None:
        _, path = self.replace("a", "b")
        set_attribute(path, "security.capability", struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0))
        set_attribute(path, "security.label", b"secret")
        self.refused(self.pull, "b.: cannot keep its attribute security.label", preexec_fn=as_any_user)
        self.pull()
        self.assertEqual({"security.capability", "security.label"} & set(os.listxattr(path)), {"security.label"})

    @needs_root
    def test_another_owner_is_refused_only_if_access_would_change(self) -> None:
        nobody, us, stranger = pwd.getpwnam("nobody"), 12345, 23456
        fill(self.target, {}).chmod(0o777)
        if not succeeds("setpriv", f"--reuid={us}", "--clear-groups", f"--regid={us}", PROGRAM, "--version"):
            self.skipTest("other users cannot run the program")
        for user, group, mode, has_acl, is_accepted in (
            (0, 0, 0o644, False, True),
            (0, 0, 0o664, False, False),  # our group would write
            (0, nobody.pw_gid, 0o640, False, True),
            (nobody.pw_uid, nobody.pw_gid, 0o660, False, True),
            (nobody.pw_uid, nobody.pw_gid, 0o640, False, False),  # nobody could no longer write
            (stranger, nobody.pw_gid, 0o660, False, False),  # it is not in the group
            (stranger, stranger, 0o666, False, True),
            (us, stranger, 0o600, False, True),
            (us, stranger, 0o640, False, False),
            (us, stranger, 0o644, True, False),
        ):
            with self.subTest(user=user, group=group, mode=oct(mode)):
                (self.target / "a").unlink(missing_ok=True)
                (path,) = self.replace("a")
                os.chown(path, user, group)
                if has_acl:
                    let_read(path, 1001)
                path.chmod(mode)
                identity = {"user": us, "group": us, "extra_groups": [nobody.pw_gid]}
                ran = run("pull", self.prefix, ".", self.where, "--timeout=60s", cwd=self.target, **identity)
                self.assertIn("nobody gains or loses" if is_accepted else "would gain or lose access", ran.stderr)
                self.assertEqual((ran.returncode, path.read_bytes()), (0, b"new") if is_accepted else (2, b"old"))
                self.assertEqual(mode_of(path), mode)


@needs_root
class Obstacles(Pulls):
    """Each is found before the file `a` changes."""

    def setUp(self) -> None:
        super().setUp()
        old = dict.fromkeys(["a", "deleted", "replaced", "sub/x", "was-folder/x"], b"old")
        self.pulled(old, {"sub/x": b"old"} | dict.fromkeys(["a", "replaced", "sub/y", "was-folder"], b"new"))

    def test_a_mount_point(self) -> None:
        if not succeeds("unshare", "--mount", "true"):
            self.skipTest("cannot mount here")
        for name in "deleted", "replaced", "was-folder":
            script = f'mount --bind {name} {name} && exec "$@"'
            pull = os.path.abspath(PROGRAM), "pull", self.prefix, ".", "--delete", self.where, "--timeout=60s"
            command = "unshare", "--mount", "sh", "-c", script, "sh", *pull
            ran = subprocess.run(command, cwd=self.target, capture_output=True, text=True, timeout=HANG_S, check=False)
            self.assertRegex(ran.stderr, f"{name}.: .*it is a mount point.*nothing was changed")
            self.assertEqual(set(files_of(self.target).values()), {b"old"})

    def test_an_immutable_file_and_an_append_only_folder(self) -> None:
        for flag, name in ("i", "deleted"), ("i", "replaced"), ("a", "sub"), ("a", "."):
            self.chattr(flag, self.target / name)
            self.refused(self.pull, "(chattr|append-only).*nothing was changed", "--delete")
            succeeds("chattr", "-" + flag, str(self.target / name))

    def test_a_file_or_a_record_of_another_user_in_a_sticky_folder(self) -> None:
        os.chown(self.target, 12345, 12345)
        self.target.chmod(0o1777)
        for name in "deleted", "replaced", "was-folder", RECORD:
            os.chown(self.target / name, 23456, 23456)
            (self.target / name).chmod(0o777)
            self.refused(self.pull, f"{name}.: .*sticky folder", "--delete", preexec_fn=as_any_user)
            os.chown(self.target / name, 0, 0)
        self.pull("--delete", preexec_fn=as_any_user)


if __name__ == "__main__":
    main()
