// The client's token, whose file may be replaced while the program runs.
import { visibleAscii } from "./arguments.js";

export class Token {
  #read;

  /**
   * @param {() => string | undefined} read Returns the current token, if the client has one.
   * @param {boolean} hasFile
   */
  constructor(read, hasFile) {
    const text = read();
    this.#read = read;
    this.hasFile = hasFile && !!text;
    this.text = text ? visibleAscii("token", text) : undefined;
  }

  /** A client without a token gets none, because its endpoints were not checked for encryption. */
  reload() {
    try {
      this.text &&= visibleAscii("token", this.#read() ?? "");
    } catch {
      // The file is being replaced.
    }
  }
}
