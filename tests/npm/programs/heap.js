// Prints the heap's growth in bytes for each send, poll and job. Needs `gc`.
// Usage: heap.js PACKAGE ADDRESS COUNT
import process from "node:process";
import { setTimeout as delay } from "node:timers/promises";

const [name, address, countText] = process.argv.slice(2);
const { WalrusClient } = await import(`${name}/client`);
const count = Number(countText);
const warmUp = count / 4;
const topic = `heap-${process.pid}`;
const partitions = 8;
const growth = {};

/** Returns a function to call after each step. It resolves to whether that was the last one. */
function meter(kind) {
  let steps = 0;
  let startBytes;
  return async () => {
    const step = ++steps;
    if (step !== warmUp && step !== count) return false;
    for (let i = 0; i < 4; i++) await delay(50).then(() => globalThis.gc());
    const bytes = process.memoryUsage().heapUsed;
    startBytes ??= bytes;
    growth[kind] = Math.round((bytes - startBytes) / (count - warmUp));
    return step === count;
  };
}

const client = await WalrusClient.connect(address);
await client.createTopic(topic, { partitions, settings: { fsync: "none" } });
const onSend = meter("sends");
for (let round = 0; round < count / partitions; round++) {
  await Promise.all(
    Array.from({ length: partitions }, (_, i) => client.produce(`${topic}/${i}`, "x")),
  );
  for (let i = 0; i < partitions; i++) await onSend();
}
// Each send is a record batch, so each poll returns one message.
const onPoll = meter("polls");
for await (const _ of client.tail(topic, { group: topic, autoCommit: true, maxBytes: 1 })) {
  if (await onPoll()) break;
}
const onJob = meter("jobs");
await client.queue(topic, `${topic}-workers`, { maxPrefetch: 10 }).each(async () => {
  if (await onJob()) client.close();
});
process.stdout.write(`${JSON.stringify(growth)}\n`);
