/**
 * Runs `walrus` with a probe, for use as `LocalNodeOptions.script`. Requires Linux.
 *
 * - On SIGUSR2, it prints a line with {@link PROBE_PREFIX} and a {@link Probe}, and resets the
 *   measurements.
 * - On SIGWINCH, Raft takes a snapshot at its next entry. With a large state, that otherwise
 *   happens only every few weeks.
 *
 * @module
 */

import { start } from "../../cli/mod.ts";

/** The prefix of the probe's output lines. */
export const PROBE_PREFIX = "PROBE ";

/** The measurements since the previous line. */
export interface Probe {
  /**
   * Maximum CPU time of the main thread between two timer ticks. Other processes do not affect it.
   */
  readonly pauseMs: number;
  /** Size of the main thread's heap and buffers. */
  readonly heapBytes: number;
  readonly bufferBytes: number;
}

const TICK_MS = 2;

async function main(): Promise<never> {
  const file = Deno.openSync("/proc/thread-self/schedstat");
  const line = new Uint8Array(80);
  const decoder = new TextDecoder();
  const processorMs = () => {
    file.seekSync(0, Deno.SeekMode.Start);
    return parseInt(decoder.decode(line.subarray(0, file.readSync(line)!))) / 1e6;
  };
  let lastMs = processorMs();
  let pauseMs = 0;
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
