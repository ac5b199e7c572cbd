/**
 * What the coordinator tells other nodes about groups and their members, for reports. It is sent as JSON: a later
 * version may add keys.
 *
 * @module
 */

import type { GroupReport } from "../../common/mod.ts";
import type { DescribedGroup, TopicPartitions } from "./described_group.ts";

/**
 * Members of one group in a report, characters of JSON. ⛔ In UTF-8 they are at most three times as long, which one message
 * to another node holds.
 */
const MEMBERS_CHARS_MAX = 4 * 1024 * 1024;

/** Members that an error names. */
const NAMED_MAX = 5;

/** A group without what any node knows: its positions. Of a very large one, some members may be missing. */
export interface MembersReport extends Pick<GroupReport, "group" | "kind" | "state"> {
  readonly members: readonly MemberReport[];
}

/** One member. */
export interface MemberReport {
  readonly id: string;
  readonly client: string;
  readonly host: string;
  readonly partitions: TopicPartitions;
}

/** Reports one group. */
export function membersReport(
  group: string,
  { kind, members, state }: DescribedGroup,
): MembersReport {
  return {
    group,
    kind,
    state,
    members: members.map(({ clientHost, clientId, id, partitions }) => ({
      id,
      client: clientId,
      host: clientHost,
      partitions,
    })),
  };
}

/** Leaves out members for which one message has no room. `chars`: how long the rest is as JSON. */
export function sentReport(report: MembersReport): { report: MembersReport; chars: number } {
  let chars = JSON.stringify({ ...report, members: [] }).length;
  const members = report.members.filter((member) => {
    const length = JSON.stringify(member).length + 1;
    if (chars + length > MEMBERS_CHARS_MAX) return false;
    chars += length;
    return true;
  });
  return { report: { ...report, members }, chars };
}

/** Says who is in a group, for an error. */
export function membersText({ group, members }: MembersReport): string {
  const named = members.slice(0, NAMED_MAX).map(({ client, host }) => `${client} at ${host}`);
  const more = members.length - named.length;
  if (more > 0) named.push(`${more} more`);
  const count = members.length === 1 ? "a member" : `${members.length} members`;
  return `${group} has ${count}, and only members move it: stop ${named.join(", ")} first`;
}
