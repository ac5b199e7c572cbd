/**
 * The calls that report the state of the cluster, its nodes and its topics.
 *
 * @module
 */

import type { Metrics } from "../metrics/mod.ts";
import type { NodeMetrics, TopicState } from "../../wire/report_types.ts";
import { type PartitionRow, SharedReports, yielderOf } from "../common/mod.ts";
import {
  isInternal,
  openSegmentOf,
  type PartitionInfo,
  type TopicInfo,
  topicVersionOf,
} from "../metadata/mod.ts";
import type { NodeContext } from "../features/mod.ts";
import { underReplication } from "../cluster/repair/mod.ts";
import type { SelectedTopics, TopicDescription } from "./broker_types.ts";
import { selectNames, type TopicSelection } from "./topic_selection.ts";
import {
  type ClientQuery,
  type ClientsReport,
  type ClientTable,
  clusterClients,
  type ClusterOverview,
  type Diagnostics,
  DIAGNOSTICS_RPC,
  nodesReport,
  type NodeStatus,
  nodeStatus,
  overviewReport,
  partitionRows,
  raftReport,
  type ReportDeps,
  reportMetrics,
  stateReport,
  statusesOf,
  visibleMetrics,
  visibleStatus,
} from "../reports/mod.ts";
import { findEndOffsets, TransactionRouter } from "../controller/mod.ts";
import { openSizeOf, parseSegmentLogName } from "../replication/mod.ts";
import type { MetricTable } from "../metrics/mod.ts";
import { type Calls, type CallTable, FREE, onCluster, onTopic } from "../calls/mod.ts";
import { type WaitingPartition, waitingPartitions } from "../features/transactions/mod.ts";
import type { NodeReport } from "../reports/node_report_schema.ts";

const ALL = () => true;

/** Dependencies of {@link ClusterReports}. */
export interface ClusterReportsDeps extends NodeContext {
  node: ReportDeps;
  clients: ClientTable;
  diagnostics: () => Promise<Diagnostics>;
  describe: (topic: TopicInfo) => TopicDescription;
}

/** Builds reports. Concurrent requests for the same report share one result. */
export class ClusterReports {
  readonly #deps: ClusterReportsDeps;
  readonly #reports: SharedReports;
  /** Status reports have a separate queue, because they can block on the queues feature. */
  readonly #statuses: SharedReports;

  constructor(deps: ClusterReportsDeps) {
    this.#deps = deps;
    this.#reports = new SharedReports(deps.clock);
    this.#statuses = new SharedReports(deps.clock);
  }

