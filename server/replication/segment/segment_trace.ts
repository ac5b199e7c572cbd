/**
 * Converts segment events to plain values, which can be stored, written as JSON lines, and checked
 * offline. A record becomes a number, as in `spec/Walrus.tla`: a message is a positive hash of its
 * payload, and a move of the shared cursor to offset k is −(k + 1).
 *
 * @module
 */

import { wrapU32 } from "../../../world/mod.ts";
import { RecordReader } from "../../../storage/mod.ts";
import { messagesOf } from "../../records/mod.ts";
import { decodeControl } from "./control_record.ts";
import type { SegmentEvent, SegmentEvents } from "./segment_events.ts";

const FNV_OFFSET = 0x811c9dc5;
const FNV_PRIME = 0x01000193;

type Plain<E> = E extends { batch: unknown } ? Omit<E, "batch"> & { records: number[] } : E;

/** One event of one node. */
export type TraceEvent =
  & { node: number }
  & (Plain<SegmentEvent> | { /** Reported by the test that killed the process. */ kind: "crash" });

/** Converts one node's events to plain values, and forwards them to a sink. */
export class SegmentTrace implements SegmentEvents {
  readonly #node: number;
  readonly #sink: (event: TraceEvent) => void;

  constructor(node: number, sink: (event: TraceEvent) => void) {
    this.#node = node;
    this.#sink = sink;
  }

  emit(event: SegmentEvent): void {
    if (!("batch" in event)) return this.#sink({ ...event, node: this.#node });
    const { batch, ...rest } = event;
    this.#sink({ ...rest, node: this.#node, records: recordsOf(batch.bytes) } as TraceEvent);
  }
}

function recordsOf(bytes: Uint8Array): number[] {
  const records: number[] = [];
  const reader = new RecordReader(bytes);
  while (reader.next()) {
    if (reader.isControl) {
      records.push(-1 - decodeControl(reader.payload()).cursor);
      continue;
    }
    const record = recordOfEntry(bytes, reader.start, reader.end);
    const first = records.length;
    for (let message = 0; message < reader.positions; message++) records.push(record + message);
    if (!reader.isBatch) continue;
    const stored = { bytes: bytes.subarray(reader.recordStart, reader.end), firstOffset: first };
    for (const { offset, value } of messagesOf(stored)) {
      if (value !== null) records[offset] = recordOfEntry(value, 0, value.length);
    }
  }
  return records;
}

/** Returns the number that represents a message with this payload. */
export function recordOfEntry(bytes: Uint8Array, start: number, end: number): number {
  let hash = FNV_OFFSET;
  for (let i = start; i < end; i++) hash = Math.imul(hash ^ bytes[i]!, FNV_PRIME);
  return 1 + wrapU32(hash);
}
