/**
 * The planted bugs (`planted_bugs.ts`) of the rules for the memory budget.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";
import { PLANTED_CLIENT_STATE_BUGS } from "./planted_client_state_bugs.ts";

const POOL = "server/common/memory_pool.ts";
const POOL_TEST = "server/common/memory_pool_test.ts";
const ADMISSION = "server/protocols/admission.ts";
const ADMISSION_TEST = "tests/sim/admission_test.ts";
const HANG_UP_TEST: [string, string] = ["tests/sim/storage_quota_test.ts", "has hung up"];

function tested(rule: string, [file, filter]: [string, string], edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: null, seedsMax: 1, test: { file, filter } };
}

/** By name. */
export const PLANTED_MEMORY_BUGS: Readonly<Record<string, PlantedBug>> = {
  ...PLANTED_CLIENT_STATE_BUGS,
  routesNotAdmitted: tested(
    "Y1: every request is admitted",
    [ADMISSION_TEST, "keeps its attempt"],
    {
      file: "server/protocols/http/app.ts",
      from: "if (refusal === null && isServed) await admitMemory(context);",
      to: "",
    },
  ),
  droppedJobStaysLeased: tested("Y1: a job that finds no memory goes back", [
    ADMISSION_TEST,
    "keeps its attempt",
  ], {
    file: ADMISSION,
    from: "void queues.giveBack(request, taken)",
    to: "void taken",
  }),
  largeReservationWaitsForever: tested("Y2: a free quarter grants any size", [
    POOL_TEST,
    "first reservation",
  ], {
    file: POOL,
    from: "neededBytes = heldBytes > 0",
    to: "neededBytes = heldBytes > 0 || this.#usedBytes > 0",
  }),
  stalledHolderStays: tested("Y3: a stalled holder is evicted", [
    POOL_TEST,
    "evicts a stalled holder",
  ], {
    file: POOL,
    from: "holder!.evict();",
    to: "void holder;",
  }),
  smallBudgetEvictsOffsets: tested("Y4: a smaller budget deletes no offsets", [
    "server/features/groups/group_shares_test.ts",
    "smaller memory budget",
  ], {
    file: "server/features/groups/group_shares.ts",
    from: "if (table.shares.total > table.shares.max) return false;",
    to: "",
  }),
  committingGroupEvicted: tested("Y4: … nor does a search that a commit has overtaken", [
    "server/features/groups/group_shares_test.ts",
    "commits during the search",
  ], {
    file: "server/features/groups/group_shares.ts",
    from: "table.names.get(name)?.usedAt === oldest.get(name)",
    to: "oldest.has(name)",
  }),
  hangUpFreesBody: tested("Y5: a hang-up frees no memory", HANG_UP_TEST, {
    file: "server/protocols/http/http_server.ts",
    from: "body.abort();",
    to: "body.release();",
  }),
  hangUpFreesConnection: tested("Y5: … and no connection", HANG_UP_TEST, {
    file: "server/protocols/http/http_session.ts",
    from: "await this.#answered;",
    to: "",
  }),
};
