/**
 * Planted bugs (`planted/bugs.ts`) for quotas and per-user fair shares.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const SIMULATION = "tests/sim/memory/storage_quota_test.ts";

/** Creates a bug. `filter` is a substring of the name of the test that detects it. */
function bug(rule: string, [file, filter]: [string, string], edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: "briefBucket", test: { file, filter }, seedsMax: 1 };
}

/** The planted bugs of this file, by name. */
export const PLANTED_QUOTA_BUGS: Readonly<Record<string, PlantedBug>> = {
  offsetsNotCharged: bug("L1: stored bytes are charged", [SIMULATION, "ever new groups"], {
    file: "server/features/groups/offsets/offset_writer.ts",
    from: 'storageQuotas.charge(this.quotaOwner, "state", bytes);',
    to: "",
  }),
  chargesStayLocal: bug("L1: charges apply on all nodes", [SIMULATION, "don't coordinate"], {
    file: "server/quotas/storage_quotas.ts",
    from: "this.handleCharges(charges)",
    to: "void charges",
  }),
  heartbeatsStoreFreely: bug("L1: bytes that heartbeats store are charged", [
    SIMULATION,
    "changes subscriptions",
  ], {
    file: "server/features/groups/coordinator.ts",
    from: "if (wait) await wait;",
    to: "",
  }),
  commitBlocksHeartbeats: bug("L3: a throttled member stays in its group", [
    SIMULATION,
    "its commits exceed",
  ], {
    file: "server/calls/costs.ts",
    from: "{ ...COORDINATOR_START, expectedBytes",
    to: "{ ...START, expectedBytes",
  }),
  largeCommitNeverEnds: bug(
    "L3: a throttled member completes a large commit",
    [SIMULATION, "uses minutes"],
    {
      file: "server/calls/costs.ts",
      from: "isNeverRejected: true",
      to: "isNeverRejected: false",
    },
  ),
  returnIsThrottled: bug("L3: a throttled member can return its messages", [
    SIMULATION,
    "throttled share session",
  ], {
    file: "server/features/queues/call_table.ts",
    from: "releaseAll: {\n    cost: FREE,",
    to: "releaseAll: {",
  }),
  acknowledgementDelayed: bug("L3: a throttled HTTP worker keeps its lease", [
    SIMULATION,
    "HTTP worker",
  ], {
    file: "server/protocols/http/common/logins.ts",
    from: "if (!isExemptFromQuota(request)) await",
    to: "await",
  }),
  shareFetchDelayed: bug("L3: a throttled share consumer keeps its lease", [
    SIMULATION,
    "share group member",
  ], {
    file: "server/protocols/kafka/apis/share_fetch.ts",
    from: "instead.\n  isQuotaExempt: true,",
    to: "instead.",
  }),
  heartbeatEvadesQuota: bug("L3: other requests don't bypass the throttle", [
    SIMULATION,
    "with each request",
  ], {
    file: "server/protocols/client_connection.ts",
    from: "this.delayMs(0) > 0 ? this.#delay() : undefined",
    to: "undefined",
  }),
  lookupsUnlimited: bug("L3: a throttled user's lookups are limited", [
    SIMULATION,
    "metadata requests are limited",
  ], {
    file: "server/protocols/client_connection.ts",
    from: "this.#lookupDelayMs() > 0 ? this.#delayLookup() : undefined",
    to: "undefined",
  }),
};
