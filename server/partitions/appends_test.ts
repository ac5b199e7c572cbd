import assert from "node:assert/strict";
import {
  type AppendWaiter,
  batchOf,
  DiskFullError,
  type RecordBatch,
  RecordBatchBuilder,
  RecordReader,
} from "../../storage/mod.ts";
import { decodeField, encodeField, sleep } from "../../world/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { NotLeaderError, SegmentClosedError, UnavailableError } from "../common/mod.ts";
import type { Metadata, PartitionInfo, SegmentInfo } from "../metadata/mod.ts";
import { Appends, appendTo } from "./appends.ts";
import { APPEND } from "./messages.ts";
import { Routes, type RoutesParts } from "./routes.ts";

const encoder = new TextEncoder();

function valuesOf({ bytes }: RecordBatch): string {
  const reader = new RecordReader(bytes);
  const values: string[] = [];
  while (reader.next()) values.push(new TextDecoder().decode(reader.payload()));
  return values.join(" ");
}

function packedOf(values: readonly string[]): RecordBatch {
  const records = new RecordBatchBuilder();
  for (const value of values) records.add(encoder.encode(value));
  return records;
}

/**
 * A node whose writer takes appends at once, and answers when the test says. Partitions called `far` are led by node 2, and
 * those called `slow` have a store that must be waited for.
 */
function setUp() {
  const clock = new SimClock();
  /** What this node's writer took, or the other node. */
  const appended: string[] = [];
  const callers: AppendWaiter[] = [];
  const timeouts: number[] = [];
  /** Answers what had to wait. */
  const late: (() => void)[] = [];
  const take = (partition: string, batch: RecordBatch) => {
    appended.push(`${partition}: ${valuesOf(batch)}`);
    if (partition.startsWith("broken")) throw new Error("a bug");
  };
  const partitions = new Map<string, { numbers: number[]; info: PartitionInfo }>();
  const partitionOf = (name: string) => {
    const known = partitions.get(name);
    if (known !== undefined) return known;
    const leader = name.startsWith("far") ? 2 : 1;
    const made = {
      numbers: [1],
      info: { name, segments: [], topic: { settings: {} } } as unknown as PartitionInfo,
    };
    const segment = { number: 1, baseOffset: 100, leader, replicas: [leader], count: null };
    made.info.segments.push(segment as unknown as SegmentInfo);
    partitions.set(name, made);
    return made;
  };
  const writerOf = (name: string) => ({
    hasLease: true,
    mustWaitForStore: name.startsWith("slow"),
    appendFor(caller: AppendWaiter, batch: RecordBatch) {
      take(name, batch);
      callers.push(caller);
    },
    append(batch: RecordBatch): Promise<number> {
      return new Promise((resolve) => late.push(() => resolve((take(name, batch), 5))));
    },
  });
  const metadata = {
    state: { partitions: { get: (name: string) => partitionOf(name).info } },
    changeOf: (_partition: string, ms: number) => sleep(clock, ms),
  };
  const led = (name: string) => {
    const { baseOffset, number } = partitionOf(name).info.segments.at(-1)!;
    return { baseOffset, number, writer: writerOf(name) };
  };
  const call = (
    _node: number,
    _method: number,
    body: Uint8Array,
    options: { timeoutMs: number },
  ) => {
    const { batch, partition, segment } = decodeField(APPEND.request, body);
    timeouts.push(options.timeoutMs);
    take(`${partition}/${segment}`, batch);
    return Promise.resolve(encodeField(APPEND.reply, [70]));
  };
  const routes = new Routes({
    ...{ nodeId: 1, clock, segments: { led } },
    ...{ metadata: metadata as unknown as Metadata, peers: { call } },
  } as unknown as RoutesParts);
  const appends = new Appends(routes);
  const told: string[] = [];
  const append = (partition: string, ...values: string[]) =>
    appends.append(partition, {
      packed: values.length === 2 ? packedOf(values) : null,
      lengthBytes: values.join().length,
      addTo: (records) => values.forEach((value) => records.add(encoder.encode(value))),
      resolve: (firstOffset) => told.push(`${values[0]} ${firstOffset}`),
      reject: (error) => told.push(`${values[0]} ${(error as Error).message}`),
    });
  const openNext = (name: string) => {
    const { info } = partitionOf(name);
    info.segments.push({ ...info.segments.at(-1)!, number: 2, baseOffset: 200 });
  };
  return { append, appended, appends, callers, clock, late, openNext, told };
}

