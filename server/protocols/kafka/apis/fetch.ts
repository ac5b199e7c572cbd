/**
 * Fetch: reads batches of many partitions, and waits until there are enough.
 *
 * @module
 */

import { concatBytes } from "../../../../world/mod.ts";
import { NotLeaderError, READ_BYTES_MAX } from "../../../common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../../../features/groups/offsets/mod.ts";
import { kafkaRecordsOf } from "../../../records/mod.ts";
import { partitionName } from "../../../metadata/mod.ts";
import {
  LEADERSHIP_POLL_MS_MAX,
  LEADERSHIP_POLL_MS_MIN,
  type LeadershipCheck,
  WouldBlockError,
} from "../../../replication/mod.ts";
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
  type FetchedMessages,
  type Isolation,
  longPoll,
  type Look,
  mayKeepBuffer,
  orArrival,
  type ZoneFetch,
} from "../../../partitions/mod.ts";
import { OFFSETS_READ_MAX, offsetsRecordsOf } from "./consumer_offsets.ts";
import { isKafkaTopicName, nameOfId, readablePartitionOf } from "./names.ts";

/** Bytes in one response, however many partitions a client asks for. One long batch may exceed it. */
const RESPONSE_BYTES_MAX = 4 * READ_BYTES_MAX;
/** The limit while the budget for large responses is used up. */
const SMALL_RESPONSE_BYTES = 16 * 1024;
/**
 * A response isn't so long that the user's quota would delay the next request for longer than this, milliseconds. ⛔ Some
 * clients, such as KafkaJS and Sarama, send the heartbeats of their groups on the same connection.
 */
const DELAY_MS_MAX = 5000;
/** The longest wait for messages, milliseconds, whatever a client asks for. */
const WAIT_MS_MAX = 60_000;
/** A read holds a buffer of more than 1 MiB. If it brought less than this, the batches are copied instead, bytes. */
const OWN_BUFFER_BYTES_MIN = 128 * 1024;

/** So many partitions without news are looked at before others may have their turn. */
const QUICK_PARTITIONS = 16;
/**
 * So many reads in a row may find only aborted batches. Then the client gets one of them: it would get no answer in time
 * behind gigabytes.
 */
const ABORTED_READS_MAX = 64;
/**
 * After a fetch has passed this many offsets without a record, it reads at least {@link GAP_READ_BYTES} at a time, which
 * covers a whole segment of gaps. With a client's limit of one byte, a gap would cost a read for each 2^19 offsets.
 */
const LONG_GAP_OFFSETS = 2 ** 24;
const GAP_READ_BYTES = 64 * 1024;
/** The isolation level of those who read committed messages only. */
export const READ_COMMITTED = 1;
const NO_LIMITS = { bytes: Infinity, count: Number.MAX_SAFE_INTEGER } as const;
const NO_RECORDS = new Uint8Array(0);

/** A topic's id. It can also be a name. */
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/;

/**
 * Version 5: the first offset that is left. 7: sessions, which nobody has here. 9: leader epochs. 11: the client's rack. 12: the
 * epoch of what the client read last.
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
 * Returns messages as soon as there are enough, or the time is up, or a partition has an error. A request without
 * partitions is how the Java client ends its fetch session: it waits for the answer in `close()`.
 */
export const fetchMessages = api(FETCH, async (request, call) => {
  const sessionError = errorOfSession(request);
  if (sessionError !== ERROR_CODES.NONE) return { errorCode: sessionError, responses: [] };
  // One question serves all partitions and all looks. Mostly its answer comes while the request waits.
  let question: LeadershipCheck | null = null;
  const ask = () => question ??= call.broker.confirmLeadership();
  const zone = request.rackId === "" ? null : call.broker.zoneFetch(request.rackId);
  const shared = { ask, zone };
  let last: FetchRound;
  const round = await longPoll(async () => last = await FetchRound.read(request, call, shared), {
    clock: call.clock,
    waitMs: Math.min(request.maxWaitMs, WAIT_MS_MAX),
    growth: (places, waitMs) =>
      orArrival(call.broker.growth(places, waitMs, { followsLeaders: true }), last.arrivals),
    wait: call.wait,
    isOver: call.isFinishing,
  });
  call.onSent(() => round.release());
  if (round.hasUnconfirmedWatermarks) await round.confirmHighWatermarks();
  zone?.countSent(round.bytes);
  return { errorCode: ERROR_CODES.NONE, responses: round.responses };
});

/**
 * There are no fetch sessions: each request names all partitions, and gets an answer for all. A client that wants a
 * session is told that it has none by the id 0. Only a request that continues a session has an epoch above 0. Otherwise
 * the id means nothing: kafka-go's is -1.
 */
