/**
 * The day's only addition to the program. On SIGUSR2, a node collects its garbage and prints its
 * live memory.
 *
 * The resident size alone can't show a slow leak, because garbage grows for minutes between
 * collections.
 *
 * @module
 */

import { setTimeout as delay } from "node:timers/promises";
import { GarbageCollector } from "../../../cli/process/garbage_collector.ts";

const POLL_MS = 20;
const collector: Readonly<GarbageCollector> = new GarbageCollector();

Deno.addSignalListener("SIGUSR2", async () => {
  // Incremental, because on a busy host one full pause costs the node its lease.
  collector.begin();
  while (collector.isCollecting) await delay(POLL_MS);
  collector.collectYoung();
  const line = `memory probe: ${JSON.stringify(Deno.memoryUsage())}\n`;
  Deno.stderr.writeSync(new TextEncoder().encode(line));
});
