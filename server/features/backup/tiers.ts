/**
 * Moves the last copy of a segment: each leader releases what the local retention of its partitions no longer keeps on the
 * disks, and after a restore the Raft leader's node has the bucket copy the old cluster's objects to this one's folder.
 * The way back to the disks is a repair. The passes of `folding.ts` run here, too.
 *
 * @module
 */

import { isObjectStoreError, type Logger, type ObjectStore } from "../../../world/mod.ts";
import {
  type BackgroundJob,
  type BackgroundJobs,
  forEachConcurrently,
  segmentSubject,
} from "../../common/mod.ts";
import {
  backupFolderOf,
  type FoldedRange,
  isFolded,
  isOffloaded,
  isPinned,
  localRetentionOf,
  type Metadata,
  type PartitionInfo,
} from "../../metadata/mod.ts";
import {
  type Digest,
  earliestWallMs,
  firstRetainedLocally,
  isSameDigest,
  openPartOf,
  type SegmentClock,
  type Segments,
  type SegmentTarget,
  targetOf,
} from "../../replication/mod.ts";
import { mustFit } from "./bucket_reads.ts";
import { ReplacedObjectError } from "./data_object.ts";
import { type Due, Folding, type FoldingParts, ReportedError } from "./folding.ts";
import { manifestObjectOf, readRange } from "./manifest.ts";
import { segmentIdOf, segmentObjectName } from "./names.ts";
import { checkedIndexOf, type CheckSource, isUnusable, mustBeReadable } from "./object_check.ts";

/** Segments that are released, or copied, at the same time. */
const RUNNING_MAX = 4;
/** After so many failures in a row a segment is tried at every 2^n-th check, and no rarer. A try may read it whole. */
const BACKOFF_FAILURES_MAX = 8;
/** ⛔ A look at an object that is older than this releases nothing, milliseconds: the process may have stood still. */
const CHECK_AGE_MS_MAX = 30_000;

/** The object is missing or can't be read: the backup is to upload it again. */
const MISSING = { kind: "storeSegments", folder: null } as const;

/** What the tiers are made from. */
export interface TiersParts extends CheckSource, FoldingParts {
  store: Pick<ObjectStore, "copy" | "get" | "head" | "put">;
  clusterId: string;
  metadata: Pick<Metadata, "propose" | "refresh" | "state">;
  segments: Pick<Segments, "led">;
  /** That of a node's replica. */
  digest: (node: number, target: SegmentTarget) => Promise<Digest>;
  isLive: (node: number) => boolean;
  isRaftLeader: () => boolean;
  /** Why not all nodes may be able to read what this one finds in the bucket; `null`: they are. */
  sharingProblem: () => string | null;
  jobs: BackgroundJobs;
  clock: SegmentClock;
  logger: Logger;
  /** See `NodeConfig.monitorCheckMs`. */
  everyMs: number;
}

/** A regular pass over segments. */
interface Pass {
  readonly job: BackgroundJob;
  readonly find: () => Promise<Due[]>;
  readonly work: (due: Due, job: BackgroundJob) => Promise<void>;
}

/** One per node that has a bucket. */
export class Tiers {
  readonly #parts: TiersParts;
  readonly #passes: readonly Pass[];
  /** The folder that has all objects. Only a restore and a move leave objects elsewhere, and both change the folder. */
  #completeFolder: string | null = null;
  /**
   * By the name of a manifest whose range is being copied: the number of the first segment that isn't. No entry: the copy of
   * the manifest wasn't tried yet.
   */
  readonly #copiedBefore: Map<string, number> = new Map();
  #isStopped = false;

  constructor(parts: TiersParts) {
    this.#parts = parts;
    const folding = new Folding(parts);
    this.#passes = [{
      name: "offload",
      impact: "segments stay on the disks",
      find: () => this.#findExpired(),
      work: (due: Due) => this.#release(due),
    }, {
      name: "restored-object-copy",
      impact: "objects stay in the folder that the cluster was restored from",
      find: () => this.#findInOtherFolders(),
      work: (due: Due, job: BackgroundJob) => this.#copy(due, job),
    }, {
      name: "fold",
      impact: "offloaded segments stay in metadata, which grows",
      find: () => folding.findFoldable(this.#folder),
      work: async (due: Due) => {
        this.#mustOwnSharedFolder();
        await folding.fold(due, this.#folder);
      },
    }, {
      name: "unfold",
      impact: "folded segments don't return to the disks, and their topics aren't compacted",
      severity: "error" as const,
      find: () => folding.findNeeded(),
      work: (due: Due) => folding.unfold(due),
    }, {
      name: "folded-retention",
      impact: "expired and trimmed segments stay in the bucket",
      severity: "error" as const,
      find: () => folding.findExpired(),
      work: (due: Due) => folding.trim(due),
    }].map(({ find, impact, name, severity = "note" as const, work }) => {
      const advice = 'It tries again by itself. See "Old data" in OPERATIONS.md';
      // Two failures in a row count. A single one is usual when nodes come and go.
      const graceMs = parts.everyMs / 2;
      const job = parts.jobs.register({ name, impact, advice, severity, graceMs });
      return { job, find, work };
    });
  }

