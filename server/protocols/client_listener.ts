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
  type Timer,
} from "../../world/mod.ts";
import type { Access } from "../auth/mod.ts";
import {
  type ClientWork,
  errorCodeOf,
  isBug,
  type MemoryBudget,
  type RequestBugs,
  type Reservation,
  SharedReports,
  UnavailableError,
  wireMessage,
  withLimit,
} from "../common/mod.ts";
import { capacityIn, Shares, type UserQuotas } from "../quotas/mod.ts";
import type { ClientTable } from "../reports/mod.ts";
import { defineRowMetrics, gauge, type LimitUse, type Metrics } from "../metrics/mod.ts";
import { BufferBudget } from "./buffer_budget.ts";
import { ClientConnection } from "./client_connection.ts";
import { ConnectionGuard } from "./connection_guard.ts";
import { DetectedSession, type ProtocolSessions } from "./detected_session.ts";
import type { Protocol } from "./protocol.ts";
import { DisconnectError, IDLE_SESSION_BYTES_MAX, type SessionBudgets } from "./session.ts";
import { StartGate } from "./start_gate.ts";

/** Maximum fraction of the `connections` pool for fetch sessions. */
const FETCH_SESSIONS_FRACTION = 1 / 4;
/**
 * Maximum number of connections, if the memory budget allows it. Further connections get an error
 * and are closed.
 */
export const CLIENT_CONNECTIONS_MAX = 20_000;
/**
 * Number of file descriptors that clients can't take. The node needs them for its data files (two
 * for each of `OPEN_FILES_MAX`), its peers, its threads and the bucket. Of a low limit on open
 * files, it keeps half.
 */
const RESERVED_DESCRIPTORS = 1024;
/**
 * Maximum number of rejected connections that stay open to receive their error. It waits for the
 * client's first bytes, so a flood would otherwise take the reserved descriptors.
 */
const REJECTED_MAX = 32;
/** `ownerListener` acts as the first listener. An operator can connect to it even at the limit. */
const OWNER_PORT = { listener: 0, extraConnections: 8 };
/**
 * Maximum fraction of the `connections` memory budget for idle sessions. The remainder is for
 * retained buffers.
 */
const IDLE_FRACTION_MAX = 3 / 4;
/**
 * Interval of the stall check, in milliseconds. A client with an incomplete frame or unread
 * responses is disconnected if it makes no progress between two checks.
 */
export const SWEEP_MS = 30_000;
/** Grace period for clients to disconnect at shutdown, in milliseconds. */
const DISCONNECT_GRACE_MS = 150;
/** Time that a client has to authenticate, if authentication is required, in milliseconds. */
export const LOGIN_TIMEOUT_MS = 10_000;
/**
 * Maximum number of connections that are waiting to authenticate. On a full node, they keep only
 * half of the limit on connections. Otherwise they could lock all others out.
 */
const UNAUTHENTICATED_MAX = 1024;
/** Interval of the check for revoked logins and excess buffer memory, in milliseconds. */
export const CHECK_MS = 250;
/**
 * Fraction of the `connections` budget that new responses may add before buffer memory is checked
 * early.
 */
const UNCHECKED_FRACTION_MAX = 1 / 8;
/**
 * Weight of a slow reader's buffers when sessions are closed. Otherwise the newest response is
 * often the largest.
 */
const SLOW_READER_WEIGHT = 2;
/**
 * The account of all session buffers in the `connections` pool. Waiting requests use traffic
 * class 0.
 */
const BUFFERS = { owner: null, trafficClass: 1 };
/** Minimum interval between identical log lines about one host, in milliseconds. */
const REPEATED_LINE_MS = 60_000;
/** Maximum number of such lines per interval, across all hosts. */
const REPEATED_LINES_MAX = 20;

const EVICTED = "the client stalled while holding request memory that other clients needed: " +
  "check the client's network, or raise --memory";
