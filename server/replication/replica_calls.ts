/**
 * The RPCs between the replicas of a segment.
 *
 * A `replicate` request is a sequence of {@link replicatedAppend}. Its response has one
 * {@link extent} per append.
 *
 * @module
 */

import { countRecords, type RecordBatch } from "../../storage/mod.ts";
import {
  bool,
  ByteReader,
  ByteWriter,
  type Clock,
  type Field,
  list,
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
  type FailureTimeouts,
  READ_BYTES_MAX,
  RemoteCorruptionError,
  REQUEST_TIMEOUT_MS,
} from "../common/mod.ts";
import { binary, defineService, type Endpoints, type Peers, RAW, rpc, serve } from "../rpc/mod.ts";
import type {
  CopiedSlice,
  CopySlice,
  FenceResponse,
  LocatedBatch,
  Replicas,
  ReplicatedAppend,
  ReplicateResponse,
} from "./follower/mod.ts";
import type { ReplicaLink, ReplicateListener, Segments } from "./leader/mod.ts";
import type { RecoveryLink } from "./recovery/mod.ts";
import {
  BoundedLog,
  BUCKET,
  type Digest,
  openStoredLog,
  ProducerTable,
  type QueueRecordQuery,
  readProducers,
  readQueues,
  type SealedEnd,
  type SegmentTarget,
  type StoredLogs,
  targetOf,
  transactionSummary,
} from "./segment/mod.ts";

/**
 * Target size of a `replicate` request, in bytes. An append that would exceed it starts a new
 * request.
 */
const CALL_BYTES = 1024 * 1024;
/** Maximum size of a request buffer that is reused. */
const POOLED_BYTES_MAX = 2 * CALL_BYTES;

/** Identifies a segment. */
const segmentTarget: Field<SegmentTarget> = struct({ partition: string, segment: u32 });

const FAILURES = ["rejected", "failed"] as const;

/**
 * A replica's response: status (1 byte: 0 ok, 1 rejected, 2 failed), log end (8), durable position
 * (8).
 */
const extent: Field<ReplicateResponse> = {
  write(writer, response) {
    if (typeof response === "string") writer.u8(1 + FAILURES.indexOf(response)).u64(0).u64(0);
    else writer.u8(0).u64(response.end).u64(response.durable);
  },
  read(reader) {
    const kind = reader.u8();
    const positions = { end: reader.u64(), durable: reader.u64() };
    if (kind > FAILURES.length) throw new MalformedError(`Unknown replication status ${kind}.`);
    return kind === 0 ? positions : FAILURES[kind - 1]!;
  },
};

/** The state of a fenced replica. */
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

/** Encoded log records. Decoding returns a view of the input. */
const records: Field<RecordBatch> = {
  write: (writer, { bytes }) => {
    writer.bytes(bytes);
  },
  read(reader) {
    const bytes = reader.bytes();
    const counts = countRecords(bytes);
    if (counts === null) throw new MalformedError(`malformed log records (${bytes.length} bytes)`);
    return { bytes, count: counts.count, entryCount: counts.entryCount };
  },
};

const replicatedAppend = struct<ReplicatedAppend>({
  partition: string,
  segment: u32,
  position: u64,
  batch: records,
  committed: u64,
  transactions: transactionSummary,
});

/** A request for one generation of a segment's log. */
type ForLog<Request> = { target: SegmentTarget } & Request;

const LONG_TIMEOUT = { timeoutMs: COMPLETE_TIMEOUT_MS };

/**
 * The replica RPCs. `probe` and `fence` are also binary, because a failover calls them for
 * thousands of partitions.
 */
export const REPLICA_RPC = defineService("replicas", {
  replicate: rpc({ request: RAW, response: binary(list(extent)) }),
  probe: rpc({ request: binary(segmentTarget), response: binary(extent) }),
  fence: rpc({ request: binary(segmentTarget), response: binary(fenceResponse) }),
  /** See `Replicas.isOnlyUnproven`. */
  isOnlyUnproven: rpc({ request: binary(segmentTarget), response: binary(bool) }),
  /** Makes the node copy its missing records, up to `end`, from node `from`. */
  completeReplica: rpc<ForLog<{ from: number; end: number }>, void>(LONG_TIMEOUT),
  /** Makes the node copy the next slice of a sealed segment. */
  copySlice: rpc<ForLog<CopySlice>, CopiedSlice>(LONG_TIMEOUT),
  /**
   * Reads the records between two positions, including control records. For `chunk`, see
   * `follower/chunk_streams.ts`.
   */
  copyRecords: rpc<ForLog<{ position: number; end: number; chunk: number | null }>, LocatedBatch>({
    response: binary(struct({ position: u64, batch: records })),
  }),
  digest: rpc<SegmentTarget, Digest>(LONG_TIMEOUT),
  /**
   * Reads the `ProducerTable` at the end of a sealed segment. Its ages are relative, so clocks need
   * not agree.
   */
  producers: rpc<ForLog<SealedEnd>, Uint8Array>({ response: RAW }),
  /** Reads a queue state record of a sealed segment. */
  queues: rpc<ForLog<QueueRecordQuery>, Uint8Array>({ response: RAW }),
});

