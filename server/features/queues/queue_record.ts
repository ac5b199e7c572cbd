/**
 * The queues of a partition, as control records hold them. A record has the changes since the record before it. A snapshot
 * is the change from no queues at all. So a snapshot and the records after it can be concatenated, and read as one.
 *
 * Numbers are varints: groups of 7 bits, the lowest first. For each queue that has changed:
 *
 * | section | field | |
 * | ------- | ----- | - |
 * | | id, sections | the sum of the sections that follow; 0: the queue is deleted |
 * | 1 | {@link TOTALS} | see `StoredQueue` |
 * | 2 | number of topics with dead letters | for each: its name, their number, where they begin, the number of redriven ones, and their offsets |
 * | 4 | number of lists | if it isn't 0: date and offset of the mark |
 * | 4 | for each list: segment, position, parts | of what the mark hasn't passed |
 * | 4 | left, date and offset of the head, last date, lowest offset | see `StoredList` |
 * | 8 | for each splice: 1 + runs that stay before it | 0: there are no more splices |
 * | 8 | number of runs that it removes | the runs that it inserts follow |
 * | 8 | for each run: length | 0: there are no more runs |
 * | 8 | distance from the run before | the first one: from 0 |
 * | 8 | 4 × attempts + kind | 0 due, 1 delayed, 2 taken, 3 dying |
 * | 8 | kinds 1 to 3: date | when it is due, its lease ends, or it has died |
 * | 8 | kinds 2, 3: text | the holder, or the cause |
 * | 8 | kind 2: text | the worker |
 *
 * A lease that isn't kept is written as due: the next leader gives these messages out again.
 *
 * @module
 */

import { ByteReader, ByteWriter, MalformedError } from "../../../world/mod.ts";
import { readVarint, writeVarint } from "../../common/mod.ts";
import { dateAfter, QueueState, type StoredQueue } from "./queue_state.ts";
import type { CurrentTime, Run } from "./queue_types.ts";

const HAS_TOTALS = 1, HAS_DEAD_LETTERS = 2, HAS_LISTS = 4, HAS_RUNS = 8;
const DUE = 0, DELAYED = 1, TAKEN = 2, DYING = 3;
/** The numbers of section 1, in their order. */
const TOTALS = ["next", "retried", "dead", "lost"] as const;
/** Maximum number of causes, and of worker names, that one record has for a queue. Thousands of runs may have one. */
const TEXTS_MAX = 64;

/** The fields of a section, in their order. */
type Fields = readonly (number | string)[];

/** An immutable copy of what the log has of one queue. The next record is the difference from it. */
export interface QueueImage {
  readonly totals: Fields;
  readonly letters: Fields;
  readonly lists: Fields;
  /** The runs as they are stored. */
  readonly runs: readonly Run[];
  /** The runs in memory from which those were made. */
  readonly source: readonly Run[];
}

const NONE: Fields = [0];
const NO_IMAGE: QueueImage = { totals: [], letters: NONE, lists: NONE, runs: [], source: [] };

/** Returns the queue's present image. It shares the runs with `before` if none has changed. */
export function imageOf(queue: StoredQueue, before: QueueImage = NO_IMAGE): QueueImage {
  const { letters, runs } = queue, isSame = areEqual(runs, before.source);
  return {
    totals: TOTALS.map((name) => queue[name]),
    letters: letters.length === 0 ? NONE : [
      letters.length,
      ...letters.flatMap((
        { count, from, redriven, topic },
      ) => [topic, count, from, redriven.length, ...redriven]),
    ],
    lists: listFieldsOf(queue),
    runs: isSame ? before.runs : storedRunsOf(runs),
    source: isSame ? before.source : runs.slice(),
  };
}

function listFieldsOf({ lists, mark }: StoredQueue): Fields {
  if (lists.length === 0) return NONE;
  const fields = [lists.length, mark.dateMs, mark.first];
  for (const { head, lastMs, left, lowestOffset, part, parts, position, segment } of lists) {
    fields.push(segment, position + part, parts - part);
    fields.push(left, head.dateMs, head.first, lastMs, lowestOffset);
  }
  return fields;
}

