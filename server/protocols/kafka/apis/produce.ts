/**
 * Produce: appends a batch to each partition.
 *
 * @module
 */

import {
  errorCodeOf,
  type TransactionalWrite,
  UnavailableError,
  wireMessage,
} from "../../../common/mod.ts";
import { checkProducedBatch, markKafkaProduced, RecordBatchError } from "../../../records/mod.ts";
import type { BatchWaiter, OrderedAppends } from "../../../controller/mod.ts";
import { DisconnectError } from "../../mod.ts";
import type { ApiSchema } from "../codec/mod.ts";
import {
  api,
  type Call,
  ERROR_CODES,
  errorFields,
  type KafkaDeps,
  KafkaError,
  mapAll,
  optional,
  type RequestTo,
  type ResponseOf,
} from "./api.ts";
import { partitionOf } from "./names.ts";

/**
 * Headroom between the maximum batch size and the frame limit, for the request's other fields, in
 * bytes.
 */
const REQUEST_HEAD_BYTES = 64 * 1024;
/** Maximum number of concurrent appends per request. An unknown partition costs up to 0.2 ms. */
const PARTITIONS_PER_STEP = 256;
/** The versions that introduced TRANSACTION_ABORTABLE and implicit partition registration. */
const ABORTABLE_SINCE = 11;
const IMPLICIT_ADD_SINCE = 12;

/**
 * The schema of Produce. Version 5 adds the log start offset, 7 zstd, 8 record errors and error
 * messages, and 11 TRANSACTION_ABORTABLE. From version 12, a batch implicitly adds its partition to
 * the transaction.
 *
 * ApiVersions also advertises the unsupported versions from 0, because old librdkafka disables
 * compression otherwise (`frames.ts`).
 */
export const PRODUCE = {
  key: 0,
  versions: [3, 12],
  flexible: 9,
  isPrompt: true,
  request: {
    transactionalId: { type: "string", nullable: 3, default: null },
    acks: "int16",
    timeoutMs: "int32",
    topicData: [{
      name: "string",
      partitionData: [{ index: "int32", records: { type: "records", nullable: 0 } }],
    }],
  },
  response: {
    responses: [{
      name: "string",
      partitionResponses: [{
        index: "int32",
        errorCode: "int16",
        baseOffset: "int64",
        logAppendTimeMs: { type: "int64", default: -1 },
        logStartOffset: { type: "int64", since: 5, default: -1 },
        recordErrors: optional([{
          batchIndex: "int32",
          batchIndexErrorMessage: { type: "string", nullable: 8, default: null },
        }], { since: 8 }),
        errorMessage: { type: "string", since: 8, nullable: 8, default: null },
      }],
    }],
    throttleTimeMs: { type: "int32", default: 0 },
  },
} as const satisfies ApiSchema;

type ProduceRequest = RequestTo<typeof PRODUCE>;
type ProduceResponse = ResponseOf<typeof PRODUCE>;
type PartitionData = ProduceRequest["topicData"][number]["partitionData"][number] & {
  /** Size of a batch that was skipped when the request was read (`oversized_produce.ts`). */
  omittedBytes?: number;
};
type PartitionResult = ProduceResponse["responses"][number]["partitionResponses"][number];

/**
 * Appends a batch to each partition. The connection's next request starts only after all of these
 * appends have started, which preserves request order. Returns `null` for acks=0.
 */
export const Produce = api(PRODUCE, (request, call) => {
  const { acks, topicData, transactionalId } = request;
  const write = transactionalId === null
    ? undefined
    : { transactionalId, mayAdd: call.version >= IMPLICIT_ADD_SINCE };
  const shared = { acks, call, write };
  // Copy the topic names, so that the callback below doesn't retain the request. Build the arrays
  // with `map`: V8's garbage collector would keep the contents of an array literal, here the
  // pending appends and their buffers, for longer (`world/short_lived.ts`).
  const names = topicData.map(({ name }) => name);
  const topics = topicData.map(({ name, partitionData }) =>
    partitionData.map((data) => new ProducedPartition(name, data, shared))
  );
  const all = topics.length === 1 ? topics[0]! : topics.flat();
  return appendAll(all, call).then(() => {
    const responses = topics.map((each, at) => ({ name: names[at]!, partitionResponses: each }));
    if (acks !== 0) return { responses };
    const failed = all.find(({ errorCode }) => errorCode !== ERROR_CODES.NONE);
    if (failed !== undefined) throw acksZeroError(failed);
    return null;
  });
});

