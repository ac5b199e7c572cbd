/**
 * Planted bugs (`planted_bugs.ts`) for the memory budget.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";
import { PLANTED_CLIENT_STATE_BUGS } from "./planted_client_state_bugs.ts";

const POOL = "server/common/memory_pool.ts";
const POOL_TEST = "server/common/memory_pool_test.ts";
const ADMISSION = "server/protocols/admission.ts";
const ADMISSION_TEST = "tests/sim/admission_test.ts";
const HANG_UP_TEST: [string, string] = ["tests/sim/storage_quota_test.ts", "client disconnects"];

function tested(rule: string, [file, filter]: [string, string], edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: null, seedsMax: 1, test: { file, filter } };
}

/** The planted bugs of this file, by name. */
export const PLANTED_MEMORY_BUGS: Readonly<Record<string, PlantedBug>> = {
  ...PLANTED_CLIENT_STATE_BUGS,
  routesNotAdmitted: tested(
    "Y1: every request passes admission control",
    [ADMISSION_TEST, "loses no delivery attempt"],
    {
      file: "server/protocols/http/app.ts",
      from: "if (rejection === null && isServed) await admitMemory(context);",
      to: "",
    },
  ),
  droppedJobStaysLeased: tested("Y1: a queue message that gets no memory is returned", [
    ADMISSION_TEST,
    "loses no delivery attempt",
  ], {
    file: ADMISSION,
    from: "void queues.giveBack(request, acquired)",
    to: "void acquired",
  }),
  largeReservationWaitsForever: tested("Y2: any size is granted if a quarter is free", [
    POOL_TEST,
    "first reservation",
  ], {
    file: POOL,
    from: "neededBytes = heldBytes > 0",
    to: "neededBytes = heldBytes > 0 || this.#usedBytes > 0",
  }),
  stalledHolderStays: tested("Y3: a stalled client that holds memory is evicted", [
    POOL_TEST,
    "evicts a stalled holder",
  ], {
    file: POOL,
    from: "holder!.evict();",
    to: "void holder;",
  }),
  smallBudgetEvictsOffsets: tested("Y4: a smaller budget deletes no offsets", [
    "server/features/groups/group_shares_test.ts",
    "this node has less memory",
  ], {
    file: "server/features/groups/group_shares.ts",
    from: "if (table.quotas.total > table.quotas.max) return false;",
    to: "",
  }),
  committingGroupEvicted: tested("Y4: eviction skips a group that commits during the scan", [
    "server/features/groups/group_shares_test.ts",
    "commits during the scan",
  ], {
    file: "server/features/groups/group_shares.ts",
    from: "table.groups.get(name)?.usedAt === oldest.get(name)",
    to: "oldest.has(name)",
  }),
  hangUpFreesBody: tested(
    "Y5: a disconnect doesn't free a running request's memory",
    HANG_UP_TEST,
    {
      file: "server/protocols/http/http_server.ts",
      from: "body.abort();",
      to: "body.release();",
    },
  ),
  hangUpFreesConnection: tested("Y5: a disconnect doesn't free its connection slot", HANG_UP_TEST, {
    file: "server/protocols/http/http_session.ts",
    from: "await this.#responded;",
    to: "",
  }),
};
