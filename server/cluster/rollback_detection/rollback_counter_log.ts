/**
 * Persists the data directory's rollback counter and the counters received from peers. They are
 * stored in a dedicated log, `marks/N`, so that they are rolled back together with the rest of the
 * log store. `marks` is only the on-disk name for these counters, and is unrelated to a
 * checkpoint's mark.
 *
 * The record at position `p` of `marks/N` represents counter `N + p + 1`, so the counter is known
 * even if the record is unreadable. Each record contains all peer counters, so only the last record
 * is needed:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4 | number of peers; for each peer: |
 * | 16 | UUID of its incarnation, which identifies its data directory |
 * | 16 | UUID of the node epoch that sent the counter; each process start has a new one |
 * | 8 | the highest counter received |
 *
 * @module
 */

import { decodeField, encodeField, list, struct, u64, uuid } from "../../../world/mod.ts";
import {
  batchOf,
  CorruptionError,
  type Log,
  type LogStore,
  RecordReader,
} from "../../../storage/mod.ts";

const LOG_PREFIX = "marks/";
/** Maximum number of records per log. A new log then replaces the old one. */
const RECORDS_MAX = 1000;
/** Size of one read, in bytes. A larger record is still returned completely. */
const READ_BYTES = 4096;

/** A rollback counter received from a peer. */
export interface PeerCounter {
  incarnation: string;
  /** The node epoch that sent the counter. */
  nodeEpoch: string;
  counter: number;
}

const PEER_COUNTERS = list(
  struct<PeerCounter>({ incarnation: uuid, nodeEpoch: uuid, counter: u64 }),
);

/** Peer counters, by incarnation. */
export type PeerCounters = Map<string, PeerCounter>;

/** Whether the name is that of a rollback counter log. */
export function isCounterLogName(name: string): boolean {
  return name.startsWith(LOG_PREFIX);
}

/** Owns the `marks/` logs. `RollbackDetector` calls it, with at most one write in flight. */
export class RollbackCounterLog {
  /**
   * The data directory's rollback counter at startup. ⛔ It must not be lower than any value sent to
   * peers, or they would take the directory for an old copy. So it is raised by 1 if crash recovery
   * discarded a log's last frame (`log.certain` is false). That frame may have held a counter that
   * was already sent: recovery can't tell a torn write from later corruption
   * (docs/internals/crash-recovery.md).
   */
  readonly counterAtStart: number;
  /** The peer counters that were on disk at startup. */
  readonly previousPeerCounters: PeerCounters;
  /** Number of counter appends to the log store. */
  appends = 0;
  readonly #store: LogStore;
  readonly #recordsMax: number;
  /** The log for the next counter. `null` if a new log must be created. */
  #log: Log | null;
  /** Logs that can be deleted when the next counter is durable. */
  #oldLogs: Log[];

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
    // `log.certain` stays false after corruption, so start a new log in that case.
    this.#log = last?.certain ? last : null;
    this.#oldLogs = logs.filter((log) => log !== this.#log);
  }

  /**
   * Reads the directory's counters. Tests use `recordsMax` to override the number of records per
   * log.
   */
  static async open(
    store: LogStore,
    { recordsMax = RECORDS_MAX } = {},
  ): Promise<RollbackCounterLog> {
    const logs = store.list().filter(({ name }) => isCounterLogName(name))
      .sort((a, b) => firstCounterOf(a) - firstCounterOf(b));
    const peerCounters: PeerCounters = new Map();
    for (const log of logs) {
      for (const peer of await readPeerCounters(log)) peerCounters.set(peer.incarnation, peer);
    }
    return new RollbackCounterLog(store, { logs, peerCounters, recordsMax });
  }

  /**
   * Writes the next counter and the peer counters. ⛔ Resolves when the counter is durable. Only
   * then may it be sent.
   *
   * @throws {DiskFullError | StoreFailedError}
   */
  async write(peerCounters: PeerCounters): Promise<number> {
    if (this.#log !== null && this.#log.endPosition >= this.#recordsMax) {
      this.#oldLogs.push(this.#log);
      this.#log = null;
    }
    const base = Math.max(this.counterAtStart, ...this.#oldLogs.map(lastCounterOf));
    const log = this.#log ??= this.#store.create(`${LOG_PREFIX}${base}`, { durability: "each" });
    const { endPosition } = log;
    const written = log.append(batchOf(encodeField(PEER_COUNTERS, [...peerCounters.values()])));
    if (log.endPosition > endPosition) this.appends++;
    const position = await written;
    while (this.#oldLogs.length > 0) await this.#store.delete(this.#oldLogs.pop()!.name);
    return firstCounterOf(log) + position;
  }
}

function firstCounterOf(log: Log): number {
  return Number(log.name.slice(LOG_PREFIX.length)) + 1;
}

/**
 * Returns the log's last counter. For an empty log, this is the last counter of the previous log.
 */
function lastCounterOf(log: Log): number {
  return firstCounterOf(log) + log.endPosition - 1;
}

/**
 * Reads the peer counters from the last record, or returns none if it is corrupt. A rolled-back
 * peer may then go undetected, but no healthy peer is rejected.
 */
async function readPeerCounters(log: Log): Promise<PeerCounter[]> {
  if (log.endPosition === log.startPosition) return [];
  try {
    const { bytes } = await log.read(log.endPosition - 1, { maxBytes: READ_BYTES });
    const records = new RecordReader(bytes);
    records.next();
    return decodeField(PEER_COUNTERS, records.payload());
  } catch (error) {
    if (error instanceof CorruptionError) return [];
    throw error;
  }
}
