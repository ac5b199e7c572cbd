/**
 * The life cycle of a node whose data directory is open: it opens the network and Raft, starts the
 * services, and shuts them down.
 *
 * @module
 */

import { RAFT_LOG_NAME, RaftNode, RaftRollbackError } from "../../raft/mod.ts";
import {
  type LogStore,
  preserveDirectoryAdvice,
  UnusableDirectoryError,
} from "../../storage/mod.ts";
import {
  type Address,
  formatAddress,
  type Logger,
  type Timer,
  untilAborted,
} from "../../world/mod.ts";
import { type NodeShareSessions, shareSessionMetrics } from "../protocols/kafka/mod.ts";
import type { ClientListener } from "../protocols/mod.ts";
import { type Broker, localReadsOnlyBroker, unavailableBroker } from "../broker/mod.ts";
import {
  type BackgroundJob,
  type BackgroundJobs,
  ClientWork,
  DirectoryRejectedError,
  type FailureTimeouts,
  failureTimeoutsOf,
  FSYNC_POLICY,
  membersOf,
  MemoryBudget,
  type NodeConfig,
  REQUEST_TIMEOUT_MS,
  RequestBugs,
  wireMessage,
  withLimit,
} from "../common/mod.ts";
import type { NodeEpochHistory } from "../cluster/membership/node_epoch_history.ts";
import type { Identity, IdentityFile } from "../cluster/membership/identity.ts";
import {
  admit,
  BootstrapGuard,
  ClusterKeys,
  FounderElection,
  IdentitySaver,
  isClusterAt,
  joinCluster,
  type NodeSecret,
  PeerAddresses,
  RejectionTracker,
  type Sighting,
  watchForOtherClusters,
} from "../cluster/membership/mod.ts";
import { MetricRegistry } from "../metrics/mod.ts";
import { DecompressionBudget } from "../records/mod.ts";
import {
  type Change,
  METADATA_FORMAT,
  METADATA_FORMAT_MIN,
  METADATA_RPC,
  MetadataMachine,
  type NodeInfo,
  removedText,
  TopicIds,
} from "../metadata/mod.ts";
import {
  type Hello,
  NO_CLUSTER,
  type NodeIdentity,
  Peers,
  type Rejection,
  RejectionCode,
  RpcDispatcher,
  RpcServer,
  WARN_AFTER_SHUTDOWN_MS,
} from "../rpc/mod.ts";
import { listenForClients, withListenFlag } from "./client_ports.ts";
import { convertCluster } from "./conversion.ts";
import type { NodeCredentials, NodeDirectory } from "./node_directory.ts";
import { rolledBackText } from "../rpc/node_epochs.ts";
import { restartEvent, restoreEvent } from "../replication/mod.ts";
import { Services } from "./services.ts";
import { Shutdown } from "./shutdown.ts";
import type { Node, NodeInspection, NodeWorld } from "./types.ts";
import { NodeAccess } from "./node_access.ts";
import { ClientTable } from "../reports/mod.ts";

/**
 * Time that a starting node waits for its registration in the cluster before it serves clients, in
 * milliseconds.
 */
const ANNOUNCE_TIMEOUT_MS = 10_000;

/** What exists before a {@link RunningNode}. */
export interface RunningNodeDeps {
  readonly world: NodeWorld;
  readonly logger: Logger;
  readonly jobs: BackgroundJobs;
  readonly credentials: NodeCredentials;
}

/** The node's open ports, and its registration with their numbers. */
interface Ports {
  readonly clients: ClientListener;
  readonly peers: Peers;
  readonly rpcServer: RpcServer;
  readonly self: NodeInfo;
}

