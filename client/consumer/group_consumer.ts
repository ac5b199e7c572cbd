/**
 * Runs a `tail()` or `batches()` loop as a member of a consumer group: it joins, follows the
 * assignment, and decides when to commit. The *caller* is the program that iterates over the loop,
 * and the *handler* is the body of its `for await`. `group_offsets.ts` explains which offsets a
 * commit sends, and the modes of `autoCommit`.
 *
 * The loop commits at these times:
 *
 * - Once per second, so that a crash repeats only the last second's messages.
 * - Before it gives up a partition, so that the next owner repeats nothing.
 * - After it receives a partition, which records the start offset of a new group.
 * - When the caller commits, directly or in a transaction.
 * - Before it leaves the group.
 *
 * The state `flushing` exists for a caller with `autoCommit: false`, which stores and commits its
 * last buffer only after the loop has ended. If the member left at once, other members would
 * receive those messages again. For example, the loop ends after message 129, and the caller has
 * committed up to message 99. The member then stays until the caller commits message 129, but at
 * most for `FLUSH_MS`.
 *
 * | State        | The loop                                       | Next                             |
 * | ------------ | ---------------------------------------------- | -------------------------------- |
 * | `fetching`   | waits for messages; partitions change only now | `processing`, `flushing`, `left` |
 * | `processing` | has yielded a message or a batch               | `fetching`, `left`               |
 * | `flushing`   | has ended, and awaits the caller's last commit | `left`                           |
 * | `left`       | has committed and left the group               |                                  |
 *
 * @module
 */

import { nextTurn, sleep } from "../../world/clock.ts";
import { BlockDetector } from "./block_detector.ts";
import { type Consumer, type ListedOffsets, rethrowFenced } from "./consumer.ts";
import {
  ClientClosedError,
  ClientError,
  OffsetMismatchError,
  PartitionLostError,
  PartitionRequiredError,
} from "../common/errors.ts";
import { advance, GroupOffsets, type GroupOffsetsOptions } from "./group_offsets.ts";
import { isRetriedIn, type Phase } from "../calls/loop_errors.ts";
import { Membership, type MembershipOptions } from "./membership.ts";
import type { Position } from "./topic_poller.ts";
import type { LoopMessages } from "./transaction.ts";
import type { MessagePosition } from "../common/message_types.ts";

/** Auto-commit interval. After a crash, the messages of the last interval are redelivered. */
const COMMIT_INTERVAL_MS = 1000;
/**
 * After this time, a busy loop pauses for one turn of the event loop. Messages that are already
 * fetched are yielded without any I/O, so the timers for heartbeats and commits would not fire.
 */
const BUSY_MS_MAX = 100;
/** A member that has blocked the event loop this long needs a long session. */
const LONG_BLOCK_MS = 5000;
const PENDING_CHECK_MS = 250;
/** The time for a commit that the coordinator adds to `maxProcessingMs`. */
const REVOKE_MS = 30_000;
/** After this many sessions, the partitions of a crashed member have been reassigned. */
const SETTLED_SESSIONS = 1.5;
/**
 * Maximum time for which a member stays in its group after the loop has ended, so that the caller
 * can still commit the messages in its buffer.
 */
const FLUSH_MS = 5000;

type State =
  | { readonly name: "fetching" }
  | {
    readonly name: "processing";
    readonly messages: readonly MessagePosition[];
    readonly sinceMs: number;
  }
  | { readonly name: "flushing"; readonly ended: AbortController }
  | { readonly name: "left"; readonly lastOwned: ReadonlyMap<number, Position> };

const FETCHING: State = { name: "fetching" };

/** Options of a {@link GroupConsumer}. */
export interface GroupConsumerOptions
  extends Pick<MembershipOptions, "clock" | "retry">, Omit<GroupOffsetsOptions, "member"> {
  readonly consumer: Pick<Consumer, "commit" | "heartbeat" | "offsets">;
  readonly newId: () => string;
  readonly clientId: string;
  /** A partition that the loop consumes without joining the group, as with Kafka's `assign()`. */
  readonly fixedPartition: string | null;
  /** Whether the loop yields batches. */
  readonly hasBatches: boolean;
  readonly maxProcessingMs: number;
  /** Aborts when the loop is to end. */
  readonly signal: AbortSignal;
  /** Retries a commit as long as the loop runs, and for the request timeout afterwards. */
  readonly retryCommit: <T>(send: () => Promise<T>, phase?: Phase) => Promise<T>;
  readonly positionOf: (partition: number) => Position;
  /** Ends the loop with an error. */
  readonly fail: (error: unknown) => void;
}

