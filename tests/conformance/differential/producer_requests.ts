/**
 * Generates the requests of idempotent and transactional producers.
 *
 * @module
 */

import fc from "fast-check";
import type { Arbitrary } from "fast-check-library";
import { COMMITTED, offsetFetch } from "./group_requests.ts";
import {
  batchOf,
  createTopic,
  PARTITION,
  PRODUCE,
  READ,
  timeoutMs,
  TOPIC,
} from "./log_requests.ts";
import {
  anyOf,
  type Area,
  type Body,
  fixed,
  mostly,
  named,
  request,
  type RequestStep,
  returned,
  shape,
  some,
  weighted,
} from "./steps.ts";

const transactionTimeoutMs = 300_000;
const ID = mostly(named("id"), named("id"), named("unused"), "");
const PRODUCER_ID = mostly(
  returned("producerId", { or: -1n }),
  returned("producerId", { or: -1n }),
  -1n,
  987654321n,
);
const epochPlus = (delta: number) => returned("producerEpoch", { or: -1, delta });
const EPOCH = mostly(epochPlus(0), epochPlus(-1), epochPlus(1), 0);
const PRODUCER = { transactionalId: ID, producerId: PRODUCER_ID, producerEpoch: EPOCH };

const learn: NonNullable<RequestStep["learn"]> = (
  known,
  { errorCode, producerEpoch, producerId },
) => {
  if (errorCode !== 0 || producerId < 0n) return;
  if (producerEpoch === known.get("producerEpoch") && producerId === known.get("producerId")) {
    return;
  }
  known.set("producerId", producerId).set("producerEpoch", producerEpoch).set("sequence", 0);
};

/** Writes one message, mostly with the next sequence number. */
function produce(
  transactionalId: Body,
  options: Partial<RequestStep> = {},
): Arbitrary<RequestStep> {
  const spec = shape({
    times: [fc.nat(9)],
    hasKeys: true,
    epoch: mostly(0, -1, 1),
    sequence: mostly(0, -1, -1, -6, 1),
  });
  const records = spec.map((spec) =>
    batchOf(spec, ({ known }) => {
      const baseSequence = Math.max(0, known.get("sequence") + spec.sequence);
      const producerEpoch = Math.max(0, known.get("producerEpoch") + spec.epoch);
      known.set("sent sequence", baseSequence);
      return {
        producerId: known.get("producerId"),
        producerEpoch,
        baseSequence,
        isTransactional: transactionalId !== null,
      };
    })
  );
  const topicData = [{ name: named("a"), partitionData: [{ index: 0, records }] }];
  return request(
    "Produce",
    { transactionalId, acks: -1, timeoutMs, topicData },
    {
      ...options,
      learn(known, { responses }) {
        if (responses[0].partitionResponses[0].errorCode !== 0) return;
        known.set("has stored batch", true);
        known.set("sequence", Math.max(known.get("sequence"), known.get("sent sequence") + 1));
      },
    },
  );
}

const DESCRIBE_PRODUCERS = request("DescribeProducers", {
  topics: [{ name: TOPIC, partitionIndexes: some(PARTITION) }],
});

function setUpOf(transactionalId: Body): RequestStep[] {
  return [
    ...createTopic("a"),
    fixed("InitProducerId", { transactionalId, transactionTimeoutMs }, { learn }),
  ];
}

/** A producer without transactions. */
export const IDEMPOTENCE: Area = {
  setUp: setUpOf(null),
  steps: weighted(
    [10, produce(null)],
    [3, READ],
    [1, DESCRIBE_PRODUCERS],
    [
      1,
      request(
        "InitProducerId",
        { ...PRODUCER, transactionalId: null, transactionTimeoutMs: anyOf(-1, 0) },
        { learn },
      ),
    ],
  ),
};

/**
 * A producer uses one protocol: the newest versions are KIP-890, and the oldest ones precede it.
 */
export function transactions(version: RequestStep["version"]): Area {
  const addWeight = Number(version === "oldest");
  const groupId = named("g");
  const init = {
    transactionalId: mostly(named("id"), ""),
    transactionTimeoutMs: mostly(transactionTimeoutMs, 0, -1, 2 ** 31 - 1),
  };
  return {
    setUp: setUpOf(named("id")),
    steps: weighted(
      [6, produce(named("id"), { version })],
      [
        4 * addWeight,
        request("AddPartitionsToTxn", {
          v3AndBelowTransactionalId: ID,
          v3AndBelowProducerId: PRODUCER_ID,
          v3AndBelowProducerEpoch: EPOCH,
          v3AndBelowTopics: [{ name: TOPIC, partitions: some(PARTITION) }],
        }),
      ],
      [2 * addWeight, request("AddOffsetsToTxn", { ...PRODUCER, groupId })],
      [
        2,
        request(
          "TxnOffsetCommit",
          { ...PRODUCER, groupId, generationIdOrMemberEpoch: mostly(-1, 0), topics: COMMITTED },
          { version },
        ),
      ],
      [4, request("EndTxn", { ...PRODUCER, committed: fc.boolean() }, { version, learn })],
      [1, request("InitProducerId", anyOf(init, { ...PRODUCER, ...init }), { learn })],
      [5, READ],
      [1, PRODUCE],
      [2, offsetFetch()],
      [
        2,
        anyOf(
          DESCRIBE_PRODUCERS,
          request("DescribeTransactions", { transactionalIds: some(ID) }),
          request("ListTransactions", { stateFilters: anyOf([], ["Ongoing"], ["nonsense"]) }),
        ),
      ],
    ),
  };
}