/**
 * Returns the error that closes the connection after a failed acks=0 request, which is the only way
 * to make the producer refresh its metadata. Leader changes are routine, so only other errors are
 * logged.
 */
export function acksZeroError({ errorCode, errorMessage }: PartitionResult): Error {
  const text = `produce request with acks=0 failed: ${errorMessage}`;
  return errorCode === ERROR_CODES.NOT_LEADER_OR_FOLLOWER
    ? new UnavailableError(text)
    : new DisconnectError(text);
}

function appendAll(all: readonly ProducedPartition[], call: Call): Promise<unknown> {
  if (all.length <= PARTITIONS_PER_STEP) return appendConcurrently(all);
  const { promise: allStarted, resolve: onStarted } = Promise.withResolvers<void>();
  call.blockNextRequest(allStarted);
  return mapAll(all, call.budgets.scheduler, (partition) => {
    const appended = new Promise<void>((resolve) => partition.append(resolve));
    if (partition === all.at(-1)) onStarted();
    return appended;
  }, PARTITIONS_PER_STEP);
}

function appendConcurrently(all: readonly ProducedPartition[]): Promise<void> {
  return new Promise((resolve) => {
    let waiting = all.length + 1;
    const onDone = () => {
      if (--waiting === 0) resolve();
    };
    for (const partition of all) partition.append(onDone);
    onDone();
  });
}

/** Fields that all partitions of a request share. */
interface SharedFields {
  readonly acks: number;
  readonly call: Call;
  readonly write: TransactionalWrite | undefined;
}

/**
 * The append to one partition. The same object serves as that partition's entry in the response.
 */
class ProducedPartition implements BatchWaiter, PartitionResult {
  readonly index: number;
  errorCode: number = ERROR_CODES.NONE;
  baseOffset = -1;
  logAppendTimeMs = -1;
  logStartOffset = -1;
  errorMessage: string | null = null;
  readonly #topic: string;
  readonly #shared: SharedFields;
  /** `null` once the append has started. */
  #data: PartitionData | null;
  #onDone!: () => void;

  constructor(topic: string, data: PartitionData, shared: SharedFields) {
    this.index = data.index;
    this.#topic = topic;
    this.#shared = shared;
    this.#data = data;
  }

