/**
 * `deno run -A tests/peers/transactions/bench.ts rates|small|rollovers [--seconds N] [--rounds N] [--other DIR]`: what
 * transactions cost. All servers of a comparison run until its end, and are loaded in turn. The first round is a warm-up.
 *
 * | | measures |
 * | - | ------ |
 * | `rates` | Java's producer with and without a commit every 100 ms, and its consumer with either isolation. One node, Kafka, and with `--other` a node of another copy of the source |
 * | `small` | 100 producers with one message in each transaction: the rate, and the coordinator's processor time. One node, three, and Kafka |
 * | `rollovers` | the same on three nodes, with and without rollovers all the time: what it adds that each leader reads the table of producers |
 *
 * @module
 */

import { parseArgs } from "node:util";
import { connectKafka, stateOf } from "../../cluster/mod.ts";
import { processorUsOf } from "../../process_usage.ts";
import { compare, inTurn, type Samples, showRatio, startJava, withTopic } from "../comparison.ts";
import { processorUs } from "../wire/server.ts";
import { KAFKA, walrus, WALRUS_CLUSTER } from "../wire/servers.ts";
import { findTools } from "../wire/tools.ts";
import { coordinatorPort, runSmallLoad } from "./small_transactions.ts";

const { positionals: [what = "rates"], values } = parseArgs({
  args: Deno.args,
  allowPositionals: true,
  options: {
    /** The length of each load. */
    seconds: { type: "string", default: "3" },
    rounds: { type: "string", default: "7" },
    other: { type: "string" },
    dir: { type: "string", default: ".cache/bench" },
  },
});
const SECONDS = Number(values.seconds);
const PRODUCERS = 100;
const RATES_PARTITIONS = 4;
/** With the smallest segments, a rollover comes after 250 such messages. */
const ROLLOVERS = { valueBytes: 4096, segmentBytes: 1024 * 1024 };

const { missing, tools } = await findTools(new Set(what === "rollovers" ? [] : ["kafka"]));
if (missing.has("kafka")) throw new Error(`There is no Kafka: ${missing.get("kafka")}`);

const setup = { dir: values.dir, rounds: Number(values.rounds), tools };

async function rates(): Promise<void> {
  await using java = startJava(new URL("Rates.java", import.meta.url), tools);
  const kinds = {
    Walrus: walrus(),
    ...values.other && { Other: walrus(`${values.other}/main.ts`) },
    Kafka: KAFKA,
  };
  const samples = await compare(setup, kinds, async (server, { keep, name, number }) => {
    const load = async (topic: string, mode: string, amount: number) => {
      const beforeUs = processorUs(server);
      const [count, seconds] = await java.ask(
        `127.0.0.1:${server.ports[0]} ${topic} ${mode} ${amount}`,
      );
      keep(`${mode}/s`, count! / seconds!);
      keep(`${mode}, server's µs a message`, (processorUs(server) - beforeUs) / count!);
      return count!;
    };
    const writers = name === "Other" ? ["idempotent"] : ["idempotent", "transactional"];
    for (const writer of inTurn(writers, number)) {
      await withTopic(server, { partitions: RATES_PARTITIONS }, async (topic) => {
        const count = await load(topic, writer, SECONDS);
        if (writer === "idempotent") return;
        for (const reader of inTurn(["read_committed", "read_uncommitted"], number)) {
          await load(topic, reader, count);
        }
      });
    }
  });
  for (const name of ["Walrus", "Kafka"]) {
    showRatio(samples, [`${name}: transactional/s`, `${name}: idempotent/s`]);
    showRatio(samples, [`${name}: read_committed/s`, `${name}: read_uncommitted/s`]);
  }
  showRatio(samples, ["Walrus: idempotent/s", "Other: idempotent/s"]);
}

function small(): Promise<Samples> {
  const kinds = { "Walrus": walrus(), "Walrus, three nodes": WALRUS_CLUSTER, Kafka: KAFKA };
  return compare(
    setup,
    kinds,
    (server, { keep }) =>
      withTopic(server, { partitions: 1 }, async (topic) => {
        const { pids, ports } = server;
        const kafka = await connectKafka(ports[0]!);
        const coordinator = pids[ports.indexOf(await coordinatorPort(kafka, "any"))]!;
        kafka.close();
        const leader = ports.length === 1 ? 1 : (await stateOf(ports[0]!, topic)).leader_node;
        let beforeUs = 0;
        const timesMs = await runSmallLoad({
          ...{ topic, port: ports[leader - 1]!, producers: PRODUCERS, seconds: SECONDS },
          ...{ isTransactional: true, valueBytes: 100 },
          onStart: () => beforeUs = processorUsOf(coordinator),
        });
        const eachUs = (processorUsOf(coordinator) - beforeUs) / timesMs.length;
        keep("transactions/s", timesMs.length / SECONDS);
        keep("p99, ms", p99Of(timesMs));
        keep("cores of the coordinator's process for 10,000 a second", eachUs / 100);
      }),
  );
}

function rollovers(): Promise<Samples> {
  return compare(setup, { Walrus: WALRUS_CLUSTER }, async (server, { keep, number }) => {
    const p99Ms = new Map<string, number>();
    for (const kind of ["plain", "transactions"]) {
      for (const segmentBytes of inTurn([undefined, ROLLOVERS.segmentBytes], number)) {
        const settings = segmentBytes ? { "segment.bytes": `${segmentBytes}` } : {};
        await withTopic(server, { partitions: 1, settings }, async (topic) => {
          const timesMs = await runSmallLoad({
            ...{ topic, port: server.ports[0]!, producers: PRODUCERS, seconds: SECONDS },
            ...{ isTransactional: kind !== "plain", valueBytes: ROLLOVERS.valueBytes },
          });
          const name = segmentBytes ? `${kind} with rollovers` : kind;
          const { current_segment: segments } = await stateOf(server.ports[0]!, topic);
          p99Ms.set(name, p99Of(timesMs));
          keep(`${name}, p99 ms`, p99Of(timesMs));
          keep(`${name}, messages/s`, timesMs.length / SECONDS);
          keep(`${name}, rollovers/s`, (segments - 1) / SECONDS);
        });
      }
      const addedMs = p99Ms.get(`${kind} with rollovers`)! - p99Ms.get(kind)!;
      keep(`what rollovers add to p99 of ${kind}, ms`, addedMs);
    }
  });
}

function p99Of(sorted: Float64Array): number {
  return sorted[Math.floor(0.99 * sorted.length)]!;
}

const comparison = new Map(Object.entries({ rates, rollovers, small })).get(what);
if (comparison === undefined) throw new Error(`Choose rates, small or rollovers, not ${what}.`);
await comparison();
