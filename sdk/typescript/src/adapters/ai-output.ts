// The results of the AI SDK's code tools, for the application and for the model.

import type { ToolResultPart } from "ai";
import { type EncodedContents, encodeFiles } from "../encoding.ts";
import type { Reply } from "../reply.ts";
import { sleep } from "../time.ts";
import { textWithoutImages } from "./shared.ts";

/** Each preliminary result replaces the previous one, so it repeats the output so far. */
const LIVE_CHARS_MAX = 16_384;
const LIVE_INTERVAL_MS = 50;
const STOPPED = "The code was stopped. Its calls may have taken effect. Its output so far:";

/** A tool's result. It is plain JSON, so that a user interface can receive and store it. */
export interface CodeOutput {
  /** `running` marks a preliminary result, whose `text` is the end of the console output so far. */
  status: "running" | "waiting" | "completed" | "failed";
  text: string;
  is_error: boolean;
  images: Reply["images"];
  /** The files that the code returned. The model gets only their names. */
  files: Record<string, EncodedContents>;
  task_id?: string;
}

/** Yields a job's console output as it grows, and then its reply. */
export async function* liveOutputs(job: (onOutput: (line: string) => void) => Promise<Reply>): AsyncGenerator<CodeOutput> {
  let text = "";
  let shown = "";
  const ended = new AbortController();
  const reply = job((line) => {
    text = `${text}${line}\n`.slice(-LIVE_CHARS_MAX);
  });
  Promise.allSettled([reply]).then(() => ended.abort());
  do {
    await sleep(LIVE_INTERVAL_MS, ended.signal);
    if (text === shown) continue;
    shown = text;
    yield { status: "running", text: text.replace(/^\p{Surrogate}/u, ""), is_error: false, images: [], files: {} };
  } while (!ended.signal.aborted);
  yield outputOf(await reply);
}

function outputOf(reply: Reply): CodeOutput {
  const { text, is_error, images, files, task_id, waiting } = reply;
  const status = is_error ? "failed" : waiting ? "waiting" : "completed";
  return { status, text, is_error, images, files: encodeFiles(files), ...(task_id && { task_id }) };
}

export function modelOutput({ status, text, is_error, images }: CodeOutput, sendsImages: boolean): ToolResultPart["output"] {
  // After an abort, a stored conversation ends with a preliminary result.
  if (status === "running") return { type: "error-text", value: `${STOPPED}\n${text}` };
  if (!sendsImages || images.length === 0) return { type: is_error ? "error-text" : "text", value: textWithoutImages({ text, images }) };
  const files = images.map(
    ({ media_type, base64 }) => ({ type: "file", mediaType: media_type, data: { type: "data", data: base64 } }) as const,
  );
  return { type: "content", value: [{ type: "text", text }, ...files] };
}