  /** Starts the append, copying the batch before it returns. Calls `onDone` exactly once. */
  append(onDone: () => void): void {
    const { acks, call, write } = this.#shared;
    const { omittedBytes, records } = this.#data!;
    this.#data = null;
    this.#onDone = onDone;
    try {
      if (acks < -1 || acks > 1) {
        throw new KafkaError("INVALID_REQUIRED_ACKS", `invalid acks ${acks}: expected 0, 1 or all`);
      }
      if (omittedBytes !== undefined) {
        validateBatchSize(omittedBytes, call.deps);
        call.onSent(call.appends().postpone(partitionOf(this.#topic, this.index)));
        throw new UnavailableError(
          "batch not appended because other batches filled the request size limit: resend it in another request",
        );
      }
      const batch = records ?? new Uint8Array(0);
      const appends = call.appends();
      const partition = call.names.of(this.#topic, this.index);
      const isRedirected = call.redirects.rejectsProduce(call.broker, partition, acks !== 0);
      prepareBatch(batch, call.deps, { appends, isRedirected, partition });
      // Read the log start offset now. When the append completes, the partition's state is no
      // longer in the CPU cache.
      this.logStartOffset = appends.startOffset(partition);
      appends.begin(partition, batch, this, write);
    } catch (error) {
      this.reject(error);
    }
  }

  resolve(baseOffset: number, appendMs = -1): void {
    this.baseOffset = baseOffset;
    this.logAppendTimeMs = appendMs;
    this.#onDone();
  }

  reject(error: unknown): void {
    this.logStartOffset = -1;
    Object.assign(this, errorResult(this.index, errorFor(error, this.#shared.call.version)));
    this.#onDone();
  }
}

/**
 * Maps transaction errors by request version, because older clients don't know some codes or treat
 * them as fatal.
 */
function errorFor(error: unknown, version: number): unknown {
  const code = errorCodeOf(error);
  if (code === "concurrentTransactions" && version < IMPLICIT_ADD_SINCE) {
    return new KafkaError("NOT_ENOUGH_REPLICAS", wireMessage(error));
  }
  if (code === "invalidTransactionState" && version >= ABORTABLE_SINCE) {
    return new KafkaError("TRANSACTION_ABORTABLE", wireMessage(error));
  }
  return error;
}

/** Whether all batches of the request were appended. */
export function isAllAppended({ responses }: ProduceResponse): boolean {
  return responses.every(({ partitionResponses }) =>
    partitionResponses.every(({ errorCode }) => errorCode === ERROR_CODES.NONE)
  );
}

/** Returns the partition response for a rejected batch. */
export function errorResult(index: number, error: unknown): PartitionResult {
  const fields = errorFields(error, "produce");
  const isRecord = fields.errorCode === ERROR_CODES.INVALID_RECORD;
  const messages = isRecord && error instanceof RecordBatchError ? error.recordIndexes : [];
  const recordErrors = messages.map((batchIndex) => (
    { batchIndex, batchIndexErrorMessage: fields.errorMessage }
  ));
  return { index, ...fields, baseOffset: -1, recordErrors };
}

/**
 * Rejects a corrupt, oversized or misdirected batch, and marks any other as that of a Kafka client.
 */
export function prepareBatch(
  batch: Uint8Array,
  deps: KafkaDeps,
  target: { appends: OrderedAppends; isRedirected: boolean; partition: string },
): void {
  validateBatchSize(batch.length, deps);
  try {
    checkProducedBatch(batch, deps.crc32c);
  } catch (error) {
    // Clients retry a corrupt batch.
    const isRetriable = error instanceof RecordBatchError && error.code === "CORRUPT_MESSAGE";
    if (isRetriable) target.appends.postpone(target.partition)();
    throw error;
  }
  if (target.isRedirected) {
    target.appends.postpone(target.partition)();
    throw new UnavailableError(
      "this node is leaving or impaired: send the batch to the partition's leader",
    );
  }
  markKafkaProduced(batch);
}

function validateBatchSize(lengthBytes: number, deps: KafkaDeps): void {
  const limitBytes = batchBytesMax(deps);
  if (lengthBytes <= limitBytes) return;
  const message = `batch of ${lengthBytes} bytes exceeds the limit of ${limitBytes} bytes`;
  throw new KafkaError("MESSAGE_TOO_LARGE", message);
}

/** Marks the skipped batches of a request. `omittedBytes` has their sizes, in request order. */
export function recordOmitted(
  { topicData }: ProduceRequest,
  omittedBytes: readonly number[],
): void {
  const missing: PartitionData[] = topicData.flatMap(({ partitionData }) => partitionData)
    .filter(({ records }) => records === null);
  for (const [i, partition] of missing.entries()) {
    const bytes = omittedBytes[i]!;
    if (bytes > 0) partition.omittedBytes = bytes;
  }
}

/** Returns the maximum batch size, in bytes. */
export function batchBytesMax({ maxFrameBytes }: Pick<KafkaDeps, "maxFrameBytes">): number {
  return maxFrameBytes - REQUEST_HEAD_BYTES;
}
