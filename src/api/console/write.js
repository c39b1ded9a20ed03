// A change that is made at most once, however often it is sent.  If the node does not say what became
// of an attempt, the change is "in doubt", and the next attempt has the same idempotency key.
import { absent, get, send } from "./api.js";
import { fromArray } from "./bytes.js";
import { ask, h } from "./dom.js";

const newKey = () => btoa(fromArray(crypto.getRandomValues(new Uint8Array(18)))); // randomUUID needs https

// These responses say nothing about earlier attempts.
const isInconclusive = ({ status }) => [0, 401, 403, 429].includes(status) || status > 500;

export class Write {
  isInDoubt = false;
  #key;

  // `request` gets options for send().  While the change is in doubt, it must send the same request.
  async attempt(request) {
    if (!this.isInDoubt) this.#key = newKey();
    try {
      const result = await request({ headers: { "Idempotency-Key": this.#key } });
      this.isInDoubt = false;
      return result;
    } catch (failure) {
      if (failure.code === "too_many_idempotency_keys" && !this.isInDoubt) return request({}).catch(withoutRetry);
      this.isInDoubt = failure.outcome === "unknown" || (this.isInDoubt && isInconclusive(failure));
      throw failure;
    }
  }
}

export const reasonOf = failure => failure.message.split("\n")[0];

function withoutRetry(failure) {
  if (failure.outcome !== "unknown") throw failure;
  throw new Error(`${reasonOf(failure)}\nIt is not known whether the change was made. Look before you try again.`);
}

// Puts `wanted` at `path`, unless what is stored there differs from what the form has `shown`, which is null
// for something new.  It then throws the text that `conflict` returns for what is stored.
// The node has no conditions for roles and quotas, so a change between the two requests goes unnoticed.
export async function writeUnlessChanged(write, path, parameters, { shown, wanted, meaningOf }, conflict) {
  const stored = await get(path).catch(absent),
    isStored = other => (stored && meaningOf(stored)) === (other && meaningOf(other));
  if (isStored(shown))
    return write.attempt(options => send("PUT", path, parameters, { ...options, body: JSON.stringify(wanted) }));
  const wasSaved = write.isInDoubt && isStored(wanted);
  write.isInDoubt = false;
  if (!wasSaved) throw new Error(conflict(stored));
}

// For a change without a form.  Returns null if the user gives up while it is in doubt.
export async function writeOnce(request) {
  for (const write = new Write(); ; ) {
    try {
      return await write.attempt(request);
    } catch (failure) {
      if (!write.isInDoubt) throw failure;
      const text = [h("p", {}, reasonOf(failure)), h("p", {}, "Try again to find out. It is made only once.")];
      if (!(await ask("It is not known whether the change was made", text, { yes: "Try again" }))) return null;
    }
  }
}
