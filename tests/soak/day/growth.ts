/**
 * Finds the resources of a node that grow steadily.
 *
 * @module
 */

import type { Sample } from "./timeline.ts";

const PARTS = 4;
/**
 * Growth per minute that counts as flat. In its first minutes, the heap of a healthy node gains
 * about 1.5 MiB per minute. The resident size is noisy, but only it shows a leak of native memory.
 */
const PER_MINUTE_MAX = { heapMiB: 2.5, buffersMiB: 2.5, residentMiB: 10, descriptors: 5 } as const;

/**
 * Compares the minimum of each quarter of one node's samples. A resource grows if each minimum
 * exceeds the previous one by more than the limit. A cycle, a single step and a warm-up that ends
 * don't do that.
 */
export function trendsOf(samples: readonly Sample[]): { text: string; isGrowing: boolean }[] {
  const partMinutes = (samples.at(-1)!.timeMs - samples[0]!.timeMs) / 60_000 / PARTS;
  const length = samples.length / PARTS;
  const parts = Array.from(
    { length: PARTS },
    (_, i) => samples.slice(i * length, (i + 1) * length),
  );
  return Object.entries(PER_MINUTE_MAX).map(([name, limit]) => {
    const floors = parts.map((part) =>
      Math.min(...part.map((sample) => sample[name as keyof typeof PER_MINUTE_MAX]))
    );
    return {
      text: `${name} ${floors.map((floor) => Number(floor.toFixed(1))).join(" ")}`,
      isGrowing: floors.slice(1).every((floor, i) => floor - floors[i]! > limit * partMinutes),
    };
  });
}
