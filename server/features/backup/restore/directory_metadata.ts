/**
 * Rebuilds the cluster's metadata from what is left of the survivors' Raft logs
 * (docs/internals/restore.md).
 *
 * @module
 */

import { RAFT_LOG_NAME, RaftLogRemains } from "../../../../raft/mod.ts";
import { RecordReader, type StoreRemains, UNNAMED_LOG_PREFIX } from "../../../../storage/mod.ts";
import type { Identity } from "../../../cluster/membership/identity.ts";
import { EXACT_ACLS_FORMAT, INTERNAL_REPLICATION_FACTOR_MIN } from "../../../common/mod.ts";
import {
  type Command,
  type CommandOf,
  decodeCommand,
  decodeSnapshot,
  isInternal,
  MetadataState,
  parsePartitionName,
  upgradeAcls,
} from "../../../metadata/mod.ts";
import { parseSegmentLogName } from "../../../replication/segment/mod.ts";
import { offsetsTopicSettingsOf } from "../../groups/offsets/mod.ts";

/**
 * Number of queue ids to skip if Raft entries are lost. Those entries may have created queues, and
 * a new queue with the same id would inherit their acknowledgements.
 */
const SKIPPED_QUEUE_IDS = 100_000;
/** ⛔ The default retention must not delete from a topic whose own settings are lost. */
const UNLIMITED_RETENTION = {
  "retention.ms": "-1",
  "retention.bytes": "-1",
  "retention.messages": "-1",
};

/** The data directory of a surviving node. */
export interface Survivor {
  /** Its name in messages. */
  readonly path: string;
  readonly store: StoreRemains;
  /** `null` if it is lost. */
  readonly identity: Identity | null;
}

/** What is left of one Raft log. */
export interface RaftRemains extends Pick<RaftLogRemains, "entries" | "snapshot"> {
  readonly isEndLost: boolean;
}

/** The last readable entry of a Raft log. */
interface RaftLogEnd extends Pick<RaftRemains, "isEndLost"> {
  readonly term: number;
  readonly index: number;
}

/** The newest metadata of the survivors. */
export interface DirectoryMetadata {
  /** With the end of each Raft log. The newest comes first. */
  readonly survivors: readonly (Survivor & RaftLogEnd)[];
  readonly state: MetadataState;
  /** Whether the node may have stored commands that are now unreadable. */
  readonly isDamaged: boolean;
  /** The topics that are known only from the names of their logs. */
  readonly guessedTopics: readonly string[];
  /**
   * The topics whose metadata is unreadable. Nothing tells a stale directory's deleted segments
   * from current ones.
   */
  readonly unmergeableTopics: ReadonlySet<string>;
}

/**
 * Rebuilds metadata by applying every readable command of the newest Raft log. ⛔ That includes the
 * commands beyond the stored commit index. The stored index lags, so the lost nodes may have
 * committed them. Applying one that wasn't committed is safe, because no client was told that it
 * failed.
 */
