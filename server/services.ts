/**
 * Wires the components that use a node's log store, Raft and network. It fixes the order in which they start, stop and
 * receive metadata changes. Policy belongs in the components.
 *
 * @module
 */

import type { RaftNode } from "../raft/mod.ts";
import { crc32cByTables } from "../storage/mod.ts";
import { MEMORY_SCRATCH, OncePerTurn } from "../world/mod.ts";
import { type BucketCode, loadBucketCode, openBucket } from "./features/backup/feature.ts";
import {
  createFeatures,
  type Feature,
  type Features,
  type NodeComponents,
} from "./features/mod.ts";
import { membersOf, type Passwords, type RankOf, REQUEST_TIMEOUT_MS } from "./common/mod.ts";
import {
  ClusterBroker,
  IsolationDetector,
  maybeRaiseOffsetsFactor,
  NodeSettings,
  UsableNodes,
} from "./broker/mod.ts";
import {
  AvailabilityAnnouncer,
  ClusterClock,
  FailureDetector,
  findPeers,
  Housekeeping,
  type Identity,
  LaggingNodes,
  LeaderBalancer,
  Liveness,
  LocalCatchUp,
  Membership,
  NodeHealth,
  type NodeSecret,
  Placer,
  RaftLeadership,
  Repair,
  type RollbackDetector,
  Scrub,
  SecretRotation,
  serveAvailability,
  serveDiscovery,
  serveJoin,
  startRaftLogRepair,
  UnavailableNodes,
  Volumes,
} from "./cluster/mod.ts";
import type { DecompressionBudget } from "./records/mod.ts";
import {
  ConsumerHistory,
  DIAGNOSTICS_RPC,
  diagnosticsOf,
  serveStatus,
  settingConflictLogger,
} from "./reports/mod.ts";
import { type Change, Metadata, metadataBytesMax, serveMetadata } from "./metadata/mod.ts";
import { type Endpoints, type RpcServer, serve } from "./rpc/mod.ts";
import {
  CursorSource,
  findEndOffsets,
  RangeCache,
  Routes,
  servePartitions,
  Takeovers,
  WatermarkWatcher,
} from "./partitions/mod.ts";
import {
  AppendMeter,
  DiskSpace,
  Failover,
  Fences,
  LeadershipChecks,
  Leases,
  ProducerBudget,
  recoveryLink,
  ReplicaCalls,
  Replicas,
  type SegmentEvents,
  Segments,
  segmentWith,
  serveReplicas,
  settleUncertain,
} from "./replication/mod.ts";
import type { NodeWorld } from "./types.ts";
import { grantedAclsOf } from "./auth/mod.ts";
import { type MetricRegistry, raftMetrics, storageMetrics } from "./metrics/mod.ts";
import { kafkaSources } from "./protocols/kafka/client/mod.ts";

/** The components that the node creates before its services. */
export interface ServicesDeps extends NodeComponents {
  world: NodeWorld;
  identity: Identity;
  secret: NodeSecret;
  passwords: Passwords;
  isOpen: () => boolean;
  rpcServer: RpcServer;
  urgent: Set<string>;
  rollbackDetector: RollbackDetector;
  registry: MetricRegistry;
  decompression: DecompressionBudget;
  events?: SegmentEvents | undefined;
}

