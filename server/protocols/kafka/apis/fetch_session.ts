/**
 * Fetch sessions (KIP-227). An incremental request lists only the partitions whose position has
 * changed, and its response only those with records, an error or new offsets. A partition that the
 * client has read to its end is *parked*: fetches skip it until it changes, apart from spot checks
 * that detect a lost leadership (rules FS1 to FS4 in docs/internals/architecture.md).
 *
 * @module
 */

import { type Clock, Link, LinkedList } from "../../../../world/mod.ts";
import type { Access } from "../../../auth/mod.ts";
import type { Broker } from "../../../broker/mod.ts";
import { partitionName } from "../../../metadata/mod.ts";
import { type DataWait, type DataWaitTarget, idleAtLeader } from "../../../controller/mod.ts";
import type { AcceptedClient } from "../../mod.ts";
import { ERROR_CODES, lengthOf } from "../codec/mod.ts";
import {
  type FetchRequest,
  type PartitionRequest,
  type PartitionResult,
  positionOf,
  type TopicRequest,
  type TopicResult,
  WAIT_MS_MAX,
} from "./fetch_schema.ts";
import { isKafkaTopicName } from "./names.ts";

/**
 * Estimated memory of a partition or topic in a session, including its wait and its result, in
 * bytes.
 */
const SESSION_ENTRY_BYTES = 1024;
/**
 * Maximum number of partitions and topics in a session or a request. They are handled without
 * yielding.
 */
const ENTRIES_MAX = 20_000;
/**
 * Maximum number of partitions that one response parks. It also spreads their rechecks over time.
 */
const PARKS_PER_RESPONSE_MAX = 256;
/**
 * Interval at which a parked partition is read anyway, in milliseconds. A new log start offset
 * wakes no wait.
 */
export const RECHECK_MS = 5000;
/**
 * Usage of the `connections` pool above which sessions are evicted, to leave room for buffers and
 * long polls.
 */
const POOL_USAGE_MAX = 2 / 3;
const EPOCH_MAX = 0x7fff_ffff;

/** The part of a request's context that a session uses. */
export interface SessionCall extends Pick<Access, "may" | "mustLogIn"> {
  readonly broker: Pick<Broker, "emptyFetchFrom" | "waitForData">;
  readonly clock: Pick<Clock, "nowMs">;
}

/**
 * A partition in a session. Requests update it in place, so that they leave no garbage in the old
 * generation.
 */
class Entry implements PartitionRequest {
  readonly link: Link<Entry> = new Link(this);
  readonly name: string;
  currentLeaderEpoch = -1;
  fetchOffset = 0;
  partitionMaxBytes = 0;
  /**
   * The offsets that the client last received. `highWatermark` is -1 if the next result must be
   * sent.
   */
  highWatermark = -1;
  lastStableOffset = 0;
  logStartOffset = 0;
  /**
   * Reports all new data in the open segment. It continues while the entry is active, for the next
   * time.
   */
  wait: DataWait | null = null;
  parkedMs = 0;

  constructor(readonly topic: string, readonly partition: number) {
    this.name = partitionName(topic, partition);
  }

  get isBehind(): boolean {
    return this.fetchOffset < Math.min(this.highWatermark, this.lastStableOffset);
  }

  /** Records a result, and returns whether its offsets are news to the client. */
  report(result: PartitionResult): boolean {
    const isChanged = this.highWatermark !== result.highWatermark ||
      this.lastStableOffset !== result.lastStableOffset ||
      this.logStartOffset !== result.logStartOffset;
    this.highWatermark = result.highWatermark;
    this.lastStableOffset = result.lastStableOffset;
    this.logStartOffset = result.logStartOffset;
    return isChanged;
  }
}

/**
 * The partitions of one consumer. Each is either active, so that every round reads it, or parked
 * until it changes.
 */
export class FetchSession {
  /** The epoch that the next request must carry. */
  epoch = 1;
  /** Resolves when a partition is unparked after the last call of {@link activeTopics}. */
  changed: Promise<void> = Promise.resolve();
  #onChanged = () => {};
  readonly #byTopic: Map<string, Map<number, Entry>> = new Map();
  /** In the order in which they are read. */
  readonly #active: LinkedList<Entry> = new LinkedList();
  /** Oldest first. */
  readonly #parked: LinkedList<Entry> = new LinkedList();
  #isolationLevel = 0;
  readonly #guard: AcceptedClient["guard"];

  constructor(readonly id: number, guard: AcceptedClient["guard"]) {
    this.#guard = guard;
  }

