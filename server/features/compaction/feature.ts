/**
 * Adds log compaction to a node.
 *
 * @module
 */

import { NODE_SETTINGS } from "../../common/mod.ts";
import type { Feature } from "../contract/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../groups/offsets/mod.ts";
import { Cleaner, type CleanerThread } from "./cleaner.ts";
import { type CompactionReport, Compactor, type CompactorDeps } from "./compactor.ts";
import type { CompactionNeeds } from "./context.ts";
import { mustHaveCapacity } from "./new_log.ts";

/** The compaction feature. */
export interface CompactionFeature extends Feature {
  readonly report: () => CompactionReport;
  /** Rejects if the local disk has too little free space to compact the partition. */
  readonly mustHaveCapacity: (partition: string) => Promise<void>;
}

/** Creates two compactors: one for the offsets topic, and one for all other topics. */
export function compactionFeature(
  context: CompactionNeeds,
  { backup, isSalvaging, queues, shadowingTombstones, startCleaner = () => new Cleaner() }:
    & Pick<CompactorDeps, "backup" | "isSalvaging" | "queues" | "shadowingTombstones">
    & { startCleaner: (() => CleanerThread) | undefined },
): CompactionFeature {
  const { metadata, settings } = context;
  const deps = { ...context, isSalvaging, queues, shadowingTombstones, startCleaner };
  const topics = new Compactor({
    ...deps,
    jobName: "compaction",
    partitions: () =>
      metadata.state.partitions.keys().filter((name) => name !== INTERNAL_OFFSETS_TOPIC),
    backup,
    get bytesPerSecond() {
      return settings.get("compactionBytesPerSecond");
    },
  });
  // The offsets topic has its own compactor, because neither a setting nor a bucket outage may
  // block its compaction. The topic would grow, and each new coordinator would take longer to load
  // it.
  const offsets = new Compactor({
    ...deps,
    jobName: "offset-compaction",
    partitions: () => [INTERNAL_OFFSETS_TOPIC],
    backup: null,
    bytesPerSecond: NODE_SETTINGS.compactionBytesPerSecond.default,
  });
  return {
    calls: {},
    endpoints: [],
    metrics: Compactor.metricsOf([topics, offsets]),
    start() {
      topics.start();
      // This compactor starts only when the offsets topic exists, so an idle node has no timer for
      // it.
      offsets.partitionChanged(INTERNAL_OFFSETS_TOPIC);
    },
    metadataChanged(change) {
      if (change?.kind === "gone" && change.partition !== null) {
        for (const each of [topics, offsets]) each.logRemoved(change.partition);
      }
      if (change !== null && change.kind !== "partition") return;
      const partition = change?.partition ?? INTERNAL_OFFSETS_TOPIC;
      (partition === INTERNAL_OFFSETS_TOPIC ? offsets : topics).partitionChanged(partition);
    },
    stop() {
      topics.stop();
      offsets.stop();
    },
    report() {
      const { report } = topics;
      return { ...report, waiting: [...offsets.report.waiting, ...report.waiting] };
    },
    mustHaveCapacity: (partition) => mustHaveCapacity(context, partition),
  };
}
