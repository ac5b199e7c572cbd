/**
 * Persists the segments that a node has fenced, and those whose local replica is uncertain. A
 * replica is *uncertain* if it may have lost acknowledged records, for example in a power loss (see
 * docs/internals/failover.md).
 *
 * The records are stored in a dedicated log, `fences/N`. Appends to it are always synced,
 * regardless of topic durability, because a lost fence can lose acknowledged messages. If several
 * such logs exist, all of them apply. A new log is complete before the old one is deleted.
 *
 * | bytes | record field |
 * | ----- | ----- |
 * | 4, n | partition name: length and UTF-8 |
 * | 4 | segment number |
 * | 1 | 0 fenced; 1 uncertain (the replica may have lost records that it acknowledged) |
 * | 0 or 1 | 1 if the replica is uncertain only because its end is unproven |
 *
 * An empty log named `doubt/synced` or `doubt/unsynced` is the *power loss marker*. The suffix says
 * whether each append was synced at the time. ⛔ Only the first start after a power loss can detect
 * that loss, so the marker is part of the first index that the log store then writes. Without it, a
 * second crash before the uncertain segments are recorded would make the next start trust
 * incomplete logs. `doubt/unproven` is a similar marker for a crash recovery that found no damage,
 * but could not prove where the logs ended.
 *
 * @module
 */

import {
  assert,
  ByteReader,
  ByteWriter,
  type Clock,
  type Logger,
  sleep,
} from "../../../world/mod.ts";
import {
  CorruptionError,
  DiskFullError,
  type FsyncPolicy,
  type Log,
  type LogStore,
  type ReadResult,
  RecordBatchBuilder,
  RecordReader,
  type RecoveryReport,
} from "../../../storage/mod.ts";
import { type Metadata, type MetadataState, openSegmentOf } from "../../metadata/mod.ts";
import { logNameOf, type SegmentTarget } from "../segment/mod.ts";

const LOG_PREFIX = "fences/";
const POWER_LOSS_PREFIX = "doubt/";
const UNSYNCED = `${POWER_LOSS_PREFIX}unsynced`;
const UNPROVEN = `${POWER_LOSS_PREFIX}unproven`;
/** Initial buffer size for one append of fences. */
const FENCES_BYTES = 512;
/** Read size for loading the fences. */
const READ_BYTES = 256 * 1024;

/** Backoff between attempts to refresh metadata, in milliseconds. */
const METADATA_RETRY_MS = 500;

/** Returns the name of the power loss marker for the default durability that was in effect. */
export function powerLossLogName(durability: FsyncPolicy): string {
  return durability === "each" ? `${POWER_LOSS_PREFIX}synced` : UNSYNCED;
}

/** Returns the names of the markers that persist the result of a log store's recovery. */
export function markerLogNames(report: RecoveryReport): string[] {
  const names = report.areEndsProven ? [] : [UNPROVEN];
  if (report.powerMayHaveFailed) names.push(powerLossLogName(report.durability));
  return names;
}

/** A segment whose local replica is uncertain. */
export interface UncertainSegment extends SegmentTarget {
  /** Set if nothing indicates a loss, and the replica merely can't prove where it ended. */
  isOnlyUnproven?: true;
}

/** Whether the name is that of a fence log. */
export function isFenceLogName(name: string): boolean {
  return name.startsWith(LOG_PREFIX);
}

/** Owns a node's fence log, and the in-memory sets of fenced and uncertain segments. */
export class Fences {
  /**
   * Whether there was a possible power loss, and the uncertain segments aren't recorded yet.
   * Cleared by `renew()`.
   */
  hasUnclearedPowerLoss: boolean;
  /** The same for a recovery that could not prove where the logs ended. */
  hasUnprovenEnds: boolean;
  /**
   * Whether the node's default durability was to sync each append at the time of the power loss.
   * ⛔ Don't use the current setting instead, because the operator may have changed it in response
   * to that power loss.
   */
  readonly wasSynced: boolean;
  /**
   * False if the loaded fences couldn't be synced because the disk was full. Reset by `renew()`.
   */
  isWritten = true;
  readonly #store: LogStore;
  #log: Log;
  /** Keyed by log name. A segment is added as soon as its fence is requested. */
  readonly #fenced: Map<string, SegmentTarget> = new Map();
  readonly #uncertain: Map<string, UncertainSegment> = new Map();
  /** Fenced segments whose fence is durable. */
  readonly #durable: Set<string> = new Set();
  readonly #writing: Map<string, Promise<void>> = new Map();
  /** The fences that the next microtask writes as one batch. */
  #nextWrite: { batch: RecordBatchBuilder; names: string[]; written: Promise<void> } | null = null;
  /** A log created by a `renew()` that failed on a full disk. The next call reuses it. */
  #pendingLog: Log | null = null;

