/**
 * The background jobs of tiered storage. Each partition leader offloads the segments that exceed
 * local retention, and moves their metadata into the bucket (`folding.ts`). After a restore, the
 * Raft leader copies the old cluster's objects to the new prefix. Copying offloaded segments back
 * to local disks is part of repair (`cluster/repair`).
 *
 * The comments below cite rule 12 of docs/internals/backup.md, and F6 of
 * docs/internals/backup.md.
 *
 * @module
 */

import { assert, isObjectStoreError } from "../../../world/mod.ts";
import { type BackgroundJob, forEachConcurrently, segmentSubject } from "../../common/mod.ts";
import {
  backupPrefixOf,
  type FoldedRange,
  isFolded,
  isOffloaded,
  isPinned,
  localRetentionOf,
  type PartitionInfo,
} from "../../metadata/mod.ts";
import {
  type Digest,
  firstRetainedLocally,
  isSameDigest,
  openSizeOf,
  targetOf,
} from "../../replication/mod.ts";
import type { BackupContext } from "./backup_calls.ts";
import { validateObjectLength } from "./bucket_reads.ts";
import { ReplacedObjectError } from "./data_object.ts";
import { type Due, Folding } from "./folding.ts";
import { manifestObjectOf, readRange } from "./manifest.ts";
import { segmentIdOf, segmentObjectName } from "./names.ts";
import { isUnusable, requireReadable, unlessUnusable, verifiedIndex } from "./object_check.ts";

/** Maximum number of segments that a job processes concurrently. */
const CONCURRENCY_MAX = 4;
/**
 * Maximum number of times a failing segment's backoff doubles. Each attempt may read the entire
 * segment.
 */
const BACKOFF_FAILURES_MAX = 8;
/**
 * ⛔ Maximum age of the object check before an offload, in milliseconds. It guards against process
 * pauses.
 */
const CHECK_AGE_MS_MAX = 30_000;

/**
 * The command that marks a segment as not uploaded, so that the backup replaces its missing or
 * unreadable object.
 */
const MARK_MISSING = { kind: "storeSegments", prefix: null } as const;

/** A periodic job that finds due segments and processes them. */
interface Pass {
  readonly job: BackgroundJob;
  readonly find: () => Promise<Due[]>;
  readonly work: (due: Due, job: BackgroundJob) => Promise<void>;
}

/** Owns and runs the tiered storage jobs. Exists only on nodes with a bucket. */
export class Tiers {
  readonly #context: BackupContext;
  readonly #passes: readonly Pass[];
  /**
   * A prefix that is known to contain all of the cluster's objects, so that nothing is left to copy
   * from older prefixes. Only a restore or a move of the backup leaves objects elsewhere, and both
   * change the current prefix, so this value needs no reset.
   */
  #completePrefix: string | null = null;
  /**
   * Progress of copying offloaded segments from an older bucket prefix to the current one. The key
   * is the name of a manifest, which lists many segments. The value is the number of its first
   * segment that isn't copied yet. The entry is added when the copy of the manifest itself is
   * attempted.
   */
  readonly #copiedBefore: Map<string, number> = new Map();
  /** The attempts that have compared their object with the replicas. Only assertions read it. */
  readonly #verified: WeakSet<Due> = new WeakSet();
  #isStopped = false;

  constructor(context: BackupContext) {
    this.#context = context;
    const folding = new Folding(context);
    this.#passes = [{
      name: "offload",
      impact: "segments are not offloaded, and remain on local disks",
      find: () => this.#findExpired(),
      work: (due: Due) => this.#offload(due),
    }, {
      name: "restored-object-copy",
      impact: "objects remain under the prefix from which the cluster was restored",
      find: () => this.#findInOtherPrefixes(),
      work: (due: Due, job: BackgroundJob) => this.#copy(due, job),
    }, {
      name: "fold",
      impact: "offloaded segments are not folded into manifests, so metadata keeps growing",
      find: () => folding.findFoldable(this.#prefix),
      work: async (due: Due) => {
        this.#requireOwnSharedPrefix();
        await folding.fold(due, this.#prefix);
      },
    }, {
      name: "unfold",
      impact: "folded segments are not rehydrated, and their topics are not compacted",
      severity: "error" as const,
      find: () => folding.findNeeded(),
      work: (due: Due) => folding.unfold(due),
    }, {
      name: "folded-retention",
      impact: "expired and deleted segments remain in the bucket",
      severity: "error" as const,
      find: () => folding.findExpired(),
      work: (due: Due) => folding.trim(due),
    }].map(({ find, impact, name, severity = "note" as const, work }) => {
      const advice = "It is retried automatically. See docs/operating/backup.md#tiered-storage";
      // Report after two consecutive failures. A single failure is normal when nodes restart.
      const graceMs = context.config.monitorCheckMs / 2;
      const job = context.jobs.register({ name, impact, advice, severity, graceMs });
      return { job, find, work };
    });
  }

