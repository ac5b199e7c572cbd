/**
 * An append between the moment when a segment's writer accepts it, and its answer.
 *
 * @module
 */

import type { AppendWaiter, RecordBatch } from "../../../storage/mod.ts";
import { type Control, NO_CONTROL } from "../segment/mod.ts";
import type { AppendEnd } from "./commit_tracker.ts";

/** Learns what this node's own disk has done. */
interface AppendOwner {
  onWritten(append: AcceptedAppend): void;
  onNotWritten(append: AcceptedAppend, error: Error): void;
}

/** An append that is on its way to the disks of this node and others. It waits for this node's log. */
export class AcceptedAppend implements AppendWaiter, AppendEnd<AcceptedAppend> {
  readonly entries: number;
  /** It has messages, and not only the marker of a transaction. A full disk takes all others. */
  hasMessages = false;
  readonly lengthBytes: number;
  firstOffset = 0;
  acceptedMs = Infinity;
  /** `null`: it was answered. */
  #caller: AppendWaiter | null;
  /** Who else waits for it. */
  others: AppendWaiter[] | null = null;
  readonly #writer: AppendOwner;
  /** -1: the log has taken nothing. */
  position = -1;
  offset = 0;
  bytes = 0;
  control: Control = NO_CONTROL;
  /** When too few replicas have confirmed it, after this node's own disk has it, whole milliseconds. -1 until then, and later. */
  deadlineMs = -1;
  next: AcceptedAppend | null = null;

  constructor(writer: AppendOwner, caller: AppendWaiter, { bytes, entryCount }: RecordBatch) {
    this.#writer = writer;
    this.#caller = caller;
    this.entries = entryCount;
    this.lengthBytes = bytes.length;
  }

  /** Whether nothing of it is in a segment with this end. An append is kept whole, or not at all. */
  isBehind(end: { offset: number; position: number }): boolean {
    return this.entries > 0 ? this.firstOffset >= end.offset : this.position > end.position;
  }

  /** Only the first answer counts. */
  answer(): void {
    this.#caller?.resolve(this.firstOffset);
    for (const other of this.others ?? NOBODY) other.resolve(this.firstOffset);
    this.#caller = this.others = null;
  }

  refuse(error: unknown): void {
    this.#caller?.reject(error);
    for (const other of this.others ?? NOBODY) other.reject(error);
    this.#caller = this.others = null;
  }

  resolve(): void {
    this.#writer.onWritten(this);
  }

  reject(error: Error): void {
    this.#writer.onNotWritten(this, error);
  }
}

const NOBODY: readonly AppendWaiter[] = [];
