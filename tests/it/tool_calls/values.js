// Checks what tool calls return and throw. `runs.rs` sends this as the code of a run.
import assert from "node:assert/strict";

const text = (value) => ({ type: "text", text: value });
const reply = (...content) => tools.shop.reply({ result: { content } });

assert.equal(await tools.shop["get-sum"]({ first: 1, second: 2 }), 3);
assert.equal(await tools.back_office.get_sum({ first: 2, second: 2 }), 4);
assert.equal(await tools["shop.get-sum"]({ first: 3, second: 2 }), 5);
assert.deepEqual(await tools.shop.read_item(), { done: "read_item" });
const sums = await Promise.all(Array.from({ length: 100 }, (_, first) => tools.shop.get_sum({ first, second: 1 })));
assert.deepEqual(sums, Array.from({ length: 100 }, (_, first) => first + 1));

assert.deepEqual(await tools.shop.reply({ result: { content: [text("no")], structuredContent: { a: 1 } } }), { a: 1 });
assert.equal(await reply(text("plain é")), "plain é");
assert.equal(await reply(text("12345678901234567890")), "12345678901234567890");
assert.equal(await reply(text("one"), text("2")), "one\n2");
assert.deepEqual(await reply(text('{"a":1}'), text("2")), [{ a: 1 }, 2]);
assert.equal(await reply(), undefined);
assert.equal((await reply(text("x".repeat(2_000_000)))).length, 2_000_000);
const [caption, image, file, link] = await reply(
  text("A chart"),
  { type: "image", data: btoa("pixels"), mimeType: "image/png" },
  { type: "resource", resource: { uri: "file:///reports/a.csv", mimeType: "text/csv", text: "1,2" } },
  { type: "resource_link", uri: "file:///b.txt", name: "b" },
);
assert.deepEqual([caption, image.name, image.type, await image.text()], ["A chart", "image-2.png", "image/png", "pixels"]);
assert.deepEqual([file instanceof File, file.name, await file.text(), link.uri], [true, "a.csv", "1,2", "file:///b.txt"]);

const failed = { content: [text("out of stock")], isError: true };
await assert.rejects(tools.shop.reply({ result: failed }), {
  name: "ToolError", code: "tool_error", tool: "shop.reply", message: "shop.reply: out of stock",
});
const whole = await tools.mcp__back_office__reply({ result: failed });
assert.deepEqual([whole.isError, whole.content], [true, failed.content]);

for (const [call, code, message] of [
  [() => tools.shop.pay({ invoce: "1" }), "invalid_arguments", /did you mean 'invoice'.*pay\(args: \{ invoice: string \}\)/s],
  [() => tools.shop.pay({ invoice: 1 }), "invalid_arguments", /want string/],
  [() => tools.shop.pay("1"), "invalid_arguments", /one object/],
  [() => tools.shop.pay({ invoice: "x".repeat(5 << 20) }), "bytes_sent_limit", /nothing was sent/],
  [() => tools.shop.readItem(), "tool_not_found", /did you mean tools\.shop\.read_item\?/],
  [() => tools.shpo.pay(), "tool_not_found", /did you mean tools\.shop\?/],
  [() => tools.pay(), "tool_not_found", /did you mean tools\["back-office"\]\.pay\?/],
  [() => tools.mcp__weather__today(), "tool_not_found", /the servers are back-office, shop/],
]) {
  await assert.rejects(call, { code, message });
}
await assert.rejects(tools.shop.pay({ invoice: new Uint8Array(1) }), /binary data/);
await assert.rejects(tools.shop.pay({ invoice: "1" }, { signal: AbortSignal.abort() }), { name: "AbortError" });

assert.deepEqual(Object.keys(tools), ["back-office", "shop"]);
assert.deepEqual(Object.keys(tools.shop), ["delete-item", "get-sum", "hang", "pay", "read_item", "reply"]);
assert.deepEqual([ALL_TOOLS.length, ALL_TOOLS.includes("shop.pay"), "pay" in tools.shop, "x" in tools], [12, true, true, false]);
assert.equal(typeof (await tools.shop).pay, "function");
assert.deepEqual(await searchTools("shop invoices", { limit: 1 }), [
  { name: "shop.pay", signature: "/** Pays an invoice. */\ntools.shop.pay(args: { invoice: string }): Promise<unknown>" },
]);
"passed";
