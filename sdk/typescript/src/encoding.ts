// Conversions between the library's values and those of the HTTP API.

import { typeName } from "./json.ts";
import type { CommandOptions, Contents, Failure, Labels, Run, RunResult } from "./types.ts";

/** The contents of a file in JSON: text, or base64 if the data is binary. */
export type EncodedContents = string | { base64: string };

/** Encodes a name as one segment of a URL path. */
export function segment(name: string): string {
  if (["", ".", ".."].includes(name)) throw new TypeError(`"${name}" is not a valid name`);
  return encodeURIComponent(name);
}

/** Adds an idempotency key to a request body, unless the caller chose one. */
export function withKey(fields: Record<string, unknown>): Record<string, unknown> {
  return { ...fields, idempotency_key: fields.idempotency_key ?? crypto.randomUUID() };
}

export function keyHeader(): Record<string, string> {
  return { "Idempotency-Key": crypto.randomUUID() };
}

/** Encodes labels as the filter of a list. */
export function selector(labels: Labels = {}): string | undefined {
  const entries = entriesOf(labels, "labels").map(([name, value]) => [name, String(value)]);
  return entries.length > 0 ? JSON.stringify(Object.fromEntries(entries)) : undefined;
}

/** Checks the contents of the file or stream `name`. Callers in JavaScript can pass any value. */
export function checkContents(data: unknown, name: string): Contents {
  if (typeof data === "string") {
    if (/\p{Surrogate}/u.test(data)) throw new TypeError(`${name} has half of a surrogate pair, which UTF-8 can't encode`);
    return data;
  }
  if (data instanceof ArrayBuffer) return new Uint8Array(data);
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
  if (Array.isArray(data) && data.every((byte) => byte === (byte & 0xff))) return Uint8Array.from(data);
  throw new TypeError(`expected a string or a Uint8Array for ${name}, but got ${typeName(data)}`);
}

/** Like `Object.entries`, but refuses a collection such as a `Map`, which would appear to be empty. */
export function entriesOf<Value>(record: Record<string, Value>, name: string): [string, Value][] {
  if (typeof record === "object" && !(Symbol.iterator in record) && !(record instanceof Promise)) return Object.entries(record);
  throw new TypeError(`expected a plain object for ${name}, but got ${typeName(record)}`);
}

export function encodeOptions({ stdin, files, ...fields }: CommandOptions): Record<string, unknown> {
  return { ...fields, stdin: stdin && encode(stdin, "stdin"), files: files && encodeFiles(files) };
}

export function encodeFiles(files: Record<string, Contents>): Record<string, EncodedContents> {
  return mapFiles(files, encode);
}

export function decodeRun(run: Run): RunResult {
  run.stdout &&= decode(run.stdout);
  run.stderr &&= decode(run.stderr);
  run.files &&= mapFiles(run.files, decode);
  const parts = [run.output.replace(/\n$/, ""), run.error ? failureText(run.error) : run.result_text, ...(run.warnings ?? [])];
  const picture = run.picture_png ?? run.picture;
  const png = picture?.media_type === "image/png" ? fromBase64(picture.base64) : undefined;
  // These repeat other fields, so they are left out when an application serializes the run.
  const derived = { text: { value: parts.filter(Boolean).join("\n"), writable: true }, png: { value: png, writable: true } };
  return Object.defineProperties(run, derived) as RunResult;
}

/** Renders an error with its causes and fields, which are part of `stack`. */
function failureText({ name, message, stack, hint }: Failure): string {
  const headline = !stack?.includes(message) && `${name}: ${message}`;
  return [headline, stack, hint && `Hint: ${hint}`].filter(Boolean).join("\n");
}

function encode(contents: Contents, name: string): EncodedContents {
  const data = checkContents(contents, name);
  return typeof data === "string" ? data : { base64: btoa(Array.from(data, (byte) => String.fromCharCode(byte)).join("")) };
}

function decode(data: Contents | EncodedContents): Contents {
  return typeof data === "object" && "base64" in data ? fromBase64(data.base64) : data;
}

function fromBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (char) => char.charCodeAt(0));
}

function mapFiles<To>(files: Record<string, Contents>, convert: (contents: Contents, path: string) => To): Record<string, To> {
  return Object.fromEntries(entriesOf(files, "files").map(([path, contents]) => [path, convert(contents, path)]));
}
