/**
 * Rows in which 20 workers acquire and accept messages of 726 bytes. Each worker waits until its acknowledgements are
 * confirmed. The messages are produced before the measurement starts.
 *
 * @module
 */

import { WalrusClient } from "../../../client/mod.ts";
import { LONG_TIMEOUT } from "../../../tests/helpers/client/mod.ts";
import { cpuTimeUsOf } from "../../../tests/process_usage.ts";
import { inTurn } from "../comparison.ts";
import { generate, metered, named, type Ratio, type Row, type Turn } from "../row.ts";
import { createTopic } from "../topics.ts";
import type { Server } from "../wire/server.ts";
import { runProgram } from "../wire/tools.ts";
import { PartitionsProtocol } from "../wire/walrus_protocol.ts";
import { openPartitions, partitionsOf, SPREAD } from "./appends.ts";
import {
  finishAll,
  finishInLoops,
  httpWorker,
  NatsWorker,
  VALUE,
  type Worker,
} from "./queue_workers.ts";

const FEATURE = "walrus_queue_lost_messages_total";
const TOPIC = "jobs";
const WORKERS = 20;
const PARTITIONS = 4;
const APPENDED_TOGETHER = 1000;
/** Messages per worker and turn. A new worker loop starts with small batches, but the row measures the steady state. */
const LOOP_JOBS_MIN = 1000;
const BACKLOGS = { thousand: 1000, million: 1_000_000 } as const;

const rateOf = (load: string) => named(load, "messages/s");
const isNats = ({ name }: Turn) => name.startsWith("nats");

/** @param each Number of messages per poll. */
export function sharesBy(each: number): Row {
  return {
    title: `Java share consumers, ${each} messages per poll`,
    peers: ["kafka"],
    feature: FEATURE,
    java: new URL("./Shares.java", import.meta.url),
    compared: ["messages/s"],
    goals: { "messages/s ÷ kafka": ["≥", 2] },
    prepare: ({ server }) => createTopic(server, { name: TOPIC, partitions: PARTITIONS }),
    async load(turn) {
      const { counts, java, keep, server } = turn, count = counts.of(TOPIC);
      const ask = (step: string) => java.ask(server, TOPIC, each, step, count);
      await ask("fill");
      await runProgram("sync", []); // otherwise Kafka's writeback overlaps with a measurement
      const beforeUs = cpuTimeUsOf(java.pid);
      const { result: [perSecond], us } = await metered(turn, () => ask("work"));
      counts.note(TOPIC, perSecond!);
      keep("messages/s", perSecond!);
      keep("µs per message", us / count);
      keep("Java's µs per message", (cpuTimeUsOf(java.pid) - beforeUs) / count);
    },
  };
}

/** The peer is a NATS work queue with fsync. */
export const workers: Row = {
  title: "workers over HTTP, with 100, 10 or 1 messages per request",
  peers: ["nats"],
  feature: FEATURE,
  compared: [rateOf("batch of 100"), rateOf("batch of 10"), rateOf("batch of 1")],
  goals: {
    "batch of 100: messages/s ÷ nats": ["≥", 2],
    "batch of 10: messages/s ÷ nats": ["≥", 2],
  },
  async prepare(turn) {
    if (!isNats(turn)) await createTopic(turn.server, { name: TOPIC, partitions: PARTITIONS });
  },
  async load(turn) {
    using all = await workersOf(turn, TOPIC);
    for (const each of [100, 10, 1]) {
      const name = `batch of ${each}`, share = Math.ceil(turn.counts.of(name) / PARTITIONS);
      const refill = () =>
        all[0] instanceof NatsWorker
          ? all[0].fill(share * PARTITIONS)
          : fill(turn.server, partitionsOf(TOPIC, PARTITIONS), share);
      const job = { name, count: share * PARTITIONS, each, refill, seconds: 0 };
      turn.counts.note(name, await work(turn, all, job));
    }
  },
};

/** Compares `for await (const job of client.queue(…))` with plain HTTP. All workers run in this process. */
export const workerLoop: Row = {
  title: "the TypeScript client's loop, and workers over HTTP with 100 messages per request",
  feature: FEATURE,
  ratios: ratiosOf(["1 worker", `${WORKERS} workers`], "loop", "HTTP"),
  goals: { "1 worker: loop ÷ HTTP": ["≥", 0.5], [`${WORKERS} workers: loop ÷ HTTP`]: ["≥", 0.5] },
  prepare: ({ server }) => createTopic(server, { name: TOPIC, partitions: PARTITIONS }),
  async load(turn) {
    using all = await workersOf(turn, TOPIC);
    for (const [load, length] of [["1 worker", 1], [`${WORKERS} workers`, WORKERS]] as const) {
      for (const kind of inTurn(["loop", "HTTP"], turn.round)) {
        const name = `${kind}, ${load}`;
        const share = Math.ceil(
          Math.max(turn.counts.of(name), length * LOOP_JOBS_MIN) / PARTITIONS,
        );
        const count = share * PARTITIONS;
        const measure = async (finish: () => Promise<void>) => {
          const startMs = performance.now(), ownUs = cpuTimeUsOf(Deno.pid);
          const { us } = await metered(turn, finish);
          const perSecond = 1000 * count / (performance.now() - startMs);
          turn.counts.note(name, perSecond);
          turn.keep(rateOf(name), perSecond);
          turn.keep(named(name, "µs per message"), us / count);
          turn.keep(
            named(name, "workers' µs per message"),
            (cpuTimeUsOf(Deno.pid) - ownUs) / count,
          );
        };
        await fill(turn.server, partitionsOf(TOPIC, PARTITIONS), share);
        if (kind === "HTTP") {
          await measure(() => finishAll(all.slice(0, length), { count, each: 100 }));
        } else {await finishInLoops(turn.server.ports[0]!, {
            topic: TOPIC,
            loops: length,
            count,
            measure,
          });}
      }
    }
  },
};

