/**
 * Well-behaved clients that need much memory, for a {@link SmallNode}. Some are slow, but all
 * follow their protocol. They never retry, so each one throws if the node rejects a request or
 * disconnects it.
 *
 * @module
 */

import assert from "node:assert/strict";
import { KafkaConnection } from "../../../server/protocols/kafka/client/mod.ts";
import { type Connection, sleep } from "../../../world/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { connectTo, encodeHttpRequest, sendHttpOn } from "../clients/http_client.ts";
import type { SmallNode } from "./small_node.ts";

const MIB = 1024 * 1024;
/** Size of one transfer on a slow link, in bytes. */
const PACKET_BYTES = 64 * 1024;
const BACKLOG = { topic: "backlog", partitions: 4, batches: 20, batchBytes: 60_000 };

/** Runs `count` clients concurrently. */
export function times<T>(count: number, run: (index: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, index) => run(index)));
}

/** Creates the clients of one node. Its topic `busy` stays empty, so that long polls on it wait. */
export class MemoryLoad {
  private constructor(readonly small: SmallNode) {}

  /** Creates the topics, and starts the group coordinator. */
  static async prepare(small: SmallNode): Promise<MemoryLoad> {
    const { clock, node: { broker } } = small;
    const load = new MemoryLoad(small);
    const { batchBytes, batches, partitions, topic } = BACKLOG;
    await clock.settle(broker.createTopic("uploads", { partitions: 1, settings: {} }));
    await clock.settle(broker.createTopic(topic, { partitions, settings: {} }));
    await clock.settle(
      times(
        batches * partitions,
        (i) => load.produce(batchBytes, { topic, index: i % partitions }),
      ),
    );
    await clock.settle(load.withKafka((kafka) => kafka.ask("FindCoordinator", 1, { key: "g" })));
    await clock.runFor(1000);
    return load;
  }

  /** Returns the simulated duration of `work`, in milliseconds. */
  async timeMs(work: Promise<unknown>): Promise<number> {
    const { clock } = this.small;
    const startMs = clock.nowMs();
    await work;
    return clock.nowMs() - startMs;
  }

