/**
 * Reads sealed segments from the bucket through the log interface. A request takes 30 to 100 ms, so
 * sequential reads prefetch several windows, across segment boundaries. Reading a single message
 * downloads only one block.
 *
 * @module
 */

import { type ReadLimits, type ReadResult, RecordReader } from "../../../storage/mod.ts";
import { bisect, type Clock, MalformedError } from "../../../world/mod.ts";
import { BoundedMap, REQUEST_TIMEOUT_MS, UnavailableError, withLimit } from "../../common/mod.ts";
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
import { RangeCache, type SegmentLocation, sliceRecords } from "../../controller/cache/mod.ts";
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

/**
 * Read-ahead size as a multiple of the bytes already read sequentially, up to
 * {@link READ_AHEAD_BYTES_MAX}.
 */
const READ_AHEAD_FACTOR = 8;
const READ_AHEAD_BYTES_MAX = 4 * WINDOW_BYTES;
/**
 * Timeout for a read, in milliseconds. It expires before the RPC of a forwarding node times out.
 */
const WAIT_MS_MAX = REQUEST_TIMEOUT_MS - 1000;
/** Maximum number of read end offsets that are tracked to detect sequential reads. */
const READ_ENDS_MAX = 4096;

/** Dependencies of {@link bucketReadsOf}. */
export interface BucketReadsDeps extends ObjectSource {
  metadata: () => Pick<MetadataState, "partitions">;
  clock: Clock;
  /** Receives the outcome of each read. `null` if the caller reports failures itself. */
  outcomes: Pick<FailedReads, "failed" | "succeeded"> | null;
  /** The node's read cache. Default: a new one. */
  cache?: RangeCache;
  /** Default: {@link WAIT_MS_MAX}. */
  waitMsMax?: number;
}

/** An uploaded segment and its partition. */
interface Stored {
  readonly partition: PartitionInfo;
  readonly segment: SegmentInfo;
}

/** State shared by all bucket logs of a node. */
interface Shared extends BucketReadsDeps {
  readonly waitMsMax: number;
  readonly cache: RangeCache;
  readonly source: BucketSource;
  /**
   * Number of bytes read sequentially up to an offset, by partition and offset. Oldest entry first.
   */
  readonly readEnds: Map<string, number>;
}

/** Creates the node's readers for segments and manifests in the bucket. */
export function bucketReadsOf(
  deps: BucketReadsDeps,
): { storedLogs: StoredLogs; manifests: Manifests } {
  const { cache = new RangeCache(deps.clock), waitMsMax = WAIT_MS_MAX } = deps;
  const source = new BucketSource({ ...deps, cache, waitMsMax });
  const readEnds = new BoundedMap<string, number>(READ_ENDS_MAX);
  const shared: Shared = { ...deps, cache, waitMsMax, source, readEnds };
  const storedLogs: StoredLogs = (target, { isNonBlocking = false, known } = {}) => {
    const { generation = 0, segment: number } = target;
    const partition = deps.metadata().partitions.get(target.partition);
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
      const manifest = source.requireLoaded(
        source.manifest(manifestObjectOf({ partition, range })),
      );
      return manifest.segmentsOf(range);
    });
  return { storedLogs, manifests };
}

/** Retries `use` until the data that it needs has been loaded into the cache. */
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
    isRetry ? new UnavailableError(reason) : reportFailure(shared, { ...stored, reason }, use);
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
      const remainingMs = deadlineMs - clock.nowMs();
      if (remainingMs <= 0) throw failed(`the request timed out after ${waitMsMax} ms`);
      await withLimit(clock, remainingMs, error.arrival);
    }
  }
}

function reportFailure(
  shared: Shared,
  { partition, reason, segment }: Stored & { reason: string },
  use: () => unknown,
): UnavailableError {
  const { name } = partition;
  const { number, stored } = segment;
  const isCurrent = () => {
    const now = shared.metadata().partitions.get(name);
    const range = now && foldedRangeOf(now, number);
    const entry = range ?? (now && segmentOf(now, number));
    // A folded range has the digest of its manifest, not that of the segment.
    const isSame = range === undefined || isFolded(segment)
      ? entry?.sha256 === segment.sha256
      : true;
    return isSame && entry?.stored === stored;
  };
  const retry = () =>
    attempt(shared, { partition, segment, isNonBlocking: false, isRetry: true }, use);
  shared.outcomes?.failed(
    { partition: name, segment: number, generation: segment.generation, isCurrent, retry },
    new Error(reason),
  );
  return new UnavailableError(
    `failed to read segment ${number} of ${name} from the bucket: ${reason}`,
  );
}

