/**
 * Tests this node's links, and exchanges health reports with its peers (docs/internals/impaired-nodes.md). Nothing is
 * stored in metadata, because the Raft leader may be the impaired node. A wrong verdict doesn't affect safety.
 *
 * Times are in *ticks* of one failure timeout. A paused process doesn't tick, so it doesn't blame its peers.
 *
 * @module
 */

import type { LogStore } from "../../../storage/mod.ts";
import {
  bool,
  type Clock,
  list,
  type Logger,
  orNull,
  string,
  struct,
  type Timer,
  u32,
} from "../../../world/mod.ts";
import { type FailureTimeouts, RejectedError, RemoteError } from "../../common/mod.ts";
import type { MetadataState } from "../../metadata/mod.ts";
import {
  binary,
  defineService,
  type Endpoints,
  HandshakeRejectedError,
  type Peers,
  RAW,
  rpc,
  serve,
} from "../../rpc/mod.ts";
import { DiskHealth } from "./disk_health.ts";
import { EchoRates } from "./echo_rate.ts";
import { blameDisks, findImpaired, findSuspects, type HealthReport } from "./impairment.ts";
import { LoopDelay } from "./loop_delay.ts";
import { ReferenceLink } from "./reference_link.ts";

/** Larger than a jumbo frame. */
const PADDING: Readonly<Uint8Array> = new Uint8Array(16 * 1024);
/** Interval between large probes. They find a fault on a link that so far carries only small messages. */
const LARGE_EVERY_TICKS = { writing: 3, idle: 30 };
/** Time for which a link must fail until it is faulty. It exceeds the process pause that failure detection tolerates. */
const FAULTY_TICKS = 3;
/** Time for which a tie must last. At the start and the end of every fault, old reports cause a brief one. */
const TIE_TICKS = 8;
/** Time for which a peer's report counts. */
const REPORT_TICKS = 5;
/** Flap damping: after this many outages, a link stays faulty until it has worked for this long. */
const FLAPPING = { outages: 3, ticks: 30 };
/** Delay of a tick at which the process counts as busy, in milliseconds. */
const BUSY_MS = 25;
/** A comparison starts no fault if the event loop was late for this part of it. */
const BUSY_SHARE = 0.3;
/** A probe has stalled if it takes this many milliseconds longer than the link's fastest one. */
const STALL_MS = 25;
/** This node compares its links with its peers' link after stalls in this many of its last ticks. */
const REPEATED_STALLS = { count: 3, ticks: 15 };
/** Pause after a comparison. */
const COMPARE_EVERY_TICKS = { completed: 8, failed: 2 };
/** The slowdown at which this node's network becomes slow, and the one below which it is healthy again. */
const SLOWDOWN = { begins: 10, ends: 4 };
/** Time after which a slow network counts as healthy, if no comparison has succeeded. */
const SLOW_TICKS = 45;
/** Round trips of an echo, including the handshakes and TCP's slow start. */
const ECHO_ROUND_TRIPS = 8;

const HEALTH_RPC = defineService("health", {
  /** Returns the node's report. The request is only padding. */
  probe: rpc<Uint8Array, HealthReport>({
    request: RAW,
    allowsOneShot: true,
    response: binary(
      struct({
        reached: list(u32),
        faulty: list(struct({ peer: u32, nodeEpoch: string })),
        commitMs: orNull(u32),
        hasReadErrors: bool,
      }),
    ),
  }),
  /** Reports that the caller's probe has stalled. A node's own probes don't test its inbound rate. */
  stalled: rpc<null, void>(),
  /** The request and the response are padding. */
  echo: rpc<Uint8Array, Uint8Array>({ request: RAW, response: RAW, allowsOneShot: true }),
});

/** Dependencies of {@link NodeHealth}. */
export interface NodeHealthDeps {
  nodeId: number;
  metadata: () => Pick<MetadataState, "nodes">;
  peers: Pick<
    Peers,
    "addressOf" | "call" | "callAddress" | "hadContact" | "helloOf" | "isShutDown"
  >;
  store: Pick<LogStore, "stats">;
  clock: Clock;
  timeouts: FailureTimeouts;
  logger: Logger;
  /** Called at each tick while a node is impaired. */
  onImpaired: () => void;
}

