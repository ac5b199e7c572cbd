/**
 * What a session knows of its client's user.
 *
 * @module
 */

/** Who gives the cluster's password. It has full access. No user can have such a name. */
export const CLUSTER_OWNER = "@cluster";
/** Who gives the token in the node's data directory. It has full access at this node. */
export const LOCAL_OWNER = "@local";

/** A login by SCRAM (RFC 5802) that is going on. */
export interface ScramExchange {
  /** Whether the client is logged in. Then there is no further message. */
  readonly isDone: boolean;
  /**
   * Takes the client's next message, and returns the answer.
   *
   * @throws {UnauthenticatedError | UnavailableError} as `Access.logIn()`. The exchange is over then.
   */
  next(message: Uint8Array): Promise<Uint8Array>;
}
