/**
 * The interfaces between the client listener and the protocol sessions.
 *
 * @module
 */

import type { Clock, Scheduler } from "../../world/mod.ts";
import type { Shares } from "../quotas/mod.ts";
import type { Access } from "../auth/mod.ts";
import type { BufferBudget } from "./buffer_budget.ts";
import type { ClientConnection } from "./client_connection.ts";
import type { ConnectionGuard } from "./connection_guard.ts";
import type { StartGate } from "./start_gate.ts";
import type { MemoryBudget, MemoryPool, SharedReports } from "../common/mod.ts";

/** Maximum buffer memory of an idle session, in bytes. */
export const IDLE_SESSION_BYTES_MAX: number = 12 * 1024;

/**
 * The node closed a connection, and the protocol cannot report the reason to the client. The
 * message goes to the node's log. It describes what the client sent and how to fix it.
 */
export class DisconnectError extends Error {
  override readonly name = "DisconnectError";
}

/** See {@link Session.end}. */
export interface EndOptions {
  /** Whether the client was too slow. Default: false, the node can't serve it. */
  readonly isTimeout?: boolean;
}

/** One client connection of any protocol. */
export interface Session {
  /**
   * Serves requests until the client disconnects, or {@link finish} or {@link end} is called.
   * Closes the connection.
   *
   * @throws {DisconnectError}
   * @throws {NetworkError} if the connection failed.
   * @throws any unexpected error, which closes only this connection.
   */
  run(): Promise<void>;
  /**
   * Stops reading, completes the in-flight requests, and closes the connection. Long polls return
   * immediately.
   */
  finish(): void;
  /**
   * Like {@link finish}, but waits until no request is in flight. For clients that switch nodes on
   * disconnect.
   */
  finishWhenIdle?(): void;
  /** Called when a stopping node starts to redirect its clients. Long polls return immediately. */
  onRedirecting?(): void;
  /**
   * Ends the requests of a login that is no longer valid. For protocols that authenticate each
   * request.
   */
  onLoggedOut?(): void;
  /** Closes the connection, after sending the reason to the client if possible. */
  end(reason: string, options?: EndOptions): void;
  /** Total size of the session's buffers, in bytes. */
  readonly bufferedBytes: number;
  /**
   * Number of completed reads. `ClientConnection` counts the writes. It must never decrease,
   * because the listener takes an unchanged sum of both for a stall.
   */
  readonly progress: number;
  /**
   * Whether a request is partially received. If the client makes no progress for too long, the
   * listener closes the session, as it does for a client that stops reading.
   */
  readonly isMidRequest: boolean;
  /** Whether the client disconnects on its own when the broker is unavailable. */
  readonly disconnectsByItself: boolean;
}

/** The memory budgets and other resources that all sessions of a node share. */
export interface SessionBudgets {
  memory: MemoryBudget;
  reads: BufferBudget;
  /**
   * Bytes of Kafka fetch sessions, by user. They also count as the buffers of their connections.
   */
  fetchSessions: Shares;
  responses: MemoryPool;
  largeMessages: MemoryPool;
  largeRequests: MemoryPool;
  /** Returns the number of partitions in a topic, or in the cluster if `topic` is `null`. */
  partitionCount: (topic: string | null) => number;
  hasConnectionQuota: (user: string | null) => boolean;
  /**
   * Reports response bytes that no pool had room for. The listener may then disconnect clients that
   * don't read.
   */
  onUnreserved: (bytes: number) => void;
  scheduler: Scheduler;
  /** Serializes status reports to JSON, once for all concurrent requests. */
  reports: SharedReports;
  startGate: StartGate;
  /**
   * For each user with a listing in progress, a promise that resolves when its last one has ended.
   */
  listings: Map<string | null, Promise<void>>;
}

/** An accepted connection and its context, which the listener passes to a session. */
export interface AcceptedClient {
  /** Reads start at the client's first byte, including the bytes used for protocol detection. */
  connection: ClientConnection;
  /** Index of the accepting listener in `NodeConfig.clients`. */
  listener: number;
  /** The time at which the connection was accepted, on the node's clock. */
  acceptedMs: number;
  /** A guarded clock: an exception in a timer callback closes only this connection. */
  clock: Clock;
  /** Catches errors in event listeners and detached promises. */
  guard: ConnectionGuard;
  budgets: SessionBudgets;
  /**
   * The client's identity and ACLs. If it must authenticate and doesn't, the listener soon closes
   * the connection.
   */
  access: Access;
  /**
   * Creates a new `Access`, the object that holds a login and checks its ACLs. One connection may
   * need several, because it may carry HTTP requests of several users. `forwardedFor` is the
   * original client's address, as reported by a proxy.
   */
  openAccess: (forwardedFor?: string | null) => Access;
  login: ConnectionLogin;
}

/** What the listener knows about a connection's login. Only HTTP needs it. */
export interface ConnectionLogin {
  /** Whether the listener closes the connection unless it logs in soon. */
  isAwaited(): boolean;
  /**
   * Called after each HTTP request. If the connection is from a trusted proxy, it then counts
   * toward no user's connection quota while it is idle. A proxy spreads requests over a pool of
   * connections, so one user's sequential requests could otherwise make all of them count toward
   * that user's quota.
   */
  suspend(): void;
  /**
   * Called when a request reuses the last login.
   * @throws {UnavailableError} if the user is at its connection quota.
   */
  resume(): void;
}

/**
 * Creates the session for a client, which the caller then runs. Each protocol provides one such
 * factory.
 */
export type OpenSession = (client: AcceptedClient) => Session;
