/**
 * The planted bugs (`planted_bugs.ts`) of the rules for dropped producer tables and unchanged offset commits.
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

/** By name. */
export const PLANTED_CLIENT_STATE_BUGS: Readonly<Record<string, PlantedBug>> = {
  droppedTableNotRead: tested(
    "the budget drops tables, never producers",
    [APPENDER_TEST, "after its table was dropped"],
    {
      file: APPENDER,
      from: "    this.#table = null;\n",
      to: "    this.#table = new ProducerTable();\n",
    },
  ),
  tableDroppedInFlight: tested(
    "a table stays while appends are in flight",
    [APPENDER_TEST, "while an append is in flight"],
    { file: APPENDER, from: "if (!isQuiescent || ", to: "if (" },
  ),
  tableDroppedInTransaction: tested(
    "a table stays while a transaction is open",
    [APPENDER_TEST, "keeps its table while a transaction is open"],
    {
      file: APPENDER,
      from: "!isQuiescent || control.transactions.firstUnstableOffset !== null",
      to: "!isQuiescent",
    },
  ),
  reloadAgesProducers: tested(
    "a reload makes no producer older than its last batch",
    [APPENDER_TEST, "back to that table"],
    {
      file: APPENDER,
      from: "this.#isDropped ? this.#usedMs :",
      to: "this.#isDropped ? this.#writtenMs! :",
    },
  ),
  dropLosesTags: tested(
    "a large table's tags are saved before it is dropped",
    [APPENDER_TEST, "saves the users of a large table"],
    { file: APPENDER, from: "this.#table?.unsavedTags &&", to: "this.#table && false &&" },
  ),
  skippedCommitIsNoUse: tested(
    "each skipped commit makes its group the newest",
    ["server/features/groups/offsets/offset_table_test.ts", "makes a name the newest"],
    {
      file: "server/features/groups/offsets/offset_table.ts",
      from: "!.usedAt = ++this.#uses;",
      to: "!.usedAt = this.end;",
    },
  ),
  skippedCommitUnconfirmed: tested(
    "a majority confirms an unchanged commit",
    [COMMIT_TEST, "coordinator that was replaced"],
    { file: WRITER, from: "isSkipped ? this.#log.confirm()", to: "isSkipped ? Promise.resolve()" },
  ),
  commitSkippedBehindFlight: tested(
    "an unchanged commit is written behind a commit in flight",
    [COMMIT_TEST, "behind one that is in flight"],
    { file: WRITER, from: "!this.#unapplied.some(isUpdated)", to: "true" },
  ),
  commitSkippedBehindPending: tested(
    "an unchanged commit replaces a pending offset",
    [COMMIT_TEST, "replaces a pending offset"],
    { file: WRITER, from: "if (known.storedAt <= pendingAt) return false;", to: "" },
  ),
};
