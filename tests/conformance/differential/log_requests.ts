/**
 * Generates requests that write and read partitions.
 *
 * @module
 */

import fc from "fast-check";
import type { Arbitrary } from "fast-check-library";
import { crc32cByTables } from "../../../storage/mod.ts";
import { encodeBatch } from "../../helpers/records/mod.ts";
import {
  anyOf,
  type Area,
  type Body,
  fixed,
  mostly,
  named,
  Placeholder,
  request,
  type RequestStep,
  returned,
  type Session,
  shape,
  some,
  textOf,
  weighted,
} from "./steps.ts";

/** The timeout in requests, in milliseconds. */
export const timeoutMs = 30_000;
/** Mostly the topic `a`. */
export const TOPIC: Arbitrary<Body> = mostly(named("a"), named("missing"), "");
/** Mostly the first partition, so that it has several segments. */
export const PARTITION: Arbitrary<Body> = mostly(0, 1, 1, 2, -1);

/** Creates a topic with two partitions, and learns its id and leader epoch. */
export function createTopic(name: string, configs: Body[] = []): RequestStep[] {
  const topics = [{ name: named(name), numPartitions: 2, replicationFactor: -1, configs }];
  const learn: RequestStep["learn"] = (known, { topics: [{ partitions, topicId }] }) =>
    known.set(`topicId ${name}`, topicId).set(`leaderEpoch ${name}`, partitions[0].leaderEpoch);
  return [fixed("CreateTopics", { topics, timeoutMs }), fixed("Metadata", { topics }, { learn })];
}

/** A batch. Each number in `times` is a message, and its timestamp within the session. */
export function batchOf(
  spec: { times: number[]; hasKeys: boolean },
  producerIn?: (session: Session) => Body,
): Placeholder {
  return new Placeholder(textOf(spec).replaceAll('"', ""), (session) => {
    const messages = spec.times.map((ms, offset) => {
      const number = session.known.get("messages") ?? 0;
      const value = new TextEncoder().encode(`m${number}`);
      session.known.set("messages", number + 1);
      return {
        offset,
        timestampMs: session.startMs + ms,
        key: spec.hasKeys ? value : null,
        value,
        headers: [],
      };
    });
    return encodeBatch(messages, {
      leaderEpoch: -1,
      crc32c: crc32cByTables,
      producer: producerIn?.(session),
    });
  });
}

const EPOCH = anyOf(
  -1,
  mostly(returned("leaderEpoch a", { or: -1 }), 0, returned("leaderEpoch a", { or: -1, delta: 1 })),
);
const OFFSET = mostly(anyOf(0, fc.nat(6), returned("baseOffset", { or: 0 })), -1, -2, 1000);
const TIME = fc.nat(10).map((ms) => new Placeholder(`time ${ms}`, ({ startMs }) => startMs + ms));
const BATCH = shape({
  times: fc.array(fc.nat(9), { minLength: 1, maxLength: 4 }),
  hasKeys: mostly(true, false),
}).map((spec) => batchOf(spec));

/** Writes without a producer id. */
export const PRODUCE: Arbitrary<RequestStep> = request("Produce", {
  acks: mostly(-1, 1, 2),
  timeoutMs,
  topicData: [{
    name: TOPIC,
    partitionData: some({
      index: PARTITION,
      records: mostly(BATCH, BATCH, BATCH, null, new Uint8Array(0)),
    }),
  }],
});

/** Reads messages or offsets. */
export const READ: Arbitrary<RequestStep> = anyOf(
  request("Fetch", {
    maxWaitMs: mostly(0, -1),
    minBytes: anyOf(1, 0),
    maxBytes: mostly(1e6, 0, 1),
    isolationLevel: anyOf(0, 1),
    rackId: anyOf("", "zone"),
    topics: [{
      topic: TOPIC,
      partitions: some({
        partition: PARTITION,
        currentLeaderEpoch: EPOCH,
        fetchOffset: OFFSET,
        partitionMaxBytes: mostly(1e6, 0, 1),
      }),
    }],
  }),
  request("ListOffsets", {
    replicaId: -1,
    isolationLevel: anyOf(0, 1),
    topics: [{
      name: TOPIC,
      partitions: some({
        partitionIndex: PARTITION,
        currentLeaderEpoch: EPOCH,
        timestamp: mostly(anyOf(-1, -2, -3, TIME), 0, -4, -5, -99),
      }),
    }],
  }),
);

const STEPS = weighted(
  [
    8,
    PRODUCE.map((step): RequestStep => ({
      ...step,
      learn: (known, { responses }) =>
        known.set(
          "baseOffset",
          Math.max(
            0,
            ...responses[0]?.partitionResponses.map((each: Body) => each.baseOffset) ?? [],
          ),
        ),
    })),
  ],
  [10, READ],
  [
    1,
    request("DeleteRecords", {
      topics: [{ name: TOPIC, partitions: some({ partitionIndex: PARTITION, offset: OFFSET }) }],
      timeoutMs,
    }),
  ],
  [
    2,
    request("OffsetForLeaderEpoch", {
      replicaId: -1,
      topics: [{
        topic: TOPIC,
        partitions: some({ partition: PARTITION, currentLeaderEpoch: EPOCH, leaderEpoch: EPOCH }),
      }],
    }),
  ],
);

/** An ordinary topic. */
export const LOG: Area = { setUp: createTopic("a"), steps: STEPS };
/** A compacted topic. All keys differ, so the time of a compaction doesn't matter. */
export const COMPACTED: Area = {
  setUp: createTopic("a", [{ name: "cleanup.policy", value: "compact" }]),
  steps: STEPS,
};
