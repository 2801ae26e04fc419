// Stores the conversation in a JSON file.

import { existsSync } from "node:fs";
import { readFile, rename, writeFile } from "node:fs/promises";
import { isToolUIPart } from "ai";
import type { Message, Part } from "./protocol.ts";

const FILE = "data/messages.json";

export async function load(): Promise<Message[]> {
  return existsSync(FILE) ? JSON.parse(await readFile(FILE, "utf8")) : [];
}

export async function save(messages: Message[]): Promise<void> {
  // The rename is atomic, so a crash cannot leave half a file.
  await writeFile(`${FILE}.new`, JSON.stringify(messages), { flush: true });
  await rename(`${FILE}.new`, FILE);
}

/** Providers require a result for every call, including one that was stopped or never decided. */
export function closeCalls(message: Message): Message {
  const parts = message.parts.map((part): Part => {
    if (!isToolUIPart(part) || part.state.startsWith("output-")) return part;
    const errorText = "The code was stopped. Its earlier calls may have taken effect.";
    return { ...part, state: "output-error", errorText, approval: undefined } as Part;
  });
  return { ...message, parts };
}