  start(): void {
    for (const pass of this.#passes) {
      pass.job.every(this.#context.config.monitorCheckMs, () => this.#runPass(pass));
    }
  }

  stop(): void {
    this.#isStopped = true;
    for (const { job } of this.#passes) job.stop();
  }

  async #runPass({ find, job, work }: Pass): Promise<void> {
    const backoff = {
      stepMs: this.#context.config.monitorCheckMs,
      doublingsMax: BACKOFF_FAILURES_MAX,
    };
    const { scheduler } = this.#context.clock;
    const found = new Map((await find()).map((due) => [subjectOf(due), due]));
    job.retain((subject) => found.has(subject));
    // If the bucket is unavailable, stop the pass and do not penalize individual segments.
    const isBucketDown = (subject: string) =>
      isObjectStoreError(job.failureOf(subject)?.error, "unavailable");
    let isDown = false;
    await forEachConcurrently(found, async ([subject, due]) => {
      // Attempts can fail without any I/O, for example all folds while a node joins.
      if (scheduler.isTimeUp) await scheduler.next("background");
      if (this.#isStopped || isDown) return;
      if (job.isBackingOff(subject, backoff) && !isBucketDown(subject)) return;
      await job.run(() => work(due, job), subject);
      isDown ||= isBucketDown(subject);
    }, { concurrency: CONCURRENCY_MAX });
  }

  /**
   * Returns the uploaded segments that exceed local retention, in the partitions that this node
   * leads.
   */
  async #findExpired(): Promise<Due[]> {
    const { clock, metadata, segments } = this.#context;
    const topics = metadata.state.topics.values().filter((topic) =>
      localRetentionOf(topic) !== null
    );
    const found: Due[] = [];
    await clock.scheduler.forEach(topics.flatMap(({ partitions }) => partitions), (partition) => {
      const led = segments.leaderSegment(partition.name);
      if (led === undefined) return;
      const view = { ...openSizeOf(led), wallMs: clock.earliestWallMs() };
      const first = firstRetainedLocally(partition, view);
      for (const segment of partition.segments) {
        if (segment.number >= first) break;
        const canOffload = segment.stored === this.#prefix && !isPinned(partition, segment);
        if (canOffload && !isOffloaded(segment)) found.push({ partition, segment });
      }
    });
    return found.sort((a, b) => a.segment.sealedMs - b.segment.sealedMs);
  }

  /**
   * Offloads a segment, so that only its object in the bucket remains. ⛔ It verifies the object
   * first, because the upload may be months old. For example:
   * 1. The segment is uploaded in March.
   * 2. In April, an operator adds a lifecycle rule that expires objects after 30 days.
   * 3. In June, local retention expires, and the last replicas would be deleted.
   */
  async #offload(due: Due): Promise<void> {
    const { clock, logger, metadata } = this.#context;
    const prefix = this.#prefix;
    const { partition, segment } = due;
    const target = targetOf(partition.name, segment);
    if (isOffloaded(segment) || segment.stored !== prefix || metadata.state.isGone(target)) return;
    this.#requireOwnSharedPrefix();
    const name = segmentObjectName(prefix, segmentIdOf(partition, segment));
    const { sha256 } = segment;
    const { digest } = await verifiedIndex(this.#context, { name, sha256 }).catch(
      async (error) => {
        if (needsUpload(error)) await this.#propose(MARK_MISSING, due);
        throw error;
      },
    );
    await this.#verifyAgainstReplicas(due, digest);
    this.#verified.add(due);
    // Check again, because the replica reads may have been slow.
    const lastCheckMs = clock.nowMs();
    await requireReadable(this.#context, name);
    if (clock.nowMs() - lastCheckMs > CHECK_AGE_MS_MAX) {
      throw new Error(
        `the bucket responded too slowly to verify the object (over ${CHECK_AGE_MS_MAX} ms)`,
      );
    }
    await this.#propose({ kind: "offloadSegments", prefix }, due);
    logger.log("debug", "offloaded a segment", { ...target });
  }

  /**
   * Throws unless all nodes share the bucket and own its prefix. Call it before an object becomes
   * the only copy.
   */
  #requireOwnSharedPrefix(): void {
    const { metadata, sharingProblem } = this.#context;
    // ⛔ Rule 12. During a conflict, the other cluster may delete objects until it finds the prefix
    // closed.
    if (metadata.state.backup.conflict !== null) {
      throw new Error("the backup has stopped because another cluster uses its prefix");
    }
    const problem = sharingProblem();
    if (problem !== null) throw new Error(problem);
  }

