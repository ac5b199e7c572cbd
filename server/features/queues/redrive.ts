/**
 * Redrive on the partition leader: makes one or all dead-lettered messages available again, or
 * discards them.
 *
 * The queue's persisted state tracks the dead letters that are not yet redriven: all from offset
 * `from` of the dead-letter topic on, except the offsets in `redriven`. One atomic write updates
 * these fields and makes the message available, so each dead letter is redriven once (rule O6 in
 * docs/internals/queues.md).
 *
 * @module
 */

import { fallbackOn, ForbiddenError, RejectedError, UnavailableError } from "../../common/mod.ts";
import { isCompacted } from "../../metadata/mod.ts";
import {
  allOf,
  appendRedrivenCopy,
  copyDelayMs,
  type DeadLetterDeps,
  type DeadLetterSource,
  findDeadLetters,
  type Redrivable,
} from "./dead_letters.ts";
import { type DeadLetterReads, withDeadLetterMemory } from "./dead_letter_reads.ts";
import type { LedPartition } from "./led_partition.ts";
import type { QueueDeps } from "./queue_deps.ts";
import type {
  DeadLetterPosition,
  LocatedDeadLetters,
  PartitionRedrive,
  RedriveOutcome,
  RedriveResult,
} from "./queue_messages.ts";
import type { DeadLetterRange, QueueState } from "./queue_state.ts";
import { bisect } from "../../../world/mod.ts";

/**
 * Maximum number of dead letters per partition that can be redriven individually while an older one
 * is pending.
 */
export const REDRIVEN_MAX = 100;
/** Time limit for reading dead letters in one call, in milliseconds. */
const REDRIVE_MS = 500;

/** Whether the dead letter at this offset has not been redriven yet. */
export function isPending({ from, redriven }: DeadLetterRange, deadLetterOffset: number): boolean {
  return deadLetterOffset >= from && !redriven.includes(deadLetterOffset);
}

/** Counts the pending dead letters. A topic that wasn't read to its end counts as at least one. */
export function pendingCountOf(ranges: readonly DeadLetterRange[]): number {
  return ranges.reduce((sum, { count }) => sum + Math.max(count, 1), 0);
}

/** From where some dead letters can be delivered. */
interface Sources {
  /** Those whose original message was deleted. */
  readonly gone: readonly Redrivable[];
  /** Those of `gone` whose copies were appended to the source partition. */
  readonly copies: readonly Redrivable[];
  /** The offset of the first dead letter that wasn't examined, if there is one. */
  readonly end: number | undefined;
  /** Whether that one would exceed {@link REDRIVEN_MAX}. */
  readonly isBlocked: boolean;
}

/** The state of a redrive of all dead letters. */
interface Progress {
  redriven: number;
  deleted: number;
  readonly discardsDeleted: boolean;
  readonly before: DeadLetterPosition | undefined;
  readonly located: LocatedDeadLetters | undefined;
  /**
   * For each topic with a dead letter that stays pending: the offset of the next read, or Infinity
   * at its end.
   */
  readonly cursors: Map<string, number>;
}

function blockedError(deadLetterOffset: number): RejectedError {
  return new RejectedError(
    `dead letter ${deadLetterOffset} can't be redriven, because its message was deleted, and it holds up ` +
      "the later ones: discard it, or redrive with --discard-deleted (discardDeleted=true)",
  );
}

type RedrivenPartition = LedPartition<
  DeadLetterDeps & Pick<QueueDeps, "logger" | "onLost" | "random">
>;

/**
 * Executes one redrive request. `LeaderQueue` creates it, and commits the state record afterwards.
 */
export class Redrive {
  readonly #partition: RedrivenPartition;
  readonly #state: QueueState;
  readonly #source: DeadLetterSource;
  readonly #mayAppend: boolean;
  readonly #deadlineMs: number;

