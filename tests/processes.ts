/**
 * Runs other programs and servers, for tests and benchmarks.
 *
 * @module
 */

import { setTimeout } from "node:timers/promises";

const POLL_MS = 50;
const START_MS_MAX = 120_000;

/** Runs a program and returns its output. @throws with the end of its stderr if it fails. */
export async function runProgram(
  command: string,
  args: string[],
  env: Record<string, string> = {},
): Promise<string> {
  let output: Deno.CommandOutput;
  try {
    output = await new Deno.Command(command, { args, env }).output();
  } catch (error) {
    throw error instanceof Deno.errors.NotFound ? new Error(`${command} was not found`) : error;
  }
  const { success, stdout, stderr } = output;
  if (!success) throw new Error(new TextDecoder().decode(stderr).trim().slice(-300));
  return new TextDecoder().decode(stdout);
}

/** A process that listens on a loopback port. */
export interface ServerProcess {
  readonly pid: number;
  /** Sends the signal unless the process has exited, and waits for its exit. */
  kill(signal: Deno.Signal): Promise<void>;
}

/** Starts a server, and waits until it listens. @throws {Error} if it exits, or on timeout. */
export async function startServer(
  [command, ...args]: readonly string[],
  port: number,
): Promise<ServerProcess> {
  const child = new Deno.Command(command!, { args, stdin: "null", stdout: "null" }).spawn();
  let isRunning = true;
  const ended = child.status.then(() => isRunning = false);
  const kill = async (signal: Deno.Signal) => {
    if (isRunning) child.kill(signal);
    await ended;
  };
  for (let waitedMs = 0; isRunning && waitedMs < START_MS_MAX; waitedMs += POLL_MS) {
    if (await takesConnections(port)) return { pid: child.pid, kill };
    await setTimeout(POLL_MS);
  }
  await kill("SIGKILL");
  throw new Error(`${command} is not listening on port ${port} (${args.join(" ")}).`);
}

async function takesConnections(port: number): Promise<boolean> {
  try {
    (await Deno.connect({ hostname: "127.0.0.1", port })).close();
    return true;
  } catch {
    return false;
  }
}
