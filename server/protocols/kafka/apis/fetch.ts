/**
 * Fetch: reads record batches from many partitions, and long-polls until `minBytes` are available.
 *
 * @module
 */

import { OffsetOutOfRangeError, READ_BYTES_MAX } from "../../../common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../../../features/groups/offsets/mod.ts";
import { kafkaRecordsOf } from "../../../records/mod.ts";
import { partitionName } from "../../../metadata/mod.ts";
import {
  LEADERSHIP_POLL_MS_MAX,
  LEADERSHIP_POLL_MS_MIN,
  type LeadershipCheck,
  WouldBlockError,
} from "../../../replication/mod.ts";
import { type Admitted, UNRESERVED_READ_BYTES } from "../../mod.ts";
import { type ApiSchema, lengthOf } from "../codec/mod.ts";
import {
  api,
  type Call,
  checkEpoch,
  codeOf,
  ERROR_CODES,
  optional,
  type RequestTo,
  type ResponseOf,
} from "./api.ts";
import {
  type DataWaitTarget,
  endOnArrival,
  type FetchedMessages,
  type Isolation,
  longPoll,
  type PollResult,
  requireLeaderEpoch,
  type ZoneFetch,
} from "../../../partitions/mod.ts";
import { OFFSETS_READ_MAX, offsetsRecordsOf } from "./consumer_offsets.ts";
import { isKafkaTopicName, nameOfId, readablePartitionOf } from "./names.ts";

/** Maximum response size across all partitions, in bytes. A single large batch may exceed it. */
const RESPONSE_BYTES_MAX = 4 * READ_BYTES_MAX;
/**
 * Maximum throttle time that one response may cause, in milliseconds. The response is shrunk to fit. ⛔ Some clients,
 * such as KafkaJS and Sarama, send group heartbeats on the same connection.
 */
const DELAY_MS_MAX = 5000;
/** Upper bound of a request's `maxWaitMs`. */
const WAIT_MS_MAX = 60_000;
/** Minimum size of a batch that is copied or sent as a separate slice, in bytes. A smaller one is faster to move. */
const SLICE_BYTES_MIN = { copied: 4 * 1024, sent: 32 * 1024 } as const;

/** Number of idle partitions that are checked between two opportunities to yield. */
const PARTITIONS_PER_YIELD_CHECK = 16;
/**
 * Maximum number of consecutive reads that return only aborted batches. After that, one is sent to the client, which
 * would time out if gigabytes were skipped.
 */
const ABORTED_READS_MAX = 64;
/**
 * After a fetch has skipped this many offsets without a record, it reads at least {@link GAP_READ_BYTES} at a time,
 * which covers a segment of gaps. Otherwise a client limit of one byte would cost one read per 2^19 offsets.
 */
const LONG_GAP_OFFSETS = 2 ** 24;
const GAP_READ_BYTES = 64 * 1024;
/** The `read_committed` isolation level. */
export const READ_COMMITTED = 1;
const NO_LIMITS = { bytes: Infinity, count: Number.MAX_SAFE_INTEGER } as const;
const NO_RECORDS = new Uint8Array(0);

/** Matches a topic id, which is also a valid topic name. */
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/;

/**
 * Version 5: log start offset. 7: fetch sessions, which are not supported. 9: leader epochs. 11: rack id. 12: last
 * fetched epoch.
 */
const FETCH = {
  key: 1,
  versions: [4, 12],
  flexible: 12,
  isPrompt: true,
  request: {
    replicaId: { type: "int32", default: -1 },
    maxWaitMs: "int32",
    minBytes: "int32",
    maxBytes: { type: "int32", default: 0x7fffffff },
    isolationLevel: { type: "int8", default: 0 },
    sessionId: { type: "int32", since: 7, default: 0 },
    sessionEpoch: { type: "int32", since: 7, default: -1 },
    topics: [{
      topic: "string",
      partitions: [{
        partition: "int32",
        currentLeaderEpoch: { type: "int32", since: 9, default: -1 },
        fetchOffset: "int64",
        lastFetchedEpoch: { type: "int32", since: 12, default: -1 },
        logStartOffset: { type: "int64", since: 5, default: -1 },
        partitionMaxBytes: "int32",
      }],
    }],
    forgottenTopicsData: optional([{ topic: "string", partitions: ["int32"] }], { since: 7 }),
    rackId: { type: "string", since: 11, default: "" },
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    errorCode: { type: "int16", since: 7 },
    sessionId: { type: "int32", since: 7, default: 0 },
    responses: [{
      topic: "string",
      partitions: [{
        partitionIndex: "int32",
        errorCode: "int16",
        highWatermark: "int64",
        lastStableOffset: { type: "int64", default: -1 },
        logStartOffset: { type: "int64", since: 5, default: -1 },
        abortedTransactions: optional([{ producerId: "id64", firstOffset: "int64" }], {
          nullable: 4,
        }),
        preferredReadReplica: { type: "int32", since: 11, default: -1 },
        records: { type: "records", nullable: 0 },
      }],
    }],
  },
} as const satisfies ApiSchema;

