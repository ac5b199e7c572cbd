/**
 * Describes what a restore from data directories keeps, what is lost, and what is unknown.
 *
 * @module
 */

import { type DirectoryPlan, needsLock } from "../../server/features/backup/restore/mod.ts";
import { offsetsText } from "../../server/features/salvage/loss_text.ts";
import { isCompacted, isInternal, logStartOffsetOf } from "../../server/metadata/mod.ts";
import { bytesText, counted } from "../../world/units.ts";
import { LOCK_TEXT } from "./opened_backup.ts";

/**
 * Returns one line per finding. The list is complete, because it is the only record of the loss.
 */
export function describeDirectory(plan: DirectoryPlan): string {
  const sections = {
    SOURCE: sourcesOf(plan),
    DAMAGE: plan.survivors.flatMap(({ path, store: { correctedFrames: { size }, problems } }) =>
      [...problems, ...size > 0 ? [`a flipped bit was corrected in ${counted(size, "frame")}`] : []]
        .map((text) => plan.survivors.length > 1 ? `${path}: ${text}` : text)
    ),
    KEPT: keptOf(plan),
    LOST: lossesOf(plan),
    UNKNOWN: doubtsOf(plan),
  };
  return Object.entries(sections).flatMap(([label, lines]) =>
    [...new Set(lines)].map((line) => `${label.padEnd(8)}${line}\n`)
  ).join("");
}

function sourcesOf({ lastActivitiesMs, survivors }: DirectoryPlan): string[] {
  return survivors.map(({ identity, index, path, term }, at) => {
    const timeMs = lastActivitiesMs[at]!;
    const activity = timeMs > 0 ? `last activity ${new Date(timeMs).toISOString()}` : "no messages";
    const use = at === 0 && survivors.length > 1 ? ". Its metadata is the newest" : "";
    const node = identity?.nodeId ?? "unknown";
    return `${path}: node ${node}, ${activity}, Raft term ${term}, index ${index}${use}`;
  });
}

function keptOf(
  { coordinator, inBucket, partitions, sources, state }: DirectoryPlan,
): string[] {
  const topics = [...state.topics.keys()].filter((name) => !isInternal(name));
  let offsets = 0;
  for (const { endOffset, info } of partitions) {
    offsets += Math.max(0, endOffset - logStartOffsetOf(info));
    for (const hole of sources.get(info.name)!.lost) offsets -= hole.endOffset - hole.firstOffset;
  }
  const counts = {
    topic: topics.length,
    partition: partitions.length,
    offset: offsets,
    group: coordinator.groupCount,
    queue: topics.reduce((sum, name) => sum + state.queues.of(name).size, 0),
    user: state.users.byName.size,
    ACL: state.users.aclCount,
  };
  const lines = [Object.entries(counts).map(([noun, count]) => counted(count, noun)).join(", ")];
  if (inBucket?.size) {
    const size = bytesText(inBucket.keys().reduce((sum, { bytes }) => sum + bytes!, 0));
    lines.push(
      `${size} of these are only in the bucket, and were not verified: start each node with the same --bucket`,
    );
  }
  return lines;
}

function lossesOf(
  { guessedTopics, sources, state, withoutEnd }: DirectoryPlan,
): string[] {
  const lines: string[] = [];
  for (const [name, { hidden, isStateLost, lost }] of sources) {
    const effect = isInternal(name)
      ? ". Groups may resume from older offsets or have none, and deleted groups may return"
      : isCompacted(state.partitions.get(name)!.topic)
      ? ". Keys may have older values, and deleted keys may return"
      : "";
    for (const hole of lost) lines.push(`${name}: ${offsetsText(hole)}${effect}`);
    for (const hole of hidden) {
      lines.push(`${name}: the outcome of transactions at ${offsetsText(hole)}. They stay hidden`);
    }
    if (isStateLost) {
      lines.push(`${name}: some producer, queue or cursor state. Messages may be delivered again`);
    }
  }
  for (const [name, endOffset] of withoutEnd) {
    lines.push(`${name}: any messages from offset ${endOffset} on, which only other nodes had`);
  }
  for (const name of guessedTopics) {
    lines.push(
      `${name}: its settings, queues and empty partitions. It retains all messages until you configure it`,
    );
  }
  return lines;
}

function doubtsOf(
  { isDamaged, logins, sources, state, survivors }: DirectoryPlan,
): string[] {
  const nodeCount = Math.max(state.nodes.size, 1 + (survivors[0]!.identity?.peers.length ?? 0));
  const lines: string[] = [];
  for (const [name, { isEndGuessed }] of sources) {
    if (isEndGuessed) {
      lines.push(
        `${name}: its last offsets. More messages may be lost, and their offsets may be reused`,
      );
    }
  }
  const hasBackup = state.partitions.values().some(({ segments }) =>
    segments.some(({ stored }) => stored !== null)
  );
  if (hasBackup && sources.values().some(({ hidden, lost }) => hidden.length + lost.length > 0)) {
    lines.push(
      "whether the backup has the lost data. This command doesn't read the bucket: compare with walrus restore --bucket <url> --dry-run",
    );
  }
  if (needsLock({ logins, state })) {
    lines.push(
      `which users the cluster had. ${LOCK_TEXT} If it had none, restore with --allow-anonymous`,
    );
  }
  if (nodeCount > 1) {
    lines.push(
      `what the rest of the ${nodeCount} nodes accepted later. Add each surviving disk with another --from-dir. Continue only if a majority is permanently lost, and stop the others`,
    );
  }
  if (nodeCount > 1 || survivors[0]!.store.isJournalDamaged) {
    lines.push(
      "the end of each partition. The last messages and offset commits may be missing, even from a committed transaction. Unacknowledged ones may be present",
    );
  }
  if (nodeCount > 1 || isDamaged) {
    const which = isDamaged ? "some" : "the last";
    lines.push(
      `${which} metadata changes, including deletions. Deleted topics and messages, removed users, ` +
        "old passwords and revoked ACLs may return. Topics, settings, queues and users may be missing. Review them before clients connect",
    );
  }
  return lines;
}
