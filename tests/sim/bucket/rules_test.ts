/**
 * Directed schedules for the backup rules (docs/internals/backup.md), most of which random faults
 * rarely produce. The tests use the checks of the scenario `bucket`, and each detects a planted bug
 * (`planted/bucket_bugs.ts`).
 *
 * Node 1 is the Raft leader and the backup planner. By default, node 2 leads all partitions.
 *
 * @module
 */

import assert from "node:assert/strict";
import {
  parseRestorePointName,
  parseSegmentObjectName,
} from "../../../server/features/backup/mod.ts";
import type { BucketBounds } from "../../../server/common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../../../server/features/groups/offsets/mod.ts";
import { isOffloaded } from "../../../server/metadata/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { SeededRandom } from "../world/mod.ts";
import { BackedUpSite, type RestoreOptions } from "./backed_up_site.ts";
import { checkSame } from "./checks.ts";
import { BRIEF, DAY_MS, JOBS, ORDERS, OUTPUTS, TABLE, type Topics } from "./clients.ts";
import { observeCluster } from "./observe.ts";
import { drawBucketShape } from "./shape.ts";
import { GuaranteeViolationError } from "./site.ts";

const EVERY_MS = 300;
const NEVER_MS = 1e9;
const SWEEPS = { cycleMsMax: 600, sweepEveryMs: 600 };

interface Setting extends Partial<Topics> {
  readonly bounds?: Partial<BucketBounds>;
  readonly dateErrorMs?: number;
  readonly clusterSettings?: Record<string, string>;
}

/** A running cluster. The same options produce the same cluster, with the same id. */
class Play extends BackedUpSite {
  readonly own: SeededRandom = new SeededRandom("play");

  constructor({ bounds, clusterSettings = {}, dateErrorMs = 0 }: Setting) {
    const random = new SeededRandom("rules");
    super({
      random,
      shape: {
        ...drawBucketShape(random.fork("shape"), "briefBucket"),
        maxSegmentEntries: 8,
        clockRates: [],
        keyBytes: 1e6,
        raftSnapshotEntries: 10_000,
        bucket: { everyMs: EVERY_MS, keepMs: 600, settings: clusterSettings },
        bucketBounds: { cycleMsMax: NEVER_MS, sweepEveryMs: NEVER_MS, blockBytes: 300, ...bounds },
      },
    });
    this.clients.isCalm = true;
    for (const machine of this.machines) machine.dateErrorMs = dateErrorMs;
  }

  /** Runs a client step several times. */
  async times(count: number, step: (random: SeededRandom) => Promise<unknown>): Promise<void> {
    for (; count > 0; count--) await this.settle("a client's step", step(this.own));
  }

  order(count: number): Promise<void> {
    return this.times(count, (random) => this.clients.order(random));
  }

  /** Produces an order, and lets all clients process it. */
  async process(): Promise<void> {
    const { clients, own } = this;
    await clients.order(own);
    await clients.bill(own);
    await clients.work(own);
    for (const job of JOBS) await clients.copy(job, own);
  }

  /**
   * Runs `work` before each planner step of the next backup cycle. Resolves when the restore point
   * is written.
   */
  async slowRound(work: (step: number) => Promise<unknown>): Promise<void> {
    await this.awaitRestorePoint();
    // The planner notifies the nodes when a cycle starts.
    let step: number | null = null;
    this.onStep = ({ kind }) => {
      if (kind === "deferDeletes") step = 0;
      if (kind === "refresh" && step !== null) return work(++step);
    };
    await this.order(1);
    await this.awaitObject("/restore-points/");
  }

  segmentsOf(name: string) {
    return this.history.truth.state.partitions.get(name)!.segments;
  }

  /** Restores every restore point that is currently in the bucket. */
  async restoreEach(options: RestoreOptions = {}): Promise<void> {
    const times = this.bucket.names().flatMap((name) => parseRestorePointName(name)?.timeMs ?? []);
    for (const timeMs of times) assert.ok(await this.restore({ ...options, at: () => timeMs }));
  }

