/**
 * ShareFetch and ShareAcknowledge (KIP-932): a member of a share group takes messages from the queues of the group's name, and
 * says what became of them. Any node serves them, so no answer names another leader.
 *
 * @module
 */

import { errorCodeOf, ForbiddenError, READ_BYTES_MAX } from "../../../common/mod.ts";
import { batchesIn, decodeBatchHeader, kafkaRecordsOf } from "../../../records/mod.ts";
import { partitionName } from "../../../metadata/mod.ts";
import { type Acknowledgement, GROUP_SETTINGS, type Taken } from "../../../features/queues/mod.ts";
import type { Decoded } from "../codec/mod.ts";
import {
  api,
  askAll,
  type Call,
  type ErrorFields,
  errorFields,
  KafkaError,
  NO_ERROR,
  outcomeOf,
} from "./api.ts";
import { CLOSES, OPENS, type ShareSession } from "./share_sessions.ts";

/** By Kafka's numbers. 0 is for an offset without a message. */
const ACTIONS = ["accept", "accept", "release", "reject", "extend"] as const;
const WAIT_MS_MAX = 60_000;
/** A member above its quota waits up to this time for its empty response, milliseconds. Its next acknowledgements wait, too. */
const THROTTLED_WAIT_MS = 500;
/** The limit of a response while the memory for responses is short, bytes. */
const SMALL_RESPONSE_BYTES = 16 * 1024;
const OF_KAFKA = { isShareGroup: true };

const TEXT = { type: "string", nullable: 0, default: null } as const;
const SESSION = {
  groupId: TEXT,
  memberId: { type: "string", nullable: 0 },
  shareSessionEpoch: "int32",
} as const;
const IS_RENEW = { type: "bool", since: 2, default: false } as const;
const BATCH = { firstOffset: "int64", lastOffset: "int64", acknowledgeTypes: ["int8"] } as const;
const TOPIC = {
  topicId: "uuid",
  partitions: [{ partitionIndex: "int32", acknowledgementBatches: [BATCH] }],
} as const;
const LEADER = { type: { leaderId: "int32", leaderEpoch: "int32" } } as const;
const NO_LEADER = { leaderId: -1, leaderEpoch: -1 };
const ENDPOINTS = [{ nodeId: "int32", host: "string", port: "int32", rack: TEXT }] as const;
const HEAD = {
  throttleTimeMs: { type: "int32", default: 0 },
  errorCode: "int16",
  errorMessage: TEXT,
} as const;

/** Version 2: leases can be extended, and `maxRecords` can be exact. Here it always is. */
export const shareFetch = api({
  key: 78,
  versions: [1, 2],
  flexible: 0,
  isPrompt: true,
  // It carries acknowledgements. A member above its quota gets no messages.
  isNeverDelayed: true,
  request: {
    ...SESSION,
    maxWaitMs: "int32",
    minBytes: "int32",
    maxBytes: { type: "int32", default: 0x7fffffff },
    maxRecords: "int32",
    batchSize: "int32",
    shareAcquireMode: { type: "int8", since: 2, default: 0 },
    isRenewAck: IS_RENEW,
    topics: [TOPIC],
    forgottenTopicsData: [{ topicId: "uuid", partitions: ["int32"] }],
  },
  response: {
    ...HEAD,
    acquisitionLockTimeoutMs: "int32",
    responses: [{
      topicId: "uuid",
      partitions: [{
        partitionIndex: "int32",
        errorCode: "int16",
        errorMessage: TEXT,
        acknowledgeErrorCode: "int16",
        acknowledgeErrorMessage: TEXT,
        currentLeader: LEADER,
        records: "records",
        acquiredRecords: [{ firstOffset: "int64", lastOffset: "int64", deliveryCount: "int16" }],
      }],
    }],
    nodeEndpoints: ENDPOINTS,
  },
}, (request, call) =>
  outcomeOf(async () => {
    const { forgottenTopicsData, isRenewAck, shareSessionEpoch: epoch, topics } = request;
    const hasAcknowledgements = topics.some(({ partitions }) =>
      partitions.some(({ acknowledgementBatches }) => acknowledgementBatches.length > 0)
    );
    if (epoch === OPENS && hasAcknowledgements) {
      throw new KafkaError("INVALID_REQUEST", "a new session has nothing to acknowledge");
    }
    const session = call.shareSessions().mustFind(request, call.broker);
    const sizeBefore = session.size;
    for (const { partitions, topicId } of topics) {
      session.add(topicId, partitions.map(({ partitionIndex }) => partitionIndex));
    }
    for (const { partitions, topicId } of forgottenTopicsData) session.forget(topicId, partitions);
    if (session.size > sizeBefore) call.shareSessions().mustHaveCapacityFor(session);
    const answers = new Answers();
    // The next messages are read while the acknowledgements go to the disks.
    const acknowledged = acknowledgeAll(request, { answers, call, session });
    await Promise.all([
      acknowledged,
      epoch !== CLOSES && !isRenewAck && take(request, { answers, call, session, acknowledged }),
    ]);
    return {
      acquisitionLockTimeoutMs: settingsOf(session).leaseMs,
      responses: answers.map(({ acknowledged, fetched, taken }) => ({
        ...fetched,
        ...recordsOf(taken),
        acknowledgeErrorCode: acknowledged.errorCode,
        acknowledgeErrorMessage: acknowledged.errorMessage,
      })),
      nodeEndpoints: [],
    };
  }, "read"));

