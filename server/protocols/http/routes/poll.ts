/**
 * The long poll for many partitions of a topic. It reads only the partitions that
 * `Broker.waitForData` reports, so an idle partition costs no read, and an unavailable leader
 * delays no other partition.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import {
  encodePollResponse,
  POLL_PARTITIONS_MAX,
  type PolledBatches,
  type PollResponse,
} from "../../../../wire/mod.ts";
import { concatBytes } from "../../../../world/bytes.ts";
import { BufferedResponse } from "../common/exchange.ts";
import { BYTES_TYPE } from "../common/request_body.ts";
import { type Clock, sleep, untilAborted } from "../../../../world/mod.ts";
import { errorCodeOf, READ_BYTES_MAX } from "../../../common/mod.ts";
import { partitionName } from "../../../metadata/mod.ts";
import type { DataWait, Readiness } from "../../../controller/mod.ts";
import { type MemoryGate, PARTITION_STATE_BYTES, REQUEST_CLASSES } from "../../mod.ts";
import { readBatches, WAIT_MS_MAX } from "./batches.ts";
import { httpCodeOf, STATUSES } from "../common/problems.ts";
import { BINARY_CONTENT, type Route, route, type RouteCall } from "../common/routes.ts";
import { integer, only, PARTITION_MAX, TopicPath } from "../common/schemas.ts";

/** Time after which a read is abandoned. The poll then ends, so at most one read outlives it. */
const READ_MS_MAX = 250;
/** Time after the first result in which further reads may start. */
const COLLECT_MS_MAX = 50;
/** Maximum remaining wait once a partition is unavailable. The client may then try another node. */
const UNAVAILABLE_WAIT_MS_MAX = 1000;
/**
 * Minimum interval between two waits of a poll. Each metadata change of a partition ends the wait.
 */
const PAUSE_MS = 10;
/** Each part of a large response is one write, so more parts than this are joined. */
const PARTS_MAX = 8;

/**
 * A list of integers. One check covers all items, because a tail sends the list again after each
 * response.
 */
function integers(max: number) {
  const isValid = (list: unknown) =>
    Array.isArray(list) && list.length > 0 && list.length <= POLL_PARTITIONS_MAX &&
    list.every((item) => Number.isInteger(item) && item >= 0 && item <= max);
  const error = `expected 1 to ${POLL_PARTITIONS_MAX} integers from 0 to ${max}`;
  return z.custom<number[]>(isValid, error).openapi({
    type: "array",
    items: { type: "integer", minimum: 0, maximum: max },
    minItems: 1,
    maxItems: POLL_PARTITIONS_MAX,
  });
}

const PollRequest = only({
  topicId: z.string().max(36).optional().describe("Expected topic id. A mismatch returns 410"),
  partitions: integers(PARTITION_MAX).describe("The partitions, in the order of their priority"),
  offsets: integers(Number.MAX_SAFE_INTEGER).describe("The fetch offset of each partition"),
}).refine(
  ({ offsets, partitions }) => offsets.length === partitions.length,
  "expected one offset for each partition",
).refine(
  ({ partitions }) => new Set(partitions).size === partitions.length,
  "expected each partition only once",
).openapi("PollRequest");
type PollOptions = z.infer<typeof PollRequest> & {
  topic: string;
  maxBytes: number;
  waitMs: number;
};

/** Waits for record batches in many partitions. */
export const POLL_ROUTE: Route = route("POST /v1/topics/{topic}/poll", {
  id: "poll",
  summary: "Poll many partitions",
  isUnstable: true,
  description: "Waits until any of the partitions has committed messages, and returns them as " +
    "decompressed Kafka record batches. The last batch may exceed `maxBytes`. " +
    "An empty response does not prove that the offsets are at the end.",
  params: TopicPath,
  query: z.object({
    maxBytes: integer(1, READ_BYTES_MAX).default(READ_BYTES_MAX),
    waitMs: integer(1, WAIT_MS_MAX).default(5000).describe("Maximum time to wait for a message"),
  }),
  json: PollRequest,
  response: {
    status: 200,
    description: "A 4-byte big-endian length, a JSON index of that length, and the record batches",
    content: BINARY_CONTENT,
  },
}, async (call) => {
  const { json, params, query, session } = call;
  await session.memoryGate.begin({
    bytes: PARTITION_STATE_BYTES * json.partitions.length,
    mayGrow: true,
    trafficClass: REQUEST_CLASSES.consumer,
  });
  const parts = encodePollResponse(await new Poll(call, { ...json, ...params, ...query }).run());
  const headers = { "content-type": BYTES_TYPE };
  return new BufferedResponse(parts.length > PARTS_MAX ? concatBytes(parts) : parts, { headers });
});

