/**
 * After each kind of deletion, searches all files of three nodes and all objects in their bucket
 * for marked values. A queue, transactions and idle topics share files and objects with the marked
 * values.
 *
 * @module
 */

import assert from "node:assert/strict";
import { parseRestorePointName } from "../../../server/features/backup/mod.ts";
import { sleep } from "../../../world/mod.ts";
import type { BackgroundJobReport } from "../../../server/common/mod.ts";
import { BackedUpSite } from "../bucket/backed_up_site.ts";
import { DELAY_MS, JOBS, TABLE } from "../bucket/clients.ts";
import type { Content } from "../bucket/history.ts";
import { drawBucketShape } from "../bucket/shape.ts";
import { GuaranteeViolationError, hasText } from "../bucket/site.ts";
import { SeededRandom } from "../world/mod.ts";

const MARK = "personal-data";
const PEOPLE = "people";
const QUIET = "quiet";
const QUIET_TABLE = "quiet-table";
const SEGMENT_ENTRIES = 8;
const KEYS = Array.from({ length: SEGMENT_ENTRIES + 3 }, (_, index) => `person ${index}`);

/**
 * A cluster whose intervals of minutes and days are scaled to fractions of a second. Node 2 leads
 * all partitions.
 */
class ErasureSite extends BackedUpSite {
  readonly own: SeededRandom = new SeededRandom("erasure clients");

  constructor() {
    const random = new SeededRandom("erasure");
    super({
      random,
      shape: {
        ...drawBucketShape(random.fork("shape"), "briefBucket"),
        maxSegmentEntries: SEGMENT_ENTRIES,
        clockRates: [],
        keyBytes: 1e6,
        bucket: { everyMs: 300, keepMs: 600 },
        bucketBounds: { cycleMsMax: 600, sweepEveryMs: 600, blockBytes: 300 },
      },
    });
    this.clients.isCalm = true;
  }

  /** Starts the cluster, and writes marked values to a sealed segment and to the open segment. */
  async prepare(topic: string, content: Partial<Content> = {}): Promise<void> {
    const { clients, own } = this;
    await this.begin({ hasLocalRetention: false, leaders: { all: 2 } });
    const topics = { [PEOPLE]: {}, [QUIET]: {}, [QUIET_TABLE]: { "cleanup.policy": "compact" } };
    for (const [name, settings] of Object.entries(topics)) {
      const options = { partitions: 1, settings, assigned: [[2, 1, 3]] };
      await this.settle("a topic is created", this.broker.createTopic(name, options));
    }
    await this.append(topic, KEYS.slice(0, -1).map((key) => ({ writer: MARK, key, ...content })));
    await this.settle("an order", clients.order(own));
    await this.settle("a job of the queue", clients.work(own));
    await this.settle("a transaction", clients.copy(JOBS[0], own));
    await this.awaitSweep();
    // The next sweep moves these to one shared object.
    await this.settle(
      "the last messages",
      Promise.all([
        clients.append(topic, [{ writer: MARK, key: KEYS.at(-1)!, ...content }], own),
        clients.append(QUIET, [{ writer: QUIET }], own),
        clients.append(QUIET_TABLE, [{ writer: QUIET, key: "key" }], own),
      ]),
    );
    await this.poll(
      "a quiet topic shares an object",
      () => this.bucket.objects.entries().some(isShared),
    );
    const places = this.search(MARK);
    for (const place of ["n1/", "n2/", "n3/", "/segments/"]) {
      assert.ok(places.some((name) => name.includes(place)), `${place} has the marked values`);
    }
  }

  /** Appends each message separately, so that segments are sealed at their limit. */
  async append(partition: string, contents: readonly Content[]): Promise<void> {
    for (const content of contents) {
      await this.settle("an append", this.clients.append(partition, [content], this.own));
    }
  }

  /** Waits for erasure without client writes, so that nothing overwrites the values by chance. */
  async awaitErased(): Promise<void> {
    await this.poll(
      () => `the values leave ${this.search(MARK)}`,
      () => this.search(MARK).length === 0,
    );
    for (const machine of this.machines) machine.crash("lost");
    assert.deepEqual(this.search(MARK), [], "a power loss brings nothing back");
    await this.start();
    await this.restoreEach();
  }

  async awaitSweep(): Promise<void> {
    const last = () => this.bucket.names(`${this.prefix}/sweeps/`).at(-1);
    const before = last();
    await this.poll("a sweep ends", () => last() !== before);
  }

  /**
   * Restores the oldest and the latest restore point, and compares them with the client history.
   */
  async restoreEach(): Promise<void> {
    const times = this.bucket.names().flatMap((name) => parseRestorePointName(name)?.timeMs ?? []);
    for (const timeMs of new Set([times[0]!, times.at(-1)!])) {
      assert.ok(await this.restore({ at: () => timeMs }));
    }
  }

