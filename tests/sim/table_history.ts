/**
 * Judges what the readers of a compacted topic were given, by what was written to it. Pure.
 *
 * @module
 */

/** A message of the table. */
export interface Row {
  readonly key: string;
  /** `null`: a tombstone. */
  readonly value: string | null;
}

/** What was at an offset before compaction. `null`: a marker, or a message of an aborted transaction. */
export type Written = (Row & { readonly sentMs: number }) | null;

/** One answer to a reader. Offsets from `start` to `end` without a row were gaps. */
export interface Answer {
  readonly start: number;
  readonly end: number;
  readonly rows: ReadonlyMap<number, Row>;
  readonly askedMs: number;
  readonly respondedMs: number;
  /** Where the partition ended when the answer came. */
  readonly highWatermark: number;
}

/** The answers to one reader, from the beginning of the partition on. */
export type Pass = readonly Answer[];

/** The topic's promises, milliseconds. */
export interface TablePromises {
  /** A tombstone stays at least so long. */
  readonly tombstoneMs: number;
  /** A node serves what compaction has removed for at most so long. */
  readonly staleMsMax: number;
}

/** The answer to a question for a key's newest value. */
export interface Lookup {
  readonly key: string;
  /** Of the value; `null`: there is none. */
  readonly offset: number | null;
  /** The stable end before the question. */
  readonly stable: number;
  /** Where the partition began and ended after the answer. */
  readonly first: number;
  readonly highWatermark: number;
}

/** Each answer must be what the key had at some moment between question and answer. Returns what is wrong. */
export function judgeLookups(written: readonly Written[], lookups: readonly Lookup[]): string[] {
  return lookups.flatMap(({ highWatermark, first, key, offset, stable }) => {
    const all = written.slice(0, highWatermark).flatMap((row, at) => row?.key === key ? [at] : []);
    const before = all.findLast((at) => at < stable) ?? -1;
    const possible = [before, ...all.filter((at) => at > before)];
    const isRight = offset === null
      ? possible.some((at) => at < first || written[at]!.value === null)
      : possible.includes(offset) && written[offset]!.value !== null;
    return isRight ? [] : [`the newest of ${key} is at ${possible}, and the answer is ${offset}`];
  });
}

/** Returns what is wrong. */
export function judgePasses(
  written: readonly Written[],
  passes: readonly Pass[],
  promises: TablePromises,
): string[] {
  const answers = passes.flat();
  const newer = newerOffsets(written);
  /** When an offset was first seen as a gap. */
  const goneMs = new Map<number, number>();
  const problems: string[] = [];
  for (const { respondedMs, highWatermark, end, rows, start } of answers) {
    for (let offset = start; offset < end; offset++) {
      const row = rows.get(offset), original = written[offset];
      if (row !== undefined) {
        if (row.key === original?.key && row.value === original.value) continue;
        problems.push(`offset ${offset} has ${textOf(row)}, and had ${textOf(original)}`);
      } else if (original) {
        goneMs.set(offset, Math.min(respondedMs, goneMs.get(offset) ?? Infinity));
        const isOver = original.value === null &&
          respondedMs - original.sentMs >= promises.tombstoneMs;
        if (isOver || newer[offset]! < highWatermark) continue;
        problems.push(`${textOf(original)} at ${offset} is gone, and was the newest of its key`);
      }
    }
  }
  for (const { askedMs, rows } of answers) {
    for (const offset of rows.keys()) {
      const lateMs = askedMs - (goneMs.get(offset) ?? Infinity);
      if (lateMs <= promises.staleMsMax) continue;
      problems.push(`offset ${offset} is served ${lateMs.toFixed(0)} ms after it was removed`);
    }
  }
  return [
    ...problems,
    ...passes.flatMap((pass) => judgeTable(written, pass, { ...promises, newer })),
  ];
}

/** A reader that was quick enough has the newest value of each key that it has passed, and none of a deleted one. */
function judgeTable(
  written: readonly Written[],
  pass: Pass,
  { newer, staleMsMax, tombstoneMs }: TablePromises & { newer: readonly number[] },
): string[] {
  const first = pass[0], last = pass.at(-1);
  if (!first || !last || last.respondedMs - first.askedMs > tombstoneMs - staleMsMax) return [];
  const table = new Map<string, string | null>();
  for (const { rows } of pass) for (const { key, value } of rows.values()) table.set(key, value);
  return written.slice(first.start, last.end).flatMap((row, i) => {
    if (row === null || newer[first.start + i]! < last.highWatermark) return [];
    const value = table.get(row.key) ?? null;
    return value === row.value
      ? []
      : [`a reader ends with ${row.key}=${value}, not ${textOf(row)}`];
  });
}

/** For each offset the next one with the same key; Infinity: there is none. */
function newerOffsets(written: readonly Written[]): number[] {
  const next = new Map<string, number>();
  const newer: number[] = [];
  for (let offset = written.length - 1; offset >= 0; offset--) {
    const row = written[offset];
    newer.push(row ? next.get(row.key) ?? Infinity : Infinity);
    if (row) next.set(row.key, offset);
  }
  return newer.reverse();
}

function textOf(row: Row | null | undefined): string {
  return row ? `${row.key}=${row.value}` : "no committed message";
}
