// The rules of ESLint for scripts/style: those that it recommends, which find mistakes.  Prettier decides the format.
import { realpathSync } from "node:fs";
import { createRequire } from "node:module";

// The project has no node_modules, so the list of rules comes from the ESLint that is running.
const { builtinRules } = createRequire(realpathSync(process.argv[1]))("eslint/use-at-your-own-risk");
const recommended = [...builtinRules].filter(([, rule]) => rule.meta.docs.recommended);

// What browsers and Node.js add to the language.
const globals = `AbortController AbortSignal addEventListener atob Blob btoa clearInterval clearTimeout console
  crypto document fetch FormData location Node performance process require Response sessionStorage
  setInterval setTimeout Text TextDecoder TextDecoderStream TextEncoder TransformStream URL`.split(/\s+/);

export default [
  {
    languageOptions: { globals: Object.fromEntries(globals.map(name => [name, "readonly"])) },
    rules: {
      ...Object.fromEntries(recommended.map(([name]) => [name, "error"])),
      "no-control-regex": "off", // keys may have any bytes
      "no-unused-vars": ["error", { varsIgnorePattern: "^_$" }],
    },
  },
];
