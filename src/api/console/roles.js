// The table of roles, and the dialog that edits one.
import { ACCESS_NAMES, parsePermission } from "./access.js";
import { absent, get, send } from "./api.js";
import { authPath, display, displayName, parseKey } from "./bytes.js";
import { ask, badge, button, counted, h, icon, table, toast } from "./dom.js";
import { checkboxes, field, openForm, select } from "./form.js";

const SCOPES = [
  ["prefix", "Prefix"],
  ["key", "Key"],
  ["start", "Range"],
];
const AREAS = [
  ["members", "members"],
  ["backup", "backups"],
  ["auth", "roles, tokens and users"],
  ["operate", "operations"],
];
const onKeys = role => role.permissions.filter(permission => permission.access).map(parsePermission);
const areasOf = role => role.permissions.flatMap(permission => permission.admin ?? []);

function permissionFields({ key, prefix, range, access }) {
  const scope = key != null ? "key" : prefix != null ? "prefix" : "start";
  const input = (name, label, value, placeholder) =>
    h("input", {
      name,
      "aria-label": label,
      value: display(value ?? ""),
      placeholder,
      autocomplete: "off",
      autocapitalize: "off",
      spellcheck: "false",
    });
  const row = h(
    "div.permission",
    {},
    select("Scope", "scope", SCOPES, scope),
    input("key", "Prefix, key or start", range.start),
    input("end", "End, excluded", scope === "start" ? range.end : "", "end, excluded"),
    select("Access", "access", Object.entries(ACCESS_NAMES), access),
    h("button", { type: "button", "aria-label": "Remove this permission", onclick: () => row.remove() }, icon("close")),
  );
  return row;
}

function readPermissions(data) {
  const bytes = (name, i) => btoa(parseKey(data.getAll(name)[i])),
    admin = data.getAll("admin");
  return data
    .getAll("scope")
    .map((scope, i) => ({
      [`${scope}_b64`]: bytes("key", i),
      end_b64: scope === "start" ? bytes("end", i) : undefined,
      access: data.getAll("access")[i],
    }))
    .concat(admin.length > 0 ? { admin } : []);
}

// `role` is null for a new one, which begins without permissions.
export function editRole(role, reload) {
  const areas = role ? areasOf(role) : [];
  const add = button("", "Add a permission", () => {
    add.before(permissionFields(parsePermission({ prefix: "", access: "read" })));
    add.previousSibling.querySelector("input").focus();
  });
  openForm(
    role ? `Edit ${displayName(role.name)}` : "New role",
    [
      !role && field("Name", "name", { required: true }),
      h(
        "fieldset",
        {},
        h("legend", {}, "Keys ", h("span.faint", {}, "(an empty prefix means all keys)")),
        role && onKeys(role).map(permissionFields),
        add,
      ),
      checkboxes("May administer", "admin", AREAS, area => areas.includes(area) || areas.includes("all")),
    ],
    async data => {
      const path = authPath("role", role?.name ?? data.get("name"));
      if (JSON.stringify((await get(path).catch(absent))?.permissions) !== JSON.stringify(role?.permissions))
        throw new Error(
          role
            ? "The role was changed meanwhile. Cancel, and edit the new version."
            : "This role exists already: edit it instead.",
        );
      await send("PUT", path, {}, { body: JSON.stringify({ permissions: readPermissions(data) }) });
      toast("The role was saved.");
      reload();
    },
  );
}

async function remove({ name }, holders, reload) {
  if (
    !(await ask(
      `Delete the role ${displayName(name)}?`,
      `It has ${counted(holders, "holder")}. Its permissions end at once.`,
      { yes: "Delete", danger: true },
    ))
  )
    return;
  await send("DELETE", authPath("role", name));
  toast("The role was deleted.");
  reload();
}

export function roleTable(roles, identities, reload) {
  const holders = name => identities.filter(identity => identity.roles.includes(name)).length;
  const row = (name, permissions, ...actions) =>
    h(
      "tr",
      { "data-id": name },
      h("th", { scope: "row" }, displayName(name)),
      h("td", { "data-label": "Permissions" }, h("div.links", {}, permissions)),
      h("td", { "data-label": "Holders" }, holders(name)),
      h("td.actions", {}, actions),
    );
  return table(
    ["Role", "Permissions", "Holders", "Actions.actions"],
    [
      row("root", h("span.faint", {}, "everything; built in")),
      roles.map(role =>
        row(
          role.name,
          [
            onKeys(role).map(({ name, access }) =>
              h("span", {}, h("span.mono", {}, name), " ", badge("plain", ACCESS_NAMES[access])),
            ),
            areasOf(role).map(area => badge("warn", `admin: ${area}`)),
            role.permissions.length === 0 && "–",
          ],
          button("", "Edit", () => editRole(role, reload), role.name),
          button(".danger", "Delete", () => remove(role, holders(role.name), reload), role.name),
        ),
      ),
    ],
  );
}
