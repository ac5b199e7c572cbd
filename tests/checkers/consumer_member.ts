/**
 * A simulated member that uses the consumer protocol (KIP-848). `consumer_model.ts` has its rules.
 * This file adds the timing: heartbeats run beside the application, which is sometimes slow. Some
 * responses are lost, and some heartbeats arrive late, on a connection that the member has given
 * up.
 *
 * @module
 */

import { ERROR_CODES } from "../../server/protocols/kafka/codec/mod.ts";
import { sleep } from "../../world/mod.ts";
import { ConsumerModel, type ModelHeartbeat } from "./consumer_model.ts";
import {
  earliestExpiryMs,
  GROUP,
  GroupMember,
  type Identity,
  isCoordinatorLost,
  type MemberClient,
  mustSucceed,
  type Positions,
  RECONNECT_MS,
  ResponseError,
} from "./group_member.ts";

/** The member epoch with which a member leaves the group. */
const LEAVE_EPOCH = -1;
/** The default of the group setting `consumer.session.timeout.ms`. */
const SESSION_MS = 45_000;
/**
 * The rebalance timeouts to draw from. The first is the clients' default, which doesn't end a stuck
 * revocation within the test. With the second, the coordinator removes slow members.
 */
const REBALANCE_MS = { default: 300_000, short: 1000 };
/** The maximum heartbeat interval, as a multiple of the application's time for a batch. */
const HEARTBEAT_BATCHES = 3;
/** Maximum duration of a slow step of a rebalance, and the maximum delay of a heartbeat. */
const DELAY_MS_MAX = 1500;
/** Probabilities of faults, until they end. */
const CHANCE = {
  /** For each step of a rebalance. */
  slowStep: 0.3,
  /** For each batch. */
  leave: 0.03,
  /** For each batch. It is low, because a crashed member keeps its partitions for 45 seconds. */
  otherMisbehavior: 0.03,
  /** For each pause between heartbeats. The client reconnects, and sees no error. */
  idleReset: 0.02,
  /** For each heartbeat: one with an assignment or a list of partitions, and any other. */
  networkFault: { eventful: 0.15, other: 0.01 },
};

/** A member whose heartbeats run beside its application, as in Java's consumer and librdkafka. */
export class ConsumerMember extends GroupMember {
  readonly #client = this.deps.random.pick(["java", "librdkafka"] as const);
  readonly #rebalanceMs = this.deps.random.chance(0.2) ? REBALANCE_MS.short : REBALANCE_MS.default;
  #model: ConsumerModel<number> = new ConsumerModel(this.#client);
  /** The connection for heartbeats. */
  #connection: MemberClient | null = null;
  /** Ends the pause between two heartbeats. */
  #wake = new AbortController();
  #heartbeats: Promise<void> = Promise.resolve();
  /** A join that arrives after the leave has the same effect as a crash, so the leave waits. */
  #lateJoins: Promise<unknown> = Promise.resolve();
  #pausedUntilMs = 0;
  #topicId = "";
  /** By partition: the member epoch of the response that last assigned it. */
  readonly #since: Map<number, number> = new Map();
  /** The send time of the last successful heartbeat. The session timeout counts from there. */
  #renewedMs = -Infinity;
  /** The same for one that left nothing to revoke. The rebalance timeout starts after it. */
  #reconciledMs = -Infinity;
  /** The partitions that the application has last given up, for late commits. */
  #revoked: { former: Identity; positions: Positions } | null = null;

  override async live(): Promise<void> {
    this.#heartbeats = this.#runHeartbeats();
    await super.live();
  }

  override get settledPartitions(): Iterable<number> {
    return this.#model.isReconciled ? this.#model.using : [];
  }

