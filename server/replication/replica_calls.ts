/**
 * What nodes ask each other about replicas of segments.
 *
 * | method | request | reply |
 * | ------ | ------- | ----- |
 * | 7 replicate, in order | one or more: topic string, partition (4), segment (4), position (8), packed records, committed entries of the segment (8), `transactionSummary` there | for each of them: {@link extent} |
 * | 8 probe | {@link segmentTarget} | {@link extent} |
 * | 9 fence | {@link segmentTarget} | {@link fenceAnswer} |
 * | 10 completeReplica | {@link completeRequest} | |
 * | 11 copyRecords | {@link copyRequest} | position (8), packed records |
 * | 12 digest | {@link logTarget} | {@link segmentDigest} |
 * | 13 copySlice | {@link sliceRequest} | position (8), bytes (8) |
 * | 20 producers | {@link producersRequest} | table (segment/producer_table.ts) |
 * | 54 queues | {@link segmentTarget}, {@link SealedQueues} | what that record has |
 *
 * @module
 */

import { TopicNames } from "../../client/wire/mod.ts";
import { countRecords, NO_RECORDS, type RecordBatch } from "../../storage/mod.ts";
import {
  bool,
  ByteReader,
  bytes,
  ByteWriter,
  type Clock,
  type Field,
  listOf,
  MalformedError,
  mapped,
  orNull,
  prefetcher,
  string,
  struct,
  u32,
  u64,
} from "../../world/mod.ts";
import {
  COMPLETE_TIMEOUT_MS,
  errorCodeOf,
  NameReader,
  READ_BYTES_MAX,
  RemoteCorruptionError,
  REQUEST_TIMEOUT_MS,
} from "../common/mod.ts";
import {
  answering,
  ask,
  METHOD,
  type MethodHandlers,
  type NodeCall,
  type Peers,
} from "../rpc/mod.ts";
import type {
  CopiedSlice,
  CopySlice,
  FenceAnswer,
  PlacedBatch,
  Replicas,
  ReplicateAnswer,
  ReplicateListener,
  StreamedBatch,
  StreamTarget,
} from "./follower/mod.ts";
import type { ReplicaLink, Segments } from "./leader/mod.ts";
import { FENCE_TIMEOUT_MS, type RecoveryLink } from "./recovery/mod.ts";
import {
  BoundedLog,
  BUCKET,
  type Digest,
  mustBeStored,
  ProducerTable,
  readProducers,
  readQueues,
  type SealedEnd,
  type SealedQueues,
  type SegmentTarget,
  type StoredLogs,
  targetOf,
  type TransactionSummary,
  transactionSummary,
} from "./segment/mod.ts";

/** Records of one call. What would make it longer begins a new one. */
const CALL_BYTES = 1024 * 1024;
/** A buffer that has grown beyond this is not kept. */
const KEPT_BYTES_MAX = 2 * CALL_BYTES;
const EXTENT_BYTES = 17;

/** A message's replica, and its log. */
const prefetchTaken = prefetcher<TakenMessage>(1, (messages, { depth, end, start }) => {
  let bits = 0;
  for (let at = start; at < end; at++) bits |= messages[at]!.prefetch(depth);
  return bits;
});

/** A message, its stream, its writer, and what that has. */
const prefetchListeners = prefetcher<ReplicateListener>(4, (listeners, { depth, end, start }) => {
  let bits = 0;
  for (let at = start; at < end; at++) bits |= listeners[at]?.prefetch?.(depth) ?? 0;
  return bits;
});

/** Names a segment. */
const segmentTarget: Field<SegmentTarget> = struct({ partition: string, segment: u32 });

/** Names one of a segment's logs. */
const logTarget: Field<SegmentTarget> = mapped(
  struct({ partition: string, number: u32, generation: u32 }),
  {
    from: ({ generation = 0, partition, segment }) => ({ partition, number: segment, generation }),
    to: (log) => targetOf(log.partition, log),
  },
);

const EXTENTS = ["refused", "failed"] as const;

/** How much a replica has (1: 0), or why it took nothing (1: 1 or 2); end (8), durable (8). */
const extent: Field<ReplicateAnswer> = {
  write(writer, answer) {
    if (typeof answer === "string") writer.u8(1 + EXTENTS.indexOf(answer)).u64(0).u64(0);
    else writer.u8(0).u64(answer.end).u64(answer.durable);
  },
  read(reader) {
    const kind = reader.u8();
    const taken = { end: reader.u64(), durable: reader.u64() };
    if (kind > EXTENTS.length) throw new MalformedError(`No extent has the kind ${kind}.`);
    return kind === 0 ? taken : EXTENTS[kind - 1]!;
  },
};

