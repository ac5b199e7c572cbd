/**
 * The features that are built on partitions: consumer groups, transactions, queues, backup,
 * salvage, compaction and mirrors.
 * Each is a folder whose `feature.ts` exports a factory. It declares which members of
 * {@link NodeContext} it uses, and returns a {@link Feature}.
 *
 * Uses cluster, partitions, replication and metadata.
 *
 * @module
 */

import { type BackupFeature, backupFeature, type Bucket } from "./backup/feature.ts";
import { type CompactionFeature, compactionFeature } from "./compaction/feature.ts";
import { Tables } from "./compaction/key_lookup/mod.ts";
import type { CleanerThread } from "./compaction/mod.ts";
import type { Feature, NodeComponents, NodeContext } from "./contract/mod.ts";
import { type GroupsFeature, groupsFeature } from "./groups/feature.ts";
import { type QueuesFeature, queuesFeature } from "./queues/feature.ts";
import { type TransactionsFeature, transactionsFeature } from "./transactions/feature.ts";
import { type SalvageFeature, salvageFeature } from "./salvage/mod.ts";
import { type MirrorFeature, mirrorFeature, type OpenSource } from "./mirror/mod.ts";

export type { Feature, NodeComponents, NodeContext };

/** The features of a node, by name. */
export type Features = {
  readonly groups: GroupsFeature;
  readonly transactions: TransactionsFeature;
  readonly queues: QueuesFeature;
  readonly backup: BackupFeature;
  readonly salvage: SalvageFeature;
  readonly compaction: CompactionFeature;
  readonly mirror: MirrorFeature;
  readonly keyLookup: Feature<{ readonly tables: Tables }>;
};

/** Creates all features. A feature may depend on those before it. */
export function createFeatures(
  context: NodeContext,
  { bucket, openSource, startCleaner }: {
    openSource: OpenSource;
    bucket: Bucket | undefined;
    startCleaner: (() => CleanerThread) | undefined;
  },
): Features {
  const groups = groupsFeature(context);
  const transactions = transactionsFeature(context, groups);
  const queues = queuesFeature(context);
  const backup = backupFeature(context, bucket);
  const salvage = salvageFeature({
    ...context,
    backup: backup.forSalvage,
    offsetRewriter: groups.rewriter,
    queues: queues.leader,
  });
  const tables = new Tables({ ...context, keyBytesMax: context.config.bounds?.tableBytes });
  const compaction = compactionFeature(context, {
    shadowingTombstones: (partition, before) => tables.shadowingTombstones(partition, before),
    isSalvaging: salvage.isSalvaging,
    queues: queues.leader,
    backup: backup.forCompaction,
    startCleaner,
  });
  const keyLookup = { calls: { tables }, endpoints: [], metrics: [] };
  const mirror = mirrorFeature({ ...context, groups, openSource });
  return { groups, transactions, queues, backup, salvage, compaction, keyLookup, mirror };
}
