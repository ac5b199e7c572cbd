/**
 * Corrupts a cluster's bucket at random under client load: objects are deleted, modified or
 * replaced, the bucket is emptied or rolled back, and a clone of the cluster writes to it. Whenever
 * `check` passes, a restore must pass all checks of the scenario `bucket`.
 *
 * `check` reflects the last backup cycle and the last verification. After each corruption, either
 * `check` must fail or both must run again within a deadline. The test then restores as soon as
 * `check` passes. Only the loss of an offloaded segment may cause `check` to fail permanently.
 *
 * `WALRUS_TEST_EFFORT=20` runs more seeds, and `--filter "seed 7:"` replays one of them.
 *
 * @module
 */

import assert from "node:assert/strict";
import { sleep } from "../../../world/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { testSeeds } from "../../helpers/world/test_effort.ts";
import { SeededRandom, type SimObject } from "../world/mod.ts";
import { BackedUpSite } from "./backed_up_site.ts";
import { ORDERS } from "./clients.ts";
import { drawBucketShape } from "./shape.ts";
import { GuaranteeViolationError, Site } from "./site.ts";

const HARMS_PER_SEED = 3;
const EVERY_MS = 250;
/** Time for the backup status to propagate from the planner to the other nodes, in milliseconds. */
const STATUS_LAG_MS = 50;

/** A cluster whose bucket the test corrupts. */
class CorruptedSite extends BackedUpSite {
  readonly #random: SeededRandom;
  readonly #clones: Site[] = [];
  /** Whether the object of an offloaded segment may be lost. */
  readonly #hasLocalRetention: boolean;
  /** The objects that `check` advises the operator to delete. */
  #replaced: readonly string[] = [];

  constructor(seed: number) {
    const random = new SeededRandom(`damage ${seed}`);
    const drawn = drawBucketShape(random.fork("shape"), "briefBucket");
    const sweepEveryMs = random.pick([700, 1e9]);
    super({
      random,
      shape: {
        ...drawn,
        clockRates: [],
        thinkMsMax: 500,
        bucket: { everyMs: EVERY_MS, keepMs: 600 },
        bucketBounds: {
          ...drawn.bucketBounds,
          silentMs: 60_000,
          cycleMsMax: 1000,
          sweepEveryMs,
          // The verification samples the entire backup.
          sampleObjectsMax: Infinity,
        },
      },
    });
    this.#random = random.fork("harms");
    this.#hasLocalRetention = random.chance(0.3);
    this.bucket.hasCreateOnly = random.chance(0.7);
    this.bucket.latencyMs = { min: 0.1, max: 1 };
  }

