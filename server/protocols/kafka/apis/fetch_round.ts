/**
 * One round of a Fetch: fills a response within its limits on size and memory. `controller/fetch/`
 * decides what each partition returns.
 *
 * @module
 */

import { READ_BYTES_MAX } from "../../../common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../../../features/groups/offsets/mod.ts";
import { partitionName } from "../../../metadata/mod.ts";
import {
  type BatchRead,
  type ConsumerPosition,
  type DataWaitTarget,
  type FetchedMessages,
  type IdlePartitions,
  type LowerBound,
  type PollResult,
  type ReadAttempt,
  readVisibleBatches,
  type VisibleBatches,
  visibleBatchesOf,
  type ZoneFetch,
} from "../../../controller/mod.ts";
import { type KafkaRecords, kafkaRecordsOf, moveGapMarkerBelow } from "../../../records/mod.ts";
import { WouldBlockError } from "../../../replication/mod.ts";
import { type Admitted, UNRESERVED_READ_BYTES } from "../../mod.ts";
import { lengthOf } from "../codec/mod.ts";
import { type Call, checkEpoch, codeOf, ERROR_CODES } from "./api.ts";
import { OFFSETS_READ_MAX, offsetsRecordsOf } from "./consumer_offsets.ts";
import {
  emptyResult,
  type FetchRequest,
  type PartitionRequest,
  type PartitionResult,
  positionOf,
  type TopicRequest,
  type TopicResult,
} from "./fetch_schema.ts";
import { isKafkaTopicName, nameOfId, readablePartitionOf } from "./names.ts";
import type { RoutedFetch } from "./redirects.ts";

/** Maximum response size across all partitions, in bytes. A single large batch may exceed it. */
const RESPONSE_BYTES_MAX = 4 * READ_BYTES_MAX;
/**
 * Limits the size of a Fetch response for a user with a byte-rate quota. The response may exceed
 * the quota only so far that the user is then throttled for this many milliseconds. Some clients,
 * such as KafkaJS and Sarama, send group heartbeats on the same connection, and a longer pause
 * could get them removed from their group.
 */
const DELAY_MS_MAX = 5000;
/**
 * Minimum size of a batch that is copied or sent as a separate slice, in bytes. A smaller one is
 * faster to move.
 */
const SLICE_BYTES_MIN = { copied: 4 * 1024, sent: 10 * 1024 } as const;

/**
 * The first Fetch version at which all tested clients hide control batches from the application.
 * kafka-go (version 10) and kafka-python 2.0 (version 4) deliver them as messages.
 *
 * This matters for a *gap marker*, the control batch that moves consumers past a range of offsets
 * without messages:
 *
 * - Older versions get its record below the fetch offset, where clients skip it. Only the last
 *   offset in the batch's header moves them forward.
 * - Newer versions get it at its real offset, because KafkaJS and Sarama ignore that header field.
 */
const HIDES_MARKERS_VERSION_MIN = 11;

/** Number of partitions that are served from memory between two opportunities to yield. */
const PARTITIONS_PER_YIELD_CHECK = 16;
const NO_LIMITS = { bytes: Infinity, count: Number.MAX_SAFE_INTEGER } as const;

/** Matches a topic id, which is also a valid topic name. */
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/;

function fillsBuffer(lengthBytes: number, buffer: ArrayBufferLike): boolean {
  return 2 * lengthBytes >= buffer.byteLength;
}

/** State that all rounds of a request share. */
export interface FetchState {
  readonly request: FetchRequest;
  readonly call: Call;
  readonly idle: IdlePartitions;
  readonly routed: RoutedFetch;
  /** `null` if the client specified no rack. */
  readonly zone: ZoneFetch | null;
}

/** One pass over the partitions of a request. It owns the read buffers until `release`. */
export class FetchRound implements PollResult {
  readonly responses: TopicResult[] = [];
  /** The results that have records. */
  readonly filled: { partition: string; result: PartitionResult }[] = [];
  /** Total size of the batches read. */
  bytes = 0;
  hasError = false;
  /** Whether a partition has more data, which the client gets with its next request. */
  hasMore = false;
  /** The offsets at which to wait for new data. */
  readonly targets: DataWaitTarget[] = [];
  /** In-flight reads from the bucket or the leader. They run concurrently. */
  readonly arrivals: Set<Promise<void>> = new Set();
  /** The read buffers and large message reservations that the records need. */
  readonly borrowed: { release: () => void; buffer: ArrayBufferLike | undefined }[] = [];
  /** The results whose watermarks the leader has not reported. */
  readonly lowerBounds: LowerBound[] = [];
  readonly #request: FetchRequest;
  readonly #call: Call;
  /** The size limit of the response if memory is plentiful. */
  readonly #wantedBytes: number;
  /** Total size of the buffers that the records refer to, excluding large messages. */
  #retainedBytes = 0;
  readonly #zone: ZoneFetch | null;
  readonly #idle: IdlePartitions;
  readonly #routed: RoutedFetch;

