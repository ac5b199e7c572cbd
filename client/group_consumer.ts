/**
 * The group of a tail: its commits, and the partitions that it owns. Partitions change only between two messages.
 *
 * @module
 */

import { nextTurn, sleep } from "../world/clock.ts";
import { Semaphore } from "../world/semaphore.ts";
import type { Consumer, ListedOffsets } from "./consumer.ts";
import {
  ClientError,
  OffsetMismatchError,
  PartitionLostError,
  PartitionRequiredError,
} from "./errors.ts";
import { isRetriable } from "./http_transport.ts";
import { Membership, type MembershipOptions } from "./membership.ts";
import type { Position } from "./topic_poller.ts";
import type { LoopMessage } from "./transaction.ts";
import type { Message } from "./message_types.ts";

/** Auto-commit interval. After a crash, the messages of the last interval are redelivered. */
const COMMIT_INTERVAL_MS = 1000;
/** A loop yields after this time, because timers can't fire between two messages that are already fetched. */
const BUSY_MS_MAX = 100;
const PENDING_CHECK_MS = 250;
/** The time for a commit that the coordinator adds to `maxProcessingMs`. */
const REVOKE_MS = 30_000;
/** After this many sessions, the partitions of a crashed member have been reassigned. */
const SETTLED_SESSIONS = 1.5;

/** Options of a {@link GroupConsumer}. */
export interface GroupConsumerOptions extends Pick<MembershipOptions, "clock" | "group" | "retry"> {
  readonly consumer: Pick<Consumer, "commit" | "heartbeat" | "offsets">;
  readonly newId: () => string;
  readonly clientId: string;
  readonly topic: string;
  readonly topicId: string;
  /** The name of a partition that the loop consumes without joining the group, as with Kafka's `assign()`. */
  readonly manual: string | null;
  readonly maxProcessingMs: number;
  /** Aborts when the loop is to end. */
  readonly signal: AbortSignal;
  readonly positionOf: (partition: number) => Position;
  readonly onError: (error: Error) => void;
  /** Ends the loop with an error. */
  readonly fail: (error: unknown) => void;
}

