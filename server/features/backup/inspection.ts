/**
 * Finds the missing and corrupt objects of a restore point. It only reads. `verifier.ts` schedules
 * it, and repairs.
 *
 * | objects | what one inspection checks |
 * | ------- | -------------------------- |
 * | the restore point and its snapshot | all bytes |
 * | segment objects | each is in the bucket's listing, readable and large enough |
 * | folded ranges | all bytes of the manifest, and its segment objects as above |
 * | tail objects | their indexes (cached) fully cover the segments that have no segment object |
 * | a random sample of data objects | block checksums. For a small backup, the sample covers all objects |
 *
 * @module
 */

import { listObjects, MalformedError, type ObjectInfo } from "../../../world/mod.ts";
import { BoundedMap, forEachConcurrently } from "../../common/mod.ts";
import { isFolded, type PartitionInfo, type SegmentInfo, segmentOf } from "../../metadata/mod.ts";
import { segmentWith } from "../../replication/mod.ts";
import type { PrefixContext } from "./backup_calls.ts";
import { reportConflict } from "./claims.ts";
import {
  type Block,
  type Chunk,
  chunkIdOf,
  readBlocks,
  readSegmentIndex,
  readTailIndex,
  ReplacedObjectError,
} from "./data_object.ts";
import { FoldedLogs } from "./folded_logs.ts";
import { type Folded, manifestObjectOf, readRange } from "./manifest.ts";
import { readChecksum } from "./restore_point.ts";
import type { RestorePointPartition } from "./restore_point_types.ts";
import {
  parseManifestName,
  parseSegmentObjectName,
  parseTailName,
  type SegmentId,
  segmentIdOf,
  segmentObjectName,
} from "./names.ts";
import { isUnusable, unlessUnusable } from "./object_check.ts";
import { SCAN_LIMIT } from "./scan_store.ts";
import { listEntries, listUnfolded } from "./segment_listing.ts";
import type { Surveyed } from "./survey.ts";
import { TailCoverage } from "./tail_coverage.ts";
import { Upload } from "./uploads.ts";

/** Maximum number of bytes read for the sample. */
const SAMPLE_BYTES_MAX = 8 * 1024 * 1024;
/** Number of blocks per request. The sample reads one such run from each object. */
const BLOCKS_PER_READ = 4;
/** Maximum number of corrupt objects tracked, and of missing objects reported per inspection. */
const CORRUPT_OBJECTS_MAX = 1000;
/**
 * Number of folded ranges checked concurrently. With more, V8 would promote their listings to the
 * old generation.
 */
const RANGE_CONCURRENCY = 2;

/** A restore point that this planner has written. */
export interface VerificationTarget {
  readonly indexBefore: number;
  /** The restore point object and its snapshot object, with their trailing checksums. */
  readonly objects: readonly { name: string; checksum: string }[];
  /** The segments that had no segment object at the time. */
  readonly surveyed: readonly Surveyed[];
  readonly partitions: ReadonlyMap<string, RestorePointPartition>;
}

/** The missing and corrupt data found by one inspection. */
export interface Findings {
  /** The affected {@link VerificationTarget.objects}. */
  readonly objects: string[];
  /** Segments that are marked as uploaded and still have replicas. */
  readonly stored: SegmentId[];
  /**
   * Objects of such segments that are well-formed but differ from the upload. They are never
   * overwritten.
   */
  readonly replaced: string[];
  /** Missing ranges of segments that have no segment object. */
  readonly gaps: Upload[];
  /** Objects of offloaded segments, which no node can upload again. */
  readonly missing: string[];
}

