// Checks that data passes through the tools of `tests/harness/mcp_servers/verbatim.py` unchanged. The result lists the failed checks.
import assert from "node:assert/strict";

const ID = "9223372036854775807";
const HUGE = `-${"123456789".repeat(40)}`;
/** @type {string[]} */
const failures = [];

/** @param {string} name @param {() => Promise<void>} test @returns {Promise<unknown>} */
const check = (name, test) => test().catch((error) => failures.push(`${name}: ${error.stack}`));
/** @param {...string} texts @returns {string} */
const textResult = (...texts) => JSON.stringify({ content: texts.map((text) => ({ type: "text", text })) });
/** @param {number} depth @param {string} json @returns {string} */
const nested = (depth, json) => '{"child":'.repeat(depth) + json + "}".repeat(depth);

const logging = check("log lines", async () => assert.deepEqual(await tools.logging.slow(), {}));

for (const [index, name] of ["stdio", "json", "sse"].entries()) {
  const server = tools[name];
  /** @param {string} json @param {{ raw: boolean }} [options] @returns {Promise<any>} */
  const reply = (json, options) => server.reply({ latin1: `"result":${json}` }, options);
  /** @param {object} values @returns {Promise<string>} the arguments as the server received them */
  const sent = async (values) => (await tools[`mcp__${name}__echo`](values)).content[0].text;

  await check(`${name}: round trips`, async () => {
    for (let round = 0; round < input.rounds; round++) {
      const seed = input.seed + index * input.rounds + round;
      assert.equal(await server.verify({ seed, child: await server.generate({ seed }) }), true);
    }
  });
  await check(`${name}: numbers in results`, async () => {
    const json = `[${ID},${HUGE},9007199254740991,9007199254740992,3.10,1e21,9007199254740993.0,"\\" ${ID}"]`;
    const expected = [ID, HUGE, 2 ** 53 - 1, "9007199254740992", 3.1, 1e21, 2 ** 53, `" ${ID}`];
    for (const result of [textResult(json), `{"structuredContent":${json}}`]) {
      assert.deepEqual(await reply(result), expected);
      assert.equal(await reply(result, { raw: true }), json);
    }
    for (const text of [ID, `0${ID}`, `{${ID}:1}`, "12e4567"]) assert.equal(await reply(textResult(text)), text);
    assert.deepEqual(await reply(textResult(ID, "3.10")), [ID, 3.1]);
    let deep = await reply(`{"structuredContent":${nested(20_000, HUGE)}}`);
    while (typeof deep === "object") deep = deep.child;
    assert.equal(deep, HUGE);
    const whole = `{"content":[],"_meta":{"id":${ID}}}`;
    const flat = tools[`mcp__${name}__reply`];
    assert.equal((await flat({ latin1: `"result":${whole}` }))._meta.id, ID);
    assert.equal(await flat({ latin1: `"result":${whole}` }, { raw: true }), whole);
  });
  await check(`${name}: numbers in arguments`, async () => {
    for (const field of ["id", "amount", "optional", "int64", "choice"]) assert.equal(await sent({ [field]: ID }), `{"${field}":${ID}}`);
    for (const field of ["name", "either", "union", "cycle", "other"]) assert.equal(await sent({ [field]: ID }), `{"${field}":"${ID}"}`);
    assert.equal(await sent({ other: [BigInt(HUGE), 1n, JSON.rawJSON(ID), 0.5] }), `{"other":[${HUGE},1,${ID},0.5]}`);
    assert.equal(await sent(JSON.parse(nested(150, `{"id":"${ID}"}`))), nested(150, `{"id":${ID}}`));
    const deep = nested(700, `{"name":"${ID}"}`);
    assert.equal(await sent(JSON.parse(deep)), deep);
    for (const id of ["7", `0${ID}`, `${ID}.0`, `+${ID}`]) await assert.rejects(sent({ id }), { code: "invalid_arguments" });
  });
  await check(`${name}: malformed replies`, async () => {
    assert.equal(await reply(textResult("cut \ud83d")), "cut \ufffd");
    assert.deepEqual(await reply('{"structuredContent":{"\\ude00":"\xff\t","n":NaN}}'), { "\ufffd": "\ufffd\t", n: "NaN" });
    const odd = [{ type: "video", data: 1 }, { type: "text", text: 5 }, { type: "resource", resource: {} }, "bare"];
    assert.deepEqual(await reply(JSON.stringify({ content: [{ type: "text", text: "a" }, null, ...odd], isError: null })), ["a", ...odd]);
    assert.equal(await reply('{},"error":null'), undefined);
    await assert.rejects(reply('{"content":[],"isError":"true"}'), { code: "tool_server_failed" });
  });
  await check(`${name}: error data`, async () => {
    const latin1 = `"error":{"code":-32602,"message":"cut \\ud83d","data":{"unknown":${ID}}}`;
    await assert.rejects(server.reply({ latin1 }), { message: /cut \ufffd.*unknown/, data: { unknown: ID } });
  });
  await check(`${name}: request state`, async () => assert.equal(await server.resume(), "xx"));
}

