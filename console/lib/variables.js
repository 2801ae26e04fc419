// Derives a variable's type and length from its printed text, which is all that an engine reports.

import { parsePrinted } from "./console-text.js";
import { formatCount, plural } from "./format.js";

const FUNCTION_SOURCE = /^(?:async\s*)?(?:function\b|\([\s\S]*=>|\*|[\w$]+\s*=>|[\w$]+\s*\((?!\d)[^)]*\)\s*\{)/;
const PRINTED_FUNCTION = /^(?:<ref \*\d+> )?\[(?:\w*Function\b|class |Getter)/;
/** An object with fewer functions than this is not taken for a module. */
const MODULE_FUNCTIONS_MIN = 3;

/**
 * Counts a container's items, including those that the text abbreviates.
 * @param {string[]} items
 */
function countItems(items) {
  return items.reduce((sum, item) => sum + Number(/^(?:\.{3} |<)(\d+) (?:more|empty) /.exec(item)?.[1] ?? 1), 0);
}

/**
 * `type` is absent if the text says as much. A default import is a plain object, so it is recognized by its functions.
 * @param {string} text
 * @returns {{ isCode: boolean, type?: string }}
 */
export function describeVariable(text) {
  if (/^(?:<ref \*\d+> )?\[Module\b/.test(text)) return { isCode: true, type: "module" };
  const [, pythonKind] = /^<(?:built-in )?(module|class|function) /.exec(text) ?? [];
  if (pythonKind || /^(?:@|(?:async )?def )/.test(text)) return { isCode: true, type: pythonKind ?? "function" };
  const [, shape] = /\n\[(\d+ rows x \d+ columns)\]$/.exec(text) ?? [];
  if (shape) return { isCode: false, type: `DataFrame, ${shape}` };
  if (/\n(?:.*, )?dtype: .+$/.test(text)) return { isCode: false, type: "Series" };
  // The titles of its columns are indented by the width of the index.
  if (/^ {2,}\S.*\n/.test(text)) return { isCode: false, type: "DataFrame" };
  if (/^class\b/.test(text)) return { isCode: true, type: "class" };
  if (FUNCTION_SOURCE.test(text)) return { isCode: true, type: "function" };
  const [, bytes, moreBytes = 0] = /^<Buffer((?: [0-9a-f]{2})+)(?: \.{3} (\d+))?/.exec(text) ?? [];
  if (bytes) return { isCode: false, type: `Buffer(${formatCount(bytes.length / 3 + Number(moreBytes))})` };
  const [, collection, size] = /^([\w$]+)\((\d+)\) /.exec(text) ?? [];
  if (collection) return { isCode: false, type: `${collection}(${formatCount(Number(size))})` };

  const value = parsePrinted(text);
  const items = value?.entries?.map(([, child]) => child.text);
  if (!value || !items) return { isCode: false };
  if (text.endsWith("]")) {
    const elements = items.filter((item) => !/^[a-z_$][\w$]*: /.test(item));
    return { isCode: false, type: `Array(${formatCount(countItems(elements))})` };
  }
  const functions = items.filter((item) => PRINTED_FUNCTION.test(item)).length;
  if (functions >= Math.max(MODULE_FUNCTIONS_MIN, items.length / 3)) return { isCode: true, type: plural(functions, "function") };
  return { isCode: false, type: value.label.replace(/^<ref \*\d+> ?/, "") || `Object, ${plural(countItems(items), "key")}` };
}
