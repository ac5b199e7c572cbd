/**
 * Reads a partition's committed messages in order, from any node that holds them, and reads ahead.
 *
 * @module
 */

import { type Log, RecordReader } from "../../storage/mod.ts";
import { assertLocal, encodeField } from "../../world/mod.ts";
import {
  errorCodeOf,
  NotLeaderError,
  READ_BYTES_MAX,
  RemoteCorruptionError,
  REQUEST_TIMEOUT_MS,
  UnavailableError,
} from "../common/mod.ts";
import { isFolded, segmentAt, type SegmentInfo, segmentOf } from "../metadata/mod.ts";
import { METHOD, RemoteError, type ReplyMemory } from "../rpc/mod.ts";
import { packValues, type StoredRecords } from "../messages/mod.ts";
import {
  type Entries,
  type EntrySource,
  mustBeStored,
  mustReadManifest,
  readMessagesBefore,
  type Segments,
  type SourceValues,
} from "../replication/mod.ts";
import {
  type Patience,
  type PlacedEntries,
  readReadReply,
  type ReadRequest,
  readRequest,
} from "./routing/messages.ts";
import { hideAborted, stableEndOf, viewOf } from "./routing/committed_reads.ts";
import type { LogRead } from "./routing/next_reads.ts";
import type { ReadBuffers } from "./routing/read_memory.ts";
import type { Routes } from "./routing/routes.ts";

/** Bytes that a reader fetches at once. */
const READ_AHEAD_BYTES = 256 * 1024;

/** After a read with such a limit that leaves committed entries, the next one is begun (`next_reads.ts`). */
const NEXT_READ_BYTES_MIN = 384 * 1024;

/** A read that was cut short goes on if it leaves so much of its limit, bytes. Less isn't worth loading a frame. */
const READ_ON_BYTES_MIN = 256 * 1024;

/** The most bytes of values that a reader keeps. Only compressed batches have more than was read. */
const VALUE_BYTES_MAX = 4 * 1024 * 1024;

/** Values that were read ahead, and not returned yet. */
interface Chunk {
  /** Packed entries. */
  bytes: Uint8Array;
  /** Offset in the partition of the first one. */
  nextOffset: number;
  left: number;
}

type ReadPastHoles = (
  routes: Routes,
  partition: string,
  spec: { offset: number; count: number; maxBytes: number },
) => Promise<Entries & { readonly firstOffset?: number }>;

/** Reads one partition, mostly sequentially. One read at a time. */
export class PartitionReader implements EntrySource {
  readonly #routes: Routes;
  readonly #partition: string;
  readonly #readPastHoles: ReadPastHoles | undefined;
  #chunk: Chunk | null = null;
  /** The most messages to read ahead. It begins anew when some were read in vain: thousands of readers can't all keep theirs. */
  #aheadMax = Infinity;

  /** @param readPastHoles `fetchPastHoles`. Without it, a read fails at a hole. */
  constructor(routes: Routes, partition: string, readPastHoles?: ReadPastHoles) {
    this.#readPastHoles = readPastHoles;
    this.#routes = routes;
    this.#partition = partition;
  }

  async read(offset: number, limits: { count: number; maxBytes: number }): Promise<SourceValues> {
    let chunk = this.#chunk;
    if (chunk?.nextOffset !== offset) {
      chunk = this.#chunk = await this.#fetch(offset, Math.max(limits.count, this.#aheadMax));
      this.#routes.readAhead.holds(this, chunk.bytes.length);
    }
    const values = handOut(chunk, limits);
    if (chunk.left === 0) this.drop();
    return values;
  }

