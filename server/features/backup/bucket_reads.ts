/**
 * Reads sealed segments from the bucket, as if they were logs. A request takes 30 to 100 ms, so for a reader that goes on,
 * several windows are on their way, also those of the next segments. One that wants a single message costs one block.
 *
 * @module
 */

import { type ReadLimits, type ReadResult, RecordReader } from "../../../storage/mod.ts";
import { type Clock, MalformedError } from "../../../world/mod.ts";
import { bisect, BoundedMap, REQUEST_TIMEOUT_MS, UnavailableError } from "../../common/mod.ts";
import {
  foldedRangeOf,
  isFolded,
  isOffloaded,
  logStartOffsetOf,
  type MetadataState,
  type PartitionInfo,
  segmentAt,
  type SegmentInfo,
  segmentOf,
} from "../../metadata/mod.ts";
import { RangeCache, type SegmentLocation, sliceRecords } from "../../partitions/cache/mod.ts";
import {
  type Digest,
  type Manifests,
  type StoredLog,
  type StoredLogs,
  WouldBlockError,
} from "../../replication/mod.ts";
import {
  BucketSource,
  type IndexedObject,
  type Window,
  WINDOW_BYTES,
  WINDOW_BYTES_MIN,
} from "./bucket_source.ts";
import type { Block, ObjectSource, SegmentObject } from "./data_object.ts";
import type { FailedReads } from "./failed_reads.ts";
import { manifestObjectOf } from "./manifest.ts";
import { segmentIdOf, segmentObjectName } from "./names.ts";

/** So many times what a reader has read in order is read ahead for it, up to {@link AHEAD_BYTES_MAX}. */
const GROWTH = 8;
const AHEAD_BYTES_MAX = 4 * WINDOW_BYTES;
/** After so long without an answer readers get an error, milliseconds. That is before another node gives up on its call. */
const WAIT_MS_MAX = REQUEST_TIMEOUT_MS - 1000;
/** Ends of reads that are remembered. */
const READ_ENDS_MAX = 4096;

/** What the reads are made from. */
export interface BucketReadsParts extends ObjectSource {
  metadata: () => Pick<MetadataState, "partitions">;
  clock: Clock;
  /** Gets the outcome of each read. `null`: the caller reports failures itself. */
  outcomes: Pick<FailedReads, "failed" | "succeeded"> | null;
  /** The node's read cache. Default: a new one. */
  cache?: RangeCache;
  /** Default: {@link WAIT_MS_MAX}. */
  waitMsMax?: number;
}

/** A segment that the bucket has. */
interface Stored {
  readonly partition: PartitionInfo;
  readonly segment: SegmentInfo;
}

/** What the logs of a node share. */
interface Shared extends BucketReadsParts {
  readonly waitMsMax: number;
  readonly cache: RangeCache;
  readonly source: BucketSource;
  /** By partition and offset: how many bytes a reader has read in order before it. The oldest comes first. */
  readonly readEnds: Map<string, number>;
}

/** Creates the node's readers of the bucket's logs and manifests. */
export function bucketReadsOf(
  parts: BucketReadsParts,
): { storedLogs: StoredLogs; manifests: Manifests } {
  const { cache = new RangeCache(parts.clock), waitMsMax = WAIT_MS_MAX } = parts;
  const source = new BucketSource({ ...parts, cache, waitMsMax });
  const readEnds = new BoundedMap<string, number>(READ_ENDS_MAX);
  const shared: Shared = { ...parts, cache, waitMsMax, source, readEnds };
  const storedLogs: StoredLogs = (target, { isNonBlocking = false, known } = {}) => {
    const { generation = 0, segment: number } = target;
    const partition = parts.metadata().partitions.get(target.partition);
    if (partition === undefined) return null;
    const range = foldedRangeOf(partition, number);
    const segment = range
      ? known && { ...known, stored: range.stored }
      : segmentOf(partition, number);
    if (segment?.generation !== generation || segment.stored === null) return null;
    return new BucketLog(shared, { partition, segment, isNonBlocking });
  };
  const manifests: Manifests = ({ partition, range }, { isNonBlocking = false } = {}) =>
    attempt(shared, { partition, segment: range, isNonBlocking }, () => {
      const manifest = source.mustHave(source.manifest(manifestObjectOf({ partition, range })));
      return manifest.segmentsOf(range);
    });
  return { storedLogs, manifests };
}

