// Deletes many keys, and undoes one revision.  Each shows first what it would do.
import { changeableParts, mayChange } from "./access.js";
import { absent, get, send } from "./api.js";
import { display, keyRange, member, prefixRange } from "./bytes.js";
import { ask, counted, explain, h, number, toast } from "./dom.js";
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

const isRange = (a, b) => a.start === b.start && a.end === b.end;

// How a request names a range, and how the user reads it.
function scopeOf(range) {
  const { start, end } = range;
  if (isRange(range, prefixRange(""))) return { members: {} };
  if (isRange(range, prefixRange(start)))
    return { members: { prefix_b64: btoa(start) }, text: ["under ", mono(start)] };
  if (isRange(range, keyRange(start))) return { members: { key_b64: btoa(start) }, text: ["in ", mono(start)] };
  return {
    members: { start_b64: btoa(start || "\0"), end_b64: end === null ? undefined : btoa(end) },
    text: [start && ["from ", mono(start), " "], end === null ? "on" : ["up to ", mono(end)]],
  };
}

const revert = (revision, { members }, more, options) =>
  send("POST", "revert", { timeout }, { ...options, body: JSON.stringify({ undo: revision, ...members, ...more }) });

const changed = ({ put, deleted }) => put + deleted;

const total = results =>
  results.reduce(
    (sum, { put, deleted, skipped, keys }) => ({
      put: sum.put + put,
      deleted: sum.deleted + deleted,
      skipped: sum.skipped + skipped,
      keys: sum.keys.concat(keys),
    }),
    { put: 0, deleted: 0, skipped: 0, keys: [] },
  );

// The node refuses an undo that reaches beyond the token's permissions, so each permitted range
// needs a request of its own.  Leaves out the ranges in which there is nothing to undo or to report.
async function previewParts(revision, prefix) {
  const parts = [];
  for (const scope of changeableParts(prefixRange(prefix)).map(scopeOf)) {
    const plan = await revert(revision, scope, { dry_run: true }).catch(absent).catch(explainUpgrade);
    if (plan && changed(plan) + plan.skipped > 0) parts.push({ scope, ...plan });
  }
  return parts;
}

const summaryOf = ({ put, deleted }) =>
  `${counted(put, "key")} restored${deleted ? `, ${number(deleted)} deleted` : ""}`;

async function apply(revision, parts) {
  const results = [];
  for (const { scope } of parts) {
    const result = await writeOnce(options => revert(revision, scope, {}, options)).catch(failure => {
      if (results.length === 0) throw failure;
      throw new Error(
        `The undo stopped after ${summaryOf(total(results))}. Repeat it for the rest.\n${explain(failure)}`,
      );
    });
    if (!result) return;
    results.push(result);
  }
  const done = total(results);
  if (done.skipped > 0) await ask(summaryOf(done), skippedKeys(done, done.skipped === 1 ? "was" : "were"));
  else toast(`${summaryOf(done)}.`);
}

// Undoes all of the revision that the token may change under `prefix`.  If the open `folder` has only a part
// of that, the user may choose this part.
export async function undo(revision, folder, prefix = "") {
  const parts = await previewParts(revision, prefix),
    plan = total(parts);
  if (changed(plan) === 0)
    return ask(
      "Nothing can be restored",
      skippedKeys(plan, "would be") || "These keys already have their earlier values.",
    );
  const inFolder = changed(folder === prefix ? plan : total(await previewParts(revision, folder)));
  const text = [
    h(
      "p",
      {},
      "This undoes what that revision changed",
      parts.map(({ scope }, i) => scope.text && [i > 0 ? " and " : " ", scope.text]),
      ". No other key is touched.",
      !mayChange(prefixRange(prefix)) && " The revision may also have changed keys that your token cannot restore.",
    ),
    section(plan.put, "will be restored:", keysOf(plan, "put")),
    section(plan.deleted, "that it created will be deleted:", keysOf(plan, "delete")),
    skippedKeys(plan, "will be"),
  ];
  const answer = await ask(`Undo revision ${revision}?`, text, {
    yes: "Undo",
    other: inFolder > 0 && inFolder < changed(plan) && "Only in this folder …",
    danger: plan.deleted > 0,
  });
  if (answer === "other") await undo(revision, folder, folder);
  else if (answer) await apply(revision, parts);
}
