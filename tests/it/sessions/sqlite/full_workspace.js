// A transaction that finds no space changes nothing, wherever it fails.
import assert from "node:assert/strict";
import fs from "node:fs";
import { DatabaseSync } from "node:sqlite";

const SQLITE_FULL = 13;
const PAGE = new Uint8Array(4096).fill(1);
const rows = (count) => `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count}) SELECT 1 AS n, randomblob(3000) FROM n`;

const db = new DatabaseSync("a.db");
db.exec(`ATTACH 'b.db' AS b; PRAGMA journal_mode = memory; CREATE TABLE t AS ${rows(40)}; CREATE TABLE b.t AS ${rows(1)}`);
assert.throws(() => { for (;;) fs.appendFileSync("filler", PAGE); }, { code: "ENOSPC" });

for (let round = 0; round < 20; round++) {
  for (const cachePages of [2, 1000]) {
    const changes = `UPDATE t SET n = 0; INSERT INTO t ${rows(1)}; INSERT INTO b.t ${rows(100)}`;
    assert.throws(() => db.exec(`PRAGMA cache_size = ${cachePages}; BEGIN; ${changes}; COMMIT`), { errcode: SQLITE_FULL });
    if (db.isTransaction) db.exec("ROLLBACK");
    const state = db.prepare("SELECT (SELECT sum(n) FROM t), (SELECT sum(n) FROM b.t), * FROM pragma_integrity_check").get();
    assert.deepEqual(Object.values(state), [40, 1, "ok"], `round ${round}, ${cachePages} pages of cache`);
  }
  fs.truncateSync("filler", fs.statSync("filler").size - 3 * PAGE.length);
}
