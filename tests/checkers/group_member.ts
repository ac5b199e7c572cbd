/**
 * What the simulated members of both group protocols share: the connection to the coordinator, and
 * an application that processes messages and commits offsets.
 *
 * @module
 */

import { ERROR_CODES, type ErrorName } from "../../server/protocols/kafka/codec/mod.ts";
import type { KafkaConnection } from "../../server/protocols/kafka/client/mod.ts";
import { type Clock, sleep } from "../../world/mod.ts";
import type { SeededRandom } from "../sim/world/mod.ts";
import type { FoundCommit, GroupHistory } from "./group_history.ts";

/** The id of the group. */
export const GROUP = "group";
/** The pause after an error, in milliseconds. */
export const RECONNECT_MS = 40;
/**
 * Maximum delay between requests after the faults have ended, in milliseconds. More requests would
 * only cost time.
 */
export const CALM_MS_MAX = 300;
const MESSAGES_MAX = 5;
/** Range of the commit timeout. After a timeout the member rediscovers the coordinator. */
const COMMIT_TIMEOUT_MS = { min: 300, max: 2000 };
/** Probability that a poll returns messages, after the faults of the nodes have ended. */
const HEALTHY_COMMIT_CHANCE = 0.3;
const LEAVE_ATTEMPTS_MAX = 10;
const PAUSE_MS_MAX = 9000;

/** A connection to a node. */
export type MemberClient = Pick<KafkaConnection, "ask" | "close">;

/** Options and dependencies of `GroupMembers`. */
export interface GroupMembersDeps {
  readonly members: number;
  /** The subscribed topic, and its number of partitions. */
  readonly topic: string;
  readonly partitions: number;
  /**
   * If true, no member leaves, crashes or pauses, so the group never waits for a session timeout.
   */
  readonly isSteady: boolean;
  /** The group protocol. `consumer` is KIP-848. With `mixed`, each new member draws one. */
  readonly protocol: "classic" | "consumer" | "mixed";
  /** Maximum delay between two commits, in milliseconds. */
  readonly thinkMsMax: number;
  readonly clock: Clock;
  readonly random: SeededRandom;
  readonly hosts: readonly string[];
  readonly connect: (name: string, host: string) => Promise<MemberClient>;
  /** Called for each response. */
  readonly onResponse: (name: string, text: string) => void;
  readonly onFailure: (message: string) => void;
}

/** A response with an error code. It interrupts the member's current activity. */
export class ResponseError extends Error {
  constructor(readonly code: number) {
    super(`error ${code}`);
  }
}

/**
 * Errors after which a commit definitely had no effect. NOT_COORDINATOR isn't one of them. A
 * coordinator that loses its segment also returns it for writes in flight, so that clients retry
 * (protocols/kafka/apis/error_table.ts).
 */
const DEFINITE_REJECTIONS: ReadonlySet<number> = new Set(
  ([
    "ILLEGAL_GENERATION",
    "UNKNOWN_MEMBER_ID",
    "REBALANCE_IN_PROGRESS",
    "FENCED_MEMBER_EPOCH",
    "STALE_MEMBER_EPOCH",
  ] satisfies ErrorName[]).map((name) => ERROR_CODES[name]),
);

/**
 * Returns the earliest time at which a timeout that began at `sinceMs` can expire on a node, whose
 * clock may run fast.
 */
export function earliestExpiryMs(sinceMs: number, timeoutMs: number): number {
  return sinceMs + 0.9 * timeoutMs;
}

/** What a member knows of the test. */
export interface GroupRun {
  readonly history: GroupHistory;
  readonly isRunning: boolean;
  /** Whether the faults of the nodes have ended. */
  readonly areNodesHealthy: boolean;
  /** Whether the faults of the members have ended. */
  readonly isCalm: boolean;
}

/** The sender of a commit. */
export interface Identity {
  readonly memberId: string;
  readonly generationId: number;
}

/** By assigned partition: the member's next offset, and the generation in which it was assigned. */
export type Positions = Map<number, { next: number; since: number }>;

/** One member, from its first request until it leaves or crashes. */
export abstract class GroupMember {
  protected positions: Positions = new Map();
  #coordinator: (MemberClient & { host: string }) | null = null;
  #isOver = false;

