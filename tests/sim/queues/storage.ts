/**
 * For tests of what queues store in the partition `t`.
 *
 * @module
 */

import assert from "node:assert/strict";
import { messagesOf } from "../../../server/messages/mod.ts";
import { STATE_BYTES_KEPT } from "../../../server/metadata/mod.ts";
import { segmentLogName } from "../../../server/replication/mod.ts";
import type { Shape } from "../shape.ts";
import type { setUp } from "./directed.ts";

type Cluster = Awaited<ReturnType<typeof setUp>>;

const MIB = 1024 * 1024;

/** The first segment stays open. */
export const LONG_SEGMENTS: Partial<Shape> = {
  maxSegmentEntries: 1e6,
  maxSegmentBytes: 64 * MIB,
  storage: { extentBytesMin: MIB, fileBytesMin: 4 * MIB, zeroAheadBytes: 0 },
};

/** Payload bytes of the partition's logs at its leader, control records included. */
export function storedBytesOf({ leader, partition }: Cluster): number {
  const { store } = leader().node!.inspect();
  return partition().segments.reduce(
    (sum, { generation, number }) =>
      sum + (store.get(segmentLogName("t", number, generation))?.payloadBytes ?? 0),
    0,
  );
}

/** Extends the lease that `a` has on the offset, until the open segment has too many records of queues. */
export async function bloat({ say }: Cluster, offset: number): Promise<void> {
  const RECORD_BYTES_MIN = 45;
  for (let bytes = 0; bytes < 1.1 * STATE_BYTES_KEPT; bytes += RECORD_BYTES_MIN) {
    assert.ok(await say("a", "extend", offset));
  }
}

/** The offsets of all committed messages. */
export function readAll({ call }: Cluster): Promise<number[]> {
  return call(async (broker) => {
    const offsets: number[] = [];
    for (let offset = await broker.firstOffset("t");;) {
      const found = await broker.fetch("t", { offset, count: 1e9, maxBytes: 1e6 });
      if (found.count === 0) return offsets;
      const records = { bytes: found.bytes, firstOffset: found.firstOffset! };
      for (const message of messagesOf(records, { offset })) offsets.push(message.offset);
      offset = records.firstOffset + found.count;
    }
  });
}
