/**
 * The values that a queue's state, its lists and its records share.
 *
 * @module
 */

/** Offsets from `first` up to `end`, without that. */
export interface Span {
  readonly first: number;
  readonly end: number;
}

/** Who has messages, and until when. */
export interface Lease {
  /** Only who names it can end the lease: a part of the receipt, or the id of a share group's member. */
  readonly holder: string;
  /** For reports. */
  readonly worker: string;
  /** The share session that it came through. A member has one at each node. */
  readonly session?: string | undefined;
  /** The take that another node has forwarded, and may cancel (`forwarded_takes.ts`). Not stored. */
  readonly takeId?: string | undefined;
  /** By the steady clock. */
  readonly untilMs: number;
  /** Its holder can name it to another leader. Kafka's clients don't. */
  readonly isPortable: boolean;
  /** It is in the records, so the next leader goes on with it. */
  readonly isKept: boolean;
}

/** Adjacent messages that aren't finished. It is taken if it has a lease, dying if it has a cause, and waits otherwise. */
export interface Run extends Span {
  /** Attempts that have ended. */
  readonly attempts: number;
  /** Waiting: not before this date; 0: at once. Dying: the date of its death. */
  readonly dateMs: number;
  readonly lease: Lease | null;
  readonly cause: string | null;
  /** The lease of the last attempt, if it ended without an acknowledgement. Not stored. */
  readonly lapsed?: Lease | undefined;
  /** Number of share sessions that held it when they closed in order. Not stored. */
  readonly closes?: number;
}

/** What the queue's settings say. */
export interface QueuePolicy {
  readonly attemptsMax: number;
  /** Messages that may be taken at the same time. */
  readonly acquiredMax: number;
  /** Without them, a message that dies is finished at once. */
  readonly hasDeadLetters: boolean;
  /** How long a message waits after so many attempts, milliseconds. */
  delayMs(attempts: number): number;
}

/** A moment. Leases follow the steady clock. Delays are dates, since they outlive the leader. */
export interface CurrentTime {
  readonly nowMs: number;
  /** The earliest that the date may be, milliseconds since 1970. */
  readonly dateMs: number;
  /** How much later it may be, milliseconds. Absent: it is exact. */
  readonly clockUncertaintyMs?: () => number;
}

/** A place in the order in which messages leave lists. */
export interface ListKey {
  readonly dateMs: number;
  readonly first: number;
}

/** What a record says of one list. */
export interface StoredList {
  /** Where its part 0 is. */
  segment: number;
  position: number;
  readonly parts: number;
  /** The mark has passed all parts before this one. */
  part: number;
  /** Its parts, until a committed record names it. */
  unsaved: readonly Uint8Array[] | null;
  /** Messages that the mark hasn't passed. */
  left: number;
  /** None of these is before this key, after this date, or before this offset. */
  head: ListKey;
  readonly lastMs: number;
  readonly lowestOffset: number;
}
