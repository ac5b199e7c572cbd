/**
 * The record format of the offsets topic. The latest record for a key wins, so compaction removes
 * the earlier ones. A tombstone deletes the key.
 *
 * | bytes | key of a committed offset or a group |
 * | ----- | ------------------------------------ |
 * | 1 | 0 |
 * | 4 | topic epoch. A re-created topic has a higher one |
 * | 4, n | partition name; empty for the group's own state |
 * | 4, n | group id |
 *
 * | bytes | value |
 * | ----- | ----- |
 * | 1 | flags. 1: has commit metadata; 2: has `storedAt`; 4: copied by a mirror; 8: see {@link CommitMetadata.isEarliest} |
 * | 4, n | owner: the user whose memory quota the group is charged to; empty if unchanged |
 * | 8 | committed offset: the offset of the next message to read |
 * | 8 | only with flag 2: see {@link OffsetCommit.storedAt} |
 * | 4 | only with flag 1: the client's leader epoch plus 1; 0 for none |
 * | 8 | only with flag 1: commit time, in milliseconds since the Unix epoch |
 * | 4, n | only with flag 1: the client's metadata string, or the group's state as JSON |
 *
 * | bytes | key of a transactional id | value (transactions/transactional_id.ts) |
 * | ----- | ------------------------- | ---------------------------------------- |
 * | 1, 4, n | 1, the id | its complete state, which supersedes all earlier changes |
 * | 1, 4, n, 4 | 2, the id, the change's index since that state | one request's additions to the open transaction |
 *
 * An append with long keys is compressed (records/value_batches.ts), so the group id isn't repeated
 * per partition.
 *
 * ⛔ The key includes the topic epoch (rule K1 in docs/internals/groups.md). Otherwise:
 *
 * 1. Topic `t` is deleted and re-created, and its consumer commits offset 50.
 * 2. A slow node commits offset 7 for the same group and the old `t`.
 * 3. Compaction retains the later record, and the commit of 50 is lost.
 *
 * @module
 */

import { ByteReader, ByteWriter, getU32 } from "../../../../world/mod.ts";
import { APPEND_BYTES_MAX } from "../../../common/mod.ts";
import type { Message } from "../../../records/mod.ts";
import type { PartitionInfo } from "../../../metadata/mod.ts";

const KIND = { groupId: 0, transactionalId: 1, transactionChange: 2 } as const;
/** Maximum length of a name that {@link findOffsetKeys} recognizes, in bytes. */
const FOUND_NAME_BYTES_MAX = 300;
/** Matches a control character, or the replacement for invalid UTF-8. */
const ILLEGIBLE = /[\p{Cc}\uFFFD]/u;
const HAS_COMMIT_METADATA = 1;
const IS_FROM_TRANSACTION = 2;
const IS_MIRRORED = 4;
const IS_EARLIEST = 8;

/** The committed offset by which Kafka clients mean the start of the log. */
export const EARLIEST_COMMIT = -2;

/**
 * Identifies a partition. The topic epoch distinguishes it from a partition of a re-created topic.
 */
export type PartitionIdentity = Pick<PartitionInfo, "name" | "topicEpoch">;

/** The pseudo-partition in the key of a group's state record. */
export const GROUP_STATE: PartitionIdentity = { name: "", topicEpoch: 0 };

/** The metadata that is stored with a Kafka client's committed offset. */
export interface CommitMetadata {
  /** -1 if unknown. */
  readonly leaderEpoch: number;
  readonly committedMs: number;
  /** The client's metadata string. In a group's state record, the state as JSON. */
  readonly metadata: string;
  /** Whether a mirror has copied the offset from its source. */
  readonly isMirrored?: true;
  /**
   * Whether the client has committed -2 ({@link EARLIEST_COMMIT}), which means the start of the
   * log. Only Kafka clients get -2 back. All other readers get the current log start offset.
   *
   * The record's offset field holds the log start offset at the time of the commit.
   */
  readonly isEarliest?: true;
}

/** Identifies the committed offset of one group in one partition. */
export interface OffsetRecordKey {
  readonly partition: PartitionIdentity;
  readonly groupId: string;
}

/** An update of a committed offset. */
export interface OffsetCommit extends OffsetRecordKey {
  /** `null` deletes the committed offset. */
  readonly offset: number | null;
  /** `null` if the offset never expires, because it was committed over HTTP or by an operator. */
  readonly commitMetadata: CommitMetadata | null;
  /**
   * For a transactional commit, the log offset at which it became pending. Default: the offset of
   * its own record.
   */
  readonly storedAt?: number | undefined;
}

