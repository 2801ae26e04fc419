// What the browser and the server exchange. The browser sends only new input, never the history.

import type { InferUITools, UIMessage } from "ai";
import type { CodeTools } from "mcp-v8-client/ai";
import { z } from "zod";

/** A user's message records in `commits` the state of the session before its turn. */
export type Message = UIMessage<{ commits: number }, { upload: string }, InferUITools<CodeTools>>;
export type Part = Message["parts"][number];

const FileName = z.string().regex(/^[^/\p{Cc}]{1,80}\.csv$/iu, "Choose a .csv file with a name of up to 80 characters and no slash.");
const Prompt = z.strictObject({
  type: z.literal("prompt"),
  text: z.string().trim().min(1).max(10_000),
  file: z.object({ name: FileName, text: z.string() }).optional(),
});
const Decision = z.strictObject({ type: z.literal("decision"), id: z.string(), approved: z.boolean() });
export const ChatRequest = z.discriminatedUnion("type", [Prompt, Decision]);

export type Prompt = z.infer<typeof Prompt>;
export type Decision = z.infer<typeof Decision>;
