/**
 * The workload of the scenario `queues`. Workers accept, release, return and reject messages, renew
 * leases, hang, and acknowledge late, on random nodes. An operator redrives dead letters, and
 * cancels or runs jobs. An observer reads the jobs' states and the counts. `history.ts` checks the
 * results.
 *
 * @module
 */

import type { Broker } from "../../../server/broker/mod.ts";
import { parseSettings, withLimit } from "../../../server/common/mod.ts";
import { BatchWriter, messagesOf } from "../../../server/records/mod.ts";
import { parsePartitionName, partitionName } from "../../../server/metadata/mod.ts";
import {
  type Acknowledgement,
  GROUP_SETTINGS,
  type JobMessage,
  PENDING_STATES,
  type Taken,
} from "../../../server/features/queues/mod.ts";
import type { TraceEvent } from "../../../server/replication/segment/mod.ts";
import { crc32cByTables } from "../../../storage/mod.ts";
import { sleep } from "../../../world/mod.ts";
import type { Machine } from "../machine.ts";
import type { Transcript } from "../transcript.ts";
import type { SeededRandom, SimClock } from "../world/mod.ts";
import { type Delivery, earliestEnd, QueueHistory } from "./history.ts";

/** After the faults, all messages must be acknowledged within this simulated time. */
export const JOBS_MS_MAX = 60_000;

const WORK = { queue: "work", topic: "jobs" };
/** This queue is unused after the start, while retention deletes its topic's segments. */
const IDLE = { queue: "idle", topic: "passing" };
const PARTITIONS = 2;
const WORKERS = 5;
const ATTEMPTS = 3;
/** The operator picks among this many recent jobs. */
const DECIDED_AMONG = 10;
/** The observer looks up at most this many recent jobs of a partition. */
const LISTED_MAX = 60;
const RESPONSE_MS_MAX = 2500;
const PAUSE_MS = 100;
/** The most clock skew that a leader adds to the delay of a release. */
const COVERED_SKEW_MS = 1000;
const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();

/** Dependencies of {@link QueueLoad}. */
export interface QueueLoadDeps {
  readonly clock: SimClock;
  readonly machines: readonly Machine[];
  readonly random: SeededRandom;
  readonly transcript: Transcript;
  readonly onFailure: (message: string) => void;
}

/** Runs the producers, workers and operator of the queue workload in one simulation. */
export class QueueLoad {
  readonly history: QueueHistory;
  readonly #deps: QueueLoadDeps;
  /** The wall-clock time at simulated time 0. The scenario injects no clock skew. */
  readonly #zeroMs: number;
  readonly #leaders: Map<string, number> = new Map();
  /** The jobs on which the operator may decide: all delayed ones, and some others. */
  readonly #candidates: { partition: number; offset: number }[] = [];
  /** The stored jobs, by partition. */
  readonly #messages: JobMessage[][] = Array.from({ length: PARTITIONS }, () => []);
  readonly #running: Promise<void>[] = [];
  /** The index of the last command that the cluster has applied. */
  #index = 0;
  /** Whether a node has run 0.8.0, which lacks rule Q24, listings and bounds of counts. */
  #hadOldBuild = false;
  #isCalm = false;
  #isOver = false;

  constructor(deps: QueueLoadDeps) {
    this.#deps = deps;
    this.#zeroMs = deps.clock.wallMs() - deps.clock.nowMs();
    this.history = new QueueHistory(deps.onFailure);
  }

