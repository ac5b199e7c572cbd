/**
 * Fifty workers acquire jobs over HTTP. They fail, crash, hang and acknowledge late, while nodes
 * are killed or gracefully restarted. With `WALRUS_TEST_EFFORT=30` the test runs for ten minutes.
 *
 * @module
 */

import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import type { JobResults, Jobs, QueueDetails } from "../../server/protocols/http/api.ts";
import { type Delivery, JobHistory } from "../checkers/jobs.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { testRounds } from "../helpers/world/mod.ts";
import { pause, type RunningCluster, stateOf, STOP_TIMEOUT_MS, until, withCluster } from "./mod.ts";

const PATH = "/v1/topics/mails/queues/senders";
const PARTITIONS = ["mails", "mails/1", "mails/2"];
const WORKERS = 50;
const LEASE_MS = 3000;
const TAKE = `POST ${PATH}/acquire?limit=8&waitMs=1000` as const;
/**
 * Margin by which a late acknowledgement misses its lease, so that small clock skew doesn't matter.
 */
const LATE_MS = 500;
/**
 * Jobs per partition before each fault. One partition also gets enough delayed jobs to require
 * delay lists.
 */
const FEED = { jobs: 80, delayed: 400, delayMsMax: 8000 };
/** One in this many jobs fails on every delivery attempt until it is redriven. */
const POISON_EVERY = 40;
/** Minimum number of completed take requests between two faults. */
const BETWEEN_FAULTS = 30;
/** One in this many faults is a graceful restart, which must not lease a job to a second worker. */
const GRACEFUL_EVERY = 4;
const DOWN_MS_MAX = 3000;
/**
 * A leader that stalls on a busy host also counts as failed. It logs this line when it resumes,
 * within `msMax`.
 */
const STALLED = { line: "other nodes considered this node down", msMax: 10_000 };
/** Causes constant rollovers: segments are small, and a restarted node soon regains leadership. */
const ENVIRONMENT = {
  WALRUS_MAX_SEGMENT_ENTRIES: "1000",
  WALRUS_MONITOR_CHECK_MS: "500",
  WALRUS_BALANCE_AFTER_MS: "1000",
};

/** How a worker handles the jobs that it has acquired, with weights out of twenty. */
const FATES = Object.entries({
  accepts: 12,
  isSlow: 2,
  releases: 2,
  rejects: 1,
  dies: 1,
  isLate: 2,
})
  .flatMap(([fate, times]) => Array<string>(times).fill(fate));

const nowMs = () => performance.now();
const isPoison = ({ job }: Delivery) => Number(job) % POISON_EVERY === 0;

/** Runs the producer and the workers. */
class Clients {
  readonly history = new JobHistory();
  /** If true, workers accept every job. */
  isFixed = false;
  takes = 0;
  readonly #addresses: readonly string[];
  readonly #ending = new AbortController();
  readonly #working: Promise<unknown>;
  #lastJob = 0;

  constructor(ports: readonly number[]) {
    this.#addresses = ports.map((port) => `127.0.0.1:${port}`);
    this.#working = Promise.all(Array.from({ length: WORKERS }, (_, index) => this.#work(index)));
  }

  /** Produces jobs. A job whose append has an unknown outcome may or may not be delivered. */
  async feed(client: WalrusClient, round: number): Promise<void> {
    for (const partition of PARTITIONS.keys()) {
      const length = FEED.jobs + (partition === round % PARTITIONS.length ? FEED.delayed : 0);
      const jobs = Array.from({ length }, (_, index) => ({
        job: `${++this.#lastJob}`,
        dateMs: index < FEED.jobs ? 0 : Date.now() + Math.ceil(Math.random() * FEED.delayMsMax),
      }));
      const messages = jobs.map(({ dateMs, job }) => (
        { partition, value: job, headers: [{ name: "walrus-deliver-after", value: `${dateMs}` }] }
      ));
      const isStored = await client.http("POST /v1/topics/mails/messages", messages)
        .then(() => true, () => false);
      for (const { dateMs, job } of jobs) this.history.sent(job, { dateMs, isStored });
    }
  }

