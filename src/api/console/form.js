// A dialog with fields, which stays open until saving them succeeds.
import { displayName } from "./bytes.js";
import { $, ask, explain, h, render } from "./dom.js";
import { Write, reasonOf } from "./write.js";

export const field = (label, name, attributes = {}) =>
  h(
    "label",
    {},
    label,
    h("input", { name, autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes }),
  );

// For a key, a prefix or a name.  Before saving an input with data-literal, the form asks about likely slips.
export const nameField = (label, name, attributes) =>
  field(label, name, { required: true, "data-literal": "", ...attributes });

const SLIPS = [
  [/\*/, "The star is an ordinary character here, and stands for no other text. A prefix needs none."],
  [/^\s/, "It begins with a space, which would be part of the name."],
  [/\s$/, "It ends with a space, which would be part of the name."],
];

// Returns false if the user wants to correct a name.
async function confirmNames(form) {
  for (const input of form.querySelectorAll("[data-literal]")) {
    const slips = SLIPS.filter(([pattern]) => pattern.test(input.value)).map(([, text]) => h("p", {}, text));
    if (slips.length === 0 || input.value === input.defaultValue) continue;
    if (!input.checkVisibility({ visibilityProperty: true })) continue;
    const text = [h("p.mono", {}, displayName(input.value)), slips];
    if (!(await ask("Use this name exactly as typed?", text, { yes: "Use it" }))) return (input.focus(), false);
    input.defaultValue = input.value; // asks only once
  }
  return true;
}

export const expiryField = (examples, attributes) =>
  field("Expires after", "ttl", { placeholder: `never, or ${examples}`, ...attributes });

// Undefined for never.
export const readExpiry = data =>
  data
    .get("ttl")
    .trim()
    .replace(/^never$/i, "") || undefined;

// `options`: pairs of a value and its text.
export const checkboxes = (legend, name, options, isChecked) =>
  h(
    "fieldset.choices",
    {},
    h("legend", {}, legend),
    options.map(([value, text]) =>
      h("label", {}, h("input", { type: "checkbox", name, value, checked: isChecked(value) }), text),
    ),
  );

export const select = (label, name, options, chosen) =>
  h(
    "select",
    { name, "aria-label": label },
    options.map(([value, text]) => h("option", { value, "data-id": value, selected: value === chosen }, text)),
  );

// Runs `save` when the form is submitted, once at a time, and shows its failure in `error`.
export function onSubmit(form, error, save, describe = explain) {
  form.onsubmit = async event => {
    event.preventDefault();
    if (form.busy) return;
    form.busy = true;
    render(error);
    await save(new FormData(form)).catch(failure => render(error, describe(failure)));
    form.busy = false;
    if (error.hasChildNodes()) error.scrollIntoView({ block: "nearest" });
  };
}

// Returns a function that unlocks the fields.  Their text can still be copied.
function lock(fields) {
  const changed = [...fields.querySelectorAll("input, textarea, select, button")]
    .map(control => [control, control.matches("textarea, input:not([type])") ? "readOnly" : "disabled"])
    .filter(([control, property]) => !control[property]);
  const set = value => changed.forEach(([control, property]) => (control[property] = value));
  set(true);
  return () => set(false);
}

const contentOf = form => JSON.stringify([...new FormData(form)].map(([name, value]) => [name, value.name ?? value]));

// The server names a field as its API does.
const withLabels = (text, form) =>
  text.replace(/(?:parameter|member) "(\w+)"/gi, (words, name) => {
    const label = form.elements[name]?.labels?.[0];
    return label ? `"${label.firstChild.data}"` : words;
  });

// `save` gets the FormData, and the Write through which it sends the change.  The fields are locked
// until the outcome is known, so what the form shows is what was saved.
// `advise` may return more to say about a failure.  It gets a function that asks to leave the dialog.
export function openForm(title, controls, save, { id = "form", advise = () => null } = {}) {
  const dialog = $(id),
    error = h("p.bad", { id: `${id}-error`, role: "alert" }),
    fields = h("div.fields", {}, controls),
    cancel = h("button", { id: `${id}-cancel`, type: "button", onclick: leave }, "Cancel"),
    submit = h("button.primary", { id: `${id}-save` }, "Save");
  const form = h(
    "form",
    {},
    h("h2", { id: `${id}-title` }, title),
    fields,
    error,
    h("div.buttons", {}, cancel, submit),
  );
  const write = new Write(),
    original = contentOf(form);
  let locked = null; // { data, unlock }
  const hasChanges = () => locked !== null || contentOf(form) !== original;

  function showBusy(isBusy) {
    render(submit, isBusy ? "Saving …" : "Save");
    submit.ariaDisabled = cancel.ariaDisabled = isBusy || null;
  }
  async function attempt(data) {
    if (!(await confirmNames(form))) return;
    locked ??= { data, unlock: lock(fields) };
    if (document.activeElement.disabled) submit.focus();
    showBusy(true);
    try {
      await save(locked.data, write);
      if (form.isConnected) dialog.close();
    } finally {
      showBusy(false);
      if (!write.isInDoubt) {
        locked.unlock();
        locked = null;
      }
    }
  }
  async function leave() {
    if (form.busy) return;
    const text = write.isInDoubt ? "It is not known whether they were saved." : "They have not been saved.";
    if (hasChanges() && !(await ask("Discard your changes?", text, { yes: "Discard", danger: true }))) return;
    if (form.isConnected) dialog.close();
  }
  onSubmit(form, error, attempt, failure =>
    write.isInDoubt
      ? `${reasonOf(failure)}\nIt is not known whether this was saved. Save again to find out: it is applied only once.`
      : [withLabels(explain(failure), form), advise(failure, leave)],
  );

  current = { dialog, hasChanges, leave };
  dialog.oncancel = event => (event.preventDefault(), leave());
  dialog.onclose = () => !dialog.open && dialog.querySelector("[type=password]") && dialog.replaceChildren();
  dialog.replaceChildren(form);
  // A browser puts the caret in front of a preset text, such as the open folder.
  for (const input of form.querySelectorAll("input:not([type])")) input.selectionStart = input.value.length;
  dialog.showModal();
}

let current; // the form that was opened last

// Left to the browser, a second Esc closes the form without asking, and one Esc closes both it and the question.
addEventListener("keydown", event => {
  if (event.key !== "Escape" || event.isComposing || !current?.dialog.open) return;
  event.preventDefault();
  if ($("question").open) $("question").close();
  else current.leave();
});
addEventListener("beforeunload", event => current?.dialog.open && current.hasChanges() && event.preventDefault());
