/**
 * `deno task benchmarks client-pauses restarts|kills [--rounds N] [--partitions N] [--busy N] [--only PATTERN]
 * [--settle MS] [--script FILE]`: measures how long clients with default settings stall, on three local nodes.
 * `restarts` performs a rolling restart. `kills` kills the leader of partition 0. `--script` takes the `main.ts` of
 * another version to measure.
 *
 * Each producer sends a timestamp every 10 ms, round-robin to the busy partitions (default: all). Consumers read the
 * messages of the Walrus client. A pause is the highest latency of any message around a node stop, measured until the
 * message is acknowledged or consumed.
 *
 * The Kafka clients (`tests/conformance/kafka/install.sh java python`) are programs with the arguments `BOOTSTRAP TOPIC
 * produce|consume PARTITIONS`. They print one line per message: `PARTITION SENT_MS DONE_MS [ERROR]`.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import type { LocalNode } from "../../tools/local/mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import { readLines } from "../../world/mod.ts";
import { print } from "../../world/real/mod.ts";
import { median } from "../peers/wire/median.ts";
import {
  pause,
  type RunningCluster,
  stateOf,
  STOP_TIMEOUT_MS,
  until,
  withCluster,
} from "../../tests/cluster/mod.ts";

const { positionals: [kind], values: options } = parseArgs({
  args: Deno.args,
  allowPositionals: true,
  options: {
    rounds: { type: "string", default: "9" },
    partitions: { type: "string", default: "3" },
    settle: { type: "string", default: "11000" },
    busy: { type: "string" },
    only: { type: "string", default: "" },
    script: { type: "string" },
  },
});
const PARTITIONS = Number(options.partitions);
/** Number of partitions that receive messages. */
const BUSY = Number(options.busy ?? PARTITIONS);
const SEND_EVERY_MS = 10;
/** Warm-up time for JIT compilation, in milliseconds. */
const WARM_UP_MS = 3000;
/** Messages sent within this time after a node exits count toward that stop's pause, in milliseconds. */
const AFTER_MS = 500;
/**
 * Delay between a node's start and the next stop, in milliseconds. librdkafka doubles its reconnect backoff up to 10 s,
 * and resets it only after that long without a reconnect. With a shorter delay, it soon waits seconds for a node that
 * has already restarted.
 */
const SETTLE_MS = Number(options.settle);
/** The topic that consumers read. */
const READ = "read";
const INSTALLED = Deno.env.get("CACHE") ?? `${Deno.env.get("HOME")}/.cache/walrus-checks`;
const PROGRAMS = fileURLToPath(new URL("../../tests/conformance/kafka/clients/", import.meta.url));
const COMMANDS = {
  Java: [
    "java",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-cp",
    `${INSTALLED}/kafka/libs/*`,
    `${PROGRAMS}Pauses.java`,
  ],
  librdkafka: [`${INSTALLED}/venv/bin/python`, `${PROGRAMS}pauses.py`],
};
const DECODER = new TextDecoder();

/** Tracks the pauses of one client. */
class Pauses {
  /** The longest pause at each stop. */
  readonly all: number[] = [];
  /** The longest pause before each stop, as a baseline. */
  readonly before: number[] = [];
  failures = 0;
  /** Send time of the newest completed message, per partition. */
  readonly #newestMs: number[] = Array(BUSY).fill(0);
  #longestMs = 0;
  /** Send time of a failed message that no successful one has followed, per partition. */
  readonly #failedMs: number[] = Array(BUSY).fill(Infinity);

