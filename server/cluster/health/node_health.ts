/**
 * Collects this node's measurements and its peers' health reports, from which `judge.ts` decides
 * which nodes are impaired (slow or faulty, but still responding). Nothing is stored in metadata,
 * because the Raft leader may be the impaired node. A wrong decision doesn't affect safety.
 *
 * Times are in *ticks* of one failure timeout. A paused process doesn't tick, so it doesn't blame
 * its peers.
 *
 * @module
 */

import type { LogStore } from "../../../storage/mod.ts";
import type { Clock, Logger, Timer } from "../../../world/mod.ts";
import type { ClientWork, FailureTimeouts, WorkSample } from "../../common/mod.ts";
import type { MetadataState } from "../../metadata/mod.ts";
import { defineRowMetrics, gauge, type Metrics } from "../../metrics/mod.ts";
import { type Endpoints, type Peers, WARN_AFTER_SHUTDOWN_MS } from "../../rpc/mod.ts";
import { DiskHealth } from "./disk_health.ts";
import {
  EMPTY_REPORT,
  HEALTH_RPC,
  type HealthReport,
  type Load,
  PADDING_BYTES,
  serveHealth,
  type Verdict,
} from "./health_calls.ts";
import {
  isSaturated,
  judge,
  type Judgment,
  loadOf,
  type Samples,
  STALL,
  stallOf,
} from "./judge.ts";
import { Link, type LinkDeps, TEST_EVERY_TICKS } from "./link.ts";
import { findSuspects } from "./link_blame.ts";

/** Time for which a peer's report counts. */
const REPORT_TICKS = 5;
/**
 * Delay of a tick at which the process counts as busy, in milliseconds. That delay would add to all
 * samples.
 */
const BUSY_MS = 25;

/** Dependencies of {@link NodeHealth}. */
export interface NodeHealthDeps {
  nodeId: number;
  metadata: () => Pick<MetadataState, "nodes">;
  peers: LinkDeps["peers"] & Pick<Peers, "hadContact" | "helloOf" | "isShutDown">;
  store: Pick<LogStore, "stats">;
  work: ClientWork;
  clock: Clock;
  timeouts: FailureTimeouts;
  logger: Logger;
  /** Called at each tick while a node is impaired. */
  onImpaired: () => void;
}

