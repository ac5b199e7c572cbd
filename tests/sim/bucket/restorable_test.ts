/**
 * Directed tests that a healthy backup status implies a restorable latest restore point. They cover
 * backup rules 12 and 13 (docs/internals/backup.md), and a full bucket. `corruption_test.ts`
 * combines the same faults at random.
 *
 * @module
 */

import assert from "node:assert/strict";
import { claimObjectName } from "../../../server/features/backup/mod.ts";
import { reducedTailName } from "../../../server/features/backup/names.ts";
import type { BucketBounds } from "../../../server/common/mod.ts";
import { messagesOf } from "../../../server/records/mod.ts";
import { CLAIMS_MAX, isOffloaded } from "../../../server/metadata/mod.ts";
import {
  Backup,
  planRestore,
  readCommitted,
  wantedOf,
} from "../../../server/features/backup/restore/mod.ts";
import { crc32cByTables as crc32c } from "../../../storage/mod.ts";
import { ObjectStoreError } from "../../../world/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { forgedSegment } from "../../helpers/world/forged_objects.ts";
import { SeededRandom } from "../world/mod.ts";
import { drawBucketShape } from "./shape.ts";
import { GuaranteeViolationError, Site } from "./site.ts";

const EVERY_MS = 300;
const NEVER_MS = 1e9;
const SWEEPS = { cycleMsMax: 600, sweepEveryMs: 600 };

interface Setting {
  readonly nodes?: number;
  /** Messages per segment. Default: 4. */
  readonly entries?: number;
  readonly bounds?: Partial<BucketBounds>;
  /** Settings of the topic `t`. */
  readonly settings?: Record<string, string>;
}

/** A cluster with the topic `t`, which has small segments. */
class Cluster extends Site {
  /** The values that were acknowledged. */
  values: string[] = [];
  readonly clones: Cluster[] = [];
  readonly #setting: Setting;

  constructor(setting: Setting, cloneOf?: Cluster) {
    const { bounds, entries = 4, nodes = 1 } = setting;
    super({
      random: new SeededRandom(cloneOf ? "clone" : "original"),
      shape: {
        ...drawBucketShape(new SeededRandom("restorable"), "briefBucket"),
        nodes,
        maxSegmentEntries: entries,
        keyBytes: 1e6,
        clockRates: [],
        bucket: { everyMs: EVERY_MS, keepMs: 600 },
        bucketBounds: { cycleMsMax: NEVER_MS, sweepEveryMs: NEVER_MS, ...bounds },
      },
      ...cloneOf && { cloneOf },
    });
    this.#setting = setting;
  }

