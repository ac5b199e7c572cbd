/**
 * The bucket as the parts of a node use it. The guard lets calls through only to the right bucket, and finds out what is wrong
 * with it.
 *
 * - **The right bucket** has `cluster.json` in the cluster's folder. A cluster that has stored nothing yet creates it.
 * - **A probe** is written, read and deleted at the start, once a day, and after calls have failed.
 * - **Each node leaves an object**, and looks for those of the others. If it finds one missing, they don't share the bucket.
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
import { backupFolderOf, isOffloaded, type Metadata, type NodeInfo } from "../../metadata/mod.ts";
import { counter, defineRowMetrics, gauge, type Metrics } from "../../metrics/mod.ts";
import { BUCKET_FORMAT } from "./data_object.ts";
import { clusterObjectName, probeObjectName } from "./names.ts";
import type { ObjectBuilder } from "./object_builder.ts";

const PROBE_EVERY_MS = 86_400_000;
/** A node's object that is so old belongs to a node epoch that has ended, milliseconds. */
const ABANDONED_MS = 3 * PROBE_EVERY_MS;
/** A node that uses the bucket looks for `cluster.json` again after so many rounds: a disk can be unmounted. */
const ACCEPTED_CYCLES = 10;
/** The first pause before another look, as a share of a round. It doubles, up to a whole round. */
const FIRST_BACKOFF_CYCLES = 1 / 64;
/** The time for another node to start and leave its object, milliseconds. */
const OTHERS_MS = 15_000;

const ADVICE: Readonly<Partial<Record<ObjectStoreErrorKind, string>>> = {
  denied: "Check its credentials, and its rights to write, read and list there",
  noBucket:
    "Check the name in --bucket, or the mount. Walrus creates neither a bucket nor a directory. " +
    "If the bucket was emptied for good, run: walrus cli new-backup-folder",
};
const FULL_ADVICE =
  "If the bucket is full, raise its quota, or lower backup.retention.ms: the sweep then deletes older restore points";
/** Matches the errors of a full bucket or disk. It only chooses the advice: the sweep doesn't depend on it. */
const FULL_ERROR = /quota|storage ?full|no space|cap exceeded|\b507\b/i;
const OUTAGE_ADVICE =
  "Check the network, and AWS_ENDPOINT_URL_S3 or the mount. Appends go on, and the backup catches up";

/** What a node knows of its own way to the bucket. */
export interface BucketHealth {
  url: string;
  /** Why the node can't use it; `null`: it can. */
  problem: { text: string; advice: string } | null;
  /** Settings of the bucket that do harm, but don't stop the backup. */
  warnings: string[];
  /** Nodes that run, and whose probes this one doesn't find there. */
  unseenNodes: number[];
}

/** What the guard needs. */
export interface BucketGuardParts {
  random: Random;
  store: ObjectStore;
  clusterId: string;
  self: Pick<NodeInfo, "id" | "nodeEpoch">;
  metadata: Pick<Metadata, "state" | "refresh">;
  isLive: (node: number) => boolean;
  clock: Clock;
  logger: Logger;
  /** See `BucketConfig`. */
  everyMs: number;
}

/** The bucket lacks a folder that metadata names. */
class WrongBucketError extends ObjectStoreError {
  constructor(url: string, folder: string) {
    const text = `${url} lacks the folder ${folder}, in which this cluster has stored data`;
    const advice = "Check the name in --bucket, or the mount. If that data is gone for good, " +
      `create the empty object ${clusterObjectName(folder)} there. ` +
      "To start a new backup instead, run: walrus cli new-backup-folder";
    super("noBucket", text, { advice });
  }
}

