/**
 * Planted bugs (`planted_bugs.ts`) for repair and replica moves.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const RUNNER = "server/cluster/repair/step_runner.ts";
const PLAN = "server/cluster/repair/repair_plan.ts";

function bug(rule: string, test: NonNullable<PlantedBug["test"]>, edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: null, seedsMax: 1, test };
}

const repair = (filter: string) => ({ file: "server/cluster/repair/repair_test.ts", filter });

/** The planted bugs of this file, by name. */
export const PLANTED_MOVE_BUGS: Readonly<Record<string, PlantedBug>> = {
  copyNotCompared: bug("V1: a copy counts only if it equals its source", repair("adds no copy"), {
    file: RUNNER,
    from: " || !isSameDigest(original, copy)",
    to: "",
  }),
  pieceDigestFromMemory: bug("V1: the source's digest is computed from its extents", {
    file: "server/replication/follower/chunk_streams_test.ts",
    filter: "only in the journal",
  }, {
    file: "server/replication/follower/chunk_streams.ts",
    from: "log.syncToExtents()",
    to: "log.sync()",
  }),
  moveDropsFirst: bug("V2: a move adds before it drops", repair("to a third zone"), {
    file: RUNNER,
    from: "    const lastSlice = await this.#copy(step, options);\n",
    to: `    const { expectedChanges, target } = options.sealed;
    const drop = { kind: "dropReplica" as const, ...target, node: step.replaces!, expectedChanges };
    await this.#deps.metadata.propose(drop);
    const lastSlice = await this.#copy(step, options);\n`,
  }),
  oldDigestsCount: bug(
    "V2: no other change occurs between the add and the drop",
    repair("a copy's digests"),
    {
      file: RUNNER,
      from: "{ ...sealed, expectedChanges: sealed.expectedChanges + 1 }",
      to: "this.#sealed(step)",
    },
  ),
  deletedCopyCounts: bug(
    "V2: the target still has the copy at the drop",
    repair("copy was deleted"),
    {
      file: RUNNER,
      from: "digests.set(step.node, await this.#deps.link.digest(step.node, sealed.target));",
      to: "",
    },
  ),
  surplusNeedsMajority: bug("V3: a healthy replica is dropped only if all others are complete", {
    file: "server/cluster/repair/repair_test.ts",
    filter: "drops a healthy replica",
  }, { file: RUNNER, from: "isSurplus ? survivors.length : ", to: "" }),
  moveLowersZones: bug("V4: no move lowers the number of zones", {
    file: "server/cluster/repair/move_plan_test.ts",
    filter: "the only node of a zone",
  }, {
    file: "server/cluster/repair/move_plan.ts",
    from: " && this.#deps.topology.keepsSpread(replicas, pair)",
    to: "",
  }),
  dropLowersZones: bug("V4: the drop of a move never lowers the number of zones", {
    file: "server/cluster/repair/repair_plan_test.ts",
    filter: "the only one in its zone",
  }, { file: PLAN, from: "topology.keepsSpread(best, { from, to: worst })", to: "true" }),
  lastReplicaAwaitsZone: bug(
    "V5: repair of a single live replica doesn't wait for a zone",
    repair("unresponsive zone"),
    {
      file: PLAN,
      from: "const WAITING_REPLICAS_MIN = 2;",
      to: "const WAITING_REPLICAS_MIN = 1;",
    },
  ),
};
