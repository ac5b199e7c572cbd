/**
 * Saves the records that a replica has beyond the sealed end of its segment (its *tail*), before
 * the replica is truncated. Normally such records were never acknowledged. But if the recovery
 * sealed the segment without enough reliable replicas, the tail may be the only copy of
 * acknowledged messages (docs/internals/failover.md). Each tail is saved as a log of its own, which
 * `walrus dump --tails` prints.
 *
 * | log name | the tail |
 * | --- | --- |
 * | `tail/FIRST/END/segment/PARTITION/NUMBER` | had the offsets from FIRST on. Those before END are known to be committed |
 *
 * @module
 */

import { countRecords, type Log } from "../../../storage/mod.ts";
import { mayReuseOffsets, type SegmentInfo } from "../../metadata/mod.ts";
import {
  logNameOf,
  openReplicaLog,
  parseSegmentLogName,
  readIntact,
  type SegmentTarget,
} from "../segment/mod.ts";
import type { Replica } from "./replica.ts";
import type { ReplicasDeps } from "./replicas_parts.ts";

/**
 * The records of one replica beyond its segment's seal. Their offsets now belong to other records.
 */
export interface KeptTail {
  readonly logName: string;
  readonly target: SegmentTarget;
  readonly firstOffset: number;
  /** The high watermark that this node knew, or `firstOffset` if that is higher. */
  readonly committedEndOffset: number;
}

/** Returns `null` if the log is no kept tail. */
export function parseTailLogName(logName: string): KeptTail | null {
  const [, first, end, replica = ""] = /^tail\/(\d+)\/(\d+)\/(.+)$/.exec(logName) ?? [];
  const target = parseSegmentLogName(replica);
  return target && { logName, target, firstOffset: Number(first), committedEndOffset: Number(end) };
}

function isCommitted({ committedEndOffset, firstOffset }: KeptTail): boolean {
  return committedEndOffset > firstOffset;
}

type KeptTailsDeps = Pick<ReplicasDeps, "crc32c" | "logger" | "metadata" | "store">;

/**
 * Owns the kept tails of a node. `Replicas` adds them, and the salvage feature reports the
 * committed ones.
 */
export class KeptTails {
  readonly #deps: KeptTailsDeps;
  /** By the log name of the replica. */
  readonly #tails: Map<string, KeptTail> = new Map();
  /**
   * The replicas whose committed tail is not copied yet, by log name. Metadata may no longer have
   * their seals.
   */
  readonly #pending: Map<string, { replica: Replica; info: SegmentInfo }> = new Map();

  constructor(deps: KeptTailsDeps) {
    this.#deps = deps;
    for (const { name } of deps.store.list()) {
      const tail = parseTailLogName(name);
      if (tail !== null) this.#tails.set(logNameOf(tail.target), tail);
    }
  }

  /** The complete tails that prove a loss of acknowledged messages. */
  get committed(): KeptTail[] {
    return this.#tails.values().filter(isCommitted)
      .filter(({ target }) => !this.isPending(logNameOf(target))).toArray();
  }

  /**
   * Remembers a segment's sealed length (`info`) if it cuts off messages that this replica knows to
   * be committed. `maybeKeep` needs it later, to save those messages. By then metadata may no
   * longer have it: a node that is catching up may already have applied the segment's deletion.
   */
  onSealed(replica: Replica, info: SegmentInfo): void {
    if (!mayReuseOffsets(info) || replica.committedMessageCount <= info.count!) return;
    this.#pending.set(replica.name, { replica, info });
  }

  /**
   * ⛔ Whether this replica has the only copy of a committed tail, so that it must not be deleted
   * yet.
   */
  isPending(logName: string): boolean {
    const replica = this.#pending.get(logName)?.replica;
    return replica !== undefined && !replica.isDeleted && !this.#isTopicDeleted(replica);
  }

  #isTopicDeleted({ partition, segment }: SegmentTarget): boolean {
    return segment < this.#deps.metadata().topicEpochOf(partition);
  }

  /** Retries the copies of committed tails. */
  async keepPending(): Promise<void> {
    for (const [name, { info, replica }] of this.#pending) {
      if (this.isPending(name)) await replica.repair(() => this.maybeKeep(replica, info));
      this.#pending.delete(name);
    }
  }

  /** Whether the log has messages beyond a seal that may lack acknowledged ones. */
  mustKeep(log: Log | undefined, info: SegmentInfo | undefined): info is SegmentInfo {
    return log !== undefined && info !== undefined && mayReuseOffsets(info) &&
      log.endOffset > info.count!;
  }

  /**
   * Copies the replica's records beyond the sealed end to a separate, synced log, if the seal may
   * have cut off acknowledged messages. ⛔ Call it within `Replica.repair`, before the replica's log
   * is truncated or deleted. After a failure or a crash, the next call resumes the copy.
   */
  async maybeKeep(replica: Replica, info: SegmentInfo | undefined): Promise<void> {
    info ??= this.#pending.get(replica.name)?.info;
    if (replica.isDeleted || !this.mustKeep(replica.log, info)) return;
    const { crc32c, logger, store } = this.#deps;
    const { baseOffset } = info;
    const firstOffset = baseOffset + info.count!;
    const committedEnd = Math.max(firstOffset, baseOffset + replica.committedMessageCount);
    const { end: length } = await replica.settle();
    const tail = this.#tails.getOrInsert(
      replica.name,
      parseTailLogName(`tail/${firstOffset}/${committedEnd}/${replica.name}`)!,
    );
    const copy = openReplicaLog(store, tail.logName, "each");
    for (let position = info.length! + copy.endPosition; position < length;) {
      const { next, runs } = await readIntact(replica.log, {
        baseOffset,
        crc32c,
        length,
        position,
      });
      for (const run of runs) {
        if (run.position >= position) {
          await copy.append({ bytes: run.bytes, ...countRecords(run.bytes)! });
        }
      }
      position = next;
    }
    await copy.sync();
    this.#pending.delete(replica.name);
    const fields = { ...tail.target, messages: copy.endOffset };
    if (isCommitted(tail)) {
      logger.log(
        "warn",
        "kept acknowledged messages that a seal lacks: run walrus cli damage list",
        fields,
      );
    } else {
      logger.log("info", "kept messages beyond a seal; walrus dump --tails prints them", fields);
    }
  }

  async discard({ logName, target }: KeptTail): Promise<void> {
    const { store } = this.#deps;
    if (store.get(logName) !== undefined) await store.delete(logName);
    this.#tails.delete(logNameOf(target));
  }

  /**
   * Deletes a tail with its segment. ⛔ A committed one waits for an operator, unless its topic is
   * deleted.
   */
  async collectGarbage(): Promise<void> {
    for (const tail of this.#tails.values()) {
      const isObsolete = isCommitted(tail)
        ? this.#isTopicDeleted(tail.target)
        : this.#deps.metadata().isGone(tail.target);
      if (isObsolete) await this.discard(tail);
    }
  }
}
