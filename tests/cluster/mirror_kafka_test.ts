/**
 * Mirrors a real Kafka cluster. After each step, Java, librdkafka and franz-go must read the same
 * from both sides.
 */

import assert from "node:assert/strict";
import { type MirrorSite, withMirrorSite } from "../conformance/mirror/mod.ts";
import { killAll, stepsOf, until } from "./mod.ts";

const CODECS = ["none", "gzip", "snappy", "lz4", "zstd"];
/** The partition count and settings of the initial topics. */
const TOPICS = {
  codecs: "3",
  stamped: "1 message.timestamp.type=LogAppendTime",
  compacted: "1 cleanup.policy=compact segment.ms=100 min.cleanable.dirty.ratio=0",
  transactions: "3",
  open: "1",
  trimmed: "2",
  emptied: "1",
  empty: "2",
};
const NAMES = Object.keys(TOPICS);
/** Small segments make the leaders of the copies change. */
const ENVIRONMENT = { WALRUS_MAX_SEGMENT_ENTRIES: "2000" };

const STEPS: Readonly<Record<string, (site: MirrorSite) => Promise<void>>> = {
  "fill Kafka": fill,
  "compact a topic in Kafka": compact,
  "a dry run lists the topics and changes nothing": dryRun,
  "the backlog is copied, up to an open transaction": copyBacklog,
  "new topics, partitions and start offsets are copied": followChanges,
  "the copy continues after kills on both sides": killBothSides,
  "records that are deleted during a pause stop their partitions": deleteDuringPause,
  "a re-created topic stops": recreate,
  "the topics are writable after the mirror is removed": remove,
};

Deno.test("A mirror of Kafka has the same committed records at the same offsets", (t) =>
  withMirrorSite(ENVIRONMENT, async (site) => {
    for (const [name, step] of Object.entries(STEPS)) await stepsOf(t)(name, () => step(site));
  }));

/** Returns the commands for two interleaved transactions. The one that ends last is aborted. */
function transactionsIn(topic: string, keys = "u"): string[] {
  const writes = [`write ${topic} lz4:a 10 ${keys}`, `write ${topic} none:b 10 ${keys}`];
  return ["begin lz4:a", "begin none:b", ...writes, ...writes, "commit lz4:a", "abort none:b"];
}

function fill({ onKafka }: MirrorSite): Promise<void> {
  return onKafka(
    ...Object.entries(TOPICS).map(([name, settings]) => `create ${name} ${settings}`),
    ...CODECS.map((codec) => `write codecs,stamped,trimmed,emptied ${codec} 500`),
    "trim trimmed 750", // in the middle of a compressed batch
    "trim emptied 2500",
    ...transactionsIn("transactions"),
    ...["begin none:b", "write transactions none:b 5", "commit none:b"],
    ...transactionsIn("transactions"),
    "trim transactions 15", // in the middle of an aborted batch
    ...["write open none 5", "begin zstd:open", "write open zstd:open 5", "write open none 5"],
  );
}

/**
 * Leaves gaps between batches, within them and at their ends. No key repeats, so Walrus removes
 * nothing more.
 */
async function compact({ clients, kafka, onKafka }: MirrorSite): Promise<void> {
  for (const keys of ["d", "dudud", "d"]) {
    await onKafka(
      ...CODECS.map((codec) => `write compacted ${codec} 100 ${keys}`),
      ...transactionsIn("compacted", keys),
    );
  }
  await until("Kafka has compacted the topic", async () => {
    await onKafka("write compacted none 1 u"); // rolls the segment
    const records = await clients.run(kafka, "read compacted");
    return records.filter((line) => line.includes("duplicate")).length === 1;
  });
}

async function dryRun({ kafka, operator }: MirrorSite): Promise<void> {
  const plan = await operator.run(`mirror start --from ${kafka.addresses} --dry-run`);
  assert.match(plan, /8 topics, 14 partitions/);
  assert.match(plan, /^trimmed +2 +3,500 /m);
  await assert.rejects(operator.run("mirror start --from 127.0.0.1:1"), /refused|connect/);
  assert.match(await operator.run("mirror status"), /^No mirrors/);
}

