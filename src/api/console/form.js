// A dialog with fields, which stays open until saving them succeeds.
import { $, h, render } from "./dom.js";

export const field = (label, name, attributes = {}) =>
  h(
    "label",
    {},
    label,
    h("input", { name, autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes }),
  );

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
    options.map(([value, text]) => h("option", { value, selected: value === chosen }, text)),
  );

// Runs `save` when the form is submitted, once at a time, and shows its failure in `error`.
export function onSubmit(form, error, save, explain = failure => failure.message) {
  form.onsubmit = async event => {
    event.preventDefault();
    if (form.busy) return;
    form.busy = true;
    render(error);
    await save(new FormData(form)).catch(failure => render(error, explain(failure)));
    form.busy = false;
  };
}

// `save` gets the FormData.
export function openForm(title, fields, save) {
  const dialog = $("form"),
    error = h("p.bad", { id: "form-error", role: "alert" });
  const form = h(
    "form",
    {},
    h("h2", { id: "form-title" }, title),
    fields,
    error,
    h(
      "div.buttons",
      {},
      h("button", { type: "button", onclick: () => dialog.close() }, "Cancel"),
      h("button.primary", {}, "Save"),
    ),
  );
  onSubmit(form, error, async data => {
    await save(data);
    if (form.isConnected) dialog.close();
  });
  dialog.onclose = () => dialog.open || dialog.replaceChildren(); // it may hold a password
  dialog.replaceChildren(form);
  dialog.showModal();
}
