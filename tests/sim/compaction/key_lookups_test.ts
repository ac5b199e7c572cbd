import assert from "node:assert/strict";
import { crc32 } from "node:zlib";
import { partitionOfKey } from "../../../wire/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { startedCluster } from "../directed_cluster.ts";
import { type HttpRequest, sendHttp } from "../clients/http_client.ts";
import { openTransaction } from "../clients/open_transaction.ts";
import { SeededRandom } from "../world/mod.ts";

const SETTINGS = {
  "cleanup.policy": "compact",
  "min.cleanable.dirty.ratio": "0",
  "delete.retention.ms": "1000",
};
const KEYS = ["a", "b", "c", "d", "e", "f"];

/** Creates the compacted topic `t`, with four messages per segment. */
async function setUp(seed: string, { keyBytes = 1e6, partitions = 1 } = {}) {
  const cluster = await startedCluster(seed, { shape: { monitorCheckMs: 500, keyBytes } });
  const { administer, clock } = cluster;
  await administer((broker) => broker.register("t", { partitions, settings: SETTINGS }));
  const http = (request: HttpRequest) => clock.settle(sendHttp(cluster, request, "n2"));
  const post = async (body: unknown, headers = {}) => {
    const { json, status } = await http({ line: "POST /v1/topics/t/messages", body, headers });
    assert.equal(status, 200, json.detail);
    return json;
  };
  const get = async (key: string) => (await http({ line: `GET /v1/topics/t/keys/${key}` })).json;
  const valueOf = async (key: string) => {
    const { code, detail, value = null } = await get(key);
    assert.ok(code === undefined || code === "unknownKey", detail);
    return value;
  };
  /**
   * Lets compaction remove all tombstones. Returns the remaining messages, except those that it
   * produced itself.
   */
  const compact = async () => {
    const { length } = (await administer((broker) => broker.describeTopic("t")))!.partitions;
    for (let round = 0; round < 8; round++) {
      await post(
        Array.from(
          { length: 4 * length },
          (_, at) => ({ key: "filler", value: "x", partition: at % length }),
        ),
      );
      await clock.runFor(1500);
    }
    const { json } = await http({ line: "GET /v1/topics/t/messages?limit=1000" });
    return json.messages.map(({ key, value }: Record<string, string>) => `${key}=${value}`)
      .filter((row: string) => !row.startsWith("filler")).sort();
  };
  return { ...cluster, compact, get, http, post, valueOf };
}

const rowsOf = (value: string | null) => KEYS.map((key) => ({ key, value }));

for (const way of ["a request", "a transaction"]) {
  Deno.test(`A key that ${way} deletes over HTTP is deleted in each partition`, async () => {
    const { administer, compact, finish, http, post, valueOf } = await setUp(way);
    await post([...rowsOf("first"), { key: "stays", value: "1" }]);
    await administer((broker) => broker.addPartitions("t", 2));
    await post(rowsOf("second"));
    await administer((broker) => broker.addPartitions("t", 3));
    const messages = [
      { key: "own", value: "x", partition: 0 },
      { key: "own", value: "x", partition: 1 },
      { key: "own", value: null },
      ...rowsOf(null),
    ];
    const headers = { "idempotency-key": "once" };
    const body = { messages: messages.map((message) => ({ topic: "t", ...message })) };
    const send = async () =>
      way === "a request"
        ? await post(messages, headers)
        : (await http({ line: "POST /v1/transactions", body, headers })).json;
    const response = await send();
    assert.deepEqual(await send(), response, "the repetition needs fewer copies");
    const counts: number[] = response.appended?.map(({ count }: { count: number }) => count) ??
      [response.length];
    assert.equal(counts.reduce((sum, count) => sum + count), messages.length);
    assert.deepEqual(await compact(), ["stays=1"]);
    for (const key of KEYS) assert.equal(await valueOf(key), null);
    finish();
  });
}

