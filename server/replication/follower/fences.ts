/**
 * Remembers durably which segments a node has fenced, and in which it is uncertain (spec/DESIGN.md §6, "Certain").
 *
 * The records stand in a log of their own, `fences/N`. An append to it resolves only after its sync, whatever the
 * durability of the partitions: a forgotten fence loses acknowledged entries. If there are several such logs, all
 * count: a new one is complete before the old one is deleted.
 *
 * | bytes | field of one record |
 * | ----- | ----- |
 * | 4, n | partition, length and UTF-8 |
 * | 4 | segment number |
 * | 1 | 0 fenced; 1 uncertain: this node may have less of the segment than it acknowledged |
 *
 * An empty log, `doubt/synced` or `doubt/unsynced` (a power loss marker), says that the power may have failed. It is in
 * the first index that the store writes after the power may have failed. ⛔ Only that start of the node knows of the
 * power loss. If the process were killed before the cluster has told it in which segments it is uncertain, the next
 * process would trust what is left of the logs.
 *
 * @module
 */

import { ByteReader, ByteWriter, type Clock, type Logger, sleep } from "../../../world/mod.ts";
import {
  DiskFullError,
  type Durability,
  type Log,
  type LogStore,
  RecordBatchBuilder,
  RecordReader,
} from "../../../storage/mod.ts";
import { type Metadata, type MetadataState, openSegmentOf } from "../../metadata/mod.ts";
import { logNameOf, type SegmentTarget } from "../segment/mod.ts";

const LOG_PREFIX = "fences/";
const POWER_LOSS_PREFIX = "doubt/";
const UNSYNCED = `${POWER_LOSS_PREFIX}unsynced`;
/** Room for the fences of one append, at first. */
const FENCES_BYTES = 512;
/** Bytes of one read. */
const READ_BYTES = 256 * 1024;

/** How long to wait before metadata is requested again, milliseconds. */
const METADATA_RETRY_MS = 500;

/** The name of the power loss marker, by how partitions were synced until then. */
export function powerLossLogName(durability: Durability): string {
  return durability === "each" ? `${POWER_LOSS_PREFIX}synced` : UNSYNCED;
}

/** Whether the log of that name holds fences. */
export function isFenceLogName(name: string): boolean {
  return name.startsWith(LOG_PREFIX);
}

/** One per node. */
export class Fences {
  readonly #store: LogStore;
  #log: Log;
  /** ⛔ Grows whenever a segment is fenced or becomes uncertain. */
  additions = 0;
  readonly #found: FoundFences;
  /** Fenced segments whose fence is durable. */
  readonly #durable: Set<string>;
  readonly #writing: Map<string, Promise<void>> = new Map();
  /** Fences that are written in this microtask, when all that are requested now are known. */
  #next: { batch: RecordBatchBuilder; names: string[]; written: Promise<void> } | null = null;
  /** Created by a `renew` that found no room. The next one uses it. */
  #begun: Log | null = null;

  private constructor(store: LogStore, log: Log, found: FoundFences) {
    this.#store = store;
    this.#log = log;
    this.#found = found;
    this.#durable = new Set(found.fenced.keys());
  }

  /** Reads all fences. On a full disk `isWritten` is false until `renew` finds room. */
  static async open(store: LogStore): Promise<Fences> {
    const powerLosses = powerLossLogsOf(store).map(({ name }) => name);
    const found: FoundFences = {
      fenced: new Map(),
      uncertain: new Map(),
      hasUnclearedPowerLoss: powerLosses.length > 0,
      wasSynced: !powerLosses.includes(UNSYNCED),
      isWritten: true,
    };
    const logs = store.list().filter(({ name }) => name.startsWith(LOG_PREFIX));
    for (const log of logs) await readFences(log, found);
    const log = logs.at(-1) ?? store.create(`${LOG_PREFIX}1`, { durability: "each" });
    try {
      // What recovery found may be in the page cache only. Sync it before anyone relies on it.
      for (const each of logs) await each.sync();
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      // If the power may have failed, the next process will notice it too, since the store could not write its first
      // index either.
      found.isWritten = false;
    }
    return new Fences(store, log, found);
  }

  /** The power may have failed, and it isn't known yet in which segments this node is uncertain. Ends with `renew`. */
  get hasUnclearedPowerLoss(): boolean {
    return this.#found.hasUnclearedPowerLoss;
  }

  /**
   * After a power loss: whether partitions without a durability of their own were synced until then. ⛔ Don't take the
   * current setting: the operator may have changed it because of that power loss.
   */
  get wasSynced(): boolean {
    return this.#found.wasSynced;
  }

