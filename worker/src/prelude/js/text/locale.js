// Caches the Intl objects behind `toLocaleString`, `toLocaleDateString`, `toLocaleTimeString` and `localeCompare`.
//
// V8 builds a new one for most calls, which takes 15 to 50 times as long as using it. A call goes to V8's own method if it
// fails, or if reading its arguments could run user code.

const {
  ArrayIsArray, DatePrototypeGetTime, Map, MapPrototypeClear, MapPrototypeGet, MapPrototypeGetSize, MapPrototypeSet,
  NumberIsFinite, ObjectHasOwn, ObjectPrototype, ReflectGetOwnPropertyDescriptor, ReflectGetPrototypeOf,
  StringPrototypeIncludes, StringPrototypeToLowerCase, define, list, uncurryThis,
} = internal.primordials;
const { hasType, typeId } = host;

const CACHE_ENTRIES_MAX = 64;
const KEY_LENGTH_MAX = 256;
const DATE_TYPE = typeId("Date");
const PROXY_TYPE = typeId("Proxy");

/**
 * @typedef {Record<string, any>} Options
 * @typedef {(first: unknown, second?: unknown) => string | number} Formatter the bound `format` or `compare`
 * @typedef {{ optionNames: string[], create: (locale: string | undefined, options: Options) => Formatter }} Service
 */

/** @type {Map<string, Formatter>} */
const cache = new Map();
// A date formatter keeps the time zone in which it was created.
internal.forgetFormatters = () => MapPrototypeClear(cache);

/**
 * @param {new (locale: string | undefined, options: Options) => object} Class
 * @param {string} method
 * @returns {Service}
 */
function serviceOf(Class, method) {
  const bind = uncurryThis(/** @type {() => Formatter} */ (ReflectGetOwnPropertyDescriptor(Class.prototype, method)?.get));
  // Recording the names keeps them complete when V8 gains an option.
  const optionNames = list();
  new Class(undefined, new Proxy({}, {
    get(_, name) {
      optionNames[optionNames.length] = name;
    },
  }));
  return { optionNames, create: (locale, options) => bind(new Class(locale, options)) };
}

/**
 * Serializes options that are own data properties with primitive values. Returns `undefined` for any others.
 * @param {any} options
 * @param {string[]} names
 */
function optionsKey(options, names) {
  if (typeof options !== "object" || options === null || hasType(options, PROXY_TYPE)) return undefined;
  const prototype = ReflectGetPrototypeOf(options);
  if (prototype !== ObjectPrototype && prototype !== null) return undefined;
  let key = "";
  for (let i = 0; i < names.length; i++) {
    if (!(names[i] in options)) continue;
    const descriptor = ReflectGetOwnPropertyDescriptor(options, names[i]);
    if (descriptor === undefined || !ObjectHasOwn(descriptor, "value")) return undefined;
    const { value } = descriptor;
    if (typeof value === "string") key += `${i}:${value.length}:${value}`;
    else if (typeof value === "number" || typeof value === "boolean") key += `${i}=${value};`;
    else if (value !== undefined) return undefined;
  }
  return key;
}

/**
 * Returns a function that finds or creates the formatter for a call, or returns `undefined` to leave the call to V8.
 * @param {string} prefix distinguishes the method's keys
 * @param {Service} service
 * @param {(options: Options, locale: string) => boolean} [complete] adds the method's defaults, or returns false
 * @returns {(locales: any, options: any) => Formatter | undefined}
 */