  start(): void {
    for (const pass of this.#passes) pass.job.every(this.#parts.everyMs, () => this.#pass(pass));
  }

  stop(): void {
    this.#isStopped = true;
    for (const { job } of this.#passes) job.stop();
  }

  async #pass({ find, job, work }: Pass): Promise<void> {
    const backoff = { stepMs: this.#parts.everyMs, doublingsMax: BACKOFF_FAILURES_MAX };
    const found = new Map((await find()).map((due) => [subjectOf(due), due]));
    job.retain((subject) => found.has(subject));
    // Then all other segments would fail, too, and none is to blame.
    const isBucketDown = (subject: string) =>
      isObjectStoreError(job.failureOf(subject)?.error, "unavailable");
    let isDown = false;
    await forEachConcurrently(found, async ([subject, due]) => {
      if (this.#isStopped || isDown) return;
      if (job.isBackingOff(subject, backoff) && !isBucketDown(subject)) return;
      await job.run(() => work(due, job), subject);
      isDown ||= isBucketDown(subject);
    }, { concurrency: RUNNING_MAX });
  }

  /** The stored segments of the partitions led here that the disks need not keep. */
  async #findExpired(): Promise<Due[]> {
    const { clock, metadata, segments } = this.#parts;
    const topics = metadata.state.topics.values().filter((topic) =>
      localRetentionOf(topic) !== null
    );
    const found: Due[] = [];
    await clock.turns.forEach(topics.flatMap(({ partitions }) => partitions), (partition) => {
      const led = segments.led(partition.name);
      if (led === undefined) return;
      const view = { ...openPartOf(led), wallMs: earliestWallMs(clock) };
      const first = firstRetainedLocally(partition, view);
      for (const segment of partition.segments) {
        if (segment.number >= first) break;
        const mayGo = segment.stored === this.#folder && !isPinned(partition, segment);
        if (mayGo && !isOffloaded(segment)) found.push({ partition, segment });
      }
    });
    return found.sort((a, b) => a.segment.sealedMs - b.segment.sealedMs);
  }

  /**
   * ⛔ Releases a segment only after a fresh look at its object. That it is `stored` may be months old:
   * 1. The segment is uploaded in March.
   * 2. In April somebody sets "expire after 30 days" for the bucket.
   * 3. In June the local retention ends, and the last replicas would go.
   */
  async #release(due: Due): Promise<void> {
    const { clock, logger, metadata } = this.#parts, folder = this.#folder;
    const { partition, segment } = due;
    const target = targetOf(partition.name, segment);
    if (isOffloaded(segment) || segment.stored !== folder || metadata.state.isGone(target)) return;
    this.#mustOwnSharedFolder();
    const name = segmentObjectName(folder, segmentIdOf(partition, segment));
    const { sha256 } = segment;
    const { digest } = await checkedIndexOf(this.#parts, { name, sha256 }).catch(async (error) => {
      if (needsUpload(error)) await this.#propose(MISSING, due);
      throw error;
    });
    await this.#mustEqualReplicas(due, digest);
    // Those reads may have taken long.
    const lastCheckMs = clock.nowMs();
    await mustBeReadable(this.#parts, name);
    if (clock.nowMs() - lastCheckMs > CHECK_AGE_MS_MAX) {
      throw new ReportedError("the bucket is slow");
    }
    await this.#propose({ kind: "offloadSegments", folder }, due);
    logger.log("debug", "a segment has left the disks", { ...target });
  }

  /** Call it before an object becomes the only copy of something. */
  #mustOwnSharedFolder(): void {
    const { metadata, sharingProblem } = this.#parts;
    // ⛔ Rule 12. The other cluster's sweep goes on until its next cycle finds the folder closed.
    if (metadata.state.backup.conflict !== null) throw new ReportedError("the backup has stopped");
    const problem = sharingProblem();
    if (problem !== null) throw new ReportedError(problem);
  }

