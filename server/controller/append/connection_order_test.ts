import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { crc32cByTables, DiskFullError, RecordReader } from "../../../storage/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { SeededRandom, SimClock } from "../../../tests/sim/world/mod.ts";
import { producedBatch } from "../../../tests/helpers/records/mod.ts";
import {
  errorCodeOf,
  MemoryBudget,
  OutcomeUnknownError,
  SegmentClosedError,
} from "../../common/mod.ts";
import { DecompressionBudget } from "../../records/mod.ts";
import type { SegmentInfo } from "../../metadata/mod.ts";
import type { BatchesWaiter } from "../../replication/mod.ts";
import { Accumulator } from "./accumulator.ts";
import { ConnectionAppends } from "./connection_appends.ts";
import { APPEND_RPC } from "./forward.ts";
import type { Routes } from "../routing/routes.ts";
import { Flow } from "../../replication/mod.ts";
import { testFlowControl } from "../../../tests/helpers/flow_control.ts";

const CONNECTIONS = 3;
const BATCHES = 30;

/**
 * A batch that is identified by its message count: batch `n` of connection `c` has
 * `n * CONNECTIONS + c`.
 */
interface Sent {
  readonly name: number;
  readonly sentMs: number;
  respondedMs: number;
  result: unknown;
}

/** A leader that appends all batches or none, and whose responses may be lost. */
class Leader {
  /** The ids of the appended batches. */
  readonly log: number[] = [];
  readonly #random: SeededRandom;
  readonly #clock: SimClock;

  constructor(random: SeededRandom, clock: SimClock) {
    this.#random = random;
    this.#clock = clock;
  }

