/**
 * Compares the last messages of a copy with the source's. Topic ids and leader epochs don't reveal
 * every replaced log: Kafka before 2.8 has no ids, and a re-created topic starts at the same epoch.
 *
 * @module
 */

import { type Crc32c, RecordReader } from "../../../storage/mod.ts";
import { commonEndOf, logStartOffsetOf, type PartitionInfo } from "../../metadata/mod.ts";
import { fetchPartition } from "../../controller/mod.ts";
import { BatchReader, intactBatchHeader, RecordBatchError } from "../../records/mod.ts";
import type { MirrorContext } from "./context.ts";
import { currentBatchesIn } from "./copied_records.ts";

/**
 * Maximum number of messages at the end of a copy's last batch that are compared with the source.
 * It is small, because thousands of partitions may hold the digests of these messages at once.
 */
const MESSAGES_MAX = 32;
/** Maximum number of gap records that the search for the last batch passes. */
const GAPS_MAX = 1000;

type Deps = Pick<MirrorContext, "crc32c" | "routes">;

/** The end of a copy's last batch. */
export interface LastMessages {
  readonly lastOffset: number;
  /** Checksums by offset. */
  readonly digests: ReadonlyMap<number, number>;
}

/**
 * Returns the digest of the last message that a mirrored partition had before `mirror recopy`
 * emptied it. Returns `null` if no digest was recorded, or if the message has been copied again.
 *
 * ⛔ The caller must check that the source still has this message. Consumers keep their offsets
 * across a recopy, so they would skip records if the source's log had been replaced (rule MR14 in
 * docs/internals/mirror.md).
 *
 * @param endOffset The end of the new copy.
 */
export function replacedLastMessageOf(info: PartitionInfo, endOffset: number): LastMessages | null {
  const last = info.topic.recopy?.lastMessages[info.index];
  if (!last || endOffset >= commonEndOf(info)) return null;
  return { lastOffset: last.offset, digests: new Map([[last.offset, last.digest]]) };
}

/** Reads the last messages before `endOffset` from the log. Returns `null` if there are none. */
export async function readLastMessages(
  deps: Deps,
  { endOffset, info }: { info: PartitionInfo; endOffset: number },
): Promise<LastMessages | null> {
  let offset = endOffset - 1;
  for (let gaps = 0; gaps < GAPS_MAX && offset >= logStartOffsetOf(info); gaps++) {
    const spec = { offset, count: 1, maxBytes: 1, isUncommitted: true };
    const { bytes, firstOffset = offset, release } = await fetchPartition(
      deps.routes,
      info.name,
      spec,
    );
    try {
      const record = new RecordReader(bytes);
      if (record.next() && record.isBatch) {
        const lastOffset = firstOffset + record.offsets - 1;
        const range = { baseOffset: firstOffset, lastOffset };
        return { lastOffset, digests: await digestsOf(record.payload(), { ...deps, ...range }) };
      }
    } finally {
      release?.();
    }
    offset = Math.min(offset, firstOffset) - 1;
  }
  return null;
}

/**
 * Compares the copy's last messages with the source's. Returns an offset at which they differ, or
 * `null`. A message that the source lacks is not a difference, because the source may have
 * compacted it.
 *
 * @param records The source's response to a fetch at or before `last.lastOffset`.
 */
export async function findDifference(
  deps: Deps,
  { last, records }: { last: LastMessages; records: Uint8Array },
): Promise<number | null> {
  const { digests, lastOffset } = last;
  const { crc32c, routes: { decompression } } = deps;
  for await (const { batch } of currentBatchesIn(records, { crc32c, decompression })) {
    const header = intactBatchHeader(batch, crc32c);
    if (header === null || header.baseOffset > lastOffset) break;
    const { baseOffset } = header;
    if (baseOffset + header.lastOffsetDelta <= lastOffset - MESSAGES_MAX) continue;
    for (const [offset, digest] of await digestsOf(batch, { ...deps, baseOffset, lastOffset })) {
      if (digests.has(offset) && digests.get(offset) !== digest) return offset;
    }
  }
  return null;
}

/**
 * Returns the checksums of the messages that end at `lastOffset`. An unreadable batch has fewer, or
 * none.
 */
async function digestsOf(
  batch: Uint8Array,
  options: Deps & { baseOffset: number; lastOffset: number },
): Promise<Map<number, number>> {
  const { baseOffset, crc32c, lastOffset, routes: { decompression } } = options;
  const digests = new Map<number, number>();
  if (decompression.isSpent) await decompression.next();
  const startMs = decompression.nowMs();
  try {
    const reader = new BatchReader(batch);
    while (reader.next()) {
      const offset = baseOffset + reader.relativeOffset;
      if (offset > lastOffset) break;
      if (offset > lastOffset - MESSAGES_MAX) digests.set(offset, digestOf(reader, crc32c));
    }
  } catch (error) {
    if (!(error instanceof RecordBatchError)) throw error;
  } finally {
    decompression.spendSince(startMs);
  }
  return digests;
}

/** Covers the timestamp, key, value and headers. Compaction changes the other bytes of a record. */
function digestOf({ bytes, fieldsAt, recordEnd, timestampMs }: BatchReader, crc32c: Crc32c) {
  return crc32c(bytes, fieldsAt, recordEnd, Math.max(0, timestampMs) % 2 ** 32);
}

/**
 * Tracks whether the last messages of a copy have been compared with the source's, and were equal.
 * A `PartitionCopy` appends only in the state `matched`.
 *
 * | state | next step |
 * | ----- | --------- |
 * | `due` | the copy reads its last messages |
 * | `fetching` | the next fetch begins at the last message, instead of the end |
 * | `matched` | fetches begin at the end |
 */
export class LogComparison {
  state:
    | { readonly name: "due" }
    | { readonly name: "fetching"; readonly last: LastMessages }
    | { readonly name: "matched"; readonly endOffset: number } = { name: "due" };
  /** Whether the source had time to re-create the topic unnoticed, since the last match. */
  #wasUnobserved = false;
  /**
   * Whether the last match took a whole response. A repetition would keep the copy from advancing.
   */
  #wasStarved = false;

  get isMatched(): boolean {
    return this.state.name === "matched";
  }

  /** Whether the last comparison was made at this end, and nothing has put it in doubt. */
  isMatchedAt(endOffset: number): boolean {
    return this.state.name === "matched" && this.state.endOffset === endOffset &&
      !this.#wasUnobserved;
  }

  /** Starts a comparison, unless one is in progress. */
  request(): void {
    if (this.isMatched) this.state = { name: "due" };
  }

  /**
   * With `mustAppendFirst`, a gap between fetches starts no new comparison until the next append.
   */
  becomeMatched(endOffset: number, { mustAppendFirst }: { mustAppendFirst: boolean }): void {
    this.state = { name: "matched", endOffset };
    this.#wasUnobserved = false;
    this.#wasStarved = mustAppendFirst;
  }

  onAppended(): void {
    this.#wasStarved = false;
  }

  /**
   * Handles a fetch response. `wasUnobserved` means that it follows a silence in which the source
   * could have replaced its log. The copy's last messages must then be compared with the source's
   * again. Each comparison fetches a batch, so it is put off until the source has new records
   * (`isBehind`). It may also wait for the next append, so that repeated comparisons can't keep the
   * copy from advancing.
   */
  onResponse({ isBehind, wasUnobserved }: { isBehind: boolean; wasUnobserved: boolean }): void {
    this.#wasUnobserved ||= wasUnobserved;
    if (this.#wasUnobserved && isBehind && !this.#wasStarved) this.request();
  }
}
