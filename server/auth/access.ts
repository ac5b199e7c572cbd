/**
 * Authentication types and constants that protocol sessions use.
 *
 * @module
 */

/**
 * Principal of a client that presents the cluster password. It has full access. No user can have
 * this name.
 */
export const CLUSTER_OWNER = "@cluster";
/**
 * Principal of a client that presents the owner token from the data directory. It has full access
 * on this node.
 */
export const LOCAL_OWNER = "@local";

/** A SCRAM authentication exchange (RFC 5802) in progress. */
export interface ScramExchange {
  /** Whether the client is authenticated. No further message follows. */
  readonly isDone: boolean;
  /**
   * Processes the client's next message and returns the response.
   *
   * @throws {UnauthenticatedError | UnavailableError} as `Access.logIn()` does. An error ends the
   * exchange.
   */
  next(message: Uint8Array): Promise<Uint8Array>;
}