/** One per node. */
export class BucketGuard {
  /** For all other parts. Calls fail while the bucket isn't known to be the right one. */
  readonly store: ObjectStore;
  readonly #parts: BucketGuardParts;
  readonly #counts = { calls: 0, failedCalls: 0, uploadedBytes: 0, downloadedBytes: 0 };
  /** The latest look for `cluster.json`, and until when its result holds. */
  #acceptance = { done: Promise.resolve(), endMs: -Infinity };
  /** The folder of `#acceptance`, `#others` and the last probe. */
  #folder: string;
  #wasAccepted = false;
  #problem: BucketHealth["problem"] = null;
  #warnings: string[] = [];
  #probedMs = -Infinity;
  #isProbeDue = true;
  /** By node: its epoch, since when it is looked for, and whether it is found or overdue. */
  readonly #others = new Map<
    number,
    { nodeEpoch: string; sinceMs: number; state: "sought" | "found" | "overdue" }
  >();
  #timer: Timer | null = null;
  #failures = 0;
  #state: "idle" | "looking" | "stopped" = "idle";
  readonly metrics: Metrics = [
    defineRowMetrics({ rows: () => [this.#counts] }, {
      walrus_bucket_up: gauge(
        "1 if this node's last probe of the bucket succeeded.",
        () => this.health.problem === null,
      ),
      walrus_bucket_mismatched_nodes: gauge(
        "Live nodes whose probe objects are missing in this node's bucket: they use another one.",
        () => this.health.unseenNodes.length,
      ),
      walrus_bucket_operations_total: counter("Operations on the bucket.", (c) => c.calls),
      walrus_bucket_operation_failures_total: counter(
        "Failed operations on the bucket.",
        (c) => c.failedCalls,
      ),
      walrus_bucket_uploaded_bytes_total: counter("Bytes uploaded.", (c) => c.uploadedBytes),
      walrus_bucket_downloaded_bytes_total: counter("Bytes downloaded.", (c) => c.downloadedBytes),
    }),
  ];

  constructor(parts: BucketGuardParts) {
    this.#parts = parts;
    this.#folder = backupFolderOf(parts.metadata.state, parts.clusterId);
    const { store } = parts;
    const counts = this.#counts;
    async function* counted(body: AsyncIterable<Uint8Array>) {
      for await (const piece of body) {
        counts.uploadedBytes += piece.length;
        yield piece;
      }
    }
    this.store = {
      url: store.url,
      put: (name, body, options) =>
        this.#call(() => {
          if (body instanceof Uint8Array) counts.uploadedBytes += body.length;
          return store.put(name, body instanceof Uint8Array ? body : counted(body), options);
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
      folders: (folder) => this.#call(() => store.folders(folder)),
      nowMs: () => this.#call(() => store.nowMs()),
    };
  }

  /** Returns a builder whose writes pass the guard, like those of {@link store}. */
  guarded(build: ObjectBuilder): ObjectBuilder {
    return async (plan, target) => {
      if (target === null) return await build(plan, null);
      await this.#call(() => build(plan, target));
      this.#counts.uploadedBytes += plan.fingerprint.lengthBytes;
    };
  }

  /** For the node's status. */
  get health(): BucketHealth {
    this.#followFolder();
    return {
      url: this.#parts.store.url,
      problem: this.#problem,
      warnings: this.#warnings,
      unseenNodes: this.#unfound().map(({ id }) => id)
        .filter((id) => this.#others.get(id)?.state === "overdue"),
    };
  }

  /** Why not all nodes that run are known to have this node's bucket; `null`: they are. */
  get notSharedReason(): string | null {
    this.#followFolder();
    const [other] = this.#unfound();
    return other ? `it is not known that node ${other.id} has the same bucket` : null;
  }

  start(): void {
    this.#lookAfter(0);
  }

  stop(): void {
    this.#state = "stopped";
    this.#timer?.cancel();
  }

  /** The next call looks for `cluster.json` first. */
  recheck(): void {
    this.#acceptance = { done: Promise.resolve(), endMs: -Infinity };
  }

  /** Begins anew if the backup has moved. Returns whether it has. */
  #followFolder(): boolean {
    const folder = backupFolderOf(this.#parts.metadata.state, this.#parts.clusterId);
    if (folder === this.#folder) return false;
    this.#folder = folder;
    this.#wasAccepted = false;
    this.#others.clear();
    this.#isProbeDue = true;
    this.recheck();
    this.#lookAfter(0);
    return true;
  }

  /** A node has joined, left or restarted. */
  nodesChanged(): void {
    const { nodes } = this.#parts.metadata.state;
    for (const id of this.#others.keys()) if (!nodes.has(id)) this.#others.delete(id);
    const isNew = ({ id, nodeEpoch }: NodeInfo) => this.#others.get(id)?.nodeEpoch !== nodeEpoch;
    if (!this.#unfound({ isDeadToo: true }).some(isNew)) return;
    this.#failures = 0;
    this.#lookAfter(this.#nextBackoffMs());
  }

  async #call<T>(work: () => Promise<T>): Promise<T> {
    this.#counts.calls++;
    try {
      await this.#mustBeAccepted();
      return await work();
    } catch (error) {
      const kind = error instanceof ObjectStoreError ? error.kind : null;
      if (kind === "denied" || kind === "noBucket" || kind === "unavailable") this.#callFailed();
      throw error;
    }
  }

  /** A probe tells a single failure from a bucket that can't be used. */
  #callFailed(): void {
    this.#counts.failedCalls++;
    if (this.#isProbeDue) return;
    this.#isProbeDue = true;
    this.#lookAfter(this.#probedMs + this.#parts.everyMs - this.#parts.clock.nowMs());
  }

  #mustBeAccepted(): Promise<void> {
    const { clock, everyMs } = this.#parts;
    this.#followFolder();
    if (clock.nowMs() < this.#acceptance.endMs) return this.#acceptance.done;
    const acceptance = this.#acceptance = { done: this.#accept(), endMs: Infinity };
    acceptance.done.then(() => ACCEPTED_CYCLES, () => FIRST_BACKOFF_CYCLES)
      .then((rounds) => acceptance.endMs = clock.nowMs() + rounds * everyMs);
    return acceptance.done;
  }

  /**
   * ⛔ An empty folder is a new backup only for a cluster that has stored nothing. Otherwise a typing error, or a disk that
   * isn't mounted, would look like the loss of all objects, and the backup would go on where nobody looks for it.
   */
  async #accept(): Promise<void> {
    const { clusterId, logger, store } = this.#parts;
    const name = clusterObjectName(this.#folder);
    const found = await store.head(name);
    if (found === null) {
      const needed = await this.#neededFolders();
      // This node's metadata was behind.
      this.#followFolder();
      if (name !== clusterObjectName(this.#folder)) return await this.#accept();
      for (const folder of needed) {
        // A lifecycle rule deletes `cluster.json` first, since it is the oldest object.
        const isThere = await store.head(clusterObjectName(folder)) !== null ||
          (await store.list(`${folder}/`)).objects.length > 0;
        if (!isThere) throw new WrongBucketError(store.url, folder);
      }
      if (this.#wasAccepted) logger.log("warn", "the bucket has lost an object", { object: name });
    }
    if (found === null || found.lengthBytes === 0) {
      // Without a time: several nodes may write it, and a name has one content.
      const bytes = jsonBytes({ format: BUCKET_FORMAT, clusterId });
      await store.put(name, bytes, { isCreateOnly: found === null }).catch((error) => {
        if (!isObjectStoreError(error, "exists")) throw error;
      });
    }
    this.#wasAccepted ||= name === clusterObjectName(this.#folder);
  }

  /** The cluster's own, if it has used it. After a restore, also those that have the only copy of a segment. */
  async #neededFolders(): Promise<Set<string>> {
    const { metadata } = this.#parts;
    await metadata.refresh().catch(() => {
      throw new ObjectStoreError("unavailable", "a first use needs a majority of the nodes");
    });
    const folders = new Set(this.#wasAccepted ? [this.#folder] : []);
    for (const { segments } of metadata.state.partitions.values()) {
      for (const segment of segments) {
        if (segment.stored === this.#folder || isOffloaded(segment)) folders.add(segment.stored!);
      }
    }
    return folders;
  }

  #lookAfter(delayMs: number): void {
    if (this.#state !== "idle") return;
    this.#timer?.cancel();
    this.#timer = this.#parts.clock.after(Math.max(0, delayMs), () => void this.#look());
  }

  #nextBackoffMs(): number {
    const { everyMs, random } = this.#parts;
    const backoff = new Backoff({ minMs: FIRST_BACKOFF_CYCLES * everyMs, maxMs: everyMs });
    return backoff.delayMs(++this.#failures, random);
  }

  async #look(): Promise<void> {
    const { clock, everyMs } = this.#parts;
    this.#state = "looking";
    if (this.#isProbeDue || clock.nowMs() >= this.#probedMs + PROBE_EVERY_MS) await this.#probe();
    if (this.#problem === null) await this.#seekOthers().catch(() => this.#callFailed());
    if (this.#state !== "looking") return;
    this.#state = "idle";
    if (this.#problem !== null || this.#unfound({ isDeadToo: true }).length > 0) {
      return this.#lookAfter(this.#nextBackoffMs());
    }
    this.#failures = 0;
    this.#lookAfter(this.#probedMs + (this.#isProbeDue ? everyMs : PROBE_EVERY_MS) - clock.nowMs());
  }

  async #probe(): Promise<void> {
    const { clock, logger, store } = this.#parts;
    const before = { problem: this.#problem, warnings: this.#warnings, ms: this.#probedMs };
    const folder = this.#folder;
    try {
      await this.#mustBeAccepted();
      this.#warnings = await this.#tryAllCalls();
      this.#problem = null;
    } catch (error) {
      const { advice, kind, message } = error as ObjectStoreError;
      this.#problem = { text: message, advice: advice ?? ADVICE[kind] ?? OUTAGE_ADVICE };
    }
    this.#probedMs = clock.nowMs();
    this.#isProbeDue = this.#problem !== null || folder !== this.#folder;
    if (this.#state === "stopped") return;
    if (this.#problem !== null) {
      const { advice, text } = this.#problem;
      if (advice === before.problem?.advice) return;
      return logger.log("warn", `the bucket can't be used: ${text}. ${advice}`);
    }
    if (before.problem !== null || before.ms === -Infinity) {
      logger.log("info", "the bucket works", { url: store.url });
    }
    for (const warning of this.#warnings) {
      if (!before.warnings.includes(warning)) logger.log("warn", `in the bucket, ${warning}`);
    }
  }

  /** Leaves this node's object. Returns what is wrong, but doesn't stop the backup. */
  async #tryAllCalls(): Promise<string[]> {
    const { self, store } = this.#parts, folder = this.#folder;
    const name = probeObjectName(folder, self), scratch = `${name}-test`;
    const bytes = jsonBytes({ node: self.id });
    await store.put(scratch, bytes).catch(async (error) => {
      // Some stores report a quota as a missing right. Then reads still work.
      const { advice, kind, message } = error as ObjectStoreError;
      if (FULL_ERROR.test(message)) {
        throw new ObjectStoreError(kind, message, { advice: FULL_ADVICE });
      }
      const isReadable = await store.head(clusterObjectName(folder)).then(Boolean, () => false);
      if (advice !== undefined || !isReadable) throw error;
      const both = `${ADVICE[kind] ?? "Reads work, but writes fail"}. ${FULL_ADVICE}`;
      throw new ObjectStoreError(kind, message, { advice: both });
    });
    if ((await store.get(scratch, { bytesMax: bytes.length })).bytes.join() !== bytes.join()) {
      throw new ObjectStoreError("unavailable", `${scratch} has other bytes than were written`);
    }
    await store.put(name, bytes);
    const all = await Array.fromAsync(listObjects(store, `${folder}/probes/`));
    const oldMs = await store.nowMs() - ABANDONED_MS;
    const warnings = (await store.lifecycleRules?.(`${folder}/`) ?? [])
      .map((rule) => `the lifecycle rule ${rule}`);
    try {
      await store.delete(scratch);
      for (const old of all) if (old.modifiedMs < oldMs) await store.delete(old.name);
    } catch (error) {
      if (!isObjectStoreError(error, "denied")) throw error;
      warnings.push("nothing may be deleted, so the backup only grows");
    }
    return warnings;
  }

  async #seekOthers(): Promise<void> {
    const { clock, logger, self, store } = this.#parts, folder = this.#folder;
    let isAnyNew = false;
    for (const { id, nodeEpoch } of this.#unfound()) {
      const askedMs = clock.nowMs();
      if (this.#others.get(id)?.nodeEpoch !== nodeEpoch) {
        this.#others.set(id, { nodeEpoch, sinceMs: askedMs, state: "sought" });
        isAnyNew = true;
      }
      const other = this.#others.get(id)!;
      if (await store.head(probeObjectName(folder, { id, nodeEpoch }))) other.state = "found";
      else if (other.state === "sought" && askedMs - other.sinceMs >= OTHERS_MS) {
        other.state = "overdue";
        const text = "another node's probe is not in this node's bucket: it must be shared by all";
        logger.log("warn", text, { peer: id, url: store.url });
      }
    }
    // A node that has just started looks for this one's object, which somebody may have deleted.
    if (isAnyNew && !await store.head(probeObjectName(folder, self))) this.#isProbeDue = true;
  }

  /** The other nodes whose objects weren't found. */
  #unfound({ isDeadToo = false } = {}): NodeInfo[] {
    const { isLive, metadata, self } = this.#parts;
    return [...metadata.state.nodes.values()].filter(({ id, nodeEpoch }) => {
      const other = this.#others.get(id);
      const isFound = other?.state === "found" && other.nodeEpoch === nodeEpoch;
      return id !== self.id && !isFound && (isDeadToo || isLive(id));
    });
  }
}

function jsonBytes(value: object): Uint8Array {
  return new TextEncoder().encode(`${JSON.stringify(value)}\n`);
}
