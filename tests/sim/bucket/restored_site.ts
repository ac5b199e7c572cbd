/**
 * A cluster that is restored from a copy of a bucket: what clients find there, and how they go on.
 *
 * @module
 */

import { errorCodeOf } from "../../../server/common/mod.ts";
import {
  Backup,
  leavingInBucket,
  planRestore,
  restore,
  type RestorePlan,
} from "../../../server/features/backup/restore/mod.ts";
import { crc32cByTables as crc32c } from "../../../storage/mod.ts";
import { sleep } from "../../../world/mod.ts";
import type { SimObject } from "../world/mod.ts";
import { checkOutputs, checkSame, type Seen } from "./checks.ts";
import { BILLING, Clients, DAY_MS, DELAY_MS, JOBS, ORDERS, PRODUCER_ID } from "./clients.ts";
import type { BucketHistory } from "./history.ts";
import { drain, look } from "./look.ts";
import { Site, type SiteOptions } from "./site.ts";

/** What a restore begins with. */
export interface Remains {
  readonly objects: ReadonlyMap<string, SimObject>;
  /** The id of the cluster that is restored. */
  readonly folder: string;
  /** The date, and how much the bucket's is wrong, in milliseconds. */
  readonly wallMs: number;
  readonly dateErrorMs: number;
}

/** See above. */
export class RestoredSite extends Site {
  readonly #history: BucketHistory;
  readonly #folder: string;
  readonly #options: SiteOptions & { history: BucketHistory };

  constructor(options: SiteOptions & { history: BucketHistory }, remains: Remains) {
    super(options);
    this.#history = options.history;
    this.#folder = remains.folder;
    this.#options = options;
    this.clock.jumpWall(remains.wallMs - this.clock.wallMs());
    this.bucket.dateErrorMs = remains.dateErrorMs;
    for (const [name, object] of remains.objects) this.bucket.objects.set(name, object);
    this.bucket.onChange = ({ kind, name }) => {
      if (name.startsWith(`${remains.folder}/`)) this.fail(`${kind} ${name}: in the old folder`);
    };
  }

