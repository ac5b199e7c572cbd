/**
 * Planted bugs (`planted_bugs.ts`) for transactions. The rule ids are those of docs/internals/transactions.md.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const APPENDER = "server/replication/leader/batch_appender.ts";
const TABLE = "server/replication/segment/producer_table.ts";
const COORDINATOR = "server/features/transactions/transaction_coordinator.ts";
const ASK_PENDING =
  "const pending = new Set(requireStable ? await broker.transactionCalls.pendingOf(groupId) : []);";
const READ_OFFSETS = "const found = await broker.groups.fetchOffsets(groupId, names ?? null);";

/** Creates a bug that the scenario `transactions` detects. */
function simulated(rule: string, edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: "transactions" };
}

/** Creates a bug with a rare schedule that a directed test detects, by default a unit test of the edited module. */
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
  beginApartFromBatch: tested("S2: a begin record and its batch are one append", {
    name: "first batch atomically",
    file: APPENDER,
    from: "writer.appendStep(record, batches);",
    to: "(writer.appendStep(record, null), new Promise<number>((resolve, reject) =>" +
      " writer.appendAtomically({ resolve, reject }, batches)));",
  }),
  tableTrimmed: tested("S3: the last producer table is retained until the open segment has one", {
    name: "retention deletes its first messages",
    of: "tests/sim/transactions.ts",
    file: APPENDER,
    from: "(this.#table!.size > 0 || isUrgent || evenIfEmpty) &&",
    to: "false &&",
  }),
  shorterReplicaBelieved: tested(
    "S4: only a replica of the sealed length reports open transactions",
    {
      name: "uses the transaction state",
      file: "server/replication/recovery/recovery.ts",
      from: "length === longest.length && transactions !== null",
      to: "transactions !== null",
    },
  ),
  takenBackStaysOpen: tested("S5: the producer table is reloaded when the log rolls records back", {
    name: "whose begin record was rolled back",
    file: APPENDER,
    from: "if (rollbacks !== this.#rollbacks) this.#table = this.#recentAborts = null;",
    to: "",
  }),
  openForgotten: tested("S6: a producer with an open transaction is never evicted", {
    name: "never expires",
    of: APPENDER,
    file: TABLE,
    from: "if (this.#open?.has(producer)) continue;",
    to: "",
  }),
  responseBeforeDecision: tested("T1: a decision is committed before it is sent", {
    name: "expose a decision",
    file: COORDINATOR,
    from: "      term.writing.set(name, id);\n",
    to:
      "      term.writing.set(name, id);\n      if (id.isEnding) responses.forEach((respond) => respond());\n",
  }),
  unknownOutcomeForgotten: tested("T2: the coordinator doesn't respond after an unknown outcome", {
    name: "unknown outcome",
    file: COORDINATOR,
    from: "if (!isCertain && term === this.#term) this.#log.release();",
    to: "",
  }),
  endWithoutNumber: tested("T3: a marker identifies its transaction", {
    name: "leaves a later transaction open",
    file: APPENDER,
    from: "const hasEnded = latest !== null &&",
    to: "const hasEnded = latest !== null && openFrom === null &&",
  }),
  doneFromMemory: tested("T4: a partition completes a transaction only with a committed record", {
    name: "only when a record is committed",
    file: APPENDER,
    from: "if (hasEnded) return await writer.allCommitted();",
    to: "if (hasEnded || openFrom === null) return;",
  }),
  endedOpensAgain: tested("T5: a batch never reopens a completed transaction", {
    name: "ends during its verification",
    of: APPENDER,
    file: TABLE,
    from: "if (latest !== null && transaction <= latest.number) {",
    to: "if (false) {",
  }),
  nextBeginsEarly: tested(
    "T6: the next transaction begins after all partitions complete the last",
    {
      name: "only after all markers",
      file: "server/features/transactions/transactional_id.ts",
      from: "    if (!this.isEnding) return;\n",
      to: "    return;\n",
    },
  ),
  nextEpochContinues: tested("a batch continues the open transaction only with the same epoch", {
    name: "leaves a later transaction open",
    of: APPENDER,
    file: TABLE,
    from: "transaction.epoch !== batch.producerEpoch;",
    to: "false;",
  }),
  stableEndAtAppend: simulated("T7: the last stable offset corresponds to the high watermark", {
    file: "server/replication/leader/open_segment.ts",
    from: "    return this.writer.committed.control.transactions;",
    to: "    const { firstUnstableOffset } = this.writer.control.transactions;\n" +
      "    const known = this.writer.committed.control.transactions;\n" +
      "    return firstUnstableOffset === null ? { ...known, firstUnstableOffset } : known;",
  }),
  offsetsInSecondAppend: tested("T8: a decision and its offsets are one append", {
    name: "reports an offset as pending",
    file: COORDINATOR,
    from:
      "append.commitPending({ partition: { name: partition, topicEpoch }, groupId, ...pending });",
    to: `responses.push(() => {
        const later = this.#writer.begin(PREPAID);
        later.commitPending({ partition: { name: partition, topicEpoch }, groupId, ...pending });
        void this.#writer.append(later);
      });`,
  }),
  pendingNotSeen: tested("T9: an offset is pending as soon as it is appended", {
    name: "reports an offset as pending",
    file: COORDINATOR,
    from: "for (const id of [...ids.unfinished, ...writing.values()]) {",
    to: "for (const id of ids.unfinished) {",
  }),
  pendingAskedLast: tested("T9: pending offsets are checked before offsets are read", {
    name: "if a transaction commits concurrently",
    of: "server/protocols/kafka/apis/transactions.ts",
    file: "server/protocols/kafka/apis/offset_fetch.ts",
    from: `    ${ASK_PENDING}\n    ${READ_OFFSETS}\n`,
    to: `    ${READ_OFFSETS}\n    ${ASK_PENDING}\n`,
  }),
  abortsOfOneSegment: simulated("T10: a read also checks later segments for aborts", {
    file: "server/partitions/read/aborted_records.ts",
    from: "    const info = segmentOf(partition, segment);\n",
    to:
      "    const info = segmentOf(partition, segment);\n    if (info && info.baseOffset > start) continue;\n",
  }),
  failedJoinOvertaken: tested("T11: if adding a partition fails, later pipelined batches fail", {
    name: "failed transaction verification",
    of: "server/partitions/append/connection_appends.ts",
    file: "server/partitions/append/pending_append.ts",
    from: "listener.onAppendDone(error);",
    to: "listener.onAppendDone(this.producer === null ? error : undefined);",
  }),
};
