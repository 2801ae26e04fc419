// What `node:sqlite` does for ordinary code. Node 24 runs this file too, in an empty directory.
import assert from "node:assert/strict";
import { DatabaseSync, StatementSync, backup, constants } from "node:sqlite";

const row = (fields) => ({ __proto__: null, ...fields });
const db = new DatabaseSync("a.db");
const one = (sql, from = db) => Object.values(from.prepare(sql).get())[0];
const SCHEMA = "CREATE TABLE t (id INTEGER PRIMARY KEY, v)";
db.exec(SCHEMA);
assert.equal(db.location(), `${process.cwd()}/a.db`);

// Values and parameters.
const echo = db.prepare("SELECT ? AS v");
for (const v of [null, 1.5, "", "ä\0😀", new Uint8Array(), new Uint8Array([0, 255])]) assert.deepEqual(echo.get(v), row({ v }));
assert.throws(() => echo.get(2n ** 53n), { code: "ERR_OUT_OF_RANGE" });
echo.setReadBigInts(true);
echo.setReturnArrays(true);
assert.deepEqual(echo.get(-(2n ** 63n)), [-(2n ** 63n)]);
assert.throws(() => echo.get(2n ** 63n), { code: "ERR_INVALID_ARG_VALUE" });
assert.throws(() => echo.get(Symbol()), { code: "ERR_INVALID_ARG_TYPE" });
assert.throws(() => echo.get(1, 2), { errcode: 25 });
const insert = db.prepare("INSERT INTO t VALUES (:id, ?)");
assert.deepEqual(insert.run({ id: 7n }, "seven"), { changes: 1, lastInsertRowid: 7 });
assert.equal(insert.expandedSQL, "INSERT INTO t VALUES (7, 'seven')");
insert.run({ ":id": 8 }, "eight");
assert.throws(() => insert.run({ other: 1 }), { code: "ERR_INVALID_STATE" });
assert.throws(() => insert.run({ id: 7 }), { code: "ERR_SQLITE_ERROR", errcode: 1555, message: "UNIQUE constraint failed: t.id" });
assert.throws(() => db.prepare("SELEC"), /syntax error/);
assert.throws(() => new StatementSync(), { code: "ERR_ILLEGAL_CONSTRUCTOR" });
assert.throws(() => new DatabaseSync("a.db", { readOnly: 1 }), { code: "ERR_INVALID_ARG_TYPE" });
assert.throws(() => new DatabaseSync("a.db", { readOnly: true }).exec("DELETE FROM t"), { errcode: 8 });

// Rows.
const ids = db.prepare("SELECT id AS n FROM t");
assert.deepEqual(ids.columns(), [row({ column: "id", database: "main", name: "n", table: "t", type: "INTEGER" })]);
assert.deepEqual(ids.iterate().map(({ n }) => n).toArray(), [7, 8]);
const overtaken = ids.iterate();
assert.deepEqual(ids.all(), [row({ n: 7 }), row({ n: 8 })]);
assert.throws(() => overtaken.next(), /invalidated/);
const sql = db.createTagStore(1);
assert.equal(sql.get`SELECT v FROM t WHERE id = ${8}`.v, "eight");
assert.deepEqual([sql.all`SELECT 1 WHERE ${"1 OR 1"} = 1`, sql.size], [[], 1]);

// What is built in.
db.exec(`CREATE VIRTUAL TABLE f USING fts5(x); INSERT INTO f VALUES ('red fox'), ('blue whale');
  CREATE VIRTUAL TABLE r USING rtree(id, low, high); INSERT INTO r VALUES (1, 0, 5), (2, 6, 9); VACUUM`);
assert.equal(one("SELECT x FROM f('wha*')"), "blue whale");
assert.equal(one("SELECT id FROM r WHERE low > 5"), 2);
assert.equal(one(`SELECT pow('{"a": 2}' ->> 'a', 10) + sin(0) + ln(1)`), 1024);
assert.ok(Math.abs(one("SELECT unixepoch()") - Date.now() / 1000) < 60);
for (const time of ["1900-03-01 00:00:00", "2024-02-29 23:59:58", "2037-12-31 01:02:03", "2100-03-01 12:00:00"]) {
  assert.equal(one(`SELECT datetime('${time}', 'localtime')`), time);
}

// Functions of the code.
db.function("named", (id) => one(`SELECT v FROM t WHERE id = ${id}`));
assert.equal(one("SELECT named(7)"), "seven");
const thrown = new Error("mine");
db.function("fails", () => { throw thrown; });
assert.throws(() => db.exec("UPDATE t SET v = fails()"), (error) => error === thrown);
db.aggregate("product", { start: 1, step: (all, n) => all * n, inverse: (all, n) => all / n, result: String });
assert.equal(one("SELECT product(id) || product(2) FROM t"), "564");
const windows = db.prepare("SELECT product(value) OVER (ROWS 1 PRECEDING) AS p FROM json_each('[2, 3, 5]')");
assert.deepEqual(windows.all().map(({ p }) => p), ["2", "6", "15"]);
db.setAuthorizer((action) => (action === constants.SQLITE_DELETE ? constants.SQLITE_DENY : constants.SQLITE_OK));
assert.throws(() => db.exec("DELETE FROM t"), /not authorized/);
db.setAuthorizer(null);

// Changes and copies.
const other = new DatabaseSync(":memory:");
other.exec(SCHEMA);
const session = db.createSession({ table: "t" });
insert.run({ id: 9 }, "nine");
const changes = session.changeset();
assert.deepEqual([other.applyChangeset(changes), other.applyChangeset(changes)], [true, false]);
assert.ok(other.applyChangeset(changes, { onConflict: () => constants.SQLITE_CHANGESET_REPLACE }));
assert.ok(other.applyChangeset(changes, { filter: (table) => table !== "t" }));
assert.throws(() => other.applyChangeset(changes.subarray(0, -2)), { errcode: 11 });
assert.equal(one("SELECT group_concat(v) FROM t", other), "nine");
other.deserialize(db.serialize());
let steps = 0;
assert.equal(await backup(other, "b.db", { rate: 1, progress: () => steps++ }), steps + 1);
assert.equal(one("SELECT count(*) FROM t", new DatabaseSync("b.db")), 3);

db.close();
for (const use of [() => db.exec(""), () => ids.get(), () => session.changeset()]) {
  assert.throws(use, { code: "ERR_INVALID_STATE" });
}