  /** As `walrus restore --dry-run --at`. */
  plan(atMs?: number): Promise<RestorePlan> {
    const source = { store: this.bucket.store("restore"), clock: this.clock, crc32c };
    const planned = Backup.open(source, { clusterId: this.#folder })
      .then((backup) => planRestore(backup, atMs === undefined ? {} : { atMs }));
    return this.settle("the restore is planned", planned);
  }

  /** Restores to the first machine, and starts it. Half of the restores download only what they must. Returns the number of holes. */
  async restore(plan: RestorePlan): Promise<number> {
    const { drive } = this.machines[0]!;
    const world = { disk: drive.mount(), clock: this.clock, random: this.random, crc32c };
    const chosen = this.random.chance(0.5) ? leavingInBucket(plan) : Promise.resolve(plan);
    const options = { nodeId: 1, limits: this.shape.storage };
    const restored = chosen.then((plan) => restore(plan, world, options));
    const { holes } = await this.settle("the restore ends", restored);
    // What it hasn't synced is lost.
    drive.crash("lost");
    await this.start(1);
    return holes.length;
  }

  /** The old cluster's clients have lived on, and now use this one. `seen`: what it began with. */
  async goOn(old: Clients, seen: Seen): Promise<void> {
    await this.start();
    await this.settle("the producer goes on", this.#produce(old, seen));
    const clients = new Clients(this, this.#history);
    clients.isCalm = true;
    const work = async (step: () => Promise<boolean>) => {
      while (await step().catch(() => sleep(this.clock, 10).then(() => true)));
    };
    const copy = async () => {
      for (const job of JOBS) await work(() => clients.copy(job, this.random));
    };
    const bill = work(() => clients.bill(this.random));
    await this.settle("groups and jobs go on", Promise.all([copy(), bill]));
    for (const { epoch, producerId, transactionalId } of clients.producers) {
      if (!old.producers.some((each) => each.producerId === producerId)) continue;
      this.fail(`${transactionalId} gets epoch ${epoch} of the producer id of an old process`);
    }
    const after = await this.#lookWhenStable();
    for (const problem of checkOutputs(after)) this.fail(`after going on: ${problem}`);
    for (const { name, source } of [...JOBS, { name: BILLING, source: ORDERS }]) {
      const last = Math.max(-1, ...after.partitions.get(source)!.messages.keys());
      if (after.positions.get(name)! <= last) this.fail(`${name} doesn't reach ${last}`);
    }
  }

  async #lookWhenStable(): Promise<Seen> {
    for (;; await this.wait(10)) {
      const seen = await look(this, this.#history, { isQueueAsked: false });
      if (seen.partitions.values().every(({ next, stable }) => next === stable)) return seen;
    }
  }

  /** A batch that was restored is still recognized. Then the producer leaves a gap, which is accepted once. */
  async #produce({ orders }: Clients, seen: Seen): Promise<void> {
    const append = (batch: Uint8Array) =>
      this.insist(
        this.random,
        (broker) =>
          broker.openAppends().append(ORDERS, batch).catch((error) => {
            if (errorCodeOf(error) === "outOfOrderSequence") return null;
            throw error;
          }),
      );
    const { messages, next } = seen.partitions.get(ORDERS)!;
    const kept = orders.findLast((each) => each.messages.at(-1) === messages.get(next - 1)?.sent);
    if (kept !== undefined && await append(kept.batch) !== next - kept.messages.length) {
      this.fail("the last batch of orders isn't recognized when it is repeated");
    }
    const sequence = orders.flatMap(({ messages }) => messages).length;
    const order = (baseSequence: number) => {
      const producer = { producerId: PRODUCER_ID, producerEpoch: 0, baseSequence };
      const timestampMs = this.clock.wallMs();
      return append(this.#history.pack([{ writer: "order" }], { producer, timestampMs }).batch);
    };
    if (await order(sequence) !== next) this.fail(`the producer's batch ${sequence} is refused`);
    if (await order(sequence + 2) !== null) this.fail("the producer leaves a second gap");
  }

  /**
   * The old folder is deleted when no segment needs it, and this cluster burns down, too. Its own backup must have all that
   * it has.
   */
  async restoreInTurn(): Promise<void> {
    const { clusterId: folder } = this.broker.describeCluster(0), { bucket, clock, shape } = this;
    const segments = () => [...this.metadata.partitions.values()].flatMap((each) => each.segments);
    await this.until(
      "no segment needs the old folder",
      () => segments().every(({ stored }) => stored !== this.#folder),
    );
    for (const name of bucket.names(`${this.#folder}/`)) bucket.objects.delete(name);
    const before = await this.#lookWhenStable();
    await this.wait(4 * shape.bucket!.everyMs);
    const next = new RestoredSite(
      { ...this.#options, random: this.random.fork("next"), shape: { ...shape, nodes: 1 } },
      { objects: bucket.objects, folder, wallMs: clock.wallMs(), dateErrorMs: bucket.dateErrorMs },
    );
    try {
      if (await next.restore(await next.plan()) > 0) next.fail("it has holes");
      const after = await look(next, this.#history, { isQueueAsked: false });
      for (const problem of checkSame(before, after)) next.fail(problem);
    } finally {
      next.end();
      for (const problem of next.problems) this.fail(`restored again: ${problem}`);
    }
  }

  /** Lets the delays end. Then the queue must give out the delayed orders of `seen`. */
  async awaitDelayed(seen: Seen): Promise<void> {
    // A node that runs doesn't believe such a jump.
    this.end();
    this.clock.jumpWall(DELAY_MS + DAY_MS);
    await this.start();
    const { free } = await this.settle("delayed orders are given out", drain(this));
    for (const [offset, { sent }] of seen.partitions.get(ORDERS)!.messages) {
      if (sent!.dueMs === undefined || free.includes(offset)) continue;
      this.fail(`the queue doesn't give out order ${offset} when it is due`);
    }
  }
}