/** Owns all components of a node. Only `startNode` creates one. */
export class RunningNode implements Node {
  readonly nodeId: number;
  readonly jobs: BackgroundJobs;
  readonly metrics = new MetricRegistry();
  readonly #config: NodeConfig;
  readonly #world: NodeWorld;
  readonly #logger: Logger;
  readonly #bugs: RequestBugs;
  readonly #access: NodeAccess;
  readonly #decompression: DecompressionBudget;
  readonly #work = new ClientWork();
  readonly #clientTable: ClientTable;
  readonly #memory: MemoryBudget;
  readonly #machine = new MetadataMachine();
  readonly #timeouts: FailureTimeouts;
  readonly #rejections: RejectionTracker;
  readonly #dispatcher: RpcDispatcher;
  readonly #bootstrapGuard: BootstrapGuard;
  readonly #identityFile: IdentityFile;
  readonly #identitySaver: IdentitySaver;
  readonly #epochs: NodeEpochHistory;
  readonly #secret: NodeSecret;
  readonly #shareSessions: NodeShareSessions = new Map();
  readonly #shutdown: Shutdown;
  readonly #stopped = Promise.withResolvers<Error | null>();
  readonly stopped: Promise<Error | null> = this.#stopped.promise;
  #stopping: Promise<void> | null = null;
  /**
   * Whether the cluster may have recorded this node epoch. If so, a failed start must not roll it
   * back.
   */
  #isAnnounced = false;
  /** Set when the cluster has permanently rejected this node. */
  #rejection: DirectoryRejectedError | null = null;
  /** Aborts a start in progress. */
  readonly #startAbort = new AbortController();
  #isServing = false;
  /**
   * Whether local metadata includes everything that was committed before this start. Authorization
   * relies on it to know that the list of users is complete. It stays true after this node is
   * removed from the cluster. Otherwise requests in progress would be denied, which clients treat
   * as fatal instead of retrying elsewhere.
   */
  #isUpToDate = false;

