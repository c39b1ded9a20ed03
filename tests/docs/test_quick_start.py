"""Three nodes started with single-dash flags: the basic requests work at each of them."""

from support import ram_disk
from support.cluster import PROGRAM, SharedCluster, main, wait_for

setUpModule = ram_disk.use_in_module


def with_one_dash(node):
    return ["-mode=server"] + [flag[1:] for flag in node.flags()]


class QuickStart(SharedCluster):
    NODES = 3

    @classmethod
    def start(cls):
        for node in cls.cluster.nodes:
            node.launch([PROGRAM] + with_one_dash(node))

    def each(self):
        for node in self.cluster.nodes:
            with self.subTest(at=node.name):
                yield node

    def test_one_leader_is_elected_and_two_nodes_follow(self):
        def states():
            statuses = [node.status() for node in self.cluster.nodes]
            return all(statuses) and sorted(s["state"] for s in statuses) == ["follower", "follower", "leader"]

        wait_for("one node says leader, two say follower", states)

    def test_put_get_and_delete_work(self):
        for node in self.each():
            key = f"hello-{node.name}"
            response = node.request(
                "PUT", f"/kv/{key}", b'{"value":"world"}', {"Content-Type": "application/x-www-form-urlencoded"}
            )
            self.assertEqual(response.status, 200, response)
            put = response.json()
            self.assertEqual((put["key"], put["version"], put["created"]), (key, 1, True))
            for reader in self.cluster.nodes:
                response = reader.request("GET", f"/kv/{key}")
                self.assertEqual(response.status, 200, response)
                self.assertEqual(response.json()["value"], "world")
                self.assertEqual(response.headers["ETag"], f'"{put["revision"]}"')
            response = node.request("DELETE", f"/kv/{key}")
            self.assertEqual(response.status, 200, response)
            self.assertEqual(response.json()["deleted"], 1)
            for reader in self.cluster.nodes:
                response = reader.request("GET", f"/kv/{key}")
                self.assertEqual((response.status, response.code()), (404, "key_not_found"), response)
            self.assertEqual(node.request("DELETE", f"/kv/{key}").status, 404)

    def test_a_batch_works_at_each_node(self):
        for node in self.each():
            body = (
                '{"operations":[{"type":"set","key":"a","value":"1"},'
                '{"type":"get","key":"a"},{"type":"delete","key":"b"}]}'
            )
            response = node.request("POST", "/batch", body, {"Content-Type": "application/x-www-form-urlencoded"})
            self.assertEqual(response.status, 200, response)
            results = response.json()["results"]
            self.assertEqual([r["type"] for r in results], ["set", "get", "delete"])
            self.assertEqual(results[1]["value"], "1", "a get sees the set before it")

    def test_paged_lists_work_at_each_node(self):
        for node in self.each():
            for i in range(3):
                self.assertEqual(node.put(f"app/{node.name}/{i}", b"x").status, 200)
            page = node.request("GET", f"/kv?prefix=app/{node.name}/&limit=2").json()
            self.assertEqual((page["count"], page["more"]), (2, True))
            rest = node.request("GET", f"/kv?prefix=app/{node.name}/&limit=2&cursor={page['cursor']}").json()
            self.assertEqual((rest["count"], rest["more"]), (1, False))

    def test_status_routes_return_json_objects(self):
        self.cluster.wait_applied()  # /health waits only briefly for that
        for node in self.each():
            for path in ("/cluster/info", "/status", "/stats", "/health", "/version"):
                response = node.request("GET", path)
                self.assertEqual(response.status, 200, (path, response))
                self.assertIsInstance(response.json(), dict, path)
            members = node.request("GET", "/cluster/info").json()["members"]
            self.assertEqual(len(members), 3)
            self.assertEqual([m["role"] for m in members].count("leader"), 1)

    def test_every_member_is_known_by_name(self):
        def known():
            for node in self.cluster.nodes:
                members = node.request("GET", "/cluster/info").json()["members"]
                if sorted(str(m["name"]) for m in members) != ["node1", "node2", "node3"]:
                    return False
            return True

        wait_for("each node knows the name of each", known)

    def test_redirects_to_the_leader_are_sent_on_request(self):
        leader = self.cluster.wait_leader()
        follower = next(node for node in self.cluster.nodes if node is not leader)
        response = follower.request("PUT", "/kv/redirected?redirect", b'{"value":"x"}')
        self.assertEqual(response.status, 307, response)
        self.assertEqual(response.headers["Location"].split("?")[0], f"{leader.url}/kv/redirected")

    def test_only_the_leader_returns_200_on_the_leader_route(self):
        leader = self.cluster.wait_leader()
        for node in self.each():
            self.assertEqual(node.request("GET", "/leader").status, 200 if node is leader else 503)


if __name__ == "__main__":
    main()
