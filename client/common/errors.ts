/**
 * The client's error classes. Most of them mean that the request is safe to retry. The exception is
 * {@link OutcomeUnknownError}: the request may already have taken effect.
 *
 * @module
 */

import { brandErrors } from "../../world/error_brands.ts";
import type { Message, MessagePosition } from "./message_types.ts";

/** Base class of all client errors. */
export class ClientError extends Error {
  override readonly name: string = "ClientError";
}

/**
 * The node rejected the request, and it had no effect. `message` comes from the node. (Exception:
 * after `disk full` from a topic's only replica, the write can survive if the node is killed before
 * space is freed; `docs/reference/text-protocol.md`.)
 */
export class ServerError extends ClientError {
  override readonly name: string = "ServerError";
  /** The stable code of an HTTP error, such as `tooLarge`, or `null` for a text protocol error. */
  code: string | null = null;
}

/** A read to the end of a topic has waited in vain for a transaction to end. */
export class OpenTransactionError extends ClientError {
  override readonly name: string = "OpenTransactionError";
}

/** The user is not authorized. `message` names the missing ACL and how to grant it. */
export class ForbiddenError extends ServerError {
  override readonly name: string = "ForbiddenError";
}

/** The topic doesn't exist. Create it with `createTopic`, then retry. */
export class UnknownTopicError extends ServerError {
  override readonly name: string = "UnknownTopicError";
}

/**
 * The node is unavailable: it is starting, stopping or isolated, or its disk has failed. The
 * request had no effect. Any other configured nodes were also unavailable, or there was no time
 * left to try them.
 */
export class UnavailableError extends ServerError {
  override readonly name: string = "UnavailableError";
}

/**
 * The offset is beyond the end of the partition or below its log start offset. Retrying doesn't
 * help. `message` states the valid range.
 */
export class OffsetOutOfRangeError extends ServerError {
  override readonly name: string = "OffsetOutOfRangeError";
}

/**
 * The topic was deleted and re-created, and the offset refers to the old topic. Nothing was read or
 * committed. To continue with the new topic, call `offsets()` and start from there.
 */
export class TopicRecreatedError extends OffsetOutOfRangeError {
  override readonly name: string = "TopicRecreatedError";
}

/**
 * The topic has several partitions, and the request didn't specify one. Use a partition name such
 * as `logs/3`. `WalrusClient.offsets` lists the partitions.
 */
export class PartitionRequiredError extends ServerError {
  override readonly name: string = "PartitionRequiredError";
}

/**
 * Another client changed the group's committed offsets after the transaction read them. Nothing was
 * written.
 */
export class OffsetMismatchError extends ServerError {
  override readonly name: string = "OffsetMismatchError";
}

/**
 * The member no longer owns the partition, so nothing was committed. The new owner receives its
 * messages again.
 */
export class PartitionLostError extends OffsetMismatchError {
  override readonly name: string = "PartitionLostError";
}

/** The client could not connect to any address. `message` includes the reason for each. */
export class ConnectError extends ClientError {
  override readonly name: string = "ConnectError";
}

/** No node responded in time. The request had no effect, or is idempotent. */
export class RequestTimeoutError extends ClientError {
  override readonly name: string = "RequestTimeoutError";
}

/**
 * The request was sent but its response was lost, so it may or may not have taken effect. A node
 * also reports this if it loses the response to a forwarded request (`ERR outcome unknown …`).
 *
 * The client never retries `put`, `get` or `http` in this case: `put` could create a duplicate, and
 * `get` could skip a message. It does retry `produce`, `commit` and transactions, which reject with
 * this error only after a timeout.
 */
export class OutcomeUnknownError extends ClientError {
  override readonly name: string = "OutcomeUnknownError";
}

/**
 * Some messages of a `produceMany` call failed. Repeating the whole call would write the others
 * twice.
 */
export class PartialProduceError extends OutcomeUnknownError {
  override readonly name: string = "PartialProduceError";
  /**
   * The position or the error of each message, in call order. Resending only the failed ones can
   * reorder a key.
   */
  readonly results: readonly (MessagePosition | Error)[];

  constructor(results: readonly (MessagePosition | Error)[]) {
    const errors = results.filter((each) => each instanceof Error);
    super(`${errors.length} of ${results.length} messages failed: ${errors[0]?.message}`);
    this.results = results;
  }
}

/** The client is closed, and the request was not sent. */
export class ClientClosedError extends ClientError {
  override readonly name: string = "ClientClosedError";
}

/**
 * The request was not sent because `maxWaiting` requests are already queued. Await some of them
 * first.
 */
export class BufferFullError extends ClientError {
  override readonly name: string = "BufferFullError";
  constructor(maxWaiting: number) {
    super(
      `${maxWaiting} requests are already queued: await some of them before sending more.`,
    );
  }
}

/**
 * An argument is invalid, such as a malformed topic name or an oversized message. Nothing was sent.
 */
export class InvalidRequestError extends ClientError {
  override readonly name: string = "InvalidRequestError";
}

/**
 * Reports a problem with jobs to a worker's `onError`. `outcome` is one of:
 *
 * - `failed`: the handler threw `cause` or timed out, or the loop exited during the job. This
 *   counts as a delivery attempt.
 * - `lost`: the lease was lost, so the result was discarded. Another worker may process the job
 *   again.
 * - `unconfirmed`: no node confirmed the result in time. It may or may not have been recorded.
 * - `ignored`: the program gave a job a result when it already had another one. The first stands.
 * - `running`: the handler runs unusually long, or `close()` timed out waiting for it.
 */
export class JobError extends ClientError {
  override readonly name: string = "JobError";
  readonly outcome: "failed" | "lost" | "unconfirmed" | "ignored" | "running";
  readonly jobs: readonly Message[];

  constructor(
    message: string,
    { jobs, outcome, ...options }: Pick<JobError, "jobs" | "outcome"> & ErrorOptions,
  ) {
    super(message, options);
    this.outcome = outcome;
    this.jobs = jobs;
  }
}

/** The peer violated the protocol, or is not a Walrus node. */
export class ProtocolError extends ClientError {
  override readonly name: string = "ProtocolError";
}

brandErrors("walrus.client", {
  BufferFullError,
  ClientClosedError,
  ClientError,
  ConnectError,
  ForbiddenError,
  InvalidRequestError,
  JobError,
  OffsetMismatchError,
  OffsetOutOfRangeError,
  OpenTransactionError,
  OutcomeUnknownError,
  PartialProduceError,
  PartitionLostError,
  PartitionRequiredError,
  ProtocolError,
  RequestTimeoutError,
  ServerError,
  TopicRecreatedError,
  UnavailableError,
  UnknownTopicError,
});