  /**
   * ⛔ Compares the object with two replicas if possible. One replica is not enough, because the
   * object may have been uploaded from it and would then always match.
   */
  async #verifyAgainstReplicas({ partition, segment }: Due, digest: Digest): Promise<void> {
    const { isLive, link, rankOf } = this.#context;
    const live = segment.replicas.filter(isLive).sort((a, b) => rankOf(a) - rankOf(b));
    const needed = Math.max(1, Math.min(2, live.length));
    let matchCount = 0;
    for (const node of live) {
      const other = await link.digest(node, targetOf(partition.name, segment)).catch(() => null);
      if (other?.length !== segment.length) continue;
      if (!isSameDigest(other, digest)) {
        throw new Error(`an object in the bucket differs from the replica of node ${node}`);
      }
      if (++matchCount === needed) return;
    }
    if (!isOffloaded(segment)) {
      throw new Error("too few replicas are available to verify the object in the bucket");
    }
  }

  get #prefix(): string {
    return backupPrefixOf(this.#context.metadata.state, this.#context.clusterId);
  }

  /**
   * Returns the segments whose objects are under a previous prefix, after a restore or a move of
   * the backup.
   */
  async #findInOtherPrefixes(): Promise<Due[]> {
    const { clock, isRaftLeader, metadata } = this.#context;
    if (this.#completePrefix === this.#prefix || !isRaftLeader()) return [];
    // A new Raft leader may not have applied the whole log yet.
    const isFresh = await metadata.refresh().then(() => true, () => false);
    if (!isFresh) return [];
    const own = this.#prefix;
    const found: Due[] = [];
    await clock.scheduler.forEach(metadata.state.partitions.values(), (partition) => {
      for (const segment of partition.segments) {
        if ((segment.stored ?? own) !== own) found.push({ partition, segment });
      }
    });
    if (found.length === 0) {
      this.#completePrefix = own;
      this.#copiedBefore.clear();
    }
    // Copy all manifests (the lists of offloaded segments) to the new prefix before any segment.
    // Copying the segments can take days. If the old cluster still runs, it may meanwhile replace a
    // manifest with a larger one, and delete it.
    const untried = found.filter(({ partition, segment: range }) =>
      isFolded(range) && !this.#copiedBefore.has(manifestObjectOf({ partition, range }, own).name)
    );
    if (untried.length > 0) return untried;
    // Copy offloaded segments first, because the old cluster may still be running and delete them.
    return found.sort((a, b) => a.segment.replicas.length - b.segment.replicas.length);
  }

  /**
   * Copies an object to the current prefix. ⛔ The copy is verified, because the old prefix may then
   * be deleted.
   */
  async #copy(due: Due, job: BackgroundJob): Promise<void> {
    const { isRaftLeader, metadata } = this.#context;
    const own = this.#prefix;
    const { partition, segment } = due;
    const { stored: prefix } = segment;
    if (!isRaftLeader() || prefix === null || prefix === own) return;
    if (isFolded(segment)) return await this.#copyRange({ partition, range: segment, own }, job);
    if (metadata.state.isGone(segmentIdOf(partition, segment))) return;
    try {
      await this.#copySegment(due, own);
    } catch (error) {
      if (!needsUpload(error) || isOffloaded(segment)) throw error;
      return await this.#propose(MARK_MISSING, due);
    }
    await this.#propose({ kind: "storeSegments", prefix: own }, due);
  }

  /**
   * ⛔ F6. Metadata switches to the new prefix only after the manifest and all its segments have
   * been copied.
   */
  async #copyRange(
    { own, ...folded }: { partition: PartitionInfo; range: FoldedRange; own: string },
    job: BackgroundJob,
  ): Promise<void> {
    const { isRaftLeader, metadata } = this.#context;
    const { partition, range } = folded;
    const isGone = (number: number) =>
      metadata.state.isGone({ partition: partition.name, segment: number });
    if (isGone(range.manifest.lastNumber)) return;
    const { name } = manifestObjectOf(folded, own);
    const failures: unknown[] = [];
    const isFirstTry = !this.#copiedBefore.has(name);
    if (isFirstTry) this.#copiedBefore.set(name, 0);
    // The source may be missing if an earlier attempt has already copied it.
    await unlessUnusable(this.#context.store.copy(manifestObjectOf(folded).name, name));
    if (isFirstTry) return;
    const segments = (await readRange(this.#context, folded, own)).all();
    const last = segments.at(-1);
    for (const segment of segments) {
      if (this.#isStopped || !isRaftLeader()) return;
      if (segment.number < (this.#copiedBefore.get(name) ?? 0) || isGone(segment.number)) continue;
      // Continue after a lost object, so that the other objects are still copied before the old
      // prefix is deleted.
      await this.#copySegment({ partition, segment }, own).catch((error) => {
        if (!isUnusable(error)) throw error;
        failures.push(error);
      });
      if (failures.length === 0) this.#copiedBefore.set(name, segment.number + 1);
      job.progressed();
    }
    if (failures.length > 0) throw failures[0];
    assert(
      last === undefined || last.number < this.#copiedBefore.get(name)! || isGone(last.number),
      "F6: a range changes its prefix only after its segments are copied",
    );
    // Identify the range by its last segment, because retention may have deleted the first ones.
    const segment = { ...range, number: range.manifest.lastNumber };
    await this.#propose({ kind: "storeSegments", prefix: own }, { partition, segment });
    this.#copiedBefore.delete(name);
  }

  async #copySegment({ partition, segment }: Due, own: string): Promise<void> {
    const id = segmentIdOf(partition, segment);
    const name = segmentObjectName(own, id);
    const { sha256, stored } = segment;
    const { store } = this.#context;
    // The source may be missing if an earlier attempt has already copied it.
    const copy = store.copy(segmentObjectName(stored!, id), name);
    const isCopied = await unlessUnusable(copy.then(() => true));
    const { digest } = await verifiedIndex(this.#context, { name, sha256 }).catch(async (error) => {
      // The copy doesn't have the digest that metadata expects, so delete it. Otherwise a later
      // upload of this segment would find it, take it for another cluster's object, and stop the
      // backup.
      if (isCopied && error instanceof ReplacedObjectError) await store.delete(name);
      throw error;
    });
    validateObjectLength(digest, segment);
  }

  #propose(
    command: typeof MARK_MISSING | { kind: "offloadSegments" | "storeSegments"; prefix: string },
    due: Due,
  ): Promise<void> {
    assert(
      command.kind !== "offloadSegments" || this.#verified.has(due),
      "a segment is offloaded only by the attempt that has verified its object",
    );
    const { partition, segment: { generation, number, sha256 } } = due;
    const segments = [{ partition: partition.name, segment: number, generation, sha256 }];
    return this.#context.metadata.propose({ ...command, segments });
  }
}

function subjectOf({ partition, segment }: Due): string {
  return segmentSubject({ partition: partition.name, segment: segment.number });
}

/**
 * Whether this error from checking a segment's object means that the segment should be uploaded
 * again. That is not so if the object has other content than was uploaded: another cluster may have
 * written it, so an operator must decide.
 */
function needsUpload(error: unknown): boolean {
  return isUnusable(error) && !(error instanceof ReplacedObjectError);
}
