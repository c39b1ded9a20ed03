"""Clients that record every request and its outcome, as JSON lines for holdfast-linear.

They use raw HTTP or gRPC, because they must know whether a request was sent.  An operation is
`ok`, `condition` (refused, the response has the reason), `failed` (certainly not done) or `unknown`."""

import json
import socket
import threading
import time

from support import grpc_client
from support.chaos_cluster import rest, seeded
from support.cluster import HANG_S

TIMEOUT_S, STRETCH_MAX = 0.2, 50
KEYS = 10
CLAIMS = "claims/"  # they must stay until all clients have stopped
CLIENTS, PAUSE_S = 8, 0.004
# Operations with an unknown outcome stay open forever, and the checker must try each at every position. So the
# clients move to fresh keys after this many operations.
OPS_PER_EPOCH, UNKNOWN_PER_EPOCH = 2500, 25
LASTING_TTL = "9000000000s"  # outlasts the jumps of the wall clocks, which can look like outages


class NotSent(Exception):
    """No byte of the request was sent."""


class HttpConnection:
    """One keep-alive connection."""

    def __init__(self, node):
        self.address, self.socket, self.rest = (node.host, node.http_port), None, b""
        self.tls, self.headers = node.cluster.tls, node.cluster.client_headers

    def close(self):
        if self.socket is not None:
            self.socket.close()
        self.socket, self.rest = None, b""

    def connect(self, deadline):
        try:
            self.socket = socket.create_connection(self.address, max(0.001, deadline - time.monotonic()))
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self.tls is not None:
                self.socket = self.tls.wrap_socket(self.socket, server_hostname=self.address[0])
        except OSError as error:
            self.socket = None
            raise NotSent(str(error)) from error

    def send(self, method, target, body, timeout_s):
        """Status and body."""
        deadline = time.monotonic() + timeout_s
        if self.socket is None:
            self.connect(deadline)
        head = f"{method} {target} HTTP/1.1\r\nHost: x\r\n"
        head += "".join(f"{name}: {value}\r\n" for name, value in self.headers.items())
        if body is not None:
            head += f"Content-Length: {len(body)}\r\n"
        try:
            self.socket.settimeout(max(0.001, deadline - time.monotonic()))
            self.socket.sendall(head.encode() + b"\r\n" + (body or b""))
            return self.read_response(deadline)
        except OSError:
            self.close()
            raise

    def more(self, deadline):
        left = deadline - time.monotonic()
        if left <= 0:
            raise TimeoutError("no answer in time")
        self.socket.settimeout(left)
        got = self.socket.recv(65536)
        if not got:
            raise ConnectionResetError("closed by the server")
        self.rest += got

    def read_response(self, deadline):
        while b"\r\n\r\n" not in self.rest:
            self.more(deadline)
        head, self.rest = self.rest.split(b"\r\n\r\n", 1)
        lines = head.decode("latin-1").split("\r\n")
        headers = dict(line.lower().split(": ", 1) for line in lines[1:] if ": " in line)
        size = int(headers["content-length"])
        while len(self.rest) < size:
            self.more(deadline)
        body, self.rest = self.rest[:size], self.rest[size:]
        if headers.get("connection") == "close":
            self.close()
        return int(lines[0].split(" ")[1]), body


class Shared:
    """What the clients of one run have in common."""

    def __init__(self, cluster, rate):
        self.rate, self.started = rate, time.monotonic()
        self.cluster, self.directory = cluster, cluster.directory
        self.stopping = threading.Event()
        self.lock = threading.Lock()
        self.epoch = 0
        self.in_epoch = {"ok": 0, "condition": 0, "failed": 0, "unknown": 0}
        self.outcomes = {"ok": 0, "condition": 0, "failed": 0, "unknown": 0}
        self.kinds = {}
        self.latency_s = 0  # a moving average of the answered requests
        self.uses_queues = False  # also bounded counters and touches
        self.problems = []

    def answered(self):
        return self.outcomes["ok"] + self.outcomes["condition"]

    def request_s(self):
        """How long a request takes at present."""
        return max(self.cluster.commit_s, self.latency_s)

    def pause_s(self):
        """A client's mean pause.  With a rate, the clients catch up after an outage, at ten times that rate."""
        if not self.rate:
            return PAUSE_S
        is_behind = self.answered() < self.rate * (time.monotonic() - self.started)
        return CLIENTS / self.rate / (10 if is_behind else 1)

    def count(self, kind, outcome, took_s):
        with self.lock:
            if outcome in ("ok", "condition"):
                self.latency_s += (took_s - self.latency_s) / 20
            self.in_epoch[outcome] += 1
            if sum(self.in_epoch.values()) >= OPS_PER_EPOCH or self.in_epoch["unknown"] >= UNKNOWN_PER_EPOCH:
                self.in_epoch = dict.fromkeys(self.in_epoch, 0)
                self.epoch += 1
            self.outcomes[outcome] += 1
            self.kinds[kind] = self.kinds.get(kind, 0) + 1


