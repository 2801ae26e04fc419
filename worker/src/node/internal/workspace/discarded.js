// Finds the files that a run without a session is about to lose, so that the reply can warn about them.

const activity = require("internal:commands/activity");
const { ROOT } = require("internal:cwd");
const { LOG_SUFFIX } = require("internal:workspace/database_logs");
const { list } = require("internal:workspace/tree");

/** A warning names only a few files. */
const PATHS_MAX = 8;

/**
 * The first paths of the files that the code wrote in the workspace, separated by NUL.
 * @param {string[]} returned the files and directories that the caller receives; "" is the whole workspace
 */
exports.discardedPaths = (returned) => {
  /** @type {string[]} */
  const paths = [];
  const changesBeforeCommands = activity.lastRun === host.shared[internal.RUN] ? activity.changesBefore : Infinity;
  const directories = returned.includes("") ? [] : [""];
  for (const directory of directories) {
    for (const [name, node] of list(`${ROOT}/${directory}`)) {
      const path = directory + name;
      if (name === "node_modules" || returned.includes(path)) continue;
      // A returned database includes its log.
      if (path.endsWith(LOG_SUFFIX) && returned.includes(path.slice(0, -LOG_SUFFIX.length))) continue;
      if (node.entries !== null) directories.push(`${path}/`);
      // A file that came with the request keeps its tag until the code changes it. A command's files have tags too.
      else if (node.contents !== null && (node.tag === null || node.change > changesBeforeCommands)) paths.push(path);
      if (paths.length === PATHS_MAX) return paths.join("\0");
    }
  }
  return paths.join("\0");
};
