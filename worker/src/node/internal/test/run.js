// `run`: runs test files one after another, and streams their results.

const { codes: { ERR_INVALID_ARG_TYPE, ERR_INVALID_ARG_VALUE }, unavailable } = require("internal:errors");
const { importFile } = require("internal:modules/load");
const { addressOf } = require("internal:modules/files");
const records = require("internal:modules/records");
const { nextTurn } = require("internal:test/clock");
const { findTestFiles } = require("internal:test/discovery");
const { TestFailure } = require("internal:test/failure");
const { Harness } = require("internal:test/harness");
const { FileExit, FileSandbox } = require("internal:test/isolation");
const { parseConcurrency, parseLimits } = require("internal:test/options");
const { createConsoleReporter, failureOf } = require("internal:test/reporters/console");
const { Root } = require("internal:test/root");
const { interrupt, owners, runStep, supervise, unsupervise } = require("internal:test/steps");
const { TestsStream } = require("internal:test/tests_stream");
const {
  validateBoolean, validateFunction, validateInteger, validateObject, validateOneOf, validateString, validateStringArray,
} = require("internal:validators");
const { resolve } = require("node:path");
const process = require("node:process");
const { types } = require("node:util");

/** Options that would silently give a wrong impression if they were ignored. */
const UNSUPPORTED_OPTIONS = ["coverage", "watch", "globalSetupPath", "rerunFailuresFilePath"];
const UNSUPPORTED_FLAGS = /^(?:-r|-C|--(?:require|import|(?:experimental-)?loader|conditions|env-file.*?|test-(?!update-snapshots)[^=]*))(?:=|$)/;

/** Accepts regular expressions, and strings such as `name` or `/name/i`. @param {unknown} value @param {string} name */
const parsePatterns = (value, name) => [value ?? []].flat().map((pattern) => {
  if (types.isRegExp(pattern)) return pattern;
  if (typeof pattern !== "string") throw new ERR_INVALID_ARG_TYPE(name, ["string", "RegExp"], pattern);
  const [, source = pattern, flags = ""] = /^\/(.*)\/([a-z]*)$/.exec(pattern) ?? [];
  return new RegExp(source, flags);
});

/** The files to run, as the caller named them. @param {any} options @param {string} cwd @returns {string[]} */
const selectFiles = ({ files, globPatterns, shard }, cwd) => {
  if (files !== undefined) validateStringArray(files, "options.files");
  if (globPatterns !== undefined) validateStringArray(globPatterns, "options.globPatterns");
  if (files !== undefined && globPatterns?.length > 0) {
    throw new ERR_INVALID_ARG_VALUE("options.globPatterns", globPatterns, "cannot be used with 'options.files'");
  }
  const all = [...(files ?? findTestFiles(cwd, globPatterns?.length > 0 ? globPatterns : undefined))];
  if (shard === undefined || shard === null) return all;
  validateInteger(shard.total, "options.shard.total", 1);
  validateInteger(shard.index, "options.shard.index", 1, shard.total);
  return all.filter((_file, index) => index % shard.total === shard.index - 1);
};

/** @param {any} options */
const parseOptions = (options) => {
  validateObject(options, "options");
  const { argv = [], cwd = ".", env, execArgv = [], isolation = "process", only = false, setup } = options;
  validateStringArray(argv, "options.argv");
  validateString(cwd, "options.cwd");
  if (env !== undefined) validateObject(env, "options.env");
  validateStringArray(execArgv, "options.execArgv");
  const flag = execArgv.find((/** @type {string} */ word) => UNSUPPORTED_FLAGS.test(word));
  if (flag !== undefined) throw unavailable(`The flag ${flag} in execArgv`, "use the options of run, or import the module in the test file");
  validateOneOf(isolation, "options.isolation", ["process", "none"]);
  validateBoolean(only, "options.only");
  if (setup !== undefined) validateFunction(setup, "options.setup");
  parseConcurrency(options.concurrency);
  for (const name of UNSUPPORTED_OPTIONS) {
    if (options[name]) throw new ERR_INVALID_ARG_VALUE(`options.${name}`, options[name], "is not supported in this sandbox");
  }
  const { signal, timeout } = parseLimits(options);
  const settings = {
    honorsOnly: only || isolation === "none",
    namePatterns: parsePatterns(options.testNamePatterns, "options.testNamePatterns"),
    skipPatterns: parsePatterns(options.testSkipPatterns, "options.testSkipPatterns"),
    timeout,
    updatesSnapshots: execArgv.includes("--test-update-snapshots"),
  };
  const files = selectFiles(options, resolve(cwd));
  return { argv, cwd: resolve(cwd), env, files, isolation, only, settings, setup, signal };
};

