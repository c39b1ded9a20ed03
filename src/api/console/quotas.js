// The quotas of prefixes on the Usage page, and the dialog that sets one.
import { mayAdminister } from "./access.js";
import { get, isStale, live, send } from "./api.js";
import { display, encode, member, parseKey } from "./bytes.js";
import { $, address, ask, badge, button, counted, failureNote, h, number, render, size, table, toast } from "./dom.js";
import { field, nameField, openForm } from "./form.js";
import { writeOnce, writeUnlessChanged } from "./write.js";

const NEARLY_FULL = 0.9; // as in holdfast doctor
const UNITS = {
  "": 1,
  b: 1,
  kb: 1e3,
  mb: 1e6,
  gb: 1e9,
  tb: 1e12,
  kib: 2 ** 10,
  mib: 2 ** 20,
  gib: 2 ** 30,
  tib: 2 ** 40,
};

// A browser would resolve "." and ".." in a path, even if they are encoded.
function pathOf(prefix) {
  if (prefix === "." || prefix === "..") throw new Error("A browser cannot address this prefix: use holdfast quota.");
  return `quotas/${encode(prefix).replaceAll("/", "%2F")}`;
}

// Undefined for no limit.
function readLimit(text, units, complaint) {
  if (text.trim() === "") return undefined;
  const [, digits, unit] = /^(\d+(?:\.\d+)?) ?([a-z]*)$/.exec(text.trim().toLowerCase()) ?? [];
  const limit = Math.floor(digits * units[unit]);
  const splitsOne = units[unit] === 1 && digits.includes("."); // "1.000" may mean a thousand
  if (!Number.isSafeInteger(limit) || limit < 1 || splitsOne) throw new Error(complaint);
  return limit;
}

// Not rounded, so that saving the form again changes nothing.
function exactSize(bytes) {
  const unit = ["TiB", "GiB", "MiB", "KiB"].find(name => bytes % UNITS[name.toLowerCase()] === 0);
  return unit ? `${bytes / UNITS[unit.toLowerCase()]} ${unit}` : String(bytes);
}

// Equal for quotas with the same limits.
const limitsOf = ({ max_bytes: bytes, max_keys: keys }) =>
  [bytes && (exactSize(bytes).endsWith("B") ? exactSize(bytes) : counted(bytes, "byte")), keys && counted(keys, "key")]
    .filter(Boolean)
    .join(" and ");

// `quota` is null for a new one.
function editQuota(quota, suggested, reload) {
  openForm(
    quota ? `Quota of ${display(quota.prefix)}` : "New quota",
    [
      !quota && nameField("Prefix", "prefix", { value: display(suggested), placeholder: "search/" }),
      field("Size", "max_bytes", {
        value: quota?.max_bytes ? exactSize(quota.max_bytes) : "",
        placeholder: "no limit, or 1 GiB",
      }),
      field("Keys", "max_keys", { value: quota?.max_keys ?? "", placeholder: "no limit, or 100000" }),
    ],
    async (data, write) => {
      const limits = {
        max_bytes: readLimit(data.get("max_bytes"), UNITS, "Write the size like 500 MiB or 1 GiB."),
        max_keys: readLimit(data.get("max_keys"), { "": 1 }, "Write the number of keys like 100000."),
      };
      if (!limits.max_bytes && !limits.max_keys) throw new Error("Limit the size, the number of keys, or both.");
      const path = pathOf(quota?.prefix ?? parseKey(data.get("prefix")));
      const change = { shown: quota, wanted: limits, meaningOf: limitsOf };
      await writeUnlessChanged(write, path, { poll: "1s" }, change, stored =>
        !quota
          ? `A quota of ${limitsOf(stored)} exists already for this prefix: edit it instead.`
          : stored
            ? `The quota was changed meanwhile, to ${limitsOf(stored)}. Cancel, and edit the new version.`
            : "The quota was removed meanwhile.",
      );
      await reload();
      toast("The quota was saved.");
    },
  );
}

async function remove({ prefix }, reload) {
  const question = [`Remove the quota of ${display(prefix)}?`, "Its keys remain, and may then grow without a limit."];
  if (!(await ask(...question, { yes: "Remove", danger: true }))) return;
  if (await writeOnce(options => send("DELETE", pathOf(prefix), {}, options))) toast("The quota was removed.");
  await reload();
}

function quotaRow(quota, mayEdit, reload) {
  const { prefix, bytes, keys, max_bytes: maxBytes, max_keys: maxKeys } = quota;
  const share = Math.max(maxBytes ? bytes / maxBytes : 0, maxKeys ? keys / maxKeys : 0);
  return h(
    "tr",
    { "data-id": prefix },
    h("th", { scope: "row" }, h("a.mono", { href: address("usage", { prefix }) }, display(prefix))),
    h("td", { "data-label": "Size" }, size(bytes), maxBytes ? ` of ${size(maxBytes)}` : ""),
    h("td", { "data-label": "Keys" }, number(keys), maxKeys ? ` of ${number(maxKeys)}` : ""),
    h(
      "td",
      { "data-label": "Used" },
      quota.counting
        ? "Counting …"
        : badge(share >= 1 ? "bad" : share >= NEARLY_FULL ? "warn" : "plain", `${Math.floor(100 * share)}%`),
    ),
    h(
      "td.actions",
      {},
      mayEdit && [
        button("", "Edit", () => editQuota(quota, "", reload), display(prefix)),
        button(".danger", "Remove", () => remove(quota, reload), display(prefix)),
      ],
    ),
  );
}

// Shows the quotas that contain `within`, or lie under it.
export function showQuotas(within, signal) {
  async function load() {
    const mayEdit = mayAdminister("operate") && !isStale();
    const quotas = (await get("quotas", {}, signal)).quotas
      .map(quota => ({ ...quota, prefix: member(quota, "prefix") }))
      .filter(({ prefix }) => prefix.startsWith(within) || within.startsWith(prefix));
    if (signal.aborted) return;
    $("quotas-card").hidden = quotas.length === 0 && !mayEdit;
    render($("quotas-actions"), mayEdit && button("", "New quota", () => editQuota(null, within, reload)));
    render(
      $("quotas"),
      quotas.length > 0
        ? table(
            ["Prefix", "Size", "Keys", "Used", "Actions.actions"],
            quotas.map(quota => quotaRow(quota, mayEdit, reload)),
          )
        : h("p.note.faint", {}, "No prefix here has a quota."),
    );
  }
  const reload = live(signal, load, failure => render($("quotas"), failureNote(failure)));
}
