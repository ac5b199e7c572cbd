/**
 * Routes calls to the leader of a partition's open segment, and retries them across failovers,
 * rollovers and lost connections.
 *
 * @module
 */

import type { Crc32c } from "../../../storage/mod.ts";
import { Backoff, type Clock, type Random } from "../../../world/mod.ts";
import {
  Counts,
  type JoinTransaction,
  type MemoryBudget,
  NotLeaderError,
  OutcomeUnknownError,
  type PartitionWithEpoch,
  type RankOf,
  REQUEST_TIMEOUT_MS,
  SegmentClosedError,
  TopicRecreatedError,
  UnavailableError,
  UnknownTopicError,
  valueOf,
} from "../../common/mod.ts";
import {
  isCompacted,
  type Metadata,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
  TOPIC_SETTINGS,
  TopicIds,
} from "../../metadata/mod.ts";
import {
  CallTimeoutError,
  ConnectionLostError,
  OverloadedError,
  type Peers,
  PeerUnavailableError,
  RemoteError,
  RpcCode,
} from "../../rpc/mod.ts";
import type { DecompressionBudget } from "../../records/mod.ts";
import type { Segments } from "../../replication/mod.ts";
import { type RangeCache, ReadBuffers } from "../cache/mod.ts";
import { FollowedSegments } from "./followed_segments.ts";
import { ZoneTraffic } from "./zone_traffic.ts";

/**
 * Backoff before calling the same leader again, unless metadata changes first. It starts short,
 * because at a rollover this node may apply the leader change just before the new leader does.
 */
const BACKOFF = new Backoff({ minMs: 1, maxMs: 250 });

/** Backoff while the leader is disconnected, in milliseconds. A reconnect ends it early. */
const DISCONNECTED_RETRY_MS = 1000;

/**
 * Time for which requests fail fast after one has timed out waiting for the leader, in
 * milliseconds.
 */
const UNAVAILABLE_FOR_MS = 10_000;

/** Bounds of the maximum metadata age for reading a compacted topic, in milliseconds. */
const METADATA_AGE_MS = { min: 1000, max: 3_600_000 } as const;

/** Dependencies of {@link Routes}. */
export interface RoutesDeps {
  nodeId: number;
  clusterId: string;
  metadata: Metadata;
  segments: Segments;
  peers: Peers;
  rankOf: RankOf;
  clock: Clock;
  random: Random;
  crc32c: Crc32c;
  decompression: DecompressionBudget;
  memory: MemoryBudget;
  cache: RangeCache;
  joinTransaction: JoinTransaction;
}

/**
 * One attempt to call a segment's leader. A `null` result, `NotLeaderError` or `SegmentClosedError`
 * means that the node is not the leader and the call had no effect.
 */
export type Attempt<T> = (segment: SegmentInfo, timeoutMs: number) => Promise<T | null>;

interface LeaderCall<T> {
  readonly partition: string;
  readonly attempt: Attempt<T>;
  readonly isRead: boolean;
  readonly deadlineMs: number;
}

/**
 * Counts the in-flight forwarded requests to each node. A controlled shutdown waits for them to
 * drain.
 */
export class ForwardedRequests {
  readonly #counts = new Counts<number>();
  readonly #drains: Map<number, PromiseWithResolvers<void>> = new Map();

  begin(node: number): void {
    this.#counts.add(node);
  }