/** Version 2: leases can be extended. */
export const shareAcknowledge = api({
  key: 79,
  versions: [1, 2],
  flexible: 0,
  isPrompt: true,
  isNeverDelayed: true,
  request: { ...SESSION, isRenewAck: IS_RENEW, topics: [TOPIC] },
  response: {
    ...HEAD,
    acquisitionLockTimeoutMs: { type: "int32", since: 2 },
    responses: [{
      topicId: "uuid",
      partitions: [{
        partitionIndex: "int32",
        errorCode: "int16",
        errorMessage: TEXT,
        currentLeader: LEADER,
      }],
    }],
    nodeEndpoints: ENDPOINTS,
  },
}, (request, call) =>
  outcomeOf(async () => {
    if (request.shareSessionEpoch === OPENS) {
      throw new KafkaError("INVALID_SHARE_SESSION_EPOCH", "only ShareFetch opens a session");
    }
    const session = call.shareSessions().mustFind(request, call.broker);
    const answers = new Answers();
    await acknowledgeAll(request, { answers, call, session });
    return {
      acquisitionLockTimeoutMs: settingsOf(session).leaseMs,
      responses: answers.map(({ acknowledged }) => acknowledged),
      nodeEndpoints: [],
    };
  }, "read"));

/** What is said about one partition. */
interface Answer {
  acknowledged: ErrorFields;
  fetched: ErrorFields;
  readonly taken: Taken[];
}

/** The partitions of a response. */
class Answers {
  readonly #byTopic: Map<string, Map<number, Answer>> = new Map();

  of(topicId: string, index: number): Answer {
    const ofTopic = this.#byTopic.get(topicId) ?? new Map<number, Answer>();
    const answer = ofTopic.get(index) ?? { acknowledged: NO_ERROR, fetched: NO_ERROR, taken: [] };
    this.#byTopic.set(topicId, ofTopic.set(index, answer));
    return answer;
  }

  map<T extends object>(fieldsOf: (answer: Answer) => T) {
    return Array.from(this.#byTopic, ([topicId, answers]) => ({
      topicId,
      partitions: Array.from(answers, ([partitionIndex, answer]) => (
        { partitionIndex, currentLeader: NO_LEADER, ...fieldsOf(answer) }
      )),
    }));
  }
}

interface Context {
  readonly answers: Answers;
  readonly call: Call;
  readonly session: ShareSession;
}

function settingsOf({ broker, groupId: queue }: ShareSession) {
  return broker.queues.settings({ queue, topic: "" }, OF_KAFKA);
}

function unknownTopic(topicId: string): KafkaError {
  return new KafkaError("UNKNOWN_TOPIC_ID", `there is no topic with the id ${topicId}`);
}

