#!/usr/bin/env python3
"""Each structural check detects the violations that it exists for."""

import os
import subprocess
import tempfile
import unittest

import circles
import doc_commands
import doc_paths
import file_names
import generated_pages
import includes
import libc_names
import listed
import lmdb_layout
import log_members
import names
import purity
import rejoin_advice
import size
import sources
import uses


class Tree:
    """A small source tree that lives for one test."""

    def __init__(self, **contents):
        self.folder = tempfile.TemporaryDirectory()
        self.top = self.folder.name
        for path, text in contents.items():
            self.write(path, text)

    def write(self, path, text):
        whole = os.path.join(self.top, path)
        os.makedirs(os.path.dirname(whole), exist_ok=True)
        with open(whole, "w", encoding="utf-8") as file:
            file.write(text)


def layers():
    folders = "storage", "storage/lmdb", "storage/files", "raft", "base"
    return Tree(
        **{
            "docs/ARCHITECTURE.md": "".join(f"| `src/{folder}` | what it does |\n" for folder in folders),
            "src/base/.may_include": "libc\n",
            "src/base/err.h": "#include <stddef.h>\n",
            "src/raft/.may_include": "libc-pure\n",
            "src/raft/raft.c": "#include <raft/raft.h>\n#include <stdint.h>\n",
            "src/storage/.may_include": "src/base/... src/raft lmdb.h libc\nnot base/clock.h\n",
            "src/storage/lmdb/env.c": (
                "#include <storage/files/sync.h>\n#include <storage/storage.h>\n#include <lmdb.h>\n"
            ),
            "src/storage/files/sync.h": "#include <base/encoding/hex.h>\n#include <raft/raft.h>\n",
        }
    )


class Includes(unittest.TestCase):
    def expect(self, path, text, *words):
        tree = layers()
        tree.write(path, text)
        found = includes.check(tree.top)[0]
        self.assertTrue(found)
        for word in words:
            self.assertIn(word, found[0])

    def test_a_valid_source_tree_passes(self):
        tree = layers()
        self.assertEqual(includes.check(tree.top)[0], [])

    def test_an_include_of_a_higher_layer_is_reported(self):
        self.expect("src/base/b.c", "#include <storage/storage.h>\n", "src/base/b.c:1", "src/base is below src/storage")

    def test_a_rule_cannot_allow_a_higher_layer(self):
        tree = layers()
        tree.write("src/base/.may_include", "src/storage libc\n")
        tree.write("src/base/b.c", "#include <storage/storage.h>\n")
        self.assertEqual(len(includes.check(tree.top)[0]), 1)

    def test_an_include_of_a_higher_subfolder_is_reported(self):
        self.expect(
            "src/storage/files/f.c", "#include <storage/lmdb/env.h>\n", "src/storage/files is below src/storage/lmdb"
        )

    def test_a_subfolder_may_include_only_the_named_headers_of_its_layer(self):
        for named, count in ("storage.h", 0), ("other.h", 1):
            tree = layers()
            tree.write("src/storage/.may_include", f"src/base/... src/raft lmdb.h\nbelow {named}\n")
            self.assertEqual(len(includes.check(tree.top)[0]), count)

    def test_what_the_rules_do_not_allow_is_reported(self):
        self.expect("src/base/b.c", "  # include <lmdb.h>\n", "src/base may not include <lmdb.h>")
        self.expect("src/raft/r.c", "#include <stdio.h>\n", "src/raft may not include <stdio.h>")
        self.expect("src/storage/s.c", "#include <base/clock.h>\n", "<base/clock.h>")
        self.expect("src/storage/s.c", "#include <raft/inner/state.h>\n", "<raft/inner/state.h>")

    def test_an_include_without_its_layer_is_reported(self):
        for include in '"err.h"', '"../raft/raft.h"', "<base/../raft/raft.h>":
            self.expect("src/base/b.c", f"#include {include}\n", "path below src")

    def test_a_folder_outside_the_tables_is_reported(self):
        self.expect("src/new/n.c", "", "src/new", "ARCHITECTURE.md")
        self.expect("src/storage/new/n.c", "", "src/storage/new", "ARCHITECTURE.md")


