// `v8.promiseHooks`. V8 takes one function for each event, and calls it only while some hook is registered.

const { codes } = require("internal:errors");
const { reportException, setPromiseHooks } = internal;

/** @typedef {"init" | "before" | "after" | "settled"} EventName */

/** In the order of V8's parameters. @type {EventName[]} */
const EVENTS = ["init", "before", "after", "settled"];

/** Replaced on every change, because a hook may stop itself. @type {{ event: EventName, hook: Function }[]} */
let registrations = [];

/** @param {EventName} event */
const dispatcherFor = (event) => {
  const hooks = registrations.filter((it) => it.event === event).map((it) => it.hook);
  if (hooks.length === 0) return undefined;
  return (/** @type {unknown[]} */ ...promises) => {
    for (const hook of hooks) {
      try {
        hook(...promises);
      } catch (error) {
        reportException(error);
      }
    }
  };
};

/** @param {typeof registrations} next */
const update = (next) => {
  registrations = next;
  setPromiseHooks(...EVENTS.map(dispatcherFor));
};

/**
 * Registers hooks, and returns a function that removes them.
 * @param {[EventName, any][]} hooks
 */
const register = (hooks) => {
  const added = hooks.map(([event, hook]) => {
    // An async hook would create promises, and so call itself.
    if (typeof hook !== "function" || hook[Symbol.toStringTag]?.startsWith("Async")) {
      throw new codes.ERR_INVALID_ARG_TYPE(`${event}Hook`, "Function", hook);
    }
    return { event, hook };
  });
  update([...registrations, ...added]);
  return () => update(registrations.filter((it) => !added.includes(it)));
};

/** @param {EventName} event */
const registrar = (event) => (/** @type {unknown} */ hook) => register([[event, hook]]);

module.exports = {
  createHook: (/** @type {{ [event in EventName]?: unknown }} */ hooks = {}) =>
    register(EVENTS.filter((event) => hooks[event]).map((event) => [event, hooks[event]])),
  onInit: registrar("init"),
  onBefore: registrar("before"),
  onAfter: registrar("after"),
  onSettled: registrar("settled"),
};
