/**
 * Decides which offsets a `tail()` or `batches()` loop commits for its consumer group. The *caller*
 * is the program that iterates over the loop. `GroupConsumer` decides when to commit.
 *
 * ## The problem
 *
 * After a crash, the group resumes at its committed offset. If the loop has committed a message
 * that the caller was still working on, that message is lost. But the loop can't see when the
 * caller is done. It only sees that the caller asks for the next message, or calls `commit()`.
 *
 * ## The three offsets
 *
 * The loop keeps a `Position` for each partition, with `committedOffset` ≤ `processedOffset` ≤
 * `offset`:
 *
 * | field | the messages before it | it advances when |
 * | ----- | ---------------------- | ---------------- |
 * | `offset` | were yielded to the caller | the loop yields a message |
 * | `processedOffset` | are finished, and may be committed | see the modes below |
 * | `committedOffset` | are not delivered again after a crash | a node confirms a commit |
 *
 * ⛔ A commit sends only `processedOffset`, which never moves past a message that the caller may
 * still be working on.
 *
 * For example, the group has committed offset 100. The loop has since yielded the messages 100 to
 * 104, and the caller is working on 104. The three offsets are 100, 100 and 105. The next periodic
 * commit calls `markProcessed()`, which raises `processedOffset` to 104. `send()` commits 104, and
 * raises `committedOffset` when the node responds. After a crash, the group resumes with message
 * 104.
 *
 * ## The two modes
 *
 * - With `autoCommit: true`, a message is finished when the caller asks for the next one. That is
 *   wrong for a caller that collects messages in a buffer, because it asks for more before it has
 *   stored them.
 * - With `autoCommit: false`, a message is finished only when the caller commits it, or a later one
 *   of its partition. In the example, `processedOffset` would stay at 100 until the caller commits
 *   message 102, and then become 103.
 *
 * Only `each()` may omit the option. It starts in the first mode, and changes to the second if its
 * handler commits. In both modes, a transaction that commits the current messages also advances the
 * offsets.
 *
 * @module
 */

import { Semaphore } from "../../world/semaphore.ts";
import type { Consumer, Member } from "./consumer.ts";
import { ClientError, PartitionLostError } from "../common/errors.ts";
import type { MessagePosition } from "../common/message_types.ts";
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
   * Serializes commits, transactions and revocations. A transaction is rejected unless it states
   * the group's current committed offset, so no other commit may be in flight at the same time.
   */
  readonly lock: Semaphore = new Semaphore(1);
  /** By partition. */
  readonly owned: Map<number, Position> = new Map();
  /** Whether asking for the next message finishes one. See "The two modes" above. */
  isAutomatic: boolean;
  readonly #options: GroupOffsetsOptions;
  /** The highest offset that the caller has committed since the partition was adopted. */
  readonly #highestCommits: Map<number, number> = new Map();
  #hasWarnedOfOrder = false;

  constructor(options: GroupOffsetsOptions) {
    this.#options = options;
    this.isAutomatic = options.autoCommit !== false;
  }

  /**
   * Takes over a partition that was assigned to the loop, and chooses where to resume reading. If
   * the group has a `committedOffset` other than the one that the loop last saw, somebody else has
   * committed, and the loop resumes there. Otherwise it resumes after the last message that it
   * yielded or, without automatic commits, at `processedOffset`.
   */
  adopt(position: Position, committedOffset: number | null): void {
    if (committedOffset !== null && committedOffset !== position.committedOffset) {
      position.offset = committedOffset;
    } else if (!this.isAutomatic) {
      // ⛔ Yield the uncommitted messages again. The caller may have dropped its buffer when it lost
      // the partition, and its next commit would then skip them.
      position.offset = position.processedOffset;
    }
    position.processedOffset = position.offset;
    position.committedOffset = committedOffset;
    this.owned.set(position.partition, position);
    this.#highestCommits.delete(position.partition);
  }

  /**
   * Marks all yielded messages as processed, except `current`, which the caller is still working
   * on. Does nothing without automatic commits.
   */
  markProcessed(current: readonly MessagePosition[]): void {
    if (!this.isAutomatic) return;
    const firstOffsets = new Map(current.toReversed().map((each) => [each.partition, each.offset]));
    for (const position of this.owned.values()) {
      advance(position, firstOffsets.get(position.partition) ?? position.offset);
    }
  }

  /**
   * Called when the application commits explicitly. ⛔ A handler of `each()` that does so probably
   * collects messages in a buffer. An automatic commit would include those, and a crash would then
   * lose them. So automatic commits stop, unless the application has asked for them.
   */
  onCallerCommit(): void {
    const { autoCommit, group, onError, topic } = this.#options;
    if (!this.isAutomatic || autoCommit) return;
    this.isAutomatic = false;
    onError(
      new ClientError(
        `The program commits ${topic} for group ${group} by itself. Automatic commits stop now, ` +
          "but may have passed buffered messages. Set autoCommit: false.",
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
