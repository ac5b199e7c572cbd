/**
 * Selects the groups of a report. A cluster may have millions of committed offsets, so no report
 * has all of them.
 *
 * @module
 */

import { type GroupReport, SharedReports } from "../../common/mod.ts";
import type { NodeContext } from "../contract/mod.ts";
import { groupVersionOf, type MembersReport } from "../groups/mod.ts";
import {
  type CommittedOffsets,
  isGroupState,
  OFFSET_BYTES,
  type StoredGroup,
  type StoredOffset,
} from "../groups/offsets/mod.ts";
import { findEndOffsets } from "../../controller/mod.ts";
import type { SampledGroup } from "./group_inspector.ts";
import { groupsReport, reportedPartitions } from "./groups_report.ts";
import { hasTopicEpoch } from "../../metadata/mod.ts";

/** Selects a page of groups, in the order of their names. */
export interface GroupQuery {
  readonly limit: number;
  readonly after?: string | undefined;
  /** Only the groups that have an offset or an assignment in this topic. */
  readonly topic?: string | undefined;
  /** Whether to read the age of the lag. See `GroupInspector.sample`. */
  readonly hasAges?: boolean;
  readonly matches?: (group: string) => boolean;
}

/** The result of a {@link GroupQuery}. A page of large groups may be shorter than its limit. */
export interface GroupReportPage {
  readonly reports: readonly SampledGroup[];
  /** Number of matching groups, on all pages. */
  readonly total: number;
  /** `after` for the next page, or `null` on the last one. */
  readonly next: string | null;
}

/** Dependencies of {@link GroupReports}. */
export interface GroupReportsDeps extends Pick<NodeContext, "clock" | "routes"> {
  readonly committedOffsets: CommittedOffsets;
  readonly members: (group: string | null) => Promise<MembersReport[]>;
  readonly maybeYield: () => Promise<void> | undefined;
}

/**
 * Reports groups for the broker. Reports of several groups are built one at a time, which bounds
 * their memory.
 */
export class GroupReports {
  readonly #deps: GroupReportsDeps;
  readonly #queue: SharedReports;
  readonly #scans: SharedReports;
  /** The visitors that wait for the next scan. */
  readonly #visitors: ((group: StoredGroup) => void)[] = [];

  constructor(deps: GroupReportsDeps) {
    this.#deps = deps;
    this.#queue = new SharedReports(deps.clock);
    this.#scans = new SharedReports(deps.clock);
  }

  /** Reports one group with all partitions of its topics, or nothing if it doesn't exist. */
  async of(group: string): Promise<readonly GroupReport[]> {
    const members = await this.#members(group);
    const { offsets, reports } = await this.#report([group], { members, hasAllPartitions: true });
    return reports.map((each) => ({
      ...each,
      version: groupVersionOf(offsets, this.#deps.routes),
    }));
  }

  /** Reports the groups that have members or have committed most recently. */
  active(): Promise<readonly GroupReport[]> {
    return this.#queue.request("active", async () => {
      const members = await this.#members(null);
      const names = new Set([...members.keys(), ...(await this.#stored()).active]);
      return (await this.#report([...names], { members })).reports;
    });
  }

  async page(query: GroupQuery): Promise<GroupReportPage> {
    const members = await this.#members(null);
    const { limit } = query;
    const { names, total } = await this.#select(query, members);
    const { count, reports } = await this.#queue.request(
      query,
      () => this.#report(names.slice(0, limit), { members }),
    );
    return { reports, total, next: count < names.length ? names[count - 1]! : null };
  }

  /**
   * Returns the first names after the cursor, sorted. There are more than `limit`, unless the page
   * is the last.
   */
  async #select(
    { after = "", limit, matches = () => true, topic }: GroupQuery,
    members: ReadonlyMap<string, MembersReport>,
  ): Promise<{ names: string[]; total: number }> {
    const { routes } = this.#deps;
    const names: string[] = [];
    let total = 0;
    let last: string | undefined;
    const add = (name: string) => {
      total++;
      if (name <= after || (last !== undefined && name > last)) return;
      if (names.push(name) <= 2 * limit) return;
      names.sort().length = limit + 1;
      last = names.at(-1);
    };
    const isAssigned = (report?: MembersReport) =>
      report !== undefined && (topic === undefined ||
        report.members.some(({ partitions }) => partitions.some(([name]) => name === topic)));
    const isStored = ({ partitions }: StoredGroup) =>
      partitions.some((each) => {
        if (isGroupState(each)) return topic === undefined;
        const now = routes.partitionNow(each.name);
        return hasTopicEpoch(now, each.topicEpoch) &&
          (topic === undefined || topic === now?.topic.name);
      });
    for (const [name, report] of members) if (isAssigned(report) && matches(name)) add(name);
    await this.#scan((group) => {
      if (matches(group.id) && !isAssigned(members.get(group.id)) && isStored(group)) add(group.id);
    });
    return { names: names.sort(), total };
  }

  /**
   * Visits all stored groups. Concurrent calls share a scan, so that the retries of impatient
   * clients don't pile up.
   */
  async #scan(visit: (group: StoredGroup) => void): Promise<void> {
    const errors: unknown[] = [];
    this.#visitors.push((group) => {
      try {
        if (errors.length === 0) visit(group);
      } catch (error) {
        errors.push(error); // a revoked login fails only its own request
      }
    });
    await this.#scans.request("scan", async () => {
      const visitors = this.#visitors.splice(0);
      await this.#deps.clock.scheduler.forEach((await this.#stored()).values(), (group) => {
        for (const each of visitors) each(group);
      });
    });
    if (errors.length > 0) throw errors[0];
  }

  /** Reports the first `count` of the groups: as many as fit into memory. */
  async #report(
    names: readonly string[],
    { hasAllPartitions = false, members: loaded }: {
      members: ReadonlyMap<string, MembersReport>;
      hasAllPartitions?: boolean;
    },
  ): Promise<{ reports: GroupReport[]; count: number; offsets: StoredOffset[] }> {
    const { maybeYield, routes } = this.#deps;
    const stored = await this.#stored();
    const offsetsMax = routes.memory.bytesOf("groups") / OFFSET_BYTES;
    const positions: StoredOffset[] = [];
    const members: MembersReport[] = [];
    let count = 0;
    for (; count < names.length && positions.length < offsetsMax; count++) {
      const name = names[count]!;
      const group = stored.peek(name);
      // The offset of a newer copy replaces the row of an older one.
      const offsets = group?.offsets.sort((a, b) =>
        a.partition.topicEpoch - b.partition.topicEpoch
      );
      for (const offset of offsets ?? []) positions.push(offset);
      const report = loaded.get(name) ?? (group && emptyReportOf(group));
      if (report) members.push(report);
      await maybeYield();
    }
    const view = { positions, members, partitionNow: (name: string) => routes.partitionNow(name) };
    const ends = await findEndOffsets(routes, reportedPartitions(view));
    const reports = await groupsReport({ ...view, ends, maybeYield, hasAllPartitions });
    return { reports, count, offsets: positions };
  }

  async #members(group: string | null): Promise<Map<string, MembersReport>> {
    return new Map((await this.#deps.members(group)).map((each) => [each.group, each]));
  }

  async #stored() {
    const { committedOffsets } = this.#deps;
    await committedOffsets.refresh();
    return committedOffsets.table.groups;
  }
}

function emptyReportOf({ id: group, state }: StoredGroup): MembersReport | null {
  return state && { group, type: JSON.parse(state.metadata).kind, state: "empty", members: [] };
}
