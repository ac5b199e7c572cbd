/**
 * The work of the benchmark `interfaces` that kcat can't do, as requests of Kafka's protocol.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { TopicDetails } from "../../server/protocols/http/api.ts";
import { BatchWriter } from "../../server/records/mod.ts";
import { crc32cByTables as crc32c } from "../../storage/mod.ts";
import { connectKafka } from "../../tests/cluster/mod.ts";
import type { Job } from "./job.ts";

const TIMEOUT_MS = 30_000;
const ACCEPT = 1;

type Kafka = Awaited<ReturnType<typeof connectKafka>>;

/** Opens a connection that lasts for the job. */
export async function openKafka({ address, stack }: Job): Promise<Kafka> {
  return stack.adopt(await connectKafka(Number(address.split(":")[1])), (kafka) => kafka.close());
}

/** Acquires and accepts all messages as a share consumer, 100 at a time. Returns their number. */
export async function acceptAsShareConsumer(job: Job): Promise<number> {
  const kafka = await openKafka(job);
  const { id: topicId } = await job.client.http<TopicDetails>(`GET /v1/topics/${job.topic}`);
  // A share group's own queue would start at the end.
  await job.client.http(`PUT /v1/topics/${job.topic}/queues/${job.topic}`, { settings: {} });
  let count = 0;
  let held: readonly { firstOffset: number; lastOffset: number }[] = [];
  for (let shareSessionEpoch = 0; count < job.values.length; shareSessionEpoch++) {
    const acknowledgementBatches = held.map((range) => ({ ...range, acknowledgeTypes: [ACCEPT] }));
    for (const { firstOffset, lastOffset } of held) count += lastOffset - firstOffset + 1;
    const { responses } = await kafka.ask("ShareFetch", 2, {
      groupId: job.topic,
      memberId: "m",
      shareSessionEpoch,
      maxRecords: 100,
      maxWaitMs: count < job.values.length ? TIMEOUT_MS : 0,
      topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }],
    });
    const result = responses[0]?.partitions[0];
    assert.ok(!result?.errorCode && !result?.acknowledgeErrorCode);
    held = result?.acquiredRecords ?? [];
  }
  return count;
}

/** Commits one transaction for each list of values that it can take from `chunks`. */
export async function commitAll(job: Job, chunks: Iterable<readonly string[]>): Promise<void> {
  const kafka = await openKafka(job);
  const transactionalId = crypto.randomUUID();
  const start = { transactionalId, transactionTimeoutMs: TIMEOUT_MS };
  await kafka.ask("FindCoordinator", 2, { key: transactionalId, keyType: 1 });
  let { producerEpoch, producerId } = await kafka.ask("InitProducerId", 2, start);
  for (const chunk of chunks) {
    const writer = new BatchWriter();
    const timestampMs = Date.now();
    for (const [offset, value] of chunk.entries()) {
      writer.addFields({ offset, timestampMs }, [null, Buffer.from(value)]);
    }
    const producer = { producerId, producerEpoch, baseSequence: 0, isTransactional: true };
    const records = writer.finish({ leaderEpoch: -1, crc32c, producer });
    const topicData = [{ name: job.topic, partitionData: [{ index: 0, records }] }];
    await kafka.ask("Produce", 12, { transactionalId, acks: -1, timeoutMs: TIMEOUT_MS, topicData });
    const end = { transactionalId, producerId, producerEpoch, committed: true };
    ({ producerEpoch, producerId } = await kafka.ask("EndTxn", 5, end));
  }
}