  /** Waits until the job `bucket-sweep` fails or recovers. Returns the report of `check` on it. */
  async awaitSweepJob(
    { isFailing }: { isFailing: boolean },
  ): Promise<BackgroundJobReport["problem"]> {
    for (let attempt = 0; attempt < 100; attempt++) {
      const nodes = await this.settle("the metrics", this.broker.allStatuses());
      const problem = nodes.flatMap(({ jobs }) => jobs)
        .find(({ name, problem }) => name === "bucket-sweep" && problem)?.problem ?? null;
      if ((problem !== null) === isFailing) return problem;
      await this.settle("a pause", sleep(this.clock, 100));
    }
    assert.fail(isFailing ? "the sweep reports no problem" : "the sweep doesn't recover");
  }

  deletePeople(): Promise<unknown> {
    return this.settle("the deletion", this.broker.deleteTopic(PEOPLE));
  }
}

/** Whether an object contains both marked values and values of an idle topic. */
function isShared([name, { bytes }]: [string, { bytes: Uint8Array }]): boolean {
  return name.includes("/tail/days/") && hasText(bytes, MARK) && hasText(bytes, `${QUIET} `);
}

function test(name: string, play: (site: ErasureSite) => Promise<void>): void {
  Deno.test(name, async () => {
    const site = new ErasureSite();
    try {
      await play(site);
    } catch (error) {
      if (!(error instanceof GuaranteeViolationError)) throw error;
    } finally {
      site.end();
    }
    assert.ok(site.problems.length === 0, site.problems.join("\n"));
  });
}

test("No file or object contains a value of a deleted topic", async (site) => {
  await site.prepare(PEOPLE, { dueMs: site.clock.wallMs() + DELAY_MS });
  await site.deletePeople();
  await site.awaitErased();
});

test("No file or object contains a value that retention has deleted", async (site) => {
  await site.prepare(PEOPLE);
  await site.settle("a setting", site.broker.changeSettings(PEOPLE, { "retention.ms": "1000" }));
  await site.awaitErased();
});

test("No file or object contains a trimmed value, including from the open segment", async (site) => {
  await site.prepare(PEOPLE);
  await site.settle("the trim", site.broker.deleteRecords(PEOPLE, KEYS.length));
  await site.awaitErased();
});

test("No file or object contains a value whose key has a tombstone, in any generation", async (site) => {
  await site.prepare(TABLE);
  const lag = { "max.compaction.lag.ms": "500" };
  await site.settle("a setting", site.broker.changeSettings(TABLE, lag));
  await site.append(TABLE, [{ writer: MARK, key: KEYS[0]! }, { writer: "stays", key: "other" }]);
  const isRewritten = (name: string) => name.includes(`/segments/${TABLE}~`) && !/-0$/.test(name);
  await site.poll("compaction copies the values", () => site.search(MARK).some(isRewritten));
  await site.append(TABLE, KEYS.map((key) => ({ writer: "eraser", key, isTombstone: true })));
  await site.awaitErased();
});

test("No file contains a deleted value after power losses, including on a node that was down", async (site) => {
  await site.prepare(PEOPLE);
  const [, second, third] = site.machines;
  third!.crash();
  await site.deletePeople();
  await site.poll(
    "node 2 has deleted its logs",
    () => !second!.node!.inspect().store.list().some(({ name }) => name.includes(PEOPLE)),
  );
  second!.crash();
  await site.start();
  await site.awaitErased();
});

test("A sweep reports an unreadable tail object, and erases the others", async (site) => {
  await site.prepare(PEOPLE);
  const name = `${site.prefix}/tail/days/0-damaged`;
  await site.settle("a write", site.bucket.store().put(name, new Uint8Array(100)));
  await site.deletePeople();
  await site.poll("the values are erased", () => site.search(MARK).length === 0);
  const { advice, error } = (await site.awaitSweepJob({ isFailing: true }))!;
  assert.ok(error.includes(name), error);
  assert.match(advice, /delete it from the bucket/);
  site.bucket.objects.delete(name);
  await site.awaitSweepJob({ isFailing: false });
});

test("A sweep holds only one shared object in memory while it removes deleted values", async (site) => {
  await site.prepare(PEOPLE);
  const [name, shared] = site.bucket.objects.entries().find(isShared)!;
  for (const suffix of "abc") site.bucket.objects.set(`${name}${suffix}`, shared);
  // A copy is in memory from its write until the deletion of its original.
  const held = new Set<string>();
  let heldMax = 0;
  site.bucket.intercept = async ({ kind, name }) => {
    const original = /^(.*\/tail\/.*)-r\d+$/.exec(name)?.[1];
    if (kind === "delete") held.delete(name);
    if (kind !== "put" || original === undefined) return;
    heldMax = Math.max(heldMax, held.add(original).size);
    await sleep(site.clock, 50);
  };
  await site.deletePeople();
  await site.poll("the values are erased", () => site.search(MARK).length === 0);
  assert.equal(heldMax, 1);
});
