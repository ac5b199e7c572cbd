/**
 * Accepts client connections, and limits their number and memory.
 *
 * @module
 */

import {
  acceptAll,
  type Clock,
  type Connection,
  type Listener,
  type LogFields,
  type Logger,
  LogLimiter,
  NetworkError,
  networkOf,
  PendingConnections,
  sleep,
  type Timer,
} from "../../world/mod.ts";
import type { Access } from "../auth/mod.ts";
import {
  CLIENTS_MOVE_MS,
  errorCodeOf,
  isBug,
  type MemoryBudget,
  type RequestBugs,
  UnavailableError,
  wireMessage,
  withLimit,
} from "../common/mod.ts";
import { capacityIn, type UserQuotas } from "../quotas/mod.ts";
import { SharedReports } from "../reports/mod.ts";
import { defineRowMetrics, gauge, type Metrics } from "../metrics/mod.ts";
import { BufferBudget } from "./buffer_budget.ts";
import { ClientConnection } from "./client_connection.ts";
import { ConnectionGuard } from "./connection_guard.ts";
import { DetectedSession, type ProtocolSessions } from "./detected_session.ts";
import type { Protocol } from "./protocol.ts";
import { DisconnectError, IDLE_SESSION_BYTES_MAX, type SessionBudgets } from "./session.ts";

/** Maximum number of connections, if the memory budget allows it. Further ones get an error and are closed. */
export const CLIENT_CONNECTIONS_MAX = 20_000;
/** Part of the share `connections` that idle sessions may take. Buffers that have grown may keep the rest. */
const IDLE_FRACTION_MAX = 3 / 4;
/**
 * Interval of the sweep, milliseconds. A client that makes no progress between two sweeps, in the middle of a frame or
 * with unread responses, is closed.
 */
export const SWEEP_MS = 30_000;
/** How long clients have to disconnect by themselves before the node stops, milliseconds. */
const DISCONNECT_GRACE_MS = 150;
/** Where clients must log in, a connection that hasn't is closed after so long, milliseconds. */
export const LOGIN_TIMEOUT_MS = 10_000;
/** Such connections at the same time. */
const UNAUTHENTICATED_MAX = 1024;
/** How often it is checked who is logged out, and how long the buffers are, milliseconds. */
export const CHECK_MS = 250;
/** What a client does wrong is logged at most this often for its host, milliseconds. */
const REPEATED_LINE_MS = 60_000;
/** Such lines in that time, for all hosts together. */
const REPEATED_LINES_MAX = 20;

const EVICTED = "it made no progress while other clients waited for its memory: " +
  "check the client's network, or give the node more with --memory";

/** What the listener needs. */
export interface ClientListenerParts {
  clock: Clock;
  logger: Logger;
  bugs: RequestBugs;
  memory: MemoryBudget;
  partitionCount: SessionBudgets["partitionCount"];
  sessions: ProtocolSessions;
  /** Largest request, bytes. */
  maxFrameBytes: number;
  /** Makes the access of a new client. `onLogIn`: called when it has logged in. If that throws, the login has failed. */
  openAccess: (
    connection: Connection,
    onLogIn: () => void,
    forwardedFor?: string | null,
  ) => Access;
  quotas: UserQuotas;
  /** One more listener, whose clients are told the addresses of the first. */
  ownerListener?: Listener | undefined;
}

/** See {@link ClientListener.connections}. */
export type ConnectionCounts = Record<Protocol | "unknown", number>;

interface ServedSession {
  /** Whether the client was served, and must log in now: its user has changed, or there were none before. */
  isLoggedOut: () => boolean;
  /** Completed reads and writes at the last sweep. */
  progress: number;
  connection: ClientConnection;
  /** Whether the client waits because of its quota. */
  isDelayed: () => boolean;
  /** See {@link Access.user}. */
  user: () => string | null;
  ended: Promise<void>;
}

