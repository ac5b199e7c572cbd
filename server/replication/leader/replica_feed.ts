/**
 * Streams an open segment from its leader to one other replica: in order, with several messages on their way at a
 * time. A replica that has all before an append gets it at once. One that is a little behind gets it from memory, and one that
 * catches up from the log.
 *
 * @module
 */

import { type Log, NO_RECORDS, type RecordBatch } from "../../../storage/mod.ts";
import {
  assert,
  Backoff,
  type Clock,
  type Random,
  type TurnTask,
  type TurnTasks,
} from "../../../world/mod.ts";
import type {
  ReplicaExtent,
  ReplicateListener,
  ReplicateResponse,
  StreamedBatch,
  StreamTarget,
} from "../follower/mod.ts";
import type { PartitionKey } from "../../common/mod.ts";
import { readWholeBatches, type SegmentTarget, type TransactionSummary } from "../segment/mod.ts";
import type { ReplicaLink, SegmentContext } from "./segment_context.ts";
import type { SegmentWriter } from "./segment_writer.ts";
import { StreamWindow, type WaitingStream } from "./stream_window.ts";

/** Bytes of one message to a replica. One append may be longer, and is never divided. */
const MESSAGE_BYTES = 1024 * 1024;
/** Messages on their way to one replica at a time. */
const WINDOW_MESSAGES = 8;
/** With so many on their way, the appends of a turn are collected in one message. */
const MESSAGES_AT_ONCE = 2;
/** Bytes on their way to one replica at a time. */
const WINDOW_BYTES = 8 * 1024 * 1024;
/**
 * Before a broken stream is started again. It is short at first: a new segment's replicas refuse until they have learned of
 * the segment, a moment after the leader.
 */
const BACKOFF = new Backoff({ minMs: 2, maxMs: 500 });

assert(MESSAGE_BYTES <= WINDOW_BYTES, "the window has room for a message");

const NO_BYTES = new Uint8Array(0);

/** How many of its newest bytes each open segment keeps in memory for its replicas. */
const TAIL_BYTES = 4 * 1024 * 1024;

/** The streams of an open segment to all its other replicas. */
export class ReplicaStreams {
  readonly #tail: TailBuffer;
  #feeds: readonly ReplicaFeed[] = [];

  /** @param position The end of the segment's log. */
  constructor(position: number) {
    this.#tail = new TailBuffer(position, { capacityBytes: TAIL_BYTES });
  }

  start(
    { clock, limits, link, random, turn, windowOf }: SegmentContext,
    { nodes, onCommitUnpropagated, target, writer }: {
      nodes: readonly number[];
      target: SegmentTarget & PartitionKey;
      writer: SegmentWriter;
      onCommitUnpropagated: () => void;
    },
  ): void {
    this.#feeds = nodes.map((node) =>
      new ReplicaFeed({
        clock,
        link,
        node,
        onCommitUnpropagated,
        target,
        turn,
        writer,
        random,
        tail: this.#tail,
        window: windowOf(node),
        messageBytes: limits.messageBytes,
      })
    );
    for (const feed of this.#feeds) feed.start();
  }

