// node:worker_threads: the main thread, which is the only one.

const environment = new Map();

module.exports = {
  ...require("internal:missing")("worker_threads", "Worker moveMessagePortToContext postMessageToThread receiveMessageOnPort",
    `there is one thread. Call the code directly, or ${require("internal:packages/alternatives").USE_A_COMMAND}`),
  BroadcastChannel: globalThis.BroadcastChannel, MessageChannel, MessagePort, SHARE_ENV: Symbol("SHARE_ENV"),
  isMainThread: true,
  isInternalThread: false, parentPort: null, resourceLimits: {}, threadId: 0, threadName: "", workerData: null,
  getEnvironmentData: (key) => environment.get(key),
  setEnvironmentData: (key, value) => void (
    value === undefined ? environment.delete(key) : environment.set(key, value)
  ),
  isMarkedAsUntransferable: () => false, markAsUntransferable() {}, markAsUncloneable() {},
};
