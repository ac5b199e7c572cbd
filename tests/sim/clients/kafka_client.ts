/**
 * A Kafka client for the simulated cluster. `ask()` sends any request. The other methods address
 * one partition by its internal name, such as `t` or `t/1`. All methods reject if the connection
 * closes.
 *
 * @module
 */

import type { ApiName } from "../../../server/protocols/kafka/frames.ts";
import {
  KafkaConnection,
  type ReceivedResponse,
  type SentRequest,
} from "../../../server/protocols/kafka/client/mod.ts";
import type { SimClock, SimNetwork } from "../world/mod.ts";
import { CLIENT_PORT } from "../machine.ts";
import { decodeFetched, errorNameOf, type Fetched, type FetchOptions } from "./fetched.ts";
import { parsePartitionName } from "../../../server/metadata/mod.ts";
import { ERROR_CODES, type ErrorName } from "../../../server/protocols/kafka/codec/mod.ts";

const CONNECT_TIMEOUT_MS = 1000;
/** The client closes its connection if a response takes longer than this. */
const RESPONSE_TIMEOUT_MS = 12_000;
/** Special timestamps for ListOffsets. */
const LATEST = -1;
const EARLIEST = -2;

/** The topic id and leader epoch of a partition in a Metadata response. */
export interface PartitionEpoch {
  readonly topicId: string;
  readonly leaderEpoch: number;
}

/** The response to Produce for one partition. */
export type Produced = ReceivedResponse<
  "Produce"
>["responses"][number]["partitionResponses"][number];

/** An offset that a group commits. */
export interface OffsetToCommit {
  leaderEpoch?: number;
  readonly partition: string;
  /** -1 deletes the committed offset. */
  readonly offset: number;
  readonly metadata?: string;
}

/** One client connection. It closes when a request times out. */
export class SimKafkaClient {
  /** The host name of the connected node. */
  readonly host: string;
  readonly #connection: KafkaConnection;
  readonly #clock: SimClock;

  private constructor(connection: KafkaConnection, clock: SimClock, host: string) {
    this.host = host;
    this.#connection = connection;
    this.#clock = clock;
  }

  static async connect(
    { clock, network }: { clock: SimClock; network: SimNetwork },
    from: string,
    to: string,
  ): Promise<SimKafkaClient> {
    const address = { host: to, port: CLIENT_PORT };
    const options = { timeoutMs: CONNECT_TIMEOUT_MS };
    const connection = await network.host(from).connect(address, options);
    return new SimKafkaClient(new KafkaConnection(connection), clock, to);
  }

  async ask<N extends ApiName>(
    api: N,
    version: number,
    body: SentRequest<N>,
  ): Promise<ReceivedResponse<N>> {
    const timer = this.#clock.after(RESPONSE_TIMEOUT_MS, () => this.close());
    try {
      return await this.#connection.ask(api, version, body);
    } finally {
      timer.cancel();
    }
  }

  /** Appends one record batch, with `acks=all`. */
  async produce(partition: string, records: Uint8Array): Promise<Produced> {
    const { index, topic: name } = parsePartitionName(partition);
    const topicData = [{ name, partitionData: [{ index, records }] }];
    const { responses } = await this.ask("Produce", 9, { acks: -1, timeoutMs: 5000, topicData });
    return responses[0]!.partitionResponses[0]!;
  }

  async fetch(partition: string, offset: number, options: FetchOptions = {}): Promise<Fetched> {
    const { index, topic } = parsePartitionName(partition);
    const partitions = [{
      partition: index,
      fetchOffset: offset,
      partitionMaxBytes: options.maxBytes ?? 1e6,
      currentLeaderEpoch: options.leaderEpoch ?? -1,
    }];
    const { responses } = await this.ask("Fetch", 12, {
      maxWaitMs: options.waitMs ?? 0,
      minBytes: 1,
      isolationLevel: options.isReadCommitted ? 1 : 0,
      rackId: options.rack ?? "",
      topics: [{ topic, partitions }],
    });
    return decodeFetched(responses[0]!.partitions[0]!, offset, options);
  }

  /** Returns the earliest and the latest offset, or an error. */
  async offsets(
    partition: string,
    options: Pick<FetchOptions, "isReadCommitted" | "leaderEpoch"> = {},
  ): Promise<[first: number, next: number] | ErrorName> {
    const { index: partitionIndex, topic: name } = parsePartitionName(partition);
    const currentLeaderEpoch = options.leaderEpoch ?? -1;
    const offsets: number[] = [];
    for (const timestamp of [EARLIEST, LATEST]) {
      const { topics } = await this.ask("ListOffsets", 7, {
        replicaId: -1,
        isolationLevel: options.isReadCommitted ? 1 : 0,
        topics: [{ name, partitions: [{ partitionIndex, currentLeaderEpoch, timestamp }] }],
      });
      const { errorCode, offset } = topics[0]!.partitions[0]!;
      if (errorCode !== ERROR_CODES.NONE) return errorNameOf(errorCode);
      offsets.push(offset);
    }
    return [offsets[0]!, offsets[1]!];
  }

  /** Sends a Metadata request. Returns `null` if the partition is unknown to the node. */
  async epochOf(partition: string): Promise<PartitionEpoch | null> {
    const { index, topic: name } = parsePartitionName(partition);
    const request = { topics: [{ name }], allowAutoTopicCreation: false };
    const { partitions, topicId } = (await this.ask("Metadata", 12, request)).topics[0]!;
    const found = partitions.find(({ partitionIndex }) => partitionIndex === index);
    return found ? { topicId, leaderEpoch: found.leaderEpoch } : null;
  }

  /** Commits an offset for an empty group. Any node accepts such a commit. */
  async commit(groupId: string, commit: OffsetToCommit): Promise<ErrorName> {
    // A cluster's first FindCoordinator request creates the offsets topic.
    await this.ask("FindCoordinator", 2, { key: groupId });
    const { index: partitionIndex, topic: name } = parsePartitionName(commit.partition);
    const { metadata: committedMetadata = "", offset: committedOffset } = commit;
    const committedLeaderEpoch = commit.leaderEpoch ?? -1;
    const partitions = [{
      partitionIndex,
      committedOffset,
      committedLeaderEpoch,
      committedMetadata,
    }];
    const request = { groupId, memberId: "", topics: [{ name, partitions }] };
    const { topics } = await this.ask("OffsetCommit", 8, request);
    return errorNameOf(topics[0]!.partitions[0]!.errorCode);
  }

  /** Returns the committed offset of a group (-1: none), or an error. */
  async committed(groupId: string, partition: string): Promise<number | ErrorName> {
    const { index, topic: name } = parsePartitionName(partition);
    const request = { groupId, topics: [{ name, partitionIndexes: [index] }] };
    const response = await this.ask("OffsetFetch", 7, request);
    const found = response.topics[0]?.partitions[0];
    const { errorCode } = found ?? response;
    return errorCode === ERROR_CODES.NONE ? found!.committedOffset : errorNameOf(errorCode);
  }

  together<T>(work: () => T): T {
    return this.#connection.together(work);
  }

  close(): void {
    this.#connection.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}
