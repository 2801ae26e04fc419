// Explains a package's failure or delay, where the cause is outside the package.

const { absentPeerHint } = require("internal:packages/absent_peers");
const { USE_A_COMMAND, alternativeTo } = require("internal:packages/alternatives");
const { packagesIn, refusalOf } = require("internal:packages/refusals");

/** The names by which packages recognise a browser, another runtime or a module loader. */
const PLATFORM_NAMES = [
  "window", "document", "location", "define", "localStorage", "XMLHttpRequest", "importScripts", "Worker", "Deno", "Bun",
];
/** Packages that only search for another package's add-on. It is missing, because install scripts do not run. */
const ADD_ON_LOADERS = ["bindings", "node-gyp-build", "node-gyp-build-optional-packages", "node-pre-gyp", "@mapbox/node-pre-gyp"];

/** @param {string} name */
const isDeclared = (name) => {
  if (Object.getOwnPropertyDescriptor(globalThis, name)?.get !== undefined) return false;
  try {
    return new Function(`return typeof ${name}`)() !== "undefined";
  } catch (error) {
    // The declaration has not run yet, which makes a package's own `typeof` throw too.
    return error instanceof ReferenceError;
  }
};

/** @param {string} name of the package that has failed */
const declarationHint = (name) => {
  const declared = PLATFORM_NAMES.filter(isDeclared);
  if (declared.length === 0) return undefined;
  return `${name} can see the top-level declaration of \`${declared.join("` and `")}\`, and may take this for a browser or ` +
    `another runtime. Use another name or declare it in a block; in a session, first run \`let ${declared.join(", ")}\``;
};

/** @param {string[]} packages @param {string} message of the error */
const refusalHint = (packages, message) => {
  const others = packages.filter((name) => !ADD_ON_LOADERS.includes(name));
  if (others.length > 0 && others.length < packages.length) {
    return `${others[0]} needs a native add-on, which cannot be loaded in the sandbox: ${alternativeTo(packages) ?? USE_A_COMMAND}`;
  }
  const recent = internal.refusalOfRun?.();
  if (recent !== undefined && message.includes(recent.message)) return undefined;
  // A connection is refused in a later task, whose stack has no package.
  const isRelated = recent?.packages.length === 0 || packages.some((name) => recent?.packages.includes(name));
  const refusal = isRelated ? recent : refusalOf(packages);
  return refusal === undefined || message.includes(refusal.message) ? undefined : `this may follow from an earlier error. ${refusal.message}`;
};

/** @param {unknown} thrown @param {string} stack with those of the error's causes */
exports.hint = (thrown, stack) => {
  const packages = packagesIn(stack);
  const [, message] = internal.describeError(thrown);
  const hints = [refusalHint(packages, message), absentPeerHint(packages, message, stack), packages.length > 0 && declarationHint(packages[0])];
  return hints.filter(Boolean).join("; ");
};

exports.reviewTimers = () => {
  const { getActiveTimer } = require("ext:deno_node/internal/timers.mjs");
  const timers = Array.from(internal.listTimers()).filter((timer) => timer.isReferenced && !timer.repeats);
  const packageOf = (/** @type {{ id: number }} */ { id }) => packagesIn(`${host.fileOfFunction(getActiveTimer(id)?._onTimeout)}`)[0];
  if (timers.length === 0 || !timers.every(packageOf)) return;
  host.warn(
    `the result was ready, but the run waited for a timer of ${packageOf(timers[0])} (${Math.round(timers[0].delayMs)} ms), as ` +
      "Node.js would; close the package's clients or databases to end sooner",
  );
};