  /** Returns machines with copies of this cluster's drives. They are not started. */
  clone(): Cluster {
    const clone = new Cluster(this.#setting, this);
    this.copyDrives()(clone);
    clone.values = [...this.values];
    this.clones.push(clone);
    return clone;
  }

  async write(label: string, count: number): Promise<void> {
    for (; count > 0; count--) {
      const value = `${label}${this.values.length}`;
      const batch = keyedBatch([{ key: label, value }]);
      const append = this.insist(this.random, (broker) => broker.openAppends().append("t", batch));
      await this.settle("an append", append);
      this.values.push(value);
    }
  }

  /** Waits for a backup cycle that starts after this call. */
  backedUp(): Promise<void> {
    const sinceMs = this.clock.nowMs();
    return this.until(
      "a backup",
      () => this.backup.backupLagMs < this.clock.nowMs() - sinceMs - 10,
    );
  }

  /** Waits for a verification that starts after this call and finds no corruption. */
  verified(): Promise<void> {
    const sinceMs = this.clock.nowMs();
    return this.until(
      () => `a verification: ${JSON.stringify(this.backup)}`,
      () => this.backup.isVerified && this.backup.unverifiedMs < this.clock.nowMs() - sinceMs - 10,
    );
  }

  checkFails(text: RegExp): Promise<void> {
    return this.until(
      () => `check fails with ${text}, not with "${this.backupProblems()}"`,
      () => this.backupProblems().some((line) => text.test(line)),
    );
  }

  async restart(): Promise<void> {
    this.end();
    await this.start();
  }

  async moveBackup(): Promise<string> {
    const moved = this.insist(this.random, (broker) => broker.moveBackup());
    return (await this.settle("the backup moves", moved)).prefix;
  }

  names(part: string): string[] {
    return this.bucket.names().filter((name) => name.includes(`/${part}`));
  }

  flipBit(name: string): void {
    const object = this.bucket.objects.get(name)!;
    const bytes = object.bytes.slice();
    // In a tail object and in a segment's object, the last record ends with a value.
    const at = name.includes("/restore-points/") || name.includes("/meta/")
      ? 5
      : new TextDecoder("latin1").decode(bytes).lastIndexOf("real");
    bytes[at]! ^= 1;
    this.bucket.objects.set(name, { ...object, bytes });
  }

  /** Equivalent to `walrus dump t --bucket`. */
  async dump(options: { prefix?: string; atMs?: number } = {}): Promise<string[]> {
    const plan = await planRestore(await this.#open(options.prefix), { atMs: options.atMs });
    const values: string[] = [];
    const planned = plan.partitions.find(({ info }) => info.name === "t");
    await readCommitted(plan, { segments: planned ? wantedOf(planned) : [] }, (records) => {
      for (const { value } of messagesOf(records)) values.push(new TextDecoder().decode(value!));
    });
    return values;
  }

  /**
   * Checks that every restore point under the first prefix has the leading values of one and the
   * same cluster.
   */
  async mustHaveOneHistory(clone: Cluster): Promise<void> {
    const prefix = this.bucket.names()[0]!.slice(0, 36);
    const dumps: string[][] = [];
    for (const { timeMs } of (await this.#open(prefix)).restorePoints) {
      dumps.push(await this.dump({ prefix, atMs: timeMs }));
    }
    const has = ({ values }: Cluster) => dumps.flat().every((value) => values.includes(value));
    assert.ok(has(this) || has(clone), dumps.join("\n"));
  }

  #open(clusterId: string | undefined): Promise<Backup> {
    const store = this.bucket.copy().store();
    return Backup.open({ store, clock: this.clock, crc32c }, { clusterId });
  }
}

function test(name: string, setting: Setting, play: (site: Cluster) => Promise<void>): void {
  Deno.test(name, async () => {
    const site = new Cluster(setting);
    try {
      await site.start();
      const topic = { partitions: 1, settings: setting.settings ?? {} };
      await site.settle("a topic", site.broker.createTopic("t", topic));
      await site.write("real", 6);
      await site.backedUp();
      await play(site);
    } catch (error) {
      if (!(error instanceof GuaranteeViolationError)) throw error;
    } finally {
      for (const each of [site, ...site.clones]) each.end();
    }
    assert.deepEqual([site, ...site.clones].flatMap(({ problems }) => problems), []);
  });
}

const STOPPED = /the backup has stopped: another cluster .*backup new-prefix/;

test(
  "Rule 12: a clone that starts first and the original both stop their backups, even after restarts",
  {},
  async (site) => {
    site.end();
    const clone = site.clone();
    await clone.start();
    await clone.write("TEST", 1);
    await clone.backedUp();
    // The original's Raft index and lengths overtake those of the clone before it reaches the
    // bucket.
    site.bucket.intercept = ({ from }) => from === "n1" ? "refused" : undefined;
    for (let left = 8; left > 0; left--) await site.restart();
    await site.write("real", 1);
    site.bucket.intercept = () => undefined;
    await site.write("real", 8);
    await site.checkFails(STOPPED);
    await clone.checkFails(STOPPED);
    await site.mustHaveOneHistory(clone);
    await assert.rejects(site.dump(), /receives uploads: .*may belong to the clone/);
    // The conflict persists even if its evidence is deleted from the bucket.
    clone.end();
    for (const part of ["claims/", "restore-points/", "segments/"]) {
      for (const name of site.names(part)) site.bucket.objects.delete(name);
    }
    await site.restart();
    await site.write("real", 1);
    await site.wait(4 * EVERY_MS);
    assert.match(site.backupProblems().join(), STOPPED);
    assert.deepEqual(site.names("restore-points/"), []);
  },
);

for (const nodes of [1, 3]) {
  test(
    `Rule 12: a snapshot of ${nodes} running nodes that starts later writes no data`,
    { nodes },
    async (site) => {
      const clone = site.clone();
      const written: string[] = [];
      await site.write("real", 1);
      await site.backedUp();
      site.bucket.onChange = ({ from, name }) => {
        if (from.startsWith("clone") && !/\/(probes|claims)\//.test(name)) written.push(name);
      };
      site.bucket.intercept = ({ from }) => from.startsWith("clone") ? "refused" : undefined;
      await clone.start();
      await clone.write("TEST", 1);
      await clone.restart();
      site.bucket.intercept = () => undefined;
      await clone.write("TEST", 8);
      await clone.checkFails(STOPPED);
      assert.deepEqual(written, []);
      // The original is idle. The conflict must survive a change of planner.
      await site.checkFails(STOPPED);
      await site.restart();
      await site.checkFails(STOPPED);
    },
  );
}

test(
  "Rule 12: if two clusters claim the backup concurrently, at most one uploads",
  {},
  async (site) => {
    site.end();
    const clone = site.clone();
    const claimCount = site.names("claims/").length;
    const next = claimObjectName("", { number: claimCount + 1, token: "" });
    const both = Promise.withResolvers<undefined>();
    const waiting = new Set<string>();
    const { promise: written, resolve } = Promise.withResolvers<undefined>();
    site.bucket.intercept = ({ from, kind, name }) => {
      if (kind === "prefixes") return written;
      if (kind !== "put" || !name.includes(next)) return;
      if (waiting.add(from).size === 2) both.resolve(undefined);
      return both.promise;
    };
    await site.start();
    await clone.start();
    await site.write("real", 1);
    await clone.write("TEST", 1);
    const writers = new Set<string>();
    site.bucket.onChange = ({ from, name }) => {
      if (name.includes("/tail/")) writers.add(from);
    };
    resolve(undefined);
    await site.checkFails(STOPPED);
    await clone.checkFails(STOPPED);
    assert.deepEqual([waiting.size, writers.size < 2], [2, true]);
    await site.mustHaveOneHistory(clone);
  },
);

test("Rule 12: the compaction of a clone uploads nothing", {
  settings: { "cleanup.policy": "compact", "min.compaction.lag.ms": "3600000" },
}, async (site) => {
  // Compaction processes only uploaded segments.
  await site.until(
    "it is stored",
    () => site.metadata.partitions.get("t")!.segments[0]!.stored !== null,
  );
  const clone = site.clone();
  const written: string[] = [];
  await site.write("real", 1);
  await site.backedUp();
  site.bucket.onChange = ({ from, name }) => {
    if (from.startsWith("clone") && name.includes("/segments/")) written.push(name);
  };
  await clone.start();
  const atOnce = { "min.compaction.lag.ms": "0", "min.cleanable.dirty.ratio": "0" };
  await clone.settle("a change", clone.insist(clone.random, (b) => b.changeSettings("t", atOnce)));
  await clone.checkFails(STOPPED);
  await site.wait(10 * EVERY_MS);
  assert.deepEqual(written, []);
});

test("Rule 12: a cluster with a conflict offloads nothing", { bounds: SWEEPS }, async (site) => {
  await site.write("real", 8);
  await site.backedUp();
  site.end();
  const clone = site.clone();
  const { promise: delay, resolve } = Promise.withResolvers<undefined>();
  let isSweeping = false;
  site.bucket.intercept = ({ kind, name }) => {
    if (kind !== "delete" || !name.includes("/segments/t~")) return;
    isSweeping = true;
    return delay;
  };
  await clone.start();
  await clone.settle("a deletion", clone.insist(clone.random, (b) => b.deleteTopic("t")));
  await clone.until("the clone sweeps", () => isSweeping);
  await site.start();
  await site.checkFails(STOPPED);
  const offload = { "local.retention.bytes": "0" };
  await site.settle("a change", site.insist(site.random, (b) => b.changeSettings("t", offload)));
  await site.wait(10 * EVERY_MS);
  resolve(undefined);
  await site.until("the objects are deleted", () => site.names("segments/t~").length === 0);
  assert.deepEqual(site.metadata.partitions.get("t")!.segments.filter(isOffloaded), []);
  await site.moveBackup();
  await site.verified();
  assert.deepEqual(await site.dump(), site.values);
});

test(
  "Rule 12: a cluster that is rolled back to disk snapshots continues under a new prefix",
  {},
  async (site) => {
    site.end();
    const putBack = site.copyDrives();
    const values = [...site.values];
    await site.start();
    await site.write("undone", 3);
    await site.backedUp();
    const undone = [...site.values];
    const old = site.backup.prefix;
    site.end();
    putBack(site);
    site.values = values;
    await site.start();
    await site.write("real", 7);
    await site.checkFails(STOPPED);
    await site.moveBackup();
    await site.verified();
    assert.deepEqual(site.backupProblems(), []);
    // A restore selects the new prefix automatically. The old prefix retains its history.
    assert.deepEqual(await site.dump(), site.values);
    assert.deepEqual(await site.dump({ prefix: old, atMs: Infinity }), undone);
  },
);

test(
  "Rule 12: after the backup moves, a clone does not sweep the offloaded segments under the old prefix",
  {
    bounds: SWEEPS,
    settings: { "local.retention.bytes": "0" },
  },
  async (site) => {
    const segments = () => site.metadata.partitions.get("t")!.segments;
    await site.write("real", 10);
    await site.until("segments are offloaded", () => segments().filter(isOffloaded).length >= 2);
    await site.backedUp();
    const old = site.backup.prefix;
    // The clone's metadata has all claims on the old prefix.
    site.bucket.intercept = () => "refused";
    await site.wait(2 * EVERY_MS);
    const clone = site.clone();
    const prefix = await site.moveBackup();
    await site.wait(EVERY_MS);
    site.bucket.intercept = ({ kind }) => kind === "copy" ? "refused" : undefined;
    await site.verified();
    await clone.start();
    await clone.settle("a deletion", clone.insist(clone.random, (b) => b.deleteTopic("t")));
    await site.wait(8 * SWEEPS.sweepEveryMs);
    assert.deepEqual(await site.dump({ prefix }), site.values);
    assert.match(clone.backupProblems().join(), STOPPED);
    site.bucket.intercept = () => undefined;
    await site.until("all are copied", () => segments().every(({ stored }) => stored !== old));
    for (const name of site.bucket.names(`${old}/`)) site.bucket.objects.delete(name);
    clone.end();
    await site.restart();
    await site.verified();
    assert.deepEqual([site.backupProblems(), await site.dump()], [[], site.values]);
  },
);

test("Claims: an outage leaves no conflict, and the sweep deletes old claims", {
  bounds: { sweepEveryMs: 10_000 },
}, async (site) => {
  site.bucket.intercept = ({ kind }) => kind === "put" ? "refused" : undefined;
  await site.write("real", 1);
  await site.wait(CLAIMS_MAX * EVERY_MS / 2);
  site.bucket.intercept = () => undefined;
  await site.restart();
  await site.backedUp();
  while (site.metadata.backup.claimCount < CLAIMS_MAX + 5) {
    await site.write("real", 1);
    await site.wait(EVERY_MS);
  }
  await site.until("a sweep", () => site.names("claims/").length <= CLAIMS_MAX + 1);
  await site.verified();
  assert.deepEqual([site.backupProblems(), await site.dump()], [[], site.values]);
});

test("Rule 13: an idle cluster detects an emptied bucket within two cycles", {}, async (site) => {
  await site.verified();
  site.bucket.objects.clear();
  await site.wait(2 * EVERY_MS);
  assert.match(site.backupProblems().join(), /is corrupt: missing from the bucket/);
  // The cause may be an unmounted disk, so an operator must decide.
  await site.checkFails(/is missing the prefix/);
  await site.restart();
  assert.match(site.backupProblems().join(), /latest restore point is corrupt/);
  assert.deepEqual(site.bucket.names(), []);
  await site.moveBackup();
  await site.verified();
  assert.deepEqual([site.backupProblems(), await site.dump()], [[], site.values]);
});

test(
  "Rule 13: a rolled-back bucket is detected within two cycles, and repaired",
  {},
  async (site) => {
    const old = new Map(site.bucket.objects);
    await site.write("real", 9);
    await site.verified();
    site.bucket.objects.clear();
    for (const [name, object] of old) site.bucket.objects.set(name, object);
    const sinceMs = site.clock.nowMs();
    await site.checkFails(/latest restore point is corrupt/);
    assert.ok(site.clock.nowMs() - sinceMs < 2 * EVERY_MS);
    await site.until("check passes", () => site.backupProblems().length === 0);
    assert.deepEqual(await site.dump(), site.values);
  },
);

for (const part of ["segments/", "tail/minutes/", "tail/pieces/", "meta/", "restore-points/"]) {
  for (const harm of ["deleted", "changed"]) {
    const bounds = part === "tail/pieces/" ? { pieceBytes: 1 } : {};
    test(
      `Rule 13: ${part} is ${harm}: check fails until it is repaired`,
      { bounds },
      async (site) => {
        await site.write("real", 1);
        await site.verified();
        const name = site.names(part).at(-1)!;
        if (harm === "deleted") site.bucket.objects.delete(name);
        else site.flipBit(name);
        await site.checkFails(/latest restore point is corrupt/);
        await site.until("check passes", () => site.backupProblems().length === 0);
        assert.deepEqual(await site.dump(), site.values);
      },
    );
  }
}

test(
  "Rule 13: a corrupt offloaded segment fails check, even after a restart, until it is repaired",
  {
    settings: { "local.retention.bytes": "0" },
  },
  async (site) => {
    await site.write("real", 8);
    await site.until(
      "it is offloaded",
      () => site.metadata.partitions.get("t")!.segments.some(isOffloaded),
    );
    const name = site.names("segments/")[0]!;
    const good = site.bucket.objects.get(name)!;
    site.flipBit(name);
    await site.checkFails(/objects without a local replica/);
    await site.restart();
    await site.backedUp();
    await site.wait(20 * EVERY_MS);
    assert.deepEqual([site.backup.missing, site.backup.isVerified], [[name], false]);
    site.bucket.objects.set(name, good);
    await site.verified();
    assert.deepEqual(site.backupProblems(), []);
  },
);

for (const error of ["archived", "missing"] as const) {
  for (const subject of ["replicated segment", "offloaded segment", "tail object"]) {
    const isRemote = subject === "offloaded segment";
    const settings = isRemote ? { "local.retention.bytes": "0" } : {};
    test(
      `Rule 13: a listed ${subject} that reads as ${error} fails check`,
      { settings },
      async (site) => {
        await site.write("real", 9);
        await site.until(
          "it is offloaded",
          () => !isRemote || site.metadata.partitions.get("t")!.segments.some(isOffloaded),
        );
        await site.verified();
        const broken = subject === "tail object"
          ? site.names("tail/").at(-1)
          : site.names("segments/")[0];
        site.bucket.intercept = ({ kind, name }) =>
          kind === "get" && name === broken
            ? Promise.reject(new ObjectStoreError(error, name))
            : undefined;
        await site.checkFails(isRemote ? /without a local replica/ : /restore point is corrupt/);
        site.bucket.intercept = () => undefined;
        await site.verified();
        assert.deepEqual([site.backupProblems(), await site.dump()], [[], site.values]);
      },
    );
  }
}

// An object store reports the checksum that it computed at upload. A forgery has the same effect as
// later corruption.
test("Rule 13: a repair does not trust the object store's checksum of a corrupt segment", {
  entries: 6,
  bounds: { blockBytes: 1 },
}, async (site) => {
  await site.write("real", 1);
  await site.until("it is stored", () => site.names("segments/t~").length > 0);
  await site.verified();
  const name = site.names("segments/t~")[0]!;
  const good = site.bucket.objects.get(name)!;
  site.bucket.objects.set(name, { ...good, bytes: forgedSegment(good.bytes) });
  await site.checkFails(/latest restore point is corrupt/);
  const offload = { "local.retention.bytes": "0" };
  await site.settle("a change", site.insist(site.random, (b) => b.changeSettings("t", offload)));
  await site.write("real", 12);
  await site.until(
    "it is offloaded",
    () => isOffloaded(site.metadata.partitions.get("t")!.segments[0]!),
  );
  assert.deepEqual(site.bucket.objects.get(name)!.bytes, good.bytes);
  await site.verified();
  assert.deepEqual(await site.dump(), site.values);
});

test("Verification: tail objects that a concurrent sweep replaces are not reported as corrupt", {
  entries: 100,
}, async (site) => {
  for (let left = 8; left > 0; left--) {
    await site.write("real", 1);
    await site.backedUp();
  }
  await site.verified();
  const { objects } = site.bucket;
  const originals = site.names("tail/minutes/");
  // Replaces objects as `reduceTail()` does: one before each inspection lists the tail objects, and
  // one after.
  const reduceNext = () => {
    const name = originals.pop();
    if (name === undefined) return;
    objects.set(reducedTailName(name, 1), objects.get(name)!);
    objects.delete(name);
  };
  site.bucket.intercept = ({ kind, name }) => {
    if (kind === "list" && /\/(tail|segments)\/$/.test(name)) reduceNext();
  };
  const damages = new Set<string | null>();
  await site.until("verifications", () => damages.add(site.backup.damage) && !originals.length);
  assert.deepEqual([...damages], [null]);
});

test("Verification: the cost per cycle does not grow with the backup", {}, async (site) => {
  await site.write("real", 800);
  await site.verified();
  await site.verified();
  const count = () => Object.values(site.bucket.requests).reduce((sum, each) => sum + each, 0);
  const before = count();
  const sinceMs = site.clock.nowMs();
  await site.verified();
  const perCycle = (count() - before) / ((site.clock.nowMs() - sinceMs) / EVERY_MS);
  assert.ok(site.names("segments/").length >= 200 && perCycle < 30, `${perCycle} requests`);
});

test("A full bucket triggers a sweep, and the backup resumes", {
  bounds: { cycleMsMax: 600, sweepEveryMs: 48_000 },
}, async (site) => {
  const [old] = site.names("segments/t~");
  await site.settle("a deletion", site.broker.deleteTopic("t"));
  await site.backedUp();
  // The next sweep is not due for a long time, and no object fits, not even an empty one.
  const isFull = () => site.bucket.objects.has(old!);
  site.bucket.intercept = ({ kind }) => kind === "put" && isFull() ? "denied" : undefined;
  const sinceMs = site.clock.nowMs();
  await site.settle("a topic", site.broker.createTopic("t", { partitions: 1, settings: {} }));
  site.values = [];
  await site.write("new", 2);
  await site.checkFails(/If the bucket is full, raise its quota, or lower backup.retention.ms/);
  await site.backedUp();
  assert.ok(site.clock.nowMs() - sinceMs < 10_000);
  assert.deepEqual(await site.dump(), site.values);
});

test(
  "After the backup moves, check fails until the new prefix has a restore point, and --at finds that prefix",
  {},
  async (site) => {
    const id = site.bucket.names()[0]!.slice(0, 36);
    const prefix = await site.moveBackup();
    assert.match(site.backupProblems().join(), /no known restore point yet/);
    await site.write("real", 2);
    await site.backedUp();
    assert.deepEqual(site.backupProblems(), []);
    const atMs = site.clock.wallMs() + 1000;
    await assert.rejects(site.dump({ prefix: id, atMs }), new RegExp(`--cluster ${prefix}`));
    assert.deepEqual(await site.dump({ prefix, atMs }), site.values);
  },
);

test(
  "After the backup moves twice, --at names the prefix that covers the requested time",
  {},
  async (site) => {
    const prefixes = [site.bucket.names()[0]!.slice(0, 36)];
    const timesMs: number[] = [];
    for (let moves = 0; moves <= 2; moves++) {
      if (moves > 0) prefixes.push(await site.moveBackup());
      await site.write("real", 2);
      await site.backedUp();
      await site.clock.runFor(2000);
      timesMs.push(site.clock.wallMs());
      await site.clock.runFor(2000);
    }
    for (const [right, atMs] of timesMs.entries()) {
      await site.dump({ prefix: prefixes[right]!, atMs });
      for (const prefix of prefixes.toSpliced(right, 1)) {
        await assert.rejects(
          site.dump({ prefix, atMs }),
          new RegExp(`--cluster ${prefixes[right]}`),
        );
      }
    }
  },
);