await check("values that JSON lacks", async () => {
  const other = [new Set([1]), new Map([["a", new Set()]]), Buffer.from("h"), new URL("a:b"), { "\ud83d": 1, absent: undefined }];
  assert.deepEqual((await tools.stdio.echo({ other })).other, [[1], { a: [] }, { type: "Buffer", data: [104] }, "a:b", { "\ufffd": 1 }]);
  for (const other of [
    Number.NaN, -1 / 0, new Date("x"), /a/, new Error("a"), new DOMException("a"), Promise.resolve(), () => 1, Symbol("a"), new Map([[1, 2]]),
    [1].values(), new WeakSet(), new Headers({ a: "b" }), new URLSearchParams("a=b"), new FormData(), new Response("a"), new ReadableStream(),
  ]) {
    await assert.rejects(tools.stdio.echo({ other }), { name: "TypeError", message: /"other" is .* JSON cannot hold/ }, String(other));
  }
  await assert.rejects(tools.stdio.echo({ "\ud83d": 1, "\ud83e": 2 }), /differs from another only in lone surrogates/);
});
await check("malformed tools", async () => {
  for (const name of ["echo", "null_schema", "no_schema", "wrong_types", "cut", "deep"]) {
    assert.deepEqual(await tools.malformed[name]({ a: 1 }), { a: 1 });
  }
});
await check("approval errors", () => assert.rejects(tools.json.guarded(), { cause: { code: "approval_required" } }));
await check("lookups", async () => {
  /** @param {number} count @param {() => boolean} lookUp @returns {number} the fastest of five tries, in milliseconds */
  const measure = (count, lookUp) => Math.min(...Array.from({ length: 5 }, () => {
    const start = performance.now();
    for (let done = 0; done < count; done++) assert.ok(lookUp());
    return performance.now() - start;
  }));
  const { stdio } = tools;
  assert.ok(measure(100, () => "echo" in stdio && !("absent" in stdio)) < measure(50, () => Object.keys(stdio).length > 0));
});
await check("expired session", async () => {
  await tools.json.restart();
  assert.deepEqual(await tools.json.echo({ a: 1 }), { a: 1 });
});

const ownError = '{"jsonrpc":"2.0","id":$ID,"error":{"code":1,"message":"the checkout session failed"}}';
for (const [key, [status, headers, body, times, sendings, outcome]] of Object.entries([
  [429, { "Retry-After": 1 }, "", 1, 2, /^succeeded$/],
  [429, { "Retry-After": 0 }, "slow down", 9, 4, /429.*slow down/],
  [429, { "Retry-After": 3600 }, "", 1, 1, /retry after 3600 s/],
  [404, {}, "", 1, 2, /^succeeded$/],
  [403, { "WWW-Authenticate": 'Bearer scope="write"' }, "no access to $PATH", 1, 1, /scope="write".*no access to \/json\?key=mcpv8_redacted_token&to=…$/],
  [400, {}, "No valid session ID", 1, 1, /400.*No valid session/],
  [503, { "Retry-After": 0 }, "", 1, 1, /may have taken effect/],
  ...[400, 404, 429, 500].map((status) => [status, {}, ownError, 1, 1, /checkout session failed/]),
])) {
  await check(`HTTP ${status} ${body}`, async () => {
    const call = tools.json.refuse({ key, status, headers, body, times });
    assert.match(await call.then(() => "succeeded", (error) => error.message), outcome);
    assert.equal(await tools.json.count({ of: key }), sendings);
  });
}

await logging;
failures;
