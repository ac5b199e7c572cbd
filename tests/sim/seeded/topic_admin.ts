/**
 * Trims, deletes and recreates the topics of the simulated cluster.
 *
 * @module
 */

import {
  openSegmentOf,
  parsePartitionName,
  retentionIn,
  topicOfPartition,
} from "../../../server/metadata/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { PRODUCED_TOPIC } from "../../checkers/kafka_producers.ts";
import type { SeededRandom, SimClock, SimNetwork } from "../world/mod.ts";
import type { GroundTruth, TrimmedSegments } from "../checks/ground_truth.ts";
import { SimClient } from "../clients/client.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import type { KnownHighWatermarks } from "../checks/known_high_watermarks.ts";
import type { Shape } from "../shape.ts";
import type { Transcript } from "../transcript.ts";
import type { ReceivedResponse, SentRequest } from "../../../server/protocols/kafka/client/mod.ts";
import { ERROR_CODES } from "../../../wire/kafka_error_codes.ts";
import type { ApiName } from "../../../server/protocols/kafka/frames.ts";

const RETRY_MS = 100;
/** A node no longer executes a request that has been pending for this long, in milliseconds. */
const REQUEST_MS_MAX = 6000;

/** Dependencies of {@link TopicAdmin}. */
export interface TopicAdminDeps {
  clock: SimClock;
  network: SimNetwork;
  random: SeededRandom;
  shape: Shape;
  transcript: Transcript;
  hosts: readonly string[];
  groundTruth: GroundTruth;
  knownHighWatermarks: KnownHighWatermarks;
  onFailure: (message: string) => void;
}

/** Performs the topic operations of one simulation, one at a time. */
export class TopicAdmin {
  readonly #deps: TopicAdminDeps;
  /** The highest offset of any `DeleteRecords` request, by partition and topic epoch. */
  readonly #asked = new Map<string, number>();
  /** The wall clock at the start. If it has jumped since, the age of segments is not checked. */
  readonly #wallStartMs: number;
  #isRunning = true;
  #work: Promise<void> = Promise.resolve();
  /** The last time at which a request had an unknown outcome. */
  #noResponseMs = -Infinity;

  constructor(deps: TopicAdminDeps) {
    this.#deps = deps;
    this.#wallStartMs = deps.clock.wallMs() - Math.floor(deps.clock.nowMs());
  }

  /** Trims and recreates topics until `stop()` is called. */
  start(): void {
    this.#work = this.#run();
  }

