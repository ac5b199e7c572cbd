/**
 * A node's metrics in the format of Prometheus (table: spec/OPERATIONS.md).
 *
 * Only the node that leads a topic reports it, and only the coordinator reports groups, so sums over all nodes are right.
 *
 * @module
 */

import type { Clock, Scheduler } from "../world/mod.ts";
import process from "node:process";
import {
  type BackgroundJobReport,
  isTopicName,
  type NodeMetrics,
  type QueueRow,
  splitPartition,
  type WaitingPartition,
} from "../client/mod.ts";
import type { NodeReport, PartitionRow } from "../server/common/report_types.ts";
import { type MetricsText, SharedReports } from "../server/mod.ts";
import { behindMsMaxOf } from "../server/reports/backup_problems.ts";
import { volumeOf } from "./data_directory.ts";

const TYPE = "text/plain; version=0.0.4; charset=utf-8";

type Sample = [value: number, labels?: Readonly<Record<string, string | number>>];
/** Names of counters end with `_total`. Without a sample, a metric is left out. */
type Metric = [name: string, help: string, samples: number | boolean | Iterable<Sample>];

/** Name after `walrus_`, help text, and the number's path in the answer to `METRICS`. */
const NODE_NUMBERS: readonly [name: string, help: string, path: string][] = [
  ["raft_term", "Current term of the metadata's Raft group.", "current_term"],
  ["raft_last_index", "Metadata commands in the node's Raft log.", "last_log_index"],
  ["raft_applied_index", "Metadata commands that the node has applied.", "last_applied"],
  ["segments_led", "Open segments that the node leads.", "segments_led"],
  ["segments_held", "Replicas of segments on the node's disk.", "segments_held"],
  [
    "segments_sharing_zone",
    "Segments of the cluster that are in too few zones.",
    "placement.sharing_zone",
  ],
  [
    "segments_sharing_machine",
    "Segments of the cluster that are on too few machines.",
    "placement.sharing_machine",
  ],
  ["leases", "Open segments that the node may append to now.", "leases"],
  [
    "appended_entries_total",
    "Entries committed in segments that the node leads.",
    "appends.entries",
  ],
  ["appended_bytes_total", "Bytes committed in segments that the node leads.", "appends.bytes"],
  [
    "appended_batches_total",
    "Batches committed in segments that the node leads.",
    "appends.batches",
  ],
  ["repairs_running", "Replicas of the whole cluster that are being copied.", "repair.running"],
  ["repairs_copied_total", "Replicas that were copied.", "repair.copied"],
  ["repairs_dropped_total", "Replicas that were dropped.", "repair.dropped"],
  ["repairs_failed_total", "Copies that failed. They are retried.", "repair.failed"],
  ["moves_running", "Sealed segments that are moving to another node.", "rebalance.running"],
  ["moves_total", "Sealed segments that were moved.", "rebalance.moved"],
  ["moved_bytes_total", "Bytes that were copied for moves.", "rebalance.moved_bytes"],
  [
    "imbalance_ratio",
    "1 minus the emptiest node's load over the fullest's.",
    "rebalance.imbalance",
  ],
  ["scrub_bytes_total", "Bytes that were read to find corrupt data.", "scrub.bytes"],
  ["scrub_rotten_total", "Replicas in which corrupt data was found.", "scrub.rotten"],
  [
    "scrub_rotten_own_total",
    "Logs of the node itself in which corrupt data was found.",
    "scrub.rotten_own",
  ],
  ["metadata_segments", "Segments of the cluster, folded ones included.", "counters.segments"],
  [
    "metadata_entries",
    "Their entries in metadata. A folded range is one.",
    "counters.metadata_entries",
  ],
  ["compactions_total", "Runs of compaction that came to their end.", "compaction.runs"],
  ["compactions_failed_total", "Runs that were given up. They are retried.", "compaction.failed"],
  ["compaction_read_bytes_total", "Bytes that compaction has read.", "compaction.read_bytes"],
  [
    "compaction_removed_bytes_total",
    "Bytes by which compaction has shortened partitions.",
    "compaction.removed_bytes",
  ],
  [
    "compaction_dirty_bytes",
    "Bytes of sealed segments that wait for compaction, in partitions that the node leads.",
    "compaction.dirty_bytes",
  ],
  [
    "compaction_waiting_partitions",
    "Partitions that can't be compacted now, up to 20. `walrus cli check` says why.",
    "compaction.waiting.length",
  ],
  [
    "released_segments",
    "Segments of the cluster that only the bucket has.",
    "old_data.released_segments",
  ],
  ["released_bytes", "Payload bytes in these segments.", "old_data.released_bytes"],
  [
    "consumer_same_zone_bytes_total",
    "Bytes of records sent to Kafka consumers whose client.rack is this node's zone.",
    "zone_reads.same_zone_bytes",
  ],
  [
    "consumer_cross_zone_bytes_total",
    "Bytes of records sent to Kafka consumers with another client.rack.",
    "zone_reads.cross_zone_bytes",
  ],
  [
    "forwarded_cross_zone_bytes_total",
    "Bytes of records that this node has read from nodes in other zones, for any reader.",
    "zone_reads.forwarded_bytes",
  ],
  [
    "wrong_passwords_total",
    "Wrong passwords that clients and nodes have sent.",
    "wrong_passwords",
  ],
  [
    "storage_throttled_calls_total",
    "Calls that have waited or failed because their user had stored more than its quota.",
    "quotas.throttled_calls",
  ],
  [
    "evicted_transactional_ids_total",
    "Idle transactional ids that were evicted because their owner's share was full.",
    "quotas.evicted_transactional_ids",
  ],
  [
    "producer_tables_dropped_total",
    "Idle producer tables that were dropped because their memory share was full.",
    "producers.dropped_tables",
  ],
  ["request_bugs_total", "Requests that failed because of a bug in the node.", "request_bugs"],
  [
    "unreadable_messages_total",
    "Messages that text clients didn't get, because their batch can't be unpacked.",
    "unreadable_messages",
  ],
  ["storage_records_total", "Records written to the node's disk.", "storage.records"],
  [
    "storage_payload_bytes_total",
    "Payload bytes written to the node's disk.",
    "storage.payloadBytes",
  ],
  ["storage_commits_total", "Commit cycles of the node's storage.", "storage.commits"],
  ["storage_syncs_total", "Syncs of the node's disk.", "storage.syncs"],
  ["storage_file_bytes", "Size of the node's data files.", "storage.fileBytes"],
  ["storage_unused_bytes", "Free space inside the node's data files.", "storage.unusedBytes"],
  ["storage_cold_logs", "Sealed replicas that checkpoints leave out.", "storage.coldLogs"],
  ["storage_checkpoint_bytes", "Size of the newest checkpoint.", "storage.checkpointBytes"],
  ["storage_pending_bytes", "Bytes that wait to be written.", "storage.pendingBytes"],
];

