/**
 * The response body of `POST /v1/topics/{topic}/poll`.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4 | n, the length of the index (big-endian) |
 * | n | the index: a {@link PollResponse} as JSON, with `lengthBytes` in place of each `bytes` |
 * | rest | the record batches of each partition, in index order |
 *
 * @module
 */

import { getInt32, putInt32 } from "../world/big_endian.ts";
import { concatBytes } from "../world/bytes.ts";

/**
 * Maximum number of partitions in one poll. It bounds the work of a request in one event loop turn.
 */
export const POLL_PARTITIONS_MAX = 2000;
const LENGTH_BYTES = 4;

/** The record batches of one partition. */
export interface PolledBatches {
  readonly partition: number;
  readonly nextOffset: number;
  readonly bytes: Uint8Array;
}

/** The result of a poll. Idle partitions are omitted. */
export interface PollResponse {
  readonly partitionCount: number;
  readonly partitions: PolledBatches[];
  /** Partitions whose requested offset is below the log start offset. */
  readonly trimmed: { partition: number; logStartOffset: number }[];
  /** Partitions that the node cannot read now. */
  readonly unavailable: number[];
  /**
   * A partition whose read was abandoned, because it delayed the others. The client should poll it
   * separately.
   */
  readonly slow: number | null;
}

/** Returns the parts of a response body. */
export function encodePollResponse(response: PollResponse): Uint8Array[] {
  const partitions = response.partitions.map(({ bytes, nextOffset, partition }) => (
    { partition, nextOffset, lengthBytes: bytes.length }
  ));
  const index = new TextEncoder().encode(JSON.stringify({ ...response, partitions }));
  const length = new Uint8Array(LENGTH_BYTES);
  putInt32(length, 0, index.length);
  return [concatBytes([length, index]), ...response.partitions.map(({ bytes }) => bytes)];
}

/** Decodes a response body. The batches are views of it. @throws if it is malformed. */
export function decodePollResponse(body: Uint8Array): PollResponse {
  let at = LENGTH_BYTES + getInt32(body, 0);
  const index = JSON.parse(new TextDecoder().decode(body.subarray(LENGTH_BYTES, at)));
  const partitions: PolledBatches[] = [];
  for (const { lengthBytes, nextOffset, partition } of index.partitions) {
    partitions.push({ partition, nextOffset, bytes: body.subarray(at, at + lengthBytes) });
    at += lengthBytes;
  }
  if (at !== body.length) throw new RangeError(`expected ${at} bytes, but got ${body.length}`);
  return { ...index, partitions };
}