  end(node: number): void {
    this.#counts.add(node, -1);
    if (this.#counts.of(node) > 0) return;
    this.#drains.get(node)?.resolve();
    this.#drains.delete(node);
  }

  /** Resolves when no request to the node is in flight. */
  drained(node: number): Promise<void> {
    if (this.#counts.of(node) === 0) return Promise.resolve();
    if (!this.#drains.has(node)) this.#drains.set(node, Promise.withResolvers());
    return this.#drains.get(node)!.promise;
  }
}

/**
 * A node's router for partition requests. It also holds the dependencies that the append and read
 * paths share.
 */
export class Routes {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly crc32c: Crc32c;
  readonly segments: Segments;
  readonly peers: Peers;
  readonly rankOf: RankOf;
  readonly topicIds: TopicIds;
  readonly decompression: DecompressionBudget;
  readonly memory: MemoryBudget;
  readonly joinTransaction: JoinTransaction;
  readonly followed: FollowedSegments = new FollowedSegments();
  readonly zones: ZoneTraffic;
  readonly buffers: ReadBuffers;
  readonly cache: RangeCache;
  readonly forwarded: ForwardedRequests = new ForwardedRequests();
  readonly #metadata: Metadata;
  readonly #random: Random;
  readonly #startMs: number;
  /** Disconnected nodes that requests are waiting for. */
  readonly #awaitedNodes: Set<number> = new Set();
  /**
   * Open segments for which a request timed out, with the time of the last timeout. A successful
   * request removes the entry.
   */
  readonly #unavailable = {
    reads: new WeakMap<SegmentInfo, number>(),
    writes: new WeakMap<SegmentInfo, number>(),
    lastMs: -Infinity,
  };

  constructor(deps: RoutesDeps) {
    this.nodeId = deps.nodeId;
    this.segments = deps.segments;
    this.peers = deps.peers;
    this.rankOf = deps.rankOf;
    this.topicIds = new TopicIds(deps.clusterId);
    this.decompression = deps.decompression;
    this.memory = deps.memory;
    this.joinTransaction = deps.joinTransaction;
    this.#metadata = deps.metadata;
    this.clock = deps.clock;
    this.crc32c = deps.crc32c;
    this.#random = deps.random;
    this.zones = new ZoneTraffic(this.nodeId, (id) => this.#metadata.state.nodes.get(id)?.zone);
    this.buffers = new ReadBuffers(deps.clock, this.memory.buffers);
    this.cache = deps.cache;
    this.#startMs = deps.clock.nowMs();
  }

  /** Returns the partition from local metadata, without a refresh. */
  partitionNow(partition: string): PartitionInfo | undefined {
    return this.#metadata.state.partitions.get(partition);
  }

  /** Whether the partition was deleted, according to local metadata. */
  isDeleted({ topicEpoch, partition }: PartitionWithEpoch): boolean {
    return this.#metadata.state.topicEpochOf(partition) > topicEpoch;
  }

  /**
   * Whether metadata is too old to read a compacted topic, and must be refreshed first. An isolated
   * node may still have a log that compaction has replaced elsewhere, and serve a deleted key's old
   * value from it. If the consumer then continues on a node that has already removed the key's
   * tombstone, it never learns of the deletion.
   */
  mayMissTombstones({ topic }: PartitionInfo): boolean {
    if (!isCompacted(topic)) return false;
    const { max, min } = METADATA_AGE_MS;
    const tombstoneMs = valueOf(TOPIC_SETTINGS.deleteRetentionMs, topic.settings);
    const ageMsMax = Math.min(Math.max(tombstoneMs / 2, min), max);
    return this.clock.nowMs() - this.#metadata.refreshedMs > ageMsMax;
  }

  /**
   * Checks after a failed read whether the segment's log was replaced. Refreshes metadata, which
   * may be stale.
   */
  async isReplaced(partition: PartitionInfo, segment: SegmentInfo): Promise<boolean> {
    const isRewritable = isCompacted(partition.topic) || segment.stateBytes !== undefined ||
      partition.compaction.generation > 0 || partition.queuesSegment !== null;
    if (!isRewritable) return false;
    const { generation, number } = segment;
    const target = { partition: partition.name, segment: number, generation };
    if (!this.#metadata.state.isGone(target)) {
      await this.refresh("a segment read failed").catch(() => {});
    }
    return this.#metadata.state.isGone(target);
  }

  /**
   * Whether any segment may be marked as unavailable after a timeout. Calls for such a segment fail
   * after one attempt. A mark ends when it expires, or when a {@link callLeader} for the segment
   * succeeds.
   */
  get hasUnavailable(): boolean {
    const { lastMs } = this.#unavailable;
    return lastMs > -Infinity && this.clock.nowMs() - lastMs < UNAVAILABLE_FOR_MS;
  }

  /** Resolves at the next change of the partition's metadata, or after `timeoutMs`. */
  changeOf(partition: string, timeoutMs: number): Promise<void> {
    return this.#metadata.changeOf(partition, timeoutMs);
  }

  /**
   * Calls `attempt` for the partition's leader. Attempts that definitely had no effect are retried
   * until the deadline. If the segment is known to be unavailable, the call fails after one
   * attempt. A client's requests are handled in order, so waiting would block its requests for
   * other partitions.
   *
   * If the partition is in local metadata, the first attempt starts synchronously.
   *
   * @param attempt May reject, but must not throw synchronously.
   * @param options `isRead` marks a call without side effects, which is also retried if its
   * response is lost.
   * @throws {UnknownTopicError}
   * @throws {UnavailableError} if the call had no effect.
   * @throws {OutcomeUnknownError} if the call was sent, but timed out or lost its connection.
   */
  callLeader<T>(
    partition: string,
    attempt: Attempt<T>,
    { isRead }: { isRead: boolean } = { isRead: false },
  ): Promise<T> {
    const deadlineMs = this.clock.nowMs() + REQUEST_TIMEOUT_MS;
    const call = { partition, attempt, isRead, deadlineMs };
    const info = this.partitionNow(partition);
    if (info === undefined) return this.#retry(call, null);
    const segment = openSegmentOf(info);
    return this.#callOnce(call, segment, REQUEST_TIMEOUT_MS, () => this.#retry(call, segment));
  }

  /** Makes one attempt, and calls `onNoEffect` if it definitely had no effect. */
  #callOnce<T, Other>(
    { partition, attempt, isRead }: LeaderCall<T>,
    segment: SegmentInfo,
    timeoutMs: number,
    onNoEffect: () => Promise<Other>,
  ): Promise<T | Other> {
    // No `await` may separate this from the metadata lookup. See `awaitDrained` in
    // `availability_announcer.ts`.
    this.forwarded.begin(segment.leader);
    return attempt(segment, timeoutMs).then<T | Other, T | Other>((result) => {
      this.forwarded.end(segment.leader);
      if (result === null) return onNoEffect();
      this.#unavailableFor(isRead).delete(segment);
      return result;
    }, (error) => {
      this.forwarded.end(segment.leader);
      if (hadNoEffect(error) || (isRead && isResponseLost(error))) return onNoEffect();
      throw asRequestError(error, partition, segment);
    });
  }

  /** The retry loop. `last` is the segment of the previous attempt, if there was one. */
  async #retry<T>(call: LeaderCall<T>, last: SegmentInfo | null): Promise<T> {
    const { partition, isRead, deadlineMs } = call;
    for (let failures = 1;; failures++) {
      const current = this.partitionNow(partition);
      if (last !== null && current && openSegmentOf(current) === last) {
        const sinceMs = this.clock.nowMs() - (this.#unavailableFor(isRead).get(last) ?? -Infinity);
        if (sinceMs < UNAVAILABLE_FOR_MS || !this.#mayHaveMajority(last)) {
          throw unavailable(
            partition,
            last,
            isRead ? "has not responded for" : "has not accepted writes for",
          );
        }
        await this.#awaitRetry(partition, last.leader, { failures, deadlineMs });
      }
      const segment = openSegmentOf(await this.mustFindPartition(partition));
      const timeoutMs = deadlineMs - this.clock.nowMs();
      if (timeoutMs <= 0) {
        const nowMs = this.clock.nowMs();
        this.#unavailableFor(isRead).set(segment, nowMs);
        this.#unavailable.lastMs = nowMs;
        throw unavailable(
          partition,
          segment,
          isRead ? "did not respond within" : "did not accept the request within",
        );
      }
      const result = await this.#callOnce(call, segment, timeoutMs, () => Promise.resolve(null));
      if (result !== null) return result;
      last = segment;
    }
  }

  #unavailableFor(isRead: boolean): WeakMap<SegmentInfo, number> {
    return isRead ? this.#unavailable.reads : this.#unavailable.writes;
  }

  /**
   * Waits for a metadata change, a reconnect to the leader, or the backoff. Requests for thousands
   * of partitions may be waiting for one failed node. If they all retried continuously, they would
   * starve the recovery of those partitions.
   */
  #awaitRetry(
    partition: string,
    leader: number,
    { failures, deadlineMs }: { failures: number; deadlineMs: number },
  ): Promise<void> {
    if (leader === this.nodeId || this.peers.isConnected(leader)) {
      return this.#metadata.changeOf(partition, BACKOFF.delayMs(failures, this.#random));
    }
    if (!this.#awaitedNodes.has(leader)) {
      this.#awaitedNodes.add(leader);
      this.peers.connected(leader).then(() => {
        this.#awaitedNodes.delete(leader);
        // The promise also resolves if the node's address changed or the node was removed.
        if (this.peers.isConnected(leader)) this.#metadata.wakeAll();
      });
    }
    const leftMs = Math.max(0, deadlineMs - this.clock.nowMs());
    return this.#metadata.changeOf(partition, Math.min(DISCONNECTED_RETRY_MS, leftMs));
  }