/** Drops the leases that aren't kept, and joins adjacent due runs. So a take changes at most one stored run. */
function storedRunsOf(runs: readonly Run[]): Run[] {
  const stored: Run[] = [];
  for (let index = 0; index < runs.length; index++) {
    const run = runs[index]!;
    const isDue = kindOf(run) === DUE;
    let { end } = run;
    for (; isDue && runs[index + 1]?.first === end; index++) {
      const next = runs[index + 1]!;
      if (next.attempts !== run.attempts || kindOf(next) !== DUE) break;
      end = next.end;
    }
    stored.push(end === run.end ? run : { ...run, end });
  }
  return stored;
}

function kindOf({ cause, dateMs, lease }: Run): number {
  if (lease !== null) return lease.isKept ? TAKEN : DUE;
  return cause !== null ? DYING : dateMs > 0 ? DELAYED : DUE;
}

/** ⛔ Whether two runs are stored in the same way. It must compare each field that {@link writeRun} writes. */
function isSameRun(a: Run, b: Run): boolean {
  if (a === b) return true;
  const kind = kindOf(a);
  if (a.first !== b.first || a.end !== b.end || a.attempts !== b.attempts) return false;
  if (kind !== kindOf(b)) return false;
  return kind === DUE || (a.dateMs === b.dateMs && a.lease === b.lease && a.cause === b.cause);
}

function areEqual(a: readonly unknown[], b: readonly unknown[]): boolean {
  if (a.length !== b.length) return false;
  for (let index = 0; index < a.length; index++) if (a[index] !== b[index]) return false;
  return true;
}

/** Returns a snapshot. @param queues By their ids. */
export function encodeQueues(
  queues: Iterable<readonly [number, StoredQueue]>,
  at: CurrentTime,
): Uint8Array {
  const writer = new ByteWriter();
  for (const [id, queue] of queues) writeChanges(writer, { id, after: imageOf(queue), at });
  return writer.view;
}

/** Writes that a queue is deleted. */
export function writeDeletion(writer: ByteWriter, id: number): void {
  writeVarint(writer, id);
  writer.u8(0);
}

/** Writes the difference between two images of a queue, if there is one. Without `before`, it writes the whole queue. */
export function writeChanges(
  writer: ByteWriter,
  { after, at, before = NO_IMAGE, id }: {
    id: number;
    before?: QueueImage | undefined;
    after: QueueImage;
    at: CurrentTime;
  },
): void {
  const splices = before.runs === after.runs ? [] : splicesBetween(before.runs, after.runs);
  const sections = (areEqual(before.totals, after.totals) ? 0 : HAS_TOTALS) |
    (areEqual(before.letters, after.letters) ? 0 : HAS_DEAD_LETTERS) |
    (areEqual(before.lists, after.lists) ? 0 : HAS_LISTS) |
    (splices.length === 0 ? 0 : HAS_RUNS);
  if (sections === 0) return;
  writeVarint(writer, id);
  writer.u8(sections);
  if (sections & HAS_TOTALS) writeFields(writer, after.totals);
  if (sections & HAS_DEAD_LETTERS) writeFields(writer, after.letters);
  if (sections & HAS_LISTS) writeFields(writer, after.lists);
  if (sections & HAS_RUNS) writeSplices(writer, { splices, runs: after.runs, at });
}

function writeFields(writer: ByteWriter, fields: Fields): void {
  for (const field of fields) {
    if (typeof field === "string") writer.string(field);
    else writeVarint(writer, field);
  }
}

/** The new runs from index `from` up to `to` replace `removed` old ones. */
interface Splice {
  readonly from: number;
  readonly to: number;
  readonly removed: number;
}

/** One pass over both arrays, which are sorted by offset. */
function splicesBetween(before: readonly Run[], after: readonly Run[]): Splice[] {
  const splices: Splice[] = [];
  let old = 0, index = 0;
  const isKept = () =>
    old < before.length && index < after.length && isSameRun(before[old]!, after[index]!);
  const hasMore = () => old < before.length || index < after.length;
  while (hasMore()) {
    for (; isKept(); index++) old++;
    const from = index, oldFrom = old;
    while (hasMore() && !isKept()) {
      if ((before[old]?.first ?? Infinity) <= (after[index]?.first ?? Infinity)) old++;
      else index++;
    }
    if (index > from || old > oldFrom) splices.push({ from, to: index, removed: old - oldFrom });
  }
  return splices;
}

