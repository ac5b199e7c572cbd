/**
 * Starts throwaway nodes for tests, on Node.js and Deno. It needs a POSIX shell.
 *
 * @module
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import process from "node:process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { ownUrl } from "../world/own_url.ts";
import { clearTimeout, setTimeout } from "../world/real/timers.ts";

/**
 * A shell script that runs a node until the script's stdin closes, and then deletes the node's
 * files. If the test process is killed, the kernel closes that pipe, so no node is left behind.
 */
const SUPERVISOR = `PATH=$PATH:/usr/bin:/bin
TMPDIR=$(mktemp -d) || exit; export TMPDIR
exec 3<&0
"$@" & node=$!
(read -r _ <&3; kill $node; sleep 10; kill -9 $node) 2>/dev/null &
wait $node 2>/dev/null
rm -rf "$TMPDIR"
kill -9 -$$`;
const SERVE = ["serve", "--dev", "--client-port", "0"];
/** These come last, because the address is read from the log. */
const LOGGING = ["--log-format", "json", "--log-level", "info"];
/** The first start may download the runtime and the dependencies. */
const START_MS_MAX = 180_000;
/** Number of log lines in the error of a failed start. */
const ERROR_LINES = 5;

/** Options of {@link startWalrus}. */
export interface TestNodeOptions {
  /** More flags of `walrus serve --dev`, such as `["--allow-origin", "http://localhost:3000"]`. */
  args?: readonly string[];
  /**
   * Path of the executable. Default: this checkout, the installed server package, or `walrus` in
   * `PATH`.
   */
  executable?: string;
}

/** A running node. `await using` stops it. */
export interface TestNode extends AsyncDisposable {
  /** `HOST:PORT` for `WalrusClient.connect`, Kafka's `bootstrap.servers` and HTTP. */
  readonly address: string;
  /** Stops the node, and deletes its data. */
  stop(): Promise<void>;
}

/**
 * Starts an empty node on free ports, and resolves when it is ready. The first message creates its
 * topic.
 *
 * @throws {Error} with the node's last output, if it doesn't start.
 */
export async function startWalrus(
  { args = [], executable }: TestNodeOptions = {},
): Promise<TestNode> {
  const command = executable === undefined ? findCommand() : [executable];
  // ⛔ The variables of a real deployment must not give this node its bucket, directory or cluster.
  const unset = Object.keys(process.env).filter((name) => /^WALRUS_\w+$/.test(name)).map((name) =>
    `unset ${name}\n`
  );
  // In a process group of its own, the supervisor survives a signal to the test's group.
  const child = spawn("/bin/sh", [
    "-c",
    unset.join("") + SUPERVISOR,
    "sh",
    ...command,
    ...SERVE,
    ...args,
    ...LOGGING,
  ], {
    detached: true,
    stdio: ["pipe", "ignore", "pipe"],
  });
  const closed = once(child, "close");
  const stop = async () => {
    child.stdin.destroy();
    await closed;
  };
  const deadline = setTimeout(() => child.stdin.destroy(), START_MS_MAX);
  const address = await new Promise<string>((resolve, reject) => {
    let lastLines: string[] = [];
    createInterface(child.stderr).on("line", (line) => {
      lastLines = [...lastLines, line].slice(-ERROR_LINES);
      if (line.includes('"message":"Ready')) resolve(JSON.parse(line).clients.split(",")[0]);
    });
    const advice = command[0] === "walrus"
      ? " Install the server's npm package, or pass `executable`."
      : "";
    closed.then(
      () => reject(new Error(`Walrus did not start.${advice}\n${lastLines.join("\n")}`)),
      reject,
    );
  }).catch((error) => stop().then(() => Promise.reject(error))).finally(() =>
    clearTimeout(deadline)
  );
  return { address, stop, [Symbol.asyncDispose]: stop };
}

function findCommand(): string[] {
  const url = ownUrl();
  if (!url.startsWith("file:")) return ["walrus"];
  const isDeno = process.versions.deno !== undefined;
  const runtime = isDeno ? [process.execPath, "run", "-q", "-A"] : [process.execPath];
  const main = fileURLToPath(new URL("../main.ts", url));
  if (isDeno && existsSync(new URL("../raft/mod.ts", url))) return [...runtime, main];
  // An install from Git has the server beside the ES modules, and so above the CommonJS build.
  for (const folder of ["..", "../.."]) {
    const launcher = fileURLToPath(new URL(`${folder}/walrus_server/launcher.js`, url));
    if (existsSync(launcher)) return [...runtime, launcher];
  }
  try {
    return [...runtime, createRequire(url).resolve("@walrus/server/launcher.js")];
  } catch {
    return ["walrus"];
  }
}
