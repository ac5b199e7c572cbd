/**
 * Helpers for tests of the queue state that is stored in the partition `t`.
 *
 * @module
 */

import assert from "node:assert/strict";
import { messagesOf } from "../../../server/records/mod.ts";
import { STATE_BYTES_RETAINED } from "../../../server/metadata/mod.ts";
import { logNameOf, targetOf } from "../../../server/replication/mod.ts";
import type { Shape } from "../shape.ts";
import { QUEUE, type setUp } from "./directed.ts";

type Cluster = Awaited<ReturnType<typeof setUp>>;

/** A lease holder with a long name, so that each lease renewal writes a large record. */
export const LONG_HOLDER: string = "a".repeat(400);
const MIB = 1024 * 1024;

/** Limits that keep the first segment open. */
export const LONG_SEGMENTS: Partial<Shape> = {
  maxSegmentEntries: 1e6,
  maxSegmentBytes: 64 * MIB,
  storage: { extentBytesMin: MIB, fileBytesMin: 4 * MIB, zeroAheadBytes: 0 },
};

/** Returns the payload bytes of the partition's logs on its leader, including control records. */
export function storedBytesOf({ leader, partition }: Cluster): number {
  const { store } = leader().node!.inspect();
  return partition().segments.reduce(
    (sum, segment) => sum + (store.get(logNameOf(targetOf("t", segment)))?.payloadBytes ?? 0),
    0,
  );
}

/**
 * Renews the lease of {@link LONG_HOLDER} on the offset until the open segment has too many queue
 * state records.
 */
export async function bloat({ call }: Pick<Cluster, "call">, offset: number): Promise<void> {
  const place = { ...QUEUE, partition: 0 };
  const options = { isAllOrNothing: true };
  const said = [
    { holder: LONG_HOLDER, action: "renew", first: offset, end: offset + 1, ms: 1e7 } as const,
  ];
  for (let bytes = 0; bytes < STATE_BYTES_RETAINED; bytes += 2 * LONG_HOLDER.length) {
    assert.deepEqual(await call(({ queues }) => queues.acknowledge(place, said, options)), [true]);
  }
}

/** The offsets of all committed messages. */
export function readAll({ call }: Cluster): Promise<number[]> {
  return call(async (broker) => {
    const offsets: number[] = [];
    for (let offset = await broker.logStartOffset("t");;) {
      const found = await broker.fetch("t", { offset, count: 1e9, maxBytes: 1e6 });
      if (found.count === 0) return offsets;
      const records = { bytes: found.bytes, firstOffset: found.firstOffset! };
      for (const message of messagesOf(records, { offset })) offsets.push(message.offset);
      offset = records.firstOffset + found.count;
    }
  });
}
