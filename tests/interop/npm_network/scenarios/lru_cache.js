// `lru-cache` unreferences its timers, so an entry with a long TTL does not delay the end of the run.
const assert = require("node:assert");
const LruCache = require("/mnt/packages/network/node_modules/lru-cache");

const purged = Promise.withResolvers();
const cache = new LruCache({ max: 10, ttl: 3_600_000, ttlAutopurge: true, dispose: (_value, key) => purged.resolve(key) });
cache.set("long", 1);
cache.set("short", 2, { ttl: 5 });
assert.strictEqual(await purged.promise, "short");
assert.deepStrictEqual([...cache.keys()], ["long"]);
