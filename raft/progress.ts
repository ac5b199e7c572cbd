/**
 * What the leader knows about one follower, and how much it may send to it. A follower is in one of three states:
 *
 * - *probe*: the leader doesn't know where the logs agree. It sends one message and waits for the answer.
 * - *replicate*: messages are pipelined within a window. The leader doesn't wait for answers (thesis §10.2.1).
 * - *snapshot*: the entries that the follower needs are compacted. It gets the snapshot in pieces.
 *
 * @module
 */

import type { CoreLimits } from "./limits.ts";
import type { Snapshot } from "./messages.ts";

export type ProgressState = "probe" | "replicate" | "snapshot";

export class Progress {
  state: ProgressState = "probe";
  /** The last entry that is certainly durable on the follower and equal to ours. */
  match: number;
  /** Next entry to send. */
  next: number;
  /** In *probe*: a message was sent. Its answer, or the next heartbeat reply, allows another one. */
  probeSent = false;
  /** The follower has answered since the last quorum check. Starts as true, to give a new leader time. */
  recentlyActive = true;
  /** Quorum checks since its last answer. */
  #missedChecks = Infinity;
  /** Quorum checks since it last confirmed an entry, while it lacked committed ones. Its disk may hang. */
  #stalledChecks = 0;
  #checkedMatch = 0;
  /** The last heartbeat round that it has answered. */
  ackedRound = 0;
  /** The committed index in the last message to it. */
  sentCommitted = 0;
  /** In *snapshot*: the snapshot, and the offset of the next piece. */
  snapshot: Snapshot | null = null;
  snapshotOffset = 0;
  /** Ticks since the last piece was sent. */
  chunkAgeTicks = 0;
  readonly inflight: InflightWindow;

  constructor(options: { next: number; match: number; limits: CoreLimits }) {
    this.next = options.next;
    this.match = options.match;
    this.inflight = new InflightWindow(options.limits);
  }

  /** It has answered this leader within the last two election timeouts. */
  get isHeard(): boolean {
    return this.#missedChecks < 2;
  }

  onContact(): void {
    this.recentlyActive = true;
    this.#missedChecks = 0;
  }

  /** For how many quorum checks it has confirmed nothing, though it lacks committed entries. */
  get stalledChecks(): number {
    return this.#stalledChecks;
  }

  /** Call this after each quorum check. `committed`: the last committed entry. */
  onChecked(committed: number): void {
    this.recentlyActive = false;
    this.#missedChecks++;
    const isStalled = this.match < committed && this.match === this.#checkedMatch;
    this.#stalledChecks = isStalled ? this.#stalledChecks + 1 : 0;
    this.#checkedMatch = this.match;
  }

  get paused(): boolean {
    if (this.state === "probe") return this.probeSent;
    return this.state === "snapshot" || this.inflight.full;
  }

  becomeProbe(next: number): void {
    this.state = "probe";
    this.next = Math.max(next, this.match + 1);
    this.probeSent = false;
    this.snapshot = null;
    this.inflight.clear();
  }

  becomeReplicate(): void {
    this.state = "replicate";
    this.next = this.match + 1;
    this.snapshot = null;
    this.inflight.clear();
  }

  becomeSnapshot(snapshot: Snapshot): void {
    this.state = "snapshot";
    this.snapshot = snapshot;
    this.snapshotOffset = 0;
    this.chunkAgeTicks = 0;
    this.inflight.clear();
  }

  /** The follower has all entries up to `index`. Returns whether that is new. */
  maybeMatch(index: number): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    return true;
  }
}

/** Append messages in flight, oldest first, limited by count and bytes. */
export class InflightWindow {
  /** The last index and the size of each message. */
  #messages: { lastIndex: number; bytes: number }[] = [];
  #bytes = 0;
  #limits: CoreLimits;

  constructor(limits: CoreLimits) {
    this.#limits = limits;
  }

  get count(): number {
    return this.#messages.length;
  }
  get bytes(): number {
    return this.#bytes;
  }
  get full(): boolean {
    return this.#messages.length >= this.#limits.inflightMessages ||
      this.#bytes >= this.#limits.inflightBytes;
  }

  add(lastIndex: number, bytes: number): void {
    this.#messages.push({ lastIndex, bytes });
    this.#bytes += bytes;
  }

  /** Removes all messages that end at or before `index`, since they have arrived. */
  freeTo(index: number): void {
    let count = 0;
    while (count < this.#messages.length && this.#messages[count]!.lastIndex <= index) {
      this.#bytes -= this.#messages[count]!.bytes;
      count++;
    }
    if (count > 0) this.#messages.splice(0, count);
  }

  /** Removes the oldest message, which may be lost. This makes room for one more, whose answer will show it. */
  freeOldest(): void {
    const oldest = this.#messages.shift();
    if (oldest) this.#bytes -= oldest.bytes;
  }

  clear(): void {
    this.#messages = [];
    this.#bytes = 0;
  }
}
