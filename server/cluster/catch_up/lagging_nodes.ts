/**
 * Tracks which nodes have replicas that lack committed records, whatever the cause. The result
 * decides whether `walrus cli check` waits, and which replicas Kafka clients see as in sync (the
 * ISR). Each node polls what its peers have measured. A peer counts as lagging while it doesn't
 * respond, because its backlog may saturate its network link.
 *
 * | A replica has lacked a record for | Effect |
 * | ------------------------------- | ------ |
 * | one failure timeout | `check` waits, because the stop of another node would stall appends |
 * | ten timeouts, or one if its node is down | it also leaves the ISR, until its lag is below one timeout |
 *
 * @module
 */

import { sleep } from "../../../world/mod.ts";
import type { BackgroundJobs, FailureTimeouts } from "../../common/mod.ts";
import type { Change } from "../../metadata/mod.ts";
import { defineService, type Endpoints, type Peers, rpc, serve } from "../../rpc/mod.ts";
import { CATCH_UP_BACKOFF, type LocalCatchUp, type OffsetLoad } from "./local_catch_up.ts";
import { ReplicaLag, type ReplicaLagDeps } from "./replica_lag.ts";

/**
 * Maximum number of partition names in a report of one node's lag. `restarted` applies to the
 * partitions that haven't caught up since the node's start, and `running` to those that fell behind
 * later. If the names are cut off, the node counts as out of sync in all partitions.
 */
const NAMES_MAX = { restarted: 10_000, running: 1000 } as const;

/** Some partitions. `names` may be truncated. */
interface Partitions {
  readonly count: number;
  readonly names: string[];
}

/**
 * The lag of one node. The inherited `names` and `count` describe the partitions in which it is out
 * of the ISR. `behindCount` also counts those in which it lags but is still in the ISR. `walrus cli
 * check` waits for all of them.
 */
interface NodeLag extends Partitions {
  readonly node: number;
  readonly behindCount: number;
}

/** The partitions in which a node has lagged since its start. */
interface LagReport extends Partitions {
  readonly measured?: readonly NodeLag[];
  readonly isLoadingOffsets?: boolean;
}

/** The response is `null` if the node can't determine its lag. */
const CATCH_UP_RPC = defineService("catchUp", {
  laggingPartitions: rpc<void, LagReport | null>({ timeoutMs: 2000 }),
});

/** A live node that is behind. */
export interface LaggingNode {
  readonly id: number;
  /** Number of lagging partitions, or `null` if it is unknown. */
  readonly partitionCount: number | null;
  /** Whether it would stall the groups as their next coordinator. */
  readonly isLoadingOffsets?: boolean;
}

/** Dependencies of {@link LaggingNodes}. */
export interface LaggingNodesDeps extends ReplicaLagDeps {
  readonly jobs: Pick<BackgroundJobs, "register">;
  readonly peers: Pick<Peers, "call" | "isConnectedTo">;
  readonly local: Pick<LocalCatchUp, "partitions">;
  readonly offsets: () => OffsetLoad;
  readonly timeouts: FailureTimeouts;
  readonly isLive: (node: number) => boolean;
  /** Called once for each partition that a restarted peer reports. */
  readonly onLagging: (node: number, partition: string) => void;
}

/** A {@link NodeLag} for lookups. */
interface Lag extends Omit<NodeLag, "names"> {
  readonly names: ReadonlySet<string>;
}

/** The last response of one node epoch. */
interface PeerState {
  readonly nodeEpoch: string;
  heard: { atMs: number; sinceStart: Lag; isLoadingOffsets: boolean } | null;
}

/** Owns this node's view of the lag of all nodes. The broker and the status report query it. */
export class LaggingNodes {
  readonly endpoints: Endpoints = serve(CATCH_UP_RPC, {
    laggingPartitions: () => {
      const { local: { partitions }, offsets } = this.#deps;
      if (partitions === null || !this.#isCurrent) return null;
      const names = [...partitions.values().take(NAMES_MAX.restarted)];
      return {
        count: partitions.size,
        names,
        measured: this.#own,
        isLoadingOffsets: offsets().isBehind,
      };
    },
  });
  readonly #deps: LaggingNodesDeps;
  readonly #replicas: ReplicaLag;
  readonly #peers: Map<number, PeerState> = new Map();
  /** The lag that each node has measured. It is empty in a healthy cluster. */
  readonly #measured: Map<number, readonly Lag[]> = new Map();
  #own: readonly NodeLag[] = [];
  /**
   * Whether this node can measure its own lag. It can't without its leader lease, because its
   * metadata may then lack segments that were sealed meanwhile. So after startup, this is false if
   * the node had no lease at the last sample.
   */
  #isCurrent = true;
  #isStopped = false;

  constructor(deps: LaggingNodesDeps) {
    this.#deps = deps;
    this.#replicas = new ReplicaLag(deps);
  }

  start(): void {
    const { jobs, timeouts } = this.#deps;
    this.#followNodes();
    jobs.register({
      name: "replica-lag",
      impact: "check and the ISR don't notice lagging replicas",
      advice: "Restart the node, and report this as a bug",
    }).every(timeouts.failoverMs / 2, () => this.#sample());
  }

  stop(): void {
    this.#isStopped = true;
    this.#replicas.stop();
  }

  metadataChanged(change: Change | null): void {
    // Until then, the node replays old metadata, and `LocalCatchUp` covers all segments.
    if (this.#deps.local.partitions !== null || this.#deps.segments.hasLease) {
      this.#replicas.metadataChanged(change);
    }
    if (change === null || change.kind === "node") this.#followNodes();
  }

  /** Whether the node is out of the partition's ISR. */
  isLagging(node: number, partition: string): boolean {
    const lags = this.#lagsOf(node);
    return lags === null ||
      lags.some(({ count, names }) => count > names.size || names.has(partition));
  }

  /** The live nodes that are behind. */
  get report(): LaggingNode[] {
    const { isLive, metadata: { state: { nodes } }, nodeId, offsets } = this.#deps;
    return [...nodes.keys()].filter(isLive).map((id) => {
      const lags = this.#lagsOf(id);
      const isLoadingOffsets = id === nodeId
        ? nodes.size > 1 && offsets().isBehind
        : this.#peers.get(id)?.heard?.isLoadingOffsets ?? false;
      return { id, partitionCount: lags && partitionCountOf(lags), isLoadingOffsets };
    }).filter(({ isLoadingOffsets, partitionCount }) => partitionCount !== 0 || isLoadingOffsets);
  }

  /** Returns `null` if the lag is unknown. */
  #lagsOf(node: number): Lag[] | null {
    const { isLive, local: { partitions }, nodeId } = this.#deps;
    // A node behind a firewall may be usable for clients, but can't be polled.
    if (node !== nodeId && !isLive(node)) return [];
    const sinceStart = node === nodeId
      ? partitions &&
        { node, names: partitions, count: partitions.size, behindCount: partitions.size }
      : this.#heardFrom(node)?.sinceStart;
    if (!sinceStart) return null;
    const lags = [sinceStart];
    for (const [reporter, measured] of this.#measured) {
      const lag = measured.find((each) => each.node === node);
      if (lag !== undefined && (reporter === nodeId || isLive(reporter))) lags.push(lag);
    }
    return lags;
  }

  #heardFrom(node: number): PeerState["heard"] {
    const peer = this.#peers.get(node);
    // A restarted node connects before metadata has its new node epoch.
    return peer && this.#deps.peers.isConnectedTo(node, peer.nodeEpoch) ? peer.heard : null;
  }

