// Chooses the command that runs a script in a new process, without the application's runtime options and preloaded modules.

import process from "node:process";
import { findExecutables } from "./executable.ts";

export interface Interpreter {
  program: string;
  /** The arguments that precede the script's path. */
  args: string[];
  env: Record<string, string | undefined>;
}

export function findInterpreter(): Interpreter {
  const { Deno } = globalThis as { Deno?: { build: { standalone?: boolean } } };
  // BUN_BE_BUN makes the output of `bun build --compile` run the script instead of its application.
  const env = { ...process.env, NODE_OPTIONS: "", BUN_OPTIONS: "", BUN_BE_BUN: "1" };
  if (process.versions.bun) return { program: process.execPath, args: ["--config=/dev/null"], env };
  const isSingleExecutable = Deno ? Deno.build.standalone : process.getBuiltinModule?.("node:sea")?.isSea();
  if (!isSingleExecutable) return { program: process.execPath, args: Deno ? ["run", "--allow-all", "--no-config"] : [], env };
  // This process's executable would start the application again.
  const [program] = findExecutables("node");
  if (!program) throw new Error("in a single executable, local() needs `node` in PATH; install Node.js, or use connect()");
  return { program, args: [], env };
}
