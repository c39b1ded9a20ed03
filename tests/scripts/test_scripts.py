#!/usr/bin/env python3
"""What the scripts do before they build: ask, refuse services, and cope with the user's tree."""

import fcntl
import glob
import os
import pty
import shutil
import subprocess
import tempfile
import unittest

from support import ram_disk

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BUILD = os.environ.get("top_builddir", ".")
NOBODY = 65534
# Creating a dependency file for each source takes half of configure's time.  Only the test's last build has these
# files.
NO_DEPENDENCIES = "--disable-dependency-tracking"


class InACopy(unittest.TestCase):
    def setUp(self):
        folder = tempfile.mkdtemp(prefix="holdfast-test-")
        self.addCleanup(shutil.rmtree, folder)
        os.chmod(folder, 0o755)
        self.top = f"{folder}/a path with spaces"

    def copy(self, *names):
        os.makedirs(self.top)
        subprocess.run(["cp", "-R", *names, self.top], cwd=TOP, check=True)
        subprocess.run(["chmod", "-R", "u+w,a+rX", self.top], check=True)

    def shell(self, command, *flags, status=0, stdin=subprocess.DEVNULL, **options):
        """The output of a command that runs with scripts/lib.sh, as in a script with these flags."""
        clean = {name: value for name, value in os.environ.items() if name in ("PATH", "HOME")}
        ran = subprocess.run(
            ["bash", "-euc", f". scripts/lib.sh; {command}", "script", *flags],
            cwd=self.top,
            env=clean,
            stdin=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=1800,
            check=False,
            **options,
        )
        self.assertEqual(ran.returncode, status, ran.stdout)
        return ran.stdout


class Packages(InACopy):
    def setUp(self):
        super().setUp()
        self.copy("scripts")
        self.user = {"user": NOBODY} if os.geteuid() == 0 else {}

    def test_on_a_terminal_only_yes_confirms_the_installation(self):
        for answer, status in (b"y\n", 0), (b"n\n", 1), (b"\n", 1):
            keyboard, terminal = pty.openpty()
            self.addCleanup(os.close, keyboard)
            self.addCleanup(os.close, terminal)
            os.write(keyboard, answer)
            self.assertIn("install them?", self.shell("confirm 'install them'", stdin=terminal, status=status))

    def test_without_a_terminal_installation_needs_the_confirmation_flag(self):
        self.assertIn("--yes", self.shell("confirm 'install them'", status=1, **self.user))
        self.assertEqual(self.shell('confirm x; echo "$@"', "a", "--yes", "b", **self.user), "a b\n")

    def test_clang_stands_in_for_an_old_gcc_or_the_script_says_that_it_cannot(self):
        self.shell("echo 'echo 15.2' >old; echo 'echo 16' >new; chmod +x old new")
        self.assertEqual(self.shell("HOLDFAST_GCC=./old compiler"), "clang-22\n")
        self.assertIn("x needs GCC 16", self.shell("HOLDFAST_GCC=./old need_gcc x", status=1))
        self.assertEqual(self.shell("HOLDFAST_GCC=./new; need_gcc x; compiler"), "./new\n")

    @unittest.skipUnless(shutil.which("apt-get"), "only for Debian")
    def test_there_is_no_prompt_if_no_package_is_missing(self):
        with open(f"{self.top}/scripts/packages", "w", encoding="utf-8") as file:
            file.write("a,b install bash (>= 4), dpkg\nb unpack bash bin/bash\nc install missing\n")
        self.assertEqual(self.shell("provide b", **self.user), "")

    @unittest.skipUnless(shutil.which("dpkg-deb"), "only for Debian")
    def test_packages_that_enable_a_service_are_found(self):
        os.mkdir(f"{self.top}/archives")
        for name, postinst in {
            "a-library": "ldconfig",
            "a-unit": "deb-systemd-helper enable 'a.service'",
            "an-init-script": "update-rc.d a defaults >/dev/null",
        }.items():
            self.shell(f"""mkdir -p -m 755 {name}/DEBIAN; cd {name}/DEBIAN
                printf 'Package: {name}\\nVersion: 1\\nArchitecture: all\\n' >control
                echo "{postinst}" >postinst; chmod 755 postinst
                dpkg-deb --build .. ../../archives/{name}_1_all.deb""")
        self.assertEqual(sorted(self.shell("apt=.; packages_with_services").split()), ["a-unit", "an-init-script"])