/** Runs the inspections of one planner, and caches their results. */
export class Inspector {
  /**
   * Segments that no node can read. Restore points omit them, and `check` reports them separately.
   */
  readonly lost: WeakSet<SegmentInfo> = new WeakSet();
  /** New tail objects that may not appear in listings yet. */
  readonly unlisted: Set<string> = new Set();
  readonly #context: PrefixContext;
  readonly #signal: AbortSignal;
  /**
   * Objects that are corrupt, or listed but unreadable. Every inspection rereads them. The value is
   * the first block of the read that failed, or `null` to reread all blocks.
   */
  readonly #corrupt = new BoundedMap<string, number | null>(CORRUPT_OBJECTS_MAX);
  /** The corrupt objects that were replaced by a different well-formed object. */
  readonly #replaced: Set<string> = new Set();
  /**
   * The tail objects included in `#coverage`, with their {@link versionOf}, or `null` if not listed
   * yet.
   */
  readonly #indexed: Map<string, string | null> = new Map();
  #coverage = new TailCoverage();

  constructor(context: PrefixContext, signal: AbortSignal) {
    this.#context = context;
    this.#signal = signal;
    // Start with the objects known to be bad, because a sample is unlikely to find them again.
    for (const name of context.metadata.state.backup.missing) {
      if (parseManifestName(name) === null) this.#corrupt.set(name, null);
    }
  }

  /** Whether the last read of the object found it corrupt or unreadable. */
  isCorrupt(name: string): boolean {
    return this.#corrupt.has(name);
  }

