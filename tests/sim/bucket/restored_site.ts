/**
 * A cluster that is restored from a copy of a bucket. Checks the restored state, and that clients
 * can resume.
 *
 * @module
 */

import { errorCodeOf } from "../../../server/common/mod.ts";
import {
  Backup,
  planInPlace,
  planRestore,
  restore,
  type RestorePlan,
} from "../../../server/features/backup/restore/mod.ts";
import { crc32cByTables as crc32c } from "../../../storage/mod.ts";
import { sleep } from "../../../world/mod.ts";
import type { Machine } from "../machine.ts";
import type { SimObject } from "../world/mod.ts";
import { checkOutputs, checkSame, type ObservedCluster } from "./checks.ts";
import { BILLING, Clients, DAY_MS, DELAY_MS, JOBS, ORDERS, PRODUCER_ID } from "./clients.ts";
import type { BucketHistory } from "./history.ts";
import { drain, observeCluster } from "./observe.ts";
import { Site, type SiteOptions } from "./site.ts";

/** The input of a restore. */
export interface RestoreInput {
  readonly objects: ReadonlyMap<string, SimObject>;
  /** The id of the source cluster. */
  readonly prefix: string;
  /** The wall-clock time, and the clock skew of the object store, in milliseconds. */
  readonly wallMs: number;
  readonly dateErrorMs: number;
}

/** A restored cluster. `BackedUpSite.restore()` creates it. */
export class RestoredSite extends Site {
  readonly #history: BucketHistory;
  readonly #prefix: string;
  readonly #options: SiteOptions & { history: BucketHistory };

  constructor(options: SiteOptions & { history: BucketHistory }, remains: RestoreInput) {
    super(options);
    this.#history = options.history;
    this.#prefix = remains.prefix;
    this.#options = options;
    this.clock.jumpWall(remains.wallMs - this.clock.wallMs());
    this.bucket.dateErrorMs = remains.dateErrorMs;
    for (const [name, object] of remains.objects) this.bucket.objects.set(name, object);
    this.bucket.onChange = ({ kind, name }) => {
      if (name.startsWith(`${remains.prefix}/`)) this.fail(`${kind} ${name}: under the old prefix`);
    };
  }

  /**
   * Omits the nodes that have yet to join. Retries would delay the first read until retention has
   * run.
   */
  protected override get targets(): readonly Machine[] {
    return this.machines.filter(({ state }, at) => at === 0 || state !== "off");
  }

  /** Equivalent to `walrus restore --dry-run --at`. */
  plan(atMs?: number): Promise<RestorePlan> {
    const source = { store: this.bucket.store("restore"), clock: this.clock, crc32c };
    const planned = Backup.open(source, { clusterId: this.#prefix })
      .then((backup) => planRestore(backup, atMs === undefined ? {} : { atMs }));
    return this.settle("the restore is planned", planned);
  }

  /**
   * Restores to the first machine and starts it. Half of the restores download only the required
   * data. Returns the number of holes.
   */
  async restore(plan: RestorePlan): Promise<number> {
    const { drive } = this.machines[0]!;
    const world = { disk: drive.mount(), clock: this.clock, random: this.random, crc32c };
    const chosen = this.random.chance(0.5) ? planInPlace(plan) : Promise.resolve(plan);
    const options = { nodeId: 1, limits: this.shape.storage };
    const restored = chosen.then((plan) => restore(plan, world, options));
    const { holes } = await this.settle("the restore ends", restored);
    // Data that the restore has not synced is lost.
    drive.crash("lost");
    await this.start(1);
    return holes.length;
  }

  /**
   * Resumes the source cluster's clients against this cluster. `seen` is the state right after the
   * restore.
   */
  async goOn(old: Clients, seen: ObservedCluster): Promise<void> {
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

  async #lookWhenStable(): Promise<ObservedCluster> {
    for (;; await this.wait(10)) {
      const seen = await observeCluster(this, this.#history, { readsQueue: false });
      if (seen.partitions.values().every(({ next, stable }) => next === stable)) return seen;
    }
  }

  /**
   * Checks that a restored batch is still detected as a duplicate, and that one sequence gap is
   * accepted.
   */
  async #produce({ orders }: Clients, seen: ObservedCluster): Promise<void> {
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
   * Deletes the old prefix once no segment depends on it, then destroys this cluster too. Its own
   * backup must contain all its data.
   */
  async restoreInTurn(): Promise<void> {
    const { clusterId: prefix } = this.broker.describeCluster(0);
    const { bucket, clock, shape } = this;
    const segments = () => [...this.metadata.partitions.values()].flatMap((each) => each.segments);
    await this.until(
      "no segment needs the old prefix",
      () => segments().every(({ stored }) => stored !== this.#prefix),
    );
    for (const name of bucket.names(`${this.#prefix}/`)) bucket.objects.delete(name);
    const before = await this.#lookWhenStable();
    await this.wait(4 * shape.bucket!.everyMs);
    const next = new RestoredSite(
      { ...this.#options, random: this.random.fork("next"), shape: { ...shape, nodes: 1 } },
      { objects: bucket.objects, prefix, wallMs: clock.wallMs(), dateErrorMs: bucket.dateErrorMs },
    );
    try {
      if (await next.restore(await next.plan()) > 0) next.fail("it has holes");
      const after = await observeCluster(next, this.#history, { readsQueue: false });
      for (const problem of checkSame(before, after)) next.fail(problem);
    } finally {
      next.end();
      for (const problem of next.problems) this.fail(`restored again: ${problem}`);
    }
  }

  /**
   * Advances time past the delays, and checks that the queue delivers the delayed orders of `seen`.
   */
  async awaitDelayed(seen: ObservedCluster): Promise<void> {
    // A running node would ignore such a clock jump.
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
