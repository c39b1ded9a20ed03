// Writes the folder commonjs, a copy of the package for `require`.  Jest needs that with its default
// settings, and so does TypeScript if it emits CommonJS.  npm runs this program when it packs the package.
//
// The program knows only the forms of `import` and `export` that src uses, and fails at any other.  A
// general compiler would have to be downloaded before the package could be packed.
import { copyFileSync, mkdirSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";

function toCommonJs(name, source) {
  const exported = [];
  const body = source
    .replace(/^import (\w+|\{[^}]*\}) from ("[^"]+");/gm, "const $1 = require($2);")
    .replace(/^export \{([^}]*)\} from ("[^"]+");/gm, (_, names, from) => {
      exported.push(...names.match(/\w+/g));
      return `const {${names}} = require(${from});`;
    })
    .replace(/^export ((?:class|const|function|async function) (\w+))/gm, (_, declaration, declared) => {
      exported.push(declared);
      return declaration;
    });
  const unknown = /^(import|export)\b.*/m.exec(body);
  if (unknown) throw new Error(`src/${name}: make_commonjs.js cannot convert this line: ${unknown[0]}`);
  // The directive shares the first line, so that stack traces have the line numbers of src.
  return `"use strict"; ${body}\nmodule.exports = { ${exported.join(", ")} };\n`;
}

const path = name => new URL(name, import.meta.url);
rmSync(path("commonjs"), { recursive: true, force: true });
mkdirSync(path("commonjs"));
writeFileSync(path("commonjs/package.json"), '{ "type": "commonjs" }\n');
copyFileSync(path("index.d.ts"), path("commonjs/index.d.ts"));
for (const name of readdirSync(path("src")).filter(name => name.endsWith(".js")))
  writeFileSync(path(`commonjs/${name}`), toCommonJs(name, readFileSync(path(`src/${name}`), "utf8")));
