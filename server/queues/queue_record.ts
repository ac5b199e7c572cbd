/**
 * All queues of a partition, as a control record holds them. The last such record alone is their whole state.
 *
 * Numbers are written in groups of 7 bits, the lowest first. For each queue:
 *
 * | field | |
 * | ----- | - |
 * | id, `next`, retried, dead, lost | see `StoredQueue` |
 * | number of dead letters | if it isn't 0: their topic, and where they begin |
 * | for each run: length | 0: there are no more |
 * | distance from the run before | the first one: from 0 |
 * | 4 × attempts + kind | 0 due, 1 delayed, 2 taken, 3 dying |
 * | kinds 1 to 3: date | when it is due, its lease ends, or it has died |
 * | kinds 2, 3: text | the holder, or the cause |
 *
 * A lease that isn't kept is written as due: the next leader gives these messages out again.
 *
 * @module
 */

import { ByteReader, ByteWriter, MalformedError } from "../../world/mod.ts";
import type { Moment, Run, StoredQueue } from "./queue_state.ts";

const DUE = 0, DELAYED = 1, TAKEN = 2, DYING = 3;
/** Causes of a queue that are written out. If dead letters can't be stored, thousands of messages may be dying. */
const CAUSES_MAX = 64;
const NUMBER_BYTES_MAX = 8;

/** @param queues By their ids. */
export function encodeQueues(
  queues: Iterable<readonly [number, StoredQueue]>,
  at: Moment,
): Uint8Array {
  const writer = new ByteWriter();
  for (const [id, { dead, letters, lost, next, retried, runs }] of queues) {
    for (const value of [id, next, retried, dead, lost, letters?.count ?? 0]) write(writer, value);
    if (letters?.count) write(writer.string(letters.topic), letters.from);
    writeRuns(writer, runs, at);
  }
  return writer.view;
}

function writeRuns(writer: ByteWriter, runs: readonly Run[], at: Moment): void {
  let after = 0, causes = 0;
  for (let index = 0; index < runs.length; index++) {
    const run = runs[index]!;
    const kind = kindOf(run, at);
    let { end } = run;
    for (; kind === DUE && runs[index + 1]?.first === end; index++) {
      const next = runs[index + 1]!;
      if (next.attempts !== run.attempts || kindOf(next, at) !== DUE) break;
      end = next.end;
    }
    write(writer, end - run.first);
    write(writer, run.first - after);
    write(writer, 4 * run.attempts + kind);
    after = end;
    if (kind === TAKEN) {
      write(writer, Math.max(0, Math.ceil(at.dateMs + run.lease!.untilMs - at.nowMs)));
      writer.string(run.lease!.holder);
    } else if (kind !== DUE) write(writer, run.dateMs);
    if (kind === DYING) writer.string(causes++ < CAUSES_MAX ? run.cause! : "");
  }
  write(writer, 0);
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
    const id = read(reader), next = read(reader);
    const totals = { retried: read(reader), dead: read(reader), lost: read(reader) };
    const count = read(reader);
    const letters = count === 0 ? null : { count, topic: reader.string(), from: read(reader) };
    queues.set(id, { next, ...totals, letters, runs: readRuns(reader, at) });
  }
  return queues;
}

function readRuns(reader: ByteReader, at: Moment): Run[] {
  const runs: Run[] = [];
  for (let length, after = 0; (length = read(reader)) > 0;) {
    const first = after + read(reader);
    const end = after = first + length;
    const both = read(reader);
    const kind = both % 4;
    const dateMs = kind === DUE ? 0 : read(reader);
    const run = { first, end, attempts: (both - kind) / 4, dateMs, lease: null, cause: null };
    if (kind === TAKEN) {
      const untilMs = at.nowMs + dateMs - at.dateMs;
      const lease = {
        holder: reader.string(),
        worker: "",
        untilMs,
        isPortable: true,
        isKept: true,
      };
      runs.push({ ...run, dateMs: 0, lease });
    } else runs.push(kind === DYING ? { ...run, cause: reader.string() } : run);
  }
  return runs;
}

function write(writer: ByteWriter, value: number): void {
  let rest = value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) writer.u8(rest % 128 + 128);
  writer.u8(rest);
}

function read(reader: ByteReader): number {
  for (let bytes = 0, unit = 1, value = 0; bytes < NUMBER_BYTES_MAX; bytes++, unit *= 128) {
    const byte = reader.u8();
    value += (byte & 0x7f) * unit;
    if (byte < 0x80) return value;
  }
  throw new MalformedError("A number in the record of queues doesn't end.");
}
