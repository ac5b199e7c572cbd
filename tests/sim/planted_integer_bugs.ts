/**
 * Planted bugs (`planted_bugs.ts`) for integer overflow, and for the read-back verification of replacement data.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

function bug(rule: string, test: NonNullable<PlantedBug["test"]>, ...edits: Edit[]): PlantedBug {
  return { rule, edits, scenario: null, seedsMax: 1, test };
}

const store = (filter: string) => ({ file: "storage/large_counts_test.ts", filter });
const cluster = (filter: string) => ({ file: "tests/sim/large_numbers_test.ts", filter });
const replica = (filter: string) => ({
  file: "server/replication/follower/corrupt_replica_test.ts",
  filter,
});

/** The planted bugs of this file, by name. */
export const PLANTED_INTEGER_BUGS: Readonly<Record<string, PlantedBug>> = {
  integerTruncated: bug("a value fits the width of its field", {
    file: "world/fixed_width_test.ts",
    filter: "putU32",
  }, {
    file: "world/fixed_width.ts",
    from: 'value >>> 0 === value ? value : overflow(value, "u32")',
    to: "value >>> 0",
  }),
  frameCountOverflows: bug("a frame has at most 2^31 positions", store("of one append"), {
    file: "storage/writing/staging.ts",
    from: " && positions <= FRAME_POSITIONS_MAX",
    to: "",
  }),
  journalCountOverflows: bug("a journal record has at most 2^31 positions", store("of one cycle"), {
    file: "storage/writing/cycle.ts",
    from: "positionsOf(parts) <= FRAME_POSITIONS_MAX;",
    to: "true;",
  }),
  replayedCountOverflows: bug(
    "frames that recovery merges have at most 2^31 positions",
    store("of several cycles"),
    {
      file: "storage/layout/data_records.ts",
      from: "this.count + count <= FRAME_POSITIONS_MAX",
      to: "count >= 0",
    },
  ),
  joinedLogTooLong: bug("a compacted log spans at most 2^31 offsets", {
    file: "server/features/compaction/plan_test.ts",
    filter: "at most 2^31 offsets",
  }, {
    file: "server/features/compaction/plan.ts",
    from: ".baseOffset > LOG_OFFSETS_MAX) return false;",
    to: ".baseOffset < 0) return false;",
  }),
  logIdsOverflow: bug(
    "a log store rejects appends before its log ids overflow",
    store("its log ids"),
    {
      file: "storage/log_store.ts",
      from: "log.id > WRITABLE_LOG_ID_MAX && ",
      to: "log.id < 0 && ",
    },
  ),
  importedLogTooLong: bug("an imported log has at most 2^31 offsets", cluster("An import splits"), {
    file: "server/broker/topic_imports.ts",
    from: "while (offset + reader.offsets > logStart + LOG_OFFSETS_MAX) {",
    to: "while (logStart < 0) {",
  }),
  digestReadsMemory: bug("a copy is verified from its extents", replica("digest() reads a log"), {
    file: "server/replication/follower/replicas.ts",
    from: "await log.syncToExtents().catch(",
    to: "await log.sync().catch(",
  }),
  replacementReadFromMemory: bug(
    "the replacement of a corrupt replica is verified from its extents",
    replica("reads the new copy"),
    {
      file: "server/replication/follower/replica_copier.ts",
      from: "      await replacement.log!.syncToExtents();\n",
      to: "",
    },
  ),
  lastSegmentNumberSealed: bug("segment numbers never exceed Kafka's maximum leader epoch", {
    file: "server/metadata/state_test.ts",
    filter: "no leader epoch",
  }, {
    file: "server/metadata/state.ts",
    from: "if (segment.number >= SEGMENT_NUMBER_MAX) return",
    to: "if (segment.number < 0) return",
  }),
};
