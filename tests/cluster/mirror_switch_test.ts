/**
 * Moves real applications from Kafka to Walrus, with the commands of
 * `docs/guides/migrate-from-kafka.md`. For the schema registry, set `KARAPACE_PYTHON` to a Python
 * with Karapace.
 */

import assert from "node:assert/strict";
import { findFreePorts } from "../../tools/local/mod.ts";
import {
  type Application,
  installApplications,
  KARAPACE_PYTHON,
  startKarapace,
} from "../conformance/mirror/applications.ts";
import type { Side } from "../conformance/mirror/clients.ts";
import { type MirrorSite, withMirrorSite } from "../conformance/mirror/mod.ts";
import { skippable } from "../helpers/world/mod.ts";
import { until } from "./mod.ts";

const PROMOTE = "mirror promote --all";
const REPARTITION = "counter-digits-repartition";
const startJava = await installApplications();

Deno.test("Kafka's producer, consumer and copier move without losses or duplicates", () =>
  withSite(async (site) => {
    const { kafka, onKafka, operator, walrus: { cluster } } = site;
    await onKafka("create orders 1", "create copies 1", "create other 1");
    await startMirror(site);
    await using producer = startProducer(kafka, "--value-prefix 1 --throughput 10");
    const consumed = await consume(kafka, (values) => values.length >= 20);
    await untilGroupIsCopied(site, "billing");
    consumed.push(...await consume(cluster, (values) => values.length >= 20));
    await assert.rejects(operator.run(PROMOTE), /still writing to the source: orders\/0/);
    await producer.stop();
    await copy(kafka, "--max-messages 30");

    await onKafka("begin none:open", "write other none:open 1");
    await assert.rejects(operator.run(PROMOTE), /open transactions: other\/0 at offset 0/);
    await assert.rejects(operator.run("put orders early"), /mirror/);
    await onKafka("abort none:open");
    await promote(site);
    assert.ok((await read(site, cluster, "copies")).length >= 30);

    await using moved = startProducer(cluster, "--value-prefix 2 --max-messages 50");
    await moved.finish();
    const produced = [producer, moved].flatMap((each) => valuesOf(each, "producer_send_success"));
    // Kafka still has an older offset for this group. It must not have replaced the one in Walrus.
    consumed.push(...await consume(cluster, (values) => values.includes("2.49")));
    assert.deepEqual(consumed, produced);
    await copy(cluster, "--enable-random-aborts");
    assert.deepEqual(
      (await read(site, cluster, "copies")).map(({ value }) => value).sort(),
      produced.sort(),
    );

    const check = () => operator.run("check").catch(String);
    assert.doesNotMatch(await check(), /too late/);
    await onKafka("write orders none 1");
    await until(
      "check reports the forgotten producer",
      async () => /too late.*orders\/0/s.test(await check()),
    );
    await operator.run("mirror remove");
    await operator.run("check --within 60s");
  }));

Deno.test("A Flink job continues from its savepoint", () =>
  withSite(async (site, folder) => {
    const { kafka, onKafka, walrus: { cluster } } = site;
    const run = async (side: Side, { args, records }: { args: string[]; records: number }) => {
      await using job = startJava("FlinkCounter", side.addresses, folder, ...args);
      await until("Flink has counted its input", () => job.lines.length >= records);
      await Deno.writeTextFile(`${folder}/stop`, "");
      await job.finish();
      await untilCounted(site, side);
      return job.lines.at(-1)!;
    };
    await onKafka("create input 2", "create counts 2");
    await startMirror(site);
    await writeInput(site, kafka);
    const savepoint = await run(kafka, { args: ["sink"], records: 40 });
    await writeInput(site, kafka);
    await promote(site);
    await writeInput(site, cluster);
    // With its old uid, the sink would commit its last transaction again, and fail with
    // INVALID_PRODUCER_ID_MAPPING.
    await run(cluster, { args: ["moved-sink", savepoint], records: 80 });
  }));

Deno.test("A Kafka Streams application keeps its state", () =>
  withSite(async (site, folder) => {
    const { clients, kafka, onKafka, operator, walrus: { cluster } } = site;
    const rangesIn = async (side: Side) =>
      (await clients.run(side, `offsets ${REPARTITION}`)).map((line) =>
        line.split(" ").slice(1).map(Number)
      );
    const count = async (side: Side) => {
      await writeInput(site, side);
      await untilCounted(site, side);
    };
    await onKafka("create input 2", "create counts 2");
    await using first = startJava("StreamsCounter", kafka.addresses, `${folder}/kept`);
    await count(kafka);
    await startMirror(site);
    for (let round = 0; round < 10; round++) await count(kafka);

    // Streams deletes the records that it has processed, also if the mirror has not copied them.
    await operator.run("mirror pause");
    await until("Streams has deleted records that the copy lacks", async () => {
      await count(kafka);
      const source = await rangesIn(kafka);
      const copied = await rangesIn(cluster);
      return source.every(([start], at) => start! > copied[at]![1]!);
    });
    await first.stop();
    await writeInput(site, kafka);
    await operator.run("mirror resume");
    await operator.run(await operator.awaitAdvice(REPARTITION));
    await promote(site);

    // The second instance has no local state, so it restores the changelog.
    for (const state of ["kept", "empty"]) {
      await using moved = startJava("StreamsCounter", cluster.addresses, `${folder}/${state}`);
      await count(cluster);
      await moved.stop();
    }
  }));

