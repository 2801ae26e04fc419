// Makes `time.monotonic` and `time.perf_counter` count the time between runs, as in a notebook. The worker's clock stops then.

const CLOCK_MONOTONIC = 1;
const { now: wallTimeMs } = Date;
const workerTimeMs = performance.now.bind(performance);
const lagMs = () => Math.round(wallTimeMs() - workerTimeMs());

/** @type {number | undefined} */
let firstLagMs;
let idleNs = 0n;
let isCurrent = false;

/** The time is measured at the next reading, so that a run without one stays deterministic. */
export function noteIdleTime() {
  isCurrent = false;
}

function measureIdleTime() {
  firstLagMs ??= lagMs();
  const measuredNs = BigInt(lagMs() - firstLagMs) * 1_000_000n;
  // Another node's wall clock can be behind.
  if (measuredNs > idleNs) idleNs = measuredNs;
  isCurrent = true;
}

/** @param {Record<string, any> | undefined} imports @param {() => Bridge.EmscriptenModule | undefined} loadedModule */
export function replaceMonotonicClock(imports, loadedModule) {
  const original = imports?.clock_time_get;
  if (imports === undefined || original === undefined) return;
  /** @param {number} clock @param {bigint} precision @param {number} address */
  const read = (clock, precision, address) => {
    const status = original(clock, precision, address);
    const module = loadedModule();
    if (clock === CLOCK_MONOTONIC && module !== undefined) {
      if (!isCurrent) measureIdleTime();
      module.HEAP64[address >>> 3] += idleNs;
    }
    return status;
  };
  imports.clock_time_get = Object.assign(read, original);
}
