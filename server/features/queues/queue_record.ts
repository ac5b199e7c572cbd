/**
 * The format of state records, the control records that persist a partition's queues. Each is a
 * delta from the previous record. A snapshot is a delta from the empty state, so a snapshot and its
 * deltas can be concatenated and decoded.
 *
 * A run is a range of consecutive messages in the same state (`queue_state.ts`). A delay list is an
 * on-disk index of delayed messages (`delay_lists.ts`). A splice is an edit that replaces some of
 * the previous record's runs.
 *
 * Numbers are unsigned LEB128 varints. Each changed queue has these fields:
 *
 * | section | field | notes |
 * | ------- | ----- | ----- |
 * | | id, sections | bitmask of the sections that follow; 0 if the queue was deleted |
 * | 1 | {@link TOTALS} | see `StoredQueue` |
 * | 2 | number of dead-letter topics | for each: name, count, first offset, number of redriven offsets, those offsets |
 * | 4 | number of delay lists | unless 0, followed by the watermark's time and offset |
 * | 4 | per list: segment, position, parts | only the parts that the watermark hasn't passed |
 * | 4 | per list: remaining count, head time, head offset, last time, lowest offset | see `StoredList` |
 * | 32 | per list: number of removed offsets, those offsets | only with section 4, which it follows |
 * | 8 | per splice: 1 + number of unchanged runs before it | 0 terminates the splices |
 * | 8 | per splice: number of removed runs | the inserted runs follow |
 * | 8 | per run: length | 0 terminates the runs |
 * | 8 | distance from the previous run | absolute for the first run |
 * | 8 | 4 × attempts + kind | 0 due, 1 delayed, 2 acquired, 3 archiving |
 * | 8 | kinds 1 to 3: time | due time, lease expiry, or failure time |
 * | 8 | kinds 2 and 3: string | lease holder, or failure cause |
 * | 8 | kind 2: string | worker name |
 * | 16 | accepted losses, number of decisions ahead | for each: 2 × offset, plus 1 if it is cancelled |
 *
 * Sections 16 and 32 need {@link DECISIONS_FORMAT}.
 *
 * A run whose lease is not persistent is written as due, so the next leader redelivers its
 * messages.
 *
 * @module
 */

import { ByteReader, ByteWriter, MalformedError } from "../../../world/mod.ts";
import { readVarint, writeVarint } from "../../common/mod.ts";
import { QueueState, type StoredQueue, wallTimeAfter } from "./queue_state.ts";
import type { CurrentTime, Run } from "./queue_types.ts";

/** The first metadata version that stores cancelled jobs and accepted losses. */
export const DECISIONS_FORMAT = 7;

const HAS_TOTALS = 1;
const HAS_DEAD_LETTERS = 2;
const HAS_LISTS = 4;
const HAS_RUNS = 8;
const HAS_DECISIONS = 16;
const HAS_REMOVED = 32;
const DUE = 0;
const DELAYED = 1;
const ACQUIRED = 2;
const ARCHIVING = 3;
/** The fields of section 1, in order. */
const TOTALS = ["next", "retried", "dead", "lost"] as const;
/**
 * Maximum number of failure causes, and of worker names, per queue in a record. Further runs get an
 * empty string.
 */
const TEXTS_MAX = 64;

/** The field values of a section, in order. */
type Fields = readonly (number | string)[];

/** An immutable copy of one queue's persisted state. The next record is a delta from it. */
export interface QueueImage {
  readonly totals: Fields;
  readonly deadLetterRanges: Fields;
  readonly lists: Fields;
  /** Empty if no list has removed offsets. */
  readonly removed: Fields;
  readonly acceptedLost: number;
  readonly ahead: StoredQueue["ahead"];
  /** The runs in their persisted form. */
  readonly runs: readonly Run[];
  /** The in-memory runs from which `runs` was derived. */
  readonly source: readonly Run[];
}

const NONE: Fields = [0];
const NO_IMAGE: QueueImage = {
  totals: [],
  deadLetterRanges: NONE,
  lists: NONE,
  removed: [],
  acceptedLost: 0,
  ahead: [],
  runs: [],
  source: [],
};

