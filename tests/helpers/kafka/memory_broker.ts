/**
 * A single-node, in-memory broker. It implements only the calls that the Kafka protocol needs.
 *
 * @module
 */

import assert from "node:assert/strict";
import { RecordBatchBuilder } from "../../../storage/mod.ts";
import {
  type Broker,
  type ClusterDescription,
  type NewTopic,
  type TopicDescription,
  type TopicOffsets,
  unavailableBroker,
  withSettings,
} from "../../../server/broker/mod.ts";
import {
  type DescribedSetting,
  describeSettings,
  InvalidPartitionsError,
  InvalidReplicationFactorError,
  OffsetOutOfRangeError,
  type SettingChanges,
  TopicExistsError,
  UnknownLeaderEpochError,
  UnknownTopicError,
} from "../../../server/common/mod.ts";
import { assignBatch, decodeBatchHeader } from "../../../server/records/mod.ts";
import { CONFIRMED, type LeadershipCheck } from "../../../server/replication/mod.ts";
import { type EpochEnd, parsePartitionName, TOPIC_SETTINGS } from "../../../server/metadata/mod.ts";
import type {
  DataWait,
  DataWaitTarget,
  FetchedMessages,
  FetchSpec,
  OrderedAppends,
  TimedOffset,
} from "../../../server/controller/mod.ts";

/**
 * The leader epoch, which is the number of the only segment. It is 2, so that an earlier epoch
 * exists.
 */
const EPOCH = 2;

interface StoredBatch {
  readonly firstOffset: number;
  readonly messages: number;
  readonly timestampMs: number;
  readonly bytes: Uint8Array;
}

interface Partition {
  readonly batches: StoredBatch[];
  first: number;
  next: number;
}

interface Topic {
  readonly name: string;
  readonly topicId: string;
  settings: SettingChanges;
  readonly partitions: Partition[];
}

/** Stores topics in memory. Tests of Kafka sessions use it in place of a cluster. */
export class MemoryBroker implements Partial<Broker> {
  static {
    // An API may use calls that this class doesn't implement. They fail as unavailable, and the API
    // must report that.
    Object.setPrototypeOf(this.prototype, unavailableBroker("this is not in memory"));
  }

  isNotServing = false;
  readonly #topics: Map<string, Topic> = new Map();
  readonly #waiting: Set<() => void> = new Set();
  readonly #address: { host: string; port: number };
  #ids = 0;
  readonly groups = Object.assign(unavailableBroker("there are no groups in memory").groups, {
    coordinator: () => Promise.resolve(1),
  });
  describeGroup: Broker["describeGroup"] = () => Promise.resolve(null);
  deleteGroup: Broker["deleteGroup"] = () => Promise.resolve();
  deleteGroupOffsets: Broker["deleteGroupOffsets"] = () => Promise.resolve([]);
  readonly imports = unavailableBroker("there are no imports in memory").imports;
  readonly tables = unavailableBroker("there are no tables in memory").tables;
  readonly queues = unavailableBroker("there are no queues in memory").queues;
  readonly users = unavailableBroker("there are no users in memory").users;
  /**
   * Events about batches that the client must retry: the partition, and when the client was
   * notified.
   */
  readonly postponed: string[] = [];
  /** Appends resolve only after this promise. */
  committing: Promise<void> = Promise.resolve();

  constructor(address = { host: "127.0.0.1", port: 1 }) {
    this.#address = address;
  }

