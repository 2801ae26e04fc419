// Code that pulls things away from under SQLite, and files that fail.
import assert from "node:assert/strict";
import fs from "node:fs";
import { DatabaseSync, backup } from "node:sqlite";

const REFUSED = { code: "ERR_INVALID_STATE" };
const db = new DatabaseSync("a.db");
db.exec("CREATE TABLE t (id INTEGER PRIMARY KEY)");
const session = db.createSession();
db.exec("INSERT INTO t VALUES (1), (2)");
const [image, changes] = [db.serialize(), session.changeset()];

let deed;
db.function("deed", () => deed());
const running = db.prepare("SELECT deed() FROM t");
for (deed of [
  () => db.close(), () => running.get(), () => session.close(), () => db.deserialize(image), () => db.function("deed", () => 1),
]) {
  assert.throws(() => running.all(), REFUSED);
  assert.throws(() => db.applyChangeset(changes, { onConflict: deed }), REFUSED);
}
deed = () => db.prepare("SELECT deed()").get();
assert.throws(deed, RangeError);
db.setAuthorizer(() => db.exec("DROP TABLE t"));
assert.throws(() => db.prepare("SELECT * FROM t"), REFUSED);
db.setAuthorizer(null);
assert.equal(db.applyChangeset(changes, { filter: () => changes.fill(0).buffer.transfer(0) }), false);
for (const call of ["fts3_tokenizer('a', ?)", "load_extension(?)"]) {
  assert.throws(() => db.prepare(`SELECT ${call}`), /no such function/);
}

assert.throws(() => db.prepare("SELECT :a").get({ get a() { return db.close(); } }), REFUSED);
db.open();
await assert.rejects(backup(db, "b.db", { rate: 1, progress: () => db.close() }), REFUSED);
db.open();

// Files are JavaScript, so code can run in the midst of a write.
const { toString } = Buffer.prototype;
Buffer.prototype.toString = () => db.exec("DROP TABLE t");
assert.throws(() => db.exec("DELETE FROM t"), /reading or writing a file/);
Buffer.prototype.toString = toString;

const descriptors = [];
assert.throws(() => { for (;;) descriptors.push(fs.openSync("a.db")); }, { code: "EMFILE" });
assert.throws(() => db.exec("DELETE FROM t"), ({ cause, errcode }) => errcode === 14 && cause.code === "EMFILE");
descriptors.forEach((fd) => fs.closeSync(fd));
for (const path of ["no/such.db", "/tmp", "x".repeat(70_000)]) assert.throws(() => new DatabaseSync(path), { errcode: 14 });
fs.writeFileSync("text.db", "no database ".repeat(100));
assert.throws(() => new DatabaseSync("text.db").exec("VACUUM"), { errcode: 26 });

// What nobody holds is closed, though its own function names it; a statement holds its database.
const orphan = (() => {
  const lost = new DatabaseSync("a.db");
  lost.function("own", () => lost.location());
  lost.exec("BEGIN EXCLUSIVE; DELETE FROM t");
  return new DatabaseSync(":memory:").prepare("SELECT 7 AS n");
})();
for (let i = 0; i < 200; i++) new ArrayBuffer(8 << 20);
assert.equal(orphan.get().n, 7);
assert.equal(db.prepare("SELECT count(*) AS n FROM t").get().n, 2);
assert.equal(db.prepare("PRAGMA integrity_check").get().integrity_check, "ok");

Buffer.prototype.toString = function () {
  Buffer.prototype.toString = toString;
  this.buffer.transfer(0);
  return "a.db-journal";
};
for (let i = 0; i < 2; i++) assert.throws(() => db.exec("DELETE FROM t"), /disk I\/O error/);
