/**
 * The daily work on the bucket: it writes the tails of open segments again in larger pieces, finds objects that are missing,
 * and deletes what no offered moment needs.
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
  visitInTurns,
} from "../../world/mod.ts";
import { REQUEST_TIMEOUT_MS } from "../common/mod.ts";
import {
  isBackedUp,
  type MetadataState,
  openSegmentOf,
  type SegmentInfo,
  segmentOf,
} from "../metadata/mod.ts";
import type { BackupContext, LogEnd } from "./backup_calls.ts";
import { type Piece, readSegmentIndex, readTailIndex } from "./data_object.ts";
import { type ListedMoment, listMoments, readMoment, readStateBefore } from "./moment.ts";
import {
  parseSegmentObjectName,
  parseTailName,
  type PieceId,
  type SegmentId,
  segmentIdOf,
  segmentObjectName,
  snapshotObjectName,
  sweepObjectName,
  timeInName,
} from "./names.ts";
import { reduceTail } from "./tail_erasure.ts";
import { Upload, type Uploads } from "./uploads.ts";

/** Requests at a time. */
const REQUESTS_MAX = 8;
/** A sweep that has failed, or has missed something, is repeated after this part of its period. */
const RETRY_SHARE = 1 / 24;
/** The rewriting reads for this part of the period. */
const REWRITE_SHARE = 1 / 48;
/** Lengths of segments' objects that a sweep remembers. */
const LENGTHS_MAX = 100_000;
/** Segments in one command, and missing objects that are named. */
const NAMED_MAX = 500;
const PARTITIONS_PER_TURN = 256;

/** What sweeps need of their planner. */
export interface SweepParts {
  readonly uploads: Uploads;
  readonly signal: AbortSignal;
  /** The first sweep doesn't ask when the last one was. */
  readonly sweepsAtOnce: boolean;
  /** The bucket's time. */
  readonly nowMs: () => Promise<number>;
  /** How far the moments have a segment. */
  readonly coveredOf: (partition: string, segment: SegmentInfo) => LogEnd;
  /** Called when a sweep has looked for missing objects. */
  readonly onListed: () => void;
}

/** The ranges of positions that larger pieces have, by partition: only of this segment, which was open. */
type Larger = Map<string, { segment: number; ranges: [from: number, to: number][] }>;

/** One per planner. */
export class Sweeper {
  /** Objects that the last sweep has missed, and that no node can upload again. */
  missing: string[] = [];
  /** Why the last sweep failed. */
  error: string | null = null;
  readonly #context: BackupContext;
  readonly #parts: SweepParts;
  /** By the node's clock. */
  #dueMs = -Infinity;
  #hasSwept = false;
  /** Of the objects of segments of generation 0, by their names; −1: there is none that can be read. */
  readonly #lengths: Map<string, Promise<number>> = new Map();

  constructor(context: BackupContext, parts: SweepParts) {
    this.#context = context;
    this.#parts = parts;
  }

  /** Begins a sweep if one is due. Call it after a good round. */
  async maybeSweep(): Promise<void> {
    const { clock, logger, sweepEveryMs } = this.#context;
    if (clock.nowMs() < this.#dueMs) return;
    this.#dueMs = Infinity;
    let pauseMs = RETRY_SHARE * sweepEveryMs;
    try {
      pauseMs = await this.#sweepIfDue() ?? pauseMs;
      this.error = null;
    } catch (error) {
      if (this.#parts.signal.aborted) return;
      this.error = (error as Error).message;
      logger.log("warn", "the sweep of the bucket failed", { reason: this.error });
      // Some buckets allow no deletions.
      if (isObjectStoreError(error, "denied")) pauseMs = sweepEveryMs;
    }
    this.#lengths.clear();
    this.#dueMs = clock.nowMs() + pauseMs;
  }

  /** Returns the time until the next one; `null`: it should be repeated. The bucket knows the last one: planners change. */
  async #sweepIfDue(): Promise<number | null> {
    const { folder, store, sweepEveryMs } = this.#context;
    const nowMs = await this.#parts.nowMs();
    const marks = await Array.fromAsync(listObjects(store, `${folder}/sweeps/`));
    const sinceMs = nowMs - timeInName(marks.at(-1)?.name ?? "");
    const isForced = this.#parts.sweepsAtOnce && !this.#hasSwept;
    if (!isForced && sinceMs >= 0 && sinceMs < sweepEveryMs) return sweepEveryMs - sinceMs;
    // First what needs no right to delete.
    const isRewritten = await this.#rewrite(nowMs);
    await this.#findMissing();
    this.#hasSwept ||= isRewritten;
    this.#parts.onListed();
    // If the bucket allows no deletions, the sweep ends here, and doesn't list the moments of years.
    await store.delete(sweepObjectName(folder, 0));
    const oldest = await this.#expireMoments(nowMs);
    await this.#deleteTails(oldest);
    if (oldest !== null) await this.#deleteSegments(oldest);
    // Last, because it needs room in the bucket.
    const isReduced = oldest === null || await this.#reduceTails(oldest);
    if (!isRewritten || !isReduced || this.missing.length > 0) return null;
    const mark = sweepObjectName(folder, nowMs);
    await store.put(mark, new Uint8Array(0));
    for (const { name } of marks) if (name !== mark) await store.delete(name);
    return sweepEveryMs;
  }

  /** Uploads what no larger piece has of the open segments. That also replaces tail objects that have vanished. */
  async #rewrite(timeMs: number): Promise<boolean> {
    const { clock, metadata, sweepEveryMs } = this.#context;
    const larger = await this.#listLarger(), uploads: Upload[] = [];
    await visitInTurns(clock, metadata.state.partitions.values(), {
      perTurn: PARTITIONS_PER_TURN,
      visit: (partition) => {
        const open = openSegmentOf(partition), known = larger.get(partition.name);
        if (!isBackedUp(partition.topic)) return;
        const end = this.#parts.coveredOf(partition.name, open);
        const ranges = known?.segment === open.number ? known.ranges : [];
        for (const [from, to] of gapsIn(ranges, { from: 0, to: end.position })) {
          const bytes = end.bytes * (to - from) / end.position;
          uploads.push(new Upload(partition, open, { from, to, bytes }));
        }
      },
    });
    const spreadMs = REWRITE_SHARE * sweepEveryMs;
    await this.#parts.uploads.run(uploads, { kind: "days", timeMs, spreadMs });
    return uploads.every(({ isDone, range }) => isDone || metadata.state.isGone(range));
  }

