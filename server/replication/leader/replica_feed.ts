/**
 * Streams an open segment from its leader to a follower, in order, with several requests in flight.
 * An in-sync follower receives an append immediately. A slightly lagging follower is served from
 * memory, and a follower that is further behind is served from the log.
 *
 * @module
 */

import { SMALL_BYTES_MAX } from "../flow_control/mod.ts";
import { type Log, NO_RECORDS, type RecordBatch } from "../../../storage/mod.ts";
import {
  assert,
  Backoff,
  bisect,
  type Clock,
  type Random,
  type TurnTask,
  type TurnTasks,
} from "../../../world/mod.ts";
import type { ReplicaExtent, ReplicateResponse } from "../follower/mod.ts";
import { readWholeBatches, type SegmentTarget } from "../segment/mod.ts";
import type { ReplicaLink, SegmentContext } from "./segment_context.ts";
import type { SegmentWriter } from "./segment_writer.ts";
import type { StreamWindow, WaitingStream } from "./stream_window.ts";

/** Target size of a replication request, in bytes. A larger append is sent unsplit. */
const MESSAGE_BYTES = 1024 * 1024;
/** Maximum number of requests in flight to one follower. */
const WINDOW_REQUESTS = 8;
/**
 * With this many requests in flight, the appends of an event loop turn are batched into one
 * request.
 */
const UNBATCHED_MAX = 2;
/**
 * An append of this size is never batched, in bytes. Buffering it would cost more than a request.
 */
const UNBATCHED_BYTES_MIN = 8 * 1024;
/** Maximum bytes in flight to one follower. */
const WINDOW_BYTES = 8 * 1024 * 1024;
/**
 * Backoff before a broken stream is restarted. It starts short, because followers learn of a new
 * segment slightly after the leader, and fail its requests until then.
 */
const BACKOFF = new Backoff({ minMs: 2, maxMs: 500 });

assert(MESSAGE_BYTES <= WINDOW_BYTES, "a request must fit in the window");

const NO_BYTES = new Uint8Array(0);

/** Maximum size of the tail that an open segment buffers in memory for its followers, in bytes. */
const TAIL_BYTES = 4 * 1024 * 1024;

/**
 * Owns the tail buffer of an open segment and the streams to its followers. Called by the segment
 * writer.
 */
export class ReplicaStreams {
  readonly #tail: TailBuffer;
  #feeds: readonly ReplicaFeed[] = [];

  /** @param position The segment's log end. */
  constructor(position: number) {
    this.#tail = new TailBuffer(position, { capacityBytes: TAIL_BYTES });
  }

