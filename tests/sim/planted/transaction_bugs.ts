/**
 * Planted bugs (`planted/bugs.ts`) for transactions. The rule ids are those of
 * docs/internals/transactions.md.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const APPENDER = "server/replication/leader/batch_appender.ts";

/** Creates a bug that the scenario `transactions` detects. */
function simulated(rule: string, edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: "transactions" };
}

/**
 * Creates a bug with a rare schedule that a directed test detects, by default a unit test of the
 * edited module.
 */
function tested(
  rule: string,
  { name, of, ...edit }: Edit & { name: string; of?: string },
): PlantedBug {
  const test = { file: (of ?? edit.file).replace(/\.ts$/, "_test.ts"), filter: name };
  return { rule, edits: [edit], scenario: "transactions", test, seedsMax: 1 };
}

/** The planted bugs of this file, by name. */
export const PLANTED_TRANSACTION_BUGS: Readonly<Record<string, PlantedBug>> = {
  beginNotReplayed: simulated("S1: open transactions are derived from the log alone", {
    file: "server/replication/segment/read_producers.ts",
    from: "if (step !== null) {",
    to: "if (step !== null && !step.isBegin) {",
  }),
  tableTrimmed: tested("S3: the last producer table is retained until the open segment has one", {
    name: "retention deletes its first messages",
    of: "tests/sim/transactions/transactions.ts",
    file: APPENDER,
    from: "(this.#table!.size > 0 || isUrgent || evenIfEmpty) &&",
    to: "false &&",
  }),
  stableEndAtAppend: simulated("T7: the last stable offset corresponds to the high watermark", {
    file: "server/replication/leader/open_segment.ts",
    from: "    return this.writer.committed.control.transactions;",
    to: "    const { firstUnstableOffset } = this.writer.control.transactions;\n" +
      "    const known = this.writer.committed.control.transactions;\n" +
      "    return firstUnstableOffset === null ? { ...known, firstUnstableOffset } : known;",
  }),
  abortsOfOneSegment: simulated("T10: a read also checks later segments for aborts", {
    file: "server/controller/fetch/aborted_records.ts",
    from: "    const info = segmentOf(partition, segment);\n",
    to:
      "    const info = segmentOf(partition, segment);\n    if (info && info.baseOffset > start) continue;\n",
  }),
};