/** Returns the name and digest of a segment's object, according to metadata. */
export function storedObjectOf({ partition, segment }: Stored): SegmentObject {
  const name = segmentObjectName(segment.stored!, segmentIdOf(partition, segment));
  return { name, sha256: segment.sha256 };
}

/**
 * ⛔ Throws unless the object's length matches the segment's. Otherwise consumers could receive
 * wrong offsets.
 */
export function validateObjectLength({ entries, length }: Digest, segment: SegmentInfo): void {
  if (length === segment.length && entries === segment.count) return;
  throw new UnavailableError(
    `the segment's object has ${entries} messages in ${length} log records; expected ${segment.count} messages in ${segment.length} log records`,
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
    this.durablePosition = stored.segment.length!;
    this.endPosition = this.durablePosition;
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
      return block ? { start: block.offset, end: block.offset + block.messageCount } : null;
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
      const number = object.blocks.findLastIndex(({ count, messageCount }) => count > messageCount);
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
      const object = source.requireLoaded(source.index(this.#object));
      validateObjectLength(object.digest, this.#stored.segment);
      return use(object);
    });
  }

  #window(object: IndexedObject, block: number): { window: Window; blocks: ReadResult[] } {
    const { source } = this.#shared;
    const window = source.window(object, block, this.#isNonBlocking ? "deferred" : "blocking");
    return { blocks: source.requireLoaded(window), window: window! };
  }

  #read(object: IndexedObject, location: SegmentLocation, limits: ReadLimits): ReadResult {
    const number = blockAt(object.blocks, location);
    const { blocks, window } = this.#window(object, number);
    const from = blocks[number - window.start]!;
    const { bytes: last } = blocks.at(-1)!;
    const { buffer, byteOffset } = from.bytes;
    const endAt = last.byteOffset + last.length;
    const bytes = new Uint8Array(buffer, byteOffset, endAt - byteOffset);
    const read = sliceRecords({ ...from, bytes }, location, limits);
    // A single-record read is rarely followed by another in the same window.
    const isConsumed = limits.maxBytes === 1 || read.firstOffset + read.entryCount ===
        blocks.at(-1)!.firstOffset + blocks.at(-1)!.entryCount;
    this.#shared.cache.touch(window, { isConsumed });
    this.#readAhead(read, { block: number, crossesSegments: location.by === "offset" });
    return read;
  }

  /**
   * Notes that a consumer has read from this block, and prefetches the following blocks. The more
   * it has read sequentially, the more is prefetched. With `crossesSegments`, the prefetch
   * continues into the following segments.
   */
  #readAhead(
    { bytes, entryCount, firstOffset }: ReadResult,
    { block, crossesSegments }: { block: number; crossesSegments: boolean },
  ): void {
    const { readEnds, source } = this.#shared;
    let { segment } = this.#stored;
    const { partition } = this.#stored;
    const start = segment.baseOffset + firstOffset;
    const sequentialBytes = readEnds.get(`${partition.name} ${start}`) ?? 0;
    readEnds.set(`${partition.name} ${start + entryCount}`, sequentialBytes + bytes.length);
    let budgetBytes = Math.min(READ_AHEAD_FACTOR * sequentialBytes, READ_AHEAD_BYTES_MAX);
    for (; budgetBytes > 0 && segment.stored !== null; block = 0) {
      const index = source.index(storedObjectOf({ partition, segment }));
      const object = index?.value;
      if (!object) {
        index?.arrival.then(() =>
          index.value?.blocks[0] && source.window(index.value, 0, "prefetch")
        );
        budgetBytes -= segment.bytes!;
      }
      for (; object && block < object.blocks.length && budgetBytes > 0; block++) {
        if (source.window(object, block, "prefetch") === null) return;
        budgetBytes -= object.blocks[block]!.lengthBytes;
      }
      budgetBytes -= WINDOW_BYTES_MIN;
      const end = segment.baseOffset + segment.count!;
      if (!crossesSegments || end < logStartOffsetOf(partition)) return;
      const next = this.#segmentAhead(end);
      if (next === undefined || !isOffloaded(next)) return;
      segment = next;
    }
  }

  /** Returns the segment at `offset`, or `undefined` while its manifest is being downloaded. */
  #segmentAhead(offset: number): SegmentInfo | undefined {
    const { partition } = this.#stored;
    const range = segmentAt(partition, offset);
    if (!isFolded(range)) return range;
    const manifest = this.#shared.source.manifest(manifestObjectOf({ partition, range }))?.value;
    return manifest?.segmentsOf(range).at(offset);
  }
}

/**
 * Returns the index of the block that contains a location. A search by offset skips blocks without
 * messages.
 */
function blockAt(blocks: readonly Block[], { at, by }: SegmentLocation): number {
  return Math.max(0, bisect(blocks.length, (block) => blocks[block]![by] <= at) - 1);
}
