/**
 * An append between the moment when a segment's writer accepts it, and its answer.
 *
 * @module
 */

import type { AppendWaiter, RecordBatch } from "../../../storage/mod.ts";
import type { Control } from "../segment/mod.ts";
import type { AppendEnd } from "./commit_tracker.ts";

/** Learns what this node's own disk has done. */
interface AppendOwner {
  prefetch(depth: number): number;
  onWritten(append: AcceptedAppend): void;
  onNotWritten(append: AcceptedAppend, error: Error): void;
}

/** An append that is on its way to the disks of this node and others. It waits for this node's log. */
export class AcceptedAppend implements AppendWaiter, AppendEnd<AcceptedAppend> {
  readonly entries: number;
  /** It has messages, and not only the marker of a transaction. A full disk takes all others. */
  readonly hasMessages: boolean;
  readonly lengthBytes: number;
  readonly firstOffset: number;
  readonly acceptedMs: number;
  /** `null`: it was answered. */
  #caller: AppendWaiter | null;
  /** Who else waits for it. */
  others: AppendWaiter[] | null = null;
  readonly #writer: AppendOwner;
  /** -1: the log has taken nothing. */
  position = -1;
  offset = 0;
  bytes = 0;
  control: Control;
  /** When too few replicas have confirmed it, after this node's own disk has it. Infinity until then, and later. */
  deadlineMs = Infinity;
  next: AcceptedAppend | null = null;

  constructor(
    writer: AppendOwner,
    { bytes, entryCount }: RecordBatch,
    { acceptedMs, caller, control, firstOffset, hasMessages }: {
      acceptedMs: number;
      hasMessages: boolean;
      caller: AppendWaiter;
      control: Control;
      firstOffset: number;
    },
  ) {
    this.#writer = writer;
    this.entries = entryCount;
    this.hasMessages = hasMessages;
    this.lengthBytes = bytes.length;
    this.firstOffset = firstOffset;
    this.acceptedMs = acceptedMs;
    this.#caller = caller;
    this.control = control;
  }

  prefetch(depth: number): number {
    if (depth === 0) return this.entries + this.position + Number(this.next === null);
    return this.#writer.prefetch(depth - 1) + (depth === 1 ? this.#caller?.prefetch?.(0) ?? 0 : 0);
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
