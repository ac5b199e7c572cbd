/**
 * A node as a separate process on this machine.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { type NodeMetrics, WalrusClient } from "../../client/mod.ts";
import { readLines } from "../../world/mod.ts";
import { type Access, FailureError, hasOwnerSocket, ownerAccessOf } from "../../cli/common/mod.ts";

/** Options of {@link LocalNode}. */
export interface LocalNodeOptions {
  nodeId: number;
  dataDir: string;
  raftPort: number;
  clientPort: number;
  /** Raft port of a member to join. Default: the node starts a new cluster. */
  joinPort?: number;
  /** The node's network. Default: this machine's loopback. */
  place?: NodeNamespace;
  /** The script to run from source. Default: `main.ts`. */
  script?: string;
  /** Added to this process's environment. */
  environment?: Record<string, string>;
  /** TLS and password for clients of this node. */
  access?: Access;
  /** Called with each log line of the node. */
  onLine?: (line: string) => void;
}

/** A separate network for a node. Its client port is forwarded from the same port of the loopback. */
export interface NodeNamespace {
  /** The address that the node listens on. */
  host: string;
  /** Address of the member to join. */
  joinHost: string;
  /** Words that precede a command to run it in this network. */
  prefix: readonly string[];
}

/** How a process ended. */
export interface NodeExit {
  code: number;
  signal: Deno.Signal | null;
}

const POLL_MS = 50;
const POLL_TIMEOUT_MS = 1000;
/** Log lines that an error message quotes. */
const LAST_LINES_MAX = 5;

interface LaunchOptions {
  program: string;
  args: string[];
  env: Record<string, string>;
}

/** Runs from source with this Deno, or runs the executable at `path`, with an empty `PATH` to show that it needs none. */
export function launchOptions(path: string | undefined, script?: string): LaunchOptions {
  if (path) return { program: resolve(path), args: [], env: { PATH: "" } };
  const root = new URL("../../", import.meta.url);
  const main = script ?? fileURLToPath(new URL("main.ts", root));
  // Another version of the source may have other dependencies.
  const beside = resolve(main, "../deno.json");
  const config = existsSync(beside) ? beside : fileURLToPath(new URL("deno.json", root));
  const args = ["run", "-q", "-A", "--config", config, main];
  return { program: Deno.execPath(), args, env: { DENO_NO_UPDATE_CHECK: "1" } };
}

/** A node that can be started again and again, with the same id, ports and data. */
export class LocalNode {
  readonly options: LocalNodeOptions;
  #child: Deno.ChildProcess | null = null;
  #exit: Promise<NodeExit> = Promise.resolve({ code: 0, signal: null });
  #lastLines: string[] = [];
  /** The last answer to `METRICS`, or the error instead. */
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

  /** Id of the process; `null` while none runs. */
  get pid(): number | null {
    return this.#child?.pid ?? null;
  }

  /** Resolves when the running process has ended. */
  get exit(): Promise<NodeExit> {
    return this.#exit;
  }

  /** Starts the process. Use `ready()` to wait until it serves. */
  start(): void {
    const { options } = this;
    const { program, args, env } = launchOptions(Deno.env.get("WALRUS_EXECUTABLE"), options.script);
    args.push("serve", "--node-id", `${options.nodeId}`, "--data-dir", options.dataDir);
    args.push("--raft-port", `${options.raftPort}`, "--client-port", `${options.clientPort}`);
    const { place } = options;
    if (place) args.push("--raft-host", place.host, "--client-host", place.host);
    const joinHost = place?.joinHost ?? "127.0.0.1";
    if (options.joinPort !== undefined) args.push("--join", `${joinHost}:${options.joinPort}`);
    const [command, ...before] = [...place?.prefix ?? [], program];
    const child = new Deno.Command(command!, {
      args: [...before, ...args],
      env: { ...place?.prefix ? {} : env, ...options.environment }, // A prefix needs PATH.
      stdin: "null",
      stdout: "null",
      stderr: "piped",
    }).spawn();
    this.#child = child;
    this.#lastLines = [];
    this.#exit = this.#watch(child);
  }

  /** Waits until the node answers and `isReady` returns true. @throws {FailureError} if the node ends or takes too long. */
  async ready(options: {
    timeoutMs: number;
    isReady?: (metrics: NodeMetrics) => boolean;
  }): Promise<NodeMetrics> {
    const endMs = performance.now() + options.timeoutMs;
    while (performance.now() < endMs) {
      if (this.#child === null) {
        throw new FailureError(`Node ${this.options.nodeId} ended: ${this.#lastLines.join(" | ")}`);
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

  /** Sends a signal. Does nothing if the process has ended. */
  signal(signal: Deno.Signal): void {
    try {
      this.#child?.kill(signal);
    } catch {
      // It has just ended.
    }
  }

  /** Kills the process, and waits until it has ended. */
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

/** Gets in although there may be users. A node whose disk is full starts without a token. */
function ownerOf(dataDir: string): Access | null {
  // Benchmarks also start older versions, which have no socket.
  if (!hasOwnerSocket(dataDir)) return null;
  try {
    const access = ownerAccessOf(dataDir);
    return access.password === "" ? null : access;
  } catch {
    return null;
  }
}