/** Owns the node's replication, cluster management, features and broker. `node.ts` creates, starts and stops it. */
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
  readonly #deps: ServicesDeps;
  readonly metadata: Metadata;
  readonly #secretRotation: SecretRotation;
  readonly #fences: Fences;
  readonly #leases: Leases;
  readonly #failover: Failover;
  readonly #health: NodeHealth;
  readonly #repair: Repair;
  readonly #housekeeping: Housekeeping;
  // Each component runs at its first position in these lists. `...all` covers the features that aren't named.
  readonly #startOrder: readonly Pick<Feature, "start">[];
  readonly #notifyOrder: readonly Pick<Feature, "metadataChanged">[];
  readonly #stopOrder: readonly Pick<Feature, "stop">[];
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
    const { config, jobs, logger, machine, memory, peers, raft, self, store, world } = deps;
    const { id: nodeId, nodeEpoch } = self, { random, crc32c = crc32cByTables } = world;
    const clock = new ClusterClock(world.clock, { othersMs: () => peers.wallClocksMs(), logger });
    const metadata = this.metadata = new Metadata({ ...deps, clock });
    const settings = new NodeSettings(config, metadata);
    const meter = new AppendMeter();
    const cache = new RangeCache(clock, memory.bytesOf("readCache"));
    memory.observe("tailCache", () => store.stats.tailCacheBytes);
    memory.observe("readCache", () => cache.usedBytes);
    const base = {
      ...deps,
      nodeId,
      nodeEpoch,
      clusterId: deps.identity.clusterId!,
      clock,
      random,
      crc32c,
      scratch: world.scratch ?? MEMORY_SCRATCH,
      metadata,
      settings,
      meter,
      cache,
      isLive: (node: number): boolean => liveness.isLive(node),
      isLost: (node: number): boolean => liveness.isLost(node),
      rankOf: (node: number): ReturnType<RankOf> => liveness.rankOf(node),
      isRaftLeader: () => raft.isLeader,
      isDiskFull: (): boolean => availability.isDiskFull,
      measure: async () => {
        const volume = await world.volume?.() ?? null;
        if (volume === null) return null;
        return { ...volume, freeBytes: volume.freeBytes + Math.max(0, store.unusedBytes) };
      },
    };
    // For components that only read the metadata state.
    const readOnly = { ...base, metadata: () => metadata.state };

    // Liveness and placement.
    const unavailableNodes = new UnavailableNodes(clock, deps.timeouts.unusableMs);
    const availability = this.availability = new AvailabilityAnnouncer(base);
    store.onStalled = (resumed) => void availability.announceStalledDisk(resumed);
    const liveness = new Liveness({
      ...readOnly,
      unavailableNodes,
      own: availability,
      impaired: () => this.#health.impaired,
    });
    this.liveness = liveness;
    const detector = this.detector = new FailureDetector({
      ...readOnly,
      onNodeDown: (peer) => {
        logger.log("info", "a majority reports a peer's port as closed; starting failover", {
          peer,
        });
        this.#failover.checkNow();
      },
    });
    const health = this.#health = new NodeHealth({
      ...readOnly,
      onImpaired: () => {
        const { leads } = metadata.state;
        if (liveness.mustYield(nodeId)) this.raftLeadership.yield();
        else if (health.impaired.keys().some((id) => leads.of(id) > 0)) this.#failover.changed();
      },
    });
    const volumes = new Volumes(base);
    const placer = new Placer({ ...readOnly, liveness, volumes });
    const topology = () => placer.topology();
    const availableNodes = () => liveness.availableNodes();
    this.raftLeadership = new RaftLeadership({
      ...base,
      leaderNodes: () => liveness.leaderNodes(),
    });

    // Replication.
    const quorumContactMs = () => raft.quorumContactMs();
    const leases = this.#leases = new Leases({ ...base, quorumContactMs });
    const leadershipChecks = new LeadershipChecks({
      clock,
      isSoleVoter: () => raft.isSoleVoter,
      readIndex: () => raft.readIndex({ timeoutMs: REQUEST_TIMEOUT_MS }),
    });
    const diskSpace = new DiskSpace({ ...base, availability });
    const bucket = bucketCode && openBucket(base, { code: bucketCode, world });
    const { manifests, storedLogs } = bucket?.reads ?? {};
    const calls = new ReplicaCalls({ clock, peers, storedLogs });
    const replicas = new Replicas({
      ...readOnly,
      fences,
      diskSpace,
      storedLogs,
      others: calls,
      copyBytesMax: memory.bytesOf("copies"),
      isEnded: (target) => machine.isPermanentlyEnded(target),
      onFenced: (partition, segment) => segments.fenced(partition, segment),
      onUnrepaired: (target) => salvage.check(target),
      requireSpaceForRewrite: (partition) => compaction.mustHaveCapacity(partition),
      isDeleteDeferred: (name) => backup.isDeleteDeferred(name),
    });
    const producerBudget = new ProducerBudget(clock, memory.bytesOf("producers"));
    memory.observe("producers", () => producerBudget.usedBytes);
    const segments: Segments = this.segments = new Segments({
      ...base,
      producerBudget,
      leases,
      leadershipChecks,
      diskSpace,
      limits: {
        entries: config.maxSegmentEntries,
        textEntries: config.maxTextSegmentEntries,
        bytes: config.maxSegmentBytes,
        metadataBytes: metadataBytesMax(memory.totalBytes),
        messageBytes: config.bounds?.messageBytes,
        producersEveryBytes: config.bounds?.producersEveryBytes,
      },
      link: calls,
      storedLogs,
      manifests,
      salvagedProducers: (target) => salvage.producersOf(target),
      placeNext: (partition, succession) => placer.placeNext(partition, succession),
      isClusterDiskFull: (replicas) => liveness.isClusterDiskFull(replicas),
      sourceOf: (partition) => new CursorSource(routes, partition),
      onReadable: (partition, end, lastStableOffset) => {
        watermarkWatcher.onNewData(partition, end, lastStableOffset);
        queues.leader.onNewData(partition);
      },
      onSealing: (partition) => queues.leader.handOver(partition),
    }, { replicas, fences, jobs });
    const link = recoveryLink(base, { others: calls, own: replicas });
    const placeMany = new OncePerTurn(clock, () => placer.placeMany());
    const failover = this.#failover = new Failover({
      ...base,
      backedUpEnd: (open) => backup.forSalvage?.open(open).end(),
      link,
      placeNext: (partition) => placeMany.value(partition),
      mustYield: (node) => node !== nodeId && liveness.mustYield(node),
      failoverMsLeft: (node) => Math.min(detector.msUntilDown(node), liveness.usableMsLeft(node)),
    });

    // Request routing.
    const routes: Routes = new Routes({
      ...base,
      segments,
      joinTransaction: (join) => transactions.calls.transactionAdmin.join(join),
    });
    const watermarkWatcher = new WatermarkWatcher(routes);
    const takeovers = new Takeovers({
      ...base,
      watermarkWatcher,
      isLeaving: (id) => !liveness.isLive(id) || unavailableNodes.has(machine.state.nodes.get(id)!),
    });

    // Cluster management.
    const balanceAfterMs = settings.get("balanceAfterMs");
    // Repair uses `isLive`, not `availableNodes`. A stopping node accepts no new replicas, but may be the only source.
    const repair = this.#repair = new Repair({
      ...base,
      link,
      topology,
      absentMs: (node) => liveness.absentMs(node),
      moves: {
        availableNodes,
        moveBytesPerSecond: (node) => settings.get("moveBytesPerSecond", node),
        everyMs: config.monitorCheckMs,
        bounds: { afterMs: balanceAfterMs, ...config.bounds?.rebalance },
      },
      hasBucket: bucket !== undefined,
    });
    const scrub = new Scrub({
      ...base,
      bytesPerSecond: config.scrubBytesPerSecond === "auto"
        ? undefined
        : config.scrubBytesPerSecond,
      isSoleReplica: (target) => segmentWith(machine.state, target)?.replicas.length === 1,
      onCorruption: (target) => segments.damaged(target),
      onReadError: (log, options) => health.disk.readFailed(log, options),
    });
    const membership = this.membership = new Membership({
      ...base,
      silentMs: (node) => liveness.silentMs(node),
      findPeers: () => findPeers(peers, membersOf(config)),
    });
    const usableNodes = new UsableNodes(base);
    const offsets = () => this.features.groups.calls.committedOffsets;
    const catchUp = new LocalCatchUp({
      ...base,
      offsets,
      isUsable: (node) => usableNodes.has(node),
      replicas: segments.replicas,
      registered: () => membership.registered(),
      findEndOffsets: (partitions) => findEndOffsets(routes, partitions),
    });
    const laggingNodes = new LaggingNodes({
      ...base,
      offsets,
      segments,
      local: catchUp,
      onLagging: (node, partition) => segments.leaderSegment(partition)?.probeIfIdle(node),
    });
    const secretRotation = this.#secretRotation = new SecretRotation(base);
    const housekeeping = this.#housekeeping = new Housekeeping({
      ...base,
      segments,
      liveness,
      placer,
      volumes,
      clock: world.clock,
      everyMs: config.monitorCheckMs,
      balancer: new LeaderBalancer({ ...readOnly, liveness, topology, afterMs: balanceAfterMs }),
      replicateOffsets: () =>
        maybeRaiseOffsetsFactor(metadata, {
          nodeId: config.nodeId,
          replicationFactor: settings.internalReplicationFactor,
        }),
      expireOffsets: async () => {
        for (const feature of all) await feature.expire?.();
      },
    });

    // Features and the broker.
    const isolation = new IsolationDetector(base);
    const context = {
      ...base,
      liveness,
      placer,
      segments,
      link,
      routes,
      watermarkWatcher,
      takeovers,
      isolation,
      isUsable: (node: number) => usableNodes.has(node),
      grantedAclsOf: (user: string) => grantedAclsOf(metadata.state, user),
      broker: () => this.broker,
    };
    this.features = createFeatures(context, {
      bucket,
      openSource: kafkaSources(world),
      startCleaner: world.startCleaner,
    });
    const { features } = this,
      { backup, compaction, groups, queues, salvage, transactions } = features;
    const all: readonly Feature[] = Object.values(features);
    deps.registry.register(
      { metrics: [...raftMetrics(raft), ...storageMetrics(store, world.volume)] },
      meter,
      segments,
      producerBudget,
      routes.zones,
      watermarkWatcher,
      repair,
      scrub,
      ...all,
    );
    const diagnostics = () => diagnosticsOf({ ...base, describeProcess: world.describeProcess });
    const history = new ConsumerHistory({
      ...context,
      reports: () => this.broker.groupReports(),
      rebalances: groups.calls.groups.rebalances,
      queues: queues.calls.queues,
    });
    this.broker = new ClusterBroker({
      ...context,
      catchUp,
      laggingNodes,
      history,
      diagnostics,
      features,
      leadershipChecks,
      secretRotation,
      node: {
        ...readOnly,
        segments,
        topology,
        backend: world.disk.backend,
        startedMs: clock.nowMs(),
        rebalance: () => repair.rebalance,
        laggingNodes: () => laggingNodes.report,
        bucket: backup.report,
        compaction: compaction.report,
        damage: salvage.report,
        mirrors: features.mirror.report,
        impaired: () => health.confirmed,
        hasRecentReadError: () => health.disk.hasRecentReadError,
        queues: queues.report,
      },
    });

    const answered = (node: number) => routes.forwarded.drained(node);
    this.endpoints = [
      serveMetadata(base),
      serveJoin({ raft, metadata, peers, cluster: base }),
      serveDiscovery(peers),
      serveAvailability({ metadata, unavailableNodes, answered }),
      secretRotation.endpoints,
      detector.endpoints,
      ...health.endpoints,
      volumes.endpoints,
      laggingNodes.endpoints,
      serveReplicas(segments, clock),
      ...servePartitions(routes, watermarkWatcher),
      deps.storageQuotas.endpoints,
      history.endpoints,
      serveStatus(() => this.broker.status()),
      serve(DIAGNOSTICS_RPC, { report: diagnostics }),
      ...all.flatMap((feature) => feature.endpoints),
    ];
    this.#startOrder = [
      { start: () => startRaftLogRepair(raft, { jobs, checkIntervalMs: config.monitorCheckMs }) },
      leases,
      segments,
      failover,
      health,
      repair,
      backup,
      scrub,
      ...all,
      membership,
      secretRotation,
      housekeeping,
      history,
      catchUp,
      laggingNodes,
    ];
    this.#notifyOrder = [
      leases,
      { metadataChanged: (change) => this.#notifySegments(change) },
      compaction,
      transactions,
      { metadataChanged: () => takeovers.changed() },
      queues,
      { metadataChanged: (change) => this.#notifyCluster(change) },
      laggingNodes,
      { metadataChanged: settingConflictLogger(base) },
      ...all,
    ];
    this.#stopOrder = [
      catchUp,
      laggingNodes,
      history,
      jobs,
      deps.storageQuotas,
      availability,
      housekeeping,
      transactions,
      groups,
      this.broker.imports,
      deps.rollbackDetector,
      membership,
      secretRotation,
      repair,
      backup,
      scrub,
      compaction,
      failover,
      detector,
      health,
      ...all,
      { stop: () => watermarkWatcher.close() },
      cache,
      segments,
      metadata,
      leases,
    ];
  }

  start(): void {
    const listeners = new Set(this.#notifyOrder);
    this.#deps.machine.subscribe((change) => {
      for (const listener of listeners) listener.metadataChanged?.(change);
      if (change === null || change.kind === "node") this.#deps.rollbackDetector.nodesChanged();
    });
    for (const component of new Set(this.#startOrder)) component.start?.();
    this.#startReplicas();
  }

  stop(): void {
    this.#isStopped = true;
    for (const component of new Set(this.#stopOrder)) component.stop?.();
  }

  #notifySegments(change: Change | null): void {
    if (change === null) {
      // A snapshot doesn't list what was removed, so check everything.
      this.segments.metadataChanged();
      this.segments.replicas.segmentsRemoved(null);
    } else if (change.kind === "partition") {
      this.segments.partitionChanged(change.partition, change.segment);
    } else if (change.kind === "gone") {
      this.segments.replicas.segmentsRemoved(change.partition);
    } else if (change.kind === "node" || change.kind === "reassignment") {
      this.#housekeeping.checkSegments();
    }
  }

  #notifyCluster(change: Change | null): void {
    this.#failover.changed();
    this.#repair.changed(change);
    const isNodeChange = change === null || change.kind === "node";
    if (isNodeChange || change.kind === "secret") this.#secretRotation.changed();
    if (!isNodeChange) return;
    this.membership.nodesChanged();
    this.#health.nodesChanged();
  }

  /** Handles a change of the Raft status. */
  raftChanged(): void {
    this.#leases.check();
    this.membership.raftChanged();
    const { role } = this.#deps.raft.status;
    if (role === this.#raftRole) return;
    this.#raftRole = role;
    // Deferred, because this is a callback from Raft, which must not be re-entered.
    if (role === "leader") {
      this.#deps.world.clock.soon(() => this.#isStopped || this.detector.onElected());
    }
    this.#failover.changed();
    this.#repair.changed(null);
    this.#secretRotation.changed();
  }

  /**
   * Starts to serve replicas and to send the rollback counter. It first determines which local replicas may have lost
   * acknowledged writes, for example in a power loss ("uncertain" replicas).
   *
   * ⛔ This must wait until the cluster has registered this node epoch as the latest of its data directory, and Raft has
   * accepted the node as a follower with an intact log. Otherwise a rolled-back node would vouch for lost records.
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
