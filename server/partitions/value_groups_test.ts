import assert from "node:assert/strict";
import {
  type AppendWaiter,
  DiskFullError,
  type RecordBatch,
  RecordBatchBuilder,
  RecordReader,
} from "../../storage/mod.ts";
import { decodeField, encodeField, sleep } from "../../world/mod.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { MemoryBudget, SegmentClosedError } from "../common/mod.ts";
import type { Values } from "../messages/mod.ts";
import type { Metadata, PartitionInfo, SegmentInfo } from "../metadata/mod.ts";
import { ConnectionLostError, METHOD, type MethodHandler, OverloadedError } from "../rpc/mod.ts";
import { ANSWERS_AHEAD_MS } from "./forwarded_values.ts";
import { APPEND } from "./routing/messages.ts";
import { Routes, type RoutesParts } from "./routing/routes.ts";
import { ValueGroups } from "./value_groups.ts";

const encoder = new TextEncoder();

function valuesOf({ bytes }: RecordBatch): string {
  const reader = new RecordReader(bytes);
  const values: string[] = [];
  while (reader.next()) values.push(new TextDecoder().decode(reader.payload()));
  return values.join(" ");
}

/**
 * Two nodes whose writers take appends at once, and answer when the test says. Clients are at node 1. Partitions called `far`
 * are led by node 2, and those called `slow` have a store that must be waited for.
 */
function setUp() {
  const clock = new SimClock();
  /** What this node's writer took, or the other node. */
  const appended: string[] = [];
  const callers: AppendWaiter[] = [];
  /** How the next lists for node 2 fail, and how many there were. */
  const failures: Promise<never>[] = [];
  const lists = { count: 0 };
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
    baseOffset: partitionOf(name).info.segments.at(-1)!.baseOffset,
    mustWaitForStore: name.includes("slow"),
    appendFor(caller: AppendWaiter, values: Values) {
      const batch = new RecordBatchBuilder();
      values.addTo(batch);
      take(name, batch);
      callers.push(caller);
    },
    append(batch: RecordBatch): Promise<number> {
      return new Promise((resolve) => late.push(() => resolve((take(name, batch), 5))));
    },
  });
  const metadata = {
    state: {
      version: {},
      partitions: {
        get: (name: string) => name === "unknown" ? undefined : partitionOf(name).info,
      },
    },
    changeOf: (_partition: string, ms: number) => sleep(clock, ms),
  };
  const led = (name: string) => {
    const { baseOffset, number } = partitionOf(name).info.segments.at(-1)!;
    return { baseOffset, number, writer: writerOf(name) };
  };
  const caller = { nodeId: 1, nodeEpoch: "first" } as Parameters<MethodHandler>[1];
  const call = (_node: number, method: number, body: Uint8Array) => {
    if (method === METHOD.appendValues) {
      lists.count++;
      const reply = failures.shift() ?? far.forwarded.handlers.appendValues(body, caller);
      body.fill(0);
      return reply;
    }
    const { batch, partition, segment } = decodeField(APPEND.request, body);
    take(`${partition}/${segment}`, batch);
    return Promise.resolve(encodeField(APPEND.reply, [70]));
  };
  const send = (_node: number, _method: number, body: Uint8Array) =>
    appends.forwarded.handlers.valuesAppended(body, caller);
  const [appends, far] = [1, 2].map((nodeId) =>
    new ValueGroups(
      new Routes({
        ...{ nodeId, nodeEpoch: "first", clock, segments: { led } },
        memory: new MemoryBudget(clock),
        metadata: metadata as unknown as Metadata,
        peers: { call, send, isConnected: () => true },
      } as unknown as RoutesParts),
    )
  ) as [ValueGroups, ValueGroups];
  const told: string[] = [];
  const append = (partition: string, ...values: string[]) =>
    appends.append(partition, {
      index: 0,
      count: values.length,
      lengthBytes: values.join().length,
      addTo: (sink) => values.forEach((value) => sink.add(encoder.encode(value), 0, value.length)),
      resolve: (firstOffset) => told.push(`${values[0]} ${firstOffset}`),
      reject: (error) => told.push(`${values[0]} ${(error as Error).message}`),
    });
  const openNext = (name: string) => {
    const { info } = partitionOf(name);
    info.segments.push({ ...info.segments.at(-1)!, number: 2, baseOffset: 200 });
    metadata.state.version = {};
  };
  return { append, appended, caller, callers, clock, failures, late, lists, openNext, told };
}

