/**
 * The leader's view of one follower's replication progress, with flow control. A follower is in one
 * of three states:
 *
 * - *probe*: the last matching index is unknown. The leader sends one message and waits for the
 *   reply.
 * - *replicate*: messages are pipelined within a window, without waiting for replies (thesis
 *   §10.2.1).
 * - *snapshot*: the entries that the follower needs were compacted. The leader sends the snapshot
 *   in chunks.
 *
 * @module
 */

import type { CoreLimits } from "./limits.ts";
import type { Snapshot } from "./messages.ts";

export type ProgressState = "probe" | "replicate" | "snapshot";

export class Progress {
  state: ProgressState = "probe";
  /** The highest index up to which the follower's durable log is known to match the leader's. */
  match: number;
  /** Index of the next entry to send. */
  next: number;
  /**
   * In *probe*: whether a probe is in flight. Its reply, or the next heartbeat reply, allows
   * another probe.
   */
  probeSent = false;
  /**
   * Whether the follower has replied since the last quorum check. Initially true, as a new leader's
   * grace period.
   */
  recentlyActive = true;
  /** Number of quorum checks since the follower's last reply. */
  #missedChecks = Infinity;
  /**
   * Consecutive quorum checks in which the follower lacked committed entries and made no progress.
   */
  #stalledChecks = 0;
  #checkedMatch = 0;
  /** The latest heartbeat round that the follower has acknowledged. */
  ackedRound = 0;
  /** The commit index in the last append message to the follower. */
  sentCommitted = 0;
  /** In *snapshot*: the snapshot being sent, and the offset of the next chunk. */
  snapshot: Snapshot | null = null;
  snapshotOffset = 0;
  /** Ticks since the last chunk was sent. */
  chunkAgeTicks = 0;
  readonly inflight: InflightWindow;

  constructor(options: { next: number; match: number; limits: CoreLimits }) {
    this.next = options.next;
    this.match = options.match;
    this.inflight = new InflightWindow(options.limits);
  }

  /** Whether the follower has replied to this leader within the last two election timeouts. */
  get hasRecentContact(): boolean {
    return this.#missedChecks < 2;
  }

  onContact(): void {
    this.recentlyActive = true;
    this.#missedChecks = 0;
  }

  /** See `#stalledChecks`. A high number suggests that the follower's disk is stalled. */
  get stalledChecks(): number {
    return this.#stalledChecks;
  }

  /** Called after each quorum check, with the leader's commit index. */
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

  /** Records that the follower has all entries up to `index`. Returns whether `match` advanced. */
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

  /** Frees all messages that end at or before the acknowledged `index`. */
  freeTo(index: number): void {
    while ((this.#messages[0]?.lastIndex ?? Infinity) <= index) this.freeOldest();
  }

  /**
   * Frees the oldest message, which may have been lost. The reply to the next message reveals any
   * loss.
   */
  freeOldest(): void {
    const oldest = this.#messages.shift();
    if (oldest) this.#bytes -= oldest.bytes;
  }

  clear(): void {
    this.#messages = [];
    this.#bytes = 0;
  }
}
