#!/usr/bin/env python3
"""Web pages reach a node only if they may."""
import unittest

from support.cluster import Cluster, main

APP = "https://app.example.com"


class Browsers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, f"--allow-origin={APP}", "--allow-host=db.example.net,.cluster.local").__enter__()
        cls.node = cls.cluster.wait_ready()

    @classmethod
    def tearDownClass(cls):
        cls.cluster.__exit__(None, None, None)

    def ask(self, method="GET", **headers):
        names = {name.replace("_", "-"): value for name, value in headers.items()}
        return self.node.request(method, "/kv/ready?raw", b"" if method == "PUT" else None, names)

    def test_foreign_pages_can_neither_read_nor_write(self):
        for headers in ({"Origin": "https://evil.example.org"}, {"Origin": "null"},
                        {"Sec_Fetch_Site": "cross-site", "Sec_Fetch_Mode": "no-cors"},
                        {"Host": "evil.example.org:8001"}):
            for method in "GET", "PUT":
                answer = self.ask(method, **headers)
                self.assertEqual((answer.status, answer.code()), (403, "forbidden"), headers)
                self.assertNotIn("Access-Control-Allow-Origin", answer.headers)

    def test_an_allowed_page_may_read_answers(self):
        answer = self.ask(Origin=APP)
        self.assertEqual(answer.status, 200)
        self.assertEqual(answer.headers["Access-Control-Allow-Origin"], APP)
        self.assertEqual(answer.headers["Vary"], "Origin")

    def test_it_is_asked_before_a_write(self):
        asked = {"Access_Control_Request_Method": "PUT", "Access_Control_Request_Headers": "content-type"}
        answer = self.ask("OPTIONS", Origin=APP, **asked)
        self.assertEqual((answer.status, answer.headers["Access-Control-Allow-Methods"]), (204, "*"))
        self.assertEqual(self.ask("OPTIONS", Origin="https://evil.example.org", **asked).status, 403)

    def test_known_names_are_served(self):
        for host in "db.example.net", "holdfast-0.holdfast.cluster.local:8001", "localhost", "127.0.0.1":
            self.assertEqual(self.ask(Host=host).status, 200, host)


if __name__ == "__main__":
    main()
