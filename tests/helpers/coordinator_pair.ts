/**
 * Two group coordinators with an in-memory offsets topic, for unit tests.
 *
 * @module
 */

import { fake } from "./fake.ts";
import { type KeyedMessage, keyedMessagesOf } from "./keyed_messages.ts";
import { noStorageQuotas } from "./no_storage_quotas.ts";
import { loopbackPeers } from "./rpc/mod.ts";
import { silentLogger } from "../../world/mod.ts";
import { SeededRandom, SimClock } from "../sim/world/mod.ts";
import { NO_QUOTA, SegmentClosedError } from "../../server/common/mod.ts";
import type { KeyedMessages } from "../../server/records/mod.ts";
import {
  type CommittedOffsets,
  decodeOffsetRecord,
  INTERNAL_OFFSETS_TOPIC,
  OffsetTable,
} from "../../server/features/groups/offsets/mod.ts";
import {
  parsePartitionName,
  QueueTable,
  type SegmentInfo,
  type TopicInfo,
  UserTable,
} from "../../server/metadata/mod.ts";
import type { Attempt, Routes } from "../../server/controller/mod.ts";
import { GroupCoordinator } from "../../server/features/groups/coordinator.ts";
import { type MemberOfGeneration, NON_MEMBER } from "../../server/features/groups/group.ts";
import { GroupCalls, serveGroups } from "../../server/features/groups/group_calls.ts";

/** The id of topic `t`. */
export const TOPIC_ID = "00000000-0000-5000-8000-000000000001";

/** Two nodes and an in-memory offsets topic. */
export class Pair {
  readonly clock = new SimClock();
  readonly metadata = {
    state: {
      topics: new Map<string, TopicInfo>(),
      users: new UserTable(),
      queues: new QueueTable(),
    },
    topicsVersion: 1,
  };
  readonly #log: KeyedMessage[] = [];
  /** The number of records in each append. */
  readonly appended: number[] = [];
  /** Includes appends in flight. */
  readonly #accepted = { endOffset: 0 };
  /** The epoch of topic `t`. It increases when the topic is re-created. */
  topicEpoch = 1;
  topicId: string = TOPIC_ID;
  /** The value of `offsets.retention.minutes`, in milliseconds. */
  retentionMs: number = 7 * 24 * 3600 * 1000;
  /** The open segment and its leader. */
  #open = { number: 1, leader: 1, count: null };
  readonly #segments = [this.#open];
  readonly nodes: {
    coordinator: GroupCoordinator;
    calls: GroupCalls;
    awaits: Promise<void>;
    table: OffsetTable;
  }[];

