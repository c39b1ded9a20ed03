// The view of tokens, users and roles.  Only etcd's API sets passwords and changes an identity's roles.
import { mayAdminister } from "./access.js";
import { callEtcd, get, live, post, send } from "./api.js";
import { authPath, displayName } from "./bytes.js";
import { $, ask, badge, button, empty, failureNote, h, render, table, time, toast } from "./dom.js";
import { checkboxes, expiryField, field, nameField, openForm, readExpiry } from "./form.js";
import { editRole, roleTable } from "./roles.js";
import { writeOnce } from "./write.js";

const roleChoices = (roles, held = []) =>
  checkboxes("Roles", "roles", [...roles.map(({ name }) => [name, displayName(name)]), ["root", "root"]], name =>
    held.includes(name),
  );
const passwordField = (label, required) =>
  field(label, "password", { type: "password", autocomplete: "new-password", required });

const newToken = (roles, reload) =>
  openForm(
    "New token",
    [nameField("Name", "name"), roleChoices(roles), expiryField("1h, 30d")],
    async (data, write) => {
      const body = { name: data.get("name"), roles: data.getAll("roles"), ttl: readExpiry(data) };
      const { name, token } = await write.attempt(options => post("auth/tokens", body, options));
      reload();
      $("form").close();
      ask(`The token of ${displayName(name)}`, [
        h("p", {}, "Copy it now. It is not stored, and cannot be shown again."),
        h("pre", { id: "secret" }, token),
      ]).then(() => $("secret")?.remove());
    },
  );

// `identity` is null for a new user.  Saving takes several requests, and etcd's API has no idempotency
// keys.  So each attempt reads what is stored, and sends only what is still missing.
function editIdentity(identity, roles, reload) {
  const before = identity?.roles ?? [];
  const added = new Set(), // the users that this form has added, or may have
    touched = new Set(); // the roles that it has granted or revoked, or may have
  openForm(
    identity ? `Edit ${displayName(identity.name)}` : "New user",
    [
      nameField("Name", "name", {
        autocomplete: "username",
        value: identity?.name,
        readonly: Boolean(identity),
      }),
      identity
        ? identity.password && passwordField("New password (optional; signs the user out)", false)
        : passwordField("Password", true),
      roleChoices(roles, before),
    ],
    async (data, write) => {
      const name = identity?.name ?? data.get("name"),
        wanted = data.getAll("roles"),
        password = data.get("password");
      const call = (method, body) => write.attempt(() => callEtcd(`auth/user/${method}`, body));
      const stored = (await get("auth/tokens")).tokens.find(other => other.name === name),
        held = stored?.roles ?? [];
      if (identity && !stored) throw new Error("It was deleted meanwhile.");
      if (!identity && stored && !added.has(name)) throw new Error("This name exists already: edit it instead.");
      if (!stored) {
        added.add(name);
        await call("add", { name, password }).catch(failure => {
          if (!write.isInDoubt) added.delete(name);
          throw failure;
        });
      }
      // Grants come first, so that administrators can replace their own role.  A role that the user
      // has not touched stays as it is stored, because another administrator may have changed it.
      for (const role of wanted.filter(role => !held.includes(role) && (!before.includes(role) || touched.has(role)))) {
        touched.add(role);
        await call("grant", { user: name, role });
      }
      for (const role of held.filter(role => !wanted.includes(role) && (before.includes(role) || touched.has(role)))) {
        touched.add(role);
        await call("revoke", { name, role });
      }
      if (password && stored) await call("changepw", { name, password });
      await reload();
      toast(`${displayName(name)} was saved.`);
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
  const path = authPath("token", name);
  if (await writeOnce(options => send("DELETE", path, {}, options))) toast(`${displayName(name)} was deleted.`);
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
    h(
      "td",
      { "data-label": "Expires" },
      identity.expires ? time(identity.expires) : "never",
      new Date(identity.expires ?? NaN) <= Date.now() && [" ", badge("bad", "expired")],
    ),
    h(
      "td.actions",
      {},
      button("", "Edit", () => editIdentity(identity, roles, reload), displayName(identity.name)),
      button(".danger", "Delete", () => remove(identity, reload), displayName(identity.name)),
    ),
  );

export function showIdentities(_view, _parameters, signal) {
  for (const id of ["identities", "identity-actions", "roles", "role-actions"]) render($(id));
  $("roles").parentElement.hidden = !mayAdminister("auth");
  if (!mayAdminister("auth"))
    return render($("identities"), empty("lock", "No access", "This needs the permission admin:auth."));
  const byName = (a, b) => a.name.localeCompare(b.name);
  async function load() {
    const [{ tokens }, listed] = await Promise.all([get("auth/tokens", {}, signal), get("auth/roles", {}, signal)]);
    const roles = listed.roles.map(({ role, ...rest }) => ({ name: role, ...rest })).sort(byName);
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
  const reload = live(signal, load, failure => render($("identities"), failureNote(failure)));
}