  /**
   * @param options `mayAppend` means that the caller is authorized to write to the source topic.
   */
  constructor(
    partition: RedrivenPartition,
    options: { source: DeadLetterSource; state: QueueState; mayAppend: boolean },
  ) {
    this.#partition = partition;
    this.#state = options.state;
    this.#source = options.source;
    this.#mayAppend = options.mayAppend;
    this.#deadlineMs = partition.deps.clock.nowMs() + REDRIVE_MS;
  }

  /**
   * Redrives dead letters until the time limit is reached or the queue has no capacity. One that
   * can't be delivered stays pending, unless `discardsDeleted` is set.
   *
   * @throws {RejectedError} if such a dead letter blocks the others, at {@link REDRIVEN_MAX}.
   */
  async all(
    { before, discardsDeleted = false, located }: PartitionRedrive,
  ): Promise<RedriveResult> {
    const { stored } = this.#state;
    const progress: Progress = {
      redriven: 0,
      deleted: 0,
      discardsDeleted,
      before,
      located,
      cursors: new Map(),
    };
    const isWanted = ({ from, topic }: DeadLetterRange) =>
      topic !== before?.topic || from < before.offset;
    try {
      await this.#repeat((reads) => {
        const range = stored.deadLetterRanges.find((each) =>
          isWanted(each) && progress.cursors.get(each.topic) !== Infinity
        );
        return range !== undefined && this.#redriveBatch(reads, range, progress);
      });
    } catch (error) {
      if (progress.redriven + (discardsDeleted ? progress.deleted : 0) === 0) throw error;
    }
    const spent = stored.deadLetterRanges.find((each) => !isWanted(each) && each.count === 0);
    // Other partitions' dead letters may follow the last one of this partition.
    if (spent) {
      await this.#repeat((reads) => this.#skipRedriven(reads, spent.topic)).catch(() => {});
    }
    const { cursors, deleted, redriven } = progress;
    const pending = pendingCountOf(stored.deadLetterRanges.filter(isWanted));
    // Each call would spend its time on the same dead letters.
    const stuck = stored.deadLetterRanges.find(({ topic }) =>
      (cursors.get(topic) ?? Infinity) < Infinity
    );
    const isLate = this.#partition.deps.clock.nowMs() >= this.#deadlineMs;
    if (stuck !== undefined && isLate && redriven === 0) throw blockedError(stuck.from);
    return { redriven, deleted, remaining: Math.max(0, pending - (discardsDeleted ? 0 : deleted)) };
  }

  /**
   * Redrives the dead letter at this offset of the first partition of `topic`.
   *
   * @throws {UnavailableError} if the queue currently has no capacity for it.
   * @throws {RejectedError} if {@link REDRIVEN_MAX} dead letters were already redriven or discarded
   * ahead of the oldest pending one, and the call would add to them.
   */
  async one(topic: string, deadLetterOffset: number): Promise<RedriveOutcome> {
    const outcome = await this.#step((reads) =>
      this.#redriveOne(reads, { topic, deadLetterOffset })
    );
    if (outcome === "unknown") return outcome;
    // This step only shrinks the persisted state. If it fails, the next redrive repeats it.
    await this.#repeat((reads) => this.#skipRedriven(reads, topic)).catch(() => {});
    return outcome;
  }

  /**
   * Discards one dead letter, or all if `only` is `null`, and returns their number. They stay in
   * the dead-letter topic, but can no longer be redriven.
   *
   * @throws {RejectedError} if {@link REDRIVEN_MAX} dead letters were already redriven or discarded
   * ahead of the oldest pending one, and the call would add to them.
   */
  async discard(only: DeadLetterPosition | null): Promise<number> {
    if (only === null) {
      const all = this.#state.stored.deadLetterRanges;
      for (const range of all) this.#replace(range, null);
      return pendingCountOf(all);
    }
    const range = this.#pendingRangeOf(only.topic, only.offset);
    if (range === undefined) return 0;
    this.#remove(range, only.offset);
    await this.#repeat((reads) => this.#skipRedriven(reads, only.topic)).catch(() => {});
    return 1;
  }

  /**
   * Discards the dead letters before an offset, and all those in other topics. Returns their
   * number.
   */
  async discardBefore({ offset, topic }: DeadLetterPosition): Promise<number> {
    const { stored } = this.#state;
    const find = () => stored.deadLetterRanges.find((each) => each.topic === topic);
    let discarded = 0;
    for (let range = find(); range !== undefined && range.from < offset; range = find()) {
      const { count, from } = await this.#countPending({ ...range, from: offset });
      const current = find();
      const isLate = this.#partition.deps.clock.nowMs() >= this.#deadlineMs;
      if (current === undefined || (current !== range && !isLate)) continue;
      // Dead letters that arrived during the count are later ones.
      const left = Math.min(current.count, count + Math.max(0, current.count - range.count));
      discarded = current.count - left;
      const later = {
        ...current,
        from: Math.max(current.from, current === range ? from : offset),
        count: left,
      };
      this.#replace(current, count === 0 && current === range ? null : later);
    }
    const others = stored.deadLetterRanges.filter((each) => each.topic !== topic);
    for (const range of others) this.#replace(range, null);
    return discarded + pendingCountOf(others);
  }

  /**
   * Recounts the queue's pending (not yet redriven) dead letters in one dead-letter topic, after
   * retention or a trim has deleted the start of that topic. The deleted ones count as lost.
   * Returns false if it is still unknown whether any dead letter is left.
   */
  async recount(range: DeadLetterRange): Promise<boolean> {
    const { count, from, isCertain } = await this.#countPending(range);
    if (!this.#state.stored.deadLetterRanges.includes(range)) return false;
    this.#replace(
      range,
      count === 0 ? null : { ...range, from, count: Math.min(count, range.count) },
    );
    if (count < range.count) {
      const { deps, name: partition } = this.#partition;
      const fields = { queue: this.#source.queue.name, partition, count: range.count - count };
      this.#state.stored.lost += fields.count;
      deps.onLost(fields.count);
      deps.logger.log("warn", "pending dead letters were deleted from their topic", fields);
    }
    return isCertain;
  }

  /** Offsets that it can't read within the time limit count as pending. */
  async #countPending(
    range: DeadLetterRange,
  ): Promise<{ count: number; from: number; isCertain: boolean }> {
    const found = { count: 0, first: Infinity, end: range.from, next: Infinity };
    await this.#repeat(async (reads) => {
      const { deadLetters, end, next, stable } = await this.#readPending(reads, {
        ...range,
        from: found.end,
      });
      found.count += deadLetters.length;
      found.first = Math.min(found.first, deadLetters[0]?.deadLetterOffset ?? Infinity);
      Object.assign(found, { end, next });
      return end < stable;
    });
    const count = found.count + Math.max(0, found.next - found.end);
    const from = Math.min(found.first, found.end);
    return { count, from, isCertain: count === 0 || found.count > 0 };
  }

  #step<T>(step: (reads: DeadLetterReads) => Promise<T>): Promise<T> {
    return withDeadLetterMemory(this.#partition.deps.routes, {
      quotaOwner: this.#source.quotaOwner,
      step,
    });
  }

  /** Runs steps until one returns false or the deadline passes. */
  async #repeat(step: (reads: DeadLetterReads) => Promise<boolean> | false): Promise<void> {
    const { clock } = this.#partition.deps;
    while (await this.#step(async (reads) => await step(reads))) {
      if (clock.nowMs() >= this.#deadlineMs) return;
    }
  }

  async #redriveBatch(
    reads: DeadLetterReads,
    range: DeadLetterRange,
    progress: Progress,
  ): Promise<boolean> {
    const { stored } = this.#state;
    const all = stored.deadLetterRanges;
    const cursor = progress.cursors.get(range.topic);
    const { before, located } = range.topic === progress.before?.topic ? progress : {};
    const bound = before?.offset ?? Infinity;
    const from = Math.max(range.from, cursor ?? 0);
    // A dead letter that stays pending needs the reads of its own partition.
    const known = cursor === undefined ? located : undefined;
    if (known !== undefined && from >= known.end && from > known.from) return false;
    const read = await this.#readPending(reads, { ...range, from }, known);
    const { next, stable } = read;
    const end = Math.min(read.end, Math.max(from, bound));
    const deadLetters = read.deadLetters.filter((each) => each.deadLetterOffset < end);
    const { first } = this.#partition.readableRange();
    const room = progress.discardsDeleted ? Infinity : REDRIVEN_MAX - range.redriven.length;
    const sources = await this.#prepare(reads, {
      deadLetters,
      first,
      room,
      hasKept: cursor !== undefined,
    });
    if (sources === null) return false;
    // Retry if a concurrent redrive, a new dead letter or a deletion has changed the state.
    if (stored.deadLetterRanges !== all || this.#partition.readableRange().first > first) {
      return true;
    }
    let { count, redriven } = range;
    /** The oldest dead letter that stays pending. Later ones are redriven out of order. */
    let keptFrom = cursor === undefined ? null : range.from;
    let at = sources.end ?? end;
    let isBlocked = false;
    for (const deadLetter of deadLetters.filter((each) => each.deadLetterOffset < at)) {
      const { deadLetterOffset } = deadLetter;
      isBlocked = keptFrom !== null &&
        redriven.filter((each) => each > keptFrom!).length >= REDRIVEN_MAX;
      const outcome = isBlocked ? "later" : this.#restore(deadLetter, sources);
      if (outcome === "later") {
        at = deadLetterOffset;
        break;
      }
      if (outcome !== "needless") progress[outcome === "done" ? "redriven" : "deleted"]++;
      if (outcome === "deleted" && !progress.discardsDeleted) keptFrom ??= deadLetterOffset;
      else {
        if (keptFrom !== null) redriven = [...redriven, deadLetterOffset];
        count = Math.max(0, count - 1);
      }
    }
    // Dead letters may be duplicated or deleted, so `count` is unreliable. The redrive is complete
    // only when it has read to the end of the dead-letter topic.
    const isAtEnd = at >= next;
    if (keptFrom !== null) {
      progress.cursors.set(range.topic, isAtEnd || at >= bound ? Infinity : at);
    } else if (isAtEnd) progress.deleted += count;
    const isDone = isAtEnd && keptFrom === null;
    this.#replace(range, isDone ? null : { ...range, from: keptFrom ?? at, count, redriven });
    if (keptFrom !== null && (isBlocked || sources.isBlocked)) throw blockedError(keptFrom);
    return isAtEnd || at >= bound || (at === (sources.end ?? end) && at < stable);
  }

  async #redriveOne(
    reads: DeadLetterReads,
    { deadLetterOffset, topic }: { topic: string; deadLetterOffset: number },
  ): Promise<RedriveOutcome> {
    if (this.#pendingRangeOf(topic, deadLetterOffset) === undefined) return "unknown";
    const query = { topic, offset: deadLetterOffset, count: 1 };
    const { deadLetters: [deadLetter] } = await findDeadLetters(reads, this.#source, query);
    if (deadLetter === undefined) return "unknown";
    const { first } = this.#partition.readableRange();
    const sources = await this.#prepare(reads, { deadLetters: [deadLetter], first });
    const range = this.#pendingRangeOf(topic, deadLetterOffset);
    if (range === undefined) return "unknown"; // a concurrent call has redriven it
    const outcome = sources === null || sources.end !== undefined ||
        this.#partition.readableRange().first > first
      ? "later"
      : this.#restore(deadLetter, sources);
    if (outcome === "later") {
      throw new UnavailableError(
        `queue ${this.#source.queue.name} has no capacity for the redriven message in ` +
          `${this.#partition.name}: retry`,
      );
    }
    if (outcome === "deleted") return outcome;
    this.#remove(range, deadLetterOffset);
    return "done";
  }

  #remove(range: DeadLetterRange, deadLetterOffset: number): void {
    const count = Math.max(0, range.count - 1);
    // O6: record the offset. Otherwise the next redrive would deliver the message again.
    const redriven = [...range.redriven, deadLetterOffset];
    this.#replace(range, {
      ...range,
      count,
      redriven,
      from: range.from + Number(deadLetterOffset === range.from),
    });
  }

  /**
   * Returns the topic's state if this dead letter is pending.
   * @throws {RejectedError} at {@link REDRIVEN_MAX}.
   */
  #pendingRangeOf(topic: string, deadLetterOffset: number): DeadLetterRange | undefined {
    const range = this.#state.stored.deadLetterRanges.find((each) => each.topic === topic);
    if (range === undefined || !isPending(range, deadLetterOffset)) return undefined;
    if (range.redriven.length < REDRIVEN_MAX || deadLetterOffset === range.from) return range;
    throw new RejectedError(
      `${REDRIVEN_MAX} dead letters of ${this.#partition.name} were handled out of order, which is ` +
        `the limit: redrive or discard the oldest one (offset ${range.from}) first, or redrive all`,
    );
  }

  /**
   * Advances `from` toward the first pending dead letter. Returns whether another read is needed.
   */
  async #skipRedriven(reads: DeadLetterReads, topic: string): Promise<boolean> {
    const range = this.#state.stored.deadLetterRanges.find((each) => each.topic === topic);
    if (range === undefined) return false;
    const { end, deadLetters, next, stable } = await this.#readPending(reads, range);
    if (!this.#state.stored.deadLetterRanges.includes(range)) return true;
    const from = deadLetters[0]?.deadLetterOffset ?? end;
    this.#replace(range, from >= next ? null : { ...range, from });
    return deadLetters.length === 0 && from < stable;
  }

  /**
   * Reads once from `range.from`. `end` is where to continue, `next` the high watermark, and
   * `stable` the LSO.
   */
  async #readPending(reads: DeadLetterReads, range: DeadLetterRange, located?: LocatedDeadLetters) {
    const { topic } = range;
    const empty = { logStartOffset: 0, highWatermark: 0, lastStableOffset: 0 };
    const offsets = await this.#partition.deps.broker().listOffsets(topic)
      .catch(fallbackOn("unknownTopic", empty));
    const { highWatermark: next, lastStableOffset: stable, logStartOffset: first } = offsets;
    const offset = Math.max(range.from, first);
    if (offset >= stable) return { deadLetters: [], end: offset, next, stable };
    const { end, deadLetters }: { end: number; deadLetters: readonly Redrivable[] } =
      this.#lookUp(located, offset) ??
        await findDeadLetters(reads, this.#source, { topic, offset });
    if (end === offset) {
      throw new UnavailableError(`dead-letter topic ${topic} is temporarily unreadable`);
    }
    const pending = deadLetters.filter(({ deadLetterOffset }) =>
      isPending(range, deadLetterOffset)
    );
    return { deadLetters: pending, end, next, stable };
  }

  /**
   * Returns located dead letters from `offset` on. They have no copies, so it stops at one whose
   * message may be gone. Returns `null` if the dead-letter topic must be read.
   */
  #lookUp(
    located: LocatedDeadLetters | undefined,
    offset: number,
  ): { end: number; deadLetters: Redrivable[] } | null {
    if (located === undefined || offset < located.from || offset >= located.end) return null;
    const { offsets } = located;
    const { first } = this.#partition.readableRange();
    const deadLetters: Redrivable[] = [];
    let index = bisect(offsets.length, (at) => offsets[at]![0] < offset);
    for (; index < offsets.length && offsets[index]![1] >= first && !this.#mayHaveGaps; index++) {
      const [deadLetterOffset, original] = offsets[index]!;
      deadLetters.push({ deadLetterOffset, offset: original, copy: null });
    }
    const end = offsets[index]?.[0] ?? located.end;
    return end === offset ? null : { end, deadLetters };
  }

  /** Compaction may have removed any message, and only a read shows that. */
  get #mayHaveGaps(): boolean {
    const { deps, name } = this.#partition;
    return (deps.routes.partitionNow(name)?.compaction.generation ?? 0) > 0;
  }

  /**
   * Finds out which dead letters have lost their original messages, and appends their copies.
   * `first` is the log start offset. Returns `null` if the caller's storage quota is exhausted.
   *
   * ⛔ After a dead letter that stays pending (`hasKept`), it stops at `room` deliverable ones. The
   * state couldn't record more, and an appended copy must count as redriven.
   */
  async #prepare(
    reads: DeadLetterReads,
    { deadLetters, first, hasKept = false, room = Infinity }: {
      deadLetters: readonly Redrivable[];
      first: number;
      hasKept?: boolean;
      room?: number;
    },
  ): Promise<Sources | null> {
    const { name, topic } = this.#partition;
    const mayHaveGaps = this.#mayHaveGaps;
    const gone: Redrivable[] = [];
    let end: number | undefined;
    for (const [index, deadLetter] of deadLetters.entries()) {
      const { deadLetterOffset, offset } = deadLetter;
      let isGone = offset < first;
      if (!isGone && mayHaveGaps && offset < this.#state.stored.next) {
        const read = index > 0 && reads.isFull ? null : await reads.read(name, [offset]);
        if (read === null || read.end === offset) end = deadLetterOffset;
        isGone = read?.messages.length === 0;
      }
      const isKept = isGone && (!deadLetter.copy || isCompacted(topic));
      if (end === undefined && hasKept && !isKept && --room < 0) end = deadLetterOffset;
      if (end !== undefined) break;
      hasKept ||= isKept;
      if (isGone) gone.push(deadLetter);
    }
    const copies = await this.#appendCopies(gone);
    return copies && { copies, end, gone, isBlocked: room < 0 };
  }

  /**
   * Redrives dead letters whose original message was deleted. If a dead letter contains a copy of
   * its message, the copy is appended to the source partition, unless that topic is compacted.
   * Returns the dead letters whose copies were committed, or `null` if the caller's storage quota
   * is exhausted.
   */
  async #appendCopies(deadLetters: readonly Redrivable[]): Promise<Redrivable[] | null> {
    const { deps, topic } = this.#partition;
    // ⛔ Skip compacted topics, where the old value would overwrite a newer one.
    const deleted = deadLetters.filter(({ copy }) => copy && !isCompacted(topic));
    if (deleted.length === 0) return [];
    if (!this.#mayAppend) {
      throw new ForbiddenError(
        "topic",
        `the original messages were deleted from ${topic.name}: ` +
          `redriving their copies requires the write ACL on that topic`,
      );
    }
    if (copyDelayMs(deps, this.#source.quotaOwner) > 0) return null;
    const isAppended = await allOf(
      deleted.map((deadLetter) => appendRedrivenCopy(deps, this.#source, deadLetter)),
    );
    return deleted.filter((_, index) => isAppended[index]);
  }

  #restore(deadLetter: Redrivable, { copies, gone }: Sources) {
    if (!gone.includes(deadLetter)) return this.#state.restore(deadLetter.offset);
    return copies.includes(deadLetter) ? "done" : "deleted";
  }

  /**
   * Replaces the state of a dead-letter topic. `next` is `null` if it has no pending dead letters
   * left.
   */
  #replace(range: DeadLetterRange, next: DeadLetterRange | null): void {
    const { stored } = this.#state;
    const kept = next &&
      { ...next, redriven: next.redriven.filter((offset) => offset >= next.from) };
    stored.deadLetterRanges = stored.deadLetterRanges.flatMap((each) =>
      each === range ? kept ?? [] : each
    );
    this.#partition.changed();
  }
}