/** Calls `use` until the cache has all that it needs. */
async function attempt<T>(
  shared: Shared,
  { isNonBlocking, isRetry = false, ...stored }: Stored & {
    isNonBlocking: boolean;
    isRetry?: boolean;
  },
  use: () => T,
): Promise<T> {
  const { clock, outcomes, waitMsMax } = shared;
  const failed = (reason: string) =>
    isRetry ? new UnavailableError(reason) : reportedFailure(shared, { ...stored, reason }, use);
  for (const deadlineMs = clock.nowMs() + waitMsMax;;) {
    try {
      const result = use();
      outcomes?.succeeded();
      return result;
    } catch (error) {
      if (error instanceof MalformedError) throw failed(error.message);
      if (!(error instanceof UnavailableError)) throw error;
      if (!(error instanceof WouldBlockError)) throw failed(error.message);
      if (isNonBlocking) throw error;
      const leftMs = deadlineMs - clock.nowMs();
      if (leftMs <= 0) throw failed(`no answer has come within ${waitMsMax} ms`);
      const { promise: timeout, resolve } = Promise.withResolvers<void>();
      const timer = clock.after(leftMs, resolve);
      await Promise.race([error.arrival, timeout]);
      timer.cancel();
    }
  }
}

function reportedFailure(
  shared: Shared,
  { partition, reason, segment }: Stored & { reason: string },
  use: () => unknown,
): UnavailableError {
  const { name } = partition, { number, stored } = segment;
  const isCurrent = () => {
    const now = shared.metadata().partitions.get(name);
    const range = now && foldedRangeOf(now, number),
      entry = range ?? (now && segmentOf(now, number));
    // The digest of a range is that of its manifest.
    const isSame = range === undefined || isFolded(segment)
      ? entry?.sha256 === segment.sha256
      : true;
    return isSame && entry?.stored === stored;
  };
  const retry = () =>
    attempt(shared, { partition, segment, isNonBlocking: false, isRetry: true }, use);
  shared.outcomes?.failed(
    { partition: name, segment: number, isCurrent, retry },
    new Error(reason),
  );
  return new UnavailableError(
    `segment ${number} of ${name} can't be read from the bucket now: ${reason}`,
  );
}

/** The object that metadata says the bucket has. */
export function storedObjectOf({ partition, segment }: Stored): SegmentObject {
  const name = segmentObjectName(segment.stored!, segmentIdOf(partition, segment));
  return { name, sha256: segment.sha256 };
}

/** ⛔ Throws unless the digest is that of the whole segment. Otherwise a reader would take other offsets for its own. */
export function mustFit({ entries, length }: Digest, segment: SegmentInfo): void {
  if (length === segment.length && entries === segment.count) return;
  throw new UnavailableError(
    `its object has ${entries} entries in ${length} records, not ${segment.count} in ${segment.length}`,
  );
}

class BucketLog implements StoredLog {
  readonly endOffset: number;
  readonly endPosition: number;
  readonly durablePosition: number;
  readonly #shared: Shared;
  readonly #stored: Stored;
  readonly #object: SegmentObject;
  readonly #isNonBlocking: boolean;

  constructor(shared: Shared, { isNonBlocking, ...stored }: Stored & { isNonBlocking: boolean }) {
    this.#shared = shared;
    this.#stored = stored;
    this.#object = storedObjectOf(stored);
    this.#isNonBlocking = isNonBlocking;
    this.endOffset = stored.segment.count!;
    this.endPosition = this.durablePosition = stored.segment.length!;
  }

  sync(): Promise<void> {
    return Promise.resolve();
  }

  digest(): Promise<Digest> {
    return this.#attempt(({ digest }) => digest);
  }

