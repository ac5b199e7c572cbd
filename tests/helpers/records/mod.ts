/**
 * Builds record batches for tests, in the format that producers send.
 *
 * @module
 */

import { concatBytes } from "../../../world/mod.ts";
import { crc32cByTables, type RecordBatch, type RecordBatchBuilder } from "../../../storage/mod.ts";
import { compressRecords } from "../../../server/records/codecs.ts";
import {
  BATCH_HEADER_BYTES,
  type BatchOptions,
  BatchWriter,
  type Codec,
  CODECS,
  decodeBatchHeader,
  finishBatch,
  type Message,
  ValueBatches,
} from "../../../server/records/mod.ts";

/** Options of {@link producedBatch}. */
export interface TestBatch {
  /** Default: one message `x`. */
  readonly values?: readonly string[];
  /** Default: the producer isn't idempotent. */
  readonly producerId?: bigint;
  readonly epoch?: number;
  readonly sequence?: number;
  readonly isTransactional?: boolean;
  /** Timestamp of all messages. Default: 0. */
  readonly timestampMs?: number;
}

/**
 * Encodes a record batch.
 *
 * @param messages At least one message. Offsets must ascend, and may have gaps.
 */
export function encodeBatch(messages: readonly Message[], options: BatchOptions): Uint8Array {
  const writer = new BatchWriter();
  for (const message of messages) writer.add(message);
  return writer.finish(options);
}

/** Encodes an uncompressed batch. */
export function producedBatch(batch: TestBatch = {}): Uint8Array {
  const { values = ["x"], producerId = -1n, timestampMs = 0 } = batch;
  const { epoch: producerEpoch = 0, sequence: baseSequence = 0, isTransactional = false } = batch;
  const messages = values.map((value, offset) => ({
    offset,
    timestampMs,
    key: null,
    value: new TextEncoder().encode(value),
    headers: [],
  }));
  const producer = producerId < 0n
    ? undefined
    : { producerId, producerEpoch, baseSequence, isTransactional };
  return encodeBatch(messages, { leaderEpoch: -1, crc32c: crc32cByTables, producer });
}

/** Encodes a batch of keyed messages with any codec. Keys and values may be `null`. */
export function keyedBatch(
  rows: readonly { key: string | null; value: string | null; timestampMs?: number }[],
  { codec = "none", epoch = 0, isTransactional = false, producerId = -1n, sequence = 0 }:
    & Pick<TestBatch, "epoch" | "producerId" | "sequence">
    & { codec?: Codec; isTransactional?: boolean } = {},
): Uint8Array {
  const encode = (text: string | null) => text === null ? null : new TextEncoder().encode(text);
  const messages = rows.map(({ key, timestampMs = 0, value }, offset) => (
    { offset, timestampMs, key: encode(key), value: encode(value), headers: [] }
  ));
  const producer = { producerId, producerEpoch: epoch, baseSequence: sequence };
  const plain = encodeBatch(messages, {
    leaderEpoch: -1,
    crc32c: crc32cByTables,
    producer: producerId < 0n ? undefined : producer,
  });
  const frame = compressRecords(codec, plain.subarray(BATCH_HEADER_BYTES));
  return batchWithFrame(plain, { codec, frame, isTransactional });
}

/** Returns a copy of the uncompressed batch `plain`, in which `frame` replaces the records. */
export function batchWithFrame(
  plain: Uint8Array,
  { codec, frame, isTransactional }: { codec: Codec; frame: Uint8Array; isTransactional?: boolean },
): Uint8Array {
  const batch = concatBytes([plain.subarray(0, BATCH_HEADER_BYTES), frame]);
  batch[22] = CODECS.indexOf(codec) | (isTransactional ? 16 : 0);
  finishBatch(batch, { ...decodeBatchHeader(plain), at: 0, end: batch.length }, crc32cByTables);
  return batch;
}

/** Encodes text protocol values as a leader stores them. */
export function storedValues(values: readonly Uint8Array[], timestampMs = 0): RecordBatch {
  const batches = new ValueBatches({ clock: { wallMs: () => 0 }, crc32c: crc32cByTables });
  return batches.pack(values, timestampMs);
}

/** Appends text protocol values to existing records. */
export function addValues(
  records: RecordBatchBuilder,
  values: readonly Uint8Array[],
  timestampMs = 0,
): void {
  const { bytes, count } = storedValues(values, timestampMs);
  records.addPacked(bytes, 0, bytes.length, count);
}

/** A batch that was captured from a real client. */
export interface RecordedBatch {
  readonly client: string;
  readonly codec: Codec;
  readonly records: Uint8Array;
}

const text = (value: string) => new TextEncoder().encode(value);

/** The messages in each of {@link recordedBatches}. */
export const RECORDED_MESSAGES: readonly Message[] = [
  {
    offset: 0,
    timestampMs: 1000,
    key: text("k1"),
    value: text("hello hello hello hello"),
    headers: [{ name: "h", value: text("x") }, { name: "h", value: null }],
  },
  { offset: 1, timestampMs: 1001, key: null, value: null, headers: [] },
  {
    offset: 2,
    timestampMs: 999,
    key: text("k3"),
    // Large enough for several snappy and lz4 blocks.
    value: text("0123456789".repeat(7000)),
    headers: [],
  },
];

/** Reads the batches that were captured from clients in other languages, with each codec. */
export async function recordedBatches(): Promise<RecordedBatch[]> {
  const lines = await Deno.readTextFile(
    new URL("../../../server/records/recorded_batches.txt", import.meta.url),
  );
  return lines.trim().split("\n").map((line) => {
    const [client, codec, digits] = line.split(" ") as [string, Codec, string];
    return { client, codec, records: Uint8Array.fromHex(digits) };
  });
}
export * from "./tight_decompression.ts";
