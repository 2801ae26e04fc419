// `node:child_process`. The programs run in the node's command sandbox, on the run's current files.

const { ChildProcess, spawn } = require("internal:child_process/child");
const { exec, execFile } = require("internal:child_process/exec");
const { execFileSync, execSync, spawnSync } = require("internal:child_process/sync");

const { _forkChild, fork } = require("internal:missing")(
  "child_process",
  "_forkChild fork",
  'there is no IPC channel. With --allow-commands, use spawn("node", [file]) and its standard streams',
);

module.exports = { _forkChild, ChildProcess, exec, execFile, execFileSync, execSync, fork, spawn, spawnSync };
