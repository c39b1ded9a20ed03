// The dialog that creates a key or changes its value.  Neither overwrites another client's write.
import { may, ownPermissions } from "./access.js";
import { absent, get, send } from "./api.js";
import { display, fromText, keyRange, member, parseKey, toArray, toText } from "./bytes.js";
import { difference } from "./diff.js";
import { $, h, keyAddress, render, toast, usageLink } from "./dom.js";
import { checkboxes, expiryField, nameField, openForm, readExpiry } from "./form.js";
import { preview } from "./value.js";

// A textarea turns every line end into "\n".  This gives each unchanged line its own end back, and
// the others the end of the line before them.
function withLineEnds(text, original) {
  const ends = new Map(),
    parts = original.split(/(\r\n|\r|\n)/);
  for (let i = parts.length - 3; i >= 0; i -= 2) {
    if (!ends.has(parts[i])) ends.set(parts[i], []);
    ends.get(parts[i]).push(parts[i + 1]);
  }
  const lines = text.split("\n"),
    last = lines.pop();
  let end = parts[1] ?? "\n";
  return lines.map(line => line + (end = ends.get(line)?.pop() ?? end)).join("") + last;
}

const titled = (title, content) => h("div", {}, h("h3", {}, title), content);

const storedValue = stored =>
  titled(
    `Stored now, since revision ${stored.revision}`,
    preview(member(stored, "value"), toText(member(stored, "value"))),
  );

// `text`: the present value, or null if it is binary.  `save` gets the FormData, and a function that
// puts the new value with the given parameters.  After a conflict, `conflict` gets the stored key, or
// null if there is none.  It returns the `message`, and what the form shows of the `other` version.
function open({ title, key, isNew, text, note, conflict, save }) {
  const value = h(
    "textarea",
    { id: "editor-value", name: "value", rows: 10, autocapitalize: "off", spellcheck: "false" },
    text,
  );
  const file = h("input", { id: "editor-file", name: "file", type: "file", required: text === null });
  file.onchange = () => (value.disabled = file.files.length > 0);
  openForm(
    title,
    [
      nameField("Key", "key", { id: "editor-key", value: display(key), readonly: !isNew }),
      text !== null && h("label", {}, "Value", value),
      h(
        "div.pair",
        {},
        h("label", {}, "Value from a file", file),
        isNew && expiryField("30s, 5m, 1h, 7d", { id: "editor-ttl" }),
      ),
      note,
      h("div", { id: "editor-other" }),
    ],
    async (data, write) => {
      const body =
        file.files.length > 0
          ? new Uint8Array(await file.files[0].arrayBuffer())
          : toArray(fromText(withLineEnds(value.value, text)));
      const put = parameters =>
        write
          .attempt(options => send("PUT", "kv", { ...parameters, raw: true }, { ...options, body }))
          .catch(async failure => {
            if (!["condition_failed", "key_not_found"].includes(failure.code)) throw failure;
            const { message, other } = conflict(await get("kv", { key: parameters.key }).catch(absent));
            render($("editor-other"), other);
            throw new Error(message);
          });
      await save(data, put);
    },
    {
      id: "editor",
      advise: (failure, leave) => ["no_space", "quota_exceeded"].includes(failure.code) && ["\n", usageLink(leave)],
    },
  );
  $(isNew ? "editor-key" : text === null ? "editor-file" : "editor-value").focus();
}

export const newKey = prefix =>
  open({
    title: "New key",
    key: prefix,
    isNew: true,
    text: "",
    note: [
      ownPermissions().some(({ read }) => !read) &&
        checkboxes(
          "If your token may only write this key",
          "replace",
          [["yes", "Replace it if it exists"]],
          () => false,
        ),
      h("p.faint", {}, "In a key, \\xNN stands for any byte."),
    ],
    conflict: stored => ({
      message: "This key exists already: open it instead.",
      other: stored && storedValue(stored),
    }),
    async save(data, put) {
      const key = parseKey(data.get("key")),
        isBlind = may("write", keyRange(key)) && !may("read", keyRange(key)); // a condition needs both
      if (isBlind && !data.has("replace"))
        throw new Error(
          "Your token may not read this key, so the console cannot tell whether it exists. " +
            'To save it anyway, select "Replace it if it exists".',
        );
      await put({ key, ttl: readExpiry(data), if_revision: isBlind ? null : 0 });
      toast("The key was saved.");
      if (!isBlind) location.hash = keyAddress(key);
    },
  });

// The choice is for one revision, so the next conflict needs a new one.
const overwrite = (revision, text) =>
  h(
    "div",
    { "data-id": revision },
    checkboxes("To save anyway", "over", [[revision, text]], () => false),
  );

const editConflict = (item, stored) => ({
  message: `The key was ${stored ? "changed" : "deleted"} meanwhile, so your value was not saved.`,
  other: stored
    ? [
        h(
          "div.pair",
          {},
          storedValue(stored),
          titled("What was changed", difference(member(item, "value"), member(stored, "value"))),
        ),
        overwrite(stored.revision, `Replace revision ${stored.revision} with my value`),
      ]
    : !item.lease && overwrite(0, "Create the key again"),
});

export const editKey = (key, item, reload) =>
  open({
    title: "Edit the value",
    key,
    isNew: false,
    text: item.value ?? null,
    note: item.lease && h("p.faint", {}, "Saving does not change when the key expires."),
    conflict: stored => editConflict(item, stored),
    async save(data, put) {
      const revision = data.get("over") ?? item.revision;
      await put({ key, ttl: revision === "0" ? null : "keep", if_revision: revision });
      await reload();
      toast("The value was saved.");
    },
  });
