/**
 * A load of producers that reconnect, and the checks at its end.
 *
 * @module
 */

import assert from "node:assert/strict";
import { checkTopic, describeProblems } from "../checkers/topic.ts";
import { type Attempt, History, type Outcome } from "../checkers/history.ts";
import { fetchTopic } from "./batches.ts";
import { askOnce, drainTopic, RawClient } from "./raw_client.ts";

/** How long a test waits for something before it fails. */
const PATIENCE_MS = 120_000;
const RECONNECT_PAUSE_MS = 50;
const POLL_MS = 20;

/** The shape of a load. The default is a light one. */
export interface LoadShape {
  /** By default a new one. */
  history?: History;
  writersPerTopic?: number;
  /** Requests in flight on each connection. */
  depth?: number;
  /** See `WriterOptions`. */
  pauseMs?: number;
  valueBytes?: number;
  /** The beginning of the writers' names, if one history has several loads. */
  prefix?: string;
}

/** A running load. */
export interface Load {
  /** All error responses. */
  readonly errors: readonly string[];
  /** How many connections ended before `stop()`. */
  readonly reconnects: number;
  /** Stops the writers. Resolves when every request is answered or its connection has ended. */
  stop(): Promise<void>;
}

/**
 * Registers topics, and starts writers. Each begins at another port. If its connection ends, it reconnects to the next
 * one, with a new name.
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
        // It is reset if the node stops before it has accepted it.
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
  // `stop()` reports an error. Until then it must not end the process as an unhandled rejection.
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
    // A busy cluster may not answer in time. Then it can be asked again.
    await until(`${topic} is registered`, async () => {
      assert.equal(await askOnce(port, `REGISTER ${topic}`), "OK");
      return true;
    });
  }
}

/** Waits for some time. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Waits until `condition` is true. An error counts as false. The test fails after {@link PATIENCE_MS}. */
export async function until(
  what: string,
  condition: () => boolean | Promise<boolean>,
): Promise<void> {
  const endMs = Date.now() + PATIENCE_MS;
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

/** Waits until `more` entries are acknowledged. */
export async function untilAcknowledged(history: History, more: number): Promise<void> {
  const goal = history.count("ok") + more;
  await until(`${more} more acknowledgements`, () => history.count("ok") >= goal);
}

/** Consumes the topics to their end, and checks that nothing is lost, duplicated or reordered. */
export async function assertAllThere(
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

/** The options of one writer, which has one connection to one node. */
export interface WriterOptions {
  history: History;
  port: number;
  topic: string;
  /** Unique in the history. */
  name: string;
  /** Requests in flight. */
  depth: number;
  /** Between two requests, milliseconds. Default: none. */
  pauseMs?: number;
  /** The minimal length of a value. It begins with the writer's name and a number. */
  valueBytes: number;
  /** Called with every error response. */
  onError?: (answer: string) => void;
}

/** A running writer. */
export interface Writer {
  /** Resolves when the connection has ended or the writer was stopped. */
  readonly ended: Promise<void>;
  /** Stops sending. Resolves when every request is answered or the connection has ended. */
  stop(): Promise<void>;
}

/** Writes until it is stopped or the connection ends. */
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

/** Starts a writer at each node. */
export function startWriters(
  ports: readonly number[],
  options: Omit<WriterOptions, "port">,
): Promise<Writer[]> {
  return Promise.all(
    ports.map((port, i) => startWriter({ ...options, port, name: `${options.name}-w${i}` })),
  );
}

/** After most errors the value may exist or not. */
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
