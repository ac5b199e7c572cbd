/**
 * The arguments and results of a queue's operations: purge, seek and redrive.
 *
 * @module
 */

/** Where a queue continues. A `Date` means the first message of that time or later. An offset needs one partition. */
export type SeekPosition = "earliest" | "latest" | Date | number;

/** Options of `queue.seek()`. */
export interface SeekOptions {
  /** Default: all partitions. */
  readonly partition?: number;
  /** Only return what would change. Default: false. */
  readonly dryRun?: boolean;
}

/** What a seek does in one partition. */
export interface SeekChange {
  readonly partition: number;
  /** The first unfinished offset before the seek. */
  readonly from: number;
  /** The offset of the next job. */
  readonly to: number;
}

/** A dead letter that was not sent back. */
export interface DeadLetter {
  /** Its offset in the dead-letter topic, for `queue.redriveMessages()`. */
  readonly deadLetterOffset: number;
  /** The partition of its job. */
  readonly partition: number;
  /** The offset of its job. */
  readonly offset: number;
  /** Attempts that its job had. */
  readonly attempts: number;
  /** Why its job has died. */
  readonly reason: string;
  /** When it was written, in ISO 8601. */
  readonly time: string | null;
  /** The beginning of its value; `null` also without the right to read the dead-letter topic. */
  readonly preview: string | null;
}

/** The result of `queue.redriveAll()`. */
export interface RedriveResult {
  /** Their jobs wait again. */
  readonly sent: number;
  /** Neither the topic nor a letter has their messages any more. */
  readonly deleted: number;
  /** They need another call, when workers have made room. */
  readonly left: number;
}
