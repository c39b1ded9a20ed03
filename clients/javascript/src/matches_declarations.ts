// index.d.ts is written by hand, so that the package needs no build step.  This file makes `tsc`
// fail unless both entry points export what index.d.ts declares, with those types, and nothing else.
import type * as declared from "../index.js";
import * as browser from "./browser.js";
import * as node from "./node.js";

export const entryPoints: Array<typeof declared> = [browser, node];

type MustBeEmpty<Names extends never> = Names;
export type Undeclared = MustBeEmpty<
  | Exclude<keyof typeof browser | keyof typeof node, keyof typeof declared>
  | Exclude<keyof typeof node.op, keyof typeof declared.op>
  | Exclude<keyof node.Client, keyof declared.Client>
>;
