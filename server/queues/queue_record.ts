/**
 * All queues of a partition, as a control record holds them. The last such record alone is their whole state.
 *
 * Numbers are written in groups of 7 bits, the lowest first. For each queue:
 *
 * | field | |
 * | ----- | - |
 * | id, `next`, retried, dead, lost | see `StoredQueue` |
 * | number of topics with dead letters | for each: its name, their number, and where they begin |
 * | number of lists | if it isn't 0: date and offset of the mark |
 * | for each list: segment, position, parts | of what the mark hasn't passed |
 * | left, date and offset of the head, last date, lowest offset | see `StoredList` |
 * | for each run: length | 0: there are no more |
 * | distance from the run before | the first one: from 0 |
 * | 4 × attempts + kind | 0 due, 1 delayed, 2 taken, 3 dying |
 * | kinds 1 to 3: date | when it is due, its lease ends, or it has died |
 * | kinds 2, 3: text | the holder, or the cause |
 * | kind 2: text | the worker |
 *
 * A lease that isn't kept is written as due: the next leader gives these messages out again.
 *
 * @module
 */

import { ByteReader, ByteWriter, MalformedError } from "../../world/mod.ts";
import { dateAfter, type Moment, type Run, type StoredQueue } from "./queue_state.ts";

const DUE = 0, DELAYED = 1, TAKEN = 2, DYING = 3;
/** Causes, and names of workers, of a queue that are written out. Thousands of messages may be dying, or taken for long. */
const TEXTS_MAX = 64;
/** The longest number, bytes. */
export const NUMBER_BYTES_MAX = 8;

/** @param queues By their ids. */
export function encodeQueues(
  queues: Iterable<readonly [number, StoredQueue]>,
  at: Moment,
): Uint8Array {
  const writer = new ByteWriter();
  for (const [id, { dead, letters, lists, lost, mark, next, retried, runs }] of queues) {
    for (const value of [id, next, retried, dead, lost, letters.length]) {
      writeNumber(writer, value);
    }
    for (const { count, from, topic } of letters) {
      writeNumber(writer.string(topic), count);
      writeNumber(writer, from);
    }
    writeLists(writer, { lists, mark });
    writeRuns(writer, runs, at);
  }
  return writer.view;
}

function writeLists(
  writer: ByteWriter,
  { lists, mark }: Pick<StoredQueue, "lists" | "mark">,
): void {
  writeNumber(writer, lists.length);
  if (lists.length === 0) return;
  for (const value of [mark.dateMs, mark.first]) writeNumber(writer, value);
  for (const { head, lastMs, left, lowestOffset, part, parts, position, segment } of lists) {
    for (const value of [segment, position + part, parts - part]) writeNumber(writer, value);
    for (const value of [left, head.dateMs, head.first, lastMs, lowestOffset]) {
      writeNumber(writer, value);
    }
  }
}

function readLists(reader: ByteReader): Pick<StoredQueue, "lists" | "mark"> {
  const next = () => readNumber(reader);
  const length = next();
  const mark = length === 0 ? { dateMs: 0, first: 0 } : { dateMs: next(), first: next() };
  const lists = Array.from({ length }, () => ({
    ...{ segment: next(), position: next(), parts: next(), part: 0, unsaved: null, left: next() },
    ...{ head: { dateMs: next(), first: next() }, lastMs: next(), lowestOffset: next() },
  }));
  return { lists, mark };
}

function writeRuns(writer: ByteWriter, runs: readonly Run[], at: Moment): void {
  let after = 0, causes = 0, workers = 0;
  for (let index = 0; index < runs.length; index++) {
    const run = runs[index]!;
    const kind = kindOf(run, at);
    let { end } = run;
    for (; kind === DUE && runs[index + 1]?.first === end; index++) {
      const next = runs[index + 1]!;
      if (next.attempts !== run.attempts || kindOf(next, at) !== DUE) break;
      end = next.end;
    }
    writeNumber(writer, end - run.first);
    writeNumber(writer, run.first - after);
    writeNumber(writer, 4 * run.attempts + kind);
    after = end;
    if (kind === TAKEN) {
      writeNumber(writer, Math.max(0, dateAfter(at, run.lease!.untilMs - at.nowMs)));
      writer.string(run.lease!.holder).string(workers++ < TEXTS_MAX ? run.lease!.worker : "");
    } else if (kind !== DUE) writeNumber(writer, run.dateMs);
    if (kind === DYING) writer.string(causes++ < TEXTS_MAX ? run.cause! : "");
  }
  writeNumber(writer, 0);
}

function kindOf({ cause, dateMs, lease }: Run, at: Moment): number {
  if (lease !== null) return lease.isKept ? TAKEN : DUE;
  return cause !== null ? DYING : dateMs > at.dateMs ? DELAYED : DUE;
}

/** @throws {MalformedError} */
export function decodeQueues(bytes: Uint8Array, at: Moment): Map<number, StoredQueue> {
  const reader = new ByteReader(bytes);
  const queues = new Map<number, StoredQueue>();
  while (reader.remainingBytes > 0) {
    const id = readNumber(reader), next = readNumber(reader);
    const totals = {
      retried: readNumber(reader),
      dead: readNumber(reader),
      lost: readNumber(reader),
    };
    const letters = Array.from(
      { length: readNumber(reader) },
      () => ({ topic: reader.string(), count: readNumber(reader), from: readNumber(reader) }),
    );
    queues.set(id, { next, ...totals, letters, ...readLists(reader), runs: readRuns(reader, at) });
  }
  return queues;
}

function readRuns(reader: ByteReader, at: Moment): Run[] {
  const runs: Run[] = [];
  for (let length, after = 0; (length = readNumber(reader)) > 0;) {
    const first = after + readNumber(reader);
    const end = after = first + length;
    const both = readNumber(reader);
    const kind = both % 4;
    const dateMs = kind === DUE ? 0 : readNumber(reader);
    const run = { first, end, attempts: (both - kind) / 4, dateMs, lease: null, cause: null };
    if (kind === TAKEN) {
      const untilMs = at.nowMs + dateMs - at.dateMs;
      const lease = {
        holder: reader.string(),
        worker: reader.string(),
        untilMs,
        isPortable: true,
        isKept: true,
      };
      runs.push({ ...run, dateMs: 0, lease });
    } else runs.push(kind === DYING ? { ...run, cause: reader.string() } : run);
  }
  return runs;
}

/** In groups of 7 bits. */
export function writeNumber(writer: ByteWriter, value: number): void {
  let rest = value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) writer.u8(rest % 128 + 128);
  writer.u8(rest);
}

/** @throws {MalformedError} */
export function readNumber(reader: ByteReader): number {
  for (let bytes = 0, unit = 1, value = 0; bytes < NUMBER_BYTES_MAX; bytes++, unit *= 128) {
    const byte = reader.u8();
    value += (byte & 0x7f) * unit;
    if (byte < 0x80) return value;
  }
  throw new MalformedError("A number in the record of queues doesn't end.");
}