  async #run(): Promise<void> {
    const { clock, random, shape } = this.#deps;
    const trims = random.fork("trims");
    const recreations = random.fork("remakes");
    const everyMs = shape.recreated?.everyMs ?? 0;
    let nextTrimMs = shape.trimEveryMs > 0 ? clock.nowMs() : Infinity;
    let nextRecreationMs = everyMs > 0 ? clock.nowMs() : Infinity;
    while (this.#isRunning && Math.min(nextTrimMs, nextRecreationMs) < Infinity) {
      if (nextTrimMs <= nextRecreationMs) {
        nextTrimMs = Math.max(nextTrimMs, clock.nowMs()) + trims.between(0, 2 * shape.trimEveryMs);
        await sleep(clock, Math.max(0, Math.min(nextTrimMs, nextRecreationMs) - clock.nowMs()));
        const topics = shape.kafkaProducers > 0 ? [...shape.topics, PRODUCED_TOPIC] : shape.topics;
        if (this.#isRunning) await this.#deleteSome(trims.pick(topics), trims);
      } else {
        nextRecreationMs = Math.max(nextRecreationMs, clock.nowMs()) +
          recreations.between(0, 2 * everyMs);
        await sleep(clock, Math.max(0, Math.min(nextTrimMs, nextRecreationMs) - clock.nowMs()));
        if (this.#isRunning) await this.recreate(shape.recreated!.topic, recreations);
      }
    }
  }

  stop(): void {
    this.#isRunning = false;
  }

  /** Waits until none of its requests can still take effect, and then creates all topics. */
  async settle(): Promise<void> {
    const { clock, shape } = this.#deps;
    await this.#work;
    const leftMs = this.#noResponseMs + REQUEST_MS_MAX - clock.nowMs();
    if (leftMs > 0) await sleep(clock, leftMs);
    for (const topic of shape.topics) await this.register(topic);
  }

  /**
   * Creates a topic, and retries until a node responds `OK`. `ownSettings` is for a topic that
   * isn't in the shape.
   */
  async register(topic: string, ownSettings = ""): Promise<void> {
    const { groundTruth, clock, shape } = this.#deps;
    const { topic: name, index } = parsePartitionName(topic);
    const settings = shape.settings[shape.topics.indexOf(topic)] ?? ownSettings;
    const isThere = () => groundTruth.state.partitions.has(topic);
    for (;;) {
      // This also creates the lower partitions. The topic may already have more.
      const isNamed = index > 0 && !isThere();
      const request = `REGISTER ${name} ${isNamed ? `partitions=${index + 1}` : settings}`.trim();
      // Until then, an earlier DELETE without a response may still execute after this request.
      const isLast = clock.nowMs() >= this.#noResponseMs + REQUEST_MS_MAX;
      const isDone = await this.#ask(request) === "OK";
      if (isDone && isThere()) return;
      if (isDone && isLast && (isNamed || index === 0)) {
        return this.#deps.onFailure(`${request} is OK, but ${topic} doesn't exist`);
      }
      // If this succeeds, an earlier DELETE executed first, and the topic has one partition again.
      if (!isDone || !isLast) await sleep(clock, RETRY_MS);
    }
  }

  /** Deletes a topic. Returns whether that succeeded. */
  async delete(topic: string): Promise<boolean> {
    const { groundTruth, knownHighWatermarks } = this.#deps;
    for (const partition of this.#deletedWith(topic)) knownHighWatermarks.markUnclear(partition);
    const before = groundTruth.state.partitions.get(topic);
    const topicNames = [topicOfPartition(topic)];
    const response = await this.#askAsKafka("DeleteTopics", 5, { topicNames, timeoutMs: 5000 });
    const errorCode = response?.responses[0]?.errorCode;
    if (errorCode !== 0 && errorCode !== ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION) {
      return this.#doubt();
    }
    const now = groundTruth.state.partitions.get(topic);
    if (before && now?.topicEpoch === before.topicEpoch) {
      this.#deps.onFailure(`${topic} is deleted, but still exists`);
    }
    return true;
  }

  /** Deletes and recreates a topic, through random nodes. */
  async recreate(topic: string, random: SeededRandom): Promise<void> {
    await this.delete(topic);
    await sleep(this.#deps.clock, random.pick([0, 0, random.between(0, 400)]));
    for (const partition of this.#deletedWith(topic)) await this.register(partition);
  }

  /** Returns all partitions of the same topic. */
  #deletedWith(topic: string): string[] {
    const name = topicOfPartition(topic);
    return this.#deps.shape.topics.filter((other) => topicOfPartition(other) === name);
  }

  /** Deletes records up to a random offset, which may be in the open segment. */
  async #deleteSome(topic: string, random: SeededRandom): Promise<void> {
    const sealed = this.endOfSealed(topic);
    if (sealed === null) return;
    const end = this.#deps.groundTruth.highWatermarkOf(topic);
    await this.deleteRecords(topic, random.pick([random.below(end + 1), sealed, end, -1]));
  }

  /** Returns the end offset of the last sealed segment, or `null` if the topic doesn't exist. */
  endOfSealed(topic: string): number | null {
    const known = this.#deps.groundTruth.state.partitions.get(topic);
    return known ? openSegmentOf(known).baseOffset : null;
  }

  /** Deletes the records before an offset. -1 means the high watermark. */
  async deleteRecords(partition: string, offset: number): Promise<void> {
    const known = this.#deps.groundTruth.state.partitions.get(partition);
    if (known === undefined) return;
    const key = `${partition} ${known.topicEpoch}`;
    this.#asked.set(key, offset < 0 ? Infinity : Math.max(this.#asked.get(key) ?? 0, offset));
    const { index: partitionIndex, topic: name } = parsePartitionName(partition);
    const topics = [{ name, partitions: [{ partitionIndex, offset }] }];
    const response = await this.#askAsKafka("DeleteRecords", 2, { timeoutMs: 5000, topics });
    const { errorCode, lowWatermark } = response?.topics[0]?.partitions[0] ??
      { errorCode: null, lowWatermark: null };
    if (errorCode !== 0) this.#doubt();
    else if (lowWatermark! < offset) {
      this.#deps.onFailure(
        `DeleteRecords ${offset} is done, but the topic begins at ${lowWatermark}`,
      );
    }
  }

  /** A segment may only be trimmed by `DeleteRecords` or by the topic's retention. */
  onTrim({ topic, firstOffset, removed }: TrimmedSegments): void {
    const asked = this.#asked.get(`${topic.name} ${topic.topicEpoch}`) ?? 0;
    if (firstOffset <= asked) return;
    const broken = this.#brokenPromise({ topic, firstOffset, removed });
    if (broken !== null) {
      this.#deps.onFailure(`${topic.name} was trimmed to ${firstOffset}, but ${broken}`);
    }
  }

  #brokenPromise({ topic, firstOffset, removed }: TrimmedSegments): string | null {
    const { bytes, entries, ms } = retentionIn(topic.topic.settings);
    if (bytes === null && entries === null && ms === null) return "no client asked for that";
    const open = openSegmentOf(topic);
    const segment = this.#deps.groundTruth.segment(topic.name, open.number);
    const appended = segment?.records.filter((record) => record > 0).length ?? 0;
    const left = open.baseOffset + appended - firstOffset;
    // One exceeded limit is enough. The ground truth has no sizes, so a size limit justifies any
    // trim.
    if (bytes !== null || left >= (entries ?? Infinity)) return null;
    if (ms === null) return `keeps ${left} entries instead of ${entries}`;
    const { clock } = this.#deps;
    if (clock.wallMs() - Math.floor(clock.nowMs()) !== this.#wallStartMs) return null;
    // Clock skew can make a segment's timestamp slightly late. But all later segments were sealed
    // after it.
    const newest = removed.at(-1)!;
    const behind = topic.segments.filter(({ number }) => number > newest.number);
    const stamps = [newest, ...behind].map(({ sealedMs }) => sealedMs || Infinity);
    const ageMs = clock.wallMs() - Math.min(...stamps);
    return ageMs >= ms ? null : `segment ${newest.number} was sealed ${ageMs} ms ago, not ${ms}`;
  }

  /** Records that the outcome of a request is unknown. */
  #doubt(): false {
    this.#noResponseMs = this.#deps.clock.nowMs();
    return false;
  }

