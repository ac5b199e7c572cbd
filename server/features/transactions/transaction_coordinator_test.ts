import assert from "node:assert/strict";
import { partValue } from "../../../tests/helpers/metric_value.ts";
import { fake } from "../../../tests/helpers/fake.ts";
import { DiskFullError } from "../../../storage/mod.ts";
import { silentJobs } from "../../../tests/helpers/silent_jobs.ts";
import { type KeyedMessage, keyedMessagesOf } from "../../../tests/helpers/keyed_messages.ts";
import { noStorageQuotas } from "../../../tests/helpers/no_storage_quotas.ts";
import { SeededRandom, SimClock } from "../../../tests/sim/world/mod.ts";
import { MEMORY_SCRATCH, type ScratchFile, silentLogger, sleep } from "../../../world/mod.ts";
import {
  ConcurrentTransactionsError,
  InvalidTimeoutError,
  InvalidTransactionStateError,
  LimitExceededError,
  NotLeaderError,
  OffsetMismatchError,
  OutcomeUnknownError,
  ProducerFencedError,
  type TransactionEnd,
  UnavailableError,
  UnstableOffsetCommitError,
} from "../../common/mod.ts";
import type { KeyedMessages } from "../../records/mod.ts";
import { type CommittedOffsets, decodeOffsetRecord, OffsetTable } from "../groups/offsets/mod.ts";
import { GroupCoordinator, NON_MEMBER } from "../groups/mod.ts";
import { MetadataState } from "../../metadata/mod.ts";
import type { Routes } from "../../controller/mod.ts";
import type { Producer } from "./transaction_api.ts";
import { TransactionCoordinator } from "./transaction_coordinator.ts";
import { visited } from "../../../tests/helpers/visited.ts";

const TIMEOUT_MS = 60_000;
const DAY_MS = 24 * 3600 * 1000;
/** The limit on open transactions per partition. */
const OPEN_MAX = 30;
const PARTITION = { name: "t", topicEpoch: 1 };

/**
 * A test harness with a restartable coordinator, its log, and partitions that record their markers.
 */
class World {
  readonly clock = new SimClock();
  /** The committed appends. */
  readonly appends: KeyedMessage[][] = [];
  readonly ends: TransactionEnd[] = [];
  /** An append is committed when this resolves. */
  committing: Promise<void> = Promise.resolve();
  /**
   * The error with which appends fail immediately. An append with an unknown outcome is still
   * committed.
   */
  failure: Error | null = null;
  arePartitionsAway = false;
  /** Whether another node has become coordinator without this one noticing. */
  isReplaced = false;
  groups!: GroupCoordinator;
  coordinator!: TransactionCoordinator;
  table!: OffsetTable;
  /** Number of upcoming reads of a temporary file that return zeroes. */
  corruptReads = 0;
  readonly #memoryBytesMax: number;
  readonly #log = { endOffset: 0 };
  #lastAppend: Promise<unknown> = Promise.resolve();
  #producers = 0n;

  constructor({ memoryBytesMax = 1_000_000 } = {}) {
    this.#memoryBytesMax = memoryBytesMax;
    this.restart();
  }

