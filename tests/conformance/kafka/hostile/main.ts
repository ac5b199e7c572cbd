/**
 * Runs one client library against three distant nodes: `main.ts [--repeats-after-kill] -- DRIVER…`.
 * `../hostile.sh` calls it.
 *
 * One consumer stays many segments behind, and one reads at the tail. There are three phases:
 *
 * 1. The harness writes with `PUT`, so the leaders rotate.
 * 2. New producers write all the time, and fill a segment about twice per second. All must keep
 *    their order.
 * 3. Partition leaders are killed. Only now may the library report errors.
 *
 * The last line of the output has the counts, or the reason for the failure.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { WalrusClient } from "../../../../client/mod.ts";
import { findFreePorts, LOCAL_NODES } from "../../../../tools/local/mod.ts";
import { DelayingProxy } from "../../../cluster/delaying_proxy.ts";
import {
  fetchTopic,
  pause,
  produceValues,
  type RunningCluster,
  stateOf,
  until,
  withCluster,
} from "../../../cluster/mod.ts";
import { LONG_TIMEOUT } from "../../../helpers/client/mod.ts";
import { Driver } from "./driver.ts";
import { ConsumerHistory, type Log, ProducerHistory, TOPICS } from "./history.ts";

const ONE_WAY_DELAY_MS = 50;
const SEGMENT_ENTRIES = 16;
/**
 * Number of messages in each partition before the drivers start. The lagging consumer stays this
 * far behind.
 */
const BACKLOG_ENTRIES = 60 * SEGMENT_ENTRIES;
/** Number of messages that `PUT` adds to each partition while the tail consumer reads. */
const PUT_ENTRIES = 10 * SEGMENT_ENTRIES;
const PUT_INTERVAL_MS = 20;
/** Number of producers that finish before the first kill. */
const PRODUCERS_BEFORE_KILLS = 20;
/** Number of producers that finish after each restart. */
const PRODUCERS_PER_KILL = 4;
const KILLS = 3;
/**
 * A leader is paused for this long before it is killed, so that it dies with requests in flight.
 */
const PAUSE_BEFORE_KILL_MS = 150;
const PACE_INTERVAL_MS = 20;
/** Maximum number of problems in the last line of the output. */
const PROBLEMS_SHOWN_MAX = 3;
const ENVIRONMENT = {
  WALRUS_MAX_SEGMENT_ENTRIES: `${SEGMENT_ENTRIES}`,
  WALRUS_GROUP_INITIAL_REBALANCE_DELAY_MS: "0",
  WALRUS_MONITOR_CHECK_MS: "500",
  // No balancing: as on Kafka, a leader move can reorder the messages of a producer that is not
  // idempotent.
  WALRUS_BALANCE_AFTER_MS: "3600000",
};

/** Owns the three drivers of one client, and takes them through all phases. */
class Scenario {
  readonly #running: RunningCluster;
  readonly #proxies: readonly DelayingProxy[];
  /** The command of a driver, without its role. */
  readonly #command: readonly string[];
  readonly #produced = new ProducerHistory();
  readonly #lagging: Driver<ConsumerHistory>;
  readonly #tail: Driver<ConsumerHistory>;
  readonly #pacer: ReturnType<typeof setInterval>;
  /** `null` in the first phase. */
  #producer: Driver<ProducerHistory> | null = null;
  /** Number of messages written with `PUT`, in all partitions. */
  #putCount = 0;
  #kills = 0;

  constructor(
    running: RunningCluster,
    { command, proxies }: { command: readonly string[]; proxies: readonly DelayingProxy[] },
  ) {
    this.#running = running;
    this.#proxies = proxies;
    this.#command = [...command, proxies.map(({ port }) => `127.0.0.1:${port}`).join(",")];
    const consumeFrom = (offset: number) =>
      new Driver([...this.#command, "consume", `${offset}`], new ConsumerHistory(offset));
    this.#lagging = consumeFrom(0);
    this.#tail = consumeFrom(BACKLOG_ENTRIES);
    this.#tail.allowAll();
    // The lagging consumer gets one message for each acknowledged one, so its lag is the same on
    // any host.
    let allowed = 0;
    this.#pacer = setInterval(() => {
      const { length } = this.#produced.acknowledged;
      this.#lagging.allow(length - allowed);
      allowed = length;
    }, PACE_INTERVAL_MS);
  }

