// Locks with their holders and queues, and leases with their keys.
import { may } from "./access.js";
import { absent, get, live, request, send } from "./api.js";
import { display, encode, fromText, keyRange, member, parseKey } from "./bytes.js";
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
  LOCKS_SHOWN = 50,
  LEASES_SEARCHED = 1000,
  LEASES_RECHECKED = 100,
  KEYS_SHOWN = 3,
  WAITERS_SHOWN = 3;

// With one page of its keys.  Null if the lease has ended, or has keys that the token may not read.
async function readLease(id, signal, cursor) {
  const lease = await get(`leases/${encodeURIComponent(id)}`, { cursor }, signal).catch(failure =>
    failure.status === 403 ? null : absent(failure),
  );
  return lease && { ...lease, keys: [...lease.keys.map(fromText), ...(lease.keys_b64 ?? []).map(atob)].sort() };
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
  const text = [
    `This deletes ${counted(lease.keys_count, "key")}. Keys with a lease cannot be restored.`,
    lockNames(lease).length > 0 && ` ${LOCK_WARNING}`,
  ];
  if (!(await ask("Revoke this lease?", text, { yes: "Revoke", danger: true }))) return;
  const { deleted } = await send("DELETE", `leases/${lease.lease}`);
  toast(`The lease has ended, and ${counted(deleted, "key")} with it.`);
}

// ---- locks: each holder and waiter has the key NAME/LEASE, so the leases lead to the names

// The name of the lock to which a key with this lease belongs, or null.
export function lockOf(key, lease) {
  const suffix = `/${BigInt.asIntN(64, BigInt(`0x${lease}`)).toString(16)}`;
  return key.endsWith(suffix) ? key.slice(0, -suffix.length) : null;
}

export const LOCK_WARNING = "A holder loses its lock, but may keep working until it notices.";

const lockNames = ({ lease, keys }) => keys.map(key => lockOf(key, lease)).filter(name => name !== null);

const lockPath = name => `locks/${encode(name).replaceAll("/", "%2F")}`;

// Null if it is free by now, if the token may not read it, or if only etcd's API allows its name.
async function readLock(name, signal) {
  const lock = await get(lockPath(name), {}, signal).catch(failure =>
    [400, 403].includes(failure.status) ? null : absent(failure),
  );
  return lock?.held ? { ...lock, name, lease: await readLease(lock.lease, signal) } : null;
}

// The names of the locks of a page of leases.  Each lease costs a request, so `known` keeps their
// names, the longest unchecked first.  A call reads the leases that are new or whose number of keys
// has changed, and checks some of the others again.
async function readLockNames(known, cursor, signal) {
  const page = await get("leases", { limit: LEASES_SEARCHED, cursor }, signal);
  const counts = new Map(page.leases.filter(each => each.keys_count > 0).map(each => [each.lease, each.keys_count]));
  for (const [id, { count }] of known) if (count !== counts.get(id)) known.delete(id);
  const due = [...counts.keys()].filter(id => !known.has(id)).concat([...known.keys()].slice(0, LEASES_RECHECKED));
  // In steps, so that the other reads of the page get their turns.
  while (due.length > 0)
    await Promise.all(
      due.splice(0, PAGE).map(async id => {
        const lease = await readLease(id, signal);
        known.delete(id);
        known.set(id, { count: counts.get(id), names: lease ? lockNames(lease) : [] });
      }),
    );
  return { names: [...known.values()].flatMap(({ names }) => names), next: page.cursor };
}