  constructor(
    protected readonly name: string,
    protected readonly deps: GroupMembersDeps,
    protected readonly group: GroupRun,
  ) {}

  /** The partitions that the member consumes, unless it is in the middle of a rebalance. */
  abstract get settledPartitions(): Iterable<number>;
  protected abstract get identity(): Identity;
  /**
   * Takes part in rebalances, and updates `positions`. The application calls it before each batch.
   */
  protected abstract poll(): Promise<void>;
  /** Handles an error of {@link poll} or of a commit. `code` is `null` if there was no response. */
  protected abstract onError(code: number | null): void;
  /** Processes some messages of a partition, if the member may. */
  protected abstract consume(partition: number): Promise<void>;
  protected abstract sendLeave(coordinator: MemberClient): Promise<{ errorCode: number }>;

  /** Runs the application until the member leaves or crashes, or the test ends. */
  async live(): Promise<void> {
    const { clock, random } = this.deps;
    while (this.isAlive) {
      try {
        await this.poll();
        // Commits cost most of the test's time, and matter most while nodes fail.
        if (!this.group.areNodesHealthy || random.chance(HEALTHY_COMMIT_CHANCE)) {
          for (const partition of [...this.positions.keys()]) await this.consume(partition);
        }
        if (!this.group.isCalm) await this.maybeMisbehave();
        await sleep(clock, random.between(0, this.thinkMsMax));
      } catch (error) {
        const code = error instanceof ResponseError ? error.code : null;
        if (isCoordinatorLost(code)) this.#disconnect();
        this.onError(code);
        await sleep(clock, RECONNECT_MS);
      }
    }
    // Leave at the end of the test, too, so that the other members don't wait for this one.
    if (!this.#isOver) await this.leave();
    this.#disconnect();
  }

  protected get isAlive(): boolean {
    return this.group.isRunning && !this.#isOver;
  }

  protected get thinkMsMax(): number {
    return this.group.isCalm ? CALM_MS_MAX : this.deps.thinkMsMax;
  }

  /** Returns the application's connection to the coordinator. */
  protected async coordinator(): Promise<MemberClient & { host: string }> {
    return this.#coordinator ??= await this.connectToCoordinator();
  }

  #disconnect(): void {
    this.#coordinator?.close();
    this.#coordinator = null;
  }

  protected async connectToCoordinator(): Promise<MemberClient & { host: string }> {
    const { connect, hosts, random } = this.deps;
    const client = await connect(this.name, random.pick(hosts));
    try {
      const found = await client.ask("FindCoordinator", 2, { key: GROUP });
      mustSucceed(found);
      const { host } = found;
      const coordinator = await connect(this.name, host);
      return {
        host,
        ask: (api, version, body) => coordinator.ask(api, version, body),
        close: () => coordinator.close(),
      };
    } finally {
      client.close();
    }
  }

  /** Returns the offset at which the member starts to consume a new partition. */
  protected async startOffsetOf(partition: number): Promise<number> {
    const { group: { history }, name } = this;
    const { offset } = await fetchOffset(this.deps, { name, partition, history });
    return Math.max(0, offset);
  }

  /** Processes the next messages of a partition, and commits them. */
  protected async processAndCommit(partition: number): Promise<void> {
    const position = this.positions.get(partition)!;
    const { next: from, since } = position;
    const to = from + 1 + this.deps.random.below(MESSAGES_MAX);
    this.group.history.handled(partition, { from, to });
    mustSucceed(await this.#commit({ ...this.identity, partition, offset: to, since }));
    position.next = to;
  }

  /**
   * Simulates an application that processes messages in another thread, and commits after losing
   * its partitions.
   */
  protected async commitLate(former: Identity, positions: Positions): Promise<void> {
    for (const [partition, { next, since }] of positions) {
      if (!this.deps.random.chance(0.3)) continue;
      await this.#commit({ ...former, partition, offset: next, since });
    }
  }

  /** Leaves, crashes, pauses or reconnects, now and then. */
  protected async maybeMisbehave(): Promise<void> {
    const { isSteady, onResponse, random } = this.deps;
    const what = random.below(150);
    if (isSteady && what <= 2) return;
    if (what === 0) await this.leave();
    else if (what === 1) {
      onResponse(this.name, "dies");
      this.#end();
    } else if (what === 2) {
      const pauseMs = random.between(0, PAUSE_MS_MAX);
      onResponse(this.name, `pauses for ${pauseMs.toFixed(0)} ms`);
      await this.pause(pauseMs);
    } else if (what === 3) this.#disconnect();
  }

  /** Pauses the member's process. */
  protected pause(pauseMs: number): Promise<void> {
    return sleep(this.deps.clock, pauseMs);
  }

  protected async leave(): Promise<void> {
    this.#end();
    this.deps.onResponse(this.name, "leaves");
    for (let attempt = 1; attempt <= LEAVE_ATTEMPTS_MAX; attempt++) {
      const response = await this.coordinator().then((each) => this.sendLeave(each)).catch(() =>
        null
      );
      if (!isCoordinatorLost(response?.errorCode ?? null)) return;
      this.#disconnect();
      await sleep(this.deps.clock, CALM_MS_MAX);
    }
  }

  #end(): void {
    this.#isOver = true;
    this.group.history.owns(this.name, { partitions: [], untilMs: 0 }, this.deps.clock.nowMs());
  }