/** Owns the membership and the state of one loop. */
export class GroupConsumer {
  readonly #options: GroupConsumerOptions;
  readonly #offsets: GroupOffsets;
  readonly #blocks: BlockDetector;
  /**
   * Stops `#runTicks()`, the background task that commits periodically and enforces
   * `maxProcessingMs`. It is separate from the loop's `signal`, because the task must continue if
   * the last message handler hangs after that signal has aborted.
   */
  readonly #closed = new AbortController();
  readonly #ticks: Promise<void>;
  /** Without automatic commits: the offset of the last yielded message, by partition. */
  readonly #lastYielded: Map<number, number> = new Map();
  #state: State = FETCHING;
  /** `null` until the first rebalance, after a loss, and for a fixed partition. */
  #membership: Membership | null = null;
  #leaving: Promise<unknown> = Promise.resolve();
  #changed = new AbortController();
  #pausedMs = 0;
  /** Whether a handler has run since the event loop was last blocked. */
  #hasHandled = false;
  #partitionCount = 0;

  constructor(options: GroupConsumerOptions) {
    this.#options = options;
    this.#offsets = new GroupOffsets({ ...options, member: () => this.#membership?.member });
    this.#blocks = new BlockDetector(options.clock, () => this.#onBlock());
    this.#ticks = this.#runTicks().catch(options.fail);
  }

