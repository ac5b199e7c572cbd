/**
 * The transactional workload: exactly-once copy jobs (`copier.ts`), `read_committed` consumers, and
 * the checks of their results (`history.ts`). The scenario `transactions` runs all of them. Other
 * seeds run one job and one consumer.
 *
 * @module
 */

import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { readPage } from "../clients/http_client.ts";
import type { TopicAdmin } from "../seeded/topic_admin.ts";
import type { SeededRandom } from "../world/mod.ts";
import { Caller, NonRetriableError, type TransactionDeps } from "./caller.ts";
import { BRIEF_TOPIC, Copier, offsetPartitionOf, TRANSACTION_TIMEOUT_MS } from "./copier.ts";
import { type Job, type ObservedMessage, PLAIN_VALUE, TransactionHistory } from "./history.ts";

/**
 * After the faults, each job must commit again and all transactions must complete within this
 * simulated time.
 */
export const SETTLED_MS_MAX: number = TRANSACTION_TIMEOUT_MS + 20_000;

/** The scenario assigns machines to these zones round-robin. */
export const ZONES: readonly string[] = ["a", "b", "c"];

/** The topic that the jobs write to. */
export const COPIES_TOPIC = "copies";
const PARTITIONS = [COPIES_TOPIC, `${COPIES_TOPIC}/1`, `${COPIES_TOPIC}/2`] as const;
/** The transactions of the first two jobs overlap in both their partitions. */
const JOBS: readonly Job[] = [
  { name: "a", source: null, outputs: [PARTITIONS[0], PARTITIONS[1]] },
  { name: "b", source: null, outputs: [PARTITIONS[0], PARTITIONS[1]] },
  { name: "c", source: PARTITIONS[0], outputs: [PARTITIONS[1], PARTITIONS[2]] },
];
/** Maximum time until a job gets a new instance while its previous one is still running. */
const TAKEOVER_MS_MAX = 4000;
const BRIEF_SETTINGS = "retention.messages=10";
/** No node executes a request that is older than this. */
const LATE_MS_MAX = 12_000;
const PAUSE_MS = 100;

/** Runs the transactional clients of one simulation, and checks their results. */
export class TransactionLoad {
  readonly history: TransactionHistory;
  readonly #deps: TransactionDeps;
  readonly #random: SeededRandom;
  /** The highest last stable offset that a client has received, by partition. */
  readonly #stableEnds: Map<string, number> = new Map();
  readonly #jobs: readonly Job[];
  /** The output partitions of the jobs, excluding `BRIEF_TOPIC`. */
  readonly #outputs: readonly string[];
  /** All partitions that receive transactional writes. */
  readonly #partitions: readonly string[];
  #admin: TopicAdmin | null = null;
  #isCalm = false;
  #isOver = false;
  #running = 0;

  constructor(deps: Omit<TransactionDeps, "history" | "isCalm">, random: SeededRandom) {
    this.history = new TransactionHistory(deps.onFailure);
    this.#deps = { ...deps, history: this.history, isCalm: () => this.#isCalm };
    this.#random = random;
    this.#jobs = deps.isBackground ? JOBS.slice(0, 1) : JOBS;
    this.#outputs = [...new Set(this.#jobs.flatMap(({ outputs }) => outputs))];
    this.#partitions = deps.isBackground ? this.#outputs : [...this.#outputs, BRIEF_TOPIC];
  }

  /** Number of clients that are still running. */
  get running(): number {
    return this.#running;
  }

