/**
 * Produce: appends a batch to each partition.
 *
 * @module
 */

import { errorCodeOf, UnavailableError, wireMessage } from "../../../common/mod.ts";
import { checkProducedBatch, RecordBatchError } from "../../../messages/mod.ts";
import { DisconnectError } from "../../mod.ts";
import type { ApiSchema } from "../codec/mod.ts";
import {
  api,
  askAll,
  type Call,
  ERROR_CODES,
  errorFields,
  KafkaError,
  type KafkaParts,
  NO_ERROR,
  optional,
  type RequestTo,
  type ResponseOf,
} from "./api.ts";
import { partitionOf } from "./names.ts";

/** What a batch may be shorter than a request, for the request's other fields, bytes. */
const REQUEST_HEAD_BYTES = 64 * 1024;
/** Partitions of one request that are appended to at the same time. Each costs up to 0.2 ms if it is unknown. */
const PARTITIONS_AT_ONCE = 256;
/** Versions, see below. */
const ABORTABLE_SINCE = 11;
const ADDS_SINCE = 12;

/**
 * Version 5: the first offset that is left. 7: zstd. 8: which records were refused, and why. 11: an error after which a
 * transaction can be aborted. 12: a batch adds its partition to the transaction.
 *
 * ⛔ Clients are told that it begins with 0 (`frames.ts`).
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
  /** The length of a batch that was left out when the request was read (`long_produce.ts`). */
  omittedBytes?: number;
};
type PartitionResult = ProduceResponse["responses"][number]["partitionResponses"][number];

/**
 * Appends a batch to each partition. The connection's next request begins when all of these appends have begun, so that
 * requests stay in their order. `null`: the client wants no answer.
 */
export const produce = api(
  PRODUCE,
  (request, call) => appendAll(request, call).then((results) => responseTo(request, results)),
);

function responseTo(
  request: ProduceRequest,
  results: readonly PartitionResult[],
): ProduceResponse | null {
  let from = 0;
  const responses = request.topicData.map(({ name, partitionData }) => ({
    name,
    partitionResponses: results.slice(from, from += partitionData.length),
  }));
  if (request.acks !== 0) return { responses };
  const failed = responses.flatMap(({ partitionResponses }) => partitionResponses)
    .find(({ errorCode }) => errorCode !== ERROR_CODES.NONE);
  if (failed !== undefined) throw unansweredError(failed);
  return null;
}

/**
 * Ends the connection of a client that wants no answer: it has no other way to hear that it should look for the topic's
 * leader. Clients do that by themselves, so only other reasons are for the log.
 */
export function unansweredError({ errorCode, errorMessage }: PartitionResult): Error {
  const text = `a message was refused that wanted no answer (acks=0): ${errorMessage}`;
  return errorCode === ERROR_CODES.NOT_LEADER_OR_FOLLOWER
    ? new UnavailableError(text)
    : new DisconnectError(text);
}

function appendAll(request: ProduceRequest, call: Call): Promise<PartitionResult[]> {
  const all = request.topicData.flatMap(({ name, partitionData }) =>
    partitionData.map((partition) => ({ name, partition }))
  );
  const append = ({ name, partition }: typeof all[number]) =>
    appendTo(name, partition, { request, call });
  if (all.length <= PARTITIONS_AT_ONCE) return Promise.all(all.map(append));
  const { promise: haveBegun, resolve: onBegun } = Promise.withResolvers<void>();
  call.holdBack(haveBegun);
  const last = all.at(-1);
  return askAll(all, call.budgets.turns, (item) => {
    const appended = append(item);
    if (item === last) onBegun();
    return appended;
  }, PARTITIONS_AT_ONCE);
}

/** Never rejects. */
function appendTo(
  topic: string,
  partition: PartitionData,
  options: { request: ProduceRequest; call: Call },
): Promise<PartitionResult> {
  const { index } = partition;
  try {
    const logStartOffset = () => options.call.appends().startOffset(partitionOf(topic, index));
    return append(topic, partition, options).then(
      (place) => ({ index, ...NO_ERROR, ...place, logStartOffset: logStartOffset() }),
      (error) => refusal(index, errorFor(error, options.call.version)),
    );
  } catch (error) {
    return Promise.resolve(refusal(index, error));
  }
}

/** Older clients take some errors of transactions for fatal ones, or don't know them. */
function errorFor(error: unknown, version: number): unknown {
  const code = errorCodeOf(error);
  if (code === "transactionEnding" && version < ADDS_SINCE) {
    return new KafkaError("NOT_ENOUGH_REPLICAS", wireMessage(error));
  }
  if (code === "invalidTransactionState" && version >= ABORTABLE_SINCE) {
    return new KafkaError("TRANSACTION_ABORTABLE", wireMessage(error));
  }
  return error;
}

/** Whether everything in the request was appended. */
export function isStored({ responses }: ProduceResponse): boolean {
  return responses.every(({ partitionResponses }) =>
    partitionResponses.every(({ errorCode }) => errorCode === ERROR_CODES.NONE)
  );
}

/** What the client is told about a batch that was not appended. */
export function refusal(index: number, error: unknown): PartitionResult {
  const fields = errorFields(error, "produce");
  const isRecord = fields.errorCode === ERROR_CODES.INVALID_RECORD;
  const messages = isRecord && error instanceof RecordBatchError ? error.messages : [];
  const recordErrors = messages.map((batchIndex) => (
    { batchIndex, batchIndexErrorMessage: fields.errorMessage }
  ));
  return { index, ...fields, baseOffset: -1, recordErrors };
}

function append(
  topic: string,
  { index, omittedBytes, records }: PartitionData,
  { request, call }: { request: ProduceRequest; call: Call },
): Promise<{ baseOffset: number; logAppendTimeMs: number }> {
  if (![-1, 0, 1].includes(request.acks)) {
    throw new KafkaError("INVALID_REQUIRED_ACKS", `acks is ${request.acks}, and not 0, 1 or all`);
  }
  if (omittedBytes !== undefined) {
    mustFit(omittedBytes, call.parts);
    call.onSent(call.appends().postpone(partitionOf(topic, index)));
    throw new UnavailableError("the request has no room for this batch: send it again");
  }
  const batch = records ?? new Uint8Array(0);
  checkBatch(batch, call.parts);
  const { transactionalId } = request;
  const write = transactionalId === null
    ? undefined
    : { transactionalId, mayAdd: call.version >= ADDS_SINCE };
  const [appends, partition] = [call.appends(), partitionOf(topic, index)];
  return new Promise((done, reject) => {
    const resolve = (baseOffset: number, logAppendTimeMs = -1) =>
      done({ baseOffset, logAppendTimeMs });
    appends.begin(partition, batch, { resolve, reject }, write);
  });
}

/** Refuses a batch that is damaged or too long. */
export function checkBatch(batch: Uint8Array, parts: KafkaParts): void {
  mustFit(batch.length, parts);
  checkProducedBatch(batch, parts.crc32c);
}

function mustFit(lengthBytes: number, parts: KafkaParts): void {
  const limitBytes = batchBytesMax(parts);
  if (lengthBytes <= limitBytes) return;
  const message = `the batch has ${lengthBytes} bytes, and the limit is ${limitBytes}`;
  throw new KafkaError("MESSAGE_TOO_LARGE", message);
}

/** Notes which batches are missing in a request, by their lengths in the order of the request. */
export function noteOmitted(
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

/** The longest batch, bytes. */
export function batchBytesMax({ maxFrameBytes }: Pick<KafkaParts, "maxFrameBytes">): number {
  return maxFrameBytes - REQUEST_HEAD_BYTES;
}