class Uses(unittest.TestCase):
    FILES = {
        "src/base/.may_include": "",
        "src/base/inner.h": "/* x */\nstruct inner {\n    int depth;\n};\nvoid inner_run(void);\n",
        "src/base/outer.h": "/* x */\n#include <base/inner.h>\n\nvoid outer_run(struct inner inner);\n",
    }

    def tree(self, body):
        return Tree(
            **self.FILES, **{"src/base/f.c": "/* x */\n#include <base/outer.h>\n\nvoid f(void)\n{\n" + body + "}\n"}
        )

    def test_a_header_that_arrives_only_through_another_is_reported_and_added(self):
        tree = self.tree("    outer_run(x);\n    inner_run();\n")
        self.assertEqual(
            uses.check(tree.top, fixes=True)[0], ["src/base/f.c: uses <base/inner.h>, and must include it"]
        )
        self.assertEqual(uses.check(tree.top)[0], [])

    def test_an_unused_header_is_reported(self):
        tree = self.tree("    /* outer_run() */\n")
        self.assertEqual(uses.check(tree.top)[0], ["src/base/f.c: includes <base/outer.h>, and uses nothing of it"])


class Size(unittest.TestCase):
    def complaints(self, text):
        tree = Tree(**{"src/base/f.c": text})
        return size.check(tree.top)[0]

    @staticmethod
    def function(lines):
        return "static int\nlong_one(void)\n{\n" + "    x();\n" * lines + "}\n"

    def test_a_function_of_70_lines_is_allowed(self):
        self.assertEqual(self.complaints(self.function(70) * 10), [])

    def test_a_function_of_71_lines_is_reported(self):
        found = self.complaints("int a;\n" + self.function(71))
        self.assertEqual(len(found), 1, found)
        self.assertIn("src/base/f.c:4: function long_one has 71 lines", found[0])
        self.assertIn("split it", found[0])

    def test_a_brace_in_a_comment_or_string_does_not_end_a_function(self):
        body = "/*\n}\n*/\n" + '    x("{");\n' * 71
        self.assertIn("71 lines", self.complaints("int f(void)\n{\n" + body + "}\n")[0])

    def test_array_initializers_are_not_functions(self):
        table = "static const int t[] = {\n" + "    1,\n" * 200 + "};\nstruct s {\n" + "    int a;\n" * 99
        self.assertEqual(self.complaints(table + "};\n"), [])

    def test_a_function_that_cannot_be_measured_is_reported(self):
        found = self.complaints("int f(void) {\n    return 1;\n}\n")
        self.assertEqual(len(found), 1, found)
        self.assertIn("opening brace", found[0])

    def test_a_line_of_101_columns_is_reported(self):
        self.assertEqual(self.complaints("a" * 100), [])
        self.assertIn("100 columns", self.complaints("a" * 101)[0])

    def test_comments_and_blank_lines_do_not_count(self):
        body = "    /* Why. */\n\n    x();\n" * 70
        self.assertEqual(self.complaints("int f(void)\n{\n" + body + "}\n"), [])


class Circles(unittest.TestCase):
    def complaints(self, **contents):
        tree = Tree(**{f"{name}.c": text for name, text in contents.items()})
        archive = os.path.join(tree.top, "libx.a")
        objects = []
        for name in contents:
            objects.append(os.path.join(tree.top, f"{name}.o"))
            subprocess.run(
                os.environ.get("CC", "cc").split()
                + ["-c", "-O0", "-o", objects[-1], os.path.join(tree.top, f"{name}.c")],
                check=True,
            )
        subprocess.run(["ar", "cr", archive] + objects, check=True)
        return circles.check([archive])

    def test_a_one_way_dependency_is_allowed(self):
        self.assertEqual(
            self.complaints(
                low="int low(void) { return 1; }\n", high="int low(void);\nint high(void) { return low(); }\n"
            ),
            [],
        )

    def test_a_dependency_cycle_of_three_files_is_reported(self):
        found = self.complaints(
            a="int b(void);\nint a(void) { return b(); }\n",
            b="int c(void);\nint b(void) { return c(); }\n",
            c="int a(void);\nint c(void) { return a(); }\n",
        )
        self.assertEqual(len(found), 1, found)
        for step in "a.c uses b of b.c", "b.c uses c of c.c", "c.c uses a of a.c":
            self.assertIn(step, found[0])


