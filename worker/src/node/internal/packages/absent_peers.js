// Remembers the optional peers that packages have looked for in vain. They catch that error, and then advise `npm install`.

const PEERS_MAX = 200;

/** @typedef {{ owner: string, peer: string, file: string, remedy: string }} AbsentPeer */

/** By the package and its peer. @type {Map<string, AbsentPeer>} */
const absent = new Map();

/** @param {AbsentPeer} miss */
exports.recordAbsentPeer = (miss) => {
  if (absent.size < PEERS_MAX) absent.set(`${miss.owner} ${miss.peer}`, miss);
};

/**
 * Most packages work without the peers that they try, so the error must name one, or come from the file that has tried it.
 * @param {string[]} packages on the stack @param {string} message @param {string} stack
 */
exports.absentPeerHint = (packages, message, stack) => {
  const { shared } = require("internal:modules/registry");
  const words = new Set(message.match(/[\w@](?:[\w./-]*\w)?/g));
  const related = [...absent.values()].filter(({ owner, peer }) => packages.includes(owner) && !shared.has(peer));
  const miss = related.findLast(({ peer }) => words.has(peer)) ?? related.findLast(({ file }) => stack.includes(file));
  if (miss === undefined || message.includes(miss.remedy)) return undefined;
  return `${miss.owner} looked for its optional peer dependency ${miss.peer}, which is not installed. ${miss.remedy}`;
};