function writeSplices(
  writer: ByteWriter,
  { at, runs, splices }: { splices: readonly Splice[]; runs: readonly Run[]; at: CurrentTime },
): void {
  const texts = { causes: 0, workers: 0 };
  let done = 0;
  for (const { from, removed, to } of splices) {
    writeVarint(writer, 1 + from - done);
    writeVarint(writer, removed);
    for (let index = from; index < to; index++) {
      const run = runs[index]!;
      writeVarint(writer, run.end - run.first);
      writeVarint(writer, run.first - (index === 0 ? 0 : runs[index - 1]!.end));
      writeRun(writer, run, { at, texts });
    }
    writeVarint(writer, 0);
    done = to;
  }
  writeVarint(writer, 0);
}

function writeRun(
  writer: ByteWriter,
  run: Run,
  { at, texts }: { at: CurrentTime; texts: { causes: number; workers: number } },
): void {
  const kind = kindOf(run);
  writeVarint(writer, 4 * run.attempts + kind);
  if (kind === TAKEN) {
    writeVarint(writer, Math.max(0, dateAfter(at, run.lease!.untilMs - at.nowMs)));
    writer.string(run.lease!.holder).string(texts.workers++ < TEXTS_MAX ? run.lease!.worker : "");
  } else if (kind !== DUE) writeVarint(writer, run.dateMs);
  if (kind === DYING) writer.string(texts.causes++ < TEXTS_MAX ? run.cause! : "");
}

/** Reads a snapshot, and applies the records that are concatenated with it. @throws {MalformedError} */
export function decodeQueues(bytes: Uint8Array, at: CurrentTime): Map<number, StoredQueue> {
  const reader = new ByteReader(bytes);
  const queues = new Map<number, StoredQueue>();
  while (reader.remainingBytes > 0) {
    const id = readVarint(reader), sections = reader.u8();
    const queue = queues.get(id) ?? QueueState.at(0).stored;
    if (sections === 0) queues.delete(id);
    else queues.set(id, queue);
    if (sections & HAS_TOTALS) { for (const name of TOTALS) queue[name] = readVarint(reader); }
    if (sections & HAS_DEAD_LETTERS) readDeadLetters(reader, queue);
    if (sections & HAS_LISTS) readLists(reader, queue);
    if (sections & HAS_RUNS) queue.runs = readSplices(reader, { before: queue.runs, at });
  }
  return queues;
}

function readDeadLetters(reader: ByteReader, queue: StoredQueue): void {
  queue.letters = Array.from(
    { length: readVarint(reader) },
    () => ({
      topic: reader.string(),
      count: readVarint(reader),
      from: readVarint(reader),
      redriven: Array.from({ length: readVarint(reader) }, () => readVarint(reader)),
    }),
  );
}

function readLists(reader: ByteReader, queue: StoredQueue): void {
  const next = () => readVarint(reader);
  const length = next();
  queue.mark = length === 0 ? { dateMs: 0, first: 0 } : { dateMs: next(), first: next() };
  queue.lists = Array.from({ length }, () => ({
    segment: next(),
    position: next(),
    parts: next(),
    part: 0,
    unsaved: null,
    left: next(),
    head: { dateMs: next(), first: next() },
    lastMs: next(),
    lowestOffset: next(),
  }));
}

/** Changes the runs in place, and returns them. */
function readSplices(
  reader: ByteReader,
  { at, before: runs }: { before: Run[]; at: CurrentTime },
): Run[] {
  for (let index = 0, step; (step = readVarint(reader)) > 0;) {
    index += step - 1;
    const removed = readVarint(reader), inserted: Run[] = [];
    if (index + removed > runs.length) {
      throw new MalformedError("A record of queues changes runs that its snapshot lacks.");
    }
    for (let length, end = runs[index - 1]?.end ?? 0; (length = readVarint(reader)) > 0;) {
      const first = end + readVarint(reader);
      end = first + length;
      inserted.push(readRun(reader, { first, end, at }));
    }
    runs.splice(index, removed, ...inserted);
    index += inserted.length;
  }
  return runs;
}

function readRun(
  reader: ByteReader,
  { at, end, first }: { first: number; end: number; at: CurrentTime },
): Run {
  const both = readVarint(reader);
  const kind = both % 4;
  const dateMs = kind === DUE ? 0 : readVarint(reader);
  const run = { first, end, attempts: (both - kind) / 4, dateMs, lease: null, cause: null };
  if (kind !== TAKEN) return kind === DYING ? { ...run, cause: reader.string() } : run;
  const lease = {
    holder: reader.string(),
    worker: reader.string(),
    untilMs: at.nowMs + dateMs - at.dateMs,
    isPortable: true,
    isKept: true,
  };
  return { ...run, dateMs: 0, lease };
}
