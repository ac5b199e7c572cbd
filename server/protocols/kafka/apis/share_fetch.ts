/**
 * ShareFetch and ShareAcknowledge (KIP-932): a share group member acquires and acknowledges
 * records. The queues that it consumes have the group's name. Any node serves these requests, so
 * responses never redirect to another leader.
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
  type Call,
  type ErrorFields,
  errorFields,
  invalidRequest,
  KafkaError,
  mapAll,
  NO_ERROR,
  outcomeOf,
} from "./api.ts";
import { FINAL_EPOCH, INITIAL_EPOCH, type ShareSession } from "./share_sessions.ts";

/**
 * Queue actions, indexed by Kafka's acknowledge type. Type 0 is a gap, an offset without a record.
 */
const ACTIONS = ["accept", "accept", "release", "reject", "renew"] as const;
const WAIT_MS_MAX = 60_000;
/**
 * Maximum delay of a throttled member's empty response, in milliseconds. It also delays the next
 * acknowledgements.
 */
const THROTTLED_WAIT_MS = 500;
const SHARE_GROUP = { isShareGroup: true };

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

/**
 * Version 2 adds lock renewal and a strict mode for `maxRecords`. Walrus always enforces
 * `maxRecords` strictly.
 */
export const ShareFetch = api({
  key: 78,
  versions: [1, 2],
  flexible: 0,
  isPrompt: true,
  // Not throttled, because it carries acknowledgements. A member over quota receives no records
  // instead.
  isQuotaExempt: true,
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
    if (epoch === INITIAL_EPOCH && hasAcknowledgements) {
      throw invalidRequest(
        "the first request of a share session must not contain acknowledgements",
      );
    }
    const session = call.shareSessions().mustFind(request, call.broker);
    const sizeBefore = session.size;
    for (const { partitions, topicId } of topics) {
      session.add(topicId, partitions.map(({ partitionIndex }) => partitionIndex));
    }
    for (const { partitions, topicId } of forgottenTopicsData) session.remove(topicId, partitions);
    if (session.size > sizeBefore) call.shareSessions().requireCapacityFor(session);
    const results = new PartitionResults();
    // Read the next records while the acknowledgements are being persisted.
    const acknowledged = acknowledgeAll(request, { results, call, session });
    await Promise.all([
      acknowledged,
      epoch !== FINAL_EPOCH && !isRenewAck &&
      take(request, { results, call, session, acknowledged }),
    ]);
    return {
      acquisitionLockTimeoutMs: settingsOf(session).leaseMs,
      responses: results.map(({ acknowledged, fetched, acquired }) => ({
        ...fetched,
        ...recordsOf(acquired),
        acknowledgeErrorCode: acknowledged.errorCode,
        acknowledgeErrorMessage: acknowledged.errorMessage,
      })),
      nodeEndpoints: [],
    };
  }, "read"));

/** Version 2 adds lock renewal. */
export const ShareAcknowledge = api({
  key: 79,
  versions: [1, 2],
  flexible: 0,
  isPrompt: true,
  isQuotaExempt: true,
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
    if (request.shareSessionEpoch === INITIAL_EPOCH) {
      throw new KafkaError(
        "INVALID_SHARE_SESSION_EPOCH",
        "ShareAcknowledge cannot open a share session: send ShareFetch first",
      );
    }
    const session = call.shareSessions().mustFind(request, call.broker);
    const results = new PartitionResults();
    await acknowledgeAll(request, { results, call, session });
    return {
      acquisitionLockTimeoutMs: settingsOf(session).leaseMs,
      responses: results.map(({ acknowledged }) => acknowledged),
      nodeEndpoints: [],
    };
  }, "read"));

/** The acknowledgement and fetch results of one partition. */
interface PartitionResult {
  acknowledged: ErrorFields;
  fetched: ErrorFields;
  readonly acquired: Taken[];
}

/** Collects the per-partition results of one response, by topic id. */
class PartitionResults {
  readonly #byTopic: Map<string, Map<number, PartitionResult>> = new Map();

  of(topicId: string, index: number): PartitionResult {
    const byPartition = this.#byTopic.get(topicId) ?? new Map<number, PartitionResult>();
    const result = byPartition.get(index) ??
      { acknowledged: NO_ERROR, fetched: NO_ERROR, acquired: [] };
    this.#byTopic.set(topicId, byPartition.set(index, result));
    return result;
  }

  map<T extends object>(fieldsOf: (result: PartitionResult) => T) {
    return Array.from(this.#byTopic, ([topicId, results]) => ({
      topicId,
      partitions: Array.from(results, ([partitionIndex, result]) => (
        { partitionIndex, currentLeader: NO_LEADER, ...fieldsOf(result) }
      )),
    }));
  }
}

interface Context {
  readonly results: PartitionResults;
  readonly call: Call;
  readonly session: ShareSession;
}

