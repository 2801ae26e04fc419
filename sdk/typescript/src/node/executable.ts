// Finds the server's executable, in PATH or in the npm package for this platform.
// The `turbopackIgnore` comments keep Next.js from copying the whole project into its output because of a dynamic path.

import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, realpathSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { moduleUrl } from "./module-url.ts";

declare const __filename: string | undefined;

const COMMAND = "mcp-v8";
const PLATFORM_PACKAGE = `mcp-v8-linux-${process.arch}`;
/** The text of the npm launcher contains its file name, and so does a package manager's shim for it. */
const LAUNCHER_NAME = "mcp-v8-launcher";
const LAUNCHER_BYTES_MAX = 64 * 1024;

/**
 * Processes that share a directory must find the same file, but only those under `npm run` have the launcher in PATH.
 * A launcher is therefore the last choice, and stands for the executable that it would start.
 */
export function findServer(binary = COMMAND): string {
  const matches = findExecutables(binary);
  const server = matches.find((path) => !isLauncher(path)) ?? (binary === COMMAND ? findInPlatformPackage() : undefined);
  if (server) return server;
  if (matches[0]) return launcherTarget(matches[0]);
  const remedy =
    binary === COMMAND
      ? `add the server to PATH, install a release's archive ./${PLATFORM_PACKAGE}-VERSION.tgz with npm, or pass its path as \`binary\``
      : "check the path in `binary`, and that the file has execute permission";
  throw new Error(`can't find the executable ${binary}; ${remedy}`);
}

/** Returns the files that a command can name, in the order in which a shell would try them. */
export function findExecutables(command: string): string[] {
  const directories = command.includes("/") ? ["."] : (process.env.PATH?.split(":") ?? []);
  return directories.map((directory) => resolve(/* turbopackIgnore: true */ directory, command)).filter(isExecutable);
}

/** Avoids `require.resolve`, which bundlers rewrite, and with which Bun would download a missing package from a registry. */
function findInPlatformPackage(): string | undefined {
  const url = moduleUrl();
  const library = url?.startsWith("file:") ? fileURLToPath(url) : typeof __filename === "string" ? __filename : undefined;
  // A linked library is outside the application's directory, and a bundle can be too.
  for (const origin of [library, process.argv[1], "."]) {
    if (!origin) continue;
    const found = ancestors(resolveLinks(origin))
      .map((directory) => [directory, "node_modules", PLATFORM_PACKAGE, "bin", COMMAND].join("/"))
      .find(isExecutable);
    if (found) return found;
  }
  return undefined;
}

function resolveLinks(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    // A bundle can report a virtual path, or one on the machine that built it.
    return resolve(/* turbopackIgnore: true */ path);
  }
}

function ancestors(path: string): string[] {
  return path === "/" ? [path] : [path, ...ancestors(dirname(path))];
}

function isLauncher(path: string): boolean {
  return statSync(path).size <= LAUNCHER_BYTES_MAX && readFileSync(path, "utf8").includes(LAUNCHER_NAME);
}

function launcherTarget(launcher: string): string {
  const env = { ...process.env, MCP_V8_LAUNCHER_PRINT_PATH: "1" };
  const { status, stdout, stderr, error } = spawnSync(launcher, [], { env, encoding: "utf8" });
  if (status !== 0) throw new Error(`can't find the executable that ${launcher} starts:\n${error?.message ?? stderr.trim()}`);
  return stdout;
}

function isExecutable(path: string): boolean {
  if (!existsSync(path)) return false;
  const file = statSync(path);
  return file.isFile() && (file.mode & 0o111) !== 0;
}
