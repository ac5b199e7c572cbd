/**
 * The interface of a running node, for the program that starts it.
 *
 * @module
 */

import type { RaftStatus } from "../../raft/mod.ts";
import type { LogStore } from "../../storage/mod.ts";
import type { Address } from "../../world/mod.ts";
import type { MemoryBudget } from "../common/mod.ts";
import type { Broker } from "../broker/mod.ts";
import type { BackgroundJobs } from "../common/mod.ts";
import type { MetadataState } from "../metadata/mod.ts";
import type { MetricRegistry } from "../metrics/mod.ts";
import type { StorageQuotas } from "../quotas/mod.ts";
import type { Segments } from "../replication/mod.ts";
import type { BucketReport } from "../features/backup/mod.ts";

export type { NodeWorld } from "./wiring/node_world.ts";

/** A running node. */
export interface Node {
  readonly nodeId: number;
  /** The advertised client address, with the actual port number. */
  readonly clientAddress: Address;
  /** The advertised address of each client listener, starting with `clientAddress`. */
  readonly clientAddresses: readonly Address[];
  /** The advertised address for peers. */
  readonly raftAddress: Address;
  /**
   * Resolves when the node has stopped: with `null` after {@link stop}, otherwise with the reason.
   */
  readonly stopped: Promise<Error | null>;
  /**
   * Shuts down gracefully: transfers leadership, syncs, and marks the data directory clean. Further
   * calls return the same promise.
   */
  stop(): Promise<void>;
  /** The node's client operations, without authorization checks. */
  readonly broker: Broker;
  /** The node's background jobs. The host program registers its own jobs here too. */
  readonly jobs: BackgroundJobs;
  /** The node's metrics. The host program registers its process metrics here. */
  readonly metrics: MetricRegistry;
  /** Returns the node's internal state, for tests. The caller must not modify it. */
  inspect(): NodeInspection;
}

/** See {@link Node.inspect}. */
export interface NodeInspection {
  metadata: MetadataState;
  store: LogStore;
  segments: Segments;
  storageQuotas: StorageQuotas;
  memory: MemoryBudget;
  /**
   * The ids of the Raft voters. During a configuration change, it has those of both configurations.
   */
  voters: readonly number[];
  readonly raft: RaftStatus;
  /** `null` if the node has no bucket. */
  readonly backup: BucketReport | null;
}
