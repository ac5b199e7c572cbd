/**
 * Appends records to the offsets topic on the node that owns it. Committed records are applied
 * directly to the local table, which avoids reading them back.
 *
 * ⛔ The latest record for a key wins, and compaction removes the others. So two kinds of stale
 * records must not be appended. One is a transactional offset that a later commit has replaced. The
 * other is the tombstone for an unused offset, if the group has since committed it again. A later
 * commit counts even while its append is in flight.
 *
 * Each record is charged to the storage quota of a user, the append's quota owner. The first record
 * for a key is also charged for the tombstone that will delete it.
 *
 * @module
 */

import type { Clock } from "../../../../world/mod.ts";
import { isRejection, type SegmentOwner } from "../coordination/mod.ts";
import { KeyedMessages } from "../../../records/mod.ts";
import { ENTRY_OVERHEAD_BYTES, type StorageQuotas } from "../../../quotas/mod.ts";
import {
  decodeOffsetRecord,
  encodeChangeKey,
  encodeIdKey,
  encodeOffsetKey,
  encodeOffsetValue,
  type OffsetCommit,
  type OffsetRecord,
  type OffsetRecordKey,
  type TableKey,
} from "./offset_record.ts";
import type { OffsetTable } from "./offset_table.ts";
import type { StoredOffset } from "./stored_group.ts";
import type { LagProbe } from "./lag_probe.ts";
import { assertContained } from "../../contract/mod.ts";

/**
 * Target number of records per append in a bulk operation. An append can hold twice as many
 * maximum-length keys.
 */
export const APPEND_BATCH_MESSAGES = 1000;
/**
 * A redundant commit is still written if the stored one is this old, in milliseconds, so the group
 * doesn't expire.
 */
export const COMMIT_RENEWAL_MS: number = 3600 * 1000;
/** Minimum number of renewals within `offsets.retention.minutes`. */
const RENEWALS_MIN = 16;
/**
 * Maximum number of groups in `#pendingAt`. On overflow, the next commit of every group is written.
 */
const PENDING_GROUPS_MAX = 10_000;
/** The `storedAt` of a key that has no committed offset. */
const NOT_STORED = -1;
/** Record batch overhead per record, in addition to the key and value, in bytes. */
const FRAMING_BYTES = 10;
/**
 * The quota owner of the coordinator's own tombstones. They were charged with the records that they
 * delete.
 */
export const PREPAID = "";

/**
 * The user whose memory quota an offset counts toward, and the user whose storage quota pays for
 * its records.
 */
export interface Accounting {
  /** Empty if unchanged. */
  readonly owner: string;
  readonly quotaOwner: string;
}

/** The dependencies that the writer passes to each append. */
interface AppendDeps {
  readonly storedBefore: (key: OffsetRecordKey, id: string) => number;
  readonly isNew: (entry: OffsetRecord) => boolean;
  readonly storageQuotas: Pick<StorageQuotas, "charge" | "isLimited">;
}

/**
 * Owns the appends in flight to the offsets topic. Both coordinators call it, within
 * `SegmentOwner.serve()`.
 */
export class OffsetWriter {
  readonly #log: SegmentOwner;
  readonly #table: OffsetTable;
  readonly #clock: Pick<Clock, "wallMs">;
  readonly #lagProbe: Pick<LagProbe, "hasLag">;
  readonly #appendDeps: AppendDeps;
  readonly #retentionMs: () => number;
  /** Appends that the log has accepted but that are not applied to the table yet, in log order. */
  #unapplied: OffsetAppend[] = [];
  /** For each group, the log offset at which a transaction last added offsets. */
  readonly #pendingAt: Map<string, number> = new Map();
  /**
   * For groups that aren't in `#pendingAt`, all pending offsets were added before this log offset.
   */
  #pendingBefore = 0;

