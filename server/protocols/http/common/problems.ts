/**
 * Maps broker errors to HTTP status codes and problem details (RFC 9457).
 *
 * @module
 */

import { STATUS_CODES } from "node:http";
import {
  type ErrorCode,
  errorCodeOf,
  SchemaMismatchError,
  wireMessage,
} from "../../../common/mod.ts";
import { InvalidMessageError, KeyReusedError } from "../../../broker/mod.ts";
import { GroupError, type GroupProblem } from "../../../features/groups/mod.ts";
import { z } from "@hono/zod-openapi";
import { RecordBatchError, TooManyHeadersError } from "../../../records/record_batch.ts";

/** Problem details (RFC 9457). `code` is stable, and `detail` is human-readable. */
export const Problem = z.object({
  title: z.string(),
  status: z.int(),
  detail: z.string(),
  code: z.string().describe("A stable error code, such as `unknownTopic`"),
  storedLines: z.int().optional().describe(
    "For a line stream: the number of lines that were stored before the first failure",
  ),
}).openapi("Problem");
export type Problem = z.infer<typeof Problem>;

/** The error codes that HTTP reports. */
type HttpErrorCode = Exclude<ErrorCode, "notLeader" | "segmentClosed">;

/**
 * Returns the code that HTTP reports. Any node serves any request, so a leader change only calls
 * for a retry.
 */
export function httpCodeOf(code: ErrorCode): HttpErrorCode {
  return code === "notLeader" || code === "segmentClosed" ? "unavailable" : code;
}

/** The status of each error code. 503 and 504 are transient. */
export const STATUSES: Readonly<Record<HttpErrorCode, number>> = {
  conflict: 409,
  changed: 412,
  internal: 500,
  corrupt: 500,
  unknownTopic: 404,
  invalidSetting: 400,
  unavailable: 503,
  outcomeUnknown: 504,
  topicRecreated: 410,
  offsetOutOfRange: 410,
  diskFull: 507,
  storageFailed: 503,
  tooLarge: 413,
  topicExists: 409,
  invalidPartitions: 400,
  invalidReplicationFactor: 400,
  invalidAssignment: 400,
  outOfOrderSequence: 409,
  producerFenced: 409,
  concurrentTransactions: 503,
  invalidTransactionState: 409,
  unknownProducer: 409,
  invalidTimeout: 400,
  unstableOffsetCommit: 409,
  offsetMismatch: 409,
  fencedLeaderEpoch: 409,
  unknownLeaderEpoch: 409,
  unauthenticated: 401,
  forbidden: 403,
  limitExceeded: 403,
  unknownQueue: 404,
};

/** Statuses of group errors. The default is 409. */
const GROUP_STATUSES: Partial<Record<GroupProblem, number>> = {
  unavailable: 503,
  invalidGroup: 400,
  invalidRequest: 400,
  unknownGroup: 404,
};

/** A message itself is at fault, so the others of its request can be sent without it. */
const INVALID_RECORD = { code: "invalidRecord", status: 400 } as const;
const TOO_LARGE = { code: "tooLarge", status: STATUSES.tooLarge } as const;
/** The faults of a batch that are due to its records. The others are a `conflict`. */
const BATCH_PROBLEMS: Partial<Record<RecordBatchError["code"], { code: string; status: number }>> =
  {
    INVALID_RECORD,
    INVALID_TIMESTAMP: INVALID_RECORD,
    MESSAGE_TOO_LARGE: TOO_LARGE,
  };

/** The media type of {@link problemResponse}. */
export const PROBLEM_TYPE = "application/problem+json";

/** Ends the advice for text that UTF-8 can't represent. */
export const BINARY_FORM = 'the bytes in JSON as {"base64": "..."}';

/** An HTTP-specific error with an explicit status. */
export class HttpError extends Error {
  override readonly name = "HttpError";
  /** The field of the same name in {@link Problem}. */
  storedLines?: number;
  constructor(
    readonly status: number,
    readonly code: string,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

/** Returns the error for an invalid request, with status 400. */
export function invalidRequest(detail: string): HttpError {
  return new HttpError(400, "invalidRequest", detail);
}

/** Wraps an error, keeping its status and code and appending `more` to its detail. */
export function withDetail(error: unknown, more: string): HttpError {
  const { code, detail, status } = problemOf(error);
  return new HttpError(status, code, `${detail}: ${more}`, { cause: error });
}

/** Converts an error to problem details. */
export function problemOf(error: unknown): Problem {
  const { code, status } = classify(error);
  const isPlain = error instanceof HttpError || error instanceof InvalidMessageError ||
    error instanceof KeyReusedError;
  const detail = isPlain ? error.message : wireMessage(error);
  const problem = { title: STATUS_CODES[status] ?? "", status, detail, code };
  const storedLines = error instanceof HttpError ? error.storedLines : undefined;
  return storedLines === undefined ? problem : { ...problem, storedLines };
}

function classify(error: unknown): { code: string; status: number } {
  if (error instanceof HttpError) return error;
  if (error instanceof InvalidMessageError || error instanceof SchemaMismatchError) {
    return INVALID_RECORD;
  }
  if (error instanceof TooManyHeadersError) return TOO_LARGE;
  if (error instanceof RecordBatchError && error.code in BATCH_PROBLEMS) {
    return BATCH_PROBLEMS[error.code]!;
  }
  if (error instanceof KeyReusedError) return { code: "idempotencyKeyReused", status: 409 };
  if (error instanceof GroupError) {
    return { code: error.problem, status: GROUP_STATUSES[error.problem] ?? 409 };
  }
  const code = httpCodeOf(errorCodeOf(error));
  return { code, status: STATUSES[code] };
}

/** Converts an error to a response. */
export function problemResponse(error: unknown): Response {
  const problem = problemOf(error);
  return new Response(`${JSON.stringify(problem)}\n`, {
    status: problem.status,
    headers: { "content-type": PROBLEM_TYPE },
  });
}