/** Files share the module cache and the globals, so each call of `run` waits for the previous one. */
let previousRun = Promise.resolve();

class FileRunner {
  #options;
  #harness;
  /** @type {import("./isolation").FileSandbox | undefined} */
  #sandbox;
  /** Set if no code looks at the stream. @type {((event: import("./harness").TestEvent) => void) | undefined} */
  #print;
  stream = new TestsStream(() => ({ success: this.#harness.total.success, ...this.#harness.total.counts }));

  /** @param {ReturnType<typeof parseOptions>} options */
  constructor(options) {
    this.#options = options;
    this.#harness = new Harness(options.settings, (/** @type {import("./harness").TestEvent} */ event) => {
      this.#print?.(event);
      this.stream.publish(event);
    });
    supervise(this.#harness);
    internal.onRunEnd(() => {
      this.#harness.isFinished = true;
      unsupervise(this.#harness);
      this.#sandbox?.dispose();
      previousRun = Promise.resolve();
    });
  }

  async run() {
    const { cwd, files, setup } = this.#options;
    await setup?.(this.stream);
    await nextTurn();
    if (!this.stream.isObserved) this.#print = createConsoleReporter();
    for (const name of files) await this.#runFile(name, resolve(cwd, name));
    const summary = this.#harness.finish();
    unsupervise(this.#harness);
    this.stream.push(null);
    // Nothing else would tell a caller who ignores the stream that its tests failed, or that there were none.
    internal.beforeRunEnd(() => {
      if (this.#print === undefined || this.stream.isObserved) return;
      const hint = "name them like *.test.js, put them in a directory test/, or pass run({ files })";
      const failure = files.length === 0 ? new Error(`No test files were found in ${cwd}: ${hint}`) : failureOf(summary);
      if (failure !== undefined) host.reportError(failure);
    });
  }

  /** @param {string} name @param {string} file */
  async #runFile(name, file) {
    const { isolation, only, signal } = this.#options;
    const root = new Root(this.#harness, file);
    root.runsOnly = only;
    const abort = () => {
      root.fail(signal.reason, "testAborted");
      interrupt(root, root.error);
    };
    signal?.addEventListener("abort", abort);
    const loadFailure = await this.#attempt(root, async () => {
      const address = internal.modules.resolve(addressOf(file), false);
      if (isolation === "process") this.#sandbox = new FileSandbox(file, this.#options);
      else if (records.get(address)?.isDone) records.forget(records.get(address));
      await importFile(address);
      await nextTurn();
    });
    // Without a test's name to go by, the kind of error matters.
    if (loadFailure?.cause instanceof Error) loadFailure.message = String(loadFailure.cause);
    const hasHooks = root.hooks.before.length + root.hooks.after.length > 0;
    await root.runToEnd(name);
    signal?.removeEventListener("abort", abort);
    const failure = loadFailure ?? (await this.#attempt(root, () => this.#sandbox?.exit()));
    root.isClosed = true;
    this.#sandbox?.dispose();
    this.#sandbox = undefined;
    // A file without tests is a test itself.
    if (failure !== undefined || (root.children.length === 0 && !hasHooks)) {
      this.#harness.reportResult(name, root.location, failure);
    }
    this.#harness.finishFile(file);
  }

  /** Returns the failure, if any. @param {import("./test_case").TestCase} root @param {() => unknown} work */
  async #attempt(root, work) {
    try {
      await runStep(root, { signal: this.#options.signal }, work);
      return undefined;
    } catch (error) {
      const failure = TestFailure.from(error, "testCodeFailure");
      return failure.cause instanceof FileExit && failure.cause.exitCode === 0 ? undefined : failure;
    }
  }
}

/** Whether the caller is a file that `run` has loaded. */
const isInTestFile = () => {
  let test = owners.getStore();
  while (test?.parent !== undefined) test = test.parent;
  return test?.filePath !== undefined && !test.harness.isFinished;
};

const run = (options = {}) => {
  const parsed = parseOptions(options);
  if (isInTestFile()) {
    process.emitWarning("node:test run() is being called recursively within a test file. skipping running files.");
    const stream = new TestsStream(() => ({}));
    stream.push(null);
    return stream;
  }
  const runner = new FileRunner(parsed);
  previousRun = previousRun.then(() => runner.run()).catch(host.reportError);
  return runner.stream;
};

module.exports = { run };