/** This node's view of which nodes are impaired. */
export class NodeHealth {
  readonly endpoints: Endpoints = serveHealth(
    () => this.#currentReport(),
    () => loadOf({ tickMs: this.#deps.timeouts.failoverMs, work: this.#work }),
  );
  readonly metrics: Metrics = [
    defineRowMetrics({
      rows: () => [...this.#deps.metadata().nodes.keys()].map((peer) => ({ peer })),
      labels: ["peer"],
    }, {
      walrus_peer_health_verdict: gauge(
        "The verdict on a node, including this one: 0 if none, 1 if it yields leadership, 2 after repeated harm.",
        ({ peer }) => this.impaired.get(peer)?.isRepeated ? 2 : Number(this.impaired.has(peer)),
      ),
    }),
  ];
  readonly disk: DiskHealth;
  /** See `Judgment.verdicts`. */
  impaired: ReadonlyMap<number, Verdict> = new Map();
  readonly #deps: NodeHealthDeps;
  readonly #links: Map<number, Link> = new Map();
  #work: WorkSample[] = [];
  #peerLoads: readonly Load[] = [];
  #report: HealthReport = EMPTY_REPORT;
  #judgment: Judgment | null = null;
  /** The repeated verdicts that need no further log line. */
  #logged: Set<number> = new Set();
  #tick = 0;
  #timer: Timer | null = null;
  #isRunning = false;

  constructor(deps: NodeHealthDeps) {
    this.#deps = deps;
    this.disk = new DiskHealth(deps);
  }

  start(): void {
    this.#isRunning = true;
    this.nodesChanged();
  }

  stop(): void {
    this.#isRunning = false;
    this.#timer?.cancel();
  }

  /** Clears the verdicts on restarted nodes. A single node runs no timer. */
  nodesChanged(): void {
    this.#judge();
    this.#maybeSchedule();
  }

  #maybeSchedule(): void {
    const { clock, onImpaired, timeouts: { failoverMs }, work } = this.#deps;
    const dueMs = clock.nowMs() + failoverMs;
    if (!this.#isRunning || this.#links.size === 0) return;
    this.#timer ??= clock.after(failoverMs, () => {
      this.#timer = null;
      this.#tick++;
      const isBusy = clock.nowMs() - dueMs > BUSY_MS;
      this.disk.sample(this.#tick, isBusy);
      const sample = work.takeSample();
      this.#work = [...this.#work, isBusy ? { ...sample, appendMs: 0 } : sample].slice(
        -STALL.ticks,
      );
      const samples = this.#judge();
      this.#maybeFetchLoads(samples);
      this.#timeLinks(samples);
      this.#probeLinks(samples);
      if (this.impaired.size > 0) onImpaired();
      this.#maybeSchedule();
    });
  }

  /** Updates this node's report, and the verdicts. Returns their basis. */
  #judge(): Samples {
    const { logger, nodeId, timeouts } = this.#deps;
    this.#updateLinks();
    const own = {
      nodeId,
      tick: this.#tick,
      tickMs: timeouts.failoverMs,
      work: this.#work,
      commits: this.disk.commits,
      peerLoads: this.#peerLoads,
    };
    const report = this.#ownReport(stallOf(own) !== null);
    const samples = { ...own, reports: this.#peerReports().set(nodeId, report) };
    this.#judgment = judge(samples, this.#judgment);
    const { verdict } = this.#judgment.own;
    if (verdict !== null && this.#report.verdict === null) {
      logger.log("info", "this node yields leadership, and is tried again later", {
        reason: verdict.reason,
      });
    }
    this.#report = { ...report, ...this.#judgment.own };
    this.impaired = this.#links.size > 0 ? this.#judgment.verdicts : new Map();
    this.#logVerdicts(samples);
    return samples;
  }

  #updateLinks(): void {
    const { clock, metadata, nodeId, peers, timeouts } = this.#deps;
    const { nodes } = metadata();
    for (const peer of this.#links.keys()) if (!nodes.has(peer)) this.#links.delete(peer);
    for (const peer of nodes.keys()) {
      const nodeEpoch = peers.helloOf(peer)?.nodeEpoch;
      const link = this.#links.get(peer);
      if (peer === nodeId || (link !== undefined && link.nodeEpoch === nodeEpoch)) continue;
      const deps = {
        clock,
        peers,
        timeouts,
        tick: () => this.#tick,
        isRunning: () => this.#isRunning,
      };
      this.#links.set(peer, new Link(deps, { peer, nodeEpoch }));
    }
  }

  /**
   * Returns this node's health report for its peers. It leaves out a faulty link if the peer at its
   * other end has restarted and connected since, because the failure concerned the peer's previous
   * process.
   */
  #currentReport(): HealthReport {
    const faulty = this.#report.faulty.filter(({ peer }) =>
      this.#links.get(peer)?.nodeEpoch === this.#deps.peers.helloOf(peer)?.nodeEpoch
    );
    return { ...this.#report, faulty };
  }

