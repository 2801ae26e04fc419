// What is done at the start of a run that has an input, or comes after one that left something.

const {
  JSONParse, ObjectHasOwn, ObjectIs, ReflectDefineProperty, ReflectGetOwnPropertyDescriptor, globalThis,
} = internal.primordials;

// The input of the last run that had one, and what the session had by that name: as a property of the global object,
// and as a variable, which hides the property.
let given = null;

const variable = () => {
  try {
    return input;
  } catch {
    return undefined;
  }
};
const setVariable = (value) => {
  try {
    input = value;
  } catch {
    // A constant, or one that never got a value: `startRun` tells.
  }
};

const property = () => {
  const descriptor = ReflectGetOwnPropertyDescriptor(globalThis, "input");
  return descriptor !== undefined && ObjectHasOwn(descriptor, "value") ? descriptor.value : undefined;
};
const setProperty = (value) => {
  const defined = ReflectDefineProperty(globalThis, "input", {
    __proto__: null, value, writable: true, enumerable: false, configurable: true,
  });
  // A session may have frozen the property's shape but not its value; when it froze both, the old
  // value stays, as the session asked.
  if (!defined) ReflectDefineProperty(globalThis, "input", { __proto__: null, value });
};

// A request's input is there for its own run. Then the name means again what the session made of it.
const takeBack = () => {
  if (given === null) return;
  const before = given;
  given = null;
  if (ObjectIs(property(), before.value)) setProperty(before.property);
  if (ObjectIs(variable(), before.value)) setVariable(before.variable);
};

// Tells whether `input` still means something else than the request says.
internal.startRun = (hasInput, inputJson) => {
  internal.resetGroups();
  internal.clearTimers();
  internal.forgetWaiters();
  internal.beginCalls();
  takeBack();
  if (!hasInput) return false;
  const value = JSONParse(inputJson);
  given = { value, property: property(), variable: variable() };
  setProperty(value);
  setVariable(value);
  return !ObjectIs(variable(), value);
};
internal.setHiddenInput = () => setVariable(given.value);

setProperty(undefined);

// The input of a program stays, also for who looks into it while it pauses.
internal.pauseHooks[internal.pauseHooks.length] = () => {
  const aside = given;
  given = null;
  return () => void (given = aside);
};
