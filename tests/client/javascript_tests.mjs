// The tests of clients/javascript.  test_javascript.py runs each exported function in Node.js and in Chromium, unless its
// name ends in _in_node or _in_a_browser.  So this file uses only what both have.
//
// A test gets `holdfast` (the package), `connect` (makes a client that is closed afterwards), `db` (such a client),
// `endpoints`, and `control`, which has test_javascript.py act on the cluster.

const show = value =>
  JSON.stringify(value, (_, each) =>
    typeof each === "bigint"
      ? `${each}n`
      : each instanceof Uint8Array
        ? `bytes ${each}`
        : each === undefined
          ? "(undefined)"
          : each,
  );

function equal(actual, expected) {
  if (show(actual) !== show(expected))
    throw new Error(`expected ${show(expected).slice(0, 500)}, but got ${show(actual).slice(0, 500)}`);
}

async function rejects(promise, kind, pattern = /./) {
  const error = await promise.then(
    value => ({ resolved: value }),
    reason => reason,
  );
  if (!(error instanceof kind) || !pattern.test(error.message))
    throw new Error(`expected ${kind.name} ${pattern}, but got ${error.stack ?? show(error)}`);
  return error;
}

const sleep = ms => new Promise(resolve => setTimeout(resolve, ms));
const range = n => [...Array(n).keys()];
const keysOf = items => items.map(item => item.key);
const aborted = signal =>
  new Promise(resolve => (signal.aborted ? resolve() : signal.addEventListener("abort", resolve)));

// The time limit of test_javascript.py ends a wait that never does.
async function until(condition) {
  while (!(await condition())) await sleep(20);
}

export async function run(test, holdfast, { endpoints, controlUrl }) {
  const clients = [];
  const connect = (nodes = endpoints, options = {}) => {
    clients.push(new holdfast.Client(nodes, { timeout: "2m", ...options }));
    return clients.at(-1);
  };
  const control = async action =>
    (await fetch(`${controlUrl}/${action}`, { method: "POST", headers: { Connection: "close" } })).json();
  try {
    await test({ holdfast, op: holdfast.op, db: connect(), connect, control, controlUrl, endpoints });
  } finally {
    clients.forEach(client => client.close());
  }
}

// ---- requests

export async function any_bytes_round_trip({ db, op }) {
  const large = Uint8Array.from({ length: 1 << 18 }, (_, i) => i);
  for (const [key, value] of [
    ["a/../b +?&%ü😀", new Uint8Array()],
    ["\ufeff.", Uint8Array.of(0xef, 0xbb, 0xbf)],
    [Uint8Array.of(0xff, 0, 0xc3, 0xa4, 0xed, 0xa0, 0x80, 0xf0, 0x9f, 0x98, 0x80, 0xe2, 0x82), large],
  ]) {
    const revision = await db.put(key, value),
      item = await db.get(key);
    equal([item.value, item.revision], [value, revision]);
    const { succeeded } = await db.txn({
      if: [op.compare(item.key, { value: item.text })],
      then: [op.put(item.key, "\0")],
    });
    equal([succeeded, (await db.get(key)).text], [true, "\0"]);
    equal([await db.delete(key), await db.delete(key), await db.get(key)], [true, false, undefined]);
  }
}

export async function raw_values_keep_their_facts_and_have_their_own_buffers({ db }) {
  const values = ["short", "\n".repeat(600), "é".repeat(50_000), "\udcff\n", ""];
  for (const [i, value] of values.entries()) await db.put(`raw/ключ${i}`, value, { ttl: "1h" });
  const gotten = await Promise.all(values.map((_, i) => db.get(`raw/ключ${i}`)));
  for (const items of [gotten, (await db.list("raw/")).items])
    for (const [i, { key, text, value, version, lease }] of items.entries())
      equal(
        [key, text, value.constructor.name, value.buffer.byteLength, version, typeof lease],
        [`raw/ключ${i}`, values[i], "Uint8Array", value.length, 1, "string"],
      );
}

