/**
 * Runs `load.c`, which sends the same load to any server.
 *
 * @module
 */

import { encodeProtocol, type WireProtocol } from "./protocol.ts";
import { runProgram } from "../../../tests/processes.ts";

/** Options of the load generator. */
export interface LoadPlan {
  /** Loopback ports. Connections are assigned to them round-robin. */
  readonly ports: readonly number[];
  readonly connections: number;
  /**
   * Open loop: the number of requests that a connection sends in one burst. Closed loop: the number
   * in flight.
   */
  readonly group: number;
  /** Total requests per second, sent on a fixed schedule (open loop). Default: a closed loop. */
  readonly rate?: number;
  readonly sizeBytes: number;
  /** Duration of the unmeasured warm-up. */
  readonly warmUpSeconds: number;
  readonly seconds: number;
  /** The CPU to which the generator is pinned. Default: none. */
  readonly processor?: number;
}

/** The results of the load generator. */
export interface LoadResult {
  /** Number of requests, including the warm-up. */
  readonly sent: number;
  readonly answered: number;
  /** Number of requests that were sent more than a millisecond late. */
  readonly sentLate: number;
  /**
   * `false` if more than a second's worth of requests was outstanding. In that case only
   * `perSecond` is meaningful.
   */
  readonly keepsUp: boolean;
  /** Messages per second. */
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p90Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly maxMs: number;
}

/** Runs the program `generator`. @throws {Error} at the first error response. */
export async function runLoad(
  generator: string,
  protocol: WireProtocol,
  plan: LoadPlan,
): Promise<LoadResult> {
  const file = await Deno.makeTempFile({ prefix: "protocol-" });
  try {
    await Deno.writeFile(file, encodeProtocol(protocol, plan));
    const args = ["--protocol", file, "--ports", plan.ports.join(",")];
    args.push("--connections", `${plan.connections}`, "--group", `${plan.group}`);
    args.push("--warm-up", `${plan.warmUpSeconds}`, "--seconds", `${plan.seconds}`);
    if (plan.rate !== undefined) args.push("--rate", `${plan.rate}`);
    const output = plan.processor === undefined
      ? await runProgram(generator, args)
      : await runProgram("taskset", ["-c", `${plan.processor}`, generator, ...args]);
    const result = JSON.parse(output) as LoadResult;
    return { ...result, perSecond: result.perSecond * protocol.messagesPerRequest };
  } finally {
    await Deno.remove(file);
  }
}