  /** Starts a new coordinator on the same log. */
  restart(): void {
    this.coordinator?.stop();
    this.groups?.stop();
    const { clock } = this;
    const writer = {
      log: this.#log,
      hasLease: true,
      mustWait: () => null,
      allCommitted: async () => {
        await this.#lastAppend;
      },
      confirmHighWatermark: () => Promise.resolve(!this.isReplaced),
    };
    const led = {
      number: 1,
      baseOffset: 0,
      highWatermark: 0,
      writer,
      appendKeyedMessages: async (batch: KeyedMessages): Promise<void> => {
        await this.#append(batch);
        led.highWatermark += batch.count;
      },
    };
    const partitionNow = (name: string) => (
      { ...PARTITION, name, index: 0, topic: {}, segments: [{ number: 1, leader: 1, count: null }] }
    );
    const routes = fake<Routes>({
      nodeId: 1,
      partitionNow,
      mustFindPartition: (name: string) => Promise.resolve(partitionNow(name)),
      topicIds: { of: () => "" },
      segments: {
        leaderSegment: () => led,
      },
    });
    const newFile = (): ScratchFile => {
      const file = MEMORY_SCRATCH.newFile();
      return { ...file, read: (...range) => this.corruptReads-- > 0 || file.read(...range) };
    };
    const table = new OffsetTable({
      idBytesMax: this.#memoryBytesMax,
      chunkBytes: 1024,
      scratch: { hashSeed: 0, newFile },
    });
    this.table = table;
    const committedOffsets = fake<CommittedOffsets>({
      table,
      refresh: () => {
        this.#readInto(table);
        return Promise.resolve();
      },
      fetchOffsets: (group: string) => {
        const place = this.#readInto(table).offsetOf(PARTITION, group);
        return Promise.resolve(new Map(place === undefined ? [] : [["t", place]]));
      },
    });
    const parts = {
      clock,
      committedOffsets,
      routes,
      logger: silentLogger,
      storageQuotas: noStorageQuotas(clock),
    };
    const state = new MetadataState();
    this.groups = new GroupCoordinator({
      ...parts,
      random: new SeededRandom("1"),
      lagProbe: { hasLag: () => false },
      initialDelayMs: () => 0,
      retentionMs: () => 7 * DAY_MS,
      isUsable: () => true,
      isolation: { fallbackCoordinator: null },
      takeovers: { awaitNewLeader: () => Promise.resolve() },
      ensureOffsetsTopic: () => Promise.resolve(),
      forward: () => assert.fail("nothing is forwarded"),
      metadata: { state, topicsVersion: 1 },
    });
    const end = (end: TransactionEnd) => {
      if (this.arePartitionsAway) return Promise.reject(new UnavailableError("no leader"));
      this.ends.push(end);
      return Promise.resolve();
    };
    this.coordinator = new TransactionCoordinator({
      jobs: silentJobs(clock),
      ...parts,
      groups: this.groups,
      partitions: { end },
      producerIds: { newProducerId: () => ++this.#producers, isOwnProducerId: () => true },
      timeoutMsMax: () => TIMEOUT_MS,
      idExpiryMs: () => 7 * DAY_MS,

      openTransactionsMax: OPEN_MAX,
    });
    this.coordinator.check();
  }

  #append(batch: KeyedMessages): Promise<unknown> {
    if (this.failure instanceof DiskFullError) return Promise.reject(this.failure);
    const entries = keyedMessagesOf(batch, this.#log.endOffset);
    this.#log.endOffset += entries.length;
    this.#lastAppend = Promise.all([this.#lastAppend, this.committing])
      .then(() => this.appends.push(entries));
    return this.failure === null ? this.#lastAppend : Promise.reject(this.failure);
  }

  /** Truncates the log to its committed records, and accepts appends again. */
  takeBack(): void {
    this.#log.endOffset = this.appends.flat().length;
    this.committing = Promise.resolve();
    this.#lastAppend = this.committing;
  }

  #readInto(table: OffsetTable): OffsetTable {
    if (table.hasFailed) table.clear();
    for (const entry of this.appends.flat().slice(table.end)) {
      table.apply(decodeOffsetRecord(entry), entry.offset);
    }
    return table;
  }

  /** Blocks appends until the returned function is called. */
  hold(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.committing = promise;
    return resolve;
  }

  /** Advances the clock. Returns whether the promise has settled. */
  async pass(ms: number, promise?: Promise<unknown>): Promise<boolean> {
    let isSettled = false;
    promise?.catch(() => {}).then(() => isSettled = true);
    await this.clock.settle(sleep(this.clock, ms), { maxMs: ms + 1 });
    return isSettled;
  }