/** ⛔ Each partition of the request gets an answer. Otherwise clients take its acknowledgements for lost. */
async function acknowledgeAll(
  request: { shareSessionEpoch: number; topics: readonly Decoded<typeof TOPIC>[] },
  { answers, call: { broker, budgets }, session }: Context,
): Promise<void> {
  const all = request.topics.flatMap(({ partitions, topicId }) =>
    partitions.map(({ acknowledgementBatches: batches, partitionIndex: partition }) => (
      { topicId, partition, batches, answer: answers.of(topicId, partition) }
    ))
  ).filter(({ batches }) => batches.length > 0);
  await askAll(all, budgets.turns, async ({ answer, batches, partition, topicId }) => {
    answer.acknowledged = await outcomeOf(async () => {
      const topic = await broker.topicName(topicId);
      if (topic === null || partition < 0) throw unknownTopic(topicId);
      const place = { queue: session.groupId, topic, partition };
      const said = acknowledgementsOf(batches, session);
      const [isDone] = await broker.queues.acknowledge(place, said, { isAllOrNothing: true })
        .catch((error) => errorCodeOf(error) === "unknownQueue" ? [false] : Promise.reject(error));
      if (isDone) return;
      const text = "the lease has ended, and the record is with another consumer, finished or dead";
      throw new KafkaError("INVALID_RECORD_STATE", text);
    }, "read");
  });
  if (request.shareSessionEpoch === CLOSES) await session.releaseAll({ isGraceful: true });
}

/** A batch has one type for all its offsets, or one for each. @throws {KafkaError} */
function acknowledgementsOf(
  batches: readonly Decoded<typeof BATCH>[],
  session: ShareSession,
): Acknowledgement[] {
  const all: (Omit<Acknowledgement, "end"> & { end: number })[] = [];
  for (const { acknowledgeTypes: types, firstOffset, lastOffset } of batches) {
    const length = lastOffset - firstOffset + 1;
    const isRight = firstOffset >= (all.at(-1)?.end ?? 0) && length > 0 &&
      (types.length === 1 || types.length === length) && types.every((type) => type in ACTIONS);
    if (!isRight) {
      const text = `the acknowledgements from ${firstOffset} are out of order, or have wrong types`;
      throw new KafkaError("INVALID_REQUEST", text);
    }
    for (let index = 0; index < types.length; index++) {
      const action = ACTIONS[types[index]!]!, first = firstOffset + index, last = all.at(-1);
      const end = types.length === 1 ? lastOffset + 1 : first + 1;
      if (last?.end === first && last.action === action) last.end = end;
      else all.push({ first, end, action, holder: session.memberId });
    }
  }
  const isRenewing = all.some(({ action }) => action === "extend");
  if (isRenewing && !settingsOf(session).valueOf(GROUP_SETTINGS.mayRenew)) {
    throw new KafkaError("INVALID_RECORD_STATE", `${GROUP_SETTINGS.mayRenew.name} is false`);
  }
  return all;
}

async function take(
  { maxBytes, maxRecords, maxWaitMs }: { maxBytes: number; maxRecords: number; maxWaitMs: number },
  context: Context & { readonly acknowledged: Promise<void> },
): Promise<void> {
  const { acknowledged, answers, call, session } = context;
  const known = await topicsOf(context);
  if (maxRecords <= 0 || maxBytes <= 0 || known.length === 0) return;
  const delayMs = call.delayMs(0);
  if (delayMs > 0) return await pause(call, Math.min(delayMs, THROTTLED_WAIT_MS));
  // If none is left, the take only waits. Otherwise the member would ask again at once.
  const topics = known.filter((topic) => mayTakeFrom(topic, context));
  const { responses } = call.budgets;
  const left = new AbortController();
  const taking = call.broker.queues.take({
    queue: session.groupId,
    topics,
    holder: session.memberId,
    isPortable: false,
    session: session.id,
    count: maxRecords,
    leaseMs: null,
    waitMs: Math.min(maxWaitMs, WAIT_MS_MAX),
    worker: `${call.client.id} at ${call.client.host}`.slice(-100),
    bytesMax: () =>
      Math.min(maxBytes, responses.has(READ_BYTES_MAX) ? maxBytes : SMALL_RESPONSE_BYTES),
    signals: [left.signal],
    onBorrowed: call.onSent,
  });
  // The response waits for both, and the member may hang up until then.
  const done = Promise.allSettled([taking, acknowledged]).then(() => {});
  await call.wait({ done, cancel: () => left.abort() });
  try {
    if (left.signal.aborted) {
      const taker = { queue: session.groupId, holder: session.memberId };
      return await call.broker.queues.giveBack(taker, await taking);
    }
    for (const taken of await taking) {
      const { bytes, lent, partition, topic } = taken;
      const length = bytes.length + (lent?.bytes.length ?? 0);
      session.recordHeld(topic, partition);
      answers.of(topics.find((each) => each.topic === topic)!.topicId, partition).taken.push(taken);
      if (responses.take(length)) call.onSent(() => responses.give(length));
    }
  } catch (error) {
    // Another leader is about to begin, and this node will find it.
    if (errorCodeOf(error) === "unavailable") return;
    // A queue was just deleted. The next fetch says which one.
    if (errorCodeOf(error) === "unknownQueue") return;
    if (error instanceof ForbiddenError && error.resource === "group") throw error;
    const fetched = errorFields(error, "read");
    for (const { partitions, topicId } of topics) {
      for (const index of partitions) answers.of(topicId, index).fetched = fetched;
    }
  }
}

