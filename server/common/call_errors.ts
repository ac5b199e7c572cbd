/**
 * The errors of calls to other nodes. Each class says whether the call may have had an effect.
 *
 * @module
 */

/** No connection to the node: the call was certainly not sent. */
export class PeerUnavailableError extends Error {
  override readonly name = "PeerUnavailableError";
}

/** Too much is queued for the node: the call was certainly not sent. */
export class OverloadedError extends Error {
  override readonly name = "OverloadedError";
}

/** The call is longer than a message can be: it was certainly not sent, and never can be. */
export class CallTooLongError extends Error {
  override readonly name = "CallTooLongError";
}

/** No reply in time. The call may have had an effect, or may still have one. */
export class CallTimeoutError extends Error {
  override readonly name = "CallTimeoutError";
}

/** The connection ended before the reply came. The call may have had an effect. */
export class ConnectionLostError extends Error {
  override readonly name = "ConnectionLostError";
}

/** Codes of refusals by this folder. Those of the parts start at {@link FIRST_OWN_CODE}. */
export const RpcCode = {
  /** The handler failed unexpectedly: the call may have had an effect. */
  internal: 0,
  /** Too many calls of this connection are being handled: the handler did not get this one. */
  overloaded: 1,
  /** The node runs an older program, which lacks the method. */
  unknownMethod: 2,
} as const;
/** First code for the parts' own refusals. */
export const FIRST_OWN_CODE = 16;

/** Thrown by a handler to refuse a call. The caller gets a {@link RemoteError}. */
export class RpcRejection extends Error {
  override readonly name = "RpcRejection";
  constructor(
    /** {@link FIRST_OWN_CODE} or more. */
    readonly code: number,
    message: string,
    /** Data for programs, besides the code. */
    readonly detail: Uint8Array = new Uint8Array(0),
  ) {
    super(message);
  }
}

/** The other node's handler refused the call, or failed. */
export class RemoteError extends Error {
  override readonly name = "RemoteError";
  constructor(readonly code: number, message: string, readonly detail: Uint8Array) {
    super(message);
  }
}
