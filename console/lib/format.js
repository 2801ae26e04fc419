// Formats numbers, sizes and times.

const threeDigits = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const grouped = new Intl.NumberFormat("en");

/** @param {number} value */
export function formatCount(value) {
  return grouped.format(value);
}

/** @param {number} value */
export function formatRounded(value) {
  return threeDigits.format(value);
}

/**
 * @param {number} count
 * @param {string} noun
 */
export function plural(count, noun) {
  return `${formatCount(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** @param {number} bytes */
export function formatBytes(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  return `${formatRounded(bytes / 1024 ** power)} ${units[power]}`;
}

/** @type {[string, number][]} */
const TIME_UNITS = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["min", 60_000],
  ["s", 1000],
];

/** @param {number} durationMs */
export function formatDuration(durationMs) {
  const [unit, unitMs] = TIME_UNITS.find(([, size]) => durationMs >= size) ?? ["ms", 1];
  const value = durationMs / unitMs;
  return `${value >= 10 ? Math.round(value) : Number(value.toPrecision(2))} ${unit}`;
}

/** @param {string} time An RFC 3339 time. */
export function formatRelative(time) {
  const ageMs = Date.now() - Date.parse(time);
  const unit = TIME_UNITS.slice(0, -1).find(([, size]) => Math.abs(ageMs) >= size);
  // The tolerance covers a browser clock that is slightly behind the server's.
  if (!unit) return ageMs > -2000 ? "just now" : "in under a minute";
  const amount = `${Math.round(Math.abs(ageMs) / unit[1])} ${unit[0]}`;
  return ageMs > 0 ? `${amount} ago` : `in ${amount}`;
}

/** @param {string} time An RFC 3339 time. */
export function formatClock(time) {
  return new Date(time).toLocaleTimeString("en-GB");
}

/**
 * A local date and time such as "2026-12-28 18:15:00", on the same clock as `formatClock`.
 * @param {string} time An RFC 3339 time.
 */
export function formatDateTime(time) {
  const date = new Date(time);
  const day = [date.getFullYear(), date.getMonth() + 1, date.getDate()].map((part) => String(part).padStart(2, "0"));
  return `${day.join("-")} ${formatClock(time)}`;
}

/**
 * Turns an identifier such as `timed_out` into "Timed out".
 * @param {string} identifier
 */
export function humanize(identifier) {
  return capitalize(identifier.replace(/[_-]/g, " "));
}

/** @param {string} text */
export function capitalize(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** @param {string} id */
export function shortId(id) {
  return id.slice(0, 8);
}
