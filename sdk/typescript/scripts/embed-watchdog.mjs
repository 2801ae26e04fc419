// Compiles the watchdog into the string in src/node/watchdog-text.ts, which bundlers and minifiers leave intact.
// That file is committed, because Deno and Bun run the source without a build.
//   node scripts/embed-watchdog.mjs [--check]
// It uses the installed TypeScript 5, or the one whose bin/tsc the variable TSC names.

import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";

const typescript = createRequire(process.env.TSC ?? import.meta.url)("typescript");
const DIRECTORY = new URL("../src/node/", import.meta.url);
const OUTPUT = new URL("watchdog-text.ts", DIRECTORY);

/**
 * @param {string} name
 * @returns {string}
 */
function compile(name) {
  const compilerOptions = { target: "es2022", module: "es2022", removeComments: true, newLine: "lf" };
  return typescript.transpileModule(readFileSync(new URL(name, DIRECTORY), "utf8"), { compilerOptions }).outputText;
}

const program = compile("protocol.ts") + compile("watchdog.ts").replace(/^import .* from "\.\/protocol\.ts";\n/m, "");
if (/ from "(?!node:)/.test(program)) throw new Error("the watchdog can import only protocol.ts and Node.js modules; move the code there");
const text = `// Generated from protocol.ts and watchdog.ts by scripts/embed-watchdog.mjs. Do not edit.

export const WATCHDOG_TEXT: string = \`${program.replace(/\\|`|\$(?=\{)/g, "\\$&")}\`;
`;
if (!process.argv.includes("--check")) {
  writeFileSync(OUTPUT, text);
} else if (readFileSync(OUTPUT, "utf8") !== text) {
  throw new Error("watchdog-text.ts is out of date; in sdk/typescript, run `npm install && node scripts/embed-watchdog.mjs`");
}