  /** Drops what was read ahead. */
  drop(): void {
    const isInVain = (this.#chunk?.left ?? 0) > 0;
    this.#aheadMax = isInVain ? 1 : 2 * this.#aheadMax;
    this.#chunk = null;
    this.#routes.readAhead.holds(this, 0);
  }

  async #fetch(offset: number, count: number): Promise<Chunk> {
    const records = await this.#readStored(offset, count).catch(async (error) => {
      if (errorCodeOf(error) !== "corrupt" || this.#readPastHoles === undefined) throw error;
      // The cursor is in the node, so no client can move it behind a hole.
      const spec = { offset, count, maxBytes: READ_AHEAD_BYTES };
      const found = await this.#readPastHoles(this.#routes, this.#partition, spec);
      const bytes = found.bytes.slice();
      found.release?.();
      if (found.count === 0) throw error;
      return { bytes, firstOffset: found.firstOffset! };
    });
    const { unpacking } = this.#routes;
    const limits = { count: Infinity, maxBytes: VALUE_BYTES_MAX, unpacking };
    for (let from = offset;;) {
      // Batches are unpacked once, and not for each message that is taken.
      const { bytes, count, firstOffset, mustWait } = packValues(records, {
        ...limits,
        offset: from,
      });
      if (!mustWait) return { bytes, nextOffset: firstOffset, left: count };
      from = firstOffset;
      await unpacking.next();
    }
  }

  async #readStored(offset: number, count: number): Promise<StoredRecords> {
    const partition = await this.#routes.mustFindPartition(this.#partition);
    const entry = segmentAt(partition, offset);
    const view = viewOf(this.#routes, partition);
    const segment = isFolded(entry)
      ? (await mustReadManifest(this.#routes.segments.manifests, { partition, range: entry })).at(
        offset,
      )
      : entry;
    const decided = stableEndOf(view) - offset;
    if (decided <= 0) throw new NotLeaderError(`this node no longer leads ${this.#partition}`);
    const ahead = (segment.count ?? Infinity) - (offset - segment.baseOffset);
    const request = {
      partition: this.#partition,
      segment: segment.number,
      generation: segment.generation,
      offset: offset - segment.baseOffset,
      count: Math.min(ahead, decided, count),
      maxBytes: READ_AHEAD_BYTES,
    };
    const entries = await readSegment(this.#routes, segment, request).catch(async (error) => {
      if (await this.#routes.isReplaced(partition, segment)) return null;
      throw error;
    });
    if (entries === null) return await this.#readStored(offset, count);
    assertLocal(entries.count > 0, "a read of committed entries brings at least one");
    // The chunk is kept for a while, so it gets memory of its own size.
    const stored = entries.release === undefined ? entries.bytes : entries.bytes.slice();
    entries.release?.();
    const records = { bytes: stored, firstOffset: segment.baseOffset + entries.firstOffset };
    await hideAborted(this.#routes, view, { ...records, count: entries.count });
    return records;
  }
}

/** The open segment, and the nodes that hold it. */
export interface HeldSegment {
  readonly number: number;
  readonly replicas: readonly number[];
  readonly count?: undefined;
  readonly stored?: undefined;
}

/**
 * Reads committed entries of a segment from this node's replica. If that fails, it tries the other replicas in turn, and
 * then the bucket. What is read of a sealed one there is kept for other consumers.
 */
export async function readSegment(
  routes: Routes,
  segment: HeldSegment | SegmentInfo,
  { isImpatient, ...request }: ReadRequest & Patience,
): Promise<PlacedEntries> {
  const { replicas } = segment;
  try {
    if (replicas.length > 0 || !segment.stored) return await readHeld(routes, segment, request);
  } catch (error) {
    const moved = segment.count ? await movedSegment(routes, { request, replicas, error }) : null;
    if (moved !== null) return await readSegment(routes, moved, { ...request, isImpatient });
    // It may have been released meanwhile.
    if (!segment.stored || routes.segments.storedLogs === undefined) throw error;
  }
  const log = mustBeStored(routes.segments.storedLogs, request, { isImpatient, known: segment });
  const { count, offset } = request, maxBytes = Math.min(request.maxBytes, READ_BYTES_MAX);
  let memory = {};
  const copy = (shared: Uint8Array) => {
    const { bytes, ...taken } = routes.buffers.copyOf(shared);
    memory = taken;
    return bytes;
  };
  const limits = { maxBytes, maxRecords: count };
  const { messages } = await readMessagesBefore(log, { offset, end: offset + count, limits, copy });
  return { ...messages, ...memory };
}

/**
 * After a failed read from `replicas`: the segment, if it has other ones by now. A node deletes a replica that has moved,
 * and may learn of the move before this node does.
 */
async function movedSegment(
  routes: Routes,
  { error, replicas, request }: {
    request: ReadRequest;
    replicas: readonly number[];
    error: unknown;
  },
): Promise<SegmentInfo | null> {
  // If no node has answered, the refresh would probably only delay the error.
  if (!(error instanceof Error && error.cause instanceof RemoteError)) return null;
  await routes.refresh("a read failed").catch(() => {});
  const partition = routes.partitionNow(request.partition);
  const segment = partition && segmentOf(partition, request.segment);
  if (segment?.generation !== (request.generation ?? 0)) return null;
  return segment.replicas.join() === replicas.join() ? null : segment;
}

async function readHeld(
  routes: Routes,
  segment: HeldSegment | SegmentInfo,
  request: ReadRequest,
): Promise<PlacedEntries> {
  const { buffers, nodeId, segments, windows } = routes;
  let failure: unknown = null;
  if (segment.replicas.includes(nodeId)) {
    try {
      return await readReplica(segments, request, buffers);
    } catch (error) {
      failure = error;
    }
  }
  const readOther = (wanted: ReadRequest, memory?: ReplyMemory) =>
    readElsewhere(routes, { segment, memory, failure }, wanted);
  const { count = null } = segment;
  return count === null
    ? await readOther(request)
    : await windows.read(request, { count, fetch: readOther });
}

async function readElsewhere(
  { nodeId, peers, zones }: Routes,
  { segment, memory, failure }: {
    segment: HeldSegment | SegmentInfo;
    memory: ReplyMemory | undefined;
    failure: unknown;
  },
  request: ReadRequest,
): Promise<PlacedEntries> {
  if (segment.replicas.length === 0) {
    throw new RemoteCorruptionError(
      `segment ${segment.number} of ${request.partition} is lost: the backup from which the cluster was ` +
        `restored lacked it. Go on behind it: walrus cli state ${request.partition} shows its offsets`,
    );
  }
  // Connected nodes first: a host that is switched off would cost a whole timeout. Among them, those in this zone.
  const rank = (id: number) => (peers.isConnected(id) ? 0 : 2) + Number(zones.isRemote(id));
  const others = segment.replicas.filter((id) => id !== nodeId).sort((a, b) => rank(a) - rank(b));
  const options = { timeoutMs: REQUEST_TIMEOUT_MS, memory };
  let refusal: RemoteError | undefined;
  for (const holder of others) {
    try {
      const reply = await peers.call(
        holder,
        METHOD.read,
        encodeField(readRequest, request),
        options,
      );
      const entries = readReadReply(reply, request);
      const { bytes, count, firstOffset } = entries;
      zones.countReceived(holder, bytes.length);
      if (firstOffset <= request.offset && request.offset < firstOffset + count) return entries;
      failure = new Error(`node ${holder} has sent other messages than ${request.offset}`);
    } catch (error) {
      failure = error;
      if (error instanceof RemoteError && errorCodeOf(error) === "unavailable") refusal = error;
    }
  }
  throw new UnavailableError(
    `segment ${segment.number} of ${request.partition} is held by node ${
      segment.replicas.join(", ")
    }, ` +
      `and can't be read now: ${(failure as Error).message}`,
    { cause: refusal },
  );
}

/**
 * Reads entries of this node's replica. The request must only include committed entries.
 *
 * @throws {UnavailableError} if there is no replica, or it doesn't have these entries yet.
 */
export async function readReplica(
  segments: Segments,
  request: ReadRequest,
  buffers?: ReadBuffers,
): Promise<PlacedEntries> {
  const log = segments.mustHold(request);
  if (log.endOffset <= request.offset) {
    throw new UnavailableError(
      `this node's replica of segment ${request.segment} of ${request.partition} has ` +
        `${log.endOffset} entries so far`,
    );
  }
  const { count, offset } = request;
  const maxBytes = Math.min(request.maxBytes, READ_BYTES_MAX);
  const entries = await readEntries(log, offset, { count, maxBytes, buffers });
  if (entries.count > 0) {
    // A record of several messages is committed as a whole, also if fewer were asked for.
    const known = Math.max(offset + count, entries.firstOffset + entries.count);
    const { firstOffset } = entries;
    segments.emitterOf(request)?.({ kind: "read", offset: firstOffset, known, batch: entries });
    return entries;
  }
  // Other nodes may have committed an entry that this node's disk has not written yet.
  entries.release?.();
  throw new UnavailableError(
    `entry ${offset} of segment ${request.segment} of ${request.partition} is on its way to this node's disk`,
  );
}

/**
 * Reads messages of a log from an offset on, which it must hold. Returns whole records: at least one, otherwise within
 * the limits (bytes of packed records, without text messages before the offset). With `buffers` the caller may use the
 * bytes only until it releases them.
 */
export async function readEntries(
  log: Log,
  offset: number,
  limits: { count: number; maxBytes: number; buffers?: ReadBuffers | undefined },
): Promise<PlacedEntries> {
  const { buffers, count, maxBytes } = limits;
  if (buffers === undefined) {
    const limits = { maxBytes };
    return (await readMessagesBefore(log, { offset, end: offset + count, limits })).messages;
  }
  const wanted = { log, offset, count, maxBytes }, next = buffers.next.take(wanted);
  const entries = (next && await next) ?? await readInTurn(buffers, wanted);
  const { release } = entries, end = entries.firstOffset + entries.count;
  const isBehind = end < offset + count && maxBytes >= NEXT_READ_BYTES_MIN;
  if (!isBehind || release === undefined) return entries;
  const following = { ...wanted, offset: end, count: offset + count - end };
  return {
    ...entries,
    // Not before: the answer that waits to be sent comes first.
    release: () => {
      release();
      buffers.next.maybeBegin(following, (read) => readInTurn(buffers, read));
    },
  };
}

async function readInTurn(buffers: ReadBuffers, wanted: LogRead): Promise<PlacedEntries> {
  const { count, log, maxBytes, offset } = wanted;
  const turn = buffers.begin(count);
  if (turn !== undefined) await turn;
  try {
    const window = buffers.take(maxBytes);
    const limits = window === undefined ? { maxBytes } : { maxBytes, window };
    const read = await readMessagesBefore(log, { offset, end: offset + count, limits });
    let found: PlacedEntries = read.messages;
    if (window === undefined) return found;
    const isInWindow = found.bytes.buffer === window.buffer;
    if (isInWindow && read.isCutShort) found = await readOn(found, wanted, window);
    // Before the records in the window is a frame's header.
    const roomBefore = isInWindow ? found.bytes.byteOffset : 0;
    return { ...found, roomBefore, release: () => buffers.give(window) };
  } finally {
    buffers.end(count);
  }
}

/**
 * Adds what one more read brings to entries in the window, if they leave much of the limit. A consumer's request costs as
 * much as a third of a megabyte, however little it brings.
 */
async function readOn(
  found: PlacedEntries,
  { count, log, maxBytes, offset }: LogRead,
  window: Uint8Array,
): Promise<PlacedEntries> {
  const { bytes: { byteOffset, length }, firstOffset } = found;
  const from = firstOffset + found.count, end = offset + count;
  const room = window.subarray(byteOffset + length);
  const leftBytes = Math.min(maxBytes - length, room.length);
  if (from >= end || leftBytes < READ_ON_BYTES_MIN) return found;
  // What is wrong there, the consumer learns when it asks for these entries.
  const limits = { maxBytes: leftBytes, window: room };
  const read = await readMessagesBefore(log, { offset: from, end, limits }).catch(() => null);
  const more = read && read.messages;
  if (more === null || more.bytes.length > leftBytes || from + more.count > end) return found;
  room.set(more.bytes);
  const bytes = window.subarray(byteOffset, byteOffset + length + more.bytes.length);
  return { bytes, count: found.count + more.count, firstOffset };
}

/** Takes values from the beginning of a chunk. */
function handOut(chunk: Chunk, limits: { count: number; maxBytes: number }): SourceValues {
  const { bytes, nextOffset: firstOffset } = chunk;
  const reader = new RecordReader(bytes);
  let end = 0, count = 0;
  while (count < limits.count && reader.next()) {
    if (count > 0 && reader.end > limits.maxBytes) break;
    end = reader.end;
    count++;
  }
  chunk.bytes = bytes.subarray(end);
  chunk.nextOffset += count;
  chunk.left -= count;
  return { bytes: bytes.subarray(0, end), count, firstOffset };
}
