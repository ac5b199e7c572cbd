/**
 * The state of an append from its acceptance by the segment writer until its completion.
 *
 * @module
 */

import type { AppendWaiter, RecordBatch } from "../../../storage/mod.ts";
import { type Control, NO_CONTROL } from "../segment/mod.ts";
import type { AppendEnd } from "./commit_tracker.ts";

/** Receives the outcome of the local write. */
interface AppendOwner {
  onWritten(append: AcceptedAppend): void;
  onNotWritten(append: AcceptedAppend, error: Error): void;
}

/** An append in flight to the local and remote replicas. It is also the callback for the local log. */
export class AcceptedAppend implements AppendWaiter, AppendEnd<AcceptedAppend> {
  readonly entries: number;
  /** Whether it has messages other than a transaction marker. A full disk still accepts appends without messages. */
  hasMessages = false;
  readonly lengthBytes: number;
  firstOffset = 0;
  acceptedMs = Infinity;
  /** `null` once the append has completed. */
  #caller: AppendWaiter | null;
  /** Additional waiters, from `SegmentWriter.allCommitted`. */
  others: AppendWaiter[] | null = null;
  readonly #writer: AppendOwner;
  /** The position after the append, or -1 if the log accepted nothing. */
  position = -1;
  offset = 0;
  bytes = 0;
  control: Control = NO_CONTROL;
  /** Deadline for the write quorum, in integer milliseconds. -1 before the local write and after the timeout. */
  deadlineMs = -1;
  next: AcceptedAppend | null = null;

  constructor(writer: AppendOwner, caller: AppendWaiter, { bytes, entryCount }: RecordBatch) {
    this.#writer = writer;
    this.#caller = caller;
    this.entries = entryCount;
    this.lengthBytes = bytes.length;
  }

  /** Whether the append lies beyond the given segment end. A segment retains an append completely or not at all. */
  isBeyond(end: { offset: number; position: number }): boolean {
    return this.entries > 0 ? this.firstOffset >= end.offset : this.position > end.position;
  }

  /** Reports success to the waiters. Only the first outcome is reported. */
  succeed(): void {
    this.#caller?.resolve(this.firstOffset);
    for (const other of this.others ?? NO_WAITERS) other.resolve(this.firstOffset);
    this.#caller = this.others = null;
  }

  fail(error: unknown): void {
    this.#caller?.reject(error);
    for (const other of this.others ?? NO_WAITERS) other.reject(error);
    this.#caller = this.others = null;
  }

  resolve(): void {
    this.#writer.onWritten(this);
  }

  reject(error: Error): void {
    this.#writer.onNotWritten(this, error);
  }
}

const NO_WAITERS: readonly AppendWaiter[] = [];