export async function a_watch_that_is_not_read_leaves_its_backlog_to_the_node_in_node({ db, connect, endpoints }) {
  const { Socket } = await import("node:net");
  const paused = () => process._getActiveHandles().filter(each => each instanceof Socket && each.isPaused());
  const watch = await connect(endpoints).watch({ key: "unread" }),
    before = paused().length;
  for (const i of range(4)) await db.put("unread", String(i).repeat(100_000));
  await until(() => paused().length > before);
  for (const i of range(4)) equal((await watch.next()).value.events[0].text, String(i).repeat(100_000));
}

export async function integers_are_exact_in_64_bits({ db, op, holdfast }) {
  const max = 2n ** 63n - 1n;
  equal([await db.add("exact", max - 1n), await db.add("exact", 1, { max })], [max - 1n, max]);
  await rejects(db.add("exact"), holdfast.OutOfRangeError);
  equal((await db.txn({ if: [op.compare("exact", { number: { gt: max - 1n } })] })).succeeded, true);
  await rejects(db.add("exact", 2 ** 53), RangeError, /bigint/);
}

export async function large_revisions_are_not_rounded({ connect, controlUrl }) {
  const item = await connect(controlUrl).get("any"); // test_javascript.py answers with MADE_UP_ITEM
  equal(
    [item.revision, item.createRevision, item.version, item.text],
    [2n ** 64n - 1n, 2n ** 53n + 1n, 7, '\\":9007199254740993,\\'],
  );
}

export async function mistakes_are_refused_before_anything_is_sent({ db, op, holdfast }) {
  const attempt = async action => action();
  for (const [action, kind, pattern] of [
    [() => db.put("wrong", 5), TypeError, /strings or Uint8Arrays/],
    [() => db.put("wrong", "\ud83d"), TypeError, /surrogate/],
    [() => db.put("wrong", "", { if_revision: 1 }), TypeError, /unknown option "if_revision".*ifRevision/],
    [() => db.put("wrong", "", { ttl: "30" }), TypeError, /invalid duration/],
    [() => db.put("wrong", "", { lease: Promise.resolve() }), TypeError, /await/],
    [() => db.put("wrong", "", { idempotencyKey: "a b" }), TypeError, /visible/],
    [() => db.deletePrefix(undefined), TypeError, /strings/],
    [() => db.batch([{ type: "delete_prefix", prefix: "" }]), RangeError, /op.deleteAll/],
    [() => db.revert({ prefix: undefined }, { to: 1 }), TypeError, /allKeys/],
    [() => db.txn({ when: [], then: [op.put("wrong", "")] }), TypeError, /unknown option "when"/],
    [() => op.compare("wrong", { revision: undefined, version: 1 }), TypeError, /bigint/],
    [() => db.withLock("wrong", () => {}), TypeError, /follows the options/],
    [() => new holdfast.Client("8001,db2", { token: "t" }), TypeError, /unencrypted/],
    [() => new holdfast.Client("[::1]", { token: "t\r\nA: b" }), TypeError, /visible/],
    [() => new holdfast.Client("ftp://db1"), TypeError, /invalid endpoint/],
    [() => new holdfast.Client({ token: "t" }), TypeError, /before the options/],
  ])
    await rejects(attempt(action), kind, pattern);
  equal(await db.count("wrong"), 0);
}

export async function errors_have_classes_and_details({ db, holdfast }) {
  const revision = await db.put("taken", "", { ifRevision: 0 });
  const failed = await rejects(db.put("taken", "", { ifRevision: 0n }), holdfast.ConditionFailedError);
  equal(
    [failed.name, failed.revision, failed.outcome, failed.status],
    ["ConditionFailedError", revision, "not_applied", 412],
  );
  equal((await rejects(db.put("taken", new Uint8Array(1_572_865)), holdfast.HoldfastError)).code, "too_large");
  equal(await db.compact(await db.put("taken", "again")), revision + 1n);
  equal((await rejects(db.get("taken", { at: revision }), holdfast.CompactedError)).oldestRevision, revision + 1n);
}

