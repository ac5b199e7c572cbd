/**
 * Guards all access to the bucket. It allows requests only after verifying the bucket's identity,
 * and diagnoses problems with the bucket.
 *
 * - **Identity.** The correct bucket has `cluster.json` under the backup prefix. A cluster without
 *   uploads creates it.
 * - **Health.** A probe object is written, read and deleted at startup, once a day, and after
 *   failed requests.
 * - **Sharing.** Each node writes a marker object and looks for those of its peers. A missing
 *   marker means that the nodes use different buckets.
 *
 * @module
 */

import {
  Backoff,
  type Clock,
  isObjectStoreError,
  listObjects,
  type Logger,
  type ObjectStore,
  ObjectStoreError,
  type ObjectStoreErrorKind,
  type Random,
  type Timer,
} from "../../../world/mod.ts";
import { backupPrefixOf, isOffloaded, type Metadata, type NodeInfo } from "../../metadata/mod.ts";
import { counter, defineRowMetrics, gauge, type Metrics } from "../../metrics/mod.ts";
import { BUCKET_FORMAT } from "./data_object.ts";
import { clusterObjectName, probeObjectName } from "./names.ts";
import type { ObjectBuilder } from "./object_builder.ts";

const PROBE_EVERY_MS = 86_400_000;
/** Age at which a marker object is assumed to belong to a past node epoch, in milliseconds. */
const STALE_MARKER_MS = 3 * PROBE_EVERY_MS;
/**
 * Number of backup cycles after which `cluster.json` is checked again, in case a volume was
 * unmounted.
 */
const RECHECK_CYCLES = 10;
/** Initial backoff between checks, as a fraction of a backup cycle. It doubles up to one cycle. */
const FIRST_BACKOFF_CYCLES = 1 / 64;
/** Time allowed for a peer to start and write its marker object, in milliseconds. */
const PEER_GRACE_MS = 15_000;

const ADVICE: Readonly<Partial<Record<ObjectStoreErrorKind, string>>> = {
  denied: "Check the credentials, and their permissions to write, read and list objects",
  noBucket:
    "Check the name in --bucket, or the mount. Walrus does not create the bucket or directory. " +
    "If the bucket was emptied permanently, run: walrus cli backup new-prefix",
};
const FULL_ADVICE =
  "If the bucket is full, raise its quota, or lower backup.retention.ms to delete older restore points";
/**
 * Matches the errors of a full bucket or disk. A match only changes the advice for the operator.
 * Garbage collection doesn't depend on it.
 */
const FULL_ERROR = /quota|storage ?full|no space|cap exceeded|\b507\b/i;
const OUTAGE_ADVICE =
  "Check the network, and AWS_ENDPOINT_URL_S3 or the mount. Appends are not affected, and the backup will catch up";

/** The health of one node's access to the bucket. */
export interface BucketHealth {
  url: string;
  /** Why the node cannot use the bucket, or `null` if it can. */
  problem: { text: string; advice: string } | null;
  /** Harmful bucket settings that do not stop the backup. */
  warnings: string[];
  /** Live nodes whose marker objects are missing from this node's bucket. */
  unseenNodes: number[];
}

/** Dependencies of {@link BucketGuard}. */
export interface BucketGuardDeps {
  random: Random;
  store: ObjectStore;
  clusterId: string;
  self: Pick<NodeInfo, "id" | "nodeEpoch">;
  metadata: Pick<Metadata, "state" | "refresh">;
  isLive: (node: number) => boolean;
  clock: Clock;
  logger: Logger;
  /** The current `backup.interval.ms`. */
  everyMs: number;
}

/** The bucket lacks a prefix that metadata references. */
class WrongBucketError extends ObjectStoreError {
  constructor(url: string, prefix: string) {
    const text = `${url} is missing the prefix ${prefix}, under which this cluster has stored data`;
    const advice = "Check the name in --bucket, or the mount. If that data is permanently lost, " +
      `create the empty object ${clusterObjectName(prefix)} there. ` +
      "To start a new backup instead, run: walrus cli backup new-prefix";
    super("noBucket", text, { advice });
  }
}

