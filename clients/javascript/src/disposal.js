/**
 * The symbols of `using` and `await using`.  An engine that lacks them gets the substitutes that
 * compilers such as esbuild and Babel look for.
 * @type {Pick<SymbolConstructor, "dispose" | "asyncDispose">}
 */
export const symbols = /** @type {any} */ ({
  dispose: Symbol.dispose ?? Symbol.for("Symbol.dispose"),
  asyncDispose: Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose"),
});