class Purity(unittest.TestCase):
    def complaints(self, text):
        tree = Tree(**{"f.c": text})
        archive = os.path.join(tree.top, "libx.a")
        compiler = os.environ.get("CC", "cc").split()
        subprocess.run(
            compiler + ["-c", "-O0", "-o", os.path.join(tree.top, "f.o"), os.path.join(tree.top, "f.c")], check=True
        )
        subprocess.run(["ar", "cr", archive, os.path.join(tree.top, "f.o")], check=True)
        return purity.check(archive)

    def test_the_raft_core_may_call_memory_functions_and_panic(self):
        self.assertEqual(
            self.complaints(
                "#include <string.h>\nvoid assert_failed(void);\nint n;\n"
                "void f(void *a, void *b) { memcpy(a, b, (size_t)n); assert_failed(); }\n"
            ),
            [],
        )

    def test_a_clock_call_in_the_raft_core_is_reported(self):
        found = self.complaints("#include <time.h>\nlong f(void) { return time(0); }\n")
        self.assertEqual(len(found), 1, found)
        self.assertIn("`time`", found[0])

    def test_an_allocation_in_the_raft_core_is_reported(self):
        self.assertEqual(len(self.complaints("#include <stdlib.h>\nvoid *f(void) { return malloc(9); }\n")), 1)


class Names(unittest.TestCase):
    @staticmethod
    def archive(tree, name, text):
        tree.write(name + ".c", text)
        path = os.path.join(tree.top, name)
        compiler = os.environ.get("CC", "cc").split()
        subprocess.run(compiler + ["-c", "-o", path + ".o", path + ".c"], check=True)
        subprocess.run(["ar", "cr", path + ".a", path + ".o"], check=True)
        return path + ".a"

    def test_a_symbol_defined_in_two_modules_is_reported(self):
        tree = Tree()
        one = self.archive(tree, "one", "int twice; static int once; int *f(void) { return &once; }")
        other = self.archive(tree, "other", "int twice; static int once; int *g(void) { return &once; }")
        found = names.check([one, other])
        self.assertEqual(len(found), 1, found)
        self.assertIn("`twice` is defined in one.a and other.a", found[0])


class FileNames(unittest.TestCase):
    @staticmethod
    def complaints(*paths):
        tree = Tree(**{f"src/{path}": "" for path in paths})
        return file_names.check(tree.top)[0]

    def test_a_duplicate_file_name_is_reported(self):
        found = self.complaints("gate/gate.c", "http/gate.c", "http/guard.c")
        self.assertEqual(len(found), 1, found)
        self.assertIn("gate.c is in gate and http", found[0])

    def test_a_file_name_may_repeat_only_in_its_listed_layers(self):
        self.assertEqual(self.complaints("api/rest/leases.c", "node/requests/leases/leases.c"), [])
        self.assertEqual(len(self.complaints("raft/leases.c", "node/requests/leases/leases.c")), 1)


class LibcNames(unittest.TestCase):
    def test_a_name_of_c23_is_reported(self):
        tree = Tree(
            **{"src/a.c": "/* call_once() */ bool unreachable;\nstatic void *call_once(void);\nops->unreachable(1);\n"}
        )
        found = libc_names.check(tree.top, ["src/a.c"])
        self.assertEqual(len(found), 1, found)
        self.assertRegex(found[0], "src/a.c:2: .* `call_once`")


class DocPaths(unittest.TestCase):
    @staticmethod
    def complaints(text):
        tree = Tree(
            **{
                "README.md": "## Try it, now",
                "src/node/core.c": "void step(void);",
                "docs/deep/PAGE.md": text,
                "tests/include.am": "TOOLS = %D%/sim/tool\n",
                "man/tool.1": ".Sh EXIT STATUS\n",
            }
        )
        return doc_paths.check(tree.top)[0]

    def test_existing_paths_and_links_are_accepted(self):
        self.assertEqual(
            self.complaints(
                "`src/node`, src/node/core.c. `node/core.c: step`, `src/*/*.c`, tests/sim/tool, "
                "/etc/other.sh, [a](../../README.md#try-it-now), [b](https://example.org/a.md), "
                "[c](../../man/tool.1#exit-status)"
            ),
            [],
        )

    def test_missing_paths_and_links_are_found(self):
        for text in (
            "`src/raft`",
            "see src/core.c.",
            "`gone.c`",
            "`src/*/*.h`",
            "tests/sim/gone",
            "`core.c: step, gone`",
            "[a](README.md)",
            "[a](gone.png)",
            "[a](../../README.md#gone)",
            "[a](#gone)",
            "[a](../../man/tool.1#gone)",
        ):
            found = self.complaints(f"\n{text}")
            self.assertEqual(len(found), 1, (text, found))
            self.assertIn("docs/deep/PAGE.md:2: ", found[0])