async function copyBacklog(site: MirrorSite): Promise<void> {
  const { assertCopied, clients, kafka, onKafka, operator, walrus } = site;
  await operator.run(`mirror start --from ${kafka.addresses}`);
  assert.ok(await assertCopied(...NAMES) > 13_500);
  assert.equal((await clients.run(walrus.cluster, "read open")).length, 5);
  await assert.rejects(clients.run(walrus.cluster, "write empty gzip 1"), /mirror/);
  await onKafka("commit zstd:open");
  await until("the commit is copied", async () => {
    return (await clients.run(walrus.cluster, "read open")).length === 15;
  });
}

async function followChanges({ assertCopied, onKafka }: MirrorSite): Promise<void> {
  await onKafka("create later 2", "grow codecs 5", "trim trimmed 1234");
  await onKafka("write later,codecs,emptied snappy 50");
  await assertCopied("later", "codecs", "emptied", "trimmed");
}

async function killBothSides(site: MirrorSite): Promise<void> {
  const { assertCopied, kafka, onKafka, walrus } = site;
  let rounds = 0;
  let isWriting = true;
  const write = async () => {
    for (; isWriting; rounds++) {
      const codec = CODECS[rounds % CODECS.length];
      await onKafka(`write codecs,stamped ${codec} 20`, ...transactionsIn("transactions"));
    }
  };
  const untilWritten = (goal = rounds + 10) => until("Kafka accepts writes", () => rounds >= goal);
  const kill = async () => {
    for (const [id, node] of walrus.nodes.entries()) {
      await untilWritten();
      await kafka.killBroker(id);
      await untilWritten();
      await node.kill();
      await kafka.startBroker(id);
      await walrus.restart();
    }
    await untilWritten();
    await killAll(walrus.nodes);
    await walrus.restart();
  };
  // Both must end before the clusters stop. Otherwise a restarted process would outlive the test.
  const tasks = [write(), kill().finally(() => isWriting = false)];
  await Promise.allSettled(tasks);
  await Promise.all(tasks);
  await assertCopied(...NAMES);
}

async function deleteDuringPause({ assertCopied, onKafka, operator }: MirrorSite): Promise<void> {
  await operator.run("mirror pause");
  assert.equal((await operator.status()).state, "paused");
  await onKafka("write trimmed,codecs zstd 100", "trim trimmed 2550");
  await operator.run("mirror resume");
  const command = await operator.awaitAdvice("trimmed");
  assert.match(command, /^mirror skip/);
  await assertCopied("codecs");
  await operator.run(command);
  assert.equal(await assertCopied("trimmed"), 100);
}

async function recreate(site: MirrorSite): Promise<void> {
  const { assertCopied, clients, onKafka, operator, walrus } = site;
  const before = await clients.run(walrus.cluster, "read later");
  // The new topic is longer than the old one, so its offsets don't reveal the change.
  await onKafka("delete later", "create later 2", "write later gzip 80");
  const command = await operator.awaitAdvice("later");
  assert.match(command, /^mirror recopy/);
  assert.deepEqual(await clients.run(walrus.cluster, "read later"), before);
  await operator.run(command);
  assert.equal(await assertCopied("later"), 160);
}

async function remove({ assertCopied, clients, operator, walrus }: MirrorSite): Promise<void> {
  await until("there is no lag", async () => (await operator.status()).lagRecords === 0);
  await operator.run("check --within 60s");
  await operator.run("mirror remove --keep-topics");
  const count = await assertCopied(...NAMES);
  await clients.run(walrus.cluster, `write ${NAMES} none 1`);
  assert.equal((await clients.run(walrus.cluster, `read ${NAMES}`)).length, count + 16);
}
