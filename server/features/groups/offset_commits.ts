/**
 * Validates the offsets of a commit request, and converts them to records for the offsets topic.
 *
 * @module
 */

import { OffsetOutOfRangeError } from "../../common/mod.ts";
import { type CommitMetadata, EARLIEST_COMMIT, type OffsetCommit } from "./offsets/mod.ts";
import type { Routes } from "../../controller/mod.ts";
import { GroupError } from "./group_error.ts";
import { defaultCommitEpochOf, logStartOffsetOf } from "../../metadata/mod.ts";

/** Maximum length of the metadata string of a commit, in characters. This is Kafka's default. */
export const METADATA_CHARS_MAX = 4096;

/** The fields of a commit that deletes an offset. */
export const DELETED = { offset: null, commitMetadata: null } as const;

/** An offset to be committed. */
export interface OffsetToCommit extends Omit<CommitMetadata, "committedMs" | "isEarliest"> {
  readonly partition: string;
  readonly offset: number;
  /** If set, the commit is rejected when the topic has a different id. */
  readonly topicId?: string | undefined;
  /** Whether the offset never expires. Such an offset is stored without commit metadata. */
  readonly isPermanent?: boolean;
  /**
   * Set on the first offset of a later chunk of a large request. The earlier chunks are already
   * committed.
   */
  readonly isContinuation?: boolean;
}

/** The context that all offsets of one request share. */
interface Commit {
  readonly groupId: string;
  /** Commit time, in milliseconds since the Unix epoch. */
  readonly committedMs: number;
  readonly routes: Pick<Routes, "mustFindPartition">;
}

/** Validates one offset, and returns its record. */
export async function commitOf(
  { isPermanent, leaderEpoch, metadata, offset, partition, topicId }: OffsetToCommit,
  { committedMs, groupId, routes }: Commit,
): Promise<OffsetCommit> {
  const info = await routes.mustFindPartition(partition, topicId);
  const { topicEpoch, name } = info;
  if (offset > Number.MAX_SAFE_INTEGER) {
    throw new OffsetOutOfRangeError(`offset ${offset} is out of range for ${partition}`);
  }
  if (metadata.length > METADATA_CHARS_MAX) {
    const text = `the offset metadata for ${partition} has ${metadata.length} characters, ` +
      `which exceeds the limit of ${METADATA_CHARS_MAX}`;
    throw new GroupError("metadataTooLarge", text);
  }
  const commit = { groupId, partition: { topicEpoch, name } };
  // A negative offset deletes the committed offset, except for -2, which means the start of the
  // log. KafkaJS commits -1 or -2 to reset a group, and after an out-of-range error. OffsetFetch
  // returns -1 for a deleted offset, so a client that has committed -1 reads -1 back.
  if (offset < 0 && offset !== EARLIEST_COMMIT) return { ...commit, ...DELETED };
  const epoch = leaderEpoch < 0 ? defaultCommitEpochOf(info) : leaderEpoch;
  const commitMetadata = { leaderEpoch: epoch, metadata, committedMs };
  if (offset === EARLIEST_COMMIT) {
    const earliest = { ...commitMetadata, isEarliest: true } as const;
    return { ...commit, offset: logStartOffsetOf(info), commitMetadata: earliest };
  }
  return { ...commit, offset, commitMetadata: isPermanent ? null : commitMetadata };
}
