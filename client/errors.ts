/**
 * The client's errors. After most of them it is safe to send the request again. The exception is
 * {@link OutcomeUnknownError}: the request may have taken effect already.
 *
 * @module
 */

import type { Message } from "./message_types.ts";

/** Base class of all errors of the client. */
export class ClientError extends Error {
  override readonly name: string = "ClientError";
}

/**
 * The node refused the request, which had no effect. `message` is the node's. (One exception: `disk full` from a topic's only
 * node, if that node is killed before there is room again; see `spec/PROTOCOL.md`.)
 */
export class ServerError extends ClientError {
  override readonly name: string = "ServerError";
  /** The stable code of an HTTP error, such as `tooLarge`; `null` for errors of the text protocol. */
  code: string | null = null;
}

/** The user may not do this. `message` says which right is missing, and how to get it. */
export class ForbiddenError extends ServerError {
  override readonly name: string = "ForbiddenError";
}

/** The topic doesn't exist. Create it with `register`, then try again. */
export class UnknownTopicError extends ServerError {
  override readonly name: string = "UnknownTopicError";
}

/**
 * The node can't serve now: it is starting or stopping, its disk has failed, or it is cut off from the others. The request
 * had no effect. If the client has other addresses, those nodes couldn't serve either, or there was no time to ask them.
 */
export class UnavailableError extends ServerError {
  override readonly name: string = "UnavailableError";
}

/**
 * The partition has no message at this offset, and waiting won't help: the offset is past its end, or the message was
 * trimmed. `message` says which offsets there are.
 */
export class OffsetOutOfRangeError extends ServerError {
  override readonly name: string = "OffsetOutOfRangeError";
}

/**
 * The topic was deleted and created again. The offset belongs to the old topic and means nothing in the new one. Nothing was
 * read or moved. To go on with the new topic, get its `offsets()` and begin there.
 */
export class TopicRecreatedError extends OffsetOutOfRangeError {
  override readonly name: string = "TopicRecreatedError";
}

/**
 * The topic has several partitions, and an offset is a place in one of them: name it, as in `logs/3`. `WalrusClient.offsets`
 * lists them.
 */
export class PartitionNeededError extends ServerError {
  override readonly name: string = "PartitionNeededError";
}

/** A transaction's group isn't where the transaction has read from: somebody else has moved it. Nothing was written. */
export class PositionMovedError extends ServerError {
  override readonly name: string = "PositionMovedError";
}

/** The client could not connect to any address. `message` gives the reason for each. */
export class ConnectError extends ClientError {
  override readonly name: string = "ConnectError";
}

/** No node answered in time. The request had no effect, or can be repeated without harm. */
export class RequestTimeoutError extends ClientError {
  override readonly name: string = "RequestTimeoutError";
}

/**
 * The request was sent, but its answer was lost: it may have taken effect or not. The node can report this, too, when it lost
 * the answer of another node (`ERR outcome unknown …`).
 *
 * The client never repeats `put`, `get` and `http`. A repeated `put` could append the message twice, and a repeated `get` could
 * skip one. It does repeat `produce`, `commit` and transactions: they reject with this error only when their time is up.
 */
export class OutcomeUnknownError extends ClientError {
  override readonly name: string = "OutcomeUnknownError";
}

/** The client is closed, and the request was not sent. */
export class ClientClosedError extends ClientError {
  override readonly name: string = "ClientClosedError";
}

/** Too many requests are waiting (`maxWaiting`), so this one was not sent. Await some of them first. */
export class TooManyRequestsError extends ClientError {
  override readonly name: string = "TooManyRequestsError";
  constructor(maxWaiting: number) {
    super(
      `${maxWaiting} requests are waiting to be sent: await some of them before you make more.`,
    );
  }
}

/** The arguments are wrong, for example a bad topic name or a message that is too long. Nothing was sent. */
export class InvalidRequestError extends ClientError {
  override readonly name: string = "InvalidRequestError";
}

/**
 * Reports jobs to a worker's `onError`. `outcome` says what became of them:
 *
 * - `failed`: the handler threw `cause`, or the loop was left during the job. The attempt counts.
 * - `lost`: the lease was lost, so the result doesn't count. Another worker may do the job again.
 * - `unconfirmed`: no node confirmed the result in time. It may count or not.
 * - `running`: `close()` has stopped waiting for the handler.
 */
export class JobError extends ClientError {
  override readonly name: string = "JobError";
  readonly outcome: "failed" | "lost" | "unconfirmed" | "running";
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

/** The other side doesn't speak this protocol. */
export class ProtocolError extends ClientError {
  override readonly name: string = "ProtocolError";
}
