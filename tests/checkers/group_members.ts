/**
 * Kafka consumer group members for simulated clusters. They share the partitions of a topic, and
 * randomly join, leave, crash and pause. A paused member resumes with its stale state.
 * {@link GroupHistory} checks the responses. `classic_member.ts` and `consumer_member.ts` implement
 * the two group protocols.
 *
 * The members only track offsets. Other clients check the content of the messages.
 *
 * @module
 */

import { sleep } from "../../world/mod.ts";
import type { SeededRandom } from "../sim/world/mod.ts";
import { ClassicMember } from "./classic_member.ts";
import { ConsumerMember } from "./consumer_member.ts";
import { type FoundCommit, GroupHistory } from "./group_history.ts";
import {
  CALM_MS_MAX,
  fetchOffset,
  type GroupMember,
  type GroupMembersDeps,
  RECONNECT_MS,
} from "./group_member.ts";

/**
 * Probability that a member of a mixed group is classic. It is high, so that the group is often
 * downgraded.
 */
const CLASSIC_CHANCE = 0.7;

/** Runs all members of one group, and owns their history. */
export class GroupMembers {
  readonly history: GroupHistory;
  readonly #deps: GroupMembersDeps;
  /** The members that haven't left or crashed. */
  readonly #members: Set<GroupMember> = new Set();
  #isRunning = true;
  #isCalm = false;
  /** Whether the nodes' faults have ended. They don't resume. */
  #areNodesHealthy = false;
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
      await sleep(clock, random.between(0, this.#areNodesHealthy ? CALM_MS_MAX : thinkMsMax));
      const partition = random.below(this.#deps.partitions);
      await this.read("watcher", partition, random).catch(() => {});
    }
    this.#running--;
  }

  /** Fetches a partition's committed offset from a random node, and checks it. */
  read(name: string, partition: number, random: SeededRandom): Promise<FoundCommit> {
    return fetchOffset({ ...this.#deps, random }, { name, partition, history: this.history });
  }

  /**
   * Whether every partition has had a commit since `sinceMs`, and has an owner that isn't in the
   * middle of a rebalance.
   */
  hasProgressed(sinceMs: number): boolean {
    const { partitions } = this.#deps;
    const owned = new Set(this.#members.values().flatMap((member) => member.settledPartitions));
    return owned.size === partitions && this.history.hasProgressed(partitions, sinceMs);
  }

  /** Resumes the members' faults after {@link calm}. */
  disturb(): void {
    this.#isCalm = false;
  }

  /** Stops the members' faults: they no longer leave, crash, pause or lose responses. */
  calm(): void {
    this.#areNodesHealthy = true;
    this.#isCalm = true;
  }

  stop(): void {
    this.#isRunning = false;
  }

  async #run(name: string): Promise<void> {
    const { protocol } = this.#deps;
    const random = this.#deps.random.fork(name);
    this.#running++;
    for (let life = 1; this.#isRunning; life++) {
      const isClassic = protocol === "mixed"
        ? random.chance(CLASSIC_CHANCE)
        : protocol === "classic";
      const Member = isClassic ? ClassicMember : ConsumerMember;
      const member = new Member(`${name}.${life}`, { ...this.#deps, random }, this);
      this.#members.add(member);
      await member.live();
      this.#members.delete(member);
      await sleep(this.#deps.clock, random.between(0, this.#isCalm ? RECONNECT_MS : 1000));
    }
    this.#running--;
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  get areNodesHealthy(): boolean {
    return this.#areNodesHealthy;
  }

  get isCalm(): boolean {
    return this.#isCalm;
  }
}
