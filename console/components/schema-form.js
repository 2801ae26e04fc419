// Generates form controls from a JSON Schema. The server validates the value; these controls only help to enter it.

import { fill, h } from "../lib/dom.js";
import { humanize } from "../lib/format.js";
import { parseJson, parseNumber, primitiveText } from "../lib/json.js";
import { field } from "./basics.js";
import { isRecord, preview } from "./value.js";

/** @typedef {{ element: HTMLElement, read: () => Json }} Control `read` returns undefined if nothing was entered. */

/**
 * The values that a schema lists, with a label for each, or undefined if it allows others.
 * @param {Json} schema
 * @returns {{ label: string, value: Json }[] | undefined}
 */
export function choicesOf(schema) {
  if (!isRecord(schema)) return undefined;
  const choice = (/** @type {Json} */ value) => ({ label: typeof value === "string" ? value : preview(value), value });
  if (Array.isArray(schema.enum)) return schema.enum.map(choice);
  if ("const" in schema) return [{ ...choice(schema.const), ...(schema.title && { label: String(schema.title) }) }];
  if (schema.type === "boolean") {
    return [
      { label: "Yes", value: true },
      { label: "No", value: false },
    ];
  }
  const groups = alternativesOf(schema)?.map(choicesOf);
  return groups?.every(Boolean) ? groups.flatMap((group) => group ?? []) : undefined;
}

/**
 * @param {Record<string, Json>} schema
 * @returns {Json[] | undefined}
 */
function alternativesOf(schema) {
  const alternatives = schema.oneOf ?? schema.anyOf;
  return Array.isArray(alternatives) && alternatives.length > 0 ? alternatives : undefined;
}

/**
 * @param {Json} anySchema
 * @param {string} name
 * @param {boolean} required
 * @returns {Control}
 */
export function schemaControl(anySchema, name, required) {
  const schema = isRecord(anySchema) ? anySchema : {};
  const title = String(schema.title ?? name);
  const label = [title, !required && h("span", "muted", " (optional)")];
  /** @type {(input: HTMLElement, read: () => Json, help?: string) => Control} */
  const control = (input, read, help) => ({ element: field(label, input, schema.description ?? help), read });

  const choices = choicesOf(schema);
  if (choices) {
    const options = choices.map((choice, index) => h("option", { value: index, selected: choice.value === schema.default }, choice.label));
    const select = h("select", { required }, h("option", { value: "" }, "Choose…"), options);
    return control(select, () => (select.value === "" ? undefined : choices[Number(select.value)].value));
  }
  const alternatives = alternativesOf(schema);
  if (alternatives) return alternativeControl(alternatives, title, required);
  if (schema.type === "object" && isRecord(schema.properties)) return objectControl(schema, title, required);
  const itemChoices = schema.type === "array" && choicesOf(schema.items);
  if (itemChoices) {
    const boxes = itemChoices.map(() => h("input", { type: "checkbox" }));
    const labels = boxes.map((box, index) => h("label", "check", box, itemChoices[index].label));
    const read = () => {
      const values = itemChoices.filter((_, index) => boxes[index].checked).map((choice) => choice.value);
      return values.length || required ? values : undefined;
    };
    return { element: h("fieldset", "", h("legend", "", label), labels), read };
  }
  if (schema.type === "number" || schema.type === "integer") {
    const step = schema.type === "integer" ? 1 : "any";
    const [min, max, value] = [schema.minimum, schema.maximum, schema.default].map(primitiveText);
    const input = h("input", { type: "number", required, step, min, max, value });
    return control(input, () => (input.value === "" ? undefined : parseNumber(input.value)));
  }
  if (schema.type === "string") {
    /** @type {Record<string, string>} */
    const types = { email: "email", uri: "url", date: "date" };
    const type = Object.hasOwn(types, schema.format) ? types[schema.format] : "text";
    const input = h("input", { type, required, minlength: schema.minLength, maxlength: schema.maxLength, value: schema.default });
    return control(input, () => input.value || undefined);
  }
  const input = h("textarea", { required, rows: 2, class: "mono" }, schema.default !== undefined && JSON.stringify(schema.default));
  const allowsText = schema.type === undefined;
  const read = () => {
    if (input.value.trim() === "") return undefined;
    try {
      return parseJson(input.value);
    } catch (error) {
      if (allowsText) return input.value;
      throw new Error(`${title} is not valid JSON: ${error instanceof Error ? error.message : error}`);
    }
  };
  return control(input, read, allowsText ? "Text, or any JSON value." : `JSON of type ${schema.type}.`);
}

/**
 * @param {Record<string, Json>} schema
 * @param {string} title
 * @param {boolean} required
 * @returns {Control}
 */
function objectControl(schema, title, required) {
  const controls = Object.entries(schema.properties).map(([name, property]) => {
    const isRequired = required && Array.isArray(schema.required) && schema.required.includes(name);
    return { name, ...schemaControl(property, humanize(name), isRequired) };
  });
  const read = () => {
    const entries = controls.map(({ name, read }) => [name, read()]).filter(([, value]) => value !== undefined);
    return entries.length || required ? Object.fromEntries(entries) : undefined;
  };
  return { element: h("fieldset", "", h("legend", "", title), controls.map((control) => control.element)), read };
}

/**
 * A choice between schemas, followed by the controls of the chosen one.
 * @param {Json[]} alternatives
 * @param {string} title
 * @param {boolean} required
 * @returns {Control}
 */
function alternativeControl(alternatives, title, required) {
  const labels = alternatives.map((schema, index) => {
    const values = choicesOf(schema)?.map((choice) => choice.label);
    return String(schema?.title ?? values?.join(" / ") ?? schema?.type ?? `Option ${index + 1}`);
  });
  const select = h("select", "", labels.map((label) => h("option", "", label)));
  const controls = alternatives.map((schema) => schemaControl(schema, title, required));
  const chosen = h("div", "", controls[0].element);
  select.addEventListener("change", () => fill(chosen, controls[select.selectedIndex].element));
  return { element: h("div", "stack", field(`${title}: kind`, select), chosen), read: () => controls[select.selectedIndex].read() };
}
