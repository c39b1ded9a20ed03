"""Valid requests for each REST operation and each of etcd's methods: test_every_route.py varies their fields.

Each is a function of the fixture, which creates whatever the request needs.  It is called again after a request that
may have used that up.  A request must succeed, unless "expect" has its status."""

from route_fields import fresh

JSON_VALUE = {"value": "v"}
SET = {"type": "set", "key": "a", "value": "v"}
LEARNER = "127.0.0.1:1"  # nothing listens there
FAILED_PRECONDITION = 9


def plain(_):
    return {}


def body(**fields):
    return {"body": fields}


def idempotency():
    return {"query": {"idempotency_window": "1s"}, "headers": {"Idempotency-Key": fresh()}}


def repeatable(request):
    """The same with an idempotency key."""
    return {**request, **{part: {**request.get(part, {}), **fields} for part, fields in idempotency().items()}}


def for_all_keys(request):
    return {**request, "headers": {"Holdfast-All-Keys": "true"}}


def bounded_and_claiming():
    """The first is repeated up to the limit, which pops cannot reach."""
    return [
        {"type": "add", "key": fresh(), "max": str(2**63 - 1)},
        {"type": "add", "key": fresh(), "min": 0},
        {"type": "pop", "prefix": "q/", "to": "r/", "ttl": "1s"},
        {"type": "pop", "prefix": "q/", "to_b64": "r/", "ttl": "1s"},
        {"type": "list", "prefix": "a", "match": "*", "delimiter": "/"},
        {"type": "list", "prefix": "a", "match_b64": "*", "delimiter_b64": "/"},
    ]


def lock_release(f):
    name = fresh()
    return {"path": {"lock": name}, "query": {"lease": f.ask("POST", f"/locks/{name}?ttl=10m")["lease"]}}


def long_poll(f):
    revision = f.ask("PUT", "/kv/watched", JSON_VALUE)["revision"]
    return {"query": {"prefix": "watched", "from_revision": revision, "wait": "100ms"}}


def second_page(f):
    f.key(), f.key(fresh())
    return {"query": {"cursor": f.ask("GET", "/kv?limit=1")["cursor"]}}


def replacement(f):
    return {"path": {"member": f.learner()}, "query": {"force": "0"}, "body": {"raft_addr": "127.0.0.1:2"}}


