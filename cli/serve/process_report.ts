/**
 * The process's part of `walrus cli bug-report`: its recent log lines, its host and its startup
 * options.
 *
 * @module
 */

import type { ProcessReport } from "../../server/reports/mod.ts";
import type { ServePlan } from "./serve_options.ts";

const LINES_MAX = 1000;
const LINE_BYTES_MAX = 2048;

/** Retains the latest log lines in memory, because the node can't read them back from stderr. */
export class RecentLog {
  /** Encoded, because a slice of a string retains the whole string. */
  readonly #lines: Uint8Array[] = [];

  add(line: string): void {
    const bytes = new TextEncoder().encode(line.trimEnd()).slice(0, LINE_BYTES_MAX);
    if (this.#lines.push(bytes) > LINES_MAX) this.#lines.shift();
  }

  /** Oldest first. */
  get lines(): string[] {
    const decoder = new TextDecoder();
    return this.#lines.map((line) => decoder.decode(line));
  }
}

/**
 * ⛔ Names each option that it reports. The arguments and the environment can contain tokens and
 * keys.
 */
export function describeProcess(plan: ServePlan, { lines }: RecentLog): ProcessReport {
  const { bucket, config: { clients, join, raft }, dataDir, memoryBytes, passwordFile, tls } = plan;
  return {
    process: {
      runtime: `deno ${Deno.version.deno}, ${Deno.build.target}`,
      kernel: Deno.osRelease(),
      cpuCount: navigator.hardwareConcurrency,
      hostMemoryBytes: Deno.systemMemoryInfo().total,
      options: {
        dataDir,
        memoryBytes,
        clients,
        raft,
        join,
        bucket: bucket?.url,
        tls,
        passwordFile,
      },
    },
    log: lines,
  };
}
