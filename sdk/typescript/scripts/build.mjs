// Compiles the library into dist/ as ES modules, and into dist/cjs/ for loaders that cannot `require()` those.

import { execSync } from "node:child_process";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

process.chdir(fileURLToPath(new URL("..", import.meta.url)));
/** @type {{ browser: Record<string, false>, devDependencies: { typescript: string } }} */
const manifest = JSON.parse(readFileSync("package.json", "utf8"));
// An installation from a folder or from the repository's URL omits this package's development dependencies.
// npx inherits the options of the npm command that runs this script, some of which would keep it from installing.
const compiler = existsSync("node_modules/typescript")
  ? "node node_modules/typescript/bin/tsc"
  : `npx --yes --dry-run=false --global=false --package=typescript@${manifest.devDependencies.typescript} -- tsc`;

rmSync("dist", { recursive: true, force: true });
execSync(compiler, { stdio: "inherit" });
execSync(`${compiler} --module commonjs --esModuleInterop --verbatimModuleSyntax false --outDir dist/cjs`, { stdio: "inherit" });
const browser = Object.fromEntries(Object.keys(manifest.browser).map((path) => [path.replace("./dist/", "./"), false]));
writeFileSync("dist/cjs/package.json", `${JSON.stringify({ type: "commonjs", browser })}\n`);
writeFileSync("dist/cjs/node/module-url.js", 'exports.moduleUrl = () => require("node:url").pathToFileURL(__filename).href;\n');