/**
 * Wraps the node's object store. Owns the identity check, the health probes and the bucket metrics.
 */
export class BucketGuard {
  /**
   * The guarded store that all other components use. Requests fail until the bucket's identity is
   * verified.
   */
  readonly store: ObjectStore;
  readonly #deps: BucketGuardDeps;
  readonly #counts = { calls: 0, failedCalls: 0, uploadedBytes: 0, downloadedBytes: 0 };
  /** The latest check for `cluster.json`, and the time at which its result expires. */
  #identityCheck = { done: Promise.resolve(), endMs: -Infinity };
  /** The prefix to which `#identityCheck`, `#markers` and the last probe apply. */
  #prefix: string;
  #wasVerified = false;
  #problem: BucketHealth["problem"] = null;
  #warnings: string[] = [];
  #probedMs = -Infinity;
  #isProbeDue = true;
  /** State of the search for each peer's marker object. `sinceMs` is the start of the search. */
  readonly #markers = new Map<
    number,
    { nodeEpoch: string; sinceMs: number; state: "sought" | "found" | "overdue" }
  >();
  #timer: Timer | null = null;
  #failures = 0;
  #state: "idle" | "checking" | "stopped" = "idle";
  readonly metrics: Metrics = [
    defineRowMetrics(
      { rows: () => [this.#counts] },
      {
        walrus_bucket_up: gauge(
          "1 if this node's last probe of the bucket succeeded.",
          () => this.health.problem === null,
        ),
        walrus_bucket_mismatched_nodes: gauge(
          "Live nodes that appear to use a different bucket than this node.",
          () => this.health.unseenNodes.length,
        ),
        walrus_bucket_operations_total: counter("Operations on the bucket.", (c) => c.calls),
        walrus_bucket_operation_failures_total: counter(
          "Failed operations on the bucket.",
          (c) => c.failedCalls,
        ),
        walrus_bucket_uploaded_bytes_total: counter(
          "Bytes uploaded to the bucket.",
          (c) => c.uploadedBytes,
        ),
        walrus_bucket_downloaded_bytes_total: counter(
          "Bytes downloaded from the bucket.",
          (c) => c.downloadedBytes,
        ),
      },
    ),
  ];

  constructor(deps: BucketGuardDeps) {
    this.#deps = deps;
    this.#prefix = backupPrefixOf(deps.metadata.state, deps.clusterId);
    const { store } = deps;
    const counts = this.#counts;
    async function* countBytes(body: AsyncIterable<Uint8Array>) {
      for await (const chunk of body) {
        counts.uploadedBytes += chunk.length;
        yield chunk;
      }
    }
    this.store = {
      url: store.url,
      put: (name, body, options) =>
        this.#call(() => {
          if (body instanceof Uint8Array) counts.uploadedBytes += body.length;
          return store.put(name, body instanceof Uint8Array ? body : countBytes(body), options);
        }),
      delete: (name) => this.#call(() => store.delete(name)),
      deleteMany: (names) => this.#call(() => store.deleteMany(names)),
      copy: (from, to) => this.#call(() => store.copy(from, to)),
      get: async (name, range) => {
        const result = await this.#call(() => store.get(name, range));
        counts.downloadedBytes += result.bytes.length;
        return result;
      },
      head: (name) => this.#call(() => store.head(name)),
      list: (prefix, options) => this.#call(() => store.list(prefix, options)),
      prefixes: (prefix) => this.#call(() => store.prefixes(prefix)),
      nowMs: () => this.#call(() => store.nowMs()),
    };
  }

  /** Wraps a builder so that its writes pass through the guard, like those of {@link store}. */
  guarded(build: ObjectBuilder): ObjectBuilder {
    return async (plan, target) => {
      if (target === null) return await build(plan, null);
      await this.#call(() => build(plan, target));
      this.#counts.uploadedBytes += plan.fingerprint.lengthBytes;
    };
  }