/**
 * A decoded record. `state` is `null` if the id was deleted. `change` is `null` if a later state
 * supersedes it.
 */
export type OffsetRecord =
  | OffsetCommit & { readonly kind: "offset"; readonly owner: string }
  | { readonly kind: "id"; readonly name: string; readonly state: Uint8Array | null }
  | { readonly kind: "change"; readonly name: string; readonly change: Uint8Array | null };

/** Identifies an entry of the offset table. */
export type TableKey =
  | OffsetRecordKey & { readonly kind: "offset" }
  | { readonly kind: "id"; readonly name: string };

/** Encodes the key of a committed offset or a group. */
export function encodeOffsetKey({ groupId, partition }: OffsetRecordKey): Uint8Array {
  return new ByteWriter().u8(KIND.groupId).u32(partition.topicEpoch).string(partition.name)
    .string(groupId).view;
}

/** Encodes the value of a committed offset or a group. Returns `null` for a tombstone. */
export function encodeOffsetValue(
  { commitMetadata, offset, storedAt }: OffsetCommit,
  owner: string,
): Uint8Array | null {
  if (offset === null) return null;
  const flags = (commitMetadata === null ? 0 : HAS_COMMIT_METADATA) |
    (storedAt === undefined ? 0 : IS_FROM_TRANSACTION) |
    (commitMetadata?.isMirrored ? IS_MIRRORED : 0) |
    (commitMetadata?.isEarliest ? IS_EARLIEST : 0);
  const writer = new ByteWriter().u8(flags).string(owner).u64(offset);
  if (storedAt !== undefined) writer.u64(storedAt);
  if (commitMetadata !== null) {
    writer.u32(commitMetadata.leaderEpoch + 1).u64(commitMetadata.committedMs).string(
      commitMetadata.metadata,
    );
  }
  return writer.view;
}

/** Encodes the key of a transactional id. */
export function encodeIdKey(name: string): Uint8Array {
  return new ByteWriter().u8(KIND.transactionalId).string(name).view;
}

/** Encodes the key of a change to an id's open transaction. */
export function encodeChangeKey(name: string, index: number): Uint8Array {
  return new ByteWriter().u8(KIND.transactionChange).string(name).u32(index).view;
}

/**
 * Yields whatever looks like the key of a committed offset in corrupt bytes. Use the result only
 * for reports.
 */
export function* findOffsetKeys(bytes: Uint8Array): Generator<OffsetRecordKey> {
  const decoder = new TextDecoder();
  const nameAt = (at: number) => {
    const length = at + 4 <= bytes.length ? getU32(bytes, at) : 0;
    const end = at + 4 + length;
    if (length === 0 || length > FOUND_NAME_BYTES_MAX || end > bytes.length) return null;
    const text = decoder.decode(bytes.subarray(at + 4, end));
    return ILLEGIBLE.test(text) ? null : { text, end };
  };
  for (let at = 0; at < bytes.length; at++) {
    const partition = bytes[at] === KIND.groupId ? nameAt(at + 5) : null;
    const group = partition && nameAt(partition.end);
    if (partition === null || group === null) continue;
    yield {
      groupId: group.text,
      partition: { name: partition.text, topicEpoch: getU32(bytes, at + 1) },
    };
  }
}

/**
 * Decodes a record. The `state` or `change` of the result is a view into `value`.
 * @throws {MalformedError}
 */
export function decodeOffsetRecord({ key, value }: Pick<Message, "key" | "value">): OffsetRecord {
  const names = new ByteReader(key!);
  const kind = names.u8();
  if (kind === KIND.transactionalId) return { kind: "id", name: names.string(), state: value };
  if (kind === KIND.transactionChange) {
    return { kind: "change", name: names.string(), change: value };
  }
  const topicEpoch = names.u32();
  const partition = { name: names.string(), topicEpoch };
  const groupId = names.string();
  const reader = value && new ByteReader(value);
  const flags = reader?.u8() ?? 0;
  return {
    kind: "offset",
    partition,
    groupId,
    owner: reader?.string() ?? "",
    offset: reader?.u64() ?? null,
    storedAt: flags & IS_FROM_TRANSACTION ? reader!.u64() : undefined,
    commitMetadata: (flags & HAS_COMMIT_METADATA) === 0 ? null : {
      leaderEpoch: reader!.u32() - 1,
      committedMs: reader!.u64(),
      metadata: reader!.string(APPEND_BYTES_MAX),
      ...(flags & IS_MIRRORED) !== 0 && { isMirrored: true },
      ...(flags & IS_EARLIEST) !== 0 && { isEarliest: true },
    },
  };
}
