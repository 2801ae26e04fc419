// The edits of Pyodide's minified source. Each must match exactly once.

/** @typedef {[name: string, original: string, replacement: string]} SourceEdit */

/**
 * Pyodide takes any suspended call with the same stack address for the one that resumes, and drops its C stack unsaved
 * (pyodide/pyodide#6421). With these edits, the resuming call leaves the list by identity, and the others are saved.
 * @type {SourceEdit[]}
 */
const STACK_CORRECTIONS = [
  ["evict a stack at the same address", "stackStates.at(-1).stop<stop){", "stackStates.at(-1).stop<=stop){"],
  [
    "resume a stack by identity",
    "restore(){let total=evictStackUpTo(",
    "restore(){stackStates=stackStates.filter(state=>state!==this);let total=evictStackUpTo(",
  ],
  // For `hideEvictedFrames` in loader.js.
  ["use the replaceable StackState", "stackState=new StackState;", "stackState=new Module.StackState;"],
];

/**
 * After loading a library, Emscripten looks for unresolved symbols among all that it has ever seen. It also throws an
 * error, with a stack trace, to classify each exported variable. A package of 80 libraries spent seconds on both.
 * @type {SourceEdit[]}
 */
const LINKER_OPTIMIZATIONS = [
  ["declare the pending symbols", "var GOT={};", "var GOT={};var pendingSymbols=new Map;"],
  ["record a pending symbol", "mutable:true},-1)}", "mutable:true},-1);pendingSymbols.set(symName,rtn)}"],
  [
    "check only the pending symbols",
    "of Object.entries(GOT)){if(entry.value==-1){",
    "of pendingSymbols){if(entry.value!=-1){pendingSymbols.delete(symName)}else{",
  ],
  [
    "relocate exports without stack traces",
    "for(var e in exports){relocated[e]=relocateExport(e,exports[e])}",
    'var {stackTraceLimit}=Error;Reflect.set(Error,"stackTraceLimit",undefined);' +
      "try{for(var e in exports){relocated[e]=relocateExport(e,exports[e])}}" +
      'finally{Reflect.set(Error,"stackTraceLimit",stackTraceLimit)}',
  ],
];

/** @type {SourceEdit[]} */
export const SOURCE_EDITS = [...STACK_CORRECTIONS, ...LINKER_OPTIMIZATIONS, ["return the default export", "export default ", "return "]];

/** Applies all edits to the text of pyodide.asm.mjs. @param {string} source @returns {string} */
export function editSource(source) {
  for (const [name, original, replacement] of SOURCE_EDITS) {
    const parts = source.split(original);
    if (parts.length !== 2) {
      const cause = `the edit "${name}" matches ${parts.length - 1} times instead of once`;
      throw new Error(`pyodide.asm.mjs differs from the supported version: ${cause}; supply an unmodified copy of Pyodide`);
    }
    source = parts.join(replacement);
  }
  return source;
}