/** The link to one process of a peer. */
class Link {
  isProbing = false;
  /** The duration of the fastest probe. */
  probeMsMin = Infinity;
  /** The start of the current outage, or Infinity. */
  failingSince = Infinity;
  /** The number of recent outages. */
  outages = 0;
  failedAt = -Infinity;
  report: HealthReport | null = null;
  reportedAt = -Infinity;

  constructor(readonly nodeEpoch: string | undefined) {}

  get isFaulty(): boolean {
    return this.failedAt - this.failingSince >= FAULTY_TICKS || this.outages >= FLAPPING.outages;
  }

  failed({ now, since }: { since: number; now: number }): void {
    if (this.failingSince === Infinity) this.outages++;
    this.failingSince = Math.min(this.failingSince, since);
    this.failedAt = now;
  }

  reported(report: HealthReport, now: number): void {
    this.report = report;
    this.reportedAt = now;
  }

  /** A slow link passes an echo whenever its load pauses, so a slow echo doesn't end a recent fault. */
  worked(now: number, { isSlow }: { isSlow: boolean }): void {
    if (now - this.failedAt >= FLAPPING.ticks) this.outages = 0;
    else if (isSlow && this.isFaulty) return;
    this.failingSince = Infinity;
  }
}

/** This node's view of which nodes are impaired. */
export class NodeHealth {
  readonly endpoints: readonly Endpoints[];
  readonly disk: DiskHealth;
  /** The reason for each impaired node. It may include this node, and nodes that are down. */
  impaired: ReadonlyMap<number, string> = new Map();
  /** The verdicts that `check` reports. A node that gets no response yields, but can't know that the fault is its own. */
  confirmed: ReadonlyMap<number, string> = new Map();
  readonly #deps: NodeHealthDeps;
  readonly #reference: ReferenceLink;
  /** Whether a link of this node fails, or any node reports a faulty link. */
  #hasFailingLink = false;
  /** The confirmed verdicts that need no further log line. */
  #logged: Set<number> = new Set();
  readonly #links: Map<number, Link> = new Map();
  #report: HealthReport = { reached: [], faulty: [], commitMs: null, hasReadErrors: false };
  #ticks = 0;
  /** The nodes that are blamed only because of a tie, and since when. */
  #tie = { nodes: "", since: 0 };
  /** See {@link findSuspects}. */
  #suspects: ReadonlySet<number> = new Set();
  readonly #rates: EchoRates;
  /** The last ticks in which a probe stalled on a working link. */
  #stalledAt: number[] = [];
  /** The earliest start of the next comparison. Infinity while one runs. */
  #compareAt = 0;
  /** Until then, this node's network is slow, and it reports all of its links as faulty. */
  #slowUntil = 0;
  #timer: Timer | null = null;
  #isRunning = false;

