/**
 * One case of the sweep: starts a damaged node, and uses it while an operator attends to it.
 *
 * @module
 */

import assert from "node:assert/strict";
import { pause } from "../cluster/load.ts";
import { Operator } from "./operator.ts";
import { Probes, type Verdict } from "./probes.ts";
import type { Site } from "./site.ts";
import type { Contents } from "./template.ts";

/** The acceptable ends of a case. `restore` and `directory` are the remedies of a refused start. */
export const OUTCOMES = ["unharmed", "commands", "restore", "directory"] as const;

/** Time after which a client counts as stuck. It exceeds the backoff of failed bucket reads. */
const STUCK_MS = 60_000;
const POLL_MS = 150;

/**
 * Runs a case, and kills the node.
 * @throws if data is wrong, a client is stuck, or a remedy fails.
 */
export async function runTrial(
  site: Site,
  { contents, prefersDirectory }: { contents: Contents; prefersDirectory: boolean },
): Promise<typeof OUTCOMES[number]> {
  const operator = new Operator(site);
  const stop = new AbortController();
  const probes = new Probes(site, { contents, operator, signal: stop.signal });
  const attendTo = async (work: Promise<Verdict[]>) => {
    let isDone = false;
    work.catch(() => {}).then(() => isDone = true);
    for (const endMs = performance.now() + STUCK_MS;; await pause(POLL_MS)) {
      assert.ok(site.node.isRunning, `the node exited: ${site.lines.slice(-5).join("\n")}`);
      const isHealthy = await operator.attend();
      const isLate = performance.now() > endMs;
      if (!isLate && !(isHealthy && isDone)) continue;
      const { success, text } = await site.shell("walrus cli check");
      if (success && isDone) break;
      const stuck = [...probes.pending].map(([what, error]) => `${what}: ${error}`).join("\n");
      assert.ok(
        !isLate,
        success ? `stuck beside a green check: ${stuck}` : `check still fails: ${text}${stuck}`,
      );
    }
    for (const verdict of await work) verdict();
  };
  try {
    await operator.start({ prefersDirectory });
    await attendTo(probes.useAll());
    if (operator.commands.length === 0) return operator.rebuiltBy ?? "unharmed";
    // The result of the commands must be durable.
    await site.node.kill();
    assert.ok(await site.start(), `the restart failed: ${site.lines.at(-1)}`);
    await attendTo(probes.readAll());
    return operator.rebuiltBy ?? "commands";
  } finally {
    stop.abort();
    await site.node.kill();
  }
}
