// Ordinary jobs in both adapters. types.test.mjs has the fourteenth.

import { deepStrictEqual as equal, match, ok, rejects, throws } from "node:assert";
import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync } from "node:fs";
import { after, describe, test } from "node:test";
import { toStandardJsonSchema } from "@valibot/to-json-schema";
import * as v from "valibot";
import { z } from "zod";
import * as mini from "zod/mini";
import { z as z3 } from "zod3";
import { AiChat } from "./ai-chat.mjs";
import { LangChainChat } from "./langchain-chat.mjs";
import { startModel } from "./model.mjs";
import { openNode, PAY_TWICE, SVG, until } from "./support.mjs";

const model = await startModel();
const js = await openNode();
after(() => js.close());
const lastRequest = () => JSON.stringify(model.requests.at(-1));
const NOTHING = z.object({});
const CURRENCY = /^[a-z]{3}$/i;
const zodSchema = (zod) =>
  zod.object({
    currency: zod.string().regex(CURRENCY),
    count: zod.coerce.number().transform((count) => count + 1),
    day: zod.coerce.date(),
  });
const SCHEMAS = {
  "zod 4": zodSchema(z),
  "zod 3": zodSchema(z3),
  valibot: toStandardJsonSchema(
    v.object({
      currency: v.pipe(v.string(), v.trim(), v.regex(CURRENCY)),
      count: v.pipe(
        v.string(),
        v.transform((count) => Number(count) + 1),
      ),
      day: v.pipe(v.string(), v.toDate()),
    }),
  ),
};