  private constructor({ call, idle, request, routed, zone }: FetchState) {
    this.#routed = routed;
    this.#zone = zone;
    this.#idle = idle;
    this.#request = request;
    this.#call = call;
    this.#wantedBytes = this.#bytesWithinQuota();
  }

  static async read(topics: readonly TopicRequest[], state: FetchState): Promise<FetchRound> {
    const round = new FetchRound(state);
    try {
      await round.#read(topics);
      state.call.memory.responses.settle(round.#retainedBytes);
    } catch (error) {
      round.release();
      throw error;
    }
    return round;
  }

  get isSatisfied(): boolean {
    return this.bytes >= this.#request.minBytes || this.hasError || this.hasMore ||
      this.targets.length + this.arrivals.size === 0;
  }

  get hasData(): boolean {
    return this.bytes > 0;
  }

  /** Whether another read would be cut short, which wastes most of its prefetch. */
  get #isNearlyFull(): boolean {
    return this.bytes > RESPONSE_BYTES_MAX - READ_BYTES_MAX;
  }

  #bytesWithinQuota(): number {
    let bytes = Math.min(this.#request.maxBytes, RESPONSE_BYTES_MAX);
    while (bytes > UNRESERVED_READ_BYTES && this.#call.delayMs(bytes) > DELAY_MS_MAX) {
      bytes = Math.floor(bytes / 2);
    }
    return bytes;
  }

  /** Drops the results. Only the targets and arrivals remain, for the wait that follows. */
  release(): void {
    for (const { release } of this.borrowed.splice(0)) release();
    this.responses.length = 0;
    this.filled.length = 0;
    this.lowerBounds.length = 0;
    this.#idle.clear();
  }

  /**
   * Reads the partitions in request order, so that the first ones can use the entire limit, as
   * clients expect.
   */
  async #read(topics: readonly TopicRequest[]): Promise<void> {
    const { scheduler } = this.#call.budgets;
    let steps = 0;
    // One message may wake thousands of consumers.
    if (scheduler.isTimeUp) await scheduler.nextAfter(steps);
    for (const { partitions, topic } of topics) {
      const results: PartitionResult[] = [];
      // @platformatic/kafka sends the topic id as the name if the server supports no version with
      // topic ids.
      const name = (UUID.test(topic) ? await nameOfId(this.#call.broker, topic) : null) ?? topic;
      for (const partition of partitions) {
        // The client knows that this partition has more, and a later response has room for it.
        if (partition.isBehind && this.#isNearlyFull) {
          this.hasMore = true;
          continue;
        }
        const immediate = this.#resultFromMemory(partition, {
          topic: name,
          isById: name !== topic,
        });
        results.push(immediate ?? await this.#readPartition(name, partition));
        // Yield regularly, because a request can list 100,000 partitions or topics.
        const isLarge = ++steps % PARTITIONS_PER_YIELD_CHECK === 0 || immediate === null;
        if (isLarge && scheduler.isTimeUp) await scheduler.nextAfter(steps);
      }
      this.responses.push({ topic, partitions: results });
    }
    this.#zone?.queryLeaders();
  }