export async function other_requests_reach_their_routes({ db, connect, endpoints }) {
  const { revision } = await db.request("PUT", "/kv/other ü", { query: { ttl: "1h" }, body: { value: "1" } });
  equal(await db.request("GET", "/kv/other ü", { query: { raw: true } }), Uint8Array.of(49));
  const item = await db.get("other ü", { at: new Date(Date.now() + 1000), minRevision: revision });
  equal([item.leaseTtl, typeof item.lease], [3_600_000, "string"]);
  await db.backupVerified();
  equal((await connect(endpoints[0]).defrag()).name, "node1");
}

export async function lists_and_watches_reassemble_pages({ db, op }) {
  const keys = range(2500).map(i => `many/${String(i).padStart(4, "0")}${"k".repeat(480)}`);
  for (const at of [0, 1000, 2000]) await db.batch(keys.slice(at, at + 1000).map(key => op.put(key, "v")));
  equal(keysOf((await db.list("many/")).items), keys);
  const some = await db.list("many/", { limit: 1001, reverse: true });
  equal([keysOf(some.items), some.more], [keys.slice(-1001).reverse(), true]);
  equal((await db.history({ prefix: "many/" }, { limit: 1001, keysOnly: true })).length, 1001);
  const watch = await db.watch("many/", { initial: true }),
    first = await watch.poll(Infinity);
  equal([keysOf(first.events), first.initial, await watch.poll(10)], [keys, true, undefined]);
  await db.deletePrefix("many/");
  equal(keysOf((await watch.next()).value.events), keys);
}

export async function a_watch_ends_by_break_close_or_signal({ db, connect }) {
  const watch = await db.watch({ key: "ends" }, { previous: true });
  await db.put("ends", "1");
  await db.put("ends", "2");
  const both = await Promise.all([watch.next(), watch.next()]);
  equal(
    both.map(
      ({
        value: {
          events: [event],
        },
      }) => [event.text, event.previous],
    ),
    [
      ["1", undefined],
      ["2", Uint8Array.of(49)],
    ],
  );
  await db.put("ends", "3");
  for await (const _ of watch) break;
  equal((await watch.next()).done, true);

  const controller = new AbortController(),
    other = connect(),
    quiet = { heartbeat: "10m" };
  const watches = [
    await db.watch("quiet/", quiet),
    await other.watch("quiet/", quiet),
    await db.watch("quiet/", { ...quiet, signal: controller.signal }),
  ];
  const reads = watches.map(each => each.next());
  watches[0].close();
  other.close();
  controller.abort(new RangeError("stop"));
  await rejects(reads[2], RangeError, /stop/);
  equal([(await reads[0]).done, (await reads[1]).done], [true, true]);
  await rejects(other.get("ends"), Error, /^closed/);
}

export async function the_leader_is_preferred_if_it_is_an_endpoint({ connect, control, endpoints }) {
  const db = connect([await control("follower"), ...endpoints]);
  await until(async () => (await db.request("GET", "/status")).state === "leader");
}

export async function only_the_endpoints_get_requests({ connect, control }) {
  const db = connect(await control("follower"));
  const { name } = await db.request("GET", "/status");
  await db.put("forwarded", "");
  equal((await db.request("GET", "/status")).name, name);
}

// ---- leases and locks

export async function a_lock_excludes_others({ db, holdfast }) {
  await db.withLock("one ü/..", { value: "me", ttl: "10m" }, async lock => {
    equal((await db.get(lock.key)).createRevision, lock.token);
    for (const wait of [0, 10])
      equal((await rejects(db.lock("one ü/..", { wait }), holdfast.LockedError)).holder, "me");
  });
  await rejects(
    db.withLease({}, async lease => {
      await db.put("one ü/worker", "", { lease });
      throw new RangeError("the work failed");
    }),
    RangeError,
  );
  equal(await db.count("one ü/"), 0);
  // A browser has only six connections to a node, and the holder needs one.
  await db.put("locked sum", "0");
  await Promise.all(
    range(4).map(() =>
      db.withLock("sum", { ttl: "10m" }, async () =>
        db.put("locked sum", String(Number((await db.get("locked sum")).text) + 1)),
      ),
    ),
  );
  equal((await db.get("locked sum")).text, "4");
}

