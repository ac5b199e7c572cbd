/**
 * A share consumer modelled on the Java client. It has a session with each leader, and may
 * prefetch.
 *
 * @module
 */

import { openSegmentOf } from "../../../server/metadata/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { QUEUE, type setUp } from "./directed.ts";

const FETCH_WAIT_MS = 100;
const ACCEPT = 1;
const RELEASE = 2;
const RENEW = 4;

/** A message that the consumer has fetched. */
export interface ShareJob {
  readonly partition: number;
  readonly offset: number;
  readonly attempt: number;
}

type Cluster = Pick<Awaited<ReturnType<typeof setUp>>, "call" | "clock" | "machines" | "network">;

/** The share session with one node. It has at most one request in flight. */
interface Session {
  readonly kafka: SimKafkaClient;
  readonly partitions: readonly number[];
  epoch: number;
  lastRequest: Promise<unknown>;
  isFetching: boolean;
}

/** One member of the group `q`, subscribed to `t`. */
export class ShareConsumer {
  /** Fetched messages that the application has not polled yet. */
  readonly #buffer: ShareJob[] = [];
  readonly #cluster: Cluster;
  readonly #names: { memberId: string; topicId: string };
  readonly #sessions: readonly Session[];

  private constructor(
    cluster: Cluster,
    { sessions, ...names }: { memberId: string; topicId: string; sessions: readonly Session[] },
  ) {
    this.#cluster = cluster;
    this.#names = names;
    this.#sessions = sessions;
  }

  static async connect(cluster: Cluster, memberId: string): Promise<ShareConsumer> {
    const { call, clock, machines } = cluster;
    const { topicId } = (await call((broker) => broker.describeTopic(QUEUE.topic)))!;
    const { partitions } = machines[0]!.node!.inspect().metadata.topics.get(QUEUE.topic)!;
    const sessions: Session[] = [];
    for (const [leader, led] of Map.groupBy(partitions, (each) => openSegmentOf(each).leader)) {
      sessions.push({
        kafka: await clock.settle(SimKafkaClient.connect(cluster, memberId, `n${leader}`)),
        partitions: led.map(({ index }) => index),
        epoch: 0,
        lastRequest: Promise.resolve(),
        isFetching: false,
      });
    }
    return new ShareConsumer(cluster, { memberId, topicId, sessions });
  }

  /** Number of nodes that the consumer fetches from. */
  get nodes(): number {
    return this.#sessions.length;
  }

  /** Fetches until there are messages. Returns none after `timeoutMs`. */
  async poll(timeoutMs: number): Promise<ShareJob[]> {
    const { clock } = this.#cluster;
    const untilMs = clock.nowMs() + timeoutMs;
    while (this.#buffer.length === 0 && clock.nowMs() < untilMs) {
      this.prefetch();
      await clock.settle(sleep(clock, 5));
    }
    return this.#buffer.splice(0);
  }

  /** Sends a fetch to each node that has none in flight. */
  prefetch(): void {
    for (const session of this.#sessions.filter(({ isFetching }) => !isFetching)) {
      session.isFetching = true;
      // The fetch fails if the process crashes in the meantime.
      session.lastRequest = session.lastRequest.then(() => this.#fetch(session)).catch(() => {});
    }
  }

  async #fetch(session: Session): Promise<void> {
    const { memberId, topicId } = this.#names;
    const partitions = session.partitions
      .map((partitionIndex) => ({ partitionIndex, acknowledgementBatches: [] }));
    const { responses } = await session.kafka.ask("ShareFetch", 2, {
      groupId: QUEUE.queue,
      memberId,
      shareSessionEpoch: session.epoch++,
      maxRecords: 500,
      maxWaitMs: FETCH_WAIT_MS,
      topics: [{ topicId, partitions }],
    });
    for (const { acquiredRecords, partitionIndex: partition } of responses[0]?.partitions ?? []) {
      for (const { deliveryCount: attempt, firstOffset, lastOffset } of acquiredRecords) {
        for (let offset = firstOffset; offset <= lastOffset; offset++) {
          this.#buffer.push({ partition, offset, attempt });
        }
      }
    }
    session.isFetching = false;
  }

  /** Accepts a message. Returns whether the node confirmed that. */
  accept(job: ShareJob): Promise<boolean> {
    return this.#acknowledge(job, ACCEPT);
  }

  /** Releases a message. Returns whether the node confirmed that. */
  release(job: ShareJob): Promise<boolean> {
    return this.#acknowledge(job, RELEASE);
  }

  async #acknowledge({ offset, partition }: ShareJob, type: number): Promise<boolean> {
    const { memberId, topicId } = this.#names;
    const session = this.#sessions.find(({ partitions }) => partitions.includes(partition))!;
    const batch = { firstOffset: offset, lastOffset: offset, acknowledgeTypes: [type] };
    const partitions = [{ partitionIndex: partition, acknowledgementBatches: [batch] }];
    const response = session.lastRequest.then(() =>
      session.kafka.ask("ShareAcknowledge", 2, {
        groupId: QUEUE.queue,
        memberId,
        shareSessionEpoch: session.epoch++,
        isRenewAck: type === RENEW,
        topics: [{ topicId, partitions }],
      })
    );
    session.lastRequest = response;
    const { responses } = await this.#cluster.clock.settle(response);
    return responses[0]?.partitions[0]?.errorCode === 0;
  }

  /** Renews the lease of a message. Returns whether the node confirmed that. */
  renew(job: ShareJob): Promise<boolean> {
    return this.#acknowledge(job, RENEW);
  }

  /** Closes the connections without closing the sessions. */
  crash(): void {
    for (const { kafka } of this.#sessions) kafka.close();
  }
}
