// The conformance suite imports `fs.globSync`, which Node.js 20 lacks. Preload this module with `node --import`.
import { register } from "node:module";
import { isMainThread } from "node:worker_threads";

const SHIM = 'export * from "node:fs"; export { default } from "node:fs"; export const globSync = () => [];';

/**
 * @param {string} specifier
 * @param {{ parentURL?: string }} context
 * @param {(specifier: string) => Promise<object>} nextResolve
 * @returns {Promise<object>}
 */
export function resolve(specifier, context, nextResolve) {
  const needsShim = ["fs", "node:fs"].includes(specifier) && context.parentURL?.includes("@modelcontextprotocol/conformance");
  return nextResolve(needsShim ? `data:text/javascript,${encodeURIComponent(SHIM)}` : specifier);
}

// Node.js loads this module again on the thread that runs the hook.
if (isMainThread) register(import.meta.url);
