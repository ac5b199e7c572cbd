/**
 * Planted bugs (`planted/bugs.ts`) for the reconciliation of KIP-848 groups.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const GROUP = "server/features/groups/consumer_group.ts";
const RECONCILER = "server/features/groups/reconciler.ts";

function bug(rule: string, edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: "consumerGroups" };
}

/** The planted bugs of this file, by name. */
export const PLANTED_GROUP_BUGS: Readonly<Record<string, PlantedBug>> = {
  revocationWithdrawn: bug("a revocation is never withdrawn", {
    file: RECONCILER,
    from: "if (member.pendingRevocation.has(partition)) return true;",
    to: "",
  }),
  revocationForgotten: {
    ...bug("a new coordinator doesn't withdraw a revocation either", {
      file: RECONCILER,
      from: "this.#restoredEpoch = this.#epoch;",
      to: "",
    }),
    // Only about one seed in sixty has a failover at the right moment.
    test: { file: "server/features/groups/consumer_group_test.ts", filter: "behind at a failover" },
  },
  lostAssignmentNotRepeated: bug("a member that retries after a lost response is reconciled", {
    file: GROUP,
    from: "const partitions = new Set(assignmentOf(member));",
    to: "const partitions = new Set(assignmentOf(member)).intersection(member.target);",
  }),
  delayedHeartbeatConfirms: bug("a delayed heartbeat doesn't confirm a later revocation", {
    file: GROUP,
    from: "if (hasReconnected) return reply(this.#deferReconciliation(member, { owned, nowMs }));",
    to: "",
  }),
};