  /**
   * Whether there was recent contact with a majority of the replicas. Both appends and recovery
   * need a majority.
   */
  #mayHaveMajority({ replicas }: SegmentInfo): boolean {
    const sinceMs = this.clock.nowMs() - REQUEST_TIMEOUT_MS;
    if (this.#startMs > sinceMs) return true; // just started, so contact times are incomplete
    const reachable = replicas.filter((id) =>
      id === this.nodeId || this.peers.lastContactMs(id) > sinceMs
    );
    return reachable.length > replicas.length / 2;
  }

  /**
   * Refreshes local metadata to include all committed commands. `reason` prefixes the error
   * message.
   *
   * @throws {UnavailableError} if a quorum doesn't respond.
   */
  async refresh(reason: string): Promise<void> {
    await this.#metadata.refresh().catch((error) => {
      throw new UnavailableError(`${reason}; ${error.message}`);
    });
  }

  /**
   * Returns the partition. If it is not in local metadata, refreshes first, because it may just
   * have been created through another node.
   *
   * @param id The expected topic id, or `null` for any.
   * @throws {UnknownTopicError | TopicRecreatedError}
   */
  async mustFindPartition(partition: string, id: string | null = null): Promise<PartitionInfo> {
    const hasTopicId = (found: PartitionInfo) =>
      id === null || this.topicIds.of(found.topic) === id;
    const info = this.partitionNow(partition);
    if (info && hasTopicId(info)) return info;
    await this.refresh(
      `partition ${partition}${id === null ? "" : ` with topic id ${id}`} is unknown on this node`,
    );
    const found = this.partitionNow(partition);
    if (!found) throw new UnknownTopicError(partition);
    if (!hasTopicId(found)) throw new TopicRecreatedError(partition);
    return found;
  }
}

