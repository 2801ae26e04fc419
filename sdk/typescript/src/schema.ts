// Converts and applies a tool's schemas: JSON Schemas, Standard Schemas (https://standardschema.dev) and those of the AI SDK.

import { formatPath } from "./json.ts";

const ISSUES_MAX = 10;
const ANY_OBJECT = { type: "object", additionalProperties: true };
const AI_SDK_SCHEMA = Symbol.for("vercel.ai.schema");
/** An object with none of these keywords does not constrain anything. */
const CONSTRAINT = /^(type|enum|const|required|not|if|\$ref|(all|any|one)Of|propert(ies|yNames)|\w+Properties|dependen\w+)$/;
const ANNOTATION = /^(\$\w+|x-.*|title|description)$/;
const CONVERSION = {
  target: "draft-2020-12",
  // With these, zod, valibot and ArkType leave out what JSON Schema cannot express.
  libraryOptions: { unrepresentable: "any", errorMode: "ignore", fallback: ({ base }: { base: unknown }) => base },
} as const;

interface Issue {
  message: string;
  path?: readonly (PropertyKey | { key: PropertyKey })[] | undefined;
}

type Validation<Output> = { value: Output; issues?: undefined } | { issues: readonly Issue[] };

/** The part of the interface that this library uses. */
export interface StandardSchema<Output = unknown> {
  readonly "~standard": {
    readonly vendor: string;
    validate(value: unknown): Validation<Output> | Promise<Validation<Output>>;
    readonly jsonSchema?: Record<"input" | "output", (options: { target: "draft-2020-12" }) => object>;
  };
}

type AiSdkValidation = { success: true; value: unknown } | { success: false; error: Error & { issues?: Issue[] } };

interface AiSdkSchema {
  readonly jsonSchema: object;
  validate?(value: unknown): AiSdkValidation | PromiseLike<AiSdkValidation>;
}

/** A validator rejected a call's arguments, so the function did not run. */
export class ArgumentsError extends TypeError {}

function standardOf(schema: object | undefined): StandardSchema["~standard"] | undefined {
  return (schema as Partial<StandardSchema> | undefined)?.["~standard"];
}

function aiSdkSchemaOf(schema: object | undefined): AiSdkSchema | undefined {
  return AI_SDK_SCHEMA in Object(schema) ? (schema as AiSdkSchema) : undefined;
}

/** Tells the node to leave the check to the client, whose validator may accept more than the JSON Schema. */
export function validatedByClient(schema: object): object {
  return { ...schema, "x-client-validates": true };
}

/** Returns the JSON Schema of a tool's arguments. A validator that cannot describe itself is declared as any object. */
export function inputJsonSchema(tool: string, schema: object | undefined): object {
  const converted = convert(schema, "input") ?? ANY_OBJECT;
  if (!isJsonSchema(converted)) {
    const remedy = 'pass a JSON Schema such as { type: "object", properties }, or a Standard Schema such as z.object(fields)';
    throw new TypeError(`the input_schema of ${tool} is not a supported schema; ${remedy}`);
  }
  return (standardOf(schema) ?? aiSdkSchemaOf(schema))?.validate ? validatedByClient(converted) : converted;
}

/** Returns the JSON Schema of a tool's result, if it has one. It only improves the signature, so a failure is not fatal. */
export function outputJsonSchema(schema: object | undefined): object | undefined {
  const converted = convert(schema, "output");
  return converted && isJsonSchema(converted) ? converted : undefined;
}

function convert(schema: object | undefined, direction: "input" | "output"): object | undefined {
  const standard = standardOf(schema);
  const wrapper = aiSdkSchemaOf(schema);
  try {
    if (standard) return standard.jsonSchema?.[direction](CONVERSION);
    return wrapper ? wrapper.jsonSchema : ((schema as { toJSON?(): object } | undefined)?.toJSON?.() ?? schema);
  } catch (error) {
    // Without a validator, nothing else would check the arguments.
    if (direction === "input" && !(standard ?? wrapper)?.validate) throw error;
    return undefined;
  }
}

/** Any object is a valid JSON Schema, so a map of fields or another library's schema would silently accept everything. */
function isJsonSchema(schema: object): boolean {
  if (Object.prototype.toString.call(schema) !== "[object Object]" || "validate" in schema || "parse" in schema) return false;
  const { type = [] } = schema as { type?: unknown };
  const entries = Object.entries(schema);
  if (![type].flat().every((name) => typeof name === "string") || entries.some(([, value]) => standardOf(value))) return false;
  const isAnnotation = ([keyword, value]: [string, unknown]) => ANNOTATION.test(keyword) && typeof value !== "object";
  return entries.some(([keyword]) => CONSTRAINT.test(keyword)) || entries.every(isAnnotation);
}

/** Applies a validator's checks, defaults and conversions. The server has already checked a JSON Schema. */
export async function validate(schema: object | undefined, args: unknown): Promise<unknown> {
  const validation = await (standardOf(schema)?.validate?.(args) ?? validateAsAiSdk(aiSdkSchemaOf(schema), args));
  if (!validation.issues) return validation.value;
  throw new ArgumentsError([...validation.issues].slice(0, ISSUES_MAX).map(describeIssue).join("; "));
}

async function validateAsAiSdk(schema: AiSdkSchema | undefined, value: unknown): Promise<Validation<unknown>> {
  const validation = (await schema?.validate?.(value)) ?? { success: true, value };
  if (validation.success) return { value: validation.value };
  const { error } = validation;
  return { issues: [error.issues, error.cause].find(Array.isArray) ?? [{ message: error.message }] };
}

function describeIssue({ message, path = [] }: Issue): string {
  const keys = Array.from(path, (step) => (typeof step === "object" ? step.key : step));
  return keys.length > 0 ? `${formatPath(keys)}: ${message}` : message;
}
