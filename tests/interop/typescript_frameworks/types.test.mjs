import { equal, ok } from "node:assert";
import { spawnSync } from "node:child_process";
import { cpSync, globSync } from "node:fs";
import { test } from "node:test";
import { copyExamples } from "./support.mjs";

// The frameworks' own declarations refer to optional packages, so they are not checked.
const FLAGS = "--strict --noEmit --skipLibCheck --module nodenext --target esnext --allowImportingTsExtensions".split(" ");

function check(...parameters) {
  const { status, stdout, stderr } = spawnSync("node_modules/.bin/tsc", [...FLAGS, ...parameters], { encoding: "utf8" });
  equal(status, 0, stdout + stderr);
}

test("the adapters' source", () => {
  cpSync(`${process.env.ROOT}/sdk/typescript/src`, "src", { recursive: true });
  check("src/node/builtins.d.ts", ...globSync("src/adapters/*.ts"));
});

test("the examples, the manual and the inferred types", () => {
  const { directory, manual } = copyExamples();
  ok(manual.length >= 4);
  check("--types", "node", "typed_usage.ts", ...globSync(`${directory}/**/*.ts`));
});
