// Makes CPython raise RecursionError before V8's stack overflows, which would be fatal.
//
// WebAssembly code has two stacks. CPython can measure only the C stack in linear memory, but most of each frame is on
// the native stack. So CPython gets a C stack that is small enough to run out first.

/** @import { EmscriptenModule } from "./host.js" */

/** The largest ratio that was measured is 18, for freeing a chain of instances. */
const NATIVE_BYTES_PER_C_BYTE = 24;
/** `Py_tp_dealloc` in CPython's stable ABI. */
const DEALLOC_SLOT = 52;
const PADDING_BYTES = 48;

/** @param {number[]} bytes Fewer than 128. */
const sized = (bytes) => [bytes.length, ...bytes];
/** @param {string} text */
const name = (text) => sized(Array.from(text, (character) => character.charCodeAt(0)));

/** Assembles a module whose export `padded(object)` calls the import `target(object)` with a lower C stack pointer. */
function assemblePaddedCall() {
  const header = [0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0];
  const section = { type: 1, import: 2, function: 3, export: 7, code: 10 };
  const kind = { function: 0, global: 3 };
  const type = { i32: 0x7f, function: 0x60, mutable: 1 };
  const op = { end: 0x0b, call: 0x10, localGet: 0x20, globalGet: 0x23, globalSet: 0x24, const: 0x41, add: 0x6a, sub: 0x6b };
  const movePointer = (/** @type {number} */ operator) => [op.globalGet, 0, op.const, PADDING_BYTES, operator, op.globalSet, 0];
  const target = [...name("env"), ...name("target"), kind.function, 0];
  const pointer = [...name("env"), ...name("pointer"), kind.global, type.i32, type.mutable];
  const body = [0, ...movePointer(op.sub), op.localGet, 0, op.call, 0, ...movePointer(op.add), op.end];
  const parts = [
    header,
    [section.type, ...sized([1, type.function, 1, type.i32, 0])],
    [section.import, ...sized([2, ...target, ...pointer])],
    [section.function, ...sized([1, 0])],
    [section.export, ...sized([1, ...name("padded"), kind.function, 1])],
    [section.code, ...sized([1, ...sized(body)])],
  ];
  return new WebAssembly.Module(new Uint8Array(parts.flat()));
}

/**
 * CPython defers freeing an object when the C stack is nearly full, but freeing a traceback or frame uses no C stack.
 * With a raised recursion limit, a RecursionError holds a chain of millions of them.
 * @param {EmscriptenModule} module
 */
function padDestructors(module) {
  const paddedCall = assemblePaddedCall();
  for (const type of [module._PyTraceBack_Type, module._PyFrame_Type]) {
    const index = module._PyType_GetSlot(type, DEALLOC_SLOT);
    const env = { target: module.wasmTable.get(index), pointer: module.___stack_pointer };
    module.setWasmTableEntry(index, new WebAssembly.Instance(paddedCall, { env }).exports.padded);
  }
}

/** @param {EmscriptenModule} module @param {number} nativeStackBytes */
export function limitRecursion(module, nativeStackBytes) {
  padDestructors(module);
  const allowedBytes = Math.floor(nativeStackBytes / NATIVE_BYTES_PER_C_BYTE);
  const stackEnd = module._emscripten_stack_get_end();
  const { promisingApply, stackSave, _PyThreadState_Get: currentThread, _PyUnstable_ThreadState_SetStackProtection: setLimits } = module;
  // Each call gets a new native stack and may get a new thread state, but shares the C stack with suspended calls.
  module.promisingApply = (/** @type {unknown[]} */ ...values) => {
    const limit = Math.max(stackSave() - allowedBytes, stackEnd);
    setLimits(currentThread(), limit, allowedBytes);
    return promisingApply(...values);
  };
}
