/**
 * Redrive at a partition's leader: the jobs of dead letters wait again, all of them or one.
 *
 * The queue's record says which letters are pending: those from `Letters.from` on, except `Letters.redriven`. It
 * changes together with the revived jobs, so each letter is redriven once.
 *
 * @module
 */

import { errorCodeOf, ForbiddenError, RejectedError, UnavailableError } from "../../common/mod.ts";
import { isCompacted } from "../../metadata/mod.ts";
import {
  allOf,
  appendAgain,
  copyDelayMs,
  type DeadLetterSource,
  findDeadLetters,
  type FoundDeadLetter,
} from "./dead_letters.ts";
import { type DeadLetterReads, withDeadLetterMemory } from "./dead_letter_reads.ts";
import type { PartitionQueues } from "./partition_queues.ts";
import type { RedriveOutcome, RedriveResult } from "./queue_messages.ts";
import type { Letters, QueueState } from "./queue_state.ts";

/** Maximum number of letters of a partition that are redriven one by one, while an older one is pending. */
export const REDRIVEN_MAX = 100;
/** How long one call reads dead letters, milliseconds. */
const REDRIVE_MS = 500;

/** Whether the letter at this offset of its topic was not redriven yet. */
export function isPending({ from, redriven }: Letters, deadLetterOffset: number): boolean {
  return deadLetterOffset >= from && !redriven.includes(deadLetterOffset);
}

/** The number of pending letters. A topic that wasn't read to its end may have one more. */
export function pendingCountOf(letters: readonly Letters[]): number {
  return letters.reduce((sum, { count }) => sum + Math.max(count, 1), 0);
}

/** One call of an operator. The caller commits the record afterwards. */
export class Redrive {
  readonly #partition: PartitionQueues;
  readonly #state: QueueState;
  readonly #source: DeadLetterSource;
  readonly #mayAppend: boolean;
  readonly #deadlineMs: number;

  /** @param options `mayAppend`: the operator may write to the queue's topic. */
  constructor(
    partition: PartitionQueues,
    options: Omit<DeadLetterSource, "index"> & { state: QueueState; mayAppend: boolean },
  ) {
    this.#partition = partition;
    this.#state = options.state;
    this.#source = { queue: options.queue, index: partition.index, payer: options.payer };
    this.#mayAppend = options.mayAppend;
    this.#deadlineMs = partition.parts.clock.nowMs() + REDRIVE_MS;
  }

  /** Redrives letters until the time is up, or the queue has no room. */
  async all(): Promise<RedriveResult> {
    const { stored } = this.#state;
    const result = { sent: 0, deleted: 0, left: 0 };
    try {
      await this.#repeat((reads) => stored.letters.length > 0 && this.#redriveSome(reads, result));
    } catch (error) {
      if (result.sent + result.deleted === 0) throw error;
    }
    return { ...result, left: pendingCountOf(stored.letters) };
  }