/** Returns the queue's current image. It reuses the runs of `before` if none has changed. */
export function imageOf(queue: StoredQueue, before: QueueImage = NO_IMAGE): QueueImage {
  const { acceptedLost, ahead, deadLetterRanges, lists, runs } = queue;
  const isSame = areEqual(runs, before.source);
  return {
    totals: TOTALS.map((name) => queue[name]),
    deadLetterRanges: deadLetterRanges.length === 0 ? NONE : [
      deadLetterRanges.length,
      ...deadLetterRanges.flatMap((
        { count, from, redriven, topic },
      ) => [topic, count, from, redriven.length, ...redriven]),
    ],
    lists: listFieldsOf(queue),
    removed: lists.some(({ removed }) => removed.length > 0)
      ? lists.flatMap(({ removed }) => [removed.length, ...removed])
      : NO_IMAGE.removed,
    acceptedLost,
    ahead,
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

/**
 * Drops non-persistent leases and merges adjacent due runs, so that an acquisition changes at most
 * one stored run.
 */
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
  if (lease !== null) return lease.isPersistent ? ACQUIRED : DUE;
  return cause !== null ? ARCHIVING : dateMs > 0 ? DELAYED : DUE;
}

/**
 * Whether two runs have the same encoding. It must compare every field that {@link writeRun}
 * writes.
 */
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

/** Encodes a snapshot. @param queues Pairs of queue id and state. */
export function encodeQueues(
  queues: Iterable<readonly [number, StoredQueue]>,
  at: CurrentTime,
): Uint8Array {
  const writer = new ByteWriter();
  for (const [id, queue] of queues) writeChanges(writer, { id, after: imageOf(queue), at });
  return writer.view;
}

const NO_TIME: CurrentTime = { nowMs: 0, dateMs: 0 };

/**
 * Encodes an element of `QueueInfo.startStates`: a snapshot of one queue without leases, with the
 * id 0.
 */
export function encodeStartState(queue: StoredQueue): Uint8Array {
  return encodeQueues([[0, queue]], NO_TIME);
}

/** Decodes an element of `QueueInfo.startStates`. @throws {MalformedError} */
export function decodeStartState(bytes: Uint8Array): StoredQueue {
  return decodeQueues(bytes, NO_TIME).get(0) ?? QueueState.at(0).stored;
}

/** Writes the deletion of a queue. */
export function writeDeletion(writer: ByteWriter, id: number): void {
  writeVarint(writer, id);
  writer.u8(0);
}

/**
 * Writes the delta between two images of a queue, if any. Without `before`, writes the complete
 * state.
 */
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
  const hasSameLists = areEqual(before.lists, after.lists) &&
    areEqual(before.removed, after.removed);
  const hasSameDecisions = before.acceptedLost === after.acceptedLost &&
    (before.ahead === after.ahead || areEqual(before.ahead, after.ahead));
  const sections = (areEqual(before.totals, after.totals) ? 0 : HAS_TOTALS) |
    (areEqual(before.deadLetterRanges, after.deadLetterRanges) ? 0 : HAS_DEAD_LETTERS) |
    (hasSameLists ? 0 : HAS_LISTS) |
    (hasSameLists || after.removed.length === 0 ? 0 : HAS_REMOVED) |
    (hasSameDecisions ? 0 : HAS_DECISIONS) |
    (splices.length === 0 ? 0 : HAS_RUNS);
  if (sections === 0) return;
  writeVarint(writer, id);
  writer.u8(sections);
  if (sections & HAS_TOTALS) writeFields(writer, after.totals);
  if (sections & HAS_DEAD_LETTERS) writeFields(writer, after.deadLetterRanges);
  if (sections & HAS_LISTS) writeFields(writer, after.lists);
  if (sections & HAS_REMOVED) writeFields(writer, after.removed);
  if (sections & HAS_RUNS) writeSplices(writer, { splices, runs: after.runs, at });
  if (sections & HAS_DECISIONS) {
    const ahead = after.ahead.map(({ isCancelled, offset }) => 2 * offset + Number(isCancelled));
    writeFields(writer, [after.acceptedLost, ahead.length, ...ahead]);
  }
}

function writeFields(writer: ByteWriter, fields: Fields): void {
  for (const field of fields) {
    if (typeof field === "string") writer.string(field);
    else writeVarint(writer, field);
  }
}

/** An edit that replaces `removed` old runs with the new runs at indexes `[from, to)`. */
interface Splice {
  readonly from: number;
  readonly to: number;
  readonly removed: number;
}

