// One request to an application, after which it kills its node and itself: application.mjs CHAT DIRECTORY

import { appendFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { deserialize, serialize } from "node:v8";
import { z } from "zod";
import { openNode, PAY_TWICE } from "./support.mjs";

const [name, directory] = process.argv.slice(2);
const { [name]: Chat } = await import(name === "AiChat" ? "./ai-chat.mjs" : "./langchain-chat.mjs");
const js = await openNode(`${directory}/data`);
const record = ({ cents }) => appendFileSync(`${directory}/payments`, `${cents};`) ?? cents;
const chat = new Chat(
  await js.session("chat"),
  { pay: Chat.tool("pay", z.object({ cents: z.int() }), record) },
  { needs_approval: ["pay"] },
);
const isResuming = existsSync(`${directory}/state`);
if (isResuming) chat.state = deserialize(readFileSync(`${directory}/state`));
const { asked, text } = await (isResuming ? chat.decide(true) : chat.send([PAY_TWICE, "paid.join(' and ')"]));
writeFileSync(`${directory}/state`, serialize(chat.state));
writeFileSync(`${directory}/reply`, asked ? `${asked.arguments.cents}?` : text);
process.kill(Number(readFileSync(`${directory}/data/mcp.lock`, "utf8")), "SIGKILL");
process.kill(process.pid, "SIGKILL");