/** If the queue is deleted, its partitions get an error that clients log and retry. Their other topics continue. */
function mayTakeFrom(
  { partitions, topic, topicId }: { topicId: string; topic: string; partitions: number[] },
  { answers, call: { broker }, session }: Context,
): boolean {
  const refusal = broker.queues.rejectionOf({ queue: session.groupId, topic }, OF_KAFKA);
  if (refusal === null) return true;
  const fetched = errorFields(new KafkaError("UNKNOWN_TOPIC_OR_PARTITION", refusal));
  // The text is long, so only the first partition has it.
  for (const [at, index] of partitions.entries()) {
    answers.of(topicId, index).fetched = at === 0 ? fetched : { ...fetched, errorMessage: null };
  }
  return false;
}

/** Waits for the time, or until the session ends. */
function pause(call: Call, delayMs: number): Promise<void> {
  const { promise: done, resolve } = Promise.withResolvers<void>();
  const timer = call.clock.after(delayMs, resolve);
  return call.wait({ done, cancel: resolve }).finally(() => timer.cancel());
}

/** The partitions of the session that exist. The others get an error. */
async function topicsOf({ answers, call: { broker }, session }: Context) {
  const topics: { topicId: string; topic: string; partitions: number[] }[] = [];
  for (const [topicId, indexes] of session.partitions) {
    const topic = await broker.topicName(topicId);
    const partitions: number[] = [];
    let unknown: ErrorFields | undefined;
    for (const index of indexes) {
      const isKnown = topic !== null && index >= 0 &&
        broker.partitions.isKnown(partitionName(topic, index));
      if (isKnown) partitions.push(index);
      else answers.of(topicId, index).fetched = unknown ??= errorFields(unknownTopic(topicId));
    }
    if (partitions.length > 0) topics.push({ topicId, topic: topic!, partitions });
  }
  return topics;
}

/** Clients expect batches and ranges in the order of their offsets, and each batch once. */
function recordsOf(taken: readonly Taken[]) {
  const acquiredRecords: { firstOffset: number; lastOffset: number; deliveryCount: number }[] = [];
  for (const span of taken.flatMap(({ spans }) => spans).sort((a, b) => a.first - b.first)) {
    const last = acquiredRecords.at(-1), lastOffset = span.end - 1;
    if (last?.lastOffset === span.first - 1 && last.deliveryCount === span.attempt) {
      last.lastOffset = lastOffset;
    } else {acquiredRecords.push({
        firstOffset: span.first,
        lastOffset,
        deliveryCount: span.attempt,
      });}
  }
  const pieces = taken.flatMap((some) =>
    (some.lent ? [some.lent, some] : [some]).flatMap((stored) =>
      kafkaRecordsOf(stored, some.leaderEpoch).records
    )
  );
  const isInOrder = taken.every(({ firstOffset, lent }, index) =>
    index === 0 || (lent?.firstOffset ?? firstOffset) >= taken[index - 1]!.spans.at(-1)!.end
  );
  if (isInOrder) return { records: pieces, acquiredRecords };
  const batches = new Map(
    pieces.flatMap((piece) => [...batchesIn(piece)])
      .map((batch) => [decodeBatchHeader(batch).baseOffset, batch]),
  );
  const sorted = [...batches].sort(([a], [b]) => a - b).map(([, batch]) => batch);
  return { records: sorted, acquiredRecords };
}