  private constructor(store: LogStore, log: Log) {
    this.#store = store;
    this.#log = log;
    const powerLosses = powerLossLogsOf(store).map(({ name }) => name);
    this.hasUnclearedPowerLoss = powerLosses.some((name) => name !== UNPROVEN);
    this.hasUnprovenEnds = powerLosses.includes(UNPROVEN);
    this.wasSynced = !powerLosses.includes(UNSYNCED);
  }

  /** Loads all fences. If the disk is full, `isWritten` is false until `renew()` succeeds. */
  static async open(store: LogStore): Promise<Fences> {
    const logs = fenceLogsOf(store);
    const last = logs.at(-1) ?? store.create(`${LOG_PREFIX}1`, { durability: "each" });
    const fences = new Fences(store, last);
    for (const log of logs) await fences.#load(log);
    try {
      // The recovered records may exist only in the page cache. Sync them before relying on them.
      for (const log of logs) await log.sync();
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      // The disk is too full to sync the fences, so start anyway and write them later. If this
      // start follows a power loss, a crash now can't hide that. The log store couldn't write its
      // new index either, so the next start detects the power loss again.
      fences.isWritten = false;
    }
    return fences;
  }

  async #load(log: Log): Promise<void> {
    for (let position = log.startPosition; position < log.endPosition;) {
      let run: ReadResult;
      try {
        run = await log.read(position, { maxBytes: READ_BYTES });
      } catch (error) {
        const damage = log.damage.find(({ endPosition }) => endPosition > position);
        if (!(error instanceof CorruptionError) || damage === undefined) throw error;
        // ⛔ Skipping is safe only because `isCertain` is now false, which makes all open segments
        // uncertain.
        position = damage.endPosition;
        continue;
      }
      const records = new RecordReader(run.bytes);
      while (records.next()) {
        const reader = new ByteReader(records.payload());
        const target = { partition: reader.string(), segment: reader.u32() };
        if (reader.u8() !== KIND_UNCERTAIN) this.#fenced.set(logNameOf(target), target);
        else if (reader.rest().length === 0) this.#addUncertain(target);
        else this.#addUncertain({ ...target, isOnlyUnproven: true });
      }
      position = run.firstPosition + run.count;
    }
    for (const name of this.#fenced.keys()) this.#durable.add(name);
  }

  /** ⛔ An unproven end never replaces an earlier sign of a loss. */
  #addUncertain(segment: UncertainSegment): void {
    const name = logNameOf(segment);
    if (!segment.isOnlyUnproven || !this.#uncertain.has(name)) this.#uncertain.set(name, segment);
  }