  // `start` receives or creates these in this order. They are closed in reverse order.
  #directory: NodeDirectory | null = null;
  #rpcServer: RpcServer | null = null;
  #peers: Peers | null = null;
  #raft: RaftNode | null = null;
  readonly #election: FounderElection;
  #otherCluster: Sighting | null = null;
  #quorumWarning: Timer | null = null;
  #clusterWatch: BackgroundJob | null = null;
  #services: Services | null = null;
  #clients: ClientListener | null = null;
  #broker: Broker = unavailableBroker(
    "node is starting or waiting to join the cluster: retry later, or use another node",
  );
  /** The advertised address of each client listener. */
  readonly clientAddresses: Address[] = [];

  constructor(config: NodeConfig, { credentials, jobs, logger, world }: RunningNodeDeps) {
    this.nodeId = config.nodeId;
    this.#config = config;
    this.#world = world;
    this.#clientTable = new ClientTable(world.clock);
    this.#timeouts = failureTimeoutsOf(config.failureTimeoutMs);
    this.#rejections = new RejectionTracker(this.#timeouts.connectionMs);
    this.#logger = logger;
    this.jobs = jobs;
    this.#identityFile = credentials.identityFile;
    this.#identitySaver = new IdentitySaver(credentials.identityFile, { clock: world.clock, jobs });
    this.#epochs = credentials.epochs;
    this.#secret = credentials.secret;
    this.#decompression = new DecompressionBudget(world.clock);
    this.#memory = new MemoryBudget(world.clock, config.memoryBytes);
    this.#bootstrapGuard = new BootstrapGuard(world.clock);
    const self = {
      nodeId: config.nodeId,
      isCandidate: config.join === null,
      address: () => this.raftAddress,
    };
    this.#election = new FounderElection(self, {
      addresses: membersOf(config),
      resolveHost: world.resolveHost,
    });
    this.#bugs = new RequestBugs({ clock: world.clock, logger: this.#logger });
    this.#dispatcher = new RpcDispatcher(config.nodeId, this.#bugs);
    const { segmentEvents: events } = world;
    this.#machine.follow((applied) => {
      const { index, state } = this.#machine;
      if (applied === null) events?.emit(restoreEvent(index, state));
      else {
        events?.emit({
          kind: "learn",
          index,
          command: applied.command,
          isDone: applied.outcome.ok,
        });
      }
    });
    this.#access = new NodeAccess({
      config,
      world,
      logger: this.#logger,
      jobs: this.jobs,
      state: () => this.#machine.state,
      peers: () => this.#peers,
      clusterSecret: () => this.#secret.secret,
      broker: () => this.#broker,
      areUsersKnown: () => this.#isUpToDate,
      isRemoved: () => this.#isUpToDate && !this.#isRegistered,
      mayHaveUsers: () => this.#mayHaveUsers,
    });
    this.#shutdown = new Shutdown({
      nodeId: config.nodeId,
      clock: world.clock,
      logger: this.#logger,
      clients: () => this.#clients!,
      services: () => this.#rejection === null ? this.#services : null,
      rejectRequests: () => {
        this.#broker = unavailableBroker("node is shutting down: connect to another node");
      },
      close: () => this.#closeAll(),
    });
  }

  get #identity(): Identity {
    return this.#identityFile.identity;
  }

  /**
   * Whether the cluster has users, according to the node's identity file. ⛔ If the file says no, a
   * node with peers may have missed the creation of the first user. While it serves clients, the
   * result is then `null` (unknown), and it rejects unauthenticated clients until its metadata is
   * up to date.
   */
  get #mayHaveUsers(): boolean | null {
    const { hadUsers, peers } = this.#identity;
    if (hadUsers === true) return true;
    return this.#isServing && peers.length > 0 ? null : false;
  }

  /** Whether local metadata lists this process as a node of the cluster. */
  get #isRegistered(): boolean {
    return this.#machine.state.nodes.get(this.nodeId)?.nodeEpoch === this.#epochs.current;
  }

  get broker(): Broker {
    return this.#broker;
  }

  get clientAddress(): Address {
    return this.clientAddresses[0]!;
  }

  get raftAddress(): Address {
    const { raft, raftAdvertiseHost } = this.#config;
    return { host: raftAdvertiseHost, port: (this.#rpcServer?.address ?? raft).port };
  }

  /** Starts the node. From this call on, the node closes the directory. */
  async start(directory: NodeDirectory): Promise<void> {
    const { rollbackDetector, store, urgent } = directory;
    this.#directory = directory;
    this.#dispatcher.add([rollbackDetector.endpoints], { isComplete: false });
    const { incarnation } = this.#identity;
    const start = { run: this.#epochs.current, incarnation, durability: this.#config.durability };
    this.#world.segmentEvents?.emit(restartEvent(store.list(), start));
    const ports = await this.#listen();
    const { clients, peers, rpcServer, self } = ports;
    this.#startAbort.signal.throwIfAborted();
    await this.#makeOrJoinCluster(ports);
    await this.#warnIfNoBackup();
    // Decide first, because the replay of the Raft log changes the version in the identity.
    const needsConversion = this.#identity.format < METADATA_FORMAT_MIN;
    const raft = await this.#startRaft(store, peers);
    if (needsConversion) await this.#convert(raft, ports);
    this.#clusterWatch = watchForOtherClusters(
      {
        ...this.#world,
        jobs: this.jobs,
        peers,
        lastSighting: () => this.#otherCluster,
      },
      membersOf(this.#config),
    );
    this.metrics.register(
      this.jobs,
      this.#memory,
      this.#bugs,
      this.#access.loginThrottle,
      this.#decompression,
      this.#access.storageQuotas,
      clients,
      { metrics: shareSessionMetrics(this.#shareSessions) },
    );
    this.#services = await Services.make({
      config: this.#config,
      timeouts: this.#timeouts,
      world: this.#world,
      logger: this.#logger,
      jobs: this.jobs,
      identity: this.#identity,
      secret: this.#secret,
      passwords: this.#access.passwords,
      isOpen: () => this.#access.control.isOpen,
      isRedirecting: () => this.#shutdown.hasReached("redirecting"),
      rpcServer,
      self,
      machine: this.#machine,
      raft,
      peers,
      store,
      urgent,
      storageQuotas: this.#access.storageQuotas,
      rollbackDetector,
      registry: this.metrics,
      bugs: this.#bugs,
      decompression: this.#decompression,
      work: this.#work,
      clients: this.#clientTable,
      memory: this.#memory,
      events: this.#world.segmentEvents,
    });
    await this.#access.open(this.#services.metadata);
    this.#dispatcher.add(this.#services.endpoints, { isComplete: true });
    this.#isAnnounced = true;
    this.#services.start();
    if (needsConversion) this.#services.onConverted();
    await this.#waitUntilAnnounced();
    await this.#access.start(this.#services.metadata);
    this.#startAbort.signal.throwIfAborted();
    if (store.failure) throw store.failure;
    this.#broker = this.#services.broker;
    this.#isServing = true;
    clients.startGate.open();
    this.#access.logIfOpen();
    store.failed.then((error) => this.#isolate(error));
  }

  /**
   * Returns true if one of the configured peers belongs to a cluster. Otherwise runs
   * `beforeBootstrap`, which may restore a backup, and returns false. Call it instead of
   * {@link start}. The node listens meanwhile, so that liveness probes succeed during a long
   * restore. It writes no identity file, because the restore writes the data directory.
   */
  async findClusterOrPrepare(signal: AbortSignal): Promise<boolean> {
    const { clock } = this.#world;
    const logger = this.#logger;
    try {
      const { peers } = await this.#listen();
      const deps = { clock, election: this.#election, logger, peers, signal };
      const hasCluster = async () => {
        if (await isClusterAt(deps, membersOf(this.#config))) return true;
        await this.#bootstrapGuard.waitUntilUnclaimed(this.#config, deps);
        return false;
      };
      if (await hasCluster()) return true;
      const preparing = this.#world.beforeBootstrap!(hasCluster);
      await untilAborted([signal], preparing);
      signal.throwIfAborted();
      await preparing;
      return false;
    } finally {
      this.#clients?.close();
      this.#disconnectPeers();
    }
  }

  /** Makes {@link start} fail with `reason`, unless it has finished. */
  abortStart(reason: unknown): void {
    if (!this.#isServing) this.#disconnectPeers();
    this.#startAbort.abort(reason);
  }

  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  inspect(): NodeInspection {
    const raft = this.#raft;
    const services = this.#services;
    return {
      metadata: this.#machine.state,
      store: this.#directory!.store,
      memory: this.#memory,
      storageQuotas: this.#access.storageQuotas,
      get segments() {
        return services!.segments;
      },
      get backup() {
        return services!.features.backup.report();
      },
      get raft() {
        return raft!.status;
      },
      get voters() {
        const config = raft?.status.config;
        return [...new Set([...config?.voters ?? [], ...config?.votersOutgoing ?? []])];
      },
    };
  }

  /** Releases the resources of a failed start. */
  async abandon(): Promise<void> {
    await this.#closeAll();
    if (!this.#isAnnounced) await this.#epochs.undo();
    this.#stopped.resolve(null);
  }

  /**
   * Binds the client and Raft ports. This comes first because other components need the actual port
   * numbers.
   */
  async #listen(): Promise<Ports> {
    const { clock, random, network } = this.#world;
    const config = this.#config;
    const { addresses, clients } = await listenForClients({
      config,
      world: this.#world,
      logger: this.#logger,
      access: this.#access,
      bugs: this.#bugs,
      memory: this.#memory,
      decompression: this.#decompression,
      work: this.#work,
      clients: this.#clientTable,
      shareSessions: this.#shareSessions,
      broker: () => this.#broker,
      state: () => this.#machine.state,
    });
    this.#clients = clients;
    this.clientAddresses.push(...addresses);
    const shared = {
      clock,
      network,
      logger: this.#logger,
      random,
      self: () => this.#networkIdentity(),
      keys: new ClusterKeys({
        clock,
        passwords: this.#access.passwords,
        identity: () => this.#identity,
        joinToken: config.joinToken,
        rotating: this.#secret,
      }),
      admit: this.#admit,
      connectionTimeoutMs: this.#timeouts.connectionMs,
    };
    this.#peers = new Peers({
      ...shared,
      onRejected: (id, why) => this.#onRejected(id, why),
      onPeerPortClosed: (id) => this.#services?.detector.onPeerPortClosed(id),
    });
    this.#rpcServer = await RpcServer.listen({
      ...shared,
      address: config.raft,
      waitingBytesMax: this.#memory.bytesOf("peerResponses"),
      loginThrottle: this.#access.loginThrottle,
      handler: this.#dispatcher.handle,
      onContact: (nodeId, address) => this.#peers?.onContact(nodeId, address),
      onCallerDisconnected: (nodeId) => this.#peers?.onCallerDisconnected(nodeId),
    }).catch((error) => {
      throw withListenFlag(error, { host: "--raft-host", port: "--raft-port" });
    });
    const self: NodeInfo = {
      id: this.nodeId,
      incarnation: this.#identity.incarnation,
      raftHost: config.raftAdvertiseHost,
      raftPort: this.#rpcServer.address.port,
      clientHost: this.clientAddress.host,
      clientPort: this.clientAddress.port,
      otherClientAddresses: this.clientAddresses.slice(1),
      ...(config.zone !== undefined && { zone: config.zone }),
      ...(config.machine !== undefined && { machine: config.machine }),
      build: {
        version: config.version,
        commit: config.commit ?? "unknown",
        formatMax: METADATA_FORMAT,
      },
      nodeEpoch: this.#epochs.current,
      publicKey: this.#secret.publicKey,
      settings: {
        ...config.clusterSettings,
        ...this.#access.registration,
        fsync: FSYNC_POLICY.encode(config.durability),
      },
    };
    const mayBootstrap = this.#identity.clusterId === null && config.join === null;
    this.#clients.startGate.close(mayBootstrap ? config.bootstrapWaitMs ?? 0 : 0);
    this.#clients.start();
    return { clients, peers: this.#peers, rpcServer: this.#rpcServer, self };
  }

  #networkIdentity(): NodeIdentity {
    return {
      nodeId: this.nodeId,
      clusterId: this.#identity.clusterId ?? NO_CLUSTER,
      incarnation: this.#identity.incarnation,
      nodeEpoch: this.#epochs.current,
      raftAddress: this.raftAddress,
      clientAddress: this.clientAddress,
      pastNodeEpochs: this.#epochs.former,
      rollbackCounter: this.#directory?.rollbackDetector.counterAtStart ?? 0,
    };
  }

  readonly #admit: ConstructorParameters<typeof Peers>[0]["admit"] = (hello, side) => {
    const { clusterId, incarnation } = this.#identity;
    const view = {
      clusterId,
      incarnation,
      nodeId: this.nodeId,
      metadata: this.#machine.state,
      isConnected: ({ id, nodeEpoch }: NodeInfo) =>
        this.#rpcServer?.hasStreamOf(id, nodeEpoch) || this.#peers?.isConnectedTo(id, nodeEpoch) ||
        false,
      needsPassword: this.#access.passwords.areNeeded,
      isOpen: this.#access.control.isOpen ||
        (this.#isUpToDate || this.#identity.hadUsers ? false : null),
      isRolledBack: (hello: Hello) =>
        this.#directory?.rollbackDetector.isRolledBackCopy(hello) ?? false,
    };
    const acceptance = admit(view, hello, side);
    const isEarly = clusterId === null && side === "incoming" && "reject" in acceptance;
    // This node has no cluster yet. Record the caller: if it belongs to a cluster, this node must
    // not bootstrap a second one. Ignore callers that lack this node's password, whose rejection
    // has no `code`.
    if (isEarly && acceptance.code !== undefined) this.#bootstrapGuard.recordCaller(hello);
    if (isEarly && acceptance.code === RejectionCode.noCluster) {
      return { ...acceptance, reject: acceptance.reject + this.#election.onCaller(hello) };
    }
    const isForeign = "reject" in acceptance && acceptance.code === RejectionCode.otherCluster;
    if (isForeign && hello.clusterId !== NO_CLUSTER) {
      this.#onOtherCluster(hello.raftAddress, acceptance.reject);
    }
    if ("ok" in acceptance && hello.clusterId !== NO_CLUSTER) {
      this.#stopIfUnknownMember(hello).catch(() => {});
    }
    // The address in the handshake is more recent than the one in metadata.
    if ("ok" in acceptance && side === "incoming" && hello.purpose === "stream") {
      this.#peers?.setAddress(hello.nodeId, hello.raftAddress);
    }
    return acceptance;
  };

  /**
   * ⛔ Stops this node if it is the only Raft voter, and a node of the same cluster connects that
   * its metadata doesn't list. This node's data directory must then be an old copy, from before
   * the other node joined. It would elect itself without contacting a peer, and continue as a
   * second cluster (split brain).
   */
  async #stopIfUnknownMember({ nodeId, incarnation, raftAddress }: Hello): Promise<void> {
    const isUnknownNode = () => {
      const { nodes, removed } = this.#machine.state;
      return !nodes.has(nodeId) && !removed.has(incarnation);
    };
    const raft = this.#raft;
    if (!raft?.isLeader || raft.status.config.voters.length > 1 || !isUnknownNode()) return;
    // A node that has just started may not have applied its log yet.
    await raft.readIndex({ timeoutMs: REQUEST_TIMEOUT_MS });
    if (!isUnknownNode()) return;
    // The operator may have reverted this data directory on purpose, and left the other node
    // running by mistake. So the error also tells how to continue as a single node.
    const why = rolledBackText(this.nodeId, `node ${nodeId} join since`);
    const peerAddress = formatAddress(raftAddress);
    this.#rejectDirectory(
      `${why}. To continue with this directory as a single node, stop node ${nodeId} at ${peerAddress}`,
    );
  }

  async #makeOrJoinCluster({ peers, self }: Ports): Promise<void> {
    const identity = this.#identity;
    const { signal } = this.#startAbort;
    const { join, joinToken } = this.#config;
    // ⛔ Only a node that is first in its list restores a backup.
    const mayBootstrap = join !== null && joinToken === undefined && !this.#world.beforeBootstrap;
    const deps = {
      ...this.#world,
      election: this.#election,
      logger: this.#logger,
      mayBootstrap,
      peers,
      signal,
    };
    if (identity.clusterId !== null) {
      return this.#logger.log("info", "found an existing cluster membership", {
        cluster: identity.clusterId,
      });
    }
    const addresses = membersOf(this.#config);
    const asksToJoin = join !== null || await isClusterAt(deps, addresses);
    this.#isAnnounced ||= asksToJoin;
    const hasJoined = asksToJoin &&
      await joinCluster(identity, deps, { addresses, self });
    if (!hasJoined) {
      const checking = this.#world.requireNoBackup?.();
      if (checking) await untilAborted([signal], checking);
      signal.throwIfAborted();
      await checking;
      await this.#bootstrapGuard.makeCluster(identity, this.#config, deps);
    }
    delete identity.isJoining;
    await this.#identityFile.save();
  }

  /** Warns if a restored cluster runs without a backup, which is probably an oversight. */
  async #warnIfNoBackup(): Promise<void> {
    if (!this.#identity.awaitsBucket) return;
    if (this.#world.objectStore === undefined) {
      return this.#logger.log("warn", "restored cluster has no backup: start it with --bucket");
    }
    delete this.#identity.awaitsBucket;
    await this.#identityFile.save().catch(() => {}); // the next start retries
  }

  async #startRaft(store: LogStore, peers: Peers): Promise<RaftNode> {
    const { clock, random } = this.#world;
    const snapshotEntries = this.#config.bounds?.raftSnapshotEntries;
    this.#epochs.mustHaveRaftLog(this.nodeId, store.get(RAFT_LOG_NAME));
    const addresses = new PeerAddresses({
      identityFile: this.#identityFile,
      peers,
      identitySaver: this.#identitySaver,
      nodeEpoch: this.#epochs.current,
    });
    this.#machine.subscribe((change) => {
      if (change === null || change.kind === "node") this.#nodesChanged(change, addresses);
      if (change === null || change.kind !== "partition") this.#usersChanged(change);
    });
    const snapshots = this.jobs.register({
      name: "raft-snapshot",
      impact: "the metadata log grows, and restarts take longer",
      advice: "Delete unneeded topics or segments",
      graceMs: 0,
    });
    this.#raft = await RaftNode.open({
      id: this.nodeId,
      store,
      clock,
      random,
      logger: this.#logger,
      leaderTimeoutMs: this.#timeouts.raftLeaderMs,
      stateMachine: this.#machine,
      send: (to, message) => {
        METADATA_RPC.raft.send(peers, to, message);
      },
      // Only the bootstrap node may start as the sole voter, and only with an empty log.
      bootstrap: this.#identity.isBootstrapNode,
      signal: this.#startAbort.signal,
      onSnapshot: (error) => error ? snapshots.failed(error) : snapshots.succeeded(),
      onStatus: () => this.#raftChanged(addresses),
      ...(snapshotEntries !== undefined && { snapshotEntries }),
    });
    return this.#raft;
  }

  async #convert(raft: RaftNode, { clients, peers, self }: Ports): Promise<void> {
    const startingBroker = this.#broker;
    this.#isAnnounced = true;
    // The wait may be long, and a request at the gate would time out before it learns why.
    clients.startGate.open();
    await convertCluster({
      clock: this.#world.clock,
      logger: this.#logger,
      machine: this.#machine,
      raft,
      peers,
      topicIds: new TopicIds(this.#identity!.clusterId!),
      dispatcher: this.#dispatcher,
      self,
      members: membersOf(this.#config),
      signal: this.#startAbort.signal,
      onBroker: (broker) => this.#broker = broker,
    });
    clients.startGate.close(0);
    this.#broker = startingBroker;
  }

  async #waitUntilAnnounced(): Promise<void> {
    const announced = untilAborted(
      [this.#startAbort.signal],
      this.#services!.membership.announced(),
    );
    const isAnnounced = await withLimit(this.#world.clock, ANNOUNCE_TIMEOUT_MS, announced);
    if (!isAnnounced) {
      // ⛔ The node may have missed the creation of the first user.
      const isClosed = !this.#access.passwords.areNeeded && !this.#identity.hadUsers;
      const text = "no contact with the quorum; serving clients with limited functionality" +
        (isClosed ? "; only authenticated clients are accepted (walrus cli --data-dir)" : "");
      this.#logger.log("info", text);
      // After a restart, the peers may use this node's old address for as long as DNS caches it.
      this.#quorumWarning = this.#world.clock.after(
        WARN_AFTER_SHUTDOWN_MS - ANNOUNCE_TIMEOUT_MS,
        () => {
          if (!this.#isRegistered) {
            this.#logger.log("warn", text, { advice: "run walrus cli check" });
          }
        },
      );
    }
  }

  #onOtherCluster(address: Address, reason: string): void {
    this.#otherCluster = { address, reason, atMs: this.#world.clock.nowMs() };
  }

  /** Handles a rejection by a peer. Stops this node if the rejection is permanent. */
  #onRejected(from: number, rejection: Rejection): void {
    if (this.#rejection || this.#stopping) return;
    const address = this.#peers?.addressOf(from);
    if (rejection.code === RejectionCode.otherCluster && address) {
      this.#onOtherCluster(address, rejection.reason);
    }
    if (rejection.code === RejectionCode.otherDisk && rejection.isAuthenticated) {
      this.#services?.raftLeadership.stepDownIfRejected().catch(() => {});
    }
    const why = this.#rejections.record(from, rejection, {
      hasContactedMajority: (this.#raft?.quorumContactMs() ?? Infinity) < Infinity,
      isServing: this.#isServing,
      nowMs: this.#world.clock.nowMs(),
    });
    if (why !== null) this.#rejectDirectory(why);
  }

  /**
   * Handles this node's removal from the cluster. A serving node shuts down gracefully, and a
   * starting one fails.
   */
  #onRemoved(): void {
    if (!this.#isServing) return this.#rejectDirectory(removedText(this.nodeId));
    this.#logger.log("info", removedText(this.nodeId));
    this.stop();
  }

  /**
   * Handles a permanent rejection of the data directory. A serving node stops, and a starting one
   * fails.
   */
  #rejectDirectory(why: string, options?: ErrorOptions): void {
    this.#rejection ??= new DirectoryRejectedError(why, options);
    this.#disconnectPeers();
    if (this.#isServing) this.stop();
    else this.#startAbort.abort(this.#rejection);
  }

  /**
   * Handles a storage failure. The node disconnects from its peers, so that its partitions fail
   * over. If it stayed connected, the peers would keep placing new segments on it, and none of its
   * partitions could fail over.
   */
  #isolate(error: Error): void {
    if (this.#stopping) return;
    this.#disconnectPeers();
    this.#services!.stop();
    const isOnlyNode = this.#machine.state.nodes.size === 1;
    this.#broker = localReadsOnlyBroker(this.#services!.broker, wireMessage(error), { isOnlyNode });
  }

  /**
   * After this call the node sends nothing to its peers, and returns no result that needs their
   * confirmation.
   */
  #disconnectPeers(): void {
    this.#rpcServer?.close();
    this.#peers?.close();
  }

  #raftChanged(addresses: PeerAddresses): void {
    this.#services?.raftChanged();
    const failure = this.#raft?.status.failure;
    if (failure instanceof RaftRollbackError) {
      this.#disconnectPeers();
      const why = failure.message;
      this.#epochs.markUnusable(why).then(() =>
        this.#rejectDirectory(`${why}. ${preserveDirectoryAdvice(this.nodeId)}`)
      );
    } else if (failure && !this.#directory?.store.failure && !this.#stopping) {
      this.#rejectDirectory(failure.message);
    }
    if (this.#raft) addresses.disconnectRemoved(this.#raft.status.config);
  }

  /** Updates the addresses of the other nodes. Stops this node if it was removed. */
  #nodesChanged(change: Change | null, addresses: PeerAddresses): void {
    const { format, nodes, removed } = this.#machine.state;
    if (format > this.#identity.format) this.#updateIdentity({ format });
    if (removed.has(this.#identity.incarnation)) {
      this.#onRemoved();
      return;
    }
    const own = nodes.get(this.nodeId);
    this.#isUpToDate ||= this.#isRegistered;
    // While this node replays the metadata log, it encounters earlier incarnations with the same
    // id.
    const isOwn = own?.incarnation === this.#identity.incarnation;
    const raftLog = this.#directory?.store.get(RAFT_LOG_NAME);
    if (isOwn && !this.#epochs.learnRegistered(own.nodeEpoch, raftLog)) {
      const cause = new UnusableDirectoryError(
        "node.json was rolled back: the Raft log has a later start of this node.",
      );
      return this.#rejectDirectory(rolledBackText(this.nodeId), nodes.size === 1 ? { cause } : {});
    }
    addresses.nodesChanged(nodes, change);
    if (this.#raft) addresses.disconnectRemoved(this.#raft.status.config);
  }

  #usersChanged(change: Change | null): void {
    const { hadUsers = false } = this.#identity;
    const hasUsers = this.#access.onChange(change);
    if (hasUsers === hadUsers || (!hasUsers && !this.#isUpToDate)) return;
    this.#updateIdentity({ hadUsers: hasUsers });
  }

  #updateIdentity(fields: Partial<Identity>): void {
    Object.assign(this.#identity, fields);
    this.#identitySaver.save();
  }

  async #stop(): Promise<void> {
    this.#logger.log("info", "stopping");
    const rejection = this.#rejection;
    this.#stopped.resolve(await this.#shutdown.run().then(() => rejection, (error) => error));
  }

  async #closeAll(): Promise<void> {
    this.#clients?.close();
    this.#access.stop();
    this.#quorumWarning?.cancel();
    this.#clusterWatch?.stop();
    this.#services?.stop();
    this.#services = null;
    this.#rpcServer?.close();
    await this.#raft?.stop();
    this.#peers?.close();
    this.#directory?.stopErasure();
    await this.#identitySaver.stop();
    await this.#directory?.store.close();
    this.#logger.log("info", "stopped", {
      raft: this.#rpcServer ? formatAddress(this.raftAddress) : undefined,
    });
  }
}