class DocCommands(unittest.TestCase):
    def test_commands_that_no_test_runs_are_found(self):
        page = "docs/etcd/a.md"
        text = "# One\n\n```sh\n# a comment\n```\n\n## Output\n\n```text\nok\n```\n\n## Two\n\n    indented\n"
        for files, exceptions, count in (
            ({"tests/a.py": f'PAGE, X = "{page}", 1\nfollow(PAGE, "One", "Two")'}, [], 0),
            ({"tests/a.sh": f'follow "{page}" "One"'}, [(page, "Two")], 0),
            ({"tests/a.py": f'assert not Page("{page}").unused()'}, [], 0),
            ({"tests/a.py": f'follow("{page}", "One")\nfollow("docs/etcd/b.md", "Two")'}, [], 1),
            ({"tests/a.py": f'follow("{page}", "One", "Two")', "README.md": text, "docs/new/b.md": text}, [], 4),
            ({"tests/a.py": f'follow("{page}", "One", "Two")'}, [(page, "Two"), (page, "Gone")], 2),
        ):
            tree = Tree(**{page: text, **files})
            self.assertEqual(len(doc_commands.check(tree.top, exceptions)[0]), count, files)


class Listed(unittest.TestCase):
    def test_a_stale_name_a_shared_log_or_an_untested_folder_is_reported(self):
        good = {
            "src/a/a.c": "",
            "tests/a/test_a.c": "",
            "tests/a/deep/test_b.py": "",
            "tests/a/include.am": "SLOW_TESTS += %D%/test_a.c %D%/deep/%\n",
        }
        for change, complaint in (
            ({}, None),
            ({"tests/a/include.am": "SLOW_TESTS += %D%/test_b.py\n"}, "no such test"),
            ({"tests/a/include.am": "SLOW_TESTS += %D%/gone/%\n"}, "no such test"),
            ({"tests/a/test_a.py": ""}, "two tests"),
            ({"src/b/b.c": ""}, "src/b has no quick test"),
        ):
            tree = Tree(**{**good, **change})
            found = listed.check(tree.top, ["tests/a/test_a.c"])[0]
            self.assertEqual([complaint in text for text in found], [True] if complaint else [])


class LogMembers(unittest.TestCase):
    def test_a_member_with_two_types_or_no_fixed_name_is_reported(self):
        for call, complaint in (
            ('log_warn("b, c", "n=%" PRIu64 " why=\\"a b\\"", f(1, 2))', None),
            ('log_info("b", "")', None),
            ('log_write(level, "b", "n=%016" PRIx64, 1)', "n is a number"),
            ('log_info("b", "n=%u%%", 1)', "n is a number"),
            ('log_error("b", "%s=%s", a, b)', "fixed names"),
            ('log_debug("b", pairs, 1)', "fixed names"),
            ('log_info("b", "node=%s", a)', "already has"),
            ('log_info("b", "n=%u n=%u", 1, 2)', "already has"),
        ):
            tree = Tree(**{"src/a.c": f'log_info("a", "n=%d", 1);\n{call};\n'})
            found = log_members.check(tree.top)[0]
            self.assertEqual([complaint in one for one in found], [True] if complaint else [], (call, found))


class LmdbLayout(unittest.TestCase):
    PAGE = "## Change to another LMDB\n\n| `a.c` | what it does |\n\n## Next\n\n| `b.c` | another table |\n"

    def complaints(self, path, text):
        tree = Tree(**{"docs/contributing/libraries.md": self.PAGE, f"src/storage/{path}": text})
        return lmdb_layout.check(tree.top)[0]

    def test_only_one_folder_may_go_beyond_the_interface(self):
        for line in (
            '#include "page_format.h"',
            "head = (void *)txn->txn;",
            "mdb_cursor_open(txn, 0, &cursor);",
            "mdb_stat(txn, 1, &stat);",
            "mdb_reader_list(env, parse, NULL);",
            "mincore(page, 1, &in);",
            "fallocate(fd, FALLOC_FL_PUNCH_HOLE, 0, 1);",
            'opendir("/proc/self/fd");',
            'open("lock.mdb", O_RDWR);',
            'dlsym(RTLD_NEXT, "fsync");',
            "pid_t getpid(void)",
        ):
            for path, count in ("lmdb_internals/a.c", 0), ("lmdb_internals/a.h", 1), ("lmdb/a.c", 1):
                self.assertEqual(len(self.complaints(path, line + "\n")), count, (path, line))

    def test_ordinary_code_passes(self):
        self.assertEqual(self.complaints("lmdb/a.c", "int lmdb_fd(MDB_env *env)\n{\n    return getpid();\n}\n"), [])

    def test_the_page_must_list_each_file_of_the_folder(self):
        self.assertIn("docs/contributing/libraries.md", self.complaints("lmdb_internals/b.c", "")[0])


