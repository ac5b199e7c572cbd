/**
 * The scenarios `bucket`, `briefBucket` and `aging`. A cluster with a bucket serves clients while
 * nodes and the bucket fail. It is then restored as if it had been destroyed, at random times and
 * at the end. Each restored cluster is compared with the client history.
 *
 * - `site.ts` is a cluster, `backed_up_site.ts` the source cluster, and `restored_site.ts` a
 *   restored cluster.
 * - `clients.ts` generates the load, `history.ts` records it, and `checks.ts` checks the
 *   guarantees.
 * - `shape.ts` and `faults.ts` derive the configuration and the faults from the seed.
 * - `aging.ts` adds replica moves, folds, reassignments and erasure. `replica_changes.ts` checks
 *   the moves.
 *
 * @module
 */

import { enableSlowAssertions } from "../../../world/mod.ts";
import { isFolded, isOffloaded } from "../../../server/metadata/mod.ts";
import { Nemesis } from "../seeded/nemesis.ts";
import { Operator } from "../seeded/operator.ts";
import { findPartialReplica } from "../checks/replicas_checker.ts";
import type { SimOptions, SimResult } from "../seeded/simulation.ts";
import { SeededRandom } from "../world/mod.ts";
import { Aging } from "./aging.ts";
import { BackedUpSite } from "./backed_up_site.ts";
import { DAY_MS } from "./clients.ts";
import { BucketFaults } from "./faults.ts";
import { BUCKET_SCENARIOS, type BucketScenarioName, drawBucketShape } from "./shape.ts";
import { GuaranteeViolationError } from "./site.ts";

export { BUCKET_SCENARIOS, type BucketScenarioName, isBucketScenario } from "./shape.ts";

/**
 * Without faults, all acknowledged data reaches a restore point within this number of backup cycles
 * and requests.
 */
const WINDOW_ROUNDS = 2;
const WINDOW_REQUESTS = 40;

/** Runs one seed to completion. */
export async function simulateBucket(
  scenario: BucketScenarioName,
  { onLine, seed }: SimOptions,
): Promise<SimResult> {
  const random = new SeededRandom(`walrus bucket ${seed}`);
  const shape = drawBucketShape(random.fork("shape"), scenario);
  const site = new BackedUpSite({ random, shape, onLine });
  const { clock, history, machines, network, transcript } = site;
  const onFailure = (message: string) => site.fail(message);
  const operator = new Operator({ clock, transcript, machines, onFailure });
  const nemesis = new Nemesis({
    clock,
    network,
    random: random.fork("faults"),
    shape,
    transcript,
    machines,
    operator,
    isWhole: () => findPartialReplica(machines) === null,
  });
  site.onMessage = (method, from, to) => nemesis.onMessage(method, from, to);
  const faults = new BucketFaults(site);
  const aging = scenario === "aging" ? new Aging(site) : null;
  const onRejection = (event: PromiseRejectionEvent) => {
    event.preventDefault();
    site.fail(`unhandled rejection: ${event.reason?.stack ?? event.reason}`);
  };
  transcript.add("shape", JSON.stringify(shape));
  globalThis.addEventListener("unhandledrejection", onRejection);
  const stopListening = enableSlowAssertions((error) => site.fail(`uncaught: ${error.stack}`));
  try {
    const hasLocalRetention = random.chance(0.75);
    await site.begin({ hasLocalRetention, changesFolded: hasLocalRetention && random.chance(0.5) });
    await aging?.prepare();
    site.clients.start();
    faults.run();
    aging?.start();
    await site.settle("the faults end", nemesis.run());
    aging?.endFaults();
    nemesis.end();
    faults.end();
    await site.until("all nodes run", () => nemesis.isSettled && !operator.isBusy);
    await stopClients(site);
    await aging?.check();
    await restoreAll(site, { scenario, sinceMs: await catchUp(site) });
  } catch (error) {
    if (!(error instanceof GuaranteeViolationError)) {
      site.fail(`uncaught: ${(error as Error).stack}`);
    }
  } finally {
    globalThis.removeEventListener("unhandledrejection", onRejection);
    stopListening();
    site.end();
  }
  return {
    seed,
    problems: site.problems,
    refusal: null,
    digest: transcript.digest,
    simulatedMs: clock.nowMs(),
    acknowledged: history.sent.filter(({ doneMs }) => doneMs < Infinity).length,
    swaps: history.truth.swaps,
    trimmed: history.truth.trimmed,
    deleted: history.truth.deleted,
    faults: { ...Object.fromEntries(nemesis.counts), ...faults.counts },
    reached: reachedBy(site, aging),
    lines: transcript.lines,
  };
}

