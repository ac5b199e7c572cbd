/**
 * The dry run reads the first batch of each partition, to find what would stop its copy.
 *
 * @module
 */

import { RecordBatchBuilder, TooLargeError } from "../../../storage/mod.ts";
import { type Reservation, withLimit } from "../../common/mod.ts";
import { isLegacyMessage } from "../../records/mod.ts";
import { listing, type MirrorContext } from "./context.ts";
import { CopiedRecords, wholeBatchesIn } from "./copied_records.ts";
import type { Source, SourceFetch, SourceRecords } from "./source.ts";

/** Time limit for all fetches, in milliseconds. */
const READ_MS_MAX = 15_000;
/** A response has small batches of many partitions, and a first batch of any size (KIP-74). */
const LIMITS = { maxBytes: 1024 * 1024, partitionMaxBytes: 32 * 1024, waitMs: 0 } as const;
const PARTITIONS_PER_FETCH = 200;
const LEGACY =
  "Messages in the formats from before Kafka 0.11 are converted. Those in format v0 have the timestamp -1";

type Start = SourceFetch["partitions"][number];

/** One pass over the first batches. */
export class FirstBatches {
  readonly #context: MirrorContext;
  readonly #source: Source;
  /** The names of partitions, by sentence. */
  readonly #findings: Map<string, string[]> = new Map();
  readonly #out = new RecordBatchBuilder();

  constructor(context: MirrorContext, source: Source) {
    this.#context = context;
    this.#source = source;
  }

  /** Reads partitions that have committed records. Returns a sentence for each finding. */
  async read(starts: readonly Start[]): Promise<string[]> {
    const { clock } = this.#context;
    const untilMs = clock.nowMs() + READ_MS_MAX;
    for (const rest of Map.groupBy(starts, ({ source }) => source.leader).values()) {
      while (rest.length > 0 && clock.nowMs() < untilMs) {
        const [first, ...others] = rest.splice(0, PARTITIONS_PER_FETCH) as [Start, ...Start[]];
        const unread = this.#fetch([first, ...others]).catch((error) => {
          this.#note(first, `The first batch can't be read (${error.message})`);
          return others;
        });
        const isInTime = await withLimit(clock, untilMs - clock.nowMs(), unread);
        rest.push(...isInTime ? await unread : [first, ...others]);
        if (!isInTime) break;
      }
      for (const start of rest) this.#note(start, "There was no time to read the first batch");
    }
    return Array.from(this.#findings, ([text, names]) => listing(text, names).text);
  }

  /** Returns the partitions whose batches did not fit. The first is never among them. */
  async #fetch(partitions: readonly Start[]): Promise<Start[]> {
    const { config, memory } = this.#context;
    const reservations: Reservation[] = [];
    const allocate = async (lengthBytes: number) => {
      if (lengthBytes > config.maxFrameBytes + LIMITS.maxBytes) {
        throw new TooLargeError(`its ${lengthBytes} bytes exceed socket.request.max.bytes`);
      }
      const options = { owner: null, timeoutMs: READ_MS_MAX };
      reservations.push(await memory.pool("largeRequests").reserve(lengthBytes, options));
      return new Uint8Array(lengthBytes);
    };
    try {
      const results = await this.#source.fetch({ ...LIMITS, allocate, partitions });
      const unread: Start[] = [];
      for (const [at, start] of partitions.entries()) {
        const result = results[at]!;
        const [batch] = result.error === null ? wholeBatchesIn(result.records) : [];
        if (result.error !== null) {
          this.#note(start, `The first batch was not read (${result.error})`);
        } else if (batch !== undefined) await this.#examine(start, { ...result, records: batch });
        else if (at > 0) unread.push(start);
      }
      return unread;
    } finally {
      for (const reservation of reservations) reservation.release();
    }
  }

  async #examine(start: Start, fetched: SourceRecords): Promise<void> {
    const { config, crc32c, routes: { decompression } } = this.#context;
    if (isLegacyMessage(fetched.records)) this.#note(start, LEGACY);
    const deps = { out: this.#out, crc32c, decompression, batchBytesMax: config.maxFrameBytes };
    const copied = new CopiedRecords({ offset: start.offset, epoch: -1, timestampMs: -1 }, deps);
    await copied.add(fetched, { skipsUnreadable: false });
    if (copied.unreadable !== null) this.#note(start, `The copy would stop (${copied.unreadable})`);
  }

  #note({ source: { index, topic } }: Start, text: string): void {
    this.#findings.getOrInsert(text, []).push(`${topic}/${index}`);
  }
}
