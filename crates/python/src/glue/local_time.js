// Replaces the C library's local time, which has only UTC, under the name "UTC-0000", and only the years of a `Date`.

/** @import { BrokenDownTime } from "./strftime.js" */

import { Buffer } from "node:buffer";
import { strftime } from "./strftime.js";

/** @typedef {{ offsetSecs: number, isSummer: boolean, abbreviation: string }} LocalTimeType */
/** `types[index]` applies before `times[index]`. From `repeatsFrom`, the changes repeat every 400 years. @typedef {{ times: number[], types: LocalTimeType[], repeatsFrom: number }} Zone */

const DAY_SECS = 86_400;
const CYCLE_YEARS = 400;
const CYCLE_SECS = 146_097 * DAY_SECS;
const INT_MAX = 2 ** 31 - 1;
/** How far from a time, in weeks, `mktime` looks for the kind of offset that it was asked to assume. */
const SEARCH_WEEKS = 900;
const { Date: OriginalDate } = globalThis;
const { UTC } = Date;

/** @type {Zone} */
let zone = { times: [], types: [{ offsetSecs: 0, isSummer: false, abbreviation: "UTC" }], repeatsFrom: 0 };

/** @param {number} unixTime */
function typeAt(unixTime) {
  const { times, types, repeatsFrom } = zone;
  const time = unixTime < repeatsFrom ? unixTime : repeatsFrom + ((unixTime - repeatsFrom) % CYCLE_SECS);
  let [low, high] = [0, times.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (times[middle] <= time) low = middle + 1;
    else high = middle;
  }
  return types[low];
}

/** @param {number} unixTime @param {LocalTimeType} type @returns {BrokenDownTime} */
function breakDown(unixTime, { offsetSecs, isSummer, abbreviation }) {
  const cycles = Math.floor(unixTime / CYCLE_SECS);
  const date = new OriginalDate((unixTime - cycles * CYCLE_SECS + offsetSecs) * 1000);
  return {
    year: date.getUTCFullYear() + cycles * CYCLE_YEARS,
    month: date.getUTCMonth(),
    day: date.getUTCDate(),
    hour: date.getUTCHours(),
    minute: date.getUTCMinutes(),
    second: date.getUTCSeconds(),
    weekday: date.getUTCDay(),
    yearDay: Math.floor((date.getTime() - UTC(date.getUTCFullYear(), 0)) / 1000 / DAY_SECS),
    summerFlag: Number(isSummer),
    offsetSecs,
    abbreviation,
  };
}

/** As mktime(3), this accepts fields outside their ranges. @param {BrokenDownTime} time */
function toUnixTime({ year, month, day, hour, minute, second, summerFlag }) {
  const cycles = Math.floor(year / CYCLE_YEARS) - 5;
  const wall = UTC(year - cycles * CYCLE_YEARS, month) / 1000 + cycles * CYCLE_SECS + (((day - 1) * 24 + hour) * 60 + minute) * 60 + second;
  const nearby = [typeAt(wall - DAY_SECS), typeAt(wall + DAY_SECS)];
  const valid = nearby.filter((type) => typeAt(wall - type.offsetSecs).offsetSecs === type.offsetSecs);
  const { offsetSecs } = valid[0] ?? nearby[0];
  if (summerFlag < 0) return wall - offsetSecs;
  const isAssumed = (/** @type {LocalTimeType} */ type) => type.isSummer === summerFlag > 0;
  let assumed = valid.find(isAssumed);
  for (let weeks = 1; assumed === undefined && weeks < SEARCH_WEEKS; weeks++) {
    assumed = [typeAt(wall - weeks * 7 * DAY_SECS), typeAt(wall + weeks * 7 * DAY_SECS)].find(isAssumed);
  }
  return wall - (assumed?.offsetSecs ?? offsetSecs + (summerFlag > 0 ? 3600 : -3600));
}