  async #listLarger(): Promise<Larger> {
    const larger: Larger = new Map();
    const add = ({ from, partition, segment, to }: PieceId) => {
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
        const parsed = isArchived ? null : parseTailName(name);
        if (parsed?.kind === "pieces") add(parsed.piece);
        else if (parsed !== null) {
          for (const piece of await this.#piecesOf(name) ?? []) add(piece);
        }
      });
    }
    for (const { ranges } of larger.values()) ranges.sort((a, b) => a[0] - b[0]);
    return larger;
  }

  /** Has the segments uploaded again whose objects are missing, archived or too short. */
  async #findMissing(): Promise<void> {
    const { clock, folder, logger, metadata, store } = this.#context;
    const listed = new WeakSet<SegmentInfo>();
    await this.#forEach("segments/", (object) => {
      const id = parseSegmentObjectName(object.name);
      const segment = id && infoOf(metadata.state, id);
      if (segment && mayHold(object, segment)) listed.add(segment);
    });
    const missing: string[] = [], segments: SegmentId[] = [];
    const forget = async () => {
      if (segments.length === 0) return;
      const fields = { objects: segments.length, first: segmentObjectName(folder, segments[0]!) };
      logger.log("warn", "the bucket has lost objects: they are uploaded again", fields);
      const command = {
        kind: "storeSegments" as const,
        folder: null,
        segments: segments.splice(0).map((id) => ({ ...id, sha256: null })),
      };
      await metadata.propose(command, { timeoutMs: REQUEST_TIMEOUT_MS });
    };
    await visitInTurns(clock, metadata.state.partitions.values(), {
      perTurn: PARTITIONS_PER_TURN,
      visit: async (partition) => {
        for (
          const segment of partition.segments.filter((s) => s.stored === folder && !listed.has(s))
        ) {
          this.#parts.signal.throwIfAborted();
          const id = segmentIdOf(partition, segment), name = segmentObjectName(folder, id);
          // The list may lack the newest ones.
          if (mayHold(await store.head(name), segment)) continue;
          if (segment.replicas.length > 0) segments.push(id);
          else if (missing.length < NAMED_MAX) missing.push(name);
          if (segments.length === NAMED_MAX) await forget();
        }
      },
    });
    this.missing = missing;
    await forget();
    if (missing.length === 0) return;
    logger.log("error", "the bucket has lost objects that no node has", { first: missing[0] });
  }

  /**
   * Deletes the moments that are no longer offered, and their snapshots. Returns the oldest metadata of all others; `null`:
   * a round that is in progress may have older metadata still.
   */
  async #expireMoments(nowMs: number): Promise<MetadataState | null> {
    const { folder, keepMs, roundMsMax, store } = this.#context;
    const moments = await listMoments(store, folder);
    // ⛔ M5. A round that can still write its moment began after this, and so did the last one that used its snapshot.
    const limitMs = nowMs - Math.max(keepMs, roundMsMax) - roundMsMax;
    // This one is what `--at` takes for the oldest time that is offered.
    const first = moments.findLastIndex(({ timeMs }) => timeMs <= limitMs);
    if (first < 0) return null;
    const whole = moments.findLast(({ isWhole }) => isWhole);
    const isOffered = (moment: ListedMoment, at: number) => at >= first || moment === whole;
    const offered = moments.filter(isOffered);
    // ⛔ Before anything that they name.
    const expired = moments.filter((moment, at) => !isOffered(moment, at));
    await this.#inLanes(expired.values(), ({ name }) => store.delete(name));
    const snapshotIndex = offered.reduce((min, m) => Math.min(min, m.snapshotIndex), Infinity);
    const kept = snapshotObjectName(folder, snapshotIndex);
    await this.#forEach("meta/", ({ name }) => name < kept ? store.delete(name) : undefined);
    // ⛔ M5. By the index, not by the time: two planners may overlap. One that can't be read is not offered.
    for (const { name } of offered.toSorted((a, b) => a.indexBefore - b.indexBefore)) {
      const state = await orNull(
        readMoment(this.#context, name).then((moment) =>
          readStateBefore(this.#context, { folder, moment })
        ),
      );
      if (state !== null) return state;
      // Only this one shows that no round in progress is older.
      if (name === moments[first]!.name) break;
    }
    return null;
  }

  /** ⛔ Rule 7. What is gone in the oldest metadata stays gone, and what that doesn't know yet isn't gone. */
  #deleteSegments(oldest: MetadataState): Promise<void> {
    return this.#forEach("segments/", ({ name }) => {
      const id = parseSegmentObjectName(name);
      return id !== null && oldest.isGone(id) ? this.#context.store.delete(name) : undefined;
    });
  }

  async #deleteTails(oldest: MetadataState | null): Promise<void> {
    // ⛔ From a new list: a restore finds only what is listed.
    const larger = await this.#listLarger();
    const isInLarger = (piece: PieceId) => {
      const known = larger.get(piece.partition);
      return known?.segment === piece.segment && gapsIn(known.ranges, piece).length === 0;
    };
    await this.#forEach("tail/", async ({ name }) => {
      const parsed = parseTailName(name);
      if (parsed === null || (parsed.kind === "pieces" && this.#isOpen(parsed.piece))) return;
      const isGone = parsed.kind === "pieces" && oldest?.isGone(parsed.piece);
      const pieces = isGone ? [] : await this.#piecesOf(name);
      if (pieces === null) return;
      for (const piece of pieces) {
        if (oldest?.isGone(piece) || (parsed.kind === "minutes" && isInLarger(piece))) continue;
        if (this.#isOpen(piece)) return;
        // ⛔ After a recovery that may have lost records, older moments have more of a segment than its object.
        const sealedLength = oldest && infoOf(oldest, { ...piece, generation: 0 })?.length;
        if (await this.#lengthOf(piece) < Math.min(piece.to, sealedLength ?? Infinity)) return;
      }
      await this.#context.store.delete(name);
    });
  }

  /** Removes the pieces that are gone from the shared objects that are left. Returns whether none remains. */
  async #reduceTails(oldest: MetadataState): Promise<boolean> {
    let isDone = true;
    const damaged: MalformedError[] = [];
    const reduce = async ({ name }: ObjectInfo) => {
      const pieces = await this.#piecesOf(name) ?? [];
      const kept = pieces.filter((piece) => !oldest.isGone(piece));
      if (kept.length === pieces.length || kept.length === 0) return;
      const isReduced = await reduceTail(this.#context, { name, kept }).catch((error) => {
        // One damaged object doesn't keep deleted records in all others.
        if (error instanceof MalformedError) damaged.push(error);
        // Another sweep was faster.
        else if (!isObjectStoreError(error, "missing")) throw error;
      });
      if (!isReduced) isDone = false;
    };
    for (const kind of ["days", "minutes"]) await this.#forEach(`tail/${kind}/`, reduce);
    if (damaged.length > 0) throw damaged[0];
    return isDone;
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

  async #piecesOf(name: string): Promise<(Piece & PieceId)[] | null> {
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
    return this.#inLanes(listObjects(store, `${folder}/${prefix}`), visit);
  }

  /** Ends at the first failure, when all requests have ended. */
  async #inLanes<T>(
    items: Iterator<T> | AsyncIterator<T>,
    visit: (item: T) => Promise<void> | void,
  ): Promise<void> {
    const errors: unknown[] = [];
    const lane = async () => {
      for (let next; errors.length === 0 && !(next = await items.next()).done;) {
        this.#parts.signal.throwIfAborted();
        await visit(next.value);
      }
    };
    const lanes = Array.from({ length: REQUESTS_MAX }, () => lane().catch((e) => errors.push(e)));
    await Promise.all(lanes);
    if (errors.length > 0) throw errors[0];
  }
}

/** The parts of `wanted` that none of the ranges has. These are in the order of their beginnings. */
function gapsIn(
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

function mayHold(object: ObjectInfo | null, { bytes }: SegmentInfo): boolean {
  return object !== null && !object.isArchived && object.lengthBytes > (bytes ?? 0);
}

/** The segment, if it has this log. */
function infoOf(state: MetadataState, id: SegmentId): SegmentInfo | undefined {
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
