#!/usr/bin/env python3
"""The JavaScript client's types, its README and its npm package."""

import contextlib
import os
import pathlib
import re
import shutil
import tempfile
import unittest

from test_javascript import PACKAGE, run

from support import npm
from support.cluster import PROGRAM, Cluster, main
from support.guides import blocks

README = (PACKAGE / "README.md").read_text("utf-8")
JEST_TEST = """
    const holdfast = require("holdfast");
    test("the client works", async () => {
      const db = new holdfast.Client();
      await db.withLock("jest", {}, () => db.batch([holdfast.op.put("jest", Buffer.from("1"))]));
      expect((await db.get("jest")).text).toBe("1");
      await db.batch([holdfast.op.put("bytes", Buffer.from([0, 255]))]);
      expect([...(await db.batch([holdfast.op.get("bytes")])).results[0].item.value]).toEqual([0, 255]);
      await expect(db.put("jest", "2", { ifRevision: 0 })).rejects.toThrow(holdfast.ConditionFailedError);
      db.close();
    });"""


class Package(unittest.TestCase):
    def test_the_code_matches_its_declarations(self):
        run(npm.tsc(), "--project", PACKAGE)

    def test_the_packed_client_installs_and_the_readme_type_checks_and_runs(self):
        tsc = npm.tsc()
        version = run(PROGRAM, "--version").split()[1]
        program = "\n".join(re.findall(r"(?s)```js\n(.*?)```", README))
        mistakes = """
            const { results: [got, sum] } = await db.batch([op.get("a"), op.add("n")]);
            const typed: [string | undefined, bigint] = [got.item?.text, sum.value];
            const done = await db.txn({ then: [op.add("n")], else: [op.get("n")] });
            const branch: bigint | string | undefined =
                done.succeeded ? done.results[0].value : done.results[0].item?.text;
            // @ts-expect-error It is not known which branch has run.
            done.results[0].value;
            // @ts-expect-error A value is not a number.
            await db.put("a", 5);
            // @ts-expect-error The key may be absent.
            (await db.get("a")).text;"""
        with contextlib.ExitStack() as stack:
            folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
            shutil.copytree(PACKAGE, folder / "holdfast/clients/javascript")
            run("chmod", "-R", "u+w", folder)
            (folder / "package.json").write_text('{"type": "module"}', "utf-8")
            offline = {
                **os.environ,
                "npm_config_offline": "true",
                "npm_config_ignore_scripts": "true",
                "npm_config_audit": "false",
                "npm_config_update_notifier": "false",
                "npm_config_cache": str(folder / "cache"),
            }
            commands = blocks("clients/javascript/README.md", "Holdfast for JavaScript and TypeScript")[0]
            run("bash", "-ec", commands, cwd=folder, env={**offline, "HOME": str(folder)})
            self.assertTrue(
                (folder / f"holdfast-{version}.tgz").exists(), "package.json needs the version of configure.ac"
            )
            self.assertEqual([path.name for path in folder.glob("node_modules/[!.]*")], ["holdfast"])

            (folder / "readme.ts").write_text(program + mistakes, "utf-8")
            (folder / "required.cts").write_text(
                """import holdfast = require("holdfast");
                import { Client } from "holdfast";
                void new holdfast.Client().get("a");
                // @ts-expect-error A value is not a number.
                void new Client().put("a", 5);""",
                "utf-8",
            )
            run(
                tsc,
                "--strict",
                "--noEmit",
                "--skipDefaultLibCheck",
                "--target",
                "es2026",
                "--module",
                "nodenext",
                "readme.ts",
                "required.cts",
                cwd=folder,
            )
            (folder / "readme.js").write_text(program, "utf-8")
            cluster = stack.enter_context(Cluster(1))
            cluster.wait_ready()
            printed = run("node", "readme.js", cwd=folder, env=cluster.client_environment())
            self.assertEqual(
                printed.splitlines()[:7],
                ["red", "1n [ 'app/colour', 'app/visits' ]", "[ 'app/' ]", "1", "mine", "30n", "30n"],
            )

            (folder / "package.json").write_text("{}", "utf-8")
            same = 'import("holdfast").then(module => console.log(module.Client === require("holdfast").Client))'
            self.assertEqual(run("node", "-e", same, cwd=folder), "true\n")
            (folder / "client.test.js").write_text(JEST_TEST, "utf-8")
            run(
                npm.package("jest", "30.5.2") + "/bin/jest.js",
                "--no-cache",
                "client.test.js",
                cwd=folder,
                env={**cluster.client_environment(), "NODE_OPTIONS": "--experimental-vm-modules"},
            )


if __name__ == "__main__":
    main()
