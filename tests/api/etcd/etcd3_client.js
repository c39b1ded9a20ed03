// usage: node etcd3_client.js PACKAGE URL...   Run by test_clients.py.
"use strict";
const assert = require("assert/strict");
const { once } = require("events");
const { Etcd3, EtcdLockFailedError } = require(process.argv[2]);

const [a, b, c] = process.argv.slice(3).map(hosts => new Etcd3({ hosts }));

async function watch() {
  const watcher = await a.watch().prefix("w/").withPreviousKV().create();
  const seen = [];
  watcher.on("put", (item, previous) => seen.push(`${previous?.value}>${item.value}`));
  await b.put("w/1").value("x");
  await c.put("w/1").value("y");
  await Promise.all([once(watcher, "delete"), b.delete().prefix("w/")]);
  assert.deepEqual(seen, ["undefined>x", "x>y"]);
  await watcher.cancel();
}

async function lock() {
  const held = await a.lock("lock").acquire();
  await assert.rejects(b.lock("lock").acquire(), EtcdLockFailedError);
  await held.release();
  assert.equal(await b.lock("lock").do(() => "mine"), "mine");
}

async function lease() {
  const kept = a.lease(6);
  await kept.put("kept").value("1");
  const renewed = once(kept, "keepaliveSucceeded");
  const watcher = await b.watch().key("left").create();
  await Promise.all([renewed, once(watcher, "delete"), c.lease(7, { autoKeepAlive: false }).put("left").value("1")]);
  assert.equal(await b.get("kept").string(), "1");
  await kept.revoke();
  assert.equal(await b.get("kept").string(), null);
}

async function election() {
  const first = await a.election("e").campaign("first").wait();
  const second = b.election("e").campaign("second");
  const observer = await c.election("e").observe();
  assert.equal(observer.leader(), "first");
  await Promise.all([second.wait(), first.resign()]);
  while (observer.leader() !== "second") await once(observer, "change");
}

async function watchWithoutLogin() {
  await (await a.user("root").create("pw")).addRole("root");
  await a.auth.authEnable();
  const stranger = new Etcd3({ hosts: process.argv[3] });
  await assert.rejects(stranger.watch().key("k").create(), /user name is empty/);
}

process.exitCode = 1; // also if a promise is never settled
(async () => {
  for (const test of [watch, lock, lease, election, watchWithoutLogin]) {
    await test();
    console.log(`ok ${test.name}`);
  }
  process.exit(0);
})();