  async #sample(): Promise<void> {
    const { clock, isLive, local, metadata, nodeId, offsets, segments, timeouts } = this.#deps;
    const nowMs = clock.nowMs();
    const isCurrent = segments.hasLease || local.partitions === null;
    if (metadata.state.nodes.size > 1) offsets().maybeLoad();
    const behind = await this.#replicas.sample();
    this.#isCurrent = isCurrent;
    this.#own = Array.from(Map.groupBy(behind, ({ node }) => node), ([node, replicas]) => {
      const behindFor = (ms: number) =>
        new Set(
          replicas.filter(({ sinceMs }) => nowMs - sinceMs >= ms).map((each) => each.partition),
        );
      const awaited = behindFor(timeouts.failoverMs);
      const before = new Set(this.#own.find((each) => each.node === node)?.names);
      const outOfSync = !isLive(node)
        ? awaited
        : behindFor(timeouts.unusableMs).union(before.intersection(awaited));
      const names = [...outOfSync.values().take(NAMES_MAX.running)];
      return {
        node,
        names,
        count: outOfSync.size,
        behindCount: awaited.size,
      };
    }).filter(({ behindCount }) => behindCount > 0);
    this.#setMeasured(nodeId, this.#own);
  }

  #setMeasured(reporter: number, lags: readonly NodeLag[]): void {
    if (lags.length === 0) this.#measured.delete(reporter);
    else this.#measured.set(reporter, lags.map((lag) => ({ ...lag, names: new Set(lag.names) })));
  }

  #followNodes(): void {
    const { metadata: { state: { nodes } }, nodeId } = this.#deps;
    for (const [id, { nodeEpoch }] of this.#peers) {
      if (nodes.get(id)?.nodeEpoch === nodeEpoch) continue;
      this.#peers.delete(id);
      this.#measured.delete(id);
    }
    for (const { id, nodeEpoch } of nodes.values()) {
      if (id === nodeId || this.#peers.has(id)) continue;
      const peer = { nodeEpoch, heard: null };
      this.#peers.set(id, peer);
      this.#poll(id, peer);
    }
  }

  async #poll(node: number, peer: PeerState): Promise<void> {
    const { clock, isLive, peers, timeouts } = this.#deps;
    for (let attempt = 1; !this.#isStopped; attempt++) {
      const report = peers.isConnectedTo(node, peer.nodeEpoch)
        ? await CATCH_UP_RPC.laggingPartitions.call(peers, node, undefined).catch(() => null)
        : null;
      if (this.#peers.get(node) !== peer) return;
      const silentMs = clock.nowMs() - (peer.heard?.atMs ?? -Infinity);
      if (report) this.#onReport(report, { node, peer });
      else if (!isLive(node) || silentMs > timeouts.unusableMs) {
        peer.heard = null;
        this.#measured.delete(node);
      }
      await sleep(
        clock,
        report?.count === 0 ? timeouts.failoverMs : CATCH_UP_BACKOFF.ceilingMs(attempt),
      );
    }
  }

  #onReport(report: LagReport, { node, peer }: { node: number; peer: PeerState }): void {
    const { clock, onLagging } = this.#deps;
    const { count, isLoadingOffsets = false, measured = [], names } = report;
    for (const name of names) if (!peer.heard?.sinceStart.names.has(name)) onLagging(node, name);
    const sinceStart = { node, count, behindCount: count, names: new Set(names) };
    peer.heard = { atMs: clock.nowMs(), sinceStart, isLoadingOffsets };
    this.#setMeasured(node, measured);
  }
}

/** Returns a lower bound, because several nodes may count the same partition without naming it. */
function partitionCountOf(lags: readonly Lag[]): number {
  const named = new Set(lags.flatMap(({ names }) => [...names]));
  return Math.max(named.size, ...lags.map(({ behindCount }) => behindCount));
}