  /** False if a fence may have been lost. Reset by `renew()`. */
  get isCertain(): boolean {
    return fenceLogsOf(this.#store).every((log) => log.certain && log.damage.length === 0);
  }

  /**
   * Whether synced fences are corrupt. Otherwise only a torn write, as in any power loss, makes
   * them uncertain.
   */
  get isCorrupt(): boolean {
    return fenceLogsOf(this.#store).some((log) => log.damage.length > 0);
  }

  /** Segments whose fence is durable. */
  get fenced(): SegmentTarget[] {
    return [...this.#fenced].filter(([name]) => this.#durable.has(name)).map(([, at]) => at);
  }

  /** Segments whose local replica is uncertain. */
  get uncertain(): UncertainSegment[] {
    return [...this.#uncertain.values()];
  }

  /** Whether the segment with this log name is fenced. */
  has(name: string): boolean {
    return this.#fenced.has(name);
  }

  /** Whether the fence of the segment with this log name is durable. */
  isDurable(name: string): boolean {
    return this.#durable.has(name);
  }

  /** Whether the local replica with this log name is uncertain. */
  isUncertain(name: string): boolean {
    return this.#uncertain.has(name);
  }

  /**
   * Whether the replica is uncertain for another reason than
   * {@link UncertainSegment.isOnlyUnproven}.
   */
  isSuspect(name: string): boolean {
    const segment = this.#uncertain.get(name);
    return segment !== undefined && !segment.isOnlyUnproven;
  }

  /**
   * Fences the segment: from now on, this node rejects its leader's appends. Resolves when the
   * fence is durable. ⛔ Don't confirm the fence to another node before then. If the write fails,
   * the segment stays fenced in memory.
   */
  add(target: SegmentTarget): Promise<void> {
    const name = logNameOf(target);
    this.#fenced.set(name, target);
    if (this.#durable.has(name)) return Promise.resolve();
    return this.#writing.get(name) ?? this.#write(name, target);
  }

  /**
   * Writes a new fence log and deletes the old ones, so that their corruption no longer matters.
   * The new log lists the fenced segments and the *uncertain* ones, whose local replica may have
   * lost acknowledged records. The argument `uncertain` adds to the latter. Segments for which
   * `isSealed` is true are left out.
   *
   * ⛔ `isSealed` must be based on durable state that is available immediately after any restart.
   * Otherwise a restarted node could have neither the fence nor the seal, and would accept appends
   * from the old leader.
   */
  async renew(
    uncertain: readonly UncertainSegment[],
    isSealed: (target: SegmentTarget) => boolean,
  ): Promise<void> {
    for (const segment of uncertain) this.#addUncertain(segment);
    const old = fenceLogsOf(this.#store).filter((log) => log !== this.#pendingLog);
    const number = Number(this.#log.name.slice(LOG_PREFIX.length)) + 1;
    const log = this.#pendingLog ??
      this.#store.create(`${LOG_PREFIX}${number}`, { durability: "each" });
    this.#pendingLog = log;
    const batch = new RecordBatchBuilder();
    const kinds = [[this.#fenced, KIND_FENCED], [this.#uncertain, KIND_UNCERTAIN]] as const;
    for (const [targets, kind] of kinds) {
      for (const [name, target] of targets) {
        if (isSealed(target)) {
          targets.delete(name);
          if (kind === KIND_FENCED) this.#durable.delete(name);
        } else batch.add(encode(target, kind));
      }
    }
    // New fences go to the new log from here on. A fence is valid in either log.
    this.#log = log;
    // Excludes fences that are added during the write. Their own write makes them durable.
    const written = [...this.#fenced.keys()];
    if (batch.count > 0) await log.append(batch);
    else await log.sync();
    this.#pendingLog = null;
    for (const name of written) this.#durable.add(name);
    assert(
      log.durablePosition >= batch.count,
      "the new fence log is durable before the old one is deleted",
    );
    for (const each of [...old, ...powerLossLogsOf(this.#store)]) {
      await this.#store.delete(each.name);
    }
    this.hasUnclearedPowerLoss = false;
    this.hasUnprovenEnds = false;
    this.isWritten = true;
  }

  /**
   * Rewrites the fence log without the segments for which `isEnded` is true, if they are more than
   * half of all fences, or if the log is damaged. Otherwise it would grow with every failover.
   * ⛔ `isEnded` must be based on durable state, so that it is still true after a restart. Don't
   * call this while {@link renew} is running.
   */
  async shrink(isEnded: (target: SegmentTarget) => boolean): Promise<void> {
    let endedCount = 0;
    for (const target of this.#fenced.values()) if (isEnded(target)) endedCount++;
    // Memory has all fences, so a new log also repairs corruption that the scrub has found.
    if (!this.isCertain || 2 * endedCount > this.#fenced.size) await this.renew([], isEnded);
  }

  /**
   * Batches concurrent fences into one append, because a failover may fence thousands of segments.
   */
  #write(name: string, target: SegmentTarget): Promise<void> {
    const { batch, names, written } = this.#nextWrite ??= this.#beginWrite();
    batch.add(encode(target, KIND_FENCED));
    names.push(name);
    this.#writing.set(name, written);
    return written;
  }

  #beginWrite(): { batch: RecordBatchBuilder; names: string[]; written: Promise<void> } {
    const batch = new RecordBatchBuilder(FENCES_BYTES);
    const names: string[] = [];
    const written = Promise.resolve().then(async () => {
      this.#nextWrite = null;
      try {
        await this.#log.append(batch);
        for (const name of names) this.#durable.add(name);
      } finally {
        for (const name of names) this.#writing.delete(name);
      }
    });
    return { batch, names, written };
  }
}

function fenceLogsOf(store: LogStore): Log[] {
  return store.list().filter(({ name }) => isFenceLogName(name));
}

function powerLossLogsOf(store: LogStore): Log[] {
  return store.list().filter(({ name }) => name.startsWith(POWER_LOSS_PREFIX));
}

const KIND_FENCED = 0;
const KIND_UNCERTAIN = 1;

function encode(target: UncertainSegment, kind: number): Uint8Array {
  const out = new ByteWriter().string(target.partition).u32(target.segment).u8(kind);
  if (target.isOnlyUnproven) out.bool(true);
  return out.view;
}

/** What a start has found out about the node's logs. */
type Findings = Pick<
  Fences,
  "hasUnclearedPowerLoss" | "hasUnprovenEnds" | "isCertain" | "isCorrupt" | "wasSynced"
>;

/** Dependencies of {@link settleUncertain}. */
export interface SettleDeps {
  nodeId: number;
  fences: Findings & Pick<Fences, "isWritten" | "renew">;
  metadata: Pick<Metadata, "refresh" | "state">;
  /** Whether the segment is permanently closed, so that no writer is ever accepted for it again. */
  isEnded: (target: SegmentTarget) => boolean;
  /**
   * Called if the disk is too full to write the fence log at startup. A node with so little space
   * can't store metadata updates either, so no new segments should be placed on it.
   */
  onOutOfSpace: () => void;
  isStopped: () => boolean;
  clock: Clock;
  logger: Logger;
}

/**
 * At startup, finds the open segments whose local replica may have lost records or a fence, for
 * example in a power loss, and durably marks them as *uncertain*. ⛔ The node must never accept
 * appends to them again. It needs current metadata to find them, and retries until it has that.
 * Until this resolves, the node accepts appends to no segment (docs/internals/failover.md).
 */
export async function settleUncertain(deps: SettleDeps): Promise<void> {
  const { clock, fences, isEnded, isStopped, logger, metadata, nodeId, onOutOfSpace } = deps;
  const hasMarker = fences.hasUnclearedPowerLoss || fences.hasUnprovenEnds;
  if (fences.isCertain && !hasMarker && fences.isWritten) return;
  while (!isStopped()) {
    if (!fences.isWritten) onOutOfSpace();
    try {
      await metadata.refresh();
      const uncertain = uncertainSegments(metadata.state, { id: nodeId, fences });
      // `renew` drops the fences of segments for which `isEnded` is true. ⛔ That requires a seal
      // that is stored on this disk, not only known in memory. Otherwise a restarted node could
      // have neither the fence nor the seal, and would accept appends from the old leader again.
      await fences.renew(uncertain, isEnded);
      const segments = uncertain.length;
      if (uncertain.some(({ isOnlyUnproven }) => !isOnlyUnproven)) {
        const message = "acknowledged writes may have been lost; not appending to open segments";
        logger.log("warn", message, { segments });
      } else if (segments > 0) {
        const message = "the last writes can't be verified; not appending to open segments";
        logger.log("info", message, { segments });
      }
      return;
    } catch (error) {
      const message = error instanceof DiskFullError
        ? "waiting for free disk space to persist fences"
        : "waiting for current metadata to determine the open segments";
      logger.log("info", message, { reason: (error as Error).message });
      await sleep(clock, METADATA_RETRY_MS);
    }
  }
}

/**
 * Returns the open segments whose replica on this node is *uncertain*: it may have lost
 * acknowledged records or a fence. It is called at startup, with what the start has found.
 *
 * | finding | replicated segment | segment with one replica |
 * | --- | --- | --- |
 * | a synced fence is corrupt | uncertain | uncertain |
 * | power loss, and the topic acknowledges before it syncs | uncertain | uncertain |
 * | the last write to the fence log is torn | only unproven | uncertain |
 * | crash recovery can't prove where the logs ended | only unproven | not affected |
 *
 * *Only unproven* means that nothing indicates a loss, so a recovery may still count the replica. A
 * sole replica has no other replica to be compared with, so that state would not help it. Damage
 * within a segment's own log isn't handled here, because the log store reports it.
 */
export function uncertainSegments(
  { partitions }: Pick<MetadataState, "partitions">,
  node: { id: number; fences: Findings },
): UncertainSegment[] {
  const { hasUnclearedPowerLoss, hasUnprovenEnds, isCertain, isCorrupt, wasSynced } = node.fences;
  const uncertain: UncertainSegment[] = [];
  for (const partition of partitions.values()) {
    const open = openSegmentOf(partition);
    const { durability } = partition.topic;
    const isSynced = durability === null ? wasSynced : durability === "each";
    const isSole = open.replicas.length === 1;
    const mayHaveLostState = isCorrupt || (isSole && !isCertain) ||
      (hasUnclearedPowerLoss && !isSynced);
    if (!open.replicas.includes(node.id)) continue;
    const target = { partition: partition.name, segment: open.number };
    if (mayHaveLostState) uncertain.push(target);
    else if (!isSole && (hasUnprovenEnds || !isCertain)) {
      uncertain.push({ ...target, isOnlyUnproven: true });
    }
  }
  return uncertain;
}