Deno.test("Appends.append() joins what comes within one turn, for each partition", async () => {
  const { append, appended, callers, told } = setUp();
  // As connections do: all of them continue after the same wait.
  const turn = Promise.resolve();
  await Promise.all([
    turn.then(() => append("t", "a")),
    turn.then(() => append("u", "b")),
    turn.then(() => append("t", "c", "d")),
    turn.then(() => append("t", "e")),
  ]);
  await undefined;
  assert.deepEqual(appended, ["t: a c d e", "u: b"]);
  callers.forEach((caller) => caller.resolve(7));
  assert.deepEqual(told, [], "the writer is in the middle of its work");
  await undefined;
  assert.deepEqual(told, ["a 107", "c 108", "e 110", "b 107"]);
});

Deno.test("Appends.append() appends long values alone, and begins another group when one is long", async () => {
  const { append, appended } = setUp();
  for (let i = 0; i < 40; i++) append("t", "x".repeat(16_000));
  append("t", "x".repeat(20_000));
  append("t", "last");
  await undefined;
  assert.deepEqual(appended.map((text) => text.split(" ").length - 1), [32, 9, 1]);
});

Deno.test("Appends.append() passes on the first answer of the writer, and no other", async () => {
  const { append, callers, clock, told } = setUp();
  append("t", "a");
  append("u", "b");
  await undefined;
  // As a writer without other replicas, whose disk is silent for long.
  callers[0]!.reject(new DiskFullError("full"));
  callers[0]!.resolve(0);
  callers[1]!.resolve(0);
  callers[1]!.reject(new SegmentClosedError("closed"));
  await clock.runFor(1000);
  assert.deepEqual(told, ["a full", "b 100"]);
});

Deno.test("Appends.append() appends for other partitions after an error that nobody expects", async () => {
  const { append, appended, callers, clock, told } = setUp();
  for (const partition of ["t", "broken", "u"]) append(partition, partition);
  await undefined;
  callers.forEach((caller) => caller.resolve(0));
  await clock.runFor(1);
  assert.deepEqual(appended, ["t: t", "broken: broken", "u: u"]);
  assert.deepEqual(told, ["broken a bug", "t 100", "u 100"]);
});

Deno.test("Appends.append() keeps values that must wait, though others are appended meanwhile", async () => {
  const { append, appended, callers, clock, late, told } = setUp();
  append("slow 1", "a");
  append("slow 2", "b");
  append("slow 1", "c", "d");
  append("t", "e");
  await undefined;
  callers[0]!.resolve(0);
  for (const answer of late) answer();
  await clock.runFor(1);
  assert.deepEqual(appended, ["t: e", "slow 1: a c d", "slow 2: b"]);
  assert.deepEqual(told, ["e 100", "a 105", "c 106", "b 105"]);
});

Deno.test("Appends.append() gives the next segment all that a closed one has refused", async () => {
  const { append, appended, callers, clock, late, openNext, told } = setUp();
  append("t", "a", "b");
  append("t", "c");
  await undefined;
  append("u", "others");
  append("v", "lone", "values");
  await undefined;
  openNext("t");
  callers[0]!.reject(new SegmentClosedError("closed"));
  await clock.runFor(1000);
  late[0]!();
  await clock.runFor(1000);
  assert.deepEqual(appended, ["t: a b c", "u: others", "v: lone values", "t: a b c"]);
  assert.deepEqual(told, ["a 205", "c 207"]);
});

Deno.test("Appends.append() sends what another node leads in one call for each partition", async () => {
  const { append, appended, clock, told } = setUp();
  append("far", "a", "b");
  append("far away", "c");
  append("far", "d");
  await clock.runFor(1);
  assert.deepEqual(appended, ["far/1: a b d", "far away/1: c"]);
  assert.deepEqual(told, ["a 70", "d 72", "c 70"]);
});

Deno.test("appendTo() waits once for a silent disk of this node, and not again", async () => {
  const clock = new SimClock();
  const segment = { number: 1, baseOffset: 0, leader: 1, replicas: [1], count: null };
  const append = async () => {
    await sleep(clock, 10_000);
    throw new NotLeaderError("this node's disk wrote nothing");
  };
  const routes = new Routes({
    ...{ nodeId: 1, clock, peers: {} },
    segments: { led: () => ({ number: 1, writer: { hasLease: true, append } }) },
    metadata: {
      state: {
        partitions: new Map([["t", { name: "t", topic: { settings: {} }, segments: [segment] }]]),
      },
      changeOf: (_partition: string, ms: number) => sleep(clock, ms),
    },
  } as unknown as RoutesParts);
  const appended = appendTo(routes, "t", batchOf(new Uint8Array(1)));
  await clock.settle(assert.rejects(appended, UnavailableError));
  assert.ok(clock.nowMs() < 11_000, `${clock.nowMs()} ms`);
});