  /** The bucket's health, for the node's status report. */
  get health(): BucketHealth {
    this.#refreshPrefix();
    return {
      url: this.#deps.store.url,
      problem: this.#problem,
      warnings: this.#warnings,
      unseenNodes: this.#unconfirmedPeers().map(({ id }) => id)
        .filter((id) => this.#markers.get(id)?.state === "overdue"),
    };
  }

  /** `null` if all live nodes are confirmed to share this node's bucket, otherwise the reason. */
  get notSharedReason(): string | null {
    this.#refreshPrefix();
    const [other] = this.#unconfirmedPeers();
    return other ? `node ${other.id} is not confirmed to use the same bucket` : null;
  }

  start(): void {
    this.#scheduleCheck(0);
  }

  stop(): void {
    this.#state = "stopped";
    this.#timer?.cancel();
  }

  /** Makes the next request check for `cluster.json` first. */
  recheck(): void {
    this.#identityCheck = { done: Promise.resolve(), endMs: -Infinity };
  }

  /** Resets the state if the backup has moved to another prefix. */
  #refreshPrefix(): void {
    const prefix = backupPrefixOf(this.#deps.metadata.state, this.#deps.clusterId);
    if (prefix === this.#prefix) return;
    this.#prefix = prefix;
    this.#wasVerified = false;
    this.#markers.clear();
    this.#isProbeDue = true;
    this.recheck();
    this.#scheduleCheck(0);
  }

  /** Called when a node has joined, left or restarted. */
  nodesChanged(): void {
    const { nodes } = this.#deps.metadata.state;
    for (const id of this.#markers.keys()) if (!nodes.has(id)) this.#markers.delete(id);
    const isNew = ({ id, nodeEpoch }: NodeInfo) => this.#markers.get(id)?.nodeEpoch !== nodeEpoch;
    if (!this.#unconfirmedPeers({ includesDownNodes: true }).some(isNew)) return;
    this.#failures = 0;
    this.#scheduleCheck(this.#nextBackoffMs());
  }

  async #call<T>(work: () => Promise<T>): Promise<T> {
    this.#counts.calls++;
    try {
      await this.#requireVerifiedBucket();
      return await work();
    } catch (error) {
      const kind = error instanceof ObjectStoreError ? error.kind : null;
      if (kind === "denied" || kind === "noBucket" || kind === "unavailable") this.#callFailed();
      throw error;
    }
  }

  /** Schedules a probe, which distinguishes an isolated failure from an unusable bucket. */
  #callFailed(): void {
    this.#counts.failedCalls++;
    if (this.#isProbeDue) return;
    this.#isProbeDue = true;
    this.#scheduleCheck(this.#probedMs + this.#deps.everyMs - this.#deps.clock.nowMs());
  }

  #requireVerifiedBucket(): Promise<void> {
    const { clock, everyMs } = this.#deps;
    this.#refreshPrefix();
    if (clock.nowMs() < this.#identityCheck.endMs) return this.#identityCheck.done;
    const check = { done: this.#verifyIdentity(), endMs: Infinity };
    this.#identityCheck = check;
    check.done.then(() => RECHECK_CYCLES, () => FIRST_BACKOFF_CYCLES)
      .then((cycles) => check.endMs = clock.nowMs() + cycles * everyMs);
    return check.done;
  }

  /**
   * Checks that this is the cluster's bucket, by looking for `cluster.json`. A missing one is
   * created. ⛔ But it throws instead if the cluster has stored data under a prefix that is now
   * empty. Otherwise a typo or an unmounted volume would look like the loss of all objects, and
   * the backup would continue in the wrong location.
   */
  async #verifyIdentity(): Promise<void> {
    const { clusterId, logger, store } = this.#deps;
    const name = clusterObjectName(this.#prefix);
    const found = await store.head(name);
    if (found === null) {
      const needed = await this.#neededPrefixes();
      // The refresh may have revealed that the backup has moved.
      this.#refreshPrefix();
      if (name !== clusterObjectName(this.#prefix)) return await this.#verifyIdentity();
      for (const prefix of needed) {
        // Accept any object as evidence. A lifecycle rule expires `cluster.json` first, because it
        // is the oldest.
        const exists = await store.head(clusterObjectName(prefix)) !== null ||
          (await store.list(`${prefix}/`)).objects.length > 0;
        if (!exists) throw new WrongBucketError(store.url, prefix);
      }
      if (this.#wasVerified) logger.log("warn", "bucket object is missing", { object: name });
    }
    if (found === null || found.lengthBytes === 0) {
      // No timestamp, because several nodes may write this object and its content must be
      // identical.
      const bytes = jsonBytes({ format: BUCKET_FORMAT, clusterId });
      await store.put(name, bytes, { isCreateOnly: found === null }).catch((error) => {
        if (!isObjectStoreError(error, "exists")) throw error;
      });
    }
    this.#wasVerified ||= name === clusterObjectName(this.#prefix);
  }

  /**
   * Returns the bucket prefixes that must exist: the cluster's own prefix if it has uploaded
   * anything, and each prefix that holds offloaded segments of this cluster.
   */
  async #neededPrefixes(): Promise<Set<string>> {
    const { metadata } = this.#deps;
    await metadata.refresh().catch(() => {
      throw new ObjectStoreError("unavailable", "the first use of a bucket requires a quorum");
    });
    const prefixes = new Set(this.#wasVerified ? [this.#prefix] : []);
    for (const { segments } of metadata.state.partitions.values()) {
      for (const segment of segments) {
        if (segment.stored === this.#prefix || isOffloaded(segment)) prefixes.add(segment.stored!);
      }
    }
    return prefixes;
  }

  #scheduleCheck(delayMs: number): void {
    if (this.#state !== "idle") return;
    this.#timer?.cancel();
    this.#timer = this.#deps.clock.after(Math.max(0, delayMs), () => {
      void this.#check();
    });
  }

  #nextBackoffMs(): number {
    const { everyMs, random } = this.#deps;
    const backoff = new Backoff({ minMs: FIRST_BACKOFF_CYCLES * everyMs, maxMs: everyMs });
    return backoff.delayMs(++this.#failures, random);
  }

  async #check(): Promise<void> {
    const { clock, everyMs } = this.#deps;
    this.#state = "checking";
    if (this.#isProbeDue || clock.nowMs() >= this.#probedMs + PROBE_EVERY_MS) await this.#probe();
    if (this.#problem === null) await this.#findPeerMarkers().catch(() => this.#callFailed());
    if (this.#state !== "checking") return;
    this.#state = "idle";
    if (this.#problem !== null || this.#unconfirmedPeers({ includesDownNodes: true }).length > 0) {
      return this.#scheduleCheck(this.#nextBackoffMs());
    }
    this.#failures = 0;
    this.#scheduleCheck(
      this.#probedMs + (this.#isProbeDue ? everyMs : PROBE_EVERY_MS) - clock.nowMs(),
    );
  }

  async #probe(): Promise<void> {
    const { clock, logger, store } = this.#deps;
    const previous = { problem: this.#problem, warnings: this.#warnings, ms: this.#probedMs };
    const prefix = this.#prefix;
    try {
      await this.#requireVerifiedBucket();
      this.#warnings = await this.#probeOperations();
      this.#problem = null;
    } catch (error) {
      const { advice, kind, message } = error as ObjectStoreError;
      this.#problem = { text: message, advice: advice ?? ADVICE[kind] ?? OUTAGE_ADVICE };
    }
    this.#probedMs = clock.nowMs();
    this.#isProbeDue = this.#problem !== null || prefix !== this.#prefix;
    if (this.#state === "stopped") return;
    if (this.#problem !== null) {
      const { advice, text } = this.#problem;
      if (advice === previous.problem?.advice) return;
      return logger.log("warn", `the bucket is unusable: ${text}. ${advice}`);
    }
    if (previous.problem !== null || previous.ms === -Infinity) {
      logger.log("info", "the bucket is available", { url: store.url });
    }
    for (const warning of this.#warnings) {
      if (!previous.warnings.includes(warning)) logger.log("warn", `bucket settings: ${warning}`);
    }
  }

  /**
   * Tests each operation, and writes this node's marker object. Returns warnings that do not stop
   * the backup.
   */
  async #probeOperations(): Promise<string[]> {
    const { self, store } = this.#deps;
    const prefix = this.#prefix;
    const name = probeObjectName(prefix, self);
    const scratch = `${name}-test`;
    const bytes = jsonBytes({ node: self.id });
    await store.put(scratch, bytes).catch(async (error) => {
      // Some object stores report an exceeded quota as access denied. Reads still succeed in that
      // case.
      const { advice, kind, message } = error as ObjectStoreError;
      if (FULL_ERROR.test(message)) {
        throw new ObjectStoreError(kind, message, { advice: FULL_ADVICE });
      }
      const isReadable = await store.head(clusterObjectName(prefix)).then(Boolean, () => false);
      if (advice !== undefined || !isReadable) throw error;
      const combinedAdvice = `${ADVICE[kind] ?? "Reads work, but writes fail"}. ${FULL_ADVICE}`;
      throw new ObjectStoreError(kind, message, { advice: combinedAdvice });
    });
    if ((await store.get(scratch, { bytesMax: bytes.length })).bytes.join() !== bytes.join()) {
      throw new ObjectStoreError("unavailable", `${scratch} differs from what was written`);
    }
    await store.put(name, bytes);
    const all = await Array.fromAsync(listObjects(store, `${prefix}/probes/`));
    const oldMs = await store.nowMs() - STALE_MARKER_MS;
    const warnings = (await store.lifecycleRules?.(`${prefix}/`) ?? [])
      .map((rule) => `the lifecycle rule ${rule}`);
    try {
      await store.delete(scratch);
      for (const old of all) if (old.modifiedMs < oldMs) await store.delete(old.name);
    } catch (error) {
      if (!isObjectStoreError(error, "denied")) throw error;
      warnings.push("deletes are denied, so the backup grows without limit");
    }
    return warnings;
  }

  async #findPeerMarkers(): Promise<void> {
    const { clock, logger, self, store } = this.#deps;
    const prefix = this.#prefix;
    let isAnyNew = false;
    for (const { id, nodeEpoch } of this.#unconfirmedPeers()) {
      const checkedMs = clock.nowMs();
      if (this.#markers.get(id)?.nodeEpoch !== nodeEpoch) {
        this.#markers.set(id, { nodeEpoch, sinceMs: checkedMs, state: "sought" });
        isAnyNew = true;
      }
      const other = this.#markers.get(id)!;
      if (await store.head(probeObjectName(prefix, { id, nodeEpoch }))) other.state = "found";
      else if (other.state === "sought" && checkedMs - other.sinceMs >= PEER_GRACE_MS) {
        other.state = "overdue";
        const text = "a peer's probe object is missing: configure the same bucket on all nodes";
        logger.log("warn", text, { peer: id, url: store.url });
      }
    }
    // A newly started peer looks for this node's marker object, so rewrite the object if it was
    // deleted.
    if (isAnyNew && !await store.head(probeObjectName(prefix, self))) this.#isProbeDue = true;
  }

  /** Returns the peers whose marker objects have not been found. */
  #unconfirmedPeers({ includesDownNodes = false } = {}): NodeInfo[] {
    const { isLive, metadata, self } = this.#deps;
    return [...metadata.state.nodes.values()].filter(({ id, nodeEpoch }) => {
      const other = this.#markers.get(id);
      const isFound = other?.state === "found" && other.nodeEpoch === nodeEpoch;
      return id !== self.id && !isFound && (includesDownNodes || isLive(id));
    });
  }
}

function jsonBytes(value: object): Uint8Array {
  return new TextEncoder().encode(`${JSON.stringify(value)}\n`);
}