export async function readDirectoryMetadata(
  survivors: readonly Survivor[],
): Promise<DirectoryMetadata> {
  const ranked = await Array.fromAsync(survivors, async (survivor) => {
    const raft = await findRaftLog(survivor.store);
    const { index = 0, term = 0 } = raft.entries.at(-1) ?? raft.snapshot ?? {};
    return {
      ...survivor,
      index,
      term,
      raft,
      isEndLost: raft.isEndLost,
      isDamaged: hasGapIn(raft) || raft.isEndLost || survivor.store.isJournalDamaged,
    };
  });
  // ⛔ Raft's election restriction (§5.4.1): the first log has each committed entry that any other
  // has.
  ranked.sort((a, b) =>
    b.term - a.term || b.index - a.index || Number(a.isDamaged) - Number(b.isDamaged) ||
    a.identity!.nodeId - b.identity!.nodeId || (a.path < b.path ? -1 : 1)
  );
  const newest = ranked[0]!;
  const { hasGap, state, trims } = replayRemains(
    ranked.map(({ raft }) => raft).reduce(fillGaps),
    newest.identity,
  );
  state.queues.lastId += SKIPPED_QUEUE_IDS;
  // ⛔ A gap may hide the deletion of a topic whose logs a stale directory still has.
  const isIncomplete = hasGap || newest.isEndLost;
  const logNames = (isIncomplete ? [newest] : ranked).flatMap((
    { store },
  ) => [...store.logs.keys()]);
  const added = addUnknownPartitions(state, logNames);
  // The state machine ignores a trim in a segment whose creation is lost.
  for (const { firstOffset, firstSegment, partition: name } of trims) {
    const partition = state.partitions.get(name);
    if (partition === undefined || firstSegment < partition.topicEpoch) continue;
    partition.deleteRecordsOffset = Math.max(partition.deleteRecordsOffset, firstOffset);
  }
  return {
    state,
    guessedTopics: added.filter((topic) => !isInternal(topic)),
    unmergeableTopics: new Set(isIncomplete ? added : []),
    survivors: ranked.map(({ raft: _, ...survivor }) => survivor),
    // Any log that has lost its end may have been the newest.
    isDamaged: hasGap || ranked.some(({ raft, store }) => raft.isEndLost || store.isJournalDamaged),
  };
}

/**
 * Takes missing entries from another log. Two logs are equal up to any entry that they share (Raft
 * §5.3).
 */
export function fillGaps(log: RaftRemains, other: RaftRemains): RaftRemains {
  if (!hasGapIn(log)) return log;
  const own = new Map(log.entries.map((entry) => [entry.index, entry]));
  const shared = [...other.snapshot ? [other.snapshot] : [], ...other.entries].findLast((
    { index, term },
  ) => own.get(index)?.term === term);
  if (shared === undefined) return log;
  for (const entry of other.entries) if (entry.index <= shared.index) own.set(entry.index, entry);
  const { snapshot } = (other.snapshot?.index ?? 0) > (log.snapshot?.index ?? 0) ? other : log;
  const entries = [...own.values()].filter(({ index }) => index > (snapshot?.index ?? 0));
  return { ...log, snapshot, entries: entries.sort((a, b) => a.index - b.index) };
}

function hasGapIn({ entries, snapshot }: RaftRemains): boolean {
  return (entries.at(-1)?.index ?? 0) > (snapshot?.index ?? 0) + entries.length;
}

async function findRaftLog(store: StoreRemains): Promise<RaftRemains> {
  const raft = await readRaftLog(store);
  if (!raft.isEndLost && !hasGapIn(raft)) return raft;
  await store.searchCopiesOf(RAFT_LOG_NAME);
  return await readRaftLog(store);
}

/** Applies the entries to the snapshot. `trims` are those that follow a gap. */
export function replayRemains(
  { entries, snapshot }: Pick<RaftLogRemains, "entries" | "snapshot">,
  identity: Pick<Identity, "format"> | null,
): { hasGap: boolean; state: MetadataState; trims: CommandOf<"trimPartition">[] } {
  const state = snapshot === null ? new MetadataState() : decodeSnapshot(snapshot.data);
  const trims: CommandOf<"trimPartition">[] = [];
  let format = snapshot === null ? 1 : state.format;
  state.format = format;
  // ⛔ After a lost finalization, a revocation of `all` must still match. No ACL becomes public.
  const advanceTo = (seen: number) => {
    if (format < EXACT_ACLS_FORMAT && seen >= EXACT_ACLS_FORMAT) upgradeAcls(state, []);
    format = Math.max(format, seen);
  };
  let hasGap = false;
  for (const [count, { data, index, kind }] of entries.entries()) {
    if (!hasGap && index !== (snapshot?.index ?? 0) + count + 1) {
      hasGap = true;
      state.queues.lastId += SKIPPED_QUEUE_IDS;
    }
    if (kind !== "command") continue;
    const command = decodeCommand(data);
    advanceTo(data[0]!);
    // ⛔ The gap may hide why a finalization was rejected. Later revocations would miss the
    // converted ACLs.
    const isDoubtful = hasGap && command.kind === "raiseFormat";
    if (isDoubtful && hasOlderAclChange(entries.slice(count), command.format)) continue;
    // ⛔ The lost Raft entries may have finalized an upgrade, so assume the highest metadata format
    // that any command has shown. Finalizing converts the ACLs, and must not happen twice: the
    // second time would make the rights that were since granted to `*` public.
    if (hasGap) state.format = format;
    state.apply(hasGap ? afterGap(command) : command, []);
    // After a gap, a registration may pass for the first one, which would finalize an upgrade.
    if (!hasGap || command.kind === "raiseFormat") format = Math.max(format, state.format);
    if (hasGap && command.kind === "trimPartition") trims.push(command);
  }
  advanceTo(identity?.format ?? 1);
  state.format = format;
  return { hasGap, state, trims };
}

