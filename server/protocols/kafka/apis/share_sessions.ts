/**
 * Share sessions (KIP-932): which partitions a member takes messages from at this node. ⛔ A session ends with the connection
 * that has opened it, and what it holds is released then: its member may be dead.
 *
 * @module
 */

import type { Broker } from "../../../broker/mod.ts";
import type { Metrics } from "../../../metrics/mod.ts";
import { Shares } from "../../../quotas/mod.ts";
import { KafkaError } from "./error_table.ts";

/** Sessions of a node, as in Kafka, and of one connection. Clients have one on each. */
export const SHARE_SESSIONS_MAX = 2000;
const CONNECTION_SESSIONS_MAX = 4;
/** Partitions in all sessions of a node. Clients name them, so they needn't exist. A topic takes as much memory as 20. */
const PARTITIONS_MAX = 2_000_000;
const TOPIC_PARTITIONS = 20;
/** Memory of a partition in a session, in bytes. */
const PARTITION_BYTES = 24;
/** A session with more than this gets room only while half of the node's is free. So a few can't take all. */
const SMALL_PARTITIONS = PARTITIONS_MAX / 2 / SHARE_SESSIONS_MAX;
/** Kafka's clients make ids of at most 36 characters. */
const MEMBER_CHARS_MAX = 255;
const EPOCH_MAX = 0x7fff_ffff;

/** The epochs of the first request of a session, and of its last one. */
export const OPENS = 0, CLOSES = -1;

/** What names a session in a request. */
export interface SessionRequest {
  readonly groupId: string | null;
  readonly memberId: string | null;
  readonly shareSessionEpoch: number;
}

/** One member at this node. */
export class ShareSession {
  /** What the next request must name. */
  epoch = 1;
  /** By topic id. */
  readonly partitions: Map<string, Set<number>> = new Map();
  /** By topic name: the partitions in which it may hold messages. */
  readonly #held: Map<string, Set<number>> = new Map();

  #id: string | null = null;

  /** @param broker That of its last request. */
  constructor(readonly groupId: string, readonly memberId: string, public broker: Broker) {}

  /** ⛔ Its leases have this. The member may have others through another node, which outlive this session. */
  get id(): string {
    return this.#id ??= this.broker.queues.newLeaseHolder();
  }

  add(topicId: string, indexes: readonly number[]): void {
    const known = this.partitions.get(topicId) ?? new Set();
    this.partitions.set(topicId, known);
    for (const index of indexes) known.add(index);
  }

  /** Its memory, in partitions. */
  get size(): number {
    return this.partitions.values().reduce((sum, { size }) => sum + size + TOPIC_PARTITIONS, 0);
  }

  forget(topicId: string, indexes: readonly number[]): void {
    const known = this.partitions.get(topicId);
    for (const index of indexes) known?.delete(index);
    if (known?.size === 0) this.partitions.delete(topicId);
  }

  recordHeld(topic: string, index: number): void {
    this.#held.set(topic, (this.#held.get(topic) ?? new Set<number>()).add(index));
  }

  /** Never rejects: what isn't released now is when its lease ends. `isGraceful`: the member has closed it. */
  async releaseAll({ isGraceful }: { isGraceful: boolean }): Promise<void> {
    const { broker, groupId: queue } = this;
    await Promise.allSettled(
      [...this.#held].flatMap(([topic, indexes]) =>
        [...indexes].map(async (partition) =>
          await broker.queues.releaseAll({ queue, topic, partition }, this.id, { isGraceful })
        )
      ),
    );
  }
}

/** The sessions of a node, by group and member. */
export type NodeShareSessions = Map<
  string,
  { session: ShareSession; owner: ShareSessions; user: string }
>;

/** The sessions that one connection has opened. */
export class ShareSessions {
  readonly #all: NodeShareSessions;
  readonly #own: Set<string> = new Set();

  constructor(all: NodeShareSessions) {
    this.#all = all;
  }

  /** Memory of the sessions, in bytes. It counts toward the share `connections`. */
  get sizeBytes(): number {
    let partitions = 0;
    for (const key of this.#own) partitions += this.#all.get(key)!.session.size;
    return partitions * PARTITION_BYTES;
  }

  /**
   * Returns the request's session, and moves it to the next epoch. One that closes is no longer known afterwards.
   *
   * @throws {KafkaError | ForbiddenError}
   */
  mustFind(
    { groupId, memberId, shareSessionEpoch: epoch }: SessionRequest,
    broker: Broker,
  ): ShareSession {
    if (!groupId || !memberId || memberId.length > MEMBER_CHARS_MAX) {
      throw new KafkaError("INVALID_REQUEST", "the request must name its group and its member");
    }
    // ⛔ Nobody may take over another user's session: at its end that user's messages would lose an attempt.
    const user = broker.queues.workerOf(groupId);
    const key = JSON.stringify([user, groupId, memberId]);
    const known = this.#all.get(key);
    if (epoch === OPENS) {
      return this.#open(
        { key, user },
        known?.session ?? new ShareSession(groupId, memberId, broker),
      );
    }
    if (known === undefined) {
      throw new KafkaError("SHARE_SESSION_NOT_FOUND", `${memberId} has no session at this node`);
    }
    const { session } = known;
    if (epoch === CLOSES) this.#remove(key);
    else if (epoch === session.epoch) session.epoch = epoch % EPOCH_MAX + 1;
    else {throw new KafkaError(
        "INVALID_SHARE_SESSION_EPOCH",
        `it is ${session.epoch}, not ${epoch}`,
      );}
    session.broker = broker;
    return session;
  }

  /** Call it when the session has grown. @throws {KafkaError} Then the member must open it again. */
  mustHaveCapacityFor(session: ShareSession): void {
    if (session.size <= SMALL_PARTITIONS) return;
    const all = this.#all.values().reduce((sum, known) => sum + known.session.size, 0);
    if (all <= PARTITIONS_MAX / 2) return;
    session.partitions.clear();
    session.epoch = OPENS;
    throw new KafkaError(
      "SHARE_SESSION_LIMIT_REACHED",
      "this node's sessions have too many partitions",
    );
  }

  #open({ key, user }: { key: string; user: string }, session: ShareSession): ShareSession {
    this.#remove(key);
    if (this.#all.size >= SHARE_SESSIONS_MAX || this.#own.size >= CONNECTION_SESSIONS_MAX) {
      const text =
        `a node has at most ${SHARE_SESSIONS_MAX} sessions, and a connection ${CONNECTION_SESSIONS_MAX}`;
      throw new KafkaError("SHARE_SESSION_LIMIT_REACHED", text);
    }
    const shares = new Shares(SHARE_SESSIONS_MAX);
    for (const known of this.#all.values()) shares.add(known.user, 1);
    if (user !== "" && shares.capacityFor(user) <= 0) {
      const text = `${user} has ${shares.usedBy(user)} sessions at this node, which is its share`;
      throw new KafkaError("SHARE_SESSION_LIMIT_REACHED", text);
    }
    session.epoch = 1;
    session.partitions.clear();
    this.#all.set(key, { session, owner: this, user });
    this.#own.add(key);
    return session;
  }

  #remove(key: string): void {
    const known = this.#all.get(key);
    if (known !== undefined) known.owner.#own.delete(key);
    this.#all.delete(key);
  }

  /** The connection has ended. `isGraceful`: the node has closed it, so no job has crashed its member. */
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
    advice: "At the limit it refuses new share consumers. Use fewer of them, or add nodes",
    max: SHARE_SESSIONS_MAX,
    use: () => ({ used: sessions.size }),
  }];
}
