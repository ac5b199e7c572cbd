/**
 * The day's only addition to the program. On SIGUSR2, a node collects its garbage and prints its live memory.
 *
 * The resident size alone can't show a slow leak, because garbage grows for minutes between collections.
 *
 * @module
 */

import { exposeCollector, trimMalloc } from "../../../cli/process/garbage_collector.ts";

Deno.addSignalListener("SIGUSR2", () => {
  exposeCollector()();
  trimMalloc();
  const line = `memory probe: ${JSON.stringify(Deno.memoryUsage())}\n`;
  Deno.stderr.writeSync(new TextEncoder().encode(line));
});
