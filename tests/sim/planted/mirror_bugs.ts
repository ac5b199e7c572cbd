/**
 * Planted bugs in mirrors. docs/internals/mirror.md defines the rules.
 *
 * @module
 */

import type { PlantedBug } from "./bugs.ts";

const MIRROR = "server/features/mirror/";
const APPENDER = "server/replication/leader/batch_appender.ts";
const OFFSETS = "server/features/groups/mirrored_offsets.ts";
const HISTORIES = { file: "tests/sim/mirror/histories_test.ts", filter: "despite faults" };
const PROMOTION = "tests/sim/mirror/promotion_test.ts";
const COPY = "tests/sim/mirror/copy_test.ts";

function foundBy(
  test: NonNullable<PlantedBug["test"]>,
  { rule, ...edit }: Record<"file" | "from" | "rule" | "to", string>,
): PlantedBug {
  return { rule, edits: [edit], scenario: null, seedsMax: 1, test };
}

/** The planted bugs of this file, by name. */
export const PLANTED_MIRROR_BUGS: Readonly<Record<string, PlantedBug>> = {
  mirrorTakesWrites: foundBy(HISTORIES, {
    rule: "MR1: a mirrored topic takes no other write",
    file: APPENDER,
    from: "requireUnmirrored(topic);",
    to: "",
  }),
  mirrorClosesGaps: foundBy(HISTORIES, {
    rule: "MR2: missing offsets become gap records",
    file: `${MIRROR}copied_records.ts`,
    from: "gap: baseOffset - this.#firstOffset - out.entryCount",
    to: "gap: 0",
  }),
  mirrorCopiesAborted: foundBy({
    file: `${MIRROR}copied_records_test.ts`,
    filter: "exactly the committed",
  }, {
    rule: "MR3: only committed records are copied",
    file: `${MIRROR}copied_records.ts`,
    from: "!this.#producers.has(header.producerId)",
    to: "true",
  }),
  mirrorIgnoresEpochs: foundBy(
    { file: COPY, filter: "lost its end" },
    {
      rule: "MR4: a truncated source stops the copy",
      file: `${MIRROR}partition_copy.ts`,
      from: "if (hasDiverged)",
      to: "if (false)",
    },
  ),
  mirrorIgnoresTopicId: foundBy(
    { file: COPY, filter: "re-created" },
    {
      rule: "MR4: a re-created topic stops the copy",
      file: `${MIRROR}context.ts`,
      from: "id !== sourceId",
      to: "false",
    },
  ),
  mirrorDoesNotClamp: foundBy(
    { file: PROMOTION, filter: "follows the source" },
    {
      rule: "MR8: a copied offset is within the copy",
      file: `${MIRROR}group_sync.ts`,
      from: "read.offset, copy.offset)",
      to: "read.offset)",
    },
  ),
  mirrorDoesNotVerify: foundBy(
    { file: PROMOTION, filter: "re-created" },
    {
      rule: "MR8: no offset is copied for a partition that has diverged",
      file: `${MIRROR}unverified_commits.ts`,
      from: "copy.verifiedMs > read.readMs",
      to: "true",
    },
  ),
  mirrorOverwritesGroup: foundBy(
    { file: PROMOTION, filter: "until it has moved" },
    {
      rule: "MR9: a group that has moved is never overwritten",
      file: OFFSETS,
      from: "commitMetadata?.isMirrored ?? false",
      to: "true",
    },
  ),
  mirrorIgnoresLastBatch: foundBy(
    { file: COPY, filter: "without an id" },
    {
      rule: "MR4: another last batch stops the copy",
      file: `${MIRROR}log_comparison.ts`,
      from: "digests.get(offset) !== digest",
      to: "false",
    },
  ),
  recopyLosesOffsets: foundBy(
    { file: "tests/sim/mirror/recopy_test.ts", filter: "keeps offsets" },
    {
      rule: "MR14: the offsets of a replaced copy are not swept",
      file: "server/features/groups/group_expiry.ts",
      from: "!hasTopicEpoch(routes.partitionNow(name), topicEpoch)",
      to: "true",
    },
  ),
  mirrorCopiesLate: foundBy(
    { file: PROMOTION, filter: "cut off" },
    {
      rule: "MR7: a promotion waits for the leaders",
      file: `${MIRROR}promotion.ts`,
      from: "await this.#drain(promoted);",
      to: "",
    },
  ),
  mirrorIgnoresDenies: foundBy(
    { file: `${MIRROR}mirrored_acls_test.ts`, filter: "never grants" },
    {
      rule: "MR10: no denied right is granted",
      file: `${MIRROR}mirrored_acls.ts`,
      from: "if (isDenied(binding))",
      to: "if (false)",
    },
  ),
  mirrorSkipsSilently: foundBy(
    { file: COPY, filter: "has deleted" },
    {
      rule: "MR4: only an operator accepts a loss",
      file: `${MIRROR}copy_stops.ts`,
      from: "stop?.cause === cause",
      to: "true",
    },
  ),
};
