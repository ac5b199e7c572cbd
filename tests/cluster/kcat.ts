/**
 * Runs kcat, a librdkafka client, against local test nodes.
 *
 * @module
 */

import assert from "node:assert/strict";

/** Runs kcat with the given input lines, and returns its output lines. */
export async function kcat(
  port: number,
  args: readonly string[],
  input: readonly string[] = [],
): Promise<string[]> {
  const child = new Deno.Command("kcat", {
    args: ["-b", `127.0.0.1:${port}`, ...args],
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const text = new Blob(input.map((line) => `${line}\n`));
  const [{ stderr, stdout, success }] = await Promise.all([
    child.output(),
    text.stream().pipeTo(child.stdin),
  ]);
  const decoder = new TextDecoder();
  assert.ok(success, decoder.decode(stderr));
  return decoder.decode(stdout).split("\n").slice(0, -1);
}
