/**
 * The features that are built on the controller: consumer groups, transactions, queues, backup,
 * salvage, compaction, mirrors, the reports of lag, and search.
 *
 * Each is a folder. If it has state, its `feature.ts` exports a factory, which declares the members
 * of {@link NodeContext} that it uses, and returns a {@link Feature}. Its `call_table.ts` has the
 * calls that it offers to clients.
 *
 * Uses cluster, controller, replication and metadata.
 *
 * @module
 */

import { BACKUP_CALLS, type BackupCalls } from "./backup/call_table.ts";
import { type BackupFeature, backupFeature, type Bucket } from "./backup/feature.ts";
import { type CompactionFeature, compactionFeature } from "./compaction/feature.ts";
import { TABLE_CALLS, type TableApi, Tables } from "./compaction/key_lookup/mod.ts";
import type { CleanerThread } from "./compaction/mod.ts";
import type { Feature, NodeComponents, NodeContext } from "./contract/mod.ts";
import { type GroupsFeature, groupsFeature } from "./groups/feature.ts";
import { type QueuesFeature, queuesFeature } from "./queues/feature.ts";
import { type TransactionsFeature, transactionsFeature } from "./transactions/feature.ts";
import {
  SALVAGE_CALLS,
  type SalvageCalls,
  type SalvageFeature,
  salvageFeature,
} from "./salvage/mod.ts";
import {
  MIRROR_CALLS,
  type MirrorFeature,
  mirrorFeature,
  type Mirrors,
  type OpenSource,
} from "./mirror/mod.ts";
import { callsIn } from "../calls/mod.ts";
import {
  GROUP_ADMIN_CALLS,
  GROUP_CALLS,
  type GroupAdminCalls,
  type GroupApi,
} from "./groups/mod.ts";
import { QUEUE_CALLS, type QueueApi } from "./queues/mod.ts";
import {
  ONE_SHOT_CALLS,
  type OneShotCalls,
  TRANSACTION_ADMIN_CALLS,
  TRANSACTION_CALLS,
  type TransactionAdminApi,
  type TransactionApi,
} from "./transactions/mod.ts";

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

/** The calls that the features add to the broker. */
export interface FeatureCalls extends GroupAdminCalls, OneShotCalls, BackupCalls, SalvageCalls {
  readonly groups: GroupApi;
  readonly transactions: TransactionApi;
  readonly transactionAdmin: TransactionAdminApi;
  readonly tables: TableApi;
  readonly mirrors: Mirrors;
  readonly queues: QueueApi;
}

/** The rows of the calls that are methods of the broker itself. */
export const FEATURE_CALLS: object = {
  ...GROUP_ADMIN_CALLS,
  ...ONE_SHOT_CALLS,
  ...BACKUP_CALLS,
  ...SALVAGE_CALLS,
};

/** The tables of the nested objects, by field. */
export const FEATURE_PARTS: Readonly<Record<string, object>> = {
  groups: GROUP_CALLS,
  transactions: TRANSACTION_CALLS,
  transactionAdmin: TRANSACTION_ADMIN_CALLS,
  tables: TABLE_CALLS,
  mirrors: MIRROR_CALLS,
  queues: QUEUE_CALLS,
};

/** {@link FeatureCalls}, with the members that only the node itself uses. */
export type OwnFeatureCalls =
  & FeatureCalls
  & Features["groups"]["calls"]
  & Features["transactions"]["calls"]
  & Features["queues"]["calls"];

/** Returns the features' part of the broker. */
export function featureCallsOf(features: Features): OwnFeatureCalls {
  const { backup, groups, keyLookup, mirror, queues, salvage, transactions } = features;
  return {
    ...groups.calls,
    ...callsIn(GROUP_ADMIN_CALLS, groups.calls.admin),
    ...transactions.calls,
    ...queues.calls,
    ...keyLookup.calls,
    ...mirror.calls,
    ...backup.calls,
    ...salvage.calls,
  };
}