/** Name after `walrus_`, help text, and the path of each quantile, whose value is in milliseconds. */
const LATENCIES: readonly [name: string, help: string, quantiles: Record<string, string>][] = [
  ["commit_latency_seconds", "Time to commit a batch on a majority, for the last thousand.", {
    0.5: "appends.commit_latency_ms.p50",
    0.99: "appends.commit_latency_ms.p99",
    0.999: "appends.commit_latency_ms.p999",
  }],
  ["storage_commit_latency_seconds", "Time to write and sync on this node, for the last commits.", {
    0.5: "storage.commitLatencyMsP50",
    0.99: "storage.commitLatencyMsP99",
  }],
];

/** What the text is made from. */
export interface NodeReports {
  metrics: NodeMetrics;
  nodes: readonly NodeReport[];
  partitions: readonly PartitionRow[];
  /** The file system that the data is on; `null` if the system doesn't tell. */
  volume: { sizeBytes: number; freeBytes: number } | null;
  /** When the TLS certificate expires, milliseconds since 1970; `null` without TLS. */
  certificateEndMs: number | null;
}

/**
 * Returns the function that makes the text. With many topics it is long, so scrapers that ask at the same time share one.
 *
 * @param options `certificateEndMs`: see {@link NodeReports}.
 */
export function metricsTextOf(
  dataDir: string,
  { certificateEndMs, clock }: { certificateEndMs: () => number | null; clock: Clock },
): MetricsText {
  const texts = new SharedReports(clock);
  return async (reports) => {
    const text = await texts.ask(reports, async () => {
      const metrics = await reports.metrics();
      const nodes = await reports.nodes();
      const partitions = await reports.topics();
      const volume = await volumeOf(dataDir);
      return await expositionOf({
        metrics,
        nodes,
        partitions,
        volume,
        certificateEndMs: certificateEndMs(),
      }, clock.turns);
    });
    return { text, type: TYPE };
  };
}