  /** Number of partitions and topics. */
  get size(): number {
    return this.#active.size + this.#parked.size + this.#byTopic.size;
  }

  /** Applies the changes of a request, and unparks the partitions that it must check. */
  update(request: FetchRequest, call: SessionCall): void {
    const { clock, may } = call;
    for (const { partitions, topic } of request.topics) {
      for (const partition of partitions) {
        const entry = this.#put(topic, partition);
        if (entry.wait !== null) this.#maybePark(entry, { call, request });
      }
    }
    for (const { partitions, topic } of request.forgottenTopicsData) {
      for (const index of partitions) this.#forget(topic, index);
    }
    // ⛔ FS3.
    const isAuthorized = this.#byTopic.keys().every((topic) => may("read", "topic", topic));
    if (!isAuthorized || request.isolationLevel !== this.#isolationLevel) this.unparkAll();
    this.#isolationLevel = request.isolationLevel;
    // FS4. At least one partition is checked.
    while (true) {
      const oldest = this.#parked.first;
      if (oldest === null) break;
      this.#active.append(oldest);
      if (clock.nowMs() - oldest.value.parkedMs < RECHECK_MS) break;
    }
  }

  /** Returns the partitions that a round must read. */
  activeTopics(): TopicRequest[] {
    this.changed = new Promise((resolve) => this.#onChanged = resolve);
    const topics: { topic: string; partitions: PartitionRequest[] }[] = [];
    for (const entry of this.#active.toArray()) {
      const { topic } = entry;
      if (topics.at(-1)?.topic !== topic) topics.push({ topic, partitions: [] });
      topics.at(-1)!.partitions.push(entry);
    }
    return topics;
  }

  /** Returns the results that the client doesn't have yet, and parks the idle partitions. */
  respond(
    results: readonly TopicResult[],
    request: FetchRequest,
    call: SessionCall,
  ): TopicResult[] {
    // Some clients open a session with each request, and never use it.
    const parkedMax = request.sessionEpoch > 0 ? this.#parked.size + PARKS_PER_RESPONSE_MAX : 0;
    let hasError = false;
    const isNews = (topic: string, result: PartitionResult) => {
      const entry = this.#byTopic.get(topic)!.get(result.partitionIndex)!;
      const isChanged = entry.report(result);
      hasError ||= result.errorCode !== ERROR_CODES.NONE;
      if (!isEmpty(result)) {
        // Read it last next time, so that a full response starves no partition.
        this.#active.append(entry.link);
        return true;
      }
      if (this.#parked.size < parkedMax) this.#maybePark(entry, { call, request });
      return isChanged;
    };
    const changed = results.map(({ partitions, topic }) => (
      { topic, partitions: partitions.filter((result) => isNews(topic, result)) }
    ));
    // FS4. The cause, such as a lost lease, may affect the parked partitions too.
    if (hasError) this.unparkAll();
    return changed.filter(({ partitions }) => partitions.length > 0);
  }

  /** Ends all waits. */
  unparkAll(): void {
    for (const entries of this.#byTopic.values()) {
      for (const entry of entries.values()) this.#endWait(entry);
    }
  }

  #put(topic: string, request: PartitionRequest): Entry {
    const entries = this.#byTopic.getOrInsertComputed(topic, () => new Map());
    let entry = entries.get(request.partition);
    if (entry === undefined) {
      entry = new Entry(topic, request.partition);
      entries.set(request.partition, entry);
    }
    entry.currentLeaderEpoch = request.currentLeaderEpoch;
    entry.fetchOffset = request.fetchOffset;
    entry.partitionMaxBytes = request.partitionMaxBytes;
    this.#active.append(entry.link);
    return entry;
  }

  #forget(topic: string, index: number): void {
    const entries = this.#byTopic.get(topic);
    const entry = entries?.get(index);
    if (entries === undefined || entry === undefined) return;
    this.#endWait(entry);
    entry.link.remove();
    entries.delete(index);
    if (entries.size === 0) this.#byTopic.delete(topic);
  }

  /** FS1. No `await` may separate the check from the start of the wait. */
  #maybePark(entry: Entry, { call, request }: { call: SessionCall; request: FetchRequest }): void {
    const position = positionOf(entry.name, entry, request);
    const idle = idleAtLeader(call.broker, position);
    if (idle?.highWatermark !== entry.highWatermark) return;
    if ((idle.startOffset ?? -1) !== entry.logStartOffset) return;
    this.#parked.append(entry.link);
    entry.parkedMs = call.clock.nowMs();
    entry.wait ??= this.#startWait(entry, { broker: call.broker, position });
  }

