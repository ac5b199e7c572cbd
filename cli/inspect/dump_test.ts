import assert from "node:assert/strict";
import { Walrus } from "../../storage/library/mod.ts";
import { openDisk } from "../../storage/disk/mod.ts";
import { encodeMarker } from "../../server/records/mod.ts";
import {
  batchOf,
  crc32cByTables as crc32c,
  openLogStore,
  RecordBatchBuilder,
} from "../../storage/mod.ts";
import { RealClock, RealRandom } from "../../world/real/mod.ts";
import { addValues, encodeBatch, producedBatch } from "../../tests/helpers/records/mod.ts";
import { type DumpFlags, runDump } from "./dump.ts";
import { painterFor, segmentRange } from "../common/mod.ts";

const text = (value: string) => new TextEncoder().encode(value);

interface Dumped {
  code: number;
  out: string;
  error: string;
}

async function dump(topic: string, flags: DumpFlags): Promise<Dumped> {
  let [out, error] = ["", ""];
  const paint = painterFor(false);
  const code = await runDump(topic, flags, {
    isTerminal: false,
    paint,
    paintError: paint,
    out: (text) => {
      out += text;
    },
    outBytes: (bytes) => {
      out += new TextDecoder().decode(bytes);
    },
    error: (text) => {
      error += text;
    },
  });
  return { code, out, error };
}

/** Creates a node's disk with segments 7, 9 and 10 of a topic. Segment 8 is on other nodes. */
async function nodeDirectory(): Promise<string> {
  const dataDir = await Deno.makeTempDir();
  const disk = await openDisk({ directory: dataDir });
  const store = await openLogStore({ disk, clock: new RealClock(), random: new RealRandom() });
  for (const segment of [10, 9, 7]) {
    const log = store.create(`segment/logs/${segment}`);
    const batch = new RecordBatchBuilder();
    for (const kind of ["entry", "control", "entry"] as const) {
      const payload = new TextEncoder().encode(`${kind} ${segment}`);
      batch.add(payload, 0, payload.length, kind);
    }
    await log.append(batch);
  }
  store.create("segment/logs.old/1");
  store.create("spare/segment/logs/8");
  await store.close();
  await disk.close();
  return dataDir;
}

Deno.test("runDump() prints the messages of a node's segments in order", async () => {
  const dataDir = await nodeDirectory();
  const text = await dump("logs", { dataDir });
  assert.equal(text.out, "entry 7\nentry 7\nentry 9\nentry 9\nentry 10\nentry 10\n");
  assert.equal(text.error, "6 messages of segments 7, 9–10\n");
  assert.equal(text.code, 0);
  const json = await dump("logs", { dataDir, json: true });
  assert.equal(json.out.split("\n")[0], `{"partition":0,"timestamp_ms":-1,"text":"entry 7"}`);
  const some = await dump("logs", { dataDir, segments: segmentRange("8-9") });
  assert.deepEqual(some, {
    code: 0,
    out: "entry 9\nentry 9\n",
    error: "2 messages of segment 9\n",
  });
  const partition = await dump("logs/0", { dataDir, segments: segmentRange("8-9") });
  assert.deepEqual(partition, some);
  const none = await dump("old", { dataDir });
  assert.deepEqual([none.code, none.out], [3, ""]);
  await Deno.remove(dataDir, { recursive: true });
});

Deno.test("runDump() prints one partition, or all partitions of a topic in order", async () => {
  const dataDir = await Deno.makeTempDir();
  const disk = await openDisk({ directory: dataDir });
  const store = await openLogStore({ disk, clock: new RealClock(), random: new RealRandom() });
  for (const name of ["logs/10/1", "logs/2/1", "logs/2", "logs/1"]) {
    await store.create(`segment/${name}`).append(batchOf(text(name)));
  }
  await store.close();
  await disk.close();
  const all = await dump("logs", { dataDir });
  assert.equal(all.out, "logs/1\nlogs/2\nlogs/2/1\nlogs/10/1\n");
  assert.equal(
    all.error,
    "4 messages of logs, segments 1–2; logs/2, segment 1; logs/10, segment 1\n",
  );
  const one = await dump("logs/2", { dataDir });
  assert.deepEqual([one.out, one.error], ["logs/2/1\n", "1 messages of segment 1\n"]);
  await Deno.remove(dataDir, { recursive: true });
});