  /** ⛔ With two replicas, if two are there: one of them may be the uploader's, which is equal in any case. */
  async #mustEqualReplicas({ partition, segment }: Due, digest: Digest): Promise<void> {
    const { digest: digestAt, isLive } = this.#parts;
    const live = segment.replicas.filter(isLive), needed = Math.max(1, Math.min(2, live.length));
    let equal = 0;
    for (const node of live) {
      const theirs = await digestAt(node, targetOf(partition.name, segment)).catch(() => null);
      if (theirs?.length !== segment.length) continue;
      if (!isSameDigest(theirs, digest)) {
        throw new ReportedError(`an object in the bucket differs from the replica of node ${node}`);
      }
      if (++equal === needed) return;
    }
    if (!isOffloaded(segment)) {
      throw new ReportedError("too few replicas can be compared with the bucket");
    }
  }

  get #folder(): string {
    return backupFolderOf(this.#parts.metadata.state, this.#parts.clusterId);
  }

  /** The segments whose objects are in an earlier folder: after a restore, or after the backup has moved. */
  async #findInOtherFolders(): Promise<Due[]> {
    const { clock, isRaftLeader, metadata } = this.#parts;
    if (this.#completeFolder === this.#folder || !isRaftLeader()) return [];
    // A new Raft leader may have applied little.
    const isFresh = await metadata.refresh().then(() => true, () => false);
    if (!isFresh) return [];
    const own = this.#folder;
    const found: Due[] = [];
    await clock.turns.forEach(metadata.state.partitions.values(), (partition) => {
      for (const segment of partition.segments) {
        if ((segment.stored ?? own) !== own) found.push({ partition, segment });
      }
    });
    if (found.length === 0) {
      this.#completeFolder = own;
      this.#copiedBefore.clear();
    }
    // All manifests first. The segments take days, and an old cluster that still runs deletes the manifests that it replaces.
    const untried = found.filter(({ partition, segment: range }) =>
      isFolded(range) && !this.#copiedBefore.has(manifestObjectOf({ partition, range }, own).name)
    );
    if (untried.length > 0) return untried;
    // Those without replicas first: the old cluster may still run, and delete them.
    return found.sort((a, b) => a.segment.replicas.length - b.segment.replicas.length);
  }

  /** ⛔ After this the old folder may be deleted. So the copy is checked as before a release. */
  async #copy(due: Due, job: BackgroundJob): Promise<void> {
    const { isRaftLeader, metadata } = this.#parts, own = this.#folder;
    const { partition, segment } = due, { stored: folder } = segment;
    if (!isRaftLeader() || folder === null || folder === own) return;
    if (isFolded(segment)) return await this.#copyRange({ partition, range: segment, own }, job);
    if (metadata.state.isGone(segmentIdOf(partition, segment))) return;
    try {
      await this.#copySegment(due, own);
    } catch (error) {
      if (!needsUpload(error) || isOffloaded(segment)) throw error;
      return await this.#propose(MISSING, due);
    }
    await this.#propose({ kind: "storeSegments", folder: own }, due);
  }

  /** ⛔ F6. The range moves only when its manifest and all its segments are in the new folder. */
  async #copyRange(
    { own, ...folded }: { partition: PartitionInfo; range: FoldedRange; own: string },
    job: BackgroundJob,
  ): Promise<void> {
    const { isRaftLeader, metadata } = this.#parts, { partition, range } = folded;
    const isGone = (number: number) =>
      metadata.state.isGone({ partition: partition.name, segment: number });
    if (isGone(range.manifest.lastNumber)) return;
    const { name } = manifestObjectOf(folded, own), failures: unknown[] = [];
    const isFirstTry = !this.#copiedBefore.has(name);
    if (isFirstTry) this.#copiedBefore.set(name, 0);
    await this.#copyObject(manifestObjectOf(folded).name, name);
    if (isFirstTry) return;
    for (const segment of (await readRange(this.#parts, folded, own)).all()) {
      if (this.#isStopped || !isRaftLeader()) return;
      if (segment.number < (this.#copiedBefore.get(name) ?? 0) || isGone(segment.number)) continue;
      // One lost object doesn't keep the others in a folder that may be deleted.
      await this.#copySegment({ partition, segment }, own).catch((error) => {
        if (!isUnusable(error)) throw error;
        failures.push(error);
      });
      if (failures.length === 0) this.#copiedBefore.set(name, segment.number + 1);
      job.progressed();
    }
    if (failures.length > 0) throw failures[0];
    // Retention may have trimmed the first segments meanwhile.
    const segment = { ...range, number: range.manifest.lastNumber };
    await this.#propose({ kind: "storeSegments", folder: own }, { partition, segment });
    this.#copiedBefore.delete(name);
  }

  async #copySegment({ partition, segment }: Due, own: string): Promise<void> {
    const id = segmentIdOf(partition, segment), name = segmentObjectName(own, id);
    const { sha256, stored } = segment;
    await this.#copyObject(segmentObjectName(stored!, id), name);
    mustFit((await checkedIndexOf(this.#parts, { name, sha256 })).digest, segment);
  }

  async #copyObject(from: string, to: string): Promise<void> {
    await this.#parts.store.copy(from, to).catch((error) => {
      // An earlier attempt may have copied it.
      if (!isUnusable(error)) throw error;
    });
  }

  #propose(
    command: typeof MISSING | { kind: "offloadSegments" | "storeSegments"; folder: string },
    { partition, segment: { generation, number, sha256 } }: Due,
  ): Promise<void> {
    const segments = [{ partition: partition.name, segment: number, generation, sha256 }];
    return this.#parts.metadata.propose({ ...command, segments });
  }
}

function subjectOf({ partition, segment }: Due): string {
  return segmentSubject({ partition: partition.name, segment: segment.number });
}

/** A replaced object needs an operator: another cluster may have written it. */
function needsUpload(error: unknown): boolean {
  return isUnusable(error) && !(error instanceof ReplacedObjectError);
}
