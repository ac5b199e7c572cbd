/**
 * Runs `load.c`, which sends the same load to any server.
 *
 * @module
 */

import { type Dialect, encodeDialect } from "./dialect.ts";
import { runProgram } from "./tools.ts";

/** What the load generator is asked for. */
export interface LoadPlan {
  /** Ports on the loopback interface. Connections are spread over them in turn. */
  readonly ports: readonly number[];
  readonly connections: number;
  /** Requests that each connection sends at the same time. In a closed loop: how many it has in flight. */
  readonly group: number;
  /** Requests per second on all connections together, at fixed times (an open loop). Left out: a closed loop. */
  readonly rate?: number;
  readonly sizeBytes: number;
  /** Load that is not counted. */
  readonly warmUpSeconds: number;
  readonly seconds: number;
  /** The generator's own processor. Left out: any. */
  readonly processor?: number;
}

/** What the load generator measured. */
export interface LoadResult {
  /** Requests, also during the warm-up. */
  readonly sent: number;
  readonly answered: number;
  /** Requests that the generator sent more than a millisecond late. */
  readonly sentLate: number;
  /** `false`: more than a second's requests waited for their responses. Then only `perSecond` says something. */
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
  dialect: Dialect,
  plan: LoadPlan,
): Promise<LoadResult> {
  const file = await Deno.makeTempFile({ prefix: "dialect-" });
  try {
    await Deno.writeFile(file, encodeDialect(dialect, plan));
    const args = ["--dialect", file, "--ports", plan.ports.join(",")];
    args.push("--connections", `${plan.connections}`, "--group", `${plan.group}`);
    args.push("--warm-up", `${plan.warmUpSeconds}`, "--seconds", `${plan.seconds}`);
    if (plan.rate !== undefined) args.push("--rate", `${plan.rate}`);
    const output = plan.processor === undefined
      ? await runProgram(generator, args)
      : await runProgram("taskset", ["-c", `${plan.processor}`, generator, ...args]);
    const result = JSON.parse(output) as LoadResult;
    return { ...result, perSecond: result.perSecond * dialect.messagesPerRequest };
  } finally {
    await Deno.remove(file);
  }
}
