/**
 * Fault injection for the simulated bucket: deviations from S3, failures of single requests,
 * outages, and externally deleted objects. It also delays the backup planner between its RPCs.
 *
 * @module
 */

import { parseSegmentObjectName } from "../../../server/features/backup/mod.ts";
import { segmentOf } from "../../../server/metadata/mod.ts";
import { sleep } from "../../../world/mod.ts";
import type { BucketRequest, Fate, SeededRandom } from "../world/mod.ts";
import type { BackedUpSite } from "./backed_up_site.ts";

const HOUR_MS = 3_600_000;
const FATES: readonly Fate[] = [
  "refused",
  "denied",
  "lost",
  "cut",
  "slow",
  "slowResponse",
  "late",
  "repeated",
];
/** Fraction of requests that get a fault, excluding outages. */
const FATE_SHARES: readonly number[] = [0, 0.02, 0.06, 0.12];

/** Injects the bucket faults of one simulation. Create it before the nodes start. */
export class BucketFaults {
  /** Number of injected faults by kind. */
  readonly counts: Record<string, number> = {};
  readonly #site: BackedUpSite;
  readonly #random: SeededRandom;
  /**
   * Objects that a node has checked before offloading. The protocol can't survive their deletion
   * after that check.
   */
  readonly #looked: Set<string> = new Set();
  #outage: ((request: BucketRequest) => Fate | undefined) | null = null;
  #isRunning = false;

  constructor(site: BackedUpSite) {
    this.#site = site;
    const { bucket, machines, shape } = this.#site;
    const random = site.random.fork("bucket faults");
    this.#random = random;
    const wrongMs = () => random.pick([0, 0, HOUR_MS, -HOUR_MS]);
    bucket.latencyMs = { min: 0.5, max: random.pick([2, 10]) };
    // One request may use most of a backup cycle's timeout.
    bucket.longMs = { min: 50, max: shape.bucketBounds!.cycleMsMax! };
    bucket.listLagMs = random.pick([0, 0, 300]);
    bucket.pageObjectsMax = random.pick([7, 1000, 1000]);
    bucket.hasCreateOnly = random.chance(0.7);
    bucket.hasChecksums = random.chance(0.7);
    bucket.dateErrorMs = wrongMs();
    for (const machine of machines) machine.dateErrorMs = wrongMs();
    bucket.intercept = (request) => {
      if (request.kind === "head") this.#looked.add(request.name);
      return this.#outage?.(request);
    };
    const { onFate } = bucket;
    bucket.onFate = (request, fate) => {
      this.#count(fate);
      onFate(request, fate);
    };
  }

  /** Injects faults until {@link end}. */
  async run(): Promise<void> {
    const { bucket, clock, shape } = this.#site;
    const random = this.#random;
    const share = random.pick(FATE_SHARES);
    const mayVanish = random.chance(0.25);
    bucket.chances = Object.fromEntries(FATES.map((fate) => [fate, share / FATES.length]));
    const stepMsMax = random.pick([0, 40, 120]);
    this.#site.onStep = ({ kind }) => {
      const isDelayed = (kind === "refresh" || kind === "ends") && stepMsMax > 0;
      if (isDelayed && random.chance(0.3)) return sleep(clock, random.between(0, stepMsMax));
    };
    this.#isRunning = true;
    for (;;) {
      await sleep(clock, random.between(0, 2 * shape.faultEveryMs));
      if (!this.#isRunning) return;
      if (mayVanish) this.#vanish();
      if (random.chance(0.4)) await this.#failForSome();
    }
  }

  /** Stops injecting faults. Requests in flight still arrive. */
  end(): void {
    this.#isRunning = false;
    this.#outage = null;
    this.#site.bucket.chances = {};
    this.#site.onStep = () => {};
  }

  /**
   * Applies one fault for some time to all requests or one kind of request, from one node or from
   * all nodes.
   */
  async #failForSome(): Promise<void> {
    const { clock, machines, transcript } = this.#site;
    const random = this.#random;
    const host = random.chance(0.6) ? random.pick(machines).host : null;
    const only = random.pick([null, null, "put", "put", "get", "delete"]);
    const fate = random.pick(FATES);
    this.#count("outage");
    transcript.add("nemesis", `${only ?? "all"} of ${host ?? "all"}: ${fate}`);
    this.#outage = ({ from, kind }) =>
      from === (host ?? from) && kind === (only ?? kind) ? fate : undefined;
    await sleep(clock, random.between(50, 800));
    this.#outage = null;
  }

  /** Deletes the object of a segment that still has local replicas. */
  #vanish(): void {
    const { bucket, history: { truth: { state } } } = this.#site;
    const names = bucket.names().filter((name) => {
      const id = parseSegmentObjectName(name);
      const partition = id && state.partitions.get(id.partition);
      const segment = partition && segmentOf(partition, id.segment);
      return segment && segment.replicas.length > 0 && !this.#looked.has(name);
    });
    if (names.length === 0) return;
    this.#count("vanished");
    this.#site.vanish(this.#random.pick(names));
  }

  #count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }
}