/** Computes the splices in one pass over both arrays, which are sorted by offset. */
function splicesBetween(before: readonly Run[], after: readonly Run[]): Splice[] {
  const splices: Splice[] = [];
  let old = 0;
  let index = 0;
  const isUnchanged = () =>
    old < before.length && index < after.length && isSameRun(before[old]!, after[index]!);
  const hasMore = () => old < before.length || index < after.length;
  while (hasMore()) {
    for (; isUnchanged(); index++) old++;
    const from = index;
    const oldFrom = old;
    while (hasMore() && !isUnchanged()) {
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
  let previousEnd = 0;
  for (const { from, removed, to } of splices) {
    writeVarint(writer, 1 + from - previousEnd);
    writeVarint(writer, removed);
    for (let index = from; index < to; index++) {
      const run = runs[index]!;
      writeVarint(writer, run.end - run.first);
      writeVarint(writer, run.first - (index === 0 ? 0 : runs[index - 1]!.end));
      writeRun(writer, run, { at, texts });
    }
    writeVarint(writer, 0);
    previousEnd = to;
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
  if (kind === ACQUIRED) {
    writeVarint(writer, Math.max(0, wallTimeAfter(at, run.lease!.untilMs - at.nowMs)));
    writer.string(run.lease!.holder).string(texts.workers++ < TEXTS_MAX ? run.lease!.worker : "");
  } else if (kind !== DUE) writeVarint(writer, run.dateMs);
  if (kind === ARCHIVING) writer.string(texts.causes++ < TEXTS_MAX ? run.cause! : "");
}

/**
 * Decodes a snapshot and applies the deltas that are concatenated to it.
 * @throws {MalformedError}
 */
export function decodeQueues(bytes: Uint8Array, at: CurrentTime): Map<number, StoredQueue> {
  const reader = new ByteReader(bytes);
  const queues = new Map<number, StoredQueue>();
  while (reader.remainingBytes > 0) {
    const id = readVarint(reader);
    const sections = reader.u8();
    const queue = queues.get(id) ?? QueueState.at(0).stored;
    if (sections === 0) queues.delete(id);
    else queues.set(id, queue);
    if (sections & HAS_TOTALS) {
      for (const name of TOTALS) queue[name] = readVarint(reader);
    }
    if (sections & HAS_DEAD_LETTERS) readDeadLetters(reader, queue);
    if (sections & HAS_LISTS) readLists(reader, queue);
    if (sections & HAS_REMOVED) {
      for (const list of queue.lists) list.removed = readNumbers(reader);
    }
    if (sections & HAS_RUNS) queue.runs = readSplices(reader, { before: queue.runs, at });
    if (sections & HAS_DECISIONS) {
      queue.acceptedLost = readVarint(reader);
      queue.ahead = readNumbers(reader).map((each) => (
        { offset: Math.floor(each / 2), isCancelled: each % 2 === 1 }
      ));
    }
  }
  return queues;
}

function readNumbers(reader: ByteReader): number[] {
  return Array.from({ length: readVarint(reader) }, () => readVarint(reader));
}

function readDeadLetters(reader: ByteReader, queue: StoredQueue): void {
  queue.deadLetterRanges = Array.from(
    { length: readVarint(reader) },
    () => ({
      topic: reader.string(),
      count: readVarint(reader),
      from: readVarint(reader),
      redriven: readNumbers(reader),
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
    endOffset: queue.next,
    removed: [],
  }));
}

/** Applies the splices to the runs in place, and returns the runs. */
function readSplices(
  reader: ByteReader,
  { at, before: runs }: { before: Run[]; at: CurrentTime },
): Run[] {
  let index = 0;
  for (let step = readVarint(reader); step > 0; step = readVarint(reader)) {
    index += step - 1;
    const removed = readVarint(reader);
    const inserted: Run[] = [];
    if (index + removed > runs.length) {
      throw new MalformedError("A queue state record modifies runs that are not in its snapshot.");
    }
    let end = runs[index - 1]?.end ?? 0;
    for (let length = readVarint(reader); length > 0; length = readVarint(reader)) {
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
  const packed = readVarint(reader);
  const kind = packed % 4;
  const dateMs = kind === DUE ? 0 : readVarint(reader);
  const run = { first, end, attempts: (packed - kind) / 4, dateMs, lease: null, cause: null };
  if (kind !== ACQUIRED) return kind === ARCHIVING ? { ...run, cause: reader.string() } : run;
  const lease = {
    holder: reader.string(),
    worker: reader.string(),
    untilMs: at.nowMs + dateMs - at.dateMs,
    isPortable: true,
    isPersistent: true,
  };
  return { ...run, dateMs: 0, lease };
}
