// Remembers what the sandbox has refused to packages. They often catch the error, and then fail for a reason that
// misleads, or retry until the run times out.

const { alternativeTo } = require("internal:packages/alternatives");

const PACKAGES_MAX = 100;

/** @typedef {{ message: string, packages: string[], run: number }} Refusal */

/** The latest refusal of each package. @type {Map<string, Refusal>} */
const byPackage = new Map();
/** @type {Refusal | undefined} */
let latest;

/** The packages of the files in a stack trace or a list of paths, in their order. @param {string} text */
const packagesIn = (text) => {
  const names = text.split("\n").flatMap((line) => {
    const match = /^.*\/node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(line) ?? /\/packages\/((?:@[^/]+\/)?[^/@]+)@/.exec(line);
    return match === null ? [] : [match[1]];
  });
  return [...new Set(names)];
};

/**
 * Records a refusal and creates its error.
 * @param {(alternative: string | undefined) => Error} createError
 * @param {string} [files] the files that have asked, one on each line, besides those on the stack
 */
const refuse = (createError, files = "") => {
  const packages = packagesIn(`${files}\n${host.filesOnStack()}`);
  const error = createError(alternativeTo(packages));
  latest = { message: error.message, packages, run: host.shared[internal.RUN] };
  if (byPackage.size < PACKAGES_MAX && packages.length > 0) byPackage.set(packages[0], latest);
  return error;
};

/** The refusal in any run of the first of these packages that has one. @param {string[]} packages */
const refusalOf = (packages) => packages.map((name) => byPackage.get(name)).find(Boolean);

internal.refusalOfRun = () => (latest?.run === host.shared[internal.RUN] ? latest : undefined);

module.exports = { packagesIn, refusalOf, refuse };