async function stopClients(site: BackedUpSite): Promise<void> {
  const { clients } = site;
  clients.isCalm = true;
  clients.stop();
  await site.until("all clients end", () => clients.running === 0);
}

/**
 * Waits for the backup to catch up after the faults. Returns the time of the last acknowledgement.
 */
async function catchUp(site: BackedUpSite): Promise<number> {
  const { bucket, clients, clock, shape } = site;
  await site.awaitUploadedAgain();
  await site.awaitRestorePoint();
  // The last write is in no restore point yet. A backup that wrongly considers the cluster idle
  // would never write one.
  await site.settle("the last order", clients.order(site.random.fork("last")));
  const sinceMs = clock.nowMs() + 1;
  const dateMs = bucket.nowMs;
  const endMs = sinceMs + WINDOW_ROUNDS * shape.bucket!.everyMs +
    WINDOW_REQUESTS * bucket.latencyMs.max;
  await site.until(
    "the window has passed",
    () => clock.nowMs() > endMs || site.newestStartMs > dateMs,
  );
  await site.checkOwnMessages();
  return sinceMs;
}

async function restoreAll(
  site: BackedUpSite,
  { scenario, sinceMs }: { scenario: BucketScenarioName; sinceMs: number },
): Promise<void> {
  const { isBrief, restores } = BUCKET_SCENARIOS[scenario];
  const random = site.random.fork("restores");
  const first = 1 + site.changes.findIndex(({ name }) => name.includes("/restore-points/"));
  const goesOnAt = isBrief && random.chance(0.5) ? null : random.below(restores + 1);
  for (let count = 0; count <= restores && site.problems.length === 0; count++) {
    const isLast = count === restores;
    const changes = first + random.below(site.changes.length - first + 1);
    const at = random.pick([
      undefined,
      (timesMs: readonly number[]) => timesMs[0]!,
      (timesMs: readonly number[]) => Math.floor(random.between(timesMs[0]!, timesMs.at(-1)!)),
    ]);
    await site.restore({
      ...isLast ? { sinceMs } : { changes, at },
      laterMs: random.pick([0, 8 * DAY_MS]),
      nodes: isBrief || count !== goesOnAt ? 1 : 3,
      use: async (restored, seen) => {
        if (count !== goesOnAt) return;
        await restored.goOn(site.clients, seen);
        if (!isBrief) await restored.restoreInTurn();
        if (!isBrief || random.chance(0.2)) await restored.awaitDelayed(seen);
      },
    });
  }
}

/**
 * Returns coverage counters. `seedsWithAll` counts runs that had moves, folds, power losses and
 * restores.
 */
function reachedBy(site: BackedUpSite, aging: Aging | null): Record<string, number> {
  const { changes, history, machines, restores } = site;
  const count = (text: string, isWritten: boolean) =>
    changes.filter(({ isVanished, name, object }) =>
      name.includes(text) && isWritten === (object !== undefined) && !isVanished
    ).length;
  const segments = [...history.truth.state.partitions.values()].flatMap((each) => each.segments);
  const powerCuts = machines.reduce((sum, machine) => sum + machine.powerCuts, 0);
  const aged = aging?.counts;
  const hasAll = [aged?.moves, aged?.folds, powerCuts, restores.whole + restores.partial].every(
    Boolean,
  );
  return {
    restorePoints: count("/restore-points/", true),
    partialRestorePoints: count("-partial", true),
    sweeps: count("/sweeps/", true),
    sweptRestorePoints: count("/restore-points/", false),
    sweptSegments: count("/segments/", false),
    manifests: count("/manifests/", true),
    sweptManifests: count("/manifests/", false),
    folded: segments.filter(isFolded).length,
    sweptTails: count("/tail/", false),
    released: segments.filter(isOffloaded).length,
    transactions: new Set(history.sent.map(({ transaction }) => transaction)).size - 1,
    restores: restores.whole,
    partialRestores: restores.partial,
    powerCuts,
    ...aged && { ...aged, seedsWithAll: Number(hasAll) },
  };
}
