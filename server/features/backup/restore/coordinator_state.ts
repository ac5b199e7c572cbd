/**
 * The state of the offsets topic at a restore point: committed offsets and transaction outcomes.
 *
 * A restore does not copy this topic. Most values change, so it writes a new one with the latest
 * value of each key.
 *
 * ⛔ A restored committed offset never exceeds its partition's end (rule 10 in
 * docs/internals/backup.md). Commit times are reset, so that groups don't expire at once (rule M8
 * in docs/internals/restore.md).
 *
 * @module
 */

import type { Crc32c, RecordBatch } from "../../../../storage/mod.ts";
import type { Clock, Random } from "../../../../world/mod.ts";
import type { TransactionNumber } from "../../../common/mod.ts";
import {
  APPEND_BATCH_MESSAGES,
  encodeIdKey,
  encodeOffsetKey,
  encodeOffsetValue,
  GROUP_STATE,
  inCurrentEpoch,
  type OffsetCommit,
  type OffsetTable,
  type PartitionIdentity,
  type StoredOffset,
} from "../../groups/offsets/mod.ts";
import { hasTopicEpoch, type PartitionInfo, topicOfPartition } from "../../../metadata/mod.ts";
import { KeyedMessages, ValueBatches } from "../../../records/mod.ts";
import { TransactionalId } from "../../transactions/transactional_id.ts";

/** Target size of one append, in bytes. */
const APPEND_BYTES = 256 * 1024;

/** Dependencies for writing the new offsets topic. */
export interface RewriteDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly crc32c: Crc32c;
  /** Generates a producer id of the new cluster. */
  readonly newProducerId: () => bigint;
  /**
   * Returns the offset after the partition's last restored message, or `null` if it is not
   * restored.
   */
  readonly endOf: (partition: PartitionIdentity) => number | null;
}

/** The state of the group and transaction coordinators. */
export class CoordinatorState {
  readonly #table: OffsetTable;
  /** Transactions with this number or higher started after the restore point. */
  readonly #nextTransaction: TransactionNumber;
  readonly #open: Set<TransactionNumber> = new Set();
  /** The last transaction of each transactional id, if it is committed. */
  readonly #committed: BigUint64Array;
  /** The commits that only markers show. */
  readonly #learned: Set<TransactionNumber> = new Set();
  /**
   * The committed offsets of the topic that {@link offsetsOf} was last called for, by partition.
   */
  #ofTopic: { topic: string; offsets: Map<string, (StoredOffset & { owner: string })[]> } | null =
    null;

  /**
   * @param next The number of a transaction that would start directly after the table's last
   * message.
   */
  constructor(table: OffsetTable, next: TransactionNumber) {
    this.#table = table;
    this.#nextTransaction = next;
    const committed = new BigUint64Array(table.transactionalIds.size);
    let count = 0;
    for (const stored of table.transactionalIds.values()) {
      const { state, transaction } = TransactionalId.decode(stored.name, stored).saved;
      if (state === "open") this.#open.add(transaction);
      if (state === "committing" || state === "committed") committed[count++] = transaction;
    }
    this.#committed = committed.subarray(0, count);
  }

  /** Number of groups. */
  get groupCount(): number {
    return this.#table.groups.size;
  }

  /**
   * Returns the committed offsets of a partition. `metadata` is `null` for one that never expires.
   */
  offsetsOf(
    partition: PartitionInfo,
  ): { group: string; owner: string; offset: number; metadata: string | null }[] {
    const { name, topic: { name: topic } } = partition;
    if (this.#ofTopic?.topic !== topic) {
      const all = this.#table.groups.values().flatMap(({ offsets, owner }) =>
        offsets.filter((each) => topicOfPartition(each.partition.name) === topic).map((each) => ({
          ...each,
          owner,
        }))
      );
      this.#ofTopic = { topic, offsets: Map.groupBy(all, (each) => each.partition.name) };
    }
    const oldestFirst = (this.#ofTopic.offsets.get(name) ?? [])
      .filter((each) => hasTopicEpoch(partition, each.partition.topicEpoch))
      .sort((a, b) => a.partition.topicEpoch - b.partition.topicEpoch);
    const newest = new Map(oldestFirst.map((each) => [each.groupId, each]));
    return Array.from(newest.values(), (stored) => {
      const { commitMetadata, offset } = inCurrentEpoch(partition, stored);
      const { groupId: group, owner } = stored;
      return { group, owner, offset, metadata: commitMetadata?.metadata ?? null };
    });
  }