Deno.test("A deletion over HTTP reaches all partitions if the key index does not fit into memory", async () => {
  const { finish, get, http, post } = await setUp("large", { partitions: 3, keyBytes: 400 });
  await post(Array.from({ length: 300 }, (_, at) => ({ key: `key ${at}`, value: "x" })));
  assert.match((await get("a")).detail, /key index .* exceeds/);
  await post({ key: "a", value: null });
  const { json } = await http({ line: "GET /v1/topics/t/messages?limit=1000" });
  const tombstones = json.messages.filter(({ value }: { value: unknown }) => value === null);
  assert.equal(tombstones.length, 3);
  finish();
});

Deno.test("A deletion over HTTP reaches the partition of an open transaction", async () => {
  const cluster = await setUp("open", { partitions: 2 });
  const end = await openTransaction(cluster, "writer", { t: rowsOf("x"), "t/1": rowsOf("x") });
  await cluster.post(rowsOf(null));
  await end({ isCommit: true });
  assert.deepEqual(await cluster.compact(), []);
  cluster.finish();
});

Deno.test("A copied tombstone shadows no later value, and a deletion in an explicit partition is not copied", async () => {
  const { administer, finish, get, post, valueOf } = await setUp("copies", { partitions: 2 });
  const { partition: home } = await post({ key: "a", value: "home" });
  await post({ key: "a", value: "other", partition: 1 - home });
  await post({ key: "a", value: null });
  // A producer whose clock is behind.
  const batch = keyedBatch([{ key: "a", value: "again", timestampMs: 1 }]);
  await administer((broker) => broker.openAppends().append(home === 0 ? "t" : "t/1", batch));
  assert.equal(await valueOf("a"), "again");
  await post({ key: "a", value: null, partition: 1 - home });
  assert.match((await get("a")).detail, new RegExp(`Partition ${home} still has an older value`));
  finish();
});

Deno.test("Key lookups reflect all acknowledged messages while transactions are open", async () => {
  const cluster = await setUp("transactions");
  const { clock, post, valueOf } = cluster;
  const random = new SeededRandom("steps");
  /** The model: all messages in offset order. */
  const log: { key: string; value: string | null; isCommitted: boolean }[] = [];
  const open = new Map<string, (isCommit: boolean) => Promise<void>>();
  for (let step = 0; step < 150; step++) {
    const id = random.pick(["plain", "x", "y", "z"]);
    const row = { key: random.pick(["a", "b", "c"]), value: random.below(4) ? `${step}` : null };
    const entry = { ...row, isCommitted: id === "plain" };
    if (open.has(id)) await open.get(id)!(random.below(2) === 0);
    else if (log.push(entry) && id === "plain") await post(row);
    else {
      const end = await openTransaction(cluster, id, { t: [row] });
      open.set(id, async (isCommit) => {
        await end({ isCommit });
        entry.isCommitted = isCommit;
        open.delete(id);
      });
    }
    if (random.below(10) === 0) await clock.runFor(1500); // compaction runs
    if (random.below(3) === 0) continue;
    for (const key of ["a", "b", "c"]) {
      const newest = log.findLast((each) => each.key === key && each.isCommitted);
      assert.equal(await valueOf(key), newest?.value ?? null, `${key} at step ${step}`);
    }
  }
  cluster.finish();
});

Deno.test("A wait for a key returns its next message, even above the last stable offset", async () => {
  const cluster = await setUp("wait");
  await openTransaction(cluster, "other", { t: [{ key: "b", value: "x" }] });
  const waiting = sendHttp(cluster, { line: "GET /v1/topics/t/keys/a?waitMs=30000" });
  await cluster.clock.runFor(1000);
  await cluster.post({ key: "a", value: "1" });
  const { json } = await cluster.clock.settle(waiting, { maxMs: 1000 });
  assert.equal(json.value, "1");
  cluster.finish();
});

const MANY_KEYS = Array.from({ length: 24 }, (_, at) => `user${at}`);
const bytesOf = (key: string) => new TextEncoder().encode(key);
/** The default partitioners of librdkafka and Java, and an application's own. */
const PARTITIONERS = {
  crc32: (key: string, count: number) => crc32(key) % count,
  murmur2: (key: string, count: number) => partitionOfKey(bytesOf(key), count),
  custom: (key: string, count: number) => Number(key.slice(4)) % count,
};