/** What a fenced replica has. */
const fenceAnswer: Field<FenceAnswer> = struct({
  length: u64,
  entries: u64,
  bytes: u64,
  extraBytes: u64,
  isCertain: bool,
  cursor: orNull(u64),
  hasProducers: bool,
  hasQueues: bool,
  listsFrom: orNull(u32),
  transactions: orNull(transactionSummary),
});

/** Asks a node to copy the records that it lacks, up to `end`, from the node `from`. */
const completeRequest: Field<{ target: SegmentTarget; from: number; end: number }> = struct({
  target: logTarget,
  from: u32,
  end: u64,
});

/** Asks a node to copy the next slice of a sealed segment. */
const sliceRequest: Field<{ target: SegmentTarget } & CopySlice> = struct({
  target: logTarget,
  from: u32,
  end: u64,
  maxBytes: u32,
});

/** Asks for the records between two positions, control records included. `piece`: see `follower/piece_streams.ts`. */
const copyRequest: Field<
  { target: SegmentTarget; position: number; end: number; piece: number | null }
> = struct({ target: logTarget, position: u64, end: u64, piece: orNull(u32) });

/** Asks for the producers at the end of a sealed segment. */
type ProducersRequest = { target: SegmentTarget; sealed: SealedEnd };
const producersRequest: Field<ProducersRequest> = struct({
  target: segmentTarget,
  sealed: struct({ length: u64, baseOffset: u64 }),
});

/** What two replicas of a segment must have in common. */
const segmentDigest: Field<Digest> = struct({ length: u64, entries: u64, checksum: u32 });

/** Records at their position. They are read as a view. */
const placedBatch: Field<PlacedBatch> = {
  write: (writer, { batch, position }) => void writer.u64(position).bytes(batch.bytes),
  read(reader) {
    const position = reader.u64();
    return { position, batch: recordsIn(reader.bytes()) };
  },
};

function recordsIn(bytes: Uint8Array): RecordBatch {
  const counts = countRecords(bytes);
  if (counts === null) throw new MalformedError(`${bytes.length} bytes are no packed records`);
  return { bytes, count: counts.count, entryCount: counts.entryCount };
}

const PROBE = { method: "probe", request: segmentTarget, reply: extent } as const;
const FENCE = { method: "fence", request: segmentTarget, reply: fenceAnswer } as const;
const COMPLETE = {
  method: "completeReplica",
  request: completeRequest,
  reply: struct({}),
} as const;
const SLICE = {
  method: "copySlice",
  request: sliceRequest,
  reply: struct({ position: u64, bytes: u64 }),
} as const;
const COPY = { method: "copyRecords", request: copyRequest, reply: placedBatch } as const;
const DIGEST = { method: "digest", request: logTarget, reply: segmentDigest } as const;

/** Ages in the table count from the moment at which it is written, and read. */
function producersCall(clock: Clock): NodeCall<ProducersRequest, ProducerTable> {
  const reply: Field<ProducerTable> = {
    write: (writer, table) => table.write(writer, clock.nowMs()),
    read: (reader) => ProducerTable.read(reader, clock.nowMs()),
  };
  return { method: "producers", request: producersRequest, reply };
}

const QUEUES: NodeCall<{ target: SegmentTarget } & SealedQueues, Uint8Array> = {
  method: "queues",
  request: struct({ target: segmentTarget, length: u64, position: orNull(u64) }),
  reply: bytes,
};

/** Answers what other nodes ask of this node's replicas. */
export function replicaHandlers(
  segments: Segments,
  clock: Clock,
): MethodHandlers<
  | "replicate"
  | "probe"
  | "fence"
  | "completeReplica"
  | "copyRecords"
  | "copySlice"
  | "digest"
  | "producers"
  | "queues"
> {
  const { replicas } = segments;
  const names = new TopicNames();
  return {
    replicate: (body, { nodeId }) => takeAll(replicas, nodeId, new NameReader(body, names)),
    probe: answering(PROBE, (target, from) => replicas.probe(from, target)),
    fence: answering(FENCE, (target) => replicas.fence(target)),
    completeReplica: answering(COMPLETE, async ({ target, ...source }) => {
      await replicas.complete(target, source);
      return {};
    }),
    copySlice: answering(SLICE, ({ target, ...slice }) => replicas.copySlice(target, slice)),
    copyRecords: answering(COPY, async ({ target, position, end, piece }) => {
      const log = segments.mustHold(target), maxBytes = segments.messageBytes;
      if (piece !== null) return replicas.pieces.read(log, { position, end, piece, maxBytes });
      return { position, batch: await new BoundedLog(log, end).readAppendsAt(position, maxBytes) };
    }),
    producers: answering(producersCall(clock), ({ target, sealed }) => {
      const log = new BoundedLog(segments.mustHold(target), sealed.length);
      return readProducers(log, { baseOffset: sealed.baseOffset, nowMs: clock.nowMs() });
    }),
    queues: answering(QUEUES, ({ length, position, target }) => {
      return readQueues(new BoundedLog(segments.mustHold(target), length), position);
    }),
    digest: answering(DIGEST, (target) => replicas.digest(target)),
  };
}