export async function a_lock_renews_itself({ db, holdfast }) {
  for (const ttl of [1000, 4000, 16_000]) {
    // a busy machine may lose a short one
    const isKept = await db
      .withLock("renewed", { ttl }, async lock => {
        await sleep(1.3 * ttl);
        return (await db.get(lock.key)) !== undefined;
      })
      .catch(error => rejects(Promise.reject(error), holdfast.LeaseLostError).then(() => false));
    if (isKept) return;
  }
  throw new Error("the lock was lost each time");
}

export async function a_lock_reports_the_loss_of_its_key({ db, holdfast }) {
  await rejects(
    db.withLock("robbed", { ttl: "10m" }, async lock => {
      await db.delete(lock.key);
      await aborted(lock.signal);
      equal(lock.held, false);
    }),
    holdfast.LeaseLostError,
    /key of the lock/,
  );
}

export async function a_lease_is_lost_at_once_after_the_machine_has_slept({ db }) {
  const lease = await db.lease({ ttl: "1h" }),
    realNow = Date.now;
  Date.now = () => realNow() + 3_600_000; // as after the sleep of a laptop, which stops only the monotonic clock
  const { held } = lease;
  Date.now = realNow;
  equal([held, lease.held, lease.signal.aborted], [false, false, true]);
  await lease.release();
}

export async function an_aborted_waiter_leaves_the_queue({ db }) {
  const waiters = async () => (await db.request("GET", "/locks/left")).waiters.length;
  await db.withLock("left", { ttl: "10m" }, async () => {
    const controller = new AbortController(),
      waiting = db.lock("left", { ttl: "10m", signal: controller.signal });
    await until(waiters);
    controller.abort(new RangeError("stop"));
    await rejects(waiting, RangeError, /stop/);
    await until(async () => (await waiters()) === 0);
  });
}

export async function await_using_releases_a_lock({ db }) {
  {
    await using _ = await db.lock("using");
    equal(await db.count("using/"), 1);
  }
  equal(await db.count("using/"), 0);
}

export async function many_calls_share_a_client_and_a_signal_in_node({ db }) {
  const { signal } = new AbortController(); // Node.js would print a warning, which fails the test, at the eleventh listener
  const sums = await Promise.all(range(50).map(() => db.add("shared", 1, { signal })));
  equal(new Set(sums).size, 50);
}

export async function nothing_that_has_ended_leaves_a_listener_or_a_timer_in_node({ db, connect, holdfast }) {
  const { getEventListeners } = await import("node:events");
  const timers = () => process.getActiveResourcesInfo().filter(kind => kind === "Timeout").length;
  const { signal } = new AbortController(),
    timersBefore = timers();
  const uses = {
    burst: () => Promise.all(range(50).map(() => db.put("tidy/a", "1", { signal }))),
    list: () => db.list("tidy/", { signal }),
    refusal: () => rejects(db.put("tidy/a", "2", { ifRevision: 0, signal }), holdfast.ConditionFailedError),
    outage: () => rejects(connect("127.0.0.1:1", { timeout: 50 }).get("a", { signal }), holdfast.UnavailableError),
    wait: () => db.pop("tidy/none/", { wait: 100, signal }),
    lease: () => db.withLease({ signal }, () => {}),
    lock: () =>
      db.withLock("tidy", { signal }, () => rejects(db.lock("tidy", { wait: 100, signal }), holdfast.LockedError)),
    async watch() {
      using watch = await db.watch("tidy/", { signal });
      await watch.poll(1);
    },
    async mirror() {
      using mirror = await db.mirror("tidy/", { signal });
      await mirror.waitChange(mirror.snapshot(), { timeout: 1, signal });
    },
  };
  for (const [name, use] of Object.entries(uses)) {
    await use();
    await sleep(0);
    equal([name, getEventListeners(signal, "abort").length, timers() - timersBefore], [name, 0, 0]);
  }
}