  /** Isolates node 1 from the other nodes in both directions. */
  isolateFirst(): void {
    for (const other of ["n2", "n3"]) {
      this.network.cut("n1", other);
      this.network.cut(other, "n1");
    }
  }
}

function test(name: string, setting: Setting, play: (site: Play) => Promise<void>): void {
  Deno.test(name, async () => {
    const site = new Play(setting);
    try {
      await site.begin({ hasLocalRetention: false, leaders: { all: 2 }, ...setting });
      await play(site);
    } catch (error) {
      if (!(error instanceof GuaranteeViolationError)) throw error;
    }
    site.end();
    assert.ok(site.problems.length === 0, site.problems.join("\n"));
  });
}

test(
  "Rule 1: segment recovery waits for a second replica, regardless of the bucket's content",
  {},
  async (site) => {
    await site.order(1);
    await site.awaitRestorePoint();
    site.bucket.intercept = ({ kind }) => kind === "put" ? "refused" : undefined;
    site.onMessage = (method, _, to) => method !== (to.nodeId === 1 ? "replicate" : "fence");
    await site.order(1);
    site.machines[1]!.kill();
    await site.wait(2500);
    site.onMessage = () => true;
    await site.order(1);
    await site.checkOwnMessages();
  },
);

test("Rule 2: uncommitted messages are in no restore point", {}, async (site) => {
  const append = (writer: string) => site.clients.append(OUTPUTS, [{ writer }], site.own);
  await site.awaitRestorePoint();
  site.onMessage = (method) => method !== "replicate";
  append("lost").catch(() => {});
  await site.wait(2 * EVERY_MS);
  site.machines[1]!.kill();
  site.onMessage = () => true;
  await site.settle("another message gets the offset", site.insist(site.own, () => append("kept")));
  await site.restoreEach();
});

for (const fate of ["refused", "cut"] as const) {
  test(
    `Rules 3, 6 and M4: an upload with the fault ${fate} is retried before any restore point is written`,
    {},
    async (site) => {
      await site.order(1);
      await site.awaitRestorePoint();
      site.bucket.intercept = ({ kind, name }) =>
        kind === "put" && name.includes("/tail/") ? fate : undefined;
      await site.order(1);
      await site.wait(2 * EVERY_MS);
      await site.restore();
      site.bucket.intercept = () => undefined;
      await site.order(1);
      await site.awaitRestorePoint();
      await site.restoreEach();
    },
  );
}

test("Rule 4: a segment whose object has expired is not offloaded", {}, async (site) => {
  await site.order(14);
  await site.until("it is stored", () => site.segmentsOf(ORDERS)[0]!.stored !== null);
  site.vanish(site.bucket.names(`${site.prefix}/segments/${ORDERS}~`)[0]!);
  await site.settle(
    "a change",
    site.broker.changeSettings(ORDERS, { "local.retention.bytes": "0" }),
  );
  await site.until("it is released", () => isOffloaded(site.segmentsOf(ORDERS)[0]!));
  await site.checkOwnMessages();
});

test(
  "Rule 5: a new leader starts without the bucket",
  { hasLocalRetention: true },
  async (site) => {
    await site.order(1);
    await site.times(1, (random) => site.clients.work(random));
    const plain = Array(8).fill({ writer: "order" });
    await site.times(4, (random) => site.clients.append(ORDERS, plain, random));
    await site.until("some are released", () => site.segmentsOf(ORDERS).some(isOffloaded));
    await site.wait(4 * EVERY_MS);
    site.bucket.intercept = () => "refused";
    site.machines[1]!.kill();
    await site.order(1);
  },
);

