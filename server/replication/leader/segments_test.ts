import assert from "node:assert/strict";
import { DEFAULT_TIMEOUTS } from "../../common/mod.ts";
import {
  crc32cByTables,
  openLogStore,
  payloadBytesOf,
  RecordBatchBuilder,
} from "../../../storage/mod.ts";
import { appendTo } from "../../../tests/helpers/replication/mod.ts";
import { NO_JITTER } from "../../../tests/helpers/no_jitter.ts";
import { silentJobs } from "../../../tests/helpers/silent_jobs.ts";
import { silentLogger } from "../../../world/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../../../tests/sim/world/mod.ts";
import {
  type Command,
  encodeCommand,
  encodeSnapshot,
  MetadataMachine,
} from "../../metadata/mod.ts";
import { AppendMeter } from "./append_meter.ts";
import { Fences, Replicas } from "../follower/mod.ts";
import { CONFIRMED } from "./leadership_check.ts";
import type { Leases } from "./leases.ts";
import type { ReplicaLink, SegmentContext } from "./segment_context.ts";
import { Segments } from "./segments.ts";
import { producedBatch, storedValues } from "../../../tests/helpers/records/mod.ts";
import { ProducerBudget } from "./producer_budget.ts";
import { creation, registration } from "../../../tests/helpers/metadata/mod.ts";
import { testFlowControl } from "../../../tests/helpers/flow_control.ts";

const DELETE: Command = { kind: "deleteTopic", topic: "t", topicEpoch: 1 };
const NEVER = () => Promise.reject(new Error("no node responses"));

const NO_LINK: ReplicaLink = {
  connected: NEVER,
  probe: NEVER,
  send: NEVER,
  producers: NEVER,
  queues: NEVER,
};

/** Node 1, which leads all partitions and has the only replicas of `t`. */
class Lone {
  readonly clock = new SimClock();
  readonly machine = new MetadataMachine();
  readonly jobs = silentJobs(this.clock);
  segments!: Segments;
  /** The leader for new segments. */
  nextLeader = 1;
  /** The log messages about segments, without their fields. */
  readonly log: string[] = [];
  /** Partitions whose seal proposals never complete. */
  isStuck: (partition: string) => boolean = () => false;
  refusesTrims = false;
  #index = 0;

  static async start(link = NO_LINK): Promise<Lone> {
    const lone = new Lone();
    const { clock, machine } = lone;
    lone.apply(registration(1, { nodeEpoch: "epoch" }));
    lone.apply(creation());
    const random = new SeededRandom(1);
    const disk = new SimDrive({ clock, random }).mount();
    const store = await clock.settle(openLogStore({ disk, clock, random }));
    const fences = await clock.settle(Fences.open(store));
    const diskSpace = {
      isFull: false,
      mayFit: () => true,
      committed: () => {},
      rejectedLocally: async () => {},
      rejectedByReplicas: () => {},
    };
    const replicas = new Replicas({
      flowControl: testFlowControl(),
      isDeleteDeferred: () => false,
      random: NO_JITTER,
      jobs: silentJobs(clock),
      nodeId: 1,
      store,
      fences,
      metadata: () => machine.state,
      isEnded: () => false,
      others: { copy: NEVER, digest: NEVER },
      crc32c: crc32cByTables,
      onFenced: () => {},
      diskSpace,
      clock,
      logger: silentLogger,
    });
    const metadata = {
      get state() {
        return machine.state;
      },
      propose: (command: Command) => {
        if (command.kind === "sealSegment" && lone.isStuck(command.partition)) {
          return new Promise<void>(() => {});
        }
        if (command.kind === "trimPartition" && lone.refusesTrims) {
          return Promise.reject(new Error("rejected"));
        }
        lone.apply(command);
        lone.segments.metadataChanged();
        return Promise.resolve();
      },
    } as Partial<SegmentContext["metadata"]> as SegmentContext["metadata"];
    lone.segments = new Segments(
      {
        timeouts: DEFAULT_TIMEOUTS,
        random: NO_JITTER,
        nodeId: 1,
        nodeEpoch: "epoch",
        store,
        leases: { isValid: true } as Leases,
        leadershipChecks: { request: () => CONFIRMED },
        metadata,
        clock,
        crc32c: crc32cByTables,
        logger: {
          ...silentLogger,
          log: (_level, line) => {
            lone.log.push(line);
          },
        },
        meter: new AppendMeter(),
        producerBudget: new ProducerBudget(clock, Infinity),
        diskSpace,
        limits: { entries: 1000, bytes: 1_000_000 },
        link,
        placeNext: (_, wanted) => {
          const leader = wanted?.leader ?? lone.nextLeader;
          return { leader, replicas: [leader] };
        },
        isClusterDiskFull: () => false,
        sourceOf: () => ({ read: NEVER }),
        onReadable: () => {},
      },
      { replicas, fences, jobs: lone.jobs },
    );
    replicas.start();
    lone.segments.start();
    await clock.runFor(100);
    return lone;
  }