const lookupFor = (prefix, { optionNames, create }, complete) => (locales, options) => {
  const isDefault = typeof locales !== "string";
  if (isDefault && locales !== undefined && (hasType(locales, PROXY_TYPE) || !ArrayIsArray(locales) || locales.length > 0)) {
    return undefined;
  }
  const suffix = options === undefined ? "" : optionsKey(options, optionNames);
  if (suffix === undefined) return undefined;
  const key = isDefault ? `${prefix}:${suffix}` : `${prefix}${locales.length}:${locales}${suffix}`;
  if (key.length > KEY_LENGTH_MAX) return undefined;
  let formatter = MapPrototypeGet(cache, key);
  if (formatter !== undefined) return formatter;

  /** @type {Options} */
  const copy = { __proto__: null };
  for (let i = 0; i < optionNames.length; i++) copy[optionNames[i]] = options?.[optionNames[i]];
  if (complete !== undefined && !complete(copy, isDefault ? "" : locales)) return undefined;
  try {
    formatter = create(isDefault ? undefined : locales, copy);
  } catch {
    // V8's method throws the error again, with its own name in the message.
    return undefined;
  }
  if (MapPrototypeGetSize(cache) >= CACHE_ENTRIES_MAX) MapPrototypeClear(cache);
  MapPrototypeSet(cache, key, formatter);
  return formatter;
};

const dateService = serviceOf(Intl.DateTimeFormat, "format");

/**
 * @param {"toLocaleString" | "toLocaleDateString" | "toLocaleTimeString"} name
 * @param {boolean} showsDate
 * @param {boolean} showsTime
 */
function replaceDateMethod(name, showsDate, showsTime) {
  const original = uncurryThis(Date.prototype[name]);
  // These are the `required` and `defaults` parameters of CreateDateTimeFormat in ECMA-402.
  const lookup = lookupFor(`${showsDate ? "d" : ""}${showsTime ? "t" : ""}`, dateService, (options, locale) => {
    const { dateStyle, weekday, year, month, day, timeStyle, dayPeriod, hour, minute, second, fractionalSecondDigits } = options;
    if ((!showsDate && dateStyle !== undefined) || (!showsTime && timeStyle !== undefined)) return false;
    if (showsDate && (dateStyle ?? weekday ?? year ?? month ?? day) !== undefined) return true;
    if (showsTime && (timeStyle ?? dayPeriod ?? hour ?? minute ?? second ?? fractionalSecondDigits) !== undefined) return true;
    if (showsDate) options.year = options.month = options.day = "numeric";
    if (!showsTime) return true;
    options.hour = options.minute = options.second = "numeric";
    // V8 forces an explicit hour into the chosen cycle, but lets a default one follow the pattern of the locale and calendar.
    const hasExtension = StringPrototypeIncludes(StringPrototypeToLowerCase(locale), "-u-");
    return !options.hour12 && (options.hourCycle ?? options.calendar) === undefined && !hasExtension;
  });
  define(Date.prototype, name, {
    /** @this {Date} */
    [name](locales = undefined, options = undefined) {
      const time = hasType(this, DATE_TYPE) ? DatePrototypeGetTime(this) : undefined;
      const format = NumberIsFinite(time) ? lookup(locales, options) : undefined;
      return format === undefined ? original(this, locales, options) : format(time);
    },
  }[name]);
}

replaceDateMethod("toLocaleString", true, true);
replaceDateMethod("toLocaleDateString", true, false);
replaceDateMethod("toLocaleTimeString", false, true);

const originalFormat = uncurryThis(Number.prototype.toLocaleString);
const originalCompare = uncurryThis(String.prototype.localeCompare);
const lookupNumberFormat = lookupFor("n", serviceOf(Intl.NumberFormat, "format"));
const lookupCollator = lookupFor("c", serviceOf(Intl.Collator, "compare"));

const { localeCompare, toLocaleString } = {
  /** @this {unknown} */
  toLocaleString(locales = undefined, options = undefined) {
    const format = typeof this === "number" ? lookupNumberFormat(locales, options) : undefined;
    return format === undefined ? originalFormat(this, locales, options) : format(this);
  },
  /** @this {unknown} @param {string} that */
  localeCompare(that, locales = undefined, options = undefined) {
    // V8 caches this case itself, and its optimizer has a fast path for a call without further arguments.
    if (options === undefined) return locales === undefined ? originalCompare(this, that) : originalCompare(this, that, locales);
    const compare = typeof this === "string" && typeof that === "string" ? lookupCollator(locales, options) : undefined;
    return compare === undefined ? originalCompare(this, that, locales, options) : compare(this, that);
  },
};

define(Number.prototype, "toLocaleString", toLocaleString);
define(String.prototype, "localeCompare", localeCompare);
