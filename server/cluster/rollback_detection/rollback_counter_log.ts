/**
 * The rollback counter of a data directory, and the counters that its node remembers of other nodes. They stand in a
 * log of their own, `marks/N`, so that they are exactly as old as the rest of the store.
 *
 * The record at position `p` of `marks/N` is counter `N + p + 1`. So the counter is known even if a record can't be
 * read. Each record has all remembered counters of other nodes, so that only the last one matters:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4 | number of remembered nodes; for each: |
 * | 16 | UUID of its incarnation |
 * | 16 | UUID of the node epoch that told the counter |
 * | 8 | the highest counter that it told |
 *
 * @module
 */

import { ByteReader, ByteWriter, readList } from "../../../world/mod.ts";
import {
  batchOf,
  CorruptionError,
  type Log,
  type LogStore,
  RecordReader,
} from "../../../storage/mod.ts";

const LOG_PREFIX = "marks/";
/** Records of one log. After that a new log is begun, and the old one is deleted. */
const RECORDS_MAX = 1000;
/** Bytes of one read. The last record is returned whole, however long it is. */
const READ_BYTES = 4096;

/** A counter that another node told. */
export interface PeerCounter {
  /** The node epoch that told it. */
  nodeEpoch: string;
  counter: number;
}

/** By incarnation. */
export type PeerCounters = Map<string, PeerCounter>;

/** One per node. Only one write may run at a time. */
export class RollbackCounterLog {
  /**
   * ⛔ The directory's counter when the process began, and never less than what other nodes were told. If the log is
   * uncertain, its last frame may be missing, and a counter with it. So add one. (Either the frame was cut as torn,
   * and no node was told of it, or it is corrupt. Both look the same: DECISIONS.md, 17.)
   */
  readonly counterAtStart: number;
  /** The counters of other nodes that it remembered then. */
  readonly previousPeerCounters: PeerCounters;
  /** Appends to the store that were counters. */
  appends = 0;
  readonly #store: LogStore;
  readonly #recordsMax: number;
  /** The log of the next counter. `null`: a new one is to be created. */
  #log: Log | null;
  /** Logs that can be deleted when the next counter is durable. */
  #old: Log[];

  private constructor(
    store: LogStore,
    found: { logs: Log[]; peerCounters: PeerCounters; recordsMax: number },
  ) {
    const { logs, peerCounters } = found;
    this.#store = store;
    this.#recordsMax = found.recordsMax;
    this.counterAtStart = Math.max(
      0,
      ...logs.map((log) => lastCounterOf(log) + (log.certain ? 0 : 1)),
    );
    this.previousPeerCounters = peerCounters;
    const last = logs.at(-1);
    // A log that was damaged once stays uncertain. Begin a new one.
    this.#log = last?.certain ? last : null;
    this.#old = logs.filter((log) => log !== this.#log);
  }

  /** Reads the directory's counter. `recordsMax`: records of one log, for tests. */
  static async open(
    store: LogStore,
    { recordsMax = RECORDS_MAX } = {},
  ): Promise<RollbackCounterLog> {
    const logs = store.list().filter(({ name }) => name.startsWith(LOG_PREFIX))
      .sort((a, b) => firstCounterOf(a) - firstCounterOf(b));
    const peerCounters: PeerCounters = new Map();
    for (const log of logs) {
      for (const [node, counter] of await readPeerCounters(log)) peerCounters.set(node, counter);
    }
    return new RollbackCounterLog(store, { logs, peerCounters, recordsMax });
  }

  /**
   * Writes the next counter, and the counters of other nodes. ⛔ Resolves when it is durable: only then may it be told.
   *
   * @throws {DiskFullError | StoreFailedError}
   */
  async write(peerCounters: PeerCounters): Promise<number> {
    if (this.#log !== null && this.#log.endPosition >= this.#recordsMax) {
      this.#old.push(this.#log);
      this.#log = null;
    }
    const before = Math.max(this.counterAtStart, ...this.#old.map(lastCounterOf));
    const log = this.#log ??= this.#store.create(`${LOG_PREFIX}${before}`, { durability: "each" });
    const { endPosition } = log;
    const written = log.append(batchOf(encode(peerCounters)));
    if (log.endPosition > endPosition) this.appends++;
    const position = await written;
    while (this.#old.length > 0) await this.#store.delete(this.#old.pop()!.name);
    return firstCounterOf(log) + position;
  }
}

function firstCounterOf(log: Log): number {
  return Number(log.name.slice(LOG_PREFIX.length)) + 1;
}

/** For an empty log, the counter before it. */
function lastCounterOf(log: Log): number {
  return firstCounterOf(log) + log.endPosition - 1;
}

function encode(peerCounters: PeerCounters): Uint8Array {
  const writer = new ByteWriter().u32(peerCounters.size);
  for (const [incarnation, { nodeEpoch, counter }] of peerCounters) {
    writer.uuid(incarnation).uuid(nodeEpoch).u64(counter);
  }
  return writer.view;
}

/**
 * If the last record is corrupt, nothing is remembered. Then an older copy may be let in that should be refused, but
 * no other node is harmed.
 */
async function readPeerCounters(log: Log): Promise<[string, PeerCounter][]> {
  if (log.endPosition === log.startPosition) return [];
  try {
    const { bytes } = await log.read(log.endPosition - 1, { maxBytes: READ_BYTES });
    const records = new RecordReader(bytes);
    records.next();
    const reader = new ByteReader(records.payload());
    return readList(
      reader,
      () => [reader.uuid(), { nodeEpoch: reader.uuid(), counter: reader.u64() }],
    );
  } catch (error) {
    if (error instanceof CorruptionError) return [];
    throw error;
  }
}
