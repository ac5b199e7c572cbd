/**
 * Keeps `walrus cli` small while it streams messages. It often runs in a node's container, and V8
 * would let its garbage grow to 200 MiB.
 *
 * @module
 */

import { setFlagsFromString } from "node:v8";
import { GarbageCollector, unmapLargeBuffers } from "./garbage_collector.ts";

/** Growth of the heap and the buffers after which the young generation is collected. */
const YOUNG_GARBAGE_BYTES_MAX = 16 * 1024 * 1024;
/** Growth after which a full collection runs, which takes ten times as long. */
const GARBAGE_BYTES_MAX = 32 * 1024 * 1024;
const INTERVAL_MS = 25;

/** Collects garbage until the process exits. The timer doesn't keep the process alive. */
export function limitGarbage(): void {
  setFlagsFromString("--semi-space-growth-factor=1");
  const collector = new GarbageCollector();
  let isBusy = false;
  let liveBytes = usedBytes();
  let survivedBytes = liveBytes;
  Deno.unrefTimer(setInterval(() => {
    const bytes = usedBytes();
    survivedBytes = Math.min(survivedBytes, bytes);
    if (bytes - survivedBytes < YOUNG_GARBAGE_BYTES_MAX) return;
    // Smaller buffers are then reused, without page faults.
    if (!isBusy) unmapLargeBuffers();
    isBusy = true;
    const isFull = survivedBytes - liveBytes > Math.max(GARBAGE_BYTES_MAX, liveBytes / 2);
    if (isFull) collector.collectAll();
    else collector.collectYoung();
    survivedBytes = usedBytes();
    liveBytes = isFull ? survivedBytes : Math.min(liveBytes, survivedBytes);
  }, INTERVAL_MS));
}

function usedBytes(): number {
  const { external, heapUsed } = Deno.memoryUsage();
  return external + heapUsed;
}
