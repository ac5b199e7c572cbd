/**
 * The membership reports that the coordinator sends to other nodes. They are encoded as JSON, so
 * later versions may add keys.
 *
 * @module
 */

import type { GroupReport } from "../../common/mod.ts";
import type { DescribedGroup } from "./described_group.ts";
import type { TopicPartitions } from "./embedded_protocol.ts";

/**
 * Maximum size of one group's members in a report, in characters of JSON. The UTF-8 encoding is at
 * most three times as large, which still fits into one RPC.
 */
const MEMBERS_CHARS_MAX = 4 * 1024 * 1024;

/** Maximum number of members listed in an error message. */
const LISTED_MAX = 5;

/**
 * A group's state and members, without committed offsets. The member list of a very large group may
 * be truncated.
 */
export interface MembersReport extends Pick<GroupReport, "assignor" | "group" | "type" | "state"> {
  readonly members: readonly MemberReport[];
}

/** A member in a {@link MembersReport}. */
export interface MemberReport {
  readonly id: string;
  readonly clientId: string;
  readonly host: string;
  readonly partitions: TopicPartitions;
}

/** Converts a group description to a report. */
export function membersReport(
  group: string,
  described: DescribedGroup,
): MembersReport {
  const { kind, members, state } = described;
  return {
    group,
    type: kind,
    state,
    ...kind === "classic" && described.protocol && { assignor: described.protocol },
    members: members.map(({ clientHost, clientId, id, partitions }) => ({
      id,
      clientId,
      host: clientHost,
      partitions,
    })),
  };
}

/**
 * Drops the members that don't fit into one RPC. `chars` is the JSON length of the resulting
 * report.
 */
export function truncateReport(report: MembersReport): { report: MembersReport; chars: number } {
  let chars = JSON.stringify({ ...report, members: [] }).length;
  const members = report.members.filter((member) => {
    const length = JSON.stringify(member).length + 1;
    if (chars + length > MEMBERS_CHARS_MAX) return false;
    chars += length;
    return true;
  });
  return { report: { ...report, members }, chars };
}

/**
 * Returns the error message for an operation that requires an empty group. It lists the active
 * members.
 */
export function notEmptyMessage({ group, members }: MembersReport): string {
  const labels = members.slice(0, LISTED_MAX).map(({ clientId, host }) => `${clientId} at ${host}`);
  const omitted = members.length - labels.length;
  if (omitted > 0) labels.push(`${omitted} more`);
  const count = members.length === 1 ? "1 member" : `${members.length} members`;
  return `group ${group} is not empty (${count}): stop ${labels.join(", ")} first`;
}
