/**
 * A node that runs as a subprocess.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { type NodeMetrics, WalrusClient } from "../../client/mod.ts";
import { readLines } from "../../world/mod.ts";
import {
  type Access,
  FailureError,
  OWNER_SOCKET_NAME,
  ownerAccessOf,
} from "../../cli/common/mod.ts";

/** Options of {@link LocalNode}. */
export interface LocalNodeOptions {
  nodeId: number;
  dataDir: string;
  raftPort: number;
  clientPort: number;
  /** Raft port of a member to join. By default, the node bootstraps a new cluster. */
  joinPort?: number;
  /** The node's network namespace. Default: the host's loopback interface. */
  namespace?: NodeNamespace;
  /** The script to run from source. Default: `main.ts`. */
  script?: string;
  /** The executable to run instead of a script. Default without `script`: `WALRUS_EXECUTABLE`. */
  executable?: string;
  /** Added to this process's environment. */
  environment?: Record<string, string>;
  /** TLS and password for clients of this node. */
  access?: Access;
  /** Called with each log line of the node. */
  onLine?: (line: string) => void;
}

/**
 * A network namespace for a node. The same port on the host's loopback interface forwards to its
 * client port.
 */
export interface NodeNamespace {
  /** The address that the node listens on. */
  host: string;
  /** Address of the member to join. */
  joinHost: string;
  /** Command prefix that runs a program in this namespace. */
  prefix: readonly string[];
}

/** The exit status of a process. */
export interface NodeExit {
  code: number;
  signal: Deno.Signal | null;
}

const POLL_MS = 50;
const POLL_TIMEOUT_MS = 1000;
/** Number of log lines that an error message includes. */
const LAST_LINES_MAX = 5;

interface LaunchOptions {
  program: string;
  args: string[];
  env: Record<string, string>;
}

/**
 * Returns the command that runs from source, or the executable at `path`. An empty `PATH` proves it
 * is standalone.
 */
export function launchOptions(path: string | undefined, script?: string): LaunchOptions {
  if (path) return { program: resolve(path), args: [], env: { PATH: "" } };
  const root = new URL("../../", import.meta.url);
  const main = script ?? fileURLToPath(new URL("main.ts", root));
  // Another checkout may have different dependencies, so prefer its deno.json.
  const beside = resolve(main, "../deno.json");
  const config = existsSync(beside) ? beside : fileURLToPath(new URL("deno.json", root));
  const args = ["run", "-q", "-A", "--config", config, main];
  return { program: Deno.execPath(), args, env: { DENO_NO_UPDATE_CHECK: "1" } };
}

/** Owns one node process, and can restart it with the same id, ports and data directory. */
export class LocalNode {
  readonly options: LocalNodeOptions;
  #child: Deno.ChildProcess | null = null;
  #exit: Promise<NodeExit> = Promise.resolve({ code: 0, signal: null });
  #lastLines: string[] = [];
  /** The last `METRICS` response or error, for diagnostics. */
  #lastResponse = "";

  constructor(options: LocalNodeOptions) {
    this.options = options;
  }

  get clientAddress(): string {
    return `127.0.0.1:${this.options.clientPort}`;
  }

  get isRunning(): boolean {
    return this.#child !== null;
  }

  /** The process id, or `null` if the node is not running. */
  get pid(): number | null {
    return this.#child?.pid ?? null;
  }

  /** Resolves when the current process exits. */
  get exit(): Promise<NodeExit> {
    return this.#exit;
  }

