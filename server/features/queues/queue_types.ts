/**
 * The types that a queue's state machine, delay lists and state records share.
 *
 * @module
 */

/** The half-open range of offsets `[first, end)`. */
export interface Span {
  readonly first: number;
  readonly end: number;
}

/** A worker's time-limited lock on messages. */
export interface Lease {
  /**
   * The token that is required to acknowledge: part of the receipt, or the id of a share group
   * member.
   */
  readonly holder: string;
  /** The worker's name, for reports. */
  readonly worker: string;
  /** The share session that acquired the messages. A member has one session per node. */
  readonly session?: string | undefined;
  /**
   * The id of the forwarded take request, for cancellation (`forwarded_takes.ts`). Not persisted.
   */
  readonly takeId?: string | undefined;
  /** Expiry time, on the monotonic clock. */
  readonly untilMs: number;
  /** Whether the holder can use the lease with another leader. Kafka clients can't. */
  readonly isPortable: boolean;
  /** Whether the lease is written to state records, so that the next leader honors it. */
  readonly isPersistent: boolean;
}

/**
 * Consecutive pending messages in the same state. They are acquired if `lease` is set, archiving
 * (about to be dead-lettered) if `cause` is set, and otherwise waiting.
 */
export interface Run extends Span {
  /** Number of completed delivery attempts. */
  readonly attempts: number;
  /**
   * A wall-clock time. If the messages wait for delivery, it is their due time, or 0 if they have
   * no delay. If they wait to be dead-lettered, it is the time of their last failure.
   */
  readonly dateMs: number;
  readonly lease: Lease | null;
  readonly cause: string | null;
  /** The lease of the previous attempt, if it ended without an acknowledgement. Not persisted. */
  readonly expiredLease?: Lease | undefined;
  /** Number of share sessions that closed gracefully while they held the run. Not persisted. */
  readonly closes?: number;
}

/** The queue settings that the state machine uses. */
export interface QueuePolicy {
  readonly maxAttempts: number;
  /** Maximum number of messages that are acquired at the same time. */
  readonly acquiredMax: number;
  /**
   * Whether the queue has a dead-letter topic. Without one, a message that fails permanently is
   * dropped.
   */
  readonly hasDeadLetters: boolean;
  /** Returns the backoff after the given number of attempts, in milliseconds. */
  delayMs(attempts: number): number;
}

/**
 * The current time. Leases use the monotonic clock. Delays use wall-clock time, because they
 * outlive the leader.
 */
export interface CurrentTime {
  readonly nowMs: number;
  /** Lower bound of the wall-clock time, in milliseconds since the Unix epoch. */
  readonly dateMs: number;
  /** Returns how much later the true time may be, in milliseconds. Default: 0. */
  readonly clockUncertaintyMs?: () => number;
}

/** The sort key of delay lists: due time, then offset. */
export interface ListKey {
  readonly dateMs: number;
  readonly first: number;
}

/**
 * The descriptor of a delay list, which is an on-disk index of delayed messages (`delay_lists.ts`).
 */
export interface StoredList {
  /** The location of part 0. */
  segment: number;
  position: number;
  readonly parts: number;
  /** Index of the current part. The watermark has passed all earlier parts. */
  part: number;
  /** The encoded parts, until a committed state record references the list. */
  unsaved: readonly Uint8Array[] | null;
  /** Number of messages that the watermark hasn't passed. */
  left: number;
  /** Bounds of the remaining messages: smallest key, latest due time, and lowest offset. */
  head: ListKey;
  readonly lastMs: number;
  readonly lowestOffset: number;
  /** No message of the list is at or after this offset. It is exact until the list is reloaded. */
  readonly endOffset: number;
  /** The offsets that an operator has taken out of the list, ascending. `left` excludes them. */
  removed: readonly number[];
}

/** `release` makes a job available now, `reject` dead-letters it, and `cancel` drops it. */
export type JobAction = "release" | "reject" | "cancel";

/** `run` is like `release`, but leaves a job with its worker. */
export type JobRequest = JobAction | "run";

/** An operator has cancelled a message, or released one that the queue hasn't read yet. */
export interface DecisionAhead {
  readonly offset: number;
  readonly isCancelled: boolean;
}