const BUFFERS_FULL =
  "incomplete requests and unread responses fill this node's connection buffers: " +
  "retry later, or raise --memory";

/** Dependencies of {@link ClientListener}. */
export interface ClientListenerDeps {
  clock: Clock;
  logger: Logger;
  bugs: RequestBugs;
  memory: MemoryBudget;
  partitionCount: SessionBudgets["partitionCount"];
  sessions: ProtocolSessions;
  /** Maximum request size, in bytes. */
  maxFrameBytes: number;
  /**
   * Creates the `Access` of a new client. `onLogIn` runs after authentication, which fails if it
   * throws.
   */
  openAccess: (
    connection: Connection,
    onLogIn: () => void,
    forwardedFor?: string | null,
  ) => Access;
  quotas: UserQuotas;
  work?: ClientWork | undefined;
  clients?: ClientTable | undefined;
  /** An additional listener whose clients receive the advertised addresses of the first one. */
  ownerListener?: Listener | undefined;
  /** The process's limit on open files. Default: none. */
  openFilesMax?: number | undefined;
}

/** See {@link ClientListener.connections}. */
export type ConnectionCounts = Record<Protocol | "unknown", number>;

interface ServedSession {
  /**
   * Ends the session if its token has expired, its user has changed, or authentication was enabled.
   */
  endIfLoggedOut: () => void;
  /** The user whose quota the connection counts for. An HTTP connection outlives its login. */
  owner: () => string;
  /**
   * Completed reads and writes at the last sweep, or `null` if the node was not waiting for the
   * client then.
   */
  progress: number | null;
  connection: ClientConnection;
  ended: Promise<void>;
}

/**
 * Owns the node's client connections and their memory budgets. It starts a session for each
 * connection.
 */