  constructor(
    log: SegmentOwner,
    { clock, lagProbe, retentionMs, storageQuotas, table }: Pick<AppendDeps, "storageQuotas"> & {
      clock: Pick<Clock, "wallMs">;
      table: OffsetTable;
      lagProbe: Pick<LagProbe, "hasLag">;
      retentionMs: () => number;
    },
  ) {
    this.#retentionMs = retentionMs;
    this.#appendDeps = {
      storedBefore: this.#storedAt,
      isNew: (entry) => !table.has(entry),
      storageQuotas,
    };
    this.#lagProbe = lagProbe;
    this.#clock = clock;
    this.#log = log;
    this.#table = table;
    log.addState({
      load: () => this.#resetPending(table.end),
      release: () => this.#unapplied = [],
    });
  }

  /** Starts an append. Pass the result to {@link append} before the next `await`. */
  begin(quotaOwner: string): OffsetAppend {
    const { baseOffset, index } = this.#log.next;
    return new OffsetAppend(baseOffset + index, { quotaOwner, deps: this.#appendDeps });
  }

  readonly #storedAt = ({ groupId, partition }: OffsetRecordKey, id: string): number =>
    this.#unapplied.findLast(({ stored }) => stored.has(id))?.stored.get(id) ??
      this.#table.offsetOf(partition, groupId)?.storedAt ?? NOT_STORED;

  /** See `SegmentOwner.append()`. */
  async append(append: OffsetAppend): Promise<void> {
    if (append.entries.count === 0) return;
    const before = this.#log.next;
    assertContained(
      append.start === before.baseOffset + before.index,
      "no record is written between the checks of an append and the append",
    );
    const committed = this.#log.append(append.entries);
    const { baseOffset, index, segment } = this.#log.next;
    const unapplied = this.#unapplied;
    const table = this.#table;
    // The log may have rejected the append synchronously.
    if (baseOffset + index === append.end) unapplied.push(append);
    try {
      await committed;
    } catch (error) {
      // An append with an unknown outcome stays in the list, because a later successful append
      // implies its commit.
      if (isRejection(error) && unapplied.includes(append)) {
        unapplied.splice(unapplied.indexOf(append), 1);
      }
      throw error;
    }
    try {
      this.#applyThrough(append, { segment, unapplied });
    } catch (error) {
      // The append is committed, so its request must succeed.
      if (!table.hasFailed) throw error;
    }
    // ⛔ The coordinators read idle state from the table, so they can't continue without these
    // records.
    if (table.end < append.end && unapplied === this.#unapplied) this.#log.release();
  }

  #applyThrough(
    append: OffsetAppend,
    { segment, unapplied }: { segment: number; unapplied: OffsetAppend[] },
  ): void {
    const table = this.#table;
    // The table may be ahead after a refresh, or behind during a reload.
    while (
      unapplied.length > 0 && unapplied[0]!.end <= append.end && unapplied[0]!.start <= table.end
    ) {
      const { end, records, start } = unapplied.shift()!;
      while (table.end < end) {
        table.apply(records[table.end - start]!, table.end, this.#clock.wallMs());
      }
      table.checkedSegment = Math.max(table.checkedSegment, segment);
    }
  }

  /** Whether the log has accepted a record for this key that the table lacks. */
  isInFlight(key: TableKey): boolean {
    return this.#unapplied.some((append) =>
      key.kind === "offset"
        ? append.stored.has(idOf(key))
        : append.records.some((each) => each.kind !== "offset" && each.name === key.name)
    );
  }

  /** Returns the group's records that the log has accepted and the table lacks, in log order. */
  inFlightOf(groupId: string): OffsetCommit[] {
    return this.#unapplied.flatMap(({ records }) =>
      records.flatMap((each) => each.kind === "offset" && each.groupId === groupId ? [each] : [])
    );
  }

  /** Appends commits atomically. */
  appendCommits(
    commits: readonly OffsetCommit[],
    { owner, quotaOwner }: Accounting,
  ): Promise<void> {
    const append = this.begin(quotaOwner);
    for (const commit of commits) {
      this.#maybeDeleteEarlier(append, commit);
      append.commit(commit, owner);
    }
    return this.append(append);
  }

  /**
   * A tombstone also deletes the offsets in replaced copies (MR14). Otherwise they would apply
   * again.
   */
  #maybeDeleteEarlier(append: OffsetAppend, { groupId, offset, partition }: OffsetCommit): void {
    if (offset !== null) return;
    const { groups } = this.#table;
    for (const each of groups.earlierOffsetsIn(groups.get(groupId), partition)) append.delete(each);
  }

  /**
   * Commits offsets atomically. Skips commits that change nothing, which idle consumers send every
   * few seconds.
   *
   * If all commits are skipped, no append proves that this node is still the coordinator. A
   * majority must then confirm it, because a new coordinator may have stored other offsets.
   */
  commit(commits: readonly OffsetCommit[], { owner, quotaOwner }: Accounting): Promise<void> {
    const append = this.begin(quotaOwner);
    const renewalMs = Math.min(COMMIT_RENEWAL_MS, this.#retentionMs() / RENEWALS_MIN);
    for (const commit of commits) {
      this.#maybeDeleteEarlier(append, commit);
      if (!this.#isRedundant(commit, { append, owner, renewalMs })) append.commit(commit, owner);
    }
    const isSkipped = commits.length > 0 && append.entries.count === 0;
    return isSkipped ? this.#log.confirm() : this.append(append);
  }

  /**
   * Records that a transaction adds offsets for the group at `storedAt`. Call it synchronously with
   * that append.
   */
  addPendingOffsets(group: string, storedAt: number): void {
    if (this.#pendingAt.size < PENDING_GROUPS_MAX) this.#pendingAt.set(group, storedAt);
    else this.#resetPending(storedAt + 1);
  }

  #resetPending(before: number): void {
    this.#pendingAt.clear();
    this.#pendingBefore = before;
  }

  /** Whether the commit has no effect, both now and after any open transaction completes. */
  #isRedundant(
    commit: OffsetCommit,
    { append, owner, renewalMs }: { append: OffsetAppend; owner: string; renewalMs: number },
  ): boolean {
    const { groupId, commitMetadata, offset, partition } = commit;
    const table = this.#table;
    const current = table.offsetOf(partition, groupId);
    // A commit without metadata has no timestamp, so it is always written.
    if (current?.offset !== offset || current.commitMetadata === null || commitMetadata === null) {
      return false;
    }
    if (
      current.commitMetadata.isMirrored ||
      current.commitMetadata.isEarliest !== commitMetadata.isEarliest ||
      current.commitMetadata.metadata !== commitMetadata.metadata ||
      current.commitMetadata.leaderEpoch !== commitMetadata.leaderEpoch
    ) {
      return false;
    }
    const ageMs = commitMetadata.committedMs - current.commitMetadata.committedMs;
    if (ageMs < 0 || ageMs >= renewalMs) return false;
    if (owner !== "" && owner !== table.groups.get(groupId)?.owner) return false;
    // Burrow detects a stalled consumer by its unchanged commits.
    if (this.#lagProbe.hasLag(partition.name, offset)) return false;
    // The commit must supersede a pending transactional offset, which requires a later position in
    // the log.
    const pendingAt = this.#pendingAt.get(groupId) ?? this.#pendingBefore - 1;
    if (current.storedAt <= pendingAt) return false;
    // A record that is in flight or not applied to the table yet may change the committed offset.
    const id = idOf(commit);
    const isUpdated = ({ stored }: OffsetAppend) => stored.has(id);
    return table.end >= (this.#unapplied[0] ?? append).start && !isUpdated(append) &&
      !this.#unapplied.some(isUpdated);
  }

  /**
   * Writes tombstones for any number of names, in consecutive appends. Each append first waits
   * until this node is ready to write as the coordinator.
   *
   * @param add Adds the tombstones for one name. If they don't all fit, it returns "again", and is
   * called with the same name for the next append.
   */
  async appendEach(
    names: readonly string[],
    add: (append: OffsetAppend, name: string) => "again" | void,
  ): Promise<void> {
    for (let next = 0; next < names.length;) {
      await this.#log.serve(() => {
        const append = this.begin(PREPAID);
        while (next < names.length && !append.isFull && add(append, names[next]!) !== "again") {
          next++;
        }
        return this.append(append);
      });
    }
  }
}