  constructor(deps: NodeHealthDeps) {
    this.#deps = deps;
    this.disk = new DiskHealth(deps);
    this.#rates = new EchoRates(deps);
    this.#reference = new ReferenceLink({
      ...deps,
      peerIds: () => this.#isRunning ? [...this.#links.keys()] : [],
      isFast: (peer) => this.#isFast(peer),
    });
    this.endpoints = [
      this.#reference.endpoints,
      serve(HEALTH_RPC, {
        probe: () => this.#report,
        stalled: () => this.#recordStall(),
        echo: () => PADDING,
      }),
      this.#rates.endpoints,
    ];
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
    const { clock, onImpaired, timeouts: { failoverMs } } = this.#deps;
    const dueMs = clock.nowMs() + failoverMs;
    if (!this.#isRunning || this.#links.size === 0) return;
    this.#timer ??= clock.after(failoverMs, () => {
      this.#timer = null;
      this.#ticks++;
      const isBusy = clock.nowMs() - dueMs > BUSY_MS;
      this.#report = { ...this.#report, ...this.disk.tick(isBusy) };
      this.#judge();
      for (const [peer, link] of this.#links) if (!link.isProbing) this.#probe(peer, link);
      if (!isBusy) this.#maybeCompare();
      if (this.#hasFailingLink) this.#reference.maybeTest();
      else this.#reference.reset();
      if (this.impaired.size > 0) onImpaired();
      this.#maybeSchedule();
    });
  }

  /** Updates this node's report, and the verdicts. */
  #judge(): void {
    const { logger, metadata, nodeId, peers, timeouts } = this.#deps;
    const { nodes } = metadata();
    const now = this.#ticks;
    for (const id of this.#links.keys()) if (!nodes.has(id)) this.#links.delete(id);
    for (const id of nodes.keys()) {
      const nodeEpoch = peers.helloOf(id)?.nodeEpoch;
      const link = this.#links.get(id);
      if (id !== nodeId && (!link || link.nodeEpoch !== nodeEpoch)) {
        this.#links.set(id, new Link(nodeEpoch));
      }
    }
    const links = [...this.#links];
    this.#report = {
      ...this.#report,
      reached: [...this.#links.keys()].filter((id) => peers.hadContact(id, timeouts.connectionMs)),
      faulty: links.filter(([, { isFaulty }]) => isFaulty || now < this.#slowUntil).map((
        [peer, { nodeEpoch }],
      ) => (
        {
          peer,
          nodeEpoch: nodeEpoch ?? nodes.get(peer)!.nodeEpoch,
        }
      )),
    };
    const reports = new Map([[nodeId, this.#report]]);
    for (const [peer, { report, reportedAt }] of links) {
      if (report === null || now - reportedAt > REPORT_TICKS) continue;
      const faulty = report.faulty.filter((each) =>
        each.nodeEpoch === nodes.get(each.peer)?.nodeEpoch
      );
      reports.set(peer, { ...report, faulty });
    }
    this.#suspects = findSuspects(reports);
    this.#hasFailingLink = reports.values().some(({ faulty }) => faulty.length > 0) ||
      links.some(([, link]) => link.isProbing || link.failingSince < Infinity);
    this.#setVerdicts(links.length > 0 ? reports : new Map());
    this.#logged = this.#logged.intersection(this.confirmed);
    for (const [peer, reason] of this.confirmed) {
      if (this.#logged.has(peer) || this.#isRestarting(peer)) continue;
      this.#logged.add(peer);
      if (reports.has(peer)) logger.log("warn", "a node is impaired", { peer, reason });
    }
  }

  /** Whether the peer has announced its shutdown, or its new process is not registered yet. */
  #isRestarting(peer: number): boolean {
    const { metadata, peers } = this.#deps;
    const hello = peers.helloOf(peer);
    if (hello === undefined) return false;
    return peers.isShutDown(peer) || hello.nodeEpoch !== metadata().nodes.get(peer)?.nodeEpoch;
  }

  #setVerdicts(reports: ReadonlyMap<number, HealthReport>): void {
    const { speed } = this.#reference;
    const verdicts = this.#verdictsOf(reports);
    this.confirmed = speed === "fast" ? verdicts : blameDisks(reports);
    this.impaired = speed === "slow" ? this.confirmed : verdicts;
  }

  #verdictsOf(reports: ReadonlyMap<number, HealthReport>): Map<number, string> {
    const certain = findImpaired(reports, false);
    const all = findImpaired(reports, true);
    const nodes = [...all.keys()].filter((id) => !certain.has(id)).sort().join();
    if (nodes !== this.#tie.nodes) this.#tie = { nodes, since: this.#ticks };
    return this.#ticks - this.#tie.since >= TIE_TICKS ? all : certain;
  }

  async #probe(peer: number, link: Link): Promise<void> {
    const { clock, nodeId, peers, timeouts } = this.#deps;
    const since = this.#ticks;
    const startMs = clock.nowMs();
    const largeEveryTicks = LARGE_EVERY_TICKS[this.disk.isWriting ? "writing" : "idle"];
    const isSuspect = link.failingSince < Infinity || this.#suspects.has(peer) ||
      this.#suspects.has(nodeId);
    const wasFaulty = link.isFaulty;
    // The echo tests a suspect link. A large probe would only block its main connection.
    const padding = !isSuspect && since % largeEveryTicks === 0 ? PADDING : new Uint8Array(0);
    link.isProbing = true;
    const isReached = await HEALTH_RPC.probe.call(peers, peer, padding, {
      timeoutMs: timeouts.failoverMs,
    }).then((report) => {
      link.reported(report, this.#ticks);
      return true;
    }, isResponse);
    const probeMs = clock.nowMs() - startMs;
    if (isReached) link.probeMsMin = Math.min(link.probeMsMin, probeMs);
    if ((isReached && !isSuspect) || await this.#echo(peer)) {
      const echoMs = clock.nowMs() - startMs - probeMs;
      link.worked(this.#ticks, { isSlow: echoMs > timeouts.connectionMs / SLOWDOWN.ends });
      if (probeMs > link.probeMsMin + STALL_MS) {
        this.#recordStall();
        if (isReached) HEALTH_RPC.stalled.call(peers, peer, null).catch(() => {});
      }
      if (!isReached) await this.#fetchReport(peer, link);
    } else {
      // Timeouts are whole ticks, so they race with the tick's timer. Count a tick that is about to fire.
      const elapsedTicks = Math.round((clock.nowMs() - startMs) / timeouts.failoverMs);
      link.failed({ since, now: Math.min(since + elapsedTicks, this.#ticks + 1) });
    }
    link.isProbing = false;
    if (link.isFaulty && !wasFaulty) this.#judge(); // peers get the finding one tick earlier
  }

  #recordStall(): void {
    if (this.#stalledAt.includes(this.#ticks)) return;
    this.#stalledAt = [...this.#stalledAt, this.#ticks].slice(-REPEATED_STALLS.count);
  }

  /** Fetches the report on a new connection, because the probe waits behind replication. */
  async #fetchReport(peer: number, link: Link): Promise<void> {
    const { peers, timeouts: { failoverMs: timeoutMs } } = this.#deps;
    const address = peers.addressOf(peer);
    if (address === undefined || !this.#isRunning) return;
    await HEALTH_RPC.probe.callAddress(peers, address, new Uint8Array(0), { timeoutMs })
      .then((report) => link.reported(report, this.#ticks), () => {});
  }

  /** Tests whether this node's network is slow: after repeated stalls, and then for as long as it is. */
  async #maybeCompare(): Promise<void> {
    const isSlow = this.#ticks < this.#slowUntil;
    const stalls = this.#stalledAt.filter((at) => this.#ticks - at <= REPEATED_STALLS.ticks).length;
    if (this.#ticks < this.#compareAt || (!isSlow && stalls < REPEATED_STALLS.count)) return;
    // The nearest peers come first, because a thin link to another site is no fault of this node.
    const probeMsOf = (id: number) => this.#links.get(id)!.probeMsMin;
    const [first, second] = this.#report.reached.filter((id) => !this.impaired.has(id))
      .sort((a, b) => probeMsOf(a) - probeMsOf(b));
    if (first === undefined || second === undefined) return;
    this.#compareAt = Infinity;
    const loop = new LoopDelay(this.#deps.clock);
    const slowdown = await this.#rates.slowdown(first, second).catch(() => null);
    loop.stop();
    this.#compareAt = this.#ticks + COMPARE_EVERY_TICKS[slowdown === null ? "failed" : "completed"];
    if (slowdown === null) return;
    const { lateShare } = loop;
    if (slowdown >= SLOWDOWN.begins && !isSlow) {
      this.#deps.logger.log("info", "this node's links are slower than those of its peers", {
        factor: Math.round(slowdown),
        busyPercent: Math.round(100 * lateShare),
      });
    }
    // ⛔ Overload is no fault: this node's own delays would count against its network.
    if (!isSlow && lateShare >= BUSY_SHARE) return;
    const limit = isSlow ? SLOWDOWN.ends : SLOWDOWN.begins;
    this.#slowUntil = slowdown >= limit ? this.#ticks + SLOW_TICKS : 0;
  }

  /** Whether an echo is many times faster than a failed one, apart from the distance. */
  #isFast(peer: number): Promise<boolean> {
    const { connectionMs } = this.#deps.timeouts;
    const distanceMs = ECHO_ROUND_TRIPS * this.#links.get(peer)!.probeMsMin;
    return this.#echo(peer, Math.min(connectionMs, connectionMs / SLOWDOWN.begins + distanceMs));
  }

  /** ⛔ Tests the link on a new connection. A probe may only have waited behind replication, and overload is no fault. */
  async #echo(peer: number, timeoutMs = this.#deps.timeouts.connectionMs): Promise<boolean> {
    const { peers } = this.#deps;
    const address = peers.addressOf(peer);
    if (address === undefined || !this.#isRunning) return true;
    return await HEALTH_RPC.echo.callAddress(peers, address, PADDING, { timeoutMs }).then(
      () => true,
      isResponse,
    );
  }
}

/** Whether the error came over a working link. */
function isResponse(error: unknown): boolean {
  return error instanceof RejectedError || error instanceof RemoteError ||
    error instanceof HandshakeRejectedError;
}
