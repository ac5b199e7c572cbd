/**
 * The parts of a node that use its store, Raft and network: created, started and stopped together.
 *
 * @module
 */

import type { RaftNode } from "../raft/mod.ts";
import { crc32cByTables, type LogStore } from "../storage/mod.ts";
import { type Logger, type ObjectStore, OncePerTurn } from "../world/mod.ts";
import { serveBackup } from "./features/backup/backup_calls.ts";
import {
  type BackgroundJobs,
  GuardedClock,
  membersOf,
  type MemoryBudget,
  NODE_SETTINGS,
  type NodeConfig,
  type Passwords,
  REQUEST_TIMEOUT_MS,
  type RequestBugs,
} from "./common/mod.ts";
import { ClusterClock } from "./cluster/membership/cluster_clock.ts";
import { ClusterBroker, NodeSettings, TopicImports } from "./broker/mod.ts";
import type { Backup, BackupStatus, BucketGuard, Tiers } from "./features/backup/mod.ts";
import {
  Cleaner,
  Compactor,
  type CompactorParts,
  mustHaveSpaceToCompact,
} from "./features/compaction/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "./features/groups/offsets/mod.ts";
import { serveGroups } from "./features/groups/mod.ts";
import type { Identity } from "./cluster/membership/identity.ts";
import type { DecompressionBudget } from "./records/mod.ts";
import { type BucketReport, serveStatus } from "./reports/mod.ts";
import type { RollbackDetector } from "./cluster/rollback_detection/mod.ts";
import {
  findPeers,
  Membership,
  type NodeSecret,
  SecretRotation,
  serveDiscovery,
  serveJoin,
  UnavailableNodes,
} from "./cluster/membership/mod.ts";
import {
  isOffloaded,
  Metadata,
  type MetadataMachine,
  type NodeInfo,
  segmentOf,
  serveMetadata,
} from "./metadata/mod.ts";
import {
  AvailabilityAnnouncer,
  serveAvailability,
} from "./cluster/membership/availability_announcer.ts";
import { type Endpoints, type Peers, PROTOCOL_VERSION, type RpcServer } from "./rpc/mod.ts";
import {
  FailureDetector,
  LeaderBalancer,
  Liveness,
  Placer,
  RaftLeadership,
  Volumes,
} from "./cluster/placement/mod.ts";
import {
  CursorSource,
  RangeCache,
  Routes,
  servePartitions,
  Takeovers,
  WatermarkWatcher,
  ZoneFetch,
} from "./partitions/mod.ts";
import {
  ForwardedTakes,
  LeaderQueues,
  MemberIsolation,
  NodeLists,
  PendingMessageMemory,
  QueueMeter,
  Queues,
  serveQueues,
} from "./features/queues/mod.ts";
import type { StorageQuotas } from "./quotas/mod.ts";
import { serveTransactions } from "./features/transactions/mod.ts";
import { Housekeeping, Repair, Scrub } from "./cluster/repair/mod.ts";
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
  serveReplicas,
  settleUncertain,
} from "./replication/mod.ts";
import type { NodeWorld } from "./types.ts";
import { grantedAclsOf } from "./auth/mod.ts";
import { type MetricRegistry, raftMetrics, storageMetrics } from "./metrics/mod.ts";

/** What the services need. */
export interface ServicesParts {
  config: NodeConfig;
  world: NodeWorld;
  logger: Logger;
  jobs: BackgroundJobs;
  identity: Identity;
  secret: NodeSecret;
  passwords: Passwords;
  rpcServer: RpcServer;
  self: NodeInfo;
  machine: MetadataMachine;
  raft: RaftNode;
  peers: Peers;
  store: LogStore;
  urgent: Set<string>;
  rollbackDetector: RollbackDetector;
  registry: MetricRegistry;
  bugs: RequestBugs;
  unpacking: DecompressionBudget;
  memory: MemoryBudget;
  storageQuotas: StorageQuotas;
  events?: SegmentEvents | undefined;
}

