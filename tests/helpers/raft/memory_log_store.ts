/**
 * An in-memory log store for tests of the Raft driver. The test decides when appends become
 * durable. A crash loses all other appends.
 *
 * @module
 */

import { fake } from "../fake.ts";
import {
  type Log,
  type LogOptions,
  type LogStore,
  type ReadResult,
  type RecordBatch,
  RecordBatchBuilder,
  RecordReader,
} from "../../../storage/common/mod.ts";

interface Pending {
  readonly endPosition: number;
  resolve(position: number): void;
  reject(error: Error): void;
  readonly start: number;
}

/** The members of a log that the Raft driver uses. */
type UsedLog = Pick<
  Log,
  | "name"
  | "startPosition"
  | "endPosition"
  | "durablePosition"
  | "damage"
  | "certain"
  | "payloadBytes"
  | "append"
  | "read"
  | "trimHead"
>;

/** An in-memory log. The records up to `durablePosition` survive a crash. */
export class MemoryLog implements UsedLog {
  readonly damage = [];
  readonly certain = true;
  startPosition = 0;
  durablePosition = 0;
  records: Uint8Array[] = [];
  pending: Pending[] = [];
  payloadBytes = 0;
  appends = 0;
  /** If set, appends are rejected with this error. */
  failure: Error | null = null;

  constructor(readonly name: string, private readonly store: MemoryLogStore) {}

  get endPosition(): number {
    return this.startPosition + this.records.length;
  }

  append(batch: RecordBatch): Promise<number> {
    if (this.failure) return Promise.reject(this.failure);
    const start = this.endPosition;
    const reader = new RecordReader(batch.bytes);
    while (reader.next()) this.records.push(reader.payload().slice());
    this.appends++;
    return new Promise((resolve, reject) => {
      this.pending.push({ start, endPosition: this.endPosition, resolve, reject });
      if (!this.store.manual) queueMicrotask(() => this.syncAll());
    });
  }

  /** Makes all pending appends durable, or the first `count`. */
  syncAll(count = this.pending.length): void {
    for (const { endPosition, start, resolve } of this.pending.splice(0, count)) {
      this.durablePosition = endPosition;
      resolve(start);
    }
  }

  /** Discards all pending appends. Their promises never settle. */
  crash(): void {
    this.records.length = this.durablePosition - this.startPosition;
    this.pending = [];
  }

  /** Rejects and discards all pending appends, as a full disk does. */
  rejectPending(error: Error): void {
    const pending = this.pending;
    this.records.length = this.durablePosition - this.startPosition;
    this.pending = [];
    for (const { reject } of pending) reject(error);
  }

  read(position: number, limits: { maxBytes: number }): Promise<ReadResult> {
    const builder = new RecordBatchBuilder();
    for (let at = position; at < this.endPosition; at++) {
      const record = this.records[at - this.startPosition]!;
      if (builder.count > 0 && builder.lengthBytes + record.length > limits.maxBytes) break;
      builder.add(record);
    }
    return Promise.resolve({
      ...builder.copy(),
      firstPosition: position,
      firstOffset: position,
      isContinued: false,
    });
  }
  trimHead(position: number): Promise<void> {
    this.records.splice(0, position - this.startPosition);
    this.startPosition = position;
    return Promise.resolve();
  }
}

/** Implements the subset of a log store that the Raft driver uses. */
export class MemoryLogStore {
  logs = new Map<string, MemoryLog>();
  /** If true, nothing becomes durable before `syncAll`. */
  manual = false;

  get(name: string): MemoryLog | undefined {
    return this.logs.get(name);
  }
  create(name: string, _options?: LogOptions): MemoryLog {
    const log = new MemoryLog(name, this);
    this.logs.set(name, log);
    return log;
  }
  crash(): void {
    for (const log of this.logs.values()) log.crash();
  }
  /** Returns this object as a `LogStore` for the driver, which uses only these methods. */
  asLogStore(): LogStore {
    return fake<LogStore>(this);
  }
}
