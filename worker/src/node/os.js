// node:os: a plain Linux machine, the same for everybody. It tells nothing of the one that runs the worker.

const { dlopen, errno, priority, signals } = require("internal:os_constants");
const { ROOT } = require("internal:cwd");
const { unavailable } = require("internal:errors");
const { validateInteger } = require("internal:validators");
const { memoryUsage, nowMs } = host;

const MEMORY_BYTES = 2 ** 30;
const USER = { uid: 1000, gid: 1000, username: "node", homedir: ROOT, shell: "/bin/sh" };
const CPU = { model: "CPU", speed: 2000, times: { user: 0, nice: 0, sys: 0, idle: 0, irq: 0 } };

const loopback = {
  cidr: "127.0.0.1/8", address: "127.0.0.1", netmask: "255.0.0.0", family: "IPv4", mac: "00:00:00:00:00:00",
  internal: true,
};
const external = { ...loopback, cidr: "192.0.2.1/24", address: "192.0.2.1", netmask: "255.255.255.0", internal: false };

const functions = {
  arch: () => (host.machine === "aarch64" ? "arm64" : "x64"),
  availableParallelism: () => 1,
  cpus: () => [structuredClone(CPU)],
  endianness: () => "LE",
  freemem: () => Math.max(MEMORY_BYTES - memoryUsage()[0], 0),
  getPriority(pid = 0) {
    validateInteger(pid, "pid");
    return 0;
  },
  homedir: () => ROOT,
  hostname: () => "localhost",
  loadavg: () => [0, 0, 0],
  machine: () => host.machine,
  // nodemailer concludes from this list whether IPv4 works.
  networkInterfaces: () => ({ lo: [{ ...loopback }], ...(internal.features().tcp && { eth0: [{ ...external }] }) }),
  platform: () => "linux",
  release: () => "6.1.0",
  setPriority() {
    throw unavailable("os.setPriority");
  },
  tmpdir: () => "/tmp",
  totalmem: () => MEMORY_BYTES,
  type: () => "Linux",
  uptime: () => Math.floor(nowMs() / 1000),
  userInfo: ({ encoding } = {}) => {
    if (encoding !== "buffer") return { ...USER };
    const bytes = (text) => require("buffer").Buffer.from(text);
    return { ...USER, username: bytes(USER.username), homedir: bytes(USER.homedir), shell: bytes(USER.shell) };
  },
  version: () => "#1 SMP",
};

// Some of them are what they tell, for whoever puts them into a text.
const texts = [
  "arch", "endianness", "homedir", "hostname", "machine", "platform", "release", "tmpdir", "type", "version",
];
for (const name of texts) {
  functions[name][Symbol.toPrimitive] = () => functions[name]();
}

module.exports = {
  ...functions, EOL: "\n", devNull: "/dev/null",
  constants: Object.freeze({ __proto__: null, UV_UDP_REUSEADDR: 4, dlopen, errno, signals, priority }),
};
