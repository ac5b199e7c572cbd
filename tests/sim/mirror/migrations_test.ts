/** Random migrations over links of all speeds. No group may skip a record (MR8, MR9 and MR14). */

import assert from "node:assert/strict";
import { RejectedError, UnavailableError } from "../../../server/common/mod.ts";
import { topicOfPartition } from "../../../server/metadata/mod.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { SeededRandom } from "../world/mod.ts";
import { batchOf, ClusterPair, commit, MIRROR, readAll } from "./cluster_pair.ts";
import { DefaultConsumer } from "./default_consumer.ts";

const TOPICS = ["t", "u"];
const PARTITIONS = ["t", "t/1", "u"];
const GROUPS = ["billing", "shipping"];
const BACKLOG_BATCH_BYTES = 10_000;
/** Matches the warning of a forced promotion that could not read the source's groups. */
const UNKNOWN_GROUPS = /groups are unknown/;
/**
 * Matches the warnings that say that a group may skip records. Others name groups too, but excuse
 * nothing.
 */
const RISK = /skip|no offset|outside of the copy/;

/** Owns the operator and the consumers of one history. */
class Migration {
  readonly #pair: ClusterPair;
  readonly #random: SeededRandom;
  readonly #consumers = GROUPS.flatMap((group) =>
    PARTITIONS.map((partition) => new DefaultConsumer(group, partition))
  );
  readonly #moved = new Set<DefaultConsumer>();
  /** What has happened, for the failure message. */
  readonly #events: string[] = [];
  /**
   * The time by which the mirror must have an offset of each group. It doesn't depend on the
   * backlog.
   */
  #fairMs = 0;
  #delayMs = 0;
  /** The topics that the mirror selects. A migration may add `u` later. */
  #topics: readonly string[] = [];
  #serial = 0;

  constructor(pair: ClusterPair, random: SeededRandom) {
    this.#pair = pair;
    this.#random = random;
  }

  async start(): Promise<void> {
    const { source, target, target: { network } } = this.#pair;
    const link = { bytesPerSecond: this.#logUniform(1e4, 1e8), delayMs: this.#logUniform(1, 1000) };
    const backlogBytes = this.#logUniform(1e5, 5e6);
    this.#events.push(JSON.stringify({ ...link, backlogBytes }));
    for (const topic of ["u", "backlog"]) {
      await source.administer((broker) => broker.register(topic));
    }
    for (let bytes = 0; bytes < backlogBytes; bytes += BACKLOG_BATCH_BYTES) {
      await this.#pair.produce("backlog", "x".repeat(BACKLOG_BATCH_BYTES));
    }
    for (const { group, partition } of this.#consumers) {
      await source.administer((broker) => commit(broker, { group, partition, offset: 0 }));
    }
    await this.#work();
    for (const from of source.machines) {
      for (const to of target.machines) {
        network.limit(from.host, to.host, link);
        network.limit(to.host, from.host, link);
      }
    }
    this.#delayMs = link.delayMs;
    await this.#select(this.#pick([["t"], TOPICS]));
  }

  async #select(topics: readonly string[]): Promise<void> {
    if (topics === this.#topics) return;
    this.#topics = topics;
    this.#events.push(`mirror ${topics}`);
    await this.#pair.startMirror({ include: ["backlog", ...topics].join("|") });
    this.#fairMs = this.#pair.target.clock.nowMs() + 15_000 + 60 * this.#delayMs;
  }

  async step(): Promise<void> {
    await this.#pick([
      () => this.#move(),
      () => this.#select(TOPICS),
      () => this.#recopy(),
      () => this.#pair.target.clock.runFor(this.#logUniform(500, 30_000)),
    ])();
    await this.#work();
  }

  /** Promotes all topics, and returns the groups that the operator was warned about. */
  async promote(): Promise<string[]> {
    const { source, target } = this.#pair;
    const promote = (isForced: boolean) =>
      target.administer(({ mirrors }) => mirrors.promote({ name: MIRROR, topics: null, isForced }));
    const kind = this.#pick(["orderly", "forced", "source down"]);
    this.#events.push(`promote: ${kind}`);
    if (kind === "orderly" && await this.#isAccepted(promote(false))) return [];
    const hadFairTime = target.clock.nowMs() >= this.#fairMs;
    if (kind === "source down") source.machines.forEach((machine) => machine.kill());
    const warnings = (await promote(true)).warnings.filter((text) => RISK.test(text)).join("; ");
    this.#events.push(`${hadFairTime ? "after" : "before"} the fair time: ${warnings}`);
    if (!hadFairTime && UNKNOWN_GROUPS.test(warnings)) return GROUPS;
    return GROUPS.filter((group) => warnings.includes(group));
  }

  /**
   * Moves the producers and the remaining consumers. Each group must have received all that the
   * target has.
   */
  async assertNothingSkipped(warned: readonly string[]): Promise<void> {
    const { target } = this.#pair;
    for (const partition of PARTITIONS) {
      if (
        await target.administer((broker) => broker.describeTopic(topicOfPartition(partition))) ===
        null
      ) continue;
      await target.administer((broker) =>
        broker.openAppends().append(partition, batchOf(this.#values()))
      );
      const { messages } = await readAll(target, partition);
      for (const consumer of this.#consumers) {
        const { group, received } = consumer;
        // A warning comes too late for a consumer that has already moved.
        const isExcused = warned.includes(group) && !this.#moved.has(consumer);
        if (consumer.partition !== partition || isExcused) continue;
        if (!this.#moved.has(consumer)) consumer.restart();
        await consumer.drain(target);
        const skipped = [...messages.keys()].filter((at) => !received.includes(messages.get(at)!));
        assert.ok(
          skipped.length === 0,
          `${group} skipped ${skipped} of ${partition}: ${this.#events.join("; ")}`,
        );
      }
    }
  }

  /** Produces to the source. Some consumers poll, and some restart. */
  async #work(): Promise<void> {
    const { source, target } = this.#pair;
    for (const partition of PARTITIONS) await this.#pair.produce(partition, ...this.#values());
    for (const consumer of this.#consumers) {
      if (this.#random.below(3) === 0) consumer.restart();
      if (this.#random.below(2) === 0) {
        await consumer.poll(this.#moved.has(consumer) ? target : source);
      }
    }
  }

  /** Moves one application: the consumers of one group and one topic. */
  async #move(): Promise<void> {
    const { target, target: { clock } } = this.#pair;
    const group = this.#pick(GROUPS);
    const topic = this.#pick(this.#topics);
    await clock.runFor(Math.max(0, this.#fairMs - clock.nowMs()));
    this.#events.push(`move ${group} ${topic}`);
    for (const consumer of this.#consumers) {
      if (consumer.group !== group || topicOfPartition(consumer.partition) !== topic) continue;
      this.#moved.add(consumer);
      consumer.restart();
      await consumer.poll(target);
    }
  }

  async #recopy(): Promise<void> {
    const topic = this.#pick(this.#topics);
    this.#events.push(`recopy ${topic}`);
    await this.#isAccepted(
      this.#pair.target.administer(({ mirrors }) => mirrors.recopy(MIRROR, [topic])),
    );
  }

  async #isAccepted(call: Promise<unknown>): Promise<boolean> {
    try {
      await call;
      return true;
    } catch (error) {
      if (!(error instanceof RejectedError || error instanceof UnavailableError)) throw error;
      this.#events.push(`refused: ${error.message}`);
      return false;
    }
  }

  #values(): string[] {
    this.#serial++;
    return Array.from({ length: this.#pick([1, 3]) }, (_, at) => `${this.#serial}.${at}`);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]!;
  }

  #logUniform(min: number, max: number): number {
    return Math.round(min * (max / min) ** (this.#random.nextU32() / 2 ** 32));
  }
}

for (const seed of testSeeds(4)) {
  Deno.test(`No group skips a record in a migration (seed ${seed})`, async () => {
    const random = new SeededRandom(`migration ${seed}`);
    const nodes = random.below(4) === 0 ? 3 : 1;
    const pair = await ClusterPair.start(`migration ${seed}`, { nodes, partitions: 2 });
    const migration = new Migration(pair, random);
    await migration.start();
    for (let left = random.below(8); left > 0; left--) await migration.step();
    await migration.assertNothingSkipped(await migration.promote());
    pair.finish();
  });
}