export async function a_signal_that_was_used_before_still_aborts({ db }) {
  const controller = new AbortController(),
    { signal } = controller;
  await db.get("a", { signal });
  const waiting = db.pop("none/", { wait: Infinity, signal });
  await db.get("a", { signal });
  controller.abort(new RangeError("enough"));
  await rejects(waiting, RangeError, /enough/);
}

export async function a_burst_opens_few_connections_and_holds_up_no_wait_in_node({ db, connect, holdfast, endpoints }) {
  // If the node stalls, the client replaces connections.  The old ones stay listed until Node.js has freed them.
  const { Socket } = await import("node:net");
  const sockets = () => process._getActiveHandles().filter(each => each instanceof Socket && !each.destroyed).length;
  const single = connect(endpoints[0]),
    before = sockets();
  let done = 0,
    most = 0;
  const burst = range(800).map(() =>
    single.add("burst").then(() => {
      done++;
      most = Math.max(most, sockets() - before);
    }),
  );
  await rejects(single.get("burst", { timeout: 1 }), holdfast.UnavailableError, /behind other requests/);
  equal([(await single.txn({}, { wait: "1m" })).succeeded, done < 700], [true, true]);
  await Promise.all(burst);
  equal([(await db.get("burst")).text, most > 0 && most <= 34], ["800", true]);
}

export async function a_release_overtakes_a_burst_in_node({ db }) {
  const lock = await db.lock("overtaking", { ttl: "10m" }),
    controller = new AbortController();
  const burst = range(2000).map(() => db.add("overtaken", 1, { signal: controller.signal }).catch(() => {}));
  await lock.release();
  controller.abort();
  await Promise.all(burst);
  equal([await db.count("overtaking/"), Number((await db.get("overtaken"))?.text ?? 0) < 1900], [0, true]);
}

export async function an_aborted_pop_gives_its_claim_back_even_if_its_client_is_closed({ db, connect, endpoints }) {
  for (const _ of range(10)) {
    // Both jobs arrive together, so the second pop is usually aborted too late.
    const controller = new AbortController(),
      options = { to: "claims/", ttl: "1h", wait: "10m" };
    const worker = connect(endpoints),
      pops = ["mail/", "sms/"].map(queue => worker.pop(queue, { ...options, signal: controller.signal }));
    await db.batch(["mail/", "sms/"].map(prefix => ({ type: "append", prefix, value: "" })));
    await Promise.race(pops);
    controller.abort();
    worker.close();
    for (const [i, { value }] of (await Promise.allSettled(pops)).entries())
      await db.delete((value ?? (await db.pop(["mail/", "sms/"][i], options))).key);
  }
}

export async function a_key_that_is_given_as_text_is_not_printed_in_node({ connect, endpoints }) {
  const pem = "-----BEGIN PRIVATE KEY-----";
  for (const key of [pem, new TextEncoder().encode(pem)])
    await rejects(
      (async () => connect(endpoints, { cert: "/dev/null", key }))(),
      TypeError,
      /^key must be the name of a file[^-]*$/,
    );
}

// ---- failures

export async function writes_watches_and_locks_survive_kills_of_the_leader({ db, connect, control }) {
  const watch = await connect(await control("leader_first")).watch({ key: "survivor" });
  const sums = [];
  await db.withLock("survivor lock", { ttl: "10m" }, async lock => {
    for (const _ of range(2)) {
      let isRunning = true;
      const writers = range(3).map(async () => {
        while (isRunning) sums.push(Number(await db.add("survivor")));
      });
      const progress = (goal = sums.length + 10) => until(() => sums.length >= goal);
      await progress();
      await control("kill_leader");
      await progress();
      isRunning = false;
      await Promise.all(writers);
      await control("heal");
    }
    equal((await db.get(lock.key)).createRevision, lock.token);
  });
  const expected = range(sums.length).map(i => i + 1),
    seen = [];
  equal(
    sums.sort((a, b) => a - b),
    expected,
  );
  for await (const {
    events: [event],
  } of watch)
    if (seen.push(Number(event.text)) === sums.length) break;
  equal([seen, (await db.get("survivor")).text], [expected, String(sums.length)]);
}

