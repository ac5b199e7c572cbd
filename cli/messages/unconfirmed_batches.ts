/**
 * Finds out which batches an interrupted load has stored without learning of it.
 *
 * A leader recognizes a repeated batch only while it remembers the producer, which may be for only
 * five minutes. But each stored batch has its producer and sequence number. So the partition is
 * read, from the load's last known offset on. A batch that isn't there is still repeated with its
 * original sequence number, because its first attempt may be on its way.
 *
 * @module
 */

import type { HttpResponse } from "../../client/transport/http_connection.ts";
import type { HttpTransport } from "../../client/transport/http_transport.ts";
import { ServerError } from "../../client/common/errors.ts";
import type { ListedOffsets } from "../../client/consumer/consumer.ts";
import {
  BASE_SEQUENCE_AT,
  LENGTH_END,
  PRODUCER_ID_AT,
  RECORD_COUNT_AT,
  SEQUENCE_MODULUS,
} from "../../wire/batch_header.ts";
import {
  decodeLines,
  encodeLines,
  type PartitionProgress,
  type Unconfirmed,
} from "./progress_file.ts";

/** A leader remembers a producer for at least five minutes. The rest is for reading the input. */
const REMEMBERED_MS = 4 * 60_000;

/** A partition's progress after the search. */
export interface SearchedProgress extends PartitionProgress {
  /** The lines that were found. `unconfirmed` has the others. */
  readonly foundLines: readonly number[];
  /** Whether the search has proven that those are not stored so far. */
  readonly isAbsent: boolean;
}

/** Dependencies of {@link searchBatches}. */
export interface SearchDeps {
  readonly topic: string;
  readonly isCompacted: boolean;
  /** Sends a request, with retries. */
  readonly send: HttpTransport["send"];
  readonly offsetsOf: (partition: number) => Promise<ListedOffsets>;
}

/** Whether a repetition of the partition's unconfirmed batches could store them twice. */
export function mayDouble({ isAbsent, unconfirmed }: SearchedProgress, nowMs: number): boolean {
  return unconfirmed !== null && !isAbsent && Math.abs(nowMs - unconfirmed.sinceMs) > REMEMBERED_MS;
}

/** Searches a partition for its unconfirmed batches. @throws {ClientError} during an outage. */
export async function searchBatches(
  progress: PartitionProgress,
  deps: SearchDeps,
): Promise<SearchedProgress> {
  const { partition } = progress;
  let { endOffset, unconfirmed } = progress;
  let foundCount = 0;
  let isAbsent = false;
  if (unconfirmed === null) return { ...progress, foundLines: [], isAbsent };
  const lines = decodeLines(unconfirmed.lines);
  try {
    const { endOffset: highWatermark, logStartOffset } = await deps.offsetsOf(partition);
    let offset = Math.max(endOffset, logStartOffset);
    // The offset before which no batch can be missing, other than those that were found.
    let provenOffset = endOffset;
    while (unconfirmed !== null && offset < highWatermark!) {
      const { body, head } = await deps.send(
        `GET /v1/topics/${deps.topic}/batches?partition=${partition}&offset=${offset}`,
        { isBulk: true, isIdempotent: true, decode: (response: HttpResponse) => response },
      );
      for (const header of headersIn(body)) {
        if (header.baseOffset <= provenOffset) provenOffset = header.baseOffset + header.count;
        const counts = unconfirmed === null ? [] : countsUpTo(header, unconfirmed);
        if (counts.length === 0) continue;
        const count = counts.reduce((sum, each) => sum + each);
        foundCount += count;
        endOffset = header.baseOffset + counts.at(-1)!;
        provenOffset = endOffset;
        const baseSequence: number = (unconfirmed!.baseSequence + count) % SEQUENCE_MODULUS;
        const rest: number[] = unconfirmed!.counts.slice(counts.length);
        unconfirmed = rest.length === 0 ? null : { ...unconfirmed!, baseSequence, counts: rest };
      }
      const next = Number(/^walrus-next-offset: *(\d+)/im.exec(head)![1]);
      if (next === offset) break; // An open transaction hides the rest.
      offset = next;
    }
    // Without compaction, the offsets without a batch are those of transactions.
    isAbsent = endOffset >= logStartOffset &&
      (deps.isCompacted ? provenOffset : offset) >= highWatermark!;
  } catch (error) {
    // The user may lack the right to read, or the messages were deleted meanwhile.
    if (!(error instanceof ServerError) || error.name === "UnavailableError") throw error;
  }
  const foundLines = lines.splice(0, foundCount);
  const doneLine = Math.max(progress.doneLine, foundLines.at(-1) ?? 0);
  unconfirmed &&= { ...unconfirmed, lines: encodeLines(lines) };
  return { partition, doneLine, endOffset, foundLines, isAbsent, unconfirmed };
}

interface Header extends Pick<Unconfirmed, "baseSequence" | "producerEpoch" | "producerId"> {
  readonly baseOffset: number;
  readonly count: number;
}

function* headersIn(bytes: Uint8Array): Generator<Header> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  for (let at = 0; at < bytes.length; at += LENGTH_END + view.getInt32(at + LENGTH_END - 4)) {
    yield {
      baseOffset: Number(view.getBigInt64(at)),
      producerId: `${view.getBigInt64(at + PRODUCER_ID_AT)}`,
      producerEpoch: view.getInt16(at + BASE_SEQUENCE_AT - 2),
      baseSequence: view.getInt32(at + BASE_SEQUENCE_AT),
      count: view.getInt32(at + RECORD_COUNT_AT),
    };
  }
}

/** Returns the counts up to the batch with this header. A stored batch proves the earlier ones. */
function countsUpTo(header: Header, unconfirmed: Unconfirmed): number[] {
  const { counts, producerEpoch, producerId } = unconfirmed;
  if (header.producerId !== producerId || header.producerEpoch !== producerEpoch) return [];
  let sequence = unconfirmed.baseSequence;
  for (const [index, count] of counts.entries()) {
    if (header.baseSequence === sequence) return counts.slice(0, index + 1);
    sequence = (sequence + count) % SEQUENCE_MODULUS;
  }
  return [];
}