function errorOfSession({ sessionEpoch }: FetchRequest): number {
  return sessionEpoch > 0 ? ERROR_CODES.FETCH_SESSION_ID_NOT_FOUND : ERROR_CODES.NONE;
}

/** A result without records and offsets. librdkafka takes null records for a broken response, and asks again at once. */
function emptyResult(partitionIndex: number, errorCode: number): PartitionResult {
  return { partitionIndex, errorCode, highWatermark: -1, records: [] };
}

/** What all looks of a request share. */
interface SharedByRounds {
  readonly ask: () => LeadershipCheck;
  /** `null`: the client names no rack. */
  readonly zone: ZoneFetch | null;
}

/** A partition that seemed to have nothing, before that was certain. */
interface UnconfirmedEnd {
  readonly partition: string;
  readonly nothing: FetchedMessages;
  readonly result: PartitionResult;
  /** Another node leads it. */
  readonly isFollowed: boolean;
}

/** One look at all partitions of a request. */
class FetchRound implements Look {
  readonly responses: TopicResult[] = [];
  /** Bytes of batches that were found. */
  bytes = 0;
  hasError = false;
  /** A partition has more than was read. The client gets that only with its next request. */
  hasMore = false;
  /** Where new messages would be. */
  readonly places: DataWaitTarget[] = [];
  /** For partitions whose messages are in flight from the bucket or the leader. All of these requests run together. */
  readonly arrivals: Set<Promise<void>> = new Set();
  readonly #isolation: Isolation;
  readonly #request: FetchRequest;
  readonly #call: Call;
  readonly #limitBytes: number;
  /** Memory for read buffers that the response has taken from the budget. */
  #reservedBytes = 0;
  readonly #releases: (() => void)[] = [];
  readonly #ask: () => LeadershipCheck;
  readonly #zone: ZoneFetch | null;
  readonly #unconfirmed: UnconfirmedEnd[] = [];

  private constructor(request: FetchRequest, call: Call, { ask, zone }: SharedByRounds) {
    this.#zone = zone;
    this.#ask = ask;
    this.#request = request;
    this.#isolation = { isUncommitted: request.isolationLevel !== READ_COMMITTED };
    this.#call = call;
    this.#limitBytes = this.#takeBudget();
  }

  static async read(
    request: FetchRequest,
    call: Call,
    shared: SharedByRounds,
  ): Promise<FetchRound> {
    const round = new FetchRound(request, call, shared);
    try {
      await round.#read();
    } catch (error) {
      round.release();
      throw error;
    }
    return round;
  }

  get isSatisfied(): boolean {
    return this.bytes >= this.#request.minBytes || this.hasError || this.hasMore ||
      this.places.length + this.arrivals.size === 0;
  }

  get isSome(): boolean {
    return this.bytes > 0;
  }

  get hasUnconfirmedWatermarks(): boolean {
    return this.#unconfirmed.length > 0;
  }