/** Whether a local error means that this node is not the segment's leader. */
export function isNotLeading(error: unknown): boolean {
  return error instanceof NotLeaderError || error instanceof SegmentClosedError;
}

/** Maps a not-leader error to `null`. */
export async function ifLeading<T>(result: Promise<T | null>): Promise<T | null> {
  try {
    return await result;
  } catch (error) {
    if (isNotLeading(error)) return null;
    throw error;
  }
}

/** Whether the error guarantees that the call had no effect, so that it is safe to retry. */
function hadNoEffect(error: unknown): boolean {
  return isNotLeading(error) || error instanceof PeerUnavailableError ||
    error instanceof OverloadedError ||
    (error instanceof RemoteError && error.code === RpcCode.overloaded);
}

function isResponseLost(error: unknown): boolean {
  return error instanceof ConnectionLostError || error instanceof CallTimeoutError;
}

/** Maps the error of a call that can't be retried to the error for the client. */
function asRequestError(error: unknown, partition: string, segment: SegmentInfo): unknown {
  if (isResponseLost(error)) {
    return new OutcomeUnknownError(
      `node ${segment.leader}, the leader of segment ${segment.number} of ${partition}, did not respond; ` +
        `the request may or may not have been applied (${(error as Error).message})`,
    );
  }
  return error;
}

function unavailable(partition: string, segment: SegmentInfo, what: string): UnavailableError {
  return new UnavailableError(
    `node ${segment.leader}, the leader of segment ${segment.number} of ${partition}, ${what} ` +
      `${REQUEST_TIMEOUT_MS} ms; the request was not applied: check that the node is running and can reach a majority`,
  );
}
