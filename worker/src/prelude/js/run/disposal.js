// The resources of top-level `using` declarations. `source/top_level_using.rs` inserts the calls that register them, and
// `isolate/cleanup.rs` disposes of them.

const { PromisePrototypeThen, ReflectApply, TypeError, defineGlobal } = internal.primordials;
const { asCleanup, resources } = internal;
const { SuppressedError, Symbol: { asyncDispose, dispose } } = globalThis;

/** @param {any} value @param {boolean} allowsAsync @returns {true} a value that the empty pattern accepts */
const register = (value, allowsAsync) => {
  if (value === null || value === undefined) return true;
  const asyncMethod = allowsAsync ? value[asyncDispose] : undefined;
  const method = asyncMethod ?? value[dispose];
  if (typeof method !== "function") {
    throw new TypeError(allowsAsync
      ? "`await using` needs an object with a Symbol.asyncDispose or Symbol.dispose method"
      : "`using` needs an object with a Symbol.dispose method");
  }
  const stack = resources();
  stack[stack.length] = { value, method, isAsync: method === asyncMethod };
  return true;
};
defineGlobal("using\u00b7add", register);

/** @param {Prelude.Resource} resource */
const disposeOf = async ({ value, method, isAsync }) => {
  const result = ReflectApply(method, value, []);
  if (isAsync) await result;
};

internal.hasResources = () => resources().length > 0;

internal.disposeLastResource = () => {
  const stack = resources();
  const resource = stack[stack.length - 1];
  stack.length--;
  const disposal = asCleanup(disposeOf, undefined, [resource]);
  // Rust reads the outcome, so a rejection is not unhandled.
  PromisePrototypeThen(disposal, undefined, () => {});
  return disposal;
};

internal.suppressError = (error, suppressed) => new SuppressedError(error, suppressed, "An error was suppressed during disposal");
