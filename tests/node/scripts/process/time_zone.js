// `process.env.TZ` selects the local time zone. The expected values are those of Node.js.
const assert = require("node:assert/strict");
const { DatabaseSync } = require("node:sqlite");

const moment = new Date("2024-07-01T12:00:00Z");
const database = new DatabaseSync(":memory:");
const clockTimes = () => [
  moment.toTimeString().slice(0, 5),
  moment.toLocaleTimeString("de").slice(0, 5),
  new Intl.DateTimeFormat("de", { timeStyle: "short" }).format(moment),
  moment.toTemporalInstant().toZonedDateTimeISO(Temporal.Now.timeZoneId()).toPlainTime().toString().slice(0, 5),
  database.prepare("SELECT strftime('%H:%M', ?, 'localtime') AS time").get(moment.toISOString()).time,
];
/** @param {string} time */
const assertLocalTime = (time) => assert.deepEqual(clockTimes(), Array(5).fill(time), process.env.TZ);

assertLocalTime("12:00");
for (const [setting, time] of Object.entries({
  "America/New_York": "08:00", "": "12:00", ":Asia/Kathmandu": "17:45", UTC: "12:00", EST5EDT: "08:00", "Etc/GMT+3": "09:00",
  "GMT+3": "09:00", "JST-9": "21:00", "<+0530>-5:30": "17:30", undefined: "12:00", "/usr/share/zoneinfo/Europe/Berlin": "14:00",
})) {
  process.env.TZ = setting;
  assertLocalTime(time);
}
for (const setting of ["Europe/Bonn", "BST", "CET-1CEST,M3.5.0,M10.5.0/3", "a\0"]) {
  assert.throws(() => Object.assign(process.env, { TZ: setting }), { name: "RangeError", message: /not a known time zone/ });
}
assert.equal(process.env.TZ, "/usr/share/zoneinfo/Europe/Berlin");
assert.equal(new Date(2024, 0, 1).toISOString(), "2023-12-31T23:00:00.000Z");

process.env.COUNT = 1;
assert.deepEqual(structuredClone(process.env), { TZ: process.env.TZ, COUNT: "1" });

// --- next run
assertLocalTime("14:00");

// --- next run, restored
assertLocalTime("14:00");
delete process.env.TZ;
assertLocalTime("12:00");
