/**
 * Runs a command whose output a test reads while it is running.
 *
 * @module
 */

import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { launchOptions } from "../../tools/local/local_node.ts";

/** Starts `walrus`. `text` accumulates its output and its errors. */
export function startCommand(
  words: string,
  env: Record<string, string>,
): { child: ChildProcessWithoutNullStreams; text: string; code: Promise<number> } {
  const { args, program } = launchOptions(undefined);
  const child = spawn(program, [...args, ...words.split(" ")], {
    env: { ...Deno.env.toObject(), ...env },
  });
  const run = { child, text: "", code: once(child, "close").then(([code]) => code) };
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => run.text += text);
  return run;
}