/** Owns the membership and the commits of one `tail()` loop. */
export class GroupConsumer {
  readonly #options: GroupConsumerOptions;
  /** Serializes commits and transactions, because a transaction names the offset that it replaces. */
  readonly #commits = new Semaphore(1);
  /** The positions whose transaction failed, with its message's offset. They restart at the committed offset. */
  readonly #discarded: Map<Position, number> = new Map();
  /** Ends the auto-commits. They outlast the signal, because the last handler may hang. */
  readonly #closed = new AbortController();
  readonly #autoCommits: Promise<void>;
  /** The message that the caller is processing. */
  readonly #current = {
    position: null as Position | null,
    message: null as Message | null,
    sinceMs: 0,
  };
  #membership: Membership | null = null;
  #leaving: Promise<unknown> = Promise.resolve();
  #owned: ReadonlySet<Position> = new Set();
  #changed = new AbortController();
  #yieldedMs = 0;
  #partitionCount = 0;
  /** Whether the last commit got no response. It may have taken effect. */
  #isUnconfirmed = false;

  constructor(options: GroupConsumerOptions) {
    this.#options = options;
    this.#autoCommits = this.#autoCommit().catch(options.fail);
  }

  /** Commits, and then adopts the current assignment. Call it again when `changed` aborts. */
  async rebalance(): Promise<{ positions: readonly Position[]; changed: AbortSignal }> {
    const { manual, positionOf } = this.#options;
    await this.#retry(() => this.commit());
    this.#changed = new AbortController();
    const changed = this.#changed.signal;
    this.#owned = new Set();
    const membership = manual === null ? this.#membership ??= this.#join() : null;
    const assigned = membership && new Set(membership.acceptAssignment());
    if (assigned?.size === 0) return { positions: [], changed };
    let listed = await this.#listOffsets();
    // ⛔ The previous owner's transaction may still commit (KIP-447).
    while (
      listed.some((each) => each.hasPendingCommit && (assigned?.has(each.partition) ?? true))
    ) {
      await sleep(this.#options.clock, PENDING_CHECK_MS, this.#options.signal);
      listed = await this.#listOffsets();
    }
    this.#partitionCount = listed.length;
    const committed = new Map(listed.map((each) => [each.partition, each.committedOffset]));
    const positions = [...assigned ?? committed.keys()].map(positionOf);
    for (const position of positions) {
      this.#resume(position, committed.get(position.partition) ?? null);
    }
    if (membership === this.#membership) this.#owned = new Set(positions);
    // ⛔ Commit the start now. Otherwise a new group that starts at the end would miss messages if it restarts early.
    await this.#retry(() => this.commit());
    return { positions, changed };
  }

  /** Keeps the loop's own progress if nobody has committed meanwhile. */
  #resume(position: Position, committedOffset: number | null): void {
    position.offset = this.#discarded.get(position) ?? position.offset;
    this.#discarded.delete(position);
    if (committedOffset !== position.committedOffset) {
      position.offset = committedOffset ?? position.offset;
    }
    position.committedOffset = committedOffset;
  }

  /** Returns whether the caller may receive this message now. Otherwise, call {@link pause} and try again. */
  tryBegin(position: Position, message: Message): boolean {
    const nowMs = this.#options.clock.nowMs();
    if (nowMs - this.#yieldedMs > BUSY_MS_MAX || nowMs > this.#validUntilMs) return false;
    const current = this.#current;
    current.position = position;
    current.message = message;
    current.sinceMs = nowMs;
    return true;
  }

  /** Records that the caller has processed its message. */
  end(): void {
    this.#current.position = null;
  }

  /** Lets heartbeats and commits run. */
  async pause(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    if (clock.nowMs() > this.#validUntilMs) await sleep(clock, BUSY_MS_MAX, signal);
    else await nextTurn(clock);
    signal.throwIfAborted();
    this.#yieldedMs = clock.nowMs();
  }

  get #validUntilMs(): number {
    return this.#membership?.validUntilMs ?? Infinity;
  }

  /** Resolves when the other partitions have reached their end offsets, or belong to live members. */
  async awaitOthers(signal: AbortSignal): Promise<void> {
    const { clock, group, onError, positionOf } = this.#options;
    const isDone = ({ committedOffset, partition }: ListedOffsets) => {
      const position = positionOf(partition);
      return this.#owned.has(position) ||
        (committedOffset ?? position.offset) >= position.endOffset;
    };
    const sinceMs = clock.nowMs();
    while (clock.nowMs() - sinceMs < SETTLED_SESSIONS * (this.#membership?.sessionMs ?? 0)) {
      if (this.#membership?.assigned && (await this.#listOffsets()).every(isDone)) return;
      await sleep(clock, COMMIT_INTERVAL_MS, signal);
    }
    if (this.#membership === null) return;
    onError(
      new ClientError(`Other members of group ${group} have partitions with unread messages.`),
    );
  }

  /** Commits the processed offsets once. If the member is fenced, it rejoins. */
  commit(): Promise<void> {
    return this.#commits.take(async () => {
      const membership = this.#membership;
      const due = [...this.#owned].filter((each) =>
        each.offset !== each.committedOffset && each.offset !== each.invalidOffset &&
        !this.#discarded.has(each)
      );
      await this.#send(due)
        .catch((error) => this.#rejoinIfLost(membership, error));
    });
  }

  /** Whether the loop joins this group. `topic` and `topicId` must match if they are given. */
  isMemberOf(other: { group?: string; topic?: string; topicId?: string }): boolean {
    const { group, manual, topic, topicId } = this.#options;
    return manual === null && other.group === group && (other.topic ?? topic) === topic &&
      (other.topicId ?? topicId) === topicId;
  }

  /** Advances and commits a partition for `WalrusClient.commit`. Returns `null` unless the loop owns it. */
  maybeCommitAt(partition: number | null, offset: number): Promise<void> | null {
    if (partition === null && this.#partitionCount > 1) {
      throw new PartitionRequiredError(
        `partition required: use a name such as ${this.#options.topic}/0`,
      );
    }
    const position = [...this.#owned].find((each) => each.partition === (partition ?? 0));
    if (position === undefined) return null;
    return this.#commits.take(async () => {
      this.#requireOwned(position);
      position.offset = Math.max(position.offset, offset);
      await this.#send([position]);
    });
  }

  async #send(positions: readonly Position[]): Promise<void> {
    const { consumer, group, topic, topicId } = this.#options;
    if (positions.length === 0) return;
    for (const position of positions) this.#requireOwned(position);
    const due = new Map(positions.map((position) => [position, position.offset]));
    const offsets = Array.from(due, ([{ partition }, offset]) => ({ partition, offset }));
    this.#isUnconfirmed = true;
    await consumer.commit(group, { topic, topicId, offsets, member: this.#membership?.member });
    this.#isUnconfirmed = false;
    for (const [position, offset] of due) position.committedOffset = offset;
  }

  /** Lets a transaction commit this message. Returns `null` unless the caller is processing it. */
  maybeBind(message: Message): LoopMessage | null {
    const { position } = this.#current;
    if (position === null || message !== this.#current.message) return null;
    const { offset } = message;
    const { group, topic, topicId } = this.#options;
    return {
      group,
      start: {
        topic,
        topicId,
        partition: position.partition,
        to: Math.max(offset + 1, position.offset),
      },
      commit: (to, send) =>
        this.#commits.take(async () => {
          try {
            this.#requireOwned(position);
            if (this.#isUnconfirmed) await this.#retry(() => this.#send([position]));
            await send({ from: position.committedOffset, member: this.#membership?.member });
            position.offset = Math.max(position.offset, to);
            position.committedOffset = to;
          } catch (error) {
            // ⛔ If the caller catches the error, the loop must not commit the message without its output.
            if (error instanceof OffsetMismatchError || isRetriable(error)) this.#discard(position);
            throw error;
          }
        }),
    };
  }

  #requireOwned(position: Position): void {
    if (this.#owned.has(position) && !this.#discarded.has(position)) return;
    const { group, topic } = this.#options;
    throw new PartitionLostError(
      `${topic}/${position.partition} no longer belongs to this member of group ${group}.`,
    );
  }

  #discard(position: Position): void {
    this.#discarded.set(position, position.offset);
    this.#changed.abort();
  }

  /** Commits and leaves, after the signal has aborted. @throws if the commit fails. */
  async close(retry: (send: () => Promise<void>) => Promise<void>): Promise<void> {
    this.#closed.abort();
    await this.#autoCommits;
    try {
      await retry(() => this.commit());
    } finally {
      this.#leave();
      await this.#leaving;
    }
  }

  async #autoCommit(): Promise<void> {
    const { clock, fail, maxProcessingMs, retry, topic } = this.#options;
    const { signal } = this.#closed;
    while (true) {
      await sleep(clock, COMMIT_INTERVAL_MS, signal);
      await retry(() => this.commit(), signal).catch(fail);
      const { message, position, sinceMs } = this.#current;
      if (position === null || clock.nowMs() - sinceMs < maxProcessingMs) continue;
      const text =
        `the handler of ${topic}/${position.partition}@${message?.offset} has exceeded maxProcessingMs (${maxProcessingMs})`;
      this.#rejoinIfLost(this.#membership, new PartitionLostError(text));
    }
  }

  #join(): Membership {
    const { clientId, fail, maxProcessingMs, newId, signal, topic, topicId } = this.#options;
    signal.throwIfAborted();
    const rebalanceTimeoutMs = Math.min(Math.ceil(maxProcessingMs) + REVOKE_MS, 2 ** 31 - 1);
    const membership = new Membership({
      ...this.#options,
      request: { id: newId(), clientId, rebalanceTimeoutMs, topic, topicId },
      onAssigned: () => this.#changed.abort(),
    });
    membership.run().catch((error) => this.#rejoinIfLost(membership, error)).catch(fail);
    return membership;
  }

  /** Ends a lost membership. The next {@link rebalance} joins again. Rethrows any other error. */
  #rejoinIfLost(membership: Membership | null, error: unknown): void {
    if (!(error instanceof PartitionLostError)) throw error;
    if (membership === null || membership !== this.#membership) return;
    this.#leave();
    const { group, onError } = this.#options;
    onError(
      new PartitionLostError(
        `This member of group ${group} has lost its partitions, and rejoins for its next message: ${error.message}`,
      ),
    );
  }

  #leave(): void {
    this.#leaving = Promise.all([this.#leaving, this.#membership?.leave()]);
    this.#membership = null;
    this.#owned = new Set();
    this.#changed.abort();
  }

  #listOffsets(): Promise<ListedOffsets[]> {
    const { consumer, group, manual, topic } = this.#options;
    return this.#retry(() => consumer.offsets(manual ?? topic, group));
  }

  #retry<T>(send: () => Promise<T>): Promise<T> {
    return this.#options.retry(send, this.#options.signal);
  }
}