  init(name = "id", owner = "ann"): Promise<Producer> {
    return this.clock.settle(this.coordinator.init(name, { timeoutMs: TIMEOUT_MS, owner }));
  }

  join({ epoch: producerEpoch, ...producer }: Producer, partition = "t"): Promise<bigint> {
    const join = { ...producer, producerEpoch, partition, topicEpoch: 1, mayAdd: true };
    return this.coordinator.join(join);
  }

  /** Creates ids until one is rejected, and returns their number. */
  async fill(prefix: string): Promise<number> {
    let count = 0;
    await assert.rejects(async () => {
      for (; count < 1000; count++) await this.init(`${prefix}${count}`);
    }, LimitExceededError);
    return count;
  }

  /** Returns a producer with an open transaction in one partition. */
  async open(name = "id", owner = "ann"): Promise<Producer> {
    const producer = await this.init(name, owner);
    await this.clock.settle(this.join(producer));
    return producer;
  }

  addOffset(producer: Producer, offset: number, condition = {}): Promise<unknown> {
    const offsets = [{ partition: "t", offset, leaderEpoch: -1, metadata: "", ...condition }];
    return this.coordinator.addOffsets(producer, { groupId: "g", member: null, offsets });
  }

  /** Commits outside a transaction, with one record for each of `offsets`. */
  commit(offsets: number | number[], fields = {}, caller = ""): Promise<unknown> {
    const all = [offsets].flat().map((offset) => (
      { partition: "t", offset, leaderEpoch: -1, metadata: "", ...fields }
    ));
    return this.groups.commit("g", NON_MEMBER, all, caller);
  }

  /** Returns whether the commit was appended. */
  async isWritten(...commit: Parameters<World["commit"]>): Promise<boolean> {
    const before = this.appends.length;
    await this.clock.settle(this.commit(...commit));
    return this.appends.length > before;
  }

  end(producer: Producer, isCommit = true): Promise<Producer> {
    return this.clock.settle(this.coordinator.end(producer, { isCommit }));
  }

  get position(): number | undefined {
    return this.#readInto(new OffsetTable()).offsetOf(PARTITION, "g")?.offset;
  }

  async stateOf(name = "id"): Promise<string | undefined> {
    return (await this.clock.settle(this.coordinator.describe(name)))?.state;
  }

  async names(): Promise<string[]> {
    const all = await this.clock.settle(visited(this.coordinator));
    return all.map(({ transactionalId }) => transactionalId).sort();
  }
}

Deno.test("TransactionCoordinator doesn't expose a decision before it is committed", async () => {
  const world = new World();
  const producer = await world.open();
  const goOn = world.hold();
  const ended = world.coordinator.end(producer, { isCommit: true });
  await world.pass(10);
  const repeated = world.coordinator.end(producer, { isCommit: true });
  assert.equal(await world.pass(100, Promise.race([ended, repeated])), false);
  assert.deepEqual([world.ends, await world.stateOf()], [[], "open"]);
  goOn();
  assert.deepEqual(await world.clock.settle(repeated), await ended);
  assert.deepEqual([world.ends.length, await world.stateOf()], [1, "committed"]);
});

Deno.test("TransactionCoordinator serves no request after an unknown outcome until it has reloaded", async () => {
  const world = new World();
  const producer = await world.open();
  const goOn = world.hold();
  world.failure = new OutcomeUnknownError("no majority");
  await assert.rejects(world.end(producer), OutcomeUnknownError);
  world.failure = null;
  const aborted = world.coordinator.end(producer, { isCommit: false });
  assert.equal(await world.pass(100, aborted), false);
  goOn();
  await assert.rejects(world.clock.settle(aborted), /has already committed its transaction/);
  assert.deepEqual(world.ends.map(({ isCommit }) => isCommit), [true]);
});

Deno.test("TransactionCoordinator keeps a transaction open if a full disk rejects its decision", async () => {
  const world = new World();
  const producer = await world.open();
  world.failure = new DiskFullError("full");
  await assert.rejects(world.end(producer), DiskFullError);
  assert.deepEqual([world.ends, await world.stateOf()], [[], "open"]);
  world.failure = null;
  await world.end(producer, false);
  assert.equal(await world.stateOf(), "aborted");
});

