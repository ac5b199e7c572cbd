/**
 * Starts a server process in its own temporary directory.
 *
 * @module
 */

import { sleep } from "../../../world/mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { cpuTimeUsOf } from "../../../tests/process_usage.ts";

/** A running server. */
export interface Server {
  /** Shown in the table header. */
  version: string;
  /** The loopback ports on which it accepts requests. */
  ports: number[];
  /** The ids of its processes. */
  pids: number[];
  /** Path of the CA certificate, if the server requires TLS. */
  authority?: string | undefined;
  /** Returns the number of whole-heap garbage collections in all its processes so far. */
  fullCollections?(): number;
  stop(): Promise<void>;
}

/** A process to start. */
export interface ProcessPlan {
  command: string;
  args: string[];
  env?: Record<string, string>;
  version: string;
  port: number;
  /** The data directory, which is removed when the server stops. */
  folder: string;
}

const POLL_MS = 50;
const START_SECONDS_MAX = 60;

/** Starts a server, and waits until its port accepts connections. @throws {Error} on timeout. */
export async function startProcess(plan: ProcessPlan): Promise<Server> {
  const { command, args, port, folder } = plan;
  const stdio = { stdin: "null", stdout: "null", stderr: "null" } as const;
  const child = new Deno.Command(command, { args, env: plan.env ?? {}, ...stdio }).spawn();
  let isRunning = true;
  const ended = child.status.then(() => isRunning = false);
  const stop = async () => {
    if (isRunning) child.kill("SIGKILL");
    await ended;
    await Deno.remove(folder, { recursive: true });
  };
  for (let waitedMs = 0; isRunning && waitedMs < START_SECONDS_MAX * 1000; waitedMs += POLL_MS) {
    if (await takesConnections(port)) {
      return { version: plan.version, ports: [port], pids: [child.pid], stop };
    }
    await sleep(new RealClock(), POLL_MS);
  }
  await stop();
  throw new Error(`${command} is not listening on port ${port} (${args.join(" ")}).`);
}

/** Returns the CPU time that the server has used since it started, in microseconds. */
export function processorUs({ pids }: Server): number {
  return pids.reduce((sum, pid) => sum + cpuTimeUsOf(pid), 0);
}

async function takesConnections(port: number): Promise<boolean> {
  try {
    (await Deno.connect({ hostname: "127.0.0.1", port })).close();
    return true;
  } catch {
    return false;
  }
}
