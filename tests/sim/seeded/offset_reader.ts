/**
 * Kafka consumers without a group. They tail a topic, sometimes seek back, and reset their offset
 * if it is out of range. They fetch from random nodes, and send the leader epoch on every other
 * connection.
 *
 * @module
 */

import { batchesIn } from "../../../server/records/mod.ts";
import type { ErrorName } from "../../../server/protocols/kafka/codec/mod.ts";
import { sleep } from "../../../world/mod.ts";
import type { SeededRandom, SimClock } from "../world/mod.ts";
import type { Fetched, FetchOptions } from "../clients/fetched.ts";
import type { PartitionEpoch, SimKafkaClient } from "../clients/kafka_client.ts";
import type { KnownHighWatermarks } from "../checks/known_high_watermarks.ts";
import type { Shape } from "../shape.ts";
import type { ObservedFetch } from "../checks/topic_history.ts";
import type { Transcript } from "../transcript.ts";

/** Maximum number of requests per connection. */
const REQUESTS_MAX = 40;
/** Maximum backoff after an error, in milliseconds. */
const ERROR_PAUSE_MS = 150;
/** Errors for a consumer that sends a leader epoch from stale metadata. */
const STALE_METADATA: ReadonlySet<string> = new Set<ErrorName>([
  "NOT_LEADER_OR_FOLLOWER",
  "FENCED_LEADER_EPOCH",
  "UNKNOWN_LEADER_EPOCH",
]);

/** Dependencies of {@link OffsetReader}. */
export interface OffsetReaderDeps {
  clock: SimClock;
  shape: Shape;
  transcript: Transcript;
  knownHighWatermarks: KnownHighWatermarks;
  topicEpochAt: (host: string, topic: string) => number;
  /** Whether the node on that host has started and is not stopping. */
  isUp: (host: string) => boolean;
  isReading: () => boolean;
  onFailure: (message: string) => void;
}

/** The lists in which a consumer records its results. */
export interface ConsumerRecords {
  readonly seen: ObservedFetch[];
  checkError: (request: string, response: string) => void;
}

/** One Fetch request. */
export interface FetchRequest {
  readonly topic: string;
  readonly reader: string;
  readonly offset: number;
  readonly options: FetchOptions;
  /** The topic id that `options.leaderEpoch` belongs to. */
  readonly topicId?: string | undefined;
}

/** One consumer. It keeps its positions across connections. */
export class OffsetReader {
  readonly #deps: OffsetReaderDeps;
  readonly #notes: ConsumerRecords;
  /** The next offset by topic name. */
  readonly #positions = new Map<string, number>();
  #connections = 0;

  constructor(deps: OffsetReaderDeps, notes: ConsumerRecords) {
    this.#deps = deps;
    this.#notes = notes;
  }

  /**
   * Reads from one topic until the connection closes or a random number of requests has been sent.
   */
  async read(
    client: SimKafkaClient,
    { random, reader, thinkMsMax }: { reader: string; random: SeededRandom; thinkMsMax: number },
  ): Promise<void> {
    const { clock, isReading, shape } = this.#deps;
    const topic = random.pick(shape.topics);
    const sendsEpoch = this.#connections++ % 2 === 0;
    let epoch: PartitionEpoch | null = null;
    for (let left = random.below(REQUESTS_MAX); left >= 0 && isReading(); left--) {
      if (sendsEpoch) epoch ??= await client.epochOf(topic);
      const position = this.#positions.get(topic) ?? 0;
      const isBack = random.chance(0.15);
      const offset = isBack ? random.below(position + 1) : position;
      const options = {
        waitMs: random.pick([0, 0, 50, 400, 3000]),
        maxBytes: random.pick([1, 1 + random.below(1000), 1e6, 1e6]),
        isReadCommitted: random.chance(0.5),
        leaderEpoch: epoch?.leaderEpoch ?? -1,
      };
      const request: FetchRequest = { topic, reader, offset, options, topicId: epoch?.topicId };
      const fetched = await this.fetch(client, request);
      if (fetched === null) return await sleep(clock, random.between(0, ERROR_PAUSE_MS));
      const { errorCode, nextOffset, status } = fetched;
      if (status === "OFFSET_OUT_OF_RANGE") await this.#reset(client, { topic, random });
      if (status === "records" && !isBack) this.#positions.set(topic, nextOffset);
      const isStale = epoch !== null && STALE_METADATA.has(status);
      if (errorCode !== 0) epoch = null;
      const pauseMsMax = errorCode === 0 || isStale
        ? thinkMsMax
        : Math.max(thinkMsMax, ERROR_PAUSE_MS);
      await sleep(clock, random.between(0, pauseMsMax));
    }
  }

