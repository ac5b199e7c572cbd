/**
 * Share sessions (KIP-932): the partitions that a member fetches through this node. A session is
 * closed with the connection that opened it, and its acquired records are released, because the
 * member may have crashed.
 *
 * If a member opens its session again first, its records keep their acquisition locks, as in Kafka.
 * It may still be processing them. But it may also have missed the response that had them, so they
 * no longer delay its last attempts (`features/queues/member_isolation.ts`).
 *
 * @module
 */

import type { Broker } from "../../../broker/mod.ts";
import type { Metrics } from "../../../metrics/mod.ts";
import { Shares } from "../../../quotas/mod.ts";
import { invalidRequest, KafkaError } from "./error_table.ts";

/**
 * Maximum number of sessions per node (Kafka's default) and per connection. Clients use one per
 * connection.
 */
export const SHARE_SESSIONS_MAX = 2000;
const CONNECTION_SESSIONS_MAX = 4;
/**
 * Maximum number of partitions in a node's sessions, including nonexistent ones. A topic counts as
 * 20 partitions.
 */
const PARTITIONS_MAX = 2_000_000;
const TOPIC_WEIGHT = 20;
/** Memory used by one partition in a session, in bytes. */
const PARTITION_BYTES = 24;
/**
 * A session with more partitions than this may grow only while the node is below half of
 * {@link PARTITIONS_MAX}.
 */
const SMALL_SESSION_PARTITIONS = PARTITIONS_MAX / 2 / SHARE_SESSIONS_MAX;
/** Maximum length of a member id. Kafka clients generate at most 36 characters. */
const MEMBER_CHARS_MAX = 255;
const EPOCH_MAX = 0x7fff_ffff;

/** The session epochs that open and close a session. */
export const INITIAL_EPOCH = 0;
export const FINAL_EPOCH = -1;

/** The request fields that identify a session. */
export interface SessionRequest {
  readonly groupId: string | null;
  readonly memberId: string | null;
  readonly shareSessionEpoch: number;
}

/** The state of one share group member on this node. */
export class ShareSession {
  /** The epoch that the next request must carry. */
  epoch = 1;
  /** The subscribed partitions, by topic id. */
  readonly partitions: Map<string, Set<number>> = new Map();
  /** The partitions in which the session may hold acquired records, by topic name. */
  readonly #held: Map<string, Set<number>> = new Map();

  /**
   * Aborts when the session ends or is opened again. A waiting fetch then acquires nothing more.
   */
  ended: AbortController = new AbortController();
  #id: string | null = null;

  /** @param broker The broker that served the session's last request. */
  constructor(readonly groupId: string, readonly memberId: string, public broker: Broker) {}

  /**
   * Identifies this session's leases. Leases that the member acquired through another node outlive
   * this session.
   */
  get id(): string {
    return this.#id ??= this.broker.queues.newLeaseHolder();
  }

  add(topicId: string, indexes: readonly number[]): void {
    const subscribed = this.partitions.get(topicId) ?? new Set();
    this.partitions.set(topicId, subscribed);
    for (const index of indexes) subscribed.add(index);
  }

  /** Memory usage, in units of one partition. */
  get size(): number {
    return this.partitions.values().reduce((sum, { size }) => sum + size + TOPIC_WEIGHT, 0);
  }

  remove(topicId: string, indexes: readonly number[]): void {
    const subscribed = this.partitions.get(topicId);
    for (const index of indexes) subscribed?.delete(index);
    if (subscribed?.size === 0) this.partitions.delete(topicId);
  }

  recordHeld(topic: string, index: number): void {
    this.#held.set(topic, (this.#held.get(topic) ?? new Set<number>()).add(index));
  }

  /**
   * Ends the session, and releases all records that it has acquired. It never throws: if a release
   * fails, the acquisition lock expires instead. Each release counts as a delivery attempt, unless
   * the member has closed the session itself (`isGraceful`).
   */
  async releaseAll({ isGraceful }: { isGraceful: boolean }): Promise<void> {
    const { broker, groupId: queue } = this;
    this.ended.abort();
    await Promise.allSettled(
      [...this.#held].flatMap(([topic, indexes]) =>
        [...indexes].map(async (partition) =>
          await broker.queues.releaseAll({ queue, topic, partition }, this.id, { isGraceful })
        )
      ),
    );
  }
}

/** All share sessions of a node, by user, group and member. */
export type NodeShareSessions = Map<
  string,
  { session: ShareSession; owner: ShareSessions; user: string }
>;

/** Owns the share sessions that one connection opened. */
export class ShareSessions {
  readonly #all: NodeShareSessions;
  readonly #own: Set<string> = new Set();