  /** Whether the transaction was already committed or aborted at the restore point. */
  isDecided(transaction: TransactionNumber): boolean {
    return transaction < this.#nextTransaction && !this.#open.has(transaction);
  }

  /**
   * Whether a transaction that has no marker in some partition was committed. The offsets topic
   * shows only the latest transaction of each transactional id. That suffices, because a
   * transaction that is still open in a partition is the latest one of its id.
   */
  isCommitted(transaction: TransactionNumber): boolean {
    if (this.#learned.has(transaction)) return true;
    return this.#committed.includes(transaction);
  }

  /** Records that a partition has the commit marker of a transaction that is open in another. */
  learnCommit(transaction: TransactionNumber): void {
    this.#learned.add(transaction);
  }

  /** Yields the records of the new topic. Each batch is valid only until the next iteration. */
  *rewritten(deps: RewriteDeps): Iterable<RecordBatch> {
    const wallMs = Math.round(deps.clock.wallMs());
    const batches = new ValueBatches(deps);
    let entries = new KeyedMessages();
    for (const [key, value] of this.#entries(deps, wallMs)) {
      entries.addMessage(key, value);
      if (entries.count < APPEND_BATCH_MESSAGES && entries.bytes.length < APPEND_BYTES) continue;
      yield batches.pack(entries, wallMs);
      entries = new KeyedMessages();
    }
    if (entries.count > 0) yield batches.pack(entries, wallMs);
  }

  *#entries(deps: RewriteDeps, wallMs: number): Iterable<[Uint8Array, Uint8Array | null]> {
    const table = this.#table;
    for (const { owner, records } of table.groups.values()) {
      for (const entry of records.values()) {
        const move = restoredCommit(entry, { endOf: deps.endOf, wallMs });
        if (move !== null) yield [encodeOffsetKey(move), encodeOffsetValue(move, owner)];
      }
    }
    for (const stored of table.transactionalIds.values()) {
      const { name } = stored;
      const id = TransactionalId.decode(name, stored);
      id.restore({ wallMs, newProducerId: deps.newProducerId });
      yield [encodeIdKey(name), id.encode()];
    }
  }
}

/**
 * Adjusts a committed offset for the new cluster. Returns `null` if its partition is not restored.
 */
function restoredCommit(
  { groupId, commitMetadata, offset, partition }: StoredOffset,
  { endOf, wallMs }: Pick<RewriteDeps, "endOf"> & { wallMs: number },
): OffsetCommit | null {
  // ⛔ M8. Reset the commit time. Otherwise restoring a week-old backup would expire all groups
  // immediately.
  const newMetadata = commitMetadata && { ...commitMetadata, committedMs: wallMs };
  if (partition.name === GROUP_STATE.name) {
    // Clear the members, so that consumers rejoin and fetch the restored offsets.
    const metadata = JSON.stringify({ ...JSON.parse(commitMetadata!.metadata), members: [] });
    return { groupId, partition, offset, commitMetadata: { ...newMetadata!, metadata } };
  }
  const end = endOf(partition);
  // ⛔ Rule 10. A committed offset beyond the end would skip new messages.
  return end === null
    ? null
    : { groupId, partition, offset: Math.min(offset, end), commitMetadata: newMetadata };
}
