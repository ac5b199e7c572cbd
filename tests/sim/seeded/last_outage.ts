/**
 * The last fault of some simulations: nodes crash or lose power, and a minority doesn't return.
 *
 * @module
 */

import type { MetadataState } from "../../../server/metadata/mod.ts";
import { sleep } from "../../../world/mod.ts";
import type { Machine } from "../machine.ts";
import { replicationFactorMin } from "../shape.ts";
import type { NemesisDeps } from "./nemesis.ts";

/** Maximum number of consecutive outages. The later ones interrupt a start or a failover. */
const OUTAGES_MAX = 3;

type OutageDeps = Omit<NemesisDeps, "isWhole" | "network" | "operator">;

/** Draws machines that are a minority of the voters and of each replica set. There may be none. */
export function drawMinority(deps: OutageDeps, { partitions }: MetadataState): Machine[] {
  const { machines, random, shape } = deps;
  const size = Math.min(
    replicationFactorMin(shape),
    ...machines.map(({ node }) => node?.inspect().voters.length ?? 1),
    ...partitions.values().flatMap(({ segments }) => segments)
      .map(({ replicas }) => replicas.length || Infinity),
  );
  return random.shuffled(machines).slice(0, Math.floor((size - 1) / 2));
}

/** Stops the minority, and restarts any of the other machines. */
export async function runLastOutage(deps: OutageDeps, minority: readonly Machine[]): Promise<void> {
  const { clock, machines, random, transcript } = deps;
  transcript.add("phase", `${minority.map(({ host }) => host)} will stay down`);
  for (const machine of minority) machine[random.pick(["crash", "kill"] as const)]();
  for (let left = 1 + random.below(OUTAGES_MAX); left > 0; left--) {
    await sleep(clock, random.pick([0, random.between(0, 300), random.between(0, 8000)]));
    for (const machine of machines) {
      if (minority.includes(machine) || random.chance(0.2)) continue;
      machine[random.pick(["crash", "crash", "crash", "kill"] as const)]();
      machine.start();
    }
  }
}