/** @param {Bridge.EmscriptenModule} module @param {number} address @returns {BrokenDownTime} */
function readTime({ HEAP32 }, address) {
  const [second, minute, hour, day, month, year, weekday, yearDay, summerFlag, offsetSecs] = HEAP32.subarray(address >>> 2, (address >>> 2) + 10);
  return { year: year + 1900, month, day, hour, minute, second, weekday, yearDay, summerFlag, offsetSecs, abbreviation: "" };
}

/** @type {Map<string, number>} */
const abbreviationAddresses = new Map();

/** @param {Bridge.EmscriptenModule} module @param {number} address @param {BrokenDownTime} time */
function writeTime(module, address, time) {
  const { second, minute, hour, day, month, year, weekday, yearDay, summerFlag, offsetSecs } = time;
  const storedYear = Math.max(-INT_MAX, Math.min(year, INT_MAX)) - (year > 1900 - INT_MAX ? 1900 : 0);
  module.HEAP32.set([second, minute, hour, day, month, storedYear, weekday, yearDay, summerFlag, offsetSecs], address >>> 2);
}

/** @param {Bridge.EmscriptenModule} module @param {number} address @param {number} unixTime */
function writeLocalTime(module, address, unixTime) {
  const time = breakDown(unixTime, typeAt(unixTime));
  writeTime(module, address, time);
  const name = abbreviationAddresses.get(time.abbreviation) ?? module.stringToNewUTF8(time.abbreviation);
  abbreviationAddresses.set(time.abbreviation, name);
  // The caller takes `tm_zone` from there.
  module.HEAPU32[(module._tzname >>> 2) + time.summerFlag] = name;
}

/**
 * @param {Record<string, any> | undefined} imports the functions that the interpreter and its extension modules link to
 * @param {() => Bridge.EmscriptenModule | undefined} loadedModule
 */
export function replaceTimeFunctions(imports, loadedModule) {
  if (imports?._localtime_js === undefined) return;
  /** @param {string} name @param {string} sig @param {(module: Bridge.EmscriptenModule, ...values: any[]) => unknown} replacement */
  const replace = (name, sig, replacement) => {
    const original = imports[name];
    const call = (/** @type {unknown[]} */ ...values) => {
      const module = loadedModule();
      return module === undefined ? original(...values) : replacement(module, ...values);
    };
    imports[name] = Object.assign(call, { sig });
  };
  const utc = zone.types[0];
  replace("_gmtime_js", "vjp", (module, unixTime, address) => writeTime(module, address, breakDown(Number(unixTime), utc)));
  replace("_localtime_js", "vjp", (module, unixTime, address) => writeLocalTime(module, address, Number(unixTime)));
  replace("_mktime_js", "jp", (module, address) => {
    const unixTime = toUnixTime(readTime(module, address));
    if (Number.isNaN(unixTime)) return -1n;
    writeLocalTime(module, address, unixTime);
    return BigInt(unixTime);
  });
  // Only extension modules link to this one, such as pandas for its periods.
  replace("strftime", "ppppp", (module, buffer, capacity, format, address) => {
    const time = readTime(module, address);
    if (time.summerFlag >= 0) time.abbreviation = typeAt(toUnixTime(time)).abbreviation;
    const bytes = Buffer.from(`${strftime(module.UTF8ToString(format), time, toUnixTime)}\0`);
    if (bytes.length > capacity >>> 0) return 0;
    module.HEAPU8.set(bytes, buffer >>> 0);
    return bytes.length - 1;
  });
}

/** For `_mcp_v8/local_time.py`. */
export const localTimeFunctions = {
  /** @param {string} zoneJson */
  set_local_zone(zoneJson) {
    zone = JSON.parse(zoneJson);
  },
  /** @param {string} format @param {string} abbreviation @param {number[]} fields */
  format_time(format, abbreviation, ...fields) {
    const [year, month, day, hour, minute, second, weekday, yearDay, summerFlag, offsetSecs] = fields;
    return strftime(format, { year, month, day, hour, minute, second, weekday, yearDay, summerFlag, offsetSecs, abbreviation }, toUnixTime);
  },
};
