// Compares a package's export with that of a new import, to find the plugins and settings that the session has applied.

import { isObject, sourceOf } from "./common.js";

/**
 * Each own property: a function as the length of its text, a primitive in an array, and a plain object as its shape.
 * @typedef {[string, number | [unknown] | Shape | null][]} Properties
 * @typedef {{ properties: Properties }} Shape
 */

/** Settings are found this far below an export, as in `defaults.headers.common`. */
const SETTINGS_DEPTH_MAX = 4;
/** A larger object is a table or a cache. */
const SETTINGS_KEYS_MAX = 100;

/** @param {any} value */
const isPlain = (value) => typeof value === "object" && value !== null && !Object.getPrototypeOf(Object.getPrototypeOf(value) ?? {});

/** @param {object} holder @param {number} [depth] @returns {Shape} */
export function shapeOf(holder, depth = 0) {
  /** @type {Properties} */
  const properties = Object.entries(Object.getOwnPropertyDescriptors(holder)).map(([key, { value }]) => {
    if (typeof value === "function") return [key, sourceOf(value).length];
    if (["string", "boolean"].includes(typeof value) || Number.isFinite(value)) return [key, [value]];
    const isPrototype = depth === 0 && key === "prototype" && isObject(value);
    const isSettings = depth < SETTINGS_DEPTH_MAX && isPlain(value) && Object.keys(value).length <= SETTINGS_KEYS_MAX;
    return [key, isPrototype || isSettings ? shapeOf(value, depth + 1) : null];
  });
  return { properties };
}

/**
 * Repeats the settings. Returns false if a function or a mark was added or replaced, as plugins do.
 * @param {any} holder
 * @param {Shape} shape
 * @param {boolean} [isStrict] False for nested objects, which may be caches.
 * @returns {boolean}
 */
export function matchShape(holder, { properties }, isStrict = true) {
  return properties.every(([key, expected]) => {
    const descriptor = Object.getOwnPropertyDescriptor(holder, key);
    // A lazy getter may have replaced itself in the old heap.
    if (expected === null || descriptor?.get || (!descriptor && key in holder && typeof expected !== "number")) return true;
    const value = descriptor?.value;
    if (typeof expected === "number") return !isStrict || (typeof value === "function" && sourceOf(value).length === expected);
    if (!Array.isArray(expected)) return !isObject(value) || matchShape(value, expected, isStrict && key === "prototype");
    if (value === expected[0]) return true;
    return (descriptor || !isStrict ? Reflect.set(holder, key, expected[0]) : false) || !isStrict;
  });
}
