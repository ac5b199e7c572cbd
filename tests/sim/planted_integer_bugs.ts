/**
 * The planted bugs (`planted_bugs.ts`) of fixed-width integers, and of reading back what replaces data.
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

/** By name. */
export const PLANTED_INTEGER_BUGS: Readonly<Record<string, PlantedBug>> = {
  integerTruncated: bug("a value fits the width that it is written into", {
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
  journalCountOverflows: bug("… and so has a journal record", store("of one cycle"), {
    file: "storage/writing/cycle.ts",
    from: " || !fitsJournalRecord(parts);",
    to: ";",
  }),
  replayedCountOverflows: bug("… also when recovery joins them", store("of several cycles"), {
    file: "storage/layout/data_records.ts",
    from: "this.count + count <= FRAME_POSITIONS_MAX",
    to: "count >= 0",
  }),
  joinedLogTooLong: bug("a compacted log joins at most 2^31 offsets", {
    file: "server/features/compaction/plan_test.ts",
    filter: "at most 2^31 offsets",
  }, {
    file: "server/features/compaction/plan.ts",
    from: ".baseOffset > LOG_OFFSETS_MAX) return false;",
    to: ".baseOffset < 0) return false;",
  }),
  logIdsOverflow: bug("a store refuses appends before its log ids end", store("its log ids"), {
    file: "storage/log_store.ts",
    from: "log.id > WRITABLE_LOG_ID_MAX && ",
    to: "log.id < 0 && ",
  }),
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
  replacementReadFromMemory: bug("… also one of a corrupt replica", replica("reads the new copy"), {
    file: "server/replication/follower/replica_copier.ts",
    from: "      await replacement.log!.syncToExtents();\n",
    to: "",
  }),
  lastSegmentNumberSealed: bug("segment numbers end at Kafka's last leader epoch", {
    file: "server/metadata/state_test.ts",
    filter: "no leader epoch",
  }, {
    file: "server/metadata/state.ts",
    from: "if (segment.number >= SEGMENT_NUMBER_MAX) return",
    to: "if (segment.number < 0) return",
  }),
};