for (const Chat of [AiChat, LangChainChat]) {
  describe(Chat.name, () => {
    const open = async (...settings) => new Chat(await js.session(), ...settings);

    async function bank(execute = () => {}) {
      const payments = [];
      const schema = z.object({ cents: z.int(), memo: z.string().default("") });
      const record = ({ cents }, signal) => payments.push(cents) && (execute(signal) ?? cents);
      return { payments, chat: await open({ pay: Chat.tool("pay", schema, record, { needsApproval: () => false }) }) };
    }

    for (const durable of [false, true]) {
      describe(durable ? "in tasks" : "in runs", () => {
        test("state, errors and parallel calls", async () => {
          const chat = await open({}, { durable });
          equal((await chat.send(["var n = 1", ["n += 1", "n *= 10", "n -= 3"]])).text, "2|20|17");
          const { text, isError } = await chat.send("null.x");
          ok(isError && text.startsWith("TypeError: "), text);
          equal((await chat.send("n")).text, "17");
        });

        test("a streamed response has output while the code runs", async () => {
          const { promise, resolve } = Promise.withResolvers();
          const chat = await open({ seen: Chat.tool("seen", NOTHING, () => promise) }, { durable });
          match((await chat.send("console.log('early'); 'saw ' + await tools.seen()", { onOutput: resolve })).text, /^saw early/);
        });

        test("an abort stops the code and its running tool", async () => {
          const controller = new AbortController();
          const calls = [];
          const slow = async (_, signal) => {
            setImmediate(() => controller.abort());
            await once(signal, "abort");
            calls.push("aborted");
          };
          const tools = { slow: Chat.tool("slow", NOTHING, slow), pay: Chat.tool("pay", NOTHING, () => calls.push("paid")) };
          const chat = await open(tools, { durable });
          await rejects(
            chat.send("await tools.slow().catch(() => {}); globalThis.late = 1; await tools.pay()", { signal: controller.signal }),
          );
          equal([(await chat.send("typeof late")).text, calls], ["undefined", ["aborted"]]);
        });
      });
    }

    for (const [name, schema] of Object.entries(SCHEMAS)) {
      test(`an existing tool with ${name}`, async () => {
        const chat = await open({ rate: Chat.tool("rate", schema, ({ currency, count, day }) => [currency, count, day.getUTCFullYear()]) });
        const call = (currency) => `await tools.rate({currency: "${currency}", count: "5", day: "2026-05-01"}).catch(error => error.code)`;
        equal((await chat.send([[call("EUR"), call("euro")]])).text, '["EUR",6,2026]|invalid_arguments');
        match(lastRequest(), /currency: string/);
      });
    }

    test("results keep their types, and each call has an id", async () => {
      const ids = new Set();
      const chat = await open({ echo: Chat.tool("echo", mini.object({ value: mini.any() }), ({ value }, _, id) => ids.add(id) && value) });
      const values = '["7",7,"{}",[{"type":"a"}],null]';
      equal([(await chat.send(`await Promise.all(${values}.map(value => tools.echo({value})))`)).text, ids.size], [values, 5]);
      match(lastRequest(), /value\??: unknown/);
    });

    test("images reach each provider as images, and files only the application", async () => {
      await (await open()).send(SVG);
      match(lastRequest(), /"type":"image","source":\{"type":"base64","media_type":"image\/png","data":"iVBOR/);
      await (await open()).send(SVG, { provider: "openai" });
      match(lastRequest(), /"type":"input_image",[^{]*"image_url":"data:image\/png;base64,iVBOR/);
      const { files } = await (await open({}, { images: false })).send([SVG, "new File([Uint8Array.of(255, 254, 253)], 'a.bin')"]);
      equal(files, { "a.bin": { base64: "//79" } });
      ok(!/iVBOR|\/\/79/.test(lastRequest()));
      match(lastRequest(), /you cannot see them/);
    });

    for (const provider of ["anthropic", "openai"]) {
      test(`each call needs its own approval, also when a request is repeated (${provider})`, async () => {
        const { payments, chat } = await bank();
        equal([(await chat.send([PAY_TWICE, "paid"], { provider })).asked.arguments, payments], [{ cents: 1 }, []]);
        const { state } = chat;
        for (const _ of [1, 2]) {
          chat.state = state;
          equal([(await chat.decide(true, { provider })).asked.arguments, payments], [{ cents: 2 }, [1]]);
        }
        match((await chat.decide("too much", { provider })).text, /\[1,".*too much"\]$/);
        equal([payments, await (await chat.session.codeTool()).unfinished()], [[1], []]);
      });
    }

    for (const usesWorker of [false, true]) {
      test(`a tool that newly needs approval does not run ${usesWorker ? "in a worker" : "for resumed code"}`, async (t) => {
        const { payments, chat } = await bank();
        chat.tools.wipe = Chat.tool("wipe", NOTHING, () => payments.push("wiped"));
        const { asked } = await chat.send("await tools.pay({cents: 1}); await tools.wipe()");
        chat.options = { needs_approval: ["wipe"] };
        if (usesWorker) {
          throws(() => js.worker(chat.tools), /workerTools/);
          const worker = js.worker(await chat.workerTools(), { session: chat.session.name });
          const running = worker.run();
          t.after(() => worker.stop() ?? running);
          await js.decide(asked, { approve: true });
          await rejects(js.task(asked.task_id).result());
        }
        match((await chat.decide(true)).text, /now needs approval/);
        equal([(await chat.send("await tools.wipe()")).asked.tool, payments], ["client.wipe", [1]]);
        equal((await chat.decide(true)).text, "2");
      });
    }

    test("a flag that is set during a run applies to its next call", async () => {
      const wipe = Chat.tool("wipe", NOTHING, () => Reflect.set(wipe, "needsApproval", true));
      match((await (await open({ wipe })).send("await tools.wipe(); await tools.wipe()")).text, /now needs approval/);
    });

    test("a resumed call streams only new output", async () => {
      const { chat } = await bank();
      const lines = [];
      await chat.send("console.log('before'); await tools.pay({cents: 1}); console.log('after')");
      await chat.decide(true, { onOutput: (text) => lines.push(text.trim()) });
      equal(lines, ["after"]);
    });

    test("an abort after an approval stops the code", async () => {
      const controller = new AbortController();
      const { payments, chat } = await bank(() => controller.abort());
      const { asked } = await chat.send(PAY_TWICE);
      await rejects(chat.decide(true, { signal: controller.signal }));
      await until(async () => (await js.task(asked.task_id).info()).status === "cancelled");
      equal(payments, [1]);
    });

    test("a conversation that has lost its question is asked again", async () => {
      const { payments, chat } = await bank();
      const { asked } = await chat.send("await tools.pay({cents: 1})");
      const next = new Chat(chat.session, chat.tools);
      equal((await next.send(["1", "6 * 7"])).asked.approval_id, asked.approval_id);
      match((await next.decide("no")).text, /42$/);
      equal(payments, []);
    });

    test("options that could hide an approval are refused", async () => {
      const tools = { pay: Chat.tool("pay", NOTHING, () => 1) };
      const policies = [{ toolApproval: {} }, { interruptOn: {} }, { needsApproval: ["pay"] }];
      for (const options of [...policies, ...[["pya"], "pay", true, null].map((needs_approval) => ({ needs_approval }))]) {
        await rejects((await open(tools, options)).send("1"), { name: "TypeError", message: /needs_approval/ });
      }
      await rejects(new Chat(await js.session(undefined, { tools: { pay() {} } }), tools).send("1"), /already has a tool named pay/);
    });

    test("approvals and state survive a kill of the application and the node after each request", async () => {
      const directory = mkdtempSync("application-");
      for (const reply of ["1?", "2?", "1 and 2"]) {
        equal(await once(fork("application.mjs", [Chat.name, directory], { execArgv: [] }), "exit"), [null, "SIGKILL"]);
        equal(readFileSync(`${directory}/reply`, "utf8"), reply);
      }
      equal(readFileSync(`${directory}/payments`, "utf8"), "1;2;");
    });
  });
}