/** Makes the text, in several turns: with 10,000 topics there are 100,000 samples. */
export async function expositionOf(source: NodeReports, turns: Scheduler): Promise<string> {
  const lines: string[] = [];
  for (const [name, help, given] of metricsOf(source)) {
    const samples: Iterable<Sample> = typeof given === "object" ? given : [[Number(given)]];
    let isFirst = true;
    for (const [value, labels = {}] of samples) {
      if (isFirst) {
        const type = "quantile" in labels
          ? "summary"
          : name.endsWith("_total")
          ? "counter"
          : "gauge";
        lines.push(`# HELP ${name} ${help}`, `# TYPE ${name} ${type}`);
      }
      isFirst = false;
      // JSON escapes what has to be escaped here: quotes, backslashes and line feeds.
      const pairs = Object.entries(labels).map(([label, text]) =>
        `${label}=${JSON.stringify(`${text}`)}`
      );
      lines.push(`${name}${pairs.length === 0 ? "" : `{${pairs}}`} ${value}`);
      if (turns.isTimeUp) await turns.next("request");
    }
  }
  return `${lines.join("\n")}\n`;
}

function* metricsOf(source: NodeReports): Iterable<Metric> {
  const { certificateEndMs, metrics, nodes, volume } = source;
  const { client_connections: connections = {}, version = "", backend = "", durability = "" } =
    metrics;
  const lags = Object.entries(metrics["replication_lag"] as Record<string, number>);
  const { system, user } = process.cpuUsage();
  yield ["walrus_info", "Version, disk backend and durability, as labels.", [
    [1, { version, backend, durability }],
  ]];
  // Standard names, which dashboards for any program know.
  yield ["process_resident_memory_bytes", "Memory of the process.", Deno.memoryUsage().rss];
  yield ["process_cpu_seconds_total", "Processor time of the process.", (user + system) / 1e6];
  yield [
    "walrus_raft_has_leader",
    "Whether the node knows the leader of the metadata.",
    metrics.current_leader !== null,
  ];
  yield [
    "walrus_raft_is_leader",
    "Whether the node leads the metadata. One node does.",
    isMetadataLeader(metrics),
  ];
  yield [
    "walrus_disk_full",
    "Whether the node's disk was full lately.",
    metrics.disk_full === true,
  ];
  yield [
    "walrus_storage_failed",
    "Whether the node's storage has failed, until a restart.",
    Boolean(metrics.storage_failure),
  ];
  if (volume !== null) {
    const { freeBytes, sizeBytes } = volume;
    yield ["walrus_volume_size_bytes", "Size of the file system with the node's data.", sizeBytes];
    yield ["walrus_volume_free_bytes", "Room that is left there for the node.", freeBytes];
  }
  if (certificateEndMs !== null) {
    const help = "When the certificate expires, since 1970.";
    yield ["walrus_tls_certificate_end_seconds", help, certificateEndMs / 1000];
  }
  for (const [name, help, path] of NODE_NUMBERS) {
    yield [`walrus_${name}`, help, numberAt(metrics, path)];
  }
  for (const [name, help, quantiles] of LATENCIES) {
    yield [
      `walrus_${name}`,
      help,
      Object.entries(quantiles).map(([quantile, path]) => [
        numberAt(metrics, path) / 1000,
        { quantile },
      ]),
    ];
  }
  yield [
    "walrus_client_connections",
    "Open client connections. Those that have sent nothing yet are unknown.",
    Object.entries(connections).map(([protocol, count]) => [count, { protocol }]),
  ];
  yield [
    "walrus_replication_lag_records",
    "Records that another node still lacks, in the segment of this node where it lacks most.",
    lags.map(([node, records]) => [records, { node }]),
  ];
  yield [
    "walrus_node_live",
    "Whether this node can reach another one.",
    nodes.filter(({ id }) => id !== metrics.id).map((
      { id, isLive },
    ) => [isLive ? 1 : 0, { node: id }]),
  ];
  yield* limitMetrics(metrics);
  yield* memoryMetrics(metrics);
  yield* jobMetrics(metrics);
  yield* bucketMetrics(metrics);
  yield* groupMetrics(metrics);
  yield* queueMetrics(metrics);
  yield* transactionMetrics(metrics);
  yield* topicMetrics(source);
}

function* limitMetrics({ limits }: NodeMetrics): Iterable<Metric> {
  if (limits === undefined) return;
  const of = (key: "used" | "max") =>
    Object.entries(limits).map(([limit, use]): Sample => [use[key], { limit }]);
  yield ["walrus_limit_used", "Use of a limit, in its own unit. See SIZING.md.", of("used")];
  yield ["walrus_limit_max", "Size of that limit.", of("max")];
}