  async append(body: Uint8Array): Promise<Uint8Array> {
    await sleep(this.#clock, this.#random.between(0, 5));
    const names: number[] = [];
    const reader = new RecordReader(APPEND_RPC.append.request.decode(body).batch.bytes);
    while (reader.next()) names.push(reader.positions);
    const fate = this.#random.below(10);
    if (fate < 2) return APPEND_RPC.append.response.encode(null) as Uint8Array;
    if (fate !== 9) this.log.push(...names);
    await sleep(this.#clock, this.#random.between(0, 5));
    if (fate > 7) throw new Error("the connection ended");
    return APPEND_RPC.append.response.encode(
      names.map((name) => this.log.indexOf(name)),
    ) as Uint8Array;
  }
}

async function run(seed: number): Promise<{ log: readonly number[]; sent: readonly Sent[][] }> {
  const random = new SeededRandom(seed);
  const clock = new SimClock();
  const leader = new Leader(random, clock);
  const callLeader = async (
    _partition: string,
    attempt: (segment: SegmentInfo, timeoutMs: number) => Promise<unknown>,
  ) => {
    for (let number = 1;; number++) {
      const done = await attempt({ leader: 2, number } as SegmentInfo, 100);
      if (done !== null) return done;
    }
  };
  const routes = fake<Routes>({
    clock,
    memory: new MemoryBudget(clock),
    callLeader,
    nodeId: 1,
    partitionNow: () => undefined,
    segments: { leaderSegment: () => undefined },
    peers: { call: (_node: number, _method: number, body: Uint8Array) => leader.append(body) },
  });
  const accumulator = new Accumulator({
    crc32c: crc32cByTables,
    routes,
    flowControl: testFlowControl(),
  });
  const connection = async (c: number): Promise<Sent[]> => {
    const appends = new ConnectionAppends({ accumulator, routes });
    const answered: Promise<Sent>[] = [];
    for (let n = 1; n <= BATCHES; n++) {
      const name = n * CONNECTIONS + c;
      const batch = producedBatch({ values: Array.from({ length: name }, () => "") });
      const sentMs = clock.nowMs();
      const note = (result: unknown) => ({ name, sentMs, respondedMs: clock.nowMs(), result });
      answered.push(appends.append("t", batch).then(note, note));
      batch.fill(0); // the session reuses the buffer for its next read
      if (random.chance(0.5)) await sleep(clock, random.between(0, 10));
    }
    return await Promise.all(answered);
  };
  const all = Array.from({ length: CONNECTIONS }, (_, c) => connection(c));
  return { sent: await clock.settle(Promise.all(all)), log: leader.log };
}

Deno.test("ConnectionAppends preserves each connection's order, for any outcome of merged batches", async () => {
  for (let seed = 0; seed < 40; seed++) {
    const { log, sent } = await run(seed);
    for (const own of sent) {
      const names = new Set(own.map(({ name }) => name));
      const appended = log.filter((name) => names.has(name));
      assert.deepEqual(appended, appended.toSorted((a, b) => a - b), `seed ${seed}`);
      for (const { result, respondedMs, name } of own) {
        if (typeof result === "number") assert.equal(log[result], name, `seed ${seed}`);
        if (log.includes(name)) continue;
        // The client retries this batch. Later batches that it had already sent must not overtake
        // the retry.
        const behind = own.find((one) =>
          one.name > name && one.sentMs < respondedMs && log.includes(one.name)
        );
        assert.equal(behind, undefined, `seed ${seed}: ${name} was given up`);
      }
    }
  }
});

/** A local open segment. The test controls when its appends complete. */
class OwnSegment {
  readonly number: number;
  readonly count = null;
  /** Appends that used the callback interface. */
  direct = 0;
  hasPutLimit = false;
  readonly writer = {
    hasLease: true,
    log: { endOffset: 0 },
    rollbacks: 0,
    applyPutLimit: () => {
      this.hasPutLimit = true;
    },
  };
  /** The waiters of those appends. */
  readonly callers: BatchesWaiter[] = [];
  readonly appends: ({ names: number[] } & PromiseWithResolvers<number[]>)[] = [];
  isClosed = false;
  isLedLocally = true;

  constructor(number: number) {
    this.number = number;
  }

  readonly batches = {
    append: ({ bytes }: { bytes: Uint8Array }) => {
      const names: number[] = [];
      for (const reader = new RecordReader(bytes); reader.next();) names.push(reader.positions);
      this.appends.push({ names, ...Promise.withResolvers<number[]>() });
      this.writer.log.endOffset += names.length;
      return this.appends.at(-1)!.promise;
    },
    maybeAppendFor: (caller: BatchesWaiter, records: { bytes: Uint8Array }) => {
      if (this.isClosed) return false;
      this.direct++;
      this.callers.push(caller);
      this.batches.append(records).then((results) => {
        caller.results = results;
        caller.resolve(0);
      }, (error) => caller.reject(error));
      return true;
    },
  };
}

/** A node that leads all partitions. Appends of any size are pipelined. */
function ownLeader() {
  const clock = new SimClock();
  const segments = [new OwnSegment(1)];
  const partitions: Record<string, object> = {};
  const callLeader = (
    _partition: string,
    attempt: (segment: SegmentInfo, timeoutMs: number) => Promise<unknown>,
  ): Promise<unknown> =>
    attempt({ leader: 1, number: segments.length } as SegmentInfo, 100).catch((error) => {
      if (!(error instanceof SegmentClosedError)) throw error;
    }).then((done) => done ?? sleep(clock, 1).then(() => callLeader(_partition, attempt)));
  const routes = fake<Routes>({
    clock,
    memory: new MemoryBudget(clock),
    callLeader,
    nodeId: 1,
    decompression: new DecompressionBudget(clock),
    partitionNow: (name: string) =>
      partitions[name] ??= { name, segments, topic: { settings: {} } },
    segments: {
      leaderSegment(name: string) {
        assert.notEqual(name, "broken", "a bug");
        return segments.findLast(({ isLedLocally }) => isLedLocally);
      },
    },
  });
  const accumulator = new Accumulator({
    crc32c: crc32cByTables,
    routes,
    flowControl: testFlowControl(),
  }, 0);
  const appends = new ConnectionAppends({ accumulator, routes });
  /** The responses to `put`. */
  const told: unknown[] = [];
  const put = (partition: string, ...lengths: number[]) =>
    accumulator.put(
      routes.partitionNow(partition)!,
      lengths.map((length) => new Uint8Array(length)),
      {
        flow: new Flow(),
        resolve: (offset) => told.push(offset),
        reject: (error) => told.push(errorCodeOf(error)),
      },
    );
  return { appends, clock, put, segments, told };
}

/** A connection that has sent batches 1 to 3 to the leader, in order. */
async function withThreeEarly() {
  const { appends, clock, segments } = ownLeader();
  const results: unknown[] = [];
  const send = async (name: number) => {
    const batch = producedBatch({ values: Array.from({ length: name }, () => "") });
    appends.append("t", batch).catch(errorCodeOf).then((result) => results.push(result));
    await clock.runFor(1);
  };
  for (const name of [1, 2, 3]) await send(name);
  assert.deepEqual(segments[0]!.appends.map(({ names }) => names), [[1], [2], [3]]);
  return { results, clock, segments, send };
}

Deno.test("ConnectionAppends retries pipelined appends in order if their segment rejects them", async () => {
  const { results, clock, segments, send } = await withThreeEarly();
  const [old] = segments;
  const next = new OwnSegment(2);
  old!.isClosed = true;
  segments.push(next);
  for (const { reject } of old!.appends.toReversed()) reject(new SegmentClosedError("sealed"));
  await send(4);
  for (let index = 0; index < 4; index++) {
    await clock.runFor(2);
    assert.deepEqual(next.appends.slice(index).map(({ names }) => names), [[index + 1]]);
    next.appends[index]!.resolve([10 * index]);
  }
  await clock.runFor(1);
  assert.deepEqual(results, [0, 10, 20, 30]);
  // Retries use the path with a timeout. Otherwise successive segments could reject them
  // indefinitely.
  assert.deepEqual([old!.direct, next.direct], [3, 1]);
});

Deno.test("ConnectionAppends reports an unknown outcome for appends pipelined behind an unknown outcome", async () => {
  const { results, clock, segments: [segment] } = await withThreeEarly();
  const [first, second] = segment!.appends;
  const error = new OutcomeUnknownError("too few confirmed it");
  second!.resolve([1]);
  await clock.runFor(1);
  assert.deepEqual(results, []);
  first!.reject(error);
  await clock.runFor(1);
  assert.deepEqual(results, Array(3).fill(errorCodeOf(error)));
});

Deno.test("ConnectionAppends pipelines no append while its predecessor waits for a leader", async () => {
  const { appends, clock, segments: [segment] } = ownLeader();
  segment!.isLedLocally = false;
  void appends.append("t", producedBatch({ values: [""] }));
  await clock.runFor(5);
  segment!.isLedLocally = true;
  void appends.append("t", producedBatch({ values: ["", ""] }));
  await clock.runFor(5);
  assert.deepEqual(segment!.appends.map(({ names }) => names), [[1]]);
});

Deno.test("ConnectionAppends appends nothing to a segment that metadata has replaced", async () => {
  const { clock, segments, send } = await withThreeEarly();
  for (const { resolve } of segments[0]!.appends) resolve([0]);
  await clock.runFor(1);
  segments.push(Object.assign(new OwnSegment(2), { isLedLocally: false }));
  await send(4);
  assert.equal(segments[0]!.appends.length, 3);
});

Deno.test("Accumulator.put() shares an append with Produce, and gets the offset of its first value", async () => {
  const { appends, clock, put, segments: [segment], told } = ownLeader();
  put("t", 1, 1, 20_000, 1);
  put("t", 1);
  const produced = appends.append("t", producedBatch({ values: ["a", "b", "c"] }));
  await clock.runFor(1);
  assert.deepEqual(segment!.appends.map(({ names }) => names), [[3, 2, 1, 2]]);
  segment!.appends[0]!.resolve([0, 3, 5, 6]);
  await clock.runFor(1);
  assert.deepEqual([await produced, told], [0, [3, 7]]);
});

Deno.test("Accumulator.put() keeps large values in one append, which is retried atomically on the next segment", async () => {
  const { appends, clock, put, segments, told } = ownLeader();
  const [old] = segments;
  const next = new OwnSegment(2);
  void appends.append("u", producedBatch({}));
  await clock.runFor(1);
  assert.equal(old!.hasPutLimit, false);
  put("t", 400_000, 400_000, 1);
  await clock.runFor(1);
  put("v", 5, 5); // reuses the encoder's buffer
  await clock.runFor(1);
  segments.push(next);
  old!.appends[1]!.reject(new SegmentClosedError("sealed"));
  await clock.runFor(1);
  assert.deepEqual(next.appends.map(({ names }) => names), [[1, 1, 1]]);
  next.appends[0]!.resolve([7, 8, 9]);
  await clock.runFor(1);
  assert.deepEqual([told, old!.hasPutLimit, next.hasPutLimit], [[7], true, true]);
});

Deno.test("PendingAppend forwards only the first outcome from its segment, asynchronously", async () => {
  const { clock, put, segments: [segment], told } = ownLeader();
  put("t", 1);
  put("u", 1);
  await clock.runFor(1);
  const [first, second] = segment!.callers;
  const full = new DiskFullError("full");
  second!.results = [5];
  first!.results = second!.results;
  first!.reject(full);
  first!.resolve(0);
  second!.resolve(0);
  second!.reject(new SegmentClosedError("closed"));
  assert.deepEqual(told, [], "the writer is in the middle of its work");
  await clock.runFor(10);
  assert.deepEqual([told, segment!.appends.length], [[errorCodeOf(full), 5], 2]);
});

Deno.test("Accumulator sends the appends of other partitions after an unexpected error", async () => {
  const { clock, put, segments: [segment], told } = ownLeader();
  for (const partition of ["t", "broken", "u"]) put(partition, 1);
  await clock.runFor(1);
  assert.deepEqual([told, segment!.appends.length], [["internal"], 2]);
});
