// Deletes many keys, and undoes one revision.  Each shows first what it would do.
// A scope is { key }, { prefix }, or {} for all keys.
import { get, send } from "./api.js";
import { display, keyRange, member } from "./bytes.js";
import { ask, counted, h, number, toast } from "./dom.js";
import { LOCK_WARNING, lockOf } from "./leases.js";
import { writeOnce } from "./write.js";

const timeout = "60s"; // millions of keys take longer than the default
const KEYS_CHECKED = 10_000,
  NAMES_SHOWN = 100;

const mono = key => h("span.mono", {}, display(key));

// Finds the keys with a lease among the first KEYS_CHECKED.
async function readLeased({ key, prefix }) {
  const leased = [];
  let checked = 0,
    page;
  do {
    page = await get("kv", { ...(key ? keyRange(key) : { prefix }), keys_only: true, cursor: page?.cursor });
    leased.push(...page.kvs.filter(item => item.lease).map(item => ({ ...item, key: member(item, "key") })));
    checked += page.kvs.length;
  } while (page.more && checked < KEYS_CHECKED);
  return { leased, checked, more: page.more };
}

// Returns whether it has deleted.
export async function deleteKeys({ key, prefix }) {
  const { leased, checked, more } = await readLeased({ key, prefix });
  const { count } = more ? await get("kv", { prefix, count_only: true, timeout }) : { count: checked };
  const locks = [...new Set(leased.map(item => lockOf(item.key, item.lease)))].filter(name => name !== null);
  const text = [
    h("p", {}, key ? "This deletes " : "This deletes every key that begins with ", mono(key ?? prefix)),
    section(locks.length, `will be broken. ${LOCK_WARNING}`, locks, "lock"),
    section(
      leased.length,
      "cannot be restored, because of a lease or a time to live:",
      leased.map(item => item.key),
    ),
    more && h("p", {}, `Only the first ${number(checked)} keys were checked for locks and leases.`),
    h(
      "p",
      {},
      "The quota is freed at once. Keys without a lease can be restored under Keys › Deleted, until the history is compacted.",
    ),
  ];
  if (!(await ask(`Delete ${counted(count, "key")}?`, text, { yes: "Delete", danger: true }))) return false;
  const done = await writeOnce(options => send("DELETE", "kv", { key, prefix, timeout }, options));
  if (done) toast(`${counted(done.deleted, "key")} deleted.`);
  return Boolean(done);
}

const keysOf = (result, action) => result.keys.filter(one => one.action === action).map(one => member(one, "key"));

const section = (count, text, keys, noun = "key") =>
  count > 0 && [
    h("p", {}, h("strong", {}, counted(count, noun)), ` ${text}`),
    h(
      "ul.names",
      { tabindex: 0 },
      keys.slice(0, NAMES_SHOWN).map(key => h("li", {}, mono(key))),
      count > Math.min(keys.length, NAMES_SHOWN) &&
        h("li.faint", {}, `and ${number(count - Math.min(keys.length, NAMES_SHOWN))} more`),
    ),
  ];

const skippedKeys = (result, verb) =>
  section(result.skipped, `${verb} left alone, because of a later change or a lease:`, keysOf(result, "skip"));

function explainUpgrade(failure) {
  if (failure.code !== "not_finalized") throw failure;
  throw new Error(
    "Undo works only after the upgrade of this cluster is finalized. Nothing was changed.\n" +
      "When all members run the new release, run: holdfast upgrade finalize\n" +
      "Until then, you can open a deleted key and restore it.",
  );
}

export async function undo(revision, { key, prefix }) {
  const scope = key ? { key_b64: btoa(key) } : prefix ? { prefix_b64: btoa(prefix) } : {};
  const request = (members, options) =>
    send("POST", "revert", { timeout }, { ...options, body: JSON.stringify({ undo: revision, ...scope, ...members }) });
  const plan = await request({ dry_run: true }).catch(explainUpgrade);
  if (plan.put + plan.deleted === 0)
    return ask(
      "Nothing can be restored",
      skippedKeys(plan, "would be") || "These keys already have their earlier values.",
    );
  const text = [
    h(
      "p",
      {},
      "This undoes what that revision changed",
      key ? [" in ", mono(key)] : prefix ? [" under ", mono(prefix)] : null,
      ". No other key is touched.",
    ),
    section(plan.put, "will be restored:", keysOf(plan, "put")),
    section(plan.deleted, "that it created will be deleted:", keysOf(plan, "delete")),
    skippedKeys(plan, "will be"),
  ];
  if (!(await ask(`Undo revision ${revision}?`, text, { yes: "Undo", danger: plan.deleted > 0 }))) return;
  const done = await writeOnce(options => request({}, options));
  if (!done) return;
  const summary = `${counted(done.put, "key")} restored${done.deleted ? `, ${number(done.deleted)} deleted` : ""}`;
  if (done.skipped > 0) await ask(summary, skippedKeys(done, done.skipped === 1 ? "was" : "were"));
  else toast(`${summary}.`);
}
