/**
 * The metrics of `storage/` and its file system. They are declared here because that library
 * doesn't depend on the registry.
 *
 * @module
 */

import { type LogStore, WRITABLE_LOG_ID_MAX } from "../../storage/mod.ts";
import {
  counter,
  defineLatency,
  defineRowMetrics,
  gauge,
  type Metrics,
  unstable,
} from "./definitions.ts";

/**
 * Declares the metrics of the log store. `volume` measures the file system, and returns `null` if
 * it can't.
 */
export function storageMetrics(
  store: LogStore,
  volume?: () => Promise<{ sizeBytes: number; freeBytes: number } | null>,
): Metrics {
  return [
    defineRowMetrics(
      { rows: () => [store.stats] },
      {
        walrus_storage_failed: gauge(
          "1 if a disk write or fsync has failed. The node rejects writes until it restarts.",
          () => store.failure !== null,
        ),
        walrus_storage_written_records_total: counter("Records written to disk.", (s) => s.records),
        walrus_storage_written_bytes_total: counter(
          "Payload bytes written to disk, as leader and as follower.",
          (s) => s.payloadBytes,
        ),
        walrus_storage_group_commits_total: counter(
          "Number of batched disk writes.",
          (s) => s.commits,
        ),
        walrus_storage_fsyncs_total: counter("Number of fsync calls.", (s) => s.syncs),
        walrus_storage_pending_bytes: gauge("Bytes waiting to be written.", (s) => s.pendingBytes),
        walrus_storage_files: gauge("Number of data files.", (s) => s.files),
        walrus_storage_file_bytes: gauge("Size of the data files.", (s) => s.fileBytes),
        walrus_storage_unused_bytes: gauge(
          "Reusable space in data files.",
          () => store.unusedBytes,
        ),
        walrus_storage_checkpoint_bytes: unstable(gauge(
          "Size of the latest checkpoint of the storage index.",
          (s) => s.checkpointBytes,
        )),
        walrus_storage_cold_replicas: unstable(gauge(
          "Number of sealed segment replicas whose index is stored in a separate file instead of in checkpoints.",
          (s) => s.coldLogs,
        )),
      },
    ),
    defineLatency("walrus_storage_group_commit_duration_seconds", {
      help: "Time to write and fsync one group commit.",
      histogram: () => store.stats.commitLatency,
    }),
    defineRowMetrics({
      rows: async () => [await volume?.()].filter((size) => size !== null && size !== undefined),
    }, {
      walrus_disk_total_bytes: gauge("Size of the data file system.", (v) => v.sizeBytes),
      walrus_disk_free_bytes: gauge("Free space in the data file system.", (v) => v.freeBytes),
    }),
    {
      limit: "log_ids",
      what: "log ids in its data directory",
      advice: "At the limit, the node stores no new segments. Replace it: add a node with an " +
        "empty data directory, then run walrus cli nodes remove",
      severity: "warning",
      max: WRITABLE_LOG_ID_MAX,
      use: () => ({ used: store.stats.nextLogId }),
    },
  ];
}
