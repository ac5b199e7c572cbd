/**
 * The planted bugs of compaction: see `planted_bugs.ts`.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const COMPACTOR = "server/features/compaction/compactor.ts";
const CURSOR_ENTRY = "server/features/groups/offsets/offset_record.ts";
const CURSOR_WRITER = "server/features/groups/offsets/offset_writer.ts";
const CURSORS = "server/features/groups/offsets/committed_offsets.ts";
const PLAN = "server/features/compaction/plan.ts";
const RUN = "server/features/compaction/run.ts";
const REWRITES = "server/metadata/rewrites.ts";

function bug(rule: string, ...edits: Edit[]): PlantedBug {
  return { rule, edits, scenario: "compaction" };
}

function rare(rule: string, test: NonNullable<PlantedBug["test"]>, ...edits: Edit[]): PlantedBug {
  return { rule, edits, scenario: null, seedsMax: 1, test };
}

const rewrites = (filter: string) => ({ file: "server/metadata/rewrites_test.ts", filter });
const situation = (filter: string) => ({ file: "tests/sim/compaction_test.ts", filter });
const backup = (filter: string) => ({ file: "tests/sim/backup_test.ts", filter });
const cursors = (filter: string) => ({ file: "tests/sim/committed_offsets_test.ts", filter });

/** By name. */
export const PLANTED_COMPACTION_BUGS: Readonly<Record<string, PlantedBug>> = {
  undecidedReplaces: rare("only decided messages replace others", {
    file: "server/features/compaction/plan_test.ts",
    filter: "excludes unstable and recent",
  }, {
    file: PLAN,
    from: "Math.min(lastStableOffset, openSegmentOf(partition).baseOffset)",
    to: "openSegmentOf(partition).baseOffset",
  }),
  unstoredReplaces: rare(
    "B1: only messages in the bucket replace others",
    backup("replaces no value"),
    {
      file: PLAN,
      from: "unstored?.baseOffset ?? Infinity",
      to: "Infinity",
    },
  ),
  swapBeforeUpload: rare(
    "B2: the bucket has a new log before the swap",
    backup("the whole table"),
    {
      file: RUN,
      from: "await this.#parts.upload({ header, replicas })",
      to: "header && null",
    },
  ),
  compactedCursorsCut: rare("B3: no restore point has a part of $offsets", backup("a part of it"), {
    file: "server/features/backup/planner.ts",
    from: "!isDue || losesKeys",
    to: "!isDue",
  }),
  abortedReplaces: bug("aborted messages replace no others, and go", {
    file: COMPACTOR,
    from: "      count: end - from,\n",
    to: "      count: end - from,\n      isUncommitted: true,\n",
  }),
  begunLogDeleted: rare(
    "a node deletes a new log only when metadata has passed it",
    rewrites("gives a generation"),
    {
      file: REWRITES,
      from: "return generation < compaction.generation || compaction.rewrite === null;",
      to: "return true;",
    },
  ),
  swapBeforeCopies: bug("a majority holds a new log before the swap", {
    file: "server/features/compaction/new_log.ts",
    from: "    await this.#copy();\n    const own",
    to: "    if (this.#others.length > 0) return [nodeId, ...this.#others];\n    const own",
  }),
  oldLogRepaired: rare(
    "a repair of the old log is refused after the swap",
    rewrites("from before a swap"),
    {
      file: REWRITES,
      from: "replicaChanges: first.replicaChanges + 1,",
      to: "replicaChanges: 0,",
    },
  ),
  compactedLengthTaken: rare(
    "a leader takes no length from a compacted segment",
    { file: "server/replication/leader/open_segment_test.ts", filter: "takes no length" },
    {
      file: "server/replication/leader/open_segment.ts",
      from: "if (sealed !== undefined && sealed.generation > 0) return null;",
      to: "",
    },
  ),
  segmentLeftOut: bug("a run leaves no segment out", {
    file: RUN,
    from: "    while (left.length > 0) left.splice",
    to: "    left.shift();\n    while (left.length > 0) left.splice",
  }),
  newestFirst: bug("a run replaces the oldest segment first", {
    file: RUN,
    from: "    while (left.length > 0) left.splice(0, await this.#cleanFirst(left));",
    to: "    while (left.length > 0) await this.#cleanFirst([left.pop()!]);",
  }),
  tombstoneGoesAtOnce: bug("a tombstone stays for delete.retention.ms", {
    file: PLAN,
    from: "dates.findLast(({ ms }) => isOlder(ms, tombstoneMs))",
    to: "dates.at(-1)",
  }),
  oldMetadataServes: rare(
    "a node with old metadata doesn't serve compacted topics",
    situation("is cut off serves"),
    {
      file: "server/partitions/routing/routes.ts",
      from: "return this.#clock.nowMs() - this.#metadata.refreshedMs > ageMsMax;",
      to: "return ageMsMax < 0;",
    },
  ),
  keyWithoutTopicNumber: rare(
    "K1: a cursor's key has the number of its topic",
    cursors("late move in a deleted topic"),
    { file: CURSOR_ENTRY, from: ".u32(partition.topicEpoch)", to: ".u32(0)" },
    {
      file: CURSOR_ENTRY,
      from: "{ commitMetadata, offset, storedAt }: OffsetCommit",
      to: "{ commitMetadata, offset, partition, storedAt }: OffsetCommit",
    },
    {
      file: CURSOR_ENTRY,
      from: "return writer.view;",
      to: "return writer.u32(partition.topicEpoch).view;",
    },
    {
      file: CURSOR_ENTRY,
      from: "const topicEpoch = names.u32();",
      to:
        "const topicEpoch = names.u32() + (value ? new ByteReader(value.subarray(-4)).u32() : 0);",
    },
  ),
  oldTableReadsOn: rare(
    "C7: a table that wasn't read for long is read from the beginning",
    cursors("longer than tombstones stay"),
    { file: CURSORS, from: "> tombstoneMs / 2)", to: "> tombstoneMs * Infinity)" },
  ),
  tableEndsEarly: rare(
    "a table is read beyond what has replaced its entries",
    cursors("reads the later moves"),
    { file: CURSORS, from: "openSegmentOf(this.#topic!).baseOffset", to: "0" },
  ),
  outdatedOffsetAppended: rare("a transaction's offset isn't appended behind a later one", {
    file: "server/features/transactions/transaction_coordinator_test.ts",
    filter: "appends no offset behind",
  }, { file: CURSOR_WRITER, from: "stored.has(id))?", to: "stored.size < 0)?" }),
  movedCursorForgotten: rare("a cursor that has moved meanwhile isn't forgotten", {
    file: "server/features/groups/coordinator_test.ts",
    filter: "about to replace",
  }, { file: CURSOR_WRITER, from: "=== found.storedAt", to: ">= 0" }),
  lastTombstoneRemoved: rare(
    "C8: a tombstone at the last offset stays",
    situation("keeps only the tombstone at its end"),
    { file: PLAN, from: "before: Math.min(before, lastOffset)", to: "before" },
  ),
  lastMarkerRemoved: rare(
    "C8: a transaction marker at the last offset stays",
    situation("ends with a transaction marker"),
    {
      file: "server/features/compaction/cleaner.ts",
      from: "offset === lastOffset &&",
      to: "offset === -1 &&",
    },
  ),
  lastStableRecordCleaned: rare(
    "C8: the segment that ends before an open transaction isn't compacted",
    { file: "server/features/compaction/plan_test.ts", filter: "excludes unstable and recent" },
    {
      file: PLAN,
      from: "lastStableOffset < highWatermark ? lastOffset : lastStableOffset",
      to: "highWatermark",
    },
  ),
  highestNumberKept: bug("joined segments keep the lowest number as their leader epoch", {
    file: "server/partitions/read/leader_epoch.ts",
    from: "number <= leaderEpoch && (count ?? 0) > 0",
    to:
      "    (known.segments.find((next) => next.number > number)?.number ?? 0) - 1 <= leaderEpoch &&\n" +
      "    (count ?? 0) > 0",
  }),
  producerKept: rare("batches of a compacted log have no producer and no transaction", {
    file: "server/features/compaction/cleaner_test.ts",
    filter: "in non-transactional batches",
  }, {
    file: "server/records/filtered_batch.ts",
    from: "  makePlain(batch);\n",
    to: "",
  }),
  batchEndsWithGap: bug("a batch of a compacted log ends with a message", {
    file: "server/records/filtered_batch.ts",
    from: "end = kept.at(-FIELDS_PER_RECORD)! + 1;",
    to: "end = header.lastOffsetDelta + 1;",
  }),
  joinedSegmentTrimmed: rare(
    "a trim keeps a joined segment that holds one that is to stay",
    rewrites("from before a swap"),
    {
      file: "server/metadata/state.ts",
      from: "    if (isJoined) goes--;",
      to: "",
    },
  ),
  producersCompacted: bug("the open segment knows the producers before theirs is replaced", {
    file: RUN,
    from: "    await this.#parts.carryOver();\n",
    to: "",
  }),
};
