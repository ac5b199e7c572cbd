/**
 * Keeps `walrus cli` small while it streams messages. It often runs in a node's container, and V8
 * would let its garbage grow to 200 MiB.
 *
 * @module
 */

import { setFlagsFromString } from "node:v8";
import { GarbageCollector } from "./garbage_collector.ts";

/** Growth of the heap and the buffers after which a collection runs. */
const GARBAGE_BYTES_MAX = 16 * 1024 * 1024;
const INTERVAL_MS = 25;

/** Collects garbage until the process exits. The timer doesn't keep the process alive. */
export function limitGarbage(): void {
  setFlagsFromString("--semi-space-growth-factor=1");
  const collector = new GarbageCollector();
  let liveBytes = usedBytes();
  const hasGarbage = () => usedBytes() - liveBytes > Math.max(GARBAGE_BYTES_MAX, liveBytes / 2);
  Deno.unrefTimer(setInterval(() => {
    if (!hasGarbage()) return;
    collector.collectAll();
    liveBytes = usedBytes();
  }, INTERVAL_MS));
}

function usedBytes(): number {
  const { external, heapUsed } = Deno.memoryUsage();
  return external + heapUsed;
}
