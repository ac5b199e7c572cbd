/**
 * The one table from the broker's errors to HTTP statuses, and the body that tells an error (RFC 9457).
 *
 * @module
 */

import { HTTPException } from "hono/http-exception";
import { type ErrorCode, errorCodeOf, wireMessage } from "../../common/mod.ts";
import { GroupError, type GroupProblem } from "../../features/groups/mod.ts";
import { z } from "@hono/zod-openapi";

/** Why a request failed (RFC 9457). `code` is stable, `detail` is for people. */
export const Problem = z.object({
  title: z.string(),
  status: z.int(),
  detail: z.string(),
  code: z.string().describe("A stable name for the kind of error, such as `unknownTopic`"),
}).openapi("Problem");
export type Problem = z.infer<typeof Problem>;

/** 503 and 504: the same request may succeed later. */
const STATUSES: Readonly<Record<ErrorCode, number>> = {
  refused: 409,
  internal: 500,
  corrupt: 500,
  unknownTopic: 404,
  notLeader: 503,
  segmentClosed: 503,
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
  transactionEnding: 503,
  invalidTransactionState: 409,
  unknownProducer: 409,
  invalidTimeout: 400,
  offsetPending: 409,
  positionMoved: 409,
  fencedLeaderEpoch: 409,
  unknownLeaderEpoch: 409,
  unauthenticated: 401,
  forbidden: 403,
  shareFull: 403,
  unknownQueue: 404,
};

/** The same for what groups refuse, if it isn't 409. What only members are told isn't here: none uses HTTP. */
const GROUP_STATUSES: Partial<Record<GroupProblem, number>> = {
  unavailable: 503,
  invalidGroup: 400,
  unknownGroup: 404,
};

/** The type of {@link problemResponse}. */
export const PROBLEM_TYPE = "application/problem+json";

const TITLES: Readonly<Record<number, string>> = {
  400: "The request is invalid",
  401: "Log in first",
  403: "You may not do this",
  404: "There is no such thing",
  405: "The method is not allowed here",
  409: "This is impossible in the present state",
  410: "This is no longer there",
  413: "This is too large",
  415: "The body has the wrong type",
  421: "The request is for another host",
  431: "The request's head is too large",
  500: "The node has failed",
  503: "Not available now: try again",
  504: "The outcome is unknown",
  507: "The disk is full",
};

/** An error that only HTTP has. */
export class HttpError extends Error {
  override readonly name = "HttpError";
  constructor(
    readonly status: number,
    readonly code: string,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

/** The same error for a client, with more to tell. */
export function explained(error: unknown, more: string): HttpError {
  const { code, detail, status } = problemOf(error);
  return new HttpError(status, code, `${detail}: ${more}`, { cause: error });
}

/** What a client is told about an error. */
export function problemOf(error: unknown): Problem {
  const { code, status } = placeOf(error);
  const isOwn = error instanceof HttpError || error instanceof HTTPException;
  const detail = status === 415 && !(error instanceof HttpError)
    ? "send it with the header Content-Type: application/json"
    : isOwn
    ? error.message
    : wireMessage(error);
  return { title: TITLES[status] ?? "", status, detail, code };
}

function placeOf(error: unknown): { code: string; status: number } {
  if (error instanceof HttpError) return error;
  if (error instanceof HTTPException) return { code: "invalidRequest", status: error.status };
  if (error instanceof GroupError) {
    return { code: error.problem, status: GROUP_STATUSES[error.problem] ?? 409 };
  }
  const code = errorCodeOf(error);
  return { code, status: STATUSES[code] };
}

/** The response for an error. */
export function problemResponse(error: unknown): Response {
  const problem = problemOf(error);
  return new Response(`${JSON.stringify(problem)}\n`, {
    status: problem.status,
    headers: { "content-type": PROBLEM_TYPE },
  });
}
