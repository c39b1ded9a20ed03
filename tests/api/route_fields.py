"""The fields of all requests, as the sources declare them, and the values to try in each.

A request is a tree: {"path": ..., "query": ..., "headers": ..., "body": ...}.  Its schema is OpenAPI's;
etcd's messages are translated to it.  Text is str with one character for each byte."""

import collections
import copy
import glob
import itertools
import json
import os
import re

from support.cluster import TOP
from support.grpc_client import TYPES, short_name


def source(path):
    with open(os.path.join(TOP, path), encoding="utf-8") as file:
        return file.read()


def read_limits():
    limits = {}
    for name, formula in re.findall(r"^ +(\w+) = ([\w */+-]+),", source("src/base/limits.h"), re.M):
        limits[name] = int(eval(formula, {}, limits))
    for name, number in re.findall(r"^#define (\w+) (\d+)ULL", source("src/base/limits.h"), re.M):
        limits[name] = int(number)
    formula = re.search(r"^#define REQUEST_BODY_MAX\(size\) (.*)", source("src/base/limits.h"), re.M)[1]
    limits["REQUEST_BODY_MAX"] = eval(formula, {"size": limits["REQUEST_SIZE_DEFAULT"]})
    return limits


MAX = read_limits()
SERIAL = itertools.count()


def fresh(size=8):
    """A name that was never used."""
    return f"n{next(SERIAL)}-".ljust(size, "x")


# ---- values

ACCEPTED, REFUSED = "accepted", "refused"  # for its size, if the client has all rights
MISSING = object()
Value = collections.namedtuple("Value", "label value verdict query", defaults=(None, None))


def text(limit, enforced=True, others=0):
    """Not `enforced`: longer text is valid too, or the field is ignored.  `others`: bytes that the rest of the request
    may take of the same limit."""
    far = 65537 if limit < 65536 else limit + 1  # 65,537 is 1 in 16 bits

    def values(_base, in_body):
        yield Value("empty", "")
        yield Value("NUL", "\0")
        if limit == MAX["KEY_SIZE_MAX"]:  # no key is greater
            yield Value("0xff at the limit", "\xff" * limit)
            yield Value("0xff above the limit", "\xff" * (limit + 1))
        else:
            yield Value("0xff", "\xff")
        end = "/" if limit == MAX["KEY_SIZE_MAX"] else ""  # as the prefix of a queue needs
        yield Value("at the limit", fresh(limit - others - len(end)) + end, ACCEPTED if enforced else None)
        yield Value("above the limit", fresh(limit + 1), REFUSED if enforced else None)
        if in_body and far > limit + 1:
            yield Value("far above the limit", fresh(far), REFUSED if enforced else None)

    return values


def choice(accepted=(), refused=(), others=(), query=None):
    return lambda *_: [
        Value(repr(value)[:30], value, verdict, query)
        for verdict, some in ((ACCEPTED, accepted), (REFUSED, refused), (None, others))
        for value in some
    ]


def sizes(limit):
    """Fewer values, where each may cost a slow hash."""
    return choice(others=["", "x" * limit, "x" * (limit + 1)])


def duration(min_ms, max_ms):
    return choice([f"{min_ms}ms", f"{max_ms}ms"], ["", f"{min_ms - 1}ms", f"{max_ms + 1}ms"])


def address(scheme=""):
    host = scheme + "a" * (MAX["ADDRESS_MAX"] - len(":65535"))
    return choice([host + ":65535"], ["", host + "a:65535", scheme + "a:65536", host * 300 + ":1"])


def count(limit, enforced=True):
    """Of an array's elements."""

    def values(base, _in_body):
        def repeat(n):
            return [fresh() if isinstance(base[0], str) and enforced else base[0] for _ in range(n)]

        yield Value("empty", [])
        yield Value("at the limit", repeat(limit), ACCEPTED if enforced else None)
        yield Value("above the limit", repeat(limit + 1), REFUSED if enforced else None)

    return values