  /**
   * Waits for the answer to the question, and looks at these partitions again. It waits briefly, above all with messages
   * in hand: Raft may have no leader. ⛔ Where the end isn't certain then, the client mustn't take its place for the end.
   */
  async confirmHighWatermarks(): Promise<void> {
    const ageMsMax = this.isSome ? LEADERSHIP_POLL_MS_MIN : LEADERSHIP_POLL_MS_MAX;
    const isAnswered = await this.#ask().answer((ageMs) => ageMs < ageMsMax);
    if (this.#zone !== null) await this.#zone.awaitLeaders(ageMsMax);
    for (const unconfirmed of this.#unconfirmed) {
      if (isAnswered && this.#isStillEnd(unconfirmed)) continue;
      const { nothing, result } = unconfirmed;
      const end = result.highWatermark + 1;
      Object.assign(result, { highWatermark: end, lastStableOffset: nothing.firstOffset! + 1 });
    }
  }

  #isStillEnd({ isFollowed, nothing, partition }: UnconfirmedEnd): boolean {
    const offset = nothing.firstOffset!, leaderEpoch = nothing.leaderEpoch!;
    if (isFollowed && !this.#zone!.isConfirmed(partition, leaderEpoch)) return false;
    const now = isFollowed
      ? this.#zone!.emptyFetchFrom(partition, { offset, leaderEpoch, ...this.#isolation })
      : this.#call.broker.emptyFetchFrom(partition, offset, this.#isolation);
    return now !== null && now !== "cutOff" && now.leaderEpoch === leaderEpoch;
  }

  /** Reserves memory for the response; if there is none, the response is small. */
  #takeBudget(): number {
    const { responses } = this.#call.budgets;
    let bytes = Math.min(this.#request.maxBytes, RESPONSE_BYTES_MAX);
    while (bytes > SMALL_RESPONSE_BYTES && this.#call.delayMs(bytes) > DELAY_MS_MAX) {
      bytes = Math.floor(bytes / 2);
    }
    if (bytes <= SMALL_RESPONSE_BYTES) return bytes;
    if (!responses.take(bytes)) return SMALL_RESPONSE_BYTES;
    this.#releases.push(() => responses.give(bytes));
    this.#reservedBytes = bytes;
    return bytes;
  }

  /** Gives the memory of everything that was read back. */
  release(): void {
    for (const release of this.#releases.splice(0)) release();
  }

  /** Reads one partition after the other, so that the first ones can use the whole limit, as the client expects. */
  async #read(): Promise<void> {
    const { turns } = this.#call.budgets;
    let steps = 0;
    for (const { partitions, topic } of this.#request.topics) {
      const results: PartitionResult[] = [];
      // @platformatic/kafka sends a topic's id in place of its name, unless a server has a version with ids.
      const name = (UUID.test(topic) ? await nameOfId(this.#call.broker, topic) : null) ?? topic;
      for (const partition of partitions) {
        const nothing = this.#emptyResultOf(name, partition);
        results.push(nothing ?? await this.#readPartition(name, partition));
        // A request may name 100,000 partitions, also of as many topics.
        const isLong = ++steps % QUICK_PARTITIONS === 0 || nothing === null;
        if (isLong && turns.isTimeUp) await turns.nextAfter(steps);
      }
      this.responses.push({ topic, partitions: results });
    }
    this.#zone?.queryLeaders();
  }

  /** Answers at once for a partition without news, or one that another node should serve; `null`: read it. */
  #emptyResultOf(
    topic: string,
    { currentLeaderEpoch, fetchOffset, partition: partitionIndex }: PartitionRequest,
  ): PartitionResult | null {
    if (!isKafkaTopicName(topic) || partitionIndex < 0) return null;
    const partition = partitionName(topic, partitionIndex);
    const preferredReadReplica = this.#zone?.preferredReplica(partition) ?? null;
    if (preferredReadReplica !== null) {
      this.hasMore = true;
      return { ...emptyResult(partitionIndex, ERROR_CODES.NONE), preferredReadReplica };
    }
    const followed = this.#zone?.emptyFetchFrom(partition, {
      offset: fetchOffset,
      leaderEpoch: currentLeaderEpoch,
      ...this.#isolation,
    }) ?? null;
    if (followed === "cutOff") {
      // ⛔ Only an error makes a client leave its preferred replica.
      this.hasError = true;
      return emptyResult(partitionIndex, ERROR_CODES.NOT_LEADER_OR_FOLLOWER);
    }
    const isFollowed = followed !== null;
    const nothing = followed ??
      this.#call.broker.emptyFetchFrom(partition, fetchOffset, this.#isolation);
    if (nothing === null) return null;
    // Another epoch has to be checked.
    if (!isFollowed && currentLeaderEpoch >= 0 && currentLeaderEpoch !== nothing.leaderEpoch) {
      return null;
    }
    this.places.push({ partition, offset: fetchOffset, ...this.#isolation });
    const result = {
      partitionIndex,
      errorCode: ERROR_CODES.NONE,
      highWatermark: nothing.highWatermark ?? fetchOffset,
      lastStableOffset: Math.max(nothing.lastStableOffset ?? fetchOffset, nothing.startOffset ?? 0),
      logStartOffset: nothing.startOffset ?? -1,
      records: NO_RECORDS,
    };
    if (!this.#ask().isAnswered || isFollowed) {
      this.#unconfirmed.push({ partition, nothing, result, isFollowed });
    }
    return result;
  }

  async #readPartition(topic: string, partition: PartitionRequest): Promise<PartitionResult> {
    const { partition: partitionIndex } = partition;
    try {
      return {
        partitionIndex,
        ...await this.#find(readablePartitionOf(topic, partitionIndex), partition),
      };
    } catch (error) {
      this.hasError = true;
      return emptyResult(partitionIndex, codeOf(error, "read"));
    }
  }

  /** Returns `null` if there is no room now for a long batch. */
  async #readBatches(
    read: () => Promise<FetchedMessages>,
  ): Promise<FetchedMessages | "notYet" | null> {
    const { long } = this.#call;
    try {
      // ⛔ Who holds batches must not wait for the room of a long one: two clients could wait for each other.
      return this.bytes === 0 ? await long.read(read) : long.fitting(await read());
    } catch (error) {
      if (!(error instanceof WouldBlockError)) throw error;
      this.arrivals.add(error.arrival);
      return "notYet";
    }
  }

  /**
   * ⛔ A client gets messages of a leader epoch only when it knows the epoch, as in Kafka. librdkafka drops messages that it
   * has fetched and not handed out yet, if newer ones arrive while it asks where the epoch before ends.
   *
   * Sarama never asks that. It would wait for two seconds at each new segment before it looks for the epoch.
   */
  async #find(
    partition: string,
    request: PartitionRequest,
    { askedOffset, abortedReads } = { askedOffset: request.fetchOffset, abortedReads: 0 },
  ): Promise<Omit<PartitionResult, "partitionIndex">> {
    const { currentLeaderEpoch, fetchOffset: offset, partitionMaxBytes } = request;
    const { broker, client: { isSarama } } = this.#call;
    const check = checkEpoch(this.#call, partition, currentLeaderEpoch);
    if (check !== undefined) await check;
    const leftBytes = this.#limitBytes - this.bytes;
    // One batch always comes, also if it is longer than the limit. But not one from each partition.
    const isFull = leftBytes <= 0 && this.bytes > 0;
    const isOffsets = partition === INTERNAL_OFFSETS_TOPIC;
    const { bytes, count } = isOffsets ? OFFSETS_READ_MAX : NO_LIMITS;
    const bytesMin = offset - askedOffset >= LONG_GAP_OFFSETS ? GAP_READ_BYTES : 1;
    const maxBytes = Math.max(bytesMin, Math.min(partitionMaxBytes, leftBytes, bytes));
    // ⛔ Behind aborted batches it waits for the bucket. The next look would begin before them, and may never get further.
    const isNonBlocking = abortedReads === 0, isZoneLocal = this.#zone?.isLocal ?? false;
    const all = { offset, count, maxBytes, isNonBlocking, isZoneLocal, ...this.#isolation };
    const batches = isFull ? null : await this.#readBatches(() => broker.fetch(partition, all));
    const isSkipped = batches === null || batches === "notYet";
    const found = !isSkipped ? batches : await broker.fetch(partition, { ...all, count: 0 });
    const { firstOffset = offset, leaderEpoch = 0, release, startOffset = -1 } = found;
    const isUnknown = currentLeaderEpoch >= 0 && leaderEpoch > currentLeaderEpoch;
    if (found.count > 0 && isUnknown && !isSarama) {
      release?.();
      throw new NotLeaderError(`${partition} is in leader epoch ${leaderEpoch} now`);
    }
    // There may be messages in a partition that was skipped: the client mustn't take its place for the end.
    const end = Math.max(found.highWatermark ?? 0, isSkipped ? offset + 1 : offset);
    const { isUncommitted } = this.#isolation;
    const lastStableOffset = Math.max(
      found.lastStableOffset ?? end,
      startOffset,
      isSkipped && !isUncommitted ? offset + 1 : 0,
    );
    const visibleEnd = isUncommitted ? end : lastStableOffset;
    const stored = { bytes: found.bytes, firstOffset };
    const { aborted, isHidden, ...sent } = isOffsets
      ? offsetsRecordsOf(stored, { call: this.#call, leaderEpoch, offset })
      : kafkaRecordsOf(stored, leaderEpoch, { mayBePieces: this.#call.takesParts() });
    let { records } = sent;
    const next = Math.max(offset, firstOffset + found.count);
    // ⛔ Also at the stable end that this node knows: the leader may know a later one, and the marker before it.
    const isPassed = isHidden
      ? abortedReads < ABORTED_READS_MAX
      : records.length === 0 && offset < next && next < visibleEnd;
    if (isPassed) {
      // ⛔ A gap. The client would ask for the same offset again and again.
      release?.();
      return await this.#find(partition, { ...request, fetchOffset: next }, {
        askedOffset,
        abortedReads: abortedReads + 1,
      });
    }
    // The marker comes when the stable end moves. Until then the client stays where it is, and takes that for the end.
    const isHeldBack = !isUncommitted && abortedReads > 0 && records.length === 0 && !isSkipped;
    const { buffer } = found.bytes;
    const length = lengthOf(records);
    if (records[0]?.buffer === buffer) {
      const isLong = length >= OWN_BUFFER_BYTES_MIN;
      const mayKeep = (isLong || release === undefined) &&
        mayKeepBuffer({ buffer, length }, this.#reservedBytes);
      if (mayKeep) this.#reservedBytes -= buffer.byteLength;
      else records = [concatBytes(records)];
    }
    // ⛔ Copied records don't need what was read, and the client may never take them. Only the room of a long message stays.
    if (release !== undefined) {
      const isHeld = records[0]?.buffer === buffer || found.bytes.length > READ_BYTES_MAX;
      if (isHeld) this.#releases.push(release);
      else release();
    }
    this.bytes += length;
    this.hasMore ||= batches === null || (found.count > 0 && next < visibleEnd);
    if (batches !== "notYet") this.places.push({ partition, offset: next, isUncommitted });
    return {
      errorCode: ERROR_CODES.NONE,
      highWatermark: end,
      lastStableOffset: isHeldBack ? askedOffset : lastStableOffset,
      abortedTransactions: isUncommitted ? [] : aborted,
      logStartOffset: startOffset,
      records,
    };
  }
}