  get #drivers() {
    return Object.entries({
      ...this.#producer && { producer: this.#producer },
      lagging: this.#lagging,
      tail: this.#tail,
    });
  }

  /**
   * Runs all phases, and compares the reports with the log.
   * @throws if the client or the cluster fails.
   */
  async run({ repeatsAfterKill }: { repeatsAfterKill: boolean }): Promise<void> {
    await this.#writeWithPut();
    this.#producer = new Driver([...this.#command, "produce"], this.#produced);
    await this.#until(
      "the lagging consumer receives a message",
      () => this.#lagging.history.consumed.length > 0,
    );
    await this.#untilProgress(PRODUCERS_BEFORE_KILLS);
    requireNone(labeled("before any kill", this.#produced.checkSequences(await this.#readLog())));
    for (const { history } of [this.#tail, this.#lagging]) history.mayRepeat = repeatsAfterKill;
    for (let round = 0; round < KILLS; round++) {
      await this.#killLeader(TOPICS[(round + 1) % TOPICS.length]!);
      await this.#untilProgress(PRODUCERS_PER_KILL);
    }
    await this.#producer.kill();
    clearInterval(this.#pacer);
    this.#lagging.allowAll();
    const ends = (await this.#readLog()).map(({ length }) => length);
    for (const { history } of [this.#tail, this.#lagging]) {
      await this.#until(
        "the consumers reach the end",
        () => ends.every((end, partition) => history.positions[partition]! >= end),
      );
    }
    await this.stop();
    // Read again, because a batch of the killed producer may have arrived late.
    const log = await this.#readLog();
    requireNone([
      ...this.#problems(),
      ...this.#drivers.flatMap(([role, { history }]) => labeled(role, history.compare(log))),
      ...this.#produced.checkSequences(log, { isAfterKill: true }),
    ]);
  }

  /** Returns one line with the counts. */
  async describe(): Promise<string> {
    const port = this.#running.clientPorts[0]!;
    const states = await Promise.all(TOPICS.map((name) => stateOf(port, name)));
    const { acknowledged, closedCount } = this.#produced;
    return Object.entries({
      acknowledged: acknowledged.length,
      lagging: this.#lagging.history.consumed.length,
      tail: this.#tail.history.consumed.length,
      producers: closedCount,
      segments: states.reduce((sum, state) => sum + state.current_segment, 0),
      kills: this.#kills,
      errors: this.errors().length,
    }).map(([name, count]) => `${name}=${count}`).join(" ");
  }

  /** Returns the errors that the library has reported to the application. */
  errors(): string[] {
    return this.#drivers.flatMap(([role, { history }]) => labeled(role, history.errors));
  }

  /** Kills the drivers. */
  async stop(): Promise<void> {
    clearInterval(this.#pacer);
    await Promise.all(this.#drivers.map(([, driver]) => driver.kill()));
  }

  #problems(): string[] {
    const problems = this.#drivers.flatMap(([role, driver]) => labeled(role, driver.problems()));
    return this.#kills > 0 ? problems : [...labeled("before any kill", this.errors()), ...problems];
  }

  /** Waits for a condition, but fails at the first problem. */
  async #until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    await until(what, () => this.#problems().length > 0 || condition());
    requireNone(this.#problems());
  }

  /** Fills several segments of each topic while the tail consumer waits for messages. */
  async #writeWithPut(): Promise<void> {
    await using client = await WalrusClient.connect(this.#running.cluster.addresses, LONG_TIMEOUT);
    const putToAll = () =>
      Promise.all(TOPICS.map((topic) => client.put(topic, `put/${this.#putCount++}`)));
    const untilReceived = () =>
      this.#until(
        "the tail consumer receives each PUT",
        () => this.#tail.history.consumed.length >= this.#putCount,
      );
    await putToAll();
    await untilReceived();
    for (let n = 0; n < PUT_ENTRIES; n++) await Promise.all([putToAll(), pause(PUT_INTERVAL_MS)]);
    await untilReceived();
  }

  /**
   * Waits until the open producers have finished, and `count` in total. Then waits for the tail
   * consumer.
   */
  async #untilProgress(count: number): Promise<void> {
    const history = this.#produced;
    const open = [...history.open];
    const first = history.closedCount;
    // Each step has its own timeout, so that only a stall fails the test, and a slow host does not.
    for (let closed = first + 1; closed <= first + count; closed++) {
      await this.#until("another producer finishes", () => history.closedCount >= closed);
    }
    await this.#until(`the producers ${open} finish`, () => !open.some((p) => history.open.has(p)));
    const { length } = history.acknowledged;
    await this.#until(
      "the tail consumer catches up",
      () => this.#tail.history.consumed.length >= this.#putCount + length,
    );
  }

  /** Kills the leader of a partition, and restarts it when no partition has it as the leader. */
  async #killLeader(partition: string): Promise<void> {
    const { clientPorts, nodes } = this.#running;
    // Most drivers send their first batches to the other partitions right after the first
    // acknowledgement.
    const { acknowledged } = this.#produced;
    const seen = acknowledged.length;
    await this.#until(
      "a new producer is connected",
      () => acknowledged.slice(seen).some(({ value }) => value.endsWith(":0")),
    );
    const { leader_node: victim } = await stateOf(clientPorts[0]!, partition);
    const index = nodes.findIndex(({ options }) => options.nodeId === victim);
    const survivorPort = clientPorts[(index + 1) % nodes.length]!;
    requireNone(this.#problems());
    this.#kills++;
    nodes[index]!.signal("SIGSTOP");
    await pause(PAUSE_BEFORE_KILL_MS);
    this.#proxies[index]!.stopListening();
    await nodes[index]!.kill();
    for (const name of TOPICS) {
      await this.#until(
        `${name} has another leader`,
        async () => (await stateOf(survivorPort, name)).leader_node !== victim,
      );
    }
    await this.#running.restart();
    await this.#proxies[index]!.listen(clientPorts[index]!);
  }

  /** Reads all partitions over HTTP, without a proxy or a Kafka client. */
  #readLog(): Promise<Log> {
    const port = this.#running.clientPorts[0]!;
    return Promise.all(TOPICS.map((name) => fetchTopic(name, port)));
  }
}

