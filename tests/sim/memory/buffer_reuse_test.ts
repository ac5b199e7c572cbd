/**
 * Checks rule Y8 of docs/internals/memory.md.
 *
 * @module
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { partitionName } from "../../../server/metadata/mod.ts";
import { KafkaConnection } from "../../../server/protocols/kafka/client/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { connectTo } from "../clients/http_client.ts";
import { MemoryLoad, times } from "./memory_load.ts";
import { SmallNode } from "./small_node.ts";

/**
 * The message size of each partition. These records are sent from their read buffer, or from a
 * copy.
 */
const VALUE_BYTES = [800_000, 300_000, 300_000, 900_000, 20_000, 2000, 20];
/** The link speed of each client, in bytes per second. */
const SPEEDS = [2e6, 7e6, 20e6];
/**
 * Size of the batch fields that the node assigns: the base offset, the length and the leader epoch.
 */
const ASSIGNED_BYTES = 16;

Deno.test("Each client receives only its own records while others reuse the buffers", async () => {
  const small = await SmallNode.start(1, 2 ** 31);
  const { clock, node: { broker } } = small;
  const load = await MemoryLoad.prepare(small);
  let isDone = false;
  await clock.settle(times(SPEEDS.length, async (client) => {
    const topic = `client-${client}`;
    await broker.createTopic(topic, { partitions: VALUE_BYTES.length, settings: {} });
    const batches = VALUE_BYTES.map((bytes) =>
      producedBatch({ values: [`${client}`.repeat(bytes)] })
    );
    for (const [index, batch] of batches.entries()) {
      await broker.openAppends().append(partitionName(topic, index), batch.slice());
    }
    const partitions = batches.map((_, partition) => ({
      partition,
      fetchOffset: 0,
      partitionMaxBytes: 1e6,
    }));
    await load.withKafka(async (kafka) => {
      while (!isDone) {
        const request = { maxWaitMs: 0, minBytes: 1, topics: [{ topic, partitions }] };
        const { responses } = await kafka.ask("Fetch", 11, request);
        for (const [index, batch] of batches.entries()) {
          const records = responses[0]!.partitions[index]!.records as Uint8Array;
          const order = Buffer.compare(
            records.subarray(ASSIGNED_BYTES),
            batch.subarray(ASSIGNED_BYTES),
          );
          assert.equal(order, 0, `partition ${index} of ${topic} returned other bytes`);
        }
        isDone ||= client === 0;
      }
    }, SPEEDS[client]);
  }));
  await small.finish();
});

Deno.test("An unread response holds no lease for records that the encoder has copied", async () => {
  const small = await SmallNode.start(1);
  const { clock, node } = small;
  const topic = "small";
  const batch = producedBatch({ values: ["x".repeat(3000)] });
  await clock.settle(node.broker.createTopic(topic, { partitions: 150, settings: {} }));
  const partitions = await clock.settle(times(150, async (partition) => {
    await node.broker.openAppends().append(partitionName(topic, partition), batch.slice());
    return { partition, fetchOffset: 0, partitionMaxBytes: 1e6 };
  }));
  const { memory } = node.inspect();
  const lease = memory.buffers.lease.bind(memory.buffers);
  const leased = new Set<Uint8Array>();
  memory.buffers.lease = (lengthBytes) => {
    const { bytes } = lease(lengthBytes);
    leased.add(bytes);
    return { bytes, release: () => leased.delete(bytes) };
  };
  const connection = await clock.settle(connectTo(small, "n1"));
  connection.read = () => new Promise(() => {});
  const request = { maxWaitMs: 0, minBytes: 1, topics: [{ topic, partitions }] };
  void new KafkaConnection(connection).ask("Fetch", 11, request);
  await clock.runFor(500);
  assert.ok(memory.pool("responses").usedBytes >= partitions.length * batch.length);
  assert.equal(leased.size, 1, "only the buffer of the encoder");
  connection.close();
  await small.finish();
});