  async #work(index: number): Promise<void> {
    const { signal } = this.#ending;
    const first = index % this.#addresses.length;
    const addresses = [...this.#addresses.slice(first), ...this.#addresses.slice(0, first)];
    await using client = await WalrusClient.connect(addresses.join(), LONG_TIMEOUT);
    while (!signal.aborted) {
      const requestedMs = nowMs();
      const acquired = await client.http<Jobs>(TAKE, undefined, { signal }).catch(() => pause(100));
      if (!acquired || acquired.jobs.length === 0) continue;
      const holds = acquired.jobs.map(({ partition, receipt, value }) =>
        this.history.acquired({
          job: `${value}`,
          partition,
          receipt,
          requestedMs,
          receivedMs: nowMs(),
          dateMs: Date.now(),
          untilMs: requestedMs + LEASE_MS,
        })
      );
      await this.#handle(client, holds);
      this.takes++;
    }
  }

  async #handle(client: WalrusClient, holds: readonly Delivery[]): Promise<void> {
    const say = async (action: string, some = holds, { isLate = false } = {}) => {
      if (some.length === 0) return;
      const requestedMs = nowMs();
      const receipts = some.map(({ receipt }) => receipt);
      const answer = await client.http<JobResults>(`POST ${PATH}/${action}`, { receipts })
        .catch(() => null);
      for (const [index, hold] of some.entries()) {
        const code = answer?.results[index]?.code ?? "unknown";
        const times = { requestedMs, respondedMs: nowMs(), leaseMs: LEASE_MS };
        this.history.recordAcknowledgement(hold, { action, code, isLate, ...times });
      }
    };
    if (this.isFixed) return await say("accept");
    const fate = FATES[Math.floor(Math.random() * FATES.length)]!;
    this.history.count(`takes whose worker ${fate}`);
    if (fate === "dies") return;
    if (fate === "releases") return await say("release");
    if (fate === "rejects") return await say("reject");
    if (fate === "isLate") {
      await pause(LEASE_MS + LATE_MS);
      return await say("accept", holds, { isLate: true });
    }
    for (let parts = fate === "isSlow" ? 5 : 0; parts > 0; parts--) {
      await pause(LEASE_MS / 3);
      await say("renew");
    }
    await pause(Math.random() * LEASE_MS / 2);
    await say("release", holds.filter(isPoison));
    await say("accept", holds.filter((hold) => !isPoison(hold)));
  }

  async stop(): Promise<void> {
    this.#ending.abort();
    await this.#working;
  }
}

/** Kills a node, and records which partitions lost their leader. */
async function kill({ clientPorts, nodes }: RunningCluster, victim: number, history: JobHistory) {
  const states = async () => {
    const port = clientPorts[victim % nodes.length]!;
    let all: Awaited<ReturnType<typeof stateOf>>[] = [];
    await until("the leaders are known", async () => {
      all = await Promise.all(PARTITIONS.map((name) => stateOf(port, name)));
      return true;
    });
    return all;
  };
  const before = await states();
  const fromMs = nowMs();
  await nodes[victim - 1]!.kill();
  const toMs = nowMs();
  for (const [partition, { segment_leaders: leaders }] of (await states()).entries()) {
    const hasLed = Object.entries(leaders).some(([segment, leader]) =>
      leader === victim && Number(segment) >= before[partition]!.current_segment
    );
    if (hasLed) history.recordLeaderFailure({ partition, fromMs, toMs });
  }
}

