import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { NO_JITTER } from "../../../tests/helpers/no_jitter.ts";
import { type Logger, silentLogger } from "../../../world/mod.ts";
import { silentJobs } from "../../../tests/helpers/silent_jobs.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { DEFAULT_TIMEOUTS, RANK, RejectedError } from "../../common/mod.ts";
import { type Command, type Metadata, MetadataState, openSegmentOf } from "../../metadata/mod.ts";
import { Failover } from "./failover.ts";
import { creation, registration } from "../../../tests/helpers/metadata/mod.ts";

/** More than the limit of concurrent recoveries. */
const STUCK = 1200;
const DEAD = [4, 5];

/** The Raft leader of five nodes, two of which fail. Node 4 led all partitions. */
function setUp({
  stuck = STUCK,
  patienceOf = (_node: number): number => 0,
  fenced = Promise.resolve(),
  isRaftLeader = (): boolean => true,
  isCertain = true,
  logger = silentLogger,
} = {}) {
  const clock = new SimClock();
  const state = new MetadataState();
  const proposals: Command[] = [];
  const apply = (command: Command) => {
    const outcome = state.apply(command, []);
    return outcome.ok ? Promise.resolve() : Promise.reject(new RejectedError(outcome.reason));
  };
  for (const id of [1, 2, 3, 4, 5]) apply(registration(id));
  const create = (partition: string, replicas: number[]) =>
    apply(creation(replicas, { topic: partition, leader: 4 }));
  for (let i = 0; i < stuck; i++) create(`stuck ${i}`, [1, 4, 5]);
  create("last", [1, 2, 4]);
  const dead = new Set(DEAD);
  const empty = {
    length: 0,
    entries: 0,
    bytes: 0,
    isCertain,
    cursor: null,
    hasProducers: false,
    hasQueues: false,
    listsFrom: null,
    extraBytes: 0,
    transactions: null,
  };
  const failover = new Failover({
    rankOf: () => RANK.healthy,
    mustYield: () => false,
    backedUpEnd: () => undefined,
    timeouts: DEFAULT_TIMEOUTS,
    random: NO_JITTER,
    jobs: silentJobs(clock),
    metadata: fake<Metadata>({
      state,
      propose: (command: Command) => {
        proposals.push(command);
        return apply(command);
      },
    }),
    link: {
      isOnlyUnproven: () => Promise.resolve(false),
      fence: (node) =>
        dead.has(node) ? Promise.reject(new Error("dead")) : fenced.then(() => empty),
      complete: () => Promise.resolve(),
    },
    placeNext: () => ({ leader: 1, replicas: [1, 2, 3] }),
    clock,
    logger,
    isRaftLeader,
    failoverMsLeft: (node) => dead.has(node) ? patienceOf(node) : 1000,
  });
  const leaderOf = (partition: string) => openSegmentOf(state.partitions.get(partition)!).leader;
  return { clock, dead, failover, leaderOf, proposals, state };
}

Deno.test("Failover recovers all recoverable segments while many others wait for a failed node", async () => {
  const { clock, dead, failover, leaderOf, proposals } = setUp();
  failover.start();
  await clock.runFor(1000);
  assert.equal(leaderOf("last"), 1);
  assert.equal(leaderOf("stuck 0"), 4);

  // Retries add no Raft entries.
  await clock.runFor(60_000);
  assert.equal(proposals.length, STUCK + 2);

  dead.delete(5);
  await clock.runFor(1000);
  for (let i = 0; i < STUCK; i++) assert.equal(leaderOf(`stuck ${i}`), 1);
  failover.stop();
});

Deno.test("Failover starts the next recovery when one completes, without waiting for a check", async () => {
  const { clock, dead, failover, leaderOf } = setUp({ stuck: 5000 });
  dead.delete(5);
  failover.start();
  await clock.runFor(250);
  assert.equal(leaderOf("last"), 1);
  for (let i = 0; i < 5000; i++) assert.equal(leaderOf(`stuck ${i}`), 1);
  failover.stop();
});

