// The error for features that the sandbox lacks. This module requires nothing while it loads, so the loader can use it.

/**
 * @param {string} feature
 * @param {string} [remedy]
 */
function unavailable(feature, remedy) {
  const error = new Error(`${feature} is not available in this sandbox${remedy ? `: ${remedy}` : ""}`);
  return Object.assign(error, { code: "ERR_FEATURE_UNAVAILABLE_ON_PLATFORM" });
}

/**
 * Like `unavailable`, for a feature that packages depend on. The error names the package's alternative, if one is known.
 * @param {string} feature
 * @param {string} remedy
 */
function refused(feature, remedy) {
  return require("internal:packages/refusals").refuse((alternative = remedy) => unavailable(feature, alternative));
}

module.exports = { refused, unavailable };
