// The keys that were deleted under a prefix, grouped by the revision that deleted them.
import { allowedParts, changeableParts, mayChange } from "./access.js";
import { live } from "./api.js";
import { display, folderOf, keyRange, member, prefixRange } from "./bytes.js";
import { $, address, badge, button, counted, empty, failureNote, h, icon, number, render, time } from "./dom.js";
import { author, readChanges } from "./history.js";
import { literalStart, patternOf, searchTest } from "./search.js";
import { undo } from "./undo.js";

const SEARCHED_PAGES = 5,
  KEYS_SHOWN = 100,
  GROUP_SHOWN = 20;

// The keys whose latest change is a delete, grouped by revision.  A key has a `loss` if the changes
// show that it cannot be restored.
function deletions(changes) {
  const latest = new Map(),
    groups = new Map();
  for (const { key, type, revision, time, by, expired, lease } of changes.sort((a, b) => b.revision - a.revision)) {
    const deleted = latest.get(key);
    if (deleted?.revision > revision) deleted.loss ??= Boolean(lease) && "had a lease";
    if (latest.has(key)) continue;
    latest.set(key, type === "delete" ? { key, revision, loss: expired ? "expired" : undefined } : null);
    if (type !== "delete") continue;
    if (!groups.has(revision)) groups.set(revision, { revision, time, by, keys: [] });
    groups.get(revision).keys.push(latest.get(key));
  }
  return [...groups.values()];
}

// `isCut`: the search ended in this revision, which may have deleted more.
function group({ revision, time: when, by, keys }, view, isCut) {
  keys.sort((a, b) => (a.key < b.key ? -1 : 1));
  const mayUndo = isCut
      ? changeableParts(prefixRange(view.prefix)).length > 0
      : keys.some(({ key, loss }) => !loss && mayChange(keyRange(key))),
    folder = folderOf(view.prefix);
  const entry = ({ key, loss }) =>
    h(
      "li",
      { "data-id": key },
      h(
        "a.entry",
        { href: view.addressOf(key), title: display(key), "aria-current": view.isSelected(key) && "true" },
        icon("key"),
        h("span.mono", {}, display((key.startsWith(folder) && key.slice(folder.length)) || key)),
        loss && badge("warn", icon("clock"), loss),
      ),
    );
  return h(
    "div",
    { "data-id": revision },
    h(
      "div.bar",
      {},
      h(
        "span",
        {},
        `${isCut ? "At least " : ""}${counted(keys.length, "key")} `,
        h("span.faint", {}, `in revision ${revision}, `, time(when)),
        author(by),
      ),
      mayUndo && button(".revert", "Undo …", () => undo(revision, folder), `revision ${revision}`),
    ),
    h(
      "ul.deletion",
      {},
      keys.slice(0, GROUP_SHOWN).map(entry),
      keys.length > GROUP_SHOWN &&
        h("li.faint", {}, `and ${number(keys.length - GROUP_SHOWN)} more; type a longer prefix to find one`),
    ),
  );
}

export function showDeleted({ prefix: typed, find }, signal, isSelected) {
  const match = patternOf(typed),
    prefix = match ? literalStart(typed) : typed,
    isSearch = find || Boolean(match);
  const addressOf = key => address("deleted", { prefix: typed || null, find, key });
  const view = { prefix, isSelected, addressOf },
    isWanted = isSearch ? searchTest(typed) : () => true;
  // The node finds the text as it was typed, and so reaches further back.  Other spellings need all changes.
  const exact = allowedParts("read", prefixRange(prefix)),
    parts = isSearch ? allowedParts("read", prefixRange("")) : exact;
  const queries = exact.map(part => ({ ...part, match })).concat(isSearch ? parts : []);
  let depth = 1;
  async function load() {
    const found = await Promise.all(
      queries.map(query => readChanges({ ...query, keys_only: true }, Infinity, signal, depth * SEARCHED_PAGES)),
    );
    signal.throwIfAborted();
    const changes = found.flatMap(({ changes }) => changes).map(change => ({ ...change, key: member(change, "key") }));
    const groups = deletions(changes.filter(({ key }) => isWanted(key))),
      unfinished = found.filter(({ more }) => more);
    const isCut = ({ revision }) => unfinished.some(({ changes }) => changes.at(-1)?.revision === revision);
    let left = depth * KEYS_SHOWN;
    const shown = groups.filter(({ keys }) => left > 0 && ((left -= Math.min(keys.length, GROUP_SHOWN)), true));
    render(
      $("list"),
      queries.length === 0
        ? empty("lock", "No access", "Your token may not read keys here.")
        : shown.length === 0
          ? unfinished.length > 0
            ? empty("history", "Only the newest changes were searched", "Older ones may have deleted keys.")
            : empty("history", "No deleted keys", "Deleted keys appear here until the history is compacted.")
          : shown.map(one => group(one, view, isCut(one))),
    );
    render($("count"), "newest first");
    render(
      $("pages"),
      (unfinished.length > 0 || shown.length < groups.length) &&
        button("", "Look further back", () => ((depth *= 2), load())),
    );
    return parts.length === 1 ? { range: parts[0], revision: Math.min(...found.map(({ revision }) => revision)) } : {};
  }
  live(signal, load, failure => render($("list"), failureNote(failure)));
}
