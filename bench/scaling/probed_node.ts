/**
 * `walrus` with a probe, for `LocalNodeOptions.script`. It needs Linux.
 *
 * - At SIGUSR2 it prints a line with {@link PROBE_PREFIX} and a {@link Probe}, and begins anew.
 * - At SIGWINCH Raft takes a snapshot at its next entry. With a large state that comes by itself only every few weeks.
 *
 * @module
 */

import { start } from "../../cli/mod.ts";

/** What a line of the probe begins with. */
export const PROBE_PREFIX = "PROBE ";

/** What was measured since the last line. */
export interface Probe {
  /** The most processor time that the serving thread has used between two turns of a timer. Other processes don't change it. */
  readonly pauseMs: number;
  /** The serving thread's heap, and its buffers. */
  readonly heapBytes: number;
  readonly bufferBytes: number;
}

const TICK_MS = 2;

async function main(): Promise<never> {
  const file = Deno.openSync("/proc/thread-self/schedstat"), line = new Uint8Array(80);
  const decoder = new TextDecoder();
  const processorMs = () => {
    file.seekSync(0, Deno.SeekMode.Start);
    return parseInt(decoder.decode(line.subarray(0, file.readSync(line)!))) / 1e6;
  };
  let lastMs = processorMs(), pauseMs = 0;
  Deno.unrefTimer(setInterval(() => {
    const nowMs = processorMs();
    [lastMs, pauseMs] = [nowMs, Math.max(pauseMs, nowMs - lastMs)];
  }, TICK_MS));
  Deno.addSignalListener("SIGUSR2", () => {
    const { external: bufferBytes, heapTotal: heapBytes } = Deno.memoryUsage();
    const probe: Probe = { pauseMs, heapBytes, bufferBytes };
    pauseMs = 0;
    Deno.stderr.writeSync(new TextEncoder().encode(`${PROBE_PREFIX}${JSON.stringify(probe)}\n`));
  });
  const { prototype } = (await import("../../raft/snapshot_policy.ts")).SnapshotPolicy;
  const { isDue } = prototype;
  Deno.addSignalListener("SIGWINCH", () => {
    prototype.isDue = () => {
      prototype.isDue = isDue;
      return true;
    };
  });
  Deno.exit(await start(Deno.args));
}

if (import.meta.main) await main();