  /** The log has accepted a batch at this position. */
  append(position: number, batch: RecordBatch): void {
    let isNeeded = false;
    for (const feed of this.#feeds) isNeeded = !feed.offer(position, batch) || isNeeded;
    if (!isNeeded) return;
    this.#tail.append(position, batch);
    this.wake();
  }

  /** More of the log is written. A stream that reads older records from there waits for that. */
  wake(): void {
    for (const feed of this.#feeds) feed.wake();
  }

  /** Frees memory. Returns the position of the first record that a replica which can be reached still needs. */
  trim(endPosition: number): number {
    let needed = endPosition;
    for (const feed of this.#feeds) needed = Math.min(needed, feed.next ?? endPosition);
    if (this.#feeds.length > 0) this.#tail.trim(needed);
    return needed;
  }

  /** Whether a replica takes no records of this segment. */
  get isRefused(): boolean {
    return this.#feeds.some((feed) => feed.isRefused);
  }

  /** Whether all replicas that can be reached were told how much is committed. */
  get isCommitPropagated(): boolean {
    return this.#feeds.every((feed) => feed.isCommitPropagated);
  }

  inform(): void {
    for (const feed of this.#feeds) feed.inform();
  }

  stop(): void {
    for (const feed of this.#feeds) feed.stop();
  }
}

/** What a feed is made from. */
export interface FeedParts {
  /** The replica's node. */
  node: number;
  target: SegmentTarget & PartitionKey;
  writer: Pick<
    SegmentWriter,
    "acknowledge" | "committedOffset" | "committedTransactions" | "isAwaited" | "log"
  >;
  link: Pick<ReplicaLink, "connected" | "probe" | "send">;
  tail: TailBuffer;
  clock: Clock;
  random: Random;
  turn: TurnTasks;
  /** Shared by all streams to the node. Default: the stream has one of its own. */
  window?: StreamWindow;
  /** Replaces {@link MESSAGE_BYTES}, for tests. */
  messageBytes?: number | undefined;
  /** A stream has begun. The replica may not know how much is committed. */
  onCommitUnpropagated?: () => void;
}

/** Records on their way to a replica; or none, if it only tells how much is committed. */
class SentMessage implements StreamedBatch, ReplicateListener {
  readonly position: number;
  /** Only until it is sent: a few records may keep the whole buffer of a read. */
  batch: RecordBatch;
  readonly committed: number;
  readonly transactions: TransactionSummary;
  readonly end: number;
  readonly lengthBytes: number;
  /** The number of its stream. */
  readonly epoch: number;
  readonly #feed: ReplicaFeed;

  /** ⛔ What is committed, and what is undecided and aborted there, travel in one message. */
  constructor(
    feed: ReplicaFeed,
    batch: RecordBatch,
    { epoch, position, writer }: { epoch: number; position: number; writer: FeedParts["writer"] },
  ) {
    this.position = position;
    this.batch = batch;
    this.committed = writer.committedOffset;
    this.transactions = writer.committedTransactions;
    this.end = position + batch.count;
    this.lengthBytes = batch.bytes.length;
    this.epoch = epoch;
    this.#feed = feed;
  }

  onResponse(answer: ReplicateResponse): void {
    this.#feed.onResponse(this, answer);
  }
}

/**
 * One per replica of an open segment. Runs until it is stopped.
 *
 * ⛔ Nobody but the segment's writer gives its replicas any records. So the replicas of a new segment are empty, and the
 * stream needs no probe and no connection before the first append. A node may have thousands of open segments that
 * nobody writes.
 *
 * While it streams, it is driven by calls of {@link wake} and by answers, and waits for nothing. A node may write
 * thousands of segments at the same time, and each async function that waits costs a kilobyte. It is in no cache then, so it
 * has its own copy of the parts that each append needs.
 */
export class ReplicaFeed implements StreamTarget, TurnTask, WaitingStream {
  readonly topic: string;
  readonly index: number;
  readonly segment: number;
  readonly #node: number;
  readonly #writer: FeedParts["writer"];
  readonly #log: Log;
  readonly #link: FeedParts["link"];
  readonly #window: StreamWindow;
  #isStopped = false;
  #isRefused = false;
  #isStreaming = false;
  /** The segment is new, and nothing was sent yet. */
  #isNew = false;
  /** `endTurn` will be called. */
  #isDue = false;
  /** What was durable on the replica when the last stream began. */
  #reached = -1;
  /** The last stream made no progress. For example, a full disk takes nothing, however often it is sent. */
  #isStuck = false;
  /** Position of the next record to send. Everything before it is on the replica or on its way. */
  #next = 0;
  #messages = 0;
  #bytes = 0;
  /** The count of committed entries that the replica was told last. */
  #sentCommitted = 0;
  /** The number of the current stream. */
  #epoch = 0;
  #failures = 0;
  #isReading = false;
  /** `wake` was called since the log was last read. */
  #hasNews = false;
  readonly #parts: FeedParts;

  constructor(parts: FeedParts) {
    this.#parts = parts;
    this.topic = parts.target.topic;
    this.index = parts.target.index;
    this.segment = parts.target.segment;
    this.#node = parts.node;
    this.#writer = parts.writer;
    this.#log = parts.writer.log;
    this.#link = parts.link;
    this.#window = parts.window ?? new StreamWindow();
  }

  start(): void {
    if (this.#log.endPosition === 0) this.#isStreaming = this.#isNew = true;
    else this.#connect();
  }

  /** The replica's last answer was that it takes no records of this segment. */
  get isRefused(): boolean {
    return this.#isRefused;
  }

  /**
   * Position of the next record that it needs from memory. `null` while it isn't streaming: then it will read from the
   * log. ⛔ The same while it waits for its turn: if a node is slow, thousands of segments would keep records for it.
   */
  get next(): number | null {
    return this.#isStreaming && !this.#window.isAwaitedBy(this) ? this.#next : null;
  }

  /**
   * The log has accepted a batch at this position. Returns false if the stream needs it later: then keep it in memory, and
   * call {@link wake}. Otherwise it was sent, or the next stream will read it from the log.
   */
  offer(position: number, batch: RecordBatch): boolean {
    if (!this.#isStreaming) return true;
    const isNext = position === this.#next && !this.#isNew && this.#messages < MESSAGES_AT_ONCE;
    if (!isNext || this.#isWindowFull || !this.#window.hasCapacityFor(this)) return false;
    this.#send(batch);
    return true;
  }

  /**
   * The log has grown, or can be read further. Sends that when this turn of the event loop ends, so that one message
   * carries all that is appended in it.
   */
  wake(): void {
    this.#hasNews = true;
    if (this.#isDue || !this.#isStreaming || this.#next === this.#log.endPosition) return;
    this.#isDue = true;
    this.#parts.turn.add(this);
  }

  /** For {@link TurnTasks}. */
  endTurn(): void {
    this.#isDue = false;
    if (this.#isStopped) return;
    if (this.#isNew) this.#beginNew();
    this.#continue();
  }

  /** For {@link StreamWindow}. */
  resume(): void {
    this.#continue();
  }

  /** Whether the replica was told how much is committed, or can't be told now. */
  get isCommitPropagated(): boolean {
    return !this.#isStreaming || this.#sentCommitted === this.#writer.committedOffset;
  }

  /** Tells the replica how much is committed, if no records have told it. */
  inform(): void {
    if (!this.isCommitPropagated) this.#sendMessage(NO_RECORDS);
  }

  stop(): void {
    this.#isStopped = true;
    this.#isStreaming = false;
    this.#window.forget(this);
  }

  /** Nobody has asked the replica of a new segment: it is empty. */
  #beginNew(): void {
    this.#isNew = false;
    const connected = this.#link.connected(this.#node);
    if (connected === null) {
      this.#begin({ end: 0, durable: 0 });
      this.#reached = -1; // the replica wasn't asked
    } else {
      this.#isStreaming = false;
      this.#window.awaitConnection(connected, this);
    }
  }

  #connect(): void {
    if (this.#isStopped) return;
    const connected = this.#link.connected(this.#node);
    if (connected === null) this.#probe();
    // A dead node has a feed for each open segment of thousands of partitions. If each of them kept trying, they would keep
    // a processor busy.
    else this.#window.awaitConnection(connected, this);
  }

  /** For {@link StreamWindow}. */
  reconnect(): void {
    this.#probe();
  }

  /** Asks the replica how much it has, and continues from there. */
  async #probe(): Promise<void> {
    if (this.#isStopped) return;
    try {
      const extent = await this.#link.probe(this.#node, this.#parts.target);
      if (this.#isStopped) return;
      this.#isRefused = extent === "refused";
      if (typeof extent !== "string") {
        this.#begin(extent);
        this.#writer.acknowledge(this.#node, extent.durable);
        return this.#continue();
      }
    } catch {
      // There was no connection, or the answer was lost. The next probe finds out how much the replica has.
    }
    this.#pause();
  }

  #pause(): void {
    const { clock, random } = this.#parts;
    clock.after(BACKOFF.delayMs(++this.#failures, random), () => this.#connect());
  }

  #begin({ end, durable }: ReplicaExtent): void {
    const log = this.#log;
    if (end > log.endPosition) {
      throw new Error(`the replica holds ${end} records, its writer ${log.endPosition}`);
    }
    this.#isStuck = durable === this.#reached;
    if (!this.#isStuck) this.#failures = 0;
    this.#reached = durable;
    this.#epoch++;
    this.#next = end;
    this.#messages = this.#bytes = 0;
    this.#sentCommitted = 0;
    this.#isStreaming = true;
    this.#parts.onCommitUnpropagated?.();
  }

  /** The replica may lack what was sent: begins a new stream after a pause. */
  #break(): void {
    if (!this.#isStreaming) return;
    this.#isStreaming = false;
    this.#pause();
  }

  /** Sends what the replica lacks, as far as the window has room. */
  #continue(): void {
    while (this.#isStreaming && this.#next < this.#log.endPosition && !this.#isWindowFull) {
      if (!this.#window.hasCapacityFor(this)) return;
      const run = this.#parts.tail.from(this.#next, this.#maxBytes);
      if (run === null) return void this.#sendFromLog();
      this.#send({ bytes: run.bytes, count: run.count, entryCount: 0 });
    }
  }

  /** A stuck replica gets one append at a time until it makes progress. */
  get #isWindowFull(): boolean {
    if (this.#isStuck) return this.#messages > 0;
    return this.#messages >= WINDOW_MESSAGES || this.#bytes >= WINDOW_BYTES;
  }

  get #maxBytes(): number {
    return this.#isStuck ? 1 : this.#parts.messageBytes ?? MESSAGE_BYTES;
  }

  async #sendFromLog(): Promise<void> {
    if (this.#isReading) return; // it continues when it has read
    this.#isReading = true;
    this.#hasNews = false;
    this.#writer.isAwaited = true;
    const epoch = this.#epoch;
    const wantedBytes = this.#maxBytes;
    this.#window.take(wantedBytes);
    let isWaiting = false;
    try {
      const run = await readWholeBatches(this.#log, this.#next, { maxBytes: wantedBytes });
      if (epoch === this.#epoch && this.#isStreaming) {
        if (run.count > 0) this.#send(run);
        // The records are on their way to the disk. `wake` is called when they are there; it may have been called
        // during the read.
        else isWaiting = !this.#hasNews;
      }
    } catch {
      if (epoch === this.#epoch) this.#break();
    }
    this.#isReading = false;
    this.#window.give(wantedBytes);
    if (!isWaiting) this.#continue();
  }

  #send(batch: RecordBatch): void {
    const lengthBytes = batch.bytes.length;
    this.#messages++;
    this.#bytes += lengthBytes;
    this.#window.take(lengthBytes);
    this.#sendMessage(batch);
  }

  #sendMessage(batch: RecordBatch): void {
    const from = { epoch: this.#epoch, position: this.#next, writer: this.#writer };
    const message = new SentMessage(this, batch, from);
    this.#next = message.end;
    this.#sentCommitted = message.committed;
    this.#link.send(this.#node, this, message, message);
    message.batch = NO_RECORDS;
  }

  /** For its messages. */
  onResponse({ end, epoch, lengthBytes }: SentMessage, answer: ReplicateResponse): void {
    if (lengthBytes === 0) {
      // The next stream begins, and the replica is told again, when its node can be reached.
      if (answer === "failed" && epoch === this.#epoch) this.#break();
      return;
    }
    const isBroken = this.#isLost(answer, end);
    this.#window.give(lengthBytes);
    // A late answer of an earlier stream must not change the current window.
    if (epoch !== this.#epoch) return;
    this.#messages--;
    this.#bytes -= lengthBytes;
    if (isBroken) this.#break();
    else this.#continue();
  }

  /** Takes the answer to a message, and returns whether the replica may lack some of its records, which end at `end`. */
  #isLost(answer: ReplicateResponse, end: number): boolean {
    this.#isRefused ||= answer === "refused";
    if (typeof answer === "string") return true;
    this.#writer.acknowledge(this.#node, answer.durable);
    if (answer.durable > this.#reached) this.#isStuck = false;
    return answer.end < end; // it lacks what came before
  }
}

/** Whole batches, side by side. A view: valid until the next `append`. */
export interface TailSlice {
  bytes: Uint8Array;
  count: number;
}

/**
 * The newest records of an open segment in memory, for the streams to its other replicas. Each batch is copied once,
 * however many replicas there are. Older records are read from the log.
 *
 * Holds batches in order, up to a number of bytes. Drops the oldest first. An empty one needs no buffer: a node may have
 * thousands of open segments that nobody writes.
 */
export class TailBuffer {
  readonly #capacityBytes: number;
  #buffer: Uint8Array;
  /** The bytes where the first batch starts and the last one ends. */
  #start = 0;
  #end = 0;
  /** For each batch: the position of its first record, and its first byte. One more element marks the end. */
  #positions: number[];
  #offsets: number[] = [0];

  constructor(position: number, options: { capacityBytes: number }) {
    this.#capacityBytes = options.capacityBytes;
    this.#buffer = NO_BYTES;
    this.#positions = [position];
  }

  /** One past the position of the last record. */
  get endPosition(): number {
    return this.#positions.at(-1)!;
  }

  /**
   * Keeps a batch that was appended to the log at `position`. Drops everything instead if the batch is larger than the
   * buffer.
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
   * The batches from `position` on: about `maxBytes` of them, at least one. `null` if no batch in the buffer begins
   * there.
   */
  from(position: number, maxBytes: number): TailSlice | null {
    const first = this.#indexOf(position);
    if (first === null) return null;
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

  /** Drops the batches before `position`, which no replica needs any more. Gives back memory if that is worth it. */
  trim(position: number): void {
    let index = 0;
    while (index < this.#positions.length - 1 && this.#positions[index + 1]! <= position) index++;
    this.#drop(index);
    const kept = this.#end - this.#start;
    if (kept < this.#buffer.length / 4) {
      this.#moveTo(kept === 0 ? NO_BYTES : new Uint8Array(2 * kept));
    }
  }

  /** Binary search for a batch that begins at the position. The end mark doesn't count. */
  #indexOf(position: number): number | null {
    let low = 0, high = this.#positions.length - 2;
    while (low <= high) {
      const middle = (low + high) >> 1;
      const found = this.#positions[middle]!;
      if (found === position) return middle;
      if (found < position) low = middle + 1;
      else high = middle - 1;
    }
    return null;
  }

  #restart(position: number): void {
    this.#start = this.#end = 0;
    this.#positions = [position];
    this.#offsets = [0];
  }

  #freeCapacity(length: number): void {
    if (this.#end + length <= this.#buffer.length) return;
    if (this.#end - this.#start + length > this.#capacityBytes) this.#dropOldest(length);
    const need = this.#end - this.#start + length;
    const size = Math.min(
      Math.max(this.#capacityBytes, need),
      Math.max(2 * need, this.#buffer.length),
    );
    // Takes a larger buffer, or moves the batches to the front of the same one.
    this.#moveTo(size > this.#buffer.length ? new Uint8Array(size) : this.#buffer);
    assert(this.#end + length <= this.#buffer.length, "the batch fits now");
  }

  #moveTo(target: Uint8Array): void {
    target.set(this.#buffer.subarray(this.#start, this.#end));
    this.#buffer = target;
    this.#offsets = this.#offsets.map((offset) => offset - this.#start);
    this.#end -= this.#start;
    this.#start = 0;
  }

  /** Drops batches until half of the buffer, and room for `length`, is free. So bytes are rarely moved. */
  #dropOldest(length: number): void {
    const keep = Math.max(0, Math.min(this.#capacityBytes >> 1, this.#capacityBytes - length));
    let index = 0;
    while (index < this.#positions.length - 1 && this.#end - this.#offsets[index]! > keep) index++;
    this.#drop(index);
  }

  /** Drops the oldest `count` batches. */
  #drop(count: number): void {
    if (count === 0) return;
    this.#start = this.#offsets[count]!;
    this.#positions.splice(0, count);
    this.#offsets.splice(0, count);
  }
}
