"""`holdfast exec` gives a command the variables that its keys mean, or runs nothing."""

import subprocess

from support.cluster import SharedCluster, main
from support.commands import run


class Variables(SharedCluster):
    NODES = 1

    def put(self, keys: dict[str, str]) -> None:
        with self.cluster.client() as db:
            for key, value in keys.items():
                db.put(key, value)

    def execute(self, *words: str, **variables: str) -> subprocess.CompletedProcess[str]:
        where = f"--endpoints={self.cluster.nodes[0].url}"
        environment = self.cluster.client_environment()
        kept = {name: value for name, value in environment.items() if name.endswith("SAN_OPTIONS")}
        ran: subprocess.CompletedProcess[str] = run(
            "exec", where, "--timeout=60s", *words, "--", "/usr/bin/env", env=kept | variables
        )
        return ran

    def assert_gets(self, ran: subprocess.CompletedProcess[str], *variables: str) -> None:
        found = [line for line in ran.stdout.splitlines() if "SAN_OPTIONS=" not in line]
        self.assertEqual((ran.returncode, sorted(found)), (0, sorted(variables)), ran.stderr)

    def test_a_key_does_not_lose_to_what_a_login_has_set(self) -> None:
        for name in "USER", "LOGNAME", "HOSTNAME", "LANG", "LC_ALL", "PWD":
            prefix = f"login/{name}/"
            self.put({prefix + name.lower(): "stored\n"})
            for flags in [], ["--restart"]:
                ran = self.execute(prefix, *flags, **{name: "other"})
                self.assertEqual((ran.returncode, ran.stdout), (1, ""))
                self.assertRegex(ran.stderr, f"would set {name}, .*: env -u {name}\n")
                self.assertNotIn("stored", ran.stderr)
            self.assert_gets(self.execute(prefix), f"{name}=stored")
            self.assert_gets(self.execute(prefix, **{name: "stored"}), f"{name}=stored")

    def test_keep_case_leaves_the_letters(self) -> None:
        self.put({"case/http_proxy": "1", "case/HTTP_PROXY": "2", "case/TF_VAR/region": "3", "case/user": "4"})
        expected = "http_proxy=1", "HTTP_PROXY=2", "TF_VAR_region=3", "user=4", "USER=ann"
        self.assert_gets(self.execute("case/", "--keep-case", USER="ann"), *expected)
        self.assertIn("would both set HTTP_PROXY", self.execute("case/").stderr)

    def test_names_that_load_code_are_refused_in_any_case(self) -> None:
        for name in "LD_PRELOAD", "ld_preload", "npm_config_script_shell", "Path":
            self.put({f"code/{name}/{name}": "x"})
            ran = self.execute(f"code/{name}/", "--keep-case")
            self.assertEqual((ran.returncode, ran.stdout), (1, ""))
            self.assertIn(f"would set {name}, which makes programs load code", ran.stderr)

    def test_a_prefix_gets_a_slash_unless_it_ends_in_a_separator(self) -> None:
        for prefix in "cafe", "café", "配置", "c++", "app(1)", "a ":
            self.put({prefix + "/secret": "own", prefix + "-test/secret": "other"})
            self.assert_gets(self.execute(prefix), "SECRET=own")
        self.put({"nul\0/secret": "own", "nul\0-test/secret": "other"})
        self.assert_gets(self.execute("--percent", "nul%00"), "SECRET=own")
        for separator in "/:._-":
            self.put({f"flat{separator}secret": separator})
            self.assert_gets(self.execute("flat" + separator), "SECRET=" + separator)


if __name__ == "__main__":
    main()
