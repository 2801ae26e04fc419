// Formats a time as glibc's strftime(3) does in the C locale. Emscripten's returns nothing if it lacks one directive.

/**
 * The fields of C's `struct tm`, but with the full year.
 * @typedef {object} BrokenDownTime
 * @property {number} year
 * @property {number} month from 0
 * @property {number} day
 * @property {number} hour
 * @property {number} minute
 * @property {number} second
 * @property {number} weekday from Sunday as 0
 * @property {number} yearDay from 0
 * @property {number} summerFlag negative if it is unknown
 * @property {number} offsetSecs
 * @property {string} abbreviation
 */

const DIRECTIVE = /%([-_0^#]*)(\d*)([EO]?)(.?)/gs;
/** Far more than any use needs. It bounds the memory. */
const WIDTH_MAX = 1 << 20;
const WEEKDAYS = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];
const MONTHS = ["January", "February", "March", "April", "May", "June", "July", "August", "September", "October", "November", "December"];
/** The conversions that accept each modifier. In the C locale, it has no effect. @type {Record<string, string>} */
const MODIFIABLE = { E: "%cCnpPrRstTuxXyYzZ", O: "%bBCdegGhHIjklmMnpPrRsStTuUVwWyzZ" };
/** @type {Record<string, string>} */
const COMPOSITES = {
  c: "%a %b %e %H:%M:%S %Y", D: "%m/%d/%y", F: "%Y-%m-%d", r: "%I:%M:%S %p", R: "%H:%M", T: "%H:%M:%S", x: "%m/%d/%y", X: "%H:%M:%S",
};

/** @param {number} value @param {number} divisor */
const modulo = (value, divisor) => ((value % divisor) + divisor) % divisor;
/** @param {number} year */
const daysIn = (year) => (year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0) ? 366 : 365);
/** @param {BrokenDownTime} time */
const hour12 = ({ hour }) => hour % 12 || 12;

/** A week belongs to the year of its Thursday. @param {BrokenDownTime} time */
function isoWeek({ year, yearDay, weekday }) {
  const thursday = yearDay + 3 - ((weekday + 6) % 7);
  if (thursday >= daysIn(year)) return { year: year + 1, week: 1 };
  if (thursday < 0) return { year: year - 1, week: Math.floor((thursday + daysIn(year - 1)) / 7) + 1 };
  return { year, week: Math.floor(thursday / 7) + 1 };
}

/** Each number's value, its default width, and its default padding flag. @type {Record<string, [(time: BrokenDownTime) => number, number, string]>} */
const NUMBERS = {
  C: [({ year }) => Math.floor(year / 100), 1, "0"],
  d: [({ day }) => day, 2, "0"],
  e: [({ day }) => day, 2, "_"],
  g: [(time) => modulo(isoWeek(time).year, 100), 2, "0"],
  G: [(time) => isoWeek(time).year, 1, "0"],
  H: [({ hour }) => hour, 2, "0"],
  I: [hour12, 2, "0"],
  j: [({ yearDay }) => yearDay + 1, 3, "0"],
  k: [({ hour }) => hour, 2, "_"],
  l: [hour12, 2, "_"],
  m: [({ month }) => month + 1, 2, "0"],
  M: [({ minute }) => minute, 2, "0"],
  S: [({ second }) => second, 2, "0"],
  u: [({ weekday }) => weekday || 7, 1, "0"],
  U: [({ yearDay, weekday }) => Math.floor((yearDay - weekday + 7) / 7), 2, "0"],
  V: [(time) => isoWeek(time).week, 2, "0"],
  w: [({ weekday }) => weekday, 1, "0"],
  W: [({ yearDay, weekday }) => Math.floor((yearDay - ((weekday + 6) % 7) + 7) / 7), 2, "0"],
  y: [({ year }) => modulo(year, 100), 2, "0"],
  Y: [({ year }) => year, 1, "0"],
};

/** @type {Record<string, (time: BrokenDownTime) => string>} */
const TEXTS = {
  "%": () => "%",
  a: ({ weekday }) => WEEKDAYS[weekday]?.slice(0, 3) ?? "?",
  A: ({ weekday }) => WEEKDAYS[weekday] ?? "?",
  b: ({ month }) => MONTHS[month]?.slice(0, 3) ?? "?",
  B: ({ month }) => MONTHS[month] ?? "?",
  h: (time) => TEXTS.b(time),
  n: () => "\n",
  p: ({ hour }) => (hour < 12 ? "AM" : "PM"),
  P: ({ hour }) => (hour < 12 ? "am" : "pm"),
  t: () => "\t",
  Z: ({ abbreviation }) => abbreviation,
};

/** @param {number} value @param {number} width @param {string} padding */
function padNumber(value, width, padding) {
  if (padding === "-") return String(value);
  if (padding === "_") return String(value).padStart(width);
  return value < 0 ? `-${String(-value).padStart(width - 1, "0")}` : String(value).padStart(width, "0");
}

/**
 * @param {string} format
 * @param {BrokenDownTime} time
 * @param {(time: BrokenDownTime) => number} toUnixTime for `%s`
 * @returns {string}
 */
export function strftime(format, time, toUnixTime) {
  /** @param {string} directive @param {string} flags @param {string} digits @param {string} modifier @param {string} conversion */
  const expand = (directive, flags, digits, modifier, conversion) => {
    const width = Math.min(Number(digits), WIDTH_MAX);
    const padding = flags.replaceAll(/[\^#]/g, "").at(-1);
    const fill = (/** @type {string} */ text) => text.padStart(width, padding === "0" ? "0" : " ");
    const key = modifier === "" || MODIFIABLE[modifier].includes(conversion) ? conversion : "";
    if (key in NUMBERS) {
      const [read, defaultWidth, defaultPadding] = NUMBERS[key];
      return fill(padNumber(read(time), Math.max(width, defaultWidth), padding ?? defaultPadding));
    }
    if (key === "s") return fill(String(toUnixTime(time)));
    if (key === "z") {
      const minutes = Math.floor(Math.abs(time.offsetSecs) / 60);
      const offset = padNumber(Math.floor(minutes / 60) * 100 + (minutes % 60), Math.max(width, 4), padding ?? "0");
      return time.summerFlag < 0 ? "" : fill(time.offsetSecs < 0 ? "-" : "+") + fill(offset);
    }
    const text = key in COMPOSITES ? strftime(COMPOSITES[key], time, toUnixTime) : (TEXTS[key]?.(time) ?? directive);
    const swapsCase = flags.includes("#");
    if (key === "P" || (swapsCase && /[pZ]/.test(key))) return fill(text.toLowerCase());
    return fill(flags.includes("^") || (swapsCase && (/[aAB]/.test(key) || /[bh]/.test(conversion))) ? text.toUpperCase() : text);
  };
  return format.replaceAll(DIRECTIVE, expand);
}
