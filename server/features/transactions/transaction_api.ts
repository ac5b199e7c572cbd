/**
 * The transaction coordinator's part of the broker interface.
 *
 * @module
 */

import type { MemberOfGeneration, OffsetToCommit } from "../groups/mod.ts";
import type {
  Decision,
  ProducerEpoch,
  ProducerStart,
  TransactionState,
} from "./transactional_id.ts";

/** Identifies a transactional producer. */
export interface Producer extends ProducerEpoch {
  readonly transactionalId: string;
}

/** Offsets that are committed for a group if the transaction commits. */
export interface TransactionOffsets {
  readonly groupId: string;
  /** The member that consumed the messages. If `null`, group membership is not validated. */
  readonly member: MemberOfGeneration | null;
  /**
   * The offsets. `from` is the expected committed offset, or `null` for none. Without `from`, there
   * is no check.
   */
  readonly offsets: readonly (OffsetToCommit & { readonly from?: number | null })[];
  /** The user whose memory quota a new group is charged to. */
  readonly owner?: string;
  /**
   * Whether the producer predates KIP-890, so that it must have sent AddOffsetsToTxn in the open
   * transaction. That request is a call without this flag, and without offsets. Default: false.
   */
  readonly isOldProtocol?: boolean;
}

/** Describes a transactional id and its current or last transaction. */
export interface TransactionReport extends Producer {
  readonly state: TransactionState;
  readonly owner: string;
  readonly timeoutMs: number;
  /**
   * Start time of the transaction, in milliseconds since the Unix epoch, or -1 if there is none.
   */
  readonly startedMs: number;
  /**
   * The transaction's partitions. After the decision, only those that don't have the marker yet.
   */
  readonly partitions: readonly string[];
  /** The groups with pending transactional offsets. */
  readonly groups: readonly string[];
}

/** The requests that transactional producers send to the coordinator. */
export interface TransactionApi {
  /**
   * See {@link TransactionalId.start}.
   * @throws {InvalidTimeoutError | RejectedError | LimitExceededError}
   */
  init(
    transactionalId: string,
    start: ProducerStart,
  ): Promise<Producer & { result: string | null }>;
  /**
   * Handles AddPartitionsToTxn of the pre-KIP-890 protocol. Begins a transaction if none is open,
   * and adds either all partitions or none. Returns an error or `null` per partition.
   */
  addPartitions(producer: Producer, names: readonly string[]): Promise<(unknown | null)[]>;
  /**
   * Adds offsets to the transaction, and returns an error or `null` per offset. If several commits
   * compete for a partition, the one that was written to the offsets topic last wins, regardless of
   * the order in which their transactions complete. Each added offset therefore records its
   * position in that topic.
   *
   * @throws {OffsetMismatchError | UnstableOffsetCommitError} if an offset's `from` differs from
   * the group's committed offset, or another transaction has a pending offset for its partition.
   * Offsets without `from` are not checked. The caller must abort.
   * @throws {GroupError} if the member may not commit.
   */
  addOffsets(producer: Producer, request: TransactionOffsets): Promise<(unknown | null)[]>;
  /**
   * Commits or aborts the open transaction ({@link TransactionalId.end}). Resolves when that
   * decision is durable. With `isAwaited`, it also waits briefly until the partitions have their
   * transaction markers, so that the caller can read its own writes.
   */
  end(producer: Producer, decision: Decision & { readonly isAwaited?: boolean }): Promise<Producer>;
  /**
   * Calls `visit` with a report for each transactional id, or for none if this node is not the
   * coordinator. The reports omit the transaction's partitions and groups.
   *
   * @param options `isUnfinishedOnly` skips the idle ids, which are on disk.
   */
  list(
    visit: (id: TransactionReport) => void,
    options?: { isUnfinishedOnly: boolean },
  ): Promise<void>;
}
