/**
 * Rebuilds the cluster's metadata from what is left of one node's Raft log (docs/internals/directory-restore.md).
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

/** Queue ids that are skipped for lost commands. A reused id would inherit the acknowledgements of another queue. */
const SKIPPED_QUEUE_IDS = 100_000;
/** ⛔ The default retention must not delete from a topic whose own settings are lost. */
const UNLIMITED_RETENTION = {
  "retention.ms": "-1",
  "retention.bytes": "-1",
  "retention.messages": "-1",
};

/** The metadata of a data directory. */
export interface DirectoryMetadata {
  readonly state: MetadataState;
  /** Whether the node may have stored commands that are now unreadable. */
  readonly isDamaged: boolean;
  /** The topics that are known only from the names of their logs. */
  readonly guessedTopics: readonly string[];
}

/**
 * Applies every readable command. ⛔ That includes those beyond the stored commit index: it lags, and the lost nodes may
 * have committed them. None of them was reported as failed.
 */
export async function readDirectoryMetadata(
  store: StoreRemains,
  identity: Identity | null,
): Promise<DirectoryMetadata> {
  let raft = await readRaftLog(store);
  const lastIndex = (raft.snapshot?.index ?? 0) + raft.entries.length;
  if (raft.isEndLost || raft.entries.some(({ index }) => index > lastIndex)) {
    await store.searchCopiesOf(RAFT_LOG_NAME);
    raft = await readRaftLog(store);
  }
  const { hasGap, state, trims } = replayRemains(raft, identity);
  state.queues.lastId += SKIPPED_QUEUE_IDS;
  const guessedTopics = addUnknownPartitions(state, store);
  // The state machine ignores a trim in a segment whose creation is lost.
  for (const { firstOffset, firstSegment, partition: name } of trims) {
    const partition = state.partitions.get(name);
    if (partition === undefined || firstSegment < partition.topicEpoch) continue;
    partition.deleteRecordsOffset = Math.max(partition.deleteRecordsOffset, firstOffset);
  }
  return { state, guessedTopics, isDamaged: hasGap || raft.isEndLost || store.isJournalDamaged };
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
    // ⛔ The gap may hide why a finalization was rejected. Later revocations would miss the converted ACLs.
    const isDoubtful = hasGap && command.kind === "raiseFormat";
    if (isDoubtful && hasOlderAclChange(entries.slice(count), command.format)) continue;
    // ⛔ The gap may hide a finalization. A later one must not convert the newer ACLs of `*` to public ones.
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

/** A queue that follows a gap has a new id and no state. It must not start at the end, past its pending messages. */
function afterGap(command: Command): Command {
  return command.kind === "createQueue" ? { ...command, fromMs: command.fromMs ?? 0 } : command;
}

async function readRaftLog({ logs }: StoreRemains) {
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

/** Adds the partitions that have logs, but are neither in metadata nor known to be deleted. Returns the new topics. */
function addUnknownPartitions(state: MetadataState, { logs }: StoreRemains): string[] {
  const counts = new Map<string, number>();
  for (const target of logs.keys().map(parseSegmentLogName)) {
    if (target === null || state.partitions.has(target.partition) || state.isGone(target)) continue;
    const { index, topic } = parsePartitionName(target.partition);
    counts.set(topic, Math.max(counts.get(topic) ?? 0, index + 1));
  }
  const guessed = [...counts.keys()].filter((topic) =>
    !state.topics.has(topic) && !isInternal(topic)
  );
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