/** Serves {@link REPLICA_RPC} from the local replicas. */
export function serveReplicas(segments: Segments, clock: Clock): Endpoints {
  const { replicas } = segments;
  return serve(REPLICA_RPC, {
    replicate: (body, { nodeId }) => handleReplicate(replicas, nodeId, body),
    probe: (target, { nodeId }) => replicas.probe(nodeId, target),
    fence: (target) => replicas.fence(target),
    isOnlyUnproven: (target) => replicas.isOnlyUnproven(target),
    completeReplica: ({ target, ...source }) => replicas.complete(target, source),
    copySlice: ({ target, ...slice }) => replicas.copySlice(target, slice),
    copyRecords: async ({ target, position, end, chunk }) => {
      const log = segments.requireReplica(target);
      const maxBytes = segments.messageBytes;
      if (chunk !== null) return replicas.chunks.read(log, { position, end, chunk, maxBytes });
      return { position, batch: await new BoundedLog(log, end).readAppendsAt(position, maxBytes) };
    },
    digest: (target) => replicas.digest(target),
    producers: async ({ baseOffset, length, target }) => {
      const log = new BoundedLog(segments.requireReplica(target), length);
      const writer = new ByteWriter();
      const table = await readProducers(log, { baseOffset, nowMs: clock.nowMs() });
      table.write(writer, clock.nowMs());
      return writer.view;
    },
    queues: ({ length, position, target }) =>
      readQueues(new BoundedLog(segments.requireReplica(target), length), position),
  });
}

/**
 * Copies only the fields that identify a log. The target may be a larger object, which JSON would
 * send in full.
 */
function logOf({ generation = 0, partition, segment }: SegmentTarget): SegmentTarget {
  return targetOf(partition, { number: segment, generation });
}

/**
 * Handles a `replicate` request with appends to several segments that node `from` leads. Responds
 * when all are durable or rejected. They share the local disk's syncs, so none waits long for the
 * others.
 *
 * A recovery may fence a segment after its append has succeeded, but before this shared response is
 * sent. That is as safe as a network delay: the acknowledged records were durable before the fence,
 * so the fence response includes them.
 */
function handleReplicate(
  replicas: Replicas,
  from: number,
  body: Uint8Array,
): Promise<ReplicateResponse[]> {
  const reader = new ByteReader(body);
  const appends: ReplicatedAppend[] = [];
  while (reader.remainingBytes > 0) appends.push(replicatedAppend.read(reader));
  return Promise.all(appends.map((append) => replicas.append(from, append)));
}

/** The node's RPC client for remote replicas. It can also copy from the {@link BUCKET}. */
export class ReplicaCalls implements ReplicaLink {
  readonly #peers: Peers;
  readonly #clock: Clock;
  readonly #storedLogs: StoredLogs | undefined;
  /** Appends that are buffered until the next microtask, by node. */
  readonly #outgoing: Map<number, Outgoing> = new Map();

