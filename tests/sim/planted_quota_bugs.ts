/**
 * The planted bugs (`planted_bugs.ts`) of the rules for quotas and shares.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const SIMULATION = "tests/sim/storage_quota_test.ts";
const COORDINATOR = "server/features/transactions/transaction_coordinator.ts";
const COORDINATOR_TEST = "server/features/transactions/transaction_coordinator_test.ts";
const CHANGES_TEST = "server/features/transactions/transaction_changes_test.ts";
const ID = "server/features/transactions/transactional_id.ts";

/** `filter`: a part of the name of the test that finds it. */
function bug(rule: string, [file, filter]: [string, string], edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: "briefBucket", test: { file, filter }, seedsMax: 1 };
}

/** By name. */
export const PLANTED_QUOTA_BUGS: Readonly<Record<string, PlantedBug>> = {
  offsetsNotCharged: bug("L1: stored bytes are charged", [SIMULATION, "ever new groups"], {
    file: "server/features/groups/offsets/offset_writer.ts",
    from: 'storageQuotas.charge(this.quotaOwner, "state", bytes);',
    to: "",
  }),
  chargesStayLocal: bug("L1: … at all nodes", [SIMULATION, "don't coordinate"], {
    file: "server/quotas/storage_quotas.ts",
    from: "this.handleCharges(charges)",
    to: "void charges",
  }),
  heartbeatsStoreFreely: bug("L1: … also for heartbeats", [SIMULATION, "changes subscriptions"], {
    file: "server/features/groups/coordinator.ts",
    from: "if (wait) await wait;",
    to: "",
  }),
  newCallIsFree: bug("L2: a call is throttled by default", [
    "server/auth/authorized_broker_test.ts",
    "has no line",
  ], { file: "server/auth/authorized_broker.ts", from: "cost = COMMAND", to: "cost = null" }),
  commitBlocksHeartbeats: bug("L3: a throttled member stays", [SIMULATION, "its commits are"], {
    file: "server/auth/call_costs.ts",
    from: "{ ...COORDINATOR_START, expectedBytes",
    to: "{ ...START, expectedBytes",
  }),
  largeCommitNeverEnds: bug(
    "L3: … and completes a large commit",
    [SIMULATION, "takes minutes"],
    {
      file: "server/auth/call_costs.ts",
      from: "isNeverRejected: true",
      to: "isNeverRejected: false",
    },
  ),
  returnIsThrottled: bug("L3: … and returns its jobs", [SIMULATION, "share session in debt"], {
    file: "server/auth/call_costs.ts",
    from: 'free("giveBack", "releaseAll")',
    to: 'free("giveBack")',
  }),
  acknowledgementDelayed: bug("L3: … and an HTTP worker", [SIMULATION, "HTTP worker"], {
    file: "server/protocols/http/logins.ts",
    from: "if (!isAcknowledgement(request)) await",
    to: "await",
  }),
  shareFetchDelayed: bug("L3: … and a share consumer", [SIMULATION, "share group's member"], {
    file: "server/protocols/kafka/apis/share_fetch.ts",
    from: "no messages.\n  isNeverDelayed: true,",
    to: "no messages.",
  }),
  heartbeatEvadesQuota: bug("L3: … and nothing else passes", [SIMULATION, "with each request"], {
    file: "server/protocols/client_connection.ts",
    from: "this.delayMs(0) > 0 ? this.#delay() : undefined",
    to: "undefined",
  }),
  lookupsUnlimited: bug("L3: … and lookups have a limit", [SIMULATION, "limit for metadata"], {
    file: "server/protocols/client_connection.ts",
    from: "this.#lookupDelayMs() > 0 ? this.#delayLookup() : undefined",
    to: "undefined",
  }),
  openTransactionsUnshared: bug("L4: open transactions have shares", [
    COORDINATOR_TEST,
    "a share of",
  ], {
    file: COORDINATOR,
    from: "openShares.mustHaveCapacity(id, partitions);",
    to: "",
  }),
  producersUnshared: bug("L4: … and so do producers", [
    "server/replication/segment/producer_table_test.ts",
    "has the most",
  ], {
    file: "server/replication/segment/producer_table.ts",
    from: "({ tag }) => tag",
    to: "() => 0",
  }),
  usedIdEvicted: bug("L4: … and ids in use stay", [COORDINATOR_TEST, "used once"], {
    file: ID,
    from: "saved.uses + 1",
    to: "0",
  }),
  transactionWrittenWhole: bug("L5: a transaction is written as changes", [
    CHANGES_TEST,
    "in proportion",
  ], {
    file: ID,
    from: "logged.changeBytes <= stateBytes",
    to: "false",
  }),
  outdatedChangeStays: bug("L5: … which a later state removes", [CHANGES_TEST, "compacted log"], {
    file: ID,
    from: "index < changes;",
    to: "index < 0;",
  }),
  timeoutRestarts: bug(
    "L6: a timeout survives a failover",
    [COORDINATOR_TEST, "after a failover"],
    {
      file: COORDINATOR,
      from: "timeoutMs - openMs",
      to: "timeoutMs",
    },
  ),
  wrongDateAborts: bug("L6: … and one wrong date aborts nothing", [
    COORDINATOR_TEST,
    "earliest possible",
  ], {
    file: COORDINATOR,
    from: "earliestWallMs(this.#parts.clock) - id.saved",
    to: "this.#parts.clock.wallMs() - id.saved",
  }),
};
