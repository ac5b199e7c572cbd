/**
 * Decodes the frames between nodes, so that a specific message can trigger a fault.
 *
 * @module
 */

import { METADATA_RPC } from "../../server/metadata/mod.ts";
import { APPEND_RPC } from "../../server/controller/append/forward.ts";
import { ABORTS_RPC } from "../../server/controller/fetch/abort_lists.ts";
import { CONSUME_RPC } from "../../server/controller/fetch/route_consume.ts";
import { LEADER_READ_RPC } from "../../server/controller/fetch/leader_reads.ts";
import { END_OFFSETS_RPC } from "../../server/controller/fetch/end_offsets.ts";
import { SEGMENT_READ_RPC } from "../../server/controller/fetch/segment_reads.ts";
import { MARKER_RPC } from "../../server/controller/transaction_router.ts";
import { REPLICA_RPC } from "../../server/replication/mod.ts";
import { FRAME_HEADER_BYTES, FrameKind } from "../../server/rpc/frame.ts";
import { concatBytes } from "../../world/mod.ts";

/** Number of bytes that the length field counts in addition to the body. */
const LENGTH_OVERHEAD_BYTES = FRAME_HEADER_BYTES - 4;

/** The RPC methods that can trigger faults. */
export const TAPPED_METHODS = {
  ...METADATA_RPC,
  ...REPLICA_RPC,
  ...APPEND_RPC,
  ...CONSUME_RPC,
  ...SEGMENT_READ_RPC,
  ...LEADER_READ_RPC,
  ...ABORTS_RPC,
  ...END_OFFSETS_RPC,
  ...MARKER_RPC,
};

/** One of {@link TAPPED_METHODS}, or `other`. */
export type MethodName = keyof typeof TAPPED_METHODS | "other";

const NAMES: ReadonlyMap<number, MethodName> = new Map(
  Object.entries(TAPPED_METHODS).map(([name, { id }]) => [id, name as MethodName]),
);

/** One frame that a node sends. `method` is set for requests and one-way messages. */
export interface TappedFrame {
  method: MethodName | null;
  bytes: Uint8Array;
}

/**
 * Decodes an inter-node write, which consists of complete frames. Returns `null` for any other
 * write.
 */
export function framesIn(bytes: Uint8Array): TappedFrame[] | null {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const frames: TappedFrame[] = [];
  for (let at = 0; at < bytes.length;) {
    if (at + FRAME_HEADER_BYTES > bytes.length) return null;
    const length = view.getUint32(at, true);
    const kind = view.getUint8(at + 4);
    const end = at + 4 + length;
    if (length < LENGTH_OVERHEAD_BYTES || kind > FrameKind.proof || end > bytes.length) {
      return null;
    }
    const isAsked = kind === FrameKind.request || kind === FrameKind.oneway;
    const method = isAsked ? NAMES.get(view.getUint32(at + 4, true) >>> 8) ?? "other" : null;
    frames.push({ method, bytes: bytes.subarray(at, end) });
    at = end;
  }
  return frames;
}

/** Concatenates frames into the bytes of one write. */
export function joinFrames(frames: readonly TappedFrame[]): Uint8Array {
  return concatBytes(frames.map(({ bytes }) => bytes));
}
