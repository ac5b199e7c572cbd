/**
 * Generates load with reconnecting producers, and verifies the topics afterwards.
 *
 * @module
 */

import assert from "node:assert/strict";
import { checkTopic, describeProblems } from "../checkers/topic.ts";
import { type Attempt, History, type Outcome } from "../checkers/history.ts";
import { fetchTopic } from "./batches.ts";
import { drainTopic, RawClient, requestOnce } from "./raw_client.ts";

/** Timeout for conditions that a test waits for. */
const WAIT_TIMEOUT_MS = 120_000;
const RECONNECT_PAUSE_MS = 50;
const POLL_MS = 20;

/** Options of a load. The defaults give a light load. */
export interface LoadShape {
  /** Default: a new history. */
  history?: History;
  writersPerTopic?: number;
  /** Number of requests in flight on each connection. */
  depth?: number;
  /** See `WriterOptions`. */
  pauseMs?: number;
  valueBytes?: number;
  /** Prefix of the producers' names, for a history that several loads share. */
  prefix?: string;
}

/** A running load. */
export interface Load {
  /** All error responses. */
  readonly errors: readonly string[];
  /** Number of connections that closed before `stop()`. */
  readonly reconnects: number;
  /**
   * Stops the producers. Resolves when every request has a response or its connection has closed.
   */
  stop(): Promise<void>;
}

/**
 * Registers topics, and starts producers on different ports. If a producer's connection closes, it
 * reconnects to the next port under a new name.
 */
export async function loadTopics(
  ports: readonly number[],
  topics: readonly string[],
  shape: LoadShape = {},
): Promise<{ history: History; load: Load }> {
  const { history = new History(), prefix = "" } = shape;
  const { writersPerTopic = 3, depth = 4, valueBytes = 200, pauseMs = 0 } = shape;
  await registerTopics(ports[0]!, topics);
  const errors: string[] = [];
  const writers: Set<Writer> = new Set();
  let isStopping = false;
  let reconnects = 0;

  const live = async (topic: string, index: number) => {
    for (let life = 0; !isStopping; life++) {
      const port = ports[(index + life) % ports.length]!;
      const name = `${prefix}${topic}-w${index}-c${life}`;
      const onError = (answer: string) => errors.push(answer);
      let writer: Writer;
      try {
        writer = await startWriter({
          history,
          port,
          topic,
          name,
          depth,
          valueBytes,
          pauseMs,
          onError,
        });
      } catch (error) {
        // The connection is reset if the node stops before accepting it.
        const isDown = error instanceof Deno.errors.ConnectionRefused ||
          error instanceof Deno.errors.ConnectionReset;
        if (!isDown) throw error;
        await pause(RECONNECT_PAUSE_MS);
        continue;
      }
      writers.add(writer);
      if (isStopping) await writer.stop();
      await writer.ended;
      writers.delete(writer);
      if (!isStopping) reconnects++;
    }
  };
  const lives = Promise.all(
    topics.flatMap((topic, t) =>
      Array.from({ length: writersPerTopic }, (_, w) => live(topic, t + w))
    ),
  );
  // `stop()` rethrows the error. Until then it must not terminate the process as an unhandled
  // rejection.
  lives.catch(() => {});
  const load = {
    errors,
    get reconnects() {
      return reconnects;
    },
    stop: async () => {
      isStopping = true;
      await Promise.all([...writers].map((writer) => writer.stop()));
      await lives;
    },
  };
  return { history, load };
}

/** Registers topics. */
export async function registerTopics(port: number, topics: readonly string[]): Promise<void> {
  for (const topic of topics) {
    // A busy cluster may time out. The request is idempotent, so retry it.
    await until(`${topic} is registered`, async () => {
      assert.equal(await requestOnce(port, `REGISTER ${topic}`), "OK");
      return true;
    });
  }
}

/** Sleeps for `ms` milliseconds. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/**
 * Waits until `condition` is true. An error counts as false. Fails after {@link WAIT_TIMEOUT_MS}.
 */
export async function until(
  what: string,
  condition: () => boolean | Promise<boolean>,
): Promise<void> {
  const endMs = Date.now() + WAIT_TIMEOUT_MS;
  for (let last: unknown;;) {
    try {
      if (await condition()) return;
    } catch (error) {
      last = error;
    }
    assert.ok(Date.now() < endMs, `waited in vain: ${what}${last ? ` (${last})` : ""}`);
    await pause(POLL_MS);
  }
}

