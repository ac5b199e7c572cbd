/**
 * Pure functions that check what the consumers of a compacted topic received against what was
 * produced.
 *
 * @module
 */

/** A message of the compacted topic. */
export interface Row {
  readonly key: string;
  /** `null`: a tombstone. */
  readonly value: string | null;
}

/**
 * The content of an offset before compaction. `null` for a transaction marker or an aborted
 * message.
 */
export type Written = (Row & { readonly sentMs: number }) | null;

/** One response to a consumer. Offsets from `start` to `end` without a row were gaps. */
export interface FetchResult {
  readonly start: number;
  readonly end: number;
  readonly rows: ReadonlyMap<number, Row>;
  readonly askedMs: number;
  readonly respondedMs: number;
  /** The high watermark when the response arrived. */
  readonly highWatermark: number;
}

/** The responses to one consumer, starting at the log start offset. */
export type Pass = readonly FetchResult[];

/** The topic's guarantees, in milliseconds. */
export interface CompactionGuarantees {
  /** Minimum retention of a tombstone. */
  readonly tombstoneMs: number;
  /** Maximum time for which a node serves messages that compaction has removed. */
  readonly staleMsMax: number;
}

/** The result of a key lookup. */
export interface Lookup {
  readonly key: string;
  /** The offset of the value, or `null` if the key has none. */
  readonly offset: number | null;
  /** The last stable offset before the request. */
  readonly stable: number;
  /** The log start offset and the high watermark after the response. */
  readonly first: number;
  readonly highWatermark: number;
}

/**
 * Checks that each lookup returned the key's value at some time between request and response.
 * Returns violations.
 */
export function checkLookups(written: readonly Written[], lookups: readonly Lookup[]): string[] {
  return lookups.flatMap(({ highWatermark, first, key, offset, stable }) => {
    const all = written.slice(0, highWatermark).flatMap((row, at) => row?.key === key ? [at] : []);
    const before = all.findLast((at) => at < stable) ?? -1;
    const possible = [before, ...all.filter((at) => at > before)];
    const isRight = offset === null
      ? possible.some((at) => at < first || written[at]!.value === null)
      : possible.includes(offset) && written[offset]!.value !== null;
    return isRight ? [] : [`the newest of ${key} is at ${possible}, and the response is ${offset}`];
  });
}

/** Checks each consumer's pass over the topic. Returns the violations. */
export function checkPasses(
  written: readonly Written[],
  passes: readonly Pass[],
  promises: CompactionGuarantees,
): string[] {
  const answers = passes.flat();
  const newer = newerOffsets(written);
  /** The time at which each offset was first observed as a gap. */
  const goneMs = new Map<number, number>();
  const problems: string[] = [];
  for (const { respondedMs, highWatermark, end, rows, start } of answers) {
    for (let offset = start; offset < end; offset++) {
      const row = rows.get(offset);
      const original = written[offset];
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

/**
 * Checks that a fast enough consumer has the latest value of each key that it has read, and no
 * deleted key.
 */
function judgeTable(
  written: readonly Written[],
  pass: Pass,
  { newer, staleMsMax, tombstoneMs }: CompactionGuarantees & { newer: readonly number[] },
): string[] {
  const first = pass[0];
  const last = pass.at(-1);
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

/** Returns for each offset the next offset with the same key, or `Infinity`. */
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
