// One key: its value, its expiry and its history, kept up to date.
import { may, mayChange } from "./access.js";
import { absent, get, live, send } from "./api.js";
import { display, keyRange, member, toText } from "./bytes.js";
import {
  $,
  ask,
  badge,
  button,
  countdown,
  empty,
  facts,
  failureNote,
  h,
  icon,
  leaseLink,
  render,
  size,
  toast,
} from "./dom.js";
import { editKey } from "./editor.js";
import { KeyHistory } from "./history.js";
import { LOCK_WARNING, lockOf } from "./leases.js";
import { TEXT_SHOWN, downloadValue, preview } from "./value.js";
import { writeOnce } from "./write.js";

let formatsJson = false; // the user's choice, for all keys

// Null unless the text is a JSON object or array.  Only white space changes: JSON.stringify would
// round large numbers and reorder members.  Stops at what can be shown.
function formatJson(text) {
  try {
    if (!(JSON.parse(text) instanceof Object)) return null;
  } catch {
    return null;
  }
  let result = "",
    depth = 0;
  const newLine = change => `\n${"  ".repeat((depth += change))}`;
  for (const [token] of text.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\}|\[\]|\S/g)) {
    if (token === "{" || token === "[") result += token + newLine(1);
    else if (token === "}" || token === "]") result += newLine(-1) + token;
    else result += token + (token === "," ? newLine(0) : token === ":" ? " " : "");
    if (result.length > TEXT_SHOWN) break;
  }
  return result;
}

async function remove(key, item, reload) {
  const question = [
    h("span.mono", {}, display(key)),
    item.lease
      ? " has a lease, so it cannot be restored afterwards."
      : " can be restored for as long as its history is kept.",
    item.lease && lockOf(key, item.lease) != null && ` It belongs to a lock. ${LOCK_WARNING}`,
  ];
  if (!(await ask("Delete this key?", question, { yes: "Delete", danger: true }))) return;
  $("key-title").focus(); // the button is about to disappear
  if (!(await writeOnce(options => send("DELETE", "kv", { key, if_revision: item.revision }, options)))) return;
  await reload();
  toast("The key was deleted.");
}

function details(key, item, reload, readAt = Date.now()) {
  const value = member(item, "value"),
    writable = mayChange(keyRange(key));
  const text = toText(value),
    json = formatJson(text);
  const toggle = () => ((formatsJson = !formatsJson), render($("key-details"), details(key, item, reload, readAt)));
  return [
    h(
      "dl.facts",
      {},
      facts({
        Size: size(value.length),
        Version: item.version,
        Revision: item.revision,
        Created: `revision ${item.create_revision}`,
        Expires: !item.lease ? "never" : item.ttl_ms == null ? "unknown" : ["in ", countdown(readAt + item.ttl_ms)],
        Lease: item.lease && leaseLink(item.lease),
      }),
    ),
    h(
      "div.bar",
      {},
      h("h3", {}, "Value ", item.value_b64 != null && badge("plain", "binary")),
      json && h("button", { type: "button", "aria-pressed": String(formatsJson), onclick: toggle }, "Format JSON"),
      button("", "Download", () => downloadValue(key, value)),
      writable && [
        button("", "Edit", () => editKey(key, item, reload)),
        button(".danger", "Delete", () => remove(key, item, reload)),
      ],
    ),
    preview(value, (formatsJson && json) || text, "value"),
  ];
}

// `back`: the address of the list without this key.
export function showKey(key, back, signal) {
  const range = keyRange(key),
    history = new KeyHistory(key, signal, () => reload());
  const heading = state =>
    render(
      $("key-heading"),
      h("h2.mono", { id: "key-title", tabindex: -1 }, display(key)),
      state,
      h("a.button.quiet", { href: back, "aria-label": "Close this key" }, icon("close")),
    );
  heading();
  render($("key-details"));
  render($("history"));
  $("key-title").focus();
  if (!may("read", range)) {
    render($("key-details"), empty("lock", "No access", "Your token may not read this key."));
    return;
  }
  const reload = live(
    signal,
    async () => {
      const revision = await history.load();
      const item = await get("kv", { key, revision }, signal).catch(absent);
      signal.throwIfAborted();
      const wasDeleted = !item && history.changes.length > 0;
      heading(wasDeleted && badge("bad", "deleted"));
      render(
        $("key-details"),
        item
          ? details(key, item, reload)
          : h(
              "div.bar",
              {},
              h(
                "p",
                {},
                wasDeleted ? "This key was deleted." : "This key does not exist, and it is not in the history.",
              ),
              history.restoreButton(1, ".primary", "Restore"),
            ),
      );
      history.show();
      // A keepalive is not a change, so no watch reports it.
      return {
        range: { key },
        revision,
        pollMs: item?.lease && Math.min(10e3, Math.max(1000, (item.ttl_ms ?? 0) / 3)),
      };
    },
    failure => render($("key-details"), failureNote(failure)),
  );
}
