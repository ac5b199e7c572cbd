/**
 * Validates the offsets of a commit, and converts them to moves of cursors.
 *
 * @module
 */

import { OffsetOutOfRangeError } from "../../common/mod.ts";
import type { CommitMetadata, Move } from "./offsets/mod.ts";
import type { Routes } from "../../partitions/mod.ts";
import { GroupError } from "./group_error.ts";

/** Characters of the client's own text in a commit. As in Kafka. */
const METADATA_CHARS_MAX = 4096;

/** What a tombstone says. */
export const FORGOTTEN = { offset: null, note: null } as const;

/** An offset to be committed. */
export interface OffsetToCommit extends Omit<CommitMetadata, "committedMs"> {
  readonly partition: string;
  readonly offset: number;
  /** The commit is refused if the topic has another id. Default: any. */
  readonly topicId?: string | undefined;
  /** Whether the offset never expires. It has no note then. */
  readonly isKept?: boolean;
  /** Set on the first offset of a call that continues a larger request. Its earlier offsets are committed. */
  readonly isContinuation?: boolean;
}

/** What the offsets of one commit have in common. */
interface Commit {
  readonly groupId: string;
  /** Milliseconds since 1970. */
  readonly committedMs: number;
  readonly routes: Pick<Routes, "mustFindPartition">;
}

/** Returns a move or an error for each offset. */
export function movesOf(
  offsets: readonly OffsetToCommit[],
  commit: Commit,
): Promise<(Move | Error)[]> {
  return Promise.all(offsets.map((each) => moveOf(each, commit).catch((error) => error as Error)));
}

async function moveOf(
  { isKept, leaderEpoch, metadata, offset, partition, topicId }: OffsetToCommit,
  { committedMs, groupId, routes }: Commit,
): Promise<Move> {
  const { topicEpoch, name } = await routes.mustFindPartition(partition, topicId);
  if (offset > Number.MAX_SAFE_INTEGER) {
    throw new OffsetOutOfRangeError(`${offset} is no offset of ${partition}`);
  }
  if (metadata.length > METADATA_CHARS_MAX) {
    const text = `metadata has more than ${METADATA_CHARS_MAX} characters`;
    throw new GroupError("metadataTooLarge", text);
  }
  const move = { cursor: groupId, partition: { topicEpoch, name } };
  // ⛔ A negative offset means that there is none. KafkaJS commits it after its place was deleted, and ends if that fails.
  if (offset < 0) return { ...move, ...FORGOTTEN };
  const note = { leaderEpoch: Math.max(-1, leaderEpoch), metadata, committedMs };
  return { ...move, offset, note: isKept ? null : note };
}
