/**
 * An append between the moment when a segment's writer accepts it, and its answer.
 *
 * @module
 */

import type { AppendWaiter, RecordBatch } from "../../../storage/mod.ts";
import { PREFETCHED_ITEMS, prefetcher } from "../../../world/mod.ts";
import { type Control, NO_CONTROL } from "../segment/mod.ts";
import type { AppendEnd } from "./commit_tracker.ts";

/** Learns what this node's own disk has done. */
interface AppendOwner {
  prefetch(depth: number): number;
  onWritten(append: AcceptedAppend): void;
  onNotWritten(append: AcceptedAppend, error: Error): void;
}

/** An append that is on its way to the disks of this node and others. It waits for this node's log. */
export class AcceptedAppend implements AppendWaiter, AppendEnd<AcceptedAppend> {
  entries = 0;
  /** It has messages, and not only the marker of a transaction. A full disk takes all others. */
  hasMessages = false;
  lengthBytes = 0;
  firstOffset = 0;
  acceptedMs = Infinity;
  /** `null`: it was answered. */
  #caller: AppendWaiter | null = null;
  /** Who else waits for it. */
  others: AppendWaiter[] | null = null;
  #writer: AppendOwner | null = null;
  /** -1: the log has taken nothing. */
  position = -1;
  offset = 0;
  bytes = 0;
  control: Control = NO_CONTROL;
  /** When too few replicas have confirmed it, after this node's own disk has it, whole milliseconds. -1 until then, and later. */
  deadlineMs = -1;
  next: AcceptedAppend | null = null;

  /** Begins to stand for a batch. */
  begin(writer: AppendOwner, caller: AppendWaiter, { bytes, entryCount }: RecordBatch): void {
    this.#writer = writer;
    this.#caller = caller;
    this.entries = entryCount;
    this.lengthBytes = bytes.length;
    this.position = this.deadlineMs = -1;
  }

  /** It is answered, and keeps nothing alive from here on. */
  end(): void {
    this.#writer = null;
    this.control = NO_CONTROL;
  }

  prefetch(depth: number): number {
    if (depth === 0) {
      return this.entries + this.acceptedMs + this.position + Number(this.next === null);
    }
    return (this.#writer?.prefetch(depth - 1) ?? 0) +
      (depth === 1 ? this.#caller?.prefetch?.(0) ?? 0 : 0);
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
    this.#writer!.onWritten(this);
  }

  reject(error: Error): void {
    this.#writer!.onNotWritten(this, error);
  }
}

const NOBODY: readonly AppendWaiter[] = [];

/** Those that are taken next. */
const prefetchSpares = prefetcher<AcceptedAppend>(0, (spares, { depth, end, start }) => {
  let bits = 0;
  for (let at = start; at < end; at++) bits |= spares[at]!.prefetch(depth);
  return bits;
});

/** So many are kept. */
const SPARES_MAX = 16 * 1024;

/**
 * The appends of a node that can be used again. A segment's writer is an old object, and V8 must note each young one that it
 * points to. With thousands of writers that costs more than the rest of an append.
 */
export class SpareAppends {
  readonly #spares: AcceptedAppend[] = [];

  take(): AcceptedAppend {
    const { length } = this.#spares;
    if (length >= PREFETCHED_ITEMS) prefetchSpares(this.#spares, length - PREFETCHED_ITEMS);
    return this.#spares.pop() ?? new AcceptedAppend();
  }

  /** ⛔ Only one that is answered, that the log has resolved, and that no tracker has. */
  give(append: AcceptedAppend): void {
    append.end();
    if (this.#spares.length < SPARES_MAX) this.#spares.push(append);
  }
}