Deno.test("TransactionCoordinator batches the requests of one turn into one append", async () => {
  const world = new World();
  const producers = [await world.init("a"), await world.init("b")];
  const joins = producers.flatMap((each) => ["t", "t/1"].map((name) => world.join(each, name)));
  const [a, alsoA, b] = await world.clock.settle(Promise.all(joins));
  assert.ok(a === alsoA && a !== b);
  assert.deepEqual(world.appends.map(({ length }) => length), [1, 1, 2]);
});

Deno.test("TransactionCoordinator completes its predecessor's decided transactions on its own", async () => {
  const world = new World();
  world.arePartitionsAway = true;
  const next = await world.end(await world.open());
  await assert.rejects(world.clock.settle(world.join(next)), ConcurrentTransactionsError);
  world.restart();
  await world.pass(5000);
  world.arePartitionsAway = false;
  await world.pass(5000);
  assert.deepEqual(world.ends.map(({ isCommit }) => isCommit), [true]);
  // The completion is now in the log.
  world.restart();
  await world.pass(5000);
  assert.equal(world.ends.length, 1);
});

Deno.test("TransactionCoordinator aborts a timed-out transaction, but not the next one", async () => {
  const world = new World();
  const first = await world.open();
  await world.pass(TIMEOUT_MS - 1000);
  const second = await world.end(first);
  await world.clock.settle(world.join(second));
  await world.pass(TIMEOUT_MS - 1000);
  await world.clock.settle(world.join(second, "t/1"));
  assert.equal(await world.stateOf(), "open");
  await world.pass(3000);
  assert.equal(await world.stateOf(), "aborted");
  await assert.rejects(world.end(second), ProducerFencedError);
  await assert.rejects(
    world.coordinator.init("id", { timeoutMs: TIMEOUT_MS + 1 }),
    InvalidTimeoutError,
  );
});

Deno.test("TransactionCoordinator reports an offset as pending from its append until the decision is committed", async () => {
  const world = new World();
  const producer = await world.init();
  const pending = () => world.clock.settle(world.coordinator.pendingOf("g"));
  let goOn = world.hold();
  const added = world.addOffset(producer, 100);
  await world.pass(10);
  assert.deepEqual(await pending(), ["t"]);
  goOn();
  await world.clock.settle(Promise.all([added, world.join(producer)]));
  world.arePartitionsAway = true;
  world.restart();
  goOn = world.hold();
  const ended = world.coordinator.end(producer, { isCommit: true });
  await world.pass(10);
  assert.deepEqual([await pending(), world.position], [["t"], undefined]);
  goOn();
  await world.clock.settle(ended);
  assert.deepEqual([await pending(), world.position], [[], 100]);
  assert.equal(world.appends.at(-1)!.length, 2, "the decision and its offset are one append");
});

Deno.test("TransactionCoordinator applies the last stored offset, and never an aborted one", async () => {
  const world = new World();
  const commit = (offset: number) =>
    world.groups.commit("g", NON_MEMBER, [{
      partition: "t",
      offset,
      leaderEpoch: -1,
      metadata: "",
    }]);
  const [a, b, c] = [await world.init("a"), await world.init("b"), await world.init("c")];
  await world.clock.settle(world.addOffset(a, 10));
  await world.clock.settle(commit(20));
  await world.clock.settle(world.addOffset(b, 30));
  await world.clock.settle(world.addOffset(c, 40));
  await world.end(a);
  assert.equal(world.position, 20);
  await world.end(c, false);
  await world.end(b);
  assert.equal(world.position, 30);
});

