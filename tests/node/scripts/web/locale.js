// The methods with cached formatters behave like V8's own, which a new context has.
const assert = require("node:assert");
const realm = require("node:vm").runInNewContext("({ Date, Number, String })");

function outcome(method, receiver, args) {
  try {
    return method.apply(receiver, args);
  } catch (error) {
    return `${error.name}: ${error.message}`;
  }
}
function check(type, name, receiver, ...args) {
  const [actual, expected] = [globalThis, realm].map((scope) => outcome(scope[type].prototype[name], receiver, args));
  if (actual !== expected) assert.fail(`${name}(${JSON.stringify(args)}) of ${receiver} is ${actual}, not ${expected}`);
}

const date = new Date(1700006645678);
const dateMethods = ["toLocaleString", "toLocaleDateString", "toLocaleTimeString"];
const dateOptions = [
  {}, { weekday: "long" }, { era: "short" }, { year: "2-digit" }, { month: "short" }, { day: "2-digit" }, { dayPeriod: "long" },
  { hour: "2-digit" }, { minute: "2-digit" }, { second: "numeric" }, { fractionalSecondDigits: 2 }, { timeZoneName: "short" },
  { hour12: false }, { hour12: true }, { hourCycle: "h11" }, { hourCycle: "h24" }, { timeZone: "Asia/Tokyo" }, { calendar: "hebrew" },
  { dateStyle: "medium" }, { timeStyle: "short" }, { month: "wrong" }, { year: undefined },
];
for (const name of dateMethods) {
  for (const [index, first] of dateOptions.entries()) {
    for (const second of dateOptions.slice(index)) {
      for (const locale of [undefined, "de", "ja"]) check("Date", name, date, locale, { ...first, ...second });
    }
  }
  for (const receiver of [new Date(Number.NaN), new Date(-8.64e15), "2024", 1, null]) check("Date", name, receiver);
}

// The default hour depends on each language's patterns.
const letters = [..."abcdefghijklmnopqrstuvwxyz"];
for (const locale of Intl.DateTimeFormat.supportedLocalesOf(letters.flatMap((first) => letters.map((second) => first + second)))) {
  for (const options of [undefined, { hour12: false }]) check("Date", "toLocaleString", date, locale, options);
}

const otherOptions = [
  undefined, null, 1, { style: "currency" }, { style: "currency", currency: "JPY" }, { notation: "compact" }, { useGrouping: false },
  { useGrouping: "false" }, { maximumFractionDigits: 1 }, { maximumFractionDigits: 101 }, { numeric: true }, { numeric: "" },
  { sensitivity: "base" }, { caseFirst: "upper" }, { sensitivity: "wrong" }, Object.create({ style: "percent", numeric: true }),
];
for (const locale of [undefined, "en-IN", "sv", "ar-EG", "en-u-hc-h23", "th", "", "not a locale", [], ["fr"], null, new Intl.Locale("de")]) {
  for (const name of dateMethods) for (const options of [undefined, null, ...dateOptions]) check("Date", name, date, locale, options);
  for (const options of otherOptions) {
    for (const value of [1234567.891, -0, Number.NaN, Object(5), "5"]) check("Number", "toLocaleString", value, locale, options);
    for (const [a, b] of [["a10", "a9"], ["\u00e4", "z"], ["a", "A"], [1, 2], [null, ""]]) check("String", "localeCompare", a, b, locale, options);
  }
}

// Options can change between calls, in the object or in its prototype.
const changing = { maximumFractionDigits: 1 };
assert.equal((0.25).toLocaleString("en", changing), "0.3");
changing.maximumFractionDigits = 2;
assert.equal((0.25).toLocaleString("en", changing), "0.25");
Object.defineProperty(Object.prototype, "style", { value: "percent", configurable: true });
assert.equal((0.25).toLocaleString("en", changing), "25%");
assert.equal((0.25).toLocaleString("en"), "0.25");
delete Object.prototype.style;

// User code sees the same reads.
const [actualReads, expectedReads] = [Number, realm.Number].map(({ prototype }) => {
  const reads = [];
  const traps = new Proxy({}, { get: (_, trap) => void reads.push(trap) });
  const style = { toString: () => reads.push("toString") && "percent" };
  const withGetter = Object.defineProperty({}, "style", { get: () => void reads.push("getter") });
  for (const options of [new Proxy({}, traps), { style }, withGetter, withGetter]) prototype.toLocaleString.call(1, "en", options);
  prototype.toLocaleString.call(1, new Proxy([], traps));
  return reads;
});
assert.deepEqual(actualReads, expectedReads);

// --- next run, restored
assert.equal((0.25).toLocaleString("en", changing), "0.25");