/** One per node. */
export class ClientListener {
  readonly #listeners: readonly Listener[];
  readonly #parts: ClientListenerParts;
  readonly #budgets: SessionBudgets;
  readonly #connectionsMax: number;
  readonly #sessions: Map<DetectedSession, ServedSession> = new Map();
  readonly #unauthenticated = new PendingConnections(UNAUTHENTICATED_MAX);
  #timers: Timer[] = [];
  #check: Timer | null = null;
  #isClosed = false;
  readonly #logLimiter = new LogLimiter({
    intervalMs: REPEATED_LINE_MS,
    keysMax: REPEATED_LINES_MAX,
  });

  constructor(listeners: readonly Listener[], parts: ClientListenerParts) {
    this.#listeners = parts.ownerListener ? [...listeners, parts.ownerListener] : listeners;
    this.#parts = parts;
    const { memory } = parts, bufferBytes = memory.bytesOf("connections");
    const affordable = Math.floor(IDLE_FRACTION_MAX * bufferBytes / IDLE_SESSION_BYTES_MAX);
    this.#connectionsMax = Math.min(CLIENT_CONNECTIONS_MAX, affordable);
    memory.observe("connections", () => this.#unreservedBytes());
    memory.observe("responses", () => this.#budgets.responses.usedBytes);
    this.#budgets = {
      memory,
      reads: new BufferBudget(bufferBytes - this.#connectionsMax * IDLE_SESSION_BYTES_MAX),
      responses: new BufferBudget(memory.bytesOf("responses")),
      longMessages: memory.pool("longMessages"),
      longRequests: memory.pool("longRequests"),
      partitionCount: parts.partitionCount,
      onOverBudget: () => this.#limitBuffers(),
      turns: parts.clock.turns,
      reports: new SharedReports(parts.clock),
    };
  }

  /** Accepts connections until `close`. */
  start(): void {
    const { clock, logger } = this.#parts;
    for (const [number, listener] of this.#listeners.entries()) {
      acceptAll(listener, { clock, logger, who: "clients" }, (connection) => {
        if (this.#isClosed) connection.close();
        else this.#serve(connection, listener === this.#parts.ownerListener ? 0 : number);
      });
    }
    this.#every(SWEEP_MS, () => this.#sweep());
  }

  get metrics(): Metrics {
    const rows = () =>
      Object.entries(this.connections).map(([protocol, count]) => ({ protocol, count }));
    return [
      defineRowMetrics({ rows, labels: ["protocol"] }, {
        walrus_client_connections: gauge(
          "Open client connections. The protocol is unknown until the client has sent something.",
          ({ count }) => count,
        ),
      }),
      {
        limit: "connections",
        what: "client connections",
        advice: "At the limit it refuses new clients. Raise --memory, or add nodes",
        max: this.#connectionsMax,
        use: () => ({ used: this.#sessions.size }),
      },
    ];
  }

  /** Number of connections by protocol. Those that have sent nothing yet count as `unknown`. */
  get connections(): ConnectionCounts {
    const counts = { text: 0, kafka: 0, http: 0, tls: 0, unknown: 0 };
    for (const { protocol } of this.#sessions.keys()) counts[protocol ?? "unknown"]++;
    return counts;
  }

  /**
   * Accepts no more connections, and ends those of Kafka's clients between two requests. They ask another node who leads then.
   * Resolves when all have ended, or at the limit: a busy producer always has a request on its way.
   */
  async dismiss(limitMs: number): Promise<void> {
    this.#stopAccepting();
    const dismissed = [...this.#sessions].filter(([{ protocol }]) => protocol === "kafka");
    this.#visit((session) => session.finishWhenIdle(), dismissed);
    await withLimit(
      this.#parts.clock,
      limitMs,
      Promise.all(dismissed.map(([, { ended }]) => ended)),
    );
    if (dismissed.length > 0) await sleep(this.#parts.clock, CLIENTS_MOVE_MS);
  }

  #stopAccepting(): void {
    this.#isClosed = true;
    for (const listener of this.#listeners) listener.close();
  }

  /**
   * Accepts no more connections. Resolves when every session has responded to what it had read, or at the limit. If it
   * closed them at once, busy clients would not know whether their last requests were done. Clients that understand
   * `unavailable` are served a little longer: the broker tells them to use another node. For other clients a closed
   * connection is better than an `ERR`.
   */
  async drain(limitMs: number): Promise<void> {
    this.#stopAccepting();
    const { clock } = this.#parts;
    const ended = Promise.all([...this.#sessions.values()].map(({ ended }) => ended));
    this.#visit((session) => session.disconnectsByItself || session.finish());
    await withLimit(clock, DISCONNECT_GRACE_MS, ended);
    this.#visit((session) => session.finish());
    await withLimit(clock, limitMs - DISCONNECT_GRACE_MS, ended);
  }

  /** Accepts no more connections, and closes all. */
  close(): void {
    this.#stopAccepting();
    for (const timer of this.#timers) timer.cancel();
    this.#check?.cancel();
    for (const { connection } of this.#sessions.values()) connection.close();
  }

  #serve(accepted: Connection, listener: number): void {
    const { clock, openAccess, quotas } = this.#parts;
    let stopTimer: (() => void) | null = null;
    const keepOpen = () => {
      stopTimer?.();
      stopTimer = null;
    };
    // The latest one counts: an HTTP client has another one for each request.
    let access: Access;
    // An HTTP client logs in with each request. To count the connections each time would cost more than the request.
    let counted: string | null = null;
    const onLogIn = () => {
      if (access.user !== counted) this.#mustHaveCapacityFor(access.user);
      counted = access.user;
      keepOpen();
    };
    const open = (forwardedFor?: string | null) =>
      access = openAccess(accepted, onLogIn, forwardedFor);
    access = open();
    const user = () => access.user;
    const onEvicted = () => this.#onBroken(accepted, new DisconnectError(EVICTED));
    const connection = new ClientConnection(accepted, { clock, quotas, user, onEvicted });
    if (access.mustLogIn) stopTimer = this.#awaitLogin(connection);
    const onBroken = (error: unknown) => this.#onBroken(connection, error);
    const guard = new ConnectionGuard({ clock, report: onBroken, close: () => connection.close() });
    const client = {
      connection,
      listener,
      acceptedMs: clock.nowMs(),
      clock: guard,
      guard,
      budgets: this.#budgets,
      access,
      openAccess: open,
      delayMs: (responseBytes: number) => connection.delayMs(responseBytes),
      awaitQuota: () => connection.awaitQuota(),
      letPass: () => connection.letPass(),
    };
    const session = new DetectedSession(client, { ...this.#parts, onBroken });
    if (this.#sessions.size >= this.#connectionsMax) {
      // Clients recognize `unavailable`, and use another node (client/errors.ts).
      const reason = `this node serves ${this.#connectionsMax} connections already`;
      keepOpen();
      this.#log("warn", "this node refuses clients: it serves as many as it can", {
        connections: this.#connectionsMax,
      });
      return session.end(wireMessage(new UnavailableError(reason)));
    }
    const ended = session.run().finally(() => {
      keepOpen();
      this.#sessions.delete(session);
    });
    // HTTP clients log in with each request.
    const isLoggedOut = () => stopTimer === null && access.mustLogIn && session.protocol !== "http";
    this.#sessions.set(session, {
      progress: 0,
      connection,
      isDelayed: () => connection.isDelayed,
      user,
      ended,
      isLoggedOut,
    });
    this.#armCheck();
  }

  /** @throws {UnavailableError} if the user has more connections than its quota or share. It may have fewer to another node. */
  #mustHaveCapacityFor(user: string | null): void {
    if (user === null) return;
    const quota = this.#parts.quotas.connectionsMax(user);
    const all = { max: CLIENT_CONNECTIONS_MAX, total: this.#sessions.size };
    // The cluster's owners have no share: their names begin with `@`.
    const hasSpareCapacity = user.startsWith("@") || capacityIn({ ...all, used: all.total }) >= 0;
    if (quota === Infinity && hasSpareCapacity) return;
    const count = [...this.#sessions.values()].filter((session) => session.user() === user).length;
    const most = quota === Infinity ? count + capacityIn({ ...all, used: count }) : quota;
    if (count <= most) return;
    // Kafka clients aren't told the reason, and try again soon.
    this.#log("warn", "a user wants more connections than its quota", { user, quota: most });
    throw new UnavailableError(
      `user ${user} has as many connections to this node as its quota or share allows: ${most}`,
    );
  }

  /** Logs what a client can't know: it only sees that its connection is closed. */
  #onBroken(connection: Connection, error: unknown): void {
    const { remote } = connection;
    if (isBug(error)) return this.#parts.bugs.report(error, { remote });
    const host = networkOf(connection);
    if (error instanceof DisconnectError) {
      const reason = error.message;
      return this.#log("warn", "a client was disconnected", { remote, reason }, host);
    }
    if (error instanceof NetworkError) {
      if (error.code !== "NoTls") return; // it has left
      const line = "a client doesn't use TLS, which this port requires";
      return this.#log("warn", line, { remote }, host);
    }
    // After the others, it asks again, mostly another node.
    if (errorCodeOf(error) !== "internal") return;
    const stack = error instanceof Error ? error.stack ?? error.message : String(error);
    this.#log("error", "a client was disconnected by a fault of this node", {
      remote,
      error: stack,
    });
  }

  #log(level: "error" | "warn", line: string, fields: LogFields, host = ""): void {
    const { clock, logger } = this.#parts;
    if (this.#logLimiter.admit(clock.nowMs(), `${line} ${host}`)) logger.log(level, line, fields);
  }

  /**
   * ⛔ Looks at each session. An error ends the connection that it belongs to: this runs in timers, where it would end the
   * node otherwise.
   */
  #visit(
    look: (session: DetectedSession, served: ServedSession) => void,
    sessions: Iterable<[DetectedSession, ServedSession]> = this.#sessions,
  ): void {
    for (const [session, served] of sessions) {
      try {
        look(session, served);
      } catch (error) {
        this.#onBroken(served.connection, error);
        served.connection.close();
      }
    }
  }

  /** Returns the function to call when the client has logged in, or the connection has ended. */
  #awaitLogin(connection: Connection): () => void {
    this.#unauthenticated.add(connection);
    const timer = this.#parts.clock.after(LOGIN_TIMEOUT_MS, () => connection.close());
    return () => {
      timer.cancel();
      this.#unauthenticated.delete(connection);
    };
  }

  /** Runs while there are sessions. */
  #armCheck(): void {
    if (this.#check !== null || this.#isClosed || this.#sessions.size === 0) return;
    this.#check = this.#parts.clock.after(CHECK_MS, () => {
      this.#check = null;
      this.#visit((session, { isLoggedOut }) => {
        if (isLoggedOut()) session.end("password required: log in again");
      });
      this.#limitBuffers();
      this.#armCheck();
    });
  }

  #every(intervalMs: number, task: () => void): void {
    const index = this.#timers.length;
    const arm = () => {
      this.#timers[index] = this.#parts.clock.after(intervalMs, () => {
        task();
        arm();
      });
    };
    arm();
  }

  /** Ends sessions whose client made no progress since the last sweep. Idle ones may stay forever. */
  #sweep(): void {
    this.#visit((session, seen) => {
      const { isWriting, writes } = seen.connection;
      const progress = session.progress + writes;
      const isStuck = (isWriting || session.isMidRequest) && progress === seen.progress;
      if (isStuck && !seen.isDelayed()) {
        session.end(
          `no progress for ${SWEEP_MS} ms: a frame is incomplete, or responses are not read`,
        );
      }
      seen.progress = progress;
    });
  }

  /** Bytes in the buffers of sessions that no other share covers. */
  #unreservedBytes(): number {
    const { memory, responses } = this.#budgets, state = memory.pool("requestState");
    let bytes = Math.max(0, state.usedBytes - state.capacityBytes);
    // A reservation covers only its own client. A request is in the read buffer, and once more while it is appended.
    for (const [{ bufferedBytes }, { connection }] of this.#sessions) {
      bytes += Math.max(0, bufferedBytes - 2 * connection.reservedBytes);
    }
    return Math.max(0, bytes - responses.usedBytes);
  }

  /** The last line of defense: ends the largest sessions of the users that hold the most. */
  #limitBuffers(): void {
    let excessBytes = this.#unreservedBytes() - this.#parts.memory.bytesOf("connections");
    if (excessBytes <= 0) return;
    const byUser = new Map<string | null, number>();
    for (const [{ bufferedBytes }, { user }] of this.#sessions) {
      byUser.set(user(), (byUser.get(user()) ?? 0) + bufferedBytes);
    }
    const largest = [...this.#sessions].sort(([a, ofA], [b, ofB]) =>
      byUser.get(ofB.user())! - byUser.get(ofA.user())! || b.bufferedBytes - a.bufferedBytes
    );
    this.#visit((session) => {
      if (excessBytes <= 0) return;
      excessBytes -= session.bufferedBytes;
      session.end("too many bytes of unfinished frames wait on this node: try again later");
    }, largest);
  }
}
