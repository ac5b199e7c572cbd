/**
 * The clients of the topics in `Shape.topics`: producers (`PUT`, and Kafka's Produce for batches),
 * consumers of the shared cursor (`GET`), and Kafka consumers (`offset_reader.ts`). They record
 * every request and its response.
 *
 * @module
 */

import { sleep } from "../../../world/mod.ts";
import type { SeededRandom, SimClock, SimNetwork } from "../world/mod.ts";
import { type Attempt, History, type Outcome } from "../../checkers/history.ts";
import { recordOf } from "../checks/ground_truth.ts";
import { SimClient } from "../clients/client.ts";
import { OffsetReader } from "./offset_reader.ts";
import type { Shape } from "../shape.ts";
import type { ObservedFetch, Sent, SimTake } from "../checks/topic_history.ts";
import type { KnownHighWatermarks } from "../checks/known_high_watermarks.ts";
import type { Transcript } from "../transcript.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { errorNameOf } from "../clients/fetched.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import type { ErrorName } from "../../../server/protocols/kafka/codec/mod.ts";
import { type Load, loadsOf } from "./loads.ts";

/** Maximum number of requests per connection. */
const REQUESTS_PER_CONNECTION_MAX = 60;
const RECONNECT_MS = 40;
/** Maximum backoff after an error, in milliseconds. */
const ERROR_PAUSE_MS = 150;
/** Maximum delay between two bursts after the faults have ended, in milliseconds. */
const CALM_PAUSE_MS = 300;
/** Fraction of a pipelining producer's requests that are `GET` requests. */
const TAKE_CHANCE = 0.1;
/** These errors guarantee that the batch is not in the log. */
const NOT_APPENDED: ReadonlySet<string> = new Set<ErrorName>([
  "UNKNOWN_TOPIC_OR_PARTITION",
  "NOT_LEADER_OR_FOLLOWER",
]);

/** Dependencies of {@link Workload}. */
export interface WorkloadDeps {
  clock: SimClock;
  network: SimNetwork;
  random: SeededRandom;
  shape: Shape;
  transcript: Transcript;
  hosts: readonly string[];
  /** Lower bounds for the high watermarks in responses. */
  knownHighWatermarks: KnownHighWatermarks;
  /** Returns a lower bound on the topic epoch in the metadata of the node on that host. */
  topicEpochAt: (host: string, topic: string) => number;
  /** Whether the node on that host has started and is not stopping. */
  isUp: (host: string) => boolean;
  /** Called when a response is incorrect. */
  onFailure: (message: string) => void;
  /** Called when a node returns an error, unless the node is starting or stopping. */
  onError: (message: string) => void;
}

/** A client's session with one node, until it picks another node. */
interface Session {
  /** The client's host. */
  readonly from: string;
  /** The node's host. */
  readonly host: string;
  /** Unique among all sessions. */
  readonly name: string;
  readonly random: SeededRandom;
}

/**
 * A connection, and a function that sends one request on it and resolves to whether it succeeded.
 */
type Burst = [client: Pick<SimClient, "together">, request: () => Promise<boolean>];

/** Runs these clients for one simulation, and owns their recorded requests. */
export class Workload {
  readonly history: History;
  readonly sent: Sent[] = [];
  readonly seen: ObservedFetch[] = [];
  readonly takes: SimTake[] = [];
  readonly #deps: WorkloadDeps;
  #isRunning = true;
  #isCalm = false;
  #running = 0;
  #numbers = 0;
  /** The number that represents each value in the nodes' trace events. It must be unique. */
  readonly #records = new Set<number>();

  constructor(deps: WorkloadDeps) {
    this.#deps = deps;
    this.history = new History(() => deps.clock.nowMs());
  }

  /** Number of clients that are still running. */
  get running(): number {
    return this.#running;
  }