Deno.test("runDump() prints all kinds of messages, with all their fields in JSON", async () => {
  const dataDir = await Deno.makeTempDir();
  const disk = await openDisk({ directory: dataDir });
  const store = await openLogStore({ disk, clock: new RealClock(), random: new RealRandom() });
  const records = new RecordBatchBuilder();
  addValues(records, [text("timed")], 1000);
  const message = { offset: 0, key: text("k"), value: text("v"), timestampMs: 2000 };
  const headers = [{ name: "h", value: text("x") }];
  const { crc32c } = disk;
  const batch = encodeBatch([{ ...message, headers }], { leaderEpoch: 0, crc32c });
  records.addBatch(batch, { messages: 1, timestampMs: 2000 });
  batch[22] = 4; // Marks the batch as compressed with zstd.
  records.addBatch(batch, { messages: 1, timestampMs: 2000 });
  await store.create("segment/logs/1").append(records);
  await store.close();
  await disk.close();
  const plain = await dump("logs", { dataDir });
  assert.equal(plain.out, "timed\nv\n");
  const lost = "1 more messages are in batches that can't be decompressed";
  assert.equal(plain.error, `2 messages of segment 1\n${lost}\n`);
  assert.equal(plain.code, 1);
  const json = await dump("logs", { dataDir, json: true });
  assert.deepEqual(json.out.trim().split("\n").map((line) => JSON.parse(line)), [
    { partition: 0, timestamp_ms: 1000, text: "timed" },
    { partition: 0, timestamp_ms: 2000, key: "k", headers: [{ name: "h", text: "x" }], text: "v" },
  ]);
  await Deno.remove(dataDir, { recursive: true });
});

Deno.test("runDump() skips corrupt frames, and reports the missing messages", async () => {
  const dataDir = await Deno.makeTempDir();
  const walrus = await Walrus.open({ dataDir });
  // Large enough that each message gets its own frame.
  const [a, b, c] = ["a", "b", "c"].map((letter) => letter.repeat(300_000));
  for (const text of [a!, b!, c!]) await walrus.appendForTopic("orders", text);
  await walrus.close();
  const whole = await dump("orders", { dataDir, null: true });
  assert.deepEqual(whole, { code: 0, out: `${a}\0${b}\0${c}\0`, error: "3 messages\n" });
  const path = `${dataDir}/data-00000001`;
  const bytes = await Deno.readFile(path);
  bytes[new TextDecoder("latin1").decode(bytes).lastIndexOf("bbb")]! ^= 1;
  await Deno.writeFile(path, bytes);
  const { code, out, error } = await dump("orders", { dataDir });
  assert.equal(out, `${a}\n${c}\n`);
  assert.equal(error, "2 messages\nt/orders: positions 1 to 1 can't be read\n");
  assert.equal(code, 1);
  await Deno.remove(dataDir, { recursive: true });
});

Deno.test("runDump() warns that segments may be missing if the cold list is corrupt", async () => {
  const dataDir = await nodeDirectory();
  const disk = await openDisk({ directory: dataDir });
  const store = await openLogStore({ disk, clock: new RealClock(), random: new RealRandom() });
  store.get("segment/logs/9")!.seal();
  store.get("segment/logs.old/1")!.seal();
  for (let pass = 0; pass < 4; pass++) await store.erase();
  assert.equal(store.stats.coldLogs, 2);
  await store.close();
  await disk.close();
  for (const copy of ["a", "b"]) await Deno.truncate(`${dataDir}/cold-00000001-${copy}`, 10);
  const warning = "\nThe index of sealed logs is corrupt: some messages may be missing\n";
  for (const topic of ["logs", "logs.old"]) {
    const { code, error } = await dump(topic, { dataDir });
    assert.ok(error.endsWith(warning) && !error.includes("positions"), error);
    assert.equal(code, 1);
  }
  await Deno.remove(dataDir, { recursive: true });
});

