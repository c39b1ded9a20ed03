"""Creates roles and tokens through the REST API."""

import json
import os

ROOT = "the-root-token-of-this-test"
JSON = {"Content-Type": "application/json"}


def expect_status(response, status):
    if response.status != status:
        raise AssertionError(f"{status} was expected: {response}")
    return response.json()


def set_role(node, name, *permissions):
    return node.request("PUT", f"/auth/roles/{name}", json.dumps({"permissions": permissions}), JSON)


def make_token(node, name, *roles, **more):
    return expect_status(
        node.request("POST", "/auth/tokens", json.dumps({"name": name, "roles": roles, **more}), JSON), 201
    )


def root_file(cluster):
    path = os.path.join(cluster.directory, "root-token")
    if not os.path.exists(path):
        with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="utf-8") as file:
            file.write(ROOT + "\n")
    return path