  /**
   * Sends one Fetch request and checks the response. Returns `null` if the connection has closed.
   */
  async fetch(client: SimKafkaClient, request: FetchRequest): Promise<Fetched | null> {
    const { topicEpochAt, isUp, knownHighWatermarks, onFailure, transcript } = this.#deps;
    const { offset, options, reader, topic, topicId = "" } = request;
    const topicEpochMin = topicEpochAt(client.host, topic);
    const knownHighWatermark = knownHighWatermarks.endOf(topic);
    const wasUp = isUp(client.host);
    const fetched = await client.fetch(topic, offset, options).catch(() => null);
    const what = `Fetch ${topic} ${offset} ${JSON.stringify(options)} at ${client.host}`;
    transcript.add(reader, `${what} → ${fetched?.status ?? "(closed)"} ${fetched?.nextOffset}`);
    if (fetched === null) return null;
    const { errorCode, status, values } = fetched;
    // Earlier observations of a topic don't apply after it is deleted.
    const isKnown = knownHighWatermark > 0 && !knownHighWatermarks.isUnclear(topic);
    if (status === "records") {
      this.#checkRecords(what, request, fetched);
      this.#notes.seen.push({ topic, topicId, reader, topicEpochMin, offset, values });
      knownHighWatermarks.note(topic, fetched.nextOffset);
    } else if (status === "end") {
      if (isKnown && offset < knownHighWatermark) {
        onFailure(`${what} is at the end, but the topic ends at ${knownHighWatermark}`);
      }
    } else if (status === "OFFSET_OUT_OF_RANGE") {
      if (isKnown && offset >= knownHighWatermarks.firstOf(topic) && offset <= knownHighWatermark) {
        onFailure(`${what} is out of range, but the topic ends at ${knownHighWatermark}`);
      }
    } else if (errorCode !== 0 && wasUp && isUp(client.host)) {
      const isStale = topicId !== "" && STALE_METADATA.has(status);
      if (!isStale) this.#notes.checkError(what, `ERR ${status}`);
    }
    return fetched;
  }

  #checkRecords(what: string, { offset, options, topic }: FetchRequest, fetched: Fetched): void {
    const { knownHighWatermarks, onFailure } = this.#deps;
    const { highWatermark, messages, nextOffset, records } = fetched;
    const isDense = messages.every(([at], index) => at === offset + index);
    if (messages.length === 0 || !isDense || nextOffset !== offset + messages.length) {
      onFailure(`${what} returned the offsets [${messages.map(([at]) => at)}]`);
    }
    // Only the first batch may exceed the limit.
    if (records!.length > (options.maxBytes ?? Infinity) && [...batchesIn(records!)].length > 1) {
      onFailure(`${what} returned ${records!.length} bytes`);
    }
    if (nextOffset > highWatermark) {
      onFailure(`${what} returned entries beyond its high watermark ${highWatermark}`);
    }
    const committed = knownHighWatermarks.highWatermarkOf(topic);
    if (!knownHighWatermarks.isUnclear(topic) && nextOffset > committed) {
      onFailure(
        `${what} returned entries that are not committed: only those before ${committed} are`,
      );
    }
  }

  /**
   * Requests the earliest and the latest offset, and checks the responses. Returns `null` on an
   * error.
   */
  async offsets(
    client: SimKafkaClient,
    topic: string,
  ): Promise<{ first: number; next: number } | null> {
    const { knownHighWatermarks, onFailure, transcript } = this.#deps;
    const knownHighWatermark = knownHighWatermarks.endOf(topic);
    const offsets = await client.offsets(topic).catch(() => "(closed)");
    const what = `ListOffsets ${topic} at ${client.host} → ${JSON.stringify(offsets)}`;
    transcript.add("offsets", what);
    if (typeof offsets === "string") return null;
    const [first, next] = offsets;
    const knownFirst = knownHighWatermarks.firstOf(topic);
    const isRight = first <= next && next >= knownHighWatermark && first <= knownFirst;
    if (!isRight && !knownHighWatermarks.isUnclear(topic)) {
      onFailure(`${what}, but the topic goes from ${knownFirst} to ${knownHighWatermark}`);
    }
    return { first, next };
  }

  async #reset(
    client: SimKafkaClient,
    { topic, random }: { topic: string; random: SeededRandom },
  ): Promise<void> {
    const offsets = await this.offsets(client, topic);
    if (offsets === null) return;
    const { first, next } = offsets;
    // The two offsets may be from different topic epochs.
    const skipped = random.chance(0.5) ? 0 : random.below(Math.max(0, next - first) + 1);
    this.#positions.set(topic, first + skipped);
  }
}
