// A script of the size that agents write. It runs in a helper process, to find the pages that such scripts write.
const rows = Array.from({ length: 3100 }, (_, id) => ({ id, name: `row ${id % 97}`, share: id % 8 }));
/** @type {Record<string, number>} */
const totals = {};
for (const { name, share } of rows) totals[name] = (totals[name] ?? 0) + share;
const lines = Object.entries(JSON.parse(JSON.stringify(totals))).map((entry) => entry.join().replace(/\s+/g, "_"));
const index = new Map(lines.map((line) => [line.split(",")[0], line]));
console.log(index.size, rows[0]);
await Promise.resolve({ first: rows.slice(0, 8), names: [...index.keys()].sort((a, b) => a.localeCompare(b)) });
