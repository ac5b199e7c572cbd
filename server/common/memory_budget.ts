/**
 * A node's memory budget (`--memory`), and its division into pools. A pool is the fixed part of the
 * budget that one component may use. No component defines its own node-wide memory limit.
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
/**
 * Memory for the runtime, the code and the worker threads, in bytes. The pools divide the
 * remainder.
 */
export const RUNTIME_BYTES: number = 128 * MIB;
/**
 * Percentage that is not assigned to a pool. It covers metadata, partitions, replication, copies
 * and garbage.
 */
const UNASSIGNED_PERCENT = 10;

/**
 * Each component's pool: a percentage of the budget above {@link RUNTIME_BYTES}, capped at
 * `mibMax`.
 */
export const MEMORY_POOLS = {
  /**
   * Buffers of client connections, and the state of waiting requests. This pool also limits the
   * number of connections.
   */
  connections: { percent: 12, mibMax: Infinity },
  /** Requests above 128 KiB that are being read or handled. */
  largeRequests: { percent: 6, mibMax: Infinity },
  /** Per-partition and per-item state of running requests, and unsent responses without records. */
  requestState: { percent: 4, mibMax: Infinity },
  /** Fetched records and pages that clients have not read yet, and their idle buffers. */
  responses: { percent: 4, mibMax: Infinity },
  /**
   * Decompressed messages above 1 MiB. Each counts from the time it is read until the client has
   * received it.
   */
  largeMessages: { percent: 8, mibMax: Infinity },
  /**
   * Committed ranges from the disk, peers and the bucket, with their indexes (`controller/cache/`).
   */
  readCache: { percent: 8, mibMax: 176 },
  /** Idle buffers for appends. */
  appendBuffers: { percent: 1, mibMax: 32 },
  /** Idle buffers for writes to the disk. */
  diskBuffers: { percent: 4, mibMax: 72 },
  /** The newest records of busy partitions, which bypass the page cache. */
  tailCache: { percent: 2, mibMax: 48 },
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
  /** Members, recently used offsets, and the index of idle groups. */
  groups: { percent: 6, mibMax: 512 },
  /** Open transactions, and the index of idle transactional ids. */
  transactionalIds: { percent: 5, mibMax: 256 },
} as const;

/** A row of {@link MEMORY_POOLS}. */
export type PoolName = keyof typeof MEMORY_POOLS;

assert(
  Object.values(MEMORY_POOLS).reduce((sum, { percent }) => sum + percent, UNASSIGNED_PERCENT) ===
    100,
  "the pools add up to the budget",
);

/** Size of a pool in bytes, for a budget of `totalBytes`. */
export function poolBytes(name: PoolName, totalBytes: number = MEMORY_BYTES_DEFAULT): number {
  const { mibMax, percent } = MEMORY_POOLS[name];
  return MIB * Math.min(mibMax, Math.floor((totalBytes - RUNTIME_BYTES) / MIB * percent / 100));
}

/** Budget per partition, in bytes. A partition uses 4 to 8 KB, plus 3 KB for a queue. */
const BUDGET_BYTES_PER_PARTITION = 12 * 1024;

/**
 * Maximum number of partitions in the cluster for a budget. The same limit applies to the
 * partitions of all queues.
 */
export function partitionsMaxForMemory(totalBytes: number): number {
  return Math.floor((totalBytes - RUNTIME_BYTES) / BUDGET_BYTES_PER_PARTITION);
}

/** The usage of one pool. */
export interface PoolReport {
  /** Name of the pool, in snake_case. */
  readonly pool: string;
  readonly limitBytes: number;
  /** `null` if the component is inactive or does not measure its usage. */
  readonly usedBytes: number | null;
  /** Number of requests or jobs that wait for memory. */
  readonly waiting: number;
  /** See `MemoryPool.shortages`. `null` if nothing reserves memory from the pool. */
  readonly shortages: number | null;
}

/**
 * The memory budget of one node. A component with its own eviction reads the size of its pool. Work
 * that holds memory temporarily reserves it from its pool.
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
  /** The buffers of the `responses` pool. */
  readonly buffers: BufferPool;
  readonly #clock: Clock;
  readonly #pools: Map<PoolName, MemoryPool> = new Map();
  readonly #observers: Map<PoolName, () => number> = new Map();
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_memory_budget_bytes: gauge("Memory budget (--memory).", () => this.totalBytes),
    }),
    defineRowMetrics(
      { rows: () => this.pools, labels: ["pool"], unstableLabels: ["pool"] },
      {
        walrus_memory_pool_limit_bytes: gauge(
          "Part of the memory budget that is assigned to the component named by the pool label.",
          (row) => row.limitBytes,
        ),
        walrus_memory_pool_used_bytes: gauge(
          "Memory in use by the component named by the pool label.",
          (row) => row.usedBytes,
        ),
        walrus_memory_pool_waiting_requests: gauge(
          "Number of requests waiting for memory in the component named by the pool label.",
          (row) => row.waiting,
        ),
        walrus_memory_pool_shortages_total: counter(
          "Number of times that a full pool delayed a request, shrank a read or ended a long poll early.",
          (row) => row.shortages,
        ),
      },
    ),
  ];

  constructor(clock: Clock, totalBytes: number = MEMORY_BYTES_DEFAULT) {
    assert(totalBytes >= MEMORY_BYTES_MIN, "the memory budget is at least the minimum");
    this.totalBytes = totalBytes;
    this.#clock = clock;
    const responses = this.pool("responses");
    this.buffers = new BufferPool(clock, () => responses.capacityBytes - responses.usedBytes);
  }

  /** Size of a pool, in bytes. */
  bytesOf(name: PoolName): number {
    return poolBytes(name, this.totalBytes);
  }

  /** Returns the pool, to reserve memory from it. Every call returns the same object. */
  pool(name: PoolName): MemoryPool {
    let pool = this.#pools.get(name);
    if (pool === undefined) {
      pool = new MemoryPool(this.bytesOf(name), this.#clock);
      this.#pools.set(name, pool);
    }
    return pool;
  }

  /**
   * Registers a gauge for memory that a component holds without a reservation. It replaces any
   * earlier one for the pool.
   */
  observe(name: PoolName, usedBytes: () => number): void {
    this.#observers.set(name, usedBytes);
  }

  /** The usage of all pools. */
  get pools(): PoolReport[] {
    return (Object.keys(MEMORY_POOLS) as PoolName[]).map((name) => {
      const pool = this.#pools.get(name);
      const observed = this.#observers.get(name)?.();
      return {
        pool: name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
        limitBytes: this.bytesOf(name),
        usedBytes: pool === undefined ? observed ?? null : pool.usedBytes + (observed ?? 0),
        waiting: pool?.waiting ?? 0,
        shortages: pool?.shortages ?? null,
      };
    });
  }
}