async function readLocks(known, { from, find = "", after = "" }, signal) {
  const { names, next } = await readLockNames(known, from, signal);
  const fold = name => display(name).toLowerCase();
  // A whole name needs no search, so it is found whichever page has its lease.
  const matches = [...new Set([find, ...names.filter(name => fold(name).includes(fold(find)))])]
    .filter(name => name > after && name !== "." && name !== "..") // a browser would resolve those
    .sort();
  const locks = await Promise.all(matches.slice(0, LOCKS_SHOWN).map(name => readLock(name, signal)));
  return {
    shown: locks.filter(Boolean),
    next: matches.length > LOCKS_SHOWN ? { after: matches[LOCKS_SHOWN - 1] } : next && { from: next, after: null },
  };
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
    others = lock.other_holders?.length ?? 0,
    queue = waiters.slice(0, WAITERS_SHOWN).map(client);
  return h(
    "tr",
    { "data-id": name },
    h("th", { scope: "row" }, keyLink(member(lock, "key"), display(name))),
    h("td", { "data-label": "Holder" }, client(lock), others > 0 && ` and ${others} more`),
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

function noLocks({ from, find, after }, next) {
  if (next || from || after)
    return empty("lock", "No locks on this page", `A page covers at most ${number(LEASES_SEARCHED)} leases.`);
  if (find) return empty("lock", "No such lock", "No lock that is held has this text in its name.");
  return empty("lock", "No locks are held", "Take one with ", h("code", {}, "holdfast lock NAME -- COMMAND"));
}

const knownLeases = new Map();
let typing = 0;

function showLocks(place, signal) {
  const input = $("find-lock");
  if (document.activeElement !== input) input.value = display(place.find ?? "");
  input.oninput = () => {
    const to = address("leases", { cursor: place.cursor, find: parseKey(input.value) || null });
    clearTimeout(typing);
    typing = setTimeout(() => input.checkVisibility() && location.replace(to), 250);
  };
  render($("locks"), h("p.note.faint", {}, "Searching the leases …"));
  live(
    signal,
    async () => {
      const { shown, next } = await readLocks(knownLeases, place, signal);
      signal.throwIfAborted();
      render(
        $("locks"),
        shown.length > 0
          ? table(["Lock", "Holder", "Fencing token", "Expires in", "Waiting", "Actions.actions"], shown.map(lockRow))
          : noLocks(place, next),
        pages(place, {
          "First page": (place.from ?? place.after) && { from: null, after: null },
          Next: next,
        }),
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
        others > 0 && h("span.faint", {}, `and ${number(others)} ${isAlone ? "on other pages" : "more"}`),
        lease.keys_count === 0 && "–",
      ),
    ),
    h("td.actions", {}, mayRevoke(lease) && button(".danger", "Revoke", end, lease.lease)),
  );
}

// `turns` has the text of each link, and what it changes in `place`, if there is such a page.
function pages(place, turns) {
  const links = Object.entries(turns)
    .filter(([, change]) => change)
    .map(([text, change]) =>
      h("a.button", { "data-id": text, href: address("leases", { ...place, ...change }) }, text),
    );
  return links.length > 0 && h("div.pages", {}, links);
}

// `cursor` names a page of leases, and `keys` a page of the keys of the lease `only`.
export function showLeases(_, { lease: only, keys, cursor, from, find, after }, signal) {
  const place = { lease: only, keys, cursor, from, find, after };
  $("locks").parentElement.hidden = only !== undefined;
  for (const id of ["locks", "leases"]) render($(id));
  if (!$("locks").parentElement.hidden) showLocks(place, signal);
  live(
    signal,
    async () => {
      const page = only ? { leases: [{ lease: only }] } : await get("leases", { limit: PAGE, cursor }, signal);
      const leases = (await Promise.all(page.leases.map(({ lease }) => readLease(lease, signal, keys)))).filter(
        Boolean,
      );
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
        pages(place, {
          "All leases": only && { lease: null, keys: null },
          "First page": (only ? keys : cursor) && { cursor: null, keys: null },
          Next: only ? leases[0]?.cursor && { keys: leases[0].cursor } : page.cursor && { cursor: page.cursor },
        }),
      );
    },
    failure => render($("leases"), failureNote(failure)),
  );
}