Deno.test("runDump() reads a backup without the empty lock file", async () => {
  const dataDir = await nodeDirectory();
  await Deno.remove(`${dataDir}/LOCK`);
  const { code, out } = await dump("logs", { dataDir, segments: segmentRange("7-7") });
  assert.deepEqual([code, out], [0, "entry 7\nentry 7\n"]);
  await Deno.remove(dataDir, { recursive: true });
});

/**
 * Creates a disk with the given segments. Each record is a word and a producer id, and has its own
 * frame.
 */
async function transactionalDirectory(segments: Record<string, string[]>): Promise<string> {
  const dataDir = await Deno.makeTempDir();
  const disk = await openDisk({ directory: dataDir });
  const world = { disk, clock: new RealClock(), random: new RealRandom() };
  const store = await openLogStore(world, { limits: { extentWriteBytesMin: 0 } });
  for (const [segment, words] of Object.entries(segments)) {
    const log = store.create(`segment/logs/${segment}`);
    for (const [word, id] of words.map((each) => each.split(" "))) {
      const producerId = BigInt(id!);
      const records = new RecordBatchBuilder();
      const isBlank = word === "commit" || word === "abort" || word === "gap";
      const end = { producerId, producerEpoch: 0, transaction: 1n, isCommit: word === "commit" };
      const batch = word === "gap"
        ? new Uint8Array(0)
        : isBlank
        ? encodeMarker(end, { offset: 0, timestampMs: 0, leaderEpoch: 0, crc32c })
        : producedBatch({ values: [word!], producerId, isTransactional: true });
      records.addBatch(batch, { messages: 1, timestampMs: 0, isBlank });
      await log.append(records);
    }
  }
  await store.close();
  await disk.close();
  return dataDir;
}

Deno.test("runDump() omits and counts the messages of aborted and open transactions", async () => {
  const dataDir = await transactionalDirectory({
    1: ["plain -1", "lost 1", "kept 2"],
    2: ["commit 2", "abort 1", "next 1", "open 2", "commit 1"],
  });
  const { error, out } = await dump("logs", { dataDir });
  assert.equal(out, "plain\nkept\nnext\n");
  assert.match(error, /^3 messages .*\n1 more messages were aborted\n1 more .* unknown outcome/);
  assert.equal((await dump("logs", { dataDir, includeUndecided: true })).out, `${out}open\n`);
  await Deno.remove(dataDir, { recursive: true });
});

Deno.test("runDump() omits a transaction whose marker may be among missing records", async () => {
  const before = ["first 1", "commit 1", "unknown 1"];
  const after = ["next 1", "commit 1"];
  for (
    const segments of [
      { 1: [...before, "corrupt 2", ...after] },
      { 1: [...before, "gap 2", ...after] },
      { 1: [...before, "corrupt 2"], 2: after },
      { 1: before, 2: ["corrupt 2", ...after] },
      { 1: before, 2: ["corrupt 2"], 3: after },
      { 1: before, 3: after },
    ]
  ) {
    const dataDir = await transactionalDirectory(segments);
    const path = `${dataDir}/data-00000001`;
    const bytes = await Deno.readFile(path);
    const at = new TextDecoder("latin1").decode(bytes).indexOf("corrupt");
    if (at >= 0) await Deno.writeFile(path, bytes.fill(0, at, at + 1));
    assert.equal((await dump("logs", { dataDir })).out, "first\nnext\n", JSON.stringify(segments));
    await Deno.remove(dataDir, { recursive: true });
  }
});

Deno.test("runDump() prints one generation of a segment", async () => {
  const dataDir = await transactionalDirectory({ "1~2": ["a -1"], "1~1": ["a -1", "b -1"] });
  assert.equal((await dump("logs", { dataDir })).out, "a\nb\n");
  await Deno.remove(dataDir, { recursive: true });
});
