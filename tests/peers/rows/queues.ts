/**
 * `deno run -A tests/peers/queues/bench.ts WHAT [--seconds N] [--rounds N] [--warm-ups N] [--each N,…] [--other DIR]`: how
 * fast 20 workers take and accept messages of 726 bytes. Each waits until its acknowledgements are confirmed. The messages
 * are written before, which isn't measured.
 *
 * | | compares |
 * | - | ------ |
 * | `shares` | Java's share consumers: one node, and Kafka |
 * | `http` | workers over HTTP, and those of a work queue in NATS JetStream that syncs |
 * | `partitions` | 10,000 partitions and one, for workers and for `PUT` |
 * | `backlog` | a million waiting messages and a thousand |
 * | `unused` | `PUT` without queues: this node, and that of `--other` |
 *
 * `--each`: messages in a request. `--accept poll`: share consumers accept with their next poll, and not with `commitSync()`.
 * That needs long rounds: the last confirmations wait for a fetch that finds nothing.
 * `--only`: one server, such as `Walrus`. `--other`: adds a node of another copy of the source.
 *
 * @module
 */

import { parseArgs } from "node:util";
import { WalrusClient } from "../../../client/mod.ts";
import { PATIENT } from "../../helpers/client/mod.ts";
import { processorUsOf } from "../../process_usage.ts";
import { PartitionWriters } from "../../scaling/partition_writers.ts";
import { compare, createTopic, inTurn, type Keep, showRatio, startJava } from "../comparison.ts";
import { runLoad } from "../wire/load.ts";
import { processorUs, type Server } from "../wire/server.ts";
import { KAFKA, nats, type Tools, walrus } from "../wire/servers.ts";
import { findTools, runProgram } from "../wire/tools.ts";
import { WalrusDialect } from "../wire/walrus_dialect.ts";
import { finishAll, httpWorker, NatsWorker, VALUE, type Worker } from "./workers.ts";

const { positionals: [what = "shares"], values } = parseArgs({
  args: Deno.args,
  allowPositionals: true,
  options: {
    /** About the length of each load. */
    seconds: { type: "string", default: "2" },
    rounds: { type: "string", default: "7" },
    "warm-ups": { type: "string", default: "4" },
    each: { type: "string" },
    accept: { type: "string", default: "commit" },
    only: { type: "string" },
    other: { type: "string" },
    dir: { type: "string", default: ".cache/bench" },
  },
});
const SECONDS = Number(values.seconds);
const WORKERS = 20;
const PARTITIONS = 4;
const MANY_PARTITIONS = 10_000;
const BACKLOGS = { "a thousand": 1000, "a million": 1_000_000 };
/** Messages in the first round, and in an append. */
const FIRST_COUNT = 2000;
const APPENDED_TOGETHER = 1000;
/** The connections and requests in flight of `PUT`, as in tests/scaling/partitions.ts. */
const PUTS = { connections: 64, depth: 64 };
const NODES = {
  Walrus: walrus(),
  ...values.other && { Other: walrus(`${values.other}/main.ts`) },
};

const eachOf = (usual: string) => (values.each ?? usual).split(",").map(Number);
const connect = ({ ports }: Server) => WalrusClient.connect(`127.0.0.1:${ports[0]}`, PATIENT);

async function planWith(...names: (keyof Tools)[]) {
  const { missing, tools } = await findTools(new Set(names));
  for (const [name, why] of missing) throw new Error(`There is no ${name}: ${why}`);
  const [rounds, warmUps] = [Number(values.rounds), Number(values["warm-ups"])];
  return { dir: values.dir, only: values.only, rounds, tools, warmUps };
}

/** How many messages a load needs, so that it takes as long at each server. It follows the rate of the round before. */
class Counts {
  readonly #counts: Map<string, number> = new Map();

  has(load: string): boolean {
    return this.#counts.has(load);
  }

  of(load: string): number {
    return this.#counts.get(load) ?? FIRST_COUNT;
  }

  note(load: string, perSecond: number): void {
    const count = Math.min(Math.ceil(perSecond * SECONDS), 10 * this.of(load));
    this.#counts.set(load, Math.max(count, FIRST_COUNT));
  }
}

/** Adds up the time and the server's processor time of some pieces of work. */
class Meter {
  seconds = 0;
  #count = 0;
  #us = 0;

  constructor(readonly server: Server) {}