  /** Starts the process. Use `ready()` to wait until it accepts requests. */
  start(): void {
    const { options } = this;
    const executable = options.executable ??
      (options.script === undefined ? Deno.env.get("WALRUS_EXECUTABLE") : undefined);
    const { program, args, env } = launchOptions(executable, options.script);
    args.push("serve", "--node-id", `${options.nodeId}`, "--data-dir", options.dataDir);
    args.push("--raft-port", `${options.raftPort}`, "--client-port", `${options.clientPort}`);
    const { namespace } = options;
    if (namespace) args.push("--raft-host", namespace.host, "--client-host", namespace.host);
    const joinHost = namespace?.joinHost ?? "127.0.0.1";
    if (options.joinPort !== undefined) args.push("--join", `${joinHost}:${options.joinPort}`);
    const [command, ...before] = [...namespace?.prefix ?? [], program];
    const child = new Deno.Command(command!, {
      args: [...before, ...args],
      env: { ...namespace?.prefix ? {} : env, ...options.environment }, // A prefix needs PATH.
      stdin: "null",
      stdout: "null",
      stderr: "piped",
    }).spawn();
    this.#child = child;
    this.#lastLines = [];
    this.#exit = this.#watch(child);
  }

  /**
   * Waits until the node responds and `isReady` returns true.
   * @throws {FailureError} on exit or timeout.
   */
  async ready(options: {
    timeoutMs: number;
    isReady?: (metrics: NodeMetrics) => boolean;
  }): Promise<NodeMetrics> {
    const endMs = performance.now() + options.timeoutMs;
    while (performance.now() < endMs) {
      if (this.#child === null) {
        throw new FailureError(
          `Node ${this.options.nodeId} exited: ${this.#lastLines.join(" | ")}`,
        );
      }
      const metrics = await this.#fetchMetrics();
      if (metrics !== null && (options.isReady?.(metrics) ?? true)) return metrics;
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
    throw new FailureError(
      `Node ${this.options.nodeId} is not ready after ${options.timeoutMs} ms: ` +
        [...this.#lastLines, this.#lastResponse].join(" | "),
    );
  }

  /** Sends a signal. Does nothing if the process has exited. */
  signal(signal: Deno.Signal): void {
    try {
      this.#child?.kill(signal);
    } catch {
      // The process has just exited.
    }
  }

  /** Kills the process, and waits until it exits. */
  async kill(): Promise<void> {
    this.signal("SIGKILL");
    await this.#exit;
  }

  /** Shuts the node down gracefully, or kills it if that takes longer than `timeoutMs`. */
  async stop(options: { timeoutMs: number }): Promise<NodeExit> {
    this.signal("SIGTERM");
    const timer = setTimeout(() => this.signal("SIGKILL"), options.timeoutMs);
    const exit = await this.#exit;
    clearTimeout(timer);
    return exit;
  }

  async #watch(child: Deno.ChildProcess): Promise<NodeExit> {
    const decoder = new TextDecoder();
    for await (const bytes of readLines(child.stderr)) {
      const line = decoder.decode(bytes);
      this.#lastLines.push(line);
      if (this.#lastLines.length > LAST_LINES_MAX) this.#lastLines.shift();
      this.options.onLine?.(line);
    }
    const { code, signal } = await child.status;
    this.#child = null;
    return { code, signal };
  }

  async #fetchMetrics(): Promise<NodeMetrics | null> {
    try {
      const client = await WalrusClient.connect(this.clientAddress, {
        timeoutMs: POLL_TIMEOUT_MS,
        ...ownerOf(this.options.dataDir) ?? this.options.access,
      });
      try {
        const metrics = await client.metrics();
        this.#lastResponse = JSON.stringify(metrics.membership_config);
        return metrics;
      } finally {
        await client.close();
      }
    } catch (error) {
      this.#lastResponse = (error as Error).message;
      return null;
    }
  }
}

/**
 * Returns owner credentials, which work even if users exist. A node with a full disk starts without
 * a token.
 */
function ownerOf(dataDir: string): Access | null {
  // Benchmarks also start older versions, which have no socket.
  if (!existsSync(resolve(dataDir, OWNER_SOCKET_NAME))) return null;
  try {
    const access = ownerAccessOf(dataDir);
    return access.password === "" ? null : access;
  } catch {
    return null;
  }
}
