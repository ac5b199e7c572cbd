import assert from "node:assert/strict";
import { fake } from "../../../../tests/helpers/fake.ts";
import { SimClock } from "../../../../tests/sim/world/mod.ts";
import { sleep } from "../../../../world/mod.ts";
import { liveEvents } from "./live.ts";
import type { ReadMessage } from "../../../features/search/merged_reader.ts";
import { TestBrokers } from "../../../../tests/helpers/test_broker.ts";

const NODES = new TestBrokers();
Deno.test.afterEach(() => NODES.stop());

Deno.test("liveEvents() retains only the pending event for a client that stops reading", async () => {
  const broker = await NODES.start();
  await broker.createTopic("logs", { partitions: 1, settings: {} });
  const topic = (await broker.describeTopic("logs"))!;
  const clock = new SimClock();
  const calls: string[] = [];
  const found = new Uint8Array(100_000);
  const reader = {
    places: new Map([[0, 0]]),
    next: () => Promise.resolve(fake<ReadMessage>({ found, sizeBytes: 100_000 })),
    maybeNext: () => null,
    dropReadAhead: () => {
      calls.push("dropReadAhead");
    },
  };
  const ended = new AbortController();
  const events = liveEvents({
    broker,
    clock,
    reader,
    topic,
    isAllPartitions: true,
    ended: ended.signal,
  }).getReader();
  await events.read();
  assert.deepEqual(calls, []);
  await events.read();
  assert.deepEqual(calls, [], "a quick client has it read once");
  await clock.runFor(10_000);
  assert.deepEqual(calls, ["dropReadAhead"]);
  await events.read();
  assert.deepEqual(calls, ["dropReadAhead"]);
  await events.cancel();
  await clock.runFor(10_000);
  assert.equal(calls.length, 1);
});

Deno.test("liveEvents() flushes periodically on a topic whose end it never reaches", async () => {
  const broker = await NODES.start();
  const topic = await broker.createTopic("logs", { partitions: 1, settings: {} });
  const clock = new SimClock();
  const reader = {
    places: new Map([[0, 0]]),
    next: () =>
      sleep(clock, 5).then(
        () => (fake<ReadMessage>({ found: new TextEncoder().encode('"x"'), sizeBytes: 1 })),
      ),
    maybeNext: () => null,
    dropReadAhead: () => {},
  };
  const ended = new AbortController().signal;
  const parts = { broker, clock, reader, topic, isAllPartitions: true, ended };
  const events = liveEvents(parts).getReader();
  for (let i = 0; i < 3; i++) await clock.settle(events.read(), { maxMs: 50 });
  await events.cancel();
});