  async #commit(
    { generationId, memberId, offset, partition, since }: {
      generationId: number;
      memberId: string;
      offset: number;
      partition: number;
      since: number;
    },
  ): Promise<{ errorCode: number }> {
    const { clock, onResponse, random } = this.deps;
    const { history } = this.group;
    const { ask, close, host } = await this.coordinator();
    const begun = { partition, offset, generation: since, coordinator: host };
    const commit = history.begin(begun, clock.nowMs());
    const place = {
      partitionIndex: partition,
      committedOffset: offset,
      committedMetadata: commit.id,
    };
    const timer = clock.after(random.between(COMMIT_TIMEOUT_MS.min, COMMIT_TIMEOUT_MS.max), close);
    const answer = await ask("OffsetCommit", 9, {
      groupId: GROUP,
      memberId,
      generationIdOrMemberEpoch: generationId,
      topics: [{ name: this.deps.topic, partitions: [place] }],
    }).catch((error) => {
      onResponse(this.name, `${commit.id} failed without a response`);
      history.end(commit, "unknown", clock.nowMs());
      throw error;
    }).finally(() => timer.cancel());
    const { errorCode } = answer.topics[0]!.partitions[0]!;
    onResponse(
      this.name,
      `${commit.id}: ${offset} of partition ${partition} in ${generationId} → ${errorCode}`,
    );
    const isDone = errorCode === ERROR_CODES.NONE;
    const outcome = isDone ? "ok" : DEFINITE_REJECTIONS.has(errorCode) ? "refused" : "unknown";
    history.end(commit, outcome, clock.nowMs());
    return { errorCode };
  }
}

/** Fetches a partition's committed offset from a random node, and checks it. */
export async function fetchOffset(
  { clock, connect, hosts, onResponse, random, topic }: GroupMembersDeps,
  { history, name, partition }: { history: GroupHistory; name: string; partition: number },
): Promise<FoundCommit> {
  const client = await connect(name, random.pick(hosts));
  try {
    const startMs = clock.nowMs();
    const topics = [{ name: topic, partitionIndexes: [partition] }];
    const answer = await client.ask("OffsetFetch", 5, { groupId: GROUP, topics });
    mustSucceed(answer);
    const { committedOffset: offset, metadata } = answer.topics![0]!.partitions[0]!;
    const found = { offset, id: metadata ?? "" };
    onResponse(name, `partition ${partition} is at ${offset} (${found.id})`);
    history.read(partition, found, startMs);
    return found;
  } finally {
    client.close();
  }
}

/**
 * Whether the coordinator has moved or doesn't respond. The member stays in the group, and
 * reconnects. `code` is `null` if there was no response.
 */
export function isCoordinatorLost(code: number | null): boolean {
  return code === null || code === ERROR_CODES.NOT_COORDINATOR ||
    code === ERROR_CODES.COORDINATOR_NOT_AVAILABLE;
}

/** @throws {ResponseError} if the response has an error code. */
export function mustSucceed({ errorCode }: { readonly errorCode: number }): void {
  if (errorCode !== ERROR_CODES.NONE) throw new ResponseError(errorCode);
}