  offsetsAt(timestampMs: number): Promise<{ start: number; end: number } | null> {
    return this.#attempt(({ blocks }) => {
      const block = blocks.find(({ timestampMsMax }) => timestampMsMax >= timestampMs);
      return block ? { start: block.offset, end: block.offset + block.entryCount } : null;
    });
  }

  read(position: number, limits: ReadLimits): Promise<ReadResult> {
    return this.#attempt((object) => {
      const read = this.#read(object, { by: "position", at: position }, limits);
      return { ...read, bytes: read.bytes.slice() };
    });
  }

  readFromOffset(offset: number, limits: ReadLimits): Promise<ReadResult> {
    return this.#attempt((object) => this.#read(object, { by: "offset", at: offset }, limits));
  }

  lastControl(): Promise<{ position: number; payload: Uint8Array } | null> {
    return this.#attempt((object) => {
      const number = object.blocks.findLastIndex(({ count, entryCount }) => count > entryCount);
      if (number < 0) return null;
      const { blocks, window } = this.#window(object, number);
      const { bytes, firstPosition } = blocks[number - window.start]!;
      const reader = new RecordReader(bytes);
      let last = null;
      for (let position = firstPosition; reader.next(); position += reader.positions) {
        if (reader.isControl) last = { position, payload: reader.payload() };
      }
      return last && { ...last, payload: last.payload.slice() };
    });
  }

  #attempt<T>(use: (object: IndexedObject) => T): Promise<T> {
    const { source } = this.#shared;
    return attempt(this.#shared, { ...this.#stored, isNonBlocking: this.#isNonBlocking }, () => {
      const object = source.mustHave(source.index(this.#object));
      mustFit(object.digest, this.#stored.segment);
      return use(object);
    });
  }

  #window(object: IndexedObject, block: number): { window: Window; blocks: ReadResult[] } {
    const { source } = this.#shared;
    const window = source.window(object, block, this.#isNonBlocking ? "deferred" : "blocking");
    return { blocks: source.mustHave(window), window: window! };
  }

  #read(object: IndexedObject, place: SegmentLocation, limits: ReadLimits): ReadResult {
    const number = blockAt(object.blocks, place);
    const { blocks, window } = this.#window(object, number);
    const from = blocks[number - window.start]!, { bytes: last } = blocks.at(-1)!;
    const { buffer, byteOffset } = from.bytes, endAt = last.byteOffset + last.length;
    const bytes = new Uint8Array(buffer, byteOffset, endAt - byteOffset);
    const read = sliceRecords({ ...from, bytes }, place, limits);
    // Who reads single records reads no second one there, mostly.
    const isConsumed = limits.maxBytes === 1 || read.firstOffset + read.entryCount ===
        blocks.at(-1)!.firstOffset + blocks.at(-1)!.entryCount;
    this.#shared.cache.touch(window, { isConsumed });
    this.#readAhead(read, { block: number, goesOn: place.by === "offset" });
    return read;
  }

  /**
   * Notes a read in this block, and begins the requests that a reader in order will need. `goesOn`: also in the next segments.
   */
  #readAhead(
    { bytes, entryCount, firstOffset }: ReadResult,
    { block, goesOn }: { block: number; goesOn: boolean },
  ): void {
    const { readEnds, source } = this.#shared;
    let { segment } = this.#stored;
    const { partition } = this.#stored, start = segment.baseOffset + firstOffset;
    const beforeBytes = readEnds.get(`${partition.name} ${start}`) ?? 0;
    readEnds.set(`${partition.name} ${start + entryCount}`, beforeBytes + bytes.length);
    let leftBytes = Math.min(GROWTH * beforeBytes, AHEAD_BYTES_MAX);
    for (; leftBytes > 0 && segment.stored !== null; block = 0) {
      const index = source.index(storedObjectOf({ partition, segment })), object = index?.value;
      if (!object) {
        index?.arrival.then(() =>
          index.value?.blocks[0] && source.window(index.value, 0, "prefetch")
        );
        leftBytes -= segment.bytes!;
      }
      for (; object && block < object.blocks.length && leftBytes > 0; block++) {
        if (source.window(object, block, "prefetch") === null) return;
        leftBytes -= object.blocks[block]!.lengthBytes;
      }
      leftBytes -= WINDOW_BYTES_MIN;
      const end = segment.baseOffset + segment.count!;
      if (!goesOn || end < logStartOffsetOf(partition)) return;
      const next = this.#segmentAhead(end);
      if (next === undefined || !isOffloaded(next)) return;
      segment = next;
    }
  }

  /** `undefined`: its manifest is being downloaded. */
  #segmentAhead(offset: number): SegmentInfo | undefined {
    const { partition } = this.#stored, range = segmentAt(partition, offset);
    if (!isFolded(range)) return range;
    const manifest = this.#shared.source.manifest(manifestObjectOf({ partition, range }))?.value;
    return manifest?.segmentsOf(range).at(offset);
  }
}

/** The number of the block with the place. One without entries has the offset of the next: the search ends behind it. */
function blockAt(blocks: readonly Block[], { at, by }: SegmentLocation): number {
  return Math.max(0, bisect(blocks.length, (block) => blocks[block]![by] <= at) - 1);
}
