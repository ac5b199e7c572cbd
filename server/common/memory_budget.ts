/**
 * A node's memory budget (`--memory`), and its division into shares. A share is the fixed part of the budget that one
 * component may use, and is unrelated to Kafka's share groups. No component defines its own node-wide memory limit.
 *
 * @module
 */

import { assert, type Clock } from "../../world/mod.ts";
import { counter, defineMetrics, defineRowMetrics, gauge, type Metrics } from "../metrics/mod.ts";
import { BufferPool } from "./buffer_pool.ts";
import { MemoryPool } from "./memory_pool.ts";

const MIB = 1024 * 1024;

/** Minimum budget, in bytes. */
export const MEMORY_BYTES_MIN: number = 256 * MIB;
/** Default budget, in bytes. The CLI always sets one explicitly. */
export const MEMORY_BYTES_DEFAULT: number = 4096 * MIB;
/** Memory for the runtime, the code and the worker threads, in bytes. The shares divide the remainder. */
export const RUNTIME_BYTES: number = 128 * MIB;
/** Percentage that is not assigned to a share. It covers metadata, partitions, replication, copies and garbage. */
const UNASSIGNED_PERCENT = 14;

/** Each component's share: a percentage of the budget above {@link RUNTIME_BYTES}, capped at `mibMax`. */
export const MEMORY_SHARES = {
  /** Buffers of client connections, and the state of waiting requests. This share also limits the number of connections. */
  connections: { percent: 12, mibMax: Infinity },
  /** Requests above 128 KiB that are being read or handled. */
  largeRequests: { percent: 6, mibMax: Infinity },
  /** Per-partition and per-item state of running requests, and unsent responses without records. */
  requestState: { percent: 4, mibMax: Infinity },
  /** Fetched records and pages that clients have not read yet, and their idle buffers. */
  responses: { percent: 4, mibMax: Infinity },
  /** Decompressed messages above 1 MiB. Each counts from the time it is read until the client has received it. */
  largeMessages: { percent: 8, mibMax: Infinity },
  /** Committed ranges from the disk, peers and the bucket, with their indexes (`partitions/cache/`). */
  readCache: { percent: 8, mibMax: 176 },
  /** Idle buffers for appends. */
  appendBuffers: { percent: 1, mibMax: 32 },
  /** Idle buffers for writes to the disk. */
  diskBuffers: { percent: 4, mibMax: 72 },
  /** RPC responses that wait to be sent. The limit applies per connection. */
  peerResponses: { percent: 4, mibMax: 128 },
  /** Chunks of sealed segments that are being copied to this node. */
  copies: { percent: 3, mibMax: 32 },
  /** Keys of one compaction run. */
  compaction: { percent: 4, mibMax: 128 },
  /** Key indexes for key lookups. */
  tables: { percent: 8, mibMax: 1024 },
  /** State of queues. */
  queues: { percent: 4, mibMax: 1024 },
  /** Dead letters that are being written. */
  deadLetters: { percent: 4, mibMax: 128 },
  /** Producer tables of the partitions that the node leads. */
  producers: { percent: 3, mibMax: 512 },
  /** Groups and their committed offsets. The cap bounds the time that a new coordinator needs to load them. */
  groups: { percent: 6, mibMax: 512 },
  /** Transactional ids, at the coordinator. */
  transactionalIds: { percent: 3, mibMax: 256 },
} as const;

/** A row of {@link MEMORY_SHARES}. */
export type MemoryShare = keyof typeof MEMORY_SHARES;

assert(
  Object.values(MEMORY_SHARES).reduce((sum, { percent }) => sum + percent, UNASSIGNED_PERCENT) ===
    100,
  "the shares add up to the budget",
);

/** Size of a share in bytes, for a budget of `totalBytes`. */
export function shareBytes(share: MemoryShare, totalBytes: number = MEMORY_BYTES_DEFAULT): number {
  const { mibMax, percent } = MEMORY_SHARES[share];
  return MIB * Math.min(mibMax, Math.floor((totalBytes - RUNTIME_BYTES) / MIB * percent / 100));
}

