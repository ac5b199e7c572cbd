/**
 * The daily work on the bucket: it writes the tails of open segments again in larger pieces, and deletes what no
 * offered moment needs. ⛔ It deletes before it writes, because the bucket may be full.
 *
 * ⛔ Records are deleted only if they are gone for all offered moments, or for the sake of an object that is higher in this
 * order: minutes, then days and long pieces, then the segment's object. So two sweeps can't each rely on what the other
 * deletes. A shared object also goes for the sake of its own copy with fewer pieces (`tail_erasure.ts`).
 * A list that lacks the newest objects only makes a sweep delete less.
 *
 * @module
 */

import {
  isObjectStoreError,
  listObjects,
  MalformedError,
  type ObjectInfo,
  ObjectStoreError,
} from "../../../world/mod.ts";
import { type BackgroundJob, forEachConcurrently } from "../../common/mod.ts";
import {
  isBackedUp,
  isManifestObsolete,
  type MetadataState,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
  segmentOf,
} from "../../metadata/mod.ts";
import type { FolderContext, LogEnd } from "./backup_calls.ts";
import type { Claims } from "./claims.ts";
import { type Piece, readSegmentIndex, readTailIndex } from "./data_object.ts";
import { Deletions } from "./deletions.ts";
import { FoldedLogs } from "./folded_logs.ts";
import {
  type ListedRestorePoint,
  listRestorePoints,
  readRestorePoint,
  readStateBefore,
} from "./restore_point.ts";
import {
  type ChunkId,
  parseManifestName,
  parseSegmentObjectName,
  parseTailName,
  type SegmentId,
  segmentObjectName,
  snapshotObjectName,
  sweepObjectName,
  timeInName,
} from "./names.ts";
import { SCAN_LIMIT, ScanStore } from "./scan_store.ts";
import { reduceTail } from "./tail_erasure.ts";
import { Upload, type Uploads } from "./uploads.ts";

/** A sweep that has failed, or has missed something, is repeated after this part of its period. */
const RETRY_SHARE = 1 / 24;
/** The rewriting reads for this part of the period. */
const REWRITE_SHARE = 1 / 48;
/** Lengths of segments' objects that a sweep remembers. */
const LENGTHS_MAX = 100_000;
const UNREADABLE_ADVICE =
  "The object may have deleted messages. Put an intact version back, or delete it in the store: " +
  "older restore points may then be incomplete";

/** What sweeps need of their planner. */
export interface SweepParts {
  readonly uploads: Uploads;
  readonly claims: Claims;
  readonly signal: AbortSignal;
  /** The first sweep doesn't ask when the last one was. */
  readonly sweepsAtOnce: boolean;
  /** The bucket's time. */
  readonly nowMs: () => Promise<number>;
  /** How far the moments have a segment. */
  readonly coveredOf: (partition: string, segment: SegmentInfo) => LogEnd;
  /** Whether a verification has found the object damaged. */
  readonly isDamaged: (name: string) => boolean;
  /** Requests a new restore point, so that those of an idle cluster expire, too. */
  readonly renew: () => void;
}

/** The ranges of positions that larger pieces have, by partition: only of this segment, which was open. */
type Larger = Map<string, { segment: number; ranges: [from: number, to: number][] }>;

/** One per planner. */
export class Sweeper {
  /** Why the last sweep failed. */
  error: string | null = null;
  readonly #context: FolderContext;
  readonly #parts: SweepParts;
  readonly #job: BackgroundJob;
  readonly #scan: ScanStore;
  /** Add to it only within {@link #runConcurrently}, which sends the last batch. */
  readonly #deletions: Deletions;
  /** When the next sweep and the next {@link maybeFreeSpace} are due, by the node's clock. */
  #dueMs = -Infinity;
  #freeingDueMs = -Infinity;
  #hasSwept = false;
  /** Of the objects of segments of generation 0, by their names; −1: there is none that can be read. */
  readonly #lengths: Map<string, Promise<number>> = new Map();