/**
 * Owns the state of one request. It reads one partition at a time, so that one reservation covers
 * all reads.
 */
class Poll {
  readonly #call: RouteCall;
  readonly #options: PollOptions;
  readonly #clock: Clock;
  readonly #memory: MemoryGate;
  /** The readiness of each partition, in request order. A read resets it to `idle`. */
  readonly #readiness: Readiness[];
  readonly #found: Map<number, PolledBatches> = new Map();
  readonly #trimmed: PollResponse["trimmed"] = [];
  readonly #unavailable: Set<number> = new Set();
  /** Partitions whose position has advanced. They are not read again. */
  readonly #served: Set<number> = new Set();
  #slow: number | null = null;
  #topicId: string | null;
  #lengthBytes = 0;
  #deadlineMs: number;
  #isComplete = false;
  #wake = (): void => {};

  constructor(call: RouteCall, options: PollOptions) {
    this.#call = call;
    this.#options = options;
    this.#clock = call.session.client.clock;
    this.#memory = call.session.memoryGate;
    this.#readiness = options.partitions.map(() => "idle");
    this.#topicId = options.topicId ?? null;
    this.#deadlineMs = this.#clock.nowMs() + options.waitMs;
  }

  async run(): Promise<PollResponse> {
    const { session: { client }, stopSignals } = this.#call;
    const reading = this.#readUntilComplete();
    client.guard.detach(untilAborted(stopSignals, reading).then(() => this.#complete()));
    await reading;
    return {
      partitionCount: client.budgets.partitionCount(this.#options.topic),
      partitions: [...this.#found.values()],
      trimmed: this.#trimmed,
      unavailable: [...this.#unavailable],
      slow: this.#slow,
    };
  }

  async #readUntilComplete(): Promise<void> {
    for (let rounds = 0; !this.#isComplete; rounds++) {
      if (rounds > 1) await sleep(this.#clock, PAUSE_MS);
      const wait = await this.#startWait();
      await this.#readDuring(wait).finally(() => wait.cancel());
    }
  }

  async #startWait(): Promise<DataWait> {
    const { broker } = this.#call;
    const { offsets, partitions, topic, waitMs } = this.#options;
    // ⛔ `waitForData` reports no errors. So first make an empty read of the highest partition,
    // which throws for a missing ACL, a missing partition or a wrong topic id. Keep the topic id
    // for later reads, so that the offsets don't apply to a recreated topic of the same name.
    this.#topicId = (await this.#localOffsets(Math.max(...partitions))).topicId!;
    const names = await broker.partitions.allOf(topic);
    const targets = partitions.map((partition, i) => (
      { partition: names[partition] ?? partitionName(topic, partition), offset: offsets[i]! }
    ));
    return broker.waitForData(targets, waitMs, { onReadiness: this.#onReadiness });
  }

  readonly #onReadiness = (index: number, readiness: Readiness): void => {
    const partition = this.#options.partitions[index]!;
    if (this.#served.has(partition)) return;
    this.#readiness[index] = readiness;
    if (readiness === "unavailable") this.#markUnavailable(partition);
    else this.#unavailable.delete(partition);
    this.#wake();
  };

  /** Reads partitions as they become ready, until the poll is complete or the wait ends. */
  async #readDuring(wait: DataWait): Promise<void> {
    const { budgets: { scheduler }, guard } = this.#call.session.client;
    let hasEnded = false;
    let steps = 0;
    guard.detach(wait.done.then(() => {
      hasEnded = true;
      this.#wake();
    }));
    while (!this.#isComplete) {
      let index = this.#readiness.indexOf("readable");
      if (index < 0 && this.#served.size > 0) return this.#complete();
      // A replica may have messages of a partition without a leader. Try these last, because the
      // read may block.
      if (index < 0) index = this.#readiness.indexOf("unavailable");
      if (index >= 0) {
        if (steps++ > 0 && scheduler.isTimeUp) await scheduler.nextAfter(steps);
        await this.#readOrAbandon(index);
      } else if (!hasEnded) await this.#untilWoken();
      if (this.#clock.nowMs() >= this.#deadlineMs) this.#complete();
      if (index < 0 && hasEnded) return;
    }
  }

  async #untilWoken(): Promise<void> {
    const leftMs = Math.max(0, this.#deadlineMs - this.#clock.nowMs());
    // The poll never resumes, because its reads add no state per partition.
    if (!this.#memory.suspend(leftMs)) return this.#complete();
    const timer = this.#clock.after(leftMs, () => this.#complete());
    await new Promise<void>((resolve) => this.#wake = resolve);
    timer.cancel();
  }

  async #readOrAbandon(index: number): Promise<void> {
    const { offsets, partitions } = this.#options;
    const partition = partitions[index]!;
    const offset = offsets[index]!;
    this.#readiness[index] = "idle";
    const { promise, reject, resolve } = Promise.withResolvers<void>();
    const timer = partitions.length === 1 ? null : this.#clock.after(READ_MS_MAX, () => {
      if (!this.#unavailable.has(partition)) this.#slow = partition;
      resolve(this.#complete());
    });
    const reading = this.#read(partition, offset)
      .catch((error) => this.#handleError(error, { offset, partition }));
    this.#call.session.client.guard.detach(reading.then(resolve, reject));
    await promise.finally(() => timer?.cancel());
    if (this.#served.has(partition)) this.#readiness[index] = "idle";
    this.#memory.responses.shrink(this.#lengthBytes);
  }

  async #read(partition: number, offset: number): Promise<void> {
    const { crc32c, decompression } = this.#call.deps;
    if (this.#unavailable.has(partition)) {
      if (offset >= (await this.#localOffsets(partition)).lastStableOffset!) return;
    }
    if (this.#isComplete) return;
    const limitBytes = this.#memory.responses.reserve(this.#options.maxBytes);
    if (this.#lengthBytes >= limitBytes) return this.#complete();
    const { bytes, nextOffset } = await readBatches(this.#call, {
      crc32c,
      decompression,
      partition: partitionName(this.#options.topic, partition),
      offset,
      maxBytes: limitBytes - this.#lengthBytes,
      topicId: this.#topicId,
      isAbandoned: () => this.#isComplete,
    });
    if (this.#isComplete) return;
    this.#found.set(partition, { partition, nextOffset, bytes });
    this.#lengthBytes += bytes.length;
    if (nextOffset > offset) this.#markServed(partition);
  }

  /** Records a transient error or trimmed messages. Any other error fails the request. */
  async #handleError(
    error: unknown,
    { offset, partition }: { offset: number; partition: number },
  ): Promise<void> {
    const code = httpCodeOf(errorCodeOf(error));
    if ([503, 504].includes(STATUSES[code])) return this.#markUnavailable(partition);
    if (code !== "offsetOutOfRange" || this.#isComplete) throw error;
    const { startOffset: logStartOffset = 0 } = await this.#localOffsets(partition);
    if (offset >= logStartOffset) throw error;
    this.#found.delete(partition);
    this.#trimmed.push({ partition, logStartOffset });
    this.#markServed(partition);
  }

  /** Returns the offsets that this node knows, without a call to the leader. */
  #localOffsets(partition: number) {
    const spec = { offset: Number.MAX_SAFE_INTEGER, count: 0, maxBytes: 0, topicId: this.#topicId };
    return this.#call.broker.fetch(partitionName(this.#options.topic, partition), spec);
  }

  #markServed(partition: number): void {
    this.#served.add(partition);
    this.#unavailable.delete(partition);
    this.#endWithin(COLLECT_MS_MAX);
  }

  #markUnavailable(partition: number): void {
    this.#unavailable.add(partition);
    this.#endWithin(UNAVAILABLE_WAIT_MS_MAX);
  }

  #endWithin(ms: number): void {
    this.#deadlineMs = Math.min(this.#deadlineMs, this.#clock.nowMs() + ms);
  }

  #complete(): void {
    this.#isComplete = true;
    this.#wake();
  }
}