  /**
   * Inspects the bucket once. The bucket's garbage collection may run concurrently and cause false
   * findings, so the caller repeats the inspection.
   *
   * @throws {ObjectStoreError} if the bucket cannot be read.
   * @throws {RejectedError} if an object's records do not match its name.
   */
  async inspect(point: VerificationTarget): Promise<Findings> {
    const findings: Findings = { objects: [], stored: [], replaced: [], gaps: [], missing: [] };
    for (const { checksum, name } of point.objects) {
      const found = await unlessUnusable(readChecksum(this.#context, name));
      if (found !== checksum) findings.objects.push(name);
    }
    const sample = new Sample(this.#context, this.#corrupt);
    const tails = await this.#listTails(sample);
    const listed = await this.#listSegments(sample);
    const absent = await this.#listRanges(sample);
    await this.#readSample(sample);
    await this.#indexTails(tails);
    await this.#findStored(listed, findings);
    await this.#checkFolded(absent, findings);
    await this.#findGaps(point, findings);
    if (findings.gaps.length === 0) return findings;
    // Some records seem to be missing from the bucket. But garbage collection may have just moved
    // them to new tail objects, which the earlier listing lacks. So list again right now. A second
    // inspection would not help, because a long garbage collection would have moved other records
    // by then.
    await this.#addTails(await this.#listTails(new Sample(this.#context, this.#corrupt)));
    findings.gaps.length = 0;
    await this.#findGaps(point, findings);
    return findings;
  }

  /** Returns the {@link versionOf} of each readable tail object. */
  async #listTails(sample: Sample): Promise<Map<string, string | null>> {
    const { prefix, store } = this.#context;
    const tails = new Map<string, string | null>([...this.unlisted].map((name) => [name, null]));
    for await (const object of listObjects(store, `${prefix}/tail/`)) {
      const { name } = object;
      const version = versionOf(object);
      this.unlisted.delete(name);
      tails.delete(name);
      if (object.isArchived || parseTailName(name) === null) continue;
      tails.set(name, version);
      // The object was replaced since it was indexed.
      if ((this.#indexed.get(name) ?? version) !== version) this.#corrupt.set(name, null);
      sample.offer(name);
    }
    return tails;
  }

  /**
   * Returns the segments whose objects are listed. After a restore or a move, some are under
   * previous prefixes.
   */
  async #listSegments(sample: Sample): Promise<WeakSet<SegmentInfo>> {
    const { clock, prefix: own, metadata, store } = this.#context;
    const prefixes = new Set([own]);
    const listed = new WeakSet<SegmentInfo>();
    await clock.scheduler.forEach(
      metadata.state.partitions.values(),
      ({ segments }) => segments.forEach(({ stored }) => prefixes.add(stored ?? own)),
    );
    for (const prefix of prefixes) {
      await listUnfolded({ store, prefix }, metadata.state.partitions.values(), (object) => {
        this.#signal.throwIfAborted();
        const id = parseSegmentObjectName(object.name);
        const segment = id && segmentWith(metadata.state, id);
        if (!segment || (segment.stored ?? own) !== prefix || !isUsable(object, segment)) return;
        listed.add(segment);
        sample.offer(object.name);
      });
    }
    return listed;
  }

  /**
   * Returns the names of missing manifests and folded segments. Only a few ranges are in memory at
   * a time.
   */
  async #listRanges(sample: Sample): Promise<string[]> {
    const absent: string[] = [];
    const ranges = this.#context.metadata.state.partitions.values().flatMap((partition) =>
      partition.segments.filter(isFolded).map((range) => ({ partition, range }))
    );
    await forEachConcurrently(ranges, async (folded) => {
      this.#signal.throwIfAborted();
      if (absent.length < CORRUPT_OBJECTS_MAX) absent.push(...await this.#absentOf(folded, sample));
    }, { concurrency: RANGE_CONCURRENCY });
    return absent;
  }

  async #absentOf(folded: Folded, sample: Sample): Promise<string[]> {
    const { clock, store } = this.#context;
    const { partition, range } = folded;
    const prefix = range.stored!;
    const absent: string[] = [];
    const segments = await unlessUnusable(readRange(this.#context, folded));
    if (segments === null) return [manifestObjectOf(folded, prefix).name];
    const last = segments.withNumber(range.manifest.lastNumber)!;
    const listed = await listEntries({ store, prefix }, { partition, from: range.number, last });
    await clock.scheduler.next("background");
    for (const segment of segments.all()) {
      const name = segmentObjectName(prefix, segmentIdOf(partition, segment));
      // Fall back to a HEAD request, because a listing may omit the newest objects.
      if (isUsable(listed.get(name) ?? await store.head(name), segment)) sample.offer(name);
      else absent.push(name);
    }
    return absent;
  }

  /** Reports the absent and corrupt objects that a folded range still references. */
  async #checkFolded(absent: readonly string[], { missing }: Findings): Promise<void> {
    const { state } = this.#context.metadata;
    const logs = new FoldedLogs(this.#context, state);
    for (const name of new Set([...absent, ...this.#corrupt.keys()])) {
      if (missing.length >= CORRUPT_OBJECTS_MAX) return;
      const manifest = parseManifestName(name);
      const id = parseSegmentObjectName(name);
      const prefix = manifest === null
        ? id && (await logs.find(id))?.stored
        : state.partitions.get(manifest.partition)?.segments
          .find(({ sha256 }) => sha256 === manifest.sha256)?.stored;
      if (prefix && name.startsWith(`${prefix}/`)) missing.push(name);
    }
  }

  async #readSample({ listedSuspects, names }: Sample): Promise<void> {
    this.#replaced.clear();
    await forEachConcurrently([...this.#corrupt], async ([name, at]) => {
      await this.#readObject(name, { from: at, isListed: listedSuspects.has(name) });
    }, SCAN_LIMIT);
    let bytes = 0;
    for (const name of names) {
      if (bytes >= SAMPLE_BYTES_MAX) return;
      if (!this.#corrupt.has(name)) {
        bytes += await this.#readObject(name, { from: "any", isListed: true });
      }
    }
  }

  /**
   * Reads the run of blocks that starts at `from`, or all blocks for `null`. Returns the number of
   * bytes read.
   */
  async #readObject(
    name: string,
    { from, isListed }: { from: number | "any" | null; isListed: boolean },
  ): Promise<number> {
    this.#signal.throwIfAborted();
    let at = 0;
    let bytes = 0;
    try {
      const blocks = await this.#blocksOf(name);
      const runs = Math.ceil(blocks.length / BLOCKS_PER_READ);
      at = from === "any" ? this.#context.random.below(runs || 1) * BLOCKS_PER_READ : from ?? 0;
      // Read a small object completely, because a shared tail object consists of many small blocks.
      const readsAll = from === null || lengthOf(blocks) <= SAMPLE_BYTES_MAX / 8;
      const step = readsAll && from !== null ? blocks.length : BLOCKS_PER_READ;
      if (readsAll) at = 0;
      for (; at < blocks.length; at += step) {
        const run = blocks.slice(at, at + step);
        bytes += lengthOf(run);
        await readBlocks(this.#context, name, run);
        if (!readsAll) break;
      }
      this.#corrupt.delete(name);
    } catch (error) {
      if (!isUnusable(error)) throw error;
      if (error instanceof ReplacedObjectError) this.#replaced.add(name);
      // ⛔ A failed read overrides the listing. S3 Intelligent-Tiering lists archived objects like
      // readable ones.
      if (error instanceof MalformedError) this.#corrupt.set(name, at);
      else if (isListed) this.#corrupt.set(name, from === null ? null : at);
      else this.#corrupt.delete(name);
    }
    return bytes;
  }

  async #blocksOf(name: string): Promise<readonly Block[]> {
    const id = parseSegmentObjectName(name);
    if (id === null) return await readTailIndex(this.#context, name);
    const { state } = this.#context.metadata;
    const segment = segmentWith(state, id) ?? await new FoldedLogs(this.#context, state).find(id);
    const { sha256 = null, stored = null } = segment ?? {};
    const object = { name, sha256: stored === null ? null : sha256 };
    return (await readSegmentIndex(this.#context, object)).blocks;
  }

  async #indexTails(tails: Map<string, string | null>): Promise<void> {
    for (const name of this.#corrupt.keys()) tails.delete(name);
    const isStale = this.#indexed.entries().some(([name, version]) =>
      version === null || tails.get(name) !== version
    );
    if (isStale) {
      this.#indexed.clear();
      this.#coverage = new TailCoverage();
    }
    await this.#addTails(tails);
  }

  /** Reads the indexes of the intact tail objects that are not in `#coverage` yet. */
  async #addTails(tails: Map<string, string | null>): Promise<void> {
    await forEachConcurrently(tails, async ([name, version]) => {
      this.#signal.throwIfAborted();
      if (this.#indexed.has(name) || this.#corrupt.has(name)) return;
      const chunks = await unlessUnusable(readTailIndex(this.#context, name));
      if (chunks === null) {
        this.unlisted.delete(name);
        return;
      }
      await this.#validateChunkName(name, chunks);
      const { state } = this.#context.metadata;
      for (const chunk of chunks) if (!state.isGone(chunk)) this.#coverage.add(chunkIdOf(chunk));
      this.#indexed.set(name, version);
    }, SCAN_LIMIT);
  }

  /**
   * Checks that an object under `tail/pieces` matches its name. Each such object holds one range of
   * one segment, and its name states that range. A mismatch is reported as a conflict with another
   * cluster, which stops the backup. Uploading the range again would not help, because a restore
   * trusts the name.
   */
  async #validateChunkName(name: string, chunks: readonly Chunk[]): Promise<void> {
    const parsed = parseTailName(name);
    if (parsed?.kind !== "pieces") return;
    const { from, partition, segment } = parsed.chunk;
    const [first] = chunks;
    const isOwn = (chunk: Chunk) => chunk.partition === partition && chunk.segment === segment;
    if (first?.position === from && chunks.every(isOwn)) return;
    const evidence = `${name} lacks the log records of segment ${segment} of ${partition}`;
    throw await reportConflict(this.#context, evidence);
  }

  async #findStored(listed: WeakSet<SegmentInfo>, findings: Findings): Promise<void> {
    const { missing, replaced, stored } = findings;
    const { clock, metadata } = this.#context;
    const isSuspect = (partition: PartitionInfo, segment: SegmentInfo) =>
      !listed.has(segment) ||
      (this.#corrupt.size > 0 && this.#corrupt.has(this.#objectOf(partition, segment)));
    await clock.scheduler.forEach(metadata.state.partitions.values(), async (partition) => {
      const suspects = partition.segments.filter((s) =>
        s.stored && !isFolded(s) && isSuspect(partition, s)
      );
      for (const segment of suspects) {
        const isOffloaded = segment.replicas.length === 0;
        if (isOffloaded && missing.length >= CORRUPT_OBJECTS_MAX) continue;
        // Above this limit, skip the HEAD request. A redundant upload finds the existing object at
        // lower cost.
        const mustCheck = isOffloaded || stored.length < CORRUPT_OBJECTS_MAX;
        if (mustCheck && await this.#hasObject(partition, segment)) continue;
        const id = segmentIdOf(partition, segment);
        if (metadata.state.isGone(id)) continue;
        const name = this.#objectOf(partition, segment);
        if (segment.replicas.length === 0) missing.push(name);
        else if (this.#replaced.has(name)) replaced.push(name);
        else stored.push(id);
      }
    });
  }

  async #findGaps({ partitions, surveyed }: VerificationTarget, { gaps }: Findings): Promise<void> {
    const { clock, metadata } = this.#context;
    await clock.scheduler.forEach(surveyed, async ({ info, segments }) => {
      const { bytes, second } = partitions.get(info.name)!;
      for (const segment of segments) {
        const id = segmentIdOf(info, segment);
        const partition = metadata.state.partitions.get(info.name);
        // Skip a deleted segment, because the next restore point will not include it.
        const isCurrent = partition && segmentOf(partition, segment.number) === segment;
        if (!isCurrent || segment.number > second.segment || segment.stored !== null) continue;
        if (segment.replicas.length === 0 || this.lost.has(segment)) continue;
        const isLast = segment.number === second.segment;
        const to = Math.min(isLast ? second.position : Infinity, segment.length ?? Infinity);
        // Tail objects contain only generation 0.
        const coverage = segment.generation > 0 ? new TailCoverage() : this.#coverage;
        const ranges = coverage.gapsIn({ ...id, from: 0, to });
        if (ranges.length === 0) continue;
        if (segment.count !== null && await this.#hasObject(info, segment)) continue;
        if (segment.generation > 0) gaps.push(new Upload(info, segment, null));
        for (const [from, end] of segment.generation > 0 ? [] : ranges) {
          const gapBytes = (isLast ? bytes : segment.bytes!) * (end - from) / to;
          gaps.push(new Upload(info, segment, { from, to: end, bytes: gapBytes }));
        }
      }
    });
  }

  /** Checks for the object with a HEAD request, because a listing may omit the newest objects. */
  async #hasObject(partition: PartitionInfo, segment: SegmentInfo): Promise<boolean> {
    this.#signal.throwIfAborted();
    const name = this.#objectOf(partition, segment);
    return !this.#corrupt.has(name) && isUsable(await this.#context.store.head(name), segment);
  }

  #objectOf(partition: PartitionInfo, segment: SegmentInfo): string {
    const prefix = segment.stored ?? this.#context.prefix;
    return segmentObjectName(prefix, segmentIdOf(partition, segment));
  }
}

/** A uniform random sample of names, in random order. */
class Sample {
  readonly names: string[] = [];
  /** The offered names whose last read failed, whether or not they are in the sample. */
  readonly listedSuspects: Set<string> = new Set();
  readonly #context: PrefixContext;
  readonly #suspects: Pick<ReadonlySet<string>, "has">;
  #offered = 0;

  constructor(context: PrefixContext, suspects: Pick<ReadonlySet<string>, "has">) {
    this.#context = context;
    this.#suspects = suspects;
  }

  offer(name: string): void {
    if (this.#suspects.has(name)) this.listedSuspects.add(name);
    const { names } = this;
    const { random, sampleObjectsMax } = this.#context;
    const at = random.below(++this.#offered);
    if (names.length < sampleObjectsMax) names.push(names[at] ?? name);
    if (at < names.length) names[at] = name;
  }
}

/** Returns a fingerprint that changes when the object is replaced. */
function versionOf({ lengthBytes, modifiedMs }: ObjectInfo): string {
  return `${lengthBytes} ${modifiedMs}`;
}

function lengthOf(blocks: readonly Block[]): number {
  return blocks.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0);
}

function isUsable(object: ObjectInfo | null, { bytes }: SegmentInfo): boolean {
  return object !== null && !object.isArchived && object.lengthBytes > (bytes ?? 0);
}