test(
  "Rule 6: objects that a clone has uploaded are neither used nor overwritten",
  {},
  async (site) => {
    const copy = new Play({});
    await copy.begin({ hasLocalRetention: false, leaders: { all: 2 } });
    await copy.times(1, (random) => copy.clients.writeKeys(random));
    await copy.order(6);
    const name = await copy.awaitObject(`/segments/${ORDERS}~`);
    copy.end();
    site.bucket.objects.set(name, copy.bucket.objects.get(name)!);
    await site.order(6);
    await site.wait(4 * EVERY_MS);
    assert.equal(site.segmentsOf(ORDERS)[0]!.stored, null, "the copy's object counts as stored");
    assert.ok(site.machines[0]!.node!.inspect().backup!.isCopy, "the copy isn't noticed");
  },
);

test("Rule 7 and M6: a sweep retains every object that a restore point needs", {
  bounds: SWEEPS,
  hasLocalRetention: true,
}, async (site) => {
  await site.wait(1500);
  await site.order(14);
  await site.times(8, (random) => site.clients.writeBrief(random));
  await site.awaitRestorePoint();
  await site.awaitObject("/sweeps/");
  // These chunks never get a segment object.
  site.bucket.intercept = ({ kind, name }) =>
    kind === "put" && name.includes(`/segments/${TABLE}~`) && name.endsWith("-0")
      ? "refused"
      : undefined;
  await site.awaitRestorePoint();
  await site.times(8, (random) => site.clients.writeKeys(random));
  await site.settle("a deletion", site.broker.deleteTopic(BRIEF));
  await site.awaitObject("/sweeps/");
  await site.restoreEach();
  await site.checkOwnMessages();
});

test(
  "Rule 7: the tail of a deleted topic is retained for its restore points",
  { bounds: SWEEPS },
  async (site) => {
    await site.wait(1500);
    await site.times(1, (random) => site.clients.append(BRIEF, [{ writer: "x" }], random));
    await site.wait(2 * EVERY_MS);
    await site.settle("a deletion", site.broker.deleteTopic(BRIEF));
    for (let sweeps = 0; sweeps < 2; sweeps++) {
      await site.awaitObject("/sweeps/");
      await site.restoreEach();
    }
  },
);

test(
  "Rule 8 and M9: clients resume in a restored cluster that has its own prefix and epochs",
  {},
  async (site) => {
    await site.times(2, () => site.process());
    await site.awaitRestorePoint();
    const changes = site.changes.length;
    await site.times(10, () => site.process());
    await site.restore({
      changes,
      use: async (restored, seen) => {
        await restored.goOn(site.clients, seen);
        await restored.restoreInTurn();
      },
    });
    assert.equal(site.restores.whole, 1);
  },
);

test(
  "Rule 9: a compacted segment is uploaded even if its previous generation was",
  {},
  async (site) => {
    await site.settle(
      "a change",
      site.broker.changeSettings(TABLE, { "min.compaction.lag.ms": "1500" }),
    );
    await site.times(12, (random) => site.clients.writeKeys(random));
    await site.until("it is stored", () => site.segmentsOf(TABLE)[0]!.stored !== null);
    assert.equal(site.segmentsOf(TABLE)[0]!.generation, 0);
    await site.until("it is compacted", () => site.segmentsOf(TABLE)[0]!.generation > 0);
    await site.awaitRestorePoint();
    await site.restore();
  },
);

test("Rule 10: a restored offset stays within a partition that was unresponsive", {
  bounds: { silentMs: 500 },
  leaders: { all: 1, [ORDERS]: 2 },
}, async (site) => {
  await site.times(1, () => site.process());
  await site.awaitRestorePoint();
  site.onStep = ({ to }) => to === 2 ? Promise.reject(new Error("no response")) : undefined;
  await site.times(1, () => site.process());
  const { timeMs } = parseRestorePointName(await site.awaitObject("-partial"))!;
  await site.restore({ at: () => timeMs });
  assert.equal(site.restores.partial, 1);
});

test("M1 and M3: clients make progress between all RPCs of a backup cycle", {}, async (site) => {
  await site.times(1, () => site.process());
  await site.slowRound(() => site.process());
  await site.restore();
});