function settingsOf({ broker, groupId: queue }: ShareSession) {
  return broker.queues.settings({ queue, topic: "" }, SHARE_GROUP);
}

function unknownTopic(topicId: string): KafkaError {
  return new KafkaError("UNKNOWN_TOPIC_ID", `unknown topic id ${topicId}`);
}

/**
 * The response must list every requested partition. Otherwise clients assume that its
 * acknowledgements failed.
 */
async function acknowledgeAll(
  request: { shareSessionEpoch: number; topics: readonly Decoded<typeof TOPIC>[] },
  { results, call: { broker, budgets }, session }: Context,
): Promise<void> {
  const all = request.topics.flatMap(({ partitions, topicId }) =>
    partitions.map(({ acknowledgementBatches: batches, partitionIndex: partition }) => (
      { topicId, partition, batches, result: results.of(topicId, partition) }
    ))
  ).filter(({ batches }) => batches.length > 0);
  await mapAll(all, budgets.scheduler, async ({ result, batches, partition, topicId }) => {
    result.acknowledged = await outcomeOf(async () => {
      const topic = await broker.topicName(topicId);
      if (topic === null || partition < 0) throw unknownTopic(topicId);
      const target = { queue: session.groupId, topic, partition };
      const acknowledgements = acknowledgementsOf(batches, session);
      const [isDone] = await broker.queues.acknowledge(target, acknowledgements, {
        isAllOrNothing: true,
      })
        .catch((error) => errorCodeOf(error) === "unknownQueue" ? [false] : Promise.reject(error));
      if (isDone) return;
      const text =
        `the member no longer holds the acquisition lock on an acknowledged record of ${topic}/${partition}`;
      throw new KafkaError("INVALID_RECORD_STATE", text);
    }, "read");
  });
  if (request.shareSessionEpoch === FINAL_EPOCH) await session.releaseAll({ isGraceful: true });
}

/**
 * Converts batches to offset ranges. A batch has one type for all offsets, or one per offset.
 * @throws {KafkaError}
 */
function acknowledgementsOf(
  batches: readonly Decoded<typeof BATCH>[],
  session: ShareSession,
): Acknowledgement[] {
  const all: (Omit<Acknowledgement, "end"> & { end: number })[] = [];
  for (const { acknowledgeTypes: types, firstOffset, lastOffset } of batches) {
    const length = lastOffset - firstOffset + 1;
    const isValid = firstOffset >= (all.at(-1)?.end ?? 0) && length > 0 &&
      (types.length === 1 || types.length === length) && types.every((type) => type in ACTIONS);
    if (!isValid) {
      const text =
        `invalid offset range or acknowledge types in the acknowledgement batch ${firstOffset} to ${lastOffset}`;
      throw invalidRequest(text);
    }
    for (let index = 0; index < types.length; index++) {
      const action = ACTIONS[types[index]!]!;
      const first = firstOffset + index;
      const last = all.at(-1);
      const end = types.length === 1 ? lastOffset + 1 : first + 1;
      if (last?.end === first && last.action === action) last.end = end;
      else all.push({ first, end, action, holder: session.memberId });
    }
  }
  const isRenewing = all.some(({ action }) => action === "renew");
  if (isRenewing && !settingsOf(session).valueOf(GROUP_SETTINGS.mayRenew)) {
    throw new KafkaError(
      "INVALID_RECORD_STATE",
      `lock renewal is disabled: ${GROUP_SETTINGS.mayRenew.name} is false`,
    );
  }
  return all;
}

