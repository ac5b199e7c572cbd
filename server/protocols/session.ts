/**
 * What the listener knows of a session, and a session of its connection.
 *
 * @module
 */

import type { Clock, Scheduler } from "../../world/mod.ts";
import type { SharedReports } from "../reports/mod.ts";
import type { Access } from "../auth/mod.ts";
import type { BufferBudget } from "./buffer_budget.ts";
import type { ClientConnection } from "./client_connection.ts";
import type { ConnectionGuard } from "./connection_guard.ts";
import type { MemoryBudget, MemoryPool } from "../common/mod.ts";

/** What each idle session may hold in its buffers, bytes. */
export const IDLE_SESSION_BYTES_MAX: number = 12 * 1024;

/**
 * The node has closed a client's connection, and its protocol has no answer that says why. The message is for the node's log:
 * what the client has sent, and what to do about it.
 */
export class DisconnectError extends Error {
  override readonly name = "DisconnectError";
}

/** One client connection of any protocol. */
export interface Session {
  /**
   * Serves until the client, {@link finish} or {@link end} closes the connection, and closes it.
   *
   * @throws {DisconnectError}
   * @throws {NetworkError} if the connection broke.
   * @throws what nobody expects, and what ends this connection only.
   */
  run(): Promise<void>;
  /** Finishes the present requests, reads nothing more, and closes the connection. Requests that wait end now. */
  finish(): void;
  /** For clients that go to another node when their connection ends: the same at a moment that costs them no request. */
  finishWhenIdle?(): void;
  /** Closes the connection, if possible after it has told the client the reason. */
  end(reason: string): void;
  /** Bytes that the session's buffers hold. */
  readonly bufferedBytes: number;
  /** Number of completed reads. `ClientConnection` counts the writes. */
  readonly progress: number;
  /**
   * Whether the client must send the rest of a request. If it makes no progress for too long, the listener ends the session.
   * It does the same with a client that doesn't read.
   */
  readonly isMidRequest: boolean;
  /** Whether the client disconnects by itself when the broker is unavailable. */
  readonly disconnectsByItself: boolean;
}

/** What the sessions of one node share. */
export interface SessionBudgets {
  memory: MemoryBudget;
  reads: BufferBudget;
  responses: BufferBudget;
  longMessages: MemoryPool;
  longRequests: MemoryPool;
  /** Number of partitions of a topic; of the cluster for `null`. */
  partitionCount: (topic: string | null) => number;
  /** Call it when unread responses exceed their share. The listener may disconnect clients. */
  onOverBudget: () => void;
  turns: Scheduler;
  /** Makes the JSON of reports. */
  reports: SharedReports;
}

/** What a session gets from the listener. */
export interface AcceptedClient {
  /** Returns the client's bytes from the first one on. */
  connection: ClientConnection;
  /** Number of the node's listener that accepted it (`NodeConfig.clients`). */
  listener: number;
  /** When the connection was accepted, by the node's clock. */
  acceptedMs: number;
  /** An exception in one of its timers ends only this connection. */
  clock: Clock;
  /** For event listeners, and for promises that nobody awaits. */
  guard: ConnectionGuard;
  budgets: SessionBudgets;
  /** Who the client is, and what it may do. If it must log in and doesn't, the listener closes the connection soon. */
  access: Access;
  /**
   * Makes another access for this client: one connection may carry the HTTP requests of several users. `forwardedFor`: whom a
   * proxy says that it asks for.
   */
  openAccess: (forwardedFor?: string | null) => Access;
  /** How long the user's quota delays the next request, milliseconds, after a response with so many bytes. */
  delayMs: (responseBytes: number) => number;
  /** Resolves when the user's quota lets it send a request. Reads wait by themselves. */
  awaitQuota: () => Promise<void>;
  /** See `ClientConnection.letPass()`. */
  letPass: () => void;
}

/** Makes the session for a client, which the caller runs. There is one such function for each protocol. */
export type OpenSession = (client: AcceptedClient) => Session;