export async function waiting_requests_survive_a_kill_of_the_leader({ db, op, connect, control }) {
  const waiter = connect(await control("leader_first")),
    controller = new AbortController();
  const job = waiter.pop("awaited/", { to: "claims/", ttl: "10m", wait: Infinity });
  const barrier = waiter.txn({ if: [op.compare("go", { exists: true })], then: [op.add("passed")] }, { wait: "10m" });
  const abandoned = waiter.pop("never/", { wait: "10m", signal: controller.signal });
  equal(await db.pop("awaited/", { wait: 200 }), undefined); // This also gives the other requests time to arrive.
  await control("kill_leader");
  await db.batch([op.append("awaited/", "job"), op.put("go", "")]);
  equal([(await job).text, (await barrier).results[0].value, await db.count("claims/")], ["job", 1n, 1]);
  controller.abort(new RangeError("stop"));
  await rejects(abandoned, RangeError, /stop/);
}

export async function a_write_whose_response_is_lost_is_applied_once({ db, connect, controlUrl, endpoints }) {
  // test_javascript.py passes a batch on to the cluster, and closes the connection without a response.
  equal(await connect([controlUrl, ...endpoints]).add("once"), 1n);
  equal((await db.get("once")).text, "1");
}

export async function a_write_that_failed_after_it_was_applied_is_not_repeated({
  connect,
  controlUrl,
  endpoints,
  holdfast,
}) {
  // test_javascript.py answers a transaction with the error "overloaded" and the outcome "applied".
  const db = connect([controlUrl, ...endpoints]);
  const body = { then: [{ type: "add", key: "twice" }] };
  equal((await rejects(db.request("POST", "/txn", { body }), holdfast.UnavailableError)).outcome, "applied");
  equal(await db.get("twice"), undefined);
}

export async function waiters_and_watches_leave_a_node_that_hangs({ connect, control, endpoints }) {
  const follower = await control("follower"),
    others = endpoints.filter(url => url !== follower);
  const db = connect(others),
    moving = connect([follower, ...others]);
  const watch = await connect([follower, ...others]).watch({ key: "hang" }, { heartbeat: 100 });
  const first = await db.lock("hang", { ttl: "10m" }),
    waiting = moving.lock("hang", { ttl: "10m" });
  await until(async () => (await db.request("GET", "/locks/hang")).waiters.length);
  await control("pause_follower");
  await first.release();
  const revision = await db.put("hang", "");
  equal([(await watch.next()).value.revision, (await waiting).token > first.token], [revision, true]);
  await (await waiting).release();
}

export async function a_silent_node_causes_lease_loss_and_true_outcomes_in_node({ connect, control, holdfast }) {
  const follower = await control("follower");
  const lease = await connect(follower).lease({ ttl: "1s" });
  const hasty = connect(follower, { timeout: 300 });
  await control("pause_follower");
  await aborted(lease.signal);
  const sent = hasty.put("silent", "", { timeout: "3s" }); // a busy machine needs time to send it
  equal((await rejects(sent, holdfast.UnavailableError, /may have been applied/)).outcome, "unknown");
  equal((await rejects(hasty.get("silent"), holdfast.UnavailableError)).outcome, "not_applied");
  await rejects(hasty.get("silent", { timeout: "1h", signal: AbortSignal.timeout(10) }), Error, /timeout/);
  await control("kill_paused");
  const refused = await rejects(hasty.put("silent", ""), holdfast.UnavailableError);
  equal([refused.code, refused.outcome], ["unreachable", "not_applied"]);
  await rejects(hasty.lock("silent"), holdfast.UnavailableError); // although the wait has no limit
}