test("M1: a queue's restored state is older than the output of its workers", {
  leaders: { all: 1, [ORDERS]: 2 },
}, async (site) => {
  // In the second pass, node 1 has already reported the outputs when node 2 is queried for the
  // queue.
  const work = () => site.clients.order(site.own).then(() => site.clients.work(site.own));
  site.onStep = ({ kind }) => kind === "ends" ? work() : undefined;
  await site.awaitRestorePoint();
  assert.ok(site.history.finishedMs.size > 0);
  await site.restore();
});

test(
  "M2: a deposed leader reports no offsets for a restore point",
  { leaders: { all: 1 } },
  async (site) => {
    await site.awaitRestorePoint();
    const { promise: resumed, resolve: resume } = Promise.withResolvers<undefined>();
    let isHeld = false;
    site.bucket.intercept = ({ from, kind }) => {
      if (from !== "n1") return "refused";
      if (kind !== "nowMs" || isHeld) return;
      isHeld = true;
      return resumed;
    };
    await site.order(1);
    await site.until("a round begins", () => isHeld);
    site.onStep = ({ from, to }) =>
      to && (from === 1) !== (to === 1) ? Promise.reject(new Error("cut off")) : undefined;
    site.machines[0]!.pause();
    site.isolateFirst();
    await site.order(1);
    await site.wait(10);
    resume(undefined);
    site.machines[0]!.resume();
    // It has queried itself by now. Its claim needs the other nodes, and its next cycle would mask
    // the invalid restore point.
    await site.wait(10);
    let moments = 0;
    site.bucket.intercept = ({ from, kind, name }) => {
      const isLater = kind === "put" && name.includes("/restore-points/") && ++moments > 1;
      return from !== "n1" || isLater ? "refused" : undefined;
    };
    site.network.healAll();
    await site.wait(10 * EVERY_MS);
    await site.restore();
  },
);

test("M3: a commit after step 2 has reached only one of its partitions", {
  leaders: { all: 2, [INTERNAL_OFFSETS_TOPIC]: 1, [OUTPUTS]: 1 },
}, async (site) => {
  await site.order(1);
  await site.slowRound(async (step) => {
    if (step !== 3) return;
    site.onMessage = (method) => method !== "endTransactions";
    assert.ok(await site.clients.copy(JOBS[0], site.own));
    await sleep(site.clock, 100);
  });
  await site.restore();
});

test("M3: open transactions are completed according to the coordinator's decision", {
  leaders: { all: 2, [INTERNAL_OFFSETS_TOPIC]: 1 },
}, async (site) => {
  await site.order(1);
  await site.times(1, (random) => site.clients.copy(JOBS[0], random));
  await site.order(1);
  // The transaction of job b is open. That of job a is committed, but no partition has its marker
  // yet.
  site.clients.copy(JOBS[1], site.own, () => new Promise(() => {}));
  await site.wait(100);
  site.onMessage = (method) => method !== "endTransactions";
  await site.times(1, (random) => site.clients.copy(JOBS[0], random));
  await site.awaitRestorePoint();
  await site.restore({ use: (restored, seen) => restored.goOn(site.clients, seen) });
});

test(
  "M5: a paused planner writes no restore point whose segments are deleted",
  { bounds: SWEEPS },
  async (site) => {
    const { promise: resumed, resolve: resume } = Promise.withResolvers<undefined>();
    await site.times(2, (random) => site.clients.writeBrief(random));
    let isHeld = false;
    site.bucket.intercept = ({ kind, name }) => {
      if (isHeld || kind !== "put" || !name.includes("/restore-points/")) return;
      if (!site.bucket.names().some((other) => other.includes("/tail/"))) return;
      isHeld = true;
      site.machines[0]!.pause();
      return resumed;
    };
    await site.until("a restore point is in flight", () => isHeld);
    await site.settle("a deletion", site.insist(site.own, (broker) => broker.deleteTopic(BRIEF)));
    for (let sweeps = 0; sweeps < 4; sweeps++) await site.awaitObject("/sweeps/");
    resume(undefined);
    site.machines[0]!.resume();
    await site.wait(10);
    await site.restore({ at: ([oldest]) => oldest! });
  },
);

