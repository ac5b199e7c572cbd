/**
 * The partitions that a group's loop owns, and their commits. A position has three offsets:
 *
 * ```text
 * committedOffset   ≤   processedOffset   ≤   offset
 * a node confirmed it   a commit may send it  the caller has received all before it
 * ```
 *
 * ⛔ A commit sends only `processedOffset`, which never passes a message that the caller may still
 * hold.
 *
 * @module
 */

import { Semaphore } from "../world/semaphore.ts";
import type { Consumer, Member } from "./consumer.ts";
import { ClientError, PartitionLostError } from "./errors.ts";
import type { MessagePosition } from "./message_types.ts";
import type { Position } from "./topic_poller.ts";

/** Options of {@link GroupOffsets}. */
export interface GroupOffsetsOptions {
  readonly consumer: Pick<Consumer, "commit">;
  readonly group: string;
  readonly topic: string;
  readonly topicId: string;
  /** See `TailOptions.autoCommit`. */
  readonly autoCommit: boolean | undefined;
  readonly onError: (error: Error) => void;
  /** Returns the identity for a commit, or `undefined` if the loop is not a member. */
  readonly member: () => Member | undefined;
}

/** Owns the processed and committed offsets of one loop. `GroupConsumer` calls it. */
export class GroupOffsets {
  /**
   * Serializes commits, transactions and revocations. A transaction names the offset it replaces.
   */
  readonly lock: Semaphore = new Semaphore(1);
  /** By partition. */
  readonly owned: Map<number, Position> = new Map();
  readonly #options: GroupOffsetsOptions;
  /** Who marks messages as processed. */
  #committer: "loop" | "caller" | "both";
  /** The highest offset that the caller has committed since the partition was adopted. */
  readonly #highestCommits: Map<number, number> = new Map();
  #hasWarnedOfOrder = false;

  constructor(options: GroupOffsetsOptions) {
    this.#options = options;
    this.#committer = options.autoCommit === false ? "caller" : "loop";
  }

  get isAutomatic(): boolean {
    return this.#committer !== "caller";
  }

  /** Takes over a partition. It keeps the loop's own progress if nobody has committed meanwhile. */
  adopt(position: Position, committedOffset: number | null): void {
    if (committedOffset !== null && committedOffset !== position.committedOffset) {
      position.offset = committedOffset;
    } else if (!this.isAutomatic) {
      // ⛔ The caller may have dropped its buffer when it lost the partition.
      position.offset = position.processedOffset;
    }
    position.processedOffset = position.offset;
    position.committedOffset = committedOffset;
    this.owned.set(position.partition, position);
    this.#highestCommits.delete(position.partition);
  }

  /**
   * With automatic commits, marks all that the caller has received, except its current messages.
   */
  markProcessed(current: readonly MessagePosition[]): void {
    if (!this.isAutomatic) return;
    const firstOffsets = new Map(current.toReversed().map((each) => [each.partition, each.offset]));
    for (const position of this.owned.values()) {
      advance(position, firstOffsets.get(position.partition) ?? position.offset);
    }
  }

  /**
   * ⛔ A caller that commits by itself probably buffers. An automatic commit would pass its buffer.
   */
  onCallerCommit(): void {
    if (this.#committer !== "loop") return;
    const { autoCommit, group, onError, topic } = this.#options;
    this.#committer = autoCommit ? "both" : "caller";
    const result = autoCommit
      ? "Automatic commits continue, and can pass buffered messages."
      : "Automatic commits stop now, but may have passed buffered messages.";
    onError(
      new ClientError(
        `The program commits ${topic} for group ${group} by itself. ${result} Set autoCommit: false.`,
      ),
    );
  }

  /**
   * Warns once if the caller commits a message after a later one of the same partition. It then
   * processes messages concurrently. If message 7 finishes first, its commit also covers message 6,
   * and a crash loses 6.
   */
  checkCommitOrder(messages: readonly MessagePosition[]): void {
    const highest = new Map<number, number>();
    for (const { offset, partition } of messages) {
      highest.set(partition, Math.max(offset, highest.get(partition) ?? 0));
    }
    const { onError, topic } = this.#options;
    for (const [partition, offset] of highest) {
      const earlier = this.#highestCommits.get(partition) ?? 0;
      this.#highestCommits.set(partition, Math.max(earlier, offset));
      if (offset >= earlier || this.#hasWarnedOfOrder) continue;
      this.#hasWarnedOfOrder = true;
      onError(
        new ClientError(
          `The program commits ${topic}/${partition}@${offset} after offset ${earlier}. ` +
            "A commit includes all earlier messages, so a crash can lose unfinished ones. " +
            "Commit in order, or use batches() with Promise.all().",
        ),
      );
    }
  }

  /** Commits the processed offsets that have changed. The caller holds {@link lock}. */
  async send(positions: Iterable<Position> = this.owned.values()): Promise<void> {
    const { consumer, group, member, topic, topicId } = this.#options;
    const due = [...positions].filter(({ committedOffset, invalidOffset, processedOffset }) =>
      processedOffset !== committedOffset && processedOffset !== invalidOffset
    );
    if (due.length === 0) return;
    const offsets = due.map(({ partition, processedOffset: offset }) => ({ partition, offset }));
    await consumer.commit(group, { topic, topicId, offsets, member: member() });
    for (const [i, position] of due.entries()) position.committedOffset = offsets[i]!.offset;
  }

  /** @throws {PartitionLostError} unless the loop owns the partition. */
  requireOwned({ partition }: Position): void {
    if (this.owned.has(partition)) return;
    const { group, topic } = this.#options;
    throw new PartitionLostError(
      `${topic}/${partition} no longer belongs to this member of group ${group}.`,
    );
  }
}

/**
 * Marks the messages before `offset` as processed. The loop skips those that it has not yielded.
 */
export function advance(position: Position, offset: number): void {
  position.processedOffset = Math.max(position.processedOffset, offset);
  position.offset = Math.max(position.offset, offset);
}
