import { cpSync, globSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { local } from "mcp-v8-client";

const WAIT_MS = 120_000;
export const SVG = `'<svg xmlns="http://www.w3.org/2000/svg" width="8" height="8"></svg>'`;
export const PAY_TWICE = "var paid = []; for (const cents of [1, 2]) paid.push(await tools.pay({cents}).catch(e => e.message)); paid";

export const openNode = (directory, options) => local(directory, { verify_states: false, ...options });

/** The prompt for a script. A step is one program, or an array of parallel ones. */
export const script = (steps) => JSON.stringify([steps].flat().map((step) => [step].flat()));

export async function until(condition) {
  for (const deadline = Date.now() + WAIT_MS; !(await condition()); await setTimeout(20)) {
    if (Date.now() > deadline) throw new Error(`timed out waiting for ${condition}`);
  }
}

/** Copies the library's examples and those of the manual into the application, as TypeScript files. */
export function copyExamples() {
  const directory = mkdtempSync("examples-");
  cpSync(`${process.env.ROOT}/sdk/typescript/examples`, directory, { recursive: true });
  const pages = globSync(["README.md", "docs/**/*.md", "sdk/typescript/README.md"], { cwd: process.env.ROOT });
  const manual = pages.flatMap((page) => {
    const blocks = Array.from(
      readFileSync(`${process.env.ROOT}/${page}`, "utf8").matchAll(/^```(?:js|ts)\n(.*?)^```/gms),
      (block) => block[1],
    );
    const examples = blocks.filter((code) => code.includes("mcp-v8-client"));
    return examples.map((code, index) => ({ file: `${directory}/${page.replace(/\W/g, "-")}-${index}.ts`, code }));
  });
  for (const { file, code } of manual) writeFileSync(file, code);
  return { directory, manual };
}
