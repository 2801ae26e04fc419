// `got`, which retries by error code.
const assert = require("node:assert");
const got = require("/mnt/packages/network/node_modules/got");

assert.strictEqual((await got.post(`${input.https}/echo`, { json: { a: 1 } }).json()).body, '{"a":1}');
assert.strictEqual(await got(`${input.http}/gzip`).text(), "decoded");

const retry = { limit: 3, calculateDelay: ({ computedValue }) => Math.min(computedValue, 1) };
const headers = { "Idempotency-Key": "order-1" };
const { body, retryCount } = await got.post(`${input.http}/flaky/got`, { headers, retry: { ...retry, methods: ["POST"] } });
assert.deepStrictEqual([body, retryCount], ["third time", 2]);
await assert.rejects(got(`${input.http}/hold`, { retry: 0, timeout: 20 }), { code: "ETIMEDOUT" });