KEY, ANY_KEY = text(MAX["KEY_SIZE_MAX"]), text(MAX["KEY_SIZE_MAX"], enforced=False)
VALUE = text(MAX["REQUEST_SIZE_DEFAULT"], others=1024)
NAME, ANY_NAME = text(MAX["IDENTITY_NAME_MAX"]), text(MAX["IDENTITY_NAME_MAX"], enforced=False)
LOCK_HOLDERS = choice([1, MAX["LOCK_HOLDERS_MAX"]], ["", 0, MAX["LOCK_HOLDERS_MAX"] + 1])
LOCK_NAME = text(MAX["KEY_SIZE_MAX"] - len("/-0123456789abcdef"))
ID = choice(["f" * 16], ["", "f" * 17], ["0" * 16])
TTL = duration(MAX["LEASE_TTL_MIN_MS"], MAX["LEASE_TTL_MAX_MS"])
WAIT = duration(MAX["WATCH_HEARTBEAT_MIN_MS"], MAX["WATCH_WAIT_MAX_MS"])
# The longest wait would really take that long; tests/api/rest/test_waiting.py shows that it is accepted.
SHORT_WAIT = choice(
    [f"{MAX['WATCH_HEARTBEAT_MIN_MS']}ms"],
    ["", f"{MAX['WATCH_HEARTBEAT_MIN_MS'] - 1}ms", f"{MAX['WATCH_WAIT_MAX_MS'] + 1}ms"],
)
ANY_DURATION = choice([f"{2**63 - 1}ms"], ["", f"{2**63}ms"], ["0s"])
BODY_SIZE = choice([MAX["REQUEST_BODY_MAX"]], [MAX["REQUEST_BODY_MAX"] + 1], [0])
HEADER = choice(others=["", "x" * 8000])
VERSION = choice(refused=["", -1, 0, 2**53], others=[2**53 - 1])  # must match the cluster
REVISION = choice([2**64 - 2], ["", 2**64], [0, 1, 2**64 - 1], query={"timeout": "10ms"})
WHEN = choice(
    ["now", "1", str(2**63 - 1), "0s", f"{2**63 - 1}ms", "9999-12-31T23:59:59." + "9" * 43 + "Z"],
    ["", "0", str(2**63), f"{2**63}ms", "9999-12-31T23:59:59." + "9" * 44 + "Z", "\0"],
)
INTEGER = choice([0, str(2**63 - 1), str(-(2**63))], ["", str(2**63), str(-(2**63) - 1)])
OPERATIONS = count(MAX["BATCH_OPS_MAX"])
IDEMPOTENCY_KEY = "k" * MAX["IDEMPOTENCY_KEY_MAX"]