  constructor(deps: { clock: Clock; peers: Peers; storedLogs?: StoredLogs | undefined }) {
    this.#peers = deps.peers;
    this.#clock = deps.clock;
    this.#storedLogs = deps.storedLogs;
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

  queues(node: number, target: SegmentTarget, query: QueueRecordQuery): Promise<Uint8Array> {
    return REPLICA_RPC.queues.call(this.#peers, node, { target: logOf(target), ...query });
  }

  /** @throws {RemoteCorruptionError} if the remote replica is corrupt. */
  async digest(node: number, target: SegmentTarget): Promise<Digest> {
    if (node === BUCKET) return await openStoredLog(this.#storedLogs, target).digest();
    return await REPLICA_RPC.digest.call(this.#peers, node, logOf(target)).catch(failRead);
  }

  /**
   * Reads records from a remote replica.
   * @throws {RemoteCorruptionError} if they are corrupt on that replica.
   */
  async copy(
    node: number,
    place: SegmentTarget & { position: number; end: number; chunk?: number },
  ): Promise<LocatedBatch> {
    const { end, chunk = null, position, ...target } = place;
    if (node !== BUCKET) {
      // A chunk of a stream waits for the earlier chunks.
      const timeoutMs = chunk ? COMPLETE_TIMEOUT_MS : REQUEST_TIMEOUT_MS;
      const request = { target: logOf(target), position, end, chunk };
      return await REPLICA_RPC.copyRecords.call(this.#peers, node, request, { timeoutMs }).catch(
        failRead,
      );
    }
    const log = new BoundedLog(openStoredLog(this.#storedLogs, target), end);
    return { position, batch: await log.readAt(position, { maxBytes: READ_BYTES_MAX }) };
  }

  /**
   * Sends records to a node's replica, in call order. Since a node may lead thousands of segments,
   * all appends to one node in an event loop turn share one request and one response. The bytes are
   * copied before this returns. The listener is called once, asynchronously.
   */
  send(node: number, append: ReplicatedAppend, listener: ReplicateListener): void {
    const outgoing = this.#outgoing.get(node) ?? this.#addOutgoing(node);
    const bufferedBytes = outgoing.body.lengthBytes;
    if (bufferedBytes > 0 && bufferedBytes + append.batch.bytes.length > CALL_BYTES) {
      this.#flush(node, outgoing);
    }
    replicatedAppend.write(outgoing.body, append);
    // A microtask is late enough for batching, because writers send in synchronous bursts: at the
    // end of an event loop turn, or when responses arrive.
    if (outgoing.listeners.push(listener) === 1) queueMicrotask(() => this.#flush(node, outgoing));
  }

  #addOutgoing(node: number): Outgoing {
    const outgoing: Outgoing = { body: new ByteWriter(), listeners: [] };
    this.#outgoing.set(node, outgoing);
    return outgoing;
  }

  #flush(node: number, outgoing: Outgoing): void {
    const listeners = outgoing.listeners.splice(0);
    if (listeners.length === 0) return; // already flushed because it was full
    const { body } = outgoing;
    const bytes = body.view;
    REPLICA_RPC.replicate.call(this.#peers, node, bytes)
      .catch((): ReplicateResponse[] => [])
      .then((responses) =>
        listeners.forEach((listener, at) => listener(responses[at] ?? "failed"))
      );
    if (bytes.length > POOLED_BYTES_MAX) outgoing.body = new ByteWriter();
    else body.clear();
  }
}

interface Outgoing {
  /** The concatenated appends. */
  body: ByteWriter;
  readonly listeners: ReplicateListener[];
}

function failRead(error: Error): never {
  if (errorCodeOf(error) !== "corrupt") throw error;
  throw new RemoteCorruptionError(error.message, { cause: error });
}

/** The requests that recovery, repair and compaction send to replicas, including the local one. */
export interface RepairLink extends RecoveryLink, Pick<ReplicaCalls, "digest"> {
  copySlice(node: number, target: SegmentTarget, slice: CopySlice): Promise<CopiedSlice>;
}

/** Routes the requests of recovery and repair to the local replica or to remote ones. */
export function recoveryLink(
  { nodeId, peers, timeouts }: { nodeId: number; peers: Peers; timeouts: FailureTimeouts },
  { others, own }: { others: ReplicaCalls; own: Replicas },
): RepairLink {
  const fenceOptions = { timeoutMs: timeouts.fenceMs };
  return {
    copySlice: (node, target, slice) =>
      node === nodeId
        ? own.copySlice(target, slice)
        : REPLICA_RPC.copySlice.call(peers, node, { target: logOf(target), ...slice }),
    digest: (node, target) => node === nodeId ? own.digest(target) : others.digest(node, target),
    fence: (node, target) =>
      node === nodeId
        ? own.fence(target)
        : REPLICA_RPC.fence.call(peers, node, target, fenceOptions),
    isOnlyUnproven: (node, target) =>
      node === nodeId
        ? Promise.resolve(own.isOnlyUnproven(target))
        : REPLICA_RPC.isOnlyUnproven.call(peers, node, target, fenceOptions),
    complete: (node, target, source) =>
      node === nodeId
        ? own.complete(target, source)
        : REPLICA_RPC.completeReplica.call(peers, node, { target: logOf(target), ...source }),
  };
}
