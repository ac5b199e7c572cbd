/**
 * MR13 with real clients: a copy has gaps at its start, in its middle and at its end.
 */

import assert from "node:assert/strict";
import {
  Consumer,
  type ConsumerProgram,
  installConsumers,
} from "../conformance/mirror/consumers.ts";
import { type MirrorSite, withMirrorSite } from "../conformance/mirror/mod.ts";
import { stepsOf, until } from "./mod.ts";

/** The programs that detect the end by their position, instead of by a record. */
const HAS_POSITION = /java|kafka-python/;
const ABORTED = ["begin none:a", "write live none:a 100 u", "abort none:a"];
const COMMITTED = ["begin none:a", "write live none:a 3 u", "commit none:a"];
const PLAIN = ["write live none 3 u"];

Deno.test("No client gets a record from a copy that it doesn't get from Kafka", async (t) => {
  const programs = await installConsumers();
  await withMirrorSite({}, async (site) => {
    await fill(site);
    await site.operator.run(`mirror start --from ${site.kafka.addresses}`);
    await site.assertCopied("table", "live");
    await stepsOf(t)("all clients follow a copy that ends in gaps", () => follow(site, programs));
    for (const program of programs) {
      await t.step(`${program.name} reads the same from a compacted topic`, async () => {
        await using source = new Consumer(program, { side: site.kafka, topic: "table" });
        await using copy = new Consumer(program, { side: site.walrus.cluster, topic: "table" });
        await copy.readToEnd();
        await copy.assertReceived(await source.readToEnd());
      });
    }
  }, { nodes: 1 });
});

/** The compacted topic needs several appends. Most of its batches end in a gap. */
async function fill({ clients, kafka, onKafka }: MirrorSite): Promise<void> {
  await onKafka(
    "create live 1",
    ...ABORTED,
    "create table 1 cleanup.policy=compact segment.ms=1000 min.cleanable.dirty.ratio=0",
    "write table none 400000 ddudd",
  );
  await until("Kafka has compacted the topic", async () => {
    await onKafka("write table none 1 u"); // rolls the segment
    const records = await clients.run(kafka, "read table");
    return records.filter((line) => line.includes("duplicate")).length === 1;
  });
}

async function follow(site: MirrorSite, programs: readonly ConsumerProgram[]): Promise<void> {
  const copy = { side: site.walrus.cluster, topic: "live" };
  await using running = new AsyncDisposableStack();
  const followers = programs.map((program) =>
    running.use(new Consumer(program, { ...copy, follows: true }))
  );
  for (const commands of [[], COMMITTED, ABORTED, PLAIN]) {
    await site.onKafka(...commands);
    await site.assertCopied("live");
    await using source = new Consumer(programs[0]!, { side: site.kafka, topic: "live" });
    const expected = await source.readToEnd();
    for (const program of programs.filter(({ name }) => HAS_POSITION.test(name))) {
      await using consumer = new Consumer(program, copy);
      assert.deepEqual(await consumer.readToEnd(), expected, program.name);
    }
    for (const follower of followers) await follower.assertReceived(expected);
  }
}
