// The past: the versions of one key, the keys that were deleted under a prefix, and the way back.
import { allowedParts, may, mayChange, ownPermissions } from "./access.js";
import { get, live, post } from "./api.js";
import { display, folderOf, keyRange, member, prefixRange } from "./bytes.js";
import { difference } from "./diff.js";
import {
  $,
  address,
  ask,
  badge,
  button,
  counted,
  empty,
  failureNote,
  h,
  icon,
  number,
  render,
  time,
  toast,
} from "./dom.js";
import { literalStart, patternOf } from "./search.js";

const VERSIONS = 10,
  PAGE = 1000,
  SEARCHED_PAGES = 5,
  KEYS_SHOWN = 100,
  GROUP_SHOWN = 20;

// Reads until it has `wanted` changes, or has read that many `pages`, which may be short or empty.
async function readChanges(parameters, wanted, signal, pages = Infinity) {
  let changes = [],
    page;
  do {
    const limit = Math.min(PAGE, wanted - changes.length);
    page = await get("history", { ...parameters, limit, cursor: page?.cursor }, signal);
    changes = changes.concat(page.changes);
  } while (page.more && changes.length < wanted && --pages > 0);
  return { changes, revision: page.revision, oldest: page.oldest_revision, more: page.more };
}

// ---- one key

export class KeyHistory {
  changes = [];
  #wanted = VERSIONS;
  #opened = new Map(); // by the id of a change: true or false, once the user has chosen
  #differences = new Map(); // by the same

  constructor(key, signal) {
    Object.assign(this, { key, signal });
  }