class GeneratedPages(unittest.TestCase):
    def tree(self, path: str, old: str, new: str) -> Tree:
        """The real sources and pages, with one change."""
        g = generated_pages
        headers = sources.files(sources.TOP, ["src"], (".h",))
        paths = g.SERVER_PAGE, g.METRICS_PAGE, g.OPTIONS, g.METRIC_TABLES, g.OTHER_METRICS, g.ALERT_RULES, *headers
        paths += g.SITUATION_TABLE, g.SITUATION_PAGE
        texts = {name: g.read(sources.TOP, name) for name in paths}
        self.assertIn(old, texts[path])
        tree = Tree(**{**texts, path: texts[path].replace(old, new, 1)})
        self.addCleanup(tree.folder.cleanup)
        return tree

    def test_a_changed_source_is_reported_and_fix_copies_it(self) -> None:
        g = generated_pages
        for path, old, new, page, expected in (
            (g.OPTIONS, '"private key of --tls-cert"', '"a " "key"', g.SERVER_PAGE, "A key.\n"),
            (g.OPTIONS, '.fallback = "node1"', '.fallback = "n"', g.SERVER_PAGE, "Default: n.\n.Pp\nA name has"),
            (g.OPTIONS, ".max = HTTP_THREADS_MAX", ".max = 11 * VOTERS_MAX", g.SERVER_PAGE, "Maximum: 77.\n"),
            (g.OPTIONS, "AT(tls_key)", "AT(tls_key), .groups = OPTION_LIVE", g.SERVER_PAGE, "\ntls-key,\n"),
            (g.METRIC_TABLES, '"reads_total"', '"gets"', g.METRICS_PAGE, ".It Va holdfast_gets Pq counter\n"),
            (g.OTHER_METRICS, "1 on a witness.", "See --witness.", g.METRICS_PAGE, "See\n.Fl -witness .\n"),
            (g.ALERT_RULES, "for: 30s", "for: 9s", g.METRICS_PAGE, "(critical, after 9s)\n"),
            (
                g.SITUATION_TABLE,
                "stop the clients, and run",
                "--x or",
                g.SITUATION_PAGE,
                "| `--x` or holdfast doctor. |",
            ),
        ):
            with self.subTest(new=new):
                tree = self.tree(path, old, new)
                (complaint,) = g.check(tree.top)[0]
                self.assertIn(page, complaint)
                g.check(tree.top, fix=True)
                self.assertEqual(g.check(tree.top)[0], [])
                self.assertIn(expected, g.read(tree.top, page))

    def test_fix_refuses_to_leave_anything_out(self) -> None:
        g = generated_pages
        for path, old, new, expected in (
            (g.OPTIONS, '{ "witness"', '{ "arbiter"', "no longer has: witness"),
            (g.OPTIONS, '{ "tls-key"', '{ .name = "tls-key"', "write each row"),
            (g.OPTIONS, ".max = HTTP_THREADS_MAX", ".max = UNDEFINED", "write each limit"),
            (g.OTHER_METRICS, 'put_gauge(out, "holdfast_keys"', 'put_new(out, "holdfast_keys"', "holdfast_keys"),
            (g.ALERT_RULES, "    rules:\n", "    rules:\n      - alert: New\n", "New needs"),
            (g.METRICS_PAGE, "END alerts", "", "put back"),
        ):
            with self.subTest(new=new):
                tree = self.tree(path, old, new)
                (complaint,) = g.check(tree.top, fix=True)[0]
                self.assertIn(expected, complaint)


class RejoinAdvice(unittest.TestCase):
    def test_advice_is_found_across_literals_but_not_in_comments_or_the_table(self) -> None:
        advice = 'puts("move its data directory "\n     "away");'
        tree = Tree(**{"src/a.c": advice, "src/b.c": '/* "aside" */', rejoin_advice.TABLE: advice})
        self.addCleanup(tree.folder.cleanup)
        (complaint,) = rejoin_advice.check(tree.top)[0]
        self.assertIn("src/a.c:1:", complaint)


if __name__ == "__main__":
    unittest.main(verbosity=2)