  /** Starts a stream to each of the `nodes`. */
  start(
    { clock, limits, link, random, turn, windowOf }: SegmentContext,
    { nodes, ...segment }: Pick<FeedDeps, "onBusy" | "target" | "writer"> & {
      nodes: readonly number[];
    },
  ): void {
    const shared = { ...segment, clock, link, random, turn, tail: this.#tail };
    this.#feeds = nodes.map((node) =>
      new ReplicaFeed({
        ...shared,
        node,
        window: windowOf(node),
        messageBytes: limits.messageBytes,
      })
    );
    for (const feed of this.#feeds) feed.start();
  }

  /** Sends or buffers a batch that the log has accepted at `position`. */
  append(position: number, batch: RecordBatch): void {
    let isNeeded = false;
    for (const feed of this.#feeds) isNeeded = !feed.offer(position, batch) || isNeeded;
    if (!isNeeded) return;
    this.#tail.append(position, batch);
    this.wake();
  }

  /** Wakes the streams that are waiting for more records to be written to the log. */
  wake(): void {
    for (const feed of this.#feeds) feed.wake();
  }

  /** See {@link ReplicaFeed.probeIfIdle}. */
  probeIfIdle(node: number): void {
    this.#feeds.find((feed) => feed.node === node)?.probeIfIdle();
  }

  /** Frees buffered records. Returns the first position that a reachable follower still needs. */
  trim(endPosition: number): number {
    let needed = endPosition;
    for (const feed of this.#feeds) needed = Math.min(needed, feed.next ?? endPosition);
    if (this.#feeds.length > 0) this.#tail.trim(needed);
    return needed;
  }

  /** Whether any follower has rejected this segment. */
  get isRejected(): boolean {
    return this.#feeds.some((feed) => feed.isRejected);
  }

  /** Whether the high watermark has been sent to all reachable followers. */
  get isCommitPropagated(): boolean {
    return this.#feeds.every((feed) => feed.isCommitPropagated);
  }

  propagateCommit(): void {
    for (const feed of this.#feeds) feed.propagateCommit();
  }

  stop(): void {
    for (const feed of this.#feeds) feed.stop();
  }
}

/** Dependencies of a {@link ReplicaFeed}. */
export interface FeedDeps {
  /** The follower's node id. */
  node: number;
  target: SegmentTarget;
  writer: Pick<SegmentWriter, "acknowledge" | "committed" | "hasWaitingReader" | "log">;
  link: Pick<ReplicaLink, "connected" | "probe" | "send">;
  tail: TailBuffer;
  clock: Clock;
  random: Random;
  turn: TurnTasks;
  /** The window that all streams to the node share. */
  window: StreamWindow;
  /** Overrides {@link MESSAGE_BYTES} in tests. */
  messageBytes?: number | undefined;
  /**
   * Called when the segment needs maintenance: a stream has started, so the follower may lack the
   * current high watermark, or the follower has rejected the segment.
   */
  onBusy?: () => void;
}

/**
 * Streams one open segment to one follower until it is stopped. Owned by `ReplicaStreams`.
 *
 * Only the segment writer appends to the replicas of an open segment. The replicas of a new segment
 * are therefore empty, and the stream needs no probe or connection before the first append. A node
 * may have thousands of idle segments.
 *
 * The feed uses callbacks instead of an async loop. While streaming, it is driven by {@link wake}
 * and by responses, and awaits nothing. A node may write thousands of segments concurrently, and
 * each suspended async function costs a kilobyte.
 */
export class ReplicaFeed implements TurnTask, WaitingStream {
  readonly #log: Log;
  readonly #window: StreamWindow;
  #isStopped = false;
  #isRejected = false;
  #isStreaming = false;
  /** Whether the segment is new and nothing has been sent yet. */
  #isNew = false;
  /** Whether a call of `endTurn` is scheduled. */
  #isScheduled = false;
  /** The follower's durable position when the last stream started. */
  #lastDurable = -1;
  /** Whether the last stream made no progress, for example because the follower's disk is full. */
  #isStuck = false;
  /** Position of the next record to send. All earlier records are on the follower or in flight. */
  #next = 0;
  #requestCount = 0;
  #inFlightBytes = 0;
  /** The committed message count that was last sent to the follower. */
  #sentCommitted = 0;
  /** Incremented for each new stream. */
  #epoch = 0;
  #failures = 0;
  #isReading = false;
  /** Whether `wake` was called since the last log read. */
  #wasWoken = false;
  readonly #deps: FeedDeps;

  constructor(deps: FeedDeps) {
    this.#deps = deps;
    this.#log = deps.writer.log;
    this.#window = deps.window;
  }

  start(): void {
    if (this.#log.endPosition === 0) {
      this.#isStreaming = true;
      this.#isNew = true;
    } else this.#connect();
  }

  /** The follower's node id. */
  get node(): number {
    return this.#deps.node;
  }

  /**
   * If the stream has nothing to send, restarts it, which asks the follower for its log end again.
   * A follower that has restarted after a power loss may lack records that it acknowledged, or may
   * now reject the segment. An idle stream wouldn't notice that before the next append.
   */
  probeIfIdle(): void {
    const isIdle = this.#requestCount === 0 && this.#next === this.#log.endPosition;
    if (!isIdle) return;
    this.#isNew = false;
    this.#restartStream();
  }

  /** Whether the follower has rejected this segment. A rejection is final. */
  get isRejected(): boolean {
    return this.#isRejected;
  }

  /**
   * Position of the next record that this feed will send to its follower. The leader keeps the
   * records from there on in memory. `null` means that it need keep none, because the feed will
   * read them from the log. That applies while the feed isn't streaming, and while it waits because
   * too many bytes are in flight to the follower. Otherwise thousands of segments would each buffer
   * records for one slow node.
   */
  get next(): number | null {
    return this.#isStreaming && !this.#window.isQueued(this) ? this.#next : null;
  }

  /**
   * Tries to send the follower a batch that the log has just accepted at `position`. Returns false
   * if the batch must be sent later: the caller must then add it to the in-memory `TailBuffer` and
   * call {@link wake}. Returns true if it was sent. Also returns true if the stream is broken,
   * because a restarted stream reads from the log.
   */
  offer(position: number, batch: RecordBatch): boolean {
    if (!this.#isStreaming) return true;
    const isBatched = this.#requestCount >= UNBATCHED_MAX &&
      batch.bytes.length < UNBATCHED_BYTES_MIN;
    const isNext = position === this.#next && !this.#isNew && !isBatched;
    if (!isNext || this.#isWindowFull || !this.#hasCapacityFor(batch)) return false;
    this.#send(batch);
    return true;
  }

  /**
   * Signals that more records are available. They are sent at the end of the event loop turn, so
   * that one request carries all appends of that turn.
   */
  wake(): void {
    this.#wasWoken = true;
    if (this.#isScheduled || !this.#isStreaming || this.#next === this.#log.endPosition) return;
    this.#isScheduled = true;
    this.#deps.turn.add(this);
  }

  /** Called by {@link TurnTasks}. */
  endTurn(): void {
    this.#isScheduled = false;
    if (this.#isStopped) return;
    if (this.#isNew) this.#beginNew();
    this.#sendPending();
  }

  /** Called by {@link StreamWindow} when it has capacity. */
  resume(): void {
    this.#sendPending();
  }

  /** Whether the follower has been sent the high watermark, or is currently unreachable. */
  get isCommitPropagated(): boolean {
    return !this.#isStreaming || this.#sentCommitted === this.#deps.writer.committed.offset;
  }

  /** Sends the high watermark, unless a request with records has already carried it. */
  propagateCommit(): void {
    if (!this.isCommitPropagated) this.#sendMessage(NO_RECORDS);
  }

  stop(): void {
    this.#isStopped = true;
    this.#isStreaming = false;
    this.#window.remove(this);
  }

  /** Starts the stream of a new segment. It needs no probe, because the replica is empty. */
  #beginNew(): void {
    this.#isNew = false;
    const connected = this.#deps.link.connected(this.#deps.node);
    if (connected === null) {
      this.#begin({ end: 0, durable: 0 });
      this.#lastDurable = -1; // the follower wasn't probed
    } else {
      this.#isStreaming = false;
      this.#window.awaitConnection(connected, this);
    }
  }

  #connect(): void {
    if (this.#isStopped) return;
    const connected = this.#deps.link.connected(this.#deps.node);
    if (connected === null) this.#probe();
    // If the node is down, thousands of feeds are waiting for it. They share one wait, because
    // retrying in each feed would saturate a CPU core.
    else this.#window.awaitConnection(connected, this);
  }

  /** Called by {@link StreamWindow} when the node is connected. */
  reconnect(): void {
    this.#probe();
  }

  /** Queries the follower's log end, and resumes streaming from there. */
  async #probe(): Promise<void> {
    if (this.#isStopped) return;
    try {
      const extent = await this.#deps.link.probe(this.#deps.node, this.#deps.target);
      if (this.#isStopped) return;
      if (extent === "rejected") this.#onRejected();
      if (typeof extent !== "string") {
        this.#begin(extent);
        this.#deps.writer.acknowledge(this.#deps.node, extent.durable);
        return this.#sendPending();
      }
    } catch {
      // There was no connection, or the response was lost. Probe again after the backoff.
    }
    this.#retryAfterBackoff();
  }

  #onRejected(): void {
    this.#isRejected = true;
    this.#deps.onBusy?.();
  }

  #retryAfterBackoff(): void {
    const { clock, random } = this.#deps;
    clock.after(BACKOFF.delayMs(++this.#failures, random), () => this.#connect());
  }

  #begin({ end, durable }: ReplicaExtent): void {
    const log = this.#log;
    if (end > log.endPosition) {
      throw new Error(
        `node ${this.#deps.node} has ${end} log records in ${log.name}, but the leader has only ${log.endPosition}`,
      );
    }
    this.#isStuck = durable === this.#lastDurable;
    if (!this.#isStuck) this.#failures = 0;
    this.#lastDurable = durable;
    this.#epoch++;
    this.#next = end;
    this.#requestCount = 0;
    this.#inFlightBytes = 0;
    this.#sentCommitted = 0;
    this.#isStreaming = true;
    this.#deps.onBusy?.();
  }

  /** Restarts the stream after a backoff, because the follower may have missed records. */
  #restartStream(): void {
    if (!this.#isStreaming) return;
    this.#isStreaming = false;
    this.#retryAfterBackoff();
  }

  /** Sends pending records while the window has capacity. */
  #sendPending(): void {
    while (this.#isStreaming && this.#next < this.#log.endPosition && !this.#isWindowFull) {
      const run = this.#deps.tail.from(this.#next, this.#maxBytes);
      if (!this.#hasCapacityFor(run)) return;
      if (run === null) {
        void this.#sendFromLog();
        return;
      }
      this.#send({ bytes: run.bytes, count: run.count, entryCount: 0 });
    }
  }

  /** @param next `null` if the records must be read from the log. */
  #hasCapacityFor(next: { bytes: Uint8Array } | null): boolean {
    const isLight = next !== null && this.#inFlightBytes + next.bytes.length <= SMALL_BYTES_MAX;
    return this.#window.hasCapacityFor(this, isLight);
  }

  /** A stuck follower gets one append at a time until it makes progress. */
  get #isWindowFull(): boolean {
    if (this.#isStuck) return this.#requestCount > 0;
    return this.#requestCount >= WINDOW_REQUESTS || this.#inFlightBytes >= WINDOW_BYTES;
  }

  get #maxBytes(): number {
    return this.#isStuck ? 1 : this.#deps.messageBytes ?? MESSAGE_BYTES;
  }

  async #sendFromLog(): Promise<void> {
    if (this.#isReading) return; // the read in progress continues the stream
    this.#isReading = true;
    this.#wasWoken = false;
    this.#deps.writer.hasWaitingReader = true;
    const epoch = this.#epoch;
    const readBytes = this.#maxBytes;
    const missingBytes = Math.ceil(
      this.#log.payloadBytes * (1 - this.#next / this.#log.endPosition),
    );
    const spareBytes = Math.max(0, readBytes - missingBytes);
    this.#window.acquire(readBytes, spareBytes);
    let isWaiting = false;
    try {
      const run = await readWholeBatches(this.#log, this.#next, { maxBytes: readBytes });
      if (epoch === this.#epoch && this.#isStreaming) {
        if (run.count > 0) this.#send(run);
        // The read returned nothing, because the next records are still being written. Wait for
        // `wake`, which is called when they are on disk. If it was already called during the read,
        // read again at once.
        else isWaiting = !this.#wasWoken;
      }
    } catch {
      if (epoch === this.#epoch) this.#restartStream();
    }
    this.#isReading = false;
    this.#window.release(readBytes, spareBytes);
    if (!isWaiting) this.#sendPending();
  }

  #send(batch: RecordBatch): void {
    const lengthBytes = batch.bytes.length;
    this.#requestCount++;
    this.#inFlightBytes += lengthBytes;
    this.#window.acquire(lengthBytes);
    this.#sendMessage(batch);
  }

  #sendMessage(batch: RecordBatch): void {
    const { link, node, target: { partition, segment }, writer } = this.#deps;
    // The high watermark and the transaction state at that offset must be sent in the same request.
    const { control: { transactions }, offset: committed } = writer.committed;
    // The listener doesn't reference the batch, because a few records could pin a large read
    // buffer.
    const position = this.#next;
    const epoch = this.#epoch;
    const lengthBytes = batch.bytes.length;
    const end = position + batch.count;
    this.#next = end;
    this.#sentCommitted = committed;
    const append = { partition, segment, position, batch, committed, transactions };
    const flight = this.#window.delay.begin(lengthBytes);
    link.send(node, append, (response) => {
      this.#window.delay.end(flight, lengthBytes > 0 && typeof response !== "string");
      this.#onResponse(response, { end, epoch, lengthBytes });
    });
  }

  /**
   * Handles the response to a request. `lengthBytes` is 0 if it only propagated the high watermark.
   */
  #onResponse(
    response: ReplicateResponse,
    { end, epoch, lengthBytes }: { end: number; epoch: number; lengthBytes: number },
  ): void {
    if (lengthBytes === 0) {
      // A new stream starts when the node is reachable, and resends the high watermark.
      if (response === "failed" && epoch === this.#epoch) this.#restartStream();
      return;
    }
    const isBroken = this.#hasMissedRecords(response, end);
    this.#window.release(lengthBytes);
    // A late response from an earlier stream must not change the current window.
    if (epoch !== this.#epoch) return;
    this.#requestCount--;
    this.#inFlightBytes -= lengthBytes;
    if (isBroken) this.#restartStream();
    else this.#sendPending();
  }

  /**
   * Handles the response to a request that ends at `end`. Returns whether the follower may have
   * missed its records.
   */
  #hasMissedRecords(response: ReplicateResponse, end: number): boolean {
    if (response === "rejected") this.#onRejected();
    if (typeof response === "string") return true;
    this.#deps.writer.acknowledge(this.#deps.node, response.durable);
    if (response.durable > this.#lastDurable) this.#isStuck = false;
    return response.end < end; // the follower is missing earlier records
  }
}

/** Consecutive complete batches. The view is valid until the next `append`. */
export interface TailSlice {
  bytes: Uint8Array;
  count: number;
}

/**
 * Buffers the newest records of an open segment for the streams to its followers. Each batch is
 * copied once, regardless of the number of followers. Older records are read from the log.
 *
 * It holds batches in order up to a byte limit, and evicts the oldest first. An empty instance
 * allocates no buffer, since a node may have thousands of idle segments.
 */
export class TailBuffer {
  readonly #capacityBytes: number;
  #buffer: Uint8Array;
  /** Byte offsets of the start of the first batch and the end of the last batch. */
  #start = 0;
  #end = 0;
  /** The log position and byte offset of each batch. A final sentinel element marks the end. */
  #positions: number[];
  #offsets: number[] = [0];

  constructor(position: number, options: { capacityBytes: number }) {
    this.#capacityBytes = options.capacityBytes;
    this.#buffer = NO_BYTES;
    this.#positions = [position];
  }

  /** The position after the last record. */
  get endPosition(): number {
    return this.#positions.at(-1)!;
  }

  /**
   * Buffers a batch that was appended to the log at `position`. A batch above the capacity clears
   * the buffer.
   */
  append(position: number, batch: RecordBatch): void {
    if (position !== this.endPosition) this.#restart(position);
    const length = batch.bytes.length;
    if (length > this.#capacityBytes) return this.#restart(position + batch.count);
    this.#freeCapacity(length);
    this.#buffer.set(batch.bytes, this.#end);
    this.#end += length;
    this.#positions.push(position + batch.count);
    this.#offsets.push(this.#end);
  }

  /**
   * Returns at least one batch starting at `position`, up to about `maxBytes`. Returns `null` if no
   * buffered batch starts at that position.
   */
  from(position: number, maxBytes: number): TailSlice | null {
    const first = this.#bisect((index) => this.#positions[index]! < position);
    if (this.#positions[first] !== position || position === this.endPosition) return null;
    const startByte = this.#offsets[first]!;
    let last = first + 1;
    while (
      last + 1 < this.#offsets.length && this.#offsets[last + 1]! - startByte <= maxBytes
    ) last++;
    return {
      bytes: this.#buffer.subarray(startByte, this.#offsets[last]!),
      count: this.#positions[last]! - position,
    };
  }

  /**
   * Drops the batches before `position`, which no follower needs. Shrinks the buffer if it is
   * mostly empty.
   */
  trim(position: number): void {
    this.#drop(this.#bisect((index) => this.#positions[index + 1]! <= position));
    const usedBytes = this.#end - this.#start;
    if (usedBytes < this.#buffer.length / 4) {
      this.#moveTo(usedBytes === 0 ? NO_BYTES : new Uint8Array(2 * usedBytes));
    }
  }

  /**
   * Returns the index of the first batch for which `isBefore` is false, or else that of the
   * sentinel.
   */
  #bisect(isBefore: (index: number) => boolean): number {
    return bisect(this.#positions.length - 1, isBefore);
  }

  #restart(position: number): void {
    this.#start = 0;
    this.#end = 0;
    this.#positions = [position];
    this.#offsets = [0];
  }

  #freeCapacity(length: number): void {
    if (this.#end + length <= this.#buffer.length) return;
    if (this.#end - this.#start + length > this.#capacityBytes) this.#dropOldest(length);
    const neededBytes = this.#end - this.#start + length;
    const size = Math.min(
      Math.max(this.#capacityBytes, neededBytes),
      Math.max(2 * neededBytes, this.#buffer.length),
    );
    // Allocate a larger buffer, or move the batches to the front of the current one.
    this.#moveTo(size > this.#buffer.length ? new Uint8Array(size) : this.#buffer);
    assert(this.#end + length <= this.#buffer.length, "the batch must fit in the buffer");
  }

  #moveTo(target: Uint8Array): void {
    target.set(this.#buffer.subarray(this.#start, this.#end));
    this.#buffer = target;
    this.#offsets = this.#offsets.map((offset) => offset - this.#start);
    this.#end -= this.#start;
    this.#start = 0;
  }

  /**
   * Drops batches until half of the buffer, and at least `length` bytes, are free. This keeps moves
   * rare.
   */
  #dropOldest(length: number): void {
    const keepBytes = Math.max(0, Math.min(this.#capacityBytes >> 1, this.#capacityBytes - length));
    this.#drop(this.#bisect((index) => this.#end - this.#offsets[index]! > keepBytes));
  }

  /** Drops the oldest `count` batches. */
  #drop(count: number): void {
    if (count === 0) return;
    this.#start = this.#offsets[count]!;
    this.#positions.splice(0, count);
    this.#offsets.splice(0, count);
  }
}
