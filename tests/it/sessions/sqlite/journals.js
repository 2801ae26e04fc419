// Transactions that outgrow the page cache, in the modes for which SQLite writes no journal file.
import assert from "node:assert/strict";
import fs from "node:fs";
import { DatabaseSync } from "node:sqlite";

const FILL = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300) INSERT INTO t SELECT 1, randomblob(3000) FROM n";
const SPILL = `PRAGMA cache_size = 2; BEGIN; UPDATE t SET n = 2, padding = randomblob(3000); ${FILL}`;
const open = (name) => new DatabaseSync(name, { defensive: false });
const check = (db) => Object.values(db.prepare("SELECT (SELECT sum(n) FROM t), * FROM pragma_integrity_check").get());
const copy = (from, to) => {
  for (const suffix of ["", "-journal"]) fs.copyFileSync(from + suffix, to + suffix);
};

for (const mode of ["memory", "off"]) {
  for (const [pageBytes, locking] of [[512, "normal"], [4096, "exclusive"], [65536, "normal"]]) {
    const db = open("a.db");
    db.exec(`PRAGMA page_size = ${pageBytes}; PRAGMA locking_mode = ${locking}; PRAGMA synchronous = off`);
    assert.equal(db.prepare(`PRAGMA journal_mode = ${mode}`).get().journal_mode, mode);
    db.exec(`CREATE TABLE t (n, padding); ${FILL}`);
    const committed = fs.readFileSync("a.db");

    db.exec(SPILL);
    assert.ok(!fs.readFileSync("a.db").equals(committed));
    copy("a.db", "crashed.db");
    const recovered = open("crashed.db");
    assert.deepEqual(check(recovered), [300, "ok"]);
    assert.ok(fs.readFileSync("crashed.db").equals(committed));
    recovered.close();

    const endings = ["COMMIT", "PRAGMA page_size = 8192; VACUUM", ...(mode === "memory" ? [`${SPILL}; ROLLBACK`] : [])];
    for (const sql of endings) {
      db.exec(sql);
      assert.ok(!fs.existsSync("a.db-journal"), sql);
      assert.deepEqual(check(db), [900, "ok"]);
    }
    db.exec(SPILL);
    db.close();
    const reopened = open("a.db");
    assert.deepEqual(check(reopened), [900, "ok"]);
    reopened.close();
    fs.rmSync("a.db");
  }
}

// A journal that has moved with its database must not undo the commit.
fs.mkdirSync("before");
const moved = open("before/a.db");
moved.exec(`PRAGMA journal_mode = memory; CREATE TABLE t (n, padding); ${FILL}; ${SPILL}`);
fs.renameSync("before", "after");
moved.exec("COMMIT");
assert.deepEqual(check(open("after/a.db")), [900, "ok"]);

// A connection that ignores journals must not write to a database that needs a rollback.
const careless = open("b.db");
careless.exec("PRAGMA journal_mode = off");
moved.close();
const holder = open("after/a.db");
holder.exec(SPILL);
copy("after/a.db", "b.db");
assert.throws(() => careless.exec("PRAGMA user_version = 1"), ({ cause }) => cause.code === "EBUSY");
careless.close();
assert.deepEqual(check(open("b.db")), [900, "ok"]);
