// Conversions between the library's values and those of the HTTP API.

import type { CommandOptions, Contents, Run } from "./types.ts";

type EncodedContents = string | { base64: string };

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

/** Like `JSON.stringify`, but rejects the values that it would silently replace with `null` or `{}`. */
export function stringify(value: unknown): string {
  return JSON.stringify(value, (_key, item) => {
    if (isLostInJson(item)) throw new TypeError(`${typeof item === "number" ? item : typeName(item)} has no JSON form`);
    return item;
  });
}

function typeName(value: unknown): string {
  return value?.constructor?.name || Object.prototype.toString.call(value);
}

function isLostInJson(value: unknown): boolean {
  if (typeof value === "number") return !Number.isFinite(value);
  if (typeof value !== "object" || value === null || Array.isArray(value)) return false;
  if (value instanceof Map || value instanceof Set || value instanceof Promise || value instanceof Response) return true;
  // Other built-in objects, such as errors, blobs and iterators, also keep their contents in internal slots.
  const isBuiltIn = Object.prototype.toString.call(value) !== "[object Object]";
  return isBuiltIn && Object.keys(value).length === 0 && typeof value.valueOf?.() === "object";
}

/** Checks the contents of a file. Callers in JavaScript can pass any value. */
export function checkContents(data: unknown): Contents {
  if (typeof data === "string") return data;
  if (data instanceof ArrayBuffer) return new Uint8Array(data);
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
  if (Array.isArray(data) && data.every((byte) => byte === (byte & 0xff))) return Uint8Array.from(data);
  throw new TypeError(`expected a string or a Uint8Array, but got ${typeName(data)}`);
}

export function encodeOptions({ stdin, files, ...fields }: CommandOptions): Record<string, unknown> {
  return { ...fields, stdin: stdin && encode(stdin), files: files && mapValues(files, encode) };
}

export function decodeRun(run: Run): Run {
  run.stdout &&= decode(run.stdout);
  run.stderr &&= decode(run.stderr);
  run.files &&= mapValues(run.files, decode);
  return run;
}

function encode(contents: Contents): EncodedContents {
  const data = checkContents(contents);
  return typeof data === "string" ? data : { base64: btoa(Array.from(data, (byte) => String.fromCharCode(byte)).join("")) };
}

function decode(data: Contents | EncodedContents): Contents {
  return typeof data === "object" && "base64" in data ? Uint8Array.from(atob(data.base64), (char) => char.charCodeAt(0)) : data;
}

function mapValues<From, To>(record: Record<string, From>, convert: (value: From) => To): Record<string, To> {
  return Object.fromEntries(Object.entries(record).map(([key, value]) => [key, convert(value)]));
}