function labeled(label: string, lines: readonly string[]): string[] {
  return lines.map((line) => `${label}: ${line}`);
}

function requireNone(problems: readonly string[]): void {
  if (problems.length === 0) return;
  const shown = problems.slice(0, PROBLEMS_SHOWN_MAX).join("; ");
  throw new Error(`${shown} (${problems.length} in total)`);
}

/** Creates the topics, and fills each with one batch per segment. */
async function writeBacklog({ clientPorts, cluster }: RunningCluster): Promise<void> {
  const client = await WalrusClient.connect(cluster.addresses, LONG_TIMEOUT);
  await Promise.all(TOPICS.map((topic) => client.register(topic))).finally(() => client.close());
  await Promise.all(TOPICS.map(async (name, partition) => {
    for (let offset = 0; offset < BACKLOG_ENTRIES; offset += SEGMENT_ENTRIES) {
      const values = Array.from({ length: SEGMENT_ENTRIES }, (_, i) => `${name}/${offset + i}`);
      const port = clientPorts[partition % clientPorts.length]!;
      assert.equal(await produceValues(port, name, values), offset, `the backlog of ${name}`);
    }
  }));
}

const { positionals: command, values: flags } = parseArgs({
  allowPositionals: true,
  options: { "repeats-after-kill": { type: "boolean" } },
});
const proxies = findFreePorts(LOCAL_NODES).map((port) =>
  new DelayingProxy(port, { delayMs: ONE_WAY_DELAY_MS })
);
const environmentOf = (nodeId: number) => ({
  WALRUS_CLIENT_ADVERTISE_PORT: `${proxies[nodeId - 1]!.port}`,
});
let scenario: Scenario | undefined;
let counts = "";
try {
  await withCluster(ENVIRONMENT, async (running) => {
    await Promise.all(proxies.map((proxy, index) => proxy.listen(running.clientPorts[index]!)));
    await writeBacklog(running);
    scenario = new Scenario(running, { command, proxies });
    try {
      await scenario.run({ repeatsAfterKill: flags["repeats-after-kill"] === true });
    } finally {
      await scenario.stop();
      counts = await scenario.describe().catch(() => "");
    }
  }, { environmentOf });
  console.log([...scenario!.errors(), counts].join("\n"));
} catch (error) {
  const reason = (error as Error).message.replace(/\s+/g, " ");
  console.log([...scenario?.errors() ?? [], counts, reason].join("\n"));
  Deno.exitCode = 1;
} finally {
  for (const proxy of proxies) proxy.close();
}