  /**
   * Serves a partition whose consumer is at or near its end. Returns `null` if that needs an
   * `await`.
   */
  #resultFromMemory(
    partition: PartitionRequest,
    { isById, topic }: { topic: string; isById: boolean },
  ): PartitionResult | null {
    // A session builds its names from the request, so they would contain the id.
    const name = isById ? undefined : partition.name;
    const index = partition.partition;
    if (name === undefined && !isKafkaTopicName(topic) || index < 0) return null;
    const position = positionOf(name ?? partitionName(topic, index), partition, this.#request);
    const result = emptyResult(index, ERROR_CODES.NONE);
    const isRedirected = this.#call.redirects.rejectsFetch(this.#routed, position);
    switch (isRedirected ? "cutOff" : this.#idle.probe(position, result)) {
      case "needsRead":
        return this.#readTail(position, partition);
      case "idle":
        this.targets.push(position);
        return result;
      case "cutOff":
        // Only an error makes a client switch away from its preferred read replica.
        this.hasError = true;
        return emptyResult(index, ERROR_CODES.NOT_LEADER_OR_FOLLOWER);
    }
  }

  #readTail(position: ConsumerPosition, request: PartitionRequest): PartitionResult | null {
    const { isUncommitted, leaderEpoch, offset, partition } = position;
    if (this.#zone !== null && this.#zone.preferredReplica(partition) !== null) return null;
    const { broker, memory: { responses } } = this.#call;
    const leftBytes = responses.limitOf(this.#wantedBytes) - this.bytes;
    const maxBytes = Math.min(request.partitionMaxBytes, leftBytes);
    const { count } = NO_LIMITS;
    const found = broker.fetchTail(partition, { offset, count, maxBytes, isUncommitted });
    if (found === null) return null;
    if (leaderEpoch >= 0 && leaderEpoch !== found.leaderEpoch) {
      found.release?.();
      return null;
    }
    responses.reserve(this.bytes + found.bytes.length);
    const read = { found, batches: this.#batchesOf(found, position), deferral: null };
    const visible = visibleBatchesOf(read, { position, offset, skippedReads: 0 });
    return typeof visible === "number" ? null : this.#add(visible, { position, request });
  }

  async #readPartition(topic: string, partition: PartitionRequest): Promise<PartitionResult> {
    const { partition: partitionIndex } = partition;
    try {
      const name = readablePartitionOf(topic, partitionIndex);
      const check = checkEpoch(this.#call, name, partition.currentLeaderEpoch);
      if (check !== undefined) await check;
      const preferredReadReplica = this.#zone?.preferredReplica(name) ?? null;
      if (preferredReadReplica === null) return await this.#readRecords(name, partition);
      await this.#requireInRange(name, partition.fetchOffset);
      this.hasMore = true;
      return { ...emptyResult(partitionIndex, ERROR_CODES.NONE), preferredReadReplica };
    } catch (error) {
      this.hasError = true;
      return emptyResult(partitionIndex, codeOf(error, "read"));
    }
  }

  /**
   * Checks that a fetch offset is in range. Call it before redirecting a consumer to a follower
   * (KIP-392). Clients accept OFFSET_OUT_OF_RANGE only from the leader. After that error from a
   * follower, they return to the leader, which would redirect them again forever.
   */
  async #requireInRange(partition: string, offset: number): Promise<void> {
    const { broker } = this.#call;
    // This rejects an offset below the log start offset. Only the leader knows whether one is
    // beyond the end.
    const spec = { offset, count: 0, maxBytes: 0, maySkipToStart: true };
    const { highWatermark = 0 } = await broker.fetch(partition, spec);
    if (offset <= highWatermark || offset <= (await broker.listOffsets(partition)).highWatermark) {
      return;
    }
    // The leader rejects this read, unless the consumer waits for a replaced copy.
    const found = await broker.fetch(partition, { ...spec, count: 1, maxBytes: 1 });
    found.release?.();
  }

  /**
   * Returns "full" if there is no memory for a large batch, or "inFlight" if the data is still in
   * flight.
   */
  async #admit(
    read: () => Promise<FetchedMessages>,
    leftBytes: number,
  ): Promise<Admitted<FetchedMessages> | "full" | "inFlight"> {
    const { large } = this.#call.memory;
    try {
      // Don't wait for memory while holding batches, because two clients could deadlock.
      return this.bytes === 0
        ? await large.read(read, leftBytes)
        : large.tryAdmit(await read(), leftBytes) ?? "full";
    } catch (error) {
      if (!(error instanceof WouldBlockError)) throw error;
      this.arrivals.add(error.arrival);
      return "inFlight";
    }
  }

  /**
   * Keeps a read's records in memory until the response is sent, and returns them. If they fill
   * little of their read buffer, they are copied and the buffer is released. Otherwise thousands of
   * stalled clients could each pin a large buffer.
   */
  #keep({ bytes, held, release }: Admitted<FetchedMessages>, records: Uint8Array[]): Uint8Array[] {
    let releaseBuffer = held === undefined ? release : held.releaseBuffer;
    if (records[0]?.buffer !== bytes.buffer || !fillsBuffer(lengthOf(records), bytes.buffer)) {
      const copy = records.length === 0 ? null : this.#call.budgets.memory.buffers.concat(records);
      releaseBuffer?.();
      releaseBuffer = copy?.release;
      if (copy !== null) records = [copy.bytes];
    }
    const buffer = records[0]?.buffer;
    if (releaseBuffer !== undefined) this.borrowed.push({ release: releaseBuffer, buffer });
    if (held === undefined) this.#retainedBytes += buffer?.byteLength ?? 0;
    else this.borrowed.push({ release: held.reservation.release, buffer });
    return records;
  }

  #sliceBytesMin({ buffer, length }: Uint8Array): number {
    if (!fillsBuffer(length, buffer)) return SLICE_BYTES_MIN.copied;
    return this.#call.supportsVectoredWrites() ? SLICE_BYTES_MIN.sent : Infinity;
  }

  async #readRecords(partition: string, request: PartitionRequest): Promise<PartitionResult> {
    const position = positionOf(partition, request, this.#request);
    const confirmedSegment = this.#zone?.confirmedSegmentOf(partition);
    const visible = await readVisibleBatches(
      position,
      (attempt) => this.#readOnce(position, attempt, request.partitionMaxBytes),
    );
    const { found, nextOffset } = visible;
    const reported = this.#add(visible, { position, request });
    // A tailing consumer needs no second RPC: the leader has responded during its long poll.
    if (found.isLowerBound && found.segment !== confirmedSegment) {
      const next = { ...position, offset: nextOffset, leaderEpoch: found.leaderEpoch! };
      this.lowerBounds.push({ position: next, reported });
    }
    return reported;
  }

  /** Takes over a read, and returns the partition's result. */
  #add(
    { batches, deferral, found, hasMore, nextOffset, offsets }: VisibleBatches<
      Admitted<FetchedMessages>
    >,
    { position, request }: { position: ConsumerPosition; request: PartitionRequest },
  ): PartitionResult {
    const { isUncommitted, partition } = position;
    if (batches.isGapMarker && this.#call.version < HIDES_MARKERS_VERSION_MIN) {
      moveGapMarkerBelow(batches.records[0]!, position.offset);
    }
    this.bytes += lengthOf(batches.records);
    this.hasMore ||= hasMore;
    if (deferral !== "inFlight") {
      this.targets.push({ partition, offset: nextOffset, isUncommitted });
    }
    const result = {
      partitionIndex: request.partition,
      errorCode: ERROR_CODES.NONE,
      highWatermark: offsets.highWatermark,
      lastStableOffset: offsets.lastStableOffset,
      logStartOffset: offsets.logStartOffset,
      records: this.#keep(found, batches.records),
      abortedTransactions: isUncommitted ? [] : batches.aborted,
    };
    if (result.records.length > 0) this.filled.push({ partition, result });
    return result;
  }

  /** Reads as much as the response has room for. */
  async #readOnce(
    { isUncommitted, partition }: ConsumerPosition,
    { bytesMin, isNonBlocking, offset }: ReadAttempt,
    partitionMaxBytes: number,
  ): Promise<BatchRead<Admitted<FetchedMessages>>> {
    const { broker, memory: { responses } } = this.#call;
    const leftBytes = responses.reserve(this.#wantedBytes) - this.bytes;
    const isOffsets = partition === INTERNAL_OFFSETS_TOPIC;
    const { bytes, count } = isOffsets ? OFFSETS_READ_MAX : NO_LIMITS;
    const maxBytes = Math.max(bytesMin, Math.min(partitionMaxBytes, leftBytes, bytes));
    const isZoneLocal = this.#zone?.isLocal ?? false;
    const spec = {
      offset,
      count,
      maxBytes,
      isNonBlocking,
      isZoneLocal,
      isUncommitted,
      maySkipToStart: true,
    };
    // The first batch of the response may exceed the limit, but later partitions get no such
    // exception.
    const isFull = this.#isNearlyFull || (leftBytes <= 0 && this.bytes > 0);
    const read = isFull
      ? "full"
      : await this.#admit(() => broker.fetch(partition, spec), leftBytes);
    const isDeferred = typeof read === "string";
    const found = isDeferred ? await broker.fetch(partition, { ...spec, count: 0 }) : read;
    const batches = this.#batchesOf(found, { offset, partition });
    return { found, batches, deferral: isDeferred ? read : null };
  }

  #batchesOf(found: FetchedMessages, { offset, partition }: DataWaitTarget): KafkaRecords {
    const { firstOffset = offset, leaderEpoch = 0 } = found;
    const stored = { bytes: found.bytes, firstOffset };
    return partition === INTERNAL_OFFSETS_TOPIC
      ? offsetsRecordsOf(stored, { call: this.#call, leaderEpoch, offset })
      : kafkaRecordsOf(stored, leaderEpoch, { sliceBytesMin: this.#sliceBytesMin(found.bytes) });
  }
}