Deno.test("Failover doesn't declare a node down because of a local process pause", async () => {
  const { clock, dead, failover, leaderOf } = setUp({ stuck: 0 });
  // The check runs late, before the leader's pending messages are processed.
  const nowMs = clock.nowMs.bind(clock);
  let lateMs = 0;
  clock.nowMs = () => nowMs() + lateMs;
  failover.start();
  await clock.runFor(50);
  lateMs = 2000;
  await clock.runFor(60);
  dead.delete(4);
  await clock.runFor(1000);
  assert.equal(leaderOf("last"), 4);
  // The leader gets only one extra check.
  dead.add(4);
  await clock.runFor(2000);
  assert.equal(leaderOf("last"), 1);
  failover.stop();
});

Deno.test("Failover replaces a leader whose timeout expires during the check", async () => {
  // A real clock advances during a check, so the timeout expires between two queries.
  const leftMs = [0.2, 0.1];
  const patienceOf = (node: number) => node === 4 ? leftMs.shift() ?? -0.1 : 0;
  const { clock, failover, leaderOf } = setUp({ stuck: 0, patienceOf });
  failover.start();
  await clock.runFor(1000);
  assert.equal(leaderOf("last"), 1);
  failover.stop();
});

Deno.test("Failover stops checking when the partitions that it could not recover are deleted", async () => {
  let looks = 0;
  const { clock, failover, state } = setUp({
    stuck: 1,
    patienceOf: (node) => node === 4 ? -++looks : 0,
  });
  failover.start();
  await clock.runFor(5000);
  state.apply({ kind: "deleteTopic", topic: "stuck 0", topicEpoch: 1 }, []);
  await clock.runFor(1000);
  looks = 0;
  await clock.runFor(10_000);
  assert.ok(looks <= 10, `${looks} looks in ten seconds`);
  failover.stop();
});

Deno.test("Failover resumes a failed recovery when the old leader returns", async () => {
  const { clock, dead, failover, leaderOf } = setUp({ stuck: 1 });
  failover.start();
  await clock.runFor(10_000);
  assert.equal(leaderOf("stuck 0"), 4);
  // The seal has started, so the old leader may no longer write.
  dead.clear();
  await clock.runFor(5000);
  assert.equal(leaderOf("stuck 0"), 1);
  failover.stop();
});

Deno.test("Failover recovers a segment that its leader abandons while thousands of others wait", async () => {
  const fences = Promise.withResolvers<void>();
  const { clock, dead, failover, leaderOf, state } = setUp({ stuck: 3000, fenced: fences.promise });
  dead.delete(5);
  state.apply(creation([1, 2, 3], { topic: "abandoned", leader: 3 }), []);
  failover.start();
  await clock.runFor(150);
  state.apply({ kind: "beginSeal", partition: "abandoned", segment: 1 }, []);
  failover.changed();
  await clock.runFor(100);
  fences.resolve(); // all other recoveries complete before the next check
  await clock.runFor(1000);
  assert.equal(leaderOf("stuck 0"), 1);
  assert.equal(leaderOf("abandoned"), 1);
  failover.stop();
});

Deno.test("Failover starts no more recoveries when its node is no longer the Raft leader", async () => {
  let isLeading = true;
  const { clock, failover, proposals } = setUp({ isRaftLeader: () => isLeading });
  failover.start();
  await clock.runUntil(() => proposals.length > 0, { maxMs: 1000 });
  isLeading = false;
  const { length } = proposals;
  await clock.runFor(1000);
  assert.equal(proposals.length, length);
  isLeading = true;
  failover.changed();
  await clock.runFor(1000);
  assert.ok(proposals.length >= STUCK);
  failover.stop();
});

Deno.test("Failover warns once of a recovery that keeps failing for the same reason", async () => {
  const warnings: unknown[] = [];
  const logger: Logger = {
    ...silentLogger,
    log: (level, _message, fields) => {
      if (level === "warn") warnings.push(fields?.["partition"]);
    },
  };
  const { clock, failover } = setUp({ stuck: 2, logger });
  failover.start();
  await clock.runFor(20_000);
  assert.deepEqual(warnings.sort(), ["stuck 0", "stuck 1"]);
  failover.stop();
});

Deno.test("Failover logs one error for many segments with possible data loss", async () => {
  const errors: unknown[] = [];
  const logger: Logger = {
    ...silentLogger,
    log: (level, _message, fields) => {
      if (level === "error") errors.push(fields?.["segments"]);
    },
  };
  const { clock, dead, failover } = setUp({ stuck: 49, isCertain: false, logger });
  failover.start();
  await clock.runFor(1000);
  dead.clear();
  await clock.runFor(20_000);
  assert.deepEqual(errors, [50]);
  failover.stop();
});