/** One per node. */
export class Services {
  readonly broker: ClusterBroker;
  readonly endpoints: readonly Endpoints[];
  readonly membership: Membership;
  readonly segments: Segments;
  readonly #parts: ServicesParts;
  readonly #metadata: Metadata;
  readonly #secretRotation: SecretRotation;
  readonly #takeovers: Takeovers;
  readonly #cache: RangeCache;
  readonly #watermarkWatcher: WatermarkWatcher;
  readonly #queues: LeaderQueues;
  readonly #fences: Fences;
  readonly #leases: Leases;
  readonly #failover: Failover;
  readonly #repair: Repair;
  readonly #bucketGuard: BucketGuard | undefined;
  readonly #backup: Backup | undefined;
  readonly #tiers: Tiers | undefined;
  readonly #scrub: Scrub;
  readonly #compactor: Compactor;
  readonly #cursorsCompactor: Compactor;
  readonly #housekeeping: Housekeeping;
  #isStopped = false;
  readonly liveness: Liveness;
  readonly detector: FailureDetector;
  readonly raftLeadership: RaftLeadership;
  /** Tells the other nodes whether this one is available. */
  readonly availability: AvailabilityAnnouncer;
  #raftRole: RaftNode["status"]["role"] = "follower";

  /** Reads the node's fences, then creates and wires all parts. */
  static async make(parts: ServicesParts): Promise<Services> {
    const fences = await Fences.open(parts.store);
    const { fenced, uncertain } = fences;
    const isCertain = fences.isCertain && !fences.hasUnclearedPowerLoss;
    parts.events?.emit({ kind: "remember", fenced, uncertain, isCertain });
    const { bucketCode, objectStore } = parts.world;
    const code = objectStore && (bucketCode ?? await import("./features/backup/mod.ts"));
    return new Services(parts, fences, code);
  }

