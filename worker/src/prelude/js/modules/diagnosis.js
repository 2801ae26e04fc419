// Loads the modules that explain the failures and delays of packages, in the runs that need them.

const { StringPrototypeIndexOf, StringPrototypeStartsWith } = internal.primordials;
const { requireBuiltin } = internal.modules;

// `internal:packages/refusals` and `node:net` set these.
internal.refusalOfRun = undefined;
internal.checkSocketInterception = undefined;

internal.packageHint = (thrown, stack) => {
  const directoryHint = (StringPrototypeIndexOf(stack, "ENOENT") >= 0 || StringPrototypeIndexOf(stack, "Cannot find module") >= 0) &&
    requireBuiltin("internal:workspace/other_directories").hintForError(thrown);
  if (directoryHint) return directoryHint;
  const fileHint = StringPrototypeIndexOf(stack, "ENOENT") >= 0 && requireBuiltin("internal:workspace/similar_names").hint(thrown);
  if (fileHint) return fileHint;
  const hasPackage = StringPrototypeIndexOf(stack, "/packages/") >= 0 || StringPrototypeIndexOf(stack, "/node_modules/") >= 0;
  return hasPackage ? requireBuiltin("internal:packages/diagnosis").hint(thrown, stack) : undefined;
};

internal.reviewPackageTimers = () => {
  if (requireBuiltin("internal:modules/records").count() > 0) requireBuiltin("internal:packages/diagnosis").reviewTimers();
};

internal.describeExports = (address) =>
  StringPrototypeStartsWith(address, "node:") ? "" : requireBuiltin("internal:modules/missing_exports").describeExports(address);