export class ClientListener {
  readonly startGate: StartGate;
  readonly #listeners: readonly Listener[];
  readonly #deps: ClientListenerDeps;
  readonly #budgets: SessionBudgets;
  readonly #connectionsMax: number;
  readonly #sessions: Map<DetectedSession, ServedSession> = new Map();
  readonly #unauthenticated = new PendingConnections(UNAUTHENTICATED_MAX);
  readonly #rejected = new PendingConnections(REJECTED_MAX);
  /** The session buffers that no other pool covers, as of the last check. */
  readonly #buffers: Reservation;
  /** Unreserved response bytes since the last check. */
  #uncheckedBytes = 0;
  #sweepTimer: Timer | null = null;
  #checkTimer: Timer | null = null;
  #isClosed = false;
  readonly #logLimiter = new LogLimiter({
    intervalMs: REPEATED_LINE_MS,
    keysMax: REPEATED_LINES_MAX,
  });

  constructor(listeners: readonly Listener[], deps: ClientListenerDeps) {
    this.#listeners = deps.ownerListener ? [...listeners, deps.ownerListener] : listeners;
    this.#deps = deps;
    this.startGate = new StartGate(deps.clock);
    const { logger, memory, openFilesMax = Infinity } = deps;
    const bufferBytes = memory.bytesOf("connections");
    const budgetedMax = Math.floor(IDLE_FRACTION_MAX * bufferBytes / IDLE_SESSION_BYTES_MAX);
    const wantedMax = Math.min(CLIENT_CONNECTIONS_MAX, budgetedMax);
    const descriptors = Math.max(openFilesMax - RESERVED_DESCRIPTORS, Math.floor(openFilesMax / 2));
    this.#connectionsMax = Math.min(wantedMax, descriptors);
    if (descriptors < wantedMax) {
      logger.log("info", "the limit on open files lowers the limit on client connections", {
        connections: descriptors,
        openFiles: openFilesMax,
        remedy: `raise it to ${wantedMax + RESERVED_DESCRIPTORS} (ulimit -Hn)`,
      });
    }
    this.#buffers = memory.pool("connections").charge(0, BUFFERS);
    this.#budgets = {
      memory,
      reads: new BufferBudget(bufferBytes - this.#connectionsMax * IDLE_SESSION_BYTES_MAX),
      fetchSessions: new Shares(FETCH_SESSIONS_FRACTION * memory.bytesOf("connections")),
      responses: memory.pool("responses"),
      largeMessages: memory.pool("largeMessages"),
      largeRequests: memory.pool("largeRequests"),
      partitionCount: deps.partitionCount,
      hasConnectionQuota: (user) => user !== null && deps.quotas.connectionsMax(user) < Infinity,
      listings: new Map(),
      onUnreserved: (bytes) => {
        this.#uncheckedBytes += bytes;
        if (this.#uncheckedBytes > UNCHECKED_FRACTION_MAX * bufferBytes) this.#limitBuffers();
      },
      scheduler: deps.clock.scheduler,
      reports: new SharedReports(deps.clock),
      startGate: this.startGate,
    };
  }

  /** Accepts connections until `close`. */
  start(): void {
    const { clock, logger } = this.#deps;
    for (const [number, listener] of this.#listeners.entries()) {
      acceptAll(listener, { clock, logger, who: "clients" }, (connection) => {
        if (this.#isClosed) connection.close();
        else if (listener === this.#deps.ownerListener) this.#serve(connection, OWNER_PORT);
        else this.#serve(connection, { listener: number, extraConnections: 0 });
      });
    }
    this.#armSweep();
  }

  get metrics(): Metrics {
    const rows = () =>
      Object.entries(this.connections).map(([protocol, count]) => ({ protocol, count }));
    return [
      defineRowMetrics(
        { rows, labels: ["protocol"] },
        {
          walrus_client_connections: gauge(
            'Number of open client connections. Labeled protocol="unknown" until a client sends data.',
            ({ count }) => count,
          ),
        },
      ),
      {
        limit: "connections",
        what: "client connections",
        advice:
          "New connections are rejected at the limit. Raise --memory, the limit on open files or the user's quota, or add nodes",
        max: this.#connectionsMax,
        use: () => this.#nearestLimit(),
      },
    ];
  }

  /**
   * Number of connections by protocol. A connection that has sent nothing yet counts as `unknown`.
   */
  get connections(): ConnectionCounts {
    const counts = { text: 0, kafka: 0, http: 0, tls: 0, unknown: 0 };
    for (const { protocol } of this.#sessions.keys()) counts[protocol ?? "unknown"]++;
    return counts;
  }

  /**
   * Stops accepting connections, and ends the long polls of Kafka clients. Resolves when those have
   * disconnected.
   */
  async redirect(): Promise<void> {
    this.#stopAccepting();
    const kafkaSessions = [...this.#sessions].filter(([{ protocol }]) => protocol === "kafka");
    this.#forEachSession((session) => session.onRedirecting());
    await Promise.all(kafkaSessions.map(([, { ended }]) => ended));
  }

  /** Closes each Kafka connection between two requests. */
  finishWhenIdle(): void {
    this.#forEachSession((session) => session.finishWhenIdle());
  }

  #stopAccepting(): void {
    this.#isClosed = true;
    this.startGate.open();
    for (const listener of this.#listeners) listener.close();
  }

  /**
   * Stops accepting connections, and ends the sessions. Resolves when all have ended, or after
   * `limitMs`. Each session first responds to the requests that it has read, so that their outcome
   * is known.
   *
   * Clients that move to another node on the error `unavailable` get a short time to disconnect by
   * themselves. All other sessions are told to finish at once, because their clients cope better
   * with a closed connection than with that error.
   */
  async drain(limitMs: number): Promise<void> {
    this.#stopAccepting();
    const { clock } = this.#deps;
    const ended = Promise.all([...this.#sessions.values()].map(({ ended }) => ended));
    this.#forEachSession((session) => session.disconnectsByItself || session.finish());
    await withLimit(clock, DISCONNECT_GRACE_MS, ended);
    this.#forEachSession((session) => session.finish());
    await withLimit(clock, limitMs - DISCONNECT_GRACE_MS, ended);
  }

  /** Stops accepting connections and closes all open ones. */
  close(): void {
    this.#stopAccepting();
    this.#sweepTimer?.cancel();
    this.#checkTimer?.cancel();
    for (const { connection } of this.#sessions.values()) connection.close();
  }

  #serve(accepted: Connection, { extraConnections, listener }: typeof OWNER_PORT): void {
    const { clock, openAccess, quotas } = this.#deps;
    let stopTimer: (() => void) | null = null;
    const keepOpen = () => {
      stopTimer?.();
      stopTimer = null;
    };
    // The most recent `Access` applies. HTTP creates one per request.
    let access: Access;
    // HTTP authenticates each request. Count connections only when the user changes, because
    // counting is expensive.
    let countedUser: string | null = null;
    let isSuspended = false;
    const onLogIn = () => {
      isSuspended = false;
      if (access.user !== countedUser) this.#requireCapacityFor(access.user);
      countedUser = access.user;
      keepOpen();
    };
    const open = (forwardedFor?: string | null) =>
      access = openAccess(accepted, onLogIn, forwardedFor);
    access = open();
    const user = () => access.user;
    const onEvicted = () => this.#onBroken(connection, new DisconnectError(EVICTED));
    const connection: ClientConnection = new ClientConnection(accepted, {
      clock,
      quotas,
      user,
      onEvicted,
      work: this.#deps.work,
      clients: this.#deps.clients,
    });
    const isFull = this.#sessions.size >= this.#connectionsMax + extraConnections &&
      !this.#evictUnauthenticated();
    if (access.mustLogIn && !isFull) stopTimer = this.#awaitLogin(connection);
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
      login: {
        isAwaited: () => stopTimer !== null && access.mustLogIn,
        suspend: () => {
          isSuspended = access.remote !== accepted.remote;
          if (isSuspended) countedUser = null;
        },
        resume: onLogIn,
      },
    };
    const session = new DetectedSession(client, { ...this.#deps, onBroken });
    if (isFull) {
      // Clients recognize `unavailable` and fail over to another node (client/common/errors.ts).
      const reason = `this node has reached its limit of ${this.#connectionsMax} connections`;
      this.#log("warn", "connection limit reached; rejecting new clients", {
        connections: this.#connectionsMax,
      });
      this.#rejected.add(connection);
      const rejection = session.reject(wireMessage(new UnavailableError(reason)));
      return guard.detach(rejection.finally(() => this.#rejected.delete(connection)));
    }
    const ended = session.run().finally(() => {
      keepOpen();
      this.#sessions.delete(session);
      connection.meter.close();
    });
    // A starting node may learn only later that it has users. The client then still needs time to
    // authenticate.
    const loginEndMs = client.acceptedMs + (this.startGate.isClosed ? LOGIN_TIMEOUT_MS : 0);
    const endIfLoggedOut = () => {
      if (accepted.certificate?.isStale?.()) {
        return session.end(
          wireMessage(
            new UnavailableError("the client certificate must be verified again: reconnect"),
          ),
        );
      }
      if (stopTimer !== null || !access.mustLogIn) return;
      // HTTP authenticates each request, so its idle connections can stay open.
      if (session.protocol === "http") {
        if (access.isLoggedOut) session.onLoggedOut();
      } else if (access.isLoggedOut || clock.nowMs() >= loginEndMs) {
        session.end("password required: log in again");
      }
    };
    const owner = () => isSuspended ? "" : access.user ?? countedUser ?? "";
    this.#sessions.set(session, { progress: null, connection, ended, endIfLoggedOut, owner });
    this.#armCheck();
  }

  /**
   * Checks the user's connection quota on this node. A user without a quota is limited to a fair
   * share of the node's connections, except with the cluster password or the owner token.
   *
   * @throws {UnavailableError} if the user has too many connections.
   */
  #requireCapacityFor(user: string | null): void {
    if (user === null) return;
    const quota = this.#deps.quotas.connectionsMax(user);
    const all = { max: this.#connectionsMax, total: this.#sessions.size - this.#evictableCount };
    // The fair share doesn't apply to the cluster password and the owner token, whose principals
    // start with `@`.
    const hasSpareCapacity = user.startsWith("@") || capacityIn({ ...all, used: all.total }) >= 0;
    if (quota === Infinity && hasSpareCapacity) return;
    const shares = this.#connectionsByUser();
    const capacity = this.#capacityOf(user, shares);
    if (capacity >= 0) return;
    const countMax = shares.usedBy(user) + capacity;
    // Log it, because Kafka clients don't receive the reason and simply reconnect.
    this.#log("warn", "user exceeded its connection quota", { user, quota: countMax });
    throw new UnavailableError(
      `user ${user} has reached its limit of ${countMax} connections on this node`,
    );
  }

  #connectionsByUser(): Shares {
    const shares = new Shares(this.#connectionsMax);
    for (const { owner } of this.#sessions.values()) shares.add(owner(), 1);
    shares.add("", -Math.min(this.#evictableCount, shares.usedBy("")));
    return shares;
  }

  /** Returns how many more connections a user may open, apart from the node's own limit. */
  #capacityOf(user: string, shares: Shares): number {
    const quota = this.#deps.quotas.connectionsMax(user);
    if (quota !== Infinity) return quota - shares.usedBy(user);
    return user === "" || user.startsWith("@") ? Infinity : shares.capacityFor(user);
  }

  #nearestLimit(): LimitUse {
    const shares = this.#connectionsByUser();
    return shares.nearestLimit((user) => this.#capacityOf(user, shares));
  }

  /** Logs why a connection was closed, because the client doesn't receive the reason. */
  #onBroken(connection: ClientConnection, error: unknown): void {
    const { remote } = connection;
    if (isBug(error)) return this.#deps.bugs.report(error, { remote });
    const host = networkOf(connection);
    if (error instanceof DisconnectError) {
      const reason = connection.meter.onError(error.message);
      return this.#log("warn", "disconnected a client", { remote, reason }, host);
    }
    if (error instanceof NetworkError) {
      if (error.code !== "NoTls") return; // the client disconnected
      const line = "rejected a plaintext connection on a TLS port";
      return this.#log("warn", line, { remote }, host);
    }
    // After any other error, the client retries, usually on another node.
    if (errorCodeOf(error) !== "internal") return;
    const stack = error instanceof Error ? error.stack ?? error.message : String(error);
    this.#log("error", "disconnected a client after an internal error", {
      remote,
      error: stack,
    });
  }

  #log(level: "error" | "warn", line: string, fields: LogFields, host = ""): void {
    const { clock, logger } = this.#deps;
    if (this.#logLimiter.admit(clock.nowMs(), `${line} ${host}`)) logger.log(level, line, fields);
  }

  /**
   * Calls `visit` for each session. An error closes only that session's connection. This runs in
   * timers, where an uncaught error would terminate the process.
   */
  #forEachSession(
    visit: (session: DetectedSession, served: ServedSession) => void,
    sessions: Iterable<[DetectedSession, ServedSession]> = this.#sessions,
  ): void {
    for (const [session, served] of sessions) {
      try {
        visit(session, served);
      } catch (error) {
        this.#onBroken(served.connection, error);
        served.connection.close();
      }
    }
  }

  /** The number of unauthenticated connections that must give way on a full node. */
  get #evictableCount(): number {
    return Math.max(0, this.#unauthenticated.count - Math.floor(this.#connectionsMax / 2));
  }

  #evictUnauthenticated(): boolean {
    if (this.#evictableCount === 0) return false;
    this.#log("warn", "connection limit reached; closing connections that have not logged in", {
      connections: this.#connectionsMax,
    });
    return this.#unauthenticated.closeOne();
  }

  /**
   * Starts the login timeout. Returns a function to call when the client authenticates or
   * disconnects.
   */
  #awaitLogin(connection: Connection): () => void {
    this.#unauthenticated.add(connection);
    const timer = this.#deps.clock.after(LOGIN_TIMEOUT_MS, () => connection.close());
    return () => {
      timer.cancel();
      this.#unauthenticated.delete(connection);
    };
  }

  /** Schedules the periodic check, which runs only while there are sessions. */
  #armCheck(): void {
    if (this.#checkTimer !== null || this.#sessions.size === 0) return;
    this.#checkTimer = this.#deps.clock.after(CHECK_MS, () => {
      this.#checkTimer = null;
      this.#deps.clients?.tick();
      this.#forEachSession((_, { endIfLoggedOut }) => endIfLoggedOut());
      this.#limitBuffers();
      this.#armCheck();
    });
  }

  #armSweep(): void {
    this.#sweepTimer = this.#deps.clock.after(SWEEP_MS, () => {
      this.#closeStalled();
      this.#armSweep();
    });
  }

  /**
   * Closes the sessions that kept the node waiting at the last sweep, and have made no progress
   * since. A session that was new, idle or delayed by the node at that sweep gets a full interval,
   * because its request or response may have started a moment ago. Idle sessions have no timeout.
   */
  #closeStalled(): void {
    this.#forEachSession((session, served) => {
      const { isDelayed, isWriting, writes } = served.connection;
      const isAwaited = (isWriting || session.isMidRequest) && !isDelayed;
      const progress = isAwaited ? session.progress + writes : null;
      if (isAwaited && progress === served.progress) {
        session.end(
          `no progress for ${SWEEP_MS} ms: incomplete frame or unread responses`,
          { isTimeout: true },
        );
      }
      served.progress = progress;
    });
  }

  /**
   * Measures the buffers. As a last resort, closes the largest sessions of the users that hold the
   * most.
   */
  #limitBuffers(): void {
    const { memory } = this.#deps;
    const state = memory.pool("requestState");
    const overdraftBytes = Math.max(0, state.usedBytes - state.capacityBytes);
    let bytes = overdraftBytes;
    for (const [session, served] of this.#sessions) bytes += unreservedBytesOf(session, served);
    this.#uncheckedBytes = 0;
    this.#buffers.resize(bytes);
    let excessBytes = bytes - memory.bytesOf("connections");
    if (excessBytes <= 0) return;
    // Spare the sessions whose buffers are reserved, unless those reservations are the main cause.
    const sizeOf = (session: DetectedSession, served: ServedSession) =>
      2 * overdraftBytes > bytes ? session.bufferedBytes : unreservedBytesOf(session, served);
    const byUser = new Map<string | null, number>();
    for (const [session, served] of this.#sessions) {
      const { user } = served.connection;
      byUser.set(user, (byUser.get(user) ?? 0) + sizeOf(session, served));
    }
    const userBytes = ({ connection }: ServedSession) => byUser.get(connection.user)!;
    const rankOf = (session: DetectedSession, served: ServedSession) =>
      sizeOf(session, served) * (served.connection.blockedMs >= CHECK_MS ? SLOW_READER_WEIGHT : 1);
    const largest = [...this.#sessions].sort((a, b) =>
      userBytes(b[1]) - userBytes(a[1]) || rankOf(...b) - rankOf(...a)
    );
    this.#forEachSession((session, served) => {
      if (excessBytes <= 0) return;
      excessBytes -= sizeOf(session, served);
      this.#onBroken(served.connection, new DisconnectError(BUFFERS_FULL));
      session.end(BUFFERS_FULL);
    }, largest);
  }
}

/** Returns the bytes in a session's buffers that its own reservations don't cover. */
function unreservedBytesOf(session: DetectedSession, { connection }: ServedSession): number {
  return Math.max(0, session.bufferedBytes - connection.reservedBytes);
}
