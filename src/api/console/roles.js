// The table of roles, and the dialog that edits one.
import { ACCESS_NAMES, parsePermission } from "./access.js";
import { send } from "./api.js";
import { authPath, display, displayName, parseKey } from "./bytes.js";
import { ask, badge, button, counted, h, icon, size, table, toast } from "./dom.js";
import { checkboxes, field, nameField, openForm, select } from "./form.js";
import { writeOnce, writeUnlessChanged } from "./write.js";

const SCOPES = [
  ["prefix", "Prefix"],
  ["key", "Key"],
  ["range", "Range"],
  ["from", "From a key on"],
  ["all", "All keys"],
];
const AREAS = [
  ["members", "members"],
  ["backup", "backups"],
  ["auth", "roles, tokens and users"],
  ["operate", "operations"],
];
const LIMITS = [
  ["rate", "Requests per second", n => counted(n, "request")],
  ["bytes", "Bytes per second", size],
];
const onKeys = role => role.permissions.filter(permission => permission.access).map(parsePermission);
const areasOf = role => role.permissions.flatMap(permission => permission.admin ?? []);
const administers = (role, area) => areasOf(role).some(own => own === area || own === "all");

function scopeOf({ key, prefix, range }) {
  if (key != null) return "key";
  if (range.start === "" && range.end === null) return "all";
  return prefix != null ? "prefix" : range.end === null ? "from" : "range";
}

function permissionFields(scope, { start, end }, access) {
  const input = (name, label, value, placeholder) =>
    h("input", {
      name,
      "aria-label": label,
      "data-literal": "",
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
    input("key", "Prefix, key or start", start),
    input("end", "End, excluded", scope === "range" ? end : "", "end, excluded"),
    select("Access", "access", Object.entries(ACCESS_NAMES), access),
    h("button", { type: "button", "aria-label": "Remove this permission", onclick: () => row.remove() }, icon("close")),
  );
  return row;
}

// A range without a lower bound begins at the lowest key.
function storedFields(permission) {
  const { start, end } = permission.range,
    scope = scopeOf(permission);
  return permissionFields(scope, { start: scope === "range" ? start || "\0" : start, end }, permission.access);
}

// An empty field never stands for "no bound".
function readPermissions(data) {
  const permissions = data.getAll("scope").map((scope, i) => {
    const access = data.getAll("access")[i];
    const bytes = (name, noun) => {
      const text = data.getAll(name)[i];
      if (text === "") throw new Error(`Permission ${i + 1} has no ${noun}. Fill it in, or remove that row.`);
      return btoa(parseKey(text));
    };
    if (scope === "all") return { all: true, access };
    if (scope === "key" || scope === "prefix") return { [`${scope}_b64`]: bytes("key", scope), access };
    return { start_b64: bytes("key", "start"), end_b64: scope === "range" ? bytes("end", "end") : undefined, access };
  });
  return permissions.concat(data.has("admin") ? { admin: data.getAll("admin") } : []);
}

const limitFields = role =>
  h(
    "fieldset",
    {},
    h("legend", {}, "Limits for each holder, on each node"),
    LIMITS.map(([name, label]) =>
      field(label, name, { type: "number", min: 1, value: role?.[name] ?? "", placeholder: "not set" }),
    ),
  );

const readLimits = data =>
  Object.fromEntries(LIMITS.filter(([name]) => data.get(name)).map(([name]) => [name, Number(data.get(name))]));

// Equal for roles that allow the same, whichever way their permissions are written.
const meaningOf = role =>
  JSON.stringify([
    onKeys(role)
      .map(({ range, access }) => JSON.stringify([range, access]))
      .sort(),
    AREAS.map(([area]) => administers(role, area)),
    LIMITS.map(([name]) => role[name]),
  ]);

// `role` is null for a new one, which begins without permissions.
export function editRole(role, reload) {
  const add = button("", "Add a permission", () => {
    add.before(permissionFields("prefix", {}, "read"));
    add.previousSibling.querySelector("input").focus();
  });
  openForm(
    role ? `Edit ${displayName(role.name)}` : "New role",
    [
      !role && nameField("Name", "name"),
      h("fieldset", {}, h("legend", {}, "Keys"), role && onKeys(role).map(storedFields), add),
      checkboxes("May administer", "admin", AREAS, area => role !== null && administers(role, area)),
      limitFields(role),
    ],
    async (data, write) => {
      const path = authPath("role", role?.name ?? data.get("name")),
        wanted = { permissions: readPermissions(data), ...readLimits(data) };
      await writeUnlessChanged(write, path, {}, { shown: role, wanted, meaningOf }, stored =>
        !role
          ? "This role exists already: edit it instead."
          : stored
            ? "The role was changed meanwhile. Cancel, and edit the new version."
            : "The role was deleted meanwhile.",
      );
      await reload();
      toast("The role was saved.");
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
  const path = authPath("role", name);
  if (await writeOnce(options => send("DELETE", path, {}, options))) toast("The role was deleted.");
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
            LIMITS.map(([name, , text]) => name in role && badge("plain", `${text(role[name])}/s`)),
          ],
          button("", "Edit", () => editRole(role, reload), displayName(role.name)),
          button(".danger", "Delete", () => remove(role, holders(role.name), reload), displayName(role.name)),
        ),
      ),
    ],
  );
}
