/**
 * The calls that report the lag of groups and queues, and the transactions that block them.
 *
 * @module
 */

import { type GroupReport, yielderOf } from "../../common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../groups/offsets/mod.ts";
import { type QueueInfo, topicOfPartition } from "../../metadata/mod.ts";
import type { NodeContext } from "../contract/mod.ts";
import type { GroupsFeature } from "../groups/feature.ts";
import { groupVersionOf } from "../groups/mod.ts";
import type { QueuesFeature } from "../queues/feature.ts";
import type { TransactionsFeature } from "../transactions/feature.ts";
import type { QueueName } from "../queues/mod.ts";
import { findNextMessage } from "../../controller/mod.ts";
import {
  offsetHolders,
  type TransactionsReport,
  transactionsReport,
  type TransactionsView,
} from "../transactions/mod.ts";
import type { ConsumerHistory, LagHistory, QueueTrends } from "./consumer_history.ts";
import { GroupInspector, type InspectedGroup } from "./group_inspector.ts";
import { GroupLags } from "./group_lags.ts";
import { type GroupQuery, type GroupReportPage, GroupReports } from "./group_reports.ts";

/** Maximum number of a topic's groups that are searched for members behind a transaction. */
const BLOCKED_GROUPS_MAX = 100;

/** Dependencies of {@link ConsumerReports}. */
export interface ConsumerReportsDeps extends NodeContext {
  features: { groups: GroupsFeature; queues: QueuesFeature; transactions: TransactionsFeature };
  history: ConsumerHistory;
  allStatuses: () => Promise<TransactionsView["statuses"]>;
}

/** Joins what groups, queues and transactions know about their consumers. */
export class ConsumerReports {
  /** Collects the metrics of lag. */
  readonly lags: GroupLags;
  readonly #deps: ConsumerReportsDeps;
  readonly #groupReports: GroupReports;
  readonly #inspector: GroupInspector;

  constructor(deps: ConsumerReportsDeps) {
    this.#deps = deps;
    const { clock, features, routes } = deps;
    const { committedOffsets } = features.groups.calls;
    const transactions = features.transactions.calls.transactionAdmin;
    this.#inspector = new GroupInspector({ ...deps, transactions });
    this.#groupReports = new GroupReports({
      clock,
      routes,
      committedOffsets,
      members: (group) => features.groups.members(group),
      maybeYield: yielderOf(clock),
    });
    this.lags = new GroupLags({
      storedCount: () => committedOffsets.table.groups.size,
      clock,
      isCoordinator: () => routes.segments.leaderSegment(INTERNAL_OFFSETS_TOPIC) !== undefined,
      reports: () => this.groupReports(),
      sample: (reports) => this.#inspector.sample(reports),
      skipped: (group, topic) => features.groups.calls.groups.skipped.countOf(group, topic),
    });
  }

  /**
   * Reports the members, committed offsets and lag of `group`. Default: the groups that are in use.
   */
  groupReports(group?: string): Promise<readonly GroupReport[]> {
    return group === undefined ? this.#groupReports.active() : this.#groupReports.of(group);
  }

  /** Reports one page of all groups. */
  async groupPage(query: GroupQuery): Promise<GroupReportPage> {
    const page = await this.#groupReports.page(query);
    return query.hasAges ? { ...page, reports: await this.#inspector.sample(page.reports) } : page;
  }

  /** Reports a group with the reasons for its lag. Returns `null` if it doesn't exist. */
  async inspectGroup(group: string): Promise<InspectedGroup | null> {
    const [report] = await this.groupReports(group);
    if (report !== undefined) return await this.#inspector.inspect(report);
    // Until its first commit, a group without members exists only in an open transaction.
    const unused = { type: null, state: "empty", members: [], positions: [], topics: [] } as const;
    const version = groupVersionOf([], this.#deps.routes);
    const pending = await this.#inspector.inspect({ ...unused, group, version, lag: 0 });
    return pending.heldBy === undefined ? null : pending;
  }

  /** Returns the sampled lag of groups in the last `spanMs`. Default: one hour. */
  lagHistory(groups: readonly string[], spanMs?: number): Promise<LagHistory> {
    return this.#deps.history.lags(groups, spanMs);
  }

  /** Returns the sampled message counts of a queue in the last hour. */
  queueHistory(name: QueueName): Promise<QueueTrends> {
    return this.#deps.history.queue(name);
  }

  /** Reports the transactions that are open or completing, and the groups that they block. */
  async openTransactions(): Promise<TransactionsReport> {
    const { features, routes } = this.#deps;
    const queues = await features.queues.calls.queues.list();
    const isHeld = ({ isShareGroup, name: queue, topic }: QueueInfo) =>
      !features.queues.calls.queues.settings({ queue, topic }, { isShareGroup }).isUncommitted;
    return await transactionsReport({
      statuses: await this.#deps.allStatuses(),
      calls: this.#deps.features.transactions.calls.transactionAdmin,
      positionsIn: (partition) => this.#committedOffsets(partition),
      hasMessageAt: async (partition, offset) =>
        await findNextMessage(routes, partition, { offset, isUncommitted: false }) !== null,
      queuesOf: (partition) =>
        queues.filter((each) => each.topic === topicOfPartition(partition) && isHeld(each))
          .map(({ name }) => name),
      wallMs: this.#deps.clock.wallMs(),
    });
  }

  /**
   * Reports the open transactions for `check`, if one may be old. Only the coordinator knows those
   * that hold nothing but offsets. It may be unavailable, so this waits long for it only if an old
   * transaction blocks a partition.
   */
  async transactionsToCheck({ isBlocking }: { isBlocking: boolean }): Promise<TransactionsReport> {
    const { clock, features: { transactions: { calls } } } = this.#deps;
    if (!isBlocking && (await offsetHolders(calls.transactionAdmin, clock)).size === 0) return [];
    return await this.openTransactions();
  }

  /** Returns the committed offset of each active group in the partition. */
  async #committedOffsets(partition: string): Promise<Map<string, number>> {
    const found = await this.#deps.routes.mustFindPartition(partition);
    const offsets = new Map(await this.#deps.features.groups.calls.committedOffsets.of(found));
    // A member that has committed nothing yet counts as being at the start.
    const { index, topic: { name: topic } } = found;
    const { reports } = await this.groupPage({ limit: BLOCKED_GROUPS_MAX, topic });
    for (const { group, positions } of reports) {
      const isAssigned = positions.some((each) =>
        each.topic === topic && each.partition === index && each.member !== null
      );
      if (isAssigned) offsets.getOrInsert(group, 0);
    }
    return offsets;
  }
}
