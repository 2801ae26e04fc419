// Explains that a missing package is installed in a subdirectory, which module resolution does not search.

const { existsSync, readdirSync } = require("node:fs");

const ROOT = "/workspace";
const DIRECTORIES_MAX = 200;

/** @param {string} specifier @returns {string | undefined} */
exports.nestedPackageHint = (specifier) => {
  const name = /^(?:@[^/]+\/)?[^/]+/.exec(specifier)?.[0];
  const directories = [ROOT];
  for (const directory of directories) {
    if (directory !== ROOT && existsSync(`${directory}/node_modules/${name}`)) {
      return `it is installed in ${directory}/node_modules, so import it from a file in that project, or with ` +
        `require("node:module").createRequire(${JSON.stringify(`${directory}/`)})(${JSON.stringify(specifier)})`;
    }
    try {
      for (const entry of readdirSync(directory, { withFileTypes: true })) {
        const isSource = entry.isDirectory() && entry.name !== "node_modules" && !entry.name.startsWith(".");
        if (isSource && directories.length < DIRECTORIES_MAX) directories.push(`${directory}/${entry.name}`);
      }
    } catch {
      // An unreadable directory must not replace the import's error.
    }
  }
  return undefined;
};