type FetchRequest = RequestTo<typeof FETCH>;
type FetchResponse = ResponseOf<typeof FETCH>;
type TopicResult = FetchResponse["responses"][number];
type PartitionRequest = FetchRequest["topics"][number]["partitions"][number];
type PartitionResult = TopicResult["partitions"][number];

/**
 * Responds when `minBytes` are available, the wait times out, or a partition has an error. A request without partitions
 * returns immediately, because the Java client sends one to close its fetch session and blocks on it in `close()`.
 */
export const Fetch = api(FETCH, async (request, call) => {
  const sessionError = errorOfSession(request);
  if (sessionError !== ERROR_CODES.NONE) return { errorCode: sessionError, responses: [] };
  // One leadership check covers all partitions and rounds. It usually completes during the long poll.
  let pendingCheck: LeadershipCheck | null = null;
  const leadershipCheck = () => pendingCheck ??= call.broker.confirmLeadership();
  const zone = request.rackId === "" ? null : call.broker.zoneFetch(request.rackId);
  const shared = { leadershipCheck, zone };
  let last: FetchRound;
  const round = await longPoll(async () => last = await FetchRound.read(request, call, shared), {
    clock: call.clock,
    memory: call.memory,
    waitMs: Math.min(request.maxWaitMs, WAIT_MS_MAX),
    startWait: (targets, waitMs) =>
      endOnArrival(call.broker.growth(targets, waitMs, { followsLeaders: true }), last.arrivals),
    wait: call.wait,
    shouldStop: call.isFinishing,
  });
  for (const { buffer, release } of round.borrowed) call.onSent(release, buffer);
  if (round.hasUnconfirmedWatermarks) await round.confirmHighWatermarks();
  zone?.countSent(round.bytes);
  return { errorCode: ERROR_CODES.NONE, responses: round.responses };
});

/**
 * Fetch sessions are not supported, so every fetch is a full fetch. Session id 0 in the response declines a new
 * session. Only an incremental fetch has an epoch above 0. The request's id is ignored: kafka-go sends -1.
 */
function errorOfSession({ sessionEpoch }: FetchRequest): number {
  return sessionEpoch > 0 ? ERROR_CODES.FETCH_SESSION_ID_NOT_FOUND : ERROR_CODES.NONE;
}

/** A result without records or offsets. librdkafka treats null records as malformed and retries immediately. */
function emptyResult(partitionIndex: number, errorCode: number): PartitionResult {
  return { partitionIndex, errorCode, highWatermark: -1, records: [] };
}

function fillsBuffer(lengthBytes: number, buffer: ArrayBufferLike): boolean {
  return 2 * lengthBytes >= buffer.byteLength;
}

/** State that all rounds of a request share. */
interface FetchState {
  readonly leadershipCheck: () => LeadershipCheck;
  /** `null` if the client specified no rack. */
  readonly zone: ZoneFetch | null;
}

/** A partition that had no new data before leadership was confirmed. */
interface UnconfirmedEnd {
  readonly partition: string;
  readonly empty: FetchedMessages;
  readonly result: PartitionResult;
  /** Whether this node serves the partition as a follower. */
  readonly isFollowed: boolean;
}