  constructor(all: NodeShareSessions) {
    this.#all = all;
  }

  /** Memory used by the sessions, in bytes. It counts toward the `connections` memory budget. */
  get sizeBytes(): number {
    let partitions = 0;
    for (const key of this.#own) partitions += this.#all.get(key)!.session.size;
    return partitions * PARTITION_BYTES;
  }

  /**
   * Returns the request's session and increments its epoch. The closing epoch removes the session
   * instead.
   *
   * @throws {KafkaError | ForbiddenError}
   */
  mustFind(
    { groupId, memberId, shareSessionEpoch: epoch }: SessionRequest,
    broker: Broker,
  ): ShareSession {
    if (!groupId) throw invalidRequest("the group id must not be empty");
    if (!memberId || memberId.length > MEMBER_CHARS_MAX) {
      const text = `the member id must have 1 to ${MEMBER_CHARS_MAX} characters`;
      throw invalidRequest(text);
    }
    // ⛔ Sessions are keyed by user. Otherwise a client could close another user's session and use
    // up delivery attempts.
    const user = broker.queues.workerOf(groupId);
    const key = JSON.stringify([user, groupId, memberId]);
    const entry = this.#all.get(key);
    if (epoch === INITIAL_EPOCH) {
      const session = entry?.session ?? new ShareSession(groupId, memberId, broker);
      return this.#open({ key, user }, session);
    }
    if (entry === undefined) {
      throw new KafkaError(
        "SHARE_SESSION_NOT_FOUND",
        `no share session found for member ${memberId}`,
      );
    }
    const { session } = entry;
    if (epoch === FINAL_EPOCH) this.#remove(key);
    else if (epoch === session.epoch) session.epoch = epoch % EPOCH_MAX + 1;
    else {
      const text = `invalid share session epoch ${epoch}: expected ${session.epoch}`;
      throw new KafkaError("INVALID_SHARE_SESSION_EPOCH", text);
    }
    session.broker = broker;
    return session;
  }

  /**
   * Checks the partition limit after a session has grown.
   * @throws {KafkaError} The member must reopen the session.
   */
  requireCapacityFor(session: ShareSession): void {
    if (session.size <= SMALL_SESSION_PARTITIONS) return;
    const all = this.#all.values().reduce((sum, entry) => sum + entry.session.size, 0);
    if (all <= PARTITIONS_MAX / 2) return;
    session.partitions.clear();
    session.epoch = INITIAL_EPOCH;
    throw new KafkaError(
      "SHARE_SESSION_LIMIT_REACHED",
      `the share sessions on this node exceed the limit of ${PARTITIONS_MAX / 2} partitions`,
    );
  }

  #open({ key, user }: { key: string; user: string }, session: ShareSession): ShareSession {
    this.#remove(key);
    if (this.#all.size >= SHARE_SESSIONS_MAX || this.#own.size >= CONNECTION_SESSIONS_MAX) {
      const text =
        `share session limit reached: ${SHARE_SESSIONS_MAX} per node, ${CONNECTION_SESSIONS_MAX} per connection`;
      throw new KafkaError("SHARE_SESSION_LIMIT_REACHED", text);
    }
    const shares = new Shares(SHARE_SESSIONS_MAX);
    for (const entry of this.#all.values()) shares.add(entry.user, 1);
    if (user !== "" && shares.capacityFor(user) <= 0) {
      const sessionCount = shares.usedBy(user);
      const text =
        `user ${user} has reached its limit of ${sessionCount} share sessions on this node`;
      throw new KafkaError("SHARE_SESSION_LIMIT_REACHED", text);
    }
    session.ended.abort();
    session.ended = new AbortController();
    session.epoch = 1;
    session.partitions.clear();
    this.#all.set(key, { session, owner: this, user });
    this.#own.add(key);
    return session;
  }

  #remove(key: string): void {
    const entry = this.#all.get(key);
    if (entry !== undefined) entry.owner.#own.delete(key);
    this.#all.delete(key);
  }

  /**
   * Closes all sessions on disconnect. `isGraceful`: the node closed the connection, so the member
   * didn't crash.
   */
  close({ isGraceful = false } = {}): void {
    for (const key of [...this.#own]) {
      this.#all.get(key)!.session.releaseAll({ isGraceful });
      this.#remove(key);
    }
  }
}

/** Declares {@link SHARE_SESSIONS_MAX} as a limit. */
export function shareSessionMetrics(sessions: NodeShareSessions): Metrics {
  return [{
    limit: "share_sessions",
    what: "share sessions",
    advice: "At the limit, the node rejects new share consumers. Run fewer consumers, or add nodes",
    max: SHARE_SESSIONS_MAX,
    use: () => ({ used: sessions.size }),
  }];
}