REST = {
    "backup": [plain],
    "backupEntries": [lambda f: {"query": {"after": 2**62}}],
    "getKey": [lambda f: {"path": {"key": f.key()}}, lambda f: {"path": {"key": f.key(query="?ttl=10m")}}],
    "putKey": [lambda f: repeatable({"path": {"key": fresh()}, "body": JSON_VALUE})],
    "deleteKey": [lambda f: repeatable({"path": {"key": f.key()}})],
    "listKeys": [lambda f: {"query": {"prefix": f.key()}}, lambda f: {"query": {"key": f.key()}}, second_page],
    "putKeyByQuery": [lambda f: repeatable({"query": {"key": fresh()}, "body": JSON_VALUE})],
    "deleteKeys": [
        lambda f: repeatable({"query": {"key": f.key()}}),
        lambda f: for_all_keys({"query": {"prefix": f.key()}}),
    ],
    "touch": [lambda f: repeatable({"query": {"key": f.key(query="?ttl=10m"), "ttl": "10m"}})],
    "batch": [
        lambda f: repeatable(body(operations=[SET])),
        lambda f: body(
            operations=[
                {"type": "add", "key": fresh(), "by": 1},
                {"type": "get", "key": "a"},
                {"type": "delete", "key": "a"},
                {"type": "list", "prefix": "a", "limit": 1},
                {"type": "delete_prefix", "prefix_b64": "a"},
            ]
        ),
        lambda f: for_all_keys(body(operations=bounded_and_claiming())),
    ],
    "txn": [
        lambda f: repeatable(body(**{"if": [{"key": "a", "exists": False}], "then": [SET]})),
        lambda f: body(
            **{
                "if": [
                    {"key": "none", "version": 0},  # repeated up to the limit, which prefixes cannot reach
                    {"prefix": "a", "version": {"gte": 1}},
                    {"prefix_b64": "a", "value": {"ne": ""}},
                    {"key": "none", "number": {"lt": 1}},
                    {"prefix": "a", "count": 0},
                ],
                "else": [
                    {"type": "list", "prefix": "a", "limit": 1},
                    {"type": "delete_prefix", "prefix_b64": "a"},
                    {"type": "add", "key": fresh(), "by": 1},
                ],
            }
        ),
        lambda f: body(then=bounded_and_claiming()),
        # a transaction has comparisons instead
        lambda f: {
            **body(then=[{"type": "get", "key": "a", "if_revision": 1, "if_match": "*", "if_none_match": "*"}]),
            "expect": 400,
        },
        lambda f: for_all_keys(body(then=[SET])),
    ],
    "watch": [
        long_poll,
        lambda f: {"query": {"key": f.key(), "initial": "1", "heartbeat": "1s"}},
        lambda f: {
            "query": {"start": "a", "end": "z", "match": "**"},
            "headers": {"Accept": "text/event-stream", "Last-Event-ID": f.revision()},
        },
    ],
    "history": [
        lambda f: {"query": {"key": f.key()}},
        lambda f: {"query": {"prefix": f.key(), "limit": 1, "match": "**"}},
        lambda f: {"query": {"start": "a", "end": "b", "limit": 1}},
    ],
    "usage": [lambda f: {"query": {"prefix": f.key(), "start": "a"}}],
    "revert": [
        lambda f: repeatable(body(key=f.key(), to="now")),
        lambda f: body(prefix="reverted", to="now", dry_run=True, if_unchanged_since=f.revision()),
        lambda f: body(prefix_b64="reverted", to="now"),
        lambda f: for_all_keys(body(prefix="k", undo=f.revision())),
        lambda f: body(start="0", end="~", undo=f.revision(), dry_run=True),
        lambda f: body(start_b64="0", end_b64="~", undo=f.revision(), dry_run=True),
    ],
    "compact": [lambda f: body(to="now", dry_run=True)],
    # takes over an import, but there is none
    "importStep": [lambda f: {**repeatable(body(step_b64="\x12\x01" + "\0" * 6 + "\1" + "\0" * 23)), "expect": 412}],
    "listLeases": [plain],
    "grantLease": [lambda f: repeatable(body(ttl="1s"))],
    "getLease": [lambda f: {"path": {"lease": f.lease}}],
    "renewLease": [lambda f: {"path": {"lease": f.lease}}],
    "revokeLease": [lambda f: repeatable({"path": {"lease": f.new_lease()}})],
    "getLock": [lambda f: {"path": lock_release(f)["path"]}],
    "acquireLock": [
        lambda f: {"path": {"lock": fresh()}, "body": JSON_VALUE},
        lambda f: repeatable({"path": {"lock": fresh()}, "query": {"wait": "1s"}, "body": JSON_VALUE}),
    ],
    "releaseLock": [lambda f: repeatable(lock_release(f))],
    "addMember": [lambda f: body(raft_addr=LEARNER, learner=True)],
    "removeMember": [lambda f: {"path": {"member": f.learner()}}],
    "promoteMember": [lambda f: {"path": {"member": f.leader_node.name}}],
    "replaceMember": [replacement],
    "transferLeadership": [lambda f: body(to=f.leader_node.name)],
    "finalizeUpgrade": [plain],
    "listQuotas": [plain],
    "getQuota": [lambda f: {"path": {"prefix": f.quota()}}],
    "putQuota": [lambda f: repeatable({"path": {"prefix": fresh()}, **body(max_bytes=2**40, max_keys=2**40)})],
    "deleteQuota": [lambda f: repeatable({"path": {"prefix": f.quota()}})],
    "getRole": [lambda f: {"path": {"role": "guest"}}],
    "putRole": [
        lambda f: repeatable(
            {
                "path": {"role": fresh()},
                **body(
                    permissions=[
                        {"key": "a", "access": "read"},
                        {"prefix": "a", "access": "write"},
                        {"prefix_b64": "a", "access": "read"},
                        {"start": "a", "end": "z", "access": "read"},
                        {"start_b64": "a", "end_b64": "z", "access": "read"},
                        {"admin": ["backup"]},
                    ]
                ),
            }
        ),
        lambda f: {"path": {"role": fresh()}, **body(permissions=[{"all": True, "access": "read"}])},
    ],
    "deleteRole": [lambda f: repeatable({"path": {"role": f.role()}})],
    "createToken": [lambda f: repeatable(body(name=fresh(), roles=["guest"]))],
    "deleteToken": [lambda f: repeatable({"path": {"token": f.user()}})],
    "isLeader": [lambda f: {"expect": 200 if f.node is f.leader_node else 503}],
    **dict.fromkeys(["livezCheck", "readyzCheck"], [lambda f: {"path": {"check": "serializable_read"}}]),
    "GET /ui/{file}": [lambda f: {"path": {"file": "console.js"}}],
    "GET /raft/stats/{view}": [lambda f: {"path": {"view": "clients"}, "expect": 404}],
    "GET /raft/whois": [lambda f: {"expect": 404}],  # not for clients
    **dict.fromkeys(
        [
            "getCluster",
            "getClusterStats",
            "getClusterClients",
            "getClusterSlow",
            "listMembers",
            "whoami",
            "listRoles",
            "listTokens",
            "getStatus",
            "getStats",
            "getClients",
            "getSlowRequests",
            "getMetrics",
            "reload",
            "getHealth",
            "livez",
            "readyz",
            "getVersion",
            "getOpenApi",
            "listRoutes",
            "GET /ui",
            "backupVerified",
            "defrag",
            "setWatchCookie",
            "deleteWatchCookie",
        ],
        [plain],
    ),
}