/** One pass over all partitions of a request. It owns the read buffers until `release`. */
class FetchRound implements PollResult {
  readonly responses: TopicResult[] = [];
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
  readonly #isolation: Isolation;
  readonly #request: FetchRequest;
  readonly #call: Call;
  /** The size limit of the response if memory is plentiful. */
  readonly #wantedBytes: number;
  /** Total size of the buffers that the records refer to, excluding large messages. */
  #retainedBytes = 0;
  readonly #leadershipCheck: () => LeadershipCheck;
  readonly #zone: ZoneFetch | null;
  readonly #unconfirmed: UnconfirmedEnd[] = [];

  private constructor(
    request: FetchRequest,
    call: Call,
    { leadershipCheck, zone }: FetchState,
  ) {
    this.#zone = zone;
    this.#leadershipCheck = leadershipCheck;
    this.#request = request;
    this.#isolation = { isUncommitted: request.isolationLevel !== READ_COMMITTED };
    this.#call = call;
    this.#wantedBytes = this.#bytesWithinQuota();
  }

  static async read(
    request: FetchRequest,
    call: Call,
    shared: FetchState,
  ): Promise<FetchRound> {
    const round = new FetchRound(request, call, shared);
    try {
      await round.#read();
      call.memory.responses.settle(round.#retainedBytes);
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

  get hasUnconfirmedWatermarks(): boolean {
    return this.#unconfirmed.length > 0;
  }

  /**
   * Waits for the leadership check and rechecks the unconfirmed partitions. The wait is short, especially if there are
   * records to return, because Raft may have no leader. ⛔ An unconfirmed high watermark is reported one higher, so that
   * the client doesn't conclude that it has reached the end.
   */
  async confirmHighWatermarks(): Promise<void> {
    const ageMsMax = this.hasData ? LEADERSHIP_POLL_MS_MIN : LEADERSHIP_POLL_MS_MAX;
    const isConfirmed = await this.#leadershipCheck().wait((ageMs) => ageMs < ageMsMax);
    if (this.#zone !== null) await this.#zone.awaitLeaders(ageMsMax);
    for (const unconfirmed of this.#unconfirmed) {
      const { empty, result } = unconfirmed;
      const current = isConfirmed ? this.#confirmedEnd(unconfirmed) : null;
      if (current !== null) {
        // An open transaction holds the last stable offset, but the high watermark may have advanced.
        Object.assign(result, { highWatermark: current.highWatermark ?? result.highWatermark });
        continue;
      }
      const end = result.highWatermark + 1;
      Object.assign(result, { highWatermark: end, lastStableOffset: empty.firstOffset! + 1 });
    }
  }

  /** Returns the current watermarks if the fetch offset is still the visible end of the partition, or else `null`. */
  #confirmedEnd({ isFollowed, empty, partition }: UnconfirmedEnd): FetchedMessages | null {
    const offset = empty.firstOffset!, leaderEpoch = empty.leaderEpoch!;
    if (isFollowed && !this.#zone!.isConfirmed(partition, empty.segment!)) return null;
    const current = isFollowed
      ? this.#zone!.emptyFetchFrom(partition, { offset, leaderEpoch, ...this.#isolation })
      : this.#call.broker.emptyFetchFrom(partition, offset, this.#isolation);
    return current !== "cutOff" && current?.segment === empty.segment ? current : null;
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
    this.responses.length = this.#unconfirmed.length = 0;
  }

  /** Reads the partitions in request order, so that the first ones can use the entire limit, as clients expect. */
  async #read(): Promise<void> {
    const { scheduler } = this.#call.budgets;
    let steps = 0;
    for (const { partitions, topic } of this.#request.topics) {
      const results: PartitionResult[] = [];
      // @platformatic/kafka sends the topic id as the name if the server supports no version with topic ids.
      const name = (UUID.test(topic) ? await nameOfId(this.#call.broker, topic) : null) ?? topic;
      for (const partition of partitions) {
        const empty = this.#emptyResultOf(name, partition);
        results.push(empty ?? await this.#readPartition(name, partition));
        // Yield regularly, because a request can list 100,000 partitions or topics.
        const isLarge = ++steps % PARTITIONS_PER_YIELD_CHECK === 0 || empty === null;
        if (isLarge && scheduler.isTimeUp) await scheduler.nextAfter(steps);
      }
      this.responses.push({ topic, partitions: results });
    }
    this.#zone?.queryLeaders();
  }

  /** Fast path for a partition without new data. Returns `null` if a read is needed. */
  #emptyResultOf(
    topic: string,
    { currentLeaderEpoch, fetchOffset, partition: partitionIndex }: PartitionRequest,
  ): PartitionResult | null {
    if (!isKafkaTopicName(topic) || partitionIndex < 0) return null;
    const partition = partitionName(topic, partitionIndex);
    if (this.#zone !== null && this.#zone.preferredReplica(partition) !== null) return null;
    const followed = this.#zone?.emptyFetchFrom(partition, {
      offset: fetchOffset,
      leaderEpoch: currentLeaderEpoch,
      ...this.#isolation,
    }) ?? null;
    if (followed === "cutOff") {
      // ⛔ Only an error makes a client switch away from its preferred read replica.
      this.hasError = true;
      return emptyResult(partitionIndex, ERROR_CODES.NOT_LEADER_OR_FOLLOWER);
    }
    const isFollowed = followed !== null;
    const empty = followed ??
      this.#call.broker.emptyFetchFrom(partition, fetchOffset, this.#isolation);
    if (empty === null) return null;
    // A different leader epoch needs the full check.
    if (!isFollowed && currentLeaderEpoch >= 0 && currentLeaderEpoch !== empty.leaderEpoch) {
      return null;
    }
    this.targets.push({ partition, offset: fetchOffset, ...this.#isolation });
    const result = {
      partitionIndex,
      errorCode: ERROR_CODES.NONE,
      highWatermark: empty.highWatermark ?? fetchOffset,
      lastStableOffset: Math.max(empty.lastStableOffset ?? fetchOffset, empty.startOffset ?? 0),
      logStartOffset: empty.startOffset ?? -1,
      records: NO_RECORDS,
    };
    if (!this.#leadershipCheck().isConfirmed || isFollowed) {
      this.#unconfirmed.push({ partition, empty, result, isFollowed });
    }
    return result;
  }

  async #readPartition(topic: string, partition: PartitionRequest): Promise<PartitionResult> {
    const { partition: partitionIndex } = partition;
    try {
      const name = readablePartitionOf(topic, partitionIndex);
      const check = checkEpoch(this.#call, name, partition.currentLeaderEpoch);
      if (check !== undefined) await check;
      const preferredReadReplica = this.#zone?.preferredReplica(name) ?? null;
      if (preferredReadReplica === null) {
        return { partitionIndex, ...await this.#find(name, partition) };
      }
      await this.#requireInRange(name, partition.fetchOffset);
      this.hasMore = true;
      return { ...emptyResult(partitionIndex, ERROR_CODES.NONE), preferredReadReplica };
    } catch (error) {
      this.hasError = true;
      return emptyResult(partitionIndex, codeOf(error, "read"));
    }
  }

  /**
   * ⛔ Call this before a redirect. Clients accept OFFSET_OUT_OF_RANGE only from the leader. They would return from the
   * follower, and be redirected again forever.
   */
  async #requireInRange(partition: string, offset: number): Promise<void> {
    const { broker } = this.#call;
    // This rejects an offset below the log start offset. Only the leader knows whether one is beyond the end.
    const { highWatermark = 0 } = await broker.fetch(partition, { offset, count: 0, maxBytes: 0 });
    if (offset <= highWatermark || offset <= (await broker.offsets(partition)).next) return;
    throw new OffsetOutOfRangeError(`offset ${offset} is beyond the end of ${partition}`);
  }

  /** Returns `null` if there is no memory for a large batch, or "notYet" if the data is still in flight. */
  async #readBatches(
    read: () => Promise<FetchedMessages>,
    leftBytes: number,
  ): Promise<Admitted<FetchedMessages> | "notYet" | null> {
    const { large } = this.#call.memory;
    try {
      // ⛔ Don't wait for memory while holding batches, because two clients could deadlock.
      return this.bytes === 0
        ? await large.read(read, leftBytes)
        : large.tryAdmit(await read(), leftBytes);
    } catch (error) {
      if (!(error instanceof WouldBlockError)) throw error;
      this.arrivals.add(error.arrival);
      return "notYet";
    }
  }

  /**
   * Returns a read's records in memory that the response owns. ⛔ Records that fill little of their read buffer are
   * copied. Otherwise thousands of stalled clients could each pin a large buffer.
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

  /** Reads one partition. */
  async #find(
    partition: string,
    request: PartitionRequest,
    { requestedOffset, abortedReads } = { requestedOffset: request.fetchOffset, abortedReads: 0 },
  ): Promise<Omit<PartitionResult, "partitionIndex">> {
    const { currentLeaderEpoch, fetchOffset: offset, partitionMaxBytes } = request;
    const { broker, memory: { responses } } = this.#call;
    const leftBytes = responses.reserve(this.#wantedBytes) - this.bytes;
    // The first batch of the response may exceed the limit, but later partitions get no such exception.
    const isFull = leftBytes <= 0 && this.bytes > 0;
    const isOffsets = partition === INTERNAL_OFFSETS_TOPIC;
    const { bytes, count } = isOffsets ? OFFSETS_READ_MAX : NO_LIMITS;
    const bytesMin = offset - requestedOffset >= LONG_GAP_OFFSETS ? GAP_READ_BYTES : 1;
    const maxBytes = Math.max(bytesMin, Math.min(partitionMaxBytes, leftBytes, bytes));
    // ⛔ After skipping aborted batches, wait for bucket reads here. The next round would restart at the fetch offset
    // and skip the same batches, which could livelock.
    const isNonBlocking = abortedReads === 0, isZoneLocal = this.#zone?.isLocal ?? false;
    const all = { offset, count, maxBytes, isNonBlocking, isZoneLocal, ...this.#isolation };
    const batches = isFull
      ? null
      : await this.#readBatches(() => broker.fetch(partition, all), leftBytes);
    const isSkipped = batches === null || batches === "notYet";
    const found = !isSkipped ? batches : await broker.fetch(partition, { ...all, count: 0 });
    const { firstOffset = offset, leaderEpoch = 0, release, startOffset = -1 } = found;
    // ⛔ The epoch may have ended since it was checked.
    if (currentLeaderEpoch >= 0 && currentLeaderEpoch !== leaderEpoch) {
      release?.();
      requireLeaderEpoch(partition, { leaderEpoch: currentLeaderEpoch, current: leaderEpoch });
    }
    // A skipped partition may have records, so report a high watermark beyond the fetch offset.
    const end = Math.max(found.highWatermark ?? 0, isSkipped ? offset + 1 : offset);
    const { isUncommitted } = this.#isolation;
    const lastStableOffset = Math.max(
      found.lastStableOffset ?? end,
      startOffset,
      isSkipped && !isUncommitted ? offset + 1 : 0,
    );
    const visibleEnd = isUncommitted ? end : lastStableOffset;
    const stored = { bytes: found.bytes, firstOffset };
    const { aborted, isHidden, records } = isOffsets
      ? offsetsRecordsOf(stored, { call: this.#call, leaderEpoch, offset })
      : kafkaRecordsOf(stored, leaderEpoch, { sliceBytesMin: this.#sliceBytesMin(found.bytes) });
    const next = Math.max(offset, firstOffset + found.count);
    // ⛔ Skip aborted batches even if they end at the local LSO. The leader's LSO may already be past the abort marker.
    const mustSkipAhead = isHidden
      ? abortedReads < ABORTED_READS_MAX
      : records.length === 0 && offset < next && next < visibleEnd;
    if (mustSkipAhead) {
      // ⛔ Skip the gap. Otherwise the client would fetch the same offset forever.
      release?.();
      return await this.#find(partition, { ...request, fetchOffset: next }, {
        requestedOffset,
        abortedReads: abortedReads + 1,
      });
    }
    // The marker becomes visible when the LSO advances. Until then, report the fetch offset as the LSO.
    const isHeldBack = !isUncommitted && abortedReads > 0 && records.length === 0 && !isSkipped;
    this.bytes += lengthOf(records);
    this.hasMore ||= batches === null || (found.count > 0 && next < visibleEnd);
    if (batches !== "notYet") this.targets.push({ partition, offset: next, isUncommitted });
    return {
      errorCode: ERROR_CODES.NONE,
      highWatermark: end,
      lastStableOffset: isHeldBack ? requestedOffset : lastStableOffset,
      abortedTransactions: isUncommitted ? [] : aborted,
      logStartOffset: startOffset,
      records: this.#keep(found, records),
    };
  }
}