async function setUpWriters(seed: string, partitions: number) {
  const cluster = await setUp(seed, { partitions });
  const write = (
    name: keyof typeof PARTITIONERS,
    { aheadMs = 0, count = partitions, value = null as string | null },
  ) => {
    const timestamp = new Date(cluster.clock.wallMs() + aheadMs).toISOString();
    return cluster.post(
      MANY_KEYS.map((key) => ({
        key,
        value,
        timestamp,
        partition: PARTITIONERS[name](key, count),
      })),
    );
  };
  const lookUpAll = async () => {
    const results = new Set<string>();
    for (const key of MANY_KEYS) results.add(await cluster.get(key).then((r) => r.value ?? r.code));
    return [...results].sort();
  };
  return { ...cluster, lookUpAll, write };
}

Deno.test("A key stays deleted if another partitioner has placed its tombstone", async () => {
  const { compact, finish, lookUpAll, post, write } = await setUpWriters("kept", 3);
  await write("murmur2", { value: "personal" });
  await write("crc32", { value: null, aheadMs: 1 });
  await compact();
  assert.deepEqual(await lookUpAll(), ["unknownKey"]);
  await post(MANY_KEYS.map((key) => ({ key, value: null })));
  assert.deepEqual(await compact(), []);
  finish();
});

Deno.test("A lookup fails if two partitioners have written the key, until it is deleted over HTTP", async () => {
  const { finish, http, lookUpAll, post, write } = await setUpWriters("mixed", 3);
  await write("murmur2", { value: "old", aheadMs: 30_000 });
  await write("crc32", { value: "new" });
  assert.deepEqual(await lookUpAll(), ["conflict", "new"]);
  assert.ok(
    (await http({ line: "GET /v1/topics/t/keys" })).json.messages.length > MANY_KEYS.length,
  );
  await write("crc32", { value: null });
  assert.deepEqual(await lookUpAll(), ["conflict", "unknownKey"]);
  await post(MANY_KEYS.map((key) => ({ key, value: null })));
  await write("murmur2", { value: "again" });
  assert.deepEqual(await lookUpAll(), ["again"]);
  finish();
});

for (const name of ["crc32", "murmur2", "custom"] as const) {
  Deno.test(`Lookups succeed after partitions were added, with the partitioner ${name}`, async () => {
    const { administer, clock, finish, lookUpAll, write } = await setUpWriters(name, 2);
    const isKnown = name !== "custom";
    await write(name, { value: "old", aheadMs: isKnown ? 30_000 : 0 });
    await clock.runFor(100);
    await administer((broker) => broker.addPartitions("t", 3));
    // A producer that hasn't learned the new count yet.
    if (isKnown) await write(name, { value: "stale" });
    await clock.runFor(100);
    await write(name, { value: "new", count: 3 });
    assert.deepEqual(await lookUpAll(), ["new"]);
    await clock.runFor(60_000);
    // Some keys now belong in their first partition again, but haven't been written there.
    await administer((broker) => broker.addPartitions("t", 4));
    assert.deepEqual(await lookUpAll(), ["new"]);
    if (isKnown) {
      await clock.runFor(2000);
      await write(name, { value: "newest", count: 4, aheadMs: -30_000 });
      assert.deepEqual(await lookUpAll(), ["newest"]);
    }
    finish();
  });
}

Deno.test("A lookup fails if a key's old partition is written after its new one", async () => {
  const { administer, clock, finish, lookUpAll, write } = await setUpWriters("murmur2", 2);
  await administer((broker) => broker.addPartitions("t", 3));
  await write("murmur2", { value: "new", count: 3 });
  await clock.runFor(100);
  await write("murmur2", { value: "stale" });
  assert.deepEqual(await lookUpAll(), ["conflict", "stale"]);
  finish();
});

Deno.test("A growth seals a compacted topic's open segment, however small it is", async () => {
  const { administer, clock, finish, machines, post } = await setUp("sealed at growth");
  await post({ key: "a", value: "1" });
  await administer((broker) => broker.addPartitions("t", 2));
  await clock.runFor(100);
  const { partitions } = machines[0]!.node!.inspect().metadata.topics.get("t")!;
  assert.deepEqual(partitions[0]!.segments.map(({ count }) => count), [1, null]);
  finish();
});