  done(partition: number, sentMs: number, doneMs: number = Date.now()): void {
    const sinceMs = Math.min(sentMs, this.#failedMs[partition]!);
    this.#failedMs[partition] = Infinity;
    this.#longestMs = Math.max(this.#longestMs, doneMs - sinceMs);
    this.#newestMs[partition] = Math.max(this.#newestMs[partition]!, sentMs);
  }

  failed(partition: number, sentMs: number): void {
    this.failures++;
    this.#failedMs[partition] = Math.min(this.#failedMs[partition]!, sentMs);
  }

  hasReached(sentMs: number): boolean {
    return this.#newestMs.every((ms) => ms >= sentMs);
  }

  /** Returns the longest pause since the last call. */
  take(): number {
    const longestMs = this.#longestMs;
    this.#longestMs = 0;
    return longestMs;
  }
}

type Clients = Map<string, Pauses>;

function startProgram([program, ...args]: string[], pauses: Pauses): Disposable {
  const child = new Deno.Command(program!, { args, stdout: "piped", stderr: "null" }).spawn();
  (async () => {
    for await (const line of readLines(child.stdout)) {
      const [partition, sentMs, doneMs, error] = DECODER.decode(line).split(" ");
      if (error === undefined) pauses.done(Number(partition), Number(sentMs), Number(doneMs));
      else pauses.failed(Number(partition), Number(sentMs));
    }
  })();
  return { [Symbol.dispose]: () => child.kill("SIGKILL") };
}

function produce(client: WalrusClient, pauses: Pauses | null): Disposable {
  let number = 0;
  const timer = setInterval(() => {
    const [partition, sentMs] = [number++ % BUSY, Date.now()];
    client.put(`${READ}/${partition}`, `${sentMs}`)
      .then(() => pauses?.done(partition, sentMs), () => pauses?.failed(partition, sentMs));
  }, SEND_EVERY_MS);
  return { [Symbol.dispose]: () => clearInterval(timer) };
}

function tail(client: WalrusClient, pauses: Pauses): Disposable {
  const ending = new AbortController();
  (async () => {
    for await (const { partition, value } of client.tail(READ, { signal: ending.signal })) {
      pauses.done(partition, Number(DECODER.decode(value!)));
    }
  })();
  return { [Symbol.dispose]: () => ending.abort() };
}

/** Tails the topic as the console does. If the console's own node is down, it must wait for that node to restart. */
function follow(node: LocalNode, pauses: Pauses): Disposable {
  const source = new EventSource(`http://${node.clientAddress}/v1/topics/${READ}/messages/live`);
  source.onmessage = ({ data }) => {
    const { partition, value } = JSON.parse(data);
    pauses.done(partition, Number(value));
  };
  return { [Symbol.dispose]: () => source.close() };
}

async function awaitClients(clients: Clients, sentMs: number): Promise<void> {
  for (const [name, pauses] of clients) {
    await until(`${name} resumes`, () => Promise.resolve(pauses.hasReached(sentMs)));
  }
}

async function measure({ clientPorts, nodes, restart }: RunningCluster): Promise<void> {
  const clients: Clients = new Map();
  /** Returns `null` if `--only` excludes the client. */
  const add = (name: string) =>
    new RegExp(options.only).test(name) ? clients.set(name, new Pauses()).get(name)! : null;
  const addresses = nodes.map(({ clientAddress }) => clientAddress).join();
  await using stack = new AsyncDisposableStack();
  const client = stack.use(await WalrusClient.connect(addresses));
  const topics = [READ, ...Object.keys(COMMANDS)];
  // All topics get the same leaders, because leaders are assigned round-robin by the number of existing partitions.
  for (const topic of topics) {
    await client.register(topic, { partitions: PARTITIONS });
    const filler = (nodes.length - PARTITIONS % nodes.length) % nodes.length;
    if (filler > 0) await client.register(`${topic}-filler`, { partitions: filler });
  }
  stack.use(produce(client, add("Walrus producer")));
  const tailed = add("Walrus consumer");
  if (tailed) stack.use(tail(stack.use(await WalrusClient.connect(addresses)), tailed));
  for (const [library, command] of Object.entries(COMMANDS)) {
    for (const [role, topic] of [["produce", library], ["consume", READ]] as const) {
      const pauses = add(`${library} ${role}r`);
      const args = [addresses, topic, role, `${BUSY}`];
      if (pauses) stack.use(startProgram([...command, ...args], pauses));
    }
  }
  await awaitClients(clients, Date.now());
  await pause(WARM_UP_MS);
  const followed = add("console");
  for (let round = 0; round < Number(options.rounds); round++) {
    await pause(SETTLE_MS);
    const id = kind === "kills"
      ? (await stateOf(clientPorts[0]!, READ)).leader_node
      : round % nodes.length + 1;
    using _ = followed && follow(nodes[id % nodes.length]!, followed);
    await awaitClients(clients, Date.now());
    for (const pauses of clients.values()) pauses.take();
    await pause(AFTER_MS);
    for (const pauses of clients.values()) pauses.before.push(pauses.take());
    const node = nodes[id - 1]!;
    await (kind === "kills" ? node.kill() : node.stop({ timeoutMs: STOP_TIMEOUT_MS }));
    await awaitClients(clients, Date.now() + AFTER_MS);
    for (const pauses of clients.values()) pauses.all.push(pauses.take());
    await restart();
  }
  report(clients);
}

function report(clients: Clients): void {
  print("| client | baseline | median pause | longest | failed messages | all pauses |");
  print("| ------ | -------------- | ------------ | ------- | --------------- | ---------- |");
  for (const [name, { all, before, failures }] of clients) {
    const times = [median(before), median(all), Math.max(...all)].map((ms) => `${ms} ms`);
    print(`| ${name} | ${times.join(" | ")} | ${failures} | ${all.join(" ")} |`);
  }
}

if (kind !== "restarts" && kind !== "kills") throw new Error("Expected restarts or kills.");
// Rebalance leadership quickly, so that a restarted node leads partitions again before the next stop.
const environment = { WALRUS_BALANCE_AFTER_MS: "300", WALRUS_MONITOR_CHECK_MS: "300" };
await withCluster(environment, measure, options.script ? { script: options.script } : {});