Deno.test("ValueGroups.append() joins what comes within one turn, for each partition", async () => {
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

Deno.test("ValueGroups.append() appends long values alone, and begins another group when one is long", async () => {
  const { append, appended } = setUp();
  for (let i = 0; i < 40; i++) append("t", "x".repeat(16_000));
  append("t", "x".repeat(20_000));
  append("t", "last");
  await undefined;
  assert.deepEqual(appended.map((text) => text.split(" ").length - 1), [32, 9, 1]);
});

Deno.test("ValueGroups.append() passes on the first answer of the writer, and no other", async () => {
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

Deno.test("ValueGroups.append() appends for other partitions after an error that nobody expects", async () => {
  const { append, appended, callers, clock, told } = setUp();
  for (const partition of ["t", "broken", "u"]) append(partition, partition);
  await undefined;
  callers.forEach((caller) => caller.resolve(0));
  await clock.runFor(1);
  assert.deepEqual(appended, ["t: t", "broken: broken", "u: u"]);
  assert.deepEqual(told, ["broken a bug", "t 100", "u 100"]);
});

Deno.test("ValueGroups.append() keeps values that must wait, though others are appended meanwhile", async () => {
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

Deno.test("ValueGroups.append() gives the next segment all that a closed one has refused", async () => {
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

Deno.test("ValueGroups.append() follows metadata, also if that changes within the turn", async () => {
  const { append, callers, clock, openNext, told } = setUp();
  assert.equal(append("unknown", "a"), false);
  append("t", "a");
  await undefined;
  append("t", "b");
  openNext("t");
  await undefined;
  callers.forEach((caller) => caller.resolve(0));
  await clock.runFor(1);
  assert.deepEqual(told, ["a 100", "b 200"]);
});

Deno.test("ValueGroups.append() sends all that another node leads in one call", async () => {
  const { append, appended, callers, clock, late, lists, told } = setUp();
  append("far", "a", "b");
  append("far away", "c");
  append("far slow", "d");
  append("far full", "e");
  append("far", "f");
  await clock.runFor(1);
  callers[2]!.reject(new DiskFullError("full"));
  callers[1]!.resolve(5);
  callers[1]!.reject(new SegmentClosedError("only the first answer counts"));
  callers[0]!.resolve(7);
  late[0]!();
  await clock.runFor(1);
  assert.equal(lists.count, 1);
  assert.deepEqual(appended, ["far: a b f", "far away: c", "far full: e", "far slow: d"]);
  assert.deepEqual(told, ["e disk full: full", "c 105", "a 107", "f 109", "d 105"]);
});

Deno.test("ValueGroups.append() lets nobody wait for another partition of the same call", async () => {
  const { append, callers, clock, told } = setUp();
  for (const value of ["a", "b", "c"]) append(`far ${value}`, value);
  await clock.runFor(1);
  for (const [index, expected] of [[2, ["c 100"]], [0, ["c 100", "a 100"]]] as const) {
    callers[index]!.resolve(0);
    await clock.runFor(ANSWERS_AHEAD_MS + 1);
    assert.deepEqual(told, expected);
  }
  callers[1]!.resolve(0);
  await clock.runFor(1);
  assert.deepEqual(told, ["c 100", "a 100", "b 100"]);
});

Deno.test("ValueGroups.append() takes no answer that is meant for an earlier process", async () => {
  const { append, caller, callers, clock, told } = setUp();
  caller.nodeEpoch = "earlier";
  for (const value of ["a", "b"]) append(`far ${value}`, value);
  await clock.runFor(1);
  callers[0]!.resolve(0);
  await clock.runFor(1000);
  assert.deepEqual(told, []);
});

Deno.test("ValueGroups.append() sends values again only if the other node has certainly done nothing", async () => {
  const { append, appended, callers, clock, failures, told } = setUp();
  const errors = [new OverloadedError("busy"), new ConnectionLostError("lost")];
  for (const [index, error] of errors.entries()) {
    failures.push(sleep(clock, 1).then(() => Promise.reject(error)));
    append("far", `${index}`);
    await clock.runFor(1000);
  }
  append("far", "2");
  await clock.runFor(1);
  callers[0]!.reject(new SegmentClosedError("closed"));
  await clock.runFor(1000);
  assert.deepEqual(appended, ["far/1: 0", "far: 2", "far/1: 2"]);
  assert.deepEqual([told[0], told[2]], ["0 70", "2 70"]);
  assert.match(told[1]!, /may or may not have been done/);
});
