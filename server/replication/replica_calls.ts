/**
 * What nodes ask each other about replicas of segments.
 *
 * A `replicate` request has one or more of these messages, and its response an {@link extent} for each:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4, n | topic |
 * | 4 | partition |
 * | 4 | segment |
 * | 8 | position |
 * | 4, n | packed records |
 * | 8 | committed entries of the segment |
 * | n | the `transactionSummary` there |
 *
 * @module
 */

import { TopicNames } from "../../client/wire/mod.ts";
import { countRecords, NO_RECORDS, type RecordBatch } from "../../storage/mod.ts";
import {
  bool,
  ByteReader,
  ByteWriter,
  type Clock,
  type Field,
  listOf,
  MalformedError,
  orNull,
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
  binary,
  type Codec,
  defineService,
  type Endpoints,
  type Peers,
  RAW,
  rpc,
  serve,
} from "../rpc/mod.ts";
import type {
  CopiedSlice,
  CopySlice,
  FenceResponse,
  LocatedBatch,
  Replicas,
  ReplicateListener,
  ReplicateResponse,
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

/** Names a segment. */
const segmentTarget: Field<SegmentTarget> = struct({ partition: string, segment: u32 });

const EXTENTS = ["refused", "failed"] as const;

/** How much a replica has (1: 0), or why it took nothing (1: 1 or 2); end (8), durable (8). */
const extent: Field<ReplicateResponse> = {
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
const fenceResponse: Field<FenceResponse> = struct({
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

/** Records at their position. They are read as a view. */
const placedBatch: Field<LocatedBatch> = {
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

const extents: Codec<ReplicateResponse[]> = {
  encode(answers) {
    const writer = new ByteWriter(EXTENT_BYTES * answers.length);
    for (const answer of answers) extent.write(writer, answer);
    return writer.view;
  },
  decode(body) {
    const reader = new ByteReader(body), answers: ReplicateResponse[] = listOf();
    while (reader.remainingBytes > 0) answers.push(extent.read(reader));
    return answers;
  },
};

/** A request about one of a segment's logs. */
type ForLog<Request> = { target: SegmentTarget } & Request;

const SLOW = { timeoutMs: COMPLETE_TIMEOUT_MS };

/** A failover calls `probe` and `fence` for thousands of partitions, so these are binary, too. */
export const REPLICA_RPC = defineService("replicas", {
  replicate: rpc({ request: RAW, response: extents }),
  probe: rpc({ request: binary(segmentTarget), response: binary(extent) }),
  fence: rpc({
    request: binary(segmentTarget),
    response: binary(fenceResponse),
    timeoutMs: FENCE_TIMEOUT_MS,
  }),
  /** The node copies the records that it lacks, up to `end`, from the node `from`. */
  completeReplica: rpc<ForLog<{ from: number; end: number }>, void>(SLOW),
  /** The node copies the next slice of a sealed segment. */
  copySlice: rpc<ForLog<CopySlice>, CopiedSlice>(SLOW),
  /** The records between two positions, control records included. `piece`: see `follower/chunk_streams.ts`. */
  copyRecords: rpc<ForLog<{ position: number; end: number; piece: number | null }>, LocatedBatch>({
    response: binary(placedBatch),
  }),
  digest: rpc<SegmentTarget, Digest>(SLOW),
  /** The `ProducerTable` at the end of a sealed segment. Its ages count from the moment when it is written, and read. */
  producers: rpc<ForLog<SealedEnd>, Uint8Array>({ response: RAW }),
  /** The queue record of a sealed segment. */
  queues: rpc<ForLog<SealedQueues>, Uint8Array>({ response: RAW }),
});

/** Serves {@link REPLICA_RPC} with this node's replicas. */
export function serveReplicas(segments: Segments, clock: Clock): Endpoints {
  const { replicas } = segments;
  const names = new TopicNames();
  return serve(REPLICA_RPC, {
    replicate: (body, { nodeId }) => takeAll(replicas, nodeId, new NameReader(body, names)),
    probe: (target, { nodeId }) => replicas.probe(nodeId, target),
    fence: (target) => replicas.fence(target),
    completeReplica: ({ target, ...source }) => replicas.complete(target, source),
    copySlice: ({ target, ...slice }) => replicas.copySlice(target, slice),
    copyRecords: async ({ target, position, end, piece }) => {
      const log = segments.mustHold(target), maxBytes = segments.messageBytes;
      if (piece !== null) return replicas.pieces.read(log, { position, end, piece, maxBytes });
      return { position, batch: await new BoundedLog(log, end).readAppendsAt(position, maxBytes) };
    },
    digest: (target) => replicas.digest(target),
    producers: async ({ baseOffset, length, target }) => {
      const log = new BoundedLog(segments.mustHold(target), length), writer = new ByteWriter();
      const table = await readProducers(log, { baseOffset, nowMs: clock.nowMs() });
      table.write(writer, clock.nowMs());
      return writer.view;
    },
    queues: ({ length, position, target }) =>
      readQueues(new BoundedLog(segments.mustHold(target), length), position),
  });
}

/** Copies the fields that name a log. A target may be a larger object, and JSON would carry all of it. */
function logOf({ generation = 0, partition, segment }: SegmentTarget): SegmentTarget {
  return targetOf(partition, { number: segment, generation });
}

/**
 * Appends for the writers of several segments, which are all on the node `from`. The answer comes when all is durable or
 * refused. They share the syncs of this node's disk, so none of them waits for long on behalf of the others.
 *
 * A segment may be fenced while its answer waits for the others. That is safe, as if the network had delayed the
 * answer: what it acknowledges was durable before the fence, so the fence's answer has it too.
 */
function takeAll(
  replicas: Replicas,
  from: number,
  reader: NameReader,
): Promise<ReplicateResponse[]> {
  const call = new TakenCall(replicas);
  const messages: TakenMessage[] = listOf();
  while (reader.remainingBytes > 0) messages.push(new TakenMessage(call, reader));
  for (const message of messages) {
    replicas.append(from, message, message, message);
    message.batch = NO_RECORDS;
  }
  return call.reply();
}

/** The answers to the messages of one call. */
class TakenCall {
  readonly answers: (ReplicateResponse | null)[] = listOf();
  #answered = 0;
  readonly #reply = Promise.withResolvers<ReplicateResponse[]>();

  constructor(readonly replicas: Replicas) {}

  note(index: number, answer: ReplicateResponse): void {
    if (this.answers[index] !== null) return;
    this.answers[index] = answer;
    this.#answered++;
    this.reply();
  }

  /** Resolves when all have their answer. */
  reply(): Promise<ReplicateResponse[]> {
    if (this.#answered === this.answers.length) {
      this.#reply.resolve(this.answers.splice(0) as ReplicateResponse[]);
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

  onResponse(answer: ReplicateResponse): void {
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

  probe(node: number, target: SegmentTarget): Promise<ReplicateResponse> {
    return REPLICA_RPC.probe.call(this.#peers, node, target);
  }

  async producers(
    node: number,
    target: SegmentTarget,
    { baseOffset, length }: SealedEnd,
  ): Promise<ProducerTable> {
    const request = { target: logOf(target), baseOffset, length };
    const table = await REPLICA_RPC.producers.call(this.#peers, node, request);
    return ProducerTable.read(new ByteReader(table), this.#clock.nowMs());
  }

  queues(node: number, target: SegmentTarget, wanted: SealedQueues): Promise<Uint8Array> {
    return REPLICA_RPC.queues.call(this.#peers, node, { target: logOf(target), ...wanted });
  }

  fence(node: number, target: SegmentTarget): Promise<FenceResponse> {
    return REPLICA_RPC.fence.call(this.#peers, node, target);
  }

  complete(
    node: number,
    target: SegmentTarget,
    source: { from: number; end: number },
  ): Promise<void> {
    return REPLICA_RPC.completeReplica.call(this.#peers, node, {
      target: logOf(target),
      ...source,
    });
  }

  copySlice(node: number, target: SegmentTarget, slice: CopySlice): Promise<CopiedSlice> {
    return REPLICA_RPC.copySlice.call(this.#peers, node, { target: logOf(target), ...slice });
  }

  /** @throws {RemoteCorruptionError} The replica is corrupt there. */
  async digest(node: number, target: SegmentTarget): Promise<Digest> {
    if (node === BUCKET) return await mustBeStored(this.#storedLogs, target).digest();
    return await REPLICA_RPC.digest.call(this.#peers, node, logOf(target)).catch(failRead);
  }

  /** Copies records that this node lacks. @throws {RemoteCorruptionError} They are corrupt there. */
  async copy(
    node: number,
    place: SegmentTarget & { position: number; end: number; piece?: number },
  ): Promise<LocatedBatch> {
    const { end, piece = null, position, ...target } = place;
    if (node !== BUCKET) {
      // A piece of a stream waits for those before it.
      const timeoutMs = piece ? COMPLETE_TIMEOUT_MS : REQUEST_TIMEOUT_MS;
      const request = { target: logOf(target), position, end, piece };
      return await REPLICA_RPC.copyRecords.call(this.#peers, node, request, { timeoutMs }).catch(
        failRead,
      );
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
    REPLICA_RPC.replicate.call(this.#peers, node, bytes)
      .catch((): ReplicateResponse[] => [])
      .then((answers) => {
        for (let index = 0; index < listeners.length; index++) {
          listeners[index]!.onResponse(answers[index] ?? "failed");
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