/** Collects the records of one atomic append. */
export class OffsetAppend {
  readonly entries: KeyedMessages = new KeyedMessages();
  /** The decoded form of each record. */
  readonly records: OffsetRecord[] = [];
  /** The offset of the first record. */
  readonly start: number;
  /** The user whose quota is charged for subsequent records. */
  quotaOwner: string;
  readonly #deps: AppendDeps;
  /** The quota owner of the previous record. Each quota owner is charged for one batch header. */
  #lastQuotaOwner: string | null = null;
  #stored: Map<string, number> | null = null;
  /** Number of records that `#stored` covers. */
  #indexedCount = 0;

  constructor(start: number, { deps, quotaOwner }: { deps: AppendDeps; quotaOwner: string }) {
    this.start = start;
    this.quotaOwner = quotaOwner;
    this.#deps = deps;
  }

  /** The offset of the next record. */
  get end(): number {
    return this.start + this.records.length;
  }

  /** Whether a bulk operation should continue in another append. */
  get isFull(): boolean {
    return this.records.length >= APPEND_BATCH_MESSAGES;
  }

  /**
   * The `storedAt` of each commit, keyed by {@link idOf}. It is built lazily, because plain commits
   * don't need it.
   */
  get stored(): ReadonlyMap<string, number> {
    const stored = this.#stored ??= new Map();
    for (; this.#indexedCount < this.records.length; this.#indexedCount++) {
      const entry = this.records[this.#indexedCount]!;
      if (entry.kind !== "offset") continue;
      const { offset, storedAt = this.start + this.#indexedCount } = entry;
      stored.set(idOf(entry), offset === null ? NOT_STORED : storedAt);
    }
    return stored;
  }

  /** Adds a commit. `owner` is the user whose memory quota the group is charged to. */
  commit({ groupId, commitMetadata, offset, partition }: OffsetCommit, owner: string = ""): void {
    const entry = {
      kind: "offset",
      partition,
      groupId,
      owner,
      offset,
      // The lowest position lets a transaction's pending offset replace a mirrored one.
      storedAt: commitMetadata?.isMirrored ? 0 : undefined,
      commitMetadata,
    } as const;
    this.#add(entry, { key: encodeOffsetKey(entry), value: encodeOffsetValue(entry, owner) });
  }

  /**
   * Adds a stored offset again. It retains its `storedAt`, so that it supersedes no pending
   * transactional offset.
   */
  repeat(stored: StoredOffset, owner: string): void {
    this.#add(
      { ...stored, kind: "offset", owner },
      { key: encodeOffsetKey(stored), value: encodeOffsetValue(stored, owner) },
    );
  }

  /** Adds a transactional offset, unless a later commit has superseded it. */
  commitPending(pending: OffsetRecordKey & { storedAt: number; value: Uint8Array | null }): void {
    if (this.#storedAt(pending) > pending.storedAt) return;
    const key = encodeOffsetKey(pending);
    const { value } = pending;
    this.#add(decodeOffsetRecord({ key, value }), { key, value });
  }

  /**
   * Adds a tombstone for an offset that was found in the table, unless it has been committed again
   * since.
   */
  delete(found: StoredOffset): void {
    if (this.#storedAt(found) === found.storedAt) {
      this.commit({ ...found, offset: null, commitMetadata: null });
    }
  }

  /** Adds the state of a transactional id, or its tombstone if `state` is `null`. */
  saveId(name: string, state: Uint8Array | null): void {
    this.#add({ kind: "id", name, state }, { key: encodeIdKey(name), value: state });
  }

  /** Adds a change to the id's open transaction, or its tombstone if `change` is `null`. */
  saveChange(name: string, { change, index }: { index: number; change: Uint8Array | null }): void {
    this.#add(
      { kind: "change", name, change },
      { key: encodeChangeKey(name, index), value: change },
    );
  }

  /** All records are added here, so that each one is charged to a quota. */
  #add(entry: OffsetRecord, { key, value }: { key: Uint8Array; value: Uint8Array | null }): void {
    const { isNew, storageQuotas } = this.#deps;
    this.entries.addMessage(key, value);
    this.records.push(entry);
    if (!storageQuotas.isLimited(this.quotaOwner)) return;
    const keyCount = value !== null && isNew(entry) ? 2 : 1;
    const headerBytes = this.quotaOwner === this.#lastQuotaOwner ? 0 : ENTRY_OVERHEAD_BYTES;
    const bytes = headerBytes + keyCount * (FRAMING_BYTES + key.length) + (value?.length ?? 0);
    storageQuotas.charge(this.quotaOwner, "state", bytes);
    this.#lastQuotaOwner = this.quotaOwner;
  }

  #storedAt(key: OffsetRecordKey): number {
    const id = idOf(key);
    return this.stored.get(id) ?? this.#deps.storedBefore(key, id);
  }
}

/** Returns a map key. It is unambiguous because partition names contain no spaces. */
function idOf({ groupId, partition }: OffsetRecordKey): string {
  return `${partition.topicEpoch} ${partition.name} ${groupId}`;
}