  /** `groupBytes` sets the quotas of individual users. */
  constructor({ groupBytes = {} }: { groupBytes?: Record<string, number | null> } = {}) {
    for (const [name, bytes] of Object.entries(groupBytes)) {
      const quota = { ...NO_QUOTA, groupBytes: bytes };
      this.metadata.state.users.byName.set(name, {
        name,
        quota,
        credentials: [],
        old: null,
        version: 1,
      });
    }
    this.setPartitions(1);
    this.nodes = [1, 2].map((nodeId) => this.#node(nodeId));
  }

  #node(nodeId: number): Pair["nodes"][number] {
    const table = new OffsetTable({ cacheBytes: 0 });
    const partitionNow = (name: string) => ({
      name,
      index: parsePartitionName(name).index,
      topic: this.metadata.state.topics.get("t")!,
      topicEpoch: this.topicEpoch,
      segments: name === INTERNAL_OFFSETS_TOPIC ? this.#segments : [{ baseOffset: 0 }],
      deleteRecordsOffset: 0,
    });
    /** An append stays in flight until this resolves. */
    const node = { awaits: Promise.resolve(), table };
    const routes = fake<Routes>({
      nodeId,
      partitionNow,
      isDeleted: ({ topicEpoch }: { topicEpoch: number }) => topicEpoch < this.topicEpoch,
      topicIds: { of: () => this.topicId },
      mustFindPartition: (name: string) => Promise.resolve(partitionNow(name)),
      changeOf: () => new Promise<void>((resolve) => this.clock.after(20, resolve)),
      callLeader: (_: string, attempt: Attempt<unknown>) =>
        attempt(this.#open as SegmentInfo, 1000),
      peers: loopbackPeers((leader) =>
        serveGroups(fake({ coordinator: () => this.nodes[leader - 1]!.coordinator }))
      ),
      segments: {
        leaderSegment: () => {
          if (this.#open.leader !== nodeId) return undefined;
          return this.#led(this.#open.number, node);
        },
      },
    });
    const committedOffsets = fake<CommittedOffsets>({
      table,
      refresh: async () => {
        await Promise.resolve();
        while (table.end < this.#log.length) {
          table.apply(decodeOffsetRecord(this.#log[table.end]!), table.end);
        }
      },
      fetchOffsets: async (groupId: string) => {
        await committedOffsets.refresh();
        const living = (table.groups.get(groupId)?.offsets ?? [])
          .filter(({ partition }) => partition.topicEpoch === this.topicEpoch);
        return new Map(living.map((place) => [place.partition.name, place]));
      },
    });
    const coordinator: GroupCoordinator = new GroupCoordinator({
      routes,
      committedOffsets,
      clock: this.clock,
      random: new SeededRandom(`${nodeId}`),
      logger: silentLogger,
      storageQuotas: noStorageQuotas(this.clock),
      lagProbe: { hasLag: () => false },
      initialDelayMs: () => 0,
      retentionMs: () => this.retentionMs,
      isUsable: () => true,
      isolation: { fallbackCoordinator: null },
      takeovers: { awaitNewLeader: () => Promise.resolve() },
      ensureOffsetsTopic: () => Promise.resolve(),
      forward: () => calls,
      metadata: this.metadata,
    });
    const calls: GroupCalls = new GroupCalls({
      clock: this.clock,
      coordinator: () => coordinator,
      committedOffsets,
      routes,
      ensureOffsetsTopic: () => Promise.resolve(),
      broker: () => ({
        listOffsets: () =>
          Promise.resolve({ logStartOffset: 0, highWatermark: 10, lastStableOffset: 10 }),
      }),
    });
    return Object.assign(node, { calls, coordinator });
  }

  #led(number: number, node: { awaits: Promise<void> }) {
    const log = this.#log;
    return {
      number,
      baseOffset: 0,
      get highWatermark() {
        return log.length;
      },
      writer: {
        log: this.#accepted,
        hasLease: true,
        allCommitted: () => Promise.resolve(),
        mustWait: () => null,
        confirmHighWatermark: () => Promise.resolve(this.#open.number === number),
      },
      appendKeyedMessages: async (batch: KeyedMessages) => {
        const entries = keyedMessagesOf(batch, this.#accepted.endOffset);
        this.#accepted.endOffset += entries.length;
        this.appended.push(entries.length);
        await node.awaits;
        if (this.#open.number !== number) throw new SegmentClosedError("sealed");
        this.#log.push(...entries);
      },
    };
  }

  /** Sets the number of partitions of topic `t`. */
  setPartitions(count: number): void {
    this.metadata.state.topics.set("t", fake({ name: "t", partitions: Array(count).fill({}) }));
    this.metadata.topicsVersion++;
  }

  /** The current coordinator. */
  get coordinator(): GroupCoordinator {
    return this.nodes[this.#open.leader - 1]!.coordinator;
  }

  moveTo(leader: number): void {
    this.#open = { number: this.#open.number + 1, leader, count: null };
    this.#segments.push(this.#open);
    this.#accepted.endOffset = this.#log.length;
    for (const { coordinator } of this.nodes) coordinator.log.check();
  }

  commit(
    node: number,
    offset: number,
    member: MemberOfGeneration = NON_MEMBER,
  ): Promise<unknown[]> {
    const offsets = [{ partition: "t", offset, leaderEpoch: 3, metadata: "mine" }];
    return this.nodes[node - 1]!.coordinator.commit("g", member, offsets);
  }

  async committed(node: number): Promise<number | undefined> {
    const found = await this.nodes[node - 1]!.coordinator.fetchOffsets("g", ["t"]);
    return found.get("t")?.offset;
  }
}