  // Returns the revision that the history reaches.  One more change than is shown is compared with.
  async load() {
    const { key, signal } = this,
      newest = await readChanges({ key, keys_only: true }, 1, signal);
    const isCurrent =
      newest.changes[0]?.revision === this.changes[0]?.revision &&
      newest.oldest === this.oldest &&
      !(this.more && this.changes.length <= this.#wanted);
    Object.assign(
      this,
      isCurrent ? { revision: newest.revision } : await readChanges({ key }, this.#wanted + 1, signal),
    );
    return this.revision;
  }

  show() {
    if (this.signal.aborted) return;
    const older = async () => {
      this.#wanted += VERSIONS;
      await this.load();
      this.show();
    };
    render(
      $("history"),
      this.changes.length > 0 && [
        h("h3", {}, "History"),
        h(
          "ol",
          {},
          this.changes.slice(0, this.#wanted).map((_, i) => this.#entry(i)),
        ),
        this.changes.length > this.#wanted && button("", "Show older versions", older),
      ],
    );
  }

  // None where a revert would fail: it leaves leases alone, and cannot return to the middle of a revision.
  restoreButton(i, selector, text) {
    const change = this.changes[i],
      newer = this.changes[i - 1];
    return (
      change?.type === "put" &&
      newer?.revision > change.revision &&
      !change.lease &&
      !this.changes[0].lease &&
      mayChange(keyRange(this.key)) &&
      button(selector, text, () => this.#restore(change, newer), `revision ${change.revision}`)
    );
  }

  #entry(i) {
    const change = this.changes[i],
      older = this.changes[i + 1];
    const id = `${change.revision}.${change.version ?? 0}`,
      isOpen = this.#opened.get(id) ?? i === 0;
    const isPut = change.type === "put",
      isNew = older ? older.type === "delete" : change.version === 1;
    const toggle = () => (this.#opened.set(id, !isOpen), this.show());
    return h(
      "li",
      { "data-id": id },
      h(
        "div.bar",
        {},
        h(
          "button.change",
          { type: "button", "aria-expanded": String(isOpen), onclick: toggle },
          icon("chevron"),
          `Revision ${change.revision}`,
          !isPut ? badge("bad", "deleted") : isNew ? badge("good", "created") : badge("plain", "changed"),
          h("span.faint", {}, change.time ? time(change.time) : "before the import"),
        ),
        this.restoreButton(i, ".restore", "Restore this version"),
      ),
      isOpen &&
        (older || isNew
          ? this.#difference(id, older, change)
          : [h("p.faint", {}, "Earlier versions have been compacted."), isPut && this.#difference(id, null, change)]),
    );
  }

  #difference(id, ...changes) {
    if (!this.#differences.has(id)) this.#differences.set(id, difference(...changes.map(valueOf)));
    if (this.#differences.size > this.#wanted)
      this.#differences.delete([...this.#differences.keys()].find(other => other !== id));
    return this.#differences.get(id).cloneNode(true);
  }

  // The last revision of a version is the one that is least likely to have been compacted.
  async #restore(change, newer) {
    const [{ revision }] = this.changes,
      preview = difference(valueOf(this.changes[0]), valueOf(change));
    const text = [h("p", {}, "This writes a new version, so it can be undone."), preview];
    if (!(await ask(`Restore the version of revision ${change.revision}?`, text, { yes: "Restore" }))) return;
    const { skipped } = await post("revert", {
      key_b64: btoa(this.key),
      to: newer.revision - 1,
      if_unchanged_since: revision,
    });
    if (skipped > 0) throw new Error("The key has a lease, or had one then, so it was left alone.");
    toast(`The version of revision ${change.revision} was restored.`);
  }
}

const valueOf = change => (change?.type === "put" ? member(change, "value") : null);

// ---- deleted keys

async function revert({ key, prefix }, revision) {
  const body = { [key ? "key_b64" : "prefix_b64"]: btoa(key ?? prefix), to: revision - 1 };
  const plan = await post("revert", { ...body, dry_run: true }),
    name = h("span.mono", {}, display(key ?? prefix));
  const text = [
    h(
      "p",
      {},
      "This undoes that revision and every later change ",
      key ? ["to ", name] : prefix ? ["under ", name] : "to any key",
      ".",
    ),
    h(
      "ul",
      {},
      h("li", {}, `${counted(plan.put, "key")} will be restored`),
      h("li", {}, `${counted(plan.deleted, "newer key")} will be deleted`),
      plan.skipped > 0 && h("li", {}, `${counted(plan.skipped, "key")} with a lease will be left alone`),
    ),
  ];
  const isAll = !key && !prefix;
  if (
    !(await ask(`Go back to before revision ${revision}?`, text, {
      yes: isAll ? "Revert all keys" : "Revert",
      danger: isAll || plan.deleted > 0,
    }))
  )
    return;
  const done = await post("revert", { ...body, if_unchanged_since: plan.revision });
  toast(`${counted(done.put, "key")} restored, ${number(done.deleted)} deleted.`);
}

// What to ask the history for: the prefix, or those parts of it that the token may read.
function subjects(prefix) {
  if (may("read", prefixRange(prefix))) return [{ prefix }];
  return ownPermissions()
    .filter(own => own.read && (own.key ?? own.prefix)?.startsWith(prefix))
    .map(own => (own.key != null ? { key: own.key } : { prefix: own.prefix }));
}

// The keys whose latest change is a delete, grouped by revision.
function deletions(changes) {
  const seen = new Set(),
    groups = new Map();
  for (const change of changes.sort((a, b) => b.revision - a.revision)) {
    const key = member(change, "key");
    if (!seen.has(key) && change.type === "delete") {
      if (!groups.has(change.revision)) groups.set(change.revision, { ...change, keys: [] });
      groups.get(change.revision).keys.push(key);
    }
    seen.add(key);
  }
  return [...groups.values()];
}

// The least that a revert has to cover: the only key, or the folder that has all of them.
function scopeOf(keys, prefix) {
  if (keys.length === 1) return { key: keys[0] };
  let folder = folderOf(keys[0]);
  while (!keys.every(key => key.startsWith(folder))) folder = folderOf(folder.slice(0, -1));
  return { prefix: folder.length > prefix.length ? folder : prefix };
}

// `isCut`: the search ended in this revision, which may have deleted more.  `typed` is the text in the search field.
function group({ revision, time: when, keys }, { prefix, typed }, isCut, isSelected) {
  const scope = isCut ? { prefix } : scopeOf(keys, prefix);
  const entry = key =>
    h(
      "li",
      { "data-id": key },
      h(
        "a.entry",
        {
          href: address("deleted", { prefix: typed || null, key }),
          title: display(key),
          "aria-current": isSelected(key) && "true",
        },
        icon("key"),
        h("span.mono", {}, display(key.slice(folderOf(prefix).length) || key)),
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
      ),
      mayChange(scope.key ? keyRange(scope.key) : prefixRange(scope.prefix)) &&
        button(".revert", "Undo …", () => revert(scope, revision), `revision ${revision}`),
    ),
    h(
      "ul.deletion",
      {},
      keys.sort().slice(0, GROUP_SHOWN).map(entry),
      keys.length > GROUP_SHOWN &&
        h("li.faint", {}, `and ${number(keys.length - GROUP_SHOWN)} more; type a longer prefix to find one`),
    ),
  );
}

export function showDeleted({ prefix: typed }, signal, isSelected) {
  const match = patternOf(typed),
    prefix = match ? literalStart(typed) : typed;
  const parts = allowedParts("read", prefixRange(prefix));
  let depth = 1;
  async function load() {
    const found = await Promise.all(
      subjects(prefix).map(subject =>
        readChanges({ ...subject, match, keys_only: true }, Infinity, signal, depth * SEARCHED_PAGES),
      ),
    );
    signal.throwIfAborted();
    const changes = found.flatMap(({ changes }) => changes),
      groups = deletions(changes),
      unfinished = found.filter(({ more }) => more);
    let left = depth * KEYS_SHOWN;
    const shown = groups.filter(({ keys }) => left > 0 && ((left -= Math.min(keys.length, GROUP_SHOWN)), true));
    render(
      $("list"),
      shown.length === 0
        ? empty(
            "history",
            "No deleted keys",
            unfinished.length > 0
              ? "There are none in the newest part of the history."
              : "Deleted keys appear here until the history is compacted.",
          )
        : shown.map(one =>
            group(
              one,
              { prefix, typed },
              unfinished.some(({ changes }) => changes.at(-1)?.revision === one.revision),
              isSelected,
            ),
          ),
    );
    render($("count"), "newest first");
    render(
      $("pages"),
      (unfinished.length > 0 || shown.length < groups.length) &&
        button("", "Look further back", () => ((depth *= 2), load())),
    );
    return parts.length === 1 && found.length > 0
      ? { range: parts[0], revision: Math.min(...found.map(({ revision }) => revision)) }
      : {};
  }
  live(signal, load, failure => render($("list"), failureNote(failure)));
}
