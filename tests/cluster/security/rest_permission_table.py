"""A request for every REST route, and the identities that may make it."""

INVALID = "none malformed unknown revoked expired wrong_secret wrong_name".split()
# Identities, and the permissions of the role that each has.
ROLES = {
    "nothing": [],
    "reader": [{"prefix": "", "access": "read"}],
    "writer": [{"prefix": "", "access": "write"}],
    "members": [{"admin": ["members"]}],
    "backup": [{"admin": ["backup"]}],
    "auth": [{"admin": ["auth"]}],
    "operate": [{"admin": ["operate"]}],
    "app": [{"prefix": "app/", "access": "write"}, {"key": "conf", "access": "read"}],
}
VALID = [*ROLES, "root", "certificate"]  # the certificate's identity is a reader
READ, WRITE = "reader writer certificate root".split(), "writer root".split()
EVERYBODY = INVALID + VALID
# Each request and the identities that may send it. Destructive requests name things that do not exist.
ALLOWED = {
    "GET /kv/{key}": ("GET", "/kv/a", None, READ),
    "PUT /kv/{key}": ("PUT", "/kv/a", {"value": "1"}, WRITE),
    "DELETE /kv/{key}": ("DELETE", "/kv/a", None, WRITE),
    "GET /kv": ("GET", "/kv", None, READ),
    "PUT /kv?key=": ("PUT", "/kv?key=a", {"value": "1"}, WRITE),
    "DELETE /kv": ("DELETE", "/kv?prefix=", None, WRITE),
    "GET /watch": ("GET", "/watch?wait=100ms", None, READ),
    "GET /history": ("GET", "/history?prefix=", None, READ),
    "POST /revert": ("POST", "/revert", {"prefix": "", "to": "now"}, WRITE),
    "POST /compact": ("POST", "/compact", {"to": 1}, ["operate", "root"]),
    "POST /batch": ("POST", "/batch", {"operations": [{"type": "get", "key": "a"}]}, READ),
    "POST /txn": ("POST", "/txn", {"if": [{"key": "a", "exists": True}], "then": [{"type": "list", "prefix": ""}]}, READ),
    "GET /leases": ("GET", "/leases", None, VALID),
    "POST /leases": ("POST", "/leases", {"ttl": "2s"}, VALID),
    "GET /leases/{lease}": ("GET", "/leases/0123456789abcdef", None, VALID),
    "POST /leases/{lease}/keepalive": ("POST", "/leases/0123456789abcdef/keepalive", None, VALID),
    "DELETE /leases/{lease}": ("DELETE", "/leases/0123456789abcdef", None, VALID),
    "GET /locks/{lock}": ("GET", "/locks/a", None, READ),
    "POST /locks/{lock}": ("POST", "/locks/a?wait=100ms", {"value": "1"}, WRITE),
    "DELETE /locks/{lock}": ("DELETE", "/locks/a?lease=0123456789abcdef", None, READ),
    "GET /cluster/info": ("GET", "/cluster/info", None, VALID),
    "GET /cluster/members": ("GET", "/cluster/members", None, VALID),
    "POST /cluster/members": ("POST", "/cluster/members", {}, ["members", "root"]),
    "DELETE /cluster/members/{member}": ("DELETE", "/cluster/members/nobody", None, ["members", "root"]),
    "POST /cluster/members/{member}/promote|replace":
        ("POST", "/cluster/members/nobody/promote", {}, ["members", "root"]),
    "POST /cluster/leader": ("POST", "/cluster/leader", {"to": "nobody"}, ["members", "root"]),
    "GET /snapshot": ("GET", "/snapshot", None, ["backup", "root"]),
    "GET /auth/whoami": ("GET", "/auth/whoami", None, VALID),
    "GET /auth/roles": ("GET", "/auth/roles", None, ["auth", "root"]),
    "GET /auth/roles/{role}": ("GET", "/auth/roles/app", None, ["auth", "root"]),
    "PUT /auth/roles/{role}": ("PUT", "/auth/roles/new", {"permissions": []}, ["auth", "root"]),
    "DELETE /auth/roles/{role}": ("DELETE", "/auth/roles/nobody", None, ["auth", "root"]),
    "GET /auth/tokens": ("GET", "/auth/tokens", None, ["auth", "root"]),
    "POST /auth/tokens": ("POST", "/auth/tokens", {}, ["auth", "root"]),
    "DELETE /auth/tokens/{token}": ("DELETE", "/auth/tokens/nobody", None, ["auth", "root"]),
    "GET /status": ("GET", "/status", None, VALID),
    "GET /stats": ("GET", "/stats", None, VALID),
    "GET /metrics": ("GET", "/metrics", None, VALID),
    "GET /health": ("GET", "/health", None, VALID),
    "GET /livez": ("GET", "/livez", None, EVERYBODY),
    "GET /readyz": ("GET", "/readyz", None, EVERYBODY),
    "GET /leader": ("GET", "/leader", None, EVERYBODY),
    "GET /version": ("GET", "/version", None, VALID),
    "GET /openapi.json": ("GET", "/openapi.json", None, VALID),
    "POST /admin/reload": ("POST", "/admin/reload", None, ["operate", "root"]),
    "GET /ui": ("GET", "/ui", None, EVERYBODY),
    "GET /ui/{file}": ("GET", "/ui/console.js", None, EVERYBODY),
    "GET /": ("GET", "/", None, VALID),
}
