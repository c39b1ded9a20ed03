// The view of tokens, users and roles.  Only etcd's API sets passwords and changes an identity's roles.
import { mayAdminister } from "./access.js";
import { callEtcd, get, live, post, send } from "./api.js";
import { authPath, displayName } from "./bytes.js";
import { $, ask, badge, button, empty, failureNote, h, render, table, time, toast } from "./dom.js";
import { checkboxes, field, openForm } from "./form.js";
import { editRole, roleTable } from "./roles.js";

const roleChoices = (roles, held = []) =>
  checkboxes("Roles", "roles", [...roles.map(({ name }) => [name, displayName(name)]), ["root", "root"]], name =>
    held.includes(name),
  );
const passwordField = (label, required) =>
  field(label, "password", { type: "password", autocomplete: "new-password", required });

const newToken = (roles, reload) =>
  openForm(
    "New token",
    [
      field("Name", "name", { required: true }),
      roleChoices(roles),
      field("Expires after", "ttl", { placeholder: "never, or 1h, 30d" }),
    ],
    async data => {
      const { name, token } = await post("auth/tokens", {
        name: data.get("name"),
        roles: data.getAll("roles"),
        ttl: data.get("ttl").trim() || undefined,
      });
      reload();
      $("form").close();
      ask(`The token of ${name}`, [
        h("p", {}, "Copy it now. It is not stored, and cannot be shown again."),
        h("pre", { id: "secret" }, token),
      ]).then(() => $("secret")?.remove());
    },
  );

// `identity` is null for a new user.  Saving takes several requests; after a failure it continues with the rest.
function editIdentity(identity, roles, reload) {
  const held = new Set(identity?.roles);
  let name = identity?.name;
  openForm(
    identity ? `Edit ${displayName(name)}` : "New user",
    [
      field("Name", "name", { required: true, autocomplete: "username", value: name, readonly: Boolean(identity) }),
      identity
        ? identity.password && passwordField("New password (optional; signs the user out)", false)
        : passwordField("Password", true),
      roleChoices(roles, identity?.roles),
    ],
    async data => {
      const wanted = data.getAll("roles"),
        password = data.get("password"),
        isNew = name === undefined;
      if (isNew) {
        await callEtcd("auth/user/add", { name: data.get("name"), password });
        name = data.get("name");
        $("form").querySelector("[name=name]")?.setAttribute("readonly", "");
      }
      // Grants come first, so that administrators can replace their own role.
      for (const role of wanted.filter(role => !held.has(role)))
        await callEtcd("auth/user/grant", { user: name, role }).then(() => held.add(role));
      for (const role of [...held].filter(role => !wanted.includes(role)))
        await callEtcd("auth/user/revoke", { name, role }).then(() => held.delete(role));
      if (password && !isNew) await callEtcd("auth/user/changepw", { name, password });
      toast(`${name} was saved.`);
      reload();
    },
  );
}

async function remove({ name }, reload) {
  if (
    !(await ask(`Delete ${displayName(name)}?`, "Its clients lose their access at once. This cannot be undone.", {
      yes: "Delete",
      danger: true,
    }))
  )
    return;
  await send("DELETE", authPath("token", name));
  toast(`${name} was deleted.`);
  reload();
}

const identityRow = (identity, roles, reload) =>
  h(
    "tr",
    { "data-id": identity.name },
    h("th", { scope: "row" }, displayName(identity.name)),
    h(
      "td",
      { "data-label": "Signs in with" },
      identity.password ? "password" : identity.certificate ? "certificate" : "token",
    ),
    h(
      "td",
      { "data-label": "Roles" },
      h(
        "div.links",
        {},
        identity.roles.map(role => badge("accent", displayName(role))),
        identity.roles.length === 0 && "–",
      ),
    ),
    h("td", { "data-label": "Expires" }, identity.expires ? time(identity.expires) : "never"),
    h(
      "td.actions",
      {},
      button("", "Edit", () => editIdentity(identity, roles, reload), identity.name),
      button(".danger", "Delete", () => remove(identity, reload), identity.name),
    ),
  );

export function showIdentities(_view, _parameters, signal) {
  for (const id of ["identities", "identity-actions", "roles", "role-actions"]) render($(id));
  $("roles").parentElement.hidden = !mayAdminister("auth");
  if (!mayAdminister("auth"))
    return render($("identities"), empty("lock", "No access", "This needs the permission admin:auth."));
  const showFailure = failure => signal.aborted || render($("identities"), failureNote(failure));
  const reload = () => load().catch(showFailure),
    byName = (a, b) => a.name.localeCompare(b.name);
  async function load() {
    const [{ tokens }, listed] = await Promise.all([get("auth/tokens", {}, signal), get("auth/roles", {}, signal)]);
    const roles = listed.roles.map(({ role, permissions }) => ({ name: role, permissions })).sort(byName);
    signal.throwIfAborted();
    render($("roles"), roleTable(roles, tokens, reload));
    render(
      $("role-actions"),
      button("", "New role", () => editRole(null, reload)),
    );
    render(
      $("identities"),
      tokens.length > 0
        ? table(
            ["Name", "Signs in with", "Roles", "Expires", "Actions.actions"],
            tokens.sort(byName).map(identity => identityRow(identity, roles, reload)),
          )
        : empty("lock", "No tokens or users", "Create a role first, then a token or a user with that role."),
    );
    render(
      $("identity-actions"),
      button("", "New token", () => newToken(roles, reload)),
      button("", "New user", () => editIdentity(null, roles, reload)),
    );
  }
  live(signal, load, showFailure);
}