  #partition(name: string): Partition {
    const { index, topic } = parsePartitionName(name);
    const partition = this.#topics.get(topic)?.partitions[index];
    if (partition === undefined) throw new UnknownTopicError(name);
    return partition;
  }

  openAppends(): OrderedAppends {
    const appends: OrderedAppends = {
      begin: (name, batch, waiter, write) => {
        appends.append(name, batch, write).then(
          (firstOffset) => waiter.resolve(firstOffset),
          (error) => waiter.reject(error),
        );
      },
      append: async (name: string, batch: Uint8Array): Promise<number> => {
        const partition = this.#partition(name);
        const firstOffset = partition.next;
        assignBatch(batch, { baseOffset: firstOffset, leaderEpoch: EPOCH });
        const { maxTimestampMs, recordCount } = decodeBatchHeader(batch);
        partition.next += recordCount;
        partition.batches.push({
          firstOffset,
          messages: recordCount,
          timestampMs: maxTimestampMs,
          bytes: batch.slice(),
        });
        await this.committing;
        for (const wake of this.#waiting) wake();
        return firstOffset;
      },
      admitted: () => null,
      postpone: (name) => {
        this.postponed.push(name);
        return () => this.postponed.push(`${name} is answered`);
      },
      startOffset: (name) => this.#partition(name).first,
    };
    return appends;
  }

  raiseLowerBounds(): Promise<void> {
    return Promise.resolve();
  }

  zoneFetch(): null {
    return null;
  }

  confirmLeadership(): LeadershipCheck {
    return CONFIRMED;
  }

  nodeCondition(): { isImpaired: false; isLeaving: false } {
    return { isImpaired: false, isLeaving: false };
  }

  fetchTail(): null {
    return null;
  }

  emptyFetchFrom(name: string, offset: number): FetchedMessages | null {
    const { index, topic } = parsePartitionName(name);
    const partition = this.#topics.get(topic)?.partitions[index];
    if (partition === undefined || offset !== partition.next) return null;
    const { first: startOffset, next: end } = partition;
    const nothing = { bytes: new Uint8Array(0), count: 0, firstOffset: offset };
    return { ...nothing, leaderEpoch: EPOCH, startOffset, highWatermark: end };
  }

  async fetch(
    name: string,
    { offset, count, maxBytes }: FetchSpec,
  ): Promise<FetchedMessages> {
    await Promise.resolve();
    const { batches, first, next: end } = this.#partition(name);
    if (offset < first || offset > end) throw new OffsetOutOfRangeError(`${offset}`);
    const builder = new RecordBatchBuilder();
    const from = batches.findIndex((batch) => batch.firstOffset + batch.messages > offset);
    for (const batch of from < 0 || count === 0 ? [] : batches.slice(from)) {
      if (builder.count > 0 && builder.lengthBytes + batch.bytes.length > maxBytes) break;
      builder.addBatch(batch.bytes, batch);
    }
    const firstOffset = batches[from]?.firstOffset ?? offset;
    return {
      bytes: builder.bytes,
      count: builder.entryCount,
      firstOffset,
      leaderEpoch: EPOCH,
      highWatermark: end,
      topicId: this.#topics.get(parsePartitionName(name).topic)!.topicId,
    };
  }

  waitForData(waits: readonly DataWaitTarget[], waitMs: number): DataWait {
    assert(waits.length > 0, "a wait for no partition never ends");
    let end = () => {};
    const done = new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, Math.max(0, waitMs));
      end = () => (clearTimeout(timer), resolve());
      this.#waiting.add(end);
      if (waits.some(({ partition, offset }) => this.#partition(partition).next > offset)) end();
    });
    return { done: done.finally(() => this.#waiting.delete(end)), cancel: () => end() };
  }

  async listOffsets(name: string): Promise<TopicOffsets> {
    await Promise.resolve();
    const { first, next } = this.#partition(name);
    return {
      logStartOffset: first,
      highWatermark: next,
      lastStableOffset: next,
      topicId: this.#topics.get(parsePartitionName(name).topic)!.topicId,
    };
  }

  async logStartOffset(name: string): Promise<number> {
    return (await this.listOffsets(name)).logStartOffset;
  }

  async offsetForTime(name: string, time: number | "largest"): Promise<TimedOffset | null> {
    await Promise.resolve();
    const { batches: all, first } = this.#partition(name);
    const batches = all.filter(({ firstOffset, messages }) => firstOffset + messages > first);
    const wantedMs = time === "largest" ? Math.max(...batches.map((it) => it.timestampMs)) : time;
    const found = batches.find((batch) => batch.timestampMs >= wantedMs);
    if (found === undefined) return null;
    return { offset: Math.max(first, found.firstOffset), timestampMs: found.timestampMs };
  }

  checkLeaderEpoch(partition: string, leaderEpoch: number): Promise<number> | number {
    if (leaderEpoch <= EPOCH) return EPOCH;
    return Promise.reject(new UnknownLeaderEpochError(`${partition} has no epoch ${leaderEpoch}`));
  }

  async offsetForLeaderEpoch(name: string): Promise<EpochEnd> {
    await Promise.resolve();
    return { leaderEpoch: EPOCH, endOffset: this.#partition(name).next };
  }

  storedBytes(): ReadonlyMap<string, number> {
    return new Map([...this.#topics.keys()].map((topic) => [topic, 7]));
  }

  async deleteRecords(name: string, offset: number): Promise<number> {
    await Promise.resolve();
    const partition = this.#partition(name);
    partition.first = offset < 0 ? partition.next : offset;
    return partition.first;
  }

  describeTopics(): readonly TopicDescription[] {
    return [...this.#topics.values()].map((topic) => this.#describe(topic));
  }

  async topicName(topicId: string): Promise<string | null> {
    await Promise.resolve();
    return this.describeTopics().find((topic) => topic.topicId === topicId)?.name ?? null;
  }

  isOffsetVisible(): boolean {
    return true;
  }

  describeOffsetsTopic(): TopicDescription | null {
    return null;
  }

  async describeTopic(
    name: string,
    { create = false }: { create?: boolean } = {},
  ): Promise<TopicDescription | null> {
    const known = this.#topics.get(name);
    if (known !== undefined) return this.#describe(known);
    return create ? await this.createTopic(name, { partitions: null, settings: {} }) : null;
  }

  #describe({ name, partitions, settings, topicId }: Topic): TopicDescription {
    return {
      name,
      topicId,
      settings: settings as TopicDescription["settings"],
      ownSettings: settings as TopicDescription["settings"],
      earlierCounts: [],
      replicationFactor: Number(settings["replication.factor"] ?? 1),
      partitions: partitions.map((_, index) => ({
        index,
        leader: 1,
        advertisedLeader: 1,
        leaderEpoch: EPOCH,
        replicas: [1],
        liveReplicas: [1],
        inSyncReplicas: [1],
        listedReplicas: [1],
      })),
    };
  }

  describeCluster(): ClusterDescription {
    return {
      clusterId: "memory",
      nodes: [{ id: 1, ...this.#address, zone: null }],
      controller: 1,
    };
  }

  async createTopic(
    name: string,
    { partitions, settings }: NewTopic,
    { validateOnly = false }: { validateOnly?: boolean } = {},
  ): Promise<TopicDescription> {
    await Promise.resolve();
    if (this.#topics.has(name)) throw new TopicExistsError(name);
    if ((partitions ?? 1) < 1) throw new InvalidPartitionsError(`not ${partitions}`);
    if (Number(settings["replication.factor"] ?? 1) < 1) {
      throw new InvalidReplicationFactorError(`not ${settings["replication.factor"]}`);
    }
    const topicId = `00000000-0000-4000-8000-${`${++this.#ids}`.padStart(12, "0")}`;
    const topic: Topic = { name, topicId, settings, partitions: [] };
    for (let index = 0; index < (partitions ?? 1); index++) addPartition(topic);
    if (!validateOnly) this.#topics.set(name, topic);
    return this.#describe(topic);
  }

  async addPartitions(
    name: string,
    count: number,
    { validateOnly = false }: { validateOnly?: boolean } = {},
  ): Promise<void> {
    await Promise.resolve();
    const topic = this.#topics.get(name);
    if (topic === undefined) throw new UnknownTopicError(name);
    const { partitions } = topic;
    if (count <= partitions.length) throw new InvalidPartitionsError(`${count} is not more`);
    while (!validateOnly && partitions.length < count) addPartition(topic);
  }

  reassign(): Promise<void> {
    return Promise.resolve();
  }

  reassignments(): Promise<[]> {
    return Promise.resolve([]);
  }

  settingValues({ settings }: TopicDescription): readonly DescribedSetting[] {
    const defaults = {
      "replication.factor": "1",
      "fsync": "each",
      "segment.bytes": "1000000000",
      "flush.messages": "1",
      "flush.ms": "0",
      "max.message.bytes": "1000000",
      "min.insync.replicas": "1",
    };
    const given = withSettings(settings, {});
    return describeSettings(TOPIC_SETTINGS, { topic: given, default: defaults });
  }

  async changeSettings(
    name: string,
    settings: SettingChanges,
    { validateOnly = false } = {},
  ): Promise<boolean> {
    await Promise.resolve();
    if (!validateOnly) this.#topics.get(name)!.settings = settings;
    return !validateOnly;
  }

  async deleteTopic(name: string): Promise<void> {
    await Promise.resolve();
    this.#topics.delete(name);
  }

  newProducerId(): bigint {
    return 1234567890123456789n;
  }
}

function addPartition({ partitions }: Topic): void {
  partitions.push({ batches: [], first: 0, next: 0 });
}