Deno.test("TransactionCoordinator never appends an offset that a later commit has superseded", async () => {
  const commit = (world: World) =>
    world.groups.commit("g", NON_MEMBER, [{
      partition: "t",
      offset: 30,
      leaderEpoch: -1,
      metadata: "",
    }]);
  const cases: Record<string, (world: World, a: Producer, b: Producer) => Promise<number>> = {
    "a commit that is still on its way": async (world, a) => {
      const release = world.hold();
      const both = [commit(world)] as Promise<unknown>[];
      await world.clock.runFor(1);
      both.push(world.coordinator.end(a, { isCommit: true }));
      await world.clock.runFor(1);
      release();
      return await world.clock.settle(Promise.all(both)).then(() => 30);
    },
    "a commit that the last coordinator has stored": async (world, a) => {
      await world.clock.settle(commit(world));
      world.restart();
      return await world.end(a).then(() => 30);
    },
    "a commit that is refused at once": async (world, a) => {
      world.failure = new DiskFullError("full");
      await assert.rejects(world.clock.settle(commit(world)));
      world.failure = null;
      return await world.end(a).then(() => 10);
    },
    "a commit that the log takes back": async (world, a) => {
      world.committing = sleep(world.clock, 1).then(() =>
        Promise.reject(new DiskFullError("full"))
      );
      await assert.rejects(world.clock.settle(commit(world)));
      world.takeBack();
      return await world.end(a).then(() => 10);
    },
    "a later transaction in the same append": async (world, a, b) => {
      const ends = [b, a].map((each) => world.coordinator.end(each, { isCommit: true }));
      return await world.clock.settle(Promise.all(ends)).then(() => 20);
    },
    "an earlier transaction that ends first, at the last coordinator": async (world, a, b) => {
      await world.end(a);
      world.restart();
      return await world.end(b).then(() => 20);
    },
  };
  for (const [name, play] of Object.entries(cases)) {
    const world = new World();
    const [a, b] = [await world.init("a"), await world.init("b")];
    await world.clock.settle(world.addOffset(a, 10));
    await world.clock.settle(world.addOffset(b, 20));
    const expected = await play(world, a, b);
    assert.equal(world.position, expected, name);
  }
});

Deno.test("TransactionCoordinator lets only one conditional commit from the same offset succeed", async () => {
  const world = new World();
  const [a, b] = [await world.init("a"), await world.init("b")];
  const both = [a, b].map((each) => world.addOffset(each, 10, { from: null }));
  const [first, second] = await world.clock.settle(Promise.allSettled(both));
  assert.equal(first!.status, "fulfilled");
  assert.ok(second!.status === "rejected" && second!.reason instanceof UnstableOffsetCommitError);
  await world.end(a);
  await assert.rejects(
    world.clock.settle(world.addOffset(b, 10, { from: null })),
    OffsetMismatchError,
  );
  await world.clock.settle(world.addOffset(await world.end(b, false), 20, { from: 10 }));
});

Deno.test("TransactionCoordinator rejects offsets from an unknown group member", async () => {
  const world = new World();
  const offsets = [{ partition: "t", offset: 1, leaderEpoch: -1, metadata: "" }];
  const member = { generation: 3, memberId: "gone", instanceId: null };
  const added = world.coordinator.addOffsets(await world.init(), { groupId: "g", member, offsets });
  await assert.rejects(world.clock.settle(added), { problem: "illegalGeneration" });
  assert.equal(await world.stateOf(), "empty");
});

Deno.test("TransactionCoordinator requires AddOffsetsToTxn in each transaction of the old protocol", async () => {
  const world = new World();
  const producer = await world.open();
  const request = { groupId: "g", member: null, offsets: [] };
  const addOffsets = () => world.clock.settle(world.coordinator.addOffsets(producer, request));
  const commitOffsets = () => {
    const offsets = [{ partition: "t", offset: 1, leaderEpoch: -1, metadata: "" }];
    const old = { ...request, offsets, isOldProtocol: true };
    return world.clock.settle(world.coordinator.addOffsets(producer, old));
  };
  await addOffsets();
  assert.deepEqual(await commitOffsets(), [null]);
  await world.clock.settle(
    world.coordinator.end(producer, { isCommit: false, isOldProtocol: true }),
  );
  await world.clock.settle(world.coordinator.addPartitions(producer, ["t"]));
  await assert.rejects(commitOffsets(), InvalidTransactionStateError);
  await addOffsets();
  world.restart();
  assert.deepEqual(await commitOffsets(), [null], "a failover between the two requests");
});

