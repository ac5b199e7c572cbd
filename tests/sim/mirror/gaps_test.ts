import assert from "node:assert/strict";
import { batchesIn, intactBatchHeader } from "../../../server/records/mod.ts";
import { crc32cByTables } from "../../../storage/mod.ts";
import { concatBytes } from "../../../world/mod.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { openTransaction } from "../clients/open_transaction.ts";
import { ClusterPair } from "./cluster_pair.ts";

/** Returns the kind, and the first and last offset, of each batch in a response of the copy. */
async function fetchBatches(
  { target: { clock, network } }: ClusterPair,
  { maxBytes = 1e6, offset, version }: { offset: number; version: number; maxBytes?: number },
): Promise<string[]> {
  const client = await clock.settle(SimKafkaClient.connect({ clock, network }, "client", "n1"));
  const partitions = [{ partition: 0, fetchOffset: offset, partitionMaxBytes: maxBytes }];
  const request = { maxWaitMs: 0, minBytes: 1, topics: [{ topic: "t", partitions }] };
  const { responses } = await clock.settle(client.ask("Fetch", version, request));
  const records = concatBytes([responses[0]!.partitions[0]!.records!].flat());
  return Array.from(batchesIn(records), (batch) => {
    const { baseOffset, isControl, lastOffsetDelta } = intactBatchHeader(batch, crc32cByTables)!;
    return `${isControl ? "marker" : "data"} ${baseOffset}-${baseOffset + lastOffsetDelta}`;
  });
}

Deno.test("A fetch returns a gap marker only at the end, and to old clients below their offset", async () => {
  const pair = await ClusterPair.start("gap markers");
  await pair.startMirror();
  for (const value of ["a", "b"]) {
    await pair.produce("t", value);
    const end = await openTransaction(pair.source, value, { t: [{ key: "k", value: "x" }] });
    await end({ isCommit: false });
    await pair.assertCopied("t");
  }
  for (const version of [4, 10, 11]) {
    assert.deepEqual(await fetchBatches(pair, { version, offset: 0 }), ["data 0-0", "data 3-3"]);
    assert.deepEqual(await fetchBatches(pair, { version, offset: 1, maxBytes: 1 }), ["data 3-3"]);
  }
  assert.deepEqual(await fetchBatches(pair, { version: 4, offset: 4 }), ["marker 3-5"]);
  assert.deepEqual(await fetchBatches(pair, { version: 10, offset: 5 }), ["marker 4-5"]);
  assert.deepEqual(await fetchBatches(pair, { version: 11, offset: 4 }), ["marker 5-5"]);
  pair.finish();
});