# The first of OPERATION.FIELD, TYPE.FIELD, TYPE.* and FIELD applies.  FIELD[] is an array's element.
FIELDS = {
    "key": KEY,
    "prefix": KEY,
    "start": KEY,
    "end": KEY,
    "value": VALUE,
    "TextRelation.*": VALUE,
    "delimiter": text(MAX["PATTERN_SIZE_MAX"]),
    "match": text(MAX["PATTERN_SIZE_MAX"]),
    "lock": text(MAX["LOCK_NAME_MAX"]),
    "name": NAME,
    "role": NAME,
    "NewRole.role": choice(refused=["", "another"]),
    "NewRole.rate": choice([1, 10**9], ["", -1, 0, 10**9 + 1]),
    "NewRole.bytes": choice([1, 2**40], ["", -1, 0, 2**40 + 1]),
    "user": NAME,
    "token": NAME,
    "roles[]": NAME,
    "member": ANY_NAME,
    "query.client": ANY_NAME,
    "to": ANY_NAME,
    "replace": ANY_NAME,
    "file": ANY_NAME,
    "check": ANY_NAME,
    "path.view": ANY_NAME,
    "exclude": ANY_NAME,
    "cursor": ANY_KEY,
    "step": ANY_KEY,
    "addMember.name": ANY_NAME,
    "raft_addr": address(),
    "id": choice(refused=["", "0" * 16, "f" * 17], others=["f" * 16]),
    "format_version": VERSION,
    "cluster_version": VERSION,
    "cluster_id": choice(refused=["", "f" * 17]),
    "path.lease": ID,
    "query.lease": ID,
    "Operation.lease": ID,
    "timeout": choice(["60s", "60001ms"], ["", "0s"]),
    "max_stale": ANY_DURATION,
    "ttl": TTL,
    "idempotency_window": TTL,
    "NewToken.ttl": ANY_DURATION,
    "wait": WAIT,
    "heartbeat": WAIT,
    "poll": WAIT,
    "acquireLock.poll": SHORT_WAIT,
    "resume": choice(refused=["", "f" * 17], others=["0" * 16, "f" * 16]),
    "batch.wait": SHORT_WAIT,
    "txn.wait": SHORT_WAIT,
    "query.revision": REVISION,
    "min_revision": REVISION,
    "from_revision": REVISION,
    "timeline": ID,
    "query.after": choice([2**64 - 1], ["", -1, 2**64], [0, 1]),
    "at": WHEN,
    "compact.to": WHEN,
    "revert.to": WHEN,
    "revert.end": text(MAX["KEY_SIZE_MAX"] + 1),
    "undo": choice([2, 2**53 - 1], ["", -1, 0, 1, 2**53]),
    "if_unchanged_since": choice([1, 2**53 - 1], ["", -1, 0, 2**53]),
    "depth": choice([1, MAX["KEY_SIZE_MAX"]], ["", 0, MAX["KEY_SIZE_MAX"] + 1]),
    "path.prefix": text(MAX["QUOTA_PREFIX_MAX"]),
    "NewQuota.*": choice([1, 2**53 - 1], ["", -1, 0, 2**53]),
    "query.if_revision": REVISION,
    "if_match": choice(["*", str(2**64 - 1)], ["", str(2**64)]),
    "query.limit": choice([1, MAX["PAGE_KEYS_MAX"]], ["", 0, MAX["PAGE_KEYS_MAX"] + 1]),
    "acquireLock.limit": LOCK_HOLDERS,
    "getLock.limit": LOCK_HOLDERS,
    "Operation.limit": choice([1, MAX["PAGE_KEYS_MAX"]], ["", 0, MAX["PAGE_KEYS_MAX"] + 1]),
    "by": INTEGER,
    "min": INTEGER,
    "max": INTEGER,
    "IntegerRelation.*": INTEGER,
    "Comparison.number": INTEGER,
    "Operation.to": KEY,
    "operations": OPERATIONS,
    "if": OPERATIONS,
    "then": OPERATIONS,
    "else": OPERATIONS,
    "permissions": count(MAX["ROLE_PERMISSIONS_MAX"]),
    "roles": count(MAX["TOKEN_ROLES_MAX"]),
    "admin": count(64, enforced=False),
    "Idempotency-Key": lambda *_: [
        Value("empty", "", REFUSED),
        Value("at the limit", fresh(len(IDEMPOTENCY_KEY)), ACCEPTED),
        Value("above the limit", IDEMPOTENCY_KEY + "k", REFUSED),
    ],
    "Idempotency-Done": choice(
        ["", " ".join([IDEMPOTENCY_KEY] * MAX["IDEMPOTENCY_DONE_MAX"])],
        [" ".join("k" * (MAX["IDEMPOTENCY_DONE_MAX"] + 1))],
    ),
    "Holdfast-All-Keys": choice(["true"], others=["", "x" * 8000]),
    "If-Match": choice(["*", f'"{2**64 - 1}"'], ["", f'"{2**64}"']),
    "If-None-Match": choice(["*"], others=["", "x" * 8000]),
    "Last-Event-ID": choice(others=["", 0, 2**64 - 3, 2**64 - 1, 2**64]),
    "headers.*": HEADER,
    "headers.token": HEADER,
    # etcd reads and deletes by keys of any size
    "range_end": ANY_KEY,
    "RangeRequest.key": ANY_KEY,
    "DeleteRequest.key": ANY_KEY,
    "Compare.key": ANY_KEY,
    "WatchCreate.key": ANY_KEY,
    "EtcdPermission.range_end": KEY,
    "compare": count(MAX["BATCH_OPS_MAX"], enforced=False),
    "filters": count(1024, enforced=False),
    "success": count(MAX["BATCH_OPS_MAX"], enforced=False),
    "failure": count(MAX["BATCH_OPS_MAX"], enforced=False),
    "TTL": choice([0, -(2**63), MAX["LEASE_TTL_MAX_MS"] // 1000], [MAX["LEASE_TTL_MAX_MS"] // 1000 + 1, 2**63 - 1]),
    "peerURLs": count(MAX["MEMBERS_MAX"], enforced=False),
    "peerURLs[]": address("http://"),
    "MemberRemove.peerURLs[]": ANY_KEY,
    "MemberPromote.peerURLs[]": ANY_KEY,
    "LockRequest.name": LOCK_NAME,
    "LeaderKey.name": ANY_KEY,
    "password": sizes(MAX["PASSWORD_SIZE_MAX"]),
    "service": ANY_NAME,
    "hashedPassword": choice(others=["", "x" * 80]),
    "incarnation": choice(refused=["", "0" * 16, "f" * 17], others=["f" * 16]),
    "UserAdd.password": text(MAX["PASSWORD_SIZE_MAX"]),
    "Authenticate.name": sizes(MAX["IDENTITY_NAME_MAX"]),
    "UserChangePassword.password": text(MAX["PASSWORD_SIZE_MAX"]),
    "RoleRequest.key": ANY_KEY,
    "RoleRevokePermission.key": KEY,
    "RoleRevokePermission.range_end": KEY,
}
BY_TYPE = {
    "boolean": choice(others=[False, True]),
    "flag": choice(refused=["2"], others=["", "0"]),
    "integer": choice([0, 2**53 - 1], ["", -1, 2**53]),
    "int64": choice(others=[0, -1, -(2**63), 2**63 - 1]),
    "uint64": choice(others=[0, 2**64 - 1]),
    "object": choice(others=[{}]),
}


def values_for(operation, title, field, schema):
    name = field.removesuffix("_b64")
    if "properties" in schema:
        return BY_TYPE["object"]
    for key in f"{operation}.{name}", f"{title}.{name}", name, f"{title}.*":
        if key in FIELDS:
            return FIELDS[key]
    if "enum" in schema:
        invalid = [len(schema["enum"]), -1] if schema["enum"][0] == 0 else ["", "x" * 600]
        return choice(refused=invalid, others=schema["enum"])
    kind = "flag" if (title, schema["type"]) == ("query", "boolean") else schema["type"]
    assert kind in BY_TYPE, f"add the limit of {title}.{field} to FIELDS in route_fields.py"
    return BY_TYPE[kind]


# ---- schemas


def proto_schemas():
    proto = source("src/api/etcd/etcd.proto")

    def scalar(message, kind):
        own = re.search(rf"^message {message} {{.*?^}}", proto, re.M | re.S)[0]
        enum = re.search(rf"enum {kind} {{(.*?)}}", own + proto, re.S)
        if enum:
            return {"enum": list(range(enum[1].count("=")))}
        return {"type": "boolean" if kind == "bool" else kind}

    def of(message, field):
        one = {"$ref": "etcd." + field.type} if field.type in TYPES else scalar(message, field.type)
        return {"type": "array", "items": one} if field.repeated else one

    return {
        "etcd." + message: {
            "title": "EtcdPermission" if message == "Permission" else message,
            "properties": {field.name: of(message, field) for field in fields.values()},
        }
        for message, fields in TYPES.items()
    }


OPENAPI = json.loads(source("src/api/openapi.json"))
SCHEMAS = {**OPENAPI["components"]["schemas"], **proto_schemas()}


def alternatives(schema, title=None):
    if "$ref" in schema:
        name = schema["$ref"].split("/")[-1]
        return alternatives(SCHEMAS[name], name)
    return [
        {"title": title, **one} if "$ref" not in one else alternatives(one)[0] for one in schema.get("oneOf", [schema])
    ]


def resolve(schema, value=None):
    return alternatives(schema)[-1 if isinstance(value, dict) else 0]


def types_in(schema, found):
    """Adds the titles of all objects with fields that a request may contain."""
    for one in alternatives(schema):
        if "items" in one:
            types_in(one["items"], found)
        elif one.get("properties") and one["title"] not in found:
            found.add(one["title"])
            for member in one["properties"].values():
                types_in(member, found)
    return found


def request_schema(parts):
    return {
        "title": "request",
        "properties": {
            name: fields if name == "body" else {"title": name, "properties": fields} for name, fields in parts.items()
        },
    }


# ---- operations

Operation = collections.namedtuple("Operation", "name method path schema gateway message", defaults=(None, None))
# Headers that any request may have.  They are varied for one operation of each kind.
HEADERS = {
    name: {"type": "string"}
    for path in sorted(glob.glob(TOP + "/src/api/**/*.c", recursive=True))
    for name in re.findall(r'http_request_header\([^,()]+, "([\w-]+)"\)', source(path))
    if name not in OPENAPI["components"]["parameters"]
}
METADATA = {
    name: {"type": "string"}
    for name in ("token", "authorization", "hasleader", "grpc-timeout", "grpc-encoding", "traceparent")
}
WITH_ALL_HEADERS = ("getKey", "putKey", "watch", "Put", "Watch")


def routes():
    return re.findall(r'^ +(?:BODY_)?ROUTE\([^"]*"[^"]*",[^"]*"([^"]+)"', source("src/api/routes.c"), re.M)


def rest_operations(document):
    """All rows of the route table, with the parameters that a node's /openapi.json gives them."""
    described = {
        entry["operationId"]: (method.upper(), path, entry)
        for path, methods in document["paths"].items()
        for method, entry in methods.items()
    }
    for route in routes():
        for name in [name for name, entry in OPENAPI["operations"].items() if entry["route"] == route] or [route]:
            method, path, entry = described.get(name) or (*route.split(), {})
            parts = {
                "path": {word: {"type": "string"} for word in re.findall(r"{(\w+)}", path)},
                "query": {},
                "headers": dict(HEADERS) if name in WITH_ALL_HEADERS else {},
            }
            for reference in filter(None, (one.get("$ref") for one in entry.get("parameters", []))):
                parameter = OPENAPI["components"]["parameters"][reference.split("/")[-1]]
                parts["query" if parameter["in"] == "query" else "headers"][parameter["name"]] = parameter["schema"]
            if "requestBody" in entry:
                parts["body"] = entry["requestBody"]["content"].get("application/json", {"schema": {}})["schema"]
            yield Operation(name, method, path, request_schema(parts))


def etcd_operations():
    table = source("src/api/etcd/methods.c")
    prefixes = dict(re.findall(r'^#define (\w+) "(.*)"', table, re.M))
    rows = re.findall(r'^ +METHOD\((\w*) ?"([^"]+)",\s+"([^"]*)",\s+(\w+),', table, re.M)
    assert len(rows) == table.count(" METHOD(") - 1, "all rows of methods.c are understood"
    for prefix, rest, gateway, kind in rows:
        path, message = "/" + prefixes.get(prefix, "") + rest, kind.title().replace("_", "")
        name = short_name(path)
        parts = {"headers": METADATA if name in WITH_ALL_HEADERS else {}, "body": {"$ref": "etcd." + message}}
        yield Operation(name, "POST", path, request_schema(parts), gateway, message)


# ---- variations


def fields_of(schema, tree, location=()):
    """(location, title of the object, name, schema, value) for all fields of the objects in `tree`."""
    for name, member in schema["properties"].items():
        value = tree.get(name, MISSING if location else {})
        member = resolve(member, value)
        if location:
            yield location + (name,), schema["title"], name, member, value
        if isinstance(value, dict):
            yield from fields_of(member, value, location + (name,))
        for i, element in enumerate(value if isinstance(value, list) else []):
            items = resolve(member["items"], element)
            if isinstance(element, dict):
                yield from fields_of(items, element, location + (name, i))
            else:
                yield location + (name, i), schema["title"], name + "[]", items, element


def members_of(schema):
    return {name for one in alternatives(schema) for name in one.get("properties", ())}


def foreign_members(operation):
    """The members that the body of a REST request must not have.  A route that reads a body also gets those of all
    other routes, because handlers may share their parsers."""
    if "body" not in operation.schema["properties"]:
        return ["dry_run"]
    bodies = [entry["requestBody"]["content"] for entry in OPENAPI["operations"].values() if "requestBody" in entry]
    names = set().union(*(members_of(one["application/json"]["schema"]) for one in bodies if "application/json" in one))
    own = members_of(operation.schema["properties"]["body"])
    return ["unknown", *sorted(name for name in names - own if not name.endswith("_b64"))]


def variations(operation, bases):
    """For each valid request a list of (location, Value).  A field is varied wherever a request has it; if none has, it
    is added to the first object of its type."""
    fields = [list(fields_of(operation.schema, base)) for base in bases]
    covered = {(title, name) for some in fields for _, title, name, _, value in some if value is not MISSING}
    unreached = types_in(operation.schema, {"none"}) - {"none", "request"} - {f[1] for some in fields for f in some}
    assert not unreached, f"no request for {operation.name} in route_requests.py contains {unreached}"
    for base, some in zip(bases, fields):
        found = []
        if operation.method == "GET":
            found.append((("method",), Value("HEAD", "HEAD")))
        if operation.message is None and "body" in base:
            found += [(("size",), one) for one in BODY_SIZE()]
        if operation.message is None and base is bases[0]:
            found += [(("body", name), Value("foreign", None, REFUSED)) for name in foreign_members(operation)]
        for location, title, name, schema, value in some:
            if value is MISSING and (title, name) in covered:
                continue
            covered.add((title, name))
            if value is not MISSING and location[0] != "path" and isinstance(location[-1], str):
                found.append((location, Value("missing", MISSING)))
            assert value is not MISSING or "items" not in schema, f"a request for {operation.name} needs {name}"
            found += [
                (location, one) for one in values_for(operation.name, title, name, schema)(value, location[0] == "body")
            ]
        yield found


def vary(base, location, value):
    request = parent = copy.deepcopy(base)
    for step in location[:-1]:
        parent = parent.setdefault(step, {}) if isinstance(parent, dict) else parent[step]
    last = location[-1]
    if value.value is MISSING:
        del parent[last]
        return request
    if isinstance(last, str) and last.endswith("_b64"):
        parent.pop(last.removesuffix("_b64"), None)
    if last in ("if", "then", "else"):  # they share one limit
        parent.clear()
    if value.query:
        request["query"] = {**request.get("query", {}), **value.query}
        parent = request["query"]
    parent[last] = value.value
    return request