  async play(seed: number): Promise<void> {
    const harms = [
      () => this.#corruptSome(() => undefined),
      () => this.#corruptSome((object) => this.#changed(object)),
      () => this.#rollBack(),
      () => this.#startClone(),
      () => this.bucket.names().forEach((name) => this.harm(name, undefined)),
      () => this.#corruptSome(() => this.#random.pick([...this.bucket.objects.values()])),
    ];
    await this.begin({ hasLocalRetention: this.#hasLocalRetention });
    this.clients.start();
    for (let count = 0; count < HARMS_PER_SEED; count++) {
      await this.wait(this.#random.between(500, 1500));
      // Each kind of corruption comes first in one of six consecutive seeds.
      await (count === 0 ? harms[seed % harms.length]! : this.#random.pick(harms))();
      if (this.#random.chance(0.3)) this.#restartOne();
      if (!await this.#restoreWhenCheckPasses()) return;
    }
  }

  override end(): void {
    super.end();
    for (const clone of this.#clones.splice(0)) clone.end();
  }

  /** Restores as soon as `check` passes. Returns false if it fails permanently. */
  async #restoreWhenCheckPasses(): Promise<boolean> {
    let corruptedMs = this.clock.nowMs();
    const sinceMs = (ageMs: number) => this.clock.nowMs() - ageMs - STATUS_LAG_MS;
    const passes = () => {
      const { backupLagMs, isVerified, unverifiedMs } = this.backup;
      return isVerified && sinceMs(Math.max(backupLagMs, unverifiedMs)) > corruptedMs &&
        this.backupProblems().length === 0;
    };
    const says = (text: RegExp) => this.backupProblems().some((line) => text.test(line));
    for (let moves = 0; !passes(); await this.wait(20)) {
      const waitedMs = this.clock.nowMs() - corruptedMs;
      const isLost = says(/objects without a local replica/) ||
        (moves > 0 && waitedMs > 2000 && says(/is missing the prefix/));
      if (isLost) {
        assert.ok(this.#hasLocalRetention, `${this.backupProblems()}`);
        return false;
      }
      const [, listed] = /replaced in the bucket: (.*?)(?:, and \d+ more)?\. Delete/
        .exec(this.backup.damage ?? "") ?? [];
      const replaced = listed?.split(", ") ?? [];
      for (const name of replaced) if (!this.#replaced.includes(name)) this.harm(name, undefined);
      this.#replaced = replaced;
      if (says(/has stopped/) || (waitedMs > 2000 && says(/is missing the prefix/))) {
        assert.ok(++moves <= 2, `${this.backupProblems()}`);
        await this.moveBackup();
        corruptedMs = this.clock.nowMs();
        await this.wait(EVERY_MS);
      }
      assert.ok(
        waitedMs < 60_000,
        `check says "${this.backupProblems()}": ${JSON.stringify(this.backup)}`,
      );
    }
    assert.ok(
      await this.restore({ sinceMs: sinceMs(this.backup.backupLagMs) }),
      "no restore point",
    );
    return true;
  }

  /** Corrupts one object, a fraction of all objects, or all objects of one kind. */
  #corruptSome(change: (object: SimObject) => SimObject | undefined): void {
    const random = this.#random;
    const kind = random.pick(["", "", "tail/", "segments/", "me", "claims/"]);
    const names = this.bucket.names(`${this.prefix}/${kind}`);
    const share = random.pick([0.1, 0.4, 1]);
    for (const name of names.filter(() => random.chance(share))) {
      const object = change(this.bucket.objects.get(name)!);
      this.harm(
        name,
        object && { ...object, modifiedMs: this.bucket.objects.get(name)!.modifiedMs },
      );
    }
  }

  /** Flips a bit in the object, or truncates it. */
  #changed(object: SimObject): SimObject {
    const bytes = object.bytes.slice();
    const at = this.#random.below(Math.max(1, bytes.length));
    if (this.#random.chance(0.3)) return { ...object, bytes: bytes.slice(0, at) };
    if (bytes.length > 0) bytes[at]! ^= 1 << this.#random.below(8);
    return { ...object, bytes };
  }

  #rollBack(): void {
    const old = new Map<string, SimObject | undefined>();
    const count = this.#random.below(this.changes.length);
    for (const { name, object } of this.changes.slice(0, count)) old.set(name, object);
    for (const name of new Set([...old.keys(), ...this.bucket.names()])) {
      if (old.get(name) !== this.bucket.objects.get(name)) this.harm(name, old.get(name));
    }
  }

  /** Starts a clone that has different orders at the same offsets, and leaves it running. */
  async #startClone(): Promise<void> {
    const random = this.#random.fork(`clone ${this.changes.length}`);
    const clone = new Site({ random, shape: this.shape, cloneOf: this });
    this.copyDrives()(clone);
    this.#clones.push(clone);
    // Either cluster may reach the bucket first.
    const late = random.pick(["clone", "n", "nobody"]);
    this.bucket.intercept = ({ from }) => from.startsWith(late) ? "refused" : undefined;
    for (const machine of clone.machines) machine.start();
    const write = async () => {
      for (let left = 8; left > 0; left--, await sleep(this.clock, 100)) {
        const batch = keyedBatch([{ key: "clone", value: "clone" }]);
        await clone.insist(random, (broker) => broker.openAppends().append(ORDERS, batch));
      }
    };
    await this.settle("the clone writes", write());
    this.bucket.intercept = () => undefined;
    await this.wait(2 * EVERY_MS);
  }

  #restartOne(): void {
    const machine = this.#random.pick(this.machines);
    machine.kill();
    machine.start();
  }
}

/** A compaction replaces a segment during the verification that finds its object missing. */
const COMPACTION_SEED = 53031518;

for (const seed of new Set([...testSeeds(6), COMPACTION_SEED])) {
  Deno.test(`Random bucket corruption, seed ${seed}: a restore is complete whenever check passes`, async () => {
    const site = new CorruptedSite(seed);
    try {
      await site.play(seed);
    } catch (error) {
      if (!(error instanceof GuaranteeViolationError)) throw error;
    } finally {
      site.end();
    }
    assert.ok(site.problems.length === 0, site.problems.join("\n"));
  });
}
