/**
 * The interface of a server under measurement.
 *
 * @module
 */

import { cpuTimeUsOf } from "../../../tests/process_usage.ts";

/** A running server. */
export interface Server {
  /** Shown in the table header. */
  version: string;
  /** The loopback ports on which it accepts requests. */
  ports: number[];
  /** The ids of its processes. */
  pids: number[];
  /** Path of the CA certificate, if the server requires TLS. */
  authority?: string | undefined;
  /** Returns the number of whole-heap garbage collections in all its processes so far. */
  fullCollections?(): number;
  stop(): Promise<void>;
}

/** Returns the CPU time that the server has used since it started, in microseconds. */
export function processorUs({ pids }: Server): number {
  return pids.reduce((sum, pid) => sum + cpuTimeUsOf(pid), 0);
}
