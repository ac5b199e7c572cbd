/**
 * Runs the components that use a node's log store, Raft and network. It fixes the order in which
 * they start, stop and receive metadata changes. `wiring/` creates them. Policy belongs in the
 * components.
 *
 * @module
 */

import type { RaftNode } from "../../raft/mod.ts";
import type { ClusterBroker } from "../broker/mod.ts";
import {
  type AvailabilityAnnouncer,
  type FailureDetector,
  type Liveness,
  type Membership,
  type RaftLeadership,
  serveAvailability,
  serveDiscovery,
  serveJoin,
  startRaftLogRepair,
} from "../cluster/mod.ts";
import { type BucketCode, loadBucketCode } from "../features/backup/feature.ts";
import type { Feature, Features } from "../features/mod.ts";
import { type Change, type Metadata, serveMetadata } from "../metadata/mod.ts";
import { raftMetrics, storageMetrics } from "../metrics/mod.ts";
import { servePartitions } from "../controller/mod.ts";
import { Fences, type Segments, serveReplicas, settleUncertain } from "../replication/mod.ts";
import {
  CLIENTS_RPC,
  DIAGNOSTICS_RPC,
  localClients,
  serveStatus,
  settingConflictLogger,
} from "../reports/mod.ts";
import { type Endpoints, serve } from "../rpc/mod.ts";
import type { ServicesDeps } from "./wiring/base.ts";
import { type Components, wireComponents } from "./wiring/mod.ts";

/**
 * Owns the node's replication, cluster management, features and broker. `node.ts` creates, starts
 * and stops it.
 */
export class Services {
  readonly broker: ClusterBroker;
  readonly features: Features;
  readonly endpoints: readonly Endpoints[];
  readonly membership: Membership;
  readonly segments: Segments;
  readonly liveness: Liveness;
  readonly detector: FailureDetector;
  readonly raftLeadership: RaftLeadership;
  readonly availability: AvailabilityAnnouncer;
  readonly metadata: Metadata;
  readonly #deps: ServicesDeps;
  readonly #fences: Fences;
  readonly #components: Components;
  #isStopped = false;
  #raftRole: RaftNode["status"]["role"] = "follower";

  /** Reads the node's fences, then creates and wires all components. */
  static async make(deps: ServicesDeps): Promise<Services> {
    const fences = await Fences.open(deps.store);
    const { fenced, uncertain } = fences;
    const isCertain = fences.isCertain && !fences.hasUnclearedPowerLoss;
    deps.events?.emit({ kind: "remember", fenced, uncertain, isCertain });
    const bucketCode = deps.world.objectStore && await loadBucketCode(deps.world);
    return new Services(deps, fences, bucketCode);
  }

  private constructor(deps: ServicesDeps, fences: Fences, bucketCode: BucketCode | undefined) {
    this.#deps = deps;
    this.#fences = fences;
    const components = wireComponents(deps, { bucketCode, fences });
    this.#components = components;
    this.availability = components.availability;
    this.broker = components.broker;
    this.detector = components.detector;
    this.features = components.features;
    this.liveness = components.liveness;
    this.membership = components.membership;
    this.raftLeadership = components.raftLeadership;
    this.segments = components.segments;
    this.metadata = components.base.metadata;
    registerMetrics(components);
    this.endpoints = endpointsOf(components);
  }