/** Budget per partition, in bytes. A partition uses 4 to 8 KB, plus 3 KB for a queue. */
const BUDGET_BYTES_PER_PARTITION = 12 * 1024;

/** Maximum number of partitions in the cluster for a budget. The same limit applies to the partitions of all queues. */
export function partitionsMaxForMemory(totalBytes: number): number {
  return Math.floor((totalBytes - RUNTIME_BYTES) / BUDGET_BYTES_PER_PARTITION);
}

/** The usage of one share. */
export interface ShareReport {
  /** Name of the share, in snake_case. */
  readonly share: string;
  readonly limitBytes: number;
  /** `null` if the component is inactive or does not measure its usage. */
  readonly usedBytes: number | null;
  /** Number of requests or jobs that wait for memory. */
  readonly waiting: number;
  /** See `MemoryPool.shortages`. `null` if the share has no pool. */
  readonly shortages: number | null;
}

/**
 * The memory budget of one node. A component with its own eviction reads the size of its share. Work that holds memory
 * temporarily reserves it from the share's pool.
 *
 * @example
 * ```ts
 * import { RealClock } from "../../world/real/mod.ts";
 *
 * const memory = new MemoryBudget(new RealClock(), 512 * 1024 * 1024);
 * const reservation = await memory.pool("deadLetters").reserve(1000, { owner: "alice" });
 * reservation.release();
 * ```
 */
export class MemoryBudget {
  readonly totalBytes: number;
  /** The buffers of the `responses` share. */
  readonly buffers: BufferPool;
  readonly #clock: Clock;
  readonly #pools: Map<MemoryShare, MemoryPool> = new Map();
  readonly #observers: Map<MemoryShare, () => number> = new Map();
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_memory_budget_bytes: gauge("Memory budget (--memory).", () => this.totalBytes),
    }),
    defineRowMetrics({ rows: () => this.shares, labels: ["share"] }, {
      walrus_memory_share_limit_bytes: gauge(
        "Part of the memory budget that is assigned to the component named by the share label.",
        (row) => row.limitBytes,
      ),
      walrus_memory_share_used_bytes: gauge(
        "Memory in use by the component named by the share label.",
        (row) => row.usedBytes,
      ),
      walrus_memory_share_waiting_requests: gauge(
        "Number of requests waiting for memory in the component named by the share label.",
        (row) => row.waiting,
      ),
      walrus_memory_share_shortages_total: counter(
        "Number of times that a full share delayed a request, shrank a read or ended a long poll early.",
        (row) => row.shortages,
      ),
    }),
  ];

  constructor(clock: Clock, totalBytes: number = MEMORY_BYTES_DEFAULT) {
    assert(totalBytes >= MEMORY_BYTES_MIN, "the memory budget is at least the minimum");
    this.totalBytes = totalBytes;
    this.#clock = clock;
    const responses = this.pool("responses");
    this.buffers = new BufferPool(clock, () => responses.capacityBytes - responses.usedBytes);
  }

  /** Size of a share, in bytes. */
  bytesOf(share: MemoryShare): number {
    return shareBytes(share, this.totalBytes);
  }

  /** The pool of a share. Every call returns the same one. */
  pool(share: MemoryShare): MemoryPool {
    let pool = this.#pools.get(share);
    if (pool === undefined) {
      pool = new MemoryPool(this.bytesOf(share), this.#clock);
      this.#pools.set(share, pool);
    }
    return pool;
  }

  /** Registers a gauge for memory that a component holds outside a pool. It replaces any earlier one for the share. */
  observe(share: MemoryShare, usedBytes: () => number): void {
    this.#observers.set(share, usedBytes);
  }

  /** The usage of all shares. */
  get shares(): ShareReport[] {
    return (Object.keys(MEMORY_SHARES) as MemoryShare[]).map((share) => {
      const pool = this.#pools.get(share), observed = this.#observers.get(share)?.();
      return {
        share: share.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
        limitBytes: this.bytesOf(share),
        usedBytes: pool === undefined ? observed ?? null : pool.usedBytes + (observed ?? 0),
        waiting: pool?.waiting ?? 0,
        shortages: pool?.shortages ?? null,
      };
    });
  }
}