def candidate(f):
    return body(name=fresh(), lease=int(f.lease, 16), value="v")


def elected(f):
    name, lease = fresh(), int(f.lease, 16)
    key = f"{name}/{lease:x}"
    return {
        "name": name,
        "key": key,
        "lease": lease,
        "rev": f.ask("PUT", f"/kv/{key}?lease={f.lease}", JSON_VALUE)["revision"],
    }


def login(f):
    """A token serves as its user's password."""
    made = f.ask("POST", "/auth/tokens", {"name": fresh(), "roles": []})
    return {
        **body(name=made["name"], password=made["token"], options={}),
        "expect": 0 if f.everything else FAILED_PRECONDITION,
    }


def leader_id(f):
    return int(f.ask("GET", "/status")["id"], 16)


def user(f):
    return body(name=f.user(), options={})


ETCD = {
    "Range": [
        lambda f: body(key=f.key()),
        lambda f: body(key=f.key(), range_end="z", limit=1, sort_target=4, revision=0),
    ],
    "RangeStream": [lambda f: body(key=f.key(), range_end="z", limit=1)],
    "Put": [lambda f: body(key=fresh(), value="v")],
    "DeleteRange": [lambda f: body(key=f.key()), lambda f: body(key=f.key(), range_end="z", prev_kv=False)],
    "Txn": [
        lambda f: body(
            compare=[{"key": "a", "target": 3, "result": 3}],
            success=[{"request_range": {"key": "a"}}],
            failure=[
                {"request_put": {"key": "a", "prev_kv": True}},
                {"request_txn": {"success": [{"request_delete_range": {"key": "z"}}]}},
            ],
        )
    ],
    "Compact": [lambda f: body(revision=f.revision())],
    "Watch": [
        lambda f: body(create_request={"key": "k", "filters": [1]}),
        lambda f: body(create_request={"key": "k", "range_end": "z", "start_revision": f.revision()}),
        lambda f: body(cancel_request={}),
    ],
    "LeaseGrant": [lambda f: body(TTL=2)],
    "LeaseRevoke": [lambda f: body(ID=int(f.new_lease(), 16))],
    "LeaseKeepAlive": [lambda f: body(ID=int(f.lease, 16))],
    "LeaseTimeToLive": [lambda f: body(ID=int(f.lease, 16), keys=True)],
    "MemberAdd": [lambda f: body(peerURLs=["http://" + LEARNER], isLearner=True)],
    "MemberRemove": [lambda f: body(ID=int(f.learner(), 16), peerURLs=["http://" + LEARNER])],
    "MemberUpdate": [lambda f: body(ID=int(f.learner(), 16), peerURLs=["http://" + LEARNER])],
    "MemberPromote": [
        lambda f: {**body(ID=leader_id(f), peerURLs=["http://" + LEARNER]), "expect": FAILED_PRECONDITION}
    ],  # it is no learner
    "MoveLeader": [lambda f: body(targetID=leader_id(f))],
    "Downgrade": [lambda f: {"expect": FAILED_PRECONDITION}],
    "Authenticate": [login],
    "UserAdd": [
        lambda f: body(name=fresh(), options={"no_password": True}),
        lambda f: body(name=fresh(), password="p"),
    ],
    "UserDelete": [user],
    "UserChangePassword": [lambda f: body(name=f.user())],
    "UserGet": [user],
    "UserGrantRole": [lambda f: body(user=f.user(), role="guest")],
    "UserRevokeRole": [lambda f: body(name=f.user(), role="guest")],
    "RoleAdd": [lambda f: body(name=fresh(), options={})],
    "RoleDelete": [lambda f: body(role=f.role())],
    "RoleGet": [lambda f: body(role="guest")],
    "RoleGrantPermission": [lambda f: body(name=f.role(), perm={"key": "a"})],
    "RoleRevokePermission": [lambda f: body(role=f.role(), key="a")],
    "Lock": [candidate],
    "Campaign": [candidate],
    "Unlock": [lambda f: body(key=elected(f)["key"])],
    "Proclaim": [lambda f: body(leader=elected(f))],
    "Resign": [lambda f: body(leader=elected(f))],
    "Leader": [lambda f: body(name=elected(f)["name"])],
    "Observe": [lambda f: body(name=elected(f)["name"])],
    **dict.fromkeys(
        [
            "LeaseLeases",
            "MemberList",
            "Status",
            "Alarm",
            "Defragment",
            "Hash",
            "HashKV",
            "Snapshot",
            "Check",
            "HealthWatch",
            "AuthStatus",
            "AuthEnable",
            "AuthDisable",
            "UserList",
            "RoleList",
        ],
        [plain],
    ),
}
# The leader refuses these only after it has waited eight seconds for the learner to answer.  So they are not varied.
REFUSED_LATE = {
    "promoteMember": lambda f: {"path": {"member": f.learner()}, "expect": 409},
    "MemberPromote": lambda f: {**body(ID=int(f.learner(), 16)), "expect": FAILED_PRECONDITION},
}
# After these, the fixture restores the members and the leader.
CHANGE_MEMBERS = {
    "addMember",
    "removeMember",
    "promoteMember",
    "replaceMember",
    "transferLeadership",
    "MemberAdd",
    "MemberRemove",
    "MemberUpdate",
    "MemberPromote",
    "MoveLeader",
}
# Nothing has to be created again after these.
USE_NOTHING_UP = {
    "Range",
    "RangeStream",
    "Watch",
    "Leader",
    "Observe",
    "Proclaim",
    "Authenticate",
    "AuthEnable",
    "UserGet",
    "UserChangePassword",
    "MemberUpdate",
    "RoleGrantPermission",
}
