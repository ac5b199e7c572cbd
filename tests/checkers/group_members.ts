/**
 * Kafka consumer group members for simulated clusters. They share the partitions of a topic, and
 * randomly join, leave, crash and pause. A paused member resumes with its stale state.
 * {@link GroupHistory} checks the responses.
 *
 * The members only track offsets. Other clients check the content of the messages.
 *
 * @module
 */

import {
  assignedPartitions,
  encodeAssignment,
  encodeSubscription,
} from "../../server/features/groups/mod.ts";
import { ERROR_CODES, type ErrorName } from "../../server/protocols/kafka/codec/mod.ts";
import type { KafkaConnection } from "../../server/protocols/kafka/client/mod.ts";
import { type Clock, sleep } from "../../world/mod.ts";
import type { SeededRandom } from "../sim/world/mod.ts";
import { type FoundCommit, GroupHistory } from "./group_history.ts";

const GROUP = "group";
/** The member epoch with which a member leaves the group (KIP-848). */
const LEAVE_EPOCH = -1;
const RECONNECT_MS = 40;
/** The minimum session timeout that a node accepts. */
const SESSION_MS = 6000;
const REBALANCE_MS = 1000;
/**
 * Maximum delay between requests after the faults have ended, in milliseconds. More requests would
 * only cost time.
 */
const CALM_MS_MAX = 300;
const MESSAGES_MAX = 5;
/** Range of the commit timeout. After a timeout the member rediscovers the coordinator. */
const COMMIT_TIMEOUT_MS = { min: 300, max: 2000 };
const PAUSE_MS_MAX = 9000;
/**
 * Probability that a member of a mixed group is classic. It is high, so that the group is often
 * downgraded.
 */
const CLASSIC_CHANCE = 0.7;

/** A connection to a node. */
export type MemberClient = Pick<KafkaConnection, "ask" | "close">;

/** Options and dependencies of {@link GroupMembers}. */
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
class ResponseError extends Error {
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

/** Runs all members of one group, and owns their history. */
export class GroupMembers {
  readonly history: GroupHistory;
  readonly #deps: GroupMembersDeps;
  #isRunning = true;
  #isCalm = false;
  #running = 0;

  constructor(deps: GroupMembersDeps) {
    this.#deps = deps;
    this.history = new GroupHistory((message) => deps.onFailure(`group: ${message}`));
  }

  /** Number of members that are still running, including the watcher. */
  get running(): number {
    return this.#running;
  }