/**
 * Appends for the writers of several segments, which are all on the node `from`. The answer comes when all is durable or
 * refused. They share the syncs of this node's disk, so none of them waits for long on behalf of the others.
 *
 * A segment may be fenced while its answer waits for the others. That is safe, as if the network had delayed the
 * answer: what it acknowledges was durable before the fence, so the fence's answer has it too.
 */
async function takeAll(replicas: Replicas, from: number, reader: NameReader): Promise<Uint8Array> {
  const call = new TakenCall(replicas);
  const messages: TakenMessage[] = listOf();
  while (reader.remainingBytes > 0) messages.push(new TakenMessage(call, reader));
  for (let index = 0; index < messages.length; index++) {
    prefetchTaken(messages, index);
    const message = messages[index]!;
    replicas.append(from, message, message, message);
    message.batch = NO_RECORDS;
  }
  return await call.reply();
}

/** The answers to the messages of one call. */
class TakenCall {
  readonly answers: (ReplicateAnswer | null)[] = listOf();
  #answered = 0;
  readonly #reply = Promise.withResolvers<Uint8Array>();

  constructor(readonly replicas: Replicas) {}

  note(index: number, answer: ReplicateAnswer): void {
    if (this.answers[index] !== null) return;
    this.answers[index] = answer;
    this.#answered++;
    this.reply();
  }

  /** Resolves when all have their answer. */
  reply(): Promise<Uint8Array> {
    if (this.#answered === this.answers.length) {
      const writer = new ByteWriter(EXTENT_BYTES * this.answers.length);
      for (const answer of this.answers.splice(0)) extent.write(writer, answer!);
      this.#reply.resolve(writer.view);
    }
    return this.#reply.promise;
  }
}

/** What a call has for one segment. */
class TakenMessage implements StreamTarget, StreamedBatch, ReplicateListener {
  readonly topic: string;
  readonly index: number;
  readonly segment: number;
  readonly position: number;
  /** Only until it is appended: what waits for the disk outlives collections of young garbage. */
  batch: RecordBatch;
  readonly committed: number;
  readonly transactions: TransactionSummary;
  readonly #call: TakenCall;
  readonly #place: number;

  constructor(call: TakenCall, reader: NameReader) {
    this.topic = reader.name();
    this.index = reader.u32();
    this.segment = reader.u32();
    this.position = reader.u64();
    this.batch = recordsIn(reader.bytes());
    this.committed = reader.u64();
    this.transactions = transactionSummary.read(reader);
    this.#call = call;
    this.#place = call.answers.push(null) - 1;
  }

  prefetch(depth: number): number {
    return this.#call.replicas.prefetch(this, depth);
  }

  onAnswer(answer: ReplicateAnswer): void {
    this.#call.note(this.#place, answer);
  }
}

/** Asks the replicas on other nodes, and for copies also the {@link BUCKET}. One per node. */
export class ReplicaCalls implements ReplicaLink {
  readonly #peers: Peers;
  readonly #clock: Clock;
  readonly #storedLogs: StoredLogs | undefined;
  /** What waits for the end of the current microtask, by node. */
  readonly #outgoing: Map<number, Outgoing> = new Map();

  constructor(parts: { clock: Clock; peers: Peers; storedLogs?: StoredLogs | undefined }) {
    this.#peers = parts.peers;
    this.#clock = parts.clock;
    this.#storedLogs = parts.storedLogs;
  }

  connected(node: number): Promise<void> | null {
    return this.#peers.isConnected(node) ? null : this.#peers.connected(node);
  }