class Client(threading.Thread):
    connection_class = HttpConnection

    def __init__(self, shared, nodes, number, seed):
        super().__init__(daemon=True)
        self.shared, self.number = shared, number
        self.rng = seeded(seed, "client", number)
        self.connections = [self.connection_class(node) for node in nodes]
        self.revisions = {}  # what was last seen of a key
        self.writes = 0
        self.expiring = set()  # keys that it has given a time to live
        self.short_lived = None  # the put of a key that expires during the run, until it has found the key absent
        self.term_at_put = None
        self.settled_ns = 0  # an earlier such put, called at this time, has found a majority running
        self.stretch = 1  # of the timeout
        self.path = f"{shared.directory}/history.{number}.jsonl"

    def run(self):
        with open(self.path, "w", encoding="ascii") as self.file:
            while not self.shared.stopping.is_set():
                try:
                    self.send_random_request()
                except Exception as error:
                    self.shared.problems.append(f"client {self.number}: {error!r}")
                    raise
                rest(self.rng.random() * 2 * self.shared.pause_s())
            for key in sorted(self.expiring):  # or the lease clock would keep the log from coming to rest
                self.write({"op": "delete", "key": key})
            if self.short_lived is not None:
                self.record_expiry(None)
        for connection in self.connections:
            connection.close()

    # ---- choosing requests

    def key(self, i=None):
        return f"k{self.rng.randrange(KEYS) if i is None else i}.{self.shared.epoch}"

    def value(self):
        self.writes += 1
        return f"{self.number}-{self.writes}"

    def expect(self, key):
        """Mostly what was seen last, sometimes nonsense."""
        return self.revisions.get(key, 0) if self.rng.random() < 0.9 else self.rng.randrange(100)

    def send_random_request(self):
        choice = self.rng.random()
        if choice < 0.10 and self.shared.uses_queues:
            self.rng.choice(
                (
                    self.append,
                    self.pop,
                    self.claim,
                    self.count_to_bound,
                    self.count_down,
                    self.use_ttl,
                    self.watch_expiry,
                )
            )()
        elif choice < 0.30:
            self.read()
        elif choice < 0.40:
            self.read("consistency=lease")
        elif choice < 0.65:
            self.write({"op": "set", "key": self.key(), "value": self.value()})
        elif choice < 0.80:
            key = self.key()
            self.write({"op": "cas", "key": key, "value": self.value(), "expected": self.expect(key)})
        elif choice < 0.88:
            key = self.key()
            step = {"op": "delete", "key": key}
            if self.rng.random() < 0.4:
                step["expected"] = self.expect(key)
            self.write(step)
        elif choice < 0.94:
            self.batch()
        elif choice < 0.97:
            self.count_up()
        else:
            self.txn()

    def timeout_s(self):
        return self.stretch * TIMEOUT_S + 5 * self.shared.request_s()

    def adapt_timeout(self, took_s):
        """It grows while most requests are slow, but not for one node in three.  Each timeout costs a new connection,
        so on a busy machine a fixed one would keep all clients in TLS handshakes."""
        factor = 1.4 if took_s > 0.6 * self.timeout_s() else 0.8
        self.stretch = min(max(self.stretch * factor, 1), STRETCH_MAX)

    def time_limit(self):
        """Half of the time the server is to give up before the client does."""
        return [f"timeout={int(self.timeout_s() * 700)}ms"] if self.rng.random() < 0.5 else []

    # ---- sending

    def send(self, record, method, target, query, body, on_response):
        """Sends the request, lets `on_response(status, body)` fill in the record, and appends it to the history."""
        connection = self.connections[self.rng.choice(self.shared.cluster.serving())]
        target += "?" + "&".join(query) if query else ""
        record["process"] = self.number
        record["node"] = self.connections.index(connection) + 1
        record["call"] = time.monotonic_ns()
        try:
            status, response = connection.send(method, target, body, self.timeout_s())
            record["return"] = time.monotonic_ns()
            record["status"] = status
            on_response(status, json.loads(response))
        except NotSent:
            time.sleep(0.01)  # the node is down: back off
            record["outcome"] = "failed"
            record["return"] = time.monotonic_ns()
        except OSError:
            record["outcome"] = "failed" if method == "GET" else "unknown"
            record["return"] = time.monotonic_ns()
        took_s = (record["return"] - record["call"]) / 1e9
        self.adapt_timeout(took_s)
        if record["outcome"] == "unknown":
            record.pop("return", None)
        self.shared.count(record["op"], record["outcome"], took_s)
        self.file.write(json.dumps(record, separators=(",", ":")) + "\n")

    def error(self, record, status, response):
        outcome = response.get("error", {}).get("outcome")
        known = {"not_applied": "failed", "unknown": "unknown"}
        if outcome not in known or status < 500 and status != 429:
            self.shared.problems.append(f"client {self.number}: {status} {response} to {record}")
        record["outcome"] = known.get(outcome, "unknown")
        record["code"] = response.get("error", {}).get("code")

    def read(self, *how, key=None):
        record = {"op": "get", "key": key or self.key(), "how": "".join(how)}

        def on_response(status, response):
            if status == 200:
                record.update(
                    outcome="ok", value=response["value"], revision=response["revision"], version=response["version"]
                )
                self.revisions[record["key"]] = response["revision"]
            elif status == 404 and response["error"]["code"] == "key_not_found":
                record["outcome"] = "ok"
                self.revisions.pop(record["key"], None)
            else:
                self.error(record, status, response)

        self.send(record, "GET", f"/kv/{record['key']}", self.time_limit() + list(how), None, on_response)
        return record

    def write(self, record, *query):
        key = record["key"]
        query = self.time_limit() + list(query)
        if "expected" in record:
            query.append(f"if_revision={record['expected']}")

        def on_response(status, response):
            if status == 200:
                record["outcome"] = "ok"
                if record["op"] == "delete":
                    record["found"] = response["deleted"] == 1
                    record["store_revision"] = response["revision"]
                    self.revisions.pop(key, None)
                else:
                    record.update(revision=response["revision"], version=response["version"])
                    self.revisions[key] = response["revision"]
            elif status == 404 and record["op"] == "delete" and response["error"]["code"] == "key_not_found":
                record.update(outcome="ok", found=False)
            elif status == 412:
                self.refused(record, response, key)
            else:
                self.error(record, status, response)

        if record["op"] == "delete":
            self.send(record, "DELETE", f"/kv/{key}", query, None, on_response)
        else:
            body = json.dumps({"value": record["value"]}).encode()
            self.send(record, "PUT", f"/kv/{key}", query, body, on_response)

    def refused(self, record, response, key):
        record.update(
            outcome="condition",
            failed_op=response["error"].get("operation", 0),
            failed_revision=response["error"]["revision"],
        )
        self.revisions[key] = response["error"]["revision"]

    def batch(self):
        """Over a key and its neighbour, so that the checker's problems stay small."""
        pair = self.rng.randrange(KEYS // 2) * 2
        steps, asked = [], []
        for _ in range(self.rng.randrange(1, 5)):
            kind = self.rng.choice(("set", "set", "get", "delete"))
            step = {"op": kind, "key": self.key(pair + self.rng.randrange(2))}
            operation = {"type": kind, "key": step["key"]}
            if kind == "set":
                step["value"] = operation["value"] = self.value()
            if kind != "get" and self.rng.random() < 0.2:
                step["expected"] = operation["if_revision"] = self.expect(step["key"])
            steps.append(step)
            asked.append(operation)
        record = {"op": "batch", "ops": steps}

        def on_response(status, response):
            if status == 200:
                record.update(outcome="ok", store_revision=response["revision"])
                for step, result in zip(steps, response["results"], strict=True):
                    self.record_result(step, result)
            elif status == 412:
                self.refused(record, response, response["error"]["key"])
            else:
                self.error(record, status, response)

        body = json.dumps({"operations": asked}).encode()
        self.send(record, "POST", "/batch", self.time_limit(), body, on_response)

    def addition(self, by, i):
        """An add to the counter that two neighbouring keys share; it only ever holds numbers."""
        step = {"op": "add", "key": f"n{i // 2}.{self.shared.epoch}", "by": str(by)}
        return step, {"type": "add", "key": step["key"], "by": by}

    def count_up(self):
        step, operation = self.addition(self.rng.randrange(-3, 10), self.rng.randrange(KEYS))

        def on_response(status, response):
            if status == 200:
                step["outcome"] = "ok"
                self.record_result(step, response["results"][0])
            else:
                self.error(step, status, response)

        self.send(
            step, "POST", "/batch", self.time_limit(), json.dumps({"operations": [operation]}).encode(), on_response
        )

    def count_to_bound(self):
        step = {"op": "add", "key": f"b.{self.shared.epoch}", "by": "3", "number_below": "11"}
        operation = {"type": "add", "key": step["key"], "by": 3, "max": 10}

        def on_response(status, response):
            if status == 200:
                step["outcome"] = "ok"
                self.record_result(step, response["results"][0])
            elif response["error"]["code"] == "out_of_range":
                step["outcome"] = "condition"
            else:
                self.error(step, status, response)

        self.send(
            step, "POST", "/batch", self.time_limit(), json.dumps({"operations": [operation]}).encode(), on_response
        )

    def count_down(self):
        key = f"b.{self.shared.epoch}"
        step = {"op": "add", "key": key, "by": "-7"}
        record = {"op": "txn", "if": [{"op": "compare", "key": key, "number_below": "9"}], "else": [step]}
        body = {"if": [{"key": key, "number": {"lt": 9}}], "else": [{"type": "add", "key": key, "by": -7}]}
        self.send_txn(record, body, lambda result: self.record_result(step, result))

    def use_ttl(self):
        """The key is created only with a time to live, so a touch may not find it without one."""
        key, choice = f"t.{self.shared.epoch}", self.rng.random()
        if choice < 0.2:
            self.expiring.add(key)
            self.write({"op": "set", "key": key, "value": self.value()}, f"ttl={LASTING_TTL}")
        elif choice < 0.5:
            self.write({"op": "cas", "key": key, "value": self.value(), "expected": self.expect(key) or 1}, "ttl=keep")
        elif choice < 0.6:
            self.write({"op": "delete", "key": key})
        else:
            self.touch(key)

    def watch_expiry(self):
        """Puts a key with a short time to live, and reads it until it is gone.  For the checker, the expiry is a delete
        with an unknown outcome, which is called when the time to live has passed.  So the key may vanish only after
        that time, and may never return."""
        if self.short_lived is not None:
            record = self.read(key=self.short_lived["key"])
            if record["outcome"] == "ok" and "value" not in record:
                self.expiring.discard(record["key"])
                self.record_expiry(record["node"] - 1)
            return
        self.term_at_put = self.term_of(self.rng.choice(self.shared.cluster.serving()))
        value = self.value()
        self.short_lived = {"op": "set", "key": f"e.{value}", "value": value}
        self.expiring.add(self.short_lived["key"])
        self.write(self.short_lived, "ttl=1s")

    def term_of(self, number):
        """The term of the leader that this node knows, or None.  It only matters while clocks can mislead."""
        if number is None or not self.shared.cluster.has_misleading_clocks:
            return None
        try:
            status, body = self.connections[number].send("GET", "/status", None, self.timeout_s())
        except (NotSent, OSError):
            return None
        found = json.loads(body) if status == 200 else {}
        return found["term"] if found.get("leader") else None

    def may_have_ended_early(self, number):
        """Only if the key has lived across an election, soon after a node's start, while wrong clocks could make that
        look like an outage.  The node `number` has found the key absent."""
        cluster = self.shared.cluster
        if not cluster.has_misleading_clocks or cluster.launched_ns < self.settled_ns:
            return False
        return self.term_at_put is None or self.term_of(number) != self.term_at_put

    def record_expiry(self, number):
        put, self.short_lived = self.short_lived, None
        expiry = {
            "op": "delete",
            "key": put["key"],
            "process": self.number,
            "node": put["node"],
            "outcome": "unknown",
            "call": put["call"] + (0 if self.may_have_ended_early(number) else 1_000_000_000),
        }
        self.file.write(json.dumps(expiry, separators=(",", ":")) + "\n")
        if put["outcome"] == "ok":
            self.settled_ns = put["call"]

    def touch(self, key):
        """It changes nothing that the checker knows, so it counts as a comparison with what it returns."""
        seen = {"op": "compare", "key": key}
        record = {"op": "txn", "if": [seen], "succeeded": True}

        def on_response(status, response):
            if status == 200:
                seen.update(found=True, version=response["version"])
                self.revisions[key] = response["revision"]
            elif response["error"]["code"] == "key_not_found":
                seen["found"] = False
            else:
                self.error(record, status, response)
            record.setdefault("outcome", "ok")

        self.send(record, "POST", "/touch", self.time_limit() + [f"key={key}", f"ttl={LASTING_TTL}"], b"", on_response)

    def append(self):
        prefix, value = f"q.{self.shared.epoch}/", str(self.rng.randrange(1, 2**14))
        step = {"op": "append", "prefix": prefix, "value": value}
        record = {"op": "txn", "if": [{"op": "compare", "prefix": prefix, "count_below": "4"}], "then": [step]}
        body = {
            "if": [{"prefix": prefix, "count": {"lt": 4}}],
            "then": [{"type": "append", "prefix": prefix, "value": value}],
        }
        self.send_txn(record, body, lambda result: step.update(revision=result["revision"]), self.wait())

    def wait(self):
        """A request that waits takes effect at one moment like any other, so the history does not mention the wait."""
        return ["wait=100ms"] if self.rng.random() < 0.5 else []

    def send_pop(self, step, operation):
        def on_response(status, response):
            if status == 200:
                record.update(outcome="ok", succeeded=True)
                step.update(value=response["results"][0].get("value"))
            else:
                self.error(record, status, response)

        record = {"op": "txn", "then": [step]}
        self.send(
            record,
            "POST",
            "/batch",
            self.time_limit() + self.wait(),
            json.dumps({"operations": [operation]}).encode(),
            on_response,
        )

    def pop(self):
        step = {"op": "pop", "prefix": f"q.{self.shared.epoch}/"}
        self.send_pop(step, {"type": "pop", "prefix": step["prefix"]})

    def claim(self):
        step = {"op": "claim", "prefix": f"q.{self.shared.epoch}/"}
        self.send_pop(
            step, {"type": "pop", "prefix": step["prefix"], "to": CLAIMS + step["prefix"], "ttl": LASTING_TTL}
        )

    def send_txn(self, record, body, on_result, query=()):
        def on_response(status, response):
            if status == 200:
                record.update(outcome="ok", succeeded=response["succeeded"])
                for result in response["results"]:
                    on_result(result)
            else:
                self.error(record, status, response)

        self.send(record, "POST", "/txn", [*self.time_limit(), *query], json.dumps(body).encode(), on_response)

    def txn(self):
        """Creates an absent key or deletes a present one; increments a counter if the comparison fails."""
        i, value = self.rng.randrange(KEYS), self.value()
        key = self.key(i)
        present = self.rng.random() < 0.5
        step, operation = self.addition(1, i)
        taken = {"op": "delete", "key": key} if present else {"op": "set", "key": key, "value": value}
        record = {"op": "txn", "if": [{"op": "compare", "key": key, "found": present}], "then": [taken], "else": [step]}
        asked = {"type": "delete", "key": key} if present else {"type": "set", "key": key, "value": value}
        body = {"if": [{"key": key, "exists": present}], "then": [asked], "else": [operation]}
        self.send_txn(record, body, lambda result: self.record_result(taken if record["succeeded"] else step, result))

    @staticmethod
    def record_result(step, result):
        if step["op"] == "delete":
            step["found"] = result["deleted"] == 1
        elif step["op"] in ("set", "add") or result["found"]:
            step.update(revision=result["revision"], version=result["version"])
            if step["op"] != "set":
                step["value"] = result["value"]


class GrpcConnection(HttpConnection):
    """The same through etcd's API, with errors translated to their REST form."""

    NOT_APPLIED = ("no leader", "too many requests", "server stopped", "space exceeded", "not capable")

    def send(self, method, target, body, timeout_s):
        if self.socket is not None and self.socket.going_away:
            self.close()
        try:
            self.socket = self.socket or grpc_client.Channel(self.address, timeout_s, tls=self.tls)
            self.socket.socket.settimeout(timeout_s)
        except OSError as error:
            raise NotSent(str(error)) from error
        try:
            response = self.socket.open(body[0], **self.headers).send(**body[1]).end().receive()
            return 200, json.dumps(response, default=bytes.decode)
        except grpc_client.Status as status:
            code, text = status.args
            outcome = "not_applied" if method == "GET" or text.endswith(self.NOT_APPLIED) else "unknown"
            return 503 if code in (8, 14, 15) else 400, json.dumps({"error": {"code": text, "outcome": outcome}})
        except OSError:
            self.close()
            raise


class GrpcClient(Client):
    connection_class = GrpcConnection

    def send_random_request(self):
        kind = self.rng.choice(("get", "get", "get", "set", "set", "cas", "delete"))
        record = {"op": kind, "key": self.key()}
        key = {"key": record["key"].encode()}
        call = (grpc_client.RANGE if kind == "get" else grpc_client.DELETE), key
        if kind in ("set", "cas"):
            record["value"] = self.value()
            call = grpc_client.PUT, {**key, "value": record["value"].encode(), "prev_kv": 1}
        if kind == "cas":
            record["expected"] = self.expect(record["key"])
            call = (
                grpc_client.TXN,
                {
                    "compare": [{**key, "target": 2, "mod_revision": record["expected"]}],
                    "success": [{"request_put": call[1]}],
                    "failure": [{"request_range": key}],
                },
            )
        self.send(
            record,
            "GET" if kind == "get" else "POST",
            "",
            [],
            call,
            lambda status, response: self.on_response(record, status, response),
        )

    def on_response(self, record, status, response):
        if status != 200:
            self.error(record, status, response)
            return
        result = response["responses"][0].popitem()[1] if record["op"] == "cas" else response
        item, revision = result.get("kvs", [{}])[0], response["header"]["revision"]
        record["outcome"] = "ok"
        if record["op"] == "cas" and not response.get("succeeded"):
            record.update(outcome="condition", failed_op=0, failed_revision=item.get("mod_revision", 0))
        elif record["op"] == "delete":
            record.update(found="deleted" in result, store_revision=revision)
        elif record["op"] != "get":
            record.update(revision=revision, version=result.get("prev_kv", {}).get("version", 0) + 1)
        elif item:
            record.update(value=item["value"], revision=item["mod_revision"], version=item["version"])
        self.revisions[record["key"]] = record.get("revision", item.get("mod_revision", 0))


class ClientPool:
    """A context manager that runs the clients."""

    def __init__(self, cluster, seed, rate=0):
        self.shared = Shared(cluster, rate)
        self.clients = [(GrpcClient if n % 2 else Client)(self.shared, cluster.slots, n, seed) for n in range(CLIENTS)]

    def __enter__(self):
        for client in self.clients:
            client.start()
        return self

    def __exit__(self, *_):
        self.shared.stopping.set()
        for client in self.clients:
            client.join(HANG_S)

    def answered(self):
        return self.shared.answered()

    def ended(self):
        """The number of requests with any outcome."""
        return sum(self.shared.outcomes.values())

    def snapshot(self):
        return dict(self.shared.outcomes)