  start(): void {
    const { consumers, producers, readers } = loadsOf(this.#deps.shape);
    const isReading = () => this.#isRunning;
    for (let i = 1; i <= producers.clients; i++) {
      this.#run(`p${i}`, (session) => this.#produce(session, producers));
    }
    for (let i = 1; i <= consumers.clients; i++) {
      this.#run(`c${i}`, (session) => this.#consume(session, consumers));
    }
    for (let i = 1; i <= readers.clients; i++) {
      const reader = new OffsetReader({ ...this.#deps, isReading }, this);
      this.#run(`r${i}`, async ({ from, host, name, random }) => {
        using client = await SimKafkaClient.connect(this.#deps, from, host);
        await reader.read(client, { reader: name, random, thinkMsMax: readers.thinkMsMax });
      });
    }
  }

  /**
   * Increases the clients' think time. Called after the faults, when more requests only slow the
   * run down.
   */
  calm(): void {
    this.#isCalm = true;
  }

  stop(): void {
    this.#isRunning = false;
  }

  /** Sends one value to a node (`PUT`). */
  async put(
    client: SimClient,
    request: { topic: string; writer: string; bytes: number },
  ): Promise<Outcome> {
    const { topic } = request;
    const sent = this.#begin(client, request, 1);
    const value = encode(sent.attempts[0]!.value);
    const response = await client.ask((out) => out.addPut(topic, value)).catch(() => "(closed)");
    const outcome = response === "OK" ? "ok" : isCertainlyNotDone(response) ? "failed" : "unknown";
    return this.#settle(sent, { command: "PUT", response, outcome });
  }

  /** Sends several values as one record batch to a node, as a producer without idempotence. */
  async append(
    client: SimKafkaClient,
    request: { topic: string; writer: string; bytes: number; entries: number },
  ): Promise<Outcome> {
    const { clock, knownHighWatermarks } = this.#deps;
    const { entries, topic } = request;
    const command = "Produce";
    const sent = this.#begin(client, request, entries);
    const values = sent.attempts.map(({ value }) => value);
    const batch = producedBatch({ values, timestampMs: Math.floor(clock.wallMs()) });
    const response = await client.produce(topic, batch).catch(() => null);
    if (response === null) {
      return this.#settle(sent, { command, response: "(closed)", outcome: "unknown" });
    }
    const { baseOffset, errorCode, errorMessage } = response;
    const error = errorNameOf(errorCode);
    if (error !== "NONE") {
      const outcome = NOT_APPENDED.has(error) ? "failed" : "unknown";
      return this.#settle(sent, { command, response: `ERR ${errorMessage} (${error})`, outcome });
    }
    sent.offset = baseOffset;
    knownHighWatermarks.note(topic, baseOffset + entries);
    return this.#settle(sent, { command, response: `OK ${baseOffset}`, outcome: "ok" });
  }

  /** Consumes one message (`GET`). */
  async take(client: SimClient, request: { topic: string; reader: string }): Promise<SimTake> {
    const { clock, transcript } = this.#deps;
    const take: SimTake = {
      ...request,
      topicEpochMin: this.#deps.topicEpochAt(client.host, request.topic),
      startMs: clock.nowMs(),
      endMs: Infinity,
      outcome: "unknown",
      value: null,
    };
    this.takes.push(take);
    let response: string;
    try {
      response = await client.ask((out) => out.addTextFrame(`GET ${request.topic}`));
    } catch {
      response = "(closed)";
    }
    transcript.add(request.reader, `GET ${request.topic} → ${response.slice(0, 80)}`);
    this.checkError(`GET ${request.topic}`, response);
    if (response.startsWith("OK ")) {
      take.outcome = "ok";
      take.value = response.slice(3);
    } else if (response === "EMPTY") take.outcome = "empty";
    else if (isCertainlyNotDone(response)) take.outcome = "failed";
    if (take.outcome !== "unknown") take.endMs = clock.nowMs();
    return take;
  }

  /** Reports an error response, which some scenarios forbid. */
  checkError(request: string, response: string): void {
    // The outcome may be unknown if a node forwards a request to a node that is stopping.
    const isKnown = /node is (starting|stopping|leaving|shutting down)/.test(response) ||
      /^ERR outcome unknown: .*connection/.test(response);
    if (!response.startsWith("ERR") || isKnown) return;
    this.#deps.onError(`${request.slice(0, 40)} → ${response}`);
  }

  #begin(
    client: { readonly host: string },
    { topic, writer, bytes }: { topic: string; writer: string; bytes: number },
    entries: number,
  ): Sent {
    const attempts = Array.from({ length: entries }, () => {
      const value = this.#newValue(writer, bytes);
      return this.history.begin({ topic, value, writer });
    });
    const sent = {
      topic,
      attempts,
      topicEpochMin: this.#deps.topicEpochAt(client.host, topic),
      offset: null,
    };
    this.sent.push(sent);
    return sent;
  }

  #newValue(writer: string, bytes: number): string {
    for (;;) {
      const value = `${writer}-${++this.#numbers}-`.padEnd(bytes, "x");
      const record = recordOf(value);
      if (this.#records.has(record)) continue;
      this.#records.add(record);
      return value;
    }
  }

  #settle(
    { attempts }: Sent,
    { response, command, outcome }: { command: string; response: string; outcome: Outcome },
  ): Outcome {
    const [{ value, writer }] = attempts as [Attempt];
    const more = attempts.length > 1 ? ` and ${attempts.length - 1} more` : "";
    this.#deps.transcript.add(writer, `${command} ${value.slice(0, 24)}${more} → ${response}`);
    this.checkError(`${command} ${value}`, response);
    for (const attempt of attempts) this.history.settle(attempt, outcome);
    return outcome;
  }

