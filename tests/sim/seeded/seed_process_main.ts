/**
 * The program of a `SeedProcess`. It reads one request per line, and prints one result per line,
 * both as JSON.
 *
 * @module
 */

// deno-lint-ignore-file no-console
import { stdin } from "node:process";
import { createInterface } from "node:readline";
import { simulate } from "./simulation.ts";

for await (const line of createInterface({ input: stdin })) {
  const result = await simulate(JSON.parse(line));
  console.log(JSON.stringify({ ...result, lines: [] }));
}