/** The worst case for both: each partition has one message, so each message needs its own read and state record. */
export function queuePartitions(partitions: number): Row {
  const shapes = Object.entries({ one: 1, many: partitions });
  return {
    title: `workers and PUT, on ${partitions} partitions and on one`,
    feature: FEATURE,
    ratios: ratiosOf(["batch of 100", "batch of 1", "PUT"], "many", "one"),
    async prepare(turn) {
      for (const [topic, partitions] of shapes) {
        await new PartitionsProtocol(topic, partitions).prepare(turn.server.ports[0]!);
        await openPartitions(turn, { topic: `put-${topic}`, partitions });
      }
    },
    async load(turn) {
      for (const [topic, length] of inTurn(shapes, turn.round)) {
        using all = await workersOf(turn, topic);
        const refill = () => fill(turn.server, partitionsOf(topic, length), partitions / length);
        for (const each of [100, 1]) {
          await work(turn, all, {
            name: `${topic}, batch of ${each}`,
            count: partitions,
            each,
            refill,
          });
        }
        const protocol = new PartitionsProtocol(`put-${topic}`, length);
        await generate(turn, {
          ...SPREAD,
          sizeBytes: VALUE.length,
          protocol,
          name: `${topic}, PUT`,
        });
      }
    },
  };
}

/** Repeatedly appends a thousand messages and acknowledges a thousand. */
export const backlog: Row = {
  title: "workers on a queue with a backlog of a million messages, and of a thousand",
  feature: FEATURE,
  ratios: ratiosOf(["batch of 50", "batch of 1"], "million", "thousand"),
  goals: { "batch of 50: million ÷ thousand": ["≥", 0.9] },
  async prepare({ server }) {
    for (const [name, waiting] of Object.entries(BACKLOGS)) {
      await createTopic(server, { name, partitions: 1 });
      await fill(server, [name], waiting - BACKLOGS.thousand);
    }
  },
  async load(turn) {
    for (const topic of inTurn(Object.keys(BACKLOGS), turn.round)) {
      using all = await workersOf(turn, topic);
      const count = BACKLOGS.thousand, refill = () => fill(turn.server, [topic], count);
      for (const each of [50, 1]) {
        await work(turn, all, { name: `${topic}, batch of ${each}`, count, each, refill });
      }
    }
  },
};

function ratiosOf(loads: readonly string[], above: string, below: string): Record<string, Ratio> {
  return Object.fromEntries(loads.map((load) => [
    named(load, `${above} ÷ ${below}`),
    { of: rateOf(`${above}, ${load}`), by: rateOf(`${below}, ${load}`) },
  ]));
}

/** Repeatedly adds and processes `count` messages for `seconds`. Records and returns the rate. */
async function work(
  turn: Turn,
  all: readonly Worker[],
  { count, each, name, refill, seconds = turn.seconds }: {
    name: string;
    count: number;
    each: number;
    refill(): Promise<void>;
    seconds?: number;
  },
): Promise<number> {
  let finished = 0, tookMs = 0, us = 0;
  do {
    await refill();
    const startMs = performance.now();
    us += (await metered(turn, () => finishAll(all, { count, each }))).us;
    tookMs += performance.now() - startMs;
    finished += count;
  } while (tookMs < 1000 * seconds);
  const perSecond = 1000 * finished / tookMs;
  turn.keep(rateOf(name), perSecond);
  turn.keep(named(name, "µs per message"), us / finished);
  return perSecond;
}

/** Appends the given number of messages to each partition. */
async function fill(server: Server, partitions: readonly string[], count: number): Promise<void> {
  await using client = await WalrusClient.connect(`127.0.0.1:${server.ports[0]}`, LONG_TIMEOUT);
  const value = new TextEncoder().encode(VALUE);
  for (let left = count; left > 0; left -= APPENDED_TOGETHER) {
    const batch = Array<Uint8Array>(Math.min(left, APPENDED_TOGETHER)).fill(value);
    await Promise.all(partitions.map((partition) => client.produce(partition, batch)));
  }
}

async function workersOf(turn: Turn, topic: string): Promise<Worker[] & Disposable> {
  const port = turn.server.ports[0]!;
  const open = () => isNats(turn) ? NatsWorker.connect(port, topic) : httpWorker(port, topic);
  const all: Worker[] = await Promise.all(Array.from({ length: WORKERS }, open));
  return Object.assign(all, {
    [Symbol.dispose]: () => all.forEach((each) => each[Symbol.dispose]()),
  });
}