  start(): void {
    for (let i = 1; i <= this.#deps.members; i++) this.#run(`m${i}`);
    if (this.#deps.members > 0) this.#watch();
  }

  /**
   * Fetches committed offsets continuously, because the next commit may soon overwrite an incorrect
   * one.
   */
  async #watch(): Promise<void> {
    const { clock, thinkMsMax } = this.#deps;
    const random = this.#deps.random.fork("watcher");
    this.#running++;
    while (this.#isRunning) {
      await sleep(clock, random.between(0, this.#isCalm ? CALM_MS_MAX : thinkMsMax));
      const partition = random.below(this.#deps.partitions);
      await this.read("watcher", partition, random).catch(() => {});
    }
    this.#running--;
  }

  /** Fetches a partition's committed offset from a random node, and checks it. */
  async read(name: string, partition: number, random: SeededRandom): Promise<FoundCommit> {
    const { clock, connect, hosts, onResponse } = this.#deps;
    const client = await connect(name, random.pick(hosts));
    try {
      const startMs = clock.nowMs();
      const topics = [{ name: this.#deps.topic, partitionIndexes: [partition] }];
      const answer = await client.ask("OffsetFetch", 5, { groupId: GROUP, topics });
      mustSucceed(answer);
      const { committedOffset: offset, metadata } = answer.topics![0]!.partitions[0]!;
      const found = { offset, id: metadata ?? "" };
      onResponse(name, `partition ${partition} is at ${offset} (${found.id})`);
      this.history.read(partition, found, startMs);
      return found;
    } finally {
      client.close();
    }
  }

  /** Whether every partition has had a commit since `sinceMs`. */
  hasProgressed(sinceMs: number): boolean {
    return this.history.hasProgressed(this.#deps.partitions, sinceMs);
  }

  /** Stops the random crashes and pauses. */
  calm(): void {
    this.#isCalm = true;
  }

  stop(): void {
    this.#isRunning = false;
  }

  async #run(name: string): Promise<void> {
    const random = this.#deps.random.fork(name);
    this.#running++;
    for (let life = 1; this.#isRunning; life++) {
      const member = new Member(`${name}.${life}`, { ...this.#deps, random }, this);
      await member.live();
      await sleep(this.#deps.clock, random.between(0, this.#isCalm ? RECONNECT_MS : 1000));
    }
    this.#running--;
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  get isCalm(): boolean {
    return this.#isCalm;
  }
}

/** By assigned partition: the member's next offset, and the generation in which it was assigned. */
type Positions = Map<number, { next: number; since: number }>;

/** One member, from its first request until it leaves or crashes. */
class Member {
  readonly #name: string;
  readonly #deps: GroupMembersDeps;
  readonly #group: GroupMembers;
  readonly #isClassic: boolean;
  #coordinator: (MemberClient & { host: string }) | null = null;
  #id = "";
  #generation = -1;
  #isOver = false;
  #positions: Positions = new Map();
  /**
   * The member's identity at its last assignment. A join may fail after the id or the generation
   * has changed.
   */
  #former = { memberId: "", generationId: -1 };
  #topicId = "";

  constructor(name: string, deps: GroupMembersDeps, group: GroupMembers) {
    this.#name = name;
    this.#deps = deps;
    this.#group = group;
    this.#isClassic = deps.protocol === "mixed"
      ? deps.random.chance(CLASSIC_CHANCE)
      : deps.protocol === "classic";
  }

  async live(): Promise<void> {
    const { clock } = this.#deps;
    let isJoined = false;
    while (!this.#isOver && this.#group.isRunning) {
      try {
        if (!isJoined) await (this.#isClassic ? this.#join() : this.#beginEpochs());
        isJoined = true;
        await this.#work();
      } catch (error) {
        const code = error instanceof ResponseError ? error.code : null;
        if (code === ERROR_CODES.UNKNOWN_MEMBER_ID) this.#id = "";
        // The member stays in the group if its coordinator has moved or doesn't respond.
        const isElsewhere = code === null || code === ERROR_CODES.NOT_COORDINATOR ||
          code === ERROR_CODES.COORDINATOR_NOT_AVAILABLE;
        if (isElsewhere) this.#disconnect();
        else isJoined = false;
        await sleep(clock, RECONNECT_MS);
      }
    }
    this.#disconnect();
  }

  #disconnect(): void {
    this.#coordinator?.close();
    this.#coordinator = null;
  }

  async #find(): Promise<MemberClient & { host: string }> {
    const { connect, hosts, random } = this.#deps;
    const client = await connect(this.#name, random.pick(hosts));
    try {
      const found = await client.ask("FindCoordinator", 2, { key: GROUP });
      mustSucceed(found);
      const { host } = found;
      const coordinator = await connect(this.#name, host);
      return {
        host,
        ask: (api, version, body) => coordinator.ask(api, version, body),
        close: () => coordinator.close(),
      };
    } finally {
      client.close();
    }
  }

  async #join(): Promise<void> {
    const { onResponse, random, topic } = this.#deps;
    const coordinator = this.#coordinator ??= await this.#find();
    const request = {
      groupId: GROUP,
      protocolType: "consumer",
      sessionTimeoutMs: SESSION_MS,
      rebalanceTimeoutMs: REBALANCE_MS,
      protocols: [{ name: "any", metadata: encodeSubscription({ topics: [topic], owned: [] }) }],
    };
    let joined = await coordinator.ask("JoinGroup", 5, { ...request, memberId: this.#id });
    if (joined.errorCode === ERROR_CODES.MEMBER_ID_REQUIRED) {
      this.#id = joined.memberId;
      joined = await coordinator.ask("JoinGroup", 5, { ...request, memberId: this.#id });
    }
    onResponse(this.#name, `join → ${joined.errorCode} generation ${joined.generationId}`);
    mustSucceed(joined);
    this.#id = joined.memberId;
    this.#generation = joined.generationId;
    // Randomize the assignment, so that two assignments for one generation would differ.
    const shift = random.below(this.#deps.partitions * this.#deps.members);
    const partitions = Array.from({ length: this.#deps.partitions }, (_, i) => i);
    const synced = await coordinator.ask("SyncGroup", 3, {
      ...this.#identity,
      assignments: joined.members.map(({ memberId }, i) => ({
        memberId,
        assignment: encodeAssignment([[
          topic,
          partitions.filter((partition) => (partition + shift) % joined.members.length === i),
        ]]),
      })),
    });
    const assigned = assignedPartitions(synced.assignment).flatMap(([, indexes]) => indexes);
    onResponse(this.#name, `sync → ${synced.errorCode} ${assigned.join()}`);
    mustSucceed(synced);
    this.#group.history.assigned(this.#generation, this.#id, assigned);
    await this.#commitLate({ ...this.#former, positions: this.#positions });
    this.#positions = new Map();
    this.#former = this.#identity;
    for (const partition of assigned) await this.#take(partition);
  }

  /**
   * Simulates an application that processes messages in another thread, and commits after losing
   * its partitions.
   */
  async #commitLate(before: { generationId: number; memberId: string; positions: Positions }) {
    for (const [partition, { next, since }] of before.positions) {
      if (!this.#deps.random.chance(0.3)) continue;
      await this.#commit({ ...before, partition, offset: next, since });
    }
  }

  async #take(partition: number): Promise<void> {
    const since = this.#generation;
    const { offset } = await this.#group.read(this.#name, partition, this.#deps.random);
    this.#positions.set(partition, { next: Math.max(0, offset), since });
  }

  async #beginEpochs(): Promise<void> {
    // If the response with a coordinator-assigned id is lost, that member stays until its session
    // expires.
    if (this.#deps.isSteady) this.#id ||= this.#name;
    this.#generation = 0;
    this.#positions = new Map();
    await this.#followEpoch(this.#coordinator ??= await this.#find());
  }

  /** Sends a KIP-848 heartbeat. The response may revoke or assign partitions. */
  async #followEpoch(coordinator: MemberClient): Promise<void> {
    const { onResponse } = this.#deps;
    const before = this.#identity;
    const owned = [{ topicId: this.#topicId, partitions: [...this.#positions.keys()] }];
    const answer = await coordinator.ask("ConsumerGroupHeartbeat", 0, {
      groupId: GROUP,
      memberId: this.#id,
      memberEpoch: this.#generation,
      rebalanceTimeoutMs: REBALANCE_MS,
      subscribedTopicNames: [this.#deps.topic],
      topicPartitions: this.#positions.size === 0 ? [] : owned,
    });
    const { assignment, errorCode, memberEpoch } = answer;
    const topics = assignment?.topicPartitions;
    const told = topics?.flatMap(({ partitions }) => partitions);
    onResponse(
      this.#name,
      `heartbeat → ${errorCode} epoch ${memberEpoch}, ${told?.join() ?? "same"}`,
    );
    mustSucceed(answer);
    this.#id = answer.memberId ?? this.#id;
    this.#generation = memberEpoch;
    if (told === undefined) return;
    this.#topicId = topics![0]?.topicId ?? this.#topicId;
    const lost: Positions = new Map([...this.#positions].filter(([each]) => !told.includes(each)));
    for (const partition of lost.keys()) this.#positions.delete(partition);
    const isNew = (partition: number) => !this.#positions.has(partition);
    const gained = told.filter(isNew);
    this.#group.history.assigned(memberEpoch, this.#id, gained);
    for (const partition of gained) await this.#take(partition);
    if (lost.size === 0) return;
    await this.#followEpoch(coordinator); // acknowledges the revocation
    await this.#commitLate({ ...before, positions: lost });
  }

  get #identity() {
    return { groupId: GROUP, memberId: this.#id, generationId: this.#generation };
  }

  /** Processes messages and commits offsets, until an error occurs or the member stops. */
  async #work(): Promise<void> {
    const { clock, random, thinkMsMax } = this.#deps;
    while (this.#group.isRunning && !this.#isOver) {
      await sleep(clock, random.between(0, this.#group.isCalm ? CALM_MS_MAX : thinkMsMax));
      const coordinator = this.#coordinator ??= await this.#find();
      if (this.#positions.size === 0 || random.chance(0.2)) {
        if (!this.#isClassic) await this.#followEpoch(coordinator);
        else mustSucceed(await coordinator.ask("Heartbeat", 3, this.#identity));
      }
      for (const [partition, { next: from, since }] of this.#positions) {
        const to = from + 1 + random.below(MESSAGES_MAX);
        this.#group.history.handled(partition, { from, to });
        mustSucceed(
          await this.#commit({ ...this.#identity, partition, offset: to, since }),
        );
        this.#positions.set(partition, { next: to, since });
      }
      if (!this.#group.isCalm) await this.#maybeMisbehave(coordinator);
    }
    if (this.#isOver || this.#coordinator === null) return;
    // Leave at the end of the test, too, so that the other members don't wait for this one.
    await this.#leave(this.#coordinator);
  }

  async #maybeMisbehave(coordinator: MemberClient): Promise<void> {
    const { clock, onResponse, random } = this.#deps;
    const what = random.below(150);
    if (this.#deps.isSteady && what <= 2) return;
    if (what === 0) await this.#leave(coordinator);
    else if (what === 1) {
      onResponse(this.#name, "dies");
      this.#isOver = true;
    } else if (what === 2) {
      const pauseMs = random.between(0, PAUSE_MS_MAX);
      onResponse(this.#name, `pauses for ${pauseMs.toFixed(0)} ms`);
      await sleep(clock, pauseMs);
    } else if (what === 3) this.#disconnect();
  }

  async #leave(coordinator: MemberClient): Promise<void> {
    this.#isOver = true;
    this.#deps.onResponse(this.#name, "leaves");
    const member = { groupId: GROUP, memberId: this.#id };
    if (this.#isClassic) {
      await coordinator.ask("LeaveGroup", 3, { groupId: GROUP, members: [member] });
    } else {
      await coordinator.ask("ConsumerGroupHeartbeat", 0, {
        ...member,
        memberEpoch: LEAVE_EPOCH,
      });
    }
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
    const { clock, onResponse, random } = this.#deps;
    const { history } = this.#group;
    const { ask, close, host } = this.#coordinator!;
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
      topics: [{ name: this.#deps.topic, partitions: [place] }],
    }).catch((error) => {
      onResponse(this.#name, `${commit.id} failed without a response`);
      history.end(commit, "unknown", clock.nowMs());
      throw error;
    }).finally(() => timer.cancel());
    const { errorCode } = answer.topics[0]!.partitions[0]!;
    onResponse(
      this.#name,
      `${commit.id}: ${offset} of partition ${partition} in ${generationId} → ${errorCode}`,
    );
    const isDone = errorCode === ERROR_CODES.NONE;
    const outcome = isDone ? "ok" : DEFINITE_REJECTIONS.has(errorCode) ? "refused" : "unknown";
    history.end(commit, outcome, clock.nowMs());
    return { errorCode };
  }
}

/** @throws {ResponseError} if the response has an error code. */
function mustSucceed({ errorCode }: { readonly errorCode: number }): void {
  if (errorCode !== ERROR_CODES.NONE) throw new ResponseError(errorCode);
}