  private constructor(parts: ServicesParts, fences: Fences, bucket: NodeWorld["bucketCode"]) {
    this.#parts = parts;
    this.#fences = fences;
    const { config, events, identity, logger, machine, peers, raft, self, store, world } = parts;
    const { jobs, storageQuotas } = parts, { random } = world;
    const clock = new ClusterClock(world.clock, { othersMs: () => peers.wallsMs(), logger });
    const unavailableNodes = new UnavailableNodes(clock);
    this.availability = new AvailabilityAnnouncer({ ...parts, clock });
    store.onStalled = (resumed) => void this.availability.announceStalledDisk(resumed);
    const metadata = this.#metadata = new Metadata({ machine, raft, peers, clock, storageQuotas });
    const state = () => metadata.state;
    const nodeId = self.id, clusterId = identity.clusterId!;
    const liveness = this.liveness = new Liveness({
      nodeId,
      metadata: state,
      peers,
      raft,
      unavailableNodes,
      clock,
      config,
      own: this.availability,
    });
    const detector = this.detector = new FailureDetector({
      nodeId,
      metadata: state,
      peers,
      raft,
      clock,
      config,
      onNodeDown: (peer) => {
        logger.log("info", "a majority finds a node's port closed: taking over from it", { peer });
        this.#failover.checkNow();
      },
    });
    const measure = async () => {
      const volume = await world.volume?.() ?? null;
      return volume && { ...volume, freeBytes: volume.freeBytes + Math.max(0, store.unusedBytes) };
    };
    const volumes = new Volumes({ nodeId, peers, measure, jobs, logger });
    const placer = new Placer({ metadata: state, liveness, volumes });
    const topology = () => placer.topology();
    this.raftLeadership = new RaftLeadership({
      nodeId,
      raft,
      clock,
      availableNodes: () => liveness.availableNodes(),
    });
    const leases = this.#leases = new Leases({
      clock,
      logger,
      quorumContactMs: () => raft.quorumContactMs(),
      events,
    });
    const leadershipChecks = new LeadershipChecks({
      clock,
      isAlone: () => raft.isAlone,
      readIndex: () => raft.readIndex({ timeoutMs: REQUEST_TIMEOUT_MS }),
    });
    const meter = new AppendMeter();
    const room = new DiskSpace({ store, clock, availability: this.availability, logger });
    const guard = this.#bucketGuard = bucket && new bucket.BucketGuard({
      random,
      store: world.objectStore!,
      clusterId,
      self,
      metadata,
      clock,
      logger,
      isLive: (node) => liveness.isLive(node),
      everyMs: config.bucket!.everyMs,
    });
    const objects = {
      store: guard?.store as ObjectStore,
      crc32c: world.crc32c ?? crc32cByTables,
      sha256: world.sha256,
    };
    const cache = this.#cache = new RangeCache(clock, parts.memory.bytesOf("readCache"));
    parts.memory.observe("readCache", () => cache.usedBytes);
    const { manifests, storedLogs } = bucket?.bucketReadsOf({
      ...objects,
      metadata: state,
      clock,
      cache,
      outcomes: new bucket.FailedReads(jobs),
    }) ?? {};
    const calls = new ReplicaCalls({ clock, peers, storedLogs });
    const freeBytes = async () => (await measure())?.freeBytes ?? Infinity;
    const mustHaveCapacity = async (partition: string) =>
      mustHaveSpaceToCompact(partition, { nodeId, freeBytes: await freeBytes() });
    const replicas = new Replicas({
      random,
      jobs,
      nodeId,
      store,
      fences,
      metadata: state,
      isEnded: (target) => machine.isPermanentlyEnded(target),
      others: calls,
      storedLogs,
      measure,
      copyBytesMax: parts.memory.bytesOf("copies"),
      crc32c: world.crc32c ?? crc32cByTables,
      onFenced: (partition, segment) => this.segments.fenced(partition, segment),
      room,
      mustHaveSpaceForRewrite: mustHaveCapacity,
      isDeleteDeferred: (name) => this.#backup?.isDeleteDeferred(name) ?? false,
      urgent: parts.urgent,
      clock,
      logger,
      events,
    });
    const producerBudget = new ProducerBudget(clock, parts.memory.bytesOf("producers"));
    parts.memory.observe("producers", () => producerBudget.usedBytes);
    const segments: Segments = this.segments = new Segments({
      random,
      producerBudget,
      nodeId,
      nodeEpoch: self.nodeEpoch,
      store,
      leases,
      leadershipChecks,
      metadata,
      clock,
      crc32c: world.crc32c ?? crc32cByTables,
      logger,
      meter,
      room,
      limits: {
        entries: config.maxSegmentEntries,
        textEntries: config.maxTextSegmentEntries,
        bytes: config.maxSegmentBytes,
        messageBytes: config.bounds?.messageBytes,
        producersEveryBytes: config.bounds?.producersEveryBytes,
      },
      link: calls,
      storedLogs,
      manifests,
      placeNext: (partition, leader) => placer.placeNext(partition, leader),
      isClusterDiskFull: (replicas) => liveness.isClusterDiskFull(replicas),
      sourceOf: (partition) => new CursorSource(routes, partition),
      onReadable: (partition, end, lastStableOffset) => {
        watermarkWatcher.grown(partition, end, lastStableOffset);
        led.grown(partition);
      },
      onSealing: (partition) => led.handOver(partition),
      events,
    }, { replicas, fences, jobs });
    const routes: Routes = new Routes({
      random,
      nodeId,
      clusterId,
      metadata,
      segments,
      peers,
      clock,
      unpacking: parts.unpacking,
      memory: parts.memory,
      cache,
      joinTransaction: (join) => this.broker.transactionCalls.join(join),
    });
    const available = new OncePerTurn(clock, () => new Set(liveness.availableNodes()));
    const zoneParts = { routes, isAvailable: (node: number) => available.value.has(node) };
    const watermarkWatcher = this.#watermarkWatcher = new WatermarkWatcher(routes, clock);
    this.#takeovers = new Takeovers({
      clock,
      metadata,
      peers,
      watermarkWatcher,
      isLeaving: (id) => !liveness.isLive(id) || unavailableNodes.has(machine.state.nodes.get(id)!),
    });
    const queueClock = new GuardedClock(clock, { bugs: parts.bugs, part: "queues", random });
    const dates = () => clock.currentWallTimes();
    const queueParts = { clock: queueClock, dates, logger, metadata, routes, random };
    const queueBytes = parts.memory.bytesOf("queues"),
      pendingMessageMemory = new PendingMessageMemory(0.875 * queueBytes);
    parts.memory.observe("queues", () => pendingMessageMemory.usedBytes);
    const isolation = new MemberIsolation({
      clock,
      routes,
      liveNodes: () => [...metadata.state.nodes.keys()].filter((node) => liveness.isLive(node)),
    });
    const led = this.#queues = new LeaderQueues({
      ...queueParts,
      jobs,
      storageQuotas,
      lists: new NodeLists(0.125 * queueBytes, config.bounds?.lists),
      pendingMessageMemory,
      crc32c: world.crc32c ?? crc32cByTables,
      broker: () => this.broker,
      grantedAclsOf: (user) => grantedAclsOf(metadata.state.users, user),
    });
    const forwardedTakes = new ForwardedTakes({
      clock: queueClock,
      routes,
      led,
      topicOf: (id) => metadata.state.queues.byId.get(id)?.topic,
    });
    const link = recoveryLink(self.id, calls, replicas);
    const placeMany = new OncePerTurn(clock, () => placer.placeMany());
    this.#failover = new Failover({
      random,
      metadata,
      link,
      jobs,
      placeNext: (partition) => placeMany.value(partition),
      clock,
      logger,
      events,
      isRaftLeader: () => raft.isLeader,
      failoverMsLeft: (node) => Math.min(detector.look(node), liveness.usableMsLeft(node)),
    });
    const settings = new NodeSettings(config, metadata);
    const balanceAfterMs = settings.get("balanceAfterMs");
    this.#repair = new Repair({
      random,
      jobs,
      nodeId,
      raft,
      metadata,
      link,
      topology,
      absentMs: (node) => liveness.absentMs(node),
      moves: {
        availableNodes: () => liveness.availableNodes(),
        moveBytesPerSecond: (node) => settings.get("moveBytesPerSecond", node),
        everyMs: config.monitorCheckMs,
        bounds: { afterMs: balanceAfterMs, ...config.bounds?.rebalance },
      },
      hasBucket: bucket !== undefined,
      clock,
      logger,
      // Not `availableNodes`: a node that is shutting down gets nothing new, but may hold the only replica to copy
      // from.
      isLive: (node) => liveness.isLive(node),
      isLost: (node) => liveness.isLost(node),
    });
    this.#backup = bucket && new bucket.Backup({
      ...objects,
      nodeId,
      raft,
      peers,
      machine,
      metadata,
      segments,
      clock,
      logger,
      config: config.bucket!,
      bounds: config.bounds?.bucket,
      clusterId,
      nodeEpoch: self.nodeEpoch,
      logs: store,
      meter,
      buildObject: guard!.guarded(
        world.buildObject ??
          bucket.objectBuilderOf({
            ...objects,
            store: world.objectStore!,
            readFile: store.readFile,
            clock,
          }),
      ),
      jobs,
      random,
      recheckBucket: () => guard!.recheck(),
      unseenNodes: () => guard!.health.unseenNodes,
      isLive: (node) => liveness.isLive(node),
      isDiskFull: () => this.availability.isDiskFull,
    });
    this.#tiers = bucket && new bucket.Tiers({
      ...objects,
      clusterId,
      metadata,
      segments,
      clock,
      logger,
      jobs,
      digest: link.digest,
      isLive: (node) => liveness.isLive(node),
      isRaftLeader: () => raft.isLeader,
      bounds: { ...bucket.BUCKET_BOUNDS, ...config.bounds?.bucket },
      sharingProblem: () => guard!.notSharedReason,
      everyMs: config.monitorCheckMs,
    });
    this.#scrub = new Scrub({
      jobs,
      store,
      clock,
      random,
      logger,
      bytesPerSecond: config.scrubBytesPerSecond === -1 ? undefined : config.scrubBytesPerSecond,
      isSealed: (target) => {
        const partition = machine.state.partitions.get(target.partition);
        return (partition && segmentOf(partition, target.segment))?.count !== null;
      },
      onCorruption: () => segments.replicas.repairCorrupt(),
    });
    const compaction: CompactorParts = {
      jobs,
      jobName: "compaction",
      partitions: () => state().partitions.keys().filter((name) => name !== INTERNAL_OFFSETS_TOPIC),
      nodeId,
      metadata,
      store,
      link,
      routes,
      liveness,
      placer,
      clock,
      logger,
      mustHaveCapacity,
      nodeEpoch: self.nodeEpoch,
      random,
      startCleaner: world.startCleaner ?? (() => new Cleaner()),
      segmentBytes: config.maxSegmentBytes,
      everyMs: config.monitorCheckMs,
      get bytesPerSecond() {
        return settings.get("compactionBytesPerSecond");
      },
      keyBytesMax: config.bounds?.keyBytes ?? parts.memory.bytesOf("compaction"),
      queues: led,
      backup: this.#backup
        ? { everyMs: config.bucket!.everyMs, upload: (log) => this.#backup!.uploadNewLog(log) }
        : null,
    };
    this.#compactor = new Compactor(compaction);
    // No setting stops it, and neither does the bucket: each new coordinator would read more.
    this.#cursorsCompactor = new Compactor({
      ...compaction,
      jobName: "offset-compaction",
      partitions: () => [INTERNAL_OFFSETS_TOPIC],
      backup: null,
      bytesPerSecond: NODE_SETTINGS.compactionBytesPerSecond.default,
    });
    this.membership = new Membership({
      jobs,
      raft,
      metadata,
      clock,
      logger,
      self,
      versionOf: (node) => node === self.id ? PROTOCOL_VERSION : peers.helloOf(node)?.version ?? 0,
      silentMs: (node) => liveness.silentMs(node),
      findPeers: () => findPeers(peers, membersOf(config)),
    });
    this.#secretRotation = new SecretRotation({
      ...parts,
      metadata,
      clock,
      random,
      isLive: (node) => liveness.isLive(node),
    });
    const queueMeter = new QueueMeter({ clock, metadata, led });
    parts.registry.register(
      { metrics: [...raftMetrics(raft), ...storageMetrics(store, world.volume)] },
      meter,
      segments,
      producerBudget,
      routes.zones,
      watermarkWatcher,
      queueMeter,
      this.#repair,
      this.#scrub,
      this.#compactor,
      guard,
      this.#backup,
    );
    this.broker = new ClusterBroker({
      jobs,
      clock,
      logger,
      random,
      clusterId,
      routes,
      crc32c: world.crc32c ?? crc32cByTables,
      watermarkWatcher,
      leadershipChecks,
      zoneFetch: (rack, mayRead) => new ZoneFetch(zoneParts, rack, mayRead),
      storageQuotas,
      takeovers: this.#takeovers,
      secretRotation: this.#secretRotation,
      metadata,
      queues: new Queues({
        ...queueParts,
        led,
        forwarded: forwardedTakes,
        isolation,
        isLive: (node) => liveness.isLive(node),
      }),
      imports: (admin) =>
        new TopicImports({
          nodeId,
          admin,
          metadata,
          store,
          clock,
          random,
          crc32c: world.crc32c ?? crc32cByTables,
          segmentBytes: config.maxSegmentBytes,
        }),
      settings,
      placeFirst: (wanted) => placer.placeFirst(wanted),
      node: {
        config,
        identity,
        backend: world.disk.backend,
        raft,
        metadata: state,
        segments,
        store,
        jobs,
        registry: parts.registry,
        rebalance: () => this.#repair.rebalance,
        bucket: () => this.bucketReport,
        compaction: () => {
          const { report } = this.#compactor;
          return {
            ...report,
            waiting: [...this.#cursorsCompactor.report.waiting, ...report.waiting],
          };
        },
        isLost: (node) => liveness.isLost(node),
        isLive: (node) => liveness.isLive(node),
        topology,
        meter,
        clock,
        startedMs: clock.nowMs(),
        bugs: parts.bugs,
        queues: () => queueMeter.now(),
        isDiskFull: () => this.availability.isDiskFull,
      },
    });
    const cluster = { clusterId, secret: parts.secret, random };
    const answered = (node: number) => routes.forwarded.drained(node);
    this.endpoints = [
      serveMetadata({ raft, metadata }),
      serveJoin({ raft, metadata, peers, cluster }),
      serveDiscovery(peers),
      serveAvailability({ metadata, unavailableNodes, answered }),
      this.#secretRotation.endpoints,
      detector.endpoints,
      volumes.endpoints,
      serveReplicas(segments, clock),
      ...servePartitions(routes, watermarkWatcher),
      serveGroups(() => this.broker.groups),
      serveTransactions(this.broker.transactions),
      serveQueues({ clock: queueClock, led }),
      isolation.endpoints,
      forwardedTakes.endpoints,
      storageQuotas.endpoints,
      serveStatus(() => this.broker.status()),
      this.#backup?.endpoints ?? serveBackup({ nodeId, segments }, null),
    ];
    this.#housekeeping = new Housekeeping({
      metadata,
      segments,
      liveness,
      placer,
      volumes,
      logger,
      jobs,
      clock: world.clock,
      expireOffsets: async () => {
        await this.broker.groups.expire();
        await this.broker.transactions.expire();
      },
      meter,
      everyMs: config.monitorCheckMs,
      balancer: new LeaderBalancer({
        nodeId,
        metadata: state,
        liveness,
        topology,
        clock,
        afterMs: balanceAfterMs,
      }),
    });
  }

  /** `undefined`: the node has no bucket. */
  get backupStatus(): BackupStatus | undefined {
    return this.#backup?.status;
  }

  /** `null`: the node has no bucket. */
  get bucketReport(): BucketReport | null {
    return this.#backup ? { ...this.#bucketGuard!.health, ...this.#backup.status } : null;
  }

  start(): void {
    const { machine } = this.#parts;
    machine.subscribe((change) => {
      this.#leases.metadataChanged();
      if (change === null) this.#restored();
      else if (change.kind === "partition") {
        this.segments.partitionChanged(change.partition, change.segment);
        const isCursors = change.partition === INTERNAL_OFFSETS_TOPIC;
        (isCursors ? this.#cursorsCompactor : this.#compactor).partitionChanged(change.partition);
        if (isCursors) this.broker.transactions.check();
      } else if (change.kind === "gone") this.segments.replicas.segmentsRemoved(change.partition);
      else if (change.kind === "node" || change.kind === "reassignment") {
        this.#housekeeping.checkSegments();
      }
      this.#takeovers.changed();
      this.#queues.metadataChanged(change);
      this.#failover.changed();
      this.#repair.changed(change);
      if (change === null || change.kind === "node" || change.kind === "secret") {
        this.#secretRotation.changed();
      }
      if (change === null || change.kind === "node") {
        this.membership.nodesChanged();
        this.#bucketGuard?.nodesChanged();
        this.#parts.rollbackDetector.nodesChanged();
      }
    });
    this.#leases.start();
    this.segments.start();
    this.#failover.start();
    this.#repair.start();
    this.#bucketGuard?.start();
    this.#backup?.start();
    this.#tiers?.start();
    this.#scrub.start();
    this.#compactor.start();
    // It starts when there is such a topic: an idle node has no timer for it.
    this.#cursorsCompactor.partitionChanged(INTERNAL_OFFSETS_TOPIC);
    this.membership.start();
    this.#secretRotation.start();
    this.#housekeeping.start();
    this.#takePart();
  }

  /** A snapshot replaced the metadata state. It doesn't list what was removed, so everything is checked. */
  #restored(): void {
    this.segments.metadataChanged();
    this.segments.replicas.segmentsRemoved(null);
    this.#cursorsCompactor.partitionChanged(INTERNAL_OFFSETS_TOPIC);
    this.broker.transactions.check();
  }

  /** Raft's view of the cluster changed. */
  raftChanged(): void {
    this.#leases.check();
    this.membership.raftChanged();
    const { role } = this.#parts.raft.status;
    if (role === this.#raftRole) return;
    this.#raftRole = role;
    // Not in the middle of Raft's work.
    if (role === "leader") {
      this.#parts.world.clock.soon(() => this.#isStopped || this.detector.onElected());
    }
    this.#failover.changed();
    this.#repair.changed(null);
    this.#secretRotation.changed();
  }

  stop(): void {
    this.#isStopped = true;
    this.#parts.jobs.stop();
    this.#parts.storageQuotas.stop();
    this.availability.stop();
    this.#housekeeping.stop();
    this.broker.transactions.stop();
    this.broker.groups.stop();
    this.broker.imports.stop();
    this.#parts.rollbackDetector.stop();
    this.membership.stop();
    this.#secretRotation.stop();
    this.#repair.stop();
    this.#bucketGuard?.stop();
    this.#backup?.stop();
    this.#tiers?.stop();
    this.#scrub.stop();
    this.#compactor.stop();
    this.#cursorsCompactor.stop();
    this.#failover.stop();
    this.detector.stop();
    this.#queues.stop();
    this.#watermarkWatcher.close();
    this.#cache.stop();
    this.segments.stop();
    this.#metadata.stop();
    this.#leases.stop();
  }

  /** Hands over everything that this node leads to other nodes. */
  handOver(options?: { isLast: boolean }): Promise<void> {
    return this.segments.handOver(options);
  }

  /**
   * Lets this node serve replicas and send its rollback counter, once it knows in which segments it must not take part.
   *
   * ⛔ Not before the cluster has registered this node epoch as the latest of its disk, and Raft has accepted the node
   * as a follower that still has its log. A node whose disk was rolled back would vouch for records that it has
   * forgotten.
   */
  async #takePart(): Promise<void> {
    const { events, logger, machine, rollbackDetector, peers, self, world: { clock } } =
      this.#parts;
    const fences = this.#fences;
    await settleUncertain({
      nodeId: self.id,
      fences,
      metadata: this.#metadata,
      isEnded: (target) => machine.isPermanentlyEnded(target),
      onOutOfSpace: () => this.availability.announceDiskFull(),
      isStopped: () => this.#isStopped,
      clock,
      logger,
    });
    await this.membership.registered();
    if (this.#isStopped) return;
    const needsBucket = machine.state.partitions.values().some(({ segments }) =>
      segments.some(isOffloaded)
    );
    if (needsBucket && this.#tiers === undefined) {
      logger.log("error", "some segments are only in a bucket: start this node with --bucket");
    }
    events?.emit({ kind: "ready", uncertain: fences.uncertain });
    this.segments.replicas.start();
    this.availability.announceDiskFree();
    this.broker.imports.deleteLeftovers();
    const isRemoved = (incarnation: string) => machine.state.removed.has(incarnation);
    rollbackDetector.start({ clock, jobs: this.#parts.jobs, peers, isRemoved });
    // Segments without other replicas had to wait until now.
    this.segments.metadataChanged();
  }
}
