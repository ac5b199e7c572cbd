/**
 * What a row of the benchmark `interfaces` works with: a node, a new topic, and seeded messages.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import type { WalrusClient } from "../../client/mod.ts";
import { runProgram } from "../../tests/processes.ts";
import { SeededRandom } from "../../tests/sim/world/mod.ts";

const MAIN = fileURLToPath(new URL("../../main.ts", import.meta.url));
/** The shell command that runs Walrus. */
export const WALRUS: string = `${Deno.execPath()} run -q -A ${MAIN}`;

/** The number of words in a message of each shape: about 200 bytes, and about 100 KB. */
export const SHAPES = { small: 20, large: 14_000 } as const;
/** The size of a row's messages. */
export type Shape = keyof typeof SHAPES;

/** One run of a row. */
export interface Job {
  readonly address: string;
  readonly client: WalrusClient;
  /** An unused name, and an unused path. */
  readonly topic: string;
  readonly path: string;
  /** JSON messages, and a file that has one of them in each line. */
  readonly values: readonly string[];
  readonly file: string;
  /** Adds a node's process to the measured ones. */
  readonly watch: (pid: number) => void;
  /** Disposed of after the run. */
  readonly stack: AsyncDisposableStack;
}

/**
 * Prepares a job, and returns the work to time. That returns the number of messages or objects that
 * it has handled, or a function that counts them afterwards. It must be that of the job's values.
 */
export type Way = (job: Job) => Promise<() => Promise<number | (() => Promise<number>)>>;

/** A feature, and the ways to use it with equal batching. */
export interface Feature {
  /** The usual number of messages of each shape. */
  readonly counts: Partial<Record<Shape, number>>;
  /** By interface. If the first one's name begins with `kcat`, it is the peer. */
  readonly ways: Readonly<Record<string, Way>>;
}

/** Returns JSON messages with distinct ids. */
export function valuesOf(seed: string, shape: Shape, count: number): string[] {
  const random = new SeededRandom(seed);
  const words = Array.from({ length: 5000 }, () => random.nextU32().toString(36));
  const text = Array.from({ length: 10 * SHAPES.large }, () => words[random.below(5000)]).join(" ");
  return Array.from({ length: count }, (_, id) => {
    const start = random.below(text.length - 7 * SHAPES.large);
    const note = text.slice(start, start + 7 * SHAPES[shape]);
    return JSON.stringify({ id, city: ["Zürich", "東京", "Oslo"][random.below(3)], note });
  });
}

/** Runs a shell command, and returns its output as a number. */
export async function shell(command: string): Promise<number> {
  return Number(await runProgram("bash", ["-o", "pipefail", "-c", command]));
}

/** Calls `work` for each item, with `width` calls in flight. Returns the sum of its results. */
export async function sumOf<Item>(
  items: readonly Item[],
  width: number,
  work: (item: Item, index: number) => Promise<number>,
): Promise<number> {
  const entries = items.entries();
  let sum = 0;
  await Promise.all(Array.from({ length: width }, async () => {
    for (const [index, item] of entries) {
      const count = await work(item, index);
      sum += count;
    }
  }));
  return sum;
}

/** Splits a list into lists of `length`. */
export function chunksOf<Item>(items: readonly Item[], length: number): Item[][] {
  const count = Math.ceil(items.length / length);
  return Array.from({ length: count }, (_, at) => items.slice(at * length, (at + 1) * length));
}