  /** Runs `work` on a new connection, whose link has the given speed. */
  async withKafka<T>(
    work: (kafka: KafkaConnection) => Promise<T>,
    bytesPerSecond = Infinity,
  ): Promise<T> {
    const kafka = new KafkaConnection(await this.#connect(bytesPerSecond));
    return await work(kafka).finally(() => kafka.close());
  }

  /** Requests the metadata of all topics, and the metrics. */
  async lookUp(): Promise<void> {
    await this.withKafka((kafka) => kafka.ask("Metadata", 4, { topics: null }));
    await this.http("GET /metrics");
  }

  /** Sends an HTTP request that must succeed. */
  async http(line: string, { bytes = 0, bytesPerSecond = Infinity } = {}): Promise<void> {
    const request = { line, body: new Uint8Array(bytes) };
    const { json, status } = await sendHttpOn(
      await this.#connect(bytesPerSecond),
      request,
    );
    assert.equal(status, 200, `${line}: ${json?.detail}`);
  }

  /** Produces one message over HTTP. */
  upload(bytes: number, bytesPerSecond = Infinity): Promise<void> {
    return this.http("POST /v1/topics/uploads/messages", { bytes, bytesPerSecond });
  }

  /** Produces messages one at a time over Kafka's protocol. */
  produce(
    bytes: number,
    {
      bytesPerSecond = Infinity,
      count = 1,
      index = 0,
      onSent = (): void => {},
      topic = "uploads",
    } = {},
  ): Promise<void> {
    return this.withKafka(async (kafka) => {
      const records = producedBatch({ values: ["x".repeat(bytes)] });
      const topicData = [{ name: topic, partitionData: [{ index, records }] }];
      for (let left = count; left > 0; left--) {
        const { responses } = await kafka.ask("Produce", 7, {
          acks: -1,
          timeoutMs: 30_000,
          topicData,
        });
        assert.equal(responses[0]!.partitionResponses[0]!.errorCode, 0);
        onSent();
      }
    }, bytesPerSecond);
  }

  /** Fetches the backlog repeatedly. Returns the size of each response. */
  consume(fetches: number, bytesPerSecond = Infinity): Promise<number[]> {
    return this.withKafka(async (kafka) => {
      const sizes: number[] = [];
      while (sizes.length < fetches) sizes.push(await fetch(kafka, { ...BACKLOG, maxWaitMs: 0 }));
      return sizes;
    }, bytesPerSecond);
  }

  /** Fetches from `uploads` twice, so that a disconnect after the first fetch throws. */
  download(fetchOffset: number, bytesPerSecond: number): Promise<number> {
    const request = { topic: "uploads", partitions: 1, fetchOffset, maxWaitMs: 0 };
    return this.withKafka(
      (kafka) => fetch(kafka, request).then(() => fetch(kafka, request)),
      bytesPerSecond,
    );
  }

  /** Like {@link download}, over HTTP. */
  async downloadByHttp(offset: number, bytesPerSecond: number): Promise<void> {
    const request = { line: `GET /v1/topics/uploads/batches?offset=${offset}&maxBytes=1` };
    const connection = await this.#connect(bytesPerSecond);
    await connection.write(encodeHttpRequest(request));
    const { bodyBytes, head } = await sendHttpOn(connection, { line: "GET /live" });
    assert.ok(bodyBytes > Number(/^content-length: (\d+)/m.exec(head)![1]), "disconnected");
  }

  /**
   * Long-polls the first partitions of `busy` for `waitMs`. Returns the number of requests that
   * this took.
   */
  poll(partitions: number, waitMs: number): Promise<number> {
    const { clock } = this.small;
    const endMs = clock.nowMs() + waitMs;
    return this.withKafka(async (kafka) => {
      let requests = 0;
      for (; clock.nowMs() < endMs; requests++) {
        const maxWaitMs = Math.ceil(endMs - clock.nowMs());
        await fetch(kafka, { topic: "busy", partitions, maxWaitMs });
      }
      return requests;
    });
  }

  /**
   * Forms a classic group. The coordinator knows all members before the first one joins, so it
   * waits for all.
   */
  async rebalance(
    groupId: string,
    { members, metadataBytes }: { members: number; metadataBytes: number },
  ): Promise<void> {
    const join = (kafka: KafkaConnection, memberId: string) =>
      kafka.ask("JoinGroup", 5, {
        groupId,
        memberId,
        sessionTimeoutMs: 45_000,
        rebalanceTimeoutMs: 300_000,
        protocolType: "test",
        protocols: [{ name: "range", metadata: new Uint8Array(metadataBytes) }],
      });
    const known = await times(members, () => this.withKafka((kafka) => join(kafka, "")));
    await times(members, (index) =>
      this.withKafka(async (kafka) => {
        const { memberId } = known[index]!;
        const joined = await join(kafka, memberId);
        assert.deepEqual([joined.errorCode, joined.generationId], [0, 1]);
        const assignment = new Uint8Array(200);
        const assignments = joined.members.map(({ memberId }) => ({ memberId, assignment }));
        const sync = { groupId, memberId, generationId: 1, assignments };
        const synced = await kafka.ask("SyncGroup", 3, sync);
        assert.deepEqual([synced.errorCode, synced.assignment.length], [0, assignment.length]);
      }));
  }

  async #connect(bytesPerSecond: number): Promise<Connection> {
    const inner = await connectTo(this.small, "n1");
    if (bytesPerSecond === Infinity) return inner;
    const transfer = (bytes: number) => sleep(this.small.clock, 1000 * bytes / bytesPerSecond);
    return {
      remote: inner.remote,
      close: () => inner.close(),
      read: async (into) => {
        const count = await inner.read(into.subarray(0, PACKET_BYTES));
        await transfer(count ?? 0);
        return count;
      },
      write: async (bytes) => {
        for (let at = 0; at < bytes.length; at += PACKET_BYTES) {
          const packet = bytes.subarray(at, at + PACKET_BYTES);
          await transfer(packet.length);
          await inner.write(packet);
        }
      },
    };
  }
}

/** Fetches partitions, by default from their start, and returns the size of the records. */
async function fetch(
  kafka: KafkaConnection,
  { fetchOffset = 0, maxWaitMs, partitions: length, topic }: {
    fetchOffset?: number;
    maxWaitMs: number;
    partitions: number;
    topic: string;
  },
): Promise<number> {
  const partitions = Array.from(
    { length },
    (_, partition) => ({ partition, fetchOffset, partitionMaxBytes: MIB }),
  );
  const request = { maxWaitMs, minBytes: 1, topics: [{ topic, partitions }] };
  const results = (await kafka.ask("Fetch", 11, request)).responses[0]!.partitions;
  assert.equal(results.find(({ errorCode }) => errorCode !== 0), undefined);
  return results.reduce((sum, { records }) => sum + records!.length, 0);
}
