/**
 * RPC errors. Each class specifies whether the RPC may have taken effect.
 *
 * @module
 */

/** There is no connection to the node. The request was not sent. */
export class PeerUnavailableError extends Error {
  override readonly name = "PeerUnavailableError";
}

/** The send queue for the node is full. The request was not sent. */
export class OverloadedError extends Error {
  override readonly name = "OverloadedError";
}

/** The request exceeds the maximum message size. It was not sent, and a retry cannot succeed. */
export class CallTooLargeError extends Error {
  override readonly name = "CallTooLargeError";
}

/** The RPC timed out. It may have taken effect, or may still do so. */
export class CallTimeoutError extends Error {
  override readonly name = "CallTimeoutError";
}

/** The connection closed before the response arrived. The RPC may have taken effect. */
export class ConnectionLostError extends Error {
  override readonly name = "ConnectionLostError";
}

/** Error codes of the RPC layer. Application codes start at {@link FIRST_APPLICATION_CODE}. */
export const RpcCode = {
  /** The handler failed unexpectedly. The RPC may have taken effect. */
  internal: 0,
  /** The connection has too many requests in progress. The handler was not called. */
  overloaded: 1,
  /** The node runs an older version that lacks the method. */
  unknownMethod: 2,
} as const;
/** The lowest application error code. */
export const FIRST_APPLICATION_CODE = 16;

/** Thrown by a handler to reject a request. The caller receives a {@link RemoteError}. */
export class RpcRejection extends Error {
  override readonly name = "RpcRejection";
  constructor(
    /** An application code is at least {@link FIRST_APPLICATION_CODE}. */
    readonly code: number,
    message: string,
    /** Machine-readable details. */
    readonly detail: Uint8Array = new Uint8Array(0),
  ) {
    super(message);
  }
}

/** The remote handler rejected the request, or failed. */
export class RemoteError extends Error {
  override readonly name = "RemoteError";
  constructor(readonly code: number, message: string, readonly detail: Uint8Array) {
    super(message);
  }
}
