/**
 * The start and the end of each form of the day.
 *
 * @module
 */

import { rm } from "node:fs/promises";
import { runProgram } from "../../processes.ts";
import { print } from "../../../world/real/mod.ts";
import type { Findings } from "./findings.ts";

/** Installs the clients, and builds their drivers. */
export async function installClients(): Promise<void> {
  await runProgram("bash", [`${import.meta.dirname}/install.sh`]);
}

/** Runs a day, and ends its processes. An error or an interruption is a finding. */
export function supervise(
  { findings, interrupted }: { findings: Findings; interrupted: Promise<never> },
  day: (stack: AsyncDisposableStack) => Promise<void>,
): Promise<void> {
  findings.beginPhase("setup");
  return findings.attempt("day", async () => {
    // After an interruption, no further day starts.
    await Promise.race([interrupted, Promise.resolve()]);
    await using stack = new AsyncDisposableStack();
    await Promise.race([interrupted, day(stack)]);
  });
}

/** Deletes the directory of a run, or prints its path. */
export async function cleanUp(
  { folder }: Findings,
  { isKept }: { isKept: boolean },
): Promise<void> {
  if (isKept) print(`The timeline, the logs and the data are in ${folder}`);
  else await rm(folder, { recursive: true, maxRetries: 5 });
}

/**
 * Rejects on a signal or an unhandled rejection, so that the run still ends its processes and
 * reports.
 */
export function interruption(): Promise<never> {
  return new Promise((_, reject) => {
    for (const signal of ["SIGINT", "SIGTERM"] as const) {
      Deno.addSignalListener(signal, () => reject(new Error(`Interrupted by ${signal}`)));
    }
    addEventListener("unhandledrejection", (event) => {
      event.preventDefault();
      reject(event.reason);
    });
  });
}