test("M6: compaction replaces a committed offset between step 2 and step 3", {}, async (site) => {
  const step = async () => {
    await site.clients.order(site.own);
    await site.clients.bill(site.own);
  };
  await site.times(2, step);
  await site.slowRound(async (number) => {
    // The committed offsets are in a sealed segment when the offsets topic is surveyed.
    if (number === 1) await site.process();
    while (number === 1 && site.segmentsOf(INTERNAL_OFFSETS_TOPIC).length === 1) await step();
    while (number === 3 && site.segmentsOf(INTERNAL_OFFSETS_TOPIC)[0]!.generation === 0) {
      await step();
      await sleep(site.clock, 20);
    }
  });
  await site.restore({
    use: async (restored) => assert.equal((await restored.plan()).lostOffsetsSegments, 0),
  });
  assert.equal(site.restores.whole, 1);
});

test(
  "M7: restore points use the object store's clock, regardless of the nodes' clocks",
  { dateErrorMs: -300_000 },
  async (site) => {
    await site.awaitObject("/restore-points/");
    await site.order(1);
    await site.wait(2 * EVERY_MS);
    await site.restoreEach();
  },
);

test(
  "After a failed restore point, the next one has a later timestamp even if the clock has not advanced",
  {},
  async (site) => {
    await site.awaitRestorePoint();
    site.bucket.dateStepMs = 60_000;
    const timesMs: number[] = [];
    site.bucket.intercept = ({ kind, name }) => {
      const moment = kind === "put" ? parseRestorePointName(name) : null;
      return moment !== null && timesMs.push(moment.timeMs) === 1 ? "late" : undefined;
    };
    await site.order(1);
    await site.until("the next one is sent", () => timesMs.length > 1);
    assert.ok(timesMs[1]! > timesMs[0]!, "the failed one could count as the newest");
  },
);

test("M8: data that is restored after eight days does not expire immediately", {
  clusterSettings: { "offsets.retention.minutes": "10080" },
}, async (site) => {
  await site.times(6, () => site.process());
  await site.awaitRestorePoint();
  await site.restore({
    laterMs: 8 * DAY_MS,
    use: async (restored, seen) => {
      await restored.wait(2000);
      const later = await observeCluster(restored, site.history, { readsQueue: false });
      for (const problem of checkSame(seen, later)) restored.fail(problem);
    },
  });
  assert.equal(site.restores.whole, 1);
});

test(
  "A hole that contains an abort: earlier read_committed reads fail permanently, with a clear error",
  {},
  async (site) => {
    const { broker: { transactionAdmin }, clients } = site;
    const fill = () =>
      site.times(2, (random) => clients.append(OUTPUTS, Array(8).fill({ writer: "x" }), random));
    const producer = await site.settle(
      "a start",
      transactionAdmin.init("x", { timeoutMs: 10_000 }),
    );
    const aborted = [{ writer: "x", transaction: { sentMs: Infinity, doneMs: Infinity } }];
    await site.times(1, (random) => clients.append(OUTPUTS, aborted, random, producer));
    await fill();
    await site.settle(
      "an abort",
      transactionAdmin.end(producer, { isCommit: false, isAwaited: true }),
    );
    await fill();
    await site.until("all is stored", () => site.segmentsOf(OUTPUTS).at(-2)!.stored !== null);
    await site.awaitRestorePoint();
    const { segment } = site.metadata.partitions.get(OUTPUTS)!.aborted[0]!;
    for (const name of site.bucket.names()) {
      if (name.includes("/tail/") || parseSegmentObjectName(name)?.segment === segment) {
        site
          .vanish(name);
      }
    }
    await site.restore();
  },
);
