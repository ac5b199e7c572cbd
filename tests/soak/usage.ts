/**
 * Samples the resources that a cluster uses, and finds those that keep growing.
 *
 * @module
 */

import type { LocalNode } from "../../tools/local/mod.ts";
import { memoryMiB } from "../cluster/mod.ts";

/**
 * Growth of the last quarter of the run over the highest earlier one that counts as flat. Values
 * vary with leadership, and resident memory falls and rises in cycles of minutes.
 */
const GROWTH_MAX = 1.1;
/** Absolute growth that counts as flat, in the unit of any series. */
const NOISE = 5;
const REPORTED_PARTS = 8;

/** Owns one series of samples for each resource. */
export class Usage {
  readonly #series: Map<string, number[]> = new Map();

  /**
   * Adds one sample to each series. Only the first node's process counts, because the others
   * restart. The bucket doesn't count, because its garbage collection runs once a day.
   */
  async sample(nodes: readonly LocalNode[]): Promise<void> {
    await this.#sampleProcess("node 1", nodes[0]!);
    for (const { options: { dataDir, nodeId } } of nodes) {
      this.#add(`node ${nodeId} disk, MiB`, await diskMiB(dataDir));
    }
  }

  /** Adds one sample of a running node's memory and descriptors. */
  async #sampleProcess(name: string, node: LocalNode): Promise<void> {
    this.#add(`${name} memory, MiB`, await memoryMiB(node, "VmRSS"));
    this.#add(`${name} descriptors`, [...Deno.readDirSync(`/proc/${node.pid}/fd`)].length);
  }

  #add(name: string, value: number): void {
    this.#series.getOrInsert(name, []).push(value);
  }

  /** Returns each series as text, with the median of each eighth of the run. */
  report(): { text: string; isFlat: boolean }[] {
    return [...this.#series].map(([name, values]) => {
      const quarters = medians(values, 4);
      const last = quarters.pop()!;
      const earlier = Math.max(...quarters);
      return {
        text: `${name}: ${medians(values, REPORTED_PARTS).map(Math.round).join(" ")}`,
        isFlat: last <= Math.max(GROWTH_MAX * earlier, earlier + NOISE),
      };
    });
  }
}

function medians(values: readonly number[], parts: number): number[] {
  return Array.from({ length: parts }, (_, i) => {
    const part = values.slice(i * values.length / parts, (i + 1) * values.length / parts);
    return part.sort((a, b) => a - b)[part.length >> 1]!;
  });
}

/** Ignores the exit code, because files are deleted while `du` runs. */
async function diskMiB(folder: string): Promise<number> {
  const { stdout } = await new Deno.Command("du", { args: ["-sm", folder] }).output();
  return parseInt(new TextDecoder().decode(stdout));
}
