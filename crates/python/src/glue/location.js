// Finds the user's Python frames. An interrupt can stop CPython anywhere, so this reads them from memory, as a profiler does.

/** @import { EmscriptenModule, SourceLocation } from "./host.js" */

/** @typedef {{ file: string, line: number, name: string, source: string }} Frame */

const FRAMES_SHOWN_MAX = 20;
const FRAMES_VISITED_MAX = 10000;
const SOURCE_CHARS_MAX = 200;
const USER_FILE = /^(<cell-|\/workspace\/|\/tmp\/|\/mnt\/)/;
/** Indexes into `_Py_DebugOffsets` of CPython 3.14, the table of field offsets that it publishes for debuggers. */
const FIELD = { currentFrame: 26, previousFrame: 32, frameCode: 33, codeFile: 40, codeName: 41, objectType: 51 };

/** The index in `HEAPU32` of a structure's field. @param {EmscriptenModule} module @param {number} address @param {number} field */
const fieldIndex = (module, address, field) => (address + module.HEAPU32[(module.__PyRuntime >>> 2) + 2 * field]) >>> 2;

/** Where the running thread keeps its innermost frame. @param {EmscriptenModule} module */
export const currentFrameIndex = (module) => fieldIndex(module, module._PyThreadState_Get(), FIELD.currentFrame);

export class FrameReader {
  #module;
  #sources;
  #awaitingFrames;

  /**
   * @param {EmscriptenModule} module
   * @param {number} sources The address of the dictionary that maps each cell's name to its lines.
   * @param {() => Frame[]} awaitingFrames Returns the coroutines that the top-level code awaits, innermost first.
   */
  constructor(module, sources, awaitingFrames) {
    this.#module = module;
    this.#sources = sources;
    this.#awaitingFrames = awaitingFrames;
  }

  /**
   * @param {number | undefined} runThread The thread state of the top-level code. Pyodide switches to another while it waits.
   * @returns {SourceLocation | undefined}
   */
  location(runThread) {
    const thread = this.#module._PyThreadState_GetUnchecked();
    let frames = this.#userFrames(thread);
    if (frames.length === 0 && runThread !== undefined && thread !== runThread) {
      // There is no current thread while C code, such as a NumPy loop, has released the GIL.
      const awaiting = thread === 0 ? [] : this.#awaitingFrames().filter((frame) => USER_FILE.test(frame.file));
      frames = [...awaiting, ...this.#userFrames(runThread)];
    }
    if (frames.length === 0) return undefined;
    // The line must refer to the submitted code, which is the outermost cell.
    const cell = frames.findLast((frame) => frame.file.startsWith("<"));
    const { line } = frames.find((frame) => frame.file === cell?.file) ?? frames[0];
    const entries = frames.slice(0, FRAMES_SHOWN_MAX).map((frame) => {
      const source = frame.source.trim().slice(0, SOURCE_CHARS_MAX);
      return `    at ${frame.name} (${frame.file}:${frame.line})${source && `: ${source}`}`;
    });
    return { stack: entries.join("\n"), line };
  }

  /** @param {number} address @param {number} field @returns {number} */
  #read(address, field) {
    return this.#module.HEAPU32[fieldIndex(this.#module, address, field)] ?? 0;
  }

  /** @param {number} address @returns {string} */
  #text(address) {
    const module = this.#module;
    const length = Math.min(module._PyUnicode_GetLength(address), SOURCE_CHARS_MAX);
    // Converting to UTF-8 in C could allocate.
    return String.fromCodePoint(...Array.from({ length }, (_, index) => module._PyUnicode_ReadChar(address, index)));
  }

  /** @param {number} fileAddress @param {number} line */
  #sourceLine(fileAddress, line) {
    const module = this.#module;
    const lines = module._PyDict_GetItemWithError(this.#sources, fileAddress);
    return lines !== 0 && line <= module._PyList_Size(lines) ? this.#text(module._PyList_GetItem(lines, line - 1)) : "";
  }

  /** @param {number} thread @returns {Frame[]} Innermost first. */
  #userFrames(thread) {
    /** @type {Frame[]} */
    const frames = [];
    let frame = thread === 0 ? 0 : this.#read(thread, FIELD.currentFrame);
    for (let count = 0; frame !== 0 && count < FRAMES_VISITED_MAX; count++, frame = this.#read(frame, FIELD.previousFrame)) {
      // The low bits are a tag. A frame that marks a call from C has no code.
      const code = this.#read(frame, FIELD.frameCode) & ~3;
      if (this.#read(code, FIELD.objectType) !== this.#module._PyCode_Type) continue;
      const fileAddress = this.#read(code, FIELD.codeFile);
      const file = this.#text(fileAddress);
      if (!USER_FILE.test(file)) continue;
      const line = this.#module._PyUnstable_InterpreterFrame_GetLine(frame);
      if (line < 1) continue;
      const source = frames.length < FRAMES_SHOWN_MAX ? this.#sourceLine(fileAddress, line) : "";
      frames.push({ file, line, name: this.#text(this.#read(code, FIELD.codeName)), source });
    }
    return frames;
  }
}