  #startWait(
    entry: Entry,
    { broker, position }: { broker: SessionCall["broker"]; position: DataWaitTarget },
  ): DataWait {
    const wait = broker.waitForData([position], RECHECK_MS + WAIT_MS_MAX, {
      onReadiness: (_, readiness) => readiness !== "idle" && this.#unpark(entry),
    });
    this.#guard.detach(wait.done.then(() => entry.wait === wait && this.#endWait(entry)));
    return wait;
  }

  #endWait(entry: Entry): void {
    entry.wait?.cancel();
    entry.wait = null;
    this.#unpark(entry);
  }

  #unpark({ link }: Entry): void {
    if (link.list !== this.#parked) return;
    this.#active.append(link);
    this.#onChanged();
  }
}

function isEmpty({ errorCode, preferredReadReplica, records }: PartitionResult): boolean {
  return errorCode === ERROR_CODES.NONE && preferredReadReplica === undefined &&
    lengthOf(records) === 0;
}

/** Owns the fetch session of one connection. No other connection can use or close it. */
export class FetchSessionSlot {
  /** The memory that is charged to the user, in bytes. */
  sizeBytes = 0;
  readonly #client: AcceptedClient;
  /** The user who opened the session. */
  #user = "";
  #session: FetchSession | null = null;
  #lastId = 0;
  /**
   * Whether this connection gets no more fetch sessions, because a request had a wrong session
   * epoch. After a failover, @platformatic/kafka runs two fetch loops that share one session. They
   * would invalidate each other's epoch in every new session, until one has no retries left.
   */
  #isDisabled = false;

  constructor(client: AcceptedClient) {
    this.#client = client;
  }

  /**
   * Opens, updates or closes the connection's fetch session, as the request asks. Returns the
   * session, `null` for a fetch without one, or an error code. A session with too many partitions
   * is closed, and its client continues with full fetches. A full fetch is recognized by an epoch
   * of 0 or less, whatever its session id, because kafka-go sends the id -1.
   */
  resolve(request: FetchRequest, call: SessionCall): FetchSession | number | null {
    const { sessionEpoch: epoch, sessionId: id } = request;
    const user = this.#client.connection.user ?? "";
    if (user !== this.#user) this.close();
    this.#user = user;
    if (epoch <= 0) {
      if (this.#isDisabled) return null;
      if (epoch === 0 || id === this.#session?.id) this.close();
      // Only the small frame limit bounds the cost of an unauthenticated client. A session would
      // bypass it.
      if (epoch < 0 || call.mustLogIn) return null;
      this.#lastId = this.#lastId % EPOCH_MAX + 1;
      this.#session = new FetchSession(this.#lastId, this.#client.guard);
      return this.#update(this.#session, request, call);
    }
    if (id !== this.#session?.id) return ERROR_CODES.FETCH_SESSION_ID_NOT_FOUND;
    // ⛔ FS2.
    if (epoch !== this.#session.epoch) {
      this.#isDisabled = true;
      this.close();
      return ERROR_CODES.INVALID_FETCH_SESSION_EPOCH;
    }
    this.#session.epoch = epoch % EPOCH_MAX + 1;
    return this.#update(this.#session, request, call) ?? ERROR_CODES.FETCH_SESSION_ID_NOT_FOUND;
  }

  close(): void {
    this.#session?.unparkAll();
    this.#session = null;
    this.#charge(0);
  }

  #update(session: FetchSession, request: FetchRequest, call: SessionCall): FetchSession | null {
    const sizeMax = Math.min(ENTRIES_MAX, this.#bytesMax() / SESSION_ENTRY_BYTES);
    const listed = request.topics.reduce((sum, { partitions }) => sum + partitions.length, 0);
    // A valid name is short, and names no internal topic.
    const fits = listed <= sizeMax && request.topics.every(({ topic }) => isKafkaTopicName(topic));
    if (fits) session.update(request, call);
    if (fits && session.size <= sizeMax) this.#charge(session.size * SESSION_ENTRY_BYTES);
    else this.close();
    return this.#session;
  }

  #bytesMax(): number {
    const { fetchSessions, memory } = this.#client.budgets;
    const pool = memory.pool("connections");
    if (pool.usedBytes > POOL_USAGE_MAX * pool.capacityBytes) return 0;
    return this.sizeBytes + Math.max(0, fetchSessions.capacityFor(this.#user));
  }

  #charge(bytes: number): void {
    this.#client.budgets.fetchSessions.add(this.#user, bytes - this.sizeBytes);
    this.sizeBytes = bytes;
  }
}