async function take(
  { maxBytes, maxRecords, maxWaitMs }: { maxBytes: number; maxRecords: number; maxWaitMs: number },
  context: Context & { readonly acknowledged: Promise<void> },
): Promise<void> {
  const { acknowledged, results, call, session } = context;
  const sessionEnded = session.ended.signal;
  const existing = await topicsOf(context);
  if (maxRecords <= 0 || maxBytes <= 0 || existing.length === 0) return;
  const delayMs = call.delayMs(0);
  if (delayMs > 0) return await delay(call, Math.min(delayMs, THROTTLED_WAIT_MS));
  // Call `take` even if no topic remains, because it long-polls. Otherwise the member would fetch
  // in a tight loop.
  const topics = existing.filter((topic) => mayTakeFrom(topic, context));
  const disconnected = new AbortController();
  const taking = call.broker.queues.take({
    queue: session.groupId,
    topics,
    holder: session.memberId,
    isPortable: false,
    session: session.id,
    sessionEnded,
    count: maxRecords,
    leaseMs: null,
    waitMs: Math.min(maxWaitMs, WAIT_MS_MAX),
    worker: `${call.client.id} at ${call.client.host}`.slice(-100),
    bytesMax: () => call.memory.responses.limitOf(Math.min(maxBytes, READ_BYTES_MAX)),
    signals: [disconnected.signal, sessionEnded],
    onBorrowed: call.onSent,
  });
  // The response waits for both operations, and the member may disconnect in the meantime.
  const done = Promise.allSettled([taking, acknowledged]).then(() => {});
  await call.wait({ done, cancel: () => disconnected.abort() });
  try {
    if (disconnected.signal.aborted || sessionEnded.aborted) {
      const taker = { queue: session.groupId, holder: session.memberId };
      return await call.broker.queues.giveBack(taker, await taking);
    }
    for (const acquired of await taking) {
      const { partition, topic } = acquired;
      session.recordHeld(topic, partition);
      results.of(topics.find((each) => each.topic === topic)!.topicId, partition).acquired.push(
        acquired,
      );
    }
  } catch (error) {
    // A failover is in progress. A later fetch will reach the new leader.
    if (errorCodeOf(error) === "unavailable") return;
    // A queue was just deleted. The next fetch reports the error for its partitions.
    if (errorCodeOf(error) === "unknownQueue") return;
    if (error instanceof ForbiddenError && error.resource === "group") throw error;
    const fetched = errorFields(error, "read");
    for (const { partitions, topicId } of topics) {
      for (const index of partitions) results.of(topicId, index).fetched = fetched;
    }
  }
}

/**
 * If the queue was deleted, its partitions get an error that clients log and retry. Other topics
 * are unaffected.
 */
function mayTakeFrom(
  { partitions, topic, topicId }: { topicId: string; topic: string; partitions: number[] },
  { results, call: { broker }, session }: Context,
): boolean {
  const rejection = broker.queues.rejectionOf({ queue: session.groupId, topic }, SHARE_GROUP);
  if (rejection === null) return true;
  const fetched = errorFields(new KafkaError("UNKNOWN_TOPIC_OR_PARTITION", rejection));
  // The error message is long, so only the first partition carries it.
  for (const [at, index] of partitions.entries()) {
    results.of(topicId, index).fetched = at === 0 ? fetched : { ...fetched, errorMessage: null };
  }
  return false;
}

/** Waits for `delayMs`, or until the connection closes or the node shuts down. */
function delay(call: Call, delayMs: number): Promise<void> {
  const { promise: done, resolve } = Promise.withResolvers<void>();
  const timer = call.clock.after(delayMs, resolve);
  return call.wait({ done, cancel: resolve }).finally(() => timer.cancel());
}

/** Returns the session's partitions that exist, and records an error for the others. */
async function topicsOf({ results, call: { broker }, session }: Context) {
  const topics: { topicId: string; topic: string; partitions: number[] }[] = [];
  for (const [topicId, indexes] of session.partitions) {
    const topic = await broker.topicName(topicId);
    const partitions: number[] = [];
    let unknown: ErrorFields | undefined;
    for (const index of indexes) {
      const isKnown = topic !== null && index >= 0 &&
        broker.partitions.isKnown(partitionName(topic, index));
      if (isKnown) partitions.push(index);
      else results.of(topicId, index).fetched = unknown ??= errorFields(unknownTopic(topicId));
    }
    if (partitions.length > 0) topics.push({ topicId, topic: topic!, partitions });
  }
  return topics;
}

/**
 * Builds a partition's records. Clients expect batches and acquired ranges in offset order, without
 * duplicates.
 */
function recordsOf(acquired: readonly Taken[]) {
  const acquiredRecords: { firstOffset: number; lastOffset: number; deliveryCount: number }[] = [];
  for (const span of acquired.flatMap(({ spans }) => spans).sort((a, b) => a.first - b.first)) {
    const last = acquiredRecords.at(-1);
    const lastOffset = span.end - 1;
    if (last?.lastOffset === span.first - 1 && last.deliveryCount === span.attempt) {
      last.lastOffset = lastOffset;
    } else {
      acquiredRecords.push({ firstOffset: span.first, lastOffset, deliveryCount: span.attempt });
    }
  }
  const slices = acquired.flatMap((each) =>
    (each.lent ? [each.lent, each] : [each]).flatMap((stored) =>
      kafkaRecordsOf(stored, each.leaderEpoch).records
    )
  );
  const isInOrder = acquired.every(({ firstOffset, lent }, index) =>
    index === 0 || (lent?.firstOffset ?? firstOffset) >= acquired[index - 1]!.spans.at(-1)!.end
  );
  if (isInOrder) return { records: slices, acquiredRecords };
  const batches = new Map(
    slices.flatMap((slice) => [...batchesIn(slice)])
      .map((batch) => [decodeBatchHeader(batch).baseOffset, batch]),
  );
  const sorted = [...batches].sort(([a], [b]) => a - b).map(([, batch]) => batch);
  return { records: sorted, acquiredRecords };
}