  start(): void {
    const listeners = notifyOrderOf(this.#components);
    this.#deps.machine.subscribe((change) => {
      for (const listener of listeners) listener.metadataChanged?.(change);
      if (change === null || change.kind === "node") this.#deps.rollbackDetector.nodesChanged();
    });
    for (const component of startOrderOf(this.#components)) component.start?.();
    this.#startReplicas();
  }

  /** Tells the components of the election and the commands that preceded their start. */
  onConverted(): void {
    for (const listener of notifyOrderOf(this.#components)) listener.metadataChanged?.(null);
    this.#deps.rollbackDetector.nodesChanged();
    this.raftChanged();
  }

  stop(): void {
    this.#isStopped = true;
    for (const component of stopOrderOf(this.#components)) component.stop?.();
  }

  /** Handles a change of the Raft status. */
  raftChanged(): void {
    const { failover, leases, repair, secretRotation } = this.#components;
    leases.check();
    this.membership.raftChanged();
    const { role } = this.#deps.raft.status;
    if (role === this.#raftRole) return;
    this.#raftRole = role;
    // Deferred, because this is a callback from Raft, which must not be re-entered.
    if (role === "leader") {
      this.#deps.world.clock.soon(() => this.#isStopped || this.detector.onElected());
    }
    failover.changed();
    repair.changed(null);
    secretRotation.changed();
  }

  /**
   * Starts to serve this node's replicas. It first determines which of them may have lost
   * acknowledged writes, for example in a power loss. It also starts to send peers the counter by
   * which they detect a data directory that was reverted to an old copy.
   *
   * ⛔ Serving must wait until the cluster has registered this start of the node as the latest of
   * its data directory, and Raft has accepted the node's log as intact. Otherwise a node with a
   * reverted directory would report its replicas as complete, although they lack records.
   */
  async #startReplicas(): Promise<void> {
    const { events, logger, machine, rollbackDetector, peers, self, world: { clock } } = this.#deps;
    const fences = this.#fences;
    await settleUncertain({
      nodeId: self.id,
      fences,
      metadata: this.metadata,
      isEnded: (target) => machine.isPermanentlyEnded(target),
      onOutOfSpace: () => this.availability.announceDiskFull(),
      isStopped: () => this.#isStopped,
      clock,
      logger,
    });
    await this.membership.registered();
    if (this.#isStopped) return;
    for (const feature of Object.values<Feature>(this.features)) feature.onRegistered?.();
    events?.emit({ kind: "ready", uncertain: fences.uncertain });
    this.segments.replicas.start();
    this.availability.announceDiskFree();
    this.broker.imports.deleteLeftovers();
    const isRemoved = (incarnation: string) => machine.state.removed.has(incarnation);
    rollbackDetector.start({ clock, jobs: this.#deps.jobs, peers, isRemoved });
    // Segments whose only replica is local could not open before this point.
    this.segments.metadataChanged();
  }
}

function registerMetrics(components: Components): void {
  const { base, features } = components;
  const { flowControl, meter, raft, store, world } = base;
  base.registry.register(
    { metrics: [...raftMetrics(raft), ...storageMetrics(store, world.volume)] },
    meter,
    flowControl,
    components.health,
    components.segments,
    components.producerBudget,
    components.routes.zones,
    components.watermarkWatcher,
    components.repair,
    components.scrub,
    ...Object.values<Feature>(features),
  );
}

/** Returns the RPCs that the node serves to other nodes. */
function endpointsOf(components: Components): Endpoints[] {
  const { base, features } = components;
  const { clock, metadata, peers, raft } = base;
  const answered = (node: number) => components.routes.forwarded.drained(node);
  return [
    serveMetadata(base),
    serveJoin({ clock, raft, metadata, peers, cluster: base }),
    serveDiscovery(peers),
    serveAvailability({ metadata, peers, unavailableNodes: components.unavailableNodes, answered }),
    components.secretRotation.endpoints,
    components.detector.endpoints,
    components.health.endpoints,
    components.volumes.endpoints,
    components.laggingNodes.endpoints,
    serveReplicas(components.segments, clock),
    ...servePartitions(components.routes, components.watermarkWatcher),
    base.storageQuotas.endpoints,
    components.history.endpoints,
    serveStatus(() => components.broker.status()),
    serve(CLIENTS_RPC, { list: (query) => localClients(base, query) }),
    serve(DIAGNOSTICS_RPC, { report: components.diagnostics }),
    ...Object.values<Feature>(features).flatMap((feature) => feature.endpoints),
  ];
}

// Returns the components in the order in which they start. In a `Set`, a duplicate keeps its first
// position, so `...features` adds only the features that aren't listed before it. The two functions
// below work the same way.

function startOrderOf(components: Components): Set<Pick<Feature, "start">> {
  const { base, features } = components;
  const { config, jobs, raft } = base;
  return new Set([
    { start: () => startRaftLogRepair(raft, { jobs, checkIntervalMs: config.monitorCheckMs }) },
    components.leases,
    components.segments,
    components.failover,
    components.health,
    components.repair,
    features.backup,
    components.scrub,
    ...Object.values<Feature>(features),
    components.membership,
    components.secretRotation,
    components.housekeeping,
    components.history,
    components.catchUp,
    components.laggingNodes,
  ]);
}

function stopOrderOf(components: Components): Set<Pick<Feature, "stop">> {
  const { base, features } = components;
  return new Set([
    components.catchUp,
    components.laggingNodes,
    components.history,
    base.jobs,
    base.storageQuotas,
    components.availability,
    components.housekeeping,
    features.transactions,
    features.groups,
    components.broker.imports,
    base.rollbackDetector,
    components.membership,
    components.secretRotation,
    components.repair,
    features.backup,
    components.scrub,
    features.compaction,
    components.failover,
    components.detector,
    components.health,
    ...Object.values<Feature>(features),
    { stop: () => components.watermarkWatcher.close() },
    base.cache,
    components.segments,
    base.metadata,
    components.leases,
  ]);
}

function notifyOrderOf(components: Components): Set<Pick<Feature, "metadataChanged">> {
  const { base, features } = components;
  return new Set<Pick<Feature, "metadataChanged">>([
    components.leases,
    { metadataChanged: (change) => notifySegments(components, change) },
    features.compaction,
    features.transactions,
    { metadataChanged: () => components.takeovers.changed() },
    features.queues,
    { metadataChanged: (change) => notifyCluster(components, change) },
    components.laggingNodes,
    { metadataChanged: settingConflictLogger(base) },
    ...Object.values<Feature>(features),
  ]);
}

function notifySegments({ housekeeping, segments }: Components, change: Change | null): void {
  if (change === null) {
    // A snapshot doesn't list what was removed, so check everything.
    segments.metadataChanged();
    segments.replicas.cleaner.segmentsRemoved(null);
  } else if (change.kind === "partition") {
    segments.partitionChanged(change.partition, change.segment);
  } else if (change.kind === "gone") {
    segments.replicas.cleaner.segmentsRemoved(change.partition);
  } else if (change.kind === "node" || change.kind === "reassignment") {
    housekeeping.checkSegments();
  }
}

function notifyCluster(components: Components, change: Change | null): void {
  const { failover, health, membership, repair, secretRotation } = components;
  failover.changed();
  repair.changed(change);
  const isNodeChange = change === null || change.kind === "node";
  if (isNodeChange || change.kind === "secret") secretRotation.changed();
  if (!isNodeChange) return;
  membership.nodesChanged();
  health.nodesChanged();
}
