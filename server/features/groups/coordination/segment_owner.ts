/**
 * Owning a log: the node that leads the open segment of an internal topic loads what earlier owners have written there, and
 * then decides alone what is appended. So its state is as durable as messages, and the next owner finds it.
 *
 * ⛔ It writes into that segment only, and what a seal refuses is not sent on to the next one. Otherwise an old decision
 * could follow a new one:
 *
 * 1. Node 1 stands still with a commit of 100.
 * 2. Node 2 is the owner now. The partition's next consumer commits 200.
 * 3. Node 1 goes on, and its commit arrives behind the other one: 100 counts.
 *
 * @module
 */

import type { Clock } from "../../../../world/mod.ts";
import { errorCodeOf, NotLeaderError, SegmentClosedError } from "../../../common/mod.ts";
import type { KeyedMessages } from "../../../records/mod.ts";
import { openSegmentOf } from "../../../metadata/mod.ts";
import { isNotLeading, type Routes } from "../../../partitions/mod.ts";

/** How long a request waits while this node opens its next segment, milliseconds. */
const OPENING_MS_MAX = 2000;
const OPENING_CHECK_MS = 20;

/** What it is made from. */
export interface SegmentOwnerParts {
  /** The internal topic. It has one partition. */
  readonly topic: string;
  readonly clock: Clock;
  readonly routes: Routes;
}

/** Something that the log tells. */
export interface OwnedState {
  /** Loads it. */
  readonly load: () => Promise<void> | void;
  /** Lets go of the state: another node may own the log now. */
  readonly release: () => void;
}

/** One per node and internal topic. */
export class SegmentOwner {
  readonly #parts: SegmentOwnerParts;
  readonly #states: OwnedState[] = [];
  /** The segment whose state is loaded; 0: none. */
  #segment = 0;
  #loading: Promise<void> | null = null;
  /** Appends without an answer. */
  #writes = 0;
  /** An append of this segment may be kept, or not: memory may differ from the log. */
  #isUncertain = false;

  constructor(parts: SegmentOwnerParts) {
    this.#parts = parts;
  }

  /** Adds a state. They are loaded in this order. */
  keep(state: OwnedState): void {
    this.#states.push(state);
  }

  /**
   * Does something as the owner. `task` runs when this node may append, in the same turn of the event loop: what it checks
   * still holds when it begins to append. `segment`: the only one that it is meant for; `null`: any.
   *
   * @throws {NotLeaderError} if another node is the owner. Nothing was done.
   */
  async serve<T>(
    task: (nowMs: number) => T | Promise<T>,
    segment: number | null = null,
  ): Promise<T> {
    const { clock } = this.#parts;
    const deadlineMs = clock.nowMs() + OPENING_MS_MAX;
    for (let wait = this.#mustWait(deadlineMs); wait !== null; wait = this.#mustWait(deadlineMs)) {
      await wait;
    }
    if (segment !== null && segment !== this.#segment) throw this.notOwner();
    return await task(clock.nowMs());
  }

  /**
   * Appends to the segment whose state is loaded, all entries or none. Resolves when they are committed.
   *
   * @throws {NotLeaderError} if another node is the owner. Nothing was appended.
   */
  async append(entries: KeyedMessages): Promise<void> {
    if (entries.count === 0) return;
    const led = this.#parts.routes.segments.led(this.#parts.topic);
    if (led?.number !== this.#segment) throw this.notOwner();
    this.#writes++;
    try {
      await led.appendKeyedMessages(entries);
    } catch (error) {
      if (isNotLeading(error)) throw this.notOwner();
      this.#isUncertain = true;
      throw error;
    } finally {
      this.#writes--;
    }
  }

  /** Within {@link serve}: where the next entry will stand. `index` counts from the segment's first entry. */
  get next(): { segment: number; baseOffset: number; index: number } {
    const { baseOffset, number, writer } = this.#parts.routes.segments.led(this.#parts.topic)!;
    return { segment: number, baseOffset, index: writer.log.endOffset };
  }

  /**
   * Resolves if no other node had become the owner before this call: the state that was loaded then was the newest. A
   * lease can't tell, so it asks a majority.
   *
   * @throws {NotLeaderError}
   */
  async confirm(): Promise<void> {
    const led = this.#parts.routes.segments.led(this.#parts.topic);
    const isOwner = led?.number === this.#segment &&
      await led.writer.confirmHighWatermark(() => true);
    if (!isOwner) throw this.notOwner();
  }

  /** Whether this node is the owner, as far as it knows. */
  get isHere(): boolean {
    return this.#leader === this.#parts.routes.nodeId;
  }

  /** Whether another node is the owner, as far as this one knows. */
  get isElsewhere(): boolean {
    const leader = this.#leader;
    return leader !== null && leader !== this.#parts.routes.nodeId;
  }

  /** Called when metadata of the topic changes, and regularly while somebody waits for an answer. */
  check(): void {
    if (this.#segment === 0) return;
    const { routes, topic } = this.#parts;
    const led = routes.segments.led(topic);
    const hasLost = led !== undefined && !led.writer.hasLease;
    if (this.#leader !== routes.nodeId || hasLost) this.release();
  }

  /** Lets go of the state. */
  release(): void {
    this.#segment = 0;
    for (const state of this.#states) state.release();
  }

  /** What those are told who ask the wrong node. */
  notOwner(): NotLeaderError {
    return new NotLeaderError(`this node doesn't lead ${this.#parts.topic}: ask which one does`);
  }

  /** The node that leads the open segment; `null`: the topic isn't known here. */
  get #leader(): number | null {
    const known = this.#parts.routes.partitionNow(this.#parts.topic);
    return known === undefined ? null : openSegmentOf(known).leader;
  }

  #mustWait(deadlineMs: number): Promise<unknown> | null {
    const { clock, routes, topic } = this.#parts;
    const led = routes.segments.led(topic);
    const isLoaded = led?.number === this.#segment;
    // What is being written must be in the log, or certainly not, before the state is read from there.
    if (led !== undefined && !isLoaded && this.#writes === 0) {
      return this.#loading ??= this.#load(led.number).finally(() => this.#loading = null);
    }
    try {
      if (isLoaded) return led!.writer.mustWait();
    } catch (error) {
      if (!(error instanceof SegmentClosedError)) throw this.notOwner();
    }
    // The next segment may be opened here in a moment.
    if (this.#leader !== routes.nodeId || clock.nowMs() > deadlineMs) throw this.notOwner();
    return routes.changeOf(topic, OPENING_CHECK_MS);
  }

  /**
   * ⛔ Nothing is loaded if this node has led every segment since, and knows what became of everything that it wrote: then
   * nobody else has decided anything, and those that wait for an answer can go on waiting.
   */
  async #load(segment: number): Promise<void> {
    const { routes, topic } = this.#parts;
    const since = routes.partitionNow(topic)?.segments.filter(({ leader, number }) =>
      leader === routes.nodeId && number > this.#segment && number <= segment
    );
    const isContinued = this.#segment > 0 && !this.#isUncertain &&
      since?.length === segment - this.#segment;
    if (!isContinued) {
      this.release();
      // ⛔ An append of unknown outcome may be in this segment. It would be committed after the log was read.
      await routes.segments.led(topic)!.writer.allCommitted().catch(() => {
        throw this.notOwner();
      });
      for (const state of this.#states) await state.load();
    }
    this.#isUncertain = false;
    this.#segment = segment;
  }
}

/** Whether nothing is kept of an append that has failed with this error. */
export function isRejection(error: unknown): boolean {
  return ["notLeader", "diskFull", "tooLarge"].includes(errorCodeOf(error));
}
