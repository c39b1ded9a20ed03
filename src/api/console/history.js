// The versions of one key, and the way back to one of them.
import { mayChange } from "./access.js";
import { get, post } from "./api.js";
import { displayName, keyRange, member, toText } from "./bytes.js";
import { difference } from "./diff.js";
import { $, ask, badge, button, h, icon, render, time, toast } from "./dom.js";
import { select } from "./form.js";
import { downloadValue, preview } from "./value.js";
import { writeOnce } from "./write.js";

const VERSIONS = 10,
  PAGE = 1000;

// Reads until it has `wanted` changes, or has read that many `pages`, which may be short or empty.
export async function readChanges(parameters, wanted, signal, pages = Infinity) {
  let changes = [],
    page;
  do {
    const limit = Math.min(PAGE, wanted - changes.length);
    page = await get("history", { ...parameters, limit, cursor: page?.cursor }, signal);
    changes = changes.concat(page.changes);
  } while (page.more && changes.length < wanted && --pages > 0);
  return { changes, revision: page.revision, oldest: page.oldest_revision, more: page.more };
}

// A name is isolated, so that it cannot reorder the text around it.
export const author = by => by && h("span.faint.author", {}, " by ", h("bdi", {}, displayName(by)));

export class KeyHistory {
  changes = [];
  #wanted = VERSIONS;
  #opened = new Map(); // by the id of a change: true or false, once the user has chosen
  #compared = new Map(); // by the same: the id of the change that the user has chosen to compare it with
  #differences = new Map(); // by the ids of both

  // `reload` loads the key's view again.
  constructor(key, signal, reload) {
    Object.assign(this, { key, signal, reload });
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
      await this.reload();
    };
    $("history").onchange = ({ target }) => {
      this.#compared.set(target.closest("li").dataset.id, target.value);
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
    const id = idOf(change),
      chosen = this.changes.findIndex(other => idOf(other) === this.#compared.get(id)),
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
          !isPut
            ? badge("bad", change.expired ? "expired" : "deleted")
            : isNew
              ? badge("good", "created")
              : badge("plain", "changed"),
          h("span.faint", {}, change.time ? time(change.time) : "before the import"),
          author(change.by),
        ),
        this.restoreButton(i, ".restore", "Restore this version"),
      ),
      isOpen &&
        (chosen >= 0
          ? this.#difference(this.changes[Math.max(i, chosen)], this.changes[Math.min(i, chosen)])
          : older || isNew
            ? this.#difference(older, change)
            : [h("p.faint", {}, "Earlier versions have been compacted."), isPut && this.#difference(null, change)]),
      isOpen &&
        isPut &&
        h("div.version", { "data-id": "version" }, i > 0 && this.#valueButtons(change), this.#comparison(change)),
    );
  }

  #comparison(change) {
    const others = this.changes.filter(other => other !== change && other.type === "put");
    const options = [["", "the version before"], ...others.map(other => [idOf(other), `revision ${other.revision}`])];
    return (
      others.length > 0 &&
      this.changes.length > 2 &&
      h(
        "label",
        {},
        "Compare with",
        select(`Compare with: revision ${change.revision}`, null, options, this.#compared.get(idOf(change))),
      )
    );
  }

  #valueButtons(change) {
    const value = valueOf(change),
      label = `revision ${change.revision}`;
    return [
      button("", "Open", () => ask(`The value of ${label}`, h("div.whole", {}, preview(value, toText(value)))), label),
      button("", "Download", () => downloadValue(this.key, value, `revision-${change.revision}-`), label),
    ];
  }

  #difference(older, newer) {
    const id = `${older && idOf(older)} ${idOf(newer)}`;
    if (!this.#differences.has(id)) this.#differences.set(id, difference(valueOf(older), valueOf(newer)));
    if (this.#differences.size > this.#wanted)
      this.#differences.delete([...this.#differences.keys()].find(other => other !== id));
    return this.#differences.get(id).cloneNode(true);
  }

  // The last revision of a version is the one that is least likely to have been compacted.
  async #restore(change, newer) {
    const [{ revision }] = this.changes,
      changes = difference(valueOf(this.changes[0]), valueOf(change));
    const text = [h("p", {}, "This writes a new version, so it can be undone."), changes];
    if (!(await ask(`Restore the version of revision ${change.revision}?`, text, { yes: "Restore" }))) return;
    const body = { key_b64: btoa(this.key), to: newer.revision - 1, if_unchanged_since: revision };
    const done = await writeOnce(options => post("revert", body, options));
    if (!done) return;
    if (done.skipped > 0) throw new Error("The key has a lease, or had one then, so it was left alone.");
    await this.reload();
    toast(`The version of revision ${change.revision} was restored.`);
  }
}

const idOf = change => `${change.revision}.${change.version ?? 0}`;
const valueOf = change => (change?.type === "put" ? member(change, "value") : null);
