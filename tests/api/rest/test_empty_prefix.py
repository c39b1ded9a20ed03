"""An empty prefix, which is usually a variable that was not set, never deletes, reverts or grants everything."""

from support.cluster import SharedCluster, ask, main
from support.commands import run

ALL_KEYS = {"Holdfast-All-Keys": "true"}


class EmptyPrefix(SharedCluster):
    def setUp(self):
        self.node = self.cluster.wait_ready()
        self.db = self.enterContext(self.cluster.client())

    def set_role(self, *permissions):
        return ask(self.node, "PUT", "/auth/roles/app", {"permissions": permissions})

    def test_it_removes_keys_only_with_the_header(self):
        delete = {"type": "delete_prefix", "prefix": ""}
        self.db.delete_all()
        absent = [{"key": "a", "exists": False}]
        for request in (
            lambda _: ("DELETE", "/kv?prefix=", None),
            lambda _: ("DELETE", "/kv?prefix", None),
            lambda _: ("POST", "/batch", {"operations": [{"type": "set", "key": "b", "value": ""}, delete]}),
            lambda _: ("POST", "/batch", {"operations": [{"type": "delete_prefix", "prefix_b64": ""}]}),
            lambda _: ("POST", "/txn", {"if": absent, "else": [delete]}),
            lambda revision: ("POST", "/revert", {"prefix": "", "to": revision - 1}),
            lambda revision: ("POST", "/revert", {"prefix_b64": "", "undo": revision}),
        ):
            words = request(self.db.put("a", "1"))
            for headers in {}, {"Holdfast-All-Keys": ""}, {"Holdfast-All-Keys": "false"}:
                response = ask(self.node, *words, headers=headers)
                self.assertEqual(response.status, 400, words)
                self.assertIn("Holdfast-All-Keys: true", response.json()["error"]["hint"])
                self.assertEqual([item.key for item in self.db.list("")], ["a"])
            self.assertEqual(ask(self.node, *words, headers=ALL_KEYS).status, 200, words)
            self.assertEqual(self.db.count(""), 0, words)

    def test_it_grants_nothing(self):
        for keys in (
            {"prefix": ""},
            {"prefix_b64": ""},
            {"start": ""},
            {"start": "", "end": "m"},
            {"start": "m", "end": ""},
            {"start": "m", "end_b64": ""},
            {"all": False},
            {"all": False, "prefix": ""},
            {"all": True, "prefix": "app/"},
            {"all": True, "end": "m"},
        ):
            self.assertEqual(self.set_role({**keys, "access": "write"}).status, 400, keys)
        for word in "read:", "write:", "write-only:":
            refused = run("role", "set", "app", word, f"--endpoints={self.node.url}")
            self.assertEqual((refused.returncode, f"all:{word[:-1]}" in refused.stderr), (2, True), refused.stderr)

    def test_a_role_can_be_sent_back_as_it_was_read(self):
        everything = {"prefix": "", "all": True, "access": "read"}
        below_m = {"start_b64": "AA==", "end": "m", "access": "write"}
        self.set_role({"all": True, "access": "read"}, {"start_b64": "AA==", "access": "read"}, below_m)
        role = ask(self.node, "GET", "/auth/roles/app").json()
        self.assertEqual(role["permissions"], [everything, everything, below_m])
        self.assertEqual(ask(self.node, "PUT", "/auth/roles/app", role).json(), role)
        self.assertEqual(ask(self.node, "PUT", "/auth/roles/other", role).status, 400)
        connection = f"--endpoints={self.node.url}"
        self.assertEqual(run("role", "show", "app", connection).stdout, "app all:read all:read write[,m)\n")
        self.assertIn("app all:write\n", run("role", "set", "app", "all:write", connection).stdout)


if __name__ == "__main__":
    main()