  /** Sends a Kafka request to a random node. Returns `null` if there is no response. */
  async #askAsKafka<N extends ApiName>(
    api: N,
    version: number,
    body: SentRequest<N>,
  ): Promise<ReceivedResponse<N> | null> {
    const { hosts, random, transcript } = this.#deps;
    const host = random.pick(hosts);
    let response: ReceivedResponse<N> | null = null;
    try {
      const client = await SimKafkaClient.connect(this.#deps, "topicAdmin", host);
      response = await client.ask(api, version, body).finally(() => client.close());
    } catch {
      // The node has died, or the request timed out.
    }
    transcript.add(
      "topicAdmin",
      `${api} ${JSON.stringify(body)} at ${host} → ${JSON.stringify(response)}`,
    );
    return response;
  }

  async #ask(request: string): Promise<string> {
    const { clock, hosts, network, random, transcript } = this.#deps;
    const host = random.pick(hosts);
    let response: string;
    try {
      const client = await SimClient.connect({ clock, network }, "topicAdmin", host);
      try {
        response = await client.ask((out) => out.addTextFrame(request));
      } catch {
        response = "(closed)";
        this.#noResponseMs = clock.nowMs();
      }
      client.close();
    } catch {
      response = "(not connected)";
    }
    if (response.startsWith("ERR ")) this.#noResponseMs = clock.nowMs();
    transcript.add("topicAdmin", `${request} at ${host} → ${response}`);
    return response;
  }
}