/** Whether ACLs change in a metadata version below `format`. */
function hasOlderAclChange(entries: RaftLogRemains["entries"], format: number): boolean {
  return entries.some(({ data, kind }) =>
    kind === "command" && data[0]! < format && decodeCommand(data).kind === "alterAcls"
  );
}

/**
 * Adapts a command that follows lost Raft entries. A queue that is created there gets another id
 * than it had, so its stored state isn't found. It starts at the first message, because starting at
 * the end would skip its pending messages.
 */
function afterGap(command: Command): Command {
  return command.kind === "createQueue" ? { ...command, fromMs: command.fromMs ?? 0 } : command;
}

async function readRaftLog({ logs }: StoreRemains): Promise<RaftRemains> {
  const names = logs.has(RAFT_LOG_NAME)
    ? [RAFT_LOG_NAME]
    : logs.keys().filter((name) => name.startsWith(UNNAMED_LOG_PREFIX));
  for (const name of names) {
    const log = logs.get(name)!;
    const raft = new RaftLogRemains();
    let next = 0;
    for await (const part of log.parts()) {
      if ("corrupt" in part) continue;
      const reader = new RecordReader(part.bytes);
      for (
        let { position } = part;
        reader.next() && !reader.isBatch && !reader.isControl;
        position++
      ) {
        if (position < next) continue;
        raft.add(reader.payload());
        next = position + 1;
      }
    }
    const { entries, isInvalid, snapshot } = raft;
    if ((isInvalid && name !== RAFT_LOG_NAME) || (snapshot === null && entries.length === 0)) {
      continue;
    }
    return {
      entries,
      snapshot,
      isEndLost: isInvalid || next < log.end.position || raft.lacksCommitted,
    };
  }
  return { entries: [], snapshot: null, isEndLost: true };
}

/**
 * Adds the partitions that have logs, but are neither in metadata nor known to be deleted. Returns
 * the new topics.
 */
function addUnknownPartitions(state: MetadataState, logNames: readonly string[]): string[] {
  const counts = new Map<string, number>();
  for (const target of logNames.map(parseSegmentLogName)) {
    if (target === null || state.partitions.has(target.partition) || state.isGone(target)) continue;
    const { index, topic } = parsePartitionName(target.partition);
    counts.set(topic, Math.max(counts.get(topic) ?? 0, index + 1));
  }
  const guessed = [...counts.keys()].filter((topic) => !state.topics.has(topic));
  for (const [topic, count] of counts) {
    const known = state.topics.get(topic);
    const from = known?.partitions.length ?? 0;
    const partitions = Array.from({ length: count - from }, () => ({ leader: 1, replicas: [1] }));
    const command: Command = known
      ? { kind: "addPartitions", topic, topicEpoch: known.topicEpoch, from, partitions, addedMs: 0 }
      : {
        kind: "createTopic",
        topic,
        partitions,
        replicationFactor: INTERNAL_REPLICATION_FACTOR_MIN,
        durability: null,
        firstSegment: state.firstSegmentOf(topic),
        settings: isInternal(topic)
          ? offsetsTopicSettingsOf({ maxSegmentBytes: Infinity })
          : UNLIMITED_RETENTION,
        owner: "",
      };
    state.apply(command, []);
  }
  return guessed;
}
