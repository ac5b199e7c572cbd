/**
 * Planted bugs (`planted/bugs.ts`) for compaction.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const COMPACTOR = "server/features/compaction/compactor.ts";
const CURSOR_ENTRY = "server/features/groups/offsets/offset_record.ts";
const CURSORS = "server/features/groups/offsets/committed_offsets.ts";
const PLAN = "server/features/compaction/plan.ts";
const RUN = "server/features/compaction/run.ts";

function bug(rule: string, ...edits: Edit[]): PlantedBug {
  return { rule, edits, scenario: "compaction" };
}

function rare(rule: string, test: NonNullable<PlantedBug["test"]>, ...edits: Edit[]): PlantedBug {
  return { rule, edits, scenario: null, seedsMax: 1, test };
}

const situation = (filter: string) => ({ file: "tests/sim/compaction/compaction_test.ts", filter });
const backup = (filter: string) => ({ file: "tests/sim/bucket/backup_test.ts", filter });
const cursors = (filter: string) => ({
  file: "tests/sim/groups/committed_offsets_test.ts",
  filter,
});

/** The planted bugs of this file, by name. */
export const PLANTED_COMPACTION_BUGS: Readonly<Record<string, PlantedBug>> = {
  unstoredReplaces: rare(
    "B1: only uploaded messages replace others",
    backup("replaces no value"),
    {
      file: PLAN,
      from: "unstored?.baseOffset ?? Infinity",
      to: "Infinity",
    },
  ),
  swapBeforeUpload: rare(
    "B2: a compacted segment is uploaded before the swap",
    backup("has all keys"),
    {
      file: RUN,
      from: "await this.#upload({ header, replicas })",
      to: "header && null",
    },
  ),
  compactedCursorsCut: rare(
    "B3: no restore point has an incomplete copy of $offsets",
    backup("an incomplete copy"),
    {
      file: "server/features/backup/planner.ts",
      from: "!isDue || losesKeys",
      to: "!isDue",
    },
  ),
  abortedReplaces: bug("aborted messages replace no others, and are removed", {
    file: COMPACTOR,
    from: "      count: end - from,\n",
    to: "      count: end - from,\n      isUncommitted: true,\n",
  }),
  swapBeforeCopies: bug("a majority holds a compacted log before the swap", {
    file: "server/features/compaction/new_log.ts",
    from: "    await this.#copy();\n    const own",
    to: "    if (this.#others.length > 0) return [nodeId, ...this.#others];\n    const own",
  }),
  segmentLeftOut: bug("a compaction run skips no segment", {
    file: RUN,
    from: "    while (left.length > 0) left.splice",
    to: "    left.shift();\n    while (left.length > 0) left.splice",
  }),
  newestFirst: bug("a compaction run replaces the oldest segment first", {
    file: RUN,
    from: "    while (left.length > 0) left.splice(0, await this.#cleanFirst(left));",
    to: "    while (left.length > 0) await this.#cleanFirst([left.pop()!]);",
  }),
  tombstoneGoesAtOnce: bug("a tombstone is retained for delete.retention.ms", {
    file: PLAN,
    from: "dates.findLast(({ ms }) => isOlder(ms, tombstoneMs))",
    to: "dates.at(-1)",
  }),
  oldMetadataServes: rare(
    "a node with stale metadata doesn't serve compacted topics",
    situation("isolated node serves"),
    {
      file: "server/controller/routing/routes.ts",
      from: "return this.clock.nowMs() - this.#metadata.refreshedMs > ageMsMax;",
      to: "return ageMsMax < 0;",
    },
  ),
  keyWithoutTopicNumber: rare(
    "K1: the key of a committed offset includes the topic epoch",
    cursors("late commit for a deleted topic"),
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
    "C7: a stale key index is reloaded from the log start offset",
    cursors("older than the tombstone retention"),
    { file: CURSORS, from: "> tombstoneMs / 2)", to: "> tombstoneMs * Infinity)" },
  ),
  tableEndsEarly: rare(
    "a key index is loaded past the messages that replaced its entries",
    cursors("reads the later commits"),
    { file: CURSORS, from: "openSegmentOf(this.#topic!).baseOffset", to: "0" },
  ),
  lastTombstoneRemoved: rare(
    "C8: a tombstone at the last offset is retained",
    situation("only the final tombstone"),
    { file: PLAN, from: "before: Math.min(before, lastOffset)", to: "before" },
  ),
  lastMarkerRemoved: rare(
    "C8: a transaction marker at the last offset is retained",
    situation("ends with a transaction marker"),
    {
      file: "server/features/compaction/cleaner.ts",
      from: "offset === lastOffset &&",
      to: "offset === -1 &&",
    },
  ),
  batchEndsWithGap: bug("a batch of a compacted log ends with a message", {
    file: "server/records/filtered_batch.ts",
    from: "end = kept.at(-FIELDS_PER_RECORD)! + 1;",
    to: "end = header.lastOffsetDelta + 1;",
  }),
  producersCompacted: bug(
    "producer state is in the open segment before its old segment is replaced",
    {
      file: RUN,
      from:
        "    await this.#openSegment.batches.carryOver();\n    await this.#openSegment.queues.carryOver();\n",
      to: "",
    },
  ),
};