Deno.test({
  ...skippable(
    "Karapace keeps its schema ids",
    KARAPACE_PYTHON ? null : "KARAPACE_PYTHON is not set",
  ),
  fn: () =>
    withSite(async (site) => {
      const port = findFreePorts(1)[0]!;
      const call = async (path: string, init: RequestInit = {}) => {
        const headers = { "content-type": "application/vnd.schemaregistry.v1+json" };
        const response = await fetch(`http://127.0.0.1:${port}/${path}`, { headers, ...init });
        const text = await response.text();
        assert.ok(response.ok, text);
        return JSON.parse(text);
      };
      const register = async (name: string) => {
        await until(
          "Karapace has a primary",
          async () => (await call("master_available")).master_available,
        );
        const body = JSON.stringify({ schema: JSON.stringify({ type: "fixed", name, size: 1 }) });
        return (await call(`subjects/${name}/versions`, { method: "POST", body })).id;
      };
      await using first = startKarapace(site.kafka, port);
      assert.equal(await register("a"), 1);
      await startMirror(site);
      assert.deepEqual([await register("b"), await register("c")], [2, 3]);
      await call("subjects/c", { method: "DELETE" });
      const schemas = await call("schemas");
      await first.stop();
      await promote(site);

      await using _moved = startKarapace(site.walrus.cluster, port);
      assert.equal(await register("b"), 2);
      assert.deepEqual(await call("schemas"), schemas);
      assert.equal(await register("d"), 4);
    }),
});

/** Runs a test with one node on each side, and a temporary directory. */
async function withSite(test: (site: MirrorSite, folder: string) => Promise<void>): Promise<void> {
  const folder = await Deno.makeTempDir({ prefix: "walrus-test-" });
  try {
    await withMirrorSite({}, (site) => test(site, folder), { nodes: 1 });
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

async function startMirror({ kafka, operator }: MirrorSite): Promise<void> {
  await operator.run(`mirror start --from ${kafka.addresses} --dry-run`);
  await operator.run(`mirror start --from ${kafka.addresses}`);
}

/** Retries, because the copy may lag, and Streams stays in its group until its session expires. */
function promote({ operator }: MirrorSite): Promise<void> {
  return until("the topics are promoted", async () => {
    await operator.run(PROMOTE);
    return true;
  });
}

function untilGroupIsCopied({ clients, kafka, walrus }: MirrorSite, group: string): Promise<void> {
  const offsetsIn = async (side: Side) => `${await clients.run(side, `committed ${group}`)}`;
  return until(
    "the group is copied",
    async () => await offsetsIn(kafka) === await offsetsIn(walrus.cluster),
  );
}

async function read(
  { clients }: MirrorSite,
  side: Side,
  topic: string,
): Promise<{ key: string; value: string }[]> {
  const records = (await clients.run(side, `read ${topic}`)).map((line) => line.split(" "));
  return records.map((words) => ({ key: words[5]!, value: words[6]! }));
}

function startTool(name: string, options: string): Application {
  return startJava(`org.apache.kafka.tools.${name}`, ...options.split(" "));
}

function valuesOf(tool: Application, event: string): string[] {
  return tool.events<{ value: string }>(event).map(({ value }) => value);
}

function startProducer({ addresses }: Side, options: string): Application {
  return startTool(
    "VerifiableProducer",
    `--bootstrap-server ${addresses} --topic orders ${options}`,
  );
}

/**
 * Runs a member of the group `billing` until it is done. Returns the values that it has received.
 */
async function consume(
  { addresses }: Side,
  isDone: (values: string[]) => boolean,
): Promise<string[]> {
  const options = `--bootstrap-server ${addresses} --topic orders --group-id billing --verbose`;
  await using consumer = startTool("VerifiableConsumer", options);
  await until("the consumer has its records", () => isDone(valuesOf(consumer, "record_data")));
  await consumer.stop();
  return valuesOf(consumer, "record_data");
}

/** Copies `orders` to `copies` in transactions, from the committed offset. */
async function copy({ addresses }: Side, options: string): Promise<void> {
  await using copier = startTool(
    "TransactionalMessageCopier",
    `--broker-list ${addresses} --input-topic orders --input-partition 0 --output-topic copies ` +
      `--consumer-group copier --transactional-id copier --transaction-size 10 ${options}`,
  );
  await copier.finish();
}

/** Aborts 40 records and commits 40, so the offsets have gaps. */
async function writeInput({ clients }: MirrorSite, side: Side): Promise<void> {
  for (const end of ["abort", "commit"]) {
    for (const command of ["begin lz4:input", "write input lz4:input 20 u", `${end} lz4:input`]) {
      await clients.run(side, command);
    }
  }
}

/** Waits until `counts` has exactly one running count for each record of `input`. */
async function untilCounted(site: MirrorSite, side: Side): Promise<void> {
  const byDigit = Map.groupBy(await read(site, side, "input"), ({ key }) => key.at(-1));
  const expected = [...byDigit].flatMap(([digit, all]) => all.map((_, at) => `${digit} ${at + 1}`));
  let counts: string[] = [];
  await until("all records are counted", async () => {
    counts = (await read(site, side, "counts")).map(({ key, value }) => `${key} ${value}`);
    return counts.length >= expected.length;
  });
  assert.deepEqual(counts.sort(), expected.sort());
}