Deno.test("A stale TransactionCoordinator serves no request from memory", async () => {
  const world = new World();
  const producer = await world.open();
  const end = () => world.coordinator.end(producer, { isCommit: true, isOldProtocol: true });
  await world.clock.settle(end());
  world.isReplaced = true;
  await assert.rejects(world.clock.settle(end()), NotLeaderError);
  await assert.rejects(world.end({ ...producer, epoch: 1 }), NotLeaderError);
  await assert.rejects(world.clock.settle(world.coordinator.pendingOf("g")), NotLeaderError);
});

Deno.test("TransactionCoordinator rejects new ids when the share is full, and serves the existing ones", async () => {
  const world = new World({ memoryBytesMax: 4600 });
  const idle = await world.init("idle");
  const count = await world.fill("");

  assert.equal(await partValue(world.coordinator, "walrus_transaction_limit_rejections_total"), 1);
  const limit = world.coordinator.metrics.findLast((entry) => "limit" in entry)!;
  assert.deepEqual(await limit.use(), { used: 6 * (count + 1), max: 3066, by: { user: "ann" } });
  await world.init("other", "bob");
  world.restart();
  assert.equal((await world.names()).length, count + 2);
  await world.clock.settle(world.join(idle));
  await world.end(idle);
  await world.pass(2000);
  await world.open("0");
});

Deno.test("TransactionCoordinator.expire() deletes ids that were idle for a week", async () => {
  const world = new World();
  await world.init("old");
  await world.pass(2 * DAY_MS);
  await world.init("new");
  await world.pass(6 * DAY_MS);
  await world.clock.settle(world.coordinator.expire());
  world.restart();
  assert.deepEqual(await world.names(), ["new"]);
});

Deno.test("TransactionCoordinator measures the timeout from the transaction's start, even after a failover", async () => {
  const world = new World();
  await world.open();
  await world.pass(TIMEOUT_MS - 10_000);
  world.restart();
  await world.pass(8000);
  assert.equal(await world.stateOf(), "open");
  await world.pass(4000);
  assert.equal(await world.stateOf(), "aborted");
});

Deno.test("TransactionCoordinator uses the lower bound of the current time for a transaction's age", async () => {
  const world = new World();
  const { clock } = world;
  await world.open();
  const wallMs = clock.wallMs.bind(clock);
  Object.assign(clock, { earliestWallMs: wallMs, wallMs: () => wallMs() + DAY_MS });
  world.restart();
  await world.pass(TIMEOUT_MS - 2000);
  assert.equal(await world.stateOf(), "open");
});

Deno.test("TransactionCoordinator retains the ids of HTTP requests for five minutes when their share is full", async () => {
  const world = new World({ memoryBytesMax: 4600 });
  await world.fill("$");
  await world.pass(290_000);
  await world.clock.settle(world.coordinator.expire());
  await assert.rejects(world.init("$new"), LimitExceededError);
  await world.pass(20_000);
  await world.clock.settle(world.coordinator.expire());
  await world.init("$new");
});

Deno.test("TransactionCoordinator slows down idempotency keys instead of rejecting them", async () => {
  const world = new World({ memoryBytesMax: 60_000 });
  const start = { owner: "ann", timeoutMs: 10_000, isIdempotent: true };
  for (let key = 0; key < 10_000; key++) {
    await world.clock.settle(world.coordinator.init(`$${key}`, start));
    if (key % 10 === 0) await world.clock.settle(world.coordinator.expire());
  }
  assert.ok((await world.names()).length < 7000, "the keys don't fit at the same time");
});