  /** Declares the metrics that come from reports. */
  ownMetrics(): Metrics {
    return reportMetrics(this.#deps.node, {
      memoryBytes: this.#deps.routes.memory.totalBytes,
      otherNodes: () => this.#otherNodes(),
      partitions: () => this.topics(),
      waiting: () => this.#waitingPartitions(),
    });
  }

  /** Reports the partition's segments. */
  async state(partition: string): Promise<TopicState> {
    const found = await this.#deps.routes.mustFindPartition(partition);
    const { metadata, node, routes } = this.#deps;
    // The key includes the topic epoch, so that a re-created topic never shares the deleted topic's
    // report.
    return this.#reports.request(`state ${partition} ${found.topicEpoch}`, () => {
      const led = routes.segments.leaderSegment(partition);
      return stateReport(found, {
        topicId: routes.topicIds.of(found.topic),
        isUnderReplicated: underReplication(metadata.state, found, node),
        open: led?.number === openSegmentOf(found).number
          ? { count: led.writer.committed.offset, bytes: led.writer.log.payloadBytes }
          : null,
      });
    });
  }

  /**
   * Reports a page of non-internal topics, sorted by name. It fetches the high watermarks from the
   * leaders.
   */
  async selectTopics(selection: TopicSelection): Promise<SelectedTopics> {
    const { metadata: { state }, routes } = this.#deps;
    const own = state.topics.keys().filter((name) => !isInternal(name));
    const { names, ...rest } = selectNames(own, selection);
    const topics = names.map((name) => state.topics.get(name)!);
    const partitions = topics.flatMap(({ partitions }) => partitions.map(({ name }) => name));
    const ends = await findEndOffsets(routes, partitions);
    const view = { ...this.#replicaView, led: ({ name }: PartitionInfo) => ends.get(name) ?? null };
    return {
      ...rest,
      topics: topics.map((topic) => (
        {
          rows: partitionRows([topic], view),
          description: this.#deps.describe(topic),
          version: topicVersionOf(topic, this.#deps.routes.topicIds.of(topic)),
        }
      )),
    };
  }

  /** Reports the partitions of all topics from local metadata. */
  topics(): Promise<readonly PartitionRow[]> {
    const { metadata, routes } = this.#deps;
    return this.#reports.request("topics", () =>
      partitionRows(metadata.state.topics.values(), {
        ...this.#replicaView,
        led: (partition) => {
          const led = routes.segments.leaderSegment(partition.name);
          if (led?.number !== openSegmentOf(partition).number || !led.writer.hasLease) return null;
          return {
            next: led.highWatermark,
            cursor: led.cursorOffset,
            openBytes: Math.max(0, openSizeOf(led).openBytes),
          };
        },
      }));
  }

  /** Returns the payload size of this node's replicas, in bytes by partition. */
  storedBytes(): ReadonlyMap<string, number> {
    const { metadata, node: { store } } = this.#deps;
    const bytes = new Map<string, number>();
    for (const { name, payloadBytes } of store.list()) {
      const { partition } = parseSegmentLogName(name) ?? {};
      if (partition === undefined || !metadata.state.partitions.has(partition)) continue;
      bytes.set(partition, (bytes.get(partition) ?? 0) + payloadBytes);
    }
    return bytes;
  }

  /** Reports the cluster overview. `isVisible` filters the topics. By default all are visible. */
  overview(isVisible: (topic: string) => boolean = ALL): Promise<ClusterOverview> {
    const view = { ...this.#replicaView, isVisible, maybeYield: yielderOf(this.#deps.clock) };
    return this.#reports.request(isVisible, () => overviewReport(this.#deps.metadata.state, view));
  }

  /** Reports all nodes from local metadata. `listener` is as in {@link describeCluster}. */
  nodes(listener: number = 0): Promise<readonly NodeReport[]> {
    const { metadata, node: { isLive, raft } } = this.#deps;
    return this.#reports.request(
      `nodes ${listener}`,
      () => nodesReport(metadata.state, raft.status, { isLive, listener }),
    );
  }

  /** Reports this node's status. */
  status(): Promise<NodeStatus> {
    return this.#statuses.request(
      "",
      () => nodeStatus(this.#deps.node, this.#waitingPartitions()),
    );
  }

  /** Reports the status of this node, and of all others that respond in time. */
  async allStatuses(): Promise<readonly NodeStatus[]> {
    const { node: { isLive }, routes: { peers } } = this.#deps;
    const others = this.#otherNodes().filter((id) => isLive(id));
    const [own, rest] = await Promise.all([this.status(), statusesOf(peers, others)]);
    return [own, ...rest];
  }

  /** Collects this node's metrics. */
  metrics(): Promise<readonly MetricTable[]> {
    return this.#deps.node.registry.collect();
  }

  /** Reports this node's view of Raft, for the text command `METRICS`. */
  raftReport(): Promise<NodeMetrics> {
    const { metadata, node: { raft } } = this.#deps;
    return this.#reports.request("raft", () => raftReport(raft.status, metadata.state));
  }

  /** Collects a node's part of a bug report. */
  diagnostics(node: number): Promise<Diagnostics> {
    const { diagnostics, nodeId, peers } = this.#deps;
    return node === nodeId ? diagnostics() : DIAGNOSTICS_RPC.report.call(peers, node, undefined);
  }

  /** Lists the busiest clients of all nodes. */
  clients(query: ClientQuery): Promise<ClientsReport> {
    return clusterClients(this.#deps, query);
  }

  /** The state of nodes and replicas, as reports need it. */
  get #replicaView() {
    const { metadata, node, node: { isLive, isLost, topology } } = this.#deps;
    const of = (partition: PartitionInfo) => underReplication(metadata.state, partition, node);
    return { isLive, isLost, topology, underReplication: of };
  }

  #otherNodes(): number[] {
    const { metadata, routes: { nodeId } } = this.#deps;
    return [...metadata.state.nodes.keys()].filter((id) => id !== nodeId);
  }

  #waitingPartitions(): WaitingPartition[] {
    return waitingPartitions(new TransactionRouter(this.#deps.routes).oldestOpenLocally());
  }
}

/** The calls of {@link ClusterReports}. */
export type ClusterReportCalls = Omit<Calls<ClusterReports>, "ownMetrics" | "topics">;

const READ = { cost: FREE, isLocalRead: true } as const;

/** The local reads include the reports, so that the console can show a storage failure. */
export const CLUSTER_REPORT_CALLS: CallTable<ClusterReportCalls> = {
  state: { ...READ, needs: onTopic("describe") },
  selectTopics: {
    async run({ acls, api }, { isVisible: matches = ALL, ...selection }) {
      acls.loggedIn();
      const isVisible = (name: string) => matches(name) && acls.canDescribeTopic(name);
      return await api.selectTopics({ ...selection, isVisible });
    },
    cost: FREE,
  },
  storedBytes: {
    run: ({ acls, api }) =>
      new Map([...api.storedBytes()].filter(([name]) => acls.canDescribeTopic(name))),
    cost: FREE,
  },
  overview: {
    ...READ,
    async run({ acls, api }) {
      acls.loggedIn();
      return await api.overview(acls.canDescribeTopic);
    },
  },
  nodes: { ...READ, needs: onCluster("describe") },
  status: {
    ...READ,
    async run({ acls, api }) {
      acls.cluster("describe");
      return visibleStatus(acls, await api.status());
    },
  },
  allStatuses: {
    ...READ,
    async run({ acls, api }) {
      acls.cluster("describe");
      return (await api.allStatuses()).map((status) => visibleStatus(acls, status));
    },
  },
  metrics: {
    ...READ,
    async run({ acls, api }) {
      acls.cluster("describe");
      return visibleMetrics(acls, await api.metrics());
    },
  },
  raftReport: { ...READ, needs: onCluster("describe") },
  // Logs and metrics name the topics, groups and users of all tenants.
  diagnostics: { needs: onCluster("alter"), isLocalRead: true },
  clients: { ...READ, needs: onCluster("alter") },
};