function* memoryMetrics({ memory }: NodeMetrics): Iterable<Metric> {
  if (memory === undefined) return;
  const of = (key: "limit_bytes" | "used_bytes" | "waiting") =>
    memory.shares.flatMap((share): Sample[] =>
      share[key] === null ? [] : [[share[key], { share: share.name }]]
    );
  yield [
    "walrus_memory_budget_bytes",
    "Memory budget of the node (--memory).",
    memory.budget_bytes,
  ];
  yield ["walrus_memory_share_limit_bytes", "Size of a share of the budget.", of("limit_bytes")];
  yield ["walrus_memory_share_used_bytes", "Used part of a share.", of("used_bytes")];
  yield ["walrus_memory_share_waiting", "Requests that wait for a share.", of("waiting")];
}

/** Each node reports its own jobs. The label is `name`, because Prometheus reserves `job`. */
function* jobMetrics({ background_jobs: jobs = [] }: NodeMetrics): Iterable<Metric> {
  const of = (valueOf: (job: BackgroundJobReport) => number) =>
    jobs.map((job): Sample => [valueOf(job), { name: job.name }]);
  yield [
    "walrus_background_job_failing",
    "Whether the job fails persistently or is stalled. `walrus cli check` says why.",
    of((job) => Number(job.state !== "ok")),
  ];
  yield [
    "walrus_background_job_failures_total",
    "Failed attempts, including transient failures.",
    of((job) => job.failures),
  ];
  yield [
    "walrus_background_job_last_success_seconds",
    "Time of the last success, since 1970. 0: none since the node's start.",
    of((job) => (job.last_success_ms ?? 0) / 1000),
  ];
  yield [
    "walrus_background_job_last_error_seconds",
    "Time of the last error, since 1970. 0: none since the node's start.",
    of((job) => (job.last_error_ms ?? 0) / 1000),
  ];
}

/** Each node with a bucket reports these. */
function* bucketMetrics({ bucket }: NodeMetrics): Iterable<Metric> {
  if (!bucket) return;
  const all: readonly Metric[] = [
    [
      "behind_seconds",
      "The bucket has all that was acknowledged so long ago.",
      bucket.behind_ms / 1000,
    ],
    ["behind_max_seconds", "From when on the backup is late.", behindMsMaxOf(bucket) / 1000],
    [
      "unverified_seconds",
      "Time since the last verification of the backup that found no damage.",
      bucket.unverified_ms / 1000,
    ],
    ["damaged", "Whether the newest restore point is known to be damaged.", bucket.damage !== null],
    ["conflict", "Whether another cluster with this id has stopped the backup.", bucket.is_copy],
    ["pending_bytes", "What the round in progress still has to upload.", bucket.pending_bytes],
    ["usable", "Whether the node's last probe has worked.", bucket.problem === null],
    ["unseen_nodes", "Nodes whose probes the node doesn't find there.", bucket.unseen_nodes.length],
    [
      "missing_objects",
      "Lost or archived objects that no disk has, up to 10.",
      bucket.missing.length,
    ],
    [
      "silent_partitions",
      "Partitions that the backup leaves behind, up to 10.",
      bucket.silent.length,
    ],
    ["calls_total", "Calls to the bucket. A large object takes several requests.", bucket.calls],
    ["failed_calls_total", "Calls that failed. They are retried.", bucket.failed_calls],
    ["uploaded_bytes_total", "Bytes sent to the bucket.", bucket.uploaded_bytes],
    ["downloaded_bytes_total", "Bytes read from the bucket.", bucket.downloaded_bytes],
  ];
  for (const [name, help, value] of all) yield [`walrus_bucket_${name}`, help, value];
}

/** The coordinator of groups reports these. */
function* groupMetrics({ groups }: NodeMetrics): Iterable<Metric> {
  if (!groups) return;
  const { lags } = groups;
  yield ["walrus_groups", "Consumer groups, with or without members.", groups.groups];
  yield [
    "walrus_group_lag_messages",
    "Messages of a topic that a group has not consumed. Of many groups those that lag most.",
    lags.map(({ group, lag, topic }) => [lag, { group, topic }]),
  ];
  const members = new Map(lags.map(({ group, members }) => [group, members]));
  yield [
    "walrus_group_members",
    "Members of these groups.",
    [...members].map(([group, count]) => [count, { group }]),
  ];
}

