/**
 * Planted bugs (`planted_bugs.ts`) for the eviction of producer tables, and for unchanged offset commits.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const APPENDER = "server/replication/leader/batch_appender.ts";
const APPENDER_TEST = "server/replication/leader/batch_appender_test.ts";
const WRITER = "server/features/groups/offsets/offset_writer.ts";
const COMMIT_TEST = "server/features/transactions/transaction_coordinator_test.ts";

function tested(rule: string, [file, filter]: [string, string], edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: null, seedsMax: 1, test: { file, filter } };
}

/** The planted bugs of this file, by name. */
export const PLANTED_CLIENT_STATE_BUGS: Readonly<Record<string, PlantedBug>> = {
  droppedTableNotRead: tested(
    "the budget evicts producer tables, never producers",
    [APPENDER_TEST, "after its table was evicted"],
    {
      file: APPENDER,
      from: "    this.#table = null;\n",
      to: "    this.#table = new ProducerTable();\n",
    },
  ),
  tableDroppedInFlight: tested(
    "a producer table isn't evicted while appends are in flight",
    [APPENDER_TEST, "while an append is in flight"],
    { file: APPENDER, from: "if (!isQuiescent || ", to: "if (" },
  ),
  tableDroppedInTransaction: tested(
    "a producer table isn't evicted while a transaction is open",
    [APPENDER_TEST, "retains its table while a transaction is open"],
    {
      file: APPENDER,
      from: "!isQuiescent || control.transactions.firstUnstableOffset !== null",
      to: "!isQuiescent",
    },
  ),
  reloadAgesProducers: tested(
    "a reload makes no producer older than its last batch",
    [APPENDER_TEST, "backdate a replayed batch"],
    {
      file: APPENDER,
      from: "this.#isDropped ? this.#usedMs :",
      to: "this.#isDropped ? this.#writtenMs! :",
    },
  ),
  dropLosesTags: tested(
    "a large producer table's tags are persisted before its eviction",
    [APPENDER_TEST, "saves the user tags of a large table"],
    { file: APPENDER, from: "this.#table?.unsavedTags &&", to: "this.#table && false &&" },
  ),
  skippedCommitIsNoUse: tested(
    "a skipped commit marks its group as recently used",
    ["server/features/groups/offsets/offset_table_test.ts", "most recently used without"],
    {
      file: "server/features/groups/offsets/offset_table.ts",
      from: "!.usedAt = ++this.#uses;",
      to: "!.usedAt = this.end;",
    },
  ),
  skippedCommitUnconfirmed: tested(
    "a majority confirms an unchanged commit",
    [COMMIT_TEST, "on a stale coordinator"],
    { file: WRITER, from: "isSkipped ? this.#log.confirm()", to: "isSkipped ? Promise.resolve()" },
  ),
  commitSkippedBehindFlight: tested(
    "an unchanged commit is written if another commit is in flight",
    [COMMIT_TEST, "another commit is in flight"],
    { file: WRITER, from: "!this.#unapplied.some(isUpdated)", to: "true" },
  ),
  commitSkippedBehindPending: tested(
    "an unchanged commit replaces a pending offset",
    [COMMIT_TEST, "supersedes a pending offset"],
    { file: WRITER, from: "if (current.storedAt <= pendingAt) return false;", to: "" },
  ),
};