  async register(admin: TopicAdmin): Promise<void> {
    this.#admin = admin;
    await admin.register(this.#outputs.at(-1)!);
    if (!this.#deps.isBackground) await admin.register(BRIEF_TOPIC, BRIEF_SETTINGS);
  }

  start(): void {
    for (const job of this.#jobs) this.#begin(job.name, (random) => this.#keepRunning(job, random));
    this.#begin("kafka", (random) => this.#readAsKafkaClient(random));
    if (this.#deps.isBackground) return;
    this.#begin("rack", (random) => this.#readInZone(random));
    this.#begin("http", (random) => this.#readByHttp(random));
    this.#begin("ends", (random) => this.#watchStableEnds(random));
    this.#begin("plain", (random) => this.#appendPlain(random));
    this.#begin("deletes", (random) => this.#recreate(random));
  }

  /** Stops replacing job instances, and makes all of them commit. */
  calm(): void {
    this.#isCalm = true;
  }

  stop(): void {
    this.#isOver = true;
  }

  /** Whether each job has committed since the given time. */
  hasProgressed(sinceMs: number): boolean {
    return this.#jobs.every(({ name }) => (this.history.committedMs.get(name) ?? -1) > sinceMs);
  }

  #begin(name: string, work: (random: SeededRandom) => Promise<void>): Promise<void> {
    this.#running++;
    return work(this.#random.fork(name))
      .catch((error) => this.#deps.onFailure(`${name} ends: ${error.stack}`))
      .finally(() => this.#running--);
  }

  async #keepRunning(job: Job, random: SeededRandom): Promise<void> {
    for (let count = 1; !this.#isOver; count++) {
      const name = `${job.name}${count}`;
      const ended = this.#begin(
        name,
        (random) => new Copier(job, this.#deps, { name, random }).run(() => this.#isOver),
      );
      await Promise.race([ended, sleep(this.#deps.clock, random.between(0, TAKEOVER_MS_MAX))]);
      if (this.#isCalm) await ended;
      await sleep(this.#deps.clock, random.between(0, PAUSE_MS));
    }
  }

  /**
   * Calls `read` with a partition and an offset, usually near the end. `read` returns the next
   * offset.
   */
  async #readAll(
    random: SeededRandom,
    read: (partition: string, from: number) => Promise<number>,
  ): Promise<void> {
    const places = new Map<string, number>();
    while (!this.#isOver) {
      const partition = random.pick(this.#partitions);
      const place = places.get(partition) ?? 0;
      const isAgain = partition !== BRIEF_TOPIC && random.chance(0.3);
      const to = await read(partition, isAgain ? random.below(place + 1) : place);
      if (!isAgain) places.set(partition, to);
      await sleep(this.#deps.clock, random.between(0, 2 * this.#deps.thinkMsMax));
    }
  }

  async #readAsKafkaClient(random: SeededRandom): Promise<void> {
    const caller = new Caller("kafka", this.#deps, random);
    await this.#readAll(random, async (partition, from) => {
      if (random.chance(0.1)) caller.close("any");
      const limits = { maxBytes: random.pick([1, 300, 10_000]), waitMs: random.pick([0, 50]) };
      return await caller.read(partition, from, limits).then(({ to }) => to, (error) => {
        if (partition !== BRIEF_TOPIC || !(error instanceof NonRetriableError)) throw error;
        return caller.offset(partition, "first").catch(() => 0);
      });
    });
    caller.close("any");
  }

  /**
   * Runs a consumer with `client.rack`. If a follower reports an end below one that a client
   * received earlier, no committed message may lie between them. Aborted ones may: a fetch reports
   * the end before those.
   */
  async #readInZone(random: SeededRandom): Promise<void> {
    const caller = new Caller("rack", this.#deps, random);
    await this.#readAll(random, async (partition, from) => {
      if (partition === BRIEF_TOPIC) return from;
      if (caller.rack === "" || random.chance(0.1)) caller.rack = random.pick(ZONES);
      const known = this.#stableEnds.get(partition) ?? 0;
      const limits = { maxBytes: random.pick([1, 10_000]), waitMs: random.pick([0, 50]) };
      const { lastStableOffset, to } = await caller.read(partition, from, limits);
      if (to === from && lastStableOffset === from && from < known) {
        const reader = `rack, which was told that the end is ${from},`;
        this.history.read({ reader, partition, from, to: known, messages: [] });
      }
      return to;
    });
    caller.close("any");
  }

  /** Reads over HTTP, where the node filters aborted messages. */
  async #readByHttp(random: SeededRandom): Promise<void> {
    const { clock, history, hosts } = this.#deps;
    await this.#readAll(random, async (partition, from) => {
      const request = { partition, offset: from, count: 1 + random.below(20) };
      const page = readPage(this.#deps, request, random.pick(hosts)).catch(() => null);
      const messages = await Promise.race([page, sleep(clock, LATE_MS_MAX)]);
      if (!messages?.length) return from;
      const to = messages.at(-1)![0] + 1;
      history.read({ reader: "http", partition, from, to, messages });
      return to;
    });
  }

  /** Checks that the last stable offset never decreases, on any node. */
  async #watchStableEnds(random: SeededRandom): Promise<void> {
    const caller = new Caller("ends", this.#deps, random);
    while (!this.#isOver) {
      const partition = random.pick(PARTITIONS);
      const before = this.#stableEnds.get(partition) ?? 0;
      const lastStableOffset = await caller.offset(partition, "stable");
      if (lastStableOffset < before) {
        this.#deps.onFailure(
          `the stable end of ${partition} is ${lastStableOffset}, and was ${before}`,
        );
      }
      this.#stableEnds.set(partition, lastStableOffset);
      if (random.chance(0.2)) caller.close("any");
      await sleep(this.#deps.clock, random.between(0, 2 * this.#deps.thinkMsMax));
    }
    caller.close("any");
  }

  /** Fills segments while transactions are open, so that retention deletes their first messages. */
  async #appendPlain(random: SeededRandom): Promise<void> {
    const caller = new Caller("plain", this.#deps, random);
    const records = producedBatch({ values: Array(4).fill(PLAIN_VALUE) });
    while (!this.#isOver) {
      await caller.call("append", "any", (client) => client.produce(BRIEF_TOPIC, records)).catch(
        (error) => {
          if (error.code !== ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION) throw error;
        },
      );
      await sleep(this.#deps.clock, random.between(0, 5 * PAUSE_MS));
    }
    caller.close("any");
  }

  /** Deletes and recreates a topic during transactions. */
  async #recreate(random: SeededRandom): Promise<void> {
    await sleep(this.#deps.clock, random.between(0, 3 * TAKEOVER_MS_MAX));
    if (this.#isCalm) return;
    // A deletion without a response could execute after the next creation.
    if (!await this.#admin!.delete(BRIEF_TOPIC)) await sleep(this.#deps.clock, LATE_MS_MAX);
    await this.#admin!.register(BRIEF_TOPIC, BRIEF_SETTINGS);
  }

  /**
   * Resolves when no transaction is open in any partition. Call it after all clients have stopped.
   */
  async settle(): Promise<void> {
    const caller = new Caller("settler", this.#deps, this.#random.fork("settler"));
    for (const partition of this.#partitions) {
      while (await caller.offset(partition, "stable") < await caller.offset(partition, "end")) {
        await sleep(this.#deps.clock, PAUSE_MS);
      }
    }
    caller.close("any");
  }

  /**
   * Reads all partitions, and returns the violations. Call it after all transactions have
   * completed.
   */
  async check(): Promise<string[]> {
    const caller = new Caller("checker", this.#deps, this.#random.fork("checker"));
    const positions = new Map<string, number>();
    for (const job of this.#jobs) {
      positions.set(job.name, await caller.position(job.name, offsetPartitionOf(job)));
    }
    const partitions = new Map<string, ObservedMessage[]>();
    for (const partition of this.#outputs) {
      const all: ObservedMessage[] = [];
      for (let from = 0, end = await caller.offset(partition, "end"); from < end;) {
        const { messages, to } = await caller.read(partition, from, {
          maxBytes: 100_000,
          waitMs: PAUSE_MS,
        });
        all.push(...messages);
        from = to;
      }
      partitions.set(partition, all);
    }
    caller.close("any");
    return this.history.check(this.#jobs, { partitions, positions });
  }
}