  protected override get identity(): Identity {
    return { memberId: this.name, generationId: this.#model.epoch };
  }

  protected override async poll(): Promise<void> {
    const { clock, random } = this.deps;
    const isSlow = !this.#model.isReconciled && this.#hasFault(CHANCE.slowStep);
    if (isSlow) await sleep(clock, random.between(0, DELAY_MS_MAX));
    this.#model.step();
    this.#onChange();
    if (this.#model.mustConfirm) this.#wake.abort();
    if (this.#revoked !== null && this.#model.isReconciled) {
      const { former, positions } = this.#revoked;
      this.#revoked = null;
      await this.commitLate(former, positions);
    }
    const model = this.#model;
    for (const partition of model.using.difference(this.positions)) {
      const since = this.#since.get(partition)!;
      const next = await this.startOffsetOf(partition);
      if (model === this.#model) this.positions.set(partition, { next, since });
    }
  }

  /** Only a heartbeat ends the membership. A failed commit is repeated with the next batch. */
  protected override onError(): void {}

  protected override async consume(partition: number): Promise<void> {
    await this.coordinator();
    const position = this.positions.get(partition);
    // The coordinator accepts a commit in the current epoch even if the partition has moved.
    if (position === undefined || this.#model.disclaimed.has(partition)) return;
    position.since = this.#since.get(partition)!;
    await this.processAndCommit(partition);
  }

  /** Leaves more often than a classic member, so that rebalances overlap. */
  protected override async maybeMisbehave(): Promise<void> {
    if (!this.deps.isSteady && this.#hasFault(CHANCE.leave)) await this.leave();
    else if (this.#hasFault(CHANCE.otherMisbehavior)) await super.maybeMisbehave();
  }

  protected override pause(pauseMs: number): Promise<void> {
    this.#pausedUntilMs = this.deps.clock.nowMs() + pauseMs;
    return super.pause(pauseMs);
  }

  protected override async sendLeave(coordinator: MemberClient): Promise<{ errorCode: number }> {
    this.#wake.abort();
    await this.#heartbeats;
    await this.#lateJoins;
    const request = { groupId: GROUP, memberId: this.name, memberEpoch: LEAVE_EPOCH };
    return await coordinator.ask("ConsumerGroupHeartbeat", 1, request);
  }

  #hasNetworkFault(partitions: readonly number[] | null): boolean {
    const { eventful, other } = CHANCE.networkFault;
    return this.#hasFault(partitions === null ? other : eventful);
  }

  #hasFault(chance: number): boolean {
    return !this.group.isCalm && this.deps.random.chance(chance);
  }

  async #runHeartbeats(): Promise<void> {
    const { clock, random } = this.deps;
    while (this.isAlive) {
      this.#wake = new AbortController();
      try {
        await this.#heartbeat();
        const intervalMs = random.between(0, HEARTBEAT_BATCHES * this.thinkMsMax);
        await sleep(clock, intervalMs, this.#wake.signal).catch(() => {});
        if (this.#hasFault(CHANCE.idleReset)) this.#disconnect();
      } catch (error) {
        this.#onHeartbeatError(error instanceof ResponseError ? error.code : null);
        await sleep(clock, RECONNECT_MS);
      }
      await sleep(clock, Math.max(0, this.#pausedUntilMs - clock.nowMs()));
    }
    this.#connection?.close();
  }

  async #heartbeat(): Promise<void> {
    const { clock, onResponse, random } = this.deps;
    const connection = this.#connection ??= await this.connectToCoordinator();
    const sentMs = clock.nowMs();
    const heartbeat = this.#model.heartbeat();
    this.#onChange();
    if (this.#hasNetworkFault(heartbeat.owned)) {
      this.#connection = null;
      const late = this.#sendLate(connection, heartbeat);
      if (heartbeat.epoch === 0) this.#lateJoins = Promise.all([this.#lateJoins, late]);
      throw new Error("the heartbeat has timed out");
    }
    const answer = await this.#send(connection, heartbeat);
    if (this.#hasNetworkFault(answer.partitions)) {
      onResponse(this.name, "loses that response");
      await sleep(clock, random.between(0, DELAY_MS_MAX));
      throw new Error("the connection was reset");
    }
    mustSucceed(answer);
    const { memberEpoch, partitions } = answer;
    const gained = partitions?.filter((partition) => !this.#model.newest.has(partition)) ?? [];
    for (const partition of gained) this.#since.set(partition, memberEpoch);
    this.group.history.assigned(memberEpoch, this.name, gained);
    this.#model.onResponse(memberEpoch, partitions);
    this.#renewedMs = sentMs;
    if (this.#model.isReconciled) this.#reconciledMs = sentMs;
    this.#onChange();
  }

  async #sendLate(connection: MemberClient, heartbeat: ModelHeartbeat<number>): Promise<void> {
    const { clock, onResponse, random } = this.deps;
    await sleep(clock, random.between(0, DELAY_MS_MAX));
    await this.#send(connection, heartbeat).then(
      () => onResponse(this.name, "has given up on that heartbeat"),
      () => {},
    );
    connection.close();
  }

  async #send(connection: MemberClient, { epoch, isFull, owned }: ModelHeartbeat<number>) {
    const listed = owned?.length ? [{ topicId: this.#topicId, partitions: owned }] : [];
    const { assignment, errorCode, memberEpoch } = await connection.ask(
      "ConsumerGroupHeartbeat",
      1,
      {
        groupId: GROUP,
        memberId: this.name,
        memberEpoch: epoch,
        rebalanceTimeoutMs: isFull ? this.#rebalanceMs : -1,
        subscribedTopicNames: isFull ? [this.deps.topic] : null,
        topicPartitions: owned === null ? null : listed,
      },
    );
    const topics = assignment?.topicPartitions;
    this.#topicId = topics?.[0]?.topicId ?? this.#topicId;
    const partitions = topics?.flatMap((topic) => topic.partitions) ?? null;
    this.deps.onResponse(
      this.name,
      `heartbeat in ${epoch} with ${textOf(owned)} → ${errorCode} epoch ${memberEpoch}, ` +
        textOf(partitions),
    );
    return { errorCode, memberEpoch, partitions };
  }

  #disconnect(): void {
    this.#connection?.close();
    this.#connection = null;
  }

  #onHeartbeatError(code: number | null): void {
    this.#model.onError();
    if (isCoordinatorLost(code)) this.#disconnect();
    if (code !== ERROR_CODES.UNKNOWN_MEMBER_ID && code !== ERROR_CODES.FENCED_MEMBER_EPOCH) return;
    this.#model = new ConsumerModel(this.#client);
    this.positions = new Map();
    this.#onChange();
  }

  /** Drops the positions of revoked partitions, and tells the history what the member consumes. */
  #onChange(): void {
    const { disclaimed, using } = this.#model;
    const positions = new Map(this.positions.entries().filter(([each]) => !using.has(each)));
    for (const partition of positions.keys()) this.positions.delete(partition);
    for (const partition of disclaimed) positions.delete(partition);
    // A disclaimed partition may have left and returned before the application gave it up.
    for (const [partition, position] of positions) position.since = this.#since.get(partition)!;
    if (positions.size > 0) this.#revoked = { former: this.identity, positions };
    if (!this.isAlive) return;
    const untilMs = Math.min(
      earliestExpiryMs(this.#renewedMs, SESSION_MS),
      earliestExpiryMs(this.#reconciledMs, this.#rebalanceMs),
    );
    const ownership = { partitions: [...using.difference(disclaimed)], untilMs };
    this.group.history.owns(this.name, ownership, this.deps.clock.nowMs());
  }
}

function textOf(partitions: readonly number[] | null): string {
  return partitions === null ? "no list" : `[${partitions.join()}]`;
}