/** Repeats `write` until `work` ends. */
export async function whileWriting(
  { intervalMs, write }: { write: () => Promise<unknown>; intervalMs: number },
  work: () => Promise<void>,
): Promise<void> {
  let isWorking = true;
  const working = work().finally(() => {
    isWorking = false;
  });
  const writing = (async () => {
    while (isWorking) await Promise.all([write(), pause(intervalMs)]);
  })();
  await Promise.allSettled([working, writing]);
  await Promise.all([writing, working]);
}

/** Waits until `more` additional messages are acknowledged. */
export async function untilAcknowledged(history: History, more: number): Promise<void> {
  const goal = history.count("ok") + more;
  await until(`${more} more acknowledgements`, () => history.count("ok") >= goal);
}

/** Consumes the topics to the end, and checks that no message is lost, duplicated or reordered. */
export async function assertNothingLost(
  ports: readonly number[],
  history: History,
  topics: readonly string[],
): Promise<void> {
  for (const topic of topics) {
    let isSure = true;
    const drained = await drainTopic(topic, ports, () => isSure = false);
    const read = isSure ? drained : await fetchTopic(topic, ports[0]!);
    assert.equal(describeProblems(checkTopic(history.ofTopic(topic), read)), "", topic);
  }
}

/** Options of a producer, which has one connection to one node. */
export interface WriterOptions {
  history: History;
  port: number;
  topic: string;
  /** Must be unique in the history. */
  name: string;
  /** Number of requests in flight. */
  depth: number;
  /** Delay between two requests, in milliseconds. Default: none. */
  pauseMs?: number;
  /** Minimum size of a value. Each value starts with the producer's name and a sequence number. */
  valueBytes: number;
  /** Called for each error response. */
  onError?: (answer: string) => void;
}

/** A running producer. */
export interface Writer {
  /** Resolves when the connection has closed or the producer was stopped. */
  readonly ended: Promise<void>;
  /** Stops sending. Resolves when every request has a response or the connection has closed. */
  stop(): Promise<void>;
}

/** Starts a producer that writes until it is stopped or its connection closes. */
export async function startWriter(options: WriterOptions): Promise<Writer> {
  const client = await RawClient.connect(options.port);
  const inFlight: Attempt[] = [];
  const wakeSender: (() => void)[] = [];
  let isStopping = false;
  let isSending = true;
  let number = 0;

  const send = async () => {
    while (!isStopping) {
      if (inFlight.length >= options.depth) {
        await new Promise<void>((resolve) => wakeSender.push(resolve));
        continue;
      }
      const value = `${options.name}-${number++}-`.padEnd(options.valueBytes, "x");
      const attempt = options.history.begin({
        topic: options.topic,
        value,
        writer: options.name,
      });
      inFlight.push(attempt);
      await client.send(`PUT ${options.topic} ${value}`);
      if (options.pauseMs) await pause(options.pauseMs);
    }
  };
  const receive = async () => {
    while (inFlight.length > 0 || isSending) {
      const answer = await client.receive();
      if (answer === "(closed)") return;
      const attempt = inFlight.shift();
      if (attempt === undefined) throw new Error(`An answer to no request: ${answer}`);
      options.history.settle(attempt, outcomeOf(answer));
      if (answer !== "OK") options.onError?.(answer);
      wakeSender.shift()?.();
      if (isStopping && inFlight.length === 0) return;
    }
  };
  const sending = send().catch(ignoreBrokenConnection).finally(() => isSending = false);
  const receiving = receive().catch(ignoreBrokenConnection).finally(() => {
    // The outcome of requests in flight stays unknown.
    isStopping = true;
    for (const wake of wakeSender) wake();
  });
  return {
    ended: receiving,
    stop: async () => {
      isStopping = true;
      for (const wake of wakeSender.splice(0)) wake();
      if (inFlight.length === 0) client.close();
      await Promise.all([sending, receiving]);
      client.close();
    },
  };
}

/** Starts a producer on each node. */
export function startWriters(
  ports: readonly number[],
  options: Omit<WriterOptions, "port">,
): Promise<Writer[]> {
  return Promise.all(
    ports.map((port, i) => startWriter({ ...options, port, name: `${options.name}-w${i}` })),
  );
}

/** Classifies a response. After most errors the outcome is unknown. */
function outcomeOf(answer: string): Outcome {
  if (answer === "OK") return "ok";
  if (/^ERR unknown topic/.test(answer)) return "failed";
  if (/^ERR /.test(answer)) return "unknown";
  throw new Error(`Not an answer to PUT: ${answer}`);
}

function ignoreBrokenConnection(error: unknown): void {
  const { ConnectionReset, BrokenPipe, BadResource, Interrupted, ConnectionAborted } = Deno.errors;
  for (const kind of [ConnectionReset, BrokenPipe, BadResource, Interrupted, ConnectionAborted]) {
    if (error instanceof kind) return;
  }
  throw error;
}
