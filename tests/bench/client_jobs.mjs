// The jobs of clients.py in JavaScript: node client_jobs.mjs holdfast|etcd.  client_jobs.py describes the protocol.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

const BATCH = Array.from({ length: 100 }, (_, number) => `batch/${number}`);
let prefix, keys, value;

async function holdfastJobs() {
  const { Client, op } = await import("../../clients/javascript/src/node.js");
  const db = new Client();
  return {
    put: key => db.put(key, value),
    get: async key => (await db.get(key)).value.length,
    delete: key => db.delete(key),
    batch: () => db.batch(BATCH.map(key => op.put(key, value))),
    txn: key =>
      db.txn({
        if: [op.compare(key, { exists: true })],
        then: [op.put(key, value)],
      }),
    list: async () => (await db.list(prefix)).items.map(item => item.value).length,
    count: async () => Number(await db.count(prefix)),
    history: async () => (await db.history({ prefix })).map(change => change.value).length,
    async replay() {
      let seen = 0;
      for await (const change of await db.watch(prefix, { fromRevision: 1 }))
        if ((seen += change.events.length) >= keys) break;
      return seen;
    },
    async watch(key, calls) {
      const changes = (await db.watch({ key }))[Symbol.asyncIterator]();
      for (let i = 0; i < calls; i++) await Promise.all([changes.next(), db.put(key, value)]);
      await changes.return();
    },
    lease: () => db.withLease({ ttl: "30s" }, lease => db.put("leased", value, { lease })),
    lock: () => db.withLock("lock", { ttl: "30s" }, () => {}),
    queue: () => db.append("jobs/", value).then(() => db.pop("jobs/")),
    counter: () => db.add("counter"),
  };
}

function etcdJobs() {
  const { Etcd3 } = createRequire(import.meta.url)("etcd3"); // Unlike import, require searches NODE_PATH.
  const { HOLDFAST_ENDPOINTS, HOLDFAST_CACERT, HOLDFAST_TOKEN } = process.env;
  const db = new Etcd3({
    // Node.js refuses an IP address as the name of a TLS server.
    hosts: HOLDFAST_ENDPOINTS.replaceAll("https://127.0.0.1", "https://localhost").split(","),
    grpcOptions: { "grpc.max_receive_message_length": -1 },
    ...(HOLDFAST_TOKEN && {
      credentials: { rootCertificate: readFileSync(HOLDFAST_CACERT) },
      auth: { username: "root", password: HOLDFAST_TOKEN },
    }),
  });
  const put = key => db.put(key).value(value);
  return {
    put: key => put(key).exec(),
    get: async key => (await db.get(key).buffer()).length,
    delete: key => db.delete().key(key).exec(),
    batch: async () =>
      db.kv.txn({
        success: await Promise.all(BATCH.map(key => put(key).op())),
      }),
    txn: key => db.if(key, "Version", ">", 0).then(put(key)).commit(),
    list: async () => (await db.getAll().prefix(prefix).exec()).kvs.length,
    count: () => db.getAll().prefix(prefix).count(),
    async replay() {
      const watcher = db.watch().prefix(prefix).startRevision("1").watcher();
      let seen = 0;
      await new Promise(done => watcher.on("put", () => ++seen === keys && done()));
      await watcher.cancel();
      return seen;
    },
    async watch(key, calls) {
      const watcher = await db.watch().key(key).create();
      for (let i = 0; i < calls; i++)
        await Promise.all([new Promise(done => watcher.once("put", done)), put(key).exec()]);
      await watcher.cancel();
    },
    async lease() {
      const lease = db.lease(30);
      await lease.put("leased").value(value).exec();
      await lease.revoke();
    },
    lock: () =>
      db
        .lock("lock")
        .ttl(30)
        .do(() => {}),
  };
}

const jobs = process.argv[2] === "etcd" ? etcdJobs() : await holdfastJobs();
process.stdout.write("\n");
for await (const line of createInterface({ input: process.stdin })) {
  const [job, calls, ...words] = line.split(" ");
  const path = words.slice(2).join(" ");
  const data = readFileSync(path);
  [keys, prefix, value] = [Number(words[0]), words[1], path.endsWith(".txt") ? data.toString() : data];
  const expected = {
    get: data.length,
    list: keys,
    count: keys,
    history: keys,
    replay: keys,
  }[job];
  const before = process.cpuUsage();
  for (let number = 0; number < (job === "watch" ? 1 : calls); number++) {
    const got = await jobs[job](prefix + String(number % keys).padStart(7, "0"), calls);
    if (expected !== undefined && got !== expected) throw new Error(`${job} got ${got} instead of ${expected}`);
  }
  const { user, system } = process.cpuUsage(before);
  process.stdout.write(`${(user + system) / 1e6}\n`);
}
process.exit(0);