/** Each node reports the partitions that it leads. */
function* queueMetrics({ queues }: NodeMetrics): Iterable<Metric> {
  if (!queues) return;
  const of = (value: (row: QueueRow) => number) =>
    queues.led.map((row): Sample => [value(row), { queue: row.queue, topic: row.topic }]);
  yield [
    "walrus_queue_waiting_messages",
    "Messages that a worker could get now.",
    of((row) => row.waiting),
  ];
  yield ["walrus_queue_taken_messages", "Messages that workers have.", of((row) => row.taken)];
  yield [
    "walrus_queue_delayed_messages",
    "Messages that wait for their time.",
    of((row) => row.delayed),
  ];
  yield ["walrus_queue_workers", "Workers that have messages.", of((row) => row.workers)];
  yield [
    "walrus_queue_retried_attempts",
    "Attempts that have failed and were repeated. The sum over all nodes only grows.",
    of((row) => row.retried),
  ];
  yield [
    "walrus_queue_dead_messages",
    "Dead messages that were not sent back.",
    of((row) => row.dead_letters),
  ];
  yield [
    "walrus_queue_oldest_seconds",
    "Age of the first waiting message.",
    of((row) => row.oldest_ms / 1000),
  ];
  yield [
    "walrus_queue_stuck",
    "Whether it is full, can't write dead letters, or its delayed messages are in danger.",
    of((row) => Number(row.is_full || row.problem !== null)),
  ];
  yield [
    "walrus_queue_lost_messages_total",
    "Messages that were deleted before a queue had finished them.",
    queues.lost,
  ];
}

/** The same. */
function* transactionMetrics({ open_transactions: open = [] }: NodeMetrics): Iterable<Metric> {
  const labelsOf = ({ partition: name }: WaitingPartition) => {
    const { partition, topic } = splitPartition(name)!;
    return { topic, partition: partition ?? 0 };
  };
  yield [
    "walrus_transaction_open_seconds",
    "Age of a partition's oldest open transaction. Of many partitions those with the oldest.",
    open.map((each) => [each.open_ms / 1000, labelsOf(each)]),
  ];
  yield [
    "walrus_transaction_held_messages",
    "Messages of these partitions that readers of committed messages can't have yet.",
    open.map((each) => [each.held_messages, labelsOf(each)]),
  ];
}

function* topicMetrics({ metrics, partitions: all }: NodeReports): Iterable<Metric> {
  // The label `partition` is only there if a topic has several.
  const several = new Set(all.flatMap(({ partition, topic }) => partition > 0 ? [topic] : []));
  const labelsOf = ({ partition, topic }: PartitionRow) =>
    several.has(topic) ? { topic, partition } : { topic };
  const led = all.filter(({ next_offset }) => next_offset !== null);
  // Clients can't read internal topics.
  const read = led.filter(({ topic }) => isTopicName(topic));
  // The leader of the metadata reports these: a topic with problems may have no leader.
  const known = isMetadataLeader(metrics) ? all : [];
  const each = (
    name: string,
    help: string,
    rows: readonly PartitionRow[],
    valueOf: (row: PartitionRow) => number,
  ): Metric => [
    `walrus_topic_${name}`,
    help,
    rows.values().map((row) => [valueOf(row), labelsOf(row)]),
  ];
  yield each(
    "first_offset",
    "Offset of the first entry that is left.",
    led,
    (row) => row.first_offset,
  );
  yield each(
    "next_offset",
    "Offset of the next entry to be appended.",
    led,
    (row) => row.next_offset!,
  );
  yield each(
    "unread_entries",
    "Entries that GET has not returned yet.",
    read,
    (row) => row.next_offset! - Math.max(row.cursor_offset!, row.first_offset),
  );
  yield each("segments", "Segments, the open one included.", known, (row) => row.segments);
  yield each("sealed_bytes", "Payload bytes in sealed segments.", known, (row) => row.sealed_bytes);
  yield each(
    "under_replicated_segments",
    "Segments with too few replicas.",
    known,
    (row) => row.under_replicated_segments,
  );
  yield each(
    "lossy_segments",
    "Segments that may have lost acknowledged entries.",
    known,
    (row) => row.lossy_segments,
  );
  yield each(
    "recovering",
    "Whether the topic accepts no entries until its open segment is recovered.",
    known,
    (row) => Number(row.recovering),
  );
}

/** Returns the number at a path, or 0 if it is not known yet. */
function numberAt(metrics: NodeMetrics, path: string): number {
  let value: unknown = metrics;
  for (const key of path.split(".")) value = (value as Record<string, unknown> | undefined)?.[key];
  return typeof value === "number" ? value : 0;
}

function isMetadataLeader({ current_leader: leader, id }: NodeMetrics): boolean {
  return leader === id;
}