// ---- mirrors; test_mirror.py has them go through faults

export async function a_mirror_is_a_read_only_map_of_items({ db, op }) {
  const binary = Uint8Array.of(112, 47, 255);
  await db.batch([op.put("p/b", "1"), op.put(binary, "2"), op.put("p/a", "3"), op.put("q", "")]);
  const mirror = await db.mirror("p/"),
    visited = [];
  mirror.forEach((item, key) => visited.push(key + item.text));
  equal(visited, ["p/a3", "p/b1", "p/\udcff2"]);
  equal([...mirror.keys()], [...new Map(mirror).keys()]);
  const begun = mirror.values();
  begun.next();
  await mirror.waitRevision(await db.put("p/b", "new"));
  equal(begun.next().value.text, "1");
  equal(
    [mirror.size, mirror.get(binary).text, mirror.has("p/a"), mirror.has("q"), mirror.get("p/"), mirror.set],
    [3, "2", true, false, undefined, undefined],
  );
}

export async function waits_of_a_mirror_tell_changes_from_the_revisions_of_other_keys({ db, holdfast }) {
  const mirror = await db.mirror("p/", { heartbeat: 100 }),
    empty = mirror.snapshot(),
    other = await db.put("q", "");
  equal((await mirror.waitRevision(other)).revision, other);
  equal(await mirror.waitChange(empty, { timeout: 10 }), undefined);
  await rejects(mirror.waitRevision(other + 1n, { timeout: 10 }), holdfast.UnavailableError, /not reached/);
  await rejects(mirror.waitChange(empty, { signal: AbortSignal.timeout(10) }), globalThis.DOMException);
  await rejects(mirror.waitChange(mirror), TypeError, /takes a snapshot/);
  equal((await mirror.waitRevision(await db.put("p/a", "1"))).get("p/a").text, "1");
  equal([(await mirror.waitChange(empty)).size, empty.size], [1, 0]);
}

export async function closing_a_mirror_or_its_client_ends_reads_and_waits({ db, holdfast }) {
  for (const closesClient of [false, true]) {
    const mirror = await db.mirror("p/", { heartbeat: "10m" }),
      waiter = mirror.waitChange(mirror.snapshot());
    (closesClient ? db : mirror).close();
    equal(await waiter, undefined);
    await rejects((async () => mirror.get("p/a"))(), holdfast.HoldfastError, /^closed/);
  }
  await rejects(db.mirror("p/"), holdfast.HoldfastError, /^closed/);
}

export async function a_mirror_that_cannot_load_rejects({ db, holdfast }) {
  await rejects(db.mirror("p/", { timeout: 0 }), holdfast.UnavailableError);
  await rejects(db.mirror("p/", { heartbeat: 1 }), holdfast.HoldfastError, /heartbeat/);
  await rejects(db.mirror("p/", { signal: AbortSignal.abort(new RangeError("no")) }), RangeError);
}

export async function snapshots_keep_their_content_while_pages_split_and_join_in_node({ db, op }) {
  let state = 1;
  const below = n => (state = (state * 48271) % 2147483647) % n;
  await db.put("p/", "");
  const mirror = await db.mirror("p/"),
    seen = [];
  for (const step of range(60)) {
    const group = `p/${below(6)}`,
      keys = new Set(range([1, 50, 500][below(3)]).map(() => `${group}${below(1000)}`));
    const operations = [...keys].map(key => (below(10) < 7 ? op.put(key, `${step}`) : op.delete(key)));
    const { revision } = await db.batch(below(5) === 0 ? [op.deletePrefix(group)] : operations);
    seen.push(await mirror.waitRevision(revision));
  }
  for (const snapshot of seen) {
    const { items } = await db.list("p/", { revision: snapshot.revision });
    equal([snapshot.size, [...snapshot.keys()]], [items.length, keysOf(items)]);
    for (const item of items) equal(snapshot.get(item.key).revision, item.revision);
  }
}