/** Records stalled leaders until the result is disposed. */
function watchStalls({ logOf, nodes }: RunningCluster, history: JobHistory): Disposable {
  const read = nodes.map(() => 0);
  const timer = setInterval(() => {
    for (const index of nodes.keys()) {
      const lines = logOf(index + 1).slice(read[index]);
      read[index]! += lines.length;
      if (!lines.some((line) => line.includes(STALLED.line))) continue;
      history.count("leaders that stood still");
      for (const partition of PARTITIONS.keys()) {
        history.recordLeaderFailure({ partition, fromMs: nowMs() - STALLED.msMax, toMs: nowMs() });
      }
    }
  }, 100);
  return { [Symbol.dispose]: () => clearInterval(timer) };
}

async function injectFaults(running: RunningCluster, clients: Clients, client: WalrusClient) {
  const { history } = clients;
  for (const round of testRounds(GRACEFUL_EVERY).map((index) => index + 1)) {
    await clients.feed(client, round);
    const goal = clients.takes + BETWEEN_FAULTS;
    await until("workers go on", () => clients.takes >= goal);
    const victim = 1 + Math.floor(Math.random() * running.nodes.length);
    const isGraceful = round % GRACEFUL_EVERY === 0;
    history.count(isGraceful ? "restarts in order" : "kills");
    if (isGraceful) await running.nodes[victim - 1]!.stop({ timeoutMs: STOP_TIMEOUT_MS });
    else await kill(running, victim, history);
    await pause(Math.random() * DOWN_MS_MAX);
    await running.restart();
  }
}

async function untilEmpty(client: WalrusClient): Promise<QueueDetails> {
  let queue: QueueDetails | undefined;
  await until("no job waits", async () => {
    await pause(200);
    queue = await client.http<QueueDetails>(`GET ${PATH}`);
    const { delayed, deadLettersPending, acquired, unavailablePartitions, available } = queue;
    return available + acquired + delayed + deadLettersPending + unavailablePartitions === 0;
  });
  return queue!;
}

async function deadLetters(client: WalrusClient): Promise<string[]> {
  const topic = "dlq.mails.senders";
  const jobs: string[] = [];
  const next = (await client.offsets(topic))[0]!.lastStableOffset;
  for await (const { offset, value } of client.tail(topic, { from: "earliest" })) {
    jobs.push(new TextDecoder().decode(value!));
    if (offset === next - 1) break;
  }
  return jobs;
}

Deno.test("Every job completes although workers crash, hang and acknowledge late, and nodes are killed", (t) =>
  withCluster(ENVIRONMENT, async (running) => {
    await using client = await WalrusClient.connect(running.cluster.addresses, LONG_TIMEOUT);
    await client.createTopic("mails", { partitions: PARTITIONS.length });
    const settings = {
      "share.delivery.count.limit": 3,
      "share.release.backoff.ms": 200,
      "share.record.lock.duration.ms": LEASE_MS,
    };
    await client.http(`PUT ${PATH}`, { settings });
    const clients = new Clients(running.clientPorts);
    const { history } = clients;
    using _ = watchStalls(running, history);
    try {
      await injectFaults(running, clients, client);
      const { deadLetters: counted, lostTotal } = await untilEmpty(client);
      await t.step("Each job was accepted or dead-lettered", async () => {
        const letters = await deadLetters(client);
        history.count("dead letters", letters.length);
        assert.deepEqual(history.unfinished(new Set(letters)).slice(0, 10), []);
        assert.deepEqual({ counted, lostTotal }, { counted: new Set(letters).size, lostTotal: 0 });
      });
      clients.isFixed = true;
      history.recordRedrive(nowMs());
      await until("all dead letters are sent back", async () => {
        await client.http(`POST ${PATH}/redrive`);
        return (await untilEmpty(client)).deadLetters === 0;
      });
    } finally {
      await clients.stop();
    }
    await t.step("Each job was eventually accepted", () => {
      assert.deepEqual(history.unfinished(null).slice(0, 10), []);
    });
    const failures = history.check();
    await t.step(history.summary, () => assert.deepEqual(failures.slice(0, 10), []));
  }));