  /**
   * Redrives the letter at this offset of the first partition of `topic`.
   *
   * @throws {UnavailableError} if the queue has no room for it now.
   * @throws {RejectedError} at {@link REDRIVEN_MAX}.
   */
  async one(topic: string, deadLetterOffset: number): Promise<RedriveOutcome> {
    const outcome = await this.#step((reads) =>
      this.#redriveOne(reads, { topic, deadLetterOffset })
    );
    if (outcome === "unknown") return outcome;
    // This only shortens the state. After a failure, the next call does it.
    await this.#repeat((reads) => this.#passRedriven(reads, topic)).catch(() => {});
    return outcome;
  }

  #step<T>(step: (reads: DeadLetterReads) => Promise<T>): Promise<T> {
    return withDeadLetterMemory(this.#partition.parts.routes, { payer: this.#source.payer, step });
  }

  /** Runs steps while they return true, and until the time is up. */
  async #repeat(step: (reads: DeadLetterReads) => Promise<boolean> | false): Promise<void> {
    const { clock } = this.#partition.parts;
    while (await this.#step(async (reads) => await step(reads))) {
      if (clock.nowMs() >= this.#deadlineMs) return;
    }
  }

  async #redriveSome(
    reads: DeadLetterReads,
    result: { sent: number; deleted: number },
  ): Promise<boolean> {
    const state = this.#state, all = state.stored.letters, known = all[0]!;
    const { end, letters, next, stable } = await this.#readPending(reads, known);
    const { first } = this.#partition.mustFindEndOffsets();
    const copies = await this.#appendCopies(letters, first);
    if (copies === null) return false;
    // Another call has redriven them, more have died, or more were deleted.
    if (state.stored.letters !== all || this.#partition.mustFindEndOffsets().first > first) {
      return true;
    }
    let { count } = known, from = end;
    for (const letter of letters) {
      const outcome = this.#revive(letter, { copies, first });
      if (outcome === "later") {
        from = letter.deadLetterOffset;
        break;
      }
      if (outcome !== "needless") result[outcome === "done" ? "sent" : "deleted"]++;
      count = Math.max(0, count - 1);
    }
    // A letter may be there twice, or not any more. So only the topic's end says that none is left.
    const isAtEnd = from >= next;
    if (isAtEnd) result.deleted += count;
    this.#replace(known, isAtEnd ? null : { ...known, from, count });
    return isAtEnd || (from === end && from < stable);
  }

  async #redriveOne(
    reads: DeadLetterReads,
    { deadLetterOffset, topic }: { topic: string; deadLetterOffset: number },
  ): Promise<RedriveOutcome> {
    if (this.#deadLettersWith(topic, deadLetterOffset) === undefined) return "unknown";
    const wanted = { topic, offset: deadLetterOffset, count: 1 };
    const { letters: [letter] } = await findDeadLetters(reads, this.#source, wanted);
    if (letter === undefined) return "unknown";
    const { first } = this.#partition.mustFindEndOffsets();
    const copies = await this.#appendCopies([letter], first);
    const known = this.#deadLettersWith(topic, deadLetterOffset);
    if (known === undefined) return "unknown"; // another call was faster
    const outcome = copies === null || this.#partition.mustFindEndOffsets().first > first
      ? "later"
      : this.#revive(letter, { copies, first });
    if (outcome === "later") {
      throw new UnavailableError(`${this.#partition.name} has no room for this job now: retry`);
    }
    const count = Math.max(0, known.count - 1);
    // ⛔ O6: otherwise the next redrive delivers the job again.
    const redriven = [...known.redriven, deadLetterOffset];
    this.#replace(known, {
      ...known,
      count,
      redriven,
      from: known.from + Number(deadLetterOffset === known.from),
    });
    return outcome === "deleted" ? outcome : "done";
  }

  /** The state of the topic's letters, if this one is pending. @throws {RejectedError} if it can't note one more. */
  #deadLettersWith(topic: string, deadLetterOffset: number): Letters | undefined {
    const known = this.#state.stored.letters.find((each) => each.topic === topic);
    if (known === undefined || !isPending(known, deadLetterOffset)) return undefined;
    if (known.redriven.length < REDRIVEN_MAX || deadLetterOffset === known.from) return known;
    throw new RejectedError(
      `${REDRIVEN_MAX} dead letters of ${this.#partition.name} were sent back before the older ` +
        `letter ${known.from}: send that one back first, or all of them`,
    );
  }

  /** Moves `from` to the first pending letter. Returns whether more must be read for that. */
  async #passRedriven(reads: DeadLetterReads, topic: string): Promise<boolean> {
    const known = this.#state.stored.letters.find((each) => each.topic === topic);
    if (known === undefined) return false;
    const { end, letters, next, stable } = await this.#readPending(reads, known);
    if (!this.#state.stored.letters.includes(known)) return true;
    const from = letters[0]?.deadLetterOffset ?? end;
    this.#replace(known, from >= next ? null : { ...known, from });
    return letters.length === 0 && from < stable;
  }

  /** One read from `known.from` on. `end`: where to continue. `next` and `stable` are the topic's ends. */
  async #readPending(reads: DeadLetterReads, known: Letters) {
    const { topic } = known;
    const { first, next, stable } = await this.#partition.parts.broker().offsets(topic)
      .catch((error) => {
        if (errorCodeOf(error) !== "unknownTopic") throw error;
        return { first: 0, next: 0, stable: 0 };
      });
    const offset = Math.max(known.from, first);
    if (offset >= stable) return { letters: [], end: offset, next, stable };
    const { end, letters } = await findDeadLetters(reads, this.#source, { topic, offset });
    if (end === offset) throw new UnavailableError(`${topic} can't be read now`);
    const pending = letters.filter(({ deadLetterOffset }) => isPending(known, deadLetterOffset));
    return { letters: pending, end, next, stable };
  }

  /**
   * Appends the copies of the messages that lie before `first`, the partition's first offset. Returns the letters whose
   * copies are committed; `null`: the operator's quota allows none now.
   */
  async #appendCopies(
    letters: readonly FoundDeadLetter[],
    first: number,
  ): Promise<FoundDeadLetter[] | null> {
    const { parts, topic } = this.#partition;
    // ⛔ In a compacted topic the old value would replace a newer one.
    const deleted = letters.filter(({ copy, offset }) =>
      offset < first && copy && !isCompacted(topic)
    );
    if (deleted.length === 0) return [];
    if (!this.#mayAppend) {
      throw new ForbiddenError(
        "topic",
        `messages of dead letters are no longer in ${topic.name}: ` +
          `only a user who may write to it can send them back`,
      );
    }
    if (copyDelayMs(parts, this.#source.payer) > 0) return null;
    const fits = await allOf(deleted.map((letter) => appendAgain(parts, this.#source, letter)));
    return deleted.filter((_, index) => fits[index]);
  }

  #revive(
    letter: FoundDeadLetter,
    { copies, first }: { copies: FoundDeadLetter[]; first: number },
  ) {
    if (letter.offset >= first) return this.#state.revive(letter.offset);
    return copies.includes(letter) ? "done" : "deleted";
  }

  /** `next`: `null` if no letter is pending in that topic. */
  #replace(known: Letters, next: Letters | null): void {
    const { stored } = this.#state;
    const kept = next &&
      { ...next, redriven: next.redriven.filter((offset) => offset >= next.from) };
    stored.letters = stored.letters.flatMap((each) => each === known ? kept ?? [] : each);
    this.#partition.changed();
  }
}
