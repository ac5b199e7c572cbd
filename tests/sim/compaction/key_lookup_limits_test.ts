import assert from "node:assert/strict";
import { WatermarkWatcher } from "../../../server/controller/mod.ts";
import { KeyIndex } from "../../../server/features/compaction/key_lookup/key_index.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { startedCluster } from "../directed_cluster.ts";
import { sendHttp } from "../clients/http_client.ts";

const ENCODER = new TextEncoder();

async function setUp(seed: string, { keyBytes = 1e6 } = {}) {
  const cluster = await startedCluster(seed, { shape: { keyBytes } });
  const { administer, clock, machines } = cluster;
  const settings = { "cleanup.policy": "compact", "min.compaction.lag.ms": "3600000" };
  return {
    ...cluster,
    tables: machines[0]!.node!.broker.tables,
    create: (topic: string, partitions = 1) =>
      administer((broker) => broker.register(topic, { partitions, settings })),
    write: (partition: string, keys: string[], value = "v") =>
      administer((broker) =>
        broker.openAppends().append(partition, keyedBatch(keys.map((key) => ({ key, value }))))
      ),
    get: (target: string) => clock.settle(sendHttp(cluster, { line: `GET /v1/topics/${target}` })),
  };
}

/** Calls `onCall` before each call of a method, until the result is disposed. */
function spyOn<T extends object>(
  target: T,
  name: keyof T,
  onCall: (self: T, first: unknown) => void,
): Disposable {
  const original = target[name] as (...args: unknown[]) => unknown;
  target[name] = function (this: T, ...args: unknown[]) {
    onCall(this, args[0]);
    return original.apply(this, args);
  } as T[keyof T];
  return {
    [Symbol.dispose]: () => {
      target[name] = original as T[keyof T];
    },
  };
}

Deno.test("Waiters on one key index share one wait, and only those of a changed key return", async () => {
  const { clock, create, finish, tables, write } = await setUp("waiters");
  await create("t", 4);
  const watchers = new Set<WatermarkWatcher>();
  const client = new AbortController();
  using _spy = spyOn(WatermarkWatcher.prototype, "waitForAny", (self) => watchers.add(self));
  const waits = () => Math.max(0, ...watchers.values().map(({ size }) => size));
  const ended: number[] = [];
  const all = Array.from({ length: 50 }, (_, i) =>
    tables.changed("t", ENCODER.encode(`k${i}`), {
      stamp: "",
      waitMs: i === 0 ? 2000 : 60_000,
      signal: client.signal,
    }).then(() => ended.push(i)));
  await clock.runFor(1000);
  assert.ok(waits() > 0 && waits() <= 8, `${waits()} waits at partitions`);
  await write("t/2", ["k7", "other"]);
  await clock.runFor(500);
  assert.deepEqual(ended, [7]);
  await clock.runFor(1000);
  assert.deepEqual(ended, [7, 0]);
  client.abort();
  await clock.settle(Promise.all(all), { maxMs: 100 });
  await clock.runFor(6000);
  assert.equal(waits(), 0);
  finish();
});

Deno.test("One user's key indexes do not evict a smaller index of another user", async () => {
  const { clock, create, finish, tables, write } = await setUp("shares", { keyBytes: 1000 });
  const ask = (owner: string, topic: string) =>
    clock.settle(tables.newest(topic, ENCODER.encode("k"), { owner }));
  for (const topic of ["own", "m1", "m2", "m3"]) {
    await create(topic);
    await write(topic, topic === "own" ? ["k"] : ["k", "x".repeat(3000)]);
  }
  await ask("alice", "own");
  const read: string[] = [];
  using _spy = spyOn(KeyIndex.prototype, "readStable", ({ partition }) => read.push(partition));
  for (const topic of ["m1", "m2", "m3", "m1"]) await ask("mallory", topic);
  await ask("alice", "own");
  assert.deepEqual(read, ["m1", "m2", "m3", "m1"]);
  finish();
});

Deno.test("A key index omits keys that cannot appear in a URL, and reports that", async () => {
  const { clock, create, finish, get, tables, write } = await setUp("long keys");
  await create("t", 2);
  const long = "a".repeat(6001);
  await write("t/1", ["ab", long]);
  const { json } = await get("t/keys?search=a");
  assert.deepEqual([json.messages.length, json.hasLargeKeys], [1, true]);
  const key = ENCODER.encode(long);
  await assert.rejects(tables.newest("t", key), /has 6001 bytes, .* at most 6000/);
  assert.deepEqual(await clock.settle(tables.partitionsWith("t", [key])), [[1]]);
  finish();
});

Deno.test("Searches in large messages and batches yield to the event loop, and find all matches", async () => {
  const cluster = await setUp("searches");
  const { clock, create, finish, tables, write } = cluster;
  await create("t");
  await create("u");
  const keys = Array.from({ length: 400 }, (_, i) => `${i}`.padStart(5000, "a"));
  for (const topic of ["t", "u"]) {
    await write(topic, keys.slice(0, 200));
    await write(topic, keys.slice(200));
  }
  await write("t", ["long"], `${"a".repeat(1_000_000)}needle`);
  let turns = 0;
  const scheduler = Object.getPrototypeOf(clock.scheduler) as typeof clock.scheduler;
  using _spy = spyOn(
    scheduler,
    "next",
    (_, lane) => turns += Number(lane === "request" || lane === "short"),
  );
  const selection = { search: ENCODER.encode("a399"), after: null, count: 9, bytesMax: 1e6 };
  const pages = await clock.settle(Promise.all(["t", "u"].map((t) => tables.page(t, selection))));
  assert.deepEqual(pages.map(({ rows }) => rows.length), [1, 1]);
  turns = 0;
  await clock.settle(tables.page("u", selection));
  assert.ok(turns >= 1, "400 keys of 5,000 bytes need more than one turn");
  const search = (text: string) =>
    sendHttp(cluster, { line: `GET /v1/topics/t/messages?offset=400&search=${text}` });
  const found = await clock.settle(Promise.all(["aNeedle", "other", "needle"].map(search)));
  assert.deepEqual(found.map(({ json }) => json.messages.length), [1, 0, 1]);
  // The read itself also takes turns, so compare with a search that ends at the first byte.
  const turnsOf = async (text: string) => {
    turns = 0;
    await clock.settle(search(text));
    return turns;
  };
  const early = await turnsOf("a");
  const late = await turnsOf("needle");
  assert.ok(late > early, `${late} turns for the last bytes, ${early} for the first`);
  finish();
});

Deno.test("A key lookup returns a large value that is newer than the values in later partitions", async () => {
  const { administer, clock, finish, get } = await setUp("long values");
  const settings = { "cleanup.policy": "compact", "message.timestamp.type": "LogAppendTime" };
  await administer((broker) => broker.register("t", { partitions: 2, settings }));
  for (const [partition, value] of [["t/1", "old"], ["t", "x".repeat(300_000)]] as const) {
    const batch = keyedBatch([{ key: "k", value }]);
    await administer((broker) => broker.openAppends().append(partition, batch));
    await clock.runFor(10_000);
  }
  const { json } = await get("t/keys/k");
  assert.deepEqual([json.partition, json.value.length], [0, 300_000]);
  finish();
});