  async #run(
    from: string,
    work: (session: Session) => Promise<void>,
  ): Promise<void> {
    const { clock, hosts } = this.#deps;
    const random = this.#deps.random.fork(from);
    this.#running++;
    for (let n = 1; this.#isRunning; n++) {
      try {
        await work({ from, host: random.pick(hosts), name: `${from}.${n}`, random });
      } catch {
        await sleep(clock, RECONNECT_MS);
      }
    }
    this.#running--;
  }

  /** Runs a producer with one connection per protocol. Each burst uses one of them. */
  async #produce(session: Session, load: Load): Promise<void> {
    const { shape } = this.#deps;
    const { from, host, name, random } = session;
    using text = await SimClient.connect(this.#deps, from, host);
    using kafka = await SimKafkaClient.connect(this.#deps, from, host);
    let hasBatchFailed = false;
    const next = () => ({
      topic: random.pick(shape.topics),
      bytes: random.below(shape.valueBytesMax),
    });
    const sendText = async () => {
      if (shape.isPipelined && random.chance(TAKE_CHANCE)) {
        return isAnswered(await this.take(text, { topic: next().topic, reader: name }));
      }
      return await this.put(text, { ...next(), writer: name }) === "ok";
    };
    const sendBatch = async () => {
      const entries = 1 + random.below(shape.batchEntriesMax);
      const outcome = await this.append(kafka, { ...next(), writer: `${name}k`, entries });
      // A batch with an unknown outcome may be appended after later ones.
      hasBatchFailed ||= outcome === "unknown";
      return outcome === "ok";
    };
    await this.#sendBursts(random, {
      load,
      shouldContinue: () => !text.isClosed && !hasBatchFailed,
      nextBurst: () => random.chance(shape.batchChance) ? [kafka, sendBatch] : [text, sendText],
    });
  }

  async #consume({ from, host, name, random }: Session, load: Load): Promise<void> {
    using client = await SimClient.connect(this.#deps, from, host);
    const topic = random.pick(this.#deps.shape.topics);
    await this.#sendBursts(random, {
      load,
      shouldContinue: () => !client.isClosed,
      nextBurst: () => [client, () => this.take(client, { topic, reader: name }).then(isAnswered)],
    });
  }

  /**
   * Sends bursts of requests, until `shouldContinue` returns false or a random number of requests
   * has been sent.
   */
  async #sendBursts(
    random: SeededRandom,
    { shouldContinue, load, nextBurst }: {
      load: Load;
      shouldContinue: () => boolean;
      nextBurst: () => Burst;
    },
  ): Promise<void> {
    const { clock, shape } = this.#deps;
    let left = 1 + random.below(REQUESTS_PER_CONNECTION_MAX);
    while (left > 0 && this.#isRunning && shouldContinue()) {
      const [client, request] = nextBurst();
      const length = 1 + random.below(shape.depthMax);
      left -= length;
      const begin = () => Array.from({ length }, request);
      const done = await Promise.all(shape.isPipelined ? client.together(begin) : begin());
      // Avoids a flood of errors while a node starts. They cost time and reveal no bugs.
      const thinkMsMax = Math.max(load.thinkMsMax, this.#isCalm ? CALM_PAUSE_MS : 0);
      await sleep(
        clock,
        random.between(
          0,
          done.every(Boolean) ? thinkMsMax : Math.max(load.thinkMsMax, ERROR_PAUSE_MS),
        ),
      );
    }
  }
}

function isAnswered({ outcome }: SimTake): boolean {
  return outcome === "ok" || outcome === "empty";
}

/** Whether the response proves that the request had no effect. */
function isCertainlyNotDone(response: string): boolean {
  return /^ERR unknown topic|^ERR .*; the request was not applied: /.test(response);
}

function encode(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}