class Building(InACopy):
    def copy_most_objects(self):
        """Saves most of the compiling, if the tests run in the plain build of scripts/check.  The objects of another
        build may need a sanitizer's library.  One source in each folder, all generated sources and libholdfast are left
        for make to compile, so each rule of the Makefile still runs in this awkward path."""
        if os.path.basename(BUILD) not in ("build", "build-gcc") or not os.path.exists(f"{BUILD}/configured-with"):
            return
        for folder in glob.glob("src/**/", root_dir=self.top, recursive=True):
            # Automake's objects depend on these two files, so make would rebuild an object that is older.
            self.shell(f"mkdir -p {folder}.deps && touch {folder}.dirstamp {folder}.deps/.dirstamp")
            for source in sorted(glob.glob(f"{folder}*.c", root_dir=self.top))[1:]:
                name = source.removesuffix(".c") + ".o"
                if os.path.exists(f"{BUILD}/{name}"):
                    shutil.copyfile(f"{BUILD}/{name}", f"{self.top}/{name}")

    def test_the_scripts_work_after_a_manual_build(self):
        self.copy("autogen.sh", "configure.ac", "Makefile.am", "include", "scripts", "src", "tests")
        self.shell(
            "./autogen.sh && mkdir other && printf '#define MDB_VERSION_%s\\n' 'MAJOR 1' 'MINOR 0' 'PATCH 0'"
            " >other/lmdb.h"
        )
        self.assertIn("needs a release of LMDB 0.9", self.shell("./configure CPPFLAGS=-Iother", status=1))
        self.assertIn(
            "needs a 64-bit machine",
            self.shell("./configure CPPFLAGS='-U__SIZEOF_POINTER__ -D__SIZEOF_POINTER__=4'", status=1),
        )
        too_old = "-U__GNUC__ -D__GNUC__=15 -U__clang_major__ -D__clang_major__=21"
        self.assertIn("needs GCC 16 or Clang 22", self.shell(f"./configure CPPFLAGS='{too_old}'", status=1))
        self.shell(f"./configure --disable-hardening {NO_DEPENDENCIES} CFLAGS=-O0")
        self.copy_most_objects()
        self.shell("scripts/demo --nodes=0", status=2)  # builds the program
        with open(f"{TOP}/scripts/demo", "rb") as script, ram_disk.used():
            fcntl.flock(script, fcntl.LOCK_EX)  # test_demo.py needs the same ports
            self.shell(f"TMPDIR={tempfile.gettempdir()} HOLDFAST_ELECTION_TIMEOUT=2s-3s scripts/demo --tour")
        self.assertTrue(os.path.exists(f"{self.top}/holdfast"))

        # A libevent that accepts a line break in a header, as before the security fixes.
        self.shell("echo 'int evhttp_add_header(void) { return 0; }' | gcc -x c -c -o other/unfixed.o -")
        unfixed = "configure_in build EVENT_LIBS='../other/unfixed.o -levent'"
        self.assertIn("--disable-libevent-check", self.shell(unfixed, "--yes", status=1))
        self.assertIn("CVE-2026-63385", self.shell("grep ^CVE build/config.log"))
        self.assertIn(
            "WARNING", self.shell(f"HOLDFAST_CONFIGURE_FLAGS='--disable-libevent-check {NO_DEPENDENCIES}' {unfixed}")
        )
        self.shell("configure_in build && make -C build libraft.a", "--yes")


if __name__ == "__main__":
    unittest.main(verbosity=2)
