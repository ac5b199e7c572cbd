/**
 * Destroys all disks of a real cluster, and runs the commands that restore it.
 *
 * @module
 */

import assert from "node:assert/strict";
import { launchOptions } from "../../tools/local/mod.ts";
import { killAll, type RunningCluster } from "./running_cluster.ts";

/** The result of a command. */
export interface CommandResult {
  code: number;
  out: string;
  error: string;
}

/** Runs `walrus` in a child process. `script` is the `main.ts` of another source tree. */
export async function walrus(
  args: readonly string[],
  environment: Record<string, string> = {},
  { script }: { script?: string } = {},
): Promise<CommandResult> {
  const { args: first, env, program } = launchOptions(Deno.env.get("WALRUS_EXECUTABLE"), script);
  const options = { args: [...first, ...args], env: { ...env, ...environment } };
  const { code, stderr, stdout } = await new Deno.Command(program, options).output();
  const decoder = new TextDecoder();
  return { code, out: decoder.decode(stdout), error: decoder.decode(stderr) };
}

/**
 * Kills all nodes simultaneously, and deletes their data. Returns the time of the kill, in epoch
 * milliseconds.
 */
export async function loseAllDisks({ nodes }: RunningCluster): Promise<number> {
  const lostMs = Date.now();
  await killAll(nodes);
  for (const { options } of nodes) await Deno.remove(options.dataDir, { recursive: true });
  return lostMs;
}

/**
 * Restores the first node with one command. Returns the time of the restore point, in epoch
 * milliseconds.
 */
export async function restoreFirstNode({ nodes }: RunningCluster): Promise<number> {
  const { dataDir, environment = {} } = nodes[0]!.options;
  const from = environment["WALRUS_BUCKET"]!;
  const ran = await walrus(["restore", "--bucket", from, "--data-dir", dataDir], environment);
  assert.equal(ran.code, 0, ran.out + ran.error);
  return Date.parse(/ as of (\S+)/.exec(ran.out)![1]!);
}