  apply(command: Command): void {
    assert.deepEqual(this.machine.apply(++this.#index, encodeCommand(command)), {
      ok: true,
    });
  }

  /** Applies these commands on another node, and then installs its snapshot here. */
  async restoreBehind(commands: Command[]): Promise<void> {
    const elsewhere = new MetadataMachine();
    elsewhere.restore(encodeSnapshot(this.machine.state), this.#index);
    for (const command of commands) {
      elsewhere.apply(++this.#index, encodeCommand(command));
    }
    this.machine.restore(encodeSnapshot(elsewhere.state), this.#index);
    this.segments.metadataChanged();
    await this.clock.runFor(100);
  }
}

const entry = storedValues([new Uint8Array(10)]);
const STORED_BYTES = payloadBytesOf(storedValues([new Uint8Array(10)]))!;

Deno.test("Segments.metadataChanged() ends the segment of a partition that is missing from a snapshot", async () => {
  const lone = await Lone.start();
  const { clock, segments } = lone;
  const { writer } = segments.leaderSegment("t")!;
  await clock.settle(appendTo(writer, entry));
  await lone.restoreBehind([DELETE]);
  assert.ok(segments.leaderSegment("t") === undefined);
  await clock.settle(assert.rejects(appendTo(writer, entry), /closed/));
  segments.check({ isMisplaced: () => true, nextLeaderOf: () => null });
});

Deno.test("Segments.metadataChanged() leads a recreated partition if a snapshot skipped the deletion", async () => {
  const lone = await Lone.start();
  const { clock, segments } = lone;
  const { writer } = segments.leaderSegment("t")!;
  await clock.settle(appendTo(writer, entry));
  await lone.restoreBehind([DELETE, creation([1], { firstSegment: 2 })]);
  await clock.settle(assert.rejects(appendTo(writer, entry), /closed/));
  assert.equal(segments.leaderSegment("t")?.number, 2);
  await clock.settle(appendTo(segments.leaderSegment("t")!.writer, entry));
});

Deno.test("Segments closes a segment at the topic's configured size", async () => {
  const lone = await Lone.start();
  const { clock, segments } = lone;
  const settings = { "segment.bytes": `${2 * STORED_BYTES - 1}` };
  await lone.restoreBehind([DELETE, creation([1], { firstSegment: 2, settings })]);
  const { writer } = segments.leaderSegment("t")!;
  for (let i = 0; i < 2; i++) await clock.settle(appendTo(writer, entry));
  await clock.settle(assert.rejects(appendTo(writer, entry), /closed/));
});

Deno.test("Segments.check() seals a segment that exceeds the topic's lowered segment size", async () => {
  const lone = await Lone.start();
  const { clock, segments } = lone;
  for (let i = 0; i < 2; i++) {
    await clock.settle(appendTo(segments.leaderSegment("t")!.writer, entry));
  }
  const numberWith = async (segmentBytes: number) => {
    const { settings: before } = lone.machine.state.topics.get("t")!;
    const settings = { ...before, "segment.bytes": `${segmentBytes}` };
    lone.apply({
      kind: "changeSettings",
      topic: "t",
      topicEpoch: 1,
      before,
      settings,
    });
    await clock.settle(segments.check({ isMisplaced: () => false, nextLeaderOf: () => null }));
    await clock.runFor(100);
    return segments.leaderSegment("t")!.number;
  };
  assert.equal(await numberWith(2 * STORED_BYTES + 1), 1);
  assert.equal(await numberWith(2 * STORED_BYTES), 2);
});

Deno.test("Segments detects a duplicate after a client has trimmed the original's segment", async () => {
  const lone = await Lone.start();
  const { clock, machine, segments } = lone;
  const append = (producerId: bigint) => {
    const batch = new RecordBatchBuilder();
    const bytes = producedBatch({ producerId, sequence: 0, values: ["x"] });
    batch.addBatch(bytes, { messages: 1, timestampMs: 0 });
    return clock.settle(segments.leaderSegment("t")!.batches.append(batch));
  };
  assert.deepEqual(await append(7n), [0]);
  await clock.settle(segments.leaderSegment("t")!.seal());
  await clock.runFor(100);
  assert.equal(segments.leaderSegment("t")!.number, 2);
  lone.apply({ kind: "trimPartition", partition: "t", firstSegment: 2, firstOffset: 1 });
  segments.check({ isMisplaced: () => false, nextLeaderOf: () => null });
  await clock.runFor(100);
  assert.deepEqual(machine.state.partitions.get("t")!.segments.map(({ number }) => number), [2]);
  assert.deepEqual(await append(7n), [0]);
  assert.deepEqual(await append(8n), [1]);
});

Deno.test("Segments propagates the high watermark once per follower, even after thousands of concurrent appends", async () => {
  const told: Map<string, number[]> = new Map();
  const lone = await Lone.start({
    ...NO_LINK,
    connected: () => null,
    send: (_node, { batch, committed, partition, position }, listener) => {
      told.set(partition, [...told.get(partition) ?? [], committed]);
      const end = position + batch.count;
      queueMicrotask(() => listener({ end, durable: end }));
    },
  });
  const { clock, segments } = lone;
  const partitions = Array.from({ length: 2000 }, () => ({ leader: 1, replicas: [1, 2] }));
  lone.apply(registration(2));
  lone.apply(creation([1, 2], { topic: "many", partitions }));
  segments.metadataChanged();
  await clock.runFor(1000);
  const names = [...lone.machine.state.partitions.keys()].filter((name) => name !== "t");
  const appended = names.map((name) => appendTo(segments.leaderSegment(name)!.writer, entry));
  await clock.settle(Promise.all(appended));
  await clock.runFor(60_000);
  assert.deepEqual(names.filter((name) => told.get(name)?.join() !== "0,1"), []);
});

/** A node that leads many partitions, and should transfer them to node 2. */
async function startLeaving(): Promise<Lone> {
  const lone = await Lone.start();
  lone.apply(registration(2, { nodeEpoch: "other" }));
  for (let i = 0; i < MANY; i++) lone.apply(creation([1], { topic: `many-${i}` }));
  lone.segments.metadataChanged();
  await lone.clock.runFor(100);
  assert.equal(lone.segments.allLeaderSegments.size, MANY + 1);
  lone.nextLeader = 2;
  return lone;
}

const MANY = 1000;

Deno.test("Segments logs a loss of leadership, but not a planned transfer", async () => {
  const lone = await startLeaving();
  const { clock, segments } = lone;
  const take = (partition: string) => {
    lone.apply({ kind: "beginSeal", partition, segment: 1 });
    segments.partitionChanged(partition, 1);
  };
  const isTaken = /lost leadership of/;
  segments.fenced("many-1", 1);
  take("many-1");
  take("many-2");
  segments.leaderSegment("many-3")!.writer.abandon("this node's disk doesn't response");
  take("many-3");
  await clock.runFor(1000);
  assert.deepEqual(lone.log.filter((line) => isTaken.test(line)).length, 2, lone.log.join("\n"));
  assert.equal(lone.log.filter((line) => /abandoned an open segment/.test(line)).length, 1);

  lone.log.length = 0;
  for (let i = 4; i < MANY / 2; i++) take(`many-${i}`);
  await clock.runFor(1000);
  assert.equal(lone.log.filter((line) => isTaken.test(line)).length, 1, lone.log.join("\n"));

  lone.log.length = 0;
  await clock.settle(segments.handOver());
  await clock.runFor(1000);
  assert.deepEqual([segments.allLeaderSegments.size, lone.log], [0, []]);
});

Deno.test("Segments.handOver() seals in batches, and stuck seals don't block the others", async () => {
  const lone = await startLeaving();
  const { clock, segments } = lone;
  lone.isStuck = (partition) => partition.endsWith("7");
  let isDone = false;
  segments.handOver().then(() => isDone = true);
  assert.equal(
    segments.leaderSegment("many-500")!.writer.mustWait(),
    null,
    "it accepts appends until its seal starts",
  );
  await clock.runFor(1000);
  assert.equal(segments.allLeaderSegments.size, MANY / 10);
  assert.equal(isDone, false);
});

Deno.test("The final Segments.handOver() closes the segments that can no longer be sealed", async () => {
  const lone = await startLeaving();
  const { clock, segments } = lone;
  lone.isStuck = () => true;
  segments.handOver();
  await clock.runFor(100);
  const { writer } = segments.leaderSegment("many-500")!;
  assert.equal(writer.mustWait(), null);
  segments.handOver({ isLast: true });
  assert.throws(() => writer.mustWait(), /is closed/);
});

Deno.test("Segments.handOver() seals nothing if all other nodes are also stopping", async () => {
  const lone = await startLeaving();
  const { clock, segments } = lone;
  lone.nextLeader = 1;
  await clock.settle(segments.handOver());
  assert.equal(segments.leaderSegment("many-0")?.number, 1);
});

Deno.test("Segments.check() transfers partitions to their preferred leaders, newest first", async () => {
  const lone = await startLeaving();
  const { clock, machine, segments } = lone;
  lone.nextLeader = 1;
  lone.isStuck = (partition) => partition === "last-99";
  lone.apply(creation([1], { topic: "last-99" }));
  segments.metadataChanged();
  await clock.runFor(100);
  const asked: string[] = [];
  const check = () =>
    clock.settle(segments.check({
      isMisplaced: () => false,
      nextLeaderOf: ({ name }) => {
        asked.push(name);
        return name.endsWith("99") ? 2 : null;
      },
    }));
  assert.equal(await check(), 1 + MANY / 100);
  assert.equal(asked[0], "last-99");
  const leaders = [...machine.state.partitions.values()].map(({ segments }) =>
    segments.at(-1)!.leader
  );
  assert.equal(leaders.filter((leader) => leader === 2).length, MANY / 100);
  // It also requests advice for the segment that is being sealed, but doesn't count it twice.
  asked.length = 0;
  assert.equal(await check(), 0);
  assert.ok(asked.includes("last-99"));
});

Deno.test("Segments.check() seals in batches, and stuck seals don't block the others", async () => {
  const lone = await startLeaving();
  const { clock, segments } = lone;
  lone.isStuck = () => true;
  const checked = segments.check({ isMisplaced: () => true, nextLeaderOf: () => null });
  const sealing = () =>
    [...segments.allLeaderSegments.values()].filter((each) => each.isSealingLocally).length;
  await clock.runFor(100);
  assert.equal(sealing(), 128);
  await clock.settle(checked);
  assert.equal(sealing(), segments.allLeaderSegments.size);
});

Deno.test("Segments.check() yields to the event loop, and tolerates concurrent partition changes", async () => {
  const lone = await startLeaving();
  const { clock, segments } = lone;
  const looks: string[] = [];
  // The scheduler measures time, so make each segment's check take 20 microseconds.
  const nowMs = clock.nowMs.bind(clock);
  clock.nowMs = () => nowMs() + looks.length * 0.02;
  const checked = segments.check({
    isMisplaced: ({ name }) => {
      looks.push(name);
      return false;
    },
    nextLeaderOf: () => null,
  });
  let most = 0;
  for (let before = 0; looks.length < MANY; before = looks.length) {
    await clock.step();
    if (before === 0 && looks.length > 0) {
      lone.apply({ kind: "deleteTopic", topic: "many-1", topicEpoch: 1 });
      segments.partitionChanged("many-1", null);
    }
    most = Math.max(most, looks.length - before);
  }
  await clock.settle(checked);
  assert.ok(most < MANY / 5, `${most} in one turn`);
  assert.equal(looks.length, MANY);
  assert.ok(!looks.includes("many-1"));
});

Deno.test("Segments reports a trim that keeps failing, and a seal that hangs", async () => {
  const lone = await Lone.start();
  const { clock, jobs, segments } = lone;
  const problems = () =>
    jobs.report.flatMap(({ name, problem, state }) =>
      problem ? `${name} ${state}: ${problem.error}` : []
    );
  const checkFor = async (minutes: number) => {
    for (let left = minutes; left > 0; left--) {
      segments.check({ isMisplaced: () => false, nextLeaderOf: () => null });
      await clock.runFor(60_000);
    }
  };
  const { settings: before } = lone.machine.state.topics.get("t")!;
  const settings = { ...before, "retention.bytes": "1" };
  lone.apply({ kind: "changeSettings", topic: "t", topicEpoch: 1, before, settings });
  for (let i = 0; i < 2; i++) {
    await clock.settle(appendTo(segments.leaderSegment("t")!.writer, entry));
    await clock.settle(segments.leaderSegment("t")!.seal());
    await clock.runFor(100);
  }
  lone.refusesTrims = true;
  await checkFor(3);
  assert.deepEqual(problems(), ["retention failing: t: rejected"]);
  lone.refusesTrims = false;
  lone.isStuck = () => true;
  segments.leaderSegment("t")!.seal();
  await checkFor(11);
  assert.deepEqual(problems(), ["rollover stalled: t: the job is not making progress"]);
});