  async add(count: number, work: () => Promise<unknown>): Promise<void> {
    const beforeUs = processorUs(this.server), startMs = performance.now();
    await work();
    this.seconds += (performance.now() - startMs) / 1000;
    this.#us += processorUs(this.server) - beforeUs;
    this.#count += count;
  }

  /** Returns the rate. */
  keep(keep: Keep, load: string, perSecond = this.#count / this.seconds): number {
    keep(`${load}/s`, perSecond);
    keep(`${load}, server's µs a message`, this.#us / this.#count);
    return perSecond;
  }
}

/** Appends so many jobs to each of these partitions. */
async function fill(server: Server, partitions: readonly string[], count: number): Promise<void> {
  await using client = await connect(server);
  const value = new TextEncoder().encode(VALUE);
  for (let left = count; left > 0; left -= APPENDED_TOGETHER) {
    const batch = Array<Uint8Array>(Math.min(left, APPENDED_TOGETHER)).fill(value);
    await Promise.all(partitions.map((partition) => client.appendBatch(partition, batch)));
  }
}

function partitionsOf(topic: string, length: number): string[] {
  return Array.from({ length }, (_, i) => i === 0 ? topic : `${topic}/${i}`);
}

async function workersOf<T extends Worker>(open: () => Promise<T>): Promise<T[] & Disposable> {
  const all = await Promise.all(Array.from({ length: WORKERS }, open));
  return Object.assign(all, {
    [Symbol.dispose]: () => all.forEach((each) => each[Symbol.dispose]()),
  });
}

async function shares(): Promise<void> {
  const plan = await planWith("kafka");
  await using java = startJava(new URL("Shares.java", import.meta.url), plan.tools);
  const counts = new Counts(), sizes = eachOf("500");
  const kinds = { ...NODES, Kafka: KAFKA };
  const samples = await compare(plan, kinds, async (server, { keep, name }) => {
    for (const each of sizes) {
      const topic = `${name}-${each}`, count = counts.of(topic);
      if (!counts.has(topic)) await createTopic(server, { name: topic, partitions: PARTITIONS });
      const ask = (step: string) =>
        java.ask(`127.0.0.1:${server.ports[0]} ${topic} ${each} ${values.accept} ${step} ${count}`);
      await ask("fill");
      await runProgram("sync", []); // otherwise Kafka's messages go to the disk while something is measured
      const meter = new Meter(server);
      const beforeUs = processorUsOf(java.pid);
      let perSecond = 0;
      await meter.add(count, async () => perSecond = (await ask("work"))[0]!);
      counts.note(topic, meter.keep(keep, `by ${each}`, perSecond));
      keep(`by ${each}, Java's µs a message`, (processorUsOf(java.pid) - beforeUs) / count);
    }
  });
  for (const each of sizes) {
    for (const name of ["Kafka", "Other"]) {
      showRatio(samples, [`Walrus: by ${each}/s`, `${name}: by ${each}/s`]);
    }
  }
}

async function http(): Promise<void> {
  const counts = new Counts(), sizes = eachOf("100,10,1");
  const plan = await planWith("nats");
  const samples = await compare(
    plan,
    { ...NODES, NATS: nats("always") },
    async (server, { keep, name }) => {
      for (const each of sizes) {
        const topic = `${name}-${each}`, count = counts.of(topic), port = server.ports[0]!;
        using workers = await workersOf(() =>
          name === "NATS" ? NatsWorker.connect(port, topic) : httpWorker(port, topic)
        );
        if (workers[0] instanceof NatsWorker) await workers[0].fill(count);
        else {
          if (!counts.has(topic)) {
            await createTopic(server, {
              name: topic,
              partitions: PARTITIONS,
            });
          }
          await fill(server, partitionsOf(topic, PARTITIONS), Math.ceil(count / PARTITIONS));
        }
        const meter = new Meter(server);
        await meter.add(count, () => finishAll(workers, { count, each }));
        counts.note(topic, meter.keep(keep, `by ${each}`));
      }
    },
  );
  for (const each of sizes) {
    for (const name of ["NATS", "Other"]) {
      showRatio(samples, [`Walrus: by ${each}/s`, `${name}: by ${each}/s`]);
    }
  }
}

/** The worst case for both: each partition has one message, so each message has a read and a record of its own. */
async function partitions(): Promise<void> {
  const shapes = Object.entries({ one: 1, many: MANY_PARTITIONS });
  const created = new Set<Server>(), sizes = eachOf("100,1");
  const plan = await planWith();
  const samples = await compare(plan, NODES, async (server, { keep, number }) => {
    for (const [topic, length] of inTurn(shapes, number)) {
      for (const name of created.has(server) ? [] : [topic, `put-${topic}`]) {
        await using client = await connect(server);
        await client.register(name, { partitions: length });
      }
      using workers = await workersOf(() => httpWorker(server.ports[0]!, topic));
      for (const each of sizes) {
        const meter = new Meter(server), count = MANY_PARTITIONS;
        while (meter.seconds < SECONDS) {
          await fill(server, partitionsOf(topic, length), count / length);
          await meter.add(count, () => finishAll(workers, { count, each }));
        }
        meter.keep(keep, `${topic}, by ${each}`);
      }
      const names = partitionsOf(`put-${topic}`, length);
      const writers = await PartitionWriters.connect([`127.0.0.1:${server.ports[0]}`], {
        ...{ connections: PUTS.connections, payload: new TextEncoder().encode(VALUE) },
        partitions: length === 1 ? Array(PUTS.connections).fill(names[0]) : names,
      });
      const times = { warmUpMs: 250 * SECONDS, forMs: 1000 * SECONDS };
      keep(`${topic}, PUT/s`, await writers.rate({ depth: PUTS.depth, ...times }));
      writers.close();
    }
    created.add(server);
  });
  for (const load of [...sizes.map((each) => `by ${each}`), "PUT"]) {
    showRatio(samples, [`Walrus: many, ${load}/s`, `Walrus: one, ${load}/s`]);
  }
}

/** A thousand messages are appended, and a thousand finished, again and again. One queue has a million more. */
async function backlog(): Promise<void> {
  const created = new Set<Server>(), sizes = eachOf("50,1"), count = BACKLOGS["a thousand"];
  const plan = await planWith();
  const samples = await compare(plan, NODES, async (server, { keep }) => {
    using stack = new DisposableStack();
    const queues = [];
    for (const [name, waiting] of Object.entries(BACKLOGS)) {
      const topic = `waiting-${waiting}`;
      if (!created.has(server)) {
        await createTopic(server, { name: topic, partitions: 1 });
        await fill(server, [topic], waiting - count);
      }
      const workers = stack.use(await workersOf(() => httpWorker(server.ports[0]!, topic)));
      queues.push({ name, topic, workers });
    }
    created.add(server);
    for (const each of sizes) {
      const metered = queues.map((queue) => ({ ...queue, meter: new Meter(server) }));
      while (metered[0]!.meter.seconds < SECONDS) {
        for (const { meter, topic, workers } of metered) {
          await fill(server, [topic], count);
          await meter.add(count, () => finishAll(workers, { count, each }));
        }
      }
      for (const { meter, name } of metered) meter.keep(keep, `${name}, by ${each}`);
    }
  });
  for (const each of sizes) {
    showRatio(samples, [`Walrus: a million, by ${each}/s`, `Walrus: a thousand, by ${each}/s`]);
  }
}

async function unused(): Promise<void> {
  const plan = await planWith("load"), sizes = eachOf("16,1");
  const dialect = new WalrusDialect("plain");
  const samples = await compare(plan, NODES, async (server, { keep }) => {
    for (const group of sizes) {
      await dialect.prepare(server.ports[0]!);
      const beforeUs = processorUs(server);
      const { answered, perSecond } = await runLoad(plan.tools.load, dialect, {
        ...{ ports: server.ports, connections: 256, group, sizeBytes: VALUE.length },
        ...{ warmUpSeconds: SECONDS / 4, seconds: SECONDS },
      });
      keep(`256 × ${group}/s`, perSecond);
      keep(`256 × ${group}, server's µs a message`, (processorUs(server) - beforeUs) / answered);
    }
  });
  for (const load of sizes.flatMap((n) => [`256 × ${n}/s`, `256 × ${n}, server's µs a message`])) {
    showRatio(samples, [`Walrus: ${load}`, `Other: ${load}`]);
  }
}

const comparisons = { shares, http, partitions, backlog, unused } as const;
const comparison = new Map(Object.entries(comparisons)).get(what);
if (comparison === undefined) throw new Error(`Choose ${Object.keys(comparisons)}, not ${what}.`);
await comparison();
