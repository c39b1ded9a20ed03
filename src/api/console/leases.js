// Locks with their holders and queues, and leases with their keys.
import { may } from "./access.js";
import { absent, get, live, request, send } from "./api.js";
import { display, encode, fromText, keyRange, member } from "./bytes.js";
import {
  $,
  address,
  ask,
  button,
  countdown,
  counted,
  duration,
  empty,
  failureNote,
  h,
  keyLink,
  leaseLink,
  number,
  render,
  table,
  toast,
} from "./dom.js";

const PAGE = 20,
  LEASES_SEARCHED = 100,
  KEYS_SHOWN = 3,
  WAITERS_SHOWN = 3;

// Null if the lease has ended, or has keys that the token may not read.
async function readLease(id, signal) {
  const lease = await get(`leases/${encodeURIComponent(id)}`, {}, signal).catch(failure =>
    failure.status === 403 ? null : absent(failure),
  );
  return lease && { ...lease, keys: [...lease.keys.map(fromText), ...(lease.keys_b64 ?? []).map(atob)] };
}

const timeLeft = lease =>
  h(
    "span.left",
    {},
    h("meter", { max: lease.ttl_ms, value: lease.left_ms, "aria-hidden": "true" }),
    countdown(Date.now() + lease.left_ms),
  );

const mayRevoke = lease => lease?.keys.every(key => may("write", keyRange(key)));

async function revoke(lease) {
  const text = `This deletes ${counted(lease.keys_count, "key")}. Keys with a lease cannot be restored.`;
  if (!(await ask("Revoke this lease?", text, { yes: "Revoke", danger: true }))) return;
  const { deleted } = await send("DELETE", `leases/${lease.lease}`);
  toast(`The lease has ended, and ${counted(deleted, "key")} with it.`);
}

// ---- locks: each holder and waiter has the key NAME/LEASE, so the leases lead to the names

function lockNames({ lease, keys }) {
  const suffix = `/${BigInt.asIntN(64, BigInt(`0x${lease}`)).toString(16)}`;
  return keys.filter(key => key.endsWith(suffix)).map(key => key.slice(0, -suffix.length));
}

const lockPath = name => `locks/${encode(name).replaceAll("/", "%2F")}`;

// Null if it is free by now, if the token may not read it, or if only etcd's API allows its name.
async function readLock(name, signal) {
  const lock = await get(lockPath(name), {}, signal).catch(failure =>
    [400, 403].includes(failure.status) ? null : absent(failure),
  );
  return lock?.held ? { ...lock, name, lease: await readLease(lock.lease, signal) } : null;
}

async function readLocks(cursor, signal) {
  const page = await get("leases", { limit: LEASES_SEARCHED, cursor }, signal);
  const leases = await Promise.all(
    page.leases.filter(lease => lease.keys_count > 0).map(({ lease }) => readLease(lease, signal)),
  );
  const names = [...new Set(leases.filter(Boolean).flatMap(lockNames))].sort();
  return { shown: (await Promise.all(names.map(name => readLock(name, signal)))).filter(Boolean), next: page.cursor };
}

const client = item => display(member(item, "value").slice(0, 60)) || "(unnamed)";

async function release({ name, lease }) {
  if (
    !(await ask(
      `Release ${display(name)}?`,
      "This deletes its holder's key. The holder may keep working until it notices.",
      { yes: "Release", danger: true },
    ))
  )
    return;
  await request("DELETE", lockPath(name), { lease: lease.lease });
  toast("The lock is released.");
}

function lockRow(lock) {
  const { name, waiters, lease } = lock,
    queue = waiters.slice(0, WAITERS_SHOWN).map(client);
  return h(
    "tr",
    { "data-id": name },
    h("th", { scope: "row" }, keyLink(member(lock, "key"), display(name))),
    h("td", { "data-label": "Holder" }, client(lock)),
    h("td", { "data-label": "Fencing token" }, lock.token),
    h("td", { "data-label": "Expires in" }, lease ? timeLeft(lease) : "–"),
    h(
      "td",
      { "data-label": "Waiting" },
      queue.join(", ") || "–",
      waiters.length > queue.length && ` and ${waiters.length - queue.length} more`,
    ),
    h(
      "td.actions",
      {},
      lease &&
        may("write", keyRange(member(lock, "key"))) &&
        button(".danger", "Release", () => release(lock), display(name)),
    ),
  );
}

function showLocks(place, signal) {
  live(
    signal,
    async () => {
      const { shown, next } = await readLocks(place.from, signal);
      signal.throwIfAborted();
      render(
        $("locks"),
        shown.length > 0
          ? table(["Lock", "Holder", "Fencing token", "Expires in", "Waiting", "Actions.actions"], shown.map(lockRow))
          : (next ?? place.from)
            ? empty("lock", "No locks on this page", `Each page has the locks of ${LEASES_SEARCHED} leases.`)
            : empty("lock", "No locks are held", "Take one with ", h("code", {}, "holdfast lock NAME -- COMMAND")),
        pages(place, "from", next),
      );
    },
    failure => render($("locks"), failureNote(failure)),
  );
}

// ---- leases

function leaseRow(lease, isAlone) {
  const keys = isAlone ? lease.keys : lease.keys.slice(0, KEYS_SHOWN),
    others = lease.keys_count - keys.length;
  const end = () => revoke(lease);
  return h(
    "tr",
    { "data-id": lease.lease },
    h("th", { scope: "row" }, leaseLink(lease.lease)),
    h("td", { "data-label": "TTL" }, duration(lease.ttl_ms)),
    h("td", { "data-label": "Expires in" }, timeLeft(lease)),
    h(
      "td",
      { "data-label": "Keys" },
      h(
        "div.links",
        {},
        keys.map(key => keyLink(key)),
        others > 0 && h("span.faint", {}, `and ${number(others)} more`),
        lease.keys_count === 0 && "–",
      ),
    ),
    h("td.actions", {}, mayRevoke(lease) && button(".danger", "Revoke", end, lease.lease)),
  );
}

function pages(place, name, next) {
  const turn = (text, to) => h("a.button", { href: address("leases", { ...place, [name]: to }) }, text);
  return (
    (next !== undefined || place[name] !== undefined) &&
    h(
      "div.pages",
      {},
      place[name] !== undefined && turn(name === "lease" ? "All leases" : "First page"),
      next !== undefined && turn("Next", next),
    )
  );
}

export function showLeases(_, { lease: only, cursor, from }, signal) {
  const place = { lease: only, cursor, from };
  $("locks").parentElement.hidden = only !== undefined;
  for (const id of ["locks", "leases"]) render($(id));
  if (!$("locks").parentElement.hidden) showLocks(place, signal);
  live(
    signal,
    async () => {
      const page = only ? { leases: [{ lease: only }] } : await get("leases", { limit: PAGE, cursor }, signal);
      const leases = (await Promise.all(page.leases.map(({ lease }) => readLease(lease, signal)))).filter(Boolean);
      signal.throwIfAborted();
      render(
        $("leases"),
        leases.length > 0
          ? table(
              ["Lease", "TTL", "Expires in", "Keys", "Actions.actions"],
              leases.map(lease => leaseRow(lease, only)),
            )
          : only
            ? empty("clock", "No such lease", "It has ended, or it has keys that you may not read.")
            : empty(
                "clock",
                "No leases",
                "Leases that clients renew appear here. A key with a TTL of its own shows it under Keys.",
              ),
        pages(place, only ? "lease" : "cursor", page.cursor),
      );
    },
    failure => render($("leases"), failureNote(failure)),
  );
}
