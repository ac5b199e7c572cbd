#!/usr/bin/env node
// The `walrus` command of the npm package. It runs the program in Deno, forwards signals, and exits as the program did.

import { execFile, spawn } from "node:child_process";
import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { constants } from "node:os";
import process from "node:process";
import { isatty } from "node:tty";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

/** These flags make Deno ignore the configuration of the user's project. */
const FLAGS = ["--quiet", "--allow-all", "--no-config", "--no-lock", "--no-remote", "--no-npm"];
/** See cli/process/v8_flags.ts. */
const V8_FLAGS = "--v8-flags=--no-memory-reducer,--initial-old-space-size=128";
/** Deno must not read variables that are meant for other programs. See packaging/launcher/launcher.c. */
const RUNTIME_PREFIXES = ["DENO_", "NODE_", "OTEL_"];
const NETWORK_VARIABLES = [
  "DENO_CERT",
  "DENO_TLS_CA_STORE",
  "NODE_EXTRA_CA_CERTS",
  "NODE_USE_ENV_PROXY",
  "NODE_USE_SYSTEM_CA",
];
const POLL_MS = 200;

// Without a listener, Node opens a debugger on SIGUSR1. An earlier signal or NODE_OPTIONS may have opened it already.
process.on("SIGUSR1", () => {});
if (process.features.inspector) (await import("node:inspector")).close();

const args = process.argv.slice(2);
const isWindows = process.platform === "win32";
// A node gets its own process group, so that it receives each signal only once. Other commands need the terminal.
const isDetached = args[0] === "serve" && !isWindows;
let isStopping = false;

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => forward(signal));

// The `deno` command of that package does not forward signals, so run its executable directly.
const deno = createRequire(import.meta.url)("deno/install_api.cjs").runInstall();
const entry = fileURLToPath(new URL("deno_entry.js", import.meta.url));
const inherited = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => isInherited(name)),
);
const child = spawn(deno, ["run", ...FLAGS, V8_FLAGS, entry, ...args], {
  stdio: "inherit",
  detached: isDetached,
  env: { ...inherited, DENO_NO_UPDATE_CHECK: "1", WALRUS_LAUNCHER_PID: `${process.pid}` },
});
child.on("error", (error) => {
  process.stderr.write(`walrus: Failed to start ${deno}: ${error.message}\n`);
  process.exit(1);
});
child.on("exit", (code, signal) => {
  if (signal !== null) process.removeAllListeners(signal).kill(process.pid, signal);
  process.exit(code ?? 128 + constants.signals[signal]);
});
const { npm_lifecycle_event: event, npm_lifecycle_script: script = "" } = process.env;
if (event === "npx" && /^["']?walrus\b/.test(script) && !isWindows) stopWithNpx();

function isInherited(name) {
  return NETWORK_VARIABLES.includes(name) ||
    !RUNTIME_PREFIXES.some((prefix) => name.startsWith(prefix));
}

function forward(signal) {
  // The console or terminal has already sent the signal to the child.
  if (isWindows || (signal === "SIGINT" && !isDetached && [0, 1, 2].some(isatty))) return;
  isStopping ||= signal !== "SIGHUP";
  child.kill(signal);
}

/** npx runs this script through `sh -c`. Some shells stay in between, forward no signals, and outlive npx. */
async function stopWithNpx() {
  const parents = new Map([[process.pid, `${process.ppid}`]]);
  const parent = await describe(process.ppid);
  if (parent?.name.endsWith("sh")) parents.set(process.ppid, parent.ppid);
  setInterval(async () => {
    for (const [pid, ppid] of parents) {
      const current = await describe(pid);
      if (current !== null && current.ppid !== ppid && !isStopping) forward("SIGTERM");
    }
  }, POLL_MS);
}

/** Returns the name and parent of a process, or `null` if they are unavailable. */
async function describe(pid) {
  try {
    if (process.platform === "linux") {
      const stat = await readFile(`/proc/${pid}/stat`, "utf8");
      return /\((?<name>.*)\) . (?<ppid>\d+)/.exec(stat).groups;
    }
    const { stdout } = await promisify(execFile)("ps", ["-o", "ppid=", "-o", "comm=", `${pid}`]);
    return /(?<ppid>\d+) +(?<name>.*)/.exec(stdout).groups;
  } catch {
    return null;
  }
}