  constructor(context: FolderContext, parts: SweepParts) {
    this.#scan = new ScanStore(context, parts.signal);
    this.#context = { ...context, store: this.#scan.store };
    this.#parts = parts;
    this.#deletions = new Deletions(context.store, () => this.#mustGoOn());
    this.#job = context.jobs.register({
      name: "bucket-sweep",
      impact: "expired and deleted data stays in the bucket",
      advice: 'It tries again by itself. See "When the backup fails" in OPERATIONS.md',
      // Two failures in a row count.
      graceMs: RETRY_SHARE * context.sweepEveryMs / 2,
      stalledAfterMs: Math.max(context.sweepEveryMs, context.cycleMsMax),
    });
    parts.signal.addEventListener("abort", () => this.#job.stop());
  }

  /** Begins a sweep if one is due. Call it after a good round. */
  async maybeSweep(): Promise<void> {
    const { clock, sweepEveryMs } = this.#context;
    if (this.#job.isRunning || clock.nowMs() < this.#dueMs) return;
    let pauseMs = RETRY_SHARE * sweepEveryMs;
    await this.#run(async () => pauseMs = await this.#sweepIfDue() ?? pauseMs);
    this.#dueMs = clock.nowMs() + pauseMs;
  }

  /** Deletes what has expired, whenever the last sweep was, and writes nothing. Call it when cycles keep failing. */
  async maybeFreeSpace(): Promise<void> {
    const { clock, sweepEveryMs } = this.#context;
    if (this.#job.isRunning || clock.nowMs() < this.#freeingDueMs) return;
    await this.#run(async () => {
      const nowMs = await this.#parts.nowMs();
      if (await this.#mayDelete()) await this.#deleteTails(await this.#deleteExpired(nowMs));
    });
    this.#freeingDueMs = clock.nowMs() + RETRY_SHARE * sweepEveryMs;
  }

  async #run(work: () => Promise<unknown>): Promise<void> {
    this.#scan.begin();
    await this.#job.run(work);
    this.error = this.#job.failureOf()?.error.message ?? null;
    this.#lengths.clear();
  }

  /** Returns the time until the next one; `null`: it should be repeated. The bucket knows the last one: planners change. */
  async #sweepIfDue(): Promise<number | null> {
    const { folder, store, sweepEveryMs } = this.#context;
    const nowMs = await this.#parts.nowMs();
    const marks = await Array.fromAsync(listObjects(store, `${folder}/sweeps/`));
    const sinceMs = nowMs - timeInName(marks.at(-1)?.name ?? "");
    const isForced = this.#parts.sweepsAtOnce && !this.#hasSwept;
    if (!isForced && sinceMs >= 0 && sinceMs < sweepEveryMs) return sweepEveryMs - sinceMs;
    // If the bucket allows no deletions, the sweep doesn't list the moments of years.
    const mayDelete = await this.#mayDelete();
    const oldest = mayDelete ? await this.#deleteExpired(nowMs) : null;
    const isRewritten = await this.#rewrite(nowMs);
    this.#hasSwept ||= isRewritten;
    this.#parts.renew();
    if (mayDelete) await this.#deleteTails(oldest);
    // Last, because it needs room in the bucket.
    const isReduced = oldest === null || await this.#reduceTails(oldest);
    if (!isRewritten || !isReduced) return null;
    const mark = sweepObjectName(folder, nowMs);
    await store.put(mark, new Uint8Array(0));
    for (const { name } of mayDelete ? marks : []) if (name !== mark) await store.delete(name);
    return sweepEveryMs;
  }

  /** False if the bucket allows no deletions: the guard reports that. @throws if the folder isn't this cluster's. */
  async #mayDelete(): Promise<boolean> {
    const { folder, store } = this.#context;
    // ⛔ Rule 12. What has expired for this cluster may be the only copy of another cluster's segment.
    await this.#parts.claims.mustOwnFolder();
    return await store.delete(sweepObjectName(folder, 0)).then(() => true, (error) => {
      if (isObjectStoreError(error, "denied")) return false;
      throw error;
    });
  }

  /** Deletes all that has expired, except tail objects. Returns what {@link #expireRestorePoints} does. */
  async #deleteExpired(nowMs: number): Promise<FoldedLogs | null> {
    const { oldestName } = this.#parts.claims;
    const oldest = await this.#expireRestorePoints(nowMs);
    if (oldest !== null) await this.#deleteSegments(oldest);
    if (oldest !== null) await this.#deleteManifests(oldest.state);
    await this.#forEach(
      "claims/",
      ({ name }) => name < oldestName ? this.#deletions.add(name) : undefined,
    );
    return oldest;
  }

  /** Uploads what no larger piece has of the open segments. That also replaces tail objects that have vanished. */
  async #rewrite(timeMs: number): Promise<boolean> {
    const { clock, metadata, sweepEveryMs } = this.#context;
    const larger = await this.#listLarger(), uploads: Upload[] = [];
    await clock.turns.forEach(metadata.state.partitions.values(), (partition) => {
      const open = openSegmentOf(partition), known = larger.get(partition.name);
      if (!isBackedUp(partition.topic)) return;
      const end = this.#parts.coveredOf(partition.name, open);
      if (this.#sealsSoon(partition, { bytes: end.bytes, timeMs })) return;
      const ranges = known?.segment === open.number ? known.ranges : [];
      for (const [from, to] of gapsIn(ranges, { from: 0, to: end.position })) {
        const bytes = end.bytes * (to - from) / end.position;
        uploads.push(new Upload(partition, open, { from, to, bytes }));
      }
    });
    const spreadMs = REWRITE_SHARE * sweepEveryMs;
    if (uploads.length === 0) return true;
    await this.#parts.uploads.run(uploads, { kind: "days", timeMs, spreadMs });
    return uploads.every(({ isDone, range }) => isDone || metadata.state.isGone(range));
  }

  /**
   * Whether the partition is busy, and has sealed a segment since the last sweep. Then the segment's object will probably
   * replace its pieces before the next one, and a rewrite would upload gigabytes in vain. If not, that sweep rewrites them.
   */
  #sealsSoon(
    { segments }: PartitionInfo,
    { bytes, timeMs }: { bytes: number; timeMs: number },
  ): boolean {
    const { keepMs, pieceBytes, sweepEveryMs } = this.#context;
    // The shared objects stay for one more period. None of their pieces may expire meanwhile, or each would need a copy.
    if (keepMs < 2 * sweepEveryMs || bytes < pieceBytes) return false;
    return Math.abs(timeMs - (segments.at(-2)?.sealedMs ?? -Infinity)) < sweepEveryMs;
  }

  async #listLarger(): Promise<Larger> {
    const larger: Larger = new Map();
    const add = ({ from, partition, segment, to }: ChunkId) => {
      if (!this.#isOpen({ partition, segment })) return;
      if (larger.get(partition)?.segment !== segment) {
        larger.set(partition, { segment, ranges: [] });
      }
      const { ranges } = larger.get(partition)!, last = ranges.at(-1);
      if (last?.[1] === from) last[1] = to;
      else ranges.push([from, to]);
    };
    for (const kind of ["days", "pieces"]) {
      await this.#forEach(`tail/${kind}/`, async ({ isArchived, name }) => {
        const parsed = isArchived || this.#parts.isDamaged(name) ? null : parseTailName(name);
        if (parsed?.kind === "pieces") add(parsed.piece);
        else if (parsed !== null) {
          for (const piece of await this.#piecesOf(name) ?? []) add(piece);
        }
      });
    }
    for (const { ranges } of larger.values()) ranges.sort((a, b) => a[0] - b[0]);
    return larger;
  }

  /**
   * Deletes the moments that are no longer offered, and their snapshots. Returns the oldest metadata of all others; `null`:
   * a round that is in progress may have older metadata still.
   */
  async #expireRestorePoints(nowMs: number): Promise<FoldedLogs | null> {
    const { folder, keepMs, cycleMsMax, store } = this.#context;
    const moments = await listRestorePoints(store, folder);
    // ⛔ M5. A round that can still write its moment began after this, and so did the last one that used its snapshot.
    const limitMs = nowMs - Math.max(keepMs, cycleMsMax) - cycleMsMax;
    // This one is what `--at` takes for the oldest time that is offered.
    const first = moments.findLastIndex(({ timeMs }) => timeMs <= limitMs);
    if (first < 0) return null;
    const whole = moments.findLast(({ isWhole }) => isWhole);
    const isOffered = (moment: ListedRestorePoint, at: number) => at >= first || moment === whole;
    const offered = moments.filter(isOffered);
    // ⛔ Before anything that they name.
    const expired = moments.filter((moment, at) => !isOffered(moment, at));
    await this.#runConcurrently(expired, ({ name }) => this.#deletions.add(name));
    const snapshotIndex = offered.reduce((min, m) => Math.min(min, m.snapshotIndex), Infinity);
    const kept = snapshotObjectName(folder, snapshotIndex);
    await this.#forEach("meta/", ({ name }) => name < kept ? this.#deletions.add(name) : undefined);
    // ⛔ M5. By the index, not by the time: two planners may overlap. One that can't be read is not offered.
    for (const { name } of offered.toSorted((a, b) => a.indexBefore - b.indexBefore)) {
      const state = await orNull(
        readRestorePoint(this.#context, name).then((moment) =>
          readStateBefore(this.#context, { folder, moment })
        ),
      );
      if (state !== null) return new FoldedLogs(this.#context, state);
      // Only this one shows that no round in progress is older.
      if (name === moments[first]!.name) break;
    }
    return null;
  }

  /** ⛔ Rule 7. What is gone in the oldest metadata stays gone, and what that doesn't know yet isn't gone. */
  #deleteSegments(oldest: FoldedLogs): Promise<void> {
    return this.#forEach("segments/", async ({ name }) => {
      const id = parseSegmentObjectName(name);
      if (id !== null && await oldest.isGone(id)) await this.#deletions.add(name);
    });
  }

  /** ⛔ F3. A manifest that a fold has replaced stays while an offered moment names it. */
  #deleteManifests(oldest: MetadataState): Promise<void> {
    return this.#forEach("manifests/", async ({ name }) => {
      const id = parseManifestName(name);
      if (id !== null && isManifestObsolete(oldest, id)) await this.#deletions.add(name);
    });
  }

  async #deleteTails(oldest: FoldedLogs | null): Promise<void> {
    // ⛔ From a new list: a restore finds only what is listed.
    const larger = await this.#listLarger();
    const isInLarger = (piece: ChunkId) => {
      const known = larger.get(piece.partition);
      return known?.segment === piece.segment && gapsIn(known.ranges, piece).length === 0;
    };
    await this.#forEach("tail/", async ({ name }) => {
      const parsed = parseTailName(name);
      if (parsed === null || (parsed.kind === "pieces" && this.#isOpen(parsed.piece))) return;
      const isGone = parsed.kind === "pieces" && await oldest?.isGone(parsed.piece);
      const pieces = isGone ? [] : await this.#piecesOf(name);
      if (pieces === null) return;
      for (const piece of pieces) {
        if (await oldest?.isGone(piece) || (parsed.kind === "minutes" && isInLarger(piece))) {
          continue;
        }
        if (this.#isOpen(piece)) return;
        // ⛔ After a recovery that may have lost records, older moments have more of a segment than its object.
        const sealedLength = oldest && infoOf(oldest.state, { ...piece, generation: 0 })?.length;
        if (await this.#lengthOf(piece) < Math.min(piece.to, sealedLength ?? Infinity)) return;
      }
      await this.#deletions.add(name);
    });
  }

  /** Removes the pieces that are gone from the shared objects that are left. Returns whether none remains. */
  async #reduceTails(oldest: FoldedLogs): Promise<boolean> {
    let isDone = true;
    const unreadable: Error[] = [];
    // One at a time: the store holds a whole copy in memory while it writes it.
    let reducing: Promise<unknown> = Promise.resolve();
    // The sweep fails at its end, so that `check` reports the object. It doesn't keep deleted records in other objects.
    const onError = (error: unknown) => {
      if (error instanceof MalformedError || isObjectStoreError(error, "archived")) {
        unreadable.push(error as Error);
      } else if (!isObjectStoreError(error, "missing")) throw error; // Another sweep was faster.
    };
    const reduce = async ({ name }: ObjectInfo) => {
      const pieces = await readTailIndex(this.#context, name).catch(onError) ?? [];
      const areGone: (boolean | null)[] = [];
      for (const piece of pieces) areGone.push(await oldest.isGone(piece));
      const kept = pieces.filter((_, at) => !areGone[at]);
      if (kept.length === pieces.length || kept.length === 0) return;
      // ⛔ A copy that keeps a piece which is gone could get the name of another copy: see `reducedTailName`.
      if (areGone.includes(null)) {
        return onError(
          new MalformedError(`${name} has pieces of a range whose manifest can't be read`),
        );
      }
      const reduction = reducing.then(async () => {
        await this.#mustGoOn();
        return await reduceTail(this.#context, { name, kept }).catch(onError);
      });
      reducing = reduction;
      if (!await reduction) isDone = false;
    };
    for (const kind of ["days", "minutes"]) await this.#forEach(`tail/${kind}/`, reduce);
    if (unreadable.length === 0) return isDone;
    const others = unreadable.length > 1 ? ` (${unreadable.length} objects are unreadable)` : "";
    const advice = UNREADABLE_ADVICE;
    throw new ObjectStoreError("invalid", `${unreadable[0]!.message}${others}`, { advice });
  }

  /** ⛔ M6. Only the object of generation 0 has the records of a piece. */
  #lengthOf(piece: Piece): Promise<number> {
    const name = segmentObjectName(this.#context.folder, { ...piece, generation: 0 });
    if (this.#lengths.size >= LENGTHS_MAX) this.#lengths.clear();
    const length = this.#lengths.get(name) ??
      orNull(readSegmentIndex(this.#context, { name, sha256: null })).then((index) =>
        index?.digest.length ?? -1
      );
    this.#lengths.set(name, length);
    return length;
  }

  async #piecesOf(name: string): Promise<(Piece & ChunkId)[] | null> {
    const pieces = await orNull(readTailIndex(this.#context, name));
    return pieces &&
      pieces.map((piece) =>
        Object.assign(piece, { from: piece.position, to: piece.position + piece.count })
      );
  }

  #isOpen({ partition, segment }: { partition: string; segment: number }): boolean {
    const info = this.#context.metadata.state.partitions.get(partition);
    return info !== undefined && openSegmentOf(info).number === segment;
  }

  /** ⛔ Rule 8. Only in the cluster's own folder. */
  #forEach(prefix: string, visit: (object: ObjectInfo) => Promise<void> | void): Promise<void> {
    const { folder, store } = this.#context;
    return this.#runConcurrently(listObjects(store, `${folder}/${prefix}`), visit);
  }

  /** Ends at the first failure, when all requests have ended. ⛔ It sends all deletions, since later steps rely on them. */
  async #runConcurrently<T>(
    items: Iterable<T> | AsyncIterable<T>,
    visit: (item: T) => Promise<void> | void,
  ): Promise<void> {
    // Also after a failure: an object that always fails must not keep those before it.
    await forEachConcurrently(items, async (item) => {
      await this.#mustGoOn();
      await visit(item);
    }, SCAN_LIMIT).finally(() => this.#deletions.flush());
  }

  async #mustGoOn(): Promise<void> {
    this.#parts.signal.throwIfAborted();
    // A cycle may find a conflict during the sweep.
    await this.#parts.claims.mustHaveNoConflict();
  }
}

/** The parts of `wanted` that none of the ranges has. These are in the order of their beginnings. */
export function gapsIn(
  ranges: readonly (readonly [number, number])[],
  wanted: { from: number; to: number },
): [from: number, to: number][] {
  const gaps: [number, number][] = [];
  let { from } = wanted;
  for (const [start, end] of ranges) {
    if (start >= wanted.to) break;
    if (start > from) gaps.push([from, start]);
    from = Math.max(from, end);
  }
  return from < wanted.to ? [...gaps, [from, wanted.to]] : gaps;
}

/** The segment, if it has this log. */
export function infoOf(state: MetadataState, id: SegmentId): SegmentInfo | undefined {
  const partition = state.partitions.get(id.partition);
  const segment = partition && segmentOf(partition, id.segment);
  return segment?.generation === id.generation ? segment : undefined;
}

/** `null` for an object that is missing, archived or damaged. */
function orNull<T>(read: Promise<T>): Promise<T | null> {
  return read.catch((error) => {
    const isGone = isObjectStoreError(error, "missing") || isObjectStoreError(error, "archived");
    if (isGone || error instanceof MalformedError) return null;
    throw error;
  });
}
