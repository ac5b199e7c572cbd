/**
 * The state of an append from its acceptance by the segment writer until its completion.
 *
 * @module
 */

import type { AppendWaiter, RecordBatch } from "../../../storage/mod.ts";
import { type Control, NO_CONTROL } from "../segment/mod.ts";
import type { SegmentPoint } from "./commit_tracker.ts";

/** Receives the outcome of the local write. */
interface AppendOwner {
  onWritten(append: AcceptedAppend): void;
  onNotWritten(append: AcceptedAppend, error: Error): void;
}

/**
 * An append in flight to the local and remote replicas. It is also the callback for the local log.
 */
export class AcceptedAppend implements AppendWaiter, SegmentPoint {
  readonly entries: number;
  /**
   * Whether it has messages other than a transaction marker. A full disk still accepts appends
   * without messages.
   */
  hasMessages = false;
  readonly lengthBytes: number;
  firstOffset = 0;
  acceptedMs = Infinity;
  /**
   * The append's caller, and any callers of `SegmentWriter.allCommitted`. Empty once the append has
   * completed.
   */
  waiters: AppendWaiter[];
  readonly #writer: AppendOwner;
  /** The position after the append, or -1 if the log accepted nothing. */
  position = -1;
  offset = 0;
  bytes = 0;
  control: Control = NO_CONTROL;
  /**
   * Deadline for the write quorum, in integer milliseconds. -1 before the local write and after the
   * timeout.
   */
  deadlineMs = -1;

  constructor(writer: AppendOwner, caller: AppendWaiter, { bytes, entryCount }: RecordBatch) {
    this.#writer = writer;
    this.waiters = [caller];
    this.entries = entryCount;
    this.lengthBytes = bytes.length;
  }

  /**
   * Whether the append lies beyond the given segment end. A segment retains an append completely or
   * not at all.
   */
  isBeyond(end: { offset: number; position: number }): boolean {
    return this.entries > 0 ? this.firstOffset >= end.offset : this.position > end.position;
  }

  /** Reports success to the waiters. Only the first outcome is reported. */
  succeed(): void {
    for (const waiter of this.waiters) waiter.resolve(this.firstOffset);
    this.waiters = [];
  }

  fail(error: unknown): void {
    for (const waiter of this.waiters) waiter.reject(error);
    this.waiters = [];
  }

  resolve(): void {
    this.#writer.onWritten(this);
  }

  reject(error: Error): void {
    this.#writer.onNotWritten(this, error);
  }
}