  probe(node: number, target: SegmentTarget): Promise<ReplicateAnswer> {
    return ask(this.#peers, node, PROBE, target);
  }

  producers(node: number, target: SegmentTarget, sealed: SealedEnd): Promise<ProducerTable> {
    return ask(this.#peers, node, producersCall(this.#clock), { target, sealed });
  }

  queues(node: number, target: SegmentTarget, wanted: SealedQueues): Promise<Uint8Array> {
    return ask(this.#peers, node, QUEUES, { target, ...wanted });
  }

  fence(node: number, target: SegmentTarget): Promise<FenceAnswer> {
    return ask(this.#peers, node, FENCE, target, FENCE_TIMEOUT_MS);
  }

  async complete(
    node: number,
    target: SegmentTarget,
    source: { from: number; end: number },
  ): Promise<void> {
    await ask(this.#peers, node, COMPLETE, { target, ...source }, COMPLETE_TIMEOUT_MS);
  }

  copySlice(node: number, target: SegmentTarget, slice: CopySlice): Promise<CopiedSlice> {
    return ask(this.#peers, node, SLICE, { target, ...slice }, COMPLETE_TIMEOUT_MS);
  }

  /** @throws {RemoteCorruptionError} The replica is corrupt there. */
  async digest(node: number, target: SegmentTarget): Promise<Digest> {
    if (node === BUCKET) return await mustBeStored(this.#storedLogs, target).digest();
    return await ask(this.#peers, node, DIGEST, target, COMPLETE_TIMEOUT_MS).catch(failRead);
  }

  /** Copies records that this node lacks. @throws {RemoteCorruptionError} They are corrupt there. */
  async copy(
    node: number,
    place: SegmentTarget & { position: number; end: number; piece?: number },
  ): Promise<PlacedBatch> {
    const { end, piece = null, position, ...target } = place;
    if (node !== BUCKET) {
      // A piece of a stream waits for those before it.
      const timeoutMs = piece ? COMPLETE_TIMEOUT_MS : REQUEST_TIMEOUT_MS;
      const request = { target, position, end, piece };
      return await ask(this.#peers, node, COPY, request, timeoutMs).catch(failRead);
    }
    const log = new BoundedLog(mustBeStored(this.#storedLogs, target), end);
    return { position, batch: await log.readAt(position, { maxBytes: READ_BYTES_MAX }) };
  }

  /**
   * Sends records to the replica on a node, in the order of the calls. The records of all segments that go to a node in one
   * turn of the event loop travel in one call, and come back with one answer: each node may lead thousands of segments. The
   * bytes are copied before this returns, and the listener is called later, once.
   */
  send(
    node: number,
    target: StreamTarget,
    { batch, committed, position, transactions }: StreamedBatch,
    listener: ReplicateListener,
  ): void {
    const outgoing = this.#outgoing.get(node) ?? this.#addOutgoing(node);
    const filledBytes = outgoing.body.lengthBytes;
    if (filledBytes > 0 && filledBytes + batch.bytes.length > CALL_BYTES) {
      this.#flush(node, outgoing);
    }
    const { body, listeners } = outgoing; // after the flush, which may replace the body
    body.string(target.topic).u32(target.index).u32(target.segment);
    body.u64(position).bytes(batch.bytes).u64(committed);
    transactionSummary.write(body, transactions);
    // Writers send the appends of a turn, and when answers come, always many of them without a wait in between.
    if (listeners.push(listener) === 1) queueMicrotask(outgoing.flush);
  }

  #addOutgoing(node: number): Outgoing {
    const flush = () => this.#flush(node, outgoing);
    const outgoing: Outgoing = { body: new ByteWriter(), listeners: [], flush };
    this.#outgoing.set(node, outgoing);
    return outgoing;
  }

  #flush(node: number, outgoing: Outgoing): void {
    const listeners = outgoing.listeners.splice(0);
    if (listeners.length === 0) return; // it was full before the microtask came
    const { body } = outgoing;
    const bytes = body.view;
    this.#peers.call(node, METHOD.replicate, bytes, { timeoutMs: REQUEST_TIMEOUT_MS })
      .then((answer) => {
        const reader = new ByteReader(answer);
        return listeners.map(() => extent.read(reader));
      })
      .catch((): ReplicateAnswer[] => listeners.map(() => "failed"))
      .then((answers) => {
        for (let index = 0; index < listeners.length; index++) {
          prefetchListeners(listeners, index);
          listeners[index]!.onAnswer(answers[index]!);
        }
      });
    if (bytes.length > KEPT_BYTES_MAX) outgoing.body = new ByteWriter();
    else body.clear();
  }
}

interface Outgoing {
  /** Requests, one after the other. */
  body: ByteWriter;
  readonly listeners: ReplicateListener[];
  readonly flush: () => void;
}

function failRead(error: Error): never {
  if (errorCodeOf(error) !== "corrupt") throw error;
  throw new RemoteCorruptionError(error.message, { cause: error });
}

/** What recovery and repair ask of all replicas, this node's own included. */
export function recoveryLink(
  nodeId: number,
  others: ReplicaCalls,
  own: Replicas,
): RecoveryLink & Pick<ReplicaCalls, "copySlice" | "digest"> {
  return {
    copySlice: (node, target, slice) =>
      node === nodeId ? own.copySlice(target, slice) : others.copySlice(node, target, slice),
    digest: (node, target) => node === nodeId ? own.digest(target) : others.digest(node, target),
    fence: (node, target) => node === nodeId ? own.fence(target) : others.fence(node, target),
    complete: (node, target, source) =>
      node === nodeId ? own.complete(target, source) : others.complete(node, target, source),
  };
}
