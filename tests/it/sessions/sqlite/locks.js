// Connections to one file. Node 24 runs this file too, in an empty directory.
import assert from "node:assert/strict";
import fs from "node:fs";
import { DatabaseSync } from "node:sqlite";

const BUSY = { errcode: 5 };
const MANY = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100) INSERT INTO t SELECT zeroblob(3000) FROM n";
const count = (db) => db.prepare("SELECT count(*) AS n FROM t").get().n;
/** The database as a crash would leave it. */
const copied = (name, beside) => {
  for (const end of ["", beside]) fs.copyFileSync(`a.db${end}`, name + end);
  return new DatabaseSync(name);
};

fs.symlinkSync("a.db", "link.db");
const [a, b, c] = ["link.db", "link.db", "a.db"].map((name) => new DatabaseSync(name));
a.exec("CREATE TABLE t (v); BEGIN; INSERT INTO t VALUES (1)");
assert.throws(() => b.exec("INSERT INTO t VALUES (2)"), BUSY);
b.exec("BEGIN");
assert.equal(count(b), 0);
assert.throws(() => a.exec("COMMIT"), BUSY);
assert.throws(() => count(c), BUSY);
b.exec("COMMIT");
a.exec("COMMIT");
assert.equal(count(c), 1);

a.exec(`PRAGMA cache_size = 5; BEGIN; ${MANY}`);
assert.ok(fs.statSync("a.db").size > 100_000);
assert.equal(count(copied("hot.db", "-journal")), 1);
assert.equal(fs.statSync("hot.db").size, 8192);
a.exec("ROLLBACK");

assert.equal(a.prepare("PRAGMA journal_mode = WAL").get().journal_mode, "wal");
b.exec("BEGIN; SELECT * FROM t");
a.exec(`BEGIN; ${MANY}`);
assert.throws(() => c.exec("DELETE FROM t"), BUSY);
a.exec("COMMIT");
assert.deepEqual([count(b), count(c)], [1, 101]);
assert.equal(a.prepare("PRAGMA wal_checkpoint(TRUNCATE)").get().busy, 1);
assert.equal(count(copied("logged.db", "-wal")), 101);
a.close();
b.close();
assert.ok(fs.existsSync("a.db-wal"));
c.close();
assert.ok(!fs.existsSync("a.db-wal"));
assert.equal(count(new DatabaseSync("a.db", { readOnly: true })), 101);