  async register(): Promise<void> {
    const broker = this.#deps.machines[0]!.node!.broker;
    const { queues } = broker;
    const configure = (name: string, settings: Record<string, string>) =>
      queues.configure(
        name,
        parseSettings(GROUP_SETTINGS, Object.entries(settings)),
      );
    await broker.register(WORK.topic, { partitions: PARTITIONS, settings: {} });
    await configure(WORK.queue, {
      "share.delivery.count.limit": `${ATTEMPTS}`,
      "share.release.backoff.ms": "40",
      "share.partition.max.record.locks": "12",
    });
    await broker.register(IDLE.topic, { partitions: 1, settings: { "retention.messages": "5" } });
    await configure(IDLE.queue, { "errors.deadletterqueue.topic.name": "" });
    await broker.openAppends().append(IDLE.topic, this.#batchOf([0]));
    await queues.take({ ...wantedOf(IDLE, "first"), waitMs: RESPONSE_MS_MAX });
    const said = { first: 0, end: 1, holder: "first", action: "reject" } as const;
    await queues.acknowledge({ ...IDLE, partition: 0 }, [said], { isAllOrNothing: true });
  }

  start(): void {
    const { clock } = this.#deps;
    const repeat = (
      name: string,
      pauseMs: number,
      work: (random: SeededRandom) => Promise<unknown>,
    ) => {
      const random = this.#deps.random.fork(name);
      const run = async () => {
        for (; !this.#isOver; await sleep(clock, random.between(0, pauseMs))) await work(random);
      };
      this.#running.push(run().catch((error) => this.#deps.onFailure(`${name}: ${error.stack}`)));
    };
    for (let worker = 1; worker <= WORKERS; worker++) {
      repeat(`worker${worker}`, 20, (random) => this.#work(`worker${worker}`, random));
    }
    repeat("producer", 2 * PAUSE_MS, (random) => this.#produce(random));
    repeat(
      "operator",
      6 * PAUSE_MS,
      (random) => this.#call(random, ({ queues }) => queues.redriveMessages(WORK)),
    );
    repeat("canceller", 4 * PAUSE_MS, (random) => this.#decide(random));
    repeat("lister", 4 * PAUSE_MS, (random) => this.#list(random));
    repeat("counter", 8 * PAUSE_MS, (random) => this.#count(random));
    repeat(
      "filler",
      6 * PAUSE_MS,
      (random) =>
        this.#call(
          random,
          (broker) => broker.openAppends().append(IDLE.topic, this.#batchOf([0, 0, 0, 0, 0, 0])),
        ),
    );
  }

  /** Stops the producers, and makes the workers accept all messages. */
  calm(): void {
    this.#isCalm = true;
  }

  onEvent(event: TraceEvent): void {
    if (event.kind !== "learn" || event.index <= this.#index) return;
    this.#index = event.index;
    const { command, isDone } = event;
    if (!isDone || (command?.kind !== "sealSegment" && command?.kind !== "beginSeal")) return;
    const { index, topic } = parsePartitionName(command.partition);
    const leader = command.kind === "sealSegment" && command.expectedNodeEpoch !== null
      ? command.nextLeader
      : 0;
    if (topic === WORK.topic && (leader === 0 || leader !== this.#leaders.get(command.partition))) {
      this.history.leaderChanged(index, {
        atMs: this.#deps.clock.nowMs(),
        isFailover: leader === 0,
      });
    }
    if (command.kind === "sealSegment") this.#leaders.set(command.partition, command.nextLeader);
  }

  /** Calls a random running node. Returns `null` if the call fails or times out. */
  #call<T>(random: SeededRandom, call: (broker: Broker) => Promise<T>): Promise<T | null> {
    return this.#callOn(random.pick(this.#deps.machines), call);
  }

  async #callOn<T>(
    { isPaused, node }: Machine,
    call: (broker: Broker) => Promise<T>,
  ): Promise<T | null> {
    const { clock } = this.#deps;
    this.#hadOldBuild ||= this.#deps.machines.some((each) =>
      each.startedBuild.name === "lastRelease"
    );
    if (node === null || isPaused) return null;
    const made = Promise.try(call, node.broker).catch((error) => {
      if (error instanceof TypeError || error.name === "AssertionError") {
        this.#deps.onFailure(error.stack);
      }
      return null;
    });
    return await withLimit(clock, RESPONSE_MS_MAX, made) ? await made : null;
  }

  /** Produces one message per due time, where 0 means immediately. The value is the due time. */
  #batchOf(duesMs: readonly number[]): Uint8Array {
    const writer = new BatchWriter();
    for (const [offset, dueMs] of duesMs.entries()) {
      const after = ENCODER.encode(`${Math.ceil(this.#zeroMs + dueMs)}`);
      const headers = dueMs === 0 ? [] : [{ name: "walrus-deliver-after", value: after }];
      const timestampMs = Math.round(this.#deps.clock.wallMs());
      writer.add({ offset, timestampMs, key: null, value: ENCODER.encode(`${dueMs}`), headers });
    }
    return writer.finish({ leaderEpoch: 0, crc32c: crc32cByTables });
  }

  async #produce(random: SeededRandom): Promise<void> {
    if (this.#isCalm) return;
    const nowMs = this.#deps.clock.nowMs();
    const partition = random.below(PARTITIONS);
    const duesMs = Array.from(
      { length: 1 + random.below(4) },
      () => random.chance(0.3) ? nowMs + random.between(0, 3000) : 0,
    );
    this.history.sent += duesMs.length;
    const first = await this.#call(
      random,
      (broker) =>
        broker.openAppends().append(partitionName(WORK.topic, partition), this.#batchOf(duesMs)),
    );
    if (first !== null) {
      for (const [at, dueMs] of duesMs.entries()) {
        const produced = { atMs: this.#deps.clock.nowMs(), dueMs: earliestEnd(dueMs, 0) };
        this.history.stored({ partition, offset: first + at }, produced);
        const dateMs = dueMs === 0 ? 0 : Math.ceil(this.#zeroMs + dueMs);
        this.#messages[partition]!.push({
          offset: first + at,
          dueMs: dateMs,
          namesOtherQueue: false,
        });
        if (dueMs > 0 || at === 1) this.#candidates.push({ partition, offset: first + at });
      }
    }
  }

  async #decide(random: SeededRandom): Promise<void> {
    if (this.#isCalm || this.#candidates.length === 0) return;
    const job = random.pick(this.#candidates.slice(-DECIDED_AMONG));
    const action = random.chance(0.7) ? "cancel" : "run";
    const machine = random.pick(this.#deps.machines);
    this.history.deciding(job, action);
    const decision = await this.#callOn(
      machine,
      ({ queues }) => queues.decide({ ...WORK, partition: job.partition }, job.offset, action),
    );
    this.#deps.transcript.add(
      "operator",
      `${action} ${job.partition}:${job.offset} → ${decision?.outcome}`,
    );
    if (decision?.outcome !== "done" || action !== "cancel") return;
    this.history.wasCancelled(job, this.#deps.clock.nowMs());
  }

  async #list(random: SeededRandom): Promise<void> {
    const { clock } = this.#deps;
    const partition = random.below(PARTITIONS);
    const recent = this.#messages[partition]!.slice(-LISTED_MAX).sort((a, b) =>
      a.offset - b.offset
    );
    if (recent.length === 0) return;
    // A single job takes another path through the delay lists.
    const messages = random.chance(0.3) ? [random.pick(recent)] : recent;
    const lookups = [{ partition, from: messages[0]!.offset, messages }];
    const askedMs = clock.nowMs();
    const result = await this.#call(random, async (broker) => {
      const topic = await broker.describeTopic(WORK.topic);
      if (this.#hadOldBuild || topic === null) return null;
      return await broker.queues.jobStates(WORK, {
        topicId: topic.topicId,
        lookups,
        searchesDeadLetters: true,
      });
    });
    if (result === null || this.#hadOldBuild) return;
    const { jobs, nextPending } = result.partitions[0]!;
    const times = { askedMs, gotMs: clock.nowMs() };
    for (const job of jobs) {
      this.history.listed({ ...job, partition }, times);
      if (job.offset >= nextPending || !PENDING_STATES.some((state) => state === job.state)) {
        continue;
      }
      this.#deps.onFailure(`a listing would skip the pending job ${partition}:${job.offset}`);
    }
  }

  async #count(random: SeededRandom): Promise<void> {
    const { clock } = this.#deps;
    const askedMs = clock.nowMs();
    const [report] = await this.#call(random, ({ queues }) => queues.reports([WORK])) ?? [];
    if (report?.unavailable !== 0 || this.#hadOldBuild) return;
    this.history.counted(report, { askedMs, gotMs: clock.nowMs() });
  }

  async #work(name: string, random: SeededRandom): Promise<void> {
    const { clock, transcript } = this.#deps;
    const askedMs = clock.nowMs();
    const holder = `${name} ${askedMs}`;
    const leaseMs = this.#isCalm ? 2000 : random.pick([150, 600, 2000]);
    const wanted = { ...wantedOf(WORK, holder), count: 1 + random.below(4), leaseMs };
    const acquired = await this.#call(random, ({ queues }) => queues.take(wanted));
    const heldUntilMs = earliestEnd(askedMs, leaseMs);
    await Promise.all(
      (acquired ?? []).flatMap(messagesIn).map(async ({ dueMs, ...job }) => {
        const delivery = { ...job, askedMs, gotMs: clock.nowMs(), heldUntilMs };
        transcript.add(
          name,
          `takes ${job.partition}:${job.offset}, attempt ${job.attempt}, for ${leaseMs} ms`,
        );
        this.history.delivered(delivery, earliestEnd(dueMs, 0));
        await this.#handle(delivery, { holder, leaseMs, random });
      }),
    );
  }

  async #handle(
    delivery: Delivery,
    { holder, leaseMs, random }: { holder: string; leaseMs: number; random: SeededRandom },
  ): Promise<void> {
    const { clock, transcript } = this.#deps;
    const { history } = this;
    const { attempt, offset: first, partition } = delivery;
    const say = async (action: Acknowledgement["action"], ms?: number) => {
      const said = [{ first, end: first + 1, holder, action, ms }];
      if (action !== "renew") delivery.heldUntilMs = Math.min(delivery.heldUntilMs, clock.nowMs());
      const done = await this.#call(
        random,
        ({ queues }) => queues.acknowledge({ ...WORK, partition }, said, { isAllOrNothing: false }),
      );
      transcript.add(holder, `${action} ${partition}:${first} → ${done}`);
      return done?.[0] === true;
    };
    const plan = this.#isCalm ? "accept" : random.pick([
      "accept",
      "accept",
      "accept",
      "release",
      "release",
      "reject",
      "return",
      "hang",
      "late",
      "long",
    ]);
    if (plan === "hang") return;
    await sleep(clock, plan === "late" ? Math.min(1.3 * leaseMs, 800) : random.between(0, 40));
    if (plan === "long") {
      const askedMs = clock.nowMs();
      const heldUntilMs = earliestEnd(askedMs, 1500);
      delivery.heldUntilMs = Math.min(delivery.heldUntilMs, heldUntilMs);
      if (await say("renew", 1500)) {
        delivery = history.wasRenewed(delivery, { gotMs: clock.nowMs(), heldUntilMs });
      }
      await sleep(clock, random.between(0, 800));
    }
    if (plan === "reject" || plan === "return") {
      await say(plan);
      return;
    }
    if (plan === "release") {
      const delayMs = random.pick([0, 300, 3000]);
      const endMs = earliestEnd(clock.nowMs(), delayMs);
      const skewBeforeMs = this.#uncoveredSkewMs();
      if (!await say("release", delayMs) || attempt >= ATTEMPTS) return;
      const dueMs = endMs - Math.max(skewBeforeMs, this.#uncoveredSkewMs());
      return history.wasReleased(delivery, { sinceMs: clock.nowMs(), dueMs });
    }
    history.accepting(delivery);
    if (await say("accept")) history.wasAccepted(delivery, clock.nowMs());
  }

  /**
   * The time by which a release's delay may end early (docs/reference/queues.md#delivery-time). A
   * node whose monotonic clock has lost time takes its peers' clocks to be that far behind, until
   * it samples them again.
   */
  #uncoveredSkewMs(): number {
    const lostMs = Math.max(...this.#deps.machines.map(({ clockLostMs }) => clockLostMs));
    return Math.max(0, lostMs - COVERED_SKEW_MS);
  }

  /** Waits after the faults until all messages are acknowledged. Returns the violations. */
  async finish(): Promise<string[]> {
    const { clock } = this.#deps;
    const random = this.#deps.random.fork("checker");
    const reportOf = async (name: typeof WORK) => {
      for (;; await sleep(clock, PAUSE_MS)) {
        const [report] = await this.#call(random, ({ queues }) => queues.reports([name])) ?? [];
        if (report?.unavailable === 0) return report;
      }
    };
    for (;; await sleep(clock, PAUSE_MS)) {
      const { deadLetters, delayed, deadLettersPending, lostTotal, acquired, available } =
        await reportOf(WORK);
      if (lostTotal > 0) return [`${lostTotal} jobs count as lost`];
      if (available + acquired + delayed + deadLettersPending + deadLetters === 0) break;
    }
    this.#isOver = true;
    await Promise.all(this.#running);
    const isKnown = (await reportOf(IDLE)).deadTotal === 1;
    return [
      ...this.history.check(),
      ...this.#hadOldBuild ? [] : this.history.checkCancels(),
      ...isKnown ? [] : ["the idle queue has forgotten its state"],
    ];
  }
}

function wantedOf({ queue, topic }: typeof WORK, holder: string) {
  return {
    queue,
    topics: [{ topic, partitions: null }],
    holder,
    worker: "",
    isPortable: true,
    count: 1,
    bytesMax: () => 10_000,
    leaseMs: null,
    waitMs: 300,
    signals: [],
  };
}

function messagesIn(acquired: Taken) {
  return [...messagesOf(acquired)].flatMap(({ offset, value }) => {
    const span = acquired.spans.find(({ end, first }) => first <= offset && offset < end);
    const dueMs = Number(DECODER.decode(value!));
    return span ? [{ partition: acquired.partition, offset, attempt: span.attempt, dueMs }] : [];
  });
}