  /** False if there was no room to sync what was read. Ends with `renew`. */
  get isWritten(): boolean {
    return this.#found.isWritten;
  }

  /** False if this node may have forgotten a fence. Ends with `renew`. */
  get isCertain(): boolean {
    return this.#logs().every((log) => log.certain);
  }

  /** Segments whose fence is durable. */
  get fenced(): SegmentTarget[] {
    return [...this.#found.fenced].filter(([name]) => this.#durable.has(name)).map(([, at]) => at);
  }

  /** Segments in which this node is uncertain. */
  get uncertain(): SegmentTarget[] {
    return [...this.#found.uncertain.values()];
  }

  /** Whether the segment is fenced. `name`: of its log, if the caller knows it already. */
  has(target: SegmentTarget, name = logNameOf(target)): boolean {
    return this.#found.fenced.has(name);
  }

  /** Whether this node is uncertain in the segment. `name`: as for `has`. */
  isUncertain(
    target: SegmentTarget,
    name = logNameOf(target),
  ): boolean {
    return this.#found.uncertain.has(name);
  }

  /**
   * Fences the segment. `has` is true from the call on. ⛔ Resolves when the fence is durable: only then may it be
   * reported. If it rejects, the segment is fenced for this process all the same.
   */
  add(target: SegmentTarget): Promise<void> {
    const name = logNameOf(target);
    this.#found.fenced.set(name, target);
    this.additions++;
    if (this.#durable.has(name)) return Promise.resolve();
    return this.#writing.get(name) ?? this.#write(name, target);
  }

  /**
   * Notes durably in which further segments this node is uncertain, and begins a new log, so that damage to the old
   * one doesn't count any more. Drops the records of segments for which `isSealed` is true. ⛔ That must be something
   * that every later process of this node knows from its start.
   */
  async renew(
    uncertain: readonly SegmentTarget[],
    isSealed: (target: SegmentTarget) => boolean,
  ): Promise<void> {
    for (const target of uncertain) {
      this.#found.uncertain.set(logNameOf(target), target);
      this.additions++;
    }
    const old = this.#logs().filter((log) => log !== this.#begun);
    const number = Number(this.#log.name.slice(LOG_PREFIX.length)) + 1;
    const log = this.#begun ??
      this.#store.create(`${LOG_PREFIX}${number}`, { durability: "each" });
    this.#begun = log;
    const batch = new RecordBatchBuilder();
    const kinds = [[this.#found.fenced, KIND_FENCED], [
      this.#found.uncertain,
      KIND_UNCERTAIN,
    ]] as const;
    for (const [targets, kind] of kinds) {
      for (const [name, target] of targets) {
        if (isSealed(target)) {
          targets.delete(name);
          if (kind === KIND_FENCED) this.#durable.delete(name);
        } else batch.add(encode(target, kind));
      }
    }
    // From here on new fences go to the new log. A fence counts in whichever log it is.
    this.#log = log;
    // Not the fences that are added during the write: their own write makes them durable.
    const written = [...this.#found.fenced.keys()];
    if (batch.count > 0) await log.append(batch);
    else await log.sync();
    this.#begun = null;
    for (const name of written) this.#durable.add(name);
    for (const each of [...old, ...powerLossLogsOf(this.#store)]) {
      await this.#store.delete(each.name);
    }
    this.#found.hasUnclearedPowerLoss = false;
    this.#found.isWritten = true;
  }

  /**
   * Drops the fences of segments that have ended, if they are the most: each failover adds one per segment. `isEnded`: as for
   * {@link renew}, which must not run at the same time.
   */
  async shrink(isEnded: (target: SegmentTarget) => boolean): Promise<void> {
    let ended = 0;
    for (const target of this.#found.fenced.values()) if (isEnded(target)) ended++;
    if (2 * ended > this.#found.fenced.size) await this.renew([], isEnded);
  }

  #logs(): Log[] {
    return this.#store.list().filter(({ name }) => name.startsWith(LOG_PREFIX));
  }

  /** A recovery of thousands of segments fences many of them at the same time: they share one append. */
  #write(name: string, target: SegmentTarget): Promise<void> {
    const { batch, names, written } = this.#next ??= this.#beginWrite();
    batch.add(encode(target, KIND_FENCED));
    names.push(name);
    this.#writing.set(name, written);
    return written;
  }

  #beginWrite(): { batch: RecordBatchBuilder; names: string[]; written: Promise<void> } {
    const batch = new RecordBatchBuilder(FENCES_BYTES);
    const names: string[] = [];
    const written = Promise.resolve().then(async () => {
      this.#next = null;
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

function powerLossLogsOf(store: LogStore): Log[] {
  return store.list().filter(({ name }) => name.startsWith(POWER_LOSS_PREFIX));
}

interface FoundFences {
  /** By the name of their log. A segment is here from the moment at which its fence is requested. */
  fenced: Map<string, SegmentTarget>;
  uncertain: Map<string, SegmentTarget>;
  hasUnclearedPowerLoss: boolean;
  wasSynced: boolean;
  isWritten: boolean;
}

const KIND_FENCED = 0;
const KIND_UNCERTAIN = 1;

async function readFences(log: Log, found: FoundFences): Promise<void> {
  for (let position = log.startPosition; position < log.endPosition;) {
    const run = await log.read(position, { maxBytes: READ_BYTES });
    const records = new RecordReader(run.bytes);
    while (records.next()) {
      const reader = new ByteReader(records.payload());
      const target = { partition: reader.string(), segment: reader.u32() };
      const targets = reader.u8() === KIND_UNCERTAIN ? found.uncertain : found.fenced;
      targets.set(logNameOf(target), target);
    }
    position = run.firstPosition + run.count;
  }
}

function encode(target: SegmentTarget, kind: number): Uint8Array {
  return new ByteWriter().string(target.partition).u32(target.segment).u8(kind).view;
}

/** What {@link settleUncertain} needs. */
export interface SettleParts {
  nodeId: number;
  fences: Pick<
    Fences,
    "hasUnclearedPowerLoss" | "isCertain" | "isWritten" | "renew" | "wasSynced"
  >;
  metadata: Pick<Metadata, "refresh" | "state">;
  /** Whether no node will ever follow a writer of the segment again. */
  isEnded: (target: SegmentTarget) => boolean;
  /** There is no room to write the fences. This node can't follow metadata, and should get no new segments. */
  onOutOfSpace: () => void;
  isStopped: () => boolean;
  clock: Clock;
  logger: Logger;
}

/**
 * ⛔ A node that may have forgotten records or fences takes part in no segment that was open when it became uncertain
 * (spec/DESIGN.md §6, "Certain"). The cluster says which segments those are, and the fences remember them. Resolves
 * when that is done. Until then the node takes part in no segment.
 */
export async function settleUncertain(parts: SettleParts): Promise<void> {
  const { clock, fences, isEnded, isStopped, logger, metadata, nodeId, onOutOfSpace } = parts;
  if (fences.isCertain && !fences.hasUnclearedPowerLoss && fences.isWritten) return;
  while (!isStopped()) {
    if (!fences.isWritten) onOutOfSpace();
    try {
      await metadata.refresh();
      const uncertain = uncertainSegments(metadata.state, { id: nodeId, fences });
      // ⛔ Keep the segments that are sealed only by what this process has learned just now. The next process may know
      // less at first, and would follow the old writer again (spec/DECISIONS.md, 19).
      await fences.renew(uncertain, isEnded);
      if (uncertain.length > 0) {
        logger.log("warn", "this node may have forgotten what it acknowledged in open segments", {
          segments: uncertain.length,
        });
      }
      return;
    } catch (error) {
      const message = error instanceof DiskFullError
        ? "waiting for room on the disk to write down the fences"
        : "waiting for the cluster to tell which segments are open";
      logger.log("info", message, { reason: (error as Error).message });
      await sleep(clock, METADATA_RETRY_MS);
    }
  }
}

/**
 * The open segments that the node should hold and is uncertain in: all of them if it may have forgotten a fence,
 * otherwise those whose records are acknowledged before their sync. (Storage notices by itself if records are
 * missing.)
 */
export function uncertainSegments(
  { partitions }: Pick<MetadataState, "partitions">,
  node: { id: number; fences: Pick<Fences, "hasUnclearedPowerLoss" | "isCertain" | "wasSynced"> },
): SegmentTarget[] {
  const { hasUnclearedPowerLoss, isCertain, wasSynced } = node.fences;
  const uncertain: SegmentTarget[] = [];
  for (const partition of partitions.values()) {
    const open = openSegmentOf(partition);
    const { durability } = partition.topic;
    const isSynced = durability === null ? wasSynced : durability === "each";
    const mayHaveLostState = !isCertain || (hasUnclearedPowerLoss && !isSynced);
    if (open.replicas.includes(node.id) && mayHaveLostState) {
      uncertain.push({ partition: partition.name, segment: open.number });
    }
  }
  return uncertain;
}