Deno.test("TransactionCoordinator limits a user to a fair share of a partition's open transactions", async () => {
  const world = new World();
  const open: Producer[] = [];
  for (let i = 0; i < OPEN_MAX * 2 / 3; i++) open.push(await world.open(`ann${i}`));
  const limit = world.coordinator.metrics.find((entry) => "limit" in entry)!;
  assert.equal((await limit.use()).used, open.length, "`check` warns by this number");
  const late = await world.init("late");
  for (let round = 0; round < 2; round++) {
    await assert.rejects(world.clock.settle(world.join(late)), UnavailableError);
    world.restart();
  }
  await world.clock.settle(world.join(late, "other"));
  await world.end(await world.open("bob's", "bob"));
  await world.end(open[0]!);
  await world.pass(10);
  await world.clock.settle(world.join(late));
});

Deno.test("A redundant commit is written only once an hour", async () => {
  const world = new World();
  const written = [];
  for (let minutes = 0; minutes <= 125; minutes += 25) {
    written.push(await world.isWritten(5));
    await world.pass(25 * 60_000);
  }
  assert.deepEqual(written, [true, false, false, true, false, false]);
  const changes: Parameters<World["commit"]>[] = [
    [6],
    [6, { metadata: "m" }],
    [6, { metadata: "m", leaderEpoch: 2 }],
    [6, { metadata: "m", leaderEpoch: 2 }, "@owner"],
  ];
  for (const commit of changes) {
    const twice = [await world.isWritten(...commit), await world.isWritten(...commit)];
    assert.deepEqual(twice, [true, false], JSON.stringify(commit));
  }
});

Deno.test("A redundant commit is written if another commit is in flight", async () => {
  const world = new World();
  await world.isWritten(5);
  const release = world.hold();
  const both = [world.commit(9), world.commit(5)];
  await world.clock.runFor(1);
  release();
  await world.clock.settle(Promise.all(both));
  assert.equal(world.position, 5);
  await world.isWritten([9, 5]);
  assert.equal(world.position, 5);
});

Deno.test("A redundant commit supersedes a pending offset, even after a failover", async () => {
  for (const isRestarted of [false, true]) {
    const world = new World();
    await world.isWritten(5);
    const producer = await world.init();
    await world.clock.settle(world.addOffset(producer, 9));
    if (isRestarted) world.restart();
    const twice = [await world.isWritten(5), await world.isWritten(5)];
    await world.end(producer);
    assert.deepEqual([world.position, twice], [5, [true, false]]);
  }
});

Deno.test("A redundant commit fails on a stale coordinator", async () => {
  const world = new World();
  await world.isWritten(5);
  world.isReplaced = true;
  await assert.rejects(world.isWritten(5), { name: "NotLeaderError" });
});

Deno.test("An idle id fences its old producer, also after the offset table has lost its content", async () => {
  const world = new World();
  const zombie = await world.init();
  for (let i = 0; i < 50; i++) await world.init(`other${i}`);
  world.corruptReads = 1;
  await assert.rejects(world.init(), /checksum mismatch/);
  assert.deepEqual(await world.init(), { ...zombie, epoch: 1 });
  world.table.clear();
  assert.deepEqual(await world.init(), { ...zombie, epoch: 2 });
  await assert.rejects(world.clock.settle(world.join(zombie)), /has fenced this one/);
  assert.equal(world.table.idQuotas.total, 51 * 6);
});

Deno.test("TransactionCoordinator.expire() retains an old id whose next record is in flight", async () => {
  const world = new World();
  const producer = await world.init();
  await world.pass(8 * DAY_MS);
  const release = world.hold();
  const joined = world.join(producer);
  await world.pass(10);
  const expired = world.coordinator.expire();
  await world.pass(10);
  release();
  await world.clock.settle(Promise.all([joined, expired]));
  world.restart();
  assert.equal(await world.stateOf(), "open");
});
