// The dialog that creates a key or changes its value.  Neither overwrites another client's write.
import { may } from "./access.js";
import { Failure, callEtcd, send } from "./api.js";
import { display, fromArray, fromText, keyRange, parseKey, toArray } from "./bytes.js";
import { $, keyAddress, render, toast, usageLink } from "./dom.js";
import { onSubmit } from "./form.js";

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

const isOutOfSpace = ({ code, message }) => code === "no_space" || message === "Database space exceeded"; // the latter under /v3

// `text`: the present value, or null if it is binary.  `save` gets the new one.
function open({ title, key, isNew, text, note, conflict, save }) {
  const dialog = $("editor"),
    form = dialog.firstElementChild;
  form.reset();
  render($("editor-title"), title);
  render($("editor-note"), note);
  render($("editor-error"));
  Object.assign($("editor-key"), { value: display(key), readOnly: !isNew });
  Object.assign($("editor-value"), { value: text ?? "", disabled: false });
  $("editor-value").parentElement.hidden = $("editor-file").required = text === null;
  $("editor-ttl").parentElement.hidden = !isNew;
  $("editor-file").onchange = () => ($("editor-value").disabled = $("editor-file").files.length > 0);
  $("editor-cancel").onclick = () => dialog.close();
  onSubmit(
    form,
    $("editor-error"),
    async () => {
      const [file] = $("editor-file").files;
      await save(
        file
          ? fromArray(new Uint8Array(await file.arrayBuffer()))
          : fromText(withLineEnds($("editor-value").value, text)),
      );
      dialog.close();
    },
    failure =>
      failure.code === "condition_failed"
        ? conflict
        : [failure.message, isOutOfSpace(failure) && ["\n", usageLink(() => dialog.close())]],
  );
  dialog.showModal();
  $(isNew ? "editor-key" : text === null ? "editor-file" : "editor-value").focus();
}

export const newKey = prefix =>
  open({
    title: "New key",
    key: prefix,
    isNew: true,
    text: "",
    note: "In a key, \\xNN stands for any byte.",
    conflict: "This key exists already: open it instead.",
    async save(value) {
      const key = parseKey($("editor-key").value),
        ttl = $("editor-ttl").value.trim() || null;
      const readable = may("read", keyRange(key)); // a write-only token may not use conditions
      await send("PUT", "kv", { key, ttl, raw: true, if_revision: readable ? 0 : null }, { body: toArray(value) });
      toast("The key was saved.");
      if (readable) location.hash = keyAddress(key);
    },
  });

export const editKey = (key, item) =>
  open({
    title: "Edit the value",
    key,
    isNew: false,
    text: item.value ?? null,
    note: item.lease ? "Saving does not change when the key expires." : "",
    conflict: "The key was changed meanwhile. Copy your text, cancel, and edit the new version.",
    async save(value) {
      // a PUT would make an expiring key permanent; etcd's API can keep its lease
      const { succeeded } = await callEtcd("kv/txn", {
        compare: [{ key: btoa(key), target: "MOD", result: "EQUAL", mod_revision: item.revision }],
        success: [{ request_put: { key: btoa(key), value: btoa(value), ignore_lease: true } }],
      });
      if (!succeeded) throw new Failure(412, { code: "condition_failed" });
      toast("The value was saved.");
    },
  });
