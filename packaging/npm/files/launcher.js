#!/usr/bin/env node
// The `walrus` command of the npm package. It runs the program in Deno, forwards signals, and exits as the program did.

import { spawn } from "node:child_process";
import { createRequire } from "node:module";
import { constants } from "node:os";
import process from "node:process";
import { isatty } from "node:tty";
import { fileURLToPath } from "node:url";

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

// Without a listener, Node opens a debugger on SIGUSR1. An earlier signal or NODE_OPTIONS may have opened it already.
process.on("SIGUSR1", () => {});
if (process.features.inspector) (await import("node:inspector")).close();

const args = process.argv.slice(2);
const isWindows = process.platform === "win32";
// A node gets its own process group, so that it receives each signal only once. Other commands need the terminal.
const isDetached = args[0] === "serve" && !isWindows;

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => forward(signal));

const deno = findDeno();
const entry = fileURLToPath(new URL("deno_entry.js", import.meta.url));
const inherited = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => isInherited(name)),
);
const child = spawn(deno, ["run", ...FLAGS, V8_FLAGS, entry, ...args], {
  stdio: "inherit",
  detached: isDetached,
  // See cli/process/wrapper_watch.ts.
  env: { ...inherited, DENO_NO_UPDATE_CHECK: "1", WALRUS_LAUNCHER_PID: `${process.pid}` },
});
child.on("error", (error) => fail(`Failed to start ${deno}: ${error.message}`));
child.on("exit", (code, signal) => {
  if (signal !== null) process.removeAllListeners(signal).kill(process.pid, signal);
  process.exit(code ?? 128 + constants.signals[signal]);
});

/** The `deno` command of that package does not forward signals, so run its executable directly. */
function findDeno() {
  try {
    return createRequire(import.meta.url)("deno/install_api.cjs").runInstall();
  } catch (error) {
    fail(
      `The Deno runtime is missing (${error.message.split("\n")[0]}). ` +
        "It is an optional dependency, for macOS and Linux with glibc. " +
        "Run: npm install --include=optional",
    );
  }
}

function fail(message) {
  process.stderr.write(`walrus: ${message}\n`);
  process.exit(1);
}

function isInherited(name) {
  return NETWORK_VARIABLES.includes(name) ||
    !RUNTIME_PREFIXES.some((prefix) => name.startsWith(prefix));
}

function forward(signal) {
  // The console or terminal has already sent the signal to the child.
  if (isWindows || (signal === "SIGINT" && !isDetached && [0, 1, 2].some(isatty))) return;
  child.kill(signal);
}
