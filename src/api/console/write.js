// A change that is made at most once, however often it is sent.  If the node does not say what became
// of an attempt, the change is "in doubt", and the next attempt has the same idempotency key.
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