  #ownReport(isStalled: boolean): HealthReport {
    const { metadata, peers, timeouts } = this.#deps;
    const { commits, hasReadErrors } = this.disk;
    const links = [...this.#links];
    return {
      ...this.#report,
      reached: [...this.#links.keys()].filter((id) => peers.hadContact(id, timeouts.connectionMs)),
      faulty: links.filter(([, { state }]) => state === "faulty")
        .map(([peer, { nodeEpoch = metadata().nodes.get(peer)!.nodeEpoch }]) => ({
          peer,
          nodeEpoch,
        })),
      commitMs: commits.length === 0 ? null : Math.max(...commits.map(({ ms }) => ms)),
      hasReadErrors,
      promptBytes: Math.max(0, ...links.map(([, { promptBytes }]) => promptBytes)),
      isCongested: isStalled && links.every(([, { isSlow }]) => isSlow),
    };
  }

  /** Returns the recent reports, without the faulty links to nodes that have since restarted. */
  #peerReports(): Map<number, HealthReport> {
    const { nodes } = this.#deps.metadata();
    const reports = new Map<number, HealthReport>();
    for (const [peer, { received }] of this.#links) {
      if (received === null || this.#tick - received.tick > REPORT_TICKS) continue;
      const faulty = received.report.faulty.filter((each) =>
        each.nodeEpoch === nodes.get(each.peer)?.nodeEpoch
      );
      reports.set(peer, { ...received.report, faulty });
    }
    return reports;
  }

  /**
   * If this node's appends keep waiting, fetches its peers' loads, so that the next health check
   * can compare them with its own. They are used only if all peers respond. Each call opens a new
   * connection, so that it doesn't wait behind replication.
   */
  #maybeFetchLoads(samples: Samples): void {
    const { peers, timeouts: { failoverMs: timeoutMs } } = this.#deps;
    this.#peerLoads = [];
    if (!isSaturated(samples)) return;
    const calls = [...this.#links.keys()].flatMap((peer) => peers.addressOf(peer) ?? []).map((
      address,
    ) => HEALTH_RPC.load.callAddress(peers, address, new Uint8Array(0), { timeoutMs }));
    Promise.all(calls).then((loads) => this.#peerLoads = loads, () => {});
  }

  /**
   * Measures the speed of this node's links with test messages, but only while there are signs of
   * stalled appends or a failing link in the cluster. When those signs end, it discards the
   * measurements, so that they can't be taken as evidence about a later fault.
   */
  #timeLinks(samples: Samples): void {
    const links = [...this.#links.values()];
    const reports = [...samples.reports.values()];
    const hasStall = stallOf(samples) !== null || reports.some(({ isCongested }) => isCongested);
    const hasFailure = reports.some(({ faulty }) => faulty.length > 0) ||
      links.some(({ isProbing, state }) => isProbing || state !== "working");
    for (const link of links) {
      if (hasFailure) link.maybeTime(PADDING_BYTES.packet);
      else link.forgetTiming(PADDING_BYTES.packet);
      if (hasStall) link.maybeTime(PADDING_BYTES.batch);
      else link.forgetTiming(PADDING_BYTES.batch);
    }
  }

  #probeLinks({ nodeId, reports }: Samples): void {
    const suspects = findSuspects(reports);
    // A large probe finds a fault on a link that so far carries only small messages.
    const isLarge = this.#tick % TEST_EVERY_TICKS[this.disk.isWriting ? "often" : "rarely"] === 0;
    for (const [peer, link] of this.#links) {
      if (link.isProbing) continue;
      const wasFaulty = link.state === "faulty";
      link.probe({ isLarge, isSuspect: suspects.has(peer) || suspects.has(nodeId) }).then(() => {
        if (link.state === "faulty" && !wasFaulty) this.#judge(); // peers get the finding one tick earlier
      });
    }
  }

  #logVerdicts({ reports }: Samples): void {
    this.#logged = this.#logged.intersection(this.impaired);
    for (const [peer, { isRepeated, reason }] of this.impaired) {
      if (!isRepeated || this.#logged.has(peer) || this.#isRestarting(peer)) continue;
      this.#logged.add(peer);
      if (reports.has(peer)) this.#deps.logger.log("warn", "a node is impaired", { peer, reason });
    }
  }

  /** Whether the peer has announced its shutdown, or its new process is not registered yet. */
  #isRestarting(peer: number): boolean {
    const { metadata, nodeId, peers, timeouts } = this.#deps;
    // The peers may still resolve this node's name to its old address.
    if (peer === nodeId) return this.#tick * timeouts.failoverMs < WARN_AFTER_SHUTDOWN_MS;
    const hello = peers.helloOf(peer);
    if (hello === undefined) return false;
    return peers.isShutDown(peer) || hello.nodeEpoch !== metadata().nodes.get(peer)?.nodeEpoch;
  }
}