  /** Commits, and then adopts the current assignment. Call it again when `changed` aborts. */
  async rebalance(): Promise<{ positions: readonly Position[]; changed: AbortSignal }> {
    const { clock, positionOf, signal } = this.#options;
    const { lock, owned } = this.#offsets;
    await this.#retry(() => this.#commit());
    const assigned = await lock.take(() => Promise.resolve(this.#acceptAssignment()));
    const changed = this.#changed.signal;
    if (assigned?.size === 0) return { positions: [], changed };
    const isAdded = (partition: number) =>
      !owned.has(partition) && (assigned?.has(partition) ?? true);
    let listed = await this.#listOffsets();
    // ⛔ Wait while a newly assigned partition has offsets in an open transaction of its previous
    // owner (KIP-447). Otherwise this member would start at the old offset, and repeat the messages
    // that the transaction then commits.
    while (listed.some((each) => each.hasPendingCommit && isAdded(each.partition))) {
      await sleep(clock, PENDING_CHECK_MS, signal);
      listed = await this.#listOffsets();
    }
    if (changed.aborted) return { positions: [], changed };
    this.#partitionCount = listed.length;
    const committed = new Map(listed.map((each) => [each.partition, each.committedOffset]));
    for (const partition of [...assigned ?? committed.keys()].filter(isAdded)) {
      this.#offsets.adopt(positionOf(partition), committed.get(partition) ?? null);
    }
    // ⛔ Commit the start offsets now. If a new group that starts at `"latest"` crashed before its
    // first commit, it would start at the new end next time, and miss the messages in between.
    await this.#retry(() => this.#commit());
    return { positions: [...owned.values()], changed };
  }

  /**
   * Gives up the revoked partitions. Returns the assigned ones, or `null` for a fixed partition.
   */
  #acceptAssignment(): ReadonlySet<number> | null {
    const { owned } = this.#offsets;
    this.#changed = new AbortController();
    if (this.#options.fixedPartition !== null) return null;
    this.#membership ??= this.#join();
    const assigned = new Set(this.#membership.acceptAssignment());
    for (const partition of owned.keys()) if (!assigned.has(partition)) owned.delete(partition);
    return assigned;
  }

  /** Whether the loop must call {@link pause} before it yields again. */
  needsPause(nowMs: number): boolean {
    return nowMs - this.#pausedMs > BUSY_MS_MAX || nowMs > this.#validUntilMs;
  }

  /**
   * Records that the loop yields these messages to the application. Yield a copy of the array.
   * Commits exclude the messages in this one, so if the application emptied it, they would be
   * committed while it is still processing them.
   */
  becomeProcessing(messages: readonly MessagePosition[], nowMs: number): void {
    this.#state = { name: "processing", messages, sinceMs: nowMs };
    this.#hasHandled = true;
    if (this.#offsets.isAutomatic) return;
    for (const { offset, partition } of messages) this.#lastYielded.set(partition, offset);
  }

  /** Records that the caller asks for more. */
  becomeFetching(): void {
    if (this.#state.name === "processing") this.#state = FETCHING;
  }

  /**
   * Waits before a failed handler gets the current messages again. Heartbeats and the commits of
   * earlier messages continue, and the wait doesn't count toward `maxProcessingMs`.
   *
   * @param signal Aborts when the assignment changes, or the loop ends.
   * @returns The messages for the handler's next call, without those that it has committed. If
   * there are none, the loop goes on. It then yields the uncommitted ones again if it keeps their
   * partitions.
   */
  async awaitRetry<M extends MessagePosition>(
    messages: readonly M[],
    { pauseMs, signal }: { pauseMs: number; signal: AbortSignal },
  ): Promise<M[]> {
    const { clock, positionOf } = this.#options;
    if (this.#state.name !== "processing") return [];
    // A second call would repeat the work, or the output of a transaction, for a committed message.
    const isPending = ({ offset, partition }: MessagePosition) =>
      offset >= positionOf(partition).processedOffset;
    if (!messages.some(isPending)) return [];
    this.#state = { name: "processing", messages, sinceMs: Infinity };
    try {
      await sleep(clock, pauseMs, signal);
      while (this.needsPause(clock.nowMs())) await this.pause(signal);
      signal.throwIfAborted();
    } catch (error) {
      if (!signal.aborted) throw error;
      // ⛔ Once the loop goes on, it commits everything before these positions.
      for (const message of messages) this.#rewindTo(message);
      return [];
    }
    const pending = messages.filter(isPending);
    if (pending.length > 0) this.becomeProcessing(pending, clock.nowMs());
    return pending;
  }

  /** Lets heartbeats and commits run. */
  async pause(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    this.#blocks.check();
    if (clock.nowMs() > this.#validUntilMs) await sleep(clock, BUSY_MS_MAX, signal);
    else await nextTurn(clock);
    signal.throwIfAborted();
    this.#pausedMs = clock.nowMs();
  }

  /**
   * Called after a stall of the event loop, during which no heartbeats were sent.
   *
   * If a message handler has run since the previous stall, it may be the cause, and the next one
   * may stall too. So the consumer delivers no more messages until a new heartbeat has succeeded.
   * The next handler then has the whole session timeout.
   *
   * Otherwise, other code caused the stall, and the consumer doesn't wait. That code could stall
   * every heartbeat, and no message would ever be delivered.
   */
  #onBlock(): void {
    if (this.#hasHandled) this.#membership?.refresh();
    this.#hasHandled = this.#state.name === "processing";
  }

  get #validUntilMs(): number {
    return this.#membership?.validUntilMs ?? Infinity;
  }

  /**
   * Delays the end of a loop with `follow: false` until the other members have also consumed their
   * partitions. One of those members may have crashed, and this loop then receives its partitions.
   * After `SETTLED_SESSIONS` session timeouts, a crashed member would have been removed, so this
   * warns and stops waiting.
   */
  async awaitOthers(signal: AbortSignal): Promise<void> {
    const { clock, group, onError, positionOf } = this.#options;
    const isDone = ({ committedOffset, partition }: ListedOffsets) => {
      const position = positionOf(partition);
      return this.#offsets.owned.has(partition) ||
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
  #commit(): Promise<void> {
    return this.#offsets.lock.take(async () => {
      const membership = this.#membership;
      this.#offsets.markProcessed(this.#state.name === "processing" ? this.#state.messages : []);
      await this.#offsets.send().catch((error) => this.#rejoinIfLost(membership, error));
    });
  }

  /** Whether the coordinator has accepted the member, and has no partition for it. */
  get isSpare(): boolean {
    return this.#membership?.assigned?.length === 0;
  }

  /** Whether the loop joins its group. */
  get isMember(): boolean {
    return this.#options.fixedPartition === null;
  }

  /**
   * Whether the loop commits for this group. `topic` and `topicId` must match if they are given.
   */
  commitsFor(other: { group?: string; topic?: string; topicId?: string }): boolean {
    const { group, topic, topicId } = this.#options;
    return other.group === group && (other.topic ?? topic) === topic &&
      (other.topicId ?? topicId) === topicId;
  }

  /** Commits a partition for `WalrusClient.commit`. Returns `null` unless the loop owns it. */
  maybeCommitAt(partition: number | null, offset: number): Promise<void> | null {
    if (partition === null && this.#partitionCount > 1) {
      throw new PartitionRequiredError(
        `partition required: use a name such as ${this.#options.topic}/0`,
      );
    }
    const offsets = this.#offsets;
    const position = offsets.owned.get(partition ?? 0);
    if (position === undefined) return null;
    // A commit beyond the loop's position only skips messages.
    if (offset <= position.offset) offsets.onCallerCommit();
    return offsets.lock.take(async () => {
      offsets.requireOwned(position);
      if (this.isMember) advance(position, offset);
      else position.processedOffset = offset;
      await offsets.send([position]);
      this.#maybeEndFlush();
    });
  }

  /** See `ConsumerLoop.commit`. */
  async commitMessages(messages: readonly MessagePosition[]): Promise<boolean> {
    const { group, onError, positionOf, retryCommit, topic } = this.#options;
    this.#offsets.onCallerCommit();
    this.#offsets.checkCommitOrder(messages);
    await retryCommit(() => this.#offsets.lock.take(() => this.#sendMessages(messages)));
    this.#maybeEndFlush();
    const missed = messages.filter(({ offset, partition }) =>
      offset >= (positionOf(partition).committedOffset ?? 0)
    );
    if (missed.length === 0) return true;
    const names = new Set(missed.map(({ partition }) => `${topic}/${partition}`));
    // A partition that the member owns was either lost and regained, or never reached that offset.
    const alternative = missed.some(({ partition }) => this.#offsets.owned.has(partition))
      ? ", or it has not yielded that offset yet (pass a message, not the next offset)"
      : "";
    onError(
      new PartitionLostError(
        `This member of group ${group} lost ${[...names].join(", ")} before a commit` +
          `${alternative}. The uncommitted messages are delivered again.`,
      ),
    );
    return false;
  }

  /**
   * Marks the messages as processed, and commits. If the loop has left its group, it commits as a
   * non-member, which the coordinator accepts only if the group has no members.
   */
  async #sendMessages(messages: readonly MessagePosition[]): Promise<void> {
    const membership = this.#membership;
    const owned = this.#state.name === "left" ? this.#state.lastOwned : this.#offsets.owned;
    for (const { offset, partition } of messages) {
      const position = owned.get(partition);
      // ⛔ Ignore a message at or after `position.offset`, the next offset to yield. The loop must
      // have yielded it before it lost and regained the partition. If the group was reset to an
      // earlier offset meanwhile, committing the message would undo that reset.
      if (position !== undefined && offset < position.offset) advance(position, offset + 1);
    }
    await this.#offsets.send(owned.values()).catch(rethrowFenced).catch((error) => {
      if (!(error instanceof ClientClosedError)) this.#rejoinIfLost(membership, error);
    });
  }

  /**
   * Returns the functions with which a transaction commits the loop's current message or batch.
   * Returns `null` unless `messages` is exactly what the loop has last yielded. A part of a batch
   * is not enough: the transaction commits the offsets of the whole batch, so the other messages
   * would count as processed although it has no output for them.
   */
  maybeBind(messages: readonly MessagePosition[]): LoopMessages | null {
    const { group, hasBatches, positionOf, retryCommit, topic, topicId } = this.#options;
    if (this.#state.name !== "processing") return null;
    const current = this.#state.messages;
    const given = new Set(messages);
    if (given.size !== current.length || !current.every((each) => given.has(each))) return null;
    const offsets = this.#offsets;
    const positions = [...new Set(current.map(({ partition }) => partition))].map(positionOf);
    const requireOwned = () => positions.forEach((position) => offsets.requireOwned(position));
    const confirmEarlierCommit = () => {
      requireOwned();
      return offsets.send(positions);
    };
    return {
      group,
      isBatch: hasBatches,
      starts: positions.map(({ offset: to, partition }) => ({ topic, topicId, partition, to })),
      retry: (send) => retryCommit(send, "transaction"),
      commit: (ends, send) =>
        offsets.lock.take(async () => {
          try {
            await retryCommit(confirmEarlierCommit);
            requireOwned();
            const from = positions.map(({ committedOffset }) => committedOffset);
            await send({ from, member: this.#membership?.member });
            for (const [i, position] of positions.entries()) {
              advance(position, ends[i]!);
              position.committedOffset = ends[i]!;
            }
          } catch (error) {
            // ⛔ If the caller catches the error, the loop must not commit the messages without
            // their output.
            if (error instanceof OffsetMismatchError || isRetriedIn("transaction", error)) {
              for (const message of current) this.#rewindTo(message);
              // The rebalance restarts each partition at the group's offset, if that has changed.
              for (const { partition } of positions) offsets.owned.delete(partition);
              this.#changed.abort();
            }
            throw error;
          }
        }),
    };
  }

  /** Marks this message and the later ones of its partition as not yielded. */
  #rewindTo({ offset, partition }: MessagePosition): void {
    const position = this.#options.positionOf(partition);
    position.offset = Math.max(position.processedOffset, Math.min(position.offset, offset));
  }

  /**
   * Called when the loop ends. If the caller has yet to commit some yielded messages, returns a
   * promise that resolves when it has done so, or after `FLUSH_MS`. Returns `null` if nothing is
   * left to commit, or the caller has left the loop by `break` or an exception.
   */
  maybeAwaitFlush(): Promise<void> | null {
    if (this.#state.name !== "fetching" || this.#isFlushed) return null;
    const ended = new AbortController();
    this.#state = { name: "flushing", ended };
    return sleep(this.#options.clock, FLUSH_MS, ended.signal).catch(() => {});
  }

  /** Ends the wait of {@link maybeAwaitFlush}. */
  endFlush(): void {
    if (this.#state.name === "flushing") this.#state.ended.abort();
  }

  #maybeEndFlush(): void {
    if (this.#isFlushed) this.endFlush();
  }

  get #isFlushed(): boolean {
    return [...this.#offsets.owned.values()].every(({ partition, processedOffset }) =>
      processedOffset > (this.#lastYielded.get(partition) ?? -1)
    );
  }

  /** Commits and leaves, after the signal has aborted. @throws if the commit fails. */
  async close(): Promise<void> {
    this.#closed.abort();
    this.#blocks.stop();
    await this.#ticks;
    try {
      await this.#options.retryCommit(() => this.#commit());
    } finally {
      await this.#offsets.lock.take(() => {
        this.#state = { name: "left", lastOwned: new Map(this.#offsets.owned) };
        this.#leave();
        return this.#leaving;
      });
    }
  }

  /** Commits periodically, and gives up the partitions of a hung handler. */
  async #runTicks(): Promise<void> {
    const { clock, fail, maxProcessingMs, retry, topic } = this.#options;
    const { signal } = this.#closed;
    while (true) {
      await sleep(clock, COMMIT_INTERVAL_MS, signal);
      await retry(() => this.#commit(), signal).catch(fail);
      const state = this.#state;
      if (state.name !== "processing" || clock.nowMs() - state.sinceMs < maxProcessingMs) continue;
      const { offset, partition } = state.messages[0]!;
      const text =
        `the handler of ${topic}/${partition}@${offset} has exceeded maxProcessingMs (${maxProcessingMs})`;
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
      needsLongSession: () => this.#blocks.longestMs >= LONG_BLOCK_MS,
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
    const { longestMs } = this.#blocks;
    const hint = longestMs < membership.sessionMs ? "" : `. The event loop was blocked for ` +
      `${Math.round(longestMs)} ms. If that recurs, raise the group's consumer.session.timeout.ms.`;
    onError(
      new PartitionLostError(
        `This member of group ${group} has lost its partitions, and rejoins for its next message: ${error.message}${hint}`,
      ),
    );
  }

  #leave(): void {
    this.#leaving = Promise.all([this.#leaving, this.#membership?.leave()]);
    this.#membership = null;
    this.#offsets.owned.clear();
    this.#changed.abort();
  }

  #listOffsets(): Promise<ListedOffsets[]> {
    const { consumer, fixedPartition, group, topic } = this.#options;
    return this.#retry(() => consumer.offsets(fixedPartition ?? topic, group));
  }

  #retry<T>(send: () => Promise<T>): Promise<T> {
    return this.#options.retry(send, this.#options.signal);
  }
}
